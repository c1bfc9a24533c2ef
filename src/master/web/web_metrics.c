/* The data of Alluxio's metrics page, derived from the metrics in /metrics/json/. */
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <time.h>

#include "common/base/format.h"
#include "master/upkeep/master_metrics.h"
#include "master/web/web_internal.h"

static int64_t value(const json_t *metrics, const char *name)
{
    return (int64_t)json_integer_value(json_object_get(metrics, name));
}

/* Return {UFS: value} for the per-UFS metrics with @prefix. */
static json_t *per_ufs(json_t *metrics, const char *prefix)
{
    json_t *object = json_object(), *figure;
    size_t bytes = strlen(prefix);
    const char *name;

    json_object_foreach(metrics, name, figure)
    {
        if (strncmp(name, prefix, bytes) == 0) {
            (void)json_object_set_new(object, name + bytes, web_size(json_integer_value(figure)));
        }
    }
    return object;
}

/* Return the RPC counters, whose names end in "Ops", or with !@calls the other counters. */
static json_t *operations(bool calls)
{
    json_t *all = web_counters("Master."), *object = json_object(), *counter;
    const char *name;

    json_object_foreach(all, name, counter)
    {
        size_t bytes = strlen(name);

        if ((bytes > 3 && strcmp(name + bytes - 3, "Ops") == 0) == calls) {
            (void)json_object_set(object, name, counter);
        }
    }
    json_decref(all);
    return object;
}

static void add_sums(json_t *page, const json_t *metrics)
{
    static const struct {
        const char *field, *metric;
    } sums[] = {
        {"totalBytesReadLocal", "Cluster.BytesReadLocal"},
        {"totalBytesReadLocalThroughput", "Cluster.BytesReadLocalThroughput"},
        {"totalBytesReadDomainSocket", "Cluster.BytesReadDomain"},
        {"totalBytesReadDomainSocketThroughput", "Cluster.BytesReadDomainThroughput"},
        {"totalBytesReadRemote", "Cluster.BytesReadRemote"},
        {"totalBytesReadRemoteThroughput", "Cluster.BytesReadRemoteThroughput"},
        {"totalBytesReadUfs", "Cluster.BytesReadUfsAll"},
        {"totalBytesReadUfsThroughput", "Cluster.BytesReadUfsThroughput"},
        {"totalBytesWrittenAlluxio", "Cluster.BytesWrittenRemote"},
        {"totalBytesWrittenAlluxioThroughput", "Cluster.BytesWrittenRemoteThroughput"},
        {"totalBytesWrittenRemote", "Cluster.BytesWrittenRemote"},
        {"totalBytesWrittenRemoteThroughput", "Cluster.BytesWrittenRemoteThroughput"},
        {"totalBytesWrittenLocal", "Cluster.BytesWrittenLocal"},
        {"totalBytesWrittenLocalThroughput", "Cluster.BytesWrittenLocalThroughput"},
        {"totalBytesWrittenDomainSocket", "Cluster.BytesWrittenDomain"},
        {"totalBytesWrittenDomainSocketThroughput", "Cluster.BytesWrittenDomainThroughput"},
        {"totalBytesWrittenUfs", "Cluster.BytesWrittenUfsAll"},
        {"totalBytesWrittenUfsThroughput", "Cluster.BytesWrittenUfsThroughput"},
    };

    for (size_t i = 0; i < sizeof(sums) / sizeof(sums[0]); i++) {
        (void)json_object_set_new(page, sums[i].field, web_size(value(metrics, sums[i].metric)));
    }
}

/* Add to @disk the device and mount point that contain @folder, a real path. */
static void add_device(json_t *disk, const char *folder)
{
    FILE *table = setmntent("/proc/self/mounts", "re");
    char line[2 * PATH_MAX];
    struct mntent entry;
    size_t longest = 0;

    if (table == NULL) {
        return;
    }
    while (getmntent_r(table, &entry, line, sizeof(line)) != NULL) {
        size_t bytes = strcmp(entry.mnt_dir, "/") == 0 ? 0 : strlen(entry.mnt_dir);

        /* A later mount at the same point hides an earlier one. */
        if (bytes >= longest && strncmp(folder, entry.mnt_dir, bytes) == 0 &&
            (folder[bytes] == '/' || folder[bytes] == '\0')) {
            longest = bytes;
            (void)json_object_set_new(disk, "diskPath", web_text(entry.mnt_fsname));
            (void)json_object_set_new(disk, "mountPath", web_text(entry.mnt_dir));
        }
    }
    (void)endmntent(table); /* read-only */
}

