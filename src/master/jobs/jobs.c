/* Jobs are stored in the namespace's shared keys, in the space "job". The key is the job ID. The
 * value is one digit for the state, followed by the packed message in hex. The scheduler thread
 * scans them every second, starts a thread for each active job that is not running, and removes
 * expired jobs. Submitting a job and taking over another leader's jobs therefore work the same
 * way. */
#include "master/jobs/jobs.h"

#include <inttypes.h>
#include <openssl/crypto.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/cond.h"
#include "common/base/log.h"
#include "common/base/messages.h"
#include "common/metrics/metrics.h"
#include "master/jobs/job.h"
#include "master/jobs/kinds.h"
#include "master/parts.h"

#define SPACE "job"
#define KEY_BYTES 21u
#define VALUE_BYTES_MAX 65000u /* size limit of a shared key's value */
#define SCAN_MS 1000u
#define SAVE_MS 3000u
#define PLAN_BYTES_MAX 24000u /* leaves space for the progress */
#define LISTED_MAX (JOBS_ACTIVE_MAX + 2 * JOBS_KEPT_MAX)

struct jobs {
    struct master *master;
    pthread_t scheduler;
    pthread_mutex_t writes; /* serializes journal writes of jobs; taken before @lock */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* Under the lock. */
    struct list_node running; /* of struct job */
    unsigned running_count;
    bool kicked, stopping;
    int64_t last_id; /* under @writes */
    struct metric *rate;
};

/* --- Messages --- */

static bool is_active(Alluxd__Jobs__State state)
{
    return state == ALLUXD__JOBS__STATE__RUNNING || state == ALLUXD__JOBS__STATE__VERIFYING;
}

/* Decode a stored job into @arena, or onto the heap if that is NULL. Return NULL if out of memory
 * or malformed. */
static Alluxd__Jobs__Job *decode(const char *value, struct arena *arena)
{
    size_t bytes = strlen(value) / 2; /* without the state digit */
    uint8_t *packed = malloc(bytes + 1);
    Alluxd__Jobs__Job *job = NULL;

    if (packed != NULL && bytes > 0 &&
        OPENSSL_hexstr2buf_ex(packed, bytes, NULL, value + 1, '\0')) {
        job =
            alluxd__jobs__job__unpack(arena == NULL ? NULL : arena_protobuf(arena), bytes, packed);
    }
    free(packed);
    return job;
}

/* Encode a job, dropping the last failures if it is too large. The caller frees the result. Return
 * NULL if out of memory or still too large. */
static char *encode(const Alluxd__Jobs__Job *job)
{
    Alluxd__Jobs__Job copy = *job;
    Alluxd__Jobs__Progress progress = *job->progress;
    uint8_t *packed;
    char *value;
    size_t bytes;

    copy.progress = &progress;
    while ((bytes = alluxd__jobs__job__get_packed_size(&copy)) > VALUE_BYTES_MAX / 2) {
        if (progress.n_failures == 0) {
            return NULL;
        }
        progress.n_failures /= 2;
    }
    packed = malloc(bytes + 1);
    value = malloc(2 * bytes + 2);
    if (packed != NULL && value != NULL) {
        static const char digits[] = "0123456789abcdef";

        (void)alluxd__jobs__job__pack(&copy, packed);
        value[0] = (char)('0' + (int)progress.state);
        for (size_t i = 0; i < bytes; i++) {
            value[1 + 2 * i] = digits[packed[i] >> 4];
            value[2 + 2 * i] = digits[packed[i] & 15];
        }
        value[1 + 2 * bytes] = '\0';
    } else {
        free(value);
        value = NULL;
    }
    free(packed);
    return value;
}

/* --- The journal --- */

/* Write a job's key, or remove it if @value is NULL. Blocks on the journal. */
static enum alx_code write_key(struct master *master, int64_t id, const char *value,
                               struct alx_error *err)
{
    char name[KEY_BYTES];

    (void)snprintf(name, sizeof(name), "%020" PRId64, id);
    return master_set_key(master, SPACE, name, value, err);
}

