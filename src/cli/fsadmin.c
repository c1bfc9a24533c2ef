/* `alluxio fsadmin`, and its `report [summary|capacity|ufs|metrics]`. */
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "client/admin/admin.h"
#include "common/base/eviction.h"
#include "common/base/format.h"
#include "common/base/nearest.h"

#define HOSTS_MAX 1024

static json_t *tiers_json(const struct alx_tier_space *tiers, size_t count)
{
    json_t *object = json_object();

    for (size_t i = 0; i < count; i++) {
        (void)json_object_set_new(object, tiers[i].tier, json_integer(tiers[i].bytes));
    }
    return object;
}

/* Print the total size, then the size of each tier. */
static void put_tiers(const struct cli_record *record, const char *label, const char *name,
                      int64_t bytes, const struct alx_tier_space *tiers, size_t count)
{
    char tiers_name[64], size[32];

    cli_put_size(record, label, name, bytes);
    for (size_t i = 0; record->json == NULL && i < count; i++) {
        printf("        Tier: %s  Size: %s\n", tiers[i].tier, cli_size(tiers[i].bytes, size));
    }
    (void)snprintf(tiers_name, sizeof(tiers_name), "%sOnTiers", name);
    cli_put_json(record, tiers_name, tiers_json(tiers, count));
}

struct lost_storage {
    const struct cli_record *record;
    json_t *all;
};

static void note_lost(void *context, const struct alx_lost_storage *lost)
{
    struct lost_storage *storage = context;

    if (storage->record->json == NULL) {
        printf("%s        %s: %s (%s)\n",
               json_array_size(storage->all) == 0 ? "    Lost Storage: \n" : "", lost->host,
               lost->path, lost->tier);
    }
    (void)json_array_append_new(
        storage->all, json_pack("{s:o, s:o, s:o}", "host", cli_text_json(lost->host), "path",
                                cli_text_json(lost->path), "tier", cli_text_json(lost->tier)));
}

static void put_masters(const struct cli_record *record, const struct alx_cluster *cluster)
{
    json_t *addresses = json_array();

    cli_put_flag(record, "Raft-based Journal", "raftJournal", cluster->raft_journal);
    if (cluster->raft_journal && record->json == NULL) {
        printf("    Raft Journal Addresses: \n");
    }
    for (size_t i = 0; cluster->raft_journal && i < cluster->raft_address_count; i++) {
        if (record->json == NULL) {
            printf("        %s\n", cluster->raft_addresses[i]);
        }
        (void)json_array_append_new(addresses, cli_text_json(cluster->raft_addresses[i]));
    }
    cli_put_json(record, "raftAddresses", addresses);
}

