/* Fetching files before their reader comes: then they are in the cache of this host's worker, and the mount knows their
 * names and attributes. The worker gets many files in one request, and evicts nothing for them.
 *
 * In order. A thread that opened some files in the order of their names, through one directory or on through the tree,
 * is taken to go on like that: a walk begins. What follows is listed, fetched and kept open (open_file.h), up to a window
 * of files that were not read yet. The window grows with each that is. A walk ends with the pattern, and at the first error.
 *
 * Shuffled. Once many uncached files were opened in no order, each further one has its neighbours fetched: the small
 * files that follow it in its directory. So a data set is there when a tenth of it was asked for, and no reader of a few
 * files has more fetched than PREFETCH_BATCH_FILES times what he opens. Not where the cluster has several workers: each
 * would fetch the same files.
 *
 * Thread: any. Only prefetch_free() waits for servers. */
#ifndef ALX_FUSE_PREFETCH_H
#define ALX_FUSE_PREFETCH_H

#include "alluxd/alluxd.h"
#include "fuse/inode/node.h"
#include "fuse/read/open_file.h"

#define PREFETCH_BATCH_FILES 32u
#define PREFETCH_SHUFFLED_MIN                                                                      \
    16u /* opens of uncached files in no order, before anything is fetched */

struct prefetch;

/* The pointers are borrowed until prefetch_free(). */
struct prefetch_options {
    struct alx_fs *fs;
    struct node_table *nodes;
    struct open_files *opens;
    bool direct_io;     /* as for open_files_add() */
    unsigned files_max; /* the widest window; 0: nothing is fetched ahead, in any order */
};
ALX_MUST_USE enum alx_code prefetch_new(const struct prefetch_options *options,
                                        struct prefetch **out_prefetch, struct alx_error *err);
/* What waits for a server must be interrupted by then. NULL is a no-op. */
void prefetch_free(struct prefetch *prefetch);

/* The thread @reader is opening @node to read it. Call it for files that were not kept open (@kept false), and for those
 * that are kept open because they were opened ahead (open_file.ahead). */
void prefetch_see_open(struct prefetch *prefetch, struct node *node, bool kept, pid_t reader);

#endif
