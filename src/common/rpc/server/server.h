/* gRPC server with one event loop per thread. A connection stays on one loop.
 *
 * The handler owns a call from on_start()/on_unary() until it finishes the call, exactly once, with
 * rpc_call_reply*(), rpc_call_finish() or rpc_call_fail(). The pointer is invalid after that.
 * Cancelled calls must be finished too, which sends nothing and frees them. Thread: the callbacks
 * of one call run on its loop, never concurrently. Every rpc_call_*() function may be called from
 * any thread unless noted. */
#ifndef ALX_RPC_SERVER_H
#define ALX_RPC_SERVER_H

#include "common/rpc/rpc.h"

struct rpc_server;
struct rpc_call;
struct rpc_auth; /* auth.h */
struct pool;

/* Who may call a method. The server checks this before the handler sees the call. */
enum rpc_caller {
    RPC_CALLER_UNSET,  /* as RPC_CALLER_USER; not allowed on a server with an rpc_server_check */
    RPC_CALLER_ANYONE, /* no authentication needed */
    RPC_CALLER_USER,   /* any authenticated user; the handler checks the user's permissions */
    RPC_CALLER_SERVER, /* masters and workers only, as the rpc_server_check decides */
};

/* Decides whether a user is one that the masters and workers run as. */
struct rpc_server_check {
    /* Returns true if @user is already known to be one. Runs on a loop and must not block. */
    bool (*is_known)(void *context, const char *user);
    /* Runs in @pool for all other users and may block. Its error fails the call. @method is the
     * method's name without its service. */
    enum alx_code (*check)(void *context, const char *user, const char *method,
                           struct alx_error *err);
    void *context;
    struct pool *pool; /* borrowed until rpc_server_stop() returns */
};

#define RPC_METHOD_MANUAL_WINDOW 2u /* the handler credits the window with rpc_call_consume() */
#define RPC_METHOD_LONG_POLL 4u     /* long poll: never logged as slow */
#define RPC_METHOD_LOWER_CASE 8u    /* as in Alluxio's metric "Master.blockHeartbeat" */

/* One method. The table is static; unused callbacks are NULL. A unary method sets on_unary alone;
 * any streaming kind sets on_start and the others it needs. */
struct rpc_method {
    const char *path; /* "/alluxio.grpc.file.FileSystemMasterClientService/GetStatus" */
    enum rpc_caller caller;
    unsigned flags;
    /* The request is complete. @request is valid until the call is finished. */
    void (*on_unary)(void *service, struct rpc_call *call, struct rpc_bytes request);
    /* Streams: the headers have arrived. */
    void (*on_start)(void *service, struct rpc_call *call);
    /* One whole message; @message is borrowed for this callback. */
    void (*on_message)(void *service, struct rpc_call *call, struct rpc_bytes message);
    /* The peer sends no more. */
    void (*on_half_close)(void *service, struct rpc_call *call);
    /* The bytes queued by rpc_call_send*() fell below the low-water mark: resume sending. */
    void (*on_writable)(void *service, struct rpc_call *call);
    /* The peer cancelled, the deadline passed, or the connection was lost. Called at most once, as
     * the last callback. The handler must still finish the call, here or later. Quick unary
     * handlers leave it NULL. */
    void (*on_cancel)(void *service, struct rpc_call *call);
    const void *data; /* for callbacks that serve several methods: rpc_call_method_data() */
};

struct rpc_server_options {
    const char *name;         /* of threads and metrics: "master" */
    unsigned loops;           /* event loops; 0: one per core */
    struct rpc_auth *auth;    /* borrowed; NULL: no authentication (NOSASL) */
    size_t message_max_bytes; /* of one request message; 0: LIMIT_MESSAGE_BYTES */
    /* Limit on a connection's incomplete messages; at least 2 x message_max_bytes. */
    size_t held_max_bytes;
    size_t arena_max_bytes;        /* of one call; 0: 4 x message_max_bytes */
    uint32_t window_bytes;         /* HTTP/2 stream and connection window offered; 0: 2 MiB */
    uint32_t keepalive_ms;         /* ping a silent peer; 0: 30 s */
    uint32_t keepalive_timeout_ms; /* drop it if the ping is not answered; 0: 30 s */
    unsigned connections_max;      /* 0: LIMIT_CONNECTIONS */
    uint32_t slow_ms;              /* calls that take longer are logged; 0: none */
    /* Required for RPC_CALLER_SERVER methods; zeroed on a server without them. */
    struct rpc_server_check servers;
};

ALX_MUST_USE enum alx_code rpc_server_new(const struct rpc_server_options *options,
                                          struct rpc_server **out_server, struct alx_error *err);

/* Before rpc_server_listen(). @methods ends with a NULL path, must outlive the server. An
 * unregistered path is answered UNIMPLEMENTED. */
void rpc_server_add(struct rpc_server *server, const struct rpc_method *methods, void *service);

/* Listen on @address. May be called several times (TCP and a Unix socket). Port 0 picks a port,
 * returned in @out_port (may be NULL). ALREADY_EXISTS: "port 19998 on 0.0.0.0 is in use". A stale
 * Unix socket file is replaced, one in use is not; the file gets mode 0777. */
ALX_MUST_USE enum alx_code rpc_server_listen(struct rpc_server *server,
                                             const struct rpc_address *address, uint16_t *out_port,
                                             struct alx_error *err);

