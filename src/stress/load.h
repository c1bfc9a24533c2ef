/* The engine of all benchmarks: threads that repeat one step, each as soon as its last one is done, and what that gave.
 * Steps that only wait for an answer need no threads of their own: see @start.
 *
 *     start ---- warm-up, not counted ---- counted ---- end */
#ifndef ALX_STRESS_LOAD_H
#define ALX_STRESS_LOAD_H

#include <jansson.h>
#include <stdatomic.h>

#include "common/base/status.h"
#include "common/metrics/histogram.h"

#define LOAD_THREADS_MAX 4096u
#define LOAD_SLOTS 20u /* parts of the counted time, each with its slowest step */
#define LOAD_AT_ONCE (-1)

struct load {
    /* Set by the caller. */
    unsigned threads;   /* 1 or more */
    int64_t start_ms;   /* when all hosts begin, since 1970; LOAD_AT_ONCE, which becomes the time */
    int64_t warmup_ms;  /* not counted */
    int64_t counted_ms; /* how long is counted; 0: all steps, until they say that all is done */
    int64_t timeout_ms; /* of all */
    int64_t rate;       /* steps a second of all threads together; 0: as many as can be */
    int64_t step_count; /* stop after so many, whatever the time; 0: do not */
    /* One step: number @number of all threads', from 0. *out_bytes are counted. OUT_OF_RANGE: there is nothing left to
     * do for this thread. Another error ends it, too, and is reported. */
    enum alx_code (*step)(struct load *load, unsigned thread, uint64_t number, uint64_t *out_bytes,
                          struct alx_error *err);
    /* Instead of @step: begin it, and have load_done() called once it is done, on any thread, but not from within this. So
     * a few threads keep @threads steps under way. */
    void (*start)(struct load *load, unsigned thread, uint64_t number);
    void *context; /* of @start */
    /* Set by load_run(). */
    int64_t record_start_ms, end_ms; /* since 1970: what was counted */
    uint64_t took_ns;                /* from the one to the other, exactly */
    uint64_t step_total, byte_total;
    struct histogram_view latency;
    uint64_t slot_max_ns[LOAD_SLOTS];
    json_t *errors;        /* texts, each once; the caller's */
    _Atomic uint64_t next; /* private, as the others */
    _Atomic bool stop;
    struct load_thread *all;
    struct load_waiting *waiting;
};

/* Returns once all threads have ended. An error: it could not begin. What went wrong in steps is in load->errors. */
ALX_MUST_USE enum alx_code load_run(struct load *load, struct alx_error *err);

/* By Ctrl-C during load_run(), which ends all steps with CANCELLED: a long one should look, and end, too. */
bool load_is_interrupted(void);

/* The step that load->start() began for @thread has ended, with @error as load->step() returns it. */
void load_done(struct load *load, unsigned thread, const struct alx_error *error);

#endif