static enum alx_code write_job(struct jobs *jobs, const Alluxd__Jobs__Job *job,
                               struct alx_error *err)
{
    char *value = encode(job);
    enum alx_code code = value == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                                                  "job %" PRId64 " is too large", job->id)
                                       : write_key(jobs->master, job->id, value, err);

    free(value);
    return code;
}

/* Return the journaled state of a job, or NULL if it is missing or cannot be decoded. */
static Alluxd__Jobs__Job *read_job(struct jobs *jobs, int64_t id)
{
    char name[KEY_BYTES];
    const char *value;
    Alluxd__Jobs__Job *job;

    (void)snprintf(name, sizeof(name), "%020" PRId64, id);
    namespace_rdlock(jobs->master->ns);
    value = namespace_key(jobs->master->ns, SPACE, name);
    job = value == NULL ? NULL : decode(value, NULL);
    namespace_rdunlock(jobs->master->ns);
    return job;
}

/* --- Running --- */

/* Return the running job @id, or NULL. The caller holds jobs->lock. */
static struct job *find_running(struct jobs *jobs, int64_t id)
{
    list_for_each (node, &jobs->running) {
        struct job *job = container_of(node, struct job, link);

        if (job->message->id == id) {
            return job;
        }
    }
    return NULL;
}

/* Update the run time. The caller holds the job's lock. */
static void update_run_time(struct job *job)
{
    job->message->progress->run_ms =
        job->ran_ms + clock_elapsed(clock_mono_ms(job->master->clock), job->began_ms);
}

/* Journal the job. Fail with CANCELLED if its end is already journaled or another master leads. */
static enum alx_code save_job(struct job *job, struct alx_error *err)
{
    enum alx_code code;
    char *value = NULL;

    pthread_mutex_lock(&job->jobs->writes);
    pthread_mutex_lock(&job->lock);
    update_run_time(job);
    if (job->stopping) {
        code = alx_fail(err, ALX_CANCELLED, "the job is stopping");
    } else if ((value = encode(job->message)) == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory, or the job is too large");
    }
    pthread_mutex_unlock(&job->lock);
    if (value != NULL) {
        code = write_key(job->master, job->message->id, value, err);
    }
    pthread_mutex_unlock(&job->jobs->writes);
    free(value);
    return code;
}

static void save_if_due(struct job *job)
{
    uint64_t now_ms = clock_mono_ms(job->master->clock);
    struct alx_error err;

    if (job->milestone || now_ms >= job->saved_ms + SAVE_MS) {
        job->saved_ms = now_ms;
        job->milestone = false;
        if (save_job(job, &err) != ALX_OK &&
            err.code != ALX_CANCELLED) { /* retried at the next save */
            LOG_INFO("event=job_not_saved job=%" PRId64 " reason=\"%s\"", job->message->id,
                     log_text(err.message));
        }
    }
}

static void job_free(struct job *job)
{
    alluxd__jobs__job__free_unpacked(job->message, NULL);
    pthread_cond_destroy(&job->changed);
    pthread_mutex_destroy(&job->lock);
    free(job);
}

/* Journal the end of a job that finished by itself. If that fails, the scheduler restarts the job
 * from its last saved state. */
static void finish_job(struct job *job)
{
    const Alluxd__Jobs__Progress *progress = job->message->progress;
    bool succeeded = progress->state == ALLUXD__JOBS__STATE__SUCCEEDED;
    struct alx_error err;

    pthread_mutex_lock(&job->lock);
    job->message->progress->end_ms = clock_wall_ms(job->master->clock);
    pthread_mutex_unlock(&job->lock);
    if (save_job(job, &err) != ALX_OK) {
        if (err.code != ALX_CANCELLED) {
            LOG_WARN("event=job_end_not_saved job=%" PRId64 " reason=\"%s\" action=restart_job",
                     job->message->id, log_text(err.message));
        }
        return;
    }
    metric_add(succeeded ? metric_counter(job_kind_of(job->message->plan)->succeeded, "")
                         : metric_counter(job_kind_of(job->message->plan)->failed, ""),
               1);
    pthread_mutex_lock(&job->lock); /* a listing updates the run time */
    LOG_INFO("event=job_ended job=%" PRId64 " path=%s state=%s files=%" PRIu64 " bytes=%" PRIu64
             " failed=%" PRIu64 " ms=%" PRIu64 " reason=\"%s\"",
             job->message->id, log_text(job->message->plan->path),
             succeeded ? "SUCCEEDED" : "FAILED", progress->files, progress->bytes,
             progress->files_failed, progress->run_ms, log_text(text_or_empty(progress->reason)));
    pthread_mutex_unlock(&job->lock);
}

