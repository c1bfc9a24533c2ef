/* The store's thread. Each round unlinks detached files, frees space, writes index batches,
 * compacts unused files and checks the directories, so that readers wait for none of this.
 *
 * A directory needs space when a reservation was refused or a watermark exceeded. If no request is
 * waiting, the coldest files are demoted (store_mover.c). Otherwise, or if no lower tier has space,
 * they are evicted. Unpersisted files are not in the eviction order and can only be moved.
 *
 * A mount keeps cache handles of closed files. A victim with handles is therefore recalled, and for
 * a while no warmer file is evicted in its place. If its handles are not released by then, it is
 * being read. Such files are evicted last, since their space is freed only when the reader
 * finishes. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/cond.h"
#include "common/base/log.h"
#include "common/metrics/metrics.h"
#include "worker/store/store_internal.h"

#define WRITE_EVERY_MS 1000u
#define CHECK_EVERY_MS 60000u
#define VICTIMS_PER_LOCK 64u
#define RETRY_MS 50u /* when there was nothing to evict */
#define FREE_AHEAD_BYTES_MAX (256ull << 20)
#define RECALL_MS 2000u /* a mount checks once per second */
/* Recall up to this fraction of a quota, and this many extents, in advance. Otherwise each eviction
 * would wait for its own recall. */
#define RECALL_PART 4u
#define RECALL_EXTENTS_MAX 1024u

/* --- Cleaning up detached files --- */

static void unlink_one(struct store *store, struct cache_file *file)
{
    char path[PATH_MAX];

    file_path(file, file->dir, path);
    if (file->aside && !file->dir->lost) {
        if (set_aside(AT_FDCWD, path)) {
            LOG_WARN("event=file_set_aside file=%" PRIu64 " dir=%s bytes=%" PRIu64
                     " reason=\"no under file system has it\" hint=\"look in %s/*/.<file id>.* for "
                     "what is still "
                     "wanted, then delete it\"",
                     file->file_id, file->dir->root, file->length_bytes, file->dir->data);
        }
    } else if (!file->dir->lost && remove(path) != 0 && errno != ENOENT) {
        /* remove() also handles a directory put in the file's place. */
        (void)dir_failed(store, file->dir, errno, path);
    }
    store_lock(store);
    file_unref_locked(file);
    store_unlock(store);
}

static void free_dead_file(struct store *store, struct cache_file *file)
{
    struct tier_dir *dir = file->dir;
    uint64_t used = file->used_bytes;

    store_lock(store);
    list_remove(&file->open_link);
    if (file->fd_read >= 0 || file->fd_write >= 0) {
        store->open_count--;
    }
    store_unlock(store);
    file_free(file); /* closing the descriptors releases the disk space */
    if (dir != NULL) {
        store_lock(store);
        ALX_ASSERT(dir->leaving_bytes >= used);
        dir->leaving_bytes -= used;
        space_release_locked(store, dir, used);
        store_unlock(store);
    }
}

void store_reap(struct store *store)
{
    for (;;) {
        struct list_node *to_unlink, *dead = NULL;

        block_files_reap(store); /* first, because their space is already reassigned */
        store_lock(store);
        to_unlink = list_pop_front(&store->unlinks);
        if (to_unlink == NULL) {
            dead = list_pop_front(&store->dead);
        }
        store_unlock(store);
        if (to_unlink != NULL) {
            unlink_one(store, container_of(to_unlink, struct cache_file, reap_link));
        } else if (dead != NULL) {
            free_dead_file(store, container_of(dead, struct cache_file, reap_link));
        } else {
            break;
        }
    }
}

/* --- Eviction --- */

struct punch {
    struct page_claim claim;
    struct list_node link;
};

static void punch_hole(struct punch *punch)
{
    if (!claim_punch(&punch->claim)) {
        store_detach(punch->claim.file, "a hole could not be punched");
    }
    store_claim_end(&punch->claim, NULL);
    free(punch);
}

