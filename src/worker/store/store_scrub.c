/* Verifies cached data against its per-page checksums.
 *
 * store_verify() checks pages from before a restart on their first read. store_scrub() cycles
 * through all pages to find corruption before a reader does. It bypasses the page cache, which
 * could hide corruption on disk and should not be polluted. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/crc32c.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/log.h"
#include "common/metrics/metrics.h"
#include "worker/store/store_internal.h"

/* --- Checksums --- */

/* Return the checksum of @bytes zeros. The last result is cached, since most pages have one
 * size. */
static uint32_t sum_zeros(uint32_t bytes)
{
    static const uint8_t zeros[65536];
    static _Atomic uint64_t last; /* bytes, checksum */
    uint64_t known = atomic_load_explicit(&last, memory_order_relaxed);
    uint32_t crc = 0;

    if (known >> 32 == bytes) {
        return (uint32_t)known;
    }
    for (uint32_t at = 0; at < bytes; at += sizeof(zeros)) {
        crc = crc32c(crc, zeros, bytes - at < sizeof(zeros) ? bytes - at : sizeof(zeros));
    }
    atomic_store_explicit(&last, (uint64_t)bytes << 32 | crc, memory_order_relaxed);
    return crc;
}

/* Return true if the whole range is a hole within the file. */
static bool is_hole(int fd, uint64_t offset_bytes, size_t bytes)
{
    uint64_t end = offset_bytes + bytes;
    struct stat status;

    return io_skip_hole(fd, offset_bytes, end) == end && fstat(fd, &status) == 0 &&
           (uint64_t)status.st_size >= end;
}

/* Read at least @bytes, rounded up to whole sectors as O_DIRECT requires. */
static enum alx_code read_sectors(int fd, uint8_t *buffer, size_t bytes, uint64_t offset_bytes,
                                  struct alx_error *err)
{
    size_t aligned_bytes = (bytes + IO_MEMORY_ALIGN - 1) / IO_MEMORY_ALIGN * IO_MEMORY_ALIGN;

    for (size_t done = 0; done < bytes;) {
        ssize_t got = pread(fd, buffer + done, aligned_bytes - done, (off_t)(offset_bytes + done));

        if (got < 0 && errno != EINTR) {
            return alx_from_errno(err, errno, "reading a cache file");
        }
        if (got == 0) {
            return alx_fail(err, ALX_DATA_LOSS, "a cache file is shorter than it was");
        }
        done += got > 0 ? (size_t)got : 0;
    }
    return ALX_OK;
}

enum alx_code sum_page(int fd, uint64_t offset_bytes, size_t bytes, uint8_t *buffer, uint32_t *crc,
                       struct alx_error *err)
{
    if (*crc == 0 && is_hole(fd, offset_bytes, bytes)) {
        *crc = sum_zeros((uint32_t)bytes);
        return ALX_OK;
    }

    for (size_t at = 0; at < bytes; at += SUM_BUFFER_BYTES) {
        size_t want = bytes - at < SUM_BUFFER_BYTES ? bytes - at : SUM_BUFFER_BYTES;
        enum alx_code code = read_sectors(fd, buffer, want, offset_bytes + at, err);

        if (code != ALX_OK) {
            return code;
        }
        *crc = crc32c(*crc, buffer, want);
    }
    return ALX_OK;
}

/* --- Verification on read --- */

