/* The receive side of a stream, with input split in many ways. One thread plays both the connection
 * and the reader. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "common/rpc/client/client_inflow.h"
#include "common/rpc/client/client_internal.h"

#define MESSAGE_MAX (1u << 20)
#define LARGE_BYTES (600u << 10) /* large enough for direct reads from the socket */

struct fixture {
    struct inflow in;
    pthread_mutex_t lock;
    struct rbuf_pool pool;
};

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));

    assert_non_null(fixture);
    (void)pthread_mutex_init(&fixture->lock, NULL);
    (void)pthread_mutex_init(&fixture->pool.lock, NULL);
    (void)pthread_mutex_lock(&fixture->lock);
    inflow_init(&fixture->in, MESSAGE_MAX);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    inflow_deinit(&fixture->in);
    (void)pthread_mutex_unlock(&fixture->lock);
    while (fixture->pool.free != NULL) {
        struct rbuf *buf = fixture->pool.free;

        fixture->pool.free = buf->next;
        free(buf);
    }
    free(fixture);
    return 0;
}

/* Deliver bytes in receive buffers, as the connection does. */
static void deliver(struct fixture *fixture, const uint8_t *data, size_t bytes)
{
    struct alx_error err;

    while (bytes > 0) {
        size_t take = bytes < RBUF_BYTES ? bytes : RBUF_BYTES;
        struct rbuf *buf = rbuf_get(&fixture->pool);

        assert_non_null(buf);
        memcpy(buf->data, data, take);
        assert_int_equal(
            inflow_add(&fixture->in, buf, (struct rpc_bytes){buf->data, take}, true, &err), ALX_OK);
        rbuf_unref(buf);
        data += take;
        bytes -= take;
    }
}

/* Write the prefix and a message with @bytes bytes in field 1. Return the total length. */
static size_t make_message(uint8_t *out, char letter, size_t bytes)
{
    uint8_t *to = out + RPC_PREFIX_BYTES;

    *to++ = 0x0a;
    for (size_t left = bytes;; left >>= 7) {
        *to++ = (uint8_t)((left & 0x7f) | (left > 0x7f ? 0x80 : 0));
        if (left <= 0x7f) {
            break;
        }
    }
    memset(to, letter, bytes);
    to += bytes;
    rpc_prefix_put(out, (size_t)(to - out) - RPC_PREFIX_BYTES);
    return (size_t)(to - out);
}

static bool take(struct fixture *fixture)
{
    struct alx_error err;
    bool done = false;

    assert_int_equal(inflow_take(&fixture->in, &fixture->lock, &done, &err), ALX_OK);
    return done;
}

static void request_message(struct fixture *fixture)
{
    struct alx_error err;

    assert_int_equal(inflow_ask_message(&fixture->in, &err), ALX_OK);
}

static void messages_are_reassembled_however_they_are_split(void **state)
{
    struct fixture *fixture = *state;
    static uint8_t stream[4 * LARGE_BYTES];
    const size_t lengths[] = {0, 1, 300, 9000, LARGE_BYTES, 20000, 5};
    const size_t cuts[] = {1, 4, 5, 8191, 8192, 16384, RBUF_BYTES, sizeof(stream)};

    for (size_t c = 0; c < sizeof(cuts) / sizeof(cuts[0]); c++) {
        size_t bytes = 0, from = 0, got = 0;

        for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
            rpc_prefix_put(stream + bytes, lengths[i]);
            memset(stream + bytes + RPC_PREFIX_BYTES, (int)('a' + i), lengths[i]);
            bytes += RPC_PREFIX_BYTES + lengths[i];
        }
        request_message(fixture);
        while (from < bytes) {
            size_t some = cuts[c] < bytes - from ? cuts[c] : bytes - from;

            deliver(fixture, stream + from, some);
            from += some;
            while (take(fixture)) {
                const struct rpc_bytes *message = &fixture->in.message;

                assert_int_equal(message->length_bytes, lengths[got]);
                for (size_t i = 0; i < message->length_bytes; i += 97) {
                    assert_int_equal(message->data[i], 'a' + got);
                }
                got++;
                request_message(fixture);
            }
        }
        assert_int_equal(got, sizeof(lengths) / sizeof(lengths[0]));
        assert_true(inflow_is_whole(&fixture->in));
    }
}

static void window_is_credited_for_consumed_or_awaited_bytes(void **state)
{
    struct fixture *fixture = *state;
    static uint8_t message[LARGE_BYTES + 16];
    size_t bytes = make_message(message, 'a', LARGE_BYTES);

    deliver(fixture, message, 1000);
    assert_int_equal(inflow_take_credit(&fixture->in), 0); /* nothing has been consumed */
    request_message(fixture);
    assert_false(take(fixture));
    assert_int_equal(inflow_take_credit(&fixture->in), 0);
    inflow_set_waiting(&fixture->in, true);
    assert_int_equal(inflow_take_credit(&fixture->in), 1000); /* otherwise the sender could stall */
    deliver(fixture, message + 1000, bytes - 1001);
    assert_false(inflow_is_enough(&fixture->in));
    assert_int_equal(inflow_take_credit(&fixture->in), bytes - 1001);
    deliver(fixture, message + bytes - 1, 1);
    deliver(fixture, message, 100); /* start of the next message */
    assert_true(inflow_is_enough(&fixture->in));
    inflow_set_waiting(&fixture->in, false);
    assert_true(take(fixture));
    assert_int_equal(inflow_creditable(&fixture->in), 1);
    assert_int_equal(inflow_take_credit(&fixture->in), 1);
    assert_int_equal(inflow_take_credit(&fixture->in), 0);
}

