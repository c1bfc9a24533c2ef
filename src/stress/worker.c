/* `alluxio stress worker`: read throughput of the workers. All threads of all tasks read the same
 * few files, BASE/data0 ... */
#include "common/base/map.h"
#include "stress/io.h"

#define WORKER_PARAMS(P)                                                                           \
    P(COUNT, "threads", "=<n>", "mThreads", "256", "number of threads (256)")                      \
    P(COUNT, "clients", "=<n>", "mClients", "1", "number of clients that the threads share (1)")   \
    P(COUNT, "num-files", "=<n>", "mNumFiles", "1", "number of files (1)")                         \
    P(BYTES, "file-size", "=<size>", "mFileSize", "128m", "size of each file (128m)")              \
    P(BYTES, "buffer-size", "=<size>", "mBufferSize", "4k", "size of each read (4k)")              \
    P(BYTES, "block-size", "=<size>", "mBlockSize", "32m", "block size (32m)")                     \
    P(MS, "warmup", "=<duration>", "mWarmup", "30s", "warm-up time (30s)")                         \
    P(MS, "duration", "=<duration>", "mDuration", "30s", "measured time (30s)")                    \
    P(SWITCH, "free", "", "mFree", NULL, "free the files from the cache before reading")           \
    P(SWITCH, "skip-creation", "", "mSkipCreation", NULL, "use existing files")                    \
    P(SWITCH, "is-random", "", "mIsRandom", NULL, "read random ranges")                            \
    P(BYTES, "random-min-length", "=<size>", "mRandomMinReadLength", "1m",                         \
      "minimum range size (1m)")                                                                   \
    P(BYTES, "random-max-length", "=<size>", "mRandomMaxReadLength", "4m",                         \
      "maximum range size (4m)")                                                                   \
    P(COUNT, "random-seed", "=<n>", "mRandomSeed", "1", "seed for the random ranges")              \
    P(TEXT, "base", "=<path>", "mBasePath", "alluxio:///stress-worker-base",                       \
      "working directory (/stress-worker-base), which is emptied")                                 \
    P(WORD, "write-type", "=MUST_CACHE|CACHE_THROUGH|THROUGH|ASYNC_THROUGH|TRY_CACHE|ALL",         \
      "mWriteType", NULL, "write type")                                                            \
    P(CHOICE, "read-type", "=NO_CACHE|CACHE|CACHE_PROMOTE", "mReadType", "CACHE", "read type")     \
    P(CHOICE, "client-type", "=AlluxioHDFS|AlluxioNative|AlluxioPOSIX", "mClientType",             \
      "AlluxioHDFS",                                                                               \
      "AlluxioPOSIX: --base is a path on a FUSE mount; the other types are identical here")        \
    P(TEXT, "base-alias", "=<text>", "mBaseAlias", "", "label for --base in reports")              \
    P(TEXT, "tag", "=<text>", "mTag", "", "label for this run in reports")                         \
    P(PAIRS, "conf", "=<key>=<value>", "mConf", NULL,                                              \
      "set a client property. A local worker's cache is read directly; "                           \
      "alluxio.user.short.circuit.enabled=false reads over the network instead")

static const struct param worker_params[] = {WORKER_PARAMS(PARAM_ROW)};
const char stress_worker_usage[] = "worker" WORKER_PARAMS(PARAM_USAGE) STRESS_PARAMS(PARAM_USAGE);
const char stress_worker_help[] =
    "Measures the read throughput of the workers." WORKER_PARAMS(PARAM_HELP)
        STRESS_PARAMS(PARAM_HELP);

static enum alx_code next_range(struct io *io, unsigned thread, uint64_t sequence,
                                struct io_range *out_range, struct alx_error *err)
{
    const struct params *params = &io->stress->params;
    uint64_t files = (uint64_t)params_number(params, "num-files");

