/* The write paths:
 *
 * local worker:      CACHE_HANDLE_CREATE, pwrite, CACHE_HANDLE_COMMIT, PosixService/CommitFile
 *   appending:       the same; the worker already has the old version
 *   (CACHE_)THROUGH: CACHE_HANDLE_CREATE, pwrite; a UFS_FILE stream sends and completes the
 *                    file; CACHE_HANDLE_COMMIT if it is also cached
 * no local worker:   PosixService/AddBlock and a stream per block; CompleteFile
 *   (CACHE_)THROUGH: a UFS_FILE stream from the start, plus block streams if it is also cached
 *   random writes:   a staging file on the local disk, which is sent on completion
 *
 * If the UFS gets all the data, a cache failure only stops caching. Otherwise it fails the write. A
 * failed writer stays failed. */
#include "client/write/writer_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "alluxd/posix.pb-c.h"
#include "client/status/file_info.h"
#include "client/write/spill.h"
#include "common/base/assert.h"
#include "common/base/ids.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/limits.h"
#include "common/base/log.h"

#define RESERVE_MIN_BYTES (1u << 20)
#define RESERVE_MAX_BYTES (64u << 20)
#define DISK_BLOCK_BYTES 4096u /* allocation unit */
#define COPY_BYTES (1u << 20)
#define WORKERS_MS 3000 /* for fetching the worker list */

static bool type_caches(Alluxio__Grpc__File__WritePType type)
{
    return type != ALLUXIO__GRPC__FILE__WRITE_PTYPE__THROUGH;
}

bool writer_goes_to_ufs(Alluxio__Grpc__File__WritePType type)
{
    return type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__THROUGH ||
           type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__CACHE_THROUGH;
}

/* --- Opening --- */

enum alx_code writer_open_ufs(struct writer *writer, struct alx_error *err)
{
    Alluxio__Grpc__Block__WriteRequestCommand command =
        ALLUXIO__GRPC__BLOCK__WRITE_REQUEST_COMMAND__INIT;
    Alluxio__Proto__Dataserver__CreateUfsFileOptions ufs =
        ALLUXIO__PROTO__DATASERVER__CREATE_UFS_FILE_OPTIONS__INIT;
    struct worker_query ask = {.block_id = (uint64_t)writer->status->file_id};

    command.has_type = true;
    command.type = ALLUXIO__GRPC__BLOCK__REQUEST_TYPE__UFS_FILE;
    command.has_id = true;
    command.id = writer->status->file_id; /* the end of the stream completes it */
    command.create_ufs_file_options = &ufs;
    ufs.ufs_path = (char *)(uintptr_t)writer->status->ufs_path;
    ufs.owner = (char *)(uintptr_t)writer->status->owner;
    ufs.group = (char *)(uintptr_t)writer->status->group;
    ufs.has_mode = true;
    ufs.mode = (int32_t)writer->status->mode;
    ufs.has_mount_id = true;
    ufs.mount_id = writer->status->mount_id;
    ufs.has_mtime_ms = writer->written_ms != 0;
    ufs.mtime_ms = writer->written_ms;
    return write_stream_open(writer->fs, &ask, &command, &writer->ufs, err);
}

/* Start the deadline of a request during which the worker may wait for free space. */
static void start_space_deadline(struct alx_fs *fs, struct deadline *deadline)
{
    fs_start_deadline(fs, deadline,
                      conf_ms(fs->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION) +
                          conf_ms(fs->conf, CONF_ALLUXIO_WORKER_FREE_SPACE_TIMEOUT));
}

/* Get a staging file from the local worker. ALX_OK without a cache handle means: use streams. */
static enum alx_code open_local(struct writer *writer, const struct alx_create_options *options,
                                struct alx_error *err)
{
    struct alx_fs *fs = writer->fs;
    struct cache_handle_file *file = &writer->create_request;
    struct deadline deadline;
    enum alx_code code;

