/* Directory operations and listings. A listing is fetched page by page as it is read, and the open
 * directory holds the current page. Entries go to the kernel with their attributes, which saves the
 * lookups that would follow. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "fuse/dir/dir_pages.h"
#include "fuse/ops/invalidate.h"
#include "fuse/ops/ops.h"

#ifndef RENAME_NOREPLACE
#define RENAME_NOREPLACE 1u
#endif

/* Reply with the new entry @name of @directory, and free @status. */
static void reply_created(fuse_req_t request, enum op op, struct node *directory, const char *name,
                          struct alx_status *status, uint64_t asked_ns)
{
    struct mount *mount = mount_of(request);
    struct node *node;

    op_changed(mount, directory);
    node = node_look_up(mount->nodes, directory, name, status, asked_ns, NULL);
    if (node == NULL) {
        reply_errno(request, op, ENOMEM);
    } else {
        reply_entry(request, node, status);
    }
    alx_status_free(status);
}

/* Create a directory, or a symbolic link if @target is set. */
static void create_entry(fuse_req_t request, enum op op, fuse_ino_t parent, const char *name,
                         mode_t mode, const char *target)
{
    struct mount *mount = mount_of(request);
    struct node *directory = node_of_ino(mount, parent);
    struct alx_mkdir_options options = {.mode = mode & 07777u, .has_mode = true, .delegate = true};
    struct owner_names names;
    struct alx_status *status = NULL;
    char path[PATH_BUFFER_BYTES];
    struct path_use use;
    struct alx_error err;
    unsigned restarts = 0;
    enum alx_code code;
    uint64_t asked_ns;

    op_may_wait(request);
    if (path_lock_keep(mount->paths, request, directory, &use, &err) != ALX_OK) {
        reply_failed(request, op, &err);
        return;
    }
    asked_ns = clock_mono_ns(clock_real());
    op_owner(request, &names);
    options.owner = names.owner;
    options.group = names.owner_group;
    do {
        code = op_path(mount, directory, name, path, &err);
        if (code == ALX_OK) {
            code = target != NULL
                       ? alx_fs_make_link(mount->fs, target, path, &options, &status, &err)
                       : alx_fs_mkdir(mount->fs, path, &options, &status, &err);
        }
    } while (code != ALX_OK && op_follow(request, directory, &restarts, &err));
    path_lock_release(mount->paths, &use);
    if (code != ALX_OK) {
        reply_node_failed(request, op, &err);
        return;
    }
    reply_created(request, op, directory, name, status, asked_ns);
}

void op_mkdir(fuse_req_t request, fuse_ino_t parent, const char *name, mode_t mode)
{
    create_entry(request, OP_mkdir, parent, name, mode, NULL);
}

void op_symlink(fuse_req_t request, const char *target, fuse_ino_t parent, const char *name)
{
    create_entry(request, OP_symlink, parent, name, 0, target);
}

