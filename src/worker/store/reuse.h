/* Reuse distance estimation. Samples all reads, including misses, to decide whether replacing the
 * coldest files with new ones improves the hit rate.
 *
 * Training reads its whole dataset once per epoch, each time in a different order. If the dataset
 * exceeds the cache, LRU evicts what is needed soon and gets few hits, while keeping the contents
 * hits the cached fraction. Two estimates are compared:
 * - replacing: rereads that LRU would hit, since they come before the cache has turned over
 * - keeping: all rereads, times the cached fraction of the data being reread
 *
 * If keeping wins, nothing read within the current reuse distance is evicted. Older data belongs to
 * a dataset that is no longer read. Nothing is evicted either while old entries are hit as often as
 * new ones. That test also works when other workers receive most of the misses.
 *
 * Time is measured in reads. Pure: no clock, no I/O. Thread: one at a time; the owner locks. */
#ifndef ALX_WORKER_REUSE_H
#define ALX_WORKER_REUSE_H

#include <stdbool.h>
#include <stdint.h>

struct reuse;

/* Return NULL if out of memory. Uses up to 10 MB for a large cache. */
struct reuse *reuse_new(void);
void reuse_free(struct reuse *reuse); /* NULL is a no-op */

/* Overrides the estimate when the access pattern is known. Reads are still tracked. */
enum reuse_keeping { REUSE_KEEP_IF_BETTER, REUSE_KEEP_ALWAYS, REUSE_KEEP_NEVER };
void reuse_set_keeping(struct reuse *reuse, enum reuse_keeping keeping); /* default: if better */

/* Adjust the number of cached keys. */
void reuse_count_cached(struct reuse *reuse, int64_t change);
uint64_t reuse_cached(const struct reuse *reuse);
struct reuse_read {
    /* Reads that this sample represents. 0 if not sampled, or if it continues the previous read. */
    uint64_t reads;
    double chance; /* Hit probability given its reuse distance, under keeping or else LRU. */
};
/* Record a read of @key. */
struct reuse_read reuse_note(struct reuse *reuse, uint64_t key, bool hit);
/* Actual and expected hit ratio of the last few thousand reads, 0 to 1. */
struct reuse_hits {
    double found, expected;
};
struct reuse_hits reuse_hits(const struct reuse *reuse);

/* Return true if @key, which would be refused, is read so often that it must be admitted. Never
 * true if everything is read once per epoch. Call once per read. */
bool reuse_is_hot(struct reuse *reuse, uint64_t key);

uint64_t reuse_now(const struct reuse *reuse);
bool reuse_is_keeping(const struct reuse *reuse);
/* Return true if a read now would just continue the read of the same key at time @read. */
bool reuse_is_same_read(const struct reuse *reuse, uint64_t read);
/* Return true if data last read at time @read should be kept. */
bool reuse_keeps(const struct reuse *reuse, uint64_t read);

#endif
