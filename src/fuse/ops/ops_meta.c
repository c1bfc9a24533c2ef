/* Names and attributes. op_lookup() resolves a name on the master and gives the kernel a node
 * (node.h). op_getattr() serves the cached status while it is valid, and otherwise fetches it.
 * op_setattr() passes changes to the master or to the local writer. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/times.h"
#include "fuse/inode/truncate_wait.h"
#include "fuse/kernel/identity.h"
#include "fuse/ops/invalidate.h"
#include "fuse/ops/ops.h"

#define LATE_REPLIES_MAX 1000u /* to one lookup, each overtaken by a local change of the name */
#define STATFS_BLOCK_BYTES 16384u
/* No other client adds a name to a delegated directory, or for 200 ms afterwards (posix.proto). */
#define DELEGATED_NEGATIVE_NS 150000000u

/* Return the timeout for a negative dentry. */
static uint64_t negative_entry_ns(struct mount *mount, struct node *directory, const char *name)
{
    uint64_t wanted_ns = mount->options.negative_timeout_ns;
    char path[PATH_BUFFER_BYTES];

    return wanted_ns < DELEGATED_NEGATIVE_NS &&
                   node_child_path(mount->nodes, directory, name, path) &&
                   alx_fs_knows(mount->fs, path)
               ? DELEGATED_NEGATIVE_NS
               : wanted_ns;
}

/* Get the node and status of a name, and add a lookup reference. */
static enum alx_code look_up(fuse_req_t request, struct node *directory, const char *name,
                             struct node **out_node, struct alx_status **out_status,
                             struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    struct alx_status *status = NULL;
    char path[PATH_BUFFER_BYTES];
    uint64_t asked_ns = clock_mono_ns(clock_real());
    unsigned restarts = 0, late_replies = 0;
    enum alx_code code;
    bool late;

    *out_node = node_look_up_known(mount->nodes, directory, name, asked_ns, out_status);
    if (*out_node != NULL) {
        return ALX_OK;
    }
    do { /* retry if this mount changes the name, or another client moved the directory */
        alx_status_free(status);
        status = NULL;
        late = false;
        code = op_path(mount, directory, name, path, err);
        if (code == ALX_OK) {
            op_may_wait_for_path(request, path);
            asked_ns = clock_mono_ns(clock_real());
            code = alx_fs_get_status(mount->fs, path, ALX_SYNC_DEFAULT, &status, err);
        }
        if (code == ALX_OK) {
            *out_node = node_look_up(mount->nodes, directory, name, status, asked_ns, &late);
        }
    } while (late ? ++late_replies < LATE_REPLIES_MAX
                  : code != ALX_OK && op_follow(request, directory, &restarts, err));
    if (code == ALX_OK && *out_node == NULL) {
        alx_status_free(status);
        code = late ? alx_fail_posix(err, ALX_ABORTED, ESTALE, "%s keeps changing", path)
                    : alx_fail_posix(err, ALX_RESOURCE_EXHAUSTED, ENOMEM, "lookup: out of memory");
    }
    if (code == ALX_OK) {
        *out_status = status;
    }
    return code;
}

/* --- File handles: name_to_handle_at(2), NFS servers --- */

