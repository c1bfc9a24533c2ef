/* The RPC server against well-behaved and misbehaving peers. */
#include "server_peer.h"

#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/stat.h>

#define MESSAGE_MAX 1000u

/* --- The service --- */

static _Atomic unsigned cancels, releases, writables, messages;
static struct rpc_call *_Atomic held;              /* set by Hold; the test finishes the call */
static _Atomic unsigned gates_reached, gates_open; /* used by Gate */

static void echo(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    rpc_call_reply_bytes(call, request);
}

static void hold(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    (void)request;
    atomic_store(&held, call);
}

/* Block the loop until the test opens the gate. Times out so that a failed test does not hang. */
static void gate(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    unsigned number = atomic_fetch_add(&gates_reached, 1) + 1;
    uint64_t until_ms = clock_mono_ms(clock_real()) + PEER_WAIT_MS;

    (void)service;
    while (atomic_load(&gates_open) < number && clock_mono_ms(clock_real()) < until_ms) {
        (void)usleep(1000);
    }
    rpc_call_reply_bytes(call, request);
}

static void hold_start(void *service, struct rpc_call *call)
{
    (void)service;
    atomic_store(&held, call);
}

static void note_cancel(void *service, struct rpc_call *call)
{
    (void)service;
    (void)call;
    atomic_fetch_add(&cancels, 1);
}

static void note_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    (void)service;
    (void)call;
    (void)message;
    atomic_fetch_add(&messages, 1);
}

static void note_writable(void *service, struct rpc_call *call)
{
    (void)service;
    (void)call;
    atomic_fetch_add(&writables, 1);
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

static void refuse_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct alx_error err;

    (void)service;
    (void)message;
    (void)alx_fail(&err, ALX_FAILED_PRECONDITION, "enough");
    rpc_call_fail(call, &err);
}

static const struct rpc_method methods[] = {
    {.path = "/t.T/Echo", .on_unary = echo},
    {.path = "/t.T/Other", .on_unary = echo},
    {.path = "/t.T/Gate", .on_unary = gate},
    {.path = "/t.T/Hold", .on_unary = hold, .on_cancel = note_cancel},
    {.path = "/t.T/Stream",
     .on_start = hold_start,
     .on_message = note_message,
     .on_writable = note_writable,
     .on_cancel = note_cancel},
    {.path = "/t.T/Manual",
     .flags = RPC_METHOD_MANUAL_WINDOW,
     .on_start = hold_start,
     .on_message = note_message,
     .on_cancel = note_cancel},
    {.path = "/t.T/Bidi",
     .on_start = bidi_start,
     .on_message = bidi_message,
     .on_half_close = finish,
     .on_cancel = finish},
    {.path = "/t.T/Early",
     .on_start = bidi_start,
     .on_message = refuse_message,
     .on_cancel = finish},
    {.path = NULL},
};

static struct rpc_server *server;
static uint16_t port;

static void start(struct rpc_server_options options)
{
    struct rpc_address address = {.host = "127.0.0.1"};
    struct alx_error err;

    atomic_store(&cancels, 0);
    atomic_store(&releases, 0);
    atomic_store(&writables, 0);
    atomic_store(&messages, 0);
    atomic_store(&held, NULL);
    atomic_store(&gates_reached, 0);
    atomic_store(&gates_open, 0);
    options.name = "unit-test";
    options.loops = options.loops != 0 ? options.loops : 2;
    assert_int_equal(rpc_server_new(&options, &server, &err), ALX_OK);
    rpc_server_add(server, methods, NULL);
    assert_int_equal(rpc_server_listen(server, &address, &port, &err), ALX_OK);
    assert_int_not_equal(port, 0);
}

static int setup(void **state)
{
    (void)state;
    start((struct rpc_server_options){.message_max_bytes = MESSAGE_MAX, .window_bytes = 65536});
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    rpc_server_stop(server, 0);
    rpc_server_free(server);
    server = NULL;
    return 0;
}

static struct rpc_call *wait_held(struct peer *peer)
{
    PEER_WAIT(peer, atomic_load(&held) != NULL);
    return atomic_exchange(&held, NULL);
}

static void assert_message(const struct peer_call *call, const char *text)
{
    assert_int_equal(call->data.length_bytes, RPC_PREFIX_BYTES + strlen(text));
    assert_memory_equal(call->data.data + RPC_PREFIX_BYTES, text, strlen(text));
}

/* --- Unary calls --- */

static void a_unary_call_is_answered(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_unary(peer, "/t.T/Echo", "hello");

    (void)state;
    assert_status(peer, call, ALX_OK);
    assert_message(call, "hello");
    call = peer_unary(peer, "/t.T/Echo", "");
    assert_status(peer, call, ALX_OK);
    assert_message(call, "");
    peer_free(peer);
}

