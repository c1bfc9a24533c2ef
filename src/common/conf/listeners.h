/* The TCP addresses that a daemon is configured to listen on. */
#ifndef ALX_CONF_LISTENERS_H
#define ALX_CONF_LISTENERS_H

#include "common/conf/conf.h"

struct conf_listener {
    const char *host_key, *port_key;
};

/* Checks the listeners of one daemon without binding them. Blocks on the name service.
 * INVALID_ARGUMENT: a bind host cannot be resolved, or two of them have the same address. */
ALX_MUST_USE enum alx_code conf_check_listeners(const struct conf *conf,
                                                const struct conf_listener *listeners, size_t count,
                                                struct alx_error *err);

#endif
