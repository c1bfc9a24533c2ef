/* Opening and writing. Happy path: op_open() finds the file still open from before
 * (open_kept()), or opens it with a lease of the worker (open_new()). When the whole file is in the
 * cache, the kernel reads it without us; op_read() (ops_read.c) answers all other reads.
 *
 * The handle that the kernel keeps is the address of an open_file or of a writer_handle, with the
 * way it was opened in the low bits. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/clock.h"
#include "fuse/inode/truncate_wait.h"
#include "fuse/ops/ops.h"
#include "fuse/read/prefetch.h"

#define HANDLE_MODE 3u
#define HANDLE_WRITER 4u
#define HANDLE_READING 8u /* of a writer's file, and never writes */
#define HANDLE_BITS 15u   /* memory begins at a multiple of 16 */
#define INCOMPLETE_WAIT_MS 100u
#define INCOMPLETE_MAX_NS 10000000000ull
#define LOCATIONS_NS 1000000000ull /* workers tell the master as often */
#define BASE_ACL_ENTRIES 3u        /* owner, group, others */

static uint64_t handle_of(const void *object, enum open_mode mode, unsigned bits)
{
    return (uint64_t)(uintptr_t)object | (uint64_t)mode | bits;
}

static void *object_of(const struct fuse_file_info *info)
{
    return (void *)(uintptr_t)(info->fh & ~(uint64_t)HANDLE_BITS);
}

static enum open_mode mode_of(const struct fuse_file_info *info)
{
    return (enum open_mode)(info->fh & HANDLE_MODE);
}

struct writer_handle *op_writer(const struct fuse_file_info *info)
{
    return (info->fh & HANDLE_WRITER) != 0 ? object_of(info) : NULL;
}

struct open_file *op_reader(const struct fuse_file_info *info, enum open_mode *out_mode)
{
    *out_mode = mode_of(info);
    return op_writer(info) != NULL ? NULL : object_of(info);
}

void op_end_open(struct mount *mount, const struct fuse_file_info *info)
{
    struct writer_handle *writer = op_writer(info);

    if (writer != NULL) {
        writer_handle_release(writer, mode_of(info), (info->fh & HANDLE_READING) != 0);
    } else {
        open_files_release(mount->opens, object_of(info), mode_of(info));
    }
}

/* Another client removed the file, and the kernel still believes in the name. Told that the inode
 * is stale, it looks again, and makes a new file for O_CREAT. */
static void reply_not_opened(fuse_req_t request, struct node *node, const struct alx_error *err)
{
    struct mount *mount;

    if (session_was_answered() || alx_error_errno(err) != ENOENT) {
        reply_failed(request, OP_open, err);
        return;
    }
    mount = mount_of(request);
    node_lock(mount->nodes, node);
    node->asked_ns = 0;
    node_unlock(mount->nodes, node);
    reply_errno(request, OP_open, ESTALE);
}

/* OPEN_REFUSED: told that its inode is stale, the kernel looks the name up again, finds another one
 * and opens that. */
static void reply_elsewhere(fuse_req_t request, enum op op, struct node *node)
{
    if (session_was_answered()) { /* while it was released */
        return;
    }
    node_part(mount_of(request)->nodes, node);
    reply_errno(request, op, ESTALE);
}

/* --- Opening for reading --- */

/* The kernel drops its pages for who reads past them. What a mapping of his brings in may still grow. */
static void disown_pages(struct mount *mount, struct node *node)
{
    node_lock(mount->nodes, node);
    node_disown_pages(node);
    node_unlock(mount->nodes, node);
}

/* When the length of a file changes, the kernel gives those who read through its page cache zeros now and then: it takes
 * a page and the length one after the other. So what changes is read past that cache. */
static bool reads_past_pages(const struct mount *mount, const struct node *node)
{
    return session_maps_direct(mount->session) && node_is_unsettled(node);
}

static bool opens_past_pages(struct mount *mount, struct node *node)
{
    bool past;

    node_lock(mount->nodes, node);
    past = reads_past_pages(mount, node);
    node_unlock(mount->nodes, node);
    return past;
}

