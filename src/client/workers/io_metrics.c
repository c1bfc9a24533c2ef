#include "client/workers/io_metrics.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "alluxio/metric_master.pb-c.h"
#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/log.h"
#include "common/metrics/metrics.h"

#define HEARTBEAT_PATH "/alluxio.grpc.metric.MetricsMasterClientService/MetricsHeartbeat"
#define CALL_MS 5000
#define LAST_CALL_MS 1000
#define RECHECK_MS 10000 /* how often to check for a changed interval */
#define ARENA_BYTES 65536u

enum { READ, WRITTEN, KINDS };

static const char *const names[KINDS] = {"BytesReadLocal", "BytesWrittenLocal"};

struct io_metrics {
    const struct conf *conf;
    struct master_link *master;
    _Atomic uint64_t bytes[KINDS];
    uint64_t reported[KINDS];      /* used by the thread, then by io_metrics_free() */
    struct metric *metrics[KINDS]; /* process-wide counters of the same */
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    bool stopping;
};

static void send_metrics(struct io_metrics *io_metrics, int64_t deadline_ms)
{
    Alluxio__Grpc__Metric__MetricsHeartbeatPRequest request =
        ALLUXIO__GRPC__METRIC__METRICS_HEARTBEAT_PREQUEST__INIT;
    Alluxio__Grpc__Metric__MetricsHeartbeatPOptions options =
        ALLUXIO__GRPC__METRIC__METRICS_HEARTBEAT_POPTIONS__INIT;
    Alluxio__Grpc__Metric__ClientMetrics client = ALLUXIO__GRPC__METRIC__CLIENT_METRICS__INIT;
    Alluxio__Grpc__Metric__ClientMetrics *clients[] = {&client};
    Alluxio__Grpc__Metric metrics[KINDS], *list[KINDS];
    uint64_t now[KINDS];
    struct arena *arena;
    struct deadline deadline;
    struct alx_error error;
    enum alx_code code;

    for (unsigned i = 0; i < KINDS; i++) {
        now[i] = atomic_load(&io_metrics->bytes[i]);
        if (now[i] == io_metrics->reported[i]) {
            continue;
        }
        alluxio__grpc__metric__init(&metrics[i]);
        metrics[i].instance = (char *)(uintptr_t) "Client";
        metrics[i].name = (char *)(uintptr_t)names[i];
        metrics[i].metrictype = ALLUXIO__GRPC__METRIC_TYPE__COUNTER;
        metrics[i].has_value = true;
        metrics[i].value = (double)(now[i] - io_metrics->reported[i]);
        list[client.n_metrics++] = &metrics[i];
    }
    arena = client.n_metrics == 0 ? NULL : arena_new(ARENA_BYTES);
    if (arena == NULL) {
        return;
    }
    client.source = (char *)(uintptr_t)conf_string(io_metrics->conf, CONF_ALLUXIO_USER_APP_ID);
    client.metrics = list;
    options.clientmetrics = clients;
    options.n_clientmetrics = 1;
    request.options = &options;
    deadline_start(&deadline, deadline_ms, NULL);
    code = master_call(io_metrics->master, &deadline, HEARTBEAT_PATH, &request.base, NULL, arena,
                       NULL, &error);
    arena_free(arena);
    if (code != ALX_OK) {
        LOG_DEBUG("event=metrics_not_sent error=\"%s\" action=retry", log_text(error.message));
        return;
    }
    for (unsigned i = 0; i < KINDS; i++) {
        io_metrics->reported[i] = now[i];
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

        (void)cond_wait_ms(&io_metrics->wake, &io_metrics->lock,
                           every_ms < RECHECK_MS ? every_ms : RECHECK_MS);
        if (!io_metrics->stopping &&
            clock_elapsed(clock_mono_ms(clock_real()), reported_ms) >= interval_ms(io_metrics)) {
            reported_ms = clock_mono_ms(clock_real());
            (void)pthread_mutex_unlock(&io_metrics->lock);
            send_metrics(io_metrics, CALL_MS);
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
    io_metrics->metrics[READ] =
        metric_counter("Client.BytesReadLocal", "Bytes read from cache files of this host");
    io_metrics->metrics[WRITTEN] =
        metric_counter("Client.BytesWrittenLocal", "Bytes written to cache files of this host");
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
    send_metrics(io_metrics, LAST_CALL_MS);
    (void)pthread_cond_destroy(&io_metrics->wake);
    (void)pthread_mutex_destroy(&io_metrics->lock);
    free(io_metrics);
}

static void add_bytes(struct io_metrics *io_metrics, unsigned kind, uint64_t bytes)
{
    if (io_metrics != NULL) {
        atomic_fetch_add_explicit(&io_metrics->bytes[kind], bytes, memory_order_relaxed);
        metric_add(io_metrics->metrics[kind], (int64_t)bytes);
    }
}

void io_metrics_add_read(struct io_metrics *io_metrics, uint64_t bytes)
{
    add_bytes(io_metrics, READ, bytes);
}

void io_metrics_add_written(struct io_metrics *io_metrics, uint64_t bytes)
{
    add_bytes(io_metrics, WRITTEN, bytes);
}
