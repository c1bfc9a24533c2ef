/* Usage: workers_bench [-C DIR] [-Dk=v] WORKERS BLOCKS SECONDS [PID]
 *
 * Simulate many workers against one master. Each worker is a thread with its own connection. The
 * blocks belong to 10,000 files in the root of the namespace, and each worker has some blocks of
 * every file.
 *
 * All workers start at once. Each obtains its id and a registration lease, with the same backoff as
 * a real worker, and registers through a stream. It then sends a heartbeat and fetches the pinned
 * files every alluxio.worker.block.heartbeat.interval, until SECONDS after the last worker has
 * registered. Each heartbeat reports CHANGES added blocks and as many removed blocks.
 *
 * If the master's PID is given, its CPU time and memory are also printed. */
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "alluxd/alluxd.h"
#include "alluxio/block_master.pb-c.h"
#include "alluxio/file_system_master.pb-c.h"
#include "client/status/client_conf.h"
#include "common/base/arena.h"
#include "common/base/clock.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "common/conf/conf.h"
#include "common/rpc/client/call.h"

#define WORKERS "/alluxio.grpc.block.BlockMasterWorkerService/"
#define CALL_MS 60000u
#define STACK_BYTES (256u << 10)
#define ARENA_BYTES (16u << 20)
#define FILES 10000u
#define CHANGES 5u
#define CONFIGS_MAX 2048u

static struct conf *conf;
static struct rpc_client *client;
static uint64_t first_container, file_blocks;
static uint64_t worker_count, block_count;
static Alluxio__Grpc__ConfigProperty configs[CONFIGS_MAX], *config_list[CONFIGS_MAX];
static size_t config_count;
static uint64_t began_ns;
static _Atomic unsigned registered, beats, commands;
static _Atomic uint64_t beat_ns, beat_max_ns;
static _Atomic bool stopping;

static void die(const char *what, const struct alx_error *err)
{
    (void)fprintf(stderr, "workers_bench: %s: %s\n", what, err->message);
    exit(1);
}

static void pause_ms(int64_t ms)
{
    struct timespec time = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};

    (void)nanosleep(&time, NULL);
}

static double seconds_since(uint64_t since_ns)
{
    return (double)(clock_mono_ns(clock_real()) - since_ns) / 1e9;
}

/* --- Files and blocks --- */

struct file {
    uint64_t container, blocks;
};

static bool record_file(void *context, const struct alx_status *status)
{
    struct file *file = context;

    *file = (struct file){.container = id_container((uint64_t)status->file_id),
                          .blocks = status->length_bytes / status->block_size_bytes};
    return true;
}

/* Find the ids of the files 0000, 0001, ... A full listing would include every block, so check only
 * a sample. This works because the master assigns ids to a directory's entries in name order. */
static void find_files(void)
{
    struct alx_list_options load = {.load_metadata_only = true,
                                    .sync_interval_ms = ALX_SYNC_ALWAYS};
    struct alx_error err;
    struct alx_fs *fs;

    if (alx_fs_open(alx_conf_wrap(conf), &fs, &err) != ALX_OK ||
        alx_fs_list(fs, "/", &load, record_file, &(struct file){0}, &err) != ALX_OK) {
        die("loading the files", &err);
    }
    for (unsigned i = 0; i < FILES; i += FILES / 4 - 1) {
        struct alx_status *status;
        struct file file;
        char path[16];

        (void)snprintf(path, sizeof(path), "/%04u", i);
        if (alx_fs_get_status(fs, path, ALX_SYNC_DEFAULT, &status, &err) != ALX_OK) {
            die(path, &err);
        }
        (void)record_file(&file, status);
        alx_status_free(status);
        first_container = i == 0 ? file.container : first_container;
        file_blocks = file.blocks;
        if (file.container != first_container + i ||
            FILES * file_blocks < worker_count * block_count) {
            (void)alx_fail(&err, ALX_INVALID_ARGUMENT,
                           "too few blocks, or file ids out of order: use workers.sh");
            die(path, &err);
        }
    }
    alx_fs_close(fs);
}

