/* MasterControl: requests from `alluxio raft` and between masters. */
#include <stdio.h>
#include <string.h>

#include "alluxd/master.pb-c.h"
#include "alluxd/worker.pb-c.h"
#include "common/base/messages.h"
#include "master/persist/worker_channels.h"
#include "master/services/services.h"
#include "master/upkeep/backup.h"
#include "master/upkeep/call_job.h"
#include "master/upkeep/conf_report.h"
#include "master/upkeep/leadership.h"
#include "master/upkeep/members.h"
#include "master/upkeep/replicas.h"

#define PATH(method) "/alluxd.master.MasterControl/" method
#define WORKER_MS 10000u /* a healthy worker replies at once */

/* --- Status --- */

static const char *state_name(enum journal_phase phase)
{
    static const char *const names[] = {
        [JOURNAL_LOADING] = "LOADING", [JOURNAL_FOLLOWER] = "FOLLOWER",
        [JOURNAL_LEADER] = "LEADER",   [JOURNAL_FAILED] = "FAILED",
        [JOURNAL_FOREIGN] = "FOREIGN", [JOURNAL_CLOSED] = "CLOSED"};

    return names[phase];
}

static void fill_status(struct journal_status *status, char *trouble,
                        Alluxd__Master__GetMasterReply *reply)
{
    reply->address = status->address;
    reply->state = (char *)(uintptr_t)state_name(status->phase);
    reply->error = status->phase == JOURNAL_FAILED || status->phase == JOURNAL_FOREIGN
                       ? status->error.message
                   : status->disk_full ? "the disk of its journal is full: free some space"
                   : status->waits_for[0] != '\0' ? status->waits_for
                                                  : trouble;
    reply->has_fresh = reply->has_paused = reply->has_term = reply->has_last_index = 1;
    reply->fresh = status->fresh;
    reply->paused = status->elections_paused;
    reply->term = status->term;
    reply->last_index = status->last_index;
    reply->has_committed_index = reply->has_applied_index = reply->has_free_bytes = 1;
    reply->committed_index = status->committed_index;
    reply->applied_index = status->applied_index;
    reply->free_bytes = status->free_bytes;
    reply->has_checkpoint_index = reply->has_checkpoint_bytes = reply->has_checkpoint_ms = 1;
    reply->checkpoint_index = status->checkpoint_index;
    reply->checkpoint_bytes = status->checkpoint_bytes;
    reply->checkpoint_ms = status->checkpoint_wall_ms;
    reply->cluster_id = status->cluster_id;
}

static void fill_member(const struct namespace *ns, struct journal_member *from,
                        Alluxd__Master__Member *out)
{
    alluxd__master__member__init(out);
    out->address = from->address;
    out->client_address = from->client_address[0] == '\0' ? NULL : from->client_address;
    out->has_voter = out->has_leader = out->has_reachable = out->has_match_index = 1;
    out->voter = from->voter;
    out->leader = from->leader;
    out->reachable = from->reachable;
    out->match_index = from->match_index;
    out->has_priority = 1;
    out->priority = members_priority(ns, from->address);
}

static void get_master(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxd__Master__GetMasterRequest *query = request;
    Alluxd__Master__GetMasterReply reply = ALLUXD__MASTER__GET_MASTER_REPLY__INIT;
    Alluxd__Master__Member wire[JOURNAL_MEMBERS_MAX], *pointers[JOURNAL_MEMBERS_MAX];
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    struct journal_status status;
    struct alx_error err;
    char trouble[512];

    if (query->configuration) { /* omitted if out of memory */
        reply.configuration =
            conf_properties(master->conf, rpc_call_arena(call), &reply.n_configuration);
        reply.n_configuration = reply.configuration == NULL ? 0 : reply.n_configuration;
    }
    journal_status(master->journal, &status);
    leadership_trouble(atomic_load(&master->leadership), trouble, sizeof(trouble));
    if (namespace_admit(master->ns, &err) != ALX_OK) {
        (void)snprintf(trouble, sizeof(trouble), "%s", err.message);
    }
    fill_status(&status, trouble, &reply);
    reply.version = master->version;
    reply.has_wall_ms = 1;
    reply.wall_ms = clock_wall_ms(master->clock);
    reply.n_members = journal_members(master->journal, members, JOURNAL_MEMBERS_MAX);
    reply.members = pointers;
    namespace_rdlock(master->ns);
    for (size_t i = 0; i < reply.n_members; i++) {
        pointers[i] = &wire[i];
        fill_member(master->ns, &members[i], &wire[i]);
    }
    namespace_rdunlock(master->ns);
    rpc_call_reply(call, &reply.base);
}

