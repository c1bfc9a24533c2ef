/* The registry of authenticated channels and the SASL service that fills it.
 *
 * A stream opens, and its only message names the channel and the user. The server registers the
 * channel and replies SUCCESS. The stream stays open for the life of the channel, which is
 * unregistered when either side ends it.
 *
 * Channels are reference counted by the registry, the stream, calls in progress, and connections
 * that cache them. A channel's @lock protects the stream's call. The first thread to take that call
 * finishes it: on the peer's half-close, a purge, or a newer channel with the same id. */
#include "common/rpc/server/auth.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "alluxio/sasl_server.pb-c.h"
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/map.h"
#include "common/base/pool.h"
#include "common/conf/security.h"
#include "common/rpc/server/server_internal.h"

#define SHARDS 16u
#define CHANNELS_PER_SHARD_MAX 65536u /* a million clients at once */
#define PURGE_EVERY_MS 60000u
#define POOL_THREADS 2u /* group look-ups of impersonating users: rare */
#define POOL_QUEUE 1024u
#define PROTOBUF_ARENA_BYTES (4 * AUTH_PLAIN_MAX_BYTES)

struct shard {
    pthread_rwlock_t lock;
    struct map channels; /* id -> struct auth_channel, referenced */
} __attribute__((aligned(64)));

struct rpc_auth {
    const struct conf *conf;
    bool checks;
    _Atomic uint64_t purged_ms;
    struct pool *pool;
    struct shard shards[SHARDS];
};

struct auth_channel {
    struct rpc_auth *auth;
    _Atomic unsigned refs;
    _Atomic bool registered;
    _Atomic uint64_t used_ms;
    pthread_mutex_t lock;
    struct rpc_call *stream; /* under @lock; NULL once finishing has begun */
    struct pool_job job;
    char id[AUTH_CHANNEL_ID_BYTES];
    struct auth_plain plain; /* points into @texts */
    char texts[];
};

/* --- Channels --- */

void auth_channel_ref(struct auth_channel *channel)
{
    atomic_fetch_add_explicit(&channel->refs, 1, memory_order_relaxed);
}

void auth_channel_unref(struct auth_channel *channel)
{
    if (channel != NULL &&
        atomic_fetch_sub_explicit(&channel->refs, 1, memory_order_acq_rel) == 1) {
        (void)pthread_mutex_destroy(&channel->lock);
        free(channel);
    }
}

bool auth_channel_is(const struct auth_channel *channel, const char *id)
{
    return atomic_load_explicit(&channel->registered, memory_order_acquire) &&
           memcmp(channel->id, id, AUTH_CHANNEL_ID_BYTES) == 0;
}

void auth_channel_touch(struct auth_channel *channel, uint64_t now_ms)
{
    /* Avoid writing the shared cache line on every call: one second is precise enough. */
    if (clock_elapsed(now_ms, channel->used_ms) > 1000) {
        atomic_store_explicit(&channel->used_ms, now_ms, memory_order_relaxed);
    }
}

const char *auth_channel_user(const struct auth_channel *channel)
{
    return channel->plain.authzid;
}

/* Finish the channel's stream unless that has already happened. */
static void end_stream(struct auth_channel *channel, const struct alx_error *error)
{
    pthread_mutex_lock(&channel->lock);
    if (channel->stream != NULL) {
        struct rpc_call *stream = channel->stream;

        channel->stream = NULL;
        if (error == NULL) {
            rpc_call_finish(stream);
        } else {
            rpc_call_fail(stream, error);
        }
    }
    pthread_mutex_unlock(&channel->lock);
}

/* --- Registry --- */

static struct shard *shard_of(struct rpc_auth *auth, const char *id)
{
    return &auth->shards[hash_bytes(id, AUTH_CHANNEL_ID_BYTES) % SHARDS];
}

struct auth_channel *auth_channel_find(struct rpc_auth *auth, const char *id)
{
    struct shard *shard = shard_of(auth, id);
    struct auth_channel *channel;

    pthread_rwlock_rdlock(&shard->lock);
    channel = map_get_text(&shard->channels, id, AUTH_CHANNEL_ID_BYTES);
    if (channel != NULL) {
        auth_channel_ref(channel);
    }
    pthread_rwlock_unlock(&shard->lock);
    return channel;
}

