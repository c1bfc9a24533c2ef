/* `alluxio stress tree`: the speed of reading every file of an existing dataset once, in full.
 *
 * find_files() collects the names, which is not timed. Each step of the load then opens, reads and
 * closes one file. */
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/crc32c.h"
#include "common/base/io_memory.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/path.h"
#include "stress/stress.h"

#define BUFFER_BYTES (1u << 20)

#define TREE_PARAMS(P)                                                                             \
    P(URI, "local-path", "=<local path>", "mLocalPath", NULL,                                      \
      "a directory on a FUSE mount, or on another file system for comparison")                     \
    P(TEXT, "names", "=<local path>", "mNames", NULL,                                              \
      "list this directory with the same files instead, so that the mount's metadata cache stays " \
      "cold")                                                                                      \
    P(COUNT, "threads", "=<n>", "mThreads", "1", "number of threads (1)")                          \
    P(SWITCH, "shuffle", "", "mShuffle", NULL,                                                     \
      "read in a repeatable random order instead of by name")                                      \
    P(BYTES, "limit", "=<size>", "mLimit", "0", "read only about this much of the tree")           \
    P(SWITCH, "digest", "", "mDigest", NULL,                                                       \
      "also print a digest of names and contents, for comparing trees")

static const struct param tree_params[] = {TREE_PARAMS(PARAM_ROW)};
const char stress_tree_usage[] = "tree" TREE_PARAMS(PARAM_USAGE) " [--bench-timeout=<duration>]";
const char stress_tree_help[] =
    "Measures how fast this host reads all files below a directory." TREE_PARAMS(
        PARAM_HELP) "\n            --bench-timeout: timeout of the whole run (20m)";

struct tree_run {
    struct load load;
    const char *root;
    struct text_list names; /* each begins with '/' */
    uint8_t *buffers;       /* BUFFER_BYTES per thread */
    bool with_digest;
    _Atomic uint64_t digest;
};

/* --- Collecting files --- */

/* Collect regular files until they total @limit_bytes. Symlinks below @top are not followed. */
static enum alx_code find_files(struct tree_run *run, const char *top, uint64_t limit_bytes,
                                struct alx_error *err)
{
    char *tops[] = {(char *)(uintptr_t)top, NULL}; /* fts(3) takes non-const paths */
    FTS *walk = fts_open(tops, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    size_t top_bytes = strlen(top) - (top[0] != '\0' && top[strlen(top) - 1] == '/');
    enum alx_code code = walk != NULL ? ALX_OK : alx_from_errno(err, errno, "%s", top);
    const FTSENT *entry;
    uint64_t bytes = 0;

    while (code == ALX_OK && bytes < limit_bytes && (entry = fts_read(walk)) != NULL) {
        if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR || entry->fts_info == FTS_NS) {
            code = alx_from_errno(err, entry->fts_errno, "%s", entry->fts_path);
        } else if (entry->fts_info == FTS_F && entry->fts_level > 0) {
            if (!text_list_add(&run->names, entry->fts_path + top_bytes)) {
                code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
            }
            bytes += (uint64_t)entry->fts_statp->st_size;
        }
    }
    if (walk != NULL) {
        (void)fts_close(walk); /* read-only */
    }
    return code == ALX_OK && run->names.count == 0
               ? alx_fail(err, ALX_FAILED_PRECONDITION, "there is no file below %s", top)
               : code;
}

static void shuffle(char **names, size_t count)
{
    for (size_t i = count; i > 1; i--) {
        size_t other = hash_u64(i) % i;
        char *name = names[i - 1];

        names[i - 1] = names[other];
        names[other] = name;
    }
}

/* --- Reading --- */

