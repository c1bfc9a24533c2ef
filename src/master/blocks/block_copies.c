/* Finding blocks that lack a replica after a worker is lost or starts leaving, and choosing workers
 * for the copies. */
#include "master/blocks/block_master_internal.h"

#include <string.h>

#define SILENT_MS 10000u /* a few heartbeats; a silent worker gets no copies */

static Alluxio__Grpc__WorkerNetAddress *address_of(const struct worker *worker, struct arena *arena)
{
    return alluxio__grpc__worker_net_address__unpack(
        arena_protobuf(arena), worker->address.length_bytes, worker->address.data);
}

/* Find the live workers that have the block. Under the lock. */
static size_t find_holders(const struct block_master *blocks, uint64_t block_id,
                           const struct worker *out[BLOCK_REPLICAS_MAX])
{
    struct block_replica replicas[BLOCK_REPLICAS_MAX];
    size_t count = block_locations_get(blocks->locations, block_id, replicas), live = 0;

    for (size_t i = 0; i < count; i++) {
        const struct worker *worker = blocks->slots[replicas[i].slot];

        if (worker != NULL && map_get(&worker->to_remove, block_id) == NULL) {
            out[live++] = worker;
        }
    }
    return live;
}

static bool is_among(const struct worker *const *workers, size_t count, const struct worker *one)
{
    for (size_t i = 0; i < count; i++) {
        if (workers[i] == one) {
            return true;
        }
    }
    return false;
}

static bool is_responsive(const struct block_master *blocks, const struct worker *worker)
{
    return clock_elapsed(block_now_ms(blocks), worker->contact_ms) < SILENT_MS;
}

/* Return true if this holder's copy counts towards @want. */
static bool is_lasting(const struct block_master *blocks, const struct worker *holder,
                       uint64_t block_id, const struct block_want *want)
{
    return !holder->leaving && (!want->unpersisted || map_get(&holder->kept, block_id) != NULL) &&
           (!want->leaving || is_responsive(blocks, holder));
}

static int64_t free_bytes(const struct worker *worker)
{
    int64_t sum = 0;

    for (size_t i = 0; i < worker->tier_count; i++) {
        sum += worker->tiers[i].capacity_bytes - worker->tiers[i].used_bytes;
    }
    return sum;
}

/* Choose a responsive, staying worker for a copy. Prefer one with an evictable copy, which needs no
 * transfer, and then the one with the most free space. */
static const struct worker *choose_target(const struct block_master *blocks, uint64_t block_id,
                                          const struct worker *const *holders, size_t count,
                                          const struct block_want *want, const struct map *avoided)
{
    const struct worker *best = NULL;
    struct map_slot slot;
    size_t cursor = 0;

    for (size_t i = 0; i < count; i++) {
        if (!holders[i]->leaving && is_responsive(blocks, holders[i]) &&
            !is_lasting(blocks, holders[i], block_id, want) &&
            map_get(avoided, (uint64_t)holders[i]->id) == NULL) {
            return holders[i];
        }
    }
    while (map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *worker = slot.value;

        if (worker->state == WORKER_LIVE && !worker->leaving && is_responsive(blocks, worker) &&
            !is_among(holders, count, worker) && map_get(avoided, (uint64_t)worker->id) == NULL &&
            (best == NULL || free_bytes(worker) > free_bytes(best))) {
            best = worker;
        }
    }
    return best;
}

/* Choose the holder to copy from. Prefer, in order, one that is not @target, is responsive, and is
 * staying. Returns NULL if there is none. */
static const struct worker *choose_source(const struct block_master *blocks,
                                          const struct worker *const *holders, size_t count,
                                          const struct worker *target)
{
    const struct worker *best = NULL;
    int best_rank = -1;

    for (size_t i = 0; i < count; i++) {
        int rank = 4 * (holders[i] != target) + 2 * is_responsive(blocks, holders[i]) +
                   !holders[i]->leaving;

        if (rank > best_rank) {
            best = holders[i];
            best_rank = rank;
        }
    }
    return best;
}

enum block_need block_master_need(struct block_master *blocks, uint64_t block_id,
                                  const struct block_want *want, const struct map *avoided,
                                  struct arena *arena, struct block_copy *out)
{
    const struct worker *holders[BLOCK_REPLICAS_MAX], *target = NULL, *source;
    enum block_need need = BLOCK_HAS_ENOUGH;
    bool concerned = !want->leaving;
    unsigned lasting = 0;
    size_t count;

    pthread_rwlock_rdlock(&blocks->lock);
    count = find_holders(blocks, block_id, holders);
    for (size_t i = 0; i < count; i++) {
        lasting += is_lasting(blocks, holders[i], block_id, want);
        concerned = concerned || holders[i]->leaving;
    }
    if (concerned && lasting < want->copies) {
        target = choose_target(blocks, block_id, holders, count, want, avoided);
        need = BLOCK_NEEDS_WORKER;
    }
    if (target != NULL) {
        source = choose_source(blocks, holders, count, target);
        *out = (struct block_copy){.to_id = target->id,
                                   .to = address_of(target, arena),
                                   .from = source != NULL ? address_of(source, arena) : NULL};
        need = out->to != NULL && (source == NULL || out->from != NULL) ? BLOCK_NEEDS_COPY : need;
    }
    pthread_rwlock_unlock(&blocks->lock);
    return need;
}

bool block_master_strands(struct block_master *blocks, int64_t worker_id, uint64_t block_id)
{
    static const struct block_want want = {.copies = 1, .unpersisted = true, .leaving = true};
    const struct worker *holders[BLOCK_REPLICAS_MAX];
    bool here = false, elsewhere = false;
    size_t count;

    pthread_rwlock_rdlock(&blocks->lock);
    count = find_holders(blocks, block_id, holders);
    for (size_t i = 0; i < count; i++) {
        here = here || holders[i]->id == worker_id;
        elsewhere = elsewhere || is_lasting(blocks, holders[i], block_id, &want);
    }
    pthread_rwlock_unlock(&blocks->lock);
    return here && !elsewhere;
}

bool block_master_any_leaving(struct block_master *blocks)
{
    struct map_slot slot;
    size_t cursor = 0;
    bool any = false;

    pthread_rwlock_rdlock(&blocks->lock);
    while (!any && map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *worker = slot.value;

        any = worker->state == WORKER_LIVE && worker->leaving;
    }
    pthread_rwlock_unlock(&blocks->lock);
    return any;
}

enum alx_code block_master_find(struct block_master *blocks, const char *host, int32_t web_port,
                                struct arena *arena, struct block_found *out, struct alx_error *err)
{
    enum alx_code code = alx_fail(err, ALX_NOT_FOUND, "no live worker is called %.255s", host);
    struct map_slot slot;
    size_t cursor = 0;

    pthread_rwlock_rdlock(&blocks->lock);
    while (code == ALX_NOT_FOUND && map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *worker = slot.value;
        Alluxio__Grpc__WorkerNetAddress *address = NULL;

        if (worker->state != WORKER_LIVE || strcmp(worker->host, host) != 0) {
            continue;
        }
        address = address_of(worker, arena);
        if (address == NULL) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        } else if (web_port == 0 || address->webport == web_port) {
            *out = (struct block_found){.id = worker->id,
                                        .address = address,
                                        .leaving = worker->leaving,
                                        .idle = worker->idle_beats >= BLOCK_IDLE_BEATS};
            code = ALX_OK;
        }
    }
    pthread_rwlock_unlock(&blocks->lock);
    return code;
}
