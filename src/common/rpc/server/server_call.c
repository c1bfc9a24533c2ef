/* The loop's side of a call.
 *
 * Two parties hold a call: its HTTP/2 stream (stream_open) and its handler (owned). It is freed on
 * its loop once both are done and none of its callbacks is running (pins).
 *
 *   stream:   open --> closed               by nghttp2, or with the connection
 *   handler:  (none) --> owned --> (none)   on_start/on_unary ... FINISH
 *   status:   open --> ended                by FINISH or the server (deadline, bad request)
 *
 * A handler's request (send, finish) is an op. On the call's loop it runs immediately. From another
 * thread it goes through the call's inbox, a stack like the loop's, and the op that finds it empty
 * wakes the loop. The ops of one call run in order.
 *
 * In a normal unary call, the reply and FINISH are queued, nghttp2 gets all DATA and the trailers
 * from server_call_read() and closes the stream, and the call is freed. */
#include "common/rpc/server/server_internal.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/log.h"

#define FREE_CALLS_MAX 512u     /* size of each loop's free list */
#define KEPT_BUFFER_BYTES 4096u /* larger buffers are freed, not reused */

/* --- Lifecycle --- */

static void reset_buffer(struct buf *buf)
{
    if (buf->capacity_bytes > KEPT_BUFFER_BYTES) {
        buf_deinit(buf);
    }
    buf_clear(buf);
}

static void destroy_call(struct rpc_call *call)
{
    arena_free(call->arena);
    buf_deinit(&call->request);
    buf_deinit(&call->path);
    free(call);
}

void server_call_free_all(struct server_loop *loop)
{
    struct list_node *node;

    while ((node = list_pop_front(&loop->free_calls)) != NULL) {
        destroy_call(container_of(node, struct rpc_call, link));
    }
}

static struct rpc_call *allocate_call(struct server_loop *loop)
{
    struct list_node *node = list_pop_front(&loop->free_calls);
    struct rpc_call *call;

    if (node != NULL) {
        loop->free_call_count--;
        return container_of(node, struct rpc_call, link);
    }
    call = calloc(1, sizeof(*call));
    if (call != NULL) {
        call->arena = arena_new(loop->server->options.arena_max_bytes);
        if (call->arena == NULL) {
            free(call);
            call = NULL;
        }
    }
    return call;
}

static void run_inbox(struct loop_task *task);
static void deadline_passed(struct wheel_timer *timer);

struct rpc_call *server_call_new(struct server_connection *connection, int32_t stream_id)
{
    struct server_loop *loop = connection->loop;
    struct rpc_call *call = allocate_call(loop);
    struct arena *arena;
    struct buf request, path;

    if (call == NULL) {
        return NULL;
    }
    arena = call->arena;
    request = call->request;
    path = call->path;
    memset(call, 0, offsetof(struct rpc_call, inline_bytes));
    call->arena = arena;
    call->request = request;
    call->path = path;
    call->loop = loop;
    call->connection = connection;
    call->stream_id = stream_id;
    call->stream_open = true;
    call->http_status = 200;
    call->start_ns = loop->now_ns;
    call->reader.max_bytes = loop->server->options.message_max_bytes;
    call->inbox_task.run = run_inbox;
    call->finish_op.kind = SERVER_OP_FINISH;
    call->abort_op.kind = SERVER_OP_ABORT;
    call->consume_op.kind = SERVER_OP_CONSUME;
    list_init(&call->event);
    wheel_timer_init(&call->deadline, deadline_passed);
    list_push_back(&connection->calls, &call->link);
    connection->call_count++;
    loop->call_count++;
    return call;
}

