/* Life cycle of a cache file.
 *
 * store_obtain() creates the file and adds it to the table. Callers hold a use and end it with
 * store_put(). A file that changed, failed or is evicted is detached: it leaves the table
 * immediately, so the next lookup gets a new version under a new name. The reaper unlinks the old
 * name. After the last use and cache handle, it also frees the memory and closes the descriptors,
 * which releases the disk space. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/metrics/metrics.h"
#include "worker/store/store_internal.h"

#define PROMOTE_QUEUE_MAX 1000u

static struct store_metrics the_metrics;

static void make_metrics(void)
{
    the_metrics = (struct store_metrics){
        .hits = metric_counter("Worker.CacheHits", "cache hits, estimated by sampling"),
        .misses = metric_counter("Worker.CacheMisses", "cache misses, estimated by sampling"),
        .blocks_evicted = metric_counter("Worker.BlocksEvicted", "blocks evicted to free space"),
        .blocks_deleted = metric_counter("Worker.BlocksDeleted", "blocks removed on request"),
        .blocks_lost = metric_counter("Worker.BlocksLost", "blocks lost with their storage"),
        .pages_corrupted =
            metric_counter("Worker.PagesCorrupted", "cached pages whose checksum was wrong"),
        .pages_lost = metric_counter("Worker.PagesLost", "corrupt pages of unpersisted files"),
        .bytes_scrubbed =
            metric_counter("Worker.BytesScrubbed", "cached bytes checked in the background"),
        .block_files_made =
            metric_counter("Worker.BlockFilesMade", "blocks copied to be read by short circuit"),
    };
}

const struct store_metrics *store_metrics(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, make_metrics);
    return &the_metrics;
}

struct policy *file_policy(const struct cache_file *file)
{
    return file->store->policies[file->dir->position];
}

void mark_dirty_locked(struct cache_file *file)
{
    if (!file->detached && !file->transient && file->on_disk && list_empty(&file->dirty_link)) {
        list_push_back(&file->store->dirty[file->dir->position], &file->dirty_link);
    }
}

/* --- Geometry --- */

uint32_t page_length_locked(const struct cache_file *file, uint32_t page)
{
    return (uint32_t)piece_length(file->length_bytes, file->page_bytes, page);
}

uint32_t block_count_locked(const struct cache_file *file)
{
    uint64_t count = (file->length_bytes + file->block_size_bytes - 1) / file->block_size_bytes;

    return count < LIMIT_BLOCKS_PER_FILE ? (uint32_t)count : LIMIT_BLOCKS_PER_FILE;
}

uint32_t block_pages_locked(const struct cache_file *file, uint32_t sequence, uint32_t *out_first)
{
    uint64_t first = (uint64_t)sequence * pages_per_block(file);
    uint64_t end = first + pages_per_block(file);

    *out_first = (uint32_t)(first < file->page_count ? first : file->page_count);
    return (uint32_t)(end < file->page_count ? end : file->page_count);
}

static bool all_set(const uint8_t *bits, uint32_t first, uint32_t end)
{
    while (first < end) {
        if (first % 8 == 0 && end - first >= 8) {
            if (bits[first / 8] != 0xff) {
                return false;
            }
            first += 8;
        } else if (!bit_get(bits, first)) {
            return false;
        } else {
            first++;
        }
    }
    return true;
}

bool block_present_locked(const struct cache_file *file, uint32_t sequence)
{
    uint32_t first;
    uint32_t end = block_pages_locked(file, sequence, &first);

    return first < end && all_set(file->present, first, end);
}

/* --- Life cycle --- */

/* A page never spans two blocks, since blocks are added and removed individually. */
uint32_t page_bytes_for(uint32_t wanted_bytes, uint64_t block_size_bytes)
{
    uint64_t pieces;

    if (block_size_bytes % wanted_bytes == 0) {
        return wanted_bytes;
    }
    if (block_size_bytes <= wanted_bytes) {
        return (uint32_t)block_size_bytes;
    }
    /* For an odd block size, use the largest nearby divisor below the wanted size, or else one page
     * per block. */
    pieces = (block_size_bytes + wanted_bytes - 1) / wanted_bytes;
    for (uint64_t i = pieces; i < pieces + 4096; i++) {
        if (block_size_bytes % i == 0) {
            return (uint32_t)(block_size_bytes / i);
        }
    }
    return block_size_bytes <= STORE_PAGE_BYTES_MAX ? (uint32_t)block_size_bytes : 0;
}

