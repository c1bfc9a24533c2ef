/* `alluxio fsadmin getBlockInfo`, `metrics clear`, `statelock` and `ufs`, and `alluxio fs
 * freeWorker`. */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "client/admin/admin.h"
#include "common/base/ids.h"

/* --- getBlockInfo --- */

/* Return the file's block @id, or NULL. */
static const struct alx_block *block_of(const struct alx_status *status, int64_t id)
{
    for (size_t i = 0; i < status->block_count; i++) {
        if (status->blocks[i].block_id == id) {
            return &status->blocks[i];
        }
    }
    return NULL;
}

static int run_block_info(struct cli *cli, int argc, char **argv)
{
    const struct alx_block *block = NULL;
    struct alx_status *status = NULL;
    struct alx_error err;
    int64_t id, file_id;
    char *end = "";

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 1, 1)) {
        return CLI_FAILED;
    }
    id = strtoll(argv[optind], &end, 10);
    if (*end != '\0' || id < 0) {
        printf("%s is not a valid block id.\n", argv[optind]);
        return CLI_FAILED;
    }
    if (cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    file_id = (int64_t)id_file_of_block((uint64_t)id);
    if (alx_fs_find(cli->fs, file_id, &status, &err) == ALX_OK) {
        block = block_of(status, id);
    } else if (err.code != ALX_NOT_FOUND) {
        return cli_fail(&err);
    }
    if (block != NULL) {
        cli_print_block(block);
        printf("\n");
    } else {
        printf("BlockMeta is not available for blockId: %lld\n", (long long)id);
    }
    printf("This block belongs to file {id=%lld%s%s}\n", (long long)file_id,
           status != NULL ? ", path=" : "", status != NULL ? status->path : "");
    alx_status_free(status);
    return 0;
}

/* --- Selecting workers by host --- */

struct wanted {
    struct alx_fs *fs;
    const char *host; /* NULL: all workers */
    /* Called for each selected worker. Prints the outcome and returns true on success. */
    bool (*run)(struct alx_fs *fs, const struct alx_worker *worker);
    size_t found, failed;
};

static void visit_worker(void *context, const struct alx_worker *worker)
{
    struct wanted *wanted = context;

    if (wanted->host != NULL && strcmp(wanted->host, worker->host) != 0) {
        return;
    }
    wanted->found++;
    wanted->failed += !wanted->run(wanted->fs, worker);
}

static void print_host(void *context, const struct alx_worker *worker)
{
    const char **lead = context;

    printf("%s%s", *lead, worker->host);
    *lead = ", ";
}

/* --- metrics clear --- */

static bool clear_worker(struct alx_fs *fs, const struct alx_worker *worker)
{
    struct alx_error err;

    if (alx_admin_clear_metrics(fs, worker, &err) != ALX_OK) {
        printf("Failed to clear metrics of worker %s: %s\n", worker->host, err.message);
        return false;
    }
    printf("Successfully cleared metrics of worker %s.\n", worker->host);
    return true;
}

/* Clear the metrics of the comma-separated @hosts (split in place), or of all workers if NULL. */
static int clear_workers(struct cli *cli, char *hosts)
{
    struct wanted wanted = {.fs = cli->fs, .run = clear_worker};
    const char *lead = "";
    struct alx_error err;

    wanted.host = hosts == NULL ? NULL : strtok(hosts, ",");
    do {
        wanted.found = 0;
        if (alx_admin_workers(cli->fs, ALX_WORKERS_LIVE, NULL, visit_worker, &wanted, &err) !=
            ALX_OK) {
            return cli_fail(&err);
        }
        if (wanted.found == 0 && wanted.host == NULL) {
            printf("No worker metrics to clear.\n");
        } else if (wanted.found == 0) {
            printf("Cannot find workers of hostnames %s\nValid workers include [", wanted.host);
            if (alx_admin_workers(cli->fs, ALX_WORKERS_LIVE, NULL, print_host, &lead, &err) !=
                ALX_OK) {
                return cli_fail(&err);
            }
            printf("]\n");
            return CLI_FAILED;
        }
    } while (wanted.host != NULL && (wanted.host = strtok(NULL, ",")) != NULL);
    return wanted.failed > 0 ? CLI_FAILED : 0;
}

