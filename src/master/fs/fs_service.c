/* The method tables, and a few small handlers. */
#include "master/fs/fs_service.h"

#include "alluxd/jobs.pb-c.h"
#include "alluxd/posix.pb-c.h"
#include "alluxio/job_master.pb-c.h"
#include "common/base/messages.h"
#include "master/namespace/memory_read.h"
#include "master/persist/unpersisted.h"

/* --- GetPinnedFileIds --- */

#define PAGE 1024u
#define OPT_ATTRS_BYTES (1u << 20)

/* Ids of one set, appended to a growing array. False: out of memory. */
static bool append_set(struct fs_call *call, enum namespace_set set, struct buf *ids)
{
    uint64_t page[PAGE], after = 0;
    size_t count;

    do {
        namespace_rdlock(call->master->ns);
        count = namespace_set_ids(call->master->ns, set, after, page, PAGE);
        namespace_rdunlock(call->master->ns);
        if (!buf_append(ids, page, count * sizeof(page[0]))) {
            return false;
        }
        after = count > 0 ? page[count - 1] : after;
    } while (count == PAGE);
    return true;
}

/* Return true if the file has a minimum replication. Pinned files are in the reply already. */
static bool has_minimum(struct fs_call *call, uint64_t file_id, struct arena *arena)
{
    struct memory_read read = {0};
    struct inode_view inode;
    bool has;

    do {
        const Alluxd__Journal__OptionalAttrs *opt_attrs = NULL;

        arena_reset(arena);
        memory_read_begin(&read, call->master->ns);
        if (namespace_get(call->master->ns, file_id, &inode) && inode.has_replication &&
            !inode.pinned) {
            opt_attrs = namespace_opt_attrs(&inode, arena);
        }
        has = opt_attrs != NULL && opt_attrs->replication_min > 0;
    } while (memory_read_retry(&read));
    return has;
}

/* Append the files that have a minimum replication. */
static bool append_replicated(struct fs_call *call, struct buf *ids)
{
    struct arena *arena = arena_new(OPT_ATTRS_BYTES);
    struct buf all = {0};
    bool good = arena != NULL && append_set(call, NAMESPACE_REPLICATION, &all);
    const uint64_t *each = (const void *)all.data;

    for (size_t i = 0; good && i < all.length_bytes / sizeof(*each); i++) {
        good = !has_minimum(call, each[i], arena) || buf_append(ids, &each[i], sizeof(each[i]));
    }
    buf_deinit(&all);
    arena_free(arena);
    return good;
}

static int64_t namespace_made_ms(struct namespace *ns)
{
    struct memory_read read = {0};
    struct inode_view root;
    int64_t made_ms;

    do {
        memory_read_begin(&read, ns);
        made_ms = namespace_get(ns, INODE_ROOT_ID, &root) ? root.creation_ms : 0;
    } while (memory_read_retry(&read));
    return made_ms;
}

