/* One thread per master (run_thread()). It registers the worker with its block list and fetches the
 * pin list. At each interval it reports changes, executes the master's command and fetches the pin
 * list again. If the master does not know the worker, it registers again.
 *
 * The threads also discover masters that are missing from the configuration, and start a thread for
 * each. */
#include "worker/master/heartbeat.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "alluxd/posix.pb-c.h"
#include "alluxio/block_master.pb-c.h"
#include "alluxio/file_system_master.pb-c.h"
#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/messages.h"
#include "common/base/version.h"
#include "common/conf/masters.h"
#include "common/metrics/metrics.h"
#include "common/rpc/client/call.h"
#include "common/rpc/client/follow_conf.h"
#include "common/rpc/client/master_link.h"
#include "worker/master/heartbeat_messages.h"

#define SERVICE "/alluxio.grpc.block.BlockMasterWorkerService/"
#define RETRY_MIN_MS 100u
#define RETRY_MAX_MS 3000u
#define CALL_MS_MAX 30000u
#define SOON_MS 10u
#define UNPERSISTED_MAX 20000u /* per request; above what one interval writes */
#define DISCOVER_MS 5000u      /* how often to ask the leader for new masters */
#define LEADERLESS_MS 1000u    /* without a leader this long, look for an unknown one */

/* The heartbeat state for one master. */
struct session {
    struct heartbeat *all;
    struct heartbeat_options options;
    unsigned master; /* index in the master client */
    pthread_t thread;
    struct metric *removed, *tried, *beat_time;
    struct metrics_report *metrics;
    uint64_t discovered_ms; /* time of the last master discovery */
    uint64_t configuration; /* last configuration version received; 0: none */
    uint64_t last_version;  /* store_last_version() at the last full block report */
    bool mismatched;        /* the master has refused our protocol version */
    bool joined;            /* its cluster identity was checked since then */
    bool hurried;           /* skip the next pause; under the lock */
    bool freed_blocks;      /* blocks were freed on its command, so report again soon */
};

struct heartbeat {
    pthread_mutex_t lock;
    pthread_cond_t wake;
    bool stopping;
    _Atomic uint64_t reached_ms; /* last reply from any master */
    _Atomic uint64_t led_ms;     /* last reply from a leader */
    _Atomic bool registered_once;
    atomic_uint mismatches; /* sessions that are mismatched */
    atomic_uint count;      /* only grows, under the lock */
    struct session sessions[CONF_MASTERS_MAX];
};

/* Sleep unless hurried. Return false if the worker is stopping. */
static bool pause_ms(struct session *session, uint32_t ms)
{
    struct heartbeat *all = session->all;
    uint64_t deadline_ns = cond_deadline_ns(ms);
    bool stopping;

    (void)pthread_mutex_lock(&all->lock);
    while (!all->stopping && !session->hurried &&
           cond_wait_until(&all->wake, &all->lock, deadline_ns)) {
    }
    session->hurried = false;
    stopping = all->stopping;
    (void)pthread_mutex_unlock(&all->lock);
    return !stopping;
}

/* Call this master, whether or not it is the leader. */
static enum alx_code call_master(struct session *session, const char *path,
                                 const ProtobufCMessage *request,
                                 const ProtobufCMessageDescriptor *reply_type, struct arena *arena,
                                 ProtobufCMessage **out_reply, struct alx_error *err)
{
    int64_t ms = conf_ms(session->options.conf, CONF_ALLUXIO_WORKER_MASTER_PERIODICAL_RPC_TIMEOUT);

    return rpc_channel_unary(
        master_channel_at(master_client_link(session->options.client), session->master), path,
        request, ms > 0 && ms < CALL_MS_MAX ? (uint32_t)ms : CALL_MS_MAX, reply_type, arena,
        out_reply, err);
}

static const char *master_name(const struct session *session)
{
    return master_name_at(master_client_link(session->options.client), session->master);
}

/* The caller frees the arena, which is NULL if out of memory. */
static struct messages messages_new(struct session *session)
{
    return (struct messages){arena_new(MESSAGES_ARENA_BYTES), session->options.store,
                             session->options.address};
}

/* --- Registration --- */

static enum alx_code get_worker_id(struct session *session, struct messages *messages,
                                   struct alx_error *err)
{
    Alluxio__Grpc__Block__GetWorkerIdPRequest request =
        ALLUXIO__GRPC__BLOCK__GET_WORKER_ID_PREQUEST__INIT;
    Alluxio__Grpc__Block__GetWorkerIdPResponse *reply;
    ProtobufCMessage *message = NULL;
    enum alx_code code;

