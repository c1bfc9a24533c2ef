/* A handle's life:
 *
 *   created ----------------> writing --complete--> completed --write--> writing (made anew) ...
 *   opened, nothing changed --first change--^            |
 *                                                        +--changed through passthrough: completed
 *                                                           again from the private file
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/io.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/times.h"
#include "fuse/kernel/session.h"
#include "fuse/write/write_internal.h"

#define FINISH_WAIT_MS 60000
#define WAIT_SLICE_MS 50u /* how soon an interruption is seen */

enum alx_code writers_new(struct alx_fs *fs, struct node_table *nodes, struct open_files *opens,
                          struct passthrough *passthrough, struct writers **out_writers,
                          struct alx_error *err)
{
    struct writers *writers = calloc(1, sizeof(*writers));

    if (writers == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "writers: out of memory");
    }
    writers->fs = fs;
    writers->nodes = nodes;
    writers->opens = opens;
    writers->passthrough = passthrough;
    (void)pthread_mutex_init(&writers->lock, NULL);
    (void)pthread_cond_init(&writers->done, NULL);
    (void)pthread_cond_init(&writers->account, NULL);
    list_init(&writers->handles);
    if (pthread_create(&writers->accountant, NULL, writers_account, writers) != 0) {
        free(writers);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "writers: cannot start a thread");
    }
    *out_writers = writers;
    return ALX_OK;
}

/* --- Handles --- */

static struct writer_handle *new_handle(struct writers *writers, const char *path, pid_t opener)
{
    struct writer_handle *handle = calloc(1, sizeof(*handle));

    if (handle == NULL) {
        return NULL;
    }
    handle->path = strdup(path);
    if (handle->path == NULL) {
        free(handle);
        return NULL;
    }
    handle->writers = writers;
    handle->staging_fd = handle->backing_fd = -1;
    handle->opener = opener;
    handle->opened_ns = clock_mono_ns(clock_real());
    handle->modification_ns = handle->access_ns = ALX_TIME_LEAVE;
    list_init(&handle->link);
    atomic_init(&handle->references, 1);
    atomic_init(&handle->length_bytes, -1);
    atomic_init(&handle->modified_ns, ALX_TIME_LEAVE);
    (void)pthread_mutex_init(&handle->lock, NULL);
    return handle;
}

static void note_staging(struct writer_handle *handle, const struct stat *status)
{
    int64_t written_ns = times_from_timespec(&status->st_mtim);
    bool told = handle->file == NULL && handle->completed &&
                written_ns == times_from_timespec(&handle->completed_as.st_mtim);

    handle->length_bytes = status->st_size;
    handle->modified_ns = told ? ALX_TIME_LEAVE : writer_modified_ns(handle, status);
    handle->written_ns = written_ns; /* last: writers_get_written() reads it first */
}

/* Of what is read through the handle now. */
static void note_written(struct writer_handle *handle)
{
    int fd = handle->file != NULL ? alx_file_fd(handle->file) : handle->staging_fd;
    struct stat status;

    if (fd >= 0 && fstat(fd, &status) == 0) {
        note_staging(handle, &status);
    } else if (handle->file != NULL) {
        handle->length_bytes = (int64_t)alx_file_length(handle->file);
    } else if (handle->completed) {
        handle->length_bytes = handle->completed_as.st_size;
        handle->modified_ns = ALX_TIME_LEAVE;
    }
}

/* Of the content when the lock was taken. */
static uint64_t handle_length(const struct writer_handle *handle)
{
    if (handle->length_bytes >= 0) {
        return (uint64_t)handle->length_bytes;
    }
    return handle->old == NULL ? 0 : handle->old->length_bytes;
}

/* For what nobody can interrupt. */
static void lock_always(struct writer_handle *handle)
{
    (void)pthread_mutex_lock(&handle->lock);
    note_written(handle); /* the kernel may have written by itself */
}

bool writer_try_lock(struct writer_handle *handle)
{
    if (pthread_mutex_trylock(&handle->lock) != 0) {
        return false;
    }
    note_written(handle);
    return true;
}

