/* In-memory key-value cache of the on-disk metastore's hot records, with CLOCK eviction.
 *
 * Thread: any. */
#ifndef ALX_MASTER_METASTORE_HOT_H
#define ALX_MASTER_METASTORE_HOT_H

#include <stddef.h>
#include <stdint.h>

struct hot;

struct hot_options {
    uint64_t records_max; /* 0 disables the cache */
    double high, low;     /* fractions of it at which eviction starts and stops */
    uint32_t evict_batch; /* most records evicted per insertion */
};

struct hot *hot_new(const struct hot_options *options); /* NULL: out of memory */
void hot_free(struct hot *hot);                         /* NULL is a no-op */

/* Return a copy in the thread's arena (metastore_arena.h): value, key, NUL. Returns NULL on a miss
 * or if out of memory. */
const char *hot_get(struct hot *hot, const void *key, size_t key_bytes, size_t *out_value_bytes);
/* Insert or replace a record. If out of memory, the old record is still dropped. */
void hot_put(struct hot *hot, const void *key, size_t key_bytes, const void *value,
             size_t value_bytes);
void hot_remove(struct hot *hot, const void *key, size_t key_bytes);
void hot_clear(struct hot *hot);

uint64_t hot_bytes(struct hot *hot); /* memory held */

#endif
