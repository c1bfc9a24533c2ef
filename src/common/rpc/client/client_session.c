/* HTTP/2 using nghttp2.
 *
 * Inside nghttp2's callbacks, calls may end and new ones may be submitted, but the session must
 * stay alive, so a broken connection is only marked (conn_lose()). An ended call is no longer its
 * stream's user data, and further frames for that stream are dropped. */
#include <stdio.h>
#include <string.h>

#include "common/base/trace.h"
#include "common/base/version.h"
#include "common/rpc/client/client_internal.h"

#define FRAME_MAX_BYTES (1u << 20)  /* announced, and the most that we send in one */
#define HEADER_LIST_BYTES 8192u     /* as the Java client announces */
#define CONNECTION_WINDOW_FACTOR 4u /* several full streams must not block the others */
#define CONNECTION_WINDOW_MIN_BYTES (16u << 20)
#define WINDOW_MAX_BYTES 0x7fffffffu
#define FRAME_HEAD_BYTES 9u
#define OUT_FRAME_BYTES (OUT_COPY_BYTES + 4096u) /* a copied frame, its header, and slack */
#define STREAM_ID_LAST 0x7ff00000u               /* reconnect a million ids before the last */
#define USER_AGENT "alluxd-c/" ALLUXD_VERSION

static struct call *call_of(nghttp2_session *session, int32_t stream_id)
{
    return nghttp2_session_get_stream_user_data(session, stream_id);
}

static void lose_with_h2_error(struct conn *conn, int nghttp2_error, const char *what)
{
    struct alx_error err = {0};

    (void)alx_fail(&err,
                   nghttp2_error == NGHTTP2_ERR_NOMEM ? ALX_RESOURCE_EXHAUSTED : ALX_UNAVAILABLE,
                   "%s %s: %s", what, conn->name, nghttp2_strerror(nghttp2_error));
    conn_lose(conn, &err);
}

/* --- Receiving --- */

static int on_begin_frame(nghttp2_session *session, const nghttp2_frame_hd *head, void *user_data)
{
    struct conn *conn = user_data;

    (void)session;
    conn->frame_stream = 0;
    if (head->type == NGHTTP2_DATA && head->length > 0) {
        conn->frame_last_bytes = head->length;
        if ((head->flags & NGHTTP2_FLAG_PADDED) == 0) {
            conn->frame_stream = head->stream_id;
            conn->frame_left = head->length;
        }
    }
    return 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_bytes, const uint8_t *value, size_t value_bytes, uint8_t flags,
                     void *user_data)
{
    struct call *call = call_of(session, frame->hd.stream_id);

    (void)flags;
    (void)user_data;
    if (call != NULL) {
        rpc_response_header(&call->response, name, name_bytes, value, value_bytes, call->error);
    }
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream_id, const uint8_t *data,
                   size_t bytes, void *user_data)
{
    struct conn *conn = user_data;
    struct call *call = call_of(session, stream_id);

    (void)flags;
    conn->frame_left -= bytes < conn->frame_left ? bytes : conn->frame_left;
    if (conn->frame_left == 0) {
        conn->frame_stream = 0;
    }
    /* Credit the connection window immediately: the stream windows bound buffering. */
    if (nghttp2_session_consume_connection(session, bytes) != 0) {
        return NGHTTP2_ERR_CALLBACK_FAILURE; /* no memory */
    }
    if (call == NULL) {
        return 0;
    }
    if (call->response.http_status != 200 || !call->response.grpc_content) {
        /* body of an error page; the error is reported at the end */
        conn_consume(conn, stream_id, bytes);
        return 0;
    }
    if (call->ops->data(call, conn->feeding, data, bytes, call->error) != ALX_OK) {
        call_end(call, NGHTTP2_CANCEL);
    }
    return 0;
}

/* The server ended the stream. */
static void finish_response(struct call *call)
{
    struct rpc_response *response = &call->response;

    if (response->encoded && response->have_status && call->error->code == ALX_OK) {
        (void)alx_fail(call->error, ALX_UNIMPLEMENTED, "%s: the server compresses its replies",
                       call->path);
    } else {
        (void)rpc_response_end(response, call->error);
    }
    call_end(call, NGHTTP2_NO_ERROR);
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user_data)
{
    struct conn *conn = user_data;
    struct call *call;

    switch (frame->hd.type) {
    case NGHTTP2_HEADERS:
    case NGHTTP2_DATA:
        if (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) {
            call = call_of(session, frame->hd.stream_id);
            if (call != NULL) {
                finish_response(call);
            }
        }
        break;
    case NGHTTP2_SETTINGS:
        if ((frame->hd.flags & NGHTTP2_FLAG_ACK) == 0) {
            conn_settled(conn);
        }
        break;
    case NGHTTP2_GOAWAY:
        if (conn->state == CONN_OPEN) {
            conn_drain(conn);
        }
        break;
    default:
        break;
    }
    return 0;
}

