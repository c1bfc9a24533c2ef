/* `alluxio stress`, and `runClass`, which runs the same benchmarks by their Alluxio class names. */
#include "stress/report.h"
#include "stress/stress.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"

/* Run `alluxio-workers.sh -n LIMIT alluxio ARGUMENT...`, or list the hosts (-l) if @arguments is
 * NULL. */
static bool run_on_hosts(void *context, int64_t host_limit, const char *const *arguments, FILE *out)
{
    const struct cli *cli = context;
    char program[PATH_MAX], limit[32];
    const char **all;
    size_t count = 0;
    int result;

    while (arguments != NULL && arguments[count] != NULL) {
        count++;
    }
    all = calloc(count + 4, sizeof(*all));
    if (all == NULL) {
        return false;
    }
    (void)snprintf(program, sizeof(program), "%s/alluxio", cli->program_dir);
    (void)snprintf(limit, sizeof(limit), "%lld", (long long)host_limit);
    all[0] = "-n";
    all[1] = limit;
    all[2] = arguments != NULL ? program : "-l";
    if (arguments != NULL) {
        memcpy(&all[3], arguments, count * sizeof(*all));
    }
    result = cli_run_program(cli, "alluxio-workers.sh", all, out);
    free(all);
    return result == 0;
}

static double get_number(const json_t *object, const char *key)
{
    return json_number_value(json_object_get(object, key));
}

/* Summarize @result on standard error, so that standard output stays JSON. */
static void print_summary(const struct stress_bench *bench, const json_t *result)
{
    const json_t *statistics = json_object_get(result, "statistics");
    const json_t *percentiles = json_object_get(statistics, "mTimePercentileMs");

    (void)fflush(stdout); /* main() reports errors */
    if (bench == &stress_master) {
        (void)fprintf(
            stderr,
            "%.0f operations in %.2f s: %.0f operations/s, latency p50 %.2f ms, p99 %.2f ms\n",
            get_number(statistics, "mNumSuccess"), get_number(result, "durationMs") / 1000,
            get_number(result, "throughput"), json_number_value(json_array_get(percentiles, 50)),
            json_number_value(json_array_get(percentiles, 99)));
    } else if (bench == &stress_tree) {
        (void)fprintf(stderr, "%.0f files, %.1f MB in %.2f s: %.0f files/s, %.1f MB/s\n",
                      get_number(result, "files"), get_number(result, "iobytes") / (1 << 20),
                      get_number(result, "seconds"), get_number(result, "throughput"),
                      get_number(result, "iombps"));
    }
}

