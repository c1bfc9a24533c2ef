/* The client, its channels and asynchronous unary calls.
 *
 * A call reaches its loop as an rpc_op in the inbox. It is submitted once its channel is connected
 * and authenticated, and ends in unary_end() with the reply or an error. Output is collected during
 * one loop iteration ("turn") and written at its end, so a burst of calls costs one system call. */
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/conf/masters.h"
#include "common/conf/security.h"
#include "common/rpc/client/client_internal.h"

#define STREAM_KEEPALIVE_MS 2000u
#define STREAM_KEEPALIVE_TIMEOUT_MS 5000u
#define WINDOW_MIN_BYTES 65535u        /* HTTP/2's own initial window */
#define WINDOW_MAX_BYTES (1u << 30)    /* below 2^31 - 1, with headroom for data in flight */
#define STREAM_WINDOW_BYTES (8u << 20) /* default for bulk data: 25 Gbit/s at 2.5 ms */
#define FREE_RBUFS_MAX 32u             /* one stream window */
#define CONNECTIONS_PER_ADDRESS_MAX 1024

/* --- Receive buffers --- */

struct rbuf *rbuf_get(struct rbuf_pool *pool)
{
    struct rbuf *buf;

    (void)pthread_mutex_lock(&pool->lock); /* cannot fail */
    buf = pool->free;
    if (buf != NULL) {
        pool->free = buf->next;
        pool->free_count--;
    }
    (void)pthread_mutex_unlock(&pool->lock);
    if (buf == NULL) {
        buf = malloc(sizeof(*buf));
        if (buf == NULL) {
            return NULL;
        }
    }
    atomic_init(&buf->refs, 1);
    buf->pool = pool;
    return buf;
}

void rbuf_ref(struct rbuf *buf)
{
    atomic_fetch_add_explicit(&buf->refs, 1, memory_order_relaxed);
}

void rbuf_unref(struct rbuf *buf)
{
    struct rbuf_pool *pool;

    if (buf == NULL || atomic_fetch_sub_explicit(&buf->refs, 1, memory_order_acq_rel) != 1) {
        return;
    }
    pool = buf->pool;
    (void)pthread_mutex_lock(&pool->lock);
    if (pool->free_count < FREE_RBUFS_MAX) {
        buf->next = pool->free;
        pool->free = buf;
        pool->free_count++;
        buf = NULL;
    }
    (void)pthread_mutex_unlock(&pool->lock);
    free(buf);
}

struct segment *segment_new(size_t message_bytes)
{
    struct segment *segment = message_bytes > UINT32_MAX
                                  ? NULL
                                  : malloc(sizeof(*segment) + RPC_PREFIX_BYTES + message_bytes);

    if (segment != NULL) {
        list_init(&segment->link);
        segment->refs = 1;
        segment->sent_bytes = 0;
        segment->length_bytes = RPC_PREFIX_BYTES + message_bytes;
        rpc_prefix_put(segment->data, message_bytes);
    }
    return segment;
}

void segment_unref(struct segment *segment)
{
    if (segment != NULL && --segment->refs == 0) {
        free(segment);
    }
}

/* --- Loops --- */

uint64_t client_loop_now_ms(struct client_loop *cl)
{
    return uv_now(loop_uv(cl->loop));
}

static void wake_loop(struct client_loop *cl)
{
    /* A thread that drives a loop checks the inbox first. */
    if (!cl->driven && !atomic_exchange(&cl->wake_posted, true)) {
        loop_post(cl->loop, &cl->wake);
    }
}

/* Only a sender that finds the inbox empty wakes the loop, so a burst costs one wakeup. */
void client_loop_send(struct client_loop *cl, struct rpc_op *op)
{
    struct rpc_op *newest = atomic_load_explicit(&cl->inbox, memory_order_relaxed);

    /* Acquire pairs with drain_inbox(), so that wake_loop() sees wake_posted cleared. */
    do {
        op->next = newest;
    } while (!atomic_compare_exchange_weak_explicit(&cl->inbox, &newest, op, memory_order_acq_rel,
                                                    memory_order_relaxed));
    if (newest == NULL && !(loop_is_current(cl->loop) && cl->in_turn)) {
        wake_loop(cl);
    }
}

