/* ReadBlock. A stream is a state machine. Each event (a request, half-close, drained transport or
 * fetched page) signals it, and one thread at a time advances it as far as possible. Ready pages go
 * to the transport by descriptor, missing pages are prefetched, and data that cannot be cached is
 * read directly from the UFS.
 *
 * The call's arena holds only a box that points to the stream. Jobs keep the stream alive after the
 * call ends, and late callbacks find the box empty. */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "alluxio/block_worker.pb-c.h"
#include "common/base/assert.h"
#include "common/base/ids.h"
#include "common/base/io_memory.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/numbers.h"
#include "worker/parts.h"
#include "worker/rpc/services.h"
#include "worker/tasks/content.h"

#define CHUNK_TAG 0x0a /* the only field that the Java client's decoder accepts */
#define WARM_BYTES (256u << 10)
#define PROBE_BYTES (64u << 10)
#define DIRECT_BYTES_MAX (1u << 20)

struct read_box {
    pthread_mutex_t lock;
    struct read_stream *stream; /* NULL before the start and after the end */
    bool ended;                 /* finished, or cancelled before it started */
};

struct read_stream {
    struct worker *worker;
    struct rpc_call *call; /* until finished */
    struct read_box *box;
    atomic_uint refs, signals;
    atomic_bool half_closed, cancelled;

    /* Used only by the running thread, or by the one job that it waits for. */
    bool finished, looked_up;
    atomic_bool waiting;    /* a job is running and will signal */
    struct alx_error error; /* of that job */
    uint64_t block_id;
    uint64_t position, end, start_stream; /* in the block */
    uint32_t chunk_bytes;
    bool promote, no_cache, ufs_tier, only_known, checked;
    bool retried; /* the cached version was stale; this is the second lookup */
    int64_t mount_id;
    uint64_t block_length;   /* according to the client; 0 if not given */
    uint64_t offset_in_file; /* likewise */
    char *ufs_path;          /* NULL: none */
    uint64_t content_hash;   /* from struct file_info, after the lookup */

    struct cache_file *file; /* a use; NULL when bypassing the cache */
    uint64_t file_base;      /* block offset in @file */
    struct fetch_source *source;
    uint64_t source_base;       /* block offset in the UFS file */
    uint32_t readahead_page;    /* pages before this one were requested */
    uint64_t warm_until;        /* file offset up to which the page cache was warmed */
    uint64_t checked_until;     /* file offset up to which data was verified, if @checked */
    struct cache_file *version; /* a use of the version already sent, which the rest must match */
    struct pool_job job;
    struct fetch fetch;
    struct direct_read direct;
    uint8_t *direct_data;
    bool direct_done;
    char user[]; /* copied, since a job may outlive the call */
};

static void stream_unref(struct read_stream *stream)
{
    if (atomic_fetch_sub(&stream->refs, 1) != 1) {
        return;
    }
    store_put(stream->file);
    store_put(stream->version);
    fetch_source_unref(stream->source);
    free(stream->direct_data);
    free(stream->ufs_path);
    free(stream);
}

static void run_stream(struct read_stream *stream);

/* The caller holds a reference. */
static void signal_stream(struct read_stream *stream)
{
    unsigned seen;

    if (atomic_fetch_add(&stream->signals, 1) != 0) {
        return; /* the running thread checks again */
    }
    do {
        seen = atomic_load(&stream->signals);
        run_stream(stream);
    } while (!atomic_compare_exchange_strong(&stream->signals, &seen, 0));
}

/* Take a reference for a job. Exactly one end_job() must follow. */
static void begin_job(struct read_stream *stream)
{
    (void)atomic_fetch_add(&stream->refs, 1);
    atomic_store(&stream->waiting, true);
}

static void end_job(struct read_stream *stream)
{
    atomic_store(&stream->waiting, false);
    signal_stream(stream);
    stream_unref(stream);
}

/* --- Ending --- */

