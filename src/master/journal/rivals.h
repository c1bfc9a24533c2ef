/* Split-brain resolution between rival clusters. They arise when a former single master is given
 * the others' configuration, or when masters that `alluxio raft rescue` abandoned come back. Each
 * cluster has changes that the other lacks, so one of them gives way: it serves no requests until
 * it is formatted. Both decide from the same two claims and reach the same result. */
#ifndef ALX_MASTER_RIVALS_H
#define ALX_MASTER_RIVALS_H

#include <stdbool.h>
#include <stdint.h>

#define CLUSTER_ID_BYTES 37u /* a UUID and its NUL */
#define CLUSTER_REPLACES_MAX 16u
#define CLUSTER_REPLACES_BYTES (CLUSTER_REPLACES_MAX * CLUSTER_ID_BYTES)

/* A master's description of the cluster that its journal belongs to. */
struct cluster_claim {
    const char *id;
    const char *replaces; /* comma-separated ids of the clusters it superseded */
    bool joined;          /* false: the journal is fresh and has no cluster yet */
    bool loading;         /* the fields below are not known yet */
    bool led;             /* it is the leader, or in contact with one */
    bool was_led;         /* local only: it has had a leader since it started */
    bool served;          /* its cluster has had a leader for a while: it is in use */
    uint32_t voters;      /* 0: it has given way, or unknown */
    uint64_t length;      /* single master: log length at startup; else 0 */
};

/* Return true if @mine must give way to @other. */
bool cluster_gives_way(const struct cluster_claim *mine, const struct cluster_claim *other);
/* Return true if @mine may have to give way soon, because @other is loading or may elect a leader.
 * A single master waits for the outcome. */
bool cluster_may_give_way(const struct cluster_claim *mine, const struct cluster_claim *other);

/* Return true if @replaces contains @id, which may be malformed. */
bool cluster_has_replaced(const char *replaces, const char *id);
/* Add @id to @replaces, dropping the oldest id if it is full. */
void cluster_add_replaced(char replaces[CLUSTER_REPLACES_BYTES], const char *id);

#endif
