/* One thread runs the due tasks in turn. Tasks that may block on a UFS run in a separate pool, so
 * that a hung UFS does not delay the detection of lost workers. */
#include "master/upkeep/upkeep.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/cond.h"
#include "common/base/log.h"
#include "common/conf/conf.h"
#include "master/fs/fs_moves.h"
#include "master/namespace/memory_read.h"
#include "master/parts.h"
#include "master/persist/persist.h"
#include "master/sync/active_sync.h"
#include "master/sync/ufs_sync.h"
#include "master/ufs/ufs_mounts.h"
#include "master/upkeep/abandoned.h"
#include "master/upkeep/backup.h"
#include "master/upkeep/conf_overrides.h"
#include "master/upkeep/lost_files.h"
#include "master/upkeep/master_metrics.h"
#include "master/upkeep/members.h"
#include "master/upkeep/replicas.h"
#include "master/upkeep/roster.h"
#include "master/upkeep/ttl.h"

#define TICK_MS 500u
#define WAITING_THREADS 11u /* one per blocking task */
#define WAITING_QUEUE_MAX 16u

enum chore_kind {
    CHORE_WORKERS,
    CHORE_OVERRIDES,
    CHORE_TIERS,
    CHORE_HANDLES,
    CHORE_LOST_FILES,
    CHORE_REGISTRATIONS,
    CHORE_ROSTER,
    CHORE_REPLICATION,
    CHORE_LEAVING,
    CHORE_INTEGRITY,
    CHORE_TTL,
    CHORE_ROOT_UFS,
    CHORE_CLEAN_UP,
    CHORE_SILENCE,
    CHORE_PRIORITIES,
    CHORE_BACKUP,
    CHORE_MOVES,
    CHORE_SYNC_POINTS,
    CHORE_COVERS,
    CHORE_ABANDONED,
    CHORES,
};

/* The part of a task that runs in upkeep->waiting. */
struct blocking {
    struct pool_job job;
    struct upkeep *upkeep;
    _Atomic bool running;
};

struct upkeep {
    struct master *master;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    _Atomic bool stop;    /* set under the lock */
    struct pool *waiting; /* for tasks that block on UFSs, other masters or the metastore */
    struct blocking blocking[CHORES];
    struct abandoned abandoned;
    struct lost_files lost_files;
    uint64_t lost_epoch; /* see check_after_registration() */
    struct roster roster;
    bool root_writable;        /* as run_root_ufs() last found */
    uint64_t since_ms[CHORES]; /* start of the current interval; 0: run at once */
    uint64_t keys_version;
    uint64_t conf_number,
        hurried_number; /* conf_updates.number: applied, and announced to workers */
};

/* --- Tasks --- */

static void apply_overrides(struct upkeep *upkeep)
{
    uint64_t version;

    namespace_rdlock(upkeep->master->ns);
    version = namespace_keys_version(upkeep->master->ns);
    namespace_rdunlock(upkeep->master->ns);
    if (version != upkeep->keys_version) {
        upkeep->keys_version = version;
        upkeep->conf_number = conf_overrides_apply(upkeep->master);
        ufs_sync_keys_changed(upkeep->master->sync);
    }
}

/* Remove replicas beyond replication_max. Unpersisted files are skipped, because the remaining
 * replica might be an evictable one. */
static void trim_file(struct master *master, uint64_t file_id, struct arena *arena)
{
    struct inode_view file;
    const Alluxd__Journal__OptionalAttrs *opt_attrs =
        memory_read_attrs(master->ns, file_id, arena, &file);
    int32_t keep = opt_attrs != NULL && file.completed && file.has_replication &&
                           file.persistence == INODE_PERSISTED
                       ? opt_attrs->replication_max
                       : -1;

    for (uint32_t i = 0; keep >= 0 && i < file.block_count; i++) {
        uint64_t block_id = id_block(id_container(file_id), i);

        if (block_master_presence(master->blocks, block_id).replica_count > (unsigned)keep) {
            block_master_trim(master->blocks, block_id, (unsigned)keep);
        }
    }
}

static void check_surplus(struct upkeep *upkeep)
{
    struct arena *arena = arena_new(1u << 20); /* NULL: the next run retries */
    struct set_walk walk = {.set = NAMESPACE_REPLICATION};

    while (arena != NULL && !atomic_load(&upkeep->stop) &&
           set_walk_next(&walk, upkeep->master->ns)) {
        trim_file(upkeep->master, walk.id, arena);
    }
    arena_free(arena);
}

