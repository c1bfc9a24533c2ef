/* Assemble the master. The RPC port opens first, so that a second master or a port conflict is
 * detected at once, and clients get the loading progress instead of a refused connection. It serves
 * once the journal is loaded and this master is the leader. */
#include "master/master.h"

#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "alluxio/version.pb-c.h"
#include "common/base/cond.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/conf/listeners.h"
#include "common/rpc/client/client.h"
#include "common/rpc/server/auth.h"
#include "common/ufs/ufs.h"
#include "master/access/mount_policy.h"
#include "master/access/turns.h"
#include "master/audit/audit.h"
#include "master/fs/fs_delegate.h"
#include "master/fs/fs_moves.h"
#include "master/fs/fs_service.h"
#include "master/fs/fs_watch.h"
#include "master/jobs/jobs.h"
#include "master/metastore/metastore_conf.h"
#include "master/persist/persist.h"
#include "master/persist/worker_channels.h"
#include "master/services/services.h"
#include "master/session/delegations.h"
#include "master/sync/active_sync.h"
#include "master/sync/ufs_sync.h"
#include "master/ufs/ufs_guard.h"
#include "master/ufs/ufs_mounts.h"
#include "master/upkeep/backup.h"
#include "master/upkeep/conf_check.h"
#include "master/upkeep/leadership.h"
#include "master/upkeep/rescue_check.h"
#include "master/upkeep/root_mount.h"
#include "master/upkeep/upkeep.h"
#include "master/web/master_web.h"

#define NAME_THREADS 8u
#define LIST_THREADS 8u
#define PROBE_THREADS 8u
#define READ_THREADS 8u /* concurrent reads that a disk can handle */
#define QUEUE_MAX 100000u
#define UFS_THREADS 32u     /* per mount */
#define STOP_GRACE_MS 1000u /* for running calls, before they are cancelled */
#define LOAD_POLL_MS 100u
#define STOP_LIMIT_S 20u /* then exit at once; acknowledged changes are already in the log */

static const struct rpc_service_version versions[] = {
    {ALLUXIO__GRPC__VERSION__SERVICE_TYPE__FILE_SYSTEM_MASTER_CLIENT_SERVICE, 2},
    {ALLUXIO__GRPC__VERSION__SERVICE_TYPE__FILE_SYSTEM_MASTER_WORKER_SERVICE, 2},
    {ALLUXIO__GRPC__VERSION__SERVICE_TYPE__FILE_SYSTEM_MASTER_JOB_SERVICE, 2},
    {ALLUXIO__GRPC__VERSION__SERVICE_TYPE__BLOCK_MASTER_CLIENT_SERVICE, 2},
    {ALLUXIO__GRPC__VERSION__SERVICE_TYPE__BLOCK_MASTER_WORKER_SERVICE, 2},
    {ALLUXIO__GRPC__VERSION__SERVICE_TYPE__META_MASTER_CONFIG_SERVICE, 2},
    {ALLUXIO__GRPC__VERSION__SERVICE_TYPE__META_MASTER_CLIENT_SERVICE, 2},
    {ALLUXIO__GRPC__VERSION__SERVICE_TYPE__METRICS_MASTER_CLIENT_SERVICE, 2},
    {ALLUXIO__GRPC__VERSION__SERVICE_TYPE__JOB_MASTER_CLIENT_SERVICE, 1},
    {ALLUXIO__GRPC__VERSION__SERVICE_TYPE__JOURNAL_MASTER_CLIENT_SERVICE, 1},
    {0, 0},
};

/* --- Configuration --- */

static enum alx_code check_journal_type(const struct conf *conf, struct alx_error *err)
{
    const char *journal = conf_string(conf, CONF_ALLUXIO_MASTER_JOURNAL_TYPE);

