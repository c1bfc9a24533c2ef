/* Persists unpersisted files in memory before the worker stops. A tmpfs survives a worker restart,
 * but the host may be going down too.
 *
 * Thread: the one that stops the worker. */
#ifndef ALX_WORKER_DRAIN_H
#define ALX_WORKER_DRAIN_H

#include "worker/parts.h"

/* Return true if a storage directory lies on a tmpfs or ramfs. */
bool drain_is_needed(const struct worker *worker);

/* Have the master persist these files now, wait while that makes progress, and log those that are
 * left. Call it when no new writes begin, while the RPC server and the heartbeats still run.
 *
 * The wait ends when every file is persisted or has failed several times, when no master answers,
 * or after alluxio.worker.network.shutdown.timeout without progress. That timeout grows with the
 * size of the files, since a UFS shows no progress while it commits one. */
void drain_run(struct worker *worker);

#endif