static int report_summary(struct cli *cli)
{
    struct lost_storage lost;
    struct alx_cluster *cluster;
    struct cli_record record;
    char started[64], uptime[96];
    struct alx_error err;
    enum alx_code code;

    if (alx_admin_cluster(cli->fs, &cluster, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    cli_record_begin(&record);
    record.lead = "    ";
    if (record.json == NULL) {
        printf("Alluxio cluster summary: \n");
    }
    cli_put_text(&record, "Master Address", "masterAddress", cluster->leader_address);
    cli_put_number(&record, "Web Port", "webPort", cluster->web_port, NULL);
    cli_put_number(&record, "Rpc Port", "rpcPort", cluster->rpc_port, NULL);
    cli_put_number(&record, "Started", "startTimeMs", cluster->start_time_ms,
                   cli_date(cli, cluster->start_time_ms, started));
    cli_put_number(&record, "Uptime", "upTimeMs", cluster->up_time_ms,
                   format_duration(cluster->up_time_ms, uptime));
    cli_put_text(&record, "Version", "version", cluster->version);
    cli_put_flag(&record, "Safe Mode", "safeMode", cluster->safe_mode);
    cli_put_flag(&record, "Zookeeper Enabled", "zookeeperEnabled", false);
    put_masters(&record, cluster);
    cli_put_number(&record, "Live Workers", "liveWorkers", cluster->live_workers, NULL);
    cli_put_number(&record, "Lost Workers", "lostWorkers", cluster->lost_workers, NULL);
    put_tiers(&record, "Total Capacity", "capacityBytes", cluster->capacity_bytes,
              cluster->capacity_tiers, cluster->capacity_tier_count);
    put_tiers(&record, "Used Capacity", "usedBytes", cluster->used_bytes, cluster->used_tiers,
              cluster->used_tier_count);
    cli_put_size(&record, "Free Capacity", "freeBytes", cluster->free_bytes);
    alx_cluster_free(cluster);
    lost = (struct lost_storage){.record = &record, .all = json_array()};
    code = alx_admin_lost_storage(cli->fs, note_lost, &lost, &err);
    cli_put_json(&record, "lostStorage", lost.all);
    if (code != ALX_OK) {
        json_decref(record.json);
        return cli_fail(&err);
    }
    cli_record_end(&record);
    return 0;
}

/* --- capacity --- */

struct tier_sum {
    char tier[32];
    int64_t capacity, used;
};

struct capacity {
    struct tier_sum tiers[16];
    size_t tier_count, workers;
    int64_t capacity, used;
    int name_width;
};

static struct tier_sum *sum_of(struct capacity *sums, const char *tier)
{
    for (size_t i = 0; i < sums->tier_count; i++) {
        if (strcmp(sums->tiers[i].tier, tier) == 0) {
            return &sums->tiers[i];
        }
    }
    if (sums->tier_count == sizeof(sums->tiers) / sizeof(sums->tiers[0])) {
        return &sums->tiers[sums->tier_count - 1];
    }
    (void)snprintf(sums->tiers[sums->tier_count].tier, sizeof(sums->tiers[0].tier), "%s", tier);
    return &sums->tiers[sums->tier_count++];
}

static void sum_worker(void *context, const struct alx_worker *worker)
{
    struct capacity *sums = context;
    int width = (int)strlen(worker->host) + 5;

    sums->workers++;
    sums->capacity += worker->capacity_bytes;
    sums->used += worker->used_bytes;
    sums->name_width = width > sums->name_width ? width : sums->name_width;
    for (size_t i = 0; i < worker->capacity_tier_count; i++) {
        sum_of(sums, worker->capacity_tiers[i].tier)->capacity += worker->capacity_tiers[i].bytes;
    }
    for (size_t i = 0; i < worker->used_tier_count; i++) {
        sum_of(sums, worker->used_tiers[i].tier)->used += worker->used_tiers[i].bytes;
    }
}

static int64_t tier_bytes(const struct alx_tier_space *tiers, size_t count, const char *tier)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(tiers[i].tier, tier) == 0) {
            return tiers[i].bytes;
        }
    }
    return -1;
}

static const char *used_cell(int64_t used, int64_t capacity, char out[64])
{
    char size[32];

    (void)snprintf(out, 64, "%s (%d%%)", cli_size(used, size),
                   capacity <= 0 ? 0 : (int)((double)used * 100 / (double)capacity));
    return out;
}

static void print_worker(void *context, const struct alx_worker *worker)
{
    struct capacity *sums = context;
    char cell[64];
    int width = sums->name_width;

    printf("%-*s %-16d %-13s ", width, worker->host, worker->last_contact_s, "capacity");
    if (sums->tier_count > 1) {
        printf("%-16s ", cli_size(worker->capacity_bytes, cell));
    }
    for (size_t i = 0; i < sums->tier_count; i++) {
        int64_t bytes =
            tier_bytes(worker->capacity_tiers, worker->capacity_tier_count, sums->tiers[i].tier);

        printf("%-16s ", bytes < 0 ? "-" : cli_size(bytes, cell));
    }
    printf("%-16s %-40s %s\n", worker->version, worker->revision, worker->state);
    printf("%-*s %-16s %-13s ", width, "", "", "used");
    if (sums->tier_count > 1) {
        printf("%-16s ", used_cell(worker->used_bytes, worker->capacity_bytes, cell));
    }
    for (size_t i = 0; i < sums->tier_count; i++) {
        const char *tier = sums->tiers[i].tier;
        int64_t bytes = tier_bytes(worker->used_tiers, worker->used_tier_count, tier);

        printf("%-16s ", bytes < 0 ? "-"
                                   : used_cell(bytes,
                                               tier_bytes(worker->capacity_tiers,
                                                          worker->capacity_tier_count, tier),
                                               cell));
    }
    printf("\n");
}

