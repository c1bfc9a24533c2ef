/* A request's path to its handler: headers are collected and validated in one place, then messages
 * are assembled and delivered. A bad request ends with a status; the connection and its other calls
 * continue. */
#include "common/base/version.h"
#include "common/rpc/server/server_internal.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/pool.h"

#define HEADER_OVERHEAD_BYTES 32u /* RFC 9113, section 6.5.2: of one field in the list */

/* --- Headers --- */

static bool is_name(struct rpc_bytes name, const char *text)
{
    return name.length_bytes == strlen(text) && memcmp(name.data, text, name.length_bytes) == 0;
}

static void parse_path(struct rpc_call *call, struct rpc_bytes value)
{
    call->method = server_find(call->loop->server, (const char *)value.data, value.length_bytes);
    if (call->method == NULL && (!buf_append(&call->path, value.data, value.length_bytes) ||
                                 !buf_append(&call->path, "", 1))) {
        call->headers_large = true; /* reported as RESOURCE_EXHAUSTED */
    }
}

static void parse_channel_id(struct rpc_call *call, struct rpc_bytes value)
{
    /* An id of another length cannot be registered; treat it as missing. */
    if (value.length_bytes == AUTH_CHANNEL_ID_BYTES) {
        memcpy(call->channel_id, value.data, AUTH_CHANNEL_ID_BYTES);
        call->has_channel_id = true;
    }
}

void server_request_header(struct rpc_call *call, struct rpc_bytes name, struct rpc_bytes value)
{
    const char *text = (const char *)value.data;

    call->header_bytes +=
        (uint32_t)(name.length_bytes + value.length_bytes + HEADER_OVERHEAD_BYTES);
    if (call->header_bytes > LIMIT_HEADER_LIST_BYTES) {
        call->headers_large = true;
    } else if (is_name(name, ":path")) {
        parse_path(call, value);
    } else if (is_name(name, ":method")) {
        call->post = value.length_bytes == 4 && memcmp(text, "POST", 4) == 0;
    } else if (is_name(name, "channel-id")) {
        parse_channel_id(call, value);
    } else if (is_name(name, "content-type")) {
        call->grpc = rpc_content_type_is_grpc(text, value.length_bytes);
    } else if (is_name(name, "grpc-timeout")) {
        call->bad_timeout = !rpc_timeout_parse(text, value.length_bytes, &call->timeout_ms);
    } else if (is_name(name, RPC_REQUEST_HEADER)) {
        call->trace = trace_get_request(text, value.length_bytes);
    } else if (is_name(name, "grpc-encoding")) {
        call->compressed = value.length_bytes != 8 || memcmp(text, "identity", 8) != 0;
    }
}

/* --- Start --- */

static const char *path_of(const struct rpc_call *call)
{
    if (call->method != NULL) {
        return call->method->method->path;
    }
    return call->path.length_bytes > 0 ? (const char *)call->path.data : "(none)";
}

/* "service/method" for messages: as the Java server writes it. */
static const char *name_of(const struct rpc_call *call)
{
    const char *path = path_of(call);

    return path[0] == '/' ? path + 1 : path;
}

/* Find the user. The connection caches its last channel, so most calls take no registry lock. */
static enum alx_code authenticate(struct rpc_call *call, struct alx_error *err)
{
    struct server_connection *connection = call->connection;
    struct rpc_auth *auth = call->loop->server->options.auth;
    bool open = call->method->method->caller == RPC_CALLER_ANYONE;

