/* A staging file on the local disk, for hosts without a worker. It allows random writes, reading
 * back and truncation. On completion it is sent to remote workers.
 *
 * If it continues an old version, it is copy-on-write: it holds only the new data, and a write
 * first copies the pages that it changes partly. So the cost of changing a long file depends only
 * on the new data. */
#include "client/write/writer_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/write/spill.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/log.h"

#define PAGE_BYTES 4096u
#define GROUP_PAGES 4096u /* pages per bitmap */
#define COPY_BYTES (1u << 20)
#define DISK_CHECK_BYTES (16u << 20) /* written between two checks of the free space */
#define LOG_MS 60000

struct page_group {
    uint64_t own[GROUP_PAGES / 64];
};

void writer_open_on_disk(struct writer *writer)
{
    static _Atomic long long last_ms;
    uint64_t length_max = alx_fs_staging_max_bytes(writer->fs);
    struct alx_error err;

    if (length_max == 0) {
        return;
    }
    if (spill_make_file(writer->fs, writer->status->file_id, &writer->handle.fd, &err) == ALX_OK) {
        writer->reserved_bytes = length_max;
        writer->taken_bytes = DISK_CHECK_BYTES;
    } else if (log_every(&last_ms, LOG_MS)) {
        LOG_WARN("event=no_staging_file error=\"%s\" action=write_in_order", log_text(err.message));
    }
}

enum alx_code writer_check_length(const struct writer *writer, uint64_t length_bytes,
                                  struct alx_error *err)
{
    return !writer_is_on_disk(writer) || length_bytes <= writer->reserved_bytes
               ? ALX_OK
               : alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                          "%s: without a worker on this host only the first %" PRIu64
                          " bytes can be written anywhere (" CONF_ALLUXD_USER_FILE_PRIVATE_SIZE ")",
                          writer->status->path, writer->reserved_bytes);
}

enum alx_code writer_check_disk(struct writer *writer, uint64_t bytes, struct alx_error *err)
{
    static _Atomic long long last_ms;

    writer->taken_bytes += bytes;
    if (writer->taken_bytes < DISK_CHECK_BYTES) {
        return ALX_OK;
    }
    if (spill_check(writer->fs, writer->handle.fd, 0, writer->status->path, err) != ALX_OK) {
        if (log_every(&last_ms, LOG_MS)) {
            LOG_WARN("event=disk_nearly_full error=\"%s\" action=write_in_order",
                     log_text(err->message));
        }
        return err->code;
    }
    writer->taken_bytes = 0;
    return ALX_OK;
}

/* --- Copy-on-write pages --- */

static bool is_page_staged(const struct writer *writer, uint64_t page)
{
    const struct page_group *group = map_get(&writer->staged_pages, page / GROUP_PAGES);

    return group != NULL && (group->own[page % GROUP_PAGES / 64] >> page % 64 & 1) != 0;
}

static bool mark_page_staged(struct writer *writer, uint64_t page)
{
    struct page_group *group = map_get(&writer->staged_pages, page / GROUP_PAGES);

    if (group == NULL) {
        group = calloc(1, sizeof(*group));
        if (group == NULL || !map_put(&writer->staged_pages, page / GROUP_PAGES, group)) {
            free(group);
            return false;
        }
    }
    group->own[page % GROUP_PAGES / 64] |= UINT64_C(1) << page % 64;
    return true;
}

static void clear_staged_pages(struct writer *writer)
{
    struct map_slot slot;

    for (size_t at = 0; map_next(&writer->staged_pages, &at, &slot);) {
        free(slot.value);
    }
    map_deinit(&writer->staged_pages);
    writer->staged_pages = (struct map){0};
}

void writer_forget_base(struct writer *writer)
{
    clear_staged_pages(writer);
    writer->base = NULL;
    writer->base_bytes = writer->old.length_bytes = 0;
}

