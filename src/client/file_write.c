/* Writing a file. alx_file_create() creates it on the master, or locally in a delegated directory.
 * The writer takes the data, and alx_file_close() completes the file. If the cache is full,
 * fall_back_to_ufs() writes directly to the UFS. After a failure, undo() cleans up. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "alluxd/posix.pb-c.h"
#include "client/file_internal.h"
#include "client/status/file_info.h"
#include "client/write/spill.h"
#include "common/base/ids.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/times.h"

#define COPY_BYTES (1u << 20)
#define MOVES_MAX 5u /* concurrent renames to follow while replacing or removing a file */

/* --- Creating --- */

static enum alx_code create_file(struct alx_fs *fs, char *path,
                                 const struct alx_create_options *options,
                                 Alluxio__Grpc__File__WritePType type,
                                 struct alx_status **out_status, struct alx_error *err)
{
    Alluxio__Grpc__File__CreateFilePRequest creation =
        ALLUXIO__GRPC__FILE__CREATE_FILE_PREQUEST__INIT;
    Alluxd__Posix__RewriteFilePRequest rewriting = ALLUXD__POSIX__REWRITE_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(fs);
    struct create_wire wire;
    struct delegated *directory;
    struct arena *arena = NULL;
    const Alluxio__Grpc__File__CreateFilePResponse *reply = NULL;
    enum alx_code code = delegations_publish(fs->delegations, path, false, err);

    if (code != ALX_OK) {
        return code;
    }
    fs_create_options(fs, path, options, type, &operation, &wire);
    creation.path = rewriting.path = path;
    creation.options = rewriting.options = &wire.options;
    rewriting.has_existing_id = options->existing_id != 0;
    rewriting.existing_id = options->existing_id;
    directory = delegations_begin_add(fs->delegations, path);
    code = fs_call(fs, options->rewrite ? POSIX_SERVICE "RewriteFile" : FS_SERVICE "CreateFile",
                   options->rewrite ? &rewriting.base : &creation.base,
                   &alluxio__grpc__file__create_file_presponse__descriptor, &arena, &reply, err);
    delegations_end_add(fs->delegations, directory, code == ALX_OK);
    fs_changed(fs, path, false);
    if (code != ALX_OK) {
        return code;
    }
    const Alluxio__Grpc__File__FileInfo *info = reply->fileinfo;

    code = info == NULL ? alx_fail(err, ALX_INTERNAL, "CreateFile %s: the reply is empty", path)
                        : file_info_to_status(info, out_status, err);
    arena_free(arena);
    return code;
}

/* Return true if the UFS may have the previous version of the file, or all of the new one. */
static bool has_ufs_version(const struct alx_file *file)
{
    return file->hides_ufs_version ||
           (file->status->persisted && (file->rewrites || file->may_be_placed));
}

/* Return true if undo() keeps the name, because the UFS has the file or it existed before. */
static bool is_kept(const struct alx_file *file)
{
    return !file->completed && !file->replaces_other && (file->rewrites || has_ufs_version(file));
}

static bool is_master_unreachable(const struct alx_error *err)
{
    return (err->code == ALX_UNAVAILABLE || err->code == ALX_DEADLINE_EXCEEDED) &&
           !alx_error_is_ufs(err);
}

/* Delete @path if it still is @file. */
static enum alx_code remove_at(struct alx_file *file, const char *path, bool keep_ufs,
                               struct alx_error *err)
{
    struct alx_delete_options options = {.alluxio_only = keep_ufs, .unchecked = true};
    struct alx_status *newest = NULL;
    enum alx_code code = alx_fs_get_status(file->fs, path, ALX_SYNC_NEVER, &newest, err);

    if (code == ALX_OK && newest->file_id != file->status->file_id) {
        code = alx_fail(err, ALX_NOT_FOUND, "%s is another file", path);
    }
    /* The upload may have been completed meanwhile. */
    if (code == ALX_OK && !(keep_ufs && newest->completed && is_kept(file))) {
        code = alx_fs_delete(file->fs, path, &options, err);
    }
    alx_status_free(newest);
    return code;
}

/* Delete the file, following concurrent renames. With @keep_ufs, delete it from the namespace only,
 * so that the name shows the UFS version. NOT_FOUND: it is gone already. */
