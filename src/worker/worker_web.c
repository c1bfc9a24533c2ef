#include "worker/worker_web.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/daemon.h"
#include "common/base/ids.h"
#include "common/base/version.h"
#include "common/rpc/client/master_link.h"
#include "common/web/site.h"
#include "worker/web_files.h"

enum line {
    LINE_READS,
    LINE_CACHE,
    LINE_UFS,
    LINE_WRITTEN,
    LINE_BLOCKS,
    LINE_USED,
    LINE_HITS,
    LINE_EXPECTED,
    LINES
};

static const struct web_line lines[LINES] = {
    /* Local clients read cache files directly: the worker sees their opens, not their bytes. */
    [LINE_READS] = {"File reads, local and remote", "", true},
    [LINE_CACHE] = {"Sent to remote clients", "bytes", true},
    [LINE_UFS] = {"Read from the UFS", "bytes", true},
    [LINE_WRITTEN] = {"Received from remote clients", "bytes", true},
    [LINE_BLOCKS] = {"Blocks read remotely", "", true},
    [LINE_USED] = {"Cache used", "percent", false},
    [LINE_HITS] = {"Recent cache hits (sampled)", "percent", false},
    [LINE_EXPECTED] = {"Cache hits expected", "percent", false},
};

struct worker_web {
    struct worker *worker;
    struct web_server *server;
    struct web_server *job_server; /* may be NULL */
    struct web_site site;
    struct web_files *files;
    struct metric *ufs_bytes_read; /* bytes */
    int64_t start_ms;
};

static struct store_usage usage_of(const struct worker *worker)
{
    struct store_usage all = {0};

    for (unsigned level = 0; level < store_tier_count(worker->store); level++) {
        struct store_usage tier = store_tier_usage(worker->store, level);

        all.capacity_bytes += tier.capacity_bytes;
        all.used_bytes += tier.used_bytes;
    }
    return all;
}

static void add_reads(void *context, const char *name, enum metric_kind kind, double value)
{
    (void)kind;
    if (strcmp(name, "Worker.CacheHits") == 0 || strcmp(name, "Worker.CacheMisses") == 0) {
        *(double *)context += value;
    }
}

static void read_lines(void *context, double *values)
{
    const struct worker_web *web = context;
    const struct worker *worker = web->worker;
    const struct worker_metrics *metrics = &worker->metrics;
    struct store_usage usage = usage_of(worker);
    struct reuse_hits hits = store_hits(worker->store);

    metrics_for_each_kept(add_reads, &values[LINE_READS]);
    values[LINE_HITS] = 100 * hits.found;
    values[LINE_EXPECTED] = 100 * hits.expected;
    values[LINE_CACHE] = (double)metric_value(metrics->bytes_read_cache);
    values[LINE_UFS] = (double)metric_value(web->ufs_bytes_read);
    values[LINE_WRITTEN] = (double)(metric_value(metrics->bytes_written_remote) +
                                    metric_value(metrics->bytes_written_domain));
    values[LINE_BLOCKS] = (double)metric_value(metrics->blocks_accessed);
    values[LINE_USED] = web_percent((int64_t)usage.used_bytes, (int64_t)usage.capacity_bytes);
}

/* --- Storage --- */

static json_t *tiers_list(const struct worker *worker)
{
    json_t *array = json_array();

    for (unsigned level = 0; level < store_tier_count(worker->store); level++) {
        struct store_usage usage = store_tier_usage(worker->store, level);
        const char *alias = store_tier_alias(worker->store, level);
        json_t *tier = web_storage(alias, (int64_t)usage.capacity_bytes, (int64_t)usage.used_bytes);

        (void)json_object_set_new(tier, "tierAlias", web_text(alias));
        (void)json_array_append_new(array, tier);
    }
    return array;
}

enum tier_part { TIER_CAPACITY, TIER_USED, TIER_BOTH };

static json_t *tiers_object(const struct worker *worker, enum tier_part part)
{
    json_t *object = json_object();

    for (unsigned level = 0; level < store_tier_count(worker->store); level++) {
        struct store_usage usage = store_tier_usage(worker->store, level);
        int64_t capacity = (int64_t)usage.capacity_bytes, used = (int64_t)usage.used_bytes;

        (void)json_object_set_new(object, store_tier_alias(worker->store, level),
                                  part == TIER_BOTH
                                      ? web_used_of(capacity, used)
                                      : json_integer(part == TIER_USED ? used : capacity));
    }
    return object;
}

/* {tier: [directories]} */
static json_t *tier_paths(const struct worker *worker)
{
    const struct tiers *tiers = store_tiers(worker->store);
    json_t *object = json_object();

    for (unsigned i = 0; i < tiers->dir_count; i++) {
        const struct tier_dir *dir = tiers->dirs[i];

        if (json_object_get(object, dir->alias) == NULL) {
            (void)json_object_set_new(object, dir->alias, json_array());
        }
        (void)json_array_append_new(json_object_get(object, dir->alias), web_text(dir->root));
    }
    return object;
}