enum alx_code writer_lock(struct writer_handle *handle, struct alx_error *err)
{
    for (;;) {
        struct timespec until; /* a clock that jumps back only delays the look below */

        (void)clock_gettime(CLOCK_REALTIME, &until);
        until.tv_nsec += WAIT_SLICE_MS * 1000000;
        until.tv_sec += until.tv_nsec / 1000000000;
        until.tv_nsec %= 1000000000;
        if (pthread_mutex_timedlock(&handle->lock, &until) == 0) {
            note_written(handle);
            return ALX_OK;
        }
        if (session_interrupted()) {
            return alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted");
        }
    }
}

void writer_unlock(struct writer_handle *handle)
{
    note_written(handle);
    (void)pthread_mutex_unlock(&handle->lock);
}

void writer_unref(struct writer_handle *handle)
{
    struct writers *writers = handle->writers;

    if (atomic_fetch_sub(&handle->references, 1) != 1) {
        return;
    }
    writer_forgo_passthrough(handle);
    writer_close_reader(handle);
    if (handle->staging_fd >= 0) {
        (void)close(handle->staging_fd);
    }
    if (handle->node != NULL) {
        node_unhold(writers->nodes, handle->node);
    }
    alx_status_free(handle->old);
    free(handle->path);
    free(handle->temp_path);
    (void)pthread_mutex_destroy(&handle->lock);
    free(handle);
}

void writer_retire_unused(struct writer_handle *handle)
{
    struct writers *writers = handle->writers;
    bool unused;

    lock_always(handle);
    node_lock(writers->nodes, handle->node);
    unused = handle->opens == 0 && !handle->mapped && !handle->apart && !handle->kept &&
             !handle->retired;
    node_unlock(writers->nodes, handle->node);
    handle->retired = handle->retired || unused;
    writer_unlock(handle);
    if (unused) {
        (void)pthread_mutex_lock(&writers->lock);
        list_remove(&handle->link);
        (void)pthread_mutex_unlock(&writers->lock);
        writer_unref(handle);
    }
}

struct writer_handle *writer_of_node(struct writers *writers, struct node *node)
{
    struct writer_handle *handle;

    node_lock(writers->nodes, node);
    handle = node->writer;
    if (handle != NULL) {
        atomic_fetch_add(&handle->references, 1);
    }
    node_unlock(writers->nodes, node);
    return handle;
}

enum alx_code writer_handle_flush(struct writer_handle *handle, pid_t pid, struct alx_error *err)
{
    enum alx_code code = writer_lock(handle, err);
    bool settled;

    if (code != ALX_OK) {
        return code;
    }
    atomic_fetch_add(&handle->references, 1); /* as in writer_handle_write() */
    if (handle->error.code != ALX_OK) {
        settled = true;
    } else if (handle->file == NULL) {
        settled = writer_changed_behind(handle);
    } else {
        settled = writer_completes(handle, pid);
    }
    if (settled) {
        handle->closing = true;
        code = writer_settle(handle, err);
        handle->closing = false;
    }
    writer_unlock(handle);
    writer_unref(handle);
    return code;
}

/* --- Creating and opening --- */

enum alx_code writers_create(struct writers *writers, const char *path,
                             const struct alx_create_options *options, int flags, pid_t opener,
                             struct writer_handle **out_handle, struct alx_error *err)
{
    struct alx_file *file = NULL;
    struct writer_handle *handle;
    enum alx_code code = alx_file_create(writers->fs, path, options, &file, err);

    if (code != ALX_OK) {
        return code;
    }
    handle = new_handle(writers, path, opener);
    if (handle == NULL) {
        alx_file_cancel(file);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "creating %s: out of memory", path);
    }
    writer_take_file(handle, file);
    if ((flags & O_APPEND) !=
        0) { /* others may append, too: the kernel knows nothing of what they write */
        writer_forgo_passthrough(handle);
        handle->appends = true;
    }
    handle->empties = (flags & (O_TRUNC | O_EXCL)) == O_TRUNC;
    handle->anywhere = options->random_access;
    handle->pages = PAGES_KNOWN; /* none */
    *out_handle = handle;
    return ALX_OK;
}

