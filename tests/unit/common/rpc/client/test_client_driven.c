/* Channels of the RPC client whose I/O runs on the calling thread. */
#include "client_fixture.h"

/* --- Calls --- */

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

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(caller_driven_calls_carry_the_user_and_the_whole_reply),
        TEST(caller_driven_call_can_be_polled_and_cancelled),
        TEST(caller_driven_wait_times_out_after_the_thread_slept),
        TEST(caller_driven_calls_survive_a_server_restart),
        TEST(concurrent_caller_driven_calls_survive_restarts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