    *file = (struct cache_handle_file){
        .file_id = (uint64_t)writer->status->file_id,
        .block_size_bytes = writer->status->block_size_bytes,
        .length_bytes = options->expected_bytes <= LIMIT_FILE_BYTES ? options->expected_bytes : 0,
        .flags = (writer_goes_to_ufs(writer->type) ? 0 : CACHE_HANDLE_UNPERSISTED) |
                 (writer_ufs(writer) == WRITER_NEVER ? CACHE_HANDLE_CACHED_ONLY : 0) |
                 (options->recoverable ? CACHE_HANDLE_RECOVERABLE : 0),
        .path = writer->status->path,
        .client_id = writer_client_id(writer->fs),
    };
    if (fs->handles == NULL || !write_stream_prefers_local(fs, writer->status->block_size_bytes) ||
        !cache_handle_client_available(fs->handles)) {
        return ALX_OK;
    }
    start_space_deadline(fs, &deadline);
    code = cache_handle_create(fs->handles, &deadline, file, &writer->handle, err);
    if (code == ALX_OK) {
        workers_answered(fs->workers);
    } else {
        workers_local_failed(fs->workers, &deadline, err);
    }
    return code == ALX_RESOURCE_EXHAUSTED || code == ALX_UNAVAILABLE ||
                   code == ALX_DEADLINE_EXCEEDED
               ? ALX_OK
               : code;
}

enum alx_code writer_open(struct alx_fs *fs, const struct alx_status *status,
                          Alluxio__Grpc__File__WritePType type, struct delegated_create *made,
                          const struct alx_create_options *options, struct writer **out_writer,
                          struct alx_error *err)
{
    struct writer *writer = calloc(1, sizeof(*writer));
    enum alx_code code = ALX_OK;

    if (writer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "writing %s: out of memory", status->path);
    }
    writer->fs = fs;
    writer->status = status;
    writer->type = type;
    writer->made = made;
    writer->caching = type_caches(type);
    writer->may_move = true;
    writer->handle.fd = -1;
    code = open_local(writer, options, err);
    if (code == ALX_OK && writer->handle.conn == NULL && options->random_access) {
        writer_open_on_disk(writer);
    }
    if (code == ALX_OK && writer_goes_to_ufs(type) && writer_fd(writer) < 0) {
        code = writer_open_ufs(writer, err);
    }
    if (code == ALX_OK && made != NULL && writer->handle.conn == NULL) {
        bool before; /* irrelevant here */

        code = delegated_create_publish(made, NULL, &before, err); /* AddBlock needs the file */
    }
    if (code != ALX_OK) {
        writer_free(writer);
        return code;
    }
    *out_writer = writer;
    return ALX_OK;
}

static void drop_cache(struct writer *writer)
{
    cache_handle_close(&writer->handle); /* not committed, so the worker discards the file */
    for (size_t i = 0; i < writer->block_count; i++) {
        write_stream_close(writer->blocks[i]);
    }
    free(writer->blocks);
    writer->blocks = NULL;
    writer->block_count = 0;
    writer->caching = false;
}

void writer_free(struct writer *writer)
{
    if (writer != NULL) {
        writer_forget_base(writer);
        drop_cache(writer);
        write_stream_close(writer->whole);
        write_stream_close(writer->ufs);
        free(writer);
    }
}

/* --- The staging file --- */

/* Reserve space for @bytes more. @may_move: see cache_handle_reserve(). */
static enum alx_code reserve(struct writer *writer, uint64_t bytes, bool may_move,
                             struct alx_error *err)
{
    struct deadline deadline;
    uint64_t more_bytes, step_bytes;
    enum alx_code code;

