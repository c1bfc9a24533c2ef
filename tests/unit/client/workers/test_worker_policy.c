/* The location policies. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "client/workers/worker_policy.h"
#include "common/conf/conf.h"

#define GIB (1ull << 30)

static const struct worker_choice three[] = {
    {.host = "a", .port = 1, .capacity_bytes = 10 * GIB, .used_bytes = 9 * GIB, .nearness = 2},
    {.host = "b", .port = 1, .capacity_bytes = 10 * GIB, .used_bytes = 1 * GIB, .nearness = 0},
    {.host = "c", .port = 1, .capacity_bytes = 20 * GIB, .used_bytes = 1 * GIB, .nearness = 1},
};

static void all_policy_class_names_are_parsed(void **state)
{
    const struct conf_property *row =
        conf_property_find(CONF_ALLUXIO_USER_BLOCK_WRITE_LOCATION_POLICY_CLASS);
    unsigned seen = 0;

    (void)state;
    for (size_t i = 0; row->enum_values[i] != NULL; i++) {
        seen |= 1u << worker_policy_parse(row->enum_values[i]);
    }
    assert_int_equal(seen, (1u << (WORKER_POLICY_CAPACITY_RANDOM + 1)) - 1);
}

static void local_first_takes_the_nearest_that_is_large_enough(void **state)
{
    struct worker_choice choices[3] = {three[0], three[1], three[2]};
    struct worker_query query = {.need_bytes = GIB};

    (void)state;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_LOCAL_FIRST, choices, 3, &query), 1);
    query.need_bytes = 15 * GIB; /* capacity counts, not free space */
    assert_int_equal(worker_policy_pick(WORKER_POLICY_LOCAL_FIRST, choices, 3, &query), 2);
    query.need_bytes = 30 * GIB;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_LOCAL_FIRST, choices, 3, &query), -1);
    query.need_bytes = GIB;
    choices[1].excluded = true;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_LOCAL_FIRST, choices, 3, &query), 2);
    assert_int_equal(worker_policy_pick(WORKER_POLICY_LOCAL_FIRST, choices, 0, &query), -1);
}

static void avoid_eviction_prefers_a_worker_with_free_space(void **state)
{
    struct worker_choice choices[3] = {three[0], three[1], three[2]};
    struct worker_query query = {.need_bytes = 2 * GIB};

    (void)state;
    choices[1].used_bytes = 9 * GIB;
    assert_int_equal(
        worker_policy_pick(WORKER_POLICY_LOCAL_FIRST_AVOID_EVICTION, choices, 3, &query), 2);
    query.reserved_bytes = 18 * GIB; /* no worker has space: behaves like local first */
    assert_int_equal(
        worker_policy_pick(WORKER_POLICY_LOCAL_FIRST_AVOID_EVICTION, choices, 3, &query), 1);
}

static void most_available_has_the_most_free_bytes(void **state)
{
    struct worker_query query = {.need_bytes = GIB};

    (void)state;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_MOST_AVAILABLE, three, 3, &query), 2);
}

static void round_robin_cycles_and_skips_excluded_workers(void **state)
{
    struct worker_choice choices[3] = {three[0], three[1], three[2]};
    struct worker_query query = {.turn = 0};

    (void)state;
    for (unsigned i = 0; i < 6; i++) {
        query.turn = i;
        assert_int_equal(worker_policy_pick(WORKER_POLICY_ROUND_ROBIN, choices, 3, &query), i % 3);
    }
    choices[1].excluded = true;
    query.turn = 1;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_ROUND_ROBIN, choices, 3, &query), 2);
    choices[0].excluded = true;
    choices[1].excluded = false;
    query.taken_max = 1;
    for (query.turn = 0; query.turn < 3; query.turn++) {
        assert_int_equal(worker_policy_pick(WORKER_POLICY_ROUND_ROBIN, choices, 3, &query), 1);
    }
}

static void specific_host_is_that_host_or_none(void **state)
{
    struct worker_query query = {.specific_host = "c"};

    (void)state;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_SPECIFIC_HOST, three, 3, &query), 2);
    query.specific_host = "d";
    assert_int_equal(worker_policy_pick(WORKER_POLICY_SPECIFIC_HOST, three, 3, &query), -1);
    query.specific_host = NULL;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_SPECIFIC_HOST, three, 3, &query), -1);
}

/* All clients agree, the load is even, and removing a worker moves only its own blocks. */
static void hashing_is_deterministic_even_and_consistent(void **state)
{
    unsigned counts[3] = {0};

    (void)state;
    for (uint64_t block = 0; block < 3000; block++) {
        struct worker_choice choices[3] = {three[0], three[1], three[2]};
        struct worker_query query = {.block_id = block << 24, .turn = block};
        int first = worker_policy_pick(WORKER_POLICY_DETERMINISTIC_HASH, choices, 3, &query);
        int without;

        query.turn = block + 17; /* as on another client */
        assert_int_equal(worker_policy_pick(WORKER_POLICY_DETERMINISTIC_HASH, choices, 3, &query),
                         first);
        counts[first]++;
        choices[0].excluded = true;
        without = worker_policy_pick(WORKER_POLICY_DETERMINISTIC_HASH, choices, 3, &query);
        assert_int_not_equal(without, 0);
        if (first != 0) {
            assert_int_equal(without, first);
        }
    }
    for (unsigned i = 0; i < 3; i++) {
        assert_in_range(counts[i], 850, 1150);
    }
}

static void shards_are_the_candidates_of_a_block(void **state)
{
    unsigned seen = 0;

    (void)state;
    for (uint64_t turn = 0; turn < 100; turn++) {
        struct worker_query query = {.block_id = 5, .shards = 2, .turn = turn};

        seen |= 1u << worker_policy_pick(WORKER_POLICY_DETERMINISTIC_HASH, three, 3, &query);
    }
    assert_int_equal(__builtin_popcount(seen), 2);
    for (uint64_t turn = 0; turn < 100; turn++) { /* more shards than workers */
        struct worker_query query = {.block_id = 5, .shards = 9, .turn = turn};

        assert_in_range(worker_policy_pick(WORKER_POLICY_DETERMINISTIC_HASH, three, 3, &query), 0,
                        2);
    }
}

static void capacity_policies_weight_by_capacity(void **state)
{
    static const enum worker_policy policies[] = {WORKER_POLICY_CAPACITY_HASH,
                                                  WORKER_POLICY_CAPACITY_RANDOM};

    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        unsigned counts[3] = {0};

        for (uint64_t block = 0; block < 4000; block++) {
            struct worker_query query = {.block_id = block << 24, .salt = 99};

            counts[worker_policy_pick(policies[i], three, 3, &query)]++;
        }
        assert_in_range(counts[0], 850, 1150);
        assert_in_range(counts[2], 1800, 2200);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_policy_class_names_are_parsed),
        cmocka_unit_test(local_first_takes_the_nearest_that_is_large_enough),
        cmocka_unit_test(avoid_eviction_prefers_a_worker_with_free_space),
        cmocka_unit_test(most_available_has_the_most_free_bytes),
        cmocka_unit_test(round_robin_cycles_and_skips_excluded_workers),
        cmocka_unit_test(specific_host_is_that_host_or_none),
        cmocka_unit_test(hashing_is_deterministic_even_and_consistent),
        cmocka_unit_test(shards_are_the_candidates_of_a_block),
        cmocka_unit_test(capacity_policies_weight_by_capacity),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
