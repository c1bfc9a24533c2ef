/* Load jobs: progress, failures of workers and files, failover and bandwidth limits. */
#include "load_fixture.h"

static void every_file_is_loaded_once(void **state)
{
    struct world *world = *state;

    add_tree(world, 7, 150);
    (void)add_file(world, INODE_ROOT_ID, "beside", FILE_BYTES);
    add_worker(world, "a", MIB * 100);
    add_worker(world, "b", MIB * 100);
    plan_load(world, "/t", NULL);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 1050);
    assert_int_equal(progress->files_total, 1050);
    assert_int_equal(progress->bytes, 1050 * FILE_BYTES);
    assert_int_equal(progress->bytes_total, progress->bytes);
    assert_int_equal(world->pieces, 1050);
    assert_int_equal(world->asked.count, 1050);
    assert_in_range(world->batches, 1, 20); /* requests are batched */
}

static void cached_files_are_skipped(void **state)
{
    struct world *world = *state;

    add_tree(world, 3, 100);
    add_worker(world, "a", MIB * 100);
    plan_load(world, "/t", NULL);
    (void)run_to_the_end(world);
    end_load(world);
    world->pieces = 0;
    plan_load(world, "/t/d01", NULL);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 100);
    assert_int_equal(progress->bytes, 0);
    assert_int_equal(world->pieces, 0);
}

static void a_load_resumes_after_failover(void **state)
{
    struct world *world = *state;
    Alluxd__Jobs__Job *saved;

    add_tree(world, 20, 100);
    add_worker(world, "a", MIB * 100);
    plan_load(world, "/t", NULL);
    world->job.message->progress->files_total = 100; /* a previous leader died while counting */
    while (world->job.message->progress->files < 500) {
        assert_true(step(world));
    }
    saved = repack_job(world->job.message);
    assert_in_range(saved->progress->files, 500, 1999);
    assert_state(saved->progress, RUNNING);
    world->job.stopping = true; /* leadership is lost */
    while (step(world)) {
    }
    end_load(world);
    begin_load(world, saved);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 2000);
    assert_int_equal(progress->files_total, 2000);
    assert_int_equal(world->pieces, 2000);
}

static void failed_batches_go_to_another_worker(void **state)
{
    struct world *world = *state;

    add_tree(world, 20, 100);
    add_worker(world, "a", MIB * 100);
    add_worker(world, "b", MIB * 100);
    world->down = "a";
    plan_load(world, "/t", NULL);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 2000);
    assert_in_range(world->batches, 11, 14); /* the failed worker is not tried for every batch */
}

static void a_load_waits_for_unavailable_workers(void **state)
{
    struct world *world = *state;

    add_tree(world, 5, 100);
    add_worker(world, "a", MIB * 100);
    world->down = "a";
    plan_load(world, "/t", NULL);
    uint64_t begin_ms = clock_mono_ms(world->master.clock);
    while (clock_mono_ms(world->master.clock) < begin_ms + 60000) {
        assert_true(step(world));
    }
    assert_string_equal(world->job.message->progress->reason, "connection refused");
    world->down = NULL;
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 500);
    assert_string_equal(progress->reason, "");
    end_load(world);

    world->down = "a";
    (void)add_file(world, INODE_ROOT_ID, "more", FILE_BYTES);
    plan_load(world, "/", NULL);
    progress = run_to_the_end(world);
    assert_state(progress, FAILED);
    assert_string_equal(progress->reason, "connection refused");
}

static void files_lost_in_a_worker_restart_are_reloaded(void **state)
{
    struct world *world = *state;

    add_tree(world, 10, 100);
    add_worker(world, "a", MIB * 100);
    plan_load(world, "/t", NULL);
    while (world->job.message->progress->files == 0) {
        assert_true(step(world));
    }
    world->down = "a";
    for (unsigned i = 0; i < 5; i++) {
        assert_true(step(world));
    }
    world->down = NULL;
    add_worker(world, "a", MIB * 100); /* it restarts with an empty cache */
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 1000);
    assert_in_range(world->pieces, 1001, 1999); /* the early files are loaded twice */
}

