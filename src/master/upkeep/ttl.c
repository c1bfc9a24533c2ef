/* A directory's TTL covers its contents. Deletion goes bottom-up and removes only what the
 * namespace knows. A file that appeared in the UFS meanwhile has not been seen yet, so it keeps its
 * directory alive.
 *
 * Freeing removes the TTL afterwards, or it would repeat forever. Unpersisted files have no other
 * copy and are not freed. */
#include "master/upkeep/ttl.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/path.h"
#include "master/metastore/id_stack.h"
#include "master/namespace/memory_read.h"
#include "master/parts.h"
#include "master/persist/persist.h"
#include "master/ufs/ufs_guard.h"
#include "master/ufs/ufs_mounts.h"

#define PAGE 64u
#define ARENA_BYTES (1u << 20)

struct pass {
    struct master *master;
    const _Atomic bool *stop;
    struct inode_view views[PAGE];
    struct arena *arena;
    uint64_t deleted, freed;
};

static bool stopped(const struct pass *pass)
{
    return atomic_load_explicit(pass->stop, memory_order_relaxed);
}

/* Read the children after the name in @after, and advance it. Fewer than PAGE means the end. */
static size_t next_children(struct pass *pass, uint64_t id, char after[LIMIT_NAME_BYTES + 1],
                            uint64_t ids[PAGE])
{
    struct memory_read read = {0};
    size_t count;

    do {
        memory_read_begin(&read, pass->master->ns);
        count = namespace_children(pass->master->ns, id, after, pass->views, PAGE);
        count = memory_read_missed(&read) ? 0 : count;
        for (size_t i = 0; i < count; i++) {
            ids[i] = pass->views[i].id;
        }
        if (count > 0) {
            const struct inode_view *last = &pass->views[count - 1];

            memcpy(after, last->name, (size_t)last->name_bytes + 1);
        }
    } while (memory_read_retry(&read));
    return count;
}

/* --- Deleting --- */

/* An inode to delete once its children are gone. Its strings are in pass->arena. */
struct leaf {
    uint64_t id, parent_id;
    const char *path, *ufs_path, *name;
    int64_t mount_id;
    uint8_t persistence;
    bool in_ufs, directory, empty, holds_mount, read_only;
};

/* Return false if the inode is gone or memory is exhausted. */
static bool look_up_leaf(struct pass *pass, uint64_t id, struct leaf *out)
{
    struct namespace *ns = pass->master->ns;
    char path[PATH_BUFFER_BYTES];
    struct inode_view inode;
    struct mount_view mount;
    const char *rest;
    struct memory_read read = {0};
    bool found;

    do {
        arena_reset(pass->arena);
        memory_read_begin(&read, ns);
        found = namespace_get(ns, id, &inode) && namespace_path(ns, id, path) &&
                namespace_mount_of(ns, path, &mount, &rest);
        if (found) {
            *out = (struct leaf){
                .id = id,
                .parent_id = inode.parent_id,
                .path = arena_strdup(pass->arena, path),
                .ufs_path = arena_strdup(pass->arena, rest),
                .name = arena_strdup(pass->arena, inode.name),
                .mount_id = mount.id,
                .directory = inode.directory,
                .empty = !inode.directory || inode.length_bytes == 0,
                .persistence = inode.persistence,
                .in_ufs = inode_is_in_ufs(&inode) ||
                          persist_stage(pass->master->persist, &inode) == PERSIST_MAY_BE_DONE,
                .holds_mount =
                    inode.mount_point || id == INODE_ROOT_ID || namespace_has_mount_below(ns, path),
                .read_only = mount.read_only,
            };
            found = out->path != NULL && out->ufs_path != NULL && out->name != NULL;
        }
    } while (memory_read_retry(&read));
    return found;
}

static enum alx_code delete_in_ufs(struct pass *pass, const struct leaf *leaf,
                                   struct alx_error *err)
{
    struct ufs_mount *mount;
    struct ufs *ufs;
    enum alx_code code;

    if (journal_lead_term(pass->master->journal) == 0) {
        return alx_fail(err, ALX_UNAVAILABLE, "another master may lead");
    }
    code = ufs_mounts_get(pass->master->mounts, leaf->mount_id, &mount, err);
    if (code != ALX_OK) {
        return code;
    }
    code = ufs_mount_open(mount, true, &ufs, err);
    if (code == ALX_OK) {
        code = ufs_delete(ufs, leaf->ufs_path, leaf->directory ? UFS_DIRECTORY : UFS_FILE, err);
        code = code == ALX_NOT_FOUND ? ALX_OK : code;
    }
    ufs_mount_unref(mount);
    return code;
}

