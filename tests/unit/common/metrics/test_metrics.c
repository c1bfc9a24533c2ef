#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <jansson.h>

#include "common/metrics/metrics.h"

static const char *prometheus(struct buf *out)
{
    buf_clear(out);
    assert_true(metrics_render_prometheus(out));
    return buf_text(out);
}

static void same_name_returns_the_same_metric(void **state)
{
    struct metric *a = metric_counter("Test.One", "A counter.");

    (void)state;
    assert_ptr_equal(a, metric_counter("Test.One", "Another help."));
    metric_add(a, 2);
    metric_add(metric_counter("Test.One", ""), 3);
    assert_int_equal(metric_value(a), 5);
}

static void gauges_go_up_and_down(void **state)
{
    struct metric *gauge = metric_gauge("Test.Gauge", "A gauge.");

    (void)state;
    metric_set(gauge, 10);
    metric_add(gauge, -15);
    assert_int_equal(metric_value(gauge), -5);
}

static int64_t read_number(void *context)
{
    /* Registering a metric from a gauge callback must not deadlock. */
    (void)metric_counter("Test.FromInside", "Made while rendering.");
    return *(const int64_t *)context;
}

static void a_gauge_is_read_when_it_is_rendered(void **state)
{
    static int64_t number = 7;
    struct buf out = {0};

    (void)state;
    metric_gauge_fn("Test.Asked", "Asked.", read_number, &number);
    assert_non_null(strstr(prometheus(&out), "\nTest_Asked 7\n"));
    number = 8;
    assert_non_null(strstr(prometheus(&out), "\nTest_Asked 8\n"));
    buf_deinit(&out);
}

static void *count_up(void *arg)
{
    struct metric *const *metrics = arg;

    for (uint64_t i = 0; i < 10000; i++) {
        metric_add(metrics[0], 1);
        metric_record_ns(metrics[1], i);
        metric_add(metrics[2], i % 2 == 0 ? 1 : -1);
    }
    return NULL;
}

static void concurrent_updates_are_not_lost(void **state)
{
    struct metric *metrics[] = {metric_counter("Test.Many", "x"),
                                metric_timer("Test.ManyTimes", "x"),
                                metric_gauge("Test.ManyGauge", "x")};
    pthread_t threads[10];

    (void)state;
    for (int i = 0; i < 10; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, count_up, metrics), 0);
    }
    for (int i = 0; i < 10; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
    assert_int_equal(metric_value(metrics[0]), 100000);
    assert_int_equal(metric_value(metrics[1]), 100000);
    assert_int_equal(metric_value(metrics[2]), 0);
}

/* Return the number that follows @name in @text. */
static double number_after(const char *text, const char *name)
{
    const char *at = strstr(text, name);

    if (at == NULL) {
        fail_msg("%s is not in:\n%s", name, text);
        return 0;
    }
    return strtod(at + strlen(name), NULL);
}

static void a_timer_is_a_summary_in_seconds(void **state)
{
    struct metric *timer = metric_timer("Test.Timer", "A timer.");
    struct buf out = {0};

    (void)state;
    for (uint64_t ms = 1; ms <= 1000; ms++) {
        metric_record_ns(timer, ms * 1000000u);
    }
    const char *text = prometheus(&out);

    assert_non_null(strstr(text, "# HELP Test_Timer A timer.\n# TYPE Test_Timer summary\n"));
    assert_true(number_after(text, "Test_Timer_count ") == 1000);
    assert_true(number_after(text, "Test_Timer_sum ") == 500.5);
    assert_in_range(number_after(text, "Test_Timer{quantile=\"0.5\"} ") * 1000, 480, 520);
    assert_in_range(number_after(text, "Test_Timer{quantile=\"0.95\"} ") * 1000, 915, 985);
    assert_in_range(number_after(text, "Test_Timer{quantile=\"0.99\"} ") * 1000, 955, 1000);
    assert_in_range(number_after(text, "Test_Timer{quantile=\"0.999\"} ") * 1000, 965, 1000);
    buf_deinit(&out);
}

