/* A model of what worker/master/heartbeat.c and worker/master/report.c send to each master: the
 * worker's identity, then its block list (a snapshot taken some time before the master sees it),
 * then the blocks added and removed since the last acknowledged heartbeat. Only calls whose replies
 * are lost are retried. Calls are never reordered. */
#include "cluster.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/arena.h"

#define BEAT_MS 100u
#define RETRY_MS 150u
#define LEASE_MS 60u /* maximum wait for a registration lease */
#define LIST_MS 20u  /* maximum duration of a registration */

static char removed_mark;

static bool reaches(struct cluster *cluster, const struct worker *worker, const struct node *node)
{
    return node->up && !node->paused && (worker->cut >> node->id & 1) == 0 &&
           !world_loses(cluster->world);
}

static struct master *master_of(const struct node *node)
{
    return node->machine;
}

/* ---------------------------------------------------------------- blocks */

static void record_change(struct cluster *cluster, struct worker *worker, uint64_t container,
                          void *what)
{
    for (size_t i = 0; i < world_count(cluster->world); i++) {
        assert_true(map_put(&worker->standings[i].untold, container, what));
    }
}

struct block *workers_write(struct cluster *cluster, uint64_t container)
{
    size_t at = world_draw(cluster->world, CLUSTER_WORKERS);
    struct worker *worker = &cluster->workers[at];
    struct block *block;

    if (!worker->up) {
        return NULL; /* the client retries, possibly on another worker */
    }
    for (block = cluster->blocks; block != NULL; block = block->next) {
        WORLD_CHECK(cluster->world, block->container != container); /* ids must be unique */
    }
    block = calloc(1, sizeof(*block));
    assert_non_null(block);
    *block = (struct block){.next = cluster->blocks, .container = container, .worker = at};
    cluster->blocks = block;
    assert_true(map_put(&worker->blocks, container, block));
    return block;
}

static void remove_block(struct cluster *cluster, struct worker *worker, uint64_t container)
{
    struct block *block = map_remove(&worker->blocks, container);

    if (block != NULL) {
        block->gone_ms = world_now_ms(cluster->world);
    }
}

void workers_settle_block(struct cluster *cluster, struct block *block, bool kept)
{
    struct worker *worker = &cluster->workers[block->worker];

    if (block->gone_ms == 0 && kept) {
        block->kept = true;
        record_change(cluster, worker, block->container, block);
    } else if (block->gone_ms == 0) {
        remove_block(cluster, worker, block->container);
    }
}

/* ---------------------------------------------------------------- registering */

static void abort_registration(struct standing *standing)
{
    if (standing->registration != NULL) {
        block_registration_abort(standing->registration);
        standing->registration = NULL;
    }
    free(standing->list);
    standing->list = NULL;
    standing->phase = REGISTERS;
}

static void list_blocks(const struct worker *worker, struct standing *standing)
{
    struct map_slot slot;
    size_t cursor = 0;

    /* The list supersedes the unreported changes. Later changes are recorded again. */
    map_deinit(&standing->untold);
    standing->list = malloc((worker->blocks.count + 1) * sizeof(int64_t));
    assert_non_null(standing->list);
    standing->list_count = 0;
    while (map_next(&worker->blocks, &cursor, &slot)) {
        const struct block *block = slot.value;

        if (block->kept) {
            standing->list[standing->list_count++] = (int64_t)id_block(block->container, 0);
        }
    }
}

static void get_worker_id(struct worker *worker, size_t at, struct block_master *blocks)
{
    Alluxio__Grpc__WorkerNetAddress address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    struct alx_error err;
    char host[16];
    int64_t id;

    (void)snprintf(host, sizeof(host), "worker-%zu", at);
    address.host = host;
    assert_int_equal(block_master_worker_id(blocks, &address, &id, &err), ALX_OK);
    assert_true(worker->id == 0 || worker->id == id);
    worker->id = id;
}

static bool gets_lease(const struct worker *worker, struct block_master *blocks)
{
    struct alx_error err;
    int64_t expiry_ms;
    bool allowed;

    return block_master_request_lease(blocks, worker->id, &allowed, &expiry_ms, &err) == ALX_OK &&
           allowed;
}

static enum alx_code send_list(const struct worker *worker, struct standing *standing,
                               struct block_master *blocks, struct alx_error *err)
{
    Alluxio__Grpc__Block__RegisterWorkerPRequest request =
        ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PREQUEST__INIT;
    Alluxio__Grpc__Block__LocationBlockIdListEntry entry =
        ALLUXIO__GRPC__BLOCK__LOCATION_BLOCK_ID_LIST_ENTRY__INIT;
    Alluxio__Grpc__Block__LocationBlockIdListEntry *entries[] = {&entry};
    Alluxio__Grpc__BlockStoreLocationProto key = ALLUXIO__GRPC__BLOCK_STORE_LOCATION_PROTO__INIT;
    Alluxio__Grpc__Block__BlockIdList list = ALLUXIO__GRPC__BLOCK__BLOCK_ID_LIST__INIT;
    char memory[] = "MEM", *tiers[] = {memory};

