#include "fuse/kernel/handshake.h"

#include <string.h>
#include <unistd.h>

#define OPCODE_INIT 26u
#define INIT_MAX_PAGES (1u << 22)
#define INIT_EXT (1u << 30) /* in flags: flags2 is valid */
#define MINOR_PASSTHROUGH 40u
#define STACK_DEPTH 1u /* backing files are on non-stacked file systems */
#define PAGES_DEFAULT 32u
#define PAYLOAD_MIN_BYTES 8192u

struct request_head { /* fuse_in_header */
    uint32_t length, opcode;
    uint64_t unique;
    uint64_t rest[3];
};

struct init_in { /* fuse_init_in */
    uint32_t major, minor, max_readahead, flags, flags2;
};

struct init_out { /* fuse_init_out */
    uint32_t major, minor, max_readahead, flags;
    uint16_t max_background, congestion_threshold;
    uint32_t max_write, time_gran;
    uint16_t max_pages, map_alignment;
    uint32_t flags2, max_stack_depth;
    uint32_t rest[6];
};
_Static_assert(sizeof(struct init_out) == HANDSHAKE_BODY_BYTES, "fuse_init_out");

struct reply_head { /* fuse_out_header */
    uint32_t length;
    int32_t error;
    uint64_t unique;
};

void handshake_see_request(struct handshake *handshake, const void *request, size_t bytes)
{
    struct request_head head;
    struct init_in init = {0};

    if (handshake->init_id != 0 || bytes < sizeof(head)) {
        return;
    }
    memcpy(&head, request, sizeof(head));
    if (head.opcode != OPCODE_INIT) {
        return;
    }
    if (bytes >= sizeof(head) + sizeof(init)) { /* old kernels send a shorter request */
        memcpy(&init, (const char *)request + sizeof(head), sizeof(init));
    }
    handshake->offered = (init.flags & INIT_EXT) != 0 ? init.flags2 : 0;
    handshake->init_id = head.unique;
}

bool handshake_is_reply(struct handshake *handshake, const struct iovec *iov, int count,
                        struct handshake_terms *out)
{
    struct reply_head head;
    struct init_out body;

    if (handshake->over || handshake->init_id == 0 || count < 1 || iov[0].iov_len < sizeof(head)) {
        return false;
    }
    memcpy(&head, iov[0].iov_base, sizeof(head));
    if (head.unique != handshake->init_id) {
        return false;
    }
    handshake->over = true;
    *out = (struct handshake_terms){0};
    if (head.error != 0 || count < 2 || iov[1].iov_len != sizeof(body)) {
        return true;
    }
    memcpy(&body, iov[1].iov_base, sizeof(body));
    out->offered = handshake->offered;
    out->payload_bytes = (body.flags & INIT_MAX_PAGES) != 0 ? body.max_pages : PAGES_DEFAULT;
    out->payload_bytes *= (size_t)sysconf(_SC_PAGESIZE);
    if (out->payload_bytes < body.max_write) {
        out->payload_bytes = body.max_write;
    }
    if (out->payload_bytes < PAYLOAD_MIN_BYTES) {
        out->payload_bytes = PAYLOAD_MIN_BYTES;
    }
    return true;
}

void handshake_accept(struct iovec *iov, uint32_t accepted, uint8_t out_body[HANDSHAKE_BODY_BYTES])
{
    struct init_out body;

    if (accepted == 0) {
        return;
    }
    memcpy(&body, iov[1].iov_base, sizeof(body));
    if (body.minor < MINOR_PASSTHROUGH) {
        body.minor = MINOR_PASSTHROUGH;
    }
    body.flags |= INIT_EXT;
    body.flags2 |= accepted;
    body.max_stack_depth = (accepted & HANDSHAKE_PASSTHROUGH) != 0 ? STACK_DEPTH : 0;
    memcpy(out_body, &body, sizeof(body));
    iov[1].iov_base = out_body;
}
