/* Unary calls. rpc_channel_call() sends the request to its loop, start_run() creates a call,
 * unary_emit() writes it, unary_data() assembles the reply, and unary_end() runs done().
 * rpc_channel_unary() does the same and waits.
 *
 * A cancel op in the inbox still refers to the request, so done() is run by whichever comes last,
 * the end or the cancel. */
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/trace.h"
#include "common/rpc/client/client_internal.h"

#define FREE_UNARY_MAX 4096u
#define REPLY_INLINE_BYTES 2048u
#define MESSAGE_INLINE_BYTES 2048u

/* Bits of rpc_request.state. A cancel op in the inbox refers to the request, so @done waits for
 * it. */
#define STATE_FINISHED 1u
#define STATE_CANCEL_SENT 2u
#define STATE_CANCEL_SEEN 4u

struct unary {
    struct call call;
    struct rpc_request *request;
    struct rpc_reader reader;
    size_t sent_bytes; /* of prefix and message */
    bool have_reply;
    struct rpc_bytes reply;
    uint8_t *copy; /* of a reply that was in the receive buffer */
};

static struct unary *unary_of(struct call *call)
{
    return container_of(call, struct unary, call);
}

/* --- The call --- */

static enum alx_code unary_data(struct call *call, struct rbuf *buf, const uint8_t *data,
                                size_t bytes, struct alx_error *err)
{
    struct unary *unary = unary_of(call);
    const uint8_t *start = data;
    const uint8_t *end = data + bytes;

    (void)buf; /* borrowed until read_done() */
    conn_consume(call->conn, call->stream_id, bytes);
    while (bytes > 0) {
        bool ready;

        if (unary->have_reply) {
            return alx_fail(err, ALX_INTERNAL, "%s: more than one reply to a unary call",
                            call->path);
        }
        if (rpc_reader_next(&unary->reader, &data, &bytes, &unary->reply, &ready, err) != ALX_OK) {
            return alx_wrap(err, "%s", call->path);
        }
        unary->have_reply = ready;
    }
    if (unary->have_reply && unary->reply.data >= start && unary->reply.data <= end) {
        list_remove(&call->borrower); /* avoid a double insert */
        list_push_back(&call->conn->borrowers, &call->borrower);
    }
    return ALX_OK;
}

static void unary_read_done(struct call *call)
{
    struct unary *unary = unary_of(call);

    unary->copy = malloc(unary->reply.length_bytes + 1); /* never malloc(0) */
    if (unary->copy == NULL) {
        (void)alx_fail(call->error, ALX_RESOURCE_EXHAUSTED,
                       "%s: no memory for a reply of %zu "
                       "bytes",
                       call->path, unary->reply.length_bytes);
        call_end(call, NGHTTP2_CANCEL);
        return;
    }
    memcpy(unary->copy, unary->reply.data, unary->reply.length_bytes);
    unary->reply.data = unary->copy;
}

static size_t unary_sendable(struct call *call, bool *out_last)
{
    const struct unary *unary = unary_of(call);
    size_t left = RPC_PREFIX_BYTES + unary->request->message.length_bytes - unary->sent_bytes;

    *out_last = left <= OUT_COPY_BYTES;
    return *out_last ? left : OUT_COPY_BYTES;
}

static void unary_emit(struct call *call, struct conn *conn, size_t bytes)
{
    struct unary *unary = unary_of(call);
    const struct rpc_bytes *message = &unary->request->message;

    if (unary->sent_bytes < RPC_PREFIX_BYTES && bytes > 0) {
        uint8_t prefix[RPC_PREFIX_BYTES];
        size_t take = RPC_PREFIX_BYTES - unary->sent_bytes;

        take = take < bytes ? take : bytes;
        rpc_prefix_put(prefix, message->length_bytes);
        conn_out_copy(conn, prefix + unary->sent_bytes, take);
        unary->sent_bytes += take;
        bytes -= take;
    }
    if (bytes > 0) {
        conn_out_copy(conn, message->data + (unary->sent_bytes - RPC_PREFIX_BYTES), bytes);
        unary->sent_bytes += bytes;
    }
}

