/* How much may be on its way from one store at a time. Small objects come by the hundred then, and large
 * pieces leave memory for others. Who finds no room waits, in turn. Thread: any. */
#ifndef ALX_WORKER_INFLIGHT_LIMIT_H
#define ALX_WORKER_INFLIGHT_LIMIT_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"

struct inflight_limit {
    pthread_mutex_t lock;
    uint64_t bytes, bytes_max;
    struct list_node waiting;
};
void inflight_limit_init(struct inflight_limit *inflight_limit, uint64_t bytes_max);
void inflight_limit_deinit(struct inflight_limit *inflight_limit); /* nobody may be on the way */

/* Embedded; belongs to the flight from inflight_limit_enter() until @begin. */
struct inflight_limit_pass {
    uint64_t bytes; /* more than ever fits goes alone */
    /* There is room: runs once, within inflight_limit_enter(), or within the inflight_limit_leave() of another one. False:
     * it has ended already, and its memory may be gone; nobody calls inflight_limit_leave() for it. */
    bool (*begin)(struct inflight_limit_pass *pass);
    struct list_node link; /* private */
};
void inflight_limit_enter(struct inflight_limit *inflight_limit, struct inflight_limit_pass *pass);
void inflight_limit_leave(struct inflight_limit *inflight_limit, uint64_t bytes);

#endif
