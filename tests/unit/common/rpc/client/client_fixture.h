/* Test fixture: an RPC client and an RPC server in one process. */
#ifndef TEST_CLIENT_FIXTURE_H
#define TEST_CLIENT_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "common/base/list.h"
#include "common/base/trace.h"
#include "common/rpc/client/client.h"
#include "common/rpc/server/auth.h"
#include "common/rpc/server/server.h"

#define ECHO "/test.Test/Echo"
#define HOLD "/test.Test/Hold"
#define TRACED "/test.Test/Traced"
#define BIDI "/test.Test/Bidi"
#define USER "/test.Test/User"
#define BULK "/test.Test/Bulk"
#define DEADLINE_MS 30000u
#define HELD_MAX 64u
#define BULK_BYTES (300u << 10)

/* libuv closes a loop's descriptors with a raw system call that ThreadSanitizer does not see. When
 * another thread reuses the number, ThreadSanitizer reports a false race. */
const char *__tsan_default_suppressions(void);
const char *__tsan_default_suppressions(void)
{
    return "race:socket\n"
           "race:epoll_create\n"
           "race:eventfd\n"
           "race:pipe2\n";
}

/* --- Server --- */

static pthread_mutex_t held_lock = PTHREAD_MUTEX_INITIALIZER;
static struct rpc_call *held[HELD_MAX];
static unsigned held_count;

static inline void echo(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    rpc_call_reply_bytes(call, request);
}

static inline void user(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    const char *name = rpc_call_user(call);

    (void)service;
    (void)request;
    rpc_call_reply_bytes(call, (struct rpc_bytes){(const uint8_t *)name, strlen(name)});
}

/* Reply with the request id that the handler runs under. */
static inline void traced(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    char digits[TRACE_DIGITS];

    (void)service;
    (void)request;
    trace_put_request(digits, trace_request());
    rpc_call_reply_bytes(call, (struct rpc_bytes){(const uint8_t *)digits, sizeof(digits)});
}

static inline void hold(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    (void)request;
    (void)pthread_mutex_lock(&held_lock);
    assert_true(held_count < HELD_MAX);
    held[held_count++] = call;
    (void)pthread_mutex_unlock(&held_lock);
}

static inline void unhold(struct rpc_call *call)
{
    (void)pthread_mutex_lock(&held_lock);
    for (unsigned i = 0; i < held_count; i++) {
        if (held[i] == call) {
            held[i] = held[--held_count];
            break;
        }
    }
    (void)pthread_mutex_unlock(&held_lock);
}

static inline void hold_cancelled(void *service, struct rpc_call *call)
{
    (void)service;
    unhold(call);
    rpc_call_finish(call);
}

static inline unsigned holding(void)
{
    unsigned count;

    (void)pthread_mutex_lock(&held_lock);
    count = held_count;
    (void)pthread_mutex_unlock(&held_lock);
    return count;
}

static inline void bidi_start(void *service, struct rpc_call *call)
{
    (void)service;
    (void)call;
}

static inline void bidi_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    (void)service;
    rpc_call_send_bytes(call, message);
}

static inline void finish(void *service, struct rpc_call *call)
{
    (void)service;
    rpc_call_finish(call);
}

/* Send ten messages, each with BULK_BYTES in field 1. */
static inline void bulk_half_close(void *service, struct rpc_call *call)
{
    size_t head = 4; /* the tag and a three-byte length */
    uint8_t *message = malloc(head + BULK_BYTES);

    (void)service;
    assert_non_null(message);
    message[0] = 0x0a;
    message[1] = (uint8_t)(BULK_BYTES & 0x7f) | 0x80;
    message[2] = (uint8_t)((BULK_BYTES >> 7) & 0x7f) | 0x80;
    message[3] = (uint8_t)(BULK_BYTES >> 14);
    for (unsigned i = 0; i < 10; i++) {
        memset(message + head, (int)('a' + i), BULK_BYTES);
        rpc_call_send_bytes(call, (struct rpc_bytes){message, head + BULK_BYTES});
    }
    free(message);
    rpc_call_finish(call);
}

static const struct rpc_method methods[] = {
    {.path = ECHO, .on_unary = echo},
    {.path = USER, .on_unary = user},
    {.path = TRACED, .on_unary = traced},
    {.path = HOLD, .on_unary = hold, .on_cancel = hold_cancelled},
    {.path = BIDI,
     .on_start = bidi_start,
     .on_message = bidi_message,
     .on_half_close = finish,
     .on_cancel = finish},
    {.path = BULK, .on_start = bidi_start, .on_half_close = bulk_half_close, .on_cancel = finish},
    {.path = NULL},
};

/* --- Fixture --- */

struct fixture {
    struct conf *conf;
    struct rpc_auth *auth;
    struct rpc_server *server;
    struct rpc_client *client;
    struct rpc_channel *channel;
    uint16_t port;
    int port_fd;
};

/* Reserve a port across server restarts. The bound socket keeps the port from being assigned as an
 * ephemeral one. The server can still bind it, because both set SO_REUSEADDR and this socket does
 * not listen. */
