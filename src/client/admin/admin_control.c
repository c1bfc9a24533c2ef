/* Administration commands for a single server. */
#include "client/admin/admin.h"

#include "alluxio/block_worker.pb-c.h"
#include "alluxio/metric_master.pb-c.h"
#include "client/meta/fs_internal.h"
#include "common/rpc/client/client.h"

#define WORKER_SERVICE "/alluxio.grpc.block.BlockWorker/"
#define WORKER_CALL_MS 30000u
#define REPLY_BYTES (1u << 20)

/* Call a worker, and discard the reply. */
static enum alx_code call_worker(struct alx_fs *fs, const struct alx_worker *worker,
                                 const char *path, const ProtobufCMessage *request,
                                 const ProtobufCMessageDescriptor *reply_type,
                                 struct alx_error *err)
{
    struct rpc_channel_options options = {
        .address = {.host = worker->host, .port = worker->rpc_port}};
    struct rpc_channel *channel = NULL;
    struct arena *arena = arena_new(REPLY_BYTES);
    ProtobufCMessage *reply;
    struct deadline deadline;
    enum alx_code code = arena == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory")
                                       : fs_begin(fs, &deadline, err);

    if (code == ALX_OK) {
        code = rpc_channel_new(fs->rpc, &options, &channel, err);
    }
    if (code == ALX_OK) {
        code = rpc_channel_unary(channel, path, request, WORKER_CALL_MS, reply_type, arena, &reply,
                                 err);
    }
    rpc_channel_close(channel);
    arena_free(arena);
    return code;
}

enum alx_code alx_admin_clear_metrics(struct alx_fs *fs, const struct alx_worker *worker,
                                      struct alx_error *err)
{
    Alluxio__Grpc__Block__ClearMetricsRequest request =
        ALLUXIO__GRPC__BLOCK__CLEAR_METRICS_REQUEST__INIT;
    Alluxio__Grpc__Metric__ClearMetricsPRequest master_request =
        ALLUXIO__GRPC__METRIC__CLEAR_METRICS_PREQUEST__INIT;

    if (worker == NULL) {
        return fs_call_only(fs, "/alluxio.grpc.metric.MetricsMasterClientService/ClearMetrics",
                            &master_request.base, err);
    }
    return call_worker(fs, worker, WORKER_SERVICE "ClearMetrics", &request.base,
                       &alluxio__grpc__block__clear_metrics_response__descriptor, err);
}

enum alx_code alx_admin_free_worker(struct alx_fs *fs, const struct alx_worker *worker,
                                    struct alx_error *err)
{
    Alluxio__Grpc__Block__FreeWorkerRequest request =
        ALLUXIO__GRPC__BLOCK__FREE_WORKER_REQUEST__INIT;

    return call_worker(fs, worker, WORKER_SERVICE "FreeWorker", &request.base,
                       &alluxio__grpc__block__free_worker_response__descriptor, err);
}

enum alx_code alx_admin_ufs_mode(struct alx_fs *fs, const char *uri, enum alx_ufs_mode mode,
                                 struct alx_error *err)
{
    static const Alluxio__Grpc__File__UfsPMode modes[] = {
        [ALX_UFS_NO_ACCESS] = ALLUXIO__GRPC__FILE__UFS_PMODE__NO_ACCESS,
        [ALX_UFS_READ_ONLY] = ALLUXIO__GRPC__FILE__UFS_PMODE__READ_ONLY,
        [ALX_UFS_READ_WRITE] = ALLUXIO__GRPC__FILE__UFS_PMODE__READ_WRITE,
    };
    Alluxio__Grpc__File__UpdateUfsModePRequest request =
        ALLUXIO__GRPC__FILE__UPDATE_UFS_MODE_PREQUEST__INIT;
    Alluxio__Grpc__File__UpdateUfsModePOptions options =
        ALLUXIO__GRPC__FILE__UPDATE_UFS_MODE_POPTIONS__INIT;

    request.ufspath = (char *)(uintptr_t)uri; /* only read */
    request.options = &options;
    options.has_ufsmode = true;
    options.ufsmode = modes[mode];
    return fs_call_only(fs, FS_SERVICE "UpdateUfsMode", &request.base, err);
}

enum alx_code alx_admin_state_lock(struct alx_fs *fs, alx_text_fn visit, void *context,
                                   struct alx_error *err)
{
    Alluxio__Grpc__File__GetStateLockHoldersPRequest request =
        ALLUXIO__GRPC__FILE__GET_STATE_LOCK_HOLDERS_PREQUEST__INIT;
    struct arena *arena = NULL;
    const Alluxio__Grpc__File__GetStateLockHoldersPResponse *holders = NULL;
    enum alx_code code = fs_call(fs, FS_SERVICE "GetStateLockHolders", &request.base,
                                 &alluxio__grpc__file__get_state_lock_holders_presponse__descriptor,
                                 &arena, &holders, err);

    if (code != ALX_OK) {
        return code;
    }
    for (size_t i = 0; i < holders->n_threads; i++) {
        visit(context, holders->threads[i]);
    }
    arena_free(arena);
    return ALX_OK;
}
