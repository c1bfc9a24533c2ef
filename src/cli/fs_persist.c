/* `alluxio fs persist`: collect the unpersisted files and empty directories, ask the master to
 * persist a few at a time, and poll until each is in the UFS. A failure is reported and does not
 * stop the others. */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli.h"
#include "common/base/clock.h"

#define PARALLELISM 4
#define TIMEOUT_MS (20 * 60 * 1000)
#define PAUSE_MIN_MS 10u
#define PAUSE_MAX_MS 1000u

struct file {
    char *path;
    bool link; /* a symlink, not to be followed */
    uint64_t start_ms;
};

struct persist {
    struct alx_fs *fs;
    unsigned parallelism;
    int64_t timeout_ms; /* per file; -1: none */
    int64_t wait_ms;    /* delay before the master starts */
    struct file *files;
    size_t count, done;
    bool failed;
};

/* --- Collecting files --- */

static bool add_file(void *context, const struct alx_status *status)
{
    struct persist *persist = context;
    struct file *files;

    /* A non-empty directory is persisted with its children. Its length is the number of
     * children. */
    if (status->persisted || (status->folder && status->length_bytes > 0)) {
        return true;
    }
    files = realloc(persist->files, (persist->count + 1) * sizeof(*files));
    if (files != NULL) {
        persist->files = files;
        files[persist->count].path = strdup(status->path);
        files[persist->count].link = status->link != NULL;
    }
    if (files == NULL || files[persist->count].path == NULL) {
        printf("out of memory\n");
        persist->failed = true;
        return false;
    }
    persist->count++;
    return true;
}

static int add_path(struct cli *cli, const char *path, void *context)
{
    struct alx_list_options options = {.recursive = true, .sync_interval_ms = ALX_SYNC_DEFAULT};
    struct alx_status *status;
    struct alx_error err;

    if (alx_fs_list(cli->fs, path, &options, add_file, context, &err) != ALX_OK ||
        alx_fs_get_status(cli->fs, path, ALX_SYNC_NEVER, &status, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (status->folder) { /* a listing omits the directory itself */
        (void)add_file(context, status);
    }
    alx_status_free(status);
    return 0;
}

/* --- One file --- */

static bool report_failure(struct persist *persist, const struct file *file,
                           const struct alx_error *err)
{
    printf("Failed to persist file %s: %s\n", file->path, err->message);
    persist->failed = true;
    return false;
}

static bool start_persist(struct persist *persist, struct file *file)
{
    struct alx_error err;

    file->start_ms = clock_mono_ms(clock_real());
    alx_fs_set_links(persist->fs, file->link ? ALX_LINKS_NOFOLLOW : ALX_LINKS_SHOWN);
    return alx_fs_persist(persist->fs, file->path, persist->wait_ms, &err) == ALX_OK ||
           report_failure(persist, file, &err);
}

/* Return true if @file is still being persisted. Otherwise print the outcome. */
static bool is_pending(struct persist *persist, const struct file *file)
{
    struct alx_status *status;
    struct alx_error err;
    bool persisted, waits;

    alx_fs_set_links(persist->fs, file->link ? ALX_LINKS_NOFOLLOW : ALX_LINKS_SHOWN);
    /* ALX_SYNC_NEVER asks the master, bypassing the metadata cache and without a metadata sync. */
    if (alx_fs_get_status(persist->fs, file->path, ALX_SYNC_NEVER, &status, &err) != ALX_OK) {
        return report_failure(persist, file, &err);
    }
    persisted = status->persisted;
    waits = strcmp(status->persistence_state, "TO_BE_PERSISTED") == 0;
    if (!persisted && !waits) { /* the data was lost, or the file was replaced */
        (void)alx_fail(&err, ALX_ABORTED, "it is %s", status->persistence_state);
    }
    alx_status_free(status);
    if (persisted) {
        persist->done++;
        printf("(%zu/%zu) Successfully persisted file: %s\n", persist->done, persist->count,
               file->path);
        return false;
    }
    if (!waits) {
        return report_failure(persist, file, &err);
    }
    if (persist->timeout_ms >= 0 &&
        clock_mono_ms(clock_real()) - file->start_ms >= (uint64_t)persist->timeout_ms) {
        printf("Timed out waiting for file to be persisted: %s\n", file->path);
        persist->failed = true;
        return false;
    }
    return true;
}

/* --- All files --- */

static void swap(struct file *a, struct file *b)
{
    struct file other = *a;

    *a = *b;
    *b = other;
}

/* Persist all files. The array holds the running files first, then the finished, then the pending
 * ones. */
static void persist_files(struct persist *persist)
{
    struct file *files = persist->files;
    size_t running = 0, next = 0;
    unsigned pause_ms = PAUSE_MIN_MS;

    while (running > 0 || next < persist->count) {
        while (running < persist->parallelism && next < persist->count) {
            swap(&files[running], &files[next++]);
            running += start_persist(persist, &files[running]);
        }
        (void)usleep(pause_ms * 1000); /* a signal only shortens the pause */
        pause_ms = pause_ms * 2 < PAUSE_MAX_MS ? pause_ms * 2 : PAUSE_MAX_MS;
        for (size_t i = 0; i < running;) {
            if (is_pending(persist, &files[i])) {
                i++;
            } else {
                swap(&files[i], &files[--running]);
                pause_ms = PAUSE_MIN_MS;
            }
        }
    }
}

static bool parse_options(struct persist *persist, int argc, char **argv)
{
    static const struct option options[] = {{"parallelism", required_argument, NULL, 'p'},
                                            {"timeout", required_argument, NULL, 't'},
                                            {"wait", required_argument, NULL, 'w'},
                                            {NULL, 0, NULL, 0}};
    struct alx_error err;
    int option;

    while ((option = cli_option(argc, argv, "p:t:w:", options)) != -1) {
        if (option == '?' ||
            (option == 'p' && !cli_parse_threads("parallelism", optarg, &persist->parallelism))) {
            return false;
        }
        if (option != 'p' &&
            conf_parse_ms(optarg, option == 't' ? &persist->timeout_ms : &persist->wait_ms, &err) !=
                ALX_OK) {
            (void)cli_fail(&err);
            return false;
        }
    }
    if (persist->wait_ms < 0 ||
        (persist->timeout_ms != -1 && persist->wait_ms > persist->timeout_ms)) {
        printf("Persistence initial wait time should be smaller than persist timeout and bigger "
               "than zero\n");
        return false;
    }
    return true;
}

static int run_persist(struct cli *cli, int argc, char **argv)
{
    struct persist persist = {.parallelism = PARALLELISM, .timeout_ms = TIMEOUT_MS};

    if (!parse_options(&persist, argc, argv) || !cli_check_arguments(cli, argc - optind, 1, -1) ||
        cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    persist.fs = cli->fs;
    for (int i = optind; i < argc; i++) {
        if (cli_for_paths(cli, argv[i], add_path, &persist) != 0) {
            persist.failed = true;
        }
    }
    printf("Found %zu files to persist.\n", persist.count);
    persist_files(&persist);
    for (size_t i = 0; i < persist.count; i++) {
        free(persist.files[i].path);
    }
    free(persist.files);
    return persist.failed ? CLI_FAILED : 0;
}

const struct cli_command fs_persist_commands[] = {
    {"persist", "persist [-p|--parallelism <n>] [-t|--timeout <ms>] [-w|--wait <ms>] <path> ...",
     "Writes files to the under file system and waits for completion. -p: files in parallel "
     "(default 4). -t: timeout per file (default 20 min). -w: initial delay (default 0).",
     run_persist},
    {NULL, NULL, NULL, NULL},
};
