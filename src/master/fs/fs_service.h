/* FileSystemMasterClientService, FileSystemMasterWorkerService, FileSystemMasterJobService,
 * JobMasterClientService, and our PosixService and JobService. The tables of methods lie in fs_service.c, the handlers by what they do. */
#ifndef ALX_MASTER_FS_SERVICE_H
#define ALX_MASTER_FS_SERVICE_H

#include "master/fs/fs_call.h"

/* The rpc_server_options.servers of master->rpc. Needs master->groups and master->names. */
struct rpc_server_check fs_service_server_check(struct master *master);
/* Add them all to master->rpc. */
void fs_service_add(struct master *master);

/* fs_read.c */
void fs_get_status(struct fs_call *call);
void fs_exists(struct fs_call *call);
void fs_check_access(struct fs_call *call);
void fs_get_file_path(struct fs_call *call);
void fs_list_status_partial(struct fs_call *call);
void fs_list_directory(struct fs_call *call);
void fs_get_writer(struct fs_call *call);
void fs_take_turn(struct fs_call *call);
void fs_claim_file(struct fs_call *call);
void fs_restore_file(struct fs_call *call);
void fs_get_file_info(struct fs_call *call);
void fs_get_file_info_for(struct fs_call *call);
/* fs_datasets.c: what workers are told with the list of pinned files. False: out of memory. */
bool fs_add_datasets(struct fs_call *call, Alluxio__Grpc__File__GetPinnedFileIdsPResponse *reply);
/* fs_jobs.c */
void fs_submit_job(struct fs_call *call);
void fs_get_jobs(struct fs_call *call);
void fs_cancel_job(struct fs_call *call);
void fs_stop_job(struct fs_call *call);
void fs_get_job_progress(struct fs_call *call);
/* fs_job_master.c */
void fs_submit_java_job(struct fs_call *call);
void fs_job_submit(struct fs_call *call);
void fs_job_run(struct fs_call *call);
void fs_job_cancel(struct fs_call *call);
void fs_job_get_status(struct fs_call *call);
void fs_job_get_command_status(struct fs_call *call);
void fs_job_get_command(struct fs_call *call);
void fs_job_list(struct fs_call *call);
void fs_job_summarise(struct fs_call *call);
void fs_job_get_workers(struct fs_call *call);
/* fs_watch.c */
void fs_watch_changes(struct fs_call *call);
void fs_find_client(struct fs_call *call);
/* fs_list.c: a stream, with callbacks of its own */
void fs_list_status(struct fs_call *call);
/* A lister of call->path; @options without the path. */
struct lister;
struct lister_options;
ALX_MUST_USE enum alx_code fs_new_lister(struct fs_call *call, struct lister_options *options,
                                         struct lister **out_lister);
/* @next once what is listed at @path is as fresh as @options (may be NULL) want it. */
void fs_list_fresh(struct fs_call *call, const char *path,
                   const Alluxio__Grpc__File__ListStatusPOptions *options, fs_step_fn next);
void fs_list_on_message(struct master *master, struct rpc_call *rpc, struct rpc_bytes message,
                        const struct fs_method *method);
void fs_list_on_half_close(void *service, struct rpc_call *rpc);
void fs_list_on_writable(void *service, struct rpc_call *rpc);
void fs_list_on_cancel(void *service, struct rpc_call *rpc);
/* fs_create.c */
void fs_create_file(struct fs_call *call);
void fs_rewrite_file(struct fs_call *call);
void fs_create_directory(struct fs_call *call);
void fs_make_file(struct fs_call *call);
void fs_make_directory(struct fs_call *call);
void fs_make_link(struct fs_call *call);
/* fs_commit.c */
void fs_commit_file(struct fs_call *call);
ALX_MUST_USE enum alx_code fs_check_commit(struct fs_call *call,
                                           const Alluxd__Posix__CommitFilePRequest *commit,
                                           int64_t file_id);
