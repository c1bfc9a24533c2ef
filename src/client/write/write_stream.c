/* The start of the data is buffered for retries. The buffer is larger than the RPC client's queue
 * plus the window of a worker that waits for space, so a refused connection or a full worker loses
 * nothing. The next worker restarts the block or UFS file. The first worker's data either never
 * becomes visible or is identical.
 *
 * A worker that only hung notices that its writer has left, and stops (rpc_call_abandoned()). */
#include "client/write/write_stream.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/assert.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/numbers.h"
#include "common/base/status.h"

#define WRITE_PATH "/alluxio.grpc.block.BlockWorker/WriteBlock"
#define KEPT_MAX_BYTES (8u << 20) /* a 4 MiB queue, a 2 MiB window, a piece, and slack */
#define SHORT_BYTES (512u << 10)  /* a short block; must fit into that slack */
#define PIECE_BYTES (1u << 20)
#define RETRY_BASE_MS 20
#define RETRY_MAX_MS 500
#define POLICY_TIMEOUT_MS 3000
#define SLOWEST_BYTES_PER_MS 1000u /* of a disk or UFS that is not hung */

struct write_stream {
    struct alx_fs *fs;
    struct worker_query ask;
    struct worker *worker;
    const struct worker *full; /* the last worker that had no space for the block */
    struct rpc_stream *rpc;
    struct buf first;       /* the first message */
    struct buf first_alone; /* blocks only: @first for when there is no alternative worker */
    struct buf kept;        /* the data, while @keeps */
    uint64_t sent_bytes;    /* of data */
    uint64_t old_bytes;     /* of the previous version, which the worker may have to copy */
    bool keeps;
    bool whole; /* a whole file, not one block */
};

enum worker_policy write_stream_policy(const struct alx_fs *fs)
{
    return worker_policy_parse(
        conf_class(fs->conf, CONF_ALLUXIO_USER_BLOCK_WRITE_LOCATION_POLICY_CLASS));
}

bool write_stream_prefers_local(struct alx_fs *fs, uint64_t block_bytes)
{
    enum worker_policy policy = write_stream_policy(fs);
    struct worker_query ask = {.need_bytes = block_bytes};
    struct worker *worker;
    struct deadline deadline;
    struct alx_error ignored; /* without a worker list, prefer the local worker */

    if (policy != WORKER_POLICY_LOCAL_FIRST_AVOID_EVICTION) {
        return policy == WORKER_POLICY_LOCAL_FIRST;
    }
    fs_start_deadline(fs, &deadline, POLICY_TIMEOUT_MS);
    return workers_pick(fs->workers, &deadline, policy, &ask, &worker, &ignored) != ALX_OK ||
           worker->nearness == WORKER_NEAR_LOCAL;
}

static enum alx_code pick_worker(struct write_stream *stream, struct alx_error *err)
{
    struct alx_fs *fs = stream->fs;
    struct deadline deadline;
    struct backoff backoff;

    stream->worker = stream->ask.wanted;
    stream->ask.wanted = NULL; /* only for the first attempt */
    if (stream->worker != NULL) {
        return ALX_OK;
    }
    fs_start_deadline(fs, &deadline,
                      conf_ms(fs->conf, CONF_ALLUXIO_USER_FILE_WRITE_INIT_MAX_DURATION));
    backoff_init(&backoff, conf_ms(fs->conf, CONF_ALLUXIO_USER_FILE_WRITE_INIT_SLEEP_MIN),
                 conf_ms(fs->conf, CONF_ALLUXIO_USER_FILE_WRITE_INIT_SLEEP_MAX));
    for (;;) {
        enum alx_code code = workers_pick(fs->workers, &deadline, write_stream_policy(fs),
                                          &stream->ask, &stream->worker, err);

        if (code == ALX_OK && stream->worker == stream->full) {
            return alx_fail_posix(
                err, ALX_RESOURCE_EXHAUSTED, ENOSPC,
                "worker %s:%u has no space, and the location policy allows no other",
                stream->worker->host, (unsigned)stream->worker->port);
        }
        if (code != ALX_UNAVAILABLE || workers_are_unavailable(fs->workers, err)) {
            return code;
        }
        if (!deadline_pause(&deadline, backoff_next_ms(&backoff), err)) {
            return err->code;
        }
    }
}

/* Return true if the worker ran out of space and another one may have some. */
static bool may_fit_elsewhere(struct write_stream *stream, const struct alx_error *err)
{
    bool elsewhere = err->code == ALX_RESOURCE_EXHAUSTED && stream->ask.need_bytes > 0 &&
                     stream->worker != NULL && stream->worker != stream->full &&
                     workers_full(stream->fs->workers, stream->worker, stream->ask.need_bytes);

    stream->full = elsewhere ? stream->worker : stream->full;
    return elsewhere;
}

