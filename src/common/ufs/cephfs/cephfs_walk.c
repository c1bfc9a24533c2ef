#include "common/ufs/cephfs/cephfs_walk.h"

#include <string.h>
#include <sys/stat.h>

#include "common/base/limits.h"

void cephfs_put(struct cephfs_connection *connection, struct Inode *inode)
{
    if (inode != NULL) {
        (void)connection->ceph->ll_put(connection->mount, inode);
    }
}

int cephfs_getattr(struct cephfs_connection *connection, struct Inode *inode,
                   struct ceph_statx *out_status)
{
    return connection->ceph->ll_getattr(connection->mount, inode, out_status, CEPHFS_WANT_STATUS, 0,
                                        connection->user);
}

int cephfs_sync(struct cephfs_connection *connection, struct Inode *directory)
{
    return connection->ceph->ll_sync_inode(connection->mount, directory, 0);
}

/* Look up @name. Only the type in *out_status is reliable. */
static int look_up(struct cephfs_connection *connection, struct Inode *parent, const char *name,
                   struct Inode **out_inode, struct ceph_statx *out_status)
{
    return connection->ceph->ll_lookup(connection->mount, parent, name, out_inode, out_status, 0, 0,
                                       connection->user);
}

/* Create a directory, or look it up if another client has just created it. */
static int make_directory(struct cephfs_connection *connection, struct Inode *parent,
                          const char *name, struct Inode **out_inode, struct ceph_statx *out_status)
{
    int result = connection->ceph->ll_mkdir(connection->mount, parent, name, CEPHFS_DIRECTORY_MODE,
                                            out_inode, out_status, 0, 0, connection->user);

    if (result == -EEXIST) {
        return look_up(connection, parent, name, out_inode, out_status);
    }
    if (result == 0) {
        result = cephfs_sync(connection, parent);
        if (result != 0) {
            cephfs_put(connection, *out_inode);
        }
    }
    return result;
}

/* Resolve the components from @at to @end, starting at *inode. Puts *inode, and on success replaces
 * it with the final inode. */
static int descend(struct cephfs_connection *connection, const char *at, const char *end, bool make,
                   struct Inode **inode, struct ceph_statx *status)
{
    int result = 0;

    while (result == 0 && at < end) {
        struct Inode *parent = *inode;
        char name[LIMIT_NAME_BYTES + 1];
        size_t length = strcspn(++at, "/");

        if (!S_ISDIR(status->stx_mode) || length > LIMIT_NAME_BYTES) {
            cephfs_put(connection, parent);
            return S_ISDIR(status->stx_mode) ? -ENAMETOOLONG : -ENOTDIR;
        }
        memcpy(name, at, length);
        name[length] = '\0';
        at += length;
        result = look_up(connection, parent, name, inode, status);
        if (result == -ENOENT && make) {
            result = make_directory(connection, parent, name, inode, status);
        }
        cephfs_put(connection, parent);
    }
    return result;
}

/* Resolve the UFS root. This is done on every call, because the directory may have been
 * replaced. */
static int resolve_root(struct cephfs_connection *connection, struct Inode **out_inode,
                        struct ceph_statx *out_status)
{
    const char *below = connection->below;
    int result = look_up(connection, connection->root, ".", out_inode, out_status);

    if (result == 0) {
        result = descend(connection, below, below + strlen(below), false, out_inode, out_status);
    }
    if (result == 0) {
        result = cephfs_getattr(connection, *out_inode, out_status);
        if (result != 0 || out_status->stx_nlink == 0) {
            cephfs_put(connection, *out_inode);
            result = result == 0 ? -ENOENT : result;
        }
    }
    return result == -ENOENT || result == -ENOTDIR ? -CEPHFS_ROOT_MISSING : result;
}

/* Resolve the first @bytes of @path ("/a/b"). Only the type in *out_status is reliable. */
static int walk(struct cephfs_connection *connection, const char *path, size_t bytes, bool make,
                struct Inode **out_inode, struct ceph_statx *out_status)
{
    int result = resolve_root(connection, out_inode, out_status);

    return result != 0 ? result
                       : descend(connection, path, path + bytes, make, out_inode, out_status);
}

int cephfs_walk(struct cephfs_connection *connection, const char *path, struct Inode **out_inode,
                struct ceph_statx *out_status)
{
    struct Inode *inode;
    int result =
        walk(connection, path, path[1] == '\0' ? 0 : strlen(path), false, &inode, out_status);

    if (result == 0) {
        result = cephfs_getattr(connection, inode, out_status);
        if (result != 0) {
            cephfs_put(connection, inode);
        } else {
            *out_inode = inode;
        }
    }
    return result;
}

int cephfs_walk_to_parent(struct cephfs_connection *connection, const char *path, bool make,
                          struct Inode **out_parent, const char **out_name)
{
    const char *slash = strrchr(path, '/');
    struct ceph_statx status;
    struct Inode *parent;
    int result = walk(connection, path, (size_t)(slash - path), make, &parent, &status);

    if (result == 0 && !S_ISDIR(status.stx_mode)) {
        cephfs_put(connection, parent);
        result = -ENOTDIR;
    }
    if (result == 0) {
        *out_parent = parent;
        *out_name = slash + 1;
    }
    return result;
}
