/* A libcephfs connection. It becomes unusable when a call times out or the cluster evicts the
 * client; the owner then drops it and reconnects. Thread: any. */
#ifndef ALX_UFS_CEPHFS_CONNECTION_H
#define ALX_UFS_CEPHFS_CONNECTION_H

#include <stdatomic.h>

#include "common/base/latch.h"
#include "common/conf/conf.h"
#include "common/ufs/cephfs/cephfs_call.h"
#include "common/ufs/cephfs/cephfs_library.h"

/* What to connect to. Borrowed during cephfs_connect(). */
struct cephfs_target {
    const struct conf *conf; /* alluxio.underfs.cephfs.*, with the mount's options */
    const char *monitors;    /* "": use the configured monitors */
    const char *root;        /* a directory of the CephFS */
};

struct cephfs_connection {
    const struct cephfs_library *ceph;
    struct ceph_mount_info *mount;
    struct Inode *root;    /* root of the libcephfs mount */
    char *below;           /* the UFS root relative to @root: "" or "/a/b" */
    struct UserPerm *user; /* credentials for all operations */
    uint64_t limit_ms;     /* call timeout */
    atomic_bool broken;    /* set by any thread that finds the connection broken */
    /* Private to cephfs_connection.c. */
    struct cephfs_call end;
    struct latch users;
    int log_fd; /* memfd that holds the libcephfs log */
};

/* Connect to @target.
 * NOT_FOUND            no such file system or directory
 * PERMISSION_DENIED    the key is wrong or lacks the capability
 * UNAVAILABLE          no monitor replies
 * FAILED_PRECONDITION  no library, no monitors, or the root is not a directory */
ALX_MUST_USE enum alx_code cephfs_connect(const struct cephfs_target *target,
                                          struct cephfs_connection **out_connection,
                                          struct alx_error *err);
/* Every running operation and open file holds a reference. */
struct cephfs_connection *cephfs_connection_ref(struct cephfs_connection *connection);
void cephfs_connection_unref(struct cephfs_connection *connection);
/* Close the connection once its last reference is dropped. The owner calls this once. Waits a few
 * seconds for the close, unless the connection is broken. */
void cephfs_disconnect(struct cephfs_connection *connection);

#endif