static uint32_t blocks_present_locked(const struct cache_file *file)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < block_count_locked(file); i++) {
        count += block_present_locked(file, i);
    }
    return count;
}

static bool only_extent_locked(const struct cache_file *file, uint32_t extent)
{
    for (uint32_t i = 0; i < file->extent_count; i++) {
        if (i != extent && file->extents[i].node.member) {
            return false;
        }
    }
    return true;
}

/* Evict @extent. If the rest of its file stays, add a hole to @punches. Return the bytes freed. */
static uint64_t evict_locked(struct extent *extent, struct list_node *punches)
{
    struct cache_file *file = extent->file;
    uint32_t index = (uint32_t)(extent - file->extents);
    uint64_t before = file->used_bytes;
    uint32_t blocks = blocks_present_locked(file);
    struct punch *punch = NULL;
    uint32_t first, end;

    if (!only_extent_locked(file, index) && file->handles == 0 && !file->unpunched &&
        !file->undivided) {
        punch = calloc(1, sizeof(*punch));
    }
    policy_evict(file_policy(file), &extent->node);
    if (punch == NULL) {
        metric_add(store_metrics()->blocks_evicted, blocks);
        file_detach_locked(file, true);
        return before;
    }
    first = index * file->extent_pages;
    end = first + file->extent_pages < file->page_count ? first + file->extent_pages
                                                        : file->page_count;
    for (uint32_t page = first; page < end; page++) {
        page_clear_locked(file, page);
    }
    metric_add(store_metrics()->blocks_evicted, blocks - blocks_present_locked(file));
    claim_begin_locked(file, first, end - first, &punch->claim);
    list_push_back(punches, &punch->link);
    return before - file->used_bytes;
}

/* Recall the file's cache handles. Return true while the grace period lasts. */
static bool recall_locked(struct cache_file *file)
{
    uint64_t now_ms = clock_mono_ms(file->store->clock);

    if (file->recall_until_ms == 0) {
        file->recall_until_ms = now_ms + RECALL_MS;
        departures_note(file->store->departures, file->file_id);
    }
    return now_ms < file->recall_until_ms;
}

/* Recall the coldest extents that are not set aside, and set them aside. */
static void recall_coldest_locked(struct policy *policy, const struct tier_dir *dir)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < RECALL_EXTENTS_MAX && bytes < dir->quota_bytes / RECALL_PART; i++) {
        struct policy_node *node = policy_coldest(policy);
        struct cache_file *file;

        if (node == NULL) {
            break;
        }
        file = node->compact ? NULL : container_of(node, struct extent, node)->file;
        if (file != NULL && file->handles > 0) {
            (void)recall_locked(file); /* not waited for */
        }
        bytes += node->bytes;
        policy_set_aside(policy, node);
    }
}

enum evicted { EVICTED_ENOUGH, EVICTED_SOME, EVICTED_NONE };

/* Evict a batch of files toward @free_bytes of free space. @read_too includes files whose recall
 * timed out. */
