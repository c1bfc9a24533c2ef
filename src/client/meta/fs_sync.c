/* Metadata sync with the UFS: on demand, consistency checks, and active sync. */
#include "client/meta/fs_internal.h"
#include "client/status/uri.h"
#include "common/base/arena.h"
#include "common/base/messages.h"
#include "common/base/path.h"

enum alx_code alx_fs_needs_sync(struct alx_fs *fs, const char *path, struct alx_error *err)
{
    Alluxio__Grpc__File__NeedsSyncRequest request = ALLUXIO__GRPC__FILE__NEEDS_SYNC_REQUEST__INIT;
    char normal[PATH_BUFFER_BYTES];
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    if (code == ALX_OK) {
        request.path = normal;
        code = fs_call_only(fs, FS_SERVICE "NeedsSync", &request.base, err);
        fs_changed(fs, normal, true);
    }
    return code;
}

enum alx_code alx_fs_check_consistency(struct alx_fs *fs, const char *path, alx_path_fn visit,
                                       void *context, struct alx_error *err)
{
    Alluxio__Grpc__File__CheckConsistencyPRequest request =
        ALLUXIO__GRPC__FILE__CHECK_CONSISTENCY_PREQUEST__INIT;
    char normal[PATH_BUFFER_BYTES];
    struct arena *arena = NULL;
    const Alluxio__Grpc__File__CheckConsistencyPResponse *response = NULL;
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    request.path = normal;
    if (code == ALX_OK) {
        code = fs_call(fs, FS_SERVICE "CheckConsistency", &request.base,
                       &alluxio__grpc__file__check_consistency_presponse__descriptor, &arena,
                       &response, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    for (size_t i = 0; i < response->n_inconsistentpaths; i++) {
        visit(context, response->inconsistentpaths[i]);
    }
    arena_free(arena);
    return ALX_OK;
}

/* --- Active sync --- */

enum alx_code alx_fs_set_sync_point(struct alx_fs *fs, const char *path, bool on,
                                    struct alx_error *err)
{
    /* StopSyncPRequest has the same fields. */
    Alluxio__Grpc__File__StartSyncPRequest request = ALLUXIO__GRPC__FILE__START_SYNC_PREQUEST__INIT;
    Alluxio__Grpc__File__StartSyncPOptions options = ALLUXIO__GRPC__FILE__START_SYNC_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(fs);
    char normal[PATH_BUFFER_BYTES];
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    if (code != ALX_OK) {
        return code;
    }
    fs_common_options(fs, ALX_SYNC_DEFAULT, &operation, &common);
    options.commonoptions = &common;
    request.path = normal;
    request.options = &options;
    return fs_call_only(fs, on ? FS_SERVICE "StartSync" : FS_SERVICE "StopSync", &request.base,
                        err);
}

enum alx_code alx_fs_sync_points(struct alx_fs *fs, alx_sync_point_fn visit, void *context,
                                 struct alx_error *err)
{
    Alluxio__Grpc__File__GetSyncPathListPRequest request =
        ALLUXIO__GRPC__FILE__GET_SYNC_PATH_LIST_PREQUEST__INIT;
    struct arena *arena = NULL;
    const Alluxio__Grpc__File__GetSyncPathListPResponse *response = NULL;
    enum alx_code code = fs_call(fs, FS_SERVICE "GetSyncPathList", &request.base,
                                 &alluxio__grpc__file__get_sync_path_list_presponse__descriptor,
                                 &arena, &response, err);

    if (code != ALX_OK) {
        return code;
    }
    for (size_t i = 0; i < response->n_syncpaths; i++) {
        visit(context, text_or_empty(response->syncpaths[i]->syncpointuri),
              (enum alx_sync_state)response->syncpaths[i]->syncstatus);
    }
    arena_free(arena);
    return ALX_OK;
}
