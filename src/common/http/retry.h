/* Decides whether and when to retry a request. Pure logic, without clock or network. */
#ifndef ALX_HTTP_RETRY_H
#define ALX_HTTP_RETRY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/http/http.h"

struct http_retry_state {
    unsigned tries;          /* attempts so far, at least 1 */
    uint64_t passed_ms;      /* since the first began */
    const char *retry_after; /* the header's value, or NULL */
    int64_t wall_s;          /* current time, for a Retry-After date */
    uint32_t random;         /* for jitter */
};

/* Compute the wait before the next attempt. Returns false if there is none. */
bool http_retry_next(const struct http_retry *retry, const struct http_retry_state *state,
                     uint64_t *out_wait_ms);

#endif
