/* `alluxio stress client`: read and write throughput of one host on large files. Each thread has
 * its own file, BASE/data-N. */
#include <stdlib.h>

#include "common/base/map.h"
#include "stress/io.h"

#define CLIENT_PARAMS(P)                                                                           \
    P(CHOICE, "operation", "=Write|ReadArray|ReadByteBuffer|ReadFully|PosRead|PosReadFully",       \
      "mOperation", NULL,                                                                          \
      "Write creates the files that the other operations read; those are all the same here")       \
    P(COUNTS, "threads", "=<n>,...", "mThreads", "1",                                              \
      "number of threads (1); a list runs once per number")                                        \
    P(COUNT, "clients", "=<n>", "mClients", "1", "number of clients that the threads share (1)")   \
    P(BYTES, "file-size", "=<size>", "mFileSize", "1g", "size of each file (1g)")                  \
    P(BYTES, "buffer-size", "=<size>", "mBufferSize", "64k", "size of each read or write (64k)")   \
    P(BYTES, "block-size", "=<size>", "mBlockSize", "64m", "block size (64m)")                     \
    P(MS, "warmup", "=<duration>", "mWarmup", "30s", "warm-up time for reads (30s)")               \
    P(MS, "duration", "=<duration>", "mDuration", "30s", "measured time for reads (30s)")          \
    P(SWITCH, "read-same-file", "", "mReadSameFile", NULL, "all threads read the first file")      \
    P(SWITCH, "read-random", "", "mReadRandom", NULL, "read at random offsets")                    \
    P(TEXT, "base", "=<path>", "mBasePath", "alluxio:///stress-client-io-base",                    \
      "working directory (/stress-client-io-base); Write empties it")                              \
    P(WORD, "write-type", "=MUST_CACHE|CACHE_THROUGH|THROUGH|ASYNC_THROUGH|TRY_CACHE|ALL",         \
      "mWriteType", NULL, "write type")                                                            \
    P(CHOICE, "read-type", "=NO_CACHE|CACHE|CACHE_PROMOTE", "mReadType", "CACHE", "read type")     \
    P(CHOICE, "client-type", "=AlluxioHDFS|AlluxioNative|AlluxioPOSIX", "mClientType",             \
      "AlluxioHDFS",                                                                               \
      "AlluxioPOSIX: --base is a path on a FUSE mount; the other types are identical here")        \
    P(COUNT, "write-num-workers", "=<n>", "mWriteNumWorkers", "1",                                 \
      "number of workers to spread written blocks over (1: default placement)")                    \
    P(TEXT, "base-alias", "=<text>", "mBaseAlias", "", "label for --base in reports")              \
    P(TEXT, "tag", "=<text>", "mTag", "", "label for this run in reports")                         \
    P(PAIRS, "conf", "=<key>=<value>", "mConf", NULL, "set a client property")

static const struct param client_params[] = {CLIENT_PARAMS(PARAM_ROW)};
const char stress_client_usage[] = "client" CLIENT_PARAMS(PARAM_USAGE) STRESS_PARAMS(PARAM_USAGE);
const char stress_client_help[] =
    "Measures how fast this host reads and writes large files." CLIENT_PARAMS(PARAM_HELP)
        STRESS_PARAMS(PARAM_HELP);

static bool writes(const struct stress *stress)
{
    return params_is(&stress->params, "operation", "Write");
}

static enum alx_code next_range(struct io *io, unsigned thread, uint64_t sequence,
                                struct io_range *out_range, struct alx_error *err)
{
    const struct params *params = &io->stress->params;
    uint64_t buffer = (uint64_t)params_number(params, "buffer-size");

    if (io->writes && sequence > 0) {
        return alx_fail(err, ALX_OUT_OF_RANGE, "written");
    }
    (void)snprintf(out_range->path, sizeof(out_range->path), "%.4000s/data-%u", io->base,
                   params_has(params, "read-same-file") && !io->writes ? 0 : thread);
    if (params_has(params, "read-random") && !io->writes) {
        out_range->from = hash_u64((sequence << 16) + thread) % (io->file_bytes - buffer + 1);
        out_range->to = out_range->from + buffer;
    }
    return ALX_OK;
}

static enum alx_code prepare(struct stress *stress, struct alx_error *err)
{
    const struct params *params = &stress->params;
    bool directory;
    enum alx_code code;
    struct io io;

