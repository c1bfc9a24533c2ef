/* Reading. In the common case the whole file is cached, and reply_whole() splices its pages to the
 * kernel. */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/log.h"
#include "fuse/inode/truncate_wait.h"
#include "fuse/kernel/ring.h"
#include "fuse/ops/ops.h"

#define OUTAGE_PAUSE_FIRST_MS 50u
#define OUTAGE_PAUSE_MAX_MS 800u

/* One READ request of the kernel. */
struct read_call {
    fuse_req_t request;
    struct node *node;
    size_t bytes;
    off_t offset;
    bool for_pages; /* fills the page cache; otherwise a direct read */
    /* Set by fail_read(). */
    bool retry;           /* no reply yet: op_read() retries */
    bool failed;          /* an error reply was sent */
    uint64_t deadline_ms; /* of the retries, monotonic; UINT64_MAX before the first failure */
    int64_t mount_id;     /* of the UFS that failed */
};

static pthread_key_t buffer_key;
static pthread_once_t buffer_once = PTHREAD_ONCE_INIT;

struct read_buffer {
    size_t bytes;
    _Alignas(IO_MEMORY_ALIGN) char data[];
};

static void make_buffer_key(void)
{
    (void)pthread_key_create(&buffer_key, free); /* fails only at PTHREAD_KEYS_MAX */
}

/* Return this thread's buffer, which grows to the size of its largest read. */
static char *thread_buffer(size_t bytes)
{
    struct read_buffer *buffer;

    (void)pthread_once(&buffer_once, make_buffer_key);
    buffer = pthread_getspecific(buffer_key);
    if (buffer == NULL || buffer->bytes < bytes) {
        free(buffer);
        buffer = io_memory_new(sizeof(*buffer) + bytes);
        if (buffer != NULL) {
            buffer->bytes = bytes;
        }
        (void)pthread_setspecific(buffer_key, buffer);
    }
    return buffer == NULL ? NULL : buffer->data;
}

/* Return true if a read is to be retried after a UFS outage. A failed read for the page cache
 * may be a page fault, which ends the process with SIGBUS, so it waits longer than other calls. The
 * kernel does not say whether it is a fault or a read(2). */
static bool waits_for_ufs(struct read_call *read, const struct alx_error *err)
{
    struct mount *mount = mount_of(read->request);
    struct outage_failure failure = {
        .now_ms = clock_mono_ms(clock_real()),
        .wait_ms = (uint64_t)conf_ms(mount->conf, CONF_ALLUXD_FUSE_UFS_RETRY_MAX_DURATION),
    };
    uint64_t deadline_ms;

    if (!read->for_pages || !alx_error_is_ufs(err) || err->posix == ALX_ERRNO_UFS_REFUSED) {
        return false;
    }
    node_lock(mount->nodes, read->node);
    if (node_status(read->node) != NULL) {
        read->mount_id = node_status(read->node)->mount_id;
    }
    node_unlock(mount->nodes, read->node);
    failure.mount_id = read->mount_id;
    deadline_ms = outages_record(&mount->outages, &failure);
    read->deadline_ms = deadline_ms < read->deadline_ms ? deadline_ms : read->deadline_ms;
    return failure.now_ms < read->deadline_ms && !session_interrupted();
}

/* Reply with the error, or leave the request to op_read() for a retry. */
static void fail_read(struct read_call *read, const struct alx_error *err)
{
    static _Atomic long long last_ms;

    read->retry =
        !session_has_replied() && waits_for_ufs(read, err); /* else the request is freed */
    read->failed = !read->retry;
    if (read->failed) {
        reply_failed(read->request, OP_read, err);
    } else if (log_every(&last_ms, 10000)) {
        LOG_WARN("event=read_waits_for_ufs error=\"%s\" action=retry", log_text(err->message));
    }
}