    if (strcmp(journal, "EMBEDDED") != 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "alluxio.master.journal.type=%s is not available: use EMBEDDED, and name "
                        "all masters in alluxio.master.embedded.journal.addresses",
                        journal);
    }
    /* otherwise every master would lead on its own */
    if (conf_bool(conf, CONF_ALLUXIO_ZOOKEEPER_ENABLED)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "alluxio.zookeeper.enabled=true is not available: masters elect their "
                        "leader themselves; remove it, and name all masters in "
                        "alluxio.master.embedded.journal.addresses");
    }
    return ALX_OK;
}

/* Storage that the journal borrows while it opens. */
struct journal_addresses {
    char own[JOURNAL_ADDRESS_BYTES];
    char client[JOURNAL_ADDRESS_BYTES];
    struct journal_options options;
};

/* Apply the election timeouts only if they are set explicitly. Alluxio's defaults allow for JVM
 * pauses; the journal's own are shorter. */
static enum alx_code fill_election_times(const struct conf *conf, struct journal_options *options,
                                         struct alx_error *err)
{
    int64_t min_ms = conf_ms(conf, CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ELECTION_TIMEOUT_MIN);
    int64_t max_ms = conf_ms(conf, CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ELECTION_TIMEOUT_MAX);
    bool min_set = conf_is_set(conf, CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ELECTION_TIMEOUT_MIN);
    bool max_set = conf_is_set(conf, CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ELECTION_TIMEOUT_MAX);

    if (!min_set && !max_set) {
        return ALX_OK;
    }
    min_ms = min_set ? min_ms : max_ms / 2;
    max_ms = max_set ? max_ms : min_ms * 2;
    if (min_ms < 100 || min_ms >= max_ms || max_ms > 60000) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "alluxio.master.embedded.journal.election.timeout.min=%" PRId64
                        "ms and .max=%" PRId64 "ms: min must be less than max, both from 100ms to "
                        "1min",
                        min_ms, max_ms);
    }
    options->election_min_ms = (uint32_t)min_ms;
    options->election_max_ms = (uint32_t)max_ms;
    return ALX_OK;
}

static enum alx_code fill_journal_options(const struct conf *conf,
                                          struct journal_addresses *addresses,
                                          struct alx_error *err)
{
    struct journal_options *options = &addresses->options;

    (void)snprintf(addresses->own, sizeof(addresses->own), "%s:%" PRId64,
                   conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME),
                   conf_int(conf, CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_PORT));
    journal_options_init(options);
    options->folder = conf_string(conf, CONF_ALLUXIO_MASTER_JOURNAL_FOLDER);
    options->address = addresses->own;
    options->members =
        conf_list(conf, CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ADDRESSES, &options->member_count);
    options->client_address = addresses->client;
    options->conf = conf;
    options->checkpoint_entries =
        (uint64_t)conf_int(conf, CONF_ALLUXIO_MASTER_JOURNAL_CHECKPOINT_PERIOD_ENTRIES);
    return fill_election_times(conf, options, err);
}

static enum alx_code check_listeners(const struct conf *conf, struct alx_error *err)
{
    static const struct conf_listener listeners[] = {
        {CONF_ALLUXIO_MASTER_BIND_HOST, CONF_ALLUXIO_MASTER_RPC_PORT},
        {CONF_ALLUXIO_MASTER_WEB_BIND_HOST, CONF_ALLUXIO_MASTER_WEB_PORT},
        {CONF_ALLUXIO_MASTER_BIND_HOST, CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_PORT},
    };
    size_t masters;

    /* A single master does not listen on the journal's port. */
    (void)conf_list(conf, CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ADDRESSES, &masters);
    return conf_check_listeners(conf, listeners, masters > 1 ? 3 : 2, err);
}

static enum alx_code check_metastore(const struct conf *conf, struct alx_error *err)
{
    struct metastore_conf metastore;

    return metastore_conf_read(conf, &metastore, err);
}

static enum alx_code check_permission(const struct conf *conf, struct alx_error *err)
{
    struct permission permission;

