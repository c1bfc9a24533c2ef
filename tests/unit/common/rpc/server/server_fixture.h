/* Test fixture: an RPC server with a small service. */
#ifndef TEST_SERVER_FIXTURE_H
#define TEST_SERVER_FIXTURE_H

#include "server_peer.h"

#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/stat.h>

#define MESSAGE_MAX 1000u

/* --- The service --- */

static _Atomic unsigned cancels, releases, writables, messages;
static struct rpc_call *_Atomic held;              /* set by Hold; the test finishes the call */
static _Atomic unsigned gates_reached, gates_open; /* used by Gate */

static inline void echo(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    rpc_call_reply_bytes(call, request);
}

static inline void hold(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    (void)request;
    atomic_store(&held, call);
}

/* Block the loop until the test opens the gate. Times out so that a failed test does not hang. */
static inline void gate(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    unsigned number = atomic_fetch_add(&gates_reached, 1) + 1;
    uint64_t until_ms = clock_mono_ms(clock_real()) + PEER_WAIT_MS;

    (void)service;
    while (atomic_load(&gates_open) < number && clock_mono_ms(clock_real()) < until_ms) {
        (void)usleep(1000);
    }
    rpc_call_reply_bytes(call, request);
}

static inline void hold_start(void *service, struct rpc_call *call)
{
    (void)service;
    atomic_store(&held, call);
}

static inline void note_cancel(void *service, struct rpc_call *call)
{
    (void)service;
    (void)call;
    atomic_fetch_add(&cancels, 1);
}

static inline void note_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    (void)service;
    (void)call;
    (void)message;
    atomic_fetch_add(&messages, 1);
}

static inline void note_writable(void *service, struct rpc_call *call)
{
    (void)service;
    (void)call;
    atomic_fetch_add(&writables, 1);
}

static inline void bidi_start(void *service, struct rpc_call *call)
{
    (void)service;
    (void)call;
}

static inline void bidi_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    (void)service;
    rpc_call_send_bytes(call, message);
}

static inline void finish(void *service, struct rpc_call *call)
{
    (void)service;
    rpc_call_finish(call);
}

static inline void refuse_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct alx_error err;

    (void)service;
    (void)message;
    (void)alx_fail(&err, ALX_FAILED_PRECONDITION, "enough");
    rpc_call_fail(call, &err);
}

static const struct rpc_method methods[] = {
    {.path = "/t.T/Echo", .on_unary = echo},
    {.path = "/t.T/Other", .on_unary = echo},
    {.path = "/t.T/Gate", .on_unary = gate},
    {.path = "/t.T/Hold", .on_unary = hold, .on_cancel = note_cancel},
    {.path = "/t.T/Stream",
     .on_start = hold_start,
     .on_message = note_message,
     .on_writable = note_writable,
     .on_cancel = note_cancel},
    {.path = "/t.T/Manual",
     .flags = RPC_METHOD_MANUAL_WINDOW,
     .on_start = hold_start,
     .on_message = note_message,
     .on_cancel = note_cancel},
    {.path = "/t.T/Bidi",
     .on_start = bidi_start,
     .on_message = bidi_message,
     .on_half_close = finish,
     .on_cancel = finish},
    {.path = "/t.T/Early",
     .on_start = bidi_start,
     .on_message = refuse_message,
     .on_cancel = finish},
    {.path = NULL},
};

static struct rpc_server *server;
static uint16_t port;

static inline void start(struct rpc_server_options options)
{
    struct rpc_address address = {.host = "127.0.0.1"};
    struct alx_error err;

    atomic_store(&cancels, 0);
    atomic_store(&releases, 0);
    atomic_store(&writables, 0);
    atomic_store(&messages, 0);
    atomic_store(&held, NULL);
    atomic_store(&gates_reached, 0);
    atomic_store(&gates_open, 0);
    options.name = "unit-test";
    options.loops = options.loops != 0 ? options.loops : 2;
    assert_int_equal(rpc_server_new(&options, &server, &err), ALX_OK);
    rpc_server_add(server, methods, NULL);
    assert_int_equal(rpc_server_listen(server, &address, &port, &err), ALX_OK);
    assert_int_not_equal(port, 0);
}

static inline int setup(void **state)
{
    (void)state;
    start((struct rpc_server_options){.message_max_bytes = MESSAGE_MAX, .window_bytes = 65536});
    return 0;
}

static inline int teardown(void **state)
{
    (void)state;
    rpc_server_stop(server, 0);
    rpc_server_free(server);
    server = NULL;
    return 0;
}

static inline struct rpc_call *wait_held(struct peer *peer)
{
    PEER_WAIT(peer, atomic_load(&held) != NULL);
    return atomic_exchange(&held, NULL);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

#endif
