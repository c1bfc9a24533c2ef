/* A handler may run several times; it changes nothing before fs_propose(). It begins anew when what
 * it wanted to read lay on the metastore's disk, or when its change met another one. Steps that
 * change a UFS before fs_propose() must be able to do so again.
 *
 * One call of a file system service. It runs on the RPC loop while memory is enough, in the pool of
 * a mount when a UFS is asked, and through the journal when something changes. One of them owns it
 * at a time; it lives in the arena of its RPC. */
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
    const char *audited;       /* its name in the audit log; NULL: it is not in there */
};

/* A path of the request, and where symbolic links have led from there. */
struct fs_route {
    const char *asked, *path;
};
#define FS_ROUTES_MAX 2u /* a request has no more paths */

struct fs_call {
    struct master *master;
    struct rpc_call *rpc; /* owned: answered exactly once, by fs_reply*() or fs_fail*() */
    struct arena *arena;  /* the RPC's */
    const struct fs_method *method;
    void *request; /* unpacked, of method->request's type */
    struct caller caller;
    const char *path;    /* what the handler works on; set by fs_take_path() */
    const char *subject; /* what the audit log names where there is no path; NULL: nothing */
    const char *target;  /* where it goes, for the audit log; NULL: nowhere */
    bool audited;        /* it gets a line there: the log was on as it began */
    struct audit_permission permission; /* fs_audit_see() */
    bool unseen;                        /* it is older than call->result */
    bool denied; /* for the audit log: @err was PERMISSION_DENIED before it got another code */
    Alluxd__Posix__Links links; /* what the caller wants done with them */
    const uint8_t *directories; /* RequestExtension.directories; lies in the request */
    size_t directory_count;
    const char *for_user; /* RequestExtension.user; NULL: the caller calls for himself */
    struct fs_route routes[FS_ROUTES_MAX]; /* fs_links.c */
    unsigned route_count, links_followed;
    bool led_on;             /* a path has got another end: the handler is to begin anew */
    void *state;             /* the handler's own */
    struct ufs_mount *mount; /* counted while a job runs on it */
    struct ufs *ufs;         /* fs_run_on_mount(): opened */
    const char *ufs_path;    /* and where the path lies in it */
    struct ufs_wait wait;    /* while it may wait for a UFS */
    bool waits;
    struct ufs_change change; /* fs_change_begin() */
    bool changing;
    fs_step_fn at_turn;             /* fs_lock_paths()'s */
    bool settled;                   /* the journal has answered: that stands, whoever leads now */
    struct namespace_result result; /* in the step after fs_propose() */
    void *locating;                 /* fs_locate_blocks()'s own */
    struct watch_wait told;         /* fs_when_told()'s */
    /* fs_delegate.h */
    uint64_t changed_directories[2];       /* fs_begin_change(); 0: none */
    Alluxd__Posix__Delegation *delegation; /* fs_delegate(): for the reply; NULL: none */
    Alluxd__Posix__Containers *containers;
    fs_step_fn after_lending;
    struct list_node delay;
    uint64_t delay_until_ms;
    /* Private to fs_call.c. */
    fs_step_fn next;
    void (*tree_settled)(struct fs_call *call, const char *path);
    struct pool_job job;
    uint64_t start_ns, took_ns; /* the second at its end */
    uint64_t waits_since_ns;    /* for its turn, or the journal */
    uint64_t lead_term;
    unsigned attempts;
    bool opening_for_write;
    unsigned fetches;
    bool unread; /* the metastore could not be read: nothing that was seen counts */
    /* What follows is large and most calls need none of it: it is not zeroed with the rest. */
    struct alx_error err;        /* the handlers': why it failed */
    struct metastore_misses far; /* what to read before the handler begins anew */
    struct sync_request sync;
    struct proposal proposal;
};

/* Begin a call (an on_unary or on_start of the RPC server). */
void fs_call_start(struct master *master, struct rpc_call *rpc, const struct fs_method *method,
                   struct rpc_bytes request);
/* The on_cancel of methods that use fs_lock_paths(): a call that waits there for its turn fails
 * at once. */
void fs_call_on_cancel(void *service, struct rpc_call *rpc);

