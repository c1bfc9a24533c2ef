#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/id_set.h"
#include "common/base/map.h"

#define IDS 700u
#define OPERATIONS 60000u

/* The set must agree with a plain array after every operation. */
static void set_matches_a_model_under_random_operations(void **state)
{
    static uint64_t members[IDS][2];
    uint64_t *model[IDS] = {NULL}, *member;
    struct id_set set = {0};
    size_t count = 0, cursor = 0;

    (void)state;
    for (uint64_t at = 0; at < IDS; at++) { /* small ids, and ids with equal low bits */
        members[at][0] = members[at][1] = (at & 1) != 0 ? at << 24 : at;
    }
    for (uint64_t i = 0; i < OPERATIONS; i++) {
        uint64_t random = hash_u64(i + 1);
        size_t at = random % IDS;

        member = &members[at][(random >> 40) % 2];
        if ((random >> 32) % 3 == 0) {
            id_set_remove(&set, *member);
            member = NULL;
        } else if (model[at] == NULL) {
            assert_true(id_set_add(&set, member));
        } else {
            id_set_replace(&set, member);
        }
        count = count + (member != NULL) - (model[at] != NULL);
        model[at] = member;
        assert_int_equal(set.count, count);
        at = hash_u64(random) % IDS;
        assert_ptr_equal(id_set_get(&set, members[at][0]), model[at]);
    }
    for (; (member = id_set_next(&set, &cursor)) != NULL; count--) {
        assert_ptr_equal(member, model[(member - members[0]) / 2]);
    }
    assert_int_equal(count, 0);
    id_set_deinit(&set);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(set_matches_a_model_under_random_operations),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
