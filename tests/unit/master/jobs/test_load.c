/* Load jobs on a real namespace and block master, with fake workers and a simulated clock. */
#include "unit/master/namespace_fixture.h"

#include "common/base/ids.h"
#include "common/base/log.h"
#include "common/base/map.h"
#include "master/jobs/load.h"
#include "master/metastore/metastore_arena.h"
#include "master/namespace/namespace_internal.h"
#include "master/parts.h"

#define FILE_BYTES 1000u
#define MIB (1u << 20)
#define PERSISTED 2
#define STEPS_MAX 100000u

struct world {
    struct sim_clock clock;
    struct master master;
    struct conf *conf;
    struct job job;
    struct load *load;
    struct map asked; /* file id -> number of requests */
    unsigned batches, pieces, cancelled;
    const char *down;     /* this host refuses all requests */
    const char *missing;  /* files of this name are missing in the UFS */
    const char *changed;  /* files of this name changed in the UFS since the last sync */
    const char *evicted;  /* files of this name are evicted for lack of space */
    const char *unlisted; /* listing this directory fails with unlisted_code */
    enum alx_code unlisted_code;
    int64_t heartbeat_worker_id; /* the worker that sends heartbeats; 0: none */
    uint64_t directory_bytes;    /* reported in those heartbeats */
    bool withhold_replies;       /* batches get no reply until they are cancelled */
    struct load_batch *held[64];
    unsigned held_count;
};

/* --- Workers --- */

static int64_t add_worker(struct world *world, const char *host, int64_t capacity_bytes)
{
    Alluxio__Grpc__WorkerNetAddress address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    Alluxio__Grpc__Block__RegisterWorkerPRequest request =
        ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PREQUEST__INIT;
    Alluxio__Grpc__Block__RegisterWorkerPRequest__TotalBytesOnTiersEntry total =
        ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PREQUEST__TOTAL_BYTES_ON_TIERS_ENTRY__INIT;
    Alluxio__Grpc__Block__RegisterWorkerPRequest__TotalBytesOnTiersEntry *totals[] = {&total};
    char tier[] = "MEM", *tiers[] = {tier};
    struct block_registration *registration;
    int64_t id = 0;

    address.host = (char *)(uintptr_t)host;
    address.has_rpcport = 1;
    address.rpcport = 29999;
    assert_int_equal(block_master_worker_id(world->master.blocks, &address, &id, NULL), ALX_OK);
    request.has_workerid = 1;
    request.workerid = id;
    request.n_storagetiers = request.n_totalbytesontiers = 1;
    request.storagetiers = tiers;
    total.key = tier;
    total.has_value = 1;
    total.value = capacity_bytes;
    request.totalbytesontiers = totals;
    assert_int_equal(
        block_master_register_begin(world->master.blocks, &request, &registration, NULL), ALX_OK);
    assert_int_equal(block_registration_finish(registration, NULL), ALX_OK);
    return id;
}

static void heartbeat(struct world *world)
{
    Alluxio__Grpc__Block__BlockHeartbeatPRequest request =
        ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_PREQUEST__INIT;
    struct arena *arena = arena_new(MIB);
    Alluxio__Grpc__Command *command;

    request.has_workerid = true;
    request.workerid = world->heartbeat_worker_id;
    request.directorybytes = world->directory_bytes;
    assert_int_equal(block_master_heartbeat(world->master.blocks, &request, arena, &command, NULL),
                     ALX_OK);
    arena_free(arena);
}

static void note_cached(struct world *world, int64_t worker_id, const struct load_piece *piece)
{
    uint64_t end = piece->offset_bytes + piece->bytes;

    for (uint64_t i = piece->offset_bytes / piece->block_bytes; i * piece->block_bytes < end; i++) {
        struct block_commit commit = {.worker_id = worker_id,
                                      .block_id =
                                          id_block(id_container(piece->file_id), (uint32_t)i),
                                      .used_bytes_on_tier = -1};

        assert_int_equal(block_master_commit(world->master.blocks, &commit, NULL), ALX_OK);
    }
}

/* --- Load callbacks --- */

static enum alx_code list(void *context, const char *path, bool force_sync, struct alx_error *err)
{
    struct world *world = context;

    world->changed = force_sync ? NULL : world->changed;
    return world->unlisted != NULL && strcmp(path_name(path), world->unlisted) == 0
               ? alx_fail(err, world->unlisted_code, "%s cannot be listed", path)
               : ALX_OK;
}

