/* Job calls: JobService, and Alluxio 2.9's load calls. Read permission on a path allows loading it.
 * The functions of jobs.h block on the journal, so they run in a pool. */
#include <string.h>

#include "alluxd/jobs.pb-c.h"
#include "master/fs/fs_service.h"
#include "master/jobs/load_report.h"
#include "master/namespace/memory_read.h"
#include "master/services/job_service.h"
#include "master/services/services.h"

/* --- Submit --- */

static void submit_now(struct fs_call *call)
{
    struct fs_submission *submission = call->state;

    if (jobs_submit(call->master->jobs, &submission->plan, &submission->submitted, &call->err) !=
        ALX_OK) {
        fs_fail(call);
        return;
    }
    submission->answer(call);
}

/* After the sync, check that the caller may read the path and, for a move, remove it. */
static void submit_fresh(struct fs_call *call)
{
    const Alluxd__Jobs__Plan *plan = &((const struct fs_submission *)call->state)->plan;
    bool move = plan->kind_case == ALLUXD__JOBS__PLAN__KIND_COPY && plan->copy->move;
    struct namespace_lookup found;
    enum alx_code code;

    namespace_rdlock(call->master->ns);
    code = fs_lookup_for(call, call->path, PERMISSION_READ, &found);
    if (code == ALX_OK && move) {
        code = fs_check_parent_writable(call, &found.inode, call->path);
    }
    if (code == ALX_OK && move) {
        code = fs_check_writable_mount(call, &found.mount, call->path);
    }
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fs_fail(call);
        return;
    }
    fs_run_in(call, call->master->names, submit_now);
}

void fs_submit_plan(struct fs_call *call, const Alluxd__Jobs__Plan *plan, fs_step_fn answer)
{
    struct fs_submission *submission = arena_alloc(call->arena, sizeof(*submission));

    if (submission == NULL) {
        fs_fail_memory(call);
        return;
    }
    if (!fs_parse_path(call, plan->path, &call->path)) {
        return;
    }
    if (plan->kind_case == ALLUXD__JOBS__PLAN__KIND_COPY) {
        const char *target;

        if (!fs_parse_path(call, plan->copy->target, &target)) {
            return;
        }
        plan->copy->target = (char *)(uintptr_t)target;
    }
    submission->answer = answer;
    submission->plan = *plan;
    submission->plan.path = (char *)(uintptr_t)call->path; /* protobuf-c has no const fields */
    submission->plan.user = (char *)(uintptr_t)rpc_call_user(call->rpc);
    call->state = submission;
    fs_freshen(call, call->path, fs_freshness_of(call, SYNC_SELF, NULL, NULL), submit_fresh);
}

static void reply_submit(struct fs_call *call)
{
    const struct fs_submission *submission = call->state;
    Alluxd__Jobs__SubmitResponse reply = ALLUXD__JOBS__SUBMIT_RESPONSE__INIT;

    reply.id = submission->submitted.id;
    reply.is_new = submission->submitted.is_new;
    fs_reply(call, &reply.base);
}

static void submit_job(struct fs_call *call)
{
    const Alluxd__Jobs__SubmitRequest *request = call->request;

    fs_submit_plan(call, request->plan, reply_submit);
}

/* --- GetJobs --- */

/* Return true if the caller could find @path by listing directories. Blocks. */
static bool is_visible(const struct fs_call *call, const char *path)
{
    struct namespace *ns = call->master->ns;
    struct memory_read read = {0};
    struct namespace_lookup found;
    bool seen;

    do {
        memory_read_begin(&read, ns);
        namespace_lookup(ns, path, NULL, NULL, &found);
        seen = found.found;
        while (seen && found.inode.id != INODE_ROOT_ID) {
            seen =
                namespace_get(ns, found.inode.parent_id, &found.inode) &&
                permission_has(&call->caller, &found.inode, PERMISSION_READ | PERMISSION_EXECUTE);
        }
    } while (memory_read_retry(&read));
    return seen;
}

