/* Each gauge is a row of gauges[]. read_gauge() runs when metrics are rendered. */
#include "master/upkeep/master_metrics.h"

#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "common/conf/masters.h"
#include "common/metrics/metrics.h"
#include "master/parts.h"

static _Atomic int64_t root_total_bytes = -1, root_used_bytes = -1;
static struct {
    _Atomic int64_t inodes, took_ms;
} last_backups[] = {[MASTER_BACKUP_TAKEN] = {-1, -1}, [MASTER_BACKUP_RESTORED] = {-1, -1}};

static const struct master *registered;

/* The values of all gauges. A read function fills in those of one component. */
struct figures {
    int64_t paths, pinned, to_be_persisted, lost_files, replication, ttl, inode_heap;
    int64_t unpersisted_since, leader_index;
    int64_t blocks, replicas, to_remove, block_heap, capacity, used, free, workers, lost_workers;
    int64_t changes, applied, since_checkpoint, checkpoint_time, checkpoint_index, checkpoint_warn;
    int64_t journal_free, journal_free_percent, term, lag, waiting_changes, role;
    int64_t root_total, root_used, root_free, start;
    int64_t backup_inodes, backup_time, restore_inodes, restore_time;
};

/* Read the time of the oldest file waiting to be persisted. IDs ascend and each version has a new
 * one, so the first is the oldest. A file copied with its times (cp -p) may have an mtime before
 * its creation. */
static void read_oldest(const struct master *master, struct figures *out)
{
    struct inode_view inode;
    uint64_t id;

    namespace_rdlock(master->ns);
    if (namespace_set_ids(master->ns, NAMESPACE_TO_BE_PERSISTED, 0, &id, 1) == 1 &&
        namespace_get(master->ns, id, &inode)) {
        int64_t modification_ms = inode.modification_ns / 1000000;

        out->unpersisted_since =
            modification_ms > inode.creation_ms ? modification_ms : inode.creation_ms;
    }
    namespace_rdunlock(master->ns);
}

static void read_namespace(const struct master *master, struct figures *out)
{
    struct namespace *ns = master->ns;
    struct namespace_counts counts;

    namespace_rdlock(ns);
    namespace_counts(ns, &counts);
    out->paths = (int64_t)(counts.files + counts.directories);
    out->inode_heap = (int64_t)counts.heap_bytes;
    out->pinned = (int64_t)namespace_set_count(ns, NAMESPACE_PINNED);
    out->to_be_persisted = (int64_t)namespace_set_count(ns, NAMESPACE_TO_BE_PERSISTED);
    out->ttl = (int64_t)namespace_set_count(ns, NAMESPACE_TTL);
    out->lost_files = (int64_t)namespace_set_count(ns, NAMESPACE_LOST);
    out->replication = (int64_t)namespace_set_count(ns, NAMESPACE_REPLICATION);
    namespace_rdunlock(ns);
}

static void read_blocks(const struct master *master, struct figures *out)
{
    struct block_totals totals;

    block_master_totals(master->blocks, &totals);
    out->blocks = (int64_t)totals.blocks;
    out->replicas = (int64_t)totals.replicas;
    out->to_remove = (int64_t)totals.blocks_to_remove;
    out->block_heap = (int64_t)totals.table_bytes;
    out->capacity = totals.capacity_bytes;
    out->used = totals.used_bytes;
    out->free = totals.capacity_bytes - totals.used_bytes;
    out->workers = totals.live_workers;
    out->lost_workers = totals.lost_workers;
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

/* Read the leader's index among the configured RPC addresses, or -1 if there is no leader or it
 * is not listed. */
static void read_leader(const struct master *master, struct figures *out)
{
    struct conf_master masters[CONF_MASTERS_MAX];
    char address[JOURNAL_ADDRESS_BYTES];
    struct journal_status status;
    struct alx_error err;
    size_t count;

    journal_status(master->journal, &status);
    if (conf_masters(master->conf, masters, &count, &err) != ALX_OK) {
        count = 0; /* clients report this error */
    }
    out->leader_index = count == 1 && status.phase == JOURNAL_LEADER ? 0 : -1;
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(address, sizeof(address), "%.255s:%u", masters[i].host, masters[i].port);
        if (strcmp(address, status.leader_client_address) == 0) {
            out->leader_index = (int64_t)i;
            break;
        }
    }
}

