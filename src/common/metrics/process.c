/* Process metrics from the kernel, named as in Prometheus' client libraries. */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/pool.h"
#include "common/metrics/metrics.h"

static int64_t resident_bytes(void *context)
{
    FILE *file = fopen("/proc/self/statm", "re");
    long long pages = 0;

    (void)context;
    if (file != NULL) {
        if (fscanf(file, "%*d %lld", &pages) != 1) {
            pages = 0;
        }
        (void)fclose(file); /* read only */
    }
    return pages * sysconf(_SC_PAGESIZE);
}

static double cpu_seconds(void *context)
{
    struct rusage usage;

    (void)context;
    (void)getrusage(RUSAGE_SELF, &usage); /* cannot fail with valid arguments */
    return (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
           (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6;
}

static int64_t open_descriptors(void *context)
{
    DIR *dir = opendir("/proc/self/fd");
    int64_t count = -3; /* ".", ".." and the directory's own */

    (void)context;
    if (dir == NULL) {
        return 0;
    }
    while (readdir(dir) != NULL) {
        count++;
    }
    (void)closedir(dir); /* read only */
    return count;
}

static int64_t start_time(void *context)
{
    return *(const int64_t *)context;
}

struct pool_metrics {
    struct metric *time, *length;
};

/* Pools with the same name share metrics. The per-mount pools ("ufs" plus a number) count as one,
 * because numbers are never reused and Server.UfsTime already covers each UFS. */
static void *open_pool(const char *pool)
{
    const char *kind = strncmp(pool, "ufs", 3) == 0 ? "ufs" : pool;
    const struct metric_tag tags[] = {{"Pool", kind}, {NULL, NULL}};
    struct pool_metrics *metrics = malloc(sizeof(*metrics));
    char name[64];

    if (metrics != NULL) {
        (void)snprintf(name, sizeof(name), "Process.PoolQueueLength.Pool:%s", kind);
        metrics->length = metric_gauge(name, "Work that waits for a thread of its pool");
        metrics->time = metric_timer_part(
            metric_timer("Process.PoolWaitTime", "How long work waited for a thread of its pool"),
            NULL, tags);
    }
    return metrics;
}

static void pool_queued(void *opened)
{
    metric_add(((const struct pool_metrics *)opened)->length, 1);
}

static void pool_begins(void *opened, uint64_t waited_ns)
{
    const struct pool_metrics *metrics = opened;

    metric_add(metrics->length, -1);
    metric_record_ns(metrics->time, waited_ns);
}

void metrics_watch_pools(void)
{
    static const struct pool_watch watch = {open_pool, free, pool_queued, pool_begins};

    pool_set_watch(&watch);
}

void metrics_register_process(void)
{
    static int64_t started_s;

    started_s = clock_wall_ms(clock_real()) / 1000;
    metric_gauge_fn("process_resident_memory_bytes", "Resident memory", resident_bytes, NULL);
    metric_real_fn("process_cpu_seconds_total", "CPU time used, user and system", cpu_seconds,
                   NULL);
    metric_gauge_fn("process_open_fds", "Open file descriptors", open_descriptors, NULL);
    metric_gauge_fn("process_start_time_seconds", "When the process started, seconds since 1970",
                    start_time, &started_s);
}
