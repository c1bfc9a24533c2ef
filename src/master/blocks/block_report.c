/* Worker reports for operators and clients. */
#include "master/blocks/block_master_internal.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/messages.h"

#define LIVE_TEXT "In Service"
#define LOST_TEXT "Out of Service"
#define LEAVING_TEXT "Decommissioned"

static bool wants(const struct block_worker_filter *filter,
                  Alluxio__Grpc__Block__WorkerInfoField field)
{
    if (filter->fields == NULL) {
        return true;
    }
    for (size_t i = 0; i < filter->field_count; i++) {
        if (filter->fields[i] == field) {
            return true;
        }
    }
    return false;
}

#define WANTS(filter, name) wants((filter), ALLUXIO__GRPC__BLOCK__WORKER_INFO_FIELD__##name)

static bool info_add_tiers(const struct block_worker_filter *filter, const struct worker *worker,
                           struct arena *arena, Alluxio__Grpc__Block__WorkerInfo *info)
{
    for (size_t i = 0; i < worker->tier_count; i++) {
        Alluxio__Grpc__Block__WorkerInfo__CapacityBytesOnTiersEntry *capacity = MESSAGE_APPEND(
            arena, info->capacitybytesontiers, info->n_capacitybytesontiers,
            &alluxio__grpc__block__worker_info__capacity_bytes_on_tiers_entry__descriptor);
        Alluxio__Grpc__Block__WorkerInfo__UsedBytesOnTiersEntry *used = MESSAGE_APPEND(
            arena, info->usedbytesontiers, info->n_usedbytesontiers,
            &alluxio__grpc__block__worker_info__used_bytes_on_tiers_entry__descriptor);
        char *alias = arena_strdup(arena, worker->tiers[i].alias);

        if (capacity == NULL || used == NULL || alias == NULL) {
            return false;
        }
        capacity->key = used->key = alias;
        capacity->has_value = used->has_value = 1;
        capacity->value = worker->tiers[i].capacity_bytes;
        used->value = worker->tiers[i].used_bytes;
    }
    if (!WANTS(filter, WORKER_CAPACITY_BYTES_ON_TIERS)) {
        info->n_capacitybytesontiers = 0;
    }
    if (!WANTS(filter, WORKER_USED_BYTES_ON_TIERS)) {
        info->n_usedbytesontiers = 0;
    }
    return true;
}

static bool info_add_version(const struct worker *worker, struct arena *arena,
                             Alluxio__Grpc__Block__WorkerInfo *info)
{
    Alluxio__Grpc__Block__BuildVersion *version =
        message_new(arena, &alluxio__grpc__block__build_version__descriptor);

    if (version == NULL) {
        return false;
    }
    version->version = arena_strdup(arena, worker->version);
    version->revision = arena_strdup(arena, worker->revision);
    info->buildversion = version;
    return version->version != NULL && version->revision != NULL;
}

static Alluxio__Grpc__Block__WorkerInfo *worker_info(const struct block_master *blocks,
                                                     const struct block_worker_filter *filter,
                                                     const struct worker *worker,
                                                     struct arena *arena)
{
    Alluxio__Grpc__Block__WorkerInfo *info =
        message_new(arena, &alluxio__grpc__block__worker_info__descriptor);
    uint64_t silent_s = (block_now_ms(blocks) - worker->contact_ms) / 1000;

    if (info == NULL || !info_add_tiers(filter, worker, arena, info)) {
        return NULL;
    }
    if (WANTS(filter, ADDRESS)) {
        info->address = alluxio__grpc__worker_net_address__unpack(
            arena_protobuf(arena), worker->address.length_bytes, worker->address.data);
        if (info->address == NULL) {
            return NULL;
        }
    }
    if (WANTS(filter, BUILD_VERSION) && !info_add_version(worker, arena, info)) {
        return NULL;
    }
    for (size_t i = 0; i < worker->tier_count; i++) {
        info->capacitybytes += worker->tiers[i].capacity_bytes;
        info->usedbytes += worker->tiers[i].used_bytes;
    }
    info->has_capacitybytes = WANTS(filter, WORKER_CAPACITY_BYTES);
    info->has_directorybytes = info->has_capacitybytes && worker->directory_bytes > 0;
    info->directorybytes = worker->directory_bytes;
    info->has_usedbytes = WANTS(filter, WORKER_USED_BYTES);
    info->has_id = WANTS(filter, ID);
    info->id = worker->id;
    info->has_lastcontactsec = WANTS(filter, LAST_CONTACT_SEC);
    info->lastcontactsec = silent_s > INT32_MAX ? INT32_MAX : (int32_t)silent_s;
    info->has_starttimems = WANTS(filter, START_TIME_MS);
    info->starttimems = worker->start_wall_ms;
    if (WANTS(filter, STATE)) {
        info->state = (char *)(worker->state != WORKER_LIVE ? LOST_TEXT
                               : worker->leaving            ? LEAVING_TEXT
                                                            : LIVE_TEXT);
    }
    return info;
}

