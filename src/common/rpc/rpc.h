/* Types shared by our gRPC server and client, which are built on nghttp2. */
#ifndef ALX_RPC_RPC_H
#define ALX_RPC_RPC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <protobuf-c/protobuf-c.h>

#include "common/base/arena.h"
#include "common/base/status.h"

/* Bytes of one gRPC message, borrowed for the call that hands them over. */
struct rpc_bytes {
    const uint8_t *data;
    size_t length_bytes;
};

/* Where to connect or listen: a TCP host and port, or the path of a Unix socket. */
struct rpc_address {
    const char *host; /* name or numeric; borrowed */
    uint16_t port;
    const char *unix_path; /* not NULL: host and port are ignored; borrowed */
};

#define RPC_NO_DEADLINE 0u

#endif
