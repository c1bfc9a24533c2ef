/* Opening and writing. op_open() reuses a file that is still open (open_kept()), or gets a cache
 * handle from the worker (open_new()). If the whole file is cached, the kernel reads it in
 * passthrough; op_read() (ops_read.c) serves all other reads.
 *
 * The kernel's file handle is the address of an open_file or a writer_handle, with the open mode in
 * the low bits. */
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
#define HANDLE_READING 8u /* a read-only open of a writer's file */
#define HANDLE_BITS 15u   /* allocations are 16-byte aligned */
#define INCOMPLETE_WAIT_MS 100u
#define INCOMPLETE_MAX_NS 10000000000ull
#define LOCATIONS_NS 1000000000ull /* how often workers report to the master */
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

/* Fail an open. If another client removed the file, the kernel's dentry is stale. ESTALE makes it
 * repeat the lookup, and create the file for O_CREAT. */
static void reply_not_opened(fuse_req_t request, struct node *node, const struct alx_error *err)
{
    struct mount *mount;

    if (session_has_replied() || alx_error_errno(err) != ENOENT) {
        reply_failed(request, OP_open, err);
        return;
    }
    mount = mount_of(request);
    node_lock(mount->nodes, node);
    node->asked_ns = 0;
    node_unlock(mount->nodes, node);
    reply_errno(request, OP_open, ESTALE);
}

/* Handle OPEN_REFUSED. ESTALE makes the kernel repeat the lookup and open the new inode. */
static void reply_new_inode(fuse_req_t request, enum op op, struct node *node)
{
    if (session_has_replied()) { /* during the release */
        return;
    }
    node_detach(mount_of(request)->nodes, node);
    reply_errno(request, op, ESTALE);
}

/* --- Opening for reading --- */

/* The kernel drops its pages for a direct reader. Pages that this reader maps may be from a file
 * that still grows. */
static void disown_pages(struct mount *mount, struct node *node)
{
    node_lock(mount->nodes, node);
    node_disown_pages(node);
    node_unlock(mount->nodes, node);
}

/* Return true if reads should bypass the page cache. While a file's length changes, cached reads
 * sometimes return zeros, because the kernel does not get the page and the length atomically. */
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
        struct node *node = file->node; /* the request keeps it alive */

        open_files_release(mount->opens, file, mode);
        reply_new_inode(request, OP_open, node);
        return;
    }
    if (mode == OPEN_PASSTHROUGH) {
        /* Passthrough reads are not visible here. Assume that the file is read once. */
        alx_file_count_read(file->file, alx_file_length(file->file));
    } else if (mode == OPEN_DIRECT) {
        disown_pages(mount, file->node);
    } else if (!mount->options.kernel_cache) {
        op_claim_pages(request, file->node);
    }
    op_notify_length(request, file->node);
    reply_open(request, OP_open,
               &(struct open_reply){
                   .handle = handle_of(file, mode, 0),
                   .mode = mode,
                   .backing_id = mode == OPEN_PASSTHROUGH ? file->backing_id : 0,
                   .keep_pages = true,
                   .bypass_pages = opens_past_pages(mount, file->node),
                   .no_flush = true,
               });
}

