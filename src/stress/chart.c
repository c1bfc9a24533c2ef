#include "stress/chart.h"

#include <math.h>

/* The size of the image and the margins around the plot area. */
#define WIDTH 720.0
#define HEIGHT 320.0
#define LEFT 64.0
#define RIGHT 12.0
#define TOP 12.0
#define BOTTOM 44.0
#define DOTS_MAX 16u /* a line with more points is drawn without dots */

struct axis {
    double min, max; /* displayed range; log10 of it if @logarithmic */
    bool logarithmic;
};

void chart_write_text(FILE *out, const char *before, const char *text, const char *after)
{
    (void)fputs(before, out);
    for (; *text != '\0'; text++) {
        switch (*text) {
        case '<':
            (void)fputs("&lt;", out);
            break;
        case '&':
            (void)fputs("&amp;", out);
            break;
        case '"':
            (void)fputs("&quot;", out);
            break;
        default:
            (void)fputc(*text, out);
        }
    }
    (void)fputs(after, out);
}

static double part_of(const struct axis *axis, double value)
{
    return ((axis->logarithmic ? log10(value) : value) - axis->min) / (axis->max - axis->min);
}

static double place_x(const struct axis *axis, double value)
{
    return LEFT + part_of(axis, value) * (WIDTH - LEFT - RIGHT);
}

static double place_y(const struct axis *axis, double value)
{
    return HEIGHT - BOTTOM - part_of(axis, value) * (HEIGHT - TOP - BOTTOM);
}

static bool is_shown(const struct chart *chart, double y)
{
    return isfinite(y) && (!chart->logarithmic || y > 0);
}

/* Return a tick step of 1, 2 or 5 times a power of ten that gives about five ticks. */
static double step_of(double range)
{
    double power = pow(10, floor(log10(range / 5))), steps = range / 5 / power;

    return power * (steps <= 1 ? 1 : steps <= 2 ? 2 : steps <= 5 ? 5 : 10);
}

/* Compute the axes. Return false if there is nothing to show. */
static bool compute_axes(const struct chart *chart, struct axis *x, struct axis *y)
{
    *x = (struct axis){INFINITY, -INFINITY, false};
    *y = (struct axis){INFINITY, -INFINITY, chart->logarithmic};
    for (size_t s = 0; s < chart->series_count; s++) {
        for (size_t i = 0; i < chart->series[s].count; i++) {
            double value = chart->series[s].y[i];

            if (is_shown(chart, value)) {
                value = chart->logarithmic ? log10(value) : value;
                x->min = fmin(x->min, chart->series[s].x[i]);
                x->max = fmax(x->max, chart->series[s].x[i]);
                y->min = fmin(y->min, value);
                y->max = fmax(y->max, value);
            }
        }
    }
    if (!isfinite(x->min)) {
        return false;
    }
    x->max = x->max > x->min ? x->max : x->min + 1;
    if (chart->logarithmic) {
        y->min = floor(y->min);
        y->max = fmax(ceil(y->max), y->min + 1);
    } else {
        double step = step_of(y->max > 0 ? y->max : 1);

        y->min = 0;
        y->max = fmax(ceil(y->max / step), 1) * step;
    }
    return true;
}

/* Draw the points as dots, so that a single-point line is visible too. */
static void write_points(FILE *out, const struct chart *chart, size_t s, const struct axis *x,
                         const struct axis *y)
{
    const struct chart_series *series = &chart->series[s];

    for (size_t i = 0; i < series->count && series->count <= DOTS_MAX; i++) {
        if (is_shown(chart, series->y[i])) {
            (void)fprintf(out,
                          "<circle class=\"c%zu\" cx=\"%.1f\" cy=\"%.1f\" r=\"4\" "
                          "fill=\"currentColor\"/>\n",
                          s % CHART_COLOURS, place_x(x, series->x[i]), place_y(y, series->y[i]));
        }
    }
}

static void write_axes(FILE *out, const struct chart *chart, const struct axis *x,
                       const struct axis *y)
{
    double step = chart->logarithmic ? 1 : step_of(y->max - y->min);

    for (double at = y->min; at <= y->max + step / 100; at += step) {
        double value = chart->logarithmic ? pow(10, at) : at, place = place_y(y, value);

        (void)fprintf(out,
                      "<path class=\"grid\" d=\"M%.0f %.1fH%.0f\"/>"
                      "<text x=\"%.0f\" y=\"%.1f\" text-anchor=\"end\">%.6g</text>\n",
                      LEFT, place, WIDTH - RIGHT, LEFT - 8, place + 4, value);
    }
    step = step_of(x->max - x->min);
    for (double at = ceil(x->min / step) * step; at <= x->max + step / 100; at += step) {
        (void)fprintf(out, "<text x=\"%.1f\" y=\"%.0f\" text-anchor=\"middle\">%.6g</text>\n",
                      place_x(x, at), HEIGHT - BOTTOM + 18, at);
    }
    (void)fprintf(out, "<text x=\"%.0f\" y=\"%.0f\" text-anchor=\"middle\">", (LEFT + WIDTH) / 2,
                  HEIGHT - 6);
    chart_write_text(out, "", chart->x_title, "</text>\n");
}

void chart_write_lines(FILE *out, const struct chart *chart)
{
    struct axis x, y;

    if (!compute_axes(chart, &x, &y)) {
        return;
    }
    chart_write_text(out, "<figure><figcaption>", chart->title, " <span>");
    chart_write_text(out, "", chart->y_title, "");
    (void)fprintf(out, "</span></figcaption>\n<svg viewBox=\"0 0 %.0f %.0f\" role=\"img\">\n",
                  WIDTH, HEIGHT);
    write_axes(out, chart, &x, &y);
    for (size_t s = 0; s < chart->series_count; s++) {
        const struct chart_series *series = &chart->series[s];
        const char *separator = "";

        (void)fprintf(out, "<polyline class=\"c%zu\" points=\"", s % CHART_COLOURS);
        for (size_t i = 0; i < series->count; i++) {
            if (is_shown(chart, series->y[i])) {
                (void)fprintf(out, "%s%.1f,%.1f", separator, place_x(&x, series->x[i]),
                              place_y(&y, series->y[i]));
                separator = " ";
            }
        }
        chart_write_text(out, "\"><title>", series->name, "</title></polyline>\n");
        write_points(out, chart, s, &x, &y);
    }
    (void)fputs("</svg>\n<ul class=\"legend\">", out);
    for (size_t s = 0; s < chart->series_count; s++) {
        (void)fprintf(out, "<li class=\"c%zu\">", s % CHART_COLOURS);
        chart_write_text(out, "", chart->series[s].name, "</li>");
    }
    (void)fputs("</ul></figure>\n", out);
}

void chart_write_bars(FILE *out, const char *title, const char *const *names, const double *values,
                      size_t count)
{
    double max = 0;

    for (size_t i = 0; i < count; i++) {
        max = fmax(max, values[i]);
    }
    chart_write_text(out, "<figure><figcaption>", title, "</figcaption>\n<table class=\"bars\">\n");
    for (size_t i = 0; i < count; i++) {
        chart_write_text(out, "<tr><th>", names[i], "");
        (void)fprintf(
            out, "</th><td><i class=\"c%zu\" style=\"width:%.1f%%\"></i></td><td>%.5g</td></tr>\n",
            i % CHART_COLOURS, max > 0 ? fmax(values[i], 0) / max * 100 : 0, values[i]);
    }
    (void)fputs("</table></figure>\n", out);
}
