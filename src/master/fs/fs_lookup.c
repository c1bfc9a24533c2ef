/* Lookups of request paths, with permission checks and symbolic link resolution. When fs_walk()
 * meets a link, it records the resolved path and the call restarts with it. Handlers and metadata
 * syncs thus see only paths without links. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "common/base/map.h"
#include "master/fs/fs_call.h"

const char *fs_resolved_path(const struct fs_call *call, const char *path)
{
    for (unsigned i = 0; i < call->route_count; i++) {
        if (strcmp(call->routes[i].asked, path) == 0) {
            return call->routes[i].path;
        }
    }
    return path;
}

const char *fs_requested_path(const struct fs_call *call, const char *path)
{
    for (unsigned i = 0; i < call->route_count; i++) {
        if (strcmp(call->routes[i].path, path) == 0) {
            return call->routes[i].asked;
        }
    }
    return path;
}

/* Find or add the route of @path. Returns NULL if there are too many. */
static struct fs_route *route_of(struct fs_call *call, const char *path)
{
    for (unsigned i = 0; i < call->route_count; i++) {
        if (strcmp(call->routes[i].path, path) == 0) {
            return &call->routes[i];
        }
    }
    if (call->route_count == FS_ROUTES_MAX) {
        return NULL;
    }
    call->routes[call->route_count].asked = path;
    return &call->routes[call->route_count++];
}

static enum alx_code follow_links(struct fs_call *call, const char *path, bool last)
{
    struct namespace_route route = {.links = call->links_followed};
    enum alx_code code =
        permission_follow(&call->caller, call->master->ns, path, last, &route, &call->err);
    struct fs_route *known;

    if (code != ALX_OK) {
        return alx_wrap(&call->err, "Path \"%.300s\"", fs_requested_path(call, path));
    }
    if (!call->misses.any) { /* after a cache miss the lookup is repeated anyway */
        const char *to = arena_strdup(call->arena, route.path);

        known = route_of(call, path);
        if (known == NULL || to == NULL) {
            return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
        known->path = to;
        call->links_followed = route.links;
        call->link_followed = true;
    }
    return alx_fail(&call->err, ALX_UNAVAILABLE, "%.300s leads elsewhere", path);
}

/* Return true if the parent of @path is the directory that the caller expects. */
static bool is_expected(const struct fs_call *call, const char *path,
                        const struct namespace_lookup *found)
{
    const char *slash = strrchr(path, '/');
    uint64_t hash = hash_bytes(path, slash == path ? 1 : (size_t)(slash - path)), directory[2];

    for (size_t i = 0; i < call->directory_count; i++) {
        memcpy(directory, call->directories + i * sizeof(directory), sizeof(directory));
        if (directory[0] == hash) {
            return found->found ? found->inode.parent_id == directory[1]
                                : found->inode.id == directory[1];
        }
    }
    return true;
}

enum alx_code fs_walk(struct fs_call *call, const char *path, enum fs_last last,
                      struct namespace_lookup *out)
{
    enum alx_code code = permission_lookup(&call->caller, call->master->ns, path, out, &call->err);
    bool follow_last = last == FS_FOLLOW && call->links < ALLUXD__POSIX__LINKS__LINKS_NOFOLLOW;

    if (out->found && path == call->path) {
        fs_audit_see(call, &out->inode);
    }
    if (code == ALX_OK && !is_expected(call, path, out)) {
        return alx_fail_posix(&call->err, ALX_ABORTED, ESTALE,
                              "the directory of %.300s was moved or replaced", path);
    }
    if (code != ALX_OK || !out->inode.link || call->links == ALLUXD__POSIX__LINKS__LINKS_RESOLVED ||
        (out->found && !follow_last)) {
        return code;
    }
    return follow_links(call, path, follow_last);
}

/* --- Lookups --- */

static enum alx_code look_up(struct fs_call *call, const char *path, enum fs_last last,
                             struct namespace_lookup *out)
{
    enum alx_code code = fs_walk(call, path, last, out);
    const char *asked = fs_requested_path(call, path);