static void reply_reader(fuse_req_t request, struct mount *mount, struct open_file *file,
                         enum open_mode mode)
{
    if (mode == OPEN_REFUSED) {
        struct node *node = file->node; /* the request keeps it */

        open_files_release(mount->opens, file, mode);
        reply_elsewhere(request, OP_open, node);
        return;
    }
    if (mode == OPEN_PASSTHROUGH) {
        /* Nobody tells us what is read: most who open a file read it once. */
        alx_file_count_read(file->file, alx_file_length(file->file));
    } else if (mode == OPEN_DIRECT) {
        disown_pages(mount, file->node);
    } else if (!mount->options.kernel_cache) {
        op_claim_pages(request, file->node);
    }
    op_tell_length(request, file->node);
    reply_open(request, OP_open,
               &(struct open_answer){
                   .handle = handle_of(file, mode, 0),
                   .mode = mode,
                   .backing_id = mode == OPEN_PASSTHROUGH ? file->backing_id : 0,
                   .keep_pages = true,
                   .past_pages = opens_past_pages(mount, file->node),
                   .no_flush = true,
               });
}

/* O_TRUNC: the kernel drops them itself. */
static void drop_old_pages(struct mount *mount, struct node *node, struct writer_handle *handle,
                           enum open_mode mode, int flags)
{
    if (!writer_knows_pages(handle)) {
        if (mode == OPEN_CACHED && (flags & O_TRUNC) == 0) {
            session_forget_pages(mount->session, node_ino(mount->nodes, node));
        }
        writer_know_pages(handle);
    }
}

static void reply_writer(fuse_req_t request, struct node *node, struct writer_handle *handle,
                         enum open_mode mode, int flags)
{
    bool reading = (flags & O_ACCMODE) == O_RDONLY && (flags & O_TRUNC) == 0;

    if (!reading) {
        open_files_await_writer(mount_of(request)->opens, node, mode == OPEN_REFUSED);
    }
    if (mode == OPEN_REFUSED) {
        writer_handle_release(handle, mode, reading);
        reply_elsewhere(request, OP_open, node);
        return;
    }
    drop_old_pages(mount_of(request), node, handle, mode, flags);
    reply_open(
        request, OP_open,
        &(struct open_answer){
            .handle = handle_of(handle, mode, HANDLE_WRITER | (reading ? HANDLE_READING : 0)),
            .mode = mode,
            .backing_id = writer_backing_id(handle),
            .keep_pages = true,
            .past_pages = reading && opens_past_pages(mount_of(request), node),
            .no_flush = reading,
        });
}

/* A file's status names its place in the UFS. After a rename of the file, or of a directory above
 * it, nothing lies there, or another file. So only a file that the cache holds in full stays
 * open. */
static void forget_if_moved(struct mount *mount, struct node *node)
{
    const struct open_file *kept;
    char path[PATH_BUFFER_BYTES];
    struct alx_error ignored; /* there is no such path any more: the open will tell */

    if (!node_table_renamed(mount->nodes) || op_path(mount, node, NULL, path, &ignored) != ALX_OK) {
        return;
    }
    node_lock(mount->nodes, node);
    kept = node->use->current;
    if (!node->unlinked && kept != NULL && kept->file != NULL && alx_file_fd(kept->file) < 0 &&
        strcmp(alx_file_status(kept->file)->path, path) != 0) {
        open_files_forget(mount->opens, node);
    }
    if (!node->unlinked && node_status(node) != NULL &&
        strcmp(node_status(node)->path, path) != 0) {
        node->asked_ns = 0;
    }
    node_unlock(mount->nodes, node);
}

/* Kept open from before, or all in the kernel's page cache, and still what the namespace says: nobody is asked.
 * NULL: neither. */
static struct open_file *open_kept(fuse_req_t request, struct mount *mount, struct node *node,
                                   enum open_mode *out_mode)
{
    struct open_file *file = NULL;
    bool known, paged;

    forget_if_moved(mount, node);
    open_files_prepare_reuse(mount->opens, node);
    node_lock(mount->nodes, node);
    /* Who reads a file that has lost its name goes on with what it was. One that only means another file by now is
     * asked for: nobody tells of later changes of it. */
    known = (mount->kernel_opens && node->gone) ||
            ((!node->gone || node->unlinked) &&
             node_is_fresh(mount->nodes, node, clock_mono_ns(clock_real())));
    if (node->writer == NULL && known) {
        file = open_files_reuse(mount->opens, node, mount->options.direct_io, out_mode);
    }
    paged = file == NULL && known && !mount->kernel_opens && !mount->options.direct_io &&
            node_is_paged(node) && !reads_past_pages(mount, node);
    node_unlock(mount->nodes, node);
    if (paged) {
        file = open_files_add_paged(mount->opens, node, out_mode);
    }
    if (file != NULL && atomic_load_explicit(&file->prefetch, memory_order_relaxed) &&
        atomic_exchange(&file->prefetch, false)) {
        prefetch_see_open(mount->prefetch, node, true, fuse_req_ctx(request)->pid);
    }
    return file;
}