static int run_once(struct cli *cli, const struct stress_bench *bench, int argc, char **argv)
{
    struct stress stress = {
        .bench = bench, .conf = cli->conf, .run_on_hosts = run_on_hosts, .context = cli};
    struct alx_error err;
    const char *error;
    json_t *result;
    bool is_task; /* the parent reads a task's result as one line and reports errors */

    if (stress_run(&stress, argc, argv, &result, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    is_task =
        json_is_true(json_object_get(json_object_get(result, "baseParameters"), "mDistributed"));
    (void)json_dumpf(result, stdout,
                     JSON_REAL_PRECISION(9) | (is_task ? JSON_COMPACT : JSON_INDENT(2)));
    printf("\n");
    error = is_task ? NULL : stress_error(result);
    if (error != NULL) {
        (void)fprintf(stderr, "The benchmark had errors: %s\n", error);
    } else if (!is_task) {
        print_summary(bench, result);
    }
    json_decref(result);
    return error != NULL ? CLI_FAILED : 0;
}

/* Return the index of the argument that sets --write-type to ALL, or 0. */
static int find_all_types(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        const char *name = argv[i] + strspn(argv[i], "-");

        if (strcmp(name, "write-type=ALL") == 0) {
            return i;
        }
        if (strcmp(name, "write-type") == 0 && i + 1 < argc && strcmp(argv[i + 1], "ALL") == 0) {
            return i + 1;
        }
    }
    return 0;
}

/* Run a benchmark. As in Alluxio, --write-type ALL runs it once per write type and prints the type
 * before each result. */
static int run_bench(struct cli *cli, const struct stress_bench *bench, int argc, char **argv)
{
    static const char *const types[][2] = {{"MUST_CACHE", "Must_Cache"},
                                           {"CACHE_THROUGH", "Cache_Through"},
                                           {"ASYNC_THROUGH", "Async_Through"},
                                           {"THROUGH", "Through"}};
    int at = find_all_types(argc, argv), result = 0;

    if (at == 0) {
        return run_once(cli, bench, argc, argv);
    }
    for (size_t i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
        char argument[64], *given = argv[at];
        int one;

        (void)snprintf(argument, sizeof(argument), "%s%s", given[0] == '-' ? "--write-type=" : "",
                       types[i][0]);
        printf("WriteType : %s\n", types[i][1]);
        argv[at] = argument;
        one = run_once(cli, bench, argc, argv);
        argv[at] = given;
        result = one != 0 ? one : result;
    }
    return result;
}

int cli_run_stress(struct cli *cli, int argc, char **argv)
{
    return run_bench(cli, cli->command->own, argc, argv);
}

static int run_report(struct cli *cli, int argc, char **argv)
{
    struct alx_error err;

    (void)cli;
    return stress_report(argc, argv, &err) == ALX_OK ? 0 : cli_fail(&err);
}

static const struct cli_command rpc_commands[] = {
    {"getPinnedFileIds", stress_pinned_usage, stress_pinned_help, cli_run_stress,
     .own = &stress_pinned},
    {"registerWorker", stress_register_usage, stress_register_help, cli_run_stress,
     .own = &stress_register},
    {"streamRegisterWorker", stress_stream_usage, stress_stream_help, cli_run_stress,
     .own = &stress_stream},
    {"workerHeartbeat", stress_heartbeat_usage, stress_heartbeat_help, cli_run_stress,
     .own = &stress_heartbeat},
    {NULL, NULL, NULL, NULL},
};

const struct cli_command cli_stress_commands[] = {
    {"client", stress_client_usage, stress_client_help, cli_run_stress, .own = &stress_client},
    {"fuse", stress_fuse_usage, stress_fuse_help, cli_run_stress, .own = &stress_fuse},
    {"master", stress_master_usage, stress_master_help, cli_run_stress, .own = &stress_master},
    {"maxthroughput", stress_max_usage, stress_max_help, cli_run_stress, .own = &stress_max},
    {"report", stress_report_usage, stress_report_help, run_report, .without_conf = true},
    {"rpc", .description = "Benchmarks the RPCs from workers to the leading master.",
     .commands = rpc_commands},
    {"tree", stress_tree_usage, stress_tree_help, cli_run_stress, .own = &stress_tree},
    {"ufs", stress_ufs_usage, stress_ufs_help, cli_run_stress, .own = &stress_ufs},
    {"worker", stress_worker_usage, stress_worker_help, cli_run_stress, .own = &stress_worker},
    {NULL, NULL, NULL, NULL},
};

/* Return the benchmark with the Java class @name, or NULL. */
static const struct stress_bench *find_class(const struct cli_command *commands, const char *name)
{
    const struct stress_bench *found = NULL;

    for (; found == NULL && commands->name != NULL; commands++) {
        const struct stress_bench *bench = commands->own;

        if (commands->commands != NULL) {
            found = find_class(commands->commands, name);
        } else if (bench != NULL && bench->class_name != NULL &&
                   strcmp(bench->class_name, name) == 0) {
            found = bench;
        }
    }
    return found;
}

int cli_run_class(struct cli *cli, int argc, char **argv)
{
    const struct stress_bench *bench;

    if (argc < 2) {
        printf("Usage: alluxio %s\n", cli->command->usage);
        return 1;
    }
    if (strcmp(argv[1], STRESS_REPORT_CLASS) == 0) {
        return run_report(cli, argc - 1, argv + 1);
    }
    bench = find_class(cli_stress_commands, argv[1]);
    if (bench != NULL) {
        return run_bench(cli, bench, argc - 1, argv + 1);
    }
    printf(
        "%s is a Java class and cannot be run. Only Alluxio's benchmark classes are supported: see "
        "'alluxio stress help'.\n",
        argv[1]);
    return 1;
}
