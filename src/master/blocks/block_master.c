/* Heartbeats, commits, and queries from the namespace.
 *
 * A report adds a block and then checks for its file. A deletion removes the file and then frees
 * its blocks. In any interleaving one of them sees the other, so no orphaned block goes
 * unnoticed. */
#include "master/blocks/block_master_internal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "common/base/messages.h"
#include "common/base/numbers.h"

#define NEWEST_MAX (1u << 20)    /* per worker, which commits a few thousand per second */
#define FREE_COMMAND_MAX 100000u /* approximate ids per Free command: keeps it below 1 MiB */
#define FREE_SORTED_MAX 1000000u

static uint64_t ms_of(const struct conf *conf, const char *key)
{
    int64_t value = conf_ms(conf, key);

    return value < 0 ? UINT64_MAX / 4 : (uint64_t)value;
}

struct block_master_limits block_master_limits(const struct conf *conf)
{
    return (struct block_master_limits){
        .worker_timeout_ms = ms_of(conf, CONF_ALLUXIO_MASTER_WORKER_TIMEOUT),
        .forget_ms = ms_of(conf, CONF_ALLUXIO_MASTER_LOST_WORKER_DELETION_TIMEOUT),
        .safe_mode_ms = ms_of(conf, CONF_ALLUXIO_MASTER_WORKER_CONNECT_WAIT_TIME),
        .lease_enabled = conf_bool(conf, CONF_ALLUXIO_MASTER_WORKER_REGISTER_LEASE_ENABLED),
        .lease_count = (unsigned)conf_int(conf, CONF_ALLUXIO_MASTER_WORKER_REGISTER_LEASE_COUNT),
        .lease_ttl_ms = ms_of(conf, CONF_ALLUXIO_MASTER_WORKER_REGISTER_LEASE_TTL),
    };
}

void block_master_set_limits(struct block_master *blocks, const struct block_master_limits *limits)
{
    pthread_rwlock_wrlock(&blocks->lock);
    blocks->options.limits = *limits;
    pthread_rwlock_unlock(&blocks->lock);
}

enum alx_code block_master_new(const struct block_master_options *options,
                               struct block_master **out, struct alx_error *err)
{
    pthread_rwlockattr_t attributes;
    struct block_master *blocks = calloc(1, sizeof(*blocks));

    if (blocks == NULL || (blocks->locations = block_locations_new()) == NULL) {
        free(blocks);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the block table");
    }
    blocks->options = *options;
    /* Prefer writers, or concurrently registering workers would starve them. */
    (void)pthread_rwlockattr_init(&attributes);
    (void)pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&blocks->lock, &attributes);
    (void)pthread_rwlockattr_destroy(&attributes);
    *out = blocks;
    return ALX_OK;
}

void block_master_free(struct block_master *blocks)
{
    struct map_slot slot;
    size_t cursor = 0;

    if (blocks == NULL) {
        return;
    }
    while (map_next(&blocks->by_id, &cursor, &slot)) {
        worker_free(slot.value);
    }
    map_deinit(&blocks->by_id);
    map_deinit(&blocks->by_address);
    map_deinit(&blocks->suspects);
    map_deinit(&blocks->expected);
    block_locations_free(blocks->locations);
    pthread_rwlock_destroy(&blocks->lock);
    free(blocks);
}

enum alx_code block_fail_no_worker(struct alx_error *err, int64_t worker_id)
{
    return alx_fail(err, ALX_NOT_FOUND, "No worker with workerId %" PRId64 " is found", worker_id);
}

void worker_ask_removal(struct worker *worker, uint64_t block_id)
{
    static _Atomic long long last_ms;

    if (!map_put(&worker->to_remove, block_id, worker) && log_every(&last_ms, 60000)) {
        LOG_WARN("event=out_of_memory block=%" PRIu64
                 " action=leave_it_cached_until_the_integrity_check",
                 block_id);
    }
}

/* --- Heartbeat and commit --- */

