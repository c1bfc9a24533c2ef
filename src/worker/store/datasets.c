#include "worker/store/datasets.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/path.h"
#include "common/metrics/metrics.h"

#define EXPECT_OVER 64u /* sampled reads to average over */

struct counts {
    char *path; /* owned */
    struct metric *hits, *misses, *expected, *policy;
    double chance;    /* recent hit probability */
    unsigned samples; /* samples in @chance, up to EXPECT_OVER */
    double fraction;  /* fraction of an expected hit not yet counted */
    unsigned part;
    bool named; /* still listed by the master */
};

struct share {
    char *path; /* owned */
    struct part_rule rule;
};

struct place {
    struct dataset_place is; /* owns its strings */
    unsigned dataset;
};

struct datasets {
    struct counts counts[DATASETS_MAX + 1]; /* indexed from 1 */
    unsigned count;
    enum policy_kind default_policy;
    struct share parts[CACHE_PARTS_MAX]; /* 0 has no path */
    unsigned part_count;                 /* excluding part 0 */
    struct place *places;
    size_t place_count;
};

struct datasets *datasets_new(enum policy_kind default_policy)
{
    struct datasets *datasets = calloc(1, sizeof(*datasets));

    if (datasets != NULL) {
        datasets->default_policy = datasets->parts[0].rule.kind = default_policy;
    }
    return datasets;
}

static void free_places(struct place *places, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        free((char *)(uintptr_t)places[i].is.path);
        free((char *)(uintptr_t)places[i].is.ufs_path);
        free((char *)(uintptr_t)places[i].is.part_path);
        free((char *)(uintptr_t)places[i].is.policy_path);
    }
    free(places);
}

void datasets_free(struct datasets *datasets)
{
    if (datasets == NULL) {
        return;
    }
    free_places(datasets->places, datasets->place_count);
    for (unsigned i = 1; i <= datasets->count; i++) {
        free(datasets->counts[i].path);
    }
    for (unsigned i = 1; i <= datasets->part_count; i++) {
        free(datasets->parts[i].path);
    }
    free(datasets);
}

/* Find or add the dataset of @path. Return 0 if the table is full or memory runs out. */
static unsigned intern_dataset(struct datasets *datasets, const char *path)
{
    struct counts made;

    for (unsigned i = 1; i <= datasets->count; i++) {
        if (strcmp(datasets->counts[i].path, path) == 0) {
            return i;
        }
    }
    if (datasets->count == DATASETS_MAX) {
        return 0;
    }
    made = (struct counts){
        .path = strdup(path),
        .hits =
            metric_counter_of("Worker.CacheHitsPerPath", "PATH", path, "cache hits below one path"),
        .misses = metric_counter_of("Worker.CacheMissesPerPath", "PATH", path,
                                    "cache misses below one path"),
        .expected = metric_counter_of("Worker.CacheHitsExpectedPerPath", "PATH", path,
                                      "reads below one path that should have been hits"),
        .policy =
            metric_gauge_of("Worker.CachePolicyPerPath", "PATH", path,
                            "1 epoch, 2 s3fifo, 3 lru, 4 lrfu, 5 auto as epoch, 6 auto as lru"),
    };
    if (made.path == NULL || made.hits == NULL || made.misses == NULL || made.expected == NULL ||
        made.policy == NULL) {
        free(made.path);
        return 0;
    }
    datasets->counts[++datasets->count] = made;
    return datasets->count;
}

/* Likewise for its cache part. */
static unsigned intern_part(struct datasets *datasets, const char *path)
{
    char *kept;

    for (unsigned i = 1; i <= datasets->part_count; i++) {
        if (strcmp(datasets->parts[i].path, path) == 0) {
            return i;
        }
    }
    kept = path[0] == '\0' || datasets->part_count + 1 == CACHE_PARTS_MAX ? NULL : strdup(path);
    if (kept == NULL) {
        return 0;
    }
    datasets->part_count++;
    datasets->parts[datasets->part_count] =
        (struct share){.path = kept, .rule.pool = datasets->part_count};
    return datasets->part_count;
}

/* Return the innermost path with a percentage or policy. The root's policy goes to part 0, so it
 * applies immediately to cached files and to files without a path. */
static const char *part_path_of(const struct dataset_place *place)
{
    bool inner = strlen(place->policy_path) > strlen(place->part_path);

    return inner && strcmp(place->policy_path, "/") != 0 ? place->policy_path : place->part_path;
}

