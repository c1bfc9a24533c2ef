/* `alluxio fs load`: fill the cache, either by reading the files or through a job in the master. */
#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli.h"
#include "client/admin/admin.h"

#define NO_SUCH_JOB 254 /* Alluxio's -2 */

/* --- load, by reading --- */

struct load {
    struct cli *cli;
    uint64_t files, bytes;
    bool failed;
};

static void print_loaded(const char *path, bool before)
{
    cli_progress_clear();
    if (cli_json()) {
        cli_write_json(stdout,
                       json_pack("{s:o, s:b}", "path", cli_text_json(path), "loaded", !before));
    } else {
        printf("%s %s\n", path, before ? "already in Alluxio fully" : "loaded");
    }
}

static bool load_visit(void *context, const struct alx_status *status)
{
    struct load *load = context;
    struct alx_error err;
    char size[32];

    if (status->folder || status->link != NULL) {
        return true;
    }
    if (status->in_alluxio_percentage == 100) {
        print_loaded(status->path, true);
        return true;
    }
    cli_progress("%llu files, %s loaded; now %s", (unsigned long long)load->files,
                 cli_size((int64_t)load->bytes, size), status->path);
    if (alx_fs_load(load->cli->fs, status->path, &err) != ALX_OK) {
        load->failed = true;
        (void)alx_wrap(&err, "loading %s", status->path);
        (void)cli_fail(&err); /* continue with the other files */
        return true;
    }
    load->files++;
    load->bytes += status->length_bytes;
    print_loaded(status->path, false);
    return true;
}