static void *run_job(void *context)
{
    struct job *job = context;
    struct jobs *jobs = job->jobs;
    struct alx_error err;

    (void)pthread_setname_np(pthread_self(), "job");
    job_kind_of(job->message->plan)->run(job, save_if_due);
    if (!is_active(job->message->progress->state)) {
        finish_job(job);
    } else if (job->message->progress->rests_until_ms != 0) {
        (void)save_job(job, &err); /* on failure it resumes sooner, from an older cursor */
    }
    pthread_mutex_lock(&jobs->lock);
    list_remove(&job->link);
    pthread_mutex_unlock(&jobs->lock);
    job_free(job);
    /* Touch nothing after this section: jobs_free() frees everything once the count is 0. */
    pthread_mutex_lock(&jobs->lock);
    ALX_ASSERT(jobs->running_count > 0);
    jobs->running_count--;
    jobs->kicked = true; /* a job may be waiting for the slot */
    pthread_cond_broadcast(&jobs->changed);
    pthread_mutex_unlock(&jobs->lock);
    return NULL;
}

/* Start a job's thread. Takes ownership of @message. */
static void start_job(struct jobs *jobs, Alluxd__Jobs__Job *message)
{
    struct job *job = calloc(1, sizeof(*job));
    pthread_t thread;
    bool started;

    if (job == NULL) { /* the next scan retries */
        alluxd__jobs__job__free_unpacked(message, NULL);
        return;
    }
    job->master = jobs->master;
    job->jobs = jobs;
    job->message = message;
    job->saved_ms = job->began_ms = clock_mono_ms(jobs->master->clock);
    job->ran_ms = message->progress->run_ms;
    pthread_mutex_init(&job->lock, NULL);
    pthread_cond_init(&job->changed, NULL);
    pthread_mutex_lock(&jobs->lock);
    started = !jobs->stopping && pthread_create(&thread, NULL, run_job, job) == 0;
    if (started) {
        (void)pthread_detach(thread);
        list_push_back(&jobs->running, &job->link);
        jobs->running_count++;
        pthread_mutex_lock(&job->lock);
        job->running = jobs->running_count;
        pthread_mutex_unlock(&job->lock);
    }
    pthread_mutex_unlock(&jobs->lock);
    if (!started) {
        job_free(job);
    }
}

/* --- The scheduler --- */

static void measure_rate(struct jobs *jobs)
{
    uint64_t rate = 0;

    pthread_mutex_lock(&jobs->lock);
    list_for_each (node, &jobs->running) {
        struct job *job = container_of(node, struct job, link);

        pthread_mutex_lock(&job->lock);
        update_run_time(job);
        job->running = jobs->running_count;
        rate += job->message->progress->bytes * 1000 / (job->message->progress->run_ms + 1);
        pthread_mutex_unlock(&job->lock);
    }
    pthread_mutex_unlock(&jobs->lock);
    metric_set(jobs->rate, (int64_t)rate);
}

struct scan {
    size_t count, ended;
    struct {
        int64_t id;
        bool active;
    } found[LISTED_MAX];
};

/* Return the submission time encoded in a job ID. */
static int64_t id_ms(int64_t id)
{
    return id / 1000;
}

static void scan_key(void *context, const char *space, const char *key, const char *value)
{
    struct scan *scan = context;

    if (strcmp(space, SPACE) == 0 && scan->count < sizeof(scan->found) / sizeof(scan->found[0])) {
        scan->found[scan->count].id = strtoll(key, NULL, 10);
        scan->found[scan->count].active = is_active((Alluxd__Jobs__State)(value[0] - '0'));
        scan->ended += !scan->found[scan->count].active;
        scan->count++;
    }
}

