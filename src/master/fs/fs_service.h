/* FileSystemMasterClientService, FileSystemMasterWorkerService, FileSystemMasterJobService, and
 * Alluxd's PosixService. The method table is in fs_service.c; the handlers are grouped by topic. */
#ifndef ALX_MASTER_FS_SERVICE_H
#define ALX_MASTER_FS_SERVICE_H

#include "alluxd/jobs.pb-c.h"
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
void fs_get_file_info_for(struct fs_call *call); /* blocks */
/* Propose a change that may be lost: neither wait for it nor report errors. */
void fs_propose_and_forget(struct master *master, const Alluxd__Journal__Command *command);
/* fs_datasets.c: add the datasets to the reply for workers. Returns false when memory runs out. */
bool fs_add_datasets(struct fs_call *call, Alluxio__Grpc__File__GetPinnedFileIdsPResponse *reply);
/* Return true if the caller owns @job or is a superuser. Others must not see its failures. */
bool fs_is_own_job(const struct fs_call *call, const Alluxd__Jobs__Job *job);
/* fs_watch.c */
void fs_watch_changes(struct fs_call *call);
void fs_find_client(struct fs_call *call);
/* fs_list.c: a stream, with callbacks of its own */
void fs_list_status(struct fs_call *call);
/* Create a lister for call->path. The paths in @options are filled in. */
struct lister;
struct lister_options;
ALX_MUST_USE enum alx_code fs_new_lister(struct fs_call *call, struct lister_options *options,
                                         struct lister **out_lister);
/* Sync the listing of @path as @options (may be NULL) request, then continue with @next.
 * @settled is that of struct fs_freshness. */
void fs_list_fresh(struct fs_call *call, const char *path,
                   const Alluxio__Grpc__File__ListStatusPOptions *options,
                   void (*settled)(struct fs_call *call, const char *path), fs_step_fn next);
void fs_list_on_message(void *service, struct rpc_call *rpc, struct rpc_bytes message);
void fs_list_on_half_close(void *service, struct rpc_call *rpc);
void fs_list_resume(void *service, struct rpc_call *rpc);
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
/* A file whose blocks are all on one worker. */
struct fs_blocks {
    const Alluxd__Posix__CommitFilePRequest *commit;
    int64_t file_id;
    uint64_t block_bytes;
};
/* Register the block locations, then continue with @next, possibly in a pool. Do this before
 * completing the file, so that it is readable as soon as it is complete. */
void fs_locate_blocks(struct fs_call *call, struct fs_blocks blocks, fs_step_fn next);
/* Check that the caller may complete the file, set call->path, and register the block locations.
 * Continue with @next, or with @repeated if @operation (may be NULL) was already applied. */
struct fs_commit_steps {
    fs_step_fn next, repeated;
};
void fs_begin_commit(struct fs_call *call, const Alluxd__Posix__CommitFilePRequest *commit,
                     const Alluxio__Grpc__File__FsOpPId *operation, struct fs_commit_steps steps);
/* Build the journal change for @commit, for a command with the time @now_ms. */
void fs_fill_commit(const struct fs_call *call, const Alluxd__Posix__CommitFilePRequest *commit,
                    int64_t now_ms, Alluxd__Journal__CompleteFile *out);
/* Return true if call->path matches alluxio.master.persistence.blacklist. */
bool fs_is_blacklisted(const struct fs_call *call);
/* fs_file.c */
void fs_get_new_block_id(struct fs_call *call);
void fs_add_block(struct fs_call *call);
void fs_complete_file(struct fs_call *call);
void fs_schedule_async_persistence(struct fs_call *call);
void fs_free(struct fs_call *call);
/* fs_through.c */
void fs_place_file(struct fs_call *call);
/* A write-through file that is at its final path in the UFS. */
struct fs_written {
    uint64_t file_id;
    bool has_length; /* otherwise use the UFS's length */
    uint64_t length_bytes;
    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common; /* may be NULL */
    const char *owner, *group;                                         /* private */
    uint32_t mode;
};
/* Complete the file of call->state and reply. In the mount's pool, with the path lock held. */
void fs_complete_written(struct fs_call *call);
/* Fail the call because the written file is gone. */
void fs_fail_not_written(struct fs_call *call, uint64_t file_id);
/* fs_remove.c */
void fs_remove(struct fs_call *call);
/* fs_rename.c, fs_grow.c */
void fs_rename(struct fs_call *call);
void fs_rename_replace(struct fs_call *call);
void fs_grow_file(struct fs_call *call);
void fs_commit_in_place(struct fs_call *call);
/* fs_rename_below.c: mark the complete, unpersisted inodes below a directory TO_BE_PERSISTED.
 * Blocks on the journal. */
ALX_MUST_USE enum alx_code fs_persist_below(struct fs_call *call, uint64_t id);
/* fs_attributes.c */
void fs_set_attribute(struct fs_call *call);
void fs_set_acl(struct fs_call *call);
void fs_set_times(struct fs_call *call);
/* Append to a list of MESSAGE_APPEND(), borrowing @name and @value. False: out of memory. */
ALX_MUST_USE bool fs_add_xattr(struct fs_call *call, Alluxd__Journal__Xattr ***xattrs,
                               size_t *count, const char *name, ProtobufCBinaryData value);
/* fs_mount.c */
/* Check that the caller may make, update or remove a mount like @info. PERMISSION_DENIED if not. */
enum alx_code fs_check_mount_policy(struct fs_call *call, const Alluxd__Journal__MountInfo *info);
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