static void end_call(struct read_stream *stream, const struct alx_error *error)
{
    struct rpc_call *call = stream->call;

    stream->finished = true;
    (void)pthread_mutex_lock(&stream->box->lock);
    stream->box->stream = NULL;
    stream->box->ended = true;
    (void)pthread_mutex_unlock(&stream->box->lock);
    metric_add(stream->worker->metrics.active_reads, -1);
    if (error != NULL) {
        rpc_call_fail(call, error);
    } else {
        rpc_call_finish(call);
    }
    stream_unref(stream); /* the call's reference */
}

static void fail_stream(struct read_stream *stream, enum alx_code code, const char *what)
{
    struct alx_error error = {0};

    (void)alx_fail(&error, code, "%s", what);
    end_call(stream, &error);
}

/* --- Sending --- */

static void release_file(void *context)
{
    store_put(context);
}

static void count_sent(struct read_stream *stream, uint64_t bytes)
{
    const struct worker_metrics *metrics = &stream->worker->metrics;

    metric_add(worker_call_is_local(stream->call) ? metrics->bytes_read_domain
                                                  : metrics->bytes_read_remote,
               (int64_t)bytes);
}

/* Return true if the range is in the page cache, so that sendfile(2) will not block the loop. */
static bool is_resident(int fd, uint64_t offset_bytes, uint64_t bytes)
{
    for (uint64_t at = 0; at < bytes; at += PROBE_BYTES) {
        char byte;
        struct iovec vector = {.iov_base = &byte, .iov_len = 1};

        if (preadv2(fd, &vector, 1, (off_t)(offset_bytes + at), RWF_NOWAIT) < 0 &&
            errno != EOPNOTSUPP) {
            return false; /* or a disk error, which warm_job() reports */
        }
    }
    return true;
}

/* Handle a cache read error. Fall back to reading the UFS directly, to restarting as a miss, or to
 * a retry by the client. */
static void disk_failed(struct read_stream *stream, int error)
{
    bool unread = stream->position == stream->start_stream && !stream->retried;

    store_read_failed(stream->file, error);
    (void)alx_from_errno(&stream->error, error, "reading a cache file");
    stream->error.code = stream->source != NULL ? ALX_RESOURCE_EXHAUSTED
                         : unread               ? ALX_ABORTED
                                                : ALX_UNAVAILABLE;
}

static void warm_job(struct pool_job *job)
{
    struct read_stream *stream = container_of(job, struct read_stream, job);
    uint64_t at = stream->file_base + stream->position;
    uint8_t *buffer = io_memory_new(WARM_BYTES);
    int fd = -1;

    if (cache_file_fd(stream->file, &fd, &stream->error) == ALX_OK && buffer != NULL) {
        while (at < stream->warm_until) {
            uint64_t left = stream->warm_until - at;
            ssize_t n = pread(fd, buffer, left < WARM_BYTES ? (size_t)left : WARM_BYTES, (off_t)at);

            if (n < 0) {
                disk_failed(stream, errno);
            }
            if (n <= 0) {
                break; /* the transport reports the short file */
            }
            at += (uint64_t)n;
        }
    }
    free(buffer);
    end_job(stream);
}

static void check_job(struct pool_job *job)
{
    struct read_stream *stream = container_of(job, struct read_stream, job);

    if (content_check(stream->file, stream->file_base + stream->position,
                      stream->file_base + stream->end, &stream->checked_until,
                      &stream->error) != ALX_OK &&
        stream->error.posix != 0) {
        disk_failed(stream, stream->error.posix);
    }
    end_job(stream);
}

static void start_disk_job(struct read_stream *stream, void (*run_job)(struct pool_job *job))
{
    stream->job.run = run_job;
    begin_job(stream);
    if (pool_submit(stream->worker->disk_pool, &stream->job, &stream->error) != ALX_OK) {
        end_job(stream);
    }
}

