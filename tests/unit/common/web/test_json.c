#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/web/json.h"

static void expect(json_t *text, const char *wanted)
{
    assert_non_null(text);
    assert_string_equal(json_string_value(text), wanted);
    json_decref(text);
}

#define BAD "\xef\xbf\xbd"

static void invalid_utf8_is_replaced(void **state)
{
    (void)state;
    expect(web_text(NULL), "");
    expect(web_text("a\n<script>"), "a\n<script>");
    expect(web_text("\xc3\xa9 \xe2\x82\xac \xf0\x9f\x98\x80"),
           "\xc3\xa9 \xe2\x82\xac \xf0\x9f\x98\x80");
    expect(web_text("\xff"), BAD);
    expect(web_text("a\xe2\x82"), "a" BAD BAD);            /* truncated */
    expect(web_text("\xc0\xaf"), BAD BAD);                 /* overlong "/" */
    expect(web_text("\xed\xa0\x80"), BAD BAD BAD);         /* lone surrogate */
    expect(web_text("\xf4\x90\x80\x80"), BAD BAD BAD BAD); /* above U+10FFFF */
    expect(web_text("\xe0\x80\x80"), BAD BAD BAD);
    expect(web_text("\xf0\x80\x80\x80x"), BAD BAD BAD BAD "x");
    json_t *zero = web_bytes("a\0b", 3);

    assert_int_equal(json_string_length(zero), 3);
    json_decref(zero);
    for (int first = 1; first < 256; first++) { /* jansson must accept every result */
        for (int second = 1; second < 256; second++) {
            char text[] = {(char)first, (char)second, '\x80', '\0'};
            json_t *made = web_text(text);

            assert_non_null(made);
            json_decref(made);
        }
    }
}

static void paths_are_percent_encoded(void **state)
{
    (void)state;
    expect(web_url_text("/a b/\xff&c=d#e%20"), "/a%20b/%FF%26c%3Dd%23e%2520");
    expect(web_url_text(""), "");
}

static void percentages_are_clamped(void **state)
{
    (void)state;
    assert_int_equal(web_percent(1, 2), 50);
    assert_int_equal(web_percent(3, 2), 100);
    assert_int_equal(web_percent(1, 0), 0);
    assert_int_equal(web_percent(-1, -1), 0);
    assert_int_equal(web_percent(INT64_MAX, INT64_MAX), 100);
}

static void response_may_be_a_scalar(void **state)
{
    struct web_response answer = {0};

    (void)state;
    assert_int_equal(web_reply(&answer, json_integer(7)), 200);
    assert_string_equal(buf_text(&answer.body), "7");
    buf_clear(&answer.body);
    assert_int_equal(web_reply(&answer, NULL), 500);
    assert_int_equal(answer.body.length_bytes, 0);
    buf_deinit(&answer.body);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(invalid_utf8_is_replaced),
        cmocka_unit_test(paths_are_percent_encoded),
        cmocka_unit_test(percentages_are_clamped),
        cmocka_unit_test(response_may_be_a_scalar),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
