/* The mount table. A mount's path never changes: mount points and their ancestors cannot be renamed
 * or deleted. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/assert.h"
#include "master/namespace/namespace_internal.h"

/* ---------------------------------------------------------------- reading */

static size_t find_mount(const struct namespace *ns, int64_t mount_id)
{
    size_t i = 0;

    while (i < ns->mount_count && ns->mounts[i]->mount_id != mount_id) {
        i++;
    }
    return i;
}

bool namespace_mount(const struct namespace *ns, int64_t mount_id, struct mount_view *out)
{
    return namespace_mount_at(ns, find_mount(ns, mount_id), out);
}

/* Scans all mounts; there are few. A parent sorts before its children, but other paths may sort
 * between them ("/a", "/a.b", "/a/c"). */
bool namespace_mount_of(const struct namespace *ns, const char *path, struct mount_view *out,
                        const char **out_rest)
{
    const Alluxd__Journal__MountInfo *best = NULL;
    size_t best_bytes = 0;

    for (size_t i = 0; i < ns->mount_count; i++) {
        const Alluxd__Journal__MountInfo *info = ns->mounts[i];
        size_t bytes = strlen(info->path);

        if ((best == NULL || bytes > best_bytes) && path_has_prefix(path, info->path)) {
            best = info;
            best_bytes = bytes;
        }
    }
    if (best == NULL) {
        return false;
    }
    mount_view_of(best, out);
    if (out_rest != NULL) {
        const char *rest = best_bytes == 1 ? path : path + best_bytes;

        *out_rest = rest[0] == '\0' ? "/" : rest;
    }
    return true;
}

bool namespace_mount_at(const struct namespace *ns, size_t index, struct mount_view *out)
{
    if (index >= ns->mount_count) {
        return false;
    }
    mount_view_of(ns->mounts[index], out);
    return true;
}

size_t namespace_mount_count(const struct namespace *ns)
{
    return ns->mount_count;
}

bool namespace_has_mount_below(const struct namespace *ns, const char *path)
{
    for (size_t i = 0; i < ns->mount_count; i++) {
        const char *root = ns->mounts[i]->path;

        if (strcmp(root, path) != 0 && path_has_prefix(root, path)) {
            return true;
        }
    }
    return false;
}

bool namespace_covers_mount(const struct namespace *ns, const struct inode_view *inode)
{
    if (!inode->directory || ns->mount_count <= 1) {
        return inode->mount_point;
    }
    for (size_t i = 0; i < ns->mount_count; i++) {
        if (namespace_is_below(ns, ns->mounts[i]->root_id, inode->id)) {
            return true;
        }
    }
    return false;
}

/* ---------------------------------------------------------------- the table */

void namespace_free_mounts(struct namespace *ns)
{
    for (size_t i = 0; i < ns->mount_count; i++) {
        alluxd__journal__mount_info__free_unpacked(ns->mounts[i], NULL);
    }
    free(ns->mounts);
    map_deinit(&ns->mount_by_root);
}

/* Return the index of the first mount whose path is >= @path. */
static size_t position_of(const struct namespace *ns, const char *path)
{
    size_t i = 0;

    while (i < ns->mount_count && strcmp(ns->mounts[i]->path, path) < 0) {
        i++;
    }
    return i;
}

void namespace_insert_mount(struct namespace *ns, Alluxd__Journal__MountInfo *info)
{
    size_t at = position_of(ns, info->path);
    bool kept = ARRAY_RESERVE(ns->mounts, ns->mount_capacity, ns->mount_count + 1) &&
                map_put(&ns->mount_by_root, id_container(info->root_id), info);

    ALX_ASSERT(kept);
    memmove(ns->mounts + at + 1, ns->mounts + at, (ns->mount_count - at) * sizeof(*ns->mounts));
    ns->mounts[at] = info;
    ns->mount_count++;
    ns->keys_version++;
}

static void remove_mount(struct namespace *ns, size_t at)
{
    ALX_ASSERT(at < ns->mount_count);
    (void)map_remove(&ns->mount_by_root, id_container(ns->mounts[at]->root_id));
    alluxd__journal__mount_info__free_unpacked(ns->mounts[at], NULL);
    memmove(ns->mounts + at, ns->mounts + at + 1, (ns->mount_count - at - 1) * sizeof(*ns->mounts));
    ns->mount_count--;
    ns->keys_version++;
}

Alluxd__Journal__MountInfo *mount_info_copy(const Alluxd__Journal__MountInfo *info,
                                            struct arena *scratch)
{
    size_t bytes = alluxd__journal__mount_info__get_packed_size(info);
    uint8_t *packed = arena_alloc(scratch, bytes + 1);

    if (packed == NULL) {
        return NULL;
    }
    (void)alluxd__journal__mount_info__pack(info, packed);
    return alluxd__journal__mount_info__unpack(NULL, bytes, packed);
}

/* ---------------------------------------------------------------- commands */

static enum alx_code check_mount(struct change *change, const Alluxd__Journal__Mount *mount)
{
    const Alluxd__Journal__MountInfo *info = mount->mount;
    struct namespace *ns = change->ns;
    char path[PATH_BUFFER_BYTES];
    char parent[PATH_BUFFER_BYTES];

