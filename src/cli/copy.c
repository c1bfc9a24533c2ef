/* Parallel file copies. The source is opened first. A failed copy leaves no target: an Alluxio file
 * is cancelled, and a local file has a temporary name until it is complete. */
#include "cli/copy.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/cli.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/path.h"
#include "common/base/pool.h"

struct copy {
    struct alx_fs *fs;
    struct copy_options options;
    struct pool *pool;
    struct alx_error walk_err; /* used only by the walking thread */
    pthread_mutex_t lock;      /* protects the fields below */
    pthread_cond_t changed;
    unsigned running;
    uint64_t files, bytes;
    struct alx_error err; /* the first error */
};

struct copy_job {
    struct pool_job job;
    struct copy *copy;
    char *from, *to;
};

static void record_error(struct copy *copy, const struct alx_error *err)
{
    (void)pthread_mutex_lock(&copy->lock); /* cannot fail: valid and not held */
    if (copy->err.code == ALX_OK) {
        copy->err = *err;
    }
    (void)pthread_mutex_unlock(&copy->lock);
}

static bool has_failed(struct copy *copy)
{
    bool failed;

    (void)pthread_mutex_lock(&copy->lock);
    failed = copy->err.code != ALX_OK;
    (void)pthread_mutex_unlock(&copy->lock);
    return failed;
}

static void add_progress(struct copy *copy, uint64_t files, uint64_t bytes)
{
    char size[32];

    (void)pthread_mutex_lock(&copy->lock);
    copy->files += files;
    copy->bytes += bytes;
    cli_progress("%llu files, %s copied", (unsigned long long)copy->files,
                 cli_size((int64_t)copy->bytes, size));
    (void)pthread_mutex_unlock(&copy->lock);
}

/* --- One file --- */

struct source {
    const char *path;
    int fd;                    /* local source */
    struct alx_status *status; /* Alluxio source; NULL if local */
};

struct target {
    struct copy *copy;
    int fd;                /* local target */
    struct alx_file *file; /* Alluxio target; NULL if local */
};

static enum alx_code open_source(const struct copy_job *job, struct source *out,
                                 struct alx_error *err)
{
    *out = (struct source){.path = job->from, .fd = -1};
    if (job->copy->options.kind != COPY_FROM_LOCAL) {
        return alx_fs_get_status(job->copy->fs, job->from, ALX_SYNC_DEFAULT, &out->status, err);
    }
    out->fd = open(job->from, O_RDONLY | O_CLOEXEC);
    return out->fd >= 0 ? ALX_OK : alx_from_errno(err, errno, "%s", job->from);
}

static void close_source(struct source *source)
{
    if (source->status != NULL) {
        alx_status_free(source->status);
    } else {
        (void)close(source->fd); /* read-only */
    }
}

static bool write_target(void *context, const void *data, size_t bytes, struct alx_error *err)
{
    struct target *target = context;

    add_progress(target->copy, 0, bytes);
    if (target->file != NULL) {
        return alx_file_write(target->file, data, bytes, err) == ALX_OK;
    }
    if (!io_write(target->fd, data, bytes, IO_NEXT)) {
        (void)alx_from_errno(err, errno, "writing the local copy");
        return false;
    }
    return true;
}

static enum alx_code read_local(const struct source *source, struct target *target,
                                struct alx_error *err)
{
    uint8_t *data = io_memory_new(CLI_READ_BYTES);
    enum alx_code code = ALX_OK;
    ssize_t got;

    if (data == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    while (code == ALX_OK && (got = io_read(source->fd, data, CLI_READ_BYTES, IO_NEXT)) != 0) {
        if (got < 0) {
            code = alx_from_errno(err, errno, "reading %s", source->path);
        } else if (!write_target(target, data, (size_t)got, err)) {
            code = err->code;
        }
    }
    free(data);
    return code;
}

static enum alx_code copy_bytes(const struct source *source, struct target *target,
                                struct alx_error *err)
{
    return source->status == NULL
               ? read_local(source, target, err)
               : cli_read(target->copy->fs, source->status, 0, source->status->length_bytes,
                          write_target, target, err);
}

/* Return the length of @source, or 0 if unknown. */
static uint64_t length_of(const struct source *source)
{
    struct stat status;

    if (source->status != NULL) {
        return source->status->length_bytes;
    }
    return fstat(source->fd, &status) == 0 && S_ISREG(status.st_mode) ? (uint64_t)status.st_size
                                                                      : 0;
}

static enum alx_code copy_to_alluxio(const struct copy_job *job, const struct source *source,
                                     struct alx_error *err)
{
    struct alx_create_options options = {.recursive = true, .expected_bytes = length_of(source)};
    struct target target = {.copy = job->copy};
    enum alx_code code;

    if (job->copy->options.preserve && source->status != NULL) {
        options.mode = source->status->mode;
        options.has_mode = true;
        options.owner = source->status->owner;
        options.group = source->status->group;
    }
    code = alx_file_create(job->copy->fs, job->to, &options, &target.file, err);
    if (code != ALX_OK) {
        return code;
    }
    code = copy_bytes(source, &target, err);
    if (code == ALX_OK) {
        return alx_file_close(target.file, err);
    }
    alx_file_cancel(target.file);
    return code;
}

/* Write to a temporary name next to the target and rename it, so that a partial file is never
 * visible. */
static enum alx_code copy_to_local(const struct copy_job *job, const struct source *source,
                                   struct alx_error *err)
{
    static atomic_uint number;
    char temporary[PATH_BUFFER_BYTES + 64];
    const char *slash = strrchr(job->to, '/');
    struct target target = {.copy = job->copy};
    enum alx_code code;

