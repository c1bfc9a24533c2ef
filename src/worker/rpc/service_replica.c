/* Master requests for decommissioning: TakeReplica copies a block from the leaving worker, and
 * SetLeaving makes that worker refuse new writes. */
#include <inttypes.h>

#include "alluxd/worker.pb-c.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "worker/rpc/services.h"
#include "worker/tasks/cache_task.h"

struct replica_call {
    struct worker *worker;
    struct rpc_call *call;
    const Alluxd__Worker__TakeReplicaRequest *request; /* in the call's arena */
    struct pool_job job;
};

static void replica_job(struct pool_job *job)
{
    struct replica_call *replica = container_of(job, struct replica_call, job);
    const Alluxd__Worker__TakeReplicaRequest *request = replica->request;
    struct worker *worker = replica->worker;
    Alluxd__Worker__TakeReplicaResponse reply = ALLUXD__WORKER__TAKE_REPLICA_RESPONSE__INIT;
    struct cache_task task = {
        .block_id = (uint64_t)request->block_id,
        .source_host = request->source_host,
        .source_port = (uint16_t)request->source_port,
        .wanted = true,
        .space_wait_ms = worker_space_wait_ms(worker),
    };
    struct alx_error err = {0};
    enum alx_code code = cache_task_run(worker, &task, &err);

    if (code != ALX_OK && code != ALX_RESOURCE_EXHAUSTED) { /* which means no space here */
        err.code = code = ALX_ABORTED;
    }
    if (code == ALX_OK && request->unpersisted) {
        code = store_keep_block(worker->store, task.block_id, &err);
    }
    if (code == ALX_OK) {
        rpc_call_reply(replica->call, &reply.base);
    } else {
        rpc_call_fail(replica->call, &err);
    }
}

void take_replica_unary(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct worker *worker = service;
    struct replica_call *replica = arena_zalloc(rpc_call_arena(call), sizeof(*replica));
    const Alluxd__Worker__TakeReplicaRequest *request;
    struct alx_error err = {0};

    if (replica == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    request = (const Alluxd__Worker__TakeReplicaRequest *)rpc_call_unpack(
        call, &alluxd__worker__take_replica_request__descriptor, message, &err);
    if (request != NULL && (request->block_id <= 0 || id_is_file((uint64_t)request->block_id) ||
                            request->source_port < 0 || request->source_port > UINT16_MAX)) {
        (void)alx_fail(&err, ALX_INVALID_ARGUMENT, "TakeReplica: block %" PRId64,
                       request->block_id);
        request = NULL;
    }
    if (request == NULL) {
        rpc_call_fail(call, &err);
        return;
    }
    *replica = (struct replica_call){
        .worker = worker, .call = call, .request = request, .job.run = replica_job};
    if (pool_submit(worker->cache_pool, &replica->job, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
    }
}

void set_leaving_unary(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct worker *worker = service;
    Alluxd__Worker__SetLeavingResponse reply = ALLUXD__WORKER__SET_LEAVING_RESPONSE__INIT;
    struct alx_error err = {0};
    const Alluxd__Worker__SetLeavingRequest *request =
        (const Alluxd__Worker__SetLeavingRequest *)rpc_call_unpack(
            call, &alluxd__worker__set_leaving_request__descriptor, message, &err);
    bool leaving;

    if (request == NULL) {
        rpc_call_fail(call, &err);
        return;
    }
    leaving = request->leaving != 0;
    if (atomic_exchange(&worker->decommissioned, leaving) != leaving) {
        LOG_INFO("event=%s by=%s", leaving ? "decommissioned" : "back_in_service",
                 log_text(rpc_call_user(call)));
    }
    rpc_call_reply(call, &reply.base);
}
