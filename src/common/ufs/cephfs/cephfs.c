/* CephFS driver: namespace operations through libcephfs (cephfs_library.h). Paths are resolved one
 * component at a time, so links are never followed. The library's cache is coherent, so other
 * clients' changes are visible at once.
 *
 * If the cluster is unreachable or hangs, the operation times out (cephfs_operation.c) and the next
 * one reconnects. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/times.h"
#include "common/ufs/cephfs/cephfs_internal.h"
#include "common/ufs/ufs_posix.h"
#include "common/ufs/ufs_users.h"

#define LISTED_MAX 512u         /* entries per batch */
#define LINKS_BYTES (64u << 10) /* space for link targets per batch */
#define VANISHED_MAX 1000u      /* consecutive entries that may vanish during a listing */

static struct cephfs_ufs *cephfs_of(struct ufs *ufs)
{
    return container_of(ufs, struct cephfs_ufs, base);
}

/* --- Statuses and attributes --- */

bool cephfs_status(const struct ceph_statx *status, struct ufs_status *out)
{
    const struct stat st = {
        .st_mode = status->stx_mode,
        .st_uid = status->stx_uid,
        .st_gid = status->stx_gid,
        .st_ino = status->stx_ino,
        .st_size = (off_t)status->stx_size,
        .st_mtim = status->stx_mtime,
        .st_ctim = status->stx_ctime,
    };

    return ufs_posix_status(&st, out);
}

enum alx_code cephfs_fail_special(const struct cephfs_ufs *ufs, const char *path,
                                  struct alx_error *err)
{
    return alx_fail(err, ALX_FAILED_PRECONDITION,
                    "%.300s in %.200s: only files, directories and links can be used", path,
                    ufs->base.uri);
}

enum alx_code cephfs_change(const struct ufs_attributes *attributes, struct cephfs_change *out,
                            struct alx_error *err)
{
    static _Atomic long long last_ms;
    struct cephfs_change change = {.owner_required = attributes->owner_required};
    uid_t uid = 0;
    gid_t gid = 0;
    bool known;

    if (attributes->owner != NULL && ufs_user_id(attributes->owner, &uid)) {
        change.mask |= CEPHFS_SET_UID;
    }
    if (attributes->group != NULL && ufs_group_id(attributes->group, &gid)) {
        change.mask |= CEPHFS_SET_GID;
    }
    known = (attributes->owner == NULL || (change.mask & CEPHFS_SET_UID) != 0) &&
            (attributes->group == NULL || (change.mask & CEPHFS_SET_GID) != 0);
    if (!known && attributes->owner_required) {
        return alx_fail(err, ALX_PERMISSION_DENIED,
                        "owner \"%.60s\", group \"%.60s\" cannot be set: unknown on this host",
                        attributes->owner == NULL ? "" : attributes->owner,
                        attributes->group == NULL ? "" : attributes->group);
    }
    if (!known && log_every(&last_ms, 10000)) {
        LOG_WARN("event=owner_not_in_ufs owner=%s group=%s reason=\"unknown on this host\" "
                 "action=kept_in_namespace",
                 log_text(attributes->owner == NULL ? "" : attributes->owner),
                 log_text(attributes->group == NULL ? "" : attributes->group));
    }
    if (attributes->mode != -1) {
        /* Keep set-id bits only if both owner and group are set. */
        bool owned = (change.mask & CEPHFS_SET_UID) != 0 && (change.mask & CEPHFS_SET_GID) != 0;

        change.mask |= CEPHFS_SET_MODE;
        change.to.stx_mode = (uint16_t)(attributes->mode & (owned ? 07777 : 01777));
    }
    if (attributes->mtime_ns != UFS_TIME_UNCHANGED) {
        change.mask |= CEPHFS_SET_MTIME;
        change.to.stx_mtime = times_to_timespec(attributes->mtime_ns);
    }
    change.to.stx_uid = uid;
    change.to.stx_gid = gid;
    *out = change;
    return ALX_OK;
}

