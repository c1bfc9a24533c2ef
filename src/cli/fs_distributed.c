/* `alluxio fs distributedLoad`: submit a job for each path and show progress until all have ended.
 * The master runs the jobs, so they continue if this command is interrupted. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <jansson.h>

#include "alluxd/jobs.h"
#include "cli/cli.h"
#include "common/base/array.h"
#include "common/base/clock.h"
#include "common/base/map.h"
#include "common/base/path.h"

#define SOME_FAILED 1
#define CONCURRENT_JOBS 8u /* concurrent jobs with --index */
#define PAUSE_MIN_MS 5u    /* between status polls */
#define PAUSE_MAX_MS 500u
#define JSON_PAUSE_MS 1000u
#define NAMES_MAX 10000u /* per host list */
#define NAMED_MAX 100u   /* failed files listed, over all jobs */
#define BAR_WIDTH 30
#define BASE_ACL_ENTRIES 3u /* the entries implied by the mode */

/* The first failed files. */
struct named {
    struct text_list paths, reasons;
};

enum worker_list { HOSTS, EXCLUDED_HOSTS, LOCALITIES, EXCLUDED_LOCALITIES, WORKER_LISTS };

struct command {
    struct cli *cli;
    struct text_list workers[WORKER_LISTS];
    struct text_list paths;
    struct alx_load_options options;
    bool index, async, json;
    uint64_t began_ms;       /* monotonic */
    uint64_t unavailable_ms; /* see cli_should_retry() */
    /* Totals of the finished jobs. */
    uint64_t files, bytes, failed;
    uint64_t unsubmitted;             /* paths in @failed that never got a job */
    struct named named, named_before; /* @named_before: from before the final check */
    struct text_list begun;           /* paths whose jobs got as far as loading files */
    bool trouble;                     /* a job did not succeed */
    bool refused;                     /* the paths do not fit in the cache together */
    bool crowded;                     /* a job may have evicted another job's data */
    int64_t end_ms;                   /* end time of the last job */
    json_t *failures;                 /* --json */
};

struct running {
    int64_t id; /* 0: unused slot */
    const char *path;
    struct alx_job *job; /* latest status; NULL before the first poll */
};

/* --- Options --- */

static bool add_name(struct text_list *to, const char *name)
{
    if (!text_list_add(to, name)) {
        printf("out of memory\n");
        return false;
    }
    return true;
}

static bool add_names(struct text_list *to, const char *list)
{
    char *copy = strdup(list), *rest = copy;
    bool good = copy != NULL;

    for (char *name; good && (name = strsep(&rest, ",")) != NULL;) {
        good = name[0] == '\0' || add_name(to, name);
    }
    free(copy);
    return good;
}

/* Read names from @file, one per line. */
static bool read_names(struct text_list *to, const char *file)
{
    FILE *in = fopen(file, "re");
    char *line = NULL;
    size_t capacity = 0;
    bool good = in != NULL;

    if (in == NULL) {
        printf("%s: %s\n", file, strerror(errno));
        return false;
    }
    while (good && getline(&line, &capacity, in) >= 0) {
        line[strcspn(line, "\r\n")] = '\0';
        good = line[0] == '\0' || add_name(to, line);
    }
    if (good && ferror(in) != 0) {
        printf("%s: read error\n", file);
        good = false;
    }
    free(line);
    (void)fclose(in); /* read-only */
    return good;
}

enum option_letter {
    HOST_LIST = 256, /* followed by one value per worker list; so is HOST_FILE */
    HOST_FILE = HOST_LIST + WORKER_LISTS,
    REPLICATION = HOST_FILE + WORKER_LISTS,
    BANDWIDTH,
    VERIFY,
    PARTIAL_LISTING,
    INDEX,
    WAIT,
    ASYNC,
    IGNORED,
};

