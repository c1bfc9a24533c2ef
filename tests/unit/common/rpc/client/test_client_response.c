/* Mapping of headers, trailers and resets to errors. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <string.h>

#include "common/rpc/client/client_response.h"

static void add_header(struct rpc_response *response, const char *name, const char *value,
                       struct alx_error *err)
{
    rpc_response_header(response, (const uint8_t *)name, strlen(name), (const uint8_t *)value,
                        strlen(value), err);
}

static struct rpc_response good_response(struct alx_error *err)
{
    struct rpc_response response = {0};

    memset(err, 0, sizeof(*err));
    add_header(&response, ":status", "200", err);
    add_header(&response, "content-type", "application/grpc+proto", err);
    return response;
}

static void status_0_is_ok_and_leaves_no_message(void **state)
{
    struct alx_error err;
    struct rpc_response response = good_response(&err);

    (void)state;
    add_header(&response, "grpc-message", "stale", &err);
    add_header(&response, "grpc-status", "0", &err);
    assert_int_equal(rpc_response_end(&response, &err), ALX_OK);
    assert_string_equal(err.message, "");
}

static void status_and_message_are_accepted_in_any_order(void **state)
{
    struct alx_error err;
    struct rpc_response response = good_response(&err);

    (void)state;
    add_header(&response, "grpc-message", "no%20such%20file %", &err);
    add_header(&response, "grpc-status", "5", &err);
    assert_int_equal(rpc_response_end(&response, &err), ALX_NOT_FOUND);
    assert_string_equal(err.message, "no such file %");
    response = good_response(&err);
    add_header(&response, "grpc-status", "9", &err);
    add_header(&response, "grpc-message", "x", &err);
    assert_int_equal(rpc_response_end(&response, &err), ALX_FAILED_PRECONDITION);
    assert_string_equal(err.message, "x");
}

static void only_file_system_errnos_are_accepted(void **state)
{
    struct alx_error err;
    struct rpc_response response = good_response(&err);

    (void)state;
    add_header(&response, "alluxd-errno", "18", &err); /* EXDEV */
    add_header(&response, "grpc-status", "3", &err);
    assert_int_equal(rpc_response_end(&response, &err), ALX_INVALID_ARGUMENT);
    assert_int_equal(alx_error_errno(&err), EXDEV);
    response = good_response(&err);
    add_header(&response, "grpc-status", "3", &err);
    add_header(&response, "alluxd-errno", "11", &err); /* EAGAIN: internal to the server */
    assert_int_equal(rpc_response_end(&response, &err), ALX_INVALID_ARGUMENT);
    assert_int_equal(alx_error_errno(&err), EINVAL);
}

static void long_message_is_truncated(void **state)
{
    struct alx_error err;
    struct rpc_response response = good_response(&err);
    char text[2 * ALX_ERROR_MESSAGE_MAX];

    (void)state;
    memset(text, 'a', sizeof(text));
    text[sizeof(text) - 1] = '\0';
    add_header(&response, "grpc-status", "13", &err);
    add_header(&response, "grpc-message", text, &err);
    assert_int_equal(rpc_response_end(&response, &err), ALX_INTERNAL);
    assert_int_equal(strlen(err.message), ALX_ERROR_MESSAGE_MAX - 1);
}

static void unknown_status_numbers_are_unknown(void **state)
{
    const char *texts[] = {"17", "-1", "", "5x", "99999999999"};

    (void)state;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        struct alx_error err;
        struct rpc_response response = good_response(&err);

        add_header(&response, "grpc-status", texts[i], &err);
        assert_int_equal(rpc_response_end(&response, &err), ALX_UNKNOWN);
    }
}

static void plain_http_is_translated(void **state)
{
    static const struct {
        const char *status;
        enum alx_code code;
    } cases[] = {
        {"400", ALX_INTERNAL},      {"401", ALX_UNAUTHENTICATED}, {"403", ALX_PERMISSION_DENIED},
        {"404", ALX_UNIMPLEMENTED}, {"429", ALX_UNAVAILABLE},     {"503", ALX_UNAVAILABLE},
        {"500", ALX_UNKNOWN},       {"20", ALX_UNKNOWN},          {"2xx", ALX_UNKNOWN}};

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct rpc_response response = {0};
        struct alx_error err = {0};

        add_header(&response, ":status", cases[i].status, &err);
        add_header(&response, "content-type", "text/html", &err);
        assert_int_equal(rpc_response_end(&response, &err), cases[i].code);
        assert_true(err.message[0] != '\0');
    }
}

static void response_without_status_is_unknown(void **state)
{
    struct alx_error err;
    struct rpc_response response = good_response(&err);

    (void)state;
    assert_int_equal(rpc_response_end(&response, &err), ALX_UNKNOWN);
    response.grpc_content = false;
    assert_int_equal(rpc_response_end(&response, &err), ALX_UNKNOWN);
    response = (struct rpc_response){0};
    assert_int_equal(rpc_response_end(&response, &err), ALX_UNKNOWN);
}

static void resets_are_translated(void **state)
{
    static const struct {
        uint32_t h2;
        enum alx_code code;
    } cases[] = {{0, ALX_UNAVAILABLE},        {1, ALX_INTERNAL},  {2, ALX_INTERNAL},
                 {7, ALX_UNAVAILABLE},        {8, ALX_CANCELLED}, {11, ALX_RESOURCE_EXHAUSTED},
                 {12, ALX_PERMISSION_DENIED}, {99, ALX_INTERNAL}};

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct alx_error err;
        struct rpc_response response = good_response(&err);

        assert_int_equal(rpc_response_reset(&response, cases[i].h2, &err), cases[i].code);
    }
}

static void status_survives_a_reset_with_no_error(void **state)
{
    struct alx_error err;
    struct rpc_response response = good_response(&err);

    (void)state;
    add_header(&response, "grpc-status", "6", &err);
    assert_int_equal(rpc_response_reset(&response, 0, &err), ALX_ALREADY_EXISTS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(status_0_is_ok_and_leaves_no_message),
        cmocka_unit_test(status_and_message_are_accepted_in_any_order),
        cmocka_unit_test(only_file_system_errnos_are_accepted),
        cmocka_unit_test(long_message_is_truncated),
        cmocka_unit_test(unknown_status_numbers_are_unknown),
        cmocka_unit_test(plain_http_is_translated),
        cmocka_unit_test(response_without_status_is_unknown),
        cmocka_unit_test(resets_are_translated),
        cmocka_unit_test(status_survives_a_reset_with_no_error),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
