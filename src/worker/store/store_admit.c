/* What of the things that are read is cached.
 *
 * Where there is room, everything is. Else something colder goes for it, if that is worth less (policy_replaces()).
 * What another worker has, too, is evicted before all that. If not, the file is *passing*: it goes when nobody uses it and its room is needed, so that all who read it at the
 * same time still share one fetch. No master is told of it, and it is in no index. A file too large for that is cached in
 * the place of something else.
 *
 * From the first time that room is short, a part of each directory is kept free for what comes: for passing files,
 * and for new ones until the evictor has made room for them. So no reader waits for it. The part is larger where
 * passing files are large. */
#include <inttypes.h>

#include "common/base/assert.h"
#include "common/metrics/metrics.h"
#include "worker/store/store_internal.h"

#define AHEAD_PART 256u
#define AHEAD_BYTES_MIN (512u << 10)
#define AHEAD_BYTES_MAX (256u << 20)
#define AHEAD_FILES 4u          /* passing at a time, at least, if they are large */
#define AHEAD_PART_MOST 16u     /* never more than this, whatever would be needed */
#define TRANSIENT_PART_MOST 64u /* a larger file does not pass */

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t most(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

void dir_is_short(struct tier_dir *dir, uint64_t file_bytes)
{
    uint64_t usual = least(most(dir->quota_bytes / AHEAD_PART, AHEAD_BYTES_MIN), AHEAD_BYTES_MAX);
    uint64_t wanted = most(usual, file_bytes * AHEAD_FILES);

    dir->ahead_bytes = most(dir->ahead_bytes, least(wanted, dir->quota_bytes / AHEAD_PART_MOST));
}

/* What stays there if nothing is evicted. */
static uint64_t staying_bytes(const struct tier_dir *dir)
{
    return dir->used_bytes - dir->leaving_bytes - dir->transient_bytes;
}

uint64_t dir_lacks_bytes(const struct tier_dir *dir)
{
    if (dir->lost || staying_bytes(dir) + dir->ahead_bytes / 2 <= dir->limit_bytes) {
        return 0;
    }
    return dir->ahead_bytes > dir->transient_bytes ? dir->ahead_bytes - dir->transient_bytes : 0;
}

/* The master may have named it a moment ago. */
static uint8_t part_of_locked(const struct store *store, unsigned dataset)
{
    unsigned part = datasets_part(store->datasets, dataset);

    return part < store->parts.count ? (uint8_t)part : 0;
}

static void rank_anew_locked(struct cache_file *file)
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
        rank_anew_locked(file);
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

/* Will a file that becomes @added be cached? */
static bool is_admitted(struct store *store, const struct policy_node *added)
{
    bool passes = false;

    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        const struct tier_dir *dir = store->tiers.dirs[i];

        if (!dir->lost &&
            (policy_replaces(store->policies[i], added) ||
             staying_bytes(dir) + dir->ahead_bytes + added->bytes <= dir->limit_bytes)) {
            return true;
        }
        passes = passes || (!dir->lost && added->bytes <= dir->quota_bytes / TRANSIENT_PART_MOST);
    }
    return !passes && !added->doubled;
}

enum store_place store_admits(struct store *store, const struct store_ask *ask)
{
    uint64_t file_id = id_file_of_block(ask->block_id);
    enum store_place place = ask->elsewhere ? PLACE_DOUBLED : PLACE_OWN;
    struct policy_node added = {.bytes = ask->bytes, .doubled = ask->elsewhere};
    const struct cache_file *file;
    bool often;

    store_lock(store);
    if (ask->ufs_path != NULL) {
        added.part =
            part_of_locked(store, datasets_find(store->datasets, ask->mount_id, ask->ufs_path));
    }
    if (id_sequence(ask->block_id) == 0) {
        often = reuse_is_favourite(store->parts.at[added.part].reuse, file_id);
    } else { /* a read of many blocks is one read: they follow the first one */
        file = file_find_locked(store, file_id);
        often = file != NULL && file->wanted;
    }
    if (often) {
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
    if (file->transient && !file->judged) { /* not again when it is tried again for want of room */
        file->judged = true;
        file->wanted = reuse_is_favourite(file_reuse(file), file->file_id);
        file->transient = !file->wanted;
    }
}

/* Of the part for what comes, whatever passed: the next one must not wait until something has gone. */
#define FREE_PART 4u
static void keep_some_free_locked(struct store *store, const struct tier_dir *dir)
{
    transient_give_up_locked(store, dir, dir->ahead_bytes / FREE_PART, false);
}

void file_rest_locked(struct cache_file *file)
{
    struct store *store = file->store;
    unsigned at = file->dir->position;

    list_remove(&file->transient_link);
    list_push_back(file->handles > 0 ? &store->transient_leased[at] : &store->transient[at],
                   &file->transient_link);
    keep_some_free_locked(store, file->dir);
}

/* Clients that do not know CACHE_HANDLE_TRANSIENT keep their leases. They close a file whose name is gone. One that is not
 * whole is being read. */
static bool may_go(const struct cache_file *file)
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
            if (may_go(file)) {
                file_detach_locked(file, true);
            } /* else it comes back at the end of its use */
        }
    }
}

/* Nothing is evicted for a passing file at once. */
static bool can_pass(struct cache_file *file, uint64_t bytes)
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
        dir_is_short(dir, file->length_bytes);
        transient_give_up_locked(store, dir, bytes, true); /* for the next one */
    }
    (void)pthread_cond_signal(&store->wake);
    return false;
}

enum alx_code store_reserve(struct cache_file *file, uint64_t bytes, struct alx_error *err)
{
    enum alx_code code;

    store_lock(file->store);
    file_admit_locked(file, file->length_exact ? file->length_bytes : bytes);
    if (file->transient && !can_pass(file, bytes)) {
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

/* It does not pass any more. */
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
        file_tell_locked(file);
    }
}

void file_stay_locked(struct cache_file *file)
{
    file->wanted = true;
    stop_transient_locked(file);
    if (!file->doubled) {
        return;
    }
    file->doubled = false;
    rank_anew_locked(file);
    if (file->dir != NULL && !file->detached) {
        mark_dirty_locked(file);
    }
}

void store_double(struct cache_file *file)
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
    file_stay_locked(file);
    store_unlock(file->store);
}
