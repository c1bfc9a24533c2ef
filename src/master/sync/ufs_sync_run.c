/* One sync run: read the namespace under its lock, unlock, query the UFS, and propose the
 * differences. The journal revalidates each change when it applies it. The guard validates the UFS
 * side: if this master changed the path in the UFS meanwhile, the result is discarded. */
#include "master/sync/ufs_sync_run.h"

#include <string.h>

#include "common/base/path.h"

#define PAGE 256u /* inodes read per lock hold */
#define ATTEMPTS_MAX 5u

/* Stat @path in the UFS. *out_exists is false if it is missing or a special file. */
static enum alx_code stat_in_ufs(struct sync_run *run, const struct sync_place *place,
                                 const char *path, struct ufs_status *out_status, bool *out_exists)
{
    struct alx_error err = {0};
    enum alx_code code = sync_open_mount(run, place->mount_id);
    char link[LIMIT_PATH_BYTES + 1];

    if (code != ALX_OK) {
        return code;
    }
    code = ufs_stat(run->ufs, sync_within_mount(place, path), out_status, &err);
    *out_exists = code == ALX_OK;
    if (code == ALX_OK && out_status->type == UFS_LINK) {
        if (ufs_read_link(run->ufs, sync_within_mount(place, path), link, &err) != ALX_OK) {
            return alx_fail(run->err, ALX_ABORTED, "%.200s changed during the lookup", path);
        }
        out_status->link = arena_strdup(run->arena, link);
        return out_status->link == NULL ? sync_no_memory(run) : ALX_OK;
    }
    if (code == ALX_OK || code == ALX_NOT_FOUND || code == ALX_FAILED_PRECONDITION ||
        (code == ALX_INVALID_ARGUMENT && err.posix == ENAMETOOLONG)) {
        return ALX_OK;
    }
    *run->err = err;
    return alx_wrap(run->err, "%.200s in the under file system", path);
}

/* --- A path that the namespace does not have --- */

/* Build a chain of new inodes for the missing components of @path that exist in the UFS. */
static enum alx_code collect_missing(struct sync_run *run, const char *path,
                                     const struct sync_place *deepest,
                                     Alluxd__Journal__NewInode ***out, size_t *out_count)
{
    Alluxd__Journal__NewInode **inodes =
        arena_alloc(run->scratch, (path_depth(path) + 1) * sizeof(void *));
    const char *name = deepest->missing;
    char at[PATH_BUFFER_BYTES];
    size_t count = 0;

    if (inodes == NULL) {
        return sync_no_memory(run);
    }
    for (bool directory = true; directory && *name != '\0';) {
        size_t name_bytes = strcspn(name, "/"), bytes = (size_t)(name - path) + name_bytes;
        struct ufs_status status;
        bool exists;

        memcpy(at, path, bytes);
        at[bytes] = '\0';
        uint64_t generation = path_cache_generation(run->sync->absent, at);
        enum alx_code code = stat_in_ufs(run, deepest, at, &status, &exists);
        if (code != ALX_OK) {
            return code;
        }
        if (!exists) {
            struct path_note note = {.mount_id = deepest->mount_id, .self_ms = run->start_ms};

            if (sync_check_in_place(run, deepest, deepest->moment) != ALX_OK) {
                return run->err->code;
            }
            path_cache_put_if(run->sync->absent, at, &note, generation);
            break;
        }
        inodes[count] = sync_inode_from(run, deepest, path_name(at), &status);
        if (inodes[count] == NULL) {
            return sync_no_memory(run);
        }
        if (count > 0) {
            inodes[count]->has_parent_index = 1;
            inodes[count]->parent_index = (uint32_t)count - 1;
        }
        count++;
        directory = status.type == UFS_DIRECTORY;
        name += name_bytes + (name[name_bytes] == '/');
    }
    *out = inodes;
    *out_count = count;
    return ALX_OK;
}

static enum alx_code load_missing(struct sync_run *run, const char *path,
                                  const struct sync_place *deepest)
{
    Alluxd__Journal__NewInode **inodes = NULL;
    struct sync_change change;
    size_t count = 0;
    enum alx_code code;

    if (deepest->through_file || deepest->inode.persistence != INODE_PERSISTED) {
        return ALX_OK;
    }
    arena_reset(run->scratch);
    code = collect_missing(run, path, deepest, &inodes, &count);
    if (code != ALX_OK || count == 0) {
        return code;
    }
    if (sync_check_settled(run, deepest, deepest->inode.children_loaded) != ALX_OK) {
        return run->err->code;
    }
    sync_names_begin(run, deepest);
    ufs_guard_lock(run->sync->master->guard);
    bool unchanged = ufs_guard_unchanged(run->sync->master->guard, deepest->moment, path);
    code = unchanged ? sync_begin_load(run, &change, deepest, inodes, count, false)
                     : alx_fail(run->err, ALX_ABORTED, "%.200s changed while it was loaded", path);
    ufs_guard_unlock(run->sync->master->guard);
    if (code == ALX_OK) {
        code = sync_change_wait(run, &change);
    }
    sync_names_end(run, deepest->inode.id);
    if (code == ALX_OK) {
        sync_load_neighbours(run, deepest, deepest->inode.length_bytes + 1);
    }
    return code;
}

