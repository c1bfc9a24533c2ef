/* The IDs of the workers that this master knew when it last ran, kept in the file `workers` in its
 * journal folder. Block locations are not journaled, so a starting master cannot distinguish a lost
 * file from one whose worker has not registered yet. With the roster it can, as soon as those
 * workers have reported; without it, only after alluxio.master.worker.timeout. Thread: one at a
 * time; the calls block. */
#ifndef ALX_MASTER_ROSTER_H
#define ALX_MASTER_ROSTER_H

#include <limits.h>

#include "master/blocks/block_master.h"

struct roster {
    /* Private. */
    char path[PATH_MAX];
    struct buf saved; /* the file's contents, as sorted int64_t */
};

/* Read the file, if there is one, and pass it to block_master_expect(). */
void roster_init(struct roster *roster, const struct conf *conf, struct block_master *blocks);
/* Write the file if the workers have changed. A failure is logged, and the next call retries. */
void roster_save(struct roster *roster, struct block_master *blocks);
void roster_deinit(struct roster *roster);

#endif
