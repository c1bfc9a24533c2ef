/* What one storage directory admits, and in which order it gives up cached extents. Pure: no clock, no I/O.
 *
 * Each part of the cache (cache_parts.h) has its own order, by its own policy. What has more than its room gives way first.
 * So room that nobody claims is used by all.
 *
 * lru     What was read longest ago goes.
 * epoch   The same order, but nothing goes for something new while it may be read again (reuse.h). First all goes that
 *         another worker has, too: to read it there costs less than to read the UFS.
 * auto    As epoch while that gives more hits, else as lru.
 * s3fifo  Yang et al., "FIFO queues are all you need for cache eviction", SOSP 2023, section 4. What is new waits in a
 *         small queue of a tenth of the part. If it is read again there, it goes on to the main queue. If not, it is
 *         evicted, and its key stays as a ghost: what comes back while that lasts enters the main queue at once. There
 *         each read, up to three, is good for one more round.
 * lrfu    Lee et al., "LRFU: a spectrum of policies", 2001. It scores an extent by the sum over its accesses of
 *         (1 / attenuation) ^ (step x accesses of anything since then): step 0 counts accesses (LFU), step 1 is nearly
 *         LRU. All scores fade alike, so the order of two extents changes only when one is accessed, and a heap keeps it.
 *
 * When a part's policy changes, its members stay where they are, and each enters the new order with its next access.
 * Those that have not yet go first. But s3fifo takes what lru, epoch or auto had for its main queue.
 *
 * Ownership: nodes are members of the caller's structs. Thread: one at a time; the owner locks. */
#ifndef ALX_WORKER_POLICY_H
#define ALX_WORKER_POLICY_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/list.h"
#include "common/base/status.h"
#include "worker/store/cache_parts.h"

struct policy_options {
    double step_factor;        /* lrfu: 0..1 */
    double attenuation_factor; /* lrfu: at least 2 */
    struct cache_parts *parts; /* outlive the policy */
};

struct policy;

/* A zeroed node is a member of no policy. Before it becomes one the caller sets @key, @part and @doubled. There is
 * one for each cached file, so it is small. */
struct policy_node {
    union {
        struct list_node link; /* in a queue, or on the list of those set aside */
        size_t position;       /* in the heap */
    };
    uint64_t time; /* of the last access, as reuse_now() */
    union {
        double score;       /* in the heap: its logarithm */
        unsigned frequency; /* in a queue; s3fifo: 0..3 */
    };
    uint64_t bytes; /* see policy_resize() */
    uint32_t key;   /* policy_key() */
    uint8_t part;   /* below CACHE_PARTS_MAX */
    uint8_t place;  /* which queue, or the heap */
    bool member;
    bool aside : 1;
    bool held : 1;    /* see policy_hold() */
    bool doubled : 1; /* another worker has it, too */
    bool compact : 1; /* the caller's: which struct of his it is in */
};

/* What a node is known by after its eviction. @id: the same whenever the same extent is cached. */
uint32_t policy_key(uint64_t id);

/* NULL when memory runs out. */
struct policy *policy_new(const struct policy_options *options);
void policy_free(struct policy *policy); /* NULL is a no-op */

/* @node becomes a member, accessed once. */
void policy_insert(struct policy *policy, struct policy_node *node);
/* These three are no-ops when @node is no member. */
void policy_access(struct policy *policy, struct policy_node *node);
void policy_remove(struct policy *policy, struct policy_node *node);
void policy_evict(struct policy *policy, struct policy_node *node); /* removed for want of room */
/* @node, a member or not, has so many bytes more, or fewer. */
void policy_resize(struct policy *policy, struct policy_node *node, int64_t change);

/* A member that was to go is @held by somebody who has it open, or not any more. Meanwhile it counts for no part's room:
 * else others would admit new data in its place again and again, and lose their own for them. */
void policy_hold(struct policy *policy, struct policy_node *node, bool held);

/* The member that is to go next, of those that are not set aside, or NULL. */
struct policy_node *policy_coldest(struct policy *policy);
/* Is a member worth less than something new? If not, or without one, new data find room only beside it. Of @added only
 * @part, @bytes and @doubled are looked at. */
bool policy_replaces(struct policy *policy, const struct policy_node *added);
/* @node, a member of @from, goes over to @to, and stays as old as it is. */
void policy_hand_over(struct policy *from, struct policy *to, struct policy_node *node);
/* @to, which is no member, becomes what @from is, a member or not, at the same rank. @from is not used any more. */
void policy_relocate(struct policy *policy, const struct policy_node *from, struct policy_node *to);
/* A search for victims sets aside what cannot go now, and puts all of it back when it is done:
 * ranks are as before. */
void policy_set_aside(struct policy *policy, struct policy_node *node);
void policy_restore_aside(struct policy *policy);

size_t policy_count(const struct policy *policy);

/* Of an annotator's name, or an evictor's, that conf_class() gives. */
enum policy_kind policy_kind_parse(const char *name);

#endif
