/* One thread for each master (run_thread()). It registers the worker with the list of its blocks and
 * fetches the pin list. Then, at each interval, it reports what changed, does what the master answers,
 * and fetches the pin list again. A master that does not know the worker gets a new registration.
 *
 * The threads also ask for masters that the configuration lacks, and start a thread for each. */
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
#define UNPERSISTED_MAX                                                                            \
    20000u            /* asked about at a time: some more than are written between two heartbeats */
#define LOOK_MS 5000u /* the leader may have taken in another master */
#define LEADERLESS_MS 1000u /* it may be one that is not known yet */

/* With one master. */
struct standing {
    struct heartbeat *all;
    struct heartbeat_options options;
    unsigned master; /* its index in the client */
    pthread_t thread;
    struct metric *removed, *tried, *beat_time;
    struct metrics_report *metrics;
    uint64_t looked_ms;     /* when it was last asked for other masters */
    uint64_t configuration; /* number of what it last told of that; 0: nothing yet */
    uint64_t last_version;  /* store_last_version() as it was last told of all blocks */
    bool joined;            /* since then it has said whose master it is */
    bool hurried;           /* its next pause ends at once; under the lock */
    bool obeyed; /* blocks were removed as it wanted: it waits to hear so, or to name more */
};

struct heartbeat {
    pthread_mutex_t lock;
    pthread_cond_t wake;
    bool stopping;
    _Atomic uint64_t reached_ms; /* when any master last answered */
    _Atomic uint64_t led_ms;     /* when one last answered as the leader */
    _Atomic bool registered_once;
    atomic_uint count; /* grows, under the lock */
    struct standing standings[CONF_MASTERS_MAX];
};

/* Sleep, unless it is hurried. False: it is being stopped. */
static bool pause_ms(struct standing *standing, uint32_t ms)
{
    struct heartbeat *all = standing->all;
    uint64_t deadline_ns = cond_deadline_ns(ms);
    bool stopping;

    (void)pthread_mutex_lock(&all->lock);
    while (!all->stopping && !standing->hurried &&
           cond_wait_until(&all->wake, &all->lock, deadline_ns)) {
    }
    standing->hurried = false;
    stopping = all->stopping;
    (void)pthread_mutex_unlock(&all->lock);
    return !stopping;
}

/* A call to this master, whether it leads or not. */
static enum alx_code call(struct standing *standing, const char *path,
                          const ProtobufCMessage *request,
                          const ProtobufCMessageDescriptor *reply_type, struct arena *arena,
                          ProtobufCMessage **out_reply, struct alx_error *err)
{
    int64_t ms = conf_ms(standing->options.conf, CONF_ALLUXIO_WORKER_MASTER_PERIODICAL_RPC_TIMEOUT);

    return rpc_channel_unary(
        master_channel_at(master_client_link(standing->options.client), standing->master), path,
        request, ms > 0 && ms < CALL_MS_MAX ? (uint32_t)ms : CALL_MS_MAX, reply_type, arena,
        out_reply, err);
}

static const char *master_name(const struct standing *standing)
{
    return master_name_at(master_client_link(standing->options.client), standing->master);
}

static struct messages *messages_new(struct standing *standing)
{
    return messages_begin(standing->options.store, standing->options.address);
}

/* --- Registration --- */

static enum alx_code get_worker_id(struct standing *standing, struct messages *messages,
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
    code = call(standing, SERVICE "GetWorkerId", &request.base,
                &alluxio__grpc__block__get_worker_id_presponse__descriptor,
                messages_arena(messages), &message, err);
    if (code == ALX_OK) {
        reply = (Alluxio__Grpc__Block__GetWorkerIdPResponse *)message;
        master_client_set_worker_id(standing->options.client, reply->workerid);
    }
    return code;
}

/* At most so many workers register at once: the master says when it is our turn. Those that were refused together
 * ask at different times again. Else most of them would be refused together each time. */