static void files_changed_in_the_ufs_are_synced_and_retried(void **state)
{
    struct world *world = *state;

    add_tree(world, 2, 100);
    add_worker(world, "a", MIB * 100);
    world->changed = "f007";
    plan_load(world, "/t", NULL);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 200);
    assert_int_equal(world->pieces, 202);
}

static void files_of_a_dead_worker_are_loaded_elsewhere(void **state)
{
    struct world *world = *state;

    add_tree(world, 20, 100);
    add_worker(world, "a", MIB * 100);
    add_worker(world, "b", MIB * 100);
    plan_load(world, "/t", NULL);
    while (world->job.message->progress->files < 500) {
        assert_true(step(world));
    }
    assert_in_range(count_at(world, "a"), 1, 2000);
    world->down = "a"; /* permanently; the master notices only minutes later */
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 2000);
    assert_int_equal(count_at(world, "b"), 2000);
}

static void a_load_whose_workers_are_always_lost_does_not_succeed(void **state)
{
    struct world *world = *state;
    unsigned pieces = 0;

    add_tree(world, 1, 1);
    add_worker(world, "a", MIB);
    plan_load(world, "/t", NULL);
    while (step(world)) {
        if (pieces != world->pieces) {
            pieces = world->pieces;
            add_worker(world, "a", MIB); /* it restarts with an empty cache */
        }
    }
    assert_in_range(pieces, 2, 20);
    assert_state(world->job.message->progress, FAILED);
    assert_non_null(strstr(world->job.message->progress->reason, "lost repeatedly"));
}

static void replicas_on_a_silent_worker_do_not_count(void **state)
{
    struct world *world = *state;

    add_tree(world, 2, 100);
    add_worker(world, "a", MIB * 100);
    plan_load(world, "/t", NULL);
    (void)run_to_the_end(world);
    end_load(world);
    sim_clock_advance_ms(&world->clock, 20000); /* without a heartbeat */
    add_worker(world, "b", MIB * 100);
    plan_load(world, "/t", NULL);
    assert_state(run_to_the_end(world), SUCCEEDED);
    assert_int_equal(count_at(world, "b"), 200);
}

static void files_lost_during_failover_are_reloaded(void **state)
{
    struct world *world = *state;
    Alluxd__Jobs__Job *saved;

    add_tree(world, 20, 100);
    add_worker(world, "a", MIB * 100);
    plan_load(world, "/t", NULL);
    while (world->job.message->progress->files < 500) {
        assert_true(step(world));
    }
    saved = repack_job(world->job.message);
    world->job.stopping = true;
    while (step(world)) {
    }
    end_load(world);
    add_worker(world, "a", MIB * 100); /* it restarts with an empty cache */
    begin_load(world, saved);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 2000);
    assert_int_equal(count_at(world, "a"), 2000);
}

static void a_load_without_workers_ends_with_the_reason(void **state)
{
    struct world *world = *state;

    add_tree(world, 1, 1);
    plan_load(world, "/t", NULL);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, FAILED);
    assert_non_null(strstr(progress->reason, "no eligible worker"));
}

static void the_wait_for_workers_starts_after_safe_mode(void **state)
{
    struct world *world = *state;
    struct block_master_options options = {.clock = &world->clock.clock,
                                           .limits.worker_timeout_ms = 300000,
                                           .limits.safe_mode_ms = 100000};

    block_master_free(world->master.blocks);
    assert_int_equal(block_master_new(&options, &world->master.blocks, NULL), ALX_OK);
    block_master_serving(world->master.blocks);
    add_tree(world, 1, 10);
    plan_load(world, "/t", NULL);
    uint64_t begin_ms = clock_mono_ms(world->master.clock);
    while (clock_mono_ms(world->master.clock) < begin_ms + 110000) {
        assert_true(step(world));
    }
    add_worker(world, "a", MIB);
    assert_state(run_to_the_end(world), SUCCEEDED);
}