/* Record a failure, so that later picks avoid an unreachable worker for a while. The same goes for
 * a worker without space for a whole file, which the caller then resends. */
static enum alx_code note_failure(struct write_stream *stream, struct alx_error *err)
{
    if (err->code == ALX_UNAVAILABLE || err->code == ALX_DEADLINE_EXCEEDED) {
        workers_failed(stream->fs->workers, stream->worker, err);
    } else if (stream->whole && may_fit_elsewhere(stream, err)) {
        err->code = ALX_UNAVAILABLE;
    }
    return alx_wrap(err, "writing to worker %s:%u", stream->worker->host,
                    (unsigned)stream->worker->port);
}

/* Keepalive detects a dead worker. This limit is for a live one whose disk or UFS hangs. It grows
 * with the file, as the worker's work does: syncing, filling holes, completing an upload. */
static void start_write_deadline(struct write_stream *stream, struct deadline *deadline,
                                 const char *key)
{
    int64_t base_ms = conf_ms(stream->fs->conf, key);
    int64_t work_ms = (int64_t)((stream->sent_bytes + stream->old_bytes) / SLOWEST_BYTES_PER_MS);

    fs_start_deadline(stream->fs, deadline, base_ms < INT32_MAX ? base_ms + work_ms : base_ms);
}

static enum alx_code send_data(struct write_stream *stream, const uint8_t *at, size_t length_bytes,
                               struct alx_error *err)
{
    size_t chunk_max =
        (size_t)conf_bytes(stream->fs->conf, CONF_ALLUXIO_USER_STREAMING_WRITER_CHUNK_SIZE_BYTES);
    enum alx_code code = ALX_OK;

    /* A worker takes messages of 4 MiB at most (wire contract 1.2). */
    if (chunk_max == 0 || chunk_max > (2u << 20)) {
        chunk_max = 2u << 20;
    }
    while (length_bytes > 0 && code == ALX_OK) {
        size_t bytes = length_bytes < chunk_max ? length_bytes : chunk_max;
        uint8_t head[DATA_HEAD_BYTES_MAX];
        size_t head_bytes = varint_put_data_head(head, 0x12, bytes); /* WriteRequest.chunk */
        struct deadline deadline;

        start_write_deadline(stream, &deadline, CONF_ALLUXIO_USER_STREAMING_DATA_WRITE_TIMEOUT);
        code = call_send(stream->rpc, &deadline, (struct rpc_bytes){head, head_bytes},
                         (struct rpc_bytes){at, bytes}, err);
        at += bytes;
        length_bytes -= bytes;
    }
    return code == ALX_OK ? ALX_OK : note_failure(stream, err);
}

static bool pack_command(Alluxio__Grpc__Block__WriteRequestCommand *command, struct buf *out)
{
    Alluxio__Grpc__Block__WriteRequest request = ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__INIT;

    request.value_case = ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__VALUE_COMMAND;
    request.command = command;
    if (!buf_reserve(out, protobuf_c_message_get_packed_size(&request.base))) {
        return false;
    }
    out->length_bytes = protobuf_c_message_pack(&request.base, out->data);
    return true;
}

/* Pack the first message. Reserving a whole block makes a full worker refuse while the data can
 * still be resent to another one. The reservation is deferred until the block exceeds SHORT_BYTES,
 * and skipped if there is no other worker. */
static bool pack_first(struct write_stream *stream,
                       Alluxio__Grpc__Block__WriteRequestCommand command)
{
    if (!command.has_space_to_reserve) {
        return pack_command(&command, &stream->first);
    }
    command.has_reserve_after = true;
    command.reserve_after = UINT64_MAX;
    if (!pack_command(&command, &stream->first_alone)) {
        return false;
    }
    command.reserve_after = SHORT_BYTES;
    return pack_command(&command, &stream->first);
}

static struct rpc_bytes first_message(const struct write_stream *stream)
{
    bool alone = stream->first_alone.length_bytes > 0 &&
                 !workers_have_other(stream->fs->workers, stream->worker, stream->ask.need_bytes);
    const struct buf *first = alone ? &stream->first_alone : &stream->first;

    return (struct rpc_bytes){first->data, first->length_bytes};
}

/* Open a stream to a worker, and send the buffered data. */
static enum alx_code start_stream(struct write_stream *stream, struct alx_error *err)
{
    struct deadline deadline;
    enum alx_code code = pick_worker(stream, err);

