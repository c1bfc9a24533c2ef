/* The handler's side of a call: the rpc_call_*() functions of server.h, most of them for any
 * thread. They build messages on the handler's thread and post ops to the call's loop. */
#include "common/rpc/server/server_internal.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"

#define PART_HEAD_MAX_BYTES 32u /* server.h */

/* --- Messages --- */

/* Allocate a message and write its prefix. Returns NULL if out of memory. */
static struct server_message *allocate_message(struct rpc_call *call, size_t head_bytes,
                                               size_t part_bytes)
{
    size_t bytes = RPC_PREFIX_BYTES + head_bytes;
    struct server_message *message = &call->inline_message;

    if (part_bytes == 0 && bytes <= SERVER_INLINE_BYTES &&
        !atomic_exchange_explicit(&message->in_use, true, memory_order_acquire)) {
        message->op.kind = SERVER_OP_MESSAGE;
        message->refs = 1;
        message->embedded = true;
        message->head = call->inline_bytes;
        message->head_bytes = bytes;
        message->sent_bytes = 0;
        message->memory = NULL;
        message->fd = -1;
        message->release = NULL;
    } else {
        message = server_message_new(bytes);
        if (message == NULL) {
            return NULL;
        }
    }
    message->part_bytes = part_bytes;
    rpc_prefix_put(message->head, head_bytes + part_bytes);
    return message;
}

/* Allocate a message of @bytes, or return NULL and set *out_reason. */
static struct server_message *begin_message(struct rpc_call *call, size_t bytes, size_t part_bytes,
                                            const char **out_reason)
{
    if (bytes > LIMIT_MESSAGE_BYTES || part_bytes > LIMIT_MESSAGE_BYTES - bytes) {
        *out_reason = "the reply is larger than the limit of one message (100 MiB): ask for less";
        return NULL;
    }
    *out_reason = "no memory for the reply: try again later";
    return allocate_message(call, bytes, part_bytes);
}

static void copy_payload(struct server_message *message, struct rpc_bytes bytes)
{
    if (bytes.length_bytes > 0) {
        memcpy(message->head + RPC_PREFIX_BYTES, bytes.data, bytes.length_bytes);
    }
}

static void post_message(struct rpc_call *call, struct server_message *message)
{
    atomic_fetch_add_explicit(&call->queue.bytes, server_message_left(message),
                              memory_order_relaxed);
    server_call_post(call, &message->op);
}

/* Queue a message. Returns NULL, or the reason for failure. */
static const char *send_bytes(struct rpc_call *call, struct rpc_bytes packed)
{
    const char *reason;
    struct server_message *queued = begin_message(call, packed.length_bytes, 0, &reason);

    if (queued == NULL) {
        return reason;
    }
    copy_payload(queued, packed);
    post_message(call, queued);
    return NULL;
}

static const char *send_message(struct rpc_call *call, const ProtobufCMessage *message)
{
    const char *reason;
    struct server_message *queued =
        begin_message(call, protobuf_c_message_get_packed_size(message), 0, &reason);

    if (queued == NULL) {
        return reason;
    }
    (void)protobuf_c_message_pack(message, queued->head + RPC_PREFIX_BYTES); /* size is known */
    post_message(call, queued);
    return NULL;
}

/* --- Finishing --- */

static void finish_with_error(struct rpc_call *call, enum alx_code code, const char *text)
{
    rpc_call_keep_waits(call);
    call->finish.code = code;
    call->finish.text = strdup(text); /* if out of memory, send no text */
    server_call_post(call, &call->finish_op);
}

void rpc_call_fail(struct rpc_call *call, const struct alx_error *error)
{
    ALX_ASSERT(error->code > ALX_OK && error->code <= ALX_UNAUTHENTICATED);
    call->finish.posix_bytes = rpc_errno_print(error, call->finish.posix);
    finish_with_error(call, error->code, error->message);
}

void rpc_call_fail_with(struct rpc_call *call, enum alx_code code, const char *format, ...)
{
    struct alx_error error = {.code = code};
    va_list args;

    va_start(args, format);
    (void)vsnprintf(error.message, sizeof(error.message), format, args);
    va_end(args);
    rpc_call_fail(call, &error);
}

void rpc_call_fail_memory(struct rpc_call *call)
{
    rpc_call_fail_with(call, ALX_RESOURCE_EXHAUSTED, "out of memory for this call");
}

void rpc_call_finish(struct rpc_call *call)
{
    rpc_call_keep_waits(call);
    server_call_post(call, &call->finish_op); /* call->finish says OK */
}

static void finish_reply(struct rpc_call *call, const char *reason)
{
    if (reason == NULL) {
        rpc_call_finish(call);
    } else {
        finish_with_error(call, ALX_RESOURCE_EXHAUSTED, reason);
    }
}

void rpc_call_reply(struct rpc_call *call, const ProtobufCMessage *reply)
{
    finish_reply(call, send_message(call, reply));
}

void rpc_call_reply_bytes(struct rpc_call *call, struct rpc_bytes packed)
{
    finish_reply(call, send_bytes(call, packed));
}

void rpc_call_reply_empty(struct rpc_call *call)
{
    rpc_call_reply_bytes(call, (struct rpc_bytes){.data = (const uint8_t *)""});
}

/* --- Streams --- */

