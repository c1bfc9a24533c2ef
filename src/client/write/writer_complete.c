/* Completing a written file. The local worker commits the staging file, and the master receives its
 * length and location. A write-through file is sent to the UFS first. */
#include "client/write/writer_internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "alluxd/posix.pb-c.h"
#include "client/status/block_ref.h"
#include "client/status/file_info.h"
#include "common/base/ids.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/base/times.h"

#define APPENDED_BYTES_PER_MS 100000u /* a tenth of what a worker writes to a fast UFS */
#define SEND_TRIES 3u
#define WORKER_RESTARTS_MAX 8u /* during one commit */
#define SEND_PAUSE_NS 100000000
#define PROBE_MS 10000

static enum alx_code complete_file(struct writer *writer, struct alx_error *err)
{
    Alluxio__Grpc__File__CompleteFilePRequest request =
        ALLUXIO__GRPC__FILE__COMPLETE_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__CompleteFilePOptions options =
        ALLUXIO__GRPC__FILE__COMPLETE_FILE_POPTIONS__INIT;
    Alluxio__Grpc__File__ScheduleAsyncPersistencePOptions persist =
        ALLUXIO__GRPC__FILE__SCHEDULE_ASYNC_PERSISTENCE_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(writer->fs);
    int64_t wait_ms = path_defaults_number(writer->fs->path_defaults, writer->status->path,
                                           CONF_ALLUXIO_USER_FILE_PERSISTENCE_INITIAL_WAIT_TIME);
    char which[32];

    (void)snprintf(which, sizeof(which), ID_WRITTEN, (uint64_t)writer->status->file_id);
    fs_common_options(writer->fs, ALX_SYNC_DEFAULT, &operation, &common);
    request.path = (char *)(uintptr_t)writer->status->path;
    request.options = &options;
    options.commonoptions = &common;
    options.contenthash = which; /* identifies the file, which may have been renamed */
    if (writer->type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH && wait_ms >= 0) {
        persist.has_persistencewaittime = true;
        persist.persistencewaittime = wait_ms;
        options.asyncpersistoptions = &persist;
    }
    return fs_call_only(writer->fs, FS_SERVICE "CompleteFile", &request.base, err);
}

/* Get the id of the local worker, for when its commit reply had none. */
static enum alx_code find_local_worker(struct writer *writer, int64_t *out_id,
                                       struct alx_error *err)
{
    struct deadline deadline;
    struct worker *local;

    fs_start_deadline(writer->fs, &deadline,
                      conf_ms(writer->fs->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION));
    local = workers_local(writer->fs->workers, &deadline);
    if (local == NULL) {
        return alx_fail(err, ALX_UNAVAILABLE,
                        "%s: the worker of this host is not known to the master",
                        writer->status->path);
    }
    *out_id = atomic_load(&local->id);
    return ALX_OK;
}

static enum alx_code send_commit(struct writer *writer, Alluxd__Posix__CommitFilePRequest *request,
                                 struct alx_error *err)
{
    struct delegations *delegations = writer->fs->delegations;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(writer->fs);
    char directory[PATH_BUFFER_BYTES];
    struct delegation_request wish;
    struct arena *arena = NULL;
    const Alluxd__Posix__CommitFilePResponse *reply = NULL;
    struct alx_status *status = NULL;
    struct alx_error ignored; /* the file is complete; only the delegation is lost */
    enum alx_code code;

    path_parent(writer->status->path, directory);
    request->operation_id = &operation;
    request->delegation = delegations_request(delegations, directory, false, &wish);
    code = fs_call(writer->fs, "/alluxd.posix.PosixService/CommitFile", &request->base,
                   &alluxd__posix__commit_file_presponse__descriptor, &arena, &reply, err);

    if (code == ALX_OK && reply->delegation != NULL && reply->file_info != NULL &&
        file_info_to_status(reply->file_info, &status, &ignored) == ALX_OK) {
        delegations_apply_reply(delegations, &wish, reply->delegation, reply->containers, status);
    } else {
        delegations_apply_reply(delegations, &wish, NULL, NULL, NULL);
    }
    alx_status_free(status);
    arena_free(arena);
    return code;
}

