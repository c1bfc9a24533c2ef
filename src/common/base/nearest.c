#include "common/base/nearest.h"

#include <stddef.h>
#include <string.h>

/* Return the edit distance (substitutions, insertions, deletions, adjacent transpositions). Returns
 * early with a value above @limit once the distance must exceed it. */
static unsigned distance(const char *a, const char *b, unsigned limit)
{
    unsigned rows[3][NEAREST_BYTES_MAX + 1], *row = rows[0], *last = rows[1], *before = rows[2];
    size_t a_bytes = strlen(a), b_bytes = strlen(b);

    if ((a_bytes > b_bytes ? a_bytes - b_bytes : b_bytes - a_bytes) > limit ||
        b_bytes > NEAREST_BYTES_MAX) {
        return limit + 1;
    }
    for (size_t j = 0; j <= b_bytes; j++) {
        row[j] = (unsigned)j;
    }
    for (size_t i = 1; i <= a_bytes; i++) {
        unsigned *free_row = before, lowest = (unsigned)i;

        before = last;
        last = row;
        row = free_row;
        row[0] = (unsigned)i;
        for (size_t j = 1; j <= b_bytes; j++) {
            unsigned best = last[j - 1] + (a[i - 1] != b[j - 1]);

            best = last[j] + 1 < best ? last[j] + 1 : best;
            best = row[j - 1] + 1 < best ? row[j - 1] + 1 : best;
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) {
                best = before[j - 2] + 1 < best ? before[j - 2] + 1 : best;
            }
            row[j] = best;
            lowest = best < lowest ? best : lowest;
        }
        if (lowest > limit) {
            return limit + 1;
        }
    }
    return row[b_bytes];
}

void nearest_begin(struct nearest *nearest, const char *wanted)
{
    size_t bytes = strlen(wanted);

    *nearest = (struct nearest){.wanted = wanted,
                                .distance =
                                    bytes < 10 ? 2 : (unsigned)(bytes < 250 ? bytes : 250) / 5 + 1};
}

void nearest_try(struct nearest *nearest, const char *name)
{
    unsigned found = distance(nearest->wanted, name, nearest->distance);

    if (found < nearest->distance) {
        nearest->distance = found;
        nearest->found = name;
    }
}