/* Handle a stream that the server reset or refused by GOAWAY, including requests that nghttp2 had
 * not sent yet. on_frame() handles normal ends. */
static int on_stream_close(nghttp2_session *session, int32_t stream_id, uint32_t h2_error,
                           void *user_data)
{
    struct conn *conn = user_data;
    struct call *call = call_of(session, stream_id);

    if (call == NULL) {
        return 0;
    }
    (void)rpc_response_reset(&call->response, h2_error, call->error);
    (void)alx_wrap(call->error, "%s at %s", call->path, conn->name);
    (void)nghttp2_session_set_stream_user_data(session, stream_id, NULL);
    call->stream_id = 0; /* nothing to reset */
    call_end(call, NGHTTP2_NO_ERROR);
    return 0;
}

void conn_consume(struct conn *conn, int32_t stream_id, size_t bytes)
{
    int rc;

    if (conn->session == NULL || bytes == 0) {
        return;
    }
    rc = nghttp2_session_consume_stream(conn->session, stream_id, bytes);
    if (rc != 0) {
        lose_with_h2_error(conn, rc,
                           "giving window back to"); /* out of memory: the stream would stall */
    }
    conn_mark_dirty(conn);
}

static int on_error(nghttp2_session *session, int error, const char *message, size_t bytes,
                    void *user_data)
{
    struct conn *conn = user_data;

    (void)session;
    (void)error;
    (void)snprintf(conn->complaint, sizeof(conn->complaint), "%.*s", (int)bytes, message);
    return 0;
}

void session_feed(struct conn *conn, struct rbuf *buf, const uint8_t *data, size_t bytes)
{
    ssize_t rc;

    conn->feeding = buf;
    rc = nghttp2_session_mem_recv(conn->session, data, bytes);
    conn->feeding = NULL;
    if (rc < 0) {
        lose_with_h2_error(conn, (int)rc, "receiving from");
    }
    while (!list_empty(&conn->borrowers)) {
        struct call *call = container_of(list_pop_front(&conn->borrowers), struct call, borrower);

        call->ops->read_done(call);
    }
}

/* --- Sending --- */

/* Return true if the output has space for another frame of @bytes. */
static bool has_output_space(const struct conn *conn, size_t bytes)
{
    return OUT_BYTES - conn->out_used >= bytes && conn->piece_count + 4 < OUT_PIECES &&
           conn->pending_bytes < OUT_PENDING_BYTES;
}

static ssize_t frame_length(nghttp2_session *session, uint8_t type, int32_t stream_id,
                            int32_t session_window, int32_t stream_window, uint32_t frame_max,
                            void *user_data)
{
    int32_t length = session_window < stream_window ? session_window : stream_window;
    uint32_t max = frame_max < FRAME_MAX_BYTES ? frame_max : FRAME_MAX_BYTES;

    (void)session;
    (void)type;
    (void)stream_id;
    (void)user_data;
    return length < (int32_t)max ? length : (ssize_t)max;
}

static ssize_t read_source(nghttp2_session *session, int32_t stream_id, uint8_t *out,
                           size_t capacity, uint32_t *flags, nghttp2_data_source *source,
                           void *user_data)
{
    struct call *call = call_of(session, stream_id);
    bool last = false;
    size_t bytes;

    (void)out;
    (void)source;
    (void)user_data;
    if (call == NULL) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE; /* ended; its reset is queued */
    }
    bytes = call->ops->sendable(call, &last);
    if (bytes == 0 && !last) {
        return NGHTTP2_ERR_DEFERRED;
    }
    if (bytes > capacity) {
        bytes = capacity;
        last = false;
    }
    *flags = NGHTTP2_DATA_FLAG_NO_COPY | (last ? (uint32_t)NGHTTP2_DATA_FLAG_EOF : 0u);
    return (ssize_t)bytes;
}

static int send_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *head,
                     size_t bytes, nghttp2_data_source *source, void *user_data)
{
    struct conn *conn = user_data;
    struct call *call = call_of(session, frame->hd.stream_id);

    (void)source;
    if (call == NULL) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    /* The same nghttp2_session_mem_send() may produce one more frame of another type, which must
     * fit too. */
    if (!has_output_space(conn, 2 * OUT_FRAME_BYTES)) {
        return NGHTTP2_ERR_WOULDBLOCK;
    }
    conn_out_copy(conn, head, FRAME_HEAD_BYTES);
    call->ops->emit(call, conn, bytes);
    return 0;
}