/* --- Changes --- */

/* INVALID_ARGUMENT: the request does not name a master. */
static enum alx_code check_address(const char *address, struct alx_error *err)
{
    return address != NULL && address[0] != '\0'
               ? ALX_OK
               : alx_fail(err, ALX_INVALID_ARGUMENT, "the request does not say which master");
}

static void run_add(struct call_job *job)
{
    const Alluxd__Master__MemberRequest *wire = (const void *)job->request;
    struct alx_error err;
    enum alx_code code = check_address(wire->address, &err);

    if (code == ALX_OK) {
        code = journal_add_member(job->master->journal, wire->address, wire->force, &err);
    }
    call_job_finish(job, wire->address, code, NULL, &err);
}

static void run_remove(struct call_job *job)
{
    const Alluxd__Master__MemberRequest *wire = (const void *)job->request;
    struct alx_error err;
    enum alx_code code = check_address(wire->address, &err);

    if (code == ALX_OK) {
        code = members_remove(job->master, wire->address, wire->force, &err);
    }
    call_job_finish(job, wire->address, code, NULL, &err);
}

static void run_priority(struct call_job *job)
{
    const Alluxd__Master__SetPriorityRequest *wire = (const void *)job->request;
    struct alx_error err;
    enum alx_code code = check_address(wire->address, &err);

    if (code == ALX_OK) {
        code = members_set_priority(job->master, wire->address, wire->priority, &err);
    }
    call_job_finish(job, wire->address, code, NULL, &err);
}

static void run_transfer(struct call_job *job)
{
    const Alluxd__Master__TransferRequest *wire = (const void *)job->request;
    Alluxd__Master__TransferReply reply = ALLUXD__MASTER__TRANSFER_REPLY__INIT;
    struct journal_status status;
    enum alx_code code = ALX_OK;
    struct alx_error err;
    bool reset = false;

    journal_status(job->master->journal, &status);
    if (wire->from == NULL || strcmp(wire->from, status.address) == 0) {
        code = members_transfer(job->master, wire->to, &reset, &err);
        journal_status(job->master->journal, &status);
    }
    reply.leader = status.leader_address;
    reply.has_priorities_reset = 1;
    reply.priorities_reset = reset;
    call_job_finish(job, wire->to, code, &reply.base, &err);
}

static enum alx_code set_leaving(struct call_job *job, const struct block_found *worker,
                                 bool leaving, struct alx_error *err)
{
    struct worker_channels *workers = job->master->workers;
    Alluxd__Worker__SetLeavingRequest request = ALLUXD__WORKER__SET_LEAVING_REQUEST__INIT;
    struct worker_channel *channel = NULL;
    ProtobufCMessage *reply = NULL;
    enum alx_code code = worker_channels_take(workers, worker->address, &channel, err);

    if (code == ALX_OK) {
        request.has_leaving = 1;
        request.leaving = leaving;
        code = rpc_channel_unary(channel->rpc, "/alluxd.worker.WorkerControl/SetLeaving",
                                 &request.base, WORKER_MS,
                                 &alluxd__worker__set_leaving_response__descriptor,
                                 rpc_call_arena(job->call), &reply, err);
    }
    worker_channels_release(workers, channel);
    return code;
}

