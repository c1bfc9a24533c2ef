/* Check whether the counted data fits in the cache. Unknowns count in the load's favour, so a load
 * that passes may still fail later. Only sparse files can be overestimated, which may reject a load
 * that would fit; see has_holes().
 *
 * Unevictable data is summed from the namespace's sets and the block locations, because the
 * workers' totals do not show how much of it belongs to the load. This is done only if the free
 * space is insufficient and the scan is cheaper than the load. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/ids.h"
#include "common/base/map.h"
#include "master/jobs/load_internal.h"
#include "master/namespace/memory_read.h"

#define FILES_MIN 4096u        /* scanning this many files is always acceptable */
#define FILE_BYTES (64u << 10) /* scanning one file is cheaper than loading this much */
#define SCRATCH_BYTES (1u << 20)
#define ADVICE "; load a part of it, or use partial listing to skip this check"

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Round a need up. Free space is rounded down, so a message never suggests that the need fits. */
static uint64_t needed_mb(uint64_t bytes)
{
    return (bytes >> 20) + (bytes % (1u << 20) != 0);
}

/* --- One file --- */

/* Return the space available for @file. A worker keeps all its blocks of a file in one
 * directory. */
static uint64_t space_for_file(const struct load *load, const struct inode_view *file)
{
    uint64_t tail_bytes = file->length_bytes % file->block_bytes, space_bytes = 0;

    for (size_t i = 0; i < load->workers.count; i++) {
        uint64_t bytes = least(load->workers.all[i].directory_bytes, file->length_bytes);
        uint64_t rest_bytes = bytes % file->block_bytes;

        space_bytes += bytes - rest_bytes + (tail_bytes <= rest_bytes ? tail_bytes : 0);
    }
    return space_bytes;
}

void load_space_note_file(struct load *load, const struct inode_view *file, const char *path,
                          uint64_t all_bytes)
{
    uint64_t space_bytes;

    if (load->too_large[0] != '\0' || load->replication > load->workers.count ||
        file->length_bytes <= load->workers.directory_min_bytes) {
        return;
    }
    space_bytes = space_for_file(load, file);
    if (all_bytes > space_bytes) {
        (void)snprintf(load->too_large, sizeof(load->too_large),
                       "it does not fit: %" PRIu64
                       " MB are to be cached of %.200s, and there is space for %" PRIu64
                       " MB of it: a worker keeps whole blocks of a file in one "
                       "storage directory, and the largest has %" PRIu64 " MB" ADVICE,
                       needed_mb(all_bytes), path, space_bytes >> 20,
                       load->workers.directory_max_bytes >> 20);
    }
}

/* --- Unevictable data --- */

enum keeping { KEPT_PINNED, KEPT_UNPERSISTED, KEPT_PERSISTING, KEEPINGS };

/* Unevictable bytes on one worker. */
struct kept {
    uint64_t bytes[KEEPINGS];
};

struct survey {
    struct load *load;
    const char *except; /* ignore files under this path; NULL: none */
    struct map kept;    /* worker ID -> struct kept */
    struct arena *scratch;
};

/* Return true if @file counts in @set. A file in several sets counts once. The caller holds the
 * namespace lock. */
static bool counts_in(const struct survey *survey, enum namespace_set set,
                      const struct inode_view *file)
{
    const struct namespace *ns = survey->load->job->master->ns;
    struct namespace_lookup root;

    if (!file->completed || file->pinned != (set == NAMESPACE_PINNED)) {
        return false;
    }
    if (set == NAMESPACE_REPLICATION) {
        const Alluxd__Journal__OptionalAttrs *opt_attrs =
            namespace_opt_attrs(file, survey->scratch);

        if (file->persistence != INODE_PERSISTED || opt_attrs == NULL ||
            opt_attrs->replication_min <= 0) {
            return false;
        }
    }
    if (survey->except == NULL) {
        return true;
    }
    namespace_lookup(ns, survey->except, NULL, NULL, &root);
    return root.found && !namespace_is_below(ns, file->id, root.inode.id);
}

static void add_file(struct survey *survey, enum namespace_set set, uint64_t id)
{
    const struct master *master = survey->load->job->master;
    enum keeping why = set == NAMESPACE_CACHED            ? KEPT_UNPERSISTED
                       : set == NAMESPACE_TO_BE_PERSISTED ? KEPT_PERSISTING
                                                          : KEPT_PINNED;
    struct memory_read read = {0};
    struct inode_view file;
    bool counts;

    do {
        arena_reset(survey->scratch);
        memory_read_begin(&read, master->ns);
        counts = namespace_get(master->ns, id, &file) && counts_in(survey, set, &file);
    } while (memory_read_retry(&read));
    for (uint32_t i = 0; counts && !read.unread && i < file.block_count; i++) {
        Alluxio__Grpc__BlockLocation **at;
        size_t count = 0;

        arena_reset(survey->scratch);
        at = block_master_locations(master->blocks, id_block(id_container(id), i), survey->scratch,
                                    &count);
        if (at == NULL || (why == KEPT_UNPERSISTED && count > 1)) {
            continue; /* unknown which replica is the unevictable one */
        }
        for (size_t j = 0; j < count; j++) {
            struct kept *kept = map_get(&survey->kept, (uint64_t)at[j]->workerid);

            if (kept != NULL) {
                kept->bytes[why] +=
                    least(file.block_bytes, file.length_bytes - i * file.block_bytes);
            }
        }
    }
}