/* Mark a corrupt page absent, leaving its data on disk. @fd refers to the file. */
static void drop_page(struct page_claim *claim, uint32_t page, int fd, const char *why)
{
    struct cache_file *file = claim->file;
    bool written = file_is_still_written(file); /* if so, the writer made the change */
    bool stamped, unpersisted;
    char path[PATH_MAX];

    store_lock(file->store);
    stamped = file->stamped;
    unpersisted = file->unpersisted && !written;
    file_path(file, file->dir, path);
    page_clear_locked(file, page);
    file->stamped = stamped; /* we wrote nothing, so keep detecting external changes */
    store_unlock(file->store);
    (void)futimens(fd, NULL); /* clients with the file open see a change and reopen */
    metric_add(store_metrics()->pages_corrupted, 1);
    if (unpersisted) {
        metric_add(store_metrics()->pages_lost, 1);
        atomic_fetch_add(&file->store->damaged_pages, 1);
        LOG_ERROR("event=unpersisted_page_damaged file=%" PRIu64 " page=%u bytes=%u reason=\"%s\" "
                  "hint=\"no under file system has this file: write it again; the rest of it is in "
                  "%s\"",
                  file->file_id, page, file->page_bytes, why, path);
    } else {
        LOG_WARN("event=page_corrupted file=%" PRIu64 " page=%u reason=\"%s\" action=drop",
                 file->file_id, page, why);
    }
}

/* Record the mtime of a file that has not been checked since startup. */
static void stamp_first(struct cache_file *file, int fd)
{
    bool stamped;

    store_lock(file->store);
    stamped = file->stamped;
    store_unlock(file->store);
    if (!stamped) {
        file_stamp(file, fd); /* before verifying, so that later changes are detected */
    }
}

enum alx_code store_verify(struct page_claim *claim, struct alx_error *err)
{
    struct cache_file *file = claim->file;
    uint8_t *buffer = io_memory_new(SUM_BUFFER_BYTES);
    enum alx_code code = ALX_OK;
    int fd;

    if (buffer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "checking cached pages: out of memory");
    }
    code = cache_file_fd(file, &fd, err);
    if (code == ALX_OK) {
        stamp_first(file, fd);
    }
    for (uint32_t i = 0; code == ALX_OK && i < claim->count; i++) {
        uint32_t page = claim->first + i;
        uint32_t crc = 0, expected;
        size_t length;

        store_lock(file->store);
        expected = file->crcs[page];
        length = page_length_locked(file, page);
        store_unlock(file->store);
        code = sum_page(fd, (uint64_t)page * file->page_bytes, length, buffer, &crc, err);
        if (code == ALX_OK && crc == expected) {
            page_checked(claim, page, crc);
        } else if (code == ALX_OK || code == ALX_DATA_LOSS) {
            drop_page(claim, page, fd, code == ALX_OK ? "checksum" : "short file");
            code = ALX_OK;
        }
    }
    free(buffer);
    if (code != ALX_OK && err->posix != 0) {
        (void)dir_failed(file->store, file->dir, err->posix, file->dir->data);
        if (cache_file_facts(file).detached) { /* its directory was lost: read it elsewhere */
            code = err->code = ALX_ABORTED;
            err->posix = ESTALE;
        }
    }
    if (code == ALX_NOT_FOUND || code == ALX_INVALID_ARGUMENT || code == ALX_PERMISSION_DENIED) {
        /* The path no longer refers to our file, so the pages are lost. */
        store_detach(file, err->message);
        code = err->code = ALX_ABORTED; /* the reader starts over */
    }
    return code;
}

static bool is_page_intact(struct cache_file *file, uint32_t page, const uint8_t *data,
                           uint32_t length)
{
    uint32_t crc = crc32c(0, data, length);
    bool intact;

    store_lock(file->store);
    intact = !bit_get(file->verified, page) || file->crcs[page] == crc;
    store_unlock(file->store);
    if (intact || file_is_still_written(file)) {
        return true;
    }
    store_lock(file->store);
    if (bit_get(file->verified, page)) {
        bit_clear(file->verified, page);
        file->pages_verified--;
    }
    block_file_drop_locked(file, page);
    store_unlock(file->store);
    return false;
}

