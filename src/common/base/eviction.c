#include "common/base/eviction.h"

#include <strings.h>

static const char *const names[POLICY_KINDS] = {
    [POLICY_AUTO] = "auto", [POLICY_EPOCH] = "epoch", [POLICY_S3FIFO] = "s3fifo",
    [POLICY_LRU] = "lru",   [POLICY_LRFU] = "lrfu",
};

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
