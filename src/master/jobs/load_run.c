#include "master/jobs/load_run.h"

#include <stdlib.h>

#include "alluxd/worker.pb-c.h"
#include "common/base/cond.h"
#include "master/jobs/load.h"
#include "master/jobs/tree_names.h"
#include "master/parts.h"
#include "master/persist/worker_channels.h"

#define REPLY_BYTES (16u << 20)

/* Context of the load_callbacks callbacks. */
struct run {
    struct job *job;
    struct tree_names *names;
    bool force_sync; /* @names forces a metadata sync */
};

static enum alx_code list_directory(void *context, const char *path, bool force_sync,
                                    struct alx_error *err)
{
    struct run *run = context;

    if (run->names != NULL && run->force_sync != force_sync) {
        tree_names_free(run->names);
        run->names = NULL;
    }
    if (run->names == NULL) {
        run->names = tree_names_new(run->job, force_sync);
        run->force_sync = force_sync;
    }
    return run->names == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory")
                              : tree_names_await(run->names, path, err);
}

/* --- Workers --- */

/* A request in flight, stored in load_batch.asking. */
struct asking {
    struct load_batch *batch;
    struct worker_channels *channels;
    struct worker_channel *channel;
    struct rpc_request request;
    uint8_t message[];
};

static enum alx_code parse_reply(struct load_batch *batch, struct rpc_bytes reply,
                                 struct alx_error *err)
{
    struct arena *arena = arena_new(REPLY_BYTES);
    const Alluxd__Worker__LoadPiecesResponse *response =
        arena == NULL ? NULL
                      : alluxd__worker__load_pieces_response__unpack(
                            arena_protobuf(arena), reply.length_bytes, reply.data);
    enum alx_code code =
        response == NULL ? alx_fail(err, ALX_INTERNAL, "LoadPiecesResponse: malformed") : ALX_OK;

    batch->crowded = code == ALX_OK && response->crowded;
    for (size_t i = 0; code == ALX_OK && i < response->n_failures; i++) {
        const Alluxd__Worker__PieceFailure *failure = response->failures[i];

        if (failure->index >= batch->count || failure->code <= 0 || failure->message == NULL) {
            code = alx_fail(err, ALX_INTERNAL, "LoadPiecesResponse: piece %u", failure->index);
        } else {
            struct alx_error error;

            (void)alx_fail(&error, (enum alx_code)failure->code, "%s", failure->message);
            load_piece_failed(batch, failure->index, &error);
        }
    }
    arena_free(arena);
    return code;
}

static void on_reply(struct rpc_request *request)
{
    struct asking *asking = container_of(request, struct asking, request);
    struct load_batch *batch = asking->batch;
    struct alx_error err = request->error;

    if (err.code == ALX_OK) {
        (void)parse_reply(batch, request->reply, &err);
    } else {
        (void)alx_wrap(&err, "worker %s", asking->channel->address);
    }
    worker_channels_release(asking->channels, asking->channel);
    load_batch_replied(batch,
                       err.code == ALX_OK ? NULL : &err); /* @asking may be freed after this */
}

static struct asking *pack_request(const struct load_batch *batch)
{
    Alluxd__Worker__LoadPiecesRequest wire = ALLUXD__WORKER__LOAD_PIECES_REQUEST__INIT;
    Alluxd__Worker__Piece *pieces = calloc(batch->count, sizeof(*pieces));
    Alluxd__Worker__Piece **list_of = calloc(batch->count, sizeof(*list_of));
    struct asking *asking = NULL;
    size_t bytes;

    wire.has_mount_id = wire.has_bandwidth = true;
    wire.bandwidth = batch->bandwidth;
    wire.mount_id = batch->mount_id;
    wire.pieces = list_of;
    for (size_t i = 0; pieces != NULL && list_of != NULL && i < batch->count; i++) {
        const struct load_piece *piece = batch->pieces[i];

        alluxd__worker__piece__init(&pieces[i]);
        pieces[i].has_file_id = pieces[i].has_file_length = pieces[i].has_block_size = true;
        pieces[i].has_content_hash = pieces[i].has_offset = pieces[i].has_length = true;
        pieces[i].file_id = (int64_t)piece->file_id;
        pieces[i].ufs_path = (char *)(uintptr_t)piece->ufs_path;
        pieces[i].file_length = (int64_t)piece->file_bytes;
        pieces[i].block_size = (int64_t)piece->block_bytes;
        pieces[i].content_hash = piece->content_hash;
        pieces[i].offset = (int64_t)piece->offset_bytes;
        pieces[i].length = (int64_t)piece->bytes;
        list_of[wire.n_pieces++] = &pieces[i];
    }
    if (wire.n_pieces == batch->count) {
        bytes = alluxd__worker__load_pieces_request__get_packed_size(&wire);
        asking = calloc(1, sizeof(*asking) + bytes);
    }
    if (asking != NULL) {
        asking->request.message = (struct rpc_bytes){
            .data = asking->message,
            .length_bytes = alluxd__worker__load_pieces_request__pack(&wire, asking->message)};
    }
    free(list_of);
    free(pieces);
    return asking;
}

static void ask(void *context, struct load_batch *batch)
{
    struct master *master = ((struct run *)context)->job->master;
    Alluxio__Grpc__WorkerNetAddress address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    struct asking *asking = pack_request(batch);
    struct alx_error err;

    address.host = (char *)(uintptr_t)batch->host;
    address.rpcport = batch->port;
    if (asking == NULL) {
        (void)alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        load_batch_replied(batch, &err);
        return;
    }
    batch->asking = asking;
    asking->batch = batch;
    asking->channels = master->workers;
    if (worker_channels_take(master->workers, &address, &asking->channel, &err) != ALX_OK) {
        load_batch_replied(batch, &err);
        return;
    }
    asking->request.path = "/alluxd.worker.WorkerControl/LoadPieces";
    asking->request.timeout_ms = job_request_timeout_ms(batch->bytes, batch->bandwidth);
    asking->request.done = on_reply;
    rpc_channel_call(asking->channel->rpc, &asking->request);
}

static void cancel(void *context, struct load_batch *batch)
{
    struct asking *asking = batch->asking;

    (void)context;
    if (asking != NULL && asking->channel != NULL) {
        rpc_request_cancel(&asking->request);
    }
}

/* --- The job --- */

static void wait_for_work(struct job *job, uint64_t ms)
{
    uint64_t end_ns = cond_deadline_ns(ms);

    pthread_mutex_lock(&job->lock);
    while (!job->has_work && cond_wait_until(&job->changed, &job->lock, end_ns)) {
    }
    job->has_work = false;
    pthread_mutex_unlock(&job->lock);
}

void load_run(struct job *job, void (*keep)(struct job *job))
{
    struct run run = {.job = job};
    const struct load_callbacks means = {
        .list = list_directory, .ask = ask, .cancel = cancel, .context = &run};
    struct load *load = load_new(job, &means);
    uint64_t wait_ms = 0;

    if (load == NULL) {
        return; /* the scheduler restarts the job */
    }
    while ((wait_ms = load_step(load)) != LOAD_ENDED) {
        keep(job);
        if (wait_ms > 0) {
            wait_for_work(job, wait_ms);
        }
    }
    load_free(load);
    tree_names_free(run.names);
}
