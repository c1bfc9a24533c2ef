/* Appending to a cached file without copying it.
 *
 * The client writes only the new data, into a staging file with a hole in place of the old data.
 * staging_continue() hard-links the old cache file, appends the new data to that inode, and makes
 * it the staging file, which is committed as usual. Two cache files then share the inode until the
 * master removes the older one. The older one is read only up to its own length.
 *
 * Only the newest file of a chain can be appended to, and only while no other process can write the
 * inode. If a commit fails, the older file is the newest again, and the appended data is truncated
 * no later than the next open. After a restart, the link count shows whether a newer file
 * exists. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/io.h"
#include "worker/store/store_internal.h"

/* Build the /proc path of @fd, to reopen it for writing or to link it. */
static void fd_path(int fd, char out[32])
{
    (void)snprintf(out, 32, "/proc/self/fd/%d", fd);
}

/* --- Truncation --- */

void file_truncate_surplus(struct cache_file *file, int fd)
{
    struct store *store = file->store;
    bool due, alone, stamped, known, done;
    struct stat status;
    char path[32];
    int write_fd;

    store_lock(store);
    alone = !file->unpunched; /* otherwise an unknown newer file may exist */
    stamped = file->stamped;
    due = file->surplus && !file->continued;
    file->continued = file->continued || due; /* exclude other threads */
    store_unlock(store);
    if (!due) {
        return;
    }
    known = fstat(fd, &status) == 0;
    done = known && (uint64_t)status.st_size <= file->length_bytes;
    if (known && !done && (alone || status.st_nlink == 1) && !io_can_be_written(fd, true)) {
        fd_path(fd, path);
        write_fd = open(path, O_WRONLY | O_CLOEXEC);
        done = write_fd >= 0 && ftruncate(write_fd, (off_t)file->length_bytes) == 0;
        if (write_fd >= 0) {
            (void)close(write_fd);
        }
    }
    if (done && stamped) {
        file_stamp(file, fd); /* the mtime has changed */
    }
    store_lock(store);
    file->continued = false;
    file->surplus = !done;
    store_unlock(store);
}

/* --- Older and newer files --- */

void file_continue_locked(struct cache_file *file, struct staging_file *staging_file)
{
    struct cache_file *older = staging_file->older;

    if (older == NULL) {
        return;
    }
    staging_file->older = NULL;
    file->undivided = older->undivided = true;
    file->older_bytes = older->used_bytes;
    file->used_bytes += older->used_bytes;
    if (older->detached) {
        ALX_ASSERT(older->dir->leaving_bytes >= older->used_bytes);
        older->dir->leaving_bytes -= older->used_bytes;
    } else {
        file->older = older;
        older->newer = file;
    }
    older->used_bytes = 0;
}

void file_part_locked(struct cache_file *file)
{
    struct cache_file *older = file->older;

    if (file->newer != NULL) {
        file->newer->older = NULL;
        file->newer = NULL;
    }
    if (older == NULL) {
        return;
    }
    file->older = older->newer = NULL;
    /* Return the space, unless a newer file has the data or a client still reads this one. */
    if (!file->continued && file->handles == 0) {
        ALX_ASSERT(file->used_bytes >= file->older_bytes);
        file->used_bytes -= file->older_bytes;
        older->used_bytes += file->older_bytes;
        older->continued = false;
        older->surplus = true;
    }
}

/* --- Staging files --- */

static void cancel_append(struct cache_file *older)
{
    struct alx_error ignored; /* the next open truncates it */
    int fd;

    store_lock(older->store);
    older->continued = false;
    older->surplus = true;
    store_unlock(older->store);
    if (cache_file_fd(older, &fd, &ignored) == ALX_OK) {
        file_truncate_surplus(older, fd);
    }
    store_put(older);
}

void staging_part(struct staging_file *staging_file)
{
    if (staging_file->older != NULL) {
        cancel_append(staging_file->older);
        staging_file->older = NULL;
    }
}

/* Take a use of the file and the exclusive right to append. Return NULL if it does not match @old
 * or is incomplete. */
static struct cache_file *begin_append(struct store *store, const struct file_facts *old)
{
    struct cache_file *file = store_get(store, old->file_id);
    bool fits;

