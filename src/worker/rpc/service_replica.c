/* Master requests for decommissioning: TakeReplica copies a block from the leaving worker, and
 * SetLeaving makes that worker refuse new writes. */
#include <inttypes.h>

#include "alluxd/worker.pb-c.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "worker/rpc/services.h"
#include "worker/tasks/cache_task.h"

enum alx_code serve_take_replica(struct unary_call *unary, struct alx_error *err)
{
    const Alluxd__Worker__TakeReplicaRequest *request = unary->request;
    struct worker *worker = unary->worker;
    struct cache_task task = {
        .block_id = (uint64_t)request->block_id,
        .source_host = request->source_host,
        .source_port = (uint16_t)request->source_port,
        .wanted = true,
        .space_wait_ms = worker_space_wait_ms(worker),
    };
    enum alx_code code;

    if (request->block_id <= 0 || id_is_file(task.block_id) || request->source_port < 0 ||
        request->source_port > UINT16_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "TakeReplica: block %" PRId64,
                        request->block_id);
    }
    code = cache_task_run(worker, &task, err);
    if (code != ALX_OK && code != ALX_RESOURCE_EXHAUSTED) { /* which means no space here */
        err->code = code = ALX_ABORTED;
    }
    return code == ALX_OK && request->unpersisted
               ? store_keep_block(worker->store, task.block_id, err)
               : code;
}

enum alx_code serve_set_leaving(struct unary_call *unary, struct alx_error *err)
{
    const Alluxd__Worker__SetLeavingRequest *request = unary->request;
    bool leaving = request->leaving != 0;

    (void)err;
    if (atomic_exchange(&unary->worker->decommissioned, leaving) != leaving) {
        LOG_INFO("event=%s by=%s", leaving ? "decommissioned" : "back_in_service",
                 log_text(rpc_call_user(unary->call)));
    }
    return ALX_OK;
}