/* Send cached data. Return false if a job had to be started first. */
static bool send_cached(struct read_stream *stream, uint64_t bytes)
{
    uint64_t offset = stream->file_base + stream->position;
    uint8_t head[DATA_HEAD_BYTES_MAX];
    struct cache_facts cached = cache_file_facts(stream->file);

    if (stream->checked && offset + bytes > stream->checked_until) {
        start_disk_job(stream, check_job);
        return false;
    }
    if (cached.fd < 0 || (offset + bytes > stream->warm_until && !cached.dir->memory_backed &&
                          !is_resident(cached.fd, offset, bytes))) {
        stream->warm_until = offset + bytes;
        start_disk_job(stream, warm_job);
        return false;
    }
    store_ref(stream->file);
    struct rpc_bytes head_bytes = {
        .data = head, .length_bytes = varint_put_data_head(head, CHUNK_TAG, (size_t)bytes)};
    struct rpc_file_part part = {
        .fd = cached.fd,
        .offset_bytes = offset,
        .length_bytes = (size_t)bytes,
        .release = release_file,
        .context = stream->file,
    };
    rpc_call_send_file(stream->call, head_bytes, part);
    stream->position += bytes;
    metric_add(stream->worker->metrics.bytes_read_cache, (int64_t)bytes);
    count_sent(stream, bytes);
    return true;
}

/* --- Bypassing the cache --- */

static void direct_read_done(struct direct_read *read)
{
    struct read_stream *stream = container_of(read, struct read_stream, direct);

    stream->direct_done = true;
    end_job(stream);
}

static void start_direct(struct read_stream *stream)
{
    uint64_t left = stream->end - stream->position;
    size_t bytes = left < stream->chunk_bytes ? (size_t)left : stream->chunk_bytes;

    bytes = bytes < DIRECT_BYTES_MAX ? bytes : DIRECT_BYTES_MAX;
    stream->direct_data = io_memory_new(bytes);
    if (stream->direct_data == NULL) {
        fail_stream(stream, ALX_RESOURCE_EXHAUSTED, "reading from the UFS: out of memory");
        return;
    }
    stream->direct = (struct direct_read){
        .source = stream->source,
        .same_as = stream->version,
        .offset_bytes = stream->source_base + stream->position,
        .data = stream->direct_data,
        .length_bytes = bytes,
        .done = direct_read_done,
    };
    begin_job(stream);
    direct_read_start(&stream->direct);
}

/* Fail with a UFS error, mapped as in Alluxio. A refusal is also UNAVAILABLE, since another worker
 * may have other credentials. Our client learns that the UFS is at fault and retries for seconds
 * rather than minutes. */
static void fail_from_ufs(struct read_stream *stream, const struct alx_error *error)
{
    static _Atomic long long last_ms;
    struct alx_error mapped = *error;
    bool archived = error->posix == ENODATA; /* no other worker could read it either */

    switch (error->code) {
    case ALX_NOT_FOUND:
    case ALX_ABORTED:
    case ALX_RESOURCE_EXHAUSTED:
    case ALX_INVALID_ARGUMENT:
        break;
    case ALX_UNAVAILABLE: /* these already say whether the UFS or the master failed */
    case ALX_DEADLINE_EXCEEDED:
    case ALX_CANCELLED:
    case ALX_UNAUTHENTICATED:
        mapped.code = ALX_UNAVAILABLE;
        break;
    default:
        if (!archived) {
            mapped.code = ALX_UNAVAILABLE;
            mapped.posix = ALX_ERRNO_UFS_REFUSED;
        }
        break;
    }
    if ((archived || alx_error_is_ufs(&mapped)) && log_every(&last_ms, 10000)) {
        LOG_WARN("event=ufs_read_failed block=%" PRIu64 " code=%s error=\"%s\"", stream->block_id,
                 alx_code_name((int)error->code), log_text(error->message));
    }
    end_call(stream, &mapped);
}

