/* Shared by ufs_sync.c (requests and caches) and ufs_sync_run.c (UFS access, namespace updates). */
#ifndef ALX_MASTER_UFS_SYNC_INTERNAL_H
#define ALX_MASTER_UFS_SYNC_INTERNAL_H

#include <pthread.h>

#include "common/base/map.h"
#include "common/metrics/metrics.h"
#include "master/parts.h"
#include "master/sync/path_cache.h"
#include "master/sync/ufs_sync.h"
#include "master/ufs/ufs_guard.h"
#include "master/ufs/ufs_mounts.h"

struct ufs_sync {
    struct master *master;
    struct path_cache *absent;      /* namespace paths that are not in their UFS */
    struct path_cache *times;       /* when a path was last synced */
    struct path_cache *marks;       /* when a path, a child or a descendant was last marked stale */
    _Atomic bool marked;            /* a path has been marked */
    _Atomic bool path_intervals;    /* some path has an interval of its own */
    _Atomic int64_t marked_ms;      /* time of the last mark or invalidation; 0: never */
    _Atomic int64_t invalidated_ms; /* syncs before this time do not count; 0: never */
    _Atomic int64_t settled_ms;     /* end of the grace period of ufs_sync_lead() */
    _Atomic bool loads_at_once;     /* unlisted directories are exempt from it */
    pthread_mutex_t lock;
    struct map flights;   /* runs under way, by key */
    unsigned covers_jobs; /* of ufs_sync_covers(), under the lock */
    pthread_cond_t covers_ended;
    _Atomic bool stopping;
    struct metric *ops, *successes, *failures, *no_changes, *skipped, *time_ms;
};

/* What a run is to do. */
struct sync_task {
    struct ufs_sync *sync;
    const char *path;
    enum sync_depth depth;
    enum sync_load load;
    int64_t interval_ms;
    struct sync_findings *findings; /* if set, only record the differences (dry run) */
    /* A file system was mounted over @path in the UFS. Keep hidden files that this cluster
     * wrote. */
    bool covered;
    void (*settled)(struct sync_task *task, const char *path); /* as in sync_request; may be NULL */
    unsigned changes;                                          /* out: number of changes made */
};

/* Run @task. Blocks on the UFS and the journal, so call it on a pool thread. */
enum alx_code sync_task_run(struct sync_task *task, struct alx_error *err);
/* Run a task with sync_task.covered for each overmounted directory of @ufs. Waits for concurrent
 * callers. */
enum alx_code sync_settle_covers(struct ufs_sync *sync, struct ufs_mount *mount, struct ufs *ufs,
                                 struct alx_error *err);

static inline int64_t sync_now_ms(const struct ufs_sync *sync)
{
    return (int64_t)clock_mono_ms(sync->master->clock) + 1; /* never 0 */
}

#endif
