/* The last step of a write-through (PlaceFile). The worker has written a hidden UFS file, and only
 * the namespace knows whether and where the file still exists. place_file() publishes it at that
 * path, and fs_complete_written() journals its UFS state. */
#include "master/fs/fs_service.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/messages.h"
#include "common/base/times.h"
#include "master/persist/persist_ancestors.h"
#include "master/ufs/fingerprint.h"

void fs_fail_not_written(struct fs_call *call, uint64_t file_id)
{
    (void)alx_fail_posix(&call->err, ALX_NOT_FOUND, ESTALE,
                         "file %" PRIu64 " was removed or replaced while it was written", file_id);
    fs_fail(call);
}

/* --- Completing a published file --- */

/* Read the current owner, group and mode. Returns false if they are unchanged. */
static bool read_attributes(struct fs_call *call, struct fs_written *written)
{
    struct inode_view inode;
    bool changed;

    namespace_rdlock(call->master->ns);
    changed = namespace_get(call->master->ns, written->file_id, &inode) &&
              (written->owner == NULL || strcmp(written->owner, inode.owner) != 0 ||
               strcmp(written->group, inode.group) != 0 || written->mode != (inode.mode & 07777u));
    if (changed) {
        written->owner = arena_strdup(call->arena, inode.owner);
        written->group = arena_strdup(call->arena, inode.group);
        written->mode = inode.mode & 07777u;
    }
    namespace_rdunlock(call->master->ns);
    return changed && written->owner != NULL && written->group != NULL;
}

/* Apply the attributes set during the write to the UFS, as far as it supports them. */
static void apply_attributes(struct fs_call *call, struct ufs_status *status)
{
    const struct fs_written *written = call->state;
    struct ufs_attributes attributes = {.mode = -1, .mtime_ns = UFS_TIME_UNCHANGED};
    bool set_ids = (written->mode & 06000) != 0; /* setuid and setgid need the right owner */
    struct alx_error err = {0};

    if (set_ids || strcmp(status->owner, written->owner) != 0) {
        attributes.owner = written->owner;
    }
    if (set_ids || strcmp(status->group, written->group) != 0) {
        attributes.group = written->group;
    }
    if ((status->mode & 07777u) != written->mode) {
        attributes.mode = (int32_t)written->mode;
    }
    if (!ufs_stores_attributes(call->ufs, &attributes)) {
        return;
    }
    if (ufs_set_attributes(call->ufs, call->ufs_path, &attributes, &err) != ALX_OK ||
        ufs_stat(call->ufs, call->ufs_path, status, &err) != ALX_OK) {
        LOG_WARN("event=attributes_not_in_ufs path=%s code=%s error=%s action=kept_in_namespace",
                 log_text(call->path), alx_code_name(err.code), log_text(err.message));
    }
}

/* Apply attributes that changed between the lookup and the completion. On the mount's pool. */
static void apply_late(struct fs_call *call)
{
    struct fs_written *written = call->state;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES, NULL);
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    char fingerprint[FINGERPRINT_BYTES];
    struct ufs_status status;
    struct alx_error ignored; /* best effort */

    if (ufs_stat(call->ufs, call->ufs_path, &status, &ignored) != ALX_OK) {
        fs_reply_empty(call);
        return;
    }
    apply_attributes(call, &status);
    fingerprint_make(&status, ufs_type_of_uri(call->mount->uri), fingerprint);
    set.n_ids = 1;
    set.ids = &written->file_id;
    set.fingerprint = fingerprint;
    command.set_attributes = &set;
    fs_propose(call, &command, fs_reply_empty);
}

static void completed(struct fs_call *call)
{
    fs_count(FS_FILES_COMPLETED, 1);
    ufs_sync_forget_absent(call->master->sync, call->path, false);
    if (read_attributes(call, call->state)) {
        fs_run_on_mount(call, call->path, true, apply_late);
    } else {
        fs_reply_empty(call);
    }
}

/* A sync that listed the directory before the file appeared must not treat it as deleted. */
void fs_complete_written(struct fs_call *call)
{
    struct fs_written *written = call->state;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_COMPLETE_FILE, written->common);
    Alluxd__Journal__CompleteFile change = ALLUXD__JOURNAL__COMPLETE_FILE__INIT;
    char fingerprint[FINGERPRINT_BYTES];
    struct ufs_status status = {.length_bytes = written->length_bytes};
    struct alx_error err = {0};
    enum alx_code code;

    if (!read_attributes(call, written)) {
        fs_fail_not_written(call, written->file_id);
        return;
    }
    code = ufs_stat(call->ufs, call->ufs_path, &status, &err);
    if (code == ALX_OK && status.type != UFS_DIRECTORY) {
        apply_attributes(call, &status);
        fingerprint_make(&status, ufs_type_of_uri(call->mount->uri), fingerprint);
        change.fingerprint = fingerprint;
        change.has_modification_ms = change.has_modification_rest_ns = 1;
        change.modification_ms = times_to_ms(status.mtime_ns);
        change.modification_rest_ns = times_rest_ns(status.mtime_ns);
    } else if (code == ALX_OK || code == ALX_NOT_FOUND) {
        fs_fail_with(call, ALX_NOT_FOUND,
                     "%.300s is not in the under file system, where it was to be written through",
                     call->path);
        return;
    } else if (!written->has_length) { /* an empty file would hide what the UFS has */
        call->err = err;
        fs_fail(call);
        return;
    } else { /* the data is written; a sync fills in the rest */
        LOG_WARN("event=no_fingerprint path=%s code=%s error=%s action=complete_without",
                 log_text(call->path), alx_code_name(err.code), log_text(err.message));
    }
    change.has_file_id = change.has_length_bytes = 1;
    change.file_id = written->file_id;
    change.length_bytes = written->has_length ? written->length_bytes : status.length_bytes;
    command.complete_file = &change;
    fs_propose(call, &command, completed);
}

