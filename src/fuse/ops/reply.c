/* Replies to the kernel. libfuse 3.14 cannot build those with a backing id, so they are built here
 * from <linux/fuse.h>. */
#include <errno.h>
#include <linux/fuse.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/times.h"
#include "fuse/kernel/identity.h"
#include "fuse/ops/invalidate.h"
#include "fuse/ops/ops.h"

#define NS_PER_S 1000000000ull
#define PAGES_BLOCK 4096u

#define OPS_NAME(function, name) name,
static const char *const op_names[OP_COUNT] = {OPS_MAP(OPS_NAME)};
#undef OPS_NAME

void reply_errno(fuse_req_t request, enum op op, int error)
{
    metric_add(fuse_metrics.errors[op], 1);
    (void)fuse_reply_err(request, error); /* an aborted request needs no reply */
}

int reply_errno_for(enum op op, const struct alx_error *err)
{
    int error = alx_error_errno(err);

    switch (error) {
    case EACCES:
    case EBADF:
    case EBUSY:
    case EDQUOT:
    case EEXIST:
    case EFBIG:
    case EINTR:
    case EISDIR:
    case ELOOP:
    case EMFILE:
    case ENAMETOOLONG:
    case ENFILE:
    case ENODATA:
    case ENOENT:
    case ENOMEM:
    case ENOSPC:
    case ENOTDIR:
    case ENOTEMPTY:
    case EPERM:
    case EROFS:
    case ESTALE:
    case EXDEV:
        return error;
    case EINVAL:
    case EOPNOTSUPP:
        /* Programs take these from fsync(2) to mean that there is nothing to sync, and go on. */
        return op == OP_fsync || op == OP_flush ? EIO : error;
    default:
        return EIO;
    }
}

void reply_failed(fuse_req_t request, enum op op, const struct alx_error *err)
{
    if (session_has_replied()) {
        return;
    }
    int error = reply_errno_for(op, err);

    if (error != ENOENT && error != EINTR) {
        LOG_DEBUG("event=request_failed op=%s code=%s error=\"%s\"", op_names[op],
                  alx_code_name((int)err->code), log_text(err->message));
    }
    /* Log the cause, since these errno values do not reveal it. */
    if (error == EIO || error == EBUSY || error == EPERM || error == ENODATA) {
        static _Atomic long long last_ms;

        if (log_every(&last_ms, 1000)) {
            LOG_WARN("event=request_failed op=%s code=%s error=\"%s\"", op_names[op],
                     alx_code_name((int)err->code), log_text(err->message));
        }
    }
    reply_errno(request, op, error);
}

void reply_node_failed(fuse_req_t request, enum op op, struct alx_error *err)
{
    if (alx_error_errno(err) == ENOENT) {
        err->posix = ESTALE;
    }
    reply_failed(request, op, err);
}

mode_t type_of_status(const struct alx_status *status)
{
    return status->folder ? S_IFDIR : status->link != NULL ? S_IFLNK : S_IFREG;
}

static void fill_stat(struct mount *mount, struct node *node, const struct alx_status *status,
                      struct stat *out)
{
    int64_t number, last_bytes;
    uint64_t bytes;
    int64_t modified_ns = status->modification_time_ns, changed_ns = status->change_time_ns;
    struct written written;

    node_lock(mount->nodes, node);
    number = node->use->number;
    last_bytes = node->use->last_bytes;
    node_unlock(mount->nodes, node);
    bytes = status->folder ? 0 : last_bytes >= 0 ? (uint64_t)last_bytes : status->length_bytes;
    if (!status->folder && node->writer != NULL &&
        writers_get_written(mount->writers, node, &written)) {
        bytes = written.length_bytes;
        if (written.modified_ns != ALX_TIME_LEAVE) {
            modified_ns = written.modified_ns;
            changed_ns = written.changed_ns > changed_ns ? written.changed_ns : changed_ns;
        }
    } else if (!status->folder && !status->completed &&
               !node->unlinked) { /* another client is writing it */
        bytes = alx_fs_incomplete_length(mount->fs, status);
    }
    node->reported_bytes = bytes;
    node->reported_time = node_time_mark(modified_ns);
    *out = (struct stat){
        .st_ino = node == node_of(mount->nodes, FUSE_ROOT_ID) ? FUSE_ROOT_ID
                  : number != 0                               ? (ino_t)number
                                                              : (ino_t)status->file_id,
        .st_mode = type_of_status(status) | status->mode,
        /* Also 1 for directories, whose subdirectories are not counted. fts(3) trusts a value of 2
         * or more, and would skip subdirectories. */
        .st_nlink = node->unlinked ? 0 : 1,
        .st_uid = mount->translate_owners ? identity_uid(status->owner) : mount->uid,
        .st_gid = mount->translate_owners ? identity_gid(status->group) : mount->gid,
        .st_size = (off_t)bytes,
        .st_blocks = (blkcnt_t)((bytes + 511) / 512),
        .st_blksize = PAGES_BLOCK,
        .st_mtim = times_to_timespec(modified_ns),
        .st_ctim = times_to_timespec(changed_ns),
        .st_atim = times_to_timespec(status->access_time_ns),
    };
}

