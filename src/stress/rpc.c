/* `alluxio stress rpc`: the leader's latency for worker RPCs. The workers are simulated. They have
 * IDs, and blocks that belong to no file, but no capacity, so no client writes to them. */
#include <stdlib.h>
#include <string.h>

#include "alluxio/block_master.pb-c.h"
#include "alluxio/file_system_master.pb-c.h"
#include "client/private_api.h"
#include "common/base/ids.h"
#include "common/base/list.h"
#include "common/base/messages.h"
#include "common/base/path.h"
#include "common/rpc/client/master_link.h"
#include "stress/stress.h"
#include "stress/target.h"

#define RPC_PARAMS(P)                                                                              \
    P(COUNT, "concurrency", "=<n>", "mConcurrency", "2", "number of simulated workers (2)")        \
    P(MS, "duration", "=<duration>", "mDuration", "5s", "how long the workers repeat the call (5s)")
#define WORKER_PARAMS(P)                                                                           \
    RPC_PARAMS(P)                                                                                  \
    P(TIERS, "tiers", "=<n>,...;<n>,...", "mTiers", "1000",                                        \
      "blocks in each storage directory of a worker; ';' separates up to three tiers (1000)")
#define PINNED_PARAMS(P)                                                                           \
    RPC_PARAMS(P)                                                                                  \
    P(COUNT, "num-files", "=<n>", "mNumFiles", "100", "number of pinned files (100)")              \
    P(TEXT, "base-dir", "=<path>", "mBasePath", "/get-pin-list-bench-base",                        \
      "directory for the files, which are deleted afterwards")

static const struct param worker_params[] = {WORKER_PARAMS(PARAM_ROW)};
static const struct param pinned_params[] = {PINNED_PARAMS(PARAM_ROW)};
#define SIMULATED                                                                                  \
    " Do not use on a production cluster: the masters treat the simulated workers as real during " \
    "the run."
const char stress_register_usage[] =
    "registerWorker" WORKER_PARAMS(PARAM_USAGE) STRESS_PARAMS(PARAM_USAGE);
const char stress_register_help[] =
    "Measures how long workers take to register, once each." SIMULATED WORKER_PARAMS(PARAM_HELP)
        STRESS_PARAMS(PARAM_HELP);
const char stress_stream_usage[] =
    "streamRegisterWorker" WORKER_PARAMS(PARAM_USAGE) STRESS_PARAMS(PARAM_USAGE);
const char stress_stream_help[] =
    "Measures streaming registration, which real workers use." SIMULATED WORKER_PARAMS(PARAM_HELP)
        STRESS_PARAMS(PARAM_HELP);
const char stress_heartbeat_usage[] =
    "workerHeartbeat" WORKER_PARAMS(PARAM_USAGE) STRESS_PARAMS(PARAM_USAGE);
const char stress_heartbeat_help[] =
    "Measures worker heartbeats. Each one reports all blocks as new." SIMULATED WORKER_PARAMS(
        PARAM_HELP) STRESS_PARAMS(PARAM_HELP);
const char stress_pinned_usage[] =
    "getPinnedFileIds" PINNED_PARAMS(PARAM_USAGE) STRESS_PARAMS(PARAM_USAGE);
const char stress_pinned_help[] =
    "Measures the latency of listing pinned files, which each worker does "
    "periodically." PINNED_PARAMS(PARAM_HELP) STRESS_PARAMS(PARAM_HELP);

#define BLOCK_SERVICE "/alluxio.grpc.block.BlockMasterWorkerService/"
#define ARENA_BYTES (256u << 20)
#define CALL_MS 60000
#define LEASE_RETRY_MS 50u
#define STREAM_BLOCKS 10000u /* per message */
/* Far above the containers of real files, which count from 1. */
#define CONTAINER_FIRST ((int64_t)1 << 38)

struct simulated {
    struct arena *requests, *replies;
    int64_t id;
    bool registered;
};

