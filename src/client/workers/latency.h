/* Latency estimates of a worker, used to choose a replica and to time hedged reads. No I/O; the
 * caller supplies the time. Thread: any. */
#ifndef ALX_CLIENT_LATENCY_H
#define ALX_CLIENT_LATENCY_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* Time to first byte: moving average and mean deviation. All 0: no sample yet. */
struct latency {
    _Atomic uint64_t mean_ns, spread_ns, answered_ns;
};

void latency_answered(struct latency *latency, uint64_t took_ns, uint64_t now_ns);
/* Return the delay before a hedged read, which few replies exceed; at most @most_ns. */
uint64_t latency_hedge_delay_ns(const struct latency *latency, uint64_t most_ns);
/* Return the expected latency of one more read while @running others are in progress. Old samples
 * decay, or a worker that was slow once would never be chosen again. */
uint64_t latency_cost_ns(const struct latency *latency, unsigned running, uint64_t now_ns);

/* Rate limit for hedged reads, so that they do not double the load of an overloaded cluster: one
 * per LATENCY_SHARE reads, in bursts of LATENCY_SPARE. One more is allowed every LATENCY_AGAIN_NS,
 * because readers that all wait for a hung worker earn no credit. */
#define LATENCY_SHARE 10u
#define LATENCY_SPARE 32u
#define LATENCY_AGAIN_NS 1000000000ull
struct latency_credit {
    _Atomic unsigned used; /* a hedged read uses LATENCY_SHARE */
    _Atomic uint64_t taken_ns;
};
void latency_credit_earn(struct latency_credit *credit); /* call for each read */
bool latency_credit_take(struct latency_credit *credit, uint64_t now_ns);

#endif
