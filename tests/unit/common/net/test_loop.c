/* The guarantees of the event loop, tested from many threads. */
#include "common/net/loop.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#define SENDERS 4u
#define TASKS 5000u

struct numbered {
    struct loop_task task;
    struct loop *loop;
    unsigned sender;
    unsigned number;
};

/* Accessed only on the loop's thread. */
static unsigned next_number[SENDERS];
static unsigned out_of_order;
static unsigned off_loop;

static void numbered_run(struct loop_task *task)
{
    struct numbered *numbered = container_of(task, struct numbered, task);

    out_of_order += next_number[numbered->sender] != numbered->number;
    next_number[numbered->sender] = numbered->number + 1;
    off_loop += !loop_is_current(numbered->loop);
    free(numbered);
}

struct sender {
    pthread_t thread;
    struct loop *loop;
    unsigned index;
};

static void *send_all(void *argument)
{
    struct sender *sender = argument;

    for (unsigned i = 0; i < TASKS; i++) {
        struct numbered *numbered = calloc(1, sizeof(*numbered));

        if (numbered == NULL) {
            abort();
        }
        numbered->task.run = numbered_run;
        numbered->loop = sender->loop;
        numbered->sender = sender->index;
        numbered->number = i;
        loop_post(sender->loop, &numbered->task);
    }
    return NULL;
}

static void tasks_of_each_sender_run_once_in_order_on_the_loop(void **state)
{
    struct sender senders[SENDERS];
    struct loop *loop = NULL;
    struct alx_error err;

    (void)state;
    memset(next_number, 0, sizeof(next_number));
    out_of_order = off_loop = 0;
    assert_int_equal(loop_start("test-loop-with-a-long-name", &loop, &err), ALX_OK);
    assert_false(loop_is_current(loop));
    for (unsigned i = 0; i < SENDERS; i++) {
        senders[i] = (struct sender){.loop = loop, .index = i};
        assert_int_equal(pthread_create(&senders[i].thread, NULL, send_all, &senders[i]), 0);
    }
    for (unsigned i = 0; i < SENDERS; i++) {
        (void)pthread_join(senders[i].thread, NULL);
    }
    loop_stop(loop); /* runs the tasks that are still queued */
    for (unsigned i = 0; i < SENDERS; i++) {
        assert_int_equal(next_number[i], TASKS);
    }
    assert_int_equal(out_of_order, 0);
    assert_int_equal(off_loop, 0);
}

struct chain {
    struct loop_task task;
    struct loop *loop;
    unsigned left;
    bool done;
};

static void chain_run(struct loop_task *task)
{
    struct chain *chain = container_of(task, struct chain, task);

    if (chain->left == 0) {
        chain->done = true;
        return;
    }
    chain->left--;
    loop_post(chain->loop, &chain->task);
}

static void a_task_may_post_itself_again_also_while_stopping(void **state)
{
    struct chain chain = {.task.run = chain_run, .left = 1000};
    struct loop *loop = NULL;
    struct alx_error err;

    (void)state;
    assert_int_equal(loop_start("chain", &loop, &err), ALX_OK);
    chain.loop = loop;
    loop_post(loop, &chain.task);
    loop_stop(loop);
    assert_true(chain.done);
}

struct sum {
    struct loop_task task;
    int value;
};

static void sum_run(struct loop_task *task)
{
    container_of(task, struct sum, task)->value++;
}

static void run_sync_returns_after_the_task_ran(void **state)
{
    struct sum sum = {.task.run = sum_run};
    struct loop *loop = NULL;
    struct alx_error err;

    (void)state;
    assert_int_equal(loop_start("sync", &loop, &err), ALX_OK);
    for (int i = 1; i <= 1000; i++) {
        loop_run_sync(loop, &sum.task);
        assert_int_equal(sum.value, i);
    }
    loop_stop(loop);
}

struct ticking {
    struct loop_task task;
    struct loop *loop;
    uv_timer_t timer;
    unsigned ticks;
    bool closed;
};

static void ticking_closed(uv_handle_t *handle)
{
    container_of((uv_timer_t *)handle, struct ticking, timer)->closed = true;
}

static void ticking_tick(uv_timer_t *timer)
{
    if (++container_of(timer, struct ticking, timer)->ticks == 5) {
        uv_close((uv_handle_t *)timer, ticking_closed);
    }
}

static void ticking_run(struct loop_task *task)
{
    struct ticking *ticking = container_of(task, struct ticking, task);

    assert_int_equal(uv_timer_init(loop_uv(ticking->loop), &ticking->timer), 0);
    assert_int_equal(uv_timer_start(&ticking->timer, ticking_tick, 1, 1), 0);
}

static void stop_waits_for_the_users_handles(void **state)
{
    struct ticking ticking = {.task.run = ticking_run};
    struct loop *loop = NULL;
    struct alx_error err;

    (void)state;
    assert_int_equal(loop_start("tick", &loop, &err), ALX_OK);
    ticking.loop = loop;
    loop_post(loop, &ticking.task);
    loop_stop(loop);
    assert_int_equal(ticking.ticks, 5);
    assert_true(ticking.closed);
    loop_stop(NULL);
}

static void libuv_errors_map_to_codes_and_messages(void **state)
{
    struct alx_error err;

    (void)state;
    assert_int_equal(alx_from_uv(&err, UV_EADDRINUSE, "port %d", 19998), ALX_ALREADY_EXISTS);
    assert_string_equal(err.message, "port 19998: address already in use");
    assert_int_equal(err.posix, EADDRINUSE);
    assert_int_equal(alx_from_uv(&err, UV_ECONNREFUSED, "x"), ALX_UNAVAILABLE);
    assert_int_equal(err.posix, ECONNREFUSED);
    assert_int_equal(alx_from_uv(&err, UV_ETIMEDOUT, "x"), ALX_UNAVAILABLE);
    assert_int_equal(alx_from_uv(&err, UV_EOF, "x"), ALX_UNAVAILABLE);
    assert_string_equal(err.message, "x: closed by the peer");
    assert_int_equal(alx_from_uv(&err, UV_EAI_NONAME, "looking up nowhere"), ALX_UNAVAILABLE);
    assert_int_equal(alx_from_uv(&err, UV_ENOMEM, "x"), ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(alx_from_uv(NULL, UV_ENOENT, "x"), ALX_NOT_FOUND);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tasks_of_each_sender_run_once_in_order_on_the_loop),
        cmocka_unit_test(a_task_may_post_itself_again_also_while_stopping),
        cmocka_unit_test(run_sync_returns_after_the_task_ran),
        cmocka_unit_test(stop_waits_for_the_users_handles),
        cmocka_unit_test(libuv_errors_map_to_codes_and_messages),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
