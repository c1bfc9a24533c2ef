/* Short time series for charts, sampled periodically by a dedicated thread. */
#ifndef ALX_WEB_SERIES_H
#define ALX_WEB_SERIES_H

#include <jansson.h>

#include "common/base/clock.h"
#include "common/base/status.h"

#define WEB_SERIES_MS 5000u /* the daemons' interval: half an hour of history */
#define WEB_SERIES_POINTS 360u
#define WEB_LINES_MAX 8u

struct web_line {
    const char *name; /* displayed; a string constant */
    const char *unit; /* "bytes", "percent" or "" */
    bool total;       /* a counter: shown as a rate per second */
    /* Averaging window for a counter that grows in bursts. 0: since the previous sample. */
    uint32_t span_ms;
};

struct web_series;

struct web_series_options {
    const struct clock *clock; /* outlives the series */
    uint32_t interval_ms;
    struct web_line lines[WEB_LINES_MAX];
    size_t line_count;
    /* Write the current values of all lines. Runs on the sampling thread. */
    void (*read)(void *context, double *out_values);
    void *context;
};
ALX_MUST_USE enum alx_code web_series_start(const struct web_series_options *options,
                                            struct web_series **out_series, struct alx_error *err);
void web_series_stop(struct web_series *series); /* NULL is a no-op */
/* Take one sample now. Called by the sampling thread and by tests. */
void web_series_read(struct web_series *series);

/* [{"id":"...","unit":"...","data":[{"x":wall ms,"y":value}, ...]}, ...]; NULL: out of memory. */
json_t *web_series_json(struct web_series *series);

#endif
