/* Each gauge is a row of gauges[]. read_gauge() runs when metrics are rendered. The order of enum
 * figure determines which component it reads. */
#include "master/upkeep/master_metrics.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "common/conf/masters.h"
#include "common/metrics/metrics.h"
#include "master/parts.h"

static _Atomic int64_t root_total_bytes = -1, root_used_bytes = -1;
static struct {
    _Atomic int64_t inodes, took_ms;
} last_backups[] = {[MASTER_BACKUP_TAKEN] = {-1, -1}, [MASTER_BACKUP_RESTORED] = {-1, -1}};

enum figure {
    FIGURE_PATHS,
    FIGURE_PINNED,
    FIGURE_TO_BE_PERSISTED,
    FIGURE_UNPERSISTED_SINCE,
    FIGURE_LOST_FILES,
    FIGURE_REPLICATION,
    FIGURE_TTL,
    FIGURE_INODE_HEAP,
    FIGURE_BLOCKS,
    FIGURE_REPLICAS,
    FIGURE_TO_REMOVE,
    FIGURE_BLOCK_HEAP,
    FIGURE_CAPACITY,
    FIGURE_USED,
    FIGURE_FREE,
    FIGURE_WORKERS,
    FIGURE_LOST_WORKERS,
    FIGURE_CHANGES,
    FIGURE_APPLIED,
    FIGURE_SINCE_CHECKPOINT,
    FIGURE_CHECKPOINT_TIME,
    FIGURE_CHECKPOINT_INDEX,
    FIGURE_CHECKPOINT_WARN,
    FIGURE_JOURNAL_FREE,
    FIGURE_JOURNAL_FREE_PERCENT,
    FIGURE_TERM,
    FIGURE_LAG,
    FIGURE_WAITING_CHANGES,
    FIGURE_ROLE,
    FIGURE_LEADER_INDEX,
    FIGURE_ROOT_TOTAL,
    FIGURE_ROOT_USED,
    FIGURE_ROOT_FREE,
    FIGURE_START,
    FIGURE_BACKUP_INODES,
    FIGURE_BACKUP_TIME,
    FIGURE_RESTORE_INODES,
    FIGURE_RESTORE_TIME,
    FIGURES,
};

