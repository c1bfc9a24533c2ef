/* WriteBlock. The messages are processed (inbox.h) in the write pool, or for a UFS file in its
 * mount's pool.
 *
 * See ufs_file.h for how UFS files are written. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "alluxio/block_worker.pb-c.h"
#include "common/base/assert.h"
#include "common/base/ids.h"
#include "common/base/io_memory.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/path.h"
#include "common/base/times.h"
#include "worker/parts.h"
#include "worker/rpc/inbox.h"
#include "worker/rpc/services.h"
#include "worker/rpc/whole_file.h"
#include "worker/tasks/ufs_file.h"

#define COPY_BYTES (1u << 20)

enum write_target { TARGET_NONE, TARGET_BLOCK, TARGET_UFS_FILE, TARGET_UFS_BLOCK, TARGET_FILE };

/* In the call's arena, which lives until the call has ended. */
struct write_stream {
    struct worker *worker;
    struct rpc_call *call;
    struct inbox inbox;
    bool begun, may_fall_back;
    int64_t fall_back_mount_id;
    enum write_target target;
    uint64_t block_id;
    uint64_t written_bytes; /* for a whole file, the next write offset */
    struct whole_file *file;
    struct block_writer *block;
    struct ufs_file ufs; /* also used for a UFS block */
    char owner[UFS_USER_BYTES], group[UFS_USER_BYTES];
};

/* --- Targets --- */

static enum alx_code open_block(struct write_stream *stream,
                                const Alluxio__Grpc__Block__WriteRequestCommand *command,
                                const struct file_facts *facts, struct alx_error *err)
{
    struct worker *worker = stream->worker;
    struct block_writer_options options = {
        .facts = *facts,
        .sequence = id_sequence(stream->block_id),
        .reserve_bytes = command->space_to_reserve > 0 ? (uint64_t)command->space_to_reserve : 0,
        .reserve_after_bytes = command->reserve_after,
        .timeout_ms = worker_space_wait_ms(worker),
        .medium = command->medium_type,
        .sync = command->pin_on_create, /* it is persisted later */
    };
    enum alx_code code = block_writer_open(worker->store, &options, &stream->block, err);

    if (code == ALX_ALREADY_EXISTS) {
        err->code = code = ALX_INTERNAL; /* as in Alluxio */
    }
    if (code == ALX_OK) {
        stream->target = TARGET_BLOCK;
    }
    return code;
}

static enum alx_code open_whole_file(struct write_stream *stream,
                                     const Alluxio__Grpc__Block__WriteRequestCommand *command,
                                     struct alx_error *err)
{
    struct file_facts facts;
    enum alx_code code =
        worker_write_facts(stream->worker, stream->call,
                           id_block(id_container((uint64_t)command->id), 0), &facts, err);

    stream->target = TARGET_FILE;
    return code == ALX_OK
               ? whole_file_open(stream->worker, &facts, command->file, &stream->file, err)
               : code;
}

/* Commit the file and reply with its location, which the client reports to the master. */
static enum alx_code commit_whole_file(struct write_stream *stream, struct alx_error *err)
{
    Alluxio__Grpc__Block__WriteResponse reply = ALLUXIO__GRPC__BLOCK__WRITE_RESPONSE__INIT;
    const struct tier_dir *dir;
    enum alx_code code = whole_file_commit(stream->file, &dir, err);

    if (code == ALX_OK) {
        reply.has_worker_id = true;
        reply.worker_id = master_client_worker_id(stream->worker->master);
        reply.tier_alias = (char *)(uintptr_t)dir->alias;
        reply.medium_type = (char *)(uintptr_t)dir->medium;
        rpc_call_send(stream->call, &reply.base);
    }
    return code;
}

static enum alx_code open_ufs_path(struct write_stream *stream, int64_t mount_id,
                                   const char *ufs_path, struct alx_error *err)
{
    char path[PATH_BUFFER_BYTES];
    enum alx_code code;

    if (ufs_path != NULL) {
        return ufs_file_locate(&stream->ufs, mount_id, ufs_path, err);
    }
    fetch_ufs_block_path(stream->block_id, path);
    code = mount_get(stream->worker->mounts, mount_id, &stream->ufs.mount, err);
    return code == ALX_OK ? ufs_file_set_path(&stream->ufs, path, err) : code;
}

static void copy_user(char *out, const char *name, const char **place)
{
    *place = NULL;
    if (name != NULL && name[0] != '\0' && strlen(name) < UFS_USER_BYTES) {
        memcpy(out, name, strlen(name) + 1);
        *place = out;
    }
}

