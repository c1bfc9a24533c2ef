/* WriteBlock. The loop copies messages into a queue. One job at a time drains it and returns flow
 * control credit. The job runs in the write pool, or for a UFS file in its mount's pool. Only the
 * job touches the target and ends the call.
 *
 * See ufs_file.h for how UFS files are written. */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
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
#include "worker/rpc/services.h"
#include "worker/rpc/whole_file.h"
#include "worker/tasks/ufs_file.h"

#define COPY_BYTES (1u << 20)
#define CREDIT_BYTES (16u << 10) /* smallest credit worth waking the loop; below any window */

struct write_item {
    struct list_node link;
    size_t length_bytes; /* message size, for flow control */
    uint8_t message[];
};

enum write_target { TARGET_NONE, TARGET_BLOCK, TARGET_UFS_FILE, TARGET_UFS_BLOCK, TARGET_FILE };

/* In the call's arena, which lives until the call has ended. */
struct write_stream {
    struct worker *worker;
    struct rpc_call *call;
    pthread_mutex_t lock;
    struct list_node items;
    bool half_closed, cancelled, failed_memory;
    bool running; /* the job is submitted or runs */
    bool ended;
    struct pool *pool; /* switches to the mount's pool once the UFS is known */
    struct pool_job job;

    /* Used only by the job. */
    size_t handled_bytes; /* processed, but not yet credited to the window */
    bool begun, may_fall_back;
    bool reprocess; /* process the message again in the mount's pool */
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
            stream->reprocess = true;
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

static enum alx_code handle_message(struct write_stream *stream, struct write_item *item,
                                    struct alx_error *err)
{
    struct rpc_bytes bytes = {.data = item->message, .length_bytes = item->length_bytes};
    /* Do not use the call's arena, which only grows; a block has many messages. */
    struct arena *arena = arena_new(2 * item->length_bytes + 65536);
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

static void drop_target(struct write_stream *stream)
{
    if (stream->block != NULL) {
        metric_add(stream->worker->metrics.blocks_cancelled, 1);
    }
    whole_file_close(stream->file);
    stream->file = NULL;
    block_writer_abort(stream->block);
    stream->block = NULL;
    ufs_file_deinit(&stream->ufs);
}

static void end_write(struct write_stream *stream, enum alx_code code,
                      const struct alx_error *error)
{
    struct list_node items;

    list_init(&items);
    drop_target(stream);
    metric_add(stream->worker->metrics.active_writes, -1);
    worker_write_end(stream->worker);
    (void)pthread_mutex_lock(&stream->lock);
    stream->ended = true;
    list_splice_back(&items, &stream->items);
    (void)pthread_mutex_unlock(&stream->lock);
    for (struct list_node *at = list_pop_front(&items); at != NULL; at = list_pop_front(&items)) {
        free(container_of(at, struct write_item, link));
    }
    /* Must come last: the stream is in the call's arena. */
    if (code == ALX_OK) {
        rpc_call_finish(stream->call);
    } else {
        rpc_call_fail(stream->call, error);
    }
}

/* --- The job --- */

/* Submit the job. The caller has set @running, so @pool is stable until the job has run. */
static void submit_job(struct write_stream *stream)
{
    struct alx_error err = {0};

    if (pool_submit(stream->pool, &stream->job, &err) != ALX_OK) {
        end_write(stream, err.code, &err);
    }
}

/* Process a message, then free it or requeue it for the next run. */
static enum alx_code process_item(struct write_stream *stream, struct write_item *item,
                                  struct alx_error *err)
{
    enum alx_code code = handle_message(stream, item, err);