bool store_is_intact(struct cache_file *file, uint64_t offset_bytes, const void *data, size_t bytes)
{
    struct cache_facts facts = cache_file_facts(file);
    uint64_t page = (offset_bytes + facts.page_bytes - 1) / facts.page_bytes;

    for (; page < facts.page_count; page++) {
        uint64_t at = page * facts.page_bytes - offset_bytes;
        uint64_t length = piece_length(facts.length_bytes, facts.page_bytes, page);

        if (at + length > bytes) {
            break;
        }
        if (!is_page_intact(file, (uint32_t)page, (const uint8_t *)data + at, (uint32_t)length)) {
            return false;
        }
    }
    return true;
}

uint64_t store_damaged_pages(const struct store *store)
{
    return atomic_load(&store->damaged_pages);
}

/* --- Background scrubbing --- */

/* Limits of one step. */
#define STEP_BYTES (1u << 20)
#define STEP_SLOTS 4096u
#define STEP_PAGES 1024u

static uint32_t part_of(double from, uint32_t count)
{
    uint32_t at = (uint32_t)(from * count);

    return at < count ? at : 0;
}

static struct cache_file *use_locked(struct cache_file *file)
{
    file->refs++;
    file->uses++;
    return file;
}

/* Take a use of the file at the cursor. Return NULL if this step finds none. */
static struct cache_file *find_file(struct store *store, struct scrub *scrub, bool *out_round)
{
    struct cache_file *found = NULL;

    store_lock(store);
    if (!scrub->begun) {
        scrub->slot = (size_t)(scrub->from * (double)store->files.capacity);
        scrub->begun = true;
    }
    if (scrub->left > 0) {
        found = file_find_locked(store, scrub->file_id);
        if (found == NULL || found->page_count < scrub->left) {
            found = NULL;
            scrub->left = 0;
        }
    }
    for (unsigned i = 0; i < STEP_SLOTS && found == NULL; i++) {
        struct file_entry *entry = entry_next_locked(store, &scrub->slot);

        if (entry == NULL) {
            scrub->slot = 0;
            *out_round = true;
            break;
        }
        found = file_expand_locked(store, entry);
        if (found == NULL) {
            break; /* retried in the next round */
        }
        scrub->file_id = found->file_id;
        scrub->left = found->page_count;
        scrub->page = part_of(scrub->from, found->page_count);
        if (found->pages_present == 0) {
            found = NULL;
            scrub->left = 0;
        }
    }
    if (found != NULL) {
        (void)use_locked(found);
    }
    store_unlock(store);
    return found;
}

/* Open the file, with O_DIRECT if supported; *out_direct reports which. */
static int open_file(struct cache_file *file, bool *out_direct)
{
    char path[PATH_MAX];
    int fd = -1;

    store_lock(file->store);
    file_path(file, file->dir, path);
    store_unlock(file->store);
    if (file->page_bytes % IO_MEMORY_ALIGN == 0) {
        fd = open(path, O_RDONLY | O_CLOEXEC | O_DIRECT);
    }
    *out_direct = fd >= 0;
    return fd >= 0 ? fd : open(path, O_RDONLY | O_CLOEXEC);
}

/* Rewrite a page that is corrupt on disk from the page cache, if that copy is intact. */
static bool repair_from_memory(struct page_claim *claim, uint32_t crc, size_t length)
{
    struct cache_file *file = claim->file;
    uint64_t offset = (uint64_t)claim->first * file->page_bytes;
    uint8_t *data = io_memory_new(length);
    struct alx_error ignored; /* on error the page counts as corrupt */
    int fd, write_fd;
    bool repaired = data != NULL && cache_file_fd(file, &fd, &ignored) == ALX_OK &&
                    io_read(fd, data, length, offset) == (ssize_t)length &&
                    crc32c(0, data, length) == crc &&
                    file_write_fd(file, &write_fd, &ignored) == ALX_OK &&
                    io_write(write_fd, data, length, offset);

    if (repaired) {
        file_stamp(file, write_fd);
        store_lock(file->store);
        block_file_drop_locked(file, claim->first); /* the copy may share the disk blocks */
        store_unlock(file->store);
        LOG_WARN("event=page_repaired file=%" PRIu64 " page=%u from=\"the page cache\"",
                 file->file_id, claim->first);
    }
    free(data);
    return repaired;
}

