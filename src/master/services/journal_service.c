/* JournalMasterClientService: quorum requests from `fsadmin journal quorum`. Addresses are Raft
 * addresses. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "alluxio/journal_master.pb-c.h"
#include "common/base/log.h"
#include "common/base/random.h"
#include "master/services/services.h"
#include "master/upkeep/call_job.h"
#include "master/upkeep/members.h"

#define PATH(method) "/alluxio.grpc.journal.JournalMasterClientService/" method

/* --- Members --- */

/* Split "host:port" in place. */
static void split_address(char *address, Alluxio__Grpc__NetAddress *out)
{
    char *colon = strrchr(address, ':');

    alluxio__grpc__net_address__init(out);
    out->host = address;
    if (colon != NULL) {
        *colon = '\0';
        out->has_rpcport = 1;
        out->rpcport = (int32_t)strtol(colon + 1, NULL, 10);
    }
}

static void get_quorum_info(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct master *master = service;
    Alluxio__Grpc__Journal__GetQuorumInfoPResponse reply =
        ALLUXIO__GRPC__JOURNAL__GET_QUORUM_INFO_PRESPONSE__INIT;
    Alluxio__Grpc__Journal__QuorumServerInfo infos[JOURNAL_MEMBERS_MAX];
    Alluxio__Grpc__Journal__QuorumServerInfo *servers[JOURNAL_MEMBERS_MAX];
    Alluxio__Grpc__NetAddress addresses[JOURNAL_MEMBERS_MAX];
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    size_t count = journal_members(master->journal, members, JOURNAL_MEMBERS_MAX);

    (void)request; /* has no relevant fields */
    namespace_rdlock(master->ns);
    for (size_t i = 0; i < count; i++) {
        Alluxio__Grpc__Journal__QuorumServerInfo *info = &infos[i];

        alluxio__grpc__journal__quorum_server_info__init(info);
        info->has_serverstate = info->has_isleader = info->has_priority = 1;
        info->serverstate = members[i].reachable
                                ? ALLUXIO__GRPC__JOURNAL__QUORUM_SERVER_STATE__AVAILABLE
                                : ALLUXIO__GRPC__JOURNAL__QUORUM_SERVER_STATE__UNAVAILABLE;
        info->isleader = members[i].leader;
        info->priority = members_priority(master->ns, members[i].address);
        info->serveraddress = &addresses[i];
        split_address(members[i].address, &addresses[i]);
        servers[i] = info;
    }
    namespace_rdunlock(master->ns);
    reply.has_domain = 1;
    reply.domain = ALLUXIO__GRPC__JOURNAL__JOURNAL_DOMAIN__MASTER;
    reply.n_serverinfo = count;
    reply.serverinfo = servers;
    rpc_call_reply(call, &reply.base);
}

static void get_node_state(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct master *master = service;
    Alluxio__Grpc__Journal__GetNodeStatePResponse reply =
        ALLUXIO__GRPC__JOURNAL__GET_NODE_STATE_PRESPONSE__INIT;

    (void)request; /* has no fields */
    reply.has_node_state = 1;
    reply.node_state = journal_phase(master->journal) == JOURNAL_LEADER
                           ? ALLUXIO__GRPC__JOURNAL__NODE_STATE__PRIMARY
                           : ALLUXIO__GRPC__JOURNAL__NODE_STATE__STANDBY;
    rpc_call_reply(call, &reply.base);
}

static enum alx_code join_address(const Alluxio__Grpc__NetAddress *address,
                                  char out[JOURNAL_ADDRESS_BYTES], struct alx_error *err)
{
    if (address == NULL || address->host == NULL || !address->has_rpcport ||
        snprintf(out, JOURNAL_ADDRESS_BYTES, "%s:%d", address->host, address->rpcport) >=
            (int)JOURNAL_ADDRESS_BYTES) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "the request does not say which master");
    }
    return ALX_OK;
}

/* --- Removing --- */

/* As in Alluxio, only an unavailable master may be removed. `alluxio raft remove` has no such
 * limit. */
static enum alx_code check_is_unavailable(struct master *master, const char *address,
                                          struct alx_error *err)
{
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    size_t count = journal_members(master->journal, members, JOURNAL_MEMBERS_MAX);

    for (size_t i = 0; i < count; i++) {
        if (strcmp(members[i].address, address) == 0 && members[i].reachable) {
            return alx_fail(err, ALX_FAILED_PRECONDITION, "%s is AVAILABLE: stop that master first",
                            address);
        }
    }
    return ALX_OK;
}

static void run_remove(struct call_job *job)
{
    const Alluxio__Grpc__Journal__RemoveQuorumServerPRequest *wire = (const void *)job->request;
    char address[JOURNAL_ADDRESS_BYTES] = "";
    struct alx_error err;
    enum alx_code code = join_address(wire->serveraddress, address, &err);

    if (code == ALX_OK) {
        code = check_is_unavailable(job->master, address, &err);
    }
    if (code == ALX_OK) {
        code = members_remove(job->master, address, false, &err);
    }
    call_job_finish(job, address, code, NULL, &err);
}

