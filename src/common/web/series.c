#include "common/web/series.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/assert.h"
#include "common/base/cond.h"

struct point {
    int64_t wall_ms;
    uint64_t passed_ms;          /* since the previous point */
    double grown[WEB_LINES_MAX]; /* increase in that time */
    double values[WEB_LINES_MAX];
};

struct web_series {
    struct web_series_options options;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t stopped;
    /* Under the lock. */
    bool stopping;
    uint64_t last_ms; /* monotonic time of the last sample */
    double last[WEB_LINES_MAX];
    size_t count; /* samples so far */
    struct point points[WEB_SERIES_POINTS];
};

/* Return the line's rate per second, up to the newest point. The caller holds the lock. */
static double rate_of(const struct web_series *series, size_t line)
{
    uint64_t passed_ms = 0;
    double grown = 0;

    for (size_t back = 1; back < series->count && back <= WEB_SERIES_POINTS; back++) {
        const struct point *point = &series->points[(series->count - back) % WEB_SERIES_POINTS];

        passed_ms += point->passed_ms;
        grown += point->grown[line];
        if (passed_ms >= series->options.lines[line].span_ms) {
            break;
        }
    }
    return passed_ms == 0 ? 0 : grown * 1000 / (double)passed_ms;
}

void web_series_read(struct web_series *series)
{
    const struct clock *clock = series->options.clock;
    double values[WEB_LINES_MAX] = {0};
    uint64_t now_ms = clock_mono_ms(clock);
    struct point *point;

    series->options.read(series->options.context, values);
    pthread_mutex_lock(&series->lock);
    point = &series->points[series->count++ % WEB_SERIES_POINTS];
    *point = (struct point){.wall_ms = clock_wall_ms(clock), .passed_ms = now_ms - series->last_ms};
    for (size_t i = 0; i < series->options.line_count; i++) {
        point->grown[i] =
            values[i] < series->last[i] /* counter reset */ ? 0 : values[i] - series->last[i];
        point->values[i] = series->options.lines[i].total ? rate_of(series, i) : values[i];
        series->last[i] = values[i];
    }
    series->last_ms = now_ms;
    pthread_mutex_unlock(&series->lock);
}

static void *run_sampler(void *context)
{
    struct web_series *series = context;

    pthread_mutex_lock(&series->lock);
    while (!series->stopping) {
        pthread_mutex_unlock(&series->lock);
        web_series_read(series);
        pthread_mutex_lock(&series->lock);
        uint64_t deadline_ns = cond_deadline_ns(series->options.interval_ms);

        while (!series->stopping && cond_wait_until(&series->stopped, &series->lock, deadline_ns)) {
        }
    }
    pthread_mutex_unlock(&series->lock);
    return NULL;
}

enum alx_code web_series_start(const struct web_series_options *options,
                               struct web_series **out_series, struct alx_error *err)
{
    struct web_series *series = calloc(1, sizeof(*series));

    ALX_ASSERT(options->line_count <= WEB_LINES_MAX);
    if (series == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    series->options = *options;
    pthread_mutex_init(&series->lock, NULL);
    pthread_cond_init(&series->stopped, NULL);
    if (pthread_create(&series->thread, NULL, run_sampler, series) != 0) {
        free(series);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "cannot start the chart sampling thread");
    }
    *out_series = series;
    return ALX_OK;
}

void web_series_stop(struct web_series *series)
{
    if (series == NULL) {
        return;
    }
    pthread_mutex_lock(&series->lock);
    series->stopping = true;
    pthread_cond_signal(&series->stopped);
    pthread_mutex_unlock(&series->lock);
    pthread_join(series->thread, NULL);
    pthread_cond_destroy(&series->stopped);
    pthread_mutex_destroy(&series->lock);
    free(series);
}

json_t *web_series_json(struct web_series *series)
{
    json_t *lines = json_array();
    size_t first;

    pthread_mutex_lock(&series->lock);
    first = series->count < WEB_SERIES_POINTS ? 0 : series->count - WEB_SERIES_POINTS;
    for (size_t i = 0; i < series->options.line_count; i++) {
        const struct web_line *line = &series->options.lines[i];
        json_t *data = json_array();

        for (size_t j = first; j < series->count; j++) {
            const struct point *point = &series->points[j % WEB_SERIES_POINTS];

            (void)json_array_append_new(
                data,
                json_pack("{s:I, s:f}", "x", (json_int_t)point->wall_ms, "y", point->values[i]));
        }
        (void)json_array_append_new(lines, json_pack("{s:s, s:s, s:o}", "id", line->name, "unit",
                                                     line->unit, "data", data));
    }
    pthread_mutex_unlock(&series->lock);
    return lines;
}
