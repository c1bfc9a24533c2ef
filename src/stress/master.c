/* `alluxio stress master`: metadata operations, which involve only the master. A task works under
 * BASE/files/ID (or dirs/ID, trees/ID). Its first --fixed-count entries go into the subdirectory
 * "fixed", which later reads and listings use, so every task sees the same amount. */
#include <stdlib.h>
#include <string.h>

#include "common/base/list.h"
#include "common/base/path.h"
#include "stress/master_calls.h"
#include "stress/target.h"

#define WRITE_BYTES (4u << 20) /* write size for new files */
#define TREE_FILES_MAX 1000000000ull
#define TREE_DEPTH_MAX 100u

#define MASTER_PARAMS(P)                                                                           \
    P(CHOICE, "operation",                                                                         \
      "=CreateFile|CreateDir|GetFileStatus|GetBlockLocations|OpenFile|ListDir|ListDirLocated|"     \
      "SetAttribute|RenameFile|DeleteFile|CreateDeleteFile|CRURD|CreateTree|LoadMetadata",         \
      "mOperation", NULL,                                                                          \
      "operation to measure. CreateFile creates the files for the others; CreateTree creates the " \
      "subtrees that LoadMetadata syncs with the UFS; CRURD is create, read, update, read, "       \
      "delete")                                                                                    \
    P(COUNT, "threads", "=<n>", "mThreads", "256", "number of threads (256)")                      \
    P(COUNT, "clients", "=<n>", "mClients", "1", "number of clients that the threads share (1)")   \
    P(COUNT, "target-throughput", "=<n>", "mTargetThroughput", "1000",                             \
      "maximum operations per second per host (1000); 0: unlimited")                               \
    P(MS, "warmup", "=<duration>", "mWarmup", "30s", "warm-up time (30s)")                         \
    P(MS, "duration", "=<duration>", "mDuration", "30s", "measured time (30s)")                    \
    P(NUMBER, "stop-count", "=<n>", "mStopCount", "-1",                                            \
      "stop after this many operations, regardless of time; all are measured")                     \
    P(COUNT, "fixed-count", "=<n>", "mFixedCount", "100",                                          \
      "number of entries that the read operations use (100)")                                      \
    P(COUNT, "tree-threads", "=<n>", "mTreeThreads", "100", "number of subtrees for CreateTree")   \
    P(COUNT, "tree-depth", "=<n>", "mTreeDepth", "100", "directory levels per subtree")            \
    P(COUNT, "tree-width", "=<n>", "mTreeWidth", "100", "subdirectories per directory")            \
    P(COUNT, "tree-files", "=<n>", "mTreeFiles", "100", "files per leaf directory")                \
    P(BYTES, "create-file-size", "=<size>", "mCreateFileSize", "0", "size of new files (0)")       \
    P(TEXT, "base", "=<path>", "mBasePath", "alluxio:///stress-master-base",                       \
      "working directory (/stress-master-base); operations that create files empty it")            \
    P(WORD, "write-type", "=MUST_CACHE|CACHE_THROUGH|THROUGH|ASYNC_THROUGH|TRY_CACHE|ALL",         \
      "mWriteType", NULL, "write type of new files")                                               \
    P(CHOICE, "read-type", "=NO_CACHE|CACHE|CACHE_PROMOTE", "mReadType", "CACHE", "read type")     \
    P(CHOICE, "client-type", "=AlluxioHDFS|AlluxioNative|AlluxioPOSIX", "mClientType",             \
      "AlluxioHDFS",                                                                               \
      "AlluxioHDFS: through the client library; AlluxioNative: raw master RPCs, for a much "       \
      "higher rate per host; AlluxioPOSIX: --base is a path on a FUSE mount")                      \
    P(SWITCH, "skip-prepare", "", "mSkipPrepare", NULL, "do not prepare or empty --base")          \
    P(TEXT, "base-alias", "=<text>", "mBaseAlias", "", "label for --base in reports")              \
    P(TEXT, "tag", "=<text>", "mTag", "", "label for this run in reports")                         \
    P(PAIRS, "conf", "=<key>=<value>", "mConf", NULL, "set a client property")

