/* Opening and closing the block store, quotas, pins and statistics.
 *
 * store_open() opens the directories and their indexes, adopts the listed files (store_load()) and
 * starts the store's thread. store_close() stops the thread and writes the indexes. */
#include "worker/store/store.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "common/base/buf.h"
#include "common/base/assert.h"
#include "common/base/log.h"
#include "worker/store/index.h"
#include "worker/store/store_internal.h"

/* Maximum number of cache files with open descriptors. */
#define OPEN_FILES_MAX 100000u

/* Return the default policy. The older property wins, as in Alluxio. */
static enum policy_kind default_policy(const struct conf *conf)
{
    const char *annotator = conf_class(conf, CONF_ALLUXIO_WORKER_BLOCK_ANNOTATOR_CLASS);
    const char *evictor = conf_class(conf, CONF_ALLUXIO_WORKER_EVICTOR_CLASS);

    return policy_kind_parse(evictor != NULL ? evictor : annotator);
}

static enum alx_code read_settings(struct store *store, const struct conf *conf,
                                   struct policy_options *policy, struct alx_error *err)
{
    const char *allocator = conf_class(conf, CONF_ALLUXIO_WORKER_ALLOCATOR_CLASS);
    int64_t page_bytes = conf_bytes(conf, CONF_ALLUXIO_WORKER_PAGE_STORE_PAGE_SIZE);
    int64_t percent, bandwidth;
    char key[96];

    store->allocator = tier_allocator_parse(allocator);
    policy->step_factor = conf_double(conf, CONF_ALLUXIO_WORKER_BLOCK_ANNOTATOR_LRFU_STEP_FACTOR);
    policy->attenuation_factor =
        conf_double(conf, CONF_ALLUXIO_WORKER_BLOCK_ANNOTATOR_LRFU_ATTENUATION_FACTOR);
    if (policy->step_factor < 0 || policy->step_factor > 1 || policy->attenuation_factor < 2) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s=%g, %s=%g: want 0 to 1, and at least 2",
                        CONF_ALLUXIO_WORKER_BLOCK_ANNOTATOR_LRFU_STEP_FACTOR, policy->step_factor,
                        CONF_ALLUXIO_WORKER_BLOCK_ANNOTATOR_LRFU_ATTENUATION_FACTOR,
                        policy->attenuation_factor);
    }
    if (page_bytes < 4096 || page_bytes > (16 << 20) || (page_bytes & (page_bytes - 1)) != 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s=%" PRId64 ": want a power of two from 4KB to 16MB",
                        CONF_ALLUXIO_WORKER_PAGE_STORE_PAGE_SIZE, page_bytes);
    }
    store->page_bytes = (uint32_t)page_bytes;
    store->conf = conf;
    percent = conf_int(conf, CONF_ALLUXIO_WORKER_MANAGEMENT_TIER_PROMOTE_QUOTA_PERCENT);
    bandwidth = conf_bytes(conf, CONF_ALLUXD_WORKER_TIER_BANDWIDTH);
    if (percent < 0 || percent > 100 || bandwidth <= 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s=%" PRId64 ", %s=%" PRId64 ": want 0 to 100, and a size above 0",
                        CONF_ALLUXIO_WORKER_MANAGEMENT_TIER_PROMOTE_QUOTA_PERCENT, percent,
                        CONF_ALLUXD_WORKER_TIER_BANDWIDTH, bandwidth);
    }
    store->promote_percent = (unsigned)percent;
    store->move_bandwidth = (uint64_t)bandwidth;
    /* Alluxio 2.9 evicts only on demand. Its default watermarks would evict from a cache that fits,
     * so honor them only if they are set explicitly. */
    for (unsigned level = 0; level < store->tiers.level_count; level++) {
        (void)snprintf(key, sizeof(key), "alluxio.worker.tieredstore.level%u.watermark.high.ratio",
                       level);
        store->watermarks[level] = conf_is_set(conf, key);
    }
    return ALX_OK;
}

enum alx_code store_check_conf(const struct conf *conf, struct alx_error *err)
{
    struct store *scratch = calloc(1, sizeof(*scratch));
    struct policy_options policy = {0};
    enum alx_code code;

