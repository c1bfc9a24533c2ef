/* Millions of structs, found by a 64-bit id that each has in itself. It takes half the memory of a map (map.h): a slot
 * has only the address of the id, and some bits of its hash. container_of() gives the struct.
 * Members are borrowed, and their ids stay as they are. Thread: one at a time; the owner locks. */
#ifndef ALX_BASE_ID_SET_H
#define ALX_BASE_ID_SET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

/* A zeroed one is empty. */
struct id_set {
    uintptr_t *slots; /* private */
    size_t capacity;  /* a power of two, or 0 */
    size_t count;
};

void id_set_deinit(struct id_set *set);

/* NULL when absent. */
uint64_t *id_set_get(const struct id_set *set, uint64_t id);
/* No member has its id. False when memory runs out: the set is unchanged then. */
ALX_MUST_USE bool id_set_add(struct id_set *set, uint64_t *member);
/* Takes the place of the member that has its id. */
void id_set_replace(struct id_set *set, uint64_t *member);
/* A no-op when absent. */
void id_set_remove(struct id_set *set, uint64_t id);

/* Start with *cursor = 0; NULL at the end. Meanwhile members may only be replaced. */
uint64_t *id_set_next(const struct id_set *set, size_t *cursor);

#endif
