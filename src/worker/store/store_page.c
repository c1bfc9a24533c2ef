/* Pages and blocks of a cache file.
 *
 * A fetch claims absent pages, reserves space, writes each page with store_write_page(), which
 * wakes that page's waiters, and ends the claim. Pages from before a restart are claimed and
 * checked by store_verify() instead. If the fetch fails, the remaining waiters get its error. A
 * page with a bad checksum is dropped and can be fetched again. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/cond.h"
#include "common/base/crc32c.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/log.h"
#include "common/metrics/metrics.h"
#include "worker/store/store_internal.h"

static bool complete_locked(const struct cache_file *file)
{
    return file->length_exact && file->pages_verified == file->page_count;
}

struct cache_facts cache_file_facts(struct cache_file *file)
{
    struct cache_facts facts = {
        .file_id = file->file_id,
        .block_size_bytes = file->block_size_bytes,
        .page_bytes = file->page_bytes,
    };

    store_lock(file->store);
    facts.page_count = file->page_count;
    facts.length_bytes = file->length_bytes;
    facts.used_bytes = file->used_bytes;
    facts.whole = file->length_exact && file->pages_present == file->page_count;
    facts.complete = complete_locked(file);
    facts.detached = file->detached;
    facts.transient = file->transient;
    facts.dir = file->dir;
    facts.fd = file->fd_read;
    facts.identity = file->identity;
    facts.identity_state = file->identity.known       ? IDENTITY_KNOWN
                           : file->pages_present == 0 ? IDENTITY_OF_NOTHING
                                                      : IDENTITY_OF_WRITTEN;
    store_unlock(file->store);
    return facts;
}

/* --- Presence --- */

enum page_state store_page_state(struct cache_file *file, uint32_t page)
{
    enum page_state state = PAGE_ABSENT;

    store_lock(file->store);
    if (page < file->page_count && bit_get(file->present, page)) {
        state = bit_get(file->verified, page) ? PAGE_READY : PAGE_UNVERIFIED;
    }
    store_unlock(file->store);
    return state;
}

static void access_locked(struct cache_file *file, uint32_t page)
{
    if (file->doubled && page < file->extent_pages &&
        reuse_is_hot(file_reuse(file), file->file_id)) {
        file_retain_locked(file);
    }
    file_note_read_locked(file, page, page < file->page_count && bit_get(file->present, page));
    if (file->dir != NULL && !file->detached) {
        policy_access(file_policy(file), &file->extents[page / file->extent_pages].node);
        file_queue_promote_locked(file);
    }
}

/* Count an access to every extent, since reads through a cache handle are invisible. */
static void access_all_locked(struct cache_file *file)
{
    for (uint32_t extent = 0; extent < file->extent_count; extent++) {
        access_locked(file, extent * file->extent_pages);
    }
}

uint64_t store_ready_bytes(struct cache_file *file, uint64_t offset_bytes, uint64_t max_bytes)
{
    uint64_t end = offset_bytes;
    uint32_t page = (uint32_t)(offset_bytes / file->page_bytes);

    store_lock(file->store);
    if (offset_bytes < file->length_bytes && page < file->page_count &&
        bit_get(file->verified, page)) {
        access_locked(file, page);
    }
    for (;
         page < file->page_count && bit_get(file->verified, page) && end < offset_bytes + max_bytes;
         page++) {
        end = (uint64_t)page * file->page_bytes + page_length_locked(file, page);
    }
    store_unlock(file->store);
    if (end <= offset_bytes) {
        return 0;
    }
    return end - offset_bytes < max_bytes ? end - offset_bytes : max_bytes;
}

uint32_t store_first_not_ready(struct cache_file *file, uint32_t first, uint32_t count)
{
    uint32_t page = first;

    store_lock(file->store);
    while (page < first + count && page < file->page_count && bit_get(file->verified, page)) {
        page++;
    }
    store_unlock(file->store);
    return page;
}

