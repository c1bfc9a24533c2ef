/* Blocking streams, shared between the user's thread and the loop's. A mutex protects the received
 * data (client_inflow.h), the segments to send, and a few flags.
 *
 * The user notifies the loop with a single op, "kick", which is in the inbox at most once and means
 * "recheck everything". It also returns flow control credit, in steps of a quarter window. The
 * sender blocks once SEND_QUEUE_BYTES are queued. */
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/cond.h"
#include "common/base/trace.h"
#include "common/rpc/client/client_inflow.h"
#include "common/rpc/client/client_internal.h"

#define SEND_QUEUE_BYTES (4u << 20)

struct rpc_stream {
    struct call call; /* loop only, except for constant fields */
    struct client_loop *loop;
    char *path;
    size_t window_bytes;
    struct rpc_op kick;
    /* Loop only. */
    bool started;
    bool direct_locked; /* between stream_direct_begin() and _end() */
    struct list_node sending;
    bool sending_last;
    /* Shared, under @lock. */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool kicked;             /* the op is in the inbox */
    bool closed;             /* by the user */
    bool ended;              /* @status is final */
    struct alx_error status; /* loop only until @ended */
    struct inflow in;
    bool paused; /* the loop stopped reading for us */
    struct list_node outbox;
    size_t queued_bytes; /* in @outbox and @sending */
    bool half_closed;
    bool send_waits;
    bool signal_due; /* the loop signals after it unlocks */
};

static struct rpc_stream *stream_of(struct call *call)
{
    return container_of(call, struct rpc_stream, call);
}

static void lock_stream(struct rpc_stream *stream)
{
    (void)pthread_mutex_lock(&stream->lock); /* cannot fail */
}

static void unlock_stream(struct rpc_stream *stream)
{
    (void)pthread_mutex_unlock(&stream->lock);
}

/* Unlock on the loop, then signal: a user woken under the lock would block on it immediately. The
 * stream stays valid because only the loop frees it. */
static void unlock_and_signal(struct rpc_stream *stream)
{
    bool due = stream->signal_due;

    stream->signal_due = false;
    unlock_stream(stream);
    if (due) {
        (void)pthread_cond_signal(&stream->changed);
    }
}

static void loop_lock(struct rpc_stream *stream)
{
    if (!stream->direct_locked) {
        lock_stream(stream);
    }
}

static void loop_unlock(struct rpc_stream *stream)
{
    if (!stream->direct_locked) {
        unlock_and_signal(stream);
    }
}

static void free_segments(struct list_node *segments)
{
    struct list_node *node;

    while ((node = list_pop_front(segments)) != NULL) {
        segment_unref(container_of(node, struct segment, link));
    }
}

/* --- The loop's side: receiving --- */

static enum alx_code stream_data(struct call *call, struct rbuf *buf, const uint8_t *data,
                                 size_t bytes, struct alx_error *err)
{
    struct rpc_stream *stream = stream_of(call);
    enum alx_code code;
    size_t credit;

    loop_lock(stream);
    code = inflow_add(&stream->in, buf, (struct rpc_bytes){data, bytes},
                      conn_frames_large(call->conn), err);
    credit = inflow_take_credit(&stream->in);
    stream->signal_due = stream->signal_due || inflow_is_enough(&stream->in);
    loop_unlock(stream);
    if (code != ALX_OK) {
        return alx_wrap(err, "%s at %s", call->path, call->conn->name);
    }
    conn_consume(call->conn, call->stream_id, credit);
    return ALX_OK;
}

bool stream_direct_begin(struct call *call, uint8_t **out_data, size_t *out_bytes)
{
    struct rpc_stream *stream = stream_of(call);

    lock_stream(stream);
    *out_bytes = inflow_direct_bytes(&stream->in, out_data);
    if (*out_bytes == 0) {
        unlock_stream(stream);
        return false;
    }
    stream->direct_locked = true;
    return true;
}

void stream_direct_end(struct call *call)
{
    struct rpc_stream *stream = stream_of(call);

    stream->direct_locked = false;
    unlock_and_signal(stream);
}

bool stream_fill_waits(struct call *call)
{
    struct rpc_stream *stream = stream_of(call);
    bool waits;

    lock_stream(stream);
    waits = inflow_waits_direct(&stream->in);
    unlock_stream(stream);
    return waits;
}

bool stream_is_behind(struct call *call)
{
    struct rpc_stream *stream = stream_of(call);
    bool behind;

    lock_stream(stream);
    behind = inflow_is_behind(&stream->in);
    stream->paused = behind;
    unlock_stream(stream);
    return behind;
}