static enum alx_code request_lease(struct standing *standing, struct messages *messages,
                                   size_t block_count, struct alx_error *err)
{
    const struct conf *conf = standing->options.conf;
    struct backoff backoff;
    Alluxio__Grpc__Block__GetRegisterLeasePRequest request =
        ALLUXIO__GRPC__BLOCK__GET_REGISTER_LEASE_PREQUEST__INIT;

    if (!conf_bool(conf, CONF_ALLUXIO_WORKER_REGISTER_LEASE_ENABLED)) {
        return ALX_OK;
    }
    request.has_workerid = true;
    request.workerid = master_client_worker_id(standing->options.client);
    request.has_blockcount = true;
    request.blockcount = (int64_t)block_count;
    backoff_init(&backoff, conf_ms(conf, CONF_ALLUXIO_WORKER_REGISTER_LEASE_RETRY_SLEEP_MIN),
                 conf_ms(conf, CONF_ALLUXIO_WORKER_REGISTER_LEASE_RETRY_SLEEP_MAX));
    for (;;) {
        ProtobufCMessage *message = NULL;
        uint32_t sleep_ms;
        enum alx_code code = call(standing, SERVICE "RequestRegisterLease", &request.base,
                                  &alluxio__grpc__block__get_register_lease_presponse__descriptor,
                                  messages_arena(messages), &message, err);

        if (code != ALX_OK ||
            ((Alluxio__Grpc__Block__GetRegisterLeasePResponse *)message)->allowed) {
            return code;
        }
        sleep_ms = backoff_next_ms(&backoff);
        LOG_INFO("event=register_waits reason=\"the master registers others\" delay_ms=%u",
                 sleep_ms);
        if (!pause_ms(standing, sleep_ms)) {
            return alx_fail(err, ALX_CANCELLED, "the worker stops");
        }
    }
}

static enum alx_code register_by_stream(struct standing *standing, struct messages *messages,
                                        const struct block_list *blocks, struct alx_error *err)
{
    const struct conf *conf = standing->options.conf;
    uint32_t ack_ms = (uint32_t)conf_ms(conf, CONF_ALLUXIO_WORKER_REGISTER_STREAM_RESPONSE_TIMEOUT);
    size_t batch = (size_t)conf_int(conf, CONF_ALLUXIO_WORKER_REGISTER_STREAM_BATCH_SIZE);
    struct rpc_stream *stream = NULL;
    size_t at = 0;
    enum alx_code code = rpc_stream_open(
        master_channel_at(master_client_link(standing->options.client), standing->master),
        SERVICE "RegisterWorkerStream",
        (uint32_t)conf_ms(conf, CONF_ALLUXIO_WORKER_REGISTER_STREAM_DEADLINE), &stream, err);

    batch = batch == 0 ? 1 : batch;
    do {
        size_t count = blocks->count - at < batch ? blocks->count - at : batch;
        struct rpc_bytes ack;
        const ProtobufCMessage *message =
            code == ALX_OK ? messages_register(messages, conf,
                                               master_client_worker_id(standing->options.client),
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

static enum alx_code register_once(struct standing *standing, struct messages *messages,
                                   const struct block_list *blocks, struct alx_error *err)
{
    const ProtobufCMessage *message = messages_register(
        messages, standing->options.conf, master_client_worker_id(standing->options.client),
        blocks->entries, blocks->count, true);
    ProtobufCMessage *reply = NULL;

    if (message == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "registering: out of memory");
    }
    return call(standing, SERVICE "RegisterWorker", message,
                &alluxio__grpc__block__register_worker_presponse__descriptor,
                messages_arena(messages), &reply, err);
}

static enum alx_code register_worker(struct standing *standing, struct alx_error *err)
{
    struct messages *messages = messages_new(standing);
    struct block_list blocks = {0};
    struct map changes;
    enum alx_code code;

    standing->joined = false;
    standing->last_version = store_last_version(standing->options.store);
    if (messages == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "registering: out of memory");
    }
    code = get_worker_id(standing, messages, err);
    if (code == ALX_OK) {
        /* The list that follows says all that these said; what changes later is noted anew. */
        changes = report_take(standing->options.report, standing->master);
        map_deinit(&changes);
        (void)report_overflowed(standing->options.report, standing->master);
        code = block_list_fill(&blocks, standing->options.store)
                   ? ALX_OK
                   : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "listing the blocks: out of memory");
    }
    if (code == ALX_OK) {
        code = request_lease(standing, messages, blocks.count, err);
    }
    if (code == ALX_OK) {
        code = conf_bool(standing->options.conf, CONF_ALLUXIO_WORKER_REGISTER_STREAM_ENABLED)
                   ? register_by_stream(standing, messages, &blocks, err)
                   : register_once(standing, messages, &blocks, err);
    }
    if (code == ALX_OK) {
        LOG_INFO("event=registered master=%s worker_id=%" PRId64 " blocks=%zu",
                 master_name(standing), master_client_worker_id(standing->options.client),
                 blocks.count);
    }
    block_list_deinit(&blocks);
    messages_end(messages);
    return code;
}

