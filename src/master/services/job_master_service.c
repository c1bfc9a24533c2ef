/* JobMasterClientService, which Alluxio's shell and clients call on alluxio.job.master.rpc.port. In
 * Alluxio a command such as distributedLoad has one job per file. Here it is a single job (jobs.h),
 * whose id is also the command's id. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "alluxio/job_master.pb-c.h"
#include "common/base/messages.h"
#include "common/rpc/server/java_job.h"
#include "master/fs/fs_service.h"
#include "master/jobs/load_walk.h"
#include "master/namespace/memory_read.h"
#include "master/services/job_service.h"
#include "master/services/services.h"

#define LISTED_MAX 10u   /* jobs per category in a summary, as clients expect */
#define PAGE_FILES 1000u /* files read per lock hold */

#define STATUS(name) ALLUXIO__GRPC__JOB__STATUS__##name

/* --- Jobs as Alluxio describes them --- */

static Alluxio__Grpc__Job__Status status_of(const Alluxd__Jobs__Job *job)
{
    switch (job->progress->state) {
    case ALLUXD__JOBS__STATE__STOPPED:
        return STATUS(CANCELED);
    case ALLUXD__JOBS__STATE__SUCCEEDED:
        return STATUS(COMPLETED);
    case ALLUXD__JOBS__STATE__FAILED:
        return STATUS(FAILED);
    case ALLUXD__JOBS__STATE__RUNNING:
    case ALLUXD__JOBS__STATE__VERIFYING:
    default:
        return STATUS(RUNNING);
    }
}

static bool is_copy(const Alluxd__Jobs__Job *job)
{
    return job->plan->kind_case == ALLUXD__JOBS__PLAN__KIND_COPY;
}

/* NULL: out of memory. */
static Alluxio__Grpc__Job__JobInfo *describe(struct fs_call *call, Alluxd__Jobs__Job *job)
{
    Alluxio__Grpc__Job__JobInfo *info =
        message_new(call->arena, &alluxio__grpc__job__job_info__descriptor);
    const Alluxd__Jobs__Progress *progress = job->progress;
    char **paths = arena_alloc(call->arena, sizeof(*paths));

    if (info == NULL || paths == NULL) {
        return NULL;
    }
    fs_hide_job_paths(call, job);
    paths[0] = job->plan->path;
    info->affectedpaths = paths;
    info->n_affectedpaths = 1;
    info->has_id = info->has_status = info->has_lastupdated = info->has_type = true;
    info->id = job->id;
    info->status = status_of(job);
    info->type = ALLUXIO__GRPC__JOB__JOB_TYPE__PLAN;
    info->lastupdated =
        progress->end_ms != 0 ? progress->end_ms : clock_wall_ms(call->master->clock);
    if (is_copy(job)) {
        info->name = (char *)(uintptr_t) "Migrate";
        info->description = arena_printf(
            call->arena, "MigrateConfig{source=%s, destination=%s, overwrite=%s}", job->plan->path,
            job->plan->copy->target, job->plan->copy->overwrite ? "true" : "false");
    } else {
        info->name = (char *)(uintptr_t) "Load";
        info->description =
            arena_printf(call->arena, "LoadConfig{FilePath=%s, Replication=%u}", job->plan->path,
                         job->plan->load->replication == 0 ? 1 : job->plan->load->replication);
    }
    if (progress->reason[0] != '\0') {
        info->errormessage = progress->reason;
    }
    return info->description == NULL ? NULL : info;
}

/* --- Submit, Run, submitJob --- */

