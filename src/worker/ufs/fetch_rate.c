/* Only the page that is coming counts, so that a line that turns slow in the middle is seen as soon. */
#include "worker/ufs/fetch_rate.h"

#define PAUSE_MS 1000u

/* A good line may stand still once, and then all its requests do: that says nothing of what follows. */
static void pass_over_pause(struct fetch_rate *fetch_rate, uint64_t now_ms)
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
    pass_over_pause(fetch_rate, piece.now_ms);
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
