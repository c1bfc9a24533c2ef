/* After how long is what was read read again? From a sample of all reads, also of what is not cached, this tells
 * whether the cache gains by giving up its coldest files for new ones.
 *
 * Training reads its whole dataset once an epoch, each time in another order. Where the dataset is larger than the
 * cache, what was read longest ago is wanted soon: giving it up (LRU) leaves few hits, and keeping it gives the
 * cache's share of them. So two figures are compared:
 *   replacing  reads that LRU would answer: of what was read again before the cache was filled with other things
 *   keeping    reads of what was read before, times the cache's share of all that is being read again
 * Where keeping gives more, nothing is given up that was read as recently as things are read again here. What was
 * not belongs to a dataset that nobody reads any more. Nor is anything given up while what has lain long in the cache is
 * found as often as what is new there: that holds also where other workers get most reads of what is not cached.
 *
 * The unit of time is a read of anything. Pure: no clock, no I/O. Thread: one at a time; the owner locks. */
#ifndef ALX_WORKER_REUSE_H
#define ALX_WORKER_REUSE_H

#include <stdbool.h>
#include <stdint.h>

struct reuse;

/* NULL when memory runs out. It takes up to 10 MB, with a large cache. */
struct reuse *reuse_new(void);
void reuse_free(struct reuse *reuse); /* NULL is a no-op */

/* Who knows how it will be read need not wait for the judgement. The reads are followed all the same. */
enum reuse_keeping { REUSE_KEEP_IF_BETTER, REUSE_KEEP_ALWAYS, REUSE_KEEP_NEVER };
void reuse_set_keeping(struct reuse *reuse, enum reuse_keeping keeping); /* at first: if better */

/* So many more, or fewer, are cached now. */
void reuse_count_cached(struct reuse *reuse, int64_t change);
uint64_t reuse_cached(const struct reuse *reuse);
struct reuse_read {
    uint64_t
        reads; /* that it stands for; 0: it is not in the sample, or goes on with the one before */
    double
        chance; /* that it was a hit, by when it was read before: with keeping, or else as by LRU */
};
/* @key was read; @hit: it was cached. */
struct reuse_read reuse_note(struct reuse *reuse, uint64_t key, bool hit);
/* The part of the last thousands of reads that were hits, and that should have been: 0 to 1. */
struct reuse_hits {
    double found, expected;
};
struct reuse_hits reuse_hits(const struct reuse *reuse);

/* @key is read, and about not to be cached. True: it is read so often that it must be, whatever else is kept. That is
 * never so where everything is read once an epoch. Ask once for each read. */
bool reuse_is_favourite(struct reuse *reuse, uint64_t key);

uint64_t reuse_now(const struct reuse *reuse);
bool reuse_is_keeping(const struct reuse *reuse);
/* Would a read now only go on with that of the same thing at the time @read? */
bool reuse_is_same_read(const struct reuse *reuse, uint64_t read);
/* Is what was last read at the time @read to be kept? */
bool reuse_keeps(const struct reuse *reuse, uint64_t read);

#endif