/* The master tells of changes of a file, but not of which workers have it. */
static bool has_old_locations(fuse_req_t request, struct node *node,
                              const struct alx_status *status)
{
    struct mount *mount = mount_of(request);
    bool old;

    node_lock(mount->nodes, node);
    old = !node->fetched && !node->unlinked && node->use->current == NULL &&
          clock_mono_ns(clock_real()) >= node->asked_ns + LOCATIONS_NS;
    node_unlock(mount->nodes, node);
    if (old) {
        op_may_wait_briefly(request);
    }
    return old && alx_fs_may_be_elsewhere(mount->fs, status);
}

/* What is known of a file that is about to be read. */
static enum alx_code status_to_read(fuse_req_t request, struct node *node,
                                    struct alx_status **out_status, struct alx_error *err)
{
    enum alx_code code = op_status(request, node, false, out_status, err);

    if (code == ALX_OK && has_old_locations(request, node, *out_status)) {
        alx_status_free(*out_status);
        *out_status = NULL;
        code = op_status(request, node, true, out_status, err);
    }
    return code;
}

/* Ask for the file's lease (and its status, when that is old). */
static enum alx_code open_new(fuse_req_t request, struct node *node, struct open_file **out_file,
                              enum open_mode *out_mode, struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    struct alx_status *status = NULL;
    struct alx_file *file = NULL;
    char path[PATH_BUFFER_BYTES];
    const char *at;
    uint64_t asked_ns = 0;
    enum alx_code code = status_to_read(request, node, &status, err);
    bool unfinished = code == ALX_OK && !status->folder && !status->completed;

    /* Now that the node is known again, there may be no need to ask the worker, too. */
    *out_file = code == ALX_OK ? open_kept(request, mount, node, out_mode) : NULL;
    if (*out_file != NULL) {
        alx_status_free(status);
        return ALX_OK;
    }
    if (code == ALX_OK && !node->unlinked) {
        code = op_path(mount, node, NULL, path, err);
    }
    if (code == ALX_OK) {
        op_may_wait_briefly(request);
        asked_ns = clock_mono_ns(clock_real());
        at = node->unlinked ? status->path : path;
        code = unfinished ? alx_file_open_incomplete(mount->fs, at, status, &file, err)
                          : alx_file_open(mount->fs, at, status, ALX_READ_DEFAULT, &file, err);
    }
    if (code == ALX_OK && alx_file_status(file) != status) {
        /* The UFS file had changed: the library looked again. */
        code = op_take_status(mount, node, alx_file_status(file), asked_ns, err);
        if (code != ALX_OK) {
            alx_file_cancel(file);
        }
    }
    if (code == ALX_OK) {
        /* What grows is read past the page cache. */
        *out_file = open_files_add(mount->opens, node, file, mount->options.direct_io || unfinished,
                                   out_mode);
        if (*out_file == NULL) {
            code = alx_fail_posix(err, ALX_RESOURCE_EXHAUSTED, ENOMEM, "opening: out of memory");
        }
    }
    alx_status_free(status);
    return code;
}

enum alx_code op_open_for_read(fuse_req_t request, struct node *node, struct open_file **out_file,
                               enum open_mode *out_mode, struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    enum alx_code code = ALX_ABORTED;

    *out_file = open_kept(request, mount, node, out_mode);
    if (*out_file != NULL) {
        return ALX_OK;
    }
    prefetch_see_open(mount->prefetch, node, false, fuse_req_ctx(request)->pid);
    for (unsigned attempt = 0; code == ALX_ABORTED && attempt < OP_ATTEMPTS_MAX; attempt++) {
        code = open_new(request, node, out_file, out_mode, err);
    }
    return code;
}

/* Whoever may open the one may open the other. The kernel has looked at the rights to the first one only. */
static bool grants_the_same(const struct alx_status *one, const struct alx_status *other)
{
    return one->mode == other->mode && one->acl_count <= BASE_ACL_ENTRIES &&
           other->acl_count <= BASE_ACL_ENTRIES && strcmp(one->owner, other->owner) == 0 &&
           strcmp(one->group, other->group) == 0;
}

