/* An open file. A reader has a cache handle from the local worker, if there is one, and a gRPC
 * reader that is created on demand. Writing is in file_write.c.
 *
 * Reads can be redirected to another file. alx_file.settled is the file that supplies the data;
 * follow_file() looks for another one after a failed read:
 *
 *   NULL ---------- a read succeeded ---------> the file itself
 *     | it was renamed, or replaced               | it was renamed
 *     | by one that may_replace() it              |
 *     '-----> another alx_file: all reads <-------'
 *             go there from now on */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/file_internal.h"
#include "client/status/block_ref.h"
#include "common/base/version.h"

#define READ_AGAIN_MS 1000  /* best effort */
#define UFS_CHECK_MS 1000   /* for checking the UFS file on open */
#define BASE_ACL_ENTRIES 3u /* owner, group, others */

void file_free(struct alx_file *file)
{
    struct alx_file *other = atomic_load(&file->settled);

    alx_file_cancel(other != file ? other : NULL);
    if (atomic_load(&file->copy_fd) >= 0) {
        (void)close(atomic_load(&file->copy_fd));
    }
    local_reader_free(file->local);
    remote_reader_free(atomic_load(&file->remote));
    writer_free(file->writer);
    incomplete_reader_free(file->incomplete_reader);
    alx_file_cancel(file->continued);
    delegated_create_release(file->made);
    alx_status_free(file->status);
    alx_status_free(file->replaced);
    free(file);
}

/* --- Reading --- */

static enum alx_code check_readable(const struct alx_status *status, struct alx_error *err)
{
    if (status->folder) {
        return alx_fail_posix(err, ALX_FAILED_PRECONDITION, EISDIR, "%s is a directory",
                              status->path);
    }
    if (status->link != NULL) {
        return alx_fail_posix(err, ALX_FAILED_PRECONDITION, ELOOP, "%s is a symbolic link to %s",
                              status->path, status->link);
    }
    if (!status->completed) {
        return alx_fail_posix(err, ALX_UNAVAILABLE, EBUSY, "%s is incomplete: it is being written",
                              status->path);
    }
    return ALX_OK;
}

/* Return true if the status alone grants read access: the file is world-readable without extended
 * ACL entries, which could deny some users, or this user owns it and may read it. */
static bool is_granted(const struct alx_file *file)
{
    const struct alx_status *status = file->status;

    return ((status->mode & 0444u) == 0444u && status->acl_count <= BASE_ACL_ENTRIES) ||
           ((status->mode & 0400u) != 0 &&
            strcmp(status->owner, rpc_client_user(file->fs->rpc)) == 0);
}

/* Check read permission. Ask the master if the cached status does not prove it. */
static enum alx_code check_granted(struct alx_file *file, const char *path, struct alx_error *err)
{
    struct alx_status *asked = NULL;
    enum alx_code code;

    if (is_granted(file)) {
        return ALX_OK;
    }
    code = fs_status_for_open(file->fs, path, true, &asked, err);
    alx_status_free(asked);
    return code;
}

/* Sync the status with the UFS after the file was changed there directly. */
static enum alx_code refresh_status(struct alx_file *file, struct alx_error *err)
{
    struct alx_status *newest = NULL;
    enum alx_code code =
        alx_fs_get_status(file->fs, file->status->path, ALX_SYNC_ALWAYS, &newest, err);

    if (code == ALX_OK) {
        alx_status_free(file->status);
        file->status = newest;
        fs_changed(file->fs, newest->path, false);
        code = check_readable(newest, err);
    }
    return code;
}

void file_start_reading(const struct alx_file *file, struct deadline *deadline)
{
    const struct alx_block *first = block_ref_find(file->status, 0);

    fs_start_deadline(file->fs, deadline,
                      conf_ms(file->fs->conf, CONF_ALLUXIO_USER_BLOCK_READ_RETRY_MAX_DURATION));
    deadline->elsewhere = first != NULL && workers_any_remote(file->fs->workers, first->locations,
                                                              first->location_count);
}

