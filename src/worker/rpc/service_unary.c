/* The unary calls of BlockWorker, and its method table. Blocking work runs in a pool. A request
 * lives in the call's arena until the reply. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "alluxio/block_worker.pb-c.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/messages.h"
#include "common/base/path.h"
#include "worker/parts.h"
#include "worker/rpc/inbox.h"
#include "worker/rpc/services.h"
#include "worker/tasks/cache_task.h"

/* Asynchronous requests wait only briefly for space, to free the pool thread. */
#define ASYNC_SPACE_WAIT_MS 1000u
/* RemoveBlock and MoveBlock may arrive while the block is still in use after a write or fetch. */
#define IN_USE_WAIT_MS 1000u

#define SERVICE "/alluxio.grpc.block.BlockWorker/"
#define LOAD_BLOCKS_MAX 100000u

/* --- Cache, AsyncCache --- */

struct cache_call {
    struct worker *worker;
    struct rpc_call *call; /* NULL if already answered */
    struct cache_task task;
    struct pool_job job;
    char texts[]; /* source host, UFS path */
};

static void count_cached(struct worker *worker, const struct cache_task *task, enum alx_code code)
{
    const struct worker_metrics *metrics = &worker->metrics;
    bool remote = task->source_host != NULL, async = !task->wanted;

    if (code != ALX_OK) {
        metric_add(metrics->cache_failed, 1);
        metric_add(metrics->async_failed, async);
        return;
    }
    metric_add(metrics->cache_succeeded, 1);
    metric_add(metrics->async_succeeded, async);
    metric_add(remote ? metrics->cache_remote : metrics->cache_ufs, 1);
    metric_add(remote ? metrics->async_remote : metrics->async_ufs, async);
    metric_add(metrics->cache_bytes, (int64_t)task->cached_bytes);
}

static void cache_job(struct pool_job *job)
{
    struct cache_call *call = container_of(job, struct cache_call, job);
    struct alx_error err = {0};
    enum alx_code code = cache_task_run(call->worker, &call->task, &err);

    count_cached(call->worker, &call->task, code);
    if (call->call != NULL && code == ALX_OK) {
        rpc_call_reply_empty(call->call);
    } else if (call->call != NULL) {
        if (code == ALX_RESOURCE_EXHAUSTED) {
            err.code = ALX_CANCELLED; /* Alluxio's code for lack of space */
        }
        rpc_call_fail(call->call, &err);
    } else if (code != ALX_OK) {
        static _Atomic long long last_ms;

        if (log_every(&last_ms, 10000)) {
            LOG_WARN("event=cache_failed block=%" PRIu64 " code=%s error=\"%s\" action=none",
                     call->task.block_id, alx_code_name((int)code), log_text(err.message));
        }
    }
    free(call);
}

static bool is_this_worker(const struct worker *worker, const char *host, int32_t port)
{
    return port == worker->address.rpc_port &&
           (strcmp(host, worker->address.host) == 0 ||
            (worker->address.container_host[0] != '\0' &&
             strcmp(host, worker->address.container_host) == 0));
}

/* Return true if the block is to be copied from another worker. */
static bool is_elsewhere(const struct worker *worker,
                         const Alluxio__Grpc__Block__CacheRequest *wire)
{
    return wire->source_host != NULL && wire->source_host[0] != '\0' &&
           !is_this_worker(worker, wire->source_host, wire->source_port);
}

static struct cache_call *new_cache_call(struct worker *worker,
                                         const Alluxio__Grpc__Block__CacheRequest *wire,
                                         struct alx_error *err)
{
    const Alluxio__Proto__Dataserver__OpenUfsBlockOptions *ufs = wire->open_ufs_block_options;
    const char *host = text_or_empty(wire->source_host);
    const char *path = ufs != NULL ? text_or_empty(ufs->ufs_path) : "";
    struct cache_call *call;

    if (wire->block_id < 0 || id_is_file((uint64_t)wire->block_id) || wire->length < 0 ||
        (uint64_t)wire->length > LIMIT_BLOCK_BYTES || strlen(host) > 255 ||
        strlen(path) > LIMIT_PATH_BYTES) {
        (void)alx_fail(err, ALX_INVALID_ARGUMENT, "Cache: block %" PRId64 ", length %" PRId64,
                       wire->block_id, wire->length);
        return NULL;
    }
    call = calloc(1, sizeof(*call) + strlen(host) + strlen(path) + 2);
    if (call == NULL) {
        (void)alx_fail(err, ALX_RESOURCE_EXHAUSTED, "Cache: out of memory");
        return NULL;
    }
    memcpy(call->texts, host, strlen(host) + 1);
    memcpy(call->texts + strlen(host) + 1, path, strlen(path) + 1);
    call->worker = worker;
    call->job.run = cache_job;
    call->task = (struct cache_task){
        .block_id = (uint64_t)wire->block_id,
        .length_bytes = (uint64_t)wire->length,
        .source_host = is_elsewhere(worker, wire) ? call->texts : NULL,
        .source_port = (uint16_t)wire->source_port,
        .ufs_path = path[0] != '\0' ? call->texts + strlen(host) + 1 : NULL,
        .mount_id = ufs != NULL ? ufs->mountid : -1,
    };
    return call;
}