static void check_integrity(struct upkeep *upkeep)
{
    uint64_t found;

    if (conf_bool(upkeep->master->conf,
                  CONF_ALLUXIO_MASTER_PERIODIC_BLOCK_INTEGRITY_CHECK_REPAIR)) {
        found = block_master_check_integrity(upkeep->master->blocks);
        if (found > 0) {
            LOG_WARN("event=blocks_without_file count=%" PRIu64 " action=remove_them", found);
        }
    }
}

/* Check that the root UFS is writable. Asynchronous writes succeed regardless, so writers never
 * notice. */
static void check_root_writable(struct upkeep *upkeep, const struct ufs_mount *mount,
                                struct ufs *ufs)
{
    struct alx_error before, now = {0};
    enum alx_code code;

    if (upkeep->root_writable && ufs_capabilities(ufs)->charges) {
        return; /* each request costs money */
    }
    code = mount->read_only ? ALX_OK : ufs_check_writable(ufs, "/", &now);
    if (code != ALX_OK && code != ALX_PERMISSION_DENIED) {
        return; /* unknown: the next run retries */
    }
    now.code = code;
    upkeep->root_writable = code == ALX_OK;
    persist_get_root_error(upkeep->master->persist, &before);
    persist_set_root_error(upkeep->master->persist, &now);
    if (code != ALX_OK && before.code == ALX_OK) {
        LOG_WARN("event=root_ufs_not_writable ufs=%s user=%s error=\"%s\" effect=\"new files stay "
                 "in the cache\" hint=\"let the servers' user write there\"",
                 log_text(mount->uri), log_text(upkeep->master->permission.superuser),
                 log_text(now.message));
    }
}

static void run_root_ufs(struct upkeep *upkeep)
{
    int64_t total = -1, used = -1;
    struct ufs_mount *mount;
    struct alx_error err;
    struct ufs *ufs;

    if (ufs_mounts_get(upkeep->master->mounts, 1, &mount, &err) == ALX_OK) {
        if (ufs_mount_open(mount, false, &ufs, &err) != ALX_OK ||
            ufs_space(ufs, &total, &used, &err) != ALX_OK) {
            total = used = -1; /* shown as unknown */
        } else {
            check_root_writable(upkeep, mount, ufs);
        }
        ufs_mount_unref(mount);
    }
    master_metrics_set_root_ufs(total, used);
}

static void clean_up(struct upkeep *upkeep, int64_t mount_id)
{
    struct ufs_mount *mount;
    struct alx_error err;
    struct ufs *ufs;

    if (ufs_mounts_get(upkeep->master->mounts, mount_id, &mount, &err) != ALX_OK) {
        return; /* unmounted meanwhile */
    }
    /* A local UFS hides leftovers and removes them with their directory. */
    if (!mount->read_only && strcmp(ufs_type_of_uri(mount->uri), "local") != 0 &&
        (ufs_mount_open(mount, true, &ufs, &err) != ALX_OK || ufs_clean_up(ufs, &err) != ALX_OK)) {
        LOG_WARN("event=ufs_not_cleaned_up ufs=%s error=\"%s\" action=retry_later",
                 log_text(mount->uri), log_text(err.message));
    }
    ufs_mount_unref(mount);
}

static void run_clean_up(struct upkeep *upkeep)
{
    struct mount_view mount;
    bool found = conf_bool(upkeep->master->conf, CONF_ALLUXIO_UNDERFS_CLEANUP_ENABLED);

    for (size_t i = 0; found && !atomic_load(&upkeep->stop); i++) {
        namespace_rdlock(upkeep->master->ns);
        found = namespace_mount_at(upkeep->master->ns, i, &mount);
        namespace_rdunlock(upkeep->master->ns);
        if (found) {
            clean_up(upkeep, mount.id);
        }
    }
}