    if (scratch == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "cache store: out of memory");
    }
    code = read_settings(scratch, conf, &policy, err);
    free(scratch);
    return code == ALX_OK ? tiers_check_conf(conf, err) : code;
}

static enum alx_code open_indexes(struct store *store, struct alx_error *err)
{
    char path[PATH_MAX];
    enum alx_code code = ALX_OK;

    for (unsigned i = 0; code == ALX_OK && i < store->tiers.dir_count; i++) {
        struct tier_dir *dir = store->tiers.dirs[i];

        if (dir->lost) {
            continue;
        }
        (void)snprintf(path, sizeof(path), "%.*s/.index", PATH_MAX - 16, dir->data);
        code = index_open(path, &dir->index, err);
        if (code != ALX_OK && tiers_can_spare(&store->tiers, dir, code)) {
            dir_lost_locked(store, dir, log_text(err->message)); /* there are no threads yet */
            code = ALX_OK;
        }
    }
    return code;
}

static void free_store(struct store *store)
{
    size_t cursor = 0;
    struct file_entry *entry;

    orphans_free(store);
    while ((entry = entry_next_locked(store, &cursor)) != NULL) {
        const struct cache_file *file = entry_file(entry);

        ALX_ASSERT(file == NULL || (file->uses == 0 && file->handles == 0));
        entry_free(entry);
    }
    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        index_close(store->tiers.dirs[i]->index);
        policy_free(store->policies[i]);
        map_deinit(&store->deleted[i]);
    }
    tiers_close(&store->tiers);
    id_set_deinit(&store->files);
    map_deinit(&store->block_files);
    pool_free(store->copiers);
    departures_free(store->departures);
    map_deinit(&store->writing);
    map_deinit(&store->pinned);
    (void)pthread_mutex_destroy(&store->lock);
    (void)pthread_mutex_destroy(&store->join_lock);
    (void)pthread_cond_destroy(&store->wake);
    (void)pthread_cond_destroy(&store->mover_wake);
    (void)pthread_cond_destroy(&store->changed);
    cache_parts_deinit(&store->parts);
    datasets_free(store->datasets);
    free(store);
}

static void stop_thread(struct store *store, pthread_t thread)
{
    store_lock(store);
    store->stopping = true;
    (void)pthread_cond_broadcast(&store->wake);
    (void)pthread_cond_broadcast(&store->changed);
    (void)pthread_cond_broadcast(&store->mover_wake);
    store_unlock(store);
    (void)pthread_join(thread, NULL);
}

static void init_store(struct store *store, const struct store_options *options)
{
    struct rlimit files;

    (void)pthread_mutex_init(&store->lock, NULL); /* none of these fails on Linux */
    (void)pthread_mutex_init(&store->join_lock, NULL);
    (void)pthread_cond_init(&store->wake, NULL);
    (void)pthread_cond_init(&store->mover_wake, NULL);
    (void)pthread_cond_init(&store->changed, NULL);
    store->clock = options->clock;
    store->observer = options->observer;
    for (unsigned i = 0; i < TIER_DIRS_MAX; i++) {
        list_init(&store->dirty[i]);
        list_init(&store->transient[i]);
        list_init(&store->transient_leased[i]);
        list_init(&store->idle_block_files[i]);
    }
    list_init(&store->dropped_block_files);
    list_init(&store->left);
    list_init(&store->open_files);
    list_init(&store->unlinks);
    list_init(&store->dead);
    list_init(&store->compact_queue);
    list_init(&store->late);
    list_init(&store->unpersisted);
    list_init(&store->promote_queue);
    store->open_max = 512;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur / 4 > store->open_max) {
        store->open_max = files.rlim_cur / 4 < OPEN_FILES_MAX ? files.rlim_cur / 4 : OPEN_FILES_MAX;
    }
}

static enum alx_code start_threads(struct store *store, struct alx_error *err)
{
    int error = pthread_create(&store->thread, NULL, store_run_thread, store);

    if (error == 0) {
        error = pthread_create(&store->mover, NULL, store_run_mover, store);
        if (error != 0) {
            stop_thread(store, store->thread);
        }
    }
    return error == 0 ? ALX_OK : alx_from_errno(err, error, "starting the store's threads");
}

