/* The parts of a worker's cache: one for each path with a percent or a policy of its own, and part 0 for all the rest.
 * Each has its policy, and its own reads to judge by, as if it was a cache by itself. All storage directories have the
 * same parts. Pure: no clock, no I/O.
 *
 * Room goes to *pools*. A part with a percent has one, and part 0 has what these leave. A part without a percent is in
 * the pool of the path above it. The parts of one pool share it as they share its last reads. So no policy starves its
 * neighbour, and what nobody reads any more gives way, whatever its policy would keep.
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
    unsigned pool; /* the part whose room it shares, or itself */
    unsigned
        percent; /* of that pool, of all that is cached; together more than 100: less for each */
};

struct cache_part {
    struct part_rule rule;
    struct reuse *reuse;  /* what is known of its reads */
    struct ghosts ghosts; /* s3fifo */
    double reads;         /* lately: they fade with each read of any part */
    double weight;        /* follows @reads, but not their small ups and downs */
};

/* A zeroed one has none. Parts come, and do not go. */
struct cache_parts {
    unsigned count;
    struct cache_part at[CACHE_PARTS_MAX];
};

void cache_parts_deinit(struct cache_parts *parts);

/* One more, which is auto and has no room of its own. False when memory runs out. */
ALX_MUST_USE bool cache_parts_add(struct cache_parts *parts);
/* At any time. It takes no longer with a full cache, and evicts nothing. */
void cache_parts_set_rule(struct cache_parts *parts, unsigned index, const struct part_rule *rule);
/* As reuse_note(), in a part. */
struct reuse_read cache_parts_note_read(struct cache_parts *parts, unsigned index, uint64_t key,
                                        bool hit);

/* How far each part is beyond its room, and its pool beyond that one's, in bytes; below 0: it has less. */
struct part_excess {
    double pool, part;
};
/* @bytes: what each part has. Both arrays have parts->count members. */
void cache_parts_weigh(const struct cache_parts *parts, const uint64_t *bytes,
                       struct part_excess *out_excess);

#endif