static void check_alive(struct conn *conn)
{
    struct alx_error err = {0};

    if (nghttp2_session_want_read(conn->session) || nghttp2_session_want_write(conn->session)) {
        return;
    }
    if (conn->state == CONN_DRAINING && conn->complaint[0] == '\0') {
        (void)alx_fail(&err, ALX_UNAVAILABLE, "%s sent GOAWAY", conn->name);
    } else {
        (void)alx_fail(&err, ALX_UNAVAILABLE, "%s does not speak HTTP/2 as it should%s%s",
                       conn->name, conn->complaint[0] == '\0' ? "" : ": ", conn->complaint);
    }
    conn_lose(conn, &err);
}

bool session_fill_output(struct conn *conn)
{
    while (has_output_space(conn, OUT_FRAME_BYTES)) {
        const uint8_t *data;
        ssize_t bytes = nghttp2_session_mem_send(conn->session, &data);

        if (bytes < 0) {
            lose_with_h2_error(conn, (int)bytes, "sending to");
            return false;
        }
        if (bytes == 0) {
            break;
        }
        conn_out_copy(conn, data, (size_t)bytes);
    }
    check_alive(conn);
    return !conn->lost || conn->piece_count > 0;
}

/* --- Requests --- */

#define STATIC_NV(n, v)                                                                            \
    {                                                                                              \
        (uint8_t *)(uintptr_t)(n), (uint8_t *)(uintptr_t)(v), sizeof(n) - 1, sizeof(v) - 1,        \
            NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE                           \
    }
#define TEXT_NV(n, v)                                                                              \
    {                                                                                              \
        (uint8_t *)(uintptr_t)(n), (uint8_t *)(uintptr_t)(v), sizeof(n) - 1, strlen(v),            \
            NGHTTP2_NV_FLAG_NO_COPY_NAME                                                           \
    }

size_t session_fields(const struct endpoint *endpoint, const char *path, const char *channel_id,
                      const char *timeout, nghttp2_nv out[REQUEST_FIELDS_MAX])
{
    const char *authority = endpoint->unix_path != NULL ? "localhost" : endpoint->name;
    const nghttp2_nv fields[] = {
        STATIC_NV(":method", "POST"),
        STATIC_NV(":scheme", "http"),
        TEXT_NV(":path", path),
        TEXT_NV(":authority", authority),
        STATIC_NV("te", "trailers"),
        STATIC_NV("content-type", "application/grpc"),
        STATIC_NV("user-agent", USER_AGENT),
    };
    size_t count = sizeof(fields) / sizeof(fields[0]);

    memcpy(out, fields, sizeof(fields));
    if (channel_id != NULL) {
        out[count++] = (nghttp2_nv)TEXT_NV("channel-id", channel_id);
    }
    if (timeout != NULL) {
        out[count++] = (nghttp2_nv)TEXT_NV("grpc-timeout", timeout);
    }
    return count;
}

/* Build the trace header. The first one indexes the name in the HPACK table, so later ones send one
 * byte for it. Later values are not indexed: they never repeat and would only evict useful
 * entries. */
static nghttp2_nv trace_field(struct conn *conn, const char digits[TRACE_DIGITS])
{
    uint8_t flags = conn->trace_named ? NGHTTP2_NV_FLAG_NO_INDEX : NGHTTP2_NV_FLAG_NONE;

    conn->trace_named = true;
    return (nghttp2_nv){(uint8_t *)(uintptr_t)RPC_REQUEST_HEADER, (uint8_t *)(uintptr_t)digits,
                        sizeof(RPC_REQUEST_HEADER) - 1, TRACE_DIGITS,
                        NGHTTP2_NV_FLAG_NO_COPY_NAME | flags};
}

enum alx_code session_submit(struct conn *conn, struct call *call, struct alx_error *err)
{
    bool names_channel = !call->is_auth && !call->channel->unauthenticated;
    nghttp2_nv fields[REQUEST_FIELDS_MAX];
    const nghttp2_data_provider provider = {.read_callback = read_source};
    char request[TRACE_DIGITS];
    size_t count;
    int32_t id;

    if (call->due_ms != 0) {
        uint64_t now_ms = client_loop_now_ms(conn->loop);
        uint64_t left_ms = call->due_ms > now_ms ? call->due_ms - now_ms : 1;

        /* Cache the text: the timeout is nearly always the same. */
        if (conn->timeout_text_ms != (uint32_t)left_ms) {
            conn->timeout_text_ms = (uint32_t)left_ms;
            (void)rpc_timeout_print(conn->timeout_text_ms, conn->timeout_text);
        }
    }
    count = session_fields(conn->endpoint, call->path, names_channel ? call->channel->id : NULL,
                           call->due_ms != 0 ? conn->timeout_text : NULL, fields);
    if (call->trace != 0) {
        trace_put_request(request, call->trace);
        fields[count++] = trace_field(conn, request);
    }
    id = nghttp2_submit_request(conn->session, NULL, fields, count, &provider, call);
    if (id < 0) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s: sending to %s: %s", call->path,
                        conn->name, nghttp2_strerror(id));
    }
    call->stream_id = id;
    call->conn = conn;
    list_push_back(&conn->calls, &call->link);
    if (!call->is_auth) {
        conn->call_count++;
        conn_resume_reading(conn); /* pausing is only for a single stream */
    }
    conn_mark_dirty(conn);
    return ALX_OK;
}