    if (auth == NULL || !rpc_auth_checks(auth)) {
        return ALX_OK;
    }
    if (!call->has_channel_id) {
        return open ? ALX_OK
                    : alx_fail(err, ALX_UNAUTHENTICATED, "Channel Id is missing for call: %s.",
                               name_of(call));
    }
    if (connection->channel == NULL || !auth_channel_is(connection->channel, call->channel_id)) {
        auth_channel_unref(connection->channel);
        connection->channel = auth_channel_find(auth, call->channel_id);
    }
    if (connection->channel == NULL) {
        return open ? ALX_OK
                    : alx_fail(err, ALX_UNAUTHENTICATED,
                               "Channel: %.*s is not authenticated for call: %s",
                               (int)AUTH_CHANNEL_ID_BYTES, call->channel_id, name_of(call));
    }
    auth_channel_touch(connection->channel, connection->heard_ms);
    auth_channel_ref(connection->channel);
    call->channel = connection->channel;
    return ALX_OK;
}

static enum alx_code refuse_protocol(const struct rpc_call *call, struct alx_error *err)
{
    static struct log_rate rate;

    if (log_some(&rate)) {
        LOG_WARN("event=protocol_mismatch peer=%s peer_protocol=%u protocol=%u action=refuse",
                 rpc_call_peer(call), call->connection->protocol, PROTOCOL_VERSION);
    }
    return protocol_fail_mismatch(err, call->loop->server->options.name, PROTOCOL_VERSION,
                                  call->connection->protocol);
}

static enum alx_code check_request(struct rpc_call *call, struct alx_error *err)
{
    if (call->connection->protocol != 0 && call->connection->protocol != PROTOCOL_VERSION) {
        return refuse_protocol(call, err);
    }
    if (call->headers_large) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                        "request headers are larger than the limit of %u bytes",
                        LIMIT_HEADER_LIST_BYTES);
    }
    if (!call->post) {
        call->http_status = 405;
        return alx_fail(err, ALX_INTERNAL, "the HTTP method must be POST");
    }
    if (!call->grpc) {
        call->http_status = 415;
        return alx_fail(err, ALX_INTERNAL, "the content-type must be application/grpc");
    }
    if (call->method == NULL) {
        return alx_fail(err, ALX_UNIMPLEMENTED, "Method not found: %s", name_of(call));
    }
    if (call->compressed) {
        return alx_fail(err, ALX_UNIMPLEMENTED,
                        "compressed messages are not supported: send grpc-encoding identity");
    }
    if (call->bad_timeout) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "grpc-timeout is malformed");
    }
    if (call->loop->stopping) {
        return alx_fail(err, ALX_UNAVAILABLE, "the server is shutting down");
    }
    if (server_check_available(call->loop->server, path_of(call), err) != ALX_OK) {
        return err->code;
    }
    return authenticate(call, err);
}

/* Interleave this stream with others frame by frame. By default nghttp2 finishes one response
 * before the next (RFC 9218, section 4.2), which suits unary calls but lets one long read starve
 * the others. */
static void interleave_stream(struct rpc_call *call)
{
    nghttp2_extpri priority = {.urgency = NGHTTP2_EXTPRI_DEFAULT_URGENCY, .inc = 1};

    /* Fails if the client uses the older priority scheme, which interleaves anyway. */
    (void)nghttp2_session_change_extpri_stream_priority(call->connection->session, call->stream_id,
                                                        &priority, 1);
}

/* Set the trace context around each handler callback. */
static void enter_trace(const struct rpc_call *call)
{
    (void)trace_set_request(call->trace);
    trace_take_waits(NULL);
}

static void leave_trace(void)
{
    (void)trace_set_request(0);
}

/* Hands a stream to its handler. A unary call is handed over when its request is complete. */
static void start_handler(struct rpc_call *call)
{
    const struct rpc_method *method = call->method->method;

    if (method->on_unary == NULL) {
        interleave_stream(call);
        call->owned = true;
        server_call_pin(call);
        enter_trace(call);
        method->on_start(call->method->service, call);
        leave_trace();
        server_call_unpin(call);
    }
}

/* --- RPC_CALLER_SERVER --- */

/* A check of the caller that may block. It runs in a pool while the call is pinned. The request
 * is buffered meanwhile, and replayed on the loop if the caller is allowed. */
