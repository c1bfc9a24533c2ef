#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/metrics/histogram.h"

static double recorded_value(uint64_t value)
{
    struct histogram *histogram = calloc(1, sizeof(*histogram));
    struct histogram_view *view = calloc(1, sizeof(*view));
    double found;

    assert_non_null(histogram);
    assert_non_null(view);
    histogram_record(histogram, value);
    histogram_record(histogram, UINT64_C(1) << 60); /* keeps the maximum from capping the result */
    histogram_read(histogram, view);
    assert_int_equal(view->count, 2);
    found = histogram_quantile(view, 0.5);
    free(histogram);
    free(view);
    return found;
}

static void quantiles_are_accurate_within_four_percent(void **state)
{
    (void)state;
    for (uint64_t value = 0; value < 16; value++) {
        assert_true(recorded_value(value) == (double)value);
    }
    for (uint64_t value = 16; value < UINT64_C(1) << 42; value += value / 7 + 1) {
        double found = recorded_value(value), off = found - (double)value;

        assert_true((off < 0 ? -off : off) <= 0.032 * (double)value);
    }
}

static void values_beyond_the_scale_go_to_the_last_bucket(void **state)
{
    struct histogram *histogram = calloc(1, sizeof(*histogram));
    struct histogram_view *view = calloc(1, sizeof(*view));

    (void)state;
    assert_non_null(histogram);
    assert_non_null(view);
    histogram_record(histogram, UINT64_MAX);
    histogram_read(histogram, view);
    assert_int_equal(view->max, UINT64_MAX);
    assert_true(histogram_quantile(view, 1) > 4e12);
    histogram_clear(histogram);
    histogram_read(histogram, view);
    assert_int_equal(view->count, 0);
    assert_int_equal(view->max, 0);
    assert_true(histogram_quantile(view, 0.5) == 0);
    free(histogram);
    free(view);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(quantiles_are_accurate_within_four_percent),
        cmocka_unit_test(values_beyond_the_scale_go_to_the_last_bucket),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