static enum alx_code remove_file(struct alx_file *file, bool keep_ufs, struct alx_error *err)
{
    enum alx_code code = ALX_NOT_FOUND;
    char path[PATH_BUFFER_BYTES];

    fs_clean_up(true);
    (void)snprintf(path, sizeof(path), "%s", file->status->path);
    for (unsigned i = 0; code == ALX_NOT_FOUND && i < MOVES_MAX &&
                         fs_file_place(file->fs, file->status->file_id, path, path) != FS_FILE_GONE;
         i++) {
        if (file->replaces_other && strcmp(path_name(path), path_name(file->status->path)) != 0) {
            break; /* the replacement succeeded, but the reply was lost */
        }
        code = remove_at(file, path, keep_ufs, err);
    }
    fs_clean_up(false);
    return code;
}

/* Complete the file without data, so that it keeps its name and attributes. */
static enum alx_code complete_empty(struct alx_file *file, struct alx_error *err)
{
    Alluxd__Posix__CommitFilePRequest request = ALLUXD__POSIX__COMMIT_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(file->fs);

    request.has_file_id = request.has_length = true;
    request.file_id = file->status->file_id;
    request.operation_id = &operation;
    return fs_call_only(file->fs, POSIX_SERVICE "CommitFile", &request.base, err);
}

/* Replace the file by the version that the UFS has, which gets the id *out_id. */
static enum alx_code restore_ufs_version(struct alx_file *file, int64_t *out_id,
                                         struct alx_error *err)
{
    Alluxd__Posix__RestoreFilePRequest request = ALLUXD__POSIX__RESTORE_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(file->fs);
    struct arena *arena = NULL;
    const Alluxd__Posix__RestoreFilePResponse *reply = NULL;
    enum alx_code code;

    request.has_file_id = true;
    request.file_id = file->status->file_id;
    request.operation_id = &operation;
    code = fs_call(file->fs, POSIX_SERVICE "RestoreFile", &request.base,
                   &alluxd__posix__restore_file_presponse__descriptor, &arena, &reply, err);
    if (code == ALX_OK) {
        *out_id = reply->file_id;
        arena_free(arena);
    }
    return code;
}

/* Give up the new data, but keep the name: with the UFS version, or else empty if the file was
 * there before. *out_id changes if the name gets another file id.
 *
 * NOT_FOUND       there is nothing to keep
 * ALREADY_EXISTS  it is complete: the call that failed for this client has succeeded after all */
static enum alx_code keep_name(struct alx_file *file, int64_t *out_id, struct alx_error *err)
{
    enum alx_code code = ALX_NOT_FOUND;

    fs_clean_up(true);
    if (has_ufs_version(file)) {
        code = restore_ufs_version(file, out_id, err);
    }
    if (code == ALX_NOT_FOUND && file->rewrites && !file->status->persisted) {
        code = complete_empty(file, err);
    }
    fs_clean_up(false);
    fs_changed(file->fs, file->status->path, false);
    return code;
}

/* Clean up after a failed or cancelled write. No incomplete inode stays, and the UFS keeps an
 * earlier version or a finished upload. Returns the id of the file, or of the restored version. */
static int64_t undo(struct alx_file *file)
{
    int64_t id = file->status->file_id;
    struct alx_error error;
    enum alx_code code = is_kept(file) ? keep_name(file, &id, &error) : ALX_NOT_FOUND;

    if (code == ALX_NOT_FOUND) {
        if (file->made != NULL && delegated_create_drop(file->made)) {
            return id;
        }
        code = remove_file(file, false, &error);
    }
    if (code == ALX_OK || code == ALX_NOT_FOUND || code == ALX_ALREADY_EXISTS) {
        return id;
    }
    /* The UFS failed, or the wait for the path lock was interrupted. This needs neither. */
    if (!is_master_unreachable(&error)) {
        code = remove_file(file, true, &error);
    }
    if (code != ALX_OK && code != ALX_NOT_FOUND) {
        LOG_WARN("event=incomplete_file_left path=%s error=\"%s\"", log_text(file->status->path),
                 log_text(error.message));
    }
    return id;
}

