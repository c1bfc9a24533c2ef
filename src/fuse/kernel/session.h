/* The FUSE session: threads that take requests from the kernel and run the operations.
 *
 * One thread at a time reads requests (the reader) and answers them; while it waits for something,
 * the reading goes on on another thread. So small operations cost no hand-over between threads, and
 * slow ones hold up nobody. Under load the reader polls for some tens of
 * microseconds instead of sleeping, when the machine has a second processor.
 *
 * Where the kernel has it, nearly all requests come another way (fuse/kernel/ring.h). */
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
    unsigned idle_threads_max; /* more end after a while; 0: 10 */
    unsigned threads_max;      /* 0: 512 */
    bool passthrough;          /* use it where the kernel can */
    bool ring;                 /* fuse/kernel/ring.h: the same */
    /* Hears of each operation that has ended, on its thread. */
    void (*served)(void *context, const struct session_served *served);
};

/* @context is the operations' own: session_context(fuse_req_userdata(request)). */
ALX_MUST_USE enum alx_code session_new(const struct session_options *options,
                                       const struct fuse_lowlevel_ops *ops, void *context,
                                       struct session **out_session, struct alx_error *err);
/* ALREADY_EXISTS, NOT_FOUND, PERMISSION_DENIED: why the kernel did not mount. */
ALX_MUST_USE enum alx_code session_mount(struct session *session, const char *mount_point,
                                         struct alx_error *err);
/* Start the threads, and wait until the kernel and we have agreed on how we talk: what is set for the mount
 * before that does not last. @ended runs once, on one of them, when the kernel closed the connection. */
ALX_MUST_USE enum alx_code session_start(struct session *session, void (*ended)(void *context),
                                         struct alx_error *err);
/* Operations are interrupted from now on, but still answered. */
void session_go_down(void);
/* Nothing more is read from the kernel; running operations are interrupted and waited for. NULL is a
 * no-op, as it is for the next. */
void session_drain(struct session *session);
/* After that, and after the unmount: closes the connection and frees. */
void session_free(struct session *session);

void *session_context(struct session *session);
struct passthrough *session_passthrough(struct session *session);
/* Can a file that is read past the page cache be mapped in every way? From Linux 6.6 on. */
bool session_maps_direct(const struct session *session);

/* Call it in an operation, before it asks anybody. While several callers are at work, another
 * thread takes over the reading at once; otherwise only when the wait takes more than a
 * millisecond, since a hand-over between threads costs as much as the answer of a near server. */
void session_may_wait(struct session *session);
/* The same for what nearly always ends within microseconds: the worker of this host. */
void session_may_wait_briefly(struct session *session);

/* The caller of the operation that this thread runs was interrupted a second ago (alx_interrupted_fn),
 * or the mount is going down. */
bool session_interrupted(void);
/* On a thread without an operation: it says so, too, once @patience_ns have passed. 0: no longer. */
void session_give_up_after(uint64_t patience_ns);
/* The kernel asks for the inode's attributes when it needs them next. False: it does not know it. */
bool session_forget_attributes(struct session *session, fuse_ino_t ino);
/* It reads the file's data when it needs them next. Waits while a page is read or written. */
void session_forget_pages(struct session *session, fuse_ino_t ino);
/* The file is at least so long for the kernel when this returns, which needs its @last byte for that. It does not take
 * attributes that it asked for before. Waits while that page is read. */
void session_lengthen(struct session *session, fuse_ino_t ino, uint64_t length_bytes, char last);
/* As session_forget_pages(), once the operation has answered a request for which the kernel holds pages. */
void session_forget_answered_pages(struct session *session, fuse_ino_t ino);
/* It looks the name up when it needs it next. Waits while an operation changes the directory. */
void session_forget_name(struct session *session, fuse_ino_t directory, const char *name);

/* The same, but what is mounted on it, or below it, stays. */
void session_expire_name(struct session *session, fuse_ino_t directory, const char *name);

/* Set by operations that wait: the request whose interrupt counts. NULL: none. */
void session_set_request(fuse_req_t request);
/* Between the two (they nest) the operation does not give up, since what was written would be lost:
 * not even while the mount goes down, for five minutes. An interrupt is answered meanwhile: a
 * write(2) of @written_bytes with success, and its close(2) tells how it went; anything else (-1)
 * with EINTR. Only the ring answers nobody before the end: there an interrupt ends the operation
 * after 10 s. */
void session_must_finish(int64_t written_bytes);
void session_may_give_up(void);
/* Was it answered? Then the request is gone, and what its caller had open may be released. */
bool session_was_answered(void);

#endif
