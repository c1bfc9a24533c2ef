/* The format is libraft's (raft/uv.h, version 1): 8 bytes of version, then batches of
 *
 *   crc32 of the header u32 | crc32 of the data u32 |
 *   header: entry count u64, for each entry: term u64, type u8, 3 unused, bytes u32 |
 *   data of the entries, each padded to 8
 *
 * The rest of the file is zeros. The journal has one write in flight, so only the last batch can be
 * torn. */
#include "master/journal/disk/journal_segments.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/io.h"
#include "common/base/numbers.h"
#include "common/base/path.h"
#include "master/journal/disk/journal_files.h"

#define SEGMENT_VERSION 1u
#define PREAMBLE_BYTES 8u
#define SUMS_BYTES 8u
#define ENTRY_HEAD_BYTES 16u
#define ENTRIES_MAX 65536u           /* per batch; ours have one */
#define SEGMENT_BYTES_MAX (1u << 30) /* ours have 16 MiB */
#define SEGMENTS_MAX 64u             /* open ones; libraft preallocates two */
#define CRC_POLYNOMIAL 0x04c11db7u   /* IEEE 802.3, high bit first, as POSIX cksum */

static uint32_t crc_table[256];
static pthread_once_t crc_once = PTHREAD_ONCE_INIT;

static void crc_fill(void)
{
    for (uint32_t i = 0; i < 256; i++) {
        uint32_t crc = i << 24;

        for (unsigned bit = 0; bit < 8; bit++) {
            crc = (crc << 1) ^ ((crc & 0x80000000u) != 0 ? CRC_POLYNOMIAL : 0);
        }
        crc_table[i] = crc;
    }
}

static uint32_t crc32_raft(const uint8_t *data, size_t bytes)
{
    uint32_t crc = 0;

    for (size_t i = 0; i < bytes; i++) {
        crc = (crc << 8) ^ crc_table[((crc >> 24) ^ data[i]) & 0xff];
    }
    return crc;
}

static bool all_zero(const uint8_t *data, size_t bytes)
{
    return bytes == 0 || (data[0] == 0 && memcmp(data, data + 1, bytes - 1) == 0);
}

/* Return the size of the batch at @data, or 0 if it is invalid. */
static size_t batch_bytes(const uint8_t *data, size_t bytes)
{
    size_t header, body = 0;
    uint64_t count;

    if (bytes < SUMS_BYTES + 8) {
        return 0;
    }
    count = le64_get(data + SUMS_BYTES);
    if (count == 0 || count > ENTRIES_MAX) {
        return 0;
    }
    header = 8 + (size_t)count * ENTRY_HEAD_BYTES;
    if (header > bytes - SUMS_BYTES || le32_get(data) != crc32_raft(data + SUMS_BYTES, header)) {
        return 0;
    }
    for (size_t i = 0; i < count; i++) {
        size_t entry = le32_get(data + SUMS_BYTES + 8 + i * ENTRY_HEAD_BYTES + 12);

        body += (entry + 7) & ~(size_t)7;
    }
    if (body > bytes - SUMS_BYTES - header ||
        le32_get(data + 4) != crc32_raft(data + SUMS_BYTES + header, body)) {
        return 0;
    }
    return SUMS_BYTES + header + body;
}

enum journal_segment_state journal_segment_classify(const uint8_t *data, size_t bytes,
                                                    size_t *out_offset)
{
    size_t offset = PREAMBLE_BYTES;

    (void)pthread_once(&crc_once, crc_fill);
    *out_offset = 0;
    if (all_zero(data, bytes)) {
        return JOURNAL_SEGMENT_UNUSED;
    }
    if (bytes < PREAMBLE_BYTES || le64_get(data) != SEGMENT_VERSION) {
        offset = 0; /* the first write was torn, or the version was damaged */
    }
    while (offset != 0) {
        size_t batch = batch_bytes(data + offset, bytes - offset);

        if (batch == 0) {
            break;
        }
        offset += batch;
    }
    if (offset != 0 && all_zero(data + offset, bytes - offset)) {
        return JOURNAL_SEGMENT_WHOLE;
    }
    *out_offset = offset;
    /* Batches are aligned to 8 bytes. */
    for (size_t at = offset + 8; at < bytes; at += 8) {
        if (batch_bytes(data + at, bytes - at) != 0) {
            /* The first batch after a torn preamble belongs to the same write. */
            return offset == 0 && at == PREAMBLE_BYTES &&
                           all_zero(data + at + batch_bytes(data + at, bytes - at),
                                    bytes - at - batch_bytes(data + at, bytes - at))
                       ? JOURNAL_SEGMENT_TORN
                       : JOURNAL_SEGMENT_DAMAGED;
        }
    }
    return JOURNAL_SEGMENT_TORN;
}

/* Visit a batch's entries. Returns false if @visit does. */
static bool visit_batch(const uint8_t *data, journal_segment_fn visit, void *context)
{
    size_t count = (size_t)le64_get(data + SUMS_BYTES);
    const uint8_t *head = data + SUMS_BYTES + 8;
    const uint8_t *body = head + count * ENTRY_HEAD_BYTES;

    for (size_t i = 0; i < count; i++, head += ENTRY_HEAD_BYTES) {
        struct journal_segment_entry entry = {
            .term = le64_get(head), .type = head[8], .data = body, .bytes = le32_get(head + 12)};

        if (!visit(context, &entry)) {
            return false;
        }
        body += (entry.bytes + 7) & ~(size_t)7;
    }
    return true;
}

