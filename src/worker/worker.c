/* Starting and stopping a worker.
 *
 * worker_start() creates the thread pools, opens the cache, and listens on gRPC, the web port and
 * the cache handle socket. Heartbeats start last, since they report these ports to the masters.
 *
 * worker_stop() lets running writes finish and persists files that exist only in memory (drain.h).
 * It then stops the listeners, the running jobs, and finally the resources that they used. */
#include "worker/worker.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "alluxio/version.pb-c.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "common/base/random.h"
#include "common/conf/listeners.h"
#include "common/rpc/client/master_link.h"
#include "worker/local/cache_handle_server.h"
#include "worker/rpc/services.h"
#include "worker/tasks/drain.h"
#include "worker/tasks/scrubber.h"
#include "worker/worker_web.h"

#define MOUNT_TTL_MS 10000u        /* a mount's credentials can change under the same id */
#define HELD_MAX_BYTES (64u << 20) /* many writers share a connection */
#define LOOKUP_THREADS 64u
#define DISK_THREADS 32u
#define QUEUE_MAX 65536u
#define STOP_MS 2000u
#define WRITES_POLL_MS 10

static const struct rpc_service_version versions[] = {
    {ALLUXIO__GRPC__VERSION__SERVICE_TYPE__BLOCK_WORKER_CLIENT_SERVICE, 1},
    {0, 0},
};

/* --- Metrics --- */

static void make_metrics(struct worker_metrics *metrics)
{
    *metrics = (struct worker_metrics){
        .active_reads = metric_gauge("Worker.ActiveRpcReadCount", "read streams now"),
        .active_writes = metric_gauge("Worker.ActiveRpcWriteCount", "write streams now"),
        .blocks_accessed = metric_counter("Worker.BlocksAccessed", "blocks asked for"),
        .blocks_read_local =
            metric_counter("Worker.BlocksReadLocal", "blocks opened by short circuit"),
        .blocks_read_remote =
            metric_counter("Worker.BlocksReadRemote", "blocks read through this process"),
        .blocks_read_ufs =
            metric_counter("Worker.BlocksReadUfs", "blocks read that were not wholly cached"),
        .blocks_cancelled = metric_counter("Worker.BlocksCancelled", "block writes cancelled"),
        .bytes_read_remote =
            metric_counter("Worker.BytesReadRemote", "bytes sent to readers over the network"),
        .bytes_read_domain =
            metric_counter("Worker.BytesReadDomain", "bytes sent to readers over a Unix socket"),
        .bytes_read_cache =
            metric_counter("Worker.BytesReadCache", "bytes sent to readers from the cache"),
        .bytes_read_around =
            metric_counter("Worker.BytesReadAround", "bytes sent to readers without caching them"),
        .bytes_written_remote =
            metric_counter("Worker.BytesWrittenRemote", "bytes received over the network"),
        .bytes_written_domain =
            metric_counter("Worker.BytesWrittenDomain", "bytes received over a Unix socket"),
        .bytes_written_ufs =
            metric_counter("Worker.BytesWrittenUfsAll", "bytes written to all UFSs"),
        .cache_requests = metric_counter("Worker.CacheRequests", "requests to cache a block"),
        .cache_requests_async =
            metric_counter("Worker.CacheRequestsAsync", "asynchronous cache requests"),
        .cache_requests_sync =
            metric_counter("Worker.CacheRequestsSync", "synchronous cache requests"),
        .cache_succeeded =
            metric_counter("Worker.CacheSucceededBlocks", "blocks cached on request"),
        .cache_failed = metric_counter("Worker.CacheFailedBlocks", "blocks not cached on request"),
        .cache_ufs = metric_counter("Worker.CacheUfsBlocks", "blocks cached on request from a UFS"),
        .cache_remote = metric_counter("Worker.CacheRemoteBlocks",
                                       "blocks cached on request from another worker"),
        .cache_bytes = metric_counter("Worker.CacheBlocksSize", "bytes cached on request"),
        .async_requests = metric_counter_once("Worker.AsyncCacheRequests",
                                              "asynchronous requests to cache a block"),
        .async_duplicates = metric_counter_once("Worker.AsyncCacheDuplicateRequests",
                                                "asynchronous requests for a cached block"),
        .async_succeeded =
            metric_counter_once("Worker.AsyncCacheSucceededBlocks", "blocks cached asynchronously"),
        .async_failed = metric_counter_once("Worker.AsyncCacheFailedBlocks",
                                            "failed asynchronous cache requests"),
        .async_ufs = metric_counter_once("Worker.AsyncCacheUfsBlocks",
                                         "blocks cached asynchronously from a UFS"),
        .async_remote = metric_counter_once("Worker.AsyncCacheRemoteBlocks",
                                            "blocks cached asynchronously from another worker"),
        .handles_opened = metric_counter("Worker.LeasesOpened", "cache handles opened"),
        .handles_prefetched =
            metric_counter("Worker.LeasesForeseen", "cache handles opened on prefetched files"),
        .handles_missed =
            metric_counter("Worker.LeasesMissed", "cache handle opens that missed the fast path"),
        .handles_now = metric_gauge("Worker.LeasesNow", "cache handles held now"),
    };
}

