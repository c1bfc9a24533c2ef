/* Translates the headers and trailers of a gRPC response into a code and a message. Pure logic. It
 * writes to the error struct that each call already has. */
#ifndef ALX_RPC_CLIENT_RESPONSE_H
#define ALX_RPC_CLIENT_RESPONSE_H

#include "common/rpc/frame.h"

/* A zeroed one is ready. */
struct rpc_response {
    int http_status;
    bool grpc_content; /* content-type is gRPC's */
    bool encoded;      /* grpc-encoding other than identity */
    bool have_status;  /* grpc-status was received and stored in the error */
};

/* One header or trailer field. */
void rpc_response_header(struct rpc_response *response, const uint8_t *name, size_t name_bytes,
                         const uint8_t *value, size_t value_bytes, struct alx_error *err);

/* Handle the end of the stream. Sets @err to the result, which may be ALX_OK. */
enum alx_code rpc_response_end(const struct rpc_response *response, struct alx_error *err);

/* The stream was reset with HTTP/2 error @h2_error before its end. */
enum alx_code rpc_response_reset(const struct rpc_response *response, uint32_t h2_error,
                                 struct alx_error *err);

#endif
