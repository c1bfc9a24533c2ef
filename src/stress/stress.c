/* Run one benchmark. stress_run() parses the options, prepares, runs the task locally or on all
 * hosts, and has the benchmark summarise the results. */
#include "stress/stress.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"

/* Internal options that identify a task, and Java-only options. */
#define TASK_PARAMS(P)                                                                             \
    P(IDLE, "java-opt", "=<option>", "mJavaOpts", NULL, "")                                        \
    P(TEXT, "profile-agent", "=<path>", "mProfileAgent", "", "")                                   \
    P(TEXT, "id", "=<name>", "mId", "local-task-0", "")                                            \
    P(SWITCH, "distributed", "", "mDistributed", NULL, "")                                         \
    P(NUMBER, "start-ms", "=<time>", "mStartMs", "-1", "")                                         \
    P(SWITCH, "in-process", "", "mInProcess", NULL, "")                                            \
    P(SWITCH, "help", "", "mHelp", NULL, "")

static const struct param base_params[] = {STRESS_PARAMS(PARAM_ROW) TASK_PARAMS(PARAM_ROW)};

/* --- Helpers for the benchmarks --- */

void stress_load_init(const struct stress *stress, struct load *load)
{
    const struct params *params = &stress->params;

    *load = (struct load){
        .start_ms = params_number(&stress->base, "start-ms"),
        .timeout_ms = params_number(&stress->base, "bench-timeout"),
        .warmup_ms = params_knows(params, "warmup") ? params_number(params, "warmup") : 0,
        .counted_ms = params_knows(params, "duration") ? params_number(params, "duration") : 0,
    };
}

enum alx_code stress_check_duration(const struct stress *stress, struct alx_error *err)
{
    return params_number(&stress->params, "duration") > 0
               ? ALX_OK
               : alx_fail(err, ALX_INVALID_ARGUMENT, "--duration must be more than 0");
}

enum alx_code stress_set_threads(struct load *load, int64_t count, struct alx_error *err)
{
    if (count < 1 || count > LOAD_THREADS_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "--threads must be from 1 to %u",
                        LOAD_THREADS_MAX);
    }
    load->threads = (unsigned)count;
    return ALX_OK;
}

void stress_put_times(json_t *task, struct load *load)
{
    json_object_set_new(task, "recordStartMs", json_integer(load->record_start_ms));
    json_object_set_new(task, "endMs", json_integer(load->end_ms));
    json_object_set_new(task, "errors", load->errors);
    load->errors = NULL;
}

struct stress_span stress_span(const json_t *tasks)
{
    struct stress_span span = {0, 0};
    json_t *task;
    size_t i;

    json_array_foreach(tasks, i, task)
    {
        int64_t start_ms = json_integer_value(json_object_get(task, "recordStartMs"));
        int64_t end_ms = json_integer_value(json_object_get(task, "endMs"));

        span.start_ms = start_ms > span.start_ms ? start_ms : span.start_ms;
        span.end_ms = end_ms > span.end_ms ? end_ms : span.end_ms;
    }
    return span;
}

double stress_mbps(int64_t bytes, int64_t ms)
{
    return ms > 0 ? (double)bytes / (1 << 20) * 1000 / (double)ms : 0;
}

int64_t stress_sum(const json_t *tasks, const char *member)
{
    int64_t sum = 0;
    json_t *task;
    size_t i;

    json_array_foreach(tasks, i, task)
    {
        sum += json_integer_value(json_object_get(task, member));
    }
    return sum;
}

/* --- Latencies --- */

#define PERCENTILES_99 6u