/* Create the cache handle timers as part of the RPC timer. */
static void make_handle_metrics(struct worker_metrics *metrics)
{
    struct metric *calls =
        metric_timer("Worker.RpcTime", "Time from the headers of a call to the end of its handler");

    for (size_t i = CACHE_HANDLE_OPEN; i < CACHE_HANDLE_OPS; i++) {
        const struct metric_tag tags[] = {{"Operation", worker_handle_op_names[i]}, {NULL, NULL}};
        char name[64];

        (void)snprintf(name, sizeof(name), "Worker.%s", worker_handle_op_names[i]);
        metrics->handles[i] = metric_timer_part(calls, name, tags);
    }
}

static int64_t read_capacity(void *context)
{
    return (int64_t)store_total_usage(((struct worker *)context)->store).capacity_bytes;
}
static int64_t read_used(void *context)
{
    return (int64_t)store_total_usage(((struct worker *)context)->store).used_bytes;
}
static int64_t read_free(void *context)
{
    return read_capacity(context) - read_used(context);
}
static int64_t read_idle(void *context)
{
    return (int64_t)store_idle_bytes(((struct worker *)context)->store);
}
static int64_t read_files(void *context)
{
    return (int64_t)store_file_count(((struct worker *)context)->store);
}

static int64_t read_records(void *context)
{
    return (int64_t)store_records_pending(((struct worker *)context)->store);
}

static int64_t read_blocks(void *context)
{
    return (int64_t)store_block_count(((struct worker *)context)->store);
}

static int64_t read_dirs_lost(void *context)
{
    struct store *store = ((struct worker *)context)->store;
    const struct tiers *tiers = store_tiers(store);
    int64_t lost = 0;

    for (unsigned i = 0; i < tiers->dir_count; i++) {
        lost += store_dir_lost(store, tiers->dirs[i]);
    }
    return lost;
}

static int64_t read_hits(void *context)
{
    return (int64_t)(100 * store_hits(((struct worker *)context)->store).found + 0.5);
}
static int64_t read_expected_hits(void *context)
{
    return (int64_t)(100 * store_hits(((struct worker *)context)->store).expected + 0.5);
}

/* Context of a per-tier gauge. It is static because the metrics registry is never freed. */
struct tier_gauge {
    struct worker *worker;
    unsigned level;
};
static int64_t read_tier_capacity(void *context)
{
    struct tier_gauge *gauge = context;

    return (int64_t)store_tier_usage(gauge->worker->store, gauge->level).capacity_bytes;
}
static int64_t read_tier_used(void *context)
{
    struct tier_gauge *gauge = context;

    return (int64_t)store_tier_usage(gauge->worker->store, gauge->level).used_bytes;
}
static int64_t read_tier_free(void *context)
{
    struct tier_gauge *gauge = context;
    struct store_usage usage = store_tier_usage(gauge->worker->store, gauge->level);

    /* A quota may have been lowered below the usage. */
    return usage.used_bytes < usage.capacity_bytes
               ? (int64_t)(usage.capacity_bytes - usage.used_bytes)
               : 0;
}

static struct tier_gauge tier_gauges[TIER_LEVELS_MAX];

