#include "master/jobs/load.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/assert.h"
#include "common/base/messages.h"
#include "common/metrics/metrics.h"
#include "master/jobs/load_internal.h"

#define WINDOW_MAX 256u         /* batches */
#define AWAIT_MS 30000u         /* wait for the first worker */
#define AWAIT_ELIGIBLE_MS 5000u /* wait for an eligible worker when others are registered */
#define REPORTS_MS 2000u        /* wait for workers to report loaded blocks */
#define REPORTS_MAX_MS 8000u    /* wait for the final reports; below the silence threshold */
#define POLL_MS 200u            /* poll interval while waiting */
#define PERSIST_WAIT_MS 30000u  /* wait for persistence to free space, without progress */
#define IDLE_MS 1000u
#define AVOID_MS 10000u    /* avoid a worker that did not respond */
#define UFS_PAUSE_MS 1000u /* before retrying a listing */
#define UFS_TRIES 30u
#define PASSES_MAX 6u /* another pass follows a lost worker or an eviction */

/* --- Lifecycle --- */

struct load *load_new(struct job *job, const struct load_callbacks *means)
{
    struct load *load = calloc(1, sizeof(*load));
    const Alluxd__Jobs__Load *plan = job->message->plan->load;
    const Alluxd__Jobs__Progress *progress = job->message->progress;

    if (load != NULL) {
        load->groups = groups_lookup(job->master->groups, job->message->plan->user);
        if (load->groups == NULL) {
            free(load);
            return NULL;
        }
        caller_init(&load->caller, &job->master->permission, job->message->plan->user,
                    load->groups);
        load->job = job;
        load->means = *means;
        load->path = job->message->plan->path;
        load->replication = plan->replication == 0 ? 1 : plan->replication;
        load->phase_ms = clock_mono_ms(job->master->clock);
        load->pass = progress->state == ALLUXD__JOBS__STATE__VERIFYING;
        load->force_sync = load->pass > 0 && plan->verify;
        load->look_at_ms = plan->look_at_ms;
        load->resumed = job->ran_ms > 0;
        /* Workers may have been lost unnoticed while there was no leader. */
        load->doubtful = text_or_empty(progress->cursor)[0] != '\0';
        list_init(&load->window);
        list_init(&load->answers);
    }
    return load;
}

void load_free(struct load *load)
{
    struct list_node *node;

    if (load == NULL) {
        return;
    }
    ALX_ASSERT(load->in_flight_count == 0);
    while ((node = list_pop_front(&load->window)) != NULL) {
        load_batch_free(container_of(node, struct load_batch, link));
    }
    free(load->workers.all);
    free(load->workers.silent);
    group_list_unref(load->groups);
    free(load);
}

static void set_phase(struct load *load, enum load_phase phase)
{
    load->phase = phase;
    load->phase_ms = load->last_reply_ms = clock_mono_ms(load->job->master->clock);
}

/* --- Status --- */

/* Report what the job is waiting for, or "" for nothing. */
static void set_wait_reason(struct load *load, const char *text)
{
    struct job *job = load->job;

    if (text[0] != '\0' || load->waits) {
        load->waits = text[0] != '\0';
        pthread_mutex_lock(&job->lock);
        job_set_text(&job->message->progress->reason, text);
        pthread_mutex_unlock(&job->lock);
    }
}

static void finish_load(struct load *load, const char *failure_reason)
{
    struct job *job = load->job;
    Alluxd__Jobs__Progress *progress = job->message->progress;
    char text[128];

    pthread_mutex_lock(&job->lock);
    if (failure_reason == NULL && progress->files_failed > 0) {
        (void)snprintf(text, sizeof(text), "%" PRIu64 " of %" PRIu64 " files could not be loaded",
                       progress->files_failed, progress->files + progress->files_failed);
        failure_reason = text;
    }
    progress->state =
        failure_reason == NULL ? ALLUXD__JOBS__STATE__SUCCEEDED : ALLUXD__JOBS__STATE__FAILED;
    job_set_text(&progress->reason, text_or_empty(failure_reason));
    pthread_mutex_unlock(&job->lock);
    set_phase(load, LOAD_ENDS);
}

/* --- Before loading --- */

