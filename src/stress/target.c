#include "stress/target.h"

#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/status/client_conf.h"
#include "client/status/uri.h"
#include "common/base/clock.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/path.h"

#define FREE_MS 60000u
#define CLIENTS_MAX 1024u
#define BUFFER_BYTES_MAX (1u << 30)

struct target {
    struct alx_fs *fs; /* NULL: use system calls */
    const struct conf *uris;
    enum alx_read_type read_type;
    enum alx_write_type write_type;
};

struct target_file {
    struct alx_file *file; /* NULL: use @fd */
    int fd;
};

static enum alx_write_type write_type(const struct params *params)
{
    static const struct {
        const char *name;
        enum alx_write_type type;
    } types[] = {{"MUST_CACHE", ALX_WRITE_MUST_CACHE},
                 {"TRY_CACHE", ALX_WRITE_TRY_CACHE},
                 {"CACHE_THROUGH", ALX_WRITE_CACHE_THROUGH},
                 {"THROUGH", ALX_WRITE_THROUGH},
                 {"ASYNC_THROUGH", ALX_WRITE_ASYNC_THROUGH}};

    for (size_t i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
        if (params_is(params, "write-type", types[i].name)) {
            return types[i].type;
        }
    }
    return ALX_WRITE_DEFAULT;
}

enum alx_code target_open_fs(const struct stress *stress, struct alx_fs **out_fs,
                             struct alx_error *err)
{
    struct alx_conf *conf = alx_conf_wrap(stress->conf);
    enum alx_code code = conf == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory")
                                      : alx_fs_open(conf, out_fs, err);

    alx_conf_free(conf); /* only the wrapper: the client keeps stress->conf */
    return code;
}

enum alx_code target_open(const struct stress *stress, struct target **out_target,
                          struct alx_error *err)
{
    const struct params *params = &stress->params;
    struct target *target = calloc(1, sizeof(*target));

    if (target == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    target->uris = stress->conf;
    if (params_knows(params, "client-type") && !params_is(params, "client-type", "AlluxioPOSIX")) {
        target->read_type = params_is(params, "read-type", "NO_CACHE") ? ALX_READ_NO_CACHE
                            : params_is(params, "read-type", "CACHE")  ? ALX_READ_CACHE
                                                                       : ALX_READ_CACHE_PROMOTE;
        target->write_type = write_type(params);
        if (target_open_fs(stress, &target->fs, err) != ALX_OK) {
            free(target);
            return err->code;
        }
    }
    *out_target = target;
    return ALX_OK;
}

void target_close(struct target *target)
{
    if (target != NULL) {
        alx_fs_close(target->fs);
        free(target);
    }
}

enum alx_code target_path(const struct target *target, const char *uri, char *out,
                          struct alx_error *err)
{
    if (target->fs != NULL) {
        return uri_path(target->uris, uri, out, err);
    }
    if (uri[0] != '/') {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s is not a path on a FUSE mount: it must start with /", uri);
    }
    return path_normalize(uri, out, err);
}

/* --- Metadata --- */

enum alx_code target_mkdir(struct target *target, const char *path, struct alx_error *err)
{
    char parent[PATH_BUFFER_BYTES];

    if (target->fs != NULL) {
        struct alx_mkdir_options options = {
            .recursive = true, .allow_exists = true, .write_type = target->write_type};

        return alx_fs_mkdir(target->fs, path, &options, NULL, err);
    }
    if (mkdir(path, 0777) == 0 || errno == EEXIST) {
        return ALX_OK;
    }
    (void)snprintf(parent, sizeof(parent), "%.*s", (int)(strrchr(path, '/') - path), path);
    if (errno != ENOENT || parent[0] == '\0') {
        return alx_from_errno(err, errno, "creating %s", path);
    }
    if (target_mkdir(target, parent, err) != ALX_OK) {
        return err->code;
    }
    return mkdir(path, 0777) == 0 || errno == EEXIST
               ? ALX_OK
               : alx_from_errno(err, errno, "creating %s", path);
}

enum alx_code target_stat(struct target *target, const char *path, bool *out_directory,
                          struct alx_error *err)
{
    struct alx_status *status;
    struct stat st;