/* Return the readable length of an open file. Appended data is in the same cache file. */
static uint64_t end_of(struct mount *mount, struct node *node, struct alx_file *file)
{
    uint64_t opened = alx_file_length(file), newest = 0;
    struct stat status;

    if (alx_file_fd(file) < 0 || fstat(alx_file_fd(file), &status) != 0) {
        return opened;
    }
    node_lock(mount->nodes, node);
    if (node->gone) { /* other clients have appended: see add_appended() */
        newest = (uint64_t)status.st_size;
    } else if (node_status(node) != NULL && !node->unlinked) {
        newest = node_status(node)->length_bytes;
    }
    node_unlock(mount->nodes, node);
    return newest > opened && (uint64_t)status.st_size >= newest ? newest : opened;
}

/* Splice from the cache file to the kernel. */
static void reply_spliced(fuse_req_t request, struct alx_file *file, int fd, size_t bytes,
                          off_t offset)
{
    struct fuse_bufvec data = FUSE_BUFVEC_INIT(bytes);

    data.buf[0].flags = FUSE_BUF_IS_FD | FUSE_BUF_FD_SEEK;
    data.buf[0].fd = fd;
    data.buf[0].pos = offset;
    metric_add(fuse_metrics.bytes_read, (int64_t)bytes);
    alx_file_count_read(file, bytes);
    (void)fuse_reply_data(request, &data, FUSE_BUF_SPLICE_MOVE);
}

/* Reply from a fully cached file. */
static void reply_whole(fuse_req_t request, struct node *node, struct alx_file *file, size_t bytes,
                        off_t offset)
{
    uint64_t length = alx_file_length(file), rest;

    if ((uint64_t)offset + bytes > length) {
        length = end_of(mount_of(request), node, file);
    }
    rest = (uint64_t)offset < length ? length - (uint64_t)offset : 0;
    reply_spliced(request, file, alx_file_fd(file), bytes < rest ? bytes : (size_t)rest, offset);
}

/* Reply with the range from the cache file, waiting for it if needed, or with an error. Return
 * false if it must be read another way. */
static bool reply_range(struct read_call *read, struct alx_file *file)
{
    struct alx_error err;
    int fd;

    if (alx_file_range_fd(file, read->bytes, (uint64_t)read->offset, &fd, &err) != ALX_OK) {
        fail_read(read, &err);
        return true;
    }
    if (fd >= 0) {
        reply_spliced(read->request, file, fd, read->bytes, read->offset);
        (void)close(fd); /* opened read-only */
    }
    return fd >= 0;
}

/* Complete a short read with appended data, up to end_of(). */
static size_t read_appended(struct mount *mount, struct node *node, struct alx_file *file,
                            char *data, size_t bytes, uint64_t offset)
{
    uint64_t end = end_of(mount, node, file);
    ssize_t got = offset >= end
                      ? 0
                      : io_read(alx_file_fd(file), data,
                                bytes < end - offset ? bytes : (size_t)(end - offset), offset);

    return got < 0 ? 0 : (size_t)got;
}

/* Switch the node to the new version after a read found the file replaced, so that opens see the
 * new length. Return false if the node is detached and the kernel has pages of the old version. */
static bool switch_version(struct mount *mount, struct node *node, const struct alx_status *old,
                           const struct alx_status *new)
{
    bool parted;

    node_lock(mount->nodes, node);
    parted = mount->kernel_opens && node->has_pages && node->gone;
    if (parted) {
        open_files_forget(mount->opens, node);
    } else if (node->file_id == old->file_id && node->writer == NULL && !node->unlinked) {
        (void)node_update(mount->nodes, node, new, clock_mono_ns(clock_real()));
    }
    node_disown_pages(node);
    node_unlock(mount->nodes, node);
    (void)session_invalidate_attributes(mount->session, node_ino(mount->nodes, node));
    return !parted;
}

static void reply_read(struct read_call *read, enum alx_code code, const char *data, size_t bytes,
                       const struct alx_error *err)
{
    if (code != ALX_OK) {
        fail_read(read, err);
        return;
    }
    metric_add(fuse_metrics.bytes_read, (int64_t)bytes);
    (void)fuse_reply_buf(read->request, data, bytes);
}