/* Delete the inode. With @namespace_only, delete recursively and regardless of its UFS state. */
static enum alx_code delete_in_namespace(struct pass *pass, const struct leaf *leaf,
                                         bool namespace_only, struct alx_error *err)
{
    Alluxd__Journal__Command command =
        journal_command(pass->master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_DELETE);
    Alluxd__Journal__Delete change = ALLUXD__JOURNAL__DELETE__INIT;
    struct namespace_result result;
    enum alx_code code;

    change.has_id = change.has_parent_id = change.has_recursive = 1;
    change.id = leaf->id;
    change.parent_id = leaf->parent_id;
    change.name = (char *)(uintptr_t)leaf->name; /* protobuf-c fields are not const */
    change.recursive = namespace_only;
    /* A persist that completed meanwhile would leave the deleted file in the UFS. */
    change.has_if_persistence = !namespace_only;
    change.if_persistence = (Alluxd__Journal__Persistence)leaf->persistence;
    command.delete_ = &change;
    code = journal_change(pass->master->journal, &command, &result, err);
    pass->deleted += code == ALX_OK ? result.count : 0;
    return code;
}

static enum alx_code check_deletable(const struct leaf *leaf, struct alx_error *err)
{
    if (leaf->holds_mount) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "a UFS is mounted at or below %.300s",
                        leaf->path);
    }
    if (leaf->in_ufs && leaf->read_only) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "the mount of %.300s is read-only",
                        leaf->path);
    }
    return ALX_OK;
}

/* Delete from the UFS first. A crash in between leaves an inode without a file, which the next
 * check or a metadata sync removes. */
static enum alx_code delete_leaf(struct pass *pass, uint64_t id, struct alx_error *err)
{
    char path[PATH_BUFFER_BYTES];
    struct ufs_change change = {.path = path, .kind = UFS_CHANGE_TREE};
    struct leaf leaf;
    enum alx_code code;

    if (!look_up_leaf(pass, id, &leaf)) {
        return ALX_OK;
    }
    memcpy(path, leaf.path, strlen(leaf.path) + 1);
    if (!ufs_guard_enter(pass->master->guard, &change)) {
        return alx_fail(err, ALX_ABORTED, "%.300s is being modified", path);
    }
    /* With the path lock held, the inode no longer changes. */
    code = look_up_leaf(pass, id, &leaf) && strcmp(leaf.path, path) == 0
               ? check_deletable(&leaf, err)
               : alx_fail(err, ALX_ABORTED, "%.300s was moved or removed", path);
    if (code == ALX_OK && !leaf.empty) {
        code = alx_fail(err, ALX_FAILED_PRECONDITION, "%.300s is not empty", path);
    }
    if (code == ALX_OK && leaf.in_ufs) {
        code = delete_in_ufs(pass, &leaf, err);
    }
    if (code == ALX_OK) {
        code = delete_in_namespace(pass, &leaf, false, err);
    }
    ufs_guard_end(pass->master->guard, &change);
    return code;
}

/* Keep only the first error. */
static void keep_error(struct alx_error *first, enum alx_code code, const struct alx_error *error)
{
    if (code != ALX_OK && first->code == ALX_OK) {
        *first = *error;
    }
}

/* Delete the files of one directory and push its subdirectories. */
static void delete_files(struct pass *pass, uint64_t directory_id, struct id_stack *directories,
                         struct alx_error *first)
{
    char after[LIMIT_NAME_BYTES + 1] = "";
    uint64_t ids[PAGE];
    struct leaf directory;
    struct alx_error err;
    size_t count = look_up_leaf(pass, directory_id, &directory) ? PAGE : 0;

    if (count > 0 && check_deletable(&directory, &err) != ALX_OK) {
        keep_error(first, err.code, &err);
        return;
    }
    while (count == PAGE && !stopped(pass)) {
        count = next_children(pass, directory_id, after, ids);
        for (size_t i = 0; i < count && !stopped(pass); i++) {
            if (id_is_file(ids[i])) {
                keep_error(first, delete_leaf(pass, ids[i], &err), &err);
            } else {
                id_stack_push(directories, ids[i]);
            }
        }
    }
}

static enum alx_code delete_tree(struct pass *pass, uint64_t id, struct alx_error *err)
{
    struct id_stack directories = {0};
    struct alx_error error;

    if (id_is_file(id)) {
        return delete_leaf(pass, id, err);
    }
    alx_error_clear(err);
    id_stack_push(&directories, id);
    for (size_t at = 0; at < directories.count; at++) {
        delete_files(pass, directories.ids[at], &directories, err);
    }
    /* Each directory was pushed after its parent, so it is popped first. */
    while (!stopped(pass) && id_stack_pop(&directories, &id)) {
        keep_error(err, delete_leaf(pass, id, &error), &error);
    }
    if (stopped(pass)) {
        (void)alx_fail(err, ALX_CANCELLED, "the master is stopping");
    }
    return id_stack_close(&directories, err->code, err);
}

static enum alx_code delete_from_namespace_only(struct pass *pass, uint64_t id,
                                                struct alx_error *err)
{
    struct leaf leaf;

    if (!look_up_leaf(pass, id, &leaf)) {
        return ALX_OK;
    }
    leaf.in_ufs = false; /* the UFS stays as it is, so it may be read-only */
    return check_deletable(&leaf, err) != ALX_OK ? err->code
                                                 : delete_in_namespace(pass, &leaf, true, err);
}

