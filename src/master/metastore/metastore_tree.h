/* A B+tree of record references, ordered by (parent, name). Keys are read from the records. A leaf
 * holds 126 4-byte references; appending in order fills leaves completely.
 *
 * Thread: as the metastore. */
#ifndef ALX_MASTER_METASTORE_TREE_H
#define ALX_MASTER_METASTORE_TREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "master/metastore/metastore_slab.h"

struct tree_key {
    uint64_t parent;
    const char *name;
    size_t name_bytes;
};

struct tree {
    struct slab_space *space;
    /* Return the key of a record. */
    void (*key_of)(const struct slab_space *space, uint32_t ref, struct tree_key *out);
    uint32_t root; /* 0: empty */
};

#define TREE_LEVELS_MAX 12

/* A position in the tree; valid until the next write. */
struct tree_cursor {
    uint32_t node[TREE_LEVELS_MAX];
    uint16_t index[TREE_LEVELS_MAX];
    unsigned levels; /* 0: at the end */
};

/* Return the record with @key, or 0. */
uint32_t tree_find(const struct tree *tree, const struct tree_key *key);
/* Insert a key that is not in the tree. */
void tree_insert(struct tree *tree, const struct tree_key *key, uint32_t ref);
/* Insert a record that sorts after all others, without a search. */
void tree_append(struct tree *tree, uint32_t ref);
/* Remove an existing key. The caller may free its record afterwards. */
void tree_remove(struct tree *tree, const struct tree_key *key);
/* Replace @old_ref by @new_ref under the same key. Both records must be readable. */
void tree_replace(struct tree *tree, const struct tree_key *key, uint32_t old_ref,
                  uint32_t new_ref);

/* Seek to the first record whose key is greater than @key (or equal, with @or_equal). */
void tree_seek(const struct tree *tree, const struct tree_key *key, bool or_equal,
               struct tree_cursor *out);
/* Return the record at the cursor and advance it. Returns 0 at the end. */
uint32_t tree_next(const struct tree *tree, struct tree_cursor *cursor);

#endif