/* Return the usage of the journal's disk as df(1) reports it, or an empty array on failure. */
static json_t *journal_disks(const struct conf *conf)
{
    char folder[PATH_MAX];
    struct statvfs space;
    uint64_t usable;
    json_t *disk;

    if (realpath(conf_string(conf, CONF_ALLUXIO_MASTER_JOURNAL_FOLDER), folder) == NULL ||
        statvfs(folder, &space) != 0) {
        return json_array();
    }
    usable = space.f_blocks - space.f_bfree + space.f_bavail;
    disk =
        json_pack("{s:I, s:I, s:I, s:f}", "totalAllocatedBytes",
                  (json_int_t)(space.f_blocks * space.f_frsize), "usedBytes",
                  (json_int_t)((space.f_blocks - space.f_bfree) * space.f_frsize), "availableBytes",
                  (json_int_t)(space.f_bavail * space.f_frsize), "percentAvailable",
                  usable == 0 ? 0 : 100.0 * (double)space.f_bavail / (double)usable);
    add_device(disk, folder);
    return json_pack("[o]", disk);
}

/* Format a time as ISO 8601, in UTC. */
static json_t *checkpoint_time(int64_t wall_ms)
{
    time_t seconds = (time_t)(wall_ms / 1000);
    struct tm parts;
    char text[64];

    if (wall_ms <= 0 || gmtime_r(&seconds, &parts) == NULL ||
        strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%S", &parts) == 0) {
        return json_string("N/A");
    }
    return json_sprintf("%s.%03dZ", text, (int)(wall_ms % 1000));
}

static void add_journal(json_t *page, const json_t *metrics, const struct conf *conf)
{
    (void)json_object_set_new(page, "journalDiskMetrics", journal_disks(conf));
    (void)json_object_set_new(page, "journalEntriesSinceCheckpoint",
                              json_integer(value(metrics, "Master.JournalEntriesSinceCheckPoint")));
    (void)json_object_set_new(page, "journalLastCheckpointTime",
                              checkpoint_time(value(metrics, "Master.JournalLastCheckPointTime")));
}

static json_t *share(int64_t part, int64_t total)
{
    return json_sprintf("%.2f", total <= 0 ? 0 : 100.0 * (double)part / (double)total);
}

int web_shown_metrics(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct master_web *web = context;
    json_t *metrics = web_metrics();
    int64_t local = value(metrics, "Cluster.BytesReadLocal") +
                    value(metrics, "Cluster.BytesReadDirect") +
                    value(metrics, "Cluster.BytesReadDomain");
    int64_t remote = value(metrics, "Cluster.BytesReadRemote");
    int64_t missed = value(metrics, "Cluster.BytesReadUfsAll"), all = local + remote + missed;
    int used = web_percent(value(metrics, "Cluster.CapacityUsed"),
                           value(metrics, "Cluster.CapacityTotal"));
    int ufs_used = web_percent(master_metrics_root_ufs_used(), master_metrics_root_ufs_total());
    json_t *page = json_pack(
        "{s:o, s:o, s:o, s:i, s:i, s:i, s:i, s:o, s:o, s:o, s:o, s:{}, s:o}", "cacheHitLocal",
        share(local, all), "cacheHitRemote", share(remote, all), "cacheMiss", share(missed, all),
        "masterCapacityUsedPercentage", used, "masterCapacityFreePercentage", 100 - used,
        "masterUnderfsCapacityUsedPercentage", ufs_used, "masterUnderfsCapacityFreePercentage",
        100 - ufs_used, "operationMetrics", operations(false), "rpcInvocationMetrics",
        operations(true), "ufsReadSize", per_ufs(metrics, "Cluster.BytesReadPerUfs.UFS:"),
        "ufsWriteSize", per_ufs(metrics, "Cluster.BytesWrittenPerUfs.UFS:"), "ufsOps",
        "timeSeriesMetrics", web_series_json(web->site.series));

    (void)request;
    (void)json_object_update_new(
        page, json_pack("{s:I, s:I}", "cacheHits", (json_int_t)value(metrics, "Cluster.CacheHits"),
                        "cacheMisses", (json_int_t)value(metrics, "Cluster.CacheMisses")));
    add_sums(page, metrics);
    add_journal(page, metrics, web->master->conf);
    json_decref(metrics);
    return web_reply(answer, page);
}
