#include "master/metastore/inode_radix.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/ids.h"

struct radix_node {
    void *child[RADIX_NODE_SLOTS];   /* nodes, or leaves on the lowest level */
    uint16_t used[RADIX_NODE_SLOTS]; /* lowest level: slots in use in each leaf */
    uint32_t count;                  /* children that exist */
};

static unsigned slot_of(uint64_t container, unsigned level)
{
    return (unsigned)(container >> (RADIX_LEAF_BITS + RADIX_NODE_BITS * level)) &
           (RADIX_NODE_SLOTS - 1);
}

void radix_init(struct radix *radix, size_t leaf_bytes)
{
    *radix = (struct radix){.leaf_bytes = leaf_bytes};
}

static void node_free(struct radix_node *node, unsigned level)
{
    if (node == NULL) {
        return;
    }
    for (unsigned i = 0; i < RADIX_NODE_SLOTS; i++) {
        if (level > 0) {
            node_free(node->child[i], level - 1);
        } else {
            free(node->child[i]);
        }
    }
    free(node);
}

void radix_deinit(struct radix *radix)
{
    node_free(radix->root, RADIX_LEVELS - 1);
    radix->root = NULL;
    radix->bytes = 0;
}

void *radix_leaf(const struct radix *radix, uint64_t container)
{
    const struct radix_node *node = radix->root;

    if (container > ID_CONTAINER_MAX) {
        return NULL;
    }
    for (unsigned level = RADIX_LEVELS - 1; node != NULL && level > 0; level--) {
        node = node->child[slot_of(container, level)];
    }
    return node == NULL ? NULL : node->child[slot_of(container, 0)];
}

/* Allocate or abort. If applying a change could fail for memory, the masters would diverge. */
static void *must_calloc(struct radix *radix, size_t bytes)
{
    void *memory = calloc(1, bytes);

    ALX_ASSERT(memory != NULL);
    radix->bytes += bytes;
    return memory;
}

void *radix_use(struct radix *radix, uint64_t container, unsigned count)
{
    struct radix_node *node;
    unsigned slot = slot_of(container, 0);

    ALX_ASSERT(container <= ID_CONTAINER_MAX);
    if (radix->root == NULL) {
        radix->root = must_calloc(radix, sizeof(*node));
    }
    node = radix->root;
    for (unsigned level = RADIX_LEVELS - 1; level > 0; level--) {
        void **child = &node->child[slot_of(container, level)];

        if (*child == NULL) {
            *child = must_calloc(radix, sizeof(*node));
            node->count++;
        }
        node = *child;
    }
    if (node->child[slot] == NULL) {
        node->child[slot] = must_calloc(radix, radix->leaf_bytes);
        node->count++;
    }
    node->used[slot] = (uint16_t)(node->used[slot] + count);
    return node->child[slot];
}

void radix_unuse(struct radix *radix, uint64_t container)
{
    struct radix_node *path[RADIX_LEVELS];
    struct radix_node *node = radix->root;
    unsigned slot = slot_of(container, 0);

    for (unsigned level = RADIX_LEVELS; level-- > 0;) {
        ALX_ASSERT(node != NULL);
        path[level] = node;
        node = level > 0 ? node->child[slot_of(container, level)] : NULL;
    }
    ALX_ASSERT(path[0]->used[slot] > 0);
    if (--path[0]->used[slot] > 0) {
        return;
    }
    free(path[0]->child[slot]);
    radix->bytes -= radix->leaf_bytes;
    path[0]->child[slot] = NULL;
    path[0]->count--;
    for (unsigned level = 0; path[level]->count == 0; level++) {
        free(path[level]);
        radix->bytes -= sizeof(struct radix_node);
        if (level == RADIX_LEVELS - 1) {
            radix->root = NULL;
            return;
        }
        path[level + 1]->child[slot_of(container, level + 1)] = NULL;
        path[level + 1]->count--;
    }
}

/* Return the first leaf below @node at or after @container. *@first is its first container. */
static void *next_below(const struct radix_node *node, unsigned level, uint64_t container,
                        uint64_t base, uint64_t *first)
{
    unsigned shift = RADIX_LEAF_BITS + RADIX_NODE_BITS * level;
    unsigned from = container > base ? (unsigned)((container - base) >> shift) : 0;

    for (unsigned i = from; i < RADIX_NODE_SLOTS; i++) {
        uint64_t child_base = base + ((uint64_t)i << shift);
        void *leaf = node->child[i];

        if (leaf != NULL && level > 0) {
            leaf = next_below(node->child[i], level - 1, container, child_base, first);
        } else if (leaf != NULL) {
            *first = child_base;
        }
        if (leaf != NULL) {
            return leaf;
        }
    }
    return NULL;
}

void *radix_next_leaf(const struct radix *radix, uint64_t container, uint64_t *out_first)
{
    if (radix->root == NULL || container > ID_CONTAINER_MAX) {
        return NULL;
    }
    return next_below(radix->root, RADIX_LEVELS - 1, container, 0, out_first);
}

void inode_set_init(struct inode_set *set)
{
    radix_init(&set->radix, RADIX_LEAF_SLOTS / 8);
    set->count = 0;
}

void inode_set_deinit(struct inode_set *set)
{
    radix_deinit(&set->radix);
    set->count = 0;
}

static uint64_t *set_word(void *leaf, uint64_t container)
{
    return (uint64_t *)leaf + (container % RADIX_LEAF_SLOTS) / 64;
}

bool inode_set_has(const struct inode_set *set, uint64_t container)
{
    void *leaf = radix_leaf(&set->radix, container);

    return leaf != NULL && (*set_word(leaf, container) >> (container % 64) & 1) != 0;
}

void inode_set_add(struct inode_set *set, uint64_t container)
{
    if (!inode_set_has(set, container)) {
        *set_word(radix_use(&set->radix, container, 1), container) |= 1ull << (container % 64);
        set->count++;
    }
}

void inode_set_remove(struct inode_set *set, uint64_t container)
{
    if (inode_set_has(set, container)) {
        *set_word(radix_leaf(&set->radix, container), container) &= ~(1ull << (container % 64));
        radix_unuse(&set->radix, container);
        set->count--;
    }
}

void inode_set_load_leaf(struct inode_set *set, uint64_t container, const void *leaf)
{
    uint64_t words[INODE_SET_LEAF_BYTES / sizeof(uint64_t)];
    unsigned count = 0;

    memcpy(words, leaf, sizeof(words));
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        count += (unsigned)__builtin_popcountll(words[i]);
    }
    if (count > 0) {
        memcpy(radix_use(&set->radix, container, count), words, sizeof(words));
        set->count += count;
    }
}

bool inode_set_next(const struct inode_set *set, uint64_t container, uint64_t *out)
{
    uint64_t first = 0;
    uint64_t *leaf;

    while ((leaf = radix_next_leaf(&set->radix, container, &first)) != NULL) {
        uint64_t at = container > first ? container : first;

        while (at < first + RADIX_LEAF_SLOTS) {
            uint64_t word = *set_word(leaf, at) >> (at % 64);

            if (word != 0) {
                *out = at + (uint64_t)__builtin_ctzll(word);
                return true;
            }
            at = (at | 63) + 1;
        }
        container = first + RADIX_LEAF_SLOTS;
    }
    return false;
}
