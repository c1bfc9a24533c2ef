/* Inode timestamps: signed ns since 1970, covering the years 1677 to 2262. Values outside that
 * range are clamped. Alluxio's protocol uses whole ms, so messages carry ms plus the remaining ns
 * (times_rest_ns()). */
#ifndef ALX_BASE_TIMES_H
#define ALX_BASE_TIMES_H

#include <stdint.h>
#include <time.h>

#define TIMES_MS_NS 1000000
#define TIMES_S_NS 1000000000
/* "Not set", where a time is optional. No conversion below returns it. Not in the public API. */
#define ALX_TIME_LEAVE INT64_MIN

static inline int64_t times_from_ms(int64_t ms, uint32_t rest_ns)
{
    int64_t ns;

    return __builtin_mul_overflow(ms, (int64_t)TIMES_MS_NS, &ns) ||
                   __builtin_add_overflow(ns, (int64_t)rest_ns, &ns)
               ? (ms < 0 ? INT64_MIN + 1 : INT64_MAX)
               : ns;
}

/* Return the sub-millisecond part: 0..999,999, also before 1970. */
static inline uint32_t times_rest_ns(int64_t ns)
{
    int64_t rest = ns % TIMES_MS_NS;

    return (uint32_t)(rest < 0 ? rest + TIMES_MS_NS : rest);
}

/* Round @ns down to a whole number of ms. */
static inline int64_t times_whole_ms(int64_t ns)
{
    return ns - times_rest_ns(ns);
}

static inline int64_t times_to_ms(int64_t ns)
{
    return ns / TIMES_MS_NS - (ns % TIMES_MS_NS < 0);
}

static inline int64_t times_from_timespec(const struct timespec *time)
{
    int64_t ns;

    return __builtin_mul_overflow((int64_t)time->tv_sec, (int64_t)TIMES_S_NS, &ns) ||
                   __builtin_add_overflow(ns, (int64_t)time->tv_nsec, &ns)
               ? (time->tv_sec < 0 ? INT64_MIN + 1 : INT64_MAX)
               : ns;
}

static inline struct timespec times_to_timespec(int64_t ns)
{
    int64_t seconds = ns / TIMES_S_NS - (ns % TIMES_S_NS < 0);

    return (struct timespec){.tv_sec = seconds, .tv_nsec = ns - seconds * TIMES_S_NS};
}

#endif