static void read_from(struct read_call *read, struct alx_file *file)
{
    fuse_req_t request = read->request;
    struct node *node = read->node;
    size_t bytes = read->bytes;
    off_t offset = read->offset;
    struct mount *mount = mount_of(request);
    const struct alx_status *old;
    size_t got = 0;
    struct alx_error err;
    enum alx_code code;
    fuse_ino_t ino = node_ino(mount->nodes, node);
    bool moved;
    char *data = ring_reply_buffer(bytes);

    if (data == NULL && alx_file_fd(file) >= 0) {
        reply_whole(request, node, file, bytes, offset);
        return;
    }
    session_set_request(request);
    if (data == NULL && reply_range(read, file)) {
        return;
    }
    data = data == NULL ? thread_buffer(bytes) : data;
    if (data == NULL) {
        reply_errno(request, OP_read, ENOMEM);
        return;
    }
    old = alx_file_status(file);
    code = alx_file_pread(file, data, bytes, (uint64_t)offset, &got, &err);
    moved = alx_file_status(file)->file_id != old->file_id;
    if (moved && !switch_version(mount, node, old, alx_file_status(file)) && code == ALX_OK) {
        code = alx_fail_posix(&err, ALX_NOT_FOUND, ESTALE, "%s was replaced", old->path);
    }
    if (code == ALX_OK && got < bytes && alx_file_fd(file) >= 0) {
        got += read_appended(mount, node, file, data + got, bytes - got, (uint64_t)offset + got);
    }
    if (moved) { /* no retry: pages can be invalidated only after the reply */
        read->deadline_ms = 0;
    }
    reply_read(read, code, data, got, &err);
    if (moved && !mount->kernel_opens) { /* another reader may have cached old pages */
        session_invalidate_pages_after_reply(mount->session, ino);
    }
}

/* Get the node's newest version, whichever one the reader opened as @own (may be NULL). Release
 * *out_file with open_files_unref(). */
static enum alx_code find_newest(fuse_req_t request, struct node *node, struct open_file *own,
                                 struct open_file **out_file, struct alx_file **out_content,
                                 struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    struct open_file *file = open_files_newest(mount->opens, node, own);
    struct alx_status *status = NULL;
    enum alx_code code = ALX_OK;

    if (file == NULL) { /* this mount has rewritten it: refresh the status */
        code = op_status(request, node, false, &status, err);
        alx_status_free(status);
        file = code == ALX_OK ? open_files_newest(mount->opens, node, own) : NULL;
    }
    if (file == NULL) {
        return code != ALX_OK ? code
                              : alx_fail_posix(err, ALX_NOT_FOUND, ESTALE,
                                               "the file was rewritten, then removed or replaced");
    }
    if (file->file == NULL) {
        op_may_wait_briefly(request);
    }
    code = open_files_content(mount->opens, file, out_content, err);
    if (code != ALX_OK) {
        open_files_unref(mount->opens, file);
        return code;
    }
    *out_file = file;
    return ALX_OK;
}

/* Return true if other clients have appended to the file since it was opened as @content. */
static bool has_grown(struct mount *mount, struct node *node, const struct alx_status *content)
{
    const struct alx_status *newest;
    bool grown;

    node_lock(mount->nodes, node);
    newest = node_status(node);
    grown = !node->gone && !node->unlinked && newest != NULL && newest->completed &&
            newest->file_id != content->file_id &&
            status_private(newest)->grown_id == status_private(content)->grown_id &&
            newest->length_bytes > content->length_bytes;
    node_unlock(mount->nodes, node);
    return grown;
}

/* Refresh the status if a direct read goes past the end, to see other clients' appends. The kernel
 * does not revalidate the length before direct reads. */
