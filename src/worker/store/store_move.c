/* Moves a whole file to another directory. The pages are copied, the copy is renamed into place,
 * and the file switches to it under the lock. The old copy and its record are removed once the new
 * ones are durable. Until then a restart finds both and picks the higher version.
 *
 * The move is abandoned if the file is in use at the switch, or if a page was added or removed
 * during the copy. Cache handles of a whole file keep the old, now immutable inode. It occupies
 * space in the failed directory or lower tier until they are released. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/io.h"
#include "common/base/log.h"
#include "worker/store/store_internal.h"

/* The file's previous location. */
struct old_copy {
    struct tier_dir *dir;
    char path[PATH_MAX];
    int fd_read, fd_write;
};

/* An old copy that is kept, and charged, until the new copy's record is written. */
struct late_copy {
    struct list_node link;
    struct cache_file *file; /* a reference */
    struct old_copy old;
    uint64_t bytes;
};

/* Return true if the file can move: the caller has the only use, it shares no space in an append
 * chain, and the master knows it and can be notified. */
static bool can_move_locked(const struct cache_file *file, const struct tier_dir *target)
{
    bool whole = file->length_exact && file->pages_present == file->page_count;

    return !file->detached && file->uses == 1 && !file->withheld && !file->continued &&
           file->older == NULL &&
           (file->handles == 0 || (whole && (file->dir->lost || target->level < file->dir->level)));
}

/* Handle errno from writing to @target. */
static enum alx_code target_failed(struct store *store, struct tier_dir *target, const char *path,
                                   struct alx_error *err)
{
    int error = errno;

    (void)dir_failed(store, target, error, path);
    return alx_from_errno(err, error, "writing %s", path);
}

static enum alx_code copy_pages(const struct page_claim *claim, int from, int to,
                                struct alx_error *err)
{
    struct cache_file *file = claim->file;
    uint64_t end = 0;
    struct stat status;

    for (uint32_t page = 0; page < claim->count; page++) {
        uint64_t at = (uint64_t)page * file->page_bytes;
        uint32_t bytes;

        if (atomic_load(&file->store->stopping)) {
            return alx_fail(err, ALX_UNAVAILABLE, "the worker stops");
        }
        store_lock(file->store);
        bytes = bit_get(file->present, page) ? page_length_locked(file, page) : 0;
        store_unlock(file->store);
        if (!io_copy_data(from, to, at, at + bytes)) {
            return alx_from_errno(err, errno, "copying file %" PRIu64, file->file_id);
        }
        end = bytes > 0 ? at + bytes : end;
    }
    return fstat(from, &status) == 0 && (uint64_t)status.st_size >= end
               ? ALX_OK
               : alx_fail(err, ALX_DATA_LOSS, "file %" PRIu64 " is shorter than its index",
                          file->file_id);
}

/* Copy the file to @target as @version. With @sync, the data is on disk before any record lists
 * it. */
