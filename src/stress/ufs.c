/* `alluxio stress ufs`: read and write throughput of a UFS, bypassing the cache. Each thread writes
 * a file under --path, then reads it. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/list.h"
#include "common/base/path.h"
#include "common/ufs/ufs.h"
#include "stress/stress.h"
#include "stress/target.h"

#define UFS_PARAMS(P)                                                                              \
    P(URI, "path", "=<ufs uri>", "mPath", NULL, "where to write and read")                         \
    P(BYTES, "io-size", "=<size>", "mDataSize", "4G",                                              \
      "bytes that each thread writes and reads (4G)")                                              \
    P(COUNT, "threads", "=<n>", "mThreads", "4", "number of threads (4)")                          \
    P(SWITCH, "use-mount-conf", "", "mUseUfsConf", NULL,                                           \
      "use the options of the mount that contains --path")                                         \
    P(PAIRS, "conf", "=<key>=<value>", "mConf", NULL, "set a UFS option, as for a mount")

static const struct param ufs_params[] = {UFS_PARAMS(PARAM_ROW)};
const char stress_ufs_usage[] = "ufs" UFS_PARAMS(PARAM_USAGE) STRESS_PARAMS(PARAM_USAGE);
const char stress_ufs_test_usage[] =
    "runUfsIOTest" UFS_PARAMS(PARAM_USAGE) STRESS_PARAMS(PARAM_USAGE);
const char stress_ufs_help[] =
    "Measures the throughput of an under file system, bypassing the cache." UFS_PARAMS(PARAM_HELP)
        STRESS_PARAMS(PARAM_HELP);

#define BUFFER_BYTES (8u << 20)

struct ufs_run {
    struct load load;
    struct ufs *ufs;
    char directory[128]; /* this task's directory under --path */
    uint64_t bytes;      /* per file */
    bool writes;
    uint8_t *data;   /* the data to write */
    double *seconds; /* per thread; 0: not done */
};

/* --- One file --- */

static enum alx_code write_file(const struct ufs_run *run, const char *path, struct alx_error *err)
{
    const struct ufs_attributes attributes = {.mode = -1, .mtime_ns = UFS_TIME_UNCHANGED};
    struct ufs_writer *writer;
    enum alx_code code;

    if (ufs_create(run->ufs, path, &attributes, &writer, err) != ALX_OK) {
        return err->code;
    }
    for (uint64_t left = run->bytes; left > 0;) {
        size_t bytes = left < BUFFER_BYTES ? (size_t)left : BUFFER_BYTES;

        code = load_is_interrupted() ? alx_fail(err, ALX_CANCELLED, "interrupted")
                                     : ufs_write(writer, run->data, bytes, err);
        if (code != ALX_OK) {
            ufs_abort(writer);
            return code;
        }
        left -= bytes;
    }
    return ufs_commit(writer, NULL, err);
}

static enum alx_code read_file(const struct ufs_run *run, const char *path, struct alx_error *err)
{
    uint8_t *data = io_memory_new(BUFFER_BYTES);
    struct ufs_reader *reader = NULL;
    uint64_t done = 0;
    size_t got = 1;
    enum alx_code code;

    if (data == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    code = ufs_open_reader(run->ufs, path, &reader, err);
    while (code == ALX_OK && got > 0 && done < run->bytes) {
        code = load_is_interrupted() ? alx_fail(err, ALX_CANCELLED, "interrupted")
                                     : ufs_pread(reader, data, BUFFER_BYTES, done, &got, err);
        done += code == ALX_OK ? got : 0;
    }
    if (code == ALX_OK && done != run->bytes) {
        code = alx_fail(err, ALX_DATA_LOSS, "%s has %llu bytes, %llu were written", path,
                        (unsigned long long)done, (unsigned long long)run->bytes);
    }
    ufs_reader_close(reader);
    free(data);
    return code;
}

/* Write or read this thread's file. Each thread does exactly one. */
static enum alx_code step(struct load *load, unsigned thread, uint64_t number, uint64_t *out_bytes,
                          struct alx_error *err)
{
    struct ufs_run *run = container_of(load, struct ufs_run, load);
    uint64_t since_ns = clock_mono_ns(clock_real());
    char path[PATH_BUFFER_BYTES];
    enum alx_code code;

