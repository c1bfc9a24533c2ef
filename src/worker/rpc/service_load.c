/* WorkerControl/LoadPieces: runs a load (load.h) for a master job. The reply lists the failed
 * pieces. */
#include <pthread.h>

#include "alluxd/worker.pb-c.h"
#include "common/base/messages.h"
#include "worker/rpc/services.h"
#include "worker/tasks/load.h"

#define PIECES_MAX 10000u
#define SPARE_PART 4u /* store_has_spare() multiplies the size it is given */

/* Allocated in the call's arena. */
struct load_call {
    struct load load;
    struct rpc_call *call;
    pthread_mutex_t lock; /* protects the reply, and the arena while pieces run */
    Alluxd__Worker__LoadPiecesResponse reply;
    uint64_t bytes; /* of all pieces */
    bool memory_short;
};

static bool is_cancelled(struct load *load)
{
    return rpc_call_cancelled(container_of(load, struct load_call, load)->call);
}

static void note_failure(struct load_call *context, size_t index, const struct alx_error *error)
{
    struct arena *arena = rpc_call_arena(context->call);
    Alluxd__Worker__PieceFailure *failure;

    pthread_mutex_lock(&context->lock);
    failure = message_new(arena, &alluxd__worker__piece_failure__descriptor);
    if (failure != NULL) {
        failure->has_index = failure->has_code = true;
        failure->index = (uint32_t)index;
        failure->code = (int32_t)error->code;
        failure->message = arena_strdup(arena, error->message);
        context->reply.failures[context->reply.n_failures++] = failure;
    }
    context->memory_short |= failure == NULL || failure->message == NULL;
    pthread_mutex_unlock(&context->lock);
}

static void count_piece(struct load *load, size_t index, const struct alx_error *error)
{
    struct worker_metrics *metrics = &load->worker->metrics;

    if (error == NULL) {
        metric_add(metrics->cache_succeeded, 1);
        metric_add(metrics->cache_ufs, 1);
        metric_add(metrics->cache_bytes, (int64_t)load->pieces[index].length_bytes);
    } else {
        metric_add(metrics->cache_failed, 1);
        note_failure(container_of(load, struct load_call, load), index, error);
    }
}

/* Record whether the cache is short of space. Called before and after the load, since eviction may
 * free a lot. */
static void note_crowded(struct load_call *context)
{
    context->reply.has_crowded = true;
    context->reply.crowded |=
        !store_has_spare(context->load.worker->store, context->bytes / SPARE_PART);
}

static void send_reply(struct load *load, const struct alx_error *error)
{
    struct load_call *context = container_of(load, struct load_call, load);

    pthread_mutex_destroy(&context->lock);
    note_crowded(context);
    if (error != NULL) {
        rpc_call_fail(context->call, error);
    } else if (context->memory_short) {
        rpc_call_fail_memory(context->call);
    } else {
        rpc_call_reply(context->call, &context->reply.base);
    }
}

/* A negative number wraps to a huge one, which the load rejects. */
static struct load_piece piece_of(const Alluxd__Worker__Piece *wire)
{
    return (struct load_piece){
        .facts = {.file_id = (uint64_t)wire->file_id,
                  .length_bytes = (uint64_t)wire->file_length,
                  .block_size_bytes = (uint64_t)wire->block_size,
                  .ufs_path = wire->ufs_path},
        .content_hash = wire->content_hash,
        .offset_bytes = (uint64_t)wire->offset,
        .length_bytes = (uint64_t)wire->length,
    };
}

void load_pieces_unary(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct worker *worker = service;
    struct arena *arena = rpc_call_arena(call);
    struct load_call *context = arena_zalloc(arena, sizeof(*context));
    struct load_piece *pieces = NULL;
    struct alx_error err = {0};
    const Alluxd__Worker__LoadPiecesRequest *request =
        (const Alluxd__Worker__LoadPiecesRequest *)rpc_call_unpack(
            call, &alluxd__worker__load_pieces_request__descriptor, message, &err);

    if (request != NULL && request->n_pieces > PIECES_MAX) {
        (void)alx_fail(&err, ALX_INVALID_ARGUMENT, "LoadPieces: more than %u pieces", PIECES_MAX);
        request = NULL;
    }
    if (request == NULL) {
        rpc_call_fail(call, &err);
        return;
    }
    if (context != NULL) {
        alluxd__worker__load_pieces_response__init(&context->reply);
        pieces = arena_alloc(arena, (request->n_pieces + 1) * sizeof(*pieces));
        context->reply.failures =
            arena_alloc(arena, (request->n_pieces + 1) * sizeof(*context->reply.failures));
    }
    if (pieces == NULL || context->reply.failures == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    for (size_t i = 0; i < request->n_pieces; i++) {
        pieces[i] = piece_of(request->pieces[i]);
        context->bytes += pieces[i].length_bytes;
    }
    context->call = call;
    pthread_mutex_init(&context->lock, NULL);
    context->load = (struct load){.worker = worker,
                                  .mount_id = request->mount_id,
                                  .pieces = pieces,
                                  .count = request->n_pieces,
                                  .bandwidth_bytes = request->bandwidth,
                                  .is_over = is_cancelled,
                                  .ended = count_piece,
                                  .done = send_reply};
    metric_add(worker->metrics.cache_requests, 1);
    note_crowded(context);
    load_start(&context->load);
}