/* --- Heartbeats --- */

static void free_blocks(struct standing *standing, const Alluxio__Grpc__Command *command)
{
    struct alx_error err = {0};
    struct map all = {0};

    metric_add(standing->tried, (int64_t)command->n_data);
    for (size_t i = 0; i < command->n_data; i++) {
        if (!map_put(&all, (uint64_t)command->data[i], standing)) {
            break; /* those that are left out may have to wait until nobody holds them */
        }
    }
    for (size_t i = 0; i < command->n_data; i++) {
        uint64_t block_id = (uint64_t)command->data[i];

        if (store_remove_block(standing->options.store, block_id, &all, &err) != ALX_OK) {
            /* The master repeats it until the removal is reported. */
            LOG_DEBUG("event=free_postponed block=%" PRIu64 " reason=\"%s\"", block_id,
                      log_text(err.message));
            continue;
        }
        metric_add(standing->removed, 1);
        /* Also for one that was not here: until it is told so, the master asks again. */
        if (!store_has_block(standing->options.store, block_id)) {
            report_removed(standing->options.report, block_id);
            standing->obeyed = true;
        }
    }
    map_deinit(&all);
}

/* NOT_FOUND: register again. */
static enum alx_code obey(struct standing *standing, const Alluxio__Grpc__Command *command,
                          struct alx_error *err)
{
    if (command == NULL || !command->has_commandtype) {
        return ALX_OK;
    }
    switch (command->commandtype) {
    case ALLUXIO__GRPC__COMMAND_TYPE__Free:
        if (standing->joined) { /* else it is repeated */
            free_blocks(standing, command);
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

static enum alx_code beat(struct standing *standing, struct alx_error *err)
{
    struct messages *messages = messages_new(standing);
    struct map changes;
    Alluxio__Grpc__Block__BlockHeartbeatPRequest *request = NULL;
    ProtobufCMessage *reply = NULL;
    enum alx_code code;
    /* Before the blocks: what has ended by now is among them. */
    bool leaving = atomic_load(standing->options.leaving);
    unsigned writes = atomic_load(standing->options.writes);
    uint64_t damaged =
        store_damaged_pages(standing->options.store); /* first: the report has their blocks */

    store_tell_writing(standing->options.store);
    changes = report_take(standing->options.report, standing->master);
    if (messages != NULL) {
        request = messages_heartbeat(messages, master_client_worker_id(standing->options.client),
                                     &changes, standing->configuration, standing->metrics);
    }
    if (report_overflowed(standing->options.report, standing->master)) {
        code = alx_fail(err, ALX_NOT_FOUND, "changes were not noted for want of memory");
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
        request->directorybytes = largest_directory_bytes(standing->options.store);
        code = call(standing, SERVICE "BlockHeartbeat", &request->base,
                    &alluxio__grpc__block__block_heartbeat_presponse__descriptor,
                    messages_arena(messages), &reply, err);
        metric_record_ns(standing->beat_time, clock_elapsed(clock_mono_ns(clock_real()), began_ns));
    }
    if (code == ALX_OK) {
        map_deinit(&changes);
        metrics_report_taken(standing->metrics);
        const Alluxio__Grpc__Block__BlockHeartbeatPResponse *answer =
            (const Alluxio__Grpc__Block__BlockHeartbeatPResponse *)reply;

        if (answer->has_configuration &&
            follow_conf(standing->options.conf, answer->updates, answer->n_updates)) {
            standing->configuration = answer->configuration;
            store_follow_quotas(standing->options.store);
        }
        code = obey(standing, answer->command, err);
    } else {
        report_put_back(standing->options.report, standing->master, &changes);
    }
    messages_end(messages);
    return code;
}

static enum alx_code start_standings(struct heartbeat *heartbeat,
                                     const struct heartbeat_options *options,
                                     struct alx_error *err);

/* Once each master says who it is; then the leader is asked for others now and then, and the standbys
 * as long as none is heard that leads. */
static void look_for_masters(struct standing *standing, bool leads)
{
    struct heartbeat *all = standing->all;
    uint64_t now_ms = clock_mono_ms(clock_real());
    struct alx_error err;

    if (leads) {
        atomic_store(&all->led_ms, now_ms);
    }
    if (standing->looked_ms != 0 &&
        (leads ? now_ms < standing->looked_ms + LOOK_MS : now_ms < all->led_ms + LEADERLESS_MS)) {
        return;
    }
    standing->looked_ms = now_ms;
    master_client_learn(standing->options.client, standing->master);
    if (start_standings(all, &standing->options, &err) != ALX_OK) {
        LOG_WARN("event=heartbeat_not_started error=\"%s\" action=retry", log_text(err.message));
    }
}

/* Which of the files that were written here does the UFS have by now? */
static enum alx_code find_saved(struct standing *standing, struct arena *arena,
                                struct alx_error *err)
{
    Alluxd__Posix__FindPersistedPRequest request = ALLUXD__POSIX__FIND_PERSISTED_PREQUEST__INIT;
    const Alluxd__Posix__FindPersistedPResponse *reply;
    ProtobufCMessage *message = NULL;
    enum alx_code code;

    request.file_ids = arena_alloc(arena, UNPERSISTED_MAX * sizeof(int64_t));
    if (request.file_ids == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "saved files: out of memory");
    }
    request.n_file_ids =
        store_list_unpersisted(standing->options.store, request.file_ids, UNPERSISTED_MAX);
    if (request.n_file_ids == 0) {
        return ALX_OK;
    }
    code = call(standing, "/alluxd.posix.PosixService/FindPersisted", &request.base,
                &alluxd__posix__find_persisted_presponse__descriptor, arena, &message, err);
    if (code == ALX_OK) {
        reply = (const Alluxd__Posix__FindPersistedPResponse *)message;
        store_set_saved(standing->options.store, reply->file_ids, reply->n_file_ids);
    }
    return code;
}

static enum alx_code take_datasets(struct standing *standing, struct arena *arena,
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
            places[i].policy_path = ""; /* none, or one of a later release */
        }
    }
    return store_set_datasets(standing->options.store, places, reply->n_datasets, err);
}