    (void)number;
    if (run->seconds[thread] > 0) {
        return alx_fail(err, ALX_OUT_OF_RANGE, "done");
    }
    (void)snprintf(path, sizeof(path), "%s/%u", run->directory, thread);
    code = run->writes ? write_file(run, path, err) : read_file(run, path, err);
    if (code == ALX_OK) {
        run->seconds[thread] = (double)(clock_mono_ns(clock_real()) - since_ns + 1) / 1e9;
        *out_bytes = run->bytes;
    }
    return code;
}

/* --- Mount options --- */

struct mount_search {
    struct stress *stress;
    const char *uri;
    size_t best; /* length of the longest matching mount URI */
    bool found;  /* second pass: copy the best mount's options */
    struct alx_error error;
};

static bool is_given(const struct params *params, const char *key)
{
    size_t bytes = strlen(key);

    for (size_t i = 0; i < params->pair_count; i++) {
        if (strncmp(params->pairs[i], key, bytes) == 0 && params->pairs[i][bytes] == '=') {
            return true;
        }
    }
    return false;
}

static void visit_mount(void *context, const struct alx_mount_point *mount)
{
    struct mount_search *search = context;
    size_t bytes = strlen(mount->ufs_uri);
    struct alx_error err;

    bytes -= bytes > 1 && mount->ufs_uri[bytes - 1] == '/';
    if (strncmp(search->uri, mount->ufs_uri, bytes) != 0 ||
        (search->uri[bytes] != '/' && search->uri[bytes] != '\0')) {
        return;
    }
    search->best = bytes > search->best ? bytes : search->best;
    for (size_t i = 0; search->found && bytes == search->best && i < mount->property_count; i++) {
        const struct alx_mount_option *option = &mount->properties[i];

        if (search->error.code != ALX_OK || is_given(&search->stress->params, option->key)) {
            continue;
        }
        if (strcmp(option->value, "******") == 0) {
            (void)alx_fail(&search->error, ALX_FAILED_PRECONDITION,
                           "the %s of %s is secret: pass it with --conf", option->key, mount->path);
        } else if (conf_set(search->stress->conf, option->key, option->value, CONF_SOURCE_RUNTIME,
                            &err) != ALX_OK) {
            search->error = err;
        }
    }
}

/* Take the UFS options from the mount that contains --path. */
static enum alx_code use_mount_options(struct stress *stress, struct alx_error *err)
{
    struct mount_search search = {.stress = stress, .uri = params_text(&stress->params, "path")};
    struct alx_fs *fs = NULL;
    enum alx_code code = target_open_fs(stress, &fs, err);

    for (int pass = 0; pass < 2 && code == ALX_OK; pass++) {
        search.found = pass == 1;
        code = alx_fs_mounts(fs, visit_mount, &search, err);
    }
    if (code == ALX_OK && search.best == 0) {
        code = alx_fail(err, ALX_NOT_FOUND, "%s is not in any mount", search.uri);
    } else if (code == ALX_OK && search.error.code != ALX_OK) {
        *err = search.error;
        code = err->code;
    }
    alx_fs_close(fs);
    return code;
}

/* --- The run --- */

/* Create the root of a local UFS, which cannot be opened without it. A bucket prefix need not
 * exist. */
static enum alx_code make_local_root(const char *uri, struct alx_error *err)
{
    const char *path = strncmp(uri, "file://", 7) == 0 ? uri + 7 : uri;

    return path[0] == '/' ? io_make_directories(path, err) : ALX_OK;
}

static enum alx_code setup_run(struct stress *stress, struct ufs_run *run, struct alx_error *err)
{
    const struct params *params = &stress->params;
    enum alx_code code;