/* Apply the file id and current UFS path from the master. */
static enum alx_code apply_file_info(struct write_stream *stream, const struct file_info *info,
                                     struct alx_error *err)
{
    if (info->completed) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "%s is complete: it cannot be written",
                        stream->ufs.path);
    }
    stream->ufs.file_id = info->file_id;
    if (info->ufs_path[0] == '\0') { /* too long to report: use the client's path */
        return ALX_OK;
    }
    return open_ufs_path(stream, info->mount_id, info->ufs_path, err);
}

static enum alx_code open_ufs_file(struct write_stream *stream,
                                   const Alluxio__Grpc__Block__WriteRequestCommand *command,
                                   struct alx_error *err)
{
    const Alluxio__Proto__Dataserver__CreateUfsFileOptions *options =
        command->create_ufs_file_options;
    struct file_info info;
    enum alx_code code;

    if (options == NULL || options->ufs_path == NULL) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "WriteBlock: a UFS file without its path");
    }
    copy_user(stream->owner, options->owner, &stream->ufs.attributes.owner);
    copy_user(stream->group, options->group, &stream->ufs.attributes.group);
    stream->ufs.attributes.mode = options->has_mode ? (options->mode & 07777) : -1;
    stream->ufs.attributes.mtime_ns =
        options->has_mtime_ms ? times_from_ms(options->mtime_ms, 0) : UFS_TIME_UNCHANGED;
    stream->target = TARGET_UFS_FILE;
    code = open_ufs_path(stream, options->mount_id, options->ufs_path, err);
    if (command->has_id && command->id > 0) {
        stream->ufs.file_id = (uint64_t)command->id;
        stream->ufs.completes = true;
        return code;
    }
    if (code == ALX_OK) {
        code = master_client_file_at(stream->worker->master, options->mount_id, stream->ufs.path,
                                     rpc_call_user(stream->call), &info, err);
    }
    return code == ALX_OK ? apply_file_info(stream, &info, err) : code;
}

/* Copy the part of the block that was cached before space ran out to the UFS. */
static enum alx_code copy_block(struct write_stream *stream, struct alx_error *err)
{
    uint8_t *buffer = io_memory_new(COPY_BYTES);
    enum alx_code code = ALX_OK;

    if (buffer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "WriteBlock: out of memory");
    }
    for (uint64_t at = 0; code == ALX_OK && at < stream->written_bytes; at += COPY_BYTES) {
        uint64_t left = stream->written_bytes - at;
        size_t bytes = left < COPY_BYTES ? (size_t)left : COPY_BYTES;

        code = block_writer_read(stream->block, at, buffer, bytes, err);
        if (code == ALX_OK) {
            code = ufs_write(stream->ufs.writer, buffer, bytes, err);
        }
    }
    free(buffer);
    block_writer_abort(stream->block);
    stream->block = NULL;
    return code;
}

/* Create the UFS file lazily, on the first byte or at the end. */
static enum alx_code ensure_ufs_writer(struct write_stream *stream, struct alx_error *err)
{
    struct ufs *ufs;
    enum alx_code code;

    if (stream->ufs.writer != NULL) {
        return ALX_OK;
    }
    if (stream->target == TARGET_UFS_FILE) {
        return ufs_file_create(&stream->ufs, err);
    }
    code = mount_open_ufs(stream->ufs.mount, &ufs, err);
    if (code == ALX_OK) {
        code = ufs_create(ufs, stream->ufs.path, &stream->ufs.attributes, &stream->ufs.writer, err);
    }
    return code == ALX_OK && stream->block != NULL ? copy_block(stream, err) : code;
}

/* Switch to a UFS block file because the cache has no space. Data written so far is copied. */
static enum alx_code fall_back(struct write_stream *stream, int64_t mount_id, struct alx_error *err)
{
    stream->ufs.attributes = (struct ufs_attributes){.mode = -1, .mtime_ns = UFS_TIME_UNCHANGED};
    stream->target = TARGET_UFS_BLOCK;
    return open_ufs_path(stream, mount_id, NULL, err);
}

/* --- One message --- */

static enum alx_code begin_write(struct write_stream *stream,
                                 const Alluxio__Grpc__Block__WriteRequestCommand *command,
                                 struct alx_error *err)
{
    struct file_facts facts;
    enum alx_code code;