static void failed_files_are_reported_and_the_rest_loaded(void **state)
{
    struct world *world = *state;

    add_tree(world, 5, 100);
    add_worker(world, "a", MIB * 100);
    world->missing = "f007";
    plan_load(world, "/t", NULL);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, FAILED);
    assert_string_equal(progress->reason, "5 of 500 files could not be loaded");
    assert_int_equal(progress->files, 495);
    assert_int_equal(progress->files_failed, 5);
    assert_int_equal(progress->n_failures, 5);
    assert_non_null(strstr(progress->failures[0]->path, "/f007"));
    assert_string_equal(progress->failures[0]->reason, "it is gone");
}

static void an_unlistable_directory_does_not_abort_the_load(void **state)
{
    struct world *world = *state;

    add_tree(world, 3, 100);
    add_worker(world, "a", MIB * 100);
    world->unlisted = "d01";
    world->unlisted_code = ALX_PERMISSION_DENIED;
    plan_load(world, "/t", NULL);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_int_equal(progress->files, 300); /* the files already known are loaded */
    assert_int_equal(progress->files_failed, 1);
    assert_string_equal(progress->failures[0]->reason, "/t/d01 cannot be listed");
}

static void a_vanished_directory_is_not_a_failure(void **state)
{
    struct world *world = *state;

    add_tree(world, 3, 100);
    add_worker(world, "a", MIB * 100);
    world->unlisted = "d01";
    world->unlisted_code = ALX_NOT_FOUND;
    plan_load(world, "/t", NULL);
    assert_state(run_to_the_end(world), SUCCEEDED);
}

static void files_the_user_may_not_read_are_not_loaded(void **state)
{
    struct world *world = *state;
    struct namespace *ns = world->master.ns;
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    char user[] = "bob";

    add_tree(world, 3, 100);
    add_worker(world, "a", MIB * 100);
    set.has_mode = true;
    set.mode = 0711; /* owned by alice */
    assert_int_equal(try_set(ns, id_of_path(ns, "/t/d01"), &set), ALX_OK);
    set.mode = 0600;
    assert_int_equal(try_set(ns, id_of_path(ns, "/t/d02/f007"), &set), ALX_OK);
    world->master.permission = (struct permission){.enabled = true, .superuser = "alluxio"};
    plan_load_for(world, user, "/t", NULL);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, FAILED);
    assert_int_equal(progress->files, 199);
    assert_int_equal(progress->files_total, 199);
    assert_int_equal(world->pieces, 199);
    assert_int_equal(progress->n_failures, 2);
    assert_string_equal(progress->failures[0]->path, "/t/d02/f007"); /* The last file of a batch. */
    assert_string_equal(progress->failures[1]->path, "/t/d01");
    assert_non_null(strstr(progress->failures[1]->reason, "Permission denied: user=bob"));
}

static void loads_share_the_workers(void **state)
{
    static const struct {
        unsigned running, asked;
    } cases[] = {{1, 4}, {4, 4}, {8, 2}, {16, 1}, {99, 1}};
    struct world *world = *state;

    add_tree(world, 20, 100);
    add_worker(world, "a", MIB * 100);
    world->withhold_replies = true;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        world->held_count = 0;
        plan_load(world, "/t", NULL);
        world->job.running = cases[i].running;
        for (unsigned j = 0; j < 50; j++) {
            assert_true(step(world));
        }
        assert_int_equal(world->held_count, cases[i].asked);
        world->job.stopping = true;
        (void)run_to_the_end(world);
        end_load(world);
    }
}

static void a_cancelled_load_cancels_its_requests(void **state)
{
    struct world *world = *state;

    add_tree(world, 20, 100);
    add_worker(world, "a", MIB * 100);
    world->withhold_replies = true;
    plan_load(world, "/t", NULL);
    while (world->held_count == 0) {
        assert_true(step(world));
    }
    world->job.stopping = true;
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_int_equal(world->cancelled, world->held_count);
    assert_state(progress, RUNNING); /* the caller that stops the job sets its final state */
}

