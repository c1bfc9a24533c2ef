/* Places in listings: numbers that stay where a name is, or was. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "fuse/dir/dir_cookies.h"

#define COUNT 1000u

/* Numbers places behind "TAG0000" and so on. */
static uint64_t add(struct places *places, const char *tag, size_t count)
{
    struct alx_status *entries[COUNT];
    struct alx_status statuses[COUNT];
    char names[COUNT][32];

    for (size_t i = 0; i < count; i++) {
        (void)snprintf(names[i], sizeof(names[i]), "%s%04zu", tag, i);
        statuses[i] = (struct alx_status){.name = names[i]};
        entries[i] = &statuses[i];
    }
    return places_add(places, entries, count);
}

static void a_place_is_behind_its_name(void **state)
{
    struct places *places = places_new(1 << 20);
    char name[LIMIT_NAME_BYTES + 1];
    uint64_t one, many;

    (void)state;
    assert_non_null(places);
    one = add(places, "a", 1);
    many = add(places, "b", COUNT);
    assert_true(one >= PLACES_FIRST && many > one);
    assert_true(places_name(places, one, name));
    assert_string_equal(name, "a0000");
    assert_true(places_name(places, many, name));
    assert_string_equal(name, "b0000");
    assert_true(places_name(places, many + COUNT - 1, name));
    assert_string_equal(name, "b0999");
    /* Numbers that nobody was given. */
    assert_false(places_name(places, one + 1, name));
    assert_false(places_name(places, many + COUNT, name));
    assert_false(places_name(places, 0, name));
    assert_false(places_name(places, UINT64_MAX, name));
    places_free(places);
}

static void the_oldest_are_forgotten_first(void **state)
{
    struct places *places = places_new(10000); /* some three thousand names */
    char name[LIMIT_NAME_BYTES + 1];
    uint64_t first[10];

    (void)state;
    assert_non_null(places);
    for (unsigned i = 0; i < 10; i++) {
        first[i] = add(places, "f", COUNT);
    }
    assert_false(places_name(places, first[0], name));
    assert_false(places_name(places, first[6], name));
    assert_true(places_name(places, first[7], name));
    assert_true(places_name(places, first[9], name));
    places_free(places);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_place_is_behind_its_name),
        cmocka_unit_test(the_oldest_are_forgotten_first),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
