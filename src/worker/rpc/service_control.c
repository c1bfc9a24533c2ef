/* WorkerControl: persists a cached file at the master's request. The UFS file stays hidden until
 * the master confirms that it is still wanted and publishes it. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "alluxd/worker.pb-c.h"
#include "alluxio/block_master.pb-c.h"
#include "common/base/ids.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/map.h"
#include "common/base/path.h"
#include "common/base/times.h"
#include "worker/parts.h"
#include "worker/rpc/services.h"
#include "worker/tasks/content.h"

struct persist_call {
    struct worker *worker;
    struct rpc_call *call;
    const Alluxd__Worker__PersistFileRequest *request;       /* in the call's arena */
    char hidden[PATH_BUFFER_BYTES], path[PATH_BUFFER_BYTES]; /* see struct ufs_hidden */
    char ticket[UFS_TICKET_BYTES];
    struct pool_job job;
    struct mount *mount;
    struct cache_file *file; /* a use; NULL if nothing is cached here */
    struct ufs_writer *writer;
    uint64_t written_bytes; /* its share of worker->persisted_bytes */
};

static void end_persist(struct persist_call *persist, const struct alx_error *error)
{
    struct rpc_call *call = persist->call;

    atomic_fetch_sub(&persist->worker->persisted_bytes, persist->written_bytes);
    store_put(persist->file);
    /* Must come last: @persist is in the call's arena. */
    rpc_call_fail(call, error);
}

static enum alx_code check_awaited(const struct persist_call *persist, struct alx_error *err)
{
    return rpc_call_cancelled(persist->call)
               ? alx_fail(err, ALX_CANCELLED, "the master cancelled the call")
               : ALX_OK;
}

static enum alx_code write_to_ufs(void *context, const void *data, size_t bytes,
                                  struct alx_error *err)
{
    struct persist_call *persist = context;
    enum alx_code code = check_awaited(persist, err);

    if (code == ALX_OK) {
        code = ufs_write(persist->writer, data, bytes, err);
    }
    if (code == ALX_OK) {
        persist->written_bytes += bytes;
        atomic_fetch_add(&persist->worker->persisted_bytes, bytes);
    }
    return code;
}

static enum alx_code copy_to_ufs(struct persist_call *persist, struct alx_error *err)
{
    const struct content content = {
        .facts = {.file_id = (uint64_t)persist->request->file_id,
                  .length_bytes = (uint64_t)persist->request->length,
                  .block_size_bytes = (uint64_t)persist->request->block_size},
        .file = persist->file,
        .take = write_to_ufs,
        .context = persist,
    };

    return content_read(persist->worker, &content, err);
}

static enum alx_code write_file(struct persist_call *persist, struct ufs_status *status,
                                struct alx_error *err)
{
    const Alluxd__Worker__PersistFileRequest *request = persist->request;
    struct ufs_attributes attributes = {
        .owner = request->owner != NULL && request->owner[0] != '\0' ? request->owner : NULL,
        .group = request->group != NULL && request->group[0] != '\0' ? request->group : NULL,
        .mode = request->has_mode ? (request->mode & 07777) : -1,
        .mtime_ns =
            request->has_modification_time_ms
                ? times_from_ms(request->modification_time_ms, request->modification_time_rest_ns)
                : UFS_TIME_UNCHANGED,
    };
    const struct ufs_hidden file = {
        .hidden = persist->hidden, .path = persist->path, .ticket = persist->ticket};
    struct ufs *ufs = NULL;
    enum alx_code code = check_awaited(persist, err);

