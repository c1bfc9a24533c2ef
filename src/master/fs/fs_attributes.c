/* SetAttribute, SetAcl and SetTimes, on one inode or a subtree. check_target() checks permissions,
 * change_of() builds an inode's change, and the journal applies it. Subtrees are processed in
 * pages, with the named inode last.
 *
 * As in Alluxio, a directory's pin and replication settings apply to its subtree even without
 * "recursive", and then need permission only on the directory. That loads nothing: inodes loaded
 * later inherit the pin.
 *
 * Owner, group, mode and times of a persisted inode are first set in the UFS, as far as it supports
 * them (set_in_ufs()). */
#include "master/fs/fs_service.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "alluxd/posix.pb-c.h"
#include "common/base/log.h"
#include "common/base/messages.h"
#include "common/base/numbers.h"
#include "common/base/times.h"
#include "master/access/acl.h"
#include "master/metastore/id_stack.h"
#include "master/persist/persist.h"
#include "master/ufs/fingerprint.h"

#define PAGE 128u
#define PAGE_ARENA_BYTES (256ull << 20) /* each inode may have a MiB of attributes */

/* The requested change, from which each inode's change is derived. */
struct setting {
    Alluxd__Journal__SetAttributes change; /* without ids */
    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common;
    bool recursive, to_ufs; /* to_ufs: sets owner, group, mode or times */
    bool owner_in_ufs;      /* fail if the UFS rejects the owner or group */
    bool went_below;        /* inodes below the named one were changed */
    bool needs_superuser, needs_owner;
    /* SetAcl. */
    bool acl;
    Alluxio__Grpc__File__SetAclAction action;
    Alluxio__Grpc__File__PAclEntry **entries;
    size_t entry_count;
    /* The entries for files in a subtree: without default entries, which only directories have. */
    Alluxio__Grpc__File__PAclEntry **file_entries;
    size_t file_entry_count;
    const char *ufs_uri;
    uint64_t late_id; /* a file that was not yet in the UFS at lookup; 0: none */
};

/* One inode, copied out. */
struct target {
    uint64_t id;
    const char *owner, *group;
    bool directory, link, persisted;
    struct acl acl;
    const char *path;        /* in the namespace */
    const char *fingerprint; /* "": none */
};

/* --- Updating the UFS --- */

/* Best effort, unless the owner is required. *out_fingerprint: the new one, or NULL to keep it. */
static enum alx_code set_in_ufs(struct fs_call *call, const struct setting *setting,
                                const struct target *target, uint32_t mode, bool has_mode,
                                const char **out_fingerprint)
{
    struct ufs_attributes attributes = {
        .owner = setting->change.owner,
        .group = setting->change.group,
        .mode = has_mode ? (int32_t)(mode & 07777) : -1,
        .mtime_ns = setting->change.has_modification_ms
                        ? times_from_ms(setting->change.modification_ms,
                                        setting->change.modification_rest_ns)
                        : UFS_TIME_UNCHANGED,
        .owner_required = setting->owner_in_ufs,
    };
    const char *ufs_path = call->ufs_path;
    char fingerprint[FINGERPRINT_BYTES];
    struct ufs_status status;
    struct alx_error err = {0};

    if (has_mode && (mode & 06000) != 0) { /* setuid and setgid need the right owner */
        attributes.owner = attributes.owner == NULL ? target->owner : attributes.owner;
        attributes.group = attributes.group == NULL ? target->group : attributes.group;
    }

    /* call->ufs_path corresponds to call->path, so append the same suffix. */
    char joined[PATH_BUFFER_BYTES];
    if (strcmp(target->path, call->path) != 0) {
        size_t root = strcmp(call->path, "/") == 0 ? 0 : strlen(call->path);

        (void)snprintf(joined, sizeof(joined), "%s%s", strcmp(ufs_path, "/") == 0 ? "" : ufs_path,
                       target->path + root);
        ufs_path = joined;
    }
    *out_fingerprint = NULL;
    if (!ufs_stores_attributes(call->ufs, &attributes)) {
        return ALX_OK;
    }
    bool known = target->directory ||
                 fingerprint_holds(call->ufs, ufs_path, ufs_type_of_uri(setting->ufs_uri),
                                   target->fingerprint);
    if (ufs_set_attributes(call->ufs, ufs_path, &attributes, &err) != ALX_OK) {
        if (setting->owner_in_ufs && err.code == ALX_PERMISSION_DENIED) {
            return alx_fail(&call->err, ALX_PERMISSION_DENIED,
                            "Could not setOwner for UFS file %.150s. Aborting the setAttribute "
                            "operation in Alluxio: %.200s "
                            "(alluxio.underfs.allow.set.owner.failure)",
                            ufs_path, err.message);
        }
        LOG_WARN("event=attributes_not_in_ufs path=%s code=%s error=%s action=kept_in_namespace",
                 log_text(target->path), alx_code_name(err.code), log_text(err.message));
    } else if (known && ufs_stat(call->ufs, ufs_path, &status, &err) == ALX_OK) {
        fingerprint_make(&status, ufs_type_of_uri(setting->ufs_uri), fingerprint);
        *out_fingerprint = arena_strdup(call->arena, fingerprint);
    }
    return ALX_OK;
}