/* Unregister @channel. A no-op if it is not registered. */
static void unregister_channel(struct auth_channel *channel)
{
    struct shard *shard = shard_of(channel->auth, channel->id);

    pthread_rwlock_wrlock(&shard->lock);
    if (atomic_exchange(&channel->registered, false)) {
        (void)map_remove_text(&shard->channels, channel->id, AUTH_CHANNEL_ID_BYTES);
        auth_channel_unref(channel); /* not the last: the caller has one */
    }
    pthread_rwlock_unlock(&shard->lock);
}

static enum alx_code insert_channel(struct shard *shard, struct auth_channel *channel,
                                    struct alx_error *err)
{
    if (shard->channels.count >= CHANNELS_PER_SHARD_MAX) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                        "too many authenticated channels: close some and try again");
    }
    if (!map_put_text(&shard->channels, channel->id, AUTH_CHANNEL_ID_BYTES, channel)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for a channel: try again later");
    }
    atomic_store(&channel->used_ms, clock_mono_ms(clock_real()));
    atomic_store(&channel->registered, true);
    auth_channel_ref(channel);
    return ALX_OK;
}

/* Register @channel. As in Alluxio, a duplicate id ends the first channel and is rejected too. */
static enum alx_code register_channel(struct auth_channel *channel, struct alx_error *err)
{
    struct shard *shard = shard_of(channel->auth, channel->id);
    struct auth_channel *old;
    enum alx_code code;

    pthread_rwlock_wrlock(&shard->lock);
    old = map_get_text(&shard->channels, channel->id, AUTH_CHANNEL_ID_BYTES);
    if (old != NULL) {
        auth_channel_ref(old);
        code = alx_fail(err, ALX_INTERNAL, "channel %.*s is registered already",
                        (int)AUTH_CHANNEL_ID_BYTES, channel->id);
    } else {
        code = insert_channel(shard, channel, err);
    }
    pthread_rwlock_unlock(&shard->lock);
    if (old != NULL) {
        unregister_channel(old);
        end_stream(old, NULL);
        auth_channel_unref(old);
    }
    return code;
}

/* Remove up to @max idle channels from @shard. The registry's references pass to the caller. */
static size_t remove_idle(struct shard *shard, uint64_t now_ms, uint64_t idle_max_ms,
                          struct auth_channel **out, size_t max)
{
    struct map_slot slot;
    size_t cursor = 0;
    size_t count = 0;

    pthread_rwlock_wrlock(&shard->lock);
    while (count < max && map_next(&shard->channels, &cursor, &slot)) {
        struct auth_channel *channel = slot.value;

        if (clock_elapsed(now_ms, channel->used_ms) >= idle_max_ms) {
            out[count++] = channel;
        }
    }
    for (size_t i = 0; i < count; i++) {
        (void)map_remove_text(&shard->channels, out[i]->id, AUTH_CHANNEL_ID_BYTES);
        atomic_store(&out[i]->registered, false);
    }
    pthread_rwlock_unlock(&shard->lock);
    return count;
}

void rpc_auth_purge(struct rpc_auth *auth, uint64_t now_ms)
{
    struct auth_channel *idle[256];
    uint64_t last_ms = atomic_load(&auth->purged_ms);
    int64_t idle_ms = conf_ms(auth->conf, CONF_ALLUXIO_SECURITY_STALE_CHANNEL_PURGE_INTERVAL);
    uint64_t idle_max_ms = idle_ms > 0 ? (uint64_t)idle_ms : 0; /* 0: never */
    uint64_t every_ms = idle_max_ms < PURGE_EVERY_MS ? idle_max_ms : PURGE_EVERY_MS;

    if (idle_max_ms == 0 || now_ms < last_ms + every_ms ||
        !atomic_compare_exchange_strong(&auth->purged_ms, &last_ms, now_ms)) {
        return;
    }
    for (unsigned i = 0; i < SHARDS; i++) {
        /* Any that do not fit in the array wait for the next purge. */
        size_t count = remove_idle(&auth->shards[i], now_ms, idle_max_ms, idle,
                                   sizeof(idle) / sizeof(idle[0]));

        for (size_t at = 0; at < count; at++) {
            LOG_INFO("event=channel_purged user=%s idle_ms=%" PRIu64 " action=end_stream",
                     log_text(auth_channel_user(idle[at])),
                     clock_elapsed(now_ms, idle[at]->used_ms));
            end_stream(idle[at], NULL);
            auth_channel_unref(idle[at]);
        }
    }
}

/* --- The SASL service --- */

