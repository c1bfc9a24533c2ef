/* CheckConsistency: finds the paths of a subtree that differ from the UFS. */
#include "master/fs/fs_service.h"

#include <stdlib.h>

#include "common/base/array.h"

#define FOUND_MAX 100000u /* paths per reply */

static void check_waiting(struct fs_call *call)
{
    Alluxio__Grpc__File__CheckConsistencyPResponse reply =
        ALLUXIO__GRPC__FILE__CHECK_CONSISTENCY_PRESPONSE__INIT;
    struct sync_findings findings = {.arena = call->arena, .count_max = FOUND_MAX};
    enum alx_code code = ufs_sync_check(call->master->sync, call->path, &findings, &call->err);

    if (code == ALX_OK) {
        sort_texts(findings.paths, findings.count);
    }
    reply.n_inconsistentpaths = findings.count;
    reply.inconsistentpaths = findings.paths;
    fs_finish(call, code, &reply.base);
    free(findings.paths);
}

void fs_check_consistency(struct fs_call *call)
{
    const Alluxio__Grpc__File__CheckConsistencyPRequest *request = call->request;
    struct namespace_lookup lookup;

    if (!fs_parse_path(call, request->path, &call->path)) {
        return;
    }
    namespace_rdlock(call->master->ns);
    enum alx_code code = fs_lookup_for(call, call->path, PERMISSION_READ, &lookup);
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fs_fail(call);
    } else {
        fs_run_on_mount(call, call->path, false, check_waiting);
    }
}