/* From now on the caller is @user (may be NULL), for whom a worker asks. Not on a network loop: the
 * user's groups may have to be looked up. Only for callers that are known to be superusers, as
 * those of RPC_CALLER_SERVER methods are. */
ALX_MUST_USE enum alx_code fs_act_for(struct fs_call *call, const char *user);

/* --- Ends: each gives the call away --- */
void fs_reply(struct fs_call *call, const ProtobufCMessage *reply);
void fs_reply_bytes(struct fs_call *call, struct rpc_bytes packed);
/* An answer without fields: what most changes have. */
void fs_reply_empty(struct fs_call *call);
/* Answers with call->err. */
void fs_fail(struct fs_call *call);
/* The same with "out of memory". */
void fs_fail_memory(struct fs_call *call);
/* Is what was read still true? fs_reply*() and fs_fail() ask by themselves. False: call->err says
 * UNAVAILABLE, since another master may lead. */
bool fs_is_current(struct fs_call *call);
/* For a stream, which finishes its RPC itself: the call has gone well, and gives back what it holds.
 * False: not as fs_is_current() says. */
ALX_MUST_USE bool fs_end(struct fs_call *call);

/* --- The audit log (fs_audit.c) --- */

/* It says who may do what with @inode: with the last one that the call has seen. Under the lock. */
void fs_audit_see(struct fs_call *call, const struct inode_view *inode);
/* The call is over. Before it gives back what it holds. Not under the lock where the answer does not tell of what was
 * changed. */
void fs_audit(struct fs_call *call, bool succeeded);

/* --- Steps --- */

/* Normalise a path of the request (NULL is invalid) into the arena, or take what symbolic links have led
 * to from there. False: the call has failed. */
bool fs_take_path(struct fs_call *call, const char *text, const char **out_path);

/* Bring the namespace up to what the UFS has at @path, then go on with @next: at once when nothing
 * is missing, from the mount's pool otherwise, and when nobody remembers what was changed there. A UFS
 * that cannot be asked fails the call. */
struct fs_freshness {
    enum sync_depth depth;
    enum sync_load load;
    int64_t interval_ms; /* -1: never compare, 0: always */
    /* Not NULL: how far a whole tree has come, as sync_request.settled says it; not while it is compared. Then
     * @next runs also when the rest fails, and finds the reason in call->err. */
    void (*settled)(struct fs_call *call, const char *path);
};
void fs_freshen(struct fs_call *call, const char *path, struct fs_freshness freshness,
                fs_step_fn next);
/* The freshness that a request asks for call->path; both may be NULL: the configuration's. */
struct fs_freshness
fs_freshness_of(const struct fs_call *call, enum sync_depth depth,
                const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common,
                const Alluxio__Grpc__File__LoadMetadataPType *load);

/* Go on with @next on a thread of the pool of the mount that covers @path: it may wait there, and
 * has call->ufs and call->ufs_path. @write: the mount must be writable. */
void fs_run_on_mount(struct fs_call *call, const char *path, bool write, fs_step_fn next);
/* Go on in any pool. */
void fs_run_in(struct fs_call *call, struct pool *pool, fs_step_fn next);

/* From now until the call ends, UFS and namespace may disagree about the path. */
void fs_change_begin(struct fs_call *call, const char *path);
/* The same for a change that moves, removes or replaces something. No two of them run at once on
 * these paths: @next runs when it is this one's turn, maybe in a pool, and must look at the paths
 * again. @other may be NULL. */
void fs_lock_paths(struct fs_call *call, const char *path, const char *other, fs_step_fn next);

/* What the handler looked at has changed: run it again from its start, a few times at most. */
void fs_restart(struct fs_call *call);

/* Propose a change. @applied runs once it is made (call->result) and fs_when_told() lets it, so it
 * must be quick. When the tree changed meanwhile (ABORTED), the handler runs again, a few times at
 * most. Other failures answer the call. */
void fs_propose(struct fs_call *call, const Alluxd__Journal__Command *command, fs_step_fn applied);
/* Go on with @next when nobody remembers any more what was before the change of call->result, maybe on
 * another thread. */
void fs_when_told(struct fs_call *call, fs_step_fn next);
/* The same for several changes. */
void fs_when_all_told(struct fs_call *call, fs_step_fn next);
/* fs_propose(), but waits for the journal alone; from a pool. False: the call is given away, after @undo (may be
 * NULL) if the change was surely not made. @undo leaves call->err alone. */
