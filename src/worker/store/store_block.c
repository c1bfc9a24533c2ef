/* Writes blocks from the network directly into the cache file. The writer claims the whole block,
 * reserves space in steps and checksums pages as they arrive. The block is invisible until it is
 * committed. An abort punches a hole over it. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "common/base/assert.h"
#include "common/base/crc32c.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "worker/store/store_internal.h"

/* Maximum reservation step. Steps grow with the block, so that few chunks take the lock. */
#define RESERVE_STEP_BYTES (8u << 20)

struct block_writer {
    struct cache_file *file; /* a use */
    struct page_claim claim; /* the whole block */
    const char *medium;
    uint32_t timeout_ms;
    bool sync, copy;
    uint64_t length_bytes, reserved_bytes;
    uint64_t reserve_bytes, reserve_after_bytes; /* from the options */
    uint32_t *crcs;                              /* one per page written so far */
    size_t crc_capacity;
};

static enum alx_code reserve_space(struct block_writer *writer, uint64_t bytes, uint32_t timeout_ms,
                                   struct alx_error *err)
{
    enum alx_code code = file_reserve_wait(writer->file, bytes, writer->medium, timeout_ms, err);

    if (code == ALX_OK) {
        writer->reserved_bytes += bytes;
    }
    return code;
}

/* Move the file if its directory can never hold another block, usually to a lower tier. If the move
 * fails, so does the reservation. */
static void move_if_outgrown(struct cache_file *file)
{
    struct store *store = file->store;
    struct tier_dir *target = NULL;
    struct alx_error err = {0};
    uint64_t bytes;

    store_lock(store);
    bytes = file->used_bytes + file->block_size_bytes;
    if (file->dir != NULL && bytes > file->dir->limit_bytes) {
        target = tiers_choose(&store->tiers, store->allocator, 0, bytes, bytes,
                              clock_mono_ms(store->clock), &store->allocator_cursor);
    }
    store_unlock(store);
    if (target != NULL && file_move(file, target, &err) != ALX_OK) {
        LOG_DEBUG("event=outgrown_file_move_failed file=%" PRIu64 " error=\"%s\"", file->file_id,
                  log_text(err.message));
    }
}

enum alx_code block_writer_open(struct store *store, const struct block_writer_options *options,
                                struct block_writer **out_writer, struct alx_error *err)
{
    struct block_writer *writer = calloc(1, sizeof(*writer));
    uint64_t reserve = options->reserve_bytes;
    enum alx_code code;

    if (writer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "block writer: out of memory");
    }
    writer->medium = options->medium;
    writer->timeout_ms = options->timeout_ms;
    writer->sync = options->sync;
    writer->copy = options->copy;
    code = store_obtain(store, &options->facts, &writer->file, err);
    if (code == ALX_OK) {
        if (options->doubled) {
            store_mark_duplicate(writer->file);
        } else {
            store_want(writer->file); /* even if the block is already cached */
        }
        move_if_outgrown(writer->file);
        code = block_claim(writer->file, options->sequence, &writer->claim, err);
    }
    if (code != ALX_OK) {
        store_put(writer->file);
        free(writer);
        return code;
    }
    if (reserve > writer->file->block_size_bytes) {
        reserve = writer->file->block_size_bytes;
    }
    writer->reserve_bytes = reserve;
    writer->reserve_after_bytes = options->reserve_after_bytes;
    if (writer->reserve_after_bytes > 0) {
        file_choose_dir(writer->file, reserve, writer->medium);
        reserve = 0;
    }
    code = reserve_space(writer, reserve, writer->timeout_ms, err);
    writer->medium = NULL; /* no longer needed, and owned by the caller */
    if (code != ALX_OK) {
        block_writer_abort(writer);
        return code;
    }
    *out_writer = writer;
    return ALX_OK;
}

static bool grow_crcs(struct block_writer *writer, size_t count)
{
    size_t capacity = writer->crc_capacity == 0 ? 64 : writer->crc_capacity;
    uint32_t *crcs;

    while (capacity < count) {
        capacity *= 2;
    }
    if (capacity == writer->crc_capacity) {
        return true;
    }
    crcs = realloc(writer->crcs, capacity * sizeof(*crcs));
    if (crcs == NULL) {
        return false;
    }
    writer->crcs = crcs;
    writer->crc_capacity = capacity;
    return true;
}

static enum alx_code write_piece(struct block_writer *writer, int fd, const uint8_t *data,
                                 size_t bytes, struct alx_error *err)
{
    struct cache_file *file = writer->file;
    uint64_t base = (uint64_t)writer->claim.first * file->page_bytes;

    while (bytes > 0) {
        uint64_t in_page = writer->length_bytes % file->page_bytes;
        size_t page = (size_t)(writer->length_bytes / file->page_bytes);
        size_t want =
            file->page_bytes - in_page < bytes ? (size_t)(file->page_bytes - in_page) : bytes;

        if (!io_write(fd, data, want, base + writer->length_bytes)) {
            int error = errno;

            (void)dir_failed(file->store, file->dir, error, file->dir->data);
            return alx_from_errno(err, error, "writing to the cache in %s", file->dir->root);
        }
        if (!grow_crcs(writer, page + 1)) {
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "block writer: out of memory");
        }
        writer->crcs[page] = crc32c(in_page == 0 ? 0 : writer->crcs[page], data, want);
        writer->length_bytes += want;
        data += want;
        bytes -= want;
    }
    return ALX_OK;
}

