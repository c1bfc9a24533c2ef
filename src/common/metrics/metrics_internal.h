/* Shared by metrics.c (the registry) and metrics_text.c (rendering). */
#ifndef ALX_METRICS_METRICS_INTERNAL_H
#define ALX_METRICS_METRICS_INTERNAL_H

#include "common/metrics/histogram.h"
#include "common/metrics/metrics.h"

struct cell;

struct metric {
    const char *name, *help;
    const char *shown_name; /* on a worker, ends with the host */
    const char *series;     /* "NAME.TAG:VALUE.TAG:VALUE", as escaped in metric_counter_of() */
    /* Set by metric_name_text(): the shown name, and the series' name and labels (`ufs="/data"` or
     * ""). */
    const char *prometheus_name, *family, *labels;
    enum metric_kind kind;
    int64_t (*read)(void *context);     /* callback gauge; set under the registry lock */
    double (*read_real)(void *context); /* likewise, floating point */
    void *context;
    struct cell *cells;          /* several for a counter, one for a gauge */
    struct histogram *histogram; /* timers only */
    /* A timer's parts, as a linked list, newest first. */
    struct metric *_Atomic parts;
    const struct metric *next_part;
    size_t part_count;
    /* Likewise the per-user shares of a timer or counter. */
    struct metric *_Atomic users;
    struct metric *next_user;
    const char *user; /* NULL unless this is a share */
    bool is_part;
    bool is_exported_once; /* exported to Prometheus under prometheus_name only */
};

/* Return shallow copies of all visible metrics, or NULL if out of memory. The caller frees the
 * array. Copying allows gauge callbacks, which may register metrics, to run without the lock. */
struct metric *metrics_list(size_t *out_count);
/* Fill the names for Prometheus from the others. False: out of memory. */
ALX_MUST_USE bool metric_name_text(struct metric *metric);
/* Read a timer, including its per-user shares. */
void metric_read_own(const struct metric *metric, struct histogram_view *out_view);
/* Likewise, including its parts. */
void metric_read_timer(const struct metric *metric, struct histogram_view *out_view);
/* Since the start or the last clear. */
double metrics_elapsed_s(void);

#endif