    request.workernetaddress = messages_address(messages);
    if (request.workernetaddress == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "GetWorkerId: out of memory");
    }
    code = call_master(session, SERVICE "GetWorkerId", &request.base,
                       &alluxio__grpc__block__get_worker_id_presponse__descriptor, messages->arena,
                       &message, err);
    if (code == ALX_OK) {
        reply = (Alluxio__Grpc__Block__GetWorkerIdPResponse *)message;
        master_client_set_worker_id(session->options.client, reply->workerid);
    }
    return code;
}

/* Get a registration lease, which limits concurrent registrations. The backoff is jittered so that
 * workers refused together do not retry together. */
static enum alx_code request_lease(struct session *session, struct messages *messages,
                                   size_t block_count, struct alx_error *err)
{
    const struct conf *conf = session->options.conf;
    struct backoff backoff;
    Alluxio__Grpc__Block__GetRegisterLeasePRequest request =
        ALLUXIO__GRPC__BLOCK__GET_REGISTER_LEASE_PREQUEST__INIT;

    if (!conf_bool(conf, CONF_ALLUXIO_WORKER_REGISTER_LEASE_ENABLED)) {
        return ALX_OK;
    }
    request.has_workerid = true;
    request.workerid = master_client_worker_id(session->options.client);
    request.has_blockcount = true;
    request.blockcount = (int64_t)block_count;
    backoff_init(&backoff, conf_ms(conf, CONF_ALLUXIO_WORKER_REGISTER_LEASE_RETRY_SLEEP_MIN),
                 conf_ms(conf, CONF_ALLUXIO_WORKER_REGISTER_LEASE_RETRY_SLEEP_MAX));
    for (;;) {
        ProtobufCMessage *message = NULL;
        uint32_t sleep_ms;
        enum alx_code code =
            call_master(session, SERVICE "RequestRegisterLease", &request.base,
                        &alluxio__grpc__block__get_register_lease_presponse__descriptor,
                        messages->arena, &message, err);

        if (code != ALX_OK ||
            ((Alluxio__Grpc__Block__GetRegisterLeasePResponse *)message)->allowed) {
            return code;
        }
        sleep_ms = backoff_next_ms(&backoff);
        LOG_INFO("event=register_waits reason=\"the master registers others\" delay_ms=%u",
                 sleep_ms);
        if (!pause_ms(session, sleep_ms)) {
            return alx_fail(err, ALX_CANCELLED, "the worker stops");
        }
    }
}

static enum alx_code register_by_stream(struct session *session, struct messages *messages,
                                        const struct block_list *blocks, struct alx_error *err)
{
    const struct conf *conf = session->options.conf;
    uint32_t ack_ms = (uint32_t)conf_ms(conf, CONF_ALLUXIO_WORKER_REGISTER_STREAM_RESPONSE_TIMEOUT);
    size_t batch = (size_t)conf_int(conf, CONF_ALLUXIO_WORKER_REGISTER_STREAM_BATCH_SIZE);
    struct rpc_stream *stream = NULL;
    size_t at = 0;
    enum alx_code code = rpc_stream_open(
        master_channel_at(master_client_link(session->options.client), session->master),
        SERVICE "RegisterWorkerStream",
        (uint32_t)conf_ms(conf, CONF_ALLUXIO_WORKER_REGISTER_STREAM_DEADLINE), &stream, err);

    batch = batch == 0 ? 1 : batch;
    do {
        size_t count = blocks->count - at < batch ? blocks->count - at : batch;
        struct rpc_bytes ack;
        const ProtobufCMessage *message =
            code == ALX_OK ? messages_register(messages, conf,
                                               master_client_worker_id(session->options.client),
                                               blocks->entries + at, count, at == 0)
                           : NULL;

        if (code == ALX_OK && message == NULL) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "registering: out of memory");
        }
        if (code == ALX_OK) {
            code = rpc_stream_send(stream, message, ack_ms, err);
        }
        if (code == ALX_OK) {
            code = rpc_stream_recv(stream, ack_ms, &ack, err);
        }
        if (code == ALX_OK && ack.data == NULL) {
            code = alx_fail(err, ALX_UNAVAILABLE, "the master ended the registration early");
        }
        at += count;
    } while (code == ALX_OK && at < blocks->count);
    if (code == ALX_OK) {
        struct rpc_bytes end;

        rpc_stream_half_close(stream);
        code = rpc_stream_recv(
            stream, (uint32_t)conf_ms(conf, CONF_ALLUXIO_WORKER_REGISTER_STREAM_COMPLETE_TIMEOUT),
            &end, err);
    }
    rpc_stream_close(stream);
    return code;
}

