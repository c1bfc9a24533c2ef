/* Counters, gauges, timers under Alluxio's names ("Worker.BytesReadLocal"), and their text for
 * /metrics/prometheus/ and /metrics/json/. Process-wide registry; metrics are never removed.
 * Thread: any; updating takes no lock. */
#ifndef ALX_METRICS_METRICS_H
#define ALX_METRICS_METRICS_H

#include <stdatomic.h>
#include <stdint.h>

#include "common/base/buf.h"

struct metric; /* opaque, lives for ever */

#define METRICS_MAX 20000u

enum metric_kind { METRIC_COUNTER, METRIC_GAUGE, METRIC_TIMER };

/* The same name gives the same metric. @help: one line. Never NULL (start-up may give up). */
struct metric *metric_counter(const char *name, const char *help);
/* One of those of the same name that count for @of, with Alluxio's tag: "NAME.UFS:%2Fdata", where '%', '/', '.' and what
 * is no ASCII are escaped. NULL when memory runs out, or there are METRICS_MAX: some tags come from users. */
struct metric *metric_counter_of(const char *name, const char *tag, const char *of,
                                 const char *help);
/* A counter that Prometheus is told under one name only, Alluxio's: for dashboards that ask for it by a pattern. */
struct metric *metric_counter_once(const char *name, const char *help);
struct metric *metric_gauge(const char *name, const char *help);
/* As metric_counter_of(). */
struct metric *metric_gauge_of(const char *name, const char *tag, const char *of, const char *help);
/* A timer counts events, sums nanoseconds and keeps quantiles in a log-scaled histogram. */
struct metric *metric_timer(const char *name, const char *help);
/* A part of the timer @whole, such as one of its operations: what is recorded in it counts for @whole, too. It is
 * named "WHOLE.TAG:VALUE", or @name where Alluxio has one for it, and shown from its first event on. @tags: up to one
 * without a key. Never NULL: of too many parts, and without memory for the name, it is @whole itself. */
struct metric_tag {
    const char *key, *value;
};
struct metric *metric_timer_part(struct metric *whole, const char *name,
                                 const struct metric_tag *tags);
/* The share of @user in @timer, which may be a part: "TIMER.User:alice", a summary without a histogram. Cheap enough
 * for each event. Never NULL: for "" and beyond METRIC_USERS_MAX users it is @timer itself. */
#define METRIC_USERS_MAX 32u
struct metric *metric_timer_of_user(struct metric *timer, const char *user);
/* Add @delta to @counter, and to "COUNTER.User:alice" within the same bound. */
void metric_add_of_user(struct metric *counter, const char *user, int64_t delta);
/* A gauge read when it is asked for. @read runs on the thread that renders. */
void metric_gauge_fn(const char *name, const char *help, int64_t (*read)(void *context),
                     void *context);

/* The same of a fraction. metric_value() gives its whole part. */
void metric_real_fn(const char *name, const char *help, double (*read)(void *context),
                    void *context);

/* This process is the worker of @host. From now on metrics that are made as "Worker.X" are
 * "Worker.X.HOST" in the texts below, as Alluxio's are. Everywhere else they keep their names. */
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
/* Without the gauges that are read when they are asked for: cheap enough for every second. */
void metrics_for_each_kept(metric_visit_fn visit, void *context);

/* Prometheus text format 0.0.4: '.' and other characters become '_'; a timer is a summary, and a histogram
 * "NAME_seconds". "Worker.X.HOST" is there as "Worker_X", too, and "X.TAG:VALUE" as X{tag="VALUE"}.
 * JSON: {"version":"4.0.0","gauges":{},"counters":{},"histograms":{},"meters":{},"timers":{}} as
 * Alluxio's MetricsServlet. False when memory runs out. */
ALX_MUST_USE bool metrics_render_prometheus(struct buf *out);
ALX_MUST_USE bool metrics_render_json(struct buf *out);
/* Prometheus is told only those metrics for which @wanted says so, on the thread that renders. */
typedef bool (*metric_wanted_fn)(const char *name);
void metrics_choose_for_prometheus(metric_wanted_fn wanted);

/* Resident memory, CPU seconds, open descriptors, start time of this process. */
void metrics_register_process(void);
/* What waits in the pools of this process (common/base/pool.h), and for how long. Before they are made. */
void metrics_watch_pools(void);

#endif