static void many_calls_at_once_are_all_answered(void **state)
{
    struct peer *peer = peer_new(port);

    (void)state;
    for (unsigned i = 0; i < 500; i++) {
        char text[16];

        (void)snprintf(text, sizeof(text), "%u", i);
        (void)peer_unary(peer, "/t.T/Echo", text);
    }
    for (unsigned i = 0; i < 500; i++) {
        char text[16];

        (void)snprintf(text, sizeof(text), "%u", i);
        assert_status(peer, &peer->calls[i], ALX_OK);
        assert_message(&peer->calls[i], text);
    }
    peer_free(peer);
}

/* Queue @count calls behind one that blocks the server, so that it reads them all at once. */
static void start_burst(struct peer *peer, unsigned count)
{
    (void)peer_unary(peer, "/t.T/Gate", "");
    PEER_WAIT(peer, atomic_load(&gates_reached) > atomic_load(&gates_open));
    for (unsigned i = 0; i < count; i++) {
        (void)peer_unary(peer, "/t.T/Echo", "x");
    }
}

static void a_burst_of_any_length_is_answered(void **state)
{
    (void)state;
    for (unsigned count = 1; count <= 200; count++) {
        struct peer *peer = peer_new(port);

        start_burst(peer, count);
        peer_send(peer);
        atomic_fetch_add(&gates_open, 1);
        for (unsigned i = 0; i <= count; i++) {
            assert_status(peer, &peer->calls[i], ALX_OK);
        }
        peer_free(peer);
    }
}

static void first_replies_of_a_burst_do_not_wait_for_the_last(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *last;

    (void)state;
    start_burst(peer, 200);
    last = peer_unary(peer, "/t.T/Gate", "");
    peer_send(peer);
    atomic_store(&gates_open, 1);
    assert_status(peer, &peer->calls[1], ALX_OK);
    assert_false(last->closed);
    atomic_store(&gates_open, 2);
    assert_status(peer, last, ALX_OK);
    peer_free(peer);
}

static void an_unknown_path_is_unimplemented(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_unary(peer, "/t.T/Nope", "x");

    (void)state;
    assert_status(peer, call, ALX_UNIMPLEMENTED);
    assert_string_equal(call->grpc_message, "Method not found: t.T/Nope");
    peer_free(peer);
}

static void non_grpc_request_gets_an_http_status(void **state)
{
    static const char *const json[] = {"content-type", "application/json", NULL};
    static const char *const get[] = {":method", "GET", NULL};
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Echo", json);

    (void)state;
    PEER_WAIT(peer, call->closed);
    assert_int_equal(call->http_status, 415);
    call = peer_start(peer, "/t.T/Echo", get);
    PEER_WAIT(peer, call->closed);
    assert_int_equal(call->http_status, 405);
    /* The connection is still usable. */
    assert_status(peer, peer_unary(peer, "/t.T/Echo", "x"), ALX_OK);
    peer_free(peer);
}

/* Java clients send such an authority over a Unix socket. */
static void the_authority_may_be_the_path_of_a_socket(void **state)
{
    static const char *const socket_path[] = {":authority", "/some/dir/socket", NULL};
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Echo", socket_path);

    (void)state;
    peer_message(peer, call, "x", 1, true);
    assert_status(peer, call, ALX_OK);
    peer_free(peer);
}

static void a_request_without_a_path_is_refused(void **state)
{
    nghttp2_nv nv[] = {peer_nv(":method", "POST"), peer_nv("content-type", "application/grpc")};
    struct peer *peer = peer_new(port);
    struct peer_call *call = &peer->calls[peer->call_count++];

    (void)state;
    call->grpc_status = -1;
    call->stream_id = nghttp2_submit_request(peer->session, NULL, nv, 2, NULL, NULL);
    assert_status(peer, call, ALX_UNIMPLEMENTED);
    assert_string_equal(call->grpc_message, "Method not found: (none)");
    peer_free(peer);
}

static void compressed_requests_are_unimplemented(void **state)
{
    static const char *const gzip[] = {"grpc-encoding", "gzip", NULL};
    static const char *const identity[] = {"grpc-encoding", "identity", NULL};
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Echo", gzip);

    (void)state;
    assert_status(peer, call, ALX_UNIMPLEMENTED);
    call = peer_start(peer, "/t.T/Echo", identity);
    peer_message(peer, call, "x", 1, true);
    assert_status(peer, call, ALX_OK);
    call = peer_start(peer, "/t.T/Echo", NULL);
    peer_body(peer, call, "\1\0\0\0\1x", 6, true);
    assert_status(peer, call, ALX_UNIMPLEMENTED);
    peer_free(peer);
}

/* --- Limits and broken requests --- */

static void a_message_at_the_limit_passes_and_one_over_it_does_not(void **state)
{
    static uint8_t bytes[MESSAGE_MAX + 1];
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Echo", NULL);

    (void)state;
    peer_message(peer, call, bytes, MESSAGE_MAX, true);
    assert_status(peer, call, ALX_OK);
    assert_int_equal(call->data.length_bytes, RPC_PREFIX_BYTES + MESSAGE_MAX);
    call = peer_start(peer, "/t.T/Echo", NULL);
    peer_message(peer, call, bytes, MESSAGE_MAX + 1, true);
    assert_status(peer, call, ALX_RESOURCE_EXHAUSTED);
    call = peer_start(peer, "/t.T/Bidi", NULL);
    peer_message(peer, call, bytes, MESSAGE_MAX + 1, false);
    assert_status(peer, call, ALX_RESOURCE_EXHAUSTED);
    peer_free(peer);
}