static const struct option options[] = {
    {"hosts", required_argument, NULL, HOST_LIST + HOSTS},
    {"excluded-hosts", required_argument, NULL, HOST_LIST + EXCLUDED_HOSTS},
    {"locality", required_argument, NULL, HOST_LIST + LOCALITIES},
    {"excluded-locality", required_argument, NULL, HOST_LIST + EXCLUDED_LOCALITIES},
    {"host-file", required_argument, NULL, HOST_FILE + HOSTS},
    {"excluded-host-file", required_argument, NULL, HOST_FILE + EXCLUDED_HOSTS},
    {"locality-file", required_argument, NULL, HOST_FILE + LOCALITIES},
    {"excluded-locality-file", required_argument, NULL, HOST_FILE + EXCLUDED_LOCALITIES},
    {"replication", required_argument, NULL, REPLICATION},
    {"bandwidth", required_argument, NULL, BANDWIDTH},
    {"verify", no_argument, NULL, VERIFY},
    {"partial-listing", no_argument, NULL, PARTIAL_LISTING},
    {"index", no_argument, NULL, INDEX},
    {"wait", required_argument, NULL, WAIT},
    {"async", no_argument, NULL, ASYNC},
    /* Accepted for compatibility. The master divides the work itself, and always skips cached
     * files. */
    {"active-jobs", required_argument, NULL, IGNORED},
    {"batch-size", required_argument, NULL, IGNORED},
    {"passive-cache", no_argument, NULL, IGNORED},
    {"direct-cache", no_argument, NULL, IGNORED},
    {"skip-if-exists", no_argument, NULL, IGNORED},
    {NULL, 0, NULL, 0}};

static bool parse_replication(struct command *command, const char *text)
{
    char *end;
    unsigned long copies = strtoul(text, &end, 10);

    if (text[0] < '0' || text[0] > '9' || *end != '\0' || copies == 0 || copies > 1000) {
        printf("--replication %s: expected a number of replicas\n", text);
        return false;
    }
    command->options.replication = (unsigned)copies;
    return true;
}

static bool parse_option(struct command *command, int option)
{
    bool wait;

    if (option >= HOST_LIST && option < HOST_FILE) {
        return add_names(&command->workers[option - HOST_LIST], optarg);
    }
    if (option >= HOST_FILE && option < REPLICATION) {
        return read_names(&command->workers[option - HOST_FILE], optarg);
    }
    switch (option) {
    case REPLICATION:
        return parse_replication(command, optarg);
    case BANDWIDTH:
        return cli_parse_bandwidth(optarg, &command->options.bandwidth_bytes);
    case VERIFY:
        command->options.verify = true;
        return true;
    case PARTIAL_LISTING:
        command->options.partial_listing = true;
        return true;
    case INDEX:
        command->index = true;
        return true;
    case WAIT:
        if (!cli_parse_flag("--wait", optarg, &wait)) {
            return false;
        }
        command->async = !wait;
        return true;
    case ASYNC:
        command->async = true;
        return true;
    case IGNORED:
        return true;
    default:
        return false;
    }
}

static bool parse_arguments(struct command *command, int argc, char **argv)
{
    const struct text_list *workers = command->workers;
    int option;

    while ((option = cli_option(argc, argv, "", options)) != -1) {
        if (!parse_option(command, option)) {
            return false;
        }
    }
    if (!cli_check_arguments(command->cli, argc - optind, 1, 1)) {
        return false;
    }
    if (workers[HOSTS].count + workers[LOCALITIES].count > 0 &&
        workers[EXCLUDED_HOSTS].count + workers[EXCLUDED_LOCALITIES].count > 0) {
        printf("Workers can be either included or excluded, not both\n");
        return false;
    }
    for (size_t i = 0; i < WORKER_LISTS; i++) {
        if (workers[i].count > NAMES_MAX) {
            printf("A list of more than %u workers\n", NAMES_MAX);
            return false;
        }
    }
    command->options.hosts = (const char *const *)workers[HOSTS].items;
    command->options.localities = (const char *const *)workers[LOCALITIES].items;
    command->options.excluded_hosts = (const char *const *)workers[EXCLUDED_HOSTS].items;
    command->options.excluded_localities = (const char *const *)workers[EXCLUDED_LOCALITIES].items;
    return command->index ? read_names(&command->paths, argv[optind])
                          : add_name(&command->paths, argv[optind]);
}

/* --- Progress --- */

struct sums {
    uint64_t files, files_total, bytes, bytes_total, failed, run_ms;
};

static struct sums sum_up(const struct command *command, const struct running *all)
{
    struct sums sums = {
        .files = command->files, .bytes = command->bytes, .failed = command->failed};

    sums.files_total = sums.files;
    sums.bytes_total = sums.bytes;
    for (size_t i = 0; i < CONCURRENT_JOBS; i++) {
        const struct alx_job *job = all[i].job;

        if (all[i].id != 0 && job != NULL) {
            sums.files += job->files;
            sums.bytes += job->bytes;
            sums.failed += job->files_failed;
            sums.files_total += job->files_total;
            sums.bytes_total += job->bytes_total;
            sums.run_ms = job->run_ms > sums.run_ms ? job->run_ms : sums.run_ms;
        }
    }
    return sums;
}