static void request_finish(struct rpc_request *request)
{
    unsigned before = atomic_fetch_or(&request->state, STATE_FINISHED);

    if ((before & STATE_CANCEL_SENT) == 0 || (before & STATE_CANCEL_SEEN) != 0) {
        request->done(request);
        return;
    }
    /* cancel_run() will call @done, and the reply does not live that long. */
    request->reply = (struct rpc_bytes){0};
    (void)alx_fail(&request->error, ALX_CANCELLED, "%s: cancelled by the caller", request->path);
}

static struct unary *unary_get(struct client_loop *cl)
{
    struct list_node *node = list_pop_front(&cl->free_unary);

    if (node != NULL) {
        cl->free_unary_count--;
        return unary_of(container_of(node, struct call, link));
    }
    return malloc(sizeof(struct unary));
}

static void unary_put(struct client_loop *cl, struct unary *unary)
{
    rpc_reader_deinit(&unary->reader);
    free(unary->copy);
    if (cl->free_unary_count < FREE_UNARY_MAX) {
        list_push_front(&cl->free_unary, &unary->call.link);
        cl->free_unary_count++;
    } else {
        free(unary);
    }
}

static void unary_end(struct call *call)
{
    struct unary *unary = unary_of(call);
    struct client_loop *cl = call->channel->endpoint->loop;
    struct rpc_request *request = unary->request;

    if (request->error.code == ALX_OK && !unary->have_reply) {
        (void)alx_fail(&request->error, ALX_INTERNAL, "%s: %s answered OK without a message",
                       call->path, call->channel->endpoint->name);
    }
    request->internal = NULL;
    request->reply = request->error.code == ALX_OK ? unary->reply : (struct rpc_bytes){0};
    request_finish(request);
    unary_put(cl, unary);
}

static const struct call_ops unary_ops = {
    .data = unary_data,
    .sendable = unary_sendable,
    .emit = unary_emit,
    .read_done = unary_read_done,
    .end = unary_end,
};

/* --- Asynchronous --- */

static void start_run(struct rpc_op *op)
{
    struct rpc_request *request = container_of(op, struct rpc_request, start);
    struct rpc_channel *channel = request->channel;
    struct unary *unary = unary_get(channel->endpoint->loop);

    if (unary == NULL) {
        (void)alx_fail(&request->error, ALX_RESOURCE_EXHAUSTED, "%s: no memory for a call",
                       request->path);
        request_finish(request);
        return;
    }
    call_init(&unary->call, &unary_ops, channel, request->path, request->timeout_ms,
              &request->error);
    unary->call.trace = request->trace;
    unary->request = request;
    memset(&unary->reader, 0, sizeof(unary->reader));
    unary->reader.max_bytes = channel->client->groups[channel->endpoint->group].message_max_bytes;
    unary->sent_bytes = 0;
    unary->have_reply = false;
    unary->reply = (struct rpc_bytes){0};
    unary->copy = NULL;
    request->internal = unary;
    channel_start(channel, &unary->call);
}

static void cancel_run(struct rpc_op *op)
{
    struct rpc_request *request = container_of(op, struct rpc_request, cancel);
    struct unary *unary;

    if (atomic_fetch_or(&request->state, STATE_CANCEL_SEEN) & STATE_FINISHED) {
        request->done(request);
        return;
    }
    unary = request->internal;
    (void)alx_fail(&request->error, ALX_CANCELLED, "%s: cancelled by the caller", request->path);
    call_end(&unary->call, NGHTTP2_CANCEL);
}

void rpc_channel_call(struct rpc_channel *channel, struct rpc_request *request)
{
    ALX_ASSERT(request->message.length_bytes <= UINT32_MAX);
    request->channel = channel;
    request->internal = NULL;
    request->reply = (struct rpc_bytes){0};
    request->trace = trace_request();
    request->start.run = start_run;
    request->cancel.run = cancel_run;
    alx_error_clear(&request->error);
    atomic_init(&request->state, 0);
    client_loop_send(channel->endpoint->loop, &request->start);
}

