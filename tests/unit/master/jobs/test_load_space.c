/* Load jobs: whether the files fit into the cache, and which workers get them. */
#include "load_fixture.h"

static void a_load_that_does_not_fit_fails_early(void **state)
{
    struct world *world = *state;

    (void)add_file(world, INODE_ROOT_ID, "big", 300 * MIB);
    add_worker(world, "a", MIB * 100);
    add_worker(world, "b", MIB * 100);
    plan_load(world, "/", NULL);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, FAILED);
    assert_non_null(strstr(progress->reason, "300 MB are to be cached"));
    assert_non_null(strstr(progress->reason, "200 MB"));
    assert_int_equal(world->batches, 0);
}

/* Commit all blocks of the file to the worker, and report the worker as full. */
static void fill_with(struct world *world, int64_t worker_id, uint64_t file_id)
{
    for (uint32_t i = 0; i < view_of(world->master.ns, file_id).block_count; i++) {
        struct block_commit commit = {.worker_id = worker_id,
                                      .block_id = id_block(id_container(file_id), i),
                                      .used_bytes_on_tier = 100 * MIB};

        assert_int_equal(block_master_commit(world->master.blocks, &commit, NULL), ALX_OK);
    }
}

static void assert_refused(struct world *world, const char *path, const Alluxd__Jobs__Load *options,
                           const char *cause)
{
    world->batches = 0;
    plan_load(world, path, options);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, FAILED);
    if (strstr(progress->reason, cause) == NULL) {
        fail_msg("%s", progress->reason);
    }
    assert_int_equal(world->batches, 0);
    end_load(world);
}

static void assert_loaded(struct world *world, const char *path, const Alluxd__Jobs__Load *options)
{
    plan_load(world, path, options);
    assert_state(run_to_the_end(world), SUCCEEDED);
    end_load(world);
}

static void unevictable_data_reduces_the_available_space(void **state)
{
    struct world *world = *state;
    struct namespace *ns = world->master.ns;
    Alluxd__Journal__SetAttributes pin = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    uint64_t top = make_directory(ns, INODE_ROOT_ID, "t");
    uint64_t pinned = add_file(world, top, "pinned", 50 * MIB);
    uint64_t unpersisted = make_file(ns, INODE_ROOT_ID, "unsaved");
    int64_t worker = add_worker(world, "a", 100 * MIB);

    pin.has_pinned = pin.pinned = true;
    assert_int_equal(try_set(ns, pinned, &pin), ALX_OK);
    assert_int_equal(try_complete(ns, unpersisted, 20 * MIB, INODE_NOT_PERSISTED), ALX_OK);
    fill_with(world, worker, pinned);
    fill_with(world, worker, unpersisted);
    (void)add_file(world, INODE_ROOT_ID, "more", 30 * MIB + 1);
    assert_refused(
        world, "/more", NULL,
        "31 MB are to be cached, and the eligible workers have space for 30 MB: "
        "of their 100 MB, pinned files take 50 MB, and those that are not persisted 20 MB");
    (void)add_file(world, top, "rest", 30 * MIB);
    assert_loaded(world, "/t", NULL); /* its own pinned file is counted only once */
}

static void a_sparse_file_does_not_count_with_its_full_length(void **state)
{
    struct world *world = *state;
    uint64_t sparse = make_file(world->master.ns, INODE_ROOT_ID, "sparse");

    assert_int_equal(try_complete(world->master.ns, sparse, 200 * MIB, INODE_NOT_PERSISTED),
                     ALX_OK);
    fill_with(world, add_worker(world, "a", 100 * MIB), sparse);
    (void)add_file(world, INODE_ROOT_ID, "f", 30 * MIB);
    assert_loaded(world, "/f", NULL);
    (void)add_file(world, INODE_ROOT_ID, "g", 30 * MIB);
    assert_loaded(world, "/", NULL);
    (void)add_file(world, INODE_ROOT_ID, "h", 101 * MIB);
    assert_refused(world, "/", NULL, "101 MB are to be cached");
}

static void a_small_load_does_not_scan_many_unevictable_files(void **state)
{
    struct world *world = *state;
    int64_t worker = add_worker(world, "a", 100 * MIB);
    char name[32];

    for (unsigned i = 0; i < 5000; i++) {
        (void)snprintf(name, sizeof(name), "unsaved%u", i);
        uint64_t id = make_file(world->master.ns, INODE_ROOT_ID, name);

        assert_int_equal(try_complete(world->master.ns, id, 20000, INODE_NOT_PERSISTED), ALX_OK);
        fill_with(world, worker, id);
    }
    (void)add_file(world, INODE_ROOT_ID, "large", 90 * MIB);
    assert_refused(world, "/large", NULL, "not persisted 96 MB");
    (void)add_file(world, INODE_ROOT_ID, "small", 10 * MIB);
    assert_loaded(world, "/small", NULL); /* the final check is left to the worker */
}