    if (target->fs != NULL) {
        if (alx_fs_get_status(target->fs, path, ALX_SYNC_DEFAULT, &status, err) != ALX_OK) {
            return err->code;
        }
        *out_directory = status->folder;
        alx_status_free(status);
        return ALX_OK;
    }
    if (stat(path, &st) != 0) {
        return alx_from_errno(err, errno, "%s", path);
    }
    *out_directory = S_ISDIR(st.st_mode);
    return ALX_OK;
}

/* @visit returns false to stop. */
struct name_visitor {
    bool (*visit)(void *context, const char *name);
    void *context;
};

static bool visit_status(void *context, const struct alx_status *status)
{
    const struct name_visitor *visitor = context;

    return visitor->visit(visitor->context, status->name);
}

static enum alx_code visit_names(struct target *target, const char *path,
                                 struct name_visitor visitor, struct alx_error *err)
{
    struct alx_list_options options = {.sync_interval_ms = ALX_SYNC_DEFAULT};
    struct dirent *entry;
    DIR *directory;

    if (target->fs != NULL) {
        return alx_fs_list(target->fs, path, &options, visit_status, &visitor, err);
    }
    directory = opendir(path);
    if (directory == NULL) {
        return alx_from_errno(err, errno, "%s", path);
    }
    do {
        entry = readdir(directory);
    } while (entry != NULL &&
             (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
              visitor.visit(visitor.context, entry->d_name)));
    (void)closedir(directory); /* read-only */
    return ALX_OK;
}

static bool count_one(void *context, const char *name)
{
    (void)name;
    ++*(uint64_t *)context;
    return true;
}

enum alx_code target_list(struct target *target, const char *path, uint64_t *out_count,
                          struct alx_error *err)
{
    *out_count = 0;
    return visit_names(target, path, (struct name_visitor){count_one, out_count}, err);
}

enum alx_code target_load_metadata(struct target *target, const char *path, struct alx_error *err)
{
    struct alx_list_options options = {
        .recursive = true, .load_metadata_only = true, .sync_interval_ms = ALX_SYNC_ALWAYS};
    uint64_t ignored = 0;
    struct name_visitor visitor = {count_one, &ignored};

    return alx_fs_list(target->fs, path, &options, visit_status, &visitor, err);
}

enum alx_code target_rename(struct target *target, const char *from, const char *to,
                            struct alx_error *err)
{
    if (target->fs != NULL) {
        return alx_fs_rename(target->fs, from, to, ALX_RENAME_NEW, err);
    }
    return rename(from, to) == 0 ? ALX_OK : alx_from_errno(err, errno, "renaming %s", from);
}

enum alx_code target_chmod(struct target *target, const char *path, uint32_t mode,
                           struct alx_error *err)
{
    struct alx_attributes attributes = {.mask = ALX_SET_MODE, .mode = mode};

    if (target->fs != NULL) {
        return alx_fs_set_attributes(target->fs, path, &attributes, err);
    }
    return chmod(path, mode) == 0 ? ALX_OK : alx_from_errno(err, errno, "changing %s", path);
}

enum alx_code target_remove(struct target *target, const char *path, struct alx_error *err)
{
    struct alx_delete_options options = {0};

    if (target->fs != NULL) {
        return alx_fs_delete(target->fs, path, &options, err);
    }
    return remove(path) == 0 ? ALX_OK : alx_from_errno(err, errno, "deleting %s", path);
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)st;
    (void)type;
    (void)ftw;
    return remove(path);
}

struct made_search {
    struct target *target;
    const char *path, *prefix;
    char other[256]; /* an entry of @path that no benchmark created, or "" */
};

/* Return true if @name is @prefix plus a number, such as "data-7" or "data7". */
static bool is_numbered(const char *name, const char *prefix)
{
    size_t bytes = strlen(prefix);

    if (strncmp(name, prefix, bytes) != 0) {
        return false;
    }
    name += bytes;
    name += *name == '-';
    return *name != '\0' && name[strspn(name, "0123456789")] == '\0';
}

