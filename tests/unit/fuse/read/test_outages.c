/* How long reads wait for an unavailable UFS. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "fuse/read/outages.h"

#define WAIT_MS 60000u

static uint64_t fail_at(struct outages *outages, int64_t mount_id, uint64_t now_ms)
{
    const struct outage_failure failure = {
        .mount_id = mount_id, .now_ms = now_ms, .wait_ms = WAIT_MS};

    return outages_record(outages, &failure);
}

static void an_outage_is_waited_for_once(void **state)
{
    struct outages outages = {.lock = PTHREAD_MUTEX_INITIALIZER};

    (void)state;
    for (uint64_t now_ms = 1000; now_ms < 10 * WAIT_MS; now_ms += WAIT_MS) {
        assert_int_equal(fail_at(&outages, 1, now_ms), 1000 + WAIT_MS);
    }
}

static void a_success_or_a_quiet_time_ends_an_outage(void **state)
{
    struct outages outages = {.lock = PTHREAD_MUTEX_INITIALIZER};

    (void)state;
    (void)fail_at(&outages, 1, 1000);
    outages_end(&outages, 2);
    assert_int_equal(fail_at(&outages, 1, 2000), 1000 + WAIT_MS);
    outages_end(&outages, 1);
    assert_int_equal(fail_at(&outages, 1, 3000), 3000 + WAIT_MS);
    assert_int_equal(fail_at(&outages, 1, 3001 + WAIT_MS), 3001 + 2 * WAIT_MS);
}

static void each_ufs_has_its_own_outage(void **state)
{
    struct outages outages = {.lock = PTHREAD_MUTEX_INITIALIZER};

    (void)state;
    for (unsigned id = 1; id <= 2 * OUTAGES_MAX; id++) {
        assert_int_equal(fail_at(&outages, id, 2000 + id), 2000 + id + WAIT_MS);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_outage_is_waited_for_once),
        cmocka_unit_test(a_success_or_a_quiet_time_ends_an_outage),
        cmocka_unit_test(each_ufs_has_its_own_outage),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