/* Return the id of a worker's n-th block. */
static int64_t block_of(uint64_t worker, uint64_t n)
{
    uint64_t index = n * worker_count + worker;

    return (int64_t)id_block(first_container + index / file_blocks,
                             (uint32_t)(index % file_blocks));
}

static void add_config(void *context, const char *key, const char *value, const char *source)
{
    (void)context;
    if (value != NULL && config_count < CONFIGS_MAX) {
        alluxio__grpc__config_property__init(&configs[config_count]);
        configs[config_count].name = strdup(key);
        configs[config_count].value = strdup(value);
        configs[config_count].source = strdup(source);
        config_list[config_count] = &configs[config_count];
        config_count++;
    }
}

/* --- One worker --- */

struct one {
    uint64_t number;
    int64_t id;
    struct rpc_channel *channel;
    pthread_t thread;
};

static const ProtobufCMessage *call(struct one *one, const char *path,
                                    const ProtobufCMessage *request,
                                    const ProtobufCMessageDescriptor *type, struct arena *arena)
{
    ProtobufCMessage *reply = NULL;
    struct alx_error err;

    if (rpc_channel_unary(one->channel, path, request, CALL_MS, type, arena, &reply, &err) !=
        ALX_OK) {
        die(path, &err);
    }
    return reply;
}

static void get_id(struct one *one, struct arena *arena)
{
    Alluxio__Grpc__Block__GetWorkerIdPRequest request =
        ALLUXIO__GRPC__BLOCK__GET_WORKER_ID_PREQUEST__INIT;
    Alluxio__Grpc__WorkerNetAddress address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    char host[32];

    (void)snprintf(host, sizeof(host), "worker-%04" PRIu64, one->number);
    address.host = host;
    address.has_rpcport = address.has_dataport = address.has_webport = true;
    address.rpcport = address.dataport = 29999;
    address.webport = 30000;
    request.workernetaddress = &address;
    one->id = ((const Alluxio__Grpc__Block__GetWorkerIdPResponse *)call(
                   one, WORKERS "GetWorkerId", &request.base,
                   &alluxio__grpc__block__get_worker_id_presponse__descriptor, arena))
                  ->workerid;
}

static void acquire_register_lease(struct one *one, struct arena *arena)
{
    Alluxio__Grpc__Block__GetRegisterLeasePRequest request =
        ALLUXIO__GRPC__BLOCK__GET_REGISTER_LEASE_PREQUEST__INIT;
    struct backoff backoff;

    backoff_init(&backoff, conf_ms(conf, CONF_ALLUXIO_WORKER_REGISTER_LEASE_RETRY_SLEEP_MIN),
                 conf_ms(conf, CONF_ALLUXIO_WORKER_REGISTER_LEASE_RETRY_SLEEP_MAX));
    request.has_workerid = request.has_blockcount = true;
    request.workerid = one->id;
    request.blockcount = (int64_t)block_count;
    while (!((const Alluxio__Grpc__Block__GetRegisterLeasePResponse *)call(
                 one, WORKERS "RequestRegisterLease", &request.base,
                 &alluxio__grpc__block__get_register_lease_presponse__descriptor, arena))
                ->allowed) {
        pause_ms(backoff_next_ms(&backoff));
    }
}