static enum alx_code register_once(struct session *session, struct messages *messages,
                                   const struct block_list *blocks, struct alx_error *err)
{
    const ProtobufCMessage *message = messages_register(
        messages, session->options.conf, master_client_worker_id(session->options.client),
        blocks->entries, blocks->count, true);
    ProtobufCMessage *reply = NULL;

    if (message == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "registering: out of memory");
    }
    return call_master(session, SERVICE "RegisterWorker", message,
                       &alluxio__grpc__block__register_worker_presponse__descriptor,
                       messages->arena, &reply, err);
}

static enum alx_code register_worker(struct session *session, struct alx_error *err)
{
    struct messages messages = messages_new(session);
    struct block_list blocks = {0};
    struct map changes;
    enum alx_code code;

    session->joined = false;
    session->last_version = store_last_version(session->options.store);
    if (messages.arena == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "registering: out of memory");
    }
    code = get_worker_id(session, &messages, err);
    if (code == ALX_OK) {
        /* The full block list supersedes pending changes. Later changes are recorded again. */
        changes = report_take(session->options.report, session->master);
        map_deinit(&changes);
        (void)report_overflowed(session->options.report, session->master);
        code = block_list_fill(&blocks, session->options.store)
                   ? ALX_OK
                   : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "listing the blocks: out of memory");
    }
    if (code == ALX_OK) {
        code = request_lease(session, &messages, blocks.count, err);
    }
    if (code == ALX_OK) {
        code = conf_bool(session->options.conf, CONF_ALLUXIO_WORKER_REGISTER_STREAM_ENABLED)
                   ? register_by_stream(session, &messages, &blocks, err)
                   : register_once(session, &messages, &blocks, err);
    }
    if (code == ALX_OK) {
        LOG_INFO("event=registered master=%s worker_id=%" PRId64 " blocks=%zu",
                 master_name(session), master_client_worker_id(session->options.client),
                 blocks.count);
    }
    free(blocks.entries);
    arena_free(messages.arena);
    return code;
}

/* --- Heartbeats --- */

static void free_blocks(struct session *session, const Alluxio__Grpc__Command *command)
{
    struct alx_error err = {0};
    struct map all = {0};

    metric_add(session->tried, (int64_t)command->n_data);
    for (size_t i = 0; i < command->n_data; i++) {
        if (!map_put(&all, (uint64_t)command->data[i], session)) {
            break; /* blocks left out may have to wait until they are unused */
        }
    }
    for (size_t i = 0; i < command->n_data; i++) {
        uint64_t block_id = (uint64_t)command->data[i];

        if (store_remove_block(session->options.store, block_id, &all, &err) != ALX_OK) {
            /* The master repeats it until the removal is reported. */
            LOG_DEBUG("event=free_postponed block=%" PRIu64 " reason=\"%s\"", block_id,
                      log_text(err.message));
            continue;
        }
        metric_add(session->removed, 1);
        /* Report even a block that was absent, or the master keeps asking. */
        if (!store_has_block(session->options.store, block_id)) {
            report_removed(session->options.report, block_id);
            session->freed_blocks = true;
        }
    }
    map_deinit(&all);
}

/* Execute the master's command. NOT_FOUND: register again. */
static enum alx_code run_command(struct session *session, const Alluxio__Grpc__Command *command,
                                 struct alx_error *err)
{
    if (command == NULL || !command->has_commandtype) {
        return ALX_OK;
    }
    switch (command->commandtype) {
    case ALLUXIO__GRPC__COMMAND_TYPE__Free:
        if (session->joined) { /* otherwise the master repeats it */
            free_blocks(session, command);
        }
        return ALX_OK;
    case ALLUXIO__GRPC__COMMAND_TYPE__Register:
        return alx_fail(err, ALX_NOT_FOUND, "the master wants a registration");
    case ALLUXIO__GRPC__COMMAND_TYPE__Nothing:
    case ALLUXIO__GRPC__COMMAND_TYPE__Delete: /* unused */
        return ALX_OK;
    case ALLUXIO__GRPC__COMMAND_TYPE__Persist:
    case ALLUXIO__GRPC__COMMAND_TYPE__Unknown:
    default:
        LOG_WARN("event=unknown_command type=%d action=ignore", (int)command->commandtype);
        return ALX_OK;
    }
}

