/* The mover thread copies whole files between directories. No request waits for it.
 *
 * Moves between tiers are rate limited (alluxd.worker.tier.bandwidth). When a directory is short of
 * space, its cold files are demoted. Files that cannot be evicted are demoted too, or moved within
 * the tier. Files reread in a lower tier are promoted into free space or in place of less valuable
 * data (policy_replaces()).
 *
 * Readable unpersisted files are moved out of a failed directory to any directory that has or can
 * free space. Moves that fail because the file is in use or space is short are retried. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "common/base/cond.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/log.h"
#include "worker/store/store_internal.h"

#define RETRY_MS 1000u
#define TRIES_MAX 64u          /* busy files to skip when looking for an idle one */
#define UNPERSISTED_MAX 10000u /* unpersisted files to scan under the lock */
#define SPARE_PART 16u         /* 1/16 of a quota, so that files do not bounce back */

struct mover {
    struct store *store;
    int64_t budget_bytes; /* token bucket; negative while paying off the last file */
    uint64_t filled_ms;
};

static bool is_stranded_locked(const struct cache_file *file)
{
    return file->unpersisted && file->dir != NULL && file->dir->lost;
}

static bool any_lost_locked(const struct store *store)
{
    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        if (store->tiers.dirs[i]->lost) {
            return true;
        }
    }
    return false;
}

/* Return the ids of all unpersisted files in lost directories. The caller frees the array. */
static uint64_t *list_stranded(struct store *store, size_t *out_count)
{
    size_t count = 0;
    uint64_t *ids;

    *out_count = 0;
    store_lock(store);
    if (!any_lost_locked(store)) {
        store_unlock(store);
        return NULL;
    }
    list_for_each (at, &store->unpersisted) {
        count += is_stranded_locked(container_of(at, struct cache_file, unpersisted_link));
    }
    ids = count > 0 ? calloc(count, sizeof(*ids)) : NULL;
    list_for_each (at, &store->unpersisted) {
        const struct cache_file *file = container_of(at, struct cache_file, unpersisted_link);

        if (ids != NULL && is_stranded_locked(file)) {
            ids[(*out_count)++] = file->file_id;
        }
    }
    store_unlock(store);
    return ids;
}

/* Return true if the file still exists on disk. */
static bool can_be_opened(struct cache_file *file)
{
    struct alx_error err;
    int fd;

    return cache_file_fd(file, &fd, &err) == ALX_OK || err.code == ALX_RESOURCE_EXHAUSTED;
}

/* Return true if the whole file is readable. */
static bool can_be_read(struct cache_file *file)
{
    uint8_t *buffer = io_memory_new(SUM_BUFFER_BYTES);
    struct cache_facts facts = cache_file_facts(file);
    struct alx_error ignored; /* retried later */
    bool good = true;
    int fd;

    if (buffer == NULL || cache_file_fd(file, &fd, &ignored) != ALX_OK) {
        free(buffer);
        return true;
    }
    for (uint64_t at = 0; good && at < facts.length_bytes; at += SUM_BUFFER_BYTES) {
        good = io_read(fd, buffer, SUM_BUFFER_BYTES, at) >= 0 || errno != EIO;
    }
    free(buffer);
    return good;
}

static void drop_unreadable(struct cache_file *file)
{
    LOG_ERROR("event=unpersisted_file_lost file=%" PRIu64 " dir=%s reason=\"it cannot be read\" "
              "hint=\"repair the directory and restart the worker\"",
              file->file_id, file->dir->root);
    store_lock(file->store);
    file_detach_locked(file, false);
    store_unlock(file->store);
}

/* Choose a target directory that is not volatile memory, or return NULL. */
static struct tier_dir *choose_rescue_dir_locked(struct store *store, uint64_t bytes)
{
    uint64_t now_ms = clock_mono_ms(store->clock);
    struct tier_dir *best = NULL;

    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        struct tier_dir *dir = store->tiers.dirs[i];

