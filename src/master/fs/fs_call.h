/* One call of a file system service. It runs on the RPC loop while it needs only memory, in a
 * mount's pool for UFS access, and through the journal for changes. It has one owner at a time, and
 * lives in the arena of its RPC.
 *
 * A handler may run several times: it restarts after a metastore cache miss or a conflicting
 * change. It must not change the namespace before fs_propose(), and UFS changes before that must be
 * idempotent. */
#ifndef ALX_MASTER_FS_CALL_H
#define ALX_MASTER_FS_CALL_H

#include "alluxd/posix.pb-c.h"
#include "alluxio/file_system_master.pb-c.h"
#include "common/base/path.h"
#include "master/audit/audit.h"
#include "master/fs/fs_metrics.h"
#include "master/metastore/metastore.h"
#include "master/parts.h"
#include "master/session/watchers.h"
#include "master/sync/ufs_sync.h"
#include "master/ufs/ufs_guard.h"
#include "master/ufs/ufs_mounts.h"

struct fs_call;
typedef void (*fs_step_fn)(struct fs_call *call);

/* Static, one for each method. */
struct fs_method {
    const ProtobufCMessageDescriptor *request;
    fs_step_fn handle;
    enum fs_metric operations; /* counts its calls */
    const char *audited; /* name in the audit log; NULL: it reads and changes nothing for users */
    fs_step_fn blocking; /* for the handler fs_run_blocking() */
};

/* The rpc_method.data for requests of the type @message. The other fields follow in order. */
#define FS_METHOD(message, ...) (&(const struct fs_method){&message##__descriptor, __VA_ARGS__})
/* The callbacks and the data in the rpc_method of a unary call. */
#define FS_UNARY(message, ...)                                                                     \
    .on_unary = fs_call_start, .on_cancel = fs_call_on_cancel,                                     \
    .data = FS_METHOD(message, __VA_ARGS__)
#define FS_CLIENT_PATH(name) "/alluxio.grpc.file.FileSystemMasterClientService/" name

/* A path of the request, and what it resolves to through symbolic links. */
struct fs_route {
    const char *asked, *path;
};
#define FS_ROUTES_MAX 2u /* a request has at most two paths */

struct fs_call {
    struct master *master;
    struct rpc_call *rpc; /* owned: answered exactly once, by fs_reply*() or fs_fail*() */
    struct arena *arena;  /* the RPC's */
    const struct fs_method *method;
    void *request; /* unpacked, of method->request's type */
    struct caller caller;
    const char *path;                   /* what the handler works on; set by fs_parse_path() */
    const char *subject;                /* audited instead of a path; may be NULL */
    const char *target;                 /* destination, for the audit log; may be NULL */
    bool audited;                       /* the audit log was on when the call started */
    struct audit_permission permission; /* fs_audit_see() */
    bool unseen;                        /* @permission predates call->result */
    bool denied; /* for the audit log: @err was PERMISSION_DENIED before it got another code */
    Alluxd__Posix__Links links; /* how to treat symbolic links */
    const uint8_t *directories; /* RequestExtension.directories; points into the request */
    size_t directory_count;
    const char *for_user;                  /* RequestExtension.user; NULL: no impersonation */
    struct fs_route routes[FS_ROUTES_MAX]; /* fs_lookup.c */
    unsigned route_count, links_followed;
    bool link_followed;      /* a link was followed: restart the handler */
    void *state;             /* private to the handler */
    struct ufs_mount *mount; /* referenced while a job runs on it */
    struct ufs *ufs;         /* opened by fs_run_on_mount() */
    const char *ufs_path;    /* the path within that UFS */
    struct ufs_wait wait;    /* while it may wait for a UFS */
    bool waits;
    struct ufs_change change; /* fs_change_begin() */
    bool changing;
    fs_step_fn after_lock;          /* next step of fs_lock_paths() */
    bool settled;                   /* the journal has decided, so leadership no longer matters */
    struct namespace_result result; /* in the step after fs_propose() */
    void *locating;                 /* private to fs_locate_blocks() */
    struct watch_wait ack_wait;     /* private to fs_when_acked() */
    /* fs_delegate.h */
    uint64_t changed_directories[2];       /* fs_begin_change(); 0: none */
    Alluxd__Posix__Delegation *delegation; /* fs_delegate(): for the reply; NULL: none */
    Alluxd__Posix__Containers *containers;
    fs_step_fn after_delegation;
    struct list_node delay;
    uint64_t delay_until_ms;
    /* Private to fs_call.c. */
    fs_step_fn next;
    void (*tree_settled)(struct fs_call *call, const char *path);
    struct pool_job job;
    uint64_t start_ns, took_ns; /* took_ns is set at the end */
    uint64_t waits_since_ns;    /* for the path lock or the journal */
    uint64_t lead_term;
    unsigned attempts;
    bool opening_for_write;
    unsigned fetches;
    bool unread; /* a metastore read failed: all lookups are invalid */
    /* The fields below are large and rarely used, so they are not zeroed. */
    struct alx_error err;           /* set by the handler on failure */
    struct metastore_misses misses; /* what to fetch before restarting the handler */
    struct sync_request sync;
    struct proposal proposal;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common; /* fs_common_of() */
};

