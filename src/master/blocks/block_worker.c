/* The worker registry: ids, registration leases, storage kinds and lost workers.
 *
 * A worker gets an id (find_or_add()), then a registration lease, and by registering a slot
 * (worker_set_live()). block_master_check_workers() retires the slot of a silent worker and sweeps
 * its replicas. */
#include "master/blocks/block_master_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/log.h"

#define REPLACED_MS 5000u /* a few heartbeats */

static bool packed_set(struct packed *packed, const ProtobufCMessage *message)
{
    size_t length = protobuf_c_message_get_packed_size(message);
    uint8_t *data = malloc(length == 0 ? 1 : length);

    if (data == NULL) {
        return false;
    }
    protobuf_c_message_pack(message, data);
    free(packed->data);
    *packed = (struct packed){.data = data, .length_bytes = length};
    return true;
}

void worker_clear_lost(struct worker *worker)
{
    for (size_t i = 0; i < worker->lost_count; i++) {
        free(worker->lost[i].tier_alias);
        free(worker->lost[i].path);
    }
    free(worker->lost);
    worker->lost = NULL;
    worker->lost_count = 0;
}

bool worker_add_lost(struct worker *worker, const char *alias, const char *path)
{
    struct lost_directory entry, *grown;

    for (size_t i = 0; i < worker->lost_count; i++) {
        if (strcmp(worker->lost[i].path, path) == 0 &&
            strcmp(worker->lost[i].tier_alias, alias) == 0) {
            return false;
        }
    }
    entry = (struct lost_directory){.tier_alias = strdup(alias), .path = strdup(path)};
    grown = realloc(worker->lost, (worker->lost_count + 1) * sizeof(*worker->lost));
    if (grown != NULL) {
        worker->lost = grown;
    }
    /* This is only informational, so drop it if out of memory. */
    if (grown == NULL || entry.tier_alias == NULL || entry.path == NULL ||
        worker->lost_count == LOST_STORAGE_MAX) {
        free(entry.tier_alias);
        free(entry.path);
        return false;
    }
    worker->lost[worker->lost_count++] = entry;
    return true;
}

void worker_free(struct worker *worker)
{
    worker_clear_lost(worker);
    for (size_t i = 0; i <= BLOCK_KIND_MAX; i++) {
        free(worker->locations[i].data);
    }
    map_deinit(&worker->to_remove);
    map_deinit(&worker->newest);
    map_deinit(&worker->kept);
    free(worker->address.data);
    free(worker);
}

static struct block_tier *worker_tier(struct worker *worker, const char *alias)
{
    for (size_t i = 0; i < worker->tier_count; i++) {
        if (strcmp(worker->tiers[i].alias, alias) == 0) {
            return &worker->tiers[i];
        }
    }
    if (worker->tier_count == BLOCK_TIERS_MAX) {
        return NULL;
    }
    struct block_tier *tier = &worker->tiers[worker->tier_count++];
    *tier = (struct block_tier){0};
    (void)snprintf(tier->alias, sizeof(tier->alias), "%s", alias);
    return tier;
}

bool worker_set_tier_used(struct worker *worker, const char *alias, int64_t used_bytes)
{
    struct block_tier *tier = worker_tier(worker, alias);

    if (tier == NULL || used_bytes < 0) {
        return false;
    }
    tier->used_bytes = used_bytes;
    return true;
}

bool worker_set_tier_capacity(struct worker *worker, const char *alias, int64_t capacity_bytes)
{
    struct block_tier *tier = worker_tier(worker, alias);

    if (tier == NULL || capacity_bytes < 0) {
        return false;
    }
    tier->capacity_bytes = capacity_bytes;
    return true;
}

static bool pack_location(const struct block_master *blocks, struct worker *worker, uint16_t kind)
{
    Alluxio__Grpc__BlockLocation location = ALLUXIO__GRPC__BLOCK_LOCATION__INIT;
    Alluxio__Grpc__WorkerNetAddress *address = alluxio__grpc__worker_net_address__unpack(
        NULL, worker->address.length_bytes, worker->address.data);

    if (address == NULL) {
        return false;
    }
    location.has_workerid = 1;
    location.workerid = worker->id;
    location.workeraddress = address;
    location.tieralias = (char *)blocks->kinds[kind].tier_alias;
    location.mediumtype = (char *)blocks->kinds[kind].medium_type;
    bool packed = packed_set(&worker->locations[kind], &location.base);
    alluxio__grpc__worker_net_address__free_unpacked(address, NULL);
    return packed;
}