static json_t *dirs_list(const struct worker *worker)
{
    const struct tiers *tiers = store_tiers(worker->store);
    json_t *array = json_array();

    for (unsigned i = 0; i < tiers->dir_count; i++) {
        const struct tier_dir *dir = tiers->dirs[i];
        json_t *one = json_pack(
            "{s:o, s:o, s:o, s:I, s:b}", "tierAlias", web_text(dir->alias), "dirPath",
            web_text(dir->root), "capacity", web_size((int64_t)dir->quota_bytes), "capacityBytes",
            (json_int_t)dir->quota_bytes, "lost", (int)store_dir_lost(worker->store, dir));

        (void)json_array_append_new(array, one);
    }
    return array;
}

/* --- Pages --- */

static json_t *address_text(const struct worker *worker)
{
    return json_sprintf("%s:%u", worker->address.host, worker->address.rpc_port);
}

static int serve_init(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct worker_web *web = context;
    const struct conf *conf = web->worker->conf;
    const struct master_link *masters = master_client_link(web->worker->master);

    (void)request;
    return web_reply(
        answer,
        json_pack("{s:b, s:b, s:b, s:o, s:I, s:I, s:s, s:o, s:s}", "debug", 0,
                  "securityAuthorizationPermissionEnabled",
                  (int)conf_bool(conf, CONF_ALLUXIO_SECURITY_AUTHORIZATION_PERMISSION_ENABLED),
                  "webFileInfoEnabled", (int)web_site_shows_files(conf), "masterHostname",
                  web_text(master_address_at(masters, 0).host), "masterPort",
                  (json_int_t)conf_int(conf, CONF_ALLUXIO_MASTER_WEB_PORT), "refreshInterval",
                  (json_int_t)conf_ms(conf, CONF_ALLUXIO_WEB_REFRESH_INTERVAL), "role", "worker",
                  "address", address_text(web->worker), "version", ALLUXD_VERSION));
}

static int serve_overview(void *context, const struct web_request *request,
                          struct web_response *answer)
{
    const struct worker_web *web = context;
    const struct worker *worker = web->worker;
    struct store_usage usage = usage_of(worker);
    int64_t now_ms = clock_wall_ms(clock_real());

    (void)request;
    return web_reply(
        answer,
        json_pack(
            "{s:b, s:o, s:o, s:I, s:I, s:{s:o, s:o, s:I, s:o}, s:o, s:o, s:s, s:s, s:s, s:I, s:o}",
            "debug", 0, "capacityBytes", web_size((int64_t)usage.capacity_bytes), "usedBytes",
            web_size((int64_t)usage.used_bytes), "capacity", (json_int_t)usage.capacity_bytes,
            "used", (json_int_t)usage.used_bytes, "workerInfo", "workerAddress",
            address_text(worker), "startTime", web_date(worker->conf, web->start_ms), "startTimeMs",
            (json_int_t)web->start_ms, "uptime", web_duration(now_ms - web->start_ms),
            "usageOnTiers", tiers_list(worker), "storageDirs", dirs_list(worker), "version",
            ALLUXD_VERSION, "release", version_release(), "revision", daemon_revision(),
            "cachedFiles", (json_int_t)store_file_count(worker->store), "blockCount",
            json_sprintf("%zu", store_block_count(worker->store))));
}

static int serve_metrics(void *context, const struct web_request *request,
                         struct web_response *answer)
{
    const struct worker_web *web = context;
    struct store_usage usage = usage_of(web->worker);
    int used = web_percent((int64_t)usage.used_bytes, (int64_t)usage.capacity_bytes);

    (void)request;
    return web_reply(answer,
                     json_pack("{s:i, s:i, s:o, s:{}, s:o}", "workerCapacityUsedPercentage", used,
                               "workerCapacityFreePercentage", 100 - used, "operationMetrics",
                               web_counters("Worker."), "rpcInvocationMetrics", "timeSeriesMetrics",
                               web_series_json(web->site.series)));
}

static int serve_info(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct worker_web *web = context;
    const struct worker *worker = web->worker;
    struct store_usage usage = usage_of(worker);

    (void)request; /* raw_configuration is ignored: effective values are shown */
    return web_reply(
        answer,
        json_pack("{s:o, s:o, s:o, s:o, s:I, s:o, s:o, s:I, s:s, s:s}", "capacity",
                  web_used_of((int64_t)usage.capacity_bytes, (int64_t)usage.used_bytes),
                  "configuration", web_configuration(worker->conf), "metrics", web_metrics(),
                  "rpcAddress", address_text(worker), "startTimeMs", (json_int_t)web->start_ms,
                  "tierCapacity", tiers_object(worker, TIER_BOTH), "tierPaths", tier_paths(worker),
                  "uptimeMs", (json_int_t)(clock_wall_ms(clock_real()) - web->start_ms), "version",
                  ALLUXD_VERSION, "revision", daemon_revision()));
}

