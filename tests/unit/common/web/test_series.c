#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/web/series.h"

static _Atomic int total, level;

static void read_values(void *context, double *values)
{
    (void)context;
    values[0] = atomic_load(&total);
    values[1] = atomic_load(&level);
    values[2] = values[0];
}

static double newest(struct web_series *series, size_t line, size_t *out_count)
{
    json_t *lines = web_series_json(series);
    json_t *data = json_object_get(json_array_get(lines, line), "data");
    double value;

    *out_count = json_array_size(data);
    value = json_real_value(json_object_get(json_array_get(data, *out_count - 1), "y"));
    json_decref(lines);
    return value;
}

static void totals_become_rates_and_old_points_are_dropped(void **state)
{
    struct sim_clock clock;
    struct web_series_options options = {
        .clock = &clock.clock,
        .interval_ms = 3600000,
        .lines = {{"Read", "bytes", true},
                  {"Used", "percent", false},
                  {"Told", "bytes", true, 30000}},
        .line_count = 3,
        .read = read_values,
    };
    struct web_series *series;
    struct alx_error err;
    size_t count = 0;

    (void)state;
    sim_clock_init(&clock, 1000000);
    atomic_store(&level, 50);
    assert_int_equal(web_series_start(&options, &series, &err), ALX_OK);
    web_series_read(series); /* the series thread also samples once, then sleeps for an hour */
    while (count < 2) {
        (void)newest(series, 0, &count);
    }
    sim_clock_advance_ms(&clock, 2000);
    atomic_store(&total, 3000);
    web_series_read(series);
    assert_true(newest(series, 0, &count) == 1500);
    assert_true(newest(series, 1, &count) == 50);
    sim_clock_advance_ms(&clock, 2000);
    atomic_store(&total, 10); /* the counter was reset */
    web_series_read(series);
    assert_true(newest(series, 0, &count) == 0);
    for (unsigned i = 0; i < WEB_SERIES_POINTS; i++) {
        sim_clock_advance_ms(&clock, 5000);
        atomic_fetch_add(&total, i % 2 == 0 ? 1000 : 0); /* one report every 10 s */
        web_series_read(series);
        assert_true(i < 6 || newest(series, 2, &count) == 100);
    }
    (void)newest(series, 0, &count);
    assert_int_equal(count, WEB_SERIES_POINTS);
    web_series_stop(series);
    web_series_stop(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(totals_become_rates_and_old_points_are_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
