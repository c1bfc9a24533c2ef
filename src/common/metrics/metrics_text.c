/* Renders the metrics as text.
 *
 * For Prometheus, each metric has Alluxio's name. If that ends in a worker's host or in tags, the
 * value is exported a second time, without the host and with the tags as labels, so that one query
 * can aggregate over all workers. A timer is a summary under Alluxio's name and a histogram
 * "NAME_seconds", because histograms can be merged across servers and quantiles cannot. */
#include <ctype.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/chars.h"
#include "common/metrics/metrics_internal.h"

/* ---- names ---- */

/* Append a Prometheus name: letters, digits, ':' and '_', not starting with a digit. */
static bool add_name(struct buf *out, const char *name, size_t bytes)
{
    bool ok = bytes == 0 || !isdigit((unsigned char)*name) || buf_append(out, "_", 1);

    for (size_t i = 0; i < bytes && ok; i++) {
        unsigned char c = (unsigned char)name[i];

        ok = buf_append(out, c < 0x80 && (isalnum(c) || c == ':') ? &name[i] : "_", 1);
    }
    return ok;
}

static int hex_digit(char c)
{
    return c >= '0' && c <= '9' ? c - '0' : c >= 'A' && c <= 'F' ? c - 'A' + 10 : -1;
}

/* Append a tag value, unescaped. */
static bool add_plain(struct buf *out, const char *value, size_t bytes)
{
    bool ok = true;

    for (size_t i = 0; i < bytes && ok; i++) {
        char c = value[i];

        if (c == '%' && i + 2 < bytes && hex_digit(value[i + 1]) >= 0 &&
            hex_digit(value[i + 2]) >= 0) {
            c = (char)(hex_digit(value[i + 1]) * 16 + hex_digit(value[i + 2]));
            i += 2;
        }
        ok = buf_append(out, &c, 1);
    }
    return ok;
}

/* Append a label value. Invalid UTF-8 would break the whole page, so it stays escaped. */
static bool add_value(struct buf *out, const char *value, size_t bytes)
{
    struct buf plain = {0};
    bool ok = add_plain(&plain, value, bytes);
    json_t *utf8 = ok ? json_stringn((const char *)plain.data, plain.length_bytes) : NULL;

    for (size_t i = 0; i < plain.length_bytes && ok; i++) {
        char c = (char)plain.data[i];

        ok = c == '\n'                         ? buf_append_text(out, "\\n")
             : c == '"' || c == '\\'           ? buf_append(out, "\\", 1) && buf_append(out, &c, 1)
             : utf8 == NULL && (c & 0x80) != 0 ? buf_printf(out, "%%%02X", (unsigned)(uint8_t)c)
                                               : buf_append(out, &c, 1);
    }
    json_decref(utf8);
    buf_deinit(&plain);
    return ok;
}

