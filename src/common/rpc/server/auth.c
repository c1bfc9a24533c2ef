/* The registry of authenticated channels and the SASL service that fills it.
 *
 * Happy path: a stream opens, its one message names the channel and the user, the channel is
 * registered, SUCCESS is answered, and the stream stays open for the life of the channel. When it
 * ends, from whatever side, the channel is forgotten.
 *
 * A channel is counted: the registry, its stream, calls in progress and connections that remember
 * it hold it. Its @lock covers the one thing that several threads want: the stream's call, which
 * whoever takes it finishes (the peer's half-close, a purge, a newer channel of the same id). */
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
    struct rpc_call *stream; /* under @lock; NULL: finished, or being so */
    struct pool_job job;
    char id[AUTH_CHANNEL_ID_BYTES];
    struct auth_plain plain; /* points into @texts */
    char texts[];
};

/* --- Channels --- */

static struct auth_channel *channel_new(struct rpc_auth *auth, struct rpc_call *stream,
                                        size_t text_bytes)
{
    struct auth_channel *channel = calloc(1, sizeof(*channel) + text_bytes);

    if (channel != NULL) {
        channel->auth = auth;
        channel->stream = stream;
        atomic_init(&channel->refs, 1);
        (void)pthread_mutex_init(&channel->lock, NULL); /* never fails on Linux */
    }
    return channel;
}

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
    /* Not every call writes the shared line: a second more or less of idleness is nothing. */
    if (clock_elapsed(now_ms, channel->used_ms) > 1000) {
        atomic_store_explicit(&channel->used_ms, now_ms, memory_order_relaxed);
    }
}

const char *auth_channel_user(const struct auth_channel *channel)
{
    return channel->plain.authzid;
}

/* Finish the channel's stream, if nobody did yet. */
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

/* Harmless for one that is not registered. */
static void forget(struct auth_channel *channel)
{
    struct shard *shard = shard_of(channel->auth, channel->id);

    pthread_rwlock_wrlock(&shard->lock);
    if (atomic_exchange(&channel->registered, false)) {
        (void)map_remove_text(&shard->channels, channel->id, AUTH_CHANNEL_ID_BYTES);
        auth_channel_unref(channel); /* not the last: the caller has one */
    }
    pthread_rwlock_unlock(&shard->lock);
}

static enum alx_code put(struct shard *shard, struct auth_channel *channel, struct alx_error *err)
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

/* As Alluxio's server: a second channel of one id ends the first, and does not take its place. */
static enum alx_code enlist(struct auth_channel *channel, struct alx_error *err)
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
        code = put(shard, channel, err);
    }
    pthread_rwlock_unlock(&shard->lock);
    if (old != NULL) {
        forget(old);
        end_stream(old, NULL);
        auth_channel_unref(old);
    }
    return code;
}

/* Take the idle ones of a shard out of it: at most @max, with the registry's references. */
static size_t take_idle(struct shard *shard, uint64_t now_ms, uint64_t idle_max_ms,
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
        /* What is over the array's size waits for the next time. */
        size_t count =
            take_idle(&auth->shards[i], now_ms, idle_max_ms, idle, sizeof(idle) / sizeof(idle[0]));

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

/* The call's state is its channel once the message came; the call holds a reference to the end. */
static void on_start(void *service, struct rpc_call *call)
{
    (void)service;
    (void)call; /* waits for the message */
}

static void welcome(struct auth_channel *channel)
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

static void deny(struct auth_channel *channel)
{
    struct alx_error err;

    (void)alx_fail(&err, ALX_UNAUTHENTICATED,
                   "Plain authentication failed: user \"%s\" may not act for user \"%s\": set "
                   "alluxio.master.security.impersonation.%s.users (or .groups) on the server",
                   channel->plain.authcid, channel->plain.authzid, channel->plain.authcid);
    end_stream(channel, &err);
}

static void admit(struct auth_channel *channel)
{
    struct alx_error err;

    if (enlist(channel, &err) != ALX_OK) {
        end_stream(channel, &err);
        return;
    }
    welcome(channel);
    /* The stream may have ended while it was being registered from a pool's thread. */
    pthread_mutex_lock(&channel->lock);
    if (channel->stream != NULL) {
        pthread_mutex_unlock(&channel->lock);
        return;
    }
    pthread_mutex_unlock(&channel->lock);
    forget(channel);
}

static void ask_groups(struct pool_job *job)
{
    struct auth_channel *channel = container_of(job, struct auth_channel, job);

    if (auth_plain_groups_allow(channel->auth->conf, &channel->plain)) {
        admit(channel);
    } else {
        deny(channel);
    }
    auth_channel_unref(channel);
}

static void judge(struct auth_channel *channel)
{
    struct alx_error err;

    switch (auth_plain_judge(channel->auth->conf, &channel->plain)) {
    case AUTH_ALLOWED:
        admit(channel);
        break;
    case AUTH_ASK_GROUPS:
        channel->job.run = ask_groups;
        auth_channel_ref(channel);
        if (pool_submit(channel->auth->pool, &channel->job, &err) != ALX_OK) {
            auth_channel_unref(channel);
            end_stream(channel, &err);
        }
        break;
    case AUTH_DENIED:
    default:
        deny(channel);
        break;
    }
}

static enum alx_code check(const Alluxio__Grpc__Sasl__SaslMessage *wire, struct alx_error *err)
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

/* Make the channel of a good message the call's state. */
static enum alx_code open_channel(struct rpc_auth *auth, struct rpc_call *call,
                                  const Alluxio__Grpc__Sasl__SaslMessage *wire,
                                  struct alx_error *err)
{
    struct auth_channel *channel;

    if (check(wire, err) != ALX_OK) {
        return err->code;
    }
    channel = channel_new(auth, call, wire->message.len + 1);
    if (channel == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for a channel: try again later");
    }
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
        forget(channel);
        end_stream(channel, &err);
        return;
    }
    /* Not the call's arena: that would stay as long as the stream does, one for each client. */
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
        judge(rpc_call_state(call));
    }
    arena_free(arena);
}

/* The stream's end from the peer's side. */
static void on_end(void *service, struct rpc_call *call)
{
    struct auth_channel *channel = rpc_call_state(call);

    (void)service;
    if (channel == NULL) {
        rpc_call_finish(call); /* nothing was asked */
        return;
    }
    forget(channel);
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

/* --- Life --- */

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