static bool is_checkpoint_overdue(const struct master *master, const struct journal_status *status)
{
    int64_t age_ms = clock_wall_ms(master->clock) - status->checkpoint_wall_ms;

    return status->checkpoint_due &&
           age_ms >
               conf_ms(master->conf, CONF_ALLUXIO_MASTER_JOURNAL_CHECKPOINT_WARNING_THRESHOLD_TIME);
}

static void read_journal(const struct master *master, struct figures *out)
{
    struct journal_status status;

    journal_status(master->journal, &status);
    out->changes = (int64_t)status.changes;
    out->applied = (int64_t)status.applied_index;
    out->since_checkpoint = (int64_t)(status.applied_index - status.checkpoint_index);
    out->checkpoint_time = status.checkpoint_wall_ms;
    out->checkpoint_index = (int64_t)status.checkpoint_index;
    out->checkpoint_warn = is_checkpoint_overdue(master, &status);
    out->journal_free = (int64_t)status.free_bytes;
    out->journal_free_percent = status.free_percent;
    out->term = (int64_t)status.term;
    out->waiting_changes = (int64_t)status.waiting;
    out->lag = read_lag(master, &status);
    out->role = status.phase == JOURNAL_LEADER ? 2 : status.phase == JOURNAL_FOLLOWER ? 1 : 0;
}

/* Read what this module keeps itself. */
static void read_own(const struct master *master, struct figures *out)
{
    out->root_total = atomic_load(&root_total_bytes);
    out->root_used = atomic_load(&root_used_bytes);
    out->root_free =
        out->root_total < 0 || out->root_used < 0 ? -1 : out->root_total - out->root_used;
    out->start = master->start_ms;
    out->backup_inodes = atomic_load(&last_backups[MASTER_BACKUP_TAKEN].inodes);
    out->backup_time = atomic_load(&last_backups[MASTER_BACKUP_TAKEN].took_ms);
    out->restore_inodes = atomic_load(&last_backups[MASTER_BACKUP_RESTORED].inodes);
    out->restore_time = atomic_load(&last_backups[MASTER_BACKUP_RESTORED].took_ms);
}

#define FIGURE(field) offsetof(struct figures, field)

