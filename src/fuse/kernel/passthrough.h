/* FUSE passthrough (Linux 6.9 and later): the kernel serves reads and writes of an open file
 * directly from a backing file. libfuse 3.14 does not support it. Source: <linux/fuse.h>. Thread:
 * any. */
#ifndef ALX_FUSE_PASSTHROUGH_H
#define ALX_FUSE_PASSTHROUGH_H

#include <stdbool.h>
#include <stdint.h>

/* Missing from the kernel headers of the oldest supported system. */
#define PASSTHROUGH_OPEN_FLAG (1u << 7)    /* FOPEN_PASSTHROUGH */
#define PASSTHROUGH_NOFLUSH_FLAG (1u << 5) /* FOPEN_NOFLUSH */

struct passthrough {
    int session_fd;      /* borrowed */
    _Atomic bool active; /* negotiated (HANDSHAKE_PASSTHROUGH) and not refused since */
};

/* Register @fd as a backing file and return its id, or 0 on failure. @fd may be closed afterwards.
 * A permanent failure clears @active and is logged once. */
int32_t passthrough_open(struct passthrough *passthrough, int fd);
/* Like passthrough_open(), for writing. Also return 0 if the disk is nearly full: the kernel
 * reserves no space, so the program would get ENOSPC although blocks could be evicted. */
int32_t passthrough_open_to_write(struct passthrough *passthrough, int fd);
void passthrough_close(struct passthrough *passthrough, int32_t backing_id);

#endif
