/* Thread pool for blocking work: disk, UFS, name resolution. Each kind has its own pool, so that a
 * stalled UFS never delays disk I/O. Ownership: from a successful pool_submit() until run() is
 * entered, the job belongs to the pool and must not move; run() may free it. Thread: pool_submit()
 * from any thread. */
#ifndef ALX_BASE_POOL_H
#define ALX_BASE_POOL_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/list.h"
#include "common/base/status.h"

struct pool;
struct pool_job {
    /* Called exactly once on a pool thread, with the submitter's request id (trace.h). */
    void (*run)(struct pool_job *job);
    struct list_node link; /* private, like the fields below */
    uint64_t request, queued_ns;
};

/* Create a pool. Threads start on demand, up to @threads_max, and never exit. @name is truncated to
 * 15 bytes. */
ALX_MUST_USE enum alx_code pool_new(const char *name, unsigned threads_max, size_t queue_max,
                                    struct pool **out_pool, struct alx_error *err);

/* UNAVAILABLE: the queue is full or the pool is closing; run() is not called. */
ALX_MUST_USE enum alx_code pool_submit(struct pool *pool, struct pool_job *job,
                                       struct alx_error *err);

/* Hooks that monitor the queues of all pools. The result of @open is passed to the other hooks. */
struct pool_watch {
    void *(*open)(const char *pool); /* returns NULL to skip this pool */
    void (*close)(void *opened);
    void (*queued)(void *opened);                     /* a job was queued */
    void (*begins)(void *opened, uint64_t waited_ns); /* a thread dequeued a job */
};
/* Call once, before creating any pool. */
void pool_set_watch(const struct pool_watch *watch);

/* Refuses new jobs, runs the queued ones, joins the threads. Not from a thread of the pool. NULL is
 * a no-op. */
void pool_close(struct pool *pool);
/* Closes it if it is open. NULL is a no-op. */
void pool_free(struct pool *pool);

#endif
