/* What metrics.c (the registry) and metrics_text.c (its texts) share. */
#ifndef ALX_METRICS_METRICS_INTERNAL_H
#define ALX_METRICS_METRICS_INTERNAL_H

#include "common/metrics/histogram.h"
#include "common/metrics/metrics.h"

struct cell;

struct metric {
    const char *name, *help;
    const char *shown_name; /* a worker's has its host at the end */
    const char *series;     /* "NAME.TAG:VALUE.TAG:VALUE", as escaped in metric_counter_of() */
    /* Of metric_name_text(): the shown name, and name and labels (`ufs="/data"`, or "") of the series. */
    const char *prometheus_name, *family, *labels;
    enum metric_kind kind;
    int64_t (*read)(void *context);     /* a gauge that is asked; under the registry's lock */
    double (*read_real)(void *context); /* likewise, a fraction */
    void *context;
    struct cell *cells;          /* several of a counter, one of a gauge */
    struct histogram *histogram; /* a timer's own */
    /* Of a timer: the newest of its parts, each of which knows the one before. */
    struct metric *_Atomic parts;
    const struct metric *next_part;
    size_t part_count;
    /* The same of its users' shares, which a counter may have, too. */
    struct metric *_Atomic users;
    struct metric *next_user;
    const char *user; /* NULL: it is no share */
    bool is_part;
    bool is_told_once; /* to Prometheus: under prometheus_name alone */
};

/* Copies of all metrics that are shown. They share names and values with the originals, which live for ever. To
 * be freed. Copied, so that gauges are asked without the lock: what they call may register metrics. NULL when
 * memory runs out. */
struct metric *metrics_list(size_t *out_count);
/* Fill the names for Prometheus from the others. False: out of memory. */
ALX_MUST_USE bool metric_name_text(struct metric *metric);
/* A timer with the shares of its users. */
void metric_read_own(const struct metric *metric, struct histogram_view *out_view);
/* Also with its parts. */
void metric_read_timer(const struct metric *metric, struct histogram_view *out_view);
/* Since the start or the last clear. */
double metrics_elapsed_s(void);

#endif