/* --- The change of one inode --- */

/* A write-through file is in the UFS only once it is complete. */
static bool is_in_ufs(const struct inode_view *inode)
{
    return inode->persistence == INODE_PERSISTED && inode->completed;
}

static bool copy_target(struct fs_call *call, const struct inode_view *inode, const char *path,
                        struct target *out)
{
    *out = (struct target){
        .id = inode->id,
        .owner = arena_strdup(call->arena, inode->owner),
        .group = arena_strdup(call->arena, inode->group),
        .directory = inode->directory,
        .link = inode->link,
        .persisted = is_in_ufs(inode),
        .acl = {.mode = inode->mode},
        .path = arena_strdup(call->arena, path),
        .fingerprint = inode->has_fingerprint ? namespace_fingerprint(inode, call->arena) : ""};
    if (inode->has_opt_attrs) {
        const Alluxd__Journal__OptionalAttrs *opt_attrs = namespace_opt_attrs(inode, call->arena);

        if (opt_attrs == NULL) {
            return false;
        }
        out->acl.entries = opt_attrs->acl;
        out->acl.count = opt_attrs->n_acl;
        out->acl.defaults = opt_attrs->default_acl;
        out->acl.default_count = opt_attrs->n_default_acl;
    }
    return out->path != NULL && out->owner != NULL && out->group != NULL &&
           out->fingerprint != NULL;
}

/* Build the change for @target in @out, and apply it to the UFS. */
static enum alx_code change_of(struct fs_call *call, const struct setting *setting,
                               const struct target *target, Alluxd__Journal__SetAttributes *out)
{
    uint64_t *ids = arena_alloc(call->arena, sizeof(*ids));

    if (ids == NULL) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    *out = setting->change;
    *ids = target->id;
    out->n_ids = 1;
    out->ids = ids;
    if (target->link) {
        out->has_mode = 0; /* links have no permissions */
    } else if (setting->acl) {
        struct acl acl = target->acl;
        bool all = target->directory || !setting->recursive;
        enum alx_code code = acl_change(&acl, target->directory, setting->action,
                                        all ? setting->entries : setting->file_entries,
                                        all ? setting->entry_count : setting->file_entry_count,
                                        call->arena, &call->err);

        if (code != ALX_OK) {
            return code;
        }
        out->has_mode = 1;
        out->mode = acl.mode;
        out->has_set_acl = out->set_acl = 1;
        out->n_acl = acl.count;
        out->acl = acl.entries;
        out->has_set_default_acl = out->set_default_acl = target->directory;
        out->n_default_acl = target->directory ? acl.default_count : 0;
        out->default_acl = acl.defaults;
    }
    if (target->persisted && setting->to_ufs && call->ufs != NULL) {
        const char *fingerprint = NULL;
        enum alx_code code =
            set_in_ufs(call, setting, target, out->mode, out->has_mode != 0, &fingerprint);

        out->fingerprint = (char *)fingerprint;
        return code;
    }
    return ALX_OK;
}

