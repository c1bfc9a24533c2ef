#include "master/web/master_web.h"

#include <stdlib.h>
#include <string.h>

#include "common/metrics/metrics.h"
#include "master/upkeep/cluster_metrics.h"
#include "master/web/web_internal.h"

/* --- Charts --- */

#define REPORTS_MS                                                                                 \
    30000u /* three client reports at the default alluxio.user.metrics.heartbeat.interval */

enum line { LINE_READ, LINE_MISSED, LINE_WRITTEN, LINE_OPERATIONS, LINE_HITS, LINE_USED, LINES };

static const struct web_line lines[LINES] = {
    [LINE_READ] = {"Read from the cache", "bytes", true, REPORTS_MS},
    [LINE_MISSED] = {"Read from the UFS", "bytes", true, REPORTS_MS},
    [LINE_WRITTEN] = {"Written", "bytes", true, REPORTS_MS},
    [LINE_OPERATIONS] = {"File operations", "", true},
    [LINE_HITS] = {"Cache hit rate", "percent", false},
    [LINE_USED] = {"Cache used", "percent", false},
};

static void read_counter(void *context, const char *name, enum metric_kind kind, double value)
{
    static const struct {
        const char *name;
        enum line line;
    } parts[] = {
        {"Cluster.BytesReadLocal", LINE_READ},        {"Cluster.BytesReadDomain", LINE_READ},
        {"Cluster.BytesReadRemote", LINE_READ},       {"Cluster.BytesReadDirect", LINE_READ},
        {"Cluster.BytesReadUfsAll", LINE_MISSED},     {"Cluster.BytesWrittenLocal", LINE_WRITTEN},
        {"Cluster.BytesWrittenDomain", LINE_WRITTEN}, {"Cluster.BytesWrittenRemote", LINE_WRITTEN},
        {"Master.FileOperations", LINE_OPERATIONS},
    };
    double *values = context;

    (void)kind;
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        if (strcmp(name, parts[i].name) == 0) {
            values[parts[i].line] += value;
        }
    }
}

static void read_lines(void *context, double *values)
{
    const struct master *master = context;
    struct block_totals totals;

    metrics_for_each_kept(read_counter, values);
    block_master_totals(master->blocks, &totals);
    values[LINE_HITS] = 100 * cluster_metrics_hit_rate();
    values[LINE_USED] = web_percent(totals.used_bytes, totals.capacity_bytes);
}

static enum alx_code start_series(struct master *master, struct web_series **out,
                                  struct alx_error *err)
{
    struct web_series_options options = {.clock = master->clock,
                                         .interval_ms = WEB_SERIES_MS,
                                         .line_count = LINES,
                                         .read = read_lines,
                                         .context = master};

    memcpy(options.lines, lines, sizeof(lines));
    return web_series_start(&options, out, err);
}

/* --- Lifecycle --- */

#define BROWSE_MS 5000

static enum alx_code start_server(struct master_web *web, struct alx_error *err)
{
    const struct conf *conf = web->master->conf;
    struct web_site *site = &web->site;
    const char *host = conf_string(conf, CONF_ALLUXIO_MASTER_WEB_BIND_HOST);
    const struct web_route routes[] = {
        WEB_SITE_PAGES(site),
        {"/api/v1/master/webui_config", web_site_config, site},
        {"/api/v1/master/webui_logs", web_site_logs, site},
        {"/api/v1/master/info", web_info, web},
        {"/api/v1/webui_init", web_init, web}, /* lets the pages detect the server's role */
        {"/api/v1/master/webui_init", web_init, web},
        {"/api/v1/master/webui_overview", web_overview, web},
        {"/api/v1/master/webui_browse", web_browse, web},
        {"/api/v1/master/webui_data", web_data, web},
        {"/api/v1/master/webui_jobs", web_jobs, web},
        {"/api/v1/master/webui_workers", web_workers, web},
        {"/api/v1/master/webui_clients", web_clients, web},
        {"/api/v1/master/webui_masters", web_masters, web},
        {"/api/v1/master/webui_mounttable", web_mount_table, web},
        {"/api/v1/master/webui_metrics", web_shown_metrics, web},
        {"/api/v1/master/rpc_address", web_value, web},
        {"/api/v1/master/configuration", web_value, web},
        {"/api/v1/master/capacity_bytes", web_value, web},
        {"/api/v1/master/used_bytes", web_value, web},
        {"/api/v1/master/free_bytes", web_value, web},
        {"/api/v1/master/capacity_bytes_on_tiers", web_value, web},
        {"/api/v1/master/used_bytes_on_tiers", web_value, web},
        {"/api/v1/master/ufs_capacity_bytes", web_value, web},
        {"/api/v1/master/ufs_used_bytes", web_value, web},
        {"/api/v1/master/ufs_free_bytes", web_value, web},
        {"/api/v1/master/metrics", web_value, web},
        {"/api/v1/master/start_time_ms", web_value, web},
        {"/api/v1/master/uptime_ms", web_value, web},
        {"/api/v1/master/version", web_value, web},
        {"/api/v1/master/worker_count", web_value, web},
        {"/api/v1/master/worker_info_list", web_value, web},
        {.path = NULL},
    };

    web_set_password_file(conf_string(conf, CONF_ALLUXD_WEB_PASSWORD_FILE));
    if (web_server_start(host, (uint16_t)conf_int(conf, CONF_ALLUXIO_MASTER_WEB_PORT), routes,
                         &web->server, err) != ALX_OK) {
        return err->code;
    }
    web->job_server =
        web_site_start_for_jobs(conf, CONF_ALLUXIO_JOB_MASTER_WEB_BIND_HOST, host,
                                (uint16_t)conf_int(conf, CONF_ALLUXIO_JOB_MASTER_WEB_PORT));
    return ALX_OK;
}

static void web_free(struct master_web *web)
{
    web_server_stop(web->job_server);
    web_server_stop(web->server);
    master_link_close(web->masters);
    rpc_client_free(web->rpc);
    web_series_stop(web->site.series);
    free(web->stores);
    pthread_mutex_destroy(&web->stores_lock);
    free(web);
}

enum alx_code master_web_start(struct master *master, struct alx_error *err)
{
    struct master_web *web = calloc(1, sizeof(*web));
    enum alx_code code;

    if (web == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    web->master = master;
    web->browse_ms = BROWSE_MS;
    pthread_mutex_init(&web->stores_lock, NULL);
    web->site = (struct web_site){.conf = master->conf, .role = "master"};
    cluster_metrics_init(master->clock);
    code = rpc_client_new(master->conf, 1, &web->rpc, err);
    if (code == ALX_OK) {
        rpc_client_set_user(web->rpc, WEB_USER);
        code = master_link_open(master->conf, web->rpc, NULL, &web->masters, err);
    }
    if (code == ALX_OK) {
        code = start_series(master, &web->site.series, err);
    }
    if (code == ALX_OK) {
        code = start_server(web, err);
    }
    if (code != ALX_OK) {
        web_free(web);
        return code;
    }
    master->web = web;
    master->web_port = web_server_port(web->server);
    return ALX_OK;
}

void master_web_loading(struct master *master)
{
    atomic_store(&master->web->journal, master->journal);
}

void master_web_stop(struct master *master)
{
    if (master->web != NULL) {
        web_free(master->web);
        master->web = NULL;
    }
}
