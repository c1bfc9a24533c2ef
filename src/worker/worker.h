/* Configuring, starting and stopping a worker. */
#ifndef ALX_WORKER_WORKER_H
#define ALX_WORKER_WORKER_H

#include "worker/parts.h"

struct worker_options {
    struct conf *conf; /* must outlive the worker, which applies the leader's updates to it */
    /* As in struct heartbeat_options. */
    void (*registered)(void *context);
    void (*gave_up)(void *context, const struct alx_error *error);
    void *context;
};

/* Run the checks of worker_start() that need no directories or ports. INVALID_ARGUMENT names the
 * property. */
ALX_MUST_USE enum alx_code worker_check_conf(const struct conf *conf, struct alx_error *err);

/* Open the cache, ports and sockets, and start registering. Error messages are meant for the
 * operator. */
ALX_MUST_USE enum alx_code worker_start(const struct worker_options *options,
                                        struct worker **out_worker, struct alx_error *err);
void worker_stop(struct worker *worker); /* NULL is a no-op */

#endif
