/* An event loop on a thread of its own (libuv). What a loop owns is touched by its thread alone;
 * other threads send it tasks. */
#ifndef ALX_NET_LOOP_H
#define ALX_NET_LOOP_H

#include <stdbool.h>
#include <uv.h>

#include "common/base/list.h"
#include "common/base/status.h"

struct loop;

/* Embedded in the sender's struct; belongs to the loop from loop_post() until run() is entered. */
struct loop_task {
    void (*run)(struct loop_task *task); /* on the loop's thread, exactly once */
    struct loop_task *next;              /* private */
};

/* Start a loop on a new thread. @name is truncated to 15 bytes. */
ALX_MUST_USE enum alx_code loop_start(const char *name, struct loop **out_loop,
                                      struct alx_error *err);

/* Create a loop without a thread. It runs only inside loop_drive() and loop_stop(). */
ALX_MUST_USE enum alx_code loop_new_driven(struct loop **out_loop, struct alx_error *err);

/* Run one iteration of such a loop, on one thread at a time. @wait: block until there is an
 * event. */
void loop_drive(struct loop *loop, bool wait);

/* Queue @task from any thread. Lock-free, and cannot fail because it does not allocate. Tasks of
 * one sender run in order. A busy loop is woken only once for many tasks. Tasks still run after
 * loop_stop() has begun, until none is left. */
void loop_post(struct loop *loop, struct loop_task *task);

uv_loop_t *loop_uv(struct loop *loop); /* for use on the loop's thread */
bool loop_is_current(const struct loop *loop);

/* Run @task on the loop and wait for it (not from the loop's own thread). */
void loop_run_sync(struct loop *loop, struct loop_task *task);

/* Wait until all user handles are closed and no task is left, then join and free the loop. Do not
 * call from the loop's thread. NULL is a no-op. */
void loop_stop(struct loop *loop);

/* Translate a libuv error where it enters: "<what>: <uv_strerror>". */
enum alx_code alx_from_uv(struct alx_error *err, int uv_error, const char *format, ...)
    ALX_PRINTF(3, 4);

#endif
