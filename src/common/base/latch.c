#include "common/base/latch.h"

void latch_init(struct latch *latch, size_t count)
{
    *latch = (struct latch){PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, count};
}

void latch_add(struct latch *latch)
{
    (void)pthread_mutex_lock(&latch->lock);
    latch->count++;
    (void)pthread_mutex_unlock(&latch->lock);
}

void latch_done(struct latch *latch)
{
    (void)pthread_mutex_lock(&latch->lock);
    latch->count--;
    (void)pthread_cond_signal(&latch->lowered);
    (void)pthread_mutex_unlock(&latch->lock);
}

void latch_wait(struct latch *latch, size_t count)
{
    (void)pthread_mutex_lock(&latch->lock);
    while (latch->count > count) {
        (void)pthread_cond_wait(&latch->lowered, &latch->lock);
    }
    (void)pthread_mutex_unlock(&latch->lock);
}