static const struct param master_params[] = {MASTER_PARAMS(PARAM_ROW)};
const char stress_master_usage[] = "master" MASTER_PARAMS(PARAM_USAGE) STRESS_PARAMS(PARAM_USAGE);
const char stress_max_usage[] =
    "maxthroughput" MASTER_PARAMS(PARAM_USAGE) STRESS_PARAMS(PARAM_USAGE);
const char stress_master_help[] =
    "Measures the master's throughput of metadata operations." MASTER_PARAMS(PARAM_HELP)
        STRESS_PARAMS(PARAM_HELP);

/* The shape for CreateTree: each subtree has @depth levels of directories, with the files in the
 * last level. */
struct tree {
    uint64_t subtrees, depth, width, files;
    uint64_t directories; /* in the last level of a subtree */
    uint64_t file_total;
};

struct master_run {
    struct load load;
    struct targets targets;
    const struct operation *operation;
    struct master_calls *calls; /* NULL: use @targets */
    struct target_content content;
    uint64_t fixed_count;
    struct tree tree;
    char base[PATH_BUFFER_BYTES]; /* this task's directory */
};

/* --- The path for operation @number --- */

/* A path to create or remove. */
static void new_path(const struct master_run *run, uint64_t number, char out[PATH_BUFFER_BYTES])
{
    (void)snprintf(out, PATH_BUFFER_BYTES, "%.4000s%s/%llu", run->base,
                   number < run->fixed_count ? "/fixed" : "", (unsigned long long)number);
}

/* An existing path. */
static void fixed_path(const struct master_run *run, uint64_t number, char out[PATH_BUFFER_BYTES])
{
    new_path(run, number % run->fixed_count, out);
}

/* The directory of the existing paths. */
static void fixed_directory(const struct master_run *run, uint64_t number,
                            char out[PATH_BUFFER_BYTES])
{
    (void)number;
    (void)snprintf(out, PATH_BUFFER_BYTES, "%.4000s/fixed", run->base);
}

static void subtree_path(const struct master_run *run, uint64_t number, char out[PATH_BUFFER_BYTES])
{
    (void)snprintf(out, PATH_BUFFER_BYTES, "%.4000s/%llu", run->base,
                   (unsigned long long)(number % run->tree.subtrees));
}

/* A file of the tree, directory by directory. */
static void tree_path(const struct master_run *run, uint64_t number, char out[PATH_BUFFER_BYTES])
{
    uint64_t directory = number / run->tree.files, below = run->tree.directories;
    size_t used;

    subtree_path(run, directory / below, out);
    for (uint64_t level = 0; level < run->tree.depth; level++) {
        below /= run->tree.width;
        used = strlen(out);
        (void)snprintf(out + used, PATH_BUFFER_BYTES - used, "/%llu",
                       (unsigned long long)(directory / below % run->tree.width));
    }
    used = strlen(out);
    (void)snprintf(out + used, PATH_BUFFER_BYTES - used, "/file%llu",
                   (unsigned long long)(number % run->tree.files));
}

/* --- Operations --- */

static enum alx_code list_dir(struct master_run *run, struct target *target, const char *path,
                              struct alx_error *err)
{
    uint64_t count;

    if (target_list(target, path, &count, err) != ALX_OK) {
        return err->code;
    }
    return count == run->fixed_count
               ? ALX_OK
               : alx_fail(err, ALX_FAILED_PRECONDITION,
                          "%s has %llu names, not the %llu of --fixed-count", path,
                          (unsigned long long)count, (unsigned long long)run->fixed_count);
}

