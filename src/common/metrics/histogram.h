/* Counts of durations on a logarithmic scale: 16 steps to each power of two, so that a quantile is
 * off by 3 % at most. Thread: any; no locks. */
#ifndef ALX_METRICS_HISTOGRAM_H
#define ALX_METRICS_HISTOGRAM_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HISTOGRAM_STEPS 16u
#define HISTOGRAM_BITS 42u /* up to 2^42 ns (73 minutes); longer values are clamped */
#define HISTOGRAM_BUCKETS ((HISTOGRAM_BITS - 4 + 1) * HISTOGRAM_STEPS)

struct histogram {
    _Atomic uint64_t sum, max;
    _Atomic uint64_t buckets[HISTOGRAM_BUCKETS];
};

void histogram_record(struct histogram *histogram, uint64_t value);
void histogram_clear(struct histogram *histogram);

/* A snapshot, so that the count and the quantiles are consistent. */
struct histogram_view {
    uint64_t count, sum, max;
    uint64_t buckets[HISTOGRAM_BUCKETS];
};
void histogram_read(const struct histogram *histogram, struct histogram_view *out_view);
/* Merge @histogram into a snapshot. */
void histogram_add(const struct histogram *histogram, struct histogram_view *view);
bool histogram_has_any(const struct histogram *histogram);
/* Count the values below 2^@bits; 4 <= @bits <= HISTOGRAM_BITS. */
uint64_t histogram_count_below(const struct histogram_view *view, unsigned bits);
/* 0 <= @quantile <= 1; 0 when nothing was recorded. */
double histogram_quantile(const struct histogram_view *view, double quantile);

#endif