static void make_gauges(struct worker *worker)
{
    char name[128];

    metric_gauge_fn("Worker.CapacityTotal", "bytes of all tiers", read_capacity, worker);
    metric_gauge_fn("Worker.CapacityUsed", "bytes used of all tiers", read_used, worker);
    metric_gauge_fn("Worker.CacheHitRatio", "cache hits in percent of recent reads", read_hits,
                    worker);
    metric_gauge_fn("Worker.CacheHitRatioExpected",
                    "expected cache hits in percent of recent reads", read_expected_hits, worker);
    metric_gauge_fn("Worker.CapacityFree", "bytes free in all tiers", read_free, worker);
    metric_gauge_fn("Worker.BlockFilesIdleBytes",
                    "free bytes that hold copies of blocks for short circuit", read_idle, worker);
    metric_gauge_fn("Worker.FilesCached", "files with cached data", read_files, worker);
    metric_gauge_fn("Worker.IndexRecordsPending", "files whose index record is not written yet",
                    read_records, worker);
    metric_gauge_fn("Worker.BlocksCached", "blocks wholly cached", read_blocks, worker);
    metric_gauge_fn("Worker.StorageDirsLost", "storage directories that failed", read_dirs_lost,
                    worker);
    for (unsigned level = 0; level < store_tier_count(worker->store); level++) {
        struct tier_gauge *gauge = &tier_gauges[level];

        *gauge = (struct tier_gauge){worker, level};
        (void)snprintf(name, sizeof(name), "Worker.CapacityTotalTier%s",
                       store_tier_alias(worker->store, level));
        metric_gauge_fn(name, "bytes of this tier", read_tier_capacity, gauge);
        (void)snprintf(name, sizeof(name), "Worker.CapacityUsedTier%s",
                       store_tier_alias(worker->store, level));
        metric_gauge_fn(name, "bytes used of this tier", read_tier_used, gauge);
        (void)snprintf(name, sizeof(name), "Worker.CapacityFreeTier%s",
                       store_tier_alias(worker->store, level));
        metric_gauge_fn(name, "bytes free in this tier", read_tier_free, gauge);
    }
    metrics_register_process();
}

/* --- Starting --- */

static void block_added(void *context, uint64_t block_id, const struct tier_dir *dir)
{
    report_added(((struct worker *)context)->report, block_id, dir);
}
static void block_removed(void *context, uint64_t block_id)
{
    report_removed(((struct worker *)context)->report, block_id);
}

static enum alx_code copy_text(char *out, size_t out_bytes, const char *key, const char *value,
                               struct alx_error *err)
{
    if (value != NULL && strlen(value) >= out_bytes) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s is longer than %zu bytes", key,
                        out_bytes - 1);
    }
    (void)snprintf(out, out_bytes, "%s", value != NULL ? value : "");
    return ALX_OK;
}

/* Fill in the host names. The host is alluxio.worker.hostname, else the locality node, else the
 * system host name, and must be spelled the same everywhere. */
static enum alx_code fill_names(const struct conf *conf, struct worker_address *address,
                                struct alx_error *err)
{
    const char *host = conf_string(conf, CONF_ALLUXIO_WORKER_HOSTNAME);
    enum alx_code code;

    if (!conf_is_set(conf, CONF_ALLUXIO_WORKER_HOSTNAME) &&
        conf_is_set(conf, CONF_ALLUXIO_LOCALITY_NODE)) {
        host = conf_string(conf, CONF_ALLUXIO_LOCALITY_NODE);
    }
    code = copy_text(address->host, sizeof(address->host), CONF_ALLUXIO_WORKER_HOSTNAME, host, err);
    if (code == ALX_OK) {
        code = copy_text(address->container_host, sizeof(address->container_host),
                         CONF_ALLUXIO_WORKER_CONTAINER_HOSTNAME,
                         conf_string(conf, CONF_ALLUXIO_WORKER_CONTAINER_HOSTNAME), err);
    }
    if (code == ALX_OK) {
        code = copy_text(address->rack, sizeof(address->rack), CONF_ALLUXIO_LOCALITY_RACK,
                         conf_string(conf, CONF_ALLUXIO_LOCALITY_RACK), err);
    }
    return code;
}

static enum alx_code make_pools(struct worker *worker, struct alx_error *err)
{
    const struct conf *conf = worker->conf;
    int64_t writers = conf_int(conf, CONF_ALLUXIO_WORKER_NETWORK_BLOCK_WRITER_THREADS_MAX);
    int64_t cachers = conf_int(conf, CONF_ALLUXIO_WORKER_NETWORK_ASYNC_CACHE_MANAGER_THREADS_MAX);
    int64_t queue = conf_int(conf, CONF_ALLUXIO_WORKER_NETWORK_ASYNC_CACHE_MANAGER_QUEUE_MAX);
    enum alx_code code;

