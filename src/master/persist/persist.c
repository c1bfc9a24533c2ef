/* The scheduler thread scans the TO_BE_PERSISTED files, starts an attempt (persist_attempt.h) for
 * each that is due, and tracks failures. Attempts are limited per mount, so a hung UFS does not
 * block other mounts. */
#include "master/persist/persist.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/cond.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "common/base/map.h"
#include "common/metrics/metrics.h"
#include "master/parts.h"
#include "master/persist/persist_attempt.h"
#include "master/persist/worker_channels.h"

#define RUNNING_MAX 256u /* concurrent attempts */
#define RUNNING_PER_MOUNT_MAX 128u
#define BUSY_MAX 256u       /* files of busy mounts that a scan skips */
#define SCAN_BATCH 1024u    /* ids read under one lock */
#define SCAN_IDS_MAX 16384u /* ids per scan */
#define SCAN_SPACING_MS 20u /* minimum time between scans */
#define FORGET_MS 60000u    /* see forget_gone() */
#define REFUSALS 3u         /* consecutive; each attempt uses another worker if possible */
#define WRITING_MS 60000u   /* an unavailable UFS has timed out by then */
#define REASONS_MAX 10000u  /* maximum stored failure messages */
#define EXPEDITED_ATTEMPTS 5u
#define EXPEDITED_DELAY_MS 400u

/* A file with a running attempt or a pending retry. */
struct task {
    uint64_t file_id;
    int64_t mount_id; /* of the last failure */
    bool running;
    uint64_t retry_ms; /* monotonic */
    uint64_t delay_ms; /* last backoff; 0: never failed */
    uint64_t began_ms; /* start of the last attempt */
    unsigned failures;
    unsigned refusals; /* consecutive non-transient failures */
    bool expedited;    /* see persist_expedite() */
    unsigned expedited_failures;
    enum alx_code code; /* of the last failure; OK: none */
    char *reason;       /* owned; NULL: it is not kept */
};

/* An attempt that runs. */
struct run {
    struct persist_attempt attempt;
    struct persist *owner;
    struct task *task;
    unsigned worker_choice; /* for persist_attempt_start() */
    struct list_node link;  /* owner->running */
};

struct persist {
    struct master *master;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed; /* kicked, stopping, running */
    /* Under the lock. */
    struct map tasks; /* file id -> struct task */
    struct list_node running;
    unsigned running_count;
    unsigned reasons_count; /* tasks with a stored reason */
    bool kicked, stopping;
    bool starved; /* the last scan stopped at a limit */
    struct alx_error root_error;
    /* Private to the scheduler. */
    uint64_t file_cursor, directory_cursor;
    struct metric *succeeded, *failed, *cancelled, *bytes, *files, *persisted;
    _Atomic uint64_t first_container; /* of the inodes created in this term */
};

static uint64_t now_ms(const struct persist *persist)
{
    return clock_mono_ms(persist->master->clock);
}

/* --- The end of an attempt --- */

/* Under the lock. @reason NULL: none. */
static void task_set_reason(struct persist *persist, struct task *task, const char *reason)
{
    persist->reasons_count -= task->reason != NULL;
    free(task->reason);
    task->reason = reason == NULL || persist->reasons_count == REASONS_MAX ? NULL : strdup(reason);
    persist->reasons_count += task->reason != NULL;
}

/* Under the lock. */
static void task_forget(struct persist *persist, struct task *task)
{
    ALX_ASSERT(!task->running);
    (void)map_remove(&persist->tasks, task->file_id);
    task_set_reason(persist, task, NULL);
    free(task);
}

/* Under the lock. */
static bool is_expedited(const struct task *task)
{
    return task->expedited && task->expedited_failures < EXPEDITED_ATTEMPTS;
}

