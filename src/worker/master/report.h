/* Blocks added and removed since the last report to each master. The latest change of a block wins.
 *
 * Thread: any; does no I/O. */
#ifndef ALX_WORKER_REPORT_H
#define ALX_WORKER_REPORT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/map.h"
#include "worker/store/tier.h"

struct report;

/* Track @masters masters now and up to @masters_max later. Return NULL if out of memory. */
struct report *report_new(unsigned masters, unsigned masters_max);
/* Track changes for @masters masters from now on. */
void report_grow(struct report *report, unsigned masters);
void report_free(struct report *report); /* NULL is a no-op */

void report_added(struct report *report, uint64_t block_id, const struct tier_dir *dir);
void report_removed(struct report *report, uint64_t block_id);

/* Block id -> the directory it was added to, or REPORT_REMOVED. The caller owns the map. */
#define REPORT_REMOVED ((void *)&report_removed_mark)
extern char report_removed_mark;
struct map report_take(struct report *report, unsigned master);
/* Requeue @changes after a failed heartbeat, taking ownership. Newer changes win. */
void report_put_back(struct report *report, unsigned master, struct map *changes);
/* Return and clear the flag that a change was lost for lack of memory. If it was set, the worker
 * must register again. */
bool report_overflowed(struct report *report, unsigned master);

#endif