void rpc_call_abort(struct rpc_call *call, const struct alx_error *error)
{
    if (!atomic_exchange(&call->abort_posted, true)) { /* the op is embedded */
        call->abort_error = malloc(sizeof(*error));
        if (call->abort_error != NULL) {
            *call->abort_error = *error;
        }
        server_call_post(call, &call->abort_op);
    }
}

/* Abort the stream if a message could not be queued. @reason is NULL on success. */
static void check_sent(struct rpc_call *call, const char *reason)
{
    struct alx_error err;

    if (reason != NULL) {
        (void)alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "%s", reason);
        rpc_call_abort(call, &err);
    }
}

void rpc_call_send(struct rpc_call *call, const ProtobufCMessage *message)
{
    check_sent(call, send_message(call, message));
}

void rpc_call_send_bytes(struct rpc_call *call, struct rpc_bytes packed)
{
    check_sent(call, send_bytes(call, packed));
}

struct release_task {
    struct loop_task task;
    void (*release)(void *context);
    void *context;
};

static void run_release(struct loop_task *task)
{
    struct release_task *release = container_of(task, struct release_task, task);

    release->release(release->context);
}

/* Release the part of a message that could not be allocated. As usual, this happens on the loop. */
static void release_unsent(struct rpc_call *call, void (*release)(void *context), void *context)
{
    struct release_task task = {.task.run = run_release, .release = release, .context = context};

    if (release == NULL) {
        return;
    }
    if (loop_is_current(call->loop->loop)) {
        release(context);
    } else {
        loop_run_sync(call->loop->loop, &task.task);
    }
}

static void send_part(struct rpc_call *call, struct rpc_bytes head, struct server_message part)
{
    const char *reason;
    struct server_message *message;

    ALX_ASSERT(head.length_bytes <= PART_HEAD_MAX_BYTES);
    message = begin_message(call, head.length_bytes, part.part_bytes, &reason);
    if (message == NULL) {
        release_unsent(call, part.release, part.context);
        check_sent(call, reason);
        return;
    }
    copy_payload(message, head);
    message->memory = part.memory;
    message->fd = part.fd;
    message->offset_bytes = part.offset_bytes;
    message->release = part.release;
    message->context = part.context;
    post_message(call, message);
}

void rpc_call_send_file(struct rpc_call *call, struct rpc_bytes head, struct rpc_file_part part)
{
    send_part(call, head,
              (struct server_message){.fd = part.fd,
                                      .offset_bytes = part.offset_bytes,
                                      .part_bytes = part.length_bytes,
                                      .release = part.release,
                                      .context = part.context});
}

void rpc_call_send_memory(struct rpc_call *call, struct rpc_bytes head, struct rpc_memory_part part)
{
    send_part(call, head,
              (struct server_message){.memory = part.data,
                                      .part_bytes = part.length_bytes,
                                      .release = part.release,
                                      .context = part.context});
}

size_t rpc_call_queued_bytes(const struct rpc_call *call)
{
    return atomic_load_explicit(&call->queue.bytes, memory_order_relaxed);
}

void rpc_call_consume(struct rpc_call *call, size_t bytes)
{
    atomic_fetch_add(&call->consumed_bytes, bytes);
    if (!atomic_exchange(&call->consume_posted, true)) {
        server_call_post(call, &call->consume_op);
    }
}

/* --- Accessors --- */

struct arena *rpc_call_arena(struct rpc_call *call)
{
    return call->arena;
}

ProtobufCMessage *rpc_call_unpack(struct rpc_call *call, const ProtobufCMessageDescriptor *type,
                                  struct rpc_bytes request, struct alx_error *err)
{
    ProtobufCMessage *message = protobuf_c_message_unpack(type, arena_protobuf(call->arena),
                                                          request.length_bytes, request.data);

    if (message == NULL) {
        (void)alx_fail(err, ALX_INVALID_ARGUMENT, "%s: malformed", type->name);
    }
    return message;
}

const char *rpc_call_user(const struct rpc_call *call)
{
    return call->channel != NULL ? auth_channel_user(call->channel) : "";
}

const char *rpc_call_peer(const struct rpc_call *call)
{
    return call->connection->peer;
}

uint64_t rpc_call_connection(const struct rpc_call *call)
{
    return call->connection->number;
}

bool rpc_call_cancelled(const struct rpc_call *call)
{
    return atomic_load_explicit(&call->cancelled, memory_order_relaxed);
}

uint32_t rpc_call_timeout_ms(const struct rpc_call *call)
{
    return call->deadline_ms == 0 ? 0 : call->timeout_ms;
}

bool rpc_call_abandoned(const struct rpc_call *call)
{
    struct pollfd peer = {.fd = call->connection->fd, .events = POLLRDHUP};

    return call->connection->closed || (poll(&peer, 1, 0) == 1 && peer.revents != 0);
}

void rpc_call_set_subject(struct rpc_call *call, const char *about)
{
    call->about = about;
}

void rpc_call_keep_waits(struct rpc_call *call)
{
    trace_take_waits(&call->waits);
}

uint64_t rpc_call_trace(const struct rpc_call *call)
{
    return call->trace;
}

const void *rpc_call_method_data(const struct rpc_call *call)
{
    return call->method->method->data;
}

void rpc_call_set_state(struct rpc_call *call, void *state)
{
    call->state = state;
}

void *rpc_call_state(const struct rpc_call *call)
{
    return call->state;
}