/* Create an empty regular file. The namespace supports no special files. */
void op_mknod(fuse_req_t request, fuse_ino_t parent, const char *name, mode_t mode, dev_t device)
{
    struct mount *mount = mount_of(request);
    struct node *directory = node_of_ino(mount, parent);
    struct alx_create_options options = {.mode = mode & 07777u, .has_mode = true};
    struct owner_names names;
    struct alx_status *status = NULL;
    struct alx_file *file = NULL;
    char path[PATH_BUFFER_BYTES];
    struct path_use use;
    struct alx_error err;
    unsigned restarts = 0;
    enum alx_code code;
    uint64_t asked_ns = 0;

    (void)device;
    if (!S_ISREG(mode)) {
        reply_errno(request, OP_mknod, EPERM); /* mknod(2): unsupported type */
        return;
    }
    op_may_wait(request);
    if (path_lock_keep(mount->paths, request, directory, &use, &err) != ALX_OK) {
        reply_failed(request, OP_mknod, &err);
        return;
    }
    op_owner(request, &names);
    options.owner = names.owner;
    options.group = names.owner_group;
    session_must_finish(-1);
    do {
        code = op_path(mount, directory, name, path, &err);
        if (code == ALX_OK) {
            code = alx_file_create(mount->fs, path, &options, &file, &err);
        }
    } while (code != ALX_OK && op_follow(request, directory, &restarts, &err));
    if (code == ALX_OK) {
        code = alx_file_close(file, &err);
    }
    session_may_give_up();
    if (code == ALX_OK && session_has_replied()) {
        code = alx_fail_posix(&err, ALX_CANCELLED, EINTR, "interrupted");
    }
    if (code == ALX_OK) {
        asked_ns = clock_mono_ns(clock_real());
        code = alx_fs_get_status(mount->fs, path, ALX_SYNC_DEFAULT, &status, &err);
    }
    path_lock_release(mount->paths, &use);
    if (code != ALX_OK) {
        reply_failed(request, OP_mknod, &err);
        return;
    }
    reply_created(request, OP_mknod, directory, name, status, asked_ns);
}

void op_readlink(fuse_req_t request, fuse_ino_t ino)
{
    struct mount *mount = mount_of(request);
    struct alx_status *status = NULL;
    struct alx_error err;

    if (op_status(request, node_of_ino(mount, ino), false, &status, &err) != ALX_OK) {
        reply_failed(request, OP_readlink, &err);
        return;
    }
    if (status->link != NULL) {
        (void)fuse_reply_readlink(request, status->link);
    } else {
        reply_errno(request, OP_readlink, EINVAL); /* no longer a symlink */
    }
    alx_status_free(status);
}

/* Drop the kept open file of a node that is being removed or replaced: its space is freed only when
 * it is closed. @node may be NULL. */
static void drop_kept_file(struct mount *mount, struct node *node)
{
    if (node != NULL) {
        node_lock(mount->nodes, node);
        if (node->use->plain_opens == 0) {
            open_files_forget(mount->opens, node);
        }
        node_unlock(mount->nodes, node);
    }
}

static void release_node(struct mount *mount, struct node *node)
{
    if (node != NULL) {
        node_unhold(mount->nodes, node);
    }
}

static void remove_name(fuse_req_t request, enum op op, fuse_ino_t parent, const char *name)
{
    struct mount *mount = mount_of(request);
    struct node *directory = node_of_ino(mount, parent);
    /* The kernel's dentry may be a second old: another client may have changed the type. */
    struct alx_delete_options options = {.kind = op == OP_rmdir ? ALX_DELETE_DIRECTORY
                                                                : ALX_DELETE_FILE};
    struct writers_rename writing = {0};
    struct node *node = node_find(mount->nodes, directory, name);
    char path[PATH_BUFFER_BYTES];
    struct path_use use;
    struct alx_error err;
    unsigned restarts = 0;
    enum alx_code code;

    op_may_wait(request);
    if (path_lock_change(mount->paths, request, NULL, node, directory, &use, &err) != ALX_OK) {
        release_node(mount, node);
        reply_failed(request, op, &err);
        return;
    }
    code = op_hold(request, node, &err);
    if (code == ALX_OK) {
        code = writers_begin_rename(mount->writers, NULL, node, &writing, &err);
    }
    if (code == ALX_OK) {
        do {
            code = op_path(mount, directory, name, path, &err);
            if (code == ALX_OK) {
                code = alx_fs_delete(mount->fs, path, &options, &err);
            }
        } while (code != ALX_OK && op_follow(request, directory, &restarts, &err));
    }
    if (code == ALX_OK) {
        op_changed(mount, directory);
        drop_kept_file(mount, node);
        node_unlink(mount->nodes, directory, name);
    }
    writers_end_rename(&writing);
    path_lock_release(mount->paths, &use);
    release_node(mount, node);
    if (code != ALX_OK) {
        reply_failed(request, op, &err);
    } else {
        (void)fuse_reply_err(request, 0);
    }
}