static int load_path(struct cli *cli, const char *path, void *context)
{
    struct alx_list_options options = {.recursive = true, .sync_interval_ms = ALX_SYNC_DEFAULT};
    struct load load = {.cli = cli};
    struct alx_error err;

    (void)context;
    if (alx_fs_list(cli->fs, path, &options, load_visit, &load, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    cli_progress_clear();
    return load.failed ? CLI_FAILED : 0;
}

/* --- load, by a job --- */

struct load_command {
    bool submit_load, stop_load, progress;
    struct alx_load_options options;
    struct alx_report_options report;
};

static int submit_load(struct cli *cli, const char *path, const struct load_command *command)
{
    const struct alx_load_options *options = &command->options;
    struct alx_error err;
    char bandwidth[32];
    int64_t id;
    bool is_new;

    if (alx_job_load(cli->fs, path, options, &id, &is_new, &err) != ALX_OK) {
        (void)alx_wrap(&err, "Failed to submit load job %s", path);
        return cli_fail(&err);
    }
    if (cli_json()) {
        cli_write_json(stdout, json_pack("{s:o, s:I, s:b}", "path", cli_text_json(path), "id",
                                         (json_int_t)id, "new", is_new));
        return 0;
    }
    if (is_new) {
        printf("Load '%s' is successfully submitted. JobId: %" PRId64 "\n", path, id);
        return 0;
    }
    (void)snprintf(bandwidth, sizeof(bandwidth), "%" PRIu64, options->bandwidth_bytes);
    printf("Load already running for path '%s', updated the job with new bandwidth: %s, verify: "
           "%s\n",
           path, options->bandwidth_bytes == 0 ? "unlimited" : bandwidth,
           options->verify ? "true" : "false");
    return 0;
}

static int stop_load(struct cli *cli, const char *path)
{
    struct alx_error err;
    bool stopped;

    if (alx_job_load_stop(cli->fs, path, &stopped, &err) != ALX_OK) {
        (void)alx_wrap(&err, "Failed to stop load job %s", path);
        return cli_fail(&err);
    }
    if (cli_json()) {
        cli_write_json(stdout,
                       json_pack("{s:o, s:b}", "path", cli_text_json(path), "stopped", stopped));
    } else if (stopped) {
        printf("Load '%s' is successfully stopped.\n", path);
    } else {
        printf("Cannot find load job for path %s, it might have already been stopped or finished\n",
               path);
    }
    return 0;
}

static int show_progress(struct cli *cli, const char *path, const struct load_command *command)
{
    struct alx_report_options options = command->report;
    struct alx_error err;
    char *report;
    enum alx_code code;

    options.json = options.json || cli_json();
    if (!cli_json()) { /* as in Alluxio, also with --format JSON */
        printf("Progress for loading path '%s':\n", path);
    }
    code = alx_job_load_report(cli->fs, path, options, &report, &err);
    if (code != ALX_OK && cli_json()) {
        (void)cli_fail(&err);
        return code == ALX_NOT_FOUND ? NO_SUCH_JOB : CLI_FAILED;
    }
    if (code == ALX_NOT_FOUND) {
        printf("Load for path '%s' cannot be found.\n", path);
        return NO_SUCH_JOB;
    }
    if (code != ALX_OK) {
        printf("Failed to get progress for load job %s: %s\n", path, err.message);
        return CLI_FAILED;
    }
    printf("%s\n", report);
    free(report);
    return 0;
}

static bool parse_load(struct load_command *command, int argc, char **argv)
{
    static const struct option options[] = {{"local", no_argument, NULL, 'l'},
                                            {"submit", no_argument, NULL, 's'},
                                            {"stop", no_argument, NULL, 'x'},
                                            {"progress", no_argument, NULL, 'p'},
                                            {"bandwidth", required_argument, NULL, 'b'},
                                            {"verify", no_argument, NULL, 'c'},
                                            {"partial-listing", no_argument, NULL, 'i'},
                                            {"format", required_argument, NULL, 'f'},
                                            {"verbose", no_argument, NULL, 'v'},
                                            {NULL, 0, NULL, 0}};
    int option;

    while ((option = cli_option(argc, argv, "", options)) != -1) {
        switch (option) {
        case 'l': /* the local worker is preferred anyway */
            break;
        case 's':
            command->submit_load = true;
            break;
        case 'x':
            command->stop_load = true;
            break;
        case 'p':
            command->progress = true;
            break;
        case 'b':
            if (!cli_parse_bandwidth(optarg, &command->options.bandwidth_bytes)) {
                return false;
            }
            break;
        case 'c':
            command->options.verify = true;
            break;
        case 'i':
            command->options.partial_listing = true;
            break;
        case 'f':
            if (strcasecmp(optarg, "JSON") != 0 && strcasecmp(optarg, "TEXT") != 0) {
                printf("--format %s: expected TEXT or JSON\n", optarg);
                return false;
            }
            command->report.json = strcasecmp(optarg, "JSON") == 0;
            break;
        case 'v':
            command->report.verbose = true;
            break;
        default:
            return false;
        }
    }
    if (command->submit_load + command->stop_load + command->progress > 1) {
        printf("Only one of --submit, --stop and --progress can be given\n");
        return false;
    }
    return true;
}

static int run_load(struct cli *cli, int argc, char **argv)
{
    struct load_command command = {0};
    char path[PATH_BUFFER_BYTES];
    struct alx_error err;

    if (!parse_load(&command, argc, argv) || !cli_check_arguments(cli, argc - optind, 1, 1)) {
        return CLI_FAILED;
    }
    if (!command.submit_load && !command.stop_load && !command.progress) {
        return cli_for_paths(cli, argv[optind], load_path, NULL);
    }
    if (cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (uri_path(cli->conf, argv[optind], path, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    return command.submit_load ? submit_load(cli, path, &command)
           : command.stop_load ? stop_load(cli, path)
                               : show_progress(cli, path, &command);
}

const struct cli_command fs_load_commands[] = {
    {"load",
     "load [--local|--submit|--stop|--progress] [--bandwidth <bytes>] [--verify] "
     "[--partial-listing] "
     "[--format TEXT|JSON] [--json] [--verbose] <path>",
     "Loads files into the cache by reading them, or with a job in the master: --submit starts the "
     "job (using --bandwidth, --verify and --partial-listing), --progress shows it (using "
     "--format), and --stop stops it.",
     run_load},
    {NULL, NULL, NULL, NULL},
};
