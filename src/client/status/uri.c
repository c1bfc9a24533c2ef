#include "client/status/uri.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/conf/masters.h"

static const char prefix[] = "alluxio://";

#define CONFIGURED_BYTES 512u

/* Return true if @text is the address of a configured master. @configured receives as many of their
 * addresses as fit, for the error message. */
static bool is_configured_master(const struct conf_master *masters, size_t count, const char *text,
                                 size_t bytes, char configured[CONFIGURED_BYTES])
{
    bool found = false;
    size_t used = 0;

    configured[0] = '\0';
    for (size_t i = 0; i < count; i++) {
        char address[300];
        size_t length = (size_t)snprintf(address, sizeof(address), ",%.255s:%u", masters[i].host,
                                         masters[i].port);

        found |= length - 1 == bytes && strncasecmp(address + 1, text, bytes) == 0;
        if (used + length < CONFIGURED_BYTES) {
            memcpy(configured + used, address + (used == 0), length + (used > 0));
            used += length - (used == 0);
        }
    }
    return found;
}

static enum alx_code check_authority(const struct conf *conf, const char *authority, size_t bytes,
                                     struct alx_error *err)
{
    const char *at = authority, *end = authority + bytes;
    struct conf_master masters[CONF_MASTERS_MAX];
    size_t count = 0;
    enum alx_code code = conf_masters(conf, masters, &count, err);

    while (code == ALX_OK && at < end) {
        size_t length = strcspn(at, ",;+/");
        char configured[CONFIGURED_BYTES];

        if (!is_configured_master(masters, count, at, length, configured)) {
            code = alx_fail(err, ALX_INVALID_ARGUMENT,
                            "The URI authority %.*s does not match the configured value of %s.",
                            (int)bytes, authority, configured);
        }
        at += length + 1;
    }
    return code;
}

enum alx_code uri_path(const struct conf *conf, const char *text, char *out, struct alx_error *err)
{
    if (strncmp(text, prefix, sizeof(prefix) - 1) == 0 &&
        !conf_bool(conf, CONF_ALLUXIO_USER_SKIP_AUTHORITY_CHECK)) {
        const char *authority = text + sizeof(prefix) - 1;
        enum alx_code code = check_authority(conf, authority, strcspn(authority, "/"), err);

        if (code != ALX_OK) {
            return code;
        }
    }
    return path_normalize(text, out, err);
}