struct cache_file *file_new(struct store *store, uint64_t file_id, uint64_t block_size_bytes,
                            uint32_t page_bytes)
{
    return file_new_as(store, file_id, ++store->last_version, block_size_bytes, page_bytes);
}

struct cache_file *file_new_as(struct store *store, uint64_t file_id, uint64_t version,
                               uint64_t block_size_bytes, uint32_t page_bytes)
{
    struct cache_file *file = page_bytes == 0 ? NULL : calloc(1, sizeof(*file));

    if (file == NULL) {
        return NULL;
    }
    file->store = store;
    file->file_id = file_id;
    file->version = version;
    file->block_size_bytes = block_size_bytes;
    file->page_bytes = page_bytes;
    file->fd_read = file->fd_write = file->map_fd = -1;
    file->present = &file->one_bits[0];
    file->verified = &file->one_bits[1];
    file->crcs = &file->one_crc;
    file->extents = &file->one_extent;
    file->one_extent.file = file;
    file->extent_count = 1;
    file->extent_pages = STORE_EXTENT_BYTES / page_bytes > 0 ? STORE_EXTENT_BYTES / page_bytes : 1;
    list_init(&file->claims);
    list_init(&file->dirty_link);
    list_init(&file->open_link);
    list_init(&file->reap_link);
    list_init(&file->unpersisted_link);
    list_init(&file->transient_link);
    list_init(&file->promote_link);
    return file;
}

void file_version_path(const struct cache_file *file, uint64_t version, const struct tier_dir *dir,
                       char out[PATH_MAX])
{
    (void)snprintf(out, PATH_MAX, "%.*s/%02x/%" PRIu64 ".%" PRIu64, PATH_MAX - 48, dir->data,
                   (unsigned)(id_container(file->file_id) % TIER_BUCKETS), file->file_id, version);
}

void file_path(const struct cache_file *file, const struct tier_dir *dir, char out[PATH_MAX])
{
    file_version_path(file, file->version, dir, out);
}

static void rank_locked(struct extent *extent, uint32_t index)
{
    const struct cache_file *file = extent->file;

    extent->node.key = policy_key(id_block(id_container(file->file_id), index));
    extent->node.doubled = file->doubled;
    extent->node.part = file->part;
    policy_insert(file_policy(file), &extent->node);
}

void extent_rank_locked(struct cache_file *file, uint32_t extent)
{
    rank_locked(&file->extents[extent], extent);
}

static bool grow_extents(struct cache_file *file, uint32_t page_count)
{
    uint32_t count = (page_count + file->extent_pages - 1) / file->extent_pages;
    struct extent *extents;

    if (count <= file->extent_count) {
        return true;
    }
    /* The policy links to the nodes, so remove them and reinsert them at their new addresses. */
    extents = calloc(count, sizeof(*extents));
    if (extents == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        bool member = i < file->extent_count && file->extents[i].node.member;

        extents[i].file = file;
        extents[i].node.bytes = i < file->extent_count ? file->extents[i].node.bytes : 0;
        if (member) {
            policy_remove(file_policy(file), &file->extents[i].node);
            rank_locked(&extents[i], i);
        }
    }
    if (file->extents != &file->one_extent) {
        free(file->extents);
    }
    file->extents = extents;
    file->extent_count = count;
    return true;
}