/* Other clients have replaced the file, so that its name leads to another node. The kernel looks the name up again for
 * that, but once only, and others may be as fast again. So the node becomes what has the name now, if nobody has it
 * open. */
static bool becomes_another(struct mount *mount, struct node *node)
{
    struct alx_status *newest = NULL, *old = NULL;
    char path[PATH_BUFFER_BYTES];
    struct alx_error ignored; /* then the kernel is told */
    bool becomes;

    node_lock(mount->nodes, node);
    if (node->gone && node_status(node) != NULL) {
        old = alx_status_ref(node_status(node));
    }
    node_unlock(mount->nodes, node);
    if (old == NULL || !node_rejoin(mount->nodes, node)) {
        alx_status_free(old);
        return false;
    }
    becomes = node_path(mount->nodes, node, path) &&
              alx_fs_get_status(mount->fs, path, ALX_SYNC_DEFAULT, &newest, &ignored) == ALX_OK &&
              !newest->folder && newest->link == NULL &&
              (newest->origin_id == old->origin_id || grants_the_same(newest, old));
    alx_status_free(newest);
    alx_status_free(old);
    if (!becomes) {
        node_part(mount->nodes, node);
    }
    return becomes;
}

/* The name meant this file when open(2) looked it up, and means another one by now, or nothing. If somebody has it open,
 * the caller gets it, too: invalidate.c has the kernel forget such a name before the change succeeds, so he came before that.
 * ABORTED: try again. */
static enum alx_code open_replaced(struct mount *mount, struct node *node,
                                   struct open_file **out_file, enum open_mode *out_mode)
{
    *out_file = open_files_join(mount->opens, node, mount->options.direct_io, out_mode);
    if (*out_file != NULL) {
        return ALX_OK;
    }
    return becomes_another(mount, node) ? ALX_ABORTED : ALX_NOT_FOUND;
}

static void open_for_reading(fuse_req_t request, struct mount *mount, struct node *node)
{
    struct open_file *file = NULL;
    enum open_mode mode = OPEN_DIRECT;
    struct alx_error err;
    enum alx_code code;
    unsigned attempt = 0;

    do {
        code = ALX_OK;
        if (node->writer != NULL) {
            struct writer_handle *handle;

            op_may_wait(request);
            code = writers_open_for_read(mount->writers, node, &handle, &mode, &err);
            if (handle != NULL) {
                reply_writer(request, node, handle, mode, O_RDONLY);
                return;
            }
        }
        if (code == ALX_OK) {
            prefetch_see_open(mount->prefetch, node, false, fuse_req_ctx(request)->pid);
            code = open_new(request, node, &file, &mode, &err);
        }
        if (code == ALX_NOT_FOUND && !session_was_answered()) {
            code = open_replaced(mount, node, &file, &mode);
        }
    } while (code == ALX_ABORTED && ++attempt < OP_ATTEMPTS_MAX);
    if (code != ALX_OK) {
        reply_not_opened(request, node, &err);
        return;
    }
    reply_reader(request, mount, file, mode);
}

/* --- Opening for writing --- */

/* Is it to be waited for? Who appends, or only may write, does not wait: see write_others.c. */
static bool is_in_the_way(const struct alx_status *status, int flags)
{
    return !status->folder && !status->completed &&
           ((flags & O_TRUNC) != 0 || !writers_can_join(status));
}

/* Another client is writing the file: wait for its end. UNAVAILABLE (EBUSY): it takes long, or the
 * writer is gone. ABORTED: this mount writes it by now. */
static enum alx_code wait_complete(fuse_req_t request, struct node *node,
                                   struct alx_status **status, struct alx_error *err)
{
    uint64_t end_ns = clock_mono_ns(clock_real()) + INCOMPLETE_MAX_NS;

