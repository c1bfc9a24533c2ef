/* MetricsMasterClientService: clients report their counters, and administrators read all
 * metrics. */
#include <stdio.h>

#include "alluxio/metric_master.pb-c.h"
#include "common/base/messages.h"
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
    size_t count;
    bool failed; /* out of memory */
};

/* Add a metric. Returns NULL if out of memory. */
static Alluxio__Grpc__Metric__MetricValue *collect(struct collection *all, const char *name,
                                                   Alluxio__Grpc__MetricType type)
{
    Alluxio__Grpc__Metric__GetMetricsPResponse__MetricsEntry *entry =
        MESSAGE_APPEND(all->arena, all->entries, all->count,
                       &alluxio__grpc__metric__get_metrics_presponse__metrics_entry__descriptor);

    if (entry == NULL || (entry->key = arena_strdup(all->arena, name)) == NULL ||
        (entry->value =
             message_new(all->arena, &alluxio__grpc__metric__metric_value__descriptor)) == NULL) {
        all->failed = true;
        return NULL;
    }
    entry->value->has_metrictype = 1;
    entry->value->metrictype = type;
    return entry->value;
}

static void collect_one(void *context, const char *name, enum metric_kind kind, double value)
{
    static const Alluxio__Grpc__MetricType types[] = {
        [METRIC_COUNTER] = ALLUXIO__GRPC__METRIC_TYPE__COUNTER,
        [METRIC_GAUGE] = ALLUXIO__GRPC__METRIC_TYPE__GAUGE,
        [METRIC_TIMER] = ALLUXIO__GRPC__METRIC_TYPE__TIMER,
    };
    Alluxio__Grpc__Metric__MetricValue *added = collect(context, name, types[kind]);

    if (added != NULL) {
        added->has_doublevalue = 1;
        added->doublevalue = value;
    }
}

static void get_metrics(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct master *master = service;
    struct collection all = {.arena = rpc_call_arena(call)};
    Alluxio__Grpc__Metric__GetMetricsPResponse reply =
        ALLUXIO__GRPC__METRIC__GET_METRICS_PRESPONSE__INIT;
    Alluxio__Grpc__Metric__MetricValue *leader =
        collect(&all, "Cluster.LeaderId", ALLUXIO__GRPC__METRIC_TYPE__GAUGE);

    (void)request; /* has no fields */
    if (leader != NULL) {
        leader->stringvalue = arena_printf(all.arena, "%s:%u", master->host, master->rpc_port);
        all.failed = leader->stringvalue == NULL;
    }
    metrics_for_each(collect_one, &all);
    if (all.failed) {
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
