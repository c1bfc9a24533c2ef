/* ClaimFile (posix.proto). The claim takes the path lock of the file: a competing version that is
 * written through changes the UFS before the journal, and could not be undone. */
#include "master/fs/fs_service.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

static enum alx_code fail_stale(struct fs_call *call)
{
    const Alluxd__Posix__ClaimFilePRequest *request = call->request;

    return alx_fail_posix(&call->err, ALX_ABORTED, ESTALE,
                          "file %" PRId64 " was changed or deleted by another client",
                          request->file_id);
}

/* Set call->path to the file's present path, and check the request. Under the namespace lock. */
static enum alx_code check_request(struct fs_call *call)
{
    const Alluxd__Posix__ClaimFilePRequest *request = call->request;
    struct namespace *ns = call->master->ns;
    struct namespace_lookup found;
    struct inode_view staging;
    char path[PATH_BUFFER_BYTES];
    enum alx_code code;

    if (!namespace_path(ns, (uint64_t)request->file_id, path) ||
        (request->has_staging_id && !namespace_get(ns, (uint64_t)request->staging_id, &staging))) {
        return fail_stale(call);
    }
    call->path = arena_strdup(call->arena, path);
    if (call->path == NULL) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    code = fs_lookup_nofollow(call, call->path, &found);
    if (code == ALX_OK) {
        code = fs_check_rewritable(call, &found.inode, call->path);
    }
    if (code == ALX_PERMISSION_DENIED) { /* the message must not reveal the path of an id */
        return alx_fail(&call->err, code, "%.100s may not write file %" PRId64, call->caller.user,
                        request->file_id);
    }
    if (code == ALX_OK && request->has_staging_id) { /* a competing claim learns its path */
        code = permission_check_id(&call->caller, ns, staging.id, &call->err);
    }
    if (code == ALX_OK && request->has_staging_id) {
        code = fs_check_rewritable(call, &staging, "the staging file");
    }
    if (code == ALX_OK && request->has_staging_id && staging.completed) {
        code = fail_stale(call);
    }
    return code != ALX_OK ? code
                          : namespace_check_claim(ns, &found.inode, (uint64_t)request->staging_id,
                                                  call->arena, &call->err);
}

static void propose_claim(struct fs_call *call)
{
    const Alluxd__Posix__ClaimFilePRequest *request = call->request;
    Alluxd__Journal__Command command = fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_CLAIM_FILE,
                                                  fs_common_of(call, request->operation_id));
    Alluxd__Journal__ClaimFile claim = ALLUXD__JOURNAL__CLAIM_FILE__INIT;

    claim.has_file_id = claim.has_staging_id = 1;
    claim.file_id = (uint64_t)request->file_id;
    claim.staging_id = (uint64_t)request->staging_id;
    command.claim_file = &claim;
    fs_propose(call, &command, fs_reply_empty);
}

void fs_claim_file(struct fs_call *call)
{
    const Alluxd__Posix__ClaimFilePRequest *request = call->request;
    enum alx_code code;

    namespace_rdlock(call->master->ns);
    code = check_request(call);
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fs_fail(call);
    } else if (!request->has_staging_id) {
        fs_reply_empty(call);
    } else if (!call->changing) {
        fs_lock_paths(call, call->path, NULL, fs_claim_file);
    } else if (strcmp(call->path, call->change.path) != 0) { /* renamed while this call waited */
        fs_restart(call);
    } else {
        propose_claim(call);
    }
}
