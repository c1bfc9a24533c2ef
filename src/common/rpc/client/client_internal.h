/* Internals of the client.
 *
 *   rpc_client -- client_loop (a thread each) -- endpoint (group, address, index)
 *              -- conn (one TCP connection, replaced when lost)
 *   rpc_channel (a user's session: one channel id) -- on one endpoint -- calls -- on one conn
 *
 * Everything here except a stream's locked part belongs to the loop's thread. Other threads send
 * struct rpc_op messages to the loop's inbox. */
#ifndef ALX_RPC_CLIENT_INTERNAL_H
#define ALX_RPC_CLIENT_INTERNAL_H

#include <nghttp2/nghttp2.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <uv.h>

#include "common/base/list.h"
#include "common/base/random.h"
#include "common/net/loop.h"
#include "common/rpc/client/client.h"
#include "common/rpc/client/client_bulk.h"
#include "common/rpc/client/client_response.h"
#include "common/rpc/frame.h"
#include "common/rpc/wheel.h"

#define USER_MAX_BYTES 256u
#define RBUF_BYTES (256u << 10)      /* largest socket read */
#define OUT_BYTES (128u << 10)       /* output buffer for small frames and headers */
#define OUT_PIECES 64u               /* iovecs of one writev() */
#define OUT_PENDING_BYTES (4u << 20) /* taken from streams, not yet written */
#define DRIVEN_HOST_BYTES 64u        /* of an IPv6 address with its scope */
#define OUT_COPY_BYTES (16u << 10)   /* largest frame payload that is copied, not referenced */

/* --- Buffers --- */

/* A receive buffer. Streams hold slices of it. */
struct rbuf {
    _Atomic unsigned refs;
    struct rbuf_pool *pool;
    struct rbuf *next;
    uint8_t data[RBUF_BYTES];
};

/* Free list, since new buffers of this size cost page faults. Any thread. */
struct rbuf_pool {
    pthread_mutex_t lock;
    struct rbuf *free;
    unsigned free_count;
};

struct rbuf *rbuf_get(struct rbuf_pool *pool); /* NULL: no memory */
void rbuf_ref(struct rbuf *buf);
void rbuf_unref(struct rbuf *buf); /* NULL is a no-op */

/* Bytes to send, with their gRPC prefix. Loop's thread after it was queued. */
struct segment {
    struct list_node link;
    unsigned refs;
    size_t length_bytes;
    size_t sent_bytes; /* already put into frames */
    uint8_t data[];
};

/* Allocate a segment for a message of @message_bytes and write its prefix. Returns NULL if out of
 * memory. */
struct segment *segment_new(size_t message_bytes);
void segment_unref(struct segment *segment); /* NULL is a no-op */

/* --- Calls --- */

struct call;
struct client_loop;
struct conn;

struct call_ops {
    /* Receive DATA of the response. @data is in @buf; take a reference to keep it. An error ends
     * the call. The callee credits the stream's window (conn_consume()). */
    enum alx_code (*data)(struct call *call, struct rbuf *buf, const uint8_t *data, size_t bytes,
                          struct alx_error *err);
    /* Return how much can be sent now. *out_last: nothing follows it. */
    size_t (*sendable)(struct call *call, bool *out_last);
    /* Put @bytes of what sendable() counted to the connection's output. */
    void (*emit)(struct call *call, struct conn *conn, size_t bytes);
    /* The memory passed to data() is about to be reused. Only for calls on conn->borrowers. */
    void (*read_done)(struct call *call);
    /* Called exactly once, when the call has ended and left its connection. The result is in
     * call->error. */
    void (*end)(struct call *call);
};

/* One HTTP/2 stream. Embedded in a unary call, a blocking stream or an authentication. */
struct call {
    struct list_node link; /* of channel->waiting, then conn->calls */
    const struct call_ops *ops;
    struct rpc_channel *channel; /* NULL: an authentication whose channel is gone */
    struct conn *conn;           /* NULL: not submitted */
    int32_t stream_id;
    unsigned auth_epoch; /* of the channel when submitted */
    bool is_auth;        /* does not keep its connection open */
    bool ended;
    struct list_node borrower; /* of conn->borrowers: wants read_done() */
    const char *path;
    uint64_t trace; /* of the caller; 0: none */
    uint32_t timeout_ms;
    uint64_t due_ms; /* 0: none */
    struct wheel_timer deadline;
    struct rpc_response response;
    struct alx_error *error; /* of the owner */
};