/* The length can only grow. */
bool file_set_length_locked(struct cache_file *file, uint64_t length_bytes)
{
    uint64_t pages = (length_bytes + file->page_bytes - 1) / file->page_bytes;
    uint32_t count = (uint32_t)pages, last = block_count_locked(file);
    bool was_whole = last > 0 && !file->detached && block_present_locked(file, last - 1);
    size_t bitmap_bytes = record_bitmap_bytes(count);
    uint32_t *crcs;

    ALX_ASSERT(length_bytes >= file->length_bytes && file->map == NULL);
    if (pages > RECORD_PAGES_MAX || !grow_extents(file, count)) {
        return false;
    }
    if (count > 1 && count > file->page_count) {
        crcs = calloc(1, (size_t)count * sizeof(*crcs) + 2 * bitmap_bytes);
        if (crcs == NULL) {
            return false;
        }
        uint8_t *present = (uint8_t *)(crcs + count);
        memcpy(crcs, file->crcs, (size_t)file->page_count * sizeof(*crcs));
        memcpy(present, file->present, record_bitmap_bytes(file->page_count));
        memcpy(present + bitmap_bytes, file->verified, record_bitmap_bytes(file->page_count));
        if (file->crcs != &file->one_crc) {
            free(file->crcs);
        }
        file->crcs = crcs;
        file->present = present;
        file->verified = present + bitmap_bytes;
    }
    file->page_count = count > file->page_count ? count : file->page_count;
    file->length_bytes = length_bytes;
    if (was_whole && !block_present_locked(file, last - 1)) {
        file->store->block_count--; /* the last block is no longer whole */
    }
    return true;
}

void file_free(struct cache_file *file)
{
    ALX_ASSERT(list_empty(&file->claims));
    /* Close errors cannot lose data here. */
    if (file->fd_read >= 0) {
        (void)close(file->fd_read);
    }
    if (file->fd_write >= 0) {
        (void)close(file->fd_write);
    }
    if (file->map_fd >= 0) {
        (void)close(file->map_fd);
    }
    if (file->map != NULL) {
        (void)munmap(file->map, record_bitmap_bytes(file->page_count));
    }
    if (file->crcs != &file->one_crc) {
        free(file->crcs);
    }
    if (file->extents != &file->one_extent) {
        free(file->extents);
    }
    free(file);
}

void file_unref_locked(struct cache_file *file)
{
    ALX_ASSERT(file->refs > 0);
    if (--file->refs == 0) {
        ALX_ASSERT(file->detached);
        list_push_back(&file->store->dead, &file->reap_link);
        (void)pthread_cond_signal(&file->store->wake);
    }
    file_queue_compact_locked(file);
}

static size_t whole_blocks_locked(const struct cache_file *file)
{
    size_t whole = 0;

    for (uint32_t i = 0; file->pages_present > 0 && i < block_count_locked(file); i++) {
        whole += block_present_locked(file, i);
    }
    return whole;
}

bool file_insert_locked(struct cache_file *file)
{
    if (id_set_get(&file->store->files, file->file_id) != NULL ||
        !id_set_add(&file->store->files, &file->file_id)) {
        return false;
    }
    file->store->block_count += whole_blocks_locked(file);
    file->refs++; /* the table's reference */
    file->pinned = map_get(&file->store->pinned, file->file_id) != NULL;
    return true;
}

void file_rank_locked(struct cache_file *file)
{
    for (uint32_t i = 0; file->dir != NULL && !file->detached && i < file->extent_count; i++) {
        struct policy_node *node = &file->extents[i].node;

        if (file->pinned || file->unpersisted || file->transient) {
            policy_remove(file_policy(file), node);
        } else if (!node->member) {
            extent_rank_locked(file, i);
        }
    }
}

void file_set_unpersisted_locked(struct cache_file *file, bool unpersisted)
{
    bool was = file->unpersisted;

    if (unpersisted) {
        file_retain_locked(file);
    }
    file->unpersisted = unpersisted;
    list_remove(&file->unpersisted_link);
    if (unpersisted) {
        list_push_front(&file->store->unpersisted, &file->unpersisted_link);
    }
    if (!unpersisted && file->dir != NULL && file->dir->lost) {
        file_detach_locked(file, false); /* it was kept only because it was unpersisted */
    } else if (unpersisted != was) {
        file_rank_locked(file);
        file_queue_compact_locked(file);
    }
}

