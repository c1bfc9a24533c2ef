/* Whose reads are counted together: those of the files below a mount point, or below a path with a percent or a policy of
 * its own. The master names the paths. What lies below two of them counts for the longer one. Thread: one at a time; the
 * owner locks. */
#ifndef ALX_WORKER_DATASETS_H
#define ALX_WORKER_DATASETS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "worker/store/cache_parts.h"

/* More of them are not told apart. Counts are never removed, so this many in the life of a worker. */
#define DATASETS_MAX 256u

struct dataset_place {
    const char *path; /* of the namespace */
    int64_t mount_id; /* that it lies in */
    const char
        *ufs_path; /* where it lies there, as the wire carries it: the root's URI and a path */
    const char *
        part_path; /* the path whose part of the cache it shares: itself, or one above it; "": none */
    unsigned percent;        /* that part */
    const char *policy_path; /* the path whose policy it has: itself, or one above it; "": none */
    enum policy_kind policy; /* of that path */
};

struct datasets;

/* @usual: the policy where no path has one. NULL when memory runs out. */
struct datasets *datasets_new(enum policy_kind usual);
void datasets_free(struct datasets *datasets); /* NULL is a no-op */

/* What there is from now on; @places are copied. False when memory runs out: it stays as it was. */
bool datasets_set(struct datasets *datasets, const struct dataset_place *places, size_t count);
/* The parts of the cache. Each path keeps its number; 0 is for what shares no part, and for all beyond
 * CACHE_PARTS_MAX. */
unsigned datasets_part(const struct datasets *datasets, unsigned dataset);
unsigned datasets_part_count(const struct datasets *datasets); /* with 0 */
struct part_rule datasets_rule(const struct datasets *datasets, unsigned part);
/* The number of the one that a file belongs to; the same for ever. 0: none. */
unsigned datasets_find(const struct datasets *datasets, int64_t mount_id, const char *ufs_path);
/* Somebody read something of it. Worker.CacheHitsPerPath, Worker.CacheMissesPerPath, and what was to be expected:
 * Worker.CacheHitsExpectedPerPath. 0: no-op. */
void datasets_count(struct datasets *datasets, unsigned dataset, bool hit);
/* A read of it was in the sample, and had this @chance of a hit. The last ones say what is expected. */
void datasets_expect(struct datasets *datasets, unsigned dataset, double chance);
/* Set Worker.CachePolicyPerPath to what is in force now. */
void datasets_show_policies(struct datasets *datasets, const struct cache_parts *parts);

#endif
