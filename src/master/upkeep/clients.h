/* The clients that sent a metrics heartbeat in the last minute, and their load. Like the metrics
 * registry, the table is process-wide. It holds at most CLIENTS_MAX entries, and then drops the one
 * with the oldest heartbeat. Thread: any. */
#ifndef ALX_MASTER_CLIENTS_H
#define ALX_MASTER_CLIENTS_H

#include <stdbool.h>
#include <stddef.h>

#include "alluxio/metric_master.pb-c.h"
#include "common/base/clock.h"

#define CLIENTS_MAX 16384u       /* about 10 MB */
#define CLIENTS_SILENT_MS 60000u /* clients report every 10 s */

enum client_load { CLIENT_REQUESTS, CLIENT_READ_BYTES, CLIENT_WRITTEN_BYTES, CLIENT_LOADS };

/* Long texts are truncated. Alluxio's Java clients report no program, pid, version or start. */
struct client_info {
    char app_id[64], user[64];
    char host[72]; /* as reported, or else the peer's IP address */
    char program[32], pid[12], version[32];
    char mount_point[256]; /* "": not a FUSE mount */
    int64_t start_ms;      /* wall time, as reported, or else of the first heartbeat */
    uint64_t seen_ms;      /* monotonic time of the last heartbeat */
    bool exited;
    double totals[CLIENT_LOADS]; /* since the first heartbeat that this master received */
    double rates[CLIENT_LOADS];  /* per second, between the last two heartbeats */
};

/* Record the heartbeat @report of @user from @peer ("address:port"). A report without a source is
 * ignored, and so is a new client if memory runs out. */
void clients_record(const struct clock *clock, const char *user, const char *peer,
                    const Alluxio__Grpc__Metric__ClientMetrics *report);
size_t clients_count(const struct clock *clock);
/* Return a copy of the table, which the caller frees, or NULL if out of memory. */
struct client_info *clients_list(const struct clock *clock, size_t *out_count);

#endif