    request.has_workerid = 1;
    request.workerid = worker->id;
    request.n_storagetiers = 1;
    request.storagetiers = tiers;
    key.tieralias = key.mediumtype = memory;
    list.n_blockid = standing->list_count;
    list.blockid = standing->list;
    entry.key = &key;
    entry.value = &list;
    request.n_currentblocks = 1;
    request.currentblocks = entries;
    return block_master_register_begin(blocks, &request, &standing->registration, err);
}

/* ---------------------------------------------------------------- heartbeats */

static void run_command(struct cluster *cluster, struct worker *worker, struct standing *standing,
                        const Alluxio__Grpc__Command *command)
{
    if (command->commandtype == ALLUXIO__GRPC__COMMAND_TYPE__Register) {
        standing->phase = REGISTERS;
    }
    for (size_t i = 0;
         command->commandtype == ALLUXIO__GRPC__COMMAND_TYPE__Free && i < command->n_data; i++) {
        uint64_t container = id_container((uint64_t)command->data[i]);

        remove_block(cluster, worker, container);
        record_change(cluster, worker, container, &removed_mark);
    }
}

static void requeue_changes(struct standing *standing)
{
    struct map_slot slot;
    size_t cursor = 0;

    while (map_next(&standing->telling, &cursor, &slot)) {
        if (map_get(&standing->untold, slot.key) == NULL) {
            assert_true(map_put(&standing->untold, slot.key, slot.value));
        }
    }
    map_deinit(&standing->telling);
}

static void send_heartbeat(struct cluster *cluster, struct worker *worker,
                           struct standing *standing, const struct node *node)
{
    Alluxio__Grpc__Block__BlockHeartbeatPRequest request =
        ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_PREQUEST__INIT;
    Alluxio__Grpc__Block__LocationBlockIdListEntry entry =
        ALLUXIO__GRPC__BLOCK__LOCATION_BLOCK_ID_LIST_ENTRY__INIT;
    Alluxio__Grpc__Block__LocationBlockIdListEntry *entries[] = {&entry};
    Alluxio__Grpc__BlockStoreLocationProto key = ALLUXIO__GRPC__BLOCK_STORE_LOCATION_PROTO__INIT;
    Alluxio__Grpc__Block__BlockIdList list = ALLUXIO__GRPC__BLOCK__BLOCK_ID_LIST__INIT;
    size_t bytes = (standing->telling.count + 1) * sizeof(int64_t), cursor = 0;
    Alluxio__Grpc__Command *command;
    struct map_slot slot;
    struct alx_error err;
    char memory[] = "MEM";

    arena_reset(cluster->arena);
    list.blockid = arena_alloc(cluster->arena, bytes);
    request.removedblockids = arena_alloc(cluster->arena, bytes);
    while (map_next(&standing->telling, &cursor, &slot)) {
        int64_t block_id = (int64_t)id_block(slot.key, 0);

        if (slot.value == &removed_mark) {
            request.removedblockids[request.n_removedblockids++] = block_id;
        } else {
            list.blockid[list.n_blockid++] = block_id;
        }
    }
    key.tieralias = key.mediumtype = memory;
    entry.key = &key;
    entry.value = &list;
    request.n_addedblocks = list.n_blockid > 0;
    request.addedblocks = entries;
    request.has_workerid = 1;
    request.workerid = worker->id;
    assert_int_equal(
        block_master_heartbeat(master_of(node)->blocks, &request, cluster->arena, &command, &err),
        ALX_OK);
    if (world_loses(cluster->world)) {
        requeue_changes(standing);
        return;
    }
    map_deinit(&standing->telling);
    /* Only the leader sends commands to workers; see block_worker_service.c. */
    if (master_of(node)->leads || command->commandtype == ALLUXIO__GRPC__COMMAND_TYPE__Register) {
        run_command(cluster, worker, standing, command);
    }
}

/* ---------------------------------------------------------------- scheduling */

