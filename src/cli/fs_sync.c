/* `alluxio fs` commands for metadata sync with the UFS: checkConsistency, getSyncPathList,
 * loadMetadata, needsSync, startSync, stopSync. */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli.h"
#include "common/base/array.h"
#include "common/base/list.h"
#include "common/base/pool.h"

/* --- loadMetadata, needsSync --- */

static bool ignore_entry(void *context, const struct alx_status *status)
{
    (void)context;
    (void)status;
    return true;
}

static int load_metadata_path(struct cli *cli, const char *path, void *context)
{
    const struct alx_list_options *options = context;
    struct alx_error err;

    return alx_fs_list(cli->fs, path, options, ignore_entry, NULL, &err) == ALX_OK ? 0
                                                                                   : cli_fail(&err);
}

static int run_load_metadata(struct cli *cli, int argc, char **argv)
{
    struct alx_list_options options = {.load_metadata_only = true,
                                       .sync_interval_ms = ALX_SYNC_DEFAULT};
    int option;

    while ((option = cli_option(argc, argv, "RF", NULL)) != -1) {
        switch (option) {
        case 'R':
            options.recursive = true;
            break;
        case 'F':
            options.sync_interval_ms = ALX_SYNC_ALWAYS;
            break;
        default:
            return CLI_FAILED;
        }
    }
    return cli_for_arguments(cli, argc, argv, 1, load_metadata_path, &options);
}

static int needs_sync_path(struct cli *cli, const char *path, void *context)
{
    struct alx_error err;

    (void)context;
    return alx_fs_needs_sync(cli->fs, path, &err) == ALX_OK ? 0 : cli_fail(&err);
}

static int sync_next_path(struct cli *cli, const char *path, void *context)
{
    const struct alx_attributes *attributes = context;
    struct alx_error err;

    if (alx_fs_set_attributes(cli->fs, path, attributes, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    printf("Successfully marked the dir %s to %s\n", path,
           attributes->sync_next > 0 ? "trigger metadata sync on next access"
                                     : "skip metadata sync on next access");
    return 0;
}

static int run_sync_next(struct cli *cli, int argc, char **argv)
{
    struct alx_attributes attributes = {0};
    bool sync;

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 2, 2) ||
        !cli_parse_flag("The first argument", argv[optind], &sync)) {
        return CLI_FAILED;
    }
    attributes.sync_next = sync ? 1 : -1;
    return cli_for_paths(cli, argv[optind + 1], sync_next_path, &attributes);
}

/* --- checkConsistency --- */

struct repair {
    struct pool_job job;
    struct check *check;
    char *path; /* owned */
    bool repaired;
};

struct check {
    struct alx_fs *fs;
    bool repairing;
    unsigned threads;
    struct repair *found;
    size_t count, capacity;
    bool out_of_memory;
    _Atomic bool failed;
};

static void add_found(void *context, const char *path)
{
    struct check *check = context;

    if (!ARRAY_RESERVE(check->found, check->capacity, check->count + 1)) {
        check->out_of_memory = true;
        return;
    }
    check->found[check->count] = (struct repair){.check = check, .path = strdup(path)};
    check->out_of_memory = check->out_of_memory || check->found[check->count++].path == NULL;
}

/* Force a metadata sync of the path. The master removes the path if the UFS does not have it. */
static void repair_path(struct pool_job *job)
{
    struct repair *repair = container_of(job, struct repair, job);
    struct alx_status *status = NULL;
    struct alx_error err;
    enum alx_code code;

    if (!cli_json()) {
        printf("repairing path: %s\n", repair->path);
    }
    code = alx_fs_get_status(repair->check->fs, repair->path, ALX_SYNC_ALWAYS, &status, &err);
    alx_status_free(status);
    repair->repaired = code == ALX_OK || code == ALX_NOT_FOUND;
    if (!repair->repaired) {
        repair->check->failed = true;
        (void)cli_fail(&err);
    } else if (!cli_json()) {
        printf("%s repaired\n\n", repair->path);
    }
}

static void repair_all(struct check *check)
{
    struct pool *pool;
    struct alx_error err;

    if (pool_new("repair", check->threads, check->count, &pool, &err) != ALX_OK) {
        check->failed = true;
        (void)cli_fail(&err);
        return;
    }
    for (size_t i = 0; i < check->count; i++) {
        check->found[i].job.run = repair_path;
        if (pool_submit(pool, &check->found[i].job, &err) != ALX_OK) {
            check->failed = true;
            (void)cli_fail(&err);
        }
    }
    pool_free(pool); /* waits for all jobs */
}