static void drain_inbox(struct client_loop *cl)
{
    struct rpc_op *newest = atomic_exchange(&cl->inbox, NULL);
    struct rpc_op *oldest = NULL;

    while (newest != NULL) {
        struct rpc_op *older = newest->next;

        newest->next = oldest;
        oldest = newest;
        newest = older;
    }
    while (oldest != NULL) {
        struct rpc_op *op = oldest;

        oldest = op->next; /* run() may free it */
        op->run(op);
    }
}

static void timer_fired(uv_timer_t *timer)
{
    struct client_loop *cl = container_of(timer, struct client_loop, timer);

    client_loop_begin_turn(cl);
    cl->timer_due_ms = UINT64_MAX;
    wheel_advance(&cl->wheel, client_loop_now_ms(cl));
    client_loop_end_turn(cl);
    if (cl->driven) {
        uv_stop(loop_uv(cl->loop)); /* otherwise uv_run() would wait for the next timer */
    }
}

static void arm_timer(struct client_loop *cl)
{
    uint64_t next_ms = wheel_next_ms(&cl->wheel);
    uint64_t now_ms;
    int rc;

    if (next_ms >= cl->timer_due_ms) {
        return;
    }
    now_ms = client_loop_now_ms(cl);
    cl->timer_due_ms = next_ms;
    rc = uv_timer_start(&cl->timer, timer_fired, next_ms > now_ms ? next_ms - now_ms : 0, 0);
    ALX_ASSERT(rc == 0); /* fails on a closing handle only */
}

void client_loop_begin_turn(struct client_loop *cl)
{
    ALX_ASSERT(!cl->in_turn);
    cl->in_turn = true;
}

void client_loop_end_turn(struct client_loop *cl)
{
    struct list_node *node;

    drain_inbox(cl); /* calls started by this turn's callbacks share the write */
    while ((node = list_pop_front(&cl->dirty)) != NULL) {
        conn_flush(container_of(node, struct conn, dirty));
    }
    arm_timer(cl);
    cl->in_turn = false;
    /* Drain only once: calls that fail immediately and are restarted must not starve the loop. */
    if (atomic_load(&cl->inbox) != NULL) {
        wake_loop(cl);
    }
}

static void wake_run(struct loop_task *task)
{
    struct client_loop *cl = container_of(task, struct client_loop, wake);

    atomic_store(&cl->wake_posted, false);
    client_loop_begin_turn(cl);
    client_loop_end_turn(cl);
}

static void shutdown_run(struct rpc_op *op)
{
    struct client_loop *cl = container_of(op, struct client_loop, shutdown);
    struct alx_error err = {0};

    (void)alx_fail(&err, ALX_CANCELLED, "the client is shutting down");
    while (!list_empty(&cl->conns)) {
        conn_close(container_of(cl->conns.next, struct conn, node), &err);
    }
    while (!list_empty(&cl->free_unary)) {
        free(container_of(list_pop_front(&cl->free_unary), struct call, link));
    }
    uv_close((uv_handle_t *)&cl->timer, NULL);
    cl->timer_due_ms = 0; /* no timer is set again */
}

struct open_task {
    struct loop_task task;
    struct client_loop *cl;
};

static void open_run(struct loop_task *task)
{
    struct client_loop *cl = container_of(task, struct open_task, task)->cl;

    (void)uv_timer_init(loop_uv(cl->loop), &cl->timer); /* always succeeds */
    cl->timer_due_ms = UINT64_MAX;
    wheel_init(&cl->wheel, client_loop_now_ms(cl));
}

enum alx_code client_loop_open(struct rpc_client *client, struct client_loop *cl, bool driven,
                               struct alx_error *err)
{
    struct open_task open = {.task.run = open_run, .cl = cl};