/* Under the lock. */
static void task_delay(struct persist *persist, struct task *task, const struct alx_error *error)
{
    uint64_t first =
        (uint64_t)conf_ms(persist->master->conf, CONF_ALLUXIO_MASTER_PERSISTENCE_INITIAL_INTERVAL);
    uint64_t most =
        (uint64_t)conf_ms(persist->master->conf, CONF_ALLUXIO_MASTER_PERSISTENCE_MAX_INTERVAL);

    task->expedited_failures += is_expedited(task);
    if (is_expedited(task)) { /* the backoff does not grow meanwhile */
        task->retry_ms = now_ms(persist) + EXPEDITED_DELAY_MS;
    } else {
        task->delay_ms = task->delay_ms == 0 ? first : 2 * task->delay_ms;
        task->delay_ms = task->delay_ms > most ? most : task->delay_ms;
        task->retry_ms = now_ms(persist) + task->delay_ms;
    }
    task->failures++;
    task->refusals = persist_is_transient(error->code) ? 0 : task->refusals + 1;
    task->code = error->code;
    task_set_reason(persist, task, error->message);
}

static void log_failure(const struct persist_attempt *attempt, uint64_t delay_ms, unsigned failures)
{
    static _Atomic long long last_ms;

    /* A UFS that is down fails many files in a second. */
    if (log_every(&last_ms, 1000)) {
        LOG_WARN("event=persist_failed file=%" PRIu64 " path=%s failures=%u code=%d reason=\"%s\" "
                 "action=retry delay_ms=%" PRIu64,
                 attempt->file_id, log_text(attempt->path), failures, (int)attempt->error.code,
                 log_text(attempt->error.message), delay_ms);
    }
}

static void count_outcome(struct persist *persist, const struct persist_attempt *attempt,
                          enum persist_outcome outcome)
{
    switch (outcome) {
    case PERSIST_DONE:
        metric_add(persist->succeeded, 1);
        metric_add(persist->files, !attempt->directory);
        metric_add(persist->persisted, !attempt->directory);
        metric_add(persist->bytes, (int64_t)attempt->length_bytes);
        break;
    case PERSIST_FAILED:
        metric_add(persist->failed, 1);
        break;
    case PERSIST_OBSOLETE:
        metric_add(persist->cancelled, 1);
        break;
    }
}

static void run_free(struct run *run)
{
    persist_attempt_deinit(&run->attempt);
    free(run);
}

static void attempt_done(struct persist_attempt *attempt, enum persist_outcome outcome)
{
    struct run *run = container_of(attempt, struct run, attempt);
    struct persist *persist = run->owner;
    struct task *task = run->task;
    uint64_t delay_ms = 0;
    unsigned failures = 0;

    count_outcome(persist, attempt, outcome);
    pthread_mutex_lock(&persist->lock);
    ALX_ASSERT(task->running); /* it ends once */
    list_remove(&run->link);
    task->running = false;
    if (outcome == PERSIST_FAILED) {
        task_delay(persist, task, &attempt->error);
        task->mount_id = attempt->mount_id;
        delay_ms = is_expedited(task) ? EXPEDITED_DELAY_MS : task->delay_ms;
        failures = task->failures;
    } else {
        task_forget(persist, task);
    }
    bool quiet = persist->stopping;
    persist->kicked = persist->kicked || persist->starved;
    pthread_mutex_unlock(&persist->lock);
    if (outcome == PERSIST_FAILED && !quiet) {
        log_failure(attempt, delay_ms, failures);
    }
    run_free(run);
    /* Must come last: persist_stop() waits for this count, and then everything is freed. */
    pthread_mutex_lock(&persist->lock);
    ALX_ASSERT(persist->running_count > 0);
    persist->running_count--;
    pthread_cond_broadcast(&persist->changed);
    pthread_mutex_unlock(&persist->lock);
}

/* --- Starting an attempt; scheduler thread --- */

/* Return true if the mount is at its limit or an older version is being persisted. Under the
 * lock. */
static bool is_busy(const struct persist *persist, const struct persist_attempt *wanted)
{
    unsigned count = 0;

    list_for_each (node, &persist->running) {
        const struct persist_attempt *running = &container_of(node, struct run, link)->attempt;

        if (running->identity.parent_id == wanted->identity.parent_id &&
            strcmp(running->identity.name, wanted->identity.name) == 0) {
            return true;
        }
        count += running->mount_id == wanted->mount_id;
    }
    return count >= RUNNING_PER_MOUNT_MAX;
}

/* Find or create a task. forget_gone() frees it if no attempt starts. Under the lock. */
static struct task *task_get(struct persist *persist, uint64_t file_id)
{
    struct task *task = map_get(&persist->tasks, file_id);

