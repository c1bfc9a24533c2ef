#include "fuse/read/outages.h"

#include "common/base/clock.h"

/* Return the slot of this outage, or else a cleared one. The caller holds the lock. */
static struct outage *find_slot(struct outages *outages, const struct outage_failure *failure)
{
    struct outage *oldest = &outages->slots[0];

    for (struct outage *slot = outages->slots; slot < outages->slots + OUTAGES_MAX; slot++) {
        if (slot->mount_id == failure->mount_id) {
            return slot;
        }
        oldest = slot->last_ms < oldest->last_ms ? slot : oldest;
    }
    *oldest = (struct outage){.mount_id = failure->mount_id};
    return oldest;
}

uint64_t outages_record(struct outages *outages, const struct outage_failure *failure)
{
    struct outage *slot;
    uint64_t deadline_ms;

    (void)pthread_mutex_lock(&outages->lock);
    slot = find_slot(outages, failure);
    if (slot->last_ms == 0 || clock_elapsed(failure->now_ms, slot->last_ms) > failure->wait_ms) {
        slot->first_ms = failure->now_ms;
    }
    slot->last_ms = failure->now_ms;
    deadline_ms = slot->first_ms + failure->wait_ms;
    (void)pthread_mutex_unlock(&outages->lock);
    return deadline_ms;
}

void outages_end(struct outages *outages, int64_t mount_id)
{
    (void)pthread_mutex_lock(&outages->lock);
    for (struct outage *slot = outages->slots; slot < outages->slots + OUTAGES_MAX; slot++) {
        if (slot->mount_id == mount_id) {
            slot->last_ms = 0;
        }
    }
    (void)pthread_mutex_unlock(&outages->lock);
}
