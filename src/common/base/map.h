/* Hash maps from a 64-bit number or a text to a pointer (open addressing).
 * Values are borrowed, never freed; keys of a text map are borrowed too and must live as long as
 * their entry (usually they lie inside the value). A value is never NULL.
 * Thread: one at a time; the owner locks. */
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
    struct map_text *texts; /* private: beside them; NULL while all keys are numbers */
    size_t capacity;        /* power of two, or 0 */
    size_t count;
};

/* A zeroed struct map is an empty one. */
void map_deinit(struct map *map);

/* NULL when absent. */
void *map_get(const struct map *map, uint64_t key);
/* Replaces an old value. False when memory runs out: the map is unchanged then. */
ALX_MUST_USE bool map_put(struct map *map, uint64_t key, void *value);
/* The value that was there, or NULL. */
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