void page_commit_locked(struct cache_file *file, uint32_t page, uint32_t crc, bool notify)
{
    struct extent *extent = &file->extents[page / file->extent_pages];
    uint32_t sequence = page / pages_per_block(file);
    bool arrived;

    ALX_ASSERT(page < file->page_count);
    arrived = !bit_get(file->present, page);
    if (arrived) {
        bit_set(file->present, page);
        file->pages_present++;
        policy_resize(file_policy(file), &extent->node, page_length_locked(file, page));
        file->moving = false;
    }
    file->crcs[page] = crc;
    if (!bit_get(file->verified, page)) {
        if (file->map != NULL) {
            /* Readers of the map see the data before the bit. */
            (void)__atomic_fetch_or(&file->verified[page / 8], (uint8_t)(1u << (page % 8)),
                                    __ATOMIC_RELEASE);
        } else {
            bit_set(file->verified, page);
        }
        file->pages_verified++;
    }
    if (file->detached) {
        return;
    }
    if (extent->node.member) {
        policy_access(file_policy(file), &extent->node);
    } else if (!file->pinned && !file->unpersisted && !file->transient) {
        extent_rank_locked(file, page / file->extent_pages);
    }
    mark_dirty_locked(file);
    if (!arrived || !block_present_locked(file, sequence)) {
        return;
    }
    file->store->block_count++;
    block_file_precopy_locked(file, sequence);
    if (notify && !file->transient && file->store->observer.block_added != NULL) {
        file->store->observer.block_added(file->store->observer.context,
                                          id_block(id_container(file->file_id), sequence),
                                          file->dir);
    }
}

void page_clear_locked(struct cache_file *file, uint32_t page)
{
    uint32_t sequence = page / pages_per_block(file);
    bool was_whole;

    ALX_ASSERT(page < file->page_count);
    if (!bit_get(file->present, page)) {
        return;
    }
    was_whole = block_present_locked(file, sequence);
    block_file_drop_locked(file, page);
    bit_clear(file->present, page);
    file->stamped = false;
    file->pages_present--;
    departures_note(file->store->departures, file->file_id);
    policy_resize(file_policy(file), &file->extents[page / file->extent_pages].node,
                  -(int64_t)page_length_locked(file, page));
    file->moving = false;
    if (bit_get(file->verified, page)) {
        bit_clear(file->verified, page);
        file->pages_verified--;
    }
    if (!file->undivided) {
        file_unreserve_locked(file, page_length_locked(file, page));
    }
    if (file->detached) {
        return;
    }
    mark_dirty_locked(file);
    file->store->block_count -= was_whole;
    if (was_whole && file->store->observer.block_removed != NULL) {
        file->store->observer.block_removed(file->store->observer.context,
                                            id_block(id_container(file->file_id), sequence));
    }
}

/* --- Claims --- */

struct page_claim *claim_over_locked(struct cache_file *file, uint32_t first, uint32_t count)
{
    list_for_each (at, &file->claims) {
        struct page_claim *claim = container_of(at, struct page_claim, link);

        if (first < claim->first + claim->count && claim->first < first + count) {
            return claim;
        }
    }
    return NULL;
}

void claim_begin_locked(struct cache_file *file, uint32_t first, uint32_t count,
                        struct page_claim *claim)
{
    ALX_ASSERT(file->refs > 0); /* as in store_ref() */
    claim->file = file;
    claim->first = first;
    claim->count = count;
    claim->checks = false;
    list_init(&claim->waiters);
    list_push_back(&file->claims, &claim->link);
    file->refs++;
    file->uses++;
}

static enum page_state state_locked(const struct cache_file *file, uint32_t page)
{
    if (!bit_get(file->present, page)) {
        return PAGE_ABSENT;
    }
    return bit_get(file->verified, page) ? PAGE_READY : PAGE_UNVERIFIED;
}

bool store_claim(struct cache_file *file, enum page_state state, uint32_t first, uint32_t count_max,
                 struct page_claim *claim)
{
    uint32_t end = first;

    store_lock(file->store);
    while (end < file->page_count && end - first < count_max && state_locked(file, end) == state &&
           claim_over_locked(file, end, 1) == NULL) {
        end++;
    }
    if (end > first) {
        claim_begin_locked(file, first, end - first, claim);
        claim->checks = state == PAGE_UNVERIFIED;
        file_note_read_locked(file, first, claim->checks);
    }
    store_unlock(file->store);
    return end > first;
}

