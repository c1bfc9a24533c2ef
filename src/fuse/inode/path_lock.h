/* Path locks, which keep a path from being renamed or removed through this mount.
 *
 * An operation that creates a file, or opens one for writing, locks the path until it has the
 * handle. Remove and rename conflict with that. Locks are granted in arrival order, so no waiter
 * starves. A thread holds one path lock at a time, and takes it before any other lock of the mount.
 * Thread: any. */
#ifndef ALX_FUSE_PATH_LOCK_H
#define ALX_FUSE_PATH_LOCK_H

#include <stdbool.h>

#include "client/private_api.h"
#include "common/base/list.h"
#include "fuse/inode/node.h"

struct path_lock;

struct path_use { /* private */
    struct list_node link;
    struct node *kept, *changed[2];
};

/* Return NULL if out of memory. */
struct path_lock *path_lock_new(struct node_table *nodes);
void path_lock_free(struct path_lock *paths);

/* Keep this mount from changing the path of @node until path_lock_release(). CANCELLED (EINTR):
 * @request was interrupted, and there is nothing to release. */
ALX_MUST_USE enum alx_code path_lock_keep(struct path_lock *paths, fuse_req_t request,
                                          struct node *node, struct path_use *use,
                                          struct alx_error *err);
/* Lock the subtrees of @node and @target (NULL: none) for a change, and keep the path of @directory
 * stable. Errors as above. */
ALX_MUST_USE enum alx_code path_lock_change(struct path_lock *paths, fuse_req_t request,
                                            struct node *node, struct node *target,
                                            struct node *directory, struct path_use *use,
                                            struct alx_error *err);
void path_lock_release(struct path_lock *paths, struct path_use *use);

/* Return true if this mount is changing the path of @node. On the master, the path may already
 * refer to another file. */
bool path_lock_changing(struct path_lock *paths, struct node *node);

#endif
