#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "worker/ufs/inflight_limit.h"

struct traveller {
    struct flight_pass pass;
    struct flight *flight;
    unsigned begun; /* the how-manieth */
    bool ends;      /* at once */
};

static unsigned begun;

static bool begin(struct flight_pass *pass)
{
    struct traveller *traveller = container_of(pass, struct traveller, pass);

    assert_int_equal(traveller->begun, 0);
    traveller->begun = ++begun;
    return !traveller->ends;
}

static void enter(struct flight *flight, struct traveller *traveller, uint64_t bytes)
{
    traveller->pass = (struct flight_pass){.bytes = bytes, .begin = begin};
    flight_enter(flight, &traveller->pass);
}

static void who_finds_no_room_waits_in_turn(void **state)
{
    struct traveller all[6] = {{.begun = 0}};
    struct flight flight;

    (void)state;
    begun = 0;
    flight_init(&flight, 100);
    enter(&flight, &all[0], 60);
    enter(&flight, &all[1], 40);
    enter(&flight, &all[2], 50);
    enter(&flight, &all[3], 1); /* there would be room later than for the one before */
    assert_int_equal(begun, 2);
    flight_leave(&flight, 40);
    assert_int_equal(begun, 2);
    flight_leave(&flight, 60);
    assert_int_equal(all[2].begun, 3);
    assert_int_equal(all[3].begun, 4);
    /* What never fits goes alone. */
    enter(&flight, &all[4], 1000);
    enter(&flight, &all[5], 1);
    flight_leave(&flight, 50);
    assert_int_equal(begun, 4);
    flight_leave(&flight, 1);
    assert_int_equal(all[4].begun, 5);
    flight_leave(&flight, 1000);
    assert_int_equal(all[5].begun, 6);
    flight_leave(&flight, 1);
    flight_deinit(&flight);
}

#define MANY 100000u

static void thousands_may_end_at_once(void **state)
{
    struct traveller *all = calloc(MANY, sizeof(*all)), first = {.begun = 0};
    struct flight flight;

    (void)state;
    assert_non_null(all);
    begun = 0;
    flight_init(&flight, 1);
    enter(&flight, &first, 1);
    for (unsigned i = 0; i < MANY; i++) {
        all[i].ends = true;
        enter(&flight, &all[i], 1);
    }
    assert_int_equal(begun, 1);
    flight_leave(&flight, 1);
    assert_int_equal(begun, MANY + 1);
    flight_deinit(&flight);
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
