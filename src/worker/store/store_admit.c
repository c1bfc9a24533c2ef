/* Admission control.
 *
 * While there is space, everything is cached. Otherwise a file is admitted if colder data is worth
 * less (policy_replaces()); duplicates of other workers' data are evicted first. A file that is not
 * admitted is transient: concurrent readers share one fetch, and it is dropped when it is unused
 * and its space is needed. It is neither reported to the master nor indexed. A file too large to be
 * transient is admitted.
 *
 * After the first shortage, each directory keeps headroom for transient files, and for new files
 * until the evictor catches up. Readers therefore never wait for space. The headroom grows with the
 * size of transient files. */
#include <inttypes.h>

#include "common/base/assert.h"
#include "common/metrics/metrics.h"
#include "worker/store/store_internal.h"

#define HEADROOM_DIVISOR 256u
#define HEADROOM_BYTES_MIN (512u << 10)
#define HEADROOM_BYTES_MAX (256u << 20)
#define HEADROOM_FILES 4u         /* minimum number of large transient files that fit */
#define HEADROOM_MAX_DIVISOR 16u  /* headroom is at most 1/16 of the quota */
#define TRANSIENT_MAX_DIVISOR 64u /* a file above 1/64 of the quota is never transient */

static uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t max_u64(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

void dir_note_shortage(struct tier_dir *dir, uint64_t file_bytes)
{
    uint64_t usual = min_u64(max_u64(dir->quota_bytes / HEADROOM_DIVISOR, HEADROOM_BYTES_MIN),
                             HEADROOM_BYTES_MAX);
    uint64_t wanted = max_u64(usual, file_bytes * HEADROOM_FILES);

    dir->headroom_bytes =
        max_u64(dir->headroom_bytes, min_u64(wanted, dir->quota_bytes / HEADROOM_MAX_DIVISOR));
}

/* Return the bytes that remain if nothing is evicted. */
static uint64_t staying_bytes(const struct tier_dir *dir)
{
    return dir->used_bytes - dir->leaving_bytes - dir->transient_bytes;
}

uint64_t dir_lacks_bytes(const struct tier_dir *dir)
{
    if (dir->lost || staying_bytes(dir) + dir->headroom_bytes / 2 <= dir->limit_bytes) {
        return 0;
    }
    return dir->headroom_bytes > dir->transient_bytes ? dir->headroom_bytes - dir->transient_bytes
                                                      : 0;
}

/* Return the dataset's part, or 0 if that part has not been created yet. */
static uint8_t part_of_locked(const struct store *store, unsigned dataset)
{
    unsigned part = datasets_part(store->datasets, dataset);

    return part < store->parts.count ? (uint8_t)part : 0;
}

static void rerank_locked(struct cache_file *file)
{
    for (uint32_t i = 0; i < file->extent_count; i++) {
        if (file->extents[i].node.member) {
            policy_remove(file_policy(file), &file->extents[i].node);
            extent_rank_locked(file, i);
        }
    }
}

void file_set_part_locked(struct cache_file *file)
{
    if (part_of_locked(file->store, file->dataset) != file->part) {
        file->part = part_of_locked(file->store, file->dataset);
        rerank_locked(file);
    }
}

void file_set_dataset_locked(struct cache_file *file, const struct file_facts *facts)
{
    if (facts->ufs_path != NULL) {
        file->dataset =
            (uint16_t)datasets_find(file->store->datasets, facts->mount_id, facts->ufs_path);
        file_set_part_locked(file);
    }
}

void file_note_read_locked(struct cache_file *file, uint32_t page, bool cached)
{
    uint64_t key = id_block(id_container(file->file_id), page / file->extent_pages);
    struct reuse_read read = cache_parts_note_read(&file->store->parts, file->part, key, cached);

    metric_add(cached ? store_metrics()->hits : store_metrics()->misses, (int64_t)read.reads);
    if (read.reads > 0) {
        datasets_expect(file->store->datasets, file->dataset, read.chance);
    }
}

/* Return true if a file described by @added would be admitted. */
static bool is_admitted(struct store *store, const struct policy_node *added)
{
    bool can_be_transient = false;

    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        const struct tier_dir *dir = store->tiers.dirs[i];

        if (!dir->lost &&
            (policy_replaces(store->policies[i], added) ||
             staying_bytes(dir) + dir->headroom_bytes + added->bytes <= dir->limit_bytes)) {
            return true;
        }
        can_be_transient = can_be_transient ||
                           (!dir->lost && added->bytes <= dir->quota_bytes / TRANSIENT_MAX_DIVISOR);
    }
    return !can_be_transient && !added->doubled;
}

enum store_place store_admits(struct store *store, const struct store_admit_request *ask)
{
    uint64_t file_id = id_file_of_block(ask->block_id);
    enum store_place place = ask->elsewhere ? PLACE_DOUBLED : PLACE_OWN;
    struct policy_node added = {.bytes = ask->bytes, .doubled = ask->elsewhere};
    const struct cache_file *file;
    bool hot;

