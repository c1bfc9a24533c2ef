/* Only the page that is coming counts, so that a line that turns slow in the middle is seen as soon. */
#include "worker/ufs/fetch_rate.h"

#define PAUSE_MS 1000u

/* A good line may stand still once, and then all its requests do: that says nothing of what follows. */
static void pass_over_pause(struct inflow *inflow, uint64_t now_ms)
{
    if (!inflow->has_paused && now_ms - inflow->last_ms >= PAUSE_MS) {
        inflow->has_paused = true;
        inflow->page_began_ms += now_ms - inflow->last_ms;
    }
    inflow->last_ms = now_ms;
}

bool inflow_note(struct inflow *inflow, struct inflow_piece piece)
{
    uint64_t got = piece.offset_bytes % inflow->page_bytes + piece.length_bytes;
    uint64_t rest = inflow->length_bytes - piece.offset_bytes - piece.length_bytes;
    uint64_t took_ms;

    if (piece.offset_bytes == 0) {
        inflow->page_began_ms = inflow->last_ms = piece.now_ms;
    }
    pass_over_pause(inflow, piece.now_ms);
    took_ms = piece.now_ms - inflow->page_began_ms;
    if (got >= inflow->page_bytes) {
        inflow->page_ms = took_ms;
        inflow->page_began_ms = piece.now_ms;
    } else if (got > 0 && took_ms >= INFLOW_SLOW_PAGE_MS) {
        inflow->page_ms = took_ms * inflow->page_bytes / got;
    } else {
        return false;
    }
    inflow->too_slow = inflow->length_bytes > inflow->page_bytes &&
                       took_ms >= INFLOW_SLOW_PAGE_MS &&
                       inflow->page_ms * rest / inflow->page_bytes > INFLOW_REST_MS;
    return true;
}
