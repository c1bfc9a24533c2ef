#include "master/upkeep/cluster_metrics.h"

#include <ctype.h>
#include <math.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/messages.h"
#include "common/metrics/metrics.h"
#include "master/upkeep/clients.h"

#define NAME_BYTES 96u
#define TAG_BYTES_MAX 512u
#define TAGGED_MAX 2048u /* distinct names; metrics are never removed */
#define COUNT_MAX 1e15   /* larger increments are implausible */
#define POLICY_NAME "CachePolicyPerPath"
#define TAGGED_HELP "Sum over all workers, for one tag"

enum sum_kind {
    SUM_COUNTER,
    SUM_LEVEL, /* a gauge: may go up and down */
};

/* Maps a metric reported by peers to the cluster metrics that it adds to. */
static struct sum {
    const char *instance, *name;
    const char *cluster;    /* Cluster.<this> */
    const char *throughput; /* NULL: no rate */
    const char *per_tag;    /* NULL: has no tag */
    enum sum_kind kind;
    struct metric *metric;
} sums[] = {
    {"Client", "BytesReadLocal", "BytesReadLocal", "BytesReadLocalThroughput", NULL, SUM_COUNTER},
    {"Client", "BytesWrittenLocal", "BytesWrittenLocal", "BytesWrittenLocalThroughput", NULL,
     SUM_COUNTER},
    {"Worker", "BytesReadDirect", "BytesReadDirect", "BytesReadDirectThroughput", NULL,
     SUM_COUNTER},
    {"Worker", "BytesReadDomain", "BytesReadDomain", "BytesReadDomainThroughput", NULL,
     SUM_COUNTER},
    {"Worker", "BytesReadRemote", "BytesReadRemote", "BytesReadRemoteThroughput", NULL,
     SUM_COUNTER},
    {"Worker", "BytesReadPerUfs", "BytesReadUfsAll", "BytesReadUfsThroughput", "BytesReadPerUfs",
     SUM_COUNTER},
    {"Worker", "BytesWrittenDomain", "BytesWrittenDomain", "BytesWrittenDomainThroughput", NULL,
     SUM_COUNTER},
    {"Worker", "BytesWrittenRemote", "BytesWrittenRemote", "BytesWrittenRemoteThroughput", NULL,
     SUM_COUNTER},
    {"Worker", "BytesWrittenPerUfs", "BytesWrittenUfsAll", "BytesWrittenUfsThroughput",
     "BytesWrittenPerUfs", SUM_COUNTER},
    {"Worker", "CacheHitsPerPath", "CacheHits", NULL, "CacheHitsPerPath", SUM_COUNTER},
    {"Worker", "CacheMissesPerPath", "CacheMisses", NULL, "CacheMissesPerPath", SUM_COUNTER},
    {"Worker", "CacheHitsExpectedPerPath", "CacheHitsExpected", NULL, "CacheHitsExpectedPerPath",
     SUM_COUNTER},
    {"Worker", "UfsCalls", "WorkerUfsCalls", NULL, "WorkerUfsCallsPerUfs", SUM_COUNTER},
    {"Worker", "UfsWriteErrors", "WorkerUfsWriteErrors", NULL, "WorkerUfsWriteErrorsPerUfs",
     SUM_COUNTER},
    {"Worker", "ActiveRpcReadCount", "ActiveRpcReadCount", NULL, NULL, SUM_LEVEL},
    {"Worker", "ActiveRpcWriteCount", "ActiveRpcWriteCount", NULL, NULL, SUM_LEVEL},
};
#define SUM_COUNT (sizeof(sums) / sizeof(sums[0]))

/* The share of a sum for one tag value. */
struct tagged {
    char *name;                    /* owned; the metric's full name */
    struct metric *_Atomic metric; /* NULL: nothing was added yet */
    _Atomic uint64_t risen_ms;     /* monotonic; time of the last increase */
};

static struct {
    pthread_mutex_t lock; /* protects @tagged */
    struct tagged tagged[TAGGED_MAX];
    size_t tagged_count;
    const struct clock *clock;
    _Atomic uint64_t cleared_ms; /* monotonic */
} cluster = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* --- Reading --- */

