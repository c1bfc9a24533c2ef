/* Disk resources of a cache file: descriptors and quota space.
 *
 * file_reserve_locked() reserves space and chooses the directory of a new file. file_write_fd()
 * then creates the file there. If there is no space, the store's thread is asked to evict. A full
 * directory accepts nothing new for a while.
 *
 * A directory that fails is marked lost. It is no longer written, and its persisted files are
 * dropped. Unpersisted files stay while they are readable and are moved to other directories
 * (store_mover.c). */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/cond.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/metrics/metrics.h"
#include "worker/store/store_internal.h"

/* How long a directory on a full disk accepts nothing new. */
#define FULL_PAUSE_MS 5000u
/* Prefetch a file only if 1/256 of a quota is free, plus space for 16 concurrent files of its
 * size. */
#define SPARE_PART 256u
#define SPARE_TIMES 16u

bool set_aside(int folder_fd, const char *name)
{
    char hidden[PATH_MAX];
    const char *slash = strrchr(name, '/');
    int folder = slash == NULL ? 0 : (int)(slash + 1 - name);

    (void)snprintf(hidden, sizeof(hidden), "%.*s.%.*s", folder, name, PATH_MAX - folder - 2,
                   name + folder);
    if (renameat(folder_fd, name, folder_fd, hidden) != 0) {
        LOG_WARN("event=set_aside_failed name=%s error=\"%s\"", name, strerrordesc_np(errno));
        return false;
    }
    return true;
}

/* Install a descriptor opened without the lock, unless another thread was faster. */
static int install_fd(struct cache_file *file, int *place, int fd)
{
    int spare = -1;

    store_lock(file->store);
    if (*place >= 0) {
        spare = fd;
        fd = *place;
    } else {
        *place = fd;
        file_touch_open_locked(file);
    }
    store_unlock(file->store);
    if (spare >= 0) {
        (void)close(spare); /* nothing was written through it */
    }
    return fd;
}

/* Fail with ABORTED (ESTALE). The caller reopens the file or reads it through gRPC. */
static enum alx_code fail_dropped(const struct cache_file *file, struct alx_error *err)
{
    return alx_fail_posix(err, ALX_ABORTED, ESTALE,
                          "the cached copy of file %" PRIu64 " was dropped", file->file_id);
}

static enum alx_code open_failed(struct cache_file *file, int error, const char *path,
                                 struct alx_error *err)
{
    enum alx_code code = alx_from_errno(err, error, "opening %s", path);

    if (dir_failed(file->store, file->dir, error, path) && code != ALX_RESOURCE_EXHAUSTED) {
        return alx_fail(err, ALX_UNAVAILABLE, "storage directory %s failed", file->dir->root);
    }
    if (error == ENOENT) {
        store_detach(file, "its file is missing");
        return fail_dropped(file, err);
    }
    return code;
}

enum alx_code cache_file_fd(struct cache_file *file, int *out_fd, struct alx_error *err)
{
    char path[PATH_MAX];
    int fd;
    bool on_disk, surplus;

    store_lock(file->store);
    fd = file->fd_read;
    on_disk = file->on_disk;
    surplus = file->surplus;
    if (fd >= 0) {
        file_touch_open_locked(file);
    } else if (on_disk) {
        file_path(file, file->dir, path);
    }
    store_unlock(file->store);
    if (fd < 0 && !on_disk) {
        return alx_fail(err, ALX_NOT_FOUND, "nothing of file %" PRIu64 " is cached", file->file_id);
    }
    if (fd < 0) {
        fd = open(path, O_RDONLY | O_CLOEXEC);
        if (fd < 0) {
            return open_failed(file, errno, path, err);
        }
        fd = install_fd(file, &file->fd_read, fd);
        file_notice_change(file); /* it may have changed while closed */
    }
    if (surplus) {
        file_truncate_surplus(file, fd);
    }
    *out_fd = fd;
    return ALX_OK;
}

bool file_is_still_written(struct cache_file *file)
{
    struct alx_error ignored; /* opening for writing reports the same error */
    bool written;
    int fd;

    store_lock(file->store);
    written = file->writer_open;
    store_unlock(file->store);
    if (!written || cache_file_fd(file, &fd, &ignored) != ALX_OK) {
        return false;
    }
    store_lock(file->store); /* keeps others from opening it and seeing us as the writer */
    /* If the file system cannot say, assume that a file from before the restart is closed. */
    written = file->writer_open && io_can_be_written(fd, !file->unpunched);
    file->writer_open = written;
    store_unlock(file->store);
    return written;
}

