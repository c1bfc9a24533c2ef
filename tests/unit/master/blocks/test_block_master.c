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

static void find_unknown(void *context, const uint64_t *ids, size_t count, bool *unknown)
{
    struct world *world = context;

    for (size_t i = 0; i < count; i++) {
        unknown[i] = map_get(&world->gone, ids[i]) != NULL;
    }
}

static int set_up(void **state)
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

static int tear_down(void **state)
{
    struct world *world = *state;

    block_master_free(world->blocks);
    arena_free(world->arena);
    map_deinit(&world->gone);
    free(world);
    return 0;
}

static int64_t announce(struct world *world, const char *host)
{
    Alluxio__Grpc__WorkerNetAddress address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    int64_t id = -1;

    address.host = (char *)host;
    address.has_rpcport = address.has_dataport = 1;
    address.rpcport = address.dataport = 29999;
    assert_int_equal(block_master_worker_id(world->blocks, &address, &id, NULL), ALX_OK);
    return id;
}

/* A registration with one tier and @count blocks, but for its end. */
static enum alx_code begin(struct world *world, int64_t id, const int64_t *block_ids, size_t count,
                           struct block_registration **out, struct alx_error *err)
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

static enum alx_code enrol(struct world *world, int64_t id, const int64_t *block_ids, size_t count,
                           struct alx_error *err)
{
    struct block_registration *registration;
    enum alx_code code = begin(world, id, block_ids, count, &registration, err);

    return code == ALX_OK ? block_registration_finish(registration, err) : code;
}

static void lease(struct world *world, int64_t id)
{
    bool allowed = false;
    int64_t expiry;

    assert_int_equal(block_master_request_lease(world->blocks, id, &allowed, &expiry, NULL),
                     ALX_OK);
    assert_true(allowed);
}

static int64_t live_worker(struct world *world, const char *host, const int64_t *ids, size_t count)
{
    int64_t id = announce(world, host);

    lease(world, id);
    assert_int_equal(enrol(world, id, ids, count, NULL), ALX_OK);
    return id;
}

static Alluxio__Grpc__Command *beat(struct world *world, int64_t id, const int64_t *removed,
                                    size_t removed_count)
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

static unsigned replicas(struct world *world, int64_t block_id)
{
    return block_master_presence(world->blocks, (uint64_t)block_id).replica_count;
}

static const int64_t BLOCK_A = 5ll << 24, BLOCK_B = (5ll << 24) + 1;

static void the_same_address_gets_the_same_id_and_another_one_another(void **state)
{
    struct world *world = *state;
    int64_t first = announce(world, "one");

    assert_true(first > 0);
    assert_int_equal(announce(world, "one"), first);
    assert_int_not_equal(announce(world, "two"), first);
}

static void registering_without_a_lease_is_unavailable(void **state)
{
    struct world *world = *state;
    struct alx_error err = {0};
    int64_t id = announce(world, "one");

    assert_int_equal(enrol(world, id, NULL, 0, &err), ALX_UNAVAILABLE);
    lease(world, id);
    sim_clock_advance_ms(&world->clock, 60001);
    assert_int_equal(enrol(world, id, NULL, 0, &err), ALX_UNAVAILABLE);
    lease(world, id);
    assert_int_equal(enrol(world, id, NULL, 0, &err), ALX_OK);
    assert_int_equal(enrol(world, 4711, NULL, 0, &err), ALX_NOT_FOUND);
}

static void leases_are_counted_and_come_back_with_the_registration(void **state)
{
    struct world *world = *state;
    int64_t ids[3] = {announce(world, "one"), announce(world, "two"), announce(world, "three")};
    int64_t expiry;
    bool allowed;

    lease(world, ids[0]);
    lease(world, ids[1]);
    assert_int_equal(block_master_request_lease(world->blocks, ids[2], &allowed, &expiry, NULL),
                     ALX_OK);
    assert_false(allowed);
    lease(world, ids[0]); /* its own again */
    assert_int_equal(enrol(world, ids[0], NULL, 0, NULL), ALX_OK);
    lease(world, ids[2]);
    assert_int_equal(block_master_request_lease(world->blocks, 99, &allowed, &expiry, NULL),
                     ALX_NOT_FOUND);
}

static void registering_again_leaves_exactly_the_listed_blocks(void **state)
{
    struct world *world = *state;
    int64_t both[] = {BLOCK_A, BLOCK_B};
    int64_t id = live_worker(world, "one", both, 2);

    assert_int_equal(replicas(world, BLOCK_A), 1);
    assert_int_equal(replicas(world, BLOCK_B), 1);
    assert_int_equal(live_worker(world, "one", &BLOCK_B, 1), id);
    assert_int_equal(replicas(world, BLOCK_A), 0);
    assert_int_equal(replicas(world, BLOCK_B), 1);
    block_master_check_workers(world->blocks);
    assert_int_equal(replicas(world, BLOCK_B), 1);
}