/* --- The root --- */

static void cephfs_close(struct ufs *base)
{
    struct cephfs_ufs *ufs = cephfs_of(base);

    if (ufs->connection != NULL) {
        cephfs_disconnect(ufs->connection);
    }
    conf_free(ufs->conf);
    free(ufs->monitors);
    free(ufs->root);
    (void)pthread_mutex_destroy(&ufs->lock);
    free(ufs);
}

/* Append the components of @path, each after a single slash. Ceph rejects repeated slashes. */
static char *append_names(char *at, const char *path)
{
    while (*(path += strspn(path, "/")) != '\0') {
        size_t bytes = strcspn(path, "/");

        *at++ = '/';
        at = mempcpy(at, path, bytes);
        path += bytes;
    }
    *at = '\0';
    return at;
}

/* @root is "MON,MON/a/b". */
static bool set_target(struct cephfs_ufs *ufs, const char *root)
{
    const char *top = conf_string(ufs->conf, CONF_ALLUXIO_UNDERFS_CEPHFS_MOUNT_POINT);
    const char *path = root + strcspn(root, "/");
    char *end;

    top = top == NULL ? "" : top;
    ufs->monitors = strndup(root, (size_t)(path - root));
    ufs->root = malloc(strlen(top) + strlen(path) + 3);
    if (ufs->monitors == NULL || ufs->root == NULL) {
        return false;
    }
    end = append_names(append_names(ufs->root, top), path);
    if (end == ufs->root) {
        (void)strcpy(ufs->root, "/");
    }
    return true;
}

static enum alx_code cephfs_open(const char *scheme, const char *root,
                                 const struct ufs_option *options, size_t option_count,
                                 struct ufs **out_ufs, struct alx_error *err)
{
    struct cephfs_ufs *ufs = calloc(1, sizeof(*ufs));
    struct cephfs_connection *connection;
    enum alx_code code;

    (void)scheme;
    if (ufs == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening a CephFS: out of memory");
    }
    (void)pthread_mutex_init(&ufs->lock, NULL); /* cannot fail with default attributes */
    code = ufs_configure(options, option_count, &ufs->conf, err);
    if (code == ALX_OK && !set_target(ufs, root)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening a CephFS: out of memory");
    }
    if (code == ALX_OK) {
        code = cephfs_use(ufs, &connection, err);
    }
    if (code != ALX_OK) {
        cephfs_close(&ufs->base);
        return code;
    }
    cephfs_connection_unref(connection);
    *out_ufs = &ufs->base;
    return ALX_OK;
}

static int run_space(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;

    return connection->ceph->ll_statfs(connection->mount, connection->root, operation->data);
}

static enum alx_code cephfs_space(struct ufs *base, int64_t *out_total_bytes,
                                  int64_t *out_used_bytes, struct alx_error *err)
{
    struct cephfs_operation *done;
    enum alx_code code =
        cephfs_operate(cephfs_of(base),
                       &(struct cephfs_operation){.run = run_space,
                                                  .verb = "getting the free space of",
                                                  .path = "/",
                                                  .data_bytes = sizeof(struct statvfs)},
                       &done, err);

    if (code == ALX_OK) {
        const struct statvfs *space = done->data;
        /* 0 blocks: the cluster has no manager daemon to report usage. */
        bool known = space->f_blocks > 0 && space->f_blocks >= space->f_bfree;

        *out_total_bytes = known ? (int64_t)(space->f_blocks * space->f_frsize) : -1;
        *out_used_bytes =
            known ? (int64_t)((space->f_blocks - space->f_bfree) * space->f_frsize) : -1;
        cephfs_operation_free(done);
    }
    return code;
}

/* --- Lookups --- */

static int run_stat(struct cephfs_operation *operation)
{
    struct Inode *inode;
    int result = cephfs_walk(operation->connection, operation->path, &inode, &operation->status);

    if (result == 0) {
        cephfs_put(operation->connection, inode);
    }
    return result;
}

