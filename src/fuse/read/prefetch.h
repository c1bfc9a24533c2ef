/* Prefetches files into the local worker's cache, and their names and attributes into the mount.
 * One request covers many files, and the worker evicts nothing for them.
 *
 * Sequential access: when a thread opens several files in name order, in one directory or across
 * the tree, a walk starts. It lists and fetches the following files and keeps them open
 * (open_file.h), up to a window of unread files. The window grows with each hit. A walk ends when
 * the pattern breaks, or at the first error.
 *
 * Random access: after many unordered opens of uncached files, each further one prefetches its
 * neighbors, the small files that follow it in its directory. A data set is thus cached once a
 * tenth of it has been read, and at most PREFETCH_BATCH_FILES files are fetched per open. This is
 * off if the cluster has several workers, since each would fetch the same files.
 *
 * Thread: any. Only prefetch_free() waits for servers. */
#ifndef ALX_FUSE_PREFETCH_H
#define ALX_FUSE_PREFETCH_H

#include "client/private_api.h"
#include "fuse/inode/node.h"
#include "fuse/read/open_file.h"

#define PREFETCH_BATCH_FILES 32u
#define PREFETCH_SHUFFLED_MIN 16u /* random opens of uncached files before prefetch starts */

struct prefetch;

/* The pointers are borrowed until prefetch_free(). */
struct prefetch_options {
    struct alx_fs *fs;
    struct node_table *nodes;
    struct open_files *opens;
    bool direct_io;     /* as for open_files_add() */
    unsigned files_max; /* maximum window; 0 disables all prefetching */
};
ALX_MUST_USE enum alx_code prefetch_new(const struct prefetch_options *options,
                                        struct prefetch **out_prefetch, struct alx_error *err);
/* Waits for servers must already be interrupted. NULL is a no-op. */
void prefetch_free(struct prefetch *prefetch);

/* Report that thread @reader is opening @node for reading. Call it for files that were not kept
 * open (@kept false), and for those kept open by prefetch (open_file.prefetch). */
void prefetch_see_open(struct prefetch *prefetch, struct node *node, bool kept, pid_t reader);

#endif
