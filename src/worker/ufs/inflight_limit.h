/* Limits the bytes in flight from one UFS. This allows hundreds of small reads at once while
 * bounding the memory of large ones. Reads that do not fit wait in FIFO order. Thread: any. */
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
void inflight_limit_deinit(struct inflight_limit *inflight_limit); /* nothing may be in flight */

/* Embedded in the caller's struct. The limiter owns it from inflight_limit_enter() until @begin. */
struct inflight_limit_pass {
    uint64_t bytes; /* a pass above the limit runs alone */
    /* Called once when the pass fits, from inflight_limit_enter() or another pass's
     * inflight_limit_leave(). Return false if it has already ended: it may then be freed, and
     * inflight_limit_leave() must not be called for it. */
    bool (*begin)(struct inflight_limit_pass *pass);
    struct list_node link; /* private */
};
void inflight_limit_enter(struct inflight_limit *inflight_limit, struct inflight_limit_pass *pass);
void inflight_limit_leave(struct inflight_limit *inflight_limit, uint64_t bytes);

#endif
