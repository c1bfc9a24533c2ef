#include "master/sync/ufs_sync_run.h"

#include <string.h>

#include "common/base/path.h"
#include "master/namespace/memory_read.h"

enum alx_code sync_no_memory(struct sync_run *run)
{
    return alx_fail(run->err, ALX_RESOURCE_EXHAUSTED, "out of memory to load metadata");
}

/* --- Lookup --- */

static bool copy_place(struct sync_run *run, const struct namespace_lookup *found,
                       struct sync_place *out)
{
    const struct inode_view *inode = &found->inode;
    struct arena *arena = run->arena;

    *out = (struct sync_place){
        .inode = *inode,
        .fingerprint = inode->has_fingerprint ? namespace_fingerprint(inode, arena) : "",
        .opt_attrs = inode->has_opt_attrs ? namespace_opt_attrs(inode, arena) : NULL,
        .mount_id = found->mount.id,
        .mount_path = arena_strdup(arena, found->mount.path),
        .ufs_uri = arena_strdup(arena, found->mount.ufs_uri),
        .through_file = found->through_file,
    };
    out->inode.name = arena_strdup(arena, inode->name);
    out->inode.owner = arena_strdup(arena, inode->owner);
    out->inode.group = arena_strdup(arena, inode->group);
    out->inode.mount_point |= inode->parent_id == 0;
    return out->inode.name != NULL && out->inode.owner != NULL && out->inode.group != NULL &&
           out->fingerprint != NULL && out->mount_path != NULL && out->ufs_uri != NULL &&
           (!inode->has_opt_attrs || out->opt_attrs != NULL);
}

enum alx_code sync_lookup(struct sync_run *run, const char *path, struct sync_place *out)
{
    struct memory_read read = {0};
    struct namespace_lookup found;
    uint64_t moment = ufs_guard_now(run->sync->master->guard);
    bool taken;

    do {
        memory_read_begin(&read, run->ns);
        namespace_lookup(run->ns, path, NULL, NULL, &found);
        taken = copy_place(run, &found, out);
        out->mount_below = found.found && namespace_has_mount_below(run->ns, path);
    } while (memory_read_retry(&read));
    if (read.unread) {
        return namespace_fail_unread(run->err);
    }
    out->moment = moment;
    out->missing = found.found ? NULL : found.missing;
    out->path = path;
    if (taken && !found.found) {
        size_t bytes = (size_t)(found.missing - path);

        while (bytes > 1 && path[bytes - 1] == '/') {
            bytes--;
        }
        out->path = arena_strndup(run->arena, path, bytes);
        taken = out->path != NULL;
    }
    return taken ? ALX_OK : sync_no_memory(run);
}

enum alx_code sync_open_mount(struct sync_run *run, int64_t mount_id)
{
    enum alx_code code;

    if (run->mount != NULL && run->mount->mount_id == mount_id) {
        return ALX_OK;
    }
    ufs_mount_unref(run->mount);
    run->mount = NULL;
    run->ufs = NULL;
    code = ufs_mounts_get(run->sync->master->mounts, mount_id, &run->mount, run->err);
    if (code == ALX_OK) {
        code = ufs_mount_open(run->mount, false, &run->ufs, run->err);
    }
    if (code != ALX_OK) { /* so that the next call retries */
        ufs_mount_unref(run->mount);
        run->mount = NULL;
        run->ufs = NULL;
    }
    return code;
}

const char *sync_within_mount(const struct sync_place *place, const char *path)
{
    size_t bytes = strcmp(place->mount_path, "/") == 0 ? 0 : strlen(place->mount_path);

    return path[bytes] == '\0' ? "/" : path + bytes;
}

enum alx_code sync_check_in_place(struct sync_run *run, const struct sync_place *place,
                                  uint64_t moment)
{
    struct ufs_guard *guard = run->sync->master->guard;

    ufs_guard_lock(guard);
    bool in_place = ufs_guard_in_place(guard, moment, place->path);
    ufs_guard_unlock(guard);
    return in_place ? ALX_OK
                    : alx_fail(run->err, ALX_ABORTED, "%.200s moved during the sync", place->path);
}

/* --- Proposing --- */

enum alx_code sync_check_settled(struct sync_run *run, const struct sync_place *place, bool listed)
{
    char covered[PATH_BUFFER_BYTES];

    if (!run->task->covered && run->ufs != NULL && ufs_covered(run->ufs, covered)) {
        return alx_fail(run->err, ALX_ABORTED, "a file system was just mounted over %.200s",
                        place->path);
    }
    return ufs_sync_is_settled(run->sync) || (!listed && atomic_load(&run->sync->loads_at_once))
               ? ALX_OK
               : alx_fail(run->err, ALX_UNAVAILABLE,
                          "the previous leader may have been changing %.200s in the under "
                          "file system: try again",
                          place->path);
}