    if (params_number(params, "file-size") < params_number(params, "buffer-size")) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "--file-size is less than --buffer-size");
    }
    if (!writes(stress) && stress_check_duration(stress, err) != ALX_OK) {
        return err->code;
    }
    code = io_open(stress, "base", &io, err);
    if (code == ALX_OK && writes(stress)) {
        code = target_remove_made(io.targets.all[0], io.base, "data", err);
        code = code == ALX_OK ? target_mkdir(io.targets.all[0], io.base, err) : code;
    } else if (code == ALX_OK) {
        code = target_stat(io.targets.all[0], io.base, &directory, err);
        if (code == ALX_NOT_FOUND) {
            code = alx_fail(err, ALX_FAILED_PRECONDITION,
                            "there is no directory %s: run --operation Write first", io.base);
        }
    }
    io_close(&io);
    return code;
}

/* Run with one thread count. */
static enum alx_code run_threads(struct stress *stress, int64_t threads, json_t *results,
                                 struct alx_error *err)
{
    json_t *result = json_object();
    char key[24];
    struct io io;
    enum alx_code code = io_open(stress, "base", &io, err);

    if (code == ALX_OK) {
        io.writes = writes(stress);
        io.next = next_range;
        if (io.writes) {
            io.load.counted_ms = 0;
        }
        if (json_object_size(results) > 0) {
            /* the common start time applied only to the first run */
            io.load.start_ms = LOAD_AT_ONCE;
        }
        code = io_run(&io, threads, err);
    }
    if (code == ALX_OK) {
        (void)snprintf(key, sizeof(key), "%lld", (long long)threads);
        json_object_set_new(result, "iobytes", json_integer((json_int_t)io.load.byte_total));
        stress_put_times(result, &io.load);
        json_object_set(results, key, result);
    }
    json_decref(result);
    io_close(&io);
    return code;
}

static int compare_counts(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

    return x < y ? -1 : x > y;
}

static enum alx_code spread_blocks(struct stress *stress, struct alx_error *err)
{
    const char *workers = params_text(&stress->params, "write-num-workers");

    if (params_number(&stress->params, "write-num-workers") <= 1) {
        return ALX_OK;
    }
    if (conf_set(stress->conf, CONF_ALLUXIO_USER_BLOCK_WRITE_LOCATION_POLICY_CLASS,
                 "alluxio.client.block.policy.RoundRobinPolicy", CONF_SOURCE_RUNTIME,
                 err) != ALX_OK) {
        return err->code;
    }
    return conf_set(stress->conf, CONF_ALLUXD_USER_ROUND_ROBIN_WORKERS, workers,
                    CONF_SOURCE_RUNTIME, err);
}

static enum alx_code run_client(struct stress *stress, json_t *task, struct alx_error *err)
{
    json_t *results = json_object();
    int64_t counts[64];
    size_t count = params_numbers(&stress->params, "threads", counts, 64);
    enum alx_code code = spread_blocks(stress, err);

    qsort(counts, count, sizeof(counts[0]), compare_counts);
    for (size_t i = 0; i < count && code == ALX_OK; i++) {
        code = run_threads(stress, counts[i], results, err);
    }
    json_object_set_new(task, "threadCountResults", results);
    json_object_set_new(task, "timeToFirstBytePerThread", json_object());
    json_object_set_new(task, "recordStartMs", json_integer(0));
    json_object_set_new(task, "endMs", json_integer(0));
    json_object_set_new(task, "errors", json_array());
    return code;
}

/* There is only one task, since this benchmark runs on one host. */
static void summarise(const json_t *tasks, json_t *summary)
{
    json_t *speeds = json_object(), *task = json_array_get(tasks, 0), *result;
    double best = 0;
    const char *threads;

    json_object_foreach(json_object_get(task, "threadCountResults"), threads, result)
    {
        int64_t ms = json_integer_value(json_object_get(result, "endMs")) -
                     json_integer_value(json_object_get(result, "recordStartMs"));

        double mbps = stress_mbps(json_integer_value(json_object_get(result, "iobytes")), ms);

        json_object_set_new(speeds, threads, json_real(mbps));
        best = mbps > best ? mbps : best;
    }
    json_object_set(summary, "baseParameters", json_object_get(task, "baseParameters"));
    json_object_set_new(summary, "threadCountIoMbps", speeds);
    json_object_set_new(summary, "throughput", json_real(best));
    json_object_set_new(summary, "nodeResults", stress_nodes(tasks));
}

const struct stress_bench stress_client = {
    .class_name = "alluxio.stress.cli.client.StressClientIOBench",
    .params_class = "alluxio.stress.client.ClientIOParameters",
    .task_class = "alluxio.stress.client.ClientIOTaskResult",
    .summary_class = "alluxio.stress.client.ClientIOSummary",
    .params = client_params,
    .param_count = sizeof(client_params) / sizeof(client_params[0]),
    .alone = true,
    .prepare = prepare,
    .run = run_client,
    .summarise = summarise,
};
