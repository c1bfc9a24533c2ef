#include "client/workers/io_metrics.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "alluxio/metric_master.pb-c.h"
#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/log.h"
#include "common/base/version.h"
#include "common/metrics/metrics.h"

#define HEARTBEAT_PATH "/alluxio.grpc.metric.MetricsMasterClientService/MetricsHeartbeat"
#define CALL_MS 5000
#define LAST_CALL_MS 1000
#define IDLE_CALL_MS 500 /* without bytes to report, so that it barely delays an exit */
#define RECHECK_MS 10000 /* how often to check for a changed interval */

static const struct {
    const char *name, *help;
} counts[IO_COUNTS] = {
    {"Client.BytesReadLocal", "Bytes read from cache files of this host"},
    {"Client.BytesWrittenLocal", "Bytes written to cache files of this host"},
    {"Client.BytesReadRemote", "Bytes read through workers"},
    {"Client.BytesWrittenRemote", "Bytes sent to workers"},
    {"Client.MasterRequests", "Requests to the master, without heartbeats and long polls"},
};

struct io_metrics {
    const struct conf *conf;
    struct master_link *master;
    int64_t start_ms; /* wall time */
    _Atomic uint64_t amounts[IO_COUNTS];
    struct metric *metrics[IO_COUNTS]; /* process-wide counters of the same */
    /* Used by the thread, then by io_metrics_free(). */
    uint64_t reported[IO_COUNTS];
    bool listed; /* the master received the last report */
    pthread_t thread;
    pthread_mutex_t lock; /* protects the rest */
    pthread_cond_t wake;
    bool stopping, due;
    char mount_point[256];
};

/* Append a metric to @client, in @storage. */
static Alluxio__Grpc__Metric *append_metric(Alluxio__Grpc__Metric__ClientMetrics *client,
                                            Alluxio__Grpc__Metric *storage, const char *name,
                                            Alluxio__Grpc__MetricType type, double value)
{
    Alluxio__Grpc__Metric *metric = &storage[client->n_metrics];

    alluxio__grpc__metric__init(metric);
    metric->instance = (char *)(uintptr_t) "Client";
    metric->name = (char *)(uintptr_t)(name + strlen("Client."));
    metric->metrictype = type;
    metric->has_value = true;
    metric->value = value;
    client->metrics[client->n_metrics++] = metric;
    return metric;
}

/* The tags that describe this process. */
#define TAGS 5u
struct identity {
    char host[256], pid[16], mount_point[256];
    Alluxio__Grpc__Metric__TagsEntry tags[TAGS], *list[TAGS];
};

static void add_identity(struct io_metrics *io_metrics, struct identity *own,
                         Alluxio__Grpc__Metric *info)
{
    const char *const texts[TAGS][2] = {{"host", own->host},
                                        {"program", program_invocation_short_name},
                                        {"pid", own->pid},
                                        {"version", version_release()},
                                        {"mountPoint", own->mount_point}};

    (void)gethostname(own->host, sizeof(own->host) - 1); /* stays empty on failure */
    (void)snprintf(own->pid, sizeof(own->pid), "%d", (int)getpid());
    (void)pthread_mutex_lock(&io_metrics->lock);
    memcpy(own->mount_point, io_metrics->mount_point, sizeof(own->mount_point));
    (void)pthread_mutex_unlock(&io_metrics->lock);
    for (unsigned i = 0; i < TAGS; i++) {
        alluxio__grpc__metric__tags_entry__init(&own->tags[i]);
        own->tags[i].key = (char *)(uintptr_t)texts[i][0];
        own->tags[i].value = (char *)(uintptr_t)texts[i][1];
        own->list[i] = &own->tags[i];
    }
    info->tags = own->list;
    info->n_tags = TAGS;
}

static void send_metrics(struct io_metrics *io_metrics, bool last)
{
    const Alluxio__Grpc__MetricType gauge = ALLUXIO__GRPC__METRIC_TYPE__GAUGE;
    Alluxio__Grpc__Metric__MetricsHeartbeatPRequest request =
        ALLUXIO__GRPC__METRIC__METRICS_HEARTBEAT_PREQUEST__INIT;
    Alluxio__Grpc__Metric__MetricsHeartbeatPOptions options =
        ALLUXIO__GRPC__METRIC__METRICS_HEARTBEAT_POPTIONS__INIT;
    Alluxio__Grpc__Metric__ClientMetrics client = ALLUXIO__GRPC__METRIC__CLIENT_METRICS__INIT;
    Alluxio__Grpc__Metric__ClientMetrics *clients[] = {&client};
    Alluxio__Grpc__Metric metrics[IO_COUNTS + 2], *list[IO_COUNTS + 2];
    struct identity identity = {0};
    uint64_t now[IO_COUNTS];
    bool has_bytes = false;
    struct deadline deadline;
    struct alx_error error;

    client.metrics = list;
    for (unsigned i = 0; i < IO_COUNTS; i++) {
        now[i] = atomic_load(&io_metrics->amounts[i]);
        if (now[i] != io_metrics->reported[i]) {
            (void)append_metric(&client, metrics, counts[i].name,
                                ALLUXIO__GRPC__METRIC_TYPE__COUNTER,
                                (double)(now[i] - io_metrics->reported[i]));
            has_bytes |= i != IO_MASTER_REQUESTS;
        }
    }
    /* A short command that moved no data exits without a report. */
    if (last && !has_bytes && !io_metrics->listed) {
        return;
    }
    add_identity(
        io_metrics, &identity,
        append_metric(&client, metrics, "Client.Info", gauge, (double)io_metrics->start_ms));
    if (last) {
        (void)append_metric(&client, metrics, "Client.Exited", gauge, 1);
    }
    client.source = (char *)(uintptr_t)conf_string(io_metrics->conf, CONF_ALLUXIO_USER_APP_ID);
    options.clientmetrics = clients;
    options.n_clientmetrics = 1;
    request.options = &options;
    deadline_start(&deadline, !has_bytes ? IDLE_CALL_MS : last ? LAST_CALL_MS : CALL_MS, NULL);
    io_metrics->listed = master_call(io_metrics->master, &deadline, HEARTBEAT_PATH, &request.base,
                                     NULL, NULL, NULL, &error) == ALX_OK;
    if (io_metrics->listed) {
        memcpy(io_metrics->reported, now, sizeof(now));
    } else {
        LOG_DEBUG("event=metrics_not_sent error=\"%s\" action=retry", log_text(error.message));
    }
}