json_t *stress_latency_json(const struct load *load)
{
    json_t *slots = json_array(), *buckets = json_array();

    for (size_t i = 0; i < LOAD_SLOTS; i++) {
        json_array_append_new(
            slots, json_integer(load->slot_max_ns[i] == 0 ? -1 : (json_int_t)load->slot_max_ns[i]));
    }
    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        if (load->latency.buckets[i] > 0) {
            json_array_append_new(
                buckets, json_pack("[I, I]", (json_int_t)i, (json_int_t)load->latency.buckets[i]));
        }
    }
    return json_pack("{s:I, s:n, s:o, s:o, s:I}", "mNumSuccess", (json_int_t)load->latency.count,
                     "mResponseTimeNsRaw", "mMaxResponseTimeNs", slots, "buckets", buckets, "max",
                     (json_int_t)load->latency.max);
}

/* Merge a task's histogram. It comes from another host, so validate it. */
static void add_buckets(const json_t *statistics, struct histogram_view *view)
{
    uint64_t max = (uint64_t)json_integer_value(json_object_get(statistics, "max"));
    json_t *bucket;
    size_t i;

    json_array_foreach(json_object_get(statistics, "buckets"), i, bucket)
    {
        json_int_t index = json_integer_value(json_array_get(bucket, 0));
        json_int_t count = json_integer_value(json_array_get(bucket, 1));

        if (index >= 0 && index < (json_int_t)HISTOGRAM_BUCKETS && count > 0) {
            view->buckets[index] += (uint64_t)count;
            view->count += (uint64_t)count;
        }
    }
    view->max = max > view->max ? max : view->max;
}

static json_t *quantile_ms(const struct histogram_view *view, double quantile)
{
    return json_real(histogram_quantile(view, quantile) / 1e6);
}

json_t *stress_add_latencies(const json_t *tasks, int64_t *out_count)
{
    json_t *percentiles = json_array(), *above_99 = json_array(), *slots = json_array(), *task;
    struct histogram_view view = {0};
    int64_t slot_max_ns[LOAD_SLOTS];
    double rest = 0.01;
    size_t i;

    memset(slot_max_ns, -1, sizeof(slot_max_ns));
    json_array_foreach(tasks, i, task)
    {
        json_t *statistics = json_object_get(task, "statistics"), *slot;
        size_t s;

        add_buckets(statistics, &view);
        json_array_foreach(json_object_get(statistics, "mMaxResponseTimeNs"), s, slot)
        {
            if (s < LOAD_SLOTS && json_integer_value(slot) > slot_max_ns[s]) {
                slot_max_ns[s] = json_integer_value(slot);
            }
        }
    }
    for (unsigned percent = 0; percent <= 100; percent++) {
        json_array_append_new(percentiles, quantile_ms(&view, percent / 100.0));
    }
    for (i = 0; i < PERCENTILES_99; i++, rest /= 10) {
        json_array_append_new(above_99, quantile_ms(&view, 1 - rest));
    }
    for (i = 0; i < LOAD_SLOTS; i++) {
        json_array_append_new(slots, json_real((double)slot_max_ns[i] / 1e6));
    }
    *out_count = (int64_t)view.count;
    return json_pack("{s:I, s:o, s:o, s:o}", "mNumSuccess", (json_int_t)view.count,
                     "mTimePercentileMs", percentiles, "mTime99PercentileMs", above_99,
                     "mMaxTimeMs", slots);
}

/* --- One run --- */

static enum alx_code run_task(struct stress *stress, json_t *tasks, struct alx_error *err)
{
    const struct stress_bench *bench = stress->bench;
    json_t *task = json_object();

    json_object_set_new(task, "parameters", params_json(&stress->params, bench->params_class));
    json_object_set_new(task, "baseParameters", params_json(&stress->base, NULL));
    if (bench->run(stress, task, err) != ALX_OK) {
        json_decref(task);
        return err->code;
    }
    json_object_set_new(task, "className", json_string(bench->task_class));
    json_array_append_new(tasks, task);
    return ALX_OK;
}