/* Cache a block. The caller's read permission has been checked. */
static void cache_block(struct worker *worker, struct rpc_call *rpc,
                        const Alluxio__Grpc__Block__CacheRequest *wire)
{
    const Alluxio__Proto__Dataserver__OpenUfsBlockOptions *ufs = wire->open_ufs_block_options;
    struct alx_error err = {0};
    enum store_place place = PLACE_OWN;
    struct cache_call *call;
    bool async = wire->async, wait = !async, cached;

    metric_add(worker->metrics.cache_requests, 1);
    metric_add(async ? worker->metrics.cache_requests_async : worker->metrics.cache_requests_sync,
               1);
    cached =
        wire->block_id >= 0 && (wait ? store_want_block(worker->store, (uint64_t)wire->block_id)
                                     : store_has_block(worker->store, (uint64_t)wire->block_id));
    metric_add(worker->metrics.async_requests, async);
    metric_add(worker->metrics.async_duplicates, async && cached);
    if (async && !cached && wire->block_id >= 0 && wire->length > 0) {
        const struct store_admit_request admission = {
            .block_id = (uint64_t)wire->block_id,
            .bytes = (uint64_t)wire->length,
            .elsewhere = is_elsewhere(worker, wire),
            .ufs_path = ufs != NULL ? ufs->ufs_path : NULL,
            .mount_id = ufs != NULL ? ufs->mountid : -1,
        };

        place = store_admits(worker->store, &admission);
    }
    if (cached || place == PLACE_NONE) {
        rpc_call_reply_empty(rpc);
        return;
    }
    call = new_cache_call(worker, wire, &err);
    if (call == NULL) {
        rpc_call_fail(rpc, &err);
        return;
    }
    call->call = wait ? rpc : NULL;
    call->task.untrusted = !master_client_knows_superuser(worker->master, rpc_call_user(rpc));
    call->task.wanted = wait;
    call->task.doubled = place == PLACE_DOUBLED;
    call->task.space_wait_ms = wait ? worker_space_wait_ms(worker) : ASYNC_SPACE_WAIT_MS;
    if (pool_submit(worker->cache_pool, &call->job, &err) != ALX_OK) {
        count_cached(worker, &call->task, err.code);
        free(call);
        if (wait) {
            rpc_call_fail(rpc, &err);
            return;
        }
        /* Best effort: a full queue drops the request, as in Alluxio. */
    }
    if (!wait) {
        rpc_call_reply_empty(rpc);
    }
}

static void check_cache_job(struct pool_job *job)
{
    struct unary_call *unary = container_of(job, struct unary_call, job);
    const Alluxio__Grpc__Block__CacheRequest *wire = unary->request;
    struct alx_error err = {0};

    if (master_client_check_reader(unary->worker->master,
                                   id_file_of_block((uint64_t)wire->block_id),
                                   rpc_call_user(unary->call), &err) != ALX_OK) {
        rpc_call_fail(unary->call, &err);
    } else {
        cache_block(unary->worker, unary->call, wire);
    }
}

/* An AsyncCacheRequest is a CacheRequest without the field async. */
static void start_cache(struct worker *worker, struct rpc_call *call, struct rpc_bytes request,
                        bool async)
{
    struct unary_call *unary = arena_zalloc(rpc_call_arena(call), sizeof(*unary));
    struct alx_error err = {0};
    Alluxio__Grpc__Block__CacheRequest *wire = (void *)rpc_call_unpack(
        call, &alluxio__grpc__block__cache_request__descriptor, request, &err);

    if (wire == NULL) {
        rpc_call_fail(call, &err);
        return;
    }
    wire->async = wire->async || async;
    if (master_client_knows_reader(worker->master, id_file_of_block((uint64_t)wire->block_id),
                                   rpc_call_user(call))) {
        cache_block(worker, call, wire);
    } else if (unary == NULL) {
        rpc_call_fail_memory(call);
    } else {
        *unary = (struct unary_call){
            .worker = worker, .call = call, .request = wire, .job.run = check_cache_job};
        if (pool_submit(worker->lookup_pool, &unary->job, &err) != ALX_OK) {
            rpc_call_fail(call, &err);
        }
    }
}

static void cache_unary(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    start_cache(service, call, request, false);
}

static void async_cache_unary(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    start_cache(service, call, request, true);
}

