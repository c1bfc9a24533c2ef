/* Admission and eviction order of cached extents in one storage directory. Pure: no clock, no I/O.
 *
 * Each cache part (cache_parts.h) has its own policy and order. Parts that exceed their share are
 * evicted from first, so unclaimed capacity is available to all.
 *
 * lru     Evicts the least recently read extent.
 * epoch   Same order, but an extent that may be read again (reuse.h) is not evicted for new
 *         data. Extents that another worker also has go first, since a remote read is
 *         cheaper than a UFS read.
 * auto    Acts as epoch while that gives more hits, otherwise as lru.
 * s3fifo  Yang et al., "FIFO queues are all you need for cache eviction", SOSP 2023,
 *         section 4. New extents enter a small queue, a tenth of the part. Those read again
 *         move to the main queue. The others are evicted and leave a ghost key, which lets
 *         them enter the main queue directly. There each read, up to three, earns a round.
 * lrfu    Lee et al., "LRFU: a spectrum of policies", 2001. The score is the sum, over all
 *         accesses, of (1 / attenuation) ^ (step x accesses to any extent since). Step 0 is
 *         LFU, step 1 nearly LRU. All scores decay alike, so the order changes only on
 *         access and a heap can maintain it.
 *
 * When a part's policy changes, each member enters the new order on its next access. Those not yet
 * accessed are evicted first. As an exception, s3fifo adopts the queue of lru, epoch or auto as its
 * main queue.
 *
 * Ownership: nodes are embedded in the caller's structs. Thread: one at a time; the owner locks. */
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
    struct cache_parts *parts; /* must outlive the policy */
};

struct policy;

/* A zeroed node belongs to no policy. Set @key, @part and @doubled before inserting it. Keep it
 * small: every cached file has one. */
struct policy_node {
    union {
        struct list_node link; /* in a queue or the set-aside list */
        size_t position;       /* in the heap */
    };
    uint64_t time; /* last access, in reuse_now() units */
    union {
        double score;       /* in the heap: logarithm of the score */
        unsigned frequency; /* in a queue; s3fifo: 0..3 */
    };
    uint64_t bytes; /* see policy_resize() */
    uint32_t key;   /* policy_key() */
    uint8_t part;   /* below CACHE_PARTS_MAX */
    uint8_t place;  /* which queue, or the heap */
    bool member;
    bool aside : 1;
    bool held : 1;    /* see policy_hold() */
    bool doubled : 1; /* another worker also has it */
    bool compact : 1; /* for the caller: which struct embeds the node */
};

/* Return the key that identifies a node after eviction. @id must be stable for an extent. */
uint32_t policy_key(uint64_t id);

/* Return NULL if out of memory. */
struct policy *policy_new(const struct policy_options *options);
void policy_free(struct policy *policy); /* NULL is a no-op */

/* Add @node, with one access. */
void policy_insert(struct policy *policy, struct policy_node *node);
/* These three are no-ops if @node is not a member. */
void policy_access(struct policy *policy, struct policy_node *node);
void policy_remove(struct policy *policy, struct policy_node *node);
void policy_evict(struct policy *policy, struct policy_node *node); /* remove to free space */
/* Change the size of @node, which need not be a member. */
void policy_resize(struct policy *policy, struct policy_node *node, int64_t change);

/* Mark a member that cannot be evicted because a client has it open, or clear the mark. A held
 * member counts toward no part's share. Otherwise other parts would keep admitting new data in its
 * place and evicting their own. */
void policy_hold(struct policy *policy, struct policy_node *node, bool held);

/* Return the next victim among members that are not set aside, or NULL. */
struct policy_node *policy_coldest(struct policy *policy);
/* Return true if some member is worth less than @added. Otherwise new data may only use free space.
 * Reads only @part, @bytes and @doubled of @added. */
bool policy_replaces(struct policy *policy, const struct policy_node *added);
/* Move @node from policy @from to @to, keeping its age. */
void policy_hand_over(struct policy *from, struct policy *to, struct policy_node *node);
/* Replace node @from, a member or not, with the non-member @to at the same rank. @from must not be
 * used afterwards. */
void policy_relocate(struct policy *policy, const struct policy_node *from, struct policy_node *to);
/* A victim search sets aside nodes that cannot be evicted now, then restores them with their ranks
 * unchanged. */
void policy_set_aside(struct policy *policy, struct policy_node *node);
void policy_restore_aside(struct policy *policy);

size_t policy_count(const struct policy *policy);

/* Parse an annotator or evictor name from conf_class(). */
enum policy_kind policy_kind_parse(const char *name);

#endif