/* Parse the tasks' results. Each is one line, after a "[HOST] " prefix. */
static void read_tasks(FILE *lines, json_t *tasks)
{
    char *line = NULL;
    size_t capacity = 0;

    rewind(lines);
    while (getline(&line, &capacity, lines) > 0) {
        const char *begin = strchr(line, '{');
        json_t *task = begin == NULL ? NULL : json_loads(begin, 0, NULL);

        if (task != NULL && json_is_object(json_object_get(task, "baseParameters"))) {
            json_array_append_new(tasks, task);
        } else {
            json_decref(task);
            (void)fputs(line, stderr); /* pass other output through */
        }
    }
    free(line);
}

/* Run a task on each host. @argv is passed on, and the appended options win because the last value
 * counts. */
static enum alx_code run_cluster(struct stress *stress, int argc, char **argv, json_t *tasks,
                                 struct alx_error *err)
{
    int64_t delay_ms = params_number(&stress->base, "cluster-start-delay");
    const char **arguments = calloc((size_t)argc + 6, sizeof(*arguments));
    FILE *lines = arguments == NULL ? NULL : tmpfile();
    char start[48];
    int count = 0;
    bool done;

    if (lines == NULL) {
        free(arguments);
        return alx_from_errno(err, errno, "creating a temporary file");
    }
    (void)snprintf(start, sizeof(start), "--start-ms=%lld",
                   (long long)(clock_wall_ms(clock_real()) + delay_ms));
    arguments[count++] = "runClass";
    arguments[count++] = stress->bench->class_name;
    for (int i = 1; i < argc; i++) {
        if (strspn(argv[i], "-") == 0 || strcmp(argv[i] + strspn(argv[i], "-"), "cluster") != 0) {
            arguments[count++] = argv[i];
        }
    }
    arguments[count++] = "--distributed";
    arguments[count++] = start;
    done = stress->run_on_hosts(stress->context, params_number(&stress->base, "cluster-limit"),
                                arguments, lines);
    read_tasks(lines, tasks);
    (void)fclose(lines); /* already read */
    free(arguments);
    return done && json_array_size(tasks) > 0
               ? ALX_OK
               : alx_fail(err, ALX_UNAVAILABLE, "the benchmark did not run on all hosts");
}

/* Drop the fields used only for merging, because Alluxio's tools reject unknown fields. */
json_t *stress_nodes(const json_t *tasks)
{
    json_t *nodes = json_object(), *task;
    size_t i;

    json_array_foreach(tasks, i, task)
    {
        json_t *statistics = json_object_get(task, "statistics");
        json_t *id = json_object_get(json_object_get(task, "baseParameters"), "mId");

        json_object_del(statistics, "buckets");
        json_object_del(statistics, "max");
        json_object_set(nodes, json_string_value(id), task);
    }
    return nodes;
}

/* Create a result with the common fields. */
static json_t *new_result(const struct stress *stress)
{
    json_t *result = json_object();

    json_object_set_new(result, "className", json_string(stress->bench->summary_class));
    json_object_set_new(result, "parameters",
                        params_json(&stress->params, stress->bench->params_class));
    return result;
}

static enum alx_code run_tasks(struct stress *stress, int argc, char **argv, json_t **out_result,
                               struct alx_error *err)
{
    bool distributed = params_has(&stress->base, "distributed");
    json_t *tasks = json_array();
    enum alx_code code = ALX_OK;

    if (!distributed && stress->bench->prepare != NULL) {
        code = stress->bench->prepare(stress, err);
    }
    if (code == ALX_OK) {
        code = params_has(&stress->base, "cluster") ? run_cluster(stress, argc, argv, tasks, err)
                                                    : run_task(stress, tasks, err);
    }
    if (!distributed && stress->bench->clean_up != NULL) {
        stress->bench->clean_up(stress);
    }
    if (code == ALX_OK && distributed) {
        *out_result = json_incref(json_array_get(tasks, 0));
    } else if (code == ALX_OK) {
        *out_result = new_result(stress);
        stress->bench->summarise(tasks, *out_result);
        if (json_object_get(*out_result, "baseParameters") != NULL) { /* replace the task's */
            json_object_set_new(*out_result, "baseParameters", params_json(&stress->base, NULL));
        }
    }
    json_decref(tasks);
    return code;
}