    if (code == ALX_OK) {
        code = mount_open_ufs(persist->mount, &ufs, err);
    }
    if (code == ALX_OK) {
        code = ufs_create_hidden(ufs, &file, &attributes, &persist->writer, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    code = copy_to_ufs(persist, err);
    if (code != ALX_OK) {
        ufs_abort(persist->writer);
        return code;
    }
    metric_add(persist->worker->metrics.bytes_written_ufs, request->length);
    mount_count_written(persist->mount, (uint64_t)request->length);
    code = ufs_commit_hidden(persist->writer, status, persist->ticket, err);
    if (code == ALX_OK) {
        code = check_awaited(persist, err);
        if (code != ALX_OK) { /* only we know the hidden file */
            ufs_discard(ufs, &file);
        }
    }
    return code;
}

/* Runs in the mount's pool. */
static void write_job(struct pool_job *job)
{
    struct persist_call *persist = container_of(job, struct persist_call, job);
    Alluxd__Worker__PersistFileResponse reply = ALLUXD__WORKER__PERSIST_FILE_RESPONSE__INIT;
    struct ufs_status status = {0};
    struct alx_error err = {0};
    struct rpc_call *call = persist->call;

    if (write_file(persist, &status, &err) != ALX_OK) {
        end_persist(persist, &err);
        return;
    }
    store_put(persist->file);
    reply.content_hash = status.content_hash;
    reply.ticket = persist->ticket;
    reply.has_mtime_ms = reply.has_length = true;
    reply.mtime_ms = times_to_ms(status.mtime_ns);
    reply.length = (int64_t)status.length_bytes;
    rpc_call_reply(call, &reply.base);
}

/* Protect a file that the UFS has lost from eviction until it is persisted again. */
static void keep_cached(const struct persist_call *persist)
{
    const Alluxd__Worker__PersistFileRequest *request = persist->request;
    struct store *store = persist->worker->store;
    uint64_t file_id = (uint64_t)request->file_id;
    int64_t blocks = (request->length - 1) / request->block_size + 1;
    struct alx_error err;

    for (int64_t i = 0; i < blocks && !store_is_unpersisted(store, file_id); i++) {
        /* A block that is not cached here is read from another worker. */
        (void)!store_keep_block(store, id_block(id_container(file_id), (uint32_t)i), &err);
    }
}

/* Runs in the lookup pool. */
static void begin_job(struct pool_job *job)
{
    struct persist_call *persist = container_of(job, struct persist_call, job);
    const Alluxd__Worker__PersistFileRequest *request = persist->request;
    struct file_facts facts = {
        .file_id = (uint64_t)request->file_id,
        .length_bytes = (uint64_t)request->length,
        .block_size_bytes = (uint64_t)request->block_size,
    };
    struct alx_error err = {0};
    enum alx_code code =
        mount_get(persist->worker->mounts, request->mount_id, &persist->mount, &err);

    if (code == ALX_OK && request->length > 0) {
        persist->file = store_get(persist->worker->store, facts.file_id);
    }
    if (persist->file != NULL && !store_matches(persist->file, &facts)) {
        code = alx_fail(&err, ALX_NOT_FOUND,
                        "the cached copy of file %" PRIu64 " does not have %" PRId64 " bytes",
                        facts.file_id, request->length);
    } else if (persist->file != NULL) {
        /* Set the final length, which block writes did not know. */
        store_put(persist->file);
        persist->file = NULL;
        code = store_obtain(persist->worker->store, &facts, &persist->file, &err);
        keep_cached(persist);
    }
    if (code == ALX_OK) {
        persist->job.run = write_job;
        code = pool_submit(mount_pool(persist->mount), &persist->job, &err);
    }
    if (code != ALX_OK) {
        end_persist(persist, &err);
    }
}

static void persist_file_unary(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct worker *worker = service;
    struct persist_call *persist = arena_zalloc(rpc_call_arena(call), sizeof(*persist));
    struct alx_error err = {0};
    const Alluxd__Worker__PersistFileRequest *request = NULL;

    if (persist == NULL) {
        (void)alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "PersistFile: out of memory");
    } else {
        request = (const Alluxd__Worker__PersistFileRequest *)rpc_call_unpack(
            call, &alluxd__worker__persist_file_request__descriptor, message, &err);
    }
    if (request != NULL &&
        (request->file_id <= 0 || !id_is_file((uint64_t)request->file_id) || request->length < 0 ||
         (uint64_t)request->length > LIMIT_FILE_BYTES || request->block_size <= 0 ||
         (uint64_t)request->block_size > LIMIT_BLOCK_BYTES || request->ufs_path == NULL ||
         request->final_path == NULL)) {
        (void)alx_fail(&err, ALX_INVALID_ARGUMENT, "PersistFile: file %" PRId64 ", length %" PRId64,
                       request->file_id, request->length);
        request = NULL;
    }
    if (request == NULL || path_normalize(request->ufs_path, persist->hidden, &err) != ALX_OK ||
        path_normalize(request->final_path, persist->path, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    persist->worker = worker;
    persist->call = call;
    persist->request = request;
    persist->job.run = begin_job;
    if (pool_submit(worker->lookup_pool, &persist->job, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
    }
}

static enum alx_code serve_beat_now(struct unary_call *unary, struct alx_error *err)
{
    (void)err;
    heartbeat_hurry(atomic_load(&unary->worker->heartbeat));
    return ALX_OK;
}

const struct rpc_method worker_control_methods[] = {
    {.path = "/alluxd.worker.WorkerControl/PersistFile",
     .caller = RPC_CALLER_SERVER,
     .on_unary = persist_file_unary},
    {.path = "/alluxd.worker.WorkerControl/ReadSoFar",
     .caller = RPC_CALLER_USER,
     UNARY(alluxd__worker__read_so_far, UNARY_LOOKUP, serve_read_so_far)},
    {.path = "/alluxd.worker.WorkerControl/LoadPieces",
     .caller = RPC_CALLER_SERVER,
     .on_unary = load_pieces_unary},
    {.path = "/alluxd.worker.WorkerControl/Copy",
     .caller = RPC_CALLER_SERVER,
     UNARY(alluxd__worker__copy, UNARY_WRITE, serve_copy)},
    {.path = "/alluxd.worker.WorkerControl/TakeReplica",
     .caller = RPC_CALLER_SERVER,
     UNARY(alluxd__worker__take_replica, UNARY_CACHE, serve_take_replica)},
    {.path = "/alluxd.worker.WorkerControl/SetLeaving",
     .caller = RPC_CALLER_SERVER,
     UNARY(alluxd__worker__set_leaving, UNARY_ON_LOOP, serve_set_leaving)},
    {.path = "/alluxd.worker.WorkerControl/BeatNow",
     .caller = RPC_CALLER_SERVER,
     UNARY(alluxd__worker__beat_now, UNARY_ON_LOOP, serve_beat_now)},
    {.path = NULL},
};