static void worker_apply_heartbeat(struct block_master *blocks, struct worker *worker,
                                   const Alluxio__Grpc__Block__BlockHeartbeatPRequest *request)
{
    const Alluxio__Grpc__Block__BlockHeartbeatPOptions *options = request->options;

    if (worker->leaving != (request->leaving != 0)) {
        worker->leaving = request->leaving != 0;
        LOG_INFO("event=%s worker=%" PRId64 " host=%s",
                 worker->leaving ? "worker_leaving" : "worker_stays", worker->id,
                 log_text(worker->host));
    }
    worker->idle_beats = worker->leaving && request->writes == 0 ? worker->idle_beats + 1 : 0;
    worker->directory_bytes = request->directorybytes;
    worker->contact_ms = block_now_ms(blocks);
    worker->unreported_beats -= worker->unreported_beats > 0;
    map_deinit(&worker->newest); /* its next block list will include them */
    for (size_t i = 0; i < request->n_usedbytesontiers; i++) {
        (void)worker_set_tier_used(worker, text_or_empty(request->usedbytesontiers[i]->key),
                                   request->usedbytesontiers[i]->value);
    }
    for (size_t i = 0; options != NULL && i < options->n_capacitybytesontiers; i++) {
        (void)worker_set_tier_capacity(worker, text_or_empty(options->capacitybytesontiers[i]->key),
                                       options->capacitybytesontiers[i]->value);
    }
    for (size_t i = 0; i < request->n_loststorage; i++) {
        const Alluxio__Grpc__Block__StorageList *list = request->loststorage[i]->value;

        for (size_t j = 0; list != NULL && j < list->n_storage; j++) {
            if (worker_add_lost(worker, text_or_empty(request->loststorage[i]->key),
                                list->storage[j])) {
                blocks->losses++;
                worker->unreported_beats =
                    REPORT_BEATS; /* until its blocks are reported as removed */
            }
        }
    }
    if (worker->damaged_pages != request->damaged) { /* their blocks are among the removed ones */
        worker->damaged_pages = request->damaged;
        blocks->losses++;
    }
    for (size_t i = 0; i < request->n_removedblockids; i++) {
        uint64_t block_id = (uint64_t)request->removedblockids[i];

        if (request->removedblockids[i] <= 0) {
            continue;
        }
        (void)map_remove(&worker->to_remove, block_id);
        (void)map_remove(&worker->kept, block_id);
        (void)block_locations_remove(blocks->locations, block_id, worker->slot);
        if (worker->registering != 0) {
            (void)block_locations_remove(blocks->locations, block_id, worker->registering);
        }
    }
}

/* Add reported blocks. Under the lock, which keeps the slot from being reassigned. */
static enum alx_code worker_add_blocks(struct block_master *blocks, int64_t worker_id,
                                       const struct reported *report, struct alx_error *err)
{
    struct worker *worker = worker_find(blocks, worker_id);

    if (worker == NULL || worker->state != WORKER_LIVE) {
        return block_fail_no_worker(err, worker_id);
    }
    for (size_t i = 0; i < report->count; i++) {
        uint64_t block_id = (uint64_t)report->ids[i];
        struct block_replica replica = {.slot = worker->slot, .kind = report->kind};

        if (report->ids[i] <= 0 || id_is_file(block_id)) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "%" PRId64 " is not a block id",
                            report->ids[i]);
        }
        (void)block_locations_add(blocks->locations, block_id, replica);
        if (worker->registering != 0) {
            replica.slot = worker->registering;
            (void)block_locations_add(blocks->locations, block_id, replica);
        }
    }
    return ALX_OK;
}

/* Make the worker remove those of @ids that belong to no file. */
static void worker_drop_unknown(struct block_master *blocks, int64_t worker_id, const int64_t *ids,
                                size_t count)
{
    const uint64_t *block_ids = (const uint64_t *)ids;
    bool unknown[BLOCK_BATCH];

    if (blocks->options.find_unknown == NULL || count == 0) {
        return;
    }
    memset(unknown, 0, count * sizeof(unknown[0])); /* only @count; it is usually small */
    blocks->options.find_unknown(blocks->options.context, block_ids, count, unknown);
    pthread_rwlock_wrlock(&blocks->lock);
    struct worker *worker = worker_find(blocks, worker_id);
    for (size_t i = 0; worker != NULL && i < count; i++) {
        if (unknown[i]) {
            worker_ask_removal(worker, block_ids[i]);
        }
    }
    pthread_rwlock_unlock(&blocks->lock);
}