static void submit_load(struct fs_call *call, const struct java_job *job, fs_step_fn answer)
{
    Alluxd__Jobs__Load *load = message_new(call->arena, &alluxd__jobs__load__descriptor);
    Alluxd__Jobs__Plan plan = ALLUXD__JOBS__PLAN__INIT;

    if (load == NULL) {
        fs_fail_memory(call);
        return;
    }
    plan.path = (char *)(uintptr_t)job->path;
    plan.kind_case = ALLUXD__JOBS__PLAN__KIND_LOAD;
    plan.load = load;
    load->bandwidth = job->bandwidth_bytes;
    load->verify = job->verify;
    load->partial_listing = job->partial_listing;
    load->replication = job->replication;
    load->hosts = job->hosts.texts;
    load->n_hosts = job->hosts.count;
    load->excluded_hosts = job->excluded_hosts.texts;
    load->n_excluded_hosts = job->excluded_hosts.count;
    load->localities = job->localities.texts;
    load->n_localities = job->localities.count;
    load->excluded_localities = job->excluded_localities.texts;
    load->n_excluded_localities = job->excluded_localities.count;
    fs_submit_plan(call, &plan, answer);
}

static void submit_copy(struct fs_call *call, const struct java_job *job, fs_step_fn answer)
{
    Alluxd__Jobs__Copy *copy = message_new(call->arena, &alluxd__jobs__copy__descriptor);
    Alluxd__Jobs__Plan plan = ALLUXD__JOBS__PLAN__INIT;

    if (copy == NULL) {
        fs_fail_memory(call);
        return;
    }
    plan.path = (char *)(uintptr_t)job->path;
    plan.kind_case = ALLUXD__JOBS__PLAN__KIND_COPY;
    plan.copy = copy;
    copy->target = (char *)(uintptr_t)job->target;
    copy->overwrite = job->overwrite;
    copy->persist = job->write_type == NULL || strcmp(job->write_type, "MUST_CACHE") != 0;
    fs_submit_plan(call, &plan, answer);
}

static void submit(struct fs_call *call, const ProtobufCBinaryData *body, fs_step_fn answer)
{
    struct java_job job;

    if (java_job_read((struct rpc_bytes){body->data, body->len}, call->arena, &job, &call->err) !=
        ALX_OK) {
        fs_fail(call);
        return;
    }
    (job.kind == JAVA_JOB_COPY ? submit_copy : submit_load)(call, &job, answer);
}

static void reply_submit(struct fs_call *call)
{
    const struct fs_submission *submission = call->state;
    Alluxio__Grpc__Job__SubmitResponse reply = ALLUXIO__GRPC__JOB__SUBMIT_RESPONSE__INIT;

    reply.has_jobcontrolid = true;
    reply.jobcontrolid = submission->submitted.id;
    fs_reply(call, &reply.base);
}

static void job_submit(struct fs_call *call)
{
    const Alluxio__Grpc__Job__SubmitRequest *request = call->request;

    submit(call, &request->cmdconfig, reply_submit);
}

static void reply_run(struct fs_call *call)
{
    const struct fs_submission *submission = call->state;
    Alluxio__Grpc__Job__RunPResponse reply = ALLUXIO__GRPC__JOB__RUN_PRESPONSE__INIT;

    reply.has_jobid = true;
    reply.jobid = submission->submitted.id;
    fs_reply(call, &reply.base);
}

static void job_run(struct fs_call *call)
{
    const Alluxio__Grpc__Job__RunPRequest *request = call->request;

    submit(call, &request->jobconfig, reply_run);
}

/* Without an id, the shell reports that the job was already running. */
static void reply_submit_java(struct fs_call *call)
{
    const struct fs_submission *submission = call->state;
    Alluxio__Grpc__File__SubmitJobPResponse reply = ALLUXIO__GRPC__FILE__SUBMIT_JOB_PRESPONSE__INIT;

    if (submission->submitted.is_new) {
        reply.jobid = arena_printf(call->arena, "%" PRId64, submission->submitted.id);
    }
    fs_reply(call, &reply.base);
}

static void submit_java_job(struct fs_call *call)
{
    const Alluxio__Grpc__File__SubmitJobPRequest *request = call->request;

    submit(call, &request->request_body, reply_submit_java);
}

/* --- Status --- */

