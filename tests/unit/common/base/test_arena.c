#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/arena.h"

static void allocations_are_aligned_and_do_not_overlap(void **state)
{
    struct arena *arena = arena_new(1u << 20);
    uint8_t *pieces[500];
    size_t sizes[500];

    (void)state;
    assert_non_null(arena);
    for (size_t i = 0; i < 500; i++) {
        sizes[i] = (i * 37) % 700;
        pieces[i] = arena_alloc(arena, sizes[i]);
        assert_non_null(pieces[i]);
        assert_int_equal((uintptr_t)pieces[i] % 16, 0);
        memset(pieces[i], (int)(i & 0xff), sizes[i]);
    }
    for (size_t i = 0; i < 500; i++) {
        for (size_t j = 0; j < sizes[i]; j++) {
            assert_int_equal(pieces[i][j], i & 0xff);
        }
    }
    arena_free(arena);
}

static void limit_can_be_reached_but_not_exceeded(void **state)
{
    struct arena *arena = arena_new(1000);

    (void)state;
    assert_null(arena_alloc(arena, 1001));
    assert_non_null(arena_alloc(arena, 1000));
    assert_null(arena_alloc(arena, 1));
    arena_reset(arena);
    assert_non_null(arena_alloc(arena, 1000));
    arena_free(arena);
}

static void huge_allocations_are_refused(void **state)
{
    struct arena *arena = arena_new(1000);

    (void)state;
    assert_null(arena_alloc(arena, SIZE_MAX));
    assert_null(arena_zalloc(arena, SIZE_MAX - 15));
    arena_free(arena);
}

static void memory_is_usable_again_after_a_reset(void **state)
{
    struct arena *arena = arena_new(10u << 20);

    (void)state;
    for (int round = 0; round < 5; round++) {
        for (size_t i = 0; i < 100; i++) {
            uint8_t *piece = arena_zalloc(arena, 5000);

            assert_non_null(piece);
            assert_int_equal(piece[4999], 0);
            memset(piece, 0xee, 5000);
        }
        arena_reset(arena);
    }
    arena_free(arena);
}

static void strings_are_copied_and_formatted(void **state)
{
    struct arena *arena = arena_new(1u << 16);

    (void)state;
    assert_string_equal(arena_strdup(arena, "abc"), "abc");
    assert_string_equal(arena_strndup(arena, "abcdef", 2), "ab");
    assert_string_equal(arena_strdup(arena, ""), "");
    assert_string_equal(arena_printf(arena, "%s-%d", "x", 7), "x-7");
    arena_free(arena);
}

static void protobuf_allocator_uses_the_arena(void **state)
{
    struct arena *arena = arena_new(100);
    ProtobufCAllocator *allocator = arena_protobuf(arena);
    void *piece = allocator->alloc(allocator->allocator_data, 64);

    (void)state;
    assert_non_null(piece);
    allocator->free(allocator->allocator_data, piece); /* does nothing */
    assert_null(allocator->alloc(allocator->allocator_data, 64));
    arena_free(arena);
    arena_free(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(allocations_are_aligned_and_do_not_overlap),
        cmocka_unit_test(limit_can_be_reached_but_not_exceeded),
        cmocka_unit_test(huge_allocations_are_refused),
        cmocka_unit_test(memory_is_usable_again_after_a_reset),
        cmocka_unit_test(strings_are_copied_and_formatted),
        cmocka_unit_test(protobuf_allocator_uses_the_arena),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
