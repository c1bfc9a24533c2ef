#include "common/conf/listeners.h"

#include <inttypes.h>
#include <netdb.h>
#include <string.h>

#define ANY_HOST "0.0.0.0"

static const char *host_of(const struct conf *conf, const struct conf_listener *listener)
{
    const char *host = conf_string(conf, listener->host_key);

    return host == NULL || host[0] == '\0' ? ANY_HOST : host;
}

static bool collide(const struct conf *conf, const struct conf_listener *one,
                    const struct conf_listener *other)
{
    const char *host = host_of(conf, one), *other_host = host_of(conf, other);
    int64_t port = conf_int(conf, one->port_key);

    return port != 0 && port == conf_int(conf, other->port_key) &&
           (strcmp(host, other_host) == 0 || strcmp(host, ANY_HOST) == 0 ||
            strcmp(other_host, ANY_HOST) == 0);
}

enum alx_code conf_check_listeners(const struct conf *conf, const struct conf_listener *listeners,
                                   size_t count, struct alx_error *err)
{
    for (size_t i = 0; i < count; i++) {
        const char *host = host_of(conf, &listeners[i]);
        struct addrinfo *found = NULL;
        int result = getaddrinfo(host, NULL, NULL, &found);

        if (result != 0) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "%s: the bind address %.200s cannot be resolved: %s",
                            listeners[i].host_key, host, gai_strerror(result));
        }
        freeaddrinfo(found);
        for (size_t other = 0; other < i; other++) {
            if (collide(conf, &listeners[i], &listeners[other])) {
                return alx_fail(err, ALX_INVALID_ARGUMENT,
                                "%s and %s are both %" PRId64 ": choose different ports",
                                listeners[other].port_key, listeners[i].port_key,
                                conf_int(conf, listeners[i].port_key));
            }
        }
    }
    return ALX_OK;
}
