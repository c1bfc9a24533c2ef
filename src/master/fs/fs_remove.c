/* Remove. remove_fresh() checks the inode, remove_from_ufs() deletes it in the UFS under the path
 * lock, and propose_delete() deletes the inode.
 *
 * The UFS goes first. A crash in between leaves an inode without a file, which a sync repairs. In
 * the other order a deleted file would reappear. */
#include "master/fs/fs_service.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/aside.h"
#include "common/base/log.h"
#include "common/base/times.h"
#include "master/fs/fs_delegate.h"
#include "master/jobs/jobs.h"
#include "master/metastore/id_stack.h"
#include "master/metastore/inode_version.h"
#include "master/persist/persist.h"

#define PAGE 256u
#define NOT_EMPTY_ATTEMPTS 100u
#define NOT_EMPTY_WAIT_US 20000u
#define MOVED_MS 60000 /* a moving client removes the source this soon after the copy */

struct removal {
    const Alluxio__Grpc__File__DeletePOptions *options; /* never NULL */
    uint64_t id, parent_id;
    const char *name;
    bool directory, in_ufs;
    bool incomplete;            /* a file that is being written */
    bool persisting;            /* a persist attempt may be running */
    struct ufs_attributes kept; /* to restore a directory */
    uint8_t persistence;
    int64_t copied_ms; /* start of a job that copied it, see find_copy(); 0: none */
};

static const Alluxio__Grpc__File__DeletePOptions *options_of(const struct fs_call *call)
{
    static const Alluxio__Grpc__File__DeletePOptions none =
        ALLUXIO__GRPC__FILE__DELETE_POPTIONS__INIT;
    const Alluxio__Grpc__File__DeletePRequest *request = call->request;

    return request->options == NULL ? &none : request->options;
}

static void removed(struct fs_call *call)
{
    const struct removal *removal = call->state;

    fs_count(FS_PATHS_DELETED, call->result.count);
    if (removal->incomplete && removal->in_ufs && removal->options->alluxioonly) {
        ufs_sync_mark_stale(call->master->sync, call->path); /* it may have hidden a UFS file */
    }
    if (removal->options->syncparentnexttime) {
        char parent[PATH_BUFFER_BYTES];

        path_parent(call->path, parent);
        ufs_sync_mark_stale(call->master->sync, parent);
    }
    fs_reply_empty(call);
}

/* Recreate the UFS directory after the journal refused. A client may have added a name meanwhile,
 * which a sync would otherwise remove with the directory. */
static void restore_directory(struct fs_call *call)
{
    const struct removal *removal = call->state;
    struct alx_error err;

    if (ufs_mkdir(call->ufs, call->ufs_path, &removal->kept, &err) != ALX_OK) {
        LOG_WARN("event=removal_not_undone path=%s error=%s action=leave_to_sync",
                 log_text(call->path), log_text(err.message));
    }
}

static bool is_in_ufs(const struct removal *removal)
{
    return removal->in_ufs && !removal->options->alluxioonly;
}

static void propose_delete(struct fs_call *call)
{
    const struct removal *removal = call->state;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_DELETE, removal->options->commonoptions);
    Alluxd__Journal__Delete change = ALLUXD__JOURNAL__DELETE__INIT;

    change.has_id = change.has_parent_id = change.has_recursive = 1;
    change.id = removal->id;
    change.parent_id = removal->parent_id;
    change.name = (char *)removal->name;
    change.recursive = removal->options->recursive;
    /* Abort if a persist finishes first, which would leave the file in the UFS. */
    change.has_if_persistence = !removal->options->alluxioonly;
    change.if_persistence = (Alluxd__Journal__Persistence)removal->persistence;
    command.delete_ = &change;
    if (!removal->directory || !is_in_ufs(removal)) {
        fs_propose(call, &command, removed);
    } else if (fs_change(call, &command, restore_directory)) { /* already deleted in the UFS */
        fs_when_acked(call, removed);
    }
}

/* --- The UFS's tree --- */

struct names {
    struct text_list list; /* directories end in '/' */
    bool failed;
};

static bool names_add(void *context, const char *name, const struct ufs_status *status)
{
    struct names *names = context;
    char *text = NULL;

    names->failed = asprintf(&text, "%s%s", name, status->type == UFS_DIRECTORY ? "/" : "") < 0;
    if (!names->failed) {
        names->failed = !text_list_add(&names->list, text);
        free(text);
    }
    return !names->failed;
}

