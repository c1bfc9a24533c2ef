/* Where inodes and the edges of the tree lie. It knows nothing of paths, mounts or rules: the
 * namespace sees to those. Two implementations: on the heap, and on disk for namespaces larger than
 * the memory (metastore_rocks.h says what that one does besides).
 *
 * Names are unique below a parent. An inode with parent_id 0 is the root (name "") or the top of a
 * deleted tree that is given back in steps. A directory's length_bytes is the number of its
 * children, kept by the metastore.
 *
 * A store on disk may fail to read. What it cannot read seems not to exist, and who watches is told
 * (metastore_watch()): whoever acts on an absence must watch.
 *
 * Thread: one writer, or any number of readers. Texts in views are valid until the next write or
 * metastore_release(), whichever comes first. */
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

/* What a thread wanted to read that lies on the disk: see metastore_use_memory_only(). */
struct metastore_misses {
    bool any;
    /* Private to the metastore. */
    bool row; /* the records from the key on */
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
    bool (*has_room)(const struct metastore *store);
    uint64_t (*bytes)(const struct metastore *store);
    void (*release)(void); /* NULL: views lie in the store itself */
    void (*fetch)(struct metastore *store, const struct metastore_misses *far); /* not NULL then */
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
/* The inode of a container, whether file or directory. */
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
/* In the order of names (bytes), those after @start_after ("": all with a name that is not
 * empty). Returns how many were written; fewer than @max: the end. */
static inline size_t metastore_children(const struct metastore *store, uint64_t parent_id,
                                        const char *start_after, struct inode_view *out, size_t max)
{
    return store->ops->children(store, parent_id, start_after, out, max);
}
/* Add a new inode (@before is NULL), or replace all of an old one that was read as @before, parent
 * and name too: so this may move it. The parent exists (or is 0) and the name there is free. Texts
 * of @inode may be borrowed from this store. length_bytes of a directory and block_count of a
 * completed file are not read. */
static inline void metastore_put(struct metastore *store, const struct inode_view *before,
                                 const struct inode_view *inode)
{
    store->ops->put(store, before, inode);
}
/* An existing directory was modified at @now_ms; cheaper than putting it. */
static inline void metastore_touch(struct metastore *store, uint64_t directory_id, int64_t now_ms)
{
    store->ops->touch(store, directory_id, now_ms);
}
/* While loading a whole store, in the order of metastore_scan(): @inode is new, its parent may come
 * later, a directory's length_bytes is believed. NULL ends it: only then may the store be read. */
static inline void metastore_load(struct metastore *store, const struct inode_view *inode)
{
    store->ops->load(store, inode);
}
/* Remove @inode, which has no children. It may have been read before others were removed. */
static inline void metastore_remove(struct metastore *store, const struct inode_view *inode)
{
    store->ops->remove(store, inode);
}
/* All inodes, by rising parent_id, then name; each view is valid while it is visited. False: @visit
 * returned false, or reading failed. */
static inline bool metastore_scan(const struct metastore *store,
                                  bool (*visit)(void *context, const struct inode_view *inode),
                                  void *context)
{
    return store->ops->scan(store, visit, context);
}
/* Room for many thousand more inodes; asked before a change is proposed, since applying one may
 * not fail for memory. */
static inline bool metastore_has_room(const struct metastore *store)
{
    return store->ops->has_room(store);
}
/* Memory held. */
static inline uint64_t metastore_bytes(const struct metastore *store)
{
    return store->ops->bytes(store);
}
/* This thread no longer needs the views that it has got so far, from any store. */
static inline void metastore_release(const struct metastore *store)
{
    if (store->ops->release != NULL) {
        store->ops->release();
    }
}

/* From now on *@unread becomes true when this thread fails to read something. NULL: stop watching.
 * Returns the @unread of before. */
bool *metastore_watch(bool *unread);

/* From now on this thread reads memory alone, of any store. What is not in memory seems not to
 * exist: metastore_watch() tells of it, and *@far says what it was. NULL: read the disk, too. */
void metastore_use_memory_only(struct metastore_misses *far);
/* Bring what @far names to memory, where it stays for a while. On any thread, without the lock that
 * readers share with the writer: so nobody waits meanwhile. */
static inline void metastore_fetch(struct metastore *store, const struct metastore_misses *far)
{
    store->ops->fetch(store, far);
}

#endif