    if (task == NULL) {
        task = calloc(1, sizeof(*task));
        if (task == NULL || !map_put(&persist->tasks, file_id, task)) {
            free(task);
            return NULL;
        }
        task->file_id = file_id;
    }
    return task;
}

/* Register the attempt as running until attempt_done(). Returns false if it must wait. */
static bool register_run(struct run *run)
{
    struct persist *persist = run->owner;
    struct task *task = NULL;

    pthread_mutex_lock(&persist->lock);
    if (!persist->stopping && !is_busy(persist, &run->attempt)) {
        task = task_get(persist, run->attempt.file_id);
    }
    if (task != NULL) {
        ALX_ASSERT(!task->running); /* two would write the same temporary file */
        task->running = true;
        task->began_ms = now_ms(persist);
        run->task = task;
        /* Retries rotate through the workers, which may all be stopping: every second expedited
         * attempt goes to the worker that has the file. */
        run->worker_choice =
            is_expedited(task) && task->expedited_failures % 2 == 0 ? 0 : task->failures;
        list_push_back(&persist->running, &run->link);
        persist->running_count++;
    }
    pthread_mutex_unlock(&persist->lock);
    return task != NULL;
}

/* Start an attempt. Returns false if the mount is busy or memory is short; a later scan retries. */
static bool start_attempt(struct persist *persist, uint64_t file_id)
{
    struct run *run = calloc(1, sizeof(*run));

    if (run == NULL) {
        return false;
    }
    run->owner = persist;
    run->attempt.master = persist->master;
    run->attempt.file_id = file_id;
    run->attempt.done = attempt_done;
    enum alx_code code = persist_attempt_init(&run->attempt);
    if (code != ALX_OK || !register_run(run)) {
        run_free(run);
        return code == ALX_FAILED_PRECONDITION; /* nothing to persist */
    }
    if (persist_attempt_start(&run->attempt, run->worker_choice) != ALX_OK) {
        attempt_done(&run->attempt, PERSIST_FAILED);
    }
    return true;
}

/* --- The scheduler --- */

enum action { ACTION_BEGIN, ACTION_SKIP, ACTION_FULL };

static enum action next_action(struct persist *persist, uint64_t file_id, uint64_t now)
{
    enum action action = ACTION_BEGIN;

    pthread_mutex_lock(&persist->lock);
    const struct task *task = map_get(&persist->tasks, file_id);
    if (persist->running_count >= RUNNING_MAX || persist->stopping) {
        action = ACTION_FULL;
    } else if (task != NULL && (task->running || task->retry_ms > now)) {
        action = ACTION_SKIP;
    }
    pthread_mutex_unlock(&persist->lock);
    return action;
}

/* Free the tasks of deleted files. Scans no longer visit them, so they are long overdue. */
static void forget_gone(struct persist *persist)
{
    struct task *gone[64];
    uint64_t now = now_ms(persist);
    struct map_slot slot;
    size_t count;

    pthread_mutex_lock(&persist->lock);
    do {
        size_t cursor = 0;

        count = 0;
        while (count < sizeof(gone) / sizeof(gone[0]) &&
               map_next(&persist->tasks, &cursor, &slot)) {
            struct task *task = slot.value;

            if (!task->running && task->retry_ms + FORGET_MS < now) {
                gone[count++] = task;
            }
        }
        for (size_t i = 0; i < count; i++) {
            task_forget(persist, gone[i]);
        }
    } while (count > 0);
    pthread_mutex_unlock(&persist->lock);
}

/* Cancel attempts whose file was removed or replaced, since they would hold their slots until the
 * worker finishes. Cancel all if this master is no longer the leader. */
static void cancel_obsolete(struct persist *persist, bool leads)
{
    struct persist_identity *files = calloc(RUNNING_MAX, sizeof(*files));
    size_t count = 0;

    pthread_mutex_lock(&persist->lock);
    list_for_each (node, &persist->running) {
        if (files != NULL) { /* otherwise retry on the next scan */
            files[count++] = container_of(node, struct run, link)->attempt.identity;
        }
    }
    pthread_mutex_unlock(&persist->lock);
    for (size_t i = 0; i < count; i++) {
        if (leads && persist_attempt_is_wanted(persist->master, &files[i])) {
            continue;
        }
        pthread_mutex_lock(&persist->lock);
        list_for_each (node, &persist->running) {
            struct persist_attempt *attempt = &container_of(node, struct run, link)->attempt;

            if (attempt->file_id == files[i].file_id) {
                persist_attempt_cancel(attempt);
            }
        }
        pthread_mutex_unlock(&persist->lock);
    }
    free(files);
}

