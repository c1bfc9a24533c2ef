#include "common/base/eviction.h"

#include <strings.h>

static const char *const names[POLICY_KINDS] = {
    [POLICY_AUTO] = "auto", [POLICY_EPOCH] = "epoch", [POLICY_S3FIFO] = "s3fifo",
    [POLICY_LRU] = "lru",   [POLICY_LRFU] = "lrfu",
};

static const struct {
    enum policy_kind set, in_force;
} states[] = {
    [POLICY_STATE_EPOCH] = {POLICY_EPOCH, POLICY_EPOCH},
    [POLICY_STATE_S3FIFO] = {POLICY_S3FIFO, POLICY_S3FIFO},
    [POLICY_STATE_LRU] = {POLICY_LRU, POLICY_LRU},
    [POLICY_STATE_LRFU] = {POLICY_LRFU, POLICY_LRFU},
    [POLICY_STATE_AUTO_EPOCH] = {POLICY_AUTO, POLICY_EPOCH},
    [POLICY_STATE_AUTO_LRU] = {POLICY_AUTO, POLICY_LRU},
};
#define STATES (sizeof(states) / sizeof(states[0]))

const char *policy_kind_name(enum policy_kind kind)
{
    return names[kind];
}

bool policy_kind_find(const char *name, enum policy_kind *out_kind)
{
    for (unsigned i = 0; i < POLICY_KINDS; i++) {
        if (strcasecmp(name, names[i]) == 0) {
            *out_kind = (enum policy_kind)i;
            return true;
        }
    }
    return false;
}

enum policy_state policy_state_of(enum policy_kind kind, bool keeps)
{
    enum policy_kind in_force = kind != POLICY_AUTO ? kind : keeps ? POLICY_EPOCH : POLICY_LRU;

    for (unsigned i = POLICY_STATE_NONE + 1; i < STATES; i++) {
        if (states[i].set == kind && states[i].in_force == in_force) {
            return (enum policy_state)i;
        }
    }
    return POLICY_STATE_NONE;
}

struct policy_names policy_state_names(int64_t state)
{
    if (state <= POLICY_STATE_NONE || state >= (int64_t)STATES) {
        return (struct policy_names){0};
    }
    return (struct policy_names){names[states[state].set], names[states[state].in_force]};
}
