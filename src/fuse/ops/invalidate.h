/* What other clients change reaches the kernel before they hear that it succeeded. So who opens a file
 * here after it was closed there sees all of it, and names that went are gone, though neither this
 * process nor the kernel asks each time. */
#ifndef ALX_FUSE_INVALIDATE_H
#define ALX_FUSE_INVALIDATE_H

#include "fuse/ops/mount.h"

struct invalidator;

/* Sets mount->news, for invalidator_stop(). Call it once the session runs: until then, as whenever the master
 * is silent, nothing is trusted. */
ALX_MUST_USE enum alx_code invalidator_start(struct mount *mount, struct alx_error *err);
/* Nothing is trusted any more. NULL is a no-op. */
void invalidator_stop(struct invalidator *invalidator);
/* This mount has renamed a directory to @path, and began at @since_ns. What others have changed there was told by the new
 * path, maybe before that was known here. */
void invalidator_follow_rename(struct mount *mount, const char *path, uint64_t since_ns);
/* May the kernel remember the names of files? Where it opens those by itself, it has to forget a name before
 * a change succeeds, and for that waits for who works in the directory. Where files are compared with their
 * store, that may be who found the change, and waits for us. There it has to ask for names each time. */
bool invalidator_keeps_names(const struct mount *mount);

#endif
