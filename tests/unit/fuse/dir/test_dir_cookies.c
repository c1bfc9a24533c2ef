/* Directory cookies: stable positions in a listing, valid even after the name is removed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "fuse/dir/dir_cookies.h"

#define COUNT 1000u

/* Allocate cookies for the names "TAG0000", "TAG0001" and so on. */
static uint64_t add(struct dir_cookies *dir_cookies, const char *tag, size_t count)
{
    struct alx_status *entries[COUNT];
    struct alx_status statuses[COUNT];
    char names[COUNT][32];

    for (size_t i = 0; i < count; i++) {
        (void)snprintf(names[i], sizeof(names[i]), "%s%04zu", tag, i);
        statuses[i] = (struct alx_status){.name = names[i]};
        entries[i] = &statuses[i];
    }
    return dir_cookies_add(dir_cookies, entries, count);
}

static void a_cookie_maps_to_its_name(void **state)
{
    struct dir_cookies *dir_cookies = dir_cookies_new(1 << 20);
    char name[LIMIT_NAME_BYTES + 1];
    uint64_t one, many;

    (void)state;
    assert_non_null(dir_cookies);
    one = add(dir_cookies, "a", 1);
    many = add(dir_cookies, "b", COUNT);
    assert_true(one >= DIR_COOKIES_FIRST && many > one);
    assert_true(dir_cookies_name(dir_cookies, one, name));
    assert_string_equal(name, "a0000");
    assert_true(dir_cookies_name(dir_cookies, many, name));
    assert_string_equal(name, "b0000");
    assert_true(dir_cookies_name(dir_cookies, many + COUNT - 1, name));
    assert_string_equal(name, "b0999");
    /* Cookies that were never allocated. */
    assert_false(dir_cookies_name(dir_cookies, one + 1, name));
    assert_false(dir_cookies_name(dir_cookies, many + COUNT, name));
    assert_false(dir_cookies_name(dir_cookies, 0, name));
    assert_false(dir_cookies_name(dir_cookies, UINT64_MAX, name));
    dir_cookies_free(dir_cookies);
}

static void the_oldest_cookies_are_evicted_first(void **state)
{
    struct dir_cookies *dir_cookies = dir_cookies_new(10000); /* about 3,000 names */
    char name[LIMIT_NAME_BYTES + 1];
    uint64_t first[10];

    (void)state;
    assert_non_null(dir_cookies);
    for (unsigned i = 0; i < 10; i++) {
        first[i] = add(dir_cookies, "f", COUNT);
    }
    assert_false(dir_cookies_name(dir_cookies, first[0], name));
    assert_false(dir_cookies_name(dir_cookies, first[6], name));
    assert_true(dir_cookies_name(dir_cookies, first[7], name));
    assert_true(dir_cookies_name(dir_cookies, first[9], name));
    dir_cookies_free(dir_cookies);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_cookie_maps_to_its_name),
        cmocka_unit_test(the_oldest_cookies_are_evicted_first),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
