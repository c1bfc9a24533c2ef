/* BlockMasterWorkerService: workers get an ID, register, report added and removed blocks, and
 * commit blocks.
 *
 * Small requests are served on the loop. Registrations and large heartbeats carry up to a million
 * block IDs per message. They are unpacked and processed in the `lists` pool, so that they do not
 * block a loop. */
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/list.h"
#include "master/access/conf_updates.h"
#include "master/namespace/memory_read.h"
#include "master/services/services.h"
#include "master/upkeep/call_job.h"
#include "master/upkeep/cluster_metrics.h"
#include "master/upkeep/conf_check.h"

#define PATH(method) "/alluxio.grpc.block.BlockMasterWorkerService/" method

#define LOOP_BYTES_MAX (64u << 10) /* largest request served on the loop */
/* A worker keeps two messages unacknowledged, and one more may be in transit. */
#define STREAM_MESSAGES_MAX 4u
/* A million ids take 8 MB unpacked, and a message has at most 100 MB. */
#define MESSAGE_ARENA_BYTES (8u * LIMIT_MESSAGE_BYTES)

/* --- IDs and registration leases --- */

static void get_worker_id(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxio__Grpc__Block__GetWorkerIdPRequest *wire = request;
    Alluxio__Grpc__Block__GetWorkerIdPResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_WORKER_ID_PRESPONSE__INIT;
    Alluxio__Grpc__WorkerNetAddress nowhere = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    struct alx_error err;

    if (block_master_worker_id(master->blocks,
                               wire->workernetaddress != NULL ? wire->workernetaddress : &nowhere,
                               &reply.workerid, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    reply.has_workerid = 1;
    rpc_call_reply(call, &reply.base);
}

static void notify_worker_id(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxio__Grpc__Block__NotifyWorkerIdPRequest *wire = request;
    Alluxio__Grpc__WorkerNetAddress nowhere = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    struct alx_error err;

    if (block_master_notify_worker_id(
            master->blocks, wire->workerid,
            wire->workernetaddress != NULL ? wire->workernetaddress : &nowhere, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    rpc_call_reply_empty(call);
}

static void request_register_lease(struct master *master, struct rpc_call *call,
                                   const void *request)
{
    const Alluxio__Grpc__Block__GetRegisterLeasePRequest *wire = request;
    Alluxio__Grpc__Block__GetRegisterLeasePResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_REGISTER_LEASE_PRESPONSE__INIT;
    struct alx_error err;
    bool allowed = false;

    if (block_master_request_lease(master->blocks, wire->workerid, &allowed, &reply.expiryms,
                                   &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    reply.has_workerid = reply.has_allowed = reply.has_expiryms = 1;
    reply.workerid = wire->workerid;
    reply.allowed = allowed;
    rpc_call_reply(call, &reply.base);
}

/* --- Unary calls that may be large --- */

struct large_call {
    struct pool_job job;
    struct master *master;
    struct rpc_call *rpc;
    struct rpc_bytes request;
};

static void run_large(struct pool_job *job)
{
    struct large_call *large = container_of(job, struct large_call, job);

    call_serve(large->master, large->rpc, large->request);
}

static void dispatch_by_size(void *service, struct rpc_call *rpc, struct rpc_bytes request)
{
    struct master *master = service;
    struct large_call *large;
    struct alx_error err;

    if (request.length_bytes <= LOOP_BYTES_MAX) {
        call_serve(master, rpc, request);
        return;
    }
    large = arena_alloc(rpc_call_arena(rpc), sizeof(*large));
    if (large == NULL) {
        rpc_call_fail_memory(rpc);
        return;
    }
    *large = (struct large_call){
        .job = {.run = run_large}, .master = master, .rpc = rpc, .request = request};
    if (pool_submit(master->lists, &large->job, &err) != ALX_OK) {
        rpc_call_fail(rpc, &err);
    }
}

static void handle_heartbeat(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxio__Grpc__Block__BlockHeartbeatPRequest *wire = request;
    Alluxio__Grpc__Block__BlockHeartbeatPResponse reply =
        ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_PRESPONSE__INIT;
    struct conf_updates changes;
    struct alx_error err;

    if (block_master_heartbeat(master->blocks, wire, rpc_call_arena(call), &reply.command, &err) !=
        ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    /* Only the leader sends commands to workers. */
    if (journal_phase(master->journal) != JOURNAL_LEADER && reply.command != NULL &&
        reply.command->commandtype != ALLUXIO__GRPC__COMMAND_TYPE__Register) {
        reply.command->commandtype = ALLUXIO__GRPC__COMMAND_TYPE__Nothing;
        reply.command->n_data = 0;
    }
    /* Clients report only to the leader. With just the workers' half, a standby would have a wrong
     * hit rate once elected. */
    if (wire->options != NULL && journal_phase(master->journal) == JOURNAL_LEADER) {
        cluster_metrics_add("Worker", wire->options->metrics, wire->options->n_metrics);
    }
    if (wire->has_configuration && journal_phase(master->journal) == JOURNAL_LEADER &&
        conf_updates_since(master->ns, wire->configuration, rpc_call_arena(call), &changes)) {
        reply.has_configuration = 1;
        reply.configuration = changes.number;
        reply.updates = changes.list;
        reply.n_updates = changes.count;
    }
    rpc_call_reply(call, &reply.base);
}

static void note_configuration(struct master *master,
                               const Alluxio__Grpc__Block__RegisterWorkerPRequest *request)
{
    if (request->options != NULL) {
        conf_check_note(master->conf_check, request->workerid, request->options->configs,
                        request->options->n_configs);
    }
}

static void handle_registration(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxio__Grpc__Block__RegisterWorkerPRequest *wire = request;
    struct block_registration *registration;
    struct alx_error err;

    if (block_master_register_begin(master->blocks, wire, &registration, &err) != ALX_OK ||
        block_registration_finish(registration, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    note_configuration(master, wire);
    rpc_call_reply_empty(call);
}

/* --- Streaming registration ---
 *
 * The loop queues the messages. One job at a time processes them in order and acknowledges each
 * with an empty message. After the worker half-closes and the queue is empty, the job finishes the
 * registration and ends the stream. The state lives in the call's arena, because the loop may still
 * deliver events between the job's last step and the end of the call. */

struct stream_message {
    struct list_node link;
    size_t length_bytes;
    uint8_t data[];
};

struct registering {
    struct master *master;
    struct rpc_call *call;
    struct pool_job job;
    struct block_registration *registration; /* used only by the job */
    pthread_mutex_t lock; /* protects the fields below; never destroyed, see above */
    struct list_node queue;
    unsigned queued;
    bool half_closed, cancelled;
    bool running; /* the job is queued or running */
    bool ended;   /* the call is finished; drop further messages */
};

/* End the stream, successfully if @err is NULL. Called by the job, or by the loop while no job
 * runs. */
static void registering_end(struct registering *stream, const struct alx_error *err)
{
    struct list_node *node;

    pthread_mutex_lock(&stream->lock);
    stream->ended = true;
    while ((node = list_pop_front(&stream->queue)) != NULL) {
        free(container_of(node, struct stream_message, link));
    }
    pthread_mutex_unlock(&stream->lock);
    if (stream->registration != NULL) {
        block_registration_abort(stream->registration);
        stream->registration = NULL;
    }
    if (err != NULL) {
        rpc_call_fail(stream->call, err);
    } else {
        rpc_call_finish(stream->call);
    }
}

static enum alx_code registering_process(struct registering *stream,
                                         const struct stream_message *message,
                                         struct alx_error *err)
{
    struct arena *arena = arena_new(MESSAGE_ARENA_BYTES);
    const Alluxio__Grpc__Block__RegisterWorkerPRequest *wire = NULL;
    enum alx_code code;

    if (arena == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a registration");
    }
    wire = alluxio__grpc__block__register_worker_prequest__unpack(
        arena_protobuf(arena), message->length_bytes, message->data);
    if (wire == NULL) {
        code = alx_fail(err, ALX_INVALID_ARGUMENT, "RegisterWorkerPRequest: malformed");
    } else if (stream->registration != NULL) {
        code = block_registration_add(stream->registration, wire, err);
    } else if (wire->n_storagetiers == 0) {
        code = alx_fail(err, ALX_INVALID_ARGUMENT,
                        "RegisterWorkerStream: the first message names no storage tiers");
    } else {
        code =
            block_master_register_begin(stream->master->blocks, wire, &stream->registration, err);
        if (code == ALX_OK) {
            note_configuration(stream->master, wire);
        }
    }
    arena_free(arena);
    return code;
}

static void registering_finish(struct registering *stream)
{
    struct block_registration *registration = stream->registration;
    struct alx_error err;
    enum alx_code code;

    stream->registration = NULL; /* finishing frees it */
    code = registration != NULL
               ? block_registration_finish(registration, &err)
               : alx_fail(&err, ALX_INVALID_ARGUMENT, "RegisterWorkerStream: no message received");
    registering_end(stream, code == ALX_OK ? NULL : &err);
}

static void registering_run(struct pool_job *job)
{
    struct registering *stream = container_of(job, struct registering, job);
    struct alx_error err;
    enum alx_code code = ALX_OK;

    for (;;) {
        pthread_mutex_lock(&stream->lock);
        bool cancelled = stream->cancelled, half_closed = stream->half_closed;
        struct list_node *node = cancelled ? NULL : list_pop_front(&stream->queue);
        if (node != NULL) {
            stream->queued--;
        } else if (!cancelled && !half_closed) {
            stream->running = false; /* the loop starts the next job */
            pthread_mutex_unlock(&stream->lock);
            return;
        }
        pthread_mutex_unlock(&stream->lock);
        if (cancelled) {
            (void)alx_fail(&err, ALX_CANCELLED, "the registration was aborted");
            registering_end(stream, &err);
            return;
        }
        if (node == NULL) {
            registering_finish(stream);
            return;
        }
        struct stream_message *message = container_of(node, struct stream_message, link);
        code = registering_process(stream, message, &err);
        free(message);
        if (code != ALX_OK) {
            registering_end(stream, &err);
            return;
        }
        rpc_call_send_bytes(stream->call,
                            (struct rpc_bytes){.data = (const uint8_t *)"", .length_bytes = 0});
    }
}

/* Start the job unless it is running. Called on the loop. */
static void registering_wake(struct registering *stream)
{
    struct alx_error err;
    bool start;

    pthread_mutex_lock(&stream->lock);
    start = !stream->running && !stream->ended;
    stream->running = stream->running || start;
    pthread_mutex_unlock(&stream->lock);
    if (start && pool_submit(stream->master->lists, &stream->job, &err) != ALX_OK) {
        registering_end(stream, &err);
    }
}

static void register_stream_start(void *service, struct rpc_call *call)
{
    struct registering *stream = arena_zalloc(rpc_call_arena(call), sizeof(*stream));

    if (stream == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    stream->master = service;
    stream->call = call;
    stream->job.run = registering_run;
    pthread_mutex_init(&stream->lock, NULL);
    list_init(&stream->queue);
    rpc_call_set_state(call, stream);
}

static void register_stream_message(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct registering *stream = rpc_call_state(call);
    struct stream_message *message;
    bool refused;

    (void)service;
    if (stream == NULL) { /* the start failed and finished the call */
        return;
    }
    message = malloc(sizeof(*message) + bytes.length_bytes);
    if (message != NULL) {
        message->length_bytes = bytes.length_bytes;
        memcpy(message->data, bytes.data, bytes.length_bytes);
    }
    pthread_mutex_lock(&stream->lock);
    refused = message == NULL || stream->queued == STREAM_MESSAGES_MAX;
    if (!refused && !stream->ended) {
        list_push_back(&stream->queue, &message->link);
        stream->queued++;
        message = NULL;
    }
    /* Abort if a message cannot be queued: a partial registration would lose replicas. */
    stream->cancelled = stream->cancelled || refused;
    pthread_mutex_unlock(&stream->lock);
    free(message);
    registering_wake(stream);
}

/* Note the end of the messages. @stream is NULL if the start failed. */
static void registering_close(struct registering *stream, bool cancelled)
{
    if (stream != NULL) {
        pthread_mutex_lock(&stream->lock);
        stream->half_closed = true;
        stream->cancelled |= cancelled;
        pthread_mutex_unlock(&stream->lock);
        registering_wake(stream);
    }
}

static void register_stream_half_close(void *service, struct rpc_call *call)
{
    (void)service;
    registering_close(rpc_call_state(call), false);
}

static void register_stream_cancel(void *service, struct rpc_call *call)
{
    (void)service;
    registering_close(rpc_call_state(call), true);
}

/* --- Commits --- */

struct commit {
    struct proposal proposal;
    struct rpc_call *call;
};

static void commit_done(struct proposal *proposal)
{
    struct commit *commit = container_of(proposal, struct commit, proposal);
    enum alx_code code = proposal->error.code;

    /* Meanwhile the file may have been completed (the length is known) or deleted (it is
     * irrelevant). */
    if (code == ALX_OK || code == ALX_ALREADY_EXISTS || code == ALX_NOT_FOUND) {
        rpc_call_reply_empty(commit->call);
    } else {
        rpc_call_fail(commit->call, &proposal->error);
    }
}

enum block_file { BLOCK_OF_NO_FILE, BLOCK_KNOWN, BLOCK_TO_COMMIT };

/* Determine whether the block's length still has to be journaled. */
static enum block_file look_up_block(struct master *master, uint64_t block_id, uint64_t length,
                                     struct arena *arena)
{
    struct inode_view file;
    enum block_file found;
    struct memory_read read = {0};

    do {
        found = BLOCK_OF_NO_FILE;
        memory_read_begin(&read, master->ns);
        if (namespace_get(master->ns, id_file_of_block(block_id), &file)) {
            uint32_t index = id_sequence(block_id);
            bool known = file.completed || (index < file.block_count && length != 0 &&
                                            namespace_block_length(&file, index, arena) == length);

            found = known ? BLOCK_KNOWN : BLOCK_TO_COMMIT;
        }
    } while (memory_read_retry(&read));
    return read.unread ? BLOCK_TO_COMMIT : found; /* applying the change decides */
}

/* Journal the length and reply once it is durable, since the client completes the file next. */
static void commit_length(struct master *master, struct rpc_call *call, uint64_t block_id,
                          uint64_t length)
{
    struct arena *arena = rpc_call_arena(call);
    Alluxd__Journal__Command command =
        journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_COMMIT_BLOCK);
    Alluxd__Journal__CommitBlock change = ALLUXD__JOURNAL__COMMIT_BLOCK__INIT;
    struct commit *commit = arena_zalloc(arena, sizeof(*commit));
    struct alx_error err;

    if (commit == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    change.has_block_id = change.has_length_bytes = 1;
    change.block_id = block_id;
    change.length_bytes = length;
    command.commit_block = &change;
    commit->call = call;
    commit->proposal.done = commit_done;
    if (journal_propose_command(master->journal, &commit->proposal, &command, arena, &err) !=
        ALX_OK) {
        rpc_call_fail(call, &err);
    }
}

static bool valid_block(int64_t block_id, int64_t length, struct alx_error *err)
{
    if (block_id <= 0 || id_is_file((uint64_t)block_id)) {
        (void)alx_fail(err, ALX_INVALID_ARGUMENT, "%" PRId64 " is not a block id", block_id);
        return false;
    }
    if (length < 0 || (uint64_t)length > LIMIT_BLOCK_BYTES) {
        (void)alx_fail(err, ALX_INVALID_ARGUMENT, "%" PRId64 " is not a valid block length",
                       length);
        return false;
    }
    return true;
}

static void commit_block(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxio__Grpc__Block__CommitBlockPRequest *wire = request;
    struct alx_error err;

    if (!valid_block(wire->blockid, wire->length, &err)) {
        rpc_call_fail(call, &err);
        return;
    }
    uint64_t block_id = (uint64_t)wire->blockid;
    struct block_commit commit = {
        .worker_id = wire->workerid,
        .block_id = block_id,
        .tier_alias = wire->tieralias,
        .medium_type = wire->mediumtype,
        .used_bytes_on_tier = wire->has_usedbytesontier ? wire->usedbytesontier : -1,
    };
    /* Record the location first: an unknown worker then changes nothing, and a location without a
     * length is harmless. */
    if (block_master_commit(master->blocks, &commit, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    switch (look_up_block(master, block_id, (uint64_t)wire->length, rpc_call_arena(call))) {
    case BLOCK_TO_COMMIT:
        commit_length(master, call, block_id, (uint64_t)wire->length);
        break;
    case BLOCK_OF_NO_FILE: /* deleted while being written: have the worker remove it */
        block_master_trim(master->blocks, block_id, 0);
        rpc_call_reply_empty(call);
        break;
    case BLOCK_KNOWN:
        rpc_call_reply_empty(call);
        break;
    }
}

/* Commit a block that exists only in the UFS. */
static void commit_block_in_ufs(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxio__Grpc__Block__CommitBlockInUfsPRequest *wire = request;
    struct alx_error err;

    if (!valid_block(wire->blockid, wire->length, &err)) {
        rpc_call_fail(call, &err);
        return;
    }
    uint64_t block_id = (uint64_t)wire->blockid;
    if (look_up_block(master, block_id, (uint64_t)wire->length, rpc_call_arena(call)) ==
        BLOCK_TO_COMMIT) {
        commit_length(master, call, block_id, (uint64_t)wire->length);
    } else {
        rpc_call_reply_empty(call);
    }
}

const struct rpc_method block_worker_methods[] = {
    {PATH("GetWorkerId"), RPC_CALLER_SERVER, RPC_METHOD_LOWER_CASE,
     ON_LOOP(alluxio__grpc__block__get_worker_id_prequest, get_worker_id)},
    {PATH("NotifyWorkerId"), RPC_CALLER_SERVER, 0,
     ON_LOOP(alluxio__grpc__block__notify_worker_id_prequest, notify_worker_id)},
    {PATH("RequestRegisterLease"), RPC_CALLER_SERVER, 0,
     ON_LOOP(alluxio__grpc__block__get_register_lease_prequest, request_register_lease)},
    {PATH("RegisterWorker"), RPC_CALLER_SERVER, 0, .on_unary = dispatch_by_size,
     .data =
         CALL_METHOD(alluxio__grpc__block__register_worker_prequest, .serve = handle_registration)},
    {.path = PATH("RegisterWorkerStream"),
     .caller = RPC_CALLER_SERVER,
     .on_start = register_stream_start,
     .on_message = register_stream_message,
     .on_half_close = register_stream_half_close,
     .on_cancel = register_stream_cancel},
    {PATH("BlockHeartbeat"), RPC_CALLER_SERVER, RPC_METHOD_LOWER_CASE, .on_unary = dispatch_by_size,
     .data =
         CALL_METHOD(alluxio__grpc__block__block_heartbeat_prequest, .serve = handle_heartbeat)},
    {PATH("CommitBlock"), RPC_CALLER_SERVER, RPC_METHOD_LOWER_CASE,
     ON_LOOP(alluxio__grpc__block__commit_block_prequest, commit_block)},
    {PATH("CommitBlockInUfs"), RPC_CALLER_SERVER, 0,
     ON_LOOP(alluxio__grpc__block__commit_block_in_ufs_prequest, commit_block_in_ufs)},
    {.path = NULL},
};