void call_init(struct call *call, const struct call_ops *ops, struct rpc_channel *channel,
               const char *path, uint32_t timeout_ms, struct alx_error *error);
/* End @call with call->error, which the response or the caller has set. If the server has not ended
 * the stream, it is reset with @h2_error. */
void call_end(struct call *call, uint32_t h2_error);

/* --- Channels --- */

enum auth_state { AUTH_NONE, AUTH_RUNNING, AUTH_DONE };

/* client_driven.c: extra connections, each driven by the thread that waits for a reply on it. */
struct driven_pool {
    _Atomic bool open;            /* the channel is connected and authenticated */
    pid_t process;                /* a forked child must not use the connections */
    pthread_mutex_t lock;         /* protects the fields below */
    unsigned epoch;               /* counts openings */
    char host[DRIVEN_HOST_BYTES]; /* numeric address of the channel's peer */
    struct list_node idle;        /* newest first */
    unsigned count;               /* idle or in use */
    uint64_t second;              /* last second in which a call found no idle connection */
    unsigned calls;               /* such calls in that second */
    bool trimmed;                 /* @trim is or will be armed */
    struct wheel_timer trim;      /* on the channel's loop: closes idle connections */
    struct rpc_op trim_op;        /* arms @trim */
};

void driven_pool_init(struct driven_pool *pool);
/* Open the pool once the channel's connection accepts calls. Loop's thread. */
void driven_pool_open(struct rpc_channel *channel);
/* Close idle connections now, and busy ones after their call. Any thread. */
void driven_pool_close(struct driven_pool *pool);
/* Loop's thread; no call may be running. */
void driven_pool_deinit(struct driven_pool *pool);

struct auth_call;

struct rpc_channel {
    struct rpc_client *client;
    struct endpoint *endpoint; /* referenced */
    bool unauthenticated, caller_driven;
    struct rpc_op close_op;
    bool endpoint_unused; /* set before close_op: this was the last channel on it */
    struct driven_pool driven;
    /* Loop's thread. */
    struct list_node endpoint_node; /* of endpoint->channels, from the first call on */
    struct list_node waiting;       /* calls not yet submitted */
    enum auth_state auth_state;
    unsigned auth_epoch; /* counts authentications */
    struct auth_call *auth;
    char id[UUID_BYTES];
};

/* Create a channel to the same server with its own connection on @cl. @host is numeric. Returns
 * NULL if out of memory. */
struct rpc_channel *channel_new_sibling(const struct rpc_channel *channel, struct client_loop *cl,
                                        const char *host);
/* Queue a new call: submit it, now or when connected and authenticated. */
void channel_start(struct rpc_channel *channel, struct call *call);
/* Submit the waiting calls, or start the connection or authentication that they need. */
void channel_pump(struct rpc_channel *channel);
void channel_fail_waiting(struct rpc_channel *channel, const struct alx_error *err);

/* client_auth.c. Start authenticating on the endpoint's open connection. */
void auth_begin(struct rpc_channel *channel);
/* Forget the channel's authentication. */
enum auth_end {
    AUTH_CLOSE,  /* half-close its stream: the server forgets the channel id */
    AUTH_CANCEL, /* reset it */
    AUTH_LEAVE,  /* calls still use the channel id: keep it until the connection closes */
};
void auth_drop(struct rpc_channel *channel, enum auth_end how);

/* --- Connections --- */

struct endpoint {
    struct list_node node; /* of client_loop->endpoints; changed under client->lock */
    unsigned refs;         /* channels; under client->lock */
    struct client_loop *loop;
    enum rpc_group group;
    unsigned index;
    char *host; /* NULL: unix */
    uint16_t port;
    char *unix_path;
    char *name; /* "host:port" or the path, for messages and :authority */
    /* Loop's thread. */
    struct conn *conn; /* for new calls; NULL: dial */
    struct list_node channels;
};

