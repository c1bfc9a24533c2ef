/* Replicas that are missing are made anew: of files with a replication_min, and, before a worker leaves, of what
 * only it has. */
#ifndef ALX_MASTER_REPLICAS_H
#define ALX_MASTER_REPLICAS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/status.h"

struct master;

enum replicas_of {
    REPLICAS_WANTED, /* of files with a replication_min or, until persisted, a replication_durable */
    REPLICAS_LEAVING, /* of files that no under file system has, on workers that leave */
};
/* Have workers copy what is missing, one block after the other. Ends early when *stop. Waits for the workers: call
 * it in a pool. */
void replicas_make(struct master *master, enum replicas_of which, const _Atomic bool *stop);
/* Have workers move the files that are pinned to media, and lie on others. As replicas_make(). */
void replicas_move_pinned(struct master *master, const _Atomic bool *stop);

/* How many files would be lost with this worker. Waits for the metastore. */
uint64_t replicas_only_on(struct master *master, int64_t worker_id);

#endif
