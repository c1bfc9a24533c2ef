/* `alluxio logLevel`: get or set the log level of running servers through their web ports. */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "client/admin/admin.h"
#include "common/http/http.h"
#include "common/http/text.h"
#include "common/net/password.h"

#define REPLY_TIMEOUT_MS 5000u

struct log_level {
    struct http *http;
    const char *name, *level; /* @level NULL: only query */
    struct password password; /* empty: none */
    bool failed;
};

/* @role: "master" or "worker". */
static enum alx_code make_url(const struct log_level *query, const char *host, unsigned port,
                              const char *role, struct buf *url, struct alx_error *err)
{
    bool is_ipv6 = strchr(host, ':') != NULL;
    bool made = buf_printf(url, "http://%s%s%s:%u/api/v1/%s/logLevel?logName=", is_ipv6 ? "[" : "",
                           host, is_ipv6 ? "]" : "", port, role) &&
                http_escape(url, query->name, "") &&
                (query->level == NULL ||
                 (buf_printf(url, "&level=") && http_escape(url, query->level, "")));

    return made ? ALX_OK : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
}

static void print_reply(struct log_level *query, const char *host, unsigned port, const char *role,
                        const struct http_request *request)
{
    const struct buf *body = &request->answer;
    json_t *answer = json_loadb((const char *)body->data, body->length_bytes, 0, NULL);
    const char *level = json_string_value(json_object_get(answer, "level"));
    const char *message = json_string_value(json_object_get(answer, "message"));

    printf("%s:%u[%s]", host, port, role);
    if (request->status == 200 && level != NULL) {
        printf("LogInfo{%s, %s, %s}\n", level, query->name, message == NULL ? "" : message);
    } else if (message != NULL) {
        printf(" %s\n", message);
        query->failed = true;
    } else {
        printf(" %.*s\n", (int)body->length_bytes,
               body->length_bytes == 0 ? "" : (const char *)body->data);
        query->failed = true;
    }
    json_decref(answer);
}

static void query_server(struct log_level *query, const char *host, unsigned port, const char *role)
{
    struct http_request request = {
        .method = "POST",
        .password = query->password.text[0] != '\0' ? query->password.text : NULL};
    struct buf url = {0};
    struct alx_error err;
    enum alx_code code = make_url(query, host, port, role, &url, &err);

    if (code == ALX_OK) {
        request.url = buf_text(&url);
        code = http_run(query->http, &request, &err);
    }
    if (code == ALX_OK) {
        print_reply(query, host, port, role, &request);
    } else {
        printf("%s:%u[%s] %s\n", host, port, role, err.message);
        query->failed = true;
    }
    http_request_deinit(&request);
    buf_deinit(&url);
}

static void query_worker(void *context, const struct alx_worker *worker)
{
    query_server(context, worker->host, worker->web_port, "worker");
}

static int query_master(struct cli *cli, struct log_level *query)
{
    struct alx_cluster *cluster;
    struct alx_error err;
    char host[256];

    if (alx_admin_cluster(cli->fs, &cluster, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    (void)snprintf(host, sizeof(host), "%s", cluster->leader_address);
    if (strrchr(host, ':') != NULL) {
        *strrchr(host, ':') = '\0';
    }
    query_server(query, host, (unsigned)cluster->web_port, "master");
    alx_cluster_free(cluster);
    return 0;
}

/* Send the request to "host:webPort[:role]", splitting @target in place. Without a role, infer it
 * from the port. */
static int query_address(const struct cli *cli, struct log_level *query, char *target)
{
    char *role = strrchr(target, ':'), *colon = role, *end;
    unsigned long port;

    if (role != NULL && (strcmp(role, ":master") == 0 || strcmp(role, ":worker") == 0)) {
        *role++ = '\0';
        colon = strrchr(target, ':');
    } else {
        role = NULL;
    }
    port = colon == NULL ? 0 : strtoul(colon + 1, &end, 10);
    if (port == 0 || port > UINT16_MAX || *end != '\0' || colon == target) {
        printf("Unrecognized target argument: %s\n", target);
        return CLI_FAILED;
    }
    *colon = '\0';
    if (role == NULL) {
        role = (int64_t)port == conf_int(cli->conf, CONF_ALLUXIO_WORKER_WEB_PORT) ? "worker"
                                                                                  : "master";
    }
    query_server(query, target, (unsigned)port, role);
    return 0;
}

static int query_target(struct cli *cli, struct log_level *query, char *target)
{
    struct alx_error err;

    if (strcmp(target, "master") == 0) {
        return query_master(cli, query);
    }
    if (strcmp(target, "workers") == 0) {
        return alx_admin_workers(cli->fs, ALX_WORKERS_LIVE, NULL, query_worker, query, &err) ==
                       ALX_OK
                   ? 0
                   : cli_fail(&err);
    }
    if (strcmp(target, "job_master") == 0 || strcmp(target, "job_workers") == 0) {
        printf("%s: there are none in this version, masters and workers do their work\n", target);
        return 0;
    }
    return query_address(cli, query, target);
}

static int query_all(struct cli *cli, struct log_level *query, char *targets)
{
    const struct http_options options = {
        .connect_ms = REPLY_TIMEOUT_MS, .idle_ms = REPLY_TIMEOUT_MS, .proxy = ""};
    const char *password_file = conf_string(cli->conf, CONF_ALLUXD_WEB_PASSWORD_FILE);
    struct alx_error err;
    int result = 0;

    if (query->level != NULL && password_file != NULL &&
        password_read(password_file, &query->password, &err) != ALX_OK) {
        (void)alx_wrap(&err, "%s", CONF_ALLUXD_WEB_PASSWORD_FILE);
        return cli_fail(&err);
    }
    if (http_open(&options, &query->http, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    for (char *target = strtok(targets, ","); target != NULL; target = strtok(NULL, ",")) {
        int one = query_target(cli, query, target);

        result = one != 0 ? one : result;
    }
    http_close(query->http);
    return result != 0 || query->failed ? CLI_FAILED : 0;
}

int cli_log_level(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"logName", required_argument, NULL, 'n'},
                                            {"target", required_argument, NULL, 't'},
                                            {"level", required_argument, NULL, 'l'},
                                            {NULL, 0, NULL, 0}};
    char all_servers[] = "master,workers";
    char *targets = all_servers;
    struct log_level query = {0};

    for (int option; (option = cli_option(argc, argv, "", options)) != -1;) {
        if (option == '?') {
            return CLI_FAILED;
        }
        query.name = option == 'n' ? optarg : query.name;
        query.level = option == 'l' ? optarg : query.level;
        targets = option == 't' ? optarg : targets;
    }
    if (!cli_check_arguments(cli, argc - optind, 0, 0)) {
        return CLI_FAILED;
    }
    if (query.name == NULL) {
        printf("Missing required option: --logName\nUsage: alluxio %s\n", cli->command->usage);
        return CLI_FAILED;
    }
    return cli_fs(cli) == NULL ? CLI_FAILED : query_all(cli, &query, targets);
}