static void begin_walk(struct load *load, enum load_phase phase, const char *cursor)
{
    load_walk_init(&load->walk, load->path, cursor, &load->caller);
    set_phase(load, phase);
}

/* Start a pass that checks and counts all files again. The next leader does the same. */
static void begin_verifying(struct load *load)
{
    struct job *job = load->job;
    Alluxd__Jobs__Progress *progress = job->message->progress;

    pthread_mutex_lock(&job->lock);
    progress->state = ALLUXD__JOBS__STATE__VERIFYING;
    progress->files = progress->files_failed = progress->bytes_failed = 0;
    for (size_t i = 0; i < progress->n_failures; i++) {
        alluxd__jobs__failure__free_unpacked(progress->failures[i], NULL);
    }
    progress->n_failures = 0;
    job_set_text(&progress->cursor, "");
    pthread_mutex_unlock(&job->lock);
    load->failed_file = 0;
    load->pass++;
    load->crowded = false;
    load->former_pass_bytes = load->pass_bytes;
    load->pass_bytes = 0;
    load->force_sync = load->look_at_ms == 0 && (load->verify || load->outdated);
    set_phase(load, LOAD_REPORTS);
}

static uint64_t await_workers(struct load *load, uint64_t now_ms)
{
    Alluxd__Jobs__Progress *progress = load->job->message->progress;
    const Alluxd__Jobs__Load *plan = load->job->message->plan->load;
    bool others; /* if other workers are registered, eligible ones would follow soon */

    load_workers_refresh(load, now_ms, LOAD_REFRESH_MS);
    if (block_master_in_safe_mode(load->job->master->blocks)) {
        load->phase_ms = now_ms;
        set_wait_reason(load, "waiting for the workers to report their blocks");
        return POLL_MS;
    }
    others = !load->resumed && (load->workers.others || load->workers.count > 0);
    if (load->workers.count < load->replication &&
        now_ms < load->phase_ms + (others ? AWAIT_ELIGIBLE_MS : AWAIT_MS)) {
        set_wait_reason(load, "waiting for a worker");
        return POLL_MS;
    }
    if (load->workers.count == 0) {
        finish_load(load, "no eligible worker is available");
        return 0;
    }
    set_wait_reason(load, "");
    load->workers.enough_ms = now_ms;
    if (load->look_at_ms != 0) {
        begin_verifying(load);
    } else if (text_or_empty(progress->cursor)[0] != '\0' || plan->partial_listing ||
               load->pass > 0) {
        begin_walk(load, LOAD_LOADS, text_or_empty(progress->cursor));
    } else {
        pthread_mutex_lock(&load->job->lock);
        progress->files_total = progress->bytes_total = 0; /* drop an earlier leader's count */
        pthread_mutex_unlock(&load->job->lock);
        load->need = (struct load_need){.path = load->path};
        load->too_large[0] = '\0';
        begin_walk(load, LOAD_COUNTS, "");
    }
    return 0;
}

/* Return the space that this job needs. If the cached part of the tree exceeds the workers' used
 * space, it has sparse files, and only the missing part is counted. */
static struct load_need own_need(const struct load *load)
{
    uint64_t missing_bytes = load->job->message->progress->bytes_total, used_bytes = 0;
    struct load_need need = load->need;

    for (size_t i = 0; i < load->workers.count; i++) {
        used_bytes += load->workers.all[i].capacity_bytes - load->workers.all[i].free_bytes;
    }
    if (need.all_bytes > missing_bytes + used_bytes) {
        need.all_bytes = missing_bytes;
    }
    return need;
}

/* Return true if the load does not fit. A fully cached tree needs no space. */
static bool lacks_space(struct load *load, struct load_shortage *out)
{
    uint64_t bytes = load->job->message->plan->load->together_bytes;
    const struct load_need together = {.once_bytes = bytes, .all_bytes = load->replication * bytes};
    const struct load_need own = own_need(load);

    return load_space_lacks(load, &together, out) ||
           (load->job->message->progress->bytes_total > 0 && load_space_lacks(load, &own, out));
}

/* Return true if the capacity grew during counting, which may take minutes. */
static bool has_capacity_grown(struct load *load)
{
    uint64_t before_bytes = load->workers.capacity_bytes;

    load_workers_refresh(load, clock_mono_ms(load->job->master->clock), 0);
    return load->workers.capacity_bytes > before_bytes;
}

