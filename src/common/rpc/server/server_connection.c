/* One connection: a non-blocking socket polled by libuv, and an nghttp2 session.
 *
 * Reading: one read(2) into the loop's buffer, all of which is fed to nghttp2, whose callbacks
 * start calls and deliver messages. Writing: at the end of the loop's turn, all of nghttp2's output
 * is gathered on the loop's wire and written at once. What does not fit in the socket waits in
 * @pending. An idle connection therefore owns only its session.
 *
 * A connection ends when the peer closes it or violates the protocol (nghttp2 then wants neither to
 * read nor to write), a ping times out, memory runs out, or the server stops. All of these lead to
 * server_connection_close(). The struct lives until the handlers have finished all its calls. */
#include "common/rpc/server/server_internal.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/log.h"

#define HANDSHAKE_MS 20000u        /* for preface and SETTINGS of a new peer */
#define READS_PER_TURN 4u          /* for fairness between connections */
#define WRITES_PER_TURN 4u         /* of SERVER_WIRE_TOTAL_BYTES */
#define BURST_CALLS 64u            /* requests handled before replies are flushed */
#define FRAME_DEFAULT_BYTES 16384u /* RFC 9113: every peer accepts it */
#define CALLS_UNREAD_MAX 1000u     /* replies that may wait for a peer that does not read */