static bool may_start(struct jobs *jobs, int64_t id)
{
    pthread_mutex_lock(&jobs->lock);
    bool may = jobs->running_count < JOBS_RUNNING_MAX && find_running(jobs, id) == NULL;
    pthread_mutex_unlock(&jobs->lock);
    return may;
}

/* Return true if the job is suspended while its UFS is unavailable. A time too far ahead is
 * ignored, since the leaders' clocks may differ. */
static bool is_suspended(const struct jobs *jobs, const Alluxd__Jobs__Progress *progress)
{
    int64_t left_ms = progress->rests_until_ms - clock_wall_ms(jobs->master->clock);

    return left_ms > 0 && left_ms <= JOB_SUSPEND_MAX_MS;
}

static void start_saved(struct jobs *jobs, int64_t id)
{
    Alluxd__Jobs__Job *message = read_job(jobs, id);

    /* The job may have ended since the scan, or its kind may be from a newer release. */
    if (message != NULL && is_active(message->progress->state) &&
        job_kind_of(message->plan) != NULL && !is_suspended(jobs, message->progress)) {
        start_job(jobs, message);
    } else {
        alluxd__jobs__job__free_unpacked(message, NULL);
    }
}

/* Return true if the job ended before @kept_ms. */
static bool has_expired(struct jobs *jobs, int64_t id, int64_t kept_ms)
{
    Alluxd__Jobs__Job *message;
    bool expired;

    if (id_ms(id) >= kept_ms) { /* not even submitted by then */
        return false;
    }
    message = read_job(jobs, id);
    expired = message != NULL && message->progress->end_ms < kept_ms;
    alluxd__jobs__job__free_unpacked(message, NULL); /* NULL is a no-op */
    return expired;
}

static void schedule_jobs(struct jobs *jobs, struct scan *scan)
{
    int64_t kept_ms = clock_wall_ms(jobs->master->clock) -
                      conf_ms(jobs->master->conf, CONF_ALLUXIO_JOB_RETENTION_TIME);
    struct alx_error err;

    scan->count = scan->ended = 0;
    namespace_rdlock(jobs->master->ns);
    namespace_keys(jobs->master->ns, SPACE, scan_key, scan);
    namespace_rdunlock(jobs->master->ns);
    for (size_t i = 0; i < scan->count; i++) {
        int64_t id = scan->found[i].id;

        if (scan->found[i].active) {
            pthread_mutex_lock(&jobs->writes); /* excludes a concurrent cancel */
            if (may_start(jobs, id)) {
                start_saved(jobs, id);
            }
            pthread_mutex_unlock(&jobs->writes);
        } else if (scan->ended > JOBS_KEPT_MAX || has_expired(jobs, id, kept_ms)) {
            scan->ended--;
            pthread_mutex_lock(&jobs->writes);
            (void)write_key(jobs->master, id, NULL, &err); /* the next scan retries */
            pthread_mutex_unlock(&jobs->writes);
        }
    }
}

static void stop_all(struct jobs *jobs)
{
    pthread_mutex_lock(&jobs->lock);
    list_for_each (node, &jobs->running) {
        struct job *job = container_of(node, struct job, link);

        pthread_mutex_lock(&job->lock);
        job->stopping = job->has_work = true;
        pthread_cond_broadcast(&job->changed);
        pthread_mutex_unlock(&job->lock);
    }
    pthread_mutex_unlock(&jobs->lock);
}

static void *run_scheduler(void *context)
{
    struct jobs *jobs = context;
    struct scan *scan = malloc(sizeof(*scan));
    bool stopping = scan == NULL;

    (void)pthread_setname_np(pthread_self(), "jobs");
    while (!stopping) {
        uint64_t end_ns = cond_deadline_ns(SCAN_MS);

        if (journal_phase(jobs->master->journal) == JOURNAL_LEADER) {
            schedule_jobs(jobs, scan);
        } else {
            stop_all(jobs);
        }
        measure_rate(jobs);
        pthread_mutex_lock(&jobs->lock);
        while (!jobs->kicked && !jobs->stopping &&
               cond_wait_until(&jobs->changed, &jobs->lock, end_ns)) {
        }
        jobs->kicked = false;
        stopping = jobs->stopping;
        pthread_mutex_unlock(&jobs->lock);
    }
    free(scan);
    return NULL;
}

