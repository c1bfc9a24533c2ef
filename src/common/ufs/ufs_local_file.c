/* Local driver: readers and writers.
 *
 * A writer uses a temporary name next to its target until the data is on disk, then renames it
 * atomically. It holds flock(2) on the file, so that cleanup can distinguish a live writer's file
 * from a dead one's. A file created explicitly under a temporary name keeps that name and is not
 * locked; the caller renames or removes it.
 *
 * Failure modes: the disk fills up, the directory disappears, or a directory takes the target's
 * name. None leaves a file behind. */
#include "common/base/io.h"
#include "common/ufs/ufs_local_internal.h"
#include "common/ufs/ufs_posix.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/io_memory.h"
#include "common/base/list.h"
#include "common/base/times.h"

#define TEMPORARY_TRIES 16u /* the name may exist, or be swept just before it is locked */
#define SYS_CACHESTAT 451   /* on every architecture but Alpha; older headers lack it */

struct local_reader {
    struct ufs_reader base;
    struct local_ufs *ufs;
    int fd;
    atomic_bool once; /* local_pread_once() has chosen the read mode */
    char path[];      /* for messages */
};

struct local_writer {
    struct ufs_writer base;
    struct local_ufs *ufs;
    int dir_fd, fd;
    int failed;                          /* errno of the first write that failed, or 0 */
    struct ufs_attributes attributes;    /* owns the owner and group strings */
    char temporary[UFS_TEMPORARY_BYTES]; /* equal to @name if no rename is needed */
    const char *name;                    /* points into @path */
    char path[];
};

static struct local_reader *reader_of(struct ufs_reader *reader)
{
    return container_of(reader, struct local_reader, base);
}

static struct local_writer *writer_of(struct ufs_writer *writer)
{
    return container_of(writer, struct local_writer, base);
}

enum alx_code local_open_reader(struct ufs *base, const char *path, struct ufs_reader **out_reader,
                                struct alx_error *err)
{
    struct local_ufs *ufs = container_of(base, struct local_ufs, base);
    size_t path_bytes = strlen(path) + 1;
    struct local_reader *reader;
    struct stat st;
    /* O_NONBLOCK: opening a FIFO must not wait for its writer. Regular files ignore it. */
    int fd = local_openat(ufs, path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);

    if (fd < 0 && errno == ENXIO) { /* a socket, or a device without its driver */
        return alx_fail(err, ALX_FAILED_PRECONDITION, "opening %.300s: not a regular file", path);
    }
    if (fd < 0 || fstat(fd, &st) != 0) {
        local_close_fd(fd);
        return local_fail(ufs, errno, "opening", path, err);
    }
    if (!S_ISREG(st.st_mode)) {
        (void)close(fd);
        return S_ISDIR(st.st_mode) ? alx_fail_posix(err, ALX_FAILED_PRECONDITION, EISDIR,
                                                    "opening %.300s: it is a directory", path)
                                   : local_fail_special(ufs, &st, path, err);
    }
    reader = calloc(1, sizeof(*reader) + path_bytes);
    if (reader == NULL) {
        (void)close(fd);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening %.300s: out of memory", path);
    }
    reader->ufs = ufs;
    reader->fd = fd;
    memcpy(reader->path, path, path_bytes);
    *out_reader = &reader->base;
    return ALX_OK;
}

/* Clear O_DIRECT. Returns true if it was set. */
static bool clear_direct(struct local_reader *reader)
{
    int flags = fcntl(reader->fd, F_GETFL);

    return flags >= 0 && (flags & O_DIRECT) != 0 &&
           fcntl(reader->fd, F_SETFL, flags & ~O_DIRECT) == 0;
}

/* Set O_DIRECT if no page of the file is cached. Best effort: reads stay buffered if the file
 * system lacks O_DIRECT or the kernel lacks cachestat (before 6.5). */