static void free_call(struct rpc_call *call)
{
    struct server_loop *loop = call->loop;
    struct server_connection *connection = call->connection;

    ALX_ASSERT(call->queue.first == NULL);
    ALX_ASSERT(atomic_load_explicit(&call->inbox, memory_order_relaxed) == NULL);
    list_remove(&call->link);
    list_remove(&call->event);
    wheel_remove(&call->deadline);
    auth_channel_unref(call->channel);
    rpc_reader_deinit(&call->reader);
    free(call->status.text);
    if (loop->free_call_count < FREE_CALLS_MAX && !loop->stopping) {
        arena_reset(call->arena);
        reset_buffer(&call->request);
        reset_buffer(&call->path);
        list_push_front(&loop->free_calls, &call->link); /* LIFO keeps the cache warm */
        loop->free_call_count++;
    } else {
        destroy_call(call);
    }
    loop->call_count--;
    server_connection_unref(connection);
    server_loop_gone(loop);
}

static void free_if_unused(struct rpc_call *call)
{
    if (call->pins == 0 && !call->owned && !call->stream_open) {
        free_call(call);
    }
}

void server_call_pin(struct rpc_call *call)
{
    call->pins++;
}

void server_call_unpin(struct rpc_call *call)
{
    ALX_ASSERT(call->pins > 0);
    call->pins--;
    free_if_unused(call);
}

void server_call_set_channel(struct rpc_call *call, struct auth_channel *channel)
{
    auth_channel_unref(call->channel);
    call->channel = channel;
}

/* --- Response --- */

#define NV_STATIC(n, v)                                                                            \
    {                                                                                              \
        .name = (uint8_t *)(uintptr_t)(n), .value = (uint8_t *)(uintptr_t)(v),                     \
        .namelen = sizeof(n) - 1, .valuelen = sizeof(v) - 1,                                       \
        .flags = NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE                      \
    }

static const nghttp2_nv nv_ok = NV_STATIC(":status", "200");
static const nghttp2_nv nv_not_allowed = NV_STATIC(":status", "405");
static const nghttp2_nv nv_unsupported = NV_STATIC(":status", "415");
static const nghttp2_nv nv_content_type = NV_STATIC("content-type", "application/grpc");
static const nghttp2_nv nv_accept_encoding = NV_STATIC("grpc-accept-encoding", "identity");

static const nghttp2_nv *nv_of_status(int http_status)
{
    switch (http_status) {
    case 405:
        return &nv_not_allowed;
    case 415:
        return &nv_unsupported;
    default:
        return &nv_ok;
    }
}

/* Close the connection on a fatal error, which means out of memory. Other errors mean that the
 * stream is already closing. */
static void check_submitted(struct rpc_call *call, int rc)
{
    if (nghttp2_is_fatal(rc)) {
        server_connection_doom(call->connection);
    }
}

/* Trailers after DATA, or the whole response when nothing was sent (trailers-only). */
static void send_status(struct rpc_call *call)
{
    nghttp2_session *session = call->connection->session;
    char encoded[3 * LIMIT_STATUS_MESSAGE_BYTES + 1];
    const struct server_status *status = &call->status;
    const char *code = rpc_code_text(status->code);
    nghttp2_nv nv[6];
    size_t count = 0;
    int rc;

    if (!call->response_open) {
        nv[count++] = *nv_of_status(call->http_status);
        nv[count++] = nv_content_type;
        if (call->compressed) {
            nv[count++] = nv_accept_encoding;
        }
    }
    nv[count++] =
        (nghttp2_nv){.name = (uint8_t *)(uintptr_t) "grpc-status",
                     .namelen = sizeof("grpc-status") - 1,
                     .value = (uint8_t *)(uintptr_t)code,
                     .valuelen = strlen(code),
                     .flags = NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE};
    if (status->text != NULL && status->text[0] != '\0') {
        /* Not indexed: unique messages would only evict other HPACK entries. */
        nv[count++] = (nghttp2_nv){
            .name = (uint8_t *)(uintptr_t) "grpc-message",
            .namelen = sizeof("grpc-message") - 1,
            .value = (uint8_t *)encoded,
            .valuelen = rpc_percent_encode(status->text, LIMIT_STATUS_MESSAGE_BYTES, encoded),
            .flags = NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_INDEX};
    }
    if (status->posix_bytes > 0 && status->code != ALX_OK) {
        nv[count++] = (nghttp2_nv){.name = (uint8_t *)(uintptr_t)RPC_ERRNO_TRAILER,
                                   .namelen = sizeof(RPC_ERRNO_TRAILER) - 1,
                                   .value = (uint8_t *)(uintptr_t)status->posix,
                                   .valuelen = status->posix_bytes,
                                   .flags = NGHTTP2_NV_FLAG_NO_COPY_NAME};
    }
    rc = call->response_open ? nghttp2_submit_trailer(session, call->stream_id, nv, count)
                             : nghttp2_submit_response(session, call->stream_id, nv, count, NULL);
    check_submitted(call, rc);
}

