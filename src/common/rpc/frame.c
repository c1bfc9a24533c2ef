/* gRPC message framing over HTTP/2, and header value encodings.
 *
 * The common case is a small message within one DATA frame, which is returned in place. Only
 * messages that span frames are copied. All input comes from the peer, so every length is
 * validated. */
#include "common/rpc/frame.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/version.h"

/* A larger buffer is freed as soon as its message has been handled. */
#define BODY_KEPT_BYTES 4096u

void rpc_prefix_put(uint8_t out[RPC_PREFIX_BYTES], size_t length_bytes)
{
    ALX_ASSERT(length_bytes <= UINT32_MAX);
    out[0] = 0;
    out[1] = (uint8_t)(length_bytes >> 24);
    out[2] = (uint8_t)(length_bytes >> 16);
    out[3] = (uint8_t)(length_bytes >> 8);
    out[4] = (uint8_t)length_bytes;
}

enum alx_code rpc_prefix_get(const uint8_t prefix[RPC_PREFIX_BYTES], size_t max_bytes,
                             uint32_t *out_length_bytes, struct alx_error *err)
{
    uint32_t length = (uint32_t)prefix[1] << 24 | (uint32_t)prefix[2] << 16 |
                      (uint32_t)prefix[3] << 8 | prefix[4];

    if (prefix[0] == 1) {
        return alx_fail(err, ALX_UNIMPLEMENTED,
                        "compressed messages are not supported: send grpc-encoding identity");
    }
    if (prefix[0] != 0) {
        return alx_fail(err, ALX_INTERNAL, "gRPC message begins with flag byte %u, not 0 or 1",
                        prefix[0]);
    }
    if (length > max_bytes) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                        "message of %u bytes is larger than the limit of %zu bytes", length,
                        max_bytes);
    }
    *out_length_bytes = length;
    return ALX_OK;
}

/* --- Reader --- */

void rpc_reader_deinit(struct rpc_reader *reader)
{
    buf_deinit(&reader->body);
}

void rpc_reader_release(struct rpc_reader *reader)
{
    size_t kept = reader->kept_bytes > BODY_KEPT_BYTES ? reader->kept_bytes : BODY_KEPT_BYTES;

    if (!reader->delivered) {
        return;
    }
    reader->delivered = false;
    if (reader->body.capacity_bytes > kept) {
        buf_deinit(&reader->body);
    }
    buf_clear(&reader->body);
}

bool rpc_reader_idle(const struct rpc_reader *reader)
{
    return reader->prefix_have == 0;
}

/* Consume prefix bytes. Returns true once the prefix is complete. */
static bool consume_prefix(struct rpc_reader *reader, const uint8_t **data, size_t *bytes)
{
    size_t take = RPC_PREFIX_BYTES - reader->prefix_have;

    if (take > *bytes) {
        take = *bytes;
    }
    if (take > 0) {
        memcpy(reader->prefix + reader->prefix_have, *data, take);
        reader->prefix_have = (uint8_t)(reader->prefix_have + take);
        *data += take;
        *bytes -= take;
    }
    return reader->prefix_have == RPC_PREFIX_BYTES;
}

enum alx_code rpc_reader_next(struct rpc_reader *reader, const uint8_t **data, size_t *bytes,
                              struct rpc_bytes *out_message, bool *out_ready, struct alx_error *err)
{
    size_t missing;

    *out_ready = false;
    rpc_reader_release(reader);
    if (reader->prefix_have < RPC_PREFIX_BYTES) {
        if (!consume_prefix(reader, data, bytes)) {
            return ALX_OK;
        }
        if (rpc_prefix_get(reader->prefix, reader->max_bytes, &reader->length, err) != ALX_OK) {
            return err->code;
        }
    }
    missing = reader->length - reader->body.length_bytes;
    if (reader->body.length_bytes == 0 && *bytes >= missing) {
        *out_message = (struct rpc_bytes){.data = *data, .length_bytes = missing};
    } else {
        size_t take = missing < *bytes ? missing : *bytes;

        if (!buf_append(&reader->body, *data, take)) {
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for a message of %u bytes",
                            reader->length);
        }
        if (take < missing) {
            *data += take;
            *bytes -= take;
            return ALX_OK;
        }
        missing = take;
        reader->delivered = true;
        *out_message =
            (struct rpc_bytes){.data = reader->body.data, .length_bytes = reader->length};
    }
    *data += missing;
    *bytes -= missing;
    reader->prefix_have = 0;
    *out_ready = true;
    return ALX_OK;
}

