/* Debouncing and batching of UFS change events. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "master/sync/ufs_events.h"

#define NAMES_MAX 3u
#define BUSY_MAX_MS 10000u

static int set_up(void **state)
{
    *state = ufs_events_new(NAMES_MAX);
    return *state == NULL ? -1 : 0;
}

static int tear_down(void **state)
{
    ufs_events_free(*state);
    return 0;
}

static void events_close_in_time_are_batched(void **state)
{
    struct ufs_events *events = *state;
    struct ufs_event_batch *batch;

    assert_true(ufs_events_add(events, "/d", "a", false, 0));
    assert_true(ufs_events_add(events, "/d", "b", false, 100));
    assert_true(ufs_events_add(events, "/d", "a", false, 150));
    assert_null(ufs_events_take(events, 150 + UFS_EVENTS_SETTLE_MS - 1, BUSY_MAX_MS));
    batch = ufs_events_take(events, 150 + UFS_EVENTS_SETTLE_MS, BUSY_MAX_MS);
    assert_non_null(batch);
    assert_string_equal(batch->path, "/d");
    assert_int_equal(batch->names.count, 2);
    assert_string_equal(batch->names.items[0], "a");
    assert_string_equal(batch->names.items[1], "b");
    assert_false(batch->whole || batch->tree);
    ufs_event_batch_free(batch);
    assert_null(ufs_events_take(events, 100000, BUSY_MAX_MS));
}

static void a_constantly_changing_file_is_still_delivered(void **state)
{
    struct ufs_events *events = *state;
    struct ufs_event_batch *batch = NULL;
    uint64_t now_ms = 0;

    for (; batch == NULL; now_ms += 50) {
        assert_in_range(now_ms, 0, UFS_EVENTS_QUIET_MS);
        assert_true(ufs_events_add(events, "/d", "log", false, now_ms));
        batch = ufs_events_take(events, now_ms, BUSY_MAX_MS);
    }
    assert_int_equal(batch->names.count, 1);
    ufs_event_batch_free(batch);
}

static void a_busy_directory_is_debounced_up_to_a_limit(void **state)
{
    struct ufs_events *events = *state;
    struct ufs_event_batch *batch = NULL;
    char name[16];
    uint64_t now_ms = 0;

    for (unsigned i = 0; batch == NULL; i++, now_ms += 100) {
        assert_in_range(now_ms, 0, BUSY_MAX_MS);
        (void)snprintf(name, sizeof(name), "%u", i);
        assert_true(ufs_events_add(events, "/busy", name, false, now_ms));
        /* The first few names are too few to call it busy. */
        batch = i < NAMES_MAX ? NULL : ufs_events_take(events, now_ms, BUSY_MAX_MS);
    }
    assert_int_equal(now_ms - 100, BUSY_MAX_MS);
    assert_true(batch->whole);
    ufs_event_batch_free(batch);
    for (unsigned i = 0; i <= NAMES_MAX; i++) {
        (void)snprintf(name, sizeof(name), "%u", i);
        assert_true(ufs_events_add(events, "/busy", name, false, now_ms));
    }
    assert_null(ufs_events_take(events, now_ms + UFS_EVENTS_QUIET_MS - 1, BUSY_MAX_MS));
    batch = ufs_events_take(events, now_ms + UFS_EVENTS_QUIET_MS, BUSY_MAX_MS);
    assert_non_null(batch);
    ufs_event_batch_free(batch);
}

static void a_requeued_batch_merges_with_new_events(void **state)
{
    struct ufs_events *events = *state;
    struct ufs_event_batch *batch;

    assert_true(ufs_events_add(events, "/d", "a", false, 0));
    assert_true(ufs_events_add(events, "/", "tree", true, 0));
    batch = ufs_events_take(events, 1000, BUSY_MAX_MS);
    assert_true(ufs_events_add(events, "/d", "b", false, 1000));
    assert_true(ufs_events_put_back(events, batch, 1000));
    batch = ufs_events_take(events, 1000, BUSY_MAX_MS);
    assert_string_equal(batch->path, "/tree");
    assert_true(batch->tree);
    assert_true(ufs_events_put_back(events, batch, 1001));
    assert_null(
        ufs_events_take(events, 1000, BUSY_MAX_MS)); /* the caller's clock reading is older */
    batch = ufs_events_take(events, 2001, BUSY_MAX_MS);
    assert_int_equal(batch->names.count, 2);
    ufs_event_batch_free(batch);
    batch = ufs_events_take(events, 2001, BUSY_MAX_MS);
    assert_true(batch->tree);
    ufs_event_batch_free(batch);
}

static void events_beyond_the_directory_limit_are_refused(void **state)
{
    struct ufs_events *events = *state;
    char path[16];

    for (unsigned i = 0; i < UFS_EVENTS_DIRECTORIES_MAX; i++) {
        (void)snprintf(path, sizeof(path), "/%u", i);
        assert_true(ufs_events_add(events, path, "a", false, 0));
    }
    assert_true(ufs_events_add(events, "/0", "b", false, 0));
    assert_false(ufs_events_add(events, "/one more", "a", false, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(events_close_in_time_are_batched, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_constantly_changing_file_is_still_delivered, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_busy_directory_is_debounced_up_to_a_limit, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_requeued_batch_merges_with_new_events, set_up, tear_down),
        cmocka_unit_test_setup_teardown(events_beyond_the_directory_limit_are_refused, set_up,
                                        tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
