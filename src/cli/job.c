/* `alluxio job`: show the master's jobs in the format that Alluxio's shell uses for its job
 * master. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli.h"
#include "client/admin/admin.h"

/* Parse a job ID. Print an error and return false if invalid. */
static bool parse_id(const char *text, int64_t *out)
{
    char *end;

    errno = 0;
    *out = strtoll(text, &end, 10);
    if (errno != 0 || end == text || *end != '\0') {
        printf("Arg %s is not type long\n", text);
        return false;
    }
    return true;
}

/* Parse the job ID that is a command's only argument. Print an error and return false if
 * invalid. */
static bool parse_id_argument(struct cli *cli, int argc, char **argv, int64_t *out)
{
    return cli_check_arguments(cli, argc - optind, 1, 1) && parse_id(argv[optind], out) &&
           cli_fs(cli) != NULL;
}

static void print_job(void *context, const struct alx_job_info *job)
{
    struct cli_record record;

    (void)context;
    cli_record_begin(&record);
    cli_put_number(&record, "ID", "id", job->id, NULL);
    cli_put_text(&record, "Name", "name", job->name);
    cli_put_text(&record, "Description", "description", job->description);
    cli_put_text(&record, "Status", "status", job->status);
    if (job->error[0] != '\0') {
        cli_put_text(&record, "Error", "errorMessage", job->error);
    }
    cli_put_json(&record, "lastUpdated", json_integer((json_int_t)job->updated_ms));
    cli_record_end(&record);
}

static void print_line(void *context, const struct alx_job_info *job)
{
    if (cli_json()) {
        print_job(context, job);
        return;
    }
    printf("%-15" PRId64 " %-10s %-10s\n", job->id, job->name, job->status);
}

static void print_long_line(void *context, const struct alx_job_info *job)
{
    (void)context;
    printf("%-16" PRId64 "  %-7s  %-9s  %s\n", job->id, job->name, job->status, job->description);
}