        if (!dir->lost && !dir->memory_backed && dir->full_until_ms <= now_ms &&
            tier_dir_free_bytes(dir) >= bytes &&
            (best == NULL || tier_dir_free_bytes(dir) > tier_dir_free_bytes(best))) {
            best = dir;
        }
    }
    return best;
}

/* Move a file out of a lost directory. Return the bytes moved. */
static uint64_t rescue_file(struct store *store, uint64_t file_id)
{
    struct cache_file *file = store_get(store, file_id);
    struct tier_dir *target = NULL;
    struct alx_error err = {0};
    enum alx_code code = ALX_NOT_FOUND;
    uint64_t bytes = 0;
    bool busy;

    if (file == NULL) {
        return 0;
    }
    store_lock(store);
    busy = file->uses > 1 || !list_empty(&file->claims); /* it may not exist on disk yet */
    store_unlock(store);
    if (busy) {
        store_put(file);
        return 0;
    }
    if (!can_be_opened(file)) {
        drop_unreadable(file);
        store_put(file);
        return 0;
    }
    store_lock(store);
    bytes = file->used_bytes;
    if (is_stranded_locked(file)) {
        target = choose_rescue_dir_locked(store, bytes);
        code = space_reserve_locked(store, &target, bytes, bytes, NULL, &err);
    }
    if (code == ALX_OK) {
        space_release_locked(store, target, bytes); /* file_move() reserves it again */
    }
    store_unlock(store);
    if (code == ALX_OK) {
        code = file_move(file, target, &err);
    }
    if (code != ALX_OK && err.posix != 0 && !can_be_read(file)) {
        drop_unreadable(file);
    }
    store_put(file);
    return code == ALX_OK ? bytes : 0;
}

static void rescue_all(struct store *store)
{
    size_t count, moved = 0;
    uint64_t *ids = list_stranded(store, &count);
    uint64_t bytes = 0;

    for (size_t i = 0; i < count && !atomic_load(&store->stopping); i++) {
        uint64_t more = rescue_file(store, ids[i]);

        moved += more > 0;
        bytes += more;
    }
    free(ids);
    if (moved > 0) {
        LOG_INFO("event=unpersisted_files_moved files=%zu bytes=%" PRIu64 " left=%zu "
                 "reason=\"their storage directory failed\"",
                 moved, bytes, count - moved);
    }
}

/* --- Between tiers --- */

static bool may_move(struct mover *mover)
{
    struct store *store = mover->store;
    uint64_t now_ms = clock_mono_ms(clock_real()); /* copying takes real time */
    uint64_t elapsed_ms = clock_elapsed(now_ms, mover->filled_ms);

    elapsed_ms = elapsed_ms < 1000 ? elapsed_ms : 1000; /* cap the burst at one second */
    mover->budget_bytes += (int64_t)(store->move_bandwidth * elapsed_ms / 1000);
    if (mover->budget_bytes > (int64_t)store->move_bandwidth) {
        mover->budget_bytes = (int64_t)store->move_bandwidth;
    }
    mover->filled_ms = now_ms;
    return mover->budget_bytes > 0 && !atomic_load(&store->stopping);
}

static bool lacks_locked(const struct tier_dir *dir, uint64_t bytes)
{
    return !dir->lost && dir->limit_bytes + dir->leaving_bytes < dir->used_bytes + bytes;
}

static struct tier_dir *dir_below_locked(struct store *store, const struct tier_dir *dir,
                                         uint64_t bytes)
{
    return dir->level + 1 < store->tiers.level_count
               ? tiers_choose(&store->tiers, store->allocator, dir->level + 1, bytes, bytes,
                              clock_mono_ms(store->clock), &store->allocator_cursor)
               : NULL;
}

static bool is_idle_locked(const struct cache_file *file)
{
    return !file_busy_locked(file) && file->handles == 0 && !file->withheld && !file->continued &&
           file->older == NULL;
}