const struct alx_status *writer_status(struct writer_handle *handle)
{
    return alx_file_status(handle->file);
}

int32_t writer_backing_id(const struct writer_handle *handle)
{
    return handle->backing_id;
}

bool writer_knows_pages(struct writer_handle *handle)
{
    struct writers *writers = handle->writers;

    if (atomic_load(&handle->pages) == PAGES_KNOWN) {
        return true;
    }
    (void)pthread_mutex_lock(&writers->lock);
    while (handle->pages == PAGES_LEAVE) {
        (void)cond_wait_ms(&writers->done, &writers->lock, WAIT_SLICE_MS);
    }
    bool known = handle->pages == PAGES_KNOWN;
    if (!known) {
        handle->pages = PAGES_LEAVE;
    }
    (void)pthread_mutex_unlock(&writers->lock);
    return known;
}

void writer_know_pages(struct writer_handle *handle)
{
    struct writers *writers = handle->writers;

    (void)pthread_mutex_lock(&writers->lock);
    handle->pages = PAGES_KNOWN;
    (void)pthread_cond_broadcast(&writers->done);
    (void)pthread_mutex_unlock(&writers->lock);
}

void writer_forgo_passthrough(struct writer_handle *handle)
{
    struct writers *writers = handle->writers;

    if (handle->backing_id > 0) {
        passthrough_close(writers->passthrough, handle->backing_id);
        handle->backing_id = 0;
        (void)pthread_mutex_lock(&writers->lock);
        (void)close(handle->backing_fd);
        handle->backing_fd = -1;
        (void)pthread_mutex_unlock(&writers->lock);
    }
}

void writer_drop(struct writer_handle *handle)
{
    alx_file_cancel(handle->file);
    writer_unref(handle);
}

/* Under node_lock(). Where the kernel does not write by itself, all opens go through its page cache,
 * as mappings do. A write past it would be lost when a mapping's page is written back. */
static enum open_mode count_open(struct writer_handle *handle, bool reading)
{
    handle->opens++;
    handle->writes += !reading;
    atomic_fetch_add(&handle->references, 1);
    return open_mode_begin(handle->node, handle, handle->backing_id, false);
}

/* The node's writer from now on: who opens it next waits for handle->lock. False: another writes it,
 * it changed since @asked_ns, or its name leads to another node by now. */
static bool attach_writer(struct writer_handle *handle, struct node *node, uint64_t asked_ns)
{
    struct node_table *nodes = handle->writers->nodes;
    bool free_of_others;

    node_lock(nodes, node);
    free_of_others =
        node->writer == NULL && (node->unlinked || (!node->gone && node->changed_ns <= asked_ns));
    if (free_of_others) {
        handle->unnamed = node->unlinked;
        node->writer = handle;
        node->use->number = node->use->number == 0 ? (int64_t)node->file_id : node->use->number;
    }
    node_unlock(nodes, node);
    return free_of_others;
}

/* Who waits for the end of its writers looks again. */
static void detach_writer(struct writer_handle *handle, struct node *node)
{
    struct writers *writers = handle->writers;

    node_lock(writers->nodes, node);
    if (node->writer == handle) {
        node->writer = NULL;
        node->use->number = node_is_open(node) ? node->use->number : 0;
    }
    /* Until its content is held: op_settle_pages(). */
    if (node->use->plain_opens > 0 && handle->node == node && writer_is_newest(handle)) {
        node->use->left = handle;
        handle->kept = true;
    }
    node_unlock(writers->nodes, node);
    (void)pthread_mutex_lock(&writers->lock);
    (void)pthread_cond_broadcast(&writers->done);
    (void)pthread_mutex_unlock(&writers->lock);
}

enum open_mode writer_attach(struct writer_handle *handle, struct node *node)
{
    struct node_table *nodes = handle->writers->nodes;
    enum open_mode mode;