bool fs_change(struct fs_call *call, const Alluxd__Journal__Command *command, fs_step_fn undo);

/* A command with time and the operation id of the request (may be NULL). */
Alluxd__Journal__Command
fs_command(const struct fs_call *call, Alluxd__Journal__Command__ChangeCase change,
           const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common);
/* Was this operation done before? Then call->result says so. Under the namespace's lock. */
bool fs_done_before(struct fs_call *call,
                    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common);
/* Before a UFS is changed where the namespace does not know what is there: a master that dies before the
 * journal has the change leaves it to be found. Waits for the journal; without an id it does nothing. */
ALX_MUST_USE enum alx_code
fs_note_begun(struct fs_call *call,
              const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common);
/* Was that done for this operation, maybe by another master? Under the namespace's lock. */
bool fs_begun_before(const struct fs_call *call,
                     const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common);

/* --- Look-ups with the caller's permissions; under the namespace's lock --- */

/* permission_lookup() of a path of the request, where all symbolic links are followed that the caller
 * wants to be; with FS_MEANT not one at the end of the path. A link makes it fail: then fs_fail() runs
 * the handler again, and fs_take_path() gives the path that the link has led to. */
enum fs_last { FS_FOLLOW, FS_MEANT };
ALX_MUST_USE enum alx_code fs_walk(struct fs_call *call, const char *path, enum fs_last last,
                                   struct namespace_lookup *out);
/* The path by which the caller knows @path. */
const char *fs_asked(const struct fs_call *call, const char *path);
/* What links have led to from @path so far. */
const char *fs_routed(const struct fs_call *call, const char *path);

/* The path of an inode that the request names by @id. NOT_FOUND: there is no such inode.
 * PERMISSION_DENIED: as of permission_check_id(). */
ALX_MUST_USE enum alx_code fs_path_of_id(struct fs_call *call, uint64_t id,
                                         char out_path[PATH_BUFFER_BYTES]);
/* NOT_FOUND "Path "/a" does not exist." when the path is missing. */
ALX_MUST_USE enum alx_code fs_lookup(struct fs_call *call, const char *path,
                                     struct namespace_lookup *out);
/* As fs_lookup(), but of a link itself. */
ALX_MUST_USE enum alx_code fs_lookup_meant(struct fs_call *call, const char *path,
                                           struct namespace_lookup *out);
/* As fs_lookup(), and @bits on the inode itself. */
ALX_MUST_USE enum alx_code fs_lookup_for(struct fs_call *call, const char *path, unsigned bits,
                                         struct namespace_lookup *out);
/* The parent of a found inode: WRITE is needed to change its entries. */
ALX_MUST_USE enum alx_code
fs_check_parent_writable(struct fs_call *call, const struct inode_view *inode, const char *path);
/* ABORTED (ESTALE): what was found is not @existing_id, the file that is to be written anew. 0: any. */
ALX_MUST_USE enum alx_code fs_check_existing(struct fs_call *call,
                                             const struct namespace_lookup *found,
                                             uint64_t existing_id, const char *path);
/* May the caller give the file a new content, as if written in place? */
ALX_MUST_USE enum alx_code fs_check_rewritable(struct fs_call *call, const struct inode_view *inode,
                                               const char *path);
/* INVALID_ARGUMENT... when the mount is read-only. */
ALX_MUST_USE enum alx_code
fs_check_writable_mount(struct fs_call *call, const struct mount_view *mount, const char *path);
/* "path" within the mount: "/" or "/a". */
const char *fs_ufs_path(const struct mount_view *mount, const char *path);

/* Pack one inode's FileInfo as field 1 of the reply and answer. Under the lock is fine. The audit log
 * has seen it: by fs_walk() or fs_audit_see(). */
void fs_reply_file_info(struct fs_call *call, const struct inode_view *inode,
                        const struct mount_view *mount, const char *path);
/* The same by its id. False: there is none, and nothing was answered. */
ALX_MUST_USE bool fs_reply_file_info_of(struct fs_call *call, uint64_t id);

/* PMode <-> permission bits. */
uint32_t mode_of(const Alluxio__Grpc__PMode *mode);

#endif
