/* Timed waits on condition variables. Timeouts use the system's monotonic clock, whatever clock the
 * condition variable was created with. A simulated clock (clock.h) does not end a wait.
 *
 * As with pthread_cond_wait(), the caller holds @lock, which is released during the wait. Wakeups
 * may be spurious, so recheck the condition. */
#ifndef ALX_BASE_COND_H
#define ALX_BASE_COND_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/* Wait for up to @ms. Returns false on timeout. */
bool cond_wait_ms(pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t ms);

/* Return the deadline @ms from now, in clock_mono_ns(clock_real()) time, for several waits to
 * share. */
uint64_t cond_deadline_ns(uint64_t ms);
/* Wait until @deadline_ns (UINT64_MAX: forever). Returns false on timeout. */
bool cond_wait_until(pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t deadline_ns);

#endif