/* Its slot is nobody else's as long as blocks may still be added to it. */
static void a_registration_that_was_overtaken_leaves_nothing(void **state)
{
    struct world *world = *state;
    int64_t a = BLOCK_A, b = BLOCK_B, id = announce(world, "one");
    struct block_registration *first;
    struct block_totals totals;
    struct alx_error err;

    lease(world, id);
    assert_int_equal(begin(world, id, &a, 1, &first, NULL), ALX_OK);
    assert_int_equal(enrol(world, id, &b, 1, NULL), ALX_OK);
    block_master_check_workers(world->blocks);
    (void)live_worker(world, "two", &b, 1);
    assert_int_equal(replicas(world, BLOCK_A), 0);
    assert_int_equal(block_registration_finish(first, &err), ALX_FAILED_PRECONDITION);
    block_master_check_workers(world->blocks);
    assert_int_equal(replicas(world, BLOCK_B), 2);
    block_master_totals(world->blocks, &totals);
    assert_int_equal(totals.replicas, 2);
}

static void a_file_that_goes_while_a_worker_registers_is_freed_there(void **state)
{
    struct world *world = *state;
    int64_t both[] = {BLOCK_A, BLOCK_B}, id = announce(world, "one");
    struct block_registration *registration;
    Alluxio__Grpc__Command *command;

    lease(world, id);
    assert_int_equal(begin(world, id, both, 2, &registration, NULL), ALX_OK);
    block_master_trim(world->blocks, (uint64_t)BLOCK_A, 0);
    assert_int_equal(block_registration_finish(registration, NULL), ALX_OK);
    command = beat(world, id, NULL, 0);
    assert_int_equal(command->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Free);
    assert_int_equal(command->n_data, 1);
    assert_int_equal(command->data[0], BLOCK_A);
}

