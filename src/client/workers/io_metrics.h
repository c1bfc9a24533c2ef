/* Counts this client's I/O on local cache files, which no worker sees. Like Alluxio's clients, it
 * reports the increments to the master (Client.BytesReadLocal, .BytesWrittenLocal) every
 * alluxio.user.metrics.heartbeat.interval and on exit. Thread: any. */
#ifndef ALX_CLIENT_IO_METRICS_H
#define ALX_CLIENT_IO_METRICS_H

#include "common/rpc/client/master_link.h"

struct io_metrics;

/* @conf and @master are borrowed. NULL: alluxio.user.metrics.collection.enabled is false, or there
 * is no memory or thread for it; nothing is counted then. */
struct io_metrics *io_metrics_new(const struct conf *conf, struct master_link *master);
/* Send a last report, waiting at most a second, and free @io_metrics. */
void io_metrics_free(struct io_metrics *io_metrics);

/* NULL is a no-op. */
void io_metrics_add_read(struct io_metrics *io_metrics, uint64_t bytes);
void io_metrics_add_written(struct io_metrics *io_metrics, uint64_t bytes);

#endif
