/* Test fixture: load jobs on a real namespace and block master, with fake workers and a
 * simulated clock. */
#ifndef TEST_LOAD_FIXTURE_H
#define TEST_LOAD_FIXTURE_H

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

static inline int64_t add_worker(struct world *world, const char *host, int64_t capacity_bytes)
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

static inline void heartbeat(struct world *world)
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

static inline void note_cached(struct world *world, int64_t worker_id,
                               const struct load_piece *piece)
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

static inline enum alx_code list(void *context, const char *path, bool force_sync,
                                 struct alx_error *err)
{
    struct world *world = context;

    world->changed = force_sync ? NULL : world->changed;
    return world->unlisted != NULL && strcmp(path_name(path), world->unlisted) == 0
               ? alx_fail(err, world->unlisted_code, "%s cannot be listed", path)
               : ALX_OK;
}

static inline void reply_to_batch(struct world *world, struct load_batch *batch)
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

static inline void ask(void *context, struct load_batch *batch)
{
    struct world *world = context;

    world->batches++;
    if (world->withhold_replies) {
        world->held[world->held_count++] = batch;
    } else {
        reply_to_batch(world, batch);
    }
}

static inline void cancel(void *context, struct load_batch *batch)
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

static inline int set_up(void **state)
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

static inline void end_load(struct world *world)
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

static inline int tear_down(void **state)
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

static inline uint64_t add_file(struct world *world, uint64_t parent_id, const char *name,
                                uint64_t bytes)
{
    uint64_t id = make_file(world->master.ns, parent_id, name);

    assert_int_equal(try_complete(world->master.ns, id, (int64_t)bytes, PERSISTED), ALX_OK);
    return id;
}

/* Create @directories directories under /t, with @files files in each. */
static inline void add_tree(struct world *world, unsigned directories, unsigned files)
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
static inline Alluxd__Jobs__Job *repack_job(const Alluxd__Jobs__Job *job)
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

static inline void begin_load(struct world *world, Alluxd__Jobs__Job *message)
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

static inline void plan_load_for(struct world *world, const char *user, const char *path,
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

static inline void plan_load(struct world *world, const char *path,
                             const Alluxd__Jobs__Load *options)
{
    plan_load_for(world, "", path, options);
}

static inline bool step(struct world *world)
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

static inline const Alluxd__Jobs__Progress *run_to_the_end(struct world *world)
{
    for (unsigned i = 0; step(world); i++) {
        assert_in_range(i, 0, STEPS_MAX);
    }
    return world->job.message->progress;
}

#define assert_state(progress, name)                                                               \
    assert_int_equal((progress)->state, ALLUXD__JOBS__STATE__##name)

/* --- Loads --- */

/* Return how many of the requested files are cached on @host. */
static inline unsigned count_at(struct world *world, const char *host)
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

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

#endif
