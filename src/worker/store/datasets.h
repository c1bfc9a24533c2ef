/* Datasets group files for read statistics. A dataset is the files below a mount point, or below a
 * path with its own percentage or policy. The master supplies the paths; the longest match wins.
 *
 * Thread: one at a time; the owner locks. */
#ifndef ALX_WORKER_DATASETS_H
#define ALX_WORKER_DATASETS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "worker/store/cache_parts.h"

/* Maximum number of datasets tracked during the life of a worker. They are never removed. */
#define DATASETS_MAX 256u

struct dataset_place {
    const char *path;      /* in the namespace */
    int64_t mount_id;      /* the mount that contains it */
    const char *ufs_path;  /* UFS location in wire format: the root's URI and a path */
    const char *part_path; /* Path whose cache part it uses: itself, an ancestor, or "" for none. */
    unsigned percent;      /* of that part */
    const char *policy_path; /* path that sets its policy: itself, an ancestor, or "" */
    enum policy_kind policy; /* of that path */
};

struct datasets;

/* @usual is the default policy. Return NULL if out of memory. */
struct datasets *datasets_new(enum policy_kind usual);
void datasets_free(struct datasets *datasets); /* NULL is a no-op */

/* Replace the datasets with a copy of @places. If out of memory, change nothing and return
 * false. */
bool datasets_set(struct datasets *datasets, const struct dataset_place *places, size_t count);
/* Return the cache part of a dataset. A path keeps its number. 0 is for paths without a part and
 * for those beyond CACHE_PARTS_MAX. */
unsigned datasets_part(const struct datasets *datasets, unsigned dataset);
unsigned datasets_part_count(const struct datasets *datasets); /* including part 0 */
struct part_rule datasets_rule(const struct datasets *datasets, unsigned part);
/* Return the stable number of the dataset that contains a file, or 0 for none. */
unsigned datasets_find(const struct datasets *datasets, int64_t mount_id, const char *ufs_path);
/* Count a read in Worker.CacheHitsPerPath or Worker.CacheMissesPerPath, and update
 * Worker.CacheHitsExpectedPerPath. No-op for dataset 0. */
void datasets_count(struct datasets *datasets, unsigned dataset, bool hit);
/* Record the hit probability of a sampled read. Recent samples give the expected hit rate. */
void datasets_expect(struct datasets *datasets, unsigned dataset, double chance);
/* Set Worker.CachePolicyPerPath to the current policies. */
void datasets_show_policies(struct datasets *datasets, const struct cache_parts *parts);

#endif
