/* remote_reader_read() splits a read at block boundaries. read_piece() continues an open stream at
 * that offset (take_stream()), or else opens one to the worker that remote_choose() picks.
 * remote_stream_receive() receives the data, with a hedged read if the worker is slow.
 * keep_stream() keeps an unfinished stream for the next read.
 *
 * Several threads may share one sequential read, as the kernel's readahead does. A read just ahead
 * of a stream therefore waits briefly for the stream, instead of requesting the same bytes twice.
 *
 * A failed worker is avoided, and the piece is retried on another: first the other replicas, then
 * any worker if the file is persisted. For unpersisted data, the read waits for an unavailable
 * worker to return. */
#include "client/read/remote_reader_internal.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "client/status/block_ref.h"
#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/status.h"
#include "common/base/version.h"

#define STREAM_WAIT_MS 20u
#define STREAM_DISTANCE_BYTES (8u << 20)
#define EAGER_BYTES_MAX (1u << 20) /* the reader of a longer file may want only its end */
#define PASSIVE_TIMEOUT_MS 2000
#define ATTEMPTS_MAX 4u /* for errors that another worker would probably repeat */

struct remote_reader *remote_reader_new(struct alx_fs *fs, const struct alx_status *status,
                                        enum alx_read_type read_type)
{
    struct remote_reader *reader = calloc(1, sizeof(*reader));

    if (reader != NULL) {
        reader->fs = fs;
        reader->status = status;
        reader->read_type = read_type;
        (void)pthread_mutex_init(&reader->lock, NULL);
        (void)pthread_cond_init(&reader->moved, NULL);
    }
    return reader;
}

bool remote_caches_nothing(const struct remote_reader *reader)
{
    return reader->read_type == ALX_READ_NO_CACHE || reader->read_type == ALX_READ_AROUND;
}

/* --- Open streams --- */

/* Take the stream whose next byte is @offset, waiting briefly if one is about to get there. Under
 * the lock. */
static struct block_stream *take_stream(struct remote_reader *reader, uint64_t offset)
{
    uint64_t give_up_ns = clock_mono_ns(clock_real()) + STREAM_WAIT_MS * 1000000u;

    for (;;) {
        bool near = false;

        for (unsigned i = 0; i < STREAMS_MAX; i++) {
            struct block_stream *stream = &reader->streams[i];

            if (stream->rpc == NULL || offset >= stream->end || offset < stream->at) {
                continue;
            }
            if (!stream->busy && stream->at == offset) {
                stream->busy = true;
                stream->used = ++reader->turn;
                return stream;
            }
            near = near || offset - stream->at <= STREAM_DISTANCE_BYTES;
        }
        if (!near || reader->has_first || clock_mono_ns(clock_real()) >= give_up_ns) {
            return NULL;
        }
        (void)cond_wait_ms(&reader->moved, &reader->lock, STREAM_WAIT_MS);
    }
}

/* Keep an unfinished stream for later reads, replacing the least recently used one. Returns the
 * stream to close outside the lock. Under the lock. */
static struct block_stream keep_stream(struct remote_reader *reader,
                                       const struct block_stream *stream)
{
    struct block_stream *slot = NULL;
    struct block_stream old = {0};

    for (unsigned i = 0; i < STREAMS_MAX; i++) {
        struct block_stream *at = &reader->streams[i];

        if (at->busy) {
            continue;
        }
        if (slot == NULL || at->rpc == NULL || (slot->rpc != NULL && at->used < slot->used)) {
            slot = at;
        }
    }
    if (slot == NULL) {
        return *stream;
    }
    old = *slot;
    *slot = *stream;
    slot->busy = false;
    slot->used = ++reader->turn;
    return old;
}

/* --- Reading one piece of a block --- */

static void remember_passive(struct remote_reader *reader, const struct piece *piece,
                             struct worker *worker)
{
    unsigned count = reader->passive_count;

    if (remote_caches_nothing(reader) || worker->nearness == WORKER_NEAR_LOCAL ||
        count == PASSIVE_MAX ||
        (count > 0 && reader->passive[count - 1].block_index == piece->block_index)) {
        return;
    }
    reader->passive[reader->passive_count++] = (struct passive){piece->block_index, worker};
}

/* Read from an open stream. *out_worker is the worker that replied or failed. */
static enum alx_code read_kept(struct remote_reader *reader, struct block_stream *stream,
                               const struct piece *piece, const struct deadline *deadline,
                               struct worker **out_worker, struct alx_error *err)
{
    struct block_stream done = *stream;
    enum alx_code code = remote_stream_receive(reader, &done, piece, deadline, err);
    bool keep = code == ALX_OK && done.at < done.end;

