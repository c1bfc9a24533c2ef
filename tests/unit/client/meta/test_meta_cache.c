/* The metadata cache, and the conversion of FileInfo to a status. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "client/meta/meta_cache.h"
#include "client/status/file_info.h"

static struct alx_status *make_status(const char *path, bool completed)
{
    Alluxio__Grpc__File__FileInfo info = ALLUXIO__GRPC__FILE__FILE_INFO__INIT;
    struct alx_status *status = NULL;
    struct alx_error err;

    info.path = (char *)(uintptr_t)path;
    info.completed = completed;
    assert_int_equal(file_info_to_status(&info, &status, &err), ALX_OK);
    return status;
}

static void put(struct meta_cache *cache, const char *path)
{
    struct alx_status *status = make_status(path, true);

    meta_cache_put(cache, path, status, UINT64_MAX);
    alx_status_free(status);
}

static enum meta_result look_up(struct meta_cache *cache, const char *path)
{
    struct alx_status *status = NULL;
    enum meta_result result = meta_cache_get(cache, path, &status);

    if (result == META_PRESENT) {
        assert_string_equal(status->path, path);
    }
    alx_status_free(status);
    return result;
}

static void entries_expire(void **state)
{
    struct sim_clock clock;
    struct meta_cache *cache;

    (void)state;
    sim_clock_init(&clock, 0);
    cache = meta_cache_new(10, 1000, &clock.clock);
    put(cache, "/a");
    meta_cache_put_absent(cache, "/b", UINT64_MAX);
    sim_clock_advance_ms(&clock, 999);
    assert_int_equal(look_up(cache, "/a"), META_PRESENT);
    assert_int_equal(look_up(cache, "/b"), META_ABSENT);
    assert_int_equal(look_up(cache, "/c"), META_UNKNOWN);
    sim_clock_advance_ms(&clock, 1);
    assert_int_equal(look_up(cache, "/a"), META_UNKNOWN);
    assert_int_equal(look_up(cache, "/b"), META_UNKNOWN);
    meta_cache_free(cache);
}

static void the_least_recently_used_entry_is_evicted(void **state)
{
    struct sim_clock clock;
    struct meta_cache *cache;

    (void)state;
    sim_clock_init(&clock, 0);
    cache = meta_cache_new(3, 1000, &clock.clock);
    put(cache, "/a");
    put(cache, "/b");
    put(cache, "/c");
    assert_int_equal(look_up(cache, "/a"), META_PRESENT);
    put(cache, "/d");
    assert_int_equal(look_up(cache, "/b"), META_UNKNOWN);
    assert_int_equal(look_up(cache, "/a"), META_PRESENT);
    put(cache, "/a"); /* does not add a second entry */
    assert_int_equal(look_up(cache, "/c"), META_PRESENT);
    assert_int_equal(look_up(cache, "/d"), META_PRESENT);
    meta_cache_free(cache);
}

static void a_change_drops_the_path_its_parent_and_its_subtree(void **state)
{
    struct sim_clock clock;
    struct meta_cache *cache;

    (void)state;
    sim_clock_init(&clock, 0);
    cache = meta_cache_new(100, 1000, &clock.clock);
    put(cache, "/d");
    put(cache, "/d/e");
    put(cache, "/d/e/f");
    put(cache, "/d/ef");
    meta_cache_drop(cache, "/d/e", false);
    assert_int_equal(look_up(cache, "/d"), META_UNKNOWN);
    assert_int_equal(look_up(cache, "/d/e"), META_UNKNOWN);
    assert_int_equal(look_up(cache, "/d/e/f"), META_PRESENT);
    meta_cache_drop(cache, "/d/e", true);
    assert_int_equal(look_up(cache, "/d/e/f"), META_UNKNOWN);
    assert_int_equal(look_up(cache, "/d/ef"), META_PRESENT);
    meta_cache_free(cache);
}

static void a_reply_requested_before_a_change_is_not_cached(void **state)
{
    struct sim_clock clock;
    struct meta_cache *cache;
    struct alx_status *status = make_status("/d/a", true);
    uint64_t requested_ns;

    (void)state;
    sim_clock_init(&clock, 0);
    cache = meta_cache_new(100, 1000, &clock.clock);
    requested_ns = clock_mono_ns(&clock.clock);
    sim_clock_advance_ms(&clock, 1);
    meta_cache_drop(cache, "/d/a", false);
    meta_cache_put(cache, "/d/a", status, requested_ns);
    assert_int_equal(look_up(cache, "/d/a"), META_UNKNOWN);
    meta_cache_put_absent(cache, "/d/a", requested_ns);
    assert_int_equal(look_up(cache, "/d/a"), META_UNKNOWN);
    meta_cache_put_absent(cache, "/e", requested_ns);
    assert_int_equal(look_up(cache, "/e"), META_ABSENT);
    requested_ns = clock_mono_ns(&clock.clock);
    meta_cache_put(cache, "/d/a", status, requested_ns);
    assert_int_equal(look_up(cache, "/d/a"), META_PRESENT);
    sim_clock_advance_ms(&clock, 1);
    meta_cache_drop(cache, "/d", true);
    meta_cache_put(cache, "/d/a", status, requested_ns);
    assert_int_equal(look_up(cache, "/d/a"), META_UNKNOWN);
    alx_status_free(status);
    meta_cache_free(cache);
}

