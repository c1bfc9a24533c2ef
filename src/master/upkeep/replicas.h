/* Re-replication: of files with a replication_min, and of data that exists only on a worker being
 * decommissioned. */
#ifndef ALX_MASTER_REPLICAS_H
#define ALX_MASTER_REPLICAS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/status.h"

struct master;

enum replicas_of {
    REPLICAS_WANTED,  /* files with a replication_min or, until persisted, a replication_durable */
    REPLICAS_LEAVING, /* unpersisted files on decommissioned workers */
};
/* Have workers create the missing replicas, one block at a time. Return early if *stop is set.
 * Blocks on workers, so call it in a pool. */
void replicas_make(struct master *master, enum replicas_of which, const _Atomic bool *stop);
/* Have workers move pinned files to their pinned media. Blocks and stops like replicas_make(). */
void replicas_move_pinned(struct master *master, const _Atomic bool *stop);

/* Return the number of files that would be lost with this worker. Blocks on the metastore. */
uint64_t replicas_only_on(struct master *master, int64_t worker_id);

#endif
