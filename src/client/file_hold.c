/* Keeps open files readable after they are deleted. The caller calls alx_file_hold() before it
 * deletes a file that is open here. The data is fetched into the local cache or, if that fails,
 * copied to the local disk. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/file_internal.h"
#include "client/write/spill.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"

#define COPY_BYTES (4u << 20)

static enum alx_code copy_bytes(struct alx_file *file, int fd, struct alx_error *err)
{
    uint64_t length = alx_file_length(file);
    char *buffer = io_memory_new(COPY_BYTES);
    enum alx_code code = buffer != NULL ? ALX_OK
                                        : alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                                                   "copying %s: out of memory", file->status->path);

    for (uint64_t at = 0; code == ALX_OK && at < length;) {
        size_t got = 0;

        code = alx_file_pread(file, buffer, COPY_BYTES, at, &got, err);
        if (code == ALX_OK && got == 0) {
            code = alx_fail(err, ALX_ABORTED, "%s has become shorter", file->status->path);
        }
        if (code == ALX_OK && !io_write(fd, buffer, got, at)) {
            code = alx_from_errno(err, errno, "copying %s", file->status->path);
        }
        at += got;
    }
    free(buffer);
    return code;
}

static enum alx_code copy_to_disk(struct alx_file *file, struct alx_error *err)
{
    int fd = -1, none = -1;
    enum alx_code code = spill_make_file(file->fs, file->status->file_id, &fd, err);

    if (code != ALX_OK) {
        return code;
    }
    code = spill_check(file->fs, fd, alx_file_length(file), file->status->path, err);
    if (code == ALX_OK) {
        code = copy_bytes(file, fd, err);
    }
    if (code != ALX_OK || !atomic_compare_exchange_strong(&file->copy_fd, &none, fd)) {
        (void)close(fd); /* the copy failed, or another thread was faster */
    }
    return code;
}

enum alx_code alx_file_hold(struct alx_file *file, struct alx_error *err)
{
    struct alx_file *settled = atomic_load(&file->settled);
    struct deadline deadline;

    if (settled != NULL && settled != file) {
        return alx_file_hold(settled, err);
    }
    if (file->writer != NULL || file->unfinished || file->status->length_bytes == 0 ||
        atomic_load(&file->copy_fd) >= 0 ||
        (file->local != NULL && local_reader_holds(file->local))) {
        return ALX_OK;
    }
    if (file->status->length_bytes > spill_copy_max(file->fs)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s is too long to be copied",
                        file->status->path);
    }
    if (file->local != NULL) {
        enum alx_code code;

        file_start_reading(file, &deadline);
        code = local_reader_fetch_all(file->local, &deadline, err);
        if (code == ALX_OK || error_is_interrupt(err)) {
            return code;
        }
    }
    return copy_to_disk(file, err);
}

enum alx_code file_read_copy(const struct alx_file *file, void *data, size_t length_bytes,
                             uint64_t offset_bytes, struct alx_error *err)
{
    return io_read_all(atomic_load(&file->copy_fd), data, length_bytes, offset_bytes,
                       file->status->path, err);
}
