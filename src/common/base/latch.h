/* Counts pending operations, so that one thread can wait for them. Holds no resources and needs no
 * cleanup. Thread: any. */
#ifndef ALX_BASE_LATCH_H
#define ALX_BASE_LATCH_H

#include <pthread.h>
#include <stddef.h>

struct latch {
    pthread_mutex_t lock;
    pthread_cond_t lowered;
    size_t count;
};

void latch_init(struct latch *latch, size_t count);
void latch_add(struct latch *latch);
/* End one operation. The waiter may free @latch as soon as this lowers the count. */
void latch_done(struct latch *latch);
/* Wait until at most @count operations are pending. */
void latch_wait(struct latch *latch, size_t count);

#endif
