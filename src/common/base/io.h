/* Wrappers for read(2), write(2) and mkdir(2) that handle EINTR and partial results. On error they
 * return -1 or false and set errno. */
#ifndef ALX_BASE_IO_H
#define ALX_BASE_IO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/types.h>

#include "common/base/status.h"

/* As an offset: use the current file position. Required for pipes and sockets. */
#define IO_NEXT UINT64_MAX

/* Returns fewer than @bytes only at EOF. */
ALX_MUST_USE ssize_t io_read(int fd, void *data, size_t bytes, uint64_t offset_bytes);
/* Read exactly @bytes. @name is the file name for error messages. DATA_LOSS: premature EOF. */
ALX_MUST_USE enum alx_code io_read_all(int fd, void *data, size_t bytes, uint64_t offset_bytes,
                                       const char *name, struct alx_error *err);
/* @bytes: 1 or more. */
static inline bool io_is_zeros(const char *data, size_t bytes)
{
    return data[0] == 0 && memcmp(data, data + 1, bytes - 1) == 0;
}
/* Write all @bytes, or return false. */
ALX_MUST_USE bool io_write(int fd, const void *data, size_t bytes, uint64_t offset_bytes);
/* Copy between files, in the kernel if possible. Returns fewer than @bytes only at EOF of @from. */
ALX_MUST_USE ssize_t io_copy(int from, uint64_t from_offset_bytes, int to, uint64_t to_offset_bytes,
                             size_t bytes);
/* Return the start of the next data in [@offset_bytes, @end_bytes), or @end_bytes if the range is a
 * hole. Does not look for the end of the data, which takes linear time on tmpfs. Changes the file
 * position. */
uint64_t io_skip_hole(int fd, uint64_t offset_bytes, uint64_t end_bytes);
/* Like io_copy() with the same offset in both files, but preserve holes of a few MiB or more if @to
 * has no data there yet. Returns false and sets errno on failure. */
ALX_MUST_USE bool io_copy_data(int from, int to, uint64_t offset_bytes, uint64_t end_bytes);
/* Return true if the file is open for writing anywhere, by descriptor or mapping. Returns @unknown
 * if the file system cannot determine that. @fd must be read-only, and the process must ignore
 * SIGIO (daemon_init()). */
bool io_can_be_written(int fd, bool unknown);

/* Make @path and the directories above it that are missing, with mode 0755 (less the umask).
 * The error names the directory that could not be made. */
ALX_MUST_USE enum alx_code io_make_directories(const char *path, struct alx_error *err);

#endif