/* NOT_FOUND yields an empty list. */
static enum alx_code list_names(struct fs_call *call, const char *path, struct names *out)
{
    enum alx_code code = ufs_list(call->ufs, path, names_add, out, &call->err);

    if (out->failed) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory to delete %.200s", path);
    }
    if (code == ALX_NOT_FOUND) {
        alx_error_clear(&call->err);
        return ALX_OK;
    }
    return code;
}

static bool is_directory(const char *name)
{
    return name[strlen(name) - 1] == '/';
}

/* Join @path, relative to the mount, and @name without its trailing '/'. */
static bool join_name(const char *path, const char *name, char *out)
{
    char plain[LIMIT_NAME_BYTES + 2];
    size_t bytes = strcspn(name, "/");

    if (bytes > LIMIT_NAME_BYTES) {
        return false;
    }
    memcpy(plain, name, bytes);
    plain[bytes] = '\0';
    return path_join(path, plain, out);
}

static enum alx_code fail_unknown(struct fs_call *call, const char *path, const char *name)
{
    return alx_fail(&call->err, ALX_FAILED_PRECONDITION,
                    "Failed to delete 1 paths from the under file system: %.200s (UFS dir not in "
                    "sync: it has %.100s. Sync UFS, or delete with unchecked flag.)",
                    path, name);
}

/* A directory still to process. The stack is on the heap, since a tree can be too deep to
 * recurse. */
struct directory {
    struct list_node link;
    uint64_t id; /* in the namespace; 0 where it does not matter */
    unsigned attempts;
    bool listed;
    char path[];
};

static enum alx_code push_directory(struct fs_call *call, struct list_node *todo, const char *path,
                                    uint64_t id)
{
    size_t bytes = strlen(path) + 1;
    struct directory *directory = calloc(1, sizeof(*directory) + bytes);

    if (directory == NULL) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory to delete %.200s", path);
    }
    directory->id = id;
    memcpy(directory->path, path, bytes);
    list_push_front(todo, &directory->link);
    return ALX_OK;
}

static void pop_directory(struct list_node *todo)
{
    free(container_of(list_pop_front(todo), struct directory, link));
}

static void free_directories(struct list_node *todo)
{
    while (!list_empty(todo)) {
        pop_directory(todo);
    }
}

static enum alx_code check_names(struct fs_call *call, const struct directory *directory,
                                 struct list_node *todo)
{
    const char *path = directory->path;
    struct names names = {0};
    enum alx_code code = list_names(call, path, &names);
    char child_path[PATH_BUFFER_BYTES];

    for (size_t i = 0; code == ALX_OK && i < names.list.count; i++) {
        struct inode_view child;
        const char *name = names.list.items[i];

        namespace_rdlock(call->master->ns);
        bool known =
            namespace_child(call->master->ns, directory->id, name, strcspn(name, "/"), &child);
        uint64_t child_id = known ? child.id : 0;
        bool same_kind = known && child.directory == is_directory(name);
        namespace_rdunlock(call->master->ns);
        if (!same_kind) {
            code = fail_unknown(call, path, name);
        } else if (is_directory(name)) {
            code = join_name(path, name, child_path)
                       ? push_directory(call, todo, child_path, child_id)
                       : fail_unknown(call, path, name);
        }
    }
    text_list_deinit(&names.list);
    return code;
}

/* Check that the namespace knows every UFS entry below the directory, so that nothing unseen is
 * deleted. */
static enum alx_code check_known(struct fs_call *call, uint64_t directory_id, const char *path)
{
    struct list_node todo;
    enum alx_code code;

    list_init(&todo);
    code = push_directory(call, &todo, path, directory_id);
    while (code == ALX_OK && !list_empty(&todo)) {
        struct directory *first = container_of(list_pop_front(&todo), struct directory, link);

        code = check_names(call, first, &todo);
        free(first);
    }
    free_directories(&todo);
    return code;
}

/* Retry check_known() briefly. Files of a running or obsolete persist attempt vanish soon. */
static enum alx_code check_known_soon(struct fs_call *call, uint64_t directory_id, const char *path)
{
    for (unsigned attempt = 0;; attempt++) {
        enum alx_code code = check_known(call, directory_id, path);

        if (code != ALX_FAILED_PRECONDITION || attempt == NOT_EMPTY_ATTEMPTS ||
            rpc_call_cancelled(call->rpc)) {
            return code;
        }
        alx_error_clear(&call->err);
        (void)usleep(NOT_EMPTY_WAIT_US);
    }
}

