/* Block paths for Alluxio's Java clients, which map a file that starts at the block's first byte.
 *
 * For the first block that is the cache file. Any other block is copied to a block file on request,
 * and the next block is copied in advance. Each reader gets its own hard link. The reader waits
 * briefly for the copy, and streams through the worker if it takes longer or there is no space. If
 * such readers were seen recently, written or loaded blocks are copied as soon as they are whole.
 *
 * Block files are kept for later readers in otherwise unused space. They count as used bytes only
 * while awaited or read. An idle one is dropped as soon as real free space falls below a fraction
 * of the quota, so it is gone before new data needs the space. (Transient files count until they
 * are dropped. Counting block files that way would push new files to lower tiers and stop
 * prefetching.)
 *
 * A block file has no record or checksums. It is dropped on restart and whenever its block may have
 * changed. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/cond.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/metrics/metrics.h"
#include "worker/store/store_internal.h"

#define FREE_PART 8u /* block files leave 1/8 of a quota free */
#define STEP_BYTES (8u << 20)
/* A copy read within this time is not dropped for another. Otherwise random reads over more blocks
 * than fit would each cause a copy. */
#define KEEP_MS 60000u
#define RECENT_MS 3600000u

struct block_file {
    struct store *store;
    struct tier_dir *dir;
    uint64_t block_id, bytes;
    uint64_t version; /* part of its name */
    uint64_t read_ms; /* time of creation or last release */
    unsigned users;   /* waiters and readers */
    bool made;
    bool dropped;              /* not in the table; freed after its users and copier finish */
    struct timespec mtime;     /* when the copy finished */
    struct list_node link;     /* in the idle or dropped list, if it has no users */
    struct cache_file *source; /* a use, held while copying */
    struct pool_job job;
};

static void copy_path(const struct block_file *copy, char out[PATH_MAX])
{
    (void)snprintf(out, PATH_MAX, "%.*s/block.%" PRIu64, PATH_MAX - 40, copy->dir->temp,
                   copy->version);
}

static uint64_t block_id_of(const struct cache_file *file, uint32_t sequence)
{
    return id_block(id_container(file->file_id), sequence);
}

/* --- Space --- */

/* Hand a dropped copy to the reaper unless it is still in use. */
static void to_reaper_locked(struct block_file *copy)
{
    if (copy->users == 0 && copy->source == NULL) {
        list_push_back(&copy->store->dropped_block_files, &copy->link);
        (void)pthread_cond_signal(&copy->store->wake);
    }
}

static void begin_idle_locked(struct block_file *copy)
{
    copy->read_ms = clock_mono_ms(copy->store->clock);
    copy->dir->idle_bytes += copy->bytes;
    list_push_back(&copy->store->idle_block_files[copy->dir->position], &copy->link);
}

static void end_idle_locked(struct block_file *copy)
{
    list_remove(&copy->link);
    copy->dir->idle_bytes -= copy->bytes;
}

static void drop_locked(struct block_file *copy)
{
    if (copy == NULL || copy->dropped) {
        return;
    }
    copy->dropped = true;
    (void)map_remove(&copy->store->block_files, copy->block_id);
    if (copy->users == 0) {
        end_idle_locked(copy);
        to_reaper_locked(copy);
    }
}

void block_file_drop_locked(const struct cache_file *file, uint32_t page)
{
    drop_locked(
        map_get(&file->store->block_files, block_id_of(file, page / pages_per_block(file))));
}

void block_files_drop_locked(const struct cache_file *file)
{
    for (uint32_t i = 1; file->store->block_files.count > 0 && i < block_count_locked(file); i++) {
        drop_locked(map_get(&file->store->block_files, block_id_of(file, i)));
    }
}

/* Return the usage limit including block files. It is below the eviction watermark. */
static uint64_t ceiling_bytes(const struct store *store, const struct tier_dir *dir)
{
    uint64_t bytes = dir->lost ? 0 : dir->limit_bytes;

    if (store->watermarks[dir->level]) {
        bytes = (uint64_t)(store->tiers.levels[dir->level].high_ratio * (double)bytes);
    }
    return bytes - bytes / FREE_PART;
}

/* Drop copies idle for @unread_ms until @bytes more fit. Return false if they do not. */
static bool drop_idle_locked(struct store *store, const struct tier_dir *dir, uint64_t bytes,
                             uint64_t unread_ms)
{
    struct list_node *idle = &store->idle_block_files[dir->position];

    while (dir->used_bytes + dir->idle_bytes + bytes > ceiling_bytes(store, dir)) {
        struct block_file *oldest =
            list_empty(idle) ? NULL : container_of(idle->next, struct block_file, link);

        if (oldest == NULL ||
            clock_elapsed(clock_mono_ms(store->clock), oldest->read_ms) < unread_ms) {
            return false;
        }
        drop_locked(oldest);
    }
    return true;
}