/* Redact the paths of another user's job. @visible_too: even those that the caller could list. */
static void hide_paths(const struct fs_call *call, Alluxd__Jobs__Job *job, bool visible_too)
{
    char *hidden = (char *)(uintptr_t)FS_JOB_HIDDEN; /* protobuf-c has no const fields */
    char *none = (char *)(uintptr_t) "";
    Alluxd__Jobs__Plan *plan = job->plan;

    if (fs_is_own_job(call, job)) {
        return;
    }
    if (visible_too || !is_visible(call, plan->path)) {
        plan->path = hidden;
    }
    if (plan->kind_case == ALLUXD__JOBS__PLAN__KIND_COPY &&
        (visible_too || !is_visible(call, plan->copy->target))) {
        plan->copy->target = hidden;
    }
    if (strchr(job->progress->reason, '/') != NULL) {
        job->progress->reason = none;
    }
    job->progress->cursor = none;
    job->progress->n_failures = 0;
}

void fs_hide_job_paths(const struct fs_call *call, Alluxd__Jobs__Job *job)
{
    hide_paths(call, job, true);
}

/* As jobs_get(), but a search by path finds another user's job only if the path is visible, so that
 * paths cannot be guessed. Returns false if the call has failed. */
static bool find_jobs(struct fs_call *call, const struct jobs_filter *filter,
                      Alluxd__Jobs__Job ***out_jobs, size_t *out_count)
{
    Alluxd__Jobs__Job **jobs;
    size_t count, found = 0;

    if (jobs_get(call->master->jobs, filter, call->arena, &jobs, &count, &call->err) != ALX_OK) {
        fs_fail(call);
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if (filter->path == NULL || fs_is_own_job(call, jobs[i]) ||
            is_visible(call, filter->path)) {
            jobs[found++] = jobs[i];
        }
    }
    *out_jobs = jobs;
    *out_count = found;
    return true;
}

static void get_jobs_now(struct fs_call *call)
{
    const Alluxd__Jobs__GetJobsRequest *request = call->request;
    Alluxd__Jobs__GetJobsResponse reply = ALLUXD__JOBS__GET_JOBS_RESPONSE__INIT;
    const struct jobs_filter filter = {.id = request->id, .path = call->path};

    if (!find_jobs(call, &filter, &reply.jobs, &reply.n_jobs)) {
        return;
    }
    for (size_t i = 0; i < reply.n_jobs; i++) {
        hide_paths(call, reply.jobs[i], false);
    }
    fs_reply(call, &reply.base);
}

static void get_jobs(struct fs_call *call)
{
    const Alluxd__Jobs__GetJobsRequest *request = call->request;

    if (request->path[0] == '\0' || fs_parse_path(call, request->path, &call->path)) {
        fs_run_in(call, call->master->names, get_jobs_now);
    }
}

/* --- Cancel --- */

Alluxd__Jobs__Job *fs_find_job(struct fs_call *call, const struct jobs_filter *filter)
{
    Alluxd__Jobs__Job **jobs;
    size_t count;

    if (!find_jobs(call, filter, &jobs, &count)) {
        return NULL;
    }
    if (count == 0) {
        (void)(filter->path != NULL
                   ? alx_fail(&call->err, ALX_NOT_FOUND, "there is no job for path %.400s",
                              filter->path)
                   : alx_fail(&call->err, ALX_NOT_FOUND, "there is no job %" PRId64, filter->id));
        fs_fail(call);
        return NULL;
    }
    return jobs_choose(jobs, count, rpc_call_user(call->rpc));
}

bool fs_stop_found_job(struct fs_call *call, const Alluxd__Jobs__Job *job, bool *out_stopped)
{
    if (!fs_is_own_job(call, job)) {
        (void)alx_fail(&call->err, ALX_PERMISSION_DENIED, "job %" PRId64 " is of user %s", job->id,
                       job->plan->user);
    } else if (jobs_cancel(call->master->jobs, job->id, out_stopped, &call->err) == ALX_OK) {
        return true;
    }
    fs_fail(call);
    return false;
}

static void cancel_now(struct fs_call *call)
{
    const Alluxd__Jobs__CancelRequest *request = call->request;
    Alluxd__Jobs__CancelResponse reply = ALLUXD__JOBS__CANCEL_RESPONSE__INIT;
    const Alluxd__Jobs__Job *job = fs_find_job(call, &(struct jobs_filter){.id = request->id});
    bool stopped;

    if (job != NULL && fs_stop_found_job(call, job, &stopped)) {
        reply.stopped = stopped;
        fs_reply(call, &reply.base);
    }
}

