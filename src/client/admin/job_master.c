/* Jobs as Alluxio's shell sees them. The masters also serve the job master's RPCs on their own
 * port. */
#include "client/admin/admin.h"

#include "alluxio/job_master.pb-c.h"
#include "client/meta/fs_internal.h"
#include "common/base/arena.h"
#include "common/base/messages.h"

#define SERVICE "/alluxio.grpc.job.JobMasterClientService/"

static void visit_job(const Alluxio__Grpc__Job__JobInfo *wire, alx_job_visit_fn visit,
                      void *context)
{
    const ProtobufCEnumValue *status =
        protobuf_c_enum_descriptor_get_value(&alluxio__grpc__job__status__descriptor, wire->status);
    const struct alx_job_info info = {
        .id = wire->id,
        .name = text_or_empty(wire->name),
        .status = status == NULL ? "UNKNOWN" : status->name,
        .description = text_or_empty(wire->description),
        .error = text_or_empty(wire->errormessage),
        .updated_ms = wire->lastupdated,
    };

    visit(context, &info);
}

enum alx_code alx_job_list(struct alx_fs *fs, alx_job_visit_fn visit, void *context,
                           struct alx_error *err)
{
    Alluxio__Grpc__Job__ListAllPRequest request = ALLUXIO__GRPC__JOB__LIST_ALL_PREQUEST__INIT;
    struct arena *arena;
    const Alluxio__Grpc__Job__ListAllPResponse *response = NULL;
    enum alx_code code =
        fs_call(fs, SERVICE "ListAll", &request.base,
                &alluxio__grpc__job__list_all_presponse__descriptor, &arena, &response, err);

    if (code == ALX_OK) {
        for (size_t i = 0; i < response->n_jobinfos; i++) {
            visit_job(response->jobinfos[i], visit, context);
        }
        arena_free(arena);
    }
    return code;
}

enum alx_code alx_job_info(struct alx_fs *fs, int64_t id, alx_job_visit_fn visit, void *context,
                           struct alx_error *err)
{
    Alluxio__Grpc__Job__GetJobStatusPRequest request =
        ALLUXIO__GRPC__JOB__GET_JOB_STATUS_PREQUEST__INIT;
    const Alluxio__Grpc__Job__JobInfo *info;
    struct arena *arena;
    const Alluxio__Grpc__Job__GetJobStatusPResponse *reply = NULL;
    enum alx_code code;

    request.has_jobid = true;
    request.jobid = id;
    code = fs_call(fs, SERVICE "GetJobStatus", &request.base,
                   &alluxio__grpc__job__get_job_status_presponse__descriptor, &arena, &reply, err);
    if (code == ALX_OK) {
        info = reply->jobinfo;
        if (info == NULL) {
            code = alx_fail(err, ALX_INTERNAL, "GetJobStatus: the reply has no job");
        } else {
            visit_job(info, visit, context);
        }
        arena_free(arena);
    }
    return code;
}

enum alx_code alx_job_files(struct alx_fs *fs, int64_t id, alx_job_file_fn visit, void *context,
                            struct alx_error *err)
{
    Alluxio__Grpc__Job__GetCmdStatusDetailedRequest request =
        ALLUXIO__GRPC__JOB__GET_CMD_STATUS_DETAILED_REQUEST__INIT;
    const Alluxio__Grpc__Job__CmdStatusBlock *status;
    struct arena *arena;
    const Alluxio__Grpc__Job__GetCmdStatusDetailedResponse *reply = NULL;
    enum alx_code code;

    request.has_jobcontrolid = true;
    request.jobcontrolid = id;
    code = fs_call(fs, SERVICE "GetCmdStatusDetailed", &request.base,
                   &alluxio__grpc__job__get_cmd_status_detailed_response__descriptor, &arena,
                   &reply, err);
    if (code != ALX_OK) {
        return code;
    }
    status = reply->cmdstatusblock;
    for (size_t i = 0; status != NULL && i < status->n_jobstatusblock; i++) {
        const Alluxio__Grpc__Job__JobStatusBlock *file = status->jobstatusblock[i];
        bool failed = text_or_empty(file->filepathfailed)[0] != '\0';

        visit(context, failed ? file->filepathfailed : text_or_empty(file->filepath), failed);
    }
    arena_free(arena);
    return ALX_OK;
}