static void a_load_waits_for_space_held_by_files_being_persisted(void **state)
{
    struct world *world = *state;
    uint64_t saving = make_file(world->master.ns, INODE_ROOT_ID, "saving");

    world->heartbeat_worker_id = add_worker(world, "a", 100 * MIB);
    assert_int_equal(try_complete(world->master.ns, saving, 60 * MIB, INODE_TO_BE_PERSISTED),
                     ALX_OK);
    fill_with(world, world->heartbeat_worker_id, saving);
    (void)add_file(world, INODE_ROOT_ID, "f", 60 * MIB);
    assert_refused(world, "/f", NULL, "not persisted 60 MB");
    plan_load(world, "/f", NULL);
    while (strstr(world->job.message->progress->reason, "to be persisted") == NULL) {
        assert_true(step(world));
    }
    assert_int_equal(try_delete(world->master.ns, saving, false), ALX_OK);
    assert_state(run_to_the_end(world), SUCCEEDED);
}

static void a_file_has_to_fit_into_one_directory_of_each_worker(void **state)
{
    struct world *world = *state;

    (void)add_file(world, INODE_ROOT_ID, "big", 200 * MIB);
    world->directory_bytes = 130 * MIB;
    world->heartbeat_worker_id = add_worker(world, "a", 1000 * MIB);
    heartbeat(world);
    assert_refused(world, "/", NULL, "200 MB are to be cached of /big");
    world->heartbeat_worker_id = add_worker(world, "b", 1000 * MIB);
    heartbeat(world);
    assert_loaded(world, "/", NULL); /* each worker gets some of the blocks */
}

static void a_worker_that_joins_during_counting_adds_capacity(void **state)
{
    struct world *world = *state;

    (void)add_file(world, INODE_ROOT_ID, "f", 150 * MIB);
    add_worker(world, "a", 100 * MIB);
    plan_load(world, "/", NULL);
    assert_true(step(world));
    add_worker(world, "b", 100 * MIB);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->bytes_total, 150 * MIB);
}

static void each_replica_needs_space_on_a_different_worker(void **state)
{
    struct world *world = *state;
    Alluxd__Jobs__Load options = ALLUXD__JOBS__LOAD__INIT;
    char small[] = "b", *hosts[] = {small};
    uint64_t first = add_file(world, INODE_ROOT_ID, "f", 60 * MIB);
    int64_t large = add_worker(world, "a", 1000 * MIB);

    (void)add_file(world, INODE_ROOT_ID, "g", 60 * MIB);
    add_worker(world, "b", 100 * MIB);
    options.replication = 2;
    assert_refused(world, "/", &options, "240 MB are to be cached (2 copies of 120 MB");

    /* A file cached elsewhere needs no space on the eligible worker. */
    fill_with(world, large, first);
    options.replication = 1;
    options.hosts = hosts;
    options.n_hosts = 1;
    assert_loaded(world, "/", &options);
}

static void repeatedly_evicted_files_count_as_failed(void **state)
{
    struct world *world = *state;
    Alluxd__Jobs__Load options = ALLUXD__JOBS__LOAD__INIT;
    const Alluxd__Jobs__Progress *progress;

    add_tree(world, 2, 10);
    for (int verify = 0; verify < 2; verify++) {
        world->heartbeat_worker_id = add_worker(world, "a", MIB);
        world->evicted = "f007";
        world->pieces = 0;
        options.verify = verify;
        plan_load(world, "/t", &options);
        progress = run_to_the_end(world);
        assert_state(progress, FAILED);
        assert_int_equal(progress->files, 18);
        assert_int_equal(progress->files_failed, 2);
        assert_non_null(strstr(progress->failures[0]->reason, "evicted again"));
        assert_int_equal(world->pieces, 20 + 2 + 2);
        end_load(world);
    }
    add_worker(world, "a", MIB);
    world->evicted = "another's";
    plan_load(world, "/t", NULL);
    assert_state(run_to_the_end(world), SUCCEEDED);
}

static void files_are_spread_over_small_caches(void **state)
{
    struct world *world = *state;

    (void)add_file(world, INODE_ROOT_ID, "a", 40 * MIB);
    (void)add_file(world, INODE_ROOT_ID, "b", 40 * MIB);
    add_worker(world, "a", MIB * 64);
    add_worker(world, "b", MIB * 64);
    plan_load(world, "/", NULL);
    assert_state(run_to_the_end(world), SUCCEEDED);
    assert_int_equal(count_at(world, "a"), 1);
}

