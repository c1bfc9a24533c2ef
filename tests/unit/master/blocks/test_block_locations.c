#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "common/base/map.h"
#include "master/blocks/block_locations.h"

#define BLOCKS 20000u
#define SLOTS 12u

static uint64_t block_of(unsigned n)
{
    return ((uint64_t)(n / 3) + 1) << 24 | n % 3;
}

static void a_block_without_replicas_is_unknown(void **state)
{
    struct block_locations *locations = block_locations_new();
    struct block_replica out[BLOCK_REPLICAS_MAX];

    (void)state;
    assert_int_equal(block_locations_get(locations, block_of(1), out), 0);
    assert_false(block_locations_remove(locations, block_of(1), 1));
    assert_int_equal(block_locations_block_count(locations), 0);
    block_locations_free(locations);
}

static void adding_a_replica_again_only_updates_its_kind(void **state)
{
    struct block_locations *locations = block_locations_new();
    struct block_replica out[BLOCK_REPLICAS_MAX];

    (void)state;
    assert_true(block_locations_add(locations, 1u << 24, (struct block_replica){7, 1}));
    assert_true(block_locations_add(locations, 1u << 24, (struct block_replica){7, 2}));
    assert_int_equal(block_locations_get(locations, 1u << 24, out), 1);
    assert_int_equal(out[0].slot, 7);
    assert_int_equal(out[0].kind, 2);
    assert_int_equal(block_locations_replica_count(locations), 1);
    block_locations_free(locations);
}

static void replicas_per_block_are_limited(void **state)
{
    struct block_locations *locations = block_locations_new();
    struct block_replica out[BLOCK_REPLICAS_MAX];

    (void)state;
    for (uint16_t slot = 1; slot <= BLOCK_REPLICAS_MAX; slot++) {
        assert_true(block_locations_add(locations, 1u << 24, (struct block_replica){slot, 15}));
        assert_int_equal(block_locations_get(locations, 1u << 24, out), slot);
        assert_int_equal(out[slot - 1].slot, slot);
    }
    assert_false(block_locations_add(locations, 1u << 24,
                                     (struct block_replica){BLOCK_REPLICAS_MAX + 1, 0}));
    for (uint16_t slot = BLOCK_REPLICAS_MAX; slot > 0; slot--) {
        assert_true(block_locations_remove(locations, 1u << 24, slot));
        assert_int_equal(block_locations_get(locations, 1u << 24, out), slot - 1);
    }
    assert_int_equal(block_locations_block_count(locations), 0);
    block_locations_free(locations);
}

static void bulk_add_equals_single_adds(void **state)
{
    struct block_locations *locations = block_locations_new();
    struct block_replica out[BLOCK_REPLICAS_MAX];
    uint64_t *ids = calloc(BLOCKS, sizeof(*ids));

    (void)state;
    for (unsigned i = 0; i < BLOCKS; i++) {
        ids[i] = block_of(i);
    }
    block_locations_add_all(locations, ids, BLOCKS / 2, (struct block_replica){1, 0});
    block_locations_add_all(locations, ids, BLOCKS, (struct block_replica){2, 3});
    block_locations_add_all(locations, ids, 0, (struct block_replica){3, 0});
    block_locations_add_all(locations, ids, 1, (struct block_replica){2, 4});
    assert_int_equal(block_locations_block_count(locations), BLOCKS);
    assert_int_equal(block_locations_replica_count(locations), BLOCKS + BLOCKS / 2);
    for (unsigned i = 0; i < BLOCKS; i++) {
        size_t count = block_locations_get(locations, ids[i], out);

        assert_int_equal(count, i < BLOCKS / 2 ? 2 : 1);
        assert_int_equal(out[count - 1].slot, 2);
        assert_int_equal(out[count - 1].kind, i == 0 ? 4 : 3);
    }
    free(ids);
    block_locations_free(locations);
}