enum alx_code cephfs_operate_stat(struct cephfs_ufs *ufs, const struct cephfs_operation *wanted,
                                  struct ufs_status *out, struct alx_error *err)
{
    struct cephfs_operation *done;
    enum alx_code code = cephfs_operate(ufs, wanted, &done, err);

    if (code == ALX_OK) {
        code = cephfs_status(&done->status, out) ? ALX_OK
                                                 : cephfs_fail_special(ufs, wanted->path, err);
        cephfs_operation_free(done);
    }
    return code;
}

static enum alx_code cephfs_stat(struct ufs *base, const char *path, struct ufs_status *out,
                                 struct alx_error *err)
{
    struct cephfs_operation wanted = {.run = run_stat, .verb = "looking up", .path = path};

    return cephfs_operate_stat(cephfs_of(base), &wanted, out, err);
}

/* Read a link's target. @out holds LIMIT_PATH_BYTES plus a NUL. */
static int read_link_target(struct cephfs_connection *connection, struct Inode *link, char *out)
{
    int bytes = connection->ceph->ll_readlink(connection->mount, link, out, LIMIT_PATH_BYTES,
                                              connection->user);

    if (bytes >= 0) {
        out[bytes] = '\0';
    }
    return bytes < 0 ? bytes : 0;
}

static int run_read_link(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;
    struct Inode *inode;
    int result = cephfs_walk(connection, operation->path, &inode, &operation->status);

    if (result == 0) {
        result = S_ISLNK(operation->status.stx_mode)
                     ? read_link_target(connection, inode, operation->data)
                     : -ENOENT;
        cephfs_put(connection, inode);
    }
    return result;
}

static enum alx_code cephfs_read_link(struct ufs *base, const char *path, char *out,
                                      struct alx_error *err)
{
    struct cephfs_operation *done;
    enum alx_code code =
        cephfs_operate(cephfs_of(base),
                       &(struct cephfs_operation){.run = run_read_link,
                                                  .verb = "reading the link",
                                                  .path = path,
                                                  .data_bytes = LIMIT_PATH_BYTES + 1},
                       &done, err);

    if (code == ALX_OK) {
        (void)strcpy(out, done->data);
        cephfs_operation_free(done);
    }
    return code;
}

/* --- Listing --- */

struct listed {
    struct ceph_statx status;
    const char *link; /* points into links[] */
    char name[LIMIT_NAME_BYTES + 1];
};

/* The entries fetched by one call. */
struct batch {
    bool last;
    size_t count, links_bytes;
    struct listed entries[LISTED_MAX];
    char links[LINKS_BYTES];
};

static bool is_hidden(const char *name)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || ufs_is_temporary(name);
}

/* Read the next entry. Returns 1 with an inode for the caller to put, 0 at the end, or a negative
 * errno. */
static int next_entry(struct cephfs_connection *connection, struct ceph_dir_result *directory,
                      struct dirent *entry, struct Inode **out_inode)
{
    struct ceph_statx status; /* may be stale; see cephfs_getattr() */
    int result = -ENOENT;

    for (unsigned i = 0; i < VANISHED_MAX && result == -ENOENT; i++) {
        result = connection->ceph->readdirplus_r(connection->mount, directory, entry, &status, 0, 0,
                                                 out_inode);
    }
    return result;
}

static int open_directory(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;
    struct cephfs_file *file = cephfs_file_new(connection);
    int result = file == NULL
                     ? -ENOMEM
                     : cephfs_walk(connection, operation->path, &file->inode, &operation->status);

    operation->opened = file;
    if (result == 0) {
        result = S_ISDIR(operation->status.stx_mode)
                     ? connection->ceph->ll_opendir(connection->mount, file->inode,
                                                    &file->directory, connection->user)
                     : -ENOTDIR;
    }
    return result;
}

/* Add an entry to @batch, unless it has just vanished. */
static int add_entry(struct cephfs_connection *connection, struct batch *batch, const char *name,
                     struct Inode *inode)
{
    struct listed *to = &batch->entries[batch->count];
    char *link = batch->links + batch->links_bytes;
    int result = cephfs_getattr(connection, inode, &to->status);