/* --- Calls that run as one job --- */

static void run_unary(struct pool_job *job)
{
    struct unary_call *unary = container_of(job, struct unary_call, job);
    const struct unary_method *method = rpc_call_method_data(unary->call);
    struct alx_error err = {0};

    if (method->run(unary, &err) == ALX_OK) {
        rpc_call_reply(unary->call, unary->reply);
    } else {
        rpc_call_fail(unary->call, &err);
    }
}

void unary_start(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct worker *worker = service;
    struct pool *const pools[] = {[UNARY_LOOKUP] = worker->lookup_pool,
                                  [UNARY_DISK] = worker->disk_pool,
                                  [UNARY_WRITE] = worker->write_pool,
                                  [UNARY_CACHE] = worker->cache_pool};
    const struct unary_method *method = rpc_call_method_data(call);
    struct unary_call *unary = arena_zalloc(rpc_call_arena(call), sizeof(*unary));
    void *reply = message_new(rpc_call_arena(call), method->reply_type);
    struct alx_error err = {0};

    if (unary == NULL || reply == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    *unary =
        (struct unary_call){.worker = worker, .call = call, .reply = reply, .job.run = run_unary};
    unary->request = rpc_call_unpack(call, method->request_type, request, &err);
    if (unary->request != NULL && method->pool == UNARY_ON_LOOP) {
        run_unary(&unary->job);
    } else if (unary->request == NULL ||
               pool_submit(pools[method->pool], &unary->job, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
    }
}

/* --- Load --- */

static enum alx_code load_block(struct worker *worker, const char *user,
                                const Alluxio__Grpc__Block__Block *block, struct alx_error *err)
{
    struct cache_task task = {
        .block_id = (uint64_t)block->block_id,
        .length_bytes = (uint64_t)block->length,
        .ufs_path = block->ufs_path,
        .mount_id = block->mountid,
        .untrusted = !master_client_knows_superuser(worker->master, user),
        .wanted = true,
        .space_wait_ms = worker_space_wait_ms(worker),
    };
    enum alx_code code;

    if (block->block_id < 0 || id_is_file((uint64_t)block->block_id) || block->length < 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "Load: block %" PRId64, block->block_id);
    }
    code = master_client_check_reader(worker->master, id_file_of_block(task.block_id), user, err);
    if (code == ALX_OK) {
        code = cache_task_run(worker, &task, err);
    }
    count_cached(worker, &task, code);
    return code;
}

static enum alx_code serve_load(struct unary_call *unary, struct alx_error *err)
{
    const Alluxio__Grpc__Block__LoadRequest *request = unary->request;
    Alluxio__Grpc__Block__LoadResponse *reply = unary->reply;
    struct arena *arena = rpc_call_arena(unary->call);

    if (request->n_blocks > LOAD_BLOCKS_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "Load: more than %u blocks", LOAD_BLOCKS_MAX);
    }
    for (size_t i = 0; i < request->n_blocks && !rpc_call_cancelled(unary->call); i++) {
        Alluxio__Grpc__Block__BlockStatus *status;

        alx_error_clear(err);
        if (load_block(unary->worker, rpc_call_user(unary->call), request->blocks[i], err) ==
            ALX_OK) {
            continue;
        }
        status = MESSAGE_APPEND(arena, reply->block_status, reply->n_block_status,
                                &alluxio__grpc__block__block_status__descriptor);
        if (status == NULL) {
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "Load: out of memory");
        }
        status->block = request->blocks[i];
        status->code = (int32_t)err->code;
        status->message = arena_strdup(arena, err->message);
        status->has_retryable = true;
        status->retryable = err->code == ALX_UNAVAILABLE || err->code == ALX_RESOURCE_EXHAUSTED;
    }
    reply->status = reply->n_block_status == 0 ? ALLUXIO__GRPC__BLOCK__TASK_STATUS__SUCCESS
                    : reply->n_block_status == request->n_blocks
                        ? ALLUXIO__GRPC__BLOCK__TASK_STATUS__FAILURE
                        : ALLUXIO__GRPC__BLOCK__TASK_STATUS__PARTIAL_FAILURE;
    return ALX_OK;
}

/* --- RemoveBlock, MoveBlock, ClearMetrics, FreeWorker --- */

static enum alx_code serve_remove_block(struct unary_call *unary, struct alx_error *err)
{
    const Alluxio__Grpc__Block__RemoveBlockRequest *request = unary->request;
    struct worker *worker = unary->worker;
    uint64_t file_id = id_file_of_block((uint64_t)request->block_id);

