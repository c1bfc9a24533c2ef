/* Open-addressing hash map from a 64-bit number or a string to a non-NULL pointer. Values are
 * borrowed and never freed. String keys are borrowed too and must outlive their entry (usually they
 * are part of the value). Thread: one at a time; the owner locks. */
#ifndef ALX_BASE_MAP_H
#define ALX_BASE_MAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct map_slot {
    uint64_t key; /* the number, or the hash of the text */
    const char *text;
    size_t text_bytes;
    void *value;
};

struct map {
    struct map_pair *pairs; /* private */
    struct map_text *texts; /* private: parallel to @pairs; NULL while all keys are numbers */
    size_t capacity;        /* power of two, or 0 */
    size_t count;
};

/* A zeroed struct map is an empty one. */
void map_deinit(struct map *map);

/* NULL when absent. */
void *map_get(const struct map *map, uint64_t key);
/* Insert or replace. Returns false, with the map unchanged, if out of memory. */
ALX_MUST_USE bool map_put(struct map *map, uint64_t key, void *value);
/* Return the removed value, or NULL. */
void *map_remove(struct map *map, uint64_t key);

void *map_get_text(const struct map *map, const char *text, size_t bytes);
ALX_MUST_USE bool map_put_text(struct map *map, const char *text, size_t bytes, void *value);
void *map_remove_text(struct map *map, const char *text, size_t bytes);

/* Start with *cursor = 0; false at the end. The map must not change meanwhile. */
bool map_next(const struct map *map, size_t *cursor, struct map_slot *out_slot);

/* Well mixed hashes, the same on every machine (placement and sampling depend on them). */
uint64_t hash_u64(uint64_t key);
uint64_t hash_bytes(const void *data, size_t bytes);

#endif