/* --- Leadership transfer ---
 *
 * The reply is sent before the transfer ends. It carries an ID with which the client polls for an
 * error. After a successful transfer the client reaches the new leader, which does not know the ID,
 * so an empty message means success. */

#define FAILURES_MAX 16u

static struct {
    pthread_mutex_t lock;
    struct failure {
        char id[UUID_BYTES];
        struct alx_error error;
    } all[FAILURES_MAX]; /* ring of recent failures */
    size_t next;
} failures = {.lock = PTHREAD_MUTEX_INITIALIZER};

static void remember_failure(const char *id, const struct alx_error *error)
{
    pthread_mutex_lock(&failures.lock);
    memcpy(failures.all[failures.next].id, id, UUID_BYTES);
    failures.all[failures.next].error = *error;
    failures.next = (failures.next + 1) % FAILURES_MAX;
    pthread_mutex_unlock(&failures.lock);
}

static void run_transfer(struct call_job *job)
{
    const Alluxio__Grpc__Journal__TransferLeadershipPRequest *wire = (const void *)job->request;
    Alluxio__Grpc__Journal__TransferLeadershipPResponse reply =
        ALLUXIO__GRPC__JOURNAL__TRANSFER_LEADERSHIP_PRESPONSE__INIT;
    struct master *master = job->master;
    char address[JOURNAL_ADDRESS_BYTES];
    char id[UUID_BYTES];
    struct alx_error err;
    bool reset; /* the client resets the priorities anyway */

    if (join_address(wire->serveraddress, address, &err) != ALX_OK) {
        rpc_call_fail(job->call, &err);
        return;
    }
    uuid_new(id);
    reply.transferid = id;
    call_job_finish(job, address, ALX_OK, &reply.base, NULL); /* frees the job with the call */
    if (members_transfer(master, address, &reset, &err) != ALX_OK) {
        LOG_WARN("event=transfer_failed to=%s error=\"%s\"", log_text(address),
                 log_text(err.message));
        remember_failure(id, &err);
    }
}

static void get_transfer_leader_message(struct master *master, struct rpc_call *call,
                                        const void *request)
{
    const Alluxio__Grpc__Journal__GetTransferLeaderMessagePRequest *wire = request;
    Alluxio__Grpc__Journal__GetTransferLeaderMessagePResponse reply =
        ALLUXIO__GRPC__JOURNAL__GET_TRANSFER_LEADER_MESSAGE_PRESPONSE__INIT;
    Alluxio__Grpc__Journal__TransferLeaderMessage message =
        ALLUXIO__GRPC__JOURNAL__TRANSFER_LEADER_MESSAGE__INIT;
    struct alx_error err;

    (void)master;
    err.message[0] = '\0';
    pthread_mutex_lock(&failures.lock);
    for (size_t i = 0; i < FAILURES_MAX; i++) {
        if (failures.all[i].id[0] != '\0' && strcmp(failures.all[i].id, wire->transferid) == 0) {
            err = failures.all[i].error;
        }
    }
    pthread_mutex_unlock(&failures.lock);
    message.msg = err.message;
    reply.transmsg = &message;
    rpc_call_reply(call, &reply.base);
}

static void run_reset(struct call_job *job)
{
    struct alx_error err;
    enum alx_code code = members_set_priority(job->master, NULL, MEMBERS_PRIORITY, &err);

    call_job_finish(job, NULL, code, NULL, &err);
}

const struct rpc_method journal_methods[] = {
    {PATH("GetQuorumInfo"), RPC_CALLER_USER, RPC_METHOD_LOWER_CASE, .on_unary = get_quorum_info},
    {PATH("RemoveQuorumServer"), RPC_CALLER_USER, 0,
     IN_POOL("removeMaster", alluxio__grpc__journal__remove_quorum_server_prequest, run_remove)},
    {PATH("TransferLeadership"), RPC_CALLER_USER, 0,
     IN_POOL("transferLeadership", alluxio__grpc__journal__transfer_leadership_prequest,
             run_transfer)},
    {PATH("ResetPriorities"), RPC_CALLER_USER, 0,
     IN_POOL("resetPriorities", alluxio__grpc__journal__reset_priorities_prequest, run_reset)},
    {PATH("GetTransferLeaderMessage"), RPC_CALLER_USER, 0,
     ON_LOOP(alluxio__grpc__journal__get_transfer_leader_message_prequest,
             get_transfer_leader_message)},
    {PATH("GetNodeState"), RPC_CALLER_USER, 0, .on_unary = get_node_state},
    {.path = NULL},
};
