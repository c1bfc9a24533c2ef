/* Deadlines, interruption, backoff, and blocking calls that honour them. Thread: any. */
#ifndef ALX_RPC_CALL_H
#define ALX_RPC_CALL_H

#include <pthread.h>

#include "common/base/trace.h"
#include "common/rpc/client/client.h"

/* Waits are split into slices of this length to check for interruption. */
#define WAIT_SLICE_MS 50u

struct deadline {
    uint64_t deadline_ns;      /* monotonic */
    bool (*interrupted)(void); /* NULL: not interruptible */
    int64_t total_ms;          /* for error messages */
    bool strict;               /* a successful liveness probe does not extend it */
    bool elsewhere;            /* another server has the data, so give up early on a hung one */
};

void deadline_start(struct deadline *deadline, int64_t total_ms, bool (*interrupted)(void));
/* Return the time left, at least 1 because 0 often means "no limit". Call deadline_check()
 * first. */
uint32_t deadline_remaining_ms(const struct deadline *deadline);
/* Return CANCELLED (EINTR) if interrupted, DEADLINE_EXCEEDED if expired. */
ALX_MUST_USE enum alx_code deadline_check(const struct deadline *deadline, struct alx_error *err);
/* Sleep for @ms. Fails early like deadline_check() on an interrupt or expiry. */
ALX_MUST_USE enum alx_code deadline_sleep(const struct deadline *deadline, uint32_t ms,
                                          struct alx_error *err);
/* Sleep for @ms before retrying after the failure in @err. Returns false to give up. Only an
 * interrupt replaces @err: the last attempt's error is more useful than the expiry. */
ALX_MUST_USE bool deadline_pause(const struct deadline *deadline, uint32_t ms,
                                 struct alx_error *err);

/* Acquire @lock, whose holder may wait for a server beyond our deadline. Fails like
 * deadline_check(), without the lock. */
ALX_MUST_USE enum alx_code deadline_lock(const struct deadline *deadline, pthread_mutex_t *lock,
                                         struct alx_error *err);

/* Exponential backoff from base to max, with 50% jitter so that clients that lost a server together
 * do not return together. */
struct backoff {
    uint32_t next_ms, max_ms;
    unsigned attempts;     /* begun so far */
    uint64_t begun_ns;     /* start of the latest attempt */
    uint64_t ufs_since_ns; /* since when the errors come from the UFS; 0: they do not */
};
void backoff_init(struct backoff *backoff, int64_t base_ms, int64_t max_ms);
uint32_t backoff_next_ms(struct backoff *backoff);
/* After a failed attempt, return true if retrying should stop because the UFS is unavailable. That
 * is so once @patience_ms have passed since the start of the first attempt that reported it. */
bool backoff_ufs_is_unavailable(struct backoff *backoff, const struct alx_error *err,
                                int64_t patience_ms);

/* Hooks that check the server while a reply is outstanding. */
struct call_peer {
    /* Called every second. An error means that waiting is pointless, and ends the call. May be
     * NULL. */
    enum alx_code (*watch)(void *context, const struct deadline *deadline, struct alx_error *err);
    /* For calls that may take long. Called shortly before the deadline to probe the server in the
     * remaining time. Each success extends the call by another full timeout. NULL: the deadline is
     * final. */
    enum alx_code (*probe)(void *context, const struct deadline *deadline, struct alx_error *err);
    void *context;
};

/* Like rpc_channel_unary(), bounded by @deadline. @peer NULL: the deadline is final. @out_reply
 * NULL: the reply is not unpacked. */
ALX_MUST_USE enum alx_code call_unary(struct rpc_channel *channel, const struct deadline *deadline,
                                      const struct call_peer *peer, const char *path,
                                      const ProtobufCMessage *message,
                                      const ProtobufCMessageDescriptor *reply_type,
                                      struct arena *arena, ProtobufCMessage **out_reply,
                                      struct alx_error *err);

/* rpc_stream_recv(), rpc_stream_fill() and rpc_stream_send_parts(), bounded by @deadline. */
ALX_MUST_USE enum alx_code call_recv(struct rpc_stream *stream, const struct deadline *deadline,
                                     struct rpc_bytes *out_message, struct alx_error *err);
ALX_MUST_USE enum alx_code call_fill(struct rpc_stream *stream, const struct deadline *deadline,
                                     struct rpc_fill *fill, struct alx_error *err);
/* Like call_fill(), but time out like rpc_stream_fill() at @until_ns (monotonic), after at least 1
 * ms. One reply may take many such calls, so the caller logs slow ones with call_log_slow(). */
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

/* Record the wait for a call of @path that began at @began_ns (trace.h), and log it if it exceeds
 * the call_set_slow_threshold() threshold. */
void call_waited(enum trace_wait wait, const char *path, uint64_t began_ns);
/* Only log, for a call whose waits were recorded separately. */
void call_log_slow(const char *path, uint64_t began_ns);
/* Set the process-wide threshold for logging slow calls; 0 disables it. */
void call_set_slow_threshold(uint64_t ms);

/* Return true if the call ended because its caller was interrupted. It must not be retried. */
bool error_is_interrupt(const struct alx_error *err);

#endif