/* --- Percent encoding --- */

static bool is_plain(unsigned char c)
{
    return c >= 0x20 && c <= 0x7e && c != '%';
}

/* Return the largest length up to @max that does not split a UTF-8 character. */
static size_t truncate_utf8(const char *text, size_t max)
{
    size_t length = strnlen(text, max);

    if (length < max || text[length] == '\0') {
        return length;
    }
    for (size_t back = 0; back < 4 && back < length; back++) {
        if (((unsigned char)text[length - back] & 0xc0) != 0x80) {
            return length - back;
        }
    }
    return length; /* not UTF-8 at all */
}

size_t rpc_percent_encode(const char *text, size_t text_max, char *out)
{
    static const char digits[] = "0123456789ABCDEF";
    size_t length = truncate_utf8(text, text_max);
    size_t used = 0;

    for (size_t i = 0; i < length; i++) {
        unsigned char c = (unsigned char)text[i];

        if (is_plain(c)) {
            out[used++] = (char)c;
        } else {
            out[used++] = '%';
            out[used++] = digits[c >> 4];
            out[used++] = digits[c & 15];
        }
    }
    out[used] = '\0';
    return used;
}

size_t rpc_percent_decode(const char *text, size_t bytes, char *out, size_t capacity_bytes)
{
    size_t used = 0;

    for (size_t i = 0; i < bytes && used + 1 < capacity_bytes; i++) {
        if (text[i] == '%' && bytes - i > 2 && isxdigit((unsigned char)text[i + 1]) &&
            isxdigit((unsigned char)text[i + 2])) {
            out[used++] = (char)strtol((const char[]){text[i + 1], text[i + 2], '\0'}, NULL, 16);
            i += 2;
        } else {
            out[used++] = text[i];
        }
    }
    out[used] = '\0';
    return used;
}

int rpc_digits_parse(const char *text, size_t bytes, size_t digits_max)
{
    int value = bytes == 0 || bytes > digits_max ? -1 : 0;

    for (size_t i = 0; i < bytes && value >= 0; i++) {
        value = text[i] >= '0' && text[i] <= '9' ? value * 10 + (text[i] - '0') : -1;
    }
    return value;
}

/* --- Deadlines --- */

static uint64_t unit_ns(char unit)
{
    switch (unit) {
    case 'H':
        return 3600000000000u;
    case 'M':
        return 60000000000u;
    case 'S':
        return 1000000000u;
    case 'm':
        return 1000000u;
    case 'u':
        return 1000u;
    case 'n':
        return 1u;
    default:
        return 0;
    }
}

bool rpc_timeout_parse(const char *text, size_t bytes, uint32_t *out_ms)
{
    int digits = bytes == 0 ? -1 : rpc_digits_parse(text, bytes - 1, 8);
    uint64_t unit = digits < 0 ? 0 : unit_ns(text[bytes - 1]);
    uint64_t value = (uint64_t)digits, ms;

    if (unit == 0) {
        return false;
    }
    /* value < 2^27 and unit <= 3.6e12, so the product only overflows for values clamped here. */
    if (value > (uint64_t)UINT32_MAX * 1000000u / unit) {
        *out_ms = UINT32_MAX - 1;
        return true;
    }
    ms = value * unit / 1000000u;
    *out_ms = ms == 0 ? 1 : ms > UINT32_MAX - 1 ? UINT32_MAX - 1 : (uint32_t)ms;
    return true;
}

