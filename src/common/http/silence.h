/* Hosts that answer nobody. Who asks such a host need not wait for it as long as the first one: his request
 * fails at once, with the cause, and whether the host is back is found out beside it, by a question of our
 * own. Decides alone, without clock and network. Thread: one. */
#ifndef ALX_HTTP_SILENCE_H
#define ALX_HTTP_SILENCE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/status.h"

#define HTTP_AWAY_MS 5000u  /* that connections are refused or broken: then nobody tries again */
#define HTTP_HOSTS_MAX 256u /* remembered: those that are away, and that were heard of last */

struct http_host {
    char name[256]; /* with its port */
    uint64_t answered_ms, heard_ms, failing_ms;
    bool away;
    struct alx_error why; /* ALX_OK: the last request was answered */
};

/* Zeroed before the first use. */
struct http_silence {
    struct http_host hosts[HTTP_HOSTS_MAX];
};

void http_silence_answered(struct http_silence *silence, const char *host, uint64_t now_ms);
/* Has the host answered anybody since? */
bool http_silence_heard_since(struct http_silence *silence, const char *host, uint64_t since_ms);
/* There was no answer to a try that began at @begun_ms. @silent: it was waited for as long as there may be
 * nothing. True: the host is away, and this is not to be repeated. */
bool http_silence_failed(struct http_silence *silence, const char *host, uint64_t begun_ms,
                         uint64_t now_ms, bool silent, const struct alx_error *why);
/* Before a new request. False, with @err (ALX_ERRNO_UFS_UNAVAILABLE): the host is away. */
bool http_silence_may_ask(struct http_silence *silence, const char *host, struct alx_error *err);

#endif