    /* Do not extend the target's name: it may already have the maximum length. */
    (void)snprintf(temporary, sizeof(temporary), "%.*s.alluxio.%ld.%u.tmp",
                   slash == NULL ? 0 : (int)(slash - job->to) + 1, job->to, (long)getpid(),
                   atomic_fetch_add(&number, 1));
    target.fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666);
    if (target.fd < 0) {
        return alx_from_errno(err, errno, "%s", job->to);
    }
    code = copy_bytes(source, &target, err);
    if (close(target.fd) != 0 && code == ALX_OK) {
        code = alx_from_errno(err, errno, "%s", job->to);
    }
    if (code == ALX_OK && rename(temporary, job->to) != 0) {
        code = alx_from_errno(err, errno, "%s", job->to);
    }
    if (code != ALX_OK) {
        (void)unlink(temporary); /* best effort; the copy reports its own error */
    }
    return code;
}

static enum alx_code copy_file(const struct copy_job *job, struct alx_error *err)
{
    struct source source;
    enum alx_code code = open_source(job, &source, err);

    if (code != ALX_OK) {
        return code;
    }
    code = job->copy->options.kind == COPY_TO_LOCAL ? copy_to_local(job, &source, err)
                                                    : copy_to_alluxio(job, &source, err);
    close_source(&source);
    return code;
}

/* --- The thread pool --- */

static void free_job(struct copy_job *job)
{
    if (job != NULL) {
        free(job->from);
        free(job->to);
        free(job);
    }
}

static void print_copied(const struct copy_job *job)
{
    int kind = job->copy->options.kind;

    cli_progress_clear();
    printf("Copied %s%s to %s%s\n", kind == COPY_FROM_LOCAL ? COPY_LOCAL_SCHEME : "", job->from,
           kind == COPY_TO_LOCAL ? COPY_LOCAL_SCHEME : "", job->to);
}

static void run_job(struct pool_job *pool_job)
{
    struct copy_job *job = container_of(pool_job, struct copy_job, job);
    struct copy *copy = job->copy;
    struct alx_error err;

    if (!has_failed(copy)) {
        if (copy_file(job, &err) != ALX_OK) {
            record_error(copy, &err);
        } else if (!has_failed(copy)) {
            add_progress(copy, 1, 0);
            print_copied(job);
        }
    }
    free_job(job);
    (void)pthread_mutex_lock(&copy->lock);
    copy->running--;
    (void)pthread_cond_signal(&copy->changed);
    (void)pthread_mutex_unlock(&copy->lock);
}

bool copy_add(struct copy *copy, const char *from, const char *to)
{
    struct copy_job *job = calloc(1, sizeof(*job));
    struct alx_error err;

    if (job == NULL || (job->from = strdup(from)) == NULL || (job->to = strdup(to)) == NULL) {
        (void)alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        record_error(copy, &err);
        free_job(job);
        return false;
    }
    job->copy = copy;
    job->job.run = run_job;
    (void)pthread_mutex_lock(&copy->lock);
    while (copy->running == copy->options.threads) {
        (void)pthread_cond_wait(&copy->changed, &copy->lock);
    }
    copy->running++;
    (void)pthread_mutex_unlock(&copy->lock);
    if (pool_submit(copy->pool, &job->job, &err) != ALX_OK) {
        record_error(copy, &err);
        (void)pthread_mutex_lock(&copy->lock);
        copy->running--;
        (void)pthread_mutex_unlock(&copy->lock);
        free_job(job);
    }
    return !has_failed(copy);
}

void copy_fail_walk(struct copy *copy, const struct alx_error *err)
{
    copy->walk_err = *err;
}

enum alx_code copy_start(struct alx_fs *fs, const struct copy_options *options,
                         struct copy **out_copy, struct alx_error *err)
{
    struct copy *copy = calloc(1, sizeof(*copy));

    if (copy == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    copy->fs = fs;
    copy->options = *options;
    if (pool_new("copy", options->threads, options->threads, &copy->pool, err) != ALX_OK) {
        free(copy);
        return err->code;
    }
    (void)pthread_mutex_init(&copy->lock, NULL); /* cannot fail with default attributes */
    (void)pthread_cond_init(&copy->changed, NULL);
    *out_copy = copy;
    return ALX_OK;
}

enum alx_code copy_finish(struct copy *copy, struct alx_error *err)
{
    const struct alx_error *first = copy->walk_err.code != ALX_OK ? &copy->walk_err : &copy->err;
    enum alx_code code;

    pool_free(copy->pool);
    cli_progress_clear();
    code = first->code;
    if (code != ALX_OK) {
        *err = *first;
    }
    (void)pthread_cond_destroy(&copy->changed);
    (void)pthread_mutex_destroy(&copy->lock);
    free(copy);
    return code;
}