void op_unlink(fuse_req_t request, fuse_ino_t parent, const char *name)
{
    remove_name(request, OP_unlink, parent, name);
}

void op_rmdir(fuse_req_t request, fuse_ino_t parent, const char *name)
{
    remove_name(request, OP_rmdir, parent, name);
}

void op_link(fuse_req_t request, fuse_ino_t ino, fuse_ino_t new_parent, const char *new_name)
{
    (void)ino;
    (void)new_parent;
    (void)new_name;
    reply_errno(request, OP_link, EPERM); /* link(2): hard links are not supported */
}

static bool follow_both(fuse_req_t request, struct node *from, struct node *to, unsigned *restarts,
                        struct alx_error *err)
{
    struct alx_error again = *err;

    return op_follow(request, from, restarts, err) && op_follow(request, to, restarts, &again);
}

void op_rename(fuse_req_t request, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
               const char *new_name, unsigned flags)
{
    struct mount *mount = mount_of(request);
    struct node *from = node_of_ino(mount, parent), *to = node_of_ino(mount, new_parent);
    struct node *node, *target;
    enum alx_rename how = (flags & RENAME_NOREPLACE) != 0 ? ALX_RENAME_NEW : ALX_RENAME_REPLACE;
    struct writers_rename writing = {0};
    uint64_t begun_ns = clock_mono_ns(clock_real());
    char from_path[PATH_BUFFER_BYTES], to_path[PATH_BUFFER_BYTES];
    struct path_use use;
    struct alx_error err;
    unsigned restarts = 0;
    enum alx_code code;
    bool misnamed = false;

    if ((flags & ~(unsigned)RENAME_NOREPLACE) != 0) {
        reply_errno(request, OP_rename, EINVAL);
        return;
    }
    op_may_wait(request);
    node = node_find(mount->nodes, from, name);
    target = node_find(mount->nodes, to, new_name);
    if (path_lock_change(mount->paths, request, node, target, to, &use, &err) != ALX_OK) {
        release_node(mount, node);
        release_node(mount, target);
        reply_failed(request, OP_rename, &err);
        return;
    }
    code = op_hold(request, target, &err);
    if (code == ALX_OK) {
        code = writers_begin_rename(mount->writers, node, target, &writing, &err);
    }
    if (code == ALX_OK) {
        do {
            code = op_path(mount, from, name, from_path, &err);
            if (code == ALX_OK) {
                code = op_path(mount, to, new_name, to_path, &err);
            }
            if (code == ALX_OK) {
                code = alx_fs_rename(mount->fs, from_path, to_path, how, &err);
            }
        } while (code != ALX_OK && follow_both(request, from, to, &restarts, &err));
    }
    if (code == ALX_OK) {
        op_changed(mount, from);
        op_changed(mount, to);
        if (node != NULL) {
            op_changed(mount, node);
        }
        drop_kept_file(mount, target);
        if (!node_rename(mount->nodes, from, name, to, new_name, &misnamed)) {
            code = alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "renaming: out of memory");
        } else if (node != NULL && node->is_directory) {
            invalidator_follow_rename(mount, to_path, begun_ns);
        }
    }
    writers_end_rename(&writing);
    path_lock_release(mount->paths, &use);
    release_node(mount, node);
    release_node(mount, target);
    if (code != ALX_OK) {
        reply_failed(request, OP_rename, &err);
        return;
    }
    (void)fuse_reply_err(request, 0);
    if (misnamed) { /* only now: the kernel locks the directory until the reply */
        session_invalidate_entry_after_reply(mount->session, new_parent, new_name);
    }
}

/* --- Listings --- */

struct directory {
    struct list_node link; /* in mount->directories */
    pthread_mutex_t lock;  /* the kernel may read one descriptor from several threads */
    struct dir_pages *pages;
    struct alx_status *status; /* at the time of the open */
    uint64_t given;            /* entries returned since the last rewind */
};