    stream->begun = true;
    if (command->type == ALLUXIO__GRPC__BLOCK__REQUEST_TYPE__UFS_FILE) {
        return open_ufs_file(stream, command, err);
    }
    if (command->file != NULL && command->has_id && command->id > 0 &&
        id_is_file((uint64_t)command->id)) {
        return open_whole_file(stream, command, err);
    }
    if (!command->has_id || command->id < 0 || id_is_file((uint64_t)command->id)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "WriteBlock: %" PRId64 " is no block id",
                        command->id);
    }
    stream->block_id = (uint64_t)command->id;
    code = worker_write_facts(stream->worker, stream->call, stream->block_id, &facts, err);
    if (code != ALX_OK) {
        return code;
    }
    if (command->type == ALLUXIO__GRPC__BLOCK__REQUEST_TYPE__UFS_FALLBACK_BLOCK) {
        const Alluxio__Proto__Dataserver__CreateUfsBlockOptions *options =
            command->create_ufs_block_options;

        if (options == NULL) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "WriteBlock: a fallback without its mount");
        }
        if (options->has_fallback && options->fallback) {
            return fall_back(stream, options->mount_id, err);
        }
        stream->may_fall_back = true;
        stream->fall_back_mount_id = options->mount_id;
    }
    code = open_block(stream, command, &facts, err);
    if (code == ALX_RESOURCE_EXHAUSTED && stream->may_fall_back) {
        alx_error_clear(err);
        code = fall_back(stream, stream->fall_back_mount_id, err);
    }
    return code;
}

/* Write zeros up to @offset_bytes. Our own client does not send holes. */
static enum alx_code skip_to(struct write_stream *stream, uint64_t offset_bytes,
                             struct alx_error *err)
{
    enum alx_code code = ensure_ufs_writer(stream, err);

    if (code == ALX_OK) {
        code = ufs_write(stream->ufs.writer, NULL, (size_t)(offset_bytes - stream->written_bytes),
                         err);
    }
    if (code == ALX_OK) {
        stream->written_bytes = offset_bytes;
    }
    return code;
}

static enum alx_code handle_command(struct write_stream *stream,
                                    const Alluxio__Grpc__Block__WriteRequestCommand *command,
                                    struct alx_error *err)
{
    Alluxio__Grpc__Block__WriteResponse reply = ALLUXIO__GRPC__BLOCK__WRITE_RESPONSE__INIT;

    if (!stream->begun) {
        return begin_write(stream, command, err);
    }
    if (stream->target == TARGET_FILE) {
        stream->written_bytes =
            command->has_offset ? (uint64_t)command->offset : stream->written_bytes;
        return command->flush ? commit_whole_file(stream, err) : ALX_OK;
    }
    if (stream->target == TARGET_UFS_FILE && command->has_offset &&
        (uint64_t)command->offset > stream->written_bytes &&
        (uint64_t)command->offset <= LIMIT_FILE_BYTES) {
        return skip_to(stream, (uint64_t)command->offset, err);
    }
    if (command->has_offset && (uint64_t)command->offset != stream->written_bytes) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "Offsets do not match [received: %" PRId64 ", expected: %" PRIu64 "].",
                        command->offset, stream->written_bytes);
    }
    if (command->has_flush && command->flush) {
        /* Nothing to flush: blocks need none, and UFS data is invisible until its commit makes it
         * durable. */
        reply.has_offset = true;
        reply.offset = (int64_t)stream->written_bytes;
        rpc_call_send(stream->call, &reply.base);
    }
    return ALX_OK;
}

static enum alx_code handle_chunk(struct write_stream *stream, ProtobufCBinaryData data,
                                  struct alx_error *err)
{
    struct worker_metrics *metrics = &stream->worker->metrics;
    enum alx_code code;

    if (!stream->begun) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "WriteBlock: data before the command");
    }
    if (data.len == 0) {
        return alx_fail(err, ALX_INTERNAL, "WriteBlock: a chunk without data");
    }
    if (stream->target == TARGET_BLOCK) {
        code = block_writer_append(stream->block, data.data, data.len, err);
        if (code == ALX_RESOURCE_EXHAUSTED && stream->may_fall_back) {
            alx_error_clear(err);
            /* The whole chunk is written again, including any part already written. */
            stream->inbox.again = true; /* in the mount's pool */
            return fall_back(stream, stream->fall_back_mount_id, err);
        }
        stream->written_bytes += code == ALX_OK ? data.len : 0;
        metric_add(worker_call_is_local(stream->call) ? metrics->bytes_written_domain
                                                      : metrics->bytes_written_remote,
                   (int64_t)data.len);
        return code;
    }
    if (stream->target == TARGET_FILE) {
        code = whole_file_write(stream->file, data.data, data.len, stream->written_bytes, err);
        stream->written_bytes += data.len;
        metric_add(metrics->bytes_written_remote, (int64_t)data.len);
        return code;
    }
    code = ensure_ufs_writer(stream, err);
    if (code == ALX_OK) {
        code = ufs_write(stream->ufs.writer, data.data, data.len, err);
    }
    if (code == ALX_OK) {
        stream->written_bytes += data.len;
        metric_add(metrics->bytes_written_ufs, (int64_t)data.len);
        mount_count_written(stream->ufs.mount, data.len);
    }
    return code;
}