/* Get a cache handle from the local worker. ALX_OK with file->local NULL means: read by gRPC. */
static enum alx_code open_local(struct alx_file *file, struct alx_error *err)
{
    struct alx_fs *fs = file->fs;

    for (unsigned attempt = 0; attempt < 2; attempt++) {
        struct deadline deadline;
        struct alx_error over;
        enum alx_code code;

        if (file->status->length_bytes == 0 || fs->handles == NULL) {
            return ALX_OK;
        }
        file->without_worker = !cache_handle_client_available(fs->handles);
        if (file->without_worker) {
            return ALX_OK;
        }
        file_start_reading(file, &deadline);
        eviction_map_attach(fs->presence, fs->handles, &deadline);
        file->presence = eviction_map_stamp(fs->presence, (uint64_t)file->status->file_id);
        code = local_reader_open(fs, &deadline, file->status, file->read_type, &file->local, err);
        if (code == ALX_OK) {
            workers_answered(fs->workers);
            return ALX_OK;
        }
        /* Fail if our deadline has passed, so that it does not restart with each read. The worker's
         * own deadline may expire earlier. */
        if (error_is_interrupt(err) || protocol_is_mismatch(err) ||
            (code == ALX_DEADLINE_EXCEEDED && deadline_check(&deadline, &over) != ALX_OK)) {
            return code;
        }
        workers_local_failed(fs->workers, &deadline, err);
        file->without_worker = code == ALX_UNAVAILABLE;
        file->refused = code == ALX_NOT_FOUND && file->read_type != ALX_READ_NO_CACHE;
        if (code != ALX_ABORTED || file->settled == file) { /* left to the reads */
            break;
        }
        code = refresh_status(file, err);
        if (code != ALX_OK) {
            return code;
        }
    }
    return ALX_OK;
}

static struct remote_reader *remote_of(struct alx_file *file)
{
    struct remote_reader *remote = atomic_load(&file->remote);
    struct remote_reader *made;

    if (remote != NULL) {
        return remote;
    }
    made = remote_reader_new(file->fs, file->status, file->read_type);
    if (made != NULL && !atomic_compare_exchange_strong(&file->remote, &remote, made)) {
        remote_reader_free(made); /* another thread was faster */
        return remote;
    }
    return made;
}

/* Return true if @code suggests that the UFS file changed or is gone. Another client may also be
 * replacing, deleting or moving it, which changes the UFS before the namespace. The master then
 * syncs, and replies once no such change is in progress. */
static bool differs_in_ufs(enum alx_code code)
{
    return code == ALX_OUT_OF_RANGE || code == ALX_ABORTED || code == ALX_NOT_FOUND;
}

/* Have a remote worker check that an uncached file is unchanged in the UFS, as a local worker does
 * on open. The caller is about to ask for the length. Inconclusive errors are left to the reads. */
static enum alx_code open_remote(struct alx_file *file, struct alx_error *err)
{
    const struct alx_status *status = file->status;
    struct remote_reader *remote;
    struct deadline deadline;
    enum alx_code code;

    if (file->local != NULL || !alx_status_is_uncached(status) ||
        (remote = remote_of(file)) == NULL) {
        return ALX_OK;
    }
    fs_start_deadline(file->fs, &deadline, UFS_CHECK_MS);
    code = remote_reader_begin(remote, &deadline, err);
    if (code == ALX_OK || error_is_interrupt(err)) {
        return code;
    }
    alx_error_clear(err);
    if (!differs_in_ufs(code) ||
        fs_file_place(file->fs, status->file_id, status->path, NULL) != FS_FILE_THERE) {
        return ALX_OK;
    }
    remote_reader_free(atomic_exchange(&file->remote, NULL)); /* it borrows the status */
    return refresh_status(file, err);
}

enum alx_code file_new(struct alx_fs *fs, const char *path, char out_normal[PATH_BUFFER_BYTES],
                       struct alx_file **out_file, struct alx_error *err)
{
    struct deadline deadline;
    enum alx_code code = uri_path(fs->conf, path, out_normal, err);

