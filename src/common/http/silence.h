/* Tracks unresponsive hosts. Once a request has timed out on a host, later requests fail fast with
 * the same cause, while a background probe detects recovery. Pure logic, without clock or network.
 * Thread: one. */
#ifndef ALX_HTTP_SILENCE_H
#define ALX_HTTP_SILENCE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/status.h"

#define HTTP_UNAVAILABLE_MS 5000u /* stop retrying after connections fail for this long */
#define HTTP_HOSTS_MAX 256u       /* unavailable and most recently seen hosts */

struct http_host {
    char name[256]; /* with its port */
    uint64_t answered_ms, heard_ms, failing_ms;
    bool unavailable;
    struct alx_error why; /* ALX_OK if the last request got a response */
};

/* Zeroed before the first use. */
struct http_silence {
    struct http_host hosts[HTTP_HOSTS_MAX];
};

void http_silence_answered(struct http_silence *silence, const char *host, uint64_t now_ms);
/* Return true if @host has responded to any request since @since_ms. */
bool http_silence_heard_since(struct http_silence *silence, const char *host, uint64_t since_ms);
/* Record that an attempt begun at @begun_ms got no response. @silent: it hit the idle timeout.
 * Returns true if the host is unavailable and the request must not be retried. */
bool http_silence_failed(struct http_silence *silence, const char *host, uint64_t begun_ms,
                         uint64_t now_ms, bool silent, const struct alx_error *why);
/* Check @host before a new request. If it is unavailable, return false and set @err
 * (ALX_ERRNO_UFS_UNAVAILABLE). */
bool http_silence_allows_request(struct http_silence *silence, const char *host,
                                 struct alx_error *err);

#endif