static uint64_t interval_ms(const struct io_metrics *io_metrics)
{
    int64_t ms = conf_ms(io_metrics->conf, CONF_ALLUXIO_USER_METRICS_HEARTBEAT_INTERVAL);

    return ms < 1000 ? 1000 : (uint64_t)ms;
}

static void *run_reporter(void *arg)
{
    struct io_metrics *io_metrics = arg;
    uint64_t reported_ms = clock_mono_ms(clock_real());

    (void)pthread_setname_np(pthread_self(), "alx-traffic");
    (void)pthread_mutex_lock(&io_metrics->lock);
    while (!io_metrics->stopping) {
        uint64_t every_ms = interval_ms(io_metrics); /* it may change while this waits */

        if (!io_metrics->due &&
            clock_elapsed(clock_mono_ms(clock_real()), reported_ms) < every_ms) {
            (void)cond_wait_ms(&io_metrics->wake, &io_metrics->lock,
                               every_ms < RECHECK_MS ? every_ms : RECHECK_MS);
        } else {
            io_metrics->due = false;
            reported_ms = clock_mono_ms(clock_real());
            (void)pthread_mutex_unlock(&io_metrics->lock);
            send_metrics(io_metrics, false);
            (void)pthread_mutex_lock(&io_metrics->lock);
        }
    }
    (void)pthread_mutex_unlock(&io_metrics->lock);
    return NULL;
}

struct io_metrics *io_metrics_new(const struct conf *conf, struct master_link *master)
{
    struct io_metrics *io_metrics;

    if (!conf_bool(conf, CONF_ALLUXIO_USER_METRICS_COLLECTION_ENABLED)) {
        return NULL;
    }
    io_metrics = calloc(1, sizeof(*io_metrics));
    if (io_metrics == NULL) {
        return NULL;
    }
    io_metrics->conf = conf;
    io_metrics->master = master;
    io_metrics->start_ms = clock_wall_ms(clock_real());
    for (unsigned i = 0; i < IO_COUNTS; i++) {
        io_metrics->metrics[i] = metric_counter(counts[i].name, counts[i].help);
    }
    (void)pthread_mutex_init(&io_metrics->lock, NULL);
    (void)pthread_cond_init(&io_metrics->wake, NULL);
    if (pthread_create(&io_metrics->thread, NULL, run_reporter, io_metrics) != 0) {
        free(io_metrics);
        return NULL;
    }
    return io_metrics;
}

void io_metrics_free(struct io_metrics *io_metrics)
{
    if (io_metrics == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&io_metrics->lock);
    io_metrics->stopping = true;
    (void)pthread_cond_signal(&io_metrics->wake);
    (void)pthread_mutex_unlock(&io_metrics->lock);
    (void)pthread_join(io_metrics->thread, NULL);
    send_metrics(io_metrics, true);
    (void)pthread_cond_destroy(&io_metrics->wake);
    (void)pthread_mutex_destroy(&io_metrics->lock);
    free(io_metrics);
}

void io_metrics_add(struct io_metrics *io_metrics, enum io_count kind, uint64_t amount)
{
    if (io_metrics != NULL) {
        atomic_fetch_add_explicit(&io_metrics->amounts[kind], amount, memory_order_relaxed);
        metric_add(io_metrics->metrics[kind], (int64_t)amount);
    }
}

void io_metrics_set_mount_point(struct io_metrics *io_metrics, const char *point)
{
    if (io_metrics != NULL) {
        (void)pthread_mutex_lock(&io_metrics->lock);
        (void)snprintf(io_metrics->mount_point, sizeof(io_metrics->mount_point), "%s", point);
        io_metrics->due = true;
        (void)pthread_cond_signal(&io_metrics->wake);
        (void)pthread_mutex_unlock(&io_metrics->lock);
    }
}