static void set_parts(struct datasets *datasets)
{
    for (unsigned i = 0; i <= datasets->part_count; i++) {
        datasets->parts[i].rule = (struct part_rule){.kind = datasets->default_policy, .pool = i};
    }
    for (unsigned i = 1; i <= datasets->count; i++) {
        datasets->counts[i].named = false;
    }
    for (size_t i = 0; i < datasets->place_count; i++) {
        const struct dataset_place *place = &datasets->places[i].is;
        unsigned pool = intern_part(datasets, place->part_path);
        unsigned part = intern_part(datasets, part_path_of(place));

        if (part > 0) {
            datasets->parts[part].rule = (struct part_rule){
                .kind = place->policy_path[0] != '\0' ? place->policy : datasets->default_policy,
                .pool = pool,
                .percent = place->percent};
        }
        if (strcmp(place->policy_path, "/") == 0) {
            datasets->parts[0].rule.kind = place->policy;
        }
        datasets->counts[datasets->places[i].dataset].part = part > 0 ? part : pool;
        datasets->counts[datasets->places[i].dataset].named = true;
    }
    datasets->counts[0].part = 0; /* datasets beyond the limit */
}

static bool places_equal(const struct datasets *datasets, const struct dataset_place *places,
                         size_t count)
{
    bool same = datasets->place_count == count;

    for (size_t i = 0; same && i < count; i++) {
        const struct dataset_place *now = &datasets->places[i].is;

        same = now->mount_id == places[i].mount_id && now->percent == places[i].percent &&
               strcmp(now->path, places[i].path) == 0 &&
               strcmp(now->ufs_path, places[i].ufs_path) == 0 &&
               strcmp(now->part_path, places[i].part_path) == 0 &&
               now->policy == places[i].policy &&
               strcmp(now->policy_path, places[i].policy_path) == 0;
    }
    return same;
}

bool datasets_set(struct datasets *datasets, const struct dataset_place *places, size_t count)
{
    struct place *copies;
    bool ok;

    if (places_equal(datasets, places, count)) {
        return true;
    }
    copies = calloc(count + 1, sizeof(*copies));
    ok = copies != NULL;
    for (size_t i = 0; ok && i < count; i++) {
        copies[i].is = (struct dataset_place){
            .path = strdup(places[i].path),
            .mount_id = places[i].mount_id,
            .ufs_path = strdup(places[i].ufs_path),
            .part_path = strdup(places[i].part_path),
            .percent = places[i].percent,
            .policy_path = strdup(places[i].policy_path),
            .policy = places[i].policy,
        };
        ok = copies[i].is.path != NULL && copies[i].is.ufs_path != NULL &&
             copies[i].is.part_path != NULL && copies[i].is.policy_path != NULL;
        copies[i].dataset = ok ? intern_dataset(datasets, places[i].path) : 0;
    }
    if (!ok) {
        free_places(copies, copies == NULL ? 0 : count);
        return false;
    }
    free_places(datasets->places, datasets->place_count);
    datasets->places = copies;
    datasets->place_count = count;
    set_parts(datasets);
    return true;
}

unsigned datasets_part(const struct datasets *datasets, unsigned dataset)
{
    return datasets->counts[dataset].part;
}

unsigned datasets_part_count(const struct datasets *datasets)
{
    return datasets->part_count + 1;
}

struct part_rule datasets_rule(const struct datasets *datasets, unsigned part)
{
    return datasets->parts[part].rule;
}

unsigned datasets_find(const struct datasets *datasets, int64_t mount_id, const char *ufs_path)
{
    const struct place *found = NULL;
    size_t longest = 0;

    for (size_t i = 0; i < datasets->place_count; i++) {
        const struct place *place = &datasets->places[i];
        size_t length = strlen(place->is.ufs_path);

        if (place->is.mount_id == mount_id && (found == NULL || length > longest) &&
            path_has_prefix(ufs_path, place->is.ufs_path)) {
            found = place;
            longest = length;
        }
    }
    return found != NULL ? found->dataset : 0;
}

void datasets_count(struct datasets *datasets, unsigned dataset, bool hit)
{
    struct counts *counts = &datasets->counts[dataset];

    if (dataset == 0) {
        return;
    }
    metric_add(hit ? counts->hits : counts->misses, 1);
    counts->fraction += counts->chance;
    if (counts->fraction >= 0.5) {
        counts->fraction -= 1;
        metric_add(counts->expected, 1);
    }
}

void datasets_expect(struct datasets *datasets, unsigned dataset, double chance)
{
    struct counts *counts = &datasets->counts[dataset];

    counts->samples += counts->samples < EXPECT_OVER;
    counts->chance += (chance - counts->chance) / counts->samples;
}

void datasets_show_policies(struct datasets *datasets, const struct cache_parts *parts)
{
    for (unsigned i = 1; i <= datasets->count; i++) {
        const struct counts *counts = &datasets->counts[i];
        const struct cache_part *part = &parts->at[counts->part < parts->count ? counts->part : 0];

        metric_set(counts->policy,
                   counts->named ? policy_state_of(part->rule.kind, reuse_is_keeping(part->reuse))
                                 : POLICY_STATE_NONE);
    }
}
