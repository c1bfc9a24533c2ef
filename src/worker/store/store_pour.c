/* Streams data into pages from a thread that must not block.
 *
 * Checksums are computed while the data is still in the CPU cache. They are kept here until
 * store_keep_poured(), because the page must be invisible until then. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/crc32c.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "worker/store/store_internal.h"

/* Write size. libcurl delivers unaligned 16 KiB pieces; writing each one cost this thread a sixth
 * more time. */
#define STEP_BYTES ((size_t)192 << 10)

struct page_pour {
    struct sink sink;
    struct page_claim *claim;
    int fd;
    int error; /* errno of the failed write, or 0 */
    bool kept;
    uint8_t *step; /* buffered data not yet written */
    size_t step_bytes, step_bytes_max;
    uint64_t written_bytes;
    uint32_t crcs[];
};

/* Flush the buffer. Return false on error. */
static bool write_step(struct page_pour *pour)
{
    uint64_t page_bytes = pour->claim->file->page_bytes, at = pour->written_bytes;
    size_t bytes = pour->step_bytes;

    if (bytes > 0 && !io_write(pour->fd, pour->step, bytes, pour->claim->first * page_bytes + at)) {
        pour->error = errno;
        return false;
    }
    for (size_t done = 0; done < bytes;) {
        uint64_t in_page = (at + done) % page_bytes;
        uint32_t *crc = &pour->crcs[(at + done) / page_bytes];
        size_t some = bytes - done < page_bytes - in_page ? bytes - done : page_bytes - in_page;

        *crc = crc32c(in_page == 0 ? 0 : *crc, pour->step + done, some);
        done += some;
    }
    pour->written_bytes += bytes;
    pour->step_bytes = 0;
    return true;
}

static bool sink_write(struct sink *sink, uint64_t at, const void *data, size_t bytes)
{
    struct page_pour *pour = container_of(sink, struct page_pour, sink);

    if (at == 0) {
        pour->written_bytes = pour->step_bytes = 0;
    }
    for (size_t done = 0; done < bytes;) {
        size_t space = pour->step_bytes_max - pour->step_bytes;
        size_t some = bytes - done < space ? bytes - done : space;

        memcpy(pour->step + pour->step_bytes, (const uint8_t *)data + done, some);
        pour->step_bytes += some;
        done += some;
        if (pour->step_bytes == pour->step_bytes_max && !write_step(pour)) {
            return false;
        }
    }
    return true;
}

/* Return true if cache handles from before a restart may treat pages as ready that are absent here.
 * Such pages may only be overwritten with identical data, never with other data or a hole. */
static bool may_hold_unknown(struct cache_file *file)
{
    bool result;

    store_lock(file->store);
    result = file->unpunched || file->undivided;
    store_unlock(file->store);
    return result;
}

/* Return the buffer size. A small file is written in one step. */
static size_t step_for(const struct page_claim *claim)
{
    struct cache_file *file = claim->file;
    uint64_t bytes;

    store_lock(file->store);
    bytes = (claim->count - 1) * (uint64_t)file->page_bytes +
            page_length_locked(file, claim->first + claim->count - 1);
    store_unlock(file->store);
    return bytes < STEP_BYTES ? (size_t)bytes : STEP_BYTES;
}

struct page_pour *store_pour_new(struct page_claim *claim)
{
    struct cache_file *file = claim->file;
    struct page_pour *pour;
    struct alx_error ignored; /* the store_write_page() fallback reports it */

    if (!file->dir->memory_backed || may_hold_unknown(file)) {
        return NULL;
    }
    pour = calloc(1, sizeof(*pour) + claim->count * sizeof(pour->crcs[0]));
    if (pour == NULL) {
        return NULL;
    }
    pour->step_bytes_max = step_for(claim);
    pour->step = io_memory_new(pour->step_bytes_max);
    if (pour->step == NULL || file_write_fd(file, &pour->fd, &ignored) != ALX_OK) {
        free(pour->step);
        free(pour);
        return NULL;
    }
    store_lock(file->store);
    file->stamped = false; /* our own writes change the mtime */
    store_unlock(file->store);
    pour->claim = claim;
    pour->sink.take = sink_write;
    return pour;
}

struct sink *store_pour_sink(struct page_pour *pour)
{
    return &pour->sink;
}

enum alx_code store_pour_end(struct page_pour *pour, struct alx_error *err)
{
    return pour->error == 0 && write_step(pour)
               ? ALX_OK
               : page_write_failed(pour->claim->file, pour->error, err);
}

void store_keep_poured(struct page_pour *pour, uint32_t page)
{
    pour->kept = true;
    page_written(pour->claim, page, pour->crcs[page - pour->claim->first], pour->fd);
}

void store_pour_free(struct page_pour *pour)
{
    if (pour == NULL) {
        return;
    }
    if (!pour->kept) {
        (void)!claim_punch(pour->claim); /* the reservation is released, so free the space */
    }
    free(pour->step);
    free(pour);
}
