#include "client/workers/worker_policy.h"

#include <string.h>

#include "common/base/assert.h"
#include "common/base/map.h"

enum worker_policy worker_policy_parse(const char *name)
{
    static const char *const names[] = {
        [WORKER_POLICY_LOCAL_FIRST] = "LocalFirstPolicy",
        [WORKER_POLICY_LOCAL_FIRST_AVOID_EVICTION] = "LocalFirstAvoidEvictionPolicy",
        [WORKER_POLICY_MOST_AVAILABLE] = "MostAvailableFirstPolicy",
        [WORKER_POLICY_ROUND_ROBIN] = "RoundRobinPolicy",
        [WORKER_POLICY_SPECIFIC_HOST] = "SpecificHostPolicy",
        [WORKER_POLICY_DETERMINISTIC_HASH] = "DeterministicHashPolicy",
        [WORKER_POLICY_CAPACITY_HASH] = "CapacityBasedDeterministicHashPolicy",
        [WORKER_POLICY_CAPACITY_RANDOM] = "CapacityBaseRandomPolicy",
    };
    unsigned policy = 0;

    while (strcmp(name, names[policy]) != 0) {
        policy++;
        /* properties.tsv allows only these */
        ALX_ASSERT(policy < sizeof(names) / sizeof(names[0]));
    }
    return (enum worker_policy)policy;
}

static bool fits(const struct worker_choice *choice, const struct worker_query *ask)
{
    return !choice->excluded && choice->capacity_bytes >= ask->need_bytes;
}

static bool has_free(const struct worker_choice *choice, const struct worker_query *ask)
{
    uint64_t free_bytes = choice->capacity_bytes > choice->used_bytes
                              ? choice->capacity_bytes - choice->used_bytes
                              : 0;

    return fits(choice, ask) && free_bytes >= ask->reserved_bytes &&
           free_bytes - ask->reserved_bytes >= ask->need_bytes;
}

/* Pick one of the nearest accepted workers at random: count them, then take the n-th. */
static int pick_nearest(const struct worker_choice *choices, size_t count,
                        const struct worker_query *ask,
                        bool (*accept)(const struct worker_choice *, const struct worker_query *))
{
    int nearest = WORKER_NEAR_FAR + 1;
    uint64_t equal = 0, skip;

    for (size_t i = 0; i < count; i++) {
        if (accept(&choices[i], ask)) {
            if (choices[i].nearness < nearest) {
                nearest = choices[i].nearness;
                equal = 0;
            }
            equal += choices[i].nearness == nearest;
        }
    }
    if (equal == 0) {
        return -1;
    }
    skip = hash_u64(ask->turn) % equal;
    for (size_t i = 0; i < count; i++) {
        if (accept(&choices[i], ask) && choices[i].nearness == nearest && skip-- == 0) {
            return (int)i;
        }
    }
    return -1;
}

static int pick_most_available(const struct worker_choice *choices, size_t count,
                               const struct worker_query *ask)
{
    int best = -1;
    int64_t best_free = 0;

    for (size_t i = 0; i < count; i++) {
        int64_t free_bytes = (int64_t)choices[i].capacity_bytes - (int64_t)choices[i].used_bytes;

        if (fits(&choices[i], ask) && (best < 0 || free_bytes > best_free)) {
            best = (int)i;
            best_free = free_bytes;
        }
    }
    return best;
}

/* Highest random weight (rendezvous) hashing: each block ranks the workers by a hash of the two,
 * and the first @shards of the ranking are its candidates. All clients agree, whatever the order of
 * their lists, and a worker that leaves moves only its own blocks. */
static int pick_hash(const struct worker_choice *choices, size_t count,
                     const struct worker_query *ask)
{
    unsigned shards = ask->shards == 0 ? 1 : ask->shards;
    unsigned rank = (unsigned)(hash_u64(ask->turn) % shards);
    uint64_t ceiling = UINT64_MAX;
    int picked = -1;

    for (unsigned round = 0; round <= rank; round++) {
        uint64_t best = 0;
        int best_index = -1;

        for (size_t i = 0; i < count; i++) {
            uint64_t score =
                hash_u64(hash_bytes(choices[i].host, strlen(choices[i].host)) ^
                         hash_u64(ask->block_id + choices[i].port * 0x9e3779b97f4a7c15ull));

            if (fits(&choices[i], ask) && score >= best && score < ceiling) {
                best = score;
                best_index = (int)i;
            }
        }
        if (best_index < 0) {
            break; /* fewer workers than shards */
        }
        picked = best_index;
        ceiling = best;
    }
    return picked;
}

/* Pick by capacity: each worker owns a range of [0, total capacity), in list order. */
static int pick_weighted(const struct worker_choice *choices, size_t count,
                         const struct worker_query *ask, uint64_t bits)
{
    uint64_t total = 0, at;

    for (size_t i = 0; i < count; i++) {
        total += fits(&choices[i], ask) ? choices[i].capacity_bytes : 0;
    }
    if (total == 0) {
        return -1;
    }
    at = hash_u64(bits) % total;
    for (size_t i = 0; i < count; i++) {
        if (fits(&choices[i], ask)) {
            if (at < choices[i].capacity_bytes) {
                return (int)i;
            }
            at -= choices[i].capacity_bytes;
        }
    }
    return -1;
}

static int pick_round_robin(const struct worker_choice *choices, size_t count,
                            const struct worker_query *ask)
{
    unsigned taken = 0;

    for (size_t i = 0; i < count && ask->taken_max > 0; i++) {
        taken += fits(&choices[i], ask);
        count = taken == ask->taken_max ? i + 1 : count;
    }
    for (size_t i = 0; i < count; i++) {
        size_t index = (size_t)((ask->turn + i) % count);

        if (fits(&choices[index], ask)) {
            return (int)index;
        }
    }
    return -1;
}

static int pick_host(const struct worker_choice *choices, size_t count,
                     const struct worker_query *ask)
{
    for (size_t i = 0; i < count; i++) {
        if (fits(&choices[i], ask) && ask->specific_host != NULL &&
            strcmp(choices[i].host, ask->specific_host) == 0) {
            return (int)i;
        }
    }
    return -1;
}

int worker_policy_pick(enum worker_policy policy, const struct worker_choice *choices, size_t count,
                       const struct worker_query *ask)
{
    int picked = -1;

    switch (policy) {
    case WORKER_POLICY_LOCAL_FIRST:
        return pick_nearest(choices, count, ask, fits);
    case WORKER_POLICY_LOCAL_FIRST_AVOID_EVICTION:
        picked = pick_nearest(choices, count, ask, has_free);
        return picked >= 0 ? picked : pick_nearest(choices, count, ask, fits);
    case WORKER_POLICY_MOST_AVAILABLE:
        return pick_most_available(choices, count, ask);
    case WORKER_POLICY_ROUND_ROBIN:
        return pick_round_robin(choices, count, ask);
    case WORKER_POLICY_SPECIFIC_HOST:
        return pick_host(choices, count, ask);
    case WORKER_POLICY_DETERMINISTIC_HASH:
        return pick_hash(choices, count, ask);
    case WORKER_POLICY_CAPACITY_HASH:
        return pick_weighted(choices, count, ask, ask->block_id);
    case WORKER_POLICY_CAPACITY_RANDOM:
        /* Stable for one client and block, but different between clients. */
        return pick_weighted(choices, count, ask, ask->block_id ^ ask->salt);
    }
    return picked;
}
