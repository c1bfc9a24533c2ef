/* The server: its loops, methods and metrics, rejecting calls, and shutdown.
 *
 * Each loop stops in three steps. It sends GOAWAY, so that connections close after their last call.
 * After the grace period it cancels all calls and closes the connections. It ends once the handlers
 * have finished their calls. A handler that never finishes a call is a bug, and keeps the server
 * from stopping. */
#include "common/rpc/server/server.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/cond.h"
#include "common/rpc/server/server_internal.h"

#define WINDOW_DEFAULT_BYTES (2u << 20)
#define KEEPALIVE_DEFAULT_MS 30000u
/* Clients cancel calls for good reasons (deadlines, reads closed early), and starting a call costs
 * little more than any other frame. nghttp2's default of 33 resets per second would close
 * legitimate connections, so these limits only stop a peer that does nothing but reset. */
#define RESETS_BURST 20000u
#define RESETS_PER_SECOND 10000u
#define METRIC_BYTES 192u

/* --- Metrics --- */

/* "job-master" -> "JobMaster", as Alluxio's metric names begin. */
static void metric_prefix(const char *name, char *out, size_t capacity)
{
    bool upper = true;
    size_t used = 0;

    for (; *name != '\0' && used + 1 < capacity; name++) {
        if (isalnum((unsigned char)*name)) {
            out[used++] = (char)(upper ? toupper((unsigned char)*name) : *name);
        }
        upper = !isalnum((unsigned char)*name);
    }
    out[used] = '\0';
}

static void open_metrics(struct rpc_server *server)
{
    struct server_metrics *metrics = &server->metrics;
    char prefix[64];
    char name[128];

    metric_prefix(server->name, prefix, sizeof(prefix));
#define METRIC(field, kind, suffix, help)                                                          \
    (void)snprintf(name, sizeof(name), "%s.%s", prefix, suffix);                                   \
    metrics->field = metric_##kind(name, help)
    METRIC(calls, counter, "RpcCalls", "Calls that came in");
    METRIC(time, timer, "RpcTime", "Time from the headers of a call to the end of its handler");
    METRIC(connections, gauge, "RpcConnections", "Open connections");
    METRIC(refused, counter, "RpcConnectionsRefused", "Connections closed at once: too many");
    METRIC(received_bytes, counter, "RpcBytesReceived", "Bytes read from connections");
    METRIC(sent_bytes, counter, "RpcBytesSent", "Bytes written to connections");
#undef METRIC
    for (int code = 0; code <= ALX_UNAUTHENTICATED; code++) {
        if (code != ALX_OK) {
            (void)snprintf(name, sizeof(name), "%s.RpcErrors.%s", prefix, alx_code_name(code));
            metrics->errors[code] = metric_counter(name, "Calls that ended with this code");
        }
    }
}

/* "Master.GetStatus", as Alluxio's. */
static void method_metric(const struct rpc_server *server, const struct rpc_method *method,
                          const char *suffix, char out[METRIC_BYTES])
{
    const char *name = strrchr(method->path, '/') + 1;
    int first =
        (method->flags & RPC_METHOD_LOWER_CASE) != 0 ? tolower((unsigned char)*name) : *name;
    char prefix[64];

    metric_prefix(server->name, prefix, sizeof(prefix));
    (void)snprintf(out, METRIC_BYTES, "%s.%c%s%s", prefix, first, name + 1, suffix);
}

static struct metric *method_time(const struct rpc_server *server, const struct rpc_method *method)
{
    const struct metric_tag tags[] = {{"Operation", strrchr(method->path, '/') + 1}, {NULL, NULL}};
    char name[METRIC_BYTES];

    method_metric(server, method, "", name);
    return metric_timer_part(server->metrics.time, name, tags);
}

void server_count_failure(const struct rpc_server *server, struct server_method *method,
                          const char *user)
{
    struct metric *failures = atomic_load_explicit(&method->failures, memory_order_acquire);

    if (failures == NULL) {
        char name[METRIC_BYTES];

        method_metric(server, method->method, "Failures", name);
        failures = metric_counter(name, "Calls of this method that failed");
        atomic_store_explicit(&method->failures, failures, memory_order_release);
    }
    metric_add_of_user(failures, user, 1);
}