/* --- Files persisted during the call --- */

/* Copy the current attributes, which may be newer than this call's, to the UFS. Runs on the mount's
 * pool under the path lock, or a sync would take the new mtime for new content. */
static void apply_late(struct fs_call *call)
{
    const struct setting *setting = call->state;
    uint64_t id = setting->late_id;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES, NULL);
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    struct setting now = {.ufs_uri = setting->ufs_uri};
    struct target target;
    char path[PATH_BUFFER_BYTES];
    struct inode_view inode;
    bool there;

    namespace_rdlock(call->master->ns);
    there = namespace_get(call->master->ns, id, &inode) &&
            namespace_path(call->master->ns, id, path) && strcmp(path, call->path) == 0 &&
            copy_target(call, &inode, call->path, &target);
    if (there) {
        now.change.owner = setting->change.owner ? (char *)(uintptr_t)target.owner : NULL;
        now.change.group = setting->change.group ? (char *)(uintptr_t)target.group : NULL;
        now.change.has_modification_ms = setting->change.has_modification_ms;
        now.change.modification_ms = times_to_ms(inode.modification_ns);
        now.change.modification_rest_ns = times_rest_ns(inode.modification_ns);
    }
    namespace_rdunlock(call->master->ns);
    if (there) {
        const char *fingerprint = NULL;

        (void)set_in_ufs(call, &now, &target, inode.mode, setting->change.has_mode || setting->acl,
                         &fingerprint);
        set.fingerprint = (char *)fingerprint;
    }
    if (set.fingerprint == NULL) { /* best effort */
        fs_reply_empty(call);
        return;
    }
    set.n_ids = 1;
    set.ids = &id;
    command.set_attributes = &set;
    fs_propose(call, &command, fs_reply_empty);
}

/* Return true if the file became PERSISTED between this call's lookup and its change. Then neither
 * the persist attempt nor this call has updated the UFS. */
static bool is_late(const struct fs_call *call)
{
    const struct setting *setting = call->state;
    struct inode_view inode;
    bool late;

    if (setting->late_id == 0) {
        return false;
    }
    namespace_rdlock(call->master->ns);
    late = namespace_get(call->master->ns, setting->late_id, &inode) && is_in_ufs(&inode);
    namespace_rdunlock(call->master->ns);
    return late;
}

static void apply_late_locked(struct fs_call *call)
{
    fs_run_on_mount(call, call->path, true, apply_late);
}

static void attributes_set(struct fs_call *call)
{
    const struct setting *setting = call->state;

    if (is_late(call)) {
        if (call->changing) { /* the path lock is already held */
            apply_late_locked(call);
        } else {
            fs_lock_paths(call, call->path, NULL, apply_late_locked);
        }
        return;
    }
    if (setting->recursive || setting->went_below) {
        fs_when_all_acked(call, fs_reply_empty);
    } else {
        fs_reply_empty(call);
    }
}

/* --- Subtrees --- */

static bool reaches_below(const struct setting *setting)
{
    return setting->recursive || setting->change.has_pinned ||
           setting->change.has_replication_min || setting->change.has_replication_max;
}

/* Return the part of @setting that applies to descendants. */
static struct setting setting_below(const struct setting *setting)
{
    const Alluxd__Journal__SetAttributes *change = &setting->change;
    struct setting below = {.change = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT};