/* --- The loop's side: sending --- */

static size_t stream_sendable(struct call *call, bool *out_last)
{
    struct rpc_stream *stream = stream_of(call);
    size_t bytes = 0;

    /* One large segment that is referenced, or small ones that are copied together. */
    list_for_each (node, &stream->sending) {
        const struct segment *segment = container_of(node, struct segment, link);
        size_t left = segment->length_bytes - segment->sent_bytes;

        if (bytes + left > OUT_COPY_BYTES) {
            if (bytes > 0) {
                *out_last = false;
                return bytes;
            }
            *out_last = stream->sending_last && node->next == &stream->sending;
            return left;
        }
        bytes += left;
    }
    *out_last = stream->sending_last;
    return bytes;
}

static void stream_emit(struct call *call, struct conn *conn, size_t bytes)
{
    struct rpc_stream *stream = stream_of(call);
    bool large = bytes > OUT_COPY_BYTES;

    loop_lock(stream);
    stream->queued_bytes -= bytes;
    stream->signal_due = stream->signal_due || stream->send_waits;
    loop_unlock(stream);
    while (bytes > 0) {
        struct segment *segment = container_of(stream->sending.next, struct segment, link);
        size_t left = segment->length_bytes - segment->sent_bytes;
        size_t take = left < bytes ? left : bytes;

        if (large) {
            conn_out_segment(conn, segment, segment->sent_bytes, take);
        } else {
            conn_out_copy(conn, segment->data + segment->sent_bytes, take);
        }
        segment->sent_bytes += take;
        bytes -= take;
        if (take == left) {
            list_remove(&segment->link);
            segment_unref(segment);
        }
    }
}

static void stream_end(struct call *call)
{
    struct rpc_stream *stream = stream_of(call);

    loop_lock(stream);
    stream->ended = true;
    stream->queued_bytes = 0;
    free_segments(&stream->outbox);
    stream->signal_due = true;
    loop_unlock(stream);
    free_segments(&stream->sending);
}

static const struct call_ops stream_ops = {
    .data = stream_data,
    .sendable = stream_sendable,
    .emit = stream_emit,
    .end = stream_end,
};

bool call_is_stream(const struct call *call)
{
    return call->ops == &stream_ops;
}

/* --- The loop's side: handling kicks --- */

static void stream_free(struct rpc_stream *stream)
{
    inflow_deinit(&stream->in);
    free_segments(&stream->outbox);
    free_segments(&stream->sending);
    (void)pthread_cond_destroy(&stream->changed); /* no waiters are left */
    (void)pthread_mutex_destroy(&stream->lock);
    free(stream->path);
    free(stream);
}

static void kick_run(struct rpc_op *op)
{
    struct rpc_stream *stream = container_of(op, struct rpc_stream, kick);
    struct call *call = &stream->call;
    size_t credit;
    bool closed;
    bool resume;

    lock_stream(stream);
    stream->kicked = false;
    closed = stream->closed;
    resume = stream->in.waits;
    list_splice_back(&stream->sending, &stream->outbox);
    stream->sending_last = stream->half_closed;
    credit = inflow_take_credit(&stream->in);
    unlock_stream(stream);
    if (closed) {
        if (stream->started && !call->ended) {
            (void)alx_fail(&stream->status, ALX_CANCELLED, "closed by the caller");
            call_end(call, NGHTTP2_CANCEL);
        }
        stream_free(stream);
        return;
    }
    if (!stream->started) {
        stream->started = true;
        channel_start(call->channel, call);
    }
    if (call->ended || call->conn == NULL) {
        return;
    }
    conn_consume(call->conn, call->stream_id, credit);
    if (stream->sending_last || !list_empty(&stream->sending)) {
        session_resume_call(call);
    }
    if (resume) {
        conn_read_on(call->conn);
    }
}

/* --- The user's side --- */

/* Unlock on the user's thread. If @kick, notify the loop, which may then free the stream. */
static void unlock_and_kick(struct rpc_stream *stream, bool kick)
{
    bool send = kick && !stream->kicked;

    stream->kicked = stream->kicked || kick;
    unlock_stream(stream);
    if (send) {
        client_loop_send(stream->loop, &stream->kick);
    }
}

static uint64_t deadline_of(uint32_t timeout_ms)
{
    return timeout_ms == RPC_NO_DEADLINE ? UINT64_MAX : cond_deadline_ns(timeout_ms);
}

