/* Incrementally packs the FileInfos of a directory's children or subtree, in pre-order with names
 * in byte order. No lock is held between calls, so the tree may change; the walk resumes after the
 * last name returned. Thread: one at a time. */
#ifndef ALX_MASTER_LISTER_H
#define ALX_MASTER_LISTER_H

#include "common/base/buf.h"
#include "master/parts.h"

struct lister;

struct lister_options {
    const char *path;
    uint64_t id;            /* the expected inode; 0: any */
    const char *shown_path; /* reported instead of @path in FileInfos */
    /* If false, a link is shown as its target. Dangling links are omitted, and so are links to an
     * ancestor, which would form a cycle. A link that leaves the namespace is shown as a file that
     * cannot be opened, so that its data is not silently missed. A recursive listing never descends
     * through a link. */
    bool show_links;
    bool recursive;
    bool leave_out_mount; /* FileInfo without ufsPath and mountId */
    const char *prefix;   /* of the path below @path; NULL: all */
    /* Start after this path, relative to @path ("a/b"); NULL: from the start. */
    const char *start_after;
    uint64_t skip;   /* number of leading entries to skip */
    uint64_t client; /* watchers_track_reader() */
};

/* @caller must outlive the lister.
 * NOT_FOUND          no such path
 * PERMISSION_DENIED  READ on the directory is required
 * ABORTED            the inode @id is no longer at the path */
ALX_MUST_USE enum alx_code lister_new(struct master *master, const struct caller *caller,
                                      const struct lister_options *options,
                                      struct lister **out_lister, struct alx_error *err);
void lister_free(struct lister *lister);

/* Append up to @items_max FileInfos as fields @tag, stopping once past @bytes_max. *out_items is
 * their number, and *out_end is set if none remain. UNAVAILABLE: an external UFS change cut the
 * listing short. */
ALX_MUST_USE enum alx_code lister_fill(struct lister *lister, uint8_t tag, size_t items_max,
                                       size_t bytes_max, struct buf *out, size_t *out_items,
                                       bool *out_end, struct alx_error *err);

/* Stop before directories that follow @path in walk order; NULL: no limit. @path is borrowed until
 * the next call. */
void lister_limit(struct lister *lister, const char *path);
/* Return true if the last lister_fill() stopped at that limit. */
bool lister_is_held(const struct lister *lister);

/* Return the directory's child count when the lister was created, or 1 for a file. */
uint64_t lister_child_count(const struct lister *lister);

#endif
