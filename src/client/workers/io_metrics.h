/* Counts this client's I/O and requests. Like Alluxio's clients, it reports the increments to the
 * master every alluxio.user.metrics.heartbeat.interval and on exit. Each report also describes the
 * process, for the master's list of clients (master/upkeep/clients.h). Thread: any. */
#ifndef ALX_CLIENT_IO_METRICS_H
#define ALX_CLIENT_IO_METRICS_H

#include "common/rpc/client/master_link.h"

struct io_metrics;

/* @conf and @master are borrowed. NULL: alluxio.user.metrics.collection.enabled is false, or there
 * is no memory or thread for it; nothing is counted then. */
struct io_metrics *io_metrics_new(const struct conf *conf, struct master_link *master);
/* Send a last report, waiting at most a second, and free @io_metrics. */
void io_metrics_free(struct io_metrics *io_metrics);

enum io_count {
    IO_READ_LOCAL, /* bytes of local cache files, which no worker sees */
    IO_WRITTEN_LOCAL,
    IO_READ_REMOTE, /* bytes through a worker */
    IO_WRITTEN_REMOTE,
    IO_MASTER_REQUESTS,
    IO_COUNTS,
};
/* NULL is a no-op. */
void io_metrics_add(struct io_metrics *io_metrics, enum io_count kind, uint64_t amount);
/* Report, starting now, that this client serves a FUSE mount at @point. NULL is a no-op. */
void io_metrics_set_mount_point(struct io_metrics *io_metrics, const char *point);

#endif
