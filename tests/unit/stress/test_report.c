/* The page of results: runs go by what differs, all text is text, and nothing is loaded from elsewhere. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "stress/report.h"

static char directory[] = "/tmp/report-XXXXXX";

static void write_file(const char *name, const char *text)
{
    FILE *file = fopen(name, "w");

    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static int enter_directory(void **state)
{
    (void)state;
    return mkdtemp(directory) != NULL && chdir(directory) == 0 ? 0 : -1;
}

static int remove_directory(void **state)
{
    static const char *const names[] = {"a.json", "b.json", "c.json", "page.html"};

    (void)state;
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        (void)remove(names[i]); /* not each test makes all */
    }
    return rmdir(directory);
}

#define RESULT(threads, more)                                                                      \
    "{\"className\": \"x.MasterBenchSummary\", \"parameters\": {\"mTag\": \"<b>\", "               \
    "\"mThreads\": " threads                                                                       \
    "}, \"throughput\": 7, \"durationMs\": 1000, \"statistics\": {\"mTimePercentileMs\": "         \
    "[0.5, 1, 20], \"mMaxTimeMs\": [-1, 20]}" more "}"

static void runs_go_by_what_differs(void **state)
{
    char *argv[] = {"report", "--input", "a.json", "--input=b.json", "--output", "page.html"};
    static char page[65536];
    struct alx_error err;
    FILE *file;

    (void)state;
    write_file("a.json", RESULT("1", ""));
    write_file("b.json", RESULT("64", ", \"nodeResults\": {\"h\": {\"errors\": [\"a & b\"]}}"));
    assert_int_equal(stress_report(6, argv, &err), ALX_OK);
    file = fopen("page.html", "r");
    assert_non_null(file);
    assert_true(fread(page, 1, sizeof(page) - 1, file) > 0);
    (void)fclose(file); /* only read from */
    assert_non_null(strstr(page, "<th>threads=1</th>"));
    assert_non_null(strstr(page, "<p>threads=64: a &amp; b</p>"));
    assert_non_null(strstr(page, "tag=&lt;b>"));
    assert_non_null(strstr(page, "<polyline"));
    assert_null(strstr(page, "http"));
    assert_null(strstr(page, "nan"));
}

/* What --write-type=ALL prints. */
static void one_file_may_have_several_results(void **state)
{
    char *argv[] = {"report", "--input=a.json", "--output=page.html"};
    static char page[65536];
    struct alx_error err;
    FILE *file;

    (void)state;
    write_file("a.json", "WriteType : Must_Cache\n" RESULT(
                             "1", "") "\nWriteType : Through\n" RESULT("64", "") "\n");
    assert_int_equal(stress_report(3, argv, &err), ALX_OK);
    file = fopen("page.html", "r");
    assert_non_null(file);
    assert_true(fread(page, 1, sizeof(page) - 1, file) > 0);
    (void)fclose(file); /* only read from */
    assert_non_null(strstr(page, "<th>threads=1</th>"));
    assert_non_null(strstr(page, "<th>threads=64</th>"));
}

static void one_number_of_threads_is_a_dot(void **state)
{
    char *argv[] = {"report", "--input=a.json", "--output=page.html"};
    char page[16384] = "";
    struct alx_error err;
    FILE *file;

    (void)state;
    write_file("a.json", "{\"className\": \"x.ClientIOSummary\", \"parameters\": {}, "
                         "\"threadCountIoMbps\": {\"4\": 900}, \"throughput\": 901}");
    assert_int_equal(stress_report(3, argv, &err), ALX_OK);
    file = fopen("page.html", "r");
    assert_non_null(file);
    assert_true(fread(page, 1, sizeof(page) - 1, file) > 0);
    (void)fclose(file); /* only read from */
    assert_non_null(strstr(page, "<circle"));
    assert_non_null(strstr(page, ">901<"));
}

/* Runs with --stop-count have -1 for all parts of their time. */
static void what_was_not_measured_is_not_drawn(void **state)
{
    char *argv[] = {"report", "--input=a.json", "--output=page.html"};
    char page[16384] = "";
    struct alx_error err;
    FILE *file;

    (void)state;
    write_file("a.json", "{\"className\": \"x.MasterBenchSummary\", \"parameters\": {}, "
                         "\"durationMs\": 1000, \"statistics\": {\"mMaxTimeMs\": [-1e-6, -1e-6]}}");
    assert_int_equal(stress_report(3, argv, &err), ALX_OK);
    file = fopen("page.html", "r");
    assert_non_null(file);
    assert_true(fread(page, 1, sizeof(page) - 1, file) > 0);
    (void)fclose(file); /* only read from */
    assert_null(strstr(page, "<polyline"));
}

static void what_is_no_result_is_named(void **state)
{
    char *argv[] = {"report", "--input", "c.json", "--output", "page.html"};
    struct alx_error err;

    (void)state;
    assert_int_equal(stress_report(5, argv, &err), ALX_NOT_FOUND);
    assert_non_null(strstr(err.message, "c.json"));
    write_file("c.json", "{\"className\": 1}");
    assert_int_equal(stress_report(5, argv, &err), ALX_INVALID_ARGUMENT);
    assert_string_equal(err.message, "c.json is not a benchmark result");
    assert_int_equal(stress_report(3, argv, &err), ALX_INVALID_ARGUMENT);
    assert_string_equal(err.message, "--output=<local file> is missing");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(runs_go_by_what_differs),
        cmocka_unit_test(one_file_may_have_several_results),
        cmocka_unit_test(one_number_of_threads_is_a_dot),
        cmocka_unit_test(what_was_not_measured_is_not_drawn),
        cmocka_unit_test(what_is_no_result_is_named),
    };

    return cmocka_run_group_tests(tests, enter_directory, remove_directory);
}