    /* Threads start on demand. Cap them, since more would not speed up the disks. */
    writers = writers < 1 ? 1 : writers > 256 ? 256 : writers;
    cachers = cachers < 1 ? 1 : cachers > 256 ? 256 : cachers;
    queue = queue < 1 ? 1 : queue;
    code = pool_new("lookup", LOOKUP_THREADS, QUEUE_MAX, &worker->lookup_pool, err);
    if (code == ALX_OK) {
        code = pool_new("disk", DISK_THREADS, QUEUE_MAX, &worker->disk_pool, err);
    }
    if (code == ALX_OK) {
        code = pool_new("write", (unsigned)writers, QUEUE_MAX, &worker->write_pool, err);
    }
    if (code == ALX_OK) {
        code = pool_new("cache", (unsigned)cachers, (size_t)queue, &worker->cache_pool, err);
    }
    return code;
}

static enum alx_code open_cache(struct worker *worker, struct alx_error *err)
{
    struct store_options options = {
        .conf = worker->conf,
        .clock = clock_real(),
        .observer = {.block_added = block_added, .block_removed = block_removed, .context = worker},
    };
    struct fetcher_options fetching;
    enum alx_code code;

    code = rpc_client_new(worker->conf, 0, &worker->rpc, err);
    if (code == ALX_OK) {
        code = master_client_new(worker->conf, worker->rpc, &worker->master, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    worker->report = report_new((unsigned)master_count(master_client_link(worker->master)),
                                CONF_MASTERS_MAX); /* filled by the block store */
    if (worker->report == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "worker: out of memory");
    }
    code = store_open(&options, &worker->store, err);
    if (code == ALX_OK) {
        const struct mounts_limits limits = {
            .flight_bytes_max =
                (uint64_t)conf_bytes(worker->conf, CONF_ALLUXD_WORKER_UFS_FLIGHT_SIZE),
            .trust_ms = MOUNT_TTL_MS,
        };

        code =
            mounts_new(master_client_lookup_mount, worker->master, &limits, &worker->mounts, err);
    }
    if (code == ALX_OK) {
        fetching = (struct fetcher_options){
            .store = worker->store,
            .mounts = worker->mounts,
            .lookup_pool = worker->lookup_pool,
            .disk_pool = worker->disk_pool,
            .master = worker->master,
        };
        code = fetcher_new(&fetching, &worker->fetcher, err);
    }
    return code;
}

static bool is_known_server(void *context, const char *user)
{
    return master_client_knows_superuser(context, user);
}

static enum alx_code check_server(void *context, const char *user, const char *method,
                                  struct alx_error *err)
{
    return master_client_check_superuser(context, user, method, err);
}

static enum alx_code make_server(struct worker *worker, struct alx_error *err)
{
    const struct conf *conf = worker->conf;
    struct rpc_server_options options = {
        .name = "worker",
        .slow_ms = (uint32_t)(worker->slow_ns / 1000000u),
        .message_max_bytes =
            (size_t)conf_bytes(conf, CONF_ALLUXIO_WORKER_NETWORK_MAX_INBOUND_MESSAGE_SIZE),
        .held_max_bytes = HELD_MAX_BYTES,
        .window_bytes = (uint32_t)conf_bytes(conf, CONF_ALLUXIO_WORKER_NETWORK_FLOWCONTROL_WINDOW),
        .keepalive_ms = (uint32_t)conf_ms(conf, CONF_ALLUXIO_WORKER_NETWORK_KEEPALIVE_TIME),
        .keepalive_timeout_ms =
            (uint32_t)conf_ms(conf, CONF_ALLUXIO_WORKER_NETWORK_KEEPALIVE_TIMEOUT),
        .servers = {.is_known = is_known_server,
                    .check = check_server,
                    .context = worker->master,
                    .pool = worker->lookup_pool},
    };
    const char *type = conf_string(conf, CONF_ALLUXIO_SECURITY_AUTHENTICATION_TYPE);
    enum alx_code code = ALX_OK;