    if (io->writes && sequence >= files) {
        return alx_fail(err, ALX_OUT_OF_RANGE, "written");
    }
    (void)snprintf(out_range->path, sizeof(out_range->path), "%.4000s/data%llu", io->base,
                   (unsigned long long)((thread + sequence) % files));
    if (params_has(params, "is-random") && !io->writes) {
        uint64_t min = (uint64_t)params_number(params, "random-min-length");
        uint64_t max = (uint64_t)params_number(params, "random-max-length");
        uint64_t random = hash_u64(((uint64_t)params_number(params, "random-seed") << 48) ^
                                   (sequence << 16) ^ thread);
        uint64_t bytes = min + random % (max - min + 1);

        bytes = bytes < io->file_bytes ? bytes : io->file_bytes;
        out_range->from = hash_u64(random) % (io->file_bytes - bytes + 1);
        out_range->to = out_range->from + bytes;
    }
    return ALX_OK;
}

/* Write the files, with one thread. */
static enum alx_code write_files(struct stress *stress, struct alx_error *err)
{
    struct io io;
    enum alx_code code = io_open(stress, "base", &io, err);
    struct target *target = io.targets.count > 0 ? io.targets.all[0] : NULL;
    json_t *failed;

    if (code == ALX_OK) {
        code = target_remove_made(target, io.base, "data", err);
    }
    if (code == ALX_OK) {
        code = target_mkdir(target, io.base, err);
    }
    if (code == ALX_OK) {
        io.writes = true;
        io.next = next_range;
        io.load.start_ms = LOAD_AT_ONCE;
        io.load.counted_ms = 0;
        code = io_run(&io, 1, err);
    }
    failed = json_array_get(io.load.errors, 0);
    if (code == ALX_OK && failed != NULL) {
        code = alx_fail(err, ALX_UNAVAILABLE, "writing the files: %s", json_string_value(failed));
    }
    if (code == ALX_OK && params_has(&stress->params, "free")) {
        code = target_free(target, io.base, err);
    }
    io_close(&io);
    return code;
}

static enum alx_code prepare(struct stress *stress, struct alx_error *err)
{
    struct params *params = &stress->params;

    if (params_number(params, "num-files") == 0 || params_number(params, "file-size") == 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "--num-files and --file-size must be 1 or more");
    }
    if (params_number(params, "random-min-length") > params_number(params, "random-max-length") ||
        params_number(params, "random-min-length") == 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "--random-min-length must be from 1 to --random-max-length");
    }
    if (stress_check_duration(stress, err) != ALX_OK) {
        return err->code;
    }
    if (params_has(params, "skip-creation")) {
        return ALX_OK;
    }
    if (params_has(params, "free")) {
        if (params_is(params, "client-type", "AlluxioPOSIX")) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "--free is not for --client-type AlluxioPOSIX");
        }
        if (params_is(params, "write-type", "MUST_CACHE")) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "--free needs persisted files: not --write-type MUST_CACHE");
        }
        if (params_is(params, "write-type", "ASYNC_THROUGH") &&
            params_set(params, "write-type", "CACHE_THROUGH", err) != ALX_OK) {
            return err->code;
        }
    }
    return write_files(stress, err);
}

static enum alx_code run_worker(struct stress *stress, json_t *task, struct alx_error *err)
{
    struct io io;
    enum alx_code code = io_open(stress, "base", &io, err);

    if (code == ALX_OK) {
        io.next = next_range;
        code = io_run(&io, params_number(&stress->params, "threads"), err);
    }
    if (code == ALX_OK) {
        json_object_set_new(task, "iobytes", json_integer((json_int_t)io.load.byte_total));
        stress_put_times(task, &io.load);
    }
    io_close(&io);
    return code;
}

static void summarise(const json_t *tasks, json_t *summary)
{
    struct stress_span span = stress_span(tasks);

    json_object_set_new(summary, "durationMs", json_integer(span.end_ms - span.start_ms));
    json_object_set_new(summary, "endTimeMs", json_integer(span.end_ms));
    io_summarise(tasks, summary);
}

const struct stress_bench stress_worker = {
    .class_name = "alluxio.stress.cli.worker.StressWorkerBench",
    .params_class = "alluxio.stress.worker.WorkerBenchParameters",
    .task_class = "alluxio.stress.worker.WorkerBenchTaskResult",
    .summary_class = "alluxio.stress.worker.WorkerBenchSummary",
    .params = worker_params,
    .param_count = sizeof(worker_params) / sizeof(worker_params[0]),
    .prepare = prepare,
    .run = run_worker,
    .summarise = summarise,
};