static void tagged_timer_also_updates_its_parent(void **state)
{
    const struct metric_tag tags[] = {
        {"UFS", "s3://b/\"a\".d"}, {"Operation", "Read"}, {NULL, NULL}};
    const struct metric_tag other[] = {{"Operation", "List"}, {NULL, NULL}};
    struct metric *whole = metric_timer("Test.Whole", "All of them.");
    struct metric *part = metric_timer_part(whole, NULL, tags);
    struct buf out = {0};

    (void)state;
    assert_ptr_equal(metric_timer_part(whole, NULL, tags), part);
    (void)metric_timer_part(whole, "Test.List", other);
    metric_record_ns(part, 5000);
    metric_record_ns(part, 5000000);
    assert_int_equal(metric_value(whole), 2);
    const char *text = prometheus(&out);

    assert_non_null(strstr(text, "\nTest_Whole_count 2\n"));
    assert_non_null(strstr(text, "# TYPE Test_Whole_seconds histogram\n"));
#define LABELS "ufs=\"s3://b/\\\"a\\\".d\",operation=\"Read\""
    assert_non_null(strstr(text, "\nTest_Whole_seconds_bucket{" LABELS ",le=\"4.096e-06\"} 0\n"));
    assert_non_null(strstr(text, "\nTest_Whole_seconds_bucket{" LABELS ",le=\"8.192e-06\"} 1\n"));
    assert_non_null(strstr(text, "\nTest_Whole_seconds_bucket{" LABELS ",le=\"+Inf\"} 2\n"));
    assert_non_null(strstr(text, "\nTest_Whole_seconds_sum{" LABELS "} 0.005005\n"));
    assert_non_null(strstr(text, "\nTest_Whole_seconds_count{" LABELS "} 2\n"));
    assert_null(strstr(text, "Test_List")); /* it has no samples */
    metric_record_ns(metric_timer_part(whole, "Test.List", other), 1);
    text = prometheus(&out);
    assert_non_null(strstr(text, "\nTest_List_count 1\n"));
    assert_non_null(strstr(text, "\nTest_Whole_seconds_count{operation=\"List\"} 1\n"));
    assert_non_null(strstr(text, "\nTest_Whole_count 3\n"));
    buf_deinit(&out);
}

static void per_user_timer_also_updates_its_parents(void **state)
{
    const struct metric_tag tags[] = {{"Operation", "Get"}, {NULL, NULL}};
    struct metric *whole = metric_timer("Test.Calls", "All of them.");
    struct metric *part = metric_timer_part(whole, "Test.Get", tags);
    struct buf out = {0};
    char user[16];

    (void)state;
    metric_record_ns(metric_timer_of_user(part, "alice"), 5000);
    metric_record_ns(metric_timer_of_user(part, "alice"), 5000);
    const char *text = prometheus(&out);

    assert_non_null(strstr(text, "\nTest_Get_User:alice_count 2\n"));
    assert_non_null(strstr(text, "\nTest_Get_count 2\n"));
    assert_non_null(strstr(text, "\nTest_Calls_count 2\n"));
    assert_non_null(strstr(text, "\nTest_Calls_seconds_count{operation=\"Get\"} 2\n"));
    assert_null(strstr(text, "user=\"alice\""));
    assert_ptr_equal(metric_timer_of_user(part, ""), part);
    for (unsigned count = 2; count <= METRIC_USERS_MAX + 1; count++) {
        (void)snprintf(user, sizeof(user), "user%u", count);
        assert_int_equal(metric_timer_of_user(part, user) == part, count > METRIC_USERS_MAX);
    }
    assert_int_equal(metric_value(metric_timer_of_user(part, "alice")), 2);
    buf_deinit(&out);
}

static void per_user_counters_are_limited(void **state)
{
    struct metric *counter = metric_counter("Test.Failures", "x");
    struct buf out = {0};
    char user[16];

    (void)state;
    metric_add_of_user(counter, "", 1);
    for (unsigned count = 1; count <= METRIC_USERS_MAX + 1; count++) {
        (void)snprintf(user, sizeof(user), "user%u", count);
        metric_add_of_user(counter, user, 2);
    }
    const char *text = prometheus(&out);

    assert_int_equal(metric_value(counter), 1 + 2 * (METRIC_USERS_MAX + 1));
    assert_non_null(strstr(text, "\nTest_Failures_User:user32 2\n"));
    assert_null(strstr(text, "Test_Failures_User:user33"));
    assert_null(strstr(text, "Test_Failures{")); /* a sum over labels would count twice */
    buf_deinit(&out);
}