void file_report_locked(struct cache_file *file)
{
    const struct store_observer *observer = &file->store->observer;

    for (uint32_t i = 0; observer->block_added != NULL && i < block_count_locked(file); i++) {
        if (block_present_locked(file, i)) {
            observer->block_added(observer->context, id_block(id_container(file->file_id), i),
                                  file->dir);
        }
    }
}

void file_queue_promote_locked(struct cache_file *file)
{
    struct store *store = file->store;
    uint64_t now_ms;

    if (file->dir == NULL || file->dir->level == 0 || file->transient || file->unpersisted ||
        file->placed || file->detached || !list_empty(&file->promote_link) ||
        store->promote_count == PROMOTE_QUEUE_MAX ||
        !conf_bool(store->conf, CONF_ALLUXIO_WORKER_MANAGEMENT_TIER_PROMOTE_ENABLED)) {
        return;
    }
    now_ms = clock_mono_ms(store->clock);
    if (file->lower_read_ms == 0) {
        file->lower_read_ms = now_ms;
    } else if (clock_elapsed(now_ms, file->lower_read_ms) >= STORE_PROMOTE_AFTER_MS) {
        list_push_back(&store->promote_queue, &file->promote_link);
        store->promote_count++;
    }
}

void file_cancel_promote_locked(struct cache_file *file)
{
    if (!list_empty(&file->promote_link)) {
        list_remove(&file->promote_link);
        file->store->promote_count--;
        file_queue_compact_locked(file);
    }
    file->lower_read_ms = 0;
}

void file_detach_locked(struct cache_file *file, bool unlink_name)
{
    struct store *store = file->store;

    if (file->detached) {
        return;
    }
    file_part_locked(file);
    block_files_drop_locked(file);
    store->block_count -= whole_blocks_locked(file);
    for (uint32_t i = 0; i < block_count_locked(file); i++) {
        if (store->observer.block_removed != NULL && !file->transient &&
            block_present_locked(file, i)) {
            store->observer.block_removed(store->observer.context,
                                          id_block(id_container(file->file_id), i));
        }
    }
    file->detached = true;
    for (uint32_t i = 0; i < file->extent_count; i++) {
        if (file->dir != NULL) {
            policy_remove(file_policy(file), &file->extents[i].node);
        }
    }
    list_remove(&file->reap_link);
    list_remove(&file->dirty_link);
    list_remove(&file->unpersisted_link);
    list_remove(&file->transient_link);
    file_cancel_promote_locked(file);
    id_set_remove(&store->files, file->file_id);
    departures_note(store->departures, file->file_id);
    if (file->dir != NULL) {
        if (!file->transient && !file->dir->lost) {
            /* If this fails, the next startup drops the stale record. */
            (void)!map_put(&store->deleted[file->dir->position], file->file_id, store);
        }
        file->dir->leaving_bytes += file->used_bytes;
        file->dir->transient_bytes -= file->transient ? file->used_bytes : 0;
    }
    if (unlink_name && file->on_disk) {
        file->aside =
            file->unpersisted && file->length_bytes > 0; /* even if all its pages are corrupt */
        file->refs++;                                    /* the reaper's reference */
        list_push_back(&store->unlinks, &file->reap_link);
        (void)pthread_cond_signal(&store->wake);
    }
    file_unref_locked(file); /* the table's reference */
}

void file_remove_locked(struct cache_file *file)
{
    file->unpersisted = false;
    file_detach_locked(file, true);
}

void file_use_ended_locked(struct cache_file *file)
{
    if (file_busy_locked(file) || file->detached) {
        return;
    }
    if (file->transient && file->pages_present > 0) {
        file_idle_transient_locked(file);
    } else if (file->handles == 0 && file->pages_present == 0) {
        file_detach_locked(file, true); /* it never received data */
    }
}

bool file_busy_locked(const struct cache_file *file)
{
    return file->uses > 0 || !list_empty(&file->claims);
}

static int64_t mtime_ns(const struct stat *status)
{
    return (int64_t)status->st_mtim.tv_sec * 1000000000 + status->st_mtim.tv_nsec;
}