    if (code == ALX_OK) {
        code = fs_begin(fs, &deadline, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    *out_file = calloc(1, sizeof(**out_file));
    if (*out_file == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening %s: out of memory", out_normal);
    }
    (*out_file)->fs = fs;
    atomic_init(&(*out_file)->copy_fd, -1);
    return ALX_OK;
}

enum alx_code alx_file_open(struct alx_fs *fs, const char *path, const struct alx_status *status,
                            enum alx_read_type read_type, struct alx_file **out_file,
                            struct alx_error *err)
{
    bool same = read_type == ALX_READ_SAME;
    char normal[PATH_BUFFER_BYTES];
    struct alx_file *file;
    enum alx_code code = file_new(fs, path, normal, &file, err);

    if (code != ALX_OK) {
        return code;
    }
    file->read_type = fs_read_type(fs, normal, same ? ALX_READ_DEFAULT : read_type);
    if (same) {
        alx_file_pin(file);
    }
    if (status != NULL && status->link == NULL) {
        file->status = alx_status_ref(status);
    } else {
        code = fs_status_for_open(fs, normal, false, &file->status, err);
    }
    if (code == ALX_OK) {
        code = check_readable(file->status, err);
    }
    if (code == ALX_OK && !same) {
        code = check_granted(file, normal, err);
    }
    if (code == ALX_OK && read_type != ALX_READ_AROUND) {
        code = open_local(file, err);
    }
    if (code == ALX_OK && !same && read_type != ALX_READ_AROUND && read_type != ALX_READ_NO_CACHE) {
        code = open_remote(file, err);
    }
    if (code != ALX_OK) {
        file_free(file);
        return code;
    }
    *out_file = file;
    return ALX_OK;
}

struct alx_file *file_of_handle(struct alx_fs *fs, const struct alx_status *status,
                                struct cache_handle *handle, uint64_t presence)
{
    char normal[PATH_BUFFER_BYTES];
    struct alx_error ignored; /* a later individual open reports it */
    struct alx_file *file;

    if (file_new(fs, status->path, normal, &file, &ignored) != ALX_OK) {
        cache_handle_close(handle);
        return NULL;
    }
    file->read_type = ALX_READ_NO_CACHE;
    file->presence = presence;
    file->status = alx_status_ref(status);
    file->local = local_reader_new(fs, file->status, handle);
    if (file->local == NULL || check_readable(status, &ignored) != ALX_OK ||
        check_granted(file, normal, &ignored) != ALX_OK) {
        file_free(file);
        return NULL;
    }
    return file;
}

/* Sync a file that a worker found changed in the UFS. Return true if it still has the same id. */
static bool sync_and_compare(struct alx_file *file)
{
    const struct alx_status *status = file->status;
    bool same = fs_file_place(file->fs, status->file_id, status->path, NULL) != FS_FILE_GONE;

    if (same) {
        struct alx_status *newest = NULL;
        struct alx_error ignored; /* the worker's error is more useful */

        same = alx_fs_get_status(file->fs, status->path, ALX_SYNC_ALWAYS, &newest, &ignored) ==
                   ALX_OK &&
               newest->file_id == status->file_id;
        alx_status_free(newest);
    }
    fs_changed(file->fs, status->path, false);
    return same;
}

static enum alx_code read_remote(struct alx_file *file, const struct deadline *deadline, void *data,
                                 size_t length_bytes, uint64_t offset_bytes, struct alx_error *err)
{
    struct remote_reader *remote = remote_of(file);
    enum alx_code code;

    if (remote == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "reading %s: out of memory",
                        file->status->path);
    }
    code = remote_reader_read(remote, deadline, data, length_bytes, offset_bytes, err);
    if (differs_in_ufs(code)) {
        bool same = sync_and_compare(file);

        if (same && code == ALX_ABORTED) { /* the master sees no change */
            remote_reader_accept_any_version(remote);
        }
        if (same && code != ALX_OUT_OF_RANGE) {
            code = remote_reader_read(remote, deadline, data, length_bytes, offset_bytes, err);
        }
    }
    return code;
}

/* Return true if a gRPC read may succeed after a local read failed with @err. */
static bool may_fall_back(const struct alx_error *err)
{
    return err->code != ALX_ABORTED && err->code != ALX_DEADLINE_EXCEEDED &&
           !error_is_interrupt(err);
}

/* Redirect the reads of @file to @other, and take ownership of @other. Returns NULL if @other is
 * not the @same file and data of @file was already returned. */
static struct alx_file *redirect_reads(struct alx_file *file, struct alx_file *other, bool same)
{
    struct alx_file *now = NULL;