/* Find a job by id. Blocks, so call it in a pool. Returns NULL if the call has failed. */
static Alluxd__Jobs__Job *find_job(struct fs_call *call, int64_t id)
{
    if (id <= 0) {
        (void)alx_fail(&call->err, ALX_NOT_FOUND, "there is no job %" PRId64, id);
        fs_fail(call);
        return NULL;
    }
    return fs_find_job(call, &(struct jobs_filter){.id = id});
}

/* Also serves GetJobStatusDetailed, since there are no tasks to report. */
static void get_status_now(struct fs_call *call)
{
    const Alluxio__Grpc__Job__GetJobStatusPRequest *request = call->request;
    Alluxio__Grpc__Job__GetJobStatusPResponse reply =
        ALLUXIO__GRPC__JOB__GET_JOB_STATUS_PRESPONSE__INIT;
    Alluxd__Jobs__Job *job = find_job(call, request->jobid);

    if (job == NULL) {
        return;
    }
    reply.jobinfo = describe(call, job);
    if (reply.jobinfo == NULL) {
        fs_fail_memory(call);
        return;
    }
    fs_reply(call, &reply.base);
}

static void get_command_status_now(struct fs_call *call)
{
    const Alluxio__Grpc__Job__GetCmdStatusRequest *request = call->request;
    Alluxio__Grpc__Job__GetCmdStatusResponse reply =
        ALLUXIO__GRPC__JOB__GET_CMD_STATUS_RESPONSE__INIT;
    const Alluxd__Jobs__Job *job = find_job(call, request->jobcontrolid);

    if (job != NULL) {
        reply.has_cmdstatus = true;
        reply.cmdstatus = status_of(job);
        fs_reply(call, &reply.base);
    }
}

static void cancel_now(struct fs_call *call)
{
    const Alluxio__Grpc__Job__CancelPRequest *request = call->request;
    const Alluxd__Jobs__Job *job = find_job(call, request->jobid);
    bool stopped;

    if (job != NULL && fs_stop_found_job(call, job, &stopped)) {
        fs_reply_empty(call);
    }
}

/* --- GetCmdStatusDetailed: the files of a command, one by one --- */

struct files {
    struct fs_call *call;
    const Alluxd__Jobs__Job *job;
    Alluxio__Grpc__Job__JobStatusBlock **blocks;
    size_t count;
    size_t count_max; /* failed plus finished files */
    unsigned page;    /* files visited in this lock hold */
    bool no_memory;
};

static bool add_file(struct files *files, const char *path, bool failed)
{
    struct arena *arena = files->call->arena;
    Alluxio__Grpc__Job__JobStatusBlock *block = MESSAGE_APPEND(
        arena, files->blocks, files->count, &alluxio__grpc__job__job_status_block__descriptor);
    char *own = arena_strdup(arena, path);

    if (block == NULL || own == NULL) {
        files->no_memory = true;
        return false;
    }
    block->has_jobid = block->has_jobstatus = true;
    block->jobid = files->job->id;
    block->jobstatus = failed ? STATUS(FAILED) : STATUS(COMPLETED);
    block->filepath = failed ? (char *)(uintptr_t) "" : own;
    block->filepathfailed = failed ? own : (char *)(uintptr_t) "";
    return true;
}

static bool has_failed(const Alluxd__Jobs__Progress *progress, const char *path)
{
    for (size_t i = 0; i < progress->n_failures; i++) {
        if (strcmp(progress->failures[i]->path, path) == 0) {
            return true;
        }
    }
    return false;
}

static bool visit_file(void *context, const struct inode_view *file, const char *path,
                       const struct mount_view *mount, const char *ufs_path)
{
    struct files *files = context;

    (void)mount, (void)ufs_path;
    if (files->page++ == PAGE_FILES || files->count == files->count_max) {
        return false;
    }
    return file->directory || !permission_has(&files->call->caller, file, PERMISSION_READ) ||
           (file->link && !is_copy(files->job)) || !file->completed ||
           has_failed(files->job->progress, path) || add_file(files, path, false);
}

