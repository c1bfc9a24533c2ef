/* Circuit breaker for servers that respond, but only with transient errors or truncated bodies. A
 * request is retried as long as other requests succeed. If none does, it is given up, and later
 * requests get one attempt each, so that they do not wait as well. The first success resets this.
 * Pure logic, without clock or network. Thread: one. */
#ifndef ALX_HTTP_FAILING_H
#define ALX_HTTP_FAILING_H

#include <stdbool.h>
#include <stdint.h>

#include "common/http/http.h"

#define HTTP_FAILING_KINDS 64u      /* per host and method: listing may work while reads fail */
#define HTTP_FAILING_REQUESTS 256u  /* remembered after being given up */
#define HTTP_FAILING_TRIES 4u       /* fewer consecutive failures may be chance */
#define HTTP_FAILING_KEPT_MS 30000u /* normal retries resume this long after the last failure */

struct http_failing_note {
    uint64_t hash;
    uint64_t served_ms, given_up_ms; /* 0: never */
    uint64_t failed_count;           /* attempts since the last success */
};

/* Zero before use. A note replaces another one whose hash maps to the same slot. */
struct http_failing {
    struct http_failing_note kinds[HTTP_FAILING_KINDS], requests[HTTP_FAILING_REQUESTS];
};

/* A failed attempt. */
struct http_failure {
    const struct http_request *request;
    uint64_t first_ms; /* when the request's first attempt failed */
    uint64_t now_ms;
    uint64_t patience_ms; /* how long to retry while no request to the host succeeds */
};

/* Record that @request got, or is receiving, its response. */
void http_failing_served(struct http_failing *failing, const struct http_request *request,
                         uint64_t now_ms);
/* Record a failed attempt. Returns how long to keep retrying unless another request succeeds
 * meanwhile, or 0 to give up. */
uint64_t http_failing_left_ms(struct http_failing *failing, const struct http_failure *failure);
/* Record that the request is not retried any more, even if others succeed. Returns true if it has
 * been failing for long; identical requests then get only one attempt. */
bool http_failing_end(struct http_failing *failing, const struct http_failure *failure);

#endif