    if (writer_is_on_disk(writer)) {
        return writer_check_disk(writer, bytes, err);
    }
    writer->taken_bytes += bytes;
    if (writer->taken_bytes > writer->reserved_bytes) { /* measure: overwrites need no space */
        writer->taken_bytes = writer_measure_taken(writer) + bytes;
    }
    if (writer->taken_bytes <= writer->reserved_bytes) {
        return ALX_OK;
    }
    more_bytes = writer->taken_bytes - writer->reserved_bytes;
    step_bytes = writer->taken_bytes;
    /* Reserve in proportion to the data written: few requests for a large file, and little unused
     * space for many small ones. */
    if (step_bytes < RESERVE_MIN_BYTES) {
        step_bytes = RESERVE_MIN_BYTES;
    }
    if (step_bytes > RESERVE_MAX_BYTES) {
        step_bytes = RESERVE_MAX_BYTES;
    }
    if (writer->create_request.length_bytes > writer->reserved_bytes &&
        step_bytes > writer->create_request.length_bytes - writer->reserved_bytes) {
        step_bytes =
            writer->create_request.length_bytes - writer->reserved_bytes + DISK_BLOCK_BYTES;
    }
    if (more_bytes < step_bytes) {
        more_bytes = step_bytes;
    }
    start_space_deadline(writer->fs, &deadline);
    code = cache_handle_reserve(&writer->handle, &deadline, more_bytes, may_move, err);
    if (code == ALX_UNAVAILABLE && !cache_handle_holds(&writer->handle)) {
        /* The staging file accepts data while the worker is down. On completion that worker or
         * another one gets it. */
        return writer_reclaim_handle(writer, false, err) == ALX_OK
                   ? reserve(writer, 0, may_move, err)
                   : ALX_OK;
    }
    if (code == ALX_OK) {
        writer->reserved_bytes += more_bytes;
    }
    return code;
}

/* Copy the first @bytes of the old version into the staging file, and drop the rest. */
static enum alx_code copy_old_version(struct writer *writer, uint64_t bytes, struct alx_error *err)
{
    struct stat status;
    uint64_t space_bytes = bytes;
    enum alx_code code;

    if (writer->old_fd < 0) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s: its old version is not cached here",
                        writer->status->path);
    }
    if (fstat(writer->old_fd, &status) == 0 && (uint64_t)status.st_blocks * 512 < space_bytes) {
        space_bytes = (uint64_t)status.st_blocks * 512; /* the file is sparse */
    }
    code = reserve(writer, space_bytes, writer->may_move, err);
    if (code == ALX_OK && !io_copy_data(writer->old_fd, writer->handle.fd, 0, bytes)) {
        code = alx_from_errno(err, errno, "copying the cache file of %s", writer->status->path);
    }
    if (code == ALX_OK) {
        writer->old.length_bytes = 0;
    }
    return code;
}

static enum alx_code write_staging(struct writer *writer, const uint8_t *data, size_t length_bytes,
                                   uint64_t offset_bytes, struct alx_error *err)
{
    uint64_t first = offset_bytes / DISK_BLOCK_BYTES;
    uint64_t end = (offset_bytes + length_bytes + DISK_BLOCK_BYTES - 1) / DISK_BLOCK_BYTES;
    enum alx_code code = writer_check_length(writer, offset_bytes + length_bytes, err);

    if (code == ALX_OK && writer->base != NULL) {
        code = writer_begin_pages(writer, length_bytes, offset_bytes, err);
    } else if (code == ALX_OK && offset_bytes < writer->old.length_bytes) {
        code = copy_old_version(writer, writer->old.length_bytes, err);
    }
    if (code == ALX_OK) {
        code = reserve(writer, (end - first) * DISK_BLOCK_BYTES, writer->may_move, err);
    }
    if (code == ALX_OK && !io_write(writer->handle.fd, data, length_bytes, offset_bytes)) {
        code = alx_from_errno(err, errno, "cache file of %s", writer->status->path);
    }
    return code;
}

static uint64_t staging_length(const struct writer *writer)
{
    struct stat status;

    return fstat(writer->handle.fd, &status) == 0 ? (uint64_t)status.st_size : 0;
}

/* Return the descriptor that holds the data at @offset_bytes, or -1 for writer->old_file. Lowers
 * *end_bytes to where that source ends. */
