/* The FUSE session: threads that read requests from the kernel and run the operations.
 *
 * One thread at a time, the reader, reads and serves requests. When it blocks, another thread takes
 * over. Fast operations thus need no thread switch, and slow ones delay no others. Under load, and
 * with more than one processor, the reader spins for some tens of microseconds before it sleeps.
 *
 * If the kernel supports it, nearly all requests use io_uring instead (fuse/kernel/ring.h). */
#ifndef ALX_FUSE_SESSION_H
#define ALX_FUSE_SESSION_H

#include <fuse_lowlevel.h>
#include <stdbool.h>

#include "common/base/status.h"
#include "fuse/kernel/passthrough.h"

struct session;

struct session_served {
    uint32_t opcode; /* <linux/fuse.h> */
    fuse_ino_t ino;
    uint64_t took_ns;
};

struct session_options {
    const char *program;       /* argv[0] of libfuse's own messages */
    const char *mount_options; /* for the kernel: "fsname=..,allow_other" */
    unsigned idle_threads_max; /* surplus threads exit after a while; 0: 10 */
    unsigned threads_max;      /* 0: 512 */
    bool passthrough;          /* use passthrough if the kernel supports it */
    bool ring;                 /* likewise for io_uring (fuse/kernel/ring.h) */
    /* Called after each operation, on its thread. */
    void (*served)(void *context, const struct session_served *served);
};

/* Operations get @context with session_context(fuse_req_userdata(request)). */
ALX_MUST_USE enum alx_code session_new(const struct session_options *options,
                                       const struct fuse_lowlevel_ops *ops, void *context,
                                       struct session **out_session, struct alx_error *err);
/* Errors: ALREADY_EXISTS, NOT_FOUND, PERMISSION_DENIED. */
ALX_MUST_USE enum alx_code session_mount(struct session *session, const char *mount_point,
                                         struct alx_error *err);
/* Start the threads and wait for the INIT handshake, which resets any earlier mount settings.
 * @ended runs once, on a session thread, when the kernel closes the connection. */
ALX_MUST_USE enum alx_code session_start(struct session *session, void (*ended)(void *context),
                                         struct alx_error *err);
/* Interrupt all current and future operations. They still reply. */
void session_begin_shutdown(void);
/* Stop reading requests, then interrupt the running operations and wait for them. NULL is a no-op,
 * here and in session_free(). */
void session_drain(struct session *session);
/* Close the connection and free the session. Call after session_drain() and the unmount. */
void session_free(struct session *session);

void *session_context(struct session *session);
struct passthrough *session_passthrough(struct session *session);
/* Return true if files opened with direct I/O support shared mappings (Linux 6.6 and later). */
bool session_maps_direct(const struct session *session);

/* Call in an operation before it may block. If several callers are active, another thread takes
 * over reading at once. Otherwise that happens only after a millisecond, since a handover costs as
 * much as an RPC to a nearby server. */
void session_may_wait(struct session *session);
/* Likewise, for waits that nearly always take microseconds: calls to the local worker. */
void session_may_wait_briefly(struct session *session);

/* Return true if this thread's request was interrupted at least a second ago, or the mount is
 * shutting down. An alx_interrupted_fn. */
bool session_interrupted(void);
/* On a thread without a request, make session_interrupted() return true after @timeout_ns. 0 clears
 * the timeout. */
void session_give_up_after(uint64_t timeout_ns);
/* Invalidate the inode's attributes in the kernel. Return false if the kernel does not know it. */
bool session_invalidate_attributes(struct session *session, fuse_ino_t ino);
/* Invalidate the inode's page cache. Blocks while a page is being read or written. */
void session_invalidate_pages(struct session *session, fuse_ino_t ino);
/* Extend the kernel's file size to at least @length_bytes by storing the @last byte. The kernel
 * then discards replies to earlier attribute requests. Blocks while that page is being read. */
void session_extend_file(struct session *session, fuse_ino_t ino, uint64_t length_bytes, char last);
/* Like session_invalidate_pages(), after replying to a request for which the kernel locks pages. */
void session_invalidate_pages_after_reply(struct session *session, fuse_ino_t ino);
/* Invalidate the kernel's dentry. Blocks while an operation changes the directory. */
void session_invalidate_entry(struct session *session, fuse_ino_t directory, const char *name);
/* Like session_invalidate_entry(), after replying to a request that locks the directory. */
void session_invalidate_entry_after_reply(struct session *session, fuse_ino_t directory,
                                          const char *name);

/* Like session_invalidate_entry(), but keep anything that is mounted on or below the name. */
void session_expire_entry(struct session *session, fuse_ino_t directory, const char *name);

/* Set the request whose interrupt ends this thread's waits. NULL: none. */
void session_set_request(fuse_req_t request);
/* Bracket a section that must not give up, because written data would be lost. Sections nest, and
 * get five minutes during shutdown. An interrupt causes an early reply: success for a write(2) of
 * @written_bytes, whose result close(2) reports, and EINTR for other calls (-1). The ring cannot
 * reply early, so there an interrupt ends the operation after 10 s. */
void session_must_finish(int64_t written_bytes);
void session_may_give_up(void);
/* Return true after an early reply. The request is then freed, and the caller's open file may have
 * been released. */
bool session_has_replied(void);

#endif
