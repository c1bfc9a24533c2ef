/* Prefetch the listings of a tree from the UFS ahead of a walk, many directories at a time. The
 * walker waits only until the prefetch has reached its position.
 *
 * Thread: one at a time; the calls may block. */
#ifndef ALX_MASTER_TREE_NAMES_H
#define ALX_MASTER_TREE_NAMES_H

#include <stdbool.h>

#include "common/base/status.h"

struct job;
struct tree_names;

/* Create a prefetcher for the tree at the path of @job. With @force_sync, force a metadata sync.
 * Return NULL if out of memory. */
struct tree_names *tree_names_new(struct job *job, bool force_sync);
/* Free @names without waiting for the UFS. NULL is a no-op. */
void tree_names_free(struct tree_names *names);
/* Wait until the listing of @directory is in the namespace; a file succeeds too. UNAVAILABLE: the
 * UFS is not responding, or the job must stop. Other codes are the UFS's error for this
 * directory. */
ALX_MUST_USE enum alx_code tree_names_await(struct tree_names *names, const char *directory,
                                            struct alx_error *err);

#endif
