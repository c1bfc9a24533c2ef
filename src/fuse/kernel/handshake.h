/* Negotiates the FUSE features that libfuse 3.14 does not know. The INIT request is inspected
 * before libfuse sees it, and the reply is patched before it is sent. Source: <linux/fuse.h>.
 * Thread: the one that serves the first request. */
#ifndef ALX_FUSE_HANDSHAKE_H
#define ALX_FUSE_HANDSHAKE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

/* Bits of INIT's flags2. */
#define HANDSHAKE_DIRECT_MMAP (1u << 4) /* shared mappings of files under direct I/O; Linux 6.6 */
#define HANDSHAKE_PASSTHROUGH (1u << 5) /* Linux 6.9 */
#define HANDSHAKE_RING (1u << 9)        /* requests over io_uring; Linux 6.14 */

struct handshake {
    /* Atomic, because threads that send notifications also write to the kernel. */
    _Atomic bool over;        /* the reply was written */
    _Atomic uint64_t init_id; /* unique id of the request; 0: not seen */
    uint32_t offered;         /* by the kernel */
};

/* Inspect a request that was just read. */
void handshake_see_request(struct handshake *handshake, const void *request, size_t bytes);

/* handshake_is_reply() returns true, once, if @iov is libfuse's reply to INIT. */
struct handshake_terms {
    uint32_t offered;     /* also 0 if libfuse refused the mount */
    size_t payload_bytes; /* maximum for a request or a reply */
};
bool handshake_is_reply(struct handshake *handshake, const struct iovec *iov, int count,
                        struct handshake_terms *out);
/* Patch the reply before it is written: copy its body to @out_body and point @iov[1] at that. */
#define HANDSHAKE_BODY_BYTES 64u
void handshake_accept(struct iovec *iov, uint32_t accepted, uint8_t out_body[HANDSHAKE_BODY_BYTES]);

#endif
