/* A radix tree from containers (39 bits) to leaves of 512 containers, allocated and freed on
 * demand. It backs the index by id and the inode sets. Containers are allocated in increasing
 * order, so leaves are dense.
 *
 * Thread: one writer, or any number of readers. */
#ifndef ALX_MASTER_INODE_RADIX_H
#define ALX_MASTER_INODE_RADIX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define RADIX_LEAF_BITS 9
#define RADIX_LEAF_SLOTS (1u << RADIX_LEAF_BITS)
#define RADIX_NODE_BITS 10
#define RADIX_NODE_SLOTS (1u << RADIX_NODE_BITS)
#define RADIX_LEVELS 3 /* node levels: 3 x 10 + 9 = 39 bits */

struct radix_node;
struct radix {
    struct radix_node *root;
    size_t leaf_bytes;
    uint64_t bytes; /* memory held */
};

void radix_init(struct radix *radix, size_t leaf_bytes);
void radix_deinit(struct radix *radix);

/* Return the leaf that covers @container, or NULL. */
void *radix_leaf(const struct radix *radix, uint64_t container);
/* Return that leaf, creating it zeroed if needed, and add @count to its used slots. */
void *radix_use(struct radix *radix, uint64_t container, unsigned count);
/* Release one used slot. The last one frees the leaf. */
void radix_unuse(struct radix *radix, uint64_t container);
/* Return the first leaf that covers containers >= @container, or NULL. *@out_first is the leaf's
 * first container. */
void *radix_next_leaf(const struct radix *radix, uint64_t container, uint64_t *out_first);

/* A set of containers: one bit each. */
struct inode_set {
    struct radix radix;
    uint64_t count;
};
void inode_set_init(struct inode_set *set);
void inode_set_deinit(struct inode_set *set);
bool inode_set_has(const struct inode_set *set, uint64_t container);
/* Both are idempotent. */
void inode_set_add(struct inode_set *set, uint64_t container);
void inode_set_remove(struct inode_set *set, uint64_t container);
/* A leaf (radix_leaf()) is the bitmap of RADIX_LEAF_SLOTS containers. */
#define INODE_SET_LEAF_BYTES (RADIX_LEAF_SLOTS / 8)
/* Load such a bitmap into an empty leaf. */
void inode_set_load_leaf(struct inode_set *set, uint64_t container, const void *leaf);
/* Find the smallest member >= @container. Returns false if there is none. */
bool inode_set_next(const struct inode_set *set, uint64_t container, uint64_t *out);

#endif
