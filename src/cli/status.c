/* `alluxio status`: a summary of the cluster and its problems. An RPC finds the leader; the figures
 * and problems come from the overview on its web port, so the command and the page always agree. */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "client/admin/admin.h"
#include "common/http/http.h"

#define REPLY_TIMEOUT_MS 10000u

/* The same exit codes as `alluxio raft`. */
enum { STATUS_HEALTHY = 0, STATUS_DEGRADED = 2, STATUS_NO_LEADER = 3 };

struct summary {
    const char *leader;
    json_int_t live_workers, lost_workers, used_bytes, capacity_bytes, unpersisted_files;
    json_t *problems; /* borrowed from the overview */
};

static bool make_url(const struct alx_cluster *cluster, struct buf *url)
{
    const char *host = cluster->leader_address, *colon = strrchr(host, ':');
    size_t bytes = colon == NULL ? strlen(host) : (size_t)(colon - host);
    bool needs_brackets = host[0] != '[' && memchr(host, ':', bytes) != NULL;

    return buf_printf(url, "http://%s%.*s%s:%d/api/v1/master/webui_overview?configCheck=0",
                      needs_brackets ? "[" : "", (int)bytes, host, needs_brackets ? "]" : "",
                      (int)cluster->web_port);
}

/* Get the leader's overview. The caller owns *out_overview. */
static enum alx_code fetch_overview(const struct alx_cluster *cluster, json_t **out_overview,
                                    struct alx_error *err)
{
    const struct http_options options = {
        .connect_ms = REPLY_TIMEOUT_MS, .idle_ms = REPLY_TIMEOUT_MS, .proxy = ""};
    struct http_request request = {.method = "GET"};
    struct buf url = {0};
    struct http *http;
    json_t *overview;
    enum alx_code code = http_open(&options, &http, err);

    if (code != ALX_OK) {
        return code;
    }
    if (!make_url(cluster, &url)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        goto out;
    }
    request.url = buf_text(&url);
    code = http_run(http, &request, err);
    if (code != ALX_OK) {
        goto out;
    }
    if (request.status != 200) {
        code = alx_fail(err, ALX_UNKNOWN, "HTTP status %d", (int)request.status);
        goto out;
    }
    overview = json_loadb((const char *)request.answer.data, request.answer.length_bytes, 0, NULL);
    if (overview == NULL) {
        code = alx_fail(err, ALX_UNKNOWN, "the reply is not JSON");
        goto out;
    }
    *out_overview = overview;
out:
    http_request_deinit(&request);
    buf_deinit(&url);
    http_close(http);
    return code;
}

static enum alx_code parse_overview(json_t *overview, struct summary *summary,
                                    struct alx_error *err)
{
    const char *live_workers; /* a string, as in Alluxio */
    json_error_t error;

    if (json_unpack_ex(overview, &error, 0, "{s:s, s:I, s:I, s:I, s:I, s:o}", "liveWorkerNodes",
                       &live_workers, "lostWorkerNodes", &summary->lost_workers, "usedBytes",
                       &summary->used_bytes, "capacityBytes", &summary->capacity_bytes,
                       "filesToBePersisted", &summary->unpersisted_files, "problems",
                       &summary->problems) != 0) {
        return alx_fail(err, ALX_UNIMPLEMENTED, "not an overview of this Alluxd version: %s",
                        error.text);
    }
    summary->live_workers = strtoll(live_workers, NULL, 10);
    return ALX_OK;
}

static const char *get_text(const json_t *problem, const char *key)
{
    const char *text = json_string_value(json_object_get(problem, key));

    return text == NULL ? "" : text;
}

/* Notes do not count: a full cache, for example, is normal. */
static bool is_healthy(const struct summary *summary)
{
    for (size_t i = 0; i < json_array_size(summary->problems); i++) {
        if (strcmp(get_text(json_array_get(summary->problems, i), "level"), "note") != 0) {
            return false;
        }
    }
    return true;
}

static void print_json(const struct summary *summary)
{
    cli_write_json(stdout,
                   json_pack("{s:b, s:o, s:I, s:I, s:I, s:I, s:I, s:O}", "healthy",
                             is_healthy(summary), "masterAddress", cli_text_json(summary->leader),
                             "liveWorkers", summary->live_workers, "lostWorkers",
                             summary->lost_workers, "usedBytes", summary->used_bytes,
                             "capacityBytes", summary->capacity_bytes, "filesToBePersisted",
                             summary->unpersisted_files, "problems", summary->problems));
}

static void print_text(const struct summary *summary)
{
    char used[32], capacity[32];

    printf("Status:      %s\n", is_healthy(summary) ? "healthy" : "degraded");
    printf("Leader:      %s\n", summary->leader);
    printf("Workers:     %lld live, %lld lost\n", summary->live_workers, summary->lost_workers);
    printf("Cache:       %s of %s used", cli_size(summary->used_bytes, used),
           cli_size(summary->capacity_bytes, capacity));
    if (summary->capacity_bytes > 0) {
        printf(" (%.0f %%)", 100 * (double)summary->used_bytes / (double)summary->capacity_bytes);
    }
    printf("\nUnpersisted: %lld file%s waiting for the UFS\n", summary->unpersisted_files,
           summary->unpersisted_files == 1 ? "" : "s");
    for (size_t i = 0; i < json_array_size(summary->problems); i++) {
        const json_t *problem = json_array_get(summary->problems, i);

        printf("%s%s: %s\n", i == 0 ? "\n" : "", get_text(problem, "level"),
               get_text(problem, "text"));
    }
}

static int report_cluster(const struct alx_cluster *cluster)
{
    struct summary summary = {.leader = cluster->leader_address};
    json_t *overview = NULL;
    struct alx_error err;
    int result;

    if (fetch_overview(cluster, &overview, &err) != ALX_OK ||
        parse_overview(overview, &summary, &err) != ALX_OK) {
        (void)alx_wrap(&err, "Cannot get the status from web port %d of the leader %s",
                       (int)cluster->web_port, cluster->leader_address);
        result = cli_fail(&err);
    } else {
        if (cli_json()) {
            print_json(&summary);
        } else {
            print_text(&summary);
        }
        result = is_healthy(&summary) ? STATUS_HEALTHY : STATUS_DEGRADED;
    }
    json_decref(overview);
    return result;
}

int cli_status(struct cli *cli, int argc, char **argv)
{
    struct alx_cluster *cluster;
    struct alx_error err;
    int result;

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 0, 0)) {
        return CLI_FAILED;
    }
    if (cli_open_fs(cli, &err) != ALX_OK || alx_admin_cluster(cli->fs, &cluster, &err) != ALX_OK) {
        if (err.code != ALX_UNAVAILABLE && err.code != ALX_DEADLINE_EXCEEDED) {
            return cli_fail(&err);
        }
        (void)alx_wrap(&err, "No leading master is reachable");
        (void)cli_fail(&err); /* this failure has its own exit code */
        return STATUS_NO_LEADER;
    }
    result = report_cluster(cluster);
    alx_cluster_free(cluster);
    return result;
}
