/* The reader validates everything: its input comes from a disk or the network. */
#include "master/journal/disk/journal_entry.h"

#include <endian.h>
#include <string.h>

#include "alluxd/journal.pb-c.h"
#include "common/base/assert.h"
#include "common/base/crc32c.h"
#include "common/base/numbers.h"

#define MAGIC_FAMILY "AXJ"
#define MAGIC_VERSION '1'

void journal_entry_begin(struct journal_entry_writer *writer, uint8_t *entry)
{
    *writer = (struct journal_entry_writer){.entry = entry, .bytes = JOURNAL_ENTRY_HEAD_BYTES};
}

void journal_entry_add(struct journal_entry_writer *writer, const void *command, size_t bytes)
{
    ALX_ASSERT(bytes > 0 && bytes <= JOURNAL_COMMAND_BYTES_MAX);
    le32_put(writer->entry + writer->bytes, (uint32_t)bytes);
    memcpy(writer->entry + writer->bytes + JOURNAL_COMMAND_HEAD_BYTES, command, bytes);
    writer->bytes += JOURNAL_COMMAND_HEAD_BYTES + bytes;
    writer->count++;
}

size_t journal_entry_finish(struct journal_entry_writer *writer, uint64_t batch)
{
    size_t padded = journal_entry_padded(writer->bytes);
    uint8_t *entry = writer->entry;

    memset(entry + writer->bytes, 0, padded - writer->bytes);
    memcpy(entry, MAGIC_FAMILY, 3);
    entry[3] = MAGIC_VERSION;
    le32_put(entry + 8, (uint32_t)writer->bytes);
    le32_put(entry + 12, writer->count);
    batch = htole64(batch);
    memcpy(entry + 16, &batch, sizeof(batch));
    le32_put(entry + 4, crc32c(0, entry + 8, writer->bytes - 8));
    return padded;
}

/* Validate all lengths once, so that reading needs no checks. */
static bool lengths_fit(const struct journal_entry_reader *reader)
{
    const uint8_t *at = reader->at;

    for (uint32_t i = 0; i < reader->left; i++) {
        size_t left = (size_t)(reader->end - at);
        uint32_t bytes;

        if (left < JOURNAL_COMMAND_HEAD_BYTES) {
            return false;
        }
        bytes = le32_get(at);
        if (bytes == 0 || bytes > JOURNAL_COMMAND_BYTES_MAX ||
            bytes > left - JOURNAL_COMMAND_HEAD_BYTES) {
            return false;
        }
        at += JOURNAL_COMMAND_HEAD_BYTES + bytes;
    }
    return at == reader->end;
}

enum alx_code journal_entry_open(struct journal_entry_reader *reader, const void *data,
                                 size_t bytes, struct alx_error *err)
{
    const uint8_t *entry = data;
    size_t used;

    if (bytes < JOURNAL_ENTRY_HEAD_BYTES || bytes > LIMIT_JOURNAL_ENTRY_BYTES ||
        memcmp(entry, MAGIC_FAMILY, 3) != 0) {
        return alx_fail(err, ALX_DATA_LOSS, "a journal entry of %zu bytes does not begin like one",
                        bytes);
    }
    if (entry[3] != MAGIC_VERSION) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "a journal entry of version '%c', which this master cannot read: use the "
                        "release that wrote it",
                        entry[3] >= ' ' && entry[3] < 0x7F ? entry[3] : '?');
    }
    used = le32_get(entry + 8);
    if (used < JOURNAL_ENTRY_HEAD_BYTES || used > bytes || journal_entry_padded(used) != bytes) {
        return alx_fail(err, ALX_DATA_LOSS, "a journal entry of %zu bytes says it has %zu", bytes,
                        used);
    }
    for (size_t i = used; i < bytes; i++) {
        if (entry[i] != 0) {
            return alx_fail(err, ALX_DATA_LOSS, "a journal entry of %zu bytes has a wrong end",
                            bytes);
        }
    }
    if (crc32c(0, entry + 8, used - 8) != le32_get(entry + 4)) {
        return alx_fail(err, ALX_DATA_LOSS, "a journal entry of %zu bytes has a wrong checksum",
                        bytes);
    }
    reader->at = entry + JOURNAL_ENTRY_HEAD_BYTES;
    reader->end = entry + used;
    reader->left = le32_get(entry + 12);
    memcpy(&reader->batch, entry + 16, sizeof(reader->batch));
    reader->batch = le64toh(reader->batch);
    if (!lengths_fit(reader)) {
        return alx_fail(err, ALX_DATA_LOSS, "the commands of a journal entry do not fill it");
    }
    return ALX_OK;
}

bool journal_entry_next(struct journal_entry_reader *reader, const uint8_t **out_command,
                        size_t *out_bytes)
{
    if (reader->left == 0) {
        return false;
    }
    *out_bytes = le32_get(reader->at);
    *out_command = reader->at + JOURNAL_COMMAND_HEAD_BYTES;
    reader->at += JOURNAL_COMMAND_HEAD_BYTES + *out_bytes;
    reader->left--;
    return true;
}

/* Read a protobuf varint. Returns false if it is truncated. */
static bool get_varint(const uint8_t **at, const uint8_t *end, uint64_t *out)
{
    uint64_t value = 0;

    for (unsigned shift = 0; shift < 64 && *at < end; shift += 7) {
        uint8_t byte = *(*at)++;

        value |= (uint64_t)(byte & 0x7f) << shift;
        if ((byte & 0x80) == 0) {
            *out = value;
            return true;
        }
    }
    return false;
}

bool journal_command_grows(const uint8_t *command, size_t bytes)
{
    const uint8_t *at = command;
    const uint8_t *end = command + bytes;
    uint64_t tag, value;

    /* protobuf-c packs the scalars before the change, so this takes only a few steps. */
    while (get_varint(&at, end, &tag)) {
        switch (tag >> 3) {
        case ALLUXD__JOURNAL__COMMAND__CHANGE_CREATE_INODES:
        case ALLUXD__JOURNAL__COMMAND__CHANGE_MOUNT:
        case ALLUXD__JOURNAL__COMMAND__CHANGE_UPDATE_FROM_UFS:
            return true;
        default:
            break;
        }
        switch (tag & 7) {
        case 0: /* varint */
            if (!get_varint(&at, end, &value)) {
                return false;
            }
            break;
        case 1: /* 64 bit */
            if (end - at < 8) {
                return false;
            }
            at += 8;
            break;
        default: /* the change is the only length-delimited field */
            return false;
        }
    }
    return false;
}
