#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/path.h"

static void expect_normalized(const char *text, const char *normal)
{
    char out[PATH_BUFFER_BYTES];
    struct alx_error err;

    if (path_normalize(text, out, &err) != ALX_OK) {
        fail_msg("%s: %s", text, err.message);
    }
    assert_string_equal(out, normal);
}

static void expect_refused(const char *text, int posix)
{
    char out[PATH_BUFFER_BYTES] = "untouched";
    struct alx_error err = {0};

    assert_int_equal(path_normalize(text, out, &err), ALX_INVALID_ARGUMENT);
    assert_int_equal(err.posix, posix);
    assert_true(strlen(err.message) > 0);
}

static void paths_and_uris_are_normalised(void **state)
{
    (void)state;
    expect_normalized("/", "/");
    expect_normalized("///", "/");
    expect_normalized("/a", "/a");
    expect_normalized("/a//b/", "/a/b");
    expect_normalized("/.hidden/...", "/.hidden/...");
    expect_normalized("/a b/\xc3\xa4", "/a b/\xc3\xa4");
    expect_normalized("alluxio://host:19998/a/b/", "/a/b");
    expect_normalized("alluxio:///a", "/a");
    expect_normalized("alluxio://h1:1,h2:2;h3:3/x", "/x");
    expect_normalized("alluxio://host:19998", "/");
    expect_normalized("alluxio:/a", "/a");
    expect_normalized("alluxio:", "/");
}

static void invalid_paths_are_refused(void **state)
{
    (void)state;
    expect_refused("", 0);
    expect_refused("a/b", 0);
    expect_refused("hdfs://host/a", 0);
    expect_refused("s3://bucket/a", 0);
    expect_refused("/a/./b", 0);
    expect_refused("/..", 0);
    expect_refused("/a/..", 0);
}

static void names_are_limited_to_255_bytes(void **state)
{
    char path[300] = "/";

    (void)state;
    memset(path + 1, 'n', 255);
    path[256] = '\0';
    expect_normalized(path, path);
    path[256] = 'n';
    path[257] = '\0';
    expect_refused(path, ENAMETOOLONG);
}

static void paths_are_limited_to_4095_bytes(void **state)
{
    char path[4200];

    (void)state;
    for (size_t i = 0; i < sizeof(path); i++) {
        path[i] = i % 64 == 0 ? '/' : 'x';
    }
    path[4095] = '\0';
    expect_normalized(path, path);
    path[4095] = 'x';
    path[4096] = '\0';
    assert_int_not_equal(path[4095], '/');
    expect_refused(path, ENAMETOOLONG);
}

static void deepest_path_is_within_the_depth_limit(void **state)
{
    char path[4096];

    (void)state;
    for (size_t i = 0; i < 4094; i += 2) {
        path[i] = '/';
        path[i + 1] = 'd';
    }
    path[4094] = '\0';
    expect_normalized(path, path);
    assert_int_equal(path_depth(path), 2047);
    assert_in_range(path_depth(path), 1, LIMIT_PATH_DEPTH);
}

static void names_and_parents_are_found(void **state)
{
    char out[PATH_BUFFER_BYTES];

    (void)state;
    assert_string_equal(path_name("/a/b"), "b");
    assert_string_equal(path_name("/a"), "a");
    assert_string_equal(path_name("/"), "");
    path_parent("/a/b", out);
    assert_string_equal(out, "/a");
    path_parent("/a", out);
    assert_string_equal(out, "/");
    path_parent("/", out);
    assert_string_equal(out, "/");
    (void)strcpy(out, "/x/y/z");
    path_parent(out, out); /* in place */
    assert_string_equal(out, "/x/y");
}

static void join_respects_the_length_limit(void **state)
{
    char out[PATH_BUFFER_BYTES], dir[PATH_BUFFER_BYTES];

    (void)state;
    assert_true(path_join("/", "a", out));
    assert_string_equal(out, "/a");
    assert_true(path_join(out, "b", out)); /* in place */
    assert_string_equal(out, "/a/b");
    memset(dir, 'd', sizeof(dir));
    dir[0] = '/';
    dir[4093] = '\0';
    assert_true(path_join(dir, "x", out));
    assert_int_equal(strlen(out), 4095);
    assert_false(path_join(dir, "xy", out));
}

static void a_prefix_ends_at_a_component(void **state)
{
    (void)state;
    assert_true(path_has_prefix("/a/b", "/a"));
    assert_true(path_has_prefix("/a", "/a"));
    assert_true(path_has_prefix("/a", "/"));
    assert_false(path_has_prefix("/ab", "/a"));
    assert_false(path_has_prefix("/a", "/a/b"));
}

static void components_are_iterated_in_order(void **state)
{
    const char *cursor = "/a/bc";
    const char *name;
    size_t bytes;

    (void)state;
    name = path_next(&cursor, &bytes);
    assert_int_equal(bytes, 1);
    assert_memory_equal(name, "a", 1);
    name = path_next(&cursor, &bytes);
    assert_int_equal(bytes, 2);
    assert_memory_equal(name, "bc", 2);
    assert_null(path_next(&cursor, &bytes));
    assert_null(path_next(&cursor, &bytes));
    assert_int_equal(path_depth("/"), 0);
    assert_int_equal(path_depth("/a/b/c"), 3);
}

static void walk_order_puts_a_directory_before_its_children(void **state)
{
    static const char *const walk[] = {"/",      "/a",   "/a/b", "/a/b/c",
                                       "/a/b-c", "/a/c", "/a-b", "/a-b/\x01",
                                       "/a.b",   "/b",   "/ba",  "/b\xc3\xa9"};
    size_t count = sizeof(walk) / sizeof(walk[0]);

    (void)state;
    for (size_t i = 0; i < count; i++) {
        for (size_t j = 0; j < count; j++) {
            int order = path_compare_walk(walk[i], walk[j]);

            assert_int_equal((order > 0) - (order < 0), (i > j) - (i < j));
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(paths_and_uris_are_normalised),
        cmocka_unit_test(invalid_paths_are_refused),
        cmocka_unit_test(names_are_limited_to_255_bytes),
        cmocka_unit_test(paths_are_limited_to_4095_bytes),
        cmocka_unit_test(deepest_path_is_within_the_depth_limit),
        cmocka_unit_test(names_and_parents_are_found),
        cmocka_unit_test(join_respects_the_length_limit),
        cmocka_unit_test(a_prefix_ends_at_a_component),
        cmocka_unit_test(components_are_iterated_in_order),
        cmocka_unit_test(walk_order_puts_a_directory_before_its_children),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