static enum alx_code join(struct standing *standing,
                          const Alluxio__Grpc__File__GetPinnedFileIdsPResponse *reply,
                          struct alx_error *err)
{
    const struct store_cluster cluster = {.id = text_or_empty(reply->cluster_id),
                                          .namespace_ms = reply->namespace_ms,
                                          .last_version = standing->last_version};
    enum alx_code code = ALX_OK;

    if (cluster.namespace_ms != 0) {
        code = strlen(cluster.id) < STORE_CLUSTER_ID_BYTES && cluster.id[0] != '\0' &&
                       strpbrk(cluster.id, " \n") == NULL
                   ? store_join(standing->options.store, &cluster, err)
                   : alx_fail(err, ALX_INTERNAL, "the master's cluster id is malformed");
    }
    standing->joined = code == ALX_OK;
    return code;
}

/* The leader has the list, and this is how the worker learns who leads. */
static enum alx_code fetch_pins(struct standing *standing, struct alx_error *err)
{
    Alluxio__Grpc__File__GetPinnedFileIdsPRequest request =
        ALLUXIO__GRPC__FILE__GET_PINNED_FILE_IDS_PREQUEST__INIT;
    struct arena *arena = arena_new(4 * (size_t)LIMIT_MESSAGE_BYTES);
    ProtobufCMessage *message = NULL;
    enum alx_code code;