/* Estimate the remaining seconds; 0 if unknown. */
static uint64_t seconds_left(const struct sums *sums)
{
    uint64_t left = sums->bytes_total > sums->bytes ? sums->bytes_total - sums->bytes : 0;

    return sums->bytes == 0
               ? 0
               : (uint64_t)((double)left * (double)sums->run_ms / 1000 / (double)sums->bytes);
}

static int64_t bytes_per_second(const struct sums *sums)
{
    return sums->run_ms == 0 ? 0 : (int64_t)(sums->bytes * 1000 / sums->run_ms);
}

static void show_bar(const struct sums *sums)
{
    char bytes[32], total[32], rate[32], bar[BAR_WIDTH + 1];
    uint64_t left_s = seconds_left(sums);
    int filled;

    if (sums->bytes_total <= sums->bytes) { /* total unknown, or nearly done */
        cli_progress("%" PRIu64 " files, %s loaded, %s/s", sums->files,
                     cli_size((int64_t)sums->bytes, bytes), cli_size(bytes_per_second(sums), rate));
        return;
    }
    filled = (int)(BAR_WIDTH * (double)sums->bytes / (double)sums->bytes_total);
    memset(bar, ' ', BAR_WIDTH);
    memset(bar, '#', (size_t)filled);
    bar[BAR_WIDTH] = '\0';
    cli_progress("[%s] %" PRIu64 " of %" PRIu64 " files, %s of %s, %s/s, %" PRIu64 ":%02u left",
                 bar, sums->files, sums->files_total, cli_size((int64_t)sums->bytes, bytes),
                 cli_size((int64_t)sums->bytes_total, total),
                 cli_size(bytes_per_second(sums), rate), left_s / 60, (unsigned)(left_s % 60));
}

/* Print the progress as one line of JSON. */
static void print_json(const struct sums *sums, const char *state, json_t *failures)
{
    json_t *root = json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "state", state, "files",
                             (json_int_t)sums->files, "filesTotal", (json_int_t)sums->files_total,
                             "filesFailed", (json_int_t)sums->failed, "bytes",
                             (json_int_t)sums->bytes, "bytesTotal", (json_int_t)sums->bytes_total,
                             "bytesPerSecond", (json_int_t)bytes_per_second(sums), "secondsLeft",
                             (json_int_t)seconds_left(sums));

    if (failures != NULL) {
        (void)json_object_set(root, "failures", failures);
    }
    cli_write_json(stdout, root);
    (void)fflush(stdout); /* the reader needs progress promptly */
}

static void show_progress(const struct command *command, const struct running *all)
{
    static uint64_t last_ms;
    uint64_t now_ms = clock_mono_ms(clock_real());
    struct sums sums = sum_up(command, all);

    if (!command->json) {
        show_bar(&sums);
    } else if (now_ms >= last_ms + JSON_PAUSE_MS) {
        last_ms = now_ms;
        print_json(&sums, "RUNNING", NULL);
    }
}

/* --- Several paths together --- */

struct lengths {
    uint64_t cached_bytes, other_bytes;
};

/* State for summing the file sizes of one path. Read access is checked with the master only for the
 * first file where it is in doubt (@sample). The result applies to files with the same permissions;
 * other doubtful files are not counted. */
struct summing {
    const struct command *command;
    struct lengths *readable, doubtful;
    struct alx_status *sample;
};

static bool has_same_permissions(const struct alx_status *one, const struct alx_status *other)
{
    return one->mode == other->mode && one->acl_count <= BASE_ACL_ENTRIES &&
           other->acl_count <= BASE_ACL_ENTRIES && strcmp(one->owner, other->owner) == 0 &&
           strcmp(one->group, other->group) == 0;
}

/* Return the sum that @status counts towards, or NULL. */
static struct lengths *sum_for(struct summing *summing, const struct alx_status *status)
{
    if (((status->mode & 0444) == 0444 && status->acl_count <= BASE_ACL_ENTRIES) ||
        alx_fs_may_as_owner(summing->command->cli->fs, status, R_OK)) {
        return summing->readable;
    }
    if (summing->sample == NULL) {
        summing->sample = alx_status_ref(status);
    }
    return has_same_permissions(status, summing->sample) ? &summing->doubtful : NULL;
}