/* --- Methods --- */

void rpc_server_add(struct rpc_server *server, const struct rpc_method *methods, void *service)
{
    for (; methods->path != NULL; methods++) {
        struct server_method *method = malloc(sizeof(*method));
        bool put;

        ALX_ASSERT(method != NULL); /* startup may abort */
        ALX_ASSERT((methods->on_unary == NULL) != (methods->on_start == NULL));
        /* A server that distinguishes servers from users needs a caller class for every method. */
        ALX_ASSERT(methods->caller !=
                   (server->options.servers.check != NULL ? RPC_CALLER_UNSET : RPC_CALLER_SERVER));
        /* Data that arrives during the caller check has already been credited to the window. */
        ALX_ASSERT(methods->caller != RPC_CALLER_SERVER ||
                   (methods->flags & RPC_METHOD_MANUAL_WINDOW) == 0);
        *method = (struct server_method){
            .method = methods, .service = service, .time = method_time(server, methods)};
        ALX_ASSERT(map_get_text(&server->methods, methods->path, strlen(methods->path)) == NULL);
        put = map_put_text(&server->methods, methods->path, strlen(methods->path), method);
        ALX_ASSERT(put);
    }
}

struct server_method *server_find(const struct rpc_server *server, const char *path, size_t bytes)
{
    return map_get_text(&server->methods, path, bytes);
}

/* --- Rejecting calls --- */

void rpc_server_set_unavailable(struct rpc_server *server, const char *reason,
                                const char *const *except)
{
    char *copy = reason != NULL ? strdup(reason) : NULL;

    pthread_mutex_lock(&server->lock);
    free(server->unavailable_reason);
    server->unavailable_reason = copy; /* if out of memory, a generic message is used */
    server->unavailable_except = except;
    atomic_store(&server->unavailable, reason != NULL);
    pthread_mutex_unlock(&server->lock);
}

enum alx_code server_check_available(struct rpc_server *server, const char *path,
                                     struct alx_error *err)
{
    enum alx_code code = ALX_UNAVAILABLE;

    if (!atomic_load_explicit(&server->unavailable, memory_order_acquire)) {
        return ALX_OK;
    }
    pthread_mutex_lock(&server->lock);
    if (!atomic_load(&server->unavailable)) {
        code = ALX_OK;
    }
    for (const char *const *at = server->unavailable_except; at != NULL && *at != NULL; at++) {
        if (strcmp(*at, path) == 0) {
            code = ALX_OK;
        }
    }
    if (code != ALX_OK) {
        (void)alx_fail(err, code, "%s",
                       server->unavailable_reason != NULL ? server->unavailable_reason
                                                          : "the server does not serve now");
    }
    pthread_mutex_unlock(&server->lock);
    return code;
}

bool rpc_call_is_exception(const struct rpc_call *call)
{
    return atomic_load_explicit(&call->loop->server->unavailable, memory_order_acquire);
}

/* --- Creation --- */

static void fill_defaults(struct rpc_server_options *options)
{
    if (options->loops == 0) {
        options->loops = uv_available_parallelism();
    }
    if (options->loops > SERVER_LOOPS_MAX) {
        options->loops = SERVER_LOOPS_MAX;
    }
    if (options->message_max_bytes == 0) {
        options->message_max_bytes = LIMIT_MESSAGE_BYTES;
    }
    if (options->arena_max_bytes == 0) {
        options->arena_max_bytes = 4 * options->message_max_bytes;
    }
    if (options->window_bytes == 0) {
        options->window_bytes = WINDOW_DEFAULT_BYTES;
    }
    if (options->window_bytes > INT32_MAX) {
        options->window_bytes = INT32_MAX; /* RFC 9113, section 6.9.1 */
    }
    if (options->keepalive_ms == 0) {
        options->keepalive_ms = KEEPALIVE_DEFAULT_MS;
    }
    if (options->keepalive_timeout_ms == 0) {
        options->keepalive_timeout_ms = KEEPALIVE_DEFAULT_MS;
    }
    if (options->connections_max == 0) {
        options->connections_max = LIMIT_CONNECTIONS;
    }
}