    cl->client = client;
    cl->driven = driven;
    cl->wake.run = wake_run;
    cl->shutdown.run = shutdown_run;
    list_init(&cl->conns);
    list_init(&cl->endpoints);
    list_init(&cl->dirty);
    list_init(&cl->free_unary);
    if ((driven ? loop_new_driven(&cl->loop, err) : loop_start("rpc-client", &cl->loop, err)) !=
        ALX_OK) {
        return err->code;
    }
    if (driven) {
        open_run(&open.task);
    } else {
        loop_run_sync(cl->loop, &open.task);
    }
    return ALX_OK;
}

void client_loop_close(struct client_loop *cl)
{
    client_loop_send(cl, &cl->shutdown);
    if (cl->driven) {
        wake_run(&cl->wake);
    }
    loop_stop(cl->loop);
    ALX_ASSERT(list_empty(&cl->endpoints)); /* else a channel was left open */
    rbuf_unref(cl->rbuf);
}

/* --- Client --- */

static int64_t clamp(int64_t value, int64_t min, int64_t max)
{
    return value < min ? min : value > max ? max : value;
}

static void read_group(const struct conf *conf, struct group_options *group,
                       const char *connections, const char *window, uint32_t window_default,
                       const char *message_max, const char *keepalive,
                       const char *keepalive_timeout)
{
    int64_t window_bytes = conf_is_set(conf, window) ? conf_bytes(conf, window) : 0;
    int64_t message_max_bytes = conf_bytes(conf, message_max);
    int64_t keepalive_ms = conf_ms(conf, keepalive);
    int64_t timeout_ms = conf_ms(conf, keepalive_timeout);

    if (message_max_bytes <= 0 || message_max_bytes > UINT32_MAX) {
        message_max_bytes = UINT32_MAX;
    }
    group->connections_max =
        (unsigned)clamp(conf_int(conf, connections), 1, CONNECTIONS_PER_ADDRESS_MAX);
    group->window_bytes = (uint32_t)clamp(window_bytes > 0 ? window_bytes : window_default,
                                          WINDOW_MIN_BYTES, WINDOW_MAX_BYTES);
    group->message_max_bytes = (size_t)message_max_bytes;
    /* Java's "never" is Long.MAX_VALUE. */
    group->keepalive_ms =
        keepalive_ms <= 0 || keepalive_ms > INT64_MAX / 2 ? 0 : (uint64_t)keepalive_ms;
    group->keepalive_timeout_ms = timeout_ms <= 0 ? 30000 : (uint64_t)timeout_ms;
}

/* Enable keepalive pings by default. In Alluxio a stream waits forever for a hung or unreachable
 * worker. */
static void default_stream_keepalive(const struct conf *conf, struct group_options *group)
{
    if (!conf_is_set(conf, CONF_ALLUXIO_USER_NETWORK_STREAMING_KEEPALIVE_TIME)) {
        group->keepalive_ms = STREAM_KEEPALIVE_MS;
    }
    if (!conf_is_set(conf, CONF_ALLUXIO_USER_NETWORK_STREAMING_KEEPALIVE_TIMEOUT)) {
        group->keepalive_timeout_ms = STREAM_KEEPALIVE_TIMEOUT_MS;
    }
}

static uint32_t read_timeout(const struct conf *conf, const char *key)
{
    int64_t ms = conf_ms(conf, key);

    return ms <= 0 || ms > INT32_MAX ? INT32_MAX : (uint32_t)ms;
}

static enum alx_code read_user(const struct conf *conf, char out[USER_MAX_BYTES],
                               struct alx_error *err)
{
    const char *user = conf_string(conf, CONF_ALLUXIO_SECURITY_LOGIN_USERNAME);
    char memory[16384]; /* above _SC_GETPW_R_SIZE_MAX; group lists are not included */
    char number[16];
    struct passwd entry;
    struct passwd *found = NULL;

    if (user == NULL || user[0] == '\0') {
        (void)getpwuid_r(geteuid(), &entry, memory, sizeof(memory), &found);
        (void)snprintf(number, sizeof(number), "%u", (unsigned)geteuid());
        user = found != NULL ? found->pw_name : number; /* common in containers */
    }
    if (strlen(user) >= USER_MAX_BYTES) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "alluxio.security.login.username is longer than %u bytes",
                        USER_MAX_BYTES - 1);
    }
    memcpy(out, user, strlen(user) + 1);
    return ALX_OK;
}