/* Propose @changes, unless this master has changed @path in the UFS since @moment. */
static enum alx_code propose_if_unchanged(struct sync_run *run, const char *path, uint64_t moment,
                                          Alluxd__Journal__UfsChange **changes, size_t count)
{
    struct ufs_guard *guard = run->sync->master->guard;
    struct sync_change change;
    enum alx_code code;

    ufs_guard_lock(guard);
    code = ufs_guard_unchanged(guard, moment, path)
               ? sync_begin_update(run, &change, changes, count)
               : alx_fail(run->err, ALX_ABORTED, "%.200s changed during the sync", path);
    ufs_guard_unlock(guard);
    return code == ALX_OK ? sync_change_wait(run, &change) : code;
}

static enum alx_code compare_one(struct sync_run *run, const struct sync_place *place)
{
    struct sync_known known = {
        .inode = &place->inode, .fingerprint = place->fingerprint, .opt_attrs = place->opt_attrs};
    Alluxd__Journal__UfsChange *difference_found = NULL;
    struct ufs_status status;
    bool exists;

    if (!sync_compares(&place->inode)) {
        return ALX_OK;
    }
    enum alx_code code = stat_in_ufs(run, place, place->path, &status, &exists);
    if (code != ALX_OK || (!exists && place->mount_below)) {
        return code;
    }
    arena_reset(run->scratch);
    code = sync_difference(run, place, &known, exists ? &status : NULL, &difference_found);
    if (code != ALX_OK || difference_found == NULL) {
        return code;
    }
    if (run->task->findings != NULL) {
        return sync_is_visible(difference_found) ? sync_note(run, place->path) : ALX_OK;
    }
    if (sync_check_settled(run, place, true) != ALX_OK) {
        return run->err->code;
    }
    code = propose_if_unchanged(run, place->path, place->moment, &difference_found, 1);
    return code == ALX_OK && place->inode.directory && difference_found->delete_ != NULL
               ? sync_note_gone(run, place->path, place->inode.id)
               : code;
}

enum alx_code sync_settle_self(struct sync_run *run, const char *path, bool compare)
{
    struct sync_place place;
    enum alx_code code = sync_lookup(run, path, &place);

    if (code != ALX_OK) {
        return code;
    }
    if (place.missing == NULL) {
        return compare ? compare_one(run, &place) : ALX_OK;
    }
    return run->task->findings != NULL ? ALX_OK : load_missing(run, path, &place);
}

/* --- Directories deleted in the UFS --- */

/* Drop a directory that the UFS no longer has, or mark it NOT_PERSISTED if it is not empty. */
static enum alx_code drop_or_keep(struct sync_run *run, const char *path)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    Alluxd__Journal__Delete drop = ALLUXD__JOURNAL__DELETE__INIT;
    Alluxd__Journal__UfsChange dropped = ALLUXD__JOURNAL__UFS_CHANGE__INIT,
                               kept = ALLUXD__JOURNAL__UFS_CHANGE__INIT;
    Alluxd__Journal__UfsChange *changes[] = {&dropped, &kept}; /* the first that succeeds applies */
    struct sync_place place;
    struct ufs_status status;
    bool exists;
    enum alx_code code = sync_lookup(run, path, &place);

    if (code != ALX_OK || place.missing != NULL || place.inode.persistence != INODE_PERSISTED) {
        return code;
    }
    if (!run->clearing) {
        code = stat_in_ufs(run, &place, path, &status, &exists);
        if (code != ALX_OK || (exists && status.type == UFS_DIRECTORY)) {
            return code;
        }
    }
    drop.has_id = drop.has_parent_id = drop.has_unload = 1;
    drop.id = place.inode.id;
    drop.parent_id = place.inode.parent_id;
    drop.name = (char *)(uintptr_t)place.inode.name;
    drop.unload = 1;
    dropped.delete_ = &drop;
    set.n_ids = 1;
    set.ids = &place.inode.id;
    set.has_persistence = 1;
    set.persistence = ALLUXD__JOURNAL__PERSISTENCE__NOT_PERSISTED;
    set.fingerprint = (char *)"";
    kept.set = &set;
    return propose_if_unchanged(run, path, run->clearing ? run->gone_moment : place.moment, changes,
                                2);
}

/* Sync the children of a deleted directory, which may have been recreated meanwhile. */
static enum alx_code clear_children(struct sync_run *run, const char *path)
{
    struct sync_place place;
    struct ufs_status status;
    bool exists;
    enum alx_code code = sync_lookup(run, path, &place);

