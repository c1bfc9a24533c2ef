/* Cleanup after mounts that died while they overwrote or changed a file, where no worker can do it:
 * the mount had no local worker, or the worker lost its tier.
 *
 * An incomplete file counts as abandoned once its mount has not polled for changes, and no worker has
 * reported it, for alluxd.master.abandoned.write.timeout. Then:
 *
 *   an overwrite that was never synced   the name shows the UFS version again
 *   a staging file that holds a claim    the claim ends, unless a worker is lost: that one may return
 *                                        with the synced data
 *
 * Thread: one at a time; the check waits for UFSs and the journal. */
#ifndef ALX_MASTER_ABANDONED_H
#define ALX_MASTER_ABANDONED_H

#include <stdatomic.h>

#include "common/base/map.h"

struct master;

/* Zeroed at first. */
struct abandoned {
    struct map suspects; /* file id -> monotonic ms since which it has seemed abandoned */
    uint64_t lead_term;  /* in which they were found */
};

/* Check every incomplete file once. What fails is left for the next check. */
void abandoned_check(struct abandoned *abandoned, struct master *master, const _Atomic bool *stop);
void abandoned_deinit(struct abandoned *abandoned);

#endif
