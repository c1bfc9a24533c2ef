/* The part of an inode record common to all metastores: lengths, times and flags in 28 bytes. ROCKS
 * metastores write it to disk as is, so the bits must keep their meaning. */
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
    CORE_OPT_ATTRS_OUTSIDE = 1 << 9, /* heap only: optional attributes are out of line */
    CORE_TTL = 1 << 10,
    CORE_REPLICATION = 1 << 11,
    CORE_BLOCK_ODD = 1 << 12, /* the block size is not a power of two and is stored in the record */
    CORE_LINK = 1 << 13,
    CORE_SUB_MS = 1 << 14, /* the record has SUB_MS_BYTES of sub-millisecond times */
    CORE_CHANGE = 1 << 15, /* ctime differs from mtime: the record has CHANGE_BYTES */
    /* The "written" flag reuses a bit that the inode type does not otherwise need. */
    CORE_DIRECTORY_WRITTEN = CORE_LINK,
    CORE_FILE_WRITTEN = CORE_CHILDREN_LOADED,
};

#define CORE_LENGTH_BITS 50 /* the rest of the word is the block size's exponent + 1 */
#define CORE_LENGTH_MASK ((1ull << CORE_LENGTH_BITS) - 1)
static_assert(LIMIT_FILE_BYTES - 1 <= CORE_LENGTH_MASK, "a length fits its bits");
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "records on disk are little-endian");

struct inode_core {
    uint64_t length; /* bytes; directory: children; incomplete file: allocated blocks */
    uint16_t flags;
    uint8_t creation_ms[6];
    uint8_t modification_ms[6];
    uint8_t access_ms[6];
} __attribute__((packed));
static_assert(sizeof(struct inode_core) == 28, "record sizes depend on this");

/* Optional time fields. Most records omit them, and every 8 bytes count. */
#define SUB_MS_BYTES 5u /* sub-millisecond ns: 20 bits each for mtime and atime */
#define CHANGE_BYTES 5u /* ms since creation, up to 34 years */
#define TIMES_BYTES_MAX (SUB_MS_BYTES + CHANGE_BYTES)

static inline size_t inode_core_times_bytes(unsigned flags)
{
    return ((flags & CORE_SUB_MS) != 0 ? SUB_MS_BYTES : 0u) +
           ((flags & CORE_CHANGE) != 0 ? CHANGE_BYTES : 0u);
}

/* Return true if the record must store this block size explicitly. */
static inline bool inode_core_is_odd(uint64_t block_bytes)
{
    return (block_bytes & (block_bytes - 1)) != 0; /* false for 0 and powers of two */
}

/* Return CORE_SUB_MS and CORE_CHANGE as @inode needs them. */
unsigned inode_core_times_flags(const struct inode_view *inode);
/* Pack @inode. @children applies to directories. Writes inode_core_times_bytes() to @times. */
void inode_core_write(struct inode_core *core, uint8_t *times, const struct inode_view *inode,
                      uint64_t children);
/* Unpack @core and zero the rest of @out. With CORE_BLOCK_ODD, the caller sets block_bytes and
 * block_count with inode_core_set_block_bytes(). */
void inode_core_read(const struct inode_core *core, const uint8_t *times, struct inode_view *out);
void inode_core_set_block_bytes(struct inode_view *inode, uint64_t block_bytes);

/* Set the modification time. */
void inode_core_touch(struct inode_core *core, uint8_t *times, int64_t now_ms);

#endif
