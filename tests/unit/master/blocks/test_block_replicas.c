/* Replicas in the block master: locations, freeing, the integrity check and copies. */
#include "block_fixture.h"

static void free_is_resent_until_the_worker_confirms(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", &BLOCK_A, 1);

    block_master_trim(world->blocks, (uint64_t)BLOCK_A, 0);
    for (int i = 0; i < 2; i++) {
        Alluxio__Grpc__Command *command = heartbeat(world, id, NULL, 0);

        assert_int_equal(command->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Free);
        assert_int_equal(command->n_data, 1);
        assert_int_equal(command->data[0], BLOCK_A);
        assert_int_equal(replicas(world, BLOCK_A), 1);
    }
    assert_int_equal(heartbeat(world, id, &BLOCK_A, 1)->commandtype,
                     ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
    assert_int_equal(replicas(world, BLOCK_A), 0);
}

static void freeing_a_file_frees_each_of_its_blocks(void **state)
{
    struct world *world = *state;
    int64_t held[] = {BLOCK_A, BLOCK_B, BLOCK_B + 1, 6ll << 24};
    int64_t id = live_worker(world, "one", held, 4);

    block_master_free_file(world->blocks, id_file(id_container((uint64_t)BLOCK_A)), 2);
    Alluxio__Grpc__Command *command = heartbeat(world, id, NULL, 0);

    assert_int_equal(command->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Free);
    assert_int_equal(command->n_data, 2);
    assert_int_equal(command->data[0] + command->data[1], BLOCK_A + BLOCK_B);
}

/* The worker may only be able to remove the blocks of a file together. */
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
    for (int i = 0; i < 3; i++) { /* the files need three batches */
        const Alluxio__Grpc__Command *command = heartbeat(world, id, NULL, 0);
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

static void unreported_blocks_are_freed_too(void **state)
{
    struct world *world = *state;
    uint64_t file_id = id_file(id_container((uint64_t)BLOCK_A));
    int64_t has = live_worker(world, "one", NULL, 0), has_not = live_worker(world, "two", NULL, 0);

    assert_true(block_master_is_free(world->blocks, file_id, 1));
    block_master_free_everywhere(world->blocks, file_id, 1);
    assert_false(block_master_is_free(world->blocks, file_id, 1));
    assert_int_equal(heartbeat(world, has_not, NULL, 0)->data[0], BLOCK_A);
    assert_int_equal(heartbeat(world, has, NULL, 0)->data[0], BLOCK_A);
    (void)heartbeat(world, has_not, &BLOCK_A, 1);
    assert_false(block_master_is_free(world->blocks, file_id, 1));
    (void)heartbeat(world, has, &BLOCK_A, 1);
    assert_true(block_master_is_free(world->blocks, file_id, 1));
}

static void locations_are_complete_after_each_workers_next_report(void **state)
{
    struct world *world = *state;
    uint64_t ago_ms = 0;

    block_master_serving(world->blocks);
    int64_t one = live_worker(world, "one", NULL, 0), two = live_worker(world, "two", NULL, 0);
    for (int i = 0; i < 3; i++) {
        assert_false(
            block_master_reported(world->blocks, false, &ago_ms)); /* more workers may register */
        sim_clock_advance_ms(&world->clock, TIMEOUT_MS / 2);
        (void)heartbeat(world, one, NULL, 0);
        (void)heartbeat(world, two, NULL, 0);
    }
    assert_true(block_master_reported(world->blocks, false, &ago_ms));
    assert_int_equal(ago_ms, TIMEOUT_MS / 2);
    sim_clock_advance_ms(&world->clock, 1000);
    (void)heartbeat(world, one, NULL, 0);
    assert_true(block_master_reported(world->blocks, false, &ago_ms));
    assert_int_equal(ago_ms, TIMEOUT_MS / 2 + 1000);
    (void)heartbeat(world, two, NULL, 0);
    assert_true(block_master_reported(world->blocks, false, &ago_ms));
    assert_int_equal(ago_ms, 1000);
    acquire_lease(world, one); /* the worker restarted */
    assert_int_equal(register_worker(world, one, NULL, 0, NULL), ALX_OK);
    assert_false(block_master_reported(world->blocks, false, &ago_ms));
    assert_false(block_master_reported(world->blocks, true, &ago_ms));
}

static void a_reported_block_without_a_file_is_freed(void **state)
{
    struct world *world = *state;
    int64_t both[] = {BLOCK_A, BLOCK_B};

    assert_true(map_put(&world->gone, (uint64_t)BLOCK_A, world));
    Alluxio__Grpc__Command *command = heartbeat(world, live_worker(world, "one", both, 2), NULL, 0);
    assert_int_equal(command->commandtype, ALLUXIO__GRPC__COMMAND_TYPE__Free);
    assert_int_equal(command->n_data, 1);
    assert_int_equal(command->data[0], BLOCK_A);
}

static void the_integrity_check_frees_blocks_whose_file_is_gone(void **state)
{
    struct world *world = *state;
    int64_t both[] = {BLOCK_A, BLOCK_B};
    int64_t id = live_worker(world, "one", both, 2);

    assert_int_equal(heartbeat(world, id, NULL, 0)->commandtype,
                     ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
    assert_true(map_put(&world->gone, (uint64_t)BLOCK_B, world));
    assert_int_equal(block_master_check_integrity(world->blocks), 0);
    assert_int_equal(block_master_check_integrity(world->blocks), 1);
    assert_int_equal(heartbeat(world, id, NULL, 0)->data[0], BLOCK_B);
}

/* A client's data is on the worker, and known to the master, before the file is journaled. */
static void the_integrity_check_spares_a_file_being_created(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", NULL, 0);
    struct block_commit commit = {
        .worker_id = id, .block_id = (uint64_t)BLOCK_A, .used_bytes_on_tier = -1};

    assert_true(map_put(&world->gone, (uint64_t)BLOCK_A, world));
    assert_int_equal(block_master_commit(world->blocks, &commit, NULL), ALX_OK);
    (void)block_master_check_integrity(world->blocks);
    (void)map_remove(&world->gone, (uint64_t)BLOCK_A); /* the file is journaled now */
    assert_int_equal(heartbeat(world, id, NULL, 0)->commandtype,
                     ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
    (void)block_master_check_integrity(world->blocks);
    assert_int_equal(heartbeat(world, id, NULL, 0)->commandtype,
                     ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
}

/* The worker builds its block list, then commits a block, and only then the list arrives. */
static void a_stale_block_list_does_not_drop_a_committed_block(void **state)
{
    struct world *world = *state;
    int64_t id = live_worker(world, "one", &BLOCK_B, 1);
    struct block_commit commit = {
        .worker_id = id, .block_id = (uint64_t)BLOCK_A, .used_bytes_on_tier = -1};

    assert_int_equal(announce(world, "one"), id); /* the list is built after this */
    assert_int_equal(block_master_commit(world->blocks, &commit, NULL), ALX_OK);
    acquire_lease(world, id);
    assert_int_equal(register_worker(world, id, &BLOCK_B, 1, NULL), ALX_OK);
    assert_int_equal(replicas(world, BLOCK_A), 1);
    block_master_check_workers(world->blocks);
    /* After a heartbeat, the commit no longer overrides a later list. */
    (void)heartbeat(world, id, NULL, 0);
    acquire_lease(world, id);
    assert_int_equal(register_worker(world, id, &BLOCK_B, 1, NULL), ALX_OK);
    assert_int_equal(replicas(world, BLOCK_A), 0);
}

/* The worker's machine crashes between the commit and the next heartbeat. It is back before the
 * worker times out. */
static void a_block_committed_just_before_a_worker_crash_is_dropped(void **state)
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

static void packed_locations_match_the_protobuf_encoding(void **state)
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

static const char *choose_host(struct world *world, uint32_t block_count, unsigned attempt)
{
    const struct block_choice choice = {.container = id_container((uint64_t)BLOCK_A),
                                        .block_count = block_count,
                                        .attempt = attempt};
    const Alluxio__Grpc__WorkerNetAddress *address =
        block_master_choose(world->blocks, &choice, world->arena);

    return address == NULL ? "" : address->host;
}

static void the_worker_with_most_of_a_file_is_chosen_first(void **state)
{
    struct world *world = *state;
    int64_t both[] = {BLOCK_A, BLOCK_B};

    live_worker(world, "last", &BLOCK_B, 1);
    assert_string_equal(choose_host(world, 2, 0), "");
    assert_string_equal(choose_host(world, 0, 0), "last");
    live_worker(world, "first", &BLOCK_A, 1);
    assert_string_equal(choose_host(world, 2, 0), "first"); /* the last block may be short */
    assert_string_equal(choose_host(world, 2, 1), "last");
    assert_string_equal(choose_host(world, 2, 2), "first");
    live_worker(world, "both", both, 2);
    assert_string_equal(choose_host(world, 2, 0), "both");
    assert_string_not_equal(choose_host(world, 2, 1), "both");
    assert_string_not_equal(choose_host(world, 2, 2), "both");
    assert_string_not_equal(choose_host(world, 2, 2), choose_host(world, 2, 1));
    assert_string_not_equal(choose_host(world, 1, 0), "last");
    assert_string_not_equal(choose_host(world, 1, 1), "last");
    assert_string_equal(choose_host(world, 1, 2), "last");
}

static void only_surplus_replicas_are_removed(void **state)
{
    struct world *world = *state;
    int64_t one = live_worker(world, "one", &BLOCK_A, 1);
    int64_t two = live_worker(world, "two", &BLOCK_A, 1);

    block_master_trim(world->blocks, (uint64_t)BLOCK_A, 1);
    block_master_trim(world->blocks, (uint64_t)BLOCK_A, 1);
    size_t asked = heartbeat(world, one, NULL, 0)->n_data + heartbeat(world, two, NULL, 0)->n_data;
    assert_int_equal(asked, 1);
}

/* Send two heartbeats for a leaving worker that has @writes writes in progress. */
static void report_leaving(struct world *world, int64_t id, uint32_t writes)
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

static void commit_kept(struct world *world, int64_t worker_id, int64_t block_id)
{
    struct block_commit commit = {.worker_id = worker_id,
                                  .block_id = (uint64_t)block_id,
                                  .used_bytes_on_tier = -1,
                                  .kept = true};

    assert_int_equal(block_master_commit(world->blocks, &commit, NULL), ALX_OK);
}

static void the_last_replica_is_copied_off_a_leaving_worker(void **state)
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
    report_leaving(world, one, 1);
    assert_true(block_master_any_leaving(world->blocks));
    assert_int_equal(block_master_find(world->blocks, "one", 0, world->arena, &found, &err),
                     ALX_OK);
    assert_true(found.leaving && !found.idle && found.id == one);
    report_leaving(world, one, 0);
    assert_int_equal(block_master_find(world->blocks, "one", 0, world->arena, &found, &err),
                     ALX_OK);
    assert_true(found.idle);
    assert_int_equal(block_master_find(world->blocks, "one", 1, world->arena, &found, &err),
                     ALX_NOT_FOUND); /* the web port differs */
    block_master_totals(world->blocks, &totals);
    assert_int_equal(totals.live_workers, 1);
    assert_int_equal(totals.leaving_workers, 1);

    assert_int_equal(need(world, BLOCK_B, 1, &avoided, &copy), BLOCK_HAS_ENOUGH);
    assert_true(block_master_strands(world->blocks, one, (uint64_t)BLOCK_A));
    assert_int_equal(need_unpersisted(world, BLOCK_A, &copy), BLOCK_NEEDS_COPY);
    assert_int_equal(copy.to_id, two);
    assert_string_equal(copy.from->host, "one");
    commit_kept(world, two, BLOCK_A);
    assert_int_equal(need_unpersisted(world, BLOCK_A, &copy), BLOCK_HAS_ENOUGH);
    assert_false(block_master_strands(world->blocks, one, (uint64_t)BLOCK_A));
    assert_int_equal(need(world, BLOCK_A, 1, &avoided, &copy), BLOCK_HAS_ENOUGH);
    assert_int_equal(need(world, BLOCK_A, 2, &avoided, &copy), BLOCK_NEEDS_WORKER);

    /* Of two replicas, the one on the remaining worker is kept. */
    block_master_trim(world->blocks, (uint64_t)BLOCK_A, 1);
    assert_int_equal(heartbeat(world, two, NULL, 0)->commandtype,
                     ALLUXIO__GRPC__COMMAND_TYPE__Nothing);
    assert_int_equal(heartbeat(world, one, NULL, 0)->commandtype,
                     ALLUXIO__GRPC__COMMAND_TYPE__Free);
    /* its last heartbeat had no leaving flag */
    assert_false(block_master_any_leaving(world->blocks));
}

/* Such a copy is cached when a client reads from the worker of another host. */
static void an_evictable_copy_of_unpersisted_data_does_not_release_a_worker(void **state)
{
    struct world *world = *state;
    int64_t one = live_worker(world, "one", &BLOCK_A, 1),
            two = live_worker(world, "two", &BLOCK_A, 1);
    int64_t three = live_worker(world, "three", NULL, 0);
    struct block_copy copy = {0};

    /* No worker is leaving yet. */
    assert_int_equal(need_unpersisted(world, BLOCK_A, &copy), BLOCK_HAS_ENOUGH);
    report_leaving(world, one, 0);
    assert_true(block_master_strands(world->blocks, one, (uint64_t)BLOCK_A));
    assert_int_equal(need_unpersisted(world, BLOCK_A, &copy), BLOCK_NEEDS_COPY);
    assert_int_equal(copy.to_id, two); /* it only has to keep its copy */
    assert_string_equal(copy.from->host, "one");
    commit_kept(world, two, BLOCK_A);
    assert_false(block_master_strands(world->blocks, one, (uint64_t)BLOCK_A));

    /* Worker two dies. Another worker takes the block long before two counts as lost. */
    sim_clock_advance_ms(&world->clock, 20000);
    report_leaving(world, one, 0);
    (void)heartbeat(world, three, NULL, 0);
    assert_true(block_master_strands(world->blocks, one, (uint64_t)BLOCK_A));
    assert_int_equal(need_unpersisted(world, BLOCK_A, &copy), BLOCK_NEEDS_COPY);
    assert_int_equal(copy.to_id, three);
    assert_string_equal(copy.from->host, "one");
}

static void a_lost_replica_is_recreated_on_an_eligible_live_worker(void **state)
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
    assert_null(copy.from); /* no worker has it: only the UFS can be the source */
    sim_clock_advance_ms(&world->clock, 20000);
    (void)heartbeat(world, one, NULL, 0);
    assert_int_equal(need(world, BLOCK_A, 2, &avoided, &copy),
                     BLOCK_NEEDS_WORKER); /* two is silent */
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        T(free_is_resent_until_the_worker_confirms),
        T(freeing_a_file_frees_each_of_its_blocks),
        T(all_blocks_of_a_file_are_freed_at_once),
        T(unreported_blocks_are_freed_too),
        T(locations_are_complete_after_each_workers_next_report),
        T(a_reported_block_without_a_file_is_freed),
        T(the_integrity_check_frees_blocks_whose_file_is_gone),
        T(the_integrity_check_spares_a_file_being_created),
        T(a_stale_block_list_does_not_drop_a_committed_block),
        T(a_block_committed_just_before_a_worker_crash_is_dropped),
        T(a_committed_block_has_a_location_with_tier_and_medium),
        T(packed_locations_match_the_protobuf_encoding),
        T(the_worker_with_most_of_a_file_is_chosen_first),
        T(only_surplus_replicas_are_removed),
        T(the_last_replica_is_copied_off_a_leaving_worker),
        T(an_evictable_copy_of_unpersisted_data_does_not_release_a_worker),
        T(a_lost_replica_is_recreated_on_an_eligible_live_worker),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