/* Return another directory of the same tier with ample free space. */
static struct tier_dir *dir_beside_locked(struct store *store, const struct tier_dir *dir,
                                          uint64_t bytes)
{
    struct tier_dir *best = NULL;

    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        struct tier_dir *other = store->tiers.dirs[i];

        if (other != dir && other->level == dir->level && !other->lost &&
            tier_dir_free_bytes(other) >= bytes + other->quota_bytes / SPARE_PART &&
            (best == NULL || tier_dir_free_bytes(other) > tier_dir_free_bytes(best))) {
            best = other;
        }
    }
    return best;
}

/* Choose the coldest unused file and its target directory. */
static struct cache_file *choose_cold_locked(struct store *store, const struct tier_dir *dir,
                                             struct tier_dir **out_target)
{
    struct policy *policy = store->policies[dir->position];
    struct cache_file *file = NULL;
    struct extent *extent = extent_expand_locked(store, policy_coldest(policy));

    for (unsigned i = 0; extent != NULL && i < TRIES_MAX; i++) {
        file = extent->file;
        if (is_idle_locked(file)) {
            break;
        }
        file = NULL;
        policy_set_aside(policy, &extent->node);
        extent = extent_expand_locked(store, policy_coldest(policy));
    }
    policy_restore_aside(policy);
    *out_target = file != NULL ? dir_below_locked(store, dir, file->used_bytes) : NULL;
    return *out_target != NULL ? file : NULL;
}

/* Likewise for unpersisted files, which cannot be evicted. */
static struct cache_file *choose_unpersisted_locked(struct store *store, const struct tier_dir *dir,
                                                    struct tier_dir **out_target)
{
    unsigned looked = 0;

    list_for_each (at, &store->unpersisted) {
        struct cache_file *file = container_of(at, struct cache_file, unpersisted_link);

        if (++looked > UNPERSISTED_MAX) {
            break;
        }
        if (file->dir != dir || !is_idle_locked(file)) {
            continue;
        }
        *out_target = dir_below_locked(store, dir, file->used_bytes);
        if (*out_target == NULL) {
            *out_target = dir_beside_locked(store, dir, file->used_bytes);
        }
        if (*out_target != NULL) {
            return file;
        }
    }
    return NULL;
}

/* Move one file out of @dir. Return false if none can move or there is enough space. */
static bool demote_one(struct mover *mover, struct tier_dir *dir, uint64_t bytes)
{
    struct store *store = mover->store;
    struct cache_file *file = NULL;
    struct tier_dir *target = NULL;
    struct alx_error err = {0};
    enum alx_code code;
    uint64_t moved = 0;

    store_lock(store);
    if (lacks_locked(dir, bytes)) {
        file = choose_cold_locked(store, dir, &target);
        file = file != NULL ? file : choose_unpersisted_locked(store, dir, &target);
    }
    if (file != NULL) {
        moved = file->used_bytes;
        file->refs++;
        file->uses++;
    }
    store_unlock(store);
    if (file == NULL) {
        return false;
    }
    code = file_move(file, target, &err);
    if (code == ALX_OK) {
        mover->budget_bytes -= (int64_t)moved;
    } else {
        LOG_DEBUG("event=demote_failed file=%" PRIu64 " error=\"%s\"", file->file_id,
                  log_text(err.message));
    }
    store_put(file);
    return code == ALX_OK;
}

bool mover_request_locked(struct store *store, struct tier_dir *dir, uint64_t bytes, bool urgent)
{
    const struct extent *coldest =
        extent_expand_locked(store, policy_coldest(store->policies[dir->position]));
    const struct cache_file *file = coldest != NULL ? coldest->file : NULL;
    bool failed_before = dir->demote_failed;

    if (!lacks_locked(dir, bytes) || store->tiers.dir_count == 1) {
        return false;
    }
    dir->demote_bytes = bytes;
    dir->demote_failed = false;
    (void)pthread_cond_signal(&store->mover_wake);
    return !urgent && !failed_before && file != NULL &&
           dir_below_locked(store, dir, file->used_bytes);
}

