/* MetaMasterClientService: master information, and checkpoints and backups on demand. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "alluxio/meta_master.pb-c.h"
#include "common/base/log.h"
#include "common/base/messages.h"
#include "master/services/services.h"
#include "master/upkeep/backup.h"
#include "master/upkeep/call_job.h"
#include "master/upkeep/conf_report.h"

#define PATH(method) "/alluxio.grpc.meta.MetaMasterClientService/" method

/* --- GetMasterInfo --- */

static bool wanted(const Alluxio__Grpc__Meta__GetMasterInfoPOptions *options,
                   Alluxio__Grpc__Meta__MasterInfoField field)
{
    for (size_t i = 0; i < options->n_filter; i++) {
        if (options->filter[i] == field) {
            return true;
        }
    }
    return options->n_filter == 0;
}

#define WANTED(options, field) wanted((options), ALLUXIO__GRPC__META__MASTER_INFO_FIELD__##field)

/* Return false if out of memory. */
static bool fill_workers(struct master *master, struct arena *arena,
                         Alluxio__Grpc__Meta__MasterInfo *info)
{
    static const Alluxio__Grpc__Block__WorkerInfoField fields[] = {
        ALLUXIO__GRPC__BLOCK__WORKER_INFO_FIELD__ADDRESS};
    struct block_worker_filter filter = {.live = true, .fields = fields, .field_count = 1};
    Alluxio__Grpc__Block__WorkerInfo **workers;
    size_t count;
    struct alx_error err;

    if (block_master_workers(master->blocks, &filter, arena, &workers, &count, &err) != ALX_OK) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        Alluxio__Grpc__NetAddress *address =
            MESSAGE_APPEND(arena, info->workeraddresses, info->n_workeraddresses,
                           &alluxio__grpc__net_address__descriptor);

        if (address == NULL) {
            return false;
        }
        address->host = workers[i]->address->host;
        address->has_rpcport = 1;
        address->rpcport = workers[i]->address->rpcport;
    }
    return true;
}

/* Fill in the configured RPC addresses of the masters, or else this master's. */
static bool fill_masters(struct master *master, struct arena *arena,
                         Alluxio__Grpc__Meta__MasterInfo *info)
{
    size_t count;
    const char *const *list = conf_list(master->conf, CONF_ALLUXIO_MASTER_RPC_ADDRESSES, &count);
    const char *self = arena_printf(arena, "%s:%u", master->host, master->rpc_port);

    list = count == 0 ? &self : list;
    count = count == 0 ? 1 : count;
    for (size_t i = 0; i < count; i++) {
        Alluxio__Grpc__NetAddress *address =
            MESSAGE_APPEND(arena, info->masteraddresses, info->n_masteraddresses,
                           &alluxio__grpc__net_address__descriptor);
        const char *colon = list[i] == NULL ? NULL : strrchr(list[i], ':');

        if (address == NULL || colon == NULL) {
            return false;
        }
        address->host = arena_strndup(arena, list[i], (size_t)(colon - list[i]));
        address->has_rpcport = 1;
        address->rpcport = (int32_t)strtol(colon + 1, NULL, 10);
    }
    return true;
}

static void get_master_info(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxio__Grpc__Meta__GetMasterInfoPOptions *wire = request;
    Alluxio__Grpc__Meta__GetMasterInfoPResponse reply =
        ALLUXIO__GRPC__META__GET_MASTER_INFO_PRESPONSE__INIT;
    Alluxio__Grpc__Meta__MasterInfo info = ALLUXIO__GRPC__META__MASTER_INFO__INIT;
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    char *raft[JOURNAL_MEMBERS_MAX];
    char leader[sizeof(master->host) + 8];
    struct journal_status status;

    journal_status(master->journal, &status);
    if (WANTED(wire, LEADER_MASTER_ADDRESS)) {
        (void)snprintf(leader, sizeof(leader), "%s:%u", master->host, master->rpc_port);
        info.leadermasteraddress = leader;
    }
    info.has_rpcport = WANTED(wire, RPC_PORT);
    info.rpcport = master->rpc_port;
    info.has_safemode = WANTED(wire, SAFE_MODE);
    info.safemode = block_master_in_safe_mode(master->blocks);
    info.has_starttimems = WANTED(wire, START_TIME_MS);
    info.starttimems = master->start_ms;
    info.has_uptimems = WANTED(wire, UP_TIME_MS);
    info.uptimems = clock_wall_ms(master->clock) - master->start_ms;
    if (WANTED(wire, VERSION)) {
        info.version = master->version;
    }
    info.has_webport = WANTED(wire, WEB_PORT);
    info.webport = master->web_port;
    if (WANTED(wire, CLUSTER_ID)) {
        info.clusterid = status.cluster_id;
    }
    info.has_raftjournal = WANTED(wire, RAFT_JOURNAL);
    info.raftjournal = 1;
    if (WANTED(wire, RAFT_ADDRESSES)) {
        info.n_raftaddress = journal_members(master->journal, members, JOURNAL_MEMBERS_MAX);
        info.raftaddress = raft;
        for (size_t i = 0; i < info.n_raftaddress; i++) {
            raft[i] = members[i].address;
        }
    }
    if ((WANTED(wire, MASTER_ADDRESSES) && !fill_masters(master, rpc_call_arena(call), &info)) ||
        (WANTED(wire, WORKER_ADDRESSES) && !fill_workers(master, rpc_call_arena(call), &info))) {
        rpc_call_fail_memory(call);
        return;
    }
    reply.masterinfo = &info;
    rpc_call_reply(call, &reply.base);
}