/* Fill in the default TTL. A rewritten file keeps its own TTL. */
static void apply_default_ttl(const struct alx_fs *fs, const char *path,
                              struct alx_create_options *options)
{
    if (options->ttl_ms == 0 && !options->rewrite) {
        options->ttl_ms =
            path_defaults_number(fs->path_defaults, path, CONF_ALLUXIO_USER_FILE_CREATE_TTL);
    }
    options->ttl_action = fs_ttl_action(fs, path, options->ttl_action);
}

enum alx_code alx_file_create(struct alx_fs *fs, const char *path,
                              const struct alx_create_options *wanted, struct alx_file **out_file,
                              struct alx_error *err)
{
    struct alx_create_options with_ttl;
    struct alx_create_options *options = &with_ttl;
    char normal[PATH_BUFFER_BYTES];
    struct alx_file *file;
    Alluxio__Grpc__File__WritePType type;
    enum alx_code code = OPTIONS_COPY(options, wanted, expected_bytes, err);

    if (code == ALX_OK) {
        code = fs_check_mode(options->mode, err);
    }
    if (code == ALX_OK) {
        code = fs_check_ttl_action(options->ttl_action, err);
    }
    if (code == ALX_OK) {
        code = file_new(fs, path, normal, &file, err); /* loads the cluster's defaults */
    }
    if (code != ALX_OK) {
        return code;
    }
    type = fs_write_type(fs, normal, options->write_type);
    if (type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__NONE) {
        file_free(file);
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s=NONE: written data would not be stored anywhere",
                        CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT);
    }
    apply_default_ttl(fs, normal, options);
    file->times = (struct writer_times){ALX_TIME_LEAVE, ALX_TIME_LEAVE};
    if (fs->handles != NULL && cache_handle_client_available(fs->handles)) {
        file->made = delegations_create_file(fs->delegations, normal, options, type, &file->status);
    }
    if (file->made != NULL) {
        fs_changed(fs, normal, false);
    } else {
        code = create_file(fs, normal, options, type, &file->status, err);
        if (code != ALX_OK) {
            file_free(file);
            return code;
        }
    }
    file->rewrites = options->existing_id != 0 ||
                     ((options->overwrite || options->rewrite) && file->status->persisted);
    file->hides_ufs_version = !file->status->persisted && file->status->ufs_fingerprint != NULL &&
                              file->status->ufs_fingerprint[0] != '\0';
    code = writer_open(fs, file->status, type, file->made, options, &file->writer, err);
    if (code != ALX_OK) {
        (void)undo(file);
        file_free(file);
        return code;
    }
    *out_file = file;
    return ALX_OK;
}

/* --- Writing --- */

static enum alx_code check_writing(const struct alx_file *file, struct alx_error *err)
{
    return file->writer != NULL ? ALX_OK
                                : alx_fail_posix(err, ALX_FAILED_PRECONDITION, EBADF,
                                                 "%s is open for reading", file->status->path);
}

/* Recreate the file with write type THROUGH, unless an earlier fall_back_to_ufs() has done so. */
static enum alx_code recreate_write_through(struct alx_file *file, struct alx_error *err)
{
    struct alx_create_options options = {.mode = file->status->mode,
                                         .has_mode = true,
                                         .rewrite = true,
                                         .existing_id = file->status->file_id};
    struct alx_status *status = NULL;
    bool before;
    enum alx_code code = ALX_OK;

    if (file->replaced != NULL) {
        return ALX_OK;
    }
    if (file->made != NULL) {
        code = delegated_create_publish(file->made, NULL, &before, err);
    }
    if (code == ALX_OK) {
        code = create_file(file->fs, (char *)(uintptr_t)file->status->path, &options,
                           ALLUXIO__GRPC__FILE__WRITE_PTYPE__THROUGH, &status, err);
    }
    if (code == ALX_OK) {
        file->replaced = file->status; /* the old writer borrows it */
        file->status = status;
    }
    return code;
}

/* Write directly to the UFS because the cache is full, starting with the first @keep_bytes written
 * so far. Only for write types that persist. A file that is not write-through is recreated, which
 * other clients do not notice. @err holds the out-of-space error, and keeps it on failure. */