    if (arena == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "pin list: out of memory");
    }
    code = call(standing, "/alluxio.grpc.file.FileSystemMasterWorkerService/GetPinnedFileIds",
                &request.base, &alluxio__grpc__file__get_pinned_file_ids_presponse__descriptor,
                arena, &message, err);
    if (code == ALX_OK || code == ALX_UNAVAILABLE) {
        look_for_masters(standing, code == ALX_OK);
    }
    if (code == ALX_OK) {
        const Alluxio__Grpc__File__GetPinnedFileIdsPResponse *reply =
            (Alluxio__Grpc__File__GetPinnedFileIdsPResponse *)message;

        code = join(standing, reply, err);
        if (code == ALX_OK) {
            code = store_set_pinned(standing->options.store, reply->pinnedfileids,
                                    reply->n_pinnedfileids, err);
        }
        if (code == ALX_OK) {
            code = take_datasets(standing, arena, reply, err);
        }
        if (code == ALX_OK && !atomic_exchange(&standing->all->registered_once, true) &&
            standing->options.registered != NULL) {
            standing->options.registered(standing->options.context);
        }
    }
    if (code == ALX_OK) {
        code = find_saved(standing, arena, err);
    }
    arena_free(arena);
    if (code == ALX_UNAVAILABLE && standing->all->count > 1) {
        return ALX_OK; /* a standby: it knows what it needs */
    }
    return code;
}

/* --- The thread --- */

static uint64_t give_up_ms(const struct standing *standing)
{
    int64_t ms = conf_ms(standing->options.conf, CONF_ALLUXIO_WORKER_BLOCK_HEARTBEAT_TIMEOUT);

    return (uint64_t)ms; /* -1: never */
}

static void reached(struct standing *standing)
{
    standing->all->reached_ms = clock_mono_ms(clock_real());
    master_client_heard(standing->options.client);
}

static bool give_up(struct standing *standing, struct alx_error *err)
{
    if (clock_elapsed(clock_mono_ms(clock_real()), standing->all->reached_ms) <
        give_up_ms(standing)) {
        return false;
    }
    (void)alx_wrap(err, "no contact with a master for %" PRIu64 " s (%s)",
                   give_up_ms(standing) / 1000, CONF_ALLUXIO_WORKER_BLOCK_HEARTBEAT_TIMEOUT);
    standing->options.gave_up(standing->options.context, err);
    return true;
}

/* False: it is being stopped, or it gave up. */
static bool run_registration(struct standing *standing)
{
    uint32_t delay_ms = RETRY_MIN_MS;
    struct alx_error err = {0};
    static _Atomic long long last_ms;

    while (register_worker(standing, &err) != ALX_OK) {
        /* A worker that has served goes on: the master's group lookup may have failed. */
        if (err.code == ALX_PERMISSION_DENIED && !atomic_load(&standing->all->registered_once)) {
            (void)alx_wrap(&err, "run this worker as the masters' user, or as a member of their %s",
                           CONF_ALLUXIO_SECURITY_AUTHORIZATION_PERMISSION_SUPERGROUP);
            standing->options.gave_up(standing->options.context, &err);
            return false;
        }
        if (log_every(&last_ms, 10000)) {
            LOG_WARN("event=register_failed master=%s code=%s error=\"%s\" action=retry "
                     "delay_ms=%u",
                     master_name(standing), alx_code_name((int)err.code), log_text(err.message),
                     delay_ms);
        }
        if (give_up(standing, &err) || !pause_ms(standing, delay_ms)) {
            return false;
        }
        delay_ms = delay_ms * 2 < RETRY_MAX_MS ? delay_ms * 2 : RETRY_MAX_MS;
    }
    reached(standing);
    return true;
}