struct rpc_run {
    struct load load;
    const struct stress_bench *bench;
    struct rpc_client *client;
    struct master_link *master;
    struct simulated *workers; /* one per thread */
    int64_t blocks[PARAM_TIERS_MAX], block_total;
    int64_t pinned;
    int64_t connect_ms; /* deadline for finding a master */
};

/* --- Calls --- */

static enum alx_code call(struct rpc_run *run, struct simulated *worker, int64_t timeout_ms,
                          const char *path, const ProtobufCMessage *request,
                          const ProtobufCMessageDescriptor *reply_type, ProtobufCMessage **out,
                          struct alx_error *err)
{
    struct deadline deadline;

    arena_reset(worker->replies);
    deadline_start(&deadline, timeout_ms, NULL);
    return master_call(run->master, &deadline, path, request, reply_type, worker->replies, out,
                       err);
}

/* Fill a map from tier to bytes. @type is any such map's entry type; all have the same layout.
 * Return false if out of memory. */
static bool fill_tiers(struct arena *arena, const ProtobufCMessageDescriptor *type,
                       size_t *out_count, void *out_entries)
{
    Alluxio__Grpc__Block__RegisterWorkerPRequest__TotalBytesOnTiersEntry **entries =
        arena_zalloc(arena, PARAM_TIERS_MAX * sizeof(*entries));

    for (size_t i = 0; entries != NULL && i < PARAM_TIERS_MAX; i++) {
        entries[i] = message_new(arena, type);
        if (entries[i] == NULL) {
            return false;
        }
        entries[i]->key = (char *)(uintptr_t)param_tier_names[i]; /* not modified */
        entries[i]->has_value = 1;
    }
    *out_count = PARAM_TIERS_MAX;
    memcpy(out_entries, &entries, sizeof(entries));
    return entries != NULL;
}

/* Build up to @max blocks, starting at number @from. All workers have the same blocks. Return NULL
 * if out of memory. */
static Alluxio__Grpc__Block__LocationBlockIdListEntry *
new_blocks(const struct rpc_run *run, struct arena *arena, size_t tier, int64_t from, int64_t max)
{
    Alluxio__Grpc__Block__LocationBlockIdListEntry *entry =
        message_new(arena, &alluxio__grpc__block__location_block_id_list_entry__descriptor);
    int64_t count = run->blocks[tier] - from < max ? run->blocks[tier] - from : max;

    if (entry == NULL) {
        return NULL;
    }
    entry->key = message_new(arena, &alluxio__grpc__block_store_location_proto__descriptor);
    entry->value = message_new(arena, &alluxio__grpc__block__block_id_list__descriptor);
    if (entry->key == NULL || entry->value == NULL) {
        return NULL;
    }
    entry->key->tieralias = entry->key->mediumtype = (char *)(uintptr_t)param_tier_names[tier];
    entry->value->blockid = arena_alloc(arena, (size_t)count * sizeof(int64_t) + 1);
    entry->value->n_blockid = entry->value->blockid != NULL ? (size_t)count : 0;
    for (int64_t i = 0; entry->value->blockid != NULL && i < count; i++) {
        entry->value->blockid[i] = (CONTAINER_FIRST + (int64_t)tier * UINT32_MAX + from + i) << 24;
    }
    return entry->value->blockid != NULL ? entry : NULL;
}

/* Build the blocks of all tiers. */
static bool fill_blocks(const struct rpc_run *run, struct arena *arena, size_t *out_count,
                        Alluxio__Grpc__Block__LocationBlockIdListEntry ***out_entries)
{
    *out_entries = arena_zalloc(arena, PARAM_TIERS_MAX * sizeof(**out_entries));
    for (size_t tier = 0; *out_entries != NULL && tier < PARAM_TIERS_MAX; tier++) {
        (*out_entries)[tier] = new_blocks(run, arena, tier, 0, INT64_MAX);
        if ((*out_entries)[tier] == NULL) {
            return false;
        }
    }
    *out_count = PARAM_TIERS_MAX;
    return *out_entries != NULL;
}