struct caller_check {
    struct rpc_call *call;
    struct pool_job job;
    struct loop_task done;
    enum alx_code code;
    struct alx_error error;
    struct buf request; /* only the loop touches it */
};

static void note_held(struct rpc_call *call)
{
    size_t held = call->reader.body.length_bytes +
                  (call->check != NULL ? call->check->request.length_bytes : 0);

    call->connection->held_bytes += held - call->held_bytes;
    call->held_bytes = held;
}

static void run_caller_check(struct pool_job *job)
{
    static struct log_rate rate;
    struct caller_check *check = container_of(job, struct caller_check, job);
    struct rpc_call *call = check->call;
    const struct rpc_server_check *servers = &call->loop->server->options.servers;
    const char *name = strrchr(call->method->method->path, '/') + 1;

    check->code = servers->check(servers->context, rpc_call_user(call), name, &check->error);
    if (check->code == ALX_PERMISSION_DENIED) {
        (void)alx_wrap(&check->error, "%s is for masters and workers", name);
        if (log_some(&rate)) {
            LOG_WARN("event=call_refused method=%s user=%s peer=%s reason=\"not a server's user\"",
                     name, log_text(rpc_call_user(call)), rpc_call_peer(call));
        }
    }
    loop_post(call->loop->loop, &check->done);
}

static void finish_caller_check(struct loop_task *task)
{
    struct caller_check *check = container_of(task, struct caller_check, done);
    struct rpc_call *call = check->call;

    call->check = NULL;
    if (call->stream_open) {
        note_held(call);
    }
    if (check->code != ALX_OK) {
        server_call_abort(call, &check->error);
    } else if (call->stream_open && !call->ended) {
        start_handler(call);
        server_request_data(call, check->request.data, check->request.length_bytes);
        if (call->remote_closed) {
            server_request_half_close(call);
        }
    }
    buf_deinit(&check->request);
    free(check);
    server_call_unpin(call);
}

static enum alx_code start_caller_check(struct rpc_call *call, struct alx_error *err)
{
    struct caller_check *check = calloc(1, sizeof(*check));

    if (check == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for this call");
    }
    check->call = call;
    check->job.run = run_caller_check;
    check->done.run = finish_caller_check;
    if (pool_submit(call->loop->server->options.servers.pool, &check->job, err) != ALX_OK) {
        free(check);
        return err->code;
    }
    call->check = check;
    server_call_pin(call);
    return ALX_OK;
}

void server_request_start(struct rpc_call *call)
{
    const struct rpc_server_check *servers = &call->loop->server->options.servers;
    struct alx_error err;

    call->started = true;
    call->loop->calls_counted++;
    if (check_request(call, &err) != ALX_OK) {
        server_call_abort(call, &err);
        return;
    }
    if (call->timeout_ms != 0) {
        call->deadline_ms = clock_mono_ms(clock_real()) + call->timeout_ms;
        server_loop_add_deadline(call->loop, call);
    }
    if (call->method->method->caller != RPC_CALLER_SERVER ||
        servers->is_known(servers->context, rpc_call_user(call))) {
        start_handler(call);
    } else if (start_caller_check(call, &err) != ALX_OK) {
        server_call_abort(call, &err);
    }
}

/* --- Messages --- */

/* Return true if input may still be delivered to the handler. */
static bool accepts_input(const struct rpc_call *call)
{
    return call->started && !call->ended && call->stream_open &&
           (call->owned || call->method->method->on_unary != NULL);
}

static void abort_with(struct rpc_call *call, enum alx_code code, const char *text)
{
    struct alx_error err;

    (void)alx_fail(&err, code, "%s", text);
    server_call_abort(call, &err);
}