static void open_response(struct rpc_call *call)
{
    const nghttp2_nv nv[] = {nv_ok, nv_content_type};
    nghttp2_data_provider provider = {.source.ptr = call, .read_callback = server_call_read};

    call->response_open = true;
    check_submitted(call, nghttp2_submit_response(call->connection->session, call->stream_id, nv,
                                                  sizeof(nv) / sizeof(nv[0]), &provider));
}

static void resume_sending(struct rpc_call *call)
{
    if (call->deferred) {
        call->deferred = false;
        check_submitted(call,
                        nghttp2_session_resume_data(call->connection->session, call->stream_id));
    }
}

static void count_status(struct rpc_call *call, enum alx_code code)
{
    if (code != ALX_OK) {
        metric_add(call->loop->server->metrics.errors[code], 1);
        if (call->method != NULL && code != ALX_CANCELLED) {
            server_count_failure(call->loop->server, call->method, rpc_call_user(call));
        }
    }
}

/* Set the final status and send it. Takes ownership of @status's text. */
static void end_call(struct rpc_call *call, const struct server_status *status)
{
    if (call->ended || !call->stream_open) {
        free(status->text);
        return;
    }
    call->ended = true;
    call->status = *status;
    wheel_remove(&call->deadline);
    count_status(call, status->code);
    if (call->response_open) {
        resume_sending(call);
    } else {
        send_status(call);
    }
    server_connection_dirty(call->connection);
}

/* --- Cancelling --- */

static void notify_cancel(struct rpc_call *call)
{
    const struct server_method *method = call->method;

    if (!call->owned || atomic_exchange(&call->cancelled, true)) {
        return;
    }
    if (method->method->on_cancel != NULL) {
        server_call_pin(call);
        method->method->on_cancel(method->service, call);
        server_call_unpin(call);
    }
}

void server_call_abort(struct rpc_call *call, const struct alx_error *error)
{
    struct server_status status = {.code = error->code};

    if (call->ended || !call->stream_open) {
        return;
    }
    server_call_pin(call);
    server_queue_drop(&call->queue);
    status.posix_bytes = rpc_errno_print(error, status.posix);
    status.text = strdup(error->message); /* no memory: no text */
    end_call(call, &status);
    notify_cancel(call);
    server_call_unpin(call);
}

static void deadline_passed(struct wheel_timer *timer)
{
    struct rpc_call *call = container_of(timer, struct rpc_call, deadline);
    struct alx_error err;

    (void)alx_fail(&err, ALX_DEADLINE_EXCEEDED, "deadline of %u ms exceeded", call->timeout_ms);
    server_call_abort(call, &err);
}

void server_call_stream_closed(struct rpc_call *call)
{
    if (!call->stream_open) {
        return;
    }
    call->stream_open = false;
    server_call_pin(call);
    server_queue_drop(&call->queue);
    wheel_remove(&call->deadline);
    call->connection->held_bytes -= call->held_bytes;
    call->held_bytes = 0;
    if (!call->ended && call->started) {
        count_status(call, ALX_CANCELLED);
    }
    notify_cancel(call);
    server_call_unpin(call);
}

/* --- Sending --- */

/* Defer a handler callback to the loop's event pass: handlers must not run while nghttp2 is
 * sending. */
static void add_event(struct rpc_call *call)
{
    if (list_empty(&call->event)) {
        list_push_back(&call->loop->events, &call->event);
    }
}

