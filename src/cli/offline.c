/* Commands on this host's journal and cache directories while its servers are stopped. They run the
 * server programs, which know their own files. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/cli.h"
#include "common/base/clock.h"

/* --- Other programs --- */

static int run_program(const char *path, char *const *argv, FILE *output)
{
    int status = 0;
    pid_t pid;

    (void)fflush(stdout); /* keep the output of both programs in order */
    pid = fork();
    if (pid == 0) {
        if (output != NULL &&
            (dup2(fileno(output), STDOUT_FILENO) < 0 || dup2(fileno(output), STDERR_FILENO) < 0)) {
            _exit(127);
        }
        (void)execvp(path, argv);
        (void)fprintf(stderr, "%s cannot be run: %s\n", path, strerror(errno));
        _exit(127);
    }
    if (pid < 0 || waitpid(pid, &status, 0) != pid) {
        printf("%s cannot be started: %s\n", path, strerror(errno));
        return CLI_FAILED;
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : CLI_FAILED;
}

int cli_run_program(const struct cli *cli, const char *program, const char *const *arguments,
                    FILE *output)
{
    const struct conf_args *args = cli->args;
    size_t count = 0, used = 0;
    char path[PATH_MAX];
    const char **argv;
    int result;

    while (arguments[count] != NULL) {
        count++;
    }
    argv = calloc(args->override_count + count + 4, sizeof(*argv));
    if (argv == NULL) {
        printf("out of memory\n");
        return CLI_FAILED;
    }
    (void)snprintf(path, sizeof(path), "%s/%s", cli->program_dir, program);
    argv[used++] = path;
    if (args->conf_dir != NULL) {
        argv[used++] = "-C";
        argv[used++] = args->conf_dir;
    }
    for (size_t i = 0; i < args->override_count; i++) {
        /* The override points into "-Dkey=value", just after the "-D". */
        argv[used++] = args->overrides[i] - 2;
    }
    for (size_t i = 0; i < count; i++) {
        argv[used++] = arguments[i];
    }
    result = run_program(path, (char *const *)(uintptr_t)argv, output);
    free(argv);
    return result;
}

/* --- format --- */

static int format(const struct cli *cli, const char *what, const char *program)
{
    static const char *const arguments[] = {"--format", NULL};
    char host[256] = "localhost";

    (void)gethostname(host, sizeof(host) - 1); /* keep the default on failure */
    printf("Formatting Alluxio %s @ %s\n", what, host);
    return cli_run_program(cli, program, arguments, NULL) == 0 ? 0 : 1;
}

static int format_local(const struct cli *cli, bool master, bool worker)
{
    int result = 0;

    if (master) {
        result = format(cli, "Master", "alluxio-master");
    }
    if (worker && result == 0) {
        result = format(cli, "Worker", "alluxio-worker");
    }
    printf("%s\n", result == 0 ? "Success" : "Failed");
    return result;
}

/* Return true if there are no arguments. Formatting is irreversible, so an unknown argument aborts
 * it. */
static bool check_no_arguments(int argc, char **argv, const char *takes)
{
    if (argc > 1) {
        printf("%s takes %s, not %s\n", argv[0], takes, argv[argc - 1]);
    }
    return argc == 1;
}

/* Return true if `format -s` may proceed: the root UFS is local and does not exist yet. */
static bool is_unused(const struct conf *conf)
{
    const char *root = conf_string(conf, CONF_ALLUXIO_MASTER_MOUNT_TABLE_ROOT_UFS);

    if (strncmp(root, "file://", 7) == 0) {
        root += 7;
    }
    if (root[0] == '/' && access(root, F_OK) != 0 && errno == ENOENT) {
        return true;
    }
    printf("%s %s: nothing was formatted\n", root, root[0] == '/' ? "exists" : "is not local");
    return false;
}

static int run_format(struct cli *cli, int argc, char **argv)
{
    bool careful = argc == 2 && strcmp(argv[1], "-s") == 0;

    if (!careful && !check_no_arguments(argc, argv, "only -s")) {
        return 1;
    }
    return careful && !is_unused(cli->conf) ? 0 : format_local(cli, true, true);
}

static int run_format_journal(struct cli *cli, int argc, char **argv)
{
    return check_no_arguments(argc, argv, "no arguments") ? format_local(cli, true, false) : 1;
}

static int run_format_worker(struct cli *cli, int argc, char **argv)
{
    return check_no_arguments(argc, argv, "no arguments") ? format_local(cli, false, true) : 1;
}

static int run_format_masters(struct cli *cli, int argc, char **argv)
{
    char alluxio[PATH_MAX];
    const char *const arguments[] = {alluxio, "formatJournal", NULL};

    if (!check_no_arguments(argc, argv, "no arguments")) {
        return 1;
    }
    (void)snprintf(alluxio, sizeof(alluxio), "%s/alluxio", cli->program_dir);
    return cli_run_program(cli, "alluxio-masters.sh", arguments, NULL) == 0 ? 0 : 1;
}

/* --- readJournal --- */

/* Check that @text is a journal entry index. Print an error and return false if not. */
static bool check_entry_index(const char *option, const char *text)
{
    bool good = text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';

    if (!good) {
        printf("-%s must be the number of an entry of the journal, not %s\n", option, text);
    }
    return good;
}

static int run_read_journal(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {
        {"start", required_argument, NULL, 's'},    {"end", required_argument, NULL, 'e'},
        {"inputDir", required_argument, NULL, 'i'}, {"outputDir", required_argument, NULL, 'o'},
        {"master", required_argument, NULL, 'm'},   {NULL, 0, NULL, 0}};
    const char *arguments[12] = {"--read-journal"};
    char folder[PATH_MAX + 64], output[PATH_MAX + 64];
    const char *output_dir = NULL;
    size_t used = 1;
    int option;

    optind = 0;
    while ((option = cli_option(argc, argv, "", options)) != -1) {
        switch (option) {
        case 's':
        case 'e':
            if (!check_entry_index(option == 's' ? "start" : "end", optarg)) {
                return CLI_FAILED;
            }
            arguments[used++] = option == 's' ? "--start" : "--end";
            arguments[used++] = optarg;
            break;
        case 'i':
            (void)snprintf(folder, sizeof(folder), "-Dalluxio.master.journal.folder=%s", optarg);
            arguments[used++] = folder;
            break;
        case 'o':
            output_dir = optarg;
            (void)snprintf(output, sizeof(output), "%s/journal_dump-%" PRId64, optarg,
                           clock_wall_ms(clock_real()));
            arguments[used++] = "--output";
            arguments[used++] = output;
            printf("Dumping journal of type EMBEDDED to %s\n", output);
            break;
        case 'm': /* ignored: all masters share one journal */
            break;
        default:
            return CLI_FAILED;
        }
        if (used + 2 >= sizeof(arguments) / sizeof(arguments[0])) {
            printf("each option may be given only once\n");
            return CLI_FAILED;
        }
    }
    if (!cli_check_arguments(cli, argc - optind, 0, 0)) {
        return CLI_FAILED;
    }
    if (output_dir != NULL && mkdir(output_dir, 0755) != 0 && errno != EEXIST) {
        printf("cannot create the directory %s: %s\n", output_dir, strerror(errno));
        return CLI_FAILED;
    }
    return cli_run_program(cli, "alluxio-master", arguments, NULL) == 0 ? 0 : CLI_FAILED;
}

const struct cli_command cli_offline_commands[] = {
    {"format", "format [-s]", "Formats the journal and the cache of this host.", run_format},
    {"formatJournal", "formatJournal", "Formats the journal of this host.", run_format_journal},
    {"formatMaster", "formatMaster", "Formats the journal of this host.", run_format_journal},
    {"formatMasters", "formatMasters",
     "Formats the journals of all hosts in conf/masters over ssh, or of this host if that file is "
     "missing.",
     run_format_masters},
    {"formatWorker", "formatWorker", "Empties the cache of this host.", run_format_worker},
    {"readJournal", "readJournal [-start <n>] [-end <n>] [-inputDir <dir>] [-outputDir <dir>]",
     "Dumps the journal of a stopped master as JSON lines: the newest checkpoint, then the "
     "log.",
     run_read_journal},
    {NULL, NULL, NULL, NULL},
};