static void wake_waiters(struct list_node *waiters, const struct alx_error *error)
{
    for (struct list_node *node = list_pop_front(waiters); node != NULL;
         node = list_pop_front(waiters)) {
        struct page_waiter *waiter = container_of(node, struct page_waiter, link);

        waiter->done(waiter, error);
    }
}

void store_claim_end(struct page_claim *claim, const struct alx_error *error)
{
    struct cache_file *file = claim->file;
    struct list_node waiters;

    list_init(&waiters);
    store_lock(file->store);
    list_remove(&claim->link);
    list_splice_back(&waiters, &claim->waiters);
    store_unlock(file->store);
    wake_waiters(&waiters, error);
    store_put(file);
}

bool store_wait(struct cache_file *file, uint32_t page, struct page_waiter *waiter)
{
    struct page_claim *claim;

    store_lock(file->store);
    claim = claim_over_locked(file, page, 1);
    /* Do not wait for a claimed page that is already ready. */
    if (claim != NULL && (page >= file->page_count || !bit_get(file->verified, page))) {
        waiter->page = page;
        list_push_back(&claim->waiters, &waiter->link);
    } else {
        claim = NULL;
    }
    store_unlock(file->store);
    return claim != NULL;
}

/* Commit a page under the lock, then wake its waiters. Return true if the file is complete. */
static bool commit_and_wake(struct page_claim *claim, uint32_t page, uint32_t crc, bool written)
{
    struct cache_file *file = claim->file;
    struct list_node waiters;
    bool complete;

    list_init(&waiters);
    store_lock(file->store);
    page_commit_locked(file, page, crc, true);
    complete = complete_locked(file);
    file->stamped = file->stamped && !written;
    list_for_each_safe (at, &claim->waiters) {
        if (container_of(at, struct page_waiter, link)->page == page) {
            list_remove(at);
            list_push_back(&waiters, at);
        }
    }
    store_unlock(file->store);
    wake_waiters(&waiters, NULL);
    return complete;
}

/* --- Filling and checking --- */

enum alx_code page_write_failed(struct cache_file *file, int error, struct alx_error *err)
{
    (void)dir_failed(file->store, file->dir, error, file->dir->data);
    return alx_from_errno(err, error, "writing to the cache in %s", file->dir->root);
}

void page_written(struct page_claim *claim, uint32_t page, uint32_t crc, int fd)
{
    if (commit_and_wake(claim, page, crc, true)) {
        file_stamp(claim->file, fd);
    }
}

void page_checked(struct page_claim *claim, uint32_t page, uint32_t crc)
{
    (void)commit_and_wake(claim, page, crc, false);
}

enum alx_code store_write_page(struct page_claim *claim, uint32_t page, const void *data,
                               size_t bytes, struct alx_error *err)
{
    struct cache_file *file = claim->file;
    enum alx_code code;
    int fd;

    ALX_ASSERT(page >= claim->first && page < claim->first + claim->count);
    code = file_write_fd(file, &fd, err);
    if (code != ALX_OK) {
        return code;
    }
    if (!io_write(fd, data, bytes, (uint64_t)page * file->page_bytes)) {
        return page_write_failed(file, errno, err);
    }
    page_written(claim, page, crc32c(0, data, bytes), fd);
    return ALX_OK;
}

bool claim_punch(const struct page_claim *claim)
{
    uint64_t page_bytes = claim->file->page_bytes;
    struct alx_error ignored;
    int fd;

    return file_write_fd(claim->file, &fd, &ignored) == ALX_OK &&
           fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                     (off_t)(claim->first * page_bytes), (off_t)(claim->count * page_bytes)) == 0;
}

/* --- Identity --- */

static bool same_identity(const struct cache_file *file, const struct record_identity *identity)
{
    return file->identity.known && file->identity.content_hash == identity->content_hash &&
           file->identity.mount_id == identity->mount_id;
}

enum alx_code store_check_identity(struct cache_file *file, const struct record_identity *identity,
                                   struct alx_error *err)
{
    bool same, evicted;