    if (setting->recursive) {
        return *setting;
    }
    below.change.has_pinned = change->has_pinned;
    below.change.pinned = change->pinned;
    below.change.has_set_pinned_media = below.change.set_pinned_media = change->set_pinned_media;
    below.change.n_pinned_media = change->n_pinned_media;
    below.change.pinned_media = change->pinned_media;
    below.change.has_replication_min = change->has_replication_min;
    below.change.replication_min = change->replication_min;
    below.change.has_replication_max = change->has_replication_max;
    below.change.replication_max = change->replication_max;
    return below;
}

static enum alx_code check_permission(struct fs_call *call, const struct setting *setting,
                                      const struct inode_view *inode, const char *path)
{
    if (setting->needs_superuser && !call->caller.superuser) {
        return alx_fail(&call->err, ALX_PERMISSION_DENIED,
                        "Permission denied: user=%s is not a super user: only one may change the "
                        "owner of %.300s",
                        call->caller.user, path);
    }
    if (setting->needs_owner) {
        return permission_check_owner(&call->caller, inode, path, &call->err);
    }
    return permission_check(&call->caller, inode, PERMISSION_WRITE, path, &call->err);
}

/* A page of children. */
struct page {
    struct target targets[PAGE];
    size_t count;
    bool more;
    char after[LIMIT_NAME_BYTES + 1];
};

static enum alx_code read_page(struct fs_call *call, uint64_t directory_id, struct page *page)
{
    struct setting *setting = call->state;
    struct namespace *ns = call->master->ns;
    struct inode_view views[PAGE];
    char directory[PATH_BUFFER_BYTES], path[PATH_BUFFER_BYTES];
    enum alx_code code = ALX_OK;

    page->count = 0;
    namespace_rdlock(ns);
    size_t count = namespace_path(ns, directory_id, directory)
                       ? namespace_next_children(ns, directory_id, page->after, views, PAGE)
                       : 0;
    for (size_t i = 0; code == ALX_OK && i < count; i++) {
        /* Skip nested mounts: they have another UFS and need their own call. */
        if (views[i].mount_point || !path_join(directory, views[i].name, path)) {
            continue;
        }
        if (setting->recursive) {
            code = check_permission(call, setting, &views[i], path);
        }
        if (code == ALX_OK && !copy_target(call, &views[i], path, &page->targets[page->count++])) {
            code = alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
    }
    namespace_rdunlock(ns);
    page->more = count == PAGE;
    return code;
}

static enum alx_code change_page(struct fs_call *call, const struct page *page)
{
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_UPDATE_FROM_UFS, NULL);
    Alluxd__Journal__UpdateFromUfs update = ALLUXD__JOURNAL__UPDATE_FROM_UFS__INIT;
    Alluxd__Journal__UfsChange *changes[PAGE];
    const struct setting below = setting_below(call->state);

    if (page->count == 0) {
        return ALX_OK;
    }
    for (size_t i = 0; i < page->count; i++) {
        changes[i] = message_new(call->arena, &alluxd__journal__ufs_change__descriptor);
        Alluxd__Journal__SetAttributes *set =
            message_new(call->arena, &alluxd__journal__set_attributes__descriptor);
        if (changes[i] == NULL || set == NULL) {
            return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
        enum alx_code code = change_of(call, &below, &page->targets[i], set);
        if (code != ALX_OK) {
            return code;
        }
        changes[i]->set = set;
    }
    update.n_changes = page->count;
    update.changes = changes;
    command.update_from_ufs = &update;
    return journal_change(call->master->journal, &command, &call->result, &call->err);
}

static enum alx_code change_children(struct fs_call *call, uint64_t directory_id,
                                     struct id_stack *todo)
{
    struct page page = {0};
    enum alx_code code;