static struct gauge {
    const char *name, *help;
    const struct master *master;
} gauges[FIGURES] = {
    [FIGURE_PATHS] = {"Master.TotalPaths", "Files and directories"},
    [FIGURE_PINNED] = {"Master.FilesPinned", "Pinned files"},
    [FIGURE_TO_BE_PERSISTED] = {"Master.FilesToBePersisted", "Files waiting to be persisted"},
    [FIGURE_UNPERSISTED_SINCE] =
        {"Master.FilesToBePersistedSince",
         "Last write time of the oldest file waiting to be persisted, ms since 1970; 0: none"},
    [FIGURE_LOST_FILES] = {"Master.LostFileCount", "Files whose data was lost"},
    [FIGURE_REPLICATION] = {"Master.ReplicationLimitedFiles", "Files with a replication bound"},
    [FIGURE_TTL] = {"Master.TTLInodes", "Files and directories with a TTL"},
    [FIGURE_INODE_HEAP] = {"Master.InodeHeapSize", "Bytes of memory for inodes"},
    [FIGURE_BLOCKS] = {"Master.UniqueBlocks", "Blocks that some worker holds"},
    [FIGURE_REPLICAS] = {"Master.BlockReplicaCount", "Copies of blocks on workers"},
    [FIGURE_TO_REMOVE] = {"Master.ToRemoveBlockCount", "Blocks pending removal on workers"},
    [FIGURE_BLOCK_HEAP] = {"Master.BlockHeapSize", "Bytes of memory for block locations"},
    [FIGURE_CAPACITY] = {"Cluster.CapacityTotal", "Bytes of all live workers"},
    [FIGURE_USED] = {"Cluster.CapacityUsed", "Used bytes of all live workers"},
    [FIGURE_FREE] = {"Cluster.CapacityFree", "Free bytes of all live workers"},
    [FIGURE_WORKERS] = {"Cluster.Workers", "Live workers"},
    [FIGURE_LOST_WORKERS] = {"Cluster.LostWorkers", "Lost workers"},
    [FIGURE_CHANGES] = {"Master.JournalSequenceNumber", "Changes applied since the start"},
    [FIGURE_APPLIED] = {"Master.JournalLastAppliedCommitIndex", "Raft index applied last"},
    [FIGURE_SINCE_CHECKPOINT] = {"Master.JournalEntriesSinceCheckPoint",
                                 "Raft entries since the last checkpoint"},
    [FIGURE_CHECKPOINT_TIME] = {"Master.JournalLastCheckPointTime",
                                "When the last checkpoint was taken, ms since 1970"},
    [FIGURE_CHECKPOINT_INDEX] = {"Master.EmbeddedJournalSnapshotLastIndex",
                                 "Raft index of the last checkpoint, taken here or fetched"},
    [FIGURE_CHECKPOINT_WARN] = {"Master.JournalCheckpointWarn",
                                "1: a checkpoint is due, and the last one is older than "
                                "alluxio.master.journal.checkpoint.warning.threshold.time"},
    [FIGURE_JOURNAL_FREE] = {"Master.JournalFreeBytes", "Free bytes on the journal's disk"},
    [FIGURE_JOURNAL_FREE_PERCENT] = {"Master.JournalFreePercent",
                                     "Free space on the journal's disk, in percent"},
    [FIGURE_TERM] = {"Master.JournalTerm", "Current Raft term"},
    [FIGURE_LAG] =
        {"Master.JournalLagEntries",
         "Raft entries committed but not applied; on the leader, the largest lag of a standby"},
    [FIGURE_WAITING_CHANGES] = {"Master.JournalWaitingChanges",
                                "Namespace changes waiting for the journal"},
    [FIGURE_ROLE] = {"Master.RoleId", "0 unavailable, 1 standby, 2 primary"},
    [FIGURE_LEADER_INDEX] = {"Cluster.LeaderIndex",
                             "Index of the leader among the configured masters"},
    [FIGURE_ROOT_TOTAL] = {"Cluster.RootUfsCapacityTotal", "Bytes of the root UFS, -1 unknown"},
    [FIGURE_ROOT_USED] = {"Cluster.RootUfsCapacityUsed", "Used bytes of the root UFS, -1 unknown"},
    [FIGURE_ROOT_FREE] = {"Cluster.RootUfsCapacityFree", "Free bytes of the root UFS, -1 unknown"},
    [FIGURE_START] = {"Master.StartTime", "When this master started, ms since 1970"},
    [FIGURE_BACKUP_INODES] = {"Master.LastBackupEntriesCount",
                              "Inodes in the last backup that this master took, -1 none"},
    [FIGURE_BACKUP_TIME] = {"Master.LastBackupTimeMs",
                            "Duration of the last backup in ms, -1 none"},
    [FIGURE_RESTORE_INODES] = {"Master.LastBackupRestoreCount",
                               "Inodes that this master restored from a backup, -1 none"},
    [FIGURE_RESTORE_TIME] = {"Master.LastBackupRestoreTimeMs",
                             "Duration of the last restore in ms, -1 none"},
};

/* Return the time of the oldest file waiting to be persisted. IDs ascend and each version has a new
 * one, so the first is the oldest. A file copied with its times (cp -p) may have an mtime before
 * its creation. */
static int64_t read_unpersisted_since(struct namespace *ns)
{
    struct inode_view inode;
    int64_t modification_ms;
    uint64_t id;

    if (namespace_set_ids(ns, NAMESPACE_TO_BE_PERSISTED, 0, &id, 1) != 1 ||
        !namespace_get(ns, id, &inode)) {
        return 0;
    }
    modification_ms = inode.modification_ns / 1000000;
    return modification_ms > inode.creation_ms ? modification_ms : inode.creation_ms;
}

