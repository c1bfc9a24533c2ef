/* The RPC client against the RPC server in one process: lifetimes, threads, and the guarantee that
 * every call completes exactly once. */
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

static void echo(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    rpc_call_reply_bytes(call, request);
}

static void user(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    const char *name = rpc_call_user(call);

    (void)service;
    (void)request;
    rpc_call_reply_bytes(call, (struct rpc_bytes){(const uint8_t *)name, strlen(name)});
}

/* Reply with the request id that the handler runs under. */
static void traced(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    char digits[TRACE_DIGITS];

    (void)service;
    (void)request;
    trace_put_request(digits, trace_request());
    rpc_call_reply_bytes(call, (struct rpc_bytes){(const uint8_t *)digits, sizeof(digits)});
}

static void hold(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    (void)request;
    (void)pthread_mutex_lock(&held_lock);
    assert_true(held_count < HELD_MAX);
    held[held_count++] = call;
    (void)pthread_mutex_unlock(&held_lock);
}

static void unhold(struct rpc_call *call)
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

static void hold_cancelled(void *service, struct rpc_call *call)
{
    (void)service;
    unhold(call);
    rpc_call_finish(call);
}

static unsigned holding(void)
{
    unsigned count;

    (void)pthread_mutex_lock(&held_lock);
    count = held_count;
    (void)pthread_mutex_unlock(&held_lock);
    return count;
}

static void bidi_start(void *service, struct rpc_call *call)
{
    (void)service;
    (void)call;
}

static void bidi_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    (void)service;
    rpc_call_send_bytes(call, message);
}

static void finish(void *service, struct rpc_call *call)
{
    (void)service;
    rpc_call_finish(call);
}

/* Send ten messages, each with BULK_BYTES in field 1. */
static void bulk_half_close(void *service, struct rpc_call *call)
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
static void reserve_port(struct fixture *fixture)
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

static void start_server(struct fixture *fixture)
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

static void stop_server(struct fixture *fixture, uint32_t grace_ms)
{
    rpc_server_stop(fixture->server, grace_ms);
    rpc_server_free(fixture->server);
    fixture->server = NULL;
}

static struct rpc_channel *new_channel(struct fixture *fixture, enum rpc_group group)
{
    struct rpc_channel_options options = {.address = {.host = "127.0.0.1", .port = fixture->port},
                                          .group = group,
                                          .caller_driven = group == RPC_GROUP_RPC};
    struct rpc_channel *channel = NULL;
    struct alx_error err = {0};

    assert_int_equal(rpc_channel_new(fixture->client, &options, &channel, &err), ALX_OK);
    return channel;
}

static int setup(void **state)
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

static int teardown(void **state)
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