static void truncated_message_is_refused(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *call;

    (void)state;
    for (size_t prefix_bytes = 1; prefix_bytes < 8; prefix_bytes++) {
        call = peer_start(peer, "/t.T/Echo", NULL);
        peer_body(peer, call, "\0\0\0\0\3abc", prefix_bytes, true);
        assert_status(peer, call, ALX_INTERNAL);
    }
    call = peer_start(peer, "/t.T/Bidi", NULL);
    peer_body(peer, call, "\0\0\0\0\3ab", 7, true);
    assert_status(peer, call, ALX_INTERNAL);
    peer_free(peer);
}

static void a_unary_call_needs_exactly_one_message(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Echo", NULL);

    (void)state;
    peer_body(peer, call, "", 0, true);
    assert_status(peer, call, ALX_INTERNAL);
    call = peer_start(peer, "/t.T/Echo", NULL);
    peer_body(peer, call, "\0\0\0\0\1a\0\0\0\0\1b", 12, true);
    assert_status(peer, call, ALX_INTERNAL);
    peer_free(peer);
}

static void request_bytes_may_come_one_by_one(void **state)
{
    static const char body[] = "\0\0\0\0\5hello";
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Echo", NULL);

    (void)state;
    for (size_t i = 0; i < sizeof(body) - 1; i++) {
        peer_body(peer, call, body + i, 1, i == sizeof(body) - 2);
        peer_turn(peer, 0);
    }
    assert_status(peer, call, ALX_OK);
    assert_message(call, "hello");
    peer_free(peer);
}

static void a_header_list_over_the_limit_is_refused(void **state)
{
    static char value[LIMIT_HEADER_LIST_BYTES];
    const char *more[] = {"x-test", value, NULL};
    struct peer *peer = peer_new(port);
    struct peer_call *call;

    (void)state;
    memset(value, 'v', LIMIT_HEADER_LIST_BYTES - 1000);
    call = peer_start(peer, "/t.T/Echo", more);
    peer_message(peer, call, "", 0, true);
    assert_status(peer, call, ALX_OK);
    memset(value, 'v', LIMIT_HEADER_LIST_BYTES - 1);
    call = peer_start(peer, "/t.T/Echo", more);
    peer_message(peer, call, "", 0, true);
    assert_status(peer, call, ALX_RESOURCE_EXHAUSTED);
    peer_free(peer);
}

/* Each call is under the limit, but together they would buffer more than two maximum-size
 * messages. */
static void unfinished_messages_of_a_connection_are_bounded(void **state)
{
    static uint8_t bytes[MESSAGE_MAX - 1];
    struct peer *peer = peer_new(port);
    unsigned refused = 0;

    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        struct peer_call *call = peer_start(peer, "/t.T/Echo", NULL);
        uint8_t prefix[RPC_PREFIX_BYTES];

        rpc_prefix_put(prefix, MESSAGE_MAX);
        peer_body(peer, call, prefix, sizeof(prefix), false);
        peer_body(peer, call, bytes, sizeof(bytes), false);
    }
    PEER_WAIT(peer, peer->calls[2].closed && peer->calls[3].closed);
    for (unsigned i = 0; i < 4; i++) {
        refused += peer->calls[i].grpc_status == ALX_RESOURCE_EXHAUSTED;
    }
    assert_int_equal(refused, 2);
    /* The other calls are unaffected. */
    peer_body(peer, &peer->calls[0], "x", 1, true);
    assert_status(peer, &peer->calls[0], ALX_OK);
    peer_free(peer);
}

static void messages_that_were_delivered_are_not_held(void **state)
{
    static uint8_t bytes[MESSAGE_MAX - 1];
    struct peer *peer = peer_new(port);

    (void)state;
    for (unsigned i = 0; i < 8; i++) {
        struct peer_call *call = peer_start(peer, "/t.T/Bidi", NULL);
        uint8_t prefix[RPC_PREFIX_BYTES];

        rpc_prefix_put(prefix, MESSAGE_MAX);
        peer_body(peer, call, prefix, sizeof(prefix), false);
        peer_body(peer, call, bytes, sizeof(bytes), false);
        peer_turn(peer, 0);
        peer_body(peer, call, "x", 1, false);
        PEER_WAIT(peer, call->data.length_bytes == RPC_PREFIX_BYTES + MESSAGE_MAX || call->closed);
    }
    for (unsigned i = 0; i < 8; i++) {
        assert_false(peer->calls[i].closed);
    }
    peer_free(peer);
}

static void wait_lost(int fd)
{
    struct pollfd poll_fd = {.fd = fd, .events = POLLIN};
    char bytes[4096];

    do {
        assert_int_equal(poll(&poll_fd, 1, PEER_WAIT_MS), 1);
    } while (recv(fd, bytes, sizeof(bytes), 0) > 0);
}