/* Refuse new calls with UNAVAILABLE "<reason>" (starting up, standby); NULL serves again. Methods
 * for RPC_CALLER_ANYONE are refused too, except the paths in @except (NULL-terminated, may be
 * NULL). */
void rpc_server_set_unavailable(struct rpc_server *server, const char *reason,
                                const char *const *except);

/* Return true if the server is rejecting calls, so that this one is among the exceptions. */
bool rpc_call_is_exception(const struct rpc_call *call);

/* Stop accepting connections and calls, so that peers go elsewhere. Running calls continue. */
void rpc_server_drain(struct rpc_server *server);
/* Likewise, then wait up to @grace_ms for running calls, cancel the rest, and close. */
void rpc_server_stop(struct rpc_server *server, uint32_t grace_ms);
/* After stop. NULL is a no-op. */
void rpc_server_free(struct rpc_server *server);

/* --- A call --- */

/* Return the arena for the unpacked request and the handler's data; it is freed with the call. Not
 * thread safe: only the thread that is working on the call may use it. */
struct arena *rpc_call_arena(struct rpc_call *call);
/* Unpack the request into the call's arena: NULL and @err (INVALID_ARGUMENT "X: malformed"). */
ProtobufCMessage *rpc_call_unpack(struct rpc_call *call, const ProtobufCMessageDescriptor *type,
                                  struct rpc_bytes request, struct alx_error *err);

/* Return the authenticated user ("" with NOSASL), for permission checks. Valid as long as the
 * call. */
const char *rpc_call_user(const struct rpc_call *call);
/* Peer address for the log: "127.0.0.1:4711". */
const char *rpc_call_peer(const struct rpc_call *call);
/* Return the connection's id, which is non-zero and unique in this process. */
uint64_t rpc_call_connection(const struct rpc_call *call);
/* Handlers in a pool check this before and between long steps. */
bool rpc_call_cancelled(const struct rpc_call *call);
/* Return the peer's timeout, counted from the start of the call, or 0 if it sent none. */
uint32_t rpc_call_timeout_ms(const struct rpc_call *call);
/* Return true if the peer has closed its connection, even if its data has not all been read because
 * this process was stalled or is far behind. Loop thread only. */
bool rpc_call_abandoned(const struct rpc_call *call);

/* Set the call's subject, such as a path, for the slow call log. Borrowed until the call ends; may
 * be NULL. */
void rpc_call_set_subject(struct rpc_call *call, const char *about);
/* Add this thread's wait times to the call (trace.h) before handing it to another thread. Finishing
 * a call does this implicitly. */
void rpc_call_keep_waits(struct rpc_call *call);
/* trace_request() of the caller. */
uint64_t rpc_call_trace(const struct rpc_call *call);

/* Return the rpc_method.data of the called method. */
const void *rpc_call_method_data(const struct rpc_call *call);
/* The handler's own state of a stream. */
void rpc_call_set_state(struct rpc_call *call, void *state);
void *rpc_call_state(const struct rpc_call *call);

/* Finish a unary call. If the reply cannot be allocated, the call fails with RESOURCE_EXHAUSTED. */
void rpc_call_reply(struct rpc_call *call, const ProtobufCMessage *reply);
void rpc_call_reply_bytes(struct rpc_call *call, struct rpc_bytes packed);
void rpc_call_reply_empty(struct rpc_call *call); /* a message of any type without fields */
/* Finish any call with an error. */
void rpc_call_fail(struct rpc_call *call, const struct alx_error *error);
void rpc_call_fail_with(struct rpc_call *call, enum alx_code code, const char *format, ...)
    ALX_PRINTF(3, 4);
void rpc_call_fail_memory(struct rpc_call *call); /* RESOURCE_EXHAUSTED */
/* Send an error to the peer while the handler cannot finish the call yet; the handler sees a
 * cancellation. Must not race with finishing the call. Only the first abort counts. */
void rpc_call_abort(struct rpc_call *call, const struct alx_error *error);
/* Finish a stream with OK, after what was sent. */
void rpc_call_finish(struct rpc_call *call);

/* Queue one message of a stream. */
void rpc_call_send(struct rpc_call *call, const ProtobufCMessage *message);
void rpc_call_send_bytes(struct rpc_call *call, struct rpc_bytes packed);

/* Queue one message whose tail is @length_bytes of @fd at @offset_bytes, sent by sendfile():
 * the message is @head (copied, at most 32 bytes) followed by those bytes. @release runs exactly
 * once, on the loop, when the bytes were sent or the call died; the descriptor must stay open until
 * then. A file that is shorter than promised ends the call with DATA_LOSS. */
struct rpc_file_part {
    int fd;
    uint64_t offset_bytes;
    size_t length_bytes;
    void (*release)(void *context);
    void *context;
};
void rpc_call_send_file(struct rpc_call *call, struct rpc_bytes head, struct rpc_file_part part);

/* The same with bytes in memory that are not copied. */
struct rpc_memory_part {
    const void *data;
    size_t length_bytes;
    void (*release)(void *context);
    void *context;
};
void rpc_call_send_memory(struct rpc_call *call, struct rpc_bytes head,
                          struct rpc_memory_part part);

/* Return the bytes queued but not yet written. Above a few MiB, stop producing and resume in
 * on_writable(). */
size_t rpc_call_queued_bytes(const struct rpc_call *call);

/* RPC_METHOD_MANUAL_WINDOW: report that @bytes of delivered message payload have been processed. */
void rpc_call_consume(struct rpc_call *call, size_t bytes);

#endif