static uint64_t now_ms(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail */
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static void wait_holding(unsigned count)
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

static void call_done(struct rpc_request *request)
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

static void call_start(struct rpc_channel *channel, struct call *call, const char *path,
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

static enum alx_code call_wait(struct call *call)
{
    struct timespec until;

    (void)clock_gettime(CLOCK_REALTIME, &until); /* the clock of sem_timedwait() */
    until.tv_sec += DEADLINE_MS / 1000;
    assert_int_equal(sem_timedwait(&call->done, &until), 0);
    (void)sem_destroy(&call->done);
    assert_int_equal(atomic_load(&call->done_count), 1);
    return call->request.error.code;
}

/* A call on a caller-driven channel. Only one thread accesses it. */
struct driven_call {
    struct rpc_request request;
    void *reply; /* NULL to discard the reply */
    size_t *reply_bytes;
    bool done;
};

static void driven_call_done(struct rpc_request *request)
{
    struct driven_call *call = container_of(request, struct driven_call, request);

    if (call->reply != NULL && request->error.code == ALX_OK) {
        assert_true(request->reply.length_bytes <= *call->reply_bytes);
        *call->reply_bytes = request->reply.length_bytes;
        if (request->reply.length_bytes > 0) {
            memcpy(call->reply, request->reply.data, request->reply.length_bytes);
        }
    }
    assert_false(call->done); /* called only once */
    call->done = true;
}

static void the_server_knows_the_user(void **state)
{
    struct fixture *fixture = *state;
    struct call call;

    call_start(fixture->channel, &call, USER, "", DEADLINE_MS);
    assert_int_equal(call_wait(&call), ALX_OK);
    assert_string_equal(call.reply, "ann");
}

static void request_id_propagates_to_the_server(void **state)
{
    struct fixture *fixture = *state;
    struct call call;

    for (unsigned i = 0; i < 3; i++) { /* the first call takes a different send path */
        (void)trace_set_request(UINT64_C(0x123456789abcdef0) + i);
        call_start(fixture->channel, &call, TRACED, "", DEADLINE_MS);
        (void)trace_set_request(0);
        assert_int_equal(call_wait(&call), ALX_OK);
        assert_true(trace_get_request(call.reply, strlen(call.reply)) ==
                    UINT64_C(0x123456789abcdef0) + i);
    }
    call_start(fixture->channel, &call, TRACED, "", DEADLINE_MS);
    assert_int_equal(call_wait(&call), ALX_OK);
    assert_string_equal(call.reply, "0000000000000000");
}

static void cancelled_calls_complete_exactly_once(void **state)
{
    struct fixture *fixture = *state;
    static struct call calls[200];

    for (unsigned round = 0; round < 20; round++) {
        for (unsigned i = 0; i < 200; i++) {
            /* The server holds every fourth call. The others race with their reply. */
            call_start(fixture->channel, &calls[i], i % 4 == 0 && i < 4 * HELD_MAX ? HOLD : ECHO,
                       "x", DEADLINE_MS);
            if (i % 3 == 0) {
                rpc_request_cancel(&calls[i].request);
            }
        }
        for (unsigned i = 0; i < 200; i++) {
            if (i % 4 == 0 && i % 3 != 0) {
                rpc_request_cancel(&calls[i].request);
                rpc_request_cancel(&calls[i].request);
            }
        }
        for (unsigned i = 0; i < 200; i++) {
            enum alx_code code = call_wait(&calls[i]);

            assert_true(code == ALX_OK || code == ALX_CANCELLED);
            assert_true(i % 4 != 0 || code == ALX_CANCELLED);
        }
        wait_holding(0);
    }
}

static void deadlines_end_calls_that_hang(void **state)
{
    struct fixture *fixture = *state;
    struct call calls[20];

    for (unsigned i = 0; i < 20; i++) {
        call_start(fixture->channel, &calls[i], HOLD, "x", 20 + i * 5);
    }
    for (unsigned i = 0; i < 20; i++) {
        assert_int_equal(call_wait(&calls[i]), ALX_DEADLINE_EXCEEDED);
    }
    wait_holding(0);
}

static void server_stop_fails_all_calls_and_the_client_reconnects(void **state)
{
    struct fixture *fixture = *state;
    struct call calls[HELD_MAX];
    struct call after;
    unsigned tries = 0;

    for (unsigned i = 0; i < HELD_MAX; i++) {
        call_start(fixture->channel, &calls[i], HOLD, "x", RPC_NO_DEADLINE);
    }
    wait_holding(HELD_MAX);
    stop_server(fixture, 0);
    for (unsigned i = 0; i < HELD_MAX; i++) {
        assert_int_not_equal(call_wait(&calls[i]), ALX_OK);
    }
    wait_holding(0);
    start_server(fixture);
    do { /* the first call may still use the dying connection */
        call_start(fixture->channel, &after, USER, "", DEADLINE_MS);
    } while (call_wait(&after) == ALX_UNAVAILABLE && ++tries < 3);
    assert_int_equal(after.request.error.code, ALX_OK);
    assert_string_equal(after.reply, "ann");
}

/* A call that restarts itself from its @done callback many times. */
struct chain {
    struct rpc_request request;
    struct rpc_channel *channel;
    unsigned left;
    sem_t over;
};

static void chain_done(struct rpc_request *request)
{
    struct chain *chain = container_of(request, struct chain, request);

    if (request->error.code != ALX_OK || --chain->left == 0) {
        (void)sem_post(&chain->over);
        return;
    }
    rpc_channel_call(chain->channel, request);
}

static void calls_may_be_started_from_done(void **state)
{
    struct fixture *fixture = *state;
    struct chain chain = {.channel = fixture->channel, .left = 1000};

    (void)sem_init(&chain.over, 0, 0);
    chain.request.path = ECHO;
    chain.request.message = (struct rpc_bytes){(const uint8_t *)"x", 1};
    chain.request.timeout_ms = DEADLINE_MS;
    chain.request.done = chain_done;
    rpc_channel_call(fixture->channel, &chain.request);
    (void)sem_wait(&chain.over);
    assert_int_equal(chain.request.error.code, ALX_OK);
    assert_int_equal(chain.left, 0);
    (void)sem_destroy(&chain.over);
}

/* --- Streams --- */

static void expect_message(struct rpc_stream *stream, const char *text)
{
    struct rpc_bytes message;
    struct alx_error err = {0};

    if (rpc_stream_recv(stream, DEADLINE_MS, &message, &err) != ALX_OK) {
        fail_msg("%s", err.message);
    }
    assert_int_equal(message.length_bytes, strlen(text));
    assert_memory_equal(message.data, text, strlen(text));
}

static void send_text(struct rpc_stream *stream, const char *text)
{
    struct rpc_bytes head = {(const uint8_t *)text, strlen(text)};
    struct alx_error err = {0};

    if (rpc_stream_send_parts(stream, head, (struct rpc_bytes){0}, DEADLINE_MS, &err) != ALX_OK) {
        fail_msg("%s", err.message);
    }
}

static struct rpc_stream *open_stream(struct rpc_channel *channel, const char *path)
{
    struct rpc_stream *stream = NULL;
    struct alx_error err = {0};

    assert_int_equal(rpc_stream_open(channel, path, RPC_NO_DEADLINE, &stream, &err), ALX_OK);
    return stream;
}

static void streams_may_be_closed_in_every_state(void **state)
{
    struct fixture *fixture = *state;
    struct rpc_channel *channel = new_channel(fixture, RPC_GROUP_STREAMING);
    struct rpc_bytes message;
    struct alx_error err = {0};
    struct rpc_stream *stream;

    rpc_stream_close(open_stream(channel, BIDI)); /* not connected */
    stream = open_stream(channel, BIDI);
    send_text(stream, "one");
    rpc_stream_close(stream); /* not sent */
    stream = open_stream(channel, BIDI);
    send_text(stream, "one");
    expect_message(stream, "one");
    rpc_stream_close(stream); /* open */
    stream = open_stream(channel, BIDI);
    rpc_stream_half_close(stream);
    assert_int_equal(rpc_stream_recv(stream, DEADLINE_MS, &message, &err), ALX_OK);
    assert_null(message.data);
    assert_int_equal(rpc_stream_recv(stream, DEADLINE_MS, &message, &err), ALX_OK);
    assert_null(message.data);
    rpc_stream_close(stream); /* ended */
    rpc_stream_close(NULL);
    rpc_channel_close(channel);
}

static void fill_and_receive_do_not_mix_within_a_message(void **state)
{
    struct fixture *fixture = *state;
    struct rpc_channel *channel = new_channel(fixture, RPC_GROUP_STREAMING);
    struct rpc_stream *stream = open_stream(channel, BULK);
    static uint8_t memory[2 * BULK_BYTES];
    struct rpc_fill fill = {
        .field = 1, .data = memory, .capacity_bytes = 1000, .minimum_bytes = 1000};
    struct alx_error err = {0};
    struct rpc_bytes message;

    rpc_stream_half_close(stream);
    assert_int_equal(rpc_stream_fill(stream, &fill, DEADLINE_MS, &err), ALX_OK);
    assert_int_equal(fill.rest_bytes, BULK_BYTES - 1000);
    assert_int_equal(rpc_stream_recv(stream, DEADLINE_MS, &message, &err), ALX_FAILED_PRECONDITION);
    fill = (struct rpc_fill){.field = 1,
                             .data = memory,
                             .capacity_bytes = BULK_BYTES - 1000,
                             .minimum_bytes = BULK_BYTES - 1000};
    assert_int_equal(rpc_stream_fill(stream, &fill, DEADLINE_MS, &err), ALX_OK);
    assert_int_equal(fill.rest_bytes, 0);
    assert_int_equal(memory[0], 'a');
    assert_int_equal(rpc_stream_recv(stream, DEADLINE_MS, &message, &err), ALX_OK);
    assert_int_equal(message.length_bytes, BULK_BYTES + 4);
    assert_int_equal(message.data[4], 'b');
    fill = (struct rpc_fill){.field = 1,
                             .data = memory,
                             .capacity_bytes = sizeof(memory),
                             .minimum_bytes = sizeof(memory)};
    for (char c = 'c'; c <= 'i'; c = (char)(c + 2)) {
        fill.length_bytes = 0;
        assert_int_equal(rpc_stream_fill(stream, &fill, DEADLINE_MS, &err), ALX_OK);
        assert_int_equal(fill.length_bytes, sizeof(memory));
        assert_int_equal(memory[0], c);
        assert_int_equal(memory[sizeof(memory) - 1], c + 1);
    }
    fill.length_bytes = 0;
    assert_int_equal(rpc_stream_fill(stream, &fill, DEADLINE_MS, &err), ALX_OK);
    assert_int_equal(fill.length_bytes, 0); /* end of stream */
    rpc_stream_close(stream);
    rpc_channel_close(channel);
}

static void malformed_message_fails_a_stream_permanently(void **state)
{
    struct fixture *fixture = *state;
    struct rpc_channel *channel = new_channel(fixture, RPC_GROUP_STREAMING);
    struct rpc_stream *stream = open_stream(channel, BIDI);
    uint8_t memory[16];
    struct rpc_fill fill = {.field = 1, .data = memory, .capacity_bytes = sizeof(memory)};
    struct alx_error first = {0}, again = {0};
    struct rpc_bytes message;

    send_text(stream, "\x0a\x7f"); /* echoed back: a field longer than its message */
    send_text(stream, "more");
    assert_int_equal(rpc_stream_fill(stream, &fill, DEADLINE_MS, &first), ALX_INTERNAL);
    for (unsigned i = 0; i < 10; i++) {
        assert_int_equal(rpc_stream_fill(stream, &fill, 1000, &again), ALX_INTERNAL);
        assert_string_equal(again.message, first.message);
    }
    assert_int_equal(rpc_stream_recv(stream, 1000, &message, &again), ALX_INTERNAL);
    assert_string_equal(again.message, first.message);
    rpc_stream_close(stream);
    rpc_channel_close(channel);
}

/* --- Everything at once --- */

struct worker {
    struct fixture *fixture;
    pthread_t thread;
    unsigned seed;
};

static bool is_expected_code(enum alx_code code)
{
    return code == ALX_OK || code == ALX_UNAVAILABLE || code == ALX_CANCELLED ||
           code == ALX_UNAUTHENTICATED || code == ALX_DEADLINE_EXCEEDED;
}

static enum alx_code use_stream(struct rpc_channel *channel, unsigned *seed)
{
    struct rpc_stream *stream = open_stream(channel, BIDI);
    static const uint8_t data[100000];
    struct alx_error err = {0};
    enum alx_code code = ALX_OK;

    for (unsigned i = 0; i < 5 && code == ALX_OK; i++) {
        size_t bytes = (size_t)rand_r(seed) % sizeof(data);
        struct rpc_bytes message;

        code = rpc_stream_send_parts(stream, (struct rpc_bytes){data, bytes}, (struct rpc_bytes){0},
                                     DEADLINE_MS, &err);
        if (code == ALX_OK) {
            code = rpc_stream_recv(stream, DEADLINE_MS, &message, &err);
        }
        assert_true(code != ALX_OK || message.length_bytes == bytes);
    }
    rpc_stream_close(stream);
    return code;
}

static void *worker_main(void *argument)
{
    struct worker *worker = argument;
    struct rpc_channel *channel = NULL;

    for (unsigned i = 0; i < 150; i++) {
        struct call call;
        enum alx_code code;

        if (channel == NULL) {
            channel =
                new_channel(worker->fixture, i % 2 == 0 ? RPC_GROUP_RPC : RPC_GROUP_STREAMING);
        }
        if (i % 5 == 4) {
            code = use_stream(channel, &worker->seed);
        } else {
            call_start(channel, &call, ECHO, "hello", i % 7 == 6 ? 1 : DEADLINE_MS);
            if (i % 11 == 10) {
                rpc_request_cancel(&call.request);
            }
            code = call_wait(&call);
            assert_true(code != ALX_OK || strcmp(call.reply, "hello") == 0);
        }
        assert_true(is_expected_code(code));
        if (rand_r(&worker->seed) % 10 == 0) {
            rpc_channel_close(channel);
            channel = NULL;
        }
    }
    rpc_channel_close(channel);
    return NULL;
}

static void threads_channels_streams_and_restarts_all_at_once(void **state)
{
    struct fixture *fixture = *state;
    struct worker workers[6] = {0};
    struct call call;

    for (unsigned i = 0; i < 6; i++) {
        workers[i].fixture = fixture;
        workers[i].seed = i + 1;
        assert_int_equal(pthread_create(&workers[i].thread, NULL, worker_main, &workers[i]), 0);
    }
    for (unsigned i = 0; i < 3; i++) {
        stop_server(fixture, i * 20);
        start_server(fixture);
    }
    for (unsigned i = 0; i < 6; i++) {
        assert_int_equal(pthread_join(workers[i].thread, NULL), 0);
    }
    call_start(fixture->channel, &call, ECHO, "x", DEADLINE_MS);
    assert_int_equal(call_wait(&call), ALX_OK); /* the server still works */
}

/* --- Caller-driven channels --- */

/* Make a caller-driven call and return its code, or ABORTED if no channel could be taken. */
static enum alx_code call_driven(struct rpc_channel *channel, const char *path,
                                 struct rpc_bytes message, void *reply, size_t *reply_bytes)
{
    struct driven_call call = {
        .request = {.path = path,
                    .message = message,
                    .timeout_ms = DEADLINE_MS,
                    .done = driven_call_done},
        .reply = reply,
        .reply_bytes = reply_bytes,
    };
    struct rpc_channel *taken = rpc_channel_take(channel);

    if (taken == NULL) {
        return ALX_ABORTED;
    }
    rpc_channel_call(taken, &call.request);
    rpc_channel_work(taken, &call.done, DEADLINE_MS);
    assert_true(call.done);
    rpc_channel_give_back(taken);
    return call.request.error.code;
}

/* Make calls until a caller-driven one succeeds. The loop connects and authenticates, and a channel
 * in steady use has connections for callers to take. */
static void warm_up(struct rpc_channel *channel)
{
    struct rpc_bytes text = {(const uint8_t *)"x", 1};
    uint64_t begin_ms = now_ms();

    while (call_driven(channel, ECHO, text, NULL, NULL) != ALX_OK) {
        struct call call;

        assert_true(now_ms() - begin_ms < DEADLINE_MS);
        call_start(channel, &call, ECHO, "x", DEADLINE_MS);
        (void)call_wait(&call);
    }
}

static void caller_driven_calls_carry_the_user_and_the_whole_reply(void **state)
{
    static const size_t sizes[] = {0, 1, 16379, 16380, 100000, 3u << 20};
    struct fixture *fixture = *state;
    uint8_t *sent = malloc(4u << 20), *got = malloc(4u << 20);
    size_t bytes = 4u << 20;

    assert_true(sent != NULL && got != NULL);
    warm_up(fixture->channel);
    assert_int_equal(call_driven(fixture->channel, USER, (struct rpc_bytes){0}, got, &bytes),
                     ALX_OK);
    assert_int_equal(bytes, 3);
    assert_memory_equal(got, "ann", 3);
    for (size_t i = 0; i < 4u << 20; i++) {
        sent[i] = (uint8_t)(i * 2654435761u >> 24);
    }
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        bytes = 4u << 20;
        assert_int_equal(
            call_driven(fixture->channel, ECHO, (struct rpc_bytes){sent, sizes[i]}, got, &bytes),
            ALX_OK);
        assert_int_equal(bytes, sizes[i]);
        assert_memory_equal(got, sent, sizes[i]);
    }
    assert_int_equal(
        call_driven(fixture->channel, "/test.Test/Nothing", (struct rpc_bytes){0}, NULL, NULL),
        ALX_UNIMPLEMENTED);
    free(sent);
    free(got);
}

static void caller_driven_call_can_be_polled_and_cancelled(void **state)
{
    struct fixture *fixture = *state;
    struct driven_call call = {
        .request = {.path = HOLD, .timeout_ms = DEADLINE_MS, .done = driven_call_done},
    };
    struct rpc_channel *taken;

    warm_up(fixture->channel);
    taken = rpc_channel_take(fixture->channel);
    assert_non_null(taken);
    rpc_channel_call(taken, &call.request);
    for (unsigned i = 0; i < 3; i++) {
        rpc_channel_work(taken, &call.done, 1);
        assert_false(call.done);
    }
    wait_holding(1);
    rpc_request_cancel(&call.request);
    rpc_channel_work(taken, &call.done, DEADLINE_MS);
    assert_true(call.done);
    assert_int_equal(call.request.error.code, ALX_CANCELLED);
    wait_holding(0);
    rpc_channel_give_back(taken);
    warm_up(fixture->channel);
}

/* With no keepalive and no deadline, only their own timeout can end these waits. */
static void caller_driven_wait_times_out_after_the_thread_slept(void **state)
{
    struct fixture *fixture = *state;
    struct driven_call call = {.request = {.path = HOLD, .done = driven_call_done}};
    struct rpc_channel *taken;

    rpc_channel_close(fixture->channel);
    rpc_client_free(fixture->client);
    assert_int_equal(conf_set(fixture->conf, CONF_ALLUXIO_USER_NETWORK_RPC_KEEPALIVE_TIME, "0",
                              CONF_SOURCE_RUNTIME, NULL),
                     ALX_OK);
    assert_int_equal(rpc_client_new(fixture->conf, 2, &fixture->client, NULL), ALX_OK);
    fixture->channel = new_channel(fixture, RPC_GROUP_RPC);
    warm_up(fixture->channel);
    taken = rpc_channel_take(fixture->channel);
    assert_non_null(taken);
    rpc_channel_call(taken, &call.request);
    for (unsigned i = 0; i < 3; i++) {
        rpc_channel_work(taken, &call.done, 10);
        assert_false(call.done);
        (void)usleep(50000);
    }
    rpc_request_cancel(&call.request);
    rpc_channel_work(taken, &call.done, DEADLINE_MS);
    assert_true(call.done);
    rpc_channel_give_back(taken);
}

/* Covers idle connections, a connection with a pending call, and the next call after each. */
static void caller_driven_calls_survive_a_server_restart(void **state)
{
    struct fixture *fixture = *state;

    for (unsigned round = 0; round < 3; round++) {
        struct driven_call call = {
            .request = {.path = HOLD, .timeout_ms = DEADLINE_MS, .done = driven_call_done},
        };
        struct rpc_channel *taken;

        warm_up(fixture->channel);
        taken = rpc_channel_take(fixture->channel);
        assert_non_null(taken);
        rpc_channel_call(taken, &call.request);
        rpc_channel_work(taken, &call.done, 0); /* sends the request */
        while (holding() != 1) {
            rpc_channel_work(taken, &call.done, 1);
        }
        stop_server(fixture, 0);
        rpc_channel_work(taken, &call.done, DEADLINE_MS);
        assert_true(call.done);
        assert_int_equal(call.request.error.code, ALX_UNAVAILABLE);
        rpc_channel_give_back(taken);
        start_server(fixture);
    }
    warm_up(fixture->channel);
}

static void *call_repeatedly(void *context)
{
    struct fixture *fixture = context;

    for (unsigned i = 0; i < 300; i++) {
        char text[16], reply[16];
        size_t bytes = sizeof(reply);
        size_t length = (size_t)snprintf(text, sizeof(text), "%u", i * 7919u);
        enum alx_code code = call_driven(
            fixture->channel, ECHO, (struct rpc_bytes){(uint8_t *)text, length}, reply, &bytes);

        assert_true(code == ALX_OK || code == ALX_ABORTED || code == ALX_UNAVAILABLE);
        if (code == ALX_OK) {
            assert_int_equal(bytes, length);
            assert_memory_equal(reply, text, length);
        } else {
            struct call call;

            call_start(fixture->channel, &call, ECHO, "x", DEADLINE_MS);
            (void)call_wait(&call);
        }
    }
    return NULL;
}

static void concurrent_caller_driven_calls_survive_restarts(void **state)
{
    struct fixture *fixture = *state;
    pthread_t threads[16]; /* more than there are connections */

    warm_up(fixture->channel);
    for (unsigned i = 0; i < 16; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, call_repeatedly, fixture), 0);
    }
    for (unsigned i = 0; i < 3; i++) {
        stop_server(fixture, i * 20);
        start_server(fixture);
    }
    for (unsigned i = 0; i < 16; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
}