static void check_for_appends(fuse_req_t request, struct node *node, uint64_t end)
{
    struct mount *mount = mount_of(request);
    struct alx_status *status = NULL;
    struct alx_error ignored; /* the old length stays for now */
    bool beyond;

    node_lock(mount->nodes, node);
    beyond =
        node->writer == NULL && node_status(node) != NULL && end > node_status(node)->length_bytes;
    node_unlock(mount->nodes, node);
    if (beyond && op_status(request, node, false, &status, &ignored) == ALX_OK) {
        alx_status_free(status);
    }
}

/* Serve a direct read from the version that the reader opened. */
static void read_own(struct read_call *read, struct open_file *own)
{
    fuse_req_t request = read->request;
    struct node *node = read->node;
    struct mount *mount = mount_of(request);
    struct open_file *grown = NULL;
    struct alx_file *content;
    struct alx_error err;
    enum alx_code code = open_files_content(mount->opens, own, &content, &err);

    if (code == ALX_OK && (uint64_t)read->offset + read->bytes > alx_file_length(content) &&
        has_grown(mount, node, alx_file_status(content))) {
        code = find_newest(request, node, own, &grown, &content, &err);
    }
    if (code != ALX_OK) {
        fail_read(read, &err);
        return;
    }
    read_from(read, content);
    if (grown != NULL) {
        open_files_unref(mount->opens, grown);
    }
}

/* --- Through the kernel's page cache --- */

/* Wait for a running truncation before a short reply. */
static enum alx_code await_length(const struct read_call *read, struct alx_error *err)
{
    return read->for_pages ? truncate_wait_wait(mount_of(read->request)->nodes, read->node,
                                                fuse_req_ctx(read->request)->pid, err)
                           : ALX_OK;
}

/* Serve a read from what this mount is writing, through @writer if the reader has one. Return
 * false, without a reply, if the writing has ended. */
static bool read_written(struct read_call *read, struct writer_handle *writer)
{
    fuse_req_t request = read->request;
    size_t bytes = read->bytes;
    uint64_t offset = (uint64_t)read->offset;
    struct mount *mount = mount_of(request);
    char *data = ring_reply_buffer(bytes);
    size_t got = 0;
    struct alx_error err;

    session_set_request(request);
    data = data == NULL ? thread_buffer(bytes) : data;
    if (data == NULL) {
        reply_errno(request, OP_read, ENOMEM);
        return true;
    }
    if (writer != NULL) {
        err.code = writer_handle_read(writer, data, bytes, offset, &got, &err);
    } else if (!writers_read(mount->writers, read->node, data, bytes, offset, &got, &err)) {
        return false;
    }
    if (err.code == ALX_OK && got < bytes) {
        err.code = await_length(read, &err);
    }
    reply_read(read, err.code, data, got, &err);
    return true;
}

/* Serve the data that this mount is writing, or else the newest version: all opens share the
 * pages. */
static void read_page(struct read_call *read, struct writer_handle *writer, struct open_file *own)
{
    fuse_req_t request = read->request;
    struct mount *mount = mount_of(request);
    struct node *node = read->node;
    struct open_file *file;
    struct alx_file *content;
    struct alx_error err;
    unsigned restarts = 0;
    enum alx_code code;

    do {
        if (writer != NULL && writer_is_newest(writer)) {
            (void)read_written(read, writer); /* it always replies */
            return;
        }
        if (node->writer != NULL && read_written(read, NULL)) {
            return;
        }
        code = find_newest(request, node, own, &file, &content, &err);
    } while (code != ALX_OK && node->writer != NULL && op_may_restart(request, &restarts));
    /* The file was removed or replaced before the mount could keep the written version open. */
    if (code != ALX_OK && read_written(read, NULL)) {
        return;
    }
    if (code != ALX_OK) {
        fail_read(read, &err);
        return;
    }
    if ((uint64_t)read->offset + read->bytes > alx_file_length(content) &&
        await_length(read, &err) != ALX_OK) {
        fail_read(read, &err);
        open_files_unref(mount->opens, file);
        return;
    }
    node_lock(mount->nodes, node);
    if (node->has_pages) { /* never mix in pages of another version */
        alx_file_pin(content);
    }
    node_note_pages(node, open_file_id(file), (uint64_t)read->offset,
                    read->for_pages ? read->bytes : 0);
    node_unlock(mount->nodes, node);
    read_from(read, content);
    open_files_unref(mount->opens, file);
}

