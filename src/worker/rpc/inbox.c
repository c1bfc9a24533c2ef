#include "worker/rpc/inbox.h"

#include <stdlib.h>
#include <string.h>

#define CREDIT_BYTES (16u << 10) /* smallest credit worth waking the loop; below any window */

struct item {
    struct list_node link;
    size_t length_bytes;
    uint8_t message[];
};

static void end_call(struct inbox *inbox, enum alx_code code, const struct alx_error *error)
{
    inbox->clean_up(inbox);
    (void)pthread_mutex_lock(&inbox->lock);
    inbox->cancelled = true; /* drop later messages */
    while (!list_empty(&inbox->items)) {
        free(container_of(list_pop_front(&inbox->items), struct item, link));
    }
    (void)pthread_mutex_unlock(&inbox->lock);
    /* Must come last: the inbox is in the call's arena. */
    if (code == ALX_OK) {
        rpc_call_finish(inbox->call);
    } else {
        rpc_call_fail(inbox->call, error);
    }
}

/* Release the lock, and submit the job if it has work and is not running. */
static void unlock_and_run(struct inbox *inbox)
{
    struct alx_error err = {0};
    bool start = !inbox->running && (!list_empty(&inbox->items) || inbox->half_closed ||
                                     inbox->cancelled || inbox->failed_memory);

    inbox->running = inbox->running || start;
    (void)pthread_mutex_unlock(&inbox->lock);
    if (start && pool_submit(inbox->pool, &inbox->job, &err) != ALX_OK) {
        end_call(inbox, err.code, &err);
    }
}

/* Process a message, then free it or requeue it for the next run. */
static enum alx_code process_item(struct inbox *inbox, struct item *item, struct alx_error *err)
{
    enum alx_code code =
        inbox->process(inbox, (struct rpc_bytes){item->message, item->length_bytes}, err);

    if (code == ALX_OK && inbox->again) {
        inbox->again = false;
        (void)pthread_mutex_lock(&inbox->lock);
        list_push_front(&inbox->items, &item->link);
        (void)pthread_mutex_unlock(&inbox->lock);
        return ALX_OK;
    }
    inbox->handled_bytes += item->length_bytes;
    if (code == ALX_OK && inbox->handled_bytes >= CREDIT_BYTES) {
        rpc_call_consume(inbox->call, inbox->handled_bytes);
        inbox->handled_bytes = 0;
    }
    free(item);
    return code;
}

/* Process one message per run, so that streams share the threads fairly. */
static void run_job(struct pool_job *job)
{
    struct inbox *inbox = container_of(job, struct inbox, job);
    struct list_node *node;
    struct alx_error err = {0};
    enum alx_code code;
    bool cancelled, no_memory;

    (void)pthread_mutex_lock(&inbox->lock);
    cancelled = inbox->cancelled;
    no_memory = inbox->failed_memory;
    node = cancelled || no_memory ? NULL : list_pop_front(&inbox->items);
    (void)pthread_mutex_unlock(&inbox->lock);
    if (cancelled) {
        code = alx_fail(&err, ALX_CANCELLED, "the writer went away");
    } else if (no_memory) {
        code = alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "no memory for a message");
    } else if (node != NULL) {
        code = process_item(inbox, container_of(node, struct item, link), &err);
    } else { /* the only other reason to run is a half-close */
        code = inbox->finish(inbox, &err);
    }
    if (code != ALX_OK || node == NULL) {
        end_call(inbox, code, &err);
        return;
    }
    (void)pthread_mutex_lock(&inbox->lock);
    inbox->running = false;
    unlock_and_run(inbox);
}

void inbox_start(struct inbox *inbox, struct rpc_call *call)
{
    inbox->call = call;
    inbox->job.run = run_job;
    list_init(&inbox->items);
    (void)pthread_mutex_init(&inbox->lock, NULL); /* in the arena, so never destroyed */
    rpc_call_set_state(call, inbox);
}

void inbox_on_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct inbox *inbox = rpc_call_state(call);
    struct item *item;

    (void)service;
    if (inbox == NULL) {
        return;
    }
    item = malloc(sizeof(*item) + message.length_bytes);
    if (item != NULL) {
        list_init(&item->link);
        item->length_bytes = message.length_bytes;
        memcpy(item->message, message.data, message.length_bytes);
    }
    (void)pthread_mutex_lock(&inbox->lock);
    if (inbox->cancelled) {
        free(item);
    } else if (item != NULL) {
        list_push_back(&inbox->items, &item->link);
    } else {
        inbox->failed_memory = true;
    }
    unlock_and_run(inbox);
}

static void end_input(struct rpc_call *call, bool cancelled)
{
    struct inbox *inbox = rpc_call_state(call);

    if (inbox == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&inbox->lock);
    inbox->half_closed = inbox->half_closed || !cancelled;
    /* Treat an abandoned call as cancelled: the client may have rewritten the file through another
     * worker. */
    inbox->cancelled = inbox->cancelled || cancelled || rpc_call_abandoned(call);
    unlock_and_run(inbox);
}

void inbox_on_half_close(void *service, struct rpc_call *call)
{
    (void)service;
    end_input(call, false);
}

void inbox_on_cancel(void *service, struct rpc_call *call)
{
    (void)service;
    end_input(call, true);
}