/* Like look_up(), but if another client moved the file, move its existing node here. */
static enum alx_code step_to(fuse_req_t request, struct node *directory, const char *name,
                             struct node **out_node, struct alx_status **out_status,
                             struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    struct alx_status *status = NULL;
    struct node *node;
    char path[PATH_BUFFER_BYTES];
    enum alx_code code = op_path(mount, directory, name, path, err);

    if (code == ALX_OK) {
        code = alx_fs_get_status(mount->fs, path, ALX_SYNC_DEFAULT, &status, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    node = node_look_up_again(mount->nodes, node_ino_of(mount->nodes, status->file_id));
    if (node == NULL || node->unlinked || node_ino(mount->nodes, node) == FUSE_ROOT_ID) {
        alx_status_free(status);
        if (node != NULL) {
            node_forget(mount->nodes, node, 1);
        }
        return look_up(request, directory, name, out_node, out_status, err);
    }
    if (!invalidator_before_move(mount, node, directory, name) ||
        !node_move(mount->nodes, node, directory, name)) {
        alx_status_free(status);
        node_forget(mount->nodes, node, 1);
        return alx_fail_posix(err, ALX_RESOURCE_EXHAUSTED, ENOMEM, "file handle: out of memory");
    }
    *out_node = node;
    *out_status = status;
    return ALX_OK;
}

/* Walk to @wanted one component at a time. Get its node and status, and add a lookup reference. */
static enum alx_code walk_to(fuse_req_t request, const char *wanted, struct node **out_node,
                             struct alx_status **out_status, struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    struct node *node = node_of(mount->nodes, FUSE_ROOT_ID);
    struct alx_status *status = NULL;
    char root[PATH_BUFFER_BYTES], path[PATH_BUFFER_BYTES];
    char *rest = NULL, *name;
    enum alx_code code = op_path(mount, node, NULL, root, err);

    if (code == ALX_OK && (!path_has_prefix(wanted, root) || strcmp(wanted, root) == 0)) {
        code = alx_fail(err, ALX_NOT_FOUND, "%.300s is not below the mounted path", wanted);
    }
    if (code != ALX_OK) {
        return code;
    }
    (void)snprintf(path, sizeof(path), "%s", wanted + strlen(root));
    for (name = strtok_r(path, "/", &rest); code == ALX_OK && name != NULL;
         name = strtok_r(NULL, "/", &rest)) {
        struct node *directory = node;

        alx_status_free(status);
        status = NULL;
        code = step_to(request, directory, name, &node, &status, err);
        node_forget(mount->nodes, directory, 1); /* its child holds it */
    }
    *out_node = node;
    *out_status = status;
    return code;
}

/* Return true if a request by path may have failed because the file was moved. */
static bool may_have_moved(enum alx_code code)
{
    return code == ALX_NOT_FOUND || code == ALX_ABORTED;
}

/* Find a file by id. Get its node and status, and add a lookup reference. NOT_FOUND: the file is
 * gone. ESTALE: other clients keep moving it. */
static enum alx_code find_by_file_id(fuse_req_t request, int64_t file_id, struct node **out_node,
                                     struct alx_status **out_status, struct alx_error *err)
{
    unsigned attempt = 0;
    enum alx_code code;

    do {
        struct alx_status *found = NULL;

        alx_fs_expect_nothing();
        if (alx_fs_find(mount_of(request)->fs, file_id, &found, err) != ALX_OK) {
            return err->code;
        }
        code = walk_to(request, found->path, out_node, out_status, err);
        alx_status_free(found);
    } while (may_have_moved(code) && ++attempt < OP_ATTEMPTS_MAX);
    if (may_have_moved(code)) {
        err->posix = ESTALE;
    }
    return code;
}

/* Get the node and status for @ino, which the kernel has forgotten. NOT_FOUND: the file is gone. */
static enum alx_code find_by_ino(fuse_req_t request, fuse_ino_t ino, struct node **out_node,
                                 struct alx_status **out_status, struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    struct node *node = node_look_up_again(mount->nodes, ino);
    int64_t file_id = node_file_of(mount->nodes, ino);
    enum alx_code code = ALX_NOT_FOUND;

    if (node != NULL) { /* it may have a new version, with another id */
        node_lock(mount->nodes, node);
        file_id = node->file_id;
        node_unlock(mount->nodes, node);
    }
    op_may_wait(request);
    if (node != NULL && !node->unlinked) {
        code = op_status(request, node, false, out_status, err);
    }
    if (code == ALX_OK) {
        *out_node = node;
        return ALX_OK;
    }
    if (node != NULL) {
        node_forget(mount->nodes, node, 1);
    }
    if (!may_have_moved(code)) {
        return code;
    }
    code = file_id == 0 ? alx_fail(err, ALX_NOT_FOUND, "the file handle refers to no file")
                        : find_by_file_id(request, file_id, out_node, out_status, err);
    if (code == ALX_OK && node_ino(mount->nodes, *out_node) != ino) {
        node_forget(mount->nodes, *out_node, 1);
        alx_status_free(*out_status);
        code = alx_fail(err, ALX_NOT_FOUND, "the handle's file was replaced");
    }
    return code;
}

bool op_follow(fuse_req_t request, struct node *directory, unsigned *restarts,
               struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    struct alx_status *status = NULL;
    struct node *node = NULL;
    char path[PATH_BUFFER_BYTES];
    bool moved = err->code == ALX_ABORTED && (err->posix == 0 || err->posix == ESTALE);

    /* A lookup may also have detached the directory, which gives NOT_FOUND. */
    if (session_has_replied() ||
        (!moved && (err->code != ALX_NOT_FOUND || node_path(mount->nodes, directory, path))) ||
        !op_may_restart(request, restarts)) {
        return false;
    }
    op_may_wait(request);
    if (find_by_file_id(request, directory->file_id, &node, &status, err) != ALX_OK) {
        if (err->code == ALX_NOT_FOUND && err->posix != ESTALE) {
            err->posix = ENOENT; /* the directory was deleted */
        }
        return false;
    }
    alx_status_free(status);
    node_forget(mount->nodes, node, 1); /* the kernel still references it */
    return node == directory;
}

static enum alx_code find_parent(fuse_req_t request, fuse_ino_t ino, struct node **out_node,
                                 struct alx_status **out_status, struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    char name[LIMIT_NAME_BYTES + 1];
    struct node *parent = node_parent(mount->nodes, node_of_ino(mount, ino), name);
    enum alx_code code;

    if (parent == NULL) {
        return alx_fail(err, ALX_NOT_FOUND, "the directory is no longer there");
    }
    code = find_by_ino(request, node_ino(mount->nodes, parent), out_node, out_status, err);
    node_unhold(mount->nodes, parent);
    return code;
}

void op_lookup(fuse_req_t request, fuse_ino_t parent, const char *name)
{
    struct mount *mount = mount_of(request);
    struct alx_status *status = NULL;
    struct node *node;
    struct alx_error err;
    uint64_t absent = 0;
    enum alx_code code;

    if (strcmp(name, ".") == 0) {
        code = find_by_ino(request, parent, &node, &status, &err);
    } else if (strcmp(name, "..") == 0) {
        code = find_parent(request, parent, &node, &status, &err);
    } else {
        if (!mount->root_entered) { /* every path starts at the root */
            mount->root_entered = true;
        }
        code = look_up(request, node_of_ino(mount, parent), name, &node, &status, &err);
        if (code == ALX_NOT_FOUND && alx_error_errno(&err) == ENOENT) {
            absent = negative_entry_ns(mount, node_of_ino(mount, parent), name);
        }
    }
    if (absent > 0) {
        struct fuse_entry_param missing = {.entry_timeout = (double)absent / 1e9};

        (void)fuse_reply_entry(request, &missing); /* ino 0: a negative dentry */
        return;
    }
    if (code != ALX_OK) {
        reply_failed(request, OP_lookup, &err);
        return;
    }
    reply_entry(request, node, status);
    alx_status_free(status);
}

void op_forget(fuse_req_t request, fuse_ino_t ino, uint64_t lookups)
{
    struct mount *mount = mount_of(request);

    node_forget(mount->nodes, node_of_ino(mount, ino), lookups);
    fuse_reply_none(request);
}

void op_forget_multi(fuse_req_t request, size_t count, struct fuse_forget_data *forgets)
{
    struct mount *mount = mount_of(request);

    for (size_t i = 0; i < count; i++) {
        node_forget(mount->nodes, node_of_ino(mount, forgets[i].ino), forgets[i].nlookup);
    }
    fuse_reply_none(request);
}

/* Like op_status(), but also succeed for an open file whose name is gone. */
static enum alx_code status_of(fuse_req_t request, struct node *node,
                               struct alx_status **out_status, struct alx_error *err)
{
    enum alx_code code = op_status(request, node, false, out_status, err);
    bool doubtful =
        code == ALX_NOT_FOUND || (code == ALX_OK && (node->displaced || node->writer != NULL));
    struct alx_status *known = doubtful ? op_last_known(mount_of(request), node) : NULL;

    if (known == NULL) {
        return code;
    }
    if (code == ALX_OK &&
        status_private(*out_status)->origin_id == status_private(known)->origin_id) {
        alx_status_free(known);
        return code;
    }
    if (code ==
        ALX_OK) { /* replaced, and the dentry is invalidated: the caller has the old file open */
        alx_status_free(*out_status);
    }
    *out_status = known;
    return ALX_OK;
}

void op_getattr(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info)
{
    struct mount *mount = mount_of(request);
    struct node *node = node_of_ino(mount, ino);
    struct alx_status *status = NULL;
    struct alx_error err;
    enum alx_code code;

    (void)info;
    code = status_of(request, node, &status, &err);
    /* Another client moved it or an ancestor, and the caller is in it or has it open. */
    if (may_have_moved(code) && (node->is_directory || mount->kernel_opens) &&
        (code = find_by_ino(request, ino, &node, &status, &err)) == ALX_OK) {
        node_forget(mount->nodes, node, 1); /* the kernel still references it */
    }
    if (code != ALX_OK) {
        reply_node_failed(request, OP_getattr, &err);
        return;
    }
    op_notify_length(request, node);
    op_invalidate_old_pages(mount, node, status);
    reply_attributes(request, node, status);
    alx_status_free(status);
}

/* --- setattr --- */

/* Convert a SETATTR request, except for the length. The strings are stored in @names. */
static struct alx_attributes changes_of(const struct stat *wanted, int to_set,
                                        struct owner_names *names)
{
    struct alx_attributes change = {0};
    int64_t now_ns = times_from_ms(clock_wall_ms(clock_real()), 0);

    change.any_group = true;
    if ((to_set & FUSE_SET_ATTR_MODE) != 0) {
        change.mask |= ALX_SET_MODE;
        change.mode = wanted->st_mode & 07777u;
    }
    if ((to_set & FUSE_SET_ATTR_UID) != 0) {
        identity_user_name(wanted->st_uid, names->user);
        change.owner = names->user;
    }
    if ((to_set & FUSE_SET_ATTR_GID) != 0) {
        identity_group_name(wanted->st_gid, names->group);
        change.group = names->group;
    }
    if ((to_set & FUSE_SET_ATTR_MTIME_NOW) != 0) {
        change.modification_time_ns = now_ns;
    } else if ((to_set & FUSE_SET_ATTR_MTIME) != 0) {
        change.mask |= ALX_SET_MODIFICATION_TIME;
        change.modification_time_ns = times_from_timespec(&wanted->st_mtim);
    }
    if ((to_set & FUSE_SET_ATTR_ATIME_NOW) != 0) {
        change.access_time_ns = now_ns;
    } else if ((to_set & FUSE_SET_ATTR_ATIME) != 0) {
        change.mask |= ALX_SET_ACCESS_TIME;
        change.access_time_ns = times_from_timespec(&wanted->st_atim);
    }
    return change;
}

/* Apply @change to the cached status only. */
static enum alx_code set_cached_attributes(struct mount *mount, struct node *node,
                                           const struct alx_attributes *change,
                                           struct alx_error *err)
{
    struct alx_status *changed = NULL;
    bool known;

    node_lock(mount->nodes, node);
    known = node_status(node) != NULL;
    if (known) {
        changed = alx_status_with(node_status(node), change);
    }
    if (changed != NULL) {
        node_set_attributes(node, changed);
    }
    node_unlock(mount->nodes, node);
    return changed != NULL ? ALX_OK
           : known         ? alx_fail_posix(err, ALX_RESOURCE_EXHAUSTED, ENOMEM, "out of memory")
                           : alx_fail_posix(err, ALX_NOT_FOUND, ESTALE, "the file is gone");
}

/* Find an open file that another client has removed, moved or replaced. @out_path is "" if it no
 * longer exists. */
static enum alx_code find_open_file(struct mount *mount, struct node *node,
                                    struct alx_status *known, char *out_path, struct alx_error *err)
{
    struct alx_status *found = NULL;
    enum alx_code code = writers_find(mount->writers, node, &found, err);

    if (code == ALX_NOT_FOUND) {
        code = alx_fs_find_grown(mount->fs, node->file_id, status_private(known)->origin_id, &found,
                                 err);
    }
    if (code == ALX_NOT_FOUND) { /* it may have a new version */
        code = alx_fs_get_status(mount->fs, known->path, ALX_SYNC_DEFAULT, &found, err);
        if (code == ALX_OK &&
            status_private(found)->origin_id != status_private(known)->origin_id) {
            alx_status_free(found);
            code = ALX_NOT_FOUND;
        }
    }
    if (code == ALX_OK) {
        (void)snprintf(out_path, PATH_BUFFER_BYTES, "%s", found->path);
        alx_status_free(found);
    } else if (code == ALX_NOT_FOUND) {
        out_path[0] = '\0';
        code = ALX_OK;
    }
    return code;
}

/* Return the status of an open file whose path may be stale, or else NULL. */
static struct alx_status *status_if_path_stale(struct mount *mount, struct node *node)
{
    bool doubtful = writers_may_be_moved(mount->writers, node);
    struct alx_status *known = NULL;

    node_lock(mount->nodes, node);
    doubtful =
        doubtful || node->gone || node->displaced ||
        (node->writer == NULL && !node_is_fresh(mount->nodes, node, clock_mono_ns(clock_real())));
    if (doubtful && !node->is_directory && !node->unlinked && node_is_open(node) &&
        node_status(node) != NULL) {
        known = alx_status_ref(node_status(node));
    }
    node_unlock(mount->nodes, node);
    return known;
}

/* Return true if @change may revoke access to the entries below a directory. */
static bool may_revoke_access(struct mount *mount, struct node *node,
                              const struct alx_attributes *change)
{
    bool closes = change->owner != NULL || change->group != NULL;

    node_lock(mount->nodes, node);
    if ((alx_attributes_mask(change) & ALX_SET_MODE) != 0 && node_status(node) != NULL) {
        closes = closes || (node_status(node)->mode & ~change->mode & 0111u) != 0;
    }
    node_unlock(mount->nodes, node);
    return closes && node->is_directory;
}

enum alx_code op_set_attributes(struct mount *mount, struct node *node,
                                struct alx_attributes *change, struct alx_error *err)
{
    const struct alx_attributes all = *change;
    uint32_t mask = alx_attributes_mask(change);
    int64_t modification_ns =
        (mask & ALX_SET_MODIFICATION_TIME) != 0 ? change->modification_time_ns : ALX_TIME_LEAVE;
    int64_t access_ns = (mask & ALX_SET_ACCESS_TIME) != 0 ? change->access_time_ns : ALX_TIME_LEAVE;
    struct alx_status *known = status_if_path_stale(mount, node);
    char path[PATH_BUFFER_BYTES];
    enum alx_code code = ALX_OK;
    bool later = false, nowhere = node->unlinked;

    if (modification_ns != ALX_TIME_LEAVE || access_ns != ALX_TIME_LEAVE) {
        code = writers_set_times(mount->writers, node, modification_ns, access_ns, &later, err);
    }
    if (later) {
        change->mask &= ~(uint32_t)(ALX_SET_MODIFICATION_TIME | ALX_SET_ACCESS_TIME);
        change->modification_time_ns = change->access_time_ns = 0;
    }
    if (code == ALX_OK && known != NULL) {
        code = find_open_file(mount, node, known, path, err);
        nowhere = code == ALX_OK && path[0] == '\0';
    } else if (code == ALX_OK && !nowhere) {
        code = op_path(mount, node, NULL, path, err);
    }
    if (code == ALX_OK && !nowhere) {
        code = alx_fs_set_attributes(mount->fs, path, change, err);
    }
    /* Keep the change locally: only opens can see it, or the writer may have to recreate the
     * file. */
    if (code == ALX_OK && (nowhere || known != NULL || node->writer != NULL)) {
        code = set_cached_attributes(mount, node, &all, err);
    }
    if (may_revoke_access(mount, node, change)) {
        node_table_access_revoked(mount->nodes);
    }
    if (!nowhere) {
        op_changed(mount, node);
    }
    alx_status_free(known);
    return code;
}

/* Get the status for the reply. A later change by another client does not fail the request. */
static enum alx_code status_after(fuse_req_t request, struct node *node,
                                  const struct alx_attributes *change,
                                  struct alx_status **out_status, struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    enum alx_code code = status_of(request, node, out_status, err);
    struct alx_status *changed = NULL;

    if (code == ALX_NOT_FOUND) {
        node_lock(mount->nodes, node);
        changed = node_status(node) == NULL ? NULL : alx_status_with(node_status(node), change);
        node_unlock(mount->nodes, node);
    }
    if (changed == NULL) {
        return code;
    }
    *out_status = changed;
    return ALX_OK;
}

static enum alx_code set_length(fuse_req_t request, struct node *node, uint64_t length_bytes,
                                struct fuse_file_info *info, struct alx_error *err)
{
    struct writer_handle *writer = info == NULL ? NULL : op_writer(info);
    enum open_mode mode;
    enum alx_code code;

    if (writer != NULL) {
        return writer_handle_truncate(writer, length_bytes, err);
    }
    code = op_open_writer(request, node, O_WRONLY, &writer, &mode, err);
    if (code == ALX_OK) {
        code = writer_handle_set_length(writer, mode, length_bytes, err);
        /* after an early reply the kernel may have forgotten the node */
        if (!session_has_replied()) {
            op_settle_pages(request, node, code == ALX_OK);
        }
    }
    return code;
}

void op_setattr(fuse_req_t request, fuse_ino_t ino, struct stat *attributes, int to_set,
                struct fuse_file_info *info)
{
    const int attribute_bits = FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID |
                               FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_ATIME | FUSE_SET_ATTR_MTIME_NOW |
                               FUSE_SET_ATTR_ATIME_NOW;
    struct mount *mount = mount_of(request);
    struct node *node = node_of_ino(mount, ino);
    struct alx_attributes change = {0};
    struct owner_names names;
    struct alx_status *status = NULL;
    char path[PATH_BUFFER_BYTES];
    struct alx_error err;
    enum alx_code code = ALX_OK;
    bool truncates = (to_set & FUSE_SET_ATTR_SIZE) != 0;
    pid_t thread = fuse_req_ctx(request)->pid;

    if (truncates) {
        truncate_wait_begin(mount->nodes, node);
    }
    if (node_path(mount->nodes, node, path) && !writers_may_be_moved(mount->writers, node)) {
        op_may_wait_for_path(request, path);
    } else {
        op_may_wait(request);
    }
    if (truncates) {
        code = set_length(request, node, (uint64_t)attributes->st_size, info, &err);
    }
    if (code == ALX_OK && (to_set & attribute_bits) != 0) {
        change = changes_of(attributes, to_set, &names);
        code = op_set_attributes(mount, node, &change, &err);
    }
    if (code == ALX_OK) {
        op_changed(mount, node);
        code = status_after(request, node, &change, &status, &err);
    }
    if (truncates) {
        truncate_wait_end(mount->nodes, node, thread);
    }
    if (code != ALX_OK) {
        reply_node_failed(request, OP_setattr, &err);
        return;
    }
    reply_attributes(request, node, status);
    alx_status_free(status);
}

/* --- statfs --- */

void op_statfs(fuse_req_t request, fuse_ino_t ino)
{
    struct mount *mount = mount_of(request);
    int64_t keep_ms = conf_ms(mount->conf, CONF_ALLUXIO_FUSE_STAT_CACHE_REFRESH_INTERVAL);
    struct alx_space space = {0};
    struct alx_error err;
    struct statvfs out;
    bool known;

    (void)ino;
    (void)pthread_mutex_lock(&mount->space_lock);
    known = clock_mono_ns(clock_real()) < mount->space_until_ns;
    space = mount->space;
    (void)pthread_mutex_unlock(&mount->space_lock);
    if (!known) {
        op_may_wait(request);
        if (alx_fs_space(mount->fs, &space, &err) != ALX_OK) {
            reply_failed(request, OP_statfs, &err);
            return;
        }
        (void)pthread_mutex_lock(&mount->space_lock);
        mount->space = space;
        mount->space_until_ns =
            clock_mono_ns(clock_real()) + (keep_ms > 0 ? (uint64_t)keep_ms * 1000000u : 0);
        (void)pthread_mutex_unlock(&mount->space_lock);
    }
    out = (struct statvfs){
        .f_bsize = STATFS_BLOCK_BYTES,
        .f_frsize = STATFS_BLOCK_BYTES,
        .f_blocks = (fsblkcnt_t)(space.capacity_bytes / STATFS_BLOCK_BYTES),
        .f_bfree = (fsblkcnt_t)((space.capacity_bytes - space.used_bytes) / STATFS_BLOCK_BYTES),
        .f_bavail = (fsblkcnt_t)((space.capacity_bytes - space.used_bytes) / STATFS_BLOCK_BYTES),
        .f_files = (fsfilcnt_t)-1,
        .f_ffree = (fsfilcnt_t)-1,
        .f_namemax = LIMIT_NAME_BYTES,
    };
    (void)fuse_reply_statfs(request, &out);
}