/* Return bytes per minute since the metrics were cleared, as Alluxio does. */
static int64_t read_throughput(void *context)
{
    const struct sum *sum = context;
    uint64_t minutes =
        clock_elapsed(clock_mono_ms(cluster.clock), atomic_load(&cluster.cleared_ms)) / 60000u;
    int64_t total = metric_value(sum->metric);

    return minutes == 0 ? total : total / (int64_t)minutes;
}

static int64_t read_clients(void *context)
{
    (void)context;
    return (int64_t)clients_count(cluster.clock);
}

static int64_t total_of(const char *name)
{
    for (size_t i = 0; i < SUM_COUNT; i++) {
        if (strcmp(sums[i].cluster, name) == 0) {
            return metric_value(sums[i].metric);
        }
    }
    return 0;
}

double cluster_metrics_hit_rate(void)
{
    double hits = (double)total_of("CacheHits");
    double reads = hits + (double)total_of("CacheMisses");

    /* Not derived from the bytes read from a UFS: those include loads and readahead. */
    return reads > 0 ? hits / reads : 0;
}

int64_t cluster_metrics_ufs_calls(const char *uri)
{
    const struct metric *calls =
        metric_counter_of("Cluster.WorkerUfsCallsPerUfs", "UFS", uri, TAGGED_HELP);

    return calls != NULL ? metric_value(calls) : total_of("WorkerUfsCalls");
}

bool cluster_metrics_ufs_write_failed(const char *uri, uint64_t within_ms)
{
    const struct metric *errors =
        metric_counter_of("Cluster.WorkerUfsWriteErrorsPerUfs", "UFS", uri, TAGGED_HELP);
    uint64_t now_ms = clock_mono_ms(cluster.clock);
    bool failed = false;

    pthread_mutex_lock(&cluster.lock);
    for (size_t i = 0; errors != NULL && i < cluster.tagged_count; i++) {
        if (cluster.tagged[i].metric == errors) {
            failed = clock_elapsed(now_ms, cluster.tagged[i].risen_ms) < within_ms;
        }
    }
    pthread_mutex_unlock(&cluster.lock);
    return failed;
}

static double read_hit_rate(void *context)
{
    (void)context;
    return cluster_metrics_hit_rate();
}

/* --- Setting up --- */

void cluster_metrics_init(const struct clock *clock)
{
    char name[NAME_BYTES];

    cluster.clock = clock;
    for (size_t i = 0; i < SUM_COUNT; i++) {
        (void)snprintf(name, sizeof(name), "Cluster.%s", sums[i].cluster);
        sums[i].metric =
            sums[i].kind == SUM_COUNTER
                ? metric_counter(name, "Sum of the counters reported by workers or clients")
                : metric_gauge(name, "Sum of the current values reported by workers");
        if (sums[i].throughput != NULL) {
            (void)snprintf(name, sizeof(name), "Cluster.%s", sums[i].throughput);
            metric_gauge_fn(name, "Bytes per minute since the metrics were cleared",
                            read_throughput, &sums[i]);
        }
    }
    metric_real_fn("Cluster.CacheHitRate", "Fraction of reads that were cache hits", read_hit_rate,
                   NULL);
    metric_gauge_fn("Cluster.RegisterClients", "Clients that reported in the last minute",
                    read_clients, NULL);
    atomic_store(&cluster.cleared_ms, clock_mono_ms(clock));
}

void cluster_metrics_clear(void)
{
    metrics_clear();
    atomic_store(&cluster.cleared_ms, clock_mono_ms(cluster.clock));
}

/* --- Adding --- */

/* Return the UFS or PATH tag that splits the sum, or NULL. */
static const Alluxio__Grpc__Metric__TagsEntry *find_tag(const Alluxio__Grpc__Metric *metric)
{
    for (size_t i = 0; i < metric->n_tags; i++) {
        const char *key = text_or_empty(metric->tags[i]->key);

        if (strcasecmp(key, "UFS") == 0 || strcasecmp(key, "PATH") == 0) {
            return metric->tags[i];
        }
    }
    return NULL;
}

static bool printable(const char *text)
{
    size_t length = 0;

    for (; text[length] != '\0'; length++) {
        if (length == TAG_BYTES_MAX || iscntrl((unsigned char)text[length])) {
            return false;
        }
    }
    return length > 0;
}

/* Find or add a tagged sum. Return NULL at the limit or if out of memory. The caller holds the
 * lock. */
