/* A normal response has :status 200, content-type application/grpc, and grpc-status in the
 * trailers. A proxy or a wrong port responds with plain HTTP and no grpc-status; the HTTP status is
 * translated then. */
#include "common/rpc/client/client_response.h"

#include <nghttp2/nghttp2.h>
#include <string.h>

static bool equals(const uint8_t *name, size_t bytes, const char *text)
{
    return bytes == strlen(text) && memcmp(name, text, bytes) == 0;
}

void rpc_response_header(struct rpc_response *response, const uint8_t *name, size_t name_bytes,
                         const uint8_t *value, size_t value_bytes, struct alx_error *err)
{
    if (equals(name, name_bytes, ":status")) {
        response->http_status =
            value_bytes == 3 ? rpc_digits_parse((const char *)value, value_bytes, 3) : -1;
    } else if (equals(name, name_bytes, "content-type")) {
        response->grpc_content = rpc_content_type_is_grpc((const char *)value, value_bytes);
    } else if (equals(name, name_bytes, "grpc-status")) {
        response->have_status = true;
        err->code = rpc_code_parse((const char *)value, value_bytes);
    } else if (equals(name, name_bytes, "grpc-message")) {
        (void)rpc_percent_decode((const char *)value, value_bytes, err->message,
                                 sizeof(err->message)); /* may truncate */
    } else if (equals(name, name_bytes, RPC_ERRNO_TRAILER)) {
        err->posix = rpc_errno_parse((const char *)value, value_bytes);
    } else if (equals(name, name_bytes, "grpc-encoding")) {
        response->encoded = !equals(value, value_bytes, "identity");
    }
}

enum alx_code rpc_response_end(const struct rpc_response *response, struct alx_error *err)
{
    if (response->have_status) {
        if (err->code == ALX_OK) {
            alx_error_clear(err);
        }
        return err->code;
    }
    if (response->http_status != 200) {
        return alx_fail(err, rpc_code_from_http(response->http_status),
                        "HTTP status %d instead of a gRPC response", response->http_status);
    }
    if (!response->grpc_content) {
        return alx_fail(err, ALX_UNKNOWN, "the response's content-type is not application/grpc");
    }
    return alx_fail(err, ALX_UNKNOWN, "the response ended without a grpc-status");
}

enum alx_code rpc_response_reset(const struct rpc_response *response, uint32_t h2_error,
                                 struct alx_error *err)
{
    /* A server that replies early may reset the rest of the request, after its trailers. With any
     * other reset, the status does not count. */
    if (response->have_status && h2_error == NGHTTP2_NO_ERROR) {
        return rpc_response_end(response, err);
    }
    return alx_fail(err, rpc_code_from_h2(h2_error),
                    "the server reset the call with HTTP/2 error %s",
                    nghttp2_http2_strerror(h2_error));
}
