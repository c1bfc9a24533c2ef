/* Eviction policies, named as in alluxd.worker.cache.policy. No side effects. */
#ifndef ALX_BASE_EVICTION_H
#define ALX_BASE_EVICTION_H

#include <stdbool.h>
#include <stdint.h>

enum policy_kind { POLICY_AUTO, POLICY_EPOCH, POLICY_S3FIFO, POLICY_LRU, POLICY_LRFU };
#define POLICY_KINDS 5u

const char *policy_kind_name(enum policy_kind kind);
/* Look up a policy by name, ignoring case. Returns false if there is none. */
bool policy_kind_find(const char *name, enum policy_kind *out_kind);

/* The effective policy of a path, as reported in Worker.CachePolicyPerPath. Workers of other
 * releases send these numbers too. */
enum policy_state {
    POLICY_STATE_NONE = 0, /* the path is no longer tracked separately */
    POLICY_STATE_EPOCH = 1,
    POLICY_STATE_S3FIFO = 2,
    POLICY_STATE_LRU = 3,
    POLICY_STATE_LRFU = 4,
    POLICY_STATE_AUTO_EPOCH = 5,
    POLICY_STATE_AUTO_LRU = 6,
};

/* @keeps: auto currently behaves like epoch. */
enum policy_state policy_state_of(enum policy_kind kind, bool keeps);
struct policy_names {
    const char *set, *in_force; /* differ for auto; NULL if none or unknown */
};
struct policy_names policy_state_names(int64_t state);

#endif
