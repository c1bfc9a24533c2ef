/* `alluxio fsadmin journal ...` and `alluxio fsadmin backup`. */
#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli.h"
#include "client/admin/admin.h"

#define REPLY_TIMEOUT_MS 3000u
#define POLL_US 200000u

/* --- journal quorum --- */

struct quorum_arguments {
    const char *domain, *address;
};

/* Parse the options listed in @wanted ('d': domain, which is optional; 'a': address). Print an
 * error and return false on any other. */
static bool parse_arguments(struct cli *cli, int argc, char **argv, const char *wanted,
                            struct quorum_arguments *out)
{
    static const struct option options[] = {{"domain", required_argument, NULL, 'd'},
                                            {"address", required_argument, NULL, 'a'},
                                            {NULL, 0, NULL, 0}};
    int option;

    optind = 0;
    while ((option = cli_option(argc, argv, "", options)) != -1) {
        if (option == 'd') {
            out->domain = optarg;
        } else if (option == 'a') {
            out->address = optarg;
        } else {
            return false;
        }
    }
    if (out->domain == NULL && strchr(wanted, 'd') != NULL) {
        out->domain = "MASTER";
    }
    if ((out->domain != NULL) != (strchr(wanted, 'd') != NULL) ||
        (out->address != NULL) != (strchr(wanted, 'a') != NULL) || optind != argc) {
        printf("Usage: alluxio fsadmin journal quorum %s%s%s\n", argv[0],
               strchr(wanted, 'd') != NULL ? " [-domain <MASTER|JOB_MASTER>]" : "",
               strchr(wanted, 'a') != NULL ? " -address <HostName:Port>" : "");
        return false;
    }
    if (out->domain != NULL && strcmp(out->domain, "JOB_MASTER") == 0) {
        printf("There are no job masters in this version\n");
        return false;
    }
    if (out->domain != NULL && strcmp(out->domain, "MASTER") != 0) {
        printf("Invalid value provided for option: domain. Supported values: [MASTER, "
               "JOB_MASTER]\n");
        return false;
    }
    if (out->address != NULL && strchr(out->address, ':') == NULL) {
        printf("Invalid address provided.\n");
        return false;
    }
    return cli_fs(cli) != NULL;
}