static int fd_at(const struct writer *writer, uint64_t offset_bytes, uint64_t *end_bytes)
{
    if (offset_bytes >= writer->old.length_bytes) {
        return writer->handle.fd;
    }
    if (*end_bytes > writer->old.length_bytes) {
        *end_bytes = writer->old.length_bytes;
    }
    return writer->old_fd;
}

/* Read up to @end_bytes from the @fd that fd_at() returned. */
static enum alx_code read_at(const struct writer *writer, int fd, void *data, uint64_t offset_bytes,
                             uint64_t end_bytes, size_t *out_bytes, struct alx_error *err)
{
    ssize_t got;

    if (fd < 0) {
        return writer->old_file->pread(writer->old_file, data, (size_t)(end_bytes - offset_bytes),
                                       offset_bytes, out_bytes, err);
    }
    got = io_read(fd, data, (size_t)(end_bytes - offset_bytes), offset_bytes);
    *out_bytes = got < 0 ? 0 : (size_t)got;
    return got < 0 ? alx_from_errno(err, errno, "cache file of %s", writer->status->path) : ALX_OK;
}

enum alx_code writer_send_staging(const struct writer *writer, uint64_t length_bytes,
                                  struct write_stream *to, struct alx_error *err)
{
    void *buffer;
    enum alx_code code = ALX_OK;

    if (writer_is_on_disk(writer)) {
        return writer_send_pages(writer, length_bytes, true, to, err);
    }
    buffer = io_memory_new(COPY_BYTES);
    if (buffer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "writing through: out of memory");
    }
    for (uint64_t at = 0; at < length_bytes && code == ALX_OK;) {
        uint64_t end = length_bytes;
        int fd = fd_at(writer, at, &end);
        uint64_t data = fd < 0 ? at : io_skip_hole(fd, at, end);
        size_t want = end - data < COPY_BYTES ? (size_t)(end - data) : COPY_BYTES;
        size_t got = 0;

        if (data > at) {
            code = write_stream_skip(to, data - at, err);
        }
        if (code == ALX_OK && want > 0) {
            code = read_at(writer, fd, buffer, data, data + want, &got, err);
        }
        if (code == ALX_OK && got < want) {
            code = alx_fail(err, ALX_DATA_LOSS, "%s ends at %" PRIu64 ", not at %" PRIu64,
                            writer->status->path, data + got, end);
        }
        if (code == ALX_OK && want > 0) {
            code = write_stream_send(to, buffer, want, err);
        }
        at = data + want;
    }
    free(buffer);
    return code;
}

/* --- Blocks by stream --- */

static enum alx_code next_block_id(struct writer *writer, int64_t *out_id, struct alx_error *err)
{
    Alluxd__Posix__AddBlockPRequest request = ALLUXD__POSIX__ADD_BLOCK_PREQUEST__INIT;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(writer->fs);
    struct arena *arena = NULL;
    const Alluxio__Grpc__File__GetNewBlockIdForFilePResponse *reply = NULL;
    enum alx_code code;

    request.has_file_id = true;
    request.file_id = writer->status->file_id;
    request.operation_id = &operation;
    code = fs_call(writer->fs, POSIX_SERVICE "AddBlock", &request.base,
                   &alluxio__grpc__file__get_new_block_id_for_file_presponse__descriptor, &arena,
                   &reply, err);
    if (code == ALX_OK) {
        *out_id = reply->id;
    }
    arena_free(arena);
    return code;
}

/* Return the capacity that a worker needs. A file that cannot fall back to the UFS also tries
 * workers smaller than a block, because it may be short. */
static uint64_t capacity_needed(struct writer *writer)
{
    uint64_t block_bytes = writer->status->block_size_bytes;
    struct deadline deadline;

    if (writer_ufs(writer) != WRITER_NEVER) {
        return block_bytes;
    }
    fs_start_deadline(writer->fs, &deadline, WORKERS_MS);
    return workers_count_as_large(writer->fs->workers, &deadline, block_bytes) > 0 ? block_bytes
                                                                                   : 1;
}

