/* Building blocks of metadata sync: fingerprints, the path cache and the UFS guard. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "common/base/path.h"
#include "master/sync/path_cache.h"
#include "master/ufs/fingerprint.h"
#include "master/ufs/ufs_guard.h"

/* --- Fingerprints --- */

static struct ufs_status status_of(const char *hash)
{
    struct ufs_status status = {.type = UFS_FILE, .length_bytes = 5, .mode = 0644};

    (void)snprintf(status.owner, sizeof(status.owner), "alice");
    (void)snprintf(status.group, sizeof(status.group), "staff");
    (void)snprintf(status.content_hash, sizeof(status.content_hash), "%s", hash);
    return status;
}

static void a_fingerprint_is_written_as_alluxio_does(void **state)
{
    struct ufs_status status = status_of("a:b c");
    char text[FINGERPRINT_BYTES];

    (void)state;
    fingerprint_make(&status, "local", text);
    assert_string_equal(text, "TYPE:FILE UFS:local OWNER:alice GROUP:staff MODE:420 "
                              "CONTENT_HASH:a_b_c ");
    status.type = UFS_DIRECTORY;
    status.owner[0] = '\0';
    fingerprint_make(&status, "s3", text);
    assert_string_equal(text, "TYPE:DIRECTORY UFS:s3 OWNER:_ GROUP:staff MODE:420 ");
}

static enum fingerprint_change compare_statuses(const struct ufs_status *old,
                                                const struct ufs_status *now, const char *ufs_type)
{
    char before[FINGERPRINT_BYTES], after[FINGERPRINT_BYTES];

    fingerprint_make(old, ufs_type, before);
    fingerprint_make(now, ufs_type, after);
    return fingerprint_compare(before, after);
}

static void content_and_metadata_changes_are_distinguished(void **state)
{
    struct ufs_status old = status_of("5-1.0-1.0-7"), now = old;

    (void)state;
    assert_int_equal(compare_statuses(&old, &now, "local"), FINGERPRINT_SAME);
    now.mode = 0600;
    assert_int_equal(compare_statuses(&old, &now, "s3"), FINGERPRINT_METADATA);
    now = status_of("5-1.0-2.0-7"); /* same length and mtime, new ctime: overwritten */
    assert_int_equal(compare_statuses(&old, &now, "local"), FINGERPRINT_CONTENT);
    (void)snprintf(now.owner, sizeof(now.owner), "bob"); /* chown explains the ctime */
    assert_int_equal(compare_statuses(&old, &now, "local"), FINGERPRINT_METADATA);
    assert_int_equal(compare_statuses(&old, &now, "s3"), FINGERPRINT_CONTENT);
    now = status_of("5-2.0-2.0-7");
    now.mode = 0600;
    assert_int_equal(compare_statuses(&old, &now, "local"), FINGERPRINT_CONTENT);
    now = status_of("5-1.0-1.0-7");
    now.type = UFS_DIRECTORY;
    assert_int_equal(compare_statuses(&old, &now, "local"), FINGERPRINT_CONTENT);
    assert_int_equal(fingerprint_compare("", "TYPE:FILE "), FINGERPRINT_CONTENT);
}

static void a_local_fingerprint_contains_the_ctime(void **state)
{
    struct ufs_status status = status_of("5-1.1f-a.3b9ac9ff-7");
    char text[FINGERPRINT_BYTES];

    (void)state;
    fingerprint_make(&status, "local", text);
    assert_int_equal(fingerprint_change_ns(text, 1), 10999999999);
    fingerprint_make(&status, "s3", text);
    assert_int_equal(fingerprint_change_ns(text, 1), 1);
    assert_int_equal(fingerprint_change_ns("", 1), 1);
}

static void the_longest_names_fit(void **state)
{
    char text[FINGERPRINT_BYTES];
    struct ufs_status status = status_of("");

    (void)state;
    memset(status.owner, 'o', sizeof(status.owner) - 1);
    memset(status.group, 'g', sizeof(status.group) - 1);
    memset(status.content_hash, 'h', sizeof(status.content_hash) - 1);
    fingerprint_make(&status, "averyveryverylongschemename12345", text);
    assert_int_equal(text[strlen(text) - 1], ' ');
    assert_int_equal(text[strlen(text) - 2], 'h');
}

/* --- Path cache --- */

static void the_least_recently_used_path_is_evicted_first(void **state)
{
    struct path_cache *cache = path_cache_new(2);
    struct path_note note = {.mount_id = 1, .self_ms = 5}, out;

    (void)state;
    path_cache_put(cache, "/a", &note);
    path_cache_put(cache, "/b", &note);
    assert_true(path_cache_get(cache, "/a", &out));
    path_cache_put(cache, "/c", &note);
    assert_true(path_cache_get(cache, "/a", &out));
    assert_false(path_cache_get(cache, "/b", &out));
    assert_true(path_cache_get(cache, "/c", &out));
    path_cache_free(cache);
}

