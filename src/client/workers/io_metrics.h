/* What this client reads and writes in the cache files of its host. No worker sees it, so the
 * client counts it and tells the master, as Alluxio's do (Client.BytesReadLocal,
 * .BytesWrittenLocal): what came since the last time, every alluxio.user.metrics.heartbeat.interval
 * and at the end. Thread: any. */
#ifndef ALX_CLIENT_IO_METRICS_H
#define ALX_CLIENT_IO_METRICS_H

#include "common/rpc/client/master_link.h"

struct traffic;

/* @conf and @master are borrowed. NULL: alluxio.user.metrics.collection.enabled is false, or there
 * is no memory or thread for it; nothing is counted then. */
struct traffic *traffic_new(const struct conf *conf, struct master_link *master);
/* Tells the rest first, for at most a second. */
void traffic_free(struct traffic *traffic);

/* NULL is a no-op. */
void traffic_add_read(struct traffic *traffic, uint64_t bytes);
void traffic_add_written(struct traffic *traffic, uint64_t bytes);

#endif