size_t rpc_timeout_print(uint32_t ms, char out[RPC_TIMEOUT_TEXT_BYTES])
{
    int length;

    if (ms <= 99999999u) {
        length = snprintf(out, RPC_TIMEOUT_TEXT_BYTES, "%um", ms);
    } else {
        length = snprintf(out, RPC_TIMEOUT_TEXT_BYTES, "%uS", ms / 1000u + (ms % 1000u != 0));
    }
    ALX_ASSERT(length > 0 && (size_t)length < RPC_TIMEOUT_TEXT_BYTES);
    return (size_t)length;
}

/* --- Codes --- */

enum alx_code rpc_code_parse(const char *text, size_t bytes)
{
    int value = rpc_digits_parse(text, bytes, 2);

    return value >= 0 && value <= ALX_UNAUTHENTICATED ? (enum alx_code)value : ALX_UNKNOWN;
}

const char *rpc_code_text(enum alx_code code)
{
    static const char *const texts[] = {"0", "1",  "2",  "3",  "4",  "5",  "6",  "7", "8",
                                        "9", "10", "11", "12", "13", "14", "15", "16"};

    return (unsigned)code < sizeof(texts) / sizeof(texts[0]) ? texts[code] : texts[ALX_UNKNOWN];
}

/* Return true for errnos that a file system may return to its caller. */
static bool is_forwarded_errno(int error)
{
    switch (error) {
    case EPERM:
    case ENOENT:
    case EACCES:
    case EBUSY:
    case EEXIST:
    case EXDEV:
    case ENOTDIR:
    case EISDIR:
    case EINVAL:
    case EFBIG:
    case ENOSPC:
    case EROFS:
    case ENAMETOOLONG:
    case ENOTEMPTY:
    case EDQUOT:
    case ENODATA:
    case ALX_ERRNO_UFS:
    case ALX_ERRNO_UFS_UNAVAILABLE:
    case ALX_ERRNO_UFS_REFUSED:
    case PROTOCOL_MISMATCH_ERRNO:
        return true;
    default:
        return false;
    }
}

size_t rpc_errno_print(const struct alx_error *err, char out[RPC_ERRNO_TEXT_BYTES])
{
    struct alx_error plain = {.code = err->code};

    if (!is_forwarded_errno(err->posix) || err->posix == alx_error_errno(&plain)) {
        return 0;
    }
    return (size_t)snprintf(out, RPC_ERRNO_TEXT_BYTES, "%d", err->posix);
}

int rpc_errno_parse(const char *text, size_t bytes)
{
    int value = rpc_digits_parse(text, bytes, 3);

    return is_forwarded_errno(value) ? value : 0;
}

enum alx_code rpc_code_from_http(int status)
{
    switch (status) {
    case 400:
        return ALX_INTERNAL;
    case 401:
        return ALX_UNAUTHENTICATED;
    case 403:
        return ALX_PERMISSION_DENIED;
    case 404:
        return ALX_UNIMPLEMENTED;
    case 429:
    case 502:
    case 503:
    case 504:
        return ALX_UNAVAILABLE;
    default:
        return ALX_UNKNOWN;
    }
}

enum alx_code rpc_code_from_h2(uint32_t h2_error)
{
    switch (h2_error) { /* RFC 9113, section 7 */
    case 0x0:           /* NO_ERROR, of a GOAWAY */
    case 0x7:           /* REFUSED_STREAM */
        return ALX_UNAVAILABLE;
    case 0x8: /* CANCEL */
        return ALX_CANCELLED;
    case 0xb: /* ENHANCE_YOUR_CALM */
        return ALX_RESOURCE_EXHAUSTED;
    case 0xc: /* INADEQUATE_SECURITY */
        return ALX_PERMISSION_DENIED;
    default:
        return ALX_INTERNAL;
    }
}

bool rpc_content_type_is_grpc(const char *text, size_t bytes)
{
    static const char grpc[] = "application/grpc";
    size_t length = sizeof(grpc) - 1;

    if (bytes < length || memcmp(text, grpc, length) != 0) {
        return false;
    }
    return bytes == length || text[length] == '+' || text[length] == ';';
}