/* Get a worker ID from the master, for a made-up host. */
static enum alx_code get_id(struct rpc_run *run, struct simulated *worker, const char *host,
                            int port, struct alx_error *err)
{
    Alluxio__Grpc__WorkerNetAddress address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    Alluxio__Grpc__Block__GetWorkerIdPRequest request =
        ALLUXIO__GRPC__BLOCK__GET_WORKER_ID_PREQUEST__INIT;
    ProtobufCMessage *message;

    address.host = (char *)(uintptr_t)host; /* not modified */
    address.has_rpcport = address.has_dataport = address.has_webport = 1;
    address.rpcport = address.dataport = address.webport = port;
    request.workernetaddress = &address;
    if (call(run, worker, run->connect_ms, BLOCK_SERVICE "GetWorkerId", &request.base,
             &alluxio__grpc__block__get_worker_id_presponse__descriptor, &message, err) != ALX_OK) {
        return err->code;
    }
    worker->id = ((Alluxio__Grpc__Block__GetWorkerIdPResponse *)message)->workerid;
    return ALX_OK;
}

/* Wait for a registration lease. The master admits only a few registrations at a time. */
static enum alx_code wait_for_lease(struct rpc_run *run, struct simulated *worker,
                                    struct alx_error *err)
{
    Alluxio__Grpc__Block__GetRegisterLeasePRequest request =
        ALLUXIO__GRPC__BLOCK__GET_REGISTER_LEASE_PREQUEST__INIT;
    struct deadline deadline;
    ProtobufCMessage *message;

    request.has_workerid = request.has_blockcount = 1;
    request.workerid = worker->id;
    request.blockcount = run->block_total;
    deadline_start(&deadline, CALL_MS, NULL);
    for (;;) {
        if (call(run, worker, CALL_MS, BLOCK_SERVICE "RequestRegisterLease", &request.base,
                 &alluxio__grpc__block__get_register_lease_presponse__descriptor, &message,
                 err) != ALX_OK) {
            return err->code;
        }
        if (((Alluxio__Grpc__Block__GetRegisterLeasePResponse *)message)->allowed) {
            return ALX_OK;
        }
        if (deadline_sleep(&deadline, LEASE_RETRY_MS, err) != ALX_OK) {
            return err->code;
        }
    }
}

static bool begin_registration(struct simulated *worker,
                               Alluxio__Grpc__Block__RegisterWorkerPRequest *request)
{
    char **names = arena_alloc(worker->requests, PARAM_TIERS_MAX * sizeof(*names));

    if (names == NULL) {
        return false;
    }
    for (size_t i = 0; i < PARAM_TIERS_MAX; i++) {
        names[i] = (char *)(uintptr_t)param_tier_names[i]; /* not modified */
    }
    alluxio__grpc__block__register_worker_prequest__init(request);
    request->has_workerid = 1;
    request->workerid = worker->id;
    request->storagetiers = names;
    request->n_storagetiers = PARAM_TIERS_MAX;
    return fill_tiers(
               worker->requests,
               &alluxio__grpc__block__register_worker_prequest__total_bytes_on_tiers_entry__descriptor,
               &request->n_totalbytesontiers, &request->totalbytesontiers) &&
           fill_tiers(
               worker->requests,
               &alluxio__grpc__block__register_worker_prequest__used_bytes_on_tiers_entry__descriptor,
               &request->n_usedbytesontiers, &request->usedbytesontiers);
}

static enum alx_code register_at_once(struct rpc_run *run, struct simulated *worker,
                                      struct alx_error *err)
{
    Alluxio__Grpc__Block__RegisterWorkerPRequest request;
    ProtobufCMessage *message;

