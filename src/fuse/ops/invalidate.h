/* Cache invalidation. Another client's change reaches the kernel before that client gets its reply.
 * This gives close-to-open consistency and makes removed names disappear, although this process and
 * the kernel both cache metadata. */
#ifndef ALX_FUSE_INVALIDATE_H
#define ALX_FUSE_INVALIDATE_H

#include "fuse/ops/mount.h"

struct invalidator;

/* Start the invalidator and set mount->invalidator. Call once the session runs. Until then, and
 * whenever the master is silent, no cached metadata is valid. */
ALX_MUST_USE enum alx_code invalidator_start(struct mount *mount, struct alx_error *err);
/* Stop the invalidator, which ends metadata caching. NULL is a no-op. */
void invalidator_stop(struct invalidator *invalidator);
/* Call after renaming a directory to @path, which started at @since_ns. Invalidations under the new
 * path may have arrived before this mount knew that path. */
void invalidator_follow_rename(struct mount *mount, const char *path, uint64_t since_ns);
/* Return true if the kernel may cache the dentries of files.
 *
 * With kernel_opens, a change completes only after the dentry is invalidated, which waits for
 * operations in the directory. With metadata sync, such an operation may have found the change
 * itself and be waiting for us. To avoid that deadlock, the kernel must then look up names each
 * time. */
bool invalidator_keeps_names(const struct mount *mount);
/* Call before node_move(). The invalidation for another client's rename may arrive after the move,
 * and would then find no node at the old path. So this queues the old name, and the kernel's dentry
 * is expired before that invalidation is acknowledged. Return false if out of memory. */
ALX_MUST_USE bool invalidator_before_move(struct mount *mount, struct node *node,
                                          struct node *new_directory, const char *new_name);

#endif