/* Update the cache parts from the datasets. If out of memory, keep the rules and return false. */
static bool set_parts(struct store *store)
{
    while (store->parts.count < datasets_part_count(store->datasets)) {
        if (!cache_parts_add(&store->parts)) {
            return false;
        }
    }
    for (unsigned i = 0; i < store->parts.count; i++) {
        const struct part_rule rule = datasets_rule(store->datasets, i);

        cache_parts_set_rule(&store->parts, i, &rule);
    }
    return true;
}

enum alx_code store_open(const struct store_options *options, struct store **out_store,
                         struct alx_error *err)
{
    struct store *store = calloc(1, sizeof(*store));
    struct policy_options policy = {0};
    enum alx_code code;

    if (store == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "cache store: out of memory");
    }
    init_store(store, options);
    code = tiers_open(options->conf, &store->tiers, err);
    if (code == ALX_OK) {
        code = read_settings(store, options->conf, &policy, err);
    }
    if (code == ALX_OK) {
        policy.parts = &store->parts;
        store->datasets = datasets_new(default_policy(options->conf));
        if (store->datasets == NULL || !set_parts(store)) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "cache store: out of memory");
        }
    }
    if (code == ALX_OK) {
        code = departures_new(&store->departures, err);
    }
    if (code == ALX_OK) {
        code = pool_new("blocks", STORE_COPIERS_MAX, STORE_COPIERS_MAX, &store->copiers, err);
    }
    for (unsigned i = 0; code == ALX_OK && i < store->tiers.dir_count; i++) {
        store->policies[i] = policy_new(&policy);
        if (store->policies[i] == NULL) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "cache store: out of memory");
        }
    }
    if (code == ALX_OK) {
        code = open_indexes(store, err);
    }
    if (code == ALX_OK) {
        code = store_load(store, err);
    }
    if (code == ALX_OK) {
        code = start_threads(store, err);
    }
    if (code != ALX_OK) {
        free_store(store);
        return code;
    }
    *out_store = store;
    return ALX_OK;
}

int store_departures_fd(const struct store *store)
{
    return departures_fd(store->departures);
}

void store_close(struct store *store)
{
    if (store == NULL) {
        return;
    }
    stop_thread(store, store->mover);
    stop_thread(store, store->thread);
    block_files_close(store);
    store_forget_late(store);
    store_reap(store);
    store_write_index(store);
    ALX_ASSERT(store->writing.count == 0);
    free_store(store);
}

/* --- Quotas --- */

static void set_quota_locked(struct store *store, struct tier_dir *dir, uint64_t bytes)
{
    if (bytes == dir->quota_bytes) {
        return;
    }
    LOG_INFO("event=quota_changed dir=%s bytes=%" PRIu64 " used=%" PRIu64, dir->root, bytes,
             dir->used_bytes);
    if (dir->limit_bytes == dir->quota_bytes || dir->limit_bytes > bytes) {
        dir->limit_bytes = bytes; /* otherwise keep the lower limit of a full disk */
    }
    dir->quota_bytes = bytes;
    dir->headroom_bytes = dir->retry_ms = 0;
    if (dir->used_bytes > dir->limit_bytes) {
        dir_note_shortage(dir, 0);
        transient_give_up_locked(store, dir, 0, true);
    }
    (void)pthread_cond_signal(&store->wake);
    (void)pthread_cond_broadcast(&store->changed);
}

void store_follow_quotas(struct store *store)
{
    for (unsigned level = 0; level < store->tiers.level_count; level++) {
        uint64_t quotas[TIER_DIRS_MAX];
        struct alx_error err = {0};
        unsigned at = 0;

        if (tier_read_quotas(store->conf, level, quotas, &err) != ALX_OK) {
            LOG_WARN("event=quota_not_changed error=\"%s\"", log_text(err.message));
            continue;
        }
        store_lock(store);
        for (unsigned i = 0; i < store->tiers.dir_count; i++) {
            if (store->tiers.dirs[i]->level == level) {
                set_quota_locked(store, store->tiers.dirs[i], quotas[at++]);
            }
        }
        store_unlock(store);
    }
}

/* --- Pins --- */

