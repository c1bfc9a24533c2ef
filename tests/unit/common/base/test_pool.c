#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/base/pool.h"
#include "common/base/trace.h"

struct job {
    struct pool_job job;
    _Atomic int *ran;
    pthread_barrier_t *gate; /* optional */
};

static void run(struct pool_job *pool_job)
{
    struct job *job = container_of(pool_job, struct job, job);

    if (job->gate != NULL) {
        (void)pthread_barrier_wait(job->gate);
    }
    (void)atomic_fetch_add(job->ran, 1);
    free(job);
}

static struct job *job_new(_Atomic int *ran, pthread_barrier_t *gate)
{
    struct job *job = calloc(1, sizeof(*job));

    assert_non_null(job);
    job->job.run = run;
    job->ran = ran;
    job->gate = gate;
    return job;
}

static void submit(struct pool *pool, _Atomic int *ran, pthread_barrier_t *gate)
{
    struct alx_error err;
    struct job *job = job_new(ran, gate);

    assert_int_equal(pool_submit(pool, &job->job, &err), ALX_OK);
}

static void every_job_runs_once_before_the_pool_is_freed(void **state)
{
    struct pool *pool;
    struct alx_error err;
    _Atomic int ran = 0;

    (void)state;
    assert_int_equal(pool_new("a-name-longer-than-15", 4, 2000, &pool, &err), ALX_OK);
    for (int i = 0; i < 1000; i++) {
        submit(pool, &ran, NULL);
    }
    pool_free(pool);
    assert_int_equal(ran, 1000);
    pool_free(NULL);
}

static void a_closed_pool_has_run_its_jobs_and_refuses_more(void **state)
{
    struct pool *pool;
    struct alx_error err;
    _Atomic int ran = 0;
    struct job *late = job_new(&ran, NULL);

    (void)state;
    assert_int_equal(pool_new("p", 2, 100, &pool, &err), ALX_OK);
    for (int i = 0; i < 100; i++) {
        submit(pool, &ran, NULL);
    }
    pool_close(pool);
    assert_int_equal(ran, 100);
    assert_int_equal(pool_submit(pool, &late->job, &err), ALX_UNAVAILABLE);
    free(late);
    pool_free(pool);
    assert_int_equal(ran, 100);
}

/* The three jobs wait for each other, so fewer threads would deadlock. */
static void as_many_jobs_run_at_once_as_there_are_threads(void **state)
{
    struct pool *pool;
    struct alx_error err;
    pthread_barrier_t gate;
    _Atomic int ran = 0;

    (void)state;
    assert_int_equal(pthread_barrier_init(&gate, NULL, 3), 0);
    assert_int_equal(pool_new("p", 3, 10, &pool, &err), ALX_OK);
    for (int i = 0; i < 3; i++) {
        submit(pool, &ran, &gate);
    }
    pool_free(pool);
    assert_int_equal(ran, 3);
    (void)pthread_barrier_destroy(&gate);
}

static void full_queue_refuses_jobs(void **state)
{
    struct pool *pool;
    struct alx_error err;
    pthread_barrier_t gate;
    _Atomic int ran = 0;
    int refused = 0;

    (void)state;
    assert_int_equal(pthread_barrier_init(&gate, NULL, 2), 0);
    assert_int_equal(pool_new("p", 1, 5, &pool, &err), ALX_OK);
    submit(pool, &ran, &gate); /* blocks the only thread */
    for (int i = 0; i < 10; i++) {
        struct job *job = job_new(&ran, NULL);

        if (pool_submit(pool, &job->job, &err) != ALX_OK) {
            assert_int_equal(err.code, ALX_UNAVAILABLE);
            refused++;
            free(job);
        }
    }
    assert_in_range(refused, 5, 6); /* the first job may or may not be dequeued yet */
    (void)pthread_barrier_wait(&gate);
    pool_free(pool);
    assert_int_equal(ran, 11 - refused);
    (void)pthread_barrier_destroy(&gate);
}

struct submitter {
    struct pool *pool;
    _Atomic int *ran;
};

static void *submit_many(void *arg)
{
    struct submitter *submitter = arg;

    for (int i = 0; i < 500; i++) {
        submit(submitter->pool, submitter->ran, NULL);
    }
    return NULL;
}

static void many_threads_may_submit(void **state)
{
    struct pool *pool;
    struct alx_error err;
    pthread_t threads[4];
    _Atomic int ran = 0;

    (void)state;
    assert_int_equal(pool_new("p", 2, 5000, &pool, &err), ALX_OK);
    struct submitter submitter = {pool, &ran};

    for (int i = 0; i < 4; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, submit_many, &submitter), 0);
    }
    for (int i = 0; i < 4; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
    pool_free(pool);
    assert_int_equal(ran, 2000);
}

struct traced {
    struct pool_job job;
    _Atomic uint64_t request, waited_ns;
};

static void run_traced(struct pool_job *job)
{
    struct traced *traced = container_of(job, struct traced, job);
    struct trace_waits waits = {0};

    trace_take_waits(&waits);
    traced->request = trace_request();
    traced->waited_ns = trace_sum_waits(&waits);
}

static void job_inherits_the_request_id_of_its_submitter(void **state)
{
    struct traced job = {.job.run = run_traced};
    struct pool *pool;
    struct alx_error err;

    (void)state;
    assert_int_equal(pool_new("traced", 1, 10, &pool, &err), ALX_OK);
    (void)trace_set_request(42);
    assert_int_equal(pool_submit(pool, &job.job, &err), ALX_OK);
    (void)trace_set_request(0);
    pool_free(pool);
    assert_int_equal(job.request, 42);
    assert_true(job.waited_ns > 0); /* time spent waiting for a thread */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_job_runs_once_before_the_pool_is_freed),
        cmocka_unit_test(job_inherits_the_request_id_of_its_submitter),
        cmocka_unit_test(a_closed_pool_has_run_its_jobs_and_refuses_more),
        cmocka_unit_test(as_many_jobs_run_at_once_as_there_are_threads),
        cmocka_unit_test(full_queue_refuses_jobs),
        cmocka_unit_test(many_threads_may_submit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
