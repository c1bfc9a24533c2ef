/* Worker registration. The worker gets a new slot (registration_start()), and its blocks are added
 * to it as they arrive. At the end, that slot replaces the worker's old one. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/assert.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "common/base/messages.h"
#include "master/blocks/block_master_internal.h"

struct block_registration {
    struct block_master *blocks;
    int64_t worker_id;
    uint16_t slot;
    /* Applied when it is finished. */
    struct block_tier tiers[BLOCK_TIERS_MAX];
    size_t tier_count;
    uint64_t *unknown; /* owned: listed blocks that belong to no file */
    size_t unknown_count, unknown_capacity;
    uint64_t block_count;
};

static void registration_free(struct block_registration *registration)
{
    free(registration->unknown);
    free(registration);
}

/* Under the write lock. */
static enum alx_code registration_start(struct block_registration *registration,
                                        struct worker *worker, struct alx_error *err)
{
    struct block_master *blocks = registration->blocks;

    if (worker == NULL) {
        return block_fail_no_worker(err, registration->worker_id);
    }
    if (blocks->options.limits.lease_enabled && worker->lease_until_ms <= block_now_ms(blocks)) {
        return alx_fail(err, ALX_UNAVAILABLE,
                        "Worker with workerId %" PRId64 " does not have a lease to register: ask "
                        "for one first",
                        worker->id);
    }
    registration->slot = block_slot_take(blocks);
    if (registration->slot == 0) {
        return alx_fail(err, ALX_UNAVAILABLE,
                        "too many workers register at once, register again later");
    }
    /* An earlier, interrupted attempt of this worker ends by itself, and its slot is then swept. */
    blocks->registering[worker->registering] = NULL;
    worker->registering = registration->slot;
    blocks->registering[registration->slot] = worker;
    worker->contact_ms = block_now_ms(blocks);
    map_deinit(&worker->to_remove); /* only later removal requests apply */
    return ALX_OK;
}

static enum alx_code
registration_parse_tiers(struct block_registration *registration,
                         const Alluxio__Grpc__Block__RegisterWorkerPRequest *request,
                         struct alx_error *err)
{
    struct worker scratch = {0}; /* only its tiers */

    if (request->n_storagetiers > BLOCK_TIERS_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%zu storage tiers, at most %u are allowed",
                        request->n_storagetiers, BLOCK_TIERS_MAX);
    }
    for (size_t i = 0; i < request->n_storagetiers; i++) {
        (void)worker_set_tier_used(&scratch, request->storagetiers[i], 0);
    }
    for (size_t i = 0; i < request->n_totalbytesontiers; i++) {
        if (!worker_set_tier_capacity(&scratch, text_or_empty(request->totalbytesontiers[i]->key),
                                      request->totalbytesontiers[i]->value)) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "bad capacity of a storage tier");
        }
    }
    for (size_t i = 0; i < request->n_usedbytesontiers; i++) {
        if (!worker_set_tier_used(&scratch, text_or_empty(request->usedbytesontiers[i]->key),
                                  request->usedbytesontiers[i]->value)) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "bad used bytes of a storage tier");
        }
    }
    memcpy(registration->tiers, scratch.tiers, sizeof(registration->tiers));
    registration->tier_count = scratch.tier_count;
    return ALX_OK;
}

/* Record the first message's fields other than tiers and blocks. Under the write lock. */
static void worker_set_details(struct worker *worker,
                               const Alluxio__Grpc__Block__RegisterWorkerPRequest *request)
{
    worker_clear_lost(worker);
    for (size_t i = 0; i < request->n_loststorage; i++) {
        const Alluxio__Grpc__Block__StorageList *list = request->loststorage[i]->value;

        for (size_t j = 0; list != NULL && j < list->n_storage; j++) {
            (void)worker_add_lost(worker, text_or_empty(request->loststorage[i]->key),
                                  list->storage[j]);
        }
    }
    if (request->options != NULL && request->options->buildversion != NULL) {
        const Alluxio__Grpc__Block__BuildVersion *version = request->options->buildversion;

        strncpy(worker->version, text_or_empty(version->version), sizeof(worker->version) - 1);
        strncpy(worker->revision, text_or_empty(version->revision), sizeof(worker->revision) - 1);
    }
}

enum alx_code
block_master_register_begin(struct block_master *blocks,
                            const Alluxio__Grpc__Block__RegisterWorkerPRequest *request,
                            struct block_registration **out, struct alx_error *err)
{
    struct block_registration *registration = calloc(1, sizeof(*registration));

    if (registration == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a registration");
    }
    registration->blocks = blocks;
    registration->worker_id = request->workerid;
    enum alx_code code = registration_parse_tiers(registration, request, err);
    if (code == ALX_OK) {
        pthread_rwlock_wrlock(&blocks->lock);
        struct worker *worker = worker_find(blocks, request->workerid);
        code = registration_start(registration, worker, err);
        if (code == ALX_OK) {
            worker_set_details(worker, request);
        }
        pthread_rwlock_unlock(&blocks->lock);
    }
    if (code != ALX_OK) {
        registration_free(registration);
        return code;
    }
    code = block_registration_add(registration, request, err);
    if (code != ALX_OK) {
        block_registration_abort(registration);
        return code;
    }
    *out = registration;
    return ALX_OK;
}

static enum alx_code fail_registers_again(struct alx_error *err, int64_t worker_id)
{
    return alx_fail(err, ALX_FAILED_PRECONDITION,
                    "worker %" PRId64 " has begun another registration meanwhile", worker_id);
}