/* The mark callback of struct lost_files: journal the state change. */
static bool mark_files(void *context, Alluxd__Journal__SetAttributes *set)
{
    const struct upkeep *upkeep = context;
    bool lost = set->persistence == ALLUXD__JOURNAL__PERSISTENCE__LOST;
    Alluxd__Journal__Command command =
        journal_command(upkeep->master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES);
    struct namespace_result result;
    struct alx_error err;

    command.set_attributes = set;
    if (journal_change(upkeep->master->journal, &command, &result, &err) == ALX_OK) {
        if (lost) {
            LOG_WARN("event=files_lost count=%" PRIu32
                     " reason=\"some of their blocks are on no worker\"",
                     result.count);
        } else {
            LOG_INFO("event=lost_files_found count=%" PRIu32, result.count);
            persist_kick(upkeep->master->persist);
        }
    } else if (err.code != ALX_NOT_FOUND && err.code != ALX_ABORTED) {
        LOG_WARN("event=lost_files_not_marked count=%zu reason=\"%s\" action=retry", set->n_ids,
                 log_text(err.message));
        return false;
    }
    return !atomic_load(&upkeep->stop);
}

static void run_blocking(struct pool_job *job)
{
    struct blocking *blocking = container_of(job, struct blocking, job);
    struct upkeep *upkeep = blocking->upkeep;
    struct master *master = upkeep->master;

    switch (blocking - upkeep->blocking) {
    case CHORE_OVERRIDES:
        conf_overrides_notify_workers(master);
        break;
    case CHORE_LOST_FILES:
        lost_files_check(&upkeep->lost_files);
        break;
    case CHORE_ROSTER:
        roster_save(&upkeep->roster, master->blocks);
        break;
    case CHORE_REPLICATION:
        replicas_make(master, REPLICAS_WANTED, &upkeep->stop);
        replicas_move_pinned(master, &upkeep->stop);
        break;
    case CHORE_LEAVING:
        replicas_make(master, REPLICAS_LEAVING, &upkeep->stop);
        break;
    case CHORE_TTL:
        ttl_check(master, &upkeep->stop);
        break;
    case CHORE_ROOT_UFS:
        run_root_ufs(upkeep);
        break;
    case CHORE_CLEAN_UP:
        run_clean_up(upkeep);
        break;
    case CHORE_PRIORITIES:
        members_follow_priorities(master);
        break;
    case CHORE_MOVES:
        fs_moves_finish(master->moves);
        break;
    case CHORE_ABANDONED:
        abandoned_check(&upkeep->abandoned, master, &upkeep->stop);
        break;
    default:
        ALX_ASSERT(!"a task without a blocking part");
    }
    atomic_store(&blocking->running, false);
}

/* Submit the blocking part of a task, unless its previous run has not finished. */
static void submit_blocking(struct upkeep *upkeep, enum chore_kind kind)
{
    struct blocking *blocking = &upkeep->blocking[kind];
    struct alx_error err;

    if (atomic_exchange(&blocking->running, true)) {
        return;
    }
    blocking->job.run = run_blocking;
    blocking->upkeep = upkeep;
    if (pool_submit(upkeep->waiting, &blocking->job, &err) != ALX_OK) {
        atomic_store(&blocking->running, false);
    }
}

static void hurry_workers(struct upkeep *upkeep)
{
    if (upkeep->hurried_number == upkeep->conf_number ||
        atomic_load(&upkeep->blocking[CHORE_OVERRIDES].running)) {
        return;
    }
    upkeep->hurried_number = upkeep->conf_number;
    if (journal_phase(upkeep->master->journal) == JOURNAL_LEADER) {
        submit_blocking(upkeep, CHORE_OVERRIDES);
    }
}

/* Check for lost files without waiting for the periodic check. A registering worker may bring LOST
 * files back. Once all workers have reported, it is also known which blocks did not return. */
static void check_after_registration(struct upkeep *upkeep)
{
    struct block_master *blocks = upkeep->master->blocks;
    uint64_t epoch = 2 * block_master_registrations(blocks) + (block_master_losses(blocks) != 0);

    if (epoch != upkeep->lost_epoch && !atomic_load(&upkeep->blocking[CHORE_LOST_FILES].running)) {
        upkeep->lost_epoch = epoch;
        submit_blocking(upkeep, CHORE_LOST_FILES);
    }
}