size_t journal_segment_walk(const uint8_t *data, size_t bytes, journal_segment_fn visit,
                            void *context)
{
    size_t offset = PREAMBLE_BYTES;
    size_t batch;

    (void)pthread_once(&crc_once, crc_fill);
    if (bytes < PREAMBLE_BYTES || le64_get(data) != SEGMENT_VERSION) {
        return 0;
    }
    while ((batch = batch_bytes(data + offset, bytes - offset)) != 0 &&
           visit_batch(data + offset, visit, context)) {
        offset += batch;
    }
    return offset;
}

struct segment {
    unsigned long long counter;
    enum journal_segment_state state;
    size_t offset;
};

static enum alx_code check_file(int folder, const char *name, struct segment *segment,
                                struct alx_error *err)
{
    int fd = openat(folder, name, O_RDONLY | O_CLOEXEC);
    enum alx_code code = ALX_OK;
    uint8_t *data = NULL;
    struct stat status;

    if (fd < 0) {
        return alx_from_errno(err, errno, "opening segment %s", name);
    }
    if (fstat(fd, &status) != 0) {
        code = alx_from_errno(err, errno, "opening segment %s", name);
    } else if (status.st_size > SEGMENT_BYTES_MAX) {
        code = alx_fail(err, ALX_DATA_LOSS, "segment %s has %lld bytes", name,
                        (long long)status.st_size);
    } else {
        data = malloc((size_t)status.st_size + 1);
        if (data == NULL) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory to read segment %s", name);
        }
    }
    if (code == ALX_OK) {
        code = io_read_all(fd, data, (size_t)status.st_size, 0, name, err);
    }
    if (code == ALX_OK) {
        segment->state = journal_segment_classify(data, (size_t)status.st_size, &segment->offset);
    }
    free(data);
    (void)close(fd); /* read-only */
    return code;
}

static int by_counter(const void *a, const void *b)
{
    const struct segment *left = a, *right = b;

    return (left->counter > right->counter) - (left->counter < right->counter);
}

static enum alx_code check_open_segments(DIR *directory, struct segment *segments,
                                         size_t *out_count, struct alx_error *err)
{
    enum alx_code code = ALX_OK;
    struct dirent *entry;
    size_t count = 0;

    while (code == ALX_OK && (entry = readdir(directory)) != NULL) {
        int end = 0;

        if (sscanf(entry->d_name, "open-%llu%n", &segments[count].counter, &end) != 1 ||
            entry->d_name[end] != '\0') {
            continue;
        }
        code = check_file(dirfd(directory), entry->d_name, &segments[count], err);
        if (++count == SEGMENTS_MAX) {
            code = alx_fail(err, ALX_DATA_LOSS, "more than %u open segments", SEGMENTS_MAX - 1);
        }
    }
    *out_count = count;
    return code;
}

static enum alx_code empty_file(const char *folder, unsigned long long counter,
                                struct alx_error *err)
{
    char path[PATH_MAX];
    enum alx_code code = ALX_OK;
    int fd;

    (void)snprintf(path, sizeof(path), "%s/open-%llu", folder, counter);
    fd = open(path, O_WRONLY | O_TRUNC | O_CLOEXEC);
    if (fd < 0 || fsync(fd) != 0) {
        code = alx_from_errno(err, errno, "emptying %s", path);
    }
    if (fd >= 0) {
        (void)close(fd); /* synced */
    }
    return code;
}

enum alx_code journal_segments_check(const char *folder, bool repair, struct alx_error *err)
{
    struct segment segments[SEGMENTS_MAX];
    const struct segment *torn = NULL;
    DIR *directory = opendir(folder);
    bool used = false;
    enum alx_code code;
    size_t count;

    if (directory == NULL) {
        return alx_from_errno(err, errno, "opening %s", folder);
    }
    code = check_open_segments(directory, segments, &count, err);
    (void)closedir(directory); /* read-only */
    if (code != ALX_OK) {
        return alx_wrap(err, "checking %s", folder);
    }
    qsort(segments, count, sizeof(segments[0]), by_counter);
    for (size_t i = 0; i < count; i++) {
        const struct segment *segment = &segments[i];

        if (segment->state == JOURNAL_SEGMENT_DAMAGED) {
            return alx_fail(err, ALX_DATA_LOSS,
                            "the journal is damaged: %s/open-%llu at byte %zu, before acknowledged "
                            "changes",
                            folder, segment->counter, segment->offset);
        }
        if (torn != NULL && segment->state != JOURNAL_SEGMENT_UNUSED) {
            return alx_fail(err, ALX_DATA_LOSS,
                            "the journal is damaged: %s/open-%llu at byte %zu, before open-%llu",
                            folder, torn->counter, torn->offset, segment->counter);
        }
        if (segment->state == JOURNAL_SEGMENT_TORN) {
            torn = segment;
        }
        used |= segment->state != JOURNAL_SEGMENT_UNUSED;
    }
    if (torn != NULL && torn->offset == 0 && repair) {
        code = empty_file(folder, torn->counter, err);
    }
    return code == ALX_OK && repair ? journal_files_finish_removal(folder, used, err) : code;
}
