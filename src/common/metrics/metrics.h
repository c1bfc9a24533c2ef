/* Counters, gauges, timers under Alluxio's names ("Worker.BytesReadLocal"), and their text for
 * /metrics/prometheus/ and /metrics/json/. Process-wide registry; metrics are never removed.
 * Thread: any; updating takes no lock. */
#ifndef ALX_METRICS_METRICS_H
#define ALX_METRICS_METRICS_H

#include <stdatomic.h>
#include <stdint.h>

#include "common/base/buf.h"

struct metric; /* opaque, never freed */

#define METRICS_MAX 20000u

enum metric_kind { METRIC_COUNTER, METRIC_GAUGE, METRIC_TIMER };

/* Find or create a counter. @help is one line. Never returns NULL: aborts if out of memory. */
struct metric *metric_counter(const char *name, const char *help);
/* Find or create a counter tagged with @of, Alluxio style: "NAME.UFS:%2Fdata". '%', '/', '.' and
 * non-ASCII bytes are escaped. Returns NULL if out of memory or if METRICS_MAX is reached, since
 * some tags come from users. */
struct metric *metric_counter_of(const char *name, const char *tag, const char *of,
                                 const char *help);
/* Like metric_counter(), but exported to Prometheus under Alluxio's name only, for dashboards that
 * select it by a pattern. */
struct metric *metric_counter_once(const char *name, const char *help);
struct metric *metric_gauge(const char *name, const char *help);
/* As metric_counter_of(). */
struct metric *metric_gauge_of(const char *name, const char *tag, const char *of, const char *help);
/* A timer counts events, sums nanoseconds and keeps quantiles in a log-scaled histogram. */
struct metric *metric_timer(const char *name, const char *help);
/* Find or create a part of the timer @whole, such as one operation. Its events also count for
 * @whole. It is named "WHOLE.TAG:VALUE", or @name if Alluxio has a name for it, and is hidden until
 * its first event. @tags ends with a NULL key. Returns @whole if there are too many parts or no
 * memory for the name. */
struct metric_tag {
    const char *key, *value;
};
struct metric *metric_timer_part(struct metric *whole, const char *name,
                                 const struct metric_tag *tags);
/* Return @user's share of @timer, which may be a part: "TIMER.User:alice", a summary without a
 * histogram. Cheap enough for every event. Returns @timer for "" and beyond METRIC_USERS_MAX
 * users. */
#define METRIC_USERS_MAX 32u
struct metric *metric_timer_of_user(struct metric *timer, const char *user);
/* Add @delta to @counter, and to "COUNTER.User:alice" within the same bound. */
void metric_add_of_user(struct metric *counter, const char *user, int64_t delta);
/* Register a callback gauge. @read runs on the rendering thread. */
void metric_gauge_fn(const char *name, const char *help, int64_t (*read)(void *context),
                     void *context);

/* Likewise for a floating-point value. metric_value() returns its integer part. */
void metric_real_fn(const char *name, const char *help, double (*read)(void *context),
                    void *context);

/* Declare this process the worker of @host. Metrics created afterwards as "Worker.X" are rendered
 * as "Worker.X.HOST", as in Alluxio. Everywhere else they keep their names. */
void metrics_set_worker_host(const char *host);

void metric_add(struct metric *metric, int64_t delta);     /* counters (delta >= 0) and gauges */
void metric_set(struct metric *metric, int64_t value);     /* gauges */
void metric_record_ns(struct metric *metric, uint64_t ns); /* timers */
int64_t metric_value(const struct metric *metric);         /* counter, gauge; a timer's count */

/* Set all counters and timers to zero (fsadmin metrics clear). */
void metrics_clear(void);

typedef void (*metric_visit_fn)(void *context, const char *name, enum metric_kind kind,
                                double value);
void metrics_for_each(metric_visit_fn visit, void *context);
/* Like metrics_for_each(), but skip callback gauges. Cheap enough to call every second. */
void metrics_for_each_kept(metric_visit_fn visit, void *context);

/* Prometheus text format 0.0.4: '.' and other characters become '_'; a timer is a summary, and a
 * histogram "NAME_seconds". "Worker.X.HOST" is there as "Worker_X", too, and "X.TAG:VALUE" as
 * X{tag="VALUE"}. JSON:
 * {"version":"4.0.0","gauges":{},"counters":{},"histograms":{},"meters":{},"timers":{}} as
 * Alluxio's MetricsServlet. False when memory runs out. */
ALX_MUST_USE bool metrics_render_prometheus(struct buf *out);
ALX_MUST_USE bool metrics_render_json(struct buf *out);
/* Export to Prometheus only the metrics that @wanted accepts. It runs on the rendering thread. */
typedef bool (*metric_wanted_fn)(const char *name);
void metrics_choose_for_prometheus(metric_wanted_fn wanted);

/* Resident memory, CPU seconds, open descriptors, start time of this process. */
void metrics_register_process(void);
/* Export queue lengths and wait times of the thread pools (common/base/pool.h). Call before
 * creating them. */
void metrics_watch_pools(void);

#endif
