/* Help for commands and families. Usages and descriptions come from the command tables; this file
 * adds the grouping by task and the examples, and wraps the text. */
#include <string.h>

#include "cli/cli.h"
#include "common/base/assert.h"

#define COLUMNS 100u
#define USAGE_INDENT 12u /* of a usage's continuation lines; tests/commands.py relies on it */
#define DESCRIPTION_INDENT 8u
#define OPTION_INDENT 28u /* of an option's explanation */

#define NAMES(...) ((const char *const[]){__VA_ARGS__, NULL})

/* In the order of the help. Commands that are in no group are listed after the groups. */
static const struct {
    const char *family, *title;
    const char *const *names;
} groups[] = {
    {"alluxio", "Everyday use", NAMES("status", "fs", "job", "fsadmin", "raft")},
    {"alluxio", "Setup and configuration",
     NAMES("bootstrapConf", "getConf", "validateConf", "validateEnv", "copyDir", "format",
           "formatJournal", "formatMaster", "formatMasters", "formatWorker")},
    {"alluxio", "Troubleshooting",
     NAMES("logLevel", "collectInfo", "readJournal", "runTests", "runTest", "version")},
    {"alluxio", "Benchmarks", NAMES("stress", "runUfsIOTest", "runClass", "clearCache")},
    {"alluxio", "Shell integration", NAMES("complete", "man")},
    {"alluxio fs", "List and inspect", NAMES("ls", "stat", "du", "count", "test", "location")},
    {"alluxio fs", "Read and copy",
     NAMES("cat", "head", "tail", "checksum", "cp", "copyFromLocal", "copyToLocal",
           "distributedCp")},
    {"alluxio fs", "Create, move and delete",
     NAMES("mkdir", "touch", "mv", "distributedMv", "rm", "setTtl", "unsetTtl")},
    {"alluxio fs", "Manage the cache",
     NAMES("load", "distributedLoad", "free", "freeWorker", "pin", "unpin", "setReplication")},
    {"alluxio fs", "Mount an under file system (UFS)", NAMES("mount", "updateMount", "unmount")},
    {"alluxio fs", "Persist and sync with the UFS",
     NAMES("persist", "loadMetadata", "checkConsistency", "needsSync", "syncDirNextTime",
           "startSync", "stopSync", "getSyncPathList")},
    {"alluxio fs", "Permissions", NAMES("chmod", "chown", "chgrp", "getfacl", "setfacl")},
    {"alluxio fs", "Cluster information",
     NAMES("getCapacityBytes", "getUsedBytes", "leader", "masterInfo")},
    {"alluxio fsadmin", "Inspect the cluster",
     NAMES("report", "doctor", "getBlockInfo", "metrics", "statelock")},
    {"alluxio fsadmin", "Change settings", NAMES("updateConf", "pathConf", "ufs")},
    {"alluxio fsadmin", "Workers", NAMES("decommissionWorker", "enableWorker")},
    {"alluxio fsadmin", "Journal and backups", NAMES("backup", "journal")},
    {"alluxio job", "Inspect", NAMES("ls", "stat", "getCmdStatus", "leader")},
    {"alluxio job", "Control", NAMES("cancel")},
    {"alluxio raft", "Inspect", NAMES("info")},
    {"alluxio raft", "Membership", NAMES("add", "promote", "remove")},
    {"alluxio raft", "Leadership", NAMES("transfer", "stepdown", "set-priority")},
    {"alluxio raft", "Maintenance and recovery", NAMES("pause", "resume", "snapshot", "rescue")},
    {"alluxio stress", "Data throughput", NAMES("tree", "client", "fuse", "worker", "ufs")},
    {"alluxio stress", "Metadata operations", NAMES("master", "maxthroughput", "rpc")},
    {"alluxio stress", "Results", NAMES("report")},
};