static enum alx_code read_conf(struct rpc_client *client, const struct conf *conf,
                               struct alx_error *err)
{
    const char *type = conf_string(conf, CONF_ALLUXIO_SECURITY_AUTHENTICATION_TYPE);

    read_group(conf, &client->groups[RPC_GROUP_RPC], CONF_ALLUXIO_USER_NETWORK_RPC_MAX_CONNECTIONS,
               CONF_ALLUXIO_USER_NETWORK_RPC_FLOWCONTROL_WINDOW, 2u << 20,
               CONF_ALLUXIO_USER_NETWORK_RPC_MAX_INBOUND_MESSAGE_SIZE,
               CONF_ALLUXIO_USER_NETWORK_RPC_KEEPALIVE_TIME,
               CONF_ALLUXIO_USER_NETWORK_RPC_KEEPALIVE_TIMEOUT);
    read_group(conf, &client->groups[RPC_GROUP_STREAMING],
               CONF_ALLUXIO_USER_NETWORK_STREAMING_MAX_CONNECTIONS,
               CONF_ALLUXIO_USER_NETWORK_STREAMING_FLOWCONTROL_WINDOW, STREAM_WINDOW_BYTES,
               CONF_ALLUXIO_USER_NETWORK_STREAMING_MAX_INBOUND_MESSAGE_SIZE,
               CONF_ALLUXIO_USER_NETWORK_STREAMING_KEEPALIVE_TIME,
               CONF_ALLUXIO_USER_NETWORK_STREAMING_KEEPALIVE_TIMEOUT);
    default_stream_keepalive(conf, &client->groups[RPC_GROUP_STREAMING]);
    client->dial_timeout_ms =
        read_timeout(conf, CONF_ALLUXIO_NETWORK_CONNECTION_HEALTH_CHECK_TIMEOUT);
    client->auth_timeout_ms = read_timeout(conf, CONF_ALLUXIO_NETWORK_CONNECTION_AUTH_TIMEOUT);
    if (strcmp(type, "NOSASL") == 0) {
        return ALX_OK;
    }
    client->authenticate = true;
    return read_user(conf, client->user, err);
}

enum alx_code rpc_client_check_conf(const struct conf *conf, struct alx_error *err)
{
    struct conf_master masters[CONF_MASTERS_MAX];
    char user[USER_MAX_BYTES];
    size_t count;
    enum alx_code code = conf_check_security(conf, err);

    if (code == ALX_OK) {
        code = read_user(conf, user, err);
    }
    return code == ALX_OK ? conf_masters(conf, masters, &count, err) : code;
}

enum alx_code rpc_client_new(const struct conf *conf, unsigned loops,
                             struct rpc_client **out_client, struct alx_error *err)
{
    struct rpc_client *client = calloc(1, sizeof(*client));
    enum alx_code code = ALX_RESOURCE_EXHAUSTED;

    if (loops == 0) {
        loops = 1;
    }
    if (client != NULL) {
        (void)pthread_mutex_init(&client->lock, NULL); /* cannot fail with default attributes */
        (void)pthread_mutex_init(&client->rbufs.lock, NULL);
        client->loops = aligned_alloc(64, loops * sizeof(*client->loops));
    }
    if (client == NULL || client->loops == NULL) {
        (void)alx_fail(err, code, "no memory for an RPC client");
        goto out;
    }
    memset(client->loops, 0, loops * sizeof(*client->loops));
    code = conf_check_security(conf, err);
    if (code == ALX_OK) {
        code = read_conf(client, conf, err);
    }
    while (code == ALX_OK && client->loop_count < loops) {
        code = client_loop_open(client, &client->loops[client->loop_count], false, err);
        if (code == ALX_OK) {
            client->loop_count++;
        }
    }
    if (code == ALX_OK) {
        *out_client = client;
        client = NULL; /* now owned by the caller */
    }
out:
    rpc_client_free(client);
    return code;
}

