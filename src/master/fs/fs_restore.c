/* RestoreFile (posix.proto). Under the file's path lock, an inode that describes the UFS version
 * replaces the incomplete one. If the UFS cannot be asked, the call fails and changes nothing. */
#include "master/fs/fs_restore.h"

#include <string.h>

#include "common/base/times.h"
#include "master/fs/fs_service.h"

void restore_fill_command(struct restore *restore, struct namespace *ns, const char *ufs_uri,
                          const struct ufs_status *status, Alluxd__Journal__Command *command)
{
    Alluxd__Journal__CreateInodes *create = &restore->create;
    Alluxd__Journal__NewInode *inode = &restore->inode;

    alluxd__journal__create_inodes__init(create);
    alluxd__journal__new_inode__init(inode);
    fingerprint_make(status, ufs_type_of_uri(ufs_uri), restore->fingerprint);
    inode->name = (char *)(uintptr_t)restore->name; /* protobuf-c has no const fields */
    inode->fingerprint = restore->fingerprint;
    inode->has_container = inode->has_persistence = inode->has_completed = inode->completed = 1;
    inode->container = namespace_allocate(ns, 1);
    inode->persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    inode->has_length_bytes = inode->has_block_bytes = 1;
    inode->length_bytes = status->length_bytes;
    inode->block_bytes = restore->block_bytes;
    if (status->mtime_ns != UFS_TIME_UNCHANGED) {
        inode->has_modification_ms = inode->has_modification_rest_ns = 1;
        inode->modification_ms = times_to_ms(status->mtime_ns);
        inode->modification_rest_ns = times_rest_ns(status->mtime_ns);
    }
    restore->inodes = inode;
    create->n_inodes = 1;
    create->inodes = &restore->inodes;
    create->has_parent_id = create->has_if_existing_id = 1;
    create->parent_id = restore->parent_id;
    create->if_existing_id = restore->file_id;
    create->has_overwrite = create->overwrite = create->has_rewrite = create->rewrite = 1;
    create->has_if_existing_incomplete = create->if_existing_incomplete = 1;
    create->has_if_existing_unsynced = create->if_existing_unsynced = restore->if_unsynced;
    command->create_inodes = create;
}

static void reply_restored(struct fs_call *call)
{
    Alluxd__Posix__RestoreFilePResponse reply = ALLUXD__POSIX__RESTORE_FILE_PRESPONSE__INIT;

    reply.has_file_id = 1;
    reply.file_id = (int64_t)call->result.id;
    fs_reply(call, &reply.base);
}

static enum alx_code fail_no_version(struct fs_call *call)
{
    return alx_fail(&call->err, ALX_NOT_FOUND, "the UFS has no version of %.300s", call->path);
}

/* On the mount's pool. */
static void restore_from_ufs(struct fs_call *call)
{
    struct restore *restore = call->state;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_CREATE_INODES, &call->common);
    struct ufs_status status;
    enum alx_code code = ufs_stat(call->ufs, call->ufs_path, &status, &call->err);

    if (code == ALX_OK && status.type != UFS_FILE) {
        code = fail_no_version(call);
    }
    if (code != ALX_OK) {
        fs_fail(call);
        return;
    }
    restore_fill_command(restore, call->master->ns, call->mount->uri, &status, &command);
    fs_propose(call, &command, reply_restored);
}

/* Set call->path to the file's present path, and check the request. Under the namespace lock. */
static enum alx_code check_request(struct fs_call *call, struct restore *restore)
{
    const Alluxd__Posix__RestoreFilePRequest *request = call->request;
    struct namespace_lookup found;
    char path[PATH_BUFFER_BYTES];
    enum alx_code code = fs_path_of_id(call, (uint64_t)request->file_id, path);

    if (code == ALX_OK) {
        call->path = arena_strdup(call->arena, path);
        code = call->path != NULL ? fs_lookup_nofollow(call, call->path, &found)
                                  : alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (code == ALX_OK) {
        code = fs_check_rewritable(call, &found.inode, call->path);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (found.inode.completed) {
        return alx_fail(&call->err, ALX_ALREADY_EXISTS, "File %.300s has already been completed.",
                        call->path);
    }
    const Alluxd__Journal__OptionalAttrs *opt_attrs =
        namespace_opt_attrs(&found.inode, call->arena);
    if (opt_attrs == NULL) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (request->if_unsynced && (!opt_attrs->alone || opt_attrs->synced)) {
        return alx_fail(&call->err, ALX_FAILED_PRECONDITION, "%.300s is new, or has been synced",
                        call->path);
    }
    *restore = (struct restore){.file_id = found.inode.id,
                                .parent_id = found.inode.parent_id,
                                .block_bytes = found.inode.block_bytes,
                                .name = path_name(call->path),
                                .if_unsynced = request->if_unsynced};
    return inode_is_in_ufs(&found.inode) ? ALX_OK : fail_no_version(call);
}

void fs_restore_file(struct fs_call *call)
{
    const Alluxd__Posix__RestoreFilePRequest *request = call->request;
    struct restore *restore = fs_new_state(call, sizeof(*restore));

    if (restore == NULL) {
        return;
    }
    namespace_rdlock(call->master->ns);
    bool repeated = fs_done_before(call, fs_common_of(call, request->operation_id));
    enum alx_code code = repeated ? ALX_OK : check_request(call, restore);
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fs_fail(call);
    } else if (repeated) {
        fs_when_acked(call, reply_restored);
    } else if (!call->changing) {
        fs_lock_paths(call, call->path, NULL, fs_restore_file);
    } else if (strcmp(call->path, call->change.path) != 0) { /* renamed while this call waited */
        fs_restart(call);
    } else {
        fs_run_on_mount(call, call->path, true, restore_from_ufs);
    }
}