/* Report the grown size of a detached file. Its opens see other clients' appends, and tail(1) reads
 * on only if the size grows. */
static void add_appended(struct mount *mount, struct node *node, struct stat *out)
{
    struct stat now;
    int fd;

    node_lock(mount->nodes, node); /* keeps the descriptor open */
    fd = open_files_newest_fd(node);
    if (node->gone && fd >= 0 && fstat(fd, &now) == 0 && now.st_size > out->st_size) {
        out->st_size = now.st_size;
        out->st_mtim = now.st_mtim;
    }
    node_unlock(mount->nodes, node);
}

/* Return true if the kernel may have stale pages that no open(2) will invalidate. */
static bool may_have_old_pages(const struct mount *mount, struct node *node)
{
    bool old;

    if (!mount->kernel_opens) {
        return false;
    }
    node_lock(mount->nodes, node);
    old = node->stale_pages;
    node_unlock(mount->nodes, node);
    return old;
}

/* @long_timeout_ns, here and below, is the result of node_cache_long(). */
static uint64_t left_ns(const struct mount *mount, struct node *node, uint64_t long_timeout_ns,
                        uint64_t timeout_ns)
{
    return long_timeout_ns > 0 ? long_timeout_ns
                               : node_trust_left_ns(mount->nodes, node, timeout_ns);
}

/* Do not cache the attributes of a file that is being written. Nor if the kernel may have stale
 * pages: they are invalidated on its next GETATTR. */
static uint64_t attr_timeout_ns(const struct mount *mount, struct node *node,
                                const struct alx_status *status, uint64_t long_timeout_ns)
{
    return node->writer != NULL || (!status->folder && !status->completed) ||
                   may_have_old_pages(mount, node)
               ? 0
               : left_ns(mount, node, long_timeout_ns, mount->options.attr_timeout_ns);
}

/* The dentry of a file that this mount is writing stays valid. */
static uint64_t entry_timeout_ns(const struct mount *mount, struct node *node,
                                 const struct alx_status *status, uint64_t long_timeout_ns)
{
    return node->writer == NULL && !status->folder &&
                   (!status->completed || !invalidator_keeps_names(mount))
               ? 0
               : left_ns(mount, node, long_timeout_ns, mount->options.entry_timeout_ns);
}

void fill_entry(struct mount *mount, struct node *node, const struct alx_status *status,
                struct fuse_entry_param *out)
{
    uint64_t long_timeout_ns = node_cache_long(mount->nodes, node, status);

    memset(out, 0, sizeof(*out));
    out->ino = node_ino(mount->nodes, node);
    out->attr_timeout =
        (double)attr_timeout_ns(mount, node, status, long_timeout_ns) / (double)NS_PER_S;
    out->entry_timeout =
        (double)entry_timeout_ns(mount, node, status, long_timeout_ns) / (double)NS_PER_S;
    if (out->entry_timeout > 0) {
        node->name_kept = true;
    }
    fill_stat(mount, node, status, &out->attr);
    node->resized = false;
}

void reply_entry(fuse_req_t request, struct node *node, const struct alx_status *status)
{
    struct mount *mount = mount_of(request);
    struct fuse_entry_param entry;

    fill_entry(mount, node, status, &entry);
    if (fuse_reply_entry(request, &entry) != 0) {
        node_forget(mount->nodes, node, 1); /* interrupted: the kernel rejected the reply */
    }
}

