/* Requests over io_uring: Linux 6.14 and later, where the kernel's parameter fuse.enable_uring is on.
 * The facts are the kernel's own interface, <linux/fuse.h> and its fuse-io-uring.rst.
 *
 * The kernel has a queue for each processor. A thread that is bound to the processor waits there, so
 * a request costs two switches on one processor and wakes no other. Each thread has one place in its
 * queue, where the request and then the answer lies, and a ring of its own: an operation that waits
 * for something holds up nobody, since a thread is added when all others of the processor may wait,
 * too. They stay: a place cannot be given back.
 *
 * Forgets, interrupts and the first request of a mount still come through /dev/fuse. */
#ifndef ALX_FUSE_RING_H
#define ALX_FUSE_RING_H

#include <fuse_lowlevel.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

#include "common/base/status.h"

struct ring;

struct ring_options {
    size_t payload_bytes; /* the largest there will be, either way: agreed on with the kernel */
    unsigned threads_max; /* each processor has one in any case */
    int stop_fd;          /* borrowed; readable once the threads shall end */
    /* On a thread of the ring: run the operation, which answers before it returns. */
    void (*serve)(void *context, const struct fuse_buf *request);
    /* The kernel closed the connection, or it broke: on each thread. */
    void (*ended)(void *context);
    void *context;
};

/* Make a thread for each processor, before the kernel is told that there will be any: then it sends
 * nothing until it has a place for each. Any error: this system does not let us. */
ALX_MUST_USE enum alx_code ring_new(const struct ring_options *options, struct ring **out_ring,
                                    struct alx_error *err);
/* The kernel was told. @fuse_fd: borrowed. */
void ring_start(struct ring *ring, int fuse_fd);
/* Wait for the threads; @stop_fd is readable. Nothing comes from the kernel after that. */
void ring_stop(struct ring *ring);
/* After that. NULL is a no-op, as it is for ring_stop(). */
void ring_free(struct ring *ring);

/* --- On a thread of the ring; on others these do nothing --- */

/* Is this one? */
bool ring_serves_here(void);
/* The operation may wait for somebody. */
void ring_may_wait(void);
/* Take the answer to this thread's request. 0: it is none. */
size_t ring_answer(const struct iovec *iov, int count);
/* Where an answer of @bytes can be made without being copied once more; NULL: nowhere. */
void *ring_answer_place(size_t bytes);

#endif