/* Check random additions and removals against a plain table of flags. */
static void random_changes_agree_with_a_model(void **state)
{
    struct block_locations *locations = block_locations_new();
    bool(*model)[SLOTS + 1] = calloc(BLOCKS, sizeof(*model));
    struct block_replica out[BLOCK_REPLICAS_MAX];
    uint64_t random = 1;

    (void)state;
    for (unsigned step = 0; step < 300000; step++) {
        random = hash_u64(random + step);
        unsigned block = (unsigned)(random % BLOCKS);
        uint16_t slot = (uint16_t)(random >> 32) % SLOTS + 1;

        if (random >> 60 < 9) {
            assert_true(
                block_locations_add(locations, block_of(block), (struct block_replica){slot, 3}));
            model[block][slot] = true;
        } else {
            assert_int_equal(block_locations_remove(locations, block_of(block), slot),
                             model[block][slot]);
            model[block][slot] = false;
        }
    }
    for (unsigned block = 0; block < BLOCKS; block++) {
        size_t count = block_locations_get(locations, block_of(block), out), expected = 0;

        for (uint16_t slot = 1; slot <= SLOTS; slot++) {
            expected += model[block][slot];
        }
        assert_int_equal(count, expected);
        for (size_t i = 0; i < count; i++) {
            assert_true(model[block][out[i].slot]);
        }
    }
    free(model);
    block_locations_free(locations);
}

struct seen {
    bool blocks[BLOCKS];
    unsigned count;
};

static bool remember(void *context, const uint64_t *ids, size_t count)
{
    struct seen *seen = context;

    for (size_t i = 0; i < count; i++) {
        unsigned n = (unsigned)((ids[i] >> 24) - 1) * 3 + (unsigned)(ids[i] & 0xFFFFFF);

        assert_false(seen->blocks[n]);
        seen->blocks[n] = true;
        seen->count++;
    }
    return true;
}

static void a_sweep_leaves_no_replica_of_a_retired_slot(void **state)
{
    struct block_locations *locations = block_locations_new();
    bool retired[BLOCK_SLOT_MAX + 1] = {[2] = true};
    struct seen *left = calloc(1, sizeof(*left));

    (void)state;
    for (unsigned n = 0; n < BLOCKS; n++) {
        if (n % 2 == 0) {
            assert_true(block_locations_add(locations, block_of(n), (struct block_replica){1, 0}));
        }
        assert_true(block_locations_add(locations, block_of(n), (struct block_replica){2, 0}));
    }
    block_locations_sweep(locations, retired);
    block_locations_for_each(locations, remember, left);
    assert_int_equal(left->count, BLOCKS / 2);
    for (unsigned n = 0; n < BLOCKS; n++) {
        assert_int_equal(left->blocks[n], n % 2 == 0);
    }
    assert_int_equal(block_locations_replica_count(locations), BLOCKS / 2);
    free(left);
    block_locations_free(locations);
}

/* The cost per block must hold at any size: capacity planning for a worker with 100 million blocks
 * relies on it. */
static void memory_is_proportional_to_the_number_of_blocks(void **state)
{
    struct block_locations *locations = block_locations_new();
    const uint64_t most = 300000;

    (void)state;
    for (uint64_t n = 1; n <= most; n++) {
        assert_true(block_locations_add(locations, n << 24, (struct block_replica){1, 0}));
        if (n >= 100000 && n % 1000 == 0) {
            assert_in_range(block_locations_bytes(locations), 16 * n, 23 * n);
        }
    }
    for (uint64_t n = 1; n <= most; n++) {
        assert_true(block_locations_remove(locations, n << 24, 1));
    }
    assert_in_range(block_locations_bytes(locations), 0, 500000);
    block_locations_free(locations);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_block_without_replicas_is_unknown),
        cmocka_unit_test(adding_a_replica_again_only_updates_its_kind),
        cmocka_unit_test(replicas_per_block_are_limited),
        cmocka_unit_test(bulk_add_equals_single_adds),
        cmocka_unit_test(random_changes_agree_with_a_model),
        cmocka_unit_test(a_sweep_leaves_no_replica_of_a_retired_slot),
        cmocka_unit_test(memory_is_proportional_to_the_number_of_blocks),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