static void add_set(struct survey *survey, enum namespace_set set)
{
    struct set_walk walk = {.set = set};

    while (set_walk_next(&walk, survey->load->job->master->ns) &&
           !job_is_stopping(survey->load->job)) {
        add_file(survey, set, walk.id);
    }
}

static const enum namespace_set kept_sets[] = {NAMESPACE_PINNED, NAMESPACE_REPLICATION,
                                               NAMESPACE_CACHED, NAMESPACE_TO_BE_PERSISTED};
#define KEPT_SETS (sizeof(kept_sets) / sizeof(kept_sets[0]))

/* Return true if the scan is cheap enough for this load. A cache is usually full, and --index
 * creates a job per path. */
static bool is_scan_cheap(struct namespace *ns, const struct load_need *need)
{
    uint64_t count = 0;

    namespace_rdlock(ns);
    for (size_t i = 0; i < KEPT_SETS; i++) {
        count += namespace_set_count(ns, kept_sets[i]);
    }
    namespace_rdunlock(ns);
    return count <= FILES_MIN + need->all_bytes / FILE_BYTES;
}

/* Return one entry for each of load->workers, or NULL if out of memory. The caller frees the
 * array. */
static struct kept *find_kept(struct load *load, const struct load_need *need)
{
    struct survey survey = {
        .load = load, .except = need->path, .scratch = arena_new(SCRATCH_BYTES)};
    struct kept *kept = calloc(load->workers.count, sizeof(*kept));
    bool good = kept != NULL && survey.scratch != NULL;

    for (size_t i = 0; good && i < load->workers.count; i++) {
        good = map_put(&survey.kept, (uint64_t)load->workers.all[i].id, &kept[i]);
    }
    if (good && is_scan_cheap(load->job->master->ns, need)) {
        for (size_t i = 0; i < KEPT_SETS; i++) {
            add_set(&survey, kept_sets[i]);
        }
    }
    map_deinit(&survey.kept);
    arena_free(survey.scratch);
    return kept;
}

/* --- All files --- */

/* Space on all workers. Each worker contributes at most one replica's worth. */
struct space {
    uint64_t now_bytes, saved_bytes; /* now, and once pending files are persisted */
    struct kept kept;
};

static bool is_free(const struct load *load, const struct load_need *need)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < load->workers.count; i++) {
        bytes += least(load->workers.all[i].free_bytes, need->once_bytes);
    }
    return need->all_bytes <= bytes;
}

/* Return true if @kept exceeds the worker's used space. Sparse files use less than their length,
 * and the master does not know how much. */
static bool has_holes(const struct load_worker *worker, const struct kept *kept)
{
    uint64_t bytes = 0;

    for (size_t why = 0; why < KEEPINGS; why++) {
        bytes += kept->bytes[why];
    }
    return bytes > worker->capacity_bytes - worker->free_bytes;
}

static struct space sum_up(const struct load *load, const struct load_need *need,
                           const struct kept *kept)
{
    struct space space = {0};

    for (size_t i = 0; i < load->workers.count; i++) {
        const struct load_worker *worker = &load->workers.all[i];
        uint64_t left_bytes = worker->capacity_bytes;
        const struct kept known = has_holes(worker, &kept[i]) ? (struct kept){0} : kept[i];

        for (size_t why = 0; why < KEEPINGS; why++) {
            space.kept.bytes[why] += known.bytes[why];
            left_bytes -= known.bytes[why];
        }
        space.now_bytes += least(left_bytes, need->once_bytes);
        space.saved_bytes += least(left_bytes + known.bytes[KEPT_PERSISTING], need->once_bytes);
    }
    return space;
}

static void explain_shortage(const struct load *load, const struct load_need *need,
                             const struct space *space, struct load_shortage *out)
{
    uint64_t pinned_bytes = space->kept.bytes[KEPT_PINNED];
    uint64_t unpersisted_bytes =
        space->kept.bytes[KEPT_UNPERSISTED] + space->kept.bytes[KEPT_PERSISTING];
    char copies[96] = "", taken[160] = "";

    if (load->replication > 1) {
        (void)snprintf(copies, sizeof(copies),
                       " (%u copies of %" PRIu64 " MB, each on another worker)", load->replication,
                       needed_mb(need->once_bytes));
    }
    if (pinned_bytes + unpersisted_bytes > 0) {
        (void)snprintf(taken, sizeof(taken),
                       ": of their %" PRIu64 " MB, pinned files take %" PRIu64
                       " MB, and those that are not persisted %" PRIu64 " MB",
                       load->workers.capacity_bytes >> 20, needed_mb(pinned_bytes),
                       needed_mb(unpersisted_bytes));
    }
    (void)snprintf(out->text, sizeof(out->text),
                   "it does not fit: %" PRIu64
                   " MB are to be cached%s%s, and the eligible workers have space for %" PRIu64
                   " MB%s" ADVICE,
                   needed_mb(need->all_bytes), need->path == NULL ? " for all paths together" : "",
                   copies, space->now_bytes >> 20, taken);
    out->saving_bytes =
        need->all_bytes <= space->saved_bytes ? space->kept.bytes[KEPT_PERSISTING] : 0;
}

bool load_space_lacks(struct load *load, const struct load_need *need, struct load_shortage *out)
{
    struct kept *kept = is_free(load, need) ? NULL : find_kept(load, need);
    struct space space;

    if (kept == NULL) {
        return false;
    }
    space = sum_up(load, need, kept);
    free(kept);
    if (need->all_bytes <= space.now_bytes) {
        return false;
    }
    explain_shortage(load, need, &space, out);
    return true;
}
