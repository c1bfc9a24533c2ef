/* Mean and spread are those of TCP's retransmission timer (RFC 6298). Two threads that note their answers at the
 * same time may lose one of them, which does no harm. */
#include "client/workers/latency.h"

#include "common/base/clock.h"

#define FIRST_PATIENCE_NS 200000000ull /* of a worker that is not known yet */
/* Below this a busy processor alone may be the reason. */
#define LEAST_PATIENCE_NS 30000000ull
#define HALF_LIFE_NS 1000000000ull
#define LEAST_COST_NS 100000ull

void pace_answered(struct pace *pace, uint64_t took_ns, uint64_t now_ns)
{
    uint64_t mean_ns = atomic_load_explicit(&pace->mean_ns, memory_order_relaxed);
    uint64_t spread_ns = atomic_load_explicit(&pace->spread_ns, memory_order_relaxed);

    if (atomic_load_explicit(&pace->answered_ns, memory_order_relaxed) == 0) {
        mean_ns = took_ns;
        spread_ns = took_ns / 2;
    } else {
        uint64_t off_ns = took_ns > mean_ns ? took_ns - mean_ns : mean_ns - took_ns;

        spread_ns = spread_ns - spread_ns / 4 + off_ns / 4;
        mean_ns = mean_ns - mean_ns / 8 + took_ns / 8;
    }
    atomic_store_explicit(&pace->mean_ns, mean_ns, memory_order_relaxed);
    atomic_store_explicit(&pace->spread_ns, spread_ns, memory_order_relaxed);
    atomic_store_explicit(&pace->answered_ns, now_ns, memory_order_relaxed);
}

uint64_t pace_patience_ns(const struct pace *pace, uint64_t most_ns)
{
    uint64_t patience_ns = atomic_load_explicit(&pace->mean_ns, memory_order_relaxed) +
                           4 * atomic_load_explicit(&pace->spread_ns, memory_order_relaxed);

    if (atomic_load_explicit(&pace->answered_ns, memory_order_relaxed) == 0) {
        patience_ns = FIRST_PATIENCE_NS;
    }
    if (patience_ns < LEAST_PATIENCE_NS) {
        patience_ns = LEAST_PATIENCE_NS;
    }
    return patience_ns < most_ns ? patience_ns : most_ns;
}

uint64_t pace_cost_ns(const struct pace *pace, unsigned running, uint64_t now_ns)
{
    uint64_t answered_ns = atomic_load_explicit(&pace->answered_ns, memory_order_relaxed);
    uint64_t halvings = clock_elapsed(now_ns, answered_ns) / HALF_LIFE_NS;
    uint64_t mean_ns = atomic_load_explicit(&pace->mean_ns, memory_order_relaxed);

    mean_ns = halvings < 64 ? mean_ns >> halvings : 0;
    return (running + 1ull) * (mean_ns > LEAST_COST_NS ? mean_ns : LEAST_COST_NS);
}

void pace_credit_earn(struct pace_credit *credit)
{
    unsigned used = atomic_load_explicit(&credit->used, memory_order_relaxed);

    while (used > 0 && !atomic_compare_exchange_weak(&credit->used, &used, used - 1)) {
    }
}

bool pace_credit_take(struct pace_credit *credit, uint64_t now_ns)
{
    uint64_t taken_ns = atomic_load(&credit->taken_ns);
    unsigned used = atomic_load_explicit(&credit->used, memory_order_relaxed);

    while (used <= (PACE_SPARE - 1) * PACE_SHARE) {
        if (atomic_compare_exchange_weak(&credit->used, &used, used + PACE_SHARE)) {
            atomic_store(&credit->taken_ns, now_ns);
            return true;
        }
    }
    return clock_elapsed(now_ns, taken_ns) >= PACE_AGAIN_NS &&
           atomic_compare_exchange_strong(&credit->taken_ns, &taken_ns, now_ns);
}