/* Fail the call because the file of its next message is too short. */
static void fail_short_file(struct rpc_call *call)
{
    server_queue_drop(&call->queue);
    if (call->ended && call->status.code != ALX_OK) {
        return; /* keep the existing error */
    }
    call->ended = false; /* finished, but the status was not sent yet */
    char *text = strdup("the cached file is shorter than expected: read it again"); /* or none */
    end_call(call, &(struct server_status){.code = ALX_DATA_LOSS, .text = text});
    call->cancel_due = true;
    add_event(call);
}

ssize_t server_call_read(nghttp2_session *session, int32_t stream_id, uint8_t *buf, size_t length,
                         uint32_t *data_flags, nghttp2_data_source *source, void *user_data)
{
    struct rpc_call *call = source->ptr;
    size_t total = 0;
    bool all = true;

    (void)session;
    (void)stream_id;
    (void)buf;
    (void)user_data;
    if (!server_queue_plan(&call->queue, &call->loop->wire, length, &total, &all)) {
        fail_short_file(call);
    }
    if (total == 0 && !all) {
        call->connection->wire_full = true;
        return NGHTTP2_ERR_PAUSE;
    }
    if (total == 0 && !call->ended) {
        call->deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    if (total > 0) {
        *data_flags |= NGHTTP2_DATA_FLAG_NO_COPY;
    }
    if (all && call->ended) {
        *data_flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
        send_status(call);
    }
    return (ssize_t)total;
}

int server_call_send_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *header,
                          size_t length, nghttp2_data_source *source, void *user_data)
{
    struct rpc_call *call = source->ptr;
    struct server_wire *wire = &call->loop->wire;
    size_t queued;

    (void)session;
    (void)user_data;
    ALX_ASSERT(frame->data.padlen == 0); /* we never ask for padding */
    server_wire_append(wire, header, 9);
    queued = server_queue_send(&call->queue, wire, length);
    if (call->above_mark && queued < SERVER_LOW_MARK_BYTES) {
        call->above_mark = false;
        call->writable_due = true;
        add_event(call);
    }
    return 0;
}

void server_call_run_events(struct rpc_call *call)
{
    const struct server_method *method = call->method;

    server_call_pin(call);
    if (call->cancel_due) {
        call->cancel_due = false;
        notify_cancel(call);
    }
    if (call->writable_due) {
        call->writable_due = false;
        if (call->owned && !call->ended && method->method->on_writable != NULL) {
            method->method->on_writable(method->service, call);
        }
    }
    server_call_unpin(call);
}

/* --- Ops --- */

static void run_message_op(struct rpc_call *call, struct server_message *message)
{
    if (call->ended || !call->stream_open) {
        atomic_fetch_sub_explicit(&call->queue.bytes, server_message_left(message),
                                  memory_order_relaxed);
        server_message_unref(message);
        return;
    }
    server_queue_add(&call->queue, message);
    if (atomic_load_explicit(&call->queue.bytes, memory_order_relaxed) >= SERVER_LOW_MARK_BYTES) {
        call->above_mark = true;
    }
    if (call->response_open) {
        resume_sending(call);
    } else {
        open_response(call);
    }
    server_connection_dirty(call->connection);
}

/* Return true if the call was slow. A stream lasts as long as its reader likes, so only its
 * recorded waits count. */
static bool is_slow(const struct rpc_call *call, uint64_t took_ns)
{
    const struct rpc_method *method = call->method->method;
    uint64_t slow_ns = call->loop->server->options.slow_ms * UINT64_C(1000000);

    if (slow_ns == 0 || took_ns < slow_ns || (method->flags & RPC_METHOD_LONG_POLL) != 0) {
        return false;
    }
    return method->on_unary != NULL || trace_sum_waits(&call->waits) >= slow_ns;
}

static void log_slow(const struct rpc_call *call, uint64_t took_ns)
{
    static struct log_rate rate;
    char waited[TRACE_TEXT_BYTES];
    uint64_t before = trace_set_request(call->trace);

    if (log_some(&rate)) {
        trace_print_waits(&call->waits, waited);
        LOG_WARN("event=slow_call method=%s about=\"%s\" user=%s peer=%s code=%s ms=%llu%s",
                 strrchr(call->method->method->path, '/') + 1,
                 log_text(call->about != NULL ? call->about : ""), log_text(rpc_call_user(call)),
                 rpc_call_peer(call), alx_code_name(call->finish.code),
                 (unsigned long long)(took_ns / 1000000u), waited);
    }
    (void)trace_set_request(before);
}