static enum alx_code fall_back_to_ufs(struct alx_file *file, uint64_t keep_bytes,
                                      struct alx_error *err)
{
    enum writer_ufs ufs = writer_ufs(file->writer);
    struct writer *writer = NULL;
    struct alx_error why;
    enum alx_code code = ALX_OK;

    if (err->code != ALX_RESOURCE_EXHAUSTED || ufs == WRITER_NEVER || file->needs_cache ||
        (writer_fd(file->writer) < 0 && (keep_bytes > 0 || ufs == WRITER_THROUGH))) {
        return err->code;
    }
    if (ufs == WRITER_LATER) {
        code = recreate_write_through(file, &why);
    }
    if (code == ALX_OK) {
        code = writer_switch_to_ufs(file->writer, file->status, keep_bytes, &writer, &why);
    }
    if (code != ALX_OK) {
        LOG_WARN("event=not_written_through path=%s error=\"%s\"", log_text(file->status->path),
                 log_text(why.message));
        return err->code;
    }
    LOG_INFO("event=written_through path=%s reason=\"%s\"", log_text(file->status->path),
             log_text(err->message));
    writer_free(file->writer);
    file->writer = writer;
    delegated_create_release(file->made);
    file->made = NULL;
    return ALX_OK;
}

/* Stream the file sequentially to remote workers because the local disk is full, as @err says. */
static enum alx_code fall_back_to_remote(struct alx_file *file, uint64_t keep_bytes,
                                         struct alx_error *err)
{
    struct writer *writer = NULL;
    struct alx_error why = *err;
    enum alx_code code = err->code;

    if (!file->needs_cache) {
        code = writer_switch_to_remote(file->writer, keep_bytes, &writer, err);
    }
    if (code == ALX_OK) {
        writer_free(file->writer);
        file->writer = writer;
        return ALX_OK;
    }
    if (code == ALX_NOT_FOUND) { /* the file was deleted: report the original error */
        *err = why;
    }
    return err->code;
}

enum alx_code alx_file_write(struct alx_file *file, const void *data, size_t length_bytes,
                             struct alx_error *err)
{
    enum alx_code code = check_writing(file, err);

    return code != ALX_OK
               ? code
               : alx_file_pwrite(file, data, length_bytes, writer_length(file->writer), err);
}

/* Copy the old version from the UFS, because the cache cannot hold both it and a copy. Closing the
 * cached version lets the worker evict it. @err holds the out-of-space error. */
static enum alx_code copy_old_from_ufs(struct alx_file *file, uint64_t keep_bytes,
                                       struct alx_error *err)
{
    struct alx_file *old = file->continued, *from = NULL;
    struct alx_status *status;
    char *buffer;
    enum alx_code code;

    if (err->code != ALX_RESOURCE_EXHAUSTED || old == NULL || !old->status->persisted ||
        writer_is_on_disk(file->writer) || writer_continued_bytes(file->writer) == 0) {
        return err->code;
    }
    status = alx_status_ref(old->status);
    file->continued = NULL;
    alx_file_cancel(old);
    writer_forget_old(file->writer);
    buffer = io_memory_new(COPY_BYTES);
    code = buffer == NULL
               ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "copying a file: out of memory")
               : alx_file_open(file->fs, status->path, status, ALX_READ_AROUND, &from, err);
    for (uint64_t at = 0; code == ALX_OK && at < keep_bytes;) {
        size_t want = keep_bytes - at < COPY_BYTES ? (size_t)(keep_bytes - at) : COPY_BYTES,
               got = 0;

        code = alx_file_pread(from, buffer, want, at, &got, err);
        if (code == ALX_OK && got == 0) {
            code = alx_fail_posix(err, ALX_ABORTED, ESTALE, "%s became shorter", status->path);
        }
        if (code == ALX_OK && !io_is_zeros(buffer, got)) { /* holes stay holes */
            code = writer_pwrite(file->writer, buffer, got, at, err);
        }
        at += got;
    }
    if (code != ALX_OK) {
        writer_fail(file->writer, err);
        file->needs_cache = true; /* or fall_back_to_ufs() would upload partial data */
    }
    alx_file_cancel(from);
    free(buffer);
    alx_status_free(status);
    return code;
}

