#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/status.h"

static void codes_have_grpc_numbers_and_names(void **state)
{
    (void)state;
    assert_int_equal(ALX_NOT_FOUND, 5);
    assert_int_equal(ALX_UNAUTHENTICATED, 16);
    assert_string_equal(alx_code_name(0), "OK");
    assert_string_equal(alx_code_name(16), "UNAUTHENTICATED");
    assert_string_equal(alx_code_name(17), "UNKNOWN");
    assert_string_equal(alx_code_name(-1), "UNKNOWN");
}

static void failing_fills_the_error_and_returns_the_code(void **state)
{
    struct alx_error err = {.posix = 77};

    (void)state;
    assert_int_equal(alx_fail(&err, ALX_NOT_FOUND, "inode %d", 7), ALX_NOT_FOUND);
    assert_int_equal(err.code, ALX_NOT_FOUND);
    assert_int_equal(alx_error_errno(&err), ENOENT);
    assert_string_equal(err.message, "inode 7");
    assert_int_equal(alx_fail_posix(&err, ALX_FAILED_PRECONDITION, ENOTEMPTY, "full"),
                     ALX_FAILED_PRECONDITION);
    assert_int_equal(alx_error_errno(&err), ENOTEMPTY);
    alx_error_clear(&err);
    assert_int_equal(err.code, ALX_OK);
    assert_int_equal(alx_error_errno(&err), 0);
}

static void error_argument_may_be_null(void **state)
{
    (void)state;
    assert_int_equal(alx_fail(NULL, ALX_ABORTED, "x"), ALX_ABORTED);
    assert_int_equal(alx_fail_posix(NULL, ALX_ABORTED, EIO, "x"), ALX_ABORTED);
    assert_int_equal(alx_from_errno(NULL, ENOENT, "x"), ALX_NOT_FOUND);
}

static void wrapping_prepends_context(void **state)
{
    struct alx_error err;

    (void)state;
    (void)alx_fail_posix(&err, ALX_UNAVAILABLE, ECONNREFUSED, "refused");
    assert_int_equal(alx_wrap(&err, "loading %s", "/a"), ALX_UNAVAILABLE);
    assert_string_equal(err.message, "loading /a: refused");
    assert_int_equal(err.posix, ECONNREFUSED);
}

static void long_messages_are_truncated(void **state)
{
    struct alx_error err;
    char text[2000];

    (void)state;
    memset(text, 'x', sizeof(text) - 1);
    text[sizeof(text) - 1] = '\0';
    (void)alx_fail(&err, ALX_INTERNAL, "%s", text);
    assert_int_equal(strlen(err.message), ALX_ERROR_MESSAGE_MAX - 1);
    for (int i = 0; i < 5; i++) {
        (void)alx_wrap(&err, "again");
        assert_true(strlen(err.message) < ALX_ERROR_MESSAGE_MAX);
    }
    (void)alx_from_errno(&err, EIO, "%s", text);
    assert_int_equal(strlen(err.message), ALX_ERROR_MESSAGE_MAX - 1);
}

static void errnos_keep_their_number_and_get_a_code(void **state)
{
    static const struct {
        int error;
        enum alx_code code;
    } rows[] = {
        {ENOENT, ALX_NOT_FOUND},
        {EEXIST, ALX_ALREADY_EXISTS},
        {EACCES, ALX_PERMISSION_DENIED},
        {ENOTEMPTY, ALX_FAILED_PRECONDITION},
        {ENOSPC, ALX_RESOURCE_EXHAUSTED},
        {EISDIR, ALX_INVALID_ARGUMENT},
        {ETIMEDOUT, ALX_DEADLINE_EXCEEDED},
        {ECONNRESET, ALX_UNAVAILABLE},
        {EOPNOTSUPP, ALX_UNIMPLEMENTED},
        {EDOM, ALX_UNKNOWN},
    };
    struct alx_error err;

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        assert_int_equal(alx_from_errno(&err, rows[i].error, "opening %s", "/x"), rows[i].code);
        assert_int_equal(alx_error_errno(&err), rows[i].error);
        assert_memory_equal(err.message, "opening /x: ", 12);
    }
    assert_int_equal(alx_from_errno(&err, EHOSTDOWN, "connecting"), ALX_UNAVAILABLE);
    assert_false(alx_error_is_ufs(&err));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(codes_have_grpc_numbers_and_names),
        cmocka_unit_test(failing_fills_the_error_and_returns_the_code),
        cmocka_unit_test(error_argument_may_be_null),
        cmocka_unit_test(wrapping_prepends_context),
        cmocka_unit_test(long_messages_are_truncated),
        cmocka_unit_test(errnos_keep_their_number_and_get_a_code),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