/* Return true if the data at @offset_bytes is in the staging file. Lowers *end_bytes to where that
 * changes. */
static bool is_staged(const struct writer *writer, uint64_t offset_bytes, uint64_t *end_bytes)
{
    uint64_t kept = writer->old.length_bytes, page = offset_bytes / PAGE_BYTES;
    bool own = offset_bytes >= kept || is_page_staged(writer, page);

    if (offset_bytes >= kept) {
        return true;
    }
    do {
        page += map_get(&writer->staged_pages, page / GROUP_PAGES) != NULL
                    ? 1
                    : GROUP_PAGES - page % GROUP_PAGES;
    } while (page * PAGE_BYTES < kept && is_page_staged(writer, page) == own);
    kept = page * PAGE_BYTES < kept ? page * PAGE_BYTES : kept;
    *end_bytes = kept < *end_bytes ? kept : *end_bytes;
    return own;
}

bool writer_continue_base(struct writer *writer, struct version_reader *base)
{
    const struct alx_status *status = base->status;

    if (!writer_is_on_disk(writer) || status->length_bytes == 0 ||
        status->length_bytes > writer->reserved_bytes ||
        status->block_size_bytes != writer->status->block_size_bytes || writer_length(writer) > 0 ||
        ftruncate(writer->handle.fd, (off_t)status->length_bytes) != 0) {
        return false;
    }
    writer->base = base;
    writer->base_bytes = writer->old.length_bytes = status->length_bytes;
    writer->old.file_id = (uint64_t)status->file_id;
    return true;
}

static enum alx_code read_base(const struct writer *writer, void *data, size_t bytes,
                               uint64_t offset_bytes, struct alx_error *err)
{
    size_t done = 0, got = 1;
    enum alx_code code = ALX_OK;

    while (code == ALX_OK && got > 0 && done < bytes) {
        code = writer->base->pread(writer->base, (char *)data + done, bytes - done,
                                   offset_bytes + done, &got, err);
        done += code == ALX_OK ? got : 0;
    }
    /* another client replaced it; an appender can continue from the new version */
    if (code == ALX_NOT_FOUND) {
        err->code = code = ALX_ABORTED;
        err->posix = ESTALE;
    }
    return code != ALX_OK || done == bytes
               ? code
               : alx_fail_posix(err, ALX_ABORTED, ESTALE, "%s became shorter meanwhile",
                                writer->status->path);
}

enum alx_code writer_read_pages(const struct writer *writer, void *data, size_t length_bytes,
                                uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    uint64_t length = writer_length(writer), end = offset_bytes + length_bytes;
    uint64_t at = offset_bytes;

    end = end < length ? end : length;
    while (at < end) {
        uint64_t until = end;
        bool here = is_staged(writer, at, &until);
        char *to = (char *)data + (at - offset_bytes);
        enum alx_code code =
            here ? io_read_all(writer->handle.fd, to, (size_t)(until - at), at, "staging file", err)
                 : read_base(writer, to, (size_t)(until - at), at, err);

        if (code != ALX_OK) {
            return code;
        }
        at = until;
    }
    *out_bytes = at > offset_bytes ? (size_t)(at - offset_bytes) : 0;
    return ALX_OK;
}

/* Copy @page of the old version into the staging file, unless it is there already. */
static enum alx_code copy_page(struct writer *writer, uint64_t page, struct alx_error *err)
{
    uint64_t at = page * PAGE_BYTES, end = writer->old.length_bytes;
    char data[PAGE_BYTES];
    enum alx_code code;

    if (at >= end || is_page_staged(writer, page)) {
        return ALX_OK;
    }
    end = end < at + PAGE_BYTES ? end : at + PAGE_BYTES;
    code = read_base(writer, data, (size_t)(end - at), at, err);
    if (code == ALX_OK && !io_write(writer->handle.fd, data, (size_t)(end - at), at)) {
        code = alx_from_errno(err, errno, "staging file of %s", writer->status->path);
    }
    return code;
}