static enum alx_code open_block(struct writer *writer, struct alx_error *err)
{
    const struct conf *conf = writer->fs->conf;
    Alluxio__Grpc__Block__WriteRequestCommand command =
        ALLUXIO__GRPC__BLOCK__WRITE_REQUEST_COMMAND__INIT;
    const char *medium = conf_string(conf, CONF_ALLUXIO_USER_FILE_TARGET_MEDIA);
    int64_t reserve_bytes = conf_bytes(conf, CONF_ALLUXIO_USER_FILE_RESERVED_BYTES);
    int64_t block_bytes = (int64_t)writer->status->block_size_bytes;
    struct worker_query ask = {0};
    struct write_stream **grown;
    enum alx_code code = next_block_id(writer, &command.id, err);

    if (code != ALX_OK) {
        return code;
    }
    ask.block_id = (uint64_t)command.id;
    ask.need_bytes = capacity_needed(writer);
    grown = realloc(writer->blocks, (writer->block_count + 1) * sizeof(struct write_stream *));
    if (grown == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "writing %s: out of memory",
                        writer->status->path);
    }
    writer->blocks = grown;
    command.has_type = true;
    command.type = ALLUXIO__GRPC__BLOCK__REQUEST_TYPE__ALLUXIO_BLOCK;
    command.has_id = true;
    command.has_tier = true;
    command.tier = (int32_t)path_defaults_number(writer->fs->path_defaults, writer->status->path,
                                                 CONF_ALLUXIO_USER_FILE_WRITE_TIER_DEFAULT);
    command.medium_type = (char *)(uintptr_t)(medium == NULL ? "" : medium);
    command.has_pin_on_create = true;
    command.pin_on_create = writer->type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH;
    command.has_space_to_reserve = true;
    command.space_to_reserve = reserve_bytes < block_bytes ? reserve_bytes : block_bytes;
    code = write_stream_open(writer->fs, &ask, &command, &writer->blocks[writer->block_count], err);
    if (code == ALX_OK) {
        writer->block_count++;
    }
    return code;
}

static enum alx_code write_blocks(struct writer *writer, const uint8_t *data, size_t length_bytes,
                                  struct alx_error *err)
{
    uint64_t block_size = writer->status->block_size_bytes;

    while (length_bytes > 0) {
        struct write_stream *block =
            writer->block_count == 0 ? NULL : writer->blocks[writer->block_count - 1];
        size_t bytes;
        enum alx_code code;

        if (block == NULL || write_stream_sent(block) == block_size) {
            code = open_block(writer, err);
            if (code != ALX_OK) {
                return code;
            }
            block = writer->blocks[writer->block_count - 1];
        }
        ALX_ASSERT(write_stream_sent(block) <= block_size);
        bytes = block_size - write_stream_sent(block) < length_bytes
                    ? (size_t)(block_size - write_stream_sent(block))
                    : length_bytes;
        code = write_stream_send(block, data, bytes, err);
        if (code != ALX_OK) {
            return code;
        }
        data += bytes;
        length_bytes -= bytes;
    }
    return ALX_OK;
}

/* --- Switching from the staging file to streams --- */

/* Send @old as blocks. Holes are sent as zeros, since block streams cannot skip. */
static enum alx_code send_to_blocks(const struct writer *old, uint64_t length_bytes,
                                    struct writer *to, struct alx_error *err)
{
    void *buffer = io_memory_new(COPY_BYTES);
    enum alx_code code =
        buffer == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "sending a file: out of memory")
                       : ALX_OK;

    for (uint64_t at = 0; at < length_bytes && code == ALX_OK; at += COPY_BYTES) {
        size_t bytes = length_bytes - at < COPY_BYTES ? (size_t)(length_bytes - at) : COPY_BYTES;

        code = writer_read_pages(old, buffer, bytes, at, &bytes, err);
        if (code == ALX_OK) {
            code = write_blocks(to, buffer, bytes, err);
        }
    }
    free(buffer);
    return code;
}

