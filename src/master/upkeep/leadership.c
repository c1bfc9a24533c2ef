#include "master/upkeep/leadership.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/cond.h"
#include "common/base/log.h"
#include "master/fs/fs_moves.h"
#include "master/fs/fs_watch.h"
#include "master/parts.h"
#include "master/persist/persist.h"
#include "master/session/delegations.h"
#include "master/sync/ufs_sync.h"
#include "master/upkeep/conf_overrides.h"
#include "master/upkeep/root_mount.h"

#define POLL_MS 200u      /* the leader can change without a local phase change */
#define RETRY_MS 1000u    /* for creating the root of a new namespace */
#define ACTIVATE_TRIES 3u /* then transfer leadership */
#define TRANSFER_MS 2000u /* when stopping */
#define CONTAINERS_STRETCH (1u << 20)

#define BLOCKS(method) "/alluxio.grpc.block.BlockMasterWorkerService/" method
#define JOURNAL(method) "/alluxio.grpc.journal.JournalMasterClientService/" method
#define CONTROL(method) "/alluxd.master.MasterControl/" method

/* The methods that a standby serves. */
static const char *const standby_methods[] = {
    "/alluxio.grpc.sasl.SaslAuthenticationService/authenticate",
    "/alluxio.grpc.version.ServiceVersionClientService/getServiceVersion",
    BLOCKS("GetWorkerId"),
    BLOCKS("NotifyWorkerId"),
    BLOCKS("RequestRegisterLease"),
    BLOCKS("RegisterWorker"),
    BLOCKS("RegisterWorkerStream"),
    BLOCKS("BlockHeartbeat"),
    JOURNAL("GetQuorumInfo"),
    JOURNAL("GetNodeState"),
    CONTROL("GetMaster"),
    CONTROL("PauseElections"),
    CONTROL("TakeCheckpoint"),
    CONTROL("WriteBackup"),
    NULL,
};

struct leadership {
    struct master *master;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool alone; /* single master: serves reads even if its journal disk is full */
    bool stopping;
    bool serving; /* as the leader */
    char reason[512];
    char trouble[512]; /* why the last activation failed, or "" */
};

/* Return true if this master should serve. A single master serves what it has loaded even if it
 * cannot write its journal. */
static bool leads(const struct leadership *leadership)
{
    const struct journal *journal = leadership->master->journal;

    return leadership->alone ? journal_lead_term(journal) != 0
                             : journal_phase(journal) == JOURNAL_LEADER;
}

/* Reject client calls with the current reason. The caller holds the lock. */
static void refuse_clients(struct leadership *leadership)
{
    struct journal_status status;
    char reason[sizeof(leadership->reason)];

    leadership->trouble[0] = '\0';
    journal_status(leadership->master->journal, &status);
    switch (status.phase) {
    case JOURNAL_FAILED:
        (void)snprintf(reason, sizeof(reason), "the master cannot use its journal: %.400s",
                       status.error.message);
        break;
    case JOURNAL_FOREIGN:
        (void)snprintf(reason, sizeof(reason), "%s", status.error.message);
        break;
    case JOURNAL_LOADING:
        (void)snprintf(reason, sizeof(reason), "the master is loading its journal: %.0f %%",
                       status.progress * 100);
        break;
    case JOURNAL_LEADER: /* the root is still being created */
    case JOURNAL_FOLLOWER:
    case JOURNAL_CLOSED:
    default:
        (void)snprintf(reason, sizeof(reason), "this master is a standby; %s%s",
                       status.leader_client_address[0] == '\0' ? "no leader is known yet"
                                                               : "the leader is ",
                       status.leader_client_address);
        break;
    }
    if (leadership->serving || strcmp(reason, leadership->reason) != 0) {
        leadership->serving = false;
        memcpy(leadership->reason, reason, sizeof(reason));
        rpc_server_set_unavailable(leadership->master->rpc, reason, standby_methods);
    }
}

void leadership_trouble(struct leadership *leadership, char *out, size_t out_bytes)
{
    out[0] = '\0';
    if (leadership != NULL) {
        pthread_mutex_lock(&leadership->lock);
        (void)snprintf(out, out_bytes, "%s", leadership->trouble);
        pthread_mutex_unlock(&leadership->lock);
    }
}

void leadership_phase_changed(struct leadership *leadership, enum journal_phase phase)
{
    if (leadership == NULL) {
        return;
    }
    pthread_mutex_lock(&leadership->lock);
    if (phase != JOURNAL_LEADER && !leadership->stopping && !leadership->alone) {
        refuse_clients(leadership);
    }
    pthread_cond_signal(&leadership->changed);
    pthread_mutex_unlock(&leadership->lock);
}

/* Reserve container IDs for delegations. Without them, clients create files through the master. */
static void reserve_containers(struct master *master)
{
    Alluxd__Journal__Command command =
        journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_USE_CONTAINERS);
    Alluxd__Journal__UseContainers use = ALLUXD__JOURNAL__USE_CONTAINERS__INIT;
    struct namespace_result result;
    struct alx_error err;

    use.has_count = 1;
    use.count = CONTAINERS_STRETCH;
    command.use_containers = &use;
    if (delegations_want_containers(master->delegations) &&
        journal_change(master->journal, &command, &result, &err) == ALX_OK) {
        delegations_add_containers(master->delegations, result.id, result.count);
    }
}

/* Start serving as the leader. Return false if the root could not be created; the caller
 * retries. */