    return permission_init(&permission, conf, err);
}

static enum alx_code check_journal(const struct conf *conf, struct alx_error *err)
{
    struct journal_addresses addresses = {0};
    enum alx_code code = fill_journal_options(conf, &addresses, err);

    return code == ALX_OK ? journal_check_addresses(&addresses.options, err) : code;
}

enum alx_code master_check_conf(const struct conf *conf, struct alx_error *err)
{
    static enum alx_code (*const checks[])(const struct conf *conf, struct alx_error *err) = {
        rpc_client_check_conf, check_journal_type,      check_metastore,       check_permission,
        groups_check_conf,     mount_policy_check_conf, root_mount_check_conf, check_listeners,
        check_journal, /* last: validateConf accepts its NOT_FOUND */
    };
    enum alx_code code = ALX_OK;

    for (size_t i = 0; code == ALX_OK && i < sizeof(checks) / sizeof(checks[0]); i++) {
        code = checks[i](conf, err);
    }
    return code;
}

enum alx_code master_format(const struct conf *conf, struct alx_error *err)
{
    struct journal_addresses addresses = {0};
    enum alx_code code = master_check_conf(conf, err);

    if (code == ALX_OK) {
        code = root_mount_prepare(conf, err);
    }
    if (code == ALX_OK) {
        code = fill_journal_options(conf, &addresses, err);
    }
    return code == ALX_OK ? journal_format(&addresses.options, err) : code;
}

/* Open the namespace on the configured metastore. */
static enum alx_code open_namespace(const struct conf *conf, const struct namespace_options *plain,
                                    struct namespace **out, struct alx_error *err)
{
    struct namespace_options options = *plain;
    struct metastore_conf metastore;
    enum alx_code code = metastore_conf_read(conf, &metastore, err);

    if (code == ALX_OK && metastore.on_disk) {
        code = io_make_directories(metastore.folder, err);
        options.rocks = &metastore.rocks;
    }
    if (code == ALX_OK) {
        code = namespace_new(&options, out, err);
    }
    if (code == ALX_DATA_LOSS && metastore.on_disk) {
        /* The metastore is only a working copy of the journal's state. */
        LOG_WARN("event=metastore_damaged folder=%s error=\"%s\" action=recreate", metastore.folder,
                 log_text(err->message));
        code = metastore_rocks_remove(metastore.folder, err);
        if (code == ALX_OK) {
            code = namespace_new(&options, out, err);
        }
    }
    return code;
}

enum alx_code master_rescue(const struct conf *conf, bool force, struct journal_end *out_end,
                            char *out_copy, struct alx_error *err)
{
    struct journal_addresses addresses = {0};
    const struct namespace_options options = {0};
    struct namespace *ns = NULL;
    enum alx_code code = master_check_conf(conf, err);

    if (code == ALX_OK) {
        code = fill_journal_options(conf, &addresses, err);
    }
    if (code == ALX_OK) {
        code = journal_find_end(addresses.options.folder, out_end, err);
    }
    if (code == ALX_OK) {
        code = rescue_check(conf, out_end->cluster_id, err);
    }
    if (code != ALX_OK || !force) {
        return code;
    }
    code = open_namespace(conf, &options, &ns, err);
    if (code == ALX_OK) {
        code = journal_rescue(&addresses.options, ns, out_copy, err);
        namespace_free(ns);
    }
    return code;
}

/* --- Components --- */

/* Schedule the removal of a deleted file's blocks. Called under the namespace write lock. */
static void file_gone(void *context, uint64_t file_id, uint32_t block_count)
{
    struct master *master = context;

    block_master_free_file(master->blocks, file_id, block_count);
}

static void inode_changed(void *context, const struct namespace_notice *notice)
{
    struct master *master = context;

    watchers_on_change(master->watchers, master->ns, notice);
}

