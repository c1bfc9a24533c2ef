/* Memory-only reads of the namespace, so that the lock is not held during disk I/O. For threads
 * that may block.
 *
 *     struct memory_read read = {0};
 *     do {
 *         memory_read_begin(&read, ns);
 *         ... from the start each time ...
 *     } while (memory_read_retry(&read));
 *
 * The loop body runs under the lock and reads only from memory. A miss is fetched without the lock
 * before the next attempt. Defer side effects until an attempt has no miss. */
#ifndef ALX_MASTER_MEMORY_READ_H
#define ALX_MASTER_MEMORY_READ_H

#include <stdbool.h>

#include "master/metastore/metastore.h"
#include "master/namespace/namespace.h"

struct memory_read {
    /* Set after the loop if a read failed, so an inode that appeared absent may exist. The
     * namespace_watch() flag is set too. */
    bool unread;
    /* Private. */
    struct namespace *ns;
    bool *watcher;
    struct metastore_misses misses, *before; /* our miss; that of an enclosing memory-only read */
    unsigned fetches;                        /* consecutive */
};

void memory_read_begin(struct memory_read *read, struct namespace *ns);
/* Return true if this attempt missed a record, which appeared absent. A retry will follow. */
static inline bool memory_read_missed(const struct memory_read *read)
{
    return read->misses.any;
}
/* Unlock. Returns true if the caller must retry; otherwise @read may be reused. */
bool memory_read_retry(struct memory_read *read);

/* --- Complete reads. The caller does not hold the namespace lock. --- */

/* namespace_get() as a memory-only read. Use only the numbers and flags of @out: its pointers are
 * stale. Sets the namespace_watch() flag if the read fails. */
bool memory_read_inode(struct namespace *ns, uint64_t id, struct inode_view *out);
/* The same, but reset @arena and return the inode's optional attributes in it. Returns NULL if
 * there is no such inode, or if out of memory. */
const Alluxd__Journal__OptionalAttrs *
memory_read_attrs(struct namespace *ns, uint64_t id, struct arena *arena, struct inode_view *out);

/* An iterator over the ids of a set, which may change meanwhile. Set @set and zero the rest. */
struct set_walk {
    enum namespace_set set;
    uint64_t id; /* the current one */
    /* Private. */
    size_t at, count;
    uint64_t page[512];
};
/* Advance walk->id. Returns false at the end. Not for NAMESPACE_TTL, which needs disk reads. */
bool set_walk_next(struct set_walk *walk, struct namespace *ns);

#endif