void file_stamp(struct cache_file *file, int fd)
{
    struct stat status;

    if (fstat(fd, &status) == 0) {
        store_lock(file->store);
        file->mtime_ns = mtime_ns(&status);
        file->stamped = true;
        store_unlock(file->store);
    }
}

static void unverify_locked(struct cache_file *file)
{
    for (uint32_t page = 0; page < file->page_count; page++) {
        if (bit_get(file->verified, page)) {
            bit_clear(file->verified, page);
            file->pages_verified--;
        }
    }
    file->stamped = false;
    block_files_drop_locked(file);
}

/* Return true if the store is not changing the file: it is whole, or partly verified with no write
 * in progress. */
static bool is_quiescent_locked(const struct cache_file *file)
{
    if (file->continued || file->surplus) { /* the store changed it */
        return false;
    }
    if (file->pages_verified == file->page_count) {
        return file->length_exact;
    }
    list_for_each (at, &file->claims) {
        const struct page_claim *claim = container_of(at, struct page_claim, link);

        if (!claim->checks && !bit_get(file->present, claim->first)) {
            return false;
        }
    }
    return file->stamped;
}

void file_notice_change(struct cache_file *file)
{
    struct stat status;
    bool changed = false;
    int fd;

    store_lock(file->store);
    fd = is_quiescent_locked(file) ? file->fd_read : -1;
    store_unlock(file->store);
    if (fd < 0 || fstat(fd, &status) != 0) {
        return;
    }
    store_lock(file->store);
    if (is_quiescent_locked(file)) {
        changed = (file->pages_verified == file->page_count &&
                   (uint64_t)status.st_size < file->length_bytes) ||
                  (file->stamped && file->mtime_ns != mtime_ns(&status));
        if (changed) {
            unverify_locked(file);
        } else {
            file->mtime_ns = mtime_ns(&status);
            file->stamped = true;
        }
    }
    store_unlock(file->store);
    if (changed) {
        LOG_WARN("event=cache_file_changed file=%" PRIu64 " action=verify_pages", file->file_id);
    }
}

struct cache_file *store_get(struct store *store, uint64_t file_id)
{
    struct cache_file *file;

    store_lock(store);
    file = file_find_locked(store, file_id);
    if (file != NULL) {
        file->refs++;
        file->uses++;
    }
    store_unlock(store);
    if (file != NULL) {
        file_notice_change(file);
    }
    return file;
}

static bool matches_locked(const struct cache_file *file, const struct file_facts *facts)
{
    if (file->block_size_bytes != facts->block_size_bytes) {
        return false;
    }
    if (facts->length_bytes == STORE_LENGTH_UNKNOWN || facts->length_bytes == file->length_bytes) {
        return true;
    }
    /* A longer file matches if the cached data ends on a block boundary. */
    return !file->length_exact && facts->length_bytes > file->length_bytes &&
           file->length_bytes % file->block_size_bytes == 0;
}

bool store_matches(struct cache_file *file, const struct file_facts *facts)
{
    bool result;

    store_lock(file->store);
    result = !file->detached && matches_locked(file, facts);
    store_unlock(file->store);
    return result;
}

/* Learn the final length from @facts. */
static bool settle_length_locked(struct cache_file *file, const struct file_facts *facts)
{
    if (facts->length_bytes == STORE_LENGTH_UNKNOWN || file->length_exact) {
        return true;
    }
    if (!file_set_length_locked(file, facts->length_bytes)) {
        return false;
    }
    file->length_exact = true;
    mark_dirty_locked(file);
    return true;
}

enum alx_code store_obtain(struct store *store, const struct file_facts *facts,
                           struct cache_file **out_file, struct alx_error *err)
{
    struct cache_file *file;
    bool ok;