static void free_directory(struct mount *mount, struct directory *directory)
{
    (void)pthread_mutex_lock(&mount->directories_lock);
    list_remove(&directory->link);
    (void)pthread_mutex_unlock(&mount->directories_lock);
    dir_pages_free(directory->pages);
    alx_status_free(directory->status);
    (void)pthread_mutex_destroy(&directory->lock);
    free(directory);
}

void op_opendir(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info)
{
    struct mount *mount = mount_of(request);
    struct node *node = node_of_ino(mount, ino);
    struct directory *directory = calloc(1, sizeof(*directory));
    struct alx_error err;
    enum alx_code code;

    if (directory == NULL) {
        reply_errno(request, OP_opendir, ENOMEM);
        return;
    }
    code = op_status(request, node, false, &directory->status, &err);
    node_lock(mount->nodes, node);
    if (code == ALX_NOT_FOUND && node_status(node) != NULL) { /* it was moved while in use */
        directory->status = alx_status_ref(node_status(node));
        code = ALX_OK;
    }
    node_unlock(mount->nodes, node);
    if (code != ALX_OK) {
        free(directory);
        reply_failed(request, OP_opendir, &err);
        return;
    }
    directory->pages =
        dir_pages_new(mount->fs, mount->lister, mount->dir_cookies, directory->status);
    if (directory->pages == NULL) {
        alx_status_free(directory->status);
        free(directory);
        reply_errno(request, OP_opendir, ENOMEM);
        return;
    }
    (void)pthread_mutex_init(&directory->lock, NULL);
    (void)pthread_mutex_lock(&mount->directories_lock);
    list_push_back(&mount->directories, &directory->link);
    (void)pthread_mutex_unlock(&mount->directories_lock);
    info->fh = (uint64_t)(uintptr_t)directory;
    if (fuse_reply_open(request, info) != 0) { /* the kernel rejected the reply */
        free_directory(mount, directory);
    }
}

void directories_free(struct mount *mount)
{
    while (!list_empty(&mount->directories)) {
        free_directory(mount, container_of(mount->directories.next, struct directory, link));
    }
}

void op_releasedir(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info)
{
    struct directory *directory = (struct directory *)(uintptr_t)info->fh;

    (void)ino;
    op_may_wait_briefly(request); /* for a prefetch in flight */
    free_directory(mount_of(request), directory);
    (void)fuse_reply_err(request, 0);
}

void op_fsyncdir(fuse_req_t request, fuse_ino_t ino, int data_only, struct fuse_file_info *info)
{
    (void)ino;
    (void)data_only;
    (void)info;
    (void)fuse_reply_err(request, 0); /* every change is already journaled */
}

struct dir_buffer {
    char *data;
    size_t bytes, used;
};

/* Add one entry to the buffer. Return its size, or 0 if it does not fit. @foresee: cache it for a
 * lookup that may follow. */
static size_t add_entry(fuse_req_t request, struct node *parent, const struct dir_entry *found,
                        bool plus, bool foresee, char *at, size_t free_bytes)
{
    struct mount *mount = mount_of(request);
    const struct alx_status *status = found->status;
    off_t next = (off_t)found->place;
    struct stat attributes = {.st_ino = (ino_t)status->file_id, .st_mode = type_of_status(status)};
    struct fuse_entry_param entry = {.attr = attributes};
    struct node *node;
    bool late;

    if (!plus) {
        size_t bytes = fuse_add_direntry(request, at, free_bytes, status->name, &attributes, next);

        if (bytes > free_bytes) {
            return 0;
        }
        if (foresee) {
            node_cache_listed(mount->nodes, parent, status->name, status, found->asked_ns);
        }
        return bytes;
    }
    if (fuse_add_direntry_plus(request, NULL, 0, status->name, NULL, 0) > free_bytes) {
        return 0;
    }
    /* The length of an incomplete file would need an RPC. */
    node = status->folder || status->completed
               ? node_look_up(mount->nodes, parent, status->name, status, found->asked_ns, &late)
               : NULL;
    if (node != NULL) {
        fill_entry(mount, node, status, &entry);
    } /* otherwise only the name; the kernel looks it up on demand */
    return fuse_add_direntry_plus(request, at, free_bytes, status->name, &entry, next);
}

