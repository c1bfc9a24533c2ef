/* Brings the namespace up to what UFSs hold: loading what is not known yet, and comparing what is
 * known when a caller asks for it. The work runs in the pool of the mount; equal requests share one
 * run. A failed run changes nothing for the worse: what was taken in is true, and what was not is
 * asked for again. Thread: any. */
#ifndef ALX_MASTER_UFS_SYNC_H
#define ALX_MASTER_UFS_SYNC_H

#include "common/base/arena.h"
#include "common/base/list.h"
#include "common/base/status.h"

struct master;
struct ufs_sync;

/* IN_MOUNT: RECURSIVE, but without what else is mounted below. */
enum sync_depth { SYNC_SELF, SYNC_CHILDREN, SYNC_RECURSIVE, SYNC_IN_MOUNT };
/* Is a path that the namespace lacks looked up in its UFS? NEVER; ONCE: unless its absence is
 * remembered; ALWAYS (numbers as alluxio.grpc.file.LoadMetadataPType); UNLISTED: as ONCE, but a
 * directory whose children were listed is trusted, too, which is enough before writing. */
enum sync_load { SYNC_LOAD_NEVER, SYNC_LOAD_ONCE, SYNC_LOAD_ALWAYS, SYNC_LOAD_UNLISTED };

struct sync_request {
    /* Set by the caller. */
    const char *path; /* borrowed until @done */
    enum sync_depth depth;
    enum sync_load load;
    int64_t interval_ms; /* compare what was compared longer ago; -1: never */
    void (*done)(struct sync_request *request);
    /* May be NULL. Meanwhile, on the same thread, when a whole tree is loaded and not compared: @path, and all directories that a walk
     * through the tree meets before it, are as they will be, with what lies in them. A walk meets a directory
     * before what lies in it, and names in their order. After a change of the tree it may begin anew. */
    void (*settled)(struct sync_request *request, const char *path);
    /* Valid in @done. */
    struct alx_error error;
    /* Private. */
    struct list_node link;
};

ALX_MUST_USE enum alx_code ufs_sync_new(struct master *master, struct ufs_sync **out_sync,
                                        struct alx_error *err);
void ufs_sync_free(struct ufs_sync *sync);
/* The master stops: runs through whole trees end soon, with an error. */
void ufs_sync_stop(struct ufs_sync *sync);

/* The interval with which such a request counts: what was compared before the path was distrusted or marked
 * (see below) does not count for it. -1: never compare. */
int64_t ufs_sync_interval(struct ufs_sync *sync, const char *path, enum sync_depth depth,
                          int64_t wanted_ms);

/* The interval that a path default (`fsadmin pathConf`) sets for @path; @otherwise_ms where none does. */
int64_t ufs_sync_path_interval(struct ufs_sync *sync, const char *path, int64_t otherwise_ms);
/* The shared keys of the namespace have changed: look whether there are such defaults. */
void ufs_sync_keys_changed(struct ufs_sync *sync);

/* Files are compared when somebody asks for them: there are path defaults for that, or a path was marked a
 * moment ago (below). So who remembers them has to ask again. */
bool ufs_sync_waits_for_questions(const struct ufs_sync *sync);

/* True when nothing has to be asked of the UFS for such a request. Takes the namespace's lock. */
bool ufs_sync_is_fresh(struct ufs_sync *sync, const char *path, enum sync_depth depth,
                       enum sync_load load, int64_t interval_ms);

/* @done runs exactly once, on a thread of the mount's pool. When it fails @done never runs. */
ALX_MUST_USE enum alx_code ufs_sync_start(struct ufs_sync *sync, struct sync_request *request,
                                          struct alx_error *err);

/* What a comparison found that was to change nothing. */
struct sync_findings {
    struct arena *arena; /* set by the caller: the paths lie there */
    size_t count_max;    /* likewise: what is found beyond is left out */
    /* What only the UFS has, or has no more, or has otherwise. Freed by the caller. */
    char **paths;
    size_t count, capacity;
};
/* Compare @path, and all below it, with what UFSs have now. Waits for them: call it in the mount's pool. */
ALX_MUST_USE enum alx_code ufs_sync_check(struct ufs_sync *sync, const char *path,
                                          struct sync_findings *findings, struct alx_error *err);

/* Other file systems may have been mounted over what stores had. What was made here before, and lies hidden now, is
 * persisted anew if it is cached, and lost if not; what was loaded from the store goes. Only begins with that, for each
 * store that is in use and where it does not go on yet: called now and then. */
void ufs_sync_covers(struct ufs_sync *sync);
/* Until it goes on nowhere; before the journal is closed. */
void ufs_sync_wait_covers(struct ufs_sync *sync);

/* This master leads from now on. One that died may have made a change in a UFS and not in the journal. The
 * client that wants it tries again soon, and finds the rest to do. So until then a request that finds a
 * difference changes nothing, and fails with UNAVAILABLE.
 *
 * How soon: clients of several masters look for the leader all the time; others pause for up to
 * alluxio.user.rpc.retry.max.sleep. For so long nobody @alone holds up those who load what was never listed. */
void ufs_sync_lead(struct ufs_sync *sync, bool alone);
bool ufs_sync_is_settled(const struct ufs_sync *sync); /* that time is over */
/* A path came into being, or may have: forget that it was absent. @below: also what may lie under it, as
 * in a directory that was moved there. */
void ufs_sync_forget_absent(struct ufs_sync *sync, const char *path, bool below);
/* A mount came, went or changed: forget all that was remembered. */
void ufs_sync_forget_all(struct ufs_sync *sync);
/* All that is known may be old, since it comes from a backup: from now on each path is compared
 * once, also for callers who never want that. Until the master restarts. */
void ufs_sync_invalidate(struct ufs_sync *sync);
/* The path, and all that lies below it, may have changed: the next access to each of them compares it, and
 * so does listing what is above, also for callers who never want that. Until another master leads. */
void ufs_sync_mark_stale(struct ufs_sync *sync, const char *path);

#endif