/* --- Callbacks of nghttp2 --- */

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *user_data)
{
    struct server_connection *connection = user_data;
    struct rpc_call *call = NULL;

    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        connection->headers_call = NULL; /* request trailers are ignored */
        return 0;
    }
    /* Unlike nghttp2, also count calls whose stream was reset while the handler still runs. */
    if (connection->call_count < LIMIT_CALLS_PER_CONNECTION) {
        call = server_call_new(connection, frame->hd.stream_id);
    }
    connection->headers_call = call;
    if (call == NULL) {
        return nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id,
                                         NGHTTP2_REFUSED_STREAM);
    }
    return nghttp2_session_set_stream_user_data(session, frame->hd.stream_id, call);
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_bytes, const uint8_t *value, size_t value_bytes, uint8_t flags,
                     void *user_data)
{
    struct server_connection *connection = user_data;

    (void)session;
    (void)frame;
    (void)flags;
    if (connection->headers_call != NULL) {
        server_request_header(connection->headers_call, (struct rpc_bytes){name, name_bytes},
                              (struct rpc_bytes){value, value_bytes});
    }
    return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user_data)
{
    struct server_connection *connection = user_data;
    struct rpc_call *call;

    if (frame->hd.type == NGHTTP2_SETTINGS) {
        connection->greeted = true;
        for (size_t i = 0; i < frame->settings.niv; i++) {
            if (frame->settings.iv[i].settings_id == RPC_PROTOCOL_SETTING) {
                connection->protocol = frame->settings.iv[i].value;
            }
        }
        return 0;
    }
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) {
        return 0;
    }
    call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    if (call == NULL) {
        return 0;
    }
    server_call_pin(call);
    if (frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
        connection->headers_call = NULL;
        call->remote_closed = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
        server_request_start(call);
    }
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
        connection->burst_calls++;
        server_request_half_close(call);
    }
    server_call_unpin(call);
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream_id, const uint8_t *data,
                   size_t bytes, void *user_data)
{
    struct rpc_call *call = nghttp2_session_get_stream_user_data(session, stream_id);
    struct server_connection *connection = user_data;
    bool manual;
    int rc;

    (void)flags;
    manual = call != NULL && server_call_has_manual_window(call);
    rc = manual ? nghttp2_session_consume_connection(session, bytes)
                : nghttp2_session_consume(session, stream_id, bytes);
    if (call != NULL) {
        server_request_data(call, data, bytes);
    }
    if (nghttp2_is_fatal(rc)) {
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    return connection->burst_calls >= BURST_CALLS ? NGHTTP2_ERR_PAUSE : 0; /* see feed_session() */
}

/* RFC 9113, section 8.1: the response is complete, so reset the rest of the request. Do it only
 * now, because a reset submitted with the trailers would overtake them. */
static int on_frame_sent(nghttp2_session *session, const nghttp2_frame *frame, void *user_data)
{
    struct rpc_call *call;

    (void)user_data;
    if (frame->hd.type != NGHTTP2_HEADERS || (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) {
        return 0;
    }
    call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    if (call == NULL || call->remote_closed) {
        return 0;
    }
    return nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id,
                                     NGHTTP2_NO_ERROR);
}

static int on_stream_close(nghttp2_session *session, int32_t stream_id, uint32_t error,
                           void *user_data)
{
    struct server_connection *connection = user_data;
    struct rpc_call *call = nghttp2_session_get_stream_user_data(session, stream_id);

    (void)error;
    if (call != NULL) {
        if (connection->headers_call == call) {
            connection->headers_call = NULL;
        }
        server_call_stream_closed(call);
    }
    return 0;
}

/* nghttp2 grows its frame buffer to the returned length, so return no more than is queued. */
static ssize_t data_length(nghttp2_session *session, uint8_t type, int32_t stream_id,
                           int32_t session_window, int32_t stream_window, uint32_t frame_max,
                           void *user_data)
{
    struct rpc_call *call = nghttp2_session_get_stream_user_data(session, stream_id);
    size_t length = call != NULL ? rpc_call_queued_bytes(call) : 0;

    (void)type;
    (void)session_window;
    (void)stream_window;
    (void)user_data;
    if (length < FRAME_DEFAULT_BYTES) {
        length = FRAME_DEFAULT_BYTES;
    }
    if (length > SERVER_FRAME_OUT_BYTES) {
        length = SERVER_FRAME_OUT_BYTES;
    }
    return (ssize_t)(length < frame_max ? length : frame_max);
}

void server_connection_callbacks(nghttp2_session_callbacks *callbacks)
{
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
    nghttp2_session_callbacks_set_data_source_read_length_callback(callbacks, data_length);
    nghttp2_session_callbacks_set_send_data_callback(callbacks, server_call_send_data);
}

/* --- Closing --- */

static void free_if_unused(struct server_connection *connection)
{
    struct server_loop *loop = connection->loop;

    if (connection->closed && !connection->handle_open && connection->call_count == 0) {
        free(connection);
        loop->alive_count--;
        server_loop_gone(loop);
    }
}

void server_connection_unref(struct server_connection *connection)
{
    connection->call_count--;
    free_if_unused(connection);
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct server_connection *connection =
        container_of((uv_poll_t *)handle, struct server_connection, poll);

    connection->handle_open = false;
    free_if_unused(connection);
}

/* Close all calls. on_cancel() may free calls, so no pointer is kept across it. */
static void close_calls(struct server_connection *connection)
{
    struct list_node left, *node;

    list_init(&left);
    list_splice_back(&left, &connection->calls);
    while ((node = list_pop_front(&left)) != NULL) {
        list_push_back(&connection->calls, node);
        server_call_stream_closed(container_of(node, struct rpc_call, link));
    }
}

static void drop_pending(struct server_connection *connection)
{
    if (connection->pending != NULL) {
        server_wire_deinit(connection->pending);
        free(connection->pending);
        connection->pending = NULL;
    }
}

void server_connection_close(struct server_connection *connection)
{
    struct server_loop *loop = connection->loop;

    ALX_ASSERT(!connection->in_session);
    if (connection->closed) {
        return;
    }
    connection->closed = true;
    list_remove(&connection->link);
    list_remove(&connection->dirty);
    close_calls(connection);
    list_remove(&connection->dirty); /* closing the calls may have marked it dirty again */
    nghttp2_session_del(connection->session);
    connection->session = NULL;
    drop_pending(connection);
    auth_channel_unref(connection->channel);
    connection->channel = NULL;
    (void)uv_poll_stop(&connection->poll); /* never fails */
    uv_close((uv_handle_t *)&connection->poll, on_handle_closed);
    (void)close(connection->fd);
    atomic_fetch_sub(&loop->connection_count, 1);
    atomic_fetch_sub(&loop->server->connection_count, 1);
    metric_add(loop->server->metrics.connections, -1);
}

void server_connection_dirty(struct server_connection *connection)
{
    if (!connection->closed && list_empty(&connection->dirty)) {
        list_push_back(&connection->loop->dirty, &connection->dirty);
    }
}

void server_connection_doom(struct server_connection *connection)
{
    connection->doomed = true;
    server_connection_dirty(connection);
}

void server_connection_go_away(struct server_connection *connection)
{
    int32_t last = nghttp2_session_get_last_proc_stream_id(connection->session);
    int rc = nghttp2_submit_goaway(connection->session, NGHTTP2_FLAG_NONE, last, NGHTTP2_NO_ERROR,
                                   NULL, 0);

    if (rc != 0) {
        connection->doomed = true;
    }
    server_connection_dirty(connection);
}

/* --- Writing --- */

static void update_poll(struct server_connection *connection);

/* Gather frames until the wire is full or nghttp2 has no more. False: the connection is broken. */
static bool fill_wire(struct server_connection *connection, struct server_wire *wire)
{
    bool ok = true;

    connection->in_session = true;
    connection->wire_full = false;
    while (server_wire_ready(wire)) {
        const uint8_t *data;
        ssize_t bytes = nghttp2_session_mem_send(connection->session, &data);

        if (bytes <= 0) {
            ok = bytes == 0;
            break;
        }
        if ((size_t)bytes > SERVER_WIRE_FRAME_BYTES) { /* we submit no frame of that length */
            ok = false;
            break;
        }
        server_wire_append(wire, data, (size_t)bytes);
    }
    connection->in_session = false;
    return ok;
}

/* Write @wire. Returns false if the socket is full or the connection has failed. */
static bool write_wire(struct server_connection *connection, struct server_wire *wire)
{
    size_t before = wire->total_bytes;
    enum server_wire_result result = server_wire_write(wire, connection->fd);

    connection->loop->sent_bytes += before - wire->total_bytes;
    switch (result) {
    case SERVER_WIRE_DONE:
        return true;
    case SERVER_WIRE_BLOCKED:
        if (wire == connection->pending) {
            return false;
        }
        connection->pending = server_wire_save(wire);
        if (connection->pending != NULL) {
            return false;
        }
        break;
    case SERVER_WIRE_TRUNCATED:
        LOG_ERROR("event=cache_file_truncated peer=%s action=close_connection", connection->peer);
        break;
    case SERVER_WIRE_LOST:
    default:
        break;
    }
    connection->doomed = true;
    return false;
}

static bool write_pending(struct server_connection *connection)
{
    if (connection->pending == NULL) {
        return true;
    }
    if (!write_wire(connection, connection->pending)) {
        return false;
    }
    drop_pending(connection);
    return true;
}

/* Returns true if more frames are ready to send. */
static bool write_frames(struct server_connection *connection)
{
    struct server_wire *wire = &connection->loop->wire;

    for (unsigned i = 0; i < WRITES_PER_TURN; i++) {
        bool more;

        if (!fill_wire(connection, wire)) {
            connection->doomed = true;
            return false;
        }
        if (server_wire_empty(wire)) {
            return false;
        }
        more = connection->wire_full || !server_wire_ready(wire);
        if (!write_wire(connection, wire) || !more) {
            return false;
        }
    }
    return true;
}

bool server_connection_flush(struct server_connection *connection)
{
    bool more = false;

    if (connection->closed) {
        return false;
    }
    if (!connection->doomed && write_pending(connection)) {
        more = write_frames(connection);
    }
    if (connection->doomed ||
        (connection->pending == NULL && !nghttp2_session_want_read(connection->session) &&
         !nghttp2_session_want_write(connection->session))) {
        /* What is left on the loop's wire belonged to this connection. */
        server_wire_clear(&connection->loop->wire);
        server_connection_close(connection);
        return false;
    }
    update_poll(connection);
    return more;
}

/* --- Reading --- */

/* Feed received data to nghttp2. Returns false if the connection is broken.
 *
 * A peer with many calls in flight sends them in bursts. If we replied to a whole burst at once,
 * the two sides would alternate between working and idling. So on_data() pauses after BURST_CALLS,
 * and the replies so far are sent first. */
static bool feed_session(struct server_connection *connection, const uint8_t *data, size_t bytes)
{
    bool paused;

    do {
        ssize_t taken;

        connection->burst_calls = 0;
        connection->in_session = true;
        taken = nghttp2_session_mem_recv(connection->session, data, bytes);
        connection->in_session = false;
        if (taken < 0) {
            LOG_DEBUG("event=connection_broken peer=%s reason=\"%s\" action=close",
                      connection->peer, nghttp2_strerror((int)taken));
            return false;
        }
        data += taken;
        bytes -= (size_t)taken;
        /* Loop even if no input is left: the next call completes the paused frame. */
        paused = connection->burst_calls >= BURST_CALLS;
        if (paused) {
            (void)server_connection_flush(connection); /* the rest goes at the end of the turn */
        }
    } while (paused && !connection->closed);
    return true;
}

/* Read once. Returns false if there is nothing more to read. */
static bool read_once(struct server_connection *connection)
{
    struct server_loop *loop = connection->loop;
    ssize_t bytes = read(connection->fd, loop->read_buffer, SERVER_READ_BYTES);

    if (bytes <= 0) {
        if (bytes == 0 || (errno != EAGAIN && errno != EINTR)) {
            server_connection_doom(connection);
        }
        return false;
    }
    loop->received_bytes += (uint64_t)bytes;
    connection->heard_ms = loop->now_ns / 1000000u;
    connection->ping_open = false;
    if (!feed_session(connection, loop->read_buffer, (size_t)bytes)) {
        server_connection_doom(connection);
        return false;
    }
    /* Even without output: nghttp2 may have stopped reading, which the flush detects. */
    server_connection_dirty(connection);
    return (size_t)bytes == SERVER_READ_BYTES && !connection->doomed && !connection->closed;
}

static void on_poll(uv_poll_t *handle, int status, int events)
{
    struct server_connection *connection = container_of(handle, struct server_connection, poll);

    connection->loop->now_ns = clock_mono_ns(clock_real());
    if (status < 0) {
        server_connection_doom(connection);
        return;
    }
    if ((events & UV_READABLE) != 0) {
        for (unsigned i = 0; i < READS_PER_TURN && read_once(connection); i++) {
        }
    }
    if ((events & UV_WRITABLE) != 0) {
        server_connection_dirty(connection);
    }
}

/* Update the poll events. For backpressure, stop reading from a peer that does not read its
 * replies. Some calls are always allowed, so that a peer that writes a large request before reading
 * does not block. */
static void update_poll(struct server_connection *connection)
{
    int events = 0;

    if (connection->pending != NULL) {
        events |= UV_WRITABLE;
    }
    if (connection->pending == NULL || connection->call_count < CALLS_UNREAD_MAX) {
        events |= UV_READABLE;
    }
    if (events != connection->poll_events) {
        if (uv_poll_start(&connection->poll, events, on_poll) != 0) {
            server_connection_doom(connection);
            return;
        }
        connection->poll_events = (uint8_t)events;
    }
}

/* --- Opening --- */

static void describe_peer(struct server_connection *connection)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
        struct sockaddr_storage storage;
    } address = {0};
    socklen_t length = sizeof(address);
    char host[INET6_ADDRSTRLEN] = "?";
    size_t capacity = sizeof(connection->peer);

    if (getpeername(connection->fd, &address.any, &length) != 0) {
        address.any.sa_family = AF_UNSPEC; /* already gone; the next read detects it */
    }
    switch (address.any.sa_family) {
    case AF_INET:
        (void)inet_ntop(AF_INET, &address.v4.sin_addr, host, sizeof(host));
        (void)snprintf(connection->peer, capacity, "%s:%u", host, ntohs(address.v4.sin_port));
        break;
    case AF_INET6:
        (void)inet_ntop(AF_INET6, &address.v6.sin6_addr, host, sizeof(host));
        (void)snprintf(connection->peer, capacity, "[%s]:%u", host, ntohs(address.v6.sin6_port));
        break;
    case AF_UNIX: {
        struct ucred peer = {0};

        length = sizeof(peer);
        (void)getsockopt(connection->fd, SOL_SOCKET, SO_PEERCRED, &peer, &length); /* else pid 0 */
        (void)snprintf(connection->peer, capacity, "unix:pid=%d", (int)peer.pid);
        break;
    }
    default:
        (void)snprintf(connection->peer, capacity, "unknown");
        break;
    }
}