    to->link = NULL;
    if (result == 0 && S_ISLNK(to->status.stx_mode)) {
        to->link = link;
        result = read_link_target(connection, inode, link);
        batch->links_bytes += result == 0 ? strlen(link) + 1 : 0;
    }
    if (result == 0) {
        (void)snprintf(to->name, sizeof(to->name), "%s", name);
        batch->count++;
    }
    return result == -ENOENT ? 0 : result;
}

/* Remove an old temporary file. Use its ctime, because its mtime is that of the final file. On
 * failure, the next listing retries. */
static void sweep_old(const struct cephfs_operation *operation, struct Inode *directory,
                      const char *name, struct Inode *inode)
{
    struct cephfs_connection *connection = operation->connection;
    struct ceph_statx status;

    if (operation->leftovers_ns > 0 && ufs_is_temporary(name) &&
        cephfs_getattr(connection, inode, &status) == 0 &&
        times_from_timespec(&status.stx_ctime) < operation->leftovers_ns) {
        (void)connection->ceph->ll_unlink(connection->mount, directory, name, connection->user);
    }
}

static int run_list(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;
    struct batch *batch = operation->data;
    int result = operation->file == NULL ? open_directory(operation) : 0;
    struct cephfs_file *file = operation->file == NULL ? operation->opened : operation->file;

    batch->last = false;
    batch->count = 0;
    batch->links_bytes = 0;
    while (result == 0 && !batch->last && batch->count < LISTED_MAX &&
           batch->links_bytes + LIMIT_PATH_BYTES < LINKS_BYTES) {
        struct Inode *inode;
        struct dirent entry;

        result = next_entry(connection, file->directory, &entry, &inode);
        batch->last = result == 0;
        if (result > 0) {
            sweep_old(operation, file->inode, entry.d_name, inode);
            result =
                is_hidden(entry.d_name) ? 0 : add_entry(connection, batch, entry.d_name, inode);
            cephfs_put(connection, inode);
        }
    }
    return result;
}

/* Visit the batch. Returns false if @visit stopped the listing. */
static bool visit_all(const struct batch *batch, ufs_visit_fn visit, void *context)
{
    struct ufs_status status;

    for (size_t i = 0; i < batch->count; i++) {
        const struct listed *entry = &batch->entries[i];

        if (cephfs_status(&entry->status, &status)) {
            status.link = entry->link;
            if (!visit(context, entry->name, &status)) {
                return false;
            }
        }
    }
    return true;
}

static enum alx_code cephfs_list(struct ufs *base, const char *path, ufs_visit_fn visit,
                                 void *context, struct alx_error *err)
{
    int64_t leftovers_ns = base->leftovers_ms == 0
                               ? 0
                               : times_from_ms(clock_wall_ms(clock_real()) - base->leftovers_ms, 0);
    struct cephfs_file *directory = NULL;
    enum alx_code code;
    bool more;

    do {
        struct cephfs_operation *done;

        code = cephfs_operate(cephfs_of(base),
                              &(struct cephfs_operation){.run = run_list,
                                                         .verb = "listing",
                                                         .path = path,
                                                         .file = directory,
                                                         .leftovers_ns = leftovers_ns,
                                                         .data_bytes = sizeof(struct batch)},
                              &done, err);
        if (code != ALX_OK) {
            break;
        }
        if (directory == NULL) {
            directory = cephfs_file_ref(done->opened);
        }
        more = visit_all(done->data, visit, context) && !((struct batch *)done->data)->last;
        cephfs_operation_free(done);
    } while (more);
    cephfs_file_unref(directory);
    return code;
}

/* --- Changes --- */

