/* Suggestions for mistyped names: only a close match is suggested. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/nearest.h"

static const char *nearest_of(const char *wanted)
{
    static const char *const names[] = {"ls", "stat", "setfacl", "getfacl", "distributedLoad"};
    struct nearest nearest;

    nearest_begin(&nearest, wanted);
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        nearest_try(&nearest, names[i]);
    }
    return nearest.found;
}

static void one_typo_is_tolerated(void **state)
{
    (void)state;
    assert_string_equal(nearest_of("sl"), "ls");
    assert_string_equal(nearest_of("lss"), "ls");
    assert_string_equal(nearest_of("sta"), "stat");
    assert_string_equal(nearest_of("stst"), "stat");
    assert_string_equal(nearest_of("setfalc"), "setfacl");
    assert_string_equal(nearest_of("getfacl"), "getfacl");
}

static void a_fifth_of_a_long_name_may_differ(void **state)
{
    (void)state;
    assert_string_equal(nearest_of("distributdLaod"), "distributedLoad");
    assert_null(nearest_of("distribute"));
}

static void dissimilar_names_get_no_suggestion(void **state)
{
    char long_name[1000];

    (void)state;
    memset(long_name, 'x', sizeof(long_name) - 1);
    long_name[sizeof(long_name) - 1] = '\0';
    assert_null(nearest_of("mkdir"));
    assert_null(nearest_of(""));
    assert_null(nearest_of(long_name));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_typo_is_tolerated),
        cmocka_unit_test(a_fifth_of_a_long_name_may_differ),
        cmocka_unit_test(dissimilar_names_get_no_suggestion),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