static bool add_length(void *context, const struct alx_status *status)
{
    struct summing *summing = context;
    bool cached = status->in_alluxio_percentage > 0, elsewhere = false;
    struct lengths *sum;

    /* it may be cached on a worker that is not selected */
    for (size_t i = 0; i < WORKER_LISTS; i++) {
        elsewhere |= summing->command->workers[i].count > 0;
    }
    if (status->folder || status->link != NULL || !status->persisted ||
        (cached && (status->pinned || status->replication_min > 0 || elsewhere))) {
        return true;
    }
    sum = sum_for(summing, status);
    if (sum != NULL && status->in_alluxio_percentage == 100) {
        sum->cached_bytes += status->length_bytes;
    } else if (sum != NULL) {
        sum->other_bytes += status->length_bytes;
    }
    return true;
}

/* Add the file sizes under @path to @sum. Return false if no master is reachable. */
static bool add_lengths(const struct command *command, const char *path, struct lengths *sum)
{
    const struct alx_list_options how = {.recursive = true, .sync_interval_ms = ALX_SYNC_DEFAULT};
    struct summing summing = {.command = command, .readable = sum};
    struct alx_error err;
    enum alx_code code = alx_fs_list(command->cli->fs, path, &how, add_length, &summing, &err);

    if (code == ALX_OK && summing.sample != NULL) {
        code = alx_fs_check_access(command->cli->fs, summing.sample->path, R_OK, &err);
    }
    if (code == ALX_OK) {
        sum->cached_bytes += summing.doubtful.cached_bytes;
        sum->other_bytes += summing.doubtful.other_bytes;
    }
    alx_status_free(summing.sample);
    return code != ALX_UNAVAILABLE;
}

/* Return the cache space needed for @sum. If the cached files are longer than the workers' used
 * space, they are sparse and their real size is unknown. */
static uint64_t space_needed(struct alx_fs *fs, const struct lengths *sum)
{
    struct alx_space space;
    struct alx_error err;
    bool known = sum->cached_bytes > 0 && alx_fs_space(fs, &space, &err) == ALX_OK &&
                 sum->cached_bytes <= (uint64_t)space.used_bytes;

    return sum->other_bytes + (known ? sum->cached_bytes : 0);
}

static bool is_below_any(const struct map *paths, const char *path)
{
    char above[PATH_BUFFER_BYTES];

    (void)snprintf(above, sizeof(above), "%s", path);
    while (strcmp(above, "/") != 0) {
        path_parent(above, above);
        if (map_get_text(paths, above, strlen(above)) != NULL) {
            return true;
        }
    }
    return false;
}

/* Compute the space needed by all paths together, since each job counts only its own path. A file
 * counts once even if several paths cover it. A path that cannot be listed is skipped; its job
 * reports the error. */
static void sum_up_lengths(struct command *command)
{
    char path[PATH_BUFFER_BYTES];
    struct lengths sum = {0};
    struct text_list normal = {0};
    struct map known = {0};
    struct alx_error err = {0};
    bool good = true;

    for (size_t i = 0; good && i < command->paths.count; i++) {
        if (uri_path(command->cli->conf, command->paths.items[i], path, &err) == ALX_OK &&
            map_get_text(&known, path, strlen(path)) == NULL) {
            good = add_name(&normal, path) &&
                   map_put_text(&known, normal.items[normal.count - 1], strlen(path), command);
        }
    }
    for (size_t i = 0; good && i < normal.count; i++) {
        cli_progress("counting %s", normal.items[i]);
        good = is_below_any(&known, normal.items[i]) || add_lengths(command, normal.items[i], &sum);
    }
    command->options.together_bytes = space_needed(command->cli->fs, &sum);
    map_deinit(&known);
    text_list_deinit(&normal);
}

/* --- Jobs --- */

static void report_failure(struct command *command, const char *path, const char *reason)
{
    if (command->json) {
        (void)json_array_append_new(command->failures,
                                    json_pack("{s:s, s:s}", "path", path, "reason", reason));
        return;
    }
    cli_progress_clear();
    printf("%s: %s\n", path, reason);
}

