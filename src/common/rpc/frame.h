/* gRPC framing for both client and server: the five-byte message prefix, percent-encoded status
 * messages, timeouts, and the mapping of HTTP and HTTP/2 codes. Pure functions, without socket or
 * loop. Thread: any, one at a time per reader. */
#ifndef ALX_RPC_FRAME_H
#define ALX_RPC_FRAME_H

#include "common/base/buf.h"
#include "common/base/limits.h"
#include "common/rpc/rpc.h"

#define RPC_PREFIX_BYTES 5u /* compressed flag, length big-endian */

/* Fill the prefix of an uncompressed message of @length_bytes (at most UINT32_MAX). */
void rpc_prefix_put(uint8_t out[RPC_PREFIX_BYTES], size_t length_bytes);
/* Parse the message length from @prefix. Errors as rpc_reader_next(). */
ALX_MUST_USE enum alx_code rpc_prefix_get(const uint8_t prefix[RPC_PREFIX_BYTES], size_t max_bytes,
                                          uint32_t *out_length_bytes, struct alx_error *err);

/* Assembles messages from the DATA payload of one stream. To initialise, zero it and set max_bytes.
 * Memory grows with the bytes received, never with the announced length. */
struct rpc_reader {
    size_t max_bytes;  /* of one message */
    size_t kept_bytes; /* buffer kept for the next message; at least 4 KiB */
    /* Private to frame.c. */
    uint8_t prefix[RPC_PREFIX_BYTES];
    uint8_t prefix_have;
    bool delivered; /* @body holds a message that was returned */
    uint32_t length;
    struct buf body;
};

void rpc_reader_deinit(struct rpc_reader *reader);

/* Consume input, advancing *data and *bytes, until a message is complete or the input is exhausted.
 * For a complete message, set *out_message and *out_ready. The message points into the input if it
 * is contiguous there, otherwise into the reader, and is valid until the next call. Call again
 * until *out_ready is false.
 *
 * RESOURCE_EXHAUSTED  the message is longer than max_bytes, or memory ran out
 * UNIMPLEMENTED       the message is compressed
 * INTERNAL            the flag byte is neither 0 nor 1 */
ALX_MUST_USE enum alx_code rpc_reader_next(struct rpc_reader *reader, const uint8_t **data,
                                           size_t *bytes, struct rpc_bytes *out_message,
                                           bool *out_ready, struct alx_error *err);

/* Return true between messages. A stream that ends at any other point is truncated. */
bool rpc_reader_idle(const struct rpc_reader *reader);

/* Release the last message, and free its buffer if that exceeds kept_bytes. rpc_reader_next() does
 * this implicitly. */
void rpc_reader_release(struct rpc_reader *reader);

/* Encode grpc-message from at most @text_max bytes of @text, truncated at a UTF-8 boundary. @out
 * needs 3 x text_max + 1 bytes and is NUL-terminated. Returns the length. */
size_t rpc_percent_encode(const char *text, size_t text_max, char *out);
/* Decode into @out (capacity_bytes > 0), truncating and NUL-terminating. Invalid escapes are kept
 * as they are. Returns the length. */
size_t rpc_percent_decode(const char *text, size_t bytes, char *out, size_t capacity_bytes);

/* Parse grpc-timeout: 1 to 8 digits and one of H M S m u n. The result is clamped to 1..UINT32_MAX
 * - 1 ms. Returns false if malformed. */
ALX_MUST_USE bool rpc_timeout_parse(const char *text, size_t bytes, uint32_t *out_ms);
#define RPC_TIMEOUT_TEXT_BYTES 12u
/* @ms > 0. Rounds up where 8 digits do not hold the milliseconds. Returns the length. */
size_t rpc_timeout_print(uint32_t ms, char out[RPC_TIMEOUT_TEXT_BYTES]);

/* A code from a grpc-status text: "0".."16"; anything else is UNKNOWN. */
enum alx_code rpc_code_parse(const char *text, size_t bytes);
/* "0".."16": static text. */
const char *rpc_code_text(enum alx_code code);

/* HTTP/2 setting in which our clients send PROTOCOL_VERSION when they connect. The id is from the
 * experimental range. Other servers ignore it (RFC 9113, section 6.5.2). */
#define RPC_PROTOCOL_SETTING 0xfa1d

/* Header in which our clients send the request id: trace_put_request(). */
#define RPC_REQUEST_HEADER "alluxd-request"

/* Trailer in which our servers send the errno if the code is ambiguous: grpc-status alone cannot
 * distinguish EXDEV from EINVAL. Other clients ignore it. */
#define RPC_ERRNO_TRAILER "alluxd-errno"
#define RPC_ERRNO_TEXT_BYTES 12u
/* Format the trailer and return its length. Returns 0 if the code implies the errno, or the errno
 * is of no use to the caller. */
size_t rpc_errno_print(const struct alx_error *err, char out[RPC_ERRNO_TEXT_BYTES]);
/* Parse the trailer. Returns 0 if it is malformed or concerns the server's own sockets or
 * memory. */
int rpc_errno_parse(const char *text, size_t bytes);
/* An HTTP :status that is not 200, without grpc-status (gRPC's http-grpc-status-mapping). */
enum alx_code rpc_code_from_http(int status);
/* The error code of an RST_STREAM or GOAWAY (gRPC over HTTP/2, "Errors"). */
enum alx_code rpc_code_from_h2(uint32_t h2_error);

/* "application/grpc", alone or followed by '+' or ';'. */
bool rpc_content_type_is_grpc(const char *text, size_t bytes);
/* Parse 1 to @digits_max (at most 9) decimal digits. Returns -1 for any other text. */
int rpc_digits_parse(const char *text, size_t bytes, size_t digits_max);

#endif