static void a_silent_worker_is_lost_with_its_blocks_and_asked_to_register(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", &BLOCK_A, 1);
    int64_t other = live_worker(world, "two", &BLOCK_B, 1);
    struct block_totals totals;

    sim_clock_advance_ms(&world->clock, TIMEOUT_MS);
    assert_int_equal(beat(world, other, NULL, 0)->commandtype,
                     ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
    sim_clock_advance_ms(&world->clock, 1);
    block_master_check_workers(world->blocks);
    assert_int_equal(replicas(world, BLOCK_A), 0);
    assert_int_equal(replicas(world, BLOCK_B), 1);
    block_master_totals(world->blocks, &totals);
    assert_int_equal(totals.live_workers, 1);
    assert_int_equal(totals.lost_workers, 1);
    assert_int_equal(totals.capacity_bytes, 1000);
    assert_int_equal(beat(world, id, NULL, 0)->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Register);
    assert_int_equal(live_worker(world, "one", &BLOCK_A, 1), id);
    assert_int_equal(replicas(world, BLOCK_A), 1);
}

/* The check reads the clock, the heartbeat reads it a moment later, and gets the lock first. */
static void a_worker_heard_since_the_check_began_is_not_lost(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", &BLOCK_A, 1);

    sim_clock_advance_ms(&world->clock, 1);
    assert_int_equal(beat(world, id, NULL, 0)->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
    atomic_fetch_sub(&world->clock.mono_ns, 1000000u);
    block_master_check_workers(world->blocks);
    assert_int_equal(replicas(world, BLOCK_A), 1);
}

/* Whoever looks for lost files waits for a sure answer, and looks again when the number rises. */
static void losses_count_when_everybody_has_told_what_there_is(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", &BLOCK_A, 1);
    uint64_t first;

    (void)beat(world, id, NULL, 0);
    (void)beat(world, id, NULL, 0);
    assert_int_equal(block_master_losses(world->blocks), 0); /* it does not serve */
    block_master_serving(world->blocks);
    sim_clock_advance_ms(&world->clock, TIMEOUT_MS - 1);
    assert_int_equal(block_master_losses(world->blocks), 0); /* others may be about to come */
    sim_clock_advance_ms(&world->clock, 2);
    first = block_master_losses(world->blocks);
    assert_true(first > 0);
    (void)live_worker(world, "one", NULL, 0); /* it has lost its block, or not said so yet */
    assert_int_equal(block_master_losses(world->blocks), 0);
    (void)beat(world, id, NULL, 0);
    assert_int_equal(block_master_losses(world->blocks), 0);
    (void)beat(world, id, NULL, 0);
    assert_true(block_master_losses(world->blocks) > first);
}

static void losses_count_early_once_all_expected_workers_have_reported(void **state)
{
    struct world *world = *state;
    int64_t ids[] = {live_worker(world, "one", NULL, 0), 42};
    struct buf roster = {0};

    block_master_expect(world->blocks, ids, 2);
    block_master_serving(world->blocks);
    sim_clock_advance_ms(&world->clock, TIMEOUT_MS / 2);
    (void)beat(world, ids[0], NULL, 0);
    (void)beat(world, ids[0], NULL, 0);
    assert_int_equal(block_master_losses(world->blocks), 0); /* the second one is missing */
    assert_true(block_master_roster(world->blocks, &roster));
    assert_int_equal(roster.length_bytes, sizeof(ids));
    assert_memory_equal(roster.data, ids, sizeof(ids));
    buf_deinit(&roster);
    block_master_expect(world->blocks, ids, 1);
    assert_true(block_master_losses(world->blocks) > 0);
    block_master_serving(world->blocks); /* it leads again: earlier reports are not enough */
    sim_clock_advance_ms(&world->clock, TIMEOUT_MS / 2);
    assert_int_equal(block_master_losses(world->blocks), 0);
}

/* As after a restart without its domain socket. */
static void a_worker_that_comes_back_with_another_address_counts_once(void **state)
{
    Alluxio__Grpc__WorkerNetAddress address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    struct world *world = *state;
    struct block_totals totals;
    int64_t id = -1;

    (void)live_worker(world, "one", NULL, 0);
    (void)live_worker(world, "two", NULL, 0);
    sim_clock_advance_ms(&world->clock, 6000);
    address.host = (char *)"one";
    address.has_rpcport = 1;
    address.rpcport = 29999;
    assert_int_equal(block_master_worker_id(world->blocks, &address, &id, NULL), ALX_OK);
    lease(world, id);
    assert_int_equal(enrol(world, id, NULL, 0, NULL), ALX_OK);
    for (unsigned check = 0; check < 2; check++) {
        block_master_check_workers(world->blocks);
        block_master_totals(world->blocks, &totals);
        assert_int_equal(totals.live_workers, 2);
        assert_int_equal(totals.lost_workers, check == 0);
    }
}

static void a_lost_worker_is_forgotten_later(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", NULL, 0);
    struct block_totals totals;

    sim_clock_advance_ms(&world->clock, TIMEOUT_MS + 1);
    block_master_check_workers(world->blocks);
    sim_clock_advance_ms(&world->clock, FORGET_MS + 1);
    block_master_check_workers(world->blocks);
    block_master_totals(world->blocks, &totals);
    assert_int_equal(totals.lost_workers, 0);
    /* Its id is made from its address, as on every master; what it had is not known any more. */
    assert_int_equal(beat(world, id, NULL, 0)->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Register);
    assert_int_equal(announce(world, "one"), id);
}

static void a_freed_block_is_asked_for_until_the_worker_says_it_is_gone(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", &BLOCK_A, 1);

    block_master_trim(world->blocks, (uint64_t)BLOCK_A, 0);
    for (int i = 0; i < 2; i++) {
        Alluxio__Grpc__Command *command = beat(world, id, NULL, 0);

        assert_int_equal(command->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Free);
        assert_int_equal(command->n_data, 1);
        assert_int_equal(command->data[0], BLOCK_A);
        assert_int_equal(replicas(world, BLOCK_A), 1);
    }
    assert_int_equal(beat(world, id, &BLOCK_A, 1)->commandtype,
                     ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
    assert_int_equal(replicas(world, BLOCK_A), 0);
}

static void a_freed_file_gives_up_each_of_its_blocks(void **state)
{
    struct world *world = *state;
    int64_t held[] = {BLOCK_A, BLOCK_B, BLOCK_B + 1, 6ll << 24};
    int64_t id = live_worker(world, "one", held, 4);

    block_master_free_file(world->blocks, id_file(id_container((uint64_t)BLOCK_A)), 2);
    Alluxio__Grpc__Command *command = beat(world, id, NULL, 0);

    assert_int_equal(command->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Free);
    assert_int_equal(command->n_data, 2);
    assert_int_equal(command->data[0] + command->data[1], BLOCK_A + BLOCK_B);
}

/* The worker may be able to remove them only so. */
static void all_blocks_of_a_file_are_freed_at_once(void **state)
{
    static const uint32_t counts[] = {150000, 60000, 1, 1, 40000};
    enum { FILES = sizeof(counts) / sizeof(counts[0]) };
    struct world *world = *state;
    int64_t id = live_worker(world, "one", NULL, 0);
    unsigned seen[FILES] = {0};

    for (uint64_t i = 0; i < FILES; i++) {
        block_master_free_everywhere(world->blocks, id_file(100 + i), counts[i]);
    }
    for (int i = 0; i < 3; i++) { /* the parts that they make */
        const Alluxio__Grpc__Command *command = beat(world, id, NULL, 0);
        uint32_t found[FILES] = {0};

        for (size_t j = 0; j < command->n_data; j++) {
            found[id_container((uint64_t)command->data[j]) - 100]++;
        }
        for (unsigned j = 0; j < FILES; j++) {
            assert_true(found[j] == 0 || found[j] == counts[j]);
            seen[j] += found[j] != 0;
        }
    }
    for (unsigned i = 0; i < FILES; i++) {
        assert_int_equal(seen[i], 1);
    }
}

static void what_a_worker_has_not_reported_yet_is_freed_too(void **state)
{
    struct world *world = *state;
    uint64_t file_id = id_file(id_container((uint64_t)BLOCK_A));
    int64_t has = live_worker(world, "one", NULL, 0), has_not = live_worker(world, "two", NULL, 0);

    assert_true(block_master_is_free(world->blocks, file_id, 1));
    block_master_free_everywhere(world->blocks, file_id, 1);
    assert_false(block_master_is_free(world->blocks, file_id, 1));
    assert_int_equal(beat(world, has_not, NULL, 0)->data[0], BLOCK_A);
    assert_int_equal(beat(world, has, NULL, 0)->data[0], BLOCK_A);
    (void)beat(world, has_not, &BLOCK_A, 1);
    assert_false(block_master_is_free(world->blocks, file_id, 1));
    (void)beat(world, has, &BLOCK_A, 1);
    assert_true(block_master_is_free(world->blocks, file_id, 1));
}

static void what_was_held_is_known_after_the_next_report_of_each_worker(void **state)
{
    struct world *world = *state;
    uint64_t ago_ms = 0;

    block_master_serving(world->blocks);
    int64_t one = live_worker(world, "one", NULL, 0), two = live_worker(world, "two", NULL, 0);
    for (int i = 0; i < 3; i++) {
        assert_false(
            block_master_reported(world->blocks, false, &ago_ms)); /* another may be to come */
        sim_clock_advance_ms(&world->clock, TIMEOUT_MS / 2);
        (void)beat(world, one, NULL, 0);
        (void)beat(world, two, NULL, 0);
    }
    assert_true(block_master_reported(world->blocks, false, &ago_ms));
    assert_int_equal(ago_ms, TIMEOUT_MS / 2);
    sim_clock_advance_ms(&world->clock, 1000);
    (void)beat(world, one, NULL, 0);
    assert_true(block_master_reported(world->blocks, false, &ago_ms));
    assert_int_equal(ago_ms, TIMEOUT_MS / 2 + 1000);
    (void)beat(world, two, NULL, 0);
    assert_true(block_master_reported(world->blocks, false, &ago_ms));
    assert_int_equal(ago_ms, 1000);
    lease(world, one); /* it was restarted */
    assert_int_equal(enrol(world, one, NULL, 0, NULL), ALX_OK);
    assert_false(block_master_reported(world->blocks, false, &ago_ms));
    assert_false(block_master_reported(world->blocks, true, &ago_ms));
}

static void a_reported_block_without_a_file_is_freed(void **state)
{
    struct world *world = *state;
    int64_t both[] = {BLOCK_A, BLOCK_B};

    assert_true(map_put(&world->gone, (uint64_t)BLOCK_A, world));
    Alluxio__Grpc__Command *command = beat(world, live_worker(world, "one", both, 2), NULL, 0);
    assert_int_equal(command->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Free);
    assert_int_equal(command->n_data, 1);
    assert_int_equal(command->data[0], BLOCK_A);
}

static void the_integrity_check_frees_blocks_whose_file_is_gone(void **state)
{
    struct world *world = *state;
    int64_t both[] = {BLOCK_A, BLOCK_B};
    int64_t id = live_worker(world, "one", both, 2);

    assert_int_equal(beat(world, id, NULL, 0)->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
    assert_true(map_put(&world->gone, (uint64_t)BLOCK_B, world));
    assert_int_equal(block_master_check_integrity(world->blocks), 0);
    assert_int_equal(block_master_check_integrity(world->blocks), 1);
    assert_int_equal(beat(world, id, NULL, 0)->data[0], BLOCK_B);
}

/* A client's data are on the worker, and the master knows it, before the journal has the file. */
static void the_integrity_check_spares_a_file_that_is_being_made(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", NULL, 0);
    struct block_commit commit = {
        .worker_id = id, .block_id = (uint64_t)BLOCK_A, .used_bytes_on_tier = -1};

    assert_true(map_put(&world->gone, (uint64_t)BLOCK_A, world));
    assert_int_equal(block_master_commit(world->blocks, &commit, NULL), ALX_OK);
    (void)block_master_check_integrity(world->blocks);
    (void)map_remove(&world->gone, (uint64_t)BLOCK_A); /* now it has */
    assert_int_equal(beat(world, id, NULL, 0)->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
    (void)block_master_check_integrity(world->blocks);
    assert_int_equal(beat(world, id, NULL, 0)->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
}

/* The worker listed what it has, then a block was committed, then the list came. */
static void a_block_committed_before_an_older_list_comes_is_not_lost(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", &BLOCK_B, 1);
    struct block_commit commit = {
        .worker_id = id, .block_id = (uint64_t)BLOCK_A, .used_bytes_on_tier = -1};

    assert_int_equal(announce(world, "one"), id); /* it makes its list after this */
    assert_int_equal(block_master_commit(world->blocks, &commit, NULL), ALX_OK);
    lease(world, id);
    assert_int_equal(enrol(world, id, &BLOCK_B, 1, NULL), ALX_OK);
    assert_int_equal(replicas(world, BLOCK_A), 1);
    block_master_check_workers(world->blocks);
    /* A heartbeat parts it from the lists that are made later. */
    (void)beat(world, id, NULL, 0);
    lease(world, id);
    assert_int_equal(enrol(world, id, &BLOCK_B, 1, NULL), ALX_OK);
    assert_int_equal(replicas(world, BLOCK_A), 0);
}

/* Its machine failed between the commit and the next heartbeat, and is back before it is missed. */
static void a_block_committed_just_before_its_worker_lost_all_is_gone(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", NULL, 0);
    struct block_commit commit = {
        .worker_id = id, .block_id = (uint64_t)BLOCK_A, .used_bytes_on_tier = -1};

    assert_int_equal(block_master_commit(world->blocks, &commit, NULL), ALX_OK);
    assert_int_equal(live_worker(world, "one", NULL, 0), id);
    assert_int_equal(replicas(world, BLOCK_A), 0);
}

static void a_committed_block_has_a_location_with_tier_and_medium(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", NULL, 0);
    struct block_commit commit = {.worker_id = id,
                                  .block_id = (uint64_t)BLOCK_A,
                                  .tier_alias = "SSD",
                                  .medium_type = "SSD",
                                  .used_bytes_on_tier = 77};
    Alluxio__Grpc__BlockLocation **all;
    size_t count;

    assert_int_equal(block_master_commit(world->blocks, &commit, NULL), ALX_OK);
    all = block_master_locations(world->blocks, (uint64_t)BLOCK_A, world->arena, &count);
    assert_int_equal(count, 1);
    assert_int_equal(all[0]->workerid, id);
    assert_string_equal(all[0]->tieralias, "SSD");
    assert_string_equal(all[0]->mediumtype, "SSD");
    assert_string_equal(all[0]->workeraddress->host, "one");
    assert_false(block_master_presence(world->blocks, (uint64_t)BLOCK_A).in_memory);
    commit.tier_alias = commit.medium_type = NULL; /* the worker's first tier */
    assert_int_equal(block_master_commit(world->blocks, &commit, NULL), ALX_OK);
    assert_true(block_master_presence(world->blocks, (uint64_t)BLOCK_A).in_memory);
    commit.worker_id = 4711;
    assert_int_equal(block_master_commit(world->blocks, &commit, NULL), ALX_NOT_FOUND);
    commit.worker_id = id;
    commit.block_id = id_file(5);
    assert_int_equal(block_master_commit(world->blocks, &commit, NULL), ALX_INVALID_ARGUMENT);
}

static void packed_locations_are_those_of_the_messages(void **state)
{
    struct world *world = *state;
    uint8_t packed[4096];
    struct block_presence presence;
    Alluxio__Grpc__BlockLocation **all;
    size_t count;

    live_worker(world, "one", &BLOCK_A, 1);
    live_worker(world, "two", &BLOCK_A, 1);
    all = block_master_locations(world->blocks, (uint64_t)BLOCK_A, world->arena, &count);
    Alluxio__Grpc__BlockInfo info = ALLUXIO__GRPC__BLOCK_INFO__INIT;
    info.n_locations = count;
    info.locations = all;
    uint8_t expected[4096];
    size_t expected_bytes = alluxio__grpc__block_info__pack(&info, expected);
    size_t bytes = block_master_pack_locations(world->blocks, (uint64_t)BLOCK_A, 0x1A, packed,
                                               sizeof(packed), &presence);
    assert_int_equal(count, 2);
    assert_int_equal(presence.replica_count, 2);
    assert_int_equal(bytes, expected_bytes);
    assert_memory_equal(packed, expected, bytes);
    assert_true(block_master_pack_locations(world->blocks, (uint64_t)BLOCK_A, 0x1A, packed,
                                            expected_bytes - 1, &presence) == SIZE_MAX);
}

static const char *chosen(struct world *world, uint32_t block_count, unsigned attempt)
{
    const struct block_choice choice = {.container = id_container((uint64_t)BLOCK_A),
                                        .block_count = block_count,
                                        .attempt = attempt};
    const Alluxio__Grpc__WorkerNetAddress *address =
        block_master_choose(world->blocks, &choice, world->arena);

    return address == NULL ? "" : address->host;
}

static void whoever_holds_most_of_a_file_is_asked_and_then_each_other_one(void **state)
{
    struct world *world = *state;
    int64_t both[] = {BLOCK_A, BLOCK_B};

    live_worker(world, "last", &BLOCK_B, 1);
    assert_string_equal(chosen(world, 2, 0), "");
    assert_string_equal(chosen(world, 0, 0), "last");
    live_worker(world, "first", &BLOCK_A, 1);
    assert_string_equal(chosen(world, 2, 0), "first"); /* the last block may be short */
    assert_string_equal(chosen(world, 2, 1), "last");
    assert_string_equal(chosen(world, 2, 2), "first");
    live_worker(world, "both", both, 2);
    assert_string_equal(chosen(world, 2, 0), "both");
    assert_string_not_equal(chosen(world, 2, 1), "both");
    assert_string_not_equal(chosen(world, 2, 2), "both");
    assert_string_not_equal(chosen(world, 2, 2), chosen(world, 2, 1));
    assert_string_not_equal(chosen(world, 1, 0), "last");
    assert_string_not_equal(chosen(world, 1, 1), "last");
    assert_string_equal(chosen(world, 1, 2), "last");
}

static void surplus_replicas_are_removed_from_all_but_the_kept(void **state)
{
    struct world *world = *state;
    int64_t one = live_worker(world, "one", &BLOCK_A, 1);
    int64_t two = live_worker(world, "two", &BLOCK_A, 1);

    block_master_trim(world->blocks, (uint64_t)BLOCK_A, 1);
    block_master_trim(world->blocks, (uint64_t)BLOCK_A, 1);
    size_t asked = beat(world, one, NULL, 0)->n_data + beat(world, two, NULL, 0)->n_data;
    assert_int_equal(asked, 1);
}

static void safe_mode_ends_with_time_or_when_all_who_came_registered(void **state)
{
    struct world *world = *state;

    assert_true(block_master_in_safe_mode(world->blocks));
    block_master_serving(world->blocks);
    announce(world, "one");
    live_worker(world, "two", NULL, 0);
    assert_true(block_master_in_safe_mode(world->blocks));
    live_worker(world, "one", NULL, 0);
    assert_false(block_master_in_safe_mode(world->blocks));
}

static void safe_mode_ends_with_time(void **state)
{
    struct world *world = *state;

    block_master_serving(world->blocks);
    sim_clock_advance_ms(&world->clock, 4999);
    assert_true(block_master_in_safe_mode(world->blocks));
    sim_clock_advance_ms(&world->clock, 1);
    assert_false(block_master_in_safe_mode(world->blocks));
}

static void the_worker_list_has_the_asked_fields_of_the_asked_workers(void **state)
{
    struct world *world = *state;
    struct block_worker_filter filter = {.live = true};
    Alluxio__Grpc__Block__WorkerInfoField fields[] = {ALLUXIO__GRPC__BLOCK__WORKER_INFO_FIELD__ID};
    Alluxio__Grpc__Block__WorkerInfo **workers;
    struct alx_error err = {0};
    size_t count;

    live_worker(world, "two", NULL, 0);
    live_worker(world, "one", NULL, 0);
    announce(world, "pending");
    assert_int_equal(
        block_master_workers(world->blocks, &filter, world->arena, &workers, &count, NULL), ALX_OK);
    assert_int_equal(count, 2);
    assert_string_equal(workers[0]->address->host, "one");
    assert_string_equal(workers[0]->state, "In Service");
    assert_int_equal(workers[0]->capacitybytes, 1000);
    filter.fields = fields;
    filter.field_count = 1;
    char *names[] = {"two"};
    filter.addresses = names;
    filter.address_count = 1;
    assert_int_equal(
        block_master_workers(world->blocks, &filter, world->arena, &workers, &count, NULL), ALX_OK);
    assert_int_equal(count, 1);
    assert_true(workers[0]->has_id);
    assert_null(workers[0]->address);
    names[0] = "nobody";
    assert_int_equal(
        block_master_workers(world->blocks, &filter, world->arena, &workers, &count, &err),
        ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "nobody"));
}

/* Two heartbeats of a worker that is to be stopped, with so many writes that have not ended. */
static void leave(struct world *world, int64_t id, uint32_t writes)
{
    Alluxio__Grpc__Block__BlockHeartbeatPRequest request =
        ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_PREQUEST__INIT;
    Alluxio__Grpc__Command *command;

    request.has_workerid = request.has_leaving = request.has_writes = 1;
    request.workerid = id;
    request.leaving = 1;
    request.writes = writes;
    for (int i = 0; i < 2; i++) {
        assert_int_equal(
            block_master_heartbeat(world->blocks, &request, world->arena, &command, NULL), ALX_OK);
    }
}

static enum block_need need(struct world *world, int64_t block_id, unsigned copies,
                            const struct map *avoided, struct block_copy *out)
{
    struct block_want want = {.copies = copies};

    return block_master_need(world->blocks, (uint64_t)block_id, &want, avoided, world->arena, out);
}

static enum block_need need_unpersisted(struct world *world, int64_t block_id,
                                        struct block_copy *out)
{
    struct block_want want = {.copies = 1, .unpersisted = true, .leaving = true};
    struct map avoided = {0};

    return block_master_need(world->blocks, (uint64_t)block_id, &want, &avoided, world->arena, out);
}

static void keep(struct world *world, int64_t worker_id, int64_t block_id)
{
    struct block_commit commit = {.worker_id = worker_id,
                                  .block_id = (uint64_t)block_id,
                                  .used_bytes_on_tier = -1,
                                  .kept = true};

    assert_int_equal(block_master_commit(world->blocks, &commit, NULL), ALX_OK);
}

static void what_only_a_leaving_worker_has_is_copied_to_one_that_stays(void **state)
{
    struct world *world = *state;
    int64_t both[] = {BLOCK_A, BLOCK_B};
    int64_t one = live_worker(world, "one", both, 2), two = live_worker(world, "two", &BLOCK_B, 1);
    struct map avoided = {0};
    struct block_copy copy = {0};
    struct block_found found;
    struct block_totals totals;
    struct alx_error err = {0};

    assert_int_equal(need(world, BLOCK_A, 1, &avoided, &copy), BLOCK_HAS_ENOUGH);
    assert_false(block_master_any_leaving(world->blocks));
    leave(world, one, 1);
    assert_true(block_master_any_leaving(world->blocks));
    assert_int_equal(block_master_find(world->blocks, "one", 0, world->arena, &found, &err),
                     ALX_OK);
    assert_true(found.leaving && !found.idle && found.id == one);
    leave(world, one, 0);
    assert_int_equal(block_master_find(world->blocks, "one", 0, world->arena, &found, &err),
                     ALX_OK);
    assert_true(found.idle);
    assert_int_equal(block_master_find(world->blocks, "one", 1, world->arena, &found, &err),
                     ALX_NOT_FOUND); /* its web port is another one */
    block_master_totals(world->blocks, &totals);
    assert_int_equal(totals.live_workers, 1);
    assert_int_equal(totals.leaving_workers, 1);

    assert_int_equal(need(world, BLOCK_B, 1, &avoided, &copy), BLOCK_HAS_ENOUGH);
    assert_true(block_master_strands(world->blocks, one, (uint64_t)BLOCK_A));
    assert_int_equal(need_unpersisted(world, BLOCK_A, &copy), BLOCK_NEEDS_COPY);
    assert_int_equal(copy.to_id, two);
    assert_string_equal(copy.from->host, "one");
    keep(world, two, BLOCK_A);
    assert_int_equal(need_unpersisted(world, BLOCK_A, &copy), BLOCK_HAS_ENOUGH);
    assert_false(block_master_strands(world->blocks, one, (uint64_t)BLOCK_A));
    assert_int_equal(need(world, BLOCK_A, 1, &avoided, &copy), BLOCK_HAS_ENOUGH);
    assert_int_equal(need(world, BLOCK_A, 2, &avoided, &copy), BLOCK_NEEDS_WORKER);

    /* Of two replicas that which stays is kept. */
    block_master_trim(world->blocks, (uint64_t)BLOCK_A, 1);
    assert_int_equal(beat(world, two, NULL, 0)->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
    assert_int_equal(beat(world, one, NULL, 0)->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Free);
    assert_false(block_master_any_leaving(world->blocks)); /* it says no more that it leaves */
}

/* As a client has them cached that reads from another host's worker. */
static void an_evictable_copy_of_unpersisted_data_does_not_let_a_worker_go(void **state)
{
    struct world *world = *state;
    int64_t one = live_worker(world, "one", &BLOCK_A, 1),
            two = live_worker(world, "two", &BLOCK_A, 1);
    int64_t three = live_worker(world, "three", NULL, 0);
    struct block_copy copy = {0};

    assert_int_equal(need_unpersisted(world, BLOCK_A, &copy), BLOCK_HAS_ENOUGH); /* nobody leaves */
    leave(world, one, 0);
    assert_true(block_master_strands(world->blocks, one, (uint64_t)BLOCK_A));
    assert_int_equal(need_unpersisted(world, BLOCK_A, &copy), BLOCK_NEEDS_COPY);
    assert_int_equal(copy.to_id, two); /* it only has to keep what it has */
    assert_string_equal(copy.from->host, "one");
    keep(world, two, BLOCK_A);
    assert_false(block_master_strands(world->blocks, one, (uint64_t)BLOCK_A));

    /* It dies: long before it counts as lost, another one takes the block. */
    sim_clock_advance_ms(&world->clock, 20000);
    leave(world, one, 0);
    (void)beat(world, three, NULL, 0);
    assert_true(block_master_strands(world->blocks, one, (uint64_t)BLOCK_A));
    assert_int_equal(need_unpersisted(world, BLOCK_A, &copy), BLOCK_NEEDS_COPY);
    assert_int_equal(copy.to_id, three);
    assert_string_equal(copy.from->host, "one");
}

static void a_lost_replica_is_made_by_whoever_has_room_and_answers(void **state)
{
    struct world *world = *state;
    int64_t one = live_worker(world, "one", &BLOCK_A, 1), two = live_worker(world, "two", NULL, 0);
    struct map avoided = {0};
    struct block_copy copy = {0};

    assert_int_equal(need(world, BLOCK_A, 2, &avoided, &copy), BLOCK_NEEDS_COPY);
    assert_int_equal(copy.to_id, two);
    assert_true(map_put(&avoided, (uint64_t)two, world));
    assert_int_equal(need(world, BLOCK_A, 2, &avoided, &copy), BLOCK_NEEDS_WORKER);
    map_deinit(&avoided);
    assert_int_equal(need(world, BLOCK_B, 1, &avoided, &copy), BLOCK_NEEDS_COPY);
    assert_null(copy.from); /* nobody has it: it is in the under file system, if anywhere */
    sim_clock_advance_ms(&world->clock, 20000);
    (void)beat(world, one, NULL, 0);
    assert_int_equal(need(world, BLOCK_A, 2, &avoided, &copy),
                     BLOCK_NEEDS_WORKER); /* two is silent */
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        T(the_same_address_gets_the_same_id_and_another_one_another),
        T(registering_without_a_lease_is_unavailable),
        T(leases_are_counted_and_come_back_with_the_registration),
        T(registering_again_leaves_exactly_the_listed_blocks),
        T(a_registration_that_was_overtaken_leaves_nothing),
        T(a_file_that_goes_while_a_worker_registers_is_freed_there),
        T(a_silent_worker_is_lost_with_its_blocks_and_asked_to_register),
        T(a_worker_heard_since_the_check_began_is_not_lost),
        T(losses_count_when_everybody_has_told_what_there_is),
        T(losses_count_early_once_all_expected_workers_have_reported),
        T(a_worker_that_comes_back_with_another_address_counts_once),
        T(a_lost_worker_is_forgotten_later),
        T(a_freed_block_is_asked_for_until_the_worker_says_it_is_gone),
        T(a_freed_file_gives_up_each_of_its_blocks),
        T(all_blocks_of_a_file_are_freed_at_once),
        T(what_a_worker_has_not_reported_yet_is_freed_too),
        T(what_was_held_is_known_after_the_next_report_of_each_worker),
        T(a_reported_block_without_a_file_is_freed),
        T(the_integrity_check_frees_blocks_whose_file_is_gone),
        T(the_integrity_check_spares_a_file_that_is_being_made),
        T(a_block_committed_before_an_older_list_comes_is_not_lost),
        T(a_block_committed_just_before_its_worker_lost_all_is_gone),
        T(a_committed_block_has_a_location_with_tier_and_medium),
        T(packed_locations_are_those_of_the_messages),
        T(whoever_holds_most_of_a_file_is_asked_and_then_each_other_one),
        T(surplus_replicas_are_removed_from_all_but_the_kept),
        T(what_only_a_leaving_worker_has_is_copied_to_one_that_stays),
        T(an_evictable_copy_of_unpersisted_data_does_not_let_a_worker_go),
        T(a_lost_replica_is_made_by_whoever_has_room_and_answers),
        T(safe_mode_ends_with_time_or_when_all_who_came_registered),
        T(safe_mode_ends_with_time),
        T(the_worker_list_has_the_asked_fields_of_the_asked_workers),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
