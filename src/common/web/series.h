/* The newest values of a few figures, for charts: a thread of its own reads them now and then. */
#ifndef ALX_WEB_SERIES_H
#define ALX_WEB_SERIES_H

#include <jansson.h>

#include "common/base/clock.h"
#include "common/base/status.h"

#define WEB_SERIES_MS 5000u /* what daemons have: half an hour */
#define WEB_SERIES_POINTS 360u
#define WEB_LINES_MAX 8u

struct web_line {
    const char *name; /* shown; a constant */
    const char *unit; /* "bytes", "percent" or "" */
    bool total;       /* it only grows: what it grew by in a second is shown */
    /* Of a total that grows in leaps: that is the mean over so long. 0: since the reading before. */
    uint32_t span_ms;
};

struct web_series;

struct web_series_options {
    const struct clock *clock; /* outlives the series */
    uint32_t interval_ms;
    struct web_line lines[WEB_LINES_MAX];
    size_t line_count;
    /* Writes the values of all lines. On the thread of the series. */
    void (*read)(void *context, double *out_values);
    void *context;
};
ALX_MUST_USE enum alx_code web_series_start(const struct web_series_options *options,
                                            struct web_series **out_series, struct alx_error *err);
void web_series_stop(struct web_series *series); /* NULL is a no-op */
/* One reading now: what its thread does, and tests do. */
void web_series_read(struct web_series *series);

/* [{"id":"...","unit":"...","data":[{"x":wall ms,"y":value}, ...]}, ...]; NULL: out of memory. */
json_t *web_series_json(struct web_series *series);

#endif