/* Create a streaming writer from the template @as, and send it the first as->length_bytes of @old,
 * padded with zeros. */
static enum alx_code switch_to_streams(const struct writer *old, const struct writer *as,
                                       struct writer **out_writer, struct alx_error *err)
{
    uint64_t old_bytes = writer_length(old);
    bool grows = writer_fd(old) >= 0 && as->length_bytes > old_bytes;
    struct writer *writer = calloc(1, sizeof(*writer));
    enum alx_code code = ALX_OK;

    if (writer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "writing %s: out of memory", as->status->path);
    }
    *writer = *as;
    writer->fs = old->fs;
    writer->handle.fd = -1;
    if (grows && ftruncate(old->handle.fd, (off_t)as->length_bytes) != 0) {
        code = alx_from_errno(err, errno, "staging file of %s", as->status->path);
    }
    if (code == ALX_OK && writer_goes_to_ufs(writer->type)) {
        code = writer_open_ufs(writer, err);
    }
    if (code == ALX_OK && writer->caching &&
        send_to_blocks(old, writer->length_bytes, writer, err) != ALX_OK) {
        code = writer_cache_failed(writer, err);
    }
    if (code == ALX_OK && writer->ufs != NULL) {
        code = writer_send_staging(old, writer->length_bytes, writer->ufs, err);
    }
    if (code != ALX_OK) {
        writer_free(writer);
        if (grows) { /* undo the extension */
            (void)!ftruncate(old->handle.fd, (off_t)old_bytes);
        }
        return code;
    }
    *out_writer = writer;
    return ALX_OK;
}

enum alx_code writer_switch_to_ufs(const struct writer *old, const struct alx_status *status,
                                   uint64_t keep_bytes, struct writer **out_writer,
                                   struct alx_error *err)
{
    const struct writer as = {.status = status,
                              .type = ALLUXIO__GRPC__FILE__WRITE_PTYPE__THROUGH,
                              .length_bytes = keep_bytes};

    return switch_to_streams(old, &as, out_writer, err);
}

enum alx_code writer_switch_to_remote(struct writer *old, uint64_t keep_bytes,
                                      struct writer **out_writer, struct alx_error *err)
{
    uint64_t old_bytes = writer_length(old);
    enum alx_code code = old->error.code;
    const struct writer as = {.status = old->status,
                              .type = old->type,
                              .made = old->made,
                              .caching = old->caching,
                              .written_ms = old->written_ms,
                              .length_bytes = keep_bytes};

    if (code != ALX_OK) {
        *err = old->error;
        return code;
    }
    if (keep_bytes > old_bytes && keep_bytes - old_bytes > spill_copy_max(old->fs)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                        "%s: no space on the local disk, and the hole is too large to send",
                        old->status->path);
    }
    if (code != ALX_OK) {
        return code;
    }
    code = switch_to_streams(old, &as, out_writer, err);
    /* The blocks allocated by this attempt remain the first of the file, so no retry can send
     * blocks. */
    if (code != ALX_OK && code != ALX_NOT_FOUND) {
        if (writer_goes_to_ufs(old->type)) {
            old->caching = false;
        } else {
            (void)writer_note_failure(old, err);
        }
    }
    return code;
}

/* --- Writing --- */

enum alx_code writer_note_failure(struct writer *writer, const struct alx_error *err)
{
    writer->error = *err;
    if (error_is_interrupt(err)) { /* or a caller that retries on EINTR would loop forever */
        (void)alx_fail_posix(&writer->error, ALX_ABORTED, EIO, "%s: a write was interrupted",
                             writer->status->path);
    }
    return err->code;
}