    if (request->block_id < 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "RemoveBlock: block %" PRId64,
                        request->block_id);
    }
    if (master_client_check_writer(worker->master, file_id, rpc_call_user(unary->call), err) !=
        ALX_OK) {
        return err->code;
    }
    /* Unpersisted blocks are removed only by a heartbeat command. */
    if (store_is_unpersisted(worker->store, file_id)) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "block %" PRId64 " stays: no under file system has its file yet",
                        request->block_id);
    }
    store_wait_unused(worker->store, file_id, IN_USE_WAIT_MS);
    return store_remove_block(worker->store, (uint64_t)request->block_id, NULL, err);
}

static enum alx_code serve_move_block(struct unary_call *unary, struct alx_error *err)
{
    const Alluxio__Grpc__Block__MoveBlockRequest *request = unary->request;
    struct worker *worker = unary->worker;
    uint64_t file_id = id_file_of_block((uint64_t)request->block_id);

    if (request->block_id < 0 || request->medium_type == NULL || request->medium_type[0] == '\0') {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "MoveBlock: a block and a medium are needed");
    }
    if (master_client_check_writer(worker->master, file_id, rpc_call_user(unary->call), err) !=
        ALX_OK) {
        return err->code;
    }
    if (!store_has_block(worker->store, (uint64_t)request->block_id)) {
        return alx_fail(err, ALX_NOT_FOUND, "BlockMeta not found for blockId %" PRId64,
                        request->block_id);
    }
    store_wait_unused(worker->store, file_id, IN_USE_WAIT_MS);
    return store_move(worker->store, file_id, request->medium_type, err);
}

static enum alx_code serve_clear_metrics(struct unary_call *unary, struct alx_error *err)
{
    const char *user = rpc_call_user(unary->call);
    enum alx_code code =
        master_client_check_superuser(unary->worker->master, user, "clearMetrics", err);

    if (code == ALX_OK) {
        metrics_clear();
        LOG_INFO("event=metrics_cleared by=%s", log_text(user));
    }
    return code;
}

static enum alx_code serve_free_worker(struct unary_call *unary, struct alx_error *err)
{
    const char *user = rpc_call_user(unary->call);
    enum alx_code code =
        master_client_check_superuser(unary->worker->master, user, "freeWorker", err);

    if (code == ALX_OK) {
        size_t unpersisted = store_free_all(unary->worker->store);

        LOG_INFO("event=worker_freed by=%s unpersisted_files_kept=%zu", log_text(user),
                 unpersisted);
    }
    return code;
}

const struct rpc_method block_worker_methods[] = {
    {.path = SERVICE "ReadBlock",
     .caller = RPC_CALLER_USER,
     .on_start = read_block_start,
     .on_message = read_block_message,
     .on_half_close = read_block_half_close,
     .on_writable = read_block_writable,
     .on_cancel = read_block_cancel},
    {.path = SERVICE "WriteBlock",
     .caller = RPC_CALLER_USER,
     .flags = RPC_METHOD_MANUAL_WINDOW,
     .on_start = write_block_start,
     .on_message = inbox_on_message,
     .on_half_close = inbox_on_half_close,
     .on_cancel = inbox_on_cancel},
    {.path = SERVICE "OpenLocalBlock",
     .caller = RPC_CALLER_USER,
     .on_start = open_local_start,
     .on_message = open_local_message,
     .on_half_close = open_local_half_close,
     .on_cancel = open_local_cancel},
    {.path = SERVICE "CreateLocalBlock",
     .caller = RPC_CALLER_USER,
     .flags = RPC_METHOD_MANUAL_WINDOW,
     .on_start = create_local_start,
     .on_message = inbox_on_message,
     .on_half_close = inbox_on_half_close,
     .on_cancel = inbox_on_cancel},
    {.path = SERVICE "Cache", .caller = RPC_CALLER_USER, .on_unary = cache_unary},
    {.path = SERVICE "AsyncCache", .caller = RPC_CALLER_USER, .on_unary = async_cache_unary},
    {.path = SERVICE "Load",
     .caller = RPC_CALLER_USER,
     UNARY(alluxio__grpc__block__load, UNARY_CACHE, serve_load)},
    {.path = SERVICE "RemoveBlock",
     .caller = RPC_CALLER_USER,
     UNARY(alluxio__grpc__block__remove_block, UNARY_DISK, serve_remove_block)},
    {.path = SERVICE "MoveBlock",
     .caller = RPC_CALLER_USER,
     UNARY(alluxio__grpc__block__move_block, UNARY_DISK, serve_move_block)},
    {.path = SERVICE "ClearMetrics",
     .caller = RPC_CALLER_USER,
     .flags = RPC_METHOD_LOWER_CASE,
     UNARY(alluxio__grpc__block__clear_metrics, UNARY_DISK, serve_clear_metrics)},
    {.path = SERVICE "FreeWorker",
     .caller = RPC_CALLER_USER,
     UNARY(alluxio__grpc__block__free_worker, UNARY_DISK, serve_free_worker)},
    {.path = NULL},
};