/* Pinned files, and those whose only copy is in the cache until they are persisted. */
static void get_pinned_file_ids(struct fs_call *call)
{
    Alluxio__Grpc__File__GetPinnedFileIdsPResponse reply =
        ALLUXIO__GRPC__FILE__GET_PINNED_FILE_IDS_PRESPONSE__INIT;
    struct journal_status status;
    struct buf ids = {0};

    journal_status(call->master->journal, &status);
    reply.cluster_id = status.cluster_id;
    reply.namespace_ms = namespace_made_ms(call->master->ns);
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

static bool is_persisted(struct namespace *ns, uint64_t file_id)
{
    struct memory_read read = {0};
    struct inode_view inode;
    bool persisted;

    do {
        memory_read_begin(&read, ns);
        persisted = namespace_get(ns, file_id, &inode) && inode.persistence == INODE_PERSISTED;
    } while (memory_read_retry(&read));
    return persisted;
}

/* Runs in a pool, since the namespace may be on disk. */
static void find_persisted_now(struct fs_call *call)
{
    const Alluxd__Posix__FindPersistedPRequest *request = call->request;
    Alluxd__Posix__FindPersistedPResponse reply = ALLUXD__POSIX__FIND_PERSISTED_PRESPONSE__INIT;

    reply.file_ids = arena_alloc(call->arena, (request->n_file_ids + 1) * sizeof(int64_t));
    if (reply.file_ids == NULL) {
        fs_fail_memory(call);
        return;
    }
    for (size_t i = 0; i < request->n_file_ids; i++) {
        if (is_persisted(call->master->ns, (uint64_t)request->file_ids[i])) {
            reply.file_ids[reply.n_file_ids++] = request->file_ids[i];
        }
    }
    fs_reply(call, &reply.base);
}

static void drain_now(struct fs_call *call)
{
    Alluxd__Posix__FindPersistedPResponse reply = ALLUXD__POSIX__FIND_PERSISTED_PRESPONSE__INIT;

    if (unpersisted_drain(call->master, call->request, call->arena, &reply, &call->err) != ALX_OK) {
        fs_fail(call);
        return;
    }
    fs_reply(call, &reply.base);
}

static void find_persisted(struct fs_call *call)
{
    const Alluxd__Posix__FindPersistedPRequest *request = call->request;

    fs_run_in(call, call->master->names, request->has_drain ? drain_now : find_persisted_now);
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

static void get_storage_problems(struct fs_call *call)
{
    fs_run_in(call, call->master->names, get_storage_problems_now);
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

/* --- Tables --- */

#define FILE_PATH(service, name) "/alluxio.grpc.file." #service "/" #name
#define POSIX_PATH(name) "/alluxd.posix.PosixService/" #name
#define JOB_MASTER_PATH(name) "/alluxio.grpc.job.JobMasterClientService/" #name
#define JOBS_PATH(name) "/alluxd.jobs.JobService/" #name

/* Define a unary method and its RPC callback. @audited is NULL if the method neither reads nor
 * changes anything for a user. */
#define METHOD(name, message, handler, metric, audited)                                            \
    static const struct fs_method method_##name = {&message##__descriptor, handler, metric,        \
                                                   audited};                                       \
    static void on_##name(void *service, struct rpc_call *rpc, struct rpc_bytes request)           \
    {                                                                                              \
        fs_call_start(service, rpc, &method_##name, request);                                      \
    }
#define FILE_METHOD(name, message, handler, metric, audited)                                       \
    METHOD(name, alluxio__grpc__file__##message, handler, metric, audited)

FILE_METHOD(CheckAccess, check_access_prequest, fs_check_access, FS_NO_METRIC, "checkAccess")
FILE_METHOD(CheckConsistency, check_consistency_prequest, fs_check_consistency, FS_NO_METRIC,
            "checkConsistency")
FILE_METHOD(Exists, exists_prequest, fs_exists, FS_NO_METRIC, "exists")
FILE_METHOD(CompleteFile, complete_file_prequest, fs_complete_file, FS_COMPLETE_FILE_OPS,
            "completeFile")
FILE_METHOD(CreateDirectory, create_directory_prequest, fs_create_directory,
            FS_CREATE_DIRECTORY_OPS, "mkdir")
FILE_METHOD(CreateFile, create_file_prequest, fs_create_file, FS_CREATE_FILE_OPS, "createFile")
FILE_METHOD(Free, free_prequest, fs_free, FS_FREE_FILE_OPS, "free")
FILE_METHOD(GetFilePath, get_file_path_prequest, fs_get_file_path, FS_NO_METRIC, NULL)
FILE_METHOD(GetMountTable, get_mount_table_prequest, fs_get_mount_table, FS_NO_METRIC,
            "getMountPointInfo(checkUfs)")
FILE_METHOD(GetSyncPathList, get_sync_path_list_prequest, fs_get_sync_path_list, FS_NO_METRIC, NULL)
FILE_METHOD(GetNewBlockIdForFile, get_new_block_id_for_file_prequest, fs_get_new_block_id,
            FS_NEW_BLOCK_OPS, "getNewBlockIdForFile")
FILE_METHOD(GetStatus, get_status_prequest, fs_get_status, FS_FILE_INFO_OPS, "getFileInfo")
FILE_METHOD(ListStatusPartial, list_status_partial_prequest, fs_list_status_partial, FS_NO_METRIC,
            "listStatus")
FILE_METHOD(Mount, mount_prequest, fs_mount, FS_MOUNT_OPS, "mount")
FILE_METHOD(Remove, delete_prequest, fs_remove, FS_DELETE_OPS, "delete")
FILE_METHOD(Rename, rename_prequest, fs_rename, FS_RENAME_OPS, "rename")
FILE_METHOD(ReverseResolve, reverse_resolve_prequest, fs_reverse_resolve, FS_NO_METRIC, NULL)
FILE_METHOD(ScheduleAsyncPersistence, schedule_async_persistence_prequest,
            fs_schedule_async_persistence, FS_NO_METRIC, "scheduleAsyncPersistence")
FILE_METHOD(SetAcl, set_acl_prequest, fs_set_acl, FS_SET_ACL_OPS, "setAcl")
FILE_METHOD(SetAttribute, set_attribute_prequest, fs_set_attribute, FS_SET_ATTRIBUTE_OPS,
            "setAttribute")
FILE_METHOD(StartSync, start_sync_prequest, fs_start_sync, FS_NO_METRIC, "startSync")
FILE_METHOD(StopSync, stop_sync_prequest, fs_stop_sync, FS_NO_METRIC, "stopSync")
FILE_METHOD(Unmount, unmount_prequest, fs_unmount, FS_UNMOUNT_OPS, "unmount")
FILE_METHOD(UpdateMount, update_mount_prequest, fs_update_mount, FS_NO_METRIC, "updateMount")
FILE_METHOD(UpdateUfsMode, update_ufs_mode_prequest, fs_update_ufs_mode, FS_NO_METRIC,
            "updateUfsMode")
FILE_METHOD(GetStateLockHolders, get_state_lock_holders_prequest, fs_reply_empty, FS_NO_METRIC,
            NULL)
FILE_METHOD(NeedsSync, needs_sync_request, fs_needs_sync, FS_NO_METRIC, "needsSync")
FILE_METHOD(submitJob, submit_job_prequest, fs_submit_java_job, FS_NO_METRIC, "submitJob")
FILE_METHOD(StopJob, stop_job_prequest, fs_stop_job, FS_NO_METRIC, NULL)
FILE_METHOD(GetJobProgress, get_job_progress_prequest, fs_get_job_progress, FS_NO_METRIC, NULL)
METHOD(Submit, alluxd__jobs__submit_request, fs_submit_job, FS_NO_METRIC, "submitJob")
METHOD(GetJobs, alluxd__jobs__get_jobs_request, fs_get_jobs, FS_NO_METRIC, NULL)
METHOD(Cancel, alluxd__jobs__cancel_request, fs_cancel_job, FS_NO_METRIC, NULL)
METHOD(JobMasterCancel, alluxio__grpc__job__cancel_prequest, fs_job_cancel, FS_NO_METRIC, NULL)
METHOD(JobMasterGetJobStatus, alluxio__grpc__job__get_job_status_prequest, fs_job_get_status,
       FS_NO_METRIC, NULL)
METHOD(JobMasterGetJobStatusDetailed, alluxio__grpc__job__get_job_status_prequest,
       fs_job_get_status, FS_NO_METRIC, NULL)
METHOD(JobMasterGetJobServiceSummary, alluxio__grpc__job__get_job_service_summary_prequest,
       fs_job_summarise, FS_NO_METRIC, NULL)
METHOD(JobMasterListAll, alluxio__grpc__job__list_all_prequest, fs_job_list, FS_NO_METRIC, NULL)
METHOD(JobMasterRun, alluxio__grpc__job__run_prequest, fs_job_run, FS_NO_METRIC, "submitJob")
METHOD(JobMasterGetAllWorkerHealth, alluxio__grpc__job__get_all_worker_health_prequest,
       fs_job_get_workers, FS_NO_METRIC, NULL)
METHOD(JobMasterSubmit, alluxio__grpc__job__submit_request, fs_job_submit, FS_NO_METRIC,
       "submitJob")
METHOD(JobMasterGetCmdStatus, alluxio__grpc__job__get_cmd_status_request, fs_job_get_command_status,
       FS_NO_METRIC, NULL)
METHOD(JobMasterGetCmdStatusDetailed, alluxio__grpc__job__get_cmd_status_detailed_request,
       fs_job_get_command, FS_NO_METRIC, NULL)
FILE_METHOD(FileSystemHeartbeat, file_system_heartbeat_prequest, file_system_heartbeat,
            FS_NO_METRIC, NULL)
FILE_METHOD(GetFileInfo, get_file_info_prequest, fs_get_file_info, FS_NO_METRIC, NULL)
FILE_METHOD(GetPinnedFileIds, get_pinned_file_ids_prequest, get_pinned_file_ids, FS_NO_METRIC, NULL)
FILE_METHOD(GetUfsInfo, get_ufs_info_prequest, fs_get_ufs_info, FS_NO_METRIC, NULL)
METHOD(SetTimes, alluxd__posix__set_times_prequest, fs_set_times, FS_SET_ATTRIBUTE_OPS,
       "setAttribute")
METHOD(RenameReplace, alluxd__posix__rename_replace_prequest, fs_rename_replace, FS_RENAME_OPS,
       "rename")
METHOD(CommitInPlace, alluxd__posix__commit_in_place_prequest, fs_commit_in_place, FS_RENAME_OPS,
       "rename")
METHOD(GrowFile, alluxd__posix__grow_file_prequest, fs_grow_file, FS_RENAME_OPS, "rename")
METHOD(TakeTurn, alluxd__posix__take_turn_prequest, fs_take_turn, FS_NO_METRIC, NULL)
METHOD(ClaimFile, alluxd__posix__claim_file_prequest, fs_claim_file, FS_NO_METRIC, NULL)
METHOD(RewriteFile, alluxd__posix__rewrite_file_prequest, fs_rewrite_file, FS_CREATE_FILE_OPS,
       "createFile")
METHOD(RestoreFile, alluxd__posix__restore_file_prequest, fs_restore_file, FS_COMPLETE_FILE_OPS,
       "completeFile")
METHOD(CommitFile, alluxd__posix__commit_file_prequest, fs_commit_file, FS_COMPLETE_FILE_OPS,
       "completeFile")
METHOD(MakeFile, alluxd__posix__make_file_prequest, fs_make_file, FS_CREATE_FILE_OPS, "createFile")
METHOD(MakeDirectory, alluxd__posix__make_directory_prequest, fs_make_directory,
       FS_CREATE_DIRECTORY_OPS, "mkdir")
METHOD(MakeLink, alluxd__posix__make_link_prequest, fs_make_link, FS_CREATE_FILE_OPS,
       "createSymlink")
METHOD(GetFileInfoFor, alluxd__posix__get_file_info_for_prequest, fs_get_file_info_for,
       FS_NO_METRIC, NULL)
METHOD(FindPersisted, alluxd__posix__find_persisted_prequest, find_persisted, FS_NO_METRIC, NULL)
METHOD(GetStorageProblems, alluxd__posix__get_storage_problems_prequest, get_storage_problems,
       FS_NO_METRIC, NULL)
METHOD(GetWriter, alluxd__posix__get_writer_prequest, fs_get_writer, FS_NO_METRIC, NULL)
METHOD(ListDirectory, alluxd__posix__list_directory_prequest, fs_list_directory, FS_NO_METRIC,
       "listStatus")
METHOD(AddBlock, alluxd__posix__add_block_prequest, fs_add_block, FS_NEW_BLOCK_OPS,
       "getNewBlockIdForFile")
METHOD(PlaceFile, alluxd__posix__place_file_prequest, fs_place_file, FS_NO_METRIC, NULL)
METHOD(WatchChanges, alluxd__posix__watch_changes_prequest, fs_watch_changes, FS_NO_METRIC, NULL)
METHOD(FindClient, alluxd__posix__find_client_prequest, fs_find_client, FS_NO_METRIC, NULL)

static const struct fs_method method_ListStatus = {
    &alluxio__grpc__file__list_status_prequest__descriptor, fs_list_status, FS_NO_METRIC,
    "listStatus"};

static void on_ListStatus(void *service, struct rpc_call *rpc, struct rpc_bytes message)
{
    fs_list_on_message(service, rpc, message, &method_ListStatus);
}

static void on_ListStatus_start(void *service, struct rpc_call *rpc)
{
    (void)service;
    (void)rpc; /* the request is the first message */
}

#define CLIENT(name)                                                                               \
    {                                                                                              \
        .path = FILE_PATH(FileSystemMasterClientService, name), .caller = RPC_CALLER_USER,         \
        .on_unary = on_##name, .on_cancel = fs_call_on_cancel                                      \
    }
#define CLIENT_LOWER_CASE(name)                                                                    \
    {                                                                                              \
        .path = FILE_PATH(FileSystemMasterClientService, name), .caller = RPC_CALLER_USER,         \
        .flags = RPC_METHOD_LOWER_CASE, .on_unary = on_##name, .on_cancel = fs_call_on_cancel      \
    }
#define WORKER(name)                                                                               \
    {                                                                                              \
        .path = FILE_PATH(FileSystemMasterWorkerService, name), .caller = RPC_CALLER_SERVER,       \
        .flags = RPC_METHOD_LOWER_CASE, .on_unary = on_##name                                      \
    }
#define JOB(name)                                                                                  \
    {                                                                                              \
        .path = FILE_PATH(FileSystemMasterJobService, name), .caller = RPC_CALLER_SERVER,          \
        .flags = RPC_METHOD_LOWER_CASE, .on_unary = on_##name                                      \
    }
#define JOBS(name)                                                                                 \
    {                                                                                              \
        .path = JOBS_PATH(name), .caller = RPC_CALLER_USER, .on_unary = on_##name                  \
    }
#define JOB_MASTER(name)                                                                           \
    {                                                                                              \
        .path = JOB_MASTER_PATH(name), .caller = RPC_CALLER_USER, .on_unary = on_JobMaster##name   \
    }
#define POSIX_FOR_WORKERS(name)                                                                    \
    {                                                                                              \
        .path = POSIX_PATH(name), .caller = RPC_CALLER_SERVER, .on_unary = on_##name,              \
        .on_cancel = fs_call_on_cancel                                                             \
    }
#define POSIX(name)                                                                                \
    {                                                                                              \
        .path = POSIX_PATH(name), .caller = RPC_CALLER_USER, .on_unary = on_##name,                \
        .on_cancel = fs_call_on_cancel                                                             \
    }

static const struct rpc_method methods[] = {
    CLIENT(CheckAccess),
    CLIENT(CheckConsistency),
    CLIENT(Exists),
    CLIENT(CompleteFile),
    CLIENT(CreateDirectory),
    CLIENT(CreateFile),
    CLIENT(Free),
    CLIENT(GetFilePath),
    CLIENT(GetMountTable),
    CLIENT(GetSyncPathList),
    CLIENT(GetNewBlockIdForFile),
    CLIENT(GetStatus),
    {.path = FILE_PATH(FileSystemMasterClientService, ListStatus),
     .caller = RPC_CALLER_USER,
     .on_start = on_ListStatus_start,
     .on_message = on_ListStatus,
     .on_half_close = fs_list_on_half_close,
     .on_writable = fs_list_on_writable,
     .on_cancel = fs_list_on_cancel},
    CLIENT(ListStatusPartial),
    CLIENT(Mount),
    CLIENT(Remove),
    CLIENT(Rename),
    CLIENT(ReverseResolve),
    CLIENT(ScheduleAsyncPersistence),
    CLIENT_LOWER_CASE(SetAcl),
    CLIENT(SetAttribute),
    CLIENT(StartSync),
    CLIENT_LOWER_CASE(StopSync),
    CLIENT(Unmount),
    CLIENT(UpdateMount),
    CLIENT(UpdateUfsMode),
    CLIENT(GetStateLockHolders),
    CLIENT(NeedsSync),
    CLIENT(submitJob),
    CLIENT_LOWER_CASE(StopJob),
    CLIENT_LOWER_CASE(GetJobProgress),
    WORKER(FileSystemHeartbeat),
    WORKER(GetFileInfo),
    WORKER(GetPinnedFileIds),
    WORKER(GetUfsInfo),
    JOB(GetFileInfo),
    JOB(GetUfsInfo),
    POSIX(SetTimes),
    POSIX(RenameReplace),
    POSIX(GrowFile),
    POSIX(CommitInPlace),
    POSIX(TakeTurn),
    POSIX(ClaimFile),
    POSIX(RewriteFile),
    POSIX(RestoreFile),
    POSIX(CommitFile),
    POSIX(MakeFile),
    POSIX(MakeDirectory),
    POSIX(MakeLink),
    POSIX_FOR_WORKERS(GetFileInfoFor),
    POSIX_FOR_WORKERS(FindPersisted),
    POSIX(GetStorageProblems),
    POSIX(GetWriter),
    POSIX(ListDirectory),
    POSIX(AddBlock),
    POSIX_FOR_WORKERS(PlaceFile),
    POSIX_FOR_WORKERS(FindClient),
    {.path = POSIX_PATH(WatchChanges),
     .caller = RPC_CALLER_USER,
     .flags = RPC_METHOD_LONG_POLL,
     .on_unary = on_WatchChanges,
     .on_cancel = fs_call_on_cancel},
    JOB_MASTER(Cancel),
    JOB_MASTER(GetJobStatus),
    JOB_MASTER(GetJobStatusDetailed),
    JOB_MASTER(GetJobServiceSummary),
    JOB_MASTER(ListAll),
    JOB_MASTER(Run),
    JOB_MASTER(GetAllWorkerHealth),
    JOB_MASTER(Submit),
    JOB_MASTER(GetCmdStatus),
    JOB_MASTER(GetCmdStatusDetailed),
    JOBS(Submit),
    JOBS(GetJobs),
    JOBS(Cancel),
    {0},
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
