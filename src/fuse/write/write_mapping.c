/* Programs that write through a mapping after the last close(2).
 *
 * A file that is opened for writing alone is in passthrough. The kernel then wants passthrough also for
 * a program that opens it for reading and writing, and that program can map it. The mapping writes to
 * the private file as long as it lives, and the kernel does not tell us when it ends. But it refuses a
 * read lease (fcntl(2), F_SETLEASE) on a file that somebody can write to. So we ask for a lease now and
 * then. When we get one, the mapping has ended, and we take what it wrote.
 *
 * Until then others read a copy of the file as it was at the last close: a worker drops cached pages
 * that change. */
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/io.h"
#include "common/base/log.h"
#include "fuse/kernel/session.h"
#include "fuse/write/write_internal.h"

/* The private file, for reading alone: our own descriptors must not be in the way. */
static int reopen(int fd)
{
    char path[32];

    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    return open(path, O_RDONLY | O_CLOEXEC);
}

static bool take_content(struct writer_handle *handle)
{
    struct alx_error error;
    enum alx_code code;

    session_must_finish(-1);
    code = writer_complete_again(handle, &error);
    session_may_give_up();
    if (code != ALX_OK) {
        LOG_ERROR("event=mmap_writes_lost path=%s error=\"%s\"", log_text(handle->path),
                  log_text(error.message));
    }
    return code == ALX_OK;
}

bool writer_follow_mapping(struct writer_handle *handle)
{
    int fd;

    if (handle->error.code != ALX_OK || !handle->completed || handle->node->unlinked ||
        handle->staging_fd < 0 || (fd = reopen(handle->staging_fd)) < 0) {
        return false;
    }
    (void)close(handle->staging_fd); /* of nothing but what the kernel has written */
    handle->staging_fd = fd;
    writer_forgo_passthrough(handle);
    handle->mapped = io_can_be_written(fd, false);
    if (handle->mapped) {
        (void)take_content(handle); /* more is to come */
    }
    return handle->mapped;
}

/* Has nobody else written, replaced or deleted the file since? He may have moved it. False in *out_known: who knows. */
static bool is_still_ours(const struct writer_handle *handle, bool *out_known)
{
    struct alx_status *status = NULL;
    struct alx_error error;
    enum alx_code code = alx_fs_find(handle->writers->fs, handle->completed_id, &status, &error);

    *out_known = code == ALX_OK || code == ALX_NOT_FOUND;
    alx_status_free(status);
    return code == ALX_OK;
}

bool writer_look_at_mapping(struct writer_handle *handle, bool last)
{
    bool known;

    if (!last && io_can_be_written(handle->staging_fd, false)) {
        return false;
    }
    if (!writer_staging_differs(
            handle)) { /* or there was no mapping: a program was still closing */
        return true;
    }
    if (is_still_ours(handle, &known)) {
        return take_content(handle) || last;
    }
    if (!known) {
        return last;
    }
    LOG_INFO("event=mapping_ended path=%s action=keep_newer_file", log_text(handle->path));
    return true;
}