static inline void reserve_port(struct fixture *fixture)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t length = sizeof(address);
    int one = 1;

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    fixture->port_fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(fixture->port_fd >= 0);
    assert_int_equal(setsockopt(fixture->port_fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)), 0);
    assert_int_equal(bind(fixture->port_fd, (struct sockaddr *)&address, sizeof(address)), 0);
    assert_int_equal(getsockname(fixture->port_fd, (struct sockaddr *)&address, &length), 0);
    fixture->port = ntohs(address.sin_port);
}

static inline void start_server(struct fixture *fixture)
{
    struct rpc_server_options options = {.name = "test", .loops = 2, .auth = fixture->auth};
    struct rpc_address address = {.host = "127.0.0.1", .port = fixture->port};
    struct alx_error err = {0};

    assert_int_equal(rpc_server_new(&options, &fixture->server, &err), ALX_OK);
    rpc_auth_add_service(fixture->auth, fixture->server);
    rpc_server_add(fixture->server, methods, NULL);
    if (rpc_server_listen(fixture->server, &address, NULL, &err) != ALX_OK) {
        fail_msg("%s", err.message);
    }
}

static inline void stop_server(struct fixture *fixture, uint32_t grace_ms)
{
    rpc_server_stop(fixture->server, grace_ms);
    rpc_server_free(fixture->server);
    fixture->server = NULL;
}

static inline struct rpc_channel *new_channel(struct fixture *fixture, enum rpc_group group)
{
    struct rpc_channel_options options = {.address = {.host = "127.0.0.1", .port = fixture->port},
                                          .group = group,
                                          .caller_driven = group == RPC_GROUP_RPC};
    struct rpc_channel *channel = NULL;
    struct alx_error err = {0};

    assert_int_equal(rpc_channel_new(fixture->client, &options, &channel, &err), ALX_OK);
    return channel;
}

static inline int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));
    struct conf_args args = {0};
    struct alx_error err = {0};

    assert_non_null(fixture);
    assert_int_equal(conf_load(&args, &fixture->conf, &err), ALX_OK);
    assert_int_equal(conf_set(fixture->conf, CONF_ALLUXIO_SECURITY_LOGIN_USERNAME, "ann",
                              CONF_SOURCE_RUNTIME, &err),
                     ALX_OK);
    assert_int_equal(rpc_auth_new(fixture->conf, &fixture->auth, &err), ALX_OK);
    reserve_port(fixture);
    start_server(fixture);
    assert_int_equal(rpc_client_new(fixture->conf, 2, &fixture->client, &err), ALX_OK);
    fixture->channel = new_channel(fixture, RPC_GROUP_RPC);
    *state = fixture;
    return 0;
}

static inline int teardown(void **state)
{
    struct fixture *fixture = *state;

    rpc_channel_close(fixture->channel);
    rpc_client_free(fixture->client);
    if (fixture->server != NULL) {
        stop_server(fixture, 0);
    }
    (void)close(fixture->port_fd);
    rpc_auth_free(fixture->auth);
    conf_free(fixture->conf);
    free(fixture);
    return 0;
}

static inline uint64_t now_ms(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail */
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static inline void wait_holding(unsigned count)
{
    uint64_t begin_ms = now_ms();

    while (holding() != count) {
        assert_true(now_ms() - begin_ms < DEADLINE_MS);
        (void)usleep(1000);
    }
}

/* --- Calls --- */

struct call {
    struct rpc_request request;
    sem_t done;
    _Atomic unsigned done_count;
    char reply[64];
};

static inline void call_done(struct rpc_request *request)
{
    struct call *call = container_of(request, struct call, request);
    size_t bytes = request->reply.length_bytes;

    bytes = bytes < sizeof(call->reply) - 1 ? bytes : sizeof(call->reply) - 1;
    if (bytes > 0) {
        memcpy(call->reply, request->reply.data, bytes);
    }
    call->reply[bytes] = '\0';
    atomic_fetch_add(&call->done_count, 1);
    (void)sem_post(&call->done);
}

static inline void call_start(struct rpc_channel *channel, struct call *call, const char *path,
                              const char *text, uint32_t timeout_ms)
{
    memset(call, 0, sizeof(*call));
    (void)sem_init(&call->done, 0, 0);
    call->request.path = path;
    call->request.message = (struct rpc_bytes){(const uint8_t *)text, strlen(text)};
    call->request.timeout_ms = timeout_ms;
    call->request.done = call_done;
    rpc_channel_call(channel, &call->request);
}

static inline enum alx_code call_wait(struct call *call)
{
    struct timespec until;

    (void)clock_gettime(CLOCK_REALTIME, &until); /* the clock of sem_timedwait() */
    until.tv_sec += DEADLINE_MS / 1000;
    assert_int_equal(sem_timedwait(&call->done, &until), 0);
    (void)sem_destroy(&call->done);
    assert_int_equal(atomic_load(&call->done_count), 1);
    return call->request.error.code;
}

#endif