static enum alx_code timed_out(struct rpc_stream *stream, uint32_t timeout_ms, const char *what,
                               struct alx_error *err)
{
    return alx_fail_posix(err, ALX_DEADLINE_EXCEEDED, EAGAIN, "%s: %s within %u ms", stream->path,
                          what, timeout_ms);
}

static enum alx_code end_status(const struct rpc_stream *stream, struct alx_error *err)
{
    if (err != NULL) {
        *err = stream->status;
    }
    return stream->status.code;
}

enum alx_code rpc_stream_open(struct rpc_channel *channel, const char *path, uint32_t timeout_ms,
                              struct rpc_stream **out_stream, struct alx_error *err)
{
    struct rpc_stream *stream = calloc(1, sizeof(*stream));
    const struct group_options *group = &channel->client->groups[channel->endpoint->group];

    if (stream != NULL) {
        stream->path = strdup(path);
    }
    if (stream == NULL || stream->path == NULL) {
        free(stream);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s: no memory for a stream", path);
    }
    (void)pthread_mutex_init(&stream->lock, NULL); /* neither can fail on Linux */
    (void)pthread_cond_init(&stream->changed, NULL);
    call_init(&stream->call, &stream_ops, channel, stream->path, timeout_ms, &stream->status);
    stream->call.trace = trace_request();
    stream->loop = channel->endpoint->loop;
    stream->window_bytes = group->window_bytes;
    stream->kick.run = kick_run;
    inflow_init(&stream->in, group->message_max_bytes);
    list_init(&stream->sending);
    list_init(&stream->outbox);
    stream->kicked = true;
    client_loop_send(stream->loop, &stream->kick);
    *out_stream = stream;
    return ALX_OK;
}

/* Wait until the send queue has space for @bytes. */
static enum alx_code wait_send(struct rpc_stream *stream, size_t bytes, uint32_t timeout_ms,
                               struct alx_error *err)
{
    uint64_t deadline_ns = deadline_of(timeout_ms);
    enum alx_code code = ALX_OK;
    bool waiting = true;

    lock_stream(stream);
    while (!stream->ended && waiting && stream->queued_bytes > 0 &&
           stream->queued_bytes + bytes > SEND_QUEUE_BYTES) {
        stream->send_waits = true;
        waiting = cond_wait_until(&stream->changed, &stream->lock, deadline_ns);
        stream->send_waits = false;
    }
    if (stream->ended) {
        code = end_status(stream, err);
        if (code == ALX_OK) {
            code = alx_fail(err, ALX_FAILED_PRECONDITION,
                            "%s: the server has ended the stream already", stream->path);
        }
    } else if (!waiting) {
        code = timed_out(stream, timeout_ms, "the server accepted no data", err);
    }
    unlock_stream(stream);
    return code;
}

/* Wait for queue space, and allocate a segment for a message of @bytes. */
static enum alx_code begin_message(struct rpc_stream *stream, size_t bytes, uint32_t timeout_ms,
                                   struct segment **out_segment, struct alx_error *err)
{
    enum alx_code code = wait_send(stream, bytes, timeout_ms, err);

    if (code != ALX_OK) {
        return code;
    }
    *out_segment = segment_new(bytes);
    return *out_segment != NULL
               ? ALX_OK
               : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s: no memory for a message of %zu bytes",
                          stream->path, bytes);
}

/* Takes ownership of @segment. */
static void queue_segment(struct rpc_stream *stream, struct segment *segment)
{
    bool open;

    lock_stream(stream);
    ALX_ASSERT(!stream->half_closed);
    open = !stream->ended;
    if (open) {
        list_push_back(&stream->outbox, &segment->link);
        stream->queued_bytes += segment->length_bytes;
    } else {
        segment_unref(segment); /* the next call reports the end */
    }
    unlock_and_kick(stream, open);
}

enum alx_code rpc_stream_send(struct rpc_stream *stream, const ProtobufCMessage *message,
                              uint32_t timeout_ms, struct alx_error *err)
{
    struct segment *segment;
    enum alx_code code = begin_message(stream, protobuf_c_message_get_packed_size(message),
                                       timeout_ms, &segment, err);

    if (code == ALX_OK) {
        /* size is known */
        (void)protobuf_c_message_pack(message, segment->data + RPC_PREFIX_BYTES);
        queue_segment(stream, segment);
    }
    return code;
}

enum alx_code rpc_stream_send_parts(struct rpc_stream *stream, struct rpc_bytes head,
                                    struct rpc_bytes tail, uint32_t timeout_ms,
                                    struct alx_error *err)
{
    struct segment *segment;
    enum alx_code code =
        begin_message(stream, head.length_bytes + tail.length_bytes, timeout_ms, &segment, err);

