#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/buf.h"
#include "common/conf/conf_internal.h"

static enum alx_code collect(void *context, const char *key, const char *value, unsigned line,
                             struct alx_error *err)
{
    (void)err;
    assert_true(buf_printf(context, "%u<%s><%s>", line, key, value));
    return ALX_OK;
}

/* Assert that @text parses to @expected, which has line<key><value> for each entry. */
static void expect_entries(const char *text, const char *expected)
{
    struct buf found = {0};
    struct alx_error err;

    if (properties_parse(text, strlen(text), collect, &found, &err) != ALX_OK) {
        fail_msg("%s", err.message);
    }
    assert_string_equal(buf_text(&found), expected);
    buf_deinit(&found);
}

static void expect_refused(const char *text, size_t bytes, const char *word)
{
    struct buf found = {0};
    struct alx_error err;

    assert_int_equal(properties_parse(text, bytes, collect, &found, &err), ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, word));
    buf_deinit(&found);
}

static void every_separator_is_understood(void **state)
{
    (void)state;
    expect_entries("a=b", "1<a><b>");
    expect_entries("a = b\nc:d\re f\r\ng\t:\th", "1<a><b>2<c><d>3<e><f>4<g><h>");
    expect_entries("a==b\nc=d=e\nf:=g\nh i=j", "1<a><=b>2<c><d=e>3<f><=g>4<h><i=j>");
    expect_entries("alone\n=value\nempty=\n", "1<alone><>2<><value>3<empty><>");
    expect_entries("  \t indented = x  ", "1<indented><x  >");
}

static void comments_and_blank_lines_are_skipped(void **state)
{
    (void)state;
    expect_entries("# a=b\n  ! c=d\n\n   \n\t# x\\\ny=z#w", "6<y><z#w>");
    expect_entries("", "");
    expect_entries("\n\n", "");
    expect_entries("#", "");
}

static void lines_are_continued(void **state)
{
    (void)state;
    expect_entries("a=b\\\n   c\\\r\n\td\ne=f", "1<a><bcd>4<e><f>");
    expect_entries("a\\\nb=c", "1<ab><c>");
    expect_entries("a=b\\", "1<a><b>");
    expect_entries("a=b\\\\\nc=d", "1<a><b\\>2<c><d>");
    expect_entries("a=b\\\n# no comment", "1<a><b# no comment>");
}

static void escapes_are_replaced(void **state)
{
    (void)state;
    expect_entries("a\\=b\\:c\\ d=e", "1<a=b:c d><e>");
    expect_entries("a=\\t\\n\\r\\f\\q", "1<a><\t\n\r\fq>");
    expect_entries("a=\\u0041\\u00e4\\u20ac\\ud83d\\ude00",
                   "1<a><A\xc3\xa4\xe2\x82\xac\xf0\x9f\x98\x80>");
    expect_entries("a=\xc3\xa4", "1<a><\xc3\xa4>");
}

static void malformed_input_is_refused_with_its_line_number(void **state)
{
    (void)state;
    expect_refused("ok=1\na=\\u12", 11, "line 2");
    expect_refused("a=\\u12g4", 8, "line 1");
    expect_refused("a=\\ud83d", 8, "surrogate");
    expect_refused("a=\\ude00", 8, "surrogate");
    expect_refused("a=\\ud83d\\u0041", 14, "surrogate");
    expect_refused("a=\\u0000", 8, "0000");
    expect_refused("a=b\0c", 5, "NUL");
    expect_refused("a=\\\0", 4, "NUL");
}

static void keys_and_values_have_a_limit(void **state)
{
    size_t value_at = CONF_KEY_BYTES_MAX + 1;
    char *text = malloc(value_at + CONF_VALUE_BYTES_MAX + 2);
    struct buf found = {0};
    struct alx_error err;

    (void)state;
    assert_non_null(text);
    memset(text, 'x', value_at + CONF_VALUE_BYTES_MAX + 1);
    text[value_at - 1] = '=';
    assert_int_equal(properties_parse(text, value_at + CONF_VALUE_BYTES_MAX, collect, &found, &err),
                     ALX_OK);
    expect_refused(text, value_at + CONF_VALUE_BYTES_MAX + 1, "value is too long");
    text[value_at - 1] = 'x';
    text[value_at] = '=';
    expect_refused(text, value_at + 10, "key is too long");
    buf_deinit(&found);
    free(text);
}

/* Truncate at every byte. The parser must fail or return fewer entries, and never read past the end
 * (the sanitizer checks this). */
static void truncated_file_is_parsed_safely(void **state)
{
    static const char whole[] = "# c\na\\u0041 = b\\\n  c\\ud83d\\ude00\r\nd:e\\";

    (void)state;
    for (size_t bytes = 0; bytes < sizeof(whole); bytes++) {
        char *copy = malloc(bytes + 1);
        struct buf found = {0};
        struct alx_error err;

        assert_non_null(copy);
        memcpy(copy, whole, bytes);
        copy = realloc(copy, bytes > 0 ? bytes : 1);
        enum alx_code code = properties_parse(copy, bytes, collect, &found, &err);

        assert_true(code == ALX_OK || code == ALX_INVALID_ARGUMENT);
        buf_deinit(&found);
        free(copy);
    }
}

static void files_are_read_and_errors_name_them(void **state)
{
    char path[] = "/tmp/alx-properties-XXXXXX";
    struct buf found = {0};
    struct alx_error err;
    int fd = mkstemp(path);

    (void)state;
    assert_true(fd >= 0);
    assert_int_equal(write(fd, "a=1\nb=\\uX", 9), 9);
    assert_int_equal(properties_read_file(path, collect, &found, &err), ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, path));
    assert_non_null(strstr(err.message, "line 2"));
    assert_int_equal(ftruncate(fd, 4), 0);
    buf_clear(&found);
    assert_int_equal(properties_read_file(path, collect, &found, &err), ALX_OK);
    assert_string_equal(buf_text(&found), "1<a><1>");
    assert_int_equal(ftruncate(fd, CONF_FILE_BYTES_MAX + 1), 0);
    assert_int_equal(properties_read_file(path, collect, &found, &err), ALX_INVALID_ARGUMENT);
    (void)close(fd);
    (void)unlink(path);
    assert_int_equal(properties_read_file(path, collect, &found, &err), ALX_NOT_FOUND);
    buf_deinit(&found);
}

static void similar_key_is_suggested(void **state)
{
    (void)state;
    assert_string_equal(conf_nearest_key("alluxio.worker.rpc.prot"), "alluxio.worker.rpc.port");
    assert_string_equal(conf_nearest_key("aluxio.master.hostname"), "alluxio.master.hostname");
    assert_null(conf_nearest_key("something.else.entirely"));
    assert_null(conf_nearest_key("x"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_separator_is_understood),
        cmocka_unit_test(comments_and_blank_lines_are_skipped),
        cmocka_unit_test(lines_are_continued),
        cmocka_unit_test(escapes_are_replaced),
        cmocka_unit_test(malformed_input_is_refused_with_its_line_number),
        cmocka_unit_test(keys_and_values_have_a_limit),
        cmocka_unit_test(truncated_file_is_parsed_safely),
        cmocka_unit_test(files_are_read_and_errors_name_them),
        cmocka_unit_test(similar_key_is_suggested),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
