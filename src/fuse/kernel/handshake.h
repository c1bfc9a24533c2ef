/* What is agreed on with the kernel as a mount begins, beyond what libfuse 3.14 knows of: the
 * request INIT is looked at on its way to libfuse, and its answer is amended on the way back. The
 * facts are the kernel's own interface, <linux/fuse.h>. Thread: that of the first request. */
#ifndef ALX_FUSE_HANDSHAKE_H
#define ALX_FUSE_HANDSHAKE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

/* Bits of INIT's second word of flags. */
#define HANDSHAKE_DIRECT_MMAP (1u << 4) /* shared mappings of files under direct I/O; Linux 6.6 */
#define HANDSHAKE_PASSTHROUGH (1u << 5) /* Linux 6.9 */
#define HANDSHAKE_RING (1u << 9)        /* requests over io_uring; Linux 6.14 */

struct handshake {
    /* Threads that notify the kernel of something write, too. */
    _Atomic bool over;        /* the answer was written */
    _Atomic uint64_t init_id; /* unique id of the request; 0: not seen */
    uint32_t offered;         /* by the kernel */
};

/* Look at a request just read. */
void handshake_see_request(struct handshake *handshake, const void *request, size_t bytes);

/* Is this the answer to INIT, as libfuse made it? Once. */
struct handshake_terms {
    uint32_t offered;     /* none where libfuse refused the mount, too */
    size_t payload_bytes; /* that a request or an answer may have */
};
bool handshake_is_answer(struct handshake *handshake, const struct iovec *iov, int count,
                         struct handshake_terms *out);
/* Before it is written. The amended body is put into @out_body and @iov[1] turned to it. */
#define HANDSHAKE_BODY_BYTES 64u
void handshake_accept(struct iovec *iov, uint32_t accepted, uint8_t out_body[HANDSHAKE_BODY_BYTES]);

#endif
