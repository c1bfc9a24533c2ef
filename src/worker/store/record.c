/* Layout, little-endian:
 *   0 magic u32, 4 checksum u32 (CRC32C of all that follows), 8 version u16, 10 flags u16,
 *   12 page_bytes u32, 16 length u64, 24 block_size u64, 32 mount_id i64, 40 mtime_ms i64,
 *   48 content_hash u64, 56 version in the file's name u64, 64 bitmap,
 *   then a u32 checksum for each present page. */
#include "worker/store/record.h"

#include <string.h>

#include "common/base/crc32c.h"
#include "common/base/limits.h"
#include "common/base/numbers.h"

#define MAGIC 0x31524341u /* "ACR1" */
#define VERSION 2u
#define HEADER_BYTES 64u
#define CHECKED_FROM 8u
#define FLAG_LENGTH_EXACT 1u
#define FLAG_IDENTITY 2u
#define FLAG_UNDIVIDED 4u
#define FLAG_DOUBLED 8u

static bool has_page(const uint8_t *bitmap, uint32_t page)
{
    return (bitmap[page / 8] >> (page % 8) & 1) != 0;
}

static uint32_t count_present(const uint8_t *bitmap, uint32_t page_count)
{
    uint32_t count = 0;

    for (uint32_t page = 0; page < page_count; page++) {
        count += has_page(bitmap, page);
    }
    return count;
}

bool record_encode(const struct record *record, struct buf *out)
{
    size_t bitmap_bytes = record_bitmap_bytes(record->page_count);
    uint32_t present_count = count_present(record->present, record->page_count);
    size_t total_bytes = HEADER_BYTES + bitmap_bytes + (size_t)present_count * 4;
    uint8_t *at;

    if (!buf_reserve(out, total_bytes)) {
        return false;
    }
    at = out->data + out->length_bytes;
    le32_put(at, MAGIC);
    le16_put(at + 8, VERSION);
    le16_put(at + 10, (uint16_t)((record->length_exact ? FLAG_LENGTH_EXACT : 0u) |
                                 (record->identity.known ? FLAG_IDENTITY : 0u) |
                                 (record->undivided ? FLAG_UNDIVIDED : 0u) |
                                 (record->doubled ? FLAG_DOUBLED : 0u)));
    le32_put(at + 12, record->page_bytes);
    le64_put(at + 16, record->length_bytes);
    le64_put(at + 24, record->block_size_bytes);
    le64_put(at + 32, (uint64_t)record->identity.mount_id);
    le64_put(at + 40, (uint64_t)record->identity.mtime_ms);
    le64_put(at + 48, record->identity.content_hash);
    le64_put(at + 56, record->version);
    memcpy(at + HEADER_BYTES, record->present, bitmap_bytes);
    uint8_t *crc_at = at + HEADER_BYTES + bitmap_bytes;
    for (uint32_t page = 0; page < record->page_count; page++) {
        if (has_page(record->present, page)) {
            le32_put(crc_at, record->crcs[page]);
            crc_at += 4;
        }
    }
    le32_put(at + 4, crc32c(0, at + CHECKED_FROM, total_bytes - CHECKED_FROM));
    out->length_bytes += total_bytes;
    return true;
}

enum alx_code record_decode(const uint8_t *data, size_t bytes, struct buf *storage,
                            struct record *out, struct alx_error *err)
{
    struct record record = {0};
    size_t bitmap_bytes;
    uint16_t flags;

    if (bytes < HEADER_BYTES || le32_get(data) != MAGIC ||
        le32_get(data + 4) != crc32c(0, data + CHECKED_FROM, bytes - CHECKED_FROM)) {
        return alx_fail(err, ALX_DATA_LOSS, "index record: cut short, or its checksum is wrong");
    }
    if (le16_get(data + 8) != VERSION) {
        return alx_fail(err, ALX_DATA_LOSS, "index record: version %u is not known here",
                        le16_get(data + 8));
    }
    flags = le16_get(data + 10);
    record.length_exact = (flags & FLAG_LENGTH_EXACT) != 0;
    record.undivided = (flags & FLAG_UNDIVIDED) != 0;
    record.doubled = (flags & FLAG_DOUBLED) != 0;
    record.page_bytes = le32_get(data + 12);
    record.length_bytes = le64_get(data + 16);
    record.block_size_bytes = le64_get(data + 24);
    record.identity = (struct record_identity){
        .known = (flags & FLAG_IDENTITY) != 0,
        .mount_id = (int64_t)le64_get(data + 32),
        .mtime_ms = (int64_t)le64_get(data + 40),
        .content_hash = le64_get(data + 48),
    };
    record.version = le64_get(data + 56);
    if (record.page_bytes == 0 || record.block_size_bytes == 0 ||
        record.block_size_bytes > LIMIT_BLOCK_BYTES || record.length_bytes > LIMIT_FILE_BYTES ||
        record.length_bytes > (uint64_t)record.page_bytes * RECORD_PAGES_MAX) {
        return alx_fail(err, ALX_DATA_LOSS, "index record: a number is out of its range");
    }
    record.page_count =
        (uint32_t)((record.length_bytes + record.page_bytes - 1) / record.page_bytes);
    bitmap_bytes = record_bitmap_bytes(record.page_count);
    if (bytes < HEADER_BYTES + bitmap_bytes ||
        bytes - HEADER_BYTES - bitmap_bytes !=
            (size_t)count_present(data + HEADER_BYTES, record.page_count) * 4) {
        return alx_fail(err, ALX_DATA_LOSS, "index record: the pages contradict its size");
    }
    /* The checksums come first because they need alignment. */
    buf_clear(storage);
    if (!buf_reserve(storage, (size_t)record.page_count * 4 + bitmap_bytes + 1)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "index record: out of memory");
    }
    uint32_t *crcs = (uint32_t *)(void *)storage->data;
    uint8_t *bitmap = storage->data + (size_t)record.page_count * 4;
    const uint8_t *crc_at = data + HEADER_BYTES + bitmap_bytes;
    memcpy(bitmap, data + HEADER_BYTES, bitmap_bytes);
    for (uint32_t page = 0; page < record.page_count; page++) {
        crcs[page] = 0;
        if (has_page(bitmap, page)) {
            crcs[page] = le32_get(crc_at);
            crc_at += 4;
        }
    }
    storage->length_bytes = (size_t)record.page_count * 4 + bitmap_bytes;
    record.present = bitmap;
    record.crcs = crcs;
    *out = record;
    return ALX_OK;
}
