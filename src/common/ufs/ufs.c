/* Dispatch to the drivers. Every call passes through this file, which validates untrusted input
 * (clients send UFS paths in requests) so that no driver can escape its root. */
#include "common/ufs/ufs.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/latch.h"
#include "common/base/list.h"
#include "common/base/random.h"
#include "common/base/trace.h"
#include "common/ufs/ufs_driver.h"

/* Enforce the path guarantees of ufs_driver.h. */
static enum alx_code check_path(const char *path, struct alx_error *err)
{
    size_t length = strnlen(path, (size_t)LIMIT_PATH_BYTES + 1);
    const char *name = path + 1;

    if (length > LIMIT_PATH_BYTES) {
        return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                              "UFS path of more than %u bytes: \"%.100s...\"", LIMIT_PATH_BYTES,
                              path);
    }
    if (path[0] != '/') {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "UFS path \"%.200s\" does not begin with '/': paths are relative to the "
                        "root of the mount",
                        path);
    }
    if (path[1] == '\0') {
        return ALX_OK;
    }
    for (;;) {
        size_t bytes = strcspn(name, "/");

        if (bytes > LIMIT_NAME_BYTES) {
            return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                                  "a name of %zu bytes, allowed are %u: \"%.100s...\"", bytes,
                                  LIMIT_NAME_BYTES, name);
        }
        if (bytes == 0 || (bytes == 1 && name[0] == '.') ||
            (bytes == 2 && name[0] == '.' && name[1] == '.')) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "UFS path \"%.200s\" has an empty, \".\" or \"..\" component", path);
        }
        if (name[bytes] == '\0') {
            return ALX_OK;
        }
        name += bytes + 1;
    }
}

/* Validate @path for an operation that modifies the UFS. */
static enum alx_code check_change(const struct ufs *ufs, const char *path, struct alx_error *err)
{
    return ufs->driver->can.changes ? check_path(path, err)
                                    : alx_fail_posix(err, ALX_FAILED_PRECONDITION, EROFS,
                                                     "%.200s can only be read", ufs->uri);
}

/* The same for an operation that the root does not allow. @verb names it in the error. */
static enum alx_code check_entry(const struct ufs *ufs, const char *path, const char *verb,
                                 struct alx_error *err)
{
    enum alx_code code = check_change(ufs, path, err);

    return code == ALX_OK && strcmp(path, "/") == 0
               ? alx_fail(err, ALX_INVALID_ARGUMENT, "cannot %s the root of a mount: unmount it",
                          verb)
               : code;
}

/* Copy to @out those @attributes (may be NULL) that the UFS can store. */
static enum alx_code filter_attributes(const struct ufs *ufs,
                                       const struct ufs_attributes *attributes,
                                       struct ufs_attributes *out, struct alx_error *err)
{
    const struct ufs_capabilities *can = &ufs->driver->can;

    *out = attributes != NULL ? *attributes
                              : (struct ufs_attributes){.mode = -1, .mtime_ns = UFS_TIME_UNCHANGED};
    if (out->mode != -1 && (out->mode & ~07777) != 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "mode %#" PRIo32 " has more than permission bits (07777)",
                        (uint32_t)out->mode);
    }
    if (!can->owners) {
        out->owner = out->group = NULL;
    }
    if (!can->modes) {
        out->mode = -1;
    }
    if (!can->times) {
        out->mtime_ns = UFS_TIME_UNCHANGED;
    }
    return ALX_OK;
}

/* --- Helpers for drivers --- */

bool ufs_is_temporary(const char *name)
{
    return strncmp(name, UFS_TEMPORARY_PREFIX, strlen(UFS_TEMPORARY_PREFIX)) == 0;
}

void ufs_random_name(char out[UFS_TEMPORARY_BYTES])
{
    uint64_t key;

    random_fill(&key, sizeof(key));
    ufs_temporary_name(key, out);
}

enum alx_code ufs_pass_error(const struct alx_error *saved, struct alx_error *err)
{
    if (saved->code != ALX_OK && err != NULL) {
        *err = *saved;
    }
    return saved->code;
}