static enum alx_code make_copy(const struct page_claim *claim, struct tier_dir *target,
                               uint64_t version, bool sync, int *out_fd, struct alx_error *err)
{
    struct cache_file *file = claim->file;
    struct store *store = file->store;
    char path[PATH_MAX], temp_path[PATH_MAX];
    enum alx_code code;
    int from, to;

    code = cache_file_fd(file, &from, err);
    if (code != ALX_OK) {
        return code;
    }
    file_version_path(file, version, target, path);
    (void)snprintf(temp_path, sizeof(temp_path), "%.*s/move.%" PRIu64, PATH_MAX - 40, target->temp,
                   version);
    to = open(temp_path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (to < 0) {
        return target_failed(store, target, temp_path, err);
    }
    if (ftruncate(to, (off_t)cache_file_facts(file).length_bytes) != 0) {
        code = target_failed(store, target, temp_path, err);
    }
    if (code == ALX_OK) {
        code = copy_pages(claim, from, to, err);
        if (code != ALX_OK &&
            (err->posix == ENOSPC || err->posix == EDQUOT || err->posix == EROFS)) {
            /* only writes fail with these errors */
            (void)dir_failed(store, target, err->posix, temp_path);
        }
    }
    if (code == ALX_OK &&
        ((sync && !target->memory_backed && fdatasync(to) != 0) || rename(temp_path, path) != 0)) {
        code = target_failed(store, target, temp_path, err);
    }
    if (code != ALX_OK) {
        (void)unlink(temp_path);
        (void)close(to); /* already unlinked */
        return code;
    }
    *out_fd = to;
    return ALX_OK;
}

/* Switch the file to the copy @fd. The caller has reserved its space in @target. */
static void switch_to_copy_locked(struct cache_file *file, struct tier_dir *target,
                                  uint64_t version, int fd, struct old_copy *old)
{
    struct store *store = file->store;

    block_files_drop_locked(file);
    old->dir = file->dir;
    file_path(file, file->dir, old->path);
    old->fd_read = file->fd_read;
    old->fd_write = file->fd_write;
    for (uint32_t i = 0; i < file->extent_count; i++) {
        policy_hand_over(file_policy(file), store->policies[target->position],
                         &file->extents[i].node);
    }
    space_release_locked(store, file->dir, file->used_bytes);
    list_remove(&file->dirty_link); /* the old directory's list */
    file->dir = target;
    file->version = version;
    file->unpunched = file->writer_open = false;
    file_cancel_promote_locked(file);
    file->stamped = false;
    file->fd_read = -1;
    file->fd_write = fd;
    file_touch_open_locked(file);
    mark_dirty_locked(file);
    file_report_locked(file);
}

/* Remove the old copy, except in a failed directory: a restart can use it if the new copy is
 * lost. */
static void remove_old(struct cache_file *file, const struct old_copy *old)
{
    struct store *store = file->store;
    const struct cache_file *now;

    if (!store_dir_lost(store, old->dir)) {
        (void)unlink(old->path); /* before its record, as in write_some() */
    }
    store_lock(store);
    now = file_find_locked(store, file->file_id);
    /* If a successor is in that directory, its record replaces the old one. */
    if (!old->dir->lost && (now == NULL || now->dir != old->dir)) {
        (void)!map_put(&store->deleted[old->dir->position], file->file_id, store);
    }
    store_unlock(store);
}

static void defer_removal(struct cache_file *file, const struct old_copy *old)
{
    struct late_copy *late = calloc(1, sizeof(*late));

    if (late == NULL) {
        return; /* the next startup resolves it */
    }
    late->file = file;
    late->old = *old;
    store_lock(file->store);
    late->bytes = file->used_bytes;
    old->dir->used_bytes += late->bytes; /* may exceed the quota */
    file->refs++;
    list_push_back(&file->store->late, &late->link);
    store_unlock(file->store);
}

static void free_late_locked(struct late_copy *late)
{
    space_release_locked(late->file->store, late->old.dir, late->bytes);
    file_unref_locked(late->file);
    free(late);
}

/* Return true if the old copy can be deleted. A removed file does not need it; a file whose new
 * directory was lost does. */
static bool can_remove_old(struct late_copy *late)
{
    struct cache_file *file = late->file;
    struct alx_error ignored; /* already logged */
    bool needed, in_place;

    store_lock(file->store);
    needed = file->unpersisted;
    in_place = !file->detached && !file->dir->lost;
    store_unlock(file->store);
    if (!needed || !in_place) {
        return !needed;
    }
    store_ref(file); /* keeps it from moving */
    needed = file_keep(file, true, &ignored) != ALX_OK;
    store_put(file);
    return !needed;
}

void store_settle_late(struct store *store)
{
    struct list_node copies;

    list_init(&copies);
    store_lock(store);
    list_splice_back(&copies, &store->late);
    store_unlock(store);
    for (struct list_node *at = list_pop_front(&copies); at != NULL; at = list_pop_front(&copies)) {
        struct late_copy *late = container_of(at, struct late_copy, link);
        bool settled = can_remove_old(late);

        if (settled) {
            remove_old(late->file, &late->old);
        }
        store_lock(store);
        if (settled) {
            free_late_locked(late);
        } else {
            list_push_back(&store->late, &late->link);
        }
        store_unlock(store);
    }
}

void store_forget_late(struct store *store)
{
    store_lock(store);
    for (struct list_node *at = list_pop_front(&store->late); at != NULL;
         at = list_pop_front(&store->late)) {
        free_late_locked(container_of(at, struct late_copy, link));
    }
    store_unlock(store);
}

/* Finish a move. A possible only copy keeps its old copy until the new one is durable. */
static void finish_move(struct cache_file *file, const struct old_copy *old, bool sync)
{
    struct alx_error err = {0};
    bool safe = file_keep(file, sync, &err) == ALX_OK;
    bool gone;

    store_lock(file->store);
    gone = file->detached && !file->dir->lost; /* removed concurrently */
    store_unlock(file->store);
    if (!safe && !gone) {
        LOG_WARN("event=record_late file=%" PRIu64 " error=\"%s\" old_copy=%s", file->file_id,
                 log_text(err.message), sync ? "stays until it is written" : "removed");
    }
    if (safe || gone || !sync) {
        remove_old(file, old);
    } else {
        defer_removal(file, old);
    }
    if (old->fd_read >= 0) {
        (void)close(old->fd_read);
    }
    if (old->fd_write >= 0) {
        (void)close(old->fd_write);
    }
}

/* Move a file whose only use is @claim, which covers all pages. @bytes are reserved in @target. */
static enum alx_code move_claimed(const struct page_claim *claim, struct tier_dir *target,
                                  uint64_t bytes, struct alx_error *err)
{
    struct cache_file *file = claim->file;
    struct store *store = file->store;
    uint64_t version = ++store->last_version;
    char path[PATH_MAX];
    struct old_copy old;
    enum alx_code code;
    bool done, sync;
    int fd = -1;

    store_lock(store);
    sync = file->pinned || file->unpersisted;
    store_unlock(store);
    code = make_copy(claim, target, version, sync, &fd, err);
    if (code != ALX_OK) {
        return code;
    }
    store_lock(store);
    done = file->moving && can_move_locked(file, target) && !target->lost &&
           file->used_bytes == bytes && (sync || !file->unpersisted);
    if (done) {
        switch_to_copy_locked(file, target, version, fd, &old);
    }
    store_unlock(store);
    if (!done) {
        file_version_path(file, version, target, path);
        (void)unlink(path);
        (void)close(fd); /* already unlinked */
        return alx_fail(err, ALX_UNAVAILABLE, "file %" PRIu64 " is in use", file->file_id);
    }
    finish_move(file, &old, sync);
    return ALX_OK;
}

enum alx_code file_move(struct cache_file *file, struct tier_dir *target, struct alx_error *err)
{
    struct store *store = file->store;
    struct page_claim claim;
    enum alx_code code = ALX_OK;
    bool written = file_is_still_written(file);
    uint64_t bytes;

    store_lock(store);
    bytes = file->used_bytes;
    if (file->dir == NULL || file->pages_present == 0) {
        code = alx_fail(err, ALX_NOT_FOUND, "nothing of file %" PRIu64 " is cached", file->file_id);
    } else if (!can_move_locked(file, target) || written || file->transient ||
               !list_empty(&file->claims)) {
        code = alx_fail(err, ALX_UNAVAILABLE, "file %" PRIu64 " is in use", file->file_id);
    } else if (target->lost || tier_dir_free_bytes(target) < bytes) {
        code = alx_fail(err, ALX_UNAVAILABLE, "no space in %s", target->root);
    } else {
        target->used_bytes += bytes;
        block_files_give_way_locked(store, target);
        file->moving = true;
        /* Claim all pages to block filling and verification. The claim does not count as a use. */
        claim_begin_locked(file, 0, file->page_count, &claim);
        file->uses--;
        file->refs--;
    }
    store_unlock(store);
    if (code != ALX_OK) {
        return code;
    }
    code = move_claimed(&claim, target, bytes, err);
    store_lock(store);
    if (code != ALX_OK) {
        space_release_locked(store, target, bytes);
    }
    file->moving = false;
    file->uses++;
    file->refs++;
    store_unlock(store);
    store_claim_end(&claim, NULL);
    return code;
}

enum alx_code store_move(struct store *store, uint64_t file_id, const char *medium,
                         struct alx_error *err)
{
    struct cache_file *file = store_get(store, file_id);
    struct tier_dir *target = NULL;
    enum alx_code code;
    bool known = medium[0] == '\0', in_place = false;

    if (file == NULL) {
        return alx_fail(err, ALX_NOT_FOUND, "nothing of file %" PRIu64 " is cached", file_id);
    }
    store_lock(store);
    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        struct tier_dir *dir = store->tiers.dirs[i];
        bool fits = medium[0] == '\0' ? dir->level == 0 : strcmp(dir->medium, medium) == 0;

        known = known || fits;
        in_place = in_place || (fits && file->dir == dir);
        if (fits && !dir->lost &&
            (target == NULL || tier_dir_free_bytes(dir) > tier_dir_free_bytes(target))) {
            target = dir;
        }
    }
    in_place =
        in_place || (medium[0] == '\0' &&
                     (file->unpersisted || file->placed)); /* as in file_queue_promote_locked() */
    if (medium[0] != '\0' && target != NULL && file->pinned) {
        struct alx_error ignored; /* only triggers eviction for a retry */

        file->placed = true;
        if (!in_place &&
            space_reserve_locked(store, &target, file->used_bytes, 0, NULL, &ignored) == ALX_OK) {
            space_release_locked(store, target,
                                 file->used_bytes); /* file_move() reserves it again */
        }
    }
    store_unlock(store);
    if (in_place) {
        code = ALX_OK;
    } else if (target == NULL) {
        code = alx_fail(err, known ? ALX_UNAVAILABLE : ALX_NOT_FOUND,
                        "no working storage directory of this worker has the medium %s", medium);
    } else {
        code = file_move(file, target, err);
    }
    store_put(file);
    return code;
}
