/* `alluxio fs distributedLoad`: submits a job for each path, and shows how they are until all have ended. The master
 * does the work: when this command is interrupted, the jobs go on. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include <jansson.h>

#include "alluxd/jobs.h"
#include "cli/cli.h"
#include "common/base/clock.h"
#include "common/base/map.h"
#include "common/base/path.h"

#define SOME_FAILED 1
#define AT_ONCE 8u      /* jobs, where a file names many paths */
#define PAUSE_MIN_MS 5u /* between two questions */
#define PAUSE_MAX_MS 500u
#define JSON_PAUSE_MS 1000u
#define NAMES_MAX 10000u /* in one list of hosts */
#define NAMED_MAX 100u   /* files that have failed, of all jobs together */
#define BAR_WIDTH 30
#define BASE_ACL_ENTRIES 3u /* those that the mode has */

/* A list that grows, ended by NULL. */
struct names {
    char **names;
    size_t count;
};

/* The first files that have failed. */
struct named {
    struct names paths, reasons;
};

enum worker_list { HOSTS, EXCLUDED_HOSTS, LOCALITIES, EXCLUDED_LOCALITIES, WORKER_LISTS };

struct command {
    struct cli *cli;
    struct names workers[WORKER_LISTS];
    struct names paths;
    struct alx_load_options options;
    bool index, async, json;
    uint64_t began_ms; /* monotonic */
    uint64_t away_ms;  /* see cli_tries_on() */
    /* Of the jobs that have ended: */
    uint64_t files, bytes, failed;
    uint64_t unsubmitted;             /* the part of @failed that are paths without a job */
    struct named named, named_before; /* the second: before the last look */
    struct names begun;               /* paths whose jobs have come to their files */
    bool trouble;                     /* one did not end well */
    bool refused;                     /* all paths together do not fit */
    bool crowded;                     /* one may have evicted what others have loaded */
    int64_t end_ms;                   /* of the last one */
    json_t *failures;                 /* --json */
};

struct running {
    int64_t id; /* 0: free */
    const char *path;
    struct alx_job *job; /* as it was last; NULL: not asked yet */
};

/* --- Options --- */

static bool add_name(struct names *to, const char *name)
{
    char **names = realloc(to->names, (to->count + 2) * sizeof(*names));

    if (names != NULL) {
        to->names = names;
        names[to->count] = strdup(name);
        names[to->count + 1] = NULL;
    }
    if (names == NULL || names[to->count] == NULL) {
        printf("out of memory\n");
        return false;
    }
    to->count++;
    return true;
}

static void free_names(struct names *names)
{
    for (size_t i = 0; i < names->count; i++) {
        free(names->names[i]);
    }
    free(names->names);
}

static bool add_names(struct names *to, const char *list)
{
    char *copy = strdup(list), *rest = copy;
    bool good = copy != NULL;

    for (char *name; good && (name = strsep(&rest, ",")) != NULL;) {
        good = name[0] == '\0' || add_name(to, name);
    }
    free(copy);
    return good;
}

/* One a line. */
static bool read_names(struct names *to, const char *file)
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
        printf("%s: it cannot be read\n", file);
        good = false;
    }
    free(line);
    (void)fclose(in); /* only read */
    return good;
}

enum option_letter {
    HOST_LIST = 256, /* those of WORKER_LISTS follow each other, and so do their files */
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
    /* How Alluxio's job service divides the work; here the master knows by itself. Files that are cached are
     * passed over in any case. */
    {"active-jobs", required_argument, NULL, IGNORED},
    {"batch-size", required_argument, NULL, IGNORED},
    {"passive-cache", no_argument, NULL, IGNORED},
    {"direct-cache", no_argument, NULL, IGNORED},
    {"skip-if-exists", no_argument, NULL, IGNORED},
    {NULL, 0, NULL, 0}};

static bool take_replication(struct command *command, const char *text)
{
    char *end;
    unsigned long copies = strtoul(text, &end, 10);

    if (text[0] < '0' || text[0] > '9' || *end != '\0' || copies == 0 || copies > 1000) {
        printf("--replication %s: a number of copies is wanted\n", text);
        return false;
    }
    command->options.replication = (unsigned)copies;
    return true;
}

static bool take_option(struct command *command, int option)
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
        return take_replication(command, optarg);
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

