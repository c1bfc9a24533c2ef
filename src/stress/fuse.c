/* `alluxio stress fuse`: read throughput for many files on a FUSE mount. Each task writes its own
 * files, LOCAL_PATH/ID/dir-N/file-N, and reads those or the other tasks'. */
#include <dirent.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/list.h"
#include "stress/io.h"

#define FUSE_PARAMS(P)                                                                             \
    P(CHOICE, "operation", "=Write|ListFile|LocalRead|RemoteRead|ClusterRead", "mOperation", NULL, \
      "Write creates the files for the other operations; LocalRead reads those of this host, "     \
      "RemoteRead those of the other hosts, ClusterRead some of each")                             \
    P(TEXT, "local-path", "=<local path>", "mLocalPath", "/mnt/alluxio-fuse/fuse-io-bench",        \
      "a directory on a FUSE mount, or on another file system for comparison "                     \
      "(/mnt/alluxio-fuse/fuse-io-bench)")                                                         \
    P(COUNT, "threads", "=<n>", "mThreads", "1", "number of threads (1)")                          \
    P(COUNT, "num-dirs", "=<n>", "mNumDirs", "1", "directories per host, at least --threads")      \
    P(COUNT, "num-files-per-dir", "=<n>", "mNumFilesPerDir", "1000", "files per directory (1000)") \
    P(BYTES, "file-size", "=<size>", "mFileSize", "100k", "size of each file (100k)")              \
    P(BYTES, "buffer-size", "=<size>", "mBufferSize", "64k", "size of each read or write (64k)")   \
    P(MS, "warmup", "=<duration>", "mWarmup", "15s", "warm-up time for reads (15s)")               \
    P(MS, "duration", "=<duration>", "mDuration", "30s",                                           \
      "measured time for reads (30s). No file is read twice, so there must be enough files; 0 "    \
      "reads and measures all")

static const struct param fuse_params[] = {FUSE_PARAMS(PARAM_ROW)};
const char stress_fuse_usage[] = "fuse" FUSE_PARAMS(PARAM_USAGE) STRESS_PARAMS(PARAM_USAGE);
const char stress_fuse_help[] =
    "Measures how fast files are read on a FUSE mount." FUSE_PARAMS(PARAM_HELP)
        STRESS_PARAMS(PARAM_HELP);

struct fuse_run {
    struct io io;
    struct dirent **hosts; /* one directory per task */
    uint64_t host_count, own;
    uint64_t threads, dirs, files;
    bool is_remote;
};

/* --- Choosing the next file --- */

static void put_path(const struct fuse_run *run, const char *host, uint64_t dir, uint64_t file,
                     char out[PATH_BUFFER_BYTES])
{
    (void)snprintf(out, PATH_BUFFER_BYTES, "%.3500s/%.255s/dir-%llu/file-%llu", run->io.base, host,
                   (unsigned long long)dir, (unsigned long long)file);
}

static enum alx_code fail_no_more_files(const struct fuse_run *run, struct alx_error *err)
{
    return run->io.load.counted_ms == 0
               ? alx_fail(err, ALX_OUT_OF_RANGE, "done")
               : alx_fail(
                     err, ALX_FAILED_PRECONDITION,
                     "all files were read before the time was over: use more or larger files, or a "
                     "shorter --duration");
}

/* Choose among this task's files. Each thread gets whole directories. */
static enum alx_code next_own(struct io *io, unsigned thread, uint64_t sequence,
                              struct io_range *out_range, struct alx_error *err)
{
    struct fuse_run *run = container_of(io, struct fuse_run, io);
    uint64_t dir = thread + sequence / run->files * run->threads;

    if (dir >= run->dirs) {
        return fail_no_more_files(run, err);
    }
    put_path(run, params_text(&io->stress->base, "id"), dir, sequence % run->files,
             out_range->path);
    return ALX_OK;
}

/* Return how many of @count items are taken by every @step-th, starting at @first. */
static uint64_t share(uint64_t count, uint64_t first, uint64_t step)
{
    return first < count ? (count - first - 1) / step + 1 : 0;
}

/* Choose among the files of all tasks, or of all other tasks. Directories are divided among hosts,
 * and their files among threads. */
static enum alx_code next_shared(struct io *io, unsigned thread, uint64_t sequence,
                                 struct io_range *out_range, struct alx_error *err)
{
    struct fuse_run *run = container_of(io, struct fuse_run, io);
    uint64_t files = share(run->files, thread, run->threads);
    uint64_t each = share(run->dirs, run->own, run->host_count) * files;
    uint64_t host = each > 0 ? sequence / each + run->is_remote : run->host_count;

    if (host >= run->host_count) {
        return fail_no_more_files(run, err);
    }
    sequence %= each;
    put_path(run, run->hosts[(host + run->own) % run->host_count]->d_name,
             run->own + sequence / files * run->host_count,
             thread + sequence % files * run->threads, out_range->path);
    return ALX_OK;
}