static uint64_t largest_directory_bytes(struct store *store)
{
    const struct tiers *tiers = store_tiers(store);
    uint64_t most = 0;

    for (unsigned i = 0; i < tiers->dir_count; i++) {
        uint64_t bytes = tiers->dirs[i]->quota_bytes;

        if (bytes > most && !store_dir_lost(store, tiers->dirs[i])) {
            most = bytes;
        }
    }
    return most;
}

static enum alx_code send_heartbeat(struct session *session, struct alx_error *err)
{
    struct messages messages = messages_new(session);
    struct map changes;
    Alluxio__Grpc__Block__BlockHeartbeatPRequest *request = NULL;
    ProtobufCMessage *reply = NULL;
    enum alx_code code;
    /* Read these before the block changes, so that those include every finished write. */
    bool leaving = atomic_load(session->options.leaving);
    unsigned writes = atomic_load(session->options.writes);
    /* before the changes, which then include their blocks */
    uint64_t damaged = store_damaged_pages(session->options.store);

    store_report_writing(session->options.store);
    changes = report_take(session->options.report, session->master);
    if (messages.arena != NULL) {
        request = messages_heartbeat(&messages, master_client_worker_id(session->options.client),
                                     &changes, session->configuration, session->metrics);
    }
    if (report_overflowed(session->options.report, session->master)) {
        code = alx_fail(err, ALX_NOT_FOUND, "block changes were lost: out of memory");
    } else if (request == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "heartbeat: out of memory");
    } else {
        uint64_t began_ns = clock_mono_ns(clock_real());

        request->has_leaving = request->has_writes = leaving;
        request->leaving = leaving;
        request->writes = writes;
        request->has_damaged = damaged > 0;
        request->damaged = damaged;
        request->has_directorybytes = true;
        request->directorybytes = largest_directory_bytes(session->options.store);
        code = call_master(session, SERVICE "BlockHeartbeat", &request->base,
                           &alluxio__grpc__block__block_heartbeat_presponse__descriptor,
                           messages.arena, &reply, err);
        metric_record_ns(session->beat_time, clock_elapsed(clock_mono_ns(clock_real()), began_ns));
    }
    if (code == ALX_OK) {
        map_deinit(&changes);
        metrics_report_taken(session->metrics);
        const Alluxio__Grpc__Block__BlockHeartbeatPResponse *answer =
            (const Alluxio__Grpc__Block__BlockHeartbeatPResponse *)reply;

        if (answer->has_configuration &&
            follow_conf(session->options.conf, answer->updates, answer->n_updates)) {
            session->configuration = answer->configuration;
            store_follow_quotas(session->options.store);
        }
        code = run_command(session, answer->command, err);
    } else {
        report_put_back(session->options.report, session->master, &changes);
    }
    arena_free(messages.arena);
    return code;
}

static enum alx_code start_sessions(struct heartbeat *heartbeat,
                                    const struct heartbeat_options *options, struct alx_error *err);

/* Discover masters. Ask each master once, then the leader periodically, and the standbys while
 * there is no leader. */
static void discover_masters(struct session *session, bool leads)
{
    struct heartbeat *all = session->all;
    uint64_t now_ms = clock_mono_ms(clock_real());
    struct alx_error err;

    if (leads) {
        atomic_store(&all->led_ms, now_ms);
    }
    if (session->discovered_ms != 0 && (leads ? now_ms < session->discovered_ms + DISCOVER_MS
                                              : now_ms < all->led_ms + LEADERLESS_MS)) {
        return;
    }
    session->discovered_ms = now_ms;
    master_client_learn(session->options.client, session->master);
    if (start_sessions(all, &session->options, &err) != ALX_OK) {
        LOG_WARN("event=heartbeat_not_started error=\"%s\" action=retry", log_text(err.message));
    }
}

/* Ask which files written here have been persisted. */
static enum alx_code find_persisted(struct session *session, struct arena *arena,
                                    struct alx_error *err)
{
    Alluxd__Posix__FindPersistedPRequest request = ALLUXD__POSIX__FIND_PERSISTED_PREQUEST__INIT;
    const Alluxd__Posix__FindPersistedPResponse *reply;
    ProtobufCMessage *message = NULL;
    enum alx_code code;