/* A file that one worker has whole. */
struct fs_blocks {
    const Alluxd__Posix__CommitFilePRequest *commit;
    int64_t file_id;
    uint64_t block_bytes;
};
/* What such a file is to have, as the journal wants it. */
struct fs_times {
    int64_t modification_ms, access_ms, change_ms;
    uint32_t modification_rest_ns, access_rest_ns;
};
void fs_times_of_commit(const Alluxd__Posix__CommitFilePRequest *commit, int64_t now_ms,
                        struct fs_times *out);
/* Tell where its blocks lie, then go on with @next, maybe in a pool: before the file is complete, so
 * that whoever sees it complete can read it. */
void fs_locate_blocks(struct fs_call *call, struct fs_blocks blocks, fs_step_fn next);
/* Checks that the caller may complete the file, which becomes call->path, and tells where its blocks lie. Then it goes on
 * with @next; with @repeated instead where the journal has done @operation (may be NULL) before. */
struct fs_commit_steps {
    fs_step_fn next, repeated;
};
void fs_begin_commit(struct fs_call *call, const Alluxd__Posix__CommitFilePRequest *commit,
                     const Alluxio__Grpc__File__FsOpPId *operation, struct fs_commit_steps steps);
/* What the journal is to do for it, in a command of @now_ms. */
void fs_fill_commit(const struct fs_call *call, const Alluxd__Posix__CommitFilePRequest *commit,
                    int64_t now_ms, Alluxd__Journal__CompleteFile *out);
/* call->path is never persisted by itself (alluxio.master.persistence.blacklist). */
bool fs_is_blacklisted(const struct fs_call *call);
/* fs_file.c */
void fs_get_new_block_id(struct fs_call *call);
void fs_add_block(struct fs_call *call);
void fs_complete_file(struct fs_call *call);
void fs_schedule_async_persistence(struct fs_call *call);
void fs_free(struct fs_call *call);
/* fs_through.c */
void fs_place_file(struct fs_call *call);
/* A file that was written through, and lies in its place in the UFS. */
struct fs_written {
    uint64_t file_id;
    bool has_length; /* else as the UFS says */
    uint64_t length_bytes;
    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common; /* may be NULL */
    const char *owner, *group;                                         /* private */
    uint32_t mode;
};
/* Complete the file of call->state, and answer. In a turn at call->path, on its mount. */
void fs_complete_written(struct fs_call *call);
/* Answers that the file that was written is gone. */
void fs_fail_not_written(struct fs_call *call, uint64_t file_id);
/* fs_remove.c */
void fs_remove(struct fs_call *call);
/* fs_rename.c */
void fs_rename(struct fs_call *call);
void fs_rename_replace(struct fs_call *call);
void fs_grow_file(struct fs_call *call);
void fs_commit_in_place(struct fs_call *call);
/* fs_rename_below.c: what is below a directory, complete and not persisted, becomes TO_BE_PERSISTED. Waits for the journal. */
ALX_MUST_USE enum alx_code fs_persist_below(struct fs_call *call, uint64_t id);
/* fs_attributes.c */
void fs_set_attribute(struct fs_call *call);
void fs_set_acl(struct fs_call *call);
void fs_set_times(struct fs_call *call);
/* fs_mount.c */
void fs_mount(struct fs_call *call);
void fs_unmount(struct fs_call *call);
void fs_update_mount(struct fs_call *call);
void fs_get_mount_table(struct fs_call *call);
void fs_reverse_resolve(struct fs_call *call);
void fs_get_ufs_info(struct fs_call *call);
void fs_update_ufs_mode(struct fs_call *call);
/* fs_check.c */
void fs_check_consistency(struct fs_call *call);
/* fs_sync_points.c */
void fs_needs_sync(struct fs_call *call);
void fs_start_sync(struct fs_call *call);
void fs_stop_sync(struct fs_call *call);
void fs_get_sync_path_list(struct fs_call *call);

#endif