    if (code != ALX_OK || out->found) {
        return code;
    }
    return alx_fail_posix(&call->err, ALX_NOT_FOUND, out->through_file ? ENOTDIR : ENOENT,
                          asked == path ? "Path \"%.400s\" does not exist."
                                        : "Path \"%.250s\" does not exist: a symbolic link leads "
                                          "to \"%.250s\".",
                          asked, path);
}

enum alx_code fs_lookup(struct fs_call *call, const char *path, struct namespace_lookup *out)
{
    return look_up(call, path, FS_FOLLOW, out);
}

enum alx_code fs_lookup_nofollow(struct fs_call *call, const char *path,
                                 struct namespace_lookup *out)
{
    return look_up(call, path, FS_NOFOLLOW, out);
}

enum alx_code fs_lookup_for(struct fs_call *call, const char *path, unsigned bits,
                            struct namespace_lookup *out)
{
    enum alx_code code = fs_lookup(call, path, out);

    if (code != ALX_OK) {
        return code;
    }
    return permission_check(&call->caller, &out->inode, bits, path, &call->err);
}

enum alx_code fs_lookup_rewritable(struct fs_call *call, const char *path,
                                   struct namespace_lookup *out)
{
    enum alx_code code = fs_lookup(call, path, out);

    return code != ALX_OK ? code : fs_check_rewritable(call, &out->inode, path);
}

enum alx_code fs_path_of_id(struct fs_call *call, uint64_t id, char out_path[PATH_BUFFER_BYTES])
{
    return namespace_path(call->master->ns, id, out_path)
               ? permission_check_id(&call->caller, call->master->ns, id, &call->err)
               : alx_fail(&call->err, ALX_NOT_FOUND, "fileId %" PRId64 " does not exist.",
                          (int64_t)id);
}

enum alx_code fs_check_parent_writable(struct fs_call *call, const struct inode_view *inode,
                                       const char *path)
{
    struct inode_view parent;

    if (call->caller.superuser || inode->parent_id == 0 ||
        !namespace_get(call->master->ns, inode->parent_id, &parent)) {
        return ALX_OK;
    }
    enum alx_code code =
        permission_check(&call->caller, &parent, PERMISSION_WRITE, path, &call->err);
    /* The sticky bit: only owners may change entries, as in /tmp. */
    if (code == ALX_OK && (parent.mode & 01000) != 0 &&
        strcmp(call->caller.user, inode->owner) != 0 &&
        strcmp(call->caller.user, parent.owner) != 0) {
        code = permission_check_owner(&call->caller, inode, path, &call->err);
    }
    return code;
}

enum alx_code fs_check_existing(struct fs_call *call, const struct namespace_lookup *found,
                                uint64_t existing_id, const char *path)
{
    return existing_id == 0 || (found->found && found->inode.id == existing_id)
               ? ALX_OK
               : alx_fail_posix(&call->err, ALX_ABORTED, ESTALE,
                                "%.300s is no longer the file that was to be written", path);
}

/* The owner is always allowed: the mode may have changed while the new version was written. */
enum alx_code fs_check_rewritable(struct fs_call *call, const struct inode_view *inode,
                                  const char *path)
{
    return strcmp(call->caller.user, inode->owner) == 0
               ? ALX_OK
               : permission_check(&call->caller, inode, PERMISSION_WRITE, path, &call->err);
}

enum alx_code fs_check_writable_mount(struct fs_call *call, const struct mount_view *mount,
                                      const char *path)
{
    if (!mount->read_only) {
        return ALX_OK;
    }
    return alx_fail_posix(&call->err, ALX_PERMISSION_DENIED, EROFS,
                          "%.300s is in a readonly mount point (%.100s)", path, mount->path);
}

const char *fs_ufs_path(const struct mount_view *mount, const char *path)
{
    size_t bytes = strcmp(mount->path, "/") == 0 ? 0 : strlen(mount->path);

    return path[bytes] == '\0' ? "/" : path + bytes;
}