/* Get the newest version for the node's opens. Return NULL if there are none, or on a timeout. */
static struct open_file *hold_newest(fuse_req_t request, struct node *node,
                                     struct alx_file **out_content)
{
    struct mount *mount = mount_of(request);
    struct open_file *file = NULL;
    struct alx_error ignored; /* a read will report the error */
    bool needed;

    node_lock(mount->nodes, node);
    needed = node->use->plain_opens > 0 && node->writer == NULL; /* writers keep their own */
    node_unlock(mount->nodes, node);
    if (needed) {
        session_give_up_after(OPEN_HOLD_NS);
        (void)!find_newest(request, node, NULL, &file, out_content, &ignored);
        session_give_up_after(0);
    }
    return file;
}

enum alx_code op_hold(fuse_req_t request, struct node *node, struct alx_error *err)
{
    struct alx_file *content;
    struct open_file *file =
        node == NULL || node->is_directory ? NULL : hold_newest(request, node, &content);
    enum alx_code code;

    if (file == NULL) {
        return ALX_OK;
    }
    code = alx_file_hold(content, err);
    if (code != ALX_OK && code != ALX_CANCELLED) {
        LOG_INFO("event=removed_while_open path=%s error=\"%s\" action=readers_may_fail",
                 log_text(alx_file_status(content)->path), log_text(err->message));
        code = ALX_OK;
    }
    open_files_unref(mount_of(request)->opens, file);
    return code;
}

void op_claim_pages(fuse_req_t request, struct node *node)
{
    struct mount *mount = mount_of(request);
    int64_t file_id;
    uint64_t generation = 0;
    bool known;

    node_lock(mount->nodes, node);
    file_id = node->file_id;
    known = node->owns_pages;
    if (!known) {
        node_disown_pages(node);
        node->has_pages = false;
        generation = node->use->pages_generation;
    }
    node_unlock(mount->nodes, node);
    if (known) {
        return;
    }
    op_may_wait(request); /* other threads must serve pending reads */
    session_invalidate_pages(mount->session, node_ino(mount->nodes, node));
    /* Pages read meanwhile are also from @file_id, unless a write has started. */
    node_lock(mount->nodes, node);
    if (node->use->pages_generation == generation && node->writer == NULL &&
        node->file_id == file_id) {
        node->owns_pages = true;
    }
    node_unlock(mount->nodes, node);
}

/* Return false on a timeout, or if the byte is not from @file_id. */
static bool read_last_byte(struct alx_file *content, int64_t file_id, char *out_byte)
{
    struct alx_error ignored; /* the kernel revalidates the length on read */
    size_t got = 0;
    enum alx_code code;

    session_give_up_after(OPEN_HOLD_NS);
    code = alx_file_pread(content, out_byte, 1, alx_file_length(content) - 1, &got, &ignored);
    session_give_up_after(0);
    return code == ALX_OK && got == 1 && alx_file_status(content)->file_id == file_id;
}

void op_notify_length(fuse_req_t request, struct node *node)
{
    struct mount *mount = mount_of(request);
    fuse_ino_t ino = node_ino(mount->nodes, node);
    struct alx_file *content;
    struct open_file *file;
    int64_t file_id;
    char last;

    node_lock(mount->nodes, node);
    file_id = node->lengthened ? (int64_t)node->file_id : 0;
    node_unlock(mount->nodes, node);
    if (file_id == 0 || (file = hold_newest(request, node, &content)) == NULL) {
        return;
    }
    file_id = open_file_id(file);
    op_may_wait(request); /* other threads must serve pending reads */
    if (read_last_byte(content, file_id, &last)) {
        session_invalidate_pages(mount->session,
                                 ino); /* the last page has zeros after the old end */
        if (node->writer == NULL) {
            session_extend_file(mount->session, ino, alx_file_length(content), last);
        }
        node_lock(mount->nodes, node);
        node->lengthened = node->lengthened && node->file_id != file_id;
        node_unlock(mount->nodes, node);
    }
    open_files_unref(mount->opens, file);
}