/* The first writer creates the file. */
enum alx_code file_write_fd(struct cache_file *file, int *out_fd, struct alx_error *err)
{
    char path[PATH_MAX];
    int fd;
    bool on_disk, exact, detached, writer_open, unpersisted;
    uint64_t length;

    store_lock(file->store);
    ALX_ASSERT(file->dir != NULL);
    fd = file->fd_write;
    on_disk = file->on_disk;
    exact = file->length_exact;
    length = file->length_bytes;
    detached = file->detached;
    writer_open = file->writer_open;
    unpersisted = file->unpersisted;
    file_path(file, file->dir, path);
    store_unlock(file->store);
    if (fd >= 0) {
        *out_fd = fd;
        return ALX_OK;
    }
    if (!detached && writer_open && file_is_still_written(file)) {
        if (!unpersisted) {
            store_detach(file, "its writer still has it open");
        }
        detached = true;
    }
    if (detached) {
        return fail_dropped(file, err);
    }
    fd = open(path, O_RDWR | O_CLOEXEC | (on_disk ? 0 : O_CREAT), 0644);
    if (fd < 0) {
        return open_failed(file, errno, path, err);
    }
    if (!on_disk && exact && length > 0 && ftruncate(fd, (off_t)length) != 0) {
        int error = errno;

        (void)close(fd); /* nothing was written */
        return open_failed(file, error, path, err);
    }
    fd = install_fd(file, &file->fd_write, fd);
    store_lock(file->store);
    file->on_disk = true;
    detached = file->detached;
    store_unlock(file->store);
    if (detached && !on_disk) {
        (void)unlink(path); /* created during or after the detach */
    }
    *out_fd = fd;
    return ALX_OK;
}

enum alx_code cache_file_materialize(struct cache_file *file, struct alx_error *err)
{
    enum alx_code code;
    bool on_disk;
    int fd;

    store_lock(file->store);
    on_disk = file->on_disk;
    file_admit_locked(file, file->length_bytes);
    code = file_reserve_locked(file, 0, NULL, err);
    store_unlock(file->store);
    return code == ALX_OK && !on_disk ? file_write_fd(file, &fd, err) : code;
}

/* --- Space --- */

static bool medium_fits(const struct tier_dir *dir, const char *medium)
{
    return medium == NULL || medium[0] == '\0' || strcmp(dir->medium, medium) == 0;
}

/* Choose where to evict for a file without a directory: the emptiest directory of the highest tier
 * that can hold it. */
static struct tier_dir *dir_to_evict_from(struct store *store, uint64_t bytes, const char *medium)
{
    struct tier_dir *best = NULL;

    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        struct tier_dir *dir = store->tiers.dirs[i];

        if (dir->lost || dir->quota_bytes < bytes || !medium_fits(dir, medium)) {
            continue;
        }
        if (best == NULL ||
            (dir->level == best->level && tier_dir_free_bytes(dir) > tier_dir_free_bytes(best))) {
            best = dir;
        }
    }
    return best;
}

static struct tier_dir *choose_dir(struct store *store, uint64_t bytes_now, uint64_t bytes,
                                   const char *medium)
{
    if (medium != NULL && medium[0] != '\0') {
        struct tier_dir *dir = dir_to_evict_from(store, bytes_now, medium);

        return dir != NULL && tier_dir_free_bytes(dir) >= bytes_now ? dir : NULL;
    }
    return tiers_choose(&store->tiers, store->allocator, 0, bytes_now, bytes,
                        clock_mono_ms(store->clock), &store->allocator_cursor);
}

static enum alx_code fail_no_space(struct store *store, struct tier_dir *dir, uint64_t bytes,
                                   struct alx_error *err)
{
    if (dir == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                        "no storage directory of this worker can hold %" PRIu64 " bytes", bytes);
    }
    dir_note_shortage(dir, 0);
    /* Do not empty the cache for a request that can never fit. */
    if (dir->wanted_bytes < bytes && bytes <= dir->limit_bytes) {
        dir->wanted_bytes = bytes;
        (void)pthread_cond_signal(&store->wake);
    }
    return alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                    "no space for %" PRIu64 " bytes in %s: %" PRIu64 " of %" PRIu64
                    " bytes are used",
                    bytes, dir->root, dir->used_bytes, dir->limit_bytes);
}