void reply_attributes(fuse_req_t request, struct node *node, const struct alx_status *status)
{
    struct mount *mount = mount_of(request);
    struct stat attributes;
    uint64_t timeout_ns = 0;
    bool uncacheable = !mount->root_entered && node == node_of(mount->nodes, FUSE_ROOT_ID);

    fill_stat(mount, node, status, &attributes);
    add_appended(mount, node, &attributes);
    node->resized = false;
    if (!uncacheable) {
        timeout_ns =
            attr_timeout_ns(mount, node, status, node_cache_long(mount->nodes, node, status));
    }
    (void)fuse_reply_attr(request, &attributes, (double)timeout_ns / (double)NS_PER_S);
}

/* --- Opens --- */

struct open_out { /* fuse_open_out */
    uint64_t fh;
    uint32_t open_flags;
    int32_t backing_id;
};

static struct open_out fill_open(const struct open_reply *reply)
{
    struct open_out out = {.fh = reply->handle};

    switch (reply->mode) {
    case OPEN_PASSTHROUGH:
        out.open_flags = PASSTHROUGH_OPEN_FLAG;
        out.backing_id = reply->backing_id;
        metric_add(fuse_metrics.passthrough_opens, 1);
        break;
    case OPEN_DIRECT:
        out.open_flags = FOPEN_DIRECT_IO;
        metric_add(fuse_metrics.plain_opens, 1);
        break;
    case OPEN_CACHED:
        out.open_flags = (reply->keep_pages ? FOPEN_KEEP_CACHE : 0u) |
                         (reply->bypass_pages ? FOPEN_DIRECT_IO : 0u);
        metric_add(fuse_metrics.plain_opens, 1);
        break;
    case OPEN_REFUSED:
        ALX_ASSERT(!"a refused open is answered with an error");
    }
    if (reply->no_flush) {
        out.open_flags |= PASSTHROUGH_NOFLUSH_FLAG;
    }
    return out;
}

/* Undo an open whose reply the kernel rejected after an interrupt. No RELEASE will follow. */
static void undo_open(struct mount *mount, const struct open_reply *reply)
{
    session_set_request(NULL); /* the request is freed */
    op_end_open(mount, &(struct fuse_file_info){.fh = reply->handle});
}

void reply_open(fuse_req_t request, enum op op, const struct open_reply *reply)
{
    struct mount *mount = mount_of(request);
    struct open_out out = fill_open(reply);
    struct iovec iov = {&out, sizeof(out)};

    (void)op;
    if (fuse_reply_iov(request, &iov, 1) != 0) {
        undo_open(mount, reply);
    }
}

static void split_ns(uint64_t ns, uint64_t *out_s, uint32_t *out_ns)
{
    *out_s = ns / NS_PER_S;
    *out_ns = (uint32_t)(ns % NS_PER_S);
}

static void fill_attr(const struct stat *from, struct fuse_attr *out)
{
    *out = (struct fuse_attr){
        .ino = from->st_ino,
        .size = (uint64_t)from->st_size,
        .blocks = (uint64_t)from->st_blocks,
        .atime = (uint64_t)from->st_atim.tv_sec,
        .mtime = (uint64_t)from->st_mtim.tv_sec,
        .ctime = (uint64_t)from->st_ctim.tv_sec,
        .atimensec = (uint32_t)from->st_atim.tv_nsec,
        .mtimensec = (uint32_t)from->st_mtim.tv_nsec,
        .ctimensec = (uint32_t)from->st_ctim.tv_nsec,
        .mode = from->st_mode,
        .nlink = (uint32_t)from->st_nlink,
        .uid = from->st_uid,
        .gid = from->st_gid,
        .blksize = (uint32_t)from->st_blksize,
    };
}

void reply_create(fuse_req_t request, struct node *node, const struct alx_status *status,
                  const struct open_reply *reply)
{
    struct mount *mount = mount_of(request);
    struct {
        struct fuse_entry_out entry;
        struct open_out open;
    } out = {.open = fill_open(reply)};
    struct iovec iov = {&out, sizeof(out)};
    struct stat attributes;

    fill_stat(mount, node, status, &attributes);
    out.entry.nodeid = node_ino(mount->nodes, node);
    split_ns(entry_timeout_ns(mount, node, status, 0), &out.entry.entry_valid,
             &out.entry.entry_valid_nsec);
    split_ns(attr_timeout_ns(mount, node, status, 0), &out.entry.attr_valid,
             &out.entry.attr_valid_nsec);
    fill_attr(&attributes, &out.entry.attr);
    if (fuse_reply_iov(request, &iov, 1) != 0) {
        undo_open(mount, reply);
        node_forget(mount->nodes, node, 1);
    }
}