    store_lock(store);
    file = file_find_locked(store, facts->file_id);
    if (file != NULL && !matches_locked(file, facts)) {
        LOG_INFO("event=cache_dropped file=%" PRIu64 " reason=changed", facts->file_id);
        file_detach_locked(file, true);
        file = NULL;
    }
    if (file == NULL) {
        file = file_new(store, facts->file_id, facts->block_size_bytes,
                        page_bytes_for(store->page_bytes, facts->block_size_bytes));
        ok = file != NULL && settle_length_locked(file, facts) && file_insert_locked(file);
        if (!ok && file != NULL) {
            file_free(file);
        }
    } else {
        ok = settle_length_locked(file, facts);
    }
    if (ok) {
        file_set_dataset_locked(file, facts);
        file->refs++;
        file->uses++;
        *out_file = file;
    }
    store_unlock(store);
    if (ok) {
        file_notice_change(file);
    }
    return ok ? ALX_OK
              : alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                         "file %" PRIu64 " with blocks of %" PRIu64 " bytes cannot be cached: too "
                         "many pages, or out of memory",
                         facts->file_id, facts->block_size_bytes);
}

void store_ref(struct cache_file *file)
{
    store_lock(file->store);
    ALX_ASSERT(file->refs > 0); /* otherwise the reaper is freeing it */
    file->refs++;
    file->uses++;
    store_unlock(file->store);
}

void file_touch_open_locked(struct cache_file *file)
{
    struct store *store = file->store;
    bool was = !list_empty(&file->open_link);
    bool is = file->fd_read >= 0 || file->fd_write >= 0;

    list_remove(&file->open_link);
    if (is) {
        list_push_back(&store->open_files, &file->open_link);
    }
    store->open_count = store->open_count + is - was;
}

/* Detach descriptors above the limit from their files, for the caller to close. */
static size_t trim_open_locked(struct store *store, int *out_fds, size_t max)
{
    size_t count = 0;

    if (store->open_count <= store->open_max) {
        return 0;
    }
    /* Files in use keep their descriptors and move to the back of the list. */
    for (unsigned tries = 0; tries < 16 && count + 2 <= max; tries++) {
        struct cache_file *file;

        if (list_empty(&store->open_files)) {
            break;
        }
        file = container_of(store->open_files.next, struct cache_file, open_link);
        if (file->uses > 0) {
            file_touch_open_locked(file);
            continue;
        }
        if (file->fd_read >= 0) {
            out_fds[count++] = file->fd_read;
        }
        if (file->fd_write >= 0) {
            out_fds[count++] = file->fd_write;
        }
        file->fd_read = file->fd_write = -1;
        file_touch_open_locked(file);
        file_queue_compact_locked(file);
        if (store->open_count <= store->open_max) {
            break;
        }
    }
    return count;
}

void store_put(struct cache_file *file)
{
    int fds[4];
    size_t count;
    int write_fd = -1;
    struct store *store;

    if (file == NULL) {
        return;
    }
    store = file->store;
    store_lock(store);
    ALX_ASSERT(file->uses > 0);
    file->uses--;
    if (file->uses == 0 && store->unused_waiters > 0) {
        (void)pthread_cond_broadcast(&store->changed);
    }
    if (file->uses == 0 && file->fd_write >= 0 && file->length_exact &&
        file->pages_present == file->page_count) {
        write_fd = file->fd_write; /* it will not be written again */
        file->fd_write = -1;
        file_touch_open_locked(file);
    }
    file_use_ended_locked(file);
    file_unref_locked(file);
    count = trim_open_locked(store, fds, sizeof(fds) / sizeof(fds[0]));
    store_unlock(store);
    for (size_t i = 0; i < count; i++) {
        (void)close(fds[i]); /* data that matters was synced at its commit */
    }
    if (write_fd >= 0) {
        (void)close(write_fd);
    }
}

static void detach_with_reason(struct cache_file *file, const char *reason, bool wanted)
{
    store_lock(file->store);
    if (!file->detached) {
        LOG_INFO("event=cache_dropped file=%" PRIu64 " reason=\"%s\"", file->file_id, reason);
        file->unpersisted = file->unpersisted && wanted;
        file_detach_locked(file, true);
    }
    store_unlock(file->store);
}

void store_detach(struct cache_file *file, const char *reason)
{
    detach_with_reason(file, reason, true);
}

void store_discard(struct cache_file *file, const char *reason)
{
    detach_with_reason(file, reason, false);
}