bool block_kind_find(const struct block_master *blocks, const char *tier_alias,
                     const char *medium_type, uint16_t *out_kind)
{
    for (uint16_t i = 0; i < blocks->kind_count; i++) {
        if (strcmp(blocks->kinds[i].tier_alias, tier_alias) == 0 &&
            strcmp(blocks->kinds[i].medium_type, medium_type) == 0) {
            *out_kind = i;
            return true;
        }
    }
    return false;
}

enum alx_code block_kind_intern(struct block_master *blocks, const char *tier_alias,
                                const char *medium_type, uint16_t *out_kind, struct alx_error *err)
{
    uint16_t kind = (uint16_t)blocks->kind_count;
    bool added = kind <= BLOCK_KIND_MAX;
    struct map_slot slot;
    size_t cursor = 0;

    if (block_kind_find(blocks, tier_alias, medium_type, out_kind)) {
        return ALX_OK;
    }
    if (added) {
        (void)snprintf(blocks->kinds[kind].tier_alias, NAME_BYTES, "%s", tier_alias);
        (void)snprintf(blocks->kinds[kind].medium_type, NAME_BYTES, "%s", medium_type);
    }
    while (added && map_next(&blocks->by_id, &cursor, &slot)) {
        added = pack_location(blocks, slot.value, kind);
    }
    if (!added) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                        "more than %u kinds of storage (tier and medium) in the cluster",
                        BLOCK_KIND_MAX + 1);
    }
    blocks->kind_count++;
    *out_kind = kind;
    return ALX_OK;
}

uint16_t block_slot_take(struct block_master *blocks)
{
    for (uint16_t slot = 1; slot <= BLOCK_SLOT_MAX; slot++) {
        if (blocks->slot_state[slot] == SLOT_FREE) {
            ALX_ASSERT(blocks->slots[slot] == NULL);
            blocks->slot_state[slot] = SLOT_REGISTERING;
            return slot;
        }
    }
    return 0;
}

static void worker_retire_slot(struct block_master *blocks, struct worker *worker)
{
    if (worker->slot != 0) {
        ALX_ASSERT(blocks->slots[worker->slot] == worker);
        blocks->slots[worker->slot] = NULL;
        blocks->slot_state[worker->slot] = SLOT_RETIRED;
        blocks->losses++;
        worker->slot = 0;
    }
}

void worker_set_live(struct block_master *blocks, struct worker *worker, uint16_t slot)
{
    ALX_ASSERT(blocks->slot_state[slot] == SLOT_REGISTERING);
    worker_retire_slot(blocks, worker);
    worker->slot = slot;
    worker->state = WORKER_LIVE;
    blocks->registrations++;
    (void)map_remove(&blocks->expected, (uint64_t)worker->id);
    worker->unreported_beats = REPORT_BEATS;
    worker->leaving = false; /* set by its heartbeats */
    worker->directory_bytes = 0;
    worker->idle_beats = 0;
    worker->answered_ms = worker->reported_ms = 0;
    blocks->slots[slot] = worker;
    blocks->slot_state[slot] = SLOT_LIVE;
}

/* --- Ids --- */

/* Hash the address (FNV-1a), so that the id survives restarts and failovers. */
static int64_t id_of(const struct packed *address)
{
    uint64_t hash = 0xcbf29ce484222325u;

    for (size_t i = 0; i < address->length_bytes; i++) {
        hash = (hash ^ address->data[i]) * 0x100000001b3u;
    }
    return (int64_t)(hash & INT64_MAX);
}

static struct worker *worker_new(struct block_master *blocks, int64_t id, struct packed *packed,
                                 const Alluxio__Grpc__WorkerNetAddress *address)
{
    struct worker *worker = calloc(1, sizeof(*worker));

    if (worker == NULL) {
        return NULL;
    }
    worker->id = id;
    worker->address = *packed; /* takes ownership */
    *packed = (struct packed){0};
    worker->contact_ms = block_now_ms(blocks);
    worker->start_wall_ms = clock_wall_ms(blocks->options.clock);
    (void)snprintf(worker->host, sizeof(worker->host), "%s", address->host);
    worker->rpc_port = address->rpcport;
    for (uint16_t kind = 0; kind < blocks->kind_count; kind++) {
        if (!pack_location(blocks, worker, kind)) {
            worker_free(worker);
            return NULL;
        }
    }
    if (!map_put(&blocks->by_id, (uint64_t)id, worker) ||
        !map_put_text(&blocks->by_address, (const char *)worker->address.data,
                      worker->address.length_bytes, worker)) {
        (void)map_remove(&blocks->by_id, (uint64_t)id);
        worker_free(worker);
        return NULL;
    }
    return worker;
}