/* State of the current page when it was claimed. */
struct scrub_page {
    struct page_claim claim;
    uint32_t crc, length;
    bool ready;
};

/* Return false if the page is absent or already claimed. */
static bool claim_page(struct cache_file *file, uint32_t page, struct scrub_page *out)
{
    bool claimed;

    store_lock(file->store);
    claimed = page < file->page_count && bit_get(file->present, page) && !file->detached &&
              claim_over_locked(file, page, 1) == NULL;
    if (claimed) {
        claim_begin_locked(file, page, 1, &out->claim);
        out->claim.checks = true;
        out->crc = file->crcs[page];
        out->length = page_length_locked(file, page);
        out->ready = bit_get(file->verified, page);
    }
    if (page % pages_per_block(file) == 0) {
        /* block files are not scrubbed, so drop them every round */
        block_file_drop_locked(file, page);
    }
    store_unlock(file->store);
    return claimed;
}

/* Verify a page. If it is corrupt, drop it and return false. An unreadable sector costs only this
 * page; a dead disk is detected on the next write. */
static bool check_page(struct scrub_page *scrub_page, int fd, bool direct, uint8_t *buffer)
{
    struct page_claim *claim = &scrub_page->claim;
    uint64_t offset = (uint64_t)claim->first * claim->file->page_bytes;
    struct alx_error err = {0};
    uint32_t crc = 0;
    enum alx_code code = sum_page(fd, offset, scrub_page->length, buffer, &crc, &err);
    bool good = code == ALX_OK && crc == scrub_page->crc;

    if (!good && direct) {
        good = repair_from_memory(claim, scrub_page->crc, scrub_page->length);
    }
    if (!good) {
        drop_page(claim, claim->first, fd, code == ALX_OK ? "checksum" : log_text(err.message));
    } else if (!scrub_page->ready) {
        page_checked(claim, claim->first, scrub_page->crc);
    }
    return good;
}

static void scrub_file(struct cache_file *file, struct scrub *scrub, struct scrubbed *out)
{
    uint8_t *buffer = io_memory_new(SUM_BUFFER_BYTES);
    struct alx_error ignored;
    bool direct;
    int fd = buffer == NULL || file_is_still_written(file) ? -1 : open_file(file, &direct);

    if (fd < 0) {
        /* Detects a missing file. */
        (void)!cache_file_fd(file, &fd, &ignored);
        scrub->left = 0;
        free(buffer);
        return;
    }
    stamp_first(file, fd);
    for (unsigned i = 0;
         i < STEP_PAGES && scrub->left > 0 && out->bytes < STEP_BYTES && out->damaged == NULL;
         i++) {
        struct scrub_page scrub_page;

        scrub->page = scrub->page < cache_file_facts(file).page_count ? scrub->page : 0;
        if (claim_page(file, scrub->page, &scrub_page)) {
            if (!check_page(&scrub_page, fd, direct, buffer)) {
                store_ref(file);
                *out = (struct scrubbed){.bytes = out->bytes,
                                         .damaged = file,
                                         .page = scrub->page,
                                         .crc = scrub_page.crc};
            }
            out->bytes += scrub_page.length;
            store_claim_end(&scrub_page.claim, NULL);
        }
        scrub->page++;
        scrub->left--;
    }
    free(buffer);
    (void)close(fd); /* read-only */
}

void store_scrub(struct store *store, struct scrub *scrub, struct scrubbed *out)
{
    struct cache_file *file;

    *out = (struct scrubbed){0};
    file = find_file(store, scrub, &out->round);
    if (file != NULL) {
        scrub_file(file, scrub, out);
        store_put(file);
        metric_add(store_metrics()->bytes_scrubbed, (int64_t)out->bytes);
    }
}
