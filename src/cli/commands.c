/* All commands, and how one is found. Happy path: cli_choose() goes down from the root's table by the words that it is
 * given, until a command runs. Who asks for help, or misspells a word, gets his answer there, without a configuration. */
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
    {"fs", .description = "Works with files.", .commands = fs_commands},
    {"fsadmin", .description = "Reports on the cluster, and administers it.",
     .commands = cli_fsadmin_commands},
    {"job", .description = "Shows and stops the masters' jobs.", .commands = cli_job_commands},
    {.name = "raft",
     .usage = "raft COMMAND [--json]",
     .description = "Looks after the masters, which are named by the address of their Raft "
                    "endpoint (port 19200). Each "
                    "command takes --json. Exit codes: 0 done, and all is well; 1 wrong usage; 2 "
                    "the cluster works, "
                    "but not all of its masters; 3 no master leads, or none answers; 4 refused as "
                    "things stand; 255 "
                    "failed.",
     .run = cli_raft,
     .commands = cli_raft_commands},
    {"stress", .description = "Measures what a cluster can do, and prints it as JSON.",
     .commands = cli_stress_commands},
    {NULL, NULL, NULL, NULL},
};

const struct cli_command cli_alluxio = {"alluxio", .commands = root_commands};

/* Commands of Alluxio's that there are none of here: docs/commands.md has them, too. */
static const struct {
    const char *name, *reason;
} absent[] = {
    {"docGen", "'alluxio getConf' lists the properties, and /metrics/prometheus/ of a web port "
               "describes the metrics"},
    {"extensions", "all stores are built in, there is nothing to install"},
    {"killAll", "alluxio-stop.sh ends the servers"},
    {"runHdfsMountTests", "'alluxio fs mount' makes these checks, and says what is wrong"},
    {"runHmsTests", "there is no catalog"},
    {"runJournalCrashTest", "it is one of the tests of the source"},
    {"runUfsTests", "it is one of the tests of the source (ufs_test_ufs_suite)"},
    {"table", "there is no catalog"},
    {"upgradeJournal", "Alluxio's journals cannot be read: mount the stores anew"},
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

bool cli_asks_help(const char *word)
{
    return strcmp(word, "help") == 0 || strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0;
}

/* @path: how @family is called. */
static void print_commands(const struct cli_command *family, const char *path)
{
    struct cli_list list;

    cli_list(family, &list);
    for (size_t i = 0; i < list.count; i++) {
        const struct cli_command *command = list.all[i];

        if (command->commands != NULL && family == &cli_alluxio) {
            printf("    %s %s COMMAND\n        %s See 'alluxio %s help'.\n", path, command->name,
                   command->description, command->name);
        } else if (command->commands != NULL) {
            char own[CLI_NAME_BYTES];

            (void)snprintf(own, sizeof(own), "%s %s", path, command->name);
            print_commands(command, own);
        } else {
            printf("    %s %s\n        %s\n", path, command->usage, command->description);
        }
    }
}

void cli_print_help(const struct cli_command *command, const char *path)
{
    if (command->commands == NULL) {
        const char *last = strrchr(path, ' ');

        printf("Usage: %.*s%s\n%s\n", (int)(last + 1 - path), path, command->usage,
               command->description);
        return;
    }
    printf("Usage: %s %sCOMMAND [arguments]\n", path,
           command == &cli_alluxio ? "[-C <conf dir>] [-Dkey=value] " : "");
    print_commands(command, path);
    if (command->description != NULL) {
        printf("%s\n", command->description);
    }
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

/* Some commands have an option -h of their own. Behind "--" nothing is an option. */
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
        if (cli_asks_help((*argv)[0])) {
            help = true; /* of what is named behind it, if anything is */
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
    help = help || (command->commands != NULL && *argc > 1 && cli_asks_help((*argv)[1]));
    if (help || (command->commands == NULL && has_help_option(command, *argc, *argv))) {
        cli_print_help(command, path);
        *out_result = 0;
        return NULL;
    }
    return command;
}
