/* The content of a file that is written. Happy path: writer_begin() makes a new file at the path.
 * What keeps some of the old content is made beside it under a hidden name, and gets that copied.
 * complete() completes the file and, if it lies beside, puts it into its place. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/aside.h"
#include "common/base/clock.h"
#include "common/base/crc32c.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/log.h"
#include "common/base/times.h"
#include "fuse/kernel/session.h"
#include "fuse/write/write_internal.h"

#define COPY_BYTES (1u << 20)
#define APPENDS_MAX                                                                                \
    100u /* others, who were first; in his turn there are none, but who does not wait for turns */
#define MOVES_MAX 5u   /* of the file, by others, while its new content is begun */
#define TEMP_MODE 0600 /* until it has that of the file that it replaces */

bool writer_is_unlinked(const struct writer_handle *handle)
{
    bool unlinked;

    if (handle->node == NULL) {
        return handle->unnamed;
    }
    node_lock(handle->writers->nodes, handle->node);
    unlinked = handle->node->unlinked;
    node_unlock(handle->writers->nodes, handle->node);
    return unlinked;
}

/* --- Reading what is there --- */

/* Did begin_version(), or the like, find nothing at the file's path, or another file? */
static bool is_moved_or_replaced(const struct alx_error *err)
{
    return err->code == ALX_NOT_FOUND || (err->code == ALX_ABORTED && err->posix == ESTALE);
}

/* Never another file than writer_existing_id(), though the library takes what a store has at the path by now. */
static enum alx_code open_existing(struct writer_handle *handle, const char *path,
                                   const struct alx_status *known, struct alx_error *err)
{
    struct alx_fs *fs = handle->writers->fs;
    enum alx_code code =
        handle->unfinished ? alx_file_open_incomplete(fs, path, known, &handle->reader, err)
                           : alx_file_open(fs, path, known, ALX_READ_DEFAULT, &handle->reader, err);

    /* A file that is being written is another one: this one was complete when it was opened. */
    if ((code == ALX_UNAVAILABLE && err->posix == EBUSY) ||
        (code == ALX_OK &&
         alx_file_status(handle->reader)->file_id != writer_existing_id(handle))) {
        writer_close_reader(handle);
        return alx_fail_posix(err, ALX_ABORTED, ESTALE, "%s was replaced or renamed meanwhile",
                              path);
    }
    if (code == ALX_OK && !handle->unfinished) {
        alx_file_pin(handle->reader);
    }
    return code;
}

enum alx_code writer_open_reader(struct writer_handle *handle, struct alx_error *err)
{
    struct alx_status *found = NULL;
    struct alx_error ignored; /* the first one tells more */
    enum alx_code code;

    if (handle->reader != NULL) {
        return ALX_OK;
    }
    code = open_existing(handle, handle->path, handle->completed ? NULL : handle->old, err);
    if (code != ALX_OK && is_moved_or_replaced(err) &&
        alx_fs_find(handle->writers->fs, writer_existing_id(handle), &found, &ignored) == ALX_OK) {
        alx_error_clear(err);
        code = open_existing(handle, found->path, found, err);
        alx_status_free(found);
    }
    return code;
}

void writer_close_reader(struct writer_handle *handle)
{
    if (handle->reader != NULL) {
        alx_file_cancel(handle->reader);
        handle->reader = NULL;
    }
}

/* Not by the worker of this host: on its disk, or elsewhere. */
static bool lacks_cache_handle(struct alx_file *file)
{
    return !alx_file_has_cache_handle(file);
}

void writer_hold_content(struct writer_handle *handle)
{
    struct alx_error err;
    enum alx_code code = ALX_OK;

    if (handle->file == NULL && handle->staging_fd < 0) {
        code = writer_open_reader(handle, &err);
    } else if (handle->file != NULL && lacks_cache_handle(handle->file) &&
               alx_file_continued_bytes(handle->file) > 0) {
        code = alx_file_copy_base(handle->file, &err);
    }
    if (code != ALX_OK) {
        LOG_DEBUG("event=keep_open_failed path=%s error=\"%s\"", log_text(handle->path),
                  log_text(err.message));
    }
}

/* --- Beginning --- */