static void bad_addresses_are_refused(void **state)
{
    struct fixture *fixture = *state;
    struct rpc_channel *channel = NULL;
    struct alx_error err = {0};
    char path[200];
    struct rpc_channel_options options = {.address = {.host = "127.0.0.1", .port = 0}};

    assert_int_equal(rpc_channel_new(fixture->client, &options, &channel, &err),
                     ALX_INVALID_ARGUMENT);
    options.address = (struct rpc_address){.host = "", .port = 1};
    assert_int_equal(rpc_channel_new(fixture->client, &options, &channel, &err),
                     ALX_INVALID_ARGUMENT);
    memset(path, 'x', sizeof(path));
    path[sizeof(path) - 1] = '\0';
    options.address = (struct rpc_address){.unix_path = path};
    assert_int_equal(rpc_channel_new(fixture->client, &options, &channel, &err),
                     ALX_INVALID_ARGUMENT);
    path[107] = '\0'; /* the longest that fits */
    assert_int_equal(rpc_channel_new(fixture->client, &options, &channel, &err), ALX_OK);
    rpc_channel_close(channel);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(the_server_knows_the_user),
        TEST(request_id_propagates_to_the_server),
        TEST(cancelled_calls_complete_exactly_once),
        TEST(deadlines_end_calls_that_hang),
        TEST(server_stop_fails_all_calls_and_the_client_reconnects),
        TEST(calls_may_be_started_from_done),
        TEST(streams_may_be_closed_in_every_state),
        TEST(fill_and_receive_do_not_mix_within_a_message),
        TEST(malformed_message_fails_a_stream_permanently),
        TEST(threads_channels_streams_and_restarts_all_at_once),
        TEST(caller_driven_calls_carry_the_user_and_the_whole_reply),
        TEST(caller_driven_call_can_be_polled_and_cancelled),
        TEST(caller_driven_wait_times_out_after_the_thread_slept),
        TEST(caller_driven_calls_survive_a_server_restart),
        TEST(concurrent_caller_driven_calls_survive_restarts),
        TEST(bad_addresses_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
