/* load_run() starts the threads. Each runs run_thread(), which takes the next step number, waits
 * until the rate allows it, performs the step and records it.
 *
 * For asynchronous steps, run_async() starts one step per logical thread, and load_done() starts
 * the next. Steps that the rate does not allow yet are queued for run_async(). */
#include "stress/load.h"

#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/list.h"

#define ERRORS_MAX 32u
#define POLL_NS 100000000u /* interval for checking for an interrupt while waiting */

/* State for asynchronous steps. */
struct load_waiting {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct list_node queue; /* of load_thread.link; steps that are not due yet */
    unsigned running;       /* logical threads that have not ended */
};

struct load_thread {
    struct list_node link;
    uint64_t number, due_ns, began_ns; /* the current step */
    pthread_t thread;
    struct load *load;
    unsigned index;
    uint64_t begin_ns, record_ns, end_ns, deadline_ns; /* the same for all threads */
    uint64_t last_ns;                                  /* when its last step finished */
    uint64_t steps, bytes;
    uint64_t slot_max_ns[LOAD_SLOTS];
    struct histogram latency;
    struct alx_error error;
};

static uint64_t now_ns(void)
{
    return clock_mono_ns(clock_real());
}

/* Set by Ctrl-C: the run ends soon and cleans up. A second Ctrl-C kills the process. */
static atomic_bool interrupted;

static void interrupt(int signal)
{
    (void)signal;
    atomic_store(&interrupted, true);
}

bool load_is_interrupted(void)
{
    return atomic_load(&interrupted);
}

static void wait_until(uint64_t at_ns)
{
    for (uint64_t now = now_ns(); now < at_ns && !load_is_interrupted(); now = now_ns()) {
        uint64_t next_ns = at_ns - now < POLL_NS ? at_ns : now + POLL_NS;
        struct timespec next = {(time_t)(next_ns / 1000000000u), (long)(next_ns % 1000000000u)};

        /* a signal ends it early */
        (void)clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &next, NULL);
    }
}

static void record(struct load_thread *thread, uint64_t bytes)
{
    uint64_t took_ns = thread->last_ns - thread->began_ns;

    if (thread->last_ns <= thread->record_ns) {
        return;
    }
    thread->steps++;
    thread->bytes += bytes;
    histogram_record(&thread->latency, took_ns);
    if (thread->end_ns != UINT64_MAX) {
        uint64_t slot_ns = (thread->end_ns - thread->record_ns) / LOAD_SLOTS + 1;
        uint64_t slot = (thread->last_ns - thread->record_ns) / slot_ns;

        slot = slot < LOAD_SLOTS ? slot : LOAD_SLOTS - 1;
        if (took_ns > thread->slot_max_ns[slot]) {
            thread->slot_max_ns[slot] = took_ns;
        }
    }
}

/* Take the next step number and compute when the rate allows it. Return false if the thread is
 * done. */
static bool take_step(struct load_thread *thread)
{
    struct load *load = thread->load;

    if (load_is_interrupted()) {
        (void)alx_fail(&thread->error, ALX_CANCELLED, "interrupted");
        return false;
    }
    if (thread->last_ns >= thread->deadline_ns) {
        (void)alx_fail(&thread->error, ALX_DEADLINE_EXCEEDED, "not done within --bench-timeout");
        return false;
    }
    thread->number = atomic_fetch_add(&load->next, 1);
    thread->due_ns = 0;
    if (load->rate > 0) {
        thread->due_ns =
            thread->begin_ns + (uint64_t)((double)thread->number * 1e9 / (double)load->rate);
    }
    return thread->last_ns < thread->end_ns && thread->due_ns < thread->end_ns &&
           !atomic_load(&load->stop) &&
           (load->step_count <= 0 || thread->number < (uint64_t)load->step_count);
}