void writer_take_file(struct writer_handle *handle, struct alx_file *file)
{
    struct node *node = handle->node;
    int fd = alx_file_fd(file);

    writer_close_reader(handle);
    handle->content_id = alx_file_status(file)->file_id;
    handle->file = file;
    handle->owed = handle->apart = handle->claimed = false;
    if (handle->first_id == 0) {
        handle->first_id = alx_file_status(file)->file_id;
    }
    if (handle->temp_path == NULL) { /* else it takes over that of the file which it replaces */
        handle->origin_id = status_private(alx_file_status(file))->origin_id;
        handle->named_id = alx_file_status(file)->file_id;
    }
    atomic_store(&handle->writing, true);
    if (node == NULL &&
        alx_file_has_cache_handle(file)) { /* once it is open the kernel's way is chosen */
        (void)pthread_mutex_lock(&handle->writers->lock);
        handle->backing_id = passthrough_open_to_write(handle->writers->passthrough, fd);
        handle->backing_fd = handle->backing_id > 0 ? dup(fd) : -1;
        (void)pthread_mutex_unlock(&handle->writers->lock);
    }
    if (node != NULL) {
        node_lock(handle->writers->nodes, node);
        bool held = node_holds_since(handle->writers->nodes, node, handle->looked_ns);

        if (handle->temp_path == NULL) {
            node_changed(node, alx_file_status(file));
        } else { /* it takes over all but the id */
            node_changed(node, NULL);
            node_set_file(node, alx_file_status(file)->file_id);
        }
        handle->begun_ns = held ? (uint64_t)node->changed_ns : 0;
        open_files_forget(handle->writers->opens, node);
        node_unlock(handle->writers->nodes, node);
    }
}

static enum alx_code make_temp_path(struct writer_handle *handle, struct alx_error *err)
{
    static _Atomic unsigned counter;
    char parent[PATH_BUFFER_BYTES], temp[PATH_BUFFER_BYTES];
    char name[64];

    /* Of a file without a name the directory may have another one by now. */
    if (!writer_is_unlinked(handle) || handle->node == NULL ||
        !node_directory_path(handle->writers->nodes, handle->node, parent)) {
        path_parent(handle->path, parent);
    }
    (void)snprintf(name, sizeof(name), ".%d-%u-%" PRIx64 ASIDE_REWRITTEN_SUFFIX, (int)getpid(),
                   atomic_fetch_add(&counter, 1), clock_mono_ns(clock_real()));
    if (!path_join(parent, name, temp)) {
        return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG, "%s: the path is too long",
                              handle->path);
    }
    free(handle->temp_path);
    handle->temp_path = strdup(temp);
    return handle->temp_path != NULL
               ? ALX_OK
               : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "writing %s: out of memory", handle->path);
}

/* The old bytes come from the private file of before, or from a reader of the file. */
static enum alx_code read_old(struct writer_handle *handle, void *data, size_t length_bytes,
                              uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    ssize_t got;

    if (handle->staging_fd < 0) {
        return alx_file_pread(handle->reader, data, length_bytes, offset_bytes, out_bytes, err);
    }
    got = io_read(handle->staging_fd, data, length_bytes, offset_bytes);
    if (got < 0) {
        return alx_from_errno(err, errno, "reading back what was written");
    }
    *out_bytes = (size_t)got;
    return ALX_OK;
}

/* Holes stay holes, where the new file is on this host. */
static enum alx_code copy_content(struct writer_handle *handle, struct alx_file *to,
                                  uint64_t length_bytes, struct alx_error *err)
{
    char *buffer = length_bytes == 0 ? NULL : io_memory_new(COPY_BYTES);
    int from = handle->staging_fd >= 0 || handle->reader == NULL ? handle->staging_fd
                                                                 : alx_file_fd(handle->reader);
    enum alx_code code = ALX_OK;

    if (length_bytes > 0 && buffer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "copying a file: out of memory");
    }
    for (uint64_t at = 0; at < length_bytes && code == ALX_OK;) {
        bool sparse = alx_file_fd(to) >= 0;
        size_t want, got = 0;

        at = sparse && from >= 0 ? io_skip_hole(from, at, length_bytes) : at;
        want = length_bytes - at < COPY_BYTES ? (size_t)(length_bytes - at) : COPY_BYTES;
        code = read_old(handle, buffer, want, at, &got, err);
        if (code == ALX_OK && got == 0) {
            break;
        }
        if (code == ALX_OK && !(sparse && io_is_zeros(buffer, got))) {
            code = alx_file_pwrite(to, buffer, got, at, err);
        }
        at += got;
    }
    free(buffer);
    if (code == ALX_OK && alx_file_fd(to) >= 0 && alx_file_length(to) < length_bytes &&
        ftruncate(alx_file_fd(to), (off_t)length_bytes) != 0) {
        code = alx_from_errno(err, errno, "%s", handle->path);
    }
    return code;
}

