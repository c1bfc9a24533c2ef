/* Does the worker of this host still have what was read from it? It tells by counters that it shares with us
 * (LEASE_DEPARTURES), so the question costs nothing. Thread: any. */
#ifndef ALX_CLIENT_EVICTION_MAP_H
#define ALX_CLIENT_EVICTION_MAP_H

#include "client/workers/cache_handle_client.h"

struct presence;

/* NULL when memory runs out. */
struct presence *presence_new(void);
void presence_free(struct presence *presence); /* NULL is a no-op */
/* The worker has just answered: learn where its counters are, unless that is known. */
void presence_learn(struct presence *presence, struct lease_client *client,
                    const struct budget *budget);
/* Another number once the file has left the cache, or the worker is another one. 0: nobody knows. */
uint64_t presence_of(struct presence *presence, uint64_t file_id);

#endif
