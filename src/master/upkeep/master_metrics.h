/* Master.* and Cluster.* gauges that are read from the master's components. */
#ifndef ALX_MASTER_MASTER_METRICS_H
#define ALX_MASTER_MASTER_METRICS_H

#include <stdint.h>

struct master;

/* Register the gauges. They read @master until the process ends or another master is registered, so
 * stop rendering metrics before freeing it. */
void master_metrics_register(struct master *master);
/* Update the per-tier gauges. Call periodically. */
void master_metrics_refresh(struct master *master);
/* Capacity and usage of the root UFS; -1: unknown. */
void master_metrics_set_root_ufs(int64_t total_bytes, int64_t used_bytes);
int64_t master_metrics_root_ufs_total(void);
int64_t master_metrics_root_ufs_used(void);

/* Record the last backup that this process took or restored. Any thread. */
enum master_backup_kind { MASTER_BACKUP_TAKEN, MASTER_BACKUP_RESTORED };
struct master_backup {
    uint64_t inodes, took_ms;
};
void master_metrics_set_backup(enum master_backup_kind kind, struct master_backup backup);

#endif