static enum alx_code read_file(struct load *load, unsigned thread, uint64_t number,
                               uint64_t *out_bytes, struct alx_error *err)
{
    struct tree_run *run = container_of(load, struct tree_run, load);
    uint8_t *buffer = run->buffers + (size_t)thread * BUFFER_BYTES;
    const char *name = run->names.items[number];
    char path[2 * PATH_BUFFER_BYTES];
    enum alx_code code;
    uint64_t bytes = 0;
    uint32_t crc = 0;
    ssize_t got;
    int fd;

    /* if truncated, open(2) rejects it */
    (void)snprintf(path, sizeof(path), "%s%s", run->root, name);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return alx_from_errno(err, errno, "opening %s", path);
    }
    while ((got = read(fd, buffer, BUFFER_BYTES)) > 0) {
        bytes += (uint64_t)got;
        crc = run->with_digest ? crc32c(crc, buffer, (size_t)got) : 0;
    }
    code = got == 0 ? ALX_OK : alx_from_errno(err, errno, "reading %s", path);
    (void)close(fd); /* read-only */
    if (run->with_digest) {
        atomic_fetch_xor(&run->digest, hash_u64(hash_bytes(name, strlen(name)) ^
                                                hash_u64((uint64_t)crc << 32 ^ bytes)));
    }
    *out_bytes = bytes;
    return code;
}

static enum alx_code setup_run(const struct stress *stress, struct tree_run *run,
                               struct alx_error *err)
{
    const struct params *params = &stress->params;
    const char *names = params_text(params, "names");
    uint64_t limit_bytes = (uint64_t)params_number(params, "limit");

    if (params_has(&stress->base, "cluster")) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "this benchmark runs only locally: omit --cluster");
    }
    run->root = params_text(params, "local-path");
    run->with_digest = params_has(params, "digest");
    stress_load_init(stress, &run->load);
    if (stress_set_threads(&run->load, params_number(params, "threads"), err) != ALX_OK ||
        find_files(run, names != NULL ? names : run->root,
                   limit_bytes > 0 ? limit_bytes : UINT64_MAX, err) != ALX_OK) {
        return err->code;
    }
    sort_texts(run->names.items, run->names.count);
    if (params_has(params, "shuffle")) {
        shuffle(run->names.items, run->names.count);
    }
    run->load.step = read_file;
    run->load.step_count = (int64_t)run->names.count;
    run->buffers = io_memory_new((size_t)run->load.threads * BUFFER_BYTES);
    return run->buffers != NULL ? ALX_OK : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
}

static void put_result(struct tree_run *run, json_t *result)
{
    const struct load *load = &run->load;
    double seconds = (double)load->took_ns / 1e9, per_second = seconds > 0 ? 1 / seconds : 0;

    json_object_set_new(result, "files", json_integer((json_int_t)load->step_total));
    json_object_set_new(result, "iobytes", json_integer((json_int_t)load->byte_total));
    json_object_set_new(result, "seconds", json_real(seconds));
    json_object_set_new(result, "throughput", json_real((double)load->step_total * per_second));
    json_object_set_new(result, "iombps",
                        json_real((double)load->byte_total / (1 << 20) * per_second));
    if (run->with_digest) {
        json_object_set_new(result, "digest",
                            json_sprintf("%016" PRIx64, atomic_load(&run->digest)));
    }
    stress_put_times(result, &run->load);
}

static enum alx_code measure_tree(struct stress *stress, int argc, char **argv, json_t *result,
                                  struct alx_error *err)
{
    struct tree_run run = {0};
    enum alx_code code = setup_run(stress, &run, err);

    (void)argc;
    (void)argv;
    if (code == ALX_OK) {
        code = load_run(&run.load, err);
    }
    if (code == ALX_OK) {
        put_result(&run, result);
    }
    text_list_deinit(&run.names);
    free(run.buffers);
    json_decref(run.load.errors);
    return code;
}

const struct stress_bench stress_tree = {
    .params_class = "alluxd.stress.TreeParameters",
    .summary_class = "alluxd.stress.TreeSummary",
    .params = tree_params,
    .param_count = sizeof(tree_params) / sizeof(tree_params[0]),
    .measure = measure_tree,
};