static int run_clear_metrics(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"master", no_argument, NULL, 'm'},
                                            {"workers", required_argument, NULL, 'w'},
                                            {"parallelism", required_argument, NULL, 'p'},
                                            {NULL, 0, NULL, 0}};
    bool master = false;
    char *hosts = NULL;
    struct alx_error err;
    unsigned ignored; /* sequential is fast enough */
    int result = 0;

    for (int option; (option = cli_option(argc, argv, "", options)) != -1;) {
        if (option == '?' ||
            (option == 'p' && !cli_parse_threads("--parallelism", optarg, &ignored))) {
            return CLI_FAILED;
        }
        master = master || option == 'm';
        hosts = option == 'w' ? optarg : hosts;
    }
    if (!cli_check_arguments(cli, argc - optind, 0, 0) || cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (hosts != NULL || !master) {
        result = clear_workers(cli, hosts);
    }
    if (result != 0 || (hosts != NULL && !master)) {
        return result;
    }
    if (alx_admin_clear_metrics(cli->fs, NULL, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    printf("Successfully cleared metrics of Alluxio leading master.\n");
    return 0;
}

static const struct cli_command metrics_commands[] = {
    {"clear", "clear [--master] [--workers <host,...>] [--parallelism <n>]",
     "Resets the metrics of the workers and the leading master, or only of those given.",
     run_clear_metrics},
    {NULL, NULL, NULL, NULL},
};

/* --- statelock --- */

static void print_text(void *context, const char *text)
{
    (void)context;
    printf("%s\n", text);
}

static int run_state_lock(struct cli *cli, int argc, char **argv)
{
    struct alx_error err;

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 0, 0) ||
        cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    return alx_admin_state_lock(cli->fs, print_text, NULL, &err) == ALX_OK ? 0 : cli_fail(&err);
}

/* --- ufs --- */

/* Return true if @uri has a path. "/", "s3://bucket" and "s3://bucket/" have none. */
static bool has_path(const char *uri)
{
    const char *authority = strstr(uri, "://");
    const char *path = strchr(authority == NULL ? uri : authority + 3, '/');

    return path != NULL && path[1] != '\0';
}

static int run_ufs(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"mode", required_argument, NULL, 'm'},
                                            {NULL, 0, NULL, 0}};
    static const char *const modes[] = {[ALX_UFS_NO_ACCESS] = "noAccess",
                                        [ALX_UFS_READ_ONLY] = "readOnly",
                                        [ALX_UFS_READ_WRITE] = "readWrite"};
    const char *wanted = NULL;
    struct alx_error err;
    size_t mode = 0;

    for (int option; (option = cli_option(argc, argv, "", options)) != -1; wanted = optarg) {
        if (option == '?') {
            return CLI_FAILED;
        }
    }
    if (!cli_check_arguments(cli, argc - optind, 1, 1)) {
        return CLI_FAILED;
    }
    if (wanted == NULL) {
        printf("No attribute to update\n");
        return 0;
    }
    while (mode < 3 && strcasecmp(modes[mode], wanted) != 0) {
        mode++;
    }
    if (mode == 3) {
        printf("Unrecognized mode\n");
        return CLI_FAILED;
    }
    if (has_path(argv[optind])) {
        printf("The ufs path should have only scheme and authority but no path.\n");
        return CLI_FAILED;
    }
    if (cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (alx_admin_ufs_mode(cli->fs, argv[optind], (enum alx_ufs_mode)mode, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    printf("Ufs mode updated\n");
    return 0;
}

const struct cli_command cli_control_commands[] = {
    {"getBlockInfo", "getBlockInfo <block id>",
     "Shows the workers that hold a block and the file it belongs to.", run_block_info},
    {.name = "metrics", .commands = metrics_commands},
    {"statelock", "statelock",
     "Lists the threads that hold or wait for the master's state lock (always none in Alluxd).",
     run_state_lock},
    {"ufs", "ufs --mode <noAccess|readOnly|readWrite> <ufs uri>",
     "Sets the access mode of a UFS, for example during maintenance. <ufs uri> is its scheme and "
     "authority, or / for local directories.",
     run_ufs},
    {NULL, NULL, NULL, NULL},
};

/* --- fs freeWorker --- */

static bool free_worker(struct alx_fs *fs, const struct alx_worker *worker)
{
    struct alx_error err;

    if (alx_admin_free_worker(fs, worker, &err) != ALX_OK) {
        (void)cli_fail(&err);
        return false;
    }
    printf("Target worker is freed.\n");
    return true;
}

static bool ignore_worker(struct alx_fs *fs, const struct alx_worker *worker)
{
    (void)fs;
    (void)worker;
    return true;
}

static int run_free_worker(struct cli *cli, int argc, char **argv)
{
    struct wanted wanted = {.run = free_worker};
    struct alx_error err;

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 1, 1) ||
        cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    wanted.fs = cli->fs;
    wanted.host = argv[optind];
    if (alx_admin_workers(cli->fs, ALX_WORKERS_DECOMMISSIONED, NULL, visit_worker, &wanted, &err) !=
        ALX_OK) {
        return cli_fail(&err);
    }
    if (wanted.found == 0) {
        wanted.run = ignore_worker;
        if (alx_admin_workers(cli->fs, ALX_WORKERS_ALL, NULL, visit_worker, &wanted, &err) !=
            ALX_OK) {
            return cli_fail(&err);
        }
        printf("Worker %s is not found in %s.\n", wanted.host,
               wanted.found > 0 ? "decommissioned worker set" : "Alluxio");
        return CLI_FAILED;
    }
    return wanted.failed == 0 ? 0 : CLI_FAILED;
}

const struct cli_command fs_worker_commands[] = {
    {"freeWorker", "freeWorker <host>",
     "Frees the cache of a decommissioned worker (see 'alluxio fsadmin "
     "decommissionWorker').",
     run_free_worker},
    {NULL, NULL, NULL, NULL},
};
