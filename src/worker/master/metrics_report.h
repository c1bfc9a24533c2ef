/* Tells the master what was added to each of this worker's counters since it last took a report
 * (alluxio.grpc.Metric of BlockHeartbeatPOptions; Alluxio's workers report differences, too). And which
 * policy of eviction is in force for each path.
 * Thread: one at a time. */
#ifndef ALX_WORKER_METRICS_REPORT_H
#define ALX_WORKER_METRICS_REPORT_H

#include "alluxio/common.pb-c.h"
#include "common/base/arena.h"
#include "common/base/status.h"

struct metrics_report;

/* NULL when memory runs out. */
struct metrics_report *metrics_report_new(void);
void metrics_report_free(struct metrics_report *report); /* NULL is a no-op */

/* What has changed, in @arena. The list may be empty. False when memory runs out. */
ALX_MUST_USE bool metrics_report_take(struct metrics_report *report, struct arena *arena,
                                      Alluxio__Grpc__Metric ***out_metrics, size_t *out_count);
/* The master has what was taken last. Without this call the next take contains it again. */
void metrics_report_taken(struct metrics_report *report);

#endif
