/* Cluster.* metrics: sums of what workers and clients report. Like the metrics registry, the state
 * is process-wide.
 *
 * A peer reports each counter as the increase since its last report, so no per-peer state is
 * needed. Thread: any. */
#ifndef ALX_MASTER_CLUSTER_METRICS_H
#define ALX_MASTER_CLUSTER_METRICS_H

#include <stdbool.h>
#include <stddef.h>

#include "alluxio/common.pb-c.h"
#include "common/base/clock.h"

/* Register the metrics before serving. @clock must outlive their last use. A second call replaces
 * the clock and clears. */
void cluster_metrics_init(const struct clock *clock);

/* Add a peer's report. @instance ("Worker", "Client") is the default for metrics without one.
 * Unknown counters and invalid values are ignored. */
void cluster_metrics_add(const char *instance, Alluxio__Grpc__Metric *const *metrics, size_t count);

/* Return the fraction of reads that were cache hits, or 0 before any read. This is the total of the
 * rows of `fsadmin report cache`. */
double cluster_metrics_hit_rate(void);
/* Return the number of calls that workers have started on the UFS at @uri, or on all UFSs if out of
 * memory. */
int64_t cluster_metrics_ufs_calls(const char *uri);
/* Return true if a worker reported a failed write to @uri in the last @within_ms. */
bool cluster_metrics_ufs_write_failed(const char *uri, uint64_t within_ms);

/* Reset all metrics of this process and restart the rates. */
void cluster_metrics_clear(void);

#endif
