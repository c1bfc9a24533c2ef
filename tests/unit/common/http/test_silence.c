/* Which requests are allowed while a host does not respond. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "common/http/silence.h"

static const struct alx_error cause = {.code = ALX_UNAVAILABLE, .message = "h: nothing came"};

static void requests_to_a_silent_host_fail_fast_until_it_responds(void **state)
{
    struct http_silence silence = {0};
    struct alx_error err = {0};
    uint64_t now = 16000;

    (void)state;
    assert_true(http_silence_allows_request(&silence, "h", &err));
    assert_true(http_silence_failed(&silence, "h", 1000, now, true, &cause));
    assert_false(http_silence_allows_request(&silence, "h", &err));
    assert_int_equal(err.code, ALX_UNAVAILABLE);
    assert_int_equal(err.posix, ALX_ERRNO_UFS_UNAVAILABLE);
    assert_string_equal(err.message, "failed a moment ago: h: nothing came");
    assert_true(http_silence_allows_request(&silence, "other", &err));
    http_silence_answered(&silence, "h", now + 2);
    assert_true(http_silence_allows_request(&silence, "h", &err));
}

static void refusing_host_is_retried_for_a_while(void **state)
{
    struct http_silence silence = {0};
    struct alx_error err = {0};

    (void)state;
    for (uint64_t now = 1000; now < 1000 + HTTP_UNAVAILABLE_MS; now += 100) {
        assert_false(http_silence_failed(&silence, "h", now, now, false, &cause));
        assert_true(http_silence_allows_request(&silence, "h", &err));
    }
    assert_true(http_silence_failed(&silence, "h", 1000 + HTTP_UNAVAILABLE_MS,
                                    1000 + HTTP_UNAVAILABLE_MS, false, &cause));
    assert_false(http_silence_allows_request(&silence, "h", &err));
    /* A response resets the failure period. */
    http_silence_answered(&silence, "h", 10000);
    assert_false(http_silence_failed(&silence, "h", 20000, 20000, false, &cause));
}

static void host_that_responds_to_other_requests_is_available(void **state)
{
    struct http_silence silence = {0};
    struct alx_error err = {0};

    (void)state;
    assert_false(http_silence_heard_since(&silence, "h", 0));
    http_silence_answered(&silence, "h", 2000);
    assert_true(http_silence_heard_since(&silence, "h", 1000));
    assert_false(http_silence_heard_since(&silence, "h", 2000));
    assert_false(http_silence_failed(&silence, "h", 1000, 51000, true, &cause));
    assert_true(http_silence_allows_request(&silence, "h", &err));
}

static void failed_long_request_is_retried(void **state)
{
    struct http_silence silence = {0};

    (void)state;
    assert_false(
        http_silence_failed(&silence, "h", 1000, 1000 + 2 * HTTP_UNAVAILABLE_MS, false, &cause));
}

static void old_hosts_are_evicted_unless_unavailable(void **state)
{
    struct http_silence silence = {0};
    struct alx_error err = {0};
    char name[16];

    (void)state;
    assert_true(http_silence_failed(&silence, "away", 1, 2, true, &cause));
    http_silence_answered(&silence, "h", 3);
    for (unsigned i = 0; i < HTTP_HOSTS_MAX - 1; i++) {
        assert_true(http_silence_heard_since(&silence, "h", 2));
        (void)snprintf(name, sizeof(name), "h%u", i);
        http_silence_answered(&silence, name, 10 + i);
    }
    assert_false(http_silence_heard_since(&silence, "h", 2));
    assert_false(http_silence_allows_request(&silence, "away", &err));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_to_a_silent_host_fail_fast_until_it_responds),
        cmocka_unit_test(refusing_host_is_retried_for_a_while),
        cmocka_unit_test(host_that_responds_to_other_requests_is_available),
        cmocka_unit_test(failed_long_request_is_retried),
        cmocka_unit_test(old_hosts_are_evicted_unless_unavailable),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