void rpc_client_set_user(struct rpc_client *client, const char *user)
{
    (void)snprintf(client->user, sizeof(client->user), "%s", user);
}

const char *rpc_client_user(const struct rpc_client *client)
{
    return client->user;
}

void rpc_client_free(struct rpc_client *client)
{
    if (client == NULL) {
        return;
    }
    for (unsigned i = 0; i < client->loop_count; i++) {
        client_loop_close(&client->loops[i]);
    }
    while (client->rbufs.free != NULL) {
        struct rbuf *buf = client->rbufs.free;

        client->rbufs.free = buf->next;
        free(buf);
    }
    (void)pthread_mutex_destroy(&client->rbufs.lock); /* no longer held */
    (void)pthread_mutex_destroy(&client->lock);
    free(client->loops);
    free(client);
}

/* --- Endpoints --- */

static void endpoint_free(struct endpoint *endpoint)
{
    if (endpoint != NULL) {
        free(endpoint->host);
        free(endpoint->unix_path);
        free(endpoint->name);
        free(endpoint);
    }
}

static bool same_address(const struct endpoint *endpoint, const struct rpc_address *address)
{
    if (address->unix_path != NULL || endpoint->unix_path != NULL) {
        return address->unix_path != NULL && endpoint->unix_path != NULL &&
               strcmp(address->unix_path, endpoint->unix_path) == 0;
    }
    return address->port == endpoint->port && strcmp(address->host, endpoint->host) == 0;
}

/* Under client->lock. */
static struct endpoint *endpoint_find(struct rpc_client *client,
                                      const struct rpc_channel_options *options, unsigned index)
{
    for (unsigned i = 0; i < client->loop_count; i++) {
        list_for_each (node, &client->loops[i].endpoints) {
            struct endpoint *endpoint = container_of(node, struct endpoint, node);

            if (endpoint->group == options->group && endpoint->index == index &&
                same_address(endpoint, &options->address)) {
                return endpoint;
            }
        }
    }
    return NULL;
}

static char *address_name(const struct rpc_address *address)
{
    char *name = NULL;
    bool v6 = address->unix_path == NULL && strchr(address->host, ':') != NULL;
    int rc;

    if (address->unix_path != NULL) {
        return strdup(address->unix_path);
    }
    rc = asprintf(&name, v6 ? "[%s]:%u" : "%s:%u", address->host, address->port);
    return rc < 0 ? NULL : name;
}

static struct endpoint *endpoint_new(const struct rpc_channel_options *options, unsigned index)
{
    struct endpoint *endpoint = calloc(1, sizeof(*endpoint));
    const struct rpc_address *address = &options->address;

    if (endpoint == NULL) {
        return NULL;
    }
    list_init(&endpoint->node);
    list_init(&endpoint->channels);
    endpoint->group = options->group;
    endpoint->index = index;
    endpoint->port = address->port;
    endpoint->name = address_name(address);
    if (address->unix_path != NULL) {
        endpoint->unix_path = strdup(address->unix_path);
    } else {
        endpoint->host = strdup(address->host);
    }
    if (endpoint->name == NULL || (endpoint->host == NULL && endpoint->unix_path == NULL)) {
        endpoint_free(endpoint);
        return NULL;
    }
    return endpoint;
}

/* Find or create an endpoint and take a reference. Returns NULL if out of memory. */
static struct endpoint *endpoint_get(struct rpc_client *client,
                                     const struct rpc_channel_options *options)
{
    struct endpoint *endpoint;
    unsigned index;

    (void)pthread_mutex_lock(&client->lock);
    index = client->next_index[options->group]++ % client->groups[options->group].connections_max;
    endpoint = endpoint_find(client, options, index);
    if (endpoint == NULL) {
        endpoint = endpoint_new(options, index);
        if (endpoint != NULL) {
            endpoint->loop = &client->loops[client->next_loop++ % client->loop_count];
            list_push_back(&endpoint->loop->endpoints, &endpoint->node);
        }
    }
    if (endpoint != NULL) {
        endpoint->refs++;
    }
    (void)pthread_mutex_unlock(&client->lock);
    return endpoint;
}

