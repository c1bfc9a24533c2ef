/* The RPC client: lifetimes, threads, and the guarantee that every call completes exactly once. */
#include "client_fixture.h"

/* --- Calls --- */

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
        TEST(bad_addresses_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