/* Find or add a worker, under the write lock. @id 0 assigns a new id. */
static enum alx_code find_or_add(struct block_master *blocks, struct packed *packed,
                                 const Alluxio__Grpc__WorkerNetAddress *address, int64_t id,
                                 int64_t *out_id, struct alx_error *err)
{
    struct worker *worker =
        map_get_text(&blocks->by_address, (const char *)packed->data, packed->length_bytes);
    const char *host = address->host;

    if (worker != NULL && (id == 0 || worker->id == id)) {
        /* The worker builds its block list after this call. It may have restarted and lost its
         * recently committed blocks. */
        map_deinit(&worker->newest);
        *out_id = worker->id;
        return ALX_OK;
    }
    if (worker != NULL || (id != 0 && worker_find(blocks, id) != NULL)) {
        return alx_fail(err, ALX_ALREADY_EXISTS,
                        "worker id %" PRId64 " or address %s is already paired with another", id,
                        host);
    }
    if (blocks->by_id.count >= BLOCK_SLOT_MAX) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                        "%u workers are known, the limit of this master", BLOCK_SLOT_MAX);
    }
    id = id == 0 ? id_of(packed) : id;
    while (id == 0 || worker_find(blocks, id) != NULL) {
        id = (id + 1) & INT64_MAX; /* hash collision */
    }
    worker = worker_new(blocks, id, packed, address);
    if (worker == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for worker %s", host);
    }
    LOG_INFO("event=worker_announced worker=%" PRId64 " host=%s", worker->id, log_text(host));
    *out_id = worker->id;
    return ALX_OK;
}

static enum alx_code announce(struct block_master *blocks,
                              const Alluxio__Grpc__WorkerNetAddress *address, int64_t id,
                              int64_t *out_id, struct alx_error *err)
{
    struct packed packed = {0};

    if (address == NULL || address->host == NULL || address->host[0] == '\0') {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "the worker's address has no host");
    }
    if (!packed_set(&packed, &address->base)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a worker");
    }
    pthread_rwlock_wrlock(&blocks->lock);
    enum alx_code code = find_or_add(blocks, &packed, address, id, out_id, err);
    pthread_rwlock_unlock(&blocks->lock);
    free(packed.data);
    return code;
}

enum alx_code block_master_worker_id(struct block_master *blocks,
                                     const Alluxio__Grpc__WorkerNetAddress *address,
                                     int64_t *out_id, struct alx_error *err)
{
    return announce(blocks, address, 0, out_id, err);
}

enum alx_code block_master_notify_worker_id(struct block_master *blocks, int64_t worker_id,
                                            const Alluxio__Grpc__WorkerNetAddress *address,
                                            struct alx_error *err)
{
    return announce(blocks, address, worker_id, &worker_id, err);
}

enum alx_code block_master_request_lease(struct block_master *blocks, int64_t worker_id,
                                         bool *out_allowed, int64_t *out_expiry_ms,
                                         struct alx_error *err)
{
    unsigned granted = 0;
    struct map_slot slot;
    size_t cursor = 0;

    pthread_rwlock_wrlock(&blocks->lock);
    uint64_t now = block_now_ms(blocks);
    struct worker *worker = worker_find(blocks, worker_id);
    if (worker == NULL) {
        pthread_rwlock_unlock(&blocks->lock);
        return block_fail_no_worker(err, worker_id);
    }
    while (map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *other = slot.value;

        granted += other != worker && other->lease_until_ms > now;
    }
    *out_allowed =
        !blocks->options.limits.lease_enabled || granted < blocks->options.limits.lease_count;
    *out_expiry_ms =
        clock_wall_ms(blocks->options.clock) + (int64_t)blocks->options.limits.lease_ttl_ms;
    if (*out_allowed) {
        worker->lease_until_ms = now + blocks->options.limits.lease_ttl_ms;
    }
    pthread_rwlock_unlock(&blocks->lock);
    return ALX_OK;
}

/* --- Upkeep --- */

static void worker_forget(struct block_master *blocks, struct worker *worker)
{
    ALX_ASSERT(worker->slot == 0); /* no slot refers to it */
    (void)map_remove(&blocks->by_id, (uint64_t)worker->id);
    (void)map_remove_text(&blocks->by_address, (const char *)worker->address.data,
                          worker->address.length_bytes);
    worker_free(worker);
}

void worker_dismiss(struct block_master *blocks, struct worker *worker)
{
    ALX_ASSERT(worker->registering == 0);
    LOG_INFO("event=worker_gone worker=%" PRId64 " host=%s", worker->id, log_text(worker->host));
    worker_retire_slot(blocks, worker);
    worker_forget(blocks, worker);
}