    arena_reset(worker->requests);
    if (!begin_registration(worker, &request) ||
        !fill_blocks(run, worker->requests, &request.n_currentblocks, &request.currentblocks)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "--tiers names too many blocks");
    }
    return call(run, worker, CALL_MS, BLOCK_SERVICE "RegisterWorker", &request.base,
                &alluxio__grpc__block__register_worker_presponse__descriptor, &message, err);
}

/* Send one message of blocks and wait for its acknowledgement. */
static enum alx_code send_blocks(struct rpc_stream *stream,
                                 const Alluxio__Grpc__Block__RegisterWorkerPRequest *request,
                                 struct alx_error *err)
{
    struct rpc_bytes answer;

    return rpc_stream_send(stream, &request->base, CALL_MS, err) == ALX_OK
               ? rpc_stream_recv(stream, CALL_MS, &answer, err)
               : err->code;
}

static enum alx_code register_by_stream(struct rpc_run *run, struct simulated *worker,
                                        struct alx_error *err)
{
    Alluxio__Grpc__Block__RegisterWorkerPRequest request;
    struct rpc_stream *stream;
    struct deadline deadline;
    struct rpc_bytes end = {0};
    enum alx_code code;

    arena_reset(worker->requests);
    if (!begin_registration(worker, &request)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    deadline_start(&deadline, CALL_MS, NULL);
    code =
        master_stream(run->master, &deadline, BLOCK_SERVICE "RegisterWorkerStream", &stream, err);
    if (code != ALX_OK) {
        return code;
    }
    code = send_blocks(stream, &request, err);
    for (size_t tier = 0; tier < PARAM_TIERS_MAX; tier++) {
        for (int64_t from = 0; code == ALX_OK && from < run->blocks[tier]; from += STREAM_BLOCKS) {
            Alluxio__Grpc__Block__LocationBlockIdListEntry *blocks;

            arena_reset(worker->requests);
            blocks = new_blocks(run, worker->requests, tier, from, STREAM_BLOCKS);
            if (blocks == NULL) {
                code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
                break;
            }
            alluxio__grpc__block__register_worker_prequest__init(&request);
            request.has_workerid = 1;
            request.workerid = worker->id;
            request.currentblocks = &blocks;
            request.n_currentblocks = 1;
            code = send_blocks(stream, &request, err);
        }
    }
    if (code == ALX_OK) {
        rpc_stream_half_close(stream);
        code = rpc_stream_recv(stream, CALL_MS, &end, err);
    }
    rpc_stream_close(stream);
    return code;
}

static enum alx_code heartbeat(struct rpc_run *run, struct simulated *worker, struct alx_error *err)
{
    Alluxio__Grpc__Block__BlockHeartbeatPRequest request =
        ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_PREQUEST__INIT;
    ProtobufCMessage *message;

    arena_reset(worker->requests);
    request.has_workerid = 1;
    request.workerid = worker->id;
    if (!fill_tiers(
            worker->requests,
            &alluxio__grpc__block__block_heartbeat_prequest__used_bytes_on_tiers_entry__descriptor,
            &request.n_usedbytesontiers, &request.usedbytesontiers) ||
        !fill_blocks(run, worker->requests, &request.n_addedblocks, &request.addedblocks)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "--tiers names too many blocks");
    }
    return call(run, worker, CALL_MS, BLOCK_SERVICE "BlockHeartbeat", &request.base,
                &alluxio__grpc__block__block_heartbeat_presponse__descriptor, &message, err);
}

/* --- Steps --- */

static enum alx_code register_once(struct rpc_run *run, struct simulated *worker,
                                   struct alx_error *err)
{
    if (worker->registered) {
        return alx_fail(err, ALX_OUT_OF_RANGE, "registered");
    }
    worker->registered = true;
    if (wait_for_lease(run, worker, err) != ALX_OK) {
        return err->code;
    }
    return run->bench == &stress_stream ? register_by_stream(run, worker, err)
                                        : register_at_once(run, worker, err);
}

