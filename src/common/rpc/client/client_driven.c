/* Connections that are driven by the thread that waits for the reply.
 *
 *   rpc_channel_take():      get an idle connection, or a new one
 *   rpc_channel_work():      run its loop until the reply arrives
 *   rpc_channel_give_back(): make it idle again, or close it
 *
 * Each is a full channel with a threadless loop, so it connects, authenticates and fails like any
 * other. It exists only while the parent channel is connected. The parent detects failures and
 * resolves names. */
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/rpc/client/client_internal.h"

#define CONNECTIONS_MAX 8u /* per channel; further callers use the loop thread */
#define STEADY_CALLS 16u   /* per second; below this, no connection is added */
#define IDLE_MAX_MS 10000u /* an idle connection does not respond to the server */

struct driven {
    struct client_loop cl; /* first: it is aligned */
    struct list_node link; /* of pool->idle */
    struct driven_pool *pool;
    struct rpc_channel *channel; /* the only one on @cl */
    unsigned epoch;              /* pool epoch at creation */
    uint64_t idle_since_ms;
    struct wheel_timer limit; /* timeout of one wait */
    bool timed_out;           /* @limit has expired */
};

static uint64_t now_ms(void)
{
    return clock_mono_ms(clock_real());
}

/* --- One connection --- */

/* Run the queued ops and flush the output. */
static void run_turn(struct client_loop *cl)
{
    client_loop_begin_turn(cl);
    client_loop_end_turn(cl);
}

static void driven_free(struct driven *driven)
{
    rpc_channel_close(driven->channel);
    run_turn(&driven->cl); /* notify the server */
    client_loop_close(&driven->cl);
    free(driven);
}

static void limit_passed(struct wheel_timer *timer)
{
    container_of(timer, struct driven, limit)->timed_out = true;
}

/* NULL: no memory, or no descriptors. */
static struct driven *driven_new(struct rpc_channel *channel, unsigned epoch, const char *host)
{
    struct driven *driven = aligned_alloc(_Alignof(struct driven), sizeof(*driven));
    struct alx_error err;

    if (driven == NULL) {
        return NULL;
    }
    memset(driven, 0, sizeof(*driven));
    if (client_loop_open(channel->client, &driven->cl, true, &err) != ALX_OK) {
        free(driven);
        return NULL;
    }
    list_init(&driven->link);
    wheel_timer_init(&driven->limit, limit_passed);
    driven->pool = &channel->driven;
    driven->epoch = epoch;
    driven->channel = channel_new_sibling(channel, &driven->cl, host);
    if (driven->channel == NULL) {
        client_loop_close(&driven->cl);
        free(driven);
        return NULL;
    }
    return driven;
}

static struct driven *driven_of(const struct rpc_channel *taken)
{
    return container_of(taken->endpoint->loop, struct driven, cl);
}

/* Return true if connected, with no call or ping outstanding. */
static bool is_reusable(const struct driven *driven)
{
    const struct conn *conn = driven->channel->endpoint->conn;

    return conn != NULL && conn->state == CONN_OPEN && conn->call_count == 0 && conn->ping_ms == 0;
}

/* --- The pool --- */

static void discard_connection(struct driven_pool *pool, struct driven *driven)
{
    (void)pthread_mutex_lock(&pool->lock);
    pool->count--;
    (void)pthread_mutex_unlock(&pool->lock);
    driven_free(driven);
}

/* Close the connections that have been idle for @ms. */
static void close_idle(struct driven_pool *pool, uint64_t ms)
{
    struct list_node old;
    struct list_node *node;

    list_init(&old);
    (void)pthread_mutex_lock(&pool->lock);
    list_for_each_safe (each, &pool->idle) {
        const struct driven *driven = container_of(each, struct driven, link);

        if (clock_elapsed(now_ms(), driven->idle_since_ms) >= ms) {
            list_remove(each);
            list_push_back(&old, each);
            pool->count--;
        }
    }
    (void)pthread_mutex_unlock(&pool->lock);
    while ((node = list_pop_front(&old)) != NULL) {
        driven_free(container_of(node, struct driven, link));
    }
}

static void arm_trim_timer(struct driven_pool *pool)
{
    struct client_loop *cl = container_of(pool, struct rpc_channel, driven)->endpoint->loop;

    wheel_add(&cl->wheel, &pool->trim, client_loop_now_ms(cl) + IDLE_MAX_MS / 2);
}

static void on_trim_timer(struct wheel_timer *timer)
{
    struct driven_pool *pool = container_of(timer, struct driven_pool, trim);
    bool again;

    close_idle(pool, IDLE_MAX_MS);
    (void)pthread_mutex_lock(&pool->lock);
    again = pool->trimmed = pool->count > 0;
    (void)pthread_mutex_unlock(&pool->lock);
    if (again) {
        arm_trim_timer(pool);
    }
}

static void trim_run(struct rpc_op *op)
{
    arm_trim_timer(container_of(op, struct driven_pool, trim_op));
}