/* Jobs process a tree in this walk's order, so the finished files are the first that did not
 * fail. */
static void add_done_files(struct files *files)
{
    struct namespace *ns = files->call->master->ns;
    struct load_walk *walk = arena_alloc(files->call->arena, sizeof(*walk)), place;
    enum load_walk_end end = LOAD_WALK_STOPPED;

    if (walk == NULL) {
        files->no_memory = true;
        return;
    }
    load_walk_init(walk, files->job->plan->path, "", &files->call->caller);
    while (end != LOAD_WALK_ENDED && !files->no_memory && files->count < files->count_max) {
        size_t before = files->count;
        struct memory_read read = {0};

        place = *walk;
        do {
            *walk = place;
            files->count = before;
            files->page = 0;
            memory_read_begin(&read, ns);
            end = load_walk_continue(walk, ns, visit_file, files);
        } while (memory_read_retry(&read));
        walk->listed = true; /* the job has loaded it already */
    }
}

static void get_command_now(struct fs_call *call)
{
    const Alluxio__Grpc__Job__GetCmdStatusDetailedRequest *request = call->request;
    Alluxio__Grpc__Job__GetCmdStatusDetailedResponse reply =
        ALLUXIO__GRPC__JOB__GET_CMD_STATUS_DETAILED_RESPONSE__INIT;
    Alluxio__Grpc__Job__CmdStatusBlock status = ALLUXIO__GRPC__JOB__CMD_STATUS_BLOCK__INIT;
    const Alluxd__Jobs__Job *job = find_job(call, request->jobcontrolid);
    struct files files = {.call = call, .job = job};

    if (job == NULL) {
        return;
    }
    if (fs_is_own_job(call, job)) {
        const Alluxd__Jobs__Progress *progress = job->progress;

        for (size_t i = 0; i < progress->n_failures; i++) {
            (void)add_file(&files, progress->failures[i]->path, true);
        }
        if (status_of(job) == STATUS(FAILED) && progress->n_failures == 0) {
            (void)add_file(&files, job->plan->path, true); /* it failed before the first file */
        }
        files.count_max = files.count + progress->files;
        if (status_of(job) != STATUS(RUNNING) && !(is_copy(job) && job->plan->copy->move)) {
            add_done_files(&files); /* not for moves, whose sources are gone */
        }
    }
    if (files.no_memory) {
        fs_fail_memory(call);
        return;
    }
    status.has_jobcontrolid = status.has_operationtype = true;
    status.jobcontrolid = job->id;
    status.operationtype = is_copy(job) ? ALLUXIO__GRPC__JOB__OPERATION_TYPE__DIST_CP
                                        : ALLUXIO__GRPC__JOB__OPERATION_TYPE__DIST_LOAD;
    status.jobstatusblock = files.blocks;
    status.n_jobstatusblock = files.count;
    reply.cmdstatusblock = &status;
    fs_reply(call, &reply.base);
}

/* --- Listing --- */

/* False: the call has failed. */
static bool get_all_jobs(struct fs_call *call, Alluxd__Jobs__Job ***out_jobs, size_t *out_count)
{
    const struct jobs_filter all = {0};

    if (jobs_get(call->master->jobs, &all, call->arena, out_jobs, out_count, &call->err) !=
        ALX_OK) {
        fs_fail(call);
        return false;
    }
    return true;
}

static bool matches_options(const Alluxio__Grpc__Job__ListAllPOptions *options,
                            const Alluxio__Grpc__Job__JobInfo *info)
{
    bool status = options == NULL || options->n_status == 0;

    for (size_t i = 0; !status && i < options->n_status; i++) {
        status = options->status[i] == info->status;
    }
    return status && (options == NULL || text_or_empty(options->name)[0] == '\0' ||
                      strcmp(options->name, info->name) == 0);
}