    while (!(*status)->folder && !(*status)->completed) {
        struct timespec pause = {.tv_nsec = INCOMPLETE_WAIT_MS * 1000000};
        struct alx_status *newest = NULL;
        enum alx_code code;

        if (node->writer != NULL) {
            return alx_fail(err, ALX_ABORTED, "%s was opened meanwhile", (*status)->path);
        }
        if (node->unlinked) { /* with what was being written */
            return alx_fail_posix(err, ALX_NOT_FOUND, ENOENT, "%s was removed", (*status)->path);
        }
        op_may_wait(request);
        if (session_interrupted()) {
            return alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted");
        }
        if (clock_mono_ns(clock_real()) >= end_ns) {
            return alx_fail_posix(err, ALX_UNAVAILABLE, EBUSY, "%s is still being written",
                                  (*status)->path);
        }
        (void)nanosleep(&pause, NULL);
        code = op_status(request, node, true, &newest, err);
        if (code != ALX_OK) {
            return code;
        }
        alx_status_free(*status);
        *status = newest;
    }
    return ALX_OK;
}

/* One attempt. ABORTED: the file was changed meanwhile. *out_incomplete: another client writes it;
 * NULL: take it from that one. */
static enum alx_code try_writer(fuse_req_t request, struct node *node, int flags,
                                struct writer_handle **out_handle, enum open_mode *out_mode,
                                struct alx_status **out_incomplete, struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    uint64_t asked_ns = clock_mono_ns(clock_real());
    struct alx_status *status = NULL;
    enum alx_code code = op_status(request, node, true, &status, err);

    if (code == ALX_OK && !node->unlinked) {
        code = op_check_writable(mount, status, err);
    }
    if (code == ALX_OK && out_incomplete != NULL && node->writer == NULL &&
        is_in_the_way(status, flags)) {
        *out_incomplete = status;
        return ALX_OK;
    }
    if (code == ALX_OK) {
        code = writers_open(mount->writers, node, status, asked_ns, flags,
                            fuse_req_ctx(request)->pid, out_handle, out_mode, err);
    }
    alx_status_free(status);
    return code;
}

enum alx_code op_open_writer(fuse_req_t request, struct node *node, int flags,
                             struct writer_handle **out_handle, enum open_mode *out_mode,
                             struct alx_error *err)
{
    struct path_lock *paths = mount_of(request)->paths;
    enum alx_code code = ALX_ABORTED;
    bool take_over = false;

    for (unsigned attempt = 0;
         code == ALX_ABORTED && !session_was_answered() && attempt < OP_ATTEMPTS_MAX; attempt++) {
        struct alx_status *incomplete = NULL;
        struct path_use use;

        code = path_lock_keep(paths, request, node, &use, err);
        if (code != ALX_OK) {
            return code;
        }
        code = try_writer(request, node, flags, out_handle, out_mode,
                          take_over ? NULL : &incomplete, err);
        path_lock_release(paths, &use);
        if (incomplete != NULL) {
            code = wait_complete(request, node, &incomplete, err);
            /* Nothing is kept of what that one writes; its close(2) will hear of it. */
            take_over = code == ALX_UNAVAILABLE && (flags & O_TRUNC) != 0;
            code = code == ALX_OK || take_over ? ALX_ABORTED : code; /* look again */
            alx_status_free(incomplete);
        }
        if (code == ALX_NOT_FOUND && becomes_another(mount_of(request), node)) {
            code = ALX_ABORTED;
        }
    }
    if (code == ALX_OK && session_was_answered()) {
        writer_handle_release(*out_handle, *out_mode, false);
        code = alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted");
    }
    return code;
}

/* A program that somebody changes does not run as its owner any more. The kernel sees to that itself
 * where it writes by the page cache or in passthrough, but not by FOPEN_DIRECT_IO and O_TRUNC. */
static enum alx_code take_set_ids(fuse_req_t request, struct node *node, struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    struct alx_attributes change = {.mask = ALX_SET_MODE};
    uint32_t mode = 0, taken;

    if (fuse_req_ctx(request)->uid == 0) {
        return ALX_OK;
    }
    node_lock(mount->nodes, node);
    if (node_status(node) != NULL) {
        mode = node_status(node)->mode;
    }
    node_unlock(mount->nodes, node);
    taken = S_ISUID | ((mode & S_IXGRP) != 0 ? S_ISGID : 0u);
    if ((mode & taken) == 0) {
        return ALX_OK;
    }
    change.mode = mode & ~taken;
    op_may_wait(request);
    return op_set_attributes(mount, node, &change, err);
}

/* op_open_writer() with O_TRUNC. */
static enum alx_code open_emptied(fuse_req_t request, struct node *node, int flags,
                                  struct writer_handle **out_handle, enum open_mode *out_mode,
                                  struct alx_error *err)
{
    struct node_table *nodes = mount_of(request)->nodes;
    pid_t thread = fuse_req_ctx(request)->pid;
    enum alx_code code = take_set_ids(request, node, err);

