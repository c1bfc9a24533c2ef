/* Alluxio's location policies, as pure functions over a list of workers. */
#ifndef ALX_CLIENT_WORKER_POLICY_H
#define ALX_CLIENT_WORKER_POLICY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum worker_policy {
    WORKER_POLICY_LOCAL_FIRST,
    WORKER_POLICY_LOCAL_FIRST_AVOID_EVICTION,
    WORKER_POLICY_MOST_AVAILABLE,
    WORKER_POLICY_ROUND_ROBIN,
    WORKER_POLICY_SPECIFIC_HOST,
    WORKER_POLICY_DETERMINISTIC_HASH,
    WORKER_POLICY_CAPACITY_HASH,
    WORKER_POLICY_CAPACITY_RANDOM,
};

/* Return the policy for a name from conf_class(). */
enum worker_policy worker_policy_parse(const char *name);

#define WORKER_NEAR_LOCAL 0
#define WORKER_NEAR_RACK 1
#define WORKER_NEAR_FAR 2

struct worker_choice {
    const char *host; /* borrowed; with @port, the sort key that hash policies need */
    uint16_t port;
    uint64_t capacity_bytes, used_bytes;
    int nearness;  /* WORKER_NEAR_* */
    bool excluded; /* failed recently, or already tried */
};

struct worker; /* opaque here */

struct worker_query {
    uint64_t block_id;
    uint64_t need_bytes;         /* the worker's capacity must be at least this */
    const struct worker *except; /* not this worker; the caller applies it */
    struct worker *wanted;       /* try this worker first; the caller applies it */
    uint64_t reserved_bytes;     /* AVOID_EVICTION: space to leave free */
    const char *specific_host;   /* SPECIFIC_HOST */
    unsigned shards;             /* DETERMINISTIC_HASH: candidates per block, at least 1 */
    uint64_t turn;               /* ROUND_ROBIN: request counter; also the random seed */
    unsigned taken_max;          /* ROUND_ROBIN: use only this many workers; 0: all */
    uint64_t salt;               /* CAPACITY_RANDOM: per client */
};

/* Return the index of the chosen worker, or -1 if none fits. @choices must be sorted by host and
 * port, so that all clients agree. */
int worker_policy_pick(enum worker_policy policy, const struct worker_choice *choices, size_t count,
                       const struct worker_query *ask);

#endif