enum alx_code space_reserve_locked(struct store *store, struct tier_dir **dir_place, uint64_t bytes,
                                   uint64_t whole_bytes, const char *medium, struct alx_error *err)
{
    struct tier_dir *dir = *dir_place;

    if (dir == NULL) {
        struct tier_dir *large =
            dir_to_evict_from(store, whole_bytes > bytes ? whole_bytes : bytes, medium);

        dir = choose_dir(store, bytes > 0 ? bytes : 1, whole_bytes, medium);
        if (dir == NULL) {
            return fail_no_space(
                store, large != NULL ? large : dir_to_evict_from(store, bytes, medium), bytes, err);
        }
        if (large != NULL && dir->quota_bytes < whole_bytes) {
            dir = large; /* even though that requires eviction */
        }
    }
    if (dir->lost) {
        return alx_fail(err, ALX_UNAVAILABLE, "storage directory %s failed", dir->root);
    }
    if (dir->full_until_ms > clock_mono_ms(store->clock)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "the disk under %s is full", dir->root);
    }
    if (tier_dir_free_bytes(dir) < bytes) {
        return fail_no_space(store, dir, bytes, err);
    }
    dir->used_bytes += bytes;
    block_files_give_way_locked(store, dir);
    if (*dir_place == NULL) {
        *dir_place = dir; /* set only once: users read it without the lock */
    }
    return ALX_OK;
}

bool space_exists_locked(struct store *store, uint64_t bytes)
{
    return dir_to_evict_from(store, bytes, NULL) != NULL;
}

void space_release_locked(struct store *store, struct tier_dir *dir, uint64_t bytes)
{
    ALX_ASSERT(dir->used_bytes >= bytes);
    dir->used_bytes -= bytes;
    /* The refused reservation fits now. If its retry came before the reaper's next round, the
     * reaper would evict as much a second time. */
    if (tier_dir_free_bytes(dir) >= dir->wanted_bytes) {
        dir->wanted_bytes = 0;
    }
    (void)pthread_cond_broadcast(&store->changed);
}

enum alx_code file_reserve_locked(struct cache_file *file, uint64_t bytes, const char *medium,
                                  struct alx_error *err)
{
    uint64_t whole_bytes = file->length_exact ? file->length_bytes : bytes;
    enum alx_code code;

    if (file->detached) {
        return fail_dropped(file, err);
    }
    code = space_reserve_locked(file->store, &file->dir, bytes, whole_bytes, medium, err);
    if (code == ALX_OK) {
        file->used_bytes += bytes;
        file->dir->transient_bytes += file->transient ? bytes : 0;
    }
    return code;
}

void file_choose_dir(struct cache_file *file, uint64_t bytes, const char *medium)
{
    struct store *store = file->store;

    store_lock(store);
    if (file->dir == NULL && !file->detached && bytes > 0) {
        struct tier_dir *dir = choose_dir(store, bytes, bytes, medium);

        dir = dir != NULL ? dir : dir_to_evict_from(store, bytes, medium);
        if (dir != NULL && tier_dir_free_bytes(dir) >= file->page_bytes) {
            file->dir = dir;
        }
    }
    store_unlock(store);
}

void file_unreserve_locked(struct cache_file *file, uint64_t bytes)
{
    struct tier_dir *dir = file->dir;

    if (bytes == 0) {
        return;
    }
    ALX_ASSERT(dir != NULL && file->used_bytes >= bytes);
    file->used_bytes -= bytes;
    space_release_locked(file->store, dir, bytes);
    if (file->detached) {
        ALX_ASSERT(dir->leaving_bytes >= bytes);
        dir->leaving_bytes -= bytes;
    } else if (file->transient) {
        dir->transient_bytes -= bytes;
    }
}

void store_unreserve(struct cache_file *file, uint64_t bytes)
{
    store_lock(file->store);
    file_unreserve_locked(file, bytes);
    store_unlock(file->store);
}