/* Start loading, or fail with @failure_reason if that is not NULL. */
static void begin_or_refuse(struct load *load, const char *failure_reason)
{
    Alluxd__Jobs__Progress *progress = load->job->message->progress;

    if (failure_reason != NULL && has_capacity_grown(load)) {
        set_phase(load, LOAD_AWAITS); /* count again */
        return;
    }
    pthread_mutex_lock(&load->job->lock);
    progress->has_fits = true;
    progress->fits = failure_reason == NULL;
    pthread_mutex_unlock(&load->job->lock);
    set_wait_reason(load, "");
    if (failure_reason == NULL) {
        begin_walk(load, LOAD_LOADS, "");
    } else {
        finish_load(load, failure_reason);
    }
}

/* Return true to keep waiting for files that become evictable once persisted. */
static bool awaits_persistence(struct load *load, uint64_t bytes, uint64_t now_ms)
{
    if (load->saving_bytes == 0 || bytes < load->saving_bytes) {
        load->saving_bytes = bytes;
        load->saving_ms = now_ms;
    }
    return bytes > 0 && now_ms < load->saving_ms + PERSIST_WAIT_MS;
}

/* After counting, start loading if the data fits, or fail. */
static uint64_t check_space(struct load *load, uint64_t now_ms)
{
    struct load_shortage lack;

    if (load->replication > load->workers.count) {
        (void)snprintf(lack.text, sizeof(lack.text),
                       "%u replicas were requested, but only %zu workers are eligible",
                       load->replication, load->workers.count);
        begin_or_refuse(load, lack.text);
    } else if (!lacks_space(load, &lack)) {
        begin_or_refuse(load, load->too_large[0] == '\0' ? NULL : load->too_large);
    } else if (awaits_persistence(load, lack.saving_bytes, now_ms)) {
        set_wait_reason(load, "waiting for files to be persisted, to free cache space");
        return IDLE_MS;
    } else {
        begin_or_refuse(load, lack.text);
    }
    return 0;
}

/* Retry an unavailable UFS for a while, then fail the job. Return the delay. */
static uint64_t pause_for_ufs(struct load *load, const struct alx_error *err)
{
    if (++load->ufs_tries < UFS_TRIES && err->code == ALX_UNAVAILABLE) {
        set_wait_reason(load, err->message);
        return UFS_PAUSE_MS;
    }
    finish_load(load, err->message);
    return 0;
}

static uint64_t count_step(struct load *load, uint64_t now_ms)
{
    Alluxd__Jobs__Progress *progress = load->job->message->progress;
    struct load_batch *batch = load_batch_new(load);
    struct alx_error err;
    bool ended = false;

    if (batch == NULL) {
        return IDLE_MS;
    }
    if (load_batch_fill(batch, &ended, &err) == ALX_OK) {
        load->ufs_tries = 0;
    }
    load->need.once_bytes += batch->done.bytes_once;
    load->need.all_bytes += batch->done.bytes_all;
    pthread_mutex_lock(&load->job->lock);
    progress->files_total += batch->done.files;
    progress->bytes_total += batch->done.bytes;
    pthread_mutex_unlock(&load->job->lock);
    load_batch_free(batch);
    if (err.code != ALX_OK) {
        return pause_for_ufs(load, &err);
    }
    return ended ? check_space(load, now_ms) : 0;
}

/* --- The window --- */

static void count_metrics(const struct load_done *done)
{
    static struct metric *blocks, *bytes, *failed;

    if (blocks == NULL) { /* benign race: every thread gets the same metrics */
        failed = metric_counter("Master.JobLoadBlockFail", "Files and pieces that were not loaded");
        bytes = metric_counter("Master.JobLoadBlockSize", "Bytes loaded by jobs");
        blocks = metric_counter("Master.JobLoadBlockCount", "Blocks loaded by jobs");
    }
    metric_add(blocks, (int64_t)done->blocks);
    metric_add(bytes, (int64_t)done->bytes);
    metric_add(failed, (int64_t)done->files_failed);
}

/* Add a batch to the progress. A file loaded in pieces counts once. The caller holds the job's
 * lock. */