int64_t writer_existing_id(const struct writer_handle *handle)
{
    if (handle->completed) {
        return handle->completed_id;
    }
    return handle->old == NULL ? 0 : handle->old->file_id;
}

bool writer_is_written_behind(const struct writer_handle *handle)
{
    return handle->backing_id > 0 || handle->mapped;
}

/* The new content takes over what was set on the file that it replaces; in retry_commit() that one is gone, and
 * it is made with what was set on it. So it is where an unfinished one is emptied: by its first id its
 * writer sees that the file is not his any more. */
static struct alx_create_options options_of(const struct writer_handle *handle, bool in_place)
{
    const struct alx_status *old = handle->old;

    if (old != NULL && (writer_existing_id(handle) == 0 || (handle->unfinished && in_place))) {
        return (struct alx_create_options){.mode = old->mode,
                                           .has_mode = true,
                                           .overwrite = true,
                                           .owner = old->owner,
                                           .group = old->group,
                                           .random_access = handle->anywhere};
    }
    return (struct alx_create_options){.mode = !in_place     ? TEMP_MODE
                                               : old != NULL ? old->mode
                                                             : 0,
                                       .has_mode = old != NULL,
                                       .rewrite = true,
                                       .random_access = handle->anywhere};
}

/* At the file's own path, which is empty from then on. ABORTED: another file is there by now. */
static enum alx_code create_in_place(struct writer_handle *handle, struct alx_file **out_file,
                                     struct alx_error *err)
{
    struct alx_create_options options = options_of(handle, true);

    options.existing_id = options.rewrite ? writer_existing_id(handle) : 0;
    options.recoverable = true;
    return alx_file_create(handle->writers->fs, handle->path, &options, out_file, err);
}

/* The old content stays in place until the new one is complete. */
static enum alx_code create_aside(struct writer_handle *handle, struct alx_file **out_file,
                                  struct alx_error *err)
{
    struct alx_create_options options = options_of(handle, false);
    enum alx_code code = make_temp_path(handle, err);

    return code == ALX_OK
               ? alx_file_create(handle->writers->fs, handle->temp_path, &options, out_file, err)
               : code;
}

/* All of the old content stays: it is copied only if somebody writes over it. */
static bool continues(struct writer_handle *handle, struct alx_file *file, uint64_t keep_bytes)
{
    if (handle->staging_fd >= 0 || handle->reader == NULL ||
        (lacks_cache_handle(file) ? keep_bytes == 0 || keep_bytes > alx_file_length(handle->reader)
                                  : keep_bytes != alx_file_length(handle->reader)) ||
        !alx_file_continue(file, handle->reader)) {
        return false;
    }
    handle->reader = NULL;
    return true;
}

/* What was completed before is a worker's by now, which the next content can continue. So nothing of it is to be copied
 * from the private file of before. */
static void read_completed(struct writer_handle *handle)
{
    struct alx_error ignored; /* then it is copied */

    if (handle->staging_fd >= 0 && handle->completed && !handle->owed && !handle->anew &&
        !writer_is_written_behind(handle) && writer_open_reader(handle, &ignored) == ALX_OK) {
        (void)close(handle->staging_fd);
        handle->staging_fd = -1;
    }
}

/* To the new file. What is not wholly cached here is read around the cache: that has to take the copy. */
static enum alx_code copy_old(struct writer_handle *handle, struct alx_file *file,
                              uint64_t keep_bytes, bool anywhere, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    if (handle->reader != NULL && alx_file_fd(handle->reader) < 0) {
        struct alx_status *status = alx_status_ref(alx_file_status(handle->reader));

        writer_close_reader(handle);
        code = alx_file_open(handle->writers->fs, status->path, status, ALX_READ_AROUND,
                             &handle->reader, err);
        alx_status_free(status);
        if (code == ALX_OK) {
            alx_file_pin(handle->reader);
        }
    }
    alx_file_need_cache(file, anywhere);
    code = code == ALX_OK ? copy_content(handle, file, keep_bytes, err) : code;
    alx_file_need_cache(file, false);
    return code;
}