/* Submit the job for @path. Report the error and return false on failure. */
static bool submit_job(struct command *command, const char *path, struct running *running)
{
    struct alx_error err;
    enum alx_code code;
    bool is_new;

    do {
        code = alx_job_load(command->cli->fs, path, &command->options, &running->id, &is_new, &err);
    } while (code != ALX_OK && cli_should_retry(&err, &command->unavailable_ms));
    if (code != ALX_OK) {
        running->id = 0;
        command->trouble = true;
        command->failed++;
        command->unsubmitted++;
        report_failure(command, path, err.message);
        return false;
    }
    running->path = path;
    command->unavailable_ms = 0;
    if (command->async && command->json) {
        cli_write_json(stdout, json_pack("{s:o, s:I}", "path", cli_text_json(path), "id",
                                         (json_int_t)running->id));
    } else if (command->async) {
        printf("%s: submitted as job %" PRId64 "\n", path, running->id);
    }
    return true;
}

/* Record a failed file. The final check sees only that a file is missing, so prefer the reason from
 * its failed load. */
static void record_failure(struct command *command, const struct alx_job_failure *failure)
{
    const struct named *before = &command->named_before;
    struct named *named = &command->named;
    const char *reason = failure->reason;

    for (size_t i = 0; i < before->reasons.count; i++) {
        if (strcmp(before->paths.items[i], failure->path) == 0) {
            reason = before->reasons.items[i];
        }
    }
    if (named->paths.count < NAMED_MAX && named->paths.count == named->reasons.count) {
        /* If out of memory, this and later failures are counted but not listed. */
        (void)(add_name(&named->paths, failure->path) && add_name(&named->reasons, reason));
    }
}

static void free_named(struct named *named)
{
    text_list_deinit(&named->paths);
    text_list_deinit(&named->reasons);
}

static void record_result(struct command *command, struct running *running)
{
    const struct alx_job *job = running->job;

    command->crowded |= job->crowded;
    command->end_ms = job->end_ms > command->end_ms ? job->end_ms : command->end_ms;
    command->files += job->files;
    command->bytes += job->bytes;
    command->failed += job->files_failed;
    for (size_t i = 0; i < job->failure_count; i++) {
        record_failure(command, &job->failures[i]);
    }
    if (job->state == ALX_JOB_SUCCEEDED ||
        (job->state == ALX_JOB_FAILED && job->files_failed > 0)) {
        command->trouble |= !add_name(&command->begun, running->path);
    }
    if (job->state != ALX_JOB_SUCCEEDED) {
        command->trouble = true;
        if (job->files_failed == 0) { /* it never started, or was stopped */
            report_failure(command, running->path,
                           job->state == ALX_JOB_STOPPED ? "it was stopped" : job->reason);
        }
    }
}

/* Poll a job. Return true if it is still running. */
static bool poll_job(struct command *command, struct running *running)
{
    struct alx_job *job;
    struct alx_error err;

    if (alx_job_get(command->cli->fs, running->id, &job, &err) == ALX_OK) {
        alx_job_free(running->job);
        running->job = job;
        command->unavailable_ms = 0;
        if (command->options.together_bytes > 0 && (job->fits || job->refused || job->files > 0)) {
            command->options.together_bytes = 0;
            command->refused = job->refused;
        }
        if (job->state == ALX_JOB_RUNNING || job->state == ALX_JOB_VERIFYING) {
            return true;
        }
        record_result(command, running);
    } else if (cli_should_retry(&err, &command->unavailable_ms)) {
        return true; /* the next leader resumes the job */
    } else {
        command->trouble = true;
        report_failure(command, running->path, err.message);
    }
    alx_job_free(running->job);
    *running = (struct running){0};
    return false;
}

/* Sleep in proportion to the elapsed @ms, so that a short job's end is noticed quickly. */
static void pause_after(uint64_t ms)
{
    uint64_t pause_ms = ms / 16;

    pause_ms = pause_ms < PAUSE_MIN_MS ? PAUSE_MIN_MS : pause_ms;
    pause_ms = pause_ms > PAUSE_MAX_MS ? PAUSE_MAX_MS : pause_ms;
    (void)usleep((unsigned)pause_ms * 1000); /* a signal only shortens the pause */
}

static bool is_throttled(const struct command *command)
{
    return command->options.bandwidth_bytes > 0 && command->options.look_at_ms == 0;
}

/* Return true if the bandwidth limit allows the next job. The master throttles within a job, but
 * not its first bytes, so the next job is delayed to account for them. */
static bool is_next_due(const struct command *command)
{
    uint64_t ms = clock_mono_ms(clock_real()) - command->began_ms;

    return !is_throttled(command) ||
           (double)command->bytes * 1000 <= (double)command->options.bandwidth_bytes * (double)ms;
}

