/* The UFSs behind the mounts. Each has its own handle and thread pool, so one that hangs does not
 * block the others. Thread: any. */
#ifndef ALX_MASTER_UFS_MOUNTS_H
#define ALX_MASTER_UFS_MOUNTS_H

#include <pthread.h>

#include "common/base/pool.h"
#include "common/ufs/ufs.h"
#include "master/namespace/namespace.h"

struct ufs_mounts;

/* Reference counted. Updating a mount creates a new instance. */
struct ufs_mount {
    int64_t mount_id;
    const char *uri;
    bool read_only;
    struct pool *pool; /* owned */
    /* How many more pool threads may block on something other than the UFS. A thread decrements it,
     * blocks only if it was positive, and always increments it again. */
    _Atomic int spare_threads;
    /* Used by master/sync/ufs_sync_covers.c. */
    pthread_mutex_t covers_lock;
    int64_t covered_ms; /* under covers_lock: when an overmount was seen; 0: none pending */
    _Atomic bool covers_job_running;
};

enum ufs_access { UFS_READ_WRITE, UFS_READ_ONLY, UFS_NO_ACCESS };

struct ufs_mounts_options {
    struct namespace *ns;       /* borrowed */
    unsigned threads_per_mount; /* at most */
    uint64_t silence_max_ms;    /* a UFS that is unresponsive for longer counts as unavailable */
};
ALX_MUST_USE enum alx_code ufs_mounts_new(const struct ufs_mounts_options *options,
                                          struct ufs_mounts **out_mounts, struct alx_error *err);
/* Waits for the pools. */
void ufs_mounts_free(struct ufs_mounts *mounts);

/* Get a reference to a mount. Takes the namespace's read lock.
 * NOT_FOUND    no such mount
 * UNAVAILABLE  its UFS is unresponsive; an occasional caller is let through as a probe */
ALX_MUST_USE enum alx_code ufs_mounts_get(struct ufs_mounts *mounts, int64_t mount_id,
                                          struct ufs_mount **out_mount, struct alx_error *err);
struct ufs_mount *ufs_mount_ref(struct ufs_mount *mount);
void ufs_mount_unref(struct ufs_mount *mount); /* NULL is a no-op */

/* Return the mount's UFS, opening it on first use. May block: call it from the mount's pool. The
 * handle is valid while the mount is referenced. @write requests write access.
 * UNAVAILABLE          the root is missing, or is a local directory that is empty on first
 *                      use although the namespace has files in it
 * FAILED_PRECONDITION  an administrator has restricted access (`fsadmin ufs --mode`) */
ALX_MUST_USE enum alx_code ufs_mount_open(struct ufs_mount *mount, bool write, struct ufs **out_ufs,
                                          struct alx_error *err);
/* Visit each mount whose UFS is open. @visit runs under a lock: it must not block, and may call
 * only ufs_mount_ref() and ufs_mount_unref() of this module. */
void ufs_mounts_visit_open(struct ufs_mounts *mounts,
                           void (*visit)(void *context, struct ufs_mount *mount, struct ufs *ufs),
                           void *context);
/* Accept the UFS even if it is empty, on an administrator's request. */
void ufs_mount_allow_empty(struct ufs_mount *mount);
/* Check whether the UFS root has any entry. May block. */
ALX_MUST_USE enum alx_code ufs_mounts_has_entries(struct ufs *ufs, bool *out_any,
                                                  struct alx_error *err);

/* A request that waits for the UFS of a path, directly or in a queue. UFS calls cannot be
 * cancelled, but the request can be failed. Embedded in the caller's struct. */
struct ufs_wait {
    /* Set by the caller. */
    const char *path;     /* in the namespace; borrowed until the end */
    uint64_t patience_ms; /* time after which the client wants an error; 0: no limit */
    /* Called if the UFS is too slow or unresponsive, as @why explains. Runs at most once, under a
     * lock, and must not block. */
    void (*give_up)(struct ufs_wait *wait, const struct alx_error *why);
    /* Private. */
    struct list_node link;
    int64_t mount_id;
    uint64_t since_ms;
    bool given_up;
};
/* Takes the namespace's read lock. */
void ufs_mounts_wait(struct ufs_mounts *mounts, struct ufs_wait *wait);
/* May be called with the namespace lock held. */
void ufs_mounts_end_wait(struct ufs_mounts *mounts, struct ufs_wait *wait);
/* Fail requests whose UFS is unresponsive or that have waited too long. Call periodically. */
void ufs_mounts_fail_overdue(struct ufs_mounts *mounts);

/* Drop an updated or removed mount. The next use reopens it. */
void ufs_mounts_drop(struct ufs_mounts *mounts, int64_t mount_id);
/* Close unused mounts. Call periodically, never from a mount's pool. */
void ufs_mounts_reap(struct ufs_mounts *mounts);

/* The access mode of a UFS (`fsadmin ufs --mode`) is a shared namespace key in this space. The key
 * is the root URI, the value NO_ACCESS or READ_ONLY. The default is READ_WRITE. */
#define UFS_MODE_SPACE "ufsmode"
/* Return true if any mount's UFS lies under @root_uri. */
bool ufs_mounts_any_under(struct ufs_mounts *mounts, const char *root_uri);

#endif