    request.file_ids = arena_alloc(arena, UNPERSISTED_MAX * sizeof(int64_t));
    if (request.file_ids == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "persisted files: out of memory");
    }
    request.n_file_ids =
        store_list_unpersisted(session->options.store, request.file_ids, UNPERSISTED_MAX);
    if (request.n_file_ids == 0) {
        return ALX_OK;
    }
    code = call_master(session, "/alluxd.posix.PosixService/FindPersisted", &request.base,
                       &alluxd__posix__find_persisted_presponse__descriptor, arena, &message, err);
    if (code == ALX_OK) {
        reply = (const Alluxd__Posix__FindPersistedPResponse *)message;
        store_set_persisted(session->options.store, reply->file_ids, reply->n_file_ids);
    }
    return code;
}

static enum alx_code apply_datasets(struct session *session, struct arena *arena,
                                    const Alluxio__Grpc__File__GetPinnedFileIdsPResponse *reply,
                                    struct alx_error *err)
{
    struct dataset_place *places = arena_alloc(arena, (reply->n_datasets + 1) * sizeof(*places));

    if (places == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "cached paths: out of memory");
    }
    for (size_t i = 0; i < reply->n_datasets; i++) {
        const Alluxd__Dataset__Dataset *wire = reply->datasets[i];

        places[i] = (struct dataset_place){
            .path = text_or_empty(wire->path),
            .mount_id = wire->mount_id,
            .ufs_path = text_or_empty(wire->ufs_path),
            .part_path = text_or_empty(wire->part_path),
            .percent = wire->part_percent,
            .policy_path = text_or_empty(wire->policy_path),
        };
        if (!policy_kind_find(text_or_empty(wire->policy), &places[i].policy)) {
            places[i].policy_path = ""; /* none */
        }
    }
    return store_set_datasets(session->options.store, places, reply->n_datasets, err);
}

static enum alx_code join_cluster(struct session *session,
                                  const Alluxio__Grpc__File__GetPinnedFileIdsPResponse *reply,
                                  struct alx_error *err)
{
    const struct store_cluster cluster = {.id = text_or_empty(reply->cluster_id),
                                          .namespace_ms = reply->namespace_ms,
                                          .last_version = session->last_version};
    enum alx_code code = ALX_OK;

    if (cluster.namespace_ms != 0) {
        code = strlen(cluster.id) < STORE_CLUSTER_ID_BYTES && cluster.id[0] != '\0' &&
                       strpbrk(cluster.id, " \n") == NULL
                   ? store_join(session->options.store, &cluster, err)
                   : alx_fail(err, ALX_INTERNAL, "the master's cluster id is malformed");
    }
    session->joined = code == ALX_OK;
    return code;
}

/* Fetch the pin list. Only the leader serves it, which also shows who leads. */
static enum alx_code fetch_pins(struct session *session, struct alx_error *err)
{
    Alluxio__Grpc__File__GetPinnedFileIdsPRequest request =
        ALLUXIO__GRPC__FILE__GET_PINNED_FILE_IDS_PREQUEST__INIT;
    struct arena *arena = arena_new(4 * (size_t)LIMIT_MESSAGE_BYTES);
    ProtobufCMessage *message = NULL;
    enum alx_code code;

    if (arena == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "pin list: out of memory");
    }
    code = call_master(
        session, "/alluxio.grpc.file.FileSystemMasterWorkerService/GetPinnedFileIds", &request.base,
        &alluxio__grpc__file__get_pinned_file_ids_presponse__descriptor, arena, &message, err);
    if (code == ALX_OK || code == ALX_UNAVAILABLE) {
        discover_masters(session, code == ALX_OK);
    }
    if (code == ALX_OK) {
        const Alluxio__Grpc__File__GetPinnedFileIdsPResponse *reply =
            (Alluxio__Grpc__File__GetPinnedFileIdsPResponse *)message;

        code = join_cluster(session, reply, err);
        if (code == ALX_OK) {
            code = store_set_pinned(session->options.store, reply->pinnedfileids,
                                    reply->n_pinnedfileids, err);
        }
        if (code == ALX_OK) {
            code = apply_datasets(session, arena, reply, err);
        }
        if (code == ALX_OK && !atomic_exchange(&session->all->registered_once, true) &&
            session->options.registered != NULL) {
            session->options.registered(session->options.context);
        }
    }
    if (code == ALX_OK) {
        code = find_persisted(session, arena, err);
    }
    arena_free(arena);
    if (code == ALX_UNAVAILABLE && session->all->count > 1) {
        return ALX_OK; /* a standby needs only the block reports */
    }
    return code;
}

