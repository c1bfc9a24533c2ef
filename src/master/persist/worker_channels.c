#include "master/persist/worker_channels.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/list.h"
#include "common/base/map.h"

struct entry {
    struct worker_channel channel;
    unsigned uses;
    uint64_t used_ms;
    char address[]; /* key of the map */
};

struct worker_channels {
    const struct clock *clock;
    struct rpc_client *client;
    pthread_mutex_t lock;
    struct map entries; /* "host:port" -> struct entry; under the lock */
};

enum alx_code worker_channels_new(const struct conf *conf, const char *user,
                                  const struct clock *clock, struct worker_channels **out_channels,
                                  struct alx_error *err)
{
    struct worker_channels *channels = calloc(1, sizeof(*channels));
    enum alx_code code;

    if (channels == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    channels->clock = clock;
    code = rpc_client_new(conf, 1, &channels->client, err);
    if (code != ALX_OK) {
        free(channels);
        return code;
    }
    rpc_client_set_user(channels->client, user);
    pthread_mutex_init(&channels->lock, NULL);
    *out_channels = channels;
    return ALX_OK;
}

/* Under the lock. */
static enum alx_code add_entry(struct worker_channels *channels,
                               const struct rpc_channel_options *options, const char *address,
                               struct entry **out_entry, struct alx_error *err)
{
    size_t bytes = strlen(address);
    struct entry *entry = calloc(1, sizeof(*entry) + bytes + 1);
    enum alx_code code;

    if (entry == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    memcpy(entry->address, address, bytes + 1);
    entry->channel.address = entry->address;
    code = rpc_channel_new(channels->client, options, &entry->channel.rpc, err);
    if (code == ALX_OK && !map_put_text(&channels->entries, entry->address, bytes, entry)) {
        rpc_channel_close(entry->channel.rpc);
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (code != ALX_OK) {
        free(entry);
        return code;
    }
    *out_entry = entry;
    return ALX_OK;
}

enum alx_code worker_channels_take(struct worker_channels *channels,
                                   const Alluxio__Grpc__WorkerNetAddress *worker,
                                   struct worker_channel **out_channel, struct alx_error *err)
{
    char address[512];
    int bytes = snprintf(address, sizeof(address), "%s:%d", worker->host, worker->rpcport);
    enum alx_code code = ALX_OK;
    struct entry *entry;

    if (bytes < 0 || (size_t)bytes >= sizeof(address) || worker->rpcport <= 0 ||
        worker->rpcport > UINT16_MAX) {
        return alx_fail(err, ALX_INTERNAL, "a worker registered an invalid address");
    }
    pthread_mutex_lock(&channels->lock);
    entry = map_get_text(&channels->entries, address, (size_t)bytes);
    if (entry == NULL) {
        struct rpc_channel_options options = {
            .address = {.host = worker->host, .port = (uint16_t)worker->rpcport},
            .group = RPC_GROUP_RPC,
        };

        code = add_entry(channels, &options, address, &entry, err);
    }
    if (code == ALX_OK) {
        entry->uses++;
        *out_channel = &entry->channel;
    }
    pthread_mutex_unlock(&channels->lock);
    return code;
}

void worker_channels_release(struct worker_channels *channels, struct worker_channel *channel)
{
    if (channel == NULL) {
        return;
    }
    struct entry *entry = container_of(channel, struct entry, channel);

    pthread_mutex_lock(&channels->lock);
    ALX_ASSERT(entry->uses > 0);
    entry->uses--;
    entry->used_ms = clock_mono_ms(channels->clock);
    pthread_mutex_unlock(&channels->lock);
}

/* Remove and return an unused entry that has expired, or any unused one if @all. Under the lock. */
static struct entry *remove_idle(struct worker_channels *channels, bool all)
{
    uint64_t now_ms = clock_mono_ms(channels->clock);
    struct map_slot slot;
    size_t cursor = 0;

    while (map_next(&channels->entries, &cursor, &slot)) {
        struct entry *entry = slot.value;

        if (entry->uses == 0 && (all || now_ms - entry->used_ms > WORKER_CHANNEL_IDLE_MS)) {
            (void)map_remove_text(&channels->entries, entry->address, strlen(entry->address));
            return entry;
        }
    }
    return NULL;
}

static size_t close_idle(struct worker_channels *channels, bool all)
{
    struct entry *idle;
    size_t left;

    do {
        pthread_mutex_lock(&channels->lock);
        idle = remove_idle(channels, all);
        left = channels->entries.count;
        pthread_mutex_unlock(&channels->lock);
        if (idle != NULL) {
            rpc_channel_close(idle->channel.rpc);
            free(idle);
        }
    } while (idle != NULL);
    return left;
}

size_t worker_channels_reap(struct worker_channels *channels)
{
    return close_idle(channels, false);
}

void worker_channels_free(struct worker_channels *channels)
{
    if (channels == NULL) {
        return;
    }
    (void)close_idle(channels, true);
    rpc_client_free(channels->client);
    map_deinit(&channels->entries);
    pthread_mutex_destroy(&channels->lock);
    free(channels);
}