static void a_peer_that_speaks_no_http2_is_dropped(void **state)
{
    static const char *const texts[] = {
        "GET / HTTP/1.1\r\nHost: x\r\n\r\n",
        "garbage garbage garbage garbage",
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\ngarbage garbage",
    };

    (void)state;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        int fd = peer_connect_tcp(port);

        assert_int_equal(send(fd, texts[i], strlen(texts[i]), MSG_NOSIGNAL), strlen(texts[i]));
        wait_lost(fd);
        (void)close(fd);
    }
}

static void truncated_preface_does_not_affect_other_peers(void **state)
{
    static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0";
    struct peer *peer = peer_new(port);

    (void)state;
    for (size_t prefix_bytes = 0; prefix_bytes < sizeof(preface); prefix_bytes++) {
        int fd = peer_connect_tcp(port);

        assert_int_equal(send(fd, preface, prefix_bytes, MSG_NOSIGNAL), prefix_bytes);
        (void)close(fd);
    }
    assert_status(peer, peer_unary(peer, "/t.T/Echo", "x"), ALX_OK);
    peer_free(peer);
}

/* --- Call termination --- */

static void early_reply_is_followed_by_a_reset_with_no_error(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Early", NULL);

    (void)state;
    peer_message(peer, call, "x", 1, false);
    assert_status(peer, call, ALX_FAILED_PRECONDITION);
    assert_string_equal(call->grpc_message, "enough");
    assert_int_equal(call->h2_error, NGHTTP2_NO_ERROR);
    peer_free(peer);
}

static void deadline_ends_the_call_and_notifies_its_handler(void **state)
{
    static const char *const more[] = {"grpc-timeout", "500m", NULL};
    struct peer *peer = peer_new(port);
    struct peer_call *call;
    struct rpc_call *rpc;

    (void)state;
    do { /* retry if the deadline expired before the request was complete */
        call = peer_start(peer, "/t.T/Hold", more);
        peer_message(peer, call, "x", 1, true);
        PEER_WAIT(peer, atomic_load(&held) != NULL || call->closed);
    } while (atomic_load(&held) == NULL);
    rpc = wait_held(peer);
    assert_status(peer, call, ALX_DEADLINE_EXCEEDED);
    PEER_WAIT(peer, atomic_load(&cancels) == 1);
    assert_true(rpc_call_cancelled(rpc));
    rpc_call_reply_bytes(rpc, (struct rpc_bytes){(const uint8_t *)"late", 4});
    /* A request that is never completed also times out. */
    call = peer_start(peer, "/t.T/Hold", more);
    assert_status(peer, call, ALX_DEADLINE_EXCEEDED);
    peer_free(peer);
}

static void a_malformed_deadline_is_an_invalid_argument(void **state)
{
    static const char *const more[] = {"grpc-timeout", "soon", NULL};
    struct peer *peer = peer_new(port);

    (void)state;
    assert_status(peer, peer_start(peer, "/t.T/Echo", more), ALX_INVALID_ARGUMENT);
    peer_free(peer);
}

static void a_reset_cancels_once_and_the_handler_still_finishes(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_unary(peer, "/t.T/Hold", "x");
    struct rpc_call *rpc = wait_held(peer);

    (void)state;
    assert_int_equal(nghttp2_submit_rst_stream(peer->session, 0, call->stream_id, NGHTTP2_CANCEL),
                     0);
    PEER_WAIT(peer, atomic_load(&cancels) == 1);
    assert_true(rpc_call_cancelled(rpc));
    rpc_call_reply_bytes(rpc, (struct rpc_bytes){(const uint8_t *)"late", 4});
    assert_status(peer, peer_unary(peer, "/t.T/Echo", "x"), ALX_OK);
    assert_int_equal(atomic_load(&cancels), 1);
    peer_free(peer);
}

static void lost_connection_cancels_open_calls_after_a_reset(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_unary(peer, "/t.T/Hold", "x");
    struct rpc_call *reset = wait_held(peer), *open;

    (void)state;
    assert_int_equal(nghttp2_submit_rst_stream(peer->session, 0, call->stream_id, NGHTTP2_CANCEL),
                     0);
    PEER_WAIT(peer, atomic_load(&cancels) == 1);
    (void)peer_unary(peer, "/t.T/Hold", "x");
    open = wait_held(peer);
    peer_free(peer);
    for (unsigned ms = 0; ms < PEER_WAIT_MS && !rpc_call_cancelled(open); ms++) {
        (void)usleep(1000);
    }
    assert_true(rpc_call_cancelled(open));
    rpc_call_reply_bytes(open, (struct rpc_bytes){(const uint8_t *)"late", 4});
    rpc_call_reply_bytes(reset, (struct rpc_bytes){(const uint8_t *)"late", 4});
}

/* A thread that keeps sending on a call after its connection is lost. */
struct responder {
    pthread_t thread;
    struct rpc_call *call;
};

