/* Cluster.* metrics: what workers and clients report is added up. Like the registry of metrics it
 * is one for the whole process.
 *
 * A peer reports counters as what was added since its last report, so that a report is added once
 * and nothing needs to be remembered of the peer. Thread: any. */
#ifndef ALX_MASTER_CLUSTER_METRICS_H
#define ALX_MASTER_CLUSTER_METRICS_H

#include <stdbool.h>
#include <stddef.h>

#include "alluxio/common.pb-c.h"
#include "common/base/clock.h"

/* Makes the metrics; the clock must outlive the process's last use of them. Before serving; another
 * call changes the clock and clears. */
void cluster_metrics_init(const struct clock *clock);

/* Add what a peer reported; @instance ("Worker", "Client") stands for an absent one. Counters this
 * module does not know are left out, as are values that are no count. */
void cluster_metrics_add(const char *instance, Alluxio__Grpc__Metric *const *metrics, size_t count);
/* A client was heard; @source is its application id. */
void cluster_metrics_client_seen(const char *source);

/* Bytes that came from caches, of all bytes read: 0 to 1; 0 before anything was read. */
double cluster_metrics_hit_rate(void);
/* How many calls workers have begun of the store at @uri; without memory for that, of all stores. */
int64_t cluster_metrics_ufs_calls(const char *uri);
/* Has a worker reported within the last @within_ms that it failed to write a file there? */
bool cluster_metrics_ufs_write_failed(const char *uri, uint64_t within_ms);

/* All metrics of this process become zero, rates begin anew. */
void cluster_metrics_clear(void);

#endif
