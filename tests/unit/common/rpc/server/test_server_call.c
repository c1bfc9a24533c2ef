/* Calls of the RPC server: termination, file and memory parts, and flow control. */
#include "server_fixture.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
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
    };

    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
