/* Clean up after FUSE mounts that died while overwriting or modifying a file, in the cases that no
 * worker can handle: the mount had no local worker, or the worker lost its tier.
 *
 * An incomplete file is abandoned once its mount has not polled for changes, and no worker has
 * reported it, for alluxd.master.abandoned.write.timeout. Then:
 * - An overwrite that was never synced is reverted to the UFS version.
 * - A staging file's claim is released, unless a worker is lost: it may return with the synced
 *   data.
 *
 * Thread: one at a time; the check blocks on UFSs and the journal. */
#ifndef ALX_MASTER_ABANDONED_H
#define ALX_MASTER_ABANDONED_H

#include <stdatomic.h>

#include "common/base/map.h"

struct master;

/* Zero-initialize. */
struct abandoned {
    struct map suspects; /* file id -> monotonic ms since which it has seemed abandoned */
    uint64_t lead_term;  /* the term in which they were found */
};

/* Check every incomplete file once. What fails is left for the next check. */
void abandoned_check(struct abandoned *abandoned, struct master *master, const _Atomic bool *stop);
void abandoned_deinit(struct abandoned *abandoned);

#endif
