/* For whom a thread works, and what that had to wait for.
 *
 * A mount numbers the requests of the kernel. The number goes with each call to master and worker
 * (common/rpc, common/net/cache_handle.h) and from thread to thread (common/base/pool.h), and log.c adds it to each line:
 * `request=..` finds what all servers said about one request.
 *
 * Who waits for something says so here. Whoever answers a slow request logs the sum. Thread: each has its own. */
#ifndef ALX_BASE_TRACE_H
#define ALX_BASE_TRACE_H

#include <stddef.h>
#include <stdint.h>

/* X(enum suffix, name in the log) */
#define TRACE_WAIT_MAP(X)                                                                          \
    X(LOCK, "lock")       /* others use the namespace */                                           \
    X(QUEUE, "queue")     /* for a thread */                                                       \
    X(JOURNAL, "journal") /* until a change is safe */                                             \
    X(STORE, "store")     /* an under file system */                                               \
    X(MASTER, "master")   /* its answer */                                                         \
    X(WORKER, "worker")   /* likewise */

enum trace_wait {
#define TRACE_WAIT_ENUM(name, text) TRACE_##name,
    TRACE_WAIT_MAP(TRACE_WAIT_ENUM)
#undef TRACE_WAIT_ENUM
        TRACE_WAITS,
};

struct trace_waits {
    uint64_t ns[TRACE_WAITS];
};

/* The request this thread works for; 0: none. */
uint64_t trace_request(void);
/* From now on. Returns the one before. */
uint64_t trace_set_request(uint64_t request);
/* A number that no other process is likely to give. Never 0. */
uint64_t trace_new_request(void);

/* As text, for headers: TRACE_DIGITS digits, without a NUL. 0 for what is no number. */
#define TRACE_DIGITS 16u
void trace_put_request(char out[TRACE_DIGITS], uint64_t request);
uint64_t trace_get_request(const char *digits, size_t bytes);

void trace_waited(enum trace_wait wait, uint64_t ns);
/* Add what this thread has waited since the last call to @waits, or forget it (NULL). */
void trace_take_waits(struct trace_waits *waits);

uint64_t trace_sum_waits(const struct trace_waits *waits);

/* " store_ms=120 lock_ms=3", of what took a millisecond or more; "" when nothing did. */
#define TRACE_TEXT_BYTES 192u
void trace_print_waits(const struct trace_waits *waits, char out[TRACE_TEXT_BYTES]);

#endif
