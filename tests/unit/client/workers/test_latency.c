/* Hedge delays, and the choice of a worker by latency. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "client/workers/latency.h"

#define MS 1000000ull
#define MOST (500 * MS)

static void hedge_delay_follows_the_usual_latency(void **state)
{
    struct latency latency = {0};
    uint64_t unknown = latency_hedge_delay_ns(&latency, MOST), quick;

    (void)state;
    assert_in_range(unknown, 1, MOST);
    for (unsigned i = 0; i < 100; i++) {
        latency_answered(&latency, MS, i * MS);
    }
    quick = latency_hedge_delay_ns(&latency, MOST);
    assert_in_range(quick, 10 * MS, unknown - 1); /* has a lower bound: see latency.c */
    for (unsigned i = 0; i < 100; i++) {
        latency_answered(&latency, (i % 2 == 0 ? 50 : 150) * MS, (100 + i) * MS);
    }
    assert_in_range(latency_hedge_delay_ns(&latency, MOST), 150 * MS, MOST);
    latency_answered(&latency, UINT64_MAX / 8, 300 * MS);
    assert_int_equal(latency_hedge_delay_ns(&latency, MOST), MOST);
}

static void slow_or_busy_workers_cost_more_until_samples_expire(void **state)
{
    struct latency slow = {0}, quick = {0};

    (void)state;
    latency_answered(&slow, 20 * MS, 1000 * MS);
    latency_answered(&quick, 2 * MS, 1000 * MS);
    assert_in_range(latency_cost_ns(&quick, 0, 1000 * MS), 1,
                    latency_cost_ns(&slow, 0, 1000 * MS) / 2);
    assert_true(latency_cost_ns(&quick, 20, 1000 * MS) > latency_cost_ns(&slow, 0, 1000 * MS));
    assert_int_equal(latency_cost_ns(&quick, 0, 100000 * MS),
                     latency_cost_ns(&slow, 0, 100000 * MS));
}

static void only_a_share_of_the_requests_is_hedged(void **state)
{
    struct latency_credit credit = {0};
    unsigned hedged = 0;

    (void)state;
    while (latency_credit_take(&credit, 1)) {
        hedged++;
    }
    assert_int_equal(hedged, LATENCY_SPARE);
    for (unsigned i = 0; i < 1000; i++) {
        latency_credit_earn(&credit);
        hedged += latency_credit_take(&credit, 1);
    }
    assert_int_equal(hedged, LATENCY_SPARE + 1000 / LATENCY_SHARE);
    /* Time also earns credit, since the waiting reader may be the only source of requests. */
    assert_false(latency_credit_take(&credit, LATENCY_AGAIN_NS));
    assert_true(latency_credit_take(&credit, LATENCY_AGAIN_NS + 1));
    assert_false(latency_credit_take(&credit, LATENCY_AGAIN_NS + 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hedge_delay_follows_the_usual_latency),
        cmocka_unit_test(slow_or_busy_workers_cost_more_until_samples_expire),
        cmocka_unit_test(only_a_share_of_the_requests_is_hedged),
    };

    return cmocka_run_group_tests_name("pace", tests, NULL, NULL);
}
