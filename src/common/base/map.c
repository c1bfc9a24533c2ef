#include "common/base/map.h"

#include <stdlib.h>
#include <string.h>

#define CAPACITY_MIN 16u

/* The finaliser of MurmurHash3 (public domain constants): every bit changes half of the others. */
uint64_t hash_u64(uint64_t key)
{
    key ^= key >> 33;
    key *= 0xff51afd7ed558ccdull;
    key ^= key >> 33;
    key *= 0xc4ceb9fe1a85ec53ull;
    key ^= key >> 33;
    return key;
}

uint64_t hash_bytes(const void *data, size_t bytes)
{
    const uint8_t *at = data;
    uint64_t hash = 0x9e3779b97f4a7c15ull ^ bytes;
    uint64_t word;

    for (; bytes >= 8; bytes -= 8, at += 8) {
        memcpy(&word, at, 8);
        hash = hash_u64(hash ^ word) + 0x9e3779b97f4a7c15ull;
    }
    word = 0;
    memcpy(&word, at, bytes);
    return hash_u64(hash ^ word);
}

struct map_pair {
    uint64_t key;
    void *value; /* NULL: free */
};

struct map_text {
    const char *text;
    size_t bytes;
};

#define NO_SLOT SIZE_MAX

void map_deinit(struct map *map)
{
    free(map->pairs);
    free(map->texts);
    *map = (struct map){0};
}

static struct map_slot slot_at(const struct map *map, size_t at)
{
    struct map_slot slot = {.key = map->pairs[at].key, .value = map->pairs[at].value};

    if (map->texts != NULL) {
        slot.text = map->texts[at].text;
        slot.text_bytes = map->texts[at].bytes;
    }
    return slot;
}

static void set_slot(struct map *map, size_t at, struct map_slot slot)
{
    map->pairs[at] = (struct map_pair){slot.key, slot.value};
    if (map->texts != NULL) {
        map->texts[at] = (struct map_text){slot.text, slot.text_bytes};
    }
}

static size_t home_of(const struct map *map, struct map_slot slot)
{
    return (slot.text != NULL ? slot.key : hash_u64(slot.key)) & (map->capacity - 1);
}

static bool same_text(struct map_slot slot, struct map_slot wanted)
{
    return (slot.text == NULL) == (wanted.text == NULL) && slot.text_bytes == wanted.text_bytes &&
           (wanted.text == NULL || memcmp(slot.text, wanted.text, wanted.text_bytes) == 0);
}

static size_t find_slot(const struct map *map, struct map_slot wanted)
{
    if (map->capacity == 0) {
        return NO_SLOT;
    }
    for (size_t i = home_of(map, wanted);; i = (i + 1) & (map->capacity - 1)) {
        if (map->pairs[i].value == NULL) {
            return NO_SLOT;
        }
        if (map->pairs[i].key == wanted.key && same_text(slot_at(map, i), wanted)) {
            return i;
        }
    }
}

static void *get_value(const struct map *map, struct map_slot wanted)
{
    size_t at = find_slot(map, wanted);

    return at != NO_SLOT ? map->pairs[at].value : NULL;
}

static void insert(struct map *map, struct map_slot entry)
{
    size_t i = home_of(map, entry);

    while (map->pairs[i].value != NULL) {
        i = (i + 1) & (map->capacity - 1);
    }
    set_slot(map, i, entry);
    map->count++;
}

/* Grow the table to keep it at most 3/4 full, so that linear probes stay short. */
static bool reserve_slot(struct map *map, bool for_text)
{
    bool full = (map->count + 1) * 4 > map->capacity * 3, texts = for_text || map->texts != NULL;
    struct map grown = {.capacity = map->capacity == 0 ? CAPACITY_MIN : map->capacity << full};

    if (!full && texts == (map->texts != NULL)) {
        return true;
    }
    grown.pairs = calloc(grown.capacity, sizeof(*grown.pairs));
    grown.texts = texts ? calloc(grown.capacity, sizeof(*grown.texts)) : NULL;
    if (grown.pairs == NULL || (texts && grown.texts == NULL)) {
        map_deinit(&grown);
        return false;
    }
    for (size_t i = 0; i < map->capacity; i++) {
        if (map->pairs[i].value != NULL) {
            insert(&grown, slot_at(map, i));
        }
    }
    map_deinit(map);
    *map = grown;
    return true;
}

static bool put_entry(struct map *map, struct map_slot entry)
{
    size_t at = find_slot(map, entry);

    if (at != NO_SLOT) {
        set_slot(map, at, entry);
        return true;
    }
    if (!reserve_slot(map, entry.text != NULL)) {
        return false;
    }
    insert(map, entry);
    return true;
}

/* Backward-shift deletion leaves no tombstones, so a long-lived map does not slow down. */
static void *remove_entry(struct map *map, struct map_slot wanted)
{
    size_t mask = map->capacity - 1, hole = find_slot(map, wanted);
    void *value;

    if (hole == NO_SLOT) {
        return NULL;
    }
    value = map->pairs[hole].value;
    for (size_t i = (hole + 1) & mask; map->pairs[i].value != NULL; i = (i + 1) & mask) {
        struct map_slot slot = slot_at(map, i);

        if (((i - home_of(map, slot)) & mask) >= ((i - hole) & mask)) {
            set_slot(map, hole, slot);
            hole = i;
        }
    }
    set_slot(map, hole, (struct map_slot){0});
    map->count--;
    return value;
}

static struct map_slot text_slot(const char *text, size_t bytes, void *value)
{
    return (struct map_slot){hash_bytes(text, bytes), text, bytes, value};
}

void *map_get(const struct map *map, uint64_t key)
{
    return get_value(map, (struct map_slot){.key = key});
}

bool map_put(struct map *map, uint64_t key, void *value)
{
    return put_entry(map, (struct map_slot){.key = key, .value = value});
}

void *map_remove(struct map *map, uint64_t key)
{
    return remove_entry(map, (struct map_slot){.key = key});
}

void *map_get_text(const struct map *map, const char *text, size_t bytes)
{
    return get_value(map, text_slot(text, bytes, NULL));
}

bool map_put_text(struct map *map, const char *text, size_t bytes, void *value)
{
    return put_entry(map, text_slot(text, bytes, value));
}

void *map_remove_text(struct map *map, const char *text, size_t bytes)
{
    return remove_entry(map, text_slot(text, bytes, NULL));
}

bool map_next(const struct map *map, size_t *cursor, struct map_slot *out_slot)
{
    for (; *cursor < map->capacity; (*cursor)++) {
        if (map->pairs[*cursor].value != NULL) {
            *out_slot = slot_at(map, (*cursor)++);
            return true;
        }
    }
    return false;
}