static enum evicted evict_some(struct store *store, unsigned dir_index, uint64_t free_bytes,
                               bool read_too)
{
    struct tier_dir *dir = store->tiers.dirs[dir_index];
    struct policy *policy = store->policies[dir_index];
    struct list_node punches;
    uint64_t recalled_bytes = 0;
    bool enough = false, any = false, recalls = false;

    list_init(&punches);
    store_lock(store);
    for (unsigned victims = 0; victims < VICTIMS_PER_LOCK;) {
        struct policy_node *node;
        struct extent *extent;

        enough = dir->lost || dir->limit_bytes + dir->leaving_bytes + recalled_bytes >=
                                  dir->used_bytes + free_bytes;
        extent = enough ? NULL : extent_expand_locked(store, policy_coldest(policy));
        if (extent == NULL) {
            break;
        }
        node = &extent->node;
        recalls = recalls || (extent->file->handles > 0 && extent->file->recall_until_ms == 0);
        if (extent->file->handles > 0 && recall_locked(extent->file)) {
            recalled_bytes += node->bytes;
            policy_set_aside(policy, node);
        } else if (file_busy_locked(extent->file) || (extent->file->handles > 0 && !read_too)) {
            policy_hold(policy, node, extent->file->handles > 0);
            policy_set_aside(policy, node);
        } else if (evict_locked(extent, &punches) > 0) {
            victims++;
            any = true;
        } /* otherwise the extent had no pages */
    }
    if (recalls) {
        recall_coldest_locked(policy, dir);
    }
    policy_restore_aside(policy);
    store_unlock(store);
    for (struct list_node *at = list_pop_front(&punches); at != NULL;
         at = list_pop_front(&punches)) {
        punch_hole(container_of(at, struct punch, link));
    }
    store_reap(store);
    return enough ? EVICTED_ENOUGH : any ? EVICTED_SOME : EVICTED_NONE;
}

static uint64_t wanted_free_locked(struct store *store, struct tier_dir *dir)
{
    const struct tier *tier = &store->tiers.levels[dir->level];
    uint64_t ahead =
        dir->quota_bytes / 64 < FREE_AHEAD_BYTES_MAX ? dir->quota_bytes / 64 : FREE_AHEAD_BYTES_MAX;
    uint64_t wanted = dir_lacks_bytes(dir);

    if (dir->wanted_bytes > 0) {
        /* Free more than requested, so that the next reservations succeed immediately. */
        uint64_t least =
            (uint64_t)conf_bytes(store->conf, CONF_ALLUXIO_WORKER_TIEREDSTORE_FREE_AHEAD_BYTES);

        ahead = ahead > least ? ahead : least;
        wanted = wanted > dir->wanted_bytes + ahead ? wanted : dir->wanted_bytes + ahead;
        dir->wanted_bytes = 0;
    }
    if (tier_dir_free_bytes(dir) > dir->quota_bytes / 8) {
        dir->headroom_bytes = 0;
    }
    if (store->watermarks[dir->level] && (double)(dir->used_bytes - dir->leaving_bytes) >
                                             tier->high_ratio * (double)dir->quota_bytes) {
        uint64_t low = (uint64_t)((1 - tier->low_ratio) * (double)dir->quota_bytes);

        wanted = wanted > low ? wanted : low;
    }
    return wanted < dir->limit_bytes ? wanted : dir->limit_bytes;
}

static void free_space(struct store *store, unsigned dir_index)
{
    struct tier_dir *dir = store->tiers.dirs[dir_index];
    uint64_t free_bytes;
    enum evicted evicted;
    bool urgent;

    store_lock(store);
    block_files_give_way_locked(store, dir); /* it may be lost or have a lower limit */
    urgent = dir->wanted_bytes > 0;          /* a request is waiting or bypassing the cache */
    /* Evict nothing before the master has sent the pin list. */
    free_bytes = store->pins_known ? wanted_free_locked(store, dir) : 0;
    if (free_bytes > 0) {
        transient_give_up_locked(store, dir, free_bytes, false);
    }
    if (free_bytes > 0 && mover_request_locked(store, dir, free_bytes, urgent)) {
        dir->retry_ms = clock_mono_ms(store->clock) + RETRY_MS;
        free_bytes = 0;
    }
    store_unlock(store);
    if (free_bytes == 0) {
        return;
    }
    while ((evicted = evict_some(store, dir_index, free_bytes, false)) == EVICTED_SOME) {
    }
    while (evicted != EVICTED_ENOUGH &&
           evict_some(store, dir_index, free_bytes, true) == EVICTED_SOME) {
    }
    store_lock(store);
    if (tier_dir_free_bytes(dir) < free_bytes) {
        dir->retry_ms = clock_mono_ms(store->clock) + RETRY_MS;
    }
    store_unlock(store);
}

/* --- Directory checks --- */