    if (file == NULL) {
        return NULL;
    }
    store_lock(store);
    fits = !file->detached && !file->continued && file->length_exact &&
           file->length_bytes == old->length_bytes &&
           file->block_size_bytes == old->block_size_bytes &&
           file->pages_verified == file->page_count;
    file->continued = file->continued || fits;
    if (fits) {
        file_retain_locked(file);
    }
    store_unlock(store);
    if (!fits) {
        store_put(file);
    }
    return fits ? file : NULL;
}

/* Hard-link the inode as @path and return a write descriptor. Return -1 with errno set if another
 * user has the inode. */
static int link_for_append(const struct staging_file *staging_file, struct cache_file *older,
                           int fd, char path[PATH_MAX])
{
    char from[32];
    struct stat status;
    bool alone;
    int write_fd;

    store_lock(older->store);
    alone = !older->unpunched; /* as in file_truncate_surplus() */
    store_unlock(older->store);
    if (io_can_be_written(fd, true)) {
        errno = EBUSY;
        return -1;
    }
    (void)snprintf(path, PATH_MAX, "%.*s/%" PRIu64 ".%" PRIu64, PATH_MAX - 48, older->dir->temp,
                   staging_file->id, ++older->store->last_version);
    fd_path(fd, from);
    if (linkat(AT_FDCWD, from, AT_FDCWD, path, AT_SYMLINK_FOLLOW) != 0) {
        return -1;
    }
    write_fd = open(path, O_RDWR | O_CLOEXEC);
    if (write_fd >= 0 && fstat(write_fd, &status) == 0 &&
        (uint64_t)status.st_size >= older->length_bytes && (alone || status.st_nlink == 2)) {
        return write_fd;
    }
    if (write_fd >= 0) {
        (void)close(write_fd);
    }
    (void)unlink(path);
    errno = EBUSY;
    return -1;
}

static bool append_data(const struct staging_file *staging_file, int to, uint64_t at)
{
    struct stat status;

    if (fstat(staging_file->fd, &status) != 0 || (uint64_t)status.st_size < at) {
        return false;
    }
    return ftruncate(to, (off_t)at) == 0 &&
           io_copy_data(staging_file->fd, to, at, (uint64_t)status.st_size) &&
           ftruncate(to, status.st_size) == 0;
}

/* Move the reservation for the new data to the older file's directory. */
static enum alx_code move_reservation(struct staging_file *staging_file, struct tier_dir *dir,
                                      struct alx_error *err)
{
    struct store *store = staging_file->store;
    uint64_t bytes = staging_file->reserved_bytes;
    enum alx_code code = ALX_OK;

    store_lock(store);
    if (dir != staging_file->dir) {
        code = space_reserve_locked(store, &dir, bytes, bytes, NULL, err);
    }
    if (code == ALX_OK && dir != staging_file->dir) {
        space_release_locked(store, staging_file->dir, bytes);
        staging_file->dir = dir;
    }
    store_unlock(store);
    return code;
}

enum alx_code staging_continue(struct staging_file *staging_file, const struct file_facts *old,
                               struct alx_error *err)
{
    struct cache_file *older = begin_append(staging_file->store, old);
    char path[PATH_MAX];
    int fd, write_fd = -1;
    enum alx_code code = ALX_OK;

    if (older == NULL) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "file %" PRIu64 " is not fully cached",
                        old->file_id);
    }
    if (cache_file_fd(older, &fd, err) == ALX_OK) {
        write_fd = link_for_append(staging_file, older, fd, path);
    }
    if (write_fd < 0) {
        code = alx_fail(err, ALX_FAILED_PRECONDITION, "file %" PRIu64 " is in use", old->file_id);
    } else if (!append_data(staging_file, write_fd, older->length_bytes)) {
        code = alx_from_errno(err, errno, "appending to file %" PRIu64, old->file_id);
    } else {
        code = move_reservation(staging_file, older->dir, err);
    }
    if (code != ALX_OK) {
        if (write_fd >= 0) {
            (void)close(write_fd);
            (void)unlink(path);
        }
        cancel_append(older);
        err->code = ALX_FAILED_PRECONDITION; /* on any error the caller falls back to copying */
        return err->code;
    }
    (void)unlink(staging_file->path);
    staging_set_fd(staging_file, write_fd);
    memcpy(staging_file->path, path, sizeof(path));
    staging_file->older = older;
    return ALX_OK;
}