static void try_direct(struct local_reader *reader)
{
    struct {
        uint64_t offset, length; /* 0: to the end */
    } range = {0};
    struct {
        uint64_t cached, dirty, writeback, evicted, recently_evicted;
    } pages = {0};
    int flags = fcntl(reader->fd, F_GETFL);

    if (flags >= 0 && syscall(SYS_CACHESTAT, reader->fd, &range, &pages, 0) == 0 &&
        pages.cached == 0) {
        (void)fcntl(reader->fd, F_SETFL, flags | O_DIRECT);
    }
}

/* Read @length_bytes into @data, which has space for @capacity_bytes. */
static enum alx_code read_file(struct local_reader *reader, void *data, size_t length_bytes,
                               size_t capacity_bytes, uint64_t offset_bytes, size_t *out_bytes,
                               struct alx_error *err)
{
    size_t done = 0;

    while (done < length_bytes) {
        ssize_t bytes = pread(reader->fd, (char *)data + done, capacity_bytes - done,
                              (off_t)(offset_bytes + done));

        /* O_DIRECT needs sector alignment, which a caller or the file's tail may violate. */
        if (bytes < 0 && (errno == EINTR || (errno == EINVAL && clear_direct(reader)))) {
            continue;
        }
        if (bytes < 0) {
            return local_fail(reader->ufs, errno, "reading", reader->path, err);
        }
        if (bytes == 0) {
            break;
        }
        done += (size_t)bytes;
    }
    *out_bytes = done < length_bytes ? done : length_bytes;
    return ALX_OK;
}

enum alx_code local_pread(struct ufs_reader *base, void *data, size_t length_bytes,
                          uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    return read_file(reader_of(base), data, length_bytes, length_bytes, offset_bytes, out_bytes,
                     err);
}

enum alx_code local_pread_once(struct ufs_reader *base, void *data, size_t length_bytes,
                               uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    struct local_reader *reader = reader_of(base);
    size_t capacity_bytes =
        (length_bytes + IO_MEMORY_ALIGN - 1) / IO_MEMORY_ALIGN * IO_MEMORY_ALIGN;

    if (!atomic_exchange(&reader->once, true)) {
        try_direct(reader);
    }
    return read_file(reader, data, length_bytes, capacity_bytes, offset_bytes, out_bytes, err);
}

enum alx_code local_file_stat(struct ufs_reader *base, struct ufs_status *out,
                              struct alx_error *err)
{
    struct local_reader *reader = reader_of(base);
    struct stat st;

    if (fstat(reader->fd, &st) != 0) {
        return local_fail(reader->ufs, errno, "looking up", reader->path, err);
    }
    if (!ufs_posix_status(&st, out)) {
        return local_fail_special(reader->ufs, &st, reader->path, err);
    }
    return ALX_OK;
}

int local_file_fd(const struct ufs_reader *base)
{
    return container_of(base, struct local_reader, base)->fd;
}

void local_file_close(struct ufs_reader *base)
{
    struct local_reader *reader = reader_of(base);

    (void)close(reader->fd); /* nothing was written */
    free(reader);
}

static void writer_free(struct local_writer *writer)
{
    local_close_fd(writer->fd);
    local_close_fd(writer->dir_fd);
    ufs_attributes_deinit(&writer->attributes);
    free(writer);
}