/* @top: the requested path, not a descendant. If the entry's type was changed externally, it counts
 * as deleted, and a sync later loads the new entry. */
static enum alx_code delete_one(struct fs_call *call, const char *path, enum ufs_type type,
                                bool top)
{
    enum alx_code code = top ? ufs_delete(call->ufs, path, type, &call->err)
                             : ufs_delete_in_tree(call->ufs, path, type, &call->err);

    if (code == ALX_NOT_FOUND ||
        (code != ALX_OK && call->err.posix == (type == UFS_DIRECTORY ? ENOTDIR : EISDIR))) {
        alx_error_clear(&call->err);
        return ALX_OK;
    }
    return code;
}

/* Delete the files of a directory and queue its subdirectories. */
static enum alx_code delete_files(struct fs_call *call, const char *path, struct list_node *todo)
{
    struct names names = {0};
    enum alx_code code = list_names(call, path, &names);
    char child_path[PATH_BUFFER_BYTES];
    size_t files = 0;

    for (size_t i = 0; code == ALX_OK && i < names.list.count; i++) {
        char *name = names.list.items[i];

        if (!is_directory(name)) {
            names.list.items[i] = names.list.items[files]; /* the files come first */
            names.list.items[files++] = name;
        } else if (join_name(path, name, child_path)) {
            code = push_directory(call, todo, child_path, 0);
        } else {
            code = fail_unknown(call, path, name);
        }
    }
    if (code == ALX_OK) {
        code = ufs_delete_files(call->ufs, path, (const char *const *)names.list.items, files,
                                &call->err);
    }
    text_list_deinit(&names.list);
    return code;
}

/* Wait and return true if the directory should be listed again. A running persist attempt makes it
 * briefly non-empty, with a name that listings hide. */
static bool wait_for_empty(struct fs_call *call, enum alx_code code, struct directory *directory)
{
    if (code != ALX_FAILED_PRECONDITION || call->err.posix != ENOTEMPTY ||
        directory->attempts == NOT_EMPTY_ATTEMPTS || rpc_call_cancelled(call->rpc)) {
        return false;
    }
    alx_error_clear(&call->err);
    directory->attempts++;
    (void)usleep(NOT_EMPTY_WAIT_US);
    return true;
}

static enum alx_code delete_tree(struct fs_call *call, const char *path)
{
    struct list_node todo;
    enum alx_code code;

    list_init(&todo);
    code = push_directory(call, &todo, path, 0);
    while (code == ALX_OK && !list_empty(&todo)) {
        struct directory *first = container_of(todo.next, struct directory, link);

        if (!first->listed) {
            first->listed = true;
            code = delete_files(call, first->path, &todo);
            continue;
        }
        code = delete_one(call, first->path, UFS_DIRECTORY, first->link.next == &todo);
        if (wait_for_empty(call, code, first)) {
            first->listed = false;
            code = ALX_OK;
        } else {
            pop_directory(&todo);
        }
    }
    free_directories(&todo);
    return code;
}

static void remove_from_ufs(struct fs_call *call)
{
    struct removal *removal = call->state;
    enum alx_code code = ALX_OK;

    if (removal->directory && (!removal->options->unchecked || removal->copied_ms != 0)) {
        code = check_known_soon(call, removal->id, call->ufs_path);
    }
    if (code == ALX_OK) {
        code = removal->directory ? delete_tree(call, call->ufs_path)
                                  : delete_one(call, call->ufs_path, UFS_FILE, true);
    }
    if (code != ALX_OK) {
        fs_fail(call);
    } else {
        propose_delete(call);
    }
}

/* --- Checks --- */

/* Fail if @inode changed after the copy of the tree began, since the change would be lost. */
static enum alx_code check_unchanged(struct fs_call *call, const struct inode_view *inode)
{
    const struct removal *removal = call->state;

    return removal->copied_ms == 0 || times_to_ms(inode->change_ns) < removal->copied_ms
               ? ALX_OK
               : alx_fail(&call->err, ALX_FAILED_PRECONDITION,
                          "Cannot delete %.300s: %s was changed or added since the copying began. "
                          "Copy that, too, or delete all by `fs rm -R`",
                          call->path, inode->name);
}

