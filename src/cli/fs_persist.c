/* `alluxio fs persist`: gathers the files and empty directories that are not persisted, has the master
 * persist a few at a time and asks it how they are until each is in the under file system. One that
 * fails is named; the others go on. */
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
    bool link; /* a symbolic link itself */
    uint64_t begun_ms;
};

struct persist {
    struct alx_fs *fs;
    unsigned parallelism;
    int64_t timeout_ms; /* of one file; -1: none */
    int64_t wait_ms;    /* before the master begins */
    struct file *files;
    size_t count, done;
    bool failed;
};

/* --- What there is to persist --- */

static bool add_file(void *context, const struct alx_status *status)
{
    struct persist *persist = context;
    struct file *files;

    /* A directory comes with what is in it; its length is the number of that. */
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
    if (status->folder) { /* a listing has what is in it alone */
        (void)add_file(context, status);
    }
    alx_status_free(status);
    return 0;
}

/* --- One file --- */

static bool fail(struct persist *persist, const struct file *file, const struct alx_error *err)
{
    printf("Failed to persist file %s: %s\n", file->path, err->message);
    persist->failed = true;
    return false;
}

static bool begin(struct persist *persist, struct file *file)
{
    struct alx_error err;

    file->begun_ms = clock_mono_ms(clock_real());
    alx_fs_set_links(persist->fs, file->link ? ALX_LINKS_MEANT : ALX_LINKS_SHOWN);
    return alx_fs_persist(persist->fs, file->path, persist->wait_ms, &err) == ALX_OK ||
           fail(persist, file, &err);
}

/* False, after saying how it went, when there is nothing more to wait for. */
static bool still_waits(struct persist *persist, const struct file *file)
{
    struct alx_status *status;
    struct alx_error err;
    bool persisted, waits;

    alx_fs_set_links(persist->fs, file->link ? ALX_LINKS_MEANT : ALX_LINKS_SHOWN);
    /* -1: the master's word, neither out of the metadata cache nor compared with what is there. */
    if (alx_fs_get_status(persist->fs, file->path, ALX_SYNC_NEVER, &status, &err) != ALX_OK) {
        return fail(persist, file, &err);
    }
    persisted = status->persisted;
    waits = strcmp(status->persistence_state, "TO_BE_PERSISTED") == 0;
    if (!persisted && !waits) { /* its data were lost, or it is another file by now */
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
        return fail(persist, file, &err);
    }
    if (persist->timeout_ms >= 0 &&
        clock_mono_ms(clock_real()) - file->begun_ms >= (uint64_t)persist->timeout_ms) {
        printf("Timed out waiting for file to be persisted: %s\n", file->path);
        persist->failed = true;
        return false;
    }
    return true;
}

/* --- All --- */

static void swap(struct file *a, struct file *b)
{
    struct file other = *a;

    *a = *b;
    *b = other;
}

/* Those that run come first in the array, then what is over, then what has not begun. */
static void persist_files(struct persist *persist)
{
    struct file *files = persist->files;
    size_t running = 0, next = 0;
    unsigned pause_ms = PAUSE_MIN_MS;

    while (running > 0 || next < persist->count) {
        while (running < persist->parallelism && next < persist->count) {
            swap(&files[running], &files[next++]);
            running += begin(persist, &files[running]);
        }
        (void)usleep(pause_ms * 1000); /* a signal only makes it shorter */
        pause_ms = pause_ms * 2 < PAUSE_MAX_MS ? pause_ms * 2 : PAUSE_MAX_MS;
        for (size_t i = 0; i < running;) {
            if (still_waits(persist, &files[i])) {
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
     "Writes files to the under file system, and waits until they are there: -p files at a time "
     "(4), at most -t for each (20 min). The master begins after -w (0).",
     run_persist},
    {NULL, NULL, NULL, NULL},
};