/* Commit and replace in one call. If the master refuses, fall back to separate calls. */
static enum alx_code commit_in_place(struct writer *writer,
                                     Alluxd__Posix__CommitFilePRequest *request,
                                     struct alx_error *err)
{
    const struct fs_renaming renaming = {
        .how = ALX_RENAME_REPLACE, .existing = writer->placing->existing, .commit = request};
    enum alx_code code =
        fs_change_name(writer->fs, writer->status->path, writer->placing->to, &renaming, err);

    writer->placing->done = code == ALX_OK;
    if (code == ALX_OK || code == ALX_UNAVAILABLE || code == ALX_DEADLINE_EXCEEDED ||
        code == ALX_CANCELLED) {
        return code;
    }
    alx_error_clear(err);
    return send_commit(writer, request, err);
}

/* Fill in the times. The last write is rounded to milliseconds, which the master stores more
 * compactly. */
static void fill_times(const struct writer_times *times, const struct stat *written,
                       Alluxd__Posix__CommitFilePRequest *out)
{
    int64_t written_ms = times_to_ms(times_from_timespec(&written->st_mtim));
    int64_t modification_ns = times->modification_ns == ALX_TIME_LEAVE
                                  ? times_from_ms(written_ms, 0)
                                  : times->modification_ns;
    int64_t access_ns =
        times->access_ns == ALX_TIME_LEAVE ? times_from_ms(written_ms, 0) : times->access_ns;

    out->has_modification_time_ms = out->has_modification_time_rest_ns = true;
    out->modification_time_ms = times_to_ms(modification_ns);
    out->modification_time_rest_ns = times_rest_ns(modification_ns);
    out->has_access_time_ms = out->has_access_time_rest_ns = true;
    out->access_time_ms = times_to_ms(access_ns);
    out->access_time_rest_ns = times_rest_ns(access_ns);
    out->has_times_set = true;
    out->times_set = times->modification_ns != ALX_TIME_LEAVE;
}

static enum alx_code commit_file(struct writer *writer, const struct writer_times *times,
                                 const struct stat *written, const struct cache_handle_place *place,
                                 struct alx_error *err)
{
    uint64_t length_bytes = (uint64_t)written->st_size;
    Alluxd__Posix__CommitFilePRequest request = ALLUXD__POSIX__COMMIT_FILE_PREQUEST__INIT;
    bool needs_commit = true;
    enum alx_code code = ALX_OK;

    request.has_file_id = true;
    request.file_id = writer->status->file_id;
    request.has_length = true;
    request.length = (int64_t)length_bytes;
    fill_times(times, written, &request);
    request.has_worker_id = length_bytes > 0;
    request.worker_id = place->worker_id;
    if (length_bytes > 0 && place->worker_id < 0) {
        code = find_local_worker(writer, &request.worker_id, err);
    }
    request.tier_alias = place->tier[0] == '\0' ? NULL : (char *)(uintptr_t)place->tier;
    request.medium_type = place->medium[0] == '\0' ? NULL : (char *)(uintptr_t)place->medium;
    request.has_async_persist = request.has_persist_wait_ms = true;
    request.persist_wait_ms =
        path_defaults_number(writer->fs->path_defaults, writer->status->path,
                             CONF_ALLUXIO_USER_FILE_PERSISTENCE_INITIAL_WAIT_TIME);
    request.async_persist = writer->type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH &&
                            request.persist_wait_ms >= 0;
    /* Persisting rewrites the whole file, which would saturate the worker if done for each line of
     * a log. The delay limits that to a tenth of its time. */
    request.persist_wait_ms += (int64_t)(writer->old.length_bytes / APPENDED_BYTES_PER_MS);
    if (code == ALX_OK && writer->made != NULL) {
        code = delegated_create_publish(writer->made, &request, &needs_commit, err);
    }
    if (code == ALX_OK && needs_commit) {
        code = writer->placing != NULL ? commit_in_place(writer, &request, err)
                                       : send_commit(writer, &request, err);
    }
    /* A worker that restarted before the master knew the file has reported unknown blocks, and the
     * master may have ordered them deleted. */
    if (code == ALX_OK && writer->made != NULL && length_bytes > 0 && writer->whole == NULL &&
        !cache_handle_holds(&writer->handle)) {
        code =
            alx_fail_posix(err, ALX_ABORTED, EIO, "the worker went away while %s was being closed",
                           writer->status->path);
    }
    return code;
}

