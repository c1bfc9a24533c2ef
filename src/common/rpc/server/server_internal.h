/* Internals of the server.
 *
 *   server.c             server, method table, metrics, rejecting calls, shutdown
 *   server_listen.c      listening sockets, assigning connections to loops
 *   server_loop.c        per-loop work: flushing, keepalive sweeps, deadlines
 *   server_connection.c  one connection: socket, nghttp2 session, its callbacks
 *   server_request.c     a request's headers and DATA, up to its handler
 *   server_call.c        struct rpc_call on its loop: lifecycle and response
 *   server_handler.c     the rpc_call_*() functions, from any thread
 *   server_wire.c        output queue of bytes, memory and file ranges
 *
 * Only a loop's own thread touches its connections and calls. Other threads send a struct server_op
 * to the call's inbox. */
#ifndef ALX_RPC_SERVER_INTERNAL_H
#define ALX_RPC_SERVER_INTERNAL_H

#include <nghttp2/nghttp2.h>
#include <pthread.h>
#include <stdatomic.h>
#include <uv.h>

#include "common/base/arena.h"
#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/trace.h"
#include "common/metrics/metrics.h"
#include "common/net/loop.h"
#include "common/rpc/frame.h"
#include "common/rpc/server/auth_internal.h"
#include "common/rpc/server/server.h"
#include "common/rpc/server/server_wire.h"
#include "common/rpc/wheel.h"

#define SERVER_READ_BYTES (256u << 10)    /* largest socket read */
#define SERVER_FRAME_IN_BYTES (1u << 20)  /* SETTINGS_MAX_FRAME_SIZE: DATA is never gathered */
#define SERVER_FRAME_OUT_BYTES (1u << 20) /* largest DATA frame sent, if the peer allows it */
#define SERVER_LOW_MARK_BYTES (1u << 20)  /* on_writable() when the queue falls under it */
#define SERVER_INLINE_BYTES 256u          /* replies up to this need no allocation */
#define SERVER_LOOPS_MAX 256u
#define SERVER_PEER_BYTES 56u

struct server_method {
    const struct rpc_method *method;
    void *service;
    struct metric *time; /* part of server_metrics.time */
    /* Created on the first failure. */
    struct metric *_Atomic failures;
};

struct server_metrics {
    struct metric *calls, *time, *connections, *refused;
    struct metric *received_bytes, *sent_bytes;
    struct metric *errors[ALX_UNAUTHENTICATED + 1]; /* by code; OK is not counted */
};

/* --- Loops --- */

struct server_loop {
    struct rpc_server *server;
    struct loop *loop;
    unsigned index;
    _Atomic unsigned connection_count; /* read by acceptors */
    unsigned call_count;
    unsigned alive_count; /* connections in memory, closed ones with calls included */
    struct list_node connections;
    struct list_node dirty;      /* connections with something to send */
    struct list_node events;     /* calls whose on_writable() or on_cancel() is due */
    struct list_node free_calls; /* ready for the next request, with their buffers */
    unsigned free_call_count;
    uint8_t *read_buffer;
    struct server_wire wire;
    uint64_t now_ns;         /* of the last burst of reading */
    uint64_t calls_counted;  /* not yet added to the metric */
    uint64_t received_bytes; /* likewise */
    uint64_t sent_bytes;
    struct wheel wheel;
    uint64_t armed_ms; /* when deadline_timer fires; UINT64_MAX: never */
    bool stopping;     /* no new calls; ends when connections and calls are gone */
    bool cut;          /* the grace period is over */
    bool done;         /* server_loop_empty() was called */
    uv_prepare_t prepare;
    uv_check_t check;
    uv_timer_t sweep_timer;
    uv_timer_t deadline_timer;
    struct loop_task flush_task; /* posted when work is left after a bounded flush */
    bool flush_posted;
    struct loop_task start_task, stop_task, cut_task, close_task;
    int start_rc; /* of libuv */
};

enum alx_code server_loop_start(struct rpc_server *server, struct server_loop *loop,
                                struct alx_error *err);
/* Asynchronous steps of stopping; each loop reports by server_loop_empty(). */
void server_loop_begin_stop(struct server_loop *loop);
void server_loop_force_close(struct server_loop *loop);
void server_loop_close(struct server_loop *loop); /* waits, joins, frees */
/* Call after freeing a connection or call. Notifies the server if the loop is stopping and
 * empty. */
void server_loop_gone(struct server_loop *loop);
/* Abort @call when its deadline_ms comes. */
void server_loop_add_deadline(struct server_loop *loop, struct rpc_call *call);