static bool open_h2(struct rpc_server *server)
{
    if (nghttp2_session_callbacks_new(&server->callbacks) != 0 ||
        nghttp2_option_new(&server->h2_options) != 0) {
        return false;
    }
    server_connection_callbacks(server->callbacks);
    nghttp2_option_set_no_auto_window_update(server->h2_options, 1);
    nghttp2_option_set_no_closed_streams(server->h2_options, 1);
    /* Java clients on a Unix socket send its path as :authority, and nghttp2 would reset the call.
     * Its checks of header fields can only be turned off together; server_request.c has its own. */
    nghttp2_option_set_no_http_messaging(server->h2_options, 1);
    nghttp2_option_set_stream_reset_rate_limit(server->h2_options, RESETS_BURST, RESETS_PER_SECOND);
    return true;
}

static enum alx_code start_loops(struct rpc_server *server, struct alx_error *err)
{
    while (server->loops_started < server->options.loops) {
        if (server_loop_start(server, &server->loops[server->loops_started], err) != ALX_OK) {
            return err->code;
        }
        server->loops_started++;
    }
    return ALX_OK;
}

enum alx_code rpc_server_new(const struct rpc_server_options *options,
                             struct rpc_server **out_server, struct alx_error *err)
{
    struct rpc_server *server = calloc(1, sizeof(*server));

    if (server == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for server %s", options->name);
    }
    server->options = *options;
    fill_defaults(&server->options);
    (void)pthread_mutex_init(&server->lock, NULL); /* these never fail on Linux */
    (void)pthread_cond_init(&server->changed, NULL);
    server->name = strdup(options->name);
    server->loops = calloc(server->options.loops, sizeof(*server->loops));
    if (server->name == NULL || server->loops == NULL || !open_h2(server)) {
        rpc_server_free(server);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for server %s", options->name);
    }
    open_metrics(server);
    if (start_loops(server, err) != ALX_OK) {
        rpc_server_free(server);
        return err->code;
    }
    *out_server = server;
    return ALX_OK;
}

/* --- Stopping --- */

void server_loop_empty(struct rpc_server *server)
{
    pthread_mutex_lock(&server->lock);
    server->loops_done++;
    pthread_cond_signal(&server->changed);
    pthread_mutex_unlock(&server->lock);
}

/* True when all loops are empty. */
static bool wait_empty(struct rpc_server *server, uint64_t timeout_ms)
{
    uint64_t deadline_ns = cond_deadline_ns(timeout_ms);
    bool empty;

    pthread_mutex_lock(&server->lock);
    while (server->loops_done < server->loops_started &&
           cond_wait_until(&server->changed, &server->lock, deadline_ns)) {
    }
    empty = server->loops_done == server->loops_started;
    pthread_mutex_unlock(&server->lock);
    return empty;
}

void rpc_server_drain(struct rpc_server *server)
{
    if (server->leaving) {
        return;
    }
    server->leaving = true;
    server_close_listeners(server);
    for (unsigned i = 0; i < server->loops_started; i++) {
        server_loop_begin_stop(&server->loops[i]);
    }
}

void rpc_server_stop(struct rpc_server *server, uint32_t grace_ms)
{
    if (server->stopped) {
        return;
    }
    server->stopped = true;
    rpc_server_drain(server);
    if (!wait_empty(server, grace_ms)) {
        for (unsigned i = 0; i < server->loops_started; i++) {
            server_loop_force_close(&server->loops[i]);
        }
        (void)wait_empty(server, UINT64_MAX); /* no timeout */
    }
    for (unsigned i = 0; i < server->loops_started; i++) {
        server_loop_close(&server->loops[i]);
    }
}

void rpc_server_free(struct rpc_server *server)
{
    struct map_slot slot;

    if (server == NULL) {
        return;
    }
    rpc_server_stop(server, 0);
    for (size_t cursor = 0; map_next(&server->methods, &cursor, &slot);) {
        free(slot.value);
    }
    map_deinit(&server->methods);
    nghttp2_session_callbacks_del(server->callbacks);
    nghttp2_option_del(server->h2_options);
    free(server->loops);
    free(server->name);
    free(server->unavailable_reason);
    (void)pthread_cond_destroy(&server->changed); /* no waiters are left */
    (void)pthread_mutex_destroy(&server->lock);
    free(server);
}