static void an_incomplete_file_is_not_cached(void **state)
{
    struct sim_clock clock;
    struct meta_cache *cache;
    struct alx_status *status = make_status("/w", false);

    (void)state;
    sim_clock_init(&clock, 0);
    cache = meta_cache_new(100, 1000, &clock.clock);
    meta_cache_put(cache, "/w", status, UINT64_MAX);
    alx_status_free(status);
    assert_int_equal(look_up(cache, "/w"), META_UNKNOWN);
    meta_cache_free(cache);
}

static void a_status_owns_copies_of_all_fields(void **state)
{
    Alluxio__Grpc__File__FileInfo info = ALLUXIO__GRPC__FILE__FILE_INFO__INIT;
    Alluxio__Grpc__File__PAclEntry owner = ALLUXIO__GRPC__FILE__PACL_ENTRY__INIT;
    Alluxio__Grpc__File__PAclEntry named = ALLUXIO__GRPC__FILE__PACL_ENTRY__INIT;
    Alluxio__Grpc__File__PAclEntry *entries[] = {&owner, &named};
    Alluxio__Grpc__File__PAcl acl = ALLUXIO__GRPC__FILE__PACL__INIT;
    Alluxio__Grpc__File__PAclAction actions[] = {ALLUXIO__GRPC__FILE__PACL_ACTION__Execute,
                                                 ALLUXIO__GRPC__FILE__PACL_ACTION__Read};
    Alluxio__Grpc__File__FileInfo__XattrEntry xattr =
        ALLUXIO__GRPC__FILE__FILE_INFO__XATTR_ENTRY__INIT;
    Alluxio__Grpc__File__FileInfo__XattrEntry *xattrs[] = {&xattr};
    char *media[] = {(char *)(uintptr_t) "SSD", (char *)(uintptr_t) "MEM"};
    uint8_t value[] = {1, 0, 2};
    struct alx_status *status = NULL, *second;
    struct alx_error err;

    (void)state;
    owner.type = ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Owner;
    owner.subject = (char *)(uintptr_t) "alice";
    owner.actions = actions;
    owner.n_actions = 2;
    named.type = ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__NamedGroup;
    named.subject = (char *)(uintptr_t) "staff";
    acl.entries = entries;
    acl.n_entries = 2;
    acl.mode = 0740; /* for the default ACL; the access ACL uses the file's mode */
    info.acl = info.defaultacl = &acl;
    xattr.key = (char *)(uintptr_t) "user.x";
    xattr.has_value = true;
    xattr.value.data = value;
    xattr.value.len = sizeof(value);
    info.xattr = xattrs;
    info.n_xattr = 1;
    info.mediumtype = media;
    info.n_mediumtype = 2;
    info.mode = 0751;
    assert_int_equal(file_info_to_status(&info, &status, &err), ALX_OK);
    second = alx_status_ref(status);
    alx_status_free(status);
    /* Three entries from the mode, then the explicit entries. */
    assert_int_equal(second->acl_count, 5);
    assert_string_equal(second->acl[0], "user::rwx");
    assert_string_equal(second->acl[1], "group::r-x");
    assert_string_equal(second->acl[2], "other::--x");
    assert_string_equal(second->acl[3], "user::r-x");
    assert_string_equal(second->acl[4], "group:staff:---");
    assert_int_equal(second->default_acl_count, 5);
    assert_string_equal(second->default_acl[0], "default:user::rwx");
    assert_string_equal(second->default_acl[1], "default:group::r--");
    assert_string_equal(second->default_acl[2], "default:other::---");
    assert_string_equal(second->default_acl[4], "default:group:staff:---");
    assert_string_equal(second->xattr_names[0], "user.x");
    assert_int_equal(second->xattr_values[0].length_bytes, 3);
    assert_memory_equal(second->xattr_values[0].data, value, 3);
    assert_string_equal(second->pinned_media[1], "MEM");
    assert_string_equal(second->owner, "");
    assert_int_equal(second->ttl_ms, -1);
    assert_int_equal(second->replication_max, -1);
    alx_status_free(second);
}

static void invalid_file_info_is_rejected(void **state)
{
    struct alx_status *status = NULL;
    struct alx_error err;

    (void)state;
    for (unsigned i = 0; i < 6; i++) {
        Alluxio__Grpc__File__FileInfo info = ALLUXIO__GRPC__FILE__FILE_INFO__INIT;

        info.length = i == 0 ? -1 : i == 1 ? INT64_MAX : i == 3 ? 5 : 0;
        info.blocksizebytes = i == 2 ? -1 : 0; /* 3: a length without a block size */
        info.fileid = i == 4 ? -1 : 0;
        info.name = i == 5 ? (char *)(uintptr_t) "a/b" : NULL;
        assert_int_equal(file_info_to_status(&info, &status, &err), ALX_INTERNAL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_expire),
        cmocka_unit_test(the_least_recently_used_entry_is_evicted),
        cmocka_unit_test(a_change_drops_the_path_its_parent_and_its_subtree),
        cmocka_unit_test(a_reply_requested_before_a_change_is_not_cached),
        cmocka_unit_test(an_incomplete_file_is_not_cached),
        cmocka_unit_test(a_status_owns_copies_of_all_fields),
        cmocka_unit_test(invalid_file_info_is_rejected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