    run->bytes = (uint64_t)params_number(params, "io-size");
    if (run->bytes == 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "--io-size must be 1 or more");
    }
    stress_load_init(stress, &run->load);
    run->load.step = step;
    code = stress_set_threads(&run->load, params_number(params, "threads"), err);
    if (code == ALX_OK && params_has(params, "use-mount-conf")) {
        code = use_mount_options(stress, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    ufs_set_site(stress->conf);
    code = make_local_root(params_text(params, "path"), err);
    if (code == ALX_OK) {
        code = ufs_open(params_text(params, "path"), NULL, 0, &run->ufs, err);
    }
    if (code != ALX_OK) {
        run->ufs = NULL;
        return code;
    }
    run->data = io_memory_new(BUFFER_BYTES);
    run->seconds = calloc(run->load.threads, sizeof(*run->seconds));
    if (run->data == NULL || run->seconds == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    memset(run->data, 'A', BUFFER_BYTES);
    (void)snprintf(run->directory, sizeof(run->directory), "/stress-ufs-io-%.64s-%lld",
                   params_text(&stress->base, "id"), (long long)clock_wall_ms(clock_real()));
    return ufs_mkdir(run->ufs, run->directory, NULL, err);
}

/* Have all threads write or read, and add one point per thread to the result. */
static enum alx_code run_phase(struct ufs_run *run, bool writes, json_t *points, json_t *errors,
                               struct alx_error *err)
{
    enum alx_code code;

    run->writes = writes;
    memset(run->seconds, 0, run->load.threads * sizeof(*run->seconds));
    code = load_run(&run->load, err);
    for (unsigned i = 0; code == ALX_OK && i < run->load.threads; i++) {
        if (run->seconds[i] > 0) {
            json_array_append_new(points, json_pack("{s:s, s:f, s:I, s:s}", "mMode",
                                                    writes ? "WRITE" : "READ", "mDurationSeconds",
                                                    run->seconds[i], "mDataSizeBytes",
                                                    (json_int_t)run->bytes, "className",
                                                    "alluxio.stress.worker.IOTaskResult$Point"));
        }
    }
    json_array_extend(errors, run->load.errors);
    json_decref(run->load.errors);
    run->load.errors = NULL;
    run->load.start_ms = LOAD_AT_ONCE; /* the read phase follows immediately */
    return code;
}

static void remove_files(struct ufs_run *run)
{
    struct alx_error ignored; /* a file is missing if its write failed */

    for (unsigned i = 0; i < run->load.threads; i++) {
        char path[PATH_BUFFER_BYTES];

        (void)snprintf(path, sizeof(path), "%s/%u", run->directory, i);
        (void)!ufs_delete(run->ufs, path, UFS_FILE, &ignored);
    }
    (void)!ufs_delete(run->ufs, run->directory, UFS_DIRECTORY, &ignored);
}

static enum alx_code run_ufs(struct stress *stress, json_t *task, struct alx_error *err)
{
    json_t *points = json_array(), *errors = json_array();
    struct ufs_run run = {0};
    enum alx_code code = setup_run(stress, &run, err);

    if (code == ALX_OK) {
        code = run_phase(&run, true, points, errors, err);
    }
    if (code == ALX_OK && json_array_size(errors) == 0) {
        code = run_phase(&run, false, points, errors, err);
    }
    if (run.directory[0] != '\0') {
        remove_files(&run);
    }
    json_object_set_new(task, "points", points);
    json_object_set_new(task, "errors", errors);
    ufs_close(run.ufs);
    free(run.data);
    free(run.seconds);
    return code;
}

/* --- The result --- */

static json_t *speeds_json(const json_t *points, const char *mode)
{
    double seconds = 0, max = 0, min = INFINITY, sum = 0, squares = 0, mean;
    int64_t bytes = 0, count = 0;
    json_t *point;
    size_t i;

    json_array_foreach(points, i, point)
    {
        if (strcmp(json_string_value(json_object_get(point, "mMode")), mode) == 0) {
            int64_t one = json_integer_value(json_object_get(point, "mDataSizeBytes"));
            double took = json_number_value(json_object_get(point, "mDurationSeconds"));
            double speed = (double)one / (1 << 20) / took;

            count++;
            bytes += one;
            seconds += took;
            max = fmax(max, speed);
            min = fmin(min, speed);
            sum += speed;
            squares += speed * speed;
        }
    }
    if (count == 0) {
        return json_null();
    }
    mean = sum / (double)count;
    return json_pack("{s:f, s:I, s:f, s:f, s:f, s:f, s:s}", "mTotalDurationSeconds", seconds,
                     "mTotalSizeBytes", (json_int_t)bytes, "mMaxSpeedMbps", max, "mMinSpeedMbps",
                     min, "mAvgSpeedMbps", (double)bytes / (1 << 20) / seconds, "mStdDev",
                     sqrt(fmax(0, squares / (double)count - mean * mean)), "className",
                     "alluxio.stress.worker.IOTaskSummary$SpeedStat");
}

static void summarise(const json_t *tasks, json_t *summary)
{
    json_t *points = json_array(), *errors = json_array(), *task;
    size_t i;

    json_array_foreach(tasks, i, task)
    {
        json_array_extend(points, json_object_get(task, "points"));
        json_array_extend(errors, json_object_get(task, "errors"));
    }
    json_object_set(summary, "baseParameters",
                    json_object_get(json_array_get(tasks, 0), "baseParameters"));
    json_object_set_new(summary, "readSpeedStat", speeds_json(points, "READ"));
    json_object_set_new(summary, "writeSpeedStat", speeds_json(points, "WRITE"));
    json_object_set_new(summary, "points", points);
    json_object_set_new(summary, "errors", errors);
}

const struct stress_bench stress_ufs = {
    .class_name = "alluxio.stress.cli.UfsIOBench",
    .params_class = "alluxio.stress.worker.UfsIOParameters",
    .task_class = "alluxio.stress.worker.IOTaskResult",
    .summary_class = "alluxio.stress.worker.IOTaskSummary",
    .params = ufs_params,
    .param_count = sizeof(ufs_params) / sizeof(ufs_params[0]),
    .run = run_ufs,
    .summarise = summarise,
};
