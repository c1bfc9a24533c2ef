/* Measures the transfer rate of one page request and decides whether to wait for it. Pure: no
 * clock, no network. Embedded in its owner. Thread: one at a time. */
#ifndef ALX_WORKER_FETCH_RATE_H
#define ALX_WORKER_FETCH_RATE_H

#include <stdbool.h>
#include <stdint.h>

#define FETCH_RATE_SLOW_PAGE_MS 2000u /* if slower, request pages one by one */
#define FETCH_RATE_REST_MS 10000u     /* wait this long rather than abort and lose the data */

struct fetch_rate {
    /* Set by the owner, which zeroes the rest. */
    uint64_t page_bytes, length_bytes;
    /* Measured or projected time per page. Valid after fetch_rate_note() returned true. */
    uint64_t page_ms;
    bool too_slow; /* too slow for a multi-page request */
    /* Private. */
    uint64_t page_began_ms, last_ms;
    bool has_paused;
};

struct fetch_rate_piece {
    uint64_t offset_bytes; /* within the reply; 0 restarts it */
    uint64_t length_bytes;
    uint64_t now_ms;
};

/* Record the arrival of @piece. Return false if there is no estimate yet. */
bool fetch_rate_note(struct fetch_rate *fetch_rate, struct fetch_rate_piece piece);

#endif
