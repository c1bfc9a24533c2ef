/* Per-loop work of the server.
 *
 * In each turn, sockets and inboxes fill nghttp2's queues. The end of the turn (uv_check, and
 * uv_prepare for timers' output) flushes them with one write per connection. Handlers that waited
 * for queue space (on_writable) then queue more, which is sent in the same turn for a bounded
 * number of rounds. The rest waits until the sockets have been polled again. */
#include "common/rpc/server/server_internal.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/assert.h"
#include "common/base/clock.h"

#define ROUNDS_MAX 8u
#define SWEEP_MIN_MS 10u
#define SWEEP_MAX_MS 1000u

static void flush_connections(struct server_loop *loop)
{
    struct list_node round, *node;

    list_init(&round);
    list_splice_back(&round, &loop->dirty);
    while ((node = list_pop_front(&round)) != NULL) {
        struct server_connection *connection = container_of(node, struct server_connection, dirty);

        if (server_connection_flush(connection)) {
            server_connection_dirty(connection);
        }
    }
}

static void run_events(struct server_loop *loop)
{
    struct list_node round, *node;

    list_init(&round);
    list_splice_back(&round, &loop->events);
    while ((node = list_pop_front(&round)) != NULL) {
        server_call_run_events(container_of(node, struct rpc_call, event));
    }
}

/* Update the counters once per turn, because all loops share them. */
static void flush_counters(struct server_loop *loop)
{
    const struct server_metrics *metrics = &loop->server->metrics;

    if (loop->calls_counted != 0) {
        metric_add(metrics->calls, (int64_t)loop->calls_counted);
        loop->calls_counted = 0;
    }
    if (loop->received_bytes != 0) {
        metric_add(metrics->received_bytes, (int64_t)loop->received_bytes);
        loop->received_bytes = 0;
    }
    if (loop->sent_bytes != 0) {
        metric_add(metrics->sent_bytes, (int64_t)loop->sent_bytes);
        loop->sent_bytes = 0;
    }
}

static void end_turn(struct server_loop *loop)
{
    for (unsigned i = 0; i < ROUNDS_MAX; i++) {
        if (list_empty(&loop->dirty) && list_empty(&loop->events)) {
            break;
        }
        flush_connections(loop);
        run_events(loop);
    }
    if ((!list_empty(&loop->dirty) || !list_empty(&loop->events)) && !loop->flush_posted) {
        loop->flush_posted = true;
        loop_post(loop->loop, &loop->flush_task);
    }
    flush_counters(loop);
}

static void flush_again(struct loop_task *task)
{
    /* This task only keeps the loop from sleeping; end_turn() does the work. */
    container_of(task, struct server_loop, flush_task)->flush_posted = false;
}

static void on_check(uv_check_t *check)
{
    end_turn(container_of(check, struct server_loop, check));
}

static void on_prepare(uv_prepare_t *prepare)
{
    end_turn(container_of(prepare, struct server_loop, prepare));
}

/* --- Timers --- */

static void on_sweep(uv_timer_t *timer)
{
    struct server_loop *loop = container_of(timer, struct server_loop, sweep_timer);
    uint64_t now_ms = clock_mono_ms(clock_real());

    list_for_each (node, &loop->connections) {
        server_connection_sweep(container_of(node, struct server_connection, link), now_ms);
    }
    if (loop->index == 0 && loop->server->options.auth != NULL) {
        rpc_auth_purge(loop->server->options.auth, now_ms);
    }
}

static void on_deadline(uv_timer_t *timer);

static void arm_deadline_timer(struct server_loop *loop, uint64_t at_ms)
{
    uint64_t now_ms = clock_mono_ms(clock_real());

    loop->armed_ms = at_ms;
    uv_update_time(loop_uv(loop->loop)); /* timers are relative to the cached time */
    (void)uv_timer_start(&loop->deadline_timer, on_deadline, at_ms > now_ms ? at_ms - now_ms : 0,
                         0); /* fails on a closed handle only */
}

static void on_deadline(uv_timer_t *timer)
{
    struct server_loop *loop = container_of(timer, struct server_loop, deadline_timer);
    uint64_t next_ms;

    loop->armed_ms = UINT64_MAX;
    wheel_advance(&loop->wheel, clock_mono_ms(clock_real()));
    next_ms = wheel_next_ms(&loop->wheel);
    if (next_ms != UINT64_MAX && next_ms < loop->armed_ms) {
        arm_deadline_timer(loop, next_ms);
    }
}

void server_loop_add_deadline(struct server_loop *loop, struct rpc_call *call)
{
    /* An empty wheel is not advanced, so catch up before adding to it. */
    if (loop->armed_ms == UINT64_MAX) {
        wheel_advance(&loop->wheel, clock_mono_ms(clock_real()));
    }
    wheel_add(&loop->wheel, &call->deadline, call->deadline_ms);
    if (call->deadline_ms < loop->armed_ms) {
        arm_deadline_timer(loop, call->deadline_ms);
    }
}