    if (code != ALX_OK) {
        return code;
    }
    start_write_deadline(stream, &deadline, CONF_ALLUXIO_USER_STREAMING_DATA_WRITE_TIMEOUT);
    code = workers_stream(stream->fs->workers, stream->worker, WRITE_PATH, &stream->rpc, err);
    if (code == ALX_OK) {
        code = call_send(stream->rpc, &deadline, first_message(stream), (struct rpc_bytes){0}, err);
    }
    return code != ALX_OK ? note_failure(stream, err)
                          : send_data(stream, stream->kept.data, stream->kept.length_bytes, err);
}

/* Retry after the failure in @err. ALX_OK: the data was resent on a new stream. */
static enum alx_code restart_stream(struct write_stream *stream, struct deadline *deadline,
                                    struct backoff *backoff, struct alx_error *err)
{
    while (stream->keeps && (err->code == ALX_UNAVAILABLE || may_fit_elsewhere(stream, err))) {

        if (backoff->attempts == 0) {
            fs_start_deadline(stream->fs, deadline,
                              conf_ms(stream->fs->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION));
            backoff_init(backoff, RETRY_BASE_MS, RETRY_MAX_MS);
        }
        if (backoff_ufs_is_unavailable(
                backoff, err, conf_ms(stream->fs->conf, CONF_ALLUXD_USER_UFS_RETRY_MAX_DURATION)) ||
            workers_are_unavailable(stream->fs->workers, err) ||
            !deadline_pause(deadline, backoff_next_ms(backoff), err)) {
            break;
        }
        LOG_DEBUG("event=write_restarted bytes=%zu reason=\"%s\"", stream->kept.length_bytes,
                  log_text(err->message));
        rpc_stream_close(stream->rpc);
        stream->rpc = NULL;
        if (start_stream(stream, err) == ALX_OK) {
            return ALX_OK;
        }
    }
    return err->code;
}

enum alx_code write_stream_open(struct alx_fs *fs, const struct worker_query *ask,
                                Alluxio__Grpc__Block__WriteRequestCommand *command,
                                struct write_stream **out_stream, struct alx_error *err)
{
    struct write_stream *stream = calloc(1, sizeof(*stream));
    struct deadline deadline;
    struct backoff backoff = {0};
    enum alx_code code;

    if (stream == NULL || !pack_first(stream, *command)) {
        write_stream_close(stream);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "write stream: out of memory");
    }
    stream->fs = fs;
    stream->ask = *ask;
    stream->whole = command->file != NULL;
    stream->old_bytes = stream->whole ? (uint64_t)command->file->old_kept : 0;
    stream->keeps = !stream->whole;
    code = start_stream(stream, err);
    if (code != ALX_OK) {
        code = restart_stream(stream, &deadline, &backoff, err);
    }
    if (code != ALX_OK) {
        write_stream_close(stream);
        return code;
    }
    *out_stream = stream;
    return ALX_OK;
}

static void buffer_data(struct write_stream *stream, const void *data, size_t length_bytes)
{
    if (!stream->keeps) {
        return;
    }
    stream->keeps = stream->kept.length_bytes + length_bytes <= KEPT_MAX_BYTES &&
                    buf_append(&stream->kept, data, length_bytes);
    if (!stream->keeps) {
        buf_deinit(&stream->kept);
    }
}

static enum alx_code send_piece(struct write_stream *stream, const uint8_t *data,
                                size_t length_bytes, struct alx_error *err)
{
    struct deadline deadline;
    struct backoff backoff = {0};
    enum alx_code code;

    buffer_data(stream, data, length_bytes);
    code = send_data(stream, data, length_bytes, err);
    if (code != ALX_OK) {
        code = restart_stream(stream, &deadline, &backoff, err);
    }
    if (code == ALX_OK) {
        stream->sent_bytes += length_bytes;
    }
    return code;
}

/* Send in pieces, so that a large write also stays buffered until the worker accepts some of it. */
enum alx_code write_stream_send(struct write_stream *stream, const void *data, size_t length_bytes,
                                struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    for (size_t at = 0, bytes; at < length_bytes && code == ALX_OK; at += bytes) {
        bytes = length_bytes - at < PIECE_BYTES ? length_bytes - at : PIECE_BYTES;
        code = send_piece(stream, (const uint8_t *)data + at, bytes, err);
        io_metrics_add(stream->fs->io_metrics, IO_WRITTEN_REMOTE, code == ALX_OK ? bytes : 0);
    }
    return code;
}

/* Send a short @command in the middle of the stream. */
static enum alx_code send_command(struct write_stream *stream, const struct deadline *deadline,
                                  Alluxio__Grpc__Block__WriteRequestCommand *command,
                                  struct alx_error *err)
{
    Alluxio__Grpc__Block__WriteRequest request = ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__INIT;

