/* NeedsSync, and the active sync calls StartSync, StopSync and GetSyncPathList. master/sync does
 * the work. */
#include "master/fs/fs_service.h"

#include "common/base/messages.h"
#include "master/sync/active_sync.h"

void fs_needs_sync(struct fs_call *call)
{
    const Alluxio__Grpc__File__NeedsSyncRequest *request = call->request;

    if (fs_parse_path(call, request->path, &call->path)) {
        ufs_sync_mark_stale(call->master->sync, call->path);
        fs_reply_empty(call);
    }
}

/* --- StartSync, StopSync --- */

static void count_point(void *context, const char *space, const char *point, const char *value)
{
    size_t *count = context;

    (void)space;
    (void)point;
    (void)value;
    ++*count;
}

/* Under the lock. */
static enum alx_code check_start(struct fs_call *call)
{
    struct namespace_lookup found;
    enum alx_code code = fs_lookup(call, call->path, &found);
    size_t count = 0;

    if (code != ALX_OK) {
        return code;
    }
    if (!found.inode.directory) {
        return alx_fail(&call->err, ALX_INVALID_ARGUMENT, "Path \"%.400s\" is not a directory.",
                        call->path);
    }
    if (active_sync_covers(call->master->ns, call->path)) {
        return alx_fail(&call->err, ALX_INVALID_ARGUMENT, "URI %.400s is already a sync point",
                        call->path);
    }
    namespace_keys(call->master->ns, SYNC_POINT_SPACE, count_point, &count);
    if (count >= SYNC_POINTS_MAX) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "there are %u sync points, the maximum",
                        SYNC_POINTS_MAX);
    }
    return fs_check_parent_writable(call, &found.inode, call->path);
}

/* A sync point can outlast its directory. */
static enum alx_code check_stop(struct fs_call *call)
{
    struct namespace_lookup found;

    if (namespace_key(call->master->ns, SYNC_POINT_SPACE, call->path) == NULL) {
        return alx_fail(&call->err, ALX_INVALID_ARGUMENT, "%.400s is not a sync point", call->path);
    }
    if (call->caller.superuser) {
        return ALX_OK;
    }
    enum alx_code code = fs_lookup(call, call->path, &found);
    return code != ALX_OK ? code : fs_check_parent_writable(call, &found.inode, call->path);
}

/* Add a sync point, or remove it if @value is NULL. */
static void set_point(struct fs_call *call, enum alx_code (*check)(struct fs_call *call),
                      const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common,
                      const char *value)
{
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS, common);
    struct one_key key;

    namespace_rdlock(call->master->ns);
    bool done = fs_done_before(call, common);
    enum alx_code code = done ? ALX_OK : check(call);
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK || done) {
        fs_finish(call, code, NULL);
        return;
    }
    command.set_keys = one_key_init(&key, SYNC_POINT_SPACE, call->path, value);
    fs_propose(call, &command, fs_reply_empty);
}

static void start_fresh(struct fs_call *call)
{
    const Alluxio__Grpc__File__StartSyncPRequest *request = call->request;

    set_point(call, check_start, request->options == NULL ? NULL : request->options->commonoptions,
              "");
}

void fs_start_sync(struct fs_call *call)
{
    const Alluxio__Grpc__File__StartSyncPRequest *request = call->request;

    if (fs_parse_path(call, request->path, &call->path)) {
        fs_freshen(
            call, call->path,
            (struct fs_freshness){.depth = SYNC_SELF, .load = SYNC_LOAD_ONCE, .interval_ms = -1},
            start_fresh);
    }
}

void fs_stop_sync(struct fs_call *call)
{
    const Alluxio__Grpc__File__StopSyncPRequest *request = call->request;

    if (fs_parse_path(call, request->path, &call->path)) {
        set_point(call, check_stop,
                  request->options == NULL ? NULL : request->options->commonoptions, NULL);
    }
}

/* --- GetSyncPathList --- */

struct point_list {
    struct fs_call *call;
    Alluxio__Grpc__File__SyncPointInfo *infos[SYNC_POINTS_MAX];
    size_t count;
    bool whole;
};

static void add_point(void *context, const char *space, const char *point, const char *value)
{
    struct point_list *list = context;
    struct arena *arena = list->call->arena;
    Alluxio__Grpc__File__SyncPointInfo *info =
        message_new(arena, &alluxio__grpc__file__sync_point_info__descriptor);

    (void)space;
    (void)value;
    if (info == NULL || (info->syncpointuri = arena_strdup(arena, point)) == NULL) {
        list->whole = false;
    } else if (list->count < SYNC_POINTS_MAX) {
        list->infos[list->count++] = info;
    }
}

void fs_get_sync_path_list(struct fs_call *call)
{
    Alluxio__Grpc__File__GetSyncPathListPResponse reply =
        ALLUXIO__GRPC__FILE__GET_SYNC_PATH_LIST_PRESPONSE__INIT;
    struct point_list list = {.call = call, .whole = true};

    namespace_rdlock(call->master->ns);
    namespace_keys(call->master->ns, SYNC_POINT_SPACE, add_point, &list);
    namespace_rdunlock(call->master->ns);
    if (!list.whole) {
        fs_fail_memory(call);
        return;
    }
    for (size_t i = 0; i < list.count; i++) {
        list.infos[i]->has_syncstatus = 1;
        list.infos[i]->syncstatus = (Alluxio__Grpc__File__SyncPointStatus)active_sync_state(
            call->master->active_sync, list.infos[i]->syncpointuri);
    }
    reply.n_syncpaths = list.count;
    reply.syncpaths = list.infos;
    fs_reply(call, &reply.base);
}
