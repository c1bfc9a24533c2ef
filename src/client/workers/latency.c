/* Mean and deviation are computed as for TCP's retransmission timer (RFC 6298). Concurrent updates
 * may lose a sample, which is harmless. */
#include "client/workers/latency.h"

#include "common/base/clock.h"

#define INITIAL_DELAY_NS 200000000ull /* for a worker without samples */
/* A busy CPU alone can cause shorter delays. */
#define MIN_DELAY_NS 30000000ull
#define HALF_LIFE_NS 1000000000ull
#define MIN_COST_NS 100000ull

void latency_answered(struct latency *latency, uint64_t took_ns, uint64_t now_ns)
{
    uint64_t mean_ns = atomic_load_explicit(&latency->mean_ns, memory_order_relaxed);
    uint64_t spread_ns = atomic_load_explicit(&latency->spread_ns, memory_order_relaxed);

    if (atomic_load_explicit(&latency->answered_ns, memory_order_relaxed) == 0) {
        mean_ns = took_ns;
        spread_ns = took_ns / 2;
    } else {
        uint64_t off_ns = took_ns > mean_ns ? took_ns - mean_ns : mean_ns - took_ns;

        spread_ns = spread_ns - spread_ns / 4 + off_ns / 4;
        mean_ns = mean_ns - mean_ns / 8 + took_ns / 8;
    }
    atomic_store_explicit(&latency->mean_ns, mean_ns, memory_order_relaxed);
    atomic_store_explicit(&latency->spread_ns, spread_ns, memory_order_relaxed);
    atomic_store_explicit(&latency->answered_ns, now_ns, memory_order_relaxed);
}

uint64_t latency_hedge_delay_ns(const struct latency *latency, uint64_t most_ns)
{
    uint64_t delay_ns = atomic_load_explicit(&latency->mean_ns, memory_order_relaxed) +
                        4 * atomic_load_explicit(&latency->spread_ns, memory_order_relaxed);

    if (atomic_load_explicit(&latency->answered_ns, memory_order_relaxed) == 0) {
        delay_ns = INITIAL_DELAY_NS;
    }
    if (delay_ns < MIN_DELAY_NS) {
        delay_ns = MIN_DELAY_NS;
    }
    return delay_ns < most_ns ? delay_ns : most_ns;
}

uint64_t latency_cost_ns(const struct latency *latency, unsigned running, uint64_t now_ns)
{
    uint64_t answered_ns = atomic_load_explicit(&latency->answered_ns, memory_order_relaxed);
    uint64_t halvings = clock_elapsed(now_ns, answered_ns) / HALF_LIFE_NS;
    uint64_t mean_ns = atomic_load_explicit(&latency->mean_ns, memory_order_relaxed);

    mean_ns = halvings < 64 ? mean_ns >> halvings : 0;
    return (running + 1ull) * (mean_ns > MIN_COST_NS ? mean_ns : MIN_COST_NS);
}

void latency_credit_earn(struct latency_credit *credit)
{
    unsigned used = atomic_load_explicit(&credit->used, memory_order_relaxed);

    while (used > 0 && !atomic_compare_exchange_weak(&credit->used, &used, used - 1)) {
    }
}

bool latency_credit_take(struct latency_credit *credit, uint64_t now_ns)
{
    uint64_t taken_ns = atomic_load(&credit->taken_ns);
    unsigned used = atomic_load_explicit(&credit->used, memory_order_relaxed);

    while (used <= (LATENCY_SPARE - 1) * LATENCY_SHARE) {
        if (atomic_compare_exchange_weak(&credit->used, &used, used + LATENCY_SHARE)) {
            atomic_store(&credit->taken_ns, now_ns);
            return true;
        }
    }
    return clock_elapsed(now_ns, taken_ns) >= LATENCY_AGAIN_NS &&
           atomic_compare_exchange_strong(&credit->taken_ns, &taken_ns, now_ns);
}