/* Create and lock the temporary file. Returns 0, or -1 with errno. */
static int open_temporary(struct local_writer *writer)
{
    for (unsigned i = 0; i < TEMPORARY_TRIES; i++) {
        struct stat st;

        ufs_random_name(writer->temporary);
        writer->fd = openat(writer->dir_fd, writer->temporary,
                            O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        if (writer->fd < 0) {
            if (errno == EEXIST) {
                continue;
            }
            return -1;
        }
        /* On a file system without locks, leftovers remain: the sweep cannot lock them either. */
        if ((flock(writer->fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) &&
            fstat(writer->fd, &st) == 0 && st.st_nlink > 0) {
            return 0;
        }
        (void)close(writer->fd);
        writer->fd = -1;
    }
    errno = EBUSY;
    return -1;
}

static bool is_in_place(const struct local_writer *writer)
{
    return strcmp(writer->temporary, writer->name) == 0;
}

static int open_file(struct local_writer *writer)
{
    if (!ufs_is_temporary(writer->name) || strlen(writer->name) >= sizeof(writer->temporary)) {
        return open_temporary(writer);
    }
    memcpy(writer->temporary, writer->name, strlen(writer->name) + 1);
    writer->fd =
        openat(writer->dir_fd, writer->name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return writer->fd >= 0 ? 0 : -1;
}

enum alx_code local_create(struct ufs *base, const char *path,
                           const struct ufs_attributes *attributes, struct ufs_writer **out_writer,
                           struct alx_error *err)
{
    struct local_ufs *ufs = container_of(base, struct local_ufs, base);
    size_t path_bytes = strlen(path) + 1;
    struct local_writer *writer = calloc(1, sizeof(*writer) + path_bytes);
    struct stat st;
    enum alx_code code;

    if (writer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "creating %.300s: out of memory", path);
    }
    writer->ufs = ufs;
    writer->fd = -1;
    memcpy(writer->path, path, path_bytes);
    writer->dir_fd = local_open_parent(ufs, local_relative(writer->path),
                                       !ufs_is_temporary(path_name(path)), &writer->name);
    if (writer->dir_fd < 0) {
        code = local_fail(ufs, errno, "opening the directory of", path, err);
    } else if (!ufs_attributes_init(&writer->attributes, attributes)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "creating %.300s: out of memory", path);
    } else if (fstatat(writer->dir_fd, writer->name, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
               S_ISDIR(st.st_mode)) {
        /* Fail early, before any data is written. The commit makes the final check. */
        code = alx_fail_posix(err, ALX_ALREADY_EXISTS, EISDIR,
                              "creating %.300s: a directory has this name", path);
    } else if (open_file(writer) != 0) {
        code = local_fail(ufs, errno, "creating", path, err);
    } else {
        *out_writer = &writer->base;
        return ALX_OK;
    }
    writer_free(writer);
    return code;
}

/* Append a hole, and extend the file in case no data follows. */
static bool append_hole(int fd, size_t bytes)
{
    off_t end = lseek(fd, (off_t)bytes, SEEK_CUR);

    return end >= 0 && ftruncate(fd, end) == 0;
}

enum alx_code local_write(struct ufs_writer *base, const void *data, size_t length_bytes,
                          struct alx_error *err)
{
    struct local_writer *writer = writer_of(base);
    bool written;

    if (writer->failed == 0) {
        written = data == NULL ? append_hole(writer->fd, length_bytes)
                               : io_write(writer->fd, data, length_bytes, IO_NEXT);
        writer->failed = written ? 0 : errno;
    }
    return writer->failed == 0
               ? ALX_OK
               : local_fail(writer->ufs, writer->failed, "writing", writer->path, err);
}

/* Set attributes, sync and rename into place. Returns 0, or -1 with errno. */
static int publish(struct local_writer *writer, const char **out_verb)
{
    *out_verb = "setting the attributes of";
    if (local_apply(writer->dir_fd, writer->temporary, &writer->attributes) != 0) {
        return -1;
    }
    *out_verb = "syncing";
    if (fsync(writer->fd) != 0) {
        return -1;
    }
    *out_verb = "renaming into place";
    return is_in_place(writer)
               ? 0
               : renameat(writer->dir_fd, writer->temporary, writer->dir_fd, writer->name);
}

enum alx_code local_commit(struct ufs_writer *base, struct ufs_status *out, struct alx_error *err)
{
    struct local_writer *writer = writer_of(base);
    const char *verb = "writing";
    enum alx_code code = ALX_OK;
    struct stat st;

    if (writer->failed != 0 || publish(writer, &verb) != 0) {
        int error = writer->failed != 0 ? writer->failed : errno;

        code = local_fail(writer->ufs, error, verb, writer->path, err);
        local_abort(base);
        return code;
    }
    /* The file is now visible. If the directory sync fails, keep the file but report the error,
     * since a power failure may restore the old version. Get the status last, because the rename
     * changed the ctime. */
    if (!is_in_place(writer) &&
        local_sync_dir(writer->dir_fd) != 0) { /* for a hidden file, ufs_rename() syncs */
        code = local_fail(writer->ufs, errno, "syncing the directory of", writer->path, err);
    } else if (fstat(writer->fd, &st) != 0) {
        code = local_fail(writer->ufs, errno, "looking up", writer->path, err);
    } else if (st.st_nlink == 0 && is_in_place(writer)) {
        code = local_fail(writer->ufs, ENOENT, "finishing", writer->path, err);
    } else if (out != NULL && !ufs_posix_status(&st, out)) {
        code = local_fail_special(writer->ufs, &st, writer->path, err);
    }
    writer_free(writer);
    return code;
}

void local_abort(struct ufs_writer *base)
{
    struct local_writer *writer = writer_of(base);

    (void)unlinkat(writer->dir_fd, writer->temporary, 0); /* on failure, a later sweep removes it */
    writer_free(writer);
}

/* --- Appending in place --- */

/* Append and sync. O_APPEND preserves a concurrent append by a local program. */
static int append_and_sync(int fd, const uint8_t *data, size_t length_bytes, int64_t mtime_ns,
                           size_t *out_written)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}};

    while (*out_written < length_bytes) {
        ssize_t bytes = write(fd, data + *out_written, length_bytes - *out_written);

        if (bytes < 0 && errno != EINTR) {
            return -1;
        }
        *out_written += bytes > 0 ? (size_t)bytes : 0;
    }
    if (mtime_ns != UFS_TIME_UNCHANGED) {
        times[1] = times_to_timespec(mtime_ns);
        if (futimens(fd, times) != 0 && errno != EPERM) {
            return -1;
        }
    }
    return fdatasync(fd); /* a network file system may report ENOSPC only now */
}