/* --- Freeing --- */

static enum alx_code free_file(struct pass *pass, uint64_t id, struct alx_error *err)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    struct inode_view file;

    if (!memory_read_inode(pass->master->ns, id, &file)) {
        return ALX_OK;
    }
    if (!file.completed || file.persistence != INODE_PERSISTED) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "file %" PRIu64 " is not persisted", id);
    }
    if (file.pinned) { /* otherwise the workers would keep it */
        set.n_ids = 1;
        set.ids = &id;
        set.has_pinned = 1;
        if (master_set_attributes(pass->master, &set, err) != ALX_OK) {
            return err->code;
        }
    }
    block_master_free_everywhere(pass->master->blocks, id, file.block_count);
    pass->freed++;
    return ALX_OK;
}

/* Free a tree, skipping files in it that cannot be freed. */
static enum alx_code free_tree(struct pass *pass, uint64_t id, struct alx_error *err)
{
    char after[LIMIT_NAME_BYTES + 1] = "";
    uint64_t ids[PAGE];
    size_t count = PAGE;

    if (id_is_file(id)) {
        return free_file(pass, id, err);
    }
    while (count == PAGE && !stopped(pass)) {
        count = next_children(pass, id, after, ids);
        for (size_t i = 0; i < count; i++) {
            (void)free_tree(pass, ids[i], err); /* errors are skipped */
        }
    }
    return stopped(pass) ? alx_fail(err, ALX_CANCELLED, "the master is stopping") : ALX_OK;
}

static enum alx_code free_expired(struct pass *pass, uint64_t id, struct alx_error *err)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    enum alx_code code = free_tree(pass, id, err);

    if (code != ALX_OK) {
        return code;
    }
    set.n_ids = 1;
    set.ids = &id;
    set.has_ttl_ms = 1;
    set.ttl_ms = -1;
    return master_set_attributes(pass->master, &set, err);
}

/* --- Expiry --- */

static bool expired(struct pass *pass, uint64_t id, Alluxd__Journal__TtlAction *out_action)
{
    int64_t now = clock_wall_ms(pass->master->clock), start_ms;
    struct inode_view inode;
    const Alluxd__Journal__OptionalAttrs *opt_attrs =
        memory_read_attrs(pass->master->ns, id, pass->arena, &inode);

    if (opt_attrs == NULL || !inode.has_ttl || !opt_attrs->has_ttl_ms || !inode.completed) {
        return false;
    }
    start_ms = opt_attrs->has_ttl_start_ms ? opt_attrs->ttl_start_ms : inode.creation_ms;
    *out_action = opt_attrs->ttl_action;
    return opt_attrs->ttl_ms >= 0 && start_ms <= now && now - start_ms >= opt_attrs->ttl_ms;
}

static void apply_action(struct pass *pass, uint64_t id, Alluxd__Journal__TtlAction action)
{
    enum alx_code code = ALX_OK;
    struct alx_error err;

    switch (action) {
    case ALLUXD__JOURNAL__TTL_ACTION__TTL_DELETE:
        code = delete_tree(pass, id, &err);
        break;
    case ALLUXD__JOURNAL__TTL_ACTION__TTL_FREE:
        code = free_expired(pass, id, &err);
        break;
    case ALLUXD__JOURNAL__TTL_ACTION__TTL_DELETE_ALLUXIO:
        code = delete_from_namespace_only(pass, id, &err);
        break;
    default:
        code = alx_fail(&err, ALX_INTERNAL, "unknown action %d", (int)action);
        break;
    }
    /* If it was deleted or moved meanwhile, the next check handles it. */
    if (code != ALX_OK && code != ALX_NOT_FOUND && code != ALX_ABORTED && code != ALX_CANCELLED) {
        LOG_WARN("event=ttl_failed inode=%" PRIu64 " ttl_action=%d reason=\"%s\" "
                 "action=retry_at_next_check",
                 id, (int)action, log_text(err.message));
    }
}

void ttl_check(struct master *master, const _Atomic bool *stop)
{
    struct pass pass = {.master = master, .stop = stop, .arena = arena_new(ARENA_BYTES)};
    struct memory_read read = {0};
    uint64_t id = 0;

    while (pass.arena != NULL && !stopped(&pass)) { /* out of memory: the next check retries */
        Alluxd__Journal__TtlAction action;
        uint64_t next;
        size_t count;

        do {
            memory_read_begin(&read, master->ns);
            count = namespace_set_ids(master->ns, NAMESPACE_TTL, id, &next, 1);
        } while (memory_read_retry(&read));
        if (count == 0) {
            break;
        }
        id = next;
        if (expired(&pass, id, &action)) {
            apply_action(&pass, id, action);
        }
    }
    if (pass.deleted + pass.freed > 0) {
        LOG_INFO("event=ttl_checked deleted=%" PRIu64 " freed=%" PRIu64, pass.deleted, pass.freed);
    }
    arena_free(pass.arena);
}