static const struct gauge {
    void (*read)(const struct master *master, struct figures *out);
    size_t offset; /* of the value in struct figures */
    const char *name, *help;
} gauges[] = {
    {read_namespace, FIGURE(paths), "Master.TotalPaths", "Files and directories"},
    {read_namespace, FIGURE(pinned), "Master.FilesPinned", "Pinned files"},
    {read_namespace, FIGURE(to_be_persisted), "Master.FilesToBePersisted",
     "Files waiting to be persisted"},
    {read_oldest, FIGURE(unpersisted_since), "Master.FilesToBePersistedSince",
     "Last write time of the oldest file waiting to be persisted, ms since 1970; 0: none"},
    {read_namespace, FIGURE(lost_files), "Master.LostFileCount", "Files whose data was lost"},
    {read_namespace, FIGURE(replication), "Master.ReplicationLimitedFiles",
     "Files with a replication bound"},
    {read_namespace, FIGURE(ttl), "Master.TTLInodes", "Files and directories with a TTL"},
    {read_namespace, FIGURE(inode_heap), "Master.InodeHeapSize", "Bytes of memory for inodes"},
    {read_blocks, FIGURE(blocks), "Master.UniqueBlocks", "Blocks that some worker holds"},
    {read_blocks, FIGURE(replicas), "Master.BlockReplicaCount", "Copies of blocks on workers"},
    {read_blocks, FIGURE(to_remove), "Master.ToRemoveBlockCount",
     "Blocks pending removal on workers"},
    {read_blocks, FIGURE(block_heap), "Master.BlockHeapSize",
     "Bytes of memory for block locations"},
    {read_blocks, FIGURE(capacity), "Cluster.CapacityTotal", "Bytes of all live workers"},
    {read_blocks, FIGURE(used), "Cluster.CapacityUsed", "Used bytes of all live workers"},
    {read_blocks, FIGURE(free), "Cluster.CapacityFree", "Free bytes of all live workers"},
    {read_blocks, FIGURE(workers), "Cluster.Workers", "Live workers"},
    {read_blocks, FIGURE(lost_workers), "Cluster.LostWorkers", "Lost workers"},
    {read_journal, FIGURE(changes), "Master.JournalSequenceNumber",
     "Changes applied since the start"},
    {read_journal, FIGURE(applied), "Master.JournalLastAppliedCommitIndex",
     "Raft index applied last"},
    {read_journal, FIGURE(since_checkpoint), "Master.JournalEntriesSinceCheckPoint",
     "Raft entries since the last checkpoint"},
    {read_journal, FIGURE(checkpoint_time), "Master.JournalLastCheckPointTime",
     "When the last checkpoint was taken, ms since 1970"},
    {read_journal, FIGURE(checkpoint_index), "Master.EmbeddedJournalSnapshotLastIndex",
     "Raft index of the last checkpoint, taken here or fetched"},
    {read_journal, FIGURE(checkpoint_warn), "Master.JournalCheckpointWarn",
     "1: a checkpoint is due, and the last one is older than "
     "alluxio.master.journal.checkpoint.warning.threshold.time"},
    {read_journal, FIGURE(journal_free), "Master.JournalFreeBytes",
     "Free bytes on the journal's disk"},
    {read_journal, FIGURE(journal_free_percent), "Master.JournalFreePercent",
     "Free space on the journal's disk, in percent"},
    {read_journal, FIGURE(term), "Master.JournalTerm", "Current Raft term"},
    {read_journal, FIGURE(lag), "Master.JournalLagEntries",
     "Raft entries committed but not applied; on the leader, the largest lag of a standby"},
    {read_journal, FIGURE(waiting_changes), "Master.JournalWaitingChanges",
     "Namespace changes waiting for the journal"},
    {read_journal, FIGURE(role), "Master.RoleId", "0 unavailable, 1 standby, 2 primary"},
    {read_leader, FIGURE(leader_index), "Cluster.LeaderIndex",
     "Index of the leader among the configured masters"},
    {read_own, FIGURE(root_total), "Cluster.RootUfsCapacityTotal",
     "Bytes of the root UFS, -1 unknown"},
    {read_own, FIGURE(root_used), "Cluster.RootUfsCapacityUsed",
     "Used bytes of the root UFS, -1 unknown"},
    {read_own, FIGURE(root_free), "Cluster.RootUfsCapacityFree",
     "Free bytes of the root UFS, -1 unknown"},
    {read_own, FIGURE(start), "Master.StartTime", "When this master started, ms since 1970"},
    {read_own, FIGURE(backup_inodes), "Master.LastBackupEntriesCount",
     "Inodes in the last backup that this master took, -1 none"},
    {read_own, FIGURE(backup_time), "Master.LastBackupTimeMs",
     "Duration of the last backup in ms, -1 none"},
    {read_own, FIGURE(restore_inodes), "Master.LastBackupRestoreCount",
     "Inodes that this master restored from a backup, -1 none"},
    {read_own, FIGURE(restore_time), "Master.LastBackupRestoreTimeMs",
     "Duration of the last restore in ms, -1 none"},
};

static int64_t read_gauge(void *context)
{
    const struct gauge *gauge = context;
    struct figures figures = {0};

    gauge->read(registered, &figures);
    return *(const int64_t *)((const char *)&figures + gauge->offset);
}

/* Return true if this master exports the metric. As in Alluxio, only the leader exports Cluster.*,
 * because dashboards sum over all masters. */
static bool should_export(const char *name)
{
    return strncmp(name, "Cluster.", strlen("Cluster.")) != 0 ||
           strcmp(name, "Cluster.LeaderIndex") == 0 ||
           journal_phase(registered->journal) == JOURNAL_LEADER;
}

void master_metrics_register(struct master *master)
{
    registered = master;
    for (size_t i = 0; i < sizeof(gauges) / sizeof(gauges[0]); i++) {
        metric_gauge_fn(gauges[i].name, gauges[i].help, read_gauge, (void *)&gauges[i]);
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
