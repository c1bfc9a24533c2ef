/* Message framing and the encoding of gRPC header values. */
#include "common/rpc/frame.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <errno.h>
#include <string.h>
#include <cmocka.h>

static size_t put_message(uint8_t *out, const char *text)
{
    rpc_prefix_put(out, strlen(text));
    memcpy(out + RPC_PREFIX_BYTES, text, strlen(text));
    return RPC_PREFIX_BYTES + strlen(text);
}

/* Feed @bytes in two pieces, split at @split, and expect the messages "first", "", "third". */
static void feed_split(const uint8_t *bytes, size_t length, size_t split)
{
    static const char *const expected[] = {"first", "", "third"};
    struct rpc_reader reader = {.max_bytes = 5};
    unsigned count = 0;
    struct alx_error err;

    for (int piece = 0; piece < 2; piece++) {
        const uint8_t *data = piece == 0 ? bytes : bytes + split;
        size_t left = piece == 0 ? split : length - split;

        while (left > 0) {
            struct rpc_bytes message;
            bool ready;

            assert_int_equal(rpc_reader_next(&reader, &data, &left, &message, &ready, &err),
                             ALX_OK);
            if (ready) {
                assert_in_range(count, 0, 2);
                assert_int_equal(message.length_bytes, strlen(expected[count]));
                assert_memory_equal(message.data, expected[count], message.length_bytes);
                count++;
            }
        }
    }
    assert_int_equal(count, 3);
    assert_true(rpc_reader_idle(&reader));
    rpc_reader_deinit(&reader);
}

static void messages_split_at_any_byte_are_reassembled(void **state)
{
    uint8_t bytes[64];
    size_t length = 0;

    (void)state;
    length += put_message(bytes + length, "first");
    length += put_message(bytes + length, "");
    length += put_message(bytes + length, "third");
    for (size_t split = 0; split <= length; split++) {
        feed_split(bytes, length, split);
    }
}

/* Feed @bytes to a new reader with limit @max. Set @out_capacity to the memory that it
 * allocated. */
static enum alx_code feed(const char *bytes, size_t length, size_t max, size_t *out_capacity)
{
    struct rpc_reader reader = {.max_bytes = max};
    const uint8_t *data = (const uint8_t *)bytes;
    struct rpc_bytes message;
    struct alx_error err;
    enum alx_code code;
    bool ready;

    code = rpc_reader_next(&reader, &data, &length, &message, &ready, &err);
    *out_capacity = reader.body.capacity_bytes;
    rpc_reader_deinit(&reader);
    return code;
}

static void a_message_over_the_limit_is_refused_before_its_bytes_come(void **state)
{
    size_t capacity;

    (void)state;
    assert_int_equal(feed("\0\0\0\1\0", 5, 256, &capacity), ALX_OK);
    assert_int_equal(feed("\0\0\0\1\1", 5, 256, &capacity), ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(feed("\0\xff\xff\xff\xff", 5, 256, &capacity), ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(capacity, 0);
}

static void a_compressed_or_unknown_flag_is_refused(void **state)
{
    size_t capacity;

    (void)state;
    assert_int_equal(feed("\1\0\0\0\0", 5, 256, &capacity), ALX_UNIMPLEMENTED);
    assert_int_equal(feed("\2\0\0\0\0", 5, 256, &capacity), ALX_INTERNAL);
}

static void memory_grows_with_received_not_announced_bytes(void **state)
{
    size_t capacity;

    (void)state;
    assert_int_equal(feed("\0\x06\0\0\0x", 6, 100u << 20, &capacity), ALX_OK);
    assert_in_range(capacity, 1, 4096);
}

static void status_texts_survive_encoding(void **state)
{
    char encoded[3 * 64 + 1], decoded[65];
    size_t length;

    (void)state;
    length = rpc_percent_encode("a b%\n\xc3\xa4~", 64, encoded);
    assert_string_equal(encoded, "a b%25%0A%C3%A4~");
    assert_int_equal(rpc_percent_decode(encoded, length, decoded, sizeof(decoded)), 8);
    assert_string_equal(decoded, "a b%\n\xc3\xa4~");
    /* Truncation does not split a two-byte character. */
    assert_int_equal(rpc_percent_encode("ab\xc3\xa4", 3, encoded), 2);
    assert_string_equal(encoded, "ab");
    /* Invalid escapes are kept as they are. */
    assert_int_equal(rpc_percent_decode("%zz%4", 5, decoded, sizeof(decoded)), 5);
    assert_string_equal(decoded, "%zz%4");
    assert_int_equal(rpc_percent_decode("abcdef", 6, decoded, 4), 3);
}

static bool timeout_of(const char *text, uint32_t *out_ms)
{
    return rpc_timeout_parse(text, strlen(text), out_ms);
}

static void timeouts_are_read_in_every_unit(void **state)
{
    static const struct {
        const char *text;
        uint32_t ms;
    } good[] = {{"1H", 3600000},
                {"2M", 120000},
                {"3S", 3000},
                {"4m", 4},
                {"5000u", 5},
                {"6000000n", 6},
                {"1n", 1},
                {"99999999m", 99999999},
                {"99999999H", UINT32_MAX - 1},
                {"99999999S", UINT32_MAX - 1}};
    static const char *const bad[] = {"", "1", "S", "123456789S", "1s", "-1S", "1.5S", " 1S"};
    char text[RPC_TIMEOUT_TEXT_BYTES];
    uint32_t ms;

    (void)state;
    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
        assert_true(timeout_of(good[i].text, &ms));
        assert_int_equal(ms, good[i].ms);
    }
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        assert_false(timeout_of(bad[i], &ms));
    }
    assert_int_equal(rpc_timeout_print(99999999, text), 9);
    assert_string_equal(text, "99999999m");
    (void)rpc_timeout_print(100000001, text);
    assert_string_equal(text, "100001S");
    (void)rpc_timeout_print(UINT32_MAX, text);
    assert_true(timeout_of(text, &ms));
}