    while (!atomic_compare_exchange_strong(&file->settled, &now, other)) {
        if (now != file || !same) {
            alx_file_cancel(other);
            return now != file ? now : NULL; /* another thread was faster */
        }
    }
    return other;
}

/* Reopen a file that no worker has any more, if it was persisted after it was opened. */
static struct alx_file *follow_to_ufs(struct alx_file *file)
{
    struct alx_status *newest = NULL;
    struct alx_file *other = NULL;
    struct alx_error ignored; /* the first error is more useful */

    if (!block_ref_persisted(file->status) &&
        alx_fs_find(file->fs, file->status->file_id, &newest, &ignored) == ALX_OK &&
        block_ref_persisted(newest)) {
        (void)!alx_file_open(file->fs, newest->path, newest, file->read_type, &other, &ignored);
    }
    alx_status_free(newest);
    return other == NULL ? NULL : redirect_reads(file, other, true);
}

/* Return true if @newest can be read in place of @file, whose length the reader may have seen and
 * mapped. With a shorter file the reader would see zeros at the end. With a longer one it would
 * miss the end, which is correct only after an append. */
static bool may_replace(const struct alx_file *file, const struct alx_status *newest)
{
    const struct alx_status *old = file->status;

    return newest->length_bytes == old->length_bytes ||
           (newest->length_bytes > old->length_bytes &&
            status_private(newest)->grown_id == status_private(old)->grown_id);
}

/* Find the file to read after a failed read. Uncached data is requested by path, so a renamed file
 * is reopened at its new path. A replaced file is read in its new version if no worker checked it
 * on open, nothing was read yet, and may_replace() allows it.
 *
 * Returns @file itself to retry from the UFS descriptor, or NULL if there is no other file. @err is
 * ESTALE if the file is gone. */
static struct alx_file *follow_file(struct alx_file *file, struct alx_error *err)
{
    struct alx_file *other = NULL;
    char path[PATH_BUFFER_BYTES];
    struct alx_error ignored; /* the first error is more useful */
    enum fs_file_place place =
        fs_file_place(file->fs, file->status->file_id, file->status->path, path);

    if (place == FS_FILE_THERE) {
        if (err->code == ALX_NOT_FOUND) { /* the data is missing, not the name */
            err->posix = EIO;
        }
        return err->code == ALX_DATA_LOSS ? follow_to_ufs(file) : NULL;
    }
    if (place == FS_FILE_GONE) {
        if (file->local != NULL && local_reader_switch_to_ufs(file->local)) {
            return file;
        }
        (void)alx_fail_posix(err, ALX_NOT_FOUND, ESTALE,
                             "%s was deleted or replaced while it was read", file->status->path);
        if (file->local != NULL || atomic_load(&file->settled) == file) {
            return NULL;
        }
        (void)snprintf(path, sizeof(path), "%s", file->status->path);
        fs_changed(file->fs, path, false);
    }
    if (alx_file_open(file->fs, path, NULL, file->read_type, &other, &ignored) != ALX_OK) {
        return NULL;
    }
    if (place == FS_FILE_MOVED ? other->status->file_id != file->status->file_id
                               : !may_replace(file, other->status)) {
        alx_file_cancel(other);
        return NULL;
    }
    return redirect_reads(file, other, place == FS_FILE_MOVED);
}

/* --- Incomplete files --- */

enum alx_code alx_file_open_incomplete(struct alx_fs *fs, const char *path,
                                       const struct alx_status *status, struct alx_file **out_file,
                                       struct alx_error *err)
{
    char normal[PATH_BUFFER_BYTES];
    struct alx_file *file;
    struct alx_error ignored; /* no data is available on this host yet */
    enum alx_code code = file_new(fs, path, normal, &file, err);