    if (strcmp(type, "NOSASL") != 0) {
        code = rpc_auth_new(conf, &worker->auth, err);
    }
    options.auth = worker->auth;
    if (code == ALX_OK) {
        code = rpc_server_new(&options, &worker->server, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (worker->auth != NULL) {
        rpc_auth_add_service(worker->auth, worker->server);
    }
    rpc_version_add_service(worker->server, versions);
    rpc_server_add(worker->server, block_worker_methods, worker);
    rpc_server_add(worker->server, worker_control_methods, worker);
    return ALX_OK;
}

/* Build the domain socket path. With as.uuid, the property names a directory and the socket gets a
 * random UUID as its name, which clients in other containers search for. */
static enum alx_code domain_socket_path(const struct conf *conf, struct worker_address *address,
                                        struct alx_error *err)
{
    const char *path = conf_string(conf, CONF_ALLUXIO_WORKER_DATA_SERVER_DOMAIN_SOCKET_ADDRESS);
    char id[UUID_BYTES];

    if (path == NULL || path[0] == '\0' ||
        !conf_bool(conf, CONF_ALLUXIO_WORKER_DATA_SERVER_DOMAIN_SOCKET_AS_UUID)) {
        return copy_text(address->domain_socket_path, 108,
                         CONF_ALLUXIO_WORKER_DATA_SERVER_DOMAIN_SOCKET_ADDRESS, path, err);
    }
    if (strlen(path) + 1 + UUID_BYTES > 108) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s is too long for a socket",
                        CONF_ALLUXIO_WORKER_DATA_SERVER_DOMAIN_SOCKET_ADDRESS);
    }
    uuid_new(id);
    (void)snprintf(address->domain_socket_path, sizeof(address->domain_socket_path), "%s/%s", path,
                   id);
    return ALX_OK;
}

static enum alx_code listen_all(struct worker *worker, struct alx_error *err)
{
    const struct conf *conf = worker->conf;
    struct rpc_address tcp = {
        .host = conf_string(conf, CONF_ALLUXIO_WORKER_BIND_HOST),
        .port = (uint16_t)conf_int(conf, CONF_ALLUXIO_WORKER_RPC_PORT),
    };
    enum alx_code code = rpc_server_listen(worker->server, &tcp, &worker->address.rpc_port, err);

    if (code != ALX_OK) {
        return alx_wrap(err, "%s", CONF_ALLUXIO_WORKER_RPC_PORT);
    }
    code = domain_socket_path(conf, &worker->address, err);
    if (code == ALX_OK && worker->address.domain_socket_path[0] != '\0') {
        struct rpc_address local = {.unix_path = worker->address.domain_socket_path};

        code = rpc_server_listen(worker->server, &local, NULL, err);
        if (code != ALX_OK) {
            return alx_wrap(err, "%s", CONF_ALLUXIO_WORKER_DATA_SERVER_DOMAIN_SOCKET_ADDRESS);
        }
    }
    if (code == ALX_OK) {
        code = worker_web_start(worker, err);
        if (code != ALX_OK) {
            return alx_wrap(err, "%s", CONF_ALLUXIO_WORKER_WEB_PORT);
        }
    }
    if (code == ALX_OK) {
        code = cache_handle_server_start(worker, conf_string(conf, CONF_ALLUXD_WORKER_LEASE_SOCKET),
                                         &worker->handles, err);
    }
    return code;
}

enum alx_code worker_check_conf(const struct conf *conf, struct alx_error *err)
{
    static const struct conf_listener listeners[] = {
        {CONF_ALLUXIO_WORKER_BIND_HOST, CONF_ALLUXIO_WORKER_RPC_PORT},
        {CONF_ALLUXIO_WORKER_WEB_BIND_HOST, CONF_ALLUXIO_WORKER_WEB_PORT},
    };
    struct worker_address address = {0};
    enum alx_code code = rpc_client_check_conf(conf, err);

    if (code == ALX_OK) {
        code = fill_names(conf, &address, err);
    }
    if (code == ALX_OK) {
        code = domain_socket_path(conf, &address, err);
    }
    if (code == ALX_OK) {
        code = store_check_conf(conf, err);
    }
    if (code == ALX_OK) {
        code =
            cache_handle_server_check_path(conf_string(conf, CONF_ALLUXD_WORKER_LEASE_SOCKET), err);
    }
    return code == ALX_OK ? conf_check_listeners(conf, listeners,
                                                 sizeof(listeners) / sizeof(listeners[0]), err)
                          : code;
}

enum alx_code worker_start(const struct worker_options *options, struct worker **out_worker,
                           struct alx_error *err)
{
    struct worker *worker = calloc(1, sizeof(*worker));
    enum alx_code code;

