/* Intrusive hash set for millions of structs, keyed by an embedded 64-bit id. It needs half the
 * memory of a map (map.h): a slot holds only the id's address and a few hash bits. Use
 * container_of() to get the struct. Members are borrowed, and their ids must not change. Thread:
 * one at a time; the owner locks. */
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
/* Add @member, whose id must not be in the set. Returns false, with the set unchanged, if out of
 * memory. */
ALX_MUST_USE bool id_set_add(struct id_set *set, uint64_t *member);
/* Replace the member that has the same id. */
void id_set_replace(struct id_set *set, uint64_t *member);
/* A no-op when absent. */
void id_set_remove(struct id_set *set, uint64_t id);

/* Iterate, starting with *cursor = 0. Returns NULL at the end. Only id_set_replace() may modify the
 * set during iteration. */
uint64_t *id_set_next(const struct id_set *set, size_t *cursor);

#endif
