/* The engine of all benchmarks: threads repeat one step back to back, and the results are recorded.
 * Steps that only wait for a reply can run asynchronously; see @start.
 *
 *     start ---- warm-up, not counted ---- counted ---- end */
#ifndef ALX_STRESS_LOAD_H
#define ALX_STRESS_LOAD_H

#include <jansson.h>
#include <stdatomic.h>

#include "common/base/status.h"
#include "common/metrics/histogram.h"

#define LOAD_THREADS_MAX 4096u
#define LOAD_SLOTS 20u /* intervals of the measured time; each records its slowest step */
#define LOAD_AT_ONCE (-1)

struct load {
    /* Set by the caller. */
    unsigned threads;   /* 1 or more */
    int64_t start_ms;   /* common start, ms since 1970; LOAD_AT_ONCE is replaced by the time */
    int64_t warmup_ms;  /* not counted */
    int64_t counted_ms; /* measured time; 0: until the steps run out */
    int64_t timeout_ms; /* for the whole run */
    int64_t rate;       /* steps per second over all threads; 0: unlimited */
    int64_t step_count; /* stop after this many steps, regardless of time; 0: no limit */
    /* Perform step @number, counted from 0 over all threads, and set *out_bytes. OUT_OF_RANGE ends
     * the thread normally. Any other error also ends it, and is reported. */
    enum alx_code (*step)(struct load *load, unsigned thread, uint64_t number, uint64_t *out_bytes,
                          struct alx_error *err);
    /* Asynchronous alternative to @step: start the step, and call load_done() when it ends, from
     * any thread but not from within this call. A few threads can thus keep @threads steps in
     * flight. */
    void (*start)(struct load *load, unsigned thread, uint64_t number);
    void *context; /* for @start */
    /* Set by load_run(). */
    int64_t record_start_ms, end_ms; /* the measured interval, ms since 1970 */
    uint64_t took_ns;                /* its exact length */
    uint64_t step_total, byte_total;
    struct histogram_view latency;
    uint64_t slot_max_ns[LOAD_SLOTS];
    json_t *errors;        /* distinct messages; owned by the caller */
    _Atomic uint64_t next; /* private, like the fields below */
    _Atomic bool stop;
    struct load_thread *all;
    struct load_waiting *waiting;
};

/* Run until all threads have ended. An error means that the run could not start; errors of steps
 * are in load->errors. */
ALX_MUST_USE enum alx_code load_run(struct load *load, struct alx_error *err);

/* Return true after Ctrl-C during load_run(), which ends all threads with CANCELLED. Long steps
 * should poll this. */
bool load_is_interrupted(void);

/* Complete the step that load->start() began for @thread. @error has the same meaning as for
 * load->step(). */
void load_done(struct load *load, unsigned thread, const struct alx_error *error);

#endif