static void run_finish_op(struct rpc_call *call)
{
    uint64_t took_ns = clock_elapsed(clock_mono_ns(clock_real()), call->start_ns);

    ALX_ASSERT(call->owned); /* else a handler finished its call twice */
    server_call_pin(call);
    if (is_slow(call, took_ns)) {
        log_slow(call, took_ns);
    }
    metric_record_ns(metric_timer_of_user(call->method->time, rpc_call_user(call)), took_ns);
    end_call(call, &call->finish);
    call->finish.text = NULL;
    call->owned = false;
    server_call_unpin(call);
}

bool server_call_has_manual_window(const struct rpc_call *call)
{
    return call->owned && !call->ended &&
           (call->method->method->flags & RPC_METHOD_MANUAL_WINDOW) != 0;
}

void server_call_credit(struct rpc_call *call)
{
    uint64_t due = call->data_bytes - (call->delivered_bytes - call->handled_bytes);

    if (call->stream_open && due > call->credited_bytes) {
        check_submitted(call,
                        nghttp2_session_consume_stream(call->connection->session, call->stream_id,
                                                       (size_t)(due - call->credited_bytes)));
        call->credited_bytes = due;
        server_connection_dirty(call->connection);
    }
}

static void run_consume_op(struct rpc_call *call)
{
    /* clear before reading the amount, so none is missed */
    atomic_store(&call->consume_posted, false);
    call->handled_bytes += atomic_exchange(&call->consumed_bytes, 0);
    ALX_ASSERT(call->handled_bytes <= call->delivered_bytes);
    server_call_credit(call);
}

static void run_abort_op(struct rpc_call *call)
{
    struct alx_error *error = call->abort_error, memory;

    (void)alx_fail(&memory, ALX_RESOURCE_EXHAUSTED, "out of memory for this call");
    call->abort_error = NULL;
    server_call_abort(call, error != NULL ? error : &memory);
    free(error);
}

static void run_op(struct rpc_call *call, struct server_op *op)
{
    switch (op->kind) {
    case SERVER_OP_MESSAGE:
        run_message_op(call, container_of(op, struct server_message, op));
        break;
    case SERVER_OP_FINISH:
        run_finish_op(call);
        break;
    case SERVER_OP_ABORT:
        run_abort_op(call);
        break;
    case SERVER_OP_CONSUME:
        run_consume_op(call);
        break;
    default:
        ALX_ASSERT(!"an op of unknown kind");
    }
}

static void run_inbox(struct loop_task *task)
{
    struct rpc_call *call = container_of(task, struct rpc_call, inbox_task);
    struct server_op *newest = atomic_exchange_explicit(&call->inbox, NULL, memory_order_acq_rel);
    struct server_op *oldest = NULL;

    while (newest != NULL) {
        struct server_op *older = newest->next;

        newest->next = oldest;
        oldest = newest;
        newest = older;
    }
    server_call_pin(call);
    while (oldest != NULL) {
        struct server_op *op = oldest;

        oldest = op->next;
        run_op(call, op);
    }
    server_call_unpin(call);
}

void server_call_post(struct rpc_call *call, struct server_op *op)
{
    struct loop *loop = call->loop->loop; /* after the exchange the call may be gone */
    struct server_op *newest = atomic_load_explicit(&call->inbox, memory_order_relaxed);

    if (newest == NULL && loop_is_current(loop)) {
        run_op(call, op);
        return;
    }
    do {
        op->next = newest;
    } while (!atomic_compare_exchange_weak_explicit(&call->inbox, &newest, op, memory_order_acq_rel,
                                                    memory_order_relaxed));
    /* Acquiring NULL means that the loop is done with inbox_task, so it can be posted again. */
    if (newest == NULL) {
        loop_post(loop, &call->inbox_task); /* still valid: only this task empties the inbox */
    }
}
