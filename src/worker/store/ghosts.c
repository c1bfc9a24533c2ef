#include "worker/store/ghosts.h"

#include <stdlib.h>

#define BUCKET_SLOTS 8u /* slots per bucket: one CPU cache line */

struct ghost {
    uint32_t key; /* 0: free */
    uint32_t sequence;
};

void ghosts_deinit(struct ghosts *ghosts)
{
    free(ghosts->table);
    *ghosts = (struct ghosts){0};
}

static uint32_t ghost_age(const struct ghosts *ghosts, const struct ghost *ghost)
{
    return ghost->key == 0 ? UINT32_MAX : ghosts->sequence - ghost->sequence;
}

/* Return the slot of @key, or else the oldest slot in its bucket. */
static struct ghost *find_slot(const struct ghosts *ghosts, uint32_t key)
{
    struct ghost *first = &ghosts->table[key & (ghosts->capacity - BUCKET_SLOTS)];
    struct ghost *oldest = first;

    for (struct ghost *at = first; at < first + BUCKET_SLOTS; at++) {
        if (at->key == key) {
            return at;
        }
        oldest = ghost_age(ghosts, at) > ghost_age(ghosts, oldest) ? at : oldest;
    }
    return oldest;
}

static void grow_table(struct ghosts *ghosts)
{
    struct ghosts larger = {.capacity = ghosts->capacity == 0 ? BUCKET_SLOTS : 2 * ghosts->capacity,
                            .sequence = ghosts->sequence};

    larger.table = calloc(larger.capacity, sizeof(*larger.table));
    if (larger.table == NULL) {
        return;
    }
    for (uint32_t i = 0; i < ghosts->capacity; i++) {
        if (ghosts->table[i].key != 0) {
            *find_slot(&larger, ghosts->table[i].key) = ghosts->table[i];
        }
    }
    free(ghosts->table);
    *ghosts = larger;
}

void ghosts_add(struct ghosts *ghosts, uint32_t key, uint64_t length)
{
    if (ghosts->capacity < length && ghosts->capacity < GHOSTS_MAX) {
        grow_table(ghosts);
    }
    if (ghosts->table != NULL) {
        struct ghost *ghost = find_slot(ghosts, key);

        *ghost = (struct ghost){.key = key, .sequence = ++ghosts->sequence};
    }
}

bool ghosts_take(struct ghosts *ghosts, uint32_t key, uint64_t length)
{
    struct ghost *ghost = ghosts->table != NULL ? find_slot(ghosts, key) : NULL;

    if (ghost == NULL || ghost->key != key) {
        return false;
    }
    ghost->key = 0;
    return ghosts->sequence - ghost->sequence < length;
}
