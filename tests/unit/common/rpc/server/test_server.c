/* The RPC server against well-behaved and misbehaving peers: unary calls, limits, startup and
 * shutdown. */
#include "server_fixture.h"

/* --- The service --- */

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
