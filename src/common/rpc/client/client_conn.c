/* An open connection: reading, writing, keepalive, closing.
 *
 * Reading. The socket is read into large shared buffers, and streams keep slices of them. When a
 * reader waits in rpc_stream_fill() and the peer sends large frames, the payload is read straight
 * into the reader's memory. This works because the frame header identifies the stream, and nghttp2
 * never inspects a DATA payload, so it can be fed from there.
 *
 * Writing. Frames are collected as pieces, copied if small and referenced if large, and sent with
 * one writev() per turn. The remainder waits until the socket is writable. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/log.h"
#include "common/rpc/client/client_internal.h"

#define READS_PER_TURN 16u             /* for fairness between connections */
#define DIRECT_FRAME_BYTES (64u << 10) /* smaller frames are read many at a time and copied */
#define DIRECT_BYTES (16u << 10)       /* less is not worth a readv() of its own */
#define DIRECT_AHEAD_BYTES (16u << 10) /* read past the payload: the next frame header */
#define PAUSE_MS 20u                   /* a paused connection still sees pings and resets */
#define COPY_MERGE_BYTES 4096u         /* referenced pieces under this are copied instead */

/* --- Closing --- */

void conn_lose(struct conn *conn, const struct alx_error *err)
{
    if (!conn->lost) {
        conn->lost = true;
        conn->loss = *err;
        conn_mark_dirty(conn);
    }
}

static void drop_output(struct conn *conn)
{
    for (unsigned i = conn->piece_first; i < conn->piece_count; i++) {
        segment_unref(conn->pieces[i].segment);
    }
    conn->piece_first = 0;
    conn->piece_count = 0;
    conn->pending_bytes = 0;
    conn->out_used = 0;
}

/* Fail the calls that are not yet submitted, which would go to the same peer. */
static void fail_channels(struct endpoint *endpoint, const struct alx_error *err)
{
    list_for_each_safe (node, &endpoint->channels) {
        channel_fail_waiting(container_of(node, struct rpc_channel, endpoint_node), err);
    }
}

/* Detach @conn. The endpoint may redial another address, so close its caller-driven connections
 * too. */
static void endpoint_leave(struct endpoint *endpoint, struct conn *conn)
{
    endpoint->conn = NULL;
    conn->endpoint = NULL;
    list_for_each_safe (node, &endpoint->channels) {
        driven_pool_close(&container_of(node, struct rpc_channel, endpoint_node)->driven);
    }
}

void conn_close(struct conn *conn, const struct alx_error *err)
{
    struct alx_error why = *err; /* @err may point into @conn */
    struct endpoint *endpoint = conn->endpoint;
    nghttp2_session *session = conn->session;
    bool free_now;

    if (conn->state == CONN_OPEN && why.code != ALX_CANCELLED) {
        LOG_DEBUG("event=rpc_connection_lost peer=%s reason=\"%s\"", log_text(conn->name),
                  log_text(why.message));
    }
    conn->state = CONN_CLOSED;
    if (endpoint != NULL) {
        endpoint_leave(endpoint, conn);
    }
    list_remove(&conn->node);
    list_remove(&conn->dirty);
    wheel_remove(&conn->timer);
    wheel_remove(&conn->unpause);
    free_now = conn_dial_stop(conn);
    conn->session = NULL; /* calls that end from here on send no reset */
    while (!list_empty(&conn->calls)) {
        struct call *call = container_of(conn->calls.next, struct call, link);

        *call->error = why;
        call_end(call, NGHTTP2_NO_ERROR);
    }
    if (endpoint != NULL) {
        fail_channels(endpoint, &why);
    }
    nghttp2_session_del(session); /* NULL is a no-op */
    drop_output(conn);
    free(conn->name);
    if (free_now) {
        free(conn);
    }
}

void conn_drain(struct conn *conn)
{
    struct endpoint *endpoint = conn->endpoint;

    if (endpoint != NULL) {
        endpoint_leave(endpoint, conn);
    }
    if (conn->state != CONN_OPEN) {
        struct alx_error err = {0};

        (void)alx_fail(&err, ALX_CANCELLED, "the channel was closed");
        conn_close(conn, &err);
        return;
    }
    conn->state = CONN_DRAINING;
    if (endpoint != NULL) {
        /* Calls that wait for authentication here start over on the next connection. */
        list_for_each_safe (node, &endpoint->channels) {
            struct rpc_channel *channel = container_of(node, struct rpc_channel, endpoint_node);

            auth_drop(channel, channel->auth_state == AUTH_RUNNING ? AUTH_CANCEL : AUTH_LEAVE);
            channel_pump(channel);
        }
    }
    conn_mark_dirty(conn);
}