static enum alx_code reported_add(struct block_registration *registration,
                                  const struct reported *batch, struct alx_error *err)
{
    struct block_master *blocks = registration->blocks;
    const uint64_t *ids = (const uint64_t *)batch->ids;
    bool unknown[BLOCK_BATCH] = {0};

    ALX_ASSERT(batch->count <= BLOCK_BATCH);
    for (size_t i = 0; i < batch->count; i++) {
        if (batch->ids[i] <= 0 || id_is_file(ids[i])) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "%" PRId64 " is not a block id",
                            batch->ids[i]);
        }
    }
    pthread_rwlock_rdlock(&blocks->lock);
    const struct worker *worker = worker_find(blocks, registration->worker_id);
    bool current = worker != NULL && worker->registering == registration->slot;
    pthread_rwlock_unlock(&blocks->lock);
    if (!current) {
        return fail_registers_again(err, registration->worker_id);
    }
    /* Add without the lock: many workers register at once, and heartbeats must not wait for them.
     * Replicas beyond BLOCK_REPLICAS_MAX are dropped, which is harmless. */
    block_locations_add_all(
        blocks->locations, ids, batch->count,
        (struct block_replica){.slot = registration->slot, .kind = batch->kind});
    if (blocks->options.find_unknown != NULL) {
        blocks->options.find_unknown(blocks->options.context, ids, batch->count, unknown);
    }
    for (size_t i = 0; i < batch->count; i++) {
        if (!unknown[i]) {
            continue;
        }
        if (!ARRAY_RESERVE(registration->unknown, registration->unknown_capacity,
                           registration->unknown_count + 1)) {
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a registration");
        }
        registration->unknown[registration->unknown_count++] = ids[i];
    }
    return ALX_OK;
}

enum alx_code block_registration_add(struct block_registration *registration,
                                     const Alluxio__Grpc__Block__RegisterWorkerPRequest *request,
                                     struct alx_error *err)
{
    for (size_t i = 0; i < request->n_currentblocks; i++) {
        const Alluxio__Grpc__Block__LocationBlockIdListEntry *entry = request->currentblocks[i];
        struct reported batch = {0};
        size_t total = entry->value == NULL ? 0 : entry->value->n_blockid;
        enum alx_code code = block_kind_of(registration->blocks, entry, &batch.kind, err);

        for (size_t at = 0; code == ALX_OK && at < total; at += batch.count) {
            batch.ids = entry->value->blockid + at;
            batch.count = total - at < BLOCK_BATCH ? total - at : BLOCK_BATCH;
            code = reported_add(registration, &batch, err);
        }
        if (code != ALX_OK) {
            return code;
        }
        registration->block_count += total;
    }
    return ALX_OK;
}

static void worker_keep_newest(struct block_master *blocks, const struct worker *worker,
                               uint16_t slot_number)
{
    struct map_slot slot;
    size_t cursor = 0;

    while (map_next(&worker->newest, &cursor, &slot)) {
        struct block_replica replica = {.slot = slot_number,
                                        .kind = (uint16_t)((uintptr_t)slot.value - 1)};

        (void)block_locations_add(blocks->locations, slot.key, replica); /* as reported_add() */
    }
}

enum alx_code block_registration_finish(struct block_registration *registration,
                                        struct alx_error *err)
{
    struct block_master *blocks = registration->blocks;
    int64_t worker_id = registration->worker_id;

    pthread_rwlock_wrlock(&blocks->lock);
    struct worker *worker = worker_find(blocks, worker_id);
    if (worker == NULL || worker->registering != registration->slot) {
        pthread_rwlock_unlock(&blocks->lock);
        block_registration_abort(registration);
        return fail_registers_again(err, worker_id);
    }
    memcpy(worker->tiers, registration->tiers, sizeof(worker->tiers));
    worker->tier_count = registration->tier_count;
    worker->registering = 0;
    blocks->registering[registration->slot] = NULL;
    worker->lease_until_ms = 0;
    worker->contact_ms = block_now_ms(blocks);
    for (size_t i = 0; i < registration->unknown_count; i++) {
        worker_ask_removal(worker, registration->unknown[i]);
    }
    worker_keep_newest(blocks, worker, registration->slot);
    map_deinit(&worker->kept); /* it may have lost its disk meanwhile */
    worker_set_live(blocks, worker, registration->slot);
    LOG_INFO(
        "event=worker_registered worker=%" PRId64 " host=%s blocks=%" PRIu64 " unknown_blocks=%zu",
        worker->id, log_text(worker->host), registration->block_count, registration->unknown_count);
    pthread_rwlock_unlock(&blocks->lock);
    registration_free(registration);
    return ALX_OK;
}

void block_registration_abort(struct block_registration *registration)
{
    struct block_master *blocks = registration->blocks;

    pthread_rwlock_wrlock(&blocks->lock);
    struct worker *worker = worker_find(blocks, registration->worker_id);
    ALX_ASSERT(blocks->slot_state[registration->slot] == SLOT_REGISTERING);
    blocks->slot_state[registration->slot] = SLOT_RETIRED;
    if (worker != NULL && worker->registering == registration->slot) {
        worker->registering = 0;
        blocks->registering[registration->slot] = NULL;
    }
    pthread_rwlock_unlock(&blocks->lock);
    registration_free(registration);
}
