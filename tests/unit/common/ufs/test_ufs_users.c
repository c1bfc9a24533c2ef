#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "common/ufs/ufs_users.h"

#define UNKNOWN_ID 3987654321u

static void resolves_id_0_to_root(void **state)
{
    char name[UFS_USER_BYTES];

    (void)state;
    for (int i = 0; i < 2; i++) { /* the second round hits the cache */
        ufs_user_name(0, name);
        assert_string_equal(name, "root");
        ufs_group_name(0, name);
        assert_string_equal(name, "root");
    }
}

static void an_unknown_number_is_shown_as_a_number(void **state)
{
    char name[UFS_USER_BYTES];

    (void)state;
    ufs_user_name(UNKNOWN_ID, name);
    assert_string_equal(name, "3987654321");
    ufs_group_name(UNKNOWN_ID, name);
    assert_string_equal(name, "3987654321");
}

/* IDs that are 64 apart share a cache slot. */
static void numbers_that_share_a_slot_keep_their_names(void **state)
{
    char name[UFS_USER_BYTES], expected[UFS_USER_BYTES];

    (void)state;
    for (uint32_t i = 0; i < 200; i++) {
        uint32_t id = UNKNOWN_ID - 64 * (i % 7);

        ufs_user_name(id, name);
        (void)snprintf(expected, sizeof(expected), "%u", id);
        assert_string_equal(name, expected);
    }
}

static void finds_numbers_by_name_and_by_digits(void **state)
{
    uid_t uid = 7;
    gid_t gid = 7;

    (void)state;
    assert_true(ufs_user_id("root", &uid));
    assert_int_equal(uid, 0);
    assert_true(ufs_group_id("root", &gid));
    assert_int_equal(gid, 0);
    assert_true(ufs_user_id("3987654321", &uid));
    assert_int_equal(uid, UNKNOWN_ID);
    assert_true(ufs_group_id("0", &gid));
    assert_int_equal(gid, 0);
}

static void refuses_what_is_neither_name_nor_number(void **state)
{
    static const char *const names[] = {"",           "no-such-user", "-1",
                                        "+1",         "12x",          " 1",
                                        "4294967295", "4294967296",   "99999999999999999999"};
    uid_t uid = 7;
    gid_t gid = 7;

    (void)state;
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        assert_false(ufs_user_id(names[i], &uid));
        assert_false(ufs_group_id(names[i], &gid));
    }
    assert_int_equal(uid, 7);
    assert_int_equal(gid, 7);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(resolves_id_0_to_root),
        cmocka_unit_test(an_unknown_number_is_shown_as_a_number),
        cmocka_unit_test(numbers_that_share_a_slot_keep_their_names),
        cmocka_unit_test(finds_numbers_by_name_and_by_digits),
        cmocka_unit_test(refuses_what_is_neither_name_nor_number),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
