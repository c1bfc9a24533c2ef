/* The parser that extracts one `bytes` field from a stream of messages. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "common/rpc/client/client_bulk.h"

#define FIELD 1u
#define MESSAGE_MAX 100000u

static void put_message(struct buf *out, const struct buf *body)
{
    uint8_t prefix[RPC_PREFIX_BYTES];

    rpc_prefix_put(prefix, body->length_bytes);
    assert_true(buf_append(out, prefix, sizeof(prefix)));
    assert_true(buf_append(out, body->data, body->length_bytes));
}

static void put_varint(struct buf *out, uint64_t value)
{
    do {
        uint8_t byte = (uint8_t)((value & 0x7f) | (value > 0x7f ? 0x80 : 0));

        assert_true(buf_append(out, &byte, 1));
        value >>= 7;
    } while (value > 0);
}

static void put_bytes(struct buf *out, uint32_t field, size_t bytes, uint8_t seed)
{
    put_varint(out, (uint64_t)field << 3 | 2);
    put_varint(out, bytes);
    for (size_t i = 0; i < bytes; i++) {
        uint8_t byte = (uint8_t)(seed + i);

        assert_true(buf_append(out, &byte, 1));
    }
}

/* Build messages in which the wanted field is between other fields, repeated, empty or absent. */
static void make_stream(struct buf *stream, struct buf *wanted)
{
    for (unsigned i = 0; i < 40; i++) {
        struct buf body = {0};

        if (i % 3 == 0) {
            put_varint(&body, 7 << 3 | 0);
            put_varint(&body, (uint64_t)1 << (i + 20));
        }
        if (i % 4 == 0) {
            put_bytes(&body, 200, i * 3, 9);
            put_varint(&body, 8 << 3 | 1);
            assert_true(buf_append(&body, "12345678", 8));
        }
        for (unsigned n = 0; n < i % 3; n++) {
            size_t bytes = (size_t)i * i * n;

            put_bytes(&body, FIELD, bytes, (uint8_t)i);
            for (size_t k = 0; k < bytes; k++) {
                uint8_t byte = (uint8_t)(i + k);

                assert_true(buf_append(wanted, &byte, 1));
            }
        }
        if (i % 5 == 0) {
            put_varint(&body, 9 << 3 | 5);
            assert_true(buf_append(&body, "1234", 4));
        }
        put_message(stream, &body);
        buf_deinit(&body);
    }
}

/* The output must not depend on the sizes of the input pieces and the sink. */
static void field_is_extracted_however_the_stream_is_split(void **state)
{
    struct buf stream = {0};
    struct buf wanted = {0};
    const size_t pieces[] = {1, 2, 3, 5, 7, 64, 1000, 1000000};
    const size_t sinks[] = {1, 2, 13, 500, 1000000};

    (void)state;
    make_stream(&stream, &wanted);
    for (size_t p = 0; p < sizeof(pieces) / sizeof(pieces[0]); p++) {
        for (size_t s = 0; s < sizeof(sinks) / sizeof(sinks[0]); s++) {
            struct bulk bulk = {.max_bytes = MESSAGE_MAX};
            struct buf got = {0};
            uint8_t *memory = malloc(sinks[s]);
            struct bulk_sink sink = {FIELD, 0, memory, sinks[s], 0};
            struct alx_error err = {0};

            assert_non_null(memory);
            for (size_t at = 0; at < stream.length_bytes; at += pieces[p]) {
                const uint8_t *data = stream.data + at;
                size_t bytes = stream.length_bytes - at;

                bytes = bytes < pieces[p] ? bytes : pieces[p];
                while (bytes > 0) {
                    assert_int_equal(bulk_feed(&bulk, &data, &bytes, &sink, &err), ALX_OK);
                    if (sink.length_bytes == sink.capacity_bytes) {
                        assert_true(buf_append(&got, memory, sink.length_bytes));
                        sink.length_bytes = 0;
                    }
                }
            }
            assert_true(bulk_idle(&bulk));
            assert_true(buf_append(&got, memory, sink.length_bytes));
            assert_int_equal(got.length_bytes, wanted.length_bytes);
            assert_memory_equal(got.data, wanted.data, wanted.length_bytes);
            buf_deinit(&got);
            free(memory);
        }
    }
    buf_deinit(&stream);
    buf_deinit(&wanted);
}

/* Mimic a direct socket read, which stores bytes in the sink before the parser sees them. */
static void bytes_may_be_in_the_sink_already(void **state)
{
    struct buf stream = {0};
    struct buf wanted = {0};
    struct bulk bulk = {.max_bytes = MESSAGE_MAX};
    struct alx_error err = {0};
    size_t at = 0;

    (void)state;
    make_stream(&stream, &wanted);
    uint8_t *memory = malloc(wanted.length_bytes + 1);
    struct bulk_sink sink = {FIELD, 0, memory, wanted.length_bytes + 1, 0};

    assert_non_null(memory);
    while (at < stream.length_bytes) {
        size_t bytes = bulk_direct_bytes(&bulk, &sink);
        const uint8_t *data = stream.data + at;

        if (bytes > 0) {
            memcpy(memory + sink.length_bytes, data, bytes);
            data = memory + sink.length_bytes;
        } else {
            bytes = 1;
        }
        at += bytes;
        assert_int_equal(bulk_feed(&bulk, &data, &bytes, &sink, &err), ALX_OK);
        assert_int_equal(bytes, 0);
    }
    assert_int_equal(sink.length_bytes, wanted.length_bytes);
    assert_memory_equal(memory, wanted.data, wanted.length_bytes);
    free(memory);
    buf_deinit(&stream);
    buf_deinit(&wanted);
}