    ALX_ASSERT(handle->node == NULL);
    node_hold(nodes, node);
    handle->node = node;
    node_lock(nodes, node);
    if (node->writer != handle) {
        node->writer = handle;
        node->use->number = node->use->number == 0 ? (int64_t)node->file_id : node->use->number;
    }
    if (handle->file != NULL) {
        node_changed(node, alx_file_status(handle->file));
        open_files_forget(handle->writers->opens, node);
        handle->looked_ns = node->changed_ns; /* it was created just now */
    }
    mode = count_open(handle, false);
    if (mode != OPEN_PASSTHROUGH) {
        node_disown_pages(node); /* they will be what is written */
    }
    node_unlock(nodes, node);
    if (mode != OPEN_PASSTHROUGH) { /* who reads it already kept the kernel from it */
        writer_forgo_passthrough(handle);
    } else if (handle->file != NULL) {
        alx_file_share_fd(handle->file);
    }
    (void)pthread_mutex_lock(&handle->writers->lock);
    list_push_back(&handle->writers->handles, &handle->link);
    if (handle->writers->accountant_sleeps) {
        (void)pthread_cond_signal(&handle->writers->account);
    }
    (void)pthread_mutex_unlock(&handle->writers->lock);
    return mode;
}

/* Join a handle that is there, under its lock. False: it is about to go, or its open failed. */
static bool join_handle(struct writer_handle *handle, bool reading, enum open_mode *out_mode)
{
    struct node_table *nodes = handle->writers->nodes;
    bool joined = false;

    if (handle->node == NULL) {
        return false;
    }
    node_lock(nodes, handle->node);
    if (handle->node->writer == handle && handle->writes > 0) {
        *out_mode = count_open(handle, reading);
        joined = true;
    }
    node_unlock(nodes, handle->node);
    return joined;
}

/* Wait until the node has another writer, or none. */
static enum alx_code wait_left(struct writer_handle *handle, const struct node *node, uint32_t ms,
                               struct alx_error *err)
{
    struct writers *writers = handle->writers;
    uint64_t end_ns = cond_deadline_ns(ms);
    enum alx_code code = ALX_OK;

    (void)pthread_mutex_lock(&writers->lock);
    while (code == ALX_OK && node->writer == handle) {
        if (session_interrupted()) {
            code = alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted");
        } else if (clock_mono_ns(clock_real()) >= end_ns) {
            code = alx_fail_posix(err, ALX_UNAVAILABLE, EBUSY, "the file is being written");
        } else {
            (void)cond_wait_ms(&writers->done, &writers->lock, WAIT_SLICE_MS);
        }
    }
    (void)pthread_mutex_unlock(&writers->lock);
    return code;
}

/* Open what @handle writes already. ABORTED: its last open was closed just now, and the file is another
 * one since. */
static enum alx_code join_for_write(struct writer_handle *handle, const struct node *node,
                                    int flags, pid_t opener, enum open_mode *out_mode,
                                    struct alx_error *err)
{
    bool joined = false;
    enum alx_code code = writer_lock(handle, err);

    if (code != ALX_OK) {
        return code;
    }
    joined = join_handle(handle, false, out_mode);
    handle->shared = handle->shared || opener != handle->opener;
    handle->mappable = handle->mappable ||
                       (joined && *out_mode == OPEN_PASSTHROUGH && (flags & O_ACCMODE) == O_RDWR);
    writer_unlock(handle);
    if (code == ALX_OK && !joined) {
        code = wait_left(handle, node, FINISH_WAIT_MS, err);
        return code != ALX_OK ? code
                              : alx_fail(err, ALX_ABORTED, "the file was completed meanwhile");
    }
    if (joined && (flags & O_TRUNC) != 0) {
        code = writer_handle_truncate(handle, 0, err);
        if (code != ALX_OK) {
            writer_handle_release(handle, *out_mode, false);
        }
    }
    return code;
}