void op_settle_pages(fuse_req_t request, struct node *node, bool cut)
{
    struct mount *mount = mount_of(request);
    bool needed;

    node_lock(mount->nodes, node);
    /* For an unlinked file, the kernel's pages are the only copy of the written data. */
    needed =
        node->use->plain_opens > 0 && node->writer == NULL && !node->unlinked && !node->owns_pages;
    node_unlock(mount->nodes, node);
    if (needed) {
        struct alx_file *content;
        struct open_file *file = hold_newest(request, node, &content);

        if (file != NULL) {
            open_files_unref(mount->opens, file);
        }
    }
    if (needed && !cut) {
        op_claim_pages(request, node);
    }
}

/* Serve a read with kernel_opens. The file is kept open for the next read. */
static void read_by_node(struct read_call *read)
{
    fuse_req_t request = read->request;
    struct mount *mount = mount_of(request);
    struct node *node = read->node;
    enum open_mode mode = OPEN_CACHED;
    struct open_file *file;
    struct alx_error err;
    int64_t file_id;

    if (op_open_for_read(request, node, &file, &mode, &err) != ALX_OK) {
        if (alx_error_is_ufs(&err)) {
            fail_read(read, &err);
        } else {
            reply_node_failed(request, OP_read, &err);
        }
        return;
    }
    if (node->resized) {
        /* The kernel would pad a short reply with zeros, or end a longer file at its old length.
         * ESTALE makes it fetch the attributes. */
        (void)session_invalidate_attributes(mount->session, node_ino(mount->nodes, node));
        reply_errno(request, OP_read, ESTALE);
        open_files_release(mount->opens, file, mode);
        return;
    }
    file_id = alx_file_status(file->file)->file_id;
    read_from(read, file->file);
    node_lock(mount->nodes, node);
    node->has_pages = true;
    if (alx_file_status(file->file)->file_id != file_id) { /* the read found a new version */
        file->page_version = node->page_version;
    }
    node_unlock(mount->nodes, node);
    open_files_release(mount->opens, file, mode);
}

static void read_once(struct read_call *read, struct fuse_file_info *info)
{
    struct writer_handle *writer = op_writer(info);
    enum open_mode mode;
    struct open_file *file;

    if (mount_of(read->request)->kernel_opens) {
        read_by_node(read);
        return;
    }
    file = op_reader(info, &mode);
    if (!read->for_pages) {
        check_for_appends(read->request, read->node, (uint64_t)read->offset + read->bytes);
    }
    if (writer != NULL || mode == OPEN_CACHED) {
        read_page(read, writer, file);
    } else {
        read_own(read, file);
    }
}

void op_read(fuse_req_t request, fuse_ino_t ino, size_t bytes, off_t offset,
             struct fuse_file_info *info)
{
    struct mount *mount = mount_of(request);
    struct read_call read = {
        .request = request,
        .node = node_of_ino(mount, ino),
        .bytes = bytes,
        .offset = offset,
        /* The kernel names a lock owner only in reads that bypass the page cache. */
        .for_pages = info->lock_owner == 0,
        .deadline_ms = UINT64_MAX,
    };
    unsigned pause_ms = OUTAGE_PAUSE_FIRST_MS;

    read_once(&read, info);
    while (read.retry) {
        const struct timespec pause = {.tv_nsec = pause_ms * 1000000L};

        op_may_wait(request);
        (void)nanosleep(&pause, NULL); /* a signal only shortens the backoff */
        pause_ms = pause_ms < OUTAGE_PAUSE_MAX_MS ? 2 * pause_ms : pause_ms;
        read.retry = false;
        read_once(&read, info);
        if (!read.retry && !read.failed) {
            outages_end(&mount->outages, read.mount_id);
        }
    }
}