static void the_bandwidth_limit_is_respected(void **state)
{
    struct world *world = *state;
    Alluxd__Jobs__Load options = ALLUXD__JOBS__LOAD__INIT;

    for (unsigned i = 0; i < 8; i++) {
        char name[8];

        (void)snprintf(name, sizeof(name), "f%u", i);
        (void)add_file(world, INODE_ROOT_ID, name, 10 * MIB);
    }
    add_worker(world, "a", MIB * 100);
    options.bandwidth = 4 * MIB;
    plan_load(world, "/", &options);
    uint64_t begin_ms = clock_mono_ms(world->master.clock);
    assert_state(run_to_the_end(world), SUCCEEDED);
    /* 80 MiB at 4 MiB/s, but the first piece is sent immediately. */
    assert_in_range(clock_mono_ms(world->master.clock) - begin_ms, 18000, 22000);
}

static void a_new_bandwidth_limit_applies_immediately(void **state)
{
    struct world *world = *state;
    Alluxd__Jobs__Load options = ALLUXD__JOBS__LOAD__INIT;

    (void)add_file(world, INODE_ROOT_ID, "a", 10 * MIB);
    (void)add_file(world, INODE_ROOT_ID, "b", 10 * MIB);
    add_worker(world, "a", MIB * 100);
    options.bandwidth = 1; /* a typo */
    plan_load(world, "/", &options);
    while (world->pieces == 0) {
        assert_true(step(world));
    }
    uint64_t begin_ms = clock_mono_ms(world->master.clock);
    world->job.message->plan->load->bandwidth = 10 * MIB;
    assert_state(run_to_the_end(world), SUCCEEDED);
    assert_in_range(clock_mono_ms(world->master.clock) - begin_ms, 0, 10000);
}

static void a_large_file_is_loaded_in_pieces_and_counted_once(void **state)
{
    struct world *world = *state;

    (void)add_file(world, INODE_ROOT_ID, "a", FILE_BYTES);
    (void)add_file(world, INODE_ROOT_ID, "big", 200 * MIB + 1);
    (void)add_file(world, INODE_ROOT_ID, "c", FILE_BYTES);
    add_worker(world, "a", MIB * 1000);
    plan_load(world, "/", NULL);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 3);
    assert_int_equal(progress->bytes, 200 * MIB + 1 + 2 * FILE_BYTES);
    assert_int_equal(world->pieces, 2 + 4);
}

static void a_failure_is_not_attributed_to_the_next_large_file(void **state)
{
    struct world *world = *state;
    uint64_t lost = make_file(world->master.ns, INODE_ROOT_ID, "a");

    assert_int_equal(try_complete(world->master.ns, lost, FILE_BYTES, 0), ALX_OK);
    (void)add_file(world, INODE_ROOT_ID, "big", 200 * MIB);
    add_worker(world, "a", MIB * 1000);
    plan_load(world, "/", NULL);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, FAILED);
    assert_int_equal(progress->files, 1);
    assert_int_equal(progress->files_failed, 1);
}

static void incomplete_files_are_skipped_in_batches(void **state)
{
    struct world *world = *state;
    Alluxd__Jobs__Load options = ALLUXD__JOBS__LOAD__INIT;
    char name[32];

    for (unsigned i = 0; i < 5000; i++) {
        (void)snprintf(name, sizeof(name), "f%04u", i);
        /* incomplete: still being written */
        (void)make_file(world->master.ns, INODE_ROOT_ID, name);
    }
    add_worker(world, "a", MIB);
    options.partial_listing = true;
    plan_load(world, "/", &options);
    while (strlen(world->job.message->progress->cursor) < strlen("/f0000")) {
        assert_true(step(world));
    }
    assert_in_range(strtoul(world->job.message->progress->cursor + 2, NULL, 10), 1, 2000);
    assert_state(run_to_the_end(world), SUCCEEDED);
}

static const struct metastore_ops *real_ops;
static unsigned reads_until_error;

static size_t fail_once(const struct metastore *store, uint64_t parent_id, const char *start_after,
                        struct inode_view *out, size_t max)
{
    if (reads_until_error > 0 && --reads_until_error == 0) {
        metastore_flag_read_error();
        return 0;
    }
    return real_ops->children(store, parent_id, start_after, out, max);
}

