#include "client/workers/eviction_map.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/clock.h"
#include "common/base/departures.h"

#define RETRY_NS 10000000000ull /* an older worker does not know the request */

struct presence {
    pthread_rwlock_t lock;
    struct departures *departures; /* NULL: none yet */
    struct lease lease;            /* nothing but the worker's connection, which ends with it */
    uint64_t worker;               /* which one, counted from 1 */
    uint64_t retry_ns;
};

struct presence *presence_new(void)
{
    struct presence *presence = calloc(1, sizeof(*presence));

    if (presence != NULL) {
        presence->lease.fd = -1;
        (void)pthread_rwlock_init(&presence->lock, NULL);
    }
    return presence;
}

void presence_free(struct presence *presence)
{
    if (presence != NULL) {
        lease_close(&presence->lease);
        departures_free(presence->departures);
        (void)pthread_rwlock_destroy(&presence->lock);
        free(presence);
    }
}

/* Is it time to ask? Then nobody else does for a while. */
static bool begin_learning(struct presence *presence)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    bool begins;

    (void)pthread_rwlock_rdlock(&presence->lock);
    begins = !lease_alive(&presence->lease);
    (void)pthread_rwlock_unlock(&presence->lock);
    if (!begins) {
        return false;
    }
    (void)pthread_rwlock_wrlock(&presence->lock);
    begins = !lease_alive(&presence->lease) && now_ns >= presence->retry_ns;
    if (begins) {
        presence->retry_ns = now_ns + RETRY_NS;
    }
    (void)pthread_rwlock_unlock(&presence->lock);
    return begins;
}

void presence_learn(struct presence *presence, struct lease_client *client,
                    const struct budget *budget)
{
    struct lease lease = {.fd = -1}, old;
    struct departures *departures = NULL, *left;
    struct alx_error ignored; /* then nothing is known */

    if (!begin_learning(presence) || lease_departures(client, budget, &lease, &ignored) != ALX_OK) {
        return;
    }
    if (departures_map(lease.fd, &departures, &ignored) != ALX_OK) {
        lease_close(&lease);
        return;
    }
    (void)pthread_rwlock_wrlock(&presence->lock);
    left = presence->departures;
    old = presence->lease;
    presence->departures = departures;
    presence->lease = lease;
    presence->worker++;
    presence->retry_ns = 0;
    (void)pthread_rwlock_unlock(&presence->lock);
    departures_free(left);
    lease_close(&old);
}

uint64_t presence_of(struct presence *presence, uint64_t file_id)
{
    uint64_t number = 0;

    (void)pthread_rwlock_rdlock(&presence->lock);
    if (lease_alive(&presence->lease)) {
        number = presence->worker << 32 | departures_count(presence->departures, file_id);
    }
    (void)pthread_rwlock_unlock(&presence->lock);
    return number;
}