enum conn_state {
    CONN_RESOLVING, /* name look-up runs */
    CONN_CONNECTING,
    CONN_OPEN,
    CONN_DRAINING, /* takes no new calls: GOAWAY, or its endpoint is gone */
    CONN_CLOSED,   /* freed by the lookup's callback */
};

struct out_piece {
    const uint8_t *data;
    size_t bytes;
    struct segment *segment; /* referenced; NULL: lies in out_buf */
};

/* The poll handle, allocated separately because closing it is asynchronous. */
struct conn_poll {
    uv_poll_t handle;
    struct conn *conn; /* NULL: closing */
};

struct conn {
    struct list_node node; /* of client_loop->conns */
    struct list_node dirty;
    struct client_loop *loop;
    struct endpoint *endpoint; /* NULL: draining */
    char *name;                /* of the peer, for messages */
    enum rpc_group group;
    enum conn_state state;
    /* Dialling. */
    uv_getaddrinfo_t resolve;
    bool resolving; /* the callback will come */
    struct addrinfo *addresses, *next_address;
    struct alx_error dial_error; /* of the last address tried */
    /* Open. */
    int fd;
    struct conn_poll *poll;
    int poll_events;
    bool paused; /* not reading: its one stream's reader is behind */
    struct wheel_timer timer;
    struct wheel_timer unpause;
    nghttp2_session *session;
    struct list_node calls;
    unsigned call_count; /* authentications not counted */
    struct list_node borrowers;
    bool settled; /* the server's SETTINGS have arrived */
    bool lost;    /* close after nghttp2's callbacks return; @loss is the reason */
    struct alx_error loss;
    uint64_t read_ms; /* when data was last received */
    uint64_t ping_ms; /* 0: no ping outstanding */
    /* The DATA frame being read. */
    int32_t frame_stream; /* 0: none, or padded */
    size_t frame_left;
    size_t frame_last_bytes;  /* length of the last DATA frame begun */
    char complaint[128];      /* nghttp2's last error message */
    struct rbuf *feeding;     /* what nghttp2 is fed from; NULL: a reader's memory */
    uint32_t timeout_text_ms; /* of the last request, and its text */
    bool trace_named;         /* RPC_REQUEST_HEADER was sent before */
    char timeout_text[RPC_TIMEOUT_TEXT_BYTES];
    /* Output. */
    struct out_piece pieces[OUT_PIECES];
    unsigned piece_first, piece_count;
    size_t pending_bytes;
    size_t out_used;
    uint8_t out_buf[OUT_BYTES];
};

/* client_dial.c. Start connecting. The endpoint's channels are notified of the result. */
void conn_dial(struct endpoint *endpoint);
/* Stop dialling; false: the look-up's callback is still to come and will free @conn. */
bool conn_dial_stop(struct conn *conn);
void conn_poll_set(struct conn *conn, int events);
/* The socket is connected. */
void conn_opened(struct conn *conn);
/* Events of an open connection. */
void conn_io(struct conn *conn, int status, int events);
/* Schedule a flush at the end of the turn. */
void conn_mark_dirty(struct conn *conn);
void conn_flush(struct conn *conn);
/* End every call with @err, then close and free. In nghttp2 callbacks use conn_lose() instead. */
void conn_close(struct conn *conn, const struct alx_error *err);
void conn_lose(struct conn *conn, const struct alx_error *err);
/* Take no new calls; close when the running ones are over. */
void conn_drain(struct conn *conn);
/* Handle the server's SETTINGS. */
void conn_settled(struct conn *conn);
/* Credit @bytes to the stream's window. */
void conn_consume(struct conn *conn, int32_t stream_id, size_t bytes);
/* Output of call_ops.emit: copied, or referenced until written. */
void conn_out_copy(struct conn *conn, const void *data, size_t bytes);
void conn_out_segment(struct conn *conn, struct segment *segment, size_t offset, size_t bytes);
void conn_resume_reading(struct conn *conn);
/* Return true if the last DATA frame was large enough to be read in place. */
bool conn_frames_large(const struct conn *conn);
/* As conn_resume_reading(), and read at once what the socket holds. Not from a callback of
 * nghttp2. */