static enum alx_code get_pinned(struct rpc_run *run, struct simulated *worker,
                                struct alx_error *err)
{
    Alluxio__Grpc__File__GetPinnedFileIdsPRequest request =
        ALLUXIO__GRPC__FILE__GET_PINNED_FILE_IDS_PREQUEST__INIT;
    Alluxio__Grpc__File__GetPinnedFileIdsPResponse *reply;
    ProtobufCMessage *message;

    if (call(run, worker, CALL_MS,
             "/alluxio.grpc.file.FileSystemMasterWorkerService/GetPinnedFileIds", &request.base,
             &alluxio__grpc__file__get_pinned_file_ids_presponse__descriptor, &message,
             err) != ALX_OK) {
        return err->code;
    }
    reply = (Alluxio__Grpc__File__GetPinnedFileIdsPResponse *)message;
    return reply->n_pinnedfileids >= (size_t)run->pinned /* other clients may pin files too */
               ? ALX_OK
               : alx_fail(err, ALX_FAILED_PRECONDITION, "%zu files are pinned, not %lld",
                          reply->n_pinnedfileids, (long long)run->pinned);
}

static enum alx_code step(struct load *load, unsigned thread, uint64_t number, uint64_t *out_bytes,
                          struct alx_error *err)
{
    struct rpc_run *run = container_of(load, struct rpc_run, load);
    struct simulated *worker = &run->workers[thread];

    (void)number;
    (void)out_bytes;
    if (run->bench == &stress_pinned) {
        return get_pinned(run, worker, err);
    }
    return run->bench == &stress_heartbeat ? heartbeat(run, worker, err)
                                           : register_once(run, worker, err);
}

/* --- The run --- */

static enum alx_code open_workers(struct stress *stress, struct rpc_run *run, struct alx_error *err)
{
    enum alx_code code = rpc_client_new(stress->conf, 1, &run->client, err);

    run->connect_ms = conf_ms(stress->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION);
    if (code == ALX_OK) {
        code = master_link_open(stress->conf, run->client, NULL, &run->master, err);
    }
    run->workers = calloc(run->load.threads, sizeof(*run->workers));
    if (code == ALX_OK && run->workers == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    for (unsigned i = 0; code == ALX_OK && i < run->load.threads; i++) {
        run->workers[i].requests = arena_new(ARENA_BYTES);
        run->workers[i].replies = arena_new(ARENA_BYTES);
        if (run->workers[i].requests == NULL || run->workers[i].replies == NULL) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
    }
    return code;
}

/* Get IDs for the workers. For the heartbeat benchmark, also register them. */
static enum alx_code setup_workers(struct stress *stress, struct rpc_run *run,
                                   struct alx_error *err)
{
    char host[128];

