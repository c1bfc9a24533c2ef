#include "client/workers/eviction_map.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/clock.h"
#include "common/base/departures.h"

#define RETRY_NS 10000000000ull /* an older worker does not know the request */

struct eviction_map {
    pthread_rwlock_t lock;
    struct departures *departures; /* NULL: none yet */
    struct cache_handle handle;    /* nothing but the worker's connection, which ends with it */
    uint64_t worker;               /* which one, counted from 1 */
    uint64_t retry_ns;
};

struct eviction_map *eviction_map_new(void)
{
    struct eviction_map *presence = calloc(1, sizeof(*presence));

    if (presence != NULL) {
        presence->handle.fd = -1;
        (void)pthread_rwlock_init(&presence->lock, NULL);
    }
    return presence;
}

void eviction_map_free(struct eviction_map *presence)
{
    if (presence != NULL) {
        cache_handle_close(&presence->handle);
        departures_free(presence->departures);
        (void)pthread_rwlock_destroy(&presence->lock);
        free(presence);
    }
}

/* Is it time to ask? Then nobody else does for a while. */
static bool begin_learning(struct eviction_map *presence)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    bool begins;

    (void)pthread_rwlock_rdlock(&presence->lock);
    begins = !cache_handle_alive(&presence->handle);
    (void)pthread_rwlock_unlock(&presence->lock);
    if (!begins) {
        return false;
    }
    (void)pthread_rwlock_wrlock(&presence->lock);
    begins = !cache_handle_alive(&presence->handle) && now_ns >= presence->retry_ns;
    if (begins) {
        presence->retry_ns = now_ns + RETRY_NS;
    }
    (void)pthread_rwlock_unlock(&presence->lock);
    return begins;
}

void eviction_map_learn(struct eviction_map *presence, struct cache_handle_client *client,
                        const struct deadline *deadline)
{
    struct cache_handle handle = {.fd = -1}, old;
    struct departures *departures = NULL, *left;
    struct alx_error ignored; /* then nothing is known */

    if (!begin_learning(presence) ||
        cache_handle_departures(client, deadline, &handle, &ignored) != ALX_OK) {
        return;
    }
    if (departures_map(handle.fd, &departures, &ignored) != ALX_OK) {
        cache_handle_close(&handle);
        return;
    }
    (void)pthread_rwlock_wrlock(&presence->lock);
    left = presence->departures;
    old = presence->handle;
    presence->departures = departures;
    presence->handle = handle;
    presence->worker++;
    presence->retry_ns = 0;
    (void)pthread_rwlock_unlock(&presence->lock);
    departures_free(left);
    cache_handle_close(&old);
}

uint64_t eviction_map_stamp(struct eviction_map *presence, uint64_t file_id)
{
    uint64_t number = 0;

    (void)pthread_rwlock_rdlock(&presence->lock);
    if (cache_handle_alive(&presence->handle)) {
        number = presence->worker << 32 | departures_count(presence->departures, file_id);
    }
    (void)pthread_rwlock_unlock(&presence->lock);
    return number;
}