    do {
        arena_reset(call->arena);
        code = read_page(call, directory_id, &page);
        if (code == ALX_OK) {
            code = change_page(call, &page);
        }
        for (size_t i = 0; i < page.count; i++) {
            if (page.targets[i].directory) {
                id_stack_push(todo, page.targets[i].id);
            }
        }
    } while (code == ALX_OK && page.more);
    return code;
}

static enum alx_code change_below(struct fs_call *call, uint64_t id)
{
    struct id_stack todo = {0};
    struct arena *whole = call->arena;
    enum alx_code code = ALX_OK;

    /* Use an arena that is reset for each page, since a tree can have any size. */
    call->arena = arena_new(PAGE_ARENA_BYTES);
    if (call->arena == NULL) {
        code = alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    id_stack_push(&todo, id);
    while (code == ALX_OK && id_stack_pop(&todo, &id)) {
        code = change_children(call, id, &todo);
    }
    arena_free(call->arena);
    call->arena = whole;
    return id_stack_close(&todo, code, &call->err);
}

/* --- Request flow --- */

/* Look up the named inode and check the permissions that the setting needs. */
static enum alx_code check_target(struct fs_call *call, struct target *out)
{
    struct setting *setting = call->state;
    struct namespace_lookup found;

    namespace_rdlock(call->master->ns);
    /* A TTL applies to a link itself, not to its target. */
    enum alx_code code = setting->change.has_ttl_ms ? fs_lookup_nofollow(call, call->path, &found)
                                                    : fs_lookup(call, call->path, &found);
    if (code == ALX_OK) {
        code = check_permission(call, setting, &found.inode, call->path);
    }
    if (code == ALX_OK) {
        code = fs_check_writable_mount(call, &found.mount, call->path);
    }
    if (code == ALX_OK) {
        setting->ufs_uri = arena_strdup(call->arena, found.mount.ufs_uri);
        if (setting->ufs_uri == NULL || !copy_target(call, &found.inode, call->path, out)) {
            code = alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
        /* Never change the root of a mount in the UFS. */
        out->persisted = out->persisted && setting->to_ufs && !found.inode.mount_point &&
                         found.inode.parent_id != 0;
        setting->late_id =
            setting->to_ufs && !out->directory && !is_in_ufs(&found.inode) ? out->id : 0;
    }
    namespace_rdunlock(call->master->ns);
    return code;
}

static void change_one(struct fs_call *call, const struct target *target)
{
    struct setting *setting = call->state;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES, setting->common);
    Alluxd__Journal__SetAttributes set;

    if (change_of(call, setting, target, &set) != ALX_OK) {
        fs_fail(call);
        return;
    }
    command.set_attributes = &set;
    fs_propose(call, &command, attributes_set);
}

/* On a pool's thread, with the UFS opened when the mount could be. */
static void change_waiting(struct fs_call *call)
{
    struct setting *setting = call->state;
    struct target target;

    if (check_target(call, &target) != ALX_OK) {
        fs_fail(call);
        return;
    }
    fs_change_begin(call, call->path);
    setting->went_below = reaches_below(setting) && target.directory;
    if (setting->went_below && change_below(call, target.id) != ALX_OK) {
        fs_fail(call);
        return;
    }
    change_one(call, &target);
}

static bool is_repeated(struct fs_call *call)
{
    const struct setting *setting = call->state;

    namespace_rdlock(call->master->ns);
    bool repeated = fs_done_before(call, setting->common);

    namespace_rdunlock(call->master->ns);
    return repeated;
}

static void attributes_fresh(struct fs_call *call)
{
    struct setting *setting = call->state;
    struct target target;

    if (is_repeated(call)) { /* a retry; the inode may have changed or gone since */
        fs_when_acked(call, fs_reply_empty);
    } else if (check_target(call, &target) != ALX_OK) {
        fs_fail(call);
    } else if (target.persisted && !target.directory && !call->changing) {
        /* Take the path lock: another file may be replacing this one in the UFS. */
        fs_lock_paths(call, call->path, NULL, attributes_fresh);
    } else if (setting->to_ufs && (target.persisted || (setting->recursive && target.directory))) {
        fs_run_on_mount(call, call->path, true, change_waiting);
    } else if (reaches_below(setting) && target.directory) {
        fs_run_in(call, call->master->lists, change_waiting);
    } else {
        change_one(call, &target);
    }
}

/* Load the subtree, so that the change covers unlisted inodes. Check permissions first. */
static void load_tree(struct fs_call *call)
{
    const struct setting *setting = call->state;
    struct target target;

    if (is_repeated(call)) {
        attributes_fresh(call);
    } else if (check_target(call, &target) != ALX_OK) {
        fs_fail(call);
    } else {
        fs_freshen(call, call->path, fs_freshness_of(call, SYNC_RECURSIVE, setting->common, NULL),
                   attributes_fresh);
    }
}

static struct setting *setting_new(struct fs_call *call, const char *path)
{
    struct setting *setting = fs_new_state(call, sizeof(*setting));