enum alx_code alx_file_pwrite(struct alx_file *file, const void *data, size_t length_bytes,
                              uint64_t offset_bytes, struct alx_error *err)
{
    enum alx_code code = check_writing(file, err);
    uint64_t old_bytes;

    if (code == ALX_OK) {
        old_bytes = writer_continued_bytes(file->writer);
        code = writer_pwrite(file->writer, data, length_bytes, offset_bytes, err);
        if (code != ALX_OK && offset_bytes < old_bytes &&
            copy_old_from_ufs(file, old_bytes, err) == ALX_OK) {
            code = writer_pwrite(file->writer, data, length_bytes, offset_bytes, err);
        }
    }
    /* The fallbacks are sequential, so they work only for a write at the end. */
    if (code == ALX_RESOURCE_EXHAUSTED &&
        offset_bytes + length_bytes >= writer_length(file->writer)) {
        bool large_hole = false;

        if (writer_is_on_disk(file->writer)) {
            large_hole = offset_bytes > writer_length(file->writer) + spill_copy_max(file->fs);
            code = fall_back_to_remote(file, offset_bytes, err);
        }
        if (code == ALX_RESOURCE_EXHAUSTED && !large_hole) { /* a hole would be sent as zeros */
            code = fall_back_to_ufs(file, offset_bytes, err);
        }
        if (code == ALX_OK) {
            code = writer_pwrite(file->writer, data, length_bytes, offset_bytes, err);
        }
    }
    return code;
}

enum alx_code alx_file_set_length(struct alx_file *file, uint64_t length_bytes,
                                  struct alx_error *err)
{
    enum alx_code code = check_writing(file, err);

    if (code == ALX_OK) {
        code = writer_set_length(file->writer, length_bytes, err);
    }
    if (code != ALX_OK && length_bytes < writer_continued_bytes(file->writer) &&
        copy_old_from_ufs(file, length_bytes, err) == ALX_OK) {
        code = writer_set_length(file->writer, length_bytes, err);
    }
    return code;
}

static enum alx_code read_base(struct version_reader *reader, void *data, size_t length_bytes,
                               uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    return alx_file_pread(container_of(reader, struct alx_file, as_base), data, length_bytes,
                          offset_bytes, out_bytes, err);
}

bool alx_file_continue(struct alx_file *file, struct alx_file *old)
{
    struct alx_file *settled = atomic_load(&old->settled);
    bool continued;

    if (file->writer == NULL || old->unfinished || (settled != NULL && settled != old)) {
        return false;
    }
    old->as_base = (struct version_reader){
        .status = alx_file_status(old), .fd = alx_file_fd(old), .pread = read_base};
    continued = writer_is_on_disk(file->writer) ? writer_continue_base(file->writer, &old->as_base)
                                                : writer_continue(file->writer, &old->as_base);
    if (!continued) {
        return false;
    }
    alx_file_pin(old); /* whatever others put in its place */
    file->continued = old;
    return true;
}

void alx_file_share_fd(struct alx_file *file)
{
    if (file->writer != NULL) {
        writer_share_fd(file->writer);
    }
}

void alx_file_need_cache(struct alx_file *file, bool needed)
{
    file->needs_cache = needed;
}

uint64_t alx_file_continued_bytes(const struct alx_file *file)
{
    return writer_continued_bytes(file->writer);
}

bool alx_file_grows(const struct alx_file *file)
{
    return writer_only_appends(file->writer);
}

enum alx_code alx_file_copy_base(struct alx_file *file, struct alx_error *err)
{
    enum alx_code code = check_writing(file, err);
    uint64_t old_bytes;

    if (code != ALX_OK) {
        return code;
    }
    old_bytes = writer_continued_bytes(file->writer);
    return writer_copy_base(file->writer, err) == ALX_OK ? ALX_OK
                                                         : copy_old_from_ufs(file, old_bytes, err);
}

enum alx_code alx_file_account(struct alx_file *file, struct alx_error *err)
{
    enum alx_code code = check_writing(file, err);

    return code != ALX_OK ? code : writer_account(file->writer, err);
}

enum alx_code alx_file_publish(struct alx_file *file, struct alx_error *err)
{
    bool before; /* irrelevant here */

    return file->made == NULL ? ALX_OK : delegated_create_publish(file->made, NULL, &before, err);
}