    request.value_case = ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__VALUE_COMMAND;
    request.command = command;
    return call_send_message(stream->rpc, deadline, &request.base, err);
}

enum alx_code write_stream_skip(struct write_stream *stream, uint64_t hole_bytes,
                                struct alx_error *err)
{
    Alluxio__Grpc__Block__WriteRequestCommand command =
        ALLUXIO__GRPC__BLOCK__WRITE_REQUEST_COMMAND__INIT;
    struct deadline deadline;

    stream->keeps = false; /* the buffer cannot represent holes */
    buf_deinit(&stream->kept);
    stream->sent_bytes += hole_bytes;
    command.has_type = command.has_offset = true;
    command.type = ALLUXIO__GRPC__BLOCK__REQUEST_TYPE__UFS_FILE;
    command.offset = (int64_t)stream->sent_bytes;
    start_write_deadline(stream, &deadline, CONF_ALLUXIO_USER_STREAMING_DATA_WRITE_TIMEOUT);
    return send_command(stream, &deadline, &command, err) == ALX_OK ? ALX_OK
                                                                    : note_failure(stream, err);
}

static enum alx_code parse_place(const struct write_stream *stream, struct rpc_bytes message,
                                 struct cache_handle_place *out, struct alx_error *err)
{
    Alluxio__Grpc__Block__WriteResponse *reply =
        message.data == NULL ? NULL
                             : alluxio__grpc__block__write_response__unpack(
                                   NULL, message.length_bytes, message.data);

    if (reply == NULL) {
        return alx_fail(err, ALX_INTERNAL, "worker %s:%u did not confirm the file",
                        stream->worker->host, (unsigned)stream->worker->port);
    }
    /* A worker that has just started does not know its id yet. */
    out->worker_id = reply->worker_id != 0 ? reply->worker_id : atomic_load(&stream->worker->id);
    (void)snprintf(out->tier, sizeof(out->tier), "%s",
                   reply->tier_alias == NULL ? "" : reply->tier_alias);
    (void)snprintf(out->medium, sizeof(out->medium), "%s",
                   reply->medium_type == NULL ? "" : reply->medium_type);
    alluxio__grpc__block__write_response__free_unpacked(reply, NULL);
    return ALX_OK;
}

enum alx_code write_stream_commit(struct write_stream *stream, struct cache_handle_place *out_place,
                                  struct alx_error *err)
{
    Alluxio__Grpc__Block__WriteRequestCommand command =
        ALLUXIO__GRPC__BLOCK__WRITE_REQUEST_COMMAND__INIT;
    struct rpc_bytes message;
    struct deadline deadline;

    command.has_flush = command.flush = true;
    start_write_deadline(stream, &deadline, CONF_ALLUXIO_USER_STREAMING_WRITER_CLOSE_TIMEOUT);
    if (send_command(stream, &deadline, &command, err) != ALX_OK ||
        call_recv(stream->rpc, &deadline, &message, err) != ALX_OK) {
        return note_failure(stream, err);
    }
    return parse_place(stream, message, out_place, err);
}

uint64_t write_stream_sent(const struct write_stream *stream)
{
    return stream->sent_bytes;
}

static enum alx_code finish_once(struct write_stream *stream, struct alx_error *err)
{
    struct deadline deadline;

    rpc_stream_half_close(stream->rpc);
    start_write_deadline(stream, &deadline, CONF_ALLUXIO_USER_STREAMING_WRITER_CLOSE_TIMEOUT);
    for (;;) {
        struct rpc_bytes message;

        if (call_recv(stream->rpc, &deadline, &message, err) != ALX_OK) {
            return note_failure(stream, err);
        }
        if (message.data == NULL) {
            return ALX_OK;
        }
    }
}

enum alx_code write_stream_finish(struct write_stream *stream, struct alx_error *err)
{
    struct deadline deadline;
    struct backoff backoff = {0};

    for (;;) {
        enum alx_code code = finish_once(stream, err);

        if (code == ALX_OK) {
            workers_answered(stream->fs->workers);
            return ALX_OK;
        }
        code = restart_stream(stream, &deadline, &backoff, err);
        if (code != ALX_OK) {
            return code;
        }
    }
}

void write_stream_close(struct write_stream *stream)
{
    if (stream != NULL) {
        rpc_stream_close(stream->rpc);
        buf_deinit(&stream->first);
        buf_deinit(&stream->first_alone);
        buf_deinit(&stream->kept);
        free(stream);
    }
}