/* Truncate a failed append, unless another process has appended since. */
static void undo_append(int fd, uint64_t length_bytes, size_t written_bytes)
{
    struct stat st;

    if (fstat(fd, &st) == 0 && (uint64_t)st.st_size == length_bytes + written_bytes) {
        (void)!ftruncate(fd, (off_t)length_bytes);
    }
}

enum alx_code local_append(struct ufs *base, const char *path, const struct ufs_status *known,
                           const void *data, size_t length_bytes, int64_t mtime_ns,
                           struct ufs_status *out, struct alx_error *err)
{
    struct local_ufs *ufs = container_of(base, struct local_ufs, base);
    int fd = local_openat(ufs, path, O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    struct ufs_status status;
    size_t written_bytes = 0;
    enum alx_code code = ALX_OK;
    struct stat st;

    if (fd < 0) {
        return local_fail(ufs, errno, "appending to", path, err);
    }
    if (fstat(fd, &st) != 0) {
        code = local_fail(ufs, errno, "appending to", path, err);
    } else if (!ufs_posix_status(&st, &status) || status.type != UFS_FILE ||
               strcmp(status.content_hash, known->content_hash) != 0) {
        code = alx_fail(err, ALX_FAILED_PRECONDITION, "appending to %.300s: it was changed", path);
    } else if (append_and_sync(fd, data, length_bytes, mtime_ns, &written_bytes) != 0) {
        code = local_fail(ufs, errno, "appending to", path, err);
        undo_append(fd, status.length_bytes, written_bytes);
    } else if (fstat(fd, &st) != 0 || !ufs_posix_status(&st, out)) {
        code = local_fail(ufs, errno, "looking up", path, err);
    }
    (void)close(fd);
    return code;
}
