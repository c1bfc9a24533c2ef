// libs: alx_rpc
/* Feed raw bytes into a server connection, using one socket pair per run. The server must release
 * the connection and its calls once the peer is gone. The first byte selects how the rest is split
 * into writes. */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/log.h"
#include "common/rpc/server/auth.h"
#include "common/rpc/server/server_internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static struct rpc_server *server;

static void echo(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    rpc_call_reply_bytes(call, request);
}

static void start(void *service, struct rpc_call *call)
{
    (void)service;
    (void)call;
}

static void echo_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    (void)service;
    rpc_call_send_bytes(call, message);
    rpc_call_consume(call, message.length_bytes);
}

static void finish(void *service, struct rpc_call *call)
{
    (void)service;
    rpc_call_finish(call);
}

static const struct rpc_method methods[] = {
    {.path = "/U", .caller = RPC_CALLER_ANYONE, .on_unary = echo},
    {.path = "/S",
     .caller = RPC_CALLER_ANYONE,
     .flags = RPC_METHOD_MANUAL_WINDOW,
     .on_start = start,
     .on_message = echo_message,
     .on_half_close = finish,
     .on_cancel = finish},
    {.path = "/A", .on_unary = echo},
    {.path = NULL},
};

static const struct rpc_service_version versions[] = {{1, 2}, {0, 0}};

static void open_server(void)
{
    struct rpc_server_options options = {
        .name = "fuzz", .loops = 1, .message_max_bytes = 65536, .window_bytes = 65535};
    struct conf_args args = {0};
    struct conf *conf = NULL;
    struct alx_error err;
    enum alx_code code = log_open(NULL, LOG_LEVEL_OFF, &err);

    ALX_ASSERT(code == ALX_OK);
    code = conf_load(&args, &conf, &err);
    ALX_ASSERT(code == ALX_OK);
    code = rpc_auth_new(conf, &options.auth, &err);
    ALX_ASSERT(code == ALX_OK);
    code = rpc_server_new(&options, &server, &err);
    ALX_ASSERT(code == ALX_OK);
    rpc_server_add(server, methods, NULL);
    rpc_auth_add_service(options.auth, server);
    rpc_version_add_service(server, versions);
}

/* Read and discard data until the server closes its end. */
static void read_all(int fd)
{
    uint8_t discarded[4096];

    while (recv(fd, discarded, sizeof(discarded), 0) > 0) {
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static const uint8_t preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0";
    int fds[2];
    size_t chunk_bytes;
    int rc;

    if (bytes == 0) {
        return 0;
    }
    if (server == NULL) {
        open_server();
    }
    rc = socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds);
    ALX_ASSERT(rc == 0);
    server_adopt(server, fds[1]);
    chunk_bytes = data[0] == 0 ? bytes : data[0];
    if ((data[0] & 1) != 0) { /* otherwise the fuzzer supplies the preface too */
        (void)send(fds[0], preface, sizeof(preface), MSG_NOSIGNAL);
    }
    for (size_t at = 1; at < bytes; at += chunk_bytes) {
        size_t left = bytes - at;

        (void)send(fds[0], data + at, left < chunk_bytes ? left : chunk_bytes, MSG_NOSIGNAL);
    }
    (void)shutdown(fds[0], SHUT_WR);
    rc = fcntl(fds[0], F_SETFL, 0);
    ALX_ASSERT(rc == 0);
    read_all(fds[0]);
    (void)close(fds[0]);
    return 0;
}