static int run_mkdir(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;
    struct Inode *parent, *inode = NULL;
    const char *name;
    int result = cephfs_walk_to_parent(connection, operation->path, true, &parent, &name);

    if (result != 0) {
        return result;
    }
    result = connection->ceph->ll_mkdir(connection->mount, parent, name, CEPHFS_DIRECTORY_MODE,
                                        &inode, &operation->status, 0, 0, connection->user);
    if (result == -EEXIST) {
        cephfs_put(connection, parent);
        result = run_stat(operation);
        return result == 0 && !S_ISDIR(operation->status.stx_mode) ? -EEXIST : result;
    }
    if (result == 0) {
        result = cephfs_apply(connection, inode, &operation->change);
    }
    if (result == 0) {
        result = cephfs_sync(connection, parent);
    }
    cephfs_put(connection, inode);
    cephfs_put(connection, parent);
    return result;
}

static enum alx_code change(struct ufs *base, struct cephfs_operation *wanted,
                            const struct ufs_attributes *attributes, struct alx_error *err)
{
    enum alx_code code = cephfs_change(attributes, &wanted->change, err);

    return code == ALX_OK ? cephfs_operate(cephfs_of(base), wanted, NULL, err) : code;
}

static enum alx_code cephfs_mkdir(struct ufs *base, const char *path,
                                  const struct ufs_attributes *attributes, struct alx_error *err)
{
    struct cephfs_operation wanted = {
        .run = run_mkdir, .verb = "making the directory", .path = path};

    /* The root always exists. */
    return path[1] == '\0' ? ALX_OK : change(base, &wanted, attributes, err);
}

/* Create the link under a temporary name, set its attributes and rename it. */
static int run_symlink(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;
    const struct cephfs_library *ceph = connection->ceph;
    struct ceph_mount_info *mount = connection->mount;
    char temporary[UFS_TEMPORARY_BYTES];
    struct Inode *parent, *inode;
    const char *name;
    int result = cephfs_walk_to_parent(connection, operation->path, true, &parent, &name);

    if (result != 0) {
        return result;
    }
    ufs_random_name(temporary);
    result = ceph->ll_symlink(mount, parent, temporary, operation->text, &inode, &operation->status,
                              0, 0, connection->user);
    if (result == 0) {
        result = cephfs_apply(connection, inode, &operation->change);
        cephfs_put(connection, inode);
        if (result == 0) {
            result = ceph->ll_rename(mount, parent, temporary, parent, name, connection->user);
        }
        if (result == 0) {
            result = cephfs_sync(connection, parent);
        } else {
            (void)ceph->ll_unlink(mount, parent, temporary, connection->user);
        }
    }
    cephfs_put(connection, parent);
    return result;
}

static enum alx_code cephfs_symlink(struct ufs *base, const char *target, const char *path,
                                    const struct ufs_attributes *attributes, struct alx_error *err)
{
    struct cephfs_operation wanted = {
        .run = run_symlink, .verb = "making the link", .path = path, .text = target};
    struct ufs_attributes own = *attributes;

    own.mode = -1;
    return change(base, &wanted, &own, err);
}

/* Remove all temporary files, even those being written, from a directory that is being deleted. */
static int remove_temporaries(struct cephfs_connection *connection, struct Inode *parent,
                              const char *name)
{
    const struct cephfs_library *ceph = connection->ceph;
    struct ceph_mount_info *mount = connection->mount;
    struct ceph_dir_result *directory;
    struct ceph_statx status;
    struct Inode *inode, *below;
    struct dirent entry;
    int result = ceph->ll_lookup(mount, parent, name, &inode, &status, 0, 0, connection->user);

    if (result != 0) {
        return result;
    }
    result = ceph->ll_opendir(mount, inode, &directory, connection->user);
    if (result == 0) {
        while ((result = next_entry(connection, directory, &entry, &below)) > 0) {
            cephfs_put(connection, below);
            if (ufs_is_temporary(entry.d_name)) {
                (void)ceph->ll_unlink(mount, inode, entry.d_name, connection->user);
            }
        }
        (void)ceph->ll_releasedir(mount, directory);
    }
    cephfs_put(connection, inode);
    return result;
}

