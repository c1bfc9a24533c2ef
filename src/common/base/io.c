#include "common/base/io.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define COPY_BYTES 65536u            /* buffer of a user-space copy */
#define DATA_BYTES (1u << 20)        /* copied between checks for a hole */
#define COPY_STEP_BYTES (1ull << 30) /* per kernel copy, which rejects offset overflow */

ssize_t io_read(int fd, void *data, size_t bytes, uint64_t offset_bytes)
{
    size_t done = 0;
    ssize_t got = 1;

    while (done < bytes && got != 0) {
        char *at = (char *)data + done;

        got = offset_bytes == IO_NEXT ? read(fd, at, bytes - done)
                                      : pread(fd, at, bytes - done, (off_t)(offset_bytes + done));
        if (got < 0 && errno != EINTR) {
            return -1;
        }
        done += got > 0 ? (size_t)got : 0;
    }
    return (ssize_t)done;
}

enum alx_code io_read_all(int fd, void *data, size_t bytes, uint64_t offset_bytes, const char *name,
                          struct alx_error *err)
{
    ssize_t got = io_read(fd, data, bytes, offset_bytes);

    if (got < 0) {
        return alx_from_errno(err, errno, "reading %s", name);
    }
    return (size_t)got == bytes ? ALX_OK
                                : alx_fail(err, ALX_DATA_LOSS, "%s is shorter than it was", name);
}

bool io_write(int fd, const void *data, size_t bytes, uint64_t offset_bytes)
{
    for (size_t done = 0; done < bytes;) {
        const char *at = (const char *)data + done;
        ssize_t put = offset_bytes == IO_NEXT
                          ? write(fd, at, bytes - done)
                          : pwrite(fd, at, bytes - done, (off_t)(offset_bytes + done));

        if (put < 0 && errno != EINTR) {
            return false;
        }
        done += put > 0 ? (size_t)put : 0;
    }
    return true;
}

static ssize_t copy_through_memory(int from, off_t in, int to, off_t out, size_t bytes)
{
    char buffer[COPY_BYTES];
    ssize_t got = io_read(from, buffer, bytes < COPY_BYTES ? bytes : COPY_BYTES, (uint64_t)in);

    return got > 0 && !io_write(to, buffer, (size_t)got, (uint64_t)out) ? -1 : got;
}

ssize_t io_copy(int from, uint64_t from_offset_bytes, int to, uint64_t to_offset_bytes,
                size_t bytes)
{
    size_t done = 0;
    ssize_t got = 1;

    while (done < bytes && got != 0) {
        off_t in = (off_t)(from_offset_bytes + done), out = (off_t)(to_offset_bytes + done);
        size_t want = bytes - done < COPY_STEP_BYTES ? bytes - done : COPY_STEP_BYTES;

        got = copy_file_range(from, &(off_t){in}, to, &(off_t){out}, want, 0);
        if (got < 0 && (errno == EXDEV || errno == EOPNOTSUPP || errno == EINVAL)) {
            got = copy_through_memory(from, in, to, out, want);
        }
        if (got < 0 && errno != EINTR) {
            return -1;
        }
        done += got > 0 ? (size_t)got : 0;
    }
    return (ssize_t)done;
}

uint64_t io_skip_hole(int fd, uint64_t offset_bytes, uint64_t end_bytes)
{
    off_t data = lseek(fd, (off_t)offset_bytes, SEEK_DATA);

    if (data < 0 && errno != ENXIO) { /* SEEK_DATA is unsupported: assume no holes */
        return offset_bytes;
    }
    return data < 0 || (uint64_t)data > end_bytes ? end_bytes : (uint64_t)data;
}

bool io_copy_data(int from, int to, uint64_t offset_bytes, uint64_t end_bytes)
{
    uint64_t at = offset_bytes;

    while ((at = io_skip_hole(from, at, end_bytes)) < end_bytes) {
        size_t want = end_bytes - at < DATA_BYTES ? (size_t)(end_bytes - at) : DATA_BYTES;

        if (io_copy(from, at, to, at, want) < 0) {
            return false;
        }
        at += want;
    }
    return true;
}

bool io_can_be_written(int fd, bool unknown)
{
    if (fcntl(fd, F_SETLEASE, F_RDLCK) != 0) {
        return errno == EAGAIN || unknown;
    }
    (void)fcntl(fd, F_SETLEASE, F_UNLCK); /* release the lease just taken */
    return false;
}

enum alx_code io_make_directories(const char *path, struct alx_error *err)
{
    char at[PATH_MAX];

    if (snprintf(at, sizeof(at), "%s", path) >= (int)sizeof(at)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s: the path is too long", path);
    }
    for (char *slash = at + 1;; slash++) {
        slash += strcspn(slash, "/");
        bool last = *slash == '\0';

        *slash = '\0';
        if (mkdir(at, 0755) != 0 && errno != EEXIST) {
            return alx_from_errno(err, errno, "making %s", at);
        }
        if (last) {
            return ALX_OK;
        }
        *slash = '/';
    }
}