/* --- Public functions --- */

/* State for collecting the matching jobs in @arena. */
struct collecting {
    const struct jobs_filter *filter;
    struct arena *arena;
    Alluxd__Jobs__Job **found;
    size_t count;
};

static void collect(void *context, const char *space, const char *key, const char *value)
{
    struct collecting *all = context;
    const struct jobs_filter *filter = all->filter;
    Alluxd__Jobs__Job *job;

    if (strcmp(space, SPACE) != 0 || all->count == LISTED_MAX ||
        (filter->id != 0 && filter->id != strtoll(key, NULL, 10))) {
        return;
    }
    job = decode(value, all->arena);
    if (job != NULL && (filter->path == NULL || strcmp(filter->path, job->plan->path) == 0) &&
        (filter->kind == 0 || filter->kind == (int)job->plan->kind_case)) {
        all->found[all->count++] = job;
    }
}

/* Replace *message with the live state if the job is running. The journaled state is seconds
 * old. */
static void refresh_job(struct jobs *jobs, struct arena *arena, Alluxd__Jobs__Job **message)
{
    uint8_t *packed = NULL;
    size_t bytes = 0;
    struct job *job;

    pthread_mutex_lock(&jobs->lock);
    job = find_running(jobs, (*message)->id);
    if (job != NULL) {
        pthread_mutex_lock(&job->lock);
        if (!job->cancelled) {
            update_run_time(job);
            bytes = alluxd__jobs__job__get_packed_size(job->message);
            packed = arena_alloc(arena, bytes + 1);
        }
        if (packed != NULL) {
            (void)alluxd__jobs__job__pack(job->message, packed);
        }
        pthread_mutex_unlock(&job->lock);
    }
    pthread_mutex_unlock(&jobs->lock);
    if (packed != NULL) {
        Alluxd__Jobs__Job *fresh = alluxd__jobs__job__unpack(arena_protobuf(arena), bytes, packed);

        *message = fresh == NULL ? *message : fresh;
    }
}

