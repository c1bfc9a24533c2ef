#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/http/text.h"

static void expect_escaped(const char *text, const char *kept, const char *expected)
{
    struct buf out = {0};

    assert_true(http_escape(&out, text, kept));
    assert_string_equal(buf_text(&out), expected);
    buf_deinit(&out);
}

static void all_but_unreserved_characters_are_escaped(void **state)
{
    (void)state;
    expect_escaped("AZaz09-_.~", "", "AZaz09-_.~");
    expect_escaped("a b+c=d%&?#:@,!()'*$;[]\"|\\", "",
                   "a%20b%2Bc%3Dd%25%26%3F%23%3A%40%2C%21%28%29%27%2A%24%3B%5B%5D%22%7C%5C");
    expect_escaped("/x/\xC3\xA9\x7F", "/", "/x/%C3%A9%7F");
    expect_escaped("a/b", "", "a%2Fb");
}

static void unescape_reverses_escape(void **state)
{
    char text[] = "a%20b%2fc%C3%a9+%zz%4", nul[] = "a%00b";

    (void)state;
    assert_true(http_unescape(text));
    assert_string_equal(text, "a b/c\xC3\xA9+%zz%4");
    assert_false(http_unescape(nul));
}

static void expect_resolved(const char *reference, const char *expected)
{
    struct buf out = {0};

    assert_true(http_resolve(&out, "http://h:1/a/b?x#y", reference));
    assert_string_equal(buf_text(&out), expected);
    buf_deinit(&out);
}

static void references_resolve_against_the_base_url(void **state)
{
    struct buf out = {0};

    (void)state;
    expect_resolved("c%20d", "http://h:1/a/c%20d");
    expect_resolved("/c?z=1", "http://h:1/c?z=1");
    expect_resolved("https://other/c", "https://other/c");
    expect_resolved("//other/c", "http://other/c");
    assert_false(http_resolve(&out, "http://h:1/", "http://[/"));
    buf_deinit(&out);
}

static void all_http_date_formats_are_parsed(void **state)
{
    static const char *const same[] = {"Sun, 06 Nov 1994 08:49:37 GMT",
                                       "Sunday, 06-Nov-94 08:49:37 GMT",
                                       "Sun Nov  6 08:49:37 1994"};
    int64_t s;

    (void)state;
    for (size_t i = 0; i < 3; i++) {
        s = 0;
        assert_true(http_parse_date(same[i], &s));
        assert_int_equal(s, 784111777);
    }
    assert_false(http_parse_date("tomorrow", &s));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_but_unreserved_characters_are_escaped),
        cmocka_unit_test(unescape_reverses_escape),
        cmocka_unit_test(references_resolve_against_the_base_url),
        cmocka_unit_test(all_http_date_formats_are_parsed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