static int run_quorum_info(struct cli *cli, int argc, char **argv)
{
    struct quorum_arguments arguments = {0};
    struct alx_quorum *quorum;
    struct alx_error err;

    if (!parse_arguments(cli, argc, argv, "d", &arguments)) {
        return CLI_FAILED;
    }
    if (alx_admin_quorum(cli->fs, REPLY_TIMEOUT_MS, &quorum, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (!cli_json()) {
        printf("Journal domain\t: MASTER\nQuorum size\t: %zu\nQuorum leader\t: %s\n\n",
               quorum->voters, quorum->leader[0] == '\0' ? "UNKNOWN" : quorum->leader);
        printf("%-11s | %-8s | %s\n", "STATE", "PRIORITY", "SERVER ADDRESS");
    }
    for (size_t i = 0; i < quorum->member_count; i++) {
        const struct alx_member *member = &quorum->members[i];

        if (member->member && cli_json()) {
            cli_write_json(stdout, json_pack("{s:o, s:s, s:i, s:b}", "address",
                                             cli_text_json(member->address), "state",
                                             member->reachable ? "AVAILABLE" : "UNAVAILABLE",
                                             "priority", (int)member->priority, "leader",
                                             strcmp(member->address, quorum->leader) == 0));
        } else if (member->member) {
            printf("%-11s | %-8d | %s\n", member->reachable ? "AVAILABLE" : "UNAVAILABLE",
                   (int)member->priority, member->address);
        }
    }
    alx_quorum_free(quorum);
    return 0;
}

static int run_quorum_remove(struct cli *cli, int argc, char **argv)
{
    struct quorum_arguments arguments = {0};
    struct alx_error err;

    if (!parse_arguments(cli, argc, argv, "da", &arguments)) {
        return CLI_FAILED;
    }
    if (alx_admin_member_remove(cli->fs, arguments.address, ALX_REMOVE_IF_UNREACHABLE, &err) !=
        ALX_OK) {
        return cli_fail(&err);
    }
    printf("Removed server at: %s from quorum: %s\n", arguments.address, arguments.domain);
    return 0;
}

static int run_quorum_reset(struct cli *cli, int argc, char **argv)
{
    struct quorum_arguments arguments = {0};
    struct alx_error err;

    if (!parse_arguments(cli, argc, argv, "", &arguments)) {
        return CLI_FAILED;
    }
    if (alx_admin_reset_priorities(cli->fs, &err) != ALX_OK) {
        printf("Quorum priorities failed to be reset: %s\n", err.message);
        return CLI_FAILED;
    }
    printf("Quorum priorities were reset to 1\n");
    return 0;
}

static int run_quorum_elect(struct cli *cli, int argc, char **argv)
{
    struct quorum_arguments arguments = {0};
    static char *const reset[] = {"reset", NULL};
    struct alx_error err;
    bool elected, reset_already;
    int result;

    if (!parse_arguments(cli, argc, argv, "a", &arguments)) {
        return CLI_FAILED;
    }
    printf("Initiating transfer of leadership to %s\n", arguments.address);
    elected = alx_admin_transfer(cli->fs, NULL, arguments.address, &reset_already, &err) == ALX_OK;
    if (elected) {
        printf("Successfully elected %s as the new leader\n", arguments.address);
    } else {
        printf("Failed to elect %s as the new leader: %s\n", arguments.address, err.message);
    }
    printf("Resetting priorities of masters after %s transfer of leadership\n",
           elected ? "successful" : "failed");
    result = run_quorum_reset(cli, 1, (char **)(uintptr_t)reset);
    return elected ? result : CLI_FAILED;
}

static const struct cli_command quorum_commands[] = {
    {"info", "info [-domain <MASTER|JOB_MASTER>] [--json]",
     "Shows the members of the journal quorum.", run_quorum_info},
    {"remove", "remove [-domain <MASTER|JOB_MASTER>] -address <HostName:Port>",
     "Removes an UNAVAILABLE master from the quorum.", run_quorum_remove},
    {"elect", "elect -address <HostName:Port>", "Transfers leadership to a master.",
     run_quorum_elect},
    {"reset", "reset", "Resets the election priorities of all masters.", run_quorum_reset},
    {NULL, NULL, NULL, NULL},
};

/* --- journal --- */

static int run_checkpoint(struct cli *cli, int argc, char **argv)
{
    char host[256];
    struct alx_error err;

    (void)argv;
    if (!cli_check_arguments(cli, argc - 1, 0, 0) || cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (alx_admin_checkpoint(cli->fs, host, sizeof(host), &err) != ALX_OK) {
        return cli_fail(&err);
    }
    printf("Successfully took a checkpoint on master %s\n", host);
    return 0;
}

const struct cli_command cli_journal_commands[] = {
    {"checkpoint", "checkpoint", "Takes a checkpoint on the leader.", run_checkpoint},
    {.name = "quorum", .commands = quorum_commands},
    {NULL, NULL, NULL, NULL},
};

/* --- backup --- */

static int wait_for_backup(struct cli *cli, struct alx_backup *backup)
{
    struct alx_error err;

    while (backup->state == ALX_BACKUP_RUNNING) {
        cli_progress("Backup in progress");
        (void)usleep(POLL_US);
        if (alx_admin_backup_status(cli->fs, backup->id, backup, &err) != ALX_OK) {
            return cli_fail(&err);
        }
    }
    cli_progress_clear();
    if (backup->state == ALX_BACKUP_UNKNOWN) {
        printf("Backup lost. Please check Alluxio logs.\n");
        return CLI_FAILED;
    }
    printf("Backup Host        : %s\nBackup URI         : %s\nBackup Entry Count : %" PRIu64 "\n",
           backup->host, backup->uri, backup->entries);
    return 0;
}

int cli_backup(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"local", no_argument, NULL, 'l'},
                                            {"allow-leader", no_argument, NULL, 'a'},
                                            {"bypass-delegation", no_argument, NULL, 'b'},
                                            {NULL, 0, NULL, 0}};
    struct alx_backup_options wanted = {0};
    struct alx_backup *backup = NULL;
    struct alx_error err;
    int option, result;

    while ((option = cli_option(argc, argv, "", options)) != -1) {
        switch (option) {
        case 'l':
            wanted.local = true;
            break;
        case 'a':
            wanted.allow_leader = true;
            break;
        case 'b':
            wanted.bypass_delegation = true;
            break;
        default:
            return CLI_FAILED;
        }
    }
    if (!cli_check_arguments(cli, argc - optind, 0, 1) || cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    wanted.directory = optind < argc ? argv[optind] : NULL;
    backup = calloc(1, sizeof(*backup));
    if (backup == NULL) {
        printf("out of memory\n");
        return CLI_FAILED;
    }
    result = alx_admin_backup(cli->fs, &wanted, backup, &err) == ALX_OK
                 ? wait_for_backup(cli, backup)
                 : cli_fail(&err);
    free(backup);
    return result;
}