static enum alx_code commit_once(struct writer *writer, uint64_t length_bytes,
                                 struct cache_handle_place *out_place, struct alx_error *err)
{
    bool syncs = writer->syncs || writer->type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH;
    uint32_t flags = syncs ? CACHE_HANDLE_SYNC : 0;
    struct deadline deadline;
    enum alx_code code = ALX_FAILED_PRECONDITION;

    fs_start_deadline(writer->fs, &deadline,
                      conf_ms(writer->fs->conf, CONF_ALLUXIO_USER_STREAMING_WRITER_CLOSE_TIMEOUT));
    if (writer->old.length_bytes > 0) {
        code = cache_handle_commit(&writer->handle, &deadline, length_bytes, &writer->old, flags,
                                   out_place, err);
    }
    if (code == ALX_FAILED_PRECONDITION) { /* no old version, or another writer continues it */
        code = writer_copy_base(writer, err);
        if (code == ALX_OK) {
            code = cache_handle_commit(&writer->handle, &deadline, length_bytes, NULL, flags,
                                       out_place, err);
        }
    }
    return code;
}

/* Return the worker that has the old version, or NULL. */
static struct worker *worker_of_base(const struct writer *writer)
{
    const struct alx_block *first =
        writer->base == NULL ? NULL : block_ref_find(writer->base->status, 0);

    return first == NULL ? NULL
                         : workers_nearest(writer->fs->workers, first->locations,
                                           first->location_count, false, NULL);
}

/* Send the staging file on the local disk to a remote worker's cache: to any worker if @anywhere,
 * else to the one with the old version. @appends: see WholeFile. */
static enum alx_code send_once(struct writer *writer, uint64_t length_bytes, bool anywhere,
                               bool appends, struct cache_handle_place *out_place,
                               struct alx_error *err)
{
    Alluxio__Grpc__Block__WriteRequestCommand command =
        ALLUXIO__GRPC__BLOCK__WRITE_REQUEST_COMMAND__INIT;
    Alluxd__Write__WholeFile file = ALLUXD__WRITE__WHOLE_FILE__INIT;
    struct worker_query ask = {.block_id = (uint64_t)writer->status->file_id,
                               .need_bytes = writer_measure_taken(writer),
                               .wanted = anywhere ? NULL : worker_of_base(writer)};
    enum alx_code code;

    command.has_id = true;
    command.id = writer->status->file_id;
    command.file = &file;
    file.has_length = file.has_unpersisted = file.has_sync = true;
    file.length = (int64_t)length_bytes;
    file.unpersisted = !writer_goes_to_ufs(writer->type);
    file.sync = writer->syncs || writer->type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH;
    file.has_old_id = file.has_old_length = file.has_old_kept = writer->base != NULL;
    file.old_id = (int64_t)writer->old.file_id;
    file.old_length = (int64_t)writer->base_bytes;
    file.old_kept = (int64_t)writer->old.length_bytes;
    file.has_appends = file.appends = appends;
    write_stream_close(writer->whole);
    writer->whole = NULL;
    code = write_stream_open(writer->fs, &ask, &command, &writer->whole, err);
    if (code == ALX_OK) {
        code = writer_send_pages(writer, length_bytes, false, writer->whole, err);
    }
    return code == ALX_OK ? write_stream_commit(writer->whole, out_place, err) : code;
}

/* Send the staging file with retries. Include the old version if the worker lacks it. */
static enum alx_code send_whole(struct writer *writer, uint64_t length_bytes,
                                struct cache_handle_place *out_place, struct alx_error *err)
{
    const struct timespec pause = {.tv_nsec = SEND_PAUSE_NS};
    bool appends = writer_only_appends(writer);
    enum alx_code code = send_once(writer, length_bytes, false, appends, out_place, err);

