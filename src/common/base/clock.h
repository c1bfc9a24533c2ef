/* Injectable clock: monotonic time for intervals, wall time for timestamps only. Constructors take
 * a clock so that tests can simulate time. Thread: reading is safe from any thread. */
#ifndef ALX_BASE_CLOCK_H
#define ALX_BASE_CLOCK_H

#include <stdatomic.h>
#include <stdint.h>

struct clock {
    uint64_t (*mono_ns)(const struct clock *clock);
    int64_t (*wall_ms)(const struct clock *clock); /* since 1970-01-01 UTC */
};

/* Return the system clock. */
const struct clock *clock_real(void);

/* A simulated clock that only advances when asked to. */
struct sim_clock {
    struct clock clock; /* pass &sim.clock to the code under test */
    _Atomic uint64_t mono_ns;
    _Atomic int64_t wall_ms;
};

void sim_clock_init(struct sim_clock *sim, int64_t wall_ms);
void sim_clock_advance_ms(struct sim_clock *sim, uint64_t delta_ms);

static inline uint64_t clock_mono_ns(const struct clock *clock)
{
    return clock->mono_ns(clock);
}
static inline uint64_t clock_mono_ms(const struct clock *clock)
{
    return clock->mono_ns(clock) / 1000000u;
}
static inline int64_t clock_wall_ms(const struct clock *clock)
{
    return clock->wall_ms(clock);
}

/* Return @now - @since (both monotonic, same unit), or 0 if @since is later: another thread may
 * have set it after @now was read. */
static inline uint64_t clock_elapsed(uint64_t now, uint64_t since)
{
    return now > since ? now - since : 0;
}

#endif