/* Return true if the worker came back with another address field changed (domain socket, web port).
 * Only one process can listen on a host and port. */
static bool has_successor(const struct block_master *blocks, const struct worker *worker)
{
    struct map_slot slot;
    size_t cursor = 0;

    while (map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *other = slot.value;

        if (other != worker && other->state == WORKER_LIVE && other->rpc_port == worker->rpc_port &&
            strcmp(other->host, worker->host) == 0 && other->contact_ms > worker->contact_ms) {
            return true;
        }
    }
    return false;
}

static void worker_check(struct block_master *blocks, struct worker *worker, uint64_t now)
{
    uint64_t silent_ms = clock_elapsed(now, worker->contact_ms);
    bool replaced = silent_ms > REPLACED_MS && has_successor(blocks, worker);

    switch (worker->state) {
    case WORKER_LIVE:
        if (silent_ms > blocks->options.limits.worker_timeout_ms || replaced) {
            LOG_WARN("event=worker_lost worker=%" PRId64 " host=%s silent_ms=%" PRIu64
                     " action=drop_its_blocks",
                     worker->id, log_text(worker->host), silent_ms);
            worker_retire_slot(blocks, worker);
            worker->state = WORKER_LOST;
            worker->lost_ms = now;
            map_deinit(&worker->to_remove);
            map_deinit(&worker->newest);
            map_deinit(&worker->kept);
        }
        break;
    case WORKER_LOST:
        if ((clock_elapsed(now, worker->lost_ms) > blocks->options.limits.forget_ms || replaced) &&
            worker->registering == 0) {
            LOG_INFO("event=worker_forgotten worker=%" PRId64 " host=%s", worker->id,
                     log_text(worker->host));
            worker_forget(blocks, worker);
        }
        break;
    case WORKER_PENDING:
        if (silent_ms > blocks->options.limits.worker_timeout_ms && worker->registering == 0) {
            worker_forget(blocks, worker);
        }
        break;
    }
}

/* Return true if this master has served for @ms. Under the lock. */
static bool has_served(const struct block_master *blocks, uint64_t ms)
{
    return blocks->serving_ms != 0 && block_now_ms(blocks) >= blocks->serving_ms + ms;
}

void block_master_check_workers(struct block_master *blocks)
{
    bool retired[BLOCK_SLOT_MAX + 1] = {0};
    struct worker *all[BLOCK_SLOT_MAX]; /* find_or_add() admits no more */
    size_t count = 0, cursor = 0, retired_count = 0;
    struct map_slot slot;

    pthread_rwlock_wrlock(&blocks->lock);
    uint64_t now = block_now_ms(blocks);
    while (map_next(&blocks->by_id, &cursor, &slot)) {
        all[count++] = slot.value;
    }
    for (size_t i = 0; i < count; i++) {
        worker_check(blocks, all[i], now);
    }
    if (has_served(blocks, blocks->options.limits.worker_timeout_ms)) {
        map_deinit(&blocks->expected); /* they count as lost */
    }
    for (size_t i = 1; i <= BLOCK_SLOT_MAX; i++) {
        retired[i] = blocks->slot_state[i] == SLOT_RETIRED;
        retired_count += retired[i];
    }
    pthread_rwlock_unlock(&blocks->lock);
    if (retired_count == 0) {
        return;
    }
    block_locations_sweep(blocks->locations, retired);
    pthread_rwlock_wrlock(&blocks->lock);
    for (size_t i = 1; i <= BLOCK_SLOT_MAX; i++) {
        if (retired[i]) {
            ALX_ASSERT(blocks->slot_state[i] == SLOT_RETIRED);
            blocks->slot_state[i] = SLOT_FREE;
        }
    }
    pthread_rwlock_unlock(&blocks->lock);
}

/* --- What a new leader knows --- */

void block_master_serving(struct block_master *blocks)
{
    pthread_rwlock_wrlock(&blocks->lock);
    blocks->serving_ms = block_now_ms(blocks) + 1; /* never 0 */
    blocks->losses++;
    pthread_rwlock_unlock(&blocks->lock);
}