/* --- Configuration report --- */

static void run_config_report(struct call_job *job)
{
    Alluxio__Grpc__Meta__GetConfigReportPResponse reply =
        ALLUXIO__GRPC__META__GET_CONFIG_REPORT_PRESPONSE__INIT;
    struct alx_error err;
    enum alx_code code =
        conf_report(job->master, true, rpc_call_arena(job->call), &reply.report, &err);

    call_job_reply(job, code, &reply.base, &err);
}

/* --- Checkpoint --- */

static void run_checkpoint(struct call_job *job)
{
    Alluxio__Grpc__Meta__CheckpointPResponse reply =
        ALLUXIO__GRPC__META__CHECKPOINT_PRESPONSE__INIT;
    uint64_t index;
    struct alx_error err;
    enum alx_code code = journal_checkpoint(job->master->journal, &index, &err);

    if (code == ALX_OK) {
        LOG_INFO("event=checkpoint_made index=%" PRIu64 " by=request", index);
    }
    reply.masterhostname = job->master->host;
    call_job_finish(job, NULL, code, &reply.base, &err);
}

/* --- Backups --- */

/* Reply with a backup's status. A failure becomes an RPC error, because Alluxio's message can only
 * hold a Java exception. */
static void reply_backup_status(struct rpc_call *call, struct backup_status *status)
{
    static const Alluxio__Grpc__Meta__BackupState states[] = {
        [BACKUP_NONE] = ALLUXIO__GRPC__META__BACKUP_STATE__None,
        [BACKUP_WAITS] = ALLUXIO__GRPC__META__BACKUP_STATE__Initiating,
        [BACKUP_RUNS] = ALLUXIO__GRPC__META__BACKUP_STATE__Running,
        [BACKUP_COMPLETED] = ALLUXIO__GRPC__META__BACKUP_STATE__Completed,
    };
    Alluxio__Grpc__Meta__BackupPStatus reply = ALLUXIO__GRPC__META__BACKUP_PSTATUS__INIT;

    if (status->state == BACKUP_FAILED) {
        /* Clients would retry UNAVAILABLE. */
        status->error.code =
            status->error.code == ALX_UNAVAILABLE ? ALX_FAILED_PRECONDITION : status->error.code;
        rpc_call_fail(call, &status->error);
        return;
    }
    reply.backupid = status->id;
    reply.has_backupstate = reply.has_entrycount = 1;
    reply.backupstate = states[status->state];
    reply.entrycount = (int64_t)status->inodes;
    if (status->state == BACKUP_COMPLETED) {
        reply.backuphost = status->host;
        reply.backupuri = status->uri;
    }
    rpc_call_reply(call, &reply.base);
}

static void run_backup(struct call_job *job)
{
    const Alluxio__Grpc__Meta__BackupPRequest *wire = (const void *)job->request;
    const Alluxio__Grpc__Meta__BackupPOptions *options = wire->options;
    struct backup_request request = {.directory = wire->targetdirectory};
    struct backup_status status;
    struct alx_error err;

    if (options != NULL) {
        request.local = options->localfilesystem;
        request.allow_leader = options->allowleader;
        request.bypass = options->bypassdelegation;
    }
    if (backups_start(job->master->backups, &request, &status, &err) != ALX_OK) {
        call_job_finish(job, request.directory, err.code, NULL, &err);
        return;
    }
    if (options == NULL || !options->runasync) {
        backups_status(job->master->backups, status.id, true, &status);
    }
    call_job_log(job, &(struct call_action){
                          .command = job->command,
                          .subject = request.directory,
                          .code = status.state == BACKUP_FAILED ? status.error.code : ALX_OK});
    reply_backup_status(job->call, &status);
}

static void get_backup_status(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxio__Grpc__Meta__BackupStatusPRequest *wire = request;
    struct backup_status status;

    backups_status(master->backups, text_or_empty(wire->backupid), false, &status);
    reply_backup_status(call, &status);
}

const struct rpc_method meta_client_methods[] = {
    {PATH("Backup"), RPC_CALLER_USER, 0,
     IN_POOL("backup", alluxio__grpc__meta__backup_prequest, run_backup)},
    {PATH("GetBackupStatus"), RPC_CALLER_USER, 0,
     ON_LOOP(alluxio__grpc__meta__backup_status_prequest, get_backup_status)},
    {PATH("GetConfigReport"), RPC_CALLER_USER, RPC_METHOD_LOWER_CASE,
     IN_POOL(NULL, alluxio__grpc__meta__get_config_report_poptions, run_config_report)},
    {PATH("GetMasterInfo"), RPC_CALLER_USER, RPC_METHOD_LOWER_CASE,
     ON_LOOP(alluxio__grpc__meta__get_master_info_poptions, get_master_info)},
    {PATH("Checkpoint"), RPC_CALLER_USER, 0,
     IN_POOL("checkpoint", alluxio__grpc__meta__checkpoint_poptions, run_checkpoint)},
    {.path = NULL},
};