/* Drops the lock between pages. */
static enum alx_code check_directory(struct fs_call *call, uint64_t id, struct id_stack *todo)
{
    struct namespace *ns = call->master->ns;
    char after[LIMIT_NAME_BYTES + 1] = "", path[PATH_BUFFER_BYTES];
    struct inode_view views[PAGE], self;
    enum alx_code code = ALX_OK;
    size_t count;

    do {
        namespace_rdlock(ns);
        count = namespace_next_children(ns, id, after, views, PAGE);
        if (count > 0 && namespace_get(ns, id, &self)) {
            code = permission_check(&call->caller, &self, PERMISSION_WRITE | PERMISSION_EXECUTE,
                                    namespace_path(ns, id, path) ? path : call->path, &call->err);
        }
        for (size_t i = 0; code == ALX_OK && i < count; i++) {
            code = check_unchanged(call, &views[i]);
            if (views[i].directory && views[i].length_bytes > 0) {
                id_stack_push(todo, views[i].id);
            }
        }
        namespace_rdunlock(ns);
    } while (code == ALX_OK && count == PAGE);
    return code;
}

/* Return true if a FUSE client is writing a new version of some file in the directory. Only that
 * client knows of which file. */
static bool is_written_beside(const struct namespace *ns, uint64_t directory_id)
{
    char after[LIMIT_NAME_BYTES + 1] = "./"; /* before the first digit */
    struct inode_view views[PAGE];
    size_t count;

    do {
        count = namespace_next_children(ns, directory_id, after, views, PAGE);
        for (size_t i = 0; i < count; i++) {
            const struct inode_view *view = &views[i];

            if (view->name[0] != '.' || view->name[1] > '9') {
                return false;
            }
            if (!view->completed && aside_is_rewritten(view->name)) {
                return true;
            }
        }
    } while (count == PAGE);
    return false;
}

/* Check that the file still has the caller's @version and is not being rewritten. Under the
 * lock. */
static enum alx_code check_version(struct fs_call *call, const struct inode_view *inode,
                                   uint64_t version)
{
    if (inode->directory || inode_version(inode) != version) {
        return alx_fail(&call->err, ALX_FAILED_PRECONDITION, "%.300s was changed meanwhile",
                        call->path);
    }
    return inode->completed && !is_written_beside(call->master->ns, inode->parent_id)
               ? ALX_OK
               : alx_fail(&call->err, ALX_FAILED_PRECONDITION,
                          "%.300s may be open: a program is rewriting a file in its directory",
                          call->path);
}

/* Under the lock. */
static enum alx_code check_removal(struct fs_call *call, struct removal *removal)
{
    struct namespace_lookup found;
    enum alx_code code = fs_lookup_nofollow(call, call->path, &found);
    const struct inode_view *inode = &found.inode;

    if (code != ALX_OK) {
        return code;
    }
    if (removal->options->has_folder && inode->directory != (removal->options->folder != 0)) {
        return alx_fail_posix(&call->err, ALX_INVALID_ARGUMENT, inode->directory ? EISDIR : ENOTDIR,
                              "Cannot delete %.300s: it is %s directory", call->path,
                              inode->directory ? "a" : "no");
    }
    if (inode->directory && inode->length_bytes > 0 && !removal->options->recursive) {
        return alx_fail_posix(&call->err, ALX_FAILED_PRECONDITION, ENOTEMPTY,
                              "Cannot delete non-empty directory %.300s because recursive is set "
                              "to false",
                              call->path);
    }
    if (inode->parent_id == 0) {
        return alx_fail_posix(&call->err, ALX_INVALID_ARGUMENT, EBUSY,
                              "Cannot delete the root directory");
    }
    if (inode->mount_point || namespace_has_mount_below(call->master->ns, call->path)) {
        /* Hadoop clients would report INVALID_ARGUMENT as a missing directory. */
        return alx_fail_posix(&call->err, ALX_PERMISSION_DENIED, EBUSY,
                              "Cannot delete %.300s: a mount point lies there, unmount it first",
                              call->path);
    }
    code = fs_check_parent_writable(call, inode, call->path);
    if (code == ALX_OK) {
        code = check_unchanged(call, inode);
    }
    if (code == ALX_OK && removal->options->has_ifversion) {
        code = check_version(call, inode, removal->options->ifversion);
    }
    if (code == ALX_OK && !removal->options->alluxioonly) {
        code = fs_check_writable_mount(call, &found.mount, call->path);
    }
    enum persist_stage stage = persist_stage(call->master->persist, inode);
    removal->id = inode->id;
    removal->parent_id = inode->parent_id;
    removal->name = path_name(call->path);
    removal->directory = inode->directory;
    removal->incomplete = !inode->directory && !inode->completed;
    removal->in_ufs = inode_is_in_ufs(inode) || stage == PERSIST_MAY_BE_DONE;
    removal->persisting = stage != PERSIST_NOT_BEGUN;
    removal->persistence = inode->persistence;
    removal->kept = (struct ufs_attributes){.owner = arena_strdup(call->arena, inode->owner),
                                            .group = arena_strdup(call->arena, inode->group),
                                            .mode = (int32_t)inode->mode,
                                            .mtime_ns = UFS_TIME_UNCHANGED};
    return code;
}

