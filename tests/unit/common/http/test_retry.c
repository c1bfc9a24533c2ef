#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/http/retry.h"

static void backoff_doubles_up_to_its_limit_with_jitter(void **state)
{
    const struct http_retry retry = {.first_ms = 100, .most_ms = 1000};
    static const unsigned most_ms[] = {100, 200, 400, 800, 1000, 1000};

    (void)state;
    for (unsigned i = 0; i < sizeof(most_ms) / sizeof(most_ms[0]); i++) {
        uint64_t least = UINT64_MAX, most = 0, wait;

        for (uint32_t random = 0; random < 2000; random++) {
            struct http_retry_state one = {.tries = i + 1, .random = random * 7919};

            assert_true(http_retry_next(&retry, &one, &wait));
            least = wait < least ? wait : least;
            most = wait > most ? wait : most;
        }
        assert_int_equal(most, most_ms[i]);
        assert_int_equal(least, most_ms[i] / 2);
    }
}

static void retries_are_limited_by_count_and_time(void **state)
{
    const struct http_retry three = {.tries_max = 3, .first_ms = 10, .most_ms = 10};
    const struct http_retry second = {.first_ms = 10, .most_ms = 10, .total_ms = 1000};
    uint64_t wait;

    (void)state;
    assert_true(http_retry_next(&three, &(struct http_retry_state){.tries = 2}, &wait));
    assert_false(http_retry_next(&three, &(struct http_retry_state){.tries = 3}, &wait));
    assert_true(
        http_retry_next(&second, &(struct http_retry_state){.tries = 99, .passed_ms = 990}, &wait));
    assert_false(
        http_retry_next(&second, &(struct http_retry_state){.tries = 99, .passed_ms = 996}, &wait));
}

static uint64_t wait_after(const char *retry_after)
{
    const struct http_retry retry = {.first_ms = 10, .most_ms = 10, .total_ms = 100000};
    struct http_retry_state one = {
        .tries = 1, .retry_after = retry_after, .wall_s = 784111777}; /* 1994-11-06 08:49:37 */
    uint64_t wait = 0;

    return http_retry_next(&retry, &one, &wait) ? wait : UINT64_MAX;
}

static void retry_after_extends_the_backoff(void **state)
{
    (void)state;
    assert_int_equal(wait_after("3"), 3000);
    assert_int_equal(wait_after("Sun, 06 Nov 1994 08:49:42 GMT"), 5000);
    assert_int_equal(wait_after("Sun, 06 Nov 1994 08:49:30 GMT"), 10);
    assert_int_equal(wait_after("0"), 10);
    assert_int_equal(wait_after("-5"), 10);
    assert_int_equal(wait_after("soon"), 10);
    assert_int_equal(wait_after(""), 10);
    assert_int_equal(wait_after("101"), UINT64_MAX);
    assert_int_equal(wait_after("99999999999999999999"), UINT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(backoff_doubles_up_to_its_limit_with_jitter),
        cmocka_unit_test(retries_are_limited_by_count_and_time),
        cmocka_unit_test(retry_after_extends_the_backoff),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