void rpc_request_cancel(struct rpc_request *request)
{
    unsigned before = atomic_fetch_or(&request->state, STATE_CANCEL_SENT);

    if ((before & (STATE_CANCEL_SENT | STATE_FINISHED)) == 0) {
        client_loop_send(request->channel->endpoint->loop, &request->cancel);
    }
}

/* --- Blocking --- */

struct wait {
    struct rpc_request request;
    sem_t done;
    size_t reply_bytes;
    uint8_t *reply; /* in @memory or on the heap; NULL: no memory */
    uint8_t memory[REPLY_INLINE_BYTES];
};

/* Copy the reply and leave unpacking to the caller, to keep the loop free. */
static void wait_done(struct rpc_request *request)
{
    struct wait *wait = container_of(request, struct wait, request);

    wait->reply_bytes = request->reply.length_bytes;
    wait->reply = wait->memory;
    if (wait->reply_bytes > sizeof(wait->memory)) {
        wait->reply = malloc(wait->reply_bytes);
    }
    if (wait->reply != NULL && wait->reply_bytes > 0) {
        memcpy(wait->reply, request->reply.data, wait->reply_bytes);
    }
    (void)sem_post(&wait->done); /* @wait may be gone after this; cannot overflow */
}

static enum alx_code unpack_reply(struct wait *wait, const ProtobufCMessageDescriptor *reply_type,
                                  struct arena *arena, ProtobufCMessage **out_reply,
                                  struct alx_error *err)
{
    const char *path = wait->request.path;
    ProtobufCMessage *reply;

    if (wait->request.error.code != ALX_OK) {
        if (err != NULL) {
            *err = wait->request.error;
        }
        return wait->request.error.code;
    }
    if (wait->reply == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s: no memory for a reply of %zu bytes", path,
                        wait->reply_bytes);
    }
    reply = protobuf_c_message_unpack(reply_type, arena_protobuf(arena), wait->reply_bytes,
                                      wait->reply);
    if (reply == NULL) {
        return alx_fail(err, ALX_INTERNAL,
                        "%s: the reply of %zu bytes is not a valid %s, or is "
                        "larger than the caller allows",
                        path, wait->reply_bytes, reply_type->name);
    }
    *out_reply = reply;
    return ALX_OK;
}

enum alx_code rpc_channel_unary(struct rpc_channel *channel, const char *path,
                                const ProtobufCMessage *message, uint32_t timeout_ms,
                                const ProtobufCMessageDescriptor *reply_type, struct arena *arena,
                                ProtobufCMessage **out_reply, struct alx_error *err)
{
    struct wait wait;
    uint8_t memory[MESSAGE_INLINE_BYTES];
    uint8_t *packed = memory;
    size_t bytes = protobuf_c_message_get_packed_size(message);
    enum alx_code code;
    int rc;

    ALX_ASSERT(!loop_is_current(channel->endpoint->loop->loop));
    if (bytes > UINT32_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s: a request of %zu bytes is too large", path,
                        bytes);
    }
    if (bytes > sizeof(memory)) {
        packed = malloc(bytes);
        if (packed == NULL) {
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s: no memory for a request of %zu bytes",
                            path, bytes);
        }
    }
    (void)protobuf_c_message_pack(message, packed); /* writes @bytes */
    wait.request.path = path;
    wait.request.message = (struct rpc_bytes){.data = packed, .length_bytes = bytes};
    wait.request.timeout_ms = timeout_ms;
    wait.request.done = wait_done;
    rc = sem_init(&wait.done, 0, 0);
    ALX_ASSERT(rc == 0); /* fails on a value over SEM_VALUE_MAX only */
    rpc_channel_call(channel, &wait.request);
    do {
        rc = sem_wait(&wait.done);
    } while (rc != 0);             /* EINTR; the loop enforces the deadline */
    (void)sem_destroy(&wait.done); /* no waiter is left */
    code = unpack_reply(&wait, reply_type, arena, out_reply, err);
    if (wait.reply != wait.memory) {
        free(wait.reply);
    }
    if (packed != memory) {
        free(packed);
    }
    return code;
}