enum alx_code alx_file_make_recoverable(struct alx_file *file, const char *path,
                                        int64_t existing_id, struct alx_error *err)
{
    char normal[PATH_BUFFER_BYTES];
    enum alx_code code = alx_file_publish(file, err);

    code = code == ALX_OK ? uri_path(file->fs->conf, path, normal, err) : code;
    return code == ALX_OK ? writer_make_recoverable(file->writer, normal, existing_id, err) : code;
}

enum alx_code alx_fs_claim(struct alx_fs *fs, int64_t file_id, const struct alx_file *staging,
                           struct alx_error *err)
{
    Alluxd__Posix__ClaimFilePRequest request = ALLUXD__POSIX__CLAIM_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(fs);
    enum alx_code code;

    request.has_file_id = true;
    request.file_id = file_id;
    request.has_staging_id = staging != NULL;
    request.staging_id = staging != NULL ? staging->status->file_id : 0;
    request.operation_id = &operation;
    code = fs_call_only(fs, POSIX_SERVICE "ClaimFile", &request.base, err);
    if (code == ALX_ABORTED && err->posix == 0) {
        err->posix = ESTALE;
    }
    return code;
}

void alx_file_sync_at_end(struct alx_file *file)
{
    if (file->writer != NULL) {
        writer_sync_at_end(file->writer);
    }
}

bool alx_file_is_orphaned(struct alx_file *file)
{
    struct alx_error ignored; /* the worker cannot complete a file unknown to the master */

    return file->writer != NULL && writer_is_orphaned(file->writer) &&
           alx_file_publish(file, &ignored) == ALX_OK;
}

bool alx_file_is_lost(const struct alx_file *file)
{
    return file->writer != NULL && writer_is_lost(file->writer);
}

/* --- Completing --- */

void alx_file_set_times(struct alx_file *file, const struct alx_attributes *times)
{
    uint32_t mask = alx_attributes_mask(times);

    if ((mask & ALX_SET_MODIFICATION_TIME) != 0) {
        file->times.modification_ns = times->modification_time_ns;
    }
    if ((mask & ALX_SET_ACCESS_TIME) != 0) {
        file->times.access_ns = times->access_time_ns;
    }
}

static enum alx_code complete_or_fall_back(struct alx_file *file, struct alx_error *err)
{
    enum alx_code code = writer_complete(file->writer, &file->times, err);

    if (code == ALX_RESOURCE_EXHAUSTED && writer_ufs(file->writer) == WRITER_LATER) {
        code = fall_back_to_ufs(file, writer_length(file->writer), err);
        if (code == ALX_OK) {
            code = writer_complete(file->writer, &file->times, err);
        }
    }
    return code;
}

enum alx_code alx_file_complete(struct alx_file *file, struct alx_error *err)
{
    enum alx_code code = complete_or_fall_back(file, err);

    file->completed = code == ALX_OK;
    file->may_be_placed = writer_ufs(file->writer) == WRITER_THROUGH;
    fs_changed(file->fs, file->status->path, false);
    return code;
}

/* Update @path to the current path of @file_id (0: any file). Returns false if it was deleted. */
static bool follow_rename(struct alx_fs *fs, int64_t file_id, char *path, bool *moved)
{
    enum fs_file_place place =
        file_id == 0 ? FS_FILE_THERE : fs_file_place(fs, file_id, path, path);

    *moved = *moved || place == FS_FILE_MOVED;
    return place != FS_FILE_GONE;
}

/* Return the conditions for replacing. An append to a cached version that is not written through
 * does not depend on the UFS. */
static struct alx_existing existing_of(const struct alx_file *file,
                                       const struct alx_existing *wanted)
{
    struct alx_existing existing = *wanted;

    existing.joins =
        existing.joins && (file->continued == NULL || writer_ufs(file->writer) == WRITER_THROUGH);
    return existing;
}

static enum alx_code put_in_place(struct alx_file *file, const char *to,
                                  struct fs_renaming *renaming, struct alx_error *err)
{
    const struct alx_existing *existing = &renaming->existing;
    char from_now[PATH_BUFFER_BYTES], to_now[PATH_BUFFER_BYTES];
    enum alx_code code;