void block_files_give_way_locked(struct store *store, const struct tier_dir *dir)
{
    (void)drop_idle_locked(store, dir, 0, 0); /* the evictor does the rest */
}

static void use_locked(struct block_file *copy)
{
    if (copy->users++ == 0) {
        end_idle_locked(copy);
        copy->dir->used_bytes += copy->bytes;
    }
}

static void put_locked(struct block_file *copy)
{
    struct store *store = copy->store;

    ALX_ASSERT(copy->users > 0);
    if (--copy->users > 0) {
        return;
    }
    space_release_locked(store, copy->dir, copy->bytes);
    if (copy->dropped) {
        to_reaper_locked(copy);
        return;
    }
    begin_idle_locked(copy);
    block_files_give_way_locked(store, copy->dir);
}

void block_files_reap(struct store *store)
{
    char path[PATH_MAX];

    for (;;) {
        struct list_node *node;

        store_lock(store);
        node = list_pop_front(&store->dropped_block_files);
        store_unlock(store);
        if (node == NULL) {
            break;
        }
        copy_path(container_of(node, struct block_file, link), path);
        (void)unlink(path); /* leftovers are removed at the next startup */
        free(container_of(node, struct block_file, link));
    }
}

void block_files_close(struct store *store)
{
    pool_close(store->copiers);
    store_lock(store);
    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        while (!list_empty(&store->idle_block_files[i])) {
            drop_locked(container_of(store->idle_block_files[i].next, struct block_file, link));
        }
    }
    ALX_ASSERT(store->block_files.count == 0);
    store_unlock(store);
}

/* --- Copying --- */

/* Return true if the disk can hold the rest of the quota. Otherwise block files could fill the disk
 * and make a writer fail. */
static bool disk_has_space(const struct block_file *copy)
{
    const struct tier_dir *dir = copy->dir;
    uint64_t taken, limit;

    store_lock(copy->store);
    limit = dir->limit_bytes;
    taken = dir->used_bytes + dir->idle_bytes + limit / FREE_PART / 2;
    taken -= taken < copy->bytes ? taken : copy->bytes; /* it may have been dropped */
    store_unlock(copy->store);
    return taken >= limit || tier_disk_free_bytes(dir) >= limit - taken;
}

static bool is_wanted(const struct block_file *copy)
{
    store_lock(copy->store);
    bool wanted = !copy->dropped && !copy->store->stopping;
    store_unlock(copy->store);
    return wanted;
}

/* Copy the block. copy_file_range(2) uses a reflink where supported. */
static enum alx_code copy_bytes(struct block_file *copy, int from, int to, struct alx_error *err)
{
    uint64_t begin = id_sequence(copy->block_id) * copy->source->block_size_bytes;
    struct stat status;

    for (uint64_t at = 0; at < copy->bytes; at += STEP_BYTES) {
        size_t want = (size_t)piece_length(copy->bytes, STEP_BYTES, at / STEP_BYTES);
        ssize_t got;

        if (!is_wanted(copy)) {
            return alx_fail(err, ALX_CANCELLED, "it is not wanted any more");
        }
        got = io_copy(from, begin + at, to, at, want);
        if (got < 0) {
            return alx_from_errno(err, errno, "copying");
        }
        if ((size_t)got < want) {
            return alx_fail(err, ALX_DATA_LOSS, "the cache file is shorter than it was");
        }
    }
    if (fstat(to, &status) != 0) {
        return alx_from_errno(err, errno, "fstat of the copy");
    }
    copy->mtime = status.st_mtim;
    return ALX_OK;
}

static enum alx_code write_copy(struct block_file *copy, struct alx_error *err)
{
    char path[PATH_MAX];
    int from, to;
    enum alx_code code = cache_file_fd(copy->source, &from, err);

    if (code != ALX_OK) {
        return code;
    }
    if (file_is_still_written(copy->source)) {
        return alx_fail(err, ALX_CANCELLED, "the program that wrote it may still change it");
    }
    if (!disk_has_space(copy)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "the disk has less space than the quota says");
    }
    copy_path(copy, path);
    to = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, MODE_PERSISTED);
    if (to < 0) {
        return alx_from_errno(err, errno, "making %s", path);
    }
    code = copy_bytes(copy, from, to, err);
    if (close(to) != 0 && code == ALX_OK) {
        code = alx_from_errno(err, errno, "closing %s", path);
    }
    return code;
}

