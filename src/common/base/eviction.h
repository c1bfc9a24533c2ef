/* The policies of eviction, by the names that alluxd.worker.cache.policy has for them. Pure. */
#ifndef ALX_BASE_EVICTION_H
#define ALX_BASE_EVICTION_H

#include <stdbool.h>

enum policy_kind { POLICY_AUTO, POLICY_EPOCH, POLICY_S3FIFO, POLICY_LRU, POLICY_LRFU };
#define POLICY_KINDS 5u

const char *policy_kind_name(enum policy_kind kind);
/* In any case of letters. False: there is none of this name. */
bool policy_kind_find(const char *name, enum policy_kind *out_kind);

#endif
