/* Kernel passthrough (Linux 6.9 and later): reads and writes of an open file served straight from
 * another one, under a libfuse that does not know of it yet (3.14). The facts are the kernel's own
 * interface, <linux/fuse.h>. Thread: any. */
#ifndef ALX_FUSE_PASSTHROUGH_H
#define ALX_FUSE_PASSTHROUGH_H

#include <stdbool.h>
#include <stdint.h>

/* Newer than the header of the oldest system we build on. */
#define PASSTHROUGH_OPEN_FLAG (1u << 7)    /* FOPEN_PASSTHROUGH */
#define PASSTHROUGH_NOFLUSH_FLAG (1u << 5) /* FOPEN_NOFLUSH */

struct passthrough {
    int session_fd; /* borrowed */
    _Atomic bool
        active; /* agreed on with the kernel (HANDSHAKE_PASSTHROUGH), and not refused since */
};

/* A backing id for @fd, which may be closed afterwards; 0: not possible (active is cleared when it
 * never will be, with one line in the log). */
int32_t passthrough_open(struct passthrough *passthrough, int fd);
/* The same for a file to be written. 0 also where its disk is nearly full: the kernel asks nobody for room before it
 * writes, so the program would hear ENOSPC while there is something to evict. */
int32_t passthrough_open_to_write(struct passthrough *passthrough, int fd);
void passthrough_close(struct passthrough *passthrough, int32_t backing_id);

#endif