/* --- Server --- */

struct server_listener;

struct rpc_server {
    struct rpc_server_options options; /* defaults filled in */
    char *name;
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *h2_options;
    struct map methods; /* path -> struct server_method */
    struct server_metrics metrics;
    struct server_loop *loops; /* options.loops of them */
    unsigned loops_started;
    struct server_listener *listeners;
    _Atomic unsigned connection_count;
    bool leaving, stopped;
    /* rpc_server_set_unavailable(): the fast path reads only the flag; the rest is under @lock. */
    _Atomic bool unavailable;
    pthread_mutex_t lock;
    pthread_cond_t changed; /* loops_done */
    unsigned loops_done;
    char *unavailable_reason;
    const char *const *unavailable_except;
};

struct server_method *server_find(const struct rpc_server *server, const char *path, size_t bytes);
void server_count_failure(const struct rpc_server *server, struct server_method *method,
                          const char *user);
/* Report that a stopping loop has no connections or calls left. */
void server_loop_empty(struct rpc_server *server);
/* UNAVAILABLE when new calls of @path are refused now. */
ALX_MUST_USE enum alx_code server_check_available(struct rpc_server *server, const char *path,
                                                  struct alx_error *err);
/* Give a connected, non-blocking socket to the loop with the fewest connections; takes @fd. Any
 * thread. Over the limit of connections it is closed. */
void server_adopt(struct rpc_server *server, int fd);
void server_close_listeners(struct rpc_server *server);

/* --- Connections --- */

struct server_connection {
    struct server_loop *loop;
    nghttp2_session *session; /* valid until closed */
    struct list_node link;    /* loop->connections */
    struct list_node dirty;   /* loop->dirty */
    struct list_node calls;
    unsigned call_count; /* the struct lives while this is non-zero */
    int fd;
    bool handle_open;
    bool in_session; /* inside nghttp2: closing is deferred */
    bool doomed;     /* close when out of nghttp2 */
    bool closed;
    bool greeted;   /* its SETTINGS have arrived */
    bool ping_open; /* a ping is outstanding */
    bool wire_full; /* DATA was held back because the wire was full */
    uint8_t poll_events;
    uint32_t protocol; /* its RPC_PROTOCOL_SETTING; 0: not sent, as by Alluxio's clients */
    uint64_t number;   /* rpc_call_connection() */
    uint64_t opened_ms;
    uint64_t heard_ms; /* when data was last received */
    uint64_t ping_ms;
    size_t held_bytes;             /* in unfinished messages of its calls */
    unsigned burst_calls;          /* requests since the last flush; see feed_session() */
    struct server_wire *pending;   /* output that did not fit in the socket */
    struct rpc_call *headers_call; /* whose header block is being read */
    struct auth_channel *channel;  /* the last one seen: most connections have one */
    uv_poll_t poll;
    char peer[SERVER_PEER_BYTES];
};

/* Takes @fd, also on failure. */
void server_connection_open(struct server_loop *loop, int fd);
/* Schedule a flush at the end of the loop's turn. */
void server_connection_dirty(struct server_connection *connection);
/* Send nghttp2's output until the socket is full. Returns true if more could be sent now. */
bool server_connection_flush(struct server_connection *connection);
/* Every call is cancelled; the socket is closed. */
void server_connection_close(struct server_connection *connection);
/* The same at the end of the loop's turn: safe within nghttp2 and from a call's op. */
void server_connection_doom(struct server_connection *connection);
void server_connection_go_away(struct server_connection *connection);
void server_connection_sweep(struct server_connection *connection, uint64_t now_ms);
/* A call that used @connection is freed. */
void server_connection_unref(struct server_connection *connection);
void server_connection_callbacks(nghttp2_session_callbacks *callbacks);

/* --- Calls --- */

/* What a call ends with. */
struct server_status {
    enum alx_code code;
    char *text;                       /* owned; may be NULL */
    char posix[RPC_ERRNO_TEXT_BYTES]; /* RPC_ERRNO_TRAILER */
    size_t posix_bytes;               /* 0: none */
};

struct rpc_call {
    struct server_loop *loop;
    struct server_connection *connection;
    struct server_method *method; /* NULL until the headers are there */
    struct list_node link;        /* connection->calls, or loop->free_calls */
    struct list_node event;       /* loop->events */
    struct wheel_timer deadline;
    int32_t stream_id;
    unsigned pins; /* running callbacks, which keep the call alive */

