/* Detects evictions by the local worker without a request, through counters in shared memory
 * (CACHE_HANDLE_DEPARTURES). Thread: any. */
#ifndef ALX_CLIENT_EVICTION_MAP_H
#define ALX_CLIENT_EVICTION_MAP_H

#include "client/workers/cache_handle_client.h"

struct eviction_map;

/* NULL when memory runs out. */
struct eviction_map *eviction_map_new(void);
void eviction_map_free(struct eviction_map *map); /* NULL is a no-op */
/* Map the worker's counters unless they are mapped. Call it after the worker has responded. */
void eviction_map_attach(struct eviction_map *map, struct cache_handle_client *client,
                         const struct deadline *deadline);
/* Return a stamp that changes when the file is evicted or the worker restarts. 0: unknown. */
uint64_t eviction_map_stamp(struct eviction_map *map, uint64_t file_id);

#endif