/* --- Output --- */

void conn_mark_dirty(struct conn *conn)
{
    if (list_empty(&conn->dirty)) {
        list_push_back(&conn->loop->dirty, &conn->dirty);
    }
}

void conn_out_copy(struct conn *conn, const void *data, size_t bytes)
{
    uint8_t *to = conn->out_buf + conn->out_used;
    struct out_piece *last =
        conn->piece_count > conn->piece_first ? &conn->pieces[conn->piece_count - 1] : NULL;

    if (bytes == 0) {
        return;
    }
    ALX_ASSERT(bytes <= OUT_BYTES - conn->out_used);
    memcpy(to, data, bytes);
    conn->out_used += bytes;
    conn->pending_bytes += bytes;
    if (last != NULL && last->segment == NULL && last->data + last->bytes == to) {
        last->bytes += bytes;
        return;
    }
    ALX_ASSERT(conn->piece_count < OUT_PIECES);
    conn->pieces[conn->piece_count++] = (struct out_piece){.data = to, .bytes = bytes};
}

void conn_out_segment(struct conn *conn, struct segment *segment, size_t offset, size_t bytes)
{
    if (bytes < COPY_MERGE_BYTES) {
        conn_out_copy(conn, segment->data + offset, bytes);
        return;
    }
    ALX_ASSERT(conn->piece_count < OUT_PIECES);
    segment->refs++;
    conn->pending_bytes += bytes;
    conn->pieces[conn->piece_count++] =
        (struct out_piece){.data = segment->data + offset, .bytes = bytes, .segment = segment};
}

/* Drop the bytes that were written. */
static void output_written(struct conn *conn, size_t bytes)
{
    conn->pending_bytes -= bytes;
    while (bytes > 0) {
        struct out_piece *piece = &conn->pieces[conn->piece_first];

        if (bytes < piece->bytes) {
            piece->data += bytes;
            piece->bytes -= bytes;
            return;
        }
        bytes -= piece->bytes;
        segment_unref(piece->segment);
        conn->piece_first++;
    }
    if (conn->piece_first == conn->piece_count) {
        conn->piece_first = 0;
        conn->piece_count = 0;
        conn->out_used = 0;
    }
}

static void set_interest(struct conn *conn)
{
    int events = 0;

    if (conn->piece_count > conn->piece_first) {
        events |= UV_WRITABLE;
    }
    if (!conn->paused) {
        events |= UV_READABLE;
    }
    conn_poll_set(conn, events);
}

/* True when all was written. */
static bool write_output(struct conn *conn)
{
    while (conn->piece_count > conn->piece_first) {
        struct iovec iov[OUT_PIECES];
        unsigned count = conn->piece_count - conn->piece_first;
        ssize_t written;

        for (unsigned i = 0; i < count; i++) {
            const struct out_piece *piece = &conn->pieces[conn->piece_first + i];

            iov[i].iov_base = (void *)(uintptr_t)piece->data; /* it is only read */
            iov[i].iov_len = piece->bytes;
        }
        /* This also runs on callers' threads, which must not get SIGPIPE. */
        written =
            sendmsg(conn->fd, &(struct msghdr){.msg_iov = iov, .msg_iovlen = count}, MSG_NOSIGNAL);
        if (written >= 0) {
            output_written(conn, (size_t)written);
        } else if (errno == EAGAIN) {
            return false;
        } else if (errno != EINTR) {
            struct alx_error err = {0};

            (void)alx_from_errno(&err, errno, "sending to %s", conn->name);
            err.code = ALX_UNAVAILABLE;
            conn_lose(conn, &err);
            return false;
        }
    }
    return true;
}

void conn_flush(struct conn *conn)
{
    while (conn->session != NULL && !conn->lost && session_fill_output(conn) &&
           conn->piece_count > 0 && write_output(conn)) {
    }
    if (conn->lost) {
        conn_close(conn, &conn->loss);
        return;
    }
    if (conn->state == CONN_DRAINING && conn->call_count == 0) {
        struct alx_error err = {0};

        (void)alx_fail(&err, ALX_CANCELLED, "the connection is not needed any more");
        session_goodbye(conn);
        if (session_fill_output(conn)) {
            (void)write_output(conn); /* best effort */
        }
        conn_close(conn, &err);
        return;
    }
    set_interest(conn);
}

/* --- Input --- */

