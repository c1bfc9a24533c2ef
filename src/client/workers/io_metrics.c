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
#define LOOK_MS 10000 /* whether the interval is another one now */
#define ARENA_BYTES 65536u

enum { READ, WRITTEN, KINDS };

static const char *const names[KINDS] = {"BytesReadLocal", "BytesWrittenLocal"};

struct traffic {
    const struct conf *conf;
    struct master_link *master;
    _Atomic uint64_t bytes[KINDS];
    uint64_t told[KINDS];          /* of the thread, and of who ends it */
    struct metric *metrics[KINDS]; /* the same, of the whole process */
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    bool stopping;
};

static void tell(struct traffic *traffic, int64_t budget_ms)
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
    struct budget budget;
    struct alx_error error;
    enum alx_code code;

    for (unsigned i = 0; i < KINDS; i++) {
        now[i] = atomic_load(&traffic->bytes[i]);
        if (now[i] == traffic->told[i]) {
            continue;
        }
        alluxio__grpc__metric__init(&metrics[i]);
        metrics[i].instance = (char *)(uintptr_t) "Client";
        metrics[i].name = (char *)(uintptr_t)names[i];
        metrics[i].metrictype = ALLUXIO__GRPC__METRIC_TYPE__COUNTER;
        metrics[i].has_value = true;
        metrics[i].value = (double)(now[i] - traffic->told[i]);
        list[client.n_metrics++] = &metrics[i];
    }
    arena = client.n_metrics == 0 ? NULL : arena_new(ARENA_BYTES);
    if (arena == NULL) {
        return;
    }
    client.source = (char *)(uintptr_t)conf_string(traffic->conf, CONF_ALLUXIO_USER_APP_ID);
    client.metrics = list;
    options.clientmetrics = clients;
    options.n_clientmetrics = 1;
    request.options = &options;
    budget_start(&budget, budget_ms, NULL);
    code = master_call(traffic->master, &budget, HEARTBEAT_PATH, &request.base, NULL, arena, NULL,
                       &error);
    arena_free(arena);
    if (code != ALX_OK) {
        LOG_DEBUG("event=metrics_not_told error=\"%s\" action=next_time", log_text(error.message));
        return;
    }
    for (unsigned i = 0; i < KINDS; i++) {
        traffic->told[i] = now[i];
    }
}

static uint64_t interval_ms(const struct traffic *traffic)
{
    int64_t ms = conf_ms(traffic->conf, CONF_ALLUXIO_USER_METRICS_HEARTBEAT_INTERVAL);

    return ms < 1000 ? 1000 : (uint64_t)ms;
}

static void *report(void *arg)
{
    struct traffic *traffic = arg;
    uint64_t told_ms = clock_mono_ms(clock_real());

    (void)pthread_setname_np(pthread_self(), "alx-traffic");
    (void)pthread_mutex_lock(&traffic->lock);
    while (!traffic->stopping) {
        uint64_t every_ms = interval_ms(traffic); /* it may change while this waits */

        (void)cond_wait_ms(&traffic->wake, &traffic->lock, every_ms < LOOK_MS ? every_ms : LOOK_MS);
        if (!traffic->stopping &&
            clock_elapsed(clock_mono_ms(clock_real()), told_ms) >= interval_ms(traffic)) {
            told_ms = clock_mono_ms(clock_real());
            (void)pthread_mutex_unlock(&traffic->lock);
            tell(traffic, CALL_MS);
            (void)pthread_mutex_lock(&traffic->lock);
        }
    }
    (void)pthread_mutex_unlock(&traffic->lock);
    return NULL;
}

struct traffic *traffic_new(const struct conf *conf, struct master_link *master)
{
    struct traffic *traffic;

    if (!conf_bool(conf, CONF_ALLUXIO_USER_METRICS_COLLECTION_ENABLED)) {
        return NULL;
    }
    traffic = calloc(1, sizeof(*traffic));
    if (traffic == NULL) {
        return NULL;
    }
    traffic->conf = conf;
    traffic->master = master;
    traffic->metrics[READ] =
        metric_counter("Client.BytesReadLocal", "Bytes read from cache files of this host");
    traffic->metrics[WRITTEN] =
        metric_counter("Client.BytesWrittenLocal", "Bytes written to cache files of this host");
    (void)pthread_mutex_init(&traffic->lock, NULL);
    (void)pthread_cond_init(&traffic->wake, NULL);
    if (pthread_create(&traffic->thread, NULL, report, traffic) != 0) {
        free(traffic);
        return NULL;
    }
    return traffic;
}

void traffic_free(struct traffic *traffic)
{
    if (traffic == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&traffic->lock);
    traffic->stopping = true;
    (void)pthread_cond_signal(&traffic->wake);
    (void)pthread_mutex_unlock(&traffic->lock);
    (void)pthread_join(traffic->thread, NULL);
    tell(traffic, LAST_CALL_MS);
    (void)pthread_cond_destroy(&traffic->wake);
    (void)pthread_mutex_destroy(&traffic->lock);
    free(traffic);
}

static void add(struct traffic *traffic, unsigned kind, uint64_t bytes)
{
    if (traffic != NULL) {
        atomic_fetch_add_explicit(&traffic->bytes[kind], bytes, memory_order_relaxed);
        metric_add(traffic->metrics[kind], (int64_t)bytes);
    }
}

void traffic_add_read(struct traffic *traffic, uint64_t bytes)
{
    add(traffic, READ, bytes);
}

void traffic_add_written(struct traffic *traffic, uint64_t bytes)
{
    add(traffic, WRITTEN, bytes);
}
