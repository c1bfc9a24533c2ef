#include "common/base/clock.h"

#include <time.h>

#include "common/base/list.h"

static uint64_t real_mono_ns(const struct clock *clock)
{
    struct timespec now;

    (void)clock;
    (void)clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail with a valid clock id */
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static int64_t real_wall_ms(const struct clock *clock)
{
    struct timespec now;

    (void)clock;
    /* The kernel stamps files with this clock, so the times are comparable. It lags CLOCK_REALTIME
     * by a few ms. */
    (void)clock_gettime(CLOCK_REALTIME_COARSE, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

const struct clock *clock_real(void)
{
    static const struct clock real = {real_mono_ns, real_wall_ms};

    return &real;
}

static uint64_t sim_mono_ns(const struct clock *clock)
{
    const struct sim_clock *sim = container_of(clock, struct sim_clock, clock);

    return atomic_load(&sim->mono_ns);
}

static int64_t sim_wall_ms(const struct clock *clock)
{
    const struct sim_clock *sim = container_of(clock, struct sim_clock, clock);

    return atomic_load(&sim->wall_ms);
}

void sim_clock_init(struct sim_clock *sim, int64_t wall_ms)
{
    sim->clock = (struct clock){sim_mono_ns, sim_wall_ms};
    atomic_init(&sim->mono_ns, 1000000000u);
    atomic_init(&sim->wall_ms, wall_ms);
}

void sim_clock_advance_ms(struct sim_clock *sim, uint64_t delta_ms)
{
    atomic_fetch_add(&sim->mono_ns, delta_ms * 1000000u);
    atomic_fetch_add(&sim->wall_ms, (int64_t)delta_ms);
}