static bool is_made(void *context, const char *name)
{
    struct made_search *search = context;
    char fixed[PATH_BUFFER_BYTES];
    struct alx_error ignored;
    bool made;

    if (search->prefix != NULL) {
        made = is_numbered(name, search->prefix);
    } else {
        (void)snprintf(fixed, sizeof(fixed), "%.3800s/%.255s/fixed", search->path, name);
        made = target_stat(search->target, fixed, &made, &ignored) == ALX_OK && made;
    }
    if (!made) {
        (void)snprintf(search->other, sizeof(search->other), "%s", name);
    }
    return made;
}

/* Check that @path is missing or holds only entries created by a benchmark. */
static enum alx_code check_made(struct target *target, const char *path, const char *prefix,
                                struct alx_error *err)
{
    struct made_search search = {.target = target, .path = path, .prefix = prefix};
    enum alx_code code = visit_names(target, path, (struct name_visitor){is_made, &search}, err);

    if (code == ALX_OK && search.other[0] != '\0') {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "%s would be deleted, but no benchmark has made %s there: give a directory "
                        "of its own",
                        path, search.other);
    }
    return code == ALX_NOT_FOUND ? ALX_OK : code;
}

enum alx_code target_remove_made(struct target *target, const char *path, const char *prefix,
                                 struct alx_error *err)
{
    struct alx_delete_options options = {.recursive = true, .unchecked = true};
    enum alx_code code;

    if (check_made(target, path, prefix, err) != ALX_OK) {
        return err->code;
    }
    if (target->fs == NULL) {
        return nftw(path, remove_one, 64, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT
                   ? ALX_OK
                   : alx_from_errno(err, errno, "deleting %s", path);
    }
    code = alx_fs_delete(target->fs, path, &options, err);
    return code == ALX_NOT_FOUND ? ALX_OK : code;
}

enum alx_code target_free(struct target *target, const char *path, struct alx_error *err)
{
    uint64_t since_ms = clock_mono_ms(clock_real());
    enum alx_code code;

    code = alx_fs_evict(target->fs, path, true, true, err);
    while (code == ALX_OK) {
        code = alx_fs_check_evicted(target->fs, path, err);
        if (code != ALX_FAILED_PRECONDITION || clock_mono_ms(clock_real()) - since_ms > FREE_MS) {
            break;
        }
        (void)usleep(100000);
        code = ALX_OK;
    }
    return code;
}

/* --- Data --- */

static enum alx_code create_on_mount(struct target *target, const char *path, int *out_fd,
                                     struct alx_error *err)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);

    if (fd < 0 && errno == ENOENT) {
        char parent[PATH_BUFFER_BYTES];

        (void)snprintf(parent, sizeof(parent), "%.*s", (int)(strrchr(path, '/') - path), path);
        if (target_mkdir(target, parent, err) != ALX_OK) {
            return err->code;
        }
        fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
    }
    if (fd < 0) {
        return alx_from_errno(err, errno, "creating %s", path);
    }
    *out_fd = fd;
    return ALX_OK;
}

/* Create @path with @options, or open it for reading if they are NULL. */
static enum alx_code open_file(struct target *target, const char *path,
                               const struct alx_create_options *options,
                               struct target_file **out_file, struct alx_error *err)
{
    struct target_file *file = calloc(1, sizeof(*file));
    enum alx_code code;

    if (file == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (options != NULL) {
        code = target->fs != NULL ? alx_file_create(target->fs, path, options, &file->file, err)
                                  : create_on_mount(target, path, &file->fd, err);
    } else if (target->fs != NULL) {
        code = alx_file_open(target->fs, path, NULL, target->read_type, &file->file, err);
    } else {
        file->fd = open(path, O_RDONLY | O_CLOEXEC);
        code = file->fd >= 0 ? ALX_OK : alx_from_errno(err, errno, "opening %s", path);
    }
    if (code != ALX_OK) {
        free(file);
        return code;
    }
    *out_file = file;
    return ALX_OK;
}

enum alx_code target_create(struct target *target, const char *path, uint64_t block_bytes,
                            struct target_file **out_file, struct alx_error *err)
{
    struct alx_create_options options = {.write_type = target->write_type,
                                         .block_size_bytes = block_bytes,
                                         .recursive = true,
                                         .overwrite = true};

