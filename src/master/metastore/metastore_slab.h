/* Slab allocator of the heap metastore. Pieces of 8 to SLAB_PIECE_MAX bytes are addressed by 32-bit
 * references, so an index costs four bytes per inode. One address range (SLAB_SPACE_BYTES) is
 * reserved and made accessible as it fills. Each slab holds pieces of one size. An empty slab's
 * memory is returned to the system at once.
 *
 * Thread: as the metastore. */
#ifndef ALX_MASTER_METASTORE_SLAB_H
#define ALX_MASTER_METASTORE_SLAB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

#define SLAB_UNIT_BYTES 8u
#define SLAB_PIECE_MAX 1024u
#define SLAB_SPACE_BYTES (1ull << 35) /* the range of a 32-bit unit number */

struct slab_space;

ALX_MUST_USE enum alx_code slab_space_new(struct slab_space **out, struct alx_error *err);
void slab_space_free(struct slab_space *space);

/* Allocate @bytes (1..SLAB_PIECE_MAX), not zeroed. Never returns 0. Aborts when the space is full,
 * so check slab_space_can_grow() before starting a change. */
uint32_t slab_alloc(struct slab_space *space, size_t bytes);
/* Free a piece. @bytes must round to the same size class as in slab_alloc(). */
void slab_release(struct slab_space *space, uint32_t ref, size_t bytes);

static inline bool slab_same_size(size_t a, size_t b)
{
    return (a + SLAB_UNIT_BYTES - 1) / SLAB_UNIT_BYTES ==
           (b + SLAB_UNIT_BYTES - 1) / SLAB_UNIT_BYTES;
}

/* First member of struct slab_space, so that slab_at() is one addition. */
struct slab_space_head {
    uint8_t *base;
};
static inline void *slab_at(const struct slab_space *space, uint32_t ref)
{
    return ((const struct slab_space_head *)(const void *)space)->base +
           (size_t)ref * SLAB_UNIT_BYTES;
}

/* Return true if there is space for many more pieces. */
bool slab_space_can_grow(const struct slab_space *space);
/* Return the memory in use. */
uint64_t slab_space_bytes(const struct slab_space *space);

#endif