static void *send_replies(void *argument)
{
    struct responder *responder = argument;

    for (unsigned i = 0; i < 100; i++) {
        rpc_call_send_bytes(responder->call, (struct rpc_bytes){(const uint8_t *)"message", 7});
    }
    (void)rpc_call_peer(responder->call);
    rpc_call_finish(responder->call);
    return NULL;
}

static void a_lost_connection_cancels_calls_of_other_threads(void **state)
{
    struct responder responders[8];

    (void)state;
    for (unsigned round = 0; round < 20; round++) {
        struct peer *peer = peer_new(port);

        for (unsigned i = 0; i < 8; i++) {
            (void)peer_start(peer, "/t.T/Stream", NULL);
            responders[i].call = wait_held(peer);
        }
        for (unsigned i = 0; i < 8; i++) {
            assert_int_equal(
                pthread_create(&responders[i].thread, NULL, send_replies, &responders[i]), 0);
        }
        peer_free(peer); /* while the threads are sending */
        for (unsigned i = 0; i < 8; i++) {
            (void)pthread_join(responders[i].thread, NULL);
        }
    }
}

static void messages_of_another_thread_come_in_order(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Stream", NULL);
    struct rpc_call *rpc = wait_held(peer);

    (void)state;
    for (unsigned i = 0; i < 1000; i++) {
        char text[16];
        int length = snprintf(text, sizeof(text), "%04u", i);

        rpc_call_send_bytes(rpc, (struct rpc_bytes){(uint8_t *)text, (size_t)length});
    }
    rpc_call_finish(rpc);
    assert_status(peer, call, ALX_OK);
    assert_int_equal(call->data.length_bytes, 1000 * 9);
    for (unsigned i = 0; i < 1000; i++) {
        char text[16];

        (void)snprintf(text, sizeof(text), "%04u", i);
        assert_memory_equal(call->data.data + i * 9 + 5, text, 4);
    }
    peer_free(peer);
}

/* --- File and memory parts --- */

static void release(void *context)
{
    (void)context;
    atomic_fetch_add(&releases, 1);
}

#define FILE_BYTES (8u << 20)