static void run_chore(struct upkeep *upkeep, enum chore_kind kind)
{
    struct master *master = upkeep->master;

    switch (kind) {
    case CHORE_WORKERS:
        block_master_check_workers(master->blocks);
        break;
    case CHORE_OVERRIDES:
        apply_overrides(upkeep);
        hurry_workers(upkeep);
        break;
    case CHORE_TIERS:
        master_metrics_refresh(master);
        break;
    case CHORE_HANDLES:
        ufs_mounts_reap(master->mounts);
        break;
    case CHORE_REGISTRATIONS:
        check_after_registration(upkeep);
        break;
    case CHORE_REPLICATION:
        check_surplus(upkeep);
        submit_blocking(upkeep, kind);
        break;
    case CHORE_LEAVING:
        if (block_master_any_leaving(master->blocks)) {
            submit_blocking(upkeep, kind);
        }
        break;
    case CHORE_INTEGRITY:
        check_integrity(upkeep);
        break;
    case CHORE_SILENCE:
        ufs_mounts_fail_overdue(master->mounts);
        break;
    case CHORE_BACKUP:
        backups_daily(master->backups);
        break;
    case CHORE_SYNC_POINTS:
        active_sync_check(master->active_sync);
        break;
    case CHORE_COVERS: /* most clients never trigger a metadata sync */
        ufs_sync_covers(master->sync);
        break;
    default: /* all of it may block */
        submit_blocking(upkeep, kind);
    }
}

/* --- Schedule --- */

struct chore {
    const char *interval_key; /* NULL: use interval_ms */
    uint64_t interval_ms;
    bool leads;    /* leader only: changes the namespace or accesses UFSs */
    bool at_start; /* first run at startup instead of after one interval */
};

static const struct chore chores[CHORES] = {
    [CHORE_WORKERS] = {.interval_key = CONF_ALLUXIO_MASTER_LOST_WORKER_DETECTION_INTERVAL},
    [CHORE_OVERRIDES] = {.interval_ms = TICK_MS, .at_start = true},
    [CHORE_TIERS] = {.interval_ms = 5000, .at_start = true},
    [CHORE_HANDLES] = {.interval_ms = 5000},
    [CHORE_LOST_FILES] = {.interval_key = CONF_ALLUXIO_MASTER_LOST_WORKER_FILE_DETECTION_INTERVAL,
                          .leads = true},
    [CHORE_REGISTRATIONS] = {.interval_ms = TICK_MS, .leads = true},
    [CHORE_ROSTER] = {.interval_ms = TICK_MS},
    [CHORE_REPLICATION] = {.interval_key = CONF_ALLUXIO_MASTER_REPLICATION_CHECK_INTERVAL,
                           .leads = true},
    [CHORE_LEAVING] = {.interval_ms = 1000, .leads = true},
    [CHORE_INTEGRITY] = {.interval_key =
                             CONF_ALLUXIO_MASTER_PERIODIC_BLOCK_INTEGRITY_CHECK_INTERVAL,
                         .leads = true},
    [CHORE_TTL] = {.interval_key = CONF_ALLUXIO_MASTER_TTL_CHECKER_INTERVAL, .leads = true},
    [CHORE_ROOT_UFS] = {.interval_key = CONF_ALLUXIO_MASTER_CLUSTER_METRICS_UPDATE_INTERVAL,
                        .leads = true,
                        .at_start = true},
    [CHORE_CLEAN_UP] = {.interval_key = CONF_ALLUXIO_UNDERFS_CLEANUP_INTERVAL,
                        .leads = true,
                        .at_start = true},
    [CHORE_SILENCE] = {.interval_ms = TICK_MS},
    [CHORE_PRIORITIES] = {.interval_ms = 5000, .leads = true},
    [CHORE_BACKUP] = {.interval_ms = 10000, .leads = true, .at_start = true},
    [CHORE_MOVES] = {.interval_ms = TICK_MS, .leads = true, .at_start = true},
    [CHORE_SYNC_POINTS] = {.interval_ms = TICK_MS, .at_start = true},
    [CHORE_COVERS] = {.interval_ms = TICK_MS, .leads = true},
    [CHORE_ABANDONED] = {.interval_ms = 2000, .leads = true},
};

/* Return the task's interval, or 0 if it is disabled. */
static uint64_t interval_of(const struct upkeep *upkeep, const struct chore *chore)
{
    int64_t interval_ms = chore->interval_key == NULL
                              ? (int64_t)chore->interval_ms
                              : conf_ms(upkeep->master->conf, chore->interval_key);

    return interval_ms <= 0 ? 0 : (uint64_t)interval_ms;
}

static bool has_root(const struct master *master)
{
    struct mount_view root;

    namespace_rdlock(master->ns);
    bool found = namespace_mount(master->ns, 1, &root);
    namespace_rdunlock(master->ns);
    return found;
}