/* Return false if out of memory. */
static bool set_pinned_locked(struct store *store, struct file_entry *entry, bool pinned)
{
    struct cache_file *file;

    if (entry_is_pinned(entry) == pinned) {
        return true;
    }
    file = file_expand_locked(store, entry);
    if (file == NULL) {
        return false;
    }
    file->pinned = pinned;
    file->placed = false;
    if (pinned) {
        file_retain_locked(file);
    }
    file_rank_locked(file);
    if (file->unpersisted) { /* it may have been persisted: check it first */
        file_set_unpersisted_locked(file, true);
    }
    return true;
}

enum alx_code store_set_pinned(struct store *store, const int64_t *file_ids, size_t count,
                               struct alx_error *err)
{
    uint64_t hash = count > 0 ? hash_bytes(file_ids, count * sizeof(*file_ids)) : 0;
    struct map pinned = {0};
    struct file_entry *entry;
    size_t cursor = 0;
    bool same, all = true;

    store_lock(store);
    same = store->pins_known && store->pinned_hash == hash && store->pinned.count == count;
    store_unlock(store);
    if (same) {
        return ALX_OK;
    }
    for (size_t i = 0; i < count; i++) {
        if (!map_put(&pinned, (uint64_t)file_ids[i], store)) {
            map_deinit(&pinned);
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "pin list: out of memory");
        }
    }
    store_lock(store);
    while ((entry = entry_next_locked(store, &cursor)) != NULL) {
        all = set_pinned_locked(store, entry, map_get(&pinned, entry->file_id) != NULL) && all;
    }
    map_deinit(&store->pinned);
    store->pinned = pinned;
    store->pinned_hash = all ? hash : ~hash; /* on failure, force a retry with the next list */
    store->pins_known = true;
    (void)pthread_cond_signal(&store->wake);
    store_unlock(store);
    return ALX_OK;
}

size_t store_list_unpersisted(struct store *store, int64_t *out_ids, size_t max)
{
    struct list_node listed;
    size_t count = 0;

    list_init(&listed);
    store_lock(store);
    while (count < max && !list_empty(&store->unpersisted)) {
        struct list_node *at = list_pop_front(&store->unpersisted);

        out_ids[count++] = (int64_t)container_of(at, struct cache_file, unpersisted_link)->file_id;
        list_push_back(&listed, at);
    }
    list_splice_back(&store->unpersisted, &listed);
    store_unlock(store);
    return count;
}

bool store_list_unpersisted_in_memory(struct store *store, struct buf *ids)
{
    bool good = true;

    store_lock(store);
    list_for_each (at, &store->unpersisted) {
        const struct cache_file *file = container_of(at, struct cache_file, unpersisted_link);

        if (file->dir != NULL && file->dir->memory_backed) {
            good = good && buf_append(ids, &file->file_id, sizeof(file->file_id));
        }
    }
    store_unlock(store);
    return good;
}

/* Clear the only-copy mark of a cache file. */
static void mark_persisted(const char *path)
{
    struct stat status;

    /* Another link to the inode may still be an only copy (store_append.c). */
    if (stat(path, &status) == 0 && status.st_nlink == 1) {
        (void)chmod(path, MODE_PERSISTED); /* matters only if the index is lost */
    }
}

void store_set_persisted(struct store *store, const int64_t *file_ids, size_t count)
{
    char path[PATH_MAX];

    for (size_t i = 0; i < count; i++) {
        struct cache_file *file;
        bool marked;

        store_lock(store);
        file = file_find_locked(store, (uint64_t)file_ids[i]);
        marked = file != NULL && file->unpersisted && file->on_disk;
        if (marked) {
            file_path(file, file->dir, path);
        }
        if (file != NULL) {
            file_set_unpersisted_locked(file, false);
        }
        store_unlock(store);
        if (marked) {
            mark_persisted(path);
        }
    }
    store_lock(store);
    (void)pthread_cond_signal(&store->wake);
    store_unlock(store);
}

bool store_is_unpersisted(struct store *store, uint64_t file_id)
{
    const struct cache_file *file;
    bool unpersisted;

    store_lock(store);
    file = file_find_locked(store, file_id);
    unpersisted = file != NULL && file->unpersisted;
    store_unlock(store);
    return unpersisted;
}