static enum alx_code begin_version(struct writer_handle *handle, uint64_t keep_bytes, bool anywhere,
                                   struct alx_error *err)
{
    struct alx_file *file = NULL;
    enum alx_code code = ALX_OK;
    /* Others go on appending to an empty file, too. */
    bool aside = keep_bytes > 0 || handle->appends || handle->leads || writer_is_unlinked(handle);

    handle->anywhere = handle->anywhere || anywhere || keep_bytes > 0;
    if (!aside) {
        code = create_in_place(handle, &file, err);
        aside = code == ALX_ABORTED && handle->node != NULL; /* while it is opened, look again */
    }
    if (aside) {
        /* Appends do not depend on that version: they wait for the claim to end. */
        code = handle->appends ? ALX_OK : writer_check_opened_version(handle, err);
        if (code == ALX_OK && keep_bytes > 0 && handle->staging_fd < 0) {
            code = writer_open_reader(handle, err);
        }
        if (code == ALX_OK) {
            code = create_aside(handle, &file, err);
        }
        if (code == ALX_OK && keep_bytes > 0 && lacks_cache_handle(file)) {
            read_completed(handle);
        }
    }
    if (code == ALX_OK && !continues(handle, file, keep_bytes)) {
        code = copy_old(handle, file, keep_bytes, anywhere, err);
    }
    if (code == ALX_OK && alx_file_length(file) > keep_bytes && alx_file_fd(file) >= 0) {
        code = alx_file_set_length(file, keep_bytes, err);
    }
    if (code != ALX_OK) {
        alx_file_cancel(file);
        free(handle->temp_path);
        handle->temp_path = NULL;
        return code;
    }
    writer_take_file(handle, file);
    handle->appended_at_bytes = keep_bytes;
    return ALX_OK;
}

bool writer_take_path(struct writer_handle *handle, const char *path)
{
    char *copy = strdup(path);

    if (copy != NULL) {
        handle->moved = handle->moved || strcmp(handle->path, path) != 0;
        free(handle->path);
        handle->path = copy;
    }
    return copy != NULL;
}

enum alx_code writer_find(struct writer_handle *handle, struct alx_status **out_status,
                          struct alx_error *err)
{
    bool in_place = handle->file != NULL && handle->temp_path == NULL;
    int64_t id = in_place ? alx_file_status(handle->file)->file_id : writer_existing_id(handle);

    if (in_place && alx_file_publish(handle->file, err) != ALX_OK) {
        return err->code;
    }
    return alx_fs_find_grown(handle->writers->fs, id != 0 ? id : handle->first_id,
                             handle->origin_id, out_status, err);
}

/* The file is not at its path. True: since another client has moved it, or a directory above it. It may be back by
 * now. */
static bool follow_file(struct writer_handle *handle)
{
    struct alx_status *status = NULL;
    struct alx_error ignored; /* then it is gone */
    bool followed;

    if (handle->node == NULL || writer_is_unlinked(handle) ||
        alx_fs_find(handle->writers->fs, writer_existing_id(handle), &status, &ignored) != ALX_OK) {
        return false;
    }
    followed = writer_take_path(handle, status->path);
    if (!handle->completed) { /* its old content is read there, too */
        alx_status_free(handle->old);
        handle->old = alx_status_ref(status);
    }
    alx_status_free(status);
    return followed;
}

enum alx_code writer_begin(struct writer_handle *handle, uint64_t keep_bytes, bool anywhere,
                           struct alx_error *err)
{
    enum alx_code code = begin_version(handle, keep_bytes, anywhere, err);

    for (unsigned i = 0;
         code != ALX_OK && is_moved_or_replaced(err) && i < MOVES_MAX && follow_file(handle); i++) {
        code = begin_version(handle, keep_bytes, anywhere, err);
    }
    return code;
}

enum alx_code writer_ensure_file(struct writer_handle *handle, uint64_t keep_bytes, bool anywhere,
                                 struct alx_error *err)
{
    if (handle->error.code != ALX_OK) {
        *err = handle->error;
        return err->code;
    }
    return handle->file != NULL ? ALX_OK : writer_begin(handle, keep_bytes, anywhere, err);
}

