/* Encoding of the index record of one cached file. Pure. Decoding validates the size, magic,
 * version, checksum and every number. */
#ifndef ALX_WORKER_RECORD_H
#define ALX_WORKER_RECORD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/status.h"

/* 16 TiB in pages of 1 MiB: a larger file is served without caching. */
#define RECORD_PAGES_MAX (1u << 24)

/* The version of the UFS file that was cached. It omits the path because the cache is keyed by file
 * id, which survives a rename. */
struct record_identity {
    bool known; /* false: written here, no UFS copy was seen */
    int64_t mount_id;
    int64_t mtime_ms;
    uint64_t content_hash; /* hash_bytes() of the UFS driver's content hash */
};

struct record {
    uint64_t version; /* in the cache file's name */
    uint64_t length_bytes;
    bool length_exact; /* false: written here by blocks, so it may be longer */
    bool undivided;    /* charged by disk usage, not by pages */
    bool doubled;      /* another worker also has it */
    uint64_t block_size_bytes;
    uint32_t page_bytes;
    struct record_identity identity;
    uint32_t page_count;
    const uint8_t *present; /* bitmap of present pages, least significant bit first */
    const uint32_t *crcs;   /* one per page; not stored for absent pages */
};

/* Append @record to @out. Return false if out of memory. */
ALX_MUST_USE bool record_encode(const struct record *record, struct buf *out);

/* Decode a record. @storage receives the bitmap and checksums that @out points to. DATA_LOSS:
 * damaged record or unknown version. RESOURCE_EXHAUSTED: out of memory. */
ALX_MUST_USE enum alx_code record_decode(const uint8_t *data, size_t bytes, struct buf *storage,
                                         struct record *out, struct alx_error *err);

/* Bytes of a bitmap of @page_count pages. */
static inline size_t record_bitmap_bytes(uint32_t page_count)
{
    return (page_count + 7u) / 8u;
}

#endif