static enum alx_code handle_message(struct inbox *inbox, struct rpc_bytes bytes,
                                    struct alx_error *err)
{
    struct write_stream *stream = container_of(inbox, struct write_stream, inbox);
    /* Do not use the call's arena, which only grows; a block has many messages. */
    struct arena *arena = arena_new(2 * bytes.length_bytes + 65536);
    Alluxio__Grpc__Block__WriteRequest *wire =
        arena == NULL ? NULL
                      : alluxio__grpc__block__write_request__unpack(arena_protobuf(arena),
                                                                    bytes.length_bytes, bytes.data);
    enum alx_code code;

    if (arena == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "WriteBlock: out of memory");
    } else if (wire == NULL) {
        code = alx_fail(err, ALX_INVALID_ARGUMENT, "WriteRequest: malformed");
    } else if (wire->value_case == ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__VALUE_COMMAND) {
        code = handle_command(stream, wire->command, err);
    } else if (wire->value_case == ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__VALUE_CHUNK) {
        code = handle_chunk(stream, wire->chunk->data, err);
    } else {
        code = alx_fail(err, ALX_INVALID_ARGUMENT, "WriteRequest: neither command nor chunk");
    }
    arena_free(arena);
    if (stream->ufs.mount != NULL) {
        inbox->pool = mount_pool(stream->ufs.mount);
    }
    return code;
}

/* --- Completion --- */

static enum alx_code finish_block(struct write_stream *stream, struct alx_error *err)
{
    struct block_writer *block = stream->block;
    const struct tier_dir *dir = NULL;
    enum alx_code code;

    stream->block = NULL;
    code = block_writer_commit(block, &dir, err);
    if (code == ALX_OK) {
        code =
            worker_commit_block(stream->worker, stream->block_id, stream->written_bytes, dir, err);
    }
    return code;
}

static enum alx_code finish_ufs(struct write_stream *stream, struct alx_error *err)
{
    Alluxio__Grpc__Block__WriteResponse reply = ALLUXIO__GRPC__BLOCK__WRITE_RESPONSE__INIT;
    char written[32];
    struct ufs_status status;
    enum alx_code code = ensure_ufs_writer(stream, err); /* for an empty file */

    if (code != ALX_OK) {
        return code;
    }
    if (stream->target == TARGET_UFS_BLOCK) {
        code = ufs_commit(stream->ufs.writer, &status, err);
        stream->ufs.writer = NULL;
        return code != ALX_OK
                   ? code
                   : master_client_commit_in_ufs(stream->worker->master, stream->block_id,
                                                 stream->written_bytes, err);
    }
    code = ufs_file_commit(&stream->ufs, rpc_call_user(stream->call), err);
    if (code == ALX_OK) {
        (void)snprintf(written, sizeof(written), ID_WRITTEN, stream->ufs.file_id);
        reply.has_offset = true;
        reply.offset = (int64_t)stream->written_bytes;
        reply.contenthash = written;
        rpc_call_send(stream->call, &reply.base);
    }
    return code;
}

static enum alx_code finish_write(struct inbox *inbox, struct alx_error *err)
{
    struct write_stream *stream = container_of(inbox, struct write_stream, inbox);

    if (stream->target == TARGET_NONE || stream->target == TARGET_FILE) {
        return ALX_OK; /* end_write() reports the file to the masters */
    }
    return stream->target == TARGET_BLOCK ? finish_block(stream, err) : finish_ufs(stream, err);
}

static void end_write(struct inbox *inbox)
{
    struct write_stream *stream = container_of(inbox, struct write_stream, inbox);

    if (stream->block != NULL) {
        metric_add(stream->worker->metrics.blocks_cancelled, 1);
    }
    whole_file_close(stream->file);
    block_writer_abort(stream->block);
    ufs_file_deinit(&stream->ufs);
    metric_add(stream->worker->metrics.active_writes, -1);
    worker_write_end(stream->worker);
}

void write_block_start(void *service, struct rpc_call *call)
{
    struct worker *worker = service;
    struct write_stream *stream = arena_zalloc(rpc_call_arena(call), sizeof(*stream));
    struct alx_error err = {0};

    if (stream == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    if (worker_write_begin(worker, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    stream->worker = stream->ufs.worker = worker;
    stream->call = call;
    stream->inbox = (struct inbox){.process = handle_message,
                                   .finish = finish_write,
                                   .clean_up = end_write,
                                   .pool = worker->write_pool};
    metric_add(worker->metrics.active_writes, 1);
    inbox_start(&stream->inbox, call);
}