    /* Set while the request is received. */
    bool stream_open;   /* nghttp2 knows the stream */
    bool remote_closed; /* the peer half-closed */
    bool started;       /* the header block was processed */
    bool have_message;  /* unary: the request is complete */
    bool post, grpc;    /* :method, content-type */
    bool bad_timeout;
    bool compressed; /* grpc-encoding is not identity */
    bool headers_large;
    uint32_t timeout_ms;
    uint32_t header_bytes;
    uint64_t start_ns;
    uint64_t deadline_ms; /* 0: none */
    struct rpc_reader reader;
    size_t held_bytes;        /* counted in connection->held_bytes */
    struct rpc_bytes message; /* unary: the request, in the reader or in @request */
    struct buf request;
    /* RPC_METHOD_MANUAL_WINDOW: bytes received, delivered to the handler, processed by it, and
     * credited to the peer's window. */
    uint64_t data_bytes, delivered_bytes, handled_bytes, credited_bytes;
    struct buf path;              /* only of a path that is not registered */
    struct auth_channel *channel; /* referenced; NULL: unauthenticated */
    char channel_id[AUTH_CHANNEL_ID_BYTES];
    bool has_channel_id;
    struct caller_check *check; /* owned by the pool job; NULL unless the caller is being checked */

    /* Handler state. */
    bool owned; /* not yet finished by the handler */
    _Atomic bool cancelled;
    struct arena *arena;
    void *state;

    /* Request id and wait times: trace.h. */
    uint64_t trace;
    struct trace_waits waits;
    const char *about; /* rpc_call_set_subject() */

    /* The response. */
    bool response_open; /* HEADERS with a data source were submitted */
    bool deferred;      /* the data source has nothing to send */
    bool ended;         /* the status is decided; nothing more is queued */
    bool above_mark;    /* on_writable() must be called once the queue drains */
    bool writable_due, cancel_due;
    int http_status; /* 200, or 405, 415 */
    struct server_status status;
    struct server_queue queue;

    /* From other threads. */
    _Atomic(struct server_op *) inbox; /* newest first */
    struct loop_task inbox_task;
    struct server_op finish_op, abort_op, consume_op;
    _Atomic bool abort_posted, consume_posted;
    struct alx_error *abort_error; /* owned; NULL: no memory. Written before abort_op is posted */
    _Atomic size_t consumed_bytes;
    struct server_status finish; /* written before finish_op is posted */
    struct server_message inline_message;
    uint8_t inline_bytes[SERVER_INLINE_BYTES];
};

/* NULL: no memory. */
struct rpc_call *server_call_new(struct server_connection *connection, int32_t stream_id);
void server_call_pin(struct rpc_call *call);
/* Unpin the call, and free it if it is no longer in use. */
void server_call_unpin(struct rpc_call *call);
/* Handle the end of the stream or its connection. An unfinished call is cancelled. */
void server_call_stream_closed(struct rpc_call *call);
/* End the call with @error, whatever its handler is doing. The handler gets on_cancel(). */
void server_call_abort(struct rpc_call *call, const struct alx_error *error);
void server_call_run_events(struct rpc_call *call);
/* Run @op on the call's loop, after those posted before; at once when this is the loop's thread.
 * Any thread, but only for the call's handler: the call may be gone when this returns. */
void server_call_post(struct rpc_call *call, struct server_op *op);
/* Return true if the handler credits the window itself. */
bool server_call_has_manual_window(const struct rpc_call *call);
/* Credit the window for all bytes except messages that the handler has not yet processed. That
 * includes framing and incomplete messages, which the handler never credits; otherwise the peer
 * could not send the rest. */
void server_call_credit(struct rpc_call *call);
ssize_t server_call_read(nghttp2_session *session, int32_t stream_id, uint8_t *buf, size_t length,
                         uint32_t *data_flags, nghttp2_data_source *source, void *user_data);
int server_call_send_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *header,
                          size_t length, nghttp2_data_source *source, void *user_data);
/* Set the caller's channel, taking over the reference. Loop thread only. */
void server_call_set_channel(struct rpc_call *call, struct auth_channel *channel);
/* Free the call free list of a loop that is ending. */
void server_call_free_all(struct server_loop *loop);

/* --- Requests --- */

void server_request_header(struct rpc_call *call, struct rpc_bytes name, struct rpc_bytes value);
/* Handle a complete header block. */
void server_request_start(struct rpc_call *call);
void server_request_data(struct rpc_call *call, const uint8_t *data, size_t bytes);
void server_request_half_close(struct rpc_call *call);

#endif
