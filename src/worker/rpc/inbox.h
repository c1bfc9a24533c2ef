/* The incoming messages of a stream, processed in order in a pool. The loop copies each message
 * into a queue. One job at a time drains it and returns flow control credit, so the method needs
 * RPC_METHOD_MANUAL_WINDOW. Only the job runs the callbacks and ends the call. */
#ifndef ALX_WORKER_INBOX_H
#define ALX_WORKER_INBOX_H

#include <pthread.h>

#include "common/base/pool.h"
#include "common/rpc/server/server.h"

/* Embedded in a stream's state, which is in the call's arena. */
struct inbox {
    /* Set by the owner. An error from @process or @finish fails the call. */
    enum alx_code (*process)(struct inbox *inbox, struct rpc_bytes message, struct alx_error *err);
    enum alx_code (*finish)(struct inbox *inbox,
                            struct alx_error *err); /* after the last message */
    void (*clean_up)(struct inbox *inbox);          /* always, just before the call ends */
    struct pool *pool;                              /* @process may change it */
    bool again; /* set by @process to get the same message again */
    /* Private to inbox.c. */
    struct rpc_call *call;
    struct pool_job job;
    size_t handled_bytes; /* processed, but not yet credited to the window */
    pthread_mutex_t lock; /* protects the rest */
    struct list_node items;
    bool half_closed, cancelled, failed_memory;
    bool running; /* the job is submitted or runs, or has ended the call */
};

/* Make @inbox the state of @call, from its on_start(). */
void inbox_start(struct inbox *inbox, struct rpc_call *call);
/* The other callbacks of the struct rpc_method. */
void inbox_on_message(void *service, struct rpc_call *call, struct rpc_bytes message);
void inbox_on_half_close(void *service, struct rpc_call *call);
void inbox_on_cancel(void *service, struct rpc_call *call);

#endif