static void grpc_http_and_http2_statuses_map_to_codes(void **state)
{
    (void)state;
    assert_int_equal(rpc_code_parse("0", 1), ALX_OK);
    assert_int_equal(rpc_code_parse("16", 2), ALX_UNAUTHENTICATED);
    assert_int_equal(rpc_code_parse("17", 2), ALX_UNKNOWN);
    assert_int_equal(rpc_code_parse("x", 1), ALX_UNKNOWN);
    assert_int_equal(rpc_code_parse("", 0), ALX_UNKNOWN);
    for (int code = 0; code <= ALX_UNAUTHENTICATED; code++) {
        const char *text = rpc_code_text((enum alx_code)code);

        assert_int_equal(rpc_code_parse(text, strlen(text)), code);
    }
    assert_int_equal(rpc_code_from_http(404), ALX_UNIMPLEMENTED);
    assert_int_equal(rpc_code_from_http(503), ALX_UNAVAILABLE);
    assert_int_equal(rpc_code_from_h2(7), ALX_UNAVAILABLE);
    assert_int_equal(rpc_code_from_h2(8), ALX_CANCELLED);
    assert_int_equal(rpc_code_from_h2(11), ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(rpc_code_from_h2(1), ALX_INTERNAL);
}

static void grpc_content_types_are_recognised(void **state)
{
    (void)state;
    assert_true(rpc_content_type_is_grpc("application/grpc", 16));
    assert_true(rpc_content_type_is_grpc("application/grpc+proto", 22));
    assert_false(rpc_content_type_is_grpc("application/grpcx", 17));
    assert_false(rpc_content_type_is_grpc("application/json", 16));
    assert_false(rpc_content_type_is_grpc("", 0));
}

static void only_file_system_errnos_are_transmitted(void **state)
{
    const char *junk[] = {"", "-1", "1x", "9999", "11", "104", " 18"};
    char text[RPC_ERRNO_TEXT_BYTES];
    struct alx_error err = {.code = ALX_INVALID_ARGUMENT, .posix = EXDEV};
    size_t bytes = rpc_errno_print(&err, text);

    (void)state;
    assert_int_equal(rpc_errno_parse(text, bytes), EXDEV);
    err.posix = EINVAL; /* already implied by the code */
    assert_int_equal(rpc_errno_print(&err, text), 0);
    err.posix = ECONNRESET;
    assert_int_equal(rpc_errno_print(&err, text), 0);
    err = (struct alx_error){.code = ALX_UNAVAILABLE, .posix = EIO};
    assert_int_equal(alx_blame_ufs(err.code, &err), ALX_UNAVAILABLE);
    bytes = rpc_errno_print(&err, text);
    err.posix = rpc_errno_parse(text, bytes);
    assert_true(alx_error_is_ufs(&err));
    assert_int_equal(alx_error_errno(&err), EIO);
    err.posix = ALX_ERRNO_UFS_UNAVAILABLE;
    assert_int_equal(alx_blame_ufs(err.code, &err), ALX_UNAVAILABLE);
    bytes = rpc_errno_print(&err, text);
    assert_int_equal(rpc_errno_parse(text, bytes), ALX_ERRNO_UFS_UNAVAILABLE);
    assert_int_equal(alx_error_errno(&err), EIO);
    err.posix = 0;
    assert_int_equal(rpc_errno_print(&err, text), 0);
    for (size_t i = 0; i < sizeof(junk) / sizeof(junk[0]); i++) {
        assert_int_equal(rpc_errno_parse(junk[i], strlen(junk[i])), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(messages_split_at_any_byte_are_reassembled),
        cmocka_unit_test(a_message_over_the_limit_is_refused_before_its_bytes_come),
        cmocka_unit_test(a_compressed_or_unknown_flag_is_refused),
        cmocka_unit_test(memory_grows_with_received_not_announced_bytes),
        cmocka_unit_test(status_texts_survive_encoding),
        cmocka_unit_test(timeouts_are_read_in_every_unit),
        cmocka_unit_test(grpc_http_and_http2_statuses_map_to_codes),
        cmocka_unit_test(grpc_content_types_are_recognised),
        cmocka_unit_test(only_file_system_errnos_are_transmitted),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