enum alx_code jobs_get(struct jobs *jobs, const struct jobs_filter *filter, struct arena *arena,
                       Alluxd__Jobs__Job ***out_jobs, size_t *out_count, struct alx_error *err)
{
    struct collecting all = {.filter = filter, .arena = arena};

    all.found = arena_alloc(arena, LISTED_MAX * sizeof(*all.found));
    if (all.found == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    namespace_rdlock(jobs->master->ns);
    namespace_keys(jobs->master->ns, SPACE, collect, &all);
    namespace_rdunlock(jobs->master->ns);
    for (size_t i = 0; i < all.count / 2; i++) { /* newest first */
        Alluxd__Jobs__Job *job = all.found[i];

        all.found[i] = all.found[all.count - 1 - i];
        all.found[all.count - 1 - i] = job;
    }
    for (size_t i = 0; i < all.count; i++) {
        refresh_job(jobs, arena, &all.found[i]);
    }
    *out_jobs = all.found;
    *out_count = all.count;
    return ALX_OK;
}

Alluxd__Jobs__Job *jobs_choose(Alluxd__Jobs__Job *const *jobs, size_t count, const char *user)
{
    Alluxd__Jobs__Job *best = NULL;
    unsigned best_rank = 0;

    for (size_t i = 0; i < count; i++) {
        unsigned rank = (strcmp(jobs[i]->plan->user, user) == 0 ? 3u : 1u) +
                        (is_active(jobs[i]->progress->state) ? 1u : 0u);

        if (rank > best_rank) {
            best = jobs[i];
            best_rank = rank;
        }
    }
    return best;
}

/* Apply the new options to the journaled job and, if it is running, to the live one. The caller
 * holds @writes. */
static enum alx_code update_job(struct jobs *jobs, Alluxd__Jobs__Job *message,
                                const Alluxd__Jobs__Plan *plan, struct alx_error *err)
{
    const struct job_kind *kind = job_kind_of(plan);
    struct job *job;

    kind->update(message->plan, plan);
    if (write_job(jobs, message, err) != ALX_OK) {
        return err->code;
    }
    pthread_mutex_lock(&jobs->lock);
    job = find_running(jobs, message->id);
    if (job != NULL) {
        pthread_mutex_lock(&job->lock);
        kind->update(job->message->plan, plan);
        pthread_mutex_unlock(&job->lock);
    }
    pthread_mutex_unlock(&jobs->lock);
    return ALX_OK;
}

static enum alx_code add_job(struct jobs *jobs, const Alluxd__Jobs__Plan *plan, int64_t *out_id,
                             struct alx_error *err)
{
    Alluxd__Jobs__Job job = ALLUXD__JOBS__JOB__INIT;
    Alluxd__Jobs__Progress progress = ALLUXD__JOBS__PROGRESS__INIT;
    int64_t now_ms = clock_wall_ms(jobs->master->clock);

    jobs->last_id = now_ms * 1000 > jobs->last_id ? now_ms * 1000 : jobs->last_id + 1;
    job.id = jobs->last_id;
    job.plan = (Alluxd__Jobs__Plan *)(uintptr_t)plan; /* protobuf-c fields are not const */
    job.progress = &progress;
    progress.start_ms = now_ms;
    *out_id = job.id;
    return write_job(jobs, &job, err);
}

static void count_active(void *context, const char *space, const char *key, const char *value)
{
    unsigned *count = context;

    (void)key;
    *count += strcmp(space, SPACE) == 0 && is_active((Alluxd__Jobs__State)(value[0] - '0'));
}

static enum alx_code check_count(struct jobs *jobs, struct alx_error *err)
{
    unsigned count = 0;

    namespace_rdlock(jobs->master->ns);
    namespace_keys(jobs->master->ns, SPACE, count_active, &count);
    namespace_rdunlock(jobs->master->ns);
    return count < JOBS_ACTIVE_MAX ? ALX_OK
                                   : alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                                              "%u jobs are running or queued, which is the limit: "
                                              "retry when some have ended",
                                              count);
}

/* Add a job, or update the same user's equivalent job. Another user's job is never reused, since it
 * has different permissions and lifetime. The caller holds @writes. */
static enum alx_code submit_job(struct jobs *jobs, const Alluxd__Jobs__Plan *plan,
                                struct arena *arena, struct jobs_submitted *out,
                                struct alx_error *err)
{
    const struct jobs_filter same = {.path = plan->path, .kind = (int)plan->kind_case};
    Alluxd__Jobs__Job **found;
    size_t count;

    if (jobs_get(jobs, &same, arena, &found, &count, err) != ALX_OK) {
        return err->code;
    }
    for (size_t i = 0; i < count; i++) {
        if (is_active(found[i]->progress->state) && strcmp(found[i]->plan->user, plan->user) == 0 &&
            job_kind_of(plan)->is_same(found[i]->plan, plan)) {
            *out = (struct jobs_submitted){.id = found[i]->id};
            return update_job(jobs, found[i], plan, err);
        }
    }
    if (check_count(jobs, err) != ALX_OK) {
        return err->code;
    }
    out->is_new = true;
    return add_job(jobs, plan, &out->id, err);
}

#define LIST_BYTES (256u << 20)

enum alx_code jobs_submit(struct jobs *jobs, const Alluxd__Jobs__Plan *plan,
                          struct jobs_submitted *out, struct alx_error *err)
{
    const struct job_kind *kind = job_kind_of(plan);
    struct arena *arena;
    enum alx_code code;

    if (kind == NULL) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "unknown kind of job");
    }
    code = kind->check(plan, err);
    if (code != ALX_OK) {
        return code;
    }
    if (alluxd__jobs__plan__get_packed_size(plan) > PLAN_BYTES_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "the job's path and options are longer than %u bytes: name fewer workers",
                        PLAN_BYTES_MAX);
    }
    arena = arena_new(LIST_BYTES);
    if (arena == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    pthread_mutex_lock(&jobs->writes);
    code = submit_job(jobs, plan, arena, out, err);
    pthread_mutex_unlock(&jobs->writes);
    arena_free(arena);
    pthread_mutex_lock(&jobs->lock);
    jobs->kicked = true;
    pthread_cond_broadcast(&jobs->changed);
    pthread_mutex_unlock(&jobs->lock);
    return code;
}