/* A failure does not mark the directory lost. The reader falls back to streaming, which detects
 * that. */
static void copy_job(struct pool_job *job)
{
    static _Atomic long long last_ms;
    struct block_file *copy = container_of(job, struct block_file, job);
    struct store *store = copy->store;
    struct cache_file *source = copy->source;
    struct alx_error err = {0};
    enum alx_code code;

    block_files_reap(store); /* the copy may need their space */
    code = write_copy(copy, &err);
    if (code == ALX_OK) {
        metric_add(store_metrics()->block_files_made, 1);
    } else if (code != ALX_CANCELLED && log_every(&last_ms, 60000)) {
        LOG_WARN("event=block_file_failed block=%" PRIu64 " dir=%s error=\"%s\" action=stream",
                 copy->block_id, copy->dir->root, log_text(err.message));
    }
    file_notice_change(source); /* drops the copy if the source changed */
    store_lock(store);
    copy->made = code == ALX_OK;
    copy->source = NULL;
    if (copy->dropped) {
        to_reaper_locked(copy);
    } else if (!copy->made) {
        drop_locked(copy);
    }
    store->copier_count--;
    (void)pthread_cond_broadcast(&store->changed);
    store_unlock(store);
    store_put(source);
}

static bool is_ready_locked(const struct cache_file *file, uint32_t sequence)
{
    uint32_t first;
    uint32_t end = block_pages_locked(file, sequence, &first);

    for (uint32_t page = first; page < end; page++) {
        if (!bit_get(file->verified, page)) {
            return false;
        }
    }
    return first < end && !file->detached;
}

/* Return the block's copy, starting one if needed, or NULL if that is not possible. */
static struct block_file *obtain_locked(struct cache_file *file, uint32_t sequence)
{
    struct store *store = file->store;
    struct tier_dir *dir = file->dir;
    uint64_t bytes = piece_length(file->length_bytes, file->block_size_bytes, sequence);
    struct alx_error ignored; /* the reader falls back to streaming */
    struct block_file *copy;

    if (!is_ready_locked(file, sequence)) {
        return NULL;
    }
    copy = map_get(&store->block_files, block_id_of(file, sequence));
    if (copy != NULL && copy->bytes == bytes) {
        return copy;
    }
    drop_locked(copy); /* the last block has grown */
    if (store->copier_count == STORE_COPIERS_MAX ||
        dir->used_bytes + bytes > ceiling_bytes(store, dir) ||
        !drop_idle_locked(store, dir, bytes, KEEP_MS) || (copy = malloc(sizeof(*copy))) == NULL) {
        return NULL;
    }
    *copy = (struct block_file){
        .store = store,
        .dir = dir,
        .block_id = block_id_of(file, sequence),
        .bytes = bytes,
        .version = ++store->last_version,
        .source = file,
        .job.run = copy_job,
    };
    list_init(&copy->link);
    if (!map_put(&store->block_files, copy->block_id, copy) ||
        pool_submit(store->copiers, &copy->job, &ignored) != ALX_OK) {
        (void)map_remove(&store->block_files, copy->block_id);
        free(copy);
        return NULL;
    }
    store->copier_count++;
    begin_idle_locked(copy); /* idle, so it takes no space from writers */
    file->refs++;
    file->uses++;
    return copy;
}

/* Skip blocks cached by a read: their reader is already active and may be a mount. */
void block_file_precopy_locked(struct cache_file *file, uint32_t sequence)
{
    const struct store *store = file->store;

    if (sequence > 0 && file->wanted && !file->writer_open && !file->undivided &&
        clock_mono_ms(store->clock) < store->shared_until_ms) {
        (void)obtain_locked(file, sequence); /* on failure it is copied on request */
    }
}

/* --- Names --- */

/* Link @fd under a shared path. Use the descriptor, since the original name may be gone. */
static enum alx_code link_for_client(int fd, const struct tier_dir *dir, char out_path[PATH_MAX],
                                     struct alx_error *err)
{
    char open_path[32];
    struct stat status;

    tier_dir_shared_path(dir, out_path);
    (void)snprintf(open_path, sizeof(open_path), "/proc/self/fd/%d", fd);
    if (fstat(fd, &status) != 0 ||
        ((status.st_mode & MODE_PERSISTED) != MODE_PERSISTED && /* the umask removed bits */
         fchmod(fd, (status.st_mode & 07777) | MODE_PERSISTED) != 0) ||
        linkat(AT_FDCWD, open_path, AT_FDCWD, out_path, AT_SYMLINK_FOLLOW) != 0) {
        return alx_from_errno(err, errno, "linking %s", out_path);
    }
    return ALX_OK;
}