/* Begin a call of a method whose data is a struct fs_method. @service is the struct master. */
void fs_call_start(void *service, struct rpc_call *rpc, struct rpc_bytes request);
/* The on_cancel of methods that use fs_lock_paths(). A call that waits for a path lock fails at
 * once. */
void fs_call_on_cancel(void *service, struct rpc_call *rpc);

/* Impersonate @user (may be NULL), on whose behalf a worker calls. May block on a group lookup, so
 * not on a network loop. Only for known superusers, such as callers of RPC_CALLER_SERVER
 * methods. */
ALX_MUST_USE enum alx_code fs_act_for(struct fs_call *call, const char *user);

/* --- Completion. Each of these consumes the call. --- */
void fs_reply(struct fs_call *call, const ProtobufCMessage *reply);
void fs_reply_bytes(struct fs_call *call, struct rpc_bytes packed);
/* Reply with @reply (NULL: an empty message) if @code is OK, otherwise with call->err. */
void fs_finish(struct fs_call *call, enum alx_code code, const ProtobufCMessage *reply);
/* Reply with an empty message. */
void fs_reply_empty(struct fs_call *call);
/* Reply with call->err. */
void fs_fail(struct fs_call *call);
/* The same with a new error. */
void fs_fail_with(struct fs_call *call, enum alx_code code, const char *format, ...)
    ALX_PRINTF(3, 4);
/* The same with "out of memory". */
void fs_fail_memory(struct fs_call *call);
/* Return true if the call's reads are still valid. Otherwise set call->err to UNAVAILABLE, since
 * another master may lead. fs_reply*() and fs_fail() check this themselves. */
bool fs_is_current(struct fs_call *call);
/* End a successful streaming call and release its resources; the stream finishes the RPC itself.
 * Returns fs_is_current(). */
ALX_MUST_USE bool fs_end(struct fs_call *call);

/* --- The audit log (fs_audit.c) --- */

/* Record the permissions of @inode for the audit log; the last call wins. Under the lock. */
void fs_audit_see(struct fs_call *call, const struct inode_view *inode);
/* Audit the finished call, before its resources are released. Takes the namespace lock if the reply
 * did not describe the changed inode. */
void fs_audit(struct fs_call *call, bool succeeded);

/* --- Steps --- */

/* Allocate a zeroed call->state and return it, or NULL if the call has failed. */
void *fs_new_state(struct fs_call *call, size_t bytes);

/* Normalize a request path (NULL is invalid) into the arena, or return what its links resolved to.
 * Returns false if the call has failed. */
bool fs_parse_path(struct fs_call *call, const char *text, const char **out_path);

/* Sync @path with the UFS as needed, then continue with @next: at once if it is fresh, otherwise
 * from the mount's pool, after clients have invalidated what changed. A UFS error fails the
 * call. */
struct fs_freshness {
    enum sync_depth depth;
    enum sync_load load;
    int64_t interval_ms; /* -1: never sync, 0: always */
    /* Optional progress callback of a recursive load; see sync_request.settled. With it, @next also
     * runs after a failure, with the reason in call->err. */
    void (*settled)(struct fs_call *call, const char *path);
};
void fs_freshen(struct fs_call *call, const char *path, struct fs_freshness freshness,
                fs_step_fn next);
/* Return the freshness requested for call->path. NULL options select the configured defaults. */
struct fs_freshness
fs_freshness_of(const struct fs_call *call, enum sync_depth depth,
                const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common,
                const Alluxio__Grpc__File__LoadMetadataPType *load);

/* Continue with @next in the pool of the mount that covers @path. It may block, and can use
 * call->ufs and call->ufs_path. @write: the mount must be writable. */
void fs_run_on_mount(struct fs_call *call, const char *path, bool write, fs_step_fn next);
/* Continue with @next in @pool. */
void fs_run_in(struct fs_call *call, struct pool *pool, fs_step_fn next);
/* A handler that continues with fs_method.blocking in a pool. */
void fs_run_blocking(struct fs_call *call);

/* Declare that the UFS and the namespace may disagree about @path until the call ends. */
void fs_change_begin(struct fs_call *call, const char *path);
/* The same with an exclusive path lock, for a move, delete or replacement. @next runs once it is
 * granted, possibly in a pool, and must look the paths up again. @other may be NULL. */
void fs_lock_paths(struct fs_call *call, const char *path, const char *other, fs_step_fn next);

/* Restart the handler because its lookups are stale. The number of restarts is limited. */
void fs_restart(struct fs_call *call);

/* Propose a change. @applied, which must be quick, runs with call->result once the change is made
 * and fs_when_acked() has passed. ABORTED restarts the handler; other errors fail the call. */
void fs_propose(struct fs_call *call, const Alluxd__Journal__Command *command, fs_step_fn applied);
/* Continue with @next, possibly on another thread, once all clients have invalidated what the
 * change of call->result affects. */
