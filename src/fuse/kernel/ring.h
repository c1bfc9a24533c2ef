/* FUSE over io_uring: Linux 6.14 and later, with the kernel parameter fuse.enable_uring. Sources:
 * <linux/fuse.h> and the kernel's fuse-io-uring.rst.
 *
 * The kernel has one queue per processor, served by threads bound to that processor. A request
 * therefore costs two context switches on one processor and wakes no other. Each thread has its own
 * ring, and one queue slot that holds the request and then the reply. A thread is added when all
 * threads of a processor may block, so a slow operation delays no other. Threads stay until the
 * unmount, because a slot cannot be unregistered. The kernel does not give a new slot the requests
 * that are already queued: they move when the next reply is committed on that processor.
 *
 * FORGET, INTERRUPT and INIT still arrive through /dev/fuse. */
#ifndef ALX_FUSE_RING_H
#define ALX_FUSE_RING_H

#include <fuse_lowlevel.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

#include "common/base/status.h"

struct ring;

struct ring_options {
    size_t payload_bytes; /* negotiated maximum for requests and replies */
    unsigned threads_max; /* each processor gets one regardless */
    int stop_fd;          /* borrowed; becomes readable when the threads must exit */
    /* Run the operation on a ring thread. It must reply before it returns. */
    void (*serve)(void *context, const struct fuse_buf *request);
    /* Called on each thread when the connection is closed or fails. */
    void (*ended)(void *context);
    void *context;
};

/* Create one thread per processor. Call it before accepting io_uring in the INIT reply: after that,
 * the kernel sends nothing until each queue has a slot. Any error means that io_uring cannot be
 * used on this system. */
ALX_MUST_USE enum alx_code ring_new(const struct ring_options *options, struct ring **out_ring,
                                    struct alx_error *err);
/* Register the slots, after the INIT reply was sent. @fuse_fd is borrowed. */
void ring_start(struct ring *ring, int fuse_fd);
/* Join the threads. @stop_fd must be readable. No request arrives afterwards. */
void ring_stop(struct ring *ring);
/* Call after ring_stop(). Both accept NULL. */
void ring_free(struct ring *ring);

/* --- For ring threads; no-ops on other threads --- */

/* Return true on a ring thread. */
bool ring_is_ring_thread(void);
/* Announce that the current operation may block. */
void ring_may_wait(void);
/* Store the reply to this thread's request and return its size. Return 0 for any other message. */
size_t ring_store_reply(const struct iovec *iov, int count);
/* Return a buffer in which a reply of @bytes can be built without a further copy, or NULL. */
void *ring_reply_buffer(size_t bytes);

#endif
