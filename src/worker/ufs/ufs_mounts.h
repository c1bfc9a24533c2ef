/* The UFSs behind the mounts, by mount id. The master is asked now and then which UFS a mount is; it is
 * opened when first used, and kept. Each has a pool of its own, so that a dead UFS holds up nobody else.
 * Thread: any. */
#ifndef ALX_WORKER_UFS_MOUNTS_H
#define ALX_WORKER_UFS_MOUNTS_H

#include <stdint.h>

#include "common/base/pool.h"
#include "common/base/status.h"
#include "common/ufs/ufs.h"
#include "worker/master/master_client.h"
#include "worker/ufs/inflight_limit.h"

struct mounts;
struct mount;

/* Blocks. NOT_FOUND: no such mount. */
typedef enum alx_code (*mount_lookup_fn)(void *context, int64_t mount_id, struct mount_info *out,
                                         struct alx_error *err);

struct mounts_limits {
    uint64_t flight_bytes_max; /* of each mount_flight() */
    uint32_t trust_ms; /* so long the master's word counts; longer where it does not answer */
};
ALX_MUST_USE enum alx_code mounts_new(mount_lookup_fn lookup, void *context,
                                      const struct mounts_limits *limits,
                                      struct mounts **out_mounts, struct alx_error *err);
/* The pools of the mounts take no more jobs. Waits for those that they have. NULL is a no-op. */
void mounts_close(struct mounts *mounts);
/* Nobody may use a mount any more. NULL is a no-op. */
void mounts_free(struct mounts *mounts);

/* A mount stays until mounts_free(), also one that was replaced. mount_get() asks the master when it
 * must, and blocks then; mount_find() gives NULL instead. */
ALX_MUST_USE enum alx_code mount_get(struct mounts *mounts, int64_t mount_id,
                                     struct mount **out_mount, struct alx_error *err);
struct mount *mount_find(struct mounts *mounts, int64_t mount_id);
/* Finds the mount, and the path below its root (@out_path: PATH_BUFFER_BYTES), for @ufs_path as the
 * wire carries it: the root's URI and a path. When @ufs_path does not lie under the root, the master
 * is asked whether the mount has changed. INVALID_ARGUMENT: it still lies elsewhere. Blocks. */
ALX_MUST_USE enum alx_code mount_locate(struct mounts *mounts, int64_t mount_id,
                                        const char *ufs_path, struct mount **out_mount,
                                        char *out_path, struct alx_error *err);

/* The UFS stays open as long as the mount is there. Blocks as long as the UFS does: call it only in
 * jobs of the mount's pool. Errors as of ufs_open(), but a missing root is UNAVAILABLE; the next call
 * tries again. */
ALX_MUST_USE enum alx_code mount_open_ufs(struct mount *mount, struct ufs **out_ufs,
                                          struct alx_error *err);
struct pool *mount_pool(const struct mount *mount);
/* For what is read by ufs_read_start(). NULL: this store is read on threads of the pool. */
struct inflight_limit *mount_flight(struct mount *mount);
/* Count bytes in Worker.BytesReadPerUfs and Worker.BytesWrittenPerUfs, with Alluxio's tag. */
void mount_count_read(const struct mount *mount, uint64_t bytes);
void mount_count_written(const struct mount *mount, uint64_t bytes);

#endif