static int make_file(void)
{
    int fd = memfd_create("test", MFD_CLOEXEC);
    uint32_t *map;

    assert_true(fd >= 0);
    assert_int_equal(ftruncate(fd, FILE_BYTES), 0);
    map = mmap(NULL, FILE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    assert_true(map != MAP_FAILED);
    for (uint32_t i = 0; i < FILE_BYTES / 4; i++) {
        map[i] = i;
    }
    (void)munmap(map, FILE_BYTES);
    return fd;
}

static struct rpc_file_part part_of(int fd, uint64_t offset, size_t length)
{
    return (struct rpc_file_part){
        .fd = fd, .offset_bytes = offset, .length_bytes = length, .release = release};
}

static void file_parts_arrive_whole_and_are_released(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Stream", NULL);
    struct rpc_call *rpc = wait_held(peer);
    int fd = make_file();
    struct rpc_bytes head = {(const uint8_t *)"head", 4};
    const uint8_t *at;

    (void)state;
    for (uint32_t i = 0; i < 8; i++) {
        rpc_call_send_file(rpc, head, part_of(fd, i << 20, 1u << 20));
    }
    rpc_call_finish(rpc);
    assert_status(peer, call, ALX_OK);
    assert_int_equal(call->data.length_bytes, 8 * (5 + 4 + (1 << 20)));
    at = call->data.data;
    for (uint32_t i = 0; i < 8; i++) {
        uint8_t prefix[RPC_PREFIX_BYTES];

        rpc_prefix_put(prefix, 4 + (1 << 20));
        assert_memory_equal(at, prefix, sizeof(prefix));
        assert_memory_equal(at + 5, "head", 4);
        for (uint32_t word = 0; word < (1u << 18); word++) {
            uint32_t value;

            memcpy(&value, at + 9 + word * 4, 4);
            if (value != (i << 18) + word) {
                fail_msg("wrong byte in part %u", i);
            }
        }
        at += 9 + (1 << 20);
    }
    PEER_WAIT(peer, atomic_load(&releases) == 8);
    (void)close(fd);
    peer_free(peer);
}

static void memory_parts_arrive_whole_and_are_released(void **state)
{
    static uint8_t bytes[100000];
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Stream", NULL);
    struct rpc_call *rpc = wait_held(peer);

    (void)state;
    for (size_t i = 0; i < sizeof(bytes); i++) {
        bytes[i] = (uint8_t)(i * 7);
    }
    for (unsigned i = 0; i < 10; i++) {
        rpc_call_send_memory(rpc, (struct rpc_bytes){(const uint8_t *)"h", 1},
                             (struct rpc_memory_part){bytes, sizeof(bytes), release, NULL});
    }
    rpc_call_finish(rpc);
    assert_status(peer, call, ALX_OK);
    assert_int_equal(call->data.length_bytes, 10 * (6 + sizeof(bytes)));
    for (unsigned i = 0; i < 10; i++) {
        assert_memory_equal(call->data.data + i * (6 + sizeof(bytes)) + 6, bytes, sizeof(bytes));
    }
    PEER_WAIT(peer, atomic_load(&releases) == 10);
    peer_free(peer);
}

static void a_file_shorter_than_promised_is_data_loss(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Stream", NULL);
    struct rpc_call *rpc = wait_held(peer);
    int fd = make_file();

    (void)state;
    rpc_call_send_file(rpc, (struct rpc_bytes){(const uint8_t *)"a", 1}, part_of(fd, 0, 100));
    rpc_call_send_file(rpc, (struct rpc_bytes){(const uint8_t *)"b", 1},
                       part_of(fd, FILE_BYTES - 99, 100));
    assert_status(peer, call, ALX_DATA_LOSS);
    assert_int_equal(call->data.length_bytes, 106); /* only the first message */
    PEER_WAIT(peer, atomic_load(&cancels) == 1 && atomic_load(&releases) == 2);
    rpc_call_finish(rpc);
    (void)close(fd);
    peer_free(peer);
}

static void parts_are_released_when_the_connection_is_lost(void **state)
{
    struct peer *peer = peer_new_options(peer_connect_tcp(port), true, 64u << 20);
    struct rpc_call *rpc;
    int fd = make_file();

    (void)state;
    (void)peer_start(peer, "/t.T/Stream", NULL);
    rpc = wait_held(peer);
    for (unsigned i = 0; i < 8; i++) {
        rpc_call_send_file(rpc, (struct rpc_bytes){NULL, 0}, part_of(fd, 0, FILE_BYTES));
    }
    peer->deaf = true;
    peer_free(peer);
    while (atomic_load(&releases) < 8 || atomic_load(&cancels) < 1) {
        (void)poll(NULL, 0, 1); /* bounded only by the test's time limit */
    }
    rpc_call_finish(rpc);
    assert_int_equal(atomic_load(&cancels), 1);
    (void)close(fd);
}

static void stream_is_notified_when_its_queue_drains(void **state)
{
    static uint8_t bytes[5 << 18]; /* above the low watermark even after one window is sent */
    struct peer *peer = peer_new_options(peer_connect_tcp(port), true, 65535);
    struct peer_call *call = peer_start(peer, "/t.T/Stream", NULL);
    struct rpc_call *rpc = wait_held(peer);

    (void)state;
    /* The peer reads only in peer_turn(). Until then, at most one 64 KiB window is sent. */
    for (unsigned i = 0; i < 4; i++) {
        rpc_call_send_bytes(rpc, (struct rpc_bytes){bytes, sizeof(bytes)});
    }
    assert_int_equal(atomic_load(&writables), 0);
    PEER_WAIT(peer, atomic_load(&writables) == 1);
    assert_in_range(rpc_call_queued_bytes(rpc), 0, 1 << 20);
    rpc_call_finish(rpc);
    assert_status(peer, call, ALX_OK);
    assert_int_equal(call->data.length_bytes, 4 * (5 + sizeof(bytes)));
    peer_free(peer);
}

/* --- Flow control --- */

static void manual_window_is_credited_only_by_the_handler(void **state)
{
    static uint8_t bytes[MESSAGE_MAX];
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Manual", NULL);
    struct rpc_call *rpc = wait_held(peer);

    (void)state;
    for (unsigned i = 0; i < 200; i++) {
        peer_message(peer, call, bytes, sizeof(bytes), i == 199);
    }
    /* The stream's 65,536-byte window fills up without blocking other streams. */
    PEER_WAIT(peer, atomic_load(&messages) == 65);
    assert_status(peer, peer_unary(peer, "/t.T/Echo", "x"), ALX_OK);
    assert_int_equal(atomic_load(&messages), 65);
    rpc_call_consume(rpc, 65 * MESSAGE_MAX);
    PEER_WAIT(peer, atomic_load(&messages) == 130);
    rpc_call_consume(rpc, 65 * MESSAGE_MAX);
    PEER_WAIT(peer, atomic_load(&messages) == 195);
    rpc_call_consume(rpc, 65 * MESSAGE_MAX);
    PEER_WAIT(peer, atomic_load(&messages) == 200);
    rpc_call_finish(rpc);
    assert_status(peer, call, ALX_OK);
    peer_free(peer);
}

static void bidirectional_streams_echo(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_start(peer, "/t.T/Bidi", NULL);

    (void)state;
    for (unsigned i = 1; i <= 50; i++) {
        peer_message(peer, call, "ping", 4, false);
        PEER_WAIT(peer, call->data.length_bytes == i * 9);
    }
    peer_body(peer, call, "", 0, true);
    assert_status(peer, call, ALX_OK);
    peer_free(peer);
}

/* --- The server --- */

static void connections_over_the_limit_are_closed(void **state)
{
    struct peer *first, *second;
    int fd;

    (void)state;
    start((struct rpc_server_options){.connections_max = 2});
    first = peer_new(port);
    second = peer_new(port);
    assert_status(first, peer_unary(first, "/t.T/Echo", "x"), ALX_OK);
    assert_status(second, peer_unary(second, "/t.T/Echo", "x"), ALX_OK);
    fd = peer_connect_tcp(port);
    wait_lost(fd);
    (void)close(fd);
    peer_free(second);
    /* The slot is free once the server notices the close. */
    for (bool served = false; !served;) {
        struct peer *third = peer_new(port);
        struct peer_call *call = peer_unary(third, "/t.T/Echo", "x");

        PEER_WAIT(third, call->closed || third->lost);
        served = call->grpc_status == ALX_OK;
        peer_free(third);
    }
    peer_free(first);
    (void)teardown(NULL);
}

static void keepalive_drops_only_peers_that_ignore_pings(void **state)
{
    struct peer *alive, *dead;

    (void)state;
    start((struct rpc_server_options){.keepalive_ms = 40, .keepalive_timeout_ms = PEER_WAIT_MS});
    alive = peer_new(port);
    PEER_WAIT(alive, alive->pings >= 3);
    assert_status(alive, peer_unary(alive, "/t.T/Echo", "x"), ALX_OK);
    peer_free(alive);
    (void)teardown(NULL);
    /* The timeout is long enough for this thread to read the ping before the connection closes. */
    start((struct rpc_server_options){.keepalive_ms = 40, .keepalive_timeout_ms = 1000});
    dead = peer_new_options(peer_connect_tcp(port), false, 65536);
    PEER_WAIT(dead, dead->lost);
    assert_in_range(dead->pings, 1, 100);
    peer_free(dead);
    (void)teardown(NULL);
}

static void unavailable_server_refuses_all_but_exempt_methods(void **state)
{
    static const char *const except[] = {"/t.T/Echo", NULL};
    struct peer *peer = peer_new(port);
    struct peer_call *call;

    (void)state;
    rpc_server_set_unavailable(server, "starting: 42 %", except);
    call = peer_unary(peer, "/t.T/Other", "x");
    assert_status(peer, call, ALX_UNAVAILABLE);
    assert_string_equal(call->grpc_message, "starting: 42 %");
    assert_status(peer, peer_unary(peer, "/t.T/Echo", "x"), ALX_OK);
    rpc_server_set_unavailable(server, NULL, NULL);
    assert_status(peer, peer_unary(peer, "/t.T/Other", "x"), ALX_OK);
    peer_free(peer);
}

struct stopper {
    pthread_t thread;
    uint32_t grace_ms;
    _Atomic bool stopped;
};

static void *stop(void *argument)
{
    struct stopper *stopper = argument;

    rpc_server_stop(server, stopper->grace_ms);
    atomic_store(&stopper->stopped, true);
    return NULL;
}

static void stopping_lets_running_calls_end(void **state)
{
    struct stopper stopper = {.grace_ms = PEER_WAIT_MS};
    struct peer *peer = peer_new(port);
    struct peer_call *call = peer_unary(peer, "/t.T/Hold", "x");
    struct rpc_call *rpc = wait_held(peer);

    (void)state;
    assert_int_equal(pthread_create(&stopper.thread, NULL, stop, &stopper), 0);
    PEER_WAIT(peer, peer->goaways == 1);
    assert_false(atomic_load(&stopper.stopped));
    rpc_call_reply_bytes(rpc, (struct rpc_bytes){(const uint8_t *)"done", 4});
    assert_status(peer, call, ALX_OK);
    assert_message(call, "done");
    PEER_WAIT(peer, peer->lost);
    (void)pthread_join(stopper.thread, NULL);
    assert_int_equal(atomic_load(&cancels), 0);
    peer_free(peer);
}

static void stopping_cancels_calls_after_the_grace_period(void **state)
{
    struct stopper stopper = {.grace_ms = 10};
    struct peer *peer = peer_new(port);
    struct rpc_call *rpc;

    (void)state;
    (void)peer_unary(peer, "/t.T/Hold", "x");
    rpc = wait_held(peer);
    assert_int_equal(pthread_create(&stopper.thread, NULL, stop, &stopper), 0);
    PEER_WAIT(peer, atomic_load(&cancels) == 1);
    assert_false(atomic_load(&stopper.stopped)); /* the handler has not finished */
    rpc_call_finish(rpc);
    (void)pthread_join(stopper.thread, NULL);
    PEER_WAIT(peer, peer->lost);
    peer_free(peer);
}

static void port_in_use_is_reported(void **state)
{
    struct rpc_address address = {.host = "127.0.0.1", .port = port};
    char expected[128];
    struct alx_error err;

    (void)state;
    assert_int_equal(rpc_server_listen(server, &address, NULL, &err), ALX_ALREADY_EXISTS);
    (void)snprintf(expected, sizeof(expected), "port %u on 127.0.0.1 is in use", port);
    assert_memory_equal(err.message, expected, strlen(expected));
    address = (struct rpc_address){.host = "no.such.host.invalid", .port = 1};
    assert_int_equal(rpc_server_listen(server, &address, NULL, &err), ALX_INVALID_ARGUMENT);
}

static void only_a_stale_socket_file_is_replaced(void **state)
{
    char dir[] = "/tmp/alx-test-XXXXXX";
    char path[64];
    struct rpc_address address = {.unix_path = path};
    struct sockaddr_un stale = {.sun_family = AF_UNIX};
    struct stat stat_buf;
    struct peer *peer;
    struct alx_error err;
    int fd;

    (void)state;
    assert_non_null(mkdtemp(dir));
    (void)snprintf(path, sizeof(path), "%s/socket", dir);
    (void)snprintf(stale.sun_path, sizeof(stale.sun_path), "%s", path);
    fd = socket(AF_UNIX, SOCK_STREAM, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&stale, sizeof(stale)), 0);
    (void)close(fd); /* the file stays */
    assert_int_equal(rpc_server_listen(server, &address, NULL, &err), ALX_OK);
    assert_int_equal(stat(path, &stat_buf), 0);
    assert_int_equal(stat_buf.st_mode & 0777, 0777);
    assert_int_equal(rpc_server_listen(server, &address, NULL, &err), ALX_ALREADY_EXISTS);
    peer = peer_new_options(peer_connect_unix(path), true, 1u << 20);
    assert_status(peer, peer_unary(peer, "/t.T/Echo", "x"), ALX_OK);
    peer_free(peer);
    rpc_server_stop(server, 0);
    assert_int_not_equal(stat(path, &stat_buf), 0); /* removed */
    fd = open(path, O_CREAT | O_WRONLY, 0600);
    assert_true(fd >= 0);
    (void)close(fd);
    (void)teardown(NULL);
    (void)setup(NULL);
    assert_int_equal(rpc_server_listen(server, &address, NULL, &err), ALX_ALREADY_EXISTS);
    (void)unlink(path);
    (void)rmdir(dir);
}