void writer_note_error(struct writer_handle *handle, const struct alx_error *err)
{
    handle->error = *err;
    if (err->posix == EINTR) { /* else whoever tries again on EINTR does so for ever */
        (void)alx_fail_posix(&handle->error, ALX_ABORTED, EIO, "%s: the write was interrupted",
                             handle->path);
    }
}

/* --- Completing: under handle->lock --- */

/* Who has the node open, and does not write, goes on with what is at its path. */
static void give_id_back(struct writer_handle *handle)
{
    struct node *node = handle->node;

    if (node != NULL) {
        node_lock(handle->writers->nodes, node);
        if (node->file_id == handle->content_id && !node->unlinked) {
            node_set_file(node, handle->named_id);
        }
        node_unlock(handle->writers->nodes, node);
    }
}

void writer_throw_away(struct writer_handle *handle)
{
    if (handle->temp_path == NULL && writer_is_unlinked(handle)) {
        alx_file_abandon(handle->file); /* the path went with its name */
    } else {
        alx_file_cancel(handle->file);
    }
    handle->file = NULL;
    handle->apart = false;
    atomic_store(&handle->writing, false);
    free(handle->temp_path);
    handle->temp_path = NULL;
    give_id_back(handle);
}

/* Keep a copy of the descriptor, to read from while no file is being written. */
static void keep_staging(struct writer_handle *handle, struct alx_file *file)
{
    int fd = alx_file_continued_bytes(file) > 0 ? -1 : alx_file_fd(file);

    if (handle->staging_fd >= 0) {
        (void)close(handle->staging_fd);
    }
    handle->staging_fd = fd < 0 ? -1 : dup(fd);
}

void writer_keep_written(struct writer_handle *handle)
{
    struct alx_error err;

    if (alx_file_copy_base(handle->file, &err) != ALX_OK) {
        LOG_ERROR("event=keep_open_failed path=%s error=\"%s\"", log_text(handle->path),
                  log_text(err.message));
    }
    keep_staging(handle, handle->file);
}

/* By a user, and nothing was written since. */
static bool is_set(const struct writer_handle *handle, const struct stat *staging)
{
    return handle->modification_ns != ALX_TIME_LEAVE &&
           handle->set_ns == times_from_timespec(&staging->st_mtim);
}

int64_t writer_modified_ns(const struct writer_handle *handle, const struct stat *staging)
{
    return is_set(handle, staging) ? handle->modification_ns
                                   : times_whole_ms(times_from_timespec(&staging->st_mtim));
}

/* Of its data, and where they lie; 0: it cannot be read. */
static uint64_t sum_staging(int fd)
{
    void *buffer = io_memory_new(COPY_BYTES);
    uint32_t sum = 0;
    ssize_t got = buffer == NULL ? -1 : 1;

    for (uint64_t at = 0; got > 0; at += (uint64_t)got) {
        at = io_skip_hole(fd, at, INT64_MAX);
        got = at == INT64_MAX ? 0 : io_read(fd, buffer, COPY_BYTES, at);
        sum = crc32c(crc32c(sum, &at, sizeof(at)), buffer, got > 0 ? (size_t)got : 0);
    }
    free(buffer);
    return got < 0 ? 0 : UINT64_C(1) << 32 | sum;
}

/* Before the content of the private file is taken, while others may write to it: what they write from now
 * on has to show. So the file gets a time that no write gives it, not even one within the same tick of the
 * clock. Setting it also waits for a write that has set its time, but not yet its data. @as: its status,
 * before and afterwards. */
static void mark_staging(struct writer_handle *handle, int fd, struct stat *as)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, as->st_mtim};

    times[1].tv_nsec -= times[1].tv_nsec > 0;
    (void)futimens(fd, times); /* the file of another user only waits, and has the clock's ticks */
    (void)fstat(fd, as);       /* of our own open descriptor */
    handle->completed_sum = handle->mappable ? sum_staging(fd) : 0;
}

/* The worker lost what it lent, and there is one to which it can be written anew. */
static bool was_restarted(const struct alx_error *err)
{
    return err->code == ALX_UNAVAILABLE && err->posix == EIO;
}