static bool filter_matches(const struct block_worker_filter *filter, const struct worker *worker)
{
    if (!(worker->state == WORKER_LIVE && (worker->leaving ? filter->leaving : filter->live)) &&
        !(worker->state == WORKER_LOST && filter->lost)) {
        return false;
    }
    if (filter->addresses == NULL) {
        return true;
    }
    for (size_t i = 0; i < filter->address_count; i++) {
        if (strcmp(worker->host, filter->addresses[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Check that every address belongs to a worker. Under the lock. */
static enum alx_code check_addresses(const struct block_master *blocks,
                                     const struct block_worker_filter *filter,
                                     struct alx_error *err)
{
    for (size_t i = 0; filter->addresses != NULL && i < filter->address_count; i++) {
        struct map_slot slot;
        size_t cursor = 0;
        bool found = false;

        while (!found && map_next(&blocks->by_id, &cursor, &slot)) {
            found = strcmp(((const struct worker *)slot.value)->host, filter->addresses[i]) == 0;
        }
        if (!found) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "Unrecognized worker name %.200s: give the host name that the worker "
                            "announced",
                            filter->addresses[i]);
        }
    }
    return ALX_OK;
}

static int by_host(const void *left, const void *right)
{
    const struct worker *const *a = left, *const *b = right;

    return strcmp((*a)->host, (*b)->host);
}

enum alx_code block_master_workers(struct block_master *blocks,
                                   const struct block_worker_filter *filter, struct arena *arena,
                                   Alluxio__Grpc__Block__WorkerInfo ***out_workers,
                                   size_t *out_count, struct alx_error *err)
{
    Alluxio__Grpc__Block__WorkerInfo **infos;
    struct map_slot slot;
    size_t cursor = 0, count = 0;

    pthread_rwlock_rdlock(&blocks->lock);
    enum alx_code code = check_addresses(blocks, filter, err);
    if (code != ALX_OK) {
        goto out;
    }
    struct worker **chosen = arena_alloc(arena, (blocks->by_id.count + 1) * sizeof(void *));
    infos = arena_alloc(arena, (blocks->by_id.count + 1) * sizeof(void *));
    if (chosen == NULL || infos == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the list of workers");
        goto out;
    }
    while (map_next(&blocks->by_id, &cursor, &slot)) {
        if (filter_matches(filter, slot.value)) {
            chosen[count++] = slot.value;
        }
    }
    qsort(chosen, count, sizeof(struct worker *), by_host);
    for (size_t i = 0; i < count; i++) {
        infos[i] = worker_info(blocks, filter, chosen[i], arena);
        if (infos[i] == NULL) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the list of workers");
            goto out;
        }
    }
    *out_workers = infos;
    *out_count = count;
out:
    pthread_rwlock_unlock(&blocks->lock);
    return code;
}

/* The lost directories of one worker, by tier. */
static Alluxio__Grpc__Block__WorkerLostStorageInfo *lost_info(const struct worker *worker,
                                                              struct arena *arena)
{
    Alluxio__Grpc__Block__WorkerLostStorageInfo *info =
        message_new(arena, &alluxio__grpc__block__worker_lost_storage_info__descriptor);

    if (info == NULL) {
        return NULL;
    }
    info->address = alluxio__grpc__worker_net_address__unpack(
        arena_protobuf(arena), worker->address.length_bytes, worker->address.data);
    if (info->address == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < worker->lost_count; i++) {
        Alluxio__Grpc__Block__WorkerLostStorageInfo__LostStorageEntry *entry = NULL;

        for (size_t j = 0; j < info->n_loststorage && entry == NULL; j++) {
            if (strcmp(info->loststorage[j]->key, worker->lost[i].tier_alias) == 0) {
                entry = info->loststorage[j];
            }
        }
        if (entry == NULL) {
            entry = MESSAGE_APPEND(
                arena, info->loststorage, info->n_loststorage,
                &alluxio__grpc__block__worker_lost_storage_info__lost_storage_entry__descriptor);
            if (entry == NULL) {
                return NULL;
            }
            entry->key = arena_strdup(arena, worker->lost[i].tier_alias);
            entry->value = message_new(arena, &alluxio__grpc__block__storage_list__descriptor);
            if (entry->key == NULL || entry->value == NULL) {
                return NULL;
            }
            entry->value->storage = arena_alloc(arena, worker->lost_count * sizeof(char *));
            if (entry->value->storage == NULL) {
                return NULL;
            }
        }
        char *path = arena_strdup(arena, worker->lost[i].path);
        if (path == NULL) {
            return NULL;
        }
        entry->value->storage[entry->value->n_storage++] = path;
    }
    return info;
}

enum alx_code block_master_lost_storage(struct block_master *blocks, struct arena *arena,
                                        Alluxio__Grpc__Block__WorkerLostStorageInfo ***out,
                                        size_t *out_count, struct alx_error *err)
{
    Alluxio__Grpc__Block__WorkerLostStorageInfo **infos;
    struct map_slot slot;
    size_t cursor = 0, count = 0;

    pthread_rwlock_rdlock(&blocks->lock);
    infos = arena_alloc(arena, (blocks->by_id.count + 1) * sizeof(void *));
    while (infos != NULL && map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *worker = slot.value;

        if (worker->lost_count == 0 || worker->state != WORKER_LIVE) {
            continue;
        }
        infos[count] = lost_info(worker, arena);
        if (infos[count++] == NULL) {
            infos = NULL;
        }
    }
    pthread_rwlock_unlock(&blocks->lock);
    if (infos == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the lost storage");
    }
    *out = infos;
    *out_count = count;
    return ALX_OK;
}

static void totals_add_tier(struct block_totals *totals, const struct block_tier *tier)
{
    size_t at = 0;

    while (at < totals->tier_count && strcmp(totals->tiers[at].alias, tier->alias) != 0) {
        at++;
    }
    if (at == BLOCK_TIERS_MAX) {
        return; /* too many distinct tiers: count it only in the sums */
    }
    if (at == totals->tier_count) {
        totals->tiers[totals->tier_count++] = *tier;
        return;
    }
    totals->tiers[at].capacity_bytes += tier->capacity_bytes;
    totals->tiers[at].used_bytes += tier->used_bytes;
}

void block_master_totals(struct block_master *blocks, struct block_totals *out)
{
    struct map_slot slot;
    size_t cursor = 0;

    *out = (struct block_totals){0};
    pthread_rwlock_rdlock(&blocks->lock);
    while (map_next(&blocks->by_id, &cursor, &slot)) {
        const struct worker *worker = slot.value;

        out->live_workers += worker->state == WORKER_LIVE && !worker->leaving;
        out->leaving_workers += worker->state == WORKER_LIVE && worker->leaving;
        out->lost_workers += worker->state == WORKER_LOST;
        out->blocks_to_remove += worker->to_remove.count;
        for (size_t i = 0;
             worker->state == WORKER_LIVE && !worker->leaving && i < worker->tier_count; i++) {
            totals_add_tier(out, &worker->tiers[i]);
            out->capacity_bytes += worker->tiers[i].capacity_bytes;
            out->used_bytes += worker->tiers[i].used_bytes;
        }
    }
    out->losses = blocks->losses;
    pthread_rwlock_unlock(&blocks->lock);
    out->blocks = block_locations_block_count(blocks->locations);
    out->replicas = block_locations_replica_count(blocks->locations);
    out->table_bytes = block_locations_bytes(blocks->locations);
}