bool store_has_spare(struct store *store, uint64_t bytes)
{
    const struct policy_node added = {.bytes = bytes};
    bool spare = false;

    store_lock(store);
    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        const struct tier_dir *dir = store->tiers.dirs[i];
        uint64_t wanted = bytes * SPARE_TIMES + dir->quota_bytes / SPARE_PART;

        if (policy_replaces(store->policies[i], &added)) {
            wanted += dir->headroom_bytes; /* otherwise it would cause an eviction */
        }
        spare = spare || (!dir->lost && tier_dir_free_bytes(dir) >= wanted);
    }
    store_unlock(store);
    return spare;
}

bool space_wait_locked(struct store *store, uint64_t deadline_ns)
{
    return !store->stopping && cond_wait_until(&store->changed, &store->lock, deadline_ns);
}

enum alx_code file_reserve_wait(struct cache_file *file, uint64_t bytes, const char *medium,
                                uint32_t timeout_ms, struct alx_error *err)
{
    struct store *store = file->store;
    uint64_t deadline_ns = cond_deadline_ns(timeout_ms);
    enum alx_code code;

    store_lock(store);
    do {
        code = file_reserve_locked(file, bytes, medium, err);
    } while (code == ALX_RESOURCE_EXHAUSTED && space_wait_locked(store, deadline_ns));
    store_unlock(store);
    return code;
}

/* --- Failing directories --- */

void dir_lost_locked(struct store *store, struct tier_dir *dir, const char *why)
{
    size_t cursor = 0, count = 0, kept = 0;
    struct file_entry *entry;
    struct cache_file **files;

    if (dir->lost) {
        return;
    }
    dir->lost = true;
    if (store->observer.dir_lost != NULL) {
        store->observer.dir_lost(store->observer.context, dir);
    }
    files = calloc(store->files.count + 1, sizeof(struct cache_file *));
    while (files != NULL && (entry = entry_next_locked(store, &cursor)) != NULL) {
        struct cache_file *file =
            entry_dir(store, entry) == dir ? file_expand_locked(store, entry) : NULL;

        if (file != NULL && file->unpersisted) {
            kept++; /* most failing disks are still readable */
        } else if (file != NULL) {
            files[count++] = file;
        }
    }
    for (size_t i = 0; i < count; i++) {
        metric_add(store_metrics()->blocks_lost, block_count_locked(files[i]));
        file_detach_locked(files[i], false); /* do not unlink in a failed directory */
    }
    free(files);
    LOG_ERROR("event=storage_lost dir=%s reason=\"%s\" dropped=%zu unpersisted=%zu "
              "action=use_other_directories hint=\"repair the directory and restart the worker\"",
              dir->root, why, count, kept);
    (void)pthread_cond_broadcast(&store->changed);
    (void)pthread_cond_signal(&store->mover_wake);
}

void store_read_failed(struct cache_file *file, int error)
{
    char path[PATH_MAX];

    file_path(file, file->dir, path);
    (void)dir_failed(file->store, file->dir, error, path);
}

bool dir_failed(struct store *store, struct tier_dir *dir, int error, const char *what)
{
    bool full = error == ENOSPC || error == EDQUOT;
    bool lost =
        error == EIO || error == EROFS || error == ENODEV || error == ENXIO || error == EUCLEAN;

    /* A single cache file may be deleted or chmod-ed by mistake. An inaccessible directory is
     * lost. */
    if (!full && access(dir->temp, R_OK | W_OK | X_OK) != 0) {
        lost = true;
    }
    store_lock(store);
    if (full) {
        static _Atomic long long last_ms;
        uint64_t now_ms = clock_mono_ms(store->clock);

        if (dir->full_until_ms <= now_ms) { /* once for all concurrent failures */
            tier_dir_lower_limit(dir);
            dir->wanted_bytes =
                dir->wanted_bytes > 0 ? dir->wanted_bytes : 1; /* trigger eviction now */
            dir->full_until_ms = now_ms + FULL_PAUSE_MS;
        }
        if (log_every(&last_ms, 10000)) {
            LOG_WARN("event=storage_full dir=%s path=%s action=serve_without_caching "
                     "hint=\"free the disk or lower its quota\"",
                     dir->root, what);
        }
    } else if (lost) {
        dir_lost_locked(store, dir, strerrordesc_np(error));
    }
    store_unlock(store);
    return full || lost;
}
