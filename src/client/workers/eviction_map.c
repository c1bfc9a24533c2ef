#include "client/workers/eviction_map.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/clock.h"
#include "common/base/departures.h"

#define RETRY_NS 10000000000ull /* after a failed request, which delays an open */

struct eviction_map {
    pthread_rwlock_t lock;
    struct departures *departures; /* NULL: none yet */
    struct cache_handle handle;    /* only tracks the connection, which dies with the worker */
    uint64_t worker;               /* generation of the worker, from 1 */
    uint64_t retry_ns;
};

struct eviction_map *eviction_map_new(void)
{
    struct eviction_map *map = calloc(1, sizeof(*map));

    if (map != NULL) {
        map->handle.fd = -1;
        (void)pthread_rwlock_init(&map->lock, NULL);
    }
    return map;
}

void eviction_map_free(struct eviction_map *map)
{
    if (map != NULL) {
        cache_handle_close(&map->handle);
        departures_free(map->departures);
        (void)pthread_rwlock_destroy(&map->lock);
        free(map);
    }
}

/* Return true if the caller should request the counters. Blocks other attempts for RETRY_NS. */
static bool claim_attach(struct eviction_map *map)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    bool begins;

    (void)pthread_rwlock_rdlock(&map->lock);
    begins = !cache_handle_alive(&map->handle);
    (void)pthread_rwlock_unlock(&map->lock);
    if (!begins) {
        return false;
    }
    (void)pthread_rwlock_wrlock(&map->lock);
    begins = !cache_handle_alive(&map->handle) && now_ns >= map->retry_ns;
    if (begins) {
        map->retry_ns = now_ns + RETRY_NS;
    }
    (void)pthread_rwlock_unlock(&map->lock);
    return begins;
}

void eviction_map_attach(struct eviction_map *map, struct cache_handle_client *client,
                         const struct deadline *deadline)
{
    struct cache_handle handle = {.fd = -1}, old;
    struct departures *departures = NULL, *old_departures;
    struct alx_error ignored; /* the stamps then stay 0 */

    if (!claim_attach(map) ||
        cache_handle_departures(client, deadline, &handle, &ignored) != ALX_OK) {
        return;
    }
    if (departures_map(handle.fd, &departures, &ignored) != ALX_OK) {
        cache_handle_close(&handle);
        return;
    }
    (void)pthread_rwlock_wrlock(&map->lock);
    old_departures = map->departures;
    old = map->handle;
    map->departures = departures;
    map->handle = handle;
    map->worker++;
    map->retry_ns = 0;
    (void)pthread_rwlock_unlock(&map->lock);
    departures_free(old_departures);
    cache_handle_close(&old);
}

uint64_t eviction_map_stamp(struct eviction_map *map, uint64_t file_id)
{
    uint64_t number = 0;

    (void)pthread_rwlock_rdlock(&map->lock);
    if (cache_handle_alive(&map->handle)) {
        number = map->worker << 32 | departures_count(map->departures, file_id);
    }
    (void)pthread_rwlock_unlock(&map->lock);
    return number;
}