/* Once the message has arrived, the call's state is its channel, referenced until the call ends. */
static void on_start(void *service, struct rpc_call *call)
{
    (void)service;
    (void)call; /* waits for the message */
}

static void send_success(struct auth_channel *channel)
{
    Alluxio__Grpc__Sasl__SaslMessage reply = ALLUXIO__GRPC__SASL__SASL_MESSAGE__INIT;

    reply.has_messagetype = 1;
    reply.messagetype = ALLUXIO__GRPC__SASL__SASL_MESSAGE_TYPE__SUCCESS;
    pthread_mutex_lock(&channel->lock);
    if (channel->stream != NULL) {
        rpc_call_send(channel->stream, &reply.base);
    }
    pthread_mutex_unlock(&channel->lock);
}

static void deny_channel(struct auth_channel *channel)
{
    struct alx_error err;

    (void)alx_fail(&err, ALX_UNAUTHENTICATED,
                   "Plain authentication failed: user \"%s\" may not act for user \"%s\": set "
                   "alluxio.master.security.impersonation.%s.users (or .groups) on the server",
                   channel->plain.authcid, channel->plain.authzid, channel->plain.authcid);
    end_stream(channel, &err);
}

static void admit_channel(struct auth_channel *channel)
{
    struct alx_error err;

    if (register_channel(channel, &err) != ALX_OK) {
        end_stream(channel, &err);
        return;
    }
    send_success(channel);
    /* The stream may have ended while it was being registered from a pool's thread. */
    pthread_mutex_lock(&channel->lock);
    if (channel->stream != NULL) {
        pthread_mutex_unlock(&channel->lock);
        return;
    }
    pthread_mutex_unlock(&channel->lock);
    unregister_channel(channel);
}

static void check_groups(struct pool_job *job)
{
    struct auth_channel *channel = container_of(job, struct auth_channel, job);

    if (auth_plain_groups_allow(channel->auth->conf, &channel->plain)) {
        admit_channel(channel);
    } else {
        deny_channel(channel);
    }
    auth_channel_unref(channel);
}

static void authorize_channel(struct auth_channel *channel)
{
    struct alx_error err;

    switch (auth_plain_judge(channel->auth->conf, &channel->plain)) {
    case AUTH_ALLOWED:
        admit_channel(channel);
        break;
    case AUTH_ASK_GROUPS:
        channel->job.run = check_groups;
        auth_channel_ref(channel);
        if (pool_submit(channel->auth->pool, &channel->job, &err) != ALX_OK) {
            auth_channel_unref(channel);
            end_stream(channel, &err);
        }
        break;
    case AUTH_DENIED:
    default:
        deny_channel(channel);
        break;
    }
}

static enum alx_code check_message(const Alluxio__Grpc__Sasl__SaslMessage *wire,
                                   struct alx_error *err)
{
    if (wire->clientid == NULL || !auth_channel_id_valid(wire->clientid, strlen(wire->clientid))) {
        return alx_fail(err, ALX_INTERNAL, "clientId is not a UUID");
    }
    if (!wire->has_authenticationscheme ||
        (wire->authenticationscheme != ALLUXIO__GRPC__SASL__CHANNEL_AUTHENTICATION_SCHEME__SIMPLE &&
         wire->authenticationscheme !=
             ALLUXIO__GRPC__SASL__CHANNEL_AUTHENTICATION_SCHEME__CUSTOM)) {
        return alx_fail(err, ALX_UNAUTHENTICATED,
                        "Authentication scheme:%d is not supported: use SIMPLE",
                        wire->has_authenticationscheme ? (int)wire->authenticationscheme : 0);
    }
    if (!wire->has_messagetype ||
        wire->messagetype != ALLUXIO__GRPC__SASL__SASL_MESSAGE_TYPE__CHALLENGE) {
        return alx_fail(err, ALX_UNAUTHENTICATED, "the first message must be a CHALLENGE");
    }
    if (wire->message.len > AUTH_PLAIN_MAX_BYTES) {
        return alx_fail(err, ALX_UNAUTHENTICATED,
                        "Plain authentication failed: the message has more than %u bytes",
                        AUTH_PLAIN_MAX_BYTES);
    }
    return ALX_OK;
}

/* Validate the message, create its channel and make that the call's state. */
static enum alx_code open_channel(struct rpc_auth *auth, struct rpc_call *call,
                                  const Alluxio__Grpc__Sasl__SaslMessage *wire,
                                  struct alx_error *err)
{
    struct auth_channel *channel;

