/* Delete, Rename and Reap. A tree is detached in one step by moving it below parent 0, where no
 * path reaches it. A small tree is freed at once. Reap commands free a large one, so that the lock
 * is never held for long. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/times.h"
#include "master/namespace/namespace_internal.h"

#define REAP_PAGE 64u

/* Remove up to @budget inodes of the tree at @top_id, leaves first. Returns true if the top was
 * removed too. */
static bool reap_tree(struct namespace *ns, uint64_t top_id, uint32_t budget, uint32_t *out_count)
{
    struct inode_view children[REAP_PAGE];
    uint64_t at = top_id;

    while (budget > 0) {
        size_t most = budget < REAP_PAGE ? budget : REAP_PAGE;
        size_t count = metastore_children(ns->store, at, "", children, most);
        struct inode_view self;
        size_t i = 0;

        while (i < count && !(children[i].directory && children[i].length_bytes > 0)) {
            namespace_remove(ns, &children[i++]);
            ++*out_count;
            budget--;
        }
        if (i < count) {
            at = children[i].id;
        } else if (count < most && budget > 0) { /* it is empty now */
            namespace_get_known(ns, at, &self);
            namespace_remove(ns, &self);
            ++*out_count;
            budget--;
            if (at == top_id) {
                return true;
            }
            at = self.parent_id;
        }
    }
    return false;
}

void namespace_cut(struct change *change, const struct inode_view *top)
{
    struct namespace *ns = change->ns;
    struct inode_view detached = *top;
    char name[32];

    ALX_ASSERT(top->id != INODE_ROOT_ID);
    if (!top->directory || top->length_bytes == 0) {
        namespace_remove(ns, top);
        change->result->count++;
        return;
    }
    detached.name_bytes = (uint8_t)snprintf(name, sizeof(name), "%" PRIu64, id_container(top->id));
    detached.name = name;
    detached.parent_id = 0;
    namespace_put(ns, top, &detached);
    ns->detached++;
    if (reap_tree(ns, top->id, DELETE_INODES_AT_ONCE, &change->result->count)) {
        ns->detached--;
    }
}

enum alx_code apply_reap(struct change *change, const Alluxd__Journal__Reap *reap)
{
    struct namespace *ns = change->ns;
    uint32_t most = reap->inodes_max < REAP_INODES_MAX ? reap->inodes_max : REAP_INODES_MAX;

    while (change->result->count < most) {
        struct inode_view top;

        if (metastore_children(ns->store, 0, "", &top, 1) == 0) {
            return ALX_OK;
        }
        if (reap_tree(ns, top.id, most - change->result->count, &change->result->count)) {
            ALX_ASSERT(ns->on_disk || ns->detached > 0);
            ns->detached--;
        }
    }
    return ALX_OK;
}

/* Get the inode, and check that it is still where the leader saw it. */
static enum alx_code find_at(struct change *change, uint64_t id, uint64_t parent_id,
                             const char *name, struct inode_view *out)
{
    if (!namespace_get(change->ns, id, out)) {
        return alx_fail(change->err, ALX_ABORTED, "%s was removed meanwhile",
                        name == NULL ? "the path" : name);
    }
    if (id != INODE_ROOT_ID &&
        (out->parent_id != parent_id || name == NULL || strcmp(out->name, name) != 0)) {
        return alx_fail(change->err, ALX_ABORTED, "%s was moved meanwhile",
                        name == NULL ? "the path" : name);
    }
    return ALX_OK;
}

static enum alx_code refuse_mounts(struct change *change, const struct inode_view *inode)
{
    if (namespace_covers_mount(change->ns, inode)) {
        return alx_fail_posix(change->err, ALX_INVALID_ARGUMENT, EBUSY,
                              "%s is or contains a mount point: unmount it first",
                              namespace_path_for_message(change->ns, inode->id));
    }
    return ALX_OK;
}

/* Return true if a file at or below @top is not persisted, or if there are too many inodes to
 * check. Walks depth first using parent ids, so it needs no stack. *@out_directories is the number
 * of directories put in ns->unloading. */
static bool holds_unpersisted(struct namespace *ns, const struct inode_view *top,
                              size_t *out_directories)
{
    struct inode_view at = *top;
    struct inode_view next;
    unsigned seen = 0;

    *out_directories = 0;
    if (!top->directory) {
        return !top->completed || top->persistence != INODE_PERSISTED;
    }
    if (metastore_children(ns->store, top->id, "", &next, 1) == 0) {
        return false;
    }
    for (;;) {
        if (++seen > UNLOAD_INODES_MAX ||
            (!next.directory && (!next.completed || next.persistence != INODE_PERSISTED))) {
            return true;
        }
        at = next;
        if (at.directory) {
            ns->unloading[(*out_directories)++] = at.id;
        }
        if (at.directory && metastore_children(ns->store, at.id, "", &next, 1) == 1) {
            continue;
        }
        while (metastore_children(ns->store, at.parent_id, at.name, &next, 1) == 0) {
            if (at.parent_id == top->id || at.parent_id == 0) {
                return at.parent_id == 0; /* only after a read error */
            }
            namespace_get_known(ns, at.parent_id, &at);
        }
    }
}