static void a_metastore_read_error_is_retried(void **state)
{
    struct world *world = *state;
    struct metastore *store = world->master.ns->store;
    struct metastore_ops faulty = *store->ops;

    real_ops = store->ops;
    faulty.children = fail_once;
    store->ops = &faulty;
    add_tree(world, 5, 100);
    add_worker(world, "a", MIB * 100);
    for (reads_until_error = 1; reads_until_error < 30; reads_until_error += 3) {
        unsigned at = reads_until_error;

        plan_load(world, "/t", NULL);
        const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
        assert_state(progress, SUCCEEDED);
        assert_int_equal(progress->files, 500);
        assert_int_equal(progress->files_total, 500);
        assert_int_equal(reads_until_error, 0);
        end_load(world);
        reads_until_error = at;
    }
    store->ops = real_ops;
}

static void one_file_is_loaded_by_its_own_path(void **state)
{
    struct world *world = *state;

    (void)add_file(world, INODE_ROOT_ID, "a", FILE_BYTES);
    (void)add_file(world, INODE_ROOT_ID, "b", 100 * MIB);
    add_worker(world, "a", MIB * 1000);
    plan_load(world, "/b", NULL);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 1);
    assert_int_equal(progress->bytes, 100 * MIB);
}

static void verification_reloads_missing_files(void **state)
{
    struct world *world = *state;
    Alluxd__Jobs__Load options = ALLUXD__JOBS__LOAD__INIT;
    Alluxd__Jobs__Job *saved;

    add_tree(world, 1, 50);
    add_worker(world, "a", MIB * 100);
    world->missing = "f007";
    options.verify = true;
    plan_load(world, "/t", &options);
    while (world->job.message->progress->state != ALLUXD__JOBS__STATE__VERIFYING) {
        assert_true(step(world));
    }
    world->missing = NULL; /* the file is back in the UFS */
    saved = repack_job(world->job.message);
    const Alluxd__Jobs__Progress *progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 50);
    assert_int_equal(progress->files_failed, 0);

    /* The next leader also verifies, from the start. */
    end_load(world);
    add_worker(world, "a", MIB * 100); /* with an empty cache */
    begin_load(world, saved);
    progress = run_to_the_end(world);
    assert_state(progress, SUCCEEDED);
    assert_int_equal(progress->files, 50);
    assert_int_equal(progress->n_failures, 0);
    assert_int_equal(count_at(world, "a"), 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(every_file_is_loaded_once),
        TEST(an_unlistable_directory_does_not_abort_the_load),
        TEST(a_vanished_directory_is_not_a_failure),
        TEST(cached_files_are_skipped),
        TEST(a_load_resumes_after_failover),
        TEST(failed_batches_go_to_another_worker),
        TEST(a_load_waits_for_unavailable_workers),
        TEST(files_lost_in_a_worker_restart_are_reloaded),
        TEST(files_changed_in_the_ufs_are_synced_and_retried),
        TEST(files_of_a_dead_worker_are_loaded_elsewhere),
        TEST(a_load_whose_workers_are_always_lost_does_not_succeed),
        TEST(replicas_on_a_silent_worker_do_not_count),
        TEST(files_lost_during_failover_are_reloaded),
        TEST(a_load_without_workers_ends_with_the_reason),
        TEST(the_wait_for_workers_starts_after_safe_mode),
        TEST(failed_files_are_reported_and_the_rest_loaded),
        TEST(files_the_user_may_not_read_are_not_loaded),
        TEST(loads_share_the_workers),
        TEST(a_cancelled_load_cancels_its_requests),
        TEST(the_bandwidth_limit_is_respected),
        TEST(a_new_bandwidth_limit_applies_immediately),
        TEST(a_large_file_is_loaded_in_pieces_and_counted_once),
        TEST(a_failure_is_not_attributed_to_the_next_large_file),
        TEST(incomplete_files_are_skipped_in_batches),
        TEST(a_metastore_read_error_is_retried),
        TEST(one_file_is_loaded_by_its_own_path),
        TEST(verification_reloads_missing_files),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
