/* When what a store has told of is looked at, and in which portions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "master/sync/ufs_events.h"

#define NAMES_MAX 3u
#define BUSY_MAX_MS 10000u

static int make_news(void **state)
{
    *state = ufs_events_new(NAMES_MAX);
    return *state == NULL ? -1 : 0;
}

static int free_news(void **state)
{
    ufs_events_free(*state);
    return 0;
}

static void changes_of_a_moment_come_together(void **state)
{
    struct ufs_events *news = *state;
    struct ufs_event_batch *change;

    assert_true(ufs_events_add(news, "/d", "a", false, 0));
    assert_true(ufs_events_add(news, "/d", "b", false, 100));
    assert_true(ufs_events_add(news, "/d", "a", false, 150));
    assert_null(ufs_events_take(news, 150 + UFS_EVENTS_SETTLE_MS - 1, BUSY_MAX_MS));
    change = ufs_events_take(news, 150 + UFS_EVENTS_SETTLE_MS, BUSY_MAX_MS);
    assert_non_null(change);
    assert_string_equal(change->path, "/d");
    assert_int_equal(change->name_count, 2);
    assert_string_equal(change->names[0], "a");
    assert_string_equal(change->names[1], "b");
    assert_false(change->whole || change->tree);
    ufs_event_batch_free(change);
    assert_null(ufs_events_take(news, 100000, BUSY_MAX_MS));
}

static void a_file_that_never_rests_is_looked_at_nevertheless(void **state)
{
    struct ufs_events *news = *state;
    struct ufs_event_batch *change = NULL;
    uint64_t now_ms = 0;

    for (; change == NULL; now_ms += 50) {
        assert_in_range(now_ms, 0, UFS_EVENTS_QUIET_MS);
        assert_true(ufs_events_add(news, "/d", "log", false, now_ms));
        change = ufs_events_take(news, now_ms, BUSY_MAX_MS);
    }
    assert_int_equal(change->name_count, 1);
    ufs_event_batch_free(change);
}

static void a_busy_directory_waits_for_quiet_but_not_for_ever(void **state)
{
    struct ufs_events *news = *state;
    struct ufs_event_batch *change = NULL;
    char name[16];
    uint64_t now_ms = 0;

    for (unsigned i = 0; change == NULL; i++, now_ms += 100) {
        assert_in_range(now_ms, 0, BUSY_MAX_MS);
        (void)snprintf(name, sizeof(name), "%u", i);
        assert_true(ufs_events_add(news, "/busy", name, false, now_ms));
        /* The first few names are too few to call it busy. */
        change = i < NAMES_MAX ? NULL : ufs_events_take(news, now_ms, BUSY_MAX_MS);
    }
    assert_int_equal(now_ms - 100, BUSY_MAX_MS);
    assert_true(change->whole);
    ufs_event_batch_free(change);
    for (unsigned i = 0; i <= NAMES_MAX; i++) {
        (void)snprintf(name, sizeof(name), "%u", i);
        assert_true(ufs_events_add(news, "/busy", name, false, now_ms));
    }
    assert_null(ufs_events_take(news, now_ms + UFS_EVENTS_QUIET_MS - 1, BUSY_MAX_MS));
    change = ufs_events_take(news, now_ms + UFS_EVENTS_QUIET_MS, BUSY_MAX_MS);
    assert_non_null(change);
    ufs_event_batch_free(change);
}

static void what_could_not_be_looked_at_comes_again_with_what_is_new(void **state)
{
    struct ufs_events *news = *state;
    struct ufs_event_batch *change;

    assert_true(ufs_events_add(news, "/d", "a", false, 0));
    assert_true(ufs_events_add(news, "/", "tree", true, 0));
    change = ufs_events_take(news, 1000, BUSY_MAX_MS);
    assert_true(ufs_events_add(news, "/d", "b", false, 1000));
    assert_true(ufs_events_put_back(news, change, 1000));
    change = ufs_events_take(news, 1000, BUSY_MAX_MS);
    assert_string_equal(change->path, "/tree");
    assert_true(change->tree);
    assert_true(ufs_events_put_back(news, change, 1001));
    assert_null(ufs_events_take(news, 1000, BUSY_MAX_MS)); /* who took it knows an older time */
    change = ufs_events_take(news, 2001, BUSY_MAX_MS);
    assert_int_equal(change->name_count, 2);
    ufs_event_batch_free(change);
    change = ufs_events_take(news, 2001, BUSY_MAX_MS);
    assert_true(change->tree);
    ufs_event_batch_free(change);
}

static void too_much_is_refused_and_not_kept(void **state)
{
    struct ufs_events *news = *state;
    char path[16];

    for (unsigned i = 0; i < UFS_EVENTS_DIRECTORIES_MAX; i++) {
        (void)snprintf(path, sizeof(path), "/%u", i);
        assert_true(ufs_events_add(news, path, "a", false, 0));
    }
    assert_true(ufs_events_add(news, "/0", "b", false, 0));
    assert_false(ufs_events_add(news, "/one more", "a", false, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(changes_of_a_moment_come_together, make_news, free_news),
        cmocka_unit_test_setup_teardown(a_file_that_never_rests_is_looked_at_nevertheless,
                                        make_news, free_news),
        cmocka_unit_test_setup_teardown(a_busy_directory_waits_for_quiet_but_not_for_ever,
                                        make_news, free_news),
        cmocka_unit_test_setup_teardown(what_could_not_be_looked_at_comes_again_with_what_is_new,
                                        make_news, free_news),
        cmocka_unit_test_setup_teardown(too_much_is_refused_and_not_kept, make_news, free_news),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