    if (code == ALX_OK) {
        truncate_wait_begin(nodes, node);
        code = op_open_writer(request, node, flags, out_handle, out_mode, err);
        truncate_wait_end(nodes, node, thread);
    }
    return code;
}

static void open_for_writing(fuse_req_t request, struct node *node, int flags)
{
    struct writer_handle *handle = NULL;
    enum open_mode mode = OPEN_DIRECT;
    struct alx_error err;
    enum alx_code code;

    op_may_wait(request);
    code = (flags & O_TRUNC) != 0 ? open_emptied(request, node, flags, &handle, &mode, &err)
                                  : op_open_writer(request, node, flags, &handle, &mode, &err);
    if (code != ALX_OK) {
        reply_not_opened(request, node, &err);
        return;
    }
    reply_writer(request, node, handle, mode, flags);
}

void op_open(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info)
{
    struct mount *mount = mount_of(request);
    struct node *node = node_of_ino(mount, ino);
    struct open_file *file;
    enum open_mode mode;

    if (mount->kernel_opens) {
        (void)fuse_reply_err(request, ENOSYS); /* it asks no more */
    } else if ((info->flags & O_ACCMODE) != O_RDONLY || (info->flags & O_TRUNC) != 0) {
        open_for_writing(request, node, info->flags);
    } else if ((file = open_kept(request, mount, node, &mode)) != NULL) {
        metric_add(fuse_metrics.reused_opens, 1);
        reply_reader(request, mount, file, mode);
    } else {
        open_for_reading(request, mount, node);
    }
}

/* --- Creating --- */

static enum alx_code create_handle(fuse_req_t request, const char *path, mode_t mode, int flags,
                                   struct writer_handle **out_handle, struct alx_error *err)
{
    struct owner_names names;
    struct alx_create_options options = {.mode = mode & 07777u,
                                         .has_mode = true,
                                         .anywhere = (flags & O_ACCMODE) == O_RDWR ||
                                                     (flags & O_APPEND) != 0,
                                         .outlives = true};

    op_owner(request, &names);
    options.owner = names.owner;
    options.group = names.owner_group;
    return writers_create(mount_of(request)->writers, path, &options, flags,
                          fuse_req_ctx(request)->pid, out_handle, err);
}

struct new_file {
    struct node *node;
    struct alx_status *status;
    struct writer_handle *handle; /* open in @mode */
    enum open_mode mode;
};

static enum alx_code create(fuse_req_t request, struct node *directory, const char *name,
                            mode_t mode, int flags, struct new_file *out, struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    struct writer_handle *handle = NULL;
    char path[PATH_BUFFER_BYTES];
    uint64_t asked_ns = clock_mono_ns(clock_real());
    unsigned restarts = 0;
    enum alx_code code;

    do {
        code = op_path(mount, directory, name, path, err);
        if (code == ALX_OK) {
            op_may_ask(request, path);
            session_must_finish(-1); /* or nobody knows whether there is a file now */
            code = create_handle(request, path, mode, flags, &handle, err);
            session_may_give_up();
        }
    } while (code != ALX_OK && op_follow(request, directory, &restarts, err));
    if (code == ALX_OK && session_was_answered()) {
        writer_drop(handle);
        code = alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted");
    }
    if (code != ALX_OK) {
        return code;
    }
    if ((flags & O_ACCMODE) != O_WRONLY) {
        writer_forgo_passthrough(handle);
    }
    op_changed(mount, directory);
    out->status = alx_status_ref(writer_status(handle));
    out->node = node_look_up(mount->nodes, directory, name, out->status, asked_ns, NULL);
    if (out->node == NULL) {
        writer_drop(handle);
        alx_status_free(out->status);
        return alx_fail_posix(err, ALX_RESOURCE_EXHAUSTED, ENOMEM, "creating: out of memory");
    }
    out->handle = handle;
    out->mode = writer_attach(handle, out->node);
    return ALX_OK;
}

void op_create(fuse_req_t request, fuse_ino_t parent, const char *name, mode_t mode,
               struct fuse_file_info *info)
{
    struct mount *mount = mount_of(request);
    struct node *directory = node_of_ino(mount, parent);
    struct new_file file = {0};
    struct path_use use;
    struct alx_error err;
    enum alx_code code = path_lock_keep(mount->paths, request, directory, &use, &err);