static void note_unloaded(struct change *change, uint64_t id)
{
    struct namespace *ns = change->ns;
    struct unloaded *oldest = &ns->unloaded[ns->unloaded_count++ % UNLOADED_MAX];

    if (oldest->ms > ns->unloaded_forgotten_ms) {
        ns->unloaded_forgotten_ms = oldest->ms;
    }
    *oldest = (struct unloaded){.id = id, .ms = change->wall_ms};
    ns->unloaded_ms = change->wall_ms;
}

bool namespace_was_unloaded(const struct namespace *ns, uint64_t id, int64_t since_ms)
{
    if (ns->unloaded_ms < since_ms || ns->unloaded_forgotten_ms >= since_ms) {
        return ns->unloaded_ms >= since_ms;
    }
    for (size_t i = 0; i < UNLOADED_MAX; i++) {
        if (ns->unloaded[i].id == id && ns->unloaded[i].ms >= since_ms) {
            return true;
        }
    }
    return false;
}

enum alx_code namespace_check_persistence(struct change *change, bool asked,
                                          Alluxd__Journal__Persistence expected,
                                          const struct inode_view *inode)
{
    if (!asked || (uint8_t)expected == inode->persistence) {
        return ALX_OK;
    }
    return alx_fail(change->err, ALX_ABORTED, "the persistence state of %s changed meanwhile",
                    namespace_path_for_message(change->ns, inode->id));
}

enum alx_code apply_delete(struct change *change, const Alluxd__Journal__Delete *delete)
{
    struct inode_view inode;
    size_t below = 0;
    enum alx_code code;

    if (delete->id == INODE_ROOT_ID) {
        return alx_fail_posix(change->err, ALX_INVALID_ARGUMENT, EBUSY,
                              "Cannot delete the root directory");
    }
    code = find_at(change, delete->id, delete->parent_id, delete->name, &inode);
    if (code == ALX_OK) {
        code = namespace_check_persistence(change, delete->has_if_persistence,
                                           delete->if_persistence, &inode);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (inode.directory && inode.length_bytes > 0 && !delete->recursive) {
        return alx_fail_posix(change->err, ALX_FAILED_PRECONDITION, ENOTEMPTY,
                              "Cannot delete non-empty directory %s because recursive is set to "
                              "false",
                              namespace_path_for_message(change->ns, inode.id));
    }
    code = refuse_mounts(change, &inode);
    if (code != ALX_OK) {
        return code;
    }
    if (delete->unload && holds_unpersisted(change->ns, &inode, &below)) {
        return alx_fail(change->err, ALX_ABORTED,
                        "%s holds files that are not persisted, or too many to check",
                        namespace_path_for_message(change->ns, inode.id));
    }
    change->result->id = inode.id;
    if (delete->unload && inode.directory) {
        note_unloaded(change, inode.id);
    }
    while (below > 0) {
        note_unloaded(change, change->ns->unloading[--below]);
    }
    if (!delete->unload) {
        namespace_touch(change->ns, inode.parent_id, change->wall_ms);
    }
    namespace_cut(change, &inode);
    return ALX_OK;
}

/* Check that @moved may replace @existing, as in rename(2). */
static enum alx_code check_replace(struct change *change, const Alluxd__Journal__Rename *rename,
                                   const struct inode_view *moved,
                                   const struct inode_view *existing)
{
    const char *path = namespace_path_for_message(change->ns, existing->id);

    if (!rename->replace) {
        return alx_fail(change->err, ALX_ALREADY_EXISTS,
                        "Cannot rename because destination already exists. src: %s dst: %s",
                        namespace_path_for_message(change->ns, moved->id), path);
    }
    if (existing->directory && !moved->directory) {
        return alx_fail_posix(change->err, ALX_INVALID_ARGUMENT, EISDIR, "%s is a directory", path);
    }
    if (!existing->directory && moved->directory) {
        return alx_fail_posix(change->err, ALX_INVALID_ARGUMENT, ENOTDIR, "%s is not a directory",
                              path);
    }
    if (existing->directory && existing->length_bytes > 0) {
        return alx_fail_posix(change->err, ALX_FAILED_PRECONDITION, ENOTEMPTY,
                              "Cannot rename to the non-empty directory %s", path);
    }
    return refuse_mounts(change, existing);
}

static enum alx_code check_rename(struct change *change, const Alluxd__Journal__Rename *rename,
                                  const struct inode_view *inode)
{
    struct namespace *ns = change->ns;
    struct inode_view to_parent;
    size_t name_bytes = rename->to_name == NULL ? 0 : strlen(rename->to_name);

    if (name_bytes == 0 || name_bytes > LIMIT_NAME_BYTES || strchr(rename->to_name, '/') != NULL ||
        strcmp(rename->to_name, ".") == 0 || strcmp(rename->to_name, "..") == 0) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT, "Rename: not a name");
    }
    if (!namespace_get(ns, rename->to_parent_id, &to_parent)) {
        return alx_fail(change->err, ALX_ABORTED, "the target's directory was removed meanwhile");
    }
    if (!to_parent.directory) {
        return alx_fail_posix(change->err, ALX_NOT_FOUND, ENOTDIR, "%s is not a directory",
                              namespace_path_for_message(ns, to_parent.id));
    }
    if (inode->directory && namespace_is_below(ns, to_parent.id, inode->id)) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                        "Cannot rename %s to below itself: %s/%s",
                        namespace_path_for_message(ns, inode->id),
                        namespace_path_for_message(ns, to_parent.id), rename->to_name);
    }
    if (rename->has_persistence && (unsigned)rename->persistence > INODE_LOST) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT, "Rename: persistence %d",
                        (int)rename->persistence);
    }
    return refuse_mounts(change, inode);
}

