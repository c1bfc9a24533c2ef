/* How soon a worker answers this client, and what follows from that: whom of several to ask, and how long to wait
 * before somebody else is asked, too. No loop, no socket: the caller has the time. Thread: any. */
#ifndef ALX_CLIENT_LATENCY_H
#define ALX_CLIENT_LATENCY_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* From the question to the first bytes: the mean of the newest answers, and how far they lie from it. All 0: none
 * came yet. */
struct latency {
    _Atomic uint64_t mean_ns, spread_ns, answered_ns;
};

void latency_answered(struct latency *latency, uint64_t took_ns, uint64_t now_ns);
/* Hardly any answer takes longer; at most @most_ns. */
uint64_t latency_patience_ns(const struct latency *latency, uint64_t most_ns);
/* What one more reader has to expect of a worker that @running others wait for. An answer from long ago says
 * little: without this a worker that was slow once would never be asked again. */
uint64_t latency_cost_ns(const struct latency *latency, unsigned running, uint64_t now_ns);

/* So many questions may be asked twice: one of LATENCY_SHARE, and LATENCY_SPARE at once. Else a cluster that is slow
 * since it has too much to do would get twice as much. One more may each LATENCY_AGAIN_NS: where all readers wait for a
 * worker that says nothing, no new question earns them another. */
#define LATENCY_SHARE 10u
#define LATENCY_SPARE 32u
#define LATENCY_AGAIN_NS 1000000000ull
struct latency_credit {
    _Atomic unsigned used; /* in parts of LATENCY_SHARE */
    _Atomic uint64_t taken_ns;
};
void latency_credit_earn(struct latency_credit *credit); /* with each question */
bool latency_credit_take(struct latency_credit *credit, uint64_t now_ns);

#endif