uint64_t block_master_losses(struct block_master *blocks)
{
    struct map_slot slot;
    size_t cursor = 0;
    uint64_t losses;
    bool complete;

    pthread_rwlock_rdlock(&blocks->lock);
    bool timed_out = has_served(blocks, blocks->options.limits.worker_timeout_ms);
    complete = timed_out || (blocks->has_roster && blocks->expected.count == 0 &&
                             has_served(blocks, blocks->options.limits.safe_mode_ms));
    while (complete && map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *worker = slot.value;

        complete = worker->registering == 0 && worker->state != WORKER_PENDING &&
                   (worker->state != WORKER_LIVE || worker->unreported_beats == 0);
        /* Blocks that were committed at the former leader come with a later heartbeat. */
        complete = complete && (timed_out || worker->state != WORKER_LIVE ||
                                worker->reported_ms >= blocks->serving_ms);
    }
    losses = complete ? blocks->losses : 0;
    pthread_rwlock_unlock(&blocks->lock);
    return losses;
}

uint64_t block_master_registrations(struct block_master *blocks)
{
    pthread_rwlock_rdlock(&blocks->lock);
    uint64_t registrations = blocks->registrations;
    pthread_rwlock_unlock(&blocks->lock);
    return registrations;
}

void block_master_expect(struct block_master *blocks, const int64_t *worker_ids, size_t count)
{
    pthread_rwlock_wrlock(&blocks->lock);
    map_deinit(&blocks->expected);
    blocks->has_roster = true;
    for (size_t i = 0; i < count && blocks->has_roster; i++) {
        const struct worker *worker = worker_find(blocks, worker_ids[i]);

        if (worker == NULL || worker->state != WORKER_LIVE) { /* out of memory: no roster */
            blocks->has_roster = map_put(&blocks->expected, (uint64_t)worker_ids[i], blocks);
        }
    }
    pthread_rwlock_unlock(&blocks->lock);
}

bool block_master_roster(struct block_master *blocks, struct buf *ids)
{
    struct map_slot slot;
    size_t cursor = 0;
    bool good = true;

    pthread_rwlock_rdlock(&blocks->lock);
    while (good && map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *worker = slot.value;

        good = worker->state != WORKER_LIVE || buf_append(ids, &worker->id, sizeof(worker->id));
    }
    for (cursor = 0; good && map_next(&blocks->expected, &cursor, &slot);) {
        good = buf_append(ids, &slot.key, sizeof(slot.key));
    }
    pthread_rwlock_unlock(&blocks->lock);
    return good;
}

bool block_master_reported(struct block_master *blocks, bool of_lost, uint64_t *out_ago_ms)
{
    struct map_slot slot;
    size_t cursor = 0;

    pthread_rwlock_rdlock(&blocks->lock);
    uint64_t now_ms = block_now_ms(blocks), oldest_ms = now_ms;
    /* Before that, a worker may still come that this master has never heard of. */
    bool reported =
        blocks->serving_ms != 0 && blocks->by_id.count > 0 &&
        (of_lost || now_ms >= blocks->serving_ms + blocks->options.limits.worker_timeout_ms);
    while (reported && map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *worker = slot.value;

        reported = worker->registering == 0 &&
                   (worker->state == WORKER_LIVE ? worker->reported_ms != 0
                                                 : of_lost && worker->state == WORKER_LOST);
        if (!of_lost && worker->reported_ms < oldest_ms) {
            oldest_ms = worker->reported_ms;
        }
    }
    pthread_rwlock_unlock(&blocks->lock);
    if (reported) {
        *out_ago_ms = now_ms - oldest_ms;
    }
    return reported;
}

uint64_t block_master_heard_ago_ms(struct block_master *blocks)
{
    struct map_slot slot;
    size_t cursor = 0;

    pthread_rwlock_rdlock(&blocks->lock);
    uint64_t now_ms = block_now_ms(blocks), oldest_ms = now_ms;
    while (map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *worker = slot.value;

        if (worker->state == WORKER_LIVE && worker->reported_ms < oldest_ms) {
            oldest_ms = worker->reported_ms;
        }
    }
    pthread_rwlock_unlock(&blocks->lock);
    return now_ms - oldest_ms;
}

bool block_master_in_safe_mode(struct block_master *blocks)
{
    unsigned live = 0, pending = 0;
    struct map_slot slot;
    size_t cursor = 0;

    if (atomic_load_explicit(&blocks->safe_mode_over, memory_order_relaxed)) {
        return false;
    }
    pthread_rwlock_rdlock(&blocks->lock);
    while (map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *worker = slot.value;

        live += worker->state == WORKER_LIVE;
        pending += worker->state == WORKER_PENDING;
    }
    bool over =
        blocks->serving_ms != 0 &&
        (block_now_ms(blocks) + 1 >= blocks->serving_ms + blocks->options.limits.safe_mode_ms ||
         (live > 0 && pending == 0));
    pthread_rwlock_unlock(&blocks->lock);
    if (over) {
        atomic_store(&blocks->safe_mode_over, true);
    }
    return !over;
}