/* Read into the shared buffer. Returns what read() does. */
static ssize_t read_shared(struct conn *conn, size_t bytes_max)
{
    struct client_loop *cl = conn->loop;
    struct rbuf *buf = cl->rbuf;
    ssize_t got;

    if (buf == NULL) {
        buf = rbuf_get(&cl->client->rbufs);
        if (buf == NULL) {
            struct alx_error err = {0};

            (void)alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "no memory to receive from %s",
                           conn->name);
            conn_lose(conn, &err);
            return 0;
        }
        cl->rbuf = buf;
    }
    do {
        got = read(conn->fd, buf->data, bytes_max);
    } while (got < 0 && errno == EINTR);
    if (got > 0) {
        session_feed(conn, buf, buf->data, (size_t)got);
    }
    if (atomic_load_explicit(&buf->refs, memory_order_acquire) > 1) {
        rbuf_unref(buf); /* streams hold slices of it */
        cl->rbuf = NULL;
    }
    return got;
}

bool conn_frames_large(const struct conn *conn)
{
    return conn->frame_last_bytes >= DIRECT_FRAME_BYTES;
}

/* Read the rest of the frame into the reader's memory. Returns 0 with errno 0 if that is not
 * possible now. */
static ssize_t read_direct(struct conn *conn)
{
    struct client_loop *cl = conn->loop;
    struct call *call =
        conn->frame_stream == 0
            ? NULL
            : nghttp2_session_get_stream_user_data(conn->session, conn->frame_stream);
    uint8_t *data;
    size_t bytes;
    ssize_t got;

    errno = 0;
    if (call == NULL || !conn_frames_large(conn) || cl->rbuf == NULL || !call_is_stream(call) ||
        !stream_direct_begin(call, &data, &bytes)) {
        return 0;
    }
    if (bytes > conn->frame_left) {
        bytes = conn->frame_left;
    }
    if (bytes < DIRECT_BYTES) {
        stream_direct_end(call);
        return 0;
    }
    struct rbuf *ahead = cl->rbuf;
    struct iovec iov[2] = {{data, bytes}, {ahead->data, DIRECT_AHEAD_BYTES}};

    /* Also read the next frame header, unless the reader's buffer ends within this frame. In that
     * case more payload follows, which belongs in the reader's next buffer. */
    do {
        got = readv(conn->fd, iov, bytes == conn->frame_left ? 2 : 1);
    } while (got < 0 && errno == EINTR);
    if (got > 0) {
        session_feed(conn, NULL, data, (size_t)got < bytes ? (size_t)got : bytes);
    }
    stream_direct_end(call);
    if (got > 0 && (size_t)got > bytes && !conn->lost) {
        session_feed(conn, ahead, ahead->data, (size_t)got - bytes);
        if (atomic_load_explicit(&ahead->refs, memory_order_acquire) > 1) {
            rbuf_unref(ahead);
            cl->rbuf = NULL;
        }
    }
    return got;
}

static void unpause(struct wheel_timer *timer)
{
    conn_resume_reading(container_of(timer, struct conn, unpause));
}

void conn_resume_reading(struct conn *conn)
{
    if (conn->paused) {
        conn->paused = false;
        wheel_remove(&conn->unpause);
        conn_mark_dirty(conn); /* conn_flush() sets the interest */
    }
}

/* Return the connection's only call if it is a stream. Only then may its reader control how the
 * socket is read. */
static struct call *only_stream(struct conn *conn)
{
    if (conn->call_count != 1) {
        return NULL;
    }
    list_for_each (node, &conn->calls) {
        struct call *call = container_of(node, struct call, link);

        if (!call->is_auth) {
            return call_is_stream(call) ? call : NULL;
        }
    }
    return NULL;
}

/* Return true if an rpc_stream_fill() reader is behind. Data read now would be copied twice, so it
 * is better left in the kernel's buffer. */
static bool reader_is_behind(struct conn *conn)
{
    struct call *call = only_stream(conn);

    return call != NULL && stream_is_behind(call);
}

/* Return how much to read into the shared buffer: little if the header of a large frame is expected
 * whose payload can be read in place. */
static size_t read_bytes_max(struct conn *conn)
{
    struct call *call = conn_frames_large(conn) ? only_stream(conn) : NULL;

    return call != NULL && stream_fill_waits(call) ? DIRECT_AHEAD_BYTES : RBUF_BYTES;
}