    if (code == ALX_OK) {
        uint8_t *to = segment->data + RPC_PREFIX_BYTES;

        if (head.length_bytes > 0) {
            memcpy(to, head.data, head.length_bytes);
        }
        if (tail.length_bytes > 0) {
            memcpy(to + head.length_bytes, tail.data, tail.length_bytes);
        }
        queue_segment(stream, segment);
    }
    return code;
}

void rpc_stream_half_close(struct rpc_stream *stream)
{
    lock_stream(stream);
    stream->half_closed = true;
    unlock_and_kick(stream, true);
}

/* --- The user's side: receiving --- */

/* Return true if enough credit has accumulated to notify the loop. Caller locks. */
static bool credit_is_due(const struct rpc_stream *stream)
{
    return inflow_creditable(&stream->in) >= stream->window_bytes / 4;
}

/* Wait for enough data or the end of the stream, temporarily releasing the lock. Returns false on
 * timeout. */
static bool wait_received(struct rpc_stream *stream, uint64_t deadline_ns)
{
    bool waiting = true;
    bool kick;

    inflow_set_waiting(&stream->in, true);
    kick = stream->paused || credit_is_due(stream);
    stream->paused = false;
    if (kick) {
        unlock_and_kick(stream, true);
        lock_stream(stream);
    }
    while (waiting && !stream->ended && !inflow_is_enough(&stream->in)) {
        waiting = cond_wait_until(&stream->changed, &stream->lock, deadline_ns);
    }
    inflow_set_waiting(&stream->in, false);
    return waiting;
}

/* Receive what was requested from stream->in, or less at the end of the stream. Caller locks. */
static enum alx_code receive(struct rpc_stream *stream, uint32_t timeout_ms, struct alx_error *err)
{
    uint64_t deadline_ns = deadline_of(timeout_ms);
    bool waiting = true;

    for (;;) {
        bool done;

        if (inflow_take(&stream->in, &stream->lock, &done, err) != ALX_OK) {
            return alx_wrap(err, "%s", stream->path);
        }
        if (done) {
            return ALX_OK;
        }
        if (stream->ended) {
            return stream->status.code != ALX_OK || inflow_is_whole(&stream->in)
                       ? end_status(stream, err)
                       : alx_fail(err, ALX_INTERNAL, "%s: the stream ended within a message",
                                  stream->path);
        }
        if (!waiting) {
            return timed_out(stream, timeout_ms, "not enough data arrived", err);
        }
        waiting = wait_received(stream, deadline_ns);
    }
}

enum alx_code rpc_stream_recv(struct rpc_stream *stream, uint32_t timeout_ms,
                              struct rpc_bytes *out_message, struct alx_error *err)
{
    struct alx_error local;
    enum alx_code code;

    err = err == NULL ? &local : err;
    lock_stream(stream);
    code = inflow_ask_message(&stream->in, err);
    code = code == ALX_OK ? receive(stream, timeout_ms, err) : alx_wrap(err, "%s", stream->path);
    if (code == ALX_OK) {
        *out_message = stream->in.message;
    }
    unlock_and_kick(stream, credit_is_due(stream));
    return code;
}

enum alx_code rpc_stream_fill(struct rpc_stream *stream, struct rpc_fill *fill, uint32_t timeout_ms,
                              struct alx_error *err)
{
    const struct bulk_sink sink = {.field = fill->field,
                                   .inner_field = fill->inner_field,
                                   .data = fill->data,
                                   .capacity_bytes = fill->capacity_bytes,
                                   .length_bytes = fill->length_bytes};
    struct alx_error local;
    enum alx_code code;

    ALX_ASSERT(fill->length_bytes <= fill->capacity_bytes);
    ALX_ASSERT(fill->minimum_bytes <= fill->capacity_bytes);
    lock_stream(stream);
    inflow_ask_bytes(&stream->in, &sink, fill->minimum_bytes == 0 ? 1 : fill->minimum_bytes);
    code = receive(stream, timeout_ms, err == NULL ? &local : err);
    fill->length_bytes = stream->in.sink.length_bytes;
    fill->rest_bytes = bulk_rest_bytes(&stream->in.bulk);
    unlock_and_kick(stream, credit_is_due(stream));
    return code;
}

void rpc_stream_close(struct rpc_stream *stream)
{
    if (stream != NULL) {
        lock_stream(stream);
        stream->closed = true;
        unlock_and_kick(stream, true);
    }
}
