#include "common/http/failing.h"

#include <string.h>

#include "common/base/map.h"
#include "common/http/http_internal.h"

static uint64_t hash_with_method(const struct http_request *request, const char *text, size_t bytes)
{
    return hash_bytes(text, bytes) ^ hash_bytes(request->method, strlen(request->method));
}

static struct http_failing_note *kind_of(struct http_failing *failing,
                                         const struct http_request *request)
{
    const char *host;
    int bytes = http_authority_of(request->url, &host);
    uint64_t hash = hash_with_method(request, host, (size_t)bytes);
    struct http_failing_note *note = &failing->kinds[hash % HTTP_FAILING_KINDS];

    /* Probe a few slots, so that active kinds do not evict each other. */
    for (unsigned i = 0; i < HTTP_FAILING_KINDS / 8; i++) {
        struct http_failing_note *at = &failing->kinds[(hash + i) % HTTP_FAILING_KINDS];

        if (at->hash == hash) {
            return at;
        }
        note = at->served_ms + at->given_up_ms < note->served_ms + note->given_up_ms ? at : note;
    }
    *note = (struct http_failing_note){.hash = hash};
    return note;
}

static uint64_t hash_of(const struct http_request *request)
{
    return hash_with_method(request, request->url, strlen(request->url)) ^
           hash_bytes(&request->offset_bytes, sizeof(request->offset_bytes));
}

static bool was_given_up(const struct http_failing_note *note, uint64_t now_ms)
{
    return note->given_up_ms != 0 && now_ms - note->given_up_ms < HTTP_FAILING_KEPT_MS;
}

void http_failing_served(struct http_failing *failing, const struct http_request *request,
                         uint64_t now_ms)
{
    struct http_failing_note *kind = kind_of(failing, request);

    kind->served_ms = now_ms;
    kind->given_up_ms = 0;
    kind->failed_count = 0;
}

uint64_t http_failing_left_ms(struct http_failing *failing, const struct http_failure *failure)
{
    struct http_failing_note *kind = kind_of(failing, failure->request);
    uint64_t hash = hash_of(failure->request), now_ms = failure->now_ms;
    struct http_failing_note *same = &failing->requests[hash % HTTP_FAILING_REQUESTS];
    uint64_t since_ms = kind->served_ms > failure->first_ms ? kind->served_ms : failure->first_ms;
    bool overdue = now_ms - since_ms >= failure->patience_ms;

    kind->failed_count++;
    if (was_given_up(kind, now_ms) || (overdue && kind->failed_count >= HTTP_FAILING_TRIES)) {
        kind->given_up_ms = now_ms;
    } else if (same->hash != hash || !was_given_up(same, now_ms)) {
        return overdue ? failure->patience_ms : since_ms + failure->patience_ms - now_ms;
    }
    return 0;
}

bool http_failing_end(struct http_failing *failing, const struct http_failure *failure)
{
    uint64_t hash = hash_of(failure->request);

    if (failure->now_ms - failure->first_ms < failure->patience_ms) {
        return false;
    }
    failing->requests[hash % HTTP_FAILING_REQUESTS] =
        (struct http_failing_note){.hash = hash, .given_up_ms = failure->now_ms};
    return true;
}