/* Drop a reference. Returns true, with the endpoint unlinked, if it was the last. */
static bool endpoint_put(struct rpc_client *client, struct endpoint *endpoint)
{
    bool last;

    (void)pthread_mutex_lock(&client->lock);
    last = --endpoint->refs == 0;
    if (last) {
        list_remove(&endpoint->node);
    }
    (void)pthread_mutex_unlock(&client->lock);
    return last;
}

/* --- Channels --- */

static void channel_close_run(struct rpc_op *op)
{
    struct rpc_channel *channel = container_of(op, struct rpc_channel, close_op);
    struct endpoint *endpoint = channel->endpoint;

    ALX_ASSERT(list_empty(&channel->waiting));
    auth_drop(channel, AUTH_CLOSE);
    driven_pool_deinit(&channel->driven);
    list_remove(&channel->endpoint_node);
    if (channel->endpoint_unused) {
        ALX_ASSERT(list_empty(&endpoint->channels));
        if (endpoint->conn != NULL) {
            conn_drain(endpoint->conn);
        }
        endpoint_free(endpoint);
    }
    free(channel);
}

/* @channel is zeroed; its endpoint is set. */
static void channel_init(struct rpc_channel *channel, struct rpc_client *client,
                         bool unauthenticated)
{
    channel->client = client;
    channel->unauthenticated = unauthenticated;
    channel->close_op.run = channel_close_run;
    list_init(&channel->endpoint_node);
    list_init(&channel->waiting);
    driven_pool_init(&channel->driven);
}

enum alx_code rpc_channel_new(struct rpc_client *client, const struct rpc_channel_options *options,
                              struct rpc_channel **out_channel, struct alx_error *err)
{
    const struct rpc_address *address = &options->address;
    struct rpc_channel *channel;

    if (address->unix_path != NULL) {
        struct sockaddr_un unix_address;

        if (strlen(address->unix_path) >= sizeof(unix_address.sun_path)) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "the path of Unix socket %s is longer than the system's %zu bytes",
                            address->unix_path, sizeof(unix_address.sun_path) - 1);
        }
    } else if (address->host == NULL || address->host[0] == '\0' || address->port == 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "address %s:%u lacks a host or a port",
                        address->host == NULL ? "" : address->host, address->port);
    }
    channel = calloc(1, sizeof(*channel));
    if (channel == NULL || (channel->endpoint = endpoint_get(client, options)) == NULL) {
        free(channel);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for an RPC channel");
    }
    channel_init(channel, client, options->unauthenticated || !client->authenticate);
    channel->caller_driven = options->caller_driven;
    *out_channel = channel;
    return ALX_OK;
}

struct rpc_channel *channel_new_sibling(const struct rpc_channel *channel, struct client_loop *cl,
                                        const char *host)
{
    const struct endpoint *original = channel->endpoint;
    const struct rpc_channel_options options = {
        .address = {.host = host, .port = original->port, .unix_path = original->unix_path},
        .group = original->group};
    struct rpc_channel *other = calloc(1, sizeof(*other));
    struct endpoint *endpoint = endpoint_new(&options, 0);
    char *name = strdup(original->name);

    if (other == NULL || endpoint == NULL || name == NULL) {
        free(other);
        endpoint_free(endpoint);
        free(name);
        return NULL;
    }
    free(endpoint->name);
    endpoint->name = name;
    endpoint->loop = cl;
    endpoint->refs = 1;
    other->endpoint = endpoint;
    channel_init(other, channel->client, channel->unauthenticated);
    return other;
}

void rpc_channel_close(struct rpc_channel *channel)
{
    if (channel == NULL) {
        return;
    }
    struct client_loop *cl = channel->endpoint->loop;

    channel->endpoint_unused = endpoint_put(channel->client, channel->endpoint);
    client_loop_send(cl, &channel->close_op);
}

void channel_fail_waiting(struct rpc_channel *channel, const struct alx_error *err)
{
    struct list_node waiting;
    struct list_node *node;

    list_init(&waiting); /* calls restarted by a callback must not fail in this pass */
    list_splice_back(&waiting, &channel->waiting);
    while ((node = list_pop_front(&waiting)) != NULL) {
        struct call *call = container_of(node, struct call, link);

        *call->error = *err;
        call_end(call, NGHTTP2_NO_ERROR);
    }
}