static void conn_read(struct conn *conn)
{
    struct client_loop *cl = conn->loop;

    for (unsigned i = 0; i < READS_PER_TURN && !conn->lost; i++) {
        struct alx_error err = {0};
        size_t bytes_max = RBUF_BYTES;
        ssize_t got = read_direct(conn);
        bool direct = got != 0 || errno != 0;

        if (!direct) {
            bytes_max = read_bytes_max(conn);
            got = read_shared(conn, bytes_max);
        }
        if (conn->lost) {
            return;
        }
        if (got > 0) {
            conn->read_ms = client_loop_now_ms(cl);
            conn->ping_ms = 0;
            if (reader_is_behind(conn)) {
                conn->paused = true;
                wheel_add(&cl->wheel, &conn->unpause, conn->read_ms + PAUSE_MS);
                return;
            }
            if (!direct && (size_t)got < bytes_max) {
                return; /* probably drained; otherwise poll fires again */
            }
        } else if (got == 0) {
            (void)alx_fail_posix(&err, ALX_UNAVAILABLE, ECONNRESET, "%s closed the connection%s",
                                 conn->name, conn->settled ? "" : " before it sent anything");
            conn_lose(conn, &err);
        } else if (errno == EAGAIN) {
            return;
        } else {
            (void)alx_from_errno(&err, errno, "receiving from %s", conn->name);
            err.code = ALX_UNAVAILABLE;
            conn_lose(conn, &err);
        }
    }
}

void conn_read_on(struct conn *conn)
{
    if (conn->paused) {
        conn_resume_reading(conn);
        conn_read(conn); /* usually there is enough data, so no poll is needed */
    }
}

void conn_io(struct conn *conn, int status, int events)
{
    conn_mark_dirty(conn);
    if (status < 0) { /* POLLERR: read() reports the error; libuv has stopped polling */
        conn->poll_events = 0;
        events = UV_READABLE;
    }
    if (events & UV_WRITABLE) {
        (void)write_output(conn); /* conn_flush() continues */
    }
    if (events & UV_READABLE) {
        conn_read(conn);
    }
}

/* --- Keepalive --- */

/* Make close() discard unsent data. No caller waits for those requests any more, and the peer must
 * not get them when it or the network recovers: another server may have done the work by then. */
static void discard_unsent(struct conn *conn)
{
    struct linger at_once = {.l_onoff = 1};

    (void)setsockopt(conn->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once)); /* cannot fail */
}

static void on_keepalive_timer(struct wheel_timer *timer)
{
    struct conn *conn = container_of(timer, struct conn, timer);
    struct client_loop *cl = conn->loop;
    const struct group_options *group = &cl->client->groups[conn->group];
    uint64_t now_ms = client_loop_now_ms(cl);
    struct alx_error err = {0};

    if (!conn->settled) {
        (void)alx_fail_posix(&err, ALX_UNAVAILABLE, ETIMEDOUT,
                             "%s accepted the connection but sent nothing within %u ms", conn->name,
                             cl->client->dial_timeout_ms);
        conn_lose(conn, &err);
        return;
    }
    if (conn->ping_ms != 0) {
        if (now_ms >= conn->ping_ms + group->keepalive_timeout_ms) {
            (void)alx_fail_posix(&err, ALX_UNAVAILABLE, ETIMEDOUT,
                                 "%s did not answer a keepalive ping within %llu ms", conn->name,
                                 (unsigned long long)group->keepalive_timeout_ms);
            discard_unsent(conn);
            conn_lose(conn, &err);
            return;
        }
        wheel_add(&cl->wheel, timer, conn->ping_ms + group->keepalive_timeout_ms);
        return;
    }
    if (list_empty(&conn->calls)) { /* no pending calls */
        wheel_add(&cl->wheel, timer, now_ms + group->keepalive_ms);
        return;
    }
    if (now_ms < conn->read_ms + group->keepalive_ms) {
        wheel_add(&cl->wheel, timer, conn->read_ms + group->keepalive_ms);
        return;
    }
    conn->ping_ms = now_ms;
    session_ping(conn);
    wheel_add(&cl->wheel, timer, now_ms + group->keepalive_timeout_ms);
}

void conn_settled(struct conn *conn)
{
    const struct group_options *group = &conn->loop->client->groups[conn->group];

    if (conn->settled) {
        return;
    }
    conn->settled = true;
    wheel_remove(&conn->timer);
    if (group->keepalive_ms != 0) {
        wheel_add(&conn->loop->wheel, &conn->timer,
                  client_loop_now_ms(conn->loop) + group->keepalive_ms);
    }
}

/* --- Opening --- */

void conn_opened(struct conn *conn)
{
    struct alx_error err = {0};
    struct endpoint *endpoint = conn->endpoint;

    uv_freeaddrinfo(conn->addresses);
    conn->addresses = NULL;
    conn->next_address = NULL;
    conn->state = CONN_OPEN;
    conn->read_ms = client_loop_now_ms(conn->loop);
    conn->timer.fire = on_keepalive_timer;
    conn->unpause.fire = unpause;
    if (session_open(conn, &err) != ALX_OK) {
        conn_close(conn, &err);
        return;
    }
    conn_mark_dirty(conn);
    list_for_each_safe (node, &endpoint->channels) {
        channel_pump(container_of(node, struct rpc_channel, endpoint_node));
    }
}