/* A peer floods the server and never reads. Its cost is bounded, and other peers are served. */
static void peer_that_does_not_read_does_not_affect_others(void **state)
{
    struct peer *deaf = peer_new(port);
    struct peer *good = peer_new(port);
    uint8_t *flood = calloc(1, 1 << 16);

    (void)state;
    assert_non_null(flood);
    deaf->deaf = true;
    for (unsigned i = 0; i < PEER_CALLS_MAX; i++) {
        (void)peer_start(deaf, "/t.T/Nope", NULL);
    }
    peer_turn(deaf, 0);
    assert_status(good, peer_unary(good, "/t.T/Echo", "x"), ALX_OK);
    peer_free(deaf);
    assert_status(good, peer_unary(good, "/t.T/Echo", "x"), ALX_OK);
    peer_free(good);
    free(flood);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_unary_call_is_answered),
        TEST(many_calls_at_once_are_all_answered),
        TEST(a_burst_of_any_length_is_answered),
        TEST(first_replies_of_a_burst_do_not_wait_for_the_last),
        TEST(an_unknown_path_is_unimplemented),
        TEST(non_grpc_request_gets_an_http_status),
        TEST(the_authority_may_be_the_path_of_a_socket),
        TEST(a_request_without_a_path_is_refused),
        TEST(compressed_requests_are_unimplemented),
        TEST(a_message_at_the_limit_passes_and_one_over_it_does_not),
        TEST(truncated_message_is_refused),
        TEST(a_unary_call_needs_exactly_one_message),
        TEST(request_bytes_may_come_one_by_one),
        TEST(a_header_list_over_the_limit_is_refused),
        TEST(unfinished_messages_of_a_connection_are_bounded),
        TEST(messages_that_were_delivered_are_not_held),
        TEST(a_peer_that_speaks_no_http2_is_dropped),
        TEST(truncated_preface_does_not_affect_other_peers),
        TEST(early_reply_is_followed_by_a_reset_with_no_error),
        TEST(deadline_ends_the_call_and_notifies_its_handler),
        TEST(a_malformed_deadline_is_an_invalid_argument),
        TEST(a_reset_cancels_once_and_the_handler_still_finishes),
        TEST(lost_connection_cancels_open_calls_after_a_reset),
        TEST(a_lost_connection_cancels_calls_of_other_threads),
        TEST(messages_of_another_thread_come_in_order),
        TEST(file_parts_arrive_whole_and_are_released),
        TEST(memory_parts_arrive_whole_and_are_released),
        TEST(a_file_shorter_than_promised_is_data_loss),
        TEST(parts_are_released_when_the_connection_is_lost),
        TEST(stream_is_notified_when_its_queue_drains),
        TEST(manual_window_is_credited_only_by_the_handler),
        TEST(bidirectional_streams_echo),
        cmocka_unit_test(connections_over_the_limit_are_closed),
        cmocka_unit_test(keepalive_drops_only_peers_that_ignore_pings),
        TEST(unavailable_server_refuses_all_but_exempt_methods),
        TEST(stopping_lets_running_calls_end),
        TEST(stopping_cancels_calls_after_the_grace_period),
        TEST(port_in_use_is_reported),
        TEST(only_a_stale_socket_file_is_replaced),
        TEST(peer_that_does_not_read_does_not_affect_others),
    };

    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
