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

static void names_of_classes_are_understood(void **state)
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
    struct worker_query ask = {.need_bytes = GIB};

    (void)state;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_LOCAL_FIRST, choices, 3, &ask), 1);
    ask.need_bytes = 15 * GIB; /* the capacity counts, not what is free */
    assert_int_equal(worker_policy_pick(WORKER_POLICY_LOCAL_FIRST, choices, 3, &ask), 2);
    ask.need_bytes = 30 * GIB;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_LOCAL_FIRST, choices, 3, &ask), -1);
    ask.need_bytes = GIB;
    choices[1].excluded = true;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_LOCAL_FIRST, choices, 3, &ask), 2);
    assert_int_equal(worker_policy_pick(WORKER_POLICY_LOCAL_FIRST, choices, 0, &ask), -1);
}

static void avoiding_eviction_looks_further_before_it_evicts(void **state)
{
    struct worker_choice choices[3] = {three[0], three[1], three[2]};
    struct worker_query ask = {.need_bytes = 2 * GIB};

    (void)state;
    choices[1].used_bytes = 9 * GIB;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_LOCAL_FIRST_AVOID_EVICTION, choices, 3, &ask),
                     2);
    ask.reserved_bytes = 18 * GIB; /* nowhere: as local first */
    assert_int_equal(worker_policy_pick(WORKER_POLICY_LOCAL_FIRST_AVOID_EVICTION, choices, 3, &ask),
                     1);
}

static void most_available_has_the_most_free_bytes(void **state)
{
    struct worker_query ask = {.need_bytes = GIB};

    (void)state;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_MOST_AVAILABLE, three, 3, &ask), 2);
}

static void round_robin_takes_turns_and_skips(void **state)
{
    struct worker_choice choices[3] = {three[0], three[1], three[2]};
    struct worker_query ask = {.turn = 0};

    (void)state;
    for (unsigned i = 0; i < 6; i++) {
        ask.turn = i;
        assert_int_equal(worker_policy_pick(WORKER_POLICY_ROUND_ROBIN, choices, 3, &ask), i % 3);
    }
    choices[1].excluded = true;
    ask.turn = 1;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_ROUND_ROBIN, choices, 3, &ask), 2);
    choices[0].excluded = true;
    choices[1].excluded = false;
    ask.taken_max = 1;
    for (ask.turn = 0; ask.turn < 3; ask.turn++) {
        assert_int_equal(worker_policy_pick(WORKER_POLICY_ROUND_ROBIN, choices, 3, &ask), 1);
    }
}

static void specific_host_is_that_host_or_none(void **state)
{
    struct worker_query ask = {.specific_host = "c"};

    (void)state;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_SPECIFIC_HOST, three, 3, &ask), 2);
    ask.specific_host = "d";
    assert_int_equal(worker_policy_pick(WORKER_POLICY_SPECIFIC_HOST, three, 3, &ask), -1);
    ask.specific_host = NULL;
    assert_int_equal(worker_policy_pick(WORKER_POLICY_SPECIFIC_HOST, three, 3, &ask), -1);
}

/* All clients agree, every worker gets its part, and a worker that leaves moves only its own. */
static void hash_agrees_spreads_and_moves_little(void **state)
{
    unsigned counts[3] = {0};

    (void)state;
    for (uint64_t block = 0; block < 3000; block++) {
        struct worker_choice choices[3] = {three[0], three[1], three[2]};
        struct worker_query ask = {.block_id = block << 24, .turn = block};
        int first = worker_policy_pick(WORKER_POLICY_DETERMINISTIC_HASH, choices, 3, &ask);
        int without;

        ask.turn = block + 17; /* another client's */
        assert_int_equal(worker_policy_pick(WORKER_POLICY_DETERMINISTIC_HASH, choices, 3, &ask),
                         first);
        counts[first]++;
        choices[0].excluded = true;
        without = worker_policy_pick(WORKER_POLICY_DETERMINISTIC_HASH, choices, 3, &ask);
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
        struct worker_query ask = {.block_id = 5, .shards = 2, .turn = turn};

        seen |= 1u << worker_policy_pick(WORKER_POLICY_DETERMINISTIC_HASH, three, 3, &ask);
    }
    assert_int_equal(__builtin_popcount(seen), 2);
    for (uint64_t turn = 0; turn < 100; turn++) { /* more shards than workers */
        struct worker_query ask = {.block_id = 5, .shards = 9, .turn = turn};

        assert_in_range(worker_policy_pick(WORKER_POLICY_DETERMINISTIC_HASH, three, 3, &ask), 0, 2);
    }
}

static void capacity_weighs(void **state)
{
    static const enum worker_policy policies[] = {WORKER_POLICY_CAPACITY_HASH,
                                                  WORKER_POLICY_CAPACITY_RANDOM};

    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        unsigned counts[3] = {0};

        for (uint64_t block = 0; block < 4000; block++) {
            struct worker_query ask = {.block_id = block << 24, .salt = 99};

            counts[worker_policy_pick(policies[i], three, 3, &ask)]++;
        }
        assert_in_range(counts[0], 850, 1150);
        assert_in_range(counts[2], 1800, 2200);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_of_classes_are_understood),
        cmocka_unit_test(local_first_takes_the_nearest_that_is_large_enough),
        cmocka_unit_test(avoiding_eviction_looks_further_before_it_evicts),
        cmocka_unit_test(most_available_has_the_most_free_bytes),
        cmocka_unit_test(round_robin_takes_turns_and_skips),
        cmocka_unit_test(specific_host_is_that_host_or_none),
        cmocka_unit_test(hash_agrees_spreads_and_moves_little),
        cmocka_unit_test(shards_are_the_candidates_of_a_block),
        cmocka_unit_test(capacity_weighs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