enum alx_code writers_open(struct writers *writers, struct node *node,
                           const struct alx_status *status, uint64_t asked_ns, int flags,
                           pid_t opener, struct writer_handle **out_handle,
                           enum open_mode *out_mode, struct alx_error *err)
{
    struct writer_handle *handle = writer_of_node(writers, node);
    bool truncate = (flags & O_TRUNC) != 0;
    char path[PATH_BUFFER_BYTES];
    enum alx_code code = ALX_OK;

    if (handle != NULL) {
        code = join_for_write(handle, node, flags, opener, out_mode, err);
        *out_handle = handle;
        writer_unref(handle); /* the open has its own */
        return code;
    }
    handle =
        new_handle(writers, node_path(writers->nodes, node, path) ? path : status->path, opener);
    if (handle == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening %s: out of memory", status->path);
    }
    handle->old = alx_status_ref(status);
    handle->content_id = handle->named_id = status->file_id;
    handle->origin_id = status_private(status)->origin_id;
    handle->unfinished = !status->completed;
    handle->opened_claimed = status->completed && status_private(status)->alone;
    handle->anywhere = (flags & O_ACCMODE) == O_RDWR;
    handle->looked_ns = asked_ns;
    lock_always(handle);
    if (!attach_writer(handle, node, truncate ? UINT64_MAX : asked_ns)) {
        code = alx_fail(err, ALX_ABORTED, "%s was opened or changed meanwhile", status->path);
    } else if (truncate) {
        /* As a new file: it has passthrough, and nothing of the old one is kept. */
        session_must_finish(-1);
        code = writer_begin(handle, 0, false, err);
        session_may_give_up();
        if (code != ALX_OK) {
            detach_writer(handle, node);
        }
    }
    if (code == ALX_OK) {
        if ((flags & O_ACCMODE) != O_WRONLY) {
            writer_forgo_passthrough(handle);
        }
        *out_mode = writer_attach(handle, node);
    }
    writer_unlock(handle);
    if (code != ALX_OK) {
        writer_unref(handle);
        return code;
    }
    *out_handle = handle;
    return ALX_OK;
}

enum alx_code writers_open_for_read(struct writers *writers, struct node *node,
                                    struct writer_handle **out_handle, enum open_mode *out_mode,
                                    struct alx_error *err)
{
    struct writer_handle *handle = writer_of_node(writers, node);
    bool joined = false;
    enum alx_code code;

    *out_handle = NULL;
    if (handle == NULL) {
        return ALX_OK;
    }
    code = writer_lock(handle, err);
    if (code == ALX_OK) {
        joined = join_handle(handle, true, out_mode);
        writer_unlock(handle);
    }
    if (joined) {
        *out_handle = handle; /* the open has its own reference */
    } else if (code == ALX_OK) {
        code = wait_left(handle, node, FINISH_WAIT_MS, err);
    }
    writer_unref(handle);
    return code;
}

/* --- Operations --- */

/* Before what is there is changed. */
static enum alx_code need_content(struct writer_handle *handle, uint64_t *length_bytes,
                                  struct alx_error *err)
{
    return handle->apart || (handle->file == NULL && handle->unfinished)
               ? writer_await_content(handle, length_bytes, err)
               : ALX_OK;
}

static enum alx_code write_locked(struct writer_handle *handle, const void *data,
                                  size_t length_bytes, uint64_t offset_bytes, bool mapped,
                                  struct alx_error *err)
{
    uint64_t now_bytes = handle_length(handle);
    int64_t before_bytes = handle->length_bytes;
    enum alx_code code;