    params_tiers(&stress->params, "tiers", run->blocks);
    run->block_total = run->blocks[0] + run->blocks[1] + run->blocks[2];
    (void)snprintf(host, sizeof(host), "stress-%.64s" ID_SIMULATED_DOMAIN,
                   params_text(&stress->base, "id"));
    for (unsigned i = 0; i < run->load.threads; i++) {
        if (get_id(run, &run->workers[i], host, (int)i + 1, err) != ALX_OK ||
            (run->bench == &stress_heartbeat &&
             (wait_for_lease(run, &run->workers[i], err) != ALX_OK ||
              register_at_once(run, &run->workers[i], err) != ALX_OK))) {
            return err->code;
        }
    }
    return ALX_OK;
}

/* Deregister the workers. If this fails, the master later reports them as lost. */
static void deregister_workers(struct rpc_run *run)
{
    Alluxio__Grpc__Block__BlockHeartbeatPRequest request =
        ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_PREQUEST__INIT;
    enum alx_code code = ALX_OK;
    ProtobufCMessage *message;
    struct alx_error ignored;

    request.has_workerid = request.has_gone = request.gone = 1;
    for (unsigned i = 0;
         code == ALX_OK && run->workers != NULL && i < run->load.threads && run->workers[i].id != 0;
         i++) {
        request.workerid = run->workers[i].id;
        code = call(run, &run->workers[i], run->connect_ms, BLOCK_SERVICE "BlockHeartbeat",
                    &request.base, &alluxio__grpc__block__block_heartbeat_presponse__descriptor,
                    &message, &ignored);
    }
}

static void close_workers(struct rpc_run *run)
{
    for (unsigned i = 0; run->workers != NULL && i < run->load.threads; i++) {
        arena_free(run->workers[i].requests);
        arena_free(run->workers[i].replies);
    }
    free(run->workers);
    master_link_close(run->master);
    rpc_client_free(run->client);
    json_decref(run->load.errors);
}

static enum alx_code run_calls(struct stress *stress, json_t *task, struct alx_error *err)
{
    struct rpc_run run = {.bench = stress->bench};
    enum alx_code code;

    stress_load_init(stress, &run.load);
    run.load.step = step;
    code = stress_set_threads(&run.load, params_number(&stress->params, "concurrency"), err);
    if (code == ALX_OK) {
        code = stress_check_duration(stress, err);
    }
    if (code == ALX_OK) {
        code = open_workers(stress, &run, err);
    }
    if (code == ALX_OK && run.bench == &stress_pinned) {
        run.pinned = params_number(&stress->params, "num-files");
    } else if (code == ALX_OK) {
        code = setup_workers(stress, &run, err);
    }
    if (code == ALX_OK) {
        code = load_run(&run.load, err);
    }
    if (code == ALX_OK) {
        json_object_set_new(task, "statistics", stress_latency_json(&run.load));
        json_object_set_new(task, "total_us",
                            json_integer((json_int_t)(run.load.latency.sum / 1000)));
        stress_put_times(task, &run.load);
    }
    deregister_workers(&run);
    close_workers(&run);
    return code;
}

static void pinned_path(const struct stress *stress, int64_t i, char out[PATH_BUFFER_BYTES])
{
    (void)snprintf(out, PATH_BUFFER_BYTES, "%.4000s/%lld", params_text(&stress->params, "base-dir"),
                   (long long)i);
}

static enum alx_code pin_files(struct stress *stress, struct alx_error *err)
{
    struct alx_attributes attributes = {.pinned = true};
    struct alx_create_options options = {
        .write_type = ALX_WRITE_MUST_CACHE, .recursive = true, .overwrite = true};
    struct alx_fs *fs = NULL;
    enum alx_code code = target_open_fs(stress, &fs, err);

