#include "fuse/kernel/passthrough.h"

#include <errno.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>

#include "common/base/log.h"

/* The most that programs can write before writers_account() has the worker reserve space for it. */
#define FREE_BYTES_MIN (1ull << 30)

struct backing_map { /* fuse_backing_map */
    int32_t fd;
    uint32_t flags;
    uint64_t padding;
};
#define BACKING_OPEN _IOW(229, 1, struct backing_map)
#define BACKING_CLOSE _IOW(229, 2, uint32_t)

int32_t passthrough_open(struct passthrough *passthrough, int fd)
{
    struct backing_map map = {.fd = fd};
    int32_t id;

    if (!atomic_load_explicit(&passthrough->active, memory_order_relaxed)) {
        return 0;
    }
    id = ioctl(passthrough->session_fd, BACKING_OPEN, &map);
    if (id > 0) {
        return id;
    }
    /* EPERM applies to all files, other errors to this one (ELOOP: stacked file system; ENOMEM). */
    if (errno == EPERM && atomic_exchange(&passthrough->active, false)) {
        LOG_WARN("event=passthrough_off reason=\"CAP_SYS_ADMIN in the initial user namespace is "
                 "missing\" action=read_through_daemon");
    } else if (errno != EPERM) {
        static _Atomic long long last_ms;

        if (log_every(&last_ms, 60000)) {
            LOG_WARN("event=passthrough_refused error=\"%s\" action=read_through_daemon",
                     strerror(errno));
        }
    }
    return 0;
}

int32_t passthrough_open_to_write(struct passthrough *passthrough, int fd)
{
    struct statfs disk;

    if (!atomic_load_explicit(&passthrough->active, memory_order_relaxed) ||
        (fstatfs(fd, &disk) == 0 && disk.f_blocks > 0 /* ramfs reports no size */ &&
         (uint64_t)disk.f_bavail * (uint64_t)disk.f_frsize < FREE_BYTES_MIN)) {
        return 0;
    }
    return passthrough_open(passthrough, fd);
}

void passthrough_close(struct passthrough *passthrough, int32_t backing_id)
{
    uint32_t id = (uint32_t)backing_id;

    if (backing_id > 0) {
        /* Fails only if the id is not registered or the connection is closed. */
        (void)ioctl(passthrough->session_fd, BACKING_CLOSE, &id);
    }
}
