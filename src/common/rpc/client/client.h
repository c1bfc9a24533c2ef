/* gRPC client. An rpc_client owns event loops and their connections. Channels to the same address
 * share a connection; bulk streams are spread over several. A channel authenticates on first use
 * and again after a lost connection.
 *
 * A call ends with UNAVAILABLE if its connection is lost or cannot be established in time. Retrying
 * is up to the caller (the client library uses alluxio.user.rpc.retry.*). */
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
/* Check, without connecting, the settings that a client of the masters needs: security, user name
 * and master addresses. INVALID_ARGUMENT names the bad one. */
ALX_MUST_USE enum alx_code rpc_client_check_conf(const struct conf *conf, struct alx_error *err);
/* Act as @user, overriding alluxio.security.login.username. Call before creating a channel. */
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
    bool caller_driven;   /* offer caller-driven connections: see rpc_channel_take() */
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
    uint32_t timeout_ms;      /* sent as grpc-timeout and enforced locally; RPC_NO_DEADLINE: none */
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
/* Start a call. Any thread, including a loop's own (from inside @done). */
void rpc_channel_call(struct rpc_channel *channel, struct rpc_request *request);
/* Cancel asynchronously. @done is still called, with CANCELLED unless the reply came first. A no-op
 * during or after @done, as long as the struct still exists. */
void rpc_request_cancel(struct rpc_request *request);

/* --- Caller-driven channels ---
 *
 * Waiting for a call on a loop thread costs two extra context switches, each as expensive as the
 * work of a nearby server. A busy channel with that option therefore opens a few extra connections
 * for blocking callers. Each belongs to one thread at a time, which sends and receives on it, using
 * the same code as the channel itself. Each needs a few descriptors. Do not use from a loop's
 * thread. */

/* Take a connection for this thread, for one call at a time, until rpc_channel_give_back(). Returns
 * NULL if none is available; use @channel then. */
struct rpc_channel *rpc_channel_take(struct rpc_channel *channel);
/* Drive the channel until a callback sets *@done, for at most @ms. It makes progress only here. */
void rpc_channel_work(struct rpc_channel *taken, const bool *done, uint32_t ms);
/* Return the connection once its call has completed. */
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
 * If @timeout_ms (RPC_NO_DEADLINE: no limit) expires, a function returns DEADLINE_EXCEEDED with
 * err->posix EAGAIN. Nothing was consumed or sent then, the stream stays usable, and the call may
 * be repeated. Any other error ends the stream and is returned by all later calls. */

/* Open a stream without waiting; the first send or receive reports any failure. @path is copied.
 * @timeout_ms is the deadline of the whole stream. */
ALX_MUST_USE enum alx_code rpc_stream_open(struct rpc_channel *channel, const char *path,
                                           uint32_t timeout_ms, struct rpc_stream **out_stream,
                                           struct alx_error *err);
/* Send a message. Blocks for at most @timeout_ms while the peer's window and a queue of a few MiB
 * are full. */
ALX_MUST_USE enum alx_code rpc_stream_send(struct rpc_stream *stream,
                                           const ProtobufCMessage *message, uint32_t timeout_ms,
                                           struct alx_error *err);
/* The message is @head followed by @tail; both are copied or sent before it returns. */
ALX_MUST_USE enum alx_code rpc_stream_send_parts(struct rpc_stream *stream, struct rpc_bytes head,
                                                 struct rpc_bytes tail, uint32_t timeout_ms,
                                                 struct alx_error *err);
/* Receive the next message, which is valid until the next call on this stream. At the end of the
 * stream, returns its status; if that is OK, out_message->data is NULL. */
ALX_MUST_USE enum alx_code rpc_stream_recv(struct rpc_stream *stream, uint32_t timeout_ms,
                                           struct rpc_bytes *out_message, struct alx_error *err);
/* Bulk receive. The `bytes` field @field of all messages is concatenated into @data, straight from
 * the socket if the peer sends large frames. Other fields are skipped. */
struct rpc_fill {
    uint32_t field;        /* number of the field in the message */
    uint32_t inner_field;  /* 0: @field is the bytes; else their number inside the message @field */
    uint8_t *data;         /* the caller's memory */
    size_t capacity_bytes; /* of @data */
    size_t minimum_bytes;  /* return once this much has arrived; 0 means 1 */
    size_t length_bytes;   /* in and out: bytes filled so far */
    uint64_t rest_bytes;   /* out: bytes of the current field that did not fit */
};
/* Wait until fill->length_bytes >= minimum_bytes, or return OK with less at a clean end of the
 * stream. After DEADLINE_EXCEEDED with posix EAGAIN, length_bytes is what has arrived; call again
 * with the same @fill to continue. A message may span several fills; rpc_stream_recv() in the
 * middle of one fails with FAILED_PRECONDITION. */
ALX_MUST_USE enum alx_code rpc_stream_fill(struct rpc_stream *stream, struct rpc_fill *fill,
                                           uint32_t timeout_ms, struct alx_error *err);
/* No more messages will be sent. */
void rpc_stream_half_close(struct rpc_stream *stream);
/* Cancel the stream if it is unfinished, and free it. Does not wait. NULL is a no-op. */
void rpc_stream_close(struct rpc_stream *stream);

#endif
