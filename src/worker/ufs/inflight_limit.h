/* How much may be on its way from one store at a time. Small objects come by the hundred then, and large
 * pieces leave memory for others. Who finds no room waits, in turn. Thread: any. */
#ifndef ALX_WORKER_INFLIGHT_LIMIT_H
#define ALX_WORKER_INFLIGHT_LIMIT_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"

struct flight {
    pthread_mutex_t lock;
    uint64_t bytes, bytes_max;
    struct list_node waiting;
};
void flight_init(struct flight *flight, uint64_t bytes_max);
void flight_deinit(struct flight *flight); /* nobody may be on the way */

/* Embedded; belongs to the flight from flight_enter() until @begin. */
struct flight_pass {
    uint64_t bytes; /* more than ever fits goes alone */
    /* There is room: runs once, within flight_enter(), or within the flight_leave() of another one. False:
     * it has ended already, and its memory may be gone; nobody calls flight_leave() for it. */
    bool (*begin)(struct flight_pass *pass);
    struct list_node link; /* private */
};
void flight_enter(struct flight *flight, struct flight_pass *pass);
void flight_leave(struct flight *flight, uint64_t bytes);

#endif