static void finish_direct(struct read_stream *stream)
{
    uint8_t head[DATA_HEAD_BYTES_MAX];
    size_t bytes = stream->direct.read_bytes;

    stream->direct_done = false;
    if (stream->direct.error.code != ALX_OK) {
        fail_from_ufs(stream, &stream->direct.error);
        return;
    }
    if (bytes > 0) {
        struct rpc_bytes head_bytes = {
            .data = head, .length_bytes = varint_put_data_head(head, CHUNK_TAG, bytes)};
        struct rpc_memory_part part = {
            .data = stream->direct_data,
            .length_bytes = bytes,
            .release = free,
            .context = stream->direct_data,
        };

        stream->direct_data = NULL; /* the transport frees it */
        rpc_call_send_memory(stream->call, head_bytes, part);
        stream->position += bytes;
        metric_add(stream->worker->metrics.bytes_read_around, (int64_t)bytes);
        count_sent(stream, bytes);
    } else {
        free(stream->direct_data);
        stream->direct_data = NULL;
    }
    if (bytes < stream->direct.length_bytes) {
        stream->end = stream->position; /* short read: the client detects it */
    }
}

/* Bypass the cache from now on. If data was already sent, require the same version. */
static void bypass_cache(struct read_stream *stream)
{
    if (stream->position > stream->start_stream) {
        stream->version = stream->file;
    } else {
        store_put(stream->file);
    }
    stream->file = NULL;
}

/* --- Fetching --- */

static void on_fetched(struct fetch *fetch, const struct alx_error *error)
{
    struct read_stream *stream = container_of(fetch, struct read_stream, fetch);

    if (error != NULL) {
        stream->error = *error;
    }
    end_job(stream);
}

static void start_readahead(struct read_stream *stream)
{
    uint64_t page_bytes = cache_file_facts(stream->file).page_bytes;
    uint64_t from = stream->file_base + stream->position;
    uint64_t to = stream->file_base + stream->end;
    uint32_t first = (uint32_t)(from / page_bytes);
    /* A reader that starts at a block boundary has probably read the earlier blocks. */
    uint64_t start_stream = stream->start_stream > 0 ? stream->file_base + stream->start_stream : 0;
    uint64_t ahead_bytes = fetch_readahead_bytes(stream->source, from - start_stream);
    uint32_t end;

    if (to - from > ahead_bytes) {
        to = from + ahead_bytes;
    }
    end = (uint32_t)((to + page_bytes - 1) / page_bytes);
    first = first > stream->readahead_page ? first : stream->readahead_page;
    /* In steps of half the window, so that requests stay large. */
    if (first < end &&
        (stream->readahead_page == 0 ||
         end == (uint32_t)((stream->file_base + stream->end + page_bytes - 1) / page_bytes) ||
         (uint64_t)(end - first) * page_bytes >= ahead_bytes / 2)) {
        fetch_readahead(stream->worker->fetcher, stream->file, stream->source, first, end - first);
        stream->readahead_page = end;
    }
}

static void start_fetch(struct read_stream *stream)
{
    uint64_t offset = stream->file_base + stream->position;

    stream->readahead_page = 0; /* earlier readahead may have failed or been evicted */
    start_readahead(stream);
    stream->fetch = (struct fetch){
        .fetcher = stream->worker->fetcher,
        .file = stream->file,
        .source = stream->source,
        .first = (uint32_t)(offset / cache_file_facts(stream->file).page_bytes),
        .count = 1,
        .done = on_fetched,
    };
    begin_job(stream);
    fetch_start(&stream->fetch);
}

/* --- Lookup --- */

/* Limit the range to the block's length in the cache file. */
static void bound_by_file(struct read_stream *stream)
{
    struct cache_facts cached = cache_file_facts(stream->file);
    uint32_t sequence = id_sequence(stream->block_id);
    uint64_t length = piece_length(cached.length_bytes, cached.block_size_bytes, sequence);

    stream->file_base = sequence * cached.block_size_bytes;
    stream->end = stream->end < length ? stream->end : length;
}

/* Obtain the cache file, if caching is allowed. NOT_FOUND: the file is gone or has another UFS
 * path. *out_may_read, set even on failure, is true if the caller may read the requested UFS
 * path. */
static enum alx_code obtain_file(struct read_stream *stream, bool *out_may_read,
                                 struct alx_error *err)
{
    struct worker *worker = stream->worker;
    bool trusted = master_client_knows_superuser(worker->master, stream->user);
    uint64_t file_id = id_file_of_block(stream->block_id);
    struct file_info info;
    struct file_facts facts;
    uint64_t offset, length = 0;
    bool same_path = false;
    enum alx_code code;