enum alx_code block_kind_of(struct block_master *blocks,
                            const Alluxio__Grpc__Block__LocationBlockIdListEntry *entry,
                            uint16_t *out_kind, struct alx_error *err)
{
    const char *tier = entry->key == NULL ? "" : text_or_empty(entry->key->tieralias);
    const char *medium = entry->key == NULL ? "" : text_or_empty(entry->key->mediumtype);

    if (tier[0] == '\0') {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "a list of blocks names no tier");
    }
    pthread_rwlock_rdlock(&blocks->lock);
    bool known = block_kind_find(blocks, tier, medium, out_kind);
    pthread_rwlock_unlock(&blocks->lock);
    if (known) {
        return ALX_OK;
    }
    pthread_rwlock_wrlock(&blocks->lock);
    enum alx_code code = block_kind_intern(blocks, tier, medium, out_kind, err);
    pthread_rwlock_unlock(&blocks->lock);
    return code;
}

static enum alx_code heartbeat_add(struct block_master *blocks,
                                   const Alluxio__Grpc__Block__BlockHeartbeatPRequest *request,
                                   struct alx_error *err)
{
    for (size_t i = 0; i < request->n_addedblocks; i++) {
        const Alluxio__Grpc__Block__LocationBlockIdListEntry *entry = request->addedblocks[i];
        size_t total = entry->value == NULL ? 0 : entry->value->n_blockid;
        struct reported batch = {0};
        enum alx_code code = block_kind_of(blocks, entry, &batch.kind, err);

        for (size_t at = 0; code == ALX_OK && at < total; at += batch.count) {
            batch.ids = entry->value->blockid + at;
            batch.count = total - at < BLOCK_BATCH ? total - at : BLOCK_BATCH;
            pthread_rwlock_rdlock(&blocks->lock);
            code = worker_add_blocks(blocks, request->workerid, &batch, err);
            pthread_rwlock_unlock(&blocks->lock);
            if (code == ALX_OK) {
                worker_drop_unknown(blocks, request->workerid, batch.ids, batch.count);
            }
        }
        if (code != ALX_OK) {
            return code;
        }
    }
    return ALX_OK;
}

/* Select the current part of the pending removals, write it to @out unless NULL, and return its
 * size. All blocks of a file are in the same part, since a worker may only be able to remove them
 * together. */
static size_t select_removals(const struct worker *worker, size_t parts, int64_t *out)
{
    struct map_slot slot;
    size_t cursor = 0, count = 0;

    while (map_next(&worker->to_remove, &cursor, &slot)) {
        if (hash_u64(id_container(slot.key)) % parts == worker->removal_turn % parts) {
            if (out != NULL) {
                out[count] = (int64_t)slot.key;
            }
            count++;
        }
    }
    return count;
}

/* Build the worker's next command. Under the lock. */
static bool worker_command(struct worker *worker, struct arena *arena,
                           Alluxio__Grpc__Command *command)
{
    /* Partitioning more would take too long. With so many, most are small files anyway. */
    bool sorted = worker->to_remove.count <= FREE_SORTED_MAX;
    size_t parts = worker->to_remove.count / FREE_COMMAND_MAX + 1;
    size_t count = sorted ? select_removals(worker, parts, NULL) : FREE_COMMAND_MAX;
    struct map_slot slot;

    if (count > 0) {
        command->data = arena_alloc(arena, count * sizeof(command->data[0]));
        if (command->data == NULL) {
            return false;
        }
        command->commandtype = ALLUXIO__GRPC__COMMAND_TYPE__Free;
        command->n_data = count;
    }
    if (count > 0 && sorted) {
        (void)select_removals(worker, parts, command->data);
    }
    for (size_t i = 0; !sorted && i < count;) {
        if (map_next(&worker->to_remove, &worker->removal_cursor, &slot)) {
            command->data[i++] = (int64_t)slot.key;
        } else {
            worker->removal_cursor = 0;
        }
    }
    worker->removal_turn++;
    return true;
}

/* Only simulated workers may be dismissed by a heartbeat, since any client can forge one. */
static bool is_simulated(const struct worker *worker)
{
    const char *domain = strrchr(worker->host, '.');

    return domain != NULL && strcmp(domain, ID_SIMULATED_DOMAIN) == 0;
}

enum alx_code block_master_heartbeat(struct block_master *blocks,
                                     const Alluxio__Grpc__Block__BlockHeartbeatPRequest *request,
                                     struct arena *arena, Alluxio__Grpc__Command **out_command,
                                     struct alx_error *err)
{
    Alluxio__Grpc__Command *command = message_new(arena, &alluxio__grpc__command__descriptor);