/* Messages like ReadResponse { chunk(1) { data(1) } }, with other fields at both levels. */
static void inner_field_is_not_confused_with_an_outer_one(void **state)
{
    struct buf stream = {0};
    struct buf wanted = {0};

    (void)state;
    for (unsigned i = 0; i < 20; i++) {
        struct buf inner = {0};
        struct buf outer = {0};
        size_t bytes = i * 37;

        if (i % 3 == 0) {
            put_bytes(&inner, 3, 40, 1);
        }
        put_bytes(&inner, 2, bytes, (uint8_t)i);
        put_varint(&inner, 9 << 3 | 0);
        put_varint(&inner, 123456);
        put_bytes(&outer, 2, 10, 77); /* same field number, outer level */
        put_varint(&outer, 1 << 3 | 2);
        put_varint(&outer, inner.length_bytes);
        assert_true(buf_append(&outer, inner.data, inner.length_bytes));
        put_varint(&outer, 1 << 3 | 2); /* empty: legal */
        put_varint(&outer, 0);
        put_message(&stream, &outer);
        for (size_t k = 0; k < bytes; k++) {
            uint8_t byte = (uint8_t)(i + k);

            assert_true(buf_append(&wanted, &byte, 1));
        }
        buf_deinit(&inner);
        buf_deinit(&outer);
    }
    for (size_t piece = 1; piece < 3000; piece = piece * 3 + 1) {
        struct bulk bulk = {.max_bytes = MESSAGE_MAX};
        uint8_t *memory = malloc(wanted.length_bytes + 1);
        struct bulk_sink sink = {1, 2, memory, wanted.length_bytes + 1, 0};
        struct alx_error err = {0};

        assert_non_null(memory);
        for (size_t at = 0; at < stream.length_bytes; at += piece) {
            const uint8_t *data = stream.data + at;
            size_t bytes = stream.length_bytes - at;

            bytes = bytes < piece ? bytes : piece;
            assert_int_equal(bulk_feed(&bulk, &data, &bytes, &sink, &err), ALX_OK);
            assert_int_equal(bytes, 0);
        }
        assert_true(bulk_idle(&bulk));
        assert_int_equal(sink.length_bytes, wanted.length_bytes);
        assert_memory_equal(memory, wanted.data, wanted.length_bytes);
        free(memory);
    }
    buf_deinit(&stream);
    buf_deinit(&wanted);
}

static enum alx_code feed_all(const uint8_t *data, size_t bytes, uint32_t inner_field)
{
    struct bulk bulk = {.max_bytes = 100};
    uint8_t memory[256];
    struct bulk_sink sink = {FIELD, inner_field, memory, sizeof(memory), 0};
    struct alx_error err = {0};

    return bulk_feed(&bulk, &data, &bytes, &sink, &err);
}

static void malformed_messages_are_refused(void **state)
{
#define CASE(text, result)                                                                         \
    assert_int_equal(feed_all((const uint8_t *)(text), sizeof(text) - 1, 0), result)
    (void)state;
    CASE("\0\0\0\0\x02\x0a\x00", ALX_OK);
    CASE("\0\0\0\0\x00", ALX_OK);
    CASE("\x01\0\0\0\x02\x0a\x00", ALX_UNIMPLEMENTED);
    CASE("\x02\0\0\0\x02\x0a\x00", ALX_INTERNAL);
    CASE("\0\0\0\0\x02\x0a\x01", ALX_INTERNAL); /* longer than the message */
    CASE("\0\0\0\0\x01\x0a", ALX_INTERNAL);     /* no length */
    CASE("\0\0\0\0\x02\x0a\x80", ALX_INTERNAL); /* truncated length */
    CASE("\0\0\0\0\x01\x08", ALX_INTERNAL);     /* no value */
    CASE("\0\0\0\0\x01\x80", ALX_INTERNAL);     /* truncated key */
    CASE("\0\0\0\0\x05\x0d"
         "123",
         ALX_OK); /* incomplete, but valid so far */
    CASE("\0\0\0\0\x04\x0d"
         "123",
         ALX_INTERNAL);                     /* truncated fixed32 */
    CASE("\0\0\0\0\x01\x0b", ALX_INTERNAL); /* group */
    CASE("\0\0\0\0\x0f\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff", ALX_INTERNAL);
    CASE("\0\0\0\0\x64\x0a\x01", ALX_OK);                 /* at the limit */
    CASE("\0\0\0\0\x65\x0a\x01", ALX_RESOURCE_EXHAUSTED); /* one past it */
#undef CASE
#define CASE(text, result)                                                                         \
    assert_int_equal(feed_all((const uint8_t *)(text), sizeof(text) - 1, 1), result)
    CASE("\0\0\0\0\x04\x0a\x02\x0a\x00", ALX_OK);
    CASE("\0\0\0\0\x05\x0a\x02\x0a\x01x", ALX_INTERNAL); /* longer than the inner message */
    CASE("\0\0\0\0\x05\x0a\x01\x0a\x01x", ALX_INTERNAL); /* ends within a field */
    CASE("\0\0\0\0\x04\x0a\x01\x80\x00", ALX_INTERNAL);
#undef CASE
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(field_is_extracted_however_the_stream_is_split),
        cmocka_unit_test(bytes_may_be_in_the_sink_already),
        cmocka_unit_test(inner_field_is_not_confused_with_an_outer_one),
        cmocka_unit_test(malformed_messages_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
