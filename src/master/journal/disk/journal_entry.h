/* A Raft log entry: commands that were committed together. Little-endian:
 *
 *   u32 magic "AXJ1" | u32 CRC32C of all that follows | u32 bytes of the entry without padding
 *   | u32 commands | u64 batch | commands: u32 bytes, packed alluxd.journal.Command
 *   | zeros up to a multiple of 8
 *
 * The magic's last digit is the version. */
#ifndef ALX_MASTER_JOURNAL_ENTRY_H
#define ALX_MASTER_JOURNAL_ENTRY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/limits.h"
#include "common/base/status.h"

#define JOURNAL_ENTRY_HEAD_BYTES 24u
#define JOURNAL_COMMAND_HEAD_BYTES 4u
/* Lets several commands share an entry, and keeps a large one from delaying others for long. */
#define JOURNAL_COMMAND_BYTES_MAX (LIMIT_JOURNAL_ENTRY_BYTES / 2)

/* Return an entry's size with padding. */
static inline size_t journal_entry_padded(size_t bytes)
{
    return (bytes + 7) & ~(size_t)7;
}

/* Builds an entry; the header is filled in last. @entry must hold
 * journal_entry_padded(JOURNAL_ENTRY_HEAD_BYTES + all commands with their headers). */
struct journal_entry_writer {
    uint8_t *entry;
    size_t bytes; /* so far */
    uint32_t count;
};
void journal_entry_begin(struct journal_entry_writer *writer, uint8_t *entry);
void journal_entry_add(struct journal_entry_writer *writer, const void *command, size_t bytes);
/* Return the padded length. @batch lets the proposing master recognise the entry. */
size_t journal_entry_finish(struct journal_entry_writer *writer, uint64_t batch);

struct journal_entry_reader {
    const uint8_t *at, *end;
    uint64_t batch;
    uint32_t left; /* commands */
};
/* Validate an entry. DATA_LOSS: wrong magic, lengths or checksum. FAILED_PRECONDITION: a newer
 * version. @data need not be aligned, and must outlive the reader. */
ALX_MUST_USE enum alx_code journal_entry_open(struct journal_entry_reader *reader, const void *data,
                                              size_t bytes, struct alx_error *err);
/* Get the next command; returns false after the last. journal_entry_open() checked the lengths. */
bool journal_entry_next(struct journal_entry_reader *reader, const uint8_t **out_command,
                        size_t *out_bytes);

/* Return true if the packed command creates inodes. Returns false if it is malformed. */
bool journal_command_grows(const uint8_t *command, size_t bytes);

#endif