enum alx_code store_keep_block(struct store *store, uint64_t block_id, struct alx_error *err)
{
    struct cache_file *file = store_get(store, id_file_of_block(block_id));
    enum alx_code code = ALX_OK;
    bool present = false;

    if (file != NULL) {
        store_lock(store);
        present = !file->detached && block_present_locked(file, id_sequence(block_id));
        if (present) {
            file_set_unpersisted_locked(file, true);
        }
        store_unlock(store);
    }
    code = present ? file_keep(file, true, err)
                   : alx_fail(err, ALX_NOT_FOUND, "block %" PRIu64 " was evicted", block_id);
    store_put(file);
    return code;
}

/* --- Statistics --- */

struct store_usage store_total_usage(struct store *store)
{
    struct store_usage sum = {0};

    for (unsigned level = 0; level < store_tier_count(store); level++) {
        struct store_usage usage = store_tier_usage(store, level);

        sum.capacity_bytes += usage.capacity_bytes;
        sum.used_bytes += usage.used_bytes;
    }
    return sum;
}

unsigned store_tier_count(const struct store *store)
{
    return store->tiers.level_count;
}

const char *store_tier_alias(const struct store *store, unsigned level)
{
    return store->tiers.levels[level].alias;
}

struct store_usage store_tier_usage(struct store *store, unsigned level)
{
    struct store_usage usage = {0};

    store_lock(store);
    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        const struct tier_dir *dir = store->tiers.dirs[i];

        if (dir->level == level && !dir->lost) {
            usage.capacity_bytes += dir->quota_bytes;
            usage.used_bytes += dir->used_bytes;
        }
    }
    store_unlock(store);
    return usage;
}

const struct tiers *store_tiers(const struct store *store)
{
    return &store->tiers;
}

bool store_dir_lost(struct store *store, const struct tier_dir *dir)
{
    store_lock(store);
    bool lost = dir->lost;
    store_unlock(store);
    return lost;
}

void store_count_read(struct store *store, int64_t mount_id, const char *ufs_path, bool hit)
{
    if (ufs_path == NULL) {
        return;
    }
    store_lock(store);
    datasets_count(store->datasets, datasets_find(store->datasets, mount_id, ufs_path), hit);
    store_unlock(store);
}

enum alx_code store_set_datasets(struct store *store, const struct dataset_place *places,
                                 size_t count, struct alx_error *err)
{
    bool ok;

    store_lock(store);
    ok = datasets_set(store->datasets, places, count) && set_parts(store);
    datasets_show_policies(store->datasets, &store->parts);
    store_unlock(store);
    return ok ? ALX_OK : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "cached paths: out of memory");
}

struct reuse_hits store_hits(struct store *store)
{
    struct reuse_hits all = {0};
    double reads = 0;

    store_lock(store);
    for (unsigned i = 0; i < store->parts.count; i++) {
        struct reuse_hits part = reuse_hits(store->parts.at[i].reuse);
        double part_reads = (double)reuse_now(store->parts.at[i].reuse);

        all.found += part.found * part_reads;
        all.expected += part.expected * part_reads;
        reads += part_reads;
    }
    store_unlock(store);
    all.found = reads > 0 ? all.found / reads : 0;
    all.expected = reads > 0 ? all.expected / reads : 0;
    return all;
}

size_t store_records_pending(struct store *store)
{
    size_t count = 0;

    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        if (store_dir_lost(store, store->tiers.dirs[i])) {
            continue; /* nothing more is written there */
        }
        index_lock(store->tiers.dirs[i]->index); /* wait for a batch in flight */
        store_lock(store);
        count += store->deleted[i].count;
        list_for_each (at, &store->dirty[i]) {
            count++;
        }
        store_unlock(store);
        index_unlock(store->tiers.dirs[i]->index);
    }
    return count;
}

size_t store_file_count(struct store *store)
{
    store_lock(store);
    size_t count = store->files.count;
    store_unlock(store);
    return count;
}

size_t store_block_count(struct store *store)
{
    store_lock(store);
    size_t count = store->block_count;
    store_unlock(store);
    return count;
}
