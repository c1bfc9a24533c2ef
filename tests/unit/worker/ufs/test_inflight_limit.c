#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "worker/ufs/inflight_limit.h"

struct request {
    struct inflight_limit_pass pass;
    struct inflight_limit *inflight_limit;
    unsigned started; /* position in the start order; 0 if not started */
    bool ends;        /* completes immediately */
};

static unsigned started;

static bool begin(struct inflight_limit_pass *pass)
{
    struct request *request = container_of(pass, struct request, pass);

    assert_int_equal(request->started, 0);
    request->started = ++started;
    return !request->ends;
}

static void enter(struct inflight_limit *inflight_limit, struct request *request, uint64_t bytes)
{
    request->pass = (struct inflight_limit_pass){.bytes = bytes, .begin = begin};
    inflight_limit_enter(inflight_limit, &request->pass);
}

static void requests_over_the_limit_wait_in_fifo_order(void **state)
{
    struct request all[6] = {{.started = 0}};
    struct inflight_limit inflight_limit;

    (void)state;
    started = 0;
    inflight_limit_init(&inflight_limit, 100);
    enter(&inflight_limit, &all[0], 60);
    enter(&inflight_limit, &all[1], 40);
    enter(&inflight_limit, &all[2], 50);
    enter(&inflight_limit, &all[3], 1); /* must not overtake the previous request */
    assert_int_equal(started, 2);
    inflight_limit_leave(&inflight_limit, 40);
    assert_int_equal(started, 2);
    inflight_limit_leave(&inflight_limit, 60);
    assert_int_equal(all[2].started, 3);
    assert_int_equal(all[3].started, 4);
    /* A request larger than the limit runs alone. */
    enter(&inflight_limit, &all[4], 1000);
    enter(&inflight_limit, &all[5], 1);
    inflight_limit_leave(&inflight_limit, 50);
    assert_int_equal(started, 4);
    inflight_limit_leave(&inflight_limit, 1);
    assert_int_equal(all[4].started, 5);
    inflight_limit_leave(&inflight_limit, 1000);
    assert_int_equal(all[5].started, 6);
    inflight_limit_leave(&inflight_limit, 1);
    inflight_limit_deinit(&inflight_limit);
}

#define MANY 100000u

static void many_requests_can_complete_immediately(void **state)
{
    struct request *all = calloc(MANY, sizeof(*all)), first = {.started = 0};
    struct inflight_limit inflight_limit;

    (void)state;
    assert_non_null(all);
    started = 0;
    inflight_limit_init(&inflight_limit, 1);
    enter(&inflight_limit, &first, 1);
    for (unsigned i = 0; i < MANY; i++) {
        all[i].ends = true;
        enter(&inflight_limit, &all[i], 1);
    }
    assert_int_equal(started, 1);
    inflight_limit_leave(&inflight_limit, 1);
    assert_int_equal(started, MANY + 1);
    inflight_limit_deinit(&inflight_limit);
    free(all);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_over_the_limit_wait_in_fifo_order),
        cmocka_unit_test(many_requests_can_complete_immediately),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
