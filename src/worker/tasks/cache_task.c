#include "worker/tasks/cache_task.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "alluxio/block_worker.pb-c.h"
#include "common/base/clock.h"
#include "common/base/ids.h"

#define SPACE_RETRY_NS (50l * 1000 * 1000)
#define REMOTE_MS 60000u /* idle timeout */

/* --- From the UFS --- */

static enum alx_code cache_from_ufs(struct worker *worker, struct cache_task *task,
                                    const struct file_info *info, struct alx_error *err)
{
    const char *ufs_path = task->ufs_path != NULL ? task->ufs_path : info->ufs_path;
    int64_t mount_id = task->ufs_path != NULL ? task->mount_id : info->mount_id;
    struct file_facts facts = {
        .file_id = info->file_id,
        .length_bytes = info->length_bytes,
        .block_size_bytes = info->block_size_bytes,
        .ufs_path = ufs_path,
        .mount_id = mount_id,
    };
    uint64_t until_ms = clock_mono_ms(clock_real()) + task->space_wait_ms;
    struct cache_file *file = NULL;
    struct fetch_source *source;
    enum alx_code code;

    if (ufs_path[0] == '\0' || !info->persisted) {
        return alx_fail(err, ALX_NOT_FOUND, "block %" PRIu64 " is not in a UFS", task->block_id);
    }
    source = fetch_source_new(worker->fetcher, mount_id, ufs_path, info->content_hash);
    if (source == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "Cache: out of memory");
    }
    code = store_obtain(worker->store, &facts, &file, err);
    if (code == ALX_OK && task->wanted) {
        store_want(file);
    }
    /* A failed reservation wakes the evictor. Space held open by a mount is freed a few seconds
     * later. */
    while (code == ALX_OK) {
        struct timespec pause = {.tv_nsec = SPACE_RETRY_NS};

        code = fetch_block(worker->fetcher, file, source, id_sequence(task->block_id), err);
        if (code != ALX_RESOURCE_EXHAUSTED || clock_mono_ms(clock_real()) >= until_ms) {
            break;
        }
        (void)nanosleep(&pause, NULL); /* an early wakeup is harmless */
        code = ALX_OK;
    }
    if (code == ALX_OK) {
        task->cached_bytes =
            piece_length(info->length_bytes, info->block_size_bytes, id_sequence(task->block_id));
    }
    store_put(file);
    fetch_source_unref(source);
    return code;
}

/* --- From another worker --- */

static enum alx_code receive_block(struct rpc_stream *stream, const struct remote_block *block,
                                   struct alx_error *err)
{
    uint64_t received = 0;
    enum alx_code code = ALX_OK;

    while (code == ALX_OK) {
        struct rpc_bytes message = {0};
        struct arena *arena;
        const Alluxio__Grpc__Block__ReadResponse *reply;

        code = rpc_stream_recv(stream, REMOTE_MS, &message, err);
        if (code != ALX_OK || message.data == NULL) {
            break;
        }
        arena = arena_new(2 * message.length_bytes + 65536);
        reply = arena == NULL ? NULL
                              : alluxio__grpc__block__read_response__unpack(
                                    arena_protobuf(arena), message.length_bytes, message.data);
        if (reply == NULL || reply->chunk == NULL) {
            code = alx_fail(err, ALX_INTERNAL, "ReadResponse: malformed");
        } else {
            received += reply->chunk->data.len;
            code =
                block->take(block->context, reply->chunk->data.data, reply->chunk->data.len, err);
        }
        arena_free(arena);
    }
    if (code == ALX_OK && received != block->length_bytes) {
        code = alx_fail(err, ALX_ABORTED,
                        "the other worker sent %" PRIu64 " bytes of a block of %" PRIu64, received,
                        block->length_bytes);
    }
    return code;
}

enum alx_code remote_block_read(struct worker *worker, const struct remote_block *block,
                                struct alx_error *err)
{
    Alluxio__Grpc__Block__ReadRequest request = ALLUXIO__GRPC__BLOCK__READ_REQUEST__INIT;
    /* empty: read only from its cache */
    Alluxio__Proto__Dataserver__OpenUfsBlockOptions ufs =
        ALLUXIO__PROTO__DATASERVER__OPEN_UFS_BLOCK_OPTIONS__INIT;
    struct rpc_channel_options options = {
        .address = {.host = block->host, .port = block->port},
        .group = RPC_GROUP_STREAMING,
    };
    struct rpc_channel *channel = NULL;
    struct rpc_stream *stream = NULL;
    enum alx_code code = rpc_channel_new(worker->rpc, &options, &channel, err);