    if (code == ALX_FAILED_PRECONDITION &&
        appends) { /* another writer continues it, so the worker must copy it */
        code = send_once(writer, length_bytes, false, false, out_place, err);
    }
    if (code == ALX_FAILED_PRECONDITION || (code == ALX_UNAVAILABLE && writer->base != NULL)) {
        code = writer_copy_base_pages(writer, err);
        code = code == ALX_OK ? send_once(writer, length_bytes, true, false, out_place, err) : code;
    }
    for (unsigned i = 1; i < SEND_TRIES && code == ALX_UNAVAILABLE; i++) {
        (void)nanosleep(&pause, NULL); /* let the worker notice the end of the last attempt */
        code = send_once(writer, length_bytes, true, false, out_place, err);
    }
    return code;
}

/* Commit the staging file, reclaiming it if the worker has restarted. */
static enum alx_code commit_handle(struct writer *writer, uint64_t length_bytes,
                                   struct cache_handle_place *out_place, struct alx_error *err)
{
    bool waits = !writer_goes_to_ufs(writer->type); /* caching is optional for write-through */
    enum alx_code code = commit_once(writer, length_bytes, out_place, err);

    for (unsigned i = 0;
         i < WORKER_RESTARTS_MAX && code == ALX_UNAVAILABLE && !cache_handle_holds(&writer->handle);
         i++) {
        struct alx_error reclaim_error = {0};

        if (writer_reclaim_handle(writer, waits, &reclaim_error) != ALX_OK) {
            if (error_is_interrupt(&reclaim_error)) {
                *err = reclaim_error;
            }
            return err->code;
        }
        code = commit_once(writer, length_bytes, out_place, err);
    }
    if (code == ALX_OK) {
        io_metrics_add(writer->fs->io_metrics, IO_WRITTEN_LOCAL,
                       length_bytes - writer->old.length_bytes);
    }
    return code;
}

/* Return true if some worker is available to which the staging file could be resent. */
static bool can_be_sent(struct writer *writer)
{
    struct deadline deadline;

    fs_start_deadline(writer->fs, &deadline, PROBE_MS);
    return cache_handle_client_available(writer->fs->handles) ||
           workers_any_answers(writer->fs->workers, &deadline, write_stream_policy(writer->fs));
}

/* An empty file has no blocks: there is nothing to commit on a worker. */
static enum alx_code complete_local(struct writer *writer, const struct writer_times *times,
                                    struct alx_error *err)
{
    struct cache_handle_place place = {.worker_id = -1};
    struct stat written;
    enum alx_code code = ALX_OK;

    if (fstat(writer->handle.fd, &written) != 0) {
        return alx_from_errno(err, errno, "%s", writer->status->path);
    }
    if (written.st_size == 0) {
        cache_handle_close(&writer->handle);
    } else {
        code = commit_handle(writer, (uint64_t)written.st_size, &place, err);
    }
    if (code == ALX_UNAVAILABLE && !cache_handle_holds(&writer->handle) && can_be_sent(writer)) {
        return alx_fail_posix(err, ALX_UNAVAILABLE, EIO,
                              "the worker went away while %s was being written",
                              writer->status->path);
    }
    return code != ALX_OK ? code : commit_file(writer, times, &written, &place, err);
}

static enum alx_code send_all(struct writer *writer, struct alx_error *err)
{
    enum alx_code code = writer_open_ufs(writer, err);

    if (code == ALX_OK) {
        code = writer_send_staging(writer, writer->length_bytes, writer->ufs, err);
    }
    return code == ALX_OK ? write_stream_finish(writer->ufs, err) : code;
}

/* Complete a write-through file. The UFS comes first, so a cache failure loses nothing. */
static enum alx_code complete_through(struct writer *writer, struct alx_error *err)
{
    struct cache_handle_place ignored; /* the worker itself reports the blocks */
    struct stat written;
    enum alx_code code;