static void send_blocks(struct one *one)
{
    Alluxio__Grpc__Block__RegisterWorkerPRequest request =
        ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PREQUEST__INIT;
    Alluxio__Grpc__Block__RegisterWorkerPOptions options =
        ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_POPTIONS__INIT;
    Alluxio__Grpc__Block__LocationBlockIdListEntry
        blocks = ALLUXIO__GRPC__BLOCK__LOCATION_BLOCK_ID_LIST_ENTRY__INIT,
        *block_lists[] = {&blocks};
    Alluxio__Grpc__BlockStoreLocationProto place = ALLUXIO__GRPC__BLOCK_STORE_LOCATION_PROTO__INIT;
    Alluxio__Grpc__Block__BlockIdList ids = ALLUXIO__GRPC__BLOCK__BLOCK_ID_LIST__INIT;
    Alluxio__Grpc__Block__RegisterWorkerPRequest__TotalBytesOnTiersEntry
        total = ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PREQUEST__TOTAL_BYTES_ON_TIERS_ENTRY__INIT,
        *totals[] = {&total};
    Alluxio__Grpc__Block__RegisterWorkerPRequest__UsedBytesOnTiersEntry
        used = ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PREQUEST__USED_BYTES_ON_TIERS_ENTRY__INIT,
        *useds[] = {&used};
    char tier[] = "MEM", *tiers[] = {tier};
    struct rpc_stream *stream;
    struct rpc_bytes answer;
    struct alx_error err;

    ids.blockid = malloc(block_count * sizeof(int64_t));
    for (; ids.n_blockid < block_count; ids.n_blockid++) {
        ids.blockid[ids.n_blockid] = block_of(one->number, ids.n_blockid);
    }
    place.tieralias = place.mediumtype = total.key = used.key = tier;
    total.has_value = used.has_value = true;
    total.value = INT64_C(1) << 40;
    used.value = INT64_C(1) << 39;
    blocks.key = &place;
    blocks.value = &ids;
    options.configs = config_list;
    options.n_configs = config_count;
    request.has_workerid = true;
    request.workerid = one->id;
    request.storagetiers = tiers;
    request.totalbytesontiers = totals;
    request.usedbytesontiers = useds;
    request.currentblocks = block_lists;
    request.n_storagetiers = request.n_totalbytesontiers = request.n_usedbytesontiers =
        request.n_currentblocks = 1;
    request.options = &options;
    if (rpc_stream_open(one->channel, WORKERS "RegisterWorkerStream", RPC_NO_DEADLINE, &stream,
                        &err) != ALX_OK ||
        rpc_stream_send(stream, &request.base, CALL_MS, &err) != ALX_OK ||
        rpc_stream_recv(stream, CALL_MS, &answer, &err) != ALX_OK) {
        die("RegisterWorkerStream", &err);
    }
    free(ids.blockid);
    rpc_stream_half_close(stream);
    if (rpc_stream_recv(stream, CALL_MS, &answer, &err) != ALX_OK) {
        die("RegisterWorkerStream", &err);
    }
    rpc_stream_close(stream);
}