static void check_dir(struct store *store, struct tier_dir *dir)
{
    char path[PATH_MAX];
    int fd, error = 0;
    bool lost;

    store_lock(store);
    lost = dir->lost;
    store_unlock(store);
    if (lost) {
        return;
    }
    (void)snprintf(path, sizeof(path), "%.*s/.probe", PATH_MAX - 16, dir->temp);
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        error = errno;
    } else {
        (void)close(fd); /* empty */
        error = unlink(path) == 0 ? 0 : errno;
    }
    if (error != 0 && !dir_failed(store, dir, error, path)) {
        LOG_WARN("event=storage_write_test_failed dir=%s error=\"%s\"", dir->root,
                 strerrordesc_np(error));
    }
}

static void update_limit(struct store *store, struct tier_dir *dir)
{
    uint64_t free_bytes;
    bool limited;

    store_lock(store);
    limited = !dir->lost && dir->limit_bytes < dir->quota_bytes;
    store_unlock(store);
    if (limited) {
        free_bytes = tier_disk_free_bytes(dir);
        store_lock(store);
        tier_dir_raise_limit(dir, free_bytes);
        store_unlock(store);
    }
}

/* --- The thread --- */

static void wait_for_work(struct store *store)
{
    uint64_t now_ms = clock_mono_ms(store->clock);
    uint64_t wait_ms = 500;

    if (!list_empty(&store->unlinks) || !list_empty(&store->dead) ||
        !list_empty(&store->dropped_block_files) || store->run_now || store->stopping) {
        return;
    }
    for (unsigned i = 0; store->pins_known && i < store->tiers.dir_count; i++) {
        const struct tier_dir *dir = store->tiers.dirs[i];

        if (dir->wanted_bytes > 0 || dir_lacks_bytes(dir) > 0) {
            if (dir->retry_ms <= now_ms) {
                return;
            }
            wait_ms = dir->wanted_bytes > 0 ? RETRY_MS : wait_ms; /* a request may be waiting */
        }
    }
    (void)cond_wait_ms(&store->wake, &store->lock, wait_ms);
}

static void run_round(struct store *store, bool all)
{
    uint64_t now_ms = clock_mono_ms(store->clock);

    store_reap(store);
    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        free_space(store, i);
    }
    if (all || now_ms >= store->write_due_ms) {
        store_write_index(store);
        store_compact_files(store);
        store->write_due_ms = now_ms + WRITE_EVERY_MS;
    }
    if (all || now_ms >= store->check_due_ms) {
        for (unsigned i = 0; i < store->tiers.dir_count; i++) {
            update_limit(store, store->tiers.dirs[i]);
            if (conf_bool(store->conf, CONF_ALLUXIO_WORKER_STORAGE_CHECKER_ENABLED)) {
                check_dir(store, store->tiers.dirs[i]);
            }
        }
        store->check_due_ms = now_ms + CHECK_EVERY_MS;
    }
}

void *store_run_thread(void *arg)
{
    struct store *store = arg;
    bool all;

    (void)pthread_setname_np(pthread_self(), "store"); /* only for debugging */
    for (;;) {
        store_lock(store);
        wait_for_work(store);
        if (store->stopping) {
            store_unlock(store);
            return NULL;
        }
        all = store->run_now;
        store->run_now = false;
        store_unlock(store);
        run_round(store, all);
        store_lock(store);
        store->rounds++;
        (void)pthread_cond_broadcast(&store->changed);
        store_unlock(store);
    }
}

void store_run_once(struct store *store)
{
    uint64_t after;

    store_lock(store);
    store->run_now = true;
    after = store->rounds + 2; /* the current round may have started earlier */
    while (store->rounds < after && !store->stopping) {
        store->run_now = store->run_now || store->rounds + 1 >= after;
        (void)pthread_cond_signal(&store->wake);
        (void)pthread_cond_wait(&store->changed, &store->lock);
    }
    store_unlock(store);
}