    *out_may_read = trusted;
    for (unsigned tries = 0; tries < 2; tries++) {
        code = master_client_file_info(worker->master, file_id, stream->retried || tries > 0, &info,
                                       err);
        if (code != ALX_OK) {
            return code;
        }
        offset = id_sequence(stream->block_id) * info.block_size_bytes;
        length = offset < info.length_bytes ? info.length_bytes - offset : 0;
        length = length < info.block_size_bytes ? length : info.block_size_bytes;
        same_path =
            info.ufs_path[0] == '\0' ? trusted : strcmp(info.ufs_path, stream->ufs_path) == 0;
        if (same_path && (trusted || info.mount_id == stream->mount_id) &&
            (stream->block_length == 0 || length == stream->block_length)) {
            break; /* on a mismatch, our information or the client's is stale */
        }
    }
    if (!same_path) {
        return alx_fail(err, ALX_NOT_FOUND, "file %" PRIu64 " is no longer %s", file_id,
                        stream->ufs_path);
    }
    if (!trusted) { /* the same URI may be mounted from another endpoint, too */
        stream->mount_id = info.mount_id;
    }
    *out_may_read = true;
    if (stream->no_cache) {
        return ALX_OK;
    }
    stream->content_hash = info.content_hash;
    facts = (struct file_facts){
        .file_id = file_id,
        .length_bytes = info.length_bytes,
        .block_size_bytes = info.block_size_bytes,
        .ufs_path = stream->ufs_path,
        .mount_id = stream->mount_id,
    };
    return store_obtain(worker->store, &facts, &stream->file, err);
}

/* Return a use of the file if the whole block is cached with the length that the client expects, or
 * else NULL. Another length means a stale version that the master has not removed yet. */
static struct cache_file *cached_block(struct read_stream *stream)
{
    struct store *store = stream->worker->store;
    struct cache_file *file = store_has_block(store, stream->block_id)
                                  ? store_get(store, id_file_of_block(stream->block_id))
                                  : NULL;

    if (file != NULL && stream->block_length != 0 && stream->ufs_path != NULL) {
        struct cache_facts cached = cache_file_facts(file);

        if (piece_length(cached.length_bytes, cached.block_size_bytes,
                         id_sequence(stream->block_id)) != stream->block_length) {
            store_put(file);
            file = NULL;
        }
    }
    return file;
}

static void lookup_job(struct pool_job *job)
{
    struct read_stream *stream = container_of(job, struct read_stream, job);
    struct worker *worker = stream->worker;
    struct alx_error err = {0};
    enum alx_code code = ALX_OK;
    bool may_read = true;

    if (master_client_check_reader(worker->master, id_file_of_block(stream->block_id), stream->user,
                                   &stream->error) != ALX_OK) {
        end_job(stream);
        return;
    }
    if (stream->promote &&
        store_move(worker->store, id_file_of_block(stream->block_id), "", &err) != ALX_OK) {
        LOG_DEBUG("event=promote_failed block=%" PRIu64 " error=\"%s\"", stream->block_id,
                  log_text(err.message));
    }
    stream->file = cached_block(stream);
    if (stream->file == NULL && stream->ufs_path == NULL && !stream->ufs_tier) {
        (void)alx_fail(&stream->error, ALX_NOT_FOUND, "BlockMeta not found for blockId %" PRIu64,
                       stream->block_id);
        end_job(stream);
        return;
    }
    if (stream->file == NULL && stream->ufs_path != NULL) {
        code = obtain_file(stream, &may_read, &err);
    }
    if (code == ALX_NOT_FOUND || !may_read) {
        stream->error = err;
        end_job(stream);
        return;
    }
    if (stream->ufs_tier && stream->ufs_path == NULL) {
        stream->source =
            fetch_source_new_ufs_block(worker->fetcher, stream->mount_id, stream->block_id);
        stream->source_base = 0;
    } else if (stream->ufs_path != NULL) {
        stream->source = fetch_source_new(worker->fetcher, stream->mount_id, stream->ufs_path,
                                          stream->content_hash);
        stream->source_base = stream->offset_in_file;
    }
    /* Without the master the file length is unknown, so read the UFS without caching. */
    if (code != ALX_OK) {
        static _Atomic long long last_ms;

        if (log_every(&last_ms, 10000)) {
            LOG_WARN("event=read_around_cache block=%" PRIu64 " error=\"%s\"", stream->block_id,
                     log_text(err.message));
        }
    }
    if (stream->file == NULL || !store_has_block(worker->store, stream->block_id)) {
        metric_add(worker->metrics.blocks_read_ufs, 1);
    }
    end_job(stream);
}

