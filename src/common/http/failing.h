/* Servers that answer, but only with errors that say "later", or with bodies that break off. A request is repeated as
 * long as others get through. Where none does it is given up, and those that follow get one try each: so nobody waits
 * for the same again, and the first one that succeeds ends it. Decides alone, without clock and network. Thread: one. */
#ifndef ALX_HTTP_FAILING_H
#define ALX_HTTP_FAILING_H

#include <stdbool.h>
#include <stdint.h>

#include "common/http/http.h"

#define HTTP_FAILING_KINDS 64u     /* a host and a method: who lists and looks may still not read */
#define HTTP_FAILING_REQUESTS 256u /* that were given up */
#define HTTP_FAILING_TRIES 4u      /* fewer in a row may be chance, however long each took */
#define HTTP_FAILING_KEPT_MS 30000u /* after the last failure all is tried as ever */

struct http_failing_note {
    uint64_t hash;
    uint64_t served_ms, given_up_ms; /* 0: never */
    uint64_t failed_count;           /* tries since one was served */
};

/* Zeroed before the first use. A note takes the place of another one with a like hash. */
struct http_failing {
    struct http_failing_note kinds[HTTP_FAILING_KINDS], requests[HTTP_FAILING_REQUESTS];
};

/* One try that has failed. */
struct http_failure {
    const struct http_request *request;
    uint64_t first_ms; /* when its first try failed */
    uint64_t now_ms;
    uint64_t patience_ms; /* for a host that serves nobody */
};

/* It got its answer, or is getting it. */
void http_failing_served(struct http_failing *failing, const struct http_request *request,
                         uint64_t now_ms);
/* Once for each try that fails: how long it is worth repeating, unless somebody is served meanwhile. 0: it is given up. */
uint64_t http_failing_left_ms(struct http_failing *failing, const struct http_failure *failure);
/* It is not repeated, though others may be served. True: it has failed for long, so the same gets one try from now on. */
bool http_failing_end(struct http_failing *failing, const struct http_failure *failure);

#endif
