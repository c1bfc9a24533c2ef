/* Tests for the HTML report: runs are labelled by the parameters that differ, text is escaped, and
 * the page loads no external resources. */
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
        (void)remove(names[i]); /* some may not exist */
    }
    return rmdir(directory);
}

#define RESULT(threads, more)                                                                      \
    "{\"className\": \"x.MasterBenchSummary\", \"parameters\": {\"mTag\": \"<b>\", "               \
    "\"mThreads\": " threads                                                                       \
    "}, \"throughput\": 7, \"durationMs\": 1000, \"statistics\": {\"mTimePercentileMs\": "         \
    "[0.5, 1, 20], \"mMaxTimeMs\": [-1, 20]}" more "}"

static void runs_are_labelled_by_differing_parameters(void **state)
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
    (void)fclose(file); /* read-only */
    assert_non_null(strstr(page, "<th>threads=1</th>"));
    assert_non_null(strstr(page, "<p>threads=64: a &amp; b</p>"));
    assert_non_null(strstr(page, "tag=&lt;b>"));
    assert_non_null(strstr(page, "<polyline"));
    assert_null(strstr(page, "http"));
    assert_null(strstr(page, "nan"));
}

/* --write-type=ALL prints such a file. */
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
    (void)fclose(file); /* read-only */
    assert_non_null(strstr(page, "<th>threads=1</th>"));
    assert_non_null(strstr(page, "<th>threads=64</th>"));
}

static void single_thread_count_is_drawn_as_a_dot(void **state)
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
    (void)fclose(file); /* read-only */
    assert_non_null(strstr(page, "<circle"));
    assert_non_null(strstr(page, ">901<"));
}

/* Runs with --stop-count report -1 for every time interval. */
static void unmeasured_values_are_not_drawn(void **state)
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
    (void)fclose(file); /* read-only */
    assert_null(strstr(page, "<polyline"));
}

static void errors_name_the_invalid_input(void **state)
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
        cmocka_unit_test(runs_are_labelled_by_differing_parameters),
        cmocka_unit_test(one_file_may_have_several_results),
        cmocka_unit_test(single_thread_count_is_drawn_as_a_dot),
        cmocka_unit_test(unmeasured_values_are_not_drawn),
        cmocka_unit_test(errors_name_the_invalid_input),
    };

    return cmocka_run_group_tests(tests, enter_directory, remove_directory);
}
