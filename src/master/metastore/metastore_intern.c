#include "master/metastore/metastore_intern.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/assert.h"

struct intern_entry {
    uint32_t number;
    char text[];
};

void intern_deinit(struct intern *intern)
{
    for (uint32_t i = 0; i < intern->count; i++) {
        free(intern->entries[i] - offsetof(struct intern_entry, text));
    }
    free(intern->entries);
    map_deinit(&intern->map);
    *intern = (struct intern){0};
}

uint32_t intern_put(struct intern *intern, const char *text, size_t bytes)
{
    struct intern_entry *entry = map_get_text(&intern->map, text, bytes);
    bool kept;

    if (entry != NULL) {
        return entry->number;
    }
    kept = ARRAY_RESERVE(intern->entries, intern->capacity, intern->count + 1);
    ALX_ASSERT(kept && intern->count < INTERN_MAX);
    entry = malloc(sizeof(*entry) + bytes + 1);
    ALX_ASSERT(entry != NULL);
    entry->number = intern->count;
    memcpy(entry->text, text, bytes);
    entry->text[bytes] = '\0';
    kept = map_put_text(&intern->map, entry->text, bytes, entry);
    ALX_ASSERT(kept);
    intern->bytes +=
        sizeof(*entry) + bytes + 1 + sizeof(*intern->entries) + 2 * sizeof(struct map_slot);
    intern->entries[intern->count] = entry->text;
    return intern->count++;
}