static void submit_waiting(struct rpc_channel *channel, struct conn *conn)
{
    struct list_node *node;

    driven_pool_open(channel);
    while ((node = list_pop_front(&channel->waiting)) != NULL) {
        struct call *call = container_of(node, struct call, link);

        call->auth_epoch = channel->auth_epoch;
        if (session_submit(conn, call, call->error) != ALX_OK) {
            call_end(call, NGHTTP2_NO_ERROR);
        }
    }
}

void channel_pump(struct rpc_channel *channel)
{
    struct endpoint *endpoint = channel->endpoint;

    if (list_empty(&channel->waiting)) {
        return;
    }
    if (endpoint->conn == NULL) {
        conn_dial(endpoint);
        return; /* called again when it is open, or failed */
    }
    if (endpoint->conn->state != CONN_OPEN) {
        return;
    }
    if (!channel->unauthenticated && channel->auth_state != AUTH_DONE) {
        if (channel->auth_state == AUTH_NONE) {
            auth_begin(channel);
        }
        return;
    }
    if (session_exhausted(endpoint->conn)) {
        conn_drain(endpoint->conn); /* re-enters here to dial a new connection */
        return;
    }
    submit_waiting(channel, endpoint->conn);
}

void channel_start(struct rpc_channel *channel, struct call *call)
{
    if (list_empty(&channel->endpoint_node)) {
        list_push_back(&channel->endpoint->channels, &channel->endpoint_node);
    }
    if (call->timeout_ms != RPC_NO_DEADLINE) {
        struct client_loop *cl = channel->endpoint->loop;

        call->due_ms = client_loop_now_ms(cl) + call->timeout_ms;
        wheel_add(&cl->wheel, &call->deadline, call->due_ms);
    }
    list_push_back(&channel->waiting, &call->link);
    channel_pump(channel);
}

/* --- Calls --- */

static void call_deadline(struct wheel_timer *timer)
{
    struct call *call = container_of(timer, struct call, deadline);
    const struct conn *conn = call->conn;

    (void)alx_fail(call->error, ALX_DEADLINE_EXCEEDED, "%s: no reply from %s within %u ms%s",
                   call->path, call->channel->endpoint->name, call->timeout_ms,
                   conn == NULL ? ", not even connected" : "");
    call_end(call, NGHTTP2_CANCEL);
}

void call_init(struct call *call, const struct call_ops *ops, struct rpc_channel *channel,
               const char *path, uint32_t timeout_ms, struct alx_error *error)
{
    memset(call, 0, sizeof(*call));
    list_init(&call->link);
    list_init(&call->borrower);
    wheel_timer_init(&call->deadline, call_deadline);
    call->ops = ops;
    call->channel = channel;
    call->path = path;
    call->timeout_ms = timeout_ms;
    call->error = error;
    alx_error_clear(error);
}

void call_end(struct call *call, uint32_t h2_error)
{
    struct conn *conn = call->conn;
    struct rpc_channel *channel = call->channel;
    bool revoked = call->error->code == ALX_UNAUTHENTICATED && !call->is_auth &&
                   !channel->unauthenticated && conn != NULL &&
                   call->auth_epoch == channel->auth_epoch;

    ALX_ASSERT(!call->ended);
    call->ended = true;
    wheel_remove(&call->deadline);
    list_remove(&call->link);
    list_remove(&call->borrower);
    if (conn != NULL) {
        session_reset_call(call, h2_error);
        call->conn = NULL;
        if (!call->is_auth) {
            conn->call_count--;
        }
    }
    call->ops->end(call); /* the call's memory may be gone */
    if (revoked) {
        /* The server does not know our channel id: the next call authenticates again. */
        auth_drop(channel, AUTH_CLOSE);
    }
    if (conn != NULL && conn->state == CONN_DRAINING) {
        conn_mark_dirty(conn); /* closed at the end of the turn if this was the last */
    }
}
