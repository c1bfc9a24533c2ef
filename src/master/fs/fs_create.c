/* Creates a file, directory or link. create_fresh() looks up the path and takes the first case that
 * applies:
 *
 *   retry, or allowed to exist  reply
 *   write-through               create the missing directories or the link in the UFS, then
 *                               propose. After a crash in between, a sync finds them. If
 *                               the journal refuses, they are removed
 *   already committed           register the block locations, then propose
 *   otherwise                   propose
 *
 * Overwriting a file does not touch the UFS, which keeps the old version until the new one is
 * persisted or the file is deleted (namespace_keep_ufs_version()). */
#include "master/fs/fs_create.h"

#include <errno.h>
#include <string.h>

#include "common/base/aside.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "common/base/messages.h"
#include "common/base/path.h"
#include "common/base/times.h"
#include "master/fs/fs_delegate.h"
#include "master/persist/persist.h"
#include "master/persist/persist_ancestors.h"
#include "master/ufs/fingerprint.h"

/* --- Lookup --- */

static enum alx_code fail_exists(struct fs_call *call, const struct create *create,
                                 bool is_directory)
{
    if (create->directory) {
        return alx_fail(&call->err, ALX_ALREADY_EXISTS,
                        "Not allowed to create directory because path already exists: %.400s",
                        create->path);
    }
    if (is_directory) {
        return alx_fail_posix(
            &call->err, ALX_ALREADY_EXISTS, create->overwrite ? EISDIR : EEXIST,
            "%.400s already exists. Directories cannot be overwritten with create", create->path);
    }
    return alx_fail(&call->err, ALX_ALREADY_EXISTS,
                    "%.300s already exists. If you want to overwrite the file, you need to specify "
                    "the overwrite option.",
                    create->path);
}

