/* gRPC client. An rpc_client owns loops and the connections on them, shared by all channels to the
 * same address (streams of bulk data spread over several). A channel authenticates by itself when
 * first used and again when its connection was lost.
 *
 * A call whose connection is lost, or cannot be made in time, ends with UNAVAILABLE; retrying is
 * the caller's decision (the client library's, by alluxio.user.rpc.retry.*). */
#ifndef ALX_RPC_CLIENT_H
#define ALX_RPC_CLIENT_H

#include "common/conf/conf.h"
#include "common/rpc/rpc.h"

struct rpc_client;
struct rpc_channel;
struct rpc_stream;

/* Reads alluxio.security.*, alluxio.user.network.*, alluxio.network.connection.*.
 * @loops 0: one. @conf is borrowed. */
ALX_MUST_USE enum alx_code rpc_client_new(const struct conf *conf, unsigned loops,
                                          struct rpc_client **out_client, struct alx_error *err);
/* Checks, without connecting, the settings that a client of the masters needs: security settings,
 * user name and masters' addresses. INVALID_ARGUMENT names the one that is wrong. */
ALX_MUST_USE enum alx_code rpc_client_check_conf(const struct conf *conf, struct alx_error *err);
/* Act as @user, whatever alluxio.security.login.username says. Call it before the first channel. */
void rpc_client_set_user(struct rpc_client *client, const char *user);
const char *rpc_client_user(const struct rpc_client *client);
/* All channels must be closed. NULL is a no-op. */
void rpc_client_free(struct rpc_client *client);

enum rpc_group {
    RPC_GROUP_RPC,       /* unary calls: one connection per address */
    RPC_GROUP_STREAMING, /* bulk data: a connection of its own per channel */
};

struct rpc_channel_options {
    struct rpc_address address; /* copied */
    enum rpc_group group;
    bool unauthenticated; /* only methods that are open to all */
    bool lends;           /* a few connections more to callers that wait: see rpc_channel_take() */
};

/* Does not connect. */
ALX_MUST_USE enum alx_code rpc_channel_new(struct rpc_client *client,
                                           const struct rpc_channel_options *options,
                                           struct rpc_channel **out_channel, struct alx_error *err);
/* No call may be running. NULL is a no-op. */
void rpc_channel_close(struct rpc_channel *channel);

/* --- Unary, asynchronous. Any thread. --- */

/* Private to the client: a message to the loop. */
struct rpc_op {
    struct rpc_op *next;
    void (*run)(struct rpc_op *op);
};

/* Embedded in the caller's struct; belongs to the client from rpc_channel_call() until @done. */
struct rpc_request {
    /* Set by the caller. */
    const char *path;
    struct rpc_bytes message; /* borrowed until @done */
    uint32_t timeout_ms;      /* sent as grpc-timeout, kept here too; RPC_NO_DEADLINE: none */
    /* Exactly once, on a loop of the client, never from inside rpc_channel_call(). */
    void (*done)(struct rpc_request *request);
    /* Valid in @done. */
    struct rpc_bytes reply; /* borrowed for @done; empty on an error */
    struct alx_error error; /* code ALX_OK on success */
    /* Private to the client. */
    struct rpc_channel *channel;
    void *internal;
    struct rpc_op start, cancel;
    _Atomic unsigned state;
    uint64_t trace; /* trace_request() of the caller */
};
/* Any thread, a loop's own too (from inside a @done). */
void rpc_channel_call(struct rpc_channel *channel, struct rpc_request *request);
/* Asks only: @done still comes, with CANCELLED unless the answer was there before. A no-op when
 * @done runs or has run: only the struct must still be there. */
void rpc_request_cancel(struct rpc_request *request);

/* --- Channels that their callers work ---
 *
 * To wait for a call of a loop costs two changes of threads more, each as much as a near server's work. So a
 * channel in steady use that lends gets a few connections beside the loop's, for callers that wait anyway: each
 * belongs to one thread at a time, which sends and receives on it. Everything else is as on the channel itself, by
 * the same code. Each takes a handful of descriptors. Not from a loop's thread. */

/* One for this thread until rpc_channel_give_back(), and for one call at a time. NULL: none is to be had, use
 * @channel. */
