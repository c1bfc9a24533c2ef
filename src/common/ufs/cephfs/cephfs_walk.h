/* Path resolution. These functions block, so call them only within a cephfs_call. They return 0, a
 * negative errno or -CEPHFS_ROOT_MISSING. Links are never followed. The caller releases each
 * returned inode with cephfs_put(). */
#ifndef ALX_UFS_CEPHFS_WALK_H
#define ALX_UFS_CEPHFS_WALK_H

#include "common/ufs/cephfs/cephfs_connection.h"

#define CEPHFS_DIRECTORY_MODE 0755  /* default */
#define CEPHFS_ROOT_MISSING 0x10000 /* pseudo errno: the UFS root does not exist */

int cephfs_walk(struct cephfs_connection *connection, const char *path, struct Inode **out_inode,
                struct ceph_statx *out_status);
/* Resolve the parent of @path, creating missing directories if @make. *out_name points into
 * @path. */
int cephfs_walk_to_parent(struct cephfs_connection *connection, const char *path, bool make,
                          struct Inode **out_parent, const char **out_name);
void cephfs_put(struct cephfs_connection *connection, struct Inode *inode); /* NULL is a no-op */

/* Get an inode's current status. The status from a lookup or listing may predate another client's
 * write. */
int cephfs_getattr(struct cephfs_connection *connection, struct Inode *inode,
                   struct ceph_statx *out_status);
/* Wait until all changes to @directory are durable. */
int cephfs_sync(struct cephfs_connection *connection, struct Inode *directory);

#endif