/* Record the parent of the first new inode and what is inherited from it, and check permissions. */
static enum alx_code record_parent(struct fs_call *call, struct create *create,
                                   const struct inode_view *parent)
{
    create->parent_id = parent->id;
    create->parent_pinned = parent->pinned;
    create->parent_listed = parent->children_loaded;
    create->parent_opt_attrs = NULL;
    if (parent->has_opt_attrs) {
        create->parent_opt_attrs =
            (Alluxd__Journal__OptionalAttrs *)namespace_opt_attrs(parent, call->arena);
        if (create->parent_opt_attrs == NULL) {
            return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
    }
    create->in_group = (parent->mode & 02000) != 0;
    create->owner = create->owner == NULL ? call->caller.user : create->owner;
    create->group = create->in_group        ? arena_strdup(call->arena, parent->group)
                    : create->group == NULL ? caller_group(&call->caller)
                                            : create->group;
    if (create->group == NULL) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (strcmp(create->owner, call->caller.user) != 0) {
        return permission_check_superuser(&call->master->permission, &call->caller, &call->err);
    }
    return permission_check(&call->caller, parent, PERMISSION_WRITE, create->path, &call->err);
}

/* Return true if an earlier try of this call created @found in the UFS before its master died, and
 * a sync has loaded it since. A directory that has been listed does not count. */
static bool is_own_creation(const struct fs_call *call, const struct create *create,
                            const struct inode_view *found)
{
    return create->through && found->persistence == INODE_PERSISTED && !found->children_loaded &&
           (create->directory ? found->directory : create->link != NULL && found->link) &&
           fs_begun_before(call, create->common);
}

/* *out_there: the path exists, and that counts as success (allowExists). Under the lock. */
static enum alx_code check_path(struct fs_call *call, struct create *create, bool *out_there)
{
    struct namespace *ns = call->master->ns;
    struct namespace_lookup found;
    struct inode_view parent;
    bool existing = create->overwrite || create->allow_exists; /* an existing inode is acceptable */
    enum alx_code code = fs_walk(call, create->path, existing ? FS_FOLLOW : FS_NOFOLLOW, &found);

    *out_there = create->replaces = false; /* this may be a second lookup */
    if (code == ALX_OK) {
        code = fs_check_existing(call, &found, create->existing_id, create->path);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (found.found) {
        if ((create->allow_exists && found.inode.directory == create->directory) ||
            is_own_creation(call, create, &found.inode)) {
            call->result.id = found.inode.id;
            *out_there = true;
            return ALX_OK;
        }
        if (!create->overwrite || found.inode.directory ||
            !namespace_get(ns, found.inode.parent_id, &parent)) {
            return fail_exists(call, create, found.inode.directory);
        }
        create->missing = path_name(create->path);
        create->replaces = true;
        create->replaced_persistence = found.inode.persistence;
        code = fs_check_writable_mount(call, &found.mount, create->path);
        if (code == ALX_OK && create->rewrite) {
            code = fs_check_rewritable(call, &found.inode, create->path);
        }
        return code == ALX_OK ? record_parent(call, create, &parent) : code;
    }
    if (found.through_file) {
        return alx_fail_posix(&call->err, ALX_INVALID_ARGUMENT, ENOTDIR,
                              "%.300s cannot be created: a component of its path is a file",
                              create->path);
    }
    if (!create->recursive && strchr(found.missing, '/') != NULL) {
        return alx_fail(&call->err, ALX_NOT_FOUND,
                        "%.300s cannot be created: its parent does not exist, and recursive is not "
                        "set",
                        create->path);
    }
    create->missing = found.missing;
    create->mount_uri = arena_strdup(call->arena, found.mount.ufs_uri);
    code = fs_check_writable_mount(call, &found.mount, create->path);
    return code == ALX_OK ? record_parent(call, create, &found.inode) : code;
}

/* --- The command --- */

/* Apply the parent's default ACL: its base entries mask the mode, and the others become extended
 * entries. Directories also inherit the default ACL itself. */
static void inherit_acl(struct create *create, Alluxd__Journal__OptionalAttrs *opt_attrs,
                        Alluxd__Journal__NewInode *inode, struct arena *arena)
{
    const Alluxd__Journal__OptionalAttrs *from = create->parent_opt_attrs;
    uint32_t allowed = 0;
    size_t count = 0;

    if (from == NULL || from->n_default_acl == 0) {
        return;
    }
    Alluxd__Journal__AclEntry **entries = arena_alloc(arena, from->n_default_acl * sizeof(void *));
    if (entries == NULL) {
        return; /* the mode alone then protects it */
    }
    for (size_t i = 0; i < from->n_default_acl; i++) {
        Alluxd__Journal__AclEntry *entry = from->default_acl[i];

        switch (entry->type) {
        case ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Owner:
            allowed |= (entry->actions & 7) << 6;
            break;
        case ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__OwningGroup:
            allowed |= (entry->actions & 7) << 3;
            break;
        case ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Other:
            allowed |= entry->actions & 7;
            break;
        default:
            entries[count++] = entry;
            break;
        }
    }
    inode->mode &= allowed | 07000;
    opt_attrs->n_acl = count;
    opt_attrs->acl = entries;
    if (inode->directory) {
        opt_attrs->n_default_acl = from->n_default_acl;
        opt_attrs->default_acl = from->default_acl;
    }
}

/* Copy the length and times of a file that the client has created and completed. */
static void copy_commit(const struct fs_call *call, const Alluxd__Posix__CommitFilePRequest *commit,
                        Alluxd__Journal__NewInode *inode)
{
    Alluxd__Journal__CompleteFile complete;

    fs_fill_commit(call, commit, clock_wall_ms(call->master->clock), &complete);
    inode->has_modification_ms = inode->has_modification_rest_ns = 1;
    inode->modification_ms = complete.modification_ms;
    inode->modification_rest_ns = complete.modification_rest_ns;
    inode->has_access_ms = inode->has_access_rest_ns = 1;
    inode->access_ms = complete.access_ms;
    inode->access_rest_ns = complete.access_rest_ns;
    inode->has_change_ms = 1;
    inode->change_ms = complete.change_ms;
    inode->has_completed = inode->completed = 1;
    inode->has_length_bytes = 1;
    inode->length_bytes = (uint64_t)commit->length;
}

static uint32_t mode_of_new(const struct fs_call *call, bool directory, bool last)
{
    const struct create *create = call->state;
    uint32_t mode = last ? create->mode : 0777 & ~call->master->permission.umask;

    return mode | (directory && create->in_group ? 02000u : 0u);
}

static Alluxd__Journal__NewInode *new_inode(struct fs_call *call, struct create *create,
                                            size_t index, bool last)
{
    struct arena *arena = call->arena;
    Alluxd__Journal__NewInode *inode = message_new(arena, &alluxd__journal__new_inode__descriptor);
    Alluxd__Journal__OptionalAttrs *opt_attrs =
        message_new(arena, &alluxd__journal__optional_attrs__descriptor);

    if (inode == NULL || opt_attrs == NULL) {
        return NULL;
    }
    if (last) {
        *opt_attrs = create->opt_attrs;
    }
    inode->has_directory = 1;
    inode->directory = !last || create->directory;
    inode->has_allow_exists = inode->allow_exists = !last;
    inode->owner = (char *)(uintptr_t)create->owner;
    inode->group = (char *)(uintptr_t)create->group;
    inode->has_mode = 1;
    inode->mode = mode_of_new(call, inode->directory, last);
    if (last && create->made != NULL && create->made->has_creation_time_ms) {
        inode->has_creation_ms = inode->has_modification_ms = inode->has_access_ms = 1;
        inode->creation_ms = inode->modification_ms = inode->access_ms =
            create->made->creation_time_ms;
    }
    if (last && create->made != NULL && create->made->commit != NULL) {
        copy_commit(call, create->made->commit, inode);
    }
    inode->has_completed = inode->completed |= last && create->link != NULL;
    inode->has_persistence = 1;
    bool later = inode->directory ? create->async : create->persist;
    inode->persistence = last && create->only_here ? ALLUXD__JOURNAL__PERSISTENCE__NOT_PERSISTED
                         : create->through         ? ALLUXD__JOURNAL__PERSISTENCE__PERSISTED
                         : later                   ? ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED
                                                   : ALLUXD__JOURNAL__PERSISTENCE__NOT_PERSISTED;
    if (!inode->directory) {
        inode->has_block_bytes = 1;
        inode->block_bytes = create->block_bytes;
    }
    if (create->fingerprints != NULL) {
        inode->fingerprint = (char *)create->fingerprints[index];
    }
    if (create->parent_pinned) {
        inode->has_pinned = inode->pinned = 1;
        if (create->parent_opt_attrs != NULL) {
            opt_attrs->n_pinned_media = create->parent_opt_attrs->n_pinned_media;
            opt_attrs->pinned_media = create->parent_opt_attrs->pinned_media;
        }
    }
    if (!last || create->link == NULL) {
        inherit_acl(create, opt_attrs, inode, arena);
    }
    if (index > 0) {
        inode->has_parent_index = 1;
        inode->parent_index = (uint32_t)index - 1;
    }
    if ((last && create->has_opt_attrs) || opt_attrs->n_pinned_media > 0 || opt_attrs->n_acl > 0 ||
        opt_attrs->n_default_acl > 0) {
        inode->opt_attrs = opt_attrs;
    }
    return inode;
}

static bool fill_create(struct fs_call *call, struct create *create,
                        Alluxd__Journal__CreateInodes *out)
{
    size_t count = 1, at = 0;
    const char *name = create->missing;

    for (const char *c = name; *c != '\0'; c++) {
        count += *c == '/';
    }
    uint64_t container = create->made != NULL ? id_container((uint64_t)create->made->file_id)
                                              : namespace_allocate(call->master->ns, count);
    out->inodes = arena_alloc(call->arena, count * sizeof(out->inodes[0]));
    if (out->inodes == NULL) {
        return false;
    }
    for (; at < count; at++) {
        size_t bytes = strcspn(name, "/");
        Alluxd__Journal__NewInode *inode = new_inode(call, create, at, at + 1 == count);

        if (inode == NULL) {
            return false;
        }
        inode->name = arena_strndup(call->arena, name, bytes);
        inode->has_container = 1;
        inode->container = container + at;
        out->inodes[at] = inode;
        name += bytes + (name[bytes] == '/');
        if (inode->name == NULL) {
            return false;
        }
    }
    out->n_inodes = count;
    out->has_parent_id = 1;
    out->parent_id = create->parent_id;
    out->has_overwrite = out->overwrite = create->overwrite;
    out->has_rewrite = out->rewrite = create->rewrite;
    out->has_if_existing_id = create->existing_id != 0;
    out->if_existing_id = create->existing_id;
    out->has_if_existing_persistence = create->replaces;
    out->if_existing_persistence = (Alluxd__Journal__Persistence)create->replaced_persistence;
    return true;
}

/* --- The reply --- */

/* Reply for an inode that was removed right after its creation. An error would make the client
 * create it again. */
static void reply_removed(struct fs_call *call)
{
    const struct create *create = call->state;
    const char *group = create->group == NULL ? caller_group(&call->caller) : create->group;
    int64_t now_ms = clock_wall_ms(call->master->clock), now_ns = times_from_ms(now_ms, 0);
    struct inode_view inode = {.id = call->result.id,
                               .parent_id = create->parent_id,
                               .name = path_name(create->path),
                               .owner = create->owner == NULL ? call->caller.user : create->owner,
                               .group = group,
                               .block_bytes = create->directory ? 0 : create->block_bytes,
                               .creation_ms = now_ms,
                               .modification_ns = now_ns,
                               .access_ns = now_ns,
                               .change_ns = now_ns,
                               .mode = mode_of_new(call, create->directory, true),
                               .directory = create->directory,
                               .link = create->link != NULL,
                               .completed = create->directory || create->link != NULL};
    struct mount_view mount;

    inode.name_bytes = (uint8_t)strlen(inode.name);
    if (create->link != NULL) {
        uint8_t *opt_attrs = arena_alloc(
            call->arena, alluxd__journal__optional_attrs__get_packed_size(&create->opt_attrs));

        if (opt_attrs == NULL) {
            fs_fail_memory(call);
            return;
        }
        inode.has_opt_attrs = true;
        inode.opt_attrs = opt_attrs;
        inode.opt_attrs_bytes =
            (uint32_t)alluxd__journal__optional_attrs__pack(&create->opt_attrs, opt_attrs);
    }
    namespace_rdlock(call->master->ns);
    /* the root mount always matches */
    (void)namespace_mount_of(call->master->ns, create->path, &mount, NULL);
    fs_audit_see(call, &inode);
    fs_reply_file_info(call, &inode, &mount, create->path);
    namespace_rdunlock(call->master->ns);
}

/* Reply with the FileInfo of the inode that this call, or an earlier try, created. */
static void reply_made(struct fs_call *call)
{
    const struct create *create = call->state;

    if (create->made != NULL) {
        Alluxd__Posix__MakeFilePResponse reply = ALLUXD__POSIX__MAKE_FILE_PRESPONSE__INIT;

        reply.delegation = call->delegation;
        reply.containers = call->containers;
        fs_reply(call, &reply.base);
        return;
    }
    if (create->directory && !create->reply_with_info) {
        fs_reply_empty(call);
        return;
    }
    if (!fs_reply_file_info_of(call, call->result.id)) {
        reply_removed(call);
    }
}

static uint64_t client_of(const struct create *create)
{
    return fs_client_of(create->common == NULL ? NULL : create->common->operationid);
}

static void made(struct fs_call *call)
{
    const struct create *create = call->state;

    ufs_sync_forget_absent(call->master->sync, create->path, false);
    fs_count(create->directory ? FS_DIRECTORIES_CREATED : FS_FILES_CREATED, 1);
    if (create->made != NULL && create->made->commit != NULL) {
        fs_count(FS_FILES_COMPLETED, 1);
    }
    if (create->persist) {
        persist_kick(call->master->persist);
    }
    fs_delegate(call, create->directory ? call->result.id : create->parent_id, client_of(create),
                create->delegation, reply_made);
}

/* False: the call has failed. */
static bool create_command(struct fs_call *call, Alluxd__Journal__CreateInodes *inodes,
                           Alluxd__Journal__Command *out)
{
    struct create *create = call->state;

    *out = fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_CREATE_INODES, create->common);
    if (!fill_create(call, create, inodes)) {
        fs_fail_memory(call);
        return false;
    }
    out->create_inodes = inodes;
    return true;
}

static void propose_create(struct fs_call *call)
{
    Alluxd__Journal__CreateInodes inodes = ALLUXD__JOURNAL__CREATE_INODES__INIT;
    Alluxd__Journal__Command command;

    if (create_command(call, &inodes, &command)) {
        fs_propose(call, &command, made);
    }
}

/* --- Write-through --- */

/* Create the missing directories in the UFS, and the last component if it is a directory or
 * link. */
static enum alx_code make_directories(struct fs_call *call, struct create *create)
{
    const char *name = create->missing;
    struct ufs_attributes attributes = {
        .owner = create->owner, .group = create->group, .mtime_ns = UFS_TIME_UNCHANGED};
    char at[PATH_BUFFER_BYTES], fingerprint[FINGERPRINT_BYTES];
    size_t made_count = 0;

    create->fingerprints =
        arena_zalloc(call->arena, (path_depth(create->path) + 1) * sizeof(char *));
    if (create->fingerprints == NULL) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    /* The UFS path is a suffix of the namespace path. */
    size_t skipped = strlen(create->path) - strlen(call->ufs_path);
    while (*name != '\0') {
        size_t bytes = strcspn(name, "/"), end = (size_t)(name - create->path) + bytes;
        bool last = name[bytes] == '\0';

        if (last && !create->directory && create->link == NULL) {
            break; /* the worker creates the file */
        }
        memcpy(at, create->path + skipped, end - skipped);
        at[end - skipped] = '\0';
        attributes.mode = (int32_t)mode_of_new(call, !last || create->directory, last);
        enum alx_code code = last && create->link != NULL
                                 ? persist_link(call->ufs, create->mount_uri, at, create->link,
                                                &attributes, fingerprint, &call->err)
                                 : persist_directory(call->ufs, create->mount_uri, at, &attributes,
                                                     fingerprint, &call->err);
        create->only_here = fingerprint[0] == '\0';
        if (code != ALX_OK) {
            return alx_wrap(&call->err, "making %.200s in the under file system", at);
        }
        create->fingerprints[made_count] = arena_strdup(call->arena, fingerprint);
        if (create->fingerprints[made_count++] == NULL) {
            return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
        name += bytes + !last;
    }
    return ALX_OK;
}

/* Return true if a concurrent create below the directory has persisted it. Its path lock covers
 * only its own path. */
static bool is_persisted(struct fs_call *call, const char *ufs_path)
{
    const struct create *create = call->state;
    size_t bytes = strlen(create->path) - strlen(call->ufs_path) + strlen(ufs_path);
    struct namespace_lookup found;
    char path[PATH_BUFFER_BYTES];

    memcpy(path, create->path, bytes);
    path[bytes] = '\0';
    namespace_rdlock(call->master->ns);
    namespace_lookup(call->master->ns, path, NULL, NULL, &found);
    namespace_rdunlock(call->master->ns);
    return found.found && found.inode.persistence == INODE_PERSISTED;
}

/* Undo the UFS changes after losing to a namespace-only create, which takes no path lock. Otherwise
 * the UFS entry would appear when that inode is removed. */
static void undo_in_ufs(struct fs_call *call)
{
    const struct create *create = call->state;
    enum ufs_type type = create->directory ? UFS_DIRECTORY : UFS_FILE;
    size_t missing = strlen(call->ufs_path) - strlen(create->missing);
    char at[PATH_BUFFER_BYTES];
    struct alx_error err;

    memcpy(at, call->ufs_path, strlen(call->ufs_path) + 1);
    if (!create->directory && (create->link == NULL || create->only_here)) {
        path_parent(at, at); /* the last component was not created */
        type = UFS_DIRECTORY;
    }
    while (strlen(at) > missing && !is_persisted(call, at)) {
        enum alx_code code = ufs_delete(call->ufs, at, type, &err);

        if (code != ALX_OK && code != ALX_NOT_FOUND) {
            LOG_WARN("event=creation_not_undone path=%s error=%s action=leave_to_sync",
                     log_text(call->path), log_text(err.message));
            return;
        }
        type = UFS_DIRECTORY;
        path_parent(at, at);
    }
}

/* Journal what was created in the UFS. */
static void propose_made(struct fs_call *call)
{
    const struct create *create = call->state;
    Alluxd__Journal__CreateInodes inodes = ALLUXD__JOURNAL__CREATE_INODES__INIT;
    Alluxd__Journal__Command command;
    struct alx_error err;

    if (!create_command(call, &inodes, &command) || !fs_change(call, &command, undo_in_ufs)) {
        return;
    }
    /* A namespace-only create may have added one of the intermediate directories meanwhile. */
    if (strchr(create->missing, '/') != NULL &&
        persist_ancestors(call->master, call->ufs, create->path, &err) != ALX_OK) {
        LOG_WARN("event=directories_not_persisted path=%s error=%s action=persist_later",
                 log_text(call->path), log_text(err.message));
    }
    fs_when_acked(call, made);
}

static void create_through(struct fs_call *call)
{
    struct create *create = call->state;
    enum alx_code code = persist_ancestors(call->master, call->ufs, create->path, &call->err);
    bool makes = create->directory || create->link != NULL || strchr(create->missing, '/') != NULL;

    if (code == ALX_OK && makes && !create->parent_listed) {
        code = fs_note_begun(call, create->common);
    }
    if (code == ALX_OK && makes) {
        code = make_directories(call, create);
    }
    if (code != ALX_OK) {
        fs_fail(call);
    } else if (makes) {
        propose_made(call);
    } else {
        propose_create(call);
    }
}

/* --- Request flow --- */

static void create_fresh(struct fs_call *call)
{
    struct create *create = call->state;
    bool there = false, repeated;
    enum alx_code code;

    namespace_rdlock(call->master->ns);
    repeated = fs_done_before(call, create->common);
    code = repeated ? ALX_OK : check_path(call, create, &there);
    namespace_rdunlock(call->master->ns);
    bool needs_lock = create->through || create->replaces;
    struct delegation_change change = {.directory_id = create->parent_id,
                                       .client = client_of(create),
                                       .at_once = create->made != NULL};
    if (code != ALX_OK) {
        fs_fail(call);
    } else if (repeated) {
        fs_when_acked(call, reply_made);
    } else if (there) {
        reply_made(call);
    } else if (needs_lock && !call->changing) {
        fs_lock_paths(call, create->path, NULL, create_fresh);
    } else if (!fs_begin_change(call, &change)) {
        return;
    } else if (create->through) {
        fs_run_on_mount(call, create->path, true, create_through);
    } else if (create->made != NULL && create->made->commit != NULL) {
        fs_locate_blocks(call,
                         (struct fs_blocks){.commit = create->made->commit,
                                            .file_id = create->made->file_id,
                                            .block_bytes = create->block_bytes},
                         propose_create);
    } else {
        propose_create(call);
    }
}

static bool was_begun(const struct fs_call *call, const struct create *create)
{
    bool begun;

    namespace_rdlock(call->master->ns);
    begun = fs_begun_before(call, create->common);
    namespace_rdunlock(call->master->ns);
    return begun;
}

void create_start(struct fs_call *call, struct create *create)
{
    struct fs_freshness freshness = fs_freshness_of(call, SYNC_SELF, create->common, NULL);

    /* Always check the UFS, or the new file could hide and later overwrite one that was never
     * loaded. The configured load type NEVER applies only to reads. */
    freshness.load = SYNC_LOAD_UNLISTED;
    /* Skip the UFS if the client already owns the name, or if an earlier try may have created
     * it. */
    if (create->made != NULL || (create->rewrite && aside_is_rewritten(path_name(create->path))) ||
        (create->through && was_begun(call, create))) {
        freshness.load = SYNC_LOAD_NEVER;
        freshness.interval_ms = -1;
    }
    if (create->rewrite && watchers_have(call->master->watchers, client_of(create))) {
        create->opt_attrs.has_writer_id = create->has_opt_attrs = true; /* see upkeep/abandoned.h */
        create->opt_attrs.writer_id = client_of(create);
    }
    fs_freshen(call, create->path, freshness, create_fresh);
}