static void run_all(struct command *command)
{
    struct running all[CONCURRENT_JOBS] = {0};
    size_t at_once =
        is_throttled(command) ? 1 : CONCURRENT_JOBS; /* each job gets the full bandwidth */
    size_t next = 0, running;
    uint64_t begin_ms = clock_mono_ms(clock_real());

    do {
        running = 0;
        for (size_t i = 0; i < at_once; i++) {
            if (all[i].id != 0 && !poll_job(command, &all[i])) {
                begin_ms = clock_mono_ms(clock_real());
            }
            next = command->refused ? command->paths.count : next;
            /* The first job must find space for all paths before the others start. */
            while (all[i].id == 0 && next < command->paths.count && is_next_due(command) &&
                   (i == 0 || command->options.together_bytes == 0)) {
                if (submit_job(command, command->paths.items[next++], &all[i]) && command->async) {
                    all[i].id = 0;
                }
            }
            running += all[i].id != 0;
        }
        if (running > 0 || next < command->paths.count) {
            show_progress(command, all);
            pause_after(clock_mono_ms(clock_real()) - begin_ms);
        }
    } while (running > 0 || next < command->paths.count);
}

/* Check all paths again and recount the files. Each job verified only its own path when it ended,
 * and its data may have been evicted since. */
static void recheck_all(struct command *command)
{
    command->options.look_at_ms = command->end_ms;
    command->options.together_bytes = 0;
    command->files = 0;
    command->failed = command->unsubmitted;
    command->named_before = command->named;
    command->named = (struct named){0};
    text_list_deinit(&command->paths);
    command->paths = command->begun;
    command->begun = (struct text_list){0};
    run_all(command);
}

static void print_summary(struct command *command)
{
    const struct sums sums = {.files = command->files,
                              .files_total = command->files + command->failed,
                              .bytes = command->bytes,
                              .bytes_total = command->bytes,
                              .failed = command->failed,
                              .run_ms = clock_mono_ms(clock_real()) - command->began_ms};
    const struct named *named = &command->named;
    uint64_t unnamed = command->failed - command->unsubmitted - named->reasons.count;
    char size[32];

    cli_progress_clear();
    for (size_t i = 0; i < named->reasons.count; i++) {
        report_failure(command, named->paths.items[i], named->reasons.items[i]);
    }
    if (command->json) {
        print_json(&sums, command->trouble ? "FAILED" : "SUCCEEDED", command->failures);
        return;
    }
    if (unnamed > 0) {
        printf("and %" PRIu64 " others that are not listed\n", unnamed);
    }
    printf("Completed count is %" PRIu64 ", failed count is %" PRIu64 "; %s loaded\n",
           command->files, command->failed, cli_size((int64_t)command->bytes, size));
}

static int run_distributed_load(struct cli *cli, int argc, char **argv)
{
    struct command command = {
        .cli = cli, .json = cli_json(), .began_ms = clock_mono_ms(clock_real())};
    int code = CLI_FAILED;

    if (parse_arguments(&command, argc, argv) && cli_fs(cli) != NULL) {
        command.failures = json_array();
        if (command.paths.count > 1 && !command.async && !command.options.partial_listing) {
            sum_up_lengths(&command);
        }
        run_all(&command);
        if (command.paths.count > 1 && command.crowded) {
            recheck_all(&command);
        }
        if (!command.async) {
            print_summary(&command);
        }
        code = command.trouble ? SOME_FAILED : 0;
        json_decref(command.failures);
    }
    text_list_deinit(&command.paths);
    text_list_deinit(&command.begun);
    free_named(&command.named);
    free_named(&command.named_before);
    for (size_t i = 0; i < WORKER_LISTS; i++) {
        text_list_deinit(&command.workers[i]);
    }
    return code;
}

const struct cli_command fs_distributed_commands[] = {
    {"distributedLoad",
     "distributedLoad [--replication <n>] [--bandwidth <bytes>] [--verify] [--partial-listing] "
     "[--hosts <a,b>|--host-file <local path>|--excluded-hosts <a,b>|--excluded-host-file <local "
     "path>] "
     "[--locality <a,b>|--locality-file <local path>|--excluded-locality "
     "<a,b>|--excluded-locality-file <local path>] "
     "[--index] [--async|--wait true|false] [--json] <path>",
     "Loads all files under a path into the workers' caches and waits. With --index, the argument "
     "is a local file that lists the paths.",
     run_distributed_load},
    {NULL, NULL, NULL, NULL},
};
