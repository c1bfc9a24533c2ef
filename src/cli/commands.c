/* The command tree and lookup. cli_choose() descends from the root table, word by word, until it
 * reaches a runnable command. It handles help and unknown commands itself, without loading the
 * configuration. */
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/usage.h"
#include "common/base/assert.h"
#include "common/base/nearest.h"

static const struct cli_command fs_commands[] = {
    {.commands = fs_list_commands},
    {.commands = fs_data_commands},
    {.commands = fs_copy_commands},
    {.commands = fs_namespace_commands},
    {.commands = fs_acl_commands},
    {.commands = fs_persist_commands},
    {.commands = fs_sync_commands},
    {.commands = fs_load_commands},
    {.commands = fs_distributed_commands},
    {.commands = fs_distributed_copy_commands},
    {.commands = fs_worker_commands},
    {.commands = fs_stat_commands},
    {NULL, NULL, NULL, NULL},
};

static const struct cli_command root_commands[] = {
    {.commands = cli_offline_commands},
    {.commands = cli_conf_commands},
    {.commands = cli_tool_commands},
    {"fs", .description = "Runs file system operations.", .commands = fs_commands},
    {"fsadmin", .description = "Administers the cluster and reports its state.",
     .commands = cli_fsadmin_commands},
    {"job", .description = "Lists, inspects and cancels jobs.", .commands = cli_job_commands},
    {.name = "raft",
     .usage = "raft COMMAND [--json]",
     .description = "Manages the masters, identified by their Raft address (port 19200). Every "
                    "command accepts --json. Exit codes: 0 success, cluster healthy; 1 usage "
                    "error; 2 cluster degraded; 3 no leader, or no master reachable; 4 refused in "
                    "the current state; 255 failed.",
     .run = cli_raft,
     .commands = cli_raft_commands},
    {"stress", .description = "Runs benchmarks and prints the results as JSON.",
     .commands = cli_stress_commands},
    {NULL, NULL, NULL, NULL},
};

const struct cli_command cli_alluxio = {"alluxio", .commands = root_commands};

/* Alluxio commands that Alluxd does not provide. docs/commands.md lists them too. */
static const struct {
    const char *name, *reason;
} absent[] = {
    {"docGen", "'alluxio getConf' lists the properties, and /metrics/prometheus/ of a web port "
               "describes the metrics"},
    {"extensions", "all UFS types are built in; there is nothing to install"},
    {"killAll", "use alluxio-stop.sh to stop the servers"},
    {"runHdfsMountTests", "'alluxio fs mount' runs these checks and reports any problem"},
    {"runHmsTests", "there is no catalog"},
    {"runJournalCrashTest", "it is part of the source tree's test suite"},
    {"runUfsTests", "it is part of the source tree's test suite (ufs_test_ufs_suite)"},
    {"table", "there is no catalog"},
    {"upgradeJournal", "Alluxio's journals cannot be read: mount each UFS again"},
};

/* --- Lists of commands --- */

static void add_commands(const struct cli_command *commands, struct cli_list *list)
{
    for (; commands->name != NULL || commands->commands != NULL; commands++) {
        if (commands->name == NULL) {
            add_commands(commands->commands, list);
        } else {
            ALX_ASSERT(list->count < CLI_COMMANDS_MAX);
            list->all[list->count++] = commands;
        }
    }
}

static int compare_commands(const void *a, const void *b)
{
    return strcmp((*(const struct cli_command *const *)a)->name,
                  (*(const struct cli_command *const *)b)->name);
}

void cli_list(const struct cli_command *family, struct cli_list *out)
{
    out->count = 0;
    add_commands(family->commands, out);
    qsort(out->all, out->count, sizeof(out->all[0]), compare_commands);
}

const struct cli_command *cli_find(const struct cli_command *family, const char *name)
{
    struct cli_list list;

    cli_list(family, &list);
    for (size_t i = 0; i < list.count; i++) {
        if (strcmp(list.all[i]->name, name) == 0) {
            return list.all[i];
        }
    }
    return NULL;
}

/* --- Help --- */

bool cli_is_help_word(const char *word)
{
    return strcmp(word, "help") == 0 || strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0;
}

/* --- One command --- */

const char *cli_unknown(const struct cli_command *family, const char *path, const char *word,
                        char out[CLI_UNKNOWN_BYTES])
{
    char meant[CLI_NAME_BYTES] = "";
    struct nearest nearest;
    struct cli_list list;

    for (size_t i = 0; family == &cli_alluxio && i < sizeof(absent) / sizeof(absent[0]); i++) {
        if (strcmp(absent[i].name, word) == 0) {
            (void)snprintf(out, CLI_UNKNOWN_BYTES, "%s is not available: %s.", word,
                           absent[i].reason);
            return out;
        }
    }
    cli_list(family, &list);
    nearest_begin(&nearest, word);
    for (size_t i = 0; i < list.count; i++) {
        nearest_try(&nearest, list.all[i]->name);
        if (meant[0] == '\0' && list.all[i]->commands != NULL &&
            cli_find(list.all[i], word) != NULL) {
            (void)snprintf(meant, sizeof(meant), "%s %s", list.all[i]->name, word);
        }
    }
    if (meant[0] == '\0' && nearest.found != NULL) {
        (void)snprintf(meant, sizeof(meant), "%s", nearest.found);
    }
    (void)snprintf(out, CLI_UNKNOWN_BYTES, "%s%.400s%s %s%s%s",
                   family == &cli_alluxio ? "Unsupported command " : "", word,
                   family == &cli_alluxio ? "." : " is an unknown command.",
                   meant[0] != '\0' ? "Did you mean " : "See '", meant[0] != '\0' ? meant : path,
                   meant[0] != '\0' ? "?" : " help'.");
    return out;
}

/* Return true if the arguments before "--" ask for help. -h counts only if the command has no such
 * option of its own. */
static bool has_help_option(const struct cli_command *command, int argc, char **argv)
{
    struct usage_word word = {.text = command->usage};
    bool is_short = true;

    while (usage_next(&word)) {
        is_short = is_short && (word.bytes != 2 || memcmp(word.text, "-h", 2) != 0);
    }
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
        if (strcmp(argv[i], "--help") == 0 || (is_short && strcmp(argv[i], "-h") == 0)) {
            return true;
        }
    }
    return false;
}

const struct cli_command *cli_choose(int *argc, char ***argv, int *out_result)
{
    const struct cli_command *command = &cli_alluxio, *next;
    char path[CLI_NAME_BYTES] = "alluxio";
    bool help = false;

    while (command->run == NULL) {
        if (*argc < 2) {
            cli_print_help(command, path);
            *out_result = help ? 0 : command == &cli_alluxio ? 1 : CLI_FAILED;
            return NULL;
        }
        (*argc)--;
        (*argv)++;
        if (cli_is_help_word((*argv)[0])) {
            help = true; /* for the command that follows, if any */
            continue;
        }
        next = cli_find(command, (*argv)[0]);
        if (next == NULL) {
            char text[CLI_UNKNOWN_BYTES];

            printf("%s\n", cli_unknown(command, path, (*argv)[0], text));
            *out_result = command == &cli_alluxio ? 1 : CLI_FAILED;
            return NULL;
        }
        command = next;
        (void)snprintf(path + strlen(path), sizeof(path) - strlen(path), " %s", command->name);
    }
    help = help || (command->commands != NULL && *argc > 1 && cli_is_help_word((*argv)[1]));
    if (help || (command->commands == NULL && has_help_option(command, *argc, *argv))) {
        cli_print_help(command, path);
        *out_result = 0;
        return NULL;
    }
    return command;
}