/* Keep the request until the call is finished, copying it if it is in the socket read buffer. */
static void keep_request(struct rpc_call *call, struct rpc_bytes message)
{
    if (call->have_message) {
        abort_with(call, ALX_INTERNAL, "more than one message for a unary call");
        return;
    }
    call->have_message = true;
    if (message.data == call->reader.body.data) {
        call->message = message; /* stays in the reader: no more bytes are given to it */
        return;
    }
    if (!buf_append(&call->request, message.data, message.length_bytes)) {
        abort_with(call, ALX_RESOURCE_EXHAUSTED, "no memory for the request: try again later");
        return;
    }
    call->message = (struct rpc_bytes){call->request.data, message.length_bytes};
}

static void deliver_message(struct rpc_call *call, struct rpc_bytes message)
{
    const struct rpc_method *method = call->method->method;

    if (method->on_unary != NULL) {
        keep_request(call, message);
    } else if (method->on_message != NULL) {
        call->delivered_bytes += message.length_bytes;
        enter_trace(call);
        method->on_message(call->method->service, call, message);
        leave_trace();
    }
}

/* Limit the total size of a connection's incomplete messages. */
static enum alx_code count_held(struct rpc_call *call, struct alx_error *err)
{
    const struct rpc_server_options *options = &call->loop->server->options;
    size_t two_bytes = 2 * (size_t)options->message_max_bytes;

    note_held(call);
    if (call->connection->held_bytes >
        (options->held_max_bytes > two_bytes ? options->held_max_bytes : two_bytes)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                        "too many unfinished large requests on one connection: send fewer at once");
    }
    return ALX_OK;
}

static void buffer_during_check(struct rpc_call *call, const uint8_t *data, size_t bytes)
{
    struct alx_error err;

    if (call->ended || !call->stream_open) {
        return;
    }
    if (!buf_append(&call->check->request, data, bytes)) {
        abort_with(call, ALX_RESOURCE_EXHAUSTED, "no memory for the request: try again later");
    } else if (count_held(call, &err) != ALX_OK) {
        server_call_abort(call, &err);
    }
}

void server_request_data(struct rpc_call *call, const uint8_t *data, size_t bytes)
{
    struct rpc_bytes message;
    struct alx_error err;
    bool ready;

    if (call->check != NULL) {
        buffer_during_check(call, data, bytes);
        return;
    }
    server_call_pin(call);
    call->data_bytes += server_call_has_manual_window(call) ? bytes : 0;
    while (bytes > 0 && accepts_input(call)) {
        if (call->have_message) {
            abort_with(call, ALX_INTERNAL, "more than one message for a unary call");
            break;
        }
        if (rpc_reader_next(&call->reader, &data, &bytes, &message, &ready, &err) != ALX_OK ||
            count_held(call, &err) != ALX_OK) {
            server_call_abort(call, &err);
            break;
        }
        if (ready) {
            deliver_message(call, message);
        }
        if (ready && call->method->method->on_unary == NULL && call->stream_open) {
            rpc_reader_release(&call->reader); /* the stream may stay idle for long */
            note_held(call);
        }
    }
    if (server_call_has_manual_window(call)) {
        server_call_credit(call);
    }
    server_call_unpin(call);
}

void server_request_half_close(struct rpc_call *call)
{
    const struct rpc_method *method;

    call->remote_closed = true;
    if (call->check != NULL || !accepts_input(call)) {
        return;
    }
    method = call->method->method;
    server_call_pin(call);
    if (!rpc_reader_idle(&call->reader)) {
        abort_with(call, ALX_INTERNAL, "the request ends within a message");
    } else if (method->on_unary == NULL) {
        if (method->on_half_close != NULL) {
            method->on_half_close(call->method->service, call);
        }
    } else if (!call->have_message) {
        abort_with(call, ALX_INTERNAL, "the request has no message");
    } else {
        call->owned = true;
        enter_trace(call);
        method->on_unary(call->method->service, call, call->message);
        leave_trace();
    }
    server_call_unpin(call);
}
