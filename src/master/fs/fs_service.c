/* The method tables, and a few small handlers. */
#include "master/fs/fs_service.h"

#include <string.h>

#include "alluxd/jobs.pb-c.h"
#include "alluxd/posix.pb-c.h"
#include "alluxio/job_master.pb-c.h"
#include "master/namespace/memory_read.h"
#include "master/persist/unpersisted.h"

/* --- GetPinnedFileIds --- */

#define OPT_ATTRS_BYTES (1u << 20)

/* Ids of one set, appended to a growing array. False: out of memory. */
static bool append_set(struct fs_call *call, enum namespace_set set, struct buf *ids)
{
    struct set_walk walk = {.set = set};
    bool good = true;

    while (good && set_walk_next(&walk, call->master->ns)) {
        good = buf_append(ids, &walk.id, sizeof(walk.id));
    }
    return good;
}

/* Append the files that have a minimum replication. Pinned files are in the reply already. */
static bool append_replicated(struct fs_call *call, struct buf *ids)
{
    struct arena *arena = arena_new(OPT_ATTRS_BYTES);
    struct set_walk walk = {.set = NAMESPACE_REPLICATION};
    bool good = arena != NULL;

    while (good && set_walk_next(&walk, call->master->ns)) {
        struct inode_view file;
        const Alluxd__Journal__OptionalAttrs *opt_attrs =
            memory_read_attrs(call->master->ns, walk.id, arena, &file);

        if (opt_attrs != NULL && !file.pinned && opt_attrs->replication_min > 0) {
            good = buf_append(ids, &walk.id, sizeof(walk.id));
        }
    }
    arena_free(arena);
    return good;
}

/* Pinned files, and those whose only copy is in the cache until they are persisted. */
static void get_pinned_file_ids(struct fs_call *call)
{
    Alluxio__Grpc__File__GetPinnedFileIdsPResponse reply =
        ALLUXIO__GRPC__FILE__GET_PINNED_FILE_IDS_PRESPONSE__INIT;
    struct journal_status status;
    struct inode_view root;
    struct buf ids = {0};

    journal_status(call->master->journal, &status);
    reply.cluster_id = status.cluster_id;
    reply.namespace_ms =
        memory_read_inode(call->master->ns, INODE_ROOT_ID, &root) ? root.creation_ms : 0;
    reply.has_namespace_ms = reply.namespace_ms != 0;
    if (!append_set(call, NAMESPACE_PINNED, &ids) || !append_replicated(call, &ids) ||
        !append_set(call, NAMESPACE_TO_BE_PERSISTED, &ids) || !fs_add_datasets(call, &reply)) {
        buf_deinit(&ids);
        fs_fail_memory(call);
        return;
    }
    reply.n_pinnedfileids = ids.length_bytes / sizeof(uint64_t);
    reply.pinnedfileids = (int64_t *)(void *)ids.data;
    fs_reply(call, &reply.base);
    buf_deinit(&ids);
}

/* --- FindPersisted --- */

/* Runs in a pool, since the namespace may be on disk. */
static void find_persisted(struct fs_call *call)
{
    const Alluxd__Posix__FindPersistedPRequest *request = call->request;
    Alluxd__Posix__FindPersistedPResponse reply = ALLUXD__POSIX__FIND_PERSISTED_PRESPONSE__INIT;

    if (request->has_drain) {
        fs_finish(call, unpersisted_drain(call->master, request, call->arena, &reply, &call->err),
                  &reply.base);
        return;
    }
    reply.file_ids = arena_alloc(call->arena, (request->n_file_ids + 1) * sizeof(int64_t));
    if (reply.file_ids == NULL) {
        fs_fail_memory(call);
        return;
    }
    for (size_t i = 0; i < request->n_file_ids; i++) {
        struct inode_view file;

        if (memory_read_inode(call->master->ns, (uint64_t)request->file_ids[i], &file) &&
            file.persistence == INODE_PERSISTED) {
            reply.file_ids[reply.n_file_ids++] = request->file_ids[i];
        }
    }
    fs_reply(call, &reply.base);
}