    if (worker == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "worker: out of memory");
    }
    worker->conf = options->conf;
    worker->slow_ns =
        (uint64_t)conf_ms(options->conf, CONF_ALLUXD_SERVER_LOGGING_THRESHOLD) * 1000000u;
    code = worker_check_conf(worker->conf, err);
    if (code == ALX_OK) {
        code = fill_names(worker->conf, &worker->address, err);
    }
    if (code == ALX_OK) {
        metrics_set_worker_host(worker->address.host);
        make_metrics(&worker->metrics);
        make_handle_metrics(&worker->metrics);
        code = make_pools(worker, err);
    }
    if (code == ALX_OK) {
        code = open_cache(worker, err);
    }
    if (code == ALX_OK) {
        code = make_server(worker, err);
    }
    if (code == ALX_OK) {
        make_gauges(worker);
        code = listen_all(worker, err);
    }
    if (code == ALX_OK) {
        struct heartbeat_options beating = {
            .conf = worker->conf,
            .client = worker->master,
            .store = worker->store,
            .report = worker->report,
            .address = &worker->address,
            .user = rpc_client_user(worker->rpc),
            .leaving = &worker->decommissioned,
            .writes = &worker->writes,
            .registered = options->registered,
            .gave_up = options->gave_up,
            .context = options->context,
        };
        struct heartbeat *heartbeat = NULL;

        code = heartbeat_start(&beating, &heartbeat, err);
        atomic_store(&worker->heartbeat, heartbeat);
    }
    if (code == ALX_OK) {
        code = scrubber_start(worker, &worker->scrubber, err);
    }
    if (code != ALX_OK) {
        worker_stop(worker);
        return code;
    }
    *out_worker = worker;
    return ALX_OK;
}

/* Wait for running writes, which may be the only copy. Reads can be served elsewhere. */
static void finish_writes(struct worker *worker)
{
    int64_t left_ms = conf_ms(worker->conf, CONF_ALLUXIO_WORKER_NETWORK_SHUTDOWN_TIMEOUT);
    /* Without heartbeats the worker has failed to start. */
    bool drains = worker->heartbeat != NULL && drain_is_needed(worker);

    atomic_store(&worker->leaving, true);
    if (worker->server != NULL && !drains) { /* a drain needs the master's PersistFile calls */
        rpc_server_drain(worker->server);
    }
    while (atomic_load(&worker->writes) > 0 && left_ms > 0) {
        (void)usleep(WRITES_POLL_MS * 1000);
        left_ms -= WRITES_POLL_MS;
    }
    if (atomic_load(&worker->writes) > 0) {
        LOG_WARN("event=writes_aborted count=%u waited=%s", atomic_load(&worker->writes),
                 CONF_ALLUXIO_WORKER_NETWORK_SHUTDOWN_TIMEOUT);
    }
    if (drains) {
        drain_run(worker);
    }
}

/* Stop from the outside in: the listeners, then running jobs, then the resources that they use. */
void worker_stop(struct worker *worker)
{
    if (worker == NULL) {
        return;
    }
    worker_web_stop(worker); /* its gauges read the block store */
    finish_writes(worker);
    ufs_stop_all();
    if (worker->master != NULL) {
        master_client_stop(worker->master);
    }
    heartbeat_stop(worker->heartbeat);
    cache_handle_server_stop(worker->handles);
    if (worker->server != NULL) {
        rpc_server_stop(worker->server, STOP_MS);
    }
    heartbeat_free(worker->heartbeat);
    scrubber_stop(worker->scrubber);
    /* Jobs submit to other pools and hold mounts, so close all pools before freeing any. */
    pool_close(worker->cache_pool);
    pool_close(worker->write_pool);
    pool_close(worker->lookup_pool);
    mounts_close(worker->mounts);
    pool_close(worker->disk_pool);
    pool_free(worker->cache_pool);
    pool_free(worker->write_pool);
    pool_free(worker->lookup_pool);
    pool_free(worker->disk_pool);
    mounts_free(worker->mounts);
    rpc_server_free(worker->server);
    rpc_auth_free(worker->auth);
    fetcher_free(worker->fetcher);
    master_client_free(worker->master);
    rpc_client_free(worker->rpc);
    store_close(worker->store);
    report_free(worker->report);
    free(worker);
}