void conn_read_on(struct conn *conn);

/* client_session.c: nghttp2. */
enum alx_code session_open(struct conn *conn, struct alx_error *err);
/* Feed received bytes. */
void session_feed(struct conn *conn, struct rbuf *buf, const uint8_t *data, size_t bytes);
/* Fill the connection's output; false when the session failed (conn_lose() was called). */
bool session_fill_output(struct conn *conn);
/* Build the request headers, omitting NULL values. Returns their number. All strings are
 * borrowed. */
#define REQUEST_FIELDS_MAX 10u
size_t session_fields(const struct endpoint *endpoint, const char *path, const char *channel_id,
                      const char *timeout, nghttp2_nv out[REQUEST_FIELDS_MAX]);
/* Sets call->stream_id and puts the call on the connection. */
enum alx_code session_submit(struct conn *conn, struct call *call, struct alx_error *err);
/* Return true if stream ids are running out and a new connection is needed. */
bool session_exhausted(const struct conn *conn);
void session_reset_call(struct call *call, uint32_t h2_error);
void session_resume_call(struct call *call);
void session_ping(struct conn *conn);
void session_goodbye(struct conn *conn);

/* --- Streams (client_stream.c): the interface for the connection's read path --- */

/* Begin a direct read of at most *out_bytes to *out_data. On success the stream stays locked until
 * stream_direct_end(). Returns false, unlocked, if no direct read is possible. */
bool stream_direct_begin(struct call *call, uint8_t **out_data, size_t *out_bytes);
void stream_direct_end(struct call *call);
/* Return true if the reader is waiting in rpc_stream_fill(). */
bool stream_fill_waits(struct call *call);
/* Return true if the rpc_stream_fill() reader is behind, so that reading on would cost a copy. */
bool stream_is_behind(struct call *call);
bool call_is_stream(const struct call *call);

/* --- The client --- */

struct client_loop {
    struct rpc_client *client;
    bool driven; /* by its callers: client_driven.c */
    struct loop *loop;
    struct loop_task wake; /* drains the inbox */
    bool in_turn;          /* the inbox is drained at the end of the turn anyway */
    struct list_node conns;
    struct list_node endpoints; /* under client->lock */
    struct list_node dirty;
    struct list_node free_unary; /* free list of calls */
    unsigned free_unary_count;
    struct wheel wheel;
    uv_timer_t timer;
    uint64_t timer_due_ms; /* UINT64_MAX: not set */
    struct rbuf *rbuf;     /* for the next read; referenced */
    struct rpc_op shutdown;
    /* Written by other threads: on a cache line of their own. */
    _Alignas(64) _Atomic(struct rpc_op *) inbox; /* newest first */
    _Atomic bool wake_posted;
};

/* From the configuration, by group. */
struct group_options {
    unsigned connections_max;
    uint32_t window_bytes;
    size_t message_max_bytes;
    uint64_t keepalive_ms; /* 0: never */
    uint64_t keepalive_timeout_ms;
};

struct rpc_client {
    struct client_loop *loops;
    unsigned loop_count;
    struct group_options groups[2]; /* by enum rpc_group */
    uint32_t dial_timeout_ms;
    uint32_t auth_timeout_ms;
    bool authenticate;
    char user[USER_MAX_BYTES];
    struct rbuf_pool rbufs;
    pthread_mutex_t lock; /* protects the endpoints */
    unsigned next_index[2];
    unsigned next_loop;
};

/* @cl is zeroed. @driven: see loop_new_driven(). */
enum alx_code client_loop_open(struct rpc_client *client, struct client_loop *cl, bool driven,
                               struct alx_error *err);
/* All its channels must be closed. */
void client_loop_close(struct client_loop *cl);
uint64_t client_loop_now_ms(struct client_loop *cl);
/* Any thread. */
void client_loop_send(struct client_loop *cl, struct rpc_op *op);
/* Every callback of libuv does its work between these two. */
void client_loop_begin_turn(struct client_loop *cl);
void client_loop_end_turn(struct client_loop *cl);

#endif