static void add_done(struct load *load, const struct load_batch *batch)
{
    Alluxd__Jobs__Progress *progress = load->job->message->progress;
    const struct load_done *done = &batch->done;
    bool known = done->part_of != 0 && load->failed_file == done->part_of;

    load->pass_bytes += done->bytes;
    progress->bytes += done->bytes;
    progress->blocks += done->blocks;
    progress->bytes_failed += done->bytes_failed;
    progress->files += done->files;
    if (!known) {
        progress->files_failed += done->files_failed;
        for (const struct load_failure *failure = done->failures; failure != NULL;
             failure = failure->next) {
            job_add_failure(load->job, failure->path, text_or_empty(failure->reason));
        }
    }
    if (done->part_of != 0 && done->files_failed > 0) {
        load->failed_file = done->part_of;
    }
    progress->files += done->last_part && load->failed_file != done->part_of;
    if (batch->cursor != NULL) {
        job_set_text(&progress->cursor, batch->cursor);
    }
}

static void count_in_order(struct load *load)
{
    while (!list_empty(&load->window)) {
        struct load_batch *batch = container_of(load->window.next, struct load_batch, link);

        if (batch->state != BATCH_DONE) {
            return;
        }
        pthread_mutex_lock(&load->job->lock);
        add_done(load, batch);
        pthread_mutex_unlock(&load->job->lock);
        count_metrics(&batch->done);
        list_remove(&batch->link);
        ALX_ASSERT(load->window_count > 0);
        load->window_count--;
        load_batch_free(batch);
    }
}

/* Process a batch that got a reply or had no worker. If no worker has replied for a long time, fail
 * the load rather than every file in turn. */
static void settle_batch(struct load *load, struct load_batch *batch, uint64_t now_ms)
{
    const struct alx_error error = batch->error;
    struct load_batch *rest = NULL;

    load_batch_settle(batch, now_ms, &rest);
    if (rest != NULL) {
        list_insert_after(batch->link.prev, &rest->link);
        load->window_count++;
    }
    set_wait_reason(load, error.code == ALX_UNAVAILABLE ? error.message : "");
    if (error.code != ALX_UNAVAILABLE) {
        load->last_reply_ms = now_ms;
    } else if (batch->state == BATCH_DONE && now_ms >= load->last_reply_ms + LOAD_UNAVAILABLE_MS) {
        finish_load(load, error.message);
    }
}

static void process_replies(struct load *load, uint64_t now_ms)
{
    struct list_node answers, *node;

    list_init(&answers);
    pthread_mutex_lock(&load->job->lock);
    list_splice_back(&answers, &load->answers);
    pthread_mutex_unlock(&load->job->lock);
    while ((node = list_pop_front(&answers)) != NULL) {
        struct load_batch *batch = container_of(node, struct load_batch, answer);
        struct load_worker *worker = load_workers_find(load, batch->worker_id);

        ALX_ASSERT(batch->state == BATCH_ASKED && load->in_flight_count > 0);
        load->in_flight_count--;
        free(batch->asking);
        batch->asking = NULL;
        if (worker != NULL && worker->asked > 0) {
            worker->asked--;
        }
        if (worker != NULL &&
            (batch->error.code == ALX_UNAVAILABLE || batch->error.code == ALX_DEADLINE_EXCEEDED)) {
            worker->avoid_until_ms = now_ms + AVOID_MS;
            worker->failed_ms = now_ms;
            load->doubtful |= !load_workers_is_silent(&load->workers, worker->id);
        }
        if (batch->crowded) {
            Alluxd__Jobs__Progress *progress = load->job->message->progress;

            load->crowded = true;
            pthread_mutex_lock(&load->job->lock);
            progress->has_crowded = progress->crowded = true;
            pthread_mutex_unlock(&load->job->lock);
        }
        settle_batch(load, batch, now_ms);
    }
}

static void ask(struct load *load, struct load_batch *batch, struct load_worker *worker,
                uint64_t now_ms)
{
    if (load->bandwidth > 0) {
        load->send_ms = (load->send_ms > now_ms ? load->send_ms : now_ms) +
                        batch->bytes * 1000 / load->bandwidth;
    }
    batch->bandwidth = load->bandwidth;
    batch->worker_id = worker->id;
    batch->host = worker->host;
    batch->port = worker->port;
    batch->state = BATCH_ASKED;
    worker->asked++;
    worker->free_bytes -= worker->free_bytes < batch->bytes ? worker->free_bytes : batch->bytes;
    load->in_flight_count++;
    load->means.ask(load->means.context, batch);
}