enum alx_code writer_begin_pages(struct writer *writer, size_t length_bytes, uint64_t offset_bytes,
                                 struct alx_error *err)
{
    uint64_t first = offset_bytes / PAGE_BYTES, end = offset_bytes + length_bytes;
    uint64_t kept = writer->old.length_bytes;
    enum alx_code code = ALX_OK;

    if (offset_bytes >= kept || length_bytes == 0) {
        return ALX_OK;
    }
    if (offset_bytes % PAGE_BYTES != 0) {
        code = copy_page(writer, first, err);
    }
    if (code == ALX_OK && end < kept && end % PAGE_BYTES != 0) {
        code = copy_page(writer, end / PAGE_BYTES, err);
    }
    for (uint64_t page = first; code == ALX_OK && page * PAGE_BYTES < (end < kept ? end : kept);
         page++) {
        if (!mark_page_staged(writer, page)) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "writing %s: out of memory",
                            writer->status->path);
        }
    }
    return code;
}

enum alx_code writer_copy_base_pages(struct writer *writer, struct alx_error *err)
{
    char *buffer = io_memory_new(COPY_BYTES);
    uint64_t kept = writer->old.length_bytes;
    enum alx_code code =
        buffer == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "copying a file: out of memory")
                       : ALX_OK;

    for (uint64_t at = 0; code == ALX_OK && at < kept;) {
        uint64_t end = kept - at < COPY_BYTES ? kept : at + COPY_BYTES;

        if (!is_staged(writer, at, &end)) {
            code = read_base(writer, buffer, (size_t)(end - at), at, err);
            code = code == ALX_OK ? writer_check_disk(writer, end - at, err) : code;
            if (code == ALX_OK && !io_write(writer->handle.fd, buffer, (size_t)(end - at), at)) {
                code = alx_from_errno(err, errno, "staging file of %s", writer->status->path);
            }
        }
        at = end;
    }
    free(buffer);
    if (code == ALX_OK) {
        writer_forget_base(writer);
    }
    return code;
}

bool writer_only_appends(const struct writer *writer)
{
    return writer->old.length_bytes > 0 &&
           (writer->base == NULL ||
            (writer->staged_pages.count == 0 && writer->old.length_bytes == writer->base_bytes));
}

enum alx_code writer_send_pages(const struct writer *writer, uint64_t length_bytes, bool all,
                                struct write_stream *to, struct alx_error *err)
{
    char *buffer = io_memory_new(COPY_BYTES);
    enum alx_code code =
        buffer == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "sending a file: out of memory")
                       : ALX_OK;

    for (uint64_t at = 0; code == ALX_OK && at < length_bytes;) {
        uint64_t end = length_bytes - at < COPY_BYTES ? length_bytes : at + COPY_BYTES;
        uint64_t until = all ? end : length_bytes;
        size_t got = 0;

        if (!is_staged(writer, at, &until) && !all) {
            at = until;
            continue;
        }
        /* holes in the old range are data: do not skip them */
        if (at >= writer->old.length_bytes) {
            at = io_skip_hole(writer->handle.fd, at, length_bytes);
            end = length_bytes - at < COPY_BYTES ? length_bytes : at + COPY_BYTES;
            until = end;
        }
        end = all || end < until ? end : until;
        if (at > write_stream_sent(to)) {
            code = write_stream_skip(to, at - write_stream_sent(to), err);
        }
        if (code == ALX_OK && at < end) {
            code = writer_read_pages(writer, buffer, (size_t)(end - at), at, &got, err);
        }
        if (code == ALX_OK && got > 0) {
            code = write_stream_send(to, buffer, got, err);
        }
        at = end;
    }
    free(buffer);
    if (code == ALX_OK && write_stream_sent(to) < length_bytes) {
        code = write_stream_skip(to, length_bytes - write_stream_sent(to), err);
    }
    return code;
}
