/* BlockMasterClientService: queries about workers and blocks from clients and administrators. The
 * data is in memory, so they are served on the loop. */
#include <inttypes.h>

#include "common/base/ids.h"
#include "common/base/messages.h"
#include "master/namespace/memory_read.h"
#include "master/services/services.h"
#include "master/upkeep/call_job.h"

#define PATH(method) "/alluxio.grpc.block.BlockMasterClientService/" method

/* Fail the call and return false in safe mode: replies would be wrong until the workers have
 * registered after a start. */
static bool out_of_safe_mode(struct master *master, struct rpc_call *call)
{
    if (!block_master_in_safe_mode(master->blocks)) {
        return true;
    }
    rpc_call_fail_with(call, ALX_UNAVAILABLE,
                       "Alluxio master is in safe mode. Please try again later.");
    return false;
}

/* --- Blocks --- */

/* Get a block's length. Return false if no file, complete or not, has this block. */
static bool block_length(struct master *master, uint64_t block_id, struct arena *arena,
                         int64_t *out_length, bool *out_lost)
{
    struct memory_read read = {0};
    struct inode_view file;
    bool found;

    do {
        memory_read_begin(&read, master->ns);
        found = !id_is_file(block_id) &&
                namespace_get(master->ns, id_file_of_block(block_id), &file) &&
                id_sequence(block_id) < file.block_count;
        if (found) {
            *out_length = (int64_t)namespace_block_length(&file, id_sequence(block_id), arena);
            *out_lost = file.persistence == INODE_LOST;
        }
    } while (memory_read_retry(&read));
    return found;
}

static enum alx_code check_block_visible(struct master *master, const struct caller *caller,
                                         uint64_t block_id, struct alx_error *err)
{
    struct memory_read read = {0};
    enum alx_code code;

    do {
        memory_read_begin(&read, master->ns);
        code = permission_check_id(caller, master->ns, id_file_of_block(block_id), err);
    } while (memory_read_retry(&read));
    return code == ALX_OK && read.unread ? namespace_fail_unread(err) : code;
}