static void print_count(const struct check *check, const char *path)
{
    if (check->count == 0) {
        printf("%s is consistent with the under storage system.\n", path);
    } else if (check->repairing) {
        printf("%s has: %zu inconsistent files. Repairing with %u threads.\n", path, check->count,
               check->threads);
    } else {
        printf("The following files are inconsistent:\n");
    }
}

static void print_found(const struct repair *found)
{
    if (cli_json()) {
        cli_write_json(stdout, json_pack("{s:o, s:b}", "path", cli_text_json(found->path),
                                         "repaired", found->repaired));
    } else if (!found->check->repairing) {
        printf("%s\n", found->path);
    }
}

static int check_path(struct cli *cli, const char *path, void *context)
{
    struct check *check = context;
    struct alx_error err;

    check->fs = cli->fs;
    if (alx_fs_check_consistency(cli->fs, path, add_found, check, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (check->out_of_memory) {
        (void)alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        (void)cli_fail(&err);
        check->failed = true;
    } else {
        if (!cli_json()) {
            print_count(check, path);
        }
        if (check->repairing && check->count > 0) {
            repair_all(check);
        }
    }
    for (size_t i = 0; i < check->count; i++) {
        if (check->found[i].path != NULL) {
            print_found(&check->found[i]);
        }
        free(check->found[i].path);
    }
    check->count = 0;
    return check->failed ? CLI_FAILED : 0;
}

static int run_check_consistency(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"repair", no_argument, NULL, 'r'},
                                            {"threads", required_argument, NULL, 't'},
                                            {NULL, 0, NULL, 0}};
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    struct check check = {.threads = cores > 0 ? (unsigned)cores * 2 : 2};
    int option, result;

    while ((option = cli_option(argc, argv, "rt:", options)) != -1) {
        if (option == 'r') {
            check.repairing = true;
        } else if (option != 't' || !cli_parse_threads("threads", optarg, &check.threads)) {
            return CLI_FAILED;
        }
    }
    result = cli_for_arguments(cli, argc, argv, 1, check_path, &check);
    free(check.found);
    return result;
}

/* --- startSync, stopSync, getSyncPathList --- */

static int start_path(struct cli *cli, const char *path, void *context)
{
    struct alx_error err;

    (void)context;
    printf("Starting a full sync of '%s'. You can check the status of the sync using "
           "getSyncPathList cmd\n",
           path);
    if (alx_fs_set_sync_point(cli->fs, path, true, &err) != ALX_OK) {
        printf("Failed to start automatic syncing of '%s'.\n", path);
        return cli_fail(&err);
    }
    printf("Started automatic syncing of '%s'.\n", path);
    return 0;
}

static int stop_path(struct cli *cli, const char *path, void *context)
{
    struct alx_error err;

    (void)context;
    if (alx_fs_set_sync_point(cli->fs, path, false, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    printf("Stopped automatic syncing of '%s'.\n", path);
    return 0;
}

static void print_point(void *context, const char *path, enum alx_sync_state state)
{
    (void)context;
    printf("%s\t%s\n", path,
           state == ALX_SYNC_SKIPPED   ? "Initial Sync Skipped"
           : state == ALX_SYNC_RUNNING ? "Initial Sync In Progress"
                                       : "Initial Sync Done");
}

static int run_list(struct cli *cli, int argc, char **argv)
{
    struct alx_error err;

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 0, 0) ||
        cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    printf("The following paths are under active sync\n");
    return alx_fs_sync_points(cli->fs, print_point, NULL, &err) == ALX_OK ? 0 : cli_fail(&err);
}

const struct cli_command fs_sync_commands[] = {
    {"checkConsistency", "checkConsistency [-r] [-t <n>] [--json] <path>",
     "Compares a directory tree with the under file system. -r repairs inconsistencies, using -t "
     "threads.",
     run_check_consistency},
    {"getSyncPathList", "getSyncPathList", "Lists the paths under active sync.", run_list},
    {"loadMetadata", "loadMetadata [-R] [-F] <path>",
     "Loads metadata from the under file system; -F also syncs metadata that is already loaded.",
     run_load_metadata},
    {"needsSync", "needsSync <path>",
     "Forces a metadata sync on the next access to a path or its descendants.", cli_run_on_paths,
     .each = needs_sync_path},
    {"startSync", "startSync <path>",
     "Starts active sync of a directory with its under file system.", cli_run_on_paths,
     .each = start_path},
    {"syncDirNextTime", "syncDirNextTime true|false <path>",
     "Sets whether the next access to a directory triggers a metadata sync.", run_sync_next},
    {"stopSync", "stopSync <path>", "Stops active sync of a directory.", cli_run_on_paths,
     .each = stop_path},
    {NULL, NULL, NULL, NULL},
};