enum alx_code ufs_space_unknown(struct ufs *ufs, int64_t *out_total_bytes, int64_t *out_used_bytes,
                                struct alx_error *err)
{
    (void)ufs;
    (void)err;
    *out_total_bytes = *out_used_bytes = -1;
    return ALX_OK;
}

bool ufs_attributes_init(struct ufs_attributes *out, const struct ufs_attributes *attributes)
{
    *out = *attributes;
    out->mode = attributes->mode == -1 ? UFS_FILE_MODE : attributes->mode;
    out->owner = attributes->owner != NULL ? strdup(attributes->owner) : NULL;
    out->group = attributes->group != NULL ? strdup(attributes->group) : NULL;
    return (attributes->owner == NULL || out->owner != NULL) &&
           (attributes->group == NULL || out->group != NULL);
}

void ufs_attributes_deinit(struct ufs_attributes *attributes)
{
    free((char *)(uintptr_t)attributes->owner);
    free((char *)(uintptr_t)attributes->group);
}

/* --- Driver calls --- */

static uint64_t now_ms(void)
{
    return clock_mono_ms(clock_real());
}

static void begin_call(struct ufs *ufs)
{
    if (atomic_load(&ufs->calls) == 0) {
        atomic_store(&ufs->last_reply_ms, now_ms());
    }
    atomic_fetch_add(&ufs->calls, 1);
    ufs_meter_begin(&ufs->meter);
}

static enum alx_code end_call(struct ufs *ufs, enum ufs_work work, enum alx_code code,
                              struct alx_error *err)
{
    atomic_store(&ufs->last_reply_ms, now_ms());
    if (code != ALX_OK && (err->posix == EROFS || err->posix == ENOSPC || err->posix == EDQUOT)) {
        atomic_store(&ufs->refused_ms, now_ms());
    }
    atomic_fetch_sub(&ufs->calls, 1);
    ufs_meter_end(work, code);
    return alx_blame_ufs(code, err);
}