static void tags_are_labels_too(void **state)
{
    struct buf out = {0};

    (void)state;
    metric_add(metric_counter_of("Test.PerUfs", "UFS", "/a.b/100%", "x"), 7);
    metric_add(metric_counter_of("Test.PerUfs", "UFS", "/\xff", "x"), 8); /* invalid UTF-8 */
    const char *text = prometheus(&out);

    assert_non_null(strstr(text, "\nTest_PerUfs_UFS:_2Fa_2Eb_2F100_25 7\n"));
    assert_non_null(strstr(text, "\nTest_PerUfs{ufs=\"/a.b/100%\"} 7\n"));
    assert_non_null(strstr(text, "\nTest_PerUfs{ufs=\"/%FF\"} 8\n"));
    assert_null(strstr(strstr(text, "# TYPE Test_PerUfs ") + 1, "# TYPE Test_PerUfs "));
    buf_deinit(&out);
}

static double read_ratio(void *context)
{
    (void)context;
    return 0.25;
}

static void real_gauge_keeps_its_fraction(void **state)
{
    struct buf out = {0};

    (void)state;
    metric_real_fn("Test.Share", "x", read_ratio, NULL);
    assert_non_null(strstr(prometheus(&out), "\nTest_Share 0.25\n"));
    buf_clear(&out);
    assert_true(metrics_render_json(&out));
    assert_non_null(strstr(buf_text(&out), "\"Test.Share\":{\"value\":0.25}"));
    buf_deinit(&out);
}

static void prometheus_output_is_well_formed(void **state)
{
    struct buf out = {0};

    (void)state;
    metric_add(metric_counter("Test.Odd-Name.UFS:s3://b/ä", "Back\\slash\nand line."), 1);
    metric_add(metric_counter("9.lives", "Starts with a digit."), 9);
    metric_add(metric_counter("Test.Twice", "x"), 1);
    metric_add(metric_counter("Test_Twice", "x"), 2);
    const char *text = prometheus(&out);

    assert_non_null(strstr(text, "# HELP Test_Odd_Name_UFS:s3:__b___ Back\\\\slash\\nand line.\n"
                                 "# TYPE Test_Odd_Name_UFS:s3:__b___ counter\n"
                                 "Test_Odd_Name_UFS:s3:__b___ 1\n"));
    assert_non_null(strstr(text, "\n_9_lives 9\n"));
    const char *twice = strstr(text, "# TYPE Test_Twice ");

    assert_non_null(twice);
    assert_null(strstr(twice + 1, "# TYPE Test_Twice ")); /* scrapers reject duplicates */
    buf_deinit(&out);
}

static void a_workers_metrics_are_shown_with_its_host(void **state)
{
    struct buf out = {0};

    (void)state;
    metrics_set_worker_host("a-1.example");
    metric_add(metric_counter("Worker.Test", "x"), 3);
    metric_add(metric_counter("Test.Elsewhere", "x"), 4);
    assert_non_null(strstr(prometheus(&out), "\nWorker_Test_a_1_example 3\n"));
    assert_non_null(strstr(buf_text(&out), "\nWorker_Test 3\n")); /* one name for all workers */
    assert_non_null(strstr(buf_text(&out), "\nTest_Elsewhere 4\n"));
    buf_clear(&out);
    assert_true(metrics_render_json(&out));
    assert_non_null(strstr(buf_text(&out), "\"Worker.Test.a-1.example\":{\"count\":3}"));
    assert_int_equal(metric_value(metric_counter("Worker.Test", "x")), 3);
    buf_deinit(&out);
}