static void run_due(struct upkeep *upkeep)
{
    bool leader = journal_phase(upkeep->master->journal) == JOURNAL_LEADER;

    for (int kind = 0; kind < CHORES && !atomic_load(&upkeep->stop); kind++) {
        uint64_t interval_ms = interval_of(upkeep, &chores[kind]);
        uint64_t now = clock_mono_ms(upkeep->master->clock);
        uint64_t since_ms = upkeep->since_ms[kind];

        if (interval_ms == 0 || (since_ms != 0 && clock_elapsed(now, since_ms) < interval_ms) ||
            (chores[kind].leads && !leader)) {
            continue;
        }
        /* A new namespace gets its root shortly after the master becomes the leader. */
        bool too_early = kind == CHORE_ROOT_UFS && !has_root(upkeep->master);

        upkeep->since_ms[kind] = too_early ? 0 : now;
        run_chore(upkeep, (enum chore_kind)kind);
    }
}

static bool wait_tick(struct upkeep *upkeep)
{
    uint64_t deadline_ns = cond_deadline_ns(TICK_MS);

    pthread_mutex_lock(&upkeep->lock);
    while (!atomic_load(&upkeep->stop) &&
           cond_wait_until(&upkeep->changed, &upkeep->lock, deadline_ns)) {
    }
    pthread_mutex_unlock(&upkeep->lock);
    return !atomic_load(&upkeep->stop);
}

static void *run_upkeep(void *context)
{
    struct upkeep *upkeep = context;
    uint64_t now = clock_mono_ms(upkeep->master->clock);

    (void)pthread_setname_np(pthread_self(), "upkeep");
    for (int kind = 0; kind < CHORES; kind++) {
        upkeep->since_ms[kind] = chores[kind].at_start ? 0 : now;
    }
    do {
        run_due(upkeep);
    } while (wait_tick(upkeep));
    return NULL;
}

/* --- Lifecycle --- */

static void upkeep_free(struct upkeep *upkeep)
{
    pthread_cond_destroy(&upkeep->changed);
    pthread_mutex_destroy(&upkeep->lock);
    roster_deinit(&upkeep->roster);
    abandoned_deinit(&upkeep->abandoned);
    free(upkeep);
}

enum alx_code upkeep_start(struct master *master, struct upkeep **out_upkeep, struct alx_error *err)
{
    struct upkeep *upkeep = calloc(1, sizeof(*upkeep));
    enum alx_code code;
    int rc;

    if (upkeep == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    upkeep->master = master;
    upkeep->keys_version = UINT64_MAX;
    roster_init(&upkeep->roster, master->conf, master->blocks);
    upkeep->lost_files = (struct lost_files){
        .ns = master->ns, .blocks = master->blocks, .mark = mark_files, .context = upkeep};
    master_metrics_register(master); /* needs the journal, which now exists */
    pthread_mutex_init(&upkeep->lock, NULL);
    pthread_cond_init(&upkeep->changed, NULL);
    code = pool_new("upkeep-waiting", WAITING_THREADS, WAITING_QUEUE_MAX, &upkeep->waiting, err);
    if (code == ALX_OK && (rc = pthread_create(&upkeep->thread, NULL, run_upkeep, upkeep)) != 0) {
        pool_free(upkeep->waiting);
        code = alx_from_errno(err, rc, "starting the upkeep thread");
    }
    if (code != ALX_OK) {
        upkeep_free(upkeep);
        return code;
    }
    *out_upkeep = upkeep;
    return ALX_OK;
}

void upkeep_stop(struct upkeep *upkeep)
{
    if (upkeep == NULL) {
        return;
    }
    pthread_mutex_lock(&upkeep->lock);
    atomic_store(&upkeep->stop, true);
    pthread_cond_broadcast(&upkeep->changed);
    pthread_mutex_unlock(&upkeep->lock);
    (void)pthread_join(upkeep->thread, NULL);
    if (upkeep->conf_number != 0) { /* otherwise the namespace may not be loaded yet */
        apply_overrides(upkeep);    /* save changes since the last tick for the next start */
    }
    ufs_sync_wait_covers(upkeep->master->sync);
    pool_free(upkeep->waiting);
    roster_save(&upkeep->roster, upkeep->master->blocks);
    upkeep_free(upkeep);
}
