#include "common/http/retry.h"

#include <stdlib.h>

#include "common/http/text.h"

/* Return an exponential backoff, jittered between half and all of its value. */
static uint64_t back_off_ms(const struct http_retry *retry, unsigned tries, uint32_t random)
{
    uint64_t most = retry->first_ms;

    for (unsigned i = 1; i < tries && most < retry->most_ms; i++) {
        most *= 2;
    }
    most = most < retry->most_ms ? most : retry->most_ms;
    return most - random % (most / 2 + 1);
}

/* Parse Retry-After (RFC 9110, 10.2.3): seconds or a date. Returns 0 if absent or invalid. */
static uint64_t retry_after_ms(const struct http_retry_state *state)
{
    int64_t s = 0;
    char *end;

    if (state->retry_after == NULL) {
        return 0;
    }
    s = strtoll(state->retry_after, &end, 10);
    if (end == state->retry_after || *end != '\0') {
        s = http_parse_date(state->retry_after, &s) ? s - state->wall_s : 0;
    }
    return s <= 0 ? 0 : s > INT32_MAX ? (uint64_t)INT32_MAX * 1000 : (uint64_t)s * 1000;
}

bool http_retry_next(const struct http_retry *retry, const struct http_retry_state *state,
                     uint64_t *out_wait_ms)
{
    uint64_t wait = back_off_ms(retry, state->tries, state->random), asked = retry_after_ms(state);

    if (retry->tries_max != 0 && state->tries >= retry->tries_max) {
        return false;
    }
    wait = wait > asked ? wait : asked;
    if (retry->total_ms != 0 && state->passed_ms + wait > retry->total_ms) {
        return false;
    }
    *out_wait_ms = wait;
    return true;
}