    for (int64_t i = 0; code == ALX_OK && i < params_number(&stress->params, "num-files"); i++) {
        char path[PATH_BUFFER_BYTES];
        struct alx_file *file;

        pinned_path(stress, i, path);
        code = alx_file_create(fs, path, &options, &file, err);
        code = code == ALX_OK ? alx_file_close(file, err) : code;
        code = code == ALX_OK ? alx_fs_set_attributes(fs, path, &attributes, err) : code;
    }
    alx_fs_close(fs);
    return code;
}

/* Delete only the benchmark's files: --base-dir may contain others. */
static void unpin_files(struct stress *stress)
{
    const struct alx_delete_options options = {0};
    enum alx_code code = ALX_OK;
    struct alx_error err;
    struct alx_fs *fs;

    if (target_open_fs(stress, &fs, &err) != ALX_OK) {
        return;
    }
    for (int64_t i = 0; code == ALX_OK && i < params_number(&stress->params, "num-files"); i++) {
        char path[PATH_BUFFER_BYTES];

        pinned_path(stress, i, path);
        code = alx_fs_delete(fs, path, &options, &err);
    }
    if (code != ALX_OK ||
        alx_fs_delete(fs, params_text(&stress->params, "base-dir"), &options, &err) != ALX_OK) {
        (void)fprintf(stderr, "%s\n", err.message); /* the result is still valid */
    }
    alx_fs_close(fs);
}

/* --- The result --- */

#define POINTS_MAX 100

static double percentile_ms(const json_t *statistics, int percent)
{
    return json_number_value(
        json_array_get(json_object_get(statistics, "mTimePercentileMs"), (size_t)percent));
}

/* Build up to POINTS_MAX representative points. Alluxio has one per call, but here there are
 * thousands per second. */
static json_t *points_json(const json_t *statistics, int64_t count)
{
    json_t *points = json_array();

    count = count < POINTS_MAX ? count : POINTS_MAX;
    for (int64_t i = 0; i < count; i++) {
        json_array_append_new(
            points, json_pack("{s:f, s:s}", "duration",
                              percentile_ms(statistics, (int)((2 * i + 1) * 100 / (2 * count))),
                              "className", "alluxio.stress.rpc.RpcTaskResult$Point"));
    }
    return points;
}

static void summarise(const json_t *tasks, json_t *summary)
{
    static const struct {
        const char *member;
        int percent;
    } percentiles[] = {{"mPercentile5th", 5},
                       {"mPercentile25th", 25},
                       {"mMedian", 50},
                       {"mPercentile75th", 75},
                       {"mPercentile95th", 95}};
    json_t *errors = json_array(), *statistics, *task;
    double total_ms = (double)stress_sum(tasks, "total_us") / 1000;
    int64_t count = 0;
    size_t i;

    statistics = stress_add_latencies(tasks, &count);
    json_object_set_new(summary, "mCount", json_integer(count));
    json_object_set_new(summary, "mTotalDurationMs", json_real(total_ms));
    json_object_set_new(summary, "mAvgDurationMs",
                        json_real(count > 0 ? total_ms / (double)count : 0));
    for (i = 0; i < sizeof(percentiles) / sizeof(percentiles[0]); i++) {
        json_object_set_new(summary, percentiles[i].member,
                            json_real(percentile_ms(statistics, percentiles[i].percent)));
    }
    json_array_foreach(tasks, i, task)
    {
        json_array_extend(errors, json_object_get(task, "errors"));
    }
    json_object_set(summary, "baseParameters",
                    json_object_get(json_array_get(tasks, 0), "baseParameters"));
    json_object_set_new(summary, "points", points_json(statistics, count));
    json_object_set_new(summary, "errors", errors);
    json_decref(statistics);
}

#define RPC_BENCH(name)                                                                            \
    .class_name = "alluxio.stress.cli." name "Bench",                                              \
    .task_class = "alluxio.stress.rpc.RpcTaskResult",                                              \
    .summary_class = "alluxio.stress.rpc.RpcTaskSummary", .run = run_calls, .summarise = summarise
#define WORKER_BENCH                                                                               \
    .params_class = "alluxio.stress.rpc.BlockMasterBenchParameters", .params = worker_params,      \
    .param_count = sizeof(worker_params) / sizeof(worker_params[0])

const struct stress_bench stress_register = {RPC_BENCH("RegisterWorker"), WORKER_BENCH};
const struct stress_bench stress_stream = {RPC_BENCH("StreamRegisterWorker"), WORKER_BENCH};
const struct stress_bench stress_heartbeat = {RPC_BENCH("WorkerHeartbeat"), WORKER_BENCH};
const struct stress_bench stress_pinned = {
    RPC_BENCH("GetPinnedFileIds"), .params_class = "alluxio.stress.rpc.GetPinnedFileIdsParameters",
    .params = pinned_params,       .param_count = sizeof(pinned_params) / sizeof(pinned_params[0]),
    .prepare = pin_files,          .clean_up = unpin_files};