/* --- Starting --- */

static uint64_t sweep_ms(const struct rpc_server_options *options)
{
    uint32_t shorter = options->keepalive_ms < options->keepalive_timeout_ms
                           ? options->keepalive_ms
                           : options->keepalive_timeout_ms;
    uint32_t sweep = shorter / 4;

    return sweep < SWEEP_MIN_MS ? SWEEP_MIN_MS : sweep > SWEEP_MAX_MS ? SWEEP_MAX_MS : sweep;
}

static void run_start(struct loop_task *task)
{
    struct server_loop *loop = container_of(task, struct server_loop, start_task);
    uv_loop_t *uv = loop_uv(loop->loop);
    uint64_t every_ms = sweep_ms(&loop->server->options);

    /* None of these can fail: they only fill in the handles. */
    (void)uv_prepare_init(uv, &loop->prepare);
    (void)uv_check_init(uv, &loop->check);
    (void)uv_timer_init(uv, &loop->sweep_timer);
    (void)uv_timer_init(uv, &loop->deadline_timer);
    (void)uv_prepare_start(&loop->prepare, on_prepare);
    (void)uv_check_start(&loop->check, on_check);
    (void)uv_timer_start(&loop->sweep_timer, on_sweep, every_ms, every_ms);
}

static void run_stop(struct loop_task *task);
static void run_cut(struct loop_task *task);
static void run_close(struct loop_task *task);

enum alx_code server_loop_start(struct rpc_server *server, struct server_loop *loop,
                                struct alx_error *err)
{
    char name[32];
    enum alx_code code;

    loop->server = server;
    loop->index = (unsigned)(loop - server->loops);
    list_init(&loop->connections);
    list_init(&loop->dirty);
    list_init(&loop->events);
    list_init(&loop->free_calls);
    loop->armed_ms = UINT64_MAX;
    wheel_init(&loop->wheel, clock_mono_ms(clock_real()));
    loop->flush_task.run = flush_again;
    loop->start_task.run = run_start;
    loop->stop_task.run = run_stop;
    loop->cut_task.run = run_cut;
    loop->close_task.run = run_close;
    loop->read_buffer = malloc(SERVER_READ_BYTES);
    if (loop->read_buffer == NULL || !server_wire_init(&loop->wire)) {
        free(loop->read_buffer);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for an event loop of server %s",
                        server->name);
    }
    (void)snprintf(name, sizeof(name), "%.10s-rpc%u", server->name, loop->index);
    code = loop_start(name, &loop->loop, err);
    if (code != ALX_OK) {
        free(loop->read_buffer);
        server_wire_deinit(&loop->wire);
        return code;
    }
    loop_run_sync(loop->loop, &loop->start_task);
    return ALX_OK;
}

/* --- Stopping --- */

void server_loop_gone(struct server_loop *loop)
{
    if (loop->stopping && !loop->done && loop->alive_count == 0 && loop->call_count == 0) {
        loop->done = true;
        server_loop_empty(loop->server);
    }
}

static void run_stop(struct loop_task *task)
{
    struct server_loop *loop = container_of(task, struct server_loop, stop_task);

    loop->stopping = true;
    list_for_each (node, &loop->connections) {
        server_connection_go_away(container_of(node, struct server_connection, link));
    }
    server_loop_gone(loop);
}

static void run_cut(struct loop_task *task)
{
    struct server_loop *loop = container_of(task, struct server_loop, cut_task);

    while (!list_empty(&loop->connections)) {
        server_connection_close(
            container_of(loop->connections.next, struct server_connection, link));
    }
}

static void run_close(struct loop_task *task)
{
    struct server_loop *loop = container_of(task, struct server_loop, close_task);

    uv_close((uv_handle_t *)&loop->prepare, NULL);
    uv_close((uv_handle_t *)&loop->check, NULL);
    uv_close((uv_handle_t *)&loop->sweep_timer, NULL);
    uv_close((uv_handle_t *)&loop->deadline_timer, NULL);
}

void server_loop_begin_stop(struct server_loop *loop)
{
    loop_post(loop->loop, &loop->stop_task);
}

void server_loop_force_close(struct server_loop *loop)
{
    loop_post(loop->loop, &loop->cut_task);
}

void server_loop_close(struct server_loop *loop)
{
    loop_post(loop->loop, &loop->close_task);
    loop_stop(loop->loop);
    ALX_ASSERT(list_empty(&loop->connections) && loop->call_count == 0);
    server_call_free_all(loop);
    server_wire_deinit(&loop->wire);
    free(loop->read_buffer);
}
