#include "common/base/disk_reserve.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"

#define STEP_BYTES (64 << 10)

static bool path_of(const char *folder, char out[PATH_MAX])
{
    return snprintf(out, PATH_MAX, "%s/reserve", folder) < PATH_MAX;
}

void disk_reserve_keep(const char *folder)
{
    char path[PATH_MAX];
    struct stat status;
    int fd = path_of(folder, path) ? open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600) : -1;

    if (fd < 0) {
        return; /* no reserve: the next start may fail, and will report why */
    }
    for (off_t bytes = DISK_RESERVE_BYTES; fstat(fd, &status) == 0 && status.st_size < bytes;
         bytes -= STEP_BYTES) {
        if (posix_fallocate(fd, 0, bytes) != 0 && ftruncate(fd, status.st_size) != 0) {
            break; /* keep whatever was allocated */
        }
    }
    (void)close(fd); /* nothing was written */
}

bool disk_reserve_use(const char *folder)
{
    char path[PATH_MAX];
    struct stat status;

    if (!path_of(folder, path) || stat(path, &status) != 0 || status.st_size == 0 ||
        unlink(path) != 0) {
        return false;
    }
    LOG_WARN("event=disk_reserve_used folder=%s bytes=%lld", folder, (long long)status.st_size);
    return true;
}
