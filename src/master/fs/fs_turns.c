#include "master/fs/fs_turns.h"

#include <string.h>

#include "common/base/map.h"
#include "master/access/turns.h"
#include "master/fs/fs_delegate.h"
#include "master/fs/fs_service.h"

/* Each new content has another id, but the same path. */
static struct turn_asker asker_of(const char *path, const Alluxio__Grpc__File__FsOpPId *operation)
{
    return (struct turn_asker){.file = hash_bytes(path, strlen(path)),
                               .client = fs_client_of(operation)};
}

bool fs_begin_turn(struct fs_call *call, const char *path,
                   const Alluxio__Grpc__File__FsOpPId *operation)
{
    const struct turn_asker asker = asker_of(path, operation);
    uint32_t ms = turns_wait(call->master->turns, &asker);

    if (ms > 0) {
        fs_restart_after(call, ms);
    }
    return ms == 0;
}

void fs_end_turn(struct fs_call *call, const char *path,
                 const Alluxio__Grpc__File__FsOpPId *operation)
{
    const struct turn_asker asker = asker_of(path, operation);

    turns_end(call->master->turns, &asker);
}

void fs_take_turn(struct fs_call *call)
{
    const Alluxd__Posix__TakeTurnPRequest *request = call->request;
    Alluxd__Posix__TakeTurnPResponse reply = ALLUXD__POSIX__TAKE_TURN_PRESPONSE__INIT;
    struct namespace_lookup found;
    struct turn_asker asker;
    enum alx_code code;

    if (!fs_parse_path(call, request->path, &call->path)) {
        return;
    }
    namespace_rdlock(call->master->ns);
    code = fs_lookup_rewritable(call, call->path, &found);
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fs_fail(call);
        return;
    }
    asker = asker_of(call->path, request->operation_id);
    reply.has_wait_ms = 1;
    reply.wait_ms = turns_take(call->master->turns, &asker, request->ms);
    fs_reply(call, &reply.base);
}
