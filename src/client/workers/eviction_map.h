/* Does the worker of this host still have what was read from it? It tells by counters that it shares with us
 * (CACHE_HANDLE_DEPARTURES), so the question costs nothing. Thread: any. */
#ifndef ALX_CLIENT_EVICTION_MAP_H
#define ALX_CLIENT_EVICTION_MAP_H

#include "client/workers/cache_handle_client.h"

struct eviction_map;

/* NULL when memory runs out. */
struct eviction_map *eviction_map_new(void);
void eviction_map_free(struct eviction_map *presence); /* NULL is a no-op */
/* The worker has just answered: learn where its counters are, unless that is known. */
void eviction_map_learn(struct eviction_map *presence, struct cache_handle_client *client,
                        const struct deadline *deadline);
/* Another number once the file has left the cache, or the worker is another one. 0: nobody knows. */
uint64_t eviction_map_stamp(struct eviction_map *presence, uint64_t file_id);

#endif