struct rpc_channel *rpc_channel_take(struct rpc_channel *channel);
/* Work until a callback has set *@done, and at most @ms. Nothing happens on the channel but here. */
void rpc_channel_work(struct rpc_channel *taken, const bool *done, uint32_t ms);
/* Its call is over. */
void rpc_channel_give_back(struct rpc_channel *taken);

/* --- Unary, blocking. Not from a loop's thread. --- */

/* The reply is unpacked into @arena. A reply that does not parse is INTERNAL. */
ALX_MUST_USE enum alx_code rpc_channel_unary(struct rpc_channel *channel, const char *path,
                                             const ProtobufCMessage *message, uint32_t timeout_ms,
                                             const ProtobufCMessageDescriptor *reply_type,
                                             struct arena *arena, ProtobufCMessage **out_reply,
                                             struct alx_error *err);

/* --- Streams, blocking; one thread at a time. ---
 *
 * Where a function takes @timeout_ms (RPC_NO_DEADLINE: wait as long as the stream lives) and the
 * time passes, it returns DEADLINE_EXCEEDED with err->posix EAGAIN; the stream goes on and the call
 * may be repeated: nothing was taken from the stream, nothing of the message was sent. Every other
 * error is the end of the stream, and each call that follows returns it again. */

/* Does not wait: what goes wrong is told by the first send or receive. @path is copied.
 * @timeout_ms is the deadline of the whole stream. */
ALX_MUST_USE enum alx_code rpc_stream_open(struct rpc_channel *channel, const char *path,
                                           uint32_t timeout_ms, struct rpc_stream **out_stream,
                                           struct alx_error *err);
/* Waits while the peer's window and a queue of some MiB are full, at most @timeout_ms. */
ALX_MUST_USE enum alx_code rpc_stream_send(struct rpc_stream *stream,
                                           const ProtobufCMessage *message, uint32_t timeout_ms,
                                           struct alx_error *err);
/* The message is @head followed by @tail; both are copied or sent before it returns. */
ALX_MUST_USE enum alx_code rpc_stream_send_parts(struct rpc_stream *stream, struct rpc_bytes head,
                                                 struct rpc_bytes tail, uint32_t timeout_ms,
                                                 struct alx_error *err);
/* The next message, borrowed until the next call on this stream. At the end of the stream with OK
 * out_message->data is NULL and OK is returned; with an error status that status is returned. */
ALX_MUST_USE enum alx_code rpc_stream_recv(struct rpc_stream *stream, uint32_t timeout_ms,
                                           struct rpc_bytes *out_message, struct alx_error *err);
/* Receiving bulk data: the `bytes` field @field of the stream's messages, all messages laid end to
 * end, goes straight to @data (from the socket, without a copy between, when the peer sends large
 * frames). Other fields are skipped. */
struct rpc_fill {
    uint32_t field;        /* number of the field in the message */
    uint32_t inner_field;  /* 0: that field is the bytes; else it is a message which holds them */
    uint8_t *data;         /* the caller's memory */
    size_t capacity_bytes; /* of it */
    size_t minimum_bytes;  /* return when so many are there; 0 stands for 1 */
    size_t length_bytes;   /* out, and in: filling goes on behind it */
    uint64_t rest_bytes;   /* out: of the field at hand, which no longer fit */
};
/* Waits until fill->length_bytes >= minimum_bytes. At the end of the stream with OK it returns OK
 * with fewer. After DEADLINE_EXCEEDED with posix EAGAIN length_bytes tells what has come; call
 * again with the same @fill to go on. One message may be spread over several fills; do not call
 * rpc_stream_recv() in the midst of one (FAILED_PRECONDITION). */
ALX_MUST_USE enum alx_code rpc_stream_fill(struct rpc_stream *stream, struct rpc_fill *fill,
                                           uint32_t timeout_ms, struct alx_error *err);
/* No more messages will be sent. */
void rpc_stream_half_close(struct rpc_stream *stream);
/* Cancels what is not finished; frees. Does not wait. NULL is a no-op. */
void rpc_stream_close(struct rpc_stream *stream);

#endif