/* Print one worker as a line of JSON. */
static void write_worker(void *context, const struct alx_worker *worker)
{
    (void)context;
    cli_write_json(stdout,
                   json_pack("{s:I, s:o, s:i, s:i, s:s, s:i, s:I, s:I, s:o, s:o, s:o}", "id",
                             (json_int_t)worker->id, "host", cli_text_json(worker->host), "rpcPort",
                             (int)worker->rpc_port, "webPort", (int)worker->web_port, "state",
                             worker->state, "lastContactSec", (int)worker->last_contact_s,
                             "capacityBytes", (json_int_t)worker->capacity_bytes, "usedBytes",
                             (json_int_t)worker->used_bytes, "capacityBytesOnTiers",
                             tiers_json(worker->capacity_tiers, worker->capacity_tier_count),
                             "usedBytesOnTiers",
                             tiers_json(worker->used_tiers, worker->used_tier_count), "version",
                             cli_text_json(worker->version)));
}

static int report_capacity(struct cli *cli, int argc, char **argv)
{
    struct capacity sums = {.name_width = 16};
    enum alx_worker_range range = ALX_WORKERS_ALL;
    const char *hosts[HOSTS_MAX + 1] = {NULL}, *range_name = "all";
    size_t host_count = 0;
    struct alx_error err;
    char size[64];

    for (int i = 1; i < argc; i++) {
        if (range_name[0] != 'a') {
            printf("report capacity takes one filter at a time\n");
            return CLI_FAILED;
        }
        if (strcmp(argv[i], "-live") == 0) {
            range = ALX_WORKERS_LIVE;
            range_name = "live";
        } else if (strcmp(argv[i], "-lost") == 0) {
            range = ALX_WORKERS_LOST;
            range_name = "lost";
        } else if (strcmp(argv[i], "-decommissioned") == 0) {
            range = ALX_WORKERS_DECOMMISSIONED;
            range_name = "decommissioned";
        } else if (strcmp(argv[i], "-workers") == 0 && i + 1 < argc) {
            range_name = "select";
            for (char *host = strtok(argv[++i], ","); host != NULL && host_count < HOSTS_MAX;
                 host = strtok(NULL, ",")) {
                hosts[host_count++] = host;
            }
        } else {
            printf(
                "report capacity takes -live, -lost, -decommissioned or -workers <hosts>, not %s\n",
                argv[i]);
            return CLI_FAILED;
        }
    }
    if (alx_admin_workers(cli->fs, range, host_count > 0 ? hosts : NULL,
                          cli_json() ? write_worker : sum_worker, &sums, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (cli_json()) {
        return 0;
    }
    if (sums.workers == 0) {
        printf("No workers found.\n");
        return 0;
    }
    printf("Capacity information for %s workers: \n", range_name);
    printf("    Total Capacity: %s\n", cli_size(sums.capacity, size));
    for (size_t i = 0; i < sums.tier_count; i++) {
        printf("        Tier: %s  Size: %s\n", sums.tiers[i].tier,
               cli_size(sums.tiers[i].capacity, size));
    }
    printf("    Used Capacity: %s\n", cli_size(sums.used, size));
    for (size_t i = 0; i < sums.tier_count; i++) {
        printf("        Tier: %s  Size: %s\n", sums.tiers[i].tier,
               cli_size(sums.tiers[i].used, size));
    }
    if (sums.capacity > 0) {
        int used = (int)((double)sums.used * 100 / (double)sums.capacity);

        printf("    Used Percentage: %d%%\n    Free Percentage: %d%%\n", used, 100 - used);
    }
    printf("\n%-*s %-16s %-13s ", sums.name_width, "Worker Name", "Last Heartbeat", "Storage");
    if (sums.tier_count > 1) {
        printf("%-16s ", "Total");
    }
    for (size_t i = 0; i < sums.tier_count; i++) {
        printf("%-16s ", sums.tiers[i].tier);
    }
    printf("%-16s %-40s %s\n", "Version", "Revision", "State"); /* Alluxio has no State column */
    return alx_admin_workers(cli->fs, range, host_count > 0 ? hosts : NULL, print_worker, &sums,
                             &err) == ALX_OK
               ? 0
               : cli_fail(&err);
}

/* --- metrics --- */

/* Format a number as "1,797,992". */
static void group_digits(long long number, char out[64])
{
    char digits[32];
    size_t count = (size_t)snprintf(digits, sizeof(digits), "%lld", number), used = 0;

    for (size_t i = 0; i < count; i++) {
        if (i > (number < 0) && (count - i) % 3 == 0) {
            out[used++] = ',';
        }
        out[used++] = digits[i];
    }
    out[used] = '\0';
}

static void print_metric(void *context, const struct alx_metric *metric)
{
    char value[64];

    if (cli_json()) {
        (void)json_object_set_new(context, metric->name,
                                  metric->text != NULL ? cli_text_json(metric->text)
                                                       : json_real(metric->value));
        return;
    }
    if (strstr(metric->name, "Bytes") != NULL) {
        (void)cli_size((int64_t)metric->value, value);
    } else if (metric->value == (double)(long long)metric->value) {
        group_digits((long long)metric->value, value);
    } else {
        (void)snprintf(value, sizeof(value), "%.15g", metric->value);
    }
    printf("%s  (Type: %s, Value: %s%s)\n", metric->name, metric->type,
           metric->text != NULL ? metric->text : value,
           strstr(metric->name, "Throughput") != NULL ? "/MIN" : "");
}

/* --- report cache --- */

enum path_figure { PATH_HITS, PATH_MISSES, PATH_EXPECTED, PATH_POLICY, PATH_FIGURES };

static const char *const path_metrics[PATH_FIGURES] = {
    [PATH_HITS] = "Cluster.CacheHitsPerPath.PATH:",
    [PATH_MISSES] = "Cluster.CacheMissesPerPath.PATH:",
    [PATH_EXPECTED] = "Cluster.CacheHitsExpectedPerPath.PATH:",
    [PATH_POLICY] = "Cluster.CachePolicyPerPath.PATH:",
};

struct path_reads {
    char *path; /* owned */
    double figures[PATH_FIGURES];
};

struct cache_report {
    struct path_reads *paths;
    size_t count;
    bool out_of_memory;
};

/* Undo the escaping of metric_counter_of(). The caller frees the result. */
static char *unescape(const char *text)
{
    char *out = strdup(text), *to = out;
    unsigned code;

    for (const char *at = text; out != NULL && *at != '\0'; to++) {
        if (*at == '%' && sscanf(at + 1, "%2x", &code) == 1) {
            *to = (char)code;
            at += 3;
        } else {
            *to = *at++;
        }
    }
    if (out != NULL) {
        *to = '\0';
    }
    return out;
}

static struct path_reads *reads_of(struct cache_report *report, const char *escaped)
{
    char *path = unescape(escaped);
    struct path_reads *grown;

    for (size_t i = 0; path != NULL && i < report->count; i++) {
        if (strcmp(report->paths[i].path, path) == 0) {
            free(path);
            return &report->paths[i];
        }
    }
    grown = path == NULL ? NULL : realloc(report->paths, (report->count + 1) * sizeof(*grown));
    if (grown == NULL) {
        free(path);
        report->out_of_memory = true;
        return NULL;
    }
    report->paths = grown;
    grown[report->count] = (struct path_reads){.path = path};
    return &grown[report->count++];
}

static void note_reads(void *context, const struct alx_metric *metric)
{
    for (unsigned i = 0; i < PATH_FIGURES; i++) {
        size_t length = strlen(path_metrics[i]);
        struct path_reads *reads = strncmp(metric->name, path_metrics[i], length) == 0
                                       ? reads_of(context, metric->name + length)
                                       : NULL;

        if (reads != NULL) {
            reads->figures[i] = metric->value;
        }
    }
}

/* Print the row for one path, unless it had no reads. */
static void print_reads(const struct path_reads *reads)
{
    const double *figures = reads->figures;
    struct policy_names names = policy_state_names((int64_t)figures[PATH_POLICY]);
    double all = figures[PATH_HITS] + figures[PATH_MISSES];
    char policy[32] = "-";

    if (all <= 0) {
        return;
    }
    if (cli_json()) {
        cli_write_json(stdout,
                       json_pack("{s:o, s:f, s:f, s:f, s:s?, s:s?}", "path",
                                 cli_text_json(reads->path), "hits", figures[PATH_HITS], "misses",
                                 figures[PATH_MISSES], "expectedHits", figures[PATH_EXPECTED],
                                 "policy", names.set, "policyInForce", names.in_force));
        return;
    }
    if (names.set != NULL && strcmp(names.set, names.in_force) != 0) {
        (void)snprintf(policy, sizeof(policy), "%s (%s)", names.set, names.in_force);
    } else if (names.set != NULL) {
        (void)snprintf(policy, sizeof(policy), "%s", names.set);
    }
    printf("%5.1f %%  %6.1f %%  %-14.0f %-13s %s\n", 100 * figures[PATH_HITS] / all,
           100 * figures[PATH_EXPECTED] / all, all, policy, reads->path);
}

static int compare_paths(const void *a, const void *b)
{
    return strcmp(((const struct path_reads *)a)->path, ((const struct path_reads *)b)->path);
}

/* Print the cache statistics of all workers since the leader started counting. */
static int report_cache(struct cli *cli)
{
    struct cache_report report = {0};
    struct alx_error err;
    enum alx_code code = alx_admin_metrics(cli->fs, note_reads, &report, &err);

    if (code == ALX_OK && report.out_of_memory) {
        code = alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (report.count > 0) {
        qsort(report.paths, report.count, sizeof(report.paths[0]), compare_paths);
    }
    if (code == ALX_OK && !cli_json()) {
        printf("%-8s %-9s %-14s %-13s %s\n", "Hits", "Expected", "Reads", "Policy", "Path");
    }
    for (size_t i = 0; i < report.count; i++) {
        if (code == ALX_OK) {
            print_reads(&report.paths[i]);
        }
        free(report.paths[i].path);
    }
    free(report.paths);
    return code == ALX_OK ? 0 : cli_fail(&err);
}

static int report_metrics(struct cli *cli)
{
    json_t *all = cli_json() ? json_object() : NULL;
    struct alx_error err;

    if (alx_admin_metrics(cli->fs, print_metric, all, &err) != ALX_OK) {
        json_decref(all);
        return cli_fail(&err);
    }
    if (all != NULL) {
        cli_write_json(stdout, all);
    }
    return 0;
}

static int run_report(struct cli *cli, int argc, char **argv)
{
    static const char *const categories[] = {"summary", "capacity", "jobservice",
                                             "metrics", "ufs",      "cache"};
    const char *what = argc > 1 ? argv[1] : "summary";
    struct nearest nearest;

    if (cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (strcmp(what, "summary") == 0 && argc <= 2) {
        return report_summary(cli);
    }
    if (strcmp(what, "capacity") == 0) {
        return report_capacity(cli, argc - 1, argv + 1);
    }
    if (strcmp(what, "ufs") == 0 && argc == 2) {
        printf("%s", cli_json() ? "" : "Alluxio under storage system information:\n");
        return cli_print_mounts(cli);
    }
    if (strcmp(what, "jobservice") == 0 && argc == 2) {
        return cli_report_jobs(cli);
    }
    if (strcmp(what, "cache") == 0 && argc == 2) {
        return report_cache(cli);
    }
    if (strcmp(what, "metrics") == 0 && argc == 2) {
        return report_metrics(cli);
    }
    nearest_begin(&nearest, what);
    for (size_t i = 0; argc == 2 && i < sizeof(categories) / sizeof(categories[0]); i++) {
        nearest_try(&nearest, categories[i]);
    }
    printf("report category is invalid: %s%s%s%s\nUsage: alluxio fsadmin report "
           "[summary|capacity|jobservice|metrics|ufs|cache]\n",
           what, nearest.found != NULL ? ". Did you mean " : "",
           nearest.found != NULL ? nearest.found : "", nearest.found != NULL ? "?" : "");
    return CLI_FAILED;
}

const struct cli_command cli_fsadmin_commands[] = {
    {"report",
     "report [summary|capacity [-live|-lost|-decommissioned|-workers "
     "<hosts>]|jobservice|metrics|ufs|cache] [--json]",
     "Reports on the cluster. The cache report shows the hit rate, expected hit rate and eviction "
     "policy of each mount point and of each path with an alluxd.worker.cache.percent or an "
     "alluxd.worker.cache.policy.",
     run_report},
    {"decommissionWorker", "decommissionWorker --addresses <host[:webPort],...> [--wait <5m>]",
     "Drains workers and reports when they can be stopped.", cli_decommission},
    {"enableWorker", "enableWorker --addresses <host[:webPort],...>",
     "Returns running decommissioned workers to service.", cli_enable_worker},
    {.commands = cli_control_commands},
    {.name = "journal", .commands = cli_journal_commands},
    {.name = "pathConf", .commands = cli_path_conf_commands},
    {"backup", "backup [<directory>] [--local] [--allow-leader] [--bypass-delegation]",
     "Backs up the namespace to a single file.", cli_backup},
    {"doctor", "doctor [configuration|storage] [--json]",
     "Reports configuration differences between servers, failed storage directories, and files "
     "that are lost or fail to persist. Exits with 2 if files are lost.",
     cli_doctor},
    {"updateConf", "updateConf [--unset] <key=value> ...",
     "Permanently changes properties on all running servers and FUSE mounts. --unset takes keys "
     "only and restores their values from the site files.",
     cli_update_conf},
    {NULL, NULL, NULL, NULL},
};
