/* Short circuit for Alluxio's own clients: returns the path of a cached block, or of a file to
 * write a block into. A stream handles one request at a time, in a pool, and is allocated in its
 * call's arena. */
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "alluxio/block_worker.pb-c.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/messages.h"
#include "worker/parts.h"
#include "worker/rpc/inbox.h"
#include "worker/rpc/services.h"

/* --- OpenLocalBlock --- */

/* How long to wait for a block copy: about the time that streaming it would take. */
#define COPY_WAIT_MS 100u

struct open_local {
    struct worker *worker;
    struct rpc_call *call;
    pthread_mutex_t lock;
    bool requested, busy, half_closed, cancelled, ended;
    uint64_t block_id;
    bool promote;
    struct cache_file *file; /* a use, held while a job runs */
    struct block_share share;
    struct pool_job job;
    struct fetch fetch;
};

/* End the stream if no job is running and there is an @error, a half-close or a cancellation. */
static void maybe_end_open(struct open_local *stream, const struct alx_error *error)
{
    struct alx_error cancelled = {0};
    bool end, was_cancelled;

    (void)pthread_mutex_lock(&stream->lock);
    was_cancelled = stream->cancelled;
    end = !stream->ended && !stream->busy &&
          (error != NULL || stream->half_closed || stream->cancelled);
    stream->ended = stream->ended || end;
    (void)pthread_mutex_unlock(&stream->lock);
    if (!end) {
        return;
    }
    block_share_close(&stream->share);
    if (error == NULL && was_cancelled) {
        (void)alx_fail(&cancelled, ALX_CANCELLED, "the reader went away");
        error = &cancelled;
    }
    if (error != NULL) {
        rpc_call_fail(stream->call, error);
    } else {
        rpc_call_finish(stream->call);
    }
}

static void end_open_job(struct open_local *stream, const struct alx_error *error)
{
    store_put(stream->file);
    stream->file = NULL;
    (void)pthread_mutex_lock(&stream->lock);
    stream->busy = false;
    (void)pthread_mutex_unlock(&stream->lock);
    maybe_end_open(stream, error);
}

/* Fail with NOT_FOUND, the only code that makes the client stream from this worker instead of
 * abandoning it. */
static void end_without_path(struct open_local *stream, struct alx_error err)
{
    err.code = ALX_NOT_FOUND;
    end_open_job(stream, &err);
}

/* Share a block whose pages are all verified. */
static void share_job(struct pool_job *job)
{
    struct open_local *stream = container_of(job, struct open_local, job);
    Alluxio__Grpc__Block__OpenLocalBlockResponse reply =
        ALLUXIO__GRPC__BLOCK__OPEN_LOCAL_BLOCK_RESPONSE__INIT;
    struct alx_error err = {0};

    if (block_share_open(stream->file, id_sequence(stream->block_id), COPY_WAIT_MS, &stream->share,
                         &err) != ALX_OK) {
        end_without_path(stream, err);
        return;
    }
    reply.path = stream->share.path;
    rpc_call_send(stream->call, &reply.base);
    metric_add(stream->worker->metrics.blocks_read_local, 1);
    end_open_job(stream, NULL);
}

/* Runs on the thread that verified the last page, which must not wait for a copy. */
static void block_checked(struct fetch *fetch, const struct alx_error *error)
{
    struct open_local *stream = container_of(fetch, struct open_local, fetch);
    struct alx_error err = {0};

    stream->job.run = share_job;
    if (error != NULL) {
        end_without_path(stream, *error);
    } else if (pool_submit(stream->worker->lookup_pool, &stream->job, &err) != ALX_OK) {
        end_without_path(stream, err);
    }
}

static void check_and_share(struct open_local *stream)
{
    struct cache_facts cached = cache_file_facts(stream->file);
    uint32_t sequence = id_sequence(stream->block_id);
    uint64_t length = piece_length(cached.length_bytes, cached.block_size_bytes, sequence);
    uint32_t first = (uint32_t)(sequence * cached.block_size_bytes / cached.page_bytes);
    uint32_t count = (uint32_t)((length + cached.page_bytes - 1) / cached.page_bytes);

    if (store_first_not_ready(stream->file, first, count) == first + count) {
        share_job(&stream->job);
        return;
    }
    stream->fetch = (struct fetch){
        .fetcher = stream->worker->fetcher,
        .file = stream->file,
        .first = first,
        .count = count,
        .done = block_checked,
    };
    fetch_start(&stream->fetch);
}

