/* Test fixture: a block master, and helpers that act as its workers. */
#ifndef TEST_BLOCK_FIXTURE_H
#define TEST_BLOCK_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "common/base/ids.h"
#include "common/base/map.h"
#include "master/blocks/block_master.h"

#define TIMEOUT_MS 300000u
#define FORGET_MS 1800000u

struct world {
    struct sim_clock clock;
    struct block_master *blocks;
    struct arena *arena;
    struct map gone; /* block ids without a file */
};

static inline void find_unknown(void *context, const uint64_t *ids, size_t count, bool *unknown)
{
    struct world *world = context;

    for (size_t i = 0; i < count; i++) {
        unknown[i] = map_get(&world->gone, ids[i]) != NULL;
    }
}

static inline int set_up(void **state)
{
    struct world *world = calloc(1, sizeof(*world));
    struct block_master_options options = {
        .clock = &world->clock.clock,
        .limits.worker_timeout_ms = TIMEOUT_MS,
        .limits.forget_ms = FORGET_MS,
        .limits.safe_mode_ms = 5000,
        .limits.lease_enabled = true,
        .limits.lease_count = 2,
        .limits.lease_ttl_ms = 60000,
        .find_unknown = find_unknown,
        .context = world,
    };

    sim_clock_init(&world->clock, 1000000);
    sim_clock_advance_ms(&world->clock, 1000);
    world->arena = arena_new(64u << 20);
    assert_int_equal(block_master_new(&options, &world->blocks, NULL), ALX_OK);
    *state = world;
    return 0;
}

static inline int tear_down(void **state)
{
    struct world *world = *state;

    block_master_free(world->blocks);
    arena_free(world->arena);
    map_deinit(&world->gone);
    free(world);
    return 0;
}

static inline int64_t announce(struct world *world, const char *host)
{
    Alluxio__Grpc__WorkerNetAddress address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    int64_t id = -1;

    address.host = (char *)host;
    address.has_rpcport = address.has_dataport = 1;
    address.rpcport = address.dataport = 29999;
    assert_int_equal(block_master_worker_id(world->blocks, &address, &id, NULL), ALX_OK);
    return id;
}

/* Begin a registration with one tier and @count blocks. The caller finishes it. */
static inline enum alx_code begin_registration(struct world *world, int64_t id,
                                               const int64_t *block_ids, size_t count,
                                               struct block_registration **out,
                                               struct alx_error *err)
{
    Alluxio__Grpc__Block__RegisterWorkerPRequest request =
        ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PREQUEST__INIT;
    Alluxio__Grpc__Block__RegisterWorkerPRequest__TotalBytesOnTiersEntry total =
        ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PREQUEST__TOTAL_BYTES_ON_TIERS_ENTRY__INIT;
    Alluxio__Grpc__Block__LocationBlockIdListEntry entry =
        ALLUXIO__GRPC__BLOCK__LOCATION_BLOCK_ID_LIST_ENTRY__INIT;
    Alluxio__Grpc__BlockStoreLocationProto key = ALLUXIO__GRPC__BLOCK_STORE_LOCATION_PROTO__INIT;
    Alluxio__Grpc__Block__BlockIdList list = ALLUXIO__GRPC__BLOCK__BLOCK_ID_LIST__INIT;
    Alluxio__Grpc__Block__RegisterWorkerPRequest__TotalBytesOnTiersEntry *totals[] = {&total};
    Alluxio__Grpc__Block__LocationBlockIdListEntry *entries[] = {&entry};
    char *tiers[] = {"MEM"};

    request.has_workerid = 1;
    request.workerid = id;
    request.n_storagetiers = 1;
    request.storagetiers = tiers;
    total.key = "MEM";
    total.has_value = 1;
    total.value = 1000;
    request.n_totalbytesontiers = 1;
    request.totalbytesontiers = totals;
    key.tieralias = key.mediumtype = "MEM";
    list.n_blockid = count;
    list.blockid = (int64_t *)block_ids;
    entry.key = &key;
    entry.value = &list;
    request.n_currentblocks = 1;
    request.currentblocks = entries;
    return block_master_register_begin(world->blocks, &request, out, err);
}

static inline enum alx_code register_worker(struct world *world, int64_t id,
                                            const int64_t *block_ids, size_t count,
                                            struct alx_error *err)
{
    struct block_registration *registration;
    enum alx_code code = begin_registration(world, id, block_ids, count, &registration, err);

    return code == ALX_OK ? block_registration_finish(registration, err) : code;
}

static inline void acquire_lease(struct world *world, int64_t id)
{
    bool allowed = false;
    int64_t expiry;

    assert_int_equal(block_master_request_lease(world->blocks, id, &allowed, &expiry, NULL),
                     ALX_OK);
    assert_true(allowed);
}

static inline int64_t live_worker(struct world *world, const char *host, const int64_t *ids,
                                  size_t count)
{
    int64_t id = announce(world, host);

    acquire_lease(world, id);
    assert_int_equal(register_worker(world, id, ids, count, NULL), ALX_OK);
    return id;
}

static inline Alluxio__Grpc__Command *heartbeat(struct world *world, int64_t id,
                                                const int64_t *removed, size_t removed_count)
{
    Alluxio__Grpc__Block__BlockHeartbeatPRequest request =
        ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_PREQUEST__INIT;
    Alluxio__Grpc__Command *command = NULL;

    request.has_workerid = 1;
    request.workerid = id;
    request.n_removedblockids = removed_count;
    request.removedblockids = (int64_t *)removed;
    assert_int_equal(block_master_heartbeat(world->blocks, &request, world->arena, &command, NULL),
                     ALX_OK);
    return command;
}

static inline unsigned replicas(struct world *world, int64_t block_id)
{
    return block_master_presence(world->blocks, (uint64_t)block_id).replica_count;
}

static const int64_t BLOCK_A = 5ll << 24, BLOCK_B = (5ll << 24) + 1;

#endif
