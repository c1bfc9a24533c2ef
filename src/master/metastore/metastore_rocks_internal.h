/* Internals of the on-disk metastore.
 *
 *   metastore_rocks.c        reading and changing inodes
 *   metastore_rocks_whole.c  opening, checkpoints, disk space
 *   metastore_rocks_db.c     RocksDB's options */
#ifndef ALX_MASTER_METASTORE_ROCKS_INTERNAL_H
#define ALX_MASTER_METASTORE_ROCKS_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/base/arena.h"
#include "common/base/map.h"
#include "master/metastore/metastore_record.h"
#include "master/metastore/metastore_rocks.h"
#include "master/metastore/metastore_rocks_db.h"

/* A directory whose children or times changed since the last commit. */
struct pending {
    struct record_key key;
    uint64_t children;
    bool touched;
    int64_t touched_ms;
    size_t value_bytes;
    char value[]; /* the rest of the record */
};

struct rocks {
    struct metastore base;
    struct metastore_rocks_options options;
    char *folder;
    pthread_mutex_t whole; /* held to open, close or copy the metastore, not to use it */
    pthread_rwlock_t open; /* read-locked by metastore_fetch(); held more briefly than @whole */
    pthread_mutex_t views; /* guards @frozen; held during close; taken after @whole */
    pthread_cond_t thawed; /* signalled when a frozen view is freed */
    unsigned frozen;       /* open views from metastore_rocks_freeze() */
    _Atomic bool thawing;  /* scans of frozen views should stop early */
    struct rocks *live;    /* in a view: the metastore it was taken from */
    const rocksdb_snapshot_t *snapshot;
    struct rocks_db db;
    struct hot *inodes; /* hot records of TABLE_INODES */
    struct hot *edges;
    uint64_t last_container; /* highest ever used; lookups above it are skipped */

    /* Writer state since the last commit. */
    rocksdb_writebatch_wi_t *batch;
    bool changed;       /* the batch is not empty */
    struct map pending; /* container -> struct pending */
    struct arena *section;
    struct alx_error error; /* error that will fail the commit */
    struct buf packed;
    /* No child of this key's parent sorts before it. A large directory is deleted from the front,
     * and each seek would otherwise scan all the tombstones. Owned. */
    struct record_key *drained;

    rocksdb_writebatch_t *load; /* for metastore_load() */

    _Atomic bool damaged; /* set until the content is replaced; a view uses @live's */
    _Atomic uint64_t space_checked_ms;
    _Atomic bool full;
    unsigned commits; /* since the last backlog check */
};

static inline struct rocks *rocks_of(struct metastore *store)
{
    return (struct rocks *)(void *)store;
}

static inline const struct rocks *rocks_of_const(const struct metastore *store)
{
    return (const struct rocks *)(const void *)store;
}

static inline bool rocks_is_thawing(const struct rocks *rocks)
{
    return rocks->live != NULL && atomic_load_explicit(&rocks->live->thawing, memory_order_relaxed);
}

/* Mark the metastore damaged if @code is DATA_LOSS. A bad block checksum is permanent. */
static inline void rocks_note_damage(const struct rocks *rocks, enum alx_code code)
{
    struct rocks *store = (struct rocks *)(uintptr_t)(rocks->live != NULL ? rocks->live : rocks);

    if (code == ALX_DATA_LOSS) {
        atomic_store(&store->damaged, true);
    }
}

/* ---------------------------------------------------------------- metastore_rocks.c */

extern const struct metastore_ops rocks_ops;

/* ---------------------------------------------------------------- metastore_rocks_whole.c */

void rocks_free(struct metastore *store);
bool rocks_has_space(const struct metastore *store);
uint64_t rocks_bytes(const struct metastore *store);

#endif
