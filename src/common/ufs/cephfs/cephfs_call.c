#include "common/ufs/cephfs/cephfs_call.h"

#include "common/base/cond.h"

#define THREADS_MAX 4096u /* one per waiting caller and per abandoned call */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects the state of all calls */
static struct pool *pool; /* never freed: that would wait for hung calls */

static void make_pool(void)
{
    struct alx_error err;

    if (pool_new("cephfs", THREADS_MAX, THREADS_MAX, &pool, &err) != ALX_OK) {
        pool = NULL;
    }
}

static void run_job(struct pool_job *job)
{
    struct cephfs_call *call = container_of(job, struct cephfs_call, job);
    bool abandoned;

    call->run(call);
    (void)pthread_mutex_lock(&lock);
    call->ended = true;
    abandoned = call->abandoned;
    if (!abandoned) {
        (void)pthread_cond_signal(&call->ended_cond);
    }
    (void)pthread_mutex_unlock(&lock);
    if (abandoned) {
        (void)pthread_cond_destroy(&call->ended_cond);
        call->free(call);
    }
}

bool cephfs_call_run(struct cephfs_call *call, uint64_t timeout_ms)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    uint64_t deadline_ns = cond_deadline_ns(timeout_ms);
    bool ended;

    (void)pthread_once(&once, make_pool);
    (void)pthread_cond_init(&call->ended_cond, NULL); /* cannot fail with default attributes */
    call->ended = false;
    call->abandoned = timeout_ms == 0;
    call->job.run = run_job;
    if (pool == NULL || pool_submit(pool, &call->job, NULL) != ALX_OK) {
        (void)pthread_cond_destroy(&call->ended_cond);
        call->free(call);
        return false;
    }
    if (timeout_ms == 0) {
        return false;
    }
    (void)pthread_mutex_lock(&lock);
    while (!call->ended && cond_wait_until(&call->ended_cond, &lock, deadline_ns)) {
    }
    ended = call->ended;
    call->abandoned = !ended;
    (void)pthread_mutex_unlock(&lock);
    if (ended) {
        (void)pthread_cond_destroy(&call->ended_cond);
    }
    return ended;
}