static bool parse(struct command *command, int argc, char **argv)
{
    const struct names *workers = command->workers;
    int option;

    while ((option = cli_option(argc, argv, "", options)) != -1) {
        if (!take_option(command, option)) {
            return false;
        }
    }
    if (!cli_check_arguments(command->cli, argc - optind, 1, 1)) {
        return false;
    }
    if (workers[HOSTS].count + workers[LOCALITIES].count > 0 &&
        workers[EXCLUDED_HOSTS].count + workers[EXCLUDED_LOCALITIES].count > 0) {
        printf("Workers are either named or excluded, not both\n");
        return false;
    }
    for (size_t i = 0; i < WORKER_LISTS; i++) {
        if (workers[i].count > NAMES_MAX) {
            printf("A list of more than %u workers\n", NAMES_MAX);
            return false;
        }
    }
    command->options.hosts = (const char *const *)workers[HOSTS].names;
    command->options.localities = (const char *const *)workers[LOCALITIES].names;
    command->options.excluded_hosts = (const char *const *)workers[EXCLUDED_HOSTS].names;
    command->options.excluded_localities = (const char *const *)workers[EXCLUDED_LOCALITIES].names;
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
    for (size_t i = 0; i < AT_ONCE; i++) {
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

/* 0: not known. */
static uint64_t seconds_left(const struct sums *sums)
{
    uint64_t left = sums->bytes_total > sums->bytes ? sums->bytes_total - sums->bytes : 0;

    return sums->bytes == 0
               ? 0
               : (uint64_t)((double)left * (double)sums->run_ms / 1000 / (double)sums->bytes);
}

static int64_t bytes_a_second(const struct sums *sums)
{
    return sums->run_ms == 0 ? 0 : (int64_t)(sums->bytes * 1000 / sums->run_ms);
}

static void show_bar(const struct sums *sums)
{
    char bytes[32], total[32], rate[32], bar[BAR_WIDTH + 1];
    uint64_t left_s = seconds_left(sums);
    int filled;

    if (sums->bytes_total <= sums->bytes) { /* nobody has counted, or it is nearly done */
        cli_progress("%" PRIu64 " files, %s loaded, %s/s", sums->files,
                     cli_size((int64_t)sums->bytes, bytes), cli_size(bytes_a_second(sums), rate));
        return;
    }
    filled = (int)(BAR_WIDTH * (double)sums->bytes / (double)sums->bytes_total);
    memset(bar, ' ', BAR_WIDTH);
    memset(bar, '#', (size_t)filled);
    bar[BAR_WIDTH] = '\0';
    cli_progress("[%s] %" PRIu64 " of %" PRIu64 " files, %s of %s, %s/s, %" PRIu64 ":%02u left",
                 bar, sums->files, sums->files_total, cli_size((int64_t)sums->bytes, bytes),
                 cli_size((int64_t)sums->bytes_total, total), cli_size(bytes_a_second(sums), rate),
                 left_s / 60, (unsigned)(left_s % 60));
}

/* One object a line. */
static void print_json(const struct sums *sums, const char *state, json_t *failures)
{
    json_t *root =
        json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "state", state, "files",
                  (json_int_t)sums->files, "filesTotal", (json_int_t)sums->files_total,
                  "filesFailed", (json_int_t)sums->failed, "bytes", (json_int_t)sums->bytes,
                  "bytesTotal", (json_int_t)sums->bytes_total, "bytesPerSecond",
                  (json_int_t)bytes_a_second(sums), "secondsLeft", (json_int_t)seconds_left(sums));

    if (failures != NULL) {
        (void)json_object_set(root, "failures", failures);
    }
    cli_write_json(stdout, root);
    (void)fflush(stdout); /* whoever reads it wants it now */
}

static void show(const struct command *command, const struct running *all)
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

/* Of one path. The master is not asked for each file whether it may be read, but for the first one where that is in
 * doubt. Its answer holds for those with the same rights; the rest is left out. */
struct summing {
    const struct command *command;
    struct lengths *readable, doubtful;
    struct alx_status *sample;
};

static bool has_same_rights(const struct alx_status *one, const struct alx_status *other)
{
    return one->mode == other->mode && one->acl_count <= BASE_ACL_ENTRIES &&
           other->acl_count <= BASE_ACL_ENTRIES && strcmp(one->owner, other->owner) == 0 &&
           strcmp(one->group, other->group) == 0;
}

/* Where it counts; NULL: nowhere. */
static struct lengths *sum_for(struct summing *summing, const struct alx_status *status)
{
    if (((status->mode & 0444) == 0444 && status->acl_count <= BASE_ACL_ENTRIES) ||
        alx_fs_may_as_owner(summing->command->cli->fs, status, R_OK)) {
        return summing->readable;
    }
    if (summing->sample == NULL) {
        summing->sample = alx_status_ref(status);
    }
    return has_same_rights(status, summing->sample) ? &summing->doubtful : NULL;
}

static bool add_length(void *context, const struct alx_status *status)
{
    struct summing *summing = context;
    bool cached = status->in_alluxio_percentage > 0, elsewhere = false;
    struct lengths *sum;

    for (size_t i = 0; i < WORKER_LISTS; i++) { /* it may be on a worker that gets nothing */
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

/* False: no master answers. */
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

/* Cached files that are longer than all that the workers hold have holes: nobody knows what they take. */
static uint64_t room_for(struct alx_fs *fs, const struct lengths *sum)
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

/* Each job counts only its own path. Here a file counts once, however many paths name it. What cannot be listed is left
 * out: its job will say why. */
static void sum_up_lengths(struct command *command)
{
    char path[PATH_BUFFER_BYTES];
    struct lengths sum = {0};
    struct names normal = {0};
    struct map known = {0};
    struct alx_error err = {0};
    bool good = true;

    for (size_t i = 0; good && i < command->paths.count; i++) {
        if (uri_path(command->cli->conf, command->paths.names[i], path, &err) == ALX_OK &&
            map_get_text(&known, path, strlen(path)) == NULL) {
            good = add_name(&normal, path) &&
                   map_put_text(&known, normal.names[normal.count - 1], strlen(path), command);
        }
    }
    for (size_t i = 0; good && i < normal.count; i++) {
        cli_progress("counting %s", normal.names[i]);
        good = is_below_any(&known, normal.names[i]) || add_lengths(command, normal.names[i], &sum);
    }
    command->options.together_bytes = room_for(command->cli->fs, &sum);
    map_deinit(&known);
    free_names(&normal);
}

/* --- Jobs --- */

static void tell_failure(struct command *command, const char *path, const char *reason)
{
    if (command->json) {
        (void)json_array_append_new(command->failures,
                                    json_pack("{s:s, s:s}", "path", path, "reason", reason));
        return;
    }
    cli_progress_clear();
    printf("%s: %s\n", path, reason);
}

/* False: it could not be submitted, and that was said. */
static bool submit(struct command *command, const char *path, struct running *running)
{
    struct alx_error err;
    enum alx_code code;
    bool is_new;

    do {
        code = alx_job_load(command->cli->fs, path, &command->options, &running->id, &is_new, &err);
    } while (code != ALX_OK && cli_tries_on(&err, &command->away_ms));
    if (code != ALX_OK) {
        running->id = 0;
        command->trouble = true;
        command->failed++;
        command->unsubmitted++;
        tell_failure(command, path, err.message);
        return false;
    }
    running->path = path;
    command->away_ms = 0;
    if (command->async && command->json) {
        cli_write_json(stdout, json_pack("{s:o, s:I}", "path", cli_text_json(path), "id",
                                         (json_int_t)running->id));
    } else if (command->async) {
        printf("%s: submitted as job %" PRId64 "\n", path, running->id);
    }
    return true;
}

/* The last look sees only that a file is missing. Where its load has failed, that knew why. */
static void name_failure(struct command *command, const struct alx_job_failure *failure)
{
    const struct named *before = &command->named_before;
    struct named *named = &command->named;
    const char *reason = failure->reason;

    for (size_t i = 0; i < before->reasons.count; i++) {
        if (strcmp(before->paths.names[i], failure->path) == 0) {
            reason = before->reasons.names[i];
        }
    }
    if (named->paths.count < NAMED_MAX && named->paths.count == named->reasons.count) {
        /* Without memory it is counted, and neither it nor later ones are named. */
        (void)(add_name(&named->paths, failure->path) && add_name(&named->reasons, reason));
    }
}

static void free_named(struct named *named)
{
    free_names(&named->paths);
    free_names(&named->reasons);
}

static void take_end(struct command *command, struct running *running)
{
    const struct alx_job *job = running->job;

    command->crowded |= job->crowded;
    command->end_ms = job->end_ms > command->end_ms ? job->end_ms : command->end_ms;
    command->files += job->files;
    command->bytes += job->bytes;
    command->failed += job->files_failed;
    for (size_t i = 0; i < job->failure_count; i++) {
        name_failure(command, &job->failures[i]);
    }
    if (job->state == ALX_JOB_SUCCEEDED ||
        (job->state == ALX_JOB_FAILED && job->files_failed > 0)) {
        command->trouble |= !add_name(&command->begun, running->path);
    }
    if (job->state != ALX_JOB_SUCCEEDED) {
        command->trouble = true;
        if (job->files_failed == 0) { /* it never began, or was stopped */
            tell_failure(command, running->path,
                         job->state == ALX_JOB_STOPPED ? "it was stopped" : job->reason);
        }
    }
}

/* Does it still run? */
static bool look(struct command *command, struct running *running)
{
    struct alx_job *job;
    struct alx_error err;

    if (alx_job_get(command->cli->fs, running->id, &job, &err) == ALX_OK) {
        alx_job_free(running->job);
        running->job = job;
        command->away_ms = 0;
        if (command->options.together_bytes > 0 && (job->fits || job->refused || job->files > 0)) {
            command->options.together_bytes = 0;
            command->refused = job->refused;
        }
        if (job->state == ALX_JOB_RUNNING || job->state == ALX_JOB_VERIFYING) {
            return true;
        }
        take_end(command, running);
    } else if (cli_tries_on(&err, &command->away_ms)) {
        return true; /* another master goes on with it */
    } else {
        command->trouble = true;
        tell_failure(command, running->path, err.message);
    }
    alx_job_free(running->job);
    *running = (struct running){0};
    return false;
}

/* So that its end is noticed soon, for the time that it took. */
static void pause_after(uint64_t ms)
{
    uint64_t pause_ms = ms / 16;

    pause_ms = pause_ms < PAUSE_MIN_MS ? PAUSE_MIN_MS : pause_ms;
    pause_ms = pause_ms > PAUSE_MAX_MS ? PAUSE_MAX_MS : pause_ms;
    (void)usleep((unsigned)pause_ms * 1000); /* a signal only makes it shorter */
}

static bool is_throttled(const struct command *command)
{
    return command->options.bandwidth_bytes > 0 && command->options.look_at_ms == 0;
}

/* The master keeps the bandwidth within a job, whose first bytes do not wait. So the next job does, for them. */
static bool is_next_due(const struct command *command)
{
    uint64_t ms = clock_mono_ms(clock_real()) - command->began_ms;

    return !is_throttled(command) ||
           (double)command->bytes * 1000 <= (double)command->options.bandwidth_bytes * (double)ms;
}

static void run_all(struct command *command)
{
    struct running all[AT_ONCE] = {0};
    size_t at_once = is_throttled(command) ? 1 : AT_ONCE; /* each has the whole bandwidth */
    size_t next = 0, running;
    uint64_t begin_ms = clock_mono_ms(clock_real());

    do {
        running = 0;
        for (size_t i = 0; i < at_once; i++) {
            if (all[i].id != 0 && !look(command, &all[i])) {
                begin_ms = clock_mono_ms(clock_real());
            }
            next = command->refused ? command->paths.count : next;
            /* One job has to find room for all, before others begin. */
            while (all[i].id == 0 && next < command->paths.count && is_next_due(command) &&
                   (i == 0 || command->options.together_bytes == 0)) {
                if (submit(command, command->paths.names[next++], &all[i]) && command->async) {
                    all[i].id = 0;
                }
            }
            running += all[i].id != 0;
        }
        if (running > 0 || next < command->paths.count) {
            show(command, all);
            pause_after(clock_mono_ms(clock_real()) - begin_ms);
        }
    } while (running > 0 || next < command->paths.count);
}

/* Each job has answered for its own path, at its own end, and what it loaded may have gone since. So the files are
 * counted anew. */
static void look_at_all(struct command *command)
{
    command->options.look_at_ms = command->end_ms;
    command->options.together_bytes = 0;
    command->files = 0;
    command->failed = command->unsubmitted;
    command->named_before = command->named;
    command->named = (struct named){0};
    free_names(&command->paths);
    command->paths = command->begun;
    command->begun = (struct names){0};
    run_all(command);
}

static void conclude(struct command *command)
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
        tell_failure(command, named->paths.names[i], named->reasons.names[i]);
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

    if (parse(&command, argc, argv) && cli_fs(cli) != NULL) {
        command.failures = json_array();
        if (command.paths.count > 1 && !command.async && !command.options.partial_listing) {
            sum_up_lengths(&command);
        }
        run_all(&command);
        if (command.paths.count > 1 && command.crowded) {
            look_at_all(&command);
        }
        if (!command.async) {
            conclude(&command);
        }
        code = command.trouble ? SOME_FAILED : 0;
        json_decref(command.failures);
    }
    free_names(&command.paths);
    free_names(&command.begun);
    free_named(&command.named);
    free_named(&command.named_before);
    for (size_t i = 0; i < WORKER_LISTS; i++) {
        free_names(&command.workers[i]);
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
     "Has the workers load all files at and below a path, and waits; with --index: of each path "
     "that a local "
     "file names.",
     run_distributed_load},
    {NULL, NULL, NULL, NULL},
};