/* Handle a batch for which every eligible worker already has the data, or there is none. */
static void handle_no_worker(struct load *load, struct load_batch *batch, uint64_t now_ms)
{
    static const char few[] = "fewer eligible workers than requested replicas";

    if (load->workers.count > 0 && now_ms < load->workers.enough_ms + LOAD_UNAVAILABLE_MS) {
        batch->due_ms = now_ms + IDLE_MS; /* the other workers may return */
        set_wait_reason(load, few);
        return;
    }
    if (load->workers.count > 0) {
        load_batch_give_up(batch, few);
        return;
    }
    (void)alx_fail(&batch->error, ALX_UNAVAILABLE, "no eligible worker is available");
    settle_batch(load, batch, now_ms);
}

/* Send the batches that are due. Return the time at which the next one is. */
static uint64_t send_ready(struct load *load, uint64_t now_ms)
{
    uint64_t next_ms = now_ms + IDLE_MS;

    list_for_each (node, &load->window) {
        struct load_batch *batch = container_of(node, struct load_batch, link);
        uint64_t due_ms = batch->due_ms > load->send_ms ? batch->due_ms : load->send_ms;
        struct load_worker *worker;
        bool possible;

        if (batch->state != BATCH_READY) {
            continue;
        }
        if (due_ms > now_ms) {
            next_ms = due_ms < next_ms ? due_ms : next_ms;
            continue;
        }
        worker = load_workers_choose(load, batch, now_ms, &possible);
        if (worker != NULL) {
            ask(load, batch, worker, now_ms);
        } else if (!possible) {
            handle_no_worker(load, batch, now_ms);
        }
    }
    return next_ms;
}

static bool has_idle_worker(const struct load *load)
{
    for (size_t i = 0; i < load->workers.count; i++) {
        if (load->workers.all[i].asked < load->requests_max) {
            return true;
        }
    }
    return false;
}

static bool add_batch(struct load *load, struct alx_error *err)
{
    struct load_batch *batch = load_batch_new(load);
    bool ended = false;

    if (batch == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory") == ALX_OK;
    }
    if (load_batch_fill(batch, &ended, err) == ALX_OK) {
        load->ufs_tries = 0;
    }
    load->walk.ended = ended;
    list_push_back(&load->window, &batch->link); /* a partly filled batch counts too */
    load->window_count++;
    return err->code == ALX_OK;
}

/* Return true if the job could report success although some of its data was evicted. A single block
 * cannot evict itself. */
static bool may_have_evicted(const struct load *load)
{
    const Alluxd__Jobs__Progress *progress = load->job->message->progress;

    return load->crowded && progress->files_failed == 0 &&
           (progress->files > 1 || progress->blocks > 1);
}

/* Return true if another pass is worthwhile. Loading may evict parts of the tree that were cached
 * long ago. If everything fits, each pass then loads less than the one before. */
static bool is_converging(const struct load *load)
{
    return load->pass + 2 < PASSES_MAX &&
           (load->pass == 0 ? load->pass_bytes <= load->workers.capacity_bytes
                            : load->pass_bytes < load->former_pass_bytes);
}

/* End a pass once all its batches are done: finish the job or start another pass. */
static void end_pass(struct load *load, uint64_t now_ms)
{
    bool evicted = may_have_evicted(load), again;

    load_workers_refresh(load, now_ms, 0);
    again = load->doubtful || (!load->force_sync && (load->verify || load->outdated));
    if (load->look_at_ms != 0 || (!again && !evicted)) {
        finish_load(load, NULL);
    } else if (!again && !is_converging(load)) {
        load->look_at_ms = clock_wall_ms(load->job->master->clock);
        begin_verifying(load);
    } else if (load->pass + 1 < PASSES_MAX) {
        begin_verifying(load);
    } else {
        finish_load(load, "workers were lost repeatedly; some files may not be cached");
    }
}