static void list_now(struct fs_call *call)
{
    const Alluxio__Grpc__Job__ListAllPRequest *request = call->request;
    Alluxio__Grpc__Job__ListAllPResponse reply = ALLUXIO__GRPC__JOB__LIST_ALL_PRESPONSE__INIT;
    bool ids_only = request->options != NULL && request->options->jobidonly;
    Alluxd__Jobs__Job **jobs;
    size_t count;

    if (!get_all_jobs(call, &jobs, &count)) {
        return;
    }
    reply.jobids = arena_alloc(call->arena, (count + 1) * sizeof(*reply.jobids));
    reply.jobinfos = arena_alloc(call->arena, (count + 1) * sizeof(*reply.jobinfos));
    if (reply.jobids == NULL || reply.jobinfos == NULL) {
        fs_fail_memory(call);
        return;
    }
    while (count-- > 0) { /* oldest first, as in Alluxio */
        Alluxio__Grpc__Job__JobInfo *info = describe(call, jobs[count]);

        if (info == NULL) {
            fs_fail_memory(call);
            return;
        }
        if (matches_options(request->options, info)) {
            reply.jobids[reply.n_jobids++] = info->id;
            reply.jobinfos[reply.n_jobinfos++] = info;
        }
    }
    reply.n_jobinfos = ids_only ? 0 : reply.n_jobinfos;
    fs_reply(call, &reply.base);
}

static int newest_first(const void *a, const void *b)
{
    const Alluxio__Grpc__Job__JobInfo *one = *(const Alluxio__Grpc__Job__JobInfo *const *)a;
    const Alluxio__Grpc__Job__JobInfo *other = *(const Alluxio__Grpc__Job__JobInfo *const *)b;

    return (one->lastupdated < other->lastupdated) - (one->lastupdated > other->lastupdated);
}

/* Copy the first LISTED_MAX of @infos that have @status (UNKNOWN: any). */
static size_t pick_jobs(Alluxio__Grpc__Job__JobInfo **infos, size_t count,
                        Alluxio__Grpc__Job__Status status, Alluxio__Grpc__Job__JobInfo **out)
{
    size_t picked = 0;

    for (size_t i = 0; i < count && picked < LISTED_MAX; i++) {
        if (status == STATUS(UNKNOWN) || infos[i]->status == status) {
            out[picked++] = infos[i];
        }
    }
    return picked;
}

static void summarise_now(struct fs_call *call)
{
    static const Alluxio__Grpc__Job__Status all[] = {
        STATUS(CREATED), STATUS(CANCELED), STATUS(FAILED), STATUS(RUNNING), STATUS(COMPLETED)};
    enum { ALL = sizeof(all) / sizeof(all[0]) };
    Alluxio__Grpc__Job__GetJobServiceSummaryPResponse reply =
        ALLUXIO__GRPC__JOB__GET_JOB_SERVICE_SUMMARY_PRESPONSE__INIT;
    Alluxio__Grpc__Job__JobServiceSummary summary = ALLUXIO__GRPC__JOB__JOB_SERVICE_SUMMARY__INIT;
    Alluxio__Grpc__Job__StatusSummary counts[ALL], *pointers[ALL];
    Alluxio__Grpc__Job__JobInfo **infos, *recent[LISTED_MAX], *failed[LISTED_MAX],
        *running[LISTED_MAX];
    Alluxd__Jobs__Job **jobs;
    size_t count;

    if (!get_all_jobs(call, &jobs, &count)) {
        return;
    }
    infos = arena_alloc(call->arena, (count + 1) * sizeof(*infos));
    for (size_t i = 0; infos != NULL && i < count; i++) {
        infos[i] = describe(call, jobs[i]);
        if (infos[i] == NULL) {
            infos = NULL;
        }
    }
    if (infos == NULL) {
        fs_fail_memory(call);
        return;
    }
    for (size_t s = 0; s < ALL; s++) {
        alluxio__grpc__job__status_summary__init(&counts[s]);
        counts[s].has_status = counts[s].has_count = true;
        counts[s].status = all[s];
        for (size_t i = 0; i < count; i++) {
            counts[s].count += infos[i]->status == all[s];
        }
        pointers[s] = &counts[s];
    }
    /* The list is newest first, and the oldest running job has run longest. */
    for (size_t i = count; i-- > 0 && summary.n_longestrunning < LISTED_MAX;) {
        if (infos[i]->status == STATUS(RUNNING)) {
            running[summary.n_longestrunning++] = infos[i];
        }
    }
    qsort(infos, count, sizeof(*infos), newest_first);
    summary.summaryperstatus = pointers;
    summary.n_summaryperstatus = ALL;
    summary.recentactivities = recent;
    summary.n_recentactivities = pick_jobs(infos, count, STATUS(UNKNOWN), recent);
    summary.recentfailures = failed;
    summary.n_recentfailures = pick_jobs(infos, count, STATUS(FAILED), failed);
    summary.longestrunning = running;
    reply.summary = &summary;
    fs_reply(call, &reply.base);
}