    if (code != ALX_OK) {
        return code;
    }
    file->read_type = fs_read_type(fs, normal, ALX_READ_DEFAULT);
    file->unfinished = true;
    if (status != NULL) {
        file->status = alx_status_ref(status);
    } else {
        code = fs_status_for_open(fs, normal, true, &file->status, err);
    }
    if (code == ALX_OK && (file->status->folder || file->status->completed)) {
        code = alx_file_open(fs, path, file->status, ALX_READ_DEFAULT, out_file, err);
        file_free(file);
        return code;
    }
    if (code == ALX_OK) {
        code = check_granted(file, normal, err);
    }
    if (code != ALX_OK) {
        file_free(file);
        return code;
    }
    (void)!incomplete_reader_open(fs, file->status->file_id, &file->incomplete_reader, &ignored);
    *out_file = file;
    return ALX_OK;
}

uint64_t alx_fs_incomplete_length(struct alx_fs *fs, const struct alx_status *status)
{
    struct incomplete_reader *incomplete_reader = NULL;
    struct alx_status *newest = NULL;
    uint64_t length_bytes = 0;
    size_t none;
    struct alx_error ignored; /* the length is unknown so far */

    if (incomplete_reader_open(fs, status->file_id, &incomplete_reader, &ignored) == ALX_OK) {
        length_bytes = incomplete_reader_length(incomplete_reader);
        incomplete_reader_free(incomplete_reader);
    } else if (incomplete_reader_fetch(fs, status->file_id, NULL, 0, 0, &none, &length_bytes,
                                       &ignored) == ALX_OK) {
        return length_bytes;
    } else if (alx_fs_find(fs, status->file_id, &newest, &ignored) ==
               ALX_OK) { /* completed meanwhile */
        length_bytes = newest->length_bytes;
        alx_status_free(newest);
    }
    return length_bytes;
}

/* Read a file that is written on another host. Once it is complete, redirect all reads to the
 * complete file. */
static enum alx_code read_incomplete_remote(struct alx_file *file, void *data, size_t length_bytes,
                                            uint64_t offset_bytes, size_t *out_bytes,
                                            struct alx_error *err)
{
    struct alx_status *newest = NULL;
    struct alx_file *other = NULL;
    uint64_t ignored;
    enum alx_code code =
        incomplete_reader_fetch(file->fs, file->status->file_id, data, length_bytes, offset_bytes,
                                out_bytes, &ignored, err);

