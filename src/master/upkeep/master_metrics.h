/* Master.* and Cluster.* gauges that are read from the master's parts. */
#ifndef ALX_MASTER_MASTER_METRICS_H
#define ALX_MASTER_MASTER_METRICS_H

#include <stdint.h>

struct master;

/* The gauges read @master until the process ends, or until this is called for another one: stop
 * whatever renders metrics before @master is freed. */
void master_metrics_register(struct master *master);
/* The tiers of the cluster; now and then. */
void master_metrics_refresh(struct master *master);
/* Bytes of the root mount's UFS; -1: unknown. */
void master_metrics_set_root_ufs(int64_t total_bytes, int64_t used_bytes);
int64_t master_metrics_root_ufs_total(void);
int64_t master_metrics_root_ufs_used(void);

/* The last backup that this process took, or restored. Any thread. */
enum master_backup_kind { MASTER_BACKUP_TAKEN, MASTER_BACKUP_RESTORED };
struct master_backup {
    uint64_t inodes, took_ms;
};
void master_metrics_set_backup(enum master_backup_kind kind, struct master_backup backup);

#endif