    if (command == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a heartbeat");
    }
    command->has_commandtype = 1;
    command->commandtype = ALLUXIO__GRPC__COMMAND_TYPE__Nothing;
    pthread_rwlock_wrlock(&blocks->lock);
    struct worker *worker = worker_find(blocks, request->workerid);
    if (request->gone && worker != NULL && is_simulated(worker) && worker->registering == 0) {
        worker_dismiss(blocks, worker);
        worker = NULL;
    }
    bool live = worker != NULL && worker->state == WORKER_LIVE;
    if (live) {
        worker_apply_heartbeat(blocks, worker, request);
    }
    pthread_rwlock_unlock(&blocks->lock);
    enum alx_code code = live ? heartbeat_add(blocks, request, err) : ALX_NOT_FOUND;
    if (code == ALX_NOT_FOUND) { /* also if it was just lost, or is registering elsewhere */
        command->commandtype = ALLUXIO__GRPC__COMMAND_TYPE__Register;
        *out_command = command;
        return ALX_OK;
    }
    if (code != ALX_OK) {
        return code;
    }
    pthread_rwlock_wrlock(&blocks->lock);
    worker = worker_find(blocks, request->workerid);
    bool made = worker == NULL || worker_command(worker, arena, command);
    if (worker != NULL) { /* it built this report after our previous reply */
        worker->reported_ms = worker->answered_ms;
        worker->answered_ms = block_now_ms(blocks);
    }
    pthread_rwlock_unlock(&blocks->lock);
    if (!made) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a heartbeat");
    }
    *out_command = command;
    return ALX_OK;
}

enum alx_code block_master_commit(struct block_master *blocks, const struct block_commit *commit,
                                  struct alx_error *err)
{
    int64_t block_id = (int64_t)commit->block_id;
    struct reported report = {.ids = &block_id, .count = 1};
    enum alx_code code;

    pthread_rwlock_wrlock(&blocks->lock);
    struct worker *worker = worker_find(blocks, commit->worker_id);
    if (worker == NULL || worker->state != WORKER_LIVE) {
        code = block_fail_no_worker(err, commit->worker_id);
        goto out;
    }
    const char *tier = commit->tier_alias != NULL ? commit->tier_alias
                       : worker->tier_count > 0   ? worker->tiers[0].alias
                                                  : "MEM";
    const char *medium = commit->medium_type != NULL ? commit->medium_type : tier;
    code = block_kind_intern(blocks, tier, medium, &report.kind, err);
    if (code != ALX_OK) {
        goto out;
    }
    worker->contact_ms = block_now_ms(blocks);
    if (commit->used_bytes_on_tier >= 0) {
        (void)worker_set_tier_used(worker, tier, commit->used_bytes_on_tier);
    }
    (void)map_remove(&worker->to_remove, commit->block_id);
    code = worker_add_blocks(blocks, commit->worker_id, &report, err);
    if (code == ALX_OK && commit->kept && !map_put(&worker->kept, commit->block_id, worker)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a replica");
    }
    /* beyond that, the next heartbeat reports it */
    if (code == ALX_OK && worker->newest.count < NEWEST_MAX) {
        (void)!map_put(&worker->newest, commit->block_id, (void *)((uintptr_t)report.kind + 1));
    }
out:
    pthread_rwlock_unlock(&blocks->lock);
    return code;
}

/* --- Queries from the namespace and clients --- */

void block_master_trim(struct block_master *blocks, uint64_t block_id, unsigned keep)
{
    struct block_replica replicas[BLOCK_REPLICAS_MAX];
    size_t count = block_locations_get(blocks->locations, block_id, replicas);
    unsigned kept = 0;

    if (count == 0) {
        return;
    }
    pthread_rwlock_wrlock(&blocks->lock);
    /* staying workers first, so they keep their replicas */
    for (size_t i = 0; i < 2 * count; i++) {
        struct worker *worker = blocks->slots[replicas[i % count].slot];

        if (worker == NULL || worker->leaving != (i >= count) ||
            map_get(&worker->to_remove, block_id) != NULL || kept++ < keep) {
            continue;
        }
        worker_ask_removal(worker, block_id);
    }
    /* A registering worker's list may have been checked before the file was deleted. */
    for (size_t i = 0; keep == 0 && i < count; i++) {
        struct worker *worker = blocks->registering[replicas[i].slot];

        if (worker != NULL) {
            worker_ask_removal(worker, block_id);
        }
    }
    pthread_rwlock_unlock(&blocks->lock);
}