static enum alx_code link_copy(const struct block_file *copy, char out_path[PATH_MAX],
                               struct alx_error *err)
{
    char path[PATH_MAX];
    struct stat status;
    enum alx_code code;
    int fd;

    copy_path(copy, path);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return alx_from_errno(err, errno, "opening %s", path);
    }
    if (fstat(fd, &status) != 0 || (uint64_t)status.st_size != copy->bytes ||
        status.st_mtim.tv_sec != copy->mtime.tv_sec ||
        status.st_mtim.tv_nsec != copy->mtime.tv_nsec) {
        code = alx_fail(err, ALX_DATA_LOSS, "%s was modified externally", path);
    } else {
        code = link_for_client(fd, copy->dir, out_path, err);
    }
    (void)close(fd); /* nothing was written */
    return code;
}

/* Take a use of the finished copy. Return NULL if it is not ready within @wait_ms. */
static struct block_file *await_copy(struct cache_file *file, uint32_t sequence, uint32_t wait_ms)
{
    struct store *store = file->store;
    uint64_t deadline_ns = cond_deadline_ns(wait_ms);
    struct block_file *copy;

    store_lock(store);
    copy = obtain_locked(file, sequence);
    if (copy != NULL) {
        use_locked(copy);
        if (sequence + 1 < block_count_locked(file)) {
            (void)obtain_locked(file, sequence + 1); /* most readers are sequential */
        }
        while (!copy->made && !copy->dropped && space_wait_locked(store, deadline_ns)) {
        }
        if (!copy->made || copy->dropped) {
            put_locked(copy);
            copy = NULL;
        }
    }
    store_unlock(store);
    return copy;
}

static enum alx_code share_copy(struct cache_file *file, uint32_t sequence, uint32_t wait_ms,
                                struct block_share *share, struct alx_error *err)
{
    struct block_file *copy = await_copy(file, sequence, wait_ms);
    enum alx_code code;

    if (copy == NULL) {
        return alx_fail(err, ALX_UNAVAILABLE, "block %" PRIu64 " has no file of its own now",
                        block_id_of(file, sequence));
    }
    code = link_copy(copy, share->path, err);
    if (code != ALX_OK) {
        store_lock(file->store);
        drop_locked(copy);
        put_locked(copy);
        store_unlock(file->store);
        return code;
    }
    /* Count an access to the block for the eviction order. */
    (void)store_ready_bytes(file, sequence * file->block_size_bytes, 1);
    share->copy = copy;
    return ALX_OK;
}

static enum alx_code share_whole(struct cache_file *file, struct block_share *share,
                                 struct alx_error *err)
{
    int fd;
    enum alx_code code = cache_file_fd(file, &fd, err);

    if (code == ALX_OK) {
        code = link_for_client(fd, cache_file_facts(file).dir, share->path, err);
    }
    if (code == ALX_OK) {
        store_open_handle(file);
        share->leased = file;
    }
    return code;
}

enum alx_code block_share_open(struct cache_file *file, uint32_t sequence, uint32_t wait_ms,
                               struct block_share *share, struct alx_error *err)
{
    enum alx_code code = sequence == 0 ? share_whole(file, share, err)
                                       : share_copy(file, sequence, wait_ms, share, err);

    if (code == ALX_OK) {
        store_lock(file->store);
        datasets_count(file->store->datasets, file->dataset, true);
        if (sequence > 0) {
            file->store->shared_until_ms = clock_mono_ms(file->store->clock) + RECENT_MS;
        }
        store_unlock(file->store);
    }
    return code;
}

void block_share_close(struct block_share *share)
{
    if (share->leased != NULL || share->copy != NULL) {
        (void)unlink(share->path); /* leftovers are removed at the next startup */
    }
    if (share->leased != NULL) {
        store_close_handle(share->leased);
    }
    if (share->copy != NULL) {
        struct store *store = share->copy->store;

        store_lock(store);
        put_locked(share->copy);
        store_unlock(store);
    }
    share->leased = NULL;
    share->copy = NULL;
}

uint64_t store_idle_bytes(struct store *store)
{
    uint64_t bytes = 0;

    store_lock(store);
    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        bytes += store->tiers.dirs[i]->idle_bytes;
    }
    store_unlock(store);
    return bytes;
}