/* --- Alluxio's StopJob, GetJobProgress --- */

/* False: the call has failed. */
static bool parse_description(struct fs_call *call,
                              const Alluxio__Grpc__File__JobDescription *description)
{
    if (strcmp(description->type, "load") != 0) {
        (void)alx_fail(&call->err, ALX_INVALID_ARGUMENT,
                       "jobs of type \"%.100s\" are not available", description->type);
        fs_fail(call);
        return false;
    }
    return fs_parse_path(call, description->path, &call->path);
}

static struct jobs_filter load_at(const struct fs_call *call)
{
    return (struct jobs_filter){.path = call->path, .kind = ALLUXD__JOBS__PLAN__KIND_LOAD};
}

static void stop_now(struct fs_call *call)
{
    Alluxio__Grpc__File__StopJobPResponse reply = ALLUXIO__GRPC__FILE__STOP_JOB_PRESPONSE__INIT;
    const struct jobs_filter filter = load_at(call);
    Alluxd__Jobs__Job **jobs;
    bool stopped = false;
    size_t count;

    if (!find_jobs(call, &filter, &jobs, &count)) {
        return;
    }
    if (count == 0 ||
        fs_stop_found_job(call, jobs_choose(jobs, count, rpc_call_user(call->rpc)), &stopped)) {
        reply.has_jobstopped = true;
        reply.jobstopped = stopped;
        fs_reply(call, &reply.base);
    }
}

static void stop_job(struct fs_call *call)
{
    const Alluxio__Grpc__File__StopJobPRequest *request = call->request;

    if (parse_description(call, request->jobdescription)) {
        fs_run_in(call, call->master->names, stop_now);
    }
}

static void get_progress_now(struct fs_call *call)
{
    const Alluxio__Grpc__File__GetJobProgressPRequest *request = call->request;
    Alluxio__Grpc__File__GetJobProgressPResponse reply =
        ALLUXIO__GRPC__FILE__GET_JOB_PROGRESS_PRESPONSE__INIT;
    const struct jobs_filter filter = load_at(call);
    Alluxd__Jobs__Job *job = fs_find_job(call, &filter);
    struct load_report how = {0};

    if (job == NULL) {
        return;
    }
    fs_hide_job_paths(call, job);
    if (request->options != NULL) {
        how.json =
            request->options->has_format &&
            request->options->format == ALLUXIO__GRPC__FILE__JOB_PROGRESS_REPORT_FORMAT__JSON;
        how.verbose = request->options->verbose;
    }
    reply.progressreport = (char *)(uintptr_t)load_report(job, how, call->arena);
    if (reply.progressreport == NULL) {
        fs_fail_memory(call);
        return;
    }
    reply.has_format = true;
    reply.format = how.json ? ALLUXIO__GRPC__FILE__JOB_PROGRESS_REPORT_FORMAT__JSON
                            : ALLUXIO__GRPC__FILE__JOB_PROGRESS_REPORT_FORMAT__TEXT;
    fs_reply(call, &reply.base);
}

static void get_job_progress(struct fs_call *call)
{
    const Alluxio__Grpc__File__GetJobProgressPRequest *request = call->request;

    if (parse_description(call, request->jobdescription)) {
        fs_run_in(call, call->master->names, get_progress_now);
    }
}

#define JOBS(name, message, ...)                                                                   \
    "/alluxd.jobs.JobService/" name, RPC_CALLER_USER, FS_UNARY(alluxd__jobs__##message, __VA_ARGS__)

const struct rpc_method job_methods[] = {
    {FS_CLIENT_PATH("StopJob"), RPC_CALLER_USER, RPC_METHOD_LOWER_CASE,
     FS_UNARY(alluxio__grpc__file__stop_job_prequest, stop_job)},
    {FS_CLIENT_PATH("GetJobProgress"), RPC_CALLER_USER, RPC_METHOD_LOWER_CASE,
     FS_UNARY(alluxio__grpc__file__get_job_progress_prequest, get_job_progress)},
    {JOBS("Submit", submit_request, submit_job, .audited = "submitJob")},
    {JOBS("GetJobs", get_jobs_request, get_jobs)},
    {JOBS("Cancel", cancel_request, fs_run_blocking, .blocking = cancel_now)},
    {.path = NULL},
};