static void open_job(struct pool_job *job)
{
    struct open_local *stream = container_of(job, struct open_local, job);
    struct store *store = stream->worker->store;
    struct alx_error err = {0};
    uint64_t file_id = id_file_of_block(stream->block_id);

    if (!conf_bool(stream->worker->conf, CONF_ALLUXIO_USER_SHORT_CIRCUIT_ENABLED)) {
        (void)alx_fail(&err, ALX_NOT_FOUND, /* the client falls back to streaming */
                       "alluxio.user.short.circuit.enabled=false: no block is given by path");
        end_open_job(stream, &err);
        return;
    }
    if (master_client_check_reader(stream->worker->master, file_id, rpc_call_user(stream->call),
                                   &err) != ALX_OK) {
        end_open_job(stream, &err);
        return;
    }
    if (stream->promote && store_tier_count(store) > 1 &&
        store_move(store, file_id, "", &err) != ALX_OK) {
        LOG_DEBUG("event=promote_failed block=%" PRIu64 " error=\"%s\"", stream->block_id,
                  log_text(err.message));
    }
    if (store_has_block(store, stream->block_id)) {
        stream->file = store_get(store, file_id);
    }
    if (stream->file == NULL) {
        (void)alx_fail(&err, ALX_NOT_FOUND, "BlockMeta not found for blockId %" PRIu64,
                       stream->block_id);
        end_open_job(stream, &err);
        return;
    }
    check_and_share(stream);
}

void open_local_start(void *service, struct rpc_call *call)
{
    struct open_local *stream = arena_zalloc(rpc_call_arena(call), sizeof(*stream));

    if (stream == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    stream->worker = service;
    stream->call = call;
    (void)pthread_mutex_init(&stream->lock, NULL); /* in the arena, so never destroyed */
    rpc_call_set_state(call, stream);
}

void open_local_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct open_local *stream = rpc_call_state(call);
    struct worker *worker = service;
    struct alx_error err = {0};
    Alluxio__Grpc__Block__OpenLocalBlockRequest *wire;

    if (stream == NULL) {
        return;
    }
    wire = (Alluxio__Grpc__Block__OpenLocalBlockRequest *)rpc_call_unpack(
        call, &alluxio__grpc__block__open_local_block_request__descriptor, message, &err);
    (void)pthread_mutex_lock(&stream->lock);
    if (wire != NULL && (wire->block_id < 0 || id_is_file((uint64_t)wire->block_id))) {
        (void)alx_fail(&err, ALX_INVALID_ARGUMENT, "OpenLocalBlock: %" PRId64 " is no block id",
                       wire->block_id);
        wire = NULL;
    } else if (wire != NULL && stream->requested) {
        (void)alx_fail(&err, ALX_INTERNAL, "OpenLocalBlock: one request a stream");
        wire = NULL;
    } else if (wire != NULL) {
        stream->requested = stream->busy = true;
        stream->block_id = (uint64_t)wire->block_id;
        stream->promote = wire->promote;
        stream->job.run = open_job;
    }
    (void)pthread_mutex_unlock(&stream->lock);
    if (wire == NULL) {
        maybe_end_open(stream, &err);
    } else if (pool_submit(worker->lookup_pool, &stream->job, &err) != ALX_OK) {
        end_open_job(stream, &err);
    }
}

static void end_open_input(struct open_local *stream, bool cancelled)
{
    if (stream == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&stream->lock);
    stream->half_closed = true;
    stream->cancelled = stream->cancelled || cancelled;
    (void)pthread_mutex_unlock(&stream->lock);
    maybe_end_open(stream, NULL);
}

void open_local_half_close(void *service, struct rpc_call *call)
{
    (void)service;
    end_open_input(rpc_call_state(call), false);
}

void open_local_cancel(void *service, struct rpc_call *call)
{
    (void)service;
    end_open_input(rpc_call_state(call), true);
}

/* --- CreateLocalBlock --- */

struct create_local {
    struct worker *worker;
    struct rpc_call *call;
    struct inbox inbox;
    struct staging_file *file;
    uint64_t block_id;
    bool pin;
};

/* Always discard an uncommitted block. Clients set cleanup_on_failure=false only to move it to
 * Alluxio's UFS tier, which is not supported. */
static void end_create(struct inbox *inbox)
{
    staging_abort(container_of(inbox, struct create_local, inbox)->file);
}

static enum alx_code create_block(struct create_local *stream,
                                  const Alluxio__Grpc__Block__CreateLocalBlockRequest *wire,
                                  struct alx_error *err)
{
    struct worker *worker = stream->worker;
    Alluxio__Grpc__Block__CreateLocalBlockResponse reply =
        ALLUXIO__GRPC__BLOCK__CREATE_LOCAL_BLOCK_RESPONSE__INIT;
    struct staging_options options = {
        .id = (uint64_t)wire->block_id,
        .reserve_bytes = (uint64_t)wire->space_to_reserve,
        .timeout_ms = worker_space_wait_ms(worker),
        .medium = text_or_empty(wire->medium_type),
        .shared = true,
    };
    enum alx_code code;