    request.has_block_id = request.has_offset = request.has_length = request.has_chunk_size = true;
    request.block_id = (int64_t)block->block_id;
    request.offset = (int64_t)block->offset_bytes;
    request.length = (int64_t)block->length_bytes;
    request.chunk_size = 1 << 20;
    request.has_checked = request.checked = true;
    request.open_ufs_block_options = &ufs;
    if (code == ALX_OK) {
        code = rpc_stream_open(channel, "/alluxio.grpc.block.BlockWorker/ReadBlock",
                               RPC_NO_DEADLINE, &stream, err);
    }
    if (code == ALX_OK) {
        code = rpc_stream_send(stream, &request.base, REMOTE_MS, err);
    }
    if (code == ALX_OK) {
        code = receive_block(stream, block, err);
    }
    rpc_stream_close(stream);
    rpc_channel_close(channel);
    return code == ALX_OK ? code
                          : alx_wrap(err, "block %" PRIu64 " from worker %s:%u", block->block_id,
                                     block->host, block->port);
}

static enum alx_code write_to_cache(void *context, const void *data, size_t bytes,
                                    struct alx_error *err)
{
    return block_writer_append(context, data, bytes, err);
}

static enum alx_code cache_from_worker(struct worker *worker, struct cache_task *task,
                                       const struct file_info *info, struct alx_error *err)
{
    uint64_t offset = id_sequence(task->block_id) * info->block_size_bytes;
    uint64_t length = offset < info->length_bytes ? info->length_bytes - offset : 0;
    struct block_writer_options options = {
        .facts = {.file_id = info->file_id,
                  .length_bytes = info->completed ? info->length_bytes : STORE_LENGTH_UNKNOWN,
                  .block_size_bytes = info->block_size_bytes,
                  .ufs_path = info->ufs_path[0] != '\0' ? info->ufs_path : NULL,
                  .mount_id = info->mount_id},
        .sequence = id_sequence(task->block_id),
        .timeout_ms = worker_space_wait_ms(worker),
        .copy = true,
        .doubled = task->doubled,
    };
    struct remote_block block = {
        .block_id = task->block_id,
        .host = task->source_host,
        .port = task->source_port,
        .take = write_to_cache,
    };
    struct block_writer *writer = NULL;
    enum alx_code code;

    length = length < info->block_size_bytes ? length : info->block_size_bytes;
    if (length == 0) {
        return alx_fail(err, ALX_NOT_FOUND, "block %" PRIu64 " lies behind the end of its file",
                        task->block_id);
    }
    options.reserve_bytes = length;
    code = block_writer_open(worker->store, &options, &writer, err);
    if (code == ALX_ALREADY_EXISTS && store_has_block(worker->store, task->block_id)) {
        alx_error_clear(err);
        return ALX_OK;
    }
    if (code != ALX_OK) {
        return code;
    }
    block.length_bytes = length;
    block.context = writer;
    code = remote_block_read(worker, &block, err);
    if (code != ALX_OK) {
        block_writer_abort(writer);
        return code;
    }
    task->cached_bytes = length;
    return block_writer_commit(writer, NULL, err);
}

enum alx_code cache_task_run(struct worker *worker, struct cache_task *task, struct alx_error *err)
{
    struct file_info info;
    enum alx_code code;

    if (task->wanted ? store_want_block(worker->store, task->block_id)
                     : store_has_block(worker->store, task->block_id)) {
        return ALX_OK;
    }
    code = master_client_file_info(worker->master, id_file_of_block(task->block_id), false, &info,
                                   err);
    if (code == ALX_OK && task->untrusted && task->ufs_path != NULL) {
        if (strcmp(task->ufs_path, info.ufs_path) != 0 || task->mount_id != info.mount_id) {
            code = master_client_file_info(worker->master, info.file_id, true, &info, err);
        }
        task->ufs_path = NULL; /* use the master's */
    }
    if (code != ALX_OK) {
        return code;
    }
    if (task->source_host != NULL) {
        code = task->untrusted ? master_client_check_worker(worker->master, task->source_host,
                                                            task->source_port, err)
                               : ALX_OK;
        if (code == ALX_OK) {
            code = cache_from_worker(worker, task, &info, err);
        }
        if (code == ALX_OK || !info.persisted || info.ufs_path[0] == '\0') {
            return code;
        }
        alx_error_clear(err); /* fall back to the UFS */
        task->source_host = NULL;
    }
    return cache_from_ufs(worker, task, &info, err);
}
