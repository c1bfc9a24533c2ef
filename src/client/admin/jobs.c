/* Submitting and querying jobs. */
#include "client/admin/admin.h"

#include <stdlib.h>
#include <string.h>

#include "alluxd/jobs.pb-c.h"
#include "client/meta/fs_internal.h"
#include "common/base/arena.h"
#include "common/base/list.h"
#include "common/base/path.h"

#define SERVICE "/alluxd.jobs.JobService/"

/* Count a NULL-terminated list, and cast away const for protobuf-c. */
static char **list_of(const char *const *names, size_t *out_count)
{
    *out_count = 0;
    while (names != NULL && names[*out_count] != NULL) {
        ++*out_count;
    }
    return (char **)(uintptr_t)names;
}

enum alx_code alx_job_load(struct alx_fs *fs, const char *path,
                           const struct alx_load_options *wanted, int64_t *out_id, bool *out_new,
                           struct alx_error *err)
{
    Alluxd__Jobs__SubmitRequest request = ALLUXD__JOBS__SUBMIT_REQUEST__INIT;
    Alluxd__Jobs__Plan plan = ALLUXD__JOBS__PLAN__INIT;
    Alluxd__Jobs__Load load = ALLUXD__JOBS__LOAD__INIT;
    char normal[PATH_BUFFER_BYTES];
    struct arena *arena = NULL;
    const Alluxd__Jobs__SubmitResponse *reply = NULL;
    struct alx_load_options options;
    enum alx_code code = OPTIONS_COPY(&options, wanted, together_bytes, err);

    if (code == ALX_OK) {
        code = uri_path(fs->conf, path, normal, err);
    }
    load.bandwidth = options.bandwidth_bytes;
    load.verify = options.verify;
    load.partial_listing = options.partial_listing;
    load.replication = options.replication;
    load.has_look_at_ms = options.look_at_ms != 0;
    load.look_at_ms = options.look_at_ms;
    load.has_together_bytes = options.together_bytes != 0;
    load.together_bytes = options.together_bytes;
    load.hosts = list_of(options.hosts, &load.n_hosts);
    load.localities = list_of(options.localities, &load.n_localities);
    load.excluded_hosts = list_of(options.excluded_hosts, &load.n_excluded_hosts);
    load.excluded_localities = list_of(options.excluded_localities, &load.n_excluded_localities);
    plan.path = normal;
    plan.kind_case = ALLUXD__JOBS__PLAN__KIND_LOAD;
    plan.load = &load;
    request.plan = &plan;
    if (code == ALX_OK) {
        code = fs_call(fs, SERVICE "Submit", &request.base,
                       &alluxd__jobs__submit_response__descriptor, &arena, &reply, err);
    }
    if (code == ALX_OK) {
        *out_id = reply->id;
        *out_new = reply->is_new;
        arena_free(arena);
    }
    return code;
}

static enum alx_code submit_copy(struct alx_fs *fs, const char *source, const char *target,
                                 const struct alx_copy_options *wanted, bool move, int64_t *out_id,
                                 struct alx_error *err)
{
    Alluxd__Jobs__SubmitRequest request = ALLUXD__JOBS__SUBMIT_REQUEST__INIT;
    Alluxd__Jobs__Plan plan = ALLUXD__JOBS__PLAN__INIT;
    Alluxd__Jobs__Copy copy = ALLUXD__JOBS__COPY__INIT;
    char from[PATH_BUFFER_BYTES], to[PATH_BUFFER_BYTES];
    struct arena *arena = NULL;
    const Alluxd__Jobs__SubmitResponse *reply = NULL;
    struct deadline deadline;
    struct alx_copy_options options;
    enum alx_code code = OPTIONS_COPY(&options, wanted, bandwidth_bytes, err);