/* Find orphaned blocks, on the leader only. A standby may not know the newest files yet, so it
 * leaves this to the leader's next check. */
static void find_unknown(void *context, const uint64_t *block_ids, size_t count, bool *unknown)
{
    struct master *master = context;

    if (journal_lead_term(master->journal) != 0) {
        namespace_find_unknown(master->ns, block_ids, count, unknown);
    }
}

static enum alx_code make_block_master(struct master *master, struct alx_error *err)
{
    struct block_master_options options = {
        .clock = master->clock,
        .limits = block_master_limits(master->conf),
        .find_unknown = find_unknown,
        .context = master,
    };

    return block_master_new(&options, &master->blocks, err);
}

static enum alx_code make_namespace(struct master *master, struct alx_error *err)
{
    struct namespace_options options = {
        .file_gone = file_gone, .changed = inode_changed, .context = master};

    master->watchers = watchers_new(master->clock);
    master->conf_check = conf_check_new();
    if (master->watchers == NULL || master->conf_check == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    return open_namespace(master->conf, &options, &master->ns, err);
}

static enum alx_code make_parts(struct master *master, struct alx_error *err)
{
    enum alx_code code = permission_init(&master->permission, master->conf, err);

    if (code == ALX_OK) {
        code = make_block_master(master, err);
    }
    if (code == ALX_OK) {
        code = make_namespace(master, err);
    }
    if (code == ALX_OK) {
        code = groups_new(master->conf, master->clock, &master->groups, err);
    }
    if (code == ALX_OK) {
        code = pool_new("names", NAME_THREADS, QUEUE_MAX, &master->names, err);
    }
    if (code == ALX_OK) {
        code = pool_new("lists", LIST_THREADS, QUEUE_MAX, &master->lists, err);
    }
    if (code == ALX_OK) {
        code = pool_new("probes", PROBE_THREADS, QUEUE_MAX, &master->probes, err);
    }
    if (code == ALX_OK) {
        code = pool_new("reads", READ_THREADS, QUEUE_MAX, &master->reads, err);
    }
    if (code == ALX_OK) {
        const struct ufs_mounts_options options = {
            .ns = master->ns,
            .threads_per_mount = UFS_THREADS,
            .silence_max_ms = (uint64_t)conf_ms(master->conf, CONF_ALLUXD_UNDERFS_LOCAL_TIMEOUT)};

        code = ufs_mounts_new(&options, &master->mounts, err);
    }
    if (code == ALX_OK) {
        code = ufs_sync_new(master, &master->sync, err);
    }
    if (code == ALX_OK) {
        master->active_sync = active_sync_new(master);
        master->guard = ufs_guard_new();
        master->delegations = delegations_new(master->clock);
        master->turns = turns_new(master->clock);
        master->delays = fs_delays_new(master);
        master->moves = fs_moves_new(master);
        master->audit = audit_new(master->conf);
        code = master->active_sync != NULL && master->guard != NULL &&
                       master->delegations != NULL && master->turns != NULL &&
                       master->delays != NULL && master->moves != NULL && master->audit != NULL
                   ? ALX_OK
                   : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    return code;
}

/* Listen on the job master port, which Alluxio's shell and clients use for jobs. A port in use is
 * not an error: Alluxio's own job master may be running. */
static void listen_for_jobs(const struct master *master)
{
    struct rpc_address address = {
        .host = conf_string(master->conf, CONF_ALLUXIO_JOB_MASTER_BIND_HOST),
        .port = (uint16_t)conf_int(master->conf, CONF_ALLUXIO_JOB_MASTER_RPC_PORT),
    };
    struct alx_error err;

    if (!conf_bool(master->conf, CONF_ALLUXD_JOB_MASTER_ENABLED)) {
        LOG_INFO("event=job_master_off reason=\"alluxd.job.master.enabled=false\"");
    } else if (rpc_server_listen(master->rpc, &address, NULL, &err) != ALX_OK) {
        LOG_INFO("event=job_master_off reason=\"%s\" action=leave_port_to_its_owner",
                 log_text(err.message));
    }
}

/* If the port was 0, write the chosen one to the configuration so that local lookups find this
 * master. */
static enum alx_code note_port(struct master *master, struct alx_error *err)
{
    char port[8];