    (void)pthread_mutex_lock(&reader->lock);
    *out_worker = done.worker;
    *stream = done; /* the worker may have changed */
    stream->busy = false;
    if (!keep) {
        stream->rpc = NULL;
    }
    reader->last_end = piece->offset_bytes + piece->length_bytes;
    (void)pthread_cond_broadcast(&reader->moved);
    (void)pthread_mutex_unlock(&reader->lock);
    if (!keep) {
        remote_stream_close(&done);
    }
    return code;
}

/* Read from a new stream to *worker, which then becomes the worker that replied or failed. */
static enum alx_code read_new(struct remote_reader *reader, struct worker **worker, bool from_ufs,
                              const struct piece *piece, bool sequential,
                              const struct deadline *deadline, struct alx_error *err)
{
    struct block_stream stream = {.worker = *worker, .from_ufs = from_ufs};
    struct block_stream drop;
    enum alx_code code = remote_stream_open(reader, piece, sequential, deadline, &stream, err);

    if (code != ALX_OK) {
        return code;
    }
    code = remote_stream_receive(reader, &stream, piece, deadline, err);
    *worker = stream.worker;
    drop = stream;
    (void)pthread_mutex_lock(&reader->lock);
    if (code == ALX_OK) {
        reader->last_end = piece->offset_bytes + piece->length_bytes;
        if (!stream.from_ufs) {
            remember_passive(reader, piece, stream.worker);
        }
        if (stream.at < stream.end) {
            drop = keep_stream(reader, &stream);
        }
    }
    (void)pthread_mutex_unlock(&reader->lock);
    if (drop.rpc != NULL) {
        remote_stream_close(&drop);
    }
    return code;
}

static bool is_final(const struct alx_error *err, bool from_ufs, unsigned attempts)
{
    switch (err->code) {
    case ALX_OUT_OF_RANGE:
    case ALX_ABORTED:
    case ALX_PERMISSION_DENIED:
    case ALX_INVALID_ARGUMENT:
    case ALX_UNIMPLEMENTED:
        return true;
    case ALX_CANCELLED:
        return error_is_interrupt(err);
    case ALX_NOT_FOUND:
        return from_ufs; /* the UFS file is gone; a cached block may only have been evicted */
    case ALX_UNAVAILABLE:
    case ALX_UNAUTHENTICATED:
    case ALX_DEADLINE_EXCEEDED:
        return false;
    default:
        return err->posix == ENODATA /* archived */ || protocol_is_mismatch(err) ||
               attempts >= ATTEMPTS_MAX;
    }
}

static enum alx_code read_piece(struct remote_reader *reader, const struct deadline *deadline,
                                const struct piece *piece, struct alx_error *err)
{
    const struct conf *conf = reader->fs->conf;
    struct backoff backoff;
    struct failed_tries failed = {0};
    bool persisted = block_ref_persisted(reader->status); /* any worker can read the UFS */
    bool sequential;

    backoff_init(&backoff, conf_ms(conf, CONF_ALLUXIO_USER_BLOCK_READ_RETRY_SLEEP_BASE),
                 conf_ms(conf, CONF_ALLUXIO_USER_BLOCK_READ_RETRY_SLEEP_MAX));
    backoff.begun_ns = deadline->deadline_ns - (uint64_t)deadline->total_ms * 1000000u;
    workers_count_read(reader->fs->workers);
    (void)pthread_mutex_lock(&reader->lock);
    struct block_stream *kept = take_stream(reader, piece->offset_bytes);

    sequential =
        reader->read_type != ALX_READ_AROUND &&     /* an open stream would block eviction */
        (piece->offset_bytes == reader->last_end || /* also true at offset 0 */
         piece->length_bytes >=
             (uint64_t)conf_bytes(conf, CONF_ALLUXIO_USER_FILE_SEQUENTIAL_PREAD_THRESHOLD));
    (void)pthread_mutex_unlock(&reader->lock);
    if (kept != NULL) {
        struct worker *worker = NULL;
        enum alx_code code = read_kept(reader, kept, piece, deadline, &worker, err);

        if (code == ALX_OK || is_final(err, false, 0)) {
            return code;
        }
        workers_failed(reader->fs->workers, worker, err);
    }
    for (;;) {
        struct worker *worker = NULL;
        bool from_ufs = false;
        enum alx_code code;

        alx_error_clear(err);
        if (persisted && workers_are_unavailable(reader->fs->workers, err)) {
            return err->code;
        }
        code =
            remote_choose(reader, deadline, piece->block_index, &failed, &worker, &from_ufs, err);

        if (code == ALX_DATA_LOSS) {
            return code;
        }
        if (code == ALX_OK) {
            code = read_new(reader, &worker, from_ufs, piece, sequential, deadline, err);
            if (code == ALX_OK) {
                workers_answered(reader->fs->workers);
                return ALX_OK;
            }
            if (!error_is_interrupt(err) && code != ALX_OUT_OF_RANGE && code != ALX_ABORTED &&
                err->posix != ENODATA) {
                workers_failed(reader->fs->workers, worker, err);
            }
        }
        if (is_final(err, from_ufs, backoff.attempts) ||
            backoff_ufs_is_unavailable(&backoff, err,
                                       conf_ms(conf, CONF_ALLUXD_USER_UFS_RETRY_MAX_DURATION)) ||
            (persisted && workers_are_unavailable(reader->fs->workers, err))) {
            return code;
        }
        if (fs_file_place(reader->fs, reader->status->file_id, reader->status->path, NULL) !=
            FS_FILE_THERE) {
            return code; /* moved or deleted: retrying cannot help */
        }
        failed.since_ms = failed.since_ms == 0 ? clock_mono_ms(clock_real()) : failed.since_ms;
        failed.not_found = code == ALX_NOT_FOUND;
        if (!deadline_pause(deadline, backoff_next_ms(&backoff), err)) {
            return error_is_interrupt(err) ? err->code
                                           : alx_wrap(err, "reading %s (%u attempts)",
                                                      reader->status->path, backoff.attempts);
        }
    }
}