static int64_t read_namespace(const struct master *master, enum figure figure)
{
    struct namespace *ns = master->ns;
    struct namespace_counts counts;
    uint64_t value = 0;

    namespace_rdlock(ns);
    switch (figure) {
    case FIGURE_PATHS:
        namespace_counts(ns, &counts);
        value = counts.files + counts.directories;
        break;
    case FIGURE_INODE_HEAP:
        namespace_counts(ns, &counts);
        value = counts.heap_bytes;
        break;
    case FIGURE_PINNED:
        value = namespace_set_count(ns, NAMESPACE_PINNED);
        break;
    case FIGURE_TO_BE_PERSISTED:
        value = namespace_set_count(ns, NAMESPACE_TO_BE_PERSISTED);
        break;
    case FIGURE_UNPERSISTED_SINCE:
        value = (uint64_t)read_unpersisted_since(ns);
        break;
    case FIGURE_TTL:
        value = namespace_set_count(ns, NAMESPACE_TTL);
        break;
    case FIGURE_LOST_FILES:
        value = namespace_set_count(ns, NAMESPACE_LOST);
        break;
    default:
        value = namespace_set_count(ns, NAMESPACE_REPLICATION);
        break;
    }
    namespace_rdunlock(ns);
    return (int64_t)value;
}

static int64_t read_blocks(const struct master *master, enum figure figure)
{
    struct block_totals totals;

    block_master_totals(master->blocks, &totals);
    switch (figure) {
    case FIGURE_BLOCKS:
        return (int64_t)totals.blocks;
    case FIGURE_REPLICAS:
        return (int64_t)totals.replicas;
    case FIGURE_TO_REMOVE:
        return (int64_t)totals.blocks_to_remove;
    case FIGURE_BLOCK_HEAP:
        return (int64_t)totals.table_bytes;
    case FIGURE_CAPACITY:
        return totals.capacity_bytes;
    case FIGURE_USED:
        return totals.used_bytes;
    case FIGURE_FREE:
        return totals.capacity_bytes - totals.used_bytes;
    case FIGURE_WORKERS:
        return totals.live_workers;
    default:
        return totals.lost_workers;
    }
}

static int64_t role_of(enum journal_phase phase)
{
    return phase == JOURNAL_LEADER ? 2 : phase == JOURNAL_FOLLOWER ? 1 : 0;
}

static int64_t read_lag(const struct master *master, const struct journal_status *status)
{
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    size_t count = journal_members(master->journal, members, JOURNAL_MEMBERS_MAX);
    uint64_t lag = status->committed_index - status->applied_index;

    for (size_t i = 0; i < count && status->phase == JOURNAL_LEADER; i++) {
        lag = members[i].lag > lag ? members[i].lag : lag;
    }
    return (int64_t)lag;
}

/* Return the leader's index among the configured RPC addresses, or -1 if there is no leader or it
 * is not listed. */
static int64_t read_leader_index(const struct master *master)
{
    struct conf_master masters[CONF_MASTERS_MAX];
    char address[JOURNAL_ADDRESS_BYTES];
    struct journal_status status;
    struct alx_error err;
    size_t count;

    journal_status(master->journal, &status);
    if (conf_masters(master->conf, masters, &count, &err) != ALX_OK) {
        return -1; /* clients report this error */
    }
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(address, sizeof(address), "%.255s:%u", masters[i].host, masters[i].port);
        if (strcmp(address, status.leader_client_address) == 0) {
            return (int64_t)i;
        }
    }
    return count == 1 && status.phase == JOURNAL_LEADER ? 0 : -1;
}

static bool is_checkpoint_overdue(const struct master *master, const struct journal_status *status)
{
    int64_t age_ms = clock_wall_ms(master->clock) - status->checkpoint_wall_ms;

    return status->checkpoint_due &&
           age_ms >
               conf_ms(master->conf, CONF_ALLUXIO_MASTER_JOURNAL_CHECKPOINT_WARNING_THRESHOLD_TIME);
}

static int64_t read_journal(const struct master *master, enum figure figure)
{
    struct journal_status status;

    journal_status(master->journal, &status);
    switch (figure) {
    case FIGURE_CHANGES:
        return (int64_t)status.changes;
    case FIGURE_APPLIED:
        return (int64_t)status.applied_index;
    case FIGURE_SINCE_CHECKPOINT:
        return (int64_t)(status.applied_index - status.checkpoint_index);
    case FIGURE_CHECKPOINT_TIME:
        return status.checkpoint_wall_ms;
    case FIGURE_CHECKPOINT_INDEX:
        return (int64_t)status.checkpoint_index;
    case FIGURE_CHECKPOINT_WARN:
        return is_checkpoint_overdue(master, &status);
    case FIGURE_JOURNAL_FREE:
        return (int64_t)status.free_bytes;
    case FIGURE_JOURNAL_FREE_PERCENT:
        return status.free_percent;
    case FIGURE_TERM:
        return (int64_t)status.term;
    case FIGURE_WAITING_CHANGES:
        return (int64_t)status.waiting;
    case FIGURE_LAG:
        return read_lag(master, &status);
    default:
        return role_of(status.phase);
    }
}

