/* How long a request is retried when it gets only errors. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/http/failing.h"

#define PATIENCE_MS 15000u

static const struct http_request one = {.method = "GET", .url = "http://h/one"};
static const struct http_request two = {.method = "GET", .url = "http://h/two"};

static struct http_failure failure(const struct http_request *request, uint64_t first_ms,
                                   uint64_t now_ms)
{
    return (struct http_failure){
        .request = request, .first_ms = first_ms, .now_ms = now_ms, .patience_ms = PATIENCE_MS};
}

static uint64_t left_ms(struct http_failing *failing, struct http_failure failed)
{
    return http_failing_left_ms(failing, &failed);
}

/* Record one failure fewer than it takes to give up on a host. */
static void fail_at_once(struct http_failing *failing, uint64_t now_ms)
{
    for (unsigned i = 1; i < HTTP_FAILING_TRIES; i++) {
        assert_int_equal(left_ms(failing, failure(&one, now_ms, now_ms)), PATIENCE_MS);
    }
}

static void host_that_fails_all_requests_is_waited_for_once(void **state)
{
    const struct http_request head = {.method = "HEAD", .url = "http://h/one"};
    const struct http_request elsewhere = {.method = "GET", .url = "http://other/one"};
    struct http_failing failing = {0};

    (void)state;
    fail_at_once(&failing, 1000);
    http_failing_served(&failing, &head, 9000);
    http_failing_served(&failing, &elsewhere, 9000);
    assert_int_equal(left_ms(&failing, failure(&one, 1000, 15999)), 1);
    assert_int_equal(left_ms(&failing, failure(&one, 1000, 16000)), 0);
    assert_int_equal(left_ms(&failing, failure(&two, 17000, 17000)), 0);
    assert_int_equal(left_ms(&failing, failure(&elsewhere, 17000, 17000)), PATIENCE_MS);
    http_failing_served(&failing, &one, 18000);
    assert_int_equal(left_ms(&failing, failure(&two, 19000, 19000)), PATIENCE_MS);
}

static void few_long_attempts_do_not_mark_a_host_as_failing(void **state)
{
    struct http_failing failing = {0};
    uint64_t now_ms = 1000;

    (void)state;
    fail_at_once(&failing, 1);
    http_failing_served(&failing, &two, 2);
    for (unsigned i = 1; i < HTTP_FAILING_TRIES; i++, now_ms += PATIENCE_MS) {
        assert_int_equal(left_ms(&failing, failure(&one, 1000, now_ms)), PATIENCE_MS);
    }
    assert_int_equal(left_ms(&failing, failure(&one, 1000, now_ms)), 0);
}

static void old_failures_expire(void **state)
{
    const uint64_t later_ms = 16000 + HTTP_FAILING_KEPT_MS;
    struct http_failing failing = {0};

    (void)state;
    fail_at_once(&failing, 1000);
    assert_int_equal(left_ms(&failing, failure(&one, 1000, 16000)), 0);
    assert_int_equal(left_ms(&failing, failure(&one, later_ms, later_ms)), PATIENCE_MS);
}

static void request_gets_its_full_retry_time_once_while_others_succeed(void **state)
{
    const struct http_failure short_failure = failure(&two, 1000, 2000),
                              last = failure(&one, 1000, 60000);
    struct http_failing failing = {0};

    (void)state;
    for (uint64_t now_ms = 10000; now_ms <= 60000; now_ms += 10000) {
        http_failing_served(&failing, &two, now_ms - 1);
        assert_int_equal(left_ms(&failing, failure(&one, 1000, now_ms)), PATIENCE_MS - 1);
    }
    assert_false(http_failing_end(&failing, &short_failure));
    assert_true(http_failing_end(&failing, &last));
    http_failing_served(&failing, &two, 60001);
    assert_int_equal(left_ms(&failing, failure(&one, 60002, 60002)), 0);
    assert_int_equal(left_ms(&failing, failure(&two, 60002, 60002)), PATIENCE_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(host_that_fails_all_requests_is_waited_for_once),
        cmocka_unit_test(few_long_attempts_do_not_mark_a_host_as_failing),
        cmocka_unit_test(old_failures_expire),
        cmocka_unit_test(request_gets_its_full_retry_time_once_while_others_succeed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
