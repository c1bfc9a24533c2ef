#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/ids.h"

/* Container 1001 is the example in the published description of the ids. */
static void ids_match_the_wire_format(void **state)
{
    (void)state;
    assert_int_equal(id_file(1001), 16810770431ull);
    assert_int_equal(id_block(1001, 0), 16793993216ull);
    assert_int_equal(id_file_of_block(id_block(1001, 5)), id_file(1001));
    assert_int_equal(id_container(id_block(1001, 5)), 1001);
    assert_int_equal(id_sequence(id_block(1001, 5)), 5);
    assert_true(id_is_file(id_file(1)));
    assert_false(id_is_file(id_directory(1)));
    assert_false(id_is_file(id_block(1, 0)));
}

static void the_largest_container_gives_positive_ids(void **state)
{
    (void)state;
    assert_true((int64_t)id_file(ID_CONTAINER_MAX) > 0);
    assert_int_equal(id_container(id_file(ID_CONTAINER_MAX)), ID_CONTAINER_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ids_match_the_wire_format),
        cmocka_unit_test(the_largest_container_gives_positive_ids),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
