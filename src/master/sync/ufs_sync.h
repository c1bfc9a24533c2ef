/* Metadata sync: loads paths that the namespace lacks from the UFS and, on request, updates known
 * ones. Runs execute in the mount's pool, and equal requests share one. A failed run is harmless:
 * what it applied is correct, and the rest is fetched again. Thread: any. */
#ifndef ALX_MASTER_UFS_SYNC_H
#define ALX_MASTER_UFS_SYNC_H

#include "common/base/arena.h"
#include "common/base/list.h"
#include "common/base/status.h"

struct master;
struct ufs_sync;

/* IN_MOUNT is RECURSIVE without nested mounts. */
enum sync_depth { SYNC_SELF, SYNC_CHILDREN, SYNC_RECURSIVE, SYNC_IN_MOUNT };
/* When to look up a path that the namespace lacks. The first three values are those of
 * alluxio.grpc.file.LoadMetadataPType. ONCE: unless it is cached as absent. UNLISTED: as ONCE, but
 * also trust a directory whose children were loaded, which is enough before a write. */
enum sync_load { SYNC_LOAD_NEVER, SYNC_LOAD_ONCE, SYNC_LOAD_ALWAYS, SYNC_LOAD_UNLISTED };

struct sync_request {
    /* Set by the caller. */
    const char *path; /* borrowed until @done */
    enum sync_depth depth;
    enum sync_load load;
    int64_t interval_ms; /* sync if the last sync is older than this; -1: never */
    void (*done)(struct sync_request *request);
    /* Optional progress callback of a recursive load (not a sync), on the run's thread. @path and
     * all directories before it in sorted pre-order are final, with their children. Progress may
     * restart if the tree changes. */
    void (*settled)(struct sync_request *request, const char *path);
    /* Valid in @done. */
    struct alx_error error;
    /* Private. */
    struct list_node link;
};

ALX_MUST_USE enum alx_code ufs_sync_new(struct master *master, struct ufs_sync **out_sync,
                                        struct alx_error *err);
void ufs_sync_free(struct ufs_sync *sync);
/* Make recursive runs fail soon, for shutdown. */
void ufs_sync_stop(struct ufs_sync *sync);

/* Return the effective sync interval of a request, shortened to exclude syncs before the path was
 * invalidated or marked stale. -1: never sync. */
int64_t ufs_sync_interval(struct ufs_sync *sync, const char *path, enum sync_depth depth,
                          int64_t wanted_ms);

/* Return the interval that `fsadmin pathConf` sets for @path, or @otherwise_ms. */
int64_t ufs_sync_path_interval(struct ufs_sync *sync, const char *path, int64_t otherwise_ms);
/* Recheck for per-path intervals after the namespace's shared keys have changed. */
void ufs_sync_keys_changed(struct ufs_sync *sync);

/* Return true if accesses may trigger syncs, because of per-path intervals or a recent stale mark.
 * Clients must then revalidate what they cache. */
bool ufs_sync_needs_revalidation(const struct ufs_sync *sync);

/* Return true if such a request needs no UFS access. Takes the namespace lock. */
bool ufs_sync_is_fresh(struct ufs_sync *sync, const char *path, enum sync_depth depth,
                       enum sync_load load, int64_t interval_ms);

/* Start a sync. @done runs exactly once on the mount's pool, or never if this call fails. */
ALX_MUST_USE enum alx_code ufs_sync_start(struct ufs_sync *sync, struct sync_request *request,
                                          struct alx_error *err);

/* The result of a dry-run sync. */
struct sync_findings {
    struct arena *arena; /* set by the caller; holds the paths */
    size_t count_max;    /* set by the caller; further paths are dropped */
    /* Paths that are new, missing or different in the UFS. The caller frees the array. */
    char **paths;
    size_t count, capacity;
};
/* Compare the subtree at @path with the UFS, changing nothing. Blocks: use the mount's pool. */
ALX_MUST_USE enum alx_code ufs_sync_check(struct ufs_sync *sync, const char *path,
                                          struct sync_findings *findings, struct alx_error *err);

/* Handle file systems mounted over UFS directories. A hidden file that was written through this
 * cluster is persisted again if it is cached, and otherwise marked lost. Hidden files that were
 * loaded from the UFS are dropped. Starts a job for each open UFS that has none. Call
 * periodically. */
void ufs_sync_covers(struct ufs_sync *sync);
/* Wait for those jobs. Call it before closing the journal. */
void ufs_sync_wait_covers(struct ufs_sync *sync);

/* Call when this master becomes the leader. The previous one may have died between a UFS change and
 * its journal entry, which the client's retry will complete. During a grace period, a request that
 * finds a difference therefore changes nothing and fails with UNAVAILABLE.
 *
 * With several masters, clients search for the leader continuously, so the period is short. With a
 * single master (@alone) they sleep for up to alluxio.user.rpc.retry.max.sleep, and loads of
 * directories that were never listed are exempt. */
void ufs_sync_lead(struct ufs_sync *sync, bool alone);
bool ufs_sync_is_settled(const struct ufs_sync *sync); /* the grace period is over */
/* Remove @path, which may exist now, from the absent cache. @below: also its descendants, as after
 * a directory rename. */
void ufs_sync_forget_absent(struct ufs_sync *sync, const char *path, bool below);
/* Clear the caches after a mount was added, removed or changed. */
void ufs_sync_forget_all(struct ufs_sync *sync);
/* Mark everything stale after a restore from backup. Each path is synced once, even for callers
 * that never sync. Lasts until the master restarts. */
void ufs_sync_invalidate(struct ufs_sync *sync);
/* Mark the subtree at @path stale. The next access to a path in it, or a listing above it, syncs
 * even for callers that never sync. Lasts until the leader changes. */
void ufs_sync_mark_stale(struct ufs_sync *sync, const char *path);

#endif
