/* `alluxio COMMAND ...`: the command line, with the names, output and exit codes of Alluxio 2.9.
 * cli_choose() finds the command in the tables of commands.c; run() loads the configuration and
 * runs it. */
#include <errno.h>
#include <getopt.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli.h"
#include "common/base/log.h"
#include "common/base/revision.h"
#include "common/base/version.h"

static int run(const struct conf_args *args, const struct cli_command *command, int argc,
               char **argv)
{
    struct cli cli = {.command = command, .args = args};
    char self[PATH_MAX];
    struct alx_error err;
    ssize_t bytes;
    int result;

    if (!command->without_conf && cli_configure(&cli, args, &err) != ALX_OK) {
        cli_take_json(&argc, argv); /* honour --json for this error with any command */
        return cli_fail(&err);
    }
    bytes = readlink("/proc/self/exe", self, sizeof(self) - 1);
    self[bytes < 0 ? 0 : bytes] = '\0';
    cli.program_dir = dirname(self);
    if (command->usage != NULL && strstr(command->usage, "[--json]") != NULL) {
        cli_take_json(&argc, argv);
    }
    optind = 0; /* resets GNU getopt for a new argv */
    if (command->run != cli_complete && cli_find_json(argc, argv) != 0) {
        printf("Command %s has no --json\n", command->name);
        result = CLI_FAILED;
    } else {
        result = command->run(&cli, argc, argv);
    }
    alx_fs_close(cli.fs);
    alx_conf_free(cli.client_conf);
    conf_free(cli.conf);
    return result;
}

int main(int argc, char **argv)
{
    const struct cli_command *command;
    struct conf_args args = {0};
    struct alx_error err;
    int result;

    log_set_level(LOG_LEVEL_WARN);
    if (conf_parse_args(&argc, argv, &args, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (argc == 2 && strcmp(argv[1], "--version") == 0) {
        version_print("alluxio", ALLUXD_REVISION);
        result = 0;
    } else {
        command = cli_choose(&argc, &argv, &result);
        if (command != NULL) {
            result = run(&args, command, argc, argv);
        }
    }
    free(args.overrides);
    if (fflush(stdout) != 0 && result == 0) {
        (void)fprintf(stderr, "writing to standard output: %s\n", strerror(errno));
        result = CLI_FAILED;
    }
    return result;
}
