/* One ReadBlock request and its reply.
 *
 * If the worker takes longer than usual (latency.h), hedge_read() requests the same bytes from
 * another worker, and race_streams() continues with the first to reply. Both write to the caller's
 * buffer, but never at the same time. The second starts at the beginning of the piece, so a piece
 * always comes from one worker. */
#include <errno.h>

#include "alluxio/block_worker.pb-c.h"
#include "client/read/remote_reader_internal.h"
#include "client/status/block_ref.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/status.h"

/* ReadResponse { 1 chunk { 1 data } } */
#define RESPONSE_CHUNK_FIELD 1u
#define CHUNK_DATA_FIELD 1u
#define READ_PATH "/alluxio.grpc.block.BlockWorker/ReadBlock"
#define FIRST_BYTES (128u << 10) /* the latency is measured up to this many bytes */
/* The longest wait for a hung worker, if another one has the block or can fetch it. */
#define CACHED_HEDGE_DELAY_NS 500000000ull
#define UFS_HEDGE_DELAY_NS 5000000000ull
#define RACE_SLICE_NS 5000000ull     /* wait for the second worker between polls of the first */
#define HEDGE_RETRY_NS 1000000000ull /* longest pause between attempts to hedge */

enum alx_code remote_stream_open(struct remote_reader *reader, const struct piece *piece,
                                 bool to_block_end, const struct deadline *deadline,
                                 struct block_stream *stream, struct alx_error *err)
{
    const struct conf *conf = reader->fs->conf;
    uint64_t block_start = piece->block_index * reader->status->block_size_bytes;
    uint64_t block_end = block_start + block_ref_length(reader->status, piece->block_index);
    Alluxio__Grpc__Block__ReadRequest request = ALLUXIO__GRPC__BLOCK__READ_REQUEST__INIT;
    Alluxio__Proto__Dataserver__OpenUfsBlockOptions ufs;
    enum alx_code code;

    stream->block_index = piece->block_index;
    stream->at = piece->offset_bytes;
    stream->end = to_block_end ? block_end : piece->offset_bytes + piece->length_bytes;
    stream->asked_ns = clock_mono_ns(clock_real());
    block_ref_ufs_options(conf, reader->status, piece->block_index, remote_caches_nothing(reader),
                          &ufs);
    request.has_block_id = true;
    request.block_id = (int64_t)block_ref_id(reader->status, piece->block_index);
    request.has_offset = true;
    request.offset = (int64_t)(stream->at - block_start);
    request.has_length = true;
    request.length = (int64_t)(stream->end - stream->at);
    request.has_promote = true;
    request.promote = reader->read_type == ALX_READ_CACHE_PROMOTE;
    request.has_chunk_size = true;
    request.chunk_size = conf_bytes(conf, CONF_ALLUXIO_USER_STREAMING_READER_CHUNK_SIZE_BYTES);
    request.open_ufs_block_options = &ufs;
    request.has_only_known = request.only_known = !atomic_load(&reader->any_version);
    request.has_position_short = true;
    request.position_short =
        !to_block_end &&
        piece->length_bytes <
            (uint64_t)conf_bytes(conf, CONF_ALLUXIO_USER_FILE_SEQUENTIAL_PREAD_THRESHOLD);
    code = workers_stream(reader->fs->workers, stream->worker, READ_PATH, &stream->rpc, err);
    if (code == ALX_OK) {
        code = call_send_message(stream->rpc, deadline, &request.base, err);
    }
    if (code != ALX_OK) {
        rpc_stream_close(stream->rpc);
        stream->rpc = NULL;
    }
    return code;
}

static enum alx_code fail_too_short(const struct remote_reader *reader,
                                    const struct block_stream *stream, struct alx_error *err)
{
    const struct alx_status *status = reader->status;

    return alx_fail(
        err, ALX_OUT_OF_RANGE,
        "%s: block %llu is expected to be %llu bytes, but only %llu bytes are there", status->path,
        (unsigned long long)stream->block_index,
        (unsigned long long)block_ref_length(status, stream->block_index),
        (unsigned long long)(stream->at - stream->block_index * status->block_size_bytes));
}

void remote_stream_close(struct block_stream *stream)
{
    rpc_stream_half_close(stream->rpc); /* so that the server sees "done", not "cancelled" */
    rpc_stream_close(stream->rpc);
    stream->rpc = NULL;
}

/* --- Receiving --- */

static struct rpc_fill fill_of(const struct piece *piece)
{
    return (struct rpc_fill){
        .field = RESPONSE_CHUNK_FIELD,
        .inner_field = CHUNK_DATA_FIELD,
        .data = piece->data,
        .capacity_bytes = piece->length_bytes,
    };
}

/* Return true if the wait timed out, but the stream is still usable. */
static bool is_silence(enum alx_code code, const struct alx_error *err)
{
    return code == ALX_DEADLINE_EXCEEDED && err->posix == EAGAIN;
}

static uint64_t hedge_delay_ns(const struct remote_reader *reader,
                               const struct block_stream *stream)
{
    const struct alx_block *block = block_ref_find(reader->status, stream->block_index);

    if (stream->from_ufs) {
        return latency_hedge_delay_ns(&stream->worker->stored, UFS_HEDGE_DELAY_NS);
    }
    /* Wait longer for the only replica: another worker would have to read the UFS, and evict
     * something. */
    return block == NULL || block->location_count < 2
               ? CACHED_HEDGE_DELAY_NS
               : latency_hedge_delay_ns(&stream->worker->cached, CACHED_HEDGE_DELAY_NS);
}

/* Receive what arrives until @until_ns. *out_any is true if anything did. */
static enum alx_code receive_some(struct block_stream *stream, const struct deadline *deadline,
                                  uint64_t until_ns, struct rpc_fill *fill, bool *out_any,
                                  struct alx_error *err)
{
    size_t before_bytes = fill->length_bytes;
    enum alx_code code;