    if (code == ALX_OK) {
        code = uri_path(fs->conf, source, from, err);
    }
    if (code == ALX_OK) {
        code = uri_path(fs->conf, target, to, err);
    }
    if (code == ALX_OK) {
        code = fs_begin(fs, &deadline, err); /* loads the cluster's default write type */
    }
    if (code != ALX_OK) {
        return code;
    }
    copy.has_move = copy.move = move;
    copy.overwrite = options.overwrite;
    copy.has_bandwidth = options.bandwidth_bytes > 0;
    copy.bandwidth = options.bandwidth_bytes;
    copy.persist = copy.move || fs_write_type(fs, to, ALX_WRITE_DEFAULT) !=
                                    ALLUXIO__GRPC__FILE__WRITE_PTYPE__MUST_CACHE;
    copy.target = to;
    plan.path = from;
    plan.kind_case = ALLUXD__JOBS__PLAN__KIND_COPY;
    plan.copy = &copy;
    request.plan = &plan;
    code = fs_call(fs, SERVICE "Submit", &request.base, &alluxd__jobs__submit_response__descriptor,
                   &arena, &reply, err);
    if (code == ALX_OK) {
        *out_id = reply->id;
        arena_free(arena);
    }
    return code;
}

enum alx_code alx_job_copy(struct alx_fs *fs, const char *source, const char *target,
                           const struct alx_copy_options *options, int64_t *out_id,
                           struct alx_error *err)
{
    return submit_copy(fs, source, target, options, false, out_id, err);
}

enum alx_code alx_job_move(struct alx_fs *fs, const char *source, const char *target,
                           const struct alx_copy_options *options, int64_t *out_id,
                           struct alx_error *err)
{
    return submit_copy(fs, source, target, options, true, out_id, err);
}

/* --- Querying --- */

struct job_holder {
    struct alx_job job;
    struct arena *arena; /* holds the reply and the failures */
};

static enum alx_code parse_job(const Alluxd__Jobs__Job *wire, struct job_holder *out,
                               struct alx_error *err)
{
    const Alluxd__Jobs__Progress *progress = wire->progress;
    struct alx_job_failure *failures =
        arena_alloc(out->arena, (progress->n_failures + 1) * sizeof(*failures));

    if (failures == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    for (size_t i = 0; i < progress->n_failures; i++) {
        failures[i] = (struct alx_job_failure){.path = progress->failures[i]->path,
                                               .reason = progress->failures[i]->reason};
    }
    out->job = (struct alx_job){
        .size = sizeof(out->job),
        .id = wire->id,
        .path = wire->plan->path,
        .state = (enum alx_job_state)progress->state,
        .start_ms = progress->start_ms,
        .end_ms = progress->end_ms,
        .run_ms = progress->run_ms,
        .files_total = progress->files_total,
        .bytes_total = progress->bytes_total,
        .files = progress->files,
        .bytes = progress->bytes,
        .files_failed = progress->files_failed,
        .reason = progress->reason,
        .failures = failures,
        .failure_count = progress->n_failures,
        .crowded = progress->crowded,
        .fits = progress->has_fits && progress->fits,
        .refused = progress->has_fits && !progress->fits,
    };
    return ALX_OK;
}

enum alx_code alx_job_get(struct alx_fs *fs, int64_t id, struct alx_job **out_job,
                          struct alx_error *err)
{
    Alluxd__Jobs__GetJobsRequest request = ALLUXD__JOBS__GET_JOBS_REQUEST__INIT;
    struct job_holder *job_holder = calloc(1, sizeof(*job_holder));
    const Alluxd__Jobs__GetJobsResponse *response = NULL;
    enum alx_code code;

