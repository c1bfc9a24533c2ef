#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/clock.h"
#include "common/base/cond.h"

#define LONG_MS 60000u

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static bool signalled;

static uint64_t now_ns(void)
{
    return clock_mono_ns(clock_real());
}

static void *send_signal(void *context)
{
    (void)pthread_mutex_lock(&lock);
    signalled = true;
    (void)pthread_cond_signal(&changed);
    (void)pthread_mutex_unlock(&lock);
    return context;
}

/* Wait up to @ms for another thread's signal. Return false on timeout. */
static bool wait_for_signal(uint64_t ms)
{
    pthread_t signaller;
    bool in_time = true;

    signalled = false;
    (void)pthread_mutex_lock(&lock);
    assert_int_equal(pthread_create(&signaller, NULL, send_signal, NULL), 0);
    while (!signalled && in_time) {
        in_time = cond_wait_ms(&changed, &lock, ms);
    }
    (void)pthread_mutex_unlock(&lock);
    assert_int_equal(pthread_join(signaller, NULL), 0);
    return in_time;
}

static void wait_times_out_without_a_signal(void **state)
{
    static const uint64_t times_ms[] = {0, 1, 20};

    (void)state;
    (void)pthread_mutex_lock(&lock);
    for (size_t i = 0; i < sizeof(times_ms) / sizeof(times_ms[0]); i++) {
        uint64_t end_ns = now_ns() + times_ms[i] * 1000000u;

        while (cond_wait_ms(&changed, &lock, times_ms[i])) {
            end_ns = now_ns() + times_ms[i] * 1000000u; /* spurious wakeup */
        }
        assert_true(now_ns() >= end_ns);
        assert_true(now_ns() < end_ns + LONG_MS * 1000000ull);
    }
    (void)pthread_mutex_unlock(&lock);
}

static void waits_share_one_deadline(void **state)
{
    uint64_t before_ns = now_ns(), end_ns = cond_deadline_ns(20);

    (void)state;
    assert_in_range(end_ns, before_ns + 20000000u, now_ns() + 20000000u);
    (void)pthread_mutex_lock(&lock);
    while (cond_wait_until(&changed, &lock, end_ns)) {
    }
    assert_true(now_ns() >= end_ns);
    assert_false(cond_wait_until(&changed, &lock, end_ns)); /* the deadline has already passed */
    (void)pthread_mutex_unlock(&lock);
}

static void signal_ends_the_wait(void **state)
{
    (void)state;
    assert_true(wait_for_signal(LONG_MS));
}

static void huge_timeouts_do_not_overflow(void **state)
{
    (void)state;
    assert_true(wait_for_signal(UINT64_MAX));
    assert_true(wait_for_signal(UINT64_MAX / 1000000u));
    assert_true(wait_for_signal(INT64_MAX));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(wait_times_out_without_a_signal),
        cmocka_unit_test(waits_share_one_deadline),
        cmocka_unit_test(signal_ends_the_wait),
        cmocka_unit_test(huge_timeouts_do_not_overflow),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