/* Before the master could be told of the new file, another client has made one of that name, or the worker has
 * lost the content. Who would have emptied the other's file takes its place, as if he had opened it a moment
 * later: what he has written is still here. So it is where the worker was restarted while he wrote (UNAVAILABLE). */
static bool can_retry_commit(const struct writer_handle *handle, const struct alx_error *err)
{
    bool restarted = was_restarted(err);
    bool displaced = err->code == ALX_ABORTED && handle->empties && !handle->completed;

    return (restarted || (displaced && err->posix == EIO)) && handle->staging_fd >= 0 &&
           !handle->anew;
}

/* As this mount knows it: with what was set on it since it was created. A reference. */
static struct alx_status *newest_status(const struct writer_handle *handle, struct alx_file *file)
{
    const struct alx_status *newest = alx_file_status(file);
    const struct node *node = handle->node;
    struct alx_status *status;

    if (node == NULL) {
        return alx_status_ref(newest);
    }
    node_lock(handle->writers->nodes, handle->node);
    if (node_status(node) != NULL && node_status(node)->file_id == newest->file_id) {
        newest = node_status(node);
    }
    status = alx_status_ref(newest);
    node_unlock(handle->writers->nodes, handle->node);
    return status;
}

/* Another file will be made instead of @file, which goes, from the private one. */
static void prepare_commit_retry(struct writer_handle *handle, struct alx_file *file, bool aside)
{
    int64_t existing_id = writer_existing_id(handle), remaining_id;

    if (existing_id == 0) { /* it was created here */
        alx_status_free(handle->old);
        handle->old = newest_status(handle, file);
    }
    remaining_id = alx_file_roll_back(file);
    if (existing_id != 0 && !aside) { /* @file had taken its place */
        existing_id = remaining_id;
    }
    handle->completed = true; /* the private file stays the one that the kernel writes to */
    handle->completed_id = existing_id;
}

static enum alx_code retry_commit(struct writer_handle *handle, struct alx_file *file, bool aside,
                                  struct alx_error *err)
{
    enum alx_code code;

    LOG_INFO("event=file_commit_retried path=%s reason=\"%s\"", log_text(handle->path),
             log_text(err->message));
    prepare_commit_retry(handle, file, aside);
    handle->anew = true; /* once */
    code = writer_complete_again(handle, err);
    handle->anew = false;
    return code;
}

/* Who goes on writing loses nothing since somebody else's close(2), or a rename, has failed: the private file is
 * still here, and the next close(2) tries again. Unless the name belongs to another client's file by now. */
static bool can_complete_later(const struct writer_handle *handle, const struct alx_error *err)
{
    bool written = false;

    if (handle->node != NULL) {
        node_lock(handle->writers->nodes, handle->node);
        written = handle->writes > (handle->closing ? 1u : 0u);
        node_unlock(handle->writers->nodes, handle->node);
    }
    return written && err->code != ALX_NOT_FOUND && err->code != ALX_ABORTED;
}

/* This host's worker is away for longer than anybody waits. When it is back it completes the file, unless the next
 * close(2) does so before. */
static enum alx_code leave_to_worker(struct writer_handle *handle, struct alx_file *file,
                                     struct alx_error *err)
{
    LOG_WARN("event=file_commit_deferred path=%s error=\"%s\" action=worker_commits_file",
             log_text(handle->path), log_text(err->message));
    if (can_complete_later(handle, err)) {
        handle->file = file;
        atomic_store(&handle->writing, true);
        handle->owed = true;
    } else {
        alx_file_abandon(file);
    }
    return err->code;
}

/* Another client has completed a newer content than the one to which this was appended, and may have moved that. */
static bool can_append_again(const struct writer_handle *handle, const struct alx_error *err)
{
    return (err->code == ALX_ABORTED && (err->posix == ESTALE || err->posix == EBUSY) &&
            (handle->appends || handle->leads)) ||
           (err->code == ALX_NOT_FOUND && handle->appends);
}

/* What the kernel writes behind our back lacks what others have written: nothing of it may replace the file. */
static void note_completed(struct writer_handle *handle, const struct alx_file *file,
                           const struct stat *as)
{
    bool apart = handle->leads && writer_is_written_behind(handle);

    handle->completed = true;
    handle->named_id = alx_file_status(file)->file_id;
    handle->completed_id = apart ? handle->first_id : alx_file_status(file)->file_id;
    if (!apart) {
        handle->completed_as = *as;
    }
    handle->leads = handle->unfinished = handle->owed = false;
}