    if (setting == NULL) {
        return NULL;
    }
    alluxd__journal__set_attributes__init(&setting->change);
    return fs_parse_path(call, path, &call->path) ? setting : NULL;
}

static void setting_start(struct fs_call *call)
{
    const struct setting *setting = call->state;

    fs_freshen(call, call->path, fs_freshness_of(call, SYNC_SELF, setting->common, NULL),
               setting->recursive ? load_tree : attributes_fresh);
}

/* --- SetAttribute --- */

bool fs_add_xattr(struct fs_call *call, Alluxd__Journal__Xattr ***xattrs, size_t *count,
                  const char *name, ProtobufCBinaryData value)
{
    Alluxd__Journal__Xattr *xattr =
        MESSAGE_APPEND(call->arena, *xattrs, *count, &alluxd__journal__xattr__descriptor);

    if (xattr != NULL) {
        xattr->name = (char *)text_or_empty(name);
        xattr->has_value = 1;
        xattr->value = value;
    }
    return xattr != NULL;
}

static bool parse_xattrs(struct fs_call *call, struct setting *setting,
                         const Alluxio__Grpc__File__SetAttributePOptions *options)
{
    size_t count = options->n_xattr;
    bool remove =
        options->has_xattrupdatestrategy &&
        options->xattrupdatestrategy == ALLUXIO__PROTO__JOURNAL__XATTR_UPDATE_STRATEGY__DELETE_KEYS;
    bool truncate =
        !options->has_xattrupdatestrategy ||
        options->xattrupdatestrategy == ALLUXIO__PROTO__JOURNAL__XATTR_UPDATE_STRATEGY__TRUNCATE;

    if (count == 0 && !options->has_xattrupdatestrategy) {
        return true;
    }
    setting->change.remove_xattrs = arena_alloc(call->arena, (count + 1) * sizeof(char *));
    if (setting->change.remove_xattrs == NULL) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        char *name = (char *)text_or_empty(options->xattr[i]->key);

        if (remove) {
            setting->change.remove_xattrs[setting->change.n_remove_xattrs++] = name;
        } else if (!fs_add_xattr(call, &setting->change.set_xattrs, &setting->change.n_set_xattrs,
                                 name, options->xattr[i]->value)) {
            return false;
        }
    }
    setting->change.has_truncate_xattrs = setting->change.truncate_xattrs = truncate;
    setting->change.has_preserve_xattrs = setting->change.preserve_xattrs =
        options->has_xattrupdatestrategy &&
        options->xattrupdatestrategy ==
            ALLUXIO__PROTO__JOURNAL__XATTR_UPDATE_STRATEGY__UNION_PRESERVE;
    return true;
}

static enum alx_code parse_pin(struct fs_call *call, struct setting *setting,
                               const Alluxio__Grpc__File__SetAttributePOptions *options)
{
    size_t known_count;
    const char *const *known = conf_list(
        call->master->conf, CONF_ALLUXIO_MASTER_TIEREDSTORE_GLOBAL_MEDIUMTYPE, &known_count);

    if (!options->has_pinned) {
        return ALX_OK;
    }
    for (size_t i = 0; i < options->n_pinnedmedia; i++) {
        size_t at = 0;

        while (at < known_count && strcmp(known[at], options->pinnedmedia[i]) != 0) {
            at++;
        }
        if (at == known_count) {
            return alx_fail(&call->err, ALX_INVALID_ARGUMENT,
                            "%.100s is not a medium type of this cluster "
                            "(alluxio.master.tieredstore.global.mediumtype)",
                            options->pinnedmedia[i]);
        }
    }
    setting->change.has_pinned = 1;
    setting->change.pinned = options->pinned;
    setting->change.has_set_pinned_media = setting->change.set_pinned_media = 1;
    setting->change.n_pinned_media = options->pinned ? options->n_pinnedmedia : 0;
    setting->change.pinned_media = options->pinnedmedia;
    return ALX_OK;
}

static enum alx_code parse_replication(struct fs_call *call, struct setting *setting,
                                       const Alluxio__Grpc__File__SetAttributePOptions *options)
{
    if ((options->has_replicationmin && options->replicationmin < 0) ||
        (options->has_replicationmax && options->replicationmax < -1) ||
        (options->has_replicationmin && options->has_replicationmax &&
         options->replicationmax >= 0 && options->replicationmax < options->replicationmin)) {
        return alx_fail(
            &call->err, ALX_INVALID_ARGUMENT,
            "Invalid values for replicationMin %d and replicationMax %d: give min >= 0, "
            "and max >= min or -1 for no limit",
            options->replicationmin, options->replicationmax);
    }
    setting->change.has_replication_min = options->has_replicationmin;
    setting->change.replication_min = options->replicationmin;
    setting->change.has_replication_max = options->has_replicationmax;
    setting->change.replication_max = options->replicationmax;
    return ALX_OK;
}

static enum alx_code parse_attributes(struct fs_call *call, struct setting *setting,
                                      const Alluxio__Grpc__File__SetAttributePOptions *options)
{
    Alluxd__Journal__SetAttributes *change = &setting->change;
    enum alx_code code = parse_pin(call, setting, options);

    if (code == ALX_OK) {
        code = parse_replication(call, setting, options);
    }
    if (code == ALX_OK && !parse_xattrs(call, setting, options)) {
        code = alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (code != ALX_OK) {
        return code;
    }
    setting->recursive = options->recursive;
    setting->common = options->commonoptions;
    change->owner = options->owner != NULL && options->owner[0] != '\0' ? options->owner : NULL;
    change->group = options->group != NULL && options->group[0] != '\0' ? options->group : NULL;
    if (options->mode != NULL) {
        change->has_mode = 1;
        change->mode = mode_of(options->mode);
    }
    if (options->commonoptions != NULL && options->commonoptions->has_ttl) {
        change->has_ttl_ms = 1;
        change->ttl_ms = options->commonoptions->ttl < 0 ? -1 : options->commonoptions->ttl;
    }
    if (options->commonoptions != NULL && options->commonoptions->has_ttlaction) {
        change->has_ttl_action = 1;
        change->ttl_action = (Alluxd__Journal__TtlAction)options->commonoptions->ttlaction;
    }
    if (options->has_persisted) {
        if (!options->persisted) {
            return alx_fail(&call->err, ALX_INVALID_ARGUMENT,
                            "Cannot set the state of a file to not-persisted");
        }
        change->has_persistence = 1;
        change->persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    }
    if (options->has_directchildrenloaded) {
        change->has_children_loaded = 1;
        change->children_loaded = options->directchildrenloaded;
    }
    setting->to_ufs = change->owner != NULL || change->group != NULL || change->has_mode;
    setting->owner_in_ufs =
        (change->owner != NULL || change->group != NULL) &&
        !conf_bool(call->master->conf, CONF_ALLUXIO_UNDERFS_ALLOW_SET_OWNER_FAILURE);
    setting->needs_superuser = change->owner != NULL;
    setting->needs_owner = change->group != NULL || change->has_mode;
    return ALX_OK;
}

/* Check that the new owner is in the new group. Queries the name service. */
static void check_owner_then_start(struct fs_call *call)
{
    const struct setting *setting = call->state;
    const char *owner = setting->change.owner, *group = setting->change.group;
    const struct group_list *groups = groups_lookup(call->master->groups, owner);

    if (groups == NULL) {
        fs_fail_with(call, ALX_RESOURCE_EXHAUSTED, "out of memory");
        return;
    }
    bool member = group_list_has(groups, group);
    group_list_unref(groups);
    if (member) {
        setting_start(call);
    } else {
        (void)alx_fail_posix(&call->err, ALX_FAILED_PRECONDITION, EPERM,
                             "Owner %.100s does not belong to the group %.100s", owner, group);
        fs_fail(call);
    }
}

void fs_set_attribute(struct fs_call *call)
{
    const Alluxio__Grpc__File__SetAttributePRequest *request = call->request;
    struct setting *setting = setting_new(call, request->path);
    uint32_t id; /* the name service cannot resolve a numeric id */

    if (setting == NULL) {
        return;
    }
    if (request->options != NULL && parse_attributes(call, setting, request->options) != ALX_OK) {
        fs_fail(call);
    } else if (setting->change.owner != NULL && setting->change.group != NULL &&
               !request->options->anygroup && !user_number(setting->change.owner, &id) &&
               !user_number(setting->change.group, &id)) {
        fs_run_in(call, call->master->names, check_owner_then_start);
    } else {
        setting_start(call);
    }
}

/* --- SetAcl --- */

void fs_set_acl(struct fs_call *call)
{
    const Alluxio__Grpc__File__SetAclPRequest *request = call->request;
    struct setting *setting = setting_new(call, request->path);

    if (setting == NULL) {
        return;
    }
    setting->acl = true;
    setting->action = request->action;
    setting->entries = request->entries;
    setting->entry_count = request->n_entries;
    setting->file_entries = arena_alloc(call->arena, (request->n_entries + 1) * sizeof(void *));
    if (setting->file_entries == NULL) {
        fs_fail_memory(call);
        return;
    }
    for (size_t i = 0; i < request->n_entries; i++) {
        if (!request->entries[i]->isdefault) {
            setting->file_entries[setting->file_entry_count++] = request->entries[i];
        }
    }
    setting->recursive = request->options != NULL && request->options->recursive;
    setting->common = request->options == NULL ? NULL : request->options->commonoptions;
    setting->needs_owner = true;
    setting->to_ufs = true;
    setting_start(call);
}

/* --- SetTimes --- */

void fs_set_times(struct fs_call *call)
{
    const Alluxd__Posix__SetTimesPRequest *request = call->request;
    struct setting *setting = setting_new(call, request->path);

    if (setting == NULL) {
        return;
    }
    setting->common = fs_common_of(call, request->operation_id);
    setting->change.has_modification_ms = request->has_modification_time_ms;
    setting->change.modification_ms = request->modification_time_ms;
    setting->change.has_modification_rest_ns = request->has_modification_time_rest_ns;
    setting->change.modification_rest_ns = request->modification_time_rest_ns % TIMES_MS_NS;
    setting->change.has_access_ms = request->has_access_time_ms;
    setting->change.access_ms = request->access_time_ms;
    setting->change.has_access_rest_ns = request->has_access_time_rest_ns;
    setting->change.access_rest_ns = request->access_time_rest_ns % TIMES_MS_NS;
    setting->to_ufs = request->has_modification_time_ms != 0;
    setting_start(call);
}