    if (check_message(wire, err) != ALX_OK) {
        return err->code;
    }
    channel = calloc(1, sizeof(*channel) + wire->message.len + 1);
    if (channel == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for a channel: try again later");
    }
    channel->auth = auth;
    channel->stream = call;
    atomic_init(&channel->refs, 1);
    (void)pthread_mutex_init(&channel->lock, NULL); /* never fails on Linux */
    memcpy(channel->id, wire->clientid, AUTH_CHANNEL_ID_BYTES);
    if (auth_plain_parse(wire->message.data, wire->message.len, channel->texts, &channel->plain,
                         err) != ALX_OK) {
        auth_channel_unref(channel);
        return err->code;
    }
    rpc_call_set_state(call, channel);
    server_call_set_channel(call, channel);
    return ALX_OK;
}

static void on_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct rpc_auth *auth = service;
    struct auth_channel *channel = rpc_call_state(call);
    struct arena *arena;
    struct alx_error err;
    const Alluxio__Grpc__Sasl__SaslMessage *wire = NULL;

    if (channel != NULL) {
        (void)alx_fail(&err, ALX_UNAUTHENTICATED, "PLAIN needs one message only");
        unregister_channel(channel);
        end_stream(channel, &err);
        return;
    }
    /* Avoid the call's arena, which would live as long as each client's stream. */
    arena = arena_new(PROTOBUF_ARENA_BYTES);
    if (arena != NULL) {
        wire = alluxio__grpc__sasl__sasl_message__unpack(arena_protobuf(arena),
                                                         message.length_bytes, message.data);
    }
    if (wire == NULL) {
        rpc_call_fail_with(call, ALX_INVALID_ARGUMENT, "SaslMessage: malformed");
    } else if (open_channel(auth, call, wire, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
    } else {
        authorize_channel(rpc_call_state(call));
    }
    arena_free(arena);
}

/* The peer ended the stream. */
static void on_end(void *service, struct rpc_call *call)
{
    struct auth_channel *channel = rpc_call_state(call);

    (void)service;
    if (channel == NULL) {
        rpc_call_finish(call); /* no message was received */
        return;
    }
    unregister_channel(channel);
    end_stream(channel, NULL);
}

static const struct rpc_method methods[] = {
    {.path = "/alluxio.grpc.sasl.SaslAuthenticationService/authenticate",
     .caller = RPC_CALLER_ANYONE,
     .on_start = on_start,
     .on_message = on_message,
     .on_half_close = on_end,
     .on_cancel = on_end},
    {.path = NULL},
};

void rpc_auth_add_service(struct rpc_auth *auth, struct rpc_server *server)
{
    if (auth->checks) {
        rpc_server_add(server, methods, auth);
    }
}

bool rpc_auth_checks(const struct rpc_auth *auth)
{
    return auth->checks;
}

/* --- Lifecycle --- */

enum alx_code rpc_auth_new(const struct conf *conf, struct rpc_auth **out_auth,
                           struct alx_error *err)
{
    const char *type = conf_string(conf, CONF_ALLUXIO_SECURITY_AUTHENTICATION_TYPE);
    bool simple = strcmp(type, "SIMPLE") == 0;
    struct rpc_auth *auth;

    if (conf_check_security(conf, err) != ALX_OK) {
        return err->code;
    }
    auth = aligned_alloc(_Alignof(struct rpc_auth), sizeof(*auth));
    if (auth == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for authentication");
    }
    memset(auth, 0, sizeof(*auth));
    if (pool_new("auth", POOL_THREADS, POOL_QUEUE, &auth->pool, err) != ALX_OK) {
        free(auth);
        return err->code;
    }
    auth->conf = conf;
    auth->checks = simple;
    for (unsigned i = 0; i < SHARDS; i++) {
        (void)pthread_rwlock_init(&auth->shards[i].lock, NULL); /* never fails on Linux */
    }
    *out_auth = auth;
    return ALX_OK;
}

void rpc_auth_free(struct rpc_auth *auth)
{
    if (auth == NULL) {
        return;
    }
    pool_free(auth->pool);
    for (unsigned i = 0; i < SHARDS; i++) {
        ALX_ASSERT(auth->shards[i].channels.count == 0); /* else a server still uses it */
        map_deinit(&auth->shards[i].channels);
        (void)pthread_rwlock_destroy(&auth->shards[i].lock);
    }
    free(auth);
}