/* Make one call of an operation through the client library or a FUSE mount. */
static enum alx_code make_call(struct master_run *run, struct target *target, enum master_call call,
                               const char *path, struct alx_error *err)
{
    char to[PATH_BUFFER_BYTES + 8];
    struct target_file *file;
    bool directory;

    switch (call) {
    case MASTER_CALL_CREATE:
        return target_write_file(target, path, &run->content, err);
    case MASTER_CALL_MKDIR:
        return target_mkdir(target, path, err);
    case MASTER_CALL_STATUS:
        return target_stat(target, path, &directory, err);
    case MASTER_CALL_OPEN:
        return target_open_file(target, path, &file, err) == ALX_OK ? target_close_file(file, err)
                                                                    : err->code;
    case MASTER_CALL_LIST:
        return list_dir(run, target, path, err);
    case MASTER_CALL_CHMOD:
        return target_chmod(target, path, 0777, err);
    case MASTER_CALL_RENAME:
        (void)snprintf(to, sizeof(to), "%s-renamed", path);
        return target_rename(target, path, to, err);
    case MASTER_CALL_REMOVE:
        return target_remove(target, path, err);
    case MASTER_CALL_LOAD_METADATA:
        return target_load_metadata(target, path, err);
    default:
        return ALX_OK; /* creating the file has completed it */
    }
}

#define CALLS_MAX 8u

static const struct operation {
    const char *name;
    void (*path)(const struct master_run *run, uint64_t number, char out[PATH_BUFFER_BYTES]);
    const char *folder; /* under --base */
    bool makes;         /* starts with an empty folder */
    enum master_call calls[CALLS_MAX];
} operations[] = {
    {"CreateFile", new_path, "files", true, {MASTER_CALL_CREATE, MASTER_CALL_COMPLETE}},
    {"CreateDir", new_path, "dirs", true, {MASTER_CALL_MKDIR}},
    {"GetFileStatus", fixed_path, "files", false, {MASTER_CALL_STATUS}},
    /* The status includes the block locations, and opening needs no further RPC. */
    {"GetBlockLocations", fixed_path, "files", false, {MASTER_CALL_STATUS}},
    {"OpenFile", fixed_path, "files", false, {MASTER_CALL_OPEN}},
    {"ListDir", fixed_directory, "files", false, {MASTER_CALL_LIST}},
    {"ListDirLocated", fixed_directory, "files", false, {MASTER_CALL_LIST}},
    {"SetAttribute", fixed_path, "files", false, {MASTER_CALL_CHMOD}},
    {"RenameFile", new_path, "files", false, {MASTER_CALL_RENAME}},
    {"DeleteFile", new_path, "files", false, {MASTER_CALL_REMOVE}},
    {"CreateDeleteFile",
     new_path,
     "files",
     true,
     {MASTER_CALL_CREATE, MASTER_CALL_COMPLETE, MASTER_CALL_REMOVE}},
    {"CRURD",
     new_path,
     "files",
     true,
     {MASTER_CALL_CREATE, MASTER_CALL_COMPLETE, MASTER_CALL_STATUS, MASTER_CALL_CHMOD,
      MASTER_CALL_STATUS, MASTER_CALL_REMOVE}},
    {"CreateTree", tree_path, "trees", true, {MASTER_CALL_CREATE, MASTER_CALL_COMPLETE}},
    {"LoadMetadata", subtree_path, "trees", false, {MASTER_CALL_LOAD_METADATA}},
};

/* The path callback for raw RPCs. */
static void call_path(const struct load *load, uint64_t number, char out[PATH_BUFFER_BYTES])
{
    const struct master_run *run = container_of(load, const struct master_run, load);

    run->operation->path(run, number, out);
}

static const struct operation *find_operation(const struct stress *stress)
{
    const struct operation *operation = operations;

    while (!params_is(&stress->params, "operation", operation->name)) {
        operation++; /* validated by params_parse() */
    }
    return operation;
}

static enum alx_code measure_tree(const struct params *params, struct tree *out_tree,
                                  struct alx_error *err)
{
    struct tree tree = {.subtrees = (uint64_t)params_number(params, "tree-threads"),
                        .depth = (uint64_t)params_number(params, "tree-depth"),
                        .width = (uint64_t)params_number(params, "tree-width"),
                        .files = (uint64_t)params_number(params, "tree-files"),
                        .directories = 1};
    bool fits = tree.depth <= TREE_DEPTH_MAX;

