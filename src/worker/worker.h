/* The life of a worker: it is configured, started and stopped. */
#ifndef ALX_WORKER_WORKER_H
#define ALX_WORKER_WORKER_H

#include "worker/parts.h"

struct worker_options {
    struct conf *conf; /* outlives the worker, which changes it as the leading master tells */
    /* As in struct heartbeat_options. */
    void (*registered)(void *context);
    void (*gave_up)(void *context, const struct alx_error *error);
    void *context;
};

/* The checks of worker_start() that need only the configuration, not this host's directories and
 * ports. INVALID_ARGUMENT names the property. */
ALX_MUST_USE enum alx_code worker_check_conf(const struct conf *conf, struct alx_error *err);

/* Opens the cache, the ports and the sockets, begins to register. Errors are sentences for the
 * operator. */
ALX_MUST_USE enum alx_code worker_start(const struct worker_options *options,
                                        struct worker **out_worker, struct alx_error *err);
void worker_stop(struct worker *worker); /* NULL is a no-op */

#endif
