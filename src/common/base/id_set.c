/* Open addressing with linear probing, as in map.c. Comparing an id reads its struct, which usually
 * misses the CPU cache. To avoid that, the low bits of a slot (always 0 in an id's address) hold
 * the top bits of the hash. */
#include "common/base/id_set.h"

#include <stdlib.h>

#include "common/base/assert.h"
#include "common/base/map.h"

#define CAPACITY_MIN 16u
#define PREFETCH_SLOTS 32u /* prefetch distance while rehashing, in slots */
#define MARK_BITS ((uintptr_t) _Alignof(uint64_t) - 1)

static uint64_t *member_of(uintptr_t slot)
{
    return (uint64_t *)(slot & ~MARK_BITS);
}

static uintptr_t mark_of(uint64_t hash)
{
    return (uintptr_t)(hash >> 56) & MARK_BITS;
}

/* Return the slot that holds @id, or the free slot where it would go. */
static uintptr_t *find_slot(const struct id_set *set, uint64_t id)
{
    uint64_t hash = hash_u64(id);
    size_t mask = set->capacity - 1, at = hash & mask;

    while (set->slots[at] != 0 &&
           ((set->slots[at] & MARK_BITS) != mark_of(hash) || *member_of(set->slots[at]) != id)) {
        at = (at + 1) & mask;
    }
    return &set->slots[at];
}

static void put_member(struct id_set *set, uint64_t *member)
{
    *find_slot(set, *member) = (uintptr_t)member | mark_of(hash_u64(*member));
}

void id_set_deinit(struct id_set *set)
{
    free(set->slots);
    *set = (struct id_set){0};
}

uint64_t *id_set_get(const struct id_set *set, uint64_t id)
{
    return set->capacity == 0 ? NULL : member_of(*find_slot(set, id));
}

/* Grow the table to keep it at most 3/4 full, so that probes stay short. */
static bool grow_if_full(struct id_set *set)
{
    struct id_set grown = {.capacity = set->capacity == 0 ? CAPACITY_MIN : 2 * set->capacity,
                           .count = set->count};

    if ((set->count + 1) * 4 <= set->capacity * 3) {
        return true;
    }
    grown.slots = calloc(grown.capacity, sizeof(*grown.slots));
    if (grown.slots == NULL) {
        return false;
    }
    for (size_t i = 0; i < set->capacity; i++) {
        if (i + PREFETCH_SLOTS < set->capacity) {
            __builtin_prefetch(member_of(set->slots[i + PREFETCH_SLOTS])); /* NULL is harmless */
        }
        if (set->slots[i] != 0) {
            put_member(&grown, member_of(set->slots[i]));
        }
    }
    free(set->slots);
    *set = grown;
    return true;
}

bool id_set_add(struct id_set *set, uint64_t *member)
{
    if (!grow_if_full(set)) {
        return false;
    }
    put_member(set, member);
    set->count++;
    return true;
}

void id_set_replace(struct id_set *set, uint64_t *member)
{
    ALX_ASSERT(id_set_get(set, *member) != NULL);
    put_member(set, member);
}

/* Backward-shift deletion: no tombstones. */
void id_set_remove(struct id_set *set, uint64_t id)
{
    size_t mask = set->capacity - 1, hole;

    if (id_set_get(set, id) == NULL) {
        return;
    }
    hole = (size_t)(find_slot(set, id) - set->slots);
    for (size_t at = (hole + 1) & mask; set->slots[at] != 0; at = (at + 1) & mask) {
        size_t home = hash_u64(*member_of(set->slots[at])) & mask;

        if (((at - home) & mask) >= ((at - hole) & mask)) {
            set->slots[hole] = set->slots[at];
            hole = at;
        }
    }
    set->slots[hole] = 0;
    set->count--;
}

uint64_t *id_set_next(const struct id_set *set, size_t *cursor)
{
    while (*cursor < set->capacity) {
        uintptr_t slot = set->slots[(*cursor)++];

        if (slot != 0) {
            return member_of(slot);
        }
    }
    return NULL;
}