static void *run_thread(void *context)
{
    struct load_thread *thread = context;
    struct load *load = thread->load;

    wait_until(thread->begin_ns);
    while (take_step(thread)) {
        struct alx_error err; /* a successful step may leave a stale error here */
        uint64_t bytes = 0;

        wait_until(thread->due_ns);
        thread->began_ns = now_ns();
        if (load->step(load, thread->index, thread->number, &bytes, &err) != ALX_OK) {
            thread->error = err;
            break;
        }
        thread->last_ns = now_ns();
        record(thread, bytes);
    }
    return NULL;
}

/* --- Asynchronous steps --- */

/* Park an idle logical thread: queue its next step if it @waits, otherwise end it. */
static void pause_thread(struct load_thread *thread, bool waits)
{
    struct load_waiting *waiting = thread->load->waiting;

    (void)pthread_mutex_lock(&waiting->lock);
    if (waits) {
        list_push_back(&waiting->queue, &thread->link);
    } else {
        waiting->running--;
    }
    (void)pthread_cond_signal(&waiting->changed);
    (void)pthread_mutex_unlock(&waiting->lock);
}

static void begin_step(struct load_thread *thread)
{
    thread->began_ns = now_ns();
    thread->load->start(thread->load, thread->index, thread->number);
}

static void start_next_step(struct load_thread *thread)
{
    if (!take_step(thread)) {
        pause_thread(thread, false);
    } else if (thread->due_ns > thread->last_ns) {
        pause_thread(thread, true);
    } else {
        begin_step(thread);
    }
}

void load_done(struct load *load, unsigned index, const struct alx_error *error)
{
    struct load_thread *thread = &load->all[index];

    if (error->code != ALX_OK) {
        thread->error = *error;
        pause_thread(thread, false);
        return;
    }
    thread->last_ns = now_ns();
    record(thread, 0);
    start_next_step(thread);
}

static void run_async(struct load *load)
{
    struct load_waiting waiting = {.running = load->threads};
    struct load_thread *thread;
    struct list_node *node;

    (void)pthread_mutex_init(&waiting.lock,
                             NULL); /* neither init can fail with default attributes */
    (void)pthread_cond_init(&waiting.changed, NULL);
    list_init(&waiting.queue);
    load->waiting = &waiting;
    wait_until(load->all[0].begin_ns);
    for (unsigned i = 0; i < load->threads; i++) {
        start_next_step(&load->all[i]);
    }
    (void)pthread_mutex_lock(&waiting.lock);
    while (waiting.running > 0) {
        node = list_pop_front(&waiting.queue);
        if (node == NULL) {
            (void)pthread_cond_wait(&waiting.changed, &waiting.lock);
            continue;
        }
        (void)pthread_mutex_unlock(&waiting.lock);
        thread = container_of(node, struct load_thread, link);
        wait_until(thread->due_ns);
        begin_step(thread);
        (void)pthread_mutex_lock(&waiting.lock);
    }
    (void)pthread_mutex_unlock(&waiting.lock);
    (void)pthread_cond_destroy(&waiting.changed);
    (void)pthread_mutex_destroy(&waiting.lock);
    load->waiting = NULL;
}

/* --- The run --- */

static void add_error(struct load *load, const struct alx_error *error)
{
    size_t i;
    json_t *text;

    if (error->code == ALX_OK || error->code == ALX_OUT_OF_RANGE) {
        return;
    }
    json_array_foreach(load->errors, i, text)
    {
        if (strcmp(json_string_value(text), error->message) == 0) {
            return;
        }
    }
    if (i < ERRORS_MAX) {
        json_array_append_new(load->errors, json_string(error->message));
    }
}