bool session_exhausted(const struct conn *conn)
{
    return nghttp2_session_get_next_stream_id(conn->session) > STREAM_ID_LAST;
}

void session_reset_call(struct call *call, uint32_t h2_error)
{
    nghttp2_session *session = call->conn->session;
    int rc = 0;

    if (session == NULL || call->stream_id == 0) {
        return;
    }
    /* the stream may be gone */
    (void)nghttp2_session_set_stream_user_data(session, call->stream_id, NULL);
    if (h2_error != NGHTTP2_NO_ERROR) {
        rc = nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, call->stream_id, h2_error);
    } else if (nghttp2_session_get_stream_local_close(session, call->stream_id) == 0) {
        /* The reply came before the request was fully sent: drop the rest. */
        rc = nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, call->stream_id, NGHTTP2_CANCEL);
    }
    if (rc != 0) {
        lose_with_h2_error(call->conn, rc, "resetting a call to"); /* no memory */
    }
    conn_mark_dirty(call->conn);
}

void session_resume_call(struct call *call)
{
    struct conn *conn = call->conn;

    if (conn != NULL && conn->session != NULL) {
        /* Fails harmlessly if the stream is not deferred. */
        (void)nghttp2_session_resume_data(conn->session, call->stream_id);
        conn_mark_dirty(conn);
    }
}

void session_ping(struct conn *conn)
{
    int rc = nghttp2_submit_ping(conn->session, NGHTTP2_FLAG_NONE, NULL);

    if (rc != 0) {
        lose_with_h2_error(conn, rc, "pinging");
    }
    conn_mark_dirty(conn);
}

void session_goodbye(struct conn *conn)
{
    (void)nghttp2_submit_goaway(conn->session, NGHTTP2_FLAG_NONE, 0, NGHTTP2_NO_ERROR, NULL,
                                0); /* best effort */
}

/* --- Opening --- */

static int send_settings(struct conn *conn)
{
    const struct group_options *group = &conn->loop->client->groups[conn->group];
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, 0},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, group->window_bytes},
        {NGHTTP2_SETTINGS_MAX_FRAME_SIZE, FRAME_MAX_BYTES},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, HEADER_LIST_BYTES},
        {RPC_PROTOCOL_SETTING, PROTOCOL_VERSION},
    };
    uint64_t window = (uint64_t)group->window_bytes * CONNECTION_WINDOW_FACTOR;
    int rc = nghttp2_submit_settings(conn->session, NGHTTP2_FLAG_NONE, settings,
                                     sizeof(settings) / sizeof(settings[0]));

    if (window < CONNECTION_WINDOW_MIN_BYTES) {
        window = CONNECTION_WINDOW_MIN_BYTES;
    }
    if (window > WINDOW_MAX_BYTES) {
        window = WINDOW_MAX_BYTES;
    }
    return rc != 0 ? rc
                   : nghttp2_session_set_local_window_size(conn->session, NGHTTP2_FLAG_NONE, 0,
                                                           (int32_t)window);
}

static void set_callbacks(nghttp2_session_callbacks *callbacks)
{
    nghttp2_session_callbacks_set_on_begin_frame_callback(callbacks, on_begin_frame);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
    nghttp2_session_callbacks_set_error_callback2(callbacks, on_error);
    nghttp2_session_callbacks_set_data_source_read_length_callback(callbacks, frame_length);
    nghttp2_session_callbacks_set_send_data_callback(callbacks, send_data);
}

enum alx_code session_open(struct conn *conn, struct alx_error *err)
{
    nghttp2_session_callbacks *callbacks = NULL;
    nghttp2_option *option = NULL;
    int rc = nghttp2_session_callbacks_new(&callbacks);

    if (rc == 0) {
        rc = nghttp2_option_new(&option);
    }
    if (rc == 0) {
        set_callbacks(callbacks);
        nghttp2_option_set_no_auto_window_update(option, 1);
        nghttp2_option_set_no_closed_streams(option, 1);
        rc = nghttp2_session_client_new2(&conn->session, callbacks, conn, option);
    }
    if (rc == 0) {
        rc = send_settings(conn);
    }
    nghttp2_option_del(option); /* NULL is a no-op, also for the callbacks */
    nghttp2_session_callbacks_del(callbacks);
    if (rc != 0) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "a connection to %s: %s", conn->name,
                        nghttp2_strerror(rc));
    }
    return ALX_OK;
}
