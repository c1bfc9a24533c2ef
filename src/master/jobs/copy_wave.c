#include "common/base/ids.h"
#include "master/jobs/copy_internal.h"
#include "master/persist/persist.h"
#include "master/persist/worker_channels.h"

#define PAUSE_MS 250u /* first backoff; doubled for each retry */

static void on_reply(struct rpc_request *request)
{
    struct copy_item *item = container_of(request, struct copy_item, request);
    struct job *job = item->copying->job;

    item->error = request->error;
    pthread_mutex_lock(&job->lock);
    item->copying->asked--;
    pthread_cond_broadcast(&job->changed);
    pthread_mutex_unlock(&job->lock);
}

/* Choose a worker: for an unpersisted file the one that holds most of it, otherwise round robin. */
static const Alluxio__Grpc__WorkerNetAddress *
choose_worker(struct copying *copying, const struct copy_item *item, unsigned attempt)
{
    struct block_choice choice = {.attempt = attempt};

    if (item->wire.file != NULL && !item->persisted) {
        choice.container = id_container((uint64_t)item->piece.file_id);
        choice.block_count = (uint32_t)((item->piece.file_length + item->piece.block_size - 1) /
                                        item->piece.block_size);
    } else {
        choice.container = copying->next_worker++;
    }
    return block_master_choose(copying->job->master->blocks, &choice, copying->arena);
}

static enum alx_code send_item(struct copying *copying, struct copy_item *item, unsigned attempt,
                               struct alx_error *err)
{
    struct worker_channels *channels = copying->job->master->workers;
    const Alluxio__Grpc__WorkerNetAddress *worker = choose_worker(copying, item, attempt);
    size_t bytes = alluxd__worker__copy_request__get_packed_size(&item->wire);
    uint8_t *packed = arena_alloc(copying->arena, bytes);

    if (packed == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (worker == NULL) {
        return alx_fail(err, ALX_UNAVAILABLE, "no live worker has its data");
    }
    if (worker_channels_take(channels, worker, &item->channel, err) != ALX_OK) {
        return err->code;
    }
    item->request = (struct rpc_request){
        .path = "/alluxd.worker.WorkerControl/Copy",
        .message = {packed, alluxd__worker__copy_request__pack(&item->wire, packed)},
        .timeout_ms = job_request_timeout_ms(item->bytes, item->wire.bandwidth),
        .done = on_reply,
    };
    pthread_mutex_lock(&copying->job->lock);
    copying->asked++;
    pthread_mutex_unlock(&copying->job->lock);
    rpc_channel_call(item->channel->rpc, &item->request);
    return ALX_OK;
}

/* Wait for all replies. Cancel the requests if the job must stop. */
static void await_replies(struct copying *copying)
{
    struct job *job = copying->job;
    bool cancelled = false;

    pthread_mutex_lock(&job->lock);
    while (copying->asked > 0) {
        if (job->stopping && !cancelled) {
            cancelled = true;
            for (size_t i = 0; i < copying->count; i++) {
                if (copying->items[i].channel != NULL) {
                    rpc_request_cancel(&copying->items[i].request);
                }
            }
        }
        pthread_cond_wait(&job->changed, &job->lock);
    }
    pthread_mutex_unlock(&job->lock);
    for (size_t i = 0; i < copying->count; i++) {
        worker_channels_release(job->master->workers, copying->items[i].channel);
        copying->items[i].channel = NULL;
    }
}

bool copy_pause_before(struct copying *copying, unsigned attempt)
{
    return job_pause(copying->job, (uint64_t)PAUSE_MS << attempt);
}

/* Wait until the bandwidth limit allows more data, if there is any to copy. Return false if the job
 * must stop. */
static bool await_bandwidth(struct copying *copying)
{
    uint64_t now_ms = clock_mono_ms(copying->job->master->clock);

    for (size_t i = 0; now_ms < copying->send_ms && i < copying->count; i++) {
        if (copying->items[i].wire.bandwidth > 0) {
            return job_pause(copying->job, copying->send_ms - now_ms);
        }
    }
    return true;
}

/* Send all unfinished items and wait for the replies. Return true if any should be retried. */
static bool send_pending(struct copying *copying, unsigned attempt)
{
    uint64_t began_ms, bytes = 0;
    bool again = false;

    if (!await_bandwidth(copying)) {
        return false;
    }
    began_ms = clock_mono_ms(copying->job->master->clock);
    for (size_t i = 0; i < copying->count; i++) {
        struct copy_item *item = &copying->items[i];

        if (!item->done) {
            item->asked = true;
            (void)send_item(copying, item, attempt,
                            &item->error); /* a send error counts as the reply */
        }
    }
    await_replies(copying);
    for (size_t i = 0; i < copying->count; i++) {
        struct copy_item *item = &copying->items[i];

        if (item->wire.remove && item->error.code == ALX_NOT_FOUND) {
            alx_error_clear(&item->error); /* already removed */
        }
        if (!item->done && item->error.code == ALX_OK && item->wire.bandwidth > 0) {
            bytes += item->bytes;
        }
        item->done |= !persist_is_transient(item->error.code);
        again |= !item->done;
    }
    if (bytes > 0) {
        copying->send_ms = began_ms + bytes * 1000 / copying->bandwidth;
    }
    return again;
}

bool copy_wave(struct copying *copying)
{
    for (unsigned attempt = 0;
         send_pending(copying, attempt) && attempt + 1 < COPY_TRIES && !copying->wait_expired;
         attempt++) {
        if (!copy_pause_before(copying, attempt)) {
            return false;
        }
    }
    return !job_is_stopping(copying->job);
}

const struct alx_error *copy_find_unavailable(const struct copying *copying)
{
    const struct alx_error *unavailable = NULL;

    for (size_t i = 0; i < copying->count; i++) {
        const struct copy_item *item = &copying->items[i];

        if (item->asked && item->done) {
            return NULL;
        }
        unavailable = item->asked ? &item->error : unavailable;
    }
    return unavailable;
}