static uint64_t loading_step(struct load *load, uint64_t now_ms)
{
    struct alx_error err = {0};
    uint64_t next_ms;

    load_workers_refresh(load, now_ms, LOAD_REFRESH_MS);
    next_ms = send_ready(load, now_ms);
    if (load->phase != LOAD_LOADS) { /* no worker is left */
        return 0;
    }
    if (!load->walk.ended && load->window_count < WINDOW_MAX && load->send_ms <= now_ms &&
        load->walk_ms <= now_ms && has_idle_worker(load)) {
        if (!add_batch(load, &err)) {
            load->walk_ms = now_ms + pause_for_ufs(load, &err);
        }
        return 0;
    }
    if (!load->walk.ended) {
        uint64_t walk_ms = load->send_ms > load->walk_ms ? load->send_ms : load->walk_ms;

        next_ms = walk_ms > now_ms && walk_ms < next_ms ? walk_ms : next_ms;
    }
    count_in_order(load);
    if (load->walk.ended && list_empty(&load->window)) {
        end_pass(load, now_ms);
        return 0;
    }
    return next_ms > now_ms ? next_ms - now_ms : 0;
}

/* Return true if all workers have reported since load->look_at_ms, or the wait has timed out. */
static bool is_reported(const struct load *load, uint64_t now_ms)
{
    const struct master *master = load->job->master;
    int64_t ago_ms = clock_wall_ms(master->clock) - load->look_at_ms;

    return ago_ms >= REPORTS_MAX_MS || now_ms >= load->phase_ms + REPORTS_MAX_MS ||
           (ago_ms >= 0 && block_master_heard_ago_ms(master->blocks) <= (uint64_t)ago_ms);
}

/* Wait for the workers' heartbeats, which report their blocks every second. A block that is not
 * reported yet is merely requested again and found cached. */
static uint64_t await_reports(struct load *load, uint64_t now_ms)
{
    if (load->look_at_ms != 0 && !is_reported(load, now_ms)) {
        return POLL_MS;
    }
    if (load->look_at_ms == 0 && now_ms < load->phase_ms + REPORTS_MS) {
        return load->phase_ms + REPORTS_MS - now_ms;
    }
    load_workers_refresh(load, now_ms, 0);
    load->doubtful = false;
    begin_walk(load, LOAD_LOADS, "");
    return 0;
}

/* --- Steps --- */

static unsigned requests_per_worker(unsigned running)
{
    unsigned asks = running == 0 ? LOAD_REQUESTS_MAX : LOAD_REQUESTS_ALL_MAX / running;

    return asks == 0 ? 1 : asks < LOAD_REQUESTS_MAX ? asks : LOAD_REQUESTS_MAX;
}

static void cancel_in_flight(struct load *load)
{
    list_for_each (node, &load->window) {
        struct load_batch *batch = container_of(node, struct load_batch, link);

        if (batch->state == BATCH_ASKED) {
            load->means.cancel(load->means.context, batch);
        }
    }
}

uint64_t load_step(struct load *load)
{
    uint64_t now_ms = clock_mono_ms(load->job->master->clock), bandwidth;
    bool stopping;

    process_replies(load, now_ms);
    count_in_order(load);
    pthread_mutex_lock(&load->job->lock);
    stopping = load->job->stopping;
    load->requests_max = requests_per_worker(load->job->running);
    bandwidth = load->job->message->plan->load->bandwidth;
    load->verify = load->job->message->plan->load->verify;
    pthread_mutex_unlock(&load->job->lock);
    if (bandwidth != load->bandwidth) {
        if (load->bandwidth > 0) { /* requests in flight use the old limit: resend them */
            cancel_in_flight(load);
        }
        load->bandwidth = bandwidth;
        load->send_ms = 0; /* drop the delay computed from the old limit */
    }
    if (stopping || load->phase == LOAD_ENDS) {
        cancel_in_flight(load);
        return load->in_flight_count == 0 ? LOAD_ENDED : IDLE_MS;
    }
    switch (load->phase) {
    case LOAD_AWAITS:
        return await_workers(load, now_ms);
    case LOAD_COUNTS:
        return count_step(load, now_ms);
    case LOAD_LOADS:
        return loading_step(load, now_ms);
    case LOAD_REPORTS:
        return await_reports(load, now_ms);
    case LOAD_ENDS:
    default:
        return LOAD_ENDED;
    }
}