    store_lock(store);
    if (ask->ufs_path != NULL) {
        added.part =
            part_of_locked(store, datasets_find(store->datasets, ask->mount_id, ask->ufs_path));
    }
    if (id_sequence(ask->block_id) == 0) {
        hot = reuse_is_hot(store->parts.at[added.part].reuse, file_id);
    } else { /* later blocks follow the decision for the first */
        file = file_find_locked(store, file_id);
        hot = file != NULL && file->wanted;
    }
    if (hot) {
        place = PLACE_OWN;
    } else if (!is_admitted(store, &added)) {
        place = PLACE_NONE;
    }
    store_unlock(store);
    return place;
}

void file_admit_locked(struct cache_file *file, uint64_t bytes)
{
    const struct policy_node added = {.part = file->part, .bytes = bytes};

    if (file->used_bytes > 0 || file->on_disk || file->detached) {
        return;
    }
    file->transient =
        !file->wanted && !file->doubled && !file->pinned && !is_admitted(file->store, &added);
    if (file->transient && !file->judged) { /* count only once across retries */
        file->judged = true;
        file->wanted = reuse_is_hot(file_reuse(file), file->file_id);
        file->transient = !file->wanted;
    }
}

/* Fraction of the headroom kept free even of transient files, so the next one need not wait. */
#define FREE_PART 4u
static void keep_some_free_locked(struct store *store, const struct tier_dir *dir)
{
    transient_give_up_locked(store, dir, dir->headroom_bytes / FREE_PART, false);
}

void file_idle_transient_locked(struct cache_file *file)
{
    struct store *store = file->store;
    unsigned at = file->dir->position;

    list_remove(&file->transient_link);
    list_push_back(file->handles > 0 ? &store->transient_leased[at] : &store->transient[at],
                   &file->transient_link);
    keep_some_free_locked(store, file->dir);
}

/* Return true if a transient file can be dropped. Clients that do not know CACHE_HANDLE_TRANSIENT
 * keep their handles, but close a file once it is unlinked. An incomplete file with handles is
 * being read. */
static bool can_drop(const struct cache_file *file)
{
    return !file_busy_locked(file) &&
           (file->handles == 0 || file->pages_present == file->page_count);
}

void transient_give_up_locked(struct store *store, const struct tier_dir *dir, uint64_t bytes,
                              bool leased_too)
{
    struct list_node *lists[] = {&store->transient[dir->position],
                                 &store->transient_leased[dir->position]};

    for (unsigned i = 0; i < (leased_too ? 2 : 1); i++) {
        while (dir->used_bytes - dir->leaving_bytes + bytes > dir->limit_bytes) {
            struct list_node *node = list_pop_front(lists[i]);
            struct cache_file *file;

            if (node == NULL) {
                break;
            }
            file = container_of(node, struct cache_file, transient_link);
            if (can_drop(file)) {
                file_detach_locked(file, true);
            } /* otherwise it is requeued when its use ends */
        }
    }
}

/* Return true if a transient file fits now. It never waits for eviction. */
static bool transient_fits(struct cache_file *file, uint64_t bytes)
{
    struct store *store = file->store;

    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        struct tier_dir *dir = store->tiers.dirs[i];

        if (dir->lost || (file->dir != NULL && file->dir != dir)) {
            continue;
        }
        if (tier_dir_free_bytes(dir) >= bytes) {
            return true;
        }
        dir_note_shortage(dir, file->length_bytes);
        transient_give_up_locked(store, dir, bytes, true); /* for the next file */
    }
    (void)pthread_cond_signal(&store->wake);
    return false;
}

enum alx_code store_reserve(struct cache_file *file, uint64_t bytes, struct alx_error *err)
{
    enum alx_code code;

    store_lock(file->store);
    file_admit_locked(file, file->length_exact ? file->length_bytes : bytes);
    if (file->transient && !transient_fits(file, bytes)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                        "no space for %" PRIu64 " bytes: what is cached is read more often", bytes);
    } else {
        code = file_reserve_locked(file, bytes, NULL, err);
    }
    if (code == ALX_OK) {
        keep_some_free_locked(file->store, file->dir);
    }
    if (code == ALX_OK && dir_lacks_bytes(file->dir) > 0) {
        (void)pthread_cond_signal(&file->store->wake);
    }
    store_unlock(file->store);
    return code;
}

/* Turn a transient file into an admitted one. */
static void stop_transient_locked(struct cache_file *file)
{
    if (!file->transient) {
        return;
    }
    file->transient = false;
    list_remove(&file->transient_link);
    if (file->dir != NULL && !file->detached) {
        ALX_ASSERT(file->dir->transient_bytes >= file->used_bytes);
        file->dir->transient_bytes -= file->used_bytes;
        mark_dirty_locked(file);
        file_rank_locked(file);
        file_report_locked(file);
    }
}

void file_retain_locked(struct cache_file *file)
{
    file->wanted = true;
    stop_transient_locked(file);
    if (!file->doubled) {
        return;
    }
    file->doubled = false;
    rerank_locked(file);
    if (file->dir != NULL && !file->detached) {
        mark_dirty_locked(file);
    }
}

void store_mark_duplicate(struct cache_file *file)
{
    store_lock(file->store);
    if (!file->wanted && (file->transient || file->used_bytes == 0)) {
        file->doubled = true;
        stop_transient_locked(file);
    }
    store_unlock(file->store);
}

void store_want(struct cache_file *file)
{
    store_lock(file->store);
    file_retain_locked(file);
    store_unlock(file->store);
}