/* --- PlaceFile --- */

/* Describe the hidden file in @directory. @path is the buffer for its path. */
static struct ufs_hidden written_in(const struct fs_call *call, const char *directory,
                                    char path[PATH_BUFFER_BYTES])
{
    const Alluxd__Posix__PlaceFilePRequest *request = call->request;
    char name[UFS_TEMPORARY_BYTES];

    ufs_temporary_name(request->temporary, name);
    if (!path_join(directory, name, path)) {
        (void)snprintf(path, PATH_BUFFER_BYTES, "/%s", name); /* a path that does not exist */
    }
    return (struct ufs_hidden){
        .hidden = path, .path = call->ufs_path, .ticket = text_or_empty(request->ticket)};
}

/* Publish from @directory. The directory or the file may have been renamed during the write. */
static enum alx_code publish_from(struct fs_call *call, const char *directory)
{
    char path[PATH_BUFFER_BYTES];
    struct ufs_hidden file = written_in(call, directory, path);

    return ufs_publish(call->ufs, &file, &call->err);
}

/* Return true if an earlier call, whose reply was lost, has published the file. */
static bool is_placed(struct fs_call *call)
{
    const Alluxd__Posix__PlaceFilePRequest *request = call->request;
    struct ufs_status status;
    struct alx_error ignored; /* an error counts as absent */

    return ufs_stat(call->ufs, call->ufs_path, &status, &ignored) == ALX_OK &&
           status.length_bytes == (uint64_t)request->length &&
           times_to_ms(status.mtime_ns) == request->mtime_ms;
}

/* Check the permissions of the writer, on whose behalf the worker calls. */
static enum alx_code check_writer(struct fs_call *call)
{
    const Alluxd__Posix__PlaceFilePRequest *request = call->request;
    struct namespace_lookup found;
    enum alx_code code = fs_act_for(call, request->user);

    if (code == ALX_OK) {
        namespace_rdlock(call->master->ns);
        code = fs_lookup_rewritable(call, call->path, &found);
        namespace_rdunlock(call->master->ns);
    }
    return code;
}

static void place_file(struct fs_call *call)
{
    const Alluxd__Posix__PlaceFilePRequest *request = call->request;
    char directory[PATH_BUFFER_BYTES];
    enum alx_code code = check_writer(call);

    if (code == ALX_OK) {
        code = persist_ancestors(call->master, call->ufs, call->path, &call->err);
    }
    path_parent(call->ufs_path, directory);
    if (code == ALX_OK) {
        code = publish_from(call, directory);
        if (code == ALX_NOT_FOUND && strcmp(directory, request->directory) != 0) {
            code = publish_from(call, request->directory);
        }
        if (code == ALX_NOT_FOUND && is_placed(call)) {
            code = ALX_OK;
        }
    }
    if (code != ALX_OK) {
        fs_fail(call);
        return;
    }
    alx_error_clear(&call->err);
    if (request->complete) {
        fs_complete_written(call);
    } else {
        fs_reply_empty(call);
    }
}

/* Discard a duplicate that the writer or the worker sent after a lost reply. */
static void drop_duplicate(struct fs_call *call)
{
    const Alluxd__Posix__PlaceFilePRequest *request = call->request;
    char path[PATH_BUFFER_BYTES];
    struct ufs_hidden file = written_in(call, request->directory, path);

    ufs_discard(call->ufs, &file);
    fs_reply_empty(call);
}

void fs_place_file(struct fs_call *call)
{
    const Alluxd__Posix__PlaceFilePRequest *request = call->request;
    struct fs_written *written = fs_new_state(call, sizeof(*written));
    struct inode_view inode;
    char path[PATH_BUFFER_BYTES];
    bool found;

    if (written == NULL) {
        return;
    }
    namespace_rdlock(call->master->ns);
    found = namespace_get(call->master->ns, (uint64_t)request->file_id, &inode) &&
            !inode.directory && inode.persistence == INODE_PERSISTED &&
            namespace_path(call->master->ns, inode.id, path);
    namespace_rdunlock(call->master->ns);
    if (request->directory == NULL || !found ||
        (inode.completed &&
         (!request->complete || inode.length_bytes != (uint64_t)request->length))) {
        fs_fail_not_written(call, (uint64_t)request->file_id);
        return;
    }
    written->file_id = inode.id;
    written->has_length = true;
    written->length_bytes = (uint64_t)request->length;
    if (!call->changing) {
        call->path = arena_strdup(call->arena, path);
        if (call->path == NULL) {
            fs_fail_memory(call);
            return;
        }
        fs_lock_paths(call, call->path, NULL, fs_place_file);
    } else if (strcmp(call->path, path) != 0) { /* renamed while this call waited */
        fs_restart(call);
    } else {
        fs_run_on_mount(call, call->path, true, inode.completed ? drop_duplicate : place_file);
    }
}