void block_master_free_file(struct block_master *blocks, uint64_t file_id, uint32_t block_count)
{
    for (uint32_t i = 0; i < block_count; i++) {
        block_master_trim(blocks, id_block(id_container(file_id), i), 0);
    }
}

void block_master_free_everywhere(struct block_master *blocks, uint64_t file_id,
                                  uint32_t block_count)
{
    struct map_slot slot;
    size_t cursor = 0;

    pthread_rwlock_wrlock(&blocks->lock);
    while (map_next(&blocks->by_id, &cursor, &slot)) {
        struct worker *worker = slot.value;

        for (uint32_t i = 0; worker->state == WORKER_LIVE && i < block_count; i++) {
            worker_ask_removal(worker, id_block(id_container(file_id), i));
        }
    }
    pthread_rwlock_unlock(&blocks->lock);
}

/* Return true if a live worker has a removal of the block pending. Under the lock. */
static bool is_to_be_removed(const struct block_master *blocks, uint64_t block_id)
{
    struct map_slot slot;
    size_t cursor = 0;

    while (map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *worker = slot.value;

        if (worker->state == WORKER_LIVE && map_get(&worker->to_remove, block_id) != NULL) {
            return true;
        }
    }
    return false;
}

bool block_master_is_free(struct block_master *blocks, uint64_t file_id, uint32_t block_count)
{
    bool free = true;

    for (uint32_t i = 0; free && i < block_count; i++) {
        uint64_t block_id = id_block(id_container(file_id), i);

        pthread_rwlock_rdlock(&blocks->lock);
        free = !is_to_be_removed(blocks, block_id);
        pthread_rwlock_unlock(&blocks->lock);
        free = free && block_master_presence(blocks, block_id).replica_count == 0;
    }
    return free;
}

/* Keep only the replicas on live workers and return their number. Under the lock. */
static size_t keep_live(const struct block_master *blocks, struct block_replica *replicas,
                        size_t count)
{
    size_t kept = 0;

    for (size_t i = 0; i < count; i++) {
        if (blocks->slots[replicas[i].slot] != NULL) {
            replicas[kept++] = replicas[i];
        }
    }
    return kept;
}

static struct block_presence presence_of(const struct block_master *blocks,
                                         const struct block_replica *replicas, size_t count)
{
    struct block_presence presence = {.replica_count = (unsigned)count};

    for (size_t i = 0; i < count; i++) {
        presence.in_memory |= strcmp(blocks->kinds[replicas[i].kind].tier_alias, "MEM") == 0;
    }
    return presence;
}

struct block_presence block_master_presence(struct block_master *blocks, uint64_t block_id)
{
    struct block_replica replicas[BLOCK_REPLICAS_MAX];
    size_t count = block_locations_get(blocks->locations, block_id, replicas);

    if (count == 0) {
        return (struct block_presence){0};
    }
    pthread_rwlock_rdlock(&blocks->lock);
    count = keep_live(blocks, replicas, count);
    struct block_presence presence = presence_of(blocks, replicas, count);
    pthread_rwlock_unlock(&blocks->lock);
    return presence;
}

size_t block_master_pack_locations(struct block_master *blocks, uint64_t block_id, uint8_t tag,
                                   uint8_t *out, size_t capacity_bytes,
                                   struct block_presence *out_presence)
{
    struct block_replica replicas[BLOCK_REPLICAS_MAX];
    size_t count = block_locations_get(blocks->locations, block_id, replicas), length = 0;

    *out_presence = (struct block_presence){0};
    if (count == 0) {
        return 0;
    }
    pthread_rwlock_rdlock(&blocks->lock);
    count = keep_live(blocks, replicas, count);
    *out_presence = presence_of(blocks, replicas, count);
    for (size_t i = 0; i < count; i++) {
        const struct packed *packed = &blocks->slots[replicas[i].slot]->locations[replicas[i].kind];

        if (capacity_bytes - length < packed->length_bytes + 11) {
            length = SIZE_MAX;
            break;
        }
        out[length++] = tag;
        length += varint_put(out + length, packed->length_bytes);
        memcpy(out + length, packed->data, packed->length_bytes);
        length += packed->length_bytes;
    }
    pthread_rwlock_unlock(&blocks->lock);
    return length;
}