    store_lock(file->store);
    if (!file->identity.known && file->pages_present == 0) {
        file->identity = *identity;
    }
    same = same_identity(file, identity);
    evicted = same && file->detached;
    if (!same && !file->detached) {
        LOG_INFO("event=cache_dropped file=%" PRIu64 " reason=\"the UFS file changed\"",
                 file->file_id);
        file_detach_locked(file, true);
    }
    store_unlock(file->store);
    if (evicted) {
        return alx_fail_posix(err, ALX_ABORTED, ESTALE, "file %" PRIu64 " was evicted",
                              file->file_id);
    }
    return same ? ALX_OK
                : alx_fail(err, ALX_ABORTED,
                           "the UFS file of %" PRIu64 " is not the one that was cached",
                           file->file_id);
}

void store_set_identity(struct cache_file *file, const struct record_identity *identity)
{
    store_lock(file->store);
    file->identity = *identity;
    file_set_unpersisted_locked(file, false);
    mark_dirty_locked(file);
    store_unlock(file->store);
}

/* --- Cache handles --- */

static void cache_handle_locked(struct cache_file *file)
{
    ALX_ASSERT(file->refs > 0); /* as in store_ref() */
    file->refs++;
    file->handles++;
    file->recall_until_ms = 0;
    if (!file->prefetched) { /* a prefetch already counted this read */
        access_all_locked(file);
    }
}

void store_mark_prefetched(struct cache_file *file)
{
    store_lock(file->store);
    file->prefetched = file->prefetched || (file->used_bytes == 0 && file->uses == 1);
    store_unlock(file->store);
}

bool store_take_prefetched(struct cache_file *file)
{
    bool prefetched;

    store_lock(file->store);
    prefetched = file->prefetched;
    file->prefetched = false;
    store_unlock(file->store);
    return prefetched;
}

void store_open_handle(struct cache_file *file)
{
    store_lock(file->store);
    cache_handle_locked(file);
    store_unlock(file->store);
}

void store_close_handle(struct cache_file *file)
{
    struct store *store = file->store;

    store_lock(store);
    ALX_ASSERT(file->handles > 0);
    file->handles--;
    for (uint32_t i = 0; file->handles == 0 && i < file->extent_count; i++) {
        if (file->extents[i].node.held) {
            policy_hold(file_policy(file), &file->extents[i].node, false);
        }
    }
    file_use_ended_locked(file);
    file_unref_locked(file);
    store_unlock(store);
}

bool store_note_read(struct store *store, uint64_t file_id)
{
    struct cache_file *file;
    bool failed = false;

    store_lock(store);
    file = file_find_locked(store, file_id);
    if (file != NULL) {
        file_set_part_locked(file);
        access_all_locked(file);
        datasets_count(store->datasets, file->dataset, true);
    }
    for (unsigned i = 0; file == NULL && i < store->tiers.dir_count; i++) {
        failed = failed || store->tiers.dirs[i]->lost;
    }
    store_unlock(store);
    return !failed;
}

/* The map is a shared memory file. The verified bitmap moves into it. */
enum alx_code store_handle_map(struct cache_file *file, int *out_fd, struct alx_error *err)
{
    size_t bytes;
    char path[64];
    uint8_t *map = NULL;
    int memory_fd = -1, read_fd = -1;
    enum alx_code code = ALX_OK;

    store_lock(file->store);
    ALX_ASSERT(file->length_exact && file->handles > 0);
    read_fd = file->map_fd;
    bytes = record_bitmap_bytes(file->page_count);
    store_unlock(file->store);
    if (read_fd >= 0) {
        *out_fd = read_fd;
        return ALX_OK;
    }
    memory_fd = memfd_create("alluxio-presence", MFD_CLOEXEC);
    if (memory_fd < 0 || ftruncate(memory_fd, (off_t)bytes) != 0) {
        code = alx_from_errno(err, errno, "making a presence map");
        goto out;
    }
    map = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, memory_fd, 0);
    if (map == MAP_FAILED) {
        map = NULL;
        code = alx_from_errno(err, errno, "mapping a presence map");
        goto out;
    }
    /* Reopen read-only, so that the client cannot write the map. */
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", memory_fd);
    read_fd = open(path, O_RDONLY | O_CLOEXEC);
    if (read_fd < 0) {
        code = alx_from_errno(err, errno, "opening a presence map");
        goto out;
    }
    store_lock(file->store);
    if (file->map == NULL) {
        memcpy(map, file->verified, bytes);
        file->verified = map;
        file->map = map;
        file->map_fd = read_fd;
        map = NULL;
    } else {
        (void)close(read_fd); /* another thread was faster */
    }
    *out_fd = file->map_fd;
    store_unlock(file->store);