    if (info == NULL || mount->create == NULL || info->path == NULL || info->ufs_uri == NULL ||
        !info->has_mount_id || info->mount_id <= 0 || mount->create->n_inodes == 0 ||
        path_normalize(info->path, path, NULL) != ALX_OK || strcmp(path, info->path) != 0) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                        "Mount: path, UFS address, id or the directory to make is missing");
    }
    if (find_mount(ns, info->mount_id) < ns->mount_count) {
        return alx_fail(change->err, ALX_ABORTED, "Mount: id %" PRId64 " is in use",
                        info->mount_id);
    }
    if (ns->mount_count >= LIMIT_MOUNTS) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "there are %u mounts: no more fit",
                        LIMIT_MOUNTS);
    }
    if (namespace_is_empty(ns)) {
        return strcmp(path, "/") == 0
                   ? ALX_OK
                   : alx_fail(change->err, ALX_FAILED_PRECONDITION, "Mount: the root comes first");
    }
    /* The chain below parent_id must be the path's last names. */
    if (!namespace_path(ns, mount->create->parent_id, parent)) {
        return alx_fail(change->err, ALX_ABORTED,
                        "the mount point's parent directory was removed meanwhile");
    }
    for (size_t i = 0; i < mount->create->n_inodes; i++) {
        const char *name = mount->create->inodes[i]->name;

        if (name == NULL || !path_join(parent, name, path)) {
            return alx_fail(change->err, ALX_INVALID_ARGUMENT, "Mount: path too long");
        }
        memcpy(parent, path, sizeof(parent));
    }
    return strcmp(parent, info->path) == 0
               ? ALX_OK
               : alx_fail(change->err, ALX_ABORTED, "%s was moved meanwhile", parent);
}

enum alx_code apply_mount(struct change *change, const Alluxd__Journal__Mount *mount)
{
    Alluxd__Journal__MountInfo *info;
    enum alx_code code = check_mount(change, mount);

    if (code != ALX_OK) {
        return code;
    }
    info = mount_info_copy(mount->mount, change->ns->scratch);
    if (info == NULL) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "Mount: out of memory");
    }
    code = apply_create_mount_point(change, mount->create);
    if (code != ALX_OK) {
        alluxd__journal__mount_info__free_unpacked(info, NULL);
        return code;
    }
    info->has_root_id = 1;
    info->root_id = change->result->id;
    namespace_insert_mount(change->ns, info);
    return ALX_OK;
}

enum alx_code apply_unmount(struct change *change, const Alluxd__Journal__Unmount *unmount)
{
    struct namespace *ns = change->ns;
    size_t at = find_mount(ns, unmount->mount_id);
    struct inode_view root;

    if (at == ns->mount_count) {
        return alx_fail(change->err, ALX_NOT_FOUND, "There is no mount with id %" PRId64,
                        unmount->mount_id);
    }
    if (ns->mounts[at]->root_id == INODE_ROOT_ID) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT, "Cannot unmount the root");
    }
    if (namespace_has_mount_below(ns, ns->mounts[at]->path)) {
        return alx_fail_posix(change->err, ALX_INVALID_ARGUMENT, EBUSY,
                              "%s contains other mount points: unmount them first",
                              ns->mounts[at]->path);
    }
    namespace_get_known(ns, ns->mounts[at]->root_id, &root);
    namespace_drop_sync_points(ns, ns->mounts[at]->path);
    remove_mount(ns, at);
    change->result->id = root.id;
    namespace_touch(ns, root.parent_id, change->wall_ms);
    namespace_cut(change, &root);
    return ALX_OK;
}

enum alx_code apply_update_mount(struct change *change, const Alluxd__Journal__UpdateMount *update)
{
    struct namespace *ns = change->ns;
    size_t at = find_mount(ns, update->mount_id);
    Alluxd__Journal__MountInfo wanted;
    Alluxd__Journal__MountInfo *info;
    size_t other;

    if (at == ns->mount_count) {
        return alx_fail(change->err, ALX_NOT_FOUND, "There is no mount with id %" PRId64,
                        update->mount_id);
    }
    if (update->mount == NULL || !update->mount->has_mount_id || update->mount->mount_id <= 0) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT, "UpdateMount: no new id");
    }
    other = find_mount(ns, update->mount->mount_id);
    if (other != at && other < ns->mount_count) {
        return alx_fail(change->err, ALX_ABORTED, "UpdateMount: id %" PRId64 " is in use",
                        update->mount->mount_id);
    }
    wanted = *update->mount;
    wanted.path = ns->mounts[at]->path;
    wanted.ufs_uri = ns->mounts[at]->ufs_uri;
    wanted.has_root_id = 1;
    wanted.root_id = ns->mounts[at]->root_id;
    info = mount_info_copy(&wanted, ns->scratch);
    if (info == NULL) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "UpdateMount: out of memory");
    }
    remove_mount(ns, at);
    namespace_insert_mount(ns, info);
    change->result->id = info->root_id;
    change->result->count = 1;
    return ALX_OK;
}