static void later_times_are_kept_and_a_new_mount_resets_them(void **state)
{
    struct path_cache *cache = path_cache_new(10);
    struct path_note out;

    (void)state;
    path_cache_put(cache, "/a", &(struct path_note){.mount_id = 1, .self_ms = 5, .children_ms = 9});
    path_cache_put(cache, "/a", &(struct path_note){.mount_id = 1, .self_ms = 7, .children_ms = 3});
    assert_true(path_cache_get(cache, "/a", &out));
    assert_int_equal(out.self_ms, 7);
    assert_int_equal(out.children_ms, 9);
    path_cache_put(cache, "/a", &(struct path_note){.mount_id = 2, .self_ms = 1});
    assert_true(path_cache_get(cache, "/a", &out));
    assert_int_equal(out.mount_id, 2);
    assert_int_equal(out.children_ms, 0);
    path_cache_free(cache);
}

static void invalidating_a_path_drops_ancestors_but_not_descendants(void **state)
{
    struct path_cache *cache = path_cache_new(10);
    struct path_note note = {.mount_id = 1, .self_ms = 1}, out;

    (void)state;
    path_cache_put(cache, "/a", &note);
    path_cache_put(cache, "/a/b", &note);
    path_cache_put(cache, "/a/b/c", &note);
    path_cache_put(cache, "/ab", &note);
    path_cache_forget(cache, "/a/b");
    assert_false(path_cache_get(cache, "/a", &out));
    assert_false(path_cache_get(cache, "/a/b", &out));
    assert_true(path_cache_get(cache, "/a/b/c", &out));
    assert_true(path_cache_get(cache, "/ab", &out));
    path_cache_free(cache);
}

static void a_put_with_a_stale_generation_is_ignored(void **state)
{
    struct path_cache *cache = path_cache_new(10);
    struct path_note note = {.mount_id = 1, .self_ms = 1}, out;
    uint64_t generation = path_cache_generation(cache, "/a/b");

    (void)state;
    path_cache_forget(cache, "/a/b/c"); /* a child was created meanwhile, so /a/b exists */
    path_cache_put_if(cache, "/a/b", &note, generation);
    assert_false(path_cache_get(cache, "/a/b", &out));
    path_cache_put_if(cache, "/a/b", &note, path_cache_generation(cache, "/a/b"));
    assert_true(path_cache_get(cache, "/a/b", &out));
    path_cache_free(cache);
}

static void a_zero_capacity_cache_stores_nothing(void **state)
{
    struct path_cache *cache = path_cache_new(0);
    struct path_note note = {.mount_id = 1}, out;

    (void)state;
    path_cache_put(cache, "/a", &note);
    assert_false(path_cache_get(cache, "/a", &out));
    path_cache_free(cache);
}

/* --- The guard --- */

static bool is_unchanged(struct ufs_guard *guard, uint64_t moment, const char *path)
{
    ufs_guard_lock(guard);
    bool quiet = ufs_guard_unchanged(guard, moment, path);
    ufs_guard_unlock(guard);
    return quiet;
}

static void a_change_touches_ancestors_and_descendants(void **state)
{
    struct ufs_guard *guard = ufs_guard_new();
    struct ufs_change change = {.path = "/a/b", .other = "/x/y"};
    uint64_t moment = ufs_guard_now(guard);

    (void)state;
    for (int ended = 0; ended < 2; ended++) {
        if (ended == 0) {
            ufs_guard_begin(guard, &change);
        } else {
            ufs_guard_end(guard, &change);
        }
        assert_false(is_unchanged(guard, moment, "/a/b"));
        assert_false(is_unchanged(guard, moment, "/a/b/c"));
        assert_false(is_unchanged(guard, moment, "/a"));
        assert_false(is_unchanged(guard, moment, "/x/y/z"));
        assert_true(is_unchanged(guard, moment, "/a/bc"));
        assert_true(is_unchanged(guard, moment, "/b"));
    }
    moment = ufs_guard_now(guard);
    assert_true(is_unchanged(guard, moment, "/a/b")); /* changes that ended earlier do not count */
    ufs_guard_free(guard);
}

