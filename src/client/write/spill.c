#include "client/write/spill.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define COPY_MAX_BYTES (1u << 30)

enum alx_code spill_make_file(const struct alx_fs *fs, int64_t file_id, int *out_fd,
                              struct alx_error *err)
{
    size_t count = 0;
    const char *const *directories = conf_list(fs->conf, CONF_ALLUXIO_TMP_DIRS, &count);
    char path[PATH_MAX];
    int fd;

    if (count == 0) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "alluxio.tmp.dirs names no directory");
    }
    (void)snprintf(path, sizeof(path), "%s/alluxio-XXXXXX", directories[(uint64_t)file_id % count]);
    fd = mkostemp(path, O_CLOEXEC);
    if (fd < 0) {
        return alx_from_errno(err, errno, "%s", path);
    }
    (void)unlink(path); /* freed when the descriptor is closed */
    *out_fd = fd;
    return ALX_OK;
}

enum alx_code spill_check(const struct alx_fs *fs, int fd, uint64_t bytes, const char *path,
                          struct alx_error *err)
{
    int64_t reserve_bytes = conf_bytes(fs->conf, CONF_ALLUXD_USER_FILE_PRIVATE_RESERVE);
    uint64_t wanted = (reserve_bytes > 0 ? (uint64_t)reserve_bytes : 0) + bytes;
    struct statvfs disk;

    return fstatvfs(fd, &disk) != 0 || (uint64_t)disk.f_bavail * disk.f_frsize >= wanted
               ? ALX_OK
               : alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                          "%s: less than " CONF_ALLUXD_USER_FILE_PRIVATE_RESERVE
                          " is free on the disk of alluxio.tmp.dirs",
                          path);
}

uint64_t alx_fs_staging_max_bytes(const struct alx_fs *fs)
{
    int64_t bytes = conf_bytes(fs->conf, CONF_ALLUXD_USER_FILE_PRIVATE_SIZE);

    return bytes > 0 ? (uint64_t)bytes : 0;
}

uint64_t spill_copy_max(const struct alx_fs *fs)
{
    uint64_t anywhere_bytes = alx_fs_staging_max_bytes(fs);

    return anywhere_bytes < COPY_MAX_BYTES ? anywhere_bytes : COPY_MAX_BYTES;
}