enum alx_code writer_cache_failed(struct writer *writer, struct alx_error *err)
{
    if (writer->ufs == NULL || error_is_interrupt(err)) {
        return writer_note_failure(writer, err);
    }
    LOG_WARN("event=cache_write_dropped path=%s error=\"%s\" action=ufs_only",
             log_text(writer->status->path), log_text(err->message));
    drop_cache(writer);
    return ALX_OK;
}

enum alx_code writer_write(struct writer *writer, const void *data, size_t length_bytes,
                           struct alx_error *err)
{
    enum alx_code code = writer->error.code;

    if (code != ALX_OK) {
        *err = writer->error;
        return code;
    }
    if (writer_length(writer) + length_bytes > LIMIT_FILE_BYTES) {
        return alx_fail_posix(err, ALX_OUT_OF_RANGE, EFBIG, "%s would be larger than %llu bytes",
                              writer->status->path, (unsigned long long)LIMIT_FILE_BYTES);
    }
    if (writer_fd(writer) >= 0) {
        code = write_staging(writer, data, length_bytes, staging_length(writer), err);
        return code != ALX_OK ? writer_note_failure(writer, err) : ALX_OK;
    }
    if (writer->caching) {
        code = write_blocks(writer, data, length_bytes, err);
        if (code != ALX_OK && writer_cache_failed(writer, err) != ALX_OK) {
            return code;
        }
        code = ALX_OK;
    }
    if (writer->ufs != NULL) {
        code = write_stream_send(writer->ufs, data, length_bytes, err);
        if (code != ALX_OK) {
            return writer_note_failure(writer, err);
        }
    }
    writer->length_bytes += length_bytes;
    return ALX_OK;
}

enum alx_code writer_pwrite(struct writer *writer, const void *data, size_t length_bytes,
                            uint64_t offset_bytes, struct alx_error *err)
{
    enum alx_code code;

    if (writer->error.code != ALX_OK) {
        *err = writer->error;
        return err->code;
    }
    if (writer_fd(writer) < 0) {
        if (offset_bytes == writer->length_bytes) {
            return writer_write(writer, data, length_bytes, err);
        }
        return alx_fail_posix(err, ALX_UNIMPLEMENTED, EOPNOTSUPP,
                              "%s is written in order, at %llu, not at %llu", writer->status->path,
                              (unsigned long long)writer->length_bytes,
                              (unsigned long long)offset_bytes);
    }
    if (offset_bytes > LIMIT_CACHED_FILE_BYTES ||
        length_bytes > LIMIT_CACHED_FILE_BYTES - offset_bytes) {
        return alx_fail_posix(err, ALX_OUT_OF_RANGE, EFBIG, "%s would be larger than %llu bytes",
                              writer->status->path, (unsigned long long)LIMIT_CACHED_FILE_BYTES);
    }
    code = write_staging(writer, data, length_bytes, offset_bytes, err);
    /* Running out of space keeps the data written so far. The exception is ASYNC_THROUGH: the file
     * may be recreated as write-through next, and only that writer can continue. */
    if (code == ALX_RESOURCE_EXHAUSTED &&
        (writer_ufs(writer) != WRITER_LATER || writer_is_on_disk(writer))) {
        return code;
    }
    return code != ALX_OK ? writer_note_failure(writer, err) : ALX_OK;
}

int writer_fd(const struct writer *writer)
{
    return writer->handle.fd;
}

bool writer_is_on_disk(const struct writer *writer)
{
    return writer->handle.fd >= 0 && writer->handle.conn == NULL;
}

enum writer_ufs writer_ufs(const struct writer *writer)
{
    return writer_goes_to_ufs(writer->type)                                  ? WRITER_THROUGH
           : writer->type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH ? WRITER_LATER
                                                                             : WRITER_NEVER;
}

uint64_t writer_length(const struct writer *writer)
{
    return writer_fd(writer) >= 0 ? staging_length(writer) : writer->length_bytes;
}

enum alx_code writer_account(struct writer *writer, struct alx_error *err)
{
    enum alx_code code;