/* Merge the results of all threads. The run ends when the last one finished. */
static void merge_results(struct load *load, const struct load_thread *threads)
{
    uint64_t last_ns = threads[0].record_ns;

    for (unsigned i = 0; i < load->threads; i++) {
        load->step_total += threads[i].steps;
        load->byte_total += threads[i].bytes;
        histogram_add(&threads[i].latency, &load->latency);
        for (unsigned slot = 0; slot < LOAD_SLOTS; slot++) {
            if (threads[i].slot_max_ns[slot] > load->slot_max_ns[slot]) {
                load->slot_max_ns[slot] = threads[i].slot_max_ns[slot];
            }
        }
        last_ns = threads[i].last_ns > last_ns ? threads[i].last_ns : last_ns;
        add_error(load, &threads[i].error);
    }
    load->took_ns = last_ns - threads[0].record_ns;
    load->end_ms = load->record_start_ms + (int64_t)((load->took_ns + 500000) / 1000000);
}

/* Compute the start time. A host that is late, but still within the warm-up, measures the same
 * interval as the others. */
static enum alx_code compute_start(struct load *load, uint64_t *out_ns, struct alx_error *err)
{
    int64_t now_ms = clock_wall_ms(clock_real());

    if (load->start_ms == LOAD_AT_ONCE) {
        load->start_ms = now_ms;
    }
    if (load->start_ms + load->warmup_ms < now_ms) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "%lld ms too late to begin with the others: raise --cluster-start-delay",
                        (long long)(now_ms - load->start_ms));
    }
    *out_ns = now_ns() - (uint64_t)(now_ms - load->start_ms) * 1000000;
    return ALX_OK;
}

static enum alx_code run_threads(struct load *load, struct alx_error *err)
{
    enum alx_code code = ALX_OK;
    unsigned started = 0;

    while (code == ALX_OK && started < load->threads) {
        int error =
            pthread_create(&load->all[started].thread, NULL, run_thread, &load->all[started]);

        if (error == 0) {
            started++;
        } else {
            code =
                alx_from_errno(err, error, "starting thread %u of %u", started + 1, load->threads);
            atomic_store(&load->stop, true);
        }
    }
    for (unsigned i = 0; i < started; i++) {
        (void)pthread_join(load->all[i].thread, NULL);
    }
    return code;
}

enum alx_code load_run(struct load *load, struct alx_error *err)
{
    const struct sigaction on_interrupt = {.sa_handler = interrupt, .sa_flags = (int)SA_RESETHAND};
    struct sigaction before;
    enum alx_code code;
    uint64_t begin_ns = 0;

    load->all = calloc(load->threads, sizeof(*load->all));
    load->errors = json_array();
    if (load->all == NULL || load->errors == NULL) {
        free(load->all);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    /* Fault the pages in now, so that this does not slow the first steps. */
    explicit_bzero(load->all, load->threads * sizeof(*load->all));
    if (load->counted_ms == 0) {
        load->warmup_ms = 0;
    }
    code = compute_start(load, &begin_ns, err);
    load->record_start_ms = load->start_ms + load->warmup_ms;
    for (unsigned i = 0; i < load->threads; i++) {
        uint64_t record_ns = begin_ns + (uint64_t)load->warmup_ms * 1000000;

        load->all[i].load = load;
        load->all[i].index = i;
        load->all[i].begin_ns = load->all[i].last_ns = begin_ns;
        load->all[i].record_ns = record_ns;
        load->all[i].end_ns =
            load->counted_ms > 0 ? record_ns + (uint64_t)load->counted_ms * 1000000 : UINT64_MAX;
        load->all[i].deadline_ns = begin_ns + (uint64_t)load->timeout_ms * 1000000;
    }
    (void)sigaction(SIGINT, &on_interrupt, &before); /* cannot fail for this signal */
    if (code == ALX_OK && load->start != NULL) {
        run_async(load);
    } else if (code == ALX_OK) {
        code = run_threads(load, err);
    }
    (void)sigaction(SIGINT, &before, NULL);
    if (code == ALX_OK) {
        merge_results(load, load->all);
    }
    free(load->all);
    load->all = NULL;
    return code;
}