    for (uint64_t level = 0; level < tree.depth && fits; level++) {
        fits = !__builtin_mul_overflow(tree.directories, tree.width, &tree.directories);
    }
    fits = fits && !__builtin_mul_overflow(tree.directories, tree.files, &tree.file_total) &&
           !__builtin_mul_overflow(tree.file_total, tree.subtrees, &tree.file_total);
    if (!fits || tree.file_total == 0 || tree.file_total > TREE_FILES_MAX) {
        return alx_fail(
            err, ALX_INVALID_ARGUMENT,
            "--tree-threads x --tree-width ^ --tree-depth x --tree-files must be from 1 "
            "to %llu files, and --tree-depth at most %u: choose others",
            (unsigned long long)TREE_FILES_MAX, TREE_DEPTH_MAX);
    }
    *out_tree = tree;
    return ALX_OK;
}

/* --- The run --- */

/* Find the directory that all tasks of this operation share. */
static enum alx_code find_base(const struct stress *stress, const struct target *target,
                               char out[PATH_BUFFER_BYTES], struct alx_error *err)
{
    char uri[PATH_BUFFER_BYTES];

    (void)snprintf(uri, sizeof(uri), "%.4000s/%s", params_text(&stress->params, "base"),
                   find_operation(stress)->folder);
    return target_path(target, uri, out, err);
}

static enum alx_code prepare_base(struct target *target, const char *base,
                                  const struct operation *operation, struct alx_error *err)
{
    bool directory = true;
    enum alx_code code;

    if (operation->makes) {
        code = target_remove_made(target, base, NULL, err);
        return code == ALX_OK ? target_mkdir(target, base, err) : code;
    }
    code = target_stat(target, base, &directory, err);
    if (code == ALX_NOT_FOUND || !directory) {
        return alx_fail(
            err, ALX_FAILED_PRECONDITION, "there is no directory %s: run --operation %s first",
            base, operation->calls[0] == MASTER_CALL_LOAD_METADATA ? "CreateTree" : "CreateFile");
    }
    return code;
}

static enum alx_code prepare(struct stress *stress, struct alx_error *err)
{
    const struct operation *operation = find_operation(stress);
    /* a tree is created completely, regardless of time */
    bool by_time = operation->path != tree_path;
    char base[PATH_BUFFER_BYTES];
    struct target *target;
    struct tree tree;
    enum alx_code code;

    if (operation->calls[0] == MASTER_CALL_LOAD_METADATA &&
        params_is(&stress->params, "client-type", "AlluxioPOSIX")) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "--operation LoadMetadata is not for --client-type AlluxioPOSIX");
    }
    if (operation->path == tree_path && measure_tree(&stress->params, &tree, err) != ALX_OK) {
        return err->code;
    }
    if (params_number(&stress->params, "tree-threads") == 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "--tree-threads must be 1 or more");
    }
    if (params_number(&stress->params, "fixed-count") == 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "--fixed-count must be 1 or more");
    }
    if (by_time && params_number(&stress->params, "stop-count") <= 0 &&
        stress_check_duration(stress, err) != ALX_OK) {
        return err->code;
    }
    if (target_open(stress, &target, err) != ALX_OK) {
        return err->code;
    }
    code = find_base(stress, target, base, err);
    if (code == ALX_OK && !params_has(&stress->params, "skip-prepare")) {
        code = prepare_base(target, base, operation, err);
    }
    target_close(target);
    return code;
}

static enum alx_code step(struct load *load, unsigned thread, uint64_t number, uint64_t *out_bytes,
                          struct alx_error *err)
{
    struct master_run *run = container_of(load, struct master_run, load);
    const enum master_call *call = run->operation->calls;
    char path[PATH_BUFFER_BYTES];
    enum alx_code code = ALX_OK;

    (void)out_bytes;
    run->operation->path(run, number, path);
    for (; code == ALX_OK && *call != MASTER_CALL_NONE; call++) {
        code = make_call(run, targets_of(&run->targets, thread), *call, path, err);
    }
    return code;
}

static enum alx_code setup_run(struct stress *stress, struct master_run *run, struct alx_error *err)
{
    int64_t stop_count = params_number(&stress->params, "stop-count");
    char base[PATH_BUFFER_BYTES], fixed[PATH_BUFFER_BYTES + 8];