    if (mapped && handle->file == NULL && handle->unfinished) {
        /* The pages have more than what the program wrote: what another client had written by then. */
        return alx_fail_posix(err, ALX_ABORTED, ESTALE,
                              "%s was still being written by another client when it was mapped",
                              handle->path);
    }
    if (offset_bytes != WRITER_END) {
        code = need_content(handle, &now_bytes, err);
        if (code != ALX_OK) {
            return code;
        }
        handle->appends = false;
    } else if (handle->file == NULL) {
        writer_begin_append(handle, &now_bytes);
    }
    if (offset_bytes == WRITER_END) {
        offset_bytes = now_bytes;
    }
    if (offset_bytes + length_bytes > now_bytes) { /* for who asks meanwhile */
        handle->length_bytes = (int64_t)(offset_bytes + length_bytes);
    }
    code = writer_ensure_file(handle, now_bytes, offset_bytes < now_bytes, err);
    if (code != ALX_OK && handle->appends && writer_may_restart(handle, err)) {
        code = writer_begin_on_newest(handle, err);
        offset_bytes = handle->appended_at_bytes;
    }
    if (code != ALX_OK) {
        handle->length_bytes = before_bytes;
        return code;
    }
    code = alx_file_pwrite(handle->file, data, length_bytes, offset_bytes, err);
    if (code == ALX_OK && alx_file_fd(handle->file) < 0) { /* no private file tells the time */
        handle->written_ns = times_from_ms(clock_wall_ms(clock_real()), 0);
        handle->modified_ns = handle->written_ns;
    }
    return code;
}

/* After a call that what was sent cannot take, as @err says: it can be tried again. */
static enum alx_code restart_version(struct writer_handle *handle, struct alx_error *err)
{
    enum alx_code code = err->code;

    if (handle->file == NULL || alx_file_fd(handle->file) >= 0) { /* nothing was sent */
        return code;
    }
    code = writer_complete_sent(handle, err);
    note_written(handle);
    return code;
}

enum alx_code writer_handle_write(struct writer_handle *handle, const void *data,
                                  size_t length_bytes, uint64_t offset_bytes, bool mapped,
                                  struct alx_error *err)
{
    enum alx_code code = writer_lock(handle, err);

    if (code != ALX_OK) {
        return code;
    }
    atomic_fetch_add(&handle->references, 1); /* once answered, it may be released */
    session_must_finish((int64_t)length_bytes);
    code = write_locked(handle, data, length_bytes, offset_bytes, mapped, err);
    if (code == ALX_UNIMPLEMENTED) {
        code = restart_version(handle, err);
        code = code == ALX_OK ? write_locked(handle, data, length_bytes, offset_bytes, mapped, err)
                              : code;
    }
    session_may_give_up();
    if (code != ALX_OK && session_has_replied()) { /* its close(2) tells */
        writer_note_error(handle, err);
    }
    writer_unlock(handle);
    writer_unref(handle);
    return code;
}

void writer_handle_fail(struct writer_handle *handle, const struct alx_error *err)
{
    lock_always(handle);
    if (handle->error.code == ALX_OK) { /* there may be no close(2) any more */
        LOG_ERROR("event=mmap_writes_lost path=%s error=\"%s\"", log_text(handle->path),
                  log_text(err->message));
        writer_note_error(handle, err);
    }
    writer_unlock(handle);
}

static enum alx_code set_length(struct writer_handle *handle, uint64_t length_bytes,
                                struct alx_error *err)
{
    if (alx_file_fd(handle->file) >= 0) {
        return alx_file_set_length(handle->file, length_bytes, err);
    }
    return length_bytes == alx_file_length(handle->file)
               ? ALX_OK
               : alx_fail_posix(err, ALX_UNIMPLEMENTED, EOPNOTSUPP,
                                "%s was sent to a remote worker: it cannot be truncated",
                                handle->path);
}

static enum alx_code truncate_locked(struct writer_handle *handle, uint64_t length_bytes,
                                     struct alx_error *err)
{
    uint64_t now_bytes = handle_length(handle);
    enum alx_code code = handle->error.code;

