/* What this client reads and writes in the cache files of its host. No worker sees it, so the
 * client counts it and tells the master, as Alluxio's do (Client.BytesReadLocal,
 * .BytesWrittenLocal): what came since the last time, every alluxio.user.metrics.heartbeat.interval
 * and at the end. Thread: any. */
#ifndef ALX_CLIENT_IO_METRICS_H
#define ALX_CLIENT_IO_METRICS_H

#include "common/rpc/client/master_link.h"

struct io_metrics;

/* @conf and @master are borrowed. NULL: alluxio.user.metrics.collection.enabled is false, or there
 * is no memory or thread for it; nothing is counted then. */
struct io_metrics *io_metrics_new(const struct conf *conf, struct master_link *master);
/* Tells the rest first, for at most a second. */
void io_metrics_free(struct io_metrics *io_metrics);

/* NULL is a no-op. */
void io_metrics_add_read(struct io_metrics *io_metrics, uint64_t bytes);
void io_metrics_add_written(struct io_metrics *io_metrics, uint64_t bytes);

#endif