static void send_heartbeat(struct one *one, uint64_t round_number, struct arena *arena)
{
    Alluxio__Grpc__Block__BlockHeartbeatPRequest request =
        ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_PREQUEST__INIT;
    Alluxio__Grpc__Block__BlockHeartbeatPOptions options =
        ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_POPTIONS__INIT;
    Alluxio__Grpc__Block__BlockHeartbeatPRequest__UsedBytesOnTiersEntry
        used = ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_PREQUEST__USED_BYTES_ON_TIERS_ENTRY__INIT,
        *useds[] = {&used};
    Alluxio__Grpc__Block__BlockHeartbeatPOptions__CapacityBytesOnTiersEntry
        capacity =
            ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_POPTIONS__CAPACITY_BYTES_ON_TIERS_ENTRY__INIT,
        *capacities[] = {&capacity};
    Alluxio__Grpc__Block__LocationBlockIdListEntry
        blocks = ALLUXIO__GRPC__BLOCK__LOCATION_BLOCK_ID_LIST_ENTRY__INIT,
        *block_lists[] = {&blocks};
    Alluxio__Grpc__BlockStoreLocationProto place = ALLUXIO__GRPC__BLOCK_STORE_LOCATION_PROTO__INIT;
    Alluxio__Grpc__Block__BlockIdList ids = ALLUXIO__GRPC__BLOCK__BLOCK_ID_LIST__INIT;
    Alluxio__Grpc__File__GetPinnedFileIdsPRequest pins =
        ALLUXIO__GRPC__FILE__GET_PINNED_FILE_IDS_PREQUEST__INIT;
    int64_t added[CHANGES], removed[CHANGES];
    char tier[] = "MEM";
    const Alluxio__Grpc__Block__BlockHeartbeatPResponse *reply;

    for (uint64_t i = 0; i < CHANGES; i++) { /* re-add the blocks removed last time */
        removed[i] = block_of(one->number, (round_number * CHANGES + i) % block_count);
        added[i] =
            block_of(one->number, ((round_number + block_count - 1) * CHANGES + i) % block_count);
    }
    place.tieralias = place.mediumtype = used.key = capacity.key = tier;
    used.has_value = capacity.has_value = true;
    used.value = INT64_C(1) << 39;
    capacity.value = INT64_C(1) << 40;
    ids.blockid = added;
    ids.n_blockid = CHANGES;
    blocks.key = &place;
    blocks.value = &ids;
    options.capacitybytesontiers = capacities;
    options.n_capacitybytesontiers = 1;
    request.has_workerid = true;
    request.workerid = one->id;
    request.usedbytesontiers = useds;
    request.n_usedbytesontiers = 1;
    request.removedblockids = removed;
    request.n_removedblockids = CHANGES;
    request.addedblocks = block_lists;
    request.n_addedblocks = 1;
    request.options = &options;
    reply = (const void *)call(one, WORKERS "BlockHeartbeat", &request.base,
                               &alluxio__grpc__block__block_heartbeat_presponse__descriptor, arena);
    commands += reply->command->commandtype != ALLUXIO__GRPC__COMMAND_TYPE__Nothing;
    (void)call(one, "/alluxio.grpc.file.FileSystemMasterWorkerService/GetPinnedFileIds", &pins.base,
               &alluxio__grpc__file__get_pinned_file_ids_presponse__descriptor, arena);
}

static void *run_worker(void *context)
{
    int64_t interval_ms = conf_ms(conf, CONF_ALLUXIO_WORKER_BLOCK_HEARTBEAT_INTERVAL);
    struct arena *arena = arena_new(ARENA_BYTES);
    struct one *one = context;

    get_id(one, arena);
    acquire_register_lease(one, arena);
    send_blocks(one);
    registered++;
    for (uint64_t round_number = 1; !stopping; round_number++) {
        uint64_t since_ns = clock_mono_ns(clock_real()), took_ns, most_ns;

        arena_free(arena);
        arena = arena_new(ARENA_BYTES);
        send_heartbeat(one, round_number, arena);
        took_ns = clock_mono_ns(clock_real()) - since_ns;
        beats++;
        beat_ns += took_ns;
        for (most_ns = beat_max_ns;
             took_ns > most_ns && !atomic_compare_exchange_weak(&beat_max_ns, &most_ns, took_ns);) {
        }
        pause_ms(interval_ms);
    }
    arena_free(arena);
    rpc_channel_close(one->channel);
    return NULL;
}

/* --- All workers --- */

static void start_worker(struct one *one)
{
    struct rpc_channel_options options = {
        .address = {.host = conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME),
                    .port = (uint16_t)conf_int(conf, CONF_ALLUXIO_MASTER_RPC_PORT)},
        .group = RPC_GROUP_STREAMING, /* use a dedicated connection */
    };
    pthread_attr_t attributes;
    struct alx_error err;

    if (rpc_channel_new(client, &options, &one->channel, &err) != ALX_OK) {
        die("connecting", &err);
    }
    (void)pthread_attr_init(&attributes);
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
    if (pthread_create(&one->thread, &attributes, run_worker, one) != 0) {
        (void)alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "cannot create a thread");
        die("starting a worker", &err);
    }
    (void)pthread_attr_destroy(&attributes);
}

