#include "common/http/silence.h"

#include <stdio.h>
#include <string.h>

static struct http_host *find_host(struct http_silence *silence, const char *host)
{
    for (unsigned i = 0; i < HTTP_HOSTS_MAX && silence->hosts[i].name[0] != '\0'; i++) {
        if (strcmp(silence->hosts[i].name, host) == 0) {
            return &silence->hosts[i];
        }
    }
    return NULL;
}

static bool is_less_needed(const struct http_host *host, const struct http_host *other)
{
    return host->unavailable != other->unavailable ? other->unavailable
                                                   : host->heard_ms < other->heard_ms;
}

/* Find or add @host, replacing the least recently seen one. Unavailable hosts are kept in
 * preference: once one is forgotten, requests wait for it again. */
static struct http_host *remember_host(struct http_silence *silence, const char *host,
                                       uint64_t now_ms)
{
    struct http_host *found = find_host(silence, host);

    if (found == NULL) {
        found = &silence->hosts[0];
        for (unsigned i = 1; i < HTTP_HOSTS_MAX; i++) {
            if (is_less_needed(&silence->hosts[i], found)) {
                found = &silence->hosts[i];
            }
        }
        *found = (struct http_host){0};
        (void)snprintf(found->name, sizeof(found->name), "%s", host);
    }
    found->heard_ms = now_ms;
    return found;
}

void http_silence_answered(struct http_silence *silence, const char *host, uint64_t now_ms)
{
    struct http_host *found = remember_host(silence, host, now_ms);

    found->answered_ms = now_ms;
    found->why.code = ALX_OK;
    found->unavailable = false;
}

bool http_silence_heard_since(struct http_silence *silence, const char *host, uint64_t since_ms)
{
    const struct http_host *found = find_host(silence, host);

    return found != NULL && found->answered_ms > since_ms;
}

bool http_silence_failed(struct http_silence *silence, const char *host, uint64_t begun_ms,
                         uint64_t now_ms, bool silent, const struct alx_error *why)
{
    struct http_host *found = remember_host(silence, host, now_ms);

    if (found->answered_ms > begun_ms) { /* the host responded to other requests */
        return false;
    }
    if (found->why.code == ALX_OK) {
        found->failing_ms = now_ms; /* until now it may have been working on this request */
    }
    found->why = *why;
    found->unavailable =
        found->unavailable || silent || now_ms - found->failing_ms >= HTTP_UNAVAILABLE_MS;
    return found->unavailable;
}

bool http_silence_allows_request(struct http_silence *silence, const char *host,
                                 struct alx_error *err)
{
    const struct http_host *found = find_host(silence, host);

    if (found == NULL || !found->unavailable) {
        return true;
    }
    *err = found->why;
    err->posix = ALX_ERRNO_UFS_UNAVAILABLE;
    (void)alx_wrap(err, "failed a moment ago");
    return false;
}