static const struct {
    const char *family, *text;
} examples[] = {
    {"alluxio",
     "\n"
     "Starting and mounting:\n"
     "    $ alluxio format                         # once; deletes all metadata and cached data\n"
     "    $ alluxio-start.sh all                   # start masters and workers (alluxio-stop.sh "
     "all)\n"
     "    $ alluxio-fuse mount /mnt/alluxio /      # mount the cluster as a local directory\n"
     "\n"
     "Examples:\n"
     "    $ alluxio status                         # is the cluster healthy?\n"
     "    $ alluxio fs ls /\n"
     "    $ alluxio fs distributedLoad /train      # load a data set into the cache\n"
     "    $ alluxio fs ls --help                   # help for one command\n"
     "    $ alluxio --version\n"},
    {"alluxio fs",
     "\n"
     "Examples:\n"
     "    $ alluxio fs mount /data s3://bucket/data    # attach a UFS (for FUSE, see alluxio-fuse "
     "-h)\n"
     "    $ alluxio fs distributedLoad /data/train     # load a data set into the cache\n"
     "    $ alluxio fs du -s -h /data/train            # how much of it is cached?\n"
     "    $ alluxio fs free /data/train                # evict it; the UFS keeps the files\n"
     "    $ alluxio fs ls --help                       # the options of one command\n"},
    {"alluxio fsadmin", "\n"
                        "Examples:\n"
                        "    $ alluxio fsadmin report capacity    # cache use of each worker\n"
                        "    $ alluxio fsadmin report cache       # hit rates\n"
                        "    $ alluxio fsadmin backup             # back up the metadata\n"},
    {"alluxio job", "\n"
                    "Examples:\n"
                    "    $ alluxio job ls                       # list the jobs and their IDs\n"
                    "    $ alluxio job stat 1798292477141000    # show one of them\n"},
    {"alluxio raft", "\n"
                     "Examples:\n"
                     "    $ alluxio raft info        # show the masters and the leader\n"
                     "    $ alluxio raft stepdown    # let another master become the leader\n"},
};

/* --- Wrapping --- */

/* Return how many of the @bytes of @text go on a line with @width columns left. Prefer a break at a
 * space outside brackets, then at any space, then after a '|'. */
static size_t find_break(const char *text, size_t bytes, size_t width)
{
    size_t outside = 0, space = 0, bar = 0;
    int depth = 0;

    if (bytes <= width) {
        return bytes;
    }
    for (size_t i = 0; i <= width; i++) {
        depth += (text[i] == '[' || text[i] == '<') - (text[i] == ']' || text[i] == '>');
        if (text[i] == ' ' && i > 0 && text[i - 1] != ' ') {
            space = i;
            outside = depth <= 0 ? i : outside;
        } else if (text[i] == '|' && i < width) {
            bar = i + 1;
        }
    }
    return outside > 0 ? outside : space > 0 ? space : bar > 0 ? bar : width;
}

/* Print the first line of @text, starting at @column and continuing at @indent. */
static void print_wrapped(const char *text, size_t column, size_t indent)
{
    ALX_ASSERT(column < COLUMNS);
    ALX_ASSERT(indent < COLUMNS);
    for (;;) {
        size_t bytes = find_break(text, strcspn(text, "\n"), COLUMNS - column);

        printf("%.*s\n", (int)bytes, text);
        text += bytes + strspn(text + bytes, " ");
        if (*text == '\0' || *text == '\n') {
            return;
        }
        printf("%*s", (int)indent, "");
        column = indent;
    }
}

/* Further lines of a description explain options and have their own indentation. */
static void print_description(const char *text, size_t indent)
{
    printf("%*s", (int)indent, "");
    print_wrapped(text, indent, indent);
    while ((text = strchr(text, '\n')) != NULL) {
        text++;
        print_wrapped(text, 0, strspn(text, " ") + 4);
    }
}

/* --- Families --- */