out:
    if (map != NULL) {
        (void)munmap(map, bytes);
    }
    if (memory_fd >= 0) {
        (void)close(memory_fd);
    }
    return code;
}

/* Open the file if it is in memory, where opening does not block. */
static void open_if_in_memory(struct store *store, uint64_t file_id)
{
    struct alx_error ignored; /* the slow path reports it */
    struct cache_file *file;
    bool closed;
    int fd;

    store_lock(store);
    file = file_find_locked(store, file_id);
    closed = file != NULL && file->fd_read < 0 && !file->surplus && complete_locked(file) &&
             file->dir != NULL && file->dir->memory_backed;
    if (closed) {
        file->uses++;
        file->refs++;
    }
    store_unlock(store);
    if (closed) {
        (void)!cache_file_fd(file, &fd, &ignored);
        store_put(file);
    }
}

struct cache_file *store_open_complete_handle(struct store *store, const struct file_facts *facts,
                                              int *out_fd)
{
    struct cache_file *file;

    open_if_in_memory(store, facts->file_id);
    store_lock(store);
    file = file_find_locked(store, facts->file_id);
    if (file != NULL && file->fd_read >= 0 && !file->surplus && complete_locked(file) &&
        file->length_bytes == facts->length_bytes) {
        file_set_dataset_locked(file, facts);
        cache_handle_locked(file);
        file->uses++; /* until the descriptor was sent */
        file->refs++;
        *out_fd = file->fd_read;
    } else {
        file = NULL;
    }
    store_unlock(store);
    if (file != NULL) {
        file_notice_change(file);
        if (!cache_file_facts(file).complete) {
            store_close_handle(file);
            store_put(file);
            file = NULL;
        }
    }
    return file;
}

/* --- Blocks --- */

static bool has_block(struct store *store, uint64_t block_id, bool wanted)
{
    struct cache_file *file;
    bool present;

    store_lock(store);
    file = file_find_locked(store, id_file_of_block(block_id));
    present = file != NULL && block_present_locked(file, id_sequence(block_id));
    if (present && wanted) {
        file_retain_locked(file);
    }
    store_unlock(store);
    return present;
}

bool store_has_block(struct store *store, uint64_t block_id)
{
    return has_block(store, block_id, false);
}

bool store_want_block(struct store *store, uint64_t block_id)
{
    return has_block(store, block_id, true);
}

void store_report_block(struct store *store, uint64_t block_id)
{
    struct cache_file *file;

    store_lock(store);
    file = file_find_locked(store, id_file_of_block(block_id));
    if (file != NULL && store->observer.block_added != NULL &&
        block_present_locked(file, id_sequence(block_id))) {
        store->observer.block_added(store->observer.context, block_id, file->dir);
    }
    store_unlock(store);
}

void store_wait_unused(struct store *store, uint64_t file_id, uint64_t wait_ms)
{
    uint64_t deadline_ns = cond_deadline_ns(wait_ms);
    struct cache_file *file;

    store_lock(store);
    store->unused_waiters++;
    do {
        file = file_find_locked(store, file_id);
    } while (file != NULL && file->uses > 0 && space_wait_locked(store, deadline_ns));
    store->unused_waiters--;
    store_unlock(store);
}

/* Return true if the file has pages outside this block and the blocks in @also. */
static bool other_blocks_locked(const struct cache_file *file, uint32_t sequence,
                                const struct map *also)
{
    for (uint32_t i = 0; i < block_count_locked(file); i++) {
        uint32_t first;
        uint32_t end = block_pages_locked(file, i, &first);

        if (also != NULL && map_get(also, id_block(id_container(file->file_id), i)) != NULL) {
            continue;
        }
        for (uint32_t page = first; i != sequence && page < end; page++) {
            if (bit_get(file->present, page)) {
                return true;
            }
        }
    }
    return false;
}

