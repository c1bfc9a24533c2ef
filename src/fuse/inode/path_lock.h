/* Paths that stay what they are while somebody needs them.
 *
 * An operation that creates a file, or opens one for writing, keeps the path until it has the
 * handle. Removing and renaming wait for it, and it for them, in the order in which they come: so
 * nobody starves. A thread takes one path at a time, before all locks of the mount. Thread: any. */
#ifndef ALX_FUSE_PATH_LOCK_H
#define ALX_FUSE_PATH_LOCK_H

#include <stdbool.h>

#include "alluxd/alluxd.h"
#include "common/base/list.h"
#include "fuse/inode/node.h"

struct path_lock;

struct path_use { /* private */
    struct list_node link;
    struct node *kept, *changed[2];
};

/* NULL when memory runs out. */
struct path_lock *path_lock_new(struct node_table *nodes);
void path_lock_free(struct path_lock *paths);

/* For @request: the path of @node is not changed by this mount until path_lock_release(). CANCELLED
 * (EINTR): interrupted; then there is nothing to release. */
ALX_MUST_USE enum alx_code path_lock_keep(struct path_lock *paths, fuse_req_t request,
                                          struct node *node, struct path_use *use,
                                          struct alx_error *err);
/* Wait until the paths at and below @node and @target (NULL: none) may change, and keep that of
 * @directory. Errors as above. */
ALX_MUST_USE enum alx_code path_lock_change(struct path_lock *paths, fuse_req_t request,
                                            struct node *node, struct node *target,
                                            struct node *directory, struct path_use *use,
                                            struct alx_error *err);
void path_lock_release(struct path_lock *paths, struct path_use *use);

/* Does somebody change the path of @node right now? The master may know it as another file's. */
bool path_lock_changing(struct path_lock *paths, struct node *node);

#endif
