#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/map.h"

#define KEYS 700u
#define OPERATIONS 60000u

static uint64_t next_random(uint64_t *seed)
{
    *seed += 0x9e3779b97f4a7c15ull;
    return hash_u64(*seed);
}

/* The map must agree with a plain array after every operation. */
static void integer_keys_match_a_model_under_random_operations(void **state)
{
    static int values[8];
    void *model[KEYS] = {NULL};
    struct map map = {0};
    uint64_t seed = 42;
    size_t count = 0;

    (void)state;
    for (size_t i = 0; i < OPERATIONS; i++) {
        uint64_t random = next_random(&seed);
        size_t at = random % KEYS;
        /* Use small keys and keys with equal low bits: real ids are of both kinds. */
        uint64_t key = (at & 1) != 0 ? at << 24 : at;

        if ((random >> 32) % 3 != 0) {
            void *value = &values[(random >> 40) % 8];

            assert_true(map_put(&map, key, value));
            count += model[at] == NULL;
            model[at] = value;
        } else {
            assert_ptr_equal(map_remove(&map, key), model[at]);
            count -= model[at] != NULL;
            model[at] = NULL;
        }
        assert_int_equal(map.count, count);
        at = next_random(&seed) % KEYS;
        assert_ptr_equal(map_get(&map, (at & 1) != 0 ? at << 24 : at), model[at]);
    }
    for (size_t at = 0; at < KEYS; at++) {
        assert_ptr_equal(map_get(&map, (at & 1) != 0 ? at << 24 : at), model[at]);
    }
    map_deinit(&map);
}

static void string_keys_match_a_model_under_random_operations(void **state)
{
    static char keys[KEYS][24];
    void *model[KEYS] = {NULL};
    struct map map = {0};
    uint64_t seed = 7;

    (void)state;
    for (size_t i = 0; i < KEYS; i++) {
        (void)snprintf(keys[i], sizeof(keys[i]), "%.*s%zu", (int)(i % 17), "/a/directory/or/so", i);
    }
    for (size_t i = 0; i < OPERATIONS; i++) {
        uint64_t random = next_random(&seed);
        size_t at = random % KEYS, bytes = strlen(keys[at]);

        if ((random >> 32) % 2 == 0) {
            assert_true(map_put_text(&map, keys[at], bytes, keys[at]));
            model[at] = keys[at];
        } else {
            assert_ptr_equal(map_remove_text(&map, keys[at], bytes), model[at]);
            model[at] = NULL;
        }
        at = next_random(&seed) % KEYS;
        assert_ptr_equal(map_get_text(&map, keys[at], strlen(keys[at])), model[at]);
    }
    map_deinit(&map);
}

static void iteration_visits_each_entry_once(void **state)
{
    static int values[1000];
    struct map map = {0};
    struct map_slot slot;
    size_t cursor = 0, seen = 0;

    (void)state;
    assert_false(map_next(&map, &cursor, &slot));
    for (uint64_t i = 0; i < 1000; i++) {
        assert_true(map_put(&map, i * i, &values[i]));
    }
    for (cursor = 0; map_next(&map, &cursor, &slot); seen++) {
        int *value = slot.value;

        assert_int_equal(*value, 0);
        *value = 1;
        assert_int_equal(slot.key, (uint64_t)(value - values) * (uint64_t)(value - values));
    }
    assert_int_equal(seen, 1000);
    map_deinit(&map);
}

static void lookups_in_an_empty_map_return_null(void **state)
{
    struct map map = {0};

    (void)state;
    assert_null(map_get(&map, 1));
    assert_null(map_remove(&map, 1));
    assert_null(map_get_text(&map, "a", 1));
    assert_null(map_remove_text(&map, "", 0));
    map_deinit(&map);
}

static void prefixes_and_the_empty_string_are_distinct_keys(void **state)
{
    struct map map = {0};
    int a, b, c;

    (void)state;
    assert_true(map_put_text(&map, "", 0, &a));
    assert_true(map_put_text(&map, "ab", 1, &b)); /* "a" */
    assert_true(map_put_text(&map, "ab", 2, &c));
    assert_ptr_equal(map_get_text(&map, "", 0), &a);
    assert_ptr_equal(map_get_text(&map, "a", 1), &b);
    assert_ptr_equal(map_get_text(&map, "abc", 2), &c);
    assert_null(map_get_text(&map, "abc", 3));
    map_deinit(&map);
}

/* Placement and sampling depend on them: these values must never change. */
static void hashes_are_the_same_on_every_machine(void **state)
{
    (void)state;
    assert_int_equal(hash_u64(0), 0);
    assert_int_equal(hash_u64(1), 0xb456bcfc34c2cb2cull);
    assert_true(hash_bytes("a", 1) != hash_bytes("b", 1));
    assert_true(hash_bytes("", 0) != hash_bytes("\0", 1));
    assert_true(hash_bytes("12345678", 8) != hash_bytes("123456789", 9));
    assert_true(hash_bytes("", 0) == 0x9ca066f1a4ab2eeaull);
    assert_true(hash_bytes("alluxio", 7) == 0xe1462cd6673e34eull);
    assert_true(hash_bytes("0123456789abcdef!", 17) == 0x4666794d7e9e5ab4ull);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(integer_keys_match_a_model_under_random_operations),
        cmocka_unit_test(string_keys_match_a_model_under_random_operations),
        cmocka_unit_test(iteration_visits_each_entry_once),
        cmocka_unit_test(lookups_in_an_empty_map_return_null),
        cmocka_unit_test(prefixes_and_the_empty_string_are_distinct_keys),
        cmocka_unit_test(hashes_are_the_same_on_every_machine),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