enum removal { REMOVE_ABSENT, REMOVE_BUSY, REMOVE_FILE, REMOVE_BLOCK };

static enum removal removal_locked(struct cache_file *file, uint32_t sequence,
                                   const struct map *also)
{
    uint32_t first;
    uint32_t end = block_pages_locked(file, sequence, &first);

    if (first == end) {
        return REMOVE_ABSENT;
    }
    if (claim_over_locked(file, first, end - first) != NULL) {
        return REMOVE_BUSY;
    }
    if (!other_blocks_locked(file, sequence, also)) {
        return REMOVE_FILE;
    }
    if (file->handles == 0 && file->uses == 0 && !file->unpunched && !file->undivided) {
        return REMOVE_BLOCK;
    }
    /* The file can only be removed whole, which is safe if the UFS has it. */
    return file->identity.known ? REMOVE_FILE : REMOVE_BUSY;
}

enum alx_code store_remove_block(struct store *store, uint64_t block_id, const struct map *also,
                                 struct alx_error *err)
{
    enum removal removal;
    struct cache_file *file;
    struct page_claim claim;
    uint32_t first, end;

    store_lock(store);
    file = file_find_locked(store, id_file_of_block(block_id));
    removal = file != NULL ? removal_locked(file, id_sequence(block_id), also) : REMOVE_ABSENT;
    if (removal == REMOVE_FILE && file->restored) {
        file_detach_locked(file, true);
    } else if (removal == REMOVE_FILE) {
        file_remove_locked(file);
    } else if (removal == REMOVE_BLOCK) {
        end = block_pages_locked(file, id_sequence(block_id), &first);
        for (uint32_t page = first; page < end; page++) {
            page_clear_locked(file, page);
        }
        claim_begin_locked(file, first, end - first, &claim);
    }
    store_unlock(store);
    if (removal == REMOVE_BUSY) {
        return alx_fail(err, ALX_UNAVAILABLE, "block %" PRIu64 " is in use", block_id);
    }
    if (removal == REMOVE_BLOCK) {
        (void)!claim_punch(&claim); /* keep the file: its other blocks may be unique */
        store_claim_end(&claim, NULL);
    }
    metric_add(store_metrics()->blocks_deleted, removal != REMOVE_ABSENT);
    return ALX_OK;
}

size_t store_free_all(struct store *store)
{
    size_t cursor = 0, count = 0, unpersisted = 0;
    struct file_entry *entry;
    struct cache_file **files;

    store_lock(store);
    files = calloc(store->files.count + 1, sizeof(struct cache_file *));
    while (files != NULL && (entry = entry_next_locked(store, &cursor)) != NULL) {
        struct cache_file *file = file_expand_locked(store, entry);

        if (file != NULL && file->unpersisted) {
            unpersisted++;
        } else if (file != NULL) {
            files[count++] = file;
        }
    }
    for (size_t i = 0; i < count; i++) {
        file_detach_locked(files[i], true);
    }
    free(files);
    store_unlock(store);
    return unpersisted;
}

void store_for_each_block(struct store *store, store_block_fn visit, void *context)
{
    size_t cursor = 0;
    struct file_entry *entry;
    bool more = true;

    store_lock(store);
    while (more && (entry = entry_next_locked(store, &cursor)) != NULL) {
        const struct cache_file *file = entry_file(entry);
        uint32_t count = file == NULL                        ? 1
                         : file->withheld || file->transient ? 0
                                                             : block_count_locked(file);

        for (uint32_t i = 0; more && i < count; i++) {
            more =
                (file != NULL && !block_present_locked(file, i)) ||
                visit(context, id_block(id_container(entry->file_id), i), entry_dir(store, entry));
        }
    }
    if (more) {
        staging_for_each_reported_locked(store, visit, context);
    }
    store_unlock(store);
}

void store_report_file(struct cache_file *file)
{
    store_lock(file->store);
    if (file->withheld && !file->detached) {
        file_report_locked(file);
    }
    file->withheld = false;
    store_unlock(file->store);
}