static bool activate_leader(struct leadership *leadership)
{
    struct master *master = leadership->master;
    struct alx_error err;

    if (root_mount_settle(master, &err) != ALX_OK) {
        LOG_ERROR("event=root_creation_failed error=\"%s\" action=retry delay_ms=%u",
                  log_text(err.message), RETRY_MS);
        pthread_mutex_lock(&leadership->lock);
        (void)snprintf(leadership->trouble, sizeof(leadership->trouble), "%s", err.message);
        pthread_mutex_unlock(&leadership->lock);
        return false;
    }
    /* the previous leader may just have acknowledged an updateConf */
    (void)conf_overrides_apply(master);
    persist_lead(master->persist); /* before clients get IDs for new files */
    ufs_sync_lead(master->sync, leadership->alone);
    reserve_containers(master);
    fs_moves_lead(master->moves);
    block_master_serving(master->blocks);
    pthread_mutex_lock(&leadership->lock);
    leadership->trouble[0] = '\0';
    /* Check under the lock, so that a later loss of leadership closes the port after this opens
     * it. */
    if (leads(leadership) && !leadership->stopping) {
        delegations_lead(master->delegations);
        fs_watch_lead(master);
        leadership->serving = true;
        rpc_server_set_unavailable(master->rpc, NULL, NULL);
        LOG_INFO("event=serving_as_leader");
    }
    pthread_mutex_unlock(&leadership->lock);
    return true;
}

/* Transfer leadership after repeated failures. Another master may have a healthy disk or the
 * backup. Round robin ensures that each is tried. */
static void step_down(struct leadership *leadership)
{
    struct journal *journal = leadership->master->journal;
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    size_t count = journal_members(journal, members, JOURNAL_MEMBERS_MAX), self = 0;
    enum alx_code code = ALX_NOT_FOUND;
    struct alx_error err;

    while (self < count && !members[self].self) {
        self++;
    }
    for (size_t i = 1; i < count && code != ALX_OK; i++) {
        code = journal_transfer(journal, members[(self + i) % count].address, TRANSFER_MS, &err);
    }
}

/* Return false when stopping. */
static bool wait_for_change(struct leadership *leadership, uint32_t ms)
{
    bool go_on;

    pthread_mutex_lock(&leadership->lock);
    if (!leadership->stopping &&
        (leadership->alone ||
         leadership->serving == (journal_phase(leadership->master->journal) == JOURNAL_LEADER))) {
        (void)cond_wait_ms(&leadership->changed, &leadership->lock, ms);
    }
    go_on = !leadership->stopping;
    pthread_mutex_unlock(&leadership->lock);
    return go_on;
}

static void *follow_role(void *context)
{
    struct leadership *leadership = context;
    uint32_t wait_ms = POLL_MS, failures = 0;

    (void)pthread_setname_np(pthread_self(), "leadership");
    while (wait_for_change(leadership, wait_ms)) {
        bool is_leader = leads(leadership);

        wait_ms = POLL_MS;
        if (is_leader && !leadership->serving && !activate_leader(leadership)) {
            (void)usleep(RETRY_MS * 1000);
            if (++failures % ACTIVATE_TRIES == 0 && !leadership->alone) {
                step_down(leadership);
            }
        } else if (is_leader) {
            reserve_containers(leadership->master);
        } else if (!leadership->alone) {
            pthread_mutex_lock(&leadership->lock);
            if (!leadership->stopping) {
                refuse_clients(leadership);
            }
            pthread_mutex_unlock(&leadership->lock);
        }
    }
    return NULL;
}

enum alx_code leadership_start(struct master *master, struct leadership **out,
                               struct alx_error *err)
{
    struct leadership *leadership = calloc(1, sizeof(*leadership));
    size_t masters = 0;
    int error;

    if (leadership == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    leadership->master = master;
    (void)conf_list(master->conf, CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ADDRESSES, &masters);
    leadership->alone = masters <= 1;
    pthread_mutex_init(&leadership->lock, NULL);
    pthread_cond_init(&leadership->changed, NULL);
    pthread_mutex_lock(&leadership->lock);
    refuse_clients(leadership); /* from here on, workers can register */
    pthread_mutex_unlock(&leadership->lock);
    if (leads(leadership)) {
        (void)activate_leader(
            leadership); /* serve before returning; otherwise the thread does it */
    }
    error = pthread_create(&leadership->thread, NULL, follow_role, leadership);
    if (error != 0) {
        free(leadership);
        return alx_from_errno(err, error, "starting the thread that follows the leadership");
    }
    *out = leadership;
    return ALX_OK;
}

void leadership_stop(struct leadership *leadership)
{
    struct alx_error err;

    if (leadership == NULL) {
        return;
    }
    /* FAILED_PRECONDITION if there is no successor; clients then wait for this master. */
    if (journal_phase(leadership->master->journal) == JOURNAL_LEADER &&
        journal_transfer(leadership->master->journal, NULL, TRANSFER_MS, &err) != ALX_OK) {
        LOG_INFO("event=leadership_kept reason=\"%s\"", log_text(err.message));
    }
    pthread_mutex_lock(&leadership->lock);
    leadership->stopping = true;
    pthread_cond_signal(&leadership->changed);
    pthread_mutex_unlock(&leadership->lock);
    (void)pthread_join(leadership->thread, NULL);
}

void leadership_free(struct leadership *leadership)
{
    if (leadership == NULL) {
        return;
    }
    pthread_cond_destroy(&leadership->changed);
    pthread_mutex_destroy(&leadership->lock);
    free(leadership);
}
