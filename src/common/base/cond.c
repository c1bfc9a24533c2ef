#include "common/base/cond.h"

#include <time.h>

#include "common/base/clock.h"

#define NS_PER_MS 1000000u
#define NS_PER_S 1000000000u

uint64_t cond_deadline_ns(uint64_t ms)
{
    uint64_t now_ns = clock_mono_ns(clock_real());

    /* Saturate on overflow: such a deadline never expires. */
    return ms <= (UINT64_MAX - now_ns) / NS_PER_MS ? now_ns + ms * NS_PER_MS : UINT64_MAX;
}

bool cond_wait_until(pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t deadline_ns)
{
    struct timespec deadline = {.tv_sec = (time_t)(deadline_ns / NS_PER_S),
                                .tv_nsec = (long)(deadline_ns % NS_PER_S)};

    return pthread_cond_clockwait(cond, lock, CLOCK_MONOTONIC, &deadline) == 0;
}

bool cond_wait_ms(pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t ms)
{
    return cond_wait_until(cond, lock, cond_deadline_ns(ms));
}