    if (code != ALX_OK || place.missing != NULL) {
        return code;
    }
    code = stat_in_ufs(run, &place, path, &status, &exists);
    if (code == ALX_OK) {
        run->clearing = !exists || status.type != UFS_DIRECTORY;
        code = sync_settle_children(run, path, true);
        run->clearing = false;
    }
    return code;
}

/* Remove what the UFS no longer has, but keep unpersisted inodes and their ancestors. Both lists
 * grow during the loops, with parents before children. */
static enum alx_code clear_gone(struct sync_run *run)
{
    struct text_list *gone = &run->gone, *within = &run->gone_within;
    enum alx_code code = ALX_OK;

    run->gone_moment = ufs_guard_now(run->sync->master->guard);
    for (size_t i = 0; code == ALX_OK && i < gone->count; i++) {
        arena_reset(run->arena);
        code = clear_children(run, gone->items[i]);
    }
    run->clearing = true;
    for (size_t i = 0; code == ALX_OK && i < within->count; i++) {
        arena_reset(run->arena);
        code = sync_settle_children(run, within->items[i], true);
    }
    for (size_t i = within->count; code == ALX_OK && i > 0; i--) {
        arena_reset(run->arena);
        code = drop_or_keep(run, within->items[i - 1]);
    }
    run->clearing = false;
    for (size_t i = gone->count; code == ALX_OK && i > 0; i--) {
        arena_reset(run->arena);
        code = drop_or_keep(run, gone->items[i - 1]);
    }
    text_list_deinit(gone);
    text_list_deinit(within);
    return code;
}

enum alx_code sync_settle_directory(struct sync_run *run, const char *path, bool compare)
{
    enum alx_code code = sync_settle_children(run, path, compare);

    return code == ALX_OK ? clear_gone(run) : code;
}

static enum alx_code run_once(struct sync_run *run)
{
    const struct sync_task *task = run->task;
    bool compare = task->interval_ms >= 0;
    struct path_note note = {.self_ms = run->start_ms};
    struct sync_place place;
    enum alx_code code = sync_settle_self(run, task->path, compare);

    if (code == ALX_OK) { /* the path itself may be a deleted directory */
        code = clear_gone(run);
    }
    if (code == ALX_OK && task->depth != SYNC_SELF) {
        code = sync_settle_directory(run, task->path, compare);
    }
    if (code == ALX_OK && task->depth >= SYNC_RECURSIVE) {
        code = sync_settle_below(run, task->path, compare);
        note.recursive_ms = task->depth == SYNC_RECURSIVE ? run->start_ms : 0;
    }
    if (run->pending_count > 0) {
        struct alx_error first = *run->err;
        enum alx_code ended = sync_wait_for_all(run);

        if (code != ALX_OK) {
            *run->err = first;
        } else {
            code = ended;
        }
    }
    arena_reset(run->arena);
    if (code == ALX_OK && task->findings == NULL && (compare || task->depth == SYNC_RECURSIVE) &&
        sync_lookup(run, task->path, &place) == ALX_OK) {
        note.mount_id = place.mount_id;
        note.self_ms = compare ? run->start_ms : 0;
        path_cache_put(run->sync->times, task->path, &note);
    }
    return code;
}

enum alx_code sync_task_run(struct sync_task *task, struct alx_error *err)
{
    struct sync_run run = {.task = task,
                           .sync = task->sync,
                           .ns = task->sync->master->ns,
                           .arena = arena_new(SYNC_ARENA_BYTES),
                           .scratch = arena_new(SYNC_ARENA_BYTES),
                           .start_ms = sync_now_ms(task->sync),
                           .err = err};
    enum alx_code code = ALX_OK;

    if (run.arena == NULL || run.scratch == NULL) {
        code = sync_no_memory(&run);
    }
    for (unsigned attempt = 0; attempt < ATTEMPTS_MAX && run.arena != NULL && run.scratch != NULL;
         attempt++) {
        alx_error_clear(err);
        run.failed = false;
        if (task->findings != NULL) {
            task->findings->count = 0;
        }
        code = run_once(&run);
        if (code != ALX_ABORTED) {
            break;
        }
        if (!task->covered && run.ufs != NULL &&
            sync_settle_covers(task->sync, run.mount, run.ufs, err) != ALX_OK) {
            code = err->code;
            break;
        }
    }
    if (code == ALX_ABORTED) {
        code = alx_fail(err, ALX_UNAVAILABLE,
                        "%.200s changes faster than it can be synced with the under file "
                        "system, try again",
                        task->path);
    }
    ufs_mount_unref(run.mount);
    text_list_deinit(&run.gone);
    text_list_deinit(&run.gone_within);
    arena_free(run.arena);
    arena_free(run.scratch);
    for (size_t i = 0; i < SYNC_PENDING_MAX; i++) {
        arena_free(run.pending[i].arena);
    }
    return code;
}
