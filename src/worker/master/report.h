/* Blocks that came and went since each master was last told. The latest change of a block wins.
 * Thread: any; never waits for more than memory work. */
#ifndef ALX_WORKER_REPORT_H
#define ALX_WORKER_REPORT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/map.h"
#include "worker/store/tier.h"

struct report;

/* For @masters masters now, and at most @masters_max later. NULL when memory runs out. */
struct report *report_new(unsigned masters, unsigned masters_max);
/* From now on changes are noted for @masters masters. */
void report_grow(struct report *report, unsigned masters);
void report_free(struct report *report); /* NULL is a no-op */

void report_added(struct report *report, uint64_t block_id, const struct tier_dir *dir);
void report_removed(struct report *report, uint64_t block_id);

/* Block id -> the directory it was added to, or REPORT_REMOVED. The caller owns the map. */
#define REPORT_REMOVED ((void *)&report_removed_mark)
extern char report_removed_mark;
struct map report_take(struct report *report, unsigned master);
/* The master was not reached: @changes wait for the next time. Where a block changed again
 * meanwhile, the later change wins. Takes @changes. */
void report_put_back(struct report *report, unsigned master, struct map *changes);
/* Was a change not noted for want of memory? Then the worker must register again. Asking clears it. */
bool report_overflowed(struct report *report, unsigned master);

#endif