/* *out_again: handle->file does not fit any more, but can be appended again. */
static enum alx_code complete_once(struct writer_handle *handle, bool *out_again,
                                   struct alx_error *err)
{
    struct alx_file *file = handle->file;
    struct stat as = {.st_size = (off_t)alx_file_length(file)};
    /* In passthrough the kernel goes on writing to the first private file, whatever came after. */
    bool keeps = !writer_is_written_behind(handle) || !handle->completed;
    bool continues_old = alx_file_continued_bytes(file) > 0;
    bool grows = handle->appends || alx_file_grows(file);
    bool aside = handle->temp_path != NULL, placed = false;
    const struct alx_existing existing = {.file_id = writer_existing_id(handle),
                                          .unfinished = handle->unfinished,
                                          .grows = grows && !handle->leads && !handle->unfinished,
                                          .joins = handle->appends,
                                          .moved = handle->moved};
    int fd = alx_file_fd(file);
    enum alx_code code;

    *out_again = false;
    if (fd >= 0) {
        (void)fstat(fd, &as); /* of our own open descriptor */
    }
    handle->file = NULL;
    atomic_store(&handle->writing, false);
    if (handle->modification_ns != ALX_TIME_LEAVE && (fd < 0 || is_set(handle, &as))) {
        alx_file_set_times(
            file, &(struct alx_attributes){.mask = ALX_SET_MODIFICATION_TIME,
                                           .modification_time_ns = handle->modification_ns});
    }
    if (handle->access_ns != ALX_TIME_LEAVE) {
        alx_file_set_times(file, &(struct alx_attributes){.mask = ALX_SET_ACCESS_TIME,
                                                          .access_time_ns = handle->access_ns});
    }
    handle->modification_ns = handle->access_ns =
        ALX_TIME_LEAVE; /* what is written later is later */
    if (handle->syncing) {
        alx_file_sync_at_end(file);
    }
    if (handle->backing_id > 0 && !handle->completed && fd >= 0) {
        mark_staging(handle, fd, &as);
    }
    /* What continues an old file may become a file of its own as it is completed. An empty one is given
     * back then, and who inherited it may go on writing. */
    if (keeps && !continues_old) {
        keep_staging(handle, file);
    }
    code = aside ? alx_file_complete_for(file, handle->path, &existing, &placed, err)
                 : alx_file_complete(file, err);
    if (keeps && continues_old) {
        if (code != ALX_OK && (was_restarted(err) || can_complete_later(handle, err))) {
            struct alx_error ignored; /* then nothing is kept */

            (void)!alx_file_copy_base(file, &ignored);
        }
        keep_staging(handle, file);
    }
    if (code == ALX_OK && aside && !placed) {
        code = alx_file_put_in_place(file, handle->path, &existing, err);
    }
    if ((code == ALX_UNAVAILABLE || code == ALX_CANCELLED) && !was_restarted(err) &&
        alx_file_is_orphaned(file)) {
        return leave_to_worker(handle, file, err);
    }
    free(handle->temp_path);
    handle->temp_path = NULL;
    if (code == ALX_OK) {
        note_completed(handle, file, &as);
        return alx_file_close(file, err);
    }
    if (can_retry_commit(handle, err)) {
        return retry_commit(handle, file, aside, err);
    }
    /* One that was there before may have the time of creation of others, which came from the store with it: then
     * what has its name by now could be any of them. */
    if (!aside && handle->old == NULL && err->code == ALX_NOT_FOUND && fd >= 0) {
        handle->completed_as = as;
        writer_note_displaced(handle, file);
        *out_again = true;
    } else {
        *out_again = aside && can_append_again(handle, err);
    }
    if (*out_again) {
        handle->file = file;
    } else if (handle->staging_fd >= 0 && can_complete_later(handle, err)) {
        prepare_commit_retry(handle, file, aside);
        handle->owed = true;
    } else {
        alx_file_cancel(file);
    }
    return code;
}

static enum alx_code complete(struct writer_handle *handle, struct alx_error *err)
{
    struct node *node = handle->node;
    bool again = handle->apart || writer_is_behind(handle);
    enum alx_code code = ALX_OK;

