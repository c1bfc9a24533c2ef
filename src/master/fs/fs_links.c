/* Symbolic link resolution for request paths. When fs_walk() meets a link, it records the resolved
 * path and the call restarts with it. Handlers and metadata syncs thus see only paths without
 * links. */
#include <errno.h>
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
    bool follow_last = last == FS_FOLLOW && call->links < ALLUXD__POSIX__LINKS__LINKS_MEANT;

    if (out->found && path == call->path) {
        fs_audit_see(call, &out->inode);
    }
    if (code == ALX_OK && !is_expected(call, path, out)) {
        return alx_fail_posix(&call->err, ALX_ABORTED, ESTALE,
                              "the directory of %.300s was moved or replaced", path);
    }
    if (code != ALX_OK || !out->inode.link || call->links == ALLUXD__POSIX__LINKS__LINKS_FOLLOWED ||
        (out->found && !follow_last)) {
        return code;
    }
    return follow_links(call, path, follow_last);
}
