#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/buf.h"

static void appends_keep_their_order(void **state)
{
    struct buf buf = {0};

    (void)state;
    assert_true(buf_append_text(&buf, "abc"));
    assert_true(buf_append(&buf, "\0x", 2));
    assert_true(buf_append(&buf, NULL, 0));
    assert_true(buf_printf(&buf, "%05d", 42));
    assert_int_equal(buf.length_bytes, 10);
    assert_memory_equal(buf.data, "abc\0x00042", 10);
    buf_deinit(&buf);
    assert_null(buf.data);
}

static void growth_preserves_the_contents(void **state)
{
    struct buf buf = {0};

    (void)state;
    for (size_t i = 0; i < 100000; i++) {
        uint8_t byte = (uint8_t)(i * 7);

        assert_true(buf_append(&buf, &byte, 1));
    }
    for (size_t i = 0; i < 100000; i++) {
        assert_int_equal(buf.data[i], (uint8_t)(i * 7));
    }
    buf_deinit(&buf);
}

static void text_ends_with_a_nul_that_is_not_counted(void **state)
{
    struct buf buf = {0};

    (void)state;
    assert_string_equal(buf_text(&buf), "");
    assert_true(buf_printf(&buf, "%s", "hello"));
    assert_string_equal(buf_text(&buf), "hello");
    assert_int_equal(buf.length_bytes, 5);
    buf_clear(&buf);
    assert_string_equal(buf_text(&buf), "");
    buf_deinit(&buf);
}

static void consuming_drops_the_front(void **state)
{
    struct buf buf = {0};

    (void)state;
    assert_true(buf_append_text(&buf, "abcdef"));
    buf_consume(&buf, 2);
    assert_string_equal(buf_text(&buf), "cdef");
    buf_consume(&buf, 0);
    buf_consume(&buf, 4);
    assert_int_equal(buf.length_bytes, 0);
    buf_deinit(&buf);
}

static void an_impossible_size_is_refused_and_changes_nothing(void **state)
{
    struct buf buf = {0};

    (void)state;
    assert_true(buf_append_text(&buf, "abc"));
    assert_false(buf_reserve(&buf, SIZE_MAX));
    assert_false(buf_reserve(&buf, SIZE_MAX / 2));
    assert_string_equal(buf_text(&buf), "abc");
    buf_deinit(&buf);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(appends_keep_their_order),
        cmocka_unit_test(growth_preserves_the_contents),
        cmocka_unit_test(text_ends_with_a_nul_that_is_not_counted),
        cmocka_unit_test(consuming_drops_the_front),
        cmocka_unit_test(an_impossible_size_is_refused_and_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