    if (job_holder == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    request.id = id;
    code =
        fs_call(fs, SERVICE "GetJobs", &request.base, &alluxd__jobs__get_jobs_response__descriptor,
                &job_holder->arena, &response, err);
    if (code == ALX_OK) {
        code = response->n_jobs == 0
                   ? alx_fail(err, ALX_NOT_FOUND, "there is no job %lld", (long long)id)
                   : parse_job(response->jobs[0], job_holder, err);
    }
    if (code != ALX_OK) {
        alx_job_free(&job_holder->job);
        return code;
    }
    *out_job = &job_holder->job;
    return ALX_OK;
}

void alx_job_free(struct alx_job *job)
{
    if (job != NULL) {
        struct job_holder *job_holder = container_of(job, struct job_holder, job);

        arena_free(job_holder->arena);
        free(job_holder);
    }
}

enum alx_code alx_job_cancel(struct alx_fs *fs, int64_t id, bool *out_stopped,
                             struct alx_error *err)
{
    Alluxd__Jobs__CancelRequest request = ALLUXD__JOBS__CANCEL_REQUEST__INIT;
    struct arena *arena;
    const Alluxd__Jobs__CancelResponse *reply = NULL;
    enum alx_code code;

    request.id = id;
    code = fs_call(fs, SERVICE "Cancel", &request.base, &alluxd__jobs__cancel_response__descriptor,
                   &arena, &reply, err);
    if (code == ALX_OK) {
        *out_stopped = reply->stopped;
        arena_free(arena);
    }
    return code;
}

/* --- By path, as Alluxio's clients do --- */

static Alluxio__Grpc__File__JobDescription load_at(char *path)
{
    Alluxio__Grpc__File__JobDescription description = ALLUXIO__GRPC__FILE__JOB_DESCRIPTION__INIT;

    description.type = (char *)(uintptr_t) "load";
    description.path = path;
    return description;
}

enum alx_code alx_job_load_report(struct alx_fs *fs, const char *path,
                                  struct alx_report_options options, char **out_report,
                                  struct alx_error *err)
{
    Alluxio__Grpc__File__GetJobProgressPRequest request =
        ALLUXIO__GRPC__FILE__GET_JOB_PROGRESS_PREQUEST__INIT;
    Alluxio__Grpc__File__JobProgressPOptions wire =
        ALLUXIO__GRPC__FILE__JOB_PROGRESS_POPTIONS__INIT;
    char normal[PATH_BUFFER_BYTES];
    Alluxio__Grpc__File__JobDescription description = load_at(normal);
    struct arena *arena;
    const Alluxio__Grpc__File__GetJobProgressPResponse *reply = NULL;
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    wire.has_format = wire.has_verbose = true;
    wire.format = options.json ? ALLUXIO__GRPC__FILE__JOB_PROGRESS_REPORT_FORMAT__JSON
                               : ALLUXIO__GRPC__FILE__JOB_PROGRESS_REPORT_FORMAT__TEXT;
    wire.verbose = options.verbose;
    request.jobdescription = &description;
    request.options = &wire;
    if (code == ALX_OK) {
        code = fs_call(fs, FS_SERVICE "GetJobProgress", &request.base,
                       &alluxio__grpc__file__get_job_progress_presponse__descriptor, &arena, &reply,
                       err);
    }
    if (code == ALX_OK) {
        const char *report = reply->progressreport;

        *out_report = strdup(report == NULL ? "" : report);
        code =
            *out_report == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory") : ALX_OK;
        arena_free(arena);
    }
    return code;
}

enum alx_code alx_job_load_stop(struct alx_fs *fs, const char *path, bool *out_stopped,
                                struct alx_error *err)
{
    Alluxio__Grpc__File__StopJobPRequest request = ALLUXIO__GRPC__FILE__STOP_JOB_PREQUEST__INIT;
    char normal[PATH_BUFFER_BYTES];
    Alluxio__Grpc__File__JobDescription description = load_at(normal);
    struct arena *arena;
    const Alluxio__Grpc__File__StopJobPResponse *reply = NULL;
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    request.jobdescription = &description;
    if (code == ALX_OK) {
        code = fs_call(fs, FS_SERVICE "StopJob", &request.base,
                       &alluxio__grpc__file__stop_job_presponse__descriptor, &arena, &reply, err);
    }
    if (code == ALX_OK) {
        *out_stopped = reply->jobstopped;
        arena_free(arena);
    }
    return code;
}