static json_t *value_of(const struct worker_web *web, const char *name)
{
    const struct worker *worker = web->worker;
    struct store_usage usage = usage_of(worker);

    return strcmp(name, "rpc_address") == 0      ? address_text(worker)
           : strcmp(name, "capacity_bytes") == 0 ? json_integer((json_int_t)usage.capacity_bytes)
           : strcmp(name, "used_bytes") == 0     ? json_integer((json_int_t)usage.used_bytes)
           : strcmp(name, "capacity_bytes_on_tiers") == 0  ? tiers_object(worker, TIER_CAPACITY)
           : strcmp(name, "used_bytes_on_tiers") == 0      ? tiers_object(worker, TIER_USED)
           : strcmp(name, "directory_paths_on_tiers") == 0 ? tier_paths(worker)
           : strcmp(name, "start_time_ms") == 0            ? json_integer(web->start_ms)
           : strcmp(name, "uptime_ms") == 0
               ? json_integer(clock_wall_ms(clock_real()) - web->start_ms)
           : strcmp(name, "configuration") == 0 ? web_configuration(worker->conf)
           : strcmp(name, "metrics") == 0       ? web_metrics()
                                                : json_string(ALLUXD_VERSION);
}

static int serve_value(void *context, const struct web_request *request,
                       struct web_response *answer)
{
    return web_reply(answer, value_of(context, strrchr(web_path(request), '/') + 1));
}

/* --- Life cycle --- */

static enum alx_code start_server(struct worker_web *web, struct alx_error *err)
{
    const struct conf *conf = web->worker->conf;
    struct web_site *site = &web->site;
    const char *host = conf_string(conf, CONF_ALLUXIO_WORKER_WEB_BIND_HOST);
    const struct web_route routes[] = {
        WEB_SITE_PAGES(site),
        {"/api/v1/worker/webui_config", web_site_config, site},
        {"/api/v1/worker/webui_logs", web_site_logs, site},
        {"/api/v1/worker/info", serve_info, web},
        {"/api/v1/webui_init", serve_init, web}, /* identifies the server's role */
        {"/api/v1/worker/webui_init", serve_init, web},
        {"/api/v1/worker/webui_overview", serve_overview, web},
        {"/api/v1/worker/webui_blockinfo", web_files_serve, web->files},
        {"/api/v1/worker/webui_metrics", serve_metrics, web},
        {"/api/v1/worker/rpc_address", serve_value, web},
        {"/api/v1/worker/capacity_bytes", serve_value, web},
        {"/api/v1/worker/used_bytes", serve_value, web},
        {"/api/v1/worker/capacity_bytes_on_tiers", serve_value, web},
        {"/api/v1/worker/used_bytes_on_tiers", serve_value, web},
        {"/api/v1/worker/directory_paths_on_tiers", serve_value, web},
        {"/api/v1/worker/start_time_ms", serve_value, web},
        {"/api/v1/worker/uptime_ms", serve_value, web},
        {"/api/v1/worker/configuration", serve_value, web},
        {"/api/v1/worker/metrics", serve_value, web},
        {"/api/v1/worker/version", serve_value, web},
        {.path = NULL},
    };

    web_set_password_file(conf_string(conf, CONF_ALLUXD_WEB_PASSWORD_FILE));
    if (web_server_start(host, (uint16_t)conf_int(conf, CONF_ALLUXIO_WORKER_WEB_PORT), routes,
                         &web->server, err) != ALX_OK) {
        return err->code;
    }
    web->job_server =
        web_site_start_for_jobs(conf, CONF_ALLUXIO_JOB_WORKER_WEB_BIND_HOST, host,
                                (uint16_t)conf_int(conf, CONF_ALLUXIO_JOB_WORKER_WEB_PORT));
    return ALX_OK;
}

static void web_free(struct worker_web *web)
{
    web_server_stop(web->job_server);
    web_server_stop(web->server);
    web_files_free(web->files);
    web_series_stop(web->site.series);
    free(web);
}

enum alx_code worker_web_start(struct worker *worker, struct alx_error *err)
{
    struct worker_web *web = calloc(1, sizeof(*web));
    struct web_series_options charts = {.clock = clock_real(),
                                        .interval_ms = WEB_SERIES_MS,
                                        .line_count = LINES,
                                        .read = read_lines,
                                        .context = web};
    enum alx_code code;

    if (web == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    memcpy(charts.lines, lines, sizeof(lines));
    web->worker = worker;
    web->ufs_bytes_read = metric_counter("Worker.BytesReadUfsAll", "Bytes read from UFSs");
    web->start_ms = clock_wall_ms(clock_real());
    web->site = (struct web_site){.conf = worker->conf, .role = "worker"};
    code = web_files_new(worker, &web->files, err);
    if (code == ALX_OK) {
        code = web_series_start(&charts, &web->site.series, err);
    }
    if (code == ALX_OK) {
        code = start_server(web, err);
    }
    if (code != ALX_OK) {
        web_free(web);
        return code;
    }
    worker->web = web;
    worker->address.web_port = web_server_port(web->server);
    return ALX_OK;
}

void worker_web_stop(struct worker *worker)
{
    if (worker->web != NULL) {
        web_free(worker->web);
        worker->web = NULL;
    }
}
