/* stress_report() reads the results and writes one section per kind of benchmark. Each run is
 * labelled with the parameters in which the runs differ. */
#include "stress/report.h"

#include <stdlib.h>
#include <string.h>

#include "stress/chart.h"
#include "stress/load.h"
#include "stress/params.h"

#define REPORT_PARAMS(P)                                                                           \
    P(FILES, "input", "=<local file>", NULL, NULL, "the output of a benchmark; may be repeated")   \
    P(URI, "output", "=<local file>", NULL, NULL, "the HTML file to write")

static const struct param report_params[] = {REPORT_PARAMS(PARAM_ROW)};
const char stress_report_usage[] = "report" REPORT_PARAMS(PARAM_USAGE);
const char stress_report_help[] =
    "Generates an HTML page with charts of benchmark results." REPORT_PARAMS(PARAM_HELP);

#define NAME_BYTES 256u

struct run {
    const char *file;
    json_t *result;
    char name[NAME_BYTES];
};

struct report {
    struct run all[PARAM_PAIRS_MAX];
    size_t count;
};

static const char style[] =
    ":root{color-scheme:light dark;--text:#15232b;--faint:#5a6b75;--line:#dde3e6;--ground:#fff;"
    "--0:#0f766e;--1:#c2571a;--2:#4c5fd5;--3:#a2336b;--4:#6b7f12;--5:#1b7fb5;--6:#8a5a2b;--7:#"
    "5a6b75}"
    "@media(prefers-color-scheme:dark){:root{--text:#e6edf0;--faint:#9cb0ba;--line:#2b3a42;"
    "--ground:#0f171b;--0:#4fd1c0;--1:#f2955c;--2:#97a5ff;--3:#ee8dbb;--4:#bccf5c;--5:#6cc3f2;"
    "--6:#d3a473;--7:#9cb0ba}}"
    "body{max-width:960px;margin:24px auto;padding:0 "
    "20px;color:var(--text);background:var(--ground);"
    "font:15px/1.5 system-ui,sans-serif}"
    "h1{font-size:24px}h2{font-size:19px;margin-top:40px;border-top:1px solid var(--line);"
    "padding-top:20px}"
    "figure{margin:24px 0}figcaption{font-weight:600}figcaption span,text{color:var(--faint);"
    "fill:var(--faint);font-weight:400;font-size:13px}"
    "svg{width:100%;height:auto}polyline{fill:none;stroke:currentColor;stroke-width:2;"
    "stroke-linejoin:round}.grid{stroke:var(--line)}"
    ".legend{list-style:none;display:flex;flex-wrap:wrap;gap:4px 20px;padding:0;margin:8px 0;"
    "font-size:13px}.legend li::before{content:'';display:inline-block;width:16px;height:3px;"
    "background:currentColor;vertical-align:middle;margin-right:6px}"
    "table{border-collapse:collapse;width:100%;font-variant-numeric:tabular-nums}"
    "th{text-align:left;font-weight:400}td,th{padding:4px 10px 4px 0;vertical-align:middle}"
    ".bars th{width:34%;overflow-wrap:anywhere}.bars td:last-child{width:90px;text-align:right}"
    "i{display:block;height:14px;min-width:1px;background:currentColor;border-radius:2px}"
    ".same{color:var(--faint);font-size:13px;overflow-wrap:anywhere}"
    ".c0{color:var(--0)}.c1{color:var(--1)}.c2{color:var(--2)}.c3{color:var(--3)}"
    ".c4{color:var(--4)}.c5{color:var(--5)}.c6{color:var(--6)}.c7{color:var(--7)}";

/* --- Names --- */

/* Append a parameter as "threads=64", without the "m" prefix of Alluxio's names. */
static void add_parameter(char out[NAME_BYTES], const char *member, const json_t *value)
{
    char *text = json_dumps(value, JSON_ENCODE_ANY | JSON_COMPACT);
    size_t used = strlen(out), bytes = text == NULL ? 0 : strlen(text);
    bool quoted = bytes > 1 && text[0] == '"';

    if (text != NULL) {
        (void)snprintf(out + used, NAME_BYTES - used, "%s%c%.60s=%.*s", used > 0 ? ", " : "",
                       member[1] | 0x20, member + 2, (int)(quoted ? bytes - 2 : bytes),
                       text + quoted);
    }
    free(text);
}

static bool is_same(const struct report *report, const char *member, const json_t *value)
{
    for (size_t i = 0; i < report->count; i++) {
        json_t *parameters = json_object_get(report->all[i].result, "parameters");

        if (!json_equal(json_object_get(parameters, member), value)) {
            return false;
        }
    }
    return true;
}