/* --- GetStorageProblems --- */

#define PROBLEM_NAMES_MAX 100u

static void get_storage_problems_now(struct fs_call *call)
{
    Alluxd__Posix__GetStorageProblemsPResponse reply =
        ALLUXD__POSIX__GET_STORAGE_PROBLEMS_PRESPONSE__INIT;

    if (!unpersisted_find_problems(call->master, &call->caller, PROBLEM_NAMES_MAX, call->arena,
                                   &reply)) {
        fs_fail_memory(call);
        return;
    }
    fs_reply(call, &reply.base);
}

/* --- Trivial handlers --- */

static void file_system_heartbeat(struct fs_call *call)
{
    Alluxio__Grpc__File__FileSystemHeartbeatPResponse reply =
        ALLUXIO__GRPC__FILE__FILE_SYSTEM_HEARTBEAT_PRESPONSE__INIT;
    Alluxio__Grpc__File__FileSystemCommand command = ALLUXIO__GRPC__FILE__FILE_SYSTEM_COMMAND__INIT;

    command.has_commandtype = 1;
    command.commandtype = ALLUXIO__GRPC__COMMAND_TYPE__Nothing;
    reply.command = &command;
    fs_reply(call, &reply.base);
}

bool fs_is_own_job(const struct fs_call *call, const Alluxd__Jobs__Job *job)
{
    return call->caller.superuser || strcmp(job->plan->user, rpc_call_user(call->rpc)) == 0;
}

/* --- The method table --- */

#define POSIX_PATH(name) "/alluxd.posix.PosixService/" name