/* Run the driver call @call with metering and liveness tracking. */
#define CALL_DRIVER(ufs, work, call, err)                                                          \
    (begin_call(ufs), end_call(ufs, UFS_WORK_##work, call, err))

/* Reader and writer calls are metered but do not count for liveness. The call may free the reader
 * or writer. */
static enum alx_code end_stream_call(enum ufs_work work, enum alx_code code, struct alx_error *err)
{
    ufs_meter_end(work, code);
    return alx_blame_ufs(code, err);
}

#define CALL_STREAM(stream, work, call, err)                                                       \
    (ufs_meter_begin((stream)->meter), end_stream_call(UFS_WORK_##work, call, err))

uint64_t ufs_silent_ms(struct ufs *ufs)
{
    uint64_t last_reply_ms = atomic_load(&ufs->last_reply_ms), now = now_ms();

    return !ufs->driver->may_hang || atomic_load(&ufs->calls) == 0 || last_reply_ms >= now
               ? 0
               : now - last_reply_ms;
}

bool ufs_is_busy(struct ufs *ufs)
{
    return atomic_load(&ufs->calls) > 0;
}

bool ufs_has_refused(struct ufs *ufs, uint64_t within_ms)
{
    uint64_t refused_ms = atomic_load(&ufs->refused_ms);

    return refused_ms != 0 && clock_elapsed(now_ms(), refused_ms) < within_ms;
}

int64_t ufs_failure_count(struct ufs *ufs)
{
    const struct metric *errors = atomic_load(&ufs->meter.errors);

    return errors != NULL ? metric_value(errors) : 0;
}

enum alx_code ufs_stat(struct ufs *ufs, const char *path, struct ufs_status *out,
                       struct alx_error *err)
{
    enum alx_code code = check_path(path, err);

    return code != ALX_OK ? code
                          : CALL_DRIVER(ufs, STATUS, ufs->driver->stat(ufs, path, out, err), err);
}

enum alx_code ufs_read_link(struct ufs *ufs, const char *path, char out[LIMIT_PATH_BYTES + 1],
                            struct alx_error *err)
{
    enum alx_code code = check_path(path, err);

    if (code == ALX_OK && !ufs->driver->can.links) {
        code = alx_fail(err, ALX_NOT_FOUND, "%.200s has no symbolic links", ufs->uri);
    }
    return code != ALX_OK
               ? code
               : CALL_DRIVER(ufs, STATUS, ufs->driver->read_link(ufs, path, out, err), err);
}

struct visit {
    struct ufs *ufs;
    ufs_visit_fn visit;
    void *context;
};

/* Count each listed entry as a sign that the UFS is responsive. */
static bool visit_and_note_progress(void *context, const char *name,
                                    const struct ufs_status *status)
{
    struct visit *visit = context;

    atomic_store(&visit->ufs->last_reply_ms, now_ms());
    return visit->visit(visit->context, name, status);
}

enum alx_code ufs_list(struct ufs *ufs, const char *path, ufs_visit_fn visit, void *context,
                       struct alx_error *err)
{
    struct visit each = {ufs, visit, context};
    enum alx_code code = check_path(path, err);

    return code != ALX_OK
               ? code
               : CALL_DRIVER(ufs, LIST,
                             ufs->driver->list(ufs, path, visit_and_note_progress, &each, err),
                             err);
}

static bool stop_visit(void *context, const char *name, const struct ufs_status *status)
{
    (void)context;
    (void)name;
    (void)status;
    return false;
}

enum alx_code ufs_check(struct ufs *ufs, struct alx_error *err)
{
    return ufs->driver->check == NULL ? ufs_list(ufs, "/", stop_visit, NULL, err)
                                      : CALL_DRIVER(ufs, LIST, ufs->driver->check(ufs, err), err);
}

bool ufs_lists_trees(const struct ufs *ufs)
{
    return ufs->driver->can.trees && !atomic_load(&ufs->no_trees);
}

enum alx_code ufs_list_trees(struct ufs *ufs, const struct ufs_trees *trees, struct alx_error *err)
{
    enum alx_code code = check_path(trees->path, err);

    return code != ALX_OK ? code
                          : CALL_DRIVER(ufs, LIST, ufs->driver->list_trees(ufs, trees, err), err);
}

enum alx_code ufs_watch_open(struct ufs *ufs, const char *path, struct ufs_watch **out_watch,
                             struct alx_error *err)
{
    enum alx_code code = check_path(path, err);

    if (code == ALX_OK && ufs->driver->watch == NULL) {
        return alx_fail(err, ALX_UNIMPLEMENTED, "%.300s does not report external changes",
                        ufs->uri);
    }
    if (code == ALX_OK) {
        code = CALL_DRIVER(ufs, LIST, ufs->driver->watch(ufs, path, out_watch, err), err);
    }
    if (code == ALX_OK) {
        (*out_watch)->driver = ufs->driver;
    }
    return code;
}

enum alx_code ufs_watch_wait(struct ufs_watch *watch, uint32_t timeout_ms, ufs_event_fn visit,
                             void *context, struct alx_error *err)
{
    return watch->driver->watch_wait(watch, timeout_ms, visit, context, err);
}

void ufs_watch_close(struct ufs_watch *watch)
{
    if (watch != NULL) {
        watch->driver->watch_close(watch);
    }
}

enum alx_code ufs_open_reader(struct ufs *ufs, const char *path, struct ufs_reader **out_reader,
                              struct alx_error *err)
{
    enum alx_code code = check_path(path, err);

    if (code == ALX_OK) {
        code = CALL_DRIVER(ufs, OPEN, ufs->driver->open_reader(ufs, path, out_reader, err), err);
    }
    if (code == ALX_OK) {
        (*out_reader)->driver = ufs->driver;
        (*out_reader)->meter = &ufs->meter;
    }
    return code;
}

static enum alx_code check_range(size_t length_bytes, uint64_t offset_bytes, struct alx_error *err)
{
    return offset_bytes <= INT64_MAX && length_bytes <= INT64_MAX - offset_bytes
               ? ALX_OK
               : alx_fail(err, ALX_INVALID_ARGUMENT,
                          "read of %zu bytes at %" PRIu64 " reaches past what a file can hold",
                          length_bytes, offset_bytes);
}

enum alx_code ufs_read_start(struct ufs_read *read, struct alx_error *err)
{
    enum alx_code code = check_range(read->length_bytes, read->offset_bytes, err);

    ALX_ASSERT(read->length_bytes > 0);
    read->read_bytes = 0;
    alx_error_clear(&read->error);
    read->began_ns = clock_mono_ns(clock_real());
    ufs_meter_count(read->reader->meter);
    return code != ALX_OK ? code : alx_blame_ufs(read->reader->driver->read_start(read, err), err);
}

struct waiting_read {
    struct ufs_read read;
    struct latch latch;
};

static void end_wait(struct ufs_read *read)
{
    latch_done(&container_of(read, struct waiting_read, read)->latch);
}

/* Start a read and wait for it. */
static enum alx_code read_and_wait(struct ufs_reader *reader, void *data, size_t length_bytes,
                                   uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    struct waiting_read waiting = {
        .read = {.reader = reader,
                 .data = data,
                 .length_bytes = length_bytes,
                 .offset_bytes = offset_bytes,
                 .done = end_wait},
    };
    enum alx_code code;

    latch_init(&waiting.latch, 1);
    code = length_bytes > 0 ? ufs_read_start(&waiting.read, err) : ALX_OK;
    if (code != ALX_OK || length_bytes == 0) {
        *out_bytes = 0;
        return code;
    }
    latch_wait(&waiting.latch, 0);
    trace_waited(TRACE_STORE, clock_elapsed(clock_mono_ns(clock_real()), waiting.read.began_ns));
    *out_bytes = waiting.read.read_bytes;
    return ufs_pass_error(&waiting.read.error, err);
}

enum alx_code ufs_pread(struct ufs_reader *reader, void *data, size_t length_bytes,
                        uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    const struct ufs_driver *driver = reader->driver;
    enum alx_code code = check_range(length_bytes, offset_bytes, err);

    if (code != ALX_OK) {
        return code;
    }
    if (driver->pread == NULL) {
        return read_and_wait(reader, data, length_bytes, offset_bytes, out_bytes, err);
    }
    return CALL_STREAM(
        reader, READ, driver->pread(reader, data, length_bytes, offset_bytes, out_bytes, err), err);
}

enum alx_code ufs_pread_once(struct ufs_reader *reader, void *data, size_t length_bytes,
                             uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    enum alx_code code = check_range(length_bytes, offset_bytes, err);

    if (reader->driver->pread_once == NULL) {
        return ufs_pread(reader, data, length_bytes, offset_bytes, out_bytes, err);
    }
    return code != ALX_OK ? code
                          : CALL_STREAM(reader, READ,
                                        reader->driver->pread_once(reader, data, length_bytes,
                                                                   offset_bytes, out_bytes, err),
                                        err);
}

enum alx_code ufs_reader_stat(struct ufs_reader *reader, struct ufs_status *out,
                              struct alx_error *err)
{
    return alx_blame_ufs(reader->driver->reader_stat(reader, out, err), err);
}

int ufs_reader_fd(const struct ufs_reader *reader)
{
    return reader->driver->reader_fd != NULL ? reader->driver->reader_fd(reader) : -1;
}

void ufs_reader_close(struct ufs_reader *reader)
{
    if (reader != NULL) {
        reader->driver->reader_close(reader);
    }
}

/* Create the file @path or, if @upload, the upload that becomes it. */
static enum alx_code create(struct ufs *ufs, const char *path, bool upload,
                            const struct ufs_attributes *attributes, struct ufs_writer **out_writer,
                            struct alx_error *err)
{
    struct ufs_attributes kept;
    enum alx_code code = check_entry(ufs, path, "create a file as", err);

    if (code == ALX_OK) {
        code = filter_attributes(ufs, attributes, &kept, err);
    }
    if (code == ALX_OK) {
        code = CALL_DRIVER(ufs, WRITE,
                           upload ? ufs->driver->create_hidden(ufs, path, &kept, out_writer, err)
                                  : ufs->driver->create(ufs, path, &kept, out_writer, err),
                           err);
    }
    if (code == ALX_OK) {
        (*out_writer)->driver = ufs->driver;
        (*out_writer)->meter = &ufs->meter;
    }
    return code;
}

enum alx_code ufs_create(struct ufs *ufs, const char *path, const struct ufs_attributes *attributes,
                         struct ufs_writer **out_writer, struct alx_error *err)
{
    return create(ufs, path, false, attributes, out_writer, err);
}

enum alx_code ufs_write(struct ufs_writer *writer, const void *data, size_t length_bytes,
                        struct alx_error *err)
{
    return CALL_STREAM(writer, WRITE, writer->driver->write(writer, data, length_bytes, err), err);
}

enum alx_code ufs_commit(struct ufs_writer *writer, struct ufs_status *out, struct alx_error *err)
{
    return CALL_STREAM(writer, WRITE, writer->driver->commit(writer, out, err), err);
}

void ufs_abort(struct ufs_writer *writer)
{
    if (writer != NULL) {
        writer->driver->abort(writer);
    }
}

enum alx_code ufs_append(struct ufs *ufs, const char *path, const struct ufs_status *known,
                         const void *data, size_t length_bytes, int64_t mtime_ns,
                         struct ufs_status *out, struct alx_error *err)
{
    enum alx_code code = check_change(ufs, path, err);

    if (code == ALX_OK && !ufs->driver->can.grows) {
        code = alx_fail(err, ALX_UNIMPLEMENTED, "files of %.200s cannot grow in place", ufs->uri);
    }
    return code != ALX_OK ? code
                          : CALL_DRIVER(ufs, WRITE,
                                        ufs->driver->append(ufs, path, known, data, length_bytes,
                                                            mtime_ns, out, err),
                                        err);
}

/* --- Hidden files --- */

void ufs_temporary_name(uint64_t key, char out[UFS_TEMPORARY_BYTES])
{
    (void)snprintf(out, UFS_TEMPORARY_BYTES, UFS_TEMPORARY_PREFIX "%016" PRIx64, key);
}

static bool uses_uploads(const struct ufs *ufs)
{
    return ufs->driver->create_hidden != NULL;
}

enum alx_code ufs_create_hidden(struct ufs *ufs, const struct ufs_hidden *file,
                                const struct ufs_attributes *attributes,
                                struct ufs_writer **out_writer, struct alx_error *err)
{
    return create(ufs, uses_uploads(ufs) ? file->path : file->hidden, uses_uploads(ufs), attributes,
                  out_writer, err);
}

enum alx_code ufs_commit_hidden(struct ufs_writer *writer, struct ufs_status *out,
                                char out_ticket[UFS_TICKET_BYTES], struct alx_error *err)
{
    out_ticket[0] = '\0';
    return CALL_STREAM(writer, WRITE,
                       writer->driver->commit_hidden == NULL
                           ? writer->driver->commit(writer, out, err)
                           : writer->driver->commit_hidden(writer, out, out_ticket, err),
                       err);
}

/* Validate a ticket, which is untrusted input. */
static enum alx_code check_ticket(const struct ufs *ufs, const char *ticket, struct alx_error *err)
{
    return (ticket[0] != '\0') == uses_uploads(ufs) && strlen(ticket) < UFS_TICKET_BYTES
               ? ALX_OK
               : alx_fail(err, ALX_INVALID_ARGUMENT, "not a ticket of %.200s: \"%.100s\"", ufs->uri,
                          ticket);
}

enum alx_code ufs_publish(struct ufs *ufs, const struct ufs_hidden *file, struct alx_error *err)
{
    enum alx_code code = check_ticket(ufs, file->ticket, err);

    if (code != ALX_OK || !uses_uploads(ufs)) {
        return code != ALX_OK ? code : ufs_rename(ufs, file->hidden, file->path, err);
    }
    code = check_entry(ufs, file->path, "replace", err);
    return code != ALX_OK
               ? code
               : CALL_DRIVER(ufs, WRITE, ufs->driver->publish(ufs, file->ticket, file->path, err),
                             err);
}

void ufs_discard(struct ufs *ufs, const struct ufs_hidden *file)
{
    struct alx_error ignored;

    if (!uses_uploads(ufs)) {
        (void)!ufs_delete_in_tree(ufs, file->hidden, UFS_FILE, &ignored);
    } else if (file->ticket[0] != '\0' && check_ticket(ufs, file->ticket, &ignored) == ALX_OK) {
        ufs->driver->discard(ufs, file->ticket);
    }
}

/* --- Namespace operations --- */

enum alx_code ufs_mkdir(struct ufs *ufs, const char *path, const struct ufs_attributes *attributes,
                        struct alx_error *err)
{
    struct ufs_attributes kept;
    enum alx_code code = check_change(ufs, path, err);

    if (code == ALX_OK) {
        code = filter_attributes(ufs, attributes, &kept, err);
    }
    return code != ALX_OK
               ? code
               : CALL_DRIVER(ufs, CHANGE, ufs->driver->mkdir(ufs, path, &kept, err), err);
}

enum alx_code ufs_symlink(struct ufs *ufs, const char *target, const char *path,
                          const struct ufs_attributes *attributes, struct alx_error *err)
{
    struct ufs_attributes kept;
    enum alx_code code = check_entry(ufs, path, "create a link as", err);

    if (code == ALX_OK) {
        code = filter_attributes(ufs, attributes, &kept, err);
    }
    if (code == ALX_OK && !ufs->driver->can.links) {
        code = alx_fail(err, ALX_UNIMPLEMENTED, "%.200s has no symbolic links", ufs->uri);
    }
    return code != ALX_OK
               ? code
               : CALL_DRIVER(ufs, CHANGE, ufs->driver->symlink(ufs, target, path, &kept, err), err);
}

static enum alx_code remove_checked(struct ufs *ufs, const char *path, enum ufs_type type,
                                    bool durable, struct alx_error *err)
{
    enum alx_code code = check_entry(ufs, path, "delete", err);

    return code != ALX_OK
               ? code
               : CALL_DRIVER(ufs, CHANGE, ufs->driver->remove(ufs, path, type, durable, err), err);
}

enum alx_code ufs_delete(struct ufs *ufs, const char *path, enum ufs_type type,
                         struct alx_error *err)
{
    return remove_checked(ufs, path, type, true, err);
}

enum alx_code ufs_delete_in_tree(struct ufs *ufs, const char *path, enum ufs_type type,
                                 struct alx_error *err)
{
    return remove_checked(ufs, path, type, false, err);
}

static enum alx_code delete_paths(struct ufs *ufs, const char *const *paths, size_t count,
                                  struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    if (ufs->driver->remove_files != NULL) {
        return CALL_DRIVER(ufs, CHANGE, ufs->driver->remove_files(ufs, paths, count, err), err);
    }
    for (size_t i = 0; i < count && (code == ALX_OK || code == ALX_NOT_FOUND); i++) {
        code =
            CALL_DRIVER(ufs, CHANGE, ufs->driver->remove(ufs, paths[i], UFS_FILE, false, err), err);
    }
    if (code == ALX_NOT_FOUND) {
        alx_error_clear(err);
        return ALX_OK;
    }
    return code;
}

enum alx_code ufs_delete_files(struct ufs *ufs, const char *directory, const char *const *names,
                               size_t count, struct alx_error *err)
{
    const char *slash = strcmp(directory, "/") == 0 ? "" : "/";
    char *paths[UFS_DELETE_MAX];
    size_t ready = 0;
    enum alx_code code = ALX_OK;

    for (size_t i = 0; i < count && code == ALX_OK; i++) {
        if (asprintf(&paths[ready], "%s%s%s", directory, slash, names[i]) < 0) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "deleting files: out of memory");
            break;
        }
        code = check_change(ufs, paths[ready++], err);
        if (code == ALX_OK && (ready == UFS_DELETE_MAX || i + 1 == count)) {
            code = delete_paths(ufs, (const char *const *)paths, ready, err);
            while (ready > 0) {
                free(paths[--ready]);
            }
        }
    }
    while (ready > 0) {
        free(paths[--ready]);
    }
    return code;
}

static enum alx_code check_rename(struct ufs *ufs, const char *from, const char *to,
                                  struct alx_error *err)
{
    enum alx_code code = check_entry(ufs, from, "rename", err);

    return code != ALX_OK ? code : check_entry(ufs, to, "replace", err);
}

enum alx_code ufs_rename(struct ufs *ufs, const char *from, const char *to, struct alx_error *err)
{
    enum alx_code code = check_rename(ufs, from, to, err);

    return code != ALX_OK ? code
                          : CALL_DRIVER(ufs, CHANGE, ufs->driver->rename(ufs, from, to, err), err);
}

enum alx_code ufs_copy(struct ufs *ufs, const char *from, const char *to, struct alx_error *err)
{
    enum alx_code code = check_rename(ufs, from, to, err);

    return code != ALX_OK ? code
                          : CALL_DRIVER(ufs, CHANGE, ufs->driver->copy(ufs, from, to, err), err);
}

enum alx_code ufs_end_copy(struct ufs *ufs, const char *from, const char *to, bool moved,
                           struct alx_error *err)
{
    enum alx_code code = check_rename(ufs, from, to, err);

    return code != ALX_OK
               ? code
               : CALL_DRIVER(ufs, CHANGE, ufs->driver->end_copy(ufs, from, to, moved, err), err);
}

bool ufs_stores_attributes(const struct ufs *ufs, const struct ufs_attributes *attributes)
{
    const struct ufs_capabilities *can = &ufs->driver->can;

    return (can->owners && (attributes->owner != NULL || attributes->group != NULL)) ||
           (can->modes && attributes->mode != -1) ||
           (can->times && attributes->mtime_ns != UFS_TIME_UNCHANGED);
}

enum alx_code ufs_set_attributes(struct ufs *ufs, const char *path,
                                 const struct ufs_attributes *attributes, struct alx_error *err)
{
    struct ufs_attributes kept;
    enum alx_code code = check_change(ufs, path, err);

    if (code == ALX_OK) {
        code = filter_attributes(ufs, attributes, &kept, err);
    }
    if (code != ALX_OK || !ufs_stores_attributes(ufs, &kept)) {
        return code;
    }
    return CALL_DRIVER(ufs, CHANGE, ufs->driver->set_attributes(ufs, path, &kept, err), err);
}

enum alx_code ufs_check_writable(struct ufs *ufs, const char *path, struct alx_error *err)
{
    enum alx_code code = check_change(ufs, path, err);

    return code != ALX_OK || ufs->driver->check_writable == NULL
               ? code
               : CALL_DRIVER(ufs, STATUS, ufs->driver->check_writable(ufs, path, err), err);
}

enum alx_code ufs_space(struct ufs *ufs, int64_t *out_total_bytes, int64_t *out_used_bytes,
                        struct alx_error *err)
{
    return CALL_DRIVER(ufs, STATUS, ufs->driver->space(ufs, out_total_bytes, out_used_bytes, err),
                       err);
}

enum alx_code ufs_clean_up(struct ufs *ufs, struct alx_error *err)
{
    return ufs->driver->clean_up != NULL && ufs->driver->can.changes
               ? ufs->driver->clean_up(ufs, err)
               : ALX_OK;
}

bool ufs_covered(struct ufs *ufs, char out_path[LIMIT_PATH_BYTES + 1])
{
    return ufs->driver->covered != NULL && ufs->driver->covered(ufs, out_path);
}

void ufs_end_cover(struct ufs *ufs, const char *path)
{
    ufs->driver->end_cover(ufs, path);
}
