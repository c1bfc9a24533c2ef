/* GetMountTable. */
#include "master/fs/fs_service.h"

#include "common/base/messages.h"
#include "common/conf/conf.h"
#include "common/conf/secret.h"
#include "master/ufs/ufs_survey.h"

#define SPACE_WAIT_MS 3000u /* a slower UFS is shown without figures */

static bool fill_properties(struct fs_call *call, const struct mount_view *view,
                            Alluxio__Grpc__File__MountPointInfo *info)
{
    for (size_t i = 0; i < view->info->n_options; i++) {
        const Alluxd__Journal__MountOption *option = view->info->options[i];
        Alluxio__Grpc__File__MountPointInfo__PropertiesEntry *entry =
            MESSAGE_APPEND(call->arena, info->properties, info->n_properties,
                           &alluxio__grpc__file__mount_point_info__properties_entry__descriptor);

        if (entry == NULL) {
            return false;
        }
        entry->key = arena_strdup(call->arena, text_or_empty(option->key));
        entry->value =
            arena_strdup(call->arena, conf_is_secret(text_or_empty(option->key), option->value)
                                          ? "******"
                                          : text_or_empty(option->value));
        if (entry->key == NULL || entry->value == NULL) {
            return false;
        }
    }
    return true;
}

static bool add_mount(struct fs_call *call, const struct mount_view *view,
                      Alluxio__Grpc__File__GetMountTablePResponse *reply)
{
    Alluxio__Grpc__File__GetMountTablePResponse__MountPointsEntry *entry = MESSAGE_APPEND(
        call->arena, reply->mountpoints, reply->n_mountpoints,
        &alluxio__grpc__file__get_mount_table_presponse__mount_points_entry__descriptor);
    Alluxio__Grpc__File__MountPointInfo *info =
        message_new(call->arena, &alluxio__grpc__file__mount_point_info__descriptor);

    if (entry == NULL || info == NULL) {
        return false;
    }
    entry->key = arena_strdup(call->arena, view->path);
    entry->value = info;
    info->ufsuri = arena_strdup(call->arena, view->ufs_uri);
    info->ufstype = arena_strdup(call->arena, ufs_type_of_uri(view->ufs_uri));
    info->has_readonly = info->has_shared = info->has_mountid = 1;
    info->readonly = view->read_only;
    info->shared = view->shared;
    info->mountid = view->id;
    return entry->key != NULL && info->ufsuri != NULL && info->ufstype != NULL &&
           fill_properties(call, view, info);
}

static void query_space(struct fs_call *call, Alluxio__Grpc__File__GetMountTablePResponse *reply)
{
    struct ufs_condition *found =
        arena_zalloc(call->arena, (reply->n_mountpoints + 1) * sizeof(*found));

    if (found == NULL) {
        return; /* shown as unknown */
    }
    for (size_t i = 0; i < reply->n_mountpoints; i++) {
        found[i].mount_id = reply->mountpoints[i]->value->mountid;
    }
    ufs_survey(call->master->mounts, false, SPACE_WAIT_MS, found, reply->n_mountpoints);
    for (size_t i = 0; i < reply->n_mountpoints; i++) {
        Alluxio__Grpc__File__MountPointInfo *info = reply->mountpoints[i]->value;

        info->has_ufscapacitybytes = info->has_ufsusedbytes = 1;
        info->ufscapacitybytes = found[i].total_bytes;
        info->ufsusedbytes = found[i].used_bytes;
    }
}

static void mount_table_waiting(struct fs_call *call)
{
    const Alluxio__Grpc__File__GetMountTablePRequest *request = call->request;
    Alluxio__Grpc__File__GetMountTablePResponse reply =
        ALLUXIO__GRPC__FILE__GET_MOUNT_TABLE_PRESPONSE__INIT;
    struct namespace *ns = call->master->ns;
    struct mount_view view;
    bool whole = true;

    namespace_rdlock(ns);
    for (size_t i = 0; whole && namespace_mount_at(ns, i, &view); i++) {
        whole = add_mount(call, &view, &reply);
    }
    namespace_rdunlock(ns);
    if (!whole) {
        fs_fail_memory(call);
        return;
    }
    if (!request->has_checkufs || request->checkufs) {
        query_space(call, &reply);
    }
    fs_reply(call, &reply.base);
}

void fs_get_mount_table(struct fs_call *call)
{
    fs_run_in(call, call->master->lists, mount_table_waiting);
}
