#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/conf/conf.h"

typedef enum alx_code (*parse_fn)(const char *text, int64_t *out, struct alx_error *err);

static void expect_parsed(parse_fn parse, const char *text, int64_t value)
{
    struct alx_error err;
    int64_t found = -77;

    if (parse(text, &found, &err) != ALX_OK) {
        fail_msg("%s", err.message);
    }
    assert_int_equal(found, value);
}

static void expect_refused(parse_fn parse, const char *text)
{
    struct alx_error err;
    int64_t found = -77;

    assert_int_equal(parse(text, &found, &err), ALX_INVALID_ARGUMENT);
    assert_int_equal(found, -77);
    assert_non_null(strstr(err.message, text));
}

static void size_units_are_powers_of_1024(void **state)
{
    (void)state;
    expect_parsed(conf_parse_bytes, "0", 0);
    expect_parsed(conf_parse_bytes, "512", 512);
    expect_parsed(conf_parse_bytes, "512B", 512);
    expect_parsed(conf_parse_bytes, "64KB", 65536);
    expect_parsed(conf_parse_bytes, "64k", 65536);
    expect_parsed(conf_parse_bytes, "64 MB", 64 << 20);
    expect_parsed(conf_parse_bytes, "1.5GB", 3ll << 29);
    expect_parsed(conf_parse_bytes, ".5kb", 512);
    expect_parsed(conf_parse_bytes, "2Tb", 2ll << 40);
    expect_parsed(conf_parse_bytes, "1PB", 1ll << 50);
    expect_parsed(conf_parse_bytes, "3Ki", 3 << 10);
    expect_parsed(conf_parse_bytes, "512MiB", 512 << 20);
    expect_parsed(conf_parse_bytes, "4Gi", 4ll << 30);
    expect_parsed(conf_parse_bytes, "1.5TiB", 3ll << 39);
    expect_parsed(conf_parse_bytes, "2Pi", 2ll << 50);
    expect_parsed(conf_parse_bytes, " 7mb ", 7 << 20);
    expect_parsed(conf_parse_bytes, "-1", -1);
    expect_parsed(conf_parse_bytes, "9223372036854775807", INT64_MAX);
}

static void durations_are_read_with_all_units(void **state)
{
    (void)state;
    expect_parsed(conf_parse_ms, "100", 100);
    expect_parsed(conf_parse_ms, "10ms", 10);
    expect_parsed(conf_parse_ms, "5s", 5000);
    expect_parsed(conf_parse_ms, "5sec", 5000);
    expect_parsed(conf_parse_ms, "3m", 180000);
    expect_parsed(conf_parse_ms, "3min", 180000);
    expect_parsed(conf_parse_ms, "1h", 3600000);
    expect_parsed(conf_parse_ms, "1hr", 3600000);
    expect_parsed(conf_parse_ms, "1hour", 3600000);
    expect_parsed(conf_parse_ms, "2d", 172800000);
    expect_parsed(conf_parse_ms, "2 Day", 172800000);
    expect_parsed(conf_parse_ms, "0.5s", 500);
    expect_parsed(conf_parse_ms, "-1", -1);
}

static void other_forms_and_too_large_values_are_refused(void **state)
{
    static const char *const texts[] = {
        "x",   "MB", "1..5MB", "1MBx", "5 fortnights", "0x10", "1e3", "9223372036854775808",
        "--1", "1 2"};

    (void)state;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        expect_refused(conf_parse_bytes, texts[i]);
        expect_refused(conf_parse_ms, texts[i]);
    }
    expect_refused(conf_parse_bytes, "");
    expect_refused(conf_parse_bytes, "8192PB"); /* 2^63 */
    expect_refused(conf_parse_bytes, "8192.0PB");
    expect_refused(conf_parse_bytes, "1min");
    expect_refused(conf_parse_ms, "1kb");
    expect_refused(conf_parse_ms, "9223372036854775807s");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(size_units_are_powers_of_1024),
        cmocka_unit_test(durations_are_read_with_all_units),
        cmocka_unit_test(other_forms_and_too_large_values_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