Alluxio__Grpc__BlockLocation **block_master_locations(struct block_master *blocks,
                                                      uint64_t block_id, struct arena *arena,
                                                      size_t *out_count)
{
    struct block_replica replicas[BLOCK_REPLICAS_MAX];
    size_t count = block_locations_get(blocks->locations, block_id, replicas);

    pthread_rwlock_rdlock(&blocks->lock);
    count = keep_live(blocks, replicas, count);
    Alluxio__Grpc__BlockLocation **all = arena_alloc(arena, (count + 1) * sizeof(all[0]));
    for (size_t i = 0; all != NULL && i < count; i++) {
        const struct packed *packed = &blocks->slots[replicas[i].slot]->locations[replicas[i].kind];

        all[i] = alluxio__grpc__block_location__unpack(arena_protobuf(arena), packed->length_bytes,
                                                       packed->data);
        if (all[i] == NULL) {
            all = NULL;
        }
    }
    pthread_rwlock_unlock(&blocks->lock);
    *out_count = count;
    return all;
}

/* Sum each slot's share of the file in half blocks and return the maximum. Returns 0 if a block is
 * on no live worker. */
static uint32_t sum_held(const struct block_master *blocks, const struct block_choice *choice,
                         uint32_t held[BLOCK_SLOT_MAX + 1])
{
    struct block_replica replicas[BLOCK_REPLICAS_MAX];
    uint32_t most = 0;

    for (uint32_t i = 0; i < choice->block_count; i++) {
        size_t found =
            block_locations_get(blocks->locations, id_block(choice->container, i), replicas);

        found = keep_live(blocks, replicas, found);
        for (size_t j = 0; j < found; j++) {
            uint32_t *sum = &held[replicas[j].slot];

            *sum += i + 1 < choice->block_count ? 2 : 1; /* the last block may be short */
            most = *sum > most ? *sum : most;
        }
        if (found == 0) {
            return 0;
        }
    }
    return most;
}

Alluxio__Grpc__WorkerNetAddress *block_master_choose(struct block_master *blocks,
                                                     const struct block_choice *choice,
                                                     struct arena *arena)
{
    uint32_t held[BLOCK_SLOT_MAX + 1] = {0}, best[BLOCK_SLOT_MAX + 1], others[BLOCK_SLOT_MAX + 1];
    size_t best_count = 0, other_count = 0;
    Alluxio__Grpc__WorkerNetAddress *address = NULL;

    pthread_rwlock_rdlock(&blocks->lock);
    uint32_t most = sum_held(blocks, choice, held);
    for (uint32_t slot = 0; slot <= BLOCK_SLOT_MAX; slot++) {
        const struct worker *worker = blocks->slots[slot];

        if (worker != NULL && held[slot] == most && (most > 0 || !worker->leaving)) {
            best[best_count++] = slot;
        } else if (worker != NULL) {
            others[other_count++] = slot;
        }
    }
    if (best_count + other_count > 0 && (most > 0 || choice->block_count == 0)) {
        size_t rank = choice->attempt % (best_count + other_count);
        uint32_t slot = rank < best_count ? best[(choice->container + rank) % best_count]
                                          : others[(choice->container + rank) % other_count];
        const struct worker *worker = blocks->slots[slot];

        address = alluxio__grpc__worker_net_address__unpack(
            arena_protobuf(arena), worker->address.length_bytes, worker->address.data);
    }
    pthread_rwlock_unlock(&blocks->lock);
    return address;
}

/* --- Integrity --- */

struct integrity {
    struct block_master *blocks;
    struct map suspects;
    uint64_t freed;
};

static bool integrity_visit(void *context, const uint64_t *block_ids, size_t count)
{
    struct integrity *check = context;
    bool unknown[BLOCK_BATCH] = {0};

    ALX_ASSERT(count <= BLOCK_BATCH);
    check->blocks->options.find_unknown(check->blocks->options.context, block_ids, count, unknown);
    for (size_t i = 0; i < count; i++) {
        if (!unknown[i]) {
            continue;
        }
        if (map_get(&check->blocks->suspects, block_ids[i]) != NULL) {
            block_master_trim(check->blocks, block_ids[i], 0);
            check->freed++;
        }
        /* If out of memory, later checks find it again. */
        (void)!map_put(&check->suspects, block_ids[i], check->blocks);
    }
    return true;
}

uint64_t block_master_check_integrity(struct block_master *blocks)
{
    struct integrity check = {.blocks = blocks};

    if (blocks->options.find_unknown == NULL) {
        return 0;
    }
    block_locations_for_each(blocks->locations, integrity_visit, &check);
    map_deinit(&blocks->suspects);
    blocks->suspects = check.suspects;
    return check.freed;
}
