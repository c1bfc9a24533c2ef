/* Start times of UFS outages, as the reads of one mount see them. Reads wait until a fixed time
 * after the start, so an outage delays readers once, not once for each page or file.
 * Thread: any. */
#ifndef ALX_FUSE_OUTAGES_H
#define ALX_FUSE_OUTAGES_H

#include <pthread.h>
#include <stdint.h>

#define OUTAGES_MAX 64u /* at a time; a further one replaces the least recently seen */

/* Times are monotonic milliseconds. */
struct outage_failure {
    int64_t mount_id; /* of the UFS */
    uint64_t now_ms;
    uint64_t wait_ms; /* a failure later than this after the previous one starts a new outage */
};

/* Zeroed at first, with PTHREAD_MUTEX_INITIALIZER. */
struct outages {
    pthread_mutex_t lock;
    struct outage {
        int64_t mount_id;
        uint64_t first_ms, last_ms; /* of its failures; last_ms 0: the slot is free */
    } slots[OUTAGES_MAX];
};

/* Record a failed read. Return the time until which it may be retried, which may be in the past. */
uint64_t outages_record(struct outages *outages, const struct outage_failure *failure);
/* A read that had failed has succeeded: the next failure of this UFS starts a new outage. */
void outages_end(struct outages *outages, int64_t mount_id);

#endif
