/* Charts for self-contained HTML pages, written as inline SVG. */
#ifndef ALX_STRESS_CHART_H
#define ALX_STRESS_CHART_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#define CHART_POINTS_MAX 128u
#define CHART_COLOURS 8u /* classes .c0 ... in the page's style */

struct chart_series {
    const char *name;
    double x[CHART_POINTS_MAX], y[CHART_POINTS_MAX];
    size_t count;
};

struct chart {
    const char *title, *x_title, *y_title;
    bool logarithmic; /* y axis; values <= 0 are omitted */
    const struct chart_series *series;
    size_t series_count;
};

/* Write a line chart, or nothing if no series has a point. */
void chart_write_lines(FILE *out, const struct chart *chart);

/* Write a labelled bar for each value, scaled to the longest. Negative values are drawn as 0. */
void chart_write_bars(FILE *out, const char *title, const char *const *names, const double *values,
                      size_t count);

/* Write @text, escaped for HTML, between the markup @before and @after. */
void chart_write_text(FILE *out, const char *before, const char *text, const char *after);

#endif