    if (code == ALX_OK || error_is_interrupt(err)) {
        return code;
    }
    code = alx_fs_find(file->fs, file->status->file_id, &newest, err);
    if (code == ALX_NOT_FOUND) {
        return alx_fail_posix(err, ALX_ABORTED, ESTALE,
                              "%s was deleted or replaced while it was written",
                              file->status->path);
    }
    if (code == ALX_OK && newest->completed) {
        code = alx_file_open(file->fs, newest->path, newest, file->read_type, &other, err);
    }
    alx_status_free(newest);
    if (other == NULL) {
        *out_bytes = 0; /* no data is available yet */
        return code;
    }
    return alx_file_pread(redirect_reads(file, other, true), data, length_bytes, offset_bytes,
                          out_bytes, err);
}

/* --- Reading --- */

enum alx_code alx_file_pread(struct alx_file *file, void *data, size_t length_bytes,
                             uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    uint64_t size = file->status->length_bytes;
    struct alx_file *settled = atomic_load(&file->settled);
    struct deadline deadline;
    enum alx_code code = ALX_OK;

    if (settled != NULL && settled != file) {
        return alx_file_pread(settled, data, length_bytes, offset_bytes, out_bytes, err);
    }
    if (file->writer != NULL) {
        return writer_pread(file->writer, data, length_bytes, offset_bytes, out_bytes, err);
    }
    if (file->unfinished) {
        return file->incomplete_reader != NULL
                   ? incomplete_reader_read(file->incomplete_reader, data, length_bytes,
                                            offset_bytes, out_bytes, err)
                   : read_incomplete_remote(file, data, length_bytes, offset_bytes, out_bytes, err);
    }
    if (offset_bytes >= size || length_bytes == 0) {
        *out_bytes = 0;
        return ALX_OK;
    }
    if (length_bytes > size - offset_bytes) {
        length_bytes = (size_t)(size - offset_bytes);
    }
    if (atomic_load_explicit(&file->copy_fd, memory_order_acquire) >= 0) {
        code = file_read_copy(file, data, length_bytes, offset_bytes, err);
        *out_bytes = code == ALX_OK ? length_bytes : 0;
        return code;
    }
    file_start_reading(file, &deadline);
    if (file->local != NULL) {
        code = local_reader_read(file->local, &deadline, data, length_bytes, offset_bytes, err);
    }
    if (file->local == NULL || (code != ALX_OK && may_fall_back(err))) {
        code = read_remote(file, &deadline, data, length_bytes, offset_bytes, err);
    } else if (code == ALX_ABORTED) {
        (void)sync_and_compare(file); /* follow_file() and the next open use the synced state */
    }
    if (code == ALX_OK) {
        if (settled == NULL) {
            (void)atomic_compare_exchange_strong(&file->settled, &settled, file);
        }
        *out_bytes = length_bytes;
    } else if (!error_is_interrupt(err)) {
        settled = follow_file(file, err);
        code = err->code;
        if (settled == file) {
            code = local_reader_read(file->local, &deadline, data, length_bytes, offset_bytes, err);
            *out_bytes = code == ALX_OK ? length_bytes : 0;
        }
    }
    /* Another thread may have found the file replaced. All reads then return the new version. */
    return settled == NULL || settled == file
               ? code
               : alx_file_pread(settled, data, length_bytes, offset_bytes, out_bytes, err);
}

enum alx_code alx_file_range_fd(struct alx_file *file, size_t length_bytes, uint64_t offset_bytes,
                                int *out_fd, struct alx_error *err)
{
    struct alx_file *settled = atomic_load(&file->settled);
    uint64_t size = file->status->length_bytes;
    struct deadline deadline;
    enum alx_code code;

    *out_fd = -1;
    /* Until a read has succeeded, another version may turn out to be the one to read. */
    if (settled != file || file->local == NULL || length_bytes == 0 || offset_bytes > size ||
        length_bytes > size - offset_bytes) {
        return ALX_OK;
    }
    file_start_reading(file, &deadline);
    code = local_reader_range_fd(file->local, &deadline, length_bytes, offset_bytes, out_fd, err);
    if (code != ALX_OK && code != ALX_DEADLINE_EXCEEDED &&
        err->posix != ALX_ERRNO_UFS_UNAVAILABLE && !error_is_interrupt(err)) {
        code = ALX_OK; /* alx_file_pread() gets the same error, and recovers if it can */
    }
    return code;
}

bool alx_file_fresh(struct alx_file *file)
{
    if (file->unfinished) {
        return false;
    }
    return file->local != NULL
               ? local_reader_alive(file->local)
               : !file->without_worker || !cache_handle_client_available(file->fs->handles);
}

/* --- Reading and writing --- */

/* Return the file that supplies the data. */
static const struct alx_file *settled_of(const struct alx_file *file)
{
    const struct alx_file *settled = atomic_load(&file->settled);

    return settled == NULL || settled == file ? file : settled_of(settled);
}

uint64_t alx_file_length(const struct alx_file *file)
{
    file = settled_of(file);
    return file->writer != NULL              ? writer_length(file->writer)
           : file->incomplete_reader != NULL ? incomplete_reader_length(file->incomplete_reader)
                                             : file->status->length_bytes;
}

int alx_file_fd(struct alx_file *file)
{
    if (file->writer != NULL) {
        return writer_fd(file->writer);
    }
    return file->local == NULL ? -1 : local_reader_fd(file->local);
}

bool alx_file_has_cache_handle(const struct alx_file *file)
{
    return file->writer != NULL && writer_fd(file->writer) >= 0 && !writer_is_on_disk(file->writer);
}

bool alx_file_evicted(struct alx_file *file)
{
    return file->unfinished || (file->local != NULL && local_reader_evicted(file->local));
}

void alx_file_pin(struct alx_file *file)
{
    struct alx_file *none = NULL;

    (void)atomic_compare_exchange_strong(&file->settled, &none, file);
}

bool alx_file_is_transient(const struct alx_file *file)
{
    return file->local != NULL ? local_reader_is_transient(file->local) : file->refused;
}

uint64_t alx_file_eviction_stamp(const struct alx_file *file)
{
    return file->local != NULL ? file->presence : 0;
}

uint64_t alx_fs_eviction_stamp(struct alx_fs *fs, int64_t file_id)
{
    return fs->handles != NULL ? eviction_map_stamp(fs->presence, (uint64_t)file_id) : 0;
}

bool alx_fs_read_again(struct alx_fs *fs, const uint64_t *file_ids, size_t count)
{
    struct alx_error ignored; /* the worker then evicts less accurately */
    enum alx_code code = ALX_OK;
    bool any_broken = false;

    for (size_t at = 0; at < count && fs->handles != NULL && code == ALX_OK;
         at += CACHE_HANDLE_READ_AGAIN_MAX) {
        size_t left = count - at;
        struct deadline deadline;
        bool broken = false;

        fs_start_deadline(fs, &deadline, READ_AGAIN_MS);
        code = cache_handle_read_again(
            fs->handles, &deadline, file_ids + at,
            left < CACHE_HANDLE_READ_AGAIN_MAX ? left : CACHE_HANDLE_READ_AGAIN_MAX, &broken,
            &ignored);
        any_broken = any_broken || broken;
    }
    return any_broken;
}

void alx_file_count_read(struct alx_file *file, uint64_t bytes)
{
    io_metrics_add(file->fs->io_metrics, IO_READ_LOCAL, bytes);
}

const struct alx_status *alx_file_status(const struct alx_file *file)
{
    return settled_of(file)->status;
}

/* --- Loading --- */

static enum alx_code load_block(struct alx_fs *fs, struct worker *worker,
                                const struct alx_status *status, uint64_t index,
                                struct alx_error *err)
{
    const struct alx_block *block = block_ref_find(status, index);
    struct worker_cache_request ask = {.worker = worker, .status = status, .block_index = index};
    struct deadline deadline;