    (void)snprintf(port, sizeof(port), "%u", master->rpc_port);
    return conf_int(master->conf, CONF_ALLUXIO_MASTER_RPC_PORT) != 0
               ? ALX_OK
               : conf_set(master->conf, CONF_ALLUXIO_MASTER_RPC_PORT, port, CONF_SOURCE_RUNTIME,
                          err);
}

static enum alx_code make_server(struct master *master, struct alx_error *err)
{
    const struct conf *conf = master->conf;
    struct rpc_server_options options = {
        .name = "master",
        .slow_ms = (uint32_t)conf_ms(conf, CONF_ALLUXD_SERVER_LOGGING_THRESHOLD),
        .message_max_bytes =
            (size_t)conf_bytes(conf, CONF_ALLUXIO_MASTER_NETWORK_MAX_INBOUND_MESSAGE_SIZE),
        .window_bytes = (uint32_t)conf_bytes(conf, CONF_ALLUXIO_MASTER_NETWORK_FLOWCONTROL_WINDOW),
        .servers = fs_service_server_check(master),
    };
    struct rpc_address address = {
        .host = conf_string(conf, CONF_ALLUXIO_MASTER_BIND_HOST),
        .port = (uint16_t)conf_int(conf, CONF_ALLUXIO_MASTER_RPC_PORT),
    };
    bool sasl = strcmp(conf_string(conf, CONF_ALLUXIO_SECURITY_AUTHENTICATION_TYPE), "NOSASL") != 0;
    enum alx_code code = sasl ? rpc_auth_new(conf, &master->auth, err) : ALX_OK;

