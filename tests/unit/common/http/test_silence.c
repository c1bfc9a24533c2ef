/* Who is asked while a host is silent. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "common/http/silence.h"

static const struct alx_error why = {.code = ALX_UNAVAILABLE, .message = "h: nothing came"};

static void a_silent_host_is_left_alone_until_it_answers(void **state)
{
    struct http_silence silence = {0};
    struct alx_error err = {0};
    uint64_t now = 16000;

    (void)state;
    assert_true(http_silence_allows_request(&silence, "h", &err));
    assert_true(http_silence_failed(&silence, "h", 1000, now, true, &why));
    assert_false(http_silence_allows_request(&silence, "h", &err));
    assert_int_equal(err.code, ALX_UNAVAILABLE);
    assert_int_equal(err.posix, ALX_ERRNO_UFS_UNAVAILABLE);
    assert_string_equal(err.message, "failed a moment ago: h: nothing came");
    assert_true(http_silence_allows_request(&silence, "other", &err));
    http_silence_answered(&silence, "h", now + 2);
    assert_true(http_silence_allows_request(&silence, "h", &err));
}

static void a_host_that_refuses_is_tried_again_for_a_while(void **state)
{
    struct http_silence silence = {0};
    struct alx_error err = {0};

    (void)state;
    for (uint64_t now = 1000; now < 1000 + HTTP_UNAVAILABLE_MS; now += 100) {
        assert_false(http_silence_failed(&silence, "h", now, now, false, &why));
        assert_true(http_silence_allows_request(&silence, "h", &err));
    }
    assert_true(http_silence_failed(&silence, "h", 1000 + HTTP_UNAVAILABLE_MS,
                                    1000 + HTTP_UNAVAILABLE_MS, false, &why));
    assert_false(http_silence_allows_request(&silence, "h", &err));
    /* Its next time begins anew. */
    http_silence_answered(&silence, "h", 10000);
    assert_false(http_silence_failed(&silence, "h", 20000, 20000, false, &why));
}

static void a_host_that_answers_others_is_there(void **state)
{
    struct http_silence silence = {0};
    struct alx_error err = {0};

    (void)state;
    assert_false(http_silence_heard_since(&silence, "h", 0));
    http_silence_answered(&silence, "h", 2000);
    assert_true(http_silence_heard_since(&silence, "h", 1000));
    assert_false(http_silence_heard_since(&silence, "h", 2000));
    assert_false(http_silence_failed(&silence, "h", 1000, 51000, true, &why));
    assert_true(http_silence_allows_request(&silence, "h", &err));
}

static void a_long_request_that_breaks_is_tried_again(void **state)
{
    struct http_silence silence = {0};

    (void)state;
    assert_false(
        http_silence_failed(&silence, "h", 1000, 1000 + 2 * HTTP_UNAVAILABLE_MS, false, &why));
}

static void hosts_of_long_ago_are_forgotten_unless_they_are_away(void **state)
{
    struct http_silence silence = {0};
    struct alx_error err = {0};
    char name[16];

    (void)state;
    assert_true(http_silence_failed(&silence, "away", 1, 2, true, &why));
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
        cmocka_unit_test(a_silent_host_is_left_alone_until_it_answers),
        cmocka_unit_test(a_host_that_refuses_is_tried_again_for_a_while),
        cmocka_unit_test(a_host_that_answers_others_is_there),
        cmocka_unit_test(a_long_request_that_breaks_is_tried_again),
        cmocka_unit_test(hosts_of_long_ago_are_forgotten_unless_they_are_away),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
