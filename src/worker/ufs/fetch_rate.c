/* Only the current page is measured, so a slowdown in mid-transfer is detected just as quickly. */
#include "worker/ufs/fetch_rate.h"

#define PAUSE_MS 1000u

/* Ignore the first stall. A healthy link may stall once, which affects all its requests and
 * predicts nothing. */
static void ignore_first_stall(struct fetch_rate *fetch_rate, uint64_t now_ms)
{
    if (!fetch_rate->has_paused && now_ms - fetch_rate->last_ms >= PAUSE_MS) {
        fetch_rate->has_paused = true;
        fetch_rate->page_began_ms += now_ms - fetch_rate->last_ms;
    }
    fetch_rate->last_ms = now_ms;
}

bool fetch_rate_note(struct fetch_rate *fetch_rate, struct fetch_rate_piece piece)
{
    uint64_t got = piece.offset_bytes % fetch_rate->page_bytes + piece.length_bytes;
    uint64_t rest = fetch_rate->length_bytes - piece.offset_bytes - piece.length_bytes;
    uint64_t took_ms;

    if (piece.offset_bytes == 0) {
        fetch_rate->page_began_ms = fetch_rate->last_ms = piece.now_ms;
    }
    ignore_first_stall(fetch_rate, piece.now_ms);
    took_ms = piece.now_ms - fetch_rate->page_began_ms;
    if (got >= fetch_rate->page_bytes) {
        fetch_rate->page_ms = took_ms;
        fetch_rate->page_began_ms = piece.now_ms;
    } else if (got > 0 && took_ms >= FETCH_RATE_SLOW_PAGE_MS) {
        fetch_rate->page_ms = took_ms * fetch_rate->page_bytes / got;
    } else {
        return false;
    }
    fetch_rate->too_slow = fetch_rate->length_bytes > fetch_rate->page_bytes &&
                           took_ms >= FETCH_RATE_SLOW_PAGE_MS &&
                           fetch_rate->page_ms * rest / fetch_rate->page_bytes > FETCH_RATE_REST_MS;
    return true;
}
