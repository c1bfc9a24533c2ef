/* Jobs and their progress. As in web_browse.c, the page queries the leader as an unprivileged user.
 * A standby therefore shows the same, and only paths visible on the browse page appear. */
#include <inttypes.h>

#include "alluxd/jobs.pb-c.h"
#include "common/rpc/client/call.h"
#include "master/web/web_internal.h"

#define GET_JOBS "/alluxd.jobs.JobService/GetJobs"

static json_t *job_json(const struct conf *conf, const Alluxd__Jobs__Job *job)
{
    const Alluxd__Jobs__Plan *plan = job->plan;
    const Alluxd__Jobs__Progress *progress = job->progress;
    const Alluxd__Jobs__Copy *copy =
        plan->kind_case == ALLUXD__JOBS__PLAN__KIND_COPY ? plan->copy : NULL;
    const ProtobufCEnumValue *state = protobuf_c_enum_descriptor_get_value(
        &alluxd__jobs__state__descriptor, (int)progress->state);
    json_t *shown =
        json_pack("{s:o, s:s, s:o, s:o, s:o, s:o, s:s, s:o, s:o}", "id",
                  json_sprintf("%" PRId64, job->id), /* too large for a JavaScript number */
                  "kind",
                  copy == NULL ? "load"
                  : copy->move ? "move"
                               : "copy",
                  "path", web_text(plan->path), "urlPath", web_url_text(plan->path), "target",
                  web_text(copy == NULL ? NULL : copy->target), "user", web_text(plan->user),
                  "state", state == NULL ? "" : state->name, "reason", web_text(progress->reason),
                  "startTime", web_date(conf, progress->start_ms));

    (void)json_object_update_new(
        shown,
        json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "runTimeMs", (json_int_t)progress->run_ms,
                  "startTimeMs", (json_int_t)progress->start_ms, "files",
                  (json_int_t)progress->files, "filesTotal", (json_int_t)progress->files_total,
                  "filesFailed", (json_int_t)progress->files_failed, "bytes",
                  (json_int_t)progress->bytes, "bytesTotal", (json_int_t)progress->bytes_total));
    return shown;
}

static enum alx_code add_jobs(const struct master_web *web, struct arena *arena, json_t *shown,
                              struct alx_error *err)
{
    Alluxd__Jobs__GetJobsRequest request = ALLUXD__JOBS__GET_JOBS_REQUEST__INIT;
    const Alluxd__Jobs__GetJobsResponse *all;
    ProtobufCMessage *reply;
    struct deadline deadline;

    request.path = (char *)(uintptr_t) ""; /* protobuf-c fields are not const */
    deadline_start(&deadline, web->browse_ms, NULL);
    deadline.strict = true;
    if (master_call(web->masters, &deadline, GET_JOBS, &request.base,
                    &alluxd__jobs__get_jobs_response__descriptor, arena, &reply, err) != ALX_OK) {
        return err->code;
    }
    all = (const Alluxd__Jobs__GetJobsResponse *)reply;
    for (size_t i = 0; i < all->n_jobs; i++) {
        (void)json_array_append_new(shown, job_json(web->master->conf, all->jobs[i]));
    }
    return ALX_OK;
}

int web_jobs(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct master_web *web = context;
    struct alx_error err;
    struct arena *arena;
    enum alx_code code;
    json_t *shown;

    (void)request;
    if (!web_site_shows_files(web->master->conf)) {
        return web_refuse(answer, 403,
                          "jobs are not shown: " CONF_ALLUXIO_WEB_FILE_INFO_ENABLED "=false");
    }
    arena = arena_new(WEB_ARENA_BYTES);
    if (arena == NULL) {
        return 500;
    }
    shown = json_array();
    code = add_jobs(web, arena, shown, &err);
    arena_free(arena);
    return web_reply(answer, json_pack("{s:o, s:o}", "jobs", shown, "fatalError",
                                       web_text(code == ALX_OK ? "" : err.message)));
}