static void a_directory_stays_in_place_while_things_change_below_it(void **state)
{
    struct ufs_guard *guard = ufs_guard_new();
    struct ufs_change below = {.path = "/a/b/c"}, above = {.path = "/a", .other = "/x"};
    uint64_t moment = ufs_guard_now(guard);

    (void)state;
    ufs_guard_begin(guard, &below);
    ufs_guard_lock(guard);
    assert_true(ufs_guard_in_place(guard, moment, "/a/b"));
    assert_false(ufs_guard_in_place(guard, moment, "/a/b/c"));
    ufs_guard_unlock(guard);
    ufs_guard_end(guard, &below);
    ufs_guard_begin(guard, &above);
    ufs_guard_copies(guard, &above, true);
    ufs_guard_lock(guard);
    assert_true(ufs_guard_in_place(guard, moment, "/a/d"));
    assert_false(ufs_guard_in_place(guard, moment, "/x/d"));
    assert_false(ufs_guard_unchanged(guard, moment, "/a/d"));
    ufs_guard_unlock(guard);
    ufs_guard_copies(guard, &above, false);
    for (int ended = 0; ended < 2; ended++) {
        ufs_guard_lock(guard);
        assert_false(ufs_guard_in_place(guard, moment, "/a/b"));
        assert_false(ufs_guard_in_place(guard, moment, "/x/b"));
        assert_true(ufs_guard_in_place(guard, moment, "/b"));
        ufs_guard_unlock(guard);
        if (ended == 0) {
            ufs_guard_end(guard, &above);
        }
    }
    ufs_guard_free(guard);
}

static void history_overflow_counts_as_changed(void **state)
{
    struct ufs_guard *guard = ufs_guard_new();
    uint64_t moment = ufs_guard_now(guard);

    (void)state;
    for (int i = 0; i < 70000; i++) {
        struct ufs_change change = {.path = "/elsewhere"};

        ufs_guard_begin(guard, &change);
        ufs_guard_end(guard, &change);
    }
    ufs_guard_lock(guard);
    assert_true(ufs_guard_overflowed(guard, moment));
    assert_false(ufs_guard_unchanged(guard, moment, "/a"));
    assert_false(ufs_guard_all_unchanged(guard, moment));
    assert_true(ufs_guard_all_unchanged(guard, moment + 70000));
    ufs_guard_unlock(guard);
    ufs_guard_free(guard);
}

static void touched_children_match_per_path_checks(void **state)
{
    static const char *const names[] = {"a", "b", "b ", "bc", "c"};
    static const char *const changed[] = {"/d/b",  "/d/b/x/y", "/d/bc", "/d/a",  "/d/bcd", "/d/c/a",
                                          "/d/aa", "/d/ ",     "/d",    "/dd/a", "/a",     "/"};
    static const char *const directories[] = {"/d", "/", "/d/b"};
    bool touched[5];

    (void)state;
    for (size_t i = 0; i < 2 * sizeof(changed) / sizeof(changed[0]); i++) {
        struct ufs_guard *guard = ufs_guard_new();
        struct ufs_change change = {.path = changed[i / 2]};

        ufs_guard_begin(guard, &change);
        if (i % 2 == 1) {
            ufs_guard_end(guard, &change);
        }
        for (size_t at = 0; at < 3; at++) {
            struct ufs_children children = {
                .directory = directories[at], .names = names, .count = 5, .touched = touched};
            bool any = false;

            ufs_guard_lock(guard);
            bool said = ufs_guard_touched(guard, 0, &children);
            ufs_guard_unlock(guard);
            for (size_t name = 0; name < 5; name++) {
                char path[PATH_BUFFER_BYTES];

                assert_true(path_join(directories[at], names[name], path));
                assert_int_equal(touched[name], !is_unchanged(guard, 0, path));
                any |= touched[name];
            }
            assert_int_equal(said, any);
        }
        ufs_guard_free(guard);
    }
}

struct waiter {
    struct ufs_change change;
    bool runs, given_up;
};

static void on_granted(struct ufs_change *change)
{
    container_of(change, struct waiter, change)->runs = true;
}

static bool was_given_up(const struct ufs_change *change)
{
    return container_of(change, struct waiter, change)->given_up;
}

static struct waiter waiter_of(const char *path, const char *other, enum ufs_change_kind kind)
{
    return (struct waiter){.change = {.path = path,
                                      .other = other,
                                      .kind = kind,
                                      .granted = on_granted,
                                      .given_up = was_given_up}};
}