/* The first ".TAG:" in @name, or its end. */
static const char *find_tag(const char *name)
{
    for (const char *dot = strchr(name, '.'); dot != NULL; dot = strchr(dot + 1, '.')) {
        size_t letters = strspn(dot + 1, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz");

        if (letters > 0 && dot[1 + letters] == ':') {
            return dot;
        }
    }
    return name + strlen(name);
}

/* `ufs="s3://b",operation="Read"` */
static bool add_labels(struct buf *out, const char *tag)
{
    bool ok = true;

    while (*tag != '\0' && ok) {
        const char *key = tag + 1, *value = strchr(key, ':') + 1, *end = find_tag(value);

        ok = out->length_bytes == 0 || buf_append(out, ",", 1);
        for (; *key != ':' && ok; key++) {
            char c = (char)tolower((unsigned char)*key);

            ok = buf_append(out, &c, 1);
        }
        ok = ok && buf_append_text(out, "=\"") && add_value(out, value, (size_t)(end - value)) &&
             buf_append(out, "\"", 1);
        tag = end;
    }
    return ok;
}

bool metric_name_text(struct metric *metric)
{
    const char *tags = find_tag(metric->series);
    struct buf name = {0}, family = {0}, labels = {0};
    bool ok = add_name(&name, metric->shown_name, strlen(metric->shown_name));

    metric->prometheus_name = chars_from_buf(&name, ok);
    ok = add_name(&family, metric->series, (size_t)(tags - metric->series)) &&
         (metric->kind != METRIC_TIMER || buf_append_text(&family, "_seconds"));
    metric->family = chars_from_buf(&family, ok);
    metric->labels = chars_from_buf(&labels, add_labels(&labels, tags));
    return metric->prometheus_name != NULL && metric->family != NULL && metric->labels != NULL;
}

/* ---- Prometheus ---- */

static const double quantiles[] = {0.5, 0.75, 0.95, 0.98, 0.99, 0.999};
/* Bounds of a histogram's buckets: 4 us, 8 us ... 17 s. */
#define BOUND_FIRST_BITS 12u
#define BOUND_LAST_BITS 34u

/* A metric under one of its names. */
struct sample {
    const struct metric *metric;
    const char *family, *labels;
    bool is_histogram;
};

static int by_family(const void *a, const void *b)
{
    const struct sample *one = a, *other = b;
    int order = strcmp(one->family, other->family);

    order = order != 0 ? order : strcmp(one->labels, other->labels);
    return order != 0 ? order : strcmp(one->metric->name, other->metric->name);
}

static size_t add_samples(const struct metric *metric, struct sample *out)
{
    size_t count = 0;

    out[count++] = (struct sample){metric, metric->prometheus_name, "", false};
    if (metric->is_exported_once) {
        return count;
    }
    if (metric->kind == METRIC_TIMER) {
        /* Events of the parts are exported with the parts. */
        if (metric->part_count == 0 || histogram_has_any(metric->histogram)) {
            out[count++] = (struct sample){metric, metric->family, metric->labels, true};
        }
    } else if (strcmp(metric->family, metric->prometheus_name) != 0) {
        out[count++] = (struct sample){metric, metric->family, metric->labels, false};
    }
    return count;
}

static bool write_help(struct buf *out, const struct sample *sample)
{
    static const char *const types[] = {"counter", "gauge", "summary"};
    bool ok = buf_printf(out, "# HELP %s ", sample->family);

    for (const char *at = sample->metric->help; ok && *at != '\0'; at++) {
        ok = *at == '\n'   ? buf_append_text(out, "\\n")
             : *at == '\\' ? buf_append_text(out, "\\\\")
                           : buf_append(out, at, 1);
    }
    return ok && buf_printf(out, "\n# TYPE %s %s\n", sample->family,
                            sample->is_histogram ? "histogram" : types[sample->metric->kind]);
}

/* In seconds, the unit of Prometheus. */
static bool write_summary(struct buf *out, const char *name, const struct histogram_view *view)
{
    bool ok = true;

    for (size_t i = 0; i < sizeof(quantiles) / sizeof(quantiles[0]) && ok; i++) {
        ok = buf_printf(out, "%s{quantile=\"%g\"} %.9g\n", name, quantiles[i],
                        histogram_quantile(view, quantiles[i]) / 1e9);
    }
    return ok && buf_printf(out, "%s_sum %.9g\n%s_count %" PRIu64 "\n", name,
                            (double)view->sum / 1e9, name, view->count);
}

static bool write_histogram(struct buf *out, const struct sample *sample,
                            const struct histogram_view *view)
{
    const char *name = sample->family, *labels = sample->labels;
    const char *comma = labels[0] != '\0' ? "," : "";
    const char *open = labels[0] != '\0' ? "{" : "", *close = labels[0] != '\0' ? "}" : "";
    bool ok = true;

    for (unsigned bits = BOUND_FIRST_BITS; bits <= BOUND_LAST_BITS && ok; bits++) {
        ok = buf_printf(out, "%s_bucket{%s%sle=\"%.9g\"} %" PRIu64 "\n", name, labels, comma,
                        (double)(UINT64_C(1) << bits) / 1e9, histogram_count_below(view, bits));
    }
    return ok && buf_printf(out,
                            "%s_bucket{%s%sle=\"+Inf\"} %" PRIu64 "\n%s_sum%s%s%s %.9g\n"
                            "%s_count%s%s%s %" PRIu64 "\n",
                            name, labels, comma, view->count, name, open, labels, close,
                            (double)view->sum / 1e9, name, open, labels, close, view->count);
}

static bool write_timer(struct buf *out, const struct sample *sample)
{
    struct histogram_view view;

    if (sample->is_histogram) {
        metric_read_own(sample->metric, &view);
        return write_histogram(out, sample, &view);
    }
    metric_read_timer(sample->metric, &view);
    return write_summary(out, sample->family, &view);
}

static bool write_sample(struct buf *out, const struct sample *sample)
{
    const struct metric *metric = sample->metric;
    bool plain = sample->labels[0] == '\0';

    if (metric->kind == METRIC_TIMER) {
        return write_timer(out, sample);
    }
    if (!buf_printf(out, "%s%s%s%s ", sample->family, plain ? "" : "{", sample->labels,
                    plain ? "" : "}")) {
        return false;
    }
    return metric->read_real != NULL ? buf_printf(out, "%.9g\n", metric->read_real(metric->context))
                                     : buf_printf(out, "%" PRId64 "\n", metric_value(metric));
}

static _Atomic metric_wanted_fn is_wanted; /* NULL: export all */

void metrics_choose_for_prometheus(metric_wanted_fn wanted)
{
    atomic_store(&is_wanted, wanted);
}

bool metrics_render_prometheus(struct buf *out)
{
    metric_wanted_fn wanted = atomic_load(&is_wanted);
    size_t metric_count, count = 0;
    struct metric *list = metrics_list(&metric_count);
    struct sample *samples = malloc((2 * metric_count + 1) * sizeof(*samples));
    bool ok = list != NULL && samples != NULL;

    for (size_t i = 0; i < metric_count && ok; i++) {
        if (wanted == NULL || wanted(list[i].name)) {
            count += add_samples(&list[i], &samples[count]);
        }
    }
    if (ok) {
        qsort(samples, count, sizeof(*samples), by_family);
    }
    for (size_t i = 0; i < count && ok; i++) {
        const struct sample *before = i > 0 ? &samples[i - 1] : NULL;
        bool begins = before == NULL || strcmp(samples[i].family, before->family) != 0;

        if (!begins && strcmp(samples[i].labels, before->labels) == 0) {
            continue; /* a.b and a_b collide, and a duplicate would break the whole page */
        }
        ok = (!begins || write_help(out, &samples[i])) && write_sample(out, &samples[i]);
    }
    free(samples);
    free(list);
    return ok;
}

/* ---- JSON ---- */

/* Times in seconds and calls per second, as Dropwizard's JSON of timers. */
static json_t *timer_json(const struct metric *metric, double elapsed_s)
{
    struct histogram_view view;

    metric_read_timer(metric, &view);
    return json_pack(
        "{s:I, s:f, s:f, s:f, s:f, s:f, s:f, s:f, s:f, s:f, s:s, s:s}", "count",
        (json_int_t)view.count, "max", (double)view.max / 1e9, "mean",
        view.count > 0 ? (double)view.sum / (double)view.count / 1e9 : 0.0, "p50",
        histogram_quantile(&view, 0.5) / 1e9, "p75", histogram_quantile(&view, 0.75) / 1e9, "p95",
        histogram_quantile(&view, 0.95) / 1e9, "p98", histogram_quantile(&view, 0.98) / 1e9, "p99",
        histogram_quantile(&view, 0.99) / 1e9, "p999", histogram_quantile(&view, 0.999) / 1e9,
        "mean_rate", elapsed_s > 0 ? (double)view.count / elapsed_s : 0.0, "duration_units",
        "seconds", "rate_units", "calls/second");
}

static bool add_json(json_t *root, const struct metric *metric, double elapsed_s)
{
    static const char *const groups[] = {"counters", "gauges", "timers"};
    json_t *group = json_object_get(root, groups[metric->kind]);
    json_t *value = metric->kind == METRIC_TIMER ? timer_json(metric, elapsed_s)
                    : metric->read_real != NULL
                        ? json_pack("{s:f}", "value", metric->read_real(metric->context))
                        : json_pack("{s:I}", metric->kind == METRIC_GAUGE ? "value" : "count",
                                    (json_int_t)metric_value(metric));

    return json_object_set_new(group, metric->shown_name, value) == 0;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct metric *)a)->name, ((const struct metric *)b)->name);
}

static int append_json(const char *data, size_t bytes, void *out)
{
    return buf_append(out, data, bytes) ? 0 : -1;
}

bool metrics_render_json(struct buf *out)
{
    size_t count;
    struct metric *list = metrics_list(&count);
    json_t *root = json_pack("{s:s, s:{}, s:{}, s:{}, s:{}, s:{}}", "version", "4.0.0", "gauges",
                             "counters", "histograms", "meters", "timers");
    bool ok = list != NULL && root != NULL;
    double elapsed_s = metrics_elapsed_s();

    if (list != NULL) {
        qsort(list, count, sizeof(*list), by_name);
    }
    for (size_t i = 0; i < count && ok; i++) {
        ok = add_json(root, &list[i], elapsed_s);
    }
    ok = ok && json_dump_callback(root, append_json, out, JSON_COMPACT) == 0;
    json_decref(root);
    free(list);
    return ok;
}
