/* `alluxio fs distributedCp` submits a job in which the workers copy a tree, and waits for it. The
 * job continues if the command is interrupted. `distributedMv` renames within a mount, and submits
 * a job to move between mounts. */
#include <getopt.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include <jansson.h>

#include "cli/cli.h"
#include "client/admin/admin.h"
#include "common/base/path.h"

#define SOME_FAILED 1
#define PAUSE_US 50000u
#define LISTED_MAX 10000u /* files; a single reply holds all their paths */

struct copy {
    struct cli *cli;
    char from[PATH_BUFFER_BYTES], to[PATH_BUFFER_BYTES];
    bool keep; /* do not overwrite existing files */
    uint64_t bandwidth_bytes;
    bool async;
    bool move;
};

static bool parse_arguments(struct copy *copy, int argc, char **argv)
{
    static const struct option options[] = {
        {"overwrite", required_argument, NULL, 'o'},
        {"bandwidth", required_argument, NULL, 'b'},
        {"wait", required_argument, NULL, 'w'},
        {"async", no_argument, NULL, 'a'},
        /* Accepted for compatibility. The master divides the work itself. */
        {"active-jobs", required_argument, NULL, 'i'},
        {"batch-size", required_argument, NULL, 'i'},
        {NULL, 0, NULL, 0}};
    struct alx_error err;
    bool flag;
    int option;

    while ((option = cli_option(argc, argv, "", options)) != -1) {
        if (option == '?' || (option == 'o' && !cli_parse_flag("--overwrite", optarg, &flag)) ||
            (option == 'b' && !cli_parse_bandwidth(optarg, &copy->bandwidth_bytes)) ||
            (option == 'w' && !cli_parse_flag("--wait", optarg, &flag))) {
            return false;
        }
        copy->keep = option == 'o' ? !flag : copy->keep;
        copy->async = option == 'a' || (option == 'w' ? !flag : copy->async);
    }
    if (!cli_check_arguments(copy->cli, argc - optind, 2, 2)) {
        return false;
    }
    if (uri_path(copy->cli->conf, argv[optind], copy->from, &err) != ALX_OK ||
        uri_path(copy->cli->conf, argv[optind + 1], copy->to, &err) != ALX_OK) {
        (void)cli_fail(&err);
        return false;
    }
    return cli_fs(copy->cli) != NULL;
}

/* Wait for the job to end and return it. Print an error and return NULL if its state is
 * unavailable. */
static struct alx_job *await_end(struct copy *copy, int64_t id)
{
    uint64_t unavailable_ms = 0;
    struct alx_error err;

    for (;;) {
        struct alx_job *job = NULL;
        enum alx_code code = alx_job_get(copy->cli->fs, id, &job, &err);
        char size[32];

        if (code == ALX_OK && job->state != ALX_JOB_RUNNING && job->state != ALX_JOB_VERIFYING) {
            cli_progress_clear();
            return job;
        }
        if (code == ALX_OK) {
            unavailable_ms = 0;
            cli_progress("%" PRIu64 " files, %s copied%s%s", job->files,
                         cli_size((int64_t)job->bytes, size), job->reason[0] == '\0' ? "" : "; it ",
                         job->reason);
        } else if (!cli_should_retry(&err, &unavailable_ms)) {
            (void)cli_fail(&err);
            return NULL;
        } /* otherwise the next leader resumes the job */
        alx_job_free(job);
        (void)usleep(PAUSE_US); /* a signal only shortens the pause */
    }
}

static void print_copied(void *context, const char *path, bool failed)
{
    (void)context;
    if (!failed) {
        printf("Successfully copied path %s\n", path);
    }
}

/* Print the result like the last line of distributedLoad. */
static void report_json(const struct alx_job *job)
{
    json_t *failures = json_array();

    for (size_t i = 0; i < job->failure_count; i++) {
        (void)json_array_append_new(
            failures, json_pack("{s:o, s:o}", "path", cli_text_json(job->failures[i].path),
                                "reason", cli_text_json(job->failures[i].reason)));
    }
    cli_write_json(stdout, json_pack("{s:s, s:I, s:I, s:I, s:o}", "state",
                                     job->state == ALX_JOB_SUCCEEDED ? "SUCCEEDED"
                                     : job->state == ALX_JOB_STOPPED ? "STOPPED"
                                                                     : "FAILED",
                                     "files", (json_int_t)job->files, "filesFailed",
                                     (json_int_t)job->files_failed, "bytes", (json_int_t)job->bytes,
                                     "failures", failures));
}