/* Scan @set round-robin from @cursor, so that no file starves. Returns true if it hit a limit. */
static bool scan(struct persist *persist, enum namespace_set set, uint64_t *cursor)
{
    uint64_t ids[SCAN_BATCH], now = now_ms(persist), began_at = *cursor;
    bool from_first = began_at == 0, full = false, whole = false;
    size_t seen = 0, busy = 0;

    while (!full && !whole) {
        namespace_rdlock(persist->master->ns);
        size_t count = namespace_set_ids(persist->master->ns, set, *cursor, ids, SCAN_BATCH);
        namespace_rdunlock(persist->master->ns);
        for (size_t i = 0; i < count && !full && !whole; i++) {
            enum action action = next_action(persist, ids[i], now);

            whole = from_first && began_at != 0 && ids[i] > began_at;
            full = action == ACTION_FULL || seen == SCAN_IDS_MAX || busy == BUSY_MAX;
            if (full || whole) {
                break;
            }
            busy += action == ACTION_BEGIN && !start_attempt(persist, ids[i]);
            *cursor = ids[i];
            seen++;
        }
        if (!full && !whole && count < SCAN_BATCH) {
            *cursor = 0;
            whole = from_first;
            from_first = true;
        }
    }
    return full;
}

static void scan_all(struct persist *persist)
{
    /* Directories first: they are quick, and files depend on them. */
    bool full = scan(persist, NAMESPACE_DIRECTORIES_TO_BE_PERSISTED, &persist->directory_cursor);

    full |= scan(persist, NAMESPACE_TO_BE_PERSISTED, &persist->file_cursor);
    pthread_mutex_lock(&persist->lock);
    persist->starved = full;
    pthread_mutex_unlock(&persist->lock);
}

/* Wait until the next scan is due. Returns false when stopping. */
static bool wait_for_scan(struct persist *persist, uint64_t interval_ms)
{
    uint64_t end_ns = cond_deadline_ns(SCAN_SPACING_MS);
    bool go_on;

    pthread_mutex_lock(&persist->lock);
    /* Kicks that come in quick succession share one scan. */
    while (!persist->stopping && cond_wait_until(&persist->changed, &persist->lock, end_ns)) {
    }
    end_ns = cond_deadline_ns(interval_ms);
    while (!persist->stopping && !persist->kicked &&
           cond_wait_until(&persist->changed, &persist->lock, end_ns)) {
    }
    persist->kicked = false;
    go_on = !persist->stopping;
    pthread_mutex_unlock(&persist->lock);
    return go_on;
}

static void *schedule(void *context)
{
    struct persist *persist = context;
    const struct conf *conf = persist->master->conf;
    uint64_t swept_ms = now_ms(persist);

    (void)pthread_setname_np(pthread_self(), "persist");
    while (wait_for_scan(
        persist, (uint64_t)conf_ms(conf, CONF_ALLUXIO_MASTER_PERSISTENCE_SCHEDULER_INTERVAL))) {
        bool leads = journal_phase(persist->master->journal) == JOURNAL_LEADER;

        cancel_obsolete(persist, leads);
        if (leads) {
            scan_all(persist);
        }
        if (now_ms(persist) - swept_ms > FORGET_MS) {
            swept_ms = now_ms(persist);
            forget_gone(persist);
            (void)worker_channels_reap(persist->master->workers);
        }
    }
    return NULL;
}

/* --- Lifecycle --- */

enum alx_code persist_new(struct master *master, struct persist **out_persist,
                          struct alx_error *err)
{
    struct persist *persist = calloc(1, sizeof(*persist));
    int rc;