static void start_lookup(struct read_stream *stream)
{
    store_put(stream->file);
    stream->file = NULL;
    fetch_source_unref(stream->source);
    stream->source = NULL;
    stream->looked_up = false;
    stream->checked_until = 0;
    stream->job.run = lookup_job;
    begin_job(stream);
    if (pool_submit(stream->worker->lookup_pool, &stream->job, &stream->error) != ALX_OK) {
        end_job(stream);
    }
}

static void after_lookup(struct read_stream *stream)
{
    stream->looked_up = true;
    if (stream->file != NULL) {
        bound_by_file(stream);
    } else if (stream->block_length != 0 && stream->end > stream->block_length) {
        stream->end = stream->block_length;
    }
    if (stream->start_stream > stream->end) {
        fail_stream(stream, ALX_INVALID_ARGUMENT, "the offset lies behind the end of the block");
    } else if (stream->file == NULL && stream->source == NULL) {
        fail_stream(stream, ALX_RESOURCE_EXHAUSTED, "reading a block: out of memory");
    }
}

/* --- State machine --- */

static void handle_error(struct read_stream *stream)
{
    struct alx_error error = stream->error;

    alx_error_clear(&stream->error);
    if (error.code == ALX_ABORTED && stream->file != NULL &&
        stream->position == stream->start_stream && !stream->retried) {
        stream->retried = true;
        start_lookup(stream);
        return;
    }
    if (stream->only_known && error.code == ALX_ABORTED && error.posix != ESTALE) {
        end_call(stream, &error); /* the client syncs the metadata and retries */
        return;
    }
    if (stream->file != NULL && stream->source != NULL &&
        (error.code == ALX_RESOURCE_EXHAUSTED ||
         (error.code == ALX_ABORTED && stream->position == stream->start_stream))) {
        bypass_cache(stream);
        return;
    }
    if (stream->source == NULL && (stream->file == NULL || error.code == ALX_NOT_FOUND)) {
        end_call(stream, &error);
        return;
    }
    fail_from_ufs(stream, &error);
}

static void run_stream(struct read_stream *stream)
{
    while (!stream->finished) {
        uint64_t left;

        if (atomic_load(&stream->cancelled)) {
            fail_stream(stream, ALX_CANCELLED, "the client went away");
            return;
        }
        if (atomic_load(&stream->half_closed)) {
            end_call(stream, NULL); /* the client wants no more data */
            return;
        }
        if (atomic_load(&stream->waiting)) {
            return;
        }
        /* Record the job's waits here, since the call may end before a job does. */
        rpc_call_keep_waits(stream->call);
        if (stream->error.code != ALX_OK) {
            handle_error(stream);
            continue;
        }
        if (!stream->looked_up) {
            after_lookup(stream);
            continue;
        }
        if (stream->direct_done) {
            finish_direct(stream);
            continue;
        }
        left = stream->end - stream->position;
        if (left == 0) {
            end_call(stream, NULL);
            return;
        }
        if (rpc_call_queued_bytes(stream->call) >= worker_read_buffer_bytes(stream->worker)) {
            return; /* on_writable resumes the stream */
        }
        if (stream->file == NULL) {
            start_direct(stream);
            continue;
        }
        uint64_t ready = store_ready_bytes(stream->file, stream->file_base + stream->position,
                                           left < stream->chunk_bytes ? left : stream->chunk_bytes);
        if (ready == 0) {
            start_fetch(stream);
        } else if (send_cached(stream, ready) && stream->source != NULL) {
            start_readahead(stream);
        }
    }
}