/* Shorter retry limits, so that an unavailable server is reported quickly. */
static const struct {
    const char *key, *value;
} retry_limits[] = {{CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION, "5s"},
                    {CONF_ALLUXIO_USER_BLOCK_READ_RETRY_MAX_DURATION, "30s"}};

/* Apply --conf and fill in the defaults that depend on the configuration. */
static enum alx_code apply_options(struct stress *stress, struct alx_error *err)
{
    const char *host = getenv("ALLUXD_HOST"); /* set by alluxio-workers.sh */
    struct params *params = &stress->params;

    for (size_t i = 0; i < params->pair_count; i++) {
        char key[256];
        const char *value = strchr(params->pairs[i], '=');

        (void)snprintf(key, sizeof(key), "%.*s", (int)(value - params->pairs[i]), params->pairs[i]);
        if (conf_set(stress->conf, key, value + 1, CONF_SOURCE_RUNTIME, err) != ALX_OK) {
            return err->code;
        }
    }
    for (size_t i = 0; i < sizeof(retry_limits) / sizeof(retry_limits[0]); i++) {
        if (!conf_is_set(stress->conf, retry_limits[i].key) &&
            conf_set(stress->conf, retry_limits[i].key, retry_limits[i].value, CONF_SOURCE_RUNTIME,
                     err) != ALX_OK) {
            return err->code;
        }
    }
    if (params_knows(params, "write-type") && params_text(params, "write-type") == NULL &&
        params_set(params, "write-type",
                   conf_string(stress->conf, CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT),
                   err) != ALX_OK) {
        return err->code;
    }
    if (stress->bench->alone && params_has(&stress->base, "cluster") &&
        params_number(&stress->base, "cluster-limit") != 1) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "this benchmark runs on one host: add --cluster-limit 1");
    }
    if (params_has(&stress->base, "distributed") && host != NULL) {
        return params_set(&stress->base, "id", host, err);
    }
    return ALX_OK;
}

enum alx_code stress_run(struct stress *stress, int argc, char **argv, json_t **out_result,
                         struct alx_error *err)
{
    const struct stress_bench *bench = stress->bench, *of = bench->of != NULL ? bench->of : bench;
    struct params *const sets[] = {&stress->params, &stress->base};
    enum alx_code code;

    stress->params = (struct params){.all = of->params, .count = of->param_count};
    stress->base =
        (struct params){.all = base_params, .count = sizeof(base_params) / sizeof(base_params[0])};
    code = params_parse(argc, argv, sets, 2, err);
    if (code == ALX_OK) {
        code = apply_options(stress, err);
    }
    if (code == ALX_OK && bench->measure == NULL) {
        code = run_tasks(stress, argc, argv, out_result, err);
    } else if (code == ALX_OK) {
        json_t *result = new_result(stress);

        code = bench->measure(stress, argc, argv, result, err);
        *out_result = code == ALX_OK ? json_incref(result) : NULL;
        json_decref(result);
    }
    params_free(&stress->params);
    params_free(&stress->base);
    return code;
}

const char *stress_error(const json_t *result)
{
    const char *key, *found = NULL;
    json_t *value;
    size_t i;

    json_array_foreach(result, i, value)
    {
        found = found != NULL ? found : stress_error(value);
    }
    json_object_foreach((json_t *)(uintptr_t)result, key, value)
    {
        /* errors are expected at too high a rate */
        if (found == NULL && strcmp(key, "failedRuns") != 0) {
            found = strcmp(key, "errors") == 0 ? json_string_value(json_array_get(value, 0))
                                               : stress_error(value);
        }
    }
    return found;
}