    if (code != ALX_OK) {
        *err = handle->error;
        return code;
    }
    if (handle->file == NULL && length_bytes == 0) {
        writer_begin_emptying(handle, &now_bytes);
    }
    code = need_content(handle, &now_bytes, err);
    if (code != ALX_OK) {
        return code;
    }
    if (handle->file == NULL && length_bytes == now_bytes) {
        return ALX_OK;
    }
    if (handle->backing_id > 0 && handle->file == NULL && handle->staging_fd >= 0) {
        /* The kernel writes to this one: the change is noticed at the next close. */
        return ftruncate(handle->staging_fd, (off_t)length_bytes) == 0
                   ? ALX_OK
                   : alx_from_errno(err, errno, "%s", handle->path);
    }
    handle->appends = false;
    code =
        writer_ensure_file(handle, length_bytes < now_bytes ? length_bytes : now_bytes, false, err);
    return code == ALX_OK ? set_length(handle, length_bytes, err) : code;
}

enum alx_code writer_handle_truncate(struct writer_handle *handle, uint64_t length_bytes,
                                     struct alx_error *err)
{
    enum alx_code code;

    if (length_bytes > LIMIT_CACHED_FILE_BYTES) {
        return alx_fail_posix(err, ALX_OUT_OF_RANGE, EFBIG, "%s would be larger than %llu bytes",
                              handle->path, (unsigned long long)LIMIT_CACHED_FILE_BYTES);
    }
    code = writer_lock(handle, err);
    if (code != ALX_OK) {
        return code;
    }
    atomic_fetch_add(&handle->references, 1); /* as in writer_handle_write() */
    session_must_finish(-1);
    code = truncate_locked(handle, length_bytes, err);
    if (code == ALX_UNIMPLEMENTED) {
        code = restart_version(handle, err);
        code = code == ALX_OK ? truncate_locked(handle, length_bytes, err) : code;
    }
    session_may_give_up();
    if (session_has_replied()) {
        if (code != ALX_OK) { /* its close(2) tells */
            writer_note_error(handle, err);
        }
        code = alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted");
    }
    writer_unlock(handle);
    writer_unref(handle);
    return code;
}

/* It is not written to any more. */
static void finish_handle(struct writer_handle *handle, bool is_read)
{
    int64_t last_bytes;
    struct alx_error error;

    lock_always(handle);
    handle->apart = handle->apart && handle->error.code == ALX_OK;
    if (handle->error.code == ALX_OK && writer_settle(handle, &error) != ALX_OK && !handle->apart) {
        LOG_ERROR("event=file_not_completed path=%s error=\"%s\" action=discard",
                  log_text(handle->path), log_text(error.message));
    }
    if (!handle->apart) {
        if (handle->file != NULL && is_read) { /* its path was unlinked */
            writer_keep_written(handle);
        }
        writer_throw_away(handle);
    }
    if (handle->mapped) { /* the mount ends */
        (void)writer_look_at_mapping(handle, true);
    } else if (handle->mappable && !handle->apart) {
        (void)writer_follow_mapping(handle);
    }
    writer_unlock(handle);
    /* Joined with what others wrote, the file is longer than what the kernel has written. */
    last_bytes = writer_is_merged(handle) && (handle->backing_id > 0 || handle->apart)
                     ? -1
                     : handle->length_bytes;
    node_lock(handle->writers->nodes, handle->node);
    handle->node->use->last_bytes = last_bytes;
    node_unlock(handle->writers->nodes, handle->node);
    detach_writer(handle, handle->node);
}

void writer_handle_release(struct writer_handle *handle, enum open_mode mode, bool reading)
{
    struct node_table *nodes = handle->writers->nodes;
    bool over, is_read;

    node_lock(nodes, handle->node);
    open_mode_end(handle->node, mode);
    ALX_ASSERT(reading || handle->writes > 0);
    handle->writes -= !reading;
    over = !reading && handle->writes == 0;
    is_read = handle->opens > 1;
    node_unlock(nodes, handle->node);
    if (over) {
        finish_handle(handle, is_read);
    }
    node_lock(nodes, handle->node);
    ALX_ASSERT(handle->opens > 0);
    handle->opens--; /* not before: whoever is the last finds it finished */
    open_files_rest(handle->writers->opens, handle->node);
    node_unlock(nodes, handle->node);
    writer_retire_unused(handle);
    writer_unref(handle);
}

