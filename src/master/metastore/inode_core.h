/* The part of an inode's record that all metastores have alike: lengths, times and flags in 28
 * bytes. It lies on the disks of ROCKS metastores as it is in memory: bits keep their meaning. */
#ifndef ALX_MASTER_INODE_CORE_H
#define ALX_MASTER_INODE_CORE_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/limits.h"
#include "master/metastore/inode.h"

enum {
    CORE_DIRECTORY = 1 << 0,
    CORE_COMPLETED = 1 << 1,
    CORE_PINNED = 1 << 2,
    CORE_MOUNT_POINT = 1 << 3,
    CORE_CHILDREN_LOADED = 1 << 4,
    CORE_PERSISTENCE_SHIFT = 5, /* two bits */
    CORE_FINGERPRINT = 1 << 7,
    CORE_OPT_ATTRS = 1 << 8,
    CORE_OPT_ATTRS_OUTSIDE = 1 << 9, /* the heap's: of a rare that lies elsewhere */
    CORE_TTL = 1 << 10,
    CORE_REPLICATION = 1 << 11,
    CORE_BLOCK_ODD = 1 << 12, /* the block size is no power of two: the record has it */
    CORE_LINK = 1 << 13,
    CORE_RESTS = 1 << 14,  /* times are not whole ms: RESTS_BYTES of the record say what is left */
    CORE_CHANGE = 1 << 15, /* not modified last, but changed otherwise: CHANGE_BYTES say when */
    /* That it was made here is said by a bit that means nothing else of its kind. */
    CORE_DIRECTORY_WRITTEN = CORE_LINK,
    CORE_FILE_WRITTEN = CORE_CHILDREN_LOADED,
};

#define CORE_LENGTH_BITS 50 /* the rest of the word is the block size's exponent + 1 */
#define CORE_LENGTH_MASK ((1ull << CORE_LENGTH_BITS) - 1)
static_assert(LIMIT_FILE_BYTES - 1 <= CORE_LENGTH_MASK, "a length fits its bits");
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "records on disk are little-endian");

struct inode_core {
    uint64_t length; /* bytes; of a directory: children; of an incomplete file: blocks given out */
    uint16_t flags;
    uint8_t creation_ms[6];
    uint8_t modification_ms[6];
    uint8_t access_ms[6];
} __attribute__((packed));
static_assert(sizeof(struct inode_core) == 28, "what records are counted by");

/* What follows in a record that needs it. Most do not, and each 8 bytes count. */
#define RESTS_BYTES 5u  /* ns beyond the ms: of the modification 20 bits, of the access 20 */
#define CHANGE_BYTES 5u /* ms since the creation, up to 34 years */
#define TIMES_BYTES_MAX (RESTS_BYTES + CHANGE_BYTES)

static inline size_t inode_core_times_bytes(unsigned flags)
{
    return ((flags & CORE_RESTS) != 0 ? RESTS_BYTES : 0u) +
           ((flags & CORE_CHANGE) != 0 ? CHANGE_BYTES : 0u);
}

/* The record has to hold such a block size itself. */
static inline bool inode_core_is_odd(uint64_t block_bytes)
{
    return (block_bytes & (block_bytes - 1)) != 0; /* 0 and powers of two are not */
}

/* CORE_RESTS and CORE_CHANGE, where it needs them. */
unsigned inode_core_times_flags(const struct inode_view *inode);
/* @children: of a directory; not read for a file. @times: inode_core_times_bytes() of its flags are
 * written there. */
void inode_core_write(struct inode_core *core, uint8_t *times, const struct inode_view *inode,
                      uint64_t children);
/* Sets what it holds and leaves the rest of @out zero; block_bytes and block_count of a
 * CORE_BLOCK_ODD come with inode_core_set_block_bytes(). */
void inode_core_read(const struct inode_core *core, const uint8_t *times, struct inode_view *out);
void inode_core_set_block_bytes(struct inode_view *inode, uint64_t block_bytes);

/* It was modified at @now_ms. */
void inode_core_touch(struct inode_core *core, uint8_t *times, int64_t now_ms);

#endif
