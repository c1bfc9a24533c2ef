/* Last-change times of keys, to detect stale replies: a reply may be stale if its request was sent
 * before the change. The table has a fixed size and keys share slots, so false positives are
 * possible, but a change is never missed. Thread: the owner locks. */
#ifndef ALX_BASE_CHANGES_H
#define ALX_BASE_CHANGES_H

#include <stdbool.h>
#include <stdint.h>

#define CHANGES_SLOTS 16384u /* a power of two */

struct changes { /* all zero: nothing has changed */
    uint64_t at_ns[CHANGES_SLOTS];
};

/* Record a change of the key with @hash. @now_ns must use the same clock as the requests. */
static inline void changes_note(struct changes *changes, uint64_t hash, uint64_t now_ns)
{
    changes->at_ns[hash % CHANGES_SLOTS] = now_ns;
}
static inline bool changes_since(const struct changes *changes, uint64_t hash, uint64_t asked_ns)
{
    return changes->at_ns[hash % CHANGES_SLOTS] > asked_ns;
}

#endif