static struct tagged *tagged_get(const char *name)
{
    struct tagged *tagged;

    for (size_t i = 0; i < cluster.tagged_count; i++) {
        if (strcmp(cluster.tagged[i].name, name) == 0) {
            return &cluster.tagged[i];
        }
    }
    if (cluster.tagged_count == TAGGED_MAX) {
        return NULL;
    }
    tagged = &cluster.tagged[cluster.tagged_count];
    tagged->name = strdup(name);
    cluster.tagged_count += tagged->name != NULL;
    return tagged->name != NULL ? tagged : NULL;
}

static void add_to_tag(const struct sum *sum, const Alluxio__Grpc__Metric__TagsEntry *tag,
                       int64_t value)
{
    char name[NAME_BYTES + TAG_BYTES_MAX];
    struct tagged *tagged;
    struct metric *metric;

    (void)snprintf(name, sizeof(name), "Cluster.%s.%s:%s", sum->per_tag,
                   strcasecmp(tag->key, "UFS") == 0 ? "UFS" : "PATH", tag->value);
    pthread_mutex_lock(&cluster.lock);
    tagged = tagged_get(name);
    pthread_mutex_unlock(&cluster.lock);
    metric = tagged != NULL ? metric_counter(name, TAGGED_HELP) : NULL;
    if (metric != NULL && value > 0) {
        metric_add(metric, value);
        atomic_store(&tagged->risen_ms, clock_mono_ms(cluster.clock));
        atomic_store(&tagged->metric, metric);
    }
}

/* Return true if @name is the metric of @sum. The instance prefix ("Client.") and trailing tags are
 * optional. */
static bool same_name(const struct sum *sum, const char *name)
{
    size_t instance = strlen(sum->instance), length = strlen(sum->name);

    if (strncmp(name, sum->instance, instance) == 0 && name[instance] == '.') {
        name += instance + 1;
    }
    return strncmp(name, sum->name, length) == 0 && (name[length] == '\0' || name[length] == '.');
}

static void add_one(struct sum *sum, const Alluxio__Grpc__Metric *metric)
{
    const Alluxio__Grpc__Metric__TagsEntry *tag = find_tag(metric);
    double value = metric->value;

    if (!isfinite(value) || fabs(value) > COUNT_MAX || (sum->kind == SUM_COUNTER && value < 0)) {
        return;
    }
    metric_add(sum->metric, (int64_t)value);
    if (sum->per_tag != NULL && tag != NULL && printable(text_or_empty(tag->value))) {
        add_to_tag(sum, tag, (int64_t)value);
    }
}

/* Record a path's cache policy. Workers that choose it automatically may differ; the last report
 * wins. */
static void record_policy(const Alluxio__Grpc__Metric *metric)
{
    const Alluxio__Grpc__Metric__TagsEntry *tag = find_tag(metric);
    char name[NAME_BYTES + TAG_BYTES_MAX];
    bool known;

    if (tag == NULL || !printable(text_or_empty(tag->value)) || !isfinite(metric->value) ||
        fabs(metric->value) > COUNT_MAX) {
        return;
    }
    (void)snprintf(name, sizeof(name), "Cluster." POLICY_NAME ".PATH:%s", tag->value);
    pthread_mutex_lock(&cluster.lock);
    known = tagged_get(name) != NULL;
    pthread_mutex_unlock(&cluster.lock);
    if (known) {
        metric_set(metric_gauge(name, "Cache policy last reported by a worker for one path"),
                   (int64_t)metric->value);
    }
}

void cluster_metrics_add(const char *instance, Alluxio__Grpc__Metric *const *metrics, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const Alluxio__Grpc__Metric *metric = metrics[i];
        const char *of = metric->instance != NULL ? metric->instance : instance;

        if (metric->has_value && strcasecmp(of, "Worker") == 0 &&
            strcmp(text_or_empty(metric->name), POLICY_NAME) == 0) {
            record_policy(metric);
        }
        if (metric->metrictype != ALLUXIO__GRPC__METRIC_TYPE__COUNTER || metric->name == NULL ||
            !metric->has_value) {
            continue;
        }
        for (size_t j = 0; j < SUM_COUNT; j++) {
            if (strcasecmp(sums[j].instance, of) == 0 && same_name(&sums[j], metric->name)) {
                add_one(&sums[j], metric);
                break;
            }
        }
    }
}
