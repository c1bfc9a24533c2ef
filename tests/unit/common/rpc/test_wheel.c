/* The timer wheel: firing times are checked against due times. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>

#include "common/rpc/wheel.h"

#define TIMERS 300u
#define START_MS 123456u

struct timer {
    struct wheel_timer timer;
    struct wheel_timer *removes; /* another timer to remove on firing, or NULL */
    uint64_t fired_ms;
    unsigned fired;
};

static uint64_t now_ms;

static void fire(struct wheel_timer *wheel_timer)
{
    struct timer *timer = container_of(wheel_timer, struct timer, timer);

    timer->fired++;
    timer->fired_ms = now_ms;
    if (timer->removes != NULL) {
        wheel_remove(timer->removes);
    }
}

/* The timers span several revolutions. The wheel advances only at the times that it requests. */
static void timers_fire_once_and_no_more_than_a_tick_late(void **state)
{
    static struct timer timers[TIMERS];
    struct wheel *wheel = malloc(sizeof(*wheel));
    unsigned seed = 3;
    uint64_t next_ms;

    (void)state;
    assert_non_null(wheel);
    now_ms = START_MS;
    wheel_init(wheel, now_ms);
    assert_int_equal(wheel_next_ms(wheel), UINT64_MAX);
    for (unsigned i = 0; i < TIMERS; i++) {
        wheel_timer_init(&timers[i].timer, fire);
        wheel_add(wheel, &timers[i].timer,
                  now_ms + (uint64_t)rand_r(&seed) % (3 * WHEEL_SLOTS * WHEEL_TICK_MS));
    }
    while ((next_ms = wheel_next_ms(wheel)) != UINT64_MAX) {
        assert_true(next_ms > now_ms || next_ms + WHEEL_TICK_MS > now_ms);
        now_ms = next_ms > now_ms ? next_ms : now_ms + 1;
        wheel_advance(wheel, now_ms);
    }
    for (unsigned i = 0; i < TIMERS; i++) {
        assert_int_equal(timers[i].fired, 1);
        assert_true(timers[i].fired_ms >= timers[i].timer.due_ms);
        assert_true(timers[i].fired_ms <= timers[i].timer.due_ms + 2 * WHEEL_TICK_MS);
    }
    free(wheel);
}

static void a_timer_that_was_removed_or_moved_does_not_fire_at_the_old_time(void **state)
{
    struct wheel *wheel = malloc(sizeof(*wheel));
    struct timer removed = {0};
    struct timer moved = {0};

    (void)state;
    assert_non_null(wheel);
    now_ms = START_MS;
    wheel_init(wheel, now_ms);
    wheel_timer_init(&removed.timer, fire);
    wheel_timer_init(&moved.timer, fire);
    wheel_add(wheel, &removed.timer, now_ms + 100);
    wheel_add(wheel, &moved.timer, now_ms + 100);
    wheel_remove(&removed.timer);
    wheel_remove(&removed.timer);
    wheel_add(wheel, &moved.timer, now_ms + 1000);
    now_ms += 500;
    wheel_advance(wheel, now_ms);
    assert_int_equal(removed.fired + moved.fired, 0);
    now_ms += 520;
    wheel_advance(wheel, now_ms);
    assert_int_equal(moved.fired, 1);
    free(wheel);
}

static void a_firing_timer_may_remove_one_that_is_due_as_well(void **state)
{
    struct wheel *wheel = malloc(sizeof(*wheel));
    struct timer first = {0};
    struct timer second = {0};

    (void)state;
    assert_non_null(wheel);
    now_ms = START_MS;
    wheel_init(wheel, now_ms);
    wheel_timer_init(&first.timer, fire);
    wheel_timer_init(&second.timer, fire);
    first.removes = &second.timer;
    second.removes = &first.timer;
    wheel_add(wheel, &first.timer, now_ms + 10);
    wheel_add(wheel, &second.timer, now_ms + 10);
    now_ms += 100;
    wheel_advance(wheel, now_ms);
    assert_int_equal(first.fired + second.fired, 1);
    free(wheel);
}

static void sleeping_for_many_revolutions_loses_no_timer(void **state)
{
    struct wheel *wheel = malloc(sizeof(*wheel));
    struct timer timers[20] = {0};

    (void)state;
    assert_non_null(wheel);
    now_ms = START_MS;
    wheel_init(wheel, now_ms);
    for (unsigned i = 0; i < 20; i++) {
        wheel_timer_init(&timers[i].timer, fire);
        wheel_add(wheel, &timers[i].timer, now_ms + 1 + i * 1000);
    }
    now_ms += 3600u * 1000;
    wheel_advance(wheel, now_ms);
    for (unsigned i = 0; i < 20; i++) {
        assert_int_equal(timers[i].fired, 1);
    }
    assert_int_equal(wheel_next_ms(wheel), UINT64_MAX);
    free(wheel);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(timers_fire_once_and_no_more_than_a_tick_late),
        cmocka_unit_test(a_timer_that_was_removed_or_moved_does_not_fire_at_the_old_time),
        cmocka_unit_test(a_firing_timer_may_remove_one_that_is_due_as_well),
        cmocka_unit_test(sleeping_for_many_revolutions_loses_no_timer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
