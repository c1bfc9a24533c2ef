/* Request tracing: which request a thread serves, and what that request waited for.
 *
 * A mount assigns an id to each kernel request. The id is propagated with every call to a master or
 * worker (common/rpc, common/net/cache_handle.h) and between threads (common/base/pool.h). log.c
 * appends it to each line, so `request=..` finds one request in the logs of all servers.
 *
 * Code that waits records the time here. The code that completes a slow request logs the totals.
 * Thread: all state is thread-local. */
#ifndef ALX_BASE_TRACE_H
#define ALX_BASE_TRACE_H

#include <stddef.h>
#include <stdint.h>

/* X(enum suffix, name in the log) */
#define TRACE_WAIT_MAP(X)                                                                          \
    X(LOCK, "lock")       /* for a namespace lock */                                               \
    X(QUEUE, "queue")     /* for a thread */                                                       \
    X(JOURNAL, "journal") /* until a change is durable */                                          \
    X(STORE, "store")     /* for the UFS */                                                        \
    X(MASTER, "master")   /* for a master's reply */                                               \
    X(WORKER, "worker")   /* for a worker's reply */

enum trace_wait {
#define TRACE_WAIT_ENUM(name, text) TRACE_##name,
    TRACE_WAIT_MAP(TRACE_WAIT_ENUM)
#undef TRACE_WAIT_ENUM
        TRACE_WAITS,
};

struct trace_waits {
    uint64_t ns[TRACE_WAITS];
};

/* Return this thread's current request id, or 0. */
uint64_t trace_request(void);
/* Set this thread's request id. Returns the previous one. */
uint64_t trace_set_request(uint64_t request);
/* Generate a non-zero id that is very likely unique across processes. */
uint64_t trace_new_request(void);

/* Convert an id to or from header text: TRACE_DIGITS digits, no NUL. Invalid text yields 0. */
#define TRACE_DIGITS 16u
void trace_put_request(char out[TRACE_DIGITS], uint64_t request);
uint64_t trace_get_request(const char *digits, size_t bytes);

void trace_waited(enum trace_wait wait, uint64_t ns);
/* Add this thread's wait times to @waits (NULL: discard them) and reset them. */
void trace_take_waits(struct trace_waits *waits);

uint64_t trace_sum_waits(const struct trace_waits *waits);

/* Format the waits of 1 ms or more, such as " store_ms=120 lock_ms=3"; "" if there are none. */
#define TRACE_TEXT_BYTES 192u
void trace_print_waits(const struct trace_waits *waits, char out[TRACE_TEXT_BYTES]);

#endif