    fill->minimum_bytes = stream->asked_ns != 0 && fill->capacity_bytes > FIRST_BYTES
                              ? FIRST_BYTES
                              : fill->capacity_bytes;
    code = call_fill_until(stream->rpc, deadline, until_ns, fill, err);
    *out_any = fill->length_bytes > before_bytes;
    if (*out_any && stream->asked_ns != 0) {
        workers_read_answered(stream->worker, stream->from_ufs,
                              clock_elapsed(clock_mono_ns(clock_real()), stream->asked_ns));
        stream->asked_ns = 0;
    }
    return code;
}

static void drop_stream(struct block_stream *stream)
{
    atomic_fetch_sub(&stream->worker->reading, 1);
    remote_stream_close(stream);
}

/* Wait until one of the two streams replies or fails. The next receive on *stream returns the
 * result. */
static void race_streams(struct remote_reader *reader, struct block_stream *stream,
                         struct block_stream *other, const struct piece *piece,
                         const struct deadline *deadline, struct rpc_fill *fill)
{
    struct rpc_fill others = fill_of(piece);
    struct alx_error ignored; /* the next receive returns it again */

    for (;;) {
        uint64_t now_ns = clock_mono_ns(clock_real());
        bool any;
        enum alx_code code =
            receive_some(other, deadline, now_ns + RACE_SLICE_NS, &others, &any, &ignored);

        if (any) {
            LOG_DEBUG("event=hedged_read_won path=%s block=%llu worker=%s:%u by=%s:%u",
                      reader->status->path, (unsigned long long)piece->block_index,
                      stream->worker->host, (unsigned)stream->worker->port, other->worker->host,
                      (unsigned)other->worker->port);
            workers_lost_hedge(reader->fs->workers, stream->worker);
            drop_stream(stream);
            *stream = *other;
            *fill = others;
            return;
        }
        if (!is_silence(code, &ignored)) {
            break;
        }
        code = receive_some(stream, deadline, 0, fill, &any, &ignored);
        if (any || !is_silence(code, &ignored)) {
            break;
        }
        if (!other->from_ufs &&
            clock_elapsed(now_ns, other->asked_ns) > hedge_delay_ns(reader, other)) {
            workers_lost_hedge(reader->fs->workers,
                               other->worker); /* there may be a third worker */
            break;
        }
    }
    drop_stream(other);
}

/* Start a hedged read. Returns false if there is no other worker, or hedging is not allowed now. */
static bool hedge_read(struct remote_reader *reader, struct block_stream *stream,
                       const struct piece *piece, const struct deadline *deadline,
                       struct rpc_fill *fill)
{
    struct block_stream other = {0};
    bool to_block_end = stream->end > piece->offset_bytes + piece->length_bytes;
    struct alx_error ignored; /* the first worker may still reply */

    /* Without a version check, the two workers might return different versions. */
    if (atomic_load(&reader->any_version) || !workers_may_hedge(reader->fs->workers)) {
        return false;
    }
    other.worker = remote_choose_other(reader, piece->block_index, stream->worker, &other.from_ufs);
    if (other.worker == NULL ||
        remote_stream_open(reader, piece, to_block_end, deadline, &other, &ignored) != ALX_OK) {
        return false;
    }
    atomic_fetch_add(&other.worker->reading, 1);
    race_streams(reader, stream, &other, piece, deadline, fill);
    return true;
}

enum alx_code remote_stream_receive(struct remote_reader *reader, struct block_stream *stream,
                                    const struct piece *piece, const struct deadline *deadline,
                                    struct alx_error *err)
{
    const char *path = reader->status->path;
    struct rpc_fill fill = fill_of(piece);
    uint64_t wait_ns = hedge_delay_ns(reader, stream), began_ns = clock_mono_ns(clock_real());
    struct deadline renewed = *deadline;
    enum alx_code code;
    bool any;

    atomic_fetch_add(&stream->worker->reading, 1);
    do {
        code =
            receive_some(stream, &renewed, clock_mono_ns(clock_real()) + wait_ns, &fill, &any, err);
        if (any && stream->from_ufs) { /* keep reading a slow UFS as long as data arrives */
            deadline_start(&renewed, deadline->total_ms, deadline->interrupted);
        }
        if (!any && is_silence(code, err)) {
            wait_ns = hedge_read(reader, stream, piece, &renewed, &fill)
                          ? hedge_delay_ns(reader, stream)
                      : 2 * wait_ns < HEDGE_RETRY_NS ? 2 * wait_ns
                                                     : HEDGE_RETRY_NS;
        }
    } while (is_silence(code, err) ||
             (code == ALX_OK && any && fill.length_bytes < piece->length_bytes));
    atomic_fetch_sub(&stream->worker->reading, 1);
    call_log_slow("ReadBlock", began_ns);
    stream->at += fill.length_bytes;
    if (code == ALX_DEADLINE_EXCEEDED && stream->from_ufs) {
        code = block_ref_blame_ufs(reader->status, &renewed, err);
    }
    if (code != ALX_OK) {
        return error_is_interrupt(err)
                   ? code
                   : alx_wrap(err, "%s: worker %s:%u", path, stream->worker->host,
                              (unsigned)stream->worker->port);
    }
    if (fill.length_bytes < piece->length_bytes) {
        return fail_too_short(reader, stream, err);
    }
    if (fill.rest_bytes > stream->end - stream->at) {
        return alx_fail(err, ALX_INTERNAL, "%s: worker %s:%u sent more than was asked for", path,
                        stream->worker->host, (unsigned)stream->worker->port);
    }
    return ALX_OK;
}