static int run_remove(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;
    const struct cephfs_library *ceph = connection->ceph;
    struct ceph_mount_info *mount = connection->mount;
    struct Inode *parent;
    const char *name;
    int result = cephfs_walk_to_parent(connection, operation->path, false, &parent, &name);

    if (result != 0) {
        return result;
    }
    if (operation->type == UFS_DIRECTORY) {
        result = ceph->ll_rmdir(mount, parent, name, connection->user);
        if (result == -ENOTEMPTY) {
            result = remove_temporaries(connection, parent, name);
            result = result == 0 ? ceph->ll_rmdir(mount, parent, name, connection->user) : result;
        }
    } else {
        result = ceph->ll_unlink(mount, parent, name, connection->user);
    }
    if (result == 0 && operation->durable) {
        result = cephfs_sync(connection, parent);
    }
    cephfs_put(connection, parent);
    return result;
}

static enum alx_code cephfs_remove(struct ufs *base, const char *path, enum ufs_type type,
                                   bool durable, struct alx_error *err)
{
    return cephfs_operate(
        cephfs_of(base),
        &(struct cephfs_operation){
            .run = run_remove, .verb = "deleting", .path = path, .type = type, .durable = durable},
        NULL, err);
}

static int run_rename(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;
    struct Inode *from, *to = NULL;
    const char *from_name, *to_name;
    int result = cephfs_walk_to_parent(connection, operation->path, false, &from, &from_name);

    if (result != 0) {
        return result;
    }
    result = cephfs_walk_to_parent(connection, operation->text, false, &to, &to_name);
    if (result == 0) {
        result = connection->ceph->ll_rename(connection->mount, from, from_name, to, to_name,
                                             connection->user);
    }
    /* Sync the destination first, so that at least one name survives a failure. */
    if (result == 0) {
        result = cephfs_sync(connection, to);
    }
    if (result == 0 && from != to) {
        result = cephfs_sync(connection, from);
    }
    cephfs_put(connection, to);
    cephfs_put(connection, from);
    return result;
}

static enum alx_code cephfs_rename(struct ufs *base, const char *from, const char *to,
                                   struct alx_error *err)
{
    return cephfs_operate(
        cephfs_of(base),
        &(struct cephfs_operation){.run = run_rename, .verb = "renaming", .path = from, .text = to},
        NULL, err);
}

static int run_set_attributes(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;
    struct Inode *inode;
    int result = cephfs_walk(connection, operation->path, &inode, &operation->status);

    if (result != 0) {
        return result;
    }
    if (S_ISLNK(operation->status.stx_mode)) {
        operation->change.mask &= ~CEPHFS_SET_MODE;
    }
    result = cephfs_apply(connection, inode, &operation->change);
    cephfs_put(connection, inode);
    return result;
}

static enum alx_code cephfs_set_attributes(struct ufs *base, const char *path,
                                           const struct ufs_attributes *attributes,
                                           struct alx_error *err)
{
    struct cephfs_operation wanted = {
        .run = run_set_attributes, .verb = "setting the attributes of", .path = path};

    return change(base, &wanted, attributes, err);
}

const struct ufs_driver ufs_cephfs_driver = {
    .can = {.changes = true,
            .renames = true,
            .directories = true,
            .owners = true,
            .modes = true,
            .times = true,
            .links = true},
    .open = cephfs_open,
    .close = cephfs_close,
    .stat = cephfs_stat,
    .list = cephfs_list,
    .read_link = cephfs_read_link,
    .open_reader = cephfs_open_reader,
    .pread = cephfs_pread,
    .reader_stat = cephfs_reader_stat,
    .reader_close = cephfs_reader_close,
    .create = cephfs_create,
    .write = cephfs_write,
    .commit = cephfs_commit,
    .abort = cephfs_abort,
    .mkdir = cephfs_mkdir,
    .symlink = cephfs_symlink,
    .remove = cephfs_remove,
    .rename = cephfs_rename,
    .set_attributes = cephfs_set_attributes,
    .space = cephfs_space,
};
