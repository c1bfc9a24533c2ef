/* Registers this worker with every master and sends heartbeats, on one thread per master. Each
 * thread reports block changes, executes the master's commands and fetches the pin list. Standbys
 * get the same reports as the leader, so a new leader knows every block immediately. An unavailable
 * master is retried while the worker keeps serving. */
#ifndef ALX_WORKER_HEARTBEAT_H
#define ALX_WORKER_HEARTBEAT_H

#include <stdatomic.h>

#include "common/conf/conf.h"
#include "worker/master/master_client.h"
#include "worker/master/report.h"
#include "worker/store/store.h"

struct heartbeat;

struct worker_address {
    char host[256];
    char container_host[256];
    char domain_socket_path[PATH_MAX];
    char rack[256]; /* "": none */
    uint16_t rpc_port, web_port;
};

struct heartbeat_options {
    struct conf *conf; /* borrowed until heartbeat_stop(); receives the leader's updates */
    struct master_client *client;
    struct store *store;
    struct report *report;
    const struct worker_address *address;
    const char *user; /* the calling user, for a metric name */
    /* Reported to the masters. Read in this order, since no write starts once @leaving is set. */
    const atomic_bool *leaving;
    const _Atomic unsigned *writes;
    /* Called once, when the leader knows the worker. On a heartbeat thread; may be NULL. */
    void (*registered)(void *context);
    /* Called when no master has replied for alluxio.worker.block.heartbeat.timeout. The worker
     * should exit and show @error. May run on several heartbeat threads. */
    void (*gave_up)(void *context, const struct alx_error *error);
    void *context;
};

ALX_MUST_USE enum alx_code heartbeat_start(const struct heartbeat_options *options,
                                           struct heartbeat **out_heartbeat, struct alx_error *err);
/* Send the next heartbeats immediately. Thread: any, until heartbeat_free(). NULL is a no-op for
 * these three functions. */
void heartbeat_hurry(struct heartbeat *heartbeat);
void heartbeat_stop(struct heartbeat *heartbeat);
void heartbeat_free(struct heartbeat *heartbeat); /* after heartbeat_stop() */

#endif