static void reply_to_batch(struct world *world, struct load_batch *batch)
{
    struct alx_error err;

    if (world->down != NULL && strcmp(batch->host, world->down) == 0) {
        (void)alx_fail(&err, ALX_UNAVAILABLE, "connection refused");
        load_batch_replied(batch, &err);
        return;
    }
    for (size_t i = 0; i < batch->count; i++) {
        const struct load_piece *piece = batch->pieces[i];
        uintptr_t times = (uintptr_t)map_get(&world->asked, piece->file_id);

        assert_true(map_put(&world->asked, piece->file_id, (void *)(times + 1)));
        world->pieces++;
        if (world->missing != NULL && strcmp(path_name(piece->path), world->missing) == 0) {
            (void)alx_fail(&err, ALX_NOT_FOUND, "it is gone");
            load_piece_failed(batch, i, &err);
        } else if (world->changed != NULL && strcmp(path_name(piece->path), world->changed) == 0) {
            (void)alx_fail(&err, ALX_ABORTED, "it changed there");
            load_piece_failed(batch, i, &err);
        } else if (world->evicted == NULL || strcmp(path_name(piece->path), world->evicted) != 0) {
            note_cached(world, batch->worker_id, piece);
        }
    }
    batch->crowded = world->evicted != NULL;
    load_batch_replied(batch, NULL);
}

static void ask(void *context, struct load_batch *batch)
{
    struct world *world = context;

    world->batches++;
    if (world->withhold_replies) {
        world->held[world->held_count++] = batch;
    } else {
        reply_to_batch(world, batch);
    }
}

static void cancel(void *context, struct load_batch *batch)
{
    struct world *world = context;
    struct alx_error err;

    for (unsigned i = 0; i < world->held_count; i++) {
        if (world->held[i] == batch) {
            world->held[i] = NULL;
            world->cancelled++;
            (void)alx_fail(&err, ALX_CANCELLED, "cancelled");
            load_batch_replied(batch, &err);
        }
    }
}

/* --- Fixture --- */

static int set_up(void **state)
{
    struct world *world = calloc(1, sizeof(*world));
    struct block_master_options options = {.clock = &world->clock.clock,
                                           .limits.worker_timeout_ms = 300000,
                                           .limits.forget_ms = 1800000};

    sim_clock_init(&world->clock, FIXTURE_WALL_MS);
    sim_clock_advance_ms(&world->clock, 1000);
    world->master.clock = &world->clock.clock;
    assert_int_equal(conf_load(&(struct conf_args){0}, &world->conf, NULL), ALX_OK);
    assert_int_equal(groups_new(world->conf, world->master.clock, &world->master.groups, NULL),
                     ALX_OK);
    assert_int_equal(block_master_new(&options, &world->master.blocks, NULL), ALX_OK);
    block_master_serving(world->master.blocks);
    log_set_level(LOG_LEVEL_ERROR);
    world->master.ns = fixture_namespace(NULL);
    *state = world;
    return 0;
}

static void end_load(struct world *world)
{
    load_free(world->load);
    world->load = NULL;
    if (world->job.message != NULL) {
        alluxd__jobs__job__free_unpacked(world->job.message, NULL);
        pthread_cond_destroy(&world->job.changed);
        pthread_mutex_destroy(&world->job.lock);
        world->job = (struct job){0};
    }
}

static int tear_down(void **state)
{
    struct world *world = *state;

    end_load(world);
    namespace_free(world->master.ns);
    block_master_free(world->master.blocks);
    groups_free(world->master.groups);
    conf_free(world->conf);
    map_deinit(&world->asked);
    free(world);
    return 0;
}

static uint64_t add_file(struct world *world, uint64_t parent_id, const char *name, uint64_t bytes)
{
    uint64_t id = make_file(world->master.ns, parent_id, name);

    assert_int_equal(try_complete(world->master.ns, id, (int64_t)bytes, PERSISTED), ALX_OK);
    return id;
}

/* Create @directories directories under /t, with @files files in each. */
static void add_tree(struct world *world, unsigned directories, unsigned files)
{
    uint64_t top = make_directory(world->master.ns, INODE_ROOT_ID, "t");
    char name[32];

    for (unsigned i = 0; i < directories; i++) {
        (void)snprintf(name, sizeof(name), "d%02u", i);
        uint64_t directory = make_directory(world->master.ns, top, name);

        for (unsigned j = 0; j < files; j++) {
            (void)snprintf(name, sizeof(name), "f%03u", j);
            (void)add_file(world, directory, name, FILE_BYTES);
        }
    }
}