    if (stream->file != NULL) {
        return alx_fail(err, ALX_INTERNAL, "CreateLocalBlock: one block a stream");
    }
    if (store_has_block(worker->store, options.id)) {
        return alx_fail(err, ALX_INTERNAL, "block %" PRIu64 " is cached already", options.id);
    }
    code = staging_create(worker->store, &options, &stream->file, err);
    if (code == ALX_ALREADY_EXISTS) {
        err->code = code = ALX_INTERNAL; /* as in Alluxio */
    }
    if (code != ALX_OK) {
        return code;
    }
    stream->block_id = options.id;
    stream->pin = wire->pin_on_create;
    reply.path = (char *)(uintptr_t)staging_path(stream->file);
    rpc_call_send(stream->call, &reply.base);
    return ALX_OK;
}

static enum alx_code reserve_more(struct create_local *stream,
                                  const Alluxio__Grpc__Block__CreateLocalBlockRequest *wire,
                                  struct alx_error *err)
{
    /* The reply must have no path, or the client fails. */
    Alluxio__Grpc__Block__CreateLocalBlockResponse reply =
        ALLUXIO__GRPC__BLOCK__CREATE_LOCAL_BLOCK_RESPONSE__INIT;
    enum alx_code code;

    if (stream->file == NULL) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "CreateLocalBlock: reserve before create");
    }
    code = staging_reserve(stream->file, (uint64_t)wire->space_to_reserve,
                           worker_space_wait_ms(stream->worker), err);
    if (code == ALX_OK) {
        rpc_call_send(stream->call, &reply.base);
    }
    return code;
}

static enum alx_code commit_created(struct inbox *inbox, struct alx_error *err)
{
    struct create_local *stream = container_of(inbox, struct create_local, inbox);
    struct worker *worker = stream->worker;
    /* A pin means that it will be persisted later, so sync it. */
    struct staging_commit commit = {
        .unpersisted = true, .sync = stream->pin, .timeout_ms = worker_space_wait_ms(worker)};
    struct staging_file *file = stream->file;
    struct cache_file *cached;
    const struct tier_dir *dir = NULL;
    uint64_t length = 0;
    enum alx_code code;

    if (file == NULL) {
        return ALX_OK;
    }
    code = worker_write_facts(worker, stream->call, stream->block_id, &commit.facts, err);
    if (code != ALX_OK) {
        return code;
    }
    stream->file = NULL;
    code = staging_commit_block(file, stream->block_id, &commit, &length, err);
    if (code == ALX_OK) {
        cached = store_get(worker->store, commit.facts.file_id);
        dir = cached != NULL ? cache_file_facts(cached).dir : NULL;
        store_put(cached);
        code = dir != NULL ? worker_commit_block(worker, stream->block_id, length, dir, err)
                           : alx_fail(err, ALX_ABORTED, "block %" PRIu64 " was removed at once",
                                      stream->block_id);
    }
    return code;
}

static enum alx_code handle_create(struct inbox *inbox, struct rpc_bytes message,
                                   struct alx_error *err)
{
    struct create_local *stream = container_of(inbox, struct create_local, inbox);
    const Alluxio__Grpc__Block__CreateLocalBlockRequest *wire = (const void *)rpc_call_unpack(
        stream->call, &alluxio__grpc__block__create_local_block_request__descriptor, message, err);

    if (wire == NULL) {
        return err->code;
    }
    if (wire->block_id < 0 || id_is_file((uint64_t)wire->block_id) || wire->space_to_reserve < 0 ||
        (uint64_t)wire->space_to_reserve > LIMIT_BLOCK_BYTES ||
        (wire->medium_type != NULL && strlen(wire->medium_type) >= TIER_NAME_BYTES)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "CreateLocalBlock: block %" PRId64 ", %" PRId64 " bytes", wire->block_id,
                        wire->space_to_reserve);
    }
    return wire->only_reserve_space ? reserve_more(stream, wire, err)
                                    : create_block(stream, wire, err);
}

void create_local_start(void *service, struct rpc_call *call)
{
    struct create_local *stream = arena_zalloc(rpc_call_arena(call), sizeof(*stream));

    if (stream == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    stream->worker = service;
    stream->call = call;
    stream->inbox = (struct inbox){.process = handle_create,
                                   .finish = commit_created,
                                   .clean_up = end_create,
                                   .pool = stream->worker->write_pool};
    inbox_start(&stream->inbox, call);
}