/* Add "." or "..". Inode 0 in a readdirplus entry means that no lookup is counted. */
static size_t add_dot(fuse_req_t request, const char *name, bool plus, char *at, size_t free_bytes,
                      off_t next)
{
    struct fuse_entry_param entry = {.attr = {.st_ino = FUSE_ROOT_ID, .st_mode = S_IFDIR}};
    size_t bytes = plus ? fuse_add_direntry_plus(request, at, free_bytes, name, &entry, next)
                        : fuse_add_direntry(request, at, free_bytes, name, &entry.attr, next);

    return bytes <= free_bytes ? bytes : 0;
}

/* Add as many entries after @place as fit. Return an error only if none was added; otherwise the
 * next call gets the error again. */
static enum alx_code fill_buffer(fuse_req_t request, struct node *node, struct directory *directory,
                                 uint64_t place, bool plus, struct dir_buffer *out,
                                 struct alx_error *err)
{
    char path[PATH_BUFFER_BYTES];
    enum alx_code code = ALX_OK;
    size_t added = 1;

    if (!node_path(mount_of(request)->nodes, node, path)) { /* another client moved or removed it */
        (void)snprintf(path, sizeof(path), "%s", directory->status->path);
    }
    if (place == 0) {
        dir_pages_rewind(directory->pages);
        directory->given = 0;
    }
    while (added > 0) {
        struct dir_entry entry = {.place = place + 1};
        char *at = out->data + out->used;
        size_t free_bytes = out->bytes - out->used;

        if (place < DIR_PAGES_START) {
            added =
                add_dot(request, place == 0 ? "." : "..", plus, at, free_bytes, (off_t)entry.place);
        } else {
            code = dir_pages_entry(directory->pages, path, place, &entry, err);
            if (code != ALX_OK || entry.status == NULL) {
                break;
            }
            added = add_entry(request, node, &entry, plus, directory->given < NODE_LISTED_MAX, at,
                              free_bytes);
            directory->given += added > 0;
        }
        out->used += added;
        place = added > 0 ? entry.place : place;
    }
    return out->used > 0 ? ALX_OK : code;
}

static void read_directory(fuse_req_t request, fuse_ino_t ino, size_t bytes, off_t offset,
                           struct fuse_file_info *info, bool plus)
{
    struct directory *directory = (struct directory *)(uintptr_t)info->fh;
    struct dir_buffer buffer = {.data = malloc(bytes), .bytes = bytes};
    struct alx_error err;
    enum alx_code code;

    if (buffer.data == NULL) {
        reply_errno(request, OP_readdir, ENOMEM);
        return;
    }
    op_may_wait(request);
    (void)pthread_mutex_lock(&directory->lock);
    code = fill_buffer(request, node_of_ino(mount_of(request), ino), directory, (uint64_t)offset,
                       plus, &buffer, &err);
    (void)pthread_mutex_unlock(&directory->lock);
    if (code != ALX_OK) {
        reply_failed(request, OP_readdir, &err);
    } else {
        (void)fuse_reply_buf(request, buffer.data, buffer.used);
    }
    free(buffer.data);
}

void op_readdir(fuse_req_t request, fuse_ino_t ino, size_t bytes, off_t offset,
                struct fuse_file_info *info)
{
    read_directory(request, ino, bytes, offset, info, false);
}

void op_readdirplus(fuse_req_t request, fuse_ino_t ino, size_t bytes, off_t offset,
                    struct fuse_file_info *info)
{
    read_directory(request, ino, bytes, offset, info, true);
}