static uint32_t interval_ms(const struct standing *standing)
{
    int64_t ms = conf_ms(standing->options.conf, CONF_ALLUXIO_WORKER_BLOCK_HEARTBEAT_INTERVAL);

    return ms <= 0 ? 1 : (uint32_t)ms;
}

static void run_beats(struct standing *standing, bool *out_stop)
{
    uint32_t delay_ms;
    struct alx_error err = {0};
    bool away = false;

    for (;;) {
        standing->obeyed = false;
        enum alx_code code = beat(standing, &err);

        delay_ms = interval_ms(standing);

        if (code == ALX_OK) {
            code = fetch_pins(standing, &err);
        }
        if (code == ALX_NOT_FOUND) {
            LOG_INFO("event=registers_again reason=\"%s\"", log_text(err.message));
            *out_stop = false;
            return;
        }
        if (code == ALX_OK) {
            reached(standing);
            delay_ms = standing->obeyed ? SOON_MS : delay_ms;
            if (away) {
                LOG_INFO("event=master_is_back master=%s", master_name(standing));
            }
            away = false;
        } else if (give_up(standing, &err)) {
            *out_stop = true;
            return;
        } else if (!away) {
            LOG_WARN("event=heartbeat_failed code=%s error=\"%s\" action=serve_and_retry",
                     alx_code_name((int)err.code), log_text(err.message));
            away = true;
        }
        if (!pause_ms(standing, delay_ms)) {
            *out_stop = true;
            return;
        }
    }
}

static void *run_thread(void *arg)
{
    struct standing *standing = arg;
    struct alx_error err = {0};
    bool stop = false;

    (void)pthread_setname_np(pthread_self(), "heartbeat"); /* only for the eyes of a human */
    reached(standing);
    while (!stop && run_registration(standing)) {
        /* Before the first pin list nothing may be evicted, so it comes first. */
        if (fetch_pins(standing, &err) != ALX_OK) {
            LOG_WARN("event=pin_list_failed error=\"%s\" action=retry", log_text(err.message));
        }
        run_beats(standing, &stop);
    }
    return NULL;
}

static enum alx_code start_standing(struct standing *standing, struct alx_error *err)
{
    int error;

    standing->metrics = metrics_report_new();
    if (standing->metrics == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "heartbeat: out of memory");
    }
    standing->tried =
        metric_counter("Worker.BlockRemoverTryRemoveCount", "blocks the master asked to remove");
    standing->removed = metric_counter("Worker.BlockRemoverBlocksRemovedCount",
                                       "blocks removed because the master asked");
    standing->beat_time = metric_timer_of_user(
        metric_timer("Worker.Heartbeat", "until a master has answered a heartbeat"),
        standing->options.user);
    error = pthread_create(&standing->thread, NULL, run_thread, standing);
    if (error != 0) {
        metrics_report_free(standing->metrics);
        return alx_from_errno(err, error, "starting the heartbeat thread");
    }
    return ALX_OK;
}

/* With each master that is known and has none yet. */
static enum alx_code start_standings(struct heartbeat *heartbeat,
                                     const struct heartbeat_options *options, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    (void)pthread_mutex_lock(&heartbeat->lock);
    while (code == ALX_OK && !heartbeat->stopping &&
           heartbeat->count < master_count(master_client_link(options->client))) {
        struct standing *standing = &heartbeat->standings[heartbeat->count];

        *standing =
            (struct standing){.all = heartbeat, .options = *options, .master = heartbeat->count};
        report_grow(options->report, heartbeat->count + 1);
        code = start_standing(standing, err);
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
    code = start_standings(heartbeat, options, err);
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
        heartbeat->standings[i].hurried = true;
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
        (void)pthread_join(heartbeat->standings[i].thread, NULL);
        metrics_report_free(heartbeat->standings[i].metrics);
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