/* Reply to GetBlockInfo. Consumes the reference to @groups, the caller's groups. */
static void reply_block_info(struct master *master, struct rpc_call *call,
                             const Alluxio__Grpc__Block__GetBlockInfoPRequest *wire,
                             const struct group_list *groups)
{
    struct arena *arena = rpc_call_arena(call);
    Alluxio__Grpc__Block__GetBlockInfoPResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_BLOCK_INFO_PRESPONSE__INIT;
    Alluxio__Grpc__BlockInfo info = ALLUXIO__GRPC__BLOCK_INFO__INIT;
    bool lost = false;
    struct alx_error err;
    struct caller caller;
    enum alx_code code;

    caller_init(&caller, &master->permission, rpc_call_user(call), groups);
    code = check_block_visible(master, &caller, (uint64_t)wire->blockid, &err);
    group_list_unref(groups);
    if (code != ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    if (!out_of_safe_mode(master, call)) {
        return;
    }
    if (wire->blockid < 0 ||
        !block_length(master, (uint64_t)wire->blockid, arena, &info.length, &lost)) {
        rpc_call_fail_with(call, ALX_INVALID_ARGUMENT, "BlockMeta not found for blockId %" PRId64,
                           wire->blockid);
        return;
    }
    info.has_blockid = info.has_length = 1;
    info.blockid = wire->blockid;
    /* Read this before the locations, so that a report in between cannot make the block look
     * lost. */
    reply.has_reportedms = block_master_reported(master->blocks, lost, &reply.reportedms);
    info.locations =
        block_master_locations(master->blocks, (uint64_t)wire->blockid, arena, &info.n_locations);
    if (info.locations == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    reply.blockinfo = &info;
    rpc_call_reply(call, &reply.base);
}

static void run_block_info(struct call_job *job)
{
    const struct group_list *groups = groups_lookup(job->master->groups, rpc_call_user(job->call));

    if (groups == NULL) {
        rpc_call_fail_memory(job->call);
    } else {
        reply_block_info(job->master, job->call, (const void *)job->request, groups);
    }
}

static void get_block_info(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct master *master = service;
    const struct group_list *groups = groups_cached(master->groups, rpc_call_user(call));
    const struct call_method *method = rpc_call_method_data(call);
    const ProtobufCMessage *wire;
    struct alx_error err;

    if (groups == NULL) { /* the name service may block */
        call_job_start(master, call, request);
        return;
    }
    wire = rpc_call_unpack(call, method->request, request, &err);
    if (wire == NULL) {
        group_list_unref(groups);
        rpc_call_fail(call, &err);
    } else {
        reply_block_info(master, call, (const void *)wire, groups);
    }
}

/* --- Totals --- */

static bool wanted(const Alluxio__Grpc__Block__GetBlockMasterInfoPOptions *options,
                   Alluxio__Grpc__Block__BlockMasterInfoField field)
{
    for (size_t i = 0; i < options->n_filters; i++) {
        if (options->filters[i] == field) {
            return true;
        }
    }
    return options->n_filters == 0;
}

#define WANTED(options, field)                                                                     \
    wanted((options), ALLUXIO__GRPC__BLOCK__BLOCK_MASTER_INFO_FIELD__##field)

static void get_block_master_info(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxio__Grpc__Block__GetBlockMasterInfoPOptions *wire = request;
    Alluxio__Grpc__Block__GetBlockMasterInfoPResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_BLOCK_MASTER_INFO_PRESPONSE__INIT;
    Alluxio__Grpc__Block__BlockMasterInfo info = ALLUXIO__GRPC__BLOCK__BLOCK_MASTER_INFO__INIT;
    Alluxio__Grpc__Block__BlockMasterInfo__CapacityBytesOnTiersEntry capacities[BLOCK_TIERS_MAX],
        *capacity_list[BLOCK_TIERS_MAX];
    Alluxio__Grpc__Block__BlockMasterInfo__UsedBytesOnTiersEntry used[BLOCK_TIERS_MAX],
        *used_list[BLOCK_TIERS_MAX];
    struct block_totals totals;

    block_master_totals(master->blocks, &totals);
    for (size_t i = 0; i < totals.tier_count; i++) {
        alluxio__grpc__block__block_master_info__capacity_bytes_on_tiers_entry__init(
            &capacities[i]);
        alluxio__grpc__block__block_master_info__used_bytes_on_tiers_entry__init(&used[i]);
        capacities[i].key = used[i].key = totals.tiers[i].alias;
        capacities[i].has_value = used[i].has_value = 1;
        capacities[i].value = totals.tiers[i].capacity_bytes;
        used[i].value = totals.tiers[i].used_bytes;
        capacity_list[i] = &capacities[i];
        used_list[i] = &used[i];
    }
    info.has_capacitybytes = WANTED(wire, CAPACITY_BYTES);
    info.capacitybytes = totals.capacity_bytes;
    info.n_capacitybytesontiers = WANTED(wire, CAPACITY_BYTES_ON_TIERS) ? totals.tier_count : 0;
    info.capacitybytesontiers = capacity_list;
    info.has_freebytes = WANTED(wire, FREE_BYTES);
    info.freebytes = totals.capacity_bytes - totals.used_bytes;
    info.has_liveworkernum = WANTED(wire, LIVE_WORKER_NUM);
    info.liveworkernum = (int32_t)totals.live_workers;
    info.has_lostworkernum = WANTED(wire, LOST_WORKER_NUM);
    info.lostworkernum = (int32_t)totals.lost_workers;
    info.has_usedbytes = WANTED(wire, USED_BYTES);
    info.usedbytes = totals.used_bytes;
    info.n_usedbytesontiers = WANTED(wire, USED_BYTES_ON_TIERS) ? totals.tier_count : 0;
    info.usedbytesontiers = used_list;
    info.has_decommissionedworkernum = WANTED(wire, DECOMMISSIONED_WORKER_NUM);
    info.decommissionedworkernum = (int32_t)totals.leaving_workers;
    reply.blockmasterinfo = &info;
    rpc_call_reply(call, &reply.base);
}

static void get_capacity_bytes(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    Alluxio__Grpc__Block__GetCapacityBytesPResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_CAPACITY_BYTES_PRESPONSE__INIT;
    struct block_totals totals;

    (void)request; /* has no fields */
    block_master_totals(((struct master *)service)->blocks, &totals);
    reply.has_bytes = 1;
    reply.bytes = totals.capacity_bytes;
    rpc_call_reply(call, &reply.base);
}

static void get_used_bytes(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    Alluxio__Grpc__Block__GetUsedBytesPResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_USED_BYTES_PRESPONSE__INIT;
    struct block_totals totals;

    (void)request; /* has no fields */
    block_master_totals(((struct master *)service)->blocks, &totals);
    reply.has_bytes = 1;
    reply.bytes = totals.used_bytes;
    rpc_call_reply(call, &reply.base);
}

/* --- Workers --- */

static void reply_workers(struct master *master, struct rpc_call *call,
                          const struct block_worker_filter *filter)
{
    Alluxio__Grpc__Block__GetWorkerInfoListPResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_WORKER_INFO_LIST_PRESPONSE__INIT;
    struct alx_error err;

    if (!out_of_safe_mode(master, call)) {
        return;
    }
    if (block_master_workers(master->blocks, filter, rpc_call_arena(call), &reply.workerinfos,
                             &reply.n_workerinfos, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    rpc_call_reply(call, &reply.base);
}

static void get_worker_info_list(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct block_worker_filter filter = {.live = true};

    (void)request; /* has no fields */
    reply_workers(service, call, &filter);
}

static void get_worker_report(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxio__Grpc__Block__GetWorkerReportPOptions *wire = request;
    struct block_worker_filter filter = {0};

    /* An absent range defaults to the first value, ALL. */
    Alluxio__Grpc__Block__WorkerRange range =
        wire->has_workerrange ? wire->workerrange : ALLUXIO__GRPC__BLOCK__WORKER_RANGE__ALL;
    filter.live = range != ALLUXIO__GRPC__BLOCK__WORKER_RANGE__LOST &&
                  range != ALLUXIO__GRPC__BLOCK__WORKER_RANGE__DECOMMISSIONED;
    filter.leaving = range != ALLUXIO__GRPC__BLOCK__WORKER_RANGE__LOST &&
                     range != ALLUXIO__GRPC__BLOCK__WORKER_RANGE__LIVE;
    filter.lost = range != ALLUXIO__GRPC__BLOCK__WORKER_RANGE__LIVE &&
                  range != ALLUXIO__GRPC__BLOCK__WORKER_RANGE__DECOMMISSIONED;
    if (wire->n_fieldranges > 0) {
        filter.fields = wire->fieldranges;
        filter.field_count = wire->n_fieldranges;
    }
    if (range == ALLUXIO__GRPC__BLOCK__WORKER_RANGE__SPECIFIED) {
        if (wire->n_addresses == 0) {
            rpc_call_fail_with(call, ALX_INVALID_ARGUMENT,
                               "GetWorkerReport: the range SPECIFIED needs addresses");
            return;
        }
        filter.addresses = wire->addresses;
        filter.address_count = wire->n_addresses;
    }
    reply_workers(master, call, &filter);
}

static void get_worker_lost_storage(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct master *master = service;
    Alluxio__Grpc__Block__GetWorkerLostStoragePResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_WORKER_LOST_STORAGE_PRESPONSE__INIT;
    struct alx_error err;

    (void)request; /* has no fields */
    if (block_master_lost_storage(master->blocks, rpc_call_arena(call),
                                  &reply.workerloststorageinfo, &reply.n_workerloststorageinfo,
                                  &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    rpc_call_reply(call, &reply.base);
}

static void remove_decommissioned_worker(struct master *master, struct rpc_call *call,
                                         const void *request)
{
    const Alluxio__Grpc__Block__RemoveDecommissionedWorkerPOptions *wire = request;
    struct block_found worker = {0};
    struct alx_error err;

    if (block_master_find(master->blocks, text_or_empty(wire->workername), 0, rpc_call_arena(call),
                          &worker, &err) != ALX_OK ||
        !worker.leaving) {
        rpc_call_fail_with(call, ALX_NOT_FOUND,
                           "worker %.255s is not among the decommissioned ones",
                           text_or_empty(wire->workername));
        return;
    }
    rpc_call_reply_empty(call); /* the worker is forgotten once it stops */
}

const struct rpc_method block_client_methods[] = {
    {PATH("GetBlockInfo"), RPC_CALLER_USER, 0, .on_unary = get_block_info,
     .data = CALL_METHOD(alluxio__grpc__block__get_block_info_prequest, .run = run_block_info)},
    {PATH("GetBlockMasterInfo"), RPC_CALLER_USER, 0,
     ON_LOOP(alluxio__grpc__block__get_block_master_info_poptions, get_block_master_info)},
    {PATH("GetCapacityBytes"), RPC_CALLER_USER, 0, .on_unary = get_capacity_bytes},
    {PATH("GetUsedBytes"), RPC_CALLER_USER, 0, .on_unary = get_used_bytes},
    {PATH("GetWorkerInfoList"), RPC_CALLER_USER, 0, .on_unary = get_worker_info_list},
    {PATH("GetWorkerReport"), RPC_CALLER_USER, 0,
     ON_LOOP(alluxio__grpc__block__get_worker_report_poptions, get_worker_report)},
    {PATH("GetWorkerLostStorage"), RPC_CALLER_USER, 0, .on_unary = get_worker_lost_storage},
    {PATH("RemoveDecommissionedWorker"), RPC_CALLER_USER, 0,
     ON_LOOP(alluxio__grpc__block__remove_decommissioned_worker_poptions,
             remove_decommissioned_worker)},
    {.path = NULL},
};
