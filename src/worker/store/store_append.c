/* Appending to a cached file without copying it.
 *
 * A program that appends writes only what is new, into a private file with a hole where the old content
 * is. staging_continue() makes a second name for the old cache file's inode, copies what is new to its
 * end, and gives that to the private file, which is then committed as any other. So there are two cache
 * files with the same bytes on the disk, until the master has the older one removed. That one is read
 * up to its own length.
 *
 * Only the newest of such files is continued, and only while nobody else can write to the inode. When a
 * commit comes to nothing, the older file is the newest again. What was put behind its end is cut off,
 * at the latest when it is opened next. After a restart the number of names tells whether there is a
 * newer file. */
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

/* Opened anew, since the descriptor may not write, or by a second name. */
static void fd_path(int fd, char out[32])
{
    (void)snprintf(out, 32, "/proc/self/fd/%d", fd);
}

/* --- The end of a file --- */

void file_cut(struct cache_file *file, int fd)
{
    struct store *store = file->store;
    bool due, alone, stamped, known, done;
    struct stat status;
    char path[32];
    int write_fd;

    store_lock(store);
    alone = !file->unpunched; /* else there may be a newer file that we do not know of */
    stamped = file->stamped;
    due = file->surplus && !file->continued;
    file->continued = file->continued || due; /* nobody else does it */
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
        file_stamp(file, fd); /* the time of the inode has changed */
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
    /* Else a newer one has the bytes, and the room; or somebody reads this one to its end still. */
    if (!file->continued && file->handles == 0) {
        ALX_ASSERT(file->used_bytes >= file->older_bytes);
        file->used_bytes -= file->older_bytes;
        older->used_bytes += file->older_bytes;
        older->continued = false;
        older->surplus = true;
    }
}

/* --- Private files --- */

static void leave(struct cache_file *older)
{
    struct alx_error ignored; /* it is cut when it is opened next */
    int fd;

    store_lock(older->store);
    older->continued = false;
    older->surplus = true;
    store_unlock(older->store);
    if (cache_file_fd(older, &fd, &ignored) == ALX_OK) {
        file_cut(older, fd);
    }
    store_put(older);
}

void staging_part(struct staging_file *staging_file)
{
    if (staging_file->older != NULL) {
        leave(staging_file->older);
        staging_file->older = NULL;
    }
}

/* A use of the file, which nobody else continues meanwhile. NULL: it is another one, or not all here. */
static struct cache_file *begin(struct store *store, const struct file_facts *old)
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
        file_stay_locked(file);
    }
    store_unlock(store);
    if (!fits) {
        store_put(file);
    }
    return fits ? file : NULL;
}

/* Another name for the inode, in @path; a descriptor to write to it. -1, with errno: somebody else has it,
 * too. */
static int name_again(const struct staging_file *staging_file, struct cache_file *older, int fd,
                      char path[PATH_MAX])
{
    char from[32];
    struct stat status;
    bool alone;
    int write_fd;

    store_lock(older->store);
    alone = !older->unpunched; /* as in file_cut() */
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

static bool append(const struct staging_file *staging_file, int to, uint64_t at)
{
    struct stat status;

    if (fstat(staging_file->fd, &status) != 0 || (uint64_t)status.st_size < at) {
        return false;
    }
    return ftruncate(to, (off_t)at) == 0 &&
           io_copy_data(staging_file->fd, to, at, (uint64_t)status.st_size) &&
           ftruncate(to, status.st_size) == 0;
}

/* Room for what is new, where the older file lies. */
static enum alx_code move_room(struct staging_file *staging_file, struct tier_dir *dir,
                               struct alx_error *err)
{
    struct store *store = staging_file->store;
    uint64_t bytes = staging_file->reserved_bytes;
    enum alx_code code = ALX_OK;

    store_lock(store);
    if (dir != staging_file->dir) {
        code = room_take_locked(store, &dir, bytes, bytes, NULL, err);
    }
    if (code == ALX_OK && dir != staging_file->dir) {
        room_give_locked(store, staging_file->dir, bytes);
        staging_file->dir = dir;
    }
    store_unlock(store);
    return code;
}

enum alx_code staging_continue(struct staging_file *staging_file, const struct file_facts *old,
                               struct alx_error *err)
{
    struct cache_file *older = begin(staging_file->store, old);
    char path[PATH_MAX];
    int fd, write_fd = -1;
    enum alx_code code = ALX_OK;

    if (older == NULL) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "file %" PRIu64 " is not all here",
                        old->file_id);
    }
    if (cache_file_fd(older, &fd, err) == ALX_OK) {
        write_fd = name_again(staging_file, older, fd, path);
    }
    if (write_fd < 0) {
        code = alx_fail(err, ALX_FAILED_PRECONDITION, "file %" PRIu64 " is in use", old->file_id);
    } else if (!append(staging_file, write_fd, older->length_bytes)) {
        code = alx_from_errno(err, errno, "appending to file %" PRIu64, old->file_id);
    } else {
        code = move_room(staging_file, older->dir, err);
    }
    if (code != ALX_OK) {
        if (write_fd >= 0) {
            (void)close(write_fd);
            (void)unlink(path);
        }
        leave(older);
        err->code = ALX_FAILED_PRECONDITION; /* whatever it was: the caller copies the content */
        return err->code;
    }
    (void)unlink(staging_file->path);
    staging_set_fd(staging_file, write_fd);
    memcpy(staging_file->path, path, sizeof(path));
    staging_file->older = older;
    return ALX_OK;
}