static void conflicting_changes_run_in_order(void **state)
{
    struct ufs_guard *guard = ufs_guard_new();
    struct waiter move = waiter_of("/d/x", "/d/z", UFS_CHANGE_TREE);
    struct waiter rival = waiter_of("/d/y", "/d/z", UFS_CHANGE_TREE);
    struct waiter above = waiter_of("/d", NULL, UFS_CHANGE_TREE);
    struct waiter elsewhere = waiter_of("/d2", NULL, UFS_CHANGE_TREE);
    struct waiter late = waiter_of("/d/w", NULL, UFS_CHANGE_TREE);

    (void)state;
    assert_true(ufs_guard_enter(guard, &move.change));
    assert_false(ufs_guard_enter(guard, &rival.change));
    assert_false(ufs_guard_enter(guard, &above.change));
    assert_true(ufs_guard_enter(guard, &elsewhere.change));
    assert_false(ufs_guard_enter(guard, &late.change)); /* queued behind the waiter for all of /d */
    ufs_guard_end(guard, &elsewhere.change);
    assert_false(rival.runs || above.runs || late.runs);
    ufs_guard_end(guard, &move.change);
    assert_true(rival.runs && !above.runs && !late.runs);
    ufs_guard_end(guard, &rival.change);
    assert_true(above.runs && !late.runs);
    ufs_guard_end(guard, &above.change);
    assert_true(late.runs);
    ufs_guard_end(guard, &late.change);
    ufs_guard_free(guard);
}

static void an_abandoned_waiter_does_not_block_others(void **state)
{
    struct ufs_guard *guard = ufs_guard_new();
    struct waiter dead = waiter_of("/d/f", NULL, UFS_CHANGE_TREE);
    struct waiter move = waiter_of("/new", "/d/f", UFS_CHANGE_TREE);
    struct waiter removal = waiter_of("/new", NULL, UFS_CHANGE_TREE);
    struct waiter late = waiter_of("/d/f", NULL, UFS_CHANGE_TREE);

    (void)state;
    assert_true(ufs_guard_enter(guard, &dead.change));
    assert_false(ufs_guard_enter(guard, &move.change));
    assert_false(ufs_guard_enter(guard, &removal.change));
    ufs_guard_wake_abandoned(guard);
    assert_false(move.runs || removal.runs);
    move.given_up = true;
    ufs_guard_wake_abandoned(guard);
    assert_true(move.runs && !removal.runs);
    ufs_guard_end(guard, &move.change);
    assert_true(removal.runs);
    ufs_guard_end(guard, &removal.change);
    late.given_up = true; /* abandoned before it could wait */
    assert_true(ufs_guard_enter(guard, &late.change));
    ufs_guard_end(guard, &late.change);
    ufs_guard_end(guard, &dead.change);
    ufs_guard_free(guard);
}

static void a_change_without_a_callback_is_refused_instead_of_queued(void **state)
{
    struct ufs_guard *guard = ufs_guard_new();
    struct ufs_change tree = {.path = "/d", .kind = UFS_CHANGE_TREE};
    struct ufs_change below = {.path = "/d/f", .kind = UFS_CHANGE_TREE}, beside = {.path = "/d/f"};
    struct waiter onto = waiter_of("/x", "/d/f", UFS_CHANGE_TREE);

    (void)state;
    assert_true(ufs_guard_enter(guard, &tree));
    assert_false(ufs_guard_enter(guard, &below));
    assert_true(ufs_guard_enter(guard, &beside)); /* this kind of change conflicts with nothing */
    assert_false(ufs_guard_enter(guard, &onto.change));
    ufs_guard_end(guard, &tree);
    assert_true(onto.runs);
    ufs_guard_end(guard, &onto.change);
    assert_true(ufs_guard_enter(guard, &below));
    ufs_guard_end(guard, &below);
    ufs_guard_end(guard, &beside);
    ufs_guard_free(guard);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_fingerprint_is_written_as_alluxio_does),
        cmocka_unit_test(content_and_metadata_changes_are_distinguished),
        cmocka_unit_test(a_local_fingerprint_contains_the_ctime),
        cmocka_unit_test(the_longest_names_fit),
        cmocka_unit_test(the_least_recently_used_path_is_evicted_first),
        cmocka_unit_test(later_times_are_kept_and_a_new_mount_resets_them),
        cmocka_unit_test(invalidating_a_path_drops_ancestors_but_not_descendants),
        cmocka_unit_test(a_put_with_a_stale_generation_is_ignored),
        cmocka_unit_test(a_zero_capacity_cache_stores_nothing),
        cmocka_unit_test(a_change_touches_ancestors_and_descendants),
        cmocka_unit_test(a_directory_stays_in_place_while_things_change_below_it),
        cmocka_unit_test(history_overflow_counts_as_changed),
        cmocka_unit_test(touched_children_match_per_path_checks),
        cmocka_unit_test(conflicting_changes_run_in_order),
        cmocka_unit_test(an_abandoned_waiter_does_not_block_others),
        cmocka_unit_test(a_change_without_a_callback_is_refused_instead_of_queued),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
