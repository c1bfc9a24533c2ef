#include "common/base/pool.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/trace.h"

struct pool {
    pthread_mutex_t lock;
    pthread_cond_t wake;
    struct list_node queue;
    size_t queued, queue_max;
    unsigned idle, started, threads_max;
    bool closing;
    void *watched; /* result of pool_watch.open(); NULL if unmonitored */
    char name[16];
    pthread_t threads[];
};

static const struct pool_watch *watcher;

void pool_set_watch(const struct pool_watch *watch)
{
    watcher = watch;
}

static void run_job(const struct pool *pool, struct pool_job *job)
{
    uint64_t waited_ns = clock_elapsed(clock_mono_ns(clock_real()), job->queued_ns);

    if (pool->watched != NULL) {
        watcher->begins(pool->watched, waited_ns);
    }
    (void)trace_set_request(job->request);
    trace_take_waits(NULL);
    trace_waited(TRACE_QUEUE, waited_ns);
    job->run(job); /* it may free the job */
    (void)trace_set_request(0);
}

static void *run_thread(void *arg)
{
    struct pool *pool = arg;

    (void)pthread_setname_np(pthread_self(), pool->name); /* cosmetic */
    (void)pthread_mutex_lock(&pool->lock);
    for (;;) {
        struct list_node *node = list_pop_front(&pool->queue);

        if (node != NULL) {
            struct pool_job *job = container_of(node, struct pool_job, link);

            pool->queued--;
            (void)pthread_mutex_unlock(&pool->lock);
            run_job(pool, job);
            (void)pthread_mutex_lock(&pool->lock);
        } else if (pool->closing) {
            break;
        } else {
            pool->idle++;
            (void)pthread_cond_wait(&pool->wake, &pool->lock);
            pool->idle--;
        }
    }
    (void)pthread_mutex_unlock(&pool->lock);
    return NULL;
}

enum alx_code pool_new(const char *name, unsigned threads_max, size_t queue_max,
                       struct pool **out_pool, struct alx_error *err)
{
    struct pool *pool = calloc(1, sizeof(*pool) + threads_max * sizeof(pool->threads[0]));

    ALX_ASSERT(threads_max > 0);
    if (pool == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "pool %s: out of memory", name);
    }
    (void)pthread_mutex_init(&pool->lock, NULL); /* cannot fail with default attributes */
    (void)pthread_cond_init(&pool->wake, NULL);
    list_init(&pool->queue);
    pool->queue_max = queue_max;
    pool->threads_max = threads_max;
    (void)snprintf(pool->name, sizeof(pool->name), "%s", name);
    pool->watched = watcher != NULL ? watcher->open(pool->name) : NULL;
    *out_pool = pool;
    return ALX_OK;
}

enum alx_code pool_submit(struct pool *pool, struct pool_job *job, struct alx_error *err)
{
    bool accepted = true;

    job->request = trace_request();
    job->queued_ns = clock_mono_ns(clock_real());
    (void)pthread_mutex_lock(&pool->lock);
    if (pool->closing || pool->queued >= pool->queue_max) {
        accepted = false;
    } else if (pool->queued >= pool->idle && pool->started < pool->threads_max) {
        if (pthread_create(&pool->threads[pool->started], NULL, run_thread, pool) == 0) {
            pool->started++;
        } else if (pool->started == 0) {
            accepted = false; /* no thread would ever run it */
        }
    }
    if (accepted) {
        list_push_back(&pool->queue, &job->link);
        pool->queued++;
        if (pool->watched != NULL) {
            watcher->queued(pool->watched);
        }
        (void)pthread_cond_signal(&pool->wake);
    }
    (void)pthread_mutex_unlock(&pool->lock);
    return accepted ? ALX_OK
                    : alx_fail(err, ALX_UNAVAILABLE, "pool %s is busy: %zu requests wait",
                               pool->name, pool->queue_max);
}

void pool_close(struct pool *pool)
{
    if (pool == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&pool->lock);
    pool->closing = true;
    (void)pthread_cond_broadcast(&pool->wake);
    (void)pthread_mutex_unlock(&pool->lock);
    for (unsigned i = 0; i < pool->started; i++) {
        (void)pthread_join(pool->threads[i], NULL);
    }
    pool->started = 0;
    ALX_ASSERT(list_empty(&pool->queue));
}

void pool_free(struct pool *pool)
{
    if (pool == NULL) {
        return;
    }
    pool_close(pool);
    if (pool->watched != NULL) {
        watcher->close(pool->watched);
    }
    (void)pthread_cond_destroy(&pool->wake);
    (void)pthread_mutex_destroy(&pool->lock);
    free(pool);
}