enum alx_code apply_rename(struct change *change, const Alluxd__Journal__Rename *rename)
{
    struct namespace *ns = change->ns;
    struct inode_view before;
    struct inode_view after;
    struct inode_view existing;
    enum alx_code code;

    if (rename->id == INODE_ROOT_ID) {
        return alx_fail_posix(change->err, ALX_INVALID_ARGUMENT, EBUSY,
                              "Cannot rename the root directory");
    }
    code = find_at(change, rename->id, rename->parent_id, rename->name, &before);
    if (code == ALX_OK) {
        code = namespace_check_persistence(change, rename->has_if_persistence,
                                           rename->if_persistence, &before);
    }
    if (code == ALX_OK) {
        code = check_rename(change, rename, &before);
    }
    if (code != ALX_OK) {
        return code;
    }
    after = before;
    if (rename->complete != NULL) {
        code = before.directory ? alx_fail(change->err, ALX_INVALID_ARGUMENT, "%s is a directory",
                                           namespace_path_for_message(ns, before.id))
                                : namespace_complete(change, rename->complete, &after);
    }
    if (code == ALX_OK && rename->fingerprint != NULL) {
        code = namespace_split_fingerprint(change, rename->fingerprint, &after);
    }
    if (code != ALX_OK) {
        return code;
    }
    change->result->id = before.id;
    bool replaces = metastore_child(ns->store, rename->to_parent_id, rename->to_name,
                                    strlen(rename->to_name), &existing);
    if (rename->has_if_existing_id && (!replaces || existing.id != rename->if_existing_id)) {
        return alx_fail(change->err, ALX_ABORTED,
                        "the rename target of %s was replaced or removed meanwhile",
                        namespace_path_for_message(ns, before.id));
    }
    if (replaces && rename->if_existing_unfinished && existing.completed) {
        return alx_fail(change->err, ALX_ABORTED, "the rename target of %s was completed meanwhile",
                        namespace_path_for_message(ns, before.id));
    }
    if (replaces) {
        if (existing.id == before.id) {
            return ALX_OK; /* onto itself: rename(2) does nothing */
        }
        code = check_replace(change, rename, &before, &existing);
        if (code == ALX_OK) {
            code = namespace_check_persistence(change, rename->has_if_existing_persistence,
                                               rename->if_existing_persistence, &existing);
        }
        if (code == ALX_OK && rename->rewrite) {
            code = namespace_check_claim(ns, &existing, before.id, ns->scratch, change->err);
        }
        if (code == ALX_OK && rename->rewrite && !existing.directory) {
            code = namespace_take_over(change, &existing, rename, &after);
        }
        if (code == ALX_OK && !existing.directory && !after.link) {
            code = namespace_keep_ufs_version(change, &existing, &after);
        }
        if (code != ALX_OK) {
            return code;
        }
        change->result->replaced_id = existing.id;
        namespace_remove(ns, &existing);
    }
    after.parent_id = rename->to_parent_id;
    after.name = rename->to_name;
    after.name_bytes = (uint8_t)strlen(rename->to_name);
    if (rename->has_persistence) {
        after.persistence = (uint8_t)rename->persistence;
    }
    if (rename->to_be_persisted && (before.directory || before.completed) &&
        before.persistence == INODE_NOT_PERSISTED) {
        after.persistence = INODE_TO_BE_PERSISTED;
    }
    namespace_touch(ns, before.parent_id, change->wall_ms);
    namespace_touch(ns, after.parent_id, change->wall_ms);
    if (!rename->rewrite) { /* a rewrite is the same file to clients and keeps its times */
        after.change_ns = times_from_ms(change->wall_ms, 0);
    }
    namespace_put(ns, &before, &after);
    if (rename->ends_move) {
        namespace_end_move(ns, before.id);
    }
    if ((rename->grows || rename->if_existing_unfinished) && change->result->replaced_id != 0) {
        operations_add(&ns->operations, NAMESPACE_GROWN, change->result->replaced_id, before.id);
    }
    change->result->count = 1;
    return ALX_OK;
}