/* --- The thread --- */

static uint64_t give_up_ms(const struct session *session)
{
    int64_t ms = conf_ms(session->options.conf, CONF_ALLUXIO_WORKER_BLOCK_HEARTBEAT_TIMEOUT);

    return (uint64_t)ms; /* -1: never */
}

static void note_contact(struct session *session)
{
    session->all->reached_ms = clock_mono_ms(clock_real());
    master_client_heard(session->options.client);
}

static bool check_timeout(struct session *session, struct alx_error *err)
{
    if (clock_elapsed(clock_mono_ms(clock_real()), session->all->reached_ms) <
        give_up_ms(session)) {
        return false;
    }
    (void)alx_wrap(err, "no contact with a master for %" PRIu64 " s (%s)",
                   give_up_ms(session) / 1000, CONF_ALLUXIO_WORKER_BLOCK_HEARTBEAT_TIMEOUT);
    session->options.gave_up(session->options.context, err);
    return true;
}

/* Return true if @err shows that a starting worker can never register. A worker that was registered
 * keeps retrying: it may hold the only copy of a file, or a master's group lookup may have failed.
 */
static bool is_refused(struct session *session, struct alx_error *err)
{
    struct heartbeat *all = session->all;

    if (atomic_load(&all->registered_once)) {
        return false;
    }
    if (err->code == ALX_PERMISSION_DENIED) {
        (void)alx_wrap(err, "run this worker as the masters' user, or as a member of their %s",
                       CONF_ALLUXIO_SECURITY_AUTHORIZATION_PERMISSION_SUPERGROUP);
        return true;
    }
    if (!protocol_is_mismatch(err) || session->mismatched) {
        return false;
    }
    session->mismatched = true;
    /* Without a majority of the masters, no leader speaks our protocol. */
    return 2 * ++all->mismatches > master_count(master_client_link(session->options.client));
}

/* Register with retries. Return false if the worker is stopping or gave up. */
static bool run_registration(struct session *session)
{
    uint32_t delay_ms = RETRY_MIN_MS;
    struct alx_error err = {0};
    static _Atomic long long last_ms;

    while (register_worker(session, &err) != ALX_OK) {
        if (is_refused(session, &err)) {
            session->options.gave_up(session->options.context, &err);
            return false;
        }
        if (log_every(&last_ms, 10000)) {
            LOG_WARN("event=register_failed master=%s code=%s error=\"%s\" action=retry "
                     "delay_ms=%u",
                     master_name(session), alx_code_name((int)err.code), log_text(err.message),
                     delay_ms);
        }
        if (check_timeout(session, &err) || !pause_ms(session, delay_ms)) {
            return false;
        }
        delay_ms = delay_ms * 2 < RETRY_MAX_MS ? delay_ms * 2 : RETRY_MAX_MS;
    }
    note_contact(session);
    return true;
}

static uint32_t interval_ms(const struct session *session)
{
    int64_t ms = conf_ms(session->options.conf, CONF_ALLUXIO_WORKER_BLOCK_HEARTBEAT_INTERVAL);

    return ms <= 0 ? 1 : (uint32_t)ms;
}

/* Send heartbeats. Return true to register again, and false to stop. */
static bool run_beats(struct session *session)
{
    uint32_t delay_ms;
    struct alx_error err = {0};
    bool unavailable = false;

    for (;;) {
        session->freed_blocks = false;
        enum alx_code code = send_heartbeat(session, &err);

        delay_ms = interval_ms(session);

        if (code == ALX_OK) {
            code = fetch_pins(session, &err);
        }
        if (code == ALX_NOT_FOUND) {
            LOG_INFO("event=registers_again reason=\"%s\"", log_text(err.message));
            return true;
        }
        if (code == ALX_OK) {
            note_contact(session);
            delay_ms = session->freed_blocks ? SOON_MS : delay_ms;
            if (unavailable) {
                LOG_INFO("event=master_is_back master=%s", master_name(session));
            }
            unavailable = false;
        } else if (check_timeout(session, &err)) {
            return false;
        } else if (!unavailable) {
            LOG_WARN("event=heartbeat_failed code=%s error=\"%s\" action=serve_and_retry",
                     alx_code_name((int)err.code), log_text(err.message));
            unavailable = true;
        }
        if (!pause_ms(session, delay_ms)) {
            return false;
        }
    }
}