static int64_t read_gauge(void *context)
{
    const struct gauge *gauge = context;
    enum figure figure = (enum figure)(gauge - gauges);
    int64_t total = master_metrics_root_ufs_total(), used = master_metrics_root_ufs_used();

    switch (figure) {
    case FIGURE_LEADER_INDEX:
        return read_leader_index(gauge->master);
    case FIGURE_ROOT_TOTAL:
        return total;
    case FIGURE_ROOT_USED:
        return used;
    case FIGURE_ROOT_FREE:
        return total < 0 || used < 0 ? -1 : total - used;
    case FIGURE_START:
        return gauge->master->start_ms;
    case FIGURE_BACKUP_INODES:
        return atomic_load(&last_backups[MASTER_BACKUP_TAKEN].inodes);
    case FIGURE_BACKUP_TIME:
        return atomic_load(&last_backups[MASTER_BACKUP_TAKEN].took_ms);
    case FIGURE_RESTORE_INODES:
        return atomic_load(&last_backups[MASTER_BACKUP_RESTORED].inodes);
    case FIGURE_RESTORE_TIME:
        return atomic_load(&last_backups[MASTER_BACKUP_RESTORED].took_ms);
    default:
        break;
    }
    if (figure <= FIGURE_INODE_HEAP) {
        return read_namespace(gauge->master, figure);
    }
    return figure <= FIGURE_LOST_WORKERS ? read_blocks(gauge->master, figure)
                                         : read_journal(gauge->master, figure);
}

/* Return true if this master exports the metric. As in Alluxio, only the leader exports Cluster.*,
 * because dashboards sum over all masters. */
static bool should_export(const char *name)
{
    return strncmp(name, "Cluster.", strlen("Cluster.")) != 0 ||
           strcmp(name, gauges[FIGURE_LEADER_INDEX].name) == 0 ||
           journal_phase(gauges[FIGURE_ROLE].master->journal) == JOURNAL_LEADER;
}

void master_metrics_register(struct master *master)
{
    for (size_t i = 0; i < FIGURES; i++) {
        gauges[i].master = master;
        metric_gauge_fn(gauges[i].name, gauges[i].help, read_gauge, &gauges[i]);
    }
    metrics_choose_for_prometheus(should_export);
    metrics_register_process();
}

static void set_tier(const char *what, const char *help, const struct block_tier *tier,
                     int64_t bytes)
{
    char name[128];

    (void)snprintf(name, sizeof(name), "Cluster.Capacity%sTier%s", what, tier->alias);
    metric_set(metric_gauge(name, help), bytes);
}

void master_metrics_refresh(struct master *master)
{
    struct block_totals totals;

    block_master_totals(master->blocks, &totals);
    for (size_t i = 0; i < totals.tier_count; i++) {
        const struct block_tier *tier = &totals.tiers[i];

        set_tier("Total", "Bytes of this tier on live workers", tier, tier->capacity_bytes);
        set_tier("Used", "Used bytes of this tier on live workers", tier, tier->used_bytes);
        set_tier("Free", "Free bytes of this tier on live workers", tier,
                 tier->capacity_bytes - tier->used_bytes);
    }
}

void master_metrics_set_backup(enum master_backup_kind kind, struct master_backup backup)
{
    atomic_store(&last_backups[kind].took_ms, (int64_t)backup.took_ms);
    atomic_store(&last_backups[kind].inodes, (int64_t)backup.inodes);
}

void master_metrics_set_root_ufs(int64_t total_bytes, int64_t used_bytes)
{
    atomic_store(&root_total_bytes, total_bytes);
    atomic_store(&root_used_bytes, used_bytes);
}

int64_t master_metrics_root_ufs_total(void)
{
    return atomic_load(&root_total_bytes);
}

int64_t master_metrics_root_ufs_used(void)
{
    return atomic_load(&root_used_bytes);
}