static void large_reads_go_directly_to_the_waiting_reader(void **state)
{
    struct fixture *fixture = *state;
    static uint8_t message[LARGE_BYTES + 16], memory[LARGE_BYTES];
    size_t bytes = make_message(message, 'a', LARGE_BYTES);
    size_t head = bytes - LARGE_BYTES;
    struct bulk_sink sink = {.field = 1, .data = memory, .capacity_bytes = LARGE_BYTES};
    struct alx_error err;
    uint8_t *to = NULL;

    inflow_ask_bytes(&fixture->in, &sink, LARGE_BYTES);
    assert_false(take(fixture));
    assert_int_equal(inflow_direct_bytes(&fixture->in, &to), 0); /* the reader is not waiting yet */
    inflow_set_waiting(&fixture->in, true);
    assert_true(inflow_waits_direct(&fixture->in));
    deliver(fixture, message, head + 10);
    assert_int_equal(inflow_direct_bytes(&fixture->in, &to), LARGE_BYTES - 10);
    assert_ptr_equal(to, memory + 10);
    assert_false(inflow_is_behind(&fixture->in));
    memset(to, 'a', LARGE_BYTES - 10); /* as read(2) would */
    assert_int_equal(
        inflow_add(&fixture->in, NULL, (struct rpc_bytes){to, LARGE_BYTES - 10}, true, &err),
        ALX_OK);
    assert_true(inflow_is_enough(&fixture->in));
    assert_true(inflow_is_behind(&fixture->in));
    assert_int_equal(inflow_take_credit(&fixture->in), bytes);
    inflow_set_waiting(&fixture->in, false);
    assert_true(take(fixture));
    assert_memory_equal(memory, message + head, LARGE_BYTES);

    /* Direct reads do not pay off for a few bytes or for a peer that sends small frames. */
    sink.capacity_bytes = 1000;
    inflow_ask_bytes(&fixture->in, &sink, 1000);
    inflow_set_waiting(&fixture->in, true);
    assert_false(inflow_waits_direct(&fixture->in));
    deliver(fixture, message, head + 1000);
    assert_true(inflow_is_enough(&fixture->in));
    inflow_set_waiting(&fixture->in, false);
    assert_true(take(fixture));
    assert_int_equal(fixture->in.sink.length_bytes, 1000);
    assert_int_equal(inflow_ask_message(&fixture->in, &err), ALX_FAILED_PRECONDITION);
}

static void consumed_buffer_returns_to_the_pool(void **state)
{
    struct fixture *fixture = *state;
    static uint8_t message[20000 + 16], memory[20000];
    struct bulk_sink sink = {.field = 1, .data = memory, .capacity_bytes = sizeof(memory)};

    deliver(fixture, message, make_message(message, 'a', sizeof(memory)));
    assert_int_equal(fixture->pool.free_count, 0);
    inflow_ask_bytes(&fixture->in, &sink, sizeof(memory));
    assert_true(take(fixture));
    assert_int_equal(fixture->pool.free_count, 1);
}

static void reader_may_switch_to_bytes_while_a_message_is_incomplete(void **state)
{
    struct fixture *fixture = *state;
    uint8_t message[64], memory[8];
    size_t bytes = make_message(message, 'a', sizeof(memory));
    struct bulk_sink sink = {.field = 1, .data = memory, .capacity_bytes = sizeof(memory)};

    request_message(fixture);
    deliver(fixture, message, bytes - 1);
    assert_false(take(fixture));
    inflow_ask_bytes(&fixture->in, &sink, sizeof(memory));
    assert_false(take(fixture));
    deliver(fixture, message + bytes - 1, 1);
    assert_true(take(fixture));
    assert_memory_equal(memory, "aaaaaaaa", sizeof(memory));
    assert_true(inflow_is_whole(&fixture->in));
}

static void parse_errors_are_sticky(void **state)
{
    struct fixture *fixture = *state;
    const struct {
        uint8_t prefix[RPC_PREFIX_BYTES];
        enum alx_code code;
    } cases[] = {{{1, 0, 0, 0, 1}, ALX_UNIMPLEMENTED},
                 {{7, 0, 0, 0, 1}, ALX_INTERNAL},
                 {{0, 0, 0x10, 0, 1}, ALX_RESOURCE_EXHAUSTED}}; /* one over the limit */

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint8_t memory[8];
        struct bulk_sink sink = {.field = 1, .data = memory, .capacity_bytes = sizeof(memory)};
        struct alx_error err;
        bool done;

        for (unsigned bytes_first = 0; bytes_first < 2; bytes_first++) {
            inflow_deinit(&fixture->in);
            inflow_init(&fixture->in, MESSAGE_MAX);
            deliver(fixture, cases[i].prefix, RPC_PREFIX_BYTES);
            for (unsigned again = 0; again < 10; again++) {
                if (again % 2 == bytes_first) {
                    request_message(fixture);
                } else {
                    inflow_ask_bytes(&fixture->in, &sink, 1);
                }
                assert_int_equal(inflow_take(&fixture->in, &fixture->lock, &done, &err),
                                 cases[i].code);
                deliver(fixture, (const uint8_t *)"more", 4);
            }
        }
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(messages_are_reassembled_however_they_are_split),
        TEST(window_is_credited_for_consumed_or_awaited_bytes),
        TEST(large_reads_go_directly_to_the_waiting_reader),
        TEST(consumed_buffer_returns_to_the_pool),
        TEST(reader_may_switch_to_bytes_while_a_message_is_incomplete),
        TEST(parse_errors_are_sticky),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
