/* How fast the answer to one request for pages comes, and whether waiting for its end is worth it. Decides alone,
 * without clock and network. Owner: whoever embeds it. Thread: one at a time. */
#ifndef ALX_WORKER_FETCH_RATE_H
#define ALX_WORKER_FETCH_RATE_H

#include <stdbool.h>
#include <stdint.h>

#define FETCH_RATE_SLOW_PAGE_MS                                                                    \
    2000u /* where a page takes so long, pages are asked for one by one */
#define FETCH_RATE_REST_MS                                                                         \
    10000u /* what ends within this is waited for: breaking off loses what came */

struct fetch_rate {
    /* Set by the owner, who zeroes the rest. */
    uint64_t page_bytes, length_bytes;
    /* What a page has taken, or will. Valid when fetch_rate_note() has returned true. */
    uint64_t page_ms;
    bool too_slow; /* for several pages in one request */
    /* Private. */
    uint64_t page_began_ms, last_ms;
    bool has_paused;
};

struct fetch_rate_piece {
    uint64_t offset_bytes; /* in the answer; 0 begins it anew */
    uint64_t length_bytes;
    uint64_t now_ms;
};

/* @piece has come. False: it is too early to tell. */
bool fetch_rate_note(struct fetch_rate *fetch_rate, struct fetch_rate_piece piece);

#endif
