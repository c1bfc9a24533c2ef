/* Workers in the block master: registration, heartbeats, loss and safe mode. */
#include "block_fixture.h"

static void worker_ids_are_stable_and_unique_per_address(void **state)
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

    assert_int_equal(register_worker(world, id, NULL, 0, &err), ALX_UNAVAILABLE);
    acquire_lease(world, id);
    sim_clock_advance_ms(&world->clock, 60001);
    assert_int_equal(register_worker(world, id, NULL, 0, &err), ALX_UNAVAILABLE);
    acquire_lease(world, id);
    assert_int_equal(register_worker(world, id, NULL, 0, &err), ALX_OK);
    assert_int_equal(register_worker(world, 4711, NULL, 0, &err), ALX_NOT_FOUND);
}

static void leases_are_limited_and_released_by_registration(void **state)
{
    struct world *world = *state;
    int64_t ids[3] = {announce(world, "one"), announce(world, "two"), announce(world, "three")};
    int64_t expiry;
    bool allowed;

    acquire_lease(world, ids[0]);
    acquire_lease(world, ids[1]);
    assert_int_equal(block_master_request_lease(world->blocks, ids[2], &allowed, &expiry, NULL),
                     ALX_OK);
    assert_false(allowed);
    acquire_lease(world, ids[0]); /* renews its own lease */
    assert_int_equal(register_worker(world, ids[0], NULL, 0, NULL), ALX_OK);
    acquire_lease(world, ids[2]);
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

/* The slot of the old registration is not reused while blocks may still be added to it. */
static void a_superseded_registration_leaves_no_replicas(void **state)
{
    struct world *world = *state;
    int64_t a = BLOCK_A, b = BLOCK_B, id = announce(world, "one");
    struct block_registration *first;
    struct block_totals totals;
    struct alx_error err;

    acquire_lease(world, id);
    assert_int_equal(begin_registration(world, id, &a, 1, &first, NULL), ALX_OK);
    assert_int_equal(register_worker(world, id, &b, 1, NULL), ALX_OK);
    block_master_check_workers(world->blocks);
    (void)live_worker(world, "two", &b, 1);
    assert_int_equal(replicas(world, BLOCK_A), 0);
    assert_int_equal(block_registration_finish(first, &err), ALX_FAILED_PRECONDITION);
    block_master_check_workers(world->blocks);
    assert_int_equal(replicas(world, BLOCK_B), 2);
    block_master_totals(world->blocks, &totals);
    assert_int_equal(totals.replicas, 2);
}

static void a_file_deleted_during_registration_is_freed_on_the_worker(void **state)
{
    struct world *world = *state;
    int64_t both[] = {BLOCK_A, BLOCK_B}, id = announce(world, "one");
    struct block_registration *registration;
    Alluxio__Grpc__Command *command;

    acquire_lease(world, id);
    assert_int_equal(begin_registration(world, id, both, 2, &registration, NULL), ALX_OK);
    block_master_trim(world->blocks, (uint64_t)BLOCK_A, 0);
    assert_int_equal(block_registration_finish(registration, NULL), ALX_OK);
    command = heartbeat(world, id, NULL, 0);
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
    assert_int_equal(heartbeat(world, other, NULL, 0)->commandtype,
                     ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
    sim_clock_advance_ms(&world->clock, 1);
    block_master_check_workers(world->blocks);
    assert_int_equal(replicas(world, BLOCK_A), 0);
    assert_int_equal(replicas(world, BLOCK_B), 1);
    block_master_totals(world->blocks, &totals);
    assert_int_equal(totals.live_workers, 1);
    assert_int_equal(totals.lost_workers, 1);
    assert_int_equal(totals.capacity_bytes, 1000);
    assert_int_equal(heartbeat(world, id, NULL, 0)->commandtype,
                     ALLUXIO__GRPC__COMMAND_TYPE__Register);
    assert_int_equal(live_worker(world, "one", &BLOCK_A, 1), id);
    assert_int_equal(replicas(world, BLOCK_A), 1);
}

/* The check reads the clock first. The heartbeat reads it a moment later but wins the lock. */
static void a_heartbeat_during_the_check_keeps_the_worker_live(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", &BLOCK_A, 1);

    sim_clock_advance_ms(&world->clock, 1);
    assert_int_equal(heartbeat(world, id, NULL, 0)->commandtype,
                     ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
    atomic_fetch_sub(&world->clock.mono_ns, 1000000u);
    block_master_check_workers(world->blocks);
    assert_int_equal(replicas(world, BLOCK_A), 1);
}

/* The scan for lost files waits for a nonzero count, and runs again when the count rises. */
static void losses_count_only_after_all_workers_have_reported(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", &BLOCK_A, 1);
    uint64_t first;

    (void)heartbeat(world, id, NULL, 0);
    (void)heartbeat(world, id, NULL, 0);
    assert_int_equal(block_master_losses(world->blocks), 0); /* not serving yet */
    block_master_serving(world->blocks);
    sim_clock_advance_ms(&world->clock, TIMEOUT_MS - 1);
    assert_int_equal(block_master_losses(world->blocks), 0); /* more workers may register */
    sim_clock_advance_ms(&world->clock, 2);
    first = block_master_losses(world->blocks);
    assert_true(first > 0);
    (void)live_worker(world, "one", NULL, 0); /* its block is lost, or not reported yet */
    assert_int_equal(block_master_losses(world->blocks), 0);
    (void)heartbeat(world, id, NULL, 0);
    assert_int_equal(block_master_losses(world->blocks), 0);
    (void)heartbeat(world, id, NULL, 0);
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
    (void)heartbeat(world, ids[0], NULL, 0);
    (void)heartbeat(world, ids[0], NULL, 0);
    assert_int_equal(block_master_losses(world->blocks), 0); /* the second worker is missing */
    assert_true(block_master_roster(world->blocks, &roster));
    assert_int_equal(roster.length_bytes, sizeof(ids));
    assert_memory_equal(roster.data, ids, sizeof(ids));
    buf_deinit(&roster);
    block_master_expect(world->blocks, ids, 1);
    assert_true(block_master_losses(world->blocks) > 0);
    block_master_serving(world->blocks); /* leader again: earlier reports do not count */
    sim_clock_advance_ms(&world->clock, TIMEOUT_MS / 2);
    assert_int_equal(block_master_losses(world->blocks), 0);
}

/* For example, after a restart without its domain socket. */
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
    acquire_lease(world, id);
    assert_int_equal(register_worker(world, id, NULL, 0, NULL), ALX_OK);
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
    /* Every master derives the id from the address, so it is the same. The blocks are forgotten. */
    assert_int_equal(heartbeat(world, id, NULL, 0)->commandtype,
                     ALLUXIO__GRPC__COMMAND_TYPE__Register);
    assert_int_equal(announce(world, "one"), id);
}

static void safe_mode_ends_when_all_announced_workers_have_registered(void **state)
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

static void safe_mode_ends_after_its_timeout(void **state)
{
    struct world *world = *state;

    block_master_serving(world->blocks);
    sim_clock_advance_ms(&world->clock, 4999);
    assert_true(block_master_in_safe_mode(world->blocks));
    sim_clock_advance_ms(&world->clock, 1);
    assert_false(block_master_in_safe_mode(world->blocks));
}

static void the_worker_list_is_filtered_by_field_and_address(void **state)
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

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        T(worker_ids_are_stable_and_unique_per_address),
        T(registering_without_a_lease_is_unavailable),
        T(leases_are_limited_and_released_by_registration),
        T(registering_again_leaves_exactly_the_listed_blocks),
        T(a_superseded_registration_leaves_no_replicas),
        T(a_file_deleted_during_registration_is_freed_on_the_worker),
        T(a_silent_worker_is_lost_with_its_blocks_and_asked_to_register),
        T(a_heartbeat_during_the_check_keeps_the_worker_live),
        T(losses_count_only_after_all_workers_have_reported),
        T(losses_count_early_once_all_expected_workers_have_reported),
        T(a_worker_that_comes_back_with_another_address_counts_once),
        T(a_lost_worker_is_forgotten_later),
        T(safe_mode_ends_when_all_announced_workers_have_registered),
        T(safe_mode_ends_after_its_timeout),
        T(the_worker_list_is_filtered_by_field_and_address),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