    if (block != NULL) {
        ask.source =
            workers_nearest(fs->workers, block->locations, block->location_count, false, NULL);
    }
    if (ask.source == worker) {
        return ALX_OK;
    }
    fs_start_deadline(fs, &deadline,
                      conf_ms(fs->conf, CONF_ALLUXIO_USER_BLOCK_READ_RETRY_MAX_DURATION));
    return workers_cache(fs->workers, &deadline, &ask, err);
}

enum alx_code alx_fs_load(struct alx_fs *fs, const char *path, struct alx_error *err)
{
    struct alx_status *status = NULL;
    struct worker *worker = NULL;
    struct worker_query ask = {0};
    struct deadline deadline;
    enum alx_code code = alx_fs_get_status(fs, path, ALX_SYNC_DEFAULT, &status, err);

    if (code == ALX_OK) {
        code = check_readable(status, err);
    }
    if (code == ALX_OK) {
        fs_start_deadline(fs, &deadline,
                          conf_ms(fs->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION));
        ask.block_id = (uint64_t)status->file_id;
        code = workers_pick(fs->workers, &deadline, WORKER_POLICY_LOCAL_FIRST, &ask, &worker, err);
    }
    for (uint64_t i = 0; code == ALX_OK && i < block_ref_count(status); i++) {
        code = load_block(fs, worker, status, i, err);
    }
    alx_status_free(status);
    return code;
}