static int send_settings(struct server_connection *connection)
{
    const struct rpc_server_options *options = &connection->loop->server->options;
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, LIMIT_CALLS_PER_CONNECTION},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, options->window_bytes},
        {NGHTTP2_SETTINGS_MAX_FRAME_SIZE, SERVER_FRAME_IN_BYTES},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, LIMIT_HEADER_LIST_BYTES},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
    };
    int rc = nghttp2_submit_settings(connection->session, NGHTTP2_FLAG_NONE, settings,
                                     sizeof(settings) / sizeof(settings[0]));

    if (rc == 0) {
        rc = nghttp2_session_set_local_window_size(connection->session, NGHTTP2_FLAG_NONE, 0,
                                                   (int32_t)options->window_bytes);
    }
    return rc;
}

static struct server_connection *new_connection(struct server_loop *loop, int fd)
{
    const struct rpc_server *server = loop->server;
    struct server_connection *connection = calloc(1, sizeof(*connection));

    if (connection == NULL) {
        return NULL;
    }
    connection->loop = loop;
    if (nghttp2_session_server_new2(&connection->session, server->callbacks, connection,
                                    server->h2_options) != 0) {
        free(connection);
        return NULL;
    }
    if (send_settings(connection) != 0 ||
        uv_poll_init(loop_uv(loop->loop), &connection->poll, fd) != 0) {
        nghttp2_session_del(connection->session);
        free(connection);
        return NULL;
    }
    return connection;
}