    if (persist == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    persist->master = master;
    list_init(&persist->running);
    persist->succeeded = metric_counter("Master.AsyncPersistSuccess", "Files persisted");
    persist->failed = metric_counter("Master.AsyncPersistFail", "Attempts that failed");
    persist->cancelled =
        metric_counter("Master.AsyncPersistCancel", "Attempts whose file was deleted or replaced");
    persist->files = metric_counter("Master.AsyncPersistFileCount", "Files persisted");
    persist->persisted = metric_counter("Master.FilesPersisted", "Files persisted");
    persist->bytes = metric_counter("Master.AsyncPersistFileSize", "Bytes persisted");
    pthread_mutex_init(&persist->lock, NULL);
    pthread_cond_init(&persist->changed, NULL);
    rc = pthread_create(&persist->thread, NULL, schedule, persist);
    if (rc != 0) {
        pthread_cond_destroy(&persist->changed);
        pthread_mutex_destroy(&persist->lock);
        free(persist);
        return alx_from_errno(err, rc, "starting the thread that persists files");
    }
    *out_persist = persist;
    return ALX_OK;
}

void persist_lead(struct persist *persist)
{
    atomic_store(&persist->first_container, namespace_allocate(persist->master->ns, 0));
}

enum persist_stage persist_stage(const struct persist *persist, const struct inode_view *inode)
{
    /* A directory is created in the UFS with the first file below it, whatever its own state. */
    if (inode->persistence != INODE_TO_BE_PERSISTED &&
        !(inode->directory && inode->persistence == INODE_NOT_PERSISTED)) {
        return PERSIST_NOT_BEGUN;
    }
    return id_container(inode->id) < atomic_load(&persist->first_container) ? PERSIST_MAY_BE_DONE
                                                                            : PERSIST_MAY_RUN;
}

void persist_kick(struct persist *persist)
{
    pthread_mutex_lock(&persist->lock);
    persist->kicked = true;
    pthread_cond_broadcast(&persist->changed);
    pthread_mutex_unlock(&persist->lock);
}

void persist_retry_mount(struct persist *persist, int64_t mount_id)
{
    uint64_t now = now_ms(persist);
    struct map_slot slot;
    size_t cursor = 0;

    pthread_mutex_lock(&persist->lock);
    while (map_next(&persist->tasks, &cursor, &slot)) {
        struct task *task = slot.value;

        if (task->mount_id == mount_id) { /* a running one retries after the initial interval */
            task->retry_ms = now;
            task->delay_ms = 0;
            task->refusals = 0;
        }
    }
    pthread_mutex_unlock(&persist->lock);
    persist_kick(persist);
}

bool persist_expedite(struct persist *persist, uint64_t file_id, bool restart)
{
    pthread_mutex_lock(&persist->lock);
    struct task *task = task_get(persist, file_id);
    if (task != NULL && (restart || !task->expedited)) {
        task->expedited = true;
        task->expedited_failures = 0;
        task->retry_ms = now_ms(persist);
    }
    bool pending = task != NULL && is_expedited(task);
    pthread_mutex_unlock(&persist->lock);
    return pending;
}

size_t persist_list_failing(struct persist *persist, uint64_t *out_ids, size_t max)
{
    struct map_slot slot;
    size_t cursor = 0, count = 0;

    pthread_mutex_lock(&persist->lock);
    while (count < max && map_next(&persist->tasks, &cursor, &slot)) {
        const struct task *task = slot.value;

        if (task->failures >= REFUSALS) {
            out_ids[count++] = task->file_id;
        }
    }
    pthread_mutex_unlock(&persist->lock);
    return count;
}

void persist_set_root_error(struct persist *persist, const struct alx_error *error)
{
    pthread_mutex_lock(&persist->lock);
    persist->root_error = *error;
    pthread_mutex_unlock(&persist->lock);
}

void persist_get_root_error(struct persist *persist, struct alx_error *out_error)
{
    pthread_mutex_lock(&persist->lock);
    *out_error = persist->root_error;
    pthread_mutex_unlock(&persist->lock);
}

bool persist_is_transient(enum alx_code code)
{
    return code == ALX_UNAVAILABLE || code == ALX_DEADLINE_EXCEEDED || code == ALX_ABORTED ||
           code == ALX_RESOURCE_EXHAUSTED || code == ALX_CANCELLED;
}

enum persist_trouble persist_get_trouble(struct persist *persist, uint64_t file_id,
                                         struct alx_error *out_error)
{
    enum persist_trouble trouble = PERSIST_QUEUED;