void fs_when_acked(struct fs_call *call, fs_step_fn next);
/* The same for all changes so far. */
void fs_when_all_acked(struct fs_call *call, fs_step_fn next);
/* Blocking form of fs_propose() for pool threads; does not wait for invalidations. Returns false if
 * the call was consumed. @undo (may be NULL) then ran first if the change was certainly not made.
 * @undo must not touch call->err. */
bool fs_change(struct fs_call *call, const Alluxd__Journal__Command *command, fs_step_fn undo);

/* Return common options that have only the id @operation (may be NULL), for requests that carry
 * none. They live in the call. */
const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *
fs_common_of(struct fs_call *call, Alluxio__Grpc__File__FsOpPId *operation);

/* A command with time and the operation id of the request (may be NULL). */
Alluxd__Journal__Command
fs_command(const struct fs_call *call, Alluxd__Journal__Command__ChangeCase change,
           const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common);
/* Return true, and set call->result, if this operation was already applied. Under the namespace
 * lock. */
bool fs_done_before(struct fs_call *call,
                    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common);
/* Journal an intent record before a UFS change that the namespace cannot predict, so that a retry
 * after a crash recognizes its own work. Blocks. Does nothing without an operation id. */
ALX_MUST_USE enum alx_code
fs_note_begun(struct fs_call *call,
              const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common);
/* Return true if any master journaled that record for this operation. Under the namespace lock. */
bool fs_begun_before(const struct fs_call *call,
                     const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common);

/* --- Lookups with the caller's permissions; under the namespace lock --- */

/* permission_lookup() for a request path, following symbolic links as the caller asked. FS_NOFOLLOW
 * does not follow the last component. The lookup fails at a link; fs_fail() then restarts the
 * handler, and fs_parse_path() returns the resolved path. */
enum fs_last { FS_FOLLOW, FS_NOFOLLOW };
ALX_MUST_USE enum alx_code fs_walk(struct fs_call *call, const char *path, enum fs_last last,
                                   struct namespace_lookup *out);
/* Return the path that the request used for the resolved @path. */
const char *fs_requested_path(const struct fs_call *call, const char *path);
/* Return what @path has resolved to so far. */
const char *fs_resolved_path(const struct fs_call *call, const char *path);

/* Get the path of the inode @id.
 * NOT_FOUND          no such inode
 * PERMISSION_DENIED  see permission_check_id() */
ALX_MUST_USE enum alx_code fs_path_of_id(struct fs_call *call, uint64_t id,
                                         char out_path[PATH_BUFFER_BYTES]);
/* NOT_FOUND "Path "/a" does not exist." when the path is missing. */
ALX_MUST_USE enum alx_code fs_lookup(struct fs_call *call, const char *path,
                                     struct namespace_lookup *out);
/* As fs_lookup(), without following a final link. */
ALX_MUST_USE enum alx_code fs_lookup_nofollow(struct fs_call *call, const char *path,
                                              struct namespace_lookup *out);
/* As fs_lookup(), and require the permission @bits on the inode. */
ALX_MUST_USE enum alx_code fs_lookup_for(struct fs_call *call, const char *path, unsigned bits,
                                         struct namespace_lookup *out);
/* Check that the caller may change the entry of @inode in its parent. */
ALX_MUST_USE enum alx_code
fs_check_parent_writable(struct fs_call *call, const struct inode_view *inode, const char *path);
/* Return ABORTED (ESTALE) if @found is not @existing_id, the file to rewrite. 0 matches any. */
ALX_MUST_USE enum alx_code fs_check_existing(struct fs_call *call,
                                             const struct namespace_lookup *found,
                                             uint64_t existing_id, const char *path);
/* As fs_lookup(), and fs_check_rewritable(). */
ALX_MUST_USE enum alx_code fs_lookup_rewritable(struct fs_call *call, const char *path,
                                                struct namespace_lookup *out);
/* Check that the caller may replace the file's content, as if writing in place. */
ALX_MUST_USE enum alx_code fs_check_rewritable(struct fs_call *call, const struct inode_view *inode,
                                               const char *path);
/* Return PERMISSION_DENIED (EROFS) if the mount is read-only. */
ALX_MUST_USE enum alx_code
fs_check_writable_mount(struct fs_call *call, const struct mount_view *mount, const char *path);
/* Return @path relative to the mount: "/" or "/a". */
const char *fs_ufs_path(const struct mount_view *mount, const char *path);

/* Reply with the inode's FileInfo as field 1. May be called under the lock. fs_walk() or
 * fs_audit_see() must have recorded the inode for the audit log. */
void fs_reply_file_info(struct fs_call *call, const struct inode_view *inode,
                        const struct mount_view *mount, const char *path);
/* The same by id. Returns false, without replying, if there is no such inode. */
ALX_MUST_USE bool fs_reply_file_info_of(struct fs_call *call, uint64_t id);

/* PMode <-> permission bits. */
uint32_t mode_of(const Alluxio__Grpc__PMode *mode);

#endif