static void name_runs(struct report *report)
{
    for (size_t i = 0; i < report->count; i++) {
        struct run *run = &report->all[i];
        const char *member, *file = strrchr(run->file, '/');
        json_t *value;

        run->name[0] = '\0';
        json_object_foreach(json_object_get(run->result, "parameters"), member, value)
        {
            if (member[0] == 'm' && member[1] != '\0' && !is_same(report, member, value)) {
                add_parameter(run->name, member, value);
            }
        }
        for (size_t other = 0; other < i; other++) {
            if (strcmp(report->all[other].name, run->name) == 0) {
                run->name[0] = '\0';
            }
        }
        if (run->name[0] == '\0') {
            (void)snprintf(run->name, sizeof(run->name), "%s", file != NULL ? file + 1 : run->file);
        }
    }
}

/* --- Charts --- */

/* Add the numbers of a list, which may be NULL, as points. Negative ones were not measured. */
static void add_numbers(struct chart_series *series, const json_t *numbers, double x_step)
{
    json_t *number;
    size_t i;

    json_array_foreach(numbers, i, number)
    {
        if (series->count < CHART_POINTS_MAX && json_number_value(number) >= 0) {
            series->x[series->count] = (double)i * x_step;
            series->y[series->count++] = json_number_value(number);
        }
    }
}

/* Add the points of "threadCountIoMbps", which are sorted. */
static void add_by_threads(struct chart_series *series, const json_t *speeds)
{
    const char *threads;
    json_t *speed;

    json_object_foreach((json_t *)(uintptr_t)speeds, threads, speed)
    {
        if (series->count < CHART_POINTS_MAX) {
            series->x[series->count] = strtod(threads, NULL);
            series->y[series->count++] = json_number_value(speed);
        }
    }
}

enum lines { LINES_PERCENTILES, LINES_SLOWEST, LINES_THREADS };

static void write_lines(FILE *out, const struct report *report, enum lines lines)
{
    static const struct chart charts[] = {
        [LINES_PERCENTILES] = {"Response time", "percentile", "ms", true, NULL, 0},
        [LINES_SLOWEST] = {"Slowest response", "s", "ms", false, NULL, 0},
        [LINES_THREADS] = {"Speed", "threads", "MB/s", false, NULL, 0},
    };
    struct chart_series *series = calloc(report->count, sizeof(*series));
    struct chart chart = charts[lines];

    for (size_t i = 0; series != NULL && i < report->count; i++) {
        json_t *result = report->all[i].result, *statistics = json_object_get(result, "statistics");
        double seconds = json_number_value(json_object_get(result, "durationMs")) / 1000;

        series[i].name = report->all[i].name;
        if (lines == LINES_PERCENTILES) {
            add_numbers(&series[i], json_object_get(statistics, "mTimePercentileMs"), 1);
        } else if (lines == LINES_SLOWEST) {
            add_numbers(&series[i], json_object_get(statistics, "mMaxTimeMs"),
                        seconds / LOAD_SLOTS);
        } else {
            add_by_threads(&series[i], json_object_get(result, "threadCountIoMbps"));
        }
    }
    chart.series = series;
    chart.series_count = series != NULL ? report->count : 0;
    chart_write_lines(out, &chart);
    free(series);
}

/* Write a bar chart of @member of @object, or of the result itself if @object is NULL. */
static void write_bars(FILE *out, const struct report *report, const char *title,
                       const char *object, const char *member)
{
    const char *names[PARAM_PAIRS_MAX];
    double values[PARAM_PAIRS_MAX];
    size_t count = 0;

    for (size_t i = 0; i < report->count; i++) {
        json_t *of = report->all[i].result;
        json_t *value = json_object_get(object == NULL ? of : json_object_get(of, object), member);

        if (json_is_number(value)) {
            names[count] = report->all[i].name;
            values[count++] = json_number_value(value);
        }
    }
    if (count > 0) {
        chart_write_bars(out, title, names, values, count);
    }
}

static void write_errors(FILE *out, const struct run *run, const json_t *json)
{
    const char *member;
    json_t *value, *error;
    size_t i;

    json_object_foreach((json_t *)(uintptr_t)json, member, value)
    {
        if (strcmp(member, "errors") != 0) {
            write_errors(out, run, value);
            continue;
        }
        json_array_foreach(value, i, error)
        {
            chart_write_text(out, "<p>", run->name, ": ");
            chart_write_text(out, "", json_is_string(error) ? json_string_value(error) : "",
                             "</p>\n");
        }
    }
}

/* --- The page --- */

/* Write the parameters that all runs share. */
static void write_parameters(FILE *out, const struct report *report)
{
    const char *member;
    json_t *value;

    (void)fputs("<p class=\"same\">", out);
    json_object_foreach(json_object_get(report->all[0].result, "parameters"), member, value)
    {
        char text[NAME_BYTES] = "";

        if (member[0] == 'm' && member[1] != '\0' && is_same(report, member, value) &&
            json_string_length(value) + !json_is_string(value) > 0 && !json_is_object(value)) {
            add_parameter(text, member, value);
            chart_write_text(out, "", text, " &ensp; ");
        }
    }
    (void)fputs("</p>\n", out);
}