    if (code == ALX_OK && stream->reprocess) {
        stream->reprocess = false;
        (void)pthread_mutex_lock(&stream->lock);
        list_push_front(&stream->items, &item->link);
        (void)pthread_mutex_unlock(&stream->lock);
        return ALX_OK;
    }
    stream->handled_bytes += item->length_bytes;
    if (code == ALX_OK && stream->handled_bytes >= CREDIT_BYTES) {
        rpc_call_consume(stream->call, stream->handled_bytes);
        stream->handled_bytes = 0;
    }
    free(item);
    return code;
}

/* Process one message per run, so that streams share the threads fairly. */
static void run_job(struct pool_job *job)
{
    struct write_stream *stream = container_of(job, struct write_stream, job);
    struct list_node *node;
    struct alx_error err = {0};
    enum alx_code code = ALX_OK;
    bool cancelled, half_closed, no_memory, more;

    (void)pthread_mutex_lock(&stream->lock);
    cancelled = stream->cancelled;
    no_memory = stream->failed_memory;
    node = cancelled || no_memory ? NULL : list_pop_front(&stream->items);
    half_closed = stream->half_closed;
    (void)pthread_mutex_unlock(&stream->lock);
    if (cancelled) {
        code = alx_fail(&err, ALX_CANCELLED, "the writer went away");
    } else if (no_memory) {
        code = alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "WriteBlock: out of memory");
    } else if (node != NULL) {
        code = process_item(stream, container_of(node, struct write_item, link), &err);
    } else if (half_closed) {
        code = stream->target == TARGET_BLOCK ? finish_block(stream, &err)
               : stream->target == TARGET_NONE || stream->target == TARGET_FILE
                   ? ALX_OK /* drop_target() reports the file to the masters */
                   : finish_ufs(stream, &err);
        end_write(stream, code, &err);
        return;
    }
    if (code != ALX_OK) {
        end_write(stream, code, &err);
        return;
    }
    (void)pthread_mutex_lock(&stream->lock);
    more = !list_empty(&stream->items) || stream->half_closed || stream->cancelled ||
           stream->failed_memory;
    stream->running = more;
    stream->pool = stream->ufs.mount != NULL ? mount_pool(stream->ufs.mount) : stream->pool;
    (void)pthread_mutex_unlock(&stream->lock);
    if (more) {
        submit_job(stream);
    }
}

/* Return true if the caller must submit the job. Requires the lock. */
static bool need_job_locked(struct write_stream *stream)
{
    if (stream->running || stream->ended) {
        return false;
    }
    stream->running = true;
    return true;
}

/* --- Callbacks, on the call's loop --- */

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
    stream->pool = worker->write_pool;
    stream->job.run = run_job;
    list_init(&stream->items);
    (void)pthread_mutex_init(&stream->lock, NULL); /* in the arena, so never destroyed */
    metric_add(worker->metrics.active_writes, 1);
    rpc_call_set_state(call, stream);
}

void write_block_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct write_stream *stream = rpc_call_state(call);
    struct write_item *item;
    bool start;

    (void)service;
    if (stream == NULL) {
        return;
    }
    item = malloc(sizeof(*item) + message.length_bytes);
    if (item != NULL) {
        list_init(&item->link);
        item->length_bytes = message.length_bytes;
        memcpy(item->message, message.data, message.length_bytes);
    }
    (void)pthread_mutex_lock(&stream->lock);
    if (stream->ended) {
        free(item);
    } else if (item != NULL) {
        list_push_back(&stream->items, &item->link);
    } else {
        stream->failed_memory = true;
    }
    start = need_job_locked(stream);
    (void)pthread_mutex_unlock(&stream->lock);
    if (start) {
        submit_job(stream);
    }
}

static void end_input(struct rpc_call *call, bool cancelled)
{
    struct write_stream *stream = rpc_call_state(call);
    bool start;

    if (stream == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&stream->lock);
    stream->half_closed = stream->half_closed || !cancelled;
    /* Treat an abandoned call as cancelled: the client may have rewritten the file through another
     * worker. */
    stream->cancelled = stream->cancelled || cancelled || rpc_call_abandoned(call);
    start = need_job_locked(stream);
    (void)pthread_mutex_unlock(&stream->lock);
    if (start) {
        submit_job(stream);
    }
}

void write_block_half_close(void *service, struct rpc_call *call)
{
    (void)service;
    end_input(call, false);
}

void write_block_cancel(void *service, struct rpc_call *call)
{
    (void)service;
    end_input(call, true);
}