/* Print @command of the family @path. Only the root's help leaves out the commands of families. */
static void print_entry(const struct cli_command *command, const char *path)
{
    char own[CLI_NAME_BYTES];
    struct cli_list list;

    (void)snprintf(own, sizeof(own), "%s %s", path, command->name);
    if (command->commands == NULL) {
        printf("    %s ", path);
        print_wrapped(command->usage, strlen("     ") + strlen(path), USAGE_INDENT);
        print_description(command->description, DESCRIPTION_INDENT);
    } else if (strcmp(path, cli_alluxio.name) == 0) {
        char text[1024];

        (void)snprintf(text, sizeof(text), "%s See '%s help'.", command->description, own);
        printf("    %s COMMAND\n", own);
        print_description(text, DESCRIPTION_INDENT);
    } else {
        cli_list(command, &list);
        for (size_t i = 0; i < list.count; i++) {
            print_entry(list.all[i], own);
        }
    }
}

/* Remove the command @name from @list and return it. */
static const struct cli_command *take_command(struct cli_list *list, const char *name)
{
    const struct cli_command *command;
    size_t i = 0;

    while (i < list->count && strcmp(list->all[i]->name, name) != 0) {
        i++;
    }
    ALX_ASSERT(i < list->count); /* groups[] names each command at most once, and no others */
    command = list->all[i];
    list->count--;
    memmove(&list->all[i], &list->all[i + 1], (list->count - i) * sizeof(list->all[0]));
    return command;
}

static void print_family(const struct cli_command *family, const char *path)
{
    const char *rest_title = "Commands";
    struct cli_list rest;

    printf("Usage: %s %sCOMMAND [arguments]\n", path,
           family == &cli_alluxio ? "[-C <conf dir>] [-Dkey=value] " : "");
    if (family->description != NULL) {
        print_description(family->description, 0);
    }
    cli_list(family, &rest);
    for (size_t i = 0; i < sizeof(groups) / sizeof(groups[0]); i++) {
        if (strcmp(groups[i].family, path) == 0) {
            printf("\n%s:\n", groups[i].title);
            for (const char *const *name = groups[i].names; *name != NULL; name++) {
                print_entry(take_command(&rest, *name), path);
            }
            rest_title = "Other commands";
        }
    }
    if (rest.count > 0) {
        printf("\n%s:\n", rest_title);
    }
    for (size_t i = 0; i < rest.count; i++) {
        print_entry(rest.all[i], path);
    }
    for (size_t i = 0; i < sizeof(examples) / sizeof(examples[0]); i++) {
        if (strcmp(examples[i].family, path) == 0) {
            printf("%s", examples[i].text);
        }
    }
}

static void print_option(const char *options, const char *text)
{
    int used = printf("    %s", options);
    bool fits = used + 2 <= (int)OPTION_INDENT;

    printf("%s%*s", fits ? "" : "\n", (int)OPTION_INDENT - (fits ? used : 0), "");
    print_wrapped(text, OPTION_INDENT, OPTION_INDENT);
}

static void print_details(const struct cli_command *command, const char *path)
{
    const char *heading = "\nOptions:\n";
    struct cli_detail detail = {0};
    bool more = cli_next_detail(path, &detail);

    for (; more && detail.options[0] != '\0'; more = cli_next_detail(path, &detail), heading = "") {
        printf("%s", heading);
        print_option(detail.options, detail.text);
    }
    if (strstr(command->usage, "[--json]") != NULL) {
        printf("%s", heading);
        print_option("--json", "Print one JSON object per line.");
    }
    for (heading = "\nExamples:\n"; more; more = cli_next_detail(path, &detail), heading = "") {
        printf("%s    $ %s %.*s\n", heading, path, (int)strcspn(detail.text, "\n"), detail.text);
    }
}

void cli_print_help(const struct cli_command *command, const char *path)
{
    size_t family_bytes;

    if (command->commands != NULL) {
        print_family(command, path);
        return;
    }
    family_bytes = (size_t)(strrchr(path, ' ') + 1 - path);
    printf("Usage: %.*s", (int)family_bytes, path);
    print_wrapped(command->usage, strlen("Usage: ") + family_bytes, USAGE_INDENT);
    print_description(command->description, 0);
    print_details(command, path);
}