/* Write one section. "alluxio.stress.master.MasterBenchSummary" gets the title MasterBench. */
static void write_section(FILE *out, struct report *report)
{
    const char *class_name = json_string_value(json_object_get(report->all[0].result, "className"));
    const char *last = strrchr(class_name, '.');
    const char *name = last != NULL ? last + 1 : class_name, *end = strstr(name, "Summary");
    char title[NAME_BYTES];

    (void)snprintf(title, sizeof(title), "%.*s", end != NULL ? (int)(end - name) : 200, name);
    name_runs(report);
    chart_write_text(out, "<h2>", title, "</h2>\n");
    write_parameters(out, report);
    write_bars(out, report, "Maximum throughput, operations per second", NULL, "maxThroughput");
    if (json_object_get(report->all[0].result, "statistics") != NULL) {
        write_bars(out, report, "Operations per second", NULL, "throughput");
    }
    if (json_object_get(report->all[0].result, "threadCountIoMbps") != NULL) {
        write_bars(out, report, "Highest speed, MB/s", NULL, "throughput");
    }
    write_bars(out, report, "Speed, MB/s", NULL, "iombps");
    write_bars(out, report, "Reading, MB/s per thread", "readSpeedStat", "mAvgSpeedMbps");
    write_bars(out, report, "Writing, MB/s per thread", "writeSpeedStat", "mAvgSpeedMbps");
    write_bars(out, report, "Median response, ms", NULL, "mMedian");
    write_lines(out, report, LINES_THREADS);
    write_lines(out, report, LINES_PERCENTILES);
    write_lines(out, report, LINES_SLOWEST);
    for (size_t i = 0; i < report->count; i++) {
        write_errors(out, &report->all[i], report->all[i].result);
    }
}

static void write_page(FILE *out, const struct report *report)
{
    bool written[PARAM_PAIRS_MAX] = {false};

    (void)fprintf(
        out,
        "<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">"
        "<meta name=\"viewport\" content=\"width=device-width\">"
        "<title>Benchmarks</title>\n<style>%s</style></head><body>\n<h1>Benchmarks</h1>\n",
        style);
    for (size_t i = 0; i < report->count; i++) {
        struct report section = {.count = 0};

        for (size_t other = i; other < report->count; other++) {
            if (!written[other] &&
                json_equal(json_object_get(report->all[i].result, "className"),
                           json_object_get(report->all[other].result, "className"))) {
                section.all[section.count++] = report->all[other];
                written[other] = true;
            }
        }
        if (section.count > 0) {
            write_section(out, &section);
        }
    }
    (void)fputs("</body></html>\n", out);
}

/* Read all results of one file. With --write-type=ALL there are several, each after a line that
 * names its type. */
static enum alx_code read_file(struct report *report, const char *name, FILE *file,
                               struct alx_error *err)
{
    int next;

    do {
        struct run *run = &report->all[report->count];
        json_error_t error;

        if (report->count == PARAM_PAIRS_MAX) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "more than %u results", PARAM_PAIRS_MAX);
        }
        (void)!fscanf(file, " WriteType : %*s"); /* optional */
        run->file = name;
        run->result = json_loadf(file, JSON_DISABLE_EOF_CHECK, &error);
        if (run->result == NULL) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "%s: %s", name, error.text);
        }
        report->count++;
        if (!json_is_string(json_object_get(run->result, "className")) ||
            !json_is_object(json_object_get(run->result, "parameters"))) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "%s is not a benchmark result", name);
        }
        (void)!fscanf(file, " ");
        next = fgetc(file);
    } while (ungetc(next, file) != EOF);
    return ferror(file) ? alx_from_errno(err, errno, "reading %s", name) : ALX_OK;
}

static enum alx_code read_results(const struct params *params, struct report *report,
                                  struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    for (size_t i = 0; i < params->pair_count && code == ALX_OK; i++) {
        FILE *file = fopen(params->pairs[i], "re");

        if (file == NULL) {
            return alx_from_errno(err, errno, "%s", params->pairs[i]);
        }
        code = read_file(report, params->pairs[i], file, err);
        (void)fclose(file); /* read-only */
    }
    return code;
}

enum alx_code stress_report(int argc, char **argv, struct alx_error *err)
{
    struct params params = {.all = report_params,
                            .count = sizeof(report_params) / sizeof(report_params[0])};
    struct params *const sets[] = {&params};
    struct report report = {.count = 0};
    enum alx_code code = params_parse(argc, argv, sets, 1, err);
    const char *output;
    FILE *out;

    if (code == ALX_OK) {
        code = read_results(&params, &report, err);
    }
    if (code == ALX_OK) {
        output = params_text(&params, "output");
        out = fopen(output, "we");
        if (out != NULL) {
            write_page(out, &report);
        }
        if (out == NULL || (ferror(out) | fclose(out)) != 0) {
            code = alx_from_errno(err, errno, "writing %s", output);
        }
    }
    for (size_t i = 0; i < report.count; i++) {
        json_decref(report.all[i].result);
    }
    params_free(&params);
    return code;
}
