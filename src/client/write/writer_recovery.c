/* Recovery of the staging file after the worker or this process dies. The worker keeps the file for
 * a client that reclaims it, and otherwise completes it. */
#include <errno.h>
#include <sys/stat.h>

#include "client/write/writer_internal.h"

#define RECLAIM_MS 10000 /* timeout for a hung worker */
#define RETRY_PAUSE_MS 100

int64_t writer_client_id(const struct alx_fs *fs)
{
    return atomic_load(&fs->caches_metadata) ? fs->client_id : 0;
}

uint64_t writer_measure_taken(const struct writer *writer)
{
    struct stat status;

    return fstat(writer->handle.fd, &status) == 0 ? (uint64_t)status.st_blocks * 512 : 0;
}

static enum alx_code try_reclaim(struct writer *writer, const struct deadline *deadline,
                                 struct alx_error *err)
{
    struct cache_handle_client *handles = writer->fs->handles;

    if (writer->create_request.client_id != 0 && !writer->forgotten) {
        return cache_handle_reclaim(handles, deadline, &writer->create_request, &writer->handle,
                                    err);
    }
    return cache_handle_client_available(handles)
               ? alx_fail(err, ALX_NOT_FOUND, "the local worker was restarted")
               : alx_fail(err, ALX_UNAVAILABLE, "no worker on this host");
}

enum alx_code writer_reclaim_handle(struct writer *writer, bool waits, struct alx_error *err)
{
    struct alx_fs *fs = writer->fs;
    uint64_t wait_ms = waits ? workers_retry_limit_ms(fs->workers) : 0;
    struct deadline deadline;
    enum alx_code code;

    fs_start_deadline(fs, &deadline, RECLAIM_MS + (int64_t)wait_ms);
    code = try_reclaim(writer, &deadline, err);
    /* All waiters count from when the worker was first found unavailable. */
    while (code == ALX_UNAVAILABLE && cache_handle_client_unavailable_ms(fs->handles) < wait_ms) {
        if (!deadline_pause(&deadline, RETRY_PAUSE_MS, err)) {
            code = err->code;
            break;
        }
        code = try_reclaim(writer, &deadline, err);
    }
    if (code == ALX_OK) {
        writer->reserved_bytes = writer_measure_taken(writer);
    } else if (code == ALX_NOT_FOUND || code == ALX_ALREADY_EXISTS) {
        writer->forgotten = true;
        err->code = code = ALX_NOT_FOUND;
    }
    return code;
}

/* Send CACHE_HANDLE_KEEP and wait for the reply. A hung worker may be killed before it reads the
 * request, so only a reply counts. */
static enum alx_code send_keep(struct writer *writer, const struct cache_handle_file *file,
                               const struct cache_handle_file *continued, struct alx_error *err)
{
    struct deadline deadline;
    enum alx_code code;

    fs_start_deadline(writer->fs, &deadline,
                      conf_ms(writer->fs->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION));
    code = cache_handle_keep(&writer->handle, &deadline, file, continued, err);
    if (code == ALX_DEADLINE_EXCEEDED) {
        err->posix = EIO; /* fsync(2) has no errno for a timeout */
    }
    return code;
}

enum alx_code writer_make_recoverable(struct writer *writer, const char *path, int64_t existing_id,
                                      struct alx_error *err)
{
    const struct cache_handle_file file = {
        .file_id = (uint64_t)existing_id, .path = path, .client_id = writer_client_id(writer->fs)};
    struct cache_handle_file continued = writer->old;
    enum alx_code code;

    if (writer->handle.conn == NULL || (writer->recovery_id == existing_id &&
                                        writer->recovery_old_bytes == continued.length_bytes)) {
        return ALX_OK;
    }
    continued.file_id = continued.length_bytes == 0 ? 0 : continued.file_id;
    code = send_keep(writer, &file, &continued, err);
    if (code == ALX_UNAVAILABLE && !cache_handle_holds(&writer->handle)) {
        code = writer_reclaim_handle(writer, true, err);
        code = code == ALX_OK ? send_keep(writer, &file, &continued, err) : code;
    }
    if (code == ALX_OK) {
        writer->recovery_id = existing_id;
        writer->recovery_old_bytes = continued.length_bytes;
    }
    return code;
}

bool writer_is_orphaned(const struct writer *writer)
{
    bool recoverable =
        (writer->create_request.flags & CACHE_HANDLE_RECOVERABLE) != 0 || writer->recovery_id != 0;

    return writer->handle.conn != NULL && writer->create_request.client_id != 0 && recoverable &&
           !writer->forgotten && !cache_handle_holds(&writer->handle);
}

bool writer_is_lost(const struct writer *writer)
{
    return writer->handle.conn != NULL && writer->forgotten;
}
