#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "worker/ufs/inflight_limit.h"

struct traveller {
    struct inflight_limit_pass pass;
    struct inflight_limit *inflight_limit;
    unsigned begun; /* the how-manieth */
    bool ends;      /* at once */
};

static unsigned begun;

static bool begin(struct inflight_limit_pass *pass)
{
    struct traveller *traveller = container_of(pass, struct traveller, pass);

    assert_int_equal(traveller->begun, 0);
    traveller->begun = ++begun;
    return !traveller->ends;
}

static void enter(struct inflight_limit *inflight_limit, struct traveller *traveller,
                  uint64_t bytes)
{
    traveller->pass = (struct inflight_limit_pass){.bytes = bytes, .begin = begin};
    inflight_limit_enter(inflight_limit, &traveller->pass);
}

static void who_finds_no_room_waits_in_turn(void **state)
{
    struct traveller all[6] = {{.begun = 0}};
    struct inflight_limit inflight_limit;

    (void)state;
    begun = 0;
    inflight_limit_init(&inflight_limit, 100);
    enter(&inflight_limit, &all[0], 60);
    enter(&inflight_limit, &all[1], 40);
    enter(&inflight_limit, &all[2], 50);
    enter(&inflight_limit, &all[3], 1); /* there would be room later than for the one before */
    assert_int_equal(begun, 2);
    inflight_limit_leave(&inflight_limit, 40);
    assert_int_equal(begun, 2);
    inflight_limit_leave(&inflight_limit, 60);
    assert_int_equal(all[2].begun, 3);
    assert_int_equal(all[3].begun, 4);
    /* What never fits goes alone. */
    enter(&inflight_limit, &all[4], 1000);
    enter(&inflight_limit, &all[5], 1);
    inflight_limit_leave(&inflight_limit, 50);
    assert_int_equal(begun, 4);
    inflight_limit_leave(&inflight_limit, 1);
    assert_int_equal(all[4].begun, 5);
    inflight_limit_leave(&inflight_limit, 1000);
    assert_int_equal(all[5].begun, 6);
    inflight_limit_leave(&inflight_limit, 1);
    inflight_limit_deinit(&inflight_limit);
}

#define MANY 100000u

static void thousands_may_end_at_once(void **state)
{
    struct traveller *all = calloc(MANY, sizeof(*all)), first = {.begun = 0};
    struct inflight_limit inflight_limit;

    (void)state;
    assert_non_null(all);
    begun = 0;
    inflight_limit_init(&inflight_limit, 1);
    enter(&inflight_limit, &first, 1);
    for (unsigned i = 0; i < MANY; i++) {
        all[i].ends = true;
        enter(&inflight_limit, &all[i], 1);
    }
    assert_int_equal(begun, 1);
    inflight_limit_leave(&inflight_limit, 1);
    assert_int_equal(begun, MANY + 1);
    inflight_limit_deinit(&inflight_limit);
    free(all);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(who_finds_no_room_waits_in_turn),
        cmocka_unit_test(thousands_may_end_at_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