/* --- Callbacks, on the call's loop --- */

void read_block_start(void *service, struct rpc_call *call)
{
    struct read_box *box = arena_zalloc(rpc_call_arena(call), sizeof(*box));

    (void)service;
    if (box == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    /* Never destroyed: it is in the arena, and an unlocked mutex holds no resources. */
    (void)pthread_mutex_init(&box->lock, NULL);
    rpc_call_set_state(call, box);
}

/* Return a reference to the stream, or NULL. */
static struct read_stream *stream_of(struct rpc_call *call)
{
    struct read_box *box = rpc_call_state(call);
    struct read_stream *stream = NULL;

    if (box != NULL) {
        (void)pthread_mutex_lock(&box->lock);
        stream = box->stream;
        if (stream != NULL) {
            (void)atomic_fetch_add(&stream->refs, 1);
        }
        (void)pthread_mutex_unlock(&box->lock);
    }
    return stream;
}

static bool has_ended(struct read_box *box)
{
    bool ended;

    (void)pthread_mutex_lock(&box->lock);
    ended = box->ended;
    (void)pthread_mutex_unlock(&box->lock);
    return ended;
}

static enum alx_code parse_request(struct read_stream *stream,
                                   const Alluxio__Grpc__Block__ReadRequest *wire,
                                   struct alx_error *err)
{
    const Alluxio__Proto__Dataserver__OpenUfsBlockOptions *ufs = wire->open_ufs_block_options;
    int64_t chunk = wire->has_chunk_size && wire->chunk_size > 0 ? wire->chunk_size : 1 << 20;

    if (!wire->has_block_id || wire->block_id < 0 || wire->offset < 0 || wire->length <= 0 ||
        (uint64_t)wire->offset > LIMIT_BLOCK_BYTES) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "ReadBlock: block %" PRId64 ", offset %" PRId64 ", length %" PRId64,
                        wire->block_id, wire->offset, wire->length);
    }
    stream->block_id = (uint64_t)wire->block_id;
    stream->position = stream->start_stream = (uint64_t)wire->offset;
    stream->end = (uint64_t)wire->length > LIMIT_BLOCK_BYTES
                      ? stream->start_stream + LIMIT_BLOCK_BYTES
                      : stream->start_stream + (uint64_t)wire->length;
    stream->chunk_bytes = chunk < worker_chunk_bytes_max(stream->worker)
                              ? (uint32_t)chunk
                              : worker_chunk_bytes_max(stream->worker);
    stream->only_known = wire->only_known;
    stream->checked = wire->checked;
    if (stream->checked && stream->chunk_bytes > CONTENT_CHECK_BYTES) {
        stream->chunk_bytes = CONTENT_CHECK_BYTES; /* each chunk is verified in one job */
    }
    stream->promote = wire->promote && store_tier_count(stream->worker->store) > 1;
    if (ufs == NULL) {
        return ALX_OK;
    }
    stream->no_cache = ufs->no_cache;
    stream->ufs_tier = ufs->block_in_ufs_tier;
    stream->mount_id = ufs->mountid;
    if (ufs->block_size < 0 || ufs->offset_in_file < 0 ||
        (uint64_t)ufs->offset_in_file > LIMIT_FILE_BYTES) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "ReadBlock: UFS offset %" PRId64 ", length %" PRId64, ufs->offset_in_file,
                        ufs->block_size);
    }
    stream->block_length = (uint64_t)ufs->block_size;
    stream->offset_in_file = (uint64_t)ufs->offset_in_file;
    if (ufs->ufs_path != NULL && ufs->ufs_path[0] != '\0') {
        stream->ufs_path = strdup(ufs->ufs_path);
        if (stream->ufs_path == NULL) {
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "ReadBlock: out of memory");
        }
    }
    return ALX_OK;
}