void driven_pool_init(struct driven_pool *pool)
{
    (void)pthread_mutex_init(&pool->lock, NULL); /* cannot fail with default attributes */
    list_init(&pool->idle);
    pool->process = getpid();
    wheel_timer_init(&pool->trim, on_trim_timer);
    pool->trim_op.run = trim_run;
}

void driven_pool_open(struct rpc_channel *channel)
{
    struct driven_pool *pool = &channel->driven;
    struct sockaddr_storage address = {0};
    socklen_t bytes = sizeof(address);

    if (!channel->caller_driven || atomic_load_explicit(&pool->open, memory_order_relaxed) ||
        getpeername(channel->endpoint->conn->fd, (struct sockaddr *)&address, &bytes) != 0) {
        return;
    }
    (void)pthread_mutex_lock(&pool->lock);
    if (channel->endpoint->unix_path != NULL ||
        getnameinfo((struct sockaddr *)&address, bytes, pool->host, sizeof(pool->host), NULL, 0,
                    NI_NUMERICHOST) == 0) {
        pool->epoch++;
        atomic_store(&pool->open, true);
    }
    (void)pthread_mutex_unlock(&pool->lock);
}

void driven_pool_close(struct driven_pool *pool)
{
    if (atomic_exchange(&pool->open, false)) {
        close_idle(pool, 0);
    }
}

void driven_pool_deinit(struct driven_pool *pool)
{
    driven_pool_close(pool);
    ALX_ASSERT(pool->count == 0);
    wheel_remove(&pool->trim);
    (void)pthread_mutex_destroy(&pool->lock);
}

/* --- Public API --- */

/* Count a call that found no idle connection, and return true if another one is worthwhile. Caller
 * locks. */
static bool is_worth_another(struct driven_pool *pool)
{
    uint64_t second = now_ms() / 1000;

    if (second != pool->second) {
        pool->second = second;
        pool->calls = 0;
    }
    return ++pool->calls > STEADY_CALLS && pool->count < CONNECTIONS_MAX;
}

static struct driven *add_connection(struct rpc_channel *channel)
{
    struct driven_pool *pool = &channel->driven;
    struct driven *driven;
    char host[DRIVEN_HOST_BYTES];
    bool wanted, must_trim;
    unsigned epoch;

    (void)pthread_mutex_lock(&pool->lock);
    wanted = atomic_load(&pool->open) && is_worth_another(pool);
    must_trim = wanted && !pool->trimmed;
    pool->count += wanted;
    pool->trimmed = pool->trimmed || wanted;
    epoch = pool->epoch;
    memcpy(host, pool->host, sizeof(host));
    (void)pthread_mutex_unlock(&pool->lock);
    if (must_trim) {
        client_loop_send(channel->endpoint->loop, &pool->trim_op);
    }
    driven = wanted ? driven_new(channel, epoch, host) : NULL;
    if (wanted && driven == NULL) {
        (void)pthread_mutex_lock(&pool->lock);
        pool->count--;
        (void)pthread_mutex_unlock(&pool->lock);
    }
    return driven;
}

struct rpc_channel *rpc_channel_take(struct rpc_channel *channel)
{
    struct driven_pool *pool = &channel->driven;
    struct driven *driven = NULL;

    while (atomic_load_explicit(&pool->open, memory_order_relaxed) && pool->process == getpid()) {
        (void)pthread_mutex_lock(&pool->lock);
        struct list_node *node = list_pop_front(&pool->idle);
        (void)pthread_mutex_unlock(&pool->lock);

        if (node == NULL) {
            driven = add_connection(channel);
            break;
        }
        driven = container_of(node, struct driven, link);
        loop_drive(driven->cl.loop, false); /* the server may have closed it meanwhile */
        if (is_reusable(driven)) {
            break;
        }
        discard_connection(pool, driven);
        driven = NULL;
    }
    return driven == NULL ? NULL : driven->channel;
}

void rpc_channel_work(struct rpc_channel *taken, const bool *done, uint32_t ms)
{
    struct driven *driven = driven_of(taken);
    struct client_loop *cl = &driven->cl;

    uv_update_time(loop_uv(cl->loop)); /* the cached time is stale */
    driven->timed_out = ms == 0;
    wheel_add(&cl->wheel, &driven->limit, client_loop_now_ms(cl) + ms);
    run_turn(cl); /* sends the request */
    while (!*done && !driven->timed_out) {
        loop_drive(cl->loop, true);
    }
    wheel_remove(&driven->limit);
}

void rpc_channel_give_back(struct rpc_channel *taken)
{
    struct driven *driven = driven_of(taken);
    struct driven_pool *pool = driven->pool;
    bool keep = is_reusable(driven);

    if (driven->channel->endpoint->conn == NULL) {
        driven_pool_close(pool); /* the next call uses the loop, which diagnoses the failure */
    }
    (void)pthread_mutex_lock(&pool->lock);
    keep = keep && atomic_load(&pool->open) && driven->epoch == pool->epoch;
    if (keep) {
        driven->idle_since_ms = now_ms();
        list_push_front(&pool->idle, &driven->link);
    }
    (void)pthread_mutex_unlock(&pool->lock);
    if (!keep) {
        discard_connection(pool, driven);
    }
}