/* Invalidate pages from before this writer. With O_TRUNC the kernel does that itself. */
static void drop_old_pages(struct mount *mount, struct node *node, struct writer_handle *handle,
                           enum open_mode mode, int flags)
{
    if (!writer_knows_pages(handle)) {
        if (mode == OPEN_CACHED && (flags & O_TRUNC) == 0) {
            session_invalidate_pages(mount->session, node_ino(mount->nodes, node));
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
        reply_new_inode(request, OP_open, node);
        return;
    }
    drop_old_pages(mount_of(request), node, handle, mode, flags);
    reply_open(
        request, OP_open,
        &(struct open_reply){
            .handle = handle_of(handle, mode, HANDLE_WRITER | (reading ? HANDLE_READING : 0)),
            .mode = mode,
            .backing_id = writer_backing_id(handle),
            .keep_pages = true,
            .bypass_pages = reading && opens_past_pages(mount_of(request), node),
            .no_flush = reading,
        });
}

/* Drop cached state after a rename of the file or an ancestor. The status contains the UFS path,
 * where there is now nothing or another file. Only a fully cached file stays open. */
static void forget_if_moved(struct mount *mount, struct node *node)
{
    const struct open_file *kept;
    char path[PATH_BUFFER_BYTES];
    struct alx_error ignored; /* the open reports a missing path */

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

/* Open without an RPC if the status is valid, and the file is kept open or fully in the page cache.
 * Otherwise return NULL. */
static struct open_file *open_kept(fuse_req_t request, struct mount *mount, struct node *node,
                                   enum open_mode *out_mode)
{
    struct open_file *file = NULL;
    bool known, paged;

    forget_if_moved(mount, node);
    open_files_prepare_reuse(mount->opens, node);
    node_lock(mount->nodes, node);
    /* Readers of a removed file continue with the old version. A file that is only detached must be
     * fetched again, since it gets no more invalidations. */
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

/* Return true if the block locations may be stale. The master sends no invalidations for them. */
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

/* Get the status of a file that is about to be read. */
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

/* Get the file's cache handle, and its status if that has expired. */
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

    /* With a valid status, the worker may not be needed. */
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
        /* The UFS file had changed, so the library fetched a new status. */
        code = op_apply_status(mount, node, alx_file_status(file), asked_ns, err);
        if (code != ALX_OK) {
            alx_file_cancel(file);
        }
    }
    if (code == ALX_OK) {
        /* A growing file is read with direct I/O. */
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

/* Return true if both files have the same permissions. The kernel has checked only one of them. */
static bool same_permissions(const struct alx_status *one, const struct alx_status *other)
{
    return one->mode == other->mode && one->acl_count <= BASE_ACL_ENTRIES &&
           other->acl_count <= BASE_ACL_ENTRIES && strcmp(one->owner, other->owner) == 0 &&
           strcmp(one->group, other->group) == 0;
}

/* Reattach a detached node that is not open to the file that replaced it. Return true on success.
 * The kernel repeats its lookup only once after ESTALE, and other clients may replace the file
 * again just as fast. */
static bool adopt_replacement(struct mount *mount, struct node *node)
{
    struct alx_status *newest = NULL, *old = NULL;
    char path[PATH_BUFFER_BYTES];
    struct alx_error ignored; /* the kernel then gets ESTALE */
    bool becomes;

    node_lock(mount->nodes, node);
    if (node->gone && node_status(node) != NULL) {
        old = alx_status_ref(node_status(node));
    }
    node_unlock(mount->nodes, node);
    if (old == NULL || !node_reattach(mount->nodes, node)) {
        alx_status_free(old);
        return false;
    }
    becomes = node_path(mount->nodes, node, path) &&
              alx_fs_get_status(mount->fs, path, ALX_SYNC_DEFAULT, &newest, &ignored) == ALX_OK &&
              !newest->folder && newest->link == NULL &&
              (status_private(newest)->origin_id == status_private(old)->origin_id ||
               same_permissions(newest, old));
    alx_status_free(newest);
    alx_status_free(old);
    if (!becomes) {
        node_detach(mount->nodes, node);
    }
    return becomes;
}

/* Open a file that was replaced or removed after open(2) looked it up. If it is still open here,
 * share it: invalidate.c drops such a dentry before the change completes, so this open started
 * earlier. ABORTED: retry. */
static enum alx_code open_replaced(struct mount *mount, struct node *node,
                                   struct open_file **out_file, enum open_mode *out_mode)
{
    *out_file = open_files_join(mount->opens, node, mount->options.direct_io, out_mode);
    if (*out_file != NULL) {
        return ALX_OK;
    }
    return adopt_replacement(mount, node) ? ALX_ABORTED : ALX_NOT_FOUND;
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
        if (code == ALX_NOT_FOUND && !session_has_replied()) {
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

/* Return true if the open must wait for another client's writer. An open that appends, or does not
 * truncate, can join it instead: see write_others.c. */
static bool must_wait_for_writer(const struct alx_status *status, int flags)
{
    return !status->folder && !status->completed &&
           ((flags & O_TRUNC) != 0 || !writers_can_join(status));
}

/* Wait until another client has finished writing the file. UNAVAILABLE (EBUSY): the wait timed out,
 * or the writer has died. ABORTED: this mount is writing the file now. */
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
        if (node->unlinked) { /* including the data being written */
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

/* Try once to open a writer. ABORTED: the file changed meanwhile. *out_incomplete is set if another
 * client is writing it; pass NULL to take the file over. */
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
        must_wait_for_writer(status, flags)) {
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
         code == ALX_ABORTED && !session_has_replied() && attempt < OP_ATTEMPTS_MAX; attempt++) {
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
            /* The other writer's data is discarded, and its close(2) fails. */
            take_over = code == ALX_UNAVAILABLE && (flags & O_TRUNC) != 0;
            code = code == ALX_OK || take_over ? ALX_ABORTED : code; /* retry */
            alx_status_free(incomplete);
        }
        if (code == ALX_NOT_FOUND && adopt_replacement(mount_of(request), node)) {
            code = ALX_ABORTED;
        }
    }
    if (code == ALX_OK && session_has_replied()) {
        writer_handle_release(*out_handle, *out_mode, false);
        code = alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted");
    }
    return code;
}

/* Clear the set-id bits before a write. The kernel does that itself for cached and passthrough
 * writes, but not for FOPEN_DIRECT_IO and O_TRUNC. */
static enum alx_code clear_set_ids(fuse_req_t request, struct node *node, struct alx_error *err)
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
static enum alx_code open_truncated(fuse_req_t request, struct node *node, int flags,
                                    struct writer_handle **out_handle, enum open_mode *out_mode,
                                    struct alx_error *err)
{
    struct node_table *nodes = mount_of(request)->nodes;
    pid_t thread = fuse_req_ctx(request)->pid;
    enum alx_code code = clear_set_ids(request, node, err);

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
    code = (flags & O_TRUNC) != 0 ? open_truncated(request, node, flags, &handle, &mode, &err)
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
        (void)fuse_reply_err(request, ENOSYS); /* the kernel then stops sending OPEN */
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
                                         .random_access = (flags & O_ACCMODE) == O_RDWR ||
                                                          (flags & O_APPEND) != 0,
                                         .recoverable = true};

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

static enum alx_code create_file(fuse_req_t request, struct node *directory, const char *name,
                                 mode_t mode, int flags, struct new_file *out,
                                 struct alx_error *err)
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
            op_may_wait_for_path(request, path);
            session_must_finish(-1); /* or it is unknown whether the file was created */
            code = create_handle(request, path, mode, flags, &handle, err);
            session_may_give_up();
        }
    } while (code != ALX_OK && op_follow(request, directory, &restarts, err));
    if (code == ALX_OK && session_has_replied()) {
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
        code = create_file(request, directory, name, mode, info->flags, &file, &err);
        path_lock_release(mount->paths, &use);
    }
    if (code == ALX_OK) {
        reply_create(
            request, file.node, file.status,
            &(struct open_reply){.handle = handle_of(file.handle, file.mode, HANDLE_WRITER),
                                 .mode = file.mode,
                                 .backing_id = writer_backing_id(file.handle),
                                 .keep_pages = true}); /* a new file has no pages */
        alx_status_free(file.status);
    } else if (code == ALX_ALREADY_EXISTS && (info->flags & O_EXCL) == 0 &&
               !session_has_replied()) {
        /* Another client created it after the lookup. The kernel repeats that and opens it. */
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
    code = clear_set_ids(request, node, &err);
    if (code == ALX_OK) {
        code = writer_handle_write(writer, data, bytes,
                                   (info->flags & O_APPEND) != 0 ? WRITER_END : (uint64_t)offset,
                                   info->writepage, &err);
    }
    if (code != ALX_OK && info->writepage) {
        writer_handle_fail(writer, &err);
        reply_failed(request, OP_write, &err); /* reply first: the kernel has this page locked */
        session_invalidate_pages_after_reply(session, ino);
        return;
    }
    if (code != ALX_OK) {
        reply_failed(request, OP_write, &err);
        return;
    }
    metric_add(fuse_metrics.bytes_written, (int64_t)bytes);
    /* an early reply may have freed it */
    merged = !session_has_replied() && writer_is_merged(writer);
    if (!session_has_replied()) {
        (void)fuse_reply_write(request, bytes);
    }
    if (merged) {
        session_invalidate_pages_after_reply(session, ino);
    }
}

void op_flush(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info)
{
    struct writer_handle *writer = op_writer(info);
    struct mount *mount = mount_of(request);
    struct session *session = mount->session;
    struct alx_error err;

    if (mount->kernel_opens) {
        (void)fuse_reply_err(request, ENOSYS); /* the kernel then stops sending FLUSH */
        return;
    }
    if (writer != NULL) {
        truncate_wait_see_thread(mount->nodes, node_of_ino(mount, ino), fuse_req_ctx(request)->pid);
        op_may_wait(request);
        if (writer_handle_flush(writer, fuse_req_ctx(request)->pid, &err) != ALX_OK) {
            reply_failed(request, OP_flush, &err);
            return;
        }
        if (!session_has_replied() && writer_is_merged(writer)) {
            session_invalidate_pages(session, ino); /* for reads after close(2) */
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
        session_set_request(NULL); /* RELEASE has no caller to interrupt it */
    }
    op_end_open(mount, info);
    if (wrote) {
        /* The kernel references the node until the reply. */
        op_settle_pages(request, node_of_ino(mount, ino), false);
    }
    (void)fuse_reply_err(request, 0);
}