static void replicas_go_to_different_workers(void **state)
{
    struct world *world = *state;
    Alluxd__Jobs__Load options = ALLUXD__JOBS__LOAD__INIT;
    uint64_t id = add_file(world, INODE_ROOT_ID, "a", FILE_BYTES);

    add_worker(world, "a", MIB);
    add_worker(world, "b", MIB);
    add_worker(world, "c", MIB);
    plan_load(world, "/", NULL);
    (void)run_to_the_end(world);
    end_load(world);
    options.replication = 3; /* one replica exists */
    plan_load(world, "/", &options);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 1);
    assert_int_equal(progress->bytes, 2 * FILE_BYTES);
    assert_int_equal(
        block_master_presence(world->master.blocks, id_block(id_container(id), 0)).replica_count,
        3);
    end_load(world);
    options.replication = 4;
    plan_load(world, "/", &options);
    assert_state(run_to_the_end(world), FAILED);
}

static void replicas_wait_for_more_workers_to_register(void **state)
{
    struct world *world = *state;
    Alluxd__Jobs__Load options = ALLUXD__JOBS__LOAD__INIT;
    Alluxd__Jobs__Job *saved;

    add_tree(world, 1, 500);
    add_worker(world, "a", MIB * 100);
    options.replication = 2;
    options.partial_listing = true;
    plan_load(world, "/t", &options);
    saved = repack_job(world->job.message);
    while (world->pieces == 0) {
        assert_true(step(world));
    }
    for (unsigned i = 0; i < 20; i++) {
        assert_true(step(world));
    }
    add_worker(world, "b", MIB * 100);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 500);
    assert_int_equal(count_at(world, "b"), 500);
    end_load(world);

    saved->plan->load->replication = 3; /* no third worker registers */
    begin_load(world, saved);
    progress = run_to_the_end(world);
    assert_state(progress, FAILED);
    assert_int_equal(progress->files_failed, 500);
    assert_non_null(strstr(progress->failures[0]->reason, "fewer eligible workers"));
}

static void only_the_requested_hosts_are_used(void **state)
{
    struct world *world = *state;
    Alluxd__Jobs__Load options = ALLUXD__JOBS__LOAD__INIT;
    char b[] = "b", *hosts[] = {b};

    add_tree(world, 2, 300);
    add_worker(world, "a", MIB * 100);
    add_worker(world, "b", MIB * 100);
    world->down = "a"; /* a request to it would advance the clock */
    options.n_hosts = 1;
    options.hosts = hosts;
    plan_load(world, "/t", &options);
    uint64_t begin_ms = clock_mono_ms(world->master.clock);
    assert_state(run_to_the_end(world), SUCCEEDED);
    assert_int_equal(clock_mono_ms(world->master.clock), begin_ms);
}

static void a_resumed_load_waits_longer_for_its_workers(void **state)
{
    struct world *world = *state;
    Alluxd__Jobs__Load options = ALLUXD__JOBS__LOAD__INIT;
    char b[] = "b", *hosts[] = {b};
    Alluxd__Jobs__Job *saved;

    add_tree(world, 1, 10);
    add_worker(world, "a", MIB); /* already registered with the new leader */
    options.n_hosts = 1;
    options.hosts = hosts;
    plan_load(world, "/t", &options);
    saved = repack_job(world->job.message);
    saved->progress->run_ms = 1000;
    end_load(world);
    begin_load(world, saved);
    uint64_t begin_ms = clock_mono_ms(world->master.clock);
    while (clock_mono_ms(world->master.clock) < begin_ms + 20000) {
        assert_true(step(world));
    }
    add_worker(world, "b", MIB);
    assert_state(run_to_the_end(world), SUCCEEDED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_load_that_does_not_fit_fails_early),
        TEST(unevictable_data_reduces_the_available_space),
        TEST(a_sparse_file_does_not_count_with_its_full_length),
        TEST(a_small_load_does_not_scan_many_unevictable_files),
        TEST(a_load_waits_for_space_held_by_files_being_persisted),
        TEST(a_file_has_to_fit_into_one_directory_of_each_worker),
        TEST(a_worker_that_joins_during_counting_adds_capacity),
        TEST(each_replica_needs_space_on_a_different_worker),
        TEST(repeatedly_evicted_files_count_as_failed),
        TEST(files_are_spread_over_small_caches),
        TEST(replicas_go_to_different_workers),
        TEST(replicas_wait_for_more_workers_to_register),
        TEST(only_the_requested_hosts_are_used),
        TEST(a_resumed_load_waits_longer_for_its_workers),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