enum alx_code block_writer_append(struct block_writer *writer, const void *data, size_t bytes,
                                  struct alx_error *err)
{
    struct cache_file *file = writer->file;
    uint64_t left = file->block_size_bytes - writer->length_bytes;
    uint64_t need;
    enum alx_code code;
    int fd;

    if (bytes > left) {
        return alx_fail(
            err, ALX_INVALID_ARGUMENT,
            "block %" PRIu64 " would become longer than the %" PRIu64 " bytes of its file's blocks",
            id_block(id_container(file->file_id),
                     (uint32_t)(writer->claim.first / (file->block_size_bytes / file->page_bytes))),
            file->block_size_bytes);
    }
    need = writer->length_bytes + bytes;
    if (need > writer->reserve_after_bytes && writer->reserved_bytes < writer->reserve_bytes) {
        code = reserve_space(writer, writer->reserve_bytes - writer->reserved_bytes,
                             writer->timeout_ms, err);
        if (code != ALX_OK) {
            return code;
        }
    }
    if (need > writer->reserved_bytes) {
        uint64_t step = need - writer->reserved_bytes;
        uint64_t usual = need < RESERVE_STEP_BYTES ? need : RESERVE_STEP_BYTES;

        step = step < usual ? usual : step;
        if (step > file->block_size_bytes - writer->reserved_bytes) {
            step = file->block_size_bytes - writer->reserved_bytes;
        }
        code = reserve_space(writer, step, 0, err); /* do not wait for more than is needed */
        if (code == ALX_RESOURCE_EXHAUSTED) {
            code = reserve_space(writer, need - writer->reserved_bytes, writer->timeout_ms, err);
        }
        if (code != ALX_OK) {
            return code;
        }
    }
    code = file_write_fd(file, &fd, err);
    return code == ALX_OK ? write_piece(writer, fd, data, bytes, err) : code;
}

enum alx_code block_writer_read(struct block_writer *writer, uint64_t offset_bytes, void *data,
                                size_t bytes, struct alx_error *err)
{
    uint64_t base = (uint64_t)writer->claim.first * writer->file->page_bytes;
    int fd;
    enum alx_code code = file_write_fd(writer->file, &fd, err);

    return code == ALX_OK
               ? io_read_all(fd, data, bytes, base + offset_bytes, "a written block", err)
               : code;
}

/* Undo the publication of a block that was never reported. Other blocks are kept. */
static void unpublish_block(struct block_writer *writer)
{
    struct cache_file *file = writer->file;

    store_lock(file->store);
    for (uint32_t i = 0; i < writer->claim.count && writer->claim.first + i < file->page_count;
         i++) {
        page_clear_locked(file, writer->claim.first + i);
    }
    if (file->pages_present == 0) {
        file_set_unpersisted_locked(file, false);
    }
    store_unlock(file->store);
    (void)!claim_punch(&writer->claim); /* on failure the space is freed with the file */
}

static void free_writer(struct block_writer *writer, uint64_t spare_bytes)
{
    store_unreserve(writer->file, spare_bytes);
    store_claim_end(&writer->claim, NULL);
    store_put(writer->file);
    free(writer->crcs);
    free(writer);
}

enum alx_code block_writer_commit(struct block_writer *writer, const struct tier_dir **out_dir,
                                  struct alx_error *err)
{
    enum alx_code code =
        block_publish(&writer->claim, writer->length_bytes, writer->crcs, writer->copy, err);

    ALX_ASSERT(writer->length_bytes <= writer->reserved_bytes);
    /* A replica need not survive a crash. */
    if (code == ALX_OK && !writer->copy) {
        code = file_keep(writer->file, writer->sync, err);
        if (code != ALX_OK) {
            unpublish_block(writer);
            free_writer(writer, writer->reserved_bytes - writer->length_bytes);
            return code;
        }
    }
    if (code != ALX_OK) {
        block_writer_abort(writer);
        return code;
    }
    if (out_dir != NULL) {
        *out_dir = cache_file_facts(writer->file).dir;
    }
    free_writer(writer, writer->reserved_bytes - writer->length_bytes);
    return ALX_OK;
}

void block_writer_abort(struct block_writer *writer)
{
    if (writer == NULL) {
        return;
    }
    if (writer->length_bytes > 0) {
        (void)!claim_punch(&writer->claim); /* the file may have other blocks */
    }
    free_writer(writer, writer->reserved_bytes);
}
