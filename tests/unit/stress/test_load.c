/* Tests for the load generator: each step runs once, errors end a thread and are reported, and the
 * rate limit holds. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/list.h"
#include "common/base/pool.h"
#include "stress/load.h"

#define STEPS 1000u
static atomic_uint done[STEPS];

static enum alx_code count_step(struct load *load, unsigned thread, uint64_t number,
                                uint64_t *out_bytes, struct alx_error *err)
{
    (void)load;
    (void)thread;
    (void)alx_fail(err, ALX_UNAVAILABLE, "tried again"); /* an error that a retry recovered from */
    atomic_fetch_add(&done[number % STEPS], 1);
    *out_bytes = 10;
    return ALX_OK;
}

static void each_step_runs_exactly_once(void **state)
{
    struct load load = {.threads = 8,
                        .start_ms = LOAD_AT_ONCE,
                        .timeout_ms = 600000,
                        .warmup_ms = 600000, /* applies only to timed runs */
                        .step_count = STEPS,
                        .step = count_step};
    struct alx_error err;

    (void)state;
    assert_int_equal(load_run(&load, &err), ALX_OK);
    for (size_t i = 0; i < STEPS; i++) {
        assert_int_equal(atomic_exchange(&done[i], 0), 1);
    }
    assert_int_equal(load.step_total, STEPS);
    assert_int_equal(load.latency.count, STEPS);
    assert_int_equal(load.byte_total, STEPS * 10);
    assert_int_equal(json_array_size(load.errors), 0);
    json_decref(load.errors);
}

static void the_rate_is_an_upper_limit(void **state)
{
    struct load load = {.threads = 4,
                        .start_ms = LOAD_AT_ONCE,
                        .timeout_ms = 600000,
                        .warmup_ms = 50,
                        .counted_ms = 50,
                        .rate = 1000,
                        .step = count_step};
    struct alx_error err;
    unsigned total = 0;

    (void)state;
    assert_int_equal(load_run(&load, &err), ALX_OK);
    for (size_t i = 0; i < STEPS; i++) {
        total += atomic_exchange(&done[i], 0);
    }
    assert_in_range(total, 1, 100);
    assert_true(load.step_total <= total);
    json_decref(load.errors);
}

static enum alx_code fail_step(struct load *load, unsigned thread, uint64_t number,
                               uint64_t *out_bytes, struct alx_error *err)
{
    (void)load;
    (void)number;
    (void)out_bytes;
    return thread == 0   ? alx_fail(err, ALX_OUT_OF_RANGE, "nothing left")
           : thread == 1 ? alx_fail(err, ALX_NOT_FOUND, "no file")
                         : alx_fail(err, ALX_UNAVAILABLE, "no master");
}

static void errors_end_the_run_and_are_reported_once(void **state)
{
    struct load load = {
        .threads = 5, .start_ms = LOAD_AT_ONCE, .timeout_ms = 600000, .step = fail_step};
    struct alx_error err;

    (void)state;
    assert_int_equal(load_run(&load, &err), ALX_OK);
    assert_int_equal(load.step_total, 0);
    assert_int_equal(json_array_size(load.errors), 2);
    assert_string_equal(json_string_value(json_array_get(load.errors, 0)), "no file");
    assert_string_equal(json_string_value(json_array_get(load.errors, 1)), "no master");
    json_decref(load.errors);
}

#define LANES 16u

/* A step that completes asynchronously on a pool thread. */
struct async_step {
    struct pool_job job;
    struct load *load;
    unsigned thread;
    uint64_t number;
};
static struct async_step async_steps[LANES];

static void run_async_step(struct pool_job *job)
{
    struct async_step *self = container_of(job, struct async_step, job);
    struct alx_error err = {.code = ALX_OK};

    atomic_fetch_add(&done[self->number % STEPS], 1);
    if (self->number == STEPS / 2) {
        (void)alx_fail(&err, ALX_NOT_FOUND, "no file");
    }
    load_done(self->load, self->thread, &err);
}

static void start_step(struct load *load, unsigned thread, uint64_t number)
{
    struct alx_error err;

    async_steps[thread] = (struct async_step){
        .job = {.run = run_async_step}, .load = load, .thread = thread, .number = number};
    assert_int_equal(pool_submit(load->context, &async_steps[thread].job, &err), ALX_OK);
}

static void steps_can_be_asynchronous(void **state)
{
    struct load load = {.threads = LANES,
                        .start_ms = LOAD_AT_ONCE,
                        .timeout_ms = 600000,
                        .step_count = STEPS,
                        .start = start_step};
    struct alx_error err;
    struct pool *pool;

    (void)state;
    assert_int_equal(pool_new("answers", 3, LANES, &pool, &err), ALX_OK);
    for (int rate = 0; rate <= 20000; rate += 20000) { /* unthrottled, then rate limited */
        load.rate = rate;
        load.context = pool;
        load.start_ms = LOAD_AT_ONCE;
        load.next = load.step_total = 0;
        assert_int_equal(load_run(&load, &err), ALX_OK);
        for (size_t i = 0; i < STEPS; i++) {
            assert_int_equal(atomic_exchange(&done[i], 0), 1);
        }
        assert_int_equal(load.step_total, STEPS - 1); /* one failed, the rest continued */
        assert_int_equal(json_array_size(load.errors), 1);
        json_decref(load.errors);
    }
    pool_free(pool);
}

static void missed_start_time_fails_the_run(void **state)
{
    struct load load = {.threads = 1, .start_ms = 1, .timeout_ms = 600000, .step = count_step};
    struct alx_error err;

    (void)state;
    assert_int_equal(load_run(&load, &err), ALX_FAILED_PRECONDITION);
    assert_non_null(strstr(err.message, "--cluster-start-delay"));
    json_decref(load.errors);
}

static enum alx_code interrupt_step(struct load *load, unsigned thread, uint64_t number,
                                    uint64_t *out_bytes, struct alx_error *err)
{
    (void)load;
    (void)thread;
    (void)out_bytes;
    (void)err;
    return number == 10 && raise(SIGINT) != 0 ? ALX_INTERNAL : ALX_OK;
}

/* Must run last, since the process stays interrupted. */
static void interrupt_ends_the_run_with_a_result(void **state)
{
    struct load load = {
        .threads = 2, .start_ms = LOAD_AT_ONCE, .timeout_ms = 600000, .step = interrupt_step};
    struct alx_error err;

    (void)state;
    assert_int_equal(load_run(&load, &err), ALX_OK);
    assert_in_range(load.step_total, 10, UINT32_MAX);
    assert_int_equal(json_array_size(load.errors), 1);
    assert_string_equal(json_string_value(json_array_get(load.errors, 0)), "interrupted");
    json_decref(load.errors);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_step_runs_exactly_once),
        cmocka_unit_test(the_rate_is_an_upper_limit),
        cmocka_unit_test(errors_end_the_run_and_are_reported_once),
        cmocka_unit_test(steps_can_be_asynchronous),
        cmocka_unit_test(missed_start_time_fails_the_run),
        cmocka_unit_test(interrupt_ends_the_run_with_a_result),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
