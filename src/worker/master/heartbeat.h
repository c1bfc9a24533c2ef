/* Tells every master of this worker, on a thread for each: it registers with the list of its blocks,
 * reports what changed, does what the master answers, and fetches the pin list. Standbys are told as
 * much as the leader, so that the next leader knows every block at once. A master that does not
 * answer is asked again; the worker serves meanwhile. */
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
    struct conf *conf; /* borrowed until heartbeat_stop(); changed as the leader tells */
    struct master_client *client;
    struct store *store;
    struct report *report;
    const struct worker_address *address;
    const char *user; /* as whom it calls, for the name of a metric */
    /* Told to the masters, in this order of reading: once it leaves, no write begins. */
    const atomic_bool *leaving;
    const _Atomic unsigned *writes;
    /* Called once, when the leader knows the worker. On a heartbeat thread; may be NULL. */
    void (*registered)(void *context);
    /* No master answered for alluxio.worker.block.heartbeat.timeout: the worker should end, with
     * @error for the operator. On a heartbeat thread, perhaps on several. */
    void (*gave_up)(void *context, const struct alx_error *error);
    void *context;
};

ALX_MUST_USE enum alx_code heartbeat_start(const struct heartbeat_options *options,
                                           struct heartbeat **out_heartbeat, struct alx_error *err);
/* The next heartbeats are sent at once. Thread: any, until heartbeat_free(). NULL is a no-op, as for the next two. */
void heartbeat_hurry(struct heartbeat *heartbeat);
void heartbeat_stop(struct heartbeat *heartbeat);
void heartbeat_free(struct heartbeat *heartbeat); /* after heartbeat_stop() */

#endif
