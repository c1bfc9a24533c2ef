/* Reports to the master each counter's increase since the last acknowledged report, and each path's
 * eviction policy. Uses alluxio.grpc.Metric in BlockHeartbeatPOptions; Alluxio's workers report
 * deltas too.
 *
 * Thread: one at a time. */
#ifndef ALX_WORKER_METRICS_REPORT_H
#define ALX_WORKER_METRICS_REPORT_H

#include "alluxio/common.pb-c.h"
#include "common/base/arena.h"
#include "common/base/status.h"

struct metrics_report;

/* Return NULL if out of memory. */
struct metrics_report *metrics_report_new(void);
void metrics_report_free(struct metrics_report *report); /* NULL is a no-op */

/* Build the possibly empty list of changes in @arena. Return false if out of memory. */
ALX_MUST_USE bool metrics_report_take(struct metrics_report *report, struct arena *arena,
                                      Alluxio__Grpc__Metric ***out_metrics, size_t *out_count);
/* Acknowledge the last report. Otherwise the next one includes its changes again. */
void metrics_report_taken(struct metrics_report *report);

#endif
