/* Cache partitions ("parts"): one for each path with its own percentage or policy, and part 0 for
 * the rest. Each has its own policy and read statistics, like a separate cache. All storage
 * directories have the same parts. Pure: no clock, no I/O.
 *
 * Capacity is assigned to pools. A part with a percentage has its own pool, and part 0 gets the
 * remainder. A part without one is in the pool of its parent path. The parts of a pool share it in
 * proportion to their recent reads. Thus no policy starves another, and data that is no longer read
 * is evicted whatever its policy.
 *
 * Thread: one at a time; the owner locks. */
#ifndef ALX_WORKER_CACHE_PARTS_H
#define ALX_WORKER_CACHE_PARTS_H

#include "common/base/eviction.h"
#include "common/base/status.h"
#include "worker/store/ghosts.h"
#include "worker/store/reuse.h"

#define CACHE_PARTS_MAX 64u

struct part_rule {
    enum policy_kind kind;
    unsigned pool; /* the part whose capacity it shares, or itself */
    unsigned
        percent; /* The pool's share of all cached data. Scaled down if the total exceeds 100. */
};

struct cache_part {
    struct part_rule rule;
    struct reuse *reuse;  /* read statistics */
    struct ghosts ghosts; /* s3fifo */
    double reads;         /* recent reads; decays with each read of any part */
    double weight;        /* follows @reads with hysteresis */
};

/* A zeroed struct has no parts. Parts are never removed. */
struct cache_parts {
    unsigned count;
    struct cache_part at[CACHE_PARTS_MAX];
};

void cache_parts_deinit(struct cache_parts *parts);

/* Add a part with the auto policy and no capacity of its own. Return false if out of memory. */
ALX_MUST_USE bool cache_parts_add(struct cache_parts *parts);
/* Change a part's rule. Allowed at any time; takes constant time and evicts nothing. */
void cache_parts_set_rule(struct cache_parts *parts, unsigned index, const struct part_rule *rule);
/* Call reuse_note() for a part. */
struct reuse_read cache_parts_note_read(struct cache_parts *parts, unsigned index, uint64_t key,
                                        bool hit);

/* Bytes by which a part and its pool exceed their shares; negative if below. */
struct part_excess {
    double pool, part;
};
/* Compute each part's excess from its size in @bytes. Both arrays have parts->count elements. */
void cache_parts_weigh(const struct cache_parts *parts, const uint64_t *bytes,
                       struct part_excess *out_excess);

#endif
