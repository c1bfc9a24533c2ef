/* The UFS of each mount, by mount id. Mounts are refreshed from the master periodically. A UFS is
 * opened on first use and kept open. Each has its own pool, so a dead UFS blocks no other.
 *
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

/* Blocking. NOT_FOUND: no such mount. */
typedef enum alx_code (*mount_lookup_fn)(void *context, int64_t mount_id, struct mount_info *out,
                                         struct alx_error *err);

struct mounts_limits {
    uint64_t flight_bytes_max; /* limit of each mount_inflight_limit() */
    uint32_t trust_ms;         /* TTL of a lookup; extended if the master is unavailable */
};
ALX_MUST_USE enum alx_code mounts_new(mount_lookup_fn lookup, void *context,
                                      const struct mounts_limits *limits,
                                      struct mounts **out_mounts, struct alx_error *err);
/* Close the mounts' pools and wait for their jobs. NULL is a no-op. */
void mounts_close(struct mounts *mounts);
/* No mount may be in use. NULL is a no-op. */
void mounts_free(struct mounts *mounts);

/* Get a mount, which stays valid until mounts_free() even if it is replaced. mount_get() blocks if
 * it must ask the master; mount_find() returns NULL instead. */
ALX_MUST_USE enum alx_code mount_get(struct mounts *mounts, int64_t mount_id,
                                     struct mount **out_mount, struct alx_error *err);
struct mount *mount_find(struct mounts *mounts, int64_t mount_id);
/* Resolve @ufs_path, in wire format (the root's URI and a path), to a mount and a relative path
 * (@out_path: PATH_BUFFER_BYTES). If the path is outside the root, refresh the mount first.
 * INVALID_ARGUMENT: it is still outside. Blocking. */
ALX_MUST_USE enum alx_code mount_locate(struct mounts *mounts, int64_t mount_id,
                                        const char *ufs_path, struct mount **out_mount,
                                        char *out_path, struct alx_error *err);

/* Get the UFS, which stays open as long as the mount exists. Blocks on the UFS, so call it only in
 * the mount's pool. Errors as for ufs_open(), but a missing root is UNAVAILABLE. The next call
 * retries. */
ALX_MUST_USE enum alx_code mount_open_ufs(struct mount *mount, struct ufs **out_ufs,
                                          struct alx_error *err);
struct pool *mount_pool(const struct mount *mount);
/* Return the limiter for ufs_read_start(), or NULL if this UFS is read on pool threads. */
struct inflight_limit *mount_inflight_limit(struct mount *mount);
/* Count bytes in Worker.BytesReadPerUfs and Worker.BytesWrittenPerUfs, with Alluxio's tag. */
void mount_count_read(const struct mount *mount, uint64_t bytes);
void mount_count_written(const struct mount *mount, uint64_t bytes);

#endif
