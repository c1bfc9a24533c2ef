/* Storage for inodes and the edges of the tree. Paths, mounts and rules belong to the namespace.
 * There are two implementations: on the heap, and on disk for namespaces larger than memory (see
 * also metastore_rocks.h).
 *
 * Names are unique within a parent. An inode with parent_id 0 is the root (name "") or the top of a
 * deleted tree that is freed incrementally. A directory's length_bytes is its child count,
 * maintained by the metastore.
 *
 * Reads of an on-disk metastore may fail. An unreadable inode appears absent, so a caller that acts
 * on an absence must use metastore_watch().
 *
 * Thread: one writer, or any number of readers. Strings in views are valid until the next write or
 * metastore_release(). */
#ifndef ALX_MASTER_METASTORE_H
#define ALX_MASTER_METASTORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/status.h"
#include "master/metastore/inode.h"

#define METASTORE_FINGERPRINT_MAX 250u /* bytes of inode_view.fingerprint (the second piece) */

struct metastore;

/* The first miss of a memory-only read; see metastore_use_memory_only(). */
struct metastore_misses {
    bool any;
    /* Private to the metastore. */
    bool row; /* a range of records starting at the key */
    uint8_t table;
    uint16_t key_bytes;
    char key[LIMIT_NAME_BYTES + 5];
};

struct metastore_ops {
    void (*free)(struct metastore *store);
    bool (*find)(const struct metastore *store, uint64_t container, struct inode_view *out);
    bool (*child)(const struct metastore *store, uint64_t parent_id, const char *name,
                  size_t name_bytes, struct inode_view *out);
    size_t (*children)(const struct metastore *store, uint64_t parent_id, const char *start_after,
                       struct inode_view *out, size_t max);
    void (*put)(struct metastore *store, const struct inode_view *before,
                const struct inode_view *inode);
    void (*touch)(struct metastore *store, uint64_t directory_id, int64_t now_ms);
    void (*load)(struct metastore *store, const struct inode_view *inode);
    void (*remove)(struct metastore *store, const struct inode_view *inode);
    bool (*scan)(const struct metastore *store,
                 bool (*visit)(void *context, const struct inode_view *inode), void *context);
    bool (*has_space)(const struct metastore *store);
    uint64_t (*bytes)(const struct metastore *store);
    void (*release)(void); /* NULL: views point into the metastore itself */
    /* set if @release is */
    void (*fetch)(struct metastore *store, const struct metastore_misses *misses);
};
struct metastore {
    const struct metastore_ops *ops;
};

ALX_MUST_USE enum alx_code metastore_heap_new(struct metastore **out, struct alx_error *err);

static inline void metastore_free(struct metastore *store)
{
    if (store != NULL) {
        store->ops->free(store);
    }
}
/* Find the inode of a container, whether file or directory. */
static inline bool metastore_find(const struct metastore *store, uint64_t container,
                                  struct inode_view *out)
{
    return store->ops->find(store, container, out);
}
static inline bool metastore_get(const struct metastore *store, uint64_t id, struct inode_view *out)
{
    return store->ops->find(store, id_container(id), out) && out->id == id;
}
static inline bool metastore_child(const struct metastore *store, uint64_t parent_id,
                                   const char *name, size_t name_bytes, struct inode_view *out)
{
    return store->ops->child(store, parent_id, name, name_bytes, out);
}
/* List the children after @start_after in byte order ("": all with a non-empty name). Returns the
 * count; fewer than @max means the end. */
static inline size_t metastore_children(const struct metastore *store, uint64_t parent_id,
                                        const char *start_after, struct inode_view *out, size_t max)
{
    return store->ops->children(store, parent_id, start_after, out, max);
}
/* Add a new inode (@before is NULL), or replace the one that was read as @before. A new parent or
 * name moves it. The parent must exist (or be 0) and the name must be free. The strings of @inode
 * may be borrowed from this metastore. length_bytes of a directory and block_count of a completed
 * file are ignored. */
static inline void metastore_put(struct metastore *store, const struct inode_view *before,
                                 const struct inode_view *inode)
{
    store->ops->put(store, before, inode);
}
/* Set an existing directory's modification time; cheaper than metastore_put(). */
static inline void metastore_touch(struct metastore *store, uint64_t directory_id, int64_t now_ms)
{
    store->ops->touch(store, directory_id, now_ms);
}
/* Bulk-load a new inode, in the order of metastore_scan(). Its parent may come later, and a
 * directory's length_bytes is trusted. NULL ends the load; only then may the metastore be read. */
static inline void metastore_load(struct metastore *store, const struct inode_view *inode)
{
    store->ops->load(store, inode);
}
/* Remove @inode, which has no children. The view may predate other removals. */
static inline void metastore_remove(struct metastore *store, const struct inode_view *inode)
{
    store->ops->remove(store, inode);
}
/* Visit all inodes by parent_id, then name. A view is valid only during its visit. Returns false if
 * @visit did, or if a read failed. */
static inline bool metastore_scan(const struct metastore *store,
                                  bool (*visit)(void *context, const struct inode_view *inode),
                                  void *context)
{
    return store->ops->scan(store, visit, context);
}
/* Return true if many thousands more inodes fit. Check this before proposing a change, since
 * applying it must not run out of memory. */
static inline bool metastore_has_space(const struct metastore *store)
{
    return store->ops->has_space(store);
}
/* Return the memory in use. */
static inline uint64_t metastore_bytes(const struct metastore *store)
{
    return store->ops->bytes(store);
}
/* Release all views that this thread has obtained, from any metastore. */
static inline void metastore_release(const struct metastore *store)
{
    if (store->ops->release != NULL) {
        store->ops->release();
    }
}

/* Set *@unread whenever a read fails on this thread. NULL stops watching. Returns the previous
 * pointer. */
bool *metastore_watch(bool *unread);

/* Restrict this thread to memory-only reads, in all metastores. A record that is not in memory
 * appears absent, sets the metastore_watch() flag and is recorded in *@misses. NULL allows disk
 * reads again. */
void metastore_use_memory_only(struct metastore_misses *misses);
/* Read the missed records into the cache. Call on any thread, without the namespace lock, so that
 * other threads do not wait for the disk. */
static inline void metastore_fetch(struct metastore *store, const struct metastore_misses *misses)
{
    store->ops->fetch(store, misses);
}

#endif