/* Serve a cached block immediately. Otherwise look it up in a pool. */
static void start_stream(struct read_stream *stream)
{
    struct worker *worker = stream->worker;

    metric_add(worker->metrics.blocks_accessed, 1);
    metric_add(worker->metrics.blocks_read_remote, 1);
    store_count_read(worker->store, stream->mount_id, stream->ufs_path,
                     store_has_block(worker->store, stream->block_id));
    if (!stream->promote && master_client_knows_reader(
                                worker->master, id_file_of_block(stream->block_id), stream->user)) {
        stream->file = cached_block(stream);
    }
    if (stream->file == NULL || (stream->ufs_path != NULL &&
                                 (stream->checked || !cache_file_facts(stream->file).complete))) {
        /* A fully cached block needs a source too if a page may fail verification. */
        start_lookup(stream);
        return;
    }
    signal_stream(stream);
}

void read_block_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct worker *worker = service;
    struct read_box *box = rpc_call_state(call);
    struct read_stream *stream = stream_of(call);
    struct alx_error err = {0};
    Alluxio__Grpc__Block__ReadRequest *wire;
    const char *user = rpc_call_user(call);
    enum alx_code code = ALX_OK;

    if (stream != NULL) {
        stream_unref(stream); /* an ack (offset_received); transport flow control suffices */
        return;
    }
    if (box == NULL || has_ended(box)) {
        return;
    }
    wire = (Alluxio__Grpc__Block__ReadRequest *)rpc_call_unpack(
        call, &alluxio__grpc__block__read_request__descriptor, message, &err);
    if (wire != NULL && wire->has_offset_received) {
        return; /* an ack without a request */
    }
    stream = wire != NULL ? calloc(1, sizeof(*stream) + strlen(user) + 1) : NULL;
    if (wire == NULL) {
        code = err.code;
    } else if (stream == NULL) {
        code = alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "ReadBlock: out of memory");
    } else {
        stream->worker = worker;
        stream->call = call;
        stream->box = box;
        memcpy(stream->user, user, strlen(user) + 1);
        atomic_init(&stream->refs, 2); /* the call's and ours */
        code = parse_request(stream, wire, &err);
    }
    if (code != ALX_OK) {
        (void)pthread_mutex_lock(&box->lock);
        box->ended = true;
        (void)pthread_mutex_unlock(&box->lock);
        if (stream != NULL) {
            free(stream->ufs_path);
            free(stream);
        }
        rpc_call_fail(call, &err);
        return;
    }
    metric_add(worker->metrics.active_reads, 1);
    (void)pthread_mutex_lock(&box->lock);
    box->stream = stream;
    (void)pthread_mutex_unlock(&box->lock);
    start_stream(stream);
    stream_unref(stream);
}

/* End a call that has no stream. Return false if it already ended or never started. */
static bool end_unstarted(struct read_box *box)
{
    bool ended = true;

    if (box != NULL) {
        (void)pthread_mutex_lock(&box->lock);
        ended = box->ended;
        box->ended = true;
        (void)pthread_mutex_unlock(&box->lock);
    }
    return !ended;
}

void read_block_half_close(void *service, struct rpc_call *call)
{
    struct read_stream *stream = stream_of(call);

    (void)service;
    if (stream != NULL) {
        atomic_store(&stream->half_closed, true);
        signal_stream(stream);
        stream_unref(stream);
    } else if (end_unstarted(rpc_call_state(call))) {
        rpc_call_finish(call);
    }
}

void read_block_writable(void *service, struct rpc_call *call)
{
    struct read_stream *stream = stream_of(call);

    (void)service;
    if (stream != NULL) {
        signal_stream(stream);
        stream_unref(stream);
    }
}

void read_block_cancel(void *service, struct rpc_call *call)
{
    struct read_stream *stream = stream_of(call);

    (void)service;
    if (stream != NULL) {
        atomic_store(&stream->cancelled, true);
        signal_stream(stream);
        stream_unref(stream);
    } else if (end_unstarted(rpc_call_state(call))) {
        rpc_call_fail_with(call, ALX_CANCELLED, "cancelled");
    }
}
