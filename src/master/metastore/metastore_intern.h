/* Interned strings that many inodes share, each identified by a small number: (owner, group, mode)
 * triples and fingerprint heads. Entries are never freed; there are few, whatever the number of
 * inodes.
 *
 * Thread: as the metastore. */
#ifndef ALX_MASTER_METASTORE_INTERN_H
#define ALX_MASTER_METASTORE_INTERN_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/map.h"

#define INTERN_MAX (1u << 24)

struct intern {
    struct map map; /* text -> the entry's memory */
    char **entries; /* number -> text, NUL-terminated */
    uint32_t count;
    size_t capacity;
    uint64_t bytes; /* memory held */
};

void intern_deinit(struct intern *intern); /* a zeroed table is empty */
/* Intern @text, which may contain NULs, and return its number. */
uint32_t intern_put(struct intern *intern, const char *text, size_t bytes);
static inline const char *intern_at(const struct intern *intern, uint32_t number)
{
    return intern->entries[number];
}

#endif
