/* Reading what this mount is writing. */
#include <errno.h>

#include "common/base/io.h"
#include "common/base/times.h"
#include "fuse/kernel/session.h"
#include "fuse/write/write_internal.h"

static enum alx_code read_fd(int fd, void *data, size_t length_bytes, uint64_t offset_bytes,
                             size_t *out_bytes, struct alx_error *err)
{
    ssize_t got = io_read(fd, data, length_bytes, offset_bytes);

    *out_bytes = got < 0 ? 0 : (size_t)got;
    return got < 0 ? alx_from_errno(err, errno, "staging file") : ALX_OK;
}

/* Whoever is interrupted has his answer, and the file is completed all the same. */
static enum alx_code complete_to_read(struct writer_handle *handle, struct alx_error *err)
{
    enum alx_code code;

    session_must_finish(-1);
    code = writer_complete_sent(handle, err);
    session_may_give_up();
    return code == ALX_OK && session_has_replied()
               ? alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted")
               : code;
}

enum alx_code writer_handle_read(struct writer_handle *handle, void *data, size_t length_bytes,
                                 uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    enum alx_code code = writer_lock(handle, err);

    if (code != ALX_OK) {
        return code;
    }
    atomic_fetch_add(&handle->references, 1); /* as in writer_handle_write() */
    if (handle->file != NULL && alx_file_fd(handle->file) < 0) {
        code = complete_to_read(handle, err);
    }
    if (code != ALX_OK) {
        *out_bytes = 0;
    } else if (handle->file != NULL) {
        code = alx_file_pread(handle->file, data, length_bytes, offset_bytes, out_bytes, err);
    } else if (handle->staging_fd >= 0) {
        code = read_fd(handle->staging_fd, data, length_bytes, offset_bytes, out_bytes, err);
    } else { /* open for reading and writing, and not changed yet */
        code = writer_check_opened_version(handle, err);
        code = code == ALX_OK ? writer_open_reader(handle, err) : code;
        if (code == ALX_OK) {
            code = alx_file_pread(handle->reader, data, length_bytes, offset_bytes, out_bytes, err);
        }
    }
    writer_unlock(handle);
    writer_unref(handle);
    return code;
}

bool writer_is_newest(const struct writer_handle *handle)
{
    return handle->content_id == handle->node->file_id;
}

bool writers_read(struct writers *writers, struct node *node, void *data, size_t length_bytes,
                  uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    struct writer_handle *handle;
    enum alx_code code;

    node_lock(writers->nodes, node);
    handle = node->writer != NULL ? node->writer : node->use->left;
    if (handle != NULL && handle != node->writer && !writer_is_newest(handle)) {
        handle = NULL;
    }
    if (handle != NULL) {
        atomic_fetch_add(&handle->references, 1);
    }
    node_unlock(writers->nodes, node);
    if (handle == NULL) {
        return false;
    }
    code = writer_handle_read(handle, data, length_bytes, offset_bytes, out_bytes, err);
    err->code = code;
    writer_unref(handle);
    return true;
}

bool writers_get_written(struct writers *writers, struct node *node, struct written *out)
{
    struct writer_handle *handle = writer_of_node(writers, node);
    struct stat status;
    int64_t length_bytes, noted_ns;

    if (handle == NULL) {
        return false;
    }
    length_bytes = handle->length_bytes;
    noted_ns = handle->written_ns; /* first, so that modified_ns is at least as recent */
    out->modified_ns = handle->modified_ns;
    out->changed_ns = times_whole_ms(noted_ns);
    if (handle->backing_id > 0) {
        (void)pthread_mutex_lock(&writers->lock);
        if (handle->backing_fd >= 0 && fstat(handle->backing_fd, &status) == 0) {
            int64_t written_ns = times_from_timespec(&status.st_mtim);

            length_bytes = status.st_size;
            if (written_ns != noted_ns) { /* a passthrough write since then */
                out->modified_ns = out->changed_ns = times_whole_ms(written_ns);
            }
        }
        (void)pthread_mutex_unlock(&writers->lock);
    }
    writer_unref(handle);
    out->length_bytes = (uint64_t)length_bytes;
    return length_bytes >= 0;
}