/* The caller holds @writes. */
static enum alx_code cancel_job(struct jobs *jobs, Alluxd__Jobs__Job *message,
                                struct alx_error *err)
{
    struct job *job;

    message->progress->state = ALLUXD__JOBS__STATE__STOPPED;
    message->progress->end_ms = clock_wall_ms(jobs->master->clock);
    if (write_job(jobs, message, err) != ALX_OK) {
        return err->code;
    }
    pthread_mutex_lock(&jobs->lock);
    job = find_running(jobs, message->id);
    if (job != NULL) {
        pthread_mutex_lock(&job->lock);
        job->cancelled = job->stopping = job->has_work = true;
        pthread_cond_broadcast(&job->changed);
        pthread_mutex_unlock(&job->lock);
    }
    pthread_mutex_unlock(&jobs->lock);
    return ALX_OK;
}

enum alx_code jobs_cancel(struct jobs *jobs, int64_t id, bool *out_stopped, struct alx_error *err)
{
    const struct jobs_filter this = {.id = id};
    struct arena *arena = arena_new(LIST_BYTES);
    Alluxd__Jobs__Job **found;
    enum alx_code code;
    size_t count = 0;

    if (arena == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    pthread_mutex_lock(&jobs->writes);
    code = jobs_get(jobs, &this, arena, &found, &count, err);
    if (code == ALX_OK && count == 0) {
        code = alx_fail(err, ALX_NOT_FOUND, "there is no job %" PRId64, id);
    }
    if (code == ALX_OK) {
        *out_stopped = is_active(found[0]->progress->state);
        code = *out_stopped ? cancel_job(jobs, found[0], err) : ALX_OK;
    }
    pthread_mutex_unlock(&jobs->writes);
    arena_free(arena);
    return code;
}

/* --- Lifecycle --- */

enum alx_code jobs_new(struct master *master, struct jobs **out_jobs, struct alx_error *err)
{
    struct jobs *jobs = calloc(1, sizeof(*jobs));
    int error;

    if (jobs == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    jobs->master = master;
    list_init(&jobs->running);
    jobs->rate =
        metric_gauge("Master.JobLoadRate", "Current load rate of jobs, in bytes per second");
    for (const struct job_kind *kind = job_kinds; kind->run != NULL; kind++) {
        (void)metric_counter(kind->succeeded, "Jobs of this kind that succeeded");
        (void)metric_counter(kind->failed, "Jobs of this kind that failed");
    }
    pthread_mutex_init(&jobs->writes, NULL);
    pthread_mutex_init(&jobs->lock, NULL);
    pthread_cond_init(&jobs->changed, NULL);
    error = pthread_create(&jobs->scheduler, NULL, run_scheduler, jobs);
    if (error != 0) {
        free(jobs);
        return alx_from_errno(err, error, "starting the job scheduler thread");
    }
    *out_jobs = jobs;
    return ALX_OK;
}

void jobs_stop(struct jobs *jobs)
{
    if (jobs != NULL) {
        pthread_mutex_lock(&jobs->lock);
        jobs->stopping = true;
        pthread_cond_broadcast(&jobs->changed);
        pthread_mutex_unlock(&jobs->lock);
        stop_all(jobs);
    }
}

void jobs_free(struct jobs *jobs)
{
    if (jobs == NULL) {
        return;
    }
    jobs_stop(jobs);
    (void)pthread_join(jobs->scheduler, NULL);
    pthread_mutex_lock(&jobs->lock);
    while (jobs->running_count > 0) {
        pthread_cond_wait(&jobs->changed, &jobs->lock);
    }
    pthread_mutex_unlock(&jobs->lock);
    pthread_cond_destroy(&jobs->changed);
    pthread_mutex_destroy(&jobs->lock);
    pthread_mutex_destroy(&jobs->writes);
    free(jobs);
}
