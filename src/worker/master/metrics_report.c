#include "worker/master/metrics_report.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/messages.h"
#include "common/metrics/metrics.h"

#define REPORTED_MAX 2176u /* the fixed ones, three per UFS and four per dataset */

static const char *const tags[] = {"UFS", "PATH"};

/* Metrics that the master sums under Cluster.*, some of them per UFS or path. */
static const char *const names[] = {"Worker.BytesReadDirect",
                                    "Worker.BytesReadDomain",
                                    "Worker.BytesReadRemote",
                                    "Worker.BytesWrittenDomain",
                                    "Worker.BytesWrittenRemote",
                                    "Worker.ActiveRpcReadCount",
                                    "Worker.ActiveRpcWriteCount",
                                    "Worker.BytesReadPerUfs",
                                    "Worker.BytesWrittenPerUfs",
                                    "Worker.CacheHitsPerPath",
                                    "Worker.CacheMissesPerPath",
                                    "Worker.CacheHitsExpectedPerPath",
                                    "Server.UfsCalls",
                                    "Server.UfsWriteErrors"};

/* A gauge: reported as is, not summed. */
#define POLICY_NAME "Worker.CachePolicyPerPath."

struct reported {
    char *name; /* full name, owned */
    double now, taken;
};

struct metrics_report {
    struct reported entries[REPORTED_MAX];
    size_t count;
    bool failed;
};

struct metrics_report *metrics_report_new(void)
{
    return calloc(1, sizeof(struct metrics_report));
}

void metrics_report_free(struct metrics_report *report)
{
    if (report != NULL) {
        for (size_t i = 0; i < report->count; i++) {
            free(report->entries[i].name);
        }
        free(report);
    }
}

static bool is_policy(const char *name)
{
    return strncmp(name, POLICY_NAME, strlen(POLICY_NAME)) == 0;
}

static bool is_reported(const char *name)
{
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        size_t length = strlen(names[i]);

        if (strncmp(name, names[i], length) == 0 && (name[length] == '\0' || name[length] == '.')) {
            return true;
        }
    }
    return is_policy(name);
}

static void collect_metric(void *context, const char *name, enum metric_kind kind, double value)
{
    struct metrics_report *report = context;
    struct reported *entry = report->entries;

    if (!is_reported(name)) {
        return;
    }
    while (entry < report->entries + report->count && strcmp(entry->name, name) != 0) {
        entry++;
    }
    if (entry == report->entries + report->count) {
        if (report->count == REPORTED_MAX) {
            return;
        }
        *entry = (struct reported){.name = strdup(name)};
        if (entry->name == NULL) {
            report->failed = true;
            return;
        }
        report->count++;
    }
    entry->now = value;
    if (kind == METRIC_COUNTER && value < entry->taken) {
        entry->taken = 0; /* it was cleared */
    }
}

/* Find the tag in "NAME.UFS:VALUE", or return NULL. The value has no dots. */
static const char *find_tag(const char *name, const char **out_key)
{
    const char *dot = strrchr(name, '.');

    for (size_t i = 0; dot != NULL && i < sizeof(tags) / sizeof(tags[0]); i++) {
        size_t length = strlen(tags[i]);

        if (strncmp(dot + 1, tags[i], length) == 0 && dot[1 + length] == ':') {
            *out_key = tags[i];
            return dot;
        }
    }
    return NULL;
}

/* Build a metric. "Worker.BytesReadPerUfs.UFS:%2Fdata" is reported as BytesReadPerUfs with a
 * tag. */
static Alluxio__Grpc__Metric *build_metric(struct arena *arena, const struct reported *entry)
{
    Alluxio__Grpc__Metric *metric = message_new(arena, &alluxio__grpc__metric__descriptor);
    const char *short_name = strchr(entry->name, '.') + 1, *key = NULL;
    const char *tag = find_tag(short_name, &key);

    if (metric == NULL) {
        return NULL;
    }
    metric->instance = (char *)(uintptr_t) "Worker";
    metric->metrictype = is_policy(entry->name) ? ALLUXIO__GRPC__METRIC_TYPE__GAUGE
                                                : ALLUXIO__GRPC__METRIC_TYPE__COUNTER;
    metric->has_value = true;
    metric->value = is_policy(entry->name) ? entry->now : entry->now - entry->taken;
    metric->name = arena_strndup(arena, short_name,
                                 tag == NULL ? strlen(short_name) : (size_t)(tag - short_name));
    if (metric->name != NULL && tag != NULL) {
        Alluxio__Grpc__Metric__TagsEntry *pair = MESSAGE_APPEND(
            arena, metric->tags, metric->n_tags, &alluxio__grpc__metric__tags_entry__descriptor);

        if (pair == NULL) {
            return NULL;
        }
        pair->key = (char *)(uintptr_t)key;
        pair->value = strchr(tag, ':') + 1; /* the entry outlives the message */
    }
    return metric->name == NULL ? NULL : metric;
}

/* Return true if the entry must be reported. A policy is also resent with the reads of its path, so
 * that a restarted master learns it and an idle worker's value does not prevail. */
static bool is_due(const struct metrics_report *report, const struct reported *entry)
{
    if (entry->now != entry->taken || !is_policy(entry->name)) {
        return entry->now != entry->taken;
    }
    for (const struct reported *at = report->entries; at < report->entries + report->count; at++) {
        if (at->now != at->taken &&
            strcmp(strrchr(at->name, '.'), strrchr(entry->name, '.')) == 0) {
            return true;
        }
    }
    return false;
}

bool metrics_report_take(struct metrics_report *report, struct arena *arena,
                         Alluxio__Grpc__Metric ***out_metrics, size_t *out_count)
{
    size_t count = 0;
    Alluxio__Grpc__Metric **metrics;

    report->failed = false;
    metrics_for_each_kept(collect_metric, report);
    metrics = arena_alloc(arena, (report->count + 1) * sizeof(*metrics));
    if (metrics == NULL || report->failed) {
        return false;
    }
    for (size_t i = 0; i < report->count; i++) {
        struct reported *entry = &report->entries[i];

        if (!is_due(report, entry)) {
            continue;
        }
        metrics[count] = build_metric(arena, entry);
        if (metrics[count++] == NULL) {
            return false;
        }
    }
    *out_metrics = metrics;
    *out_count = count;
    return true;
}

void metrics_report_taken(struct metrics_report *report)
{
    for (size_t i = 0; i < report->count; i++) {
        report->entries[i].taken = report->entries[i].now;
    }
}