    if (code == ALX_OK) {
        options.auth = master->auth;
        code = rpc_server_new(&options, &master->rpc, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (sasl) {
        rpc_auth_add_service(master->auth, master->rpc);
    }
    rpc_version_add_service(master->rpc, versions);
    fs_service_add(master);
    rpc_server_add(master->rpc, block_client_methods, master);
    rpc_server_add(master->rpc, block_worker_methods, master);
    rpc_server_add(master->rpc, meta_config_methods, master);
    rpc_server_add(master->rpc, meta_client_methods, master);
    rpc_server_add(master->rpc, metrics_methods, master);
    rpc_server_add(master->rpc, journal_methods, master);
    rpc_server_add(master->rpc, control_methods, master);
    rpc_server_add(master->rpc, job_methods, master);
    rpc_server_add(master->rpc, job_master_methods, master);
    rpc_server_set_unavailable(master->rpc, "the master is starting", NULL);
    code = rpc_server_listen(master->rpc, &address, &master->rpc_port, err);
    if (code == ALX_OK) {
        listen_for_jobs(master);
        code = note_port(master, err);
    }
    return code;
}

/* --- Loading --- */

static bool asked_to_stop(void)
{
    sigset_t pending;

    return sigpending(&pending) == 0 &&
           (sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1);
}

static void phase_changed(void *context, enum journal_phase phase)
{
    struct master *master = context;

    leadership_phase_changed(atomic_load(&master->leadership), phase);
}

/* Wait until this master is the leader, or a follower in a multi-master cluster, or has failed. */
static enum alx_code wait_loaded(struct master *master, bool alone, struct alx_error *err)
{
    for (;;) {
        struct journal_status status;
        char reason[128];
        enum alx_code code = journal_wait_ready(master->journal, LOAD_POLL_MS, err);

        if (code == ALX_OK && (!alone || journal_phase(master->journal) == JOURNAL_LEADER)) {
            return ALX_OK;
        }
        if (code != ALX_OK && code != ALX_DEADLINE_EXCEEDED) {
            /* A single master that has loaded everything but cannot write (disk full?) still
             * starts. */
            return alone && journal_lead_term(master->journal) != 0 ? ALX_OK : code;
        }
        if (asked_to_stop()) {
            return alx_fail(err, ALX_CANCELLED, "stopped while the journal was being loaded");
        }
        journal_status(master->journal, &status);
        (void)snprintf(reason, sizeof(reason),
                       "the master is starting: %.0f %% of its journal is loaded",
                       status.progress * 100);
        rpc_server_set_unavailable(master->rpc, reason, NULL);
        if (code == ALX_OK) { /* a follower: an election is under way */
            (void)usleep(LOAD_POLL_MS * 1000);
        }
    }
}

static bool is_new(struct master *master)
{
    bool empty;

    namespace_rdlock(master->ns);
    empty = namespace_is_empty(master->ns);
    namespace_rdunlock(master->ns);
    return empty;
}

static enum alx_code load_journal(struct master *master, struct alx_error *err)
{
    struct journal_addresses addresses = {0};
    enum alx_code code = fill_journal_options(master->conf, &addresses, err);

    if (code != ALX_OK) {
        return code;
    }
    (void)snprintf(addresses.client, sizeof(addresses.client), "%s:%u", master->host,
                   master->rpc_port);
    addresses.options.phase_changed = phase_changed;
    addresses.options.context = master;
    code = journal_open(&addresses.options, master->ns, &master->journal, err);
    if (code == ALX_OK) {
        master_web_loading(master);
        code = wait_loaded(master, addresses.options.member_count <= 1, err);
    }
    if (code == ALX_OK && !is_new(master) && root_mount_backup(master->conf) != NULL) {
        LOG_INFO("event=backup_not_restored reason=\"the journal is not empty\"");
    }
    /* Create the root here, so that a configuration error aborts the start of a single master. */
    if (code == ALX_OK && journal_lead_term(master->journal) != 0) {
        code = root_mount_settle(master, err);
    }
    return code;
}

/* --- Lifecycle --- */

enum alx_code master_start(struct conf *conf, struct master **out_master, struct alx_error *err)
{
    struct master *master = calloc(1, sizeof(*master));
    enum alx_code code = master_check_conf(conf, err);

    if (master == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    master->conf = conf;
    master->clock = clock_real();
    master->start_ms = clock_wall_ms(master->clock);
    master->block_size_bytes =
        (uint64_t)conf_bytes(conf, CONF_ALLUXIO_USER_BLOCK_SIZE_BYTES_DEFAULT);
    (void)snprintf(master->host, sizeof(master->host), "%s",
                   conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME));
    (void)snprintf(master->version, sizeof(master->version), "%s", ALLUXD_VERSION);
    if (code == ALX_OK) {
        code = make_parts(master, err);
    }
    if (code == ALX_OK) {
        code = make_server(master, err);
    }
    if (code == ALX_OK) {
        code = master_web_start(master, err);
    }
    if (code == ALX_OK) {
        code = load_journal(master, err);
    }
    if (code == ALX_OK) {
        code = fs_watch_start(master, &master->watch, err);
    }
    if (code == ALX_OK) {
        code = worker_channels_new(conf, master->permission.superuser, master->clock,
                                   &master->workers, err);
    }
    if (code == ALX_OK) {
        code = persist_new(master, &master->persist, err);
    }
    if (code == ALX_OK) {
        code = jobs_new(master, &master->jobs, err);
    }
    if (code == ALX_OK) {
        code = backups_new(master, &master->backups, err);
    }
    if (code == ALX_OK) {
        code = upkeep_start(master, &master->upkeep, err);
    }
    if (code == ALX_OK) {
        struct leadership *leadership = NULL;

        code = leadership_start(master, &leadership, err);
        atomic_store(&master->leadership, leadership);
    }
    if (code != ALX_OK) {
        master_stop(master);
        return code;
    }
    *out_master = master;
    return ALX_OK;
}

/* A watchdog for shutdown. Calls to a hung UFS cannot be cancelled, and must not block it. */
struct stop_watch {
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool stopped, running;
};

static void *watch_stop(void *context)
{
    struct stop_watch *watch = context;
    uint64_t deadline_ns = cond_deadline_ns(STOP_LIMIT_S * 1000);

    pthread_mutex_lock(&watch->lock);
    while (!watch->stopped && cond_wait_until(&watch->changed, &watch->lock, deadline_ns)) {
    }
    if (!watch->stopped) {
        LOG_ERROR("event=stop_timeout seconds=%u action=exit", STOP_LIMIT_S);
        _exit(EXIT_FAILURE);
    }
    pthread_mutex_unlock(&watch->lock);
    return NULL;
}

static void stop_watch_start(struct stop_watch *watch)
{
    *watch = (struct stop_watch){0};
    pthread_mutex_init(&watch->lock, NULL);
    pthread_cond_init(&watch->changed, NULL);
    watch->running = pthread_create(&watch->thread, NULL, watch_stop, watch) == 0;
}

static void stop_watch_end(struct stop_watch *watch)
{
    pthread_mutex_lock(&watch->lock);
    watch->stopped = true;
    pthread_cond_signal(&watch->changed);
    pthread_mutex_unlock(&watch->lock);
    if (watch->running) {
        pthread_join(watch->thread, NULL);
    }
    pthread_cond_destroy(&watch->changed);
    pthread_mutex_destroy(&watch->lock);
}

/* Stop in order: RPC calls (those waiting for the journal still complete), background writers, the
 * journal, and finally the components they depend on. */
void master_stop(struct master *master)
{
    struct stop_watch watch;

    if (master == NULL) {
        return;
    }
    stop_watch_start(&watch);
    leadership_stop(atomic_load(&master->leadership));
    if (master->journal != NULL) {
        journal_end_exports(master->journal);
    }
    backups_stop(master->backups);
    persist_stop(master->persist);
    jobs_stop(master->jobs);
    if (master->rpc != NULL) {
        rpc_server_set_unavailable(master->rpc, "the master is stopping", NULL);
        watchers_stop(master->watchers);
        ufs_stop_all();
        ufs_sync_stop(master->sync);
        rpc_server_stop(master->rpc, STOP_GRACE_MS);
    }
    fs_watch_stop(master->watch);
    master_web_stop(master);
    upkeep_stop(master->upkeep);
    if (master->moves != NULL) {
        fs_moves_wait(master->moves);
    }
    active_sync_free(master->active_sync);
    persist_free(master->persist);
    jobs_free(master->jobs);
    worker_channels_free(master->workers);
    backups_free(master->backups);
    journal_close(master->journal);
    leadership_free(atomic_load(&master->leadership));
    /* No call is left, but jobs may still be finishing. Jobs in `reads` submit to `names` and
     * `lists` and vice versa, so `reads` is closed first and freed last. */
    pool_close(master->reads);
    pool_free(master->probes);
    pool_free(master->names);
    pool_free(master->lists);
    pool_free(master->reads);
    ufs_mounts_free(master->mounts);
    ufs_sync_free(master->sync);
    fs_moves_free(master->moves);
    audit_free(master->audit);
    ufs_guard_free(master->guard);
    fs_delays_free(master->delays);
    turns_free(master->turns);
    delegations_free(master->delegations);
    watchers_free(master->watchers);
    conf_check_free(master->conf_check);
    rpc_server_free(master->rpc);
    rpc_auth_free(master->auth);
    groups_free(master->groups);
    namespace_free(master->ns);
    block_master_free(master->blocks);
    free(master);
    stop_watch_end(&watch);
}