    alx_error_clear(out_error);
    pthread_mutex_lock(&persist->lock);
    const struct task *task = map_get(&persist->tasks, file_id);
    if (task != NULL && task->code != ALX_OK) {
        trouble = task->refusals >= REFUSALS ? PERSIST_REFUSED : PERSIST_DELAYED;
        (void)alx_fail(out_error, task->code, "%s",
                       task->reason == NULL ? alx_code_name((int)task->code) : task->reason);
    }
    if (task != NULL && task->running && now_ms(persist) >= task->began_ms + WRITING_MS) {
        trouble = PERSIST_WRITING;
    }
    pthread_mutex_unlock(&persist->lock);
    return trouble;
}

/* Return false for errors caused by an unavailable worker or UFS, or by a changed file. */
static bool is_refusal(enum alx_code code)
{
    return code != ALX_UNAVAILABLE && code != ALX_DEADLINE_EXCEEDED && code != ALX_ABORTED &&
           code != ALX_CANCELLED && code != ALX_NOT_FOUND && code != ALX_DATA_LOSS;
}

struct refused {
    uint64_t file_id;
    int64_t mount_id;
};

/* Collect at most REASONS_MAX refused tasks and return their number. */
static size_t list_refused(struct persist *persist, struct refused *out)
{
    struct map_slot slot;
    size_t cursor = 0, count = 0;

    pthread_mutex_lock(&persist->lock);
    for (unsigned seen = 0; seen < REASONS_MAX && map_next(&persist->tasks, &cursor, &slot);
         seen++) {
        const struct task *task = slot.value;

        if (task->code != ALX_OK && is_refusal(task->code)) {
            out[count++] = (struct refused){task->file_id, task->mount_id};
        }
    }
    pthread_mutex_unlock(&persist->lock);
    return count;
}

void persist_visit_refusals(struct persist *persist, persist_refusal_fn visit, void *context)
{
    struct refused *all = persist == NULL ? NULL : malloc(REASONS_MAX * sizeof(*all));
    size_t count = all == NULL ? 0 : list_refused(persist, all);
    const struct refused *reported = NULL;

    for (size_t i = 0; i < count; i++) {
        /* Check the namespace, because a task can outlast its file; see forget_gone(). */
        if ((reported != NULL && reported->mount_id == all[i].mount_id) ||
            !persist_may_be(persist->master, all[i].file_id, INODE_TO_BE_PERSISTED)) {
            continue;
        }
        pthread_mutex_lock(&persist->lock);
        const struct task *task = map_get(&persist->tasks, all[i].file_id);
        if (task != NULL && task->code != ALX_OK) {
            visit(context, task->mount_id,
                  task->reason != NULL ? task->reason : alx_code_name((int)task->code));
            reported = &all[i];
        }
        pthread_mutex_unlock(&persist->lock);
    }
    free(all);
}

void persist_stop(struct persist *persist)
{
    if (persist == NULL) {
        return;
    }
    pthread_mutex_lock(&persist->lock);
    bool again = persist->stopping;
    persist->stopping = true; /* no attempt starts after this */
    list_for_each (node, &persist->running) {
        persist_attempt_cancel(&container_of(node, struct run, link)->attempt);
    }
    pthread_cond_broadcast(&persist->changed);
    pthread_mutex_unlock(&persist->lock);
    if (again) {
        return;
    }
    (void)pthread_join(persist->thread, NULL);
    pthread_mutex_lock(&persist->lock);
    while (persist->running_count > 0) {
        (void)pthread_cond_wait(&persist->changed, &persist->lock);
    }
    pthread_mutex_unlock(&persist->lock);
}

void persist_free(struct persist *persist)
{
    struct map_slot slot;
    size_t cursor = 0;

    if (persist == NULL) {
        return;
    }
    persist_stop(persist);
    while (map_next(&persist->tasks, &cursor, &slot)) {
        free(((struct task *)slot.value)->reason);
        free(slot.value);
    }
    map_deinit(&persist->tasks);
    pthread_cond_destroy(&persist->changed);
    pthread_mutex_destroy(&persist->lock);
    free(persist);
}