/* The methods of each service. The arguments after the name are those of FS_UNARY(). */
#define CLIENT(name, message, ...)                                                                 \
    FS_CLIENT_PATH(name), RPC_CALLER_USER, FS_UNARY(alluxio__grpc__file__##message, __VA_ARGS__)
#define WORKER(name, message, ...)                                                                 \
    "/alluxio.grpc.file.FileSystemMasterWorkerService/" name, RPC_CALLER_SERVER,                   \
        RPC_METHOD_LOWER_CASE, FS_UNARY(alluxio__grpc__file__##message, __VA_ARGS__)
#define JOB(name, message, ...)                                                                    \
    "/alluxio.grpc.file.FileSystemMasterJobService/" name, RPC_CALLER_SERVER,                      \
        RPC_METHOD_LOWER_CASE, FS_UNARY(alluxio__grpc__file__##message, __VA_ARGS__)
#define POSIX(name, message, ...)                                                                  \
    POSIX_PATH(name), RPC_CALLER_USER, FS_UNARY(alluxd__posix__##message, __VA_ARGS__)

static void on_list_start(void *service, struct rpc_call *rpc)
{
    (void)service;
    (void)rpc; /* the request is the first message */
}

static const struct rpc_method methods[] = {
    {CLIENT("CheckAccess", check_access_prequest, fs_check_access, .audited = "checkAccess")},
    {CLIENT("CheckConsistency", check_consistency_prequest, fs_check_consistency,
            .audited = "checkConsistency")},
    {CLIENT("Exists", exists_prequest, fs_exists, .audited = "exists")},
    {CLIENT("CompleteFile", complete_file_prequest, fs_complete_file, FS_COMPLETE_FILE_OPS,
            "completeFile")},
    {CLIENT("CreateDirectory", create_directory_prequest, fs_create_directory,
            FS_CREATE_DIRECTORY_OPS, "mkdir")},
    {CLIENT("CreateFile", create_file_prequest, fs_create_file, FS_CREATE_FILE_OPS, "createFile")},
    {CLIENT("Free", free_prequest, fs_free, FS_FREE_FILE_OPS, "free")},
    {CLIENT("GetFilePath", get_file_path_prequest, fs_get_file_path)},
    {CLIENT("GetMountTable", get_mount_table_prequest, fs_get_mount_table,
            .audited = "getMountPointInfo(checkUfs)")},
    {CLIENT("GetSyncPathList", get_sync_path_list_prequest, fs_get_sync_path_list)},
    {CLIENT("GetNewBlockIdForFile", get_new_block_id_for_file_prequest, fs_get_new_block_id,
            FS_NEW_BLOCK_OPS, "getNewBlockIdForFile")},
    {CLIENT("GetStatus", get_status_prequest, fs_get_status, FS_FILE_INFO_OPS, "getFileInfo")},
    {FS_CLIENT_PATH("ListStatus"), RPC_CALLER_USER, .on_start = on_list_start,
     .on_message = fs_list_on_message, .on_half_close = fs_list_on_half_close,
     .on_writable = fs_list_resume, .on_cancel = fs_list_resume,
     .data = FS_METHOD(alluxio__grpc__file__list_status_prequest, fs_list_status,
                       .audited = "listStatus")},
    {CLIENT("ListStatusPartial", list_status_partial_prequest, fs_list_status_partial,
            .audited = "listStatus")},
    {CLIENT("Mount", mount_prequest, fs_mount, FS_MOUNT_OPS, "mount")},
    {CLIENT("Remove", delete_prequest, fs_remove, FS_DELETE_OPS, "delete")},
    {CLIENT("Rename", rename_prequest, fs_rename, FS_RENAME_OPS, "rename")},
    {CLIENT("ReverseResolve", reverse_resolve_prequest, fs_reverse_resolve)},
    {CLIENT("ScheduleAsyncPersistence", schedule_async_persistence_prequest,
            fs_schedule_async_persistence, .audited = "scheduleAsyncPersistence")},
    {FS_CLIENT_PATH("SetAcl"), RPC_CALLER_USER, RPC_METHOD_LOWER_CASE,
     FS_UNARY(alluxio__grpc__file__set_acl_prequest, fs_set_acl, FS_SET_ACL_OPS, "setAcl")},
    {CLIENT("SetAttribute", set_attribute_prequest, fs_set_attribute, FS_SET_ATTRIBUTE_OPS,
            "setAttribute")},
    {CLIENT("StartSync", start_sync_prequest, fs_start_sync, .audited = "startSync")},
    {FS_CLIENT_PATH("StopSync"), RPC_CALLER_USER, RPC_METHOD_LOWER_CASE,
     FS_UNARY(alluxio__grpc__file__stop_sync_prequest, fs_stop_sync, .audited = "stopSync")},
    {CLIENT("Unmount", unmount_prequest, fs_unmount, FS_UNMOUNT_OPS, "unmount")},
    {CLIENT("UpdateMount", update_mount_prequest, fs_update_mount, .audited = "updateMount")},
    {CLIENT("UpdateUfsMode", update_ufs_mode_prequest, fs_update_ufs_mode,
            .audited = "updateUfsMode")},
    {CLIENT("GetStateLockHolders", get_state_lock_holders_prequest, fs_reply_empty)},
    {CLIENT("NeedsSync", needs_sync_request, fs_needs_sync, .audited = "needsSync")},
    {WORKER("FileSystemHeartbeat", file_system_heartbeat_prequest, file_system_heartbeat)},
    {WORKER("GetFileInfo", get_file_info_prequest, fs_get_file_info)},
    {WORKER("GetPinnedFileIds", get_pinned_file_ids_prequest, get_pinned_file_ids)},
    {WORKER("GetUfsInfo", get_ufs_info_prequest, fs_get_ufs_info)},
    {JOB("GetFileInfo", get_file_info_prequest, fs_get_file_info)},
    {JOB("GetUfsInfo", get_ufs_info_prequest, fs_get_ufs_info)},
    {POSIX("SetTimes", set_times_prequest, fs_set_times, FS_SET_ATTRIBUTE_OPS, "setAttribute")},
    {POSIX("RenameReplace", rename_replace_prequest, fs_rename_replace, FS_RENAME_OPS, "rename")},
    {POSIX("GrowFile", grow_file_prequest, fs_grow_file, FS_RENAME_OPS, "rename")},
    {POSIX("CommitInPlace", commit_in_place_prequest, fs_commit_in_place, FS_RENAME_OPS, "rename")},
    {POSIX("TakeTurn", take_turn_prequest, fs_take_turn)},
    {POSIX("ClaimFile", claim_file_prequest, fs_claim_file)},
    {POSIX("RewriteFile", rewrite_file_prequest, fs_rewrite_file, FS_CREATE_FILE_OPS,
           "createFile")},
    {POSIX("RestoreFile", restore_file_prequest, fs_restore_file, FS_COMPLETE_FILE_OPS,
           "completeFile")},
    {POSIX("CommitFile", commit_file_prequest, fs_commit_file, FS_COMPLETE_FILE_OPS,
           "completeFile")},
    {POSIX("MakeFile", make_file_prequest, fs_make_file, FS_CREATE_FILE_OPS, "createFile")},
    {POSIX("MakeDirectory", make_directory_prequest, fs_make_directory, FS_CREATE_DIRECTORY_OPS,
           "mkdir")},
    {POSIX("MakeLink", make_link_prequest, fs_make_link, FS_CREATE_FILE_OPS, "createSymlink")},
    {POSIX_PATH("GetFileInfoFor"), RPC_CALLER_SERVER,
     FS_UNARY(alluxd__posix__get_file_info_for_prequest, fs_run_blocking,
              .blocking = fs_get_file_info_for)},
    {POSIX_PATH("FindPersisted"), RPC_CALLER_SERVER,
     FS_UNARY(alluxd__posix__find_persisted_prequest, fs_run_blocking, .blocking = find_persisted)},
    {POSIX("GetStorageProblems", get_storage_problems_prequest, fs_run_blocking,
           .blocking = get_storage_problems_now)},
    {POSIX("GetWriter", get_writer_prequest, fs_get_writer)},
    {POSIX("ListDirectory", list_directory_prequest, fs_list_directory, .audited = "listStatus")},
    {POSIX("AddBlock", add_block_prequest, fs_add_block, FS_NEW_BLOCK_OPS, "getNewBlockIdForFile")},
    {POSIX_PATH("PlaceFile"), RPC_CALLER_SERVER,
     FS_UNARY(alluxd__posix__place_file_prequest, fs_place_file)},
    {POSIX_PATH("FindClient"), RPC_CALLER_SERVER,
     FS_UNARY(alluxd__posix__find_client_prequest, fs_find_client)},
    {POSIX_PATH("WatchChanges"), RPC_CALLER_USER, RPC_METHOD_LONG_POLL,
     FS_UNARY(alluxd__posix__watch_changes_prequest, fs_watch_changes)},
    {.path = NULL},
};

/* Masters and workers identify themselves by a superuser's name. */
static bool is_known_server(void *context, const char *user)
{
    struct master *master = context;
    const struct group_list *groups = groups_cached(master->groups, user);
    bool known = permission_is_superuser(&master->permission, user, groups);

    group_list_unref(groups);
    return known;
}

static enum alx_code check_server(void *context, const char *user, const char *method,
                                  struct alx_error *err)
{
    struct master *master = context;

    (void)method;
    return permission_check_superuser_name(&master->permission, master->groups, user, err);
}

struct rpc_server_check fs_service_server_check(struct master *master)
{
    return (struct rpc_server_check){.is_known = is_known_server,
                                     .check = check_server,
                                     .context = master,
                                     .pool = master->names};
}

void fs_service_add(struct master *master)
{
    fs_metrics_init();
    rpc_server_add(master->rpc, methods, master);
}