enum alx_code writer_handle_set_length(struct writer_handle *handle, enum open_mode mode,
                                       uint64_t length_bytes, struct alx_error *err)
{
    struct node_table *nodes = handle->writers->nodes;
    enum alx_code code = writer_handle_truncate(handle, length_bytes, err);
    bool alone;

    code = code == ALX_OK ? writer_lock(handle, err) : code;
    if (code == ALX_OK) {
        node_lock(nodes, handle->node);
        alone = handle->opens == 1;
        node_unlock(nodes, handle->node);
        handle->closing = true;
        code = alone ? writer_settle(handle, err) : ALX_OK;
        handle->closing = false;
        writer_unlock(handle);
    }
    writer_handle_release(handle, mode, false);
    return code == ALX_OK && session_has_replied()
               ? alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted")
               : code;
}

/* --- What others ask --- */

enum alx_code writers_set_times(struct writers *writers, struct node *node, int64_t modification_ns,
                                int64_t access_ns, bool *out_later, struct alx_error *err)
{
    struct writer_handle *handle = writer_of_node(writers, node);
    enum alx_code code;

    *out_later = false;
    if (handle == NULL) {
        return ALX_OK;
    }
    code = writer_lock(handle, err);
    if (code == ALX_OK) {
        *out_later = handle->file != NULL || writer_changed_behind(handle);
        if (*out_later && modification_ns != ALX_TIME_LEAVE) {
            handle->modification_ns = modification_ns;
            handle->set_ns = handle->written_ns;
        }
        if (*out_later && access_ns != ALX_TIME_LEAVE) {
            handle->access_ns = access_ns;
        }
        writer_unlock(handle);
    }
    writer_unref(handle);
    return code;
}

bool writers_may_be_moved(struct writers *writers, struct node *node)
{
    struct writer_handle *handle = writer_of_node(writers, node);
    bool moved = handle != NULL && !node_table_knows_paths(writers->nodes, handle->opened_ns);

    if (handle != NULL) {
        writer_unref(handle);
    }
    return moved;
}

enum alx_code writers_find(struct writers *writers, struct node *node,
                           struct alx_status **out_status, struct alx_error *err)
{
    struct writer_handle *handle = writer_of_node(writers, node);
    enum alx_code code;

    if (handle == NULL) {
        return alx_fail(err, ALX_NOT_FOUND, "the file is not being written");
    }
    code = writer_lock(handle, err);
    if (code == ALX_OK) {
        code = writer_find(handle, out_status, err);
        writer_unlock(handle);
    }
    writer_unref(handle);
    return code;
}

void writers_free(struct writers *writers)
{
    if (writers == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&writers->lock);
    writers->stopping = true;
    (void)pthread_cond_signal(&writers->account);
    (void)pthread_mutex_unlock(&writers->lock);
    (void)pthread_join(writers->accountant, NULL);
    session_must_finish(-1);
    while (!list_empty(&writers->handles)) {
        struct writer_handle *handle =
            container_of(writers->handles.next, struct writer_handle, link);

        /* Opens whose end the kernel will not tell any more. */
        unsigned opens = handle->opens;

        if (handle->writes > 0 || handle->mapped || handle->apart) {
            finish_handle(handle, false);
        }
        if (handle->apart) {
            LOG_ERROR("event=appends_lost path=%s reason=\"another client still writes the file\"",
                      log_text(handle->path));
            writer_throw_away(handle);
        }
        handle->opens = 0;
        handle->mapped = handle->kept = false;
        node_lock(writers->nodes, handle->node);
        handle->node->use->left = NULL;
        node_unlock(writers->nodes, handle->node);
        writer_retire_unused(handle);
        while (opens-- > 0) {
            writer_unref(handle);
        }
    }
    (void)pthread_cond_destroy(&writers->account);
    session_may_give_up();
    (void)pthread_cond_destroy(&writers->done);
    (void)pthread_mutex_destroy(&writers->lock);
    free(writers);
}