    for (unsigned i = 0; i == 0 || (again && i < APPENDS_MAX); i++) {
        writer_take_turn(handle, i);
        code = again ? writer_append_again(handle, err) : ALX_OK;
        again = false;
        code = code == ALX_OK ? complete_once(handle, &again, err) : code;
    }
    if (code != ALX_OK && !handle->apart) {
        if (session_has_replied()) { /* no close(2) will tell */
            LOG_ERROR("event=file_not_completed path=%s error=\"%s\"", log_text(handle->path),
                      log_text(err->message));
        }
        if (!handle->owed) {
            writer_note_error(handle, err);
            writer_throw_away(handle);
        }
    }
    if (node != NULL) {
        node_lock(handle->writers->nodes, node);
        node_changed(node, NULL);
        node_renew_content(node);
        node_unlock(handle->writers->nodes, node);
        node_directory_changed(handle->writers->nodes,
                               node); /* a new content is a new file there */
    }
    return code;
}

enum alx_code writer_complete_apart(struct writer_handle *handle, struct alx_error *err)
{
    return handle->apart ? complete(handle, err) : ALX_OK;
}

enum alx_code writer_complete_sent(struct writer_handle *handle, struct alx_error *err)
{
    if (handle->error.code != ALX_OK) { /* it lacks something */
        *err = handle->error;
        return err->code;
    }
    if (writer_is_unlinked(handle)) {
        return alx_fail_posix(err, ALX_UNIMPLEMENTED, EOPNOTSUPP,
                              "%s was removed, and is being streamed to a remote worker",
                              handle->path);
    }
    handle->anywhere = true;
    return complete(handle, err);
}

bool writer_staging_differs(const struct writer_handle *handle)
{
    const struct stat *as = &handle->completed_as;
    struct stat now;

    if (handle->staging_fd < 0 || fstat(handle->staging_fd, &now) != 0) {
        return false;
    }
    return now.st_size != as->st_size || now.st_mtim.tv_sec != as->st_mtim.tv_sec ||
           now.st_mtim.tv_nsec != as->st_mtim.tv_nsec ||
           /* A mapping sets no time when it writes to a page again. */
           (handle->mappable && (handle->completed_sum == 0 ||
                                 handle->completed_sum != sum_staging(handle->staging_fd)));
}

bool writer_changed_behind(const struct writer_handle *handle)
{
    return handle->file == NULL && (handle->owed || (handle->completed && handle->backing_id > 0 &&
                                                     writer_staging_differs(handle)));
}

enum alx_code writer_complete_again(struct writer_handle *handle, struct alx_error *err)
{
    struct stat as, copied;
    int64_t modified_ns;
    enum alx_code code;

    if (fstat(handle->staging_fd, &as) != 0) {
        return alx_from_errno(err, errno, "%s", handle->path);
    }
    modified_ns = writer_modified_ns(handle, &as);
    mark_staging(handle, handle->staging_fd, &as);
    handle->appends = false;
    code = writer_begin(handle, (uint64_t)as.st_size, true, err);
    if (code == ALX_OK) {
        if (fstat(alx_file_fd(handle->file), &copied) == 0) { /* else it has the copy's time */
            handle->modification_ns = modified_ns;
            handle->set_ns = times_from_timespec(&copied.st_mtim);
        }
        code = complete(handle, err);
        handle->completed_as = as;
    }
    return code;
}

static enum alx_code settle_handle(struct writer_handle *handle, struct alx_error *err)
{
    if (handle->error.code != ALX_OK) {
        *err = handle->error;
        return err->code;
    }
    if (writer_is_unlinked(handle)) { /* nobody will see it, but who has it open */
        if (handle->temp_path != NULL && (handle->apart || alx_file_fd(handle->file) >= 0)) {
            writer_keep_written(handle);
            writer_throw_away(handle);
        }
        return ALX_OK;
    }
    if (handle->file != NULL) {
        return complete(handle, err);
    }
    return writer_changed_behind(handle) ? writer_complete_again(handle, err) : ALX_OK;
}

enum alx_code writer_settle(struct writer_handle *handle, struct alx_error *err)
{
    enum alx_code code;

    session_must_finish(-1);
    code = settle_handle(handle, err);
    session_may_give_up();
    if (code == ALX_OK && session_has_replied()) {
        code = alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted");
    }
    return code;
}