    stress_load_init(stress, &run->load);
    run->load.step = step;
    run->load.rate = params_number(&stress->params, "target-throughput");
    run->operation = find_operation(stress);
    run->tree.subtrees = (uint64_t)params_number(&stress->params, "tree-threads");
    if (run->operation->path == tree_path) {
        if (measure_tree(&stress->params, &run->tree, err) != ALX_OK) {
            return err->code;
        }
        if (stop_count <= 0 || (uint64_t)stop_count > run->tree.file_total) {
            stop_count = (int64_t)run->tree.file_total;
        }
    }
    if (stop_count > 0) {
        run->load.step_count = stop_count;
        run->load.counted_ms = 0;
    }
    run->fixed_count = (uint64_t)params_number(&stress->params, "fixed-count");
    if (stress_set_threads(&run->load, params_number(&stress->params, "threads"), err) != ALX_OK ||
        targets_open(stress, &run->targets, err) != ALX_OK ||
        target_content_init(&run->content,
                            (uint64_t)params_number(&stress->params, "create-file-size"),
                            WRITE_BYTES, err) != ALX_OK ||
        find_base(stress, run->targets.all[0], base, err) != ALX_OK) {
        return err->code;
    }
    (void)snprintf(run->base, sizeof(run->base), "%.4000s/%.64s", base,
                   params_text(&stress->base, "id"));
    (void)snprintf(fixed, sizeof(fixed), "%s/fixed", run->base);
    if (run->operation->makes && target_mkdir(run->targets.all[0], fixed, err) != ALX_OK) {
        return err->code;
    }
    if (params_is(&stress->params, "client-type", "AlluxioNative") &&
        run->operation->calls[0] != MASTER_CALL_LOAD_METADATA) {
        const struct master_calls_options options = {.stress = stress,
                                                     .load = &run->load,
                                                     .calls = run->operation->calls,
                                                     .path = call_path};

        return master_calls_open(&options, &run->calls, err);
    }
    return ALX_OK;
}

static enum alx_code run_master(struct stress *stress, json_t *task, struct alx_error *err)
{
    struct master_run run = {0};
    enum alx_code code = setup_run(stress, &run, err);

    if (code == ALX_OK) {
        code = load_run(&run.load, err);
    }
    if (code == ALX_OK) {
        json_object_set_new(task, "statistics", stress_latency_json(&run.load));
        json_object_set_new(task, "statisticsPerMethod", json_object());
        json_object_set_new(task, "durationMs",
                            json_integer(run.load.end_ms - run.load.record_start_ms));
        stress_put_times(task, &run.load);
    }
    master_calls_close(run.calls);
    targets_close(&run.targets);
    free(run.content.data);
    json_decref(run.load.errors);
    return code;
}

static void summarise(const json_t *tasks, json_t *summary)
{
    struct stress_span span = stress_span(tasks);
    int64_t count = 0, ms = span.end_ms - span.start_ms;

    json_object_set_new(summary, "statistics", stress_add_latencies(tasks, &count));
    json_object_set_new(summary, "statisticsPerMethod", json_object());
    json_object_set_new(summary, "durationMs", json_integer(ms));
    json_object_set_new(summary, "endTimeMs", json_integer(span.end_ms));
    json_object_set_new(summary, "throughput",
                        json_real(ms > 0 ? (double)count * 1000 / (double)ms : 0));
    json_object_set_new(summary, "nodeResults", stress_nodes(tasks));
}

const struct stress_bench stress_master = {
    .class_name = "alluxio.stress.cli.StressMasterBench",
    .params_class = "alluxio.stress.master.MasterBenchParameters",
    .task_class = "alluxio.stress.master.MasterBenchTaskResult",
    .summary_class = "alluxio.stress.master.MasterBenchSummary",
    .params = master_params,
    .param_count = sizeof(master_params) / sizeof(master_params[0]),
    .prepare = prepare,
    .run = run_master,
    .summarise = summarise,
};