    if (fstat(writer->handle.fd, &written) != 0) {
        return alx_from_errno(err, errno, "%s", writer->status->path);
    }
    writer->length_bytes = (uint64_t)written.st_size;
    writer->written_ms = times_to_ms(times_from_timespec(&written.st_mtim));
    code = send_all(writer, err);
    /* If the worker failed, resend the staging file through another one. */
    for (unsigned i = 1; i < SEND_TRIES && code == ALX_UNAVAILABLE; i++) {
        write_stream_close(writer->ufs);
        writer->ufs = NULL;
        code = send_all(writer, err);
    }
    if (code == ALX_OK && writer->caching && writer->length_bytes > 0 &&
        commit_handle(writer, writer->length_bytes, &ignored, err) != ALX_OK) {
        code = writer_cache_failed(writer, err);
    }
    return code;
}

/* Commit all blocks. */
static enum alx_code finish_blocks(struct writer *writer, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    for (size_t i = writer->block_count; i > 0 && code == ALX_OK; i--) {
        /* The one being filled first, then the others from the start, as section 4.3 has it. */
        size_t index = i == writer->block_count ? i - 1 : writer->block_count - 1 - i;

        code = write_stream_finish(writer->blocks[index], err);
    }
    return code;
}

static enum alx_code complete_streams(struct writer *writer, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    if (writer->caching && finish_blocks(writer, err) != ALX_OK) {
        code = writer_cache_failed(writer, err);
    }
    if (code == ALX_OK) {
        code = writer->ufs != NULL ? write_stream_finish(writer->ufs, err)
                                   : complete_file(writer, err);
    }
    return code;
}

/* Stream the staging file sequentially. Only the UFS stream can be retried after a worker failure,
 * because allocated blocks cannot be returned. */
static enum alx_code send_in_order(struct writer *writer, uint64_t length_bytes,
                                   struct alx_error *err)
{
    enum alx_code code = ALX_UNAVAILABLE;

    for (unsigned i = 0; i < SEND_TRIES && code == ALX_UNAVAILABLE; i++) {
        struct writer *sender = NULL;

        code = writer_switch_to_remote(writer, length_bytes, &sender, err);
        if (code == ALX_OK) {
            code = complete_streams(sender, err);
        }
        writer_free(sender);
        if (!writer_goes_to_ufs(writer->type)) {
            break;
        }
        writer->caching = false;
    }
    return code;
}

/* Return true if the file goes to one worker as a whole, unless that has no space for all of it.
 * Other policies spread it block by block. */
static bool prefers_one_worker(const struct writer *writer)
{
    enum worker_policy policy = write_stream_policy(writer->fs);

    return policy == WORKER_POLICY_LOCAL_FIRST ||
           policy == WORKER_POLICY_LOCAL_FIRST_AVOID_EVICTION;
}

/* Set the times, for which CompleteFile has no fields. The file may have been moved meanwhile. */
static void set_times(struct writer *writer, const struct writer_times *times)
{
    const struct alx_status *begun = writer->status;
    struct alx_attributes attributes = {0};
    struct alx_status *found = NULL;
    struct alx_error error;

    if (times->modification_ns != ALX_TIME_LEAVE) {
        attributes.mask |= ALX_SET_MODIFICATION_TIME;
        attributes.modification_time_ns = times->modification_ns;
    }
    if (times->access_ns != ALX_TIME_LEAVE) {
        attributes.mask |= ALX_SET_ACCESS_TIME;
        attributes.access_time_ns = times->access_ns;
    }
    if (attributes.mask == 0) {
        return;
    }
    if (alx_fs_find(writer->fs, begun->file_id, &found, &error) != ALX_OK ||
        alx_fs_set_attributes(writer->fs, found->path, &attributes, &error) != ALX_OK) {
        LOG_WARN("event=times_not_set path=%s error=\"%s\"", log_text(begun->path),
                 log_text(error.message));
    }
    alx_status_free(found);
}

/* End the whole-file stream. The worker then reports the blocks to the masters. */
static void end_whole(struct writer *writer)
{
    struct alx_error ignored; /* a live worker reports them anyway */

    if (writer->whole != NULL) {
        (void)!write_stream_finish(writer->whole, &ignored);
        write_stream_close(writer->whole);
        writer->whole = NULL;
    }
}