/* Return false if the rate limit left work to do. */
static bool demote_all(struct mover *mover)
{
    struct store *store = mover->store;
    bool done = true;

    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        struct tier_dir *dir = store->tiers.dirs[i];
        uint64_t bytes;
        bool may = true;

        store_lock(store);
        bytes = dir->demote_bytes;
        store_unlock(store);
        while (bytes > 0 && (may = may_move(mover)) && demote_one(mover, dir, bytes)) {
        }
        store_lock(store);
        if (may && dir->demote_bytes == bytes) {
            dir->demote_bytes = 0;
            dir->demote_failed = lacks_locked(dir, bytes);
        }
        store_unlock(store);
        done = done && may;
    }
    return done;
}

/* Choose a directory one tier up that has space or, with @swap, less valuable data. */
static struct tier_dir *choose_above_locked(struct store *store, const struct cache_file *file,
                                            bool swap)
{
    const struct policy_node added = {
        .part = file->part, .bytes = file->used_bytes, .doubled = file->doubled};
    struct tier_dir *best = NULL;

    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        struct tier_dir *dir = store->tiers.dirs[i];
        uint64_t most = swap ? dir->limit_bytes : dir->quota_bytes / 100 * store->promote_percent;
        uint64_t held = swap ? 0 : dir->used_bytes;

        if (dir->level + 1 == file->dir->level && !dir->lost && held + file->used_bytes <= most &&
            (!swap || policy_replaces(store->policies[i], &added)) &&
            (best == NULL || tier_dir_free_bytes(dir) > tier_dir_free_bytes(best))) {
            best = dir;
        }
    }
    return best;
}

static void promote_file(struct mover *mover, struct cache_file *file)
{
    struct store *store = mover->store;
    struct alx_error err = {0};
    struct tier_dir *target;
    bool swap = false;
    uint64_t bytes;

    store_lock(store);
    bytes = file->used_bytes;
    target = file->unpersisted ? NULL : choose_above_locked(store, file, false);
    if (target == NULL && !file->unpersisted &&
        conf_bool(store->conf, CONF_ALLUXIO_WORKER_MANAGEMENT_TIER_ALIGN_ENABLED)) {
        swap = true;
        target = choose_above_locked(store, file, true);
    }
    store_unlock(store);
    while (target != NULL && swap && demote_one(mover, target, bytes)) {
    }
    if (target != NULL && file_move(file, target, &err) == ALX_OK) {
        mover->budget_bytes -= (int64_t)bytes;
    } else if (target != NULL) {
        LOG_DEBUG("event=promote_failed file=%" PRIu64 " error=\"%s\"", file->file_id,
                  log_text(err.message));
    }
}

/* Return false if the rate limit left work to do. */
static bool promote_all(struct mover *mover)
{
    struct store *store = mover->store;
    struct cache_file *file = NULL;
    bool may;

    while ((may = may_move(mover))) {
        store_lock(store);
        file = list_empty(&store->promote_queue)
                   ? NULL
                   : container_of(store->promote_queue.next, struct cache_file, promote_link);
        if (file != NULL) {
            file_cancel_promote_locked(file); /* dequeue it even if promotion fails */
            file->refs++;
            file->uses++;
        }
        store_unlock(store);
        if (file == NULL) {
            break;
        }
        promote_file(mover, file);
        store_put(file);
    }
    return may;
}

void *store_run_mover(void *arg)
{
    struct store *store = arg;
    struct mover mover = {.store = store, .filled_ms = clock_mono_ms(clock_real())};
    bool done;

    (void)pthread_setname_np(pthread_self(), "store-mover"); /* only for debugging */
    while (!atomic_load(&store->stopping)) {
        rescue_all(store);
        store_settle_late(store);
        done = demote_all(&mover);
        done = promote_all(&mover) && done;
        store_lock(store);
        if (!store->stopping) {
            (void)cond_wait_ms(&store->mover_wake, &store->lock, done ? RETRY_MS : RETRY_MS / 10);
        }
        store_unlock(store);
    }
    return NULL;
}