static void run_decommission(struct call_job *job)
{
    const Alluxd__Master__DecommissionRequest *wire = (const void *)job->request;
    Alluxd__Master__DecommissionReply reply = ALLUXD__MASTER__DECOMMISSION_REPLY__INIT;
    struct block_found worker = {0};
    struct alx_error err;
    enum alx_code code =
        block_master_find(job->master->blocks, text_or_empty(wire->host), wire->web_port,
                          rpc_call_arena(job->call), &worker, &err);

    if (code == ALX_OK) {
        code = set_leaving(job, &worker, !wire->back, &err);
    }
    if (code == ALX_OK && !wire->back) {
        reply.has_idle = reply.has_files_left = 1;
        reply.idle = worker.idle; /* read first, so that all earlier writes are counted */
        reply.files_left = replicas_only_on(job->master, worker.id);
    }
    if (code == ALX_OK && !wire->back) { /* polled until idle, so do not log each call */
        rpc_call_reply(job->call, &reply.base);
    } else {
        call_job_finish(job, wire->host, code, &reply.base, &err);
    }
}

static void run_checkpoint(struct call_job *job)
{
    Alluxd__Master__TakeCheckpointReply reply = ALLUXD__MASTER__TAKE_CHECKPOINT_REPLY__INIT;
    struct journal_status status;
    struct alx_error err;
    enum alx_code code = journal_checkpoint(job->master->journal, &reply.index, &err);

    journal_status(job->master->journal, &status);
    reply.has_index = reply.has_bytes = 1;
    reply.bytes = status.checkpoint_bytes;
    call_job_finish(job, NULL, code, &reply.base, &err);
}

static void run_pause(struct call_job *job)
{
    const Alluxd__Master__PauseRequest *wire = (const void *)job->request;

    journal_pause_elections(job->master->journal, wire->paused != 0);
    call_job_finish(job, wire->paused ? "true" : "false", ALX_OK, NULL, NULL);
}

static void run_backup(struct call_job *job)
{
    const Alluxd__Master__WriteBackupRequest *wire = (const void *)job->request;

    backups_serve(job->master->backups, job->call,
                  &(struct backup_request){.directory = wire->directory, .local = wire->local != 0},
                  wire->applied_index);
}

static void run_check_superuser(struct call_job *job)
{
    const Alluxd__Master__CheckSuperuserRequest *wire = (const void *)job->request;
    struct alx_error err;

    if (call_job_check_user(job, text_or_empty(wire->user), &err) != ALX_OK) {
        call_job_log(job, &(struct call_action){.command = text_or_empty(wire->command),
                                                .subject = rpc_call_peer(job->call),
                                                .user = text_or_empty(wire->user),
                                                .code = err.code});
        rpc_call_fail(job->call, &err);
    } else {
        rpc_call_reply_empty(job->call);
    }
}

const struct rpc_method control_methods[] = {
    {PATH("GetMaster"), RPC_CALLER_USER, 0,
     ON_LOOP(alluxd__master__get_master_request, get_master)},
    {PATH("AddMember"), RPC_CALLER_USER, 0,
     IN_POOL("addMaster", alluxd__master__member_request, run_add)},
    {PATH("RemoveMember"), RPC_CALLER_USER, 0,
     IN_POOL("removeMaster", alluxd__master__member_request, run_remove)},
    {PATH("SetPriority"), RPC_CALLER_USER, 0,
     IN_POOL("setPriority", alluxd__master__set_priority_request, run_priority)},
    {PATH("TransferLeadership"), RPC_CALLER_USER, 0,
     IN_POOL("transferLeadership", alluxd__master__transfer_request, run_transfer)},
    {PATH("DecommissionWorker"), RPC_CALLER_USER, 0,
     IN_POOL("decommissionWorker", alluxd__master__decommission_request, run_decommission)},
    {PATH("CheckSuperuser"), RPC_CALLER_SERVER, 0,
     IN_POOL(NULL, alluxd__master__check_superuser_request, run_check_superuser)},
    {PATH("PauseElections"), RPC_CALLER_USER, 0,
     IN_POOL("pauseElections", alluxd__master__pause_request, run_pause)},
    {PATH("TakeCheckpoint"), RPC_CALLER_USER, 0,
     IN_POOL("checkpoint", alluxd__master__take_checkpoint_request, run_checkpoint)},
    {PATH("WriteBackup"), RPC_CALLER_USER, 0,
     IN_POOL("backup", alluxd__master__write_backup_request, run_backup)},
    {.path = NULL},
};