/* Run the worker's next step with the master on @node. */
static void step(struct cluster *cluster, size_t at, struct node *node)
{
    struct worker *worker = &cluster->workers[at];
    struct standing *standing = &worker->standings[node->id - 1];
    uint64_t wait_ms = 1 + world_draw(cluster->world, 5);
    struct alx_error err;

    switch (standing->phase) {
    case REGISTERS:
        if (!reaches(cluster, worker, node)) {
            wait_ms = RETRY_MS;
            break;
        }
        get_worker_id(worker, at, master_of(node)->blocks);
        list_blocks(worker, standing);
        standing->phase = LISTED;
        wait_ms = 1 + world_draw(cluster->world, LEASE_MS);
        break;
    case LISTED:
        if (reaches(cluster, worker, node) && gets_lease(worker, master_of(node)->blocks) &&
            send_list(worker, standing, master_of(node)->blocks, &err) == ALX_OK) {
            standing->phase = LISTS;
            wait_ms = 1 + world_draw(cluster->world, LIST_MS);
        } else {
            abort_registration(standing);
            wait_ms = RETRY_MS;
        }
        break;
    case LISTS:
        if (!reaches(cluster, worker, node)) {
            abort_registration(standing);
            wait_ms = RETRY_MS;
            break;
        }
        standing->phase =
            block_registration_finish(standing->registration, &err) == ALX_OK ? BEATS : REGISTERS;
        standing->registration = NULL;
        free(standing->list);
        standing->list = NULL;
        break;
    case BEATS:
        standing->telling = standing->untold;
        standing->untold = (struct map){0};
        standing->phase = BEATEN;
        break;
    case BEATEN:
        standing->phase = BEATS;
        wait_ms = BEAT_MS;
        if (reaches(cluster, worker, node)) {
            send_heartbeat(cluster, worker, standing, node);
        } else {
            requeue_changes(standing);
        }
        break;
    }
    standing->due_ms = world_now_ms(cluster->world) + wait_ms;
}

void workers_run(struct cluster *cluster)
{
    for (size_t i = 0; i < CLUSTER_WORKERS; i++) {
        for (size_t at = 0; cluster->workers[i].up && at < world_count(cluster->world); at++) {
            if (world_now_ms(cluster->world) >= cluster->workers[i].standings[at].due_ms) {
                step(cluster, i, world_node(cluster->world, at));
            }
        }
    }
}

/* ---------------------------------------------------------------- lifecycle */

void workers_leave(struct cluster *cluster, struct node *node)
{
    for (size_t i = 0; i < CLUSTER_WORKERS; i++) {
        struct standing *standing = &cluster->workers[i].standings[node->id - 1];

        if (standing->phase == LISTS) {
            abort_registration(standing);
        }
    }
}

static void stop(struct worker *worker)
{
    worker->up = false;
    for (size_t i = 0; i < WORLD_NODES_MAX; i++) {
        abort_registration(&worker->standings[i]);
        map_deinit(&worker->standings[i].untold);
        map_deinit(&worker->standings[i].telling);
    }
}

static void lose_disk(struct cluster *cluster, struct worker *worker)
{
    struct map_slot slot;
    size_t cursor = 0;

    while (map_next(&worker->blocks, &cursor, &slot)) {
        ((struct block *)slot.value)->gone_ms = world_now_ms(cluster->world);
    }
    map_deinit(&worker->blocks);
}

void workers_start(struct cluster *cluster)
{
    for (size_t i = 0; i < CLUSTER_WORKERS; i++) {
        cluster->workers[i].up = true;
    }
}

void workers_free(struct cluster *cluster)
{
    for (size_t i = 0; i < CLUSTER_WORKERS; i++) {
        stop(&cluster->workers[i]);
        map_deinit(&cluster->workers[i].blocks);
    }
    while (cluster->blocks != NULL) {
        struct block *block = cluster->blocks;

        cluster->blocks = block->next;
        free(block);
    }
}

void workers_cause_trouble(struct cluster *cluster)
{
    struct world *world = cluster->world;
    struct worker *worker = &cluster->workers[world_draw(world, CLUSTER_WORKERS)];

    switch (world_draw(world, 6)) {
    case 0:
        stop(worker);
        break;
    case 1: /* the worker dies and loses its blocks */
        stop(worker);
        lose_disk(cluster, worker);
        break;
    case 2: /* the same, and all masters that knew its blocks die too */
        stop(worker);
        lose_disk(cluster, worker);
        for (size_t i = 0; i < world_count(world); i++) {
            node_kill(world_node(world, i));
        }
        break;
    case 3:
        worker->cut = (uint32_t)world_draw(world, 1u << (WORLD_NODES_MAX + 1));
        break;
    default:
        workers_end_trouble(cluster);
    }
}

void workers_end_trouble(struct cluster *cluster)
{
    for (size_t i = 0; i < CLUSTER_WORKERS; i++) {
        cluster->workers[i].cut = 0;
        cluster->workers[i].up = true;
    }
}