    file->replaces_other = true;
    renaming->how = ALX_RENAME_REPLACE;
    code = fs_change_name(file->fs, file->status->path, to, renaming, err);

    (void)snprintf(from_now, sizeof(from_now), "%s", file->status->path);
    (void)snprintf(to_now, sizeof(to_now), "%s", to);
    for (unsigned i = 0; (code == ALX_ABORTED || code == ALX_NOT_FOUND) && i < MOVES_MAX; i++) {
        /* If a file was not found but exists now, it was moved away and back. */
        bool moved = code == ALX_NOT_FOUND;

        if (!follow_rename(file->fs, file->status->file_id, from_now, &moved) ||
            !follow_rename(file->fs, existing->file_id, to_now, &moved) || !moved) {
            break;
        }
        renaming->existing.moved = true;
        code = fs_change_name(file->fs, from_now, to_now, renaming, err);
    }
    return code;
}

enum alx_code alx_file_put_in_place(struct alx_file *file, const char *to,
                                    const struct alx_existing *existing, struct alx_error *err)
{
    struct fs_renaming renaming = {.existing = existing_of(file, existing)};

    return put_in_place(file, to, &renaming, err);
}

/* Append only the new data to the UFS file, if @file is written through and starts with all of
 * @existing. *out_done stays false if that is not possible. */
static enum alx_code append_in_ufs(struct alx_file *file, const char *to,
                                   const struct alx_existing *existing, bool *out_done,
                                   struct alx_error *err)
{
    struct fs_renaming renaming = {.existing = *existing};
    void *rest = NULL;
    enum alx_code code = ALX_OK;

    if (file->continued != NULL && !existing->unfinished &&
        file->continued->status->file_id == existing->file_id) {
        code =
            writer_read_new(file->writer, &rest, &renaming.rest_bytes, &renaming.written_ms, err);
    }
    if (code != ALX_OK || rest == NULL) {
        return code;
    }
    renaming.existing.grows = true;
    renaming.rest = rest;
    renaming.existing_bytes = writer_continued_bytes(file->writer);
    code = put_in_place(file, to, &renaming, err);
    free(rest);
    if (code == ALX_OK) {
        writer_grown(file->writer, &file->times);
        file->completed = *out_done = true;
        fs_changed(file->fs, file->status->path, false);
        return ALX_OK;
    }
    if (code != ALX_UNIMPLEMENTED) { /* UNIMPLEMENTED: the UFS cannot append */
        return code;
    }
    alx_error_clear(err);
    return ALX_OK;
}

enum alx_code alx_file_complete_for(struct alx_file *file, const char *to,
                                    const struct alx_existing *existing, bool *out_placed,
                                    struct alx_error *err)
{
    struct writer_placing placing = {.to = to};
    enum alx_code code = check_writing(file, err);

    *out_placed = false;
    file->replaces_other = true;
    code = code == ALX_OK ? append_in_ufs(file, to, existing, out_placed, err) : code;
    if (code != ALX_OK || *out_placed) {
        return code;
    }
    placing.existing = existing_of(file, existing);
    writer_place_at_end(file->writer, existing->file_id != 0 ? &placing : NULL);
    code = alx_file_complete(file, err);
    writer_place_at_end(file->writer, NULL);
    *out_placed = placing.done;
    return code;
}

enum alx_code alx_file_close(struct alx_file *file, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    if (file->writer != NULL && !file->completed) {
        code = alx_file_complete(file, err);
        if (code != ALX_OK) {
            (void)undo(file);
        }
    }
    file_free(file);
    return code;
}

int64_t alx_file_roll_back(struct alx_file *file)
{
    int64_t id = file->status->file_id;

    if (file->writer != NULL) {
        writer_free(file->writer);
        file->writer = NULL;
        id = undo(file);
    }
    file_free(file);
    return id;
}

void alx_file_cancel(struct alx_file *file)
{
    if (file != NULL) {
        (void)alx_file_roll_back(file);
    }
}

void alx_file_abandon(struct alx_file *file)
{
    if (file != NULL) {
        if (file->made != NULL) {
            (void)delegated_create_drop(
                file->made); /* its path was deleted: nothing is left to remove */
        }
        file_free(file);
    }
}