static enum alx_code list_step(struct load *load, unsigned thread, uint64_t number,
                               uint64_t *out_bytes, struct alx_error *err)
{
    struct fuse_run *run = container_of(load, struct fuse_run, io.load);
    char path[PATH_BUFFER_BYTES];
    uint64_t count;

    (void)out_bytes;
    if (number >= run->host_count * run->dirs) {
        return alx_fail(err, ALX_OUT_OF_RANGE, "done");
    }
    put_path(run, run->hosts[number / run->dirs]->d_name, number % run->dirs, 0, path);
    *strrchr(path, '/') = '\0';
    return target_list(targets_of(&run->io.targets, thread), path, &count, err);
}

/* --- The run --- */

static int is_host(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

/* Find the tasks' directories, and this task's among them. */
static enum alx_code find_hosts(struct fuse_run *run, const char *id, struct alx_error *err)
{
    int count = scandir(run->io.base, &run->hosts, is_host, alphasort);

    if (count < 0) {
        return alx_from_errno(err, errno, "%s", run->io.base);
    }
    run->host_count = (uint64_t)count;
    while (run->own < run->host_count && strcmp(run->hosts[run->own]->d_name, id) != 0) {
        run->own++;
    }
    return run->own < run->host_count
               ? ALX_OK
               : alx_fail(
                     err, ALX_FAILED_PRECONDITION,
                     "there is no directory %s/%s: run --operation Write first, on the same hosts",
                     run->io.base, id);
}

static enum alx_code make_dirs(struct fuse_run *run, const char *id, struct alx_error *err)
{
    char path[PATH_BUFFER_BYTES];
    enum alx_code code = ALX_OK;

    for (uint64_t dir = 0; dir < run->dirs && code == ALX_OK; dir++) {
        put_path(run, id, dir, 0, path);
        *strrchr(path, '/') = '\0';
        code = target_mkdir(run->io.targets.all[0], path, err);
    }
    return code;
}

static enum alx_code setup_run(struct stress *stress, struct fuse_run *run, struct alx_error *err)
{
    const struct params *params = &stress->params;
    const char *id = params_text(&stress->base, "id");
    enum alx_code code = io_open(stress, "local-path", &run->io, err);

    if (code != ALX_OK) {
        return code;
    }
    run->threads = (uint64_t)params_number(params, "threads");
    run->dirs = (uint64_t)params_number(params, "num-dirs");
    run->files = (uint64_t)params_number(params, "num-files-per-dir");
    run->io.writes = params_is(params, "operation", "Write");
    run->io.next = next_own;
    run->is_remote = params_is(params, "operation", "RemoteRead");
    if (run->is_remote || params_is(params, "operation", "ClusterRead")) {
        run->io.next = next_shared;
    }
    if (run->io.writes || params_is(params, "operation", "ListFile")) {
        run->io.load.counted_ms = 0;
        run->io.load.step = run->io.writes ? NULL : list_step;
    }
    return run->io.writes ? make_dirs(run, id, err) : find_hosts(run, id, err);
}

static enum alx_code prepare(struct stress *stress, struct alx_error *err)
{
    const struct params *params = &stress->params;

    if (params_number(params, "threads") > params_number(params, "num-dirs") ||
        params_number(params, "num-files-per-dir") == 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "--num-dirs must be at least --threads, and --num-files-per-dir 1");
    }
    if (!params_has(&stress->base, "cluster") && (params_is(params, "operation", "RemoteRead") ||
                                                  params_is(params, "operation", "ClusterRead"))) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "RemoteRead and ClusterRead are for several hosts: add --cluster");
    }
    return ALX_OK;
}

static enum alx_code run_fuse(struct stress *stress, json_t *task, struct alx_error *err)
{
    struct fuse_run run = {0};
    enum alx_code code = setup_run(stress, &run, err);

    if (code == ALX_OK) {
        code = io_run(&run.io, (int64_t)run.threads, err);
    }
    if (code == ALX_OK) {
        int64_t ms = run.io.load.end_ms - run.io.load.record_start_ms;
        int64_t bytes = (int64_t)run.io.load.byte_total;

        json_object_set_new(task, "iobytes", json_integer(bytes));
        json_object_set_new(task, "iombps", json_real(stress_mbps(bytes, ms)));
        stress_put_times(task, &run.io.load);
    }
    for (uint64_t i = 0; i < run.host_count; i++) {
        free(run.hosts[i]);
    }
    free(run.hosts);
    io_close(&run.io);
    return code;
}

static void summarise(const json_t *tasks, json_t *summary)
{
    struct stress_span span = stress_span(tasks);

    json_object_set(summary, "baseParameters",
                    json_object_get(json_array_get(tasks, 0), "baseParameters"));
    json_object_set_new(summary, "recordStartMs", json_integer(span.start_ms));
    json_object_set_new(summary, "endMs", json_integer(span.end_ms));
    io_summarise(tasks, summary);
}

const struct stress_bench stress_fuse = {
    .class_name = "alluxio.stress.cli.fuse.FuseIOBench",
    .params_class = "alluxio.stress.fuse.FuseIOParameters",
    .task_class = "alluxio.stress.fuse.FuseIOTaskResult",
    .summary_class = "alluxio.stress.fuse.FuseIOSummary",
    .params = fuse_params,
    .param_count = sizeof(fuse_params) / sizeof(fuse_params[0]),
    .prepare = prepare,
    .run = run_fuse,
    .summarise = summarise,
};