/* With deleteMountPoint: the deepest mount at or below the path, 0 when there is none (left). */
static int64_t mount_below(struct fs_call *call)
{
    struct mount_view view;
    int64_t id = 0;

    namespace_rdlock(call->master->ns);
    for (size_t i = 0; namespace_mount_at(call->master->ns, i, &view); i++) {
        if (strcmp(view.path, "/") != 0 && path_has_prefix(view.path, call->path)) {
            id = view.id; /* in order of paths: the last is no ancestor of another */
        }
    }
    namespace_rdunlock(call->master->ns);
    return id;
}

/* Check the mount policy for every mount that deleteMountPoint would remove. Under the lock. */
static enum alx_code check_mounts_below(struct fs_call *call)
{
    struct mount_view view;
    enum alx_code code = ALX_OK;

    for (size_t i = 0; code == ALX_OK && namespace_mount_at(call->master->ns, i, &view); i++) {
        if (strcmp(view.path, "/") != 0 && path_has_prefix(view.path, call->path)) {
            code = fs_check_mount_policy(call, view.info);
        }
    }
    return code;
}

static bool unmount_below(struct fs_call *call)
{
    for (int64_t id; (id = mount_below(call)) != 0;) {
        Alluxd__Journal__Command command =
            fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_UNMOUNT, NULL);
        Alluxd__Journal__Unmount unmount = ALLUXD__JOURNAL__UNMOUNT__INIT;

        unmount.has_mount_id = 1;
        unmount.mount_id = id;
        command.unmount = &unmount;
        if (!fs_change(call, &command, NULL)) {
            return false;
        }
        ufs_mounts_drop(call->master->mounts, id);
        ufs_sync_forget_all(call->master->sync);
    }
    return true;
}

/* Files always need the path lock: a new version may be replacing them in the UFS right now. */
static bool needs_path_lock(const struct removal *removal)
{
    return (removal->in_ufs || removal->persisting || !removal->directory) &&
           !removal->options->alluxioonly;
}

static void remove_checked(struct fs_call *call)
{
    if (is_in_ufs(call->state)) {
        fs_run_on_mount(call, call->path, true, remove_from_ufs);
    } else {
        propose_delete(call);
    }
}

/* Deleting a tree takes WRITE and EXECUTE on each directory in it. */
static void check_then_remove(struct fs_call *call)
{
    const struct removal *removal = call->state;
    struct id_stack todo = {0};
    enum alx_code code = ALX_OK;
    uint64_t id;

    id_stack_push(&todo, removal->id);
    while (code == ALX_OK && id_stack_pop(&todo, &id)) {
        code = check_directory(call, id, &todo);
    }
    if (id_stack_close(&todo, code, &call->err) != ALX_OK) {
        fs_fail(call);
        return;
    }
    remove_checked(call);
}

static bool begin_change(struct fs_call *call, const struct removal *removal)
{
    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common =
        removal->options->commonoptions;
    struct delegation_change change = {
        .directory_id = removal->id,
        .client = fs_client_of(common == NULL ? NULL : common->operationid)};

    return fs_begin_change(call, &change);
}

/* False: the call has failed. *out_repeated: it was done before. */
static bool check_first(struct fs_call *call, bool *out_repeated)
{
    struct removal *removal = call->state;

    namespace_rdlock(call->master->ns);
    *out_repeated = fs_done_before(call, removal->options->commonoptions);
    enum alx_code code = *out_repeated ? ALX_OK : check_removal(call, removal);
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fs_fail(call);
    }
    return code == ALX_OK;
}