/* Pack and unpack @job, as the next leader would read it from the journal. */
static Alluxd__Jobs__Job *repack_job(const Alluxd__Jobs__Job *job)
{
    size_t bytes = alluxd__jobs__job__get_packed_size(job);
    uint8_t *packed = malloc(bytes + 1);
    Alluxd__Jobs__Job *copy;

    (void)alluxd__jobs__job__pack(job, packed);
    copy = alluxd__jobs__job__unpack(NULL, bytes, packed);
    free(packed);
    assert_non_null(copy);
    return copy;
}

static void begin_load(struct world *world, Alluxd__Jobs__Job *message)
{
    const struct load_callbacks callbacks = {
        .list = list, .ask = ask, .cancel = cancel, .context = world};

    world->job = (struct job){
        .master = &world->master, .message = message, .ran_ms = message->progress->run_ms};
    pthread_mutex_init(&world->job.lock, NULL);
    pthread_cond_init(&world->job.changed, NULL);
    world->load = load_new(&world->job, &callbacks);
    assert_non_null(world->load);
}

static void plan_load_for(struct world *world, const char *user, const char *path,
                          const Alluxd__Jobs__Load *options)
{
    Alluxd__Jobs__Job job = ALLUXD__JOBS__JOB__INIT;
    Alluxd__Jobs__Plan plan = ALLUXD__JOBS__PLAN__INIT;
    Alluxd__Jobs__Progress progress = ALLUXD__JOBS__PROGRESS__INIT;
    Alluxd__Jobs__Load load = ALLUXD__JOBS__LOAD__INIT;

    if (options != NULL) {
        load = *options;
    }
    plan.path = (char *)(uintptr_t)path;
    plan.user = (char *)(uintptr_t)user;
    plan.kind_case = ALLUXD__JOBS__PLAN__KIND_LOAD;
    plan.load = &load;
    job.plan = &plan;
    job.progress = &progress;
    begin_load(world, repack_job(&job));
}

static void plan_load(struct world *world, const char *path, const Alluxd__Jobs__Load *options)
{
    plan_load_for(world, "", path, options);
}

static bool step(struct world *world)
{
    uint64_t wait_ms = load_step(world->load);

    if (wait_ms != LOAD_ENDED && !world->job.has_work) {
        sim_clock_advance_ms(&world->clock, wait_ms);
    }
    if (world->heartbeat_worker_id != 0) {
        heartbeat(world);
    }
    world->job.has_work = false;
    return wait_ms != LOAD_ENDED;
}

static const Alluxd__Jobs__Progress *run_to_the_end(struct world *world)
{
    for (unsigned i = 0; step(world); i++) {
        assert_in_range(i, 0, STEPS_MAX);
    }
    return world->job.message->progress;
}

#define assert_state(progress, name)                                                               \
    assert_int_equal((progress)->state, ALLUXD__JOBS__STATE__##name)

/* --- Loads --- */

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

/* Return how many of the requested files are cached on @host. */
static unsigned count_at(struct world *world, const char *host)
{
    struct arena *arena = arena_new(MIB);
    struct map_slot slot;
    size_t cursor = 0, count;
    unsigned found = 0;

    while (map_next(&world->asked, &cursor, &slot)) {
        Alluxio__Grpc__BlockLocation **at;

        arena_reset(arena);
        at = block_master_locations(world->master.blocks, id_block(id_container(slot.key), 0),
                                    arena, &count);
        for (size_t i = 0; i < count; i++) {
            found += strcmp(at[i]->workeraddress->host, host) == 0;
        }
    }
    arena_free(arena);
    return found;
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

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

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
        TEST(a_large_file_is_loaded_in_pieces_and_counted_once),
        TEST(a_failure_is_not_attributed_to_the_next_large_file),
        TEST(incomplete_files_are_skipped_in_batches),
        TEST(a_metastore_read_error_is_retried),
        TEST(one_file_is_loaded_by_its_own_path),
        TEST(replicas_go_to_different_workers),
        TEST(replicas_wait_for_more_workers_to_register),
        TEST(only_the_requested_hosts_are_used),
        TEST(a_resumed_load_waits_longer_for_its_workers),
        TEST(verification_reloads_missing_files),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