    if (code == ALX_OK) {
        code = create(request, directory, name, mode, info->flags, &file, &err);
        path_lock_release(mount->paths, &use);
    }
    if (code == ALX_OK) {
        reply_create(
            request, file.node, file.status,
            &(struct open_answer){.handle = handle_of(file.handle, file.mode, HANDLE_WRITER),
                                  .mode = file.mode,
                                  .backing_id = writer_backing_id(file.handle),
                                  .keep_pages = true}); /* there are none */
        alx_status_free(file.status);
    } else if (code == ALX_ALREADY_EXISTS && (info->flags & O_EXCL) == 0 &&
               !session_was_answered()) {
        /* Made by another client since the kernel looked: it looks again, and opens what is there. */
        reply_errno(request, OP_create, ESTALE);
    } else {
        reply_node_failed(request, OP_create, &err);
    }
}

/* --- Writing --- */

void op_write(fuse_req_t request, fuse_ino_t ino, const char *data, size_t bytes, off_t offset,
              struct fuse_file_info *info)
{
    struct writer_handle *writer = op_writer(info);
    struct mount *mount = mount_of(request);
    struct session *session = mount->session;
    struct node *node = node_of_ino(mount, ino);
    struct alx_error err;
    enum alx_code code;
    bool merged;

    if (writer == NULL) {
        reply_errno(request, OP_write, EBADF);
        return;
    }
    session_set_request(request);
    if (!info->writepage) {
        truncate_wait_see_thread(mount->nodes, node, fuse_req_ctx(request)->pid);
    }
    code = take_set_ids(request, node, &err);
    if (code == ALX_OK) {
        code = writer_handle_write(writer, data, bytes,
                                   (info->flags & O_APPEND) != 0 ? WRITER_END : (uint64_t)offset,
                                   info->writepage, &err);
    }
    if (code != ALX_OK && info->writepage) {
        writer_handle_fail(writer, &err);
        reply_failed(request, OP_write, &err); /* else the kernel would wait for this page */
        session_forget_answered_pages(session, ino);
        return;
    }
    if (code != ALX_OK) {
        reply_failed(request, OP_write, &err);
        return;
    }
    metric_add(fuse_metrics.bytes_written, (int64_t)bytes);
    merged = !session_was_answered() && writer_is_merged(writer); /* else it may be gone */
    if (!session_was_answered()) {
        (void)fuse_reply_write(request, bytes);
    }
    if (merged) {
        session_forget_answered_pages(session, ino);
    }
}

void op_flush(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info)
{
    struct writer_handle *writer = op_writer(info);
    struct mount *mount = mount_of(request);
    struct session *session = mount->session;
    struct alx_error err;

    if (mount->kernel_opens) {
        (void)fuse_reply_err(request, ENOSYS); /* it asks no more */
        return;
    }
    if (writer != NULL) {
        truncate_wait_see_thread(mount->nodes, node_of_ino(mount, ino), fuse_req_ctx(request)->pid);
        op_may_wait(request);
        if (writer_handle_flush(writer, fuse_req_ctx(request)->pid, &err) != ALX_OK) {
            reply_failed(request, OP_flush, &err);
            return;
        }
        if (!session_was_answered() && writer_is_merged(writer)) {
            session_forget_pages(session, ino); /* for who reads it after close(2) */
        }
    }
    (void)fuse_reply_err(request, 0);
}

void op_fsync(fuse_req_t request, fuse_ino_t ino, int data_only, struct fuse_file_info *info)
{
    struct writer_handle *writer = op_writer(info);
    struct alx_error err;

    (void)ino;
    (void)data_only;
    if (writer != NULL) {
        op_may_wait_briefly(request);
        if (writer_handle_sync(writer, &err) != ALX_OK) {
            reply_failed(request, OP_fsync, &err);
            return;
        }
    }
    (void)fuse_reply_err(request, 0);
}

void op_release(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info)
{
    struct mount *mount = mount_of(request);
    bool wrote = op_writer(info) != NULL;

    if (wrote) {
        op_may_wait(request);
        session_set_request(NULL); /* nobody waits: nobody can interrupt */
    }
    op_end_open(mount, info);
    if (wrote) {
        /* Until the answer the kernel knows the node. */
        op_settle_pages(request, node_of_ino(mount, ino), false);
    }
    (void)fuse_reply_err(request, 0);
}