/* Return the CPU time of process @pid in seconds, or 0 if it is unknown. */
static double cpu_seconds(pid_t pid)
{
    struct timespec time = {0};
    clockid_t clock;

    return pid != 0 && clock_getcpuclockid(pid, &clock) == 0 && clock_gettime(clock, &time) == 0
               ? (double)time.tv_sec + (double)time.tv_nsec / 1e9
               : 0;
}

static unsigned long resident_mib(pid_t pid)
{
    unsigned long pages = 0;
    char path[64];
    FILE *file;

    (void)snprintf(path, sizeof(path), "/proc/%d/statm", (int)pid);
    file = fopen(path, "r");
    if (file != NULL) {
        if (fscanf(file, "%*u %lu", &pages) != 1) {
            pages = 0;
        }
        (void)fclose(file);
    }
    return pages * (unsigned long)sysconf(_SC_PAGESIZE) >> 20;
}

int main(int argc, char **argv)
{
    struct conf_args args = {0};
    struct alx_error err;
    struct one *all;
    double seconds, used_s, begin_s;
    unsigned last = 0, begun;
    pid_t pid;

    log_set_level(LOG_LEVEL_WARN);
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    if (conf_parse_args(&argc, argv, &args, &err) != ALX_OK || argc < 4 || argc > 5 ||
        (worker_count = strtoull(argv[1], NULL, 10)) == 0 ||
        (block_count = strtoull(argv[2], NULL, 10)) < 2 * CHANGES) {
        (void)fprintf(stderr,
                      "usage: workers_bench [-C DIR] [-Dk=v] WORKERS BLOCKS SECONDS [PID]\n");
        return 2;
    }
    seconds = strtod(argv[3], NULL);
    pid = argc == 5 ? (pid_t)strtol(argv[4], NULL, 10) : 0;
    all = calloc(worker_count, sizeof(*all));
    if (all == NULL || conf_load(&args, &conf, &err) != ALX_OK ||
        rpc_client_new(conf, 1, &client, &err) != ALX_OK) {
        die("starting", &err);
    }
    find_files();
    conf_for_each(conf, true, add_config, NULL);
    (void)printf("before: memory_mib=%lu\n", resident_mib(pid));
    began_ns = clock_mono_ns(clock_real());
    begin_s = cpu_seconds(pid);
    for (uint64_t i = 0; i < worker_count; i++) {
        all[i].number = i;
        start_worker(&all[i]);
    }
    while (registered < worker_count) {
        pause_ms(10);
        if (registered / (worker_count / 10 + 1) != last) {
            last = (unsigned)(registered / (worker_count / 10 + 1));
            (void)printf("registered=%u seconds=%.1f\n", registered, seconds_since(began_ns));
        }
    }
    (void)printf("registered=%u seconds=%.1f master_processor_s=%.1f memory_mib=%lu\n", registered,
                 seconds_since(began_ns), cpu_seconds(pid) - begin_s, resident_mib(pid));
    pause_ms(2000); /* let the heartbeats spread out */
    begun = beats;
    beat_ns = beat_max_ns = 0;
    begin_s = cpu_seconds(pid);
    began_ns = clock_mono_ns(clock_real());
    pause_ms((int64_t)(seconds * 1000));
    used_s = cpu_seconds(pid) - begin_s;
    seconds = seconds_since(began_ns);
    begun = beats - begun;
    (void)printf("heartbeats_per_s=%.0f mean_ms=%.2f max_ms=%.1f commands=%u "
                 "master_processor_percent=%.1f memory_mib=%lu\n",
                 begun / seconds, (double)beat_ns / 1e6 / (begun + 1), (double)beat_max_ns / 1e6,
                 commands, 100 * used_s / seconds, resident_mib(pid));
    stopping = true;
    for (uint64_t i = 0; i < worker_count; i++) {
        (void)pthread_join(all[i].thread, NULL);
    }
    rpc_client_free(client);
    return commands == 0 ? 0 : 1;
}