/* --- Workers --- */

static void job_get_workers(struct fs_call *call)
{
    const struct block_worker_filter live = {.live = true};
    Alluxio__Grpc__Job__GetAllWorkerHealthPResponse reply =
        ALLUXIO__GRPC__JOB__GET_ALL_WORKER_HEALTH_PRESPONSE__INIT;
    Alluxio__Grpc__Block__WorkerInfo **workers;
    size_t count;

    if (block_master_workers(call->master->blocks, &live, call->arena, &workers, &count,
                             &call->err) != ALX_OK) {
        fs_fail(call);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        const Alluxio__Grpc__Block__WorkerInfo *worker = workers[i];
        Alluxio__Grpc__Job__JobWorkerHealth *health =
            MESSAGE_APPEND(call->arena, reply.workerhealths, reply.n_workerhealths,
                           &alluxio__grpc__job__job_worker_health__descriptor);

        if (health == NULL) {
            fs_fail_memory(call);
            return;
        }
        health->has_workerid = health->has_lastupdated = true;
        health->workerid = worker->id;
        health->lastupdated =
            clock_wall_ms(call->master->clock) - (int64_t)worker->lastcontactsec * 1000;
        health->hostname = worker->address == NULL ? NULL : worker->address->host;
    }
    fs_reply(call, &reply.base);
}

#define JOB_MASTER(name, message, ...)                                                             \
    "/alluxio.grpc.job.JobMasterClientService/" name, RPC_CALLER_USER,                             \
        FS_UNARY(alluxio__grpc__job__##message, __VA_ARGS__)

const struct rpc_method job_master_methods[] = {
    {FS_CLIENT_PATH("submitJob"), RPC_CALLER_USER,
     FS_UNARY(alluxio__grpc__file__submit_job_prequest, submit_java_job, .audited = "submitJob")},
    {JOB_MASTER("Cancel", cancel_prequest, fs_run_blocking, .blocking = cancel_now)},
    {JOB_MASTER("GetJobStatus", get_job_status_prequest, fs_run_blocking,
                .blocking = get_status_now)},
    {JOB_MASTER("GetJobStatusDetailed", get_job_status_prequest, fs_run_blocking,
                .blocking = get_status_now)},
    {JOB_MASTER("GetJobServiceSummary", get_job_service_summary_prequest, fs_run_blocking,
                .blocking = summarise_now)},
    {JOB_MASTER("ListAll", list_all_prequest, fs_run_blocking, .blocking = list_now)},
    {JOB_MASTER("Run", run_prequest, job_run, .audited = "submitJob")},
    {JOB_MASTER("GetAllWorkerHealth", get_all_worker_health_prequest, job_get_workers)},
    {JOB_MASTER("Submit", submit_request, job_submit, .audited = "submitJob")},
    {JOB_MASTER("GetCmdStatus", get_cmd_status_request, fs_run_blocking,
                .blocking = get_command_status_now)},
    {JOB_MASTER("GetCmdStatusDetailed", get_cmd_status_detailed_request, fs_run_blocking,
                .blocking = get_command_now)},
    {.path = NULL},
};