static int run_ls(struct cli *cli, int argc, char **argv)
{
    bool is_long = isatty(STDOUT_FILENO); /* scripts get Alluxio's format */
    struct alx_error err;
    int option;

    while ((option = cli_option(argc, argv, "l", NULL)) == 'l') {
        is_long = true;
    }
    if (option != -1 || !cli_check_arguments(cli, argc - optind, 0, 0) || cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    is_long = is_long && !cli_json();
    if (is_long) {
        printf("%-16s  %-7s  %-9s  %s\n", "ID", "TYPE", "STATUS", "DESCRIPTION");
    }
    return alx_job_list(cli->fs, is_long ? print_long_line : print_line, NULL, &err) == ALX_OK
               ? 0
               : cli_fail(&err);
}

/* Print @err, using Alluxio's wording for NOT_FOUND. */
static int print_job_error(const struct alx_error *err, const char *what, int64_t id)
{
    struct alx_error reworded;

    if (err->code != ALX_NOT_FOUND) {
        return cli_fail(err);
    }
    (void)alx_fail(&reworded, ALX_NOT_FOUND, "Failed to %s the job %" PRId64, what, id);
    return cli_fail(&reworded);
}

static int run_stat(struct cli *cli, int argc, char **argv)
{
    struct alx_error err;
    int64_t id;
    int option;

    /* -v is ignored: jobs have no tasks */
    while ((option = cli_option(argc, argv, "v", NULL)) != -1) {
        if (option != 'v') {
            return CLI_FAILED;
        }
    }
    if (!parse_id_argument(cli, argc, argv, &id)) {
        return CLI_FAILED;
    }
    return alx_job_info(cli->fs, id, print_job, NULL, &err) == ALX_OK
               ? 0
               : print_job_error(&err, "get status of", id);
}

static int run_cancel(struct cli *cli, int argc, char **argv)
{
    struct alx_error err;
    int64_t id;
    bool stopped;

    if (cli_option(argc, argv, "", NULL) != -1 || !parse_id_argument(cli, argc, argv, &id)) {
        return CLI_FAILED;
    }
    return alx_job_cancel(cli->fs, id, &stopped, &err) == ALX_OK
               ? 0
               : print_job_error(&err, "cancel", id);
}

/* --- getCmdStatus --- */

struct command_status {
    size_t done, failed;
    FILE *failures; /* buffered lines, printed last */
};

static void count_file(void *context, const char *path, bool failed)
{
    struct command_status *status = context;

    if (failed) {
        status->failed++;
        (void)fprintf(status->failures, "%s\n", path);
    } else {
        status->done++;
        printf("Successfully loaded path %s\n", path);
    }
}

static int run_command_status(struct cli *cli, int argc, char **argv)
{
    struct command_status status = {0};
    char *failures = NULL;
    size_t bytes;
    struct alx_error err;
    enum alx_code code;
    int64_t id;

    if (cli_option(argc, argv, "", NULL) != -1 || !parse_id_argument(cli, argc, argv, &id)) {
        return CLI_FAILED;
    }
    status.failures = open_memstream(&failures, &bytes);
    if (status.failures == NULL) {
        printf("out of memory\n");
        return CLI_FAILED;
    }
    printf("Get command status information below:\n");
    code = alx_job_files(cli->fs, id, count_file, &status, &err);
    if (fclose(status.failures) != 0 && code == ALX_OK) {
        code = alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (code == ALX_OK) {
        printf("Total completed file count is %zu, failed file count is %zu\n", status.done,
               status.failed);
        printf("%s%s", status.failed > 0 ? "Failed files are:\n" : "", failures);
    }
    free(failures);
    return code == ALX_OK ? 0 : print_job_error(&err, "get status of", id);
}

const struct cli_command cli_job_commands[] = {
    {"cancel", "cancel <id>", "Cancels a job.", run_cancel},
    {"getCmdStatus", "getCmdStatus <jobControlId>",
     "Lists the completed and failed files of a distributed command.", run_command_status},
    {"leader", "leader [--json]", "Prints the host of the master that runs the jobs.", cli_leader},
    {"ls", "ls [-l] [--json]", "Lists running and recently finished jobs.", run_ls},
    {"stat", "stat [-v] [--json] <id>", "Shows the status of a job.", run_stat},
    {NULL, NULL, NULL, NULL},
};

/* --- fsadmin report jobservice --- */

#define LISTED_MAX 10u

struct line {
    int64_t id, updated_ms;
    char name[16], status[16];
};

struct lines {
    struct line *all;
    size_t count;
    bool no_memory;
};

static void keep_line(void *context, const struct alx_job_info *job)
{
    struct lines *lines = context;
    struct line *grown = realloc(lines->all, (lines->count + 1) * sizeof(*grown));

    if (grown == NULL) {
        lines->no_memory = true;
        return;
    }
    lines->all = grown;
    struct line *line = &lines->all[lines->count++];
    *line = (struct line){.id = job->id, .updated_ms = job->updated_ms};
    (void)snprintf(line->name, sizeof(line->name), "%s", job->name);
    (void)snprintf(line->status, sizeof(line->status), "%s", job->status);
}

static int newest_first(const void *a, const void *b)
{
    const struct line *one = a, *other = b;

    return (one->updated_ms < other->updated_ms) - (one->updated_ms > other->updated_ms);
}

/* Job IDs increase over time. */
static int oldest_first(const void *a, const void *b)
{
    const struct line *one = a, *other = b;

    return (one->id > other->id) - (one->id < other->id);
}

/* Print the first jobs with @status, or with any status if NULL. */
static void print_lines(const struct cli *cli, const char *title, const struct lines *lines,
                        const char *status)
{
    unsigned listed = 0;
    char date[64];

    printf("\n%u %s:\n", LISTED_MAX, title);
    for (size_t i = 0; i < lines->count && listed < LISTED_MAX; i++) {
        const struct line *line = &lines->all[i];

        if (status == NULL || strcmp(line->status, status) == 0) {
            printf("Timestamp: %-29s Id: %-19" PRId64 " Name: %-19s Status: %s\n",
                   cli_date(cli, line->updated_ms, date), line->id, line->name, line->status);
            listed++;
        }
    }
}

static void print_worker(void *context, const struct alx_worker *worker)
{
    (void)context;
    printf("Worker: %s\n", worker->host);
}

int cli_report_jobs(struct cli *cli)
{
    static const char *const statuses[] = {"CREATED", "CANCELED", "FAILED", "RUNNING", "COMPLETED"};
    struct lines lines = {0};
    struct alx_error err;
    enum alx_code code;

    if (cli_json()) {
        return alx_job_list(cli->fs, print_line, NULL, &err) == ALX_OK ? 0 : cli_fail(&err);
    }
    code = alx_admin_workers(cli->fs, ALX_WORKERS_LIVE, NULL, print_worker, NULL, &err);

    if (code == ALX_OK) {
        code = alx_job_list(cli->fs, keep_line, &lines, &err);
    }
    if (code == ALX_OK && lines.no_memory) {
        code = alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    printf("\n");
    for (size_t s = 0; code == ALX_OK && s < sizeof(statuses) / sizeof(statuses[0]); s++) {
        size_t count = 0;

        for (size_t i = 0; i < lines.count; i++) {
            count += strcmp(lines.all[i].status, statuses[s]) == 0;
        }
        printf("Status: %-9s Count: %zu\n", statuses[s], count);
    }
    if (code == ALX_OK && lines.count > 0) {
        qsort(lines.all, lines.count, sizeof(lines.all[0]), newest_first);
    }
    if (code == ALX_OK) {
        print_lines(cli, "Most Recently Modified Jobs", &lines, NULL);
        print_lines(cli, "Most Recently Failed Jobs", &lines, "FAILED");
        if (lines.count > 0) {
            qsort(lines.all, lines.count, sizeof(lines.all[0]), oldest_first);
        }
        print_lines(cli, "Longest Running Jobs", &lines, "RUNNING");
    }
    free(lines.all);
    return code == ALX_OK ? 0 : cli_fail(&err);
}
