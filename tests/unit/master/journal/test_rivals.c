#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "master/journal/rivals.h"

#define A "00000000-0000-0000-0000-00000000000a"
#define B "00000000-0000-0000-0000-00000000000b"

static struct cluster_claim claim_of(const char *id, unsigned kind)
{
    return (struct cluster_claim){.id = id,
                                  .replaces = "",
                                  .joined = true,
                                  .led = kind % 2 != 0,
                                  .voters = 1 + kind / 2 % 3,
                                  .length = kind / 2 % 3 == 0 ? kind / 6 % 3 : 0,
                                  .served = kind / 18 != 0};
}

/* For any two claims, at most one yields. Exactly one yields if both serve or are about to. */
static void one_of_two_rivals_yields(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 36; i++) {
        for (unsigned j = 0; j < 36; j++) {
            struct cluster_claim a = claim_of(A, i), b = claim_of(B, j);
            bool both_serve = (a.led || a.voters == 1) && (b.led || b.voters == 1);
            int ways = cluster_gives_way(&a, &b) + cluster_gives_way(&b, &a);

            assert_in_range(ways, both_serve, 1);
        }
    }
}

static void a_replaced_cluster_always_yields(void **state)
{
    struct cluster_claim old = claim_of(A, 5), rescued = claim_of(B, 0);

    (void)state;
    assert_true(cluster_gives_way(&rescued, &old));
    rescued.replaces = "00000000-0000-0000-0000-000000000001," A;
    assert_true(cluster_gives_way(&old, &rescued));
    assert_false(cluster_gives_way(&rescued, &old));
    assert_false(cluster_may_give_way(&rescued, &old));
}

static void no_cluster_yields_to_one_that_cannot_serve(void **state)
{
    struct cluster_claim alone = claim_of(A, 0), other = claim_of(B, 4);

    (void)state;
    assert_false(cluster_gives_way(&alone, &other)); /* it has no leader */
    assert_true(cluster_may_give_way(&alone, &other));
    other.led = true;
    assert_true(cluster_gives_way(&alone, &other));
    other.joined = false; /* freshly formatted */
    assert_false(cluster_gives_way(&alone, &other));
    other.joined = true;
    other.voters = 0; /* it has yielded itself */
    assert_false(cluster_gives_way(&alone, &other));
    other.loading = true;
    assert_false(cluster_gives_way(&alone, &other));
    assert_true(cluster_may_give_way(&alone, &other));
    other = claim_of(A, 5); /* the same cluster */
    assert_false(cluster_gives_way(&alone, &other));
}

static void a_cluster_in_use_does_not_yield_to_a_newly_started_one(void **state)
{
    struct cluster_claim alone = claim_of(A, 1), more = claim_of(B, 5);

    (void)state;
    assert_true(cluster_gives_way(&alone, &more)); /* both were just started */
    alone.served = true;
    assert_false(cluster_gives_way(&alone, &more));
    assert_true(cluster_gives_way(&more, &alone));
    more.led = false; /* it just started, and its cluster may be in use */
    assert_false(cluster_gives_way(&more, &alone));
    more.was_led = true; /* its leader has already yielded */
    assert_true(cluster_gives_way(&more, &alone));
    more.served = true; /* it is only electing a new leader */
    assert_false(cluster_gives_way(&more, &alone));
    more.led = true;
    assert_true(cluster_gives_way(&alone, &more));
}

static void the_last_replaced_clusters_are_remembered(void **state)
{
    char replaces[CLUSTER_REPLACES_BYTES] = "", id[CLUSTER_ID_BYTES];

    (void)state;
    for (unsigned i = 0; i < CLUSTER_REPLACES_MAX + 3; i++) {
        (void)snprintf(id, sizeof(id), "00000000-0000-0000-0000-%012u", i);
        assert_false(cluster_has_replaced(replaces, id));
        cluster_add_replaced(replaces, id);
        cluster_add_replaced(replaces, id);
        assert_true(cluster_has_replaced(replaces, id));
        assert_int_equal(strlen(replaces) + 1,
                         CLUSTER_ID_BYTES *
                             (i + 1 < CLUSTER_REPLACES_MAX ? i + 1 : CLUSTER_REPLACES_MAX));
    }
    assert_false(cluster_has_replaced(replaces, "00000000-0000-0000-0000-000000000002"));
    assert_true(cluster_has_replaced(replaces, "00000000-0000-0000-0000-000000000003"));
    assert_false(cluster_has_replaced(replaces, ""));
    assert_false(cluster_has_replaced(replaces, "0000"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_of_two_rivals_yields),
        cmocka_unit_test(a_replaced_cluster_always_yields),
        cmocka_unit_test(no_cluster_yields_to_one_that_cannot_serve),
        cmocka_unit_test(a_cluster_in_use_does_not_yield_to_a_newly_started_one),
        cmocka_unit_test(the_last_replaced_clusters_are_remembered),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
