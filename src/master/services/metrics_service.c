/* MetricsMasterClientService: clients report their counters, and administrators read all
 * metrics. */
#include <stdio.h>

#include "alluxio/metric_master.pb-c.h"
#include "common/metrics/metrics.h"
#include "master/services/services.h"
#include "master/upkeep/call_job.h"
#include "master/upkeep/clients.h"
#include "master/upkeep/cluster_metrics.h"

#define PATH(method) "/alluxio.grpc.metric.MetricsMasterClientService/" method

static void metrics_heartbeat(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxio__Grpc__Metric__MetricsHeartbeatPRequest *wire = request;

    for (size_t i = 0; wire->options != NULL && i < wire->options->n_clientmetrics; i++) {
        const Alluxio__Grpc__Metric__ClientMetrics *client = wire->options->clientmetrics[i];

        clients_record(master->clock, rpc_call_user(call), rpc_call_peer(call), client);
        cluster_metrics_add("Client", client->metrics, client->n_metrics);
    }
    rpc_call_reply_empty(call);
}

static void run_clear(struct call_job *job)
{
    cluster_metrics_clear();
    call_job_finish(job, NULL, ALX_OK, NULL, NULL);
}

/* --- GetMetrics --- */

struct collection {
    struct arena *arena;
    Alluxio__Grpc__Metric__GetMetricsPResponse__MetricsEntry **entries;
    size_t count, capacity;
    bool failed; /* out of memory */
};

static Alluxio__Grpc__Metric__MetricValue *collect(struct collection *all, const char *name)
{
    struct {
        Alluxio__Grpc__Metric__GetMetricsPResponse__MetricsEntry entry;
        Alluxio__Grpc__Metric__MetricValue value;
    } *made = arena_alloc(all->arena, sizeof(*made));

    if (made != NULL) {
        alluxio__grpc__metric__get_metrics_presponse__metrics_entry__init(&made->entry);
        alluxio__grpc__metric__metric_value__init(&made->value);
        made->entry.key = arena_strdup(all->arena, name);
        made->entry.value = &made->value;
    }
    if (made == NULL || made->entry.key == NULL) {
        all->failed = true;
        return NULL;
    }
    all->entries[all->count++] = &made->entry;
    return &made->value;
}

static void collect_number(struct collection *all, const char *name, Alluxio__Grpc__MetricType type,
                           double number)
{
    Alluxio__Grpc__Metric__MetricValue *value =
        all->count < all->capacity ? collect(all, name) : NULL;

    if (value != NULL) {
        value->has_doublevalue = value->has_metrictype = 1;
        value->doublevalue = number;
        value->metrictype = type;
    }
}

static void count_one(void *context, const char *name, enum metric_kind kind, double value)
{
    (void)name;
    (void)kind;
    (void)value;
    ++*(size_t *)context;
}

static void collect_one(void *context, const char *name, enum metric_kind kind, double value)
{
    static const Alluxio__Grpc__MetricType types[] = {
        [METRIC_COUNTER] = ALLUXIO__GRPC__METRIC_TYPE__COUNTER,
        [METRIC_GAUGE] = ALLUXIO__GRPC__METRIC_TYPE__GAUGE,
        [METRIC_TIMER] = ALLUXIO__GRPC__METRIC_TYPE__TIMER,
    };

    collect_number(context, name, types[kind], value);
}

static void get_metrics(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct master *master = service;
    struct collection all = {.arena = rpc_call_arena(call)};
    Alluxio__Grpc__Metric__GetMetricsPResponse reply =
        ALLUXIO__GRPC__METRIC__GET_METRICS_PRESPONSE__INIT;

    (void)request; /* has no fields */
    metrics_for_each(count_one, &all.capacity);
    all.capacity++; /* for Cluster.LeaderId; metrics registered meanwhile appear next time */
    all.entries = arena_alloc(all.arena, all.capacity * sizeof(all.entries[0]));
    if (all.entries != NULL) {
        Alluxio__Grpc__Metric__MetricValue *leader = collect(&all, "Cluster.LeaderId");
        if (leader != NULL) {
            leader->has_metrictype = 1;
            leader->metrictype = ALLUXIO__GRPC__METRIC_TYPE__GAUGE;
            leader->stringvalue = arena_printf(all.arena, "%s:%u", master->host, master->rpc_port);
            all.failed = all.failed || leader->stringvalue == NULL;
        }
        metrics_for_each(collect_one, &all);
    }
    if (all.entries == NULL || all.failed) {
        rpc_call_fail_memory(call);
        return;
    }
    reply.n_metrics = all.count;
    reply.metrics = all.entries;
    rpc_call_reply(call, &reply.base);
}

const struct rpc_method metrics_methods[] = {
    {PATH("MetricsHeartbeat"), RPC_CALLER_USER, RPC_METHOD_LOWER_CASE,
     ON_LOOP(alluxio__grpc__metric__metrics_heartbeat_prequest, metrics_heartbeat)},
    {PATH("GetMetrics"), RPC_CALLER_USER, 0, .on_unary = get_metrics},
    {PATH("ClearMetrics"), RPC_CALLER_USER, RPC_METHOD_LOWER_CASE,
     IN_POOL("clearMetrics", alluxio__grpc__metric__clear_metrics_prequest, run_clear)},
    {.path = NULL},
};
