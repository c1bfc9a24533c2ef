#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/clock.h"

static void the_real_clock_does_not_run_backwards(void **state)
{
    const struct clock *clock = clock_real();
    uint64_t before = clock_mono_ns(clock);

    (void)state;
    for (int i = 0; i < 1000; i++) {
        uint64_t now = clock_mono_ns(clock);

        assert_true(now >= before);
        before = now;
    }
    assert_true(clock_wall_ms(clock) > 1700000000000); /* later than 2023, so the unit is ms */
    assert_true(clock_mono_ms(clock) >= before / 1000000u);
}

static void simulated_clock_moves_only_when_advanced(void **state)
{
    struct sim_clock sim;

    (void)state;
    sim_clock_init(&sim, 5000);
    uint64_t start = clock_mono_ms(&sim.clock);

    assert_int_equal(clock_wall_ms(&sim.clock), 5000);
    assert_int_equal(clock_mono_ms(&sim.clock), start);
    sim_clock_advance_ms(&sim, 86400000);
    assert_int_equal(clock_wall_ms(&sim.clock), 86405000);
    assert_int_equal(clock_mono_ms(&sim.clock), start + 86400000);
}

static void elapsed_time_is_clamped_to_zero(void **state)
{
    (void)state;
    assert_int_equal(clock_elapsed(7, 5), 2);
    assert_int_equal(clock_elapsed(5, 5), 0);
    assert_int_equal(clock_elapsed(5, 7), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_real_clock_does_not_run_backwards),
        cmocka_unit_test(simulated_clock_moves_only_when_advanced),
        cmocka_unit_test(elapsed_time_is_clamped_to_zero),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