enum alx_code remote_reader_read(struct remote_reader *reader, const struct deadline *deadline,
                                 void *data, size_t length_bytes, uint64_t offset_bytes,
                                 struct alx_error *err)
{
    uint64_t block_size = reader->status->block_size_bytes;

    if (offset_bytes == 0 && length_bytes > 0 && atomic_exchange(&reader->has_first, false)) {
        *(uint8_t *)data = reader->first;
        io_metrics_add(reader->fs->io_metrics, IO_READ_REMOTE, 1);
        data = (uint8_t *)data + 1;
        offset_bytes++;
        length_bytes--;
    }
    while (length_bytes > 0) {
        uint64_t rest = block_size - offset_bytes % block_size;
        struct piece piece = {
            .block_index = offset_bytes / block_size,
            .offset_bytes = offset_bytes,
            .length_bytes = length_bytes < rest ? length_bytes : (size_t)rest,
            .data = data,
        };
        enum alx_code code = read_piece(reader, deadline, &piece, err);

        if (code != ALX_OK) {
            return code;
        }
        io_metrics_add(reader->fs->io_metrics, IO_READ_REMOTE, piece.length_bytes);
        data = piece.data + piece.length_bytes;
        offset_bytes += piece.length_bytes;
        length_bytes -= piece.length_bytes;
    }
    return ALX_OK;
}

enum alx_code remote_reader_begin(struct remote_reader *reader, const struct deadline *deadline,
                                  struct alx_error *err)
{
    const struct piece piece = {.length_bytes = 1, .data = &reader->first};
    const struct failed_tries none = {0};
    bool small = reader->status->length_bytes <= EAGER_BYTES_MAX, from_ufs = false;
    struct worker *worker = NULL;
    enum alx_code code = remote_choose(reader, deadline, 0, &none, &worker, &from_ufs, err);

    if (code == ALX_OK) {
        code = read_new(reader, &worker, from_ufs, &piece, small, deadline, err);
    }
    reader->has_first = code == ALX_OK && small;
    reader->last_end = reader->has_first ? 1 : 0;
    return code;
}

void remote_reader_accept_any_version(struct remote_reader *reader)
{
    atomic_store(&reader->any_version, true);
}

/* --- Closing --- */

/* Ask the local worker to cache the blocks read from others. Best effort: the worker replies at
 * once and caches in the background. */
static void cache_passively(struct remote_reader *reader)
{
    struct deadline deadline;
    struct worker *local;

    if (reader->passive_count == 0 ||
        !conf_bool(reader->fs->conf, CONF_ALLUXIO_USER_FILE_PASSIVE_CACHE_ENABLED)) {
        return;
    }
    fs_start_deadline(reader->fs, &deadline, PASSIVE_TIMEOUT_MS);
    local = workers_local(reader->fs->workers, &deadline);
    for (unsigned i = 0; local != NULL && i < reader->passive_count; i++) {
        const struct worker_cache_request ask = {
            .worker = local,
            .status = reader->status,
            .block_index = reader->passive[i].block_index,
            .source = reader->passive[i].worker,
            .async = true,
        };
        struct alx_error ignored;

        if (workers_cache(reader->fs->workers, &deadline, &ask, &ignored) != ALX_OK) {
            break; /* the data was read; the next reader tries again */
        }
    }
}

void remote_reader_free(struct remote_reader *reader)
{
    if (reader == NULL) {
        return;
    }
    for (unsigned i = 0; i < STREAMS_MAX; i++) {
        if (reader->streams[i].rpc != NULL) {
            remote_stream_close(&reader->streams[i]);
        }
    }
    cache_passively(reader);
    (void)pthread_cond_destroy(&reader->moved);
    (void)pthread_mutex_destroy(&reader->lock);
    free(reader);
}
