/* An event loop that runs on its own thread or is driven by its callers.
 *
 * The inbox is a lock-free stack. The loop takes the whole stack at once and reverses it, which
 * restores each sender's order. Only a sender that finds the stack empty rings the doorbell
 * (uv_async_send), so a burst costs one wakeup.
 *
 * To stop, the doorbell handle is unreferenced, so uv_run() returns once the users' handles are
 * closed. A sender may still be between its push and its ring. @senders counts those, and the loop
 * is freed only when it is zero. */
#include "common/net/loop.h"

#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"

#define NAME_BYTES 16u /* of a Linux thread, with its NUL */

struct loop {
    uv_loop_t uv;
    uv_async_t doorbell;
    bool driven; /* it has no thread */
    pthread_t thread;
    char name[NAME_BYTES];
    struct loop_task stop; /* posted by loop_stop() */
    /* Written by other threads: on a cache line of its own. */
    _Alignas(64) _Atomic(struct loop_task *) inbox; /* newest first */
    _Atomic unsigned senders;
};

static _Thread_local const struct loop *current;

/* Run all queued tasks. Returns true if there were any. */
static bool drain(struct loop *loop)
{
    struct loop_task *newest = atomic_exchange_explicit(&loop->inbox, NULL, memory_order_acq_rel);
    struct loop_task *oldest = NULL;

    while (newest != NULL) {
        struct loop_task *older = newest->next;

        newest->next = oldest;
        oldest = newest;
        newest = older;
    }
    if (oldest == NULL) {
        return false;
    }
    while (oldest != NULL) {
        struct loop_task *task = oldest;

        oldest = task->next; /* run() may free the task */
        task->run(task);
    }
    return true;
}

static void doorbell_rang(uv_async_t *doorbell)
{
    (void)drain(container_of(doorbell, struct loop, doorbell));
}

static void stop_run(struct loop_task *task)
{
    struct loop *loop = container_of(task, struct loop, stop);

    uv_unref((uv_handle_t *)&loop->doorbell);
}

/* Block signals, which belong to the application's threads. That includes SIGPIPE from sendfile(2),
 * which has no MSG_NOSIGNAL; errno reports the same. Faults stay unblocked for sanitizers and core
 * dumps. */
static void block_signals(void)
{
    static const int faults[] = {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT, SIGTRAP, SIGPROF};
    sigset_t set;

    (void)sigfillset(&set);
    for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++) {
        (void)sigdelset(&set, faults[i]);
    }
    (void)pthread_sigmask(SIG_BLOCK, &set, NULL); /* fails on a wrong first argument only */
}

static void run_until_stopped(struct loop *loop)
{
    const struct loop *before = current;

    current = loop;
    /* Returns when only the unreferenced doorbell is left; a task that came meanwhile may open
     * handles again. */
    do {
        (void)uv_run(&loop->uv, UV_RUN_DEFAULT);
    } while (atomic_load(&loop->senders) != 0 || drain(loop) || uv_loop_alive(&loop->uv));
    uv_close((uv_handle_t *)&loop->doorbell, NULL);
    (void)uv_run(&loop->uv, UV_RUN_DEFAULT);
    current = before;
}

static void *loop_main(void *argument)
{
    struct loop *loop = argument;

    block_signals();
    (void)pthread_setname_np(pthread_self(), loop->name); /* cosmetic */
    run_until_stopped(loop);
    return NULL;
}

enum alx_code alx_from_uv(struct alx_error *err, int uv_error, const char *format, ...)
{
    char what[ALX_ERROR_MESSAGE_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(what, sizeof(what), format, args); /* may truncate */
    va_end(args);
    switch (uv_error) {
    case UV_EADDRINUSE:
        return alx_fail_posix(err, ALX_ALREADY_EXISTS, EADDRINUSE, "%s: %s", what,
                              uv_strerror(uv_error));
    case UV_ETIMEDOUT: /* connect timeout: nothing was sent, so another peer may be tried */
        return alx_fail_posix(err, ALX_UNAVAILABLE, ETIMEDOUT, "%s: %s", what,
                              uv_strerror(uv_error));
    case UV_EOF:
        return alx_fail_posix(err, ALX_UNAVAILABLE, ECONNRESET, "%s: closed by the peer", what);
    default:
        break;
    }
    if (uv_error < -3000 && uv_error > -4000) { /* UV_EAI_*: name look-up */
        return alx_fail(err, ALX_UNAVAILABLE, "%s: %s", what, uv_strerror(uv_error));
    }
    return alx_from_errno(err, -uv_error, "%s", what);
}

static enum alx_code open_loop(struct loop *loop, struct alx_error *err)
{
    int rc = uv_loop_init(&loop->uv);

