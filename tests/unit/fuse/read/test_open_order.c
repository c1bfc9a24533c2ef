/* Detection of readers that open files in name order. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "fuse/read/open_order.h"

static unsigned run_of(const char *const *paths, size_t count)
{
    struct open_order *order = calloc(1, sizeof(*order));
    unsigned run = 0;

    assert_non_null(order);
    for (size_t i = 0; i < count; i++) {
        run = open_order_note(order, 7, paths[i]);
    }
    free(order);
    return run;
}

static void a_run_continues_across_directories(void **state)
{
    static const char *const in_order[] = {"/a", "/b/a", "/b/b/x", "/b/c", "/b-", "/c"};
    static const char *const back[] = {"/a", "/b", "/c/a", "/c"};
    static const char *const again[] = {"/a", "/b", "/b"};

    (void)state;
    assert_int_equal(run_of(in_order, 6), 6); /* "/" comes before "-" */
    assert_int_equal(run_of(back, 4), 1);
    assert_int_equal(run_of(again, 3), 1);
}

static void threads_are_tracked_separately(void **state)
{
    struct open_order *order = calloc(1, sizeof(*order));
    char path[32];

    (void)state;
    assert_non_null(order);
    (void)open_order_note(order, 1, "/a000");
    (void)open_order_note(order, 2, "/z999"); /* a new thread continues the first one's run */
    for (unsigned i = 1; i < 100; i++) {
        (void)snprintf(path, sizeof(path), "/a%03u", i);
        assert_int_equal(open_order_note(order, 1, path), i + 1);
        (void)snprintf(path, sizeof(path), "/z%03u", 999 - i);
        assert_int_equal(open_order_note(order, 2, path), 1);
    }
    free(order);
}

static void a_process_for_each_file_is_one_reader(void **state)
{
    struct open_order *order = calloc(1, sizeof(*order));
    char path[32];

    (void)state;
    assert_non_null(order);
    for (unsigned i = 0; i < 3 * OPEN_ORDER_READERS_MAX; i++) {
        (void)snprintf(path, sizeof(path), "/%03u", i);
        assert_int_equal(open_order_note(order, (pid_t)(100 + i), path), i + 1);
    }
    free(order);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_run_continues_across_directories),
        cmocka_unit_test(threads_are_tracked_separately),
        cmocka_unit_test(a_process_for_each_file_is_one_reader),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