static void remove_fresh(struct fs_call *call)
{
    const struct removal *removal = call->state;
    bool repeated;

    if (!check_first(call, &repeated)) {
        return;
    }
    if (repeated) {
        fs_when_acked(call, fs_reply_empty);
    } else if (needs_path_lock(removal) && !call->changing) {
        fs_lock_paths(call, call->path, NULL, remove_fresh);
    } else if (removal->directory && !begin_change(call, removal)) {
        return; /* a client may be making files in it */
    } else if (removal->directory && removal->options->recursive &&
               (!call->caller.superuser || removal->copied_ms != 0)) {
        fs_run_in(call, call->master->lists, check_then_remove);
    } else {
        remove_checked(call);
    }
}

static struct fs_freshness freshness_of(const struct fs_call *call, enum sync_depth depth)
{
    const struct removal *removal = call->state;
    struct fs_freshness freshness =
        fs_freshness_of(call, depth, removal->options->commonoptions, NULL);

    freshness.load = removal->options->alluxioonly ? SYNC_LOAD_NEVER : SYNC_LOAD_ONCE;
    return freshness;
}

/* Load the subtree, since unlisted entries are deleted too. Check permissions first. */
static void load_tree(struct fs_call *call)
{
    const struct removal *removal = call->state;
    bool repeated;

    if (!check_first(call, &repeated)) {
        return;
    }
    if (repeated || !removal->directory) {
        remove_fresh(call);
    } else {
        fs_freshen(call, call->path, freshness_of(call, SYNC_RECURSIVE), remove_fresh);
    }
}

static void unmount_then_remove(struct fs_call *call)
{
    struct namespace_lookup found;

    namespace_rdlock(call->master->ns);
    enum alx_code code = fs_lookup_nofollow(call, call->path, &found);
    bool was_mount = code == ALX_OK && found.inode.mount_point;
    if (code == ALX_OK) {
        code = fs_check_parent_writable(call, &found.inode, call->path);
    }
    if (code == ALX_OK) {
        code = check_mounts_below(call);
    }
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fs_fail(call);
    } else if (!unmount_below(call)) {
        return;
    } else if (was_mount) { /* the unmount removed the mount point */
        fs_reply_empty(call);
    } else {
        remove_fresh(call);
    }
}

static void freshen_then_remove(struct fs_call *call)
{
    const Alluxio__Grpc__File__DeletePOptions *options = options_of(call);
    bool tree = options->recursive && !options->unchecked;

    /* A directory must be empty in the UFS too. */
    fs_freshen(
        call, call->path,
        freshness_of(call, options->recursive || options->unchecked ? SYNC_SELF : SYNC_CHILDREN),
        tree ? load_tree : remove_fresh);
}

/* Alluxio's `fs distributedMv` copies a tree with a job and then removes it with this call. Find
 * that job, so that the removal fails if the tree has changed since. */
static void find_copy(struct fs_call *call)
{
    const struct jobs_filter filter = {.path = call->path, .kind = ALLUXD__JOBS__PLAN__KIND_COPY};
    struct removal *removal = call->state;
    Alluxd__Jobs__Job **jobs;
    size_t count;

    if (jobs_get(call->master->jobs, &filter, call->arena, &jobs, &count, &call->err) != ALX_OK) {
        fs_fail(call);
        return;
    }
    for (size_t i = 0; i < count && removal->copied_ms == 0; i++) {
        const Alluxd__Jobs__Progress *progress = jobs[i]->progress;

        if (progress->state == ALLUXD__JOBS__STATE__SUCCEEDED && fs_is_own_job(call, jobs[i]) &&
            progress->end_ms + MOVED_MS > clock_wall_ms(call->master->clock)) {
            removal->copied_ms = progress->start_ms;
        }
    }
    freshen_then_remove(call);
}

void fs_remove(struct fs_call *call)
{
    const Alluxio__Grpc__File__DeletePRequest *request = call->request;
    struct removal *removal = fs_new_state(call, sizeof(*removal));

    if (removal == NULL || !fs_parse_path(call, request->path, &call->path)) {
        return;
    }
    removal->options = options_of(call);
    if (removal->options->deletemountpoint && mount_below(call) != 0) {
        fs_run_in(call, call->master->lists, unmount_then_remove);
        return;
    }
    if (removal->options->recursive && removal->options->unchecked) {
        fs_run_in(call, call->master->names, find_copy);
    } else {
        freshen_then_remove(call);
    }
}