    if (rc != 0) {
        return alx_from_uv(err, rc, "starting event loop %s", loop->name);
    }
    rc = uv_async_init(&loop->uv, &loop->doorbell, doorbell_rang);
    if (rc == 0) {
        rc = loop->driven ? 0 : -pthread_create(&loop->thread, NULL, loop_main, loop);
        if (rc == 0) {
            return ALX_OK;
        }
        uv_close((uv_handle_t *)&loop->doorbell, NULL);
        (void)uv_run(&loop->uv, UV_RUN_DEFAULT);
    }
    (void)uv_loop_close(&loop->uv); /* holds nothing any more */
    return alx_from_uv(err, rc, "starting event loop %s", loop->name);
}

static enum alx_code loop_new(const char *name, bool driven, struct loop **out_loop,
                              struct alx_error *err)
{
    struct loop *loop = aligned_alloc(_Alignof(struct loop), sizeof(*loop));
    enum alx_code code;

    if (loop == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for event loop %s", name);
    }
    memset(loop, 0, sizeof(*loop));
    (void)snprintf(loop->name, sizeof(loop->name), "%s", name); /* may truncate */
    loop->driven = driven;
    loop->stop.run = stop_run;
    code = open_loop(loop, err);
    if (code != ALX_OK) {
        free(loop);
        return code;
    }
    *out_loop = loop;
    return ALX_OK;
}

enum alx_code loop_start(const char *name, struct loop **out_loop, struct alx_error *err)
{
    return loop_new(name, false, out_loop, err);
}

enum alx_code loop_new_driven(struct loop **out_loop, struct alx_error *err)
{
    return loop_new("of its callers", true, out_loop, err);
}

void loop_drive(struct loop *loop, bool wait)
{
    const struct loop *before = current;

    ALX_ASSERT(loop->driven);
    current = loop;
    (void)uv_run(&loop->uv, wait ? UV_RUN_ONCE : UV_RUN_NOWAIT);
    current = before;
}

void loop_post(struct loop *loop, struct loop_task *task)
{
    struct loop_task *newest;

    atomic_fetch_add_explicit(&loop->senders, 1, memory_order_acquire);
    newest = atomic_load_explicit(&loop->inbox, memory_order_relaxed);
    /* Acquire pairs with drain(). uv_async_send() begins with a relaxed load of its pending flag,
     * and a stale value would lose the wakeup on a weakly ordered CPU. */
    do {
        task->next = newest;
    } while (!atomic_compare_exchange_weak_explicit(&loop->inbox, &newest, task,
                                                    memory_order_acq_rel, memory_order_relaxed));
    if (newest == NULL) {
        (void)uv_async_send(&loop->doorbell); /* fails on a handle of another kind only */
    }
    atomic_fetch_sub_explicit(&loop->senders, 1, memory_order_release);
}

uv_loop_t *loop_uv(struct loop *loop)
{
    return &loop->uv;
}

bool loop_is_current(const struct loop *loop)
{
    return current == loop;
}

struct sync_task {
    struct loop_task task;
    struct loop_task *inner;
    uv_sem_t done;
};

static void sync_run(struct loop_task *task)
{
    struct sync_task *sync = container_of(task, struct sync_task, task);

    sync->inner->run(sync->inner);
    uv_sem_post(&sync->done);
}

void loop_run_sync(struct loop *loop, struct loop_task *task)
{
    struct sync_task sync = {.task.run = sync_run, .inner = task};
    int rc = uv_sem_init(&sync.done, 0);

    ALX_ASSERT(rc == 0);
    ALX_ASSERT(!loop_is_current(loop));
    loop_post(loop, &sync.task);
    uv_sem_wait(&sync.done);
    uv_sem_destroy(&sync.done);
}

void loop_stop(struct loop *loop)
{
    int rc;

    if (loop == NULL) {
        return;
    }
    ALX_ASSERT(!loop_is_current(loop));
    loop_post(loop, &loop->stop);
    if (loop->driven) {
        run_until_stopped(loop);
    } else {
        (void)pthread_join(loop->thread, NULL); /* ours, joined once */
    }
    while (atomic_load(&loop->senders) != 0) {
        (void)sched_yield();
    }
    ALX_ASSERT(atomic_load(&loop->inbox) == NULL);
    rc = uv_loop_close(&loop->uv);
    ALX_ASSERT(rc == 0); /* else a user left a handle open */
    free(loop);
}