    return open_file(target, path, &options, out_file, err);
}

enum alx_code target_open_file(struct target *target, const char *path,
                               struct target_file **out_file, struct alx_error *err)
{
    return open_file(target, path, NULL, out_file, err);
}

enum alx_code target_write(struct target_file *file, const void *data, size_t bytes,
                           struct alx_error *err)
{
    if (file->file != NULL) {
        return alx_file_write(file->file, data, bytes, err);
    }
    return io_write(file->fd, data, bytes, IO_NEXT) ? ALX_OK
                                                    : alx_from_errno(err, errno, "writing");
}

enum alx_code target_read(struct target_file *file, void *data, size_t bytes, uint64_t offset,
                          size_t *out_bytes, struct alx_error *err)
{
    ssize_t got;

    if (file->file != NULL) {
        return alx_file_pread(file->file, data, bytes, offset, out_bytes, err);
    }
    got = io_read(file->fd, data, bytes, offset);
    if (got < 0) {
        return alx_from_errno(err, errno, "reading");
    }
    *out_bytes = (size_t)got;
    return ALX_OK;
}

enum alx_code target_close_file(struct target_file *file, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    if (file != NULL && file->file != NULL) {
        code = alx_file_close(file->file, err);
    } else if (file != NULL && close(file->fd) != 0) {
        code = alx_from_errno(err, errno, "closing");
    }
    free(file);
    return code;
}

enum alx_code target_write_file(struct target *target, const char *path,
                                const struct target_content *content, struct alx_error *err)
{
    struct alx_error ignored; /* the first error is returned */
    struct target_file *file;
    uint64_t left = content->bytes;

    if (target_create(target, path, content->block_bytes, &file, err) != ALX_OK) {
        return err->code;
    }
    while (left > 0) {
        size_t bytes = left < content->buffer_bytes ? (size_t)left : content->buffer_bytes;

        if (target_write(file, content->data, bytes, err) != ALX_OK) {
            (void)!target_close_file(file, &ignored);
            return err->code;
        }
        left -= bytes;
    }
    return target_close_file(file, err);
}

enum alx_code target_content_init(struct target_content *content, uint64_t bytes,
                                  uint64_t buffer_bytes, struct alx_error *err)
{
    if (buffer_bytes == 0 || buffer_bytes > BUFFER_BYTES_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "--buffer-size must be from 1 to %u",
                        BUFFER_BYTES_MAX);
    }
    content->bytes = bytes;
    content->buffer_bytes = (size_t)(bytes < buffer_bytes && bytes > 0 ? bytes : buffer_bytes);
    content->data = io_memory_new(content->buffer_bytes);
    if (content->data == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    memset(content->data, 'A', content->buffer_bytes);
    return ALX_OK;
}

/* --- Multiple clients --- */

enum alx_code targets_open(const struct stress *stress, struct targets *out_targets,
                           struct alx_error *err)
{
    int64_t count =
        params_knows(&stress->params, "clients") ? params_number(&stress->params, "clients") : 1;

    *out_targets = (struct targets){0};
    if (count < 1 || count > CLIENTS_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "--clients must be from 1 to %u", CLIENTS_MAX);
    }
    out_targets->all = calloc((size_t)count, sizeof(*out_targets->all));
    if (out_targets->all == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    while (out_targets->count < (size_t)count) {
        if (target_open(stress, &out_targets->all[out_targets->count], err) != ALX_OK) {
            return err->code;
        }
        out_targets->count++;
    }
    return ALX_OK;
}

void targets_close(struct targets *targets)
{
    for (size_t i = 0; i < targets->count; i++) {
        target_close(targets->all[i]);
    }
    free(targets->all);
    *targets = (struct targets){0};
}