static void *run_thread(void *arg)
{
    struct session *session = arg;
    struct alx_error err = {0};
    bool again = true;

    (void)pthread_setname_np(pthread_self(), "heartbeat"); /* only for debugging */
    note_contact(session);
    while (again && run_registration(session)) {
        /* Fetch the pin list first, since eviction waits for it. */
        if (fetch_pins(session, &err) != ALX_OK) {
            LOG_WARN("event=pin_list_failed error=\"%s\" action=retry", log_text(err.message));
        }
        again = run_beats(session);
    }
    return NULL;
}

static enum alx_code start_session(struct session *session, struct alx_error *err)
{
    int error;

    session->metrics = metrics_report_new();
    if (session->metrics == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "heartbeat: out of memory");
    }
    session->tried =
        metric_counter("Worker.BlockRemoverTryRemoveCount", "blocks the master asked to remove");
    session->removed = metric_counter("Worker.BlockRemoverBlocksRemovedCount",
                                      "blocks removed because the master asked");
    session->beat_time = metric_timer_of_user(
        metric_timer("Worker.Heartbeat", "until a master has answered a heartbeat"),
        session->options.user);
    error = pthread_create(&session->thread, NULL, run_thread, session);
    if (error != 0) {
        metrics_report_free(session->metrics);
        return alx_from_errno(err, error, "starting the heartbeat thread");
    }
    return ALX_OK;
}

/* Start a thread for each known master that has none. */
static enum alx_code start_sessions(struct heartbeat *heartbeat,
                                    const struct heartbeat_options *options, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    (void)pthread_mutex_lock(&heartbeat->lock);
    while (code == ALX_OK && !heartbeat->stopping &&
           heartbeat->count < master_count(master_client_link(options->client))) {
        struct session *session = &heartbeat->sessions[heartbeat->count];

        *session =
            (struct session){.all = heartbeat, .options = *options, .master = heartbeat->count};
        report_grow(options->report, heartbeat->count + 1);
        code = start_session(session, err);
        heartbeat->count += code == ALX_OK;
    }
    (void)pthread_mutex_unlock(&heartbeat->lock);
    return code;
}

enum alx_code heartbeat_start(const struct heartbeat_options *options,
                              struct heartbeat **out_heartbeat, struct alx_error *err)
{
    struct heartbeat *heartbeat = calloc(1, sizeof(*heartbeat));
    enum alx_code code;

    if (heartbeat == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "heartbeat: out of memory");
    }
    (void)pthread_mutex_init(&heartbeat->lock, NULL); /* none of these fails on Linux */
    (void)pthread_cond_init(&heartbeat->wake, NULL);
    code = start_sessions(heartbeat, options, err);
    if (code != ALX_OK) {
        heartbeat_stop(heartbeat);
        heartbeat_free(heartbeat);
        return code;
    }
    *out_heartbeat = heartbeat;
    return ALX_OK;
}

void heartbeat_hurry(struct heartbeat *heartbeat)
{
    if (heartbeat == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&heartbeat->lock);
    for (unsigned i = 0; i < heartbeat->count; i++) {
        heartbeat->sessions[i].hurried = true;
    }
    (void)pthread_cond_broadcast(&heartbeat->wake);
    (void)pthread_mutex_unlock(&heartbeat->lock);
}

void heartbeat_stop(struct heartbeat *heartbeat)
{
    if (heartbeat == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&heartbeat->lock);
    heartbeat->stopping = true;
    (void)pthread_cond_broadcast(&heartbeat->wake);
    (void)pthread_mutex_unlock(&heartbeat->lock);
    for (unsigned i = 0; i < heartbeat->count; i++) {
        (void)pthread_join(heartbeat->sessions[i].thread, NULL);
        metrics_report_free(heartbeat->sessions[i].metrics);
    }
}

void heartbeat_free(struct heartbeat *heartbeat)
{
    if (heartbeat == NULL) {
        return;
    }
    (void)pthread_cond_destroy(&heartbeat->wake);
    (void)pthread_mutex_destroy(&heartbeat->lock);
    free(heartbeat);
}