    if (writer_fd(writer) < 0) {
        return ALX_OK;
    }
    if (writer->handle.conn != NULL && !cache_handle_alive(&writer->handle)) {
        (void)!writer_reclaim_handle(writer, false, err); /* retried on the next call */
    }
    writer->taken_bytes = writer_measure_taken(writer);
    code = reserve(writer, 0, false, err);
    return code == ALX_RESOURCE_EXHAUSTED && writer_ufs(writer) != WRITER_NEVER ? ALX_OK : code;
}

enum alx_code writer_pread(const struct writer *writer, void *data, size_t length_bytes,
                           uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    enum alx_code code = ALX_OK;
    size_t done = 0, got = 1;

    if (writer_fd(writer) < 0) {
        return alx_fail_posix(err, ALX_UNIMPLEMENTED, EOPNOTSUPP,
                              "%s is written to a remote worker: it can be read when closed",
                              writer->status->path);
    }
    if (writer->base != NULL) {
        return writer_read_pages(writer, data, length_bytes, offset_bytes, out_bytes, err);
    }
    while (code == ALX_OK && got > 0 && done < length_bytes) {
        uint64_t end = offset_bytes + length_bytes;
        int fd = fd_at(writer, offset_bytes + done, &end);

        code = read_at(writer, fd, (char *)data + done, offset_bytes + done, end, &got, err);
        done += got;
    }
    if (code == ALX_OK) {
        *out_bytes = done;
    }
    return code;
}

enum alx_code writer_set_length(struct writer *writer, uint64_t length_bytes, struct alx_error *err)
{
    enum alx_code code = writer_check_length(writer, length_bytes, err);

    if (code == ALX_OK && length_bytes < writer->old.length_bytes) {
        if (writer->base == NULL) {
            code = copy_old_version(writer, length_bytes, err);
        } else {
            writer->old.length_bytes = length_bytes;
        }
    }
    if (code == ALX_OK && ftruncate(writer->handle.fd, (off_t)length_bytes) != 0) {
        code = alx_from_errno(err, errno, "cache file of %s", writer->status->path);
    }
    return code;
}

bool writer_continue(struct writer *writer, struct version_reader *old_file)
{
    const struct alx_status *old = old_file->status;
    int old_fd = old_file->fd;
    bool in_ufs = old->persisted && writer_goes_to_ufs(writer->type);

    if (writer->handle.conn == NULL || old->length_bytes == 0 || (old_fd < 0 && !in_ufs) ||
        old->block_size_bytes != writer->status->block_size_bytes || staging_length(writer) > 0 ||
        ftruncate(writer->handle.fd, (off_t)old->length_bytes) != 0) {
        return false;
    }
    writer->old_fd = old_fd;
    writer->old_file = old_file;
    writer->old_in_ufs = in_ufs;
    writer->old = (struct cache_handle_file){
        .file_id = (uint64_t)old->file_id,
        .length_bytes = old->length_bytes,
    };
    return true;
}

void writer_forget_old(struct writer *writer)
{
    writer->old = (struct cache_handle_file){0};
    writer->error.code = ALX_OK;
}

void writer_fail(struct writer *writer, const struct alx_error *err)
{
    (void)writer_note_failure(writer, err);
}

void writer_share_fd(struct writer *writer)
{
    writer->may_move = false;
}

void writer_sync_at_end(struct writer *writer)
{
    writer->syncs = true;
}

void writer_place_at_end(struct writer *writer, struct writer_placing *placing)
{
    writer->placing = placing;
}

uint64_t writer_continued_bytes(const struct writer *writer)
{
    return writer->old.length_bytes;
}

enum alx_code writer_copy_base(struct writer *writer, struct alx_error *err)
{
    if (writer->base != NULL) {
        return writer_copy_base_pages(writer, err);
    }
    return writer->old.length_bytes == 0 ? ALX_OK
                                         : copy_old_version(writer, writer->old.length_bytes, err);
}