static void print_result(struct copy *copy, const struct alx_job *job)
{
    struct alx_error err;

    printf("Get command status information below:\n");
    if (copy->move) {
        printf("%" PRIu64 " files were moved to %s\n", job->files, copy->to);
    } else if (job->files > LISTED_MAX) {
        printf("More than %u files were copied: they are not listed\n", LISTED_MAX);
    } else if (alx_job_files(copy->cli->fs, job->id, print_copied, NULL, &err) != ALX_OK) {
        /* the copy itself is unaffected */
        printf("The copied files cannot be listed: %s\n", err.message);
    }
    printf("Total completed file count is %" PRIu64 ", failed file count is %" PRIu64 "\n",
           job->files, job->files_failed);
    if (job->failure_count > 0) {
        printf("Here are failed files: \n");
    }
    for (size_t i = 0; i < job->failure_count; i++) {
        printf("%s: %s\n", job->failures[i].path, job->failures[i].reason);
    }
    if (job->files_failed > job->failure_count) {
        printf("and %" PRIu64 " others that are not listed\n",
               job->files_failed - job->failure_count);
    }
    if (job->state == ALX_JOB_STOPPED) {
        printf("It was stopped\n");
    }
}

static int copy_all(struct copy *copy)
{
    const struct alx_copy_options options = {.overwrite = !copy->move && !copy->keep,
                                             .bandwidth_bytes = copy->bandwidth_bytes};
    struct alx_fs *fs = copy->cli->fs;
    struct alx_job *job;
    struct alx_error err;
    uint64_t unavailable_ms = 0;
    int64_t id;
    int code;

    while ((copy->move ? alx_job_move : alx_job_copy)(fs, copy->from, copy->to, &options, &id,
                                                      &err) != ALX_OK) {
        if (!cli_should_retry(&err, &unavailable_ms)) {
            return cli_fail(&err);
        }
    }
    if (cli_json()) {
        cli_write_json(stdout, json_pack("{s:o, s:I}", "path", cli_text_json(copy->from), "id",
                                         (json_int_t)id));
    } else {
        printf("Submitted successfully, jobControlId = %" PRId64 "\n", id);
    }
    if (copy->async) {
        return 0;
    }
    (void)fflush(stdout); /* show the job ID before waiting */
    job = await_end(copy, id);
    if (job == NULL) {
        return CLI_FAILED;
    }
    if (cli_json()) {
        report_json(job);
    } else {
        print_result(copy, job);
    }
    code = job->state == ALX_JOB_SUCCEEDED ? 0 : SOME_FAILED;
    alx_job_free(job);
    return code;
}

static int run_copy(struct cli *cli, int argc, char **argv)
{
    struct copy copy = {.cli = cli};

    return parse_arguments(&copy, argc, argv) ? copy_all(&copy) : CLI_FAILED;
}

/* --- distributedMv --- */

/* Find the mount that contains @path, which need not exist. */
static enum alx_code mount_of(struct alx_fs *fs, const char *path, int64_t *out_id,
                              struct alx_error *err)
{
    char at[PATH_BUFFER_BYTES];
    struct alx_status *status;
    enum alx_code code;

    (void)snprintf(at, sizeof(at), "%s", path);
    while ((code = alx_fs_get_status(fs, at, ALX_SYNC_DEFAULT, &status, err)) == ALX_NOT_FOUND &&
           strcmp(at, "/") != 0) {
        path_parent(at, at);
    }
    if (code == ALX_OK) {
        *out_id = status->mount_id;
        alx_status_free(status);
    }
    return code;
}

static int run_move(struct cli *cli, int argc, char **argv)
{
    struct copy copy = {.cli = cli, .move = true};
    int64_t from_id = 0, to_id = 0;
    uint64_t unavailable_ms = 0;
    struct alx_error err;

    if (!parse_arguments(&copy, argc, argv)) {
        return CLI_FAILED;
    }
    while (mount_of(cli->fs, copy.from, &from_id, &err) != ALX_OK ||
           mount_of(cli->fs, copy.to, &to_id, &err) != ALX_OK) {
        if (!cli_should_retry(&err, &unavailable_ms)) {
            return cli_fail(&err);
        }
    }
    if (from_id != to_id) {
        return copy_all(&copy);
    }
    if (alx_fs_rename(cli->fs, copy.from, copy.to, ALX_RENAME_NEW, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (cli_json()) {
        cli_write_json(stdout, json_pack("{s:s, s:b, s:[]}", "state", "SUCCEEDED", "renamed", true,
                                         "failures"));
    } else {
        printf("Renamed %s to %s\n", copy.from, copy.to);
    }
    return 0;
}

const struct cli_command fs_distributed_copy_commands[] = {
    {"distributedCp",
     "distributedCp [--overwrite true|false] [--bandwidth <bytes>] [--async|--wait true|false] "
     "[--active-jobs <n>] [--batch-size <n>] [--json] <path> <path>",
     "Copies a file or directory tree on the workers and waits. --active-jobs and --batch-size are "
     "ignored.",
     run_copy},
    {"distributedMv", "distributedMv [--bandwidth <bytes>] [--json] <path> <path>",
     "Moves a file or directory tree, copying it if the mounts differ.", run_move},
    {NULL, NULL, NULL, NULL},
};