static enum alx_code complete_from_disk(struct writer *writer, const struct writer_times *times,
                                        struct alx_error *err)
{
    struct cache_handle_place place = {.worker_id = -1};
    struct stat written;
    enum alx_code code = ALX_OK;
    bool whole;

    if (fstat(writer->handle.fd, &written) != 0) {
        return alx_from_errno(err, errno, "%s", writer->status->path);
    }
    writer->written_ms = times_to_ms(times_from_timespec(&written.st_mtim));
    whole = writer->caching && prefers_one_worker(writer);
    if (whole && written.st_size > 0) {
        code = send_whole(writer, (uint64_t)written.st_size, &place, err);
        /* If the cache is full, alx_file_complete() sends an ASYNC_THROUGH file to the UFS. */
        whole = code != ALX_RESOURCE_EXHAUSTED || writer_ufs(writer) == WRITER_LATER;
    }
    if (whole && !writer_goes_to_ufs(writer->type)) {
        return code == ALX_OK ? commit_file(writer, times, &written, &place, err) : code;
    }
    if (code != ALX_OK && error_is_interrupt(err)) {
        return code;
    }
    writer->caching = writer->caching && !whole;
    code = send_in_order(writer, (uint64_t)written.st_size, err);
    if (code == ALX_OK) {
        set_times(writer, times);
    }
    return code;
}

enum alx_code writer_complete(struct writer *writer, const struct writer_times *times,
                              struct alx_error *err)
{
    enum alx_code code = writer->error.code;

    if (code != ALX_OK) {
        *err = writer->error;
        return code;
    }
    if (writer->handle.conn != NULL && !writer_goes_to_ufs(writer->type)) {
        code = complete_local(writer, times, err);
    } else if (writer_is_on_disk(writer)) {
        code = complete_from_disk(writer, times, err);
        end_whole(writer);
    } else {
        code = writer->handle.conn != NULL ? complete_through(writer, err)
                                           : complete_streams(writer, err);
        if (code == ALX_OK) {
            set_times(writer, times);
        }
    }
    /* The failure is not sticky if the file can be completed once its worker is back. */
    return code == ALX_OK || writer_is_orphaned(writer) ? code : writer_note_failure(writer, err);
}

enum alx_code writer_read_new(struct writer *writer, void **out_data, size_t *out_bytes,
                              int64_t *out_written_ms, struct alx_error *err)
{
    uint64_t old_bytes = writer->old.length_bytes, length_bytes = writer_length(writer);
    struct stat written;
    void *data;
    enum alx_code code;

    *out_data = NULL;
    if (writer->error.code != ALX_OK || !writer->old_in_ufs || old_bytes == 0 ||
        length_bytes <= old_bytes || length_bytes - old_bytes > LIMIT_APPEND_BYTES) {
        return ALX_OK;
    }
    data = malloc((size_t)(length_bytes - old_bytes));
    if (data == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "appending to %s: out of memory",
                        writer->status->path);
    }
    code = io_read_all(writer->handle.fd, data, (size_t)(length_bytes - old_bytes), old_bytes,
                       "what was appended", err);
    if (code != ALX_OK) {
        free(data);
        return code;
    }
    (void)fstat(writer->handle.fd, &written); /* cannot fail on our own open descriptor */
    *out_written_ms = times_to_ms(times_from_timespec(&written.st_mtim));
    *out_data = data;
    *out_bytes = (size_t)(length_bytes - old_bytes);
    return ALX_OK;
}

void writer_grown(struct writer *writer, const struct writer_times *times)
{
    struct cache_handle_place ignored; /* the worker itself reports the blocks */
    struct deadline deadline;
    struct alx_error err;

    fs_start_deadline(writer->fs, &deadline,
                      conf_ms(writer->fs->conf, CONF_ALLUXIO_USER_STREAMING_WRITER_CLOSE_TIMEOUT));
    if (writer->caching && writer->old_fd >= 0 &&
        cache_handle_commit(&writer->handle, &deadline, writer_length(writer), &writer->old, 0,
                            &ignored, &err) != ALX_OK) {
        LOG_DEBUG("event=not_cached path=%s error=\"%s\"", log_text(writer->status->path),
                  log_text(err.message));
    }
    set_times(writer, times);
}