static void json_has_the_groups_of_the_servlet(void **state)
{
    struct buf out = {0};
    json_error_t error;
    json_t *root, *timer;

    (void)state;
    metric_add(metric_counter("Test.Json", "x"), 3);
    metric_set(metric_gauge("Test.JsonGauge", "x"), -4);
    metric_record_ns(metric_timer("Test.JsonTimer", "x"), 2000000000);
    assert_true(metrics_render_json(&out));
    root = json_loadb((const char *)out.data, out.length_bytes, 0, &error);
    assert_non_null(root);
    assert_string_equal(json_string_value(json_object_get(root, "version")), "4.0.0");
    assert_true(json_is_object(json_object_get(root, "histograms")));
    assert_true(json_is_object(json_object_get(root, "meters")));
    assert_int_equal(json_integer_value(json_object_get(
                         json_object_get(json_object_get(root, "counters"), "Test.Json"), "count")),
                     3);
    assert_int_equal(
        json_integer_value(json_object_get(
            json_object_get(json_object_get(root, "gauges"), "Test.JsonGauge"), "value")),
        -4);
    timer = json_object_get(json_object_get(root, "timers"), "Test.JsonTimer");
    assert_int_equal(json_integer_value(json_object_get(timer, "count")), 1);
    assert_true(json_real_value(json_object_get(timer, "max")) == 2);
    assert_in_range(json_real_value(json_object_get(timer, "p99")) * 100, 193, 200);
    assert_non_null(json_object_get(timer, "p50"));
    assert_non_null(json_object_get(timer, "p95"));
    assert_non_null(json_object_get(timer, "p999"));
    json_decref(root);
    buf_deinit(&out);
}

static void find_value(void *context, const char *name, enum metric_kind kind, double value)
{
    if (strcmp(name, "Test.Clear") == 0 || strcmp(name, "Test.ClearTimer") == 0 ||
        strcmp(name, "Test.ClearGauge") == 0) {
        ((double *)context)[kind] = value;
    }
}

static void clearing_zeroes_counters_and_timers_but_no_gauges(void **state)
{
    double values[3] = {-1, -1, -1};

    (void)state;
    metric_add(metric_counter("Test.Clear", "x"), 5);
    metric_set(metric_gauge("Test.ClearGauge", "x"), 6);
    metric_record_ns(metric_timer("Test.ClearTimer", "x"), 7);
    metrics_for_each(find_value, values);
    assert_true(values[METRIC_COUNTER] == 5 && values[METRIC_GAUGE] == 6 &&
                values[METRIC_TIMER] == 1);
    metrics_clear();
    metrics_for_each(find_value, values);
    assert_true(values[METRIC_COUNTER] == 0 && values[METRIC_GAUGE] == 6 &&
                values[METRIC_TIMER] == 0);
}

static int64_t count_calls(void *context)
{
    return ++*(int *)context;
}

static void gauge_callbacks_run_only_in_a_full_iteration(void **state)
{
    static int calls; /* metrics are never unregistered */
    double values[3] = {-1, -1, -1};

    (void)state;
    metric_gauge_fn("Test.CountsAsking", "x", count_calls, &calls);
    metric_set(metric_gauge("Test.ClearGauge", "x"), 8);
    metrics_for_each_kept(find_value, values);
    assert_int_equal(calls, 0);
    assert_true(values[METRIC_GAUGE] == 8);
    metrics_for_each(find_value, values);
    assert_int_equal(calls, 1);
}

static void process_metrics_are_reported(void **state)
{
    struct buf out = {0};

    (void)state;
    metrics_register_process();
    const char *text = prometheus(&out);

    assert_true(number_after(text, "\nprocess_resident_memory_bytes ") > 100000);
    assert_true(number_after(text, "\nprocess_open_fds ") >= 3);
    assert_true(number_after(text, "\nprocess_start_time_seconds ") > 1700000000);
    assert_true(number_after(text, "\nprocess_cpu_seconds_total ") >= 0);
    buf_deinit(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(same_name_returns_the_same_metric),
        cmocka_unit_test(gauges_go_up_and_down),
        cmocka_unit_test(a_gauge_is_read_when_it_is_rendered),
        cmocka_unit_test(concurrent_updates_are_not_lost),
        cmocka_unit_test(a_timer_is_a_summary_in_seconds),
        cmocka_unit_test(tagged_timer_also_updates_its_parent),
        cmocka_unit_test(per_user_timer_also_updates_its_parents),
        cmocka_unit_test(per_user_counters_are_limited),
        cmocka_unit_test(tags_are_labels_too),
        cmocka_unit_test(real_gauge_keeps_its_fraction),
        cmocka_unit_test(prometheus_output_is_well_formed),
        cmocka_unit_test(a_workers_metrics_are_shown_with_its_host),
        cmocka_unit_test(json_has_the_groups_of_the_servlet),
        cmocka_unit_test(clearing_zeroes_counters_and_timers_but_no_gauges),
        cmocka_unit_test(gauge_callbacks_run_only_in_a_full_iteration),
        cmocka_unit_test(process_metrics_are_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