void server_connection_open(struct server_loop *loop, int fd)
{
    static _Atomic uint64_t opened;
    struct server_connection *connection = NULL;
    int one = 1;

    if (!loop->stopping) {
        connection = new_connection(loop, fd);
    }
    if (connection == NULL) {
        atomic_fetch_sub(&loop->connection_count, 1);
        atomic_fetch_sub(&loop->server->connection_count, 1);
        metric_add(loop->server->metrics.refused, 1);
        (void)close(fd);
        return;
    }
    connection->fd = fd;
    connection->handle_open = true;
    list_init(&connection->calls);
    list_init(&connection->dirty);
    list_push_back(&loop->connections, &connection->link);
    loop->alive_count++;
    connection->number = ++opened;
    connection->opened_ms = connection->heard_ms = clock_mono_ms(clock_real());
    describe_peer(connection);
    /* Fails harmlessly on Unix sockets. */
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    metric_add(loop->server->metrics.connections, 1);
    update_poll(connection);
    server_connection_dirty(connection);
}

/* --- Keepalive --- */

void server_connection_sweep(struct server_connection *connection, uint64_t now_ms)
{
    const struct rpc_server_options *options = &connection->loop->server->options;

    if (!connection->greeted && now_ms - connection->opened_ms >= HANDSHAKE_MS) {
        server_connection_doom(connection);
    } else if (connection->ping_open) {
        if (now_ms - connection->ping_ms >= options->keepalive_timeout_ms) {
            LOG_INFO("event=peer_silent peer=%s timeout_ms=%u action=close", connection->peer,
                     options->keepalive_timeout_ms);
            server_connection_doom(connection);
        }
    } else if (clock_elapsed(now_ms, connection->heard_ms) >= options->keepalive_ms) {
        if (nghttp2_submit_ping(connection->session, NGHTTP2_FLAG_NONE, NULL) != 0) {
            server_connection_doom(connection);
            return;
        }
        connection->ping_open = true;
        connection->ping_ms = now_ms;
        server_connection_dirty(connection);
    }
}
