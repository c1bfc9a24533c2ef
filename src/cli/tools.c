/* Commands for setting up and troubleshooting a cluster. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli.h"
#include "common/base/revision.h"
#include "stress/stress.h"

static int run_version(struct cli *cli, int argc, char **argv)
{
    bool revision = argc > 1 && (strcmp(argv[1], "-r") == 0 || strcmp(argv[1], "--revision") == 0);
    size_t digits = argc > 2 ? strspn(argv[2], "0123456789") : 0;

    if (argc > 3 || (argc > 1 && !revision) || (argc > 2 && argv[2][digits] != '\0')) {
        printf("Usage: alluxio %s\n", cli->command->usage);
        return 1;
    }
    printf("%s", ALLUXD_VERSION);
    if (revision && ALLUXD_REVISION[0] != '\0') {
        printf("-%.*s", argc > 2 ? atoi(argv[2]) : -1, ALLUXD_REVISION);
    }
    printf("\n");
    return 0;
}

/* Run a script, which parses its own options and prints its own help. */
static int run_script(const struct cli *cli, const char *script, char **argv)
{
    return cli_run_program(cli, script, (const char *const *)(uintptr_t)(argv + 1), NULL);
}

static int run_collect_info(struct cli *cli, int argc, char **argv)
{
    (void)argc;
    return run_script(cli, "alluxio-collect-info.sh", argv);
}

static int run_copy_dir(struct cli *cli, int argc, char **argv)
{
    (void)argc;
    return run_script(cli, "alluxio-copy-dir.sh", argv);
}

/* Drop the kernel's page cache, so that a benchmark reads from disk again. */
static int run_clear_cache(struct cli *cli, int argc, char **argv)
{
    static const char path[] = "/proc/sys/vm/drop_caches";
    FILE *file;

    (void)cli;
    (void)argv;
    if (argc > 1) {
        printf("clearCache takes no arguments\n");
        return 1;
    }
    sync();
    file = fopen(path, "we");
    if (file == NULL || fputs("3\n", file) < 0 || fflush(file) != 0) {
        printf("%s cannot be written: %s\n", path, strerror(errno));
        if (file != NULL) {
            (void)fclose(file); /* already failed */
        }
        return 1;
    }
    return fclose(file) == 0 ? 0 : 1;
}

const struct cli_command cli_tool_commands[] = {
    {"clearCache", "clearCache", "Drops this host's page cache, for benchmarks. Requires root.",
     run_clear_cache, .without_conf = true},
    {"collectInfo",
     "collectInfo [--local] [all|collectAlluxioInfo|collectConfig|collectEnv|collectLog|"
     "collectMetrics] <local directory>",
     "Collects a support bundle from all hosts. See alluxio-collect-info.sh -h.", run_collect_info,
     .without_conf = true},
    {"copyDir", "copyDir <local path>",
     "Copies a file or directory to all hosts in conf/masters and conf/workers (with rsync).",
     run_copy_dir, .without_conf = true},
    {"complete", "complete -- <word> ...",
     "Prints the completions of the last word, for shell completion.", cli_complete,
     .without_conf = true},
    {"logLevel",
     "logLevel --logName=<name> [--target=<master|workers|host:webPort[:role],...>] "
     "[--level=OFF|ERROR|WARN|INFO|DEBUG]",
     "Shows the log level of running servers, or changes it until they restart. A server has a "
     "single level; <name> is alluxio or any logger below it.",
     cli_log_level},
    {"man", "man [alluxio-master|alluxio-worker|alluxio-fuse]",
     "Prints the man page of alluxio or of the given program, in troff format.", cli_man,
     .without_conf = true},
    {"runClass", "runClass <class> [<argument> ...]",
     "Runs a benchmark by its Alluxio Java class name. See 'alluxio stress help'.", cli_run_class},
    {"runTest",
     "runTest [--directory <path>] [--operation BASIC|BASIC_NON_BYTE_BUFFER] "
     "[--readType CACHE_PROMOTE|CACHE|NO_CACHE] "
     "[--writeType MUST_CACHE|CACHE_THROUGH|THROUGH|ASYNC_THROUGH]",
     "Tests the cluster by writing and reading files with the given write and read types.",
     cli_run_tests},
    {"runTests", "runTests [--directory <path>]",
     "Tests the cluster by writing and reading files with all write and read types.",
     cli_run_tests},
    {"runUfsIOTest", stress_ufs_test_usage, "Alias for 'alluxio stress ufs'.", cli_run_stress,
     .own = &stress_ufs},
    {"status", "status [--json]",
     "Summarizes the cluster and lists its problems, as the master's web page does. Exit codes: 0 "
     "healthy; 2 errors or warnings; 3 no leader, or no master reachable; 255 failed.",
     cli_status},
    {"version", "version [-r|--revision] [<digits>]",
     "Prints the Alluxio version that Alluxd is compatible with. -r adds the commit hash, "
     "optionally shortened to <digits>. 'alluxio --version' prints Alluxd's own version.",
     run_version, .without_conf = true},
    {NULL, NULL, NULL, NULL},
};
