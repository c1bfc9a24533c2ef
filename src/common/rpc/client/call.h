/* Waiting: how long an operation may go on, who may end it early, and unary calls that keep to
 * both. Thread: any. */
#ifndef ALX_RPC_CALL_H
#define ALX_RPC_CALL_H

#include <pthread.h>

#include "common/base/trace.h"
#include "common/rpc/client/client.h"

/* Waits are cut into pieces of this length, to ask whether the caller was interrupted. */
#define WAIT_SLICE_MS 50u

struct deadline {
    uint64_t deadline_ns;      /* monotonic */
    bool (*interrupted)(void); /* NULL: nobody asks */
    int64_t total_ms;          /* for the message */
    bool strict;               /* no sign of life of the server extends it */
    bool elsewhere; /* another server has the same: one that stands still is soon given up */
};

void deadline_start(struct deadline *deadline, int64_t total_ms, bool (*interrupted)(void));
/* At least 1, so that it can be given where 0 means "for ever"; ask deadline_check() first. */
uint32_t deadline_remaining_ms(const struct deadline *deadline);
/* CANCELLED (EINTR) when interrupted, DEADLINE_EXCEEDED when the time is over. */
ALX_MUST_USE enum alx_code deadline_check(const struct deadline *deadline, struct alx_error *err);
/* Sleep, but not longer than the budget and not through an interrupt: then as deadline_check(). */
ALX_MUST_USE enum alx_code deadline_sleep(const struct deadline *deadline, uint32_t ms,
                                          struct alx_error *err);

/* Take @lock, whose holder waits for a server, perhaps for longer than this budget. Errors as deadline_check(): then it
 * is not taken. */
ALX_MUST_USE enum alx_code budget_lock(const struct deadline *deadline, pthread_mutex_t *lock,
                                       struct alx_error *err);

/* Backoff: doubles from base to max, with a jitter of half its length so that clients that lost a
 * server together do not come back together. */
struct backoff {
    uint32_t next_ms, max_ms;
    unsigned attempts; /* begun so far */
    uint64_t begun_ns; /* the newest of them */
    uint64_t store_ns; /* since when an under file system is to blame; 0: it is not */
};
void backoff_init(struct backoff *backoff, int64_t base_ms, int64_t max_ms);
uint32_t backoff_next_ms(struct backoff *backoff);
/* After a failed attempt: an under file system is away, and has been for @patience_ms since the first attempt
 * that said so was begun. Then nobody waits any longer. */
bool backoff_store_is_away(struct backoff *backoff, const struct alx_error *err,
                           int64_t patience_ms);

/* What is known of the server while its answer does not come. */
struct call_peer {
    /* Asked each second. An error ends the call, since waiting on is in vain. NULL: nobody is
     * asked. */
    enum alx_code (*watch)(void *context, const struct deadline *deadline, struct alx_error *err);
    /* For an answer that may take long. When the budget is nearly over, this asks the server for a
     * sign of life within the rest; the call goes on for as long again while one comes. NULL: it
     * ends. */
    enum alx_code (*probe)(void *context, const struct deadline *deadline, struct alx_error *err);
    void *context;
};

/* As rpc_channel_unary(), within @budget. @peer NULL: the call ends with the budget. @out_reply NULL:
 * the reply is not unpacked. */
ALX_MUST_USE enum alx_code call_unary(struct rpc_channel *channel, const struct deadline *deadline,
                                      const struct call_peer *peer, const char *path,
                                      const ProtobufCMessage *message,
                                      const ProtobufCMessageDescriptor *reply_type,
                                      struct arena *arena, ProtobufCMessage **out_reply,
                                      struct alx_error *err);

/* rpc_stream_recv(), rpc_stream_fill() and rpc_stream_send_parts() within @budget. */
ALX_MUST_USE enum alx_code call_recv(struct rpc_stream *stream, const struct deadline *deadline,
                                     struct rpc_bytes *out_message, struct alx_error *err);
ALX_MUST_USE enum alx_code call_fill(struct rpc_stream *stream, const struct deadline *deadline,
                                     struct rpc_fill *fill, struct alx_error *err);
/* As call_fill(), but no longer than until @until_ns (monotonic), or a millisecond: then as rpc_stream_fill() when its
 * time passes. As a whole answer may take many of these, the caller logs a slow one: call_log_slow(). */
ALX_MUST_USE enum alx_code call_fill_until(struct rpc_stream *stream,
                                           const struct deadline *deadline, uint64_t until_ns,
                                           struct rpc_fill *fill, struct alx_error *err);
ALX_MUST_USE enum alx_code call_send(struct rpc_stream *stream, const struct deadline *deadline,
                                     struct rpc_bytes head, struct rpc_bytes tail,
                                     struct alx_error *err);
ALX_MUST_USE enum alx_code call_send_message(struct rpc_stream *stream,
                                             const struct deadline *deadline,
                                             const ProtobufCMessage *message,
                                             struct alx_error *err);

/* A call of @path has ended that began at @began_ns: note how long its thread has waited (trace.h), and log it when
 * that was longer than call_log_slower() allows. */
void call_waited(enum trace_wait wait, const char *path, uint64_t began_ns);
/* The second half alone, for a call whose waits were noted one by one. */
void call_log_slow(const char *path, uint64_t began_ns);
/* In this process; 0: log none. */
void call_log_slower(uint64_t ms);

/* Did the call end because its caller was interrupted (and must not be retried)? */
bool error_is_interrupt(const struct alx_error *err);

#endif
