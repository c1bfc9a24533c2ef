/* `alluxio fsadmin doctor`: report configuration and storage problems of the servers. */
#include <getopt.h>
#include <inttypes.h>
#include <string.h>

#include "cli/cli.h"
#include "client/admin/admin.h"

#define HOST_BYTES 256u
#define FILES_LOST 2 /* exit code, as of `alluxio status` for a degraded cluster */

struct differences {
    char key[1024]; /* the last key printed */
    bool errors, warnings;
};

static void print_difference(void *context, const struct alx_difference *difference)
{
    struct differences *printed = context;
    bool *begun = difference->wrong ? &printed->errors : &printed->warnings;

    if (cli_json()) {
        cli_write_json(stdout,
                       json_pack("{s:s, s:b, s:o, s:o, s:o}", "category", "configuration", "error",
                                 difference->wrong, "key", cli_text_json(difference->key), "value",
                                 cli_text_json(difference->value), "servers",
                                 cli_texts_json(difference->servers, difference->server_count)));
        return;
    }
    if (!*begun) {
        printf("Server-side configuration %s (those properties are %s to be identical): \n",
               difference->wrong ? "errors" : "warnings",
               difference->wrong ? "required" : "recommended");
        printed->key[0] = '\0';
    }
    *begun = true;
    if (strcmp(printed->key, difference->key) != 0) {
        printf("key: %s\n", difference->key);
        (void)snprintf(printed->key, sizeof(printed->key), "%s", difference->key);
    }
    printf("    value: %s (", difference->value == NULL ? "no value set" : difference->value);
    for (size_t i = 0; i < difference->server_count; i++) {
        printf("%s%s", i > 0 ? ", " : "", difference->servers[i]);
    }
    printf(")\n");
}

static int check_configuration(struct cli *cli)
{
    struct differences printed = {0};
    struct alx_error err;

    if (alx_admin_differences(cli->fs, print_difference, &printed, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (!printed.errors && !printed.warnings && !cli_json()) {
        printf("No server-side configuration errors or warnings.\n");
    }
    return 0;
}

static void print_lost(void *context, const struct alx_lost_storage *lost)
{
    char *last = context; /* host of the previous line */

    if (cli_json()) {
        cli_write_json(stdout,
                       json_pack("{s:s, s:o, s:o, s:o}", "category", "storage", "host",
                                 cli_text_json(lost->host), "path", cli_text_json(lost->path),
                                 "tier", cli_text_json(lost->tier)));
        return;
    }
    if (strcmp(last, lost->host) != 0) {
        printf("The following storage paths are lost in worker %s: \n", lost->host);
        (void)snprintf(last, HOST_BYTES, "%s", lost->host);
    }
    printf("%s (%s)\n", lost->path, lost->tier);
}

static void print_files_json(const char *key, uint64_t total, const struct alx_problem_file *files,
                             size_t count)
{
    json_t *list = json_array();

    for (size_t i = 0; i < count; i++) {
        (void)json_array_append_new(list,
                                    json_pack("{s:o, s:o}", "path", cli_text_json(files[i].path),
                                              "error", cli_text_json(files[i].error)));
    }
    cli_write_json(stdout, json_pack("{s:s, s:I, s:o}", "category", "files", key, (json_int_t)total,
                                     "files", list));
}

static void print_problems_json(const struct alx_storage_problems *problems)
{
    if (problems->root_ufs_error != NULL) {
        cli_write_json(stdout, json_pack("{s:s, s:o}", "category", "ufs", "error",
                                         cli_text_json(problems->root_ufs_error)));
    }
    if (problems->failing_total > 0) {
        print_files_json("failing", problems->failing_total, problems->failing,
                         problems->failing_count);
    }
    if (problems->lost_total > 0) {
        print_files_json("lost", problems->lost_total, problems->lost, problems->lost_count);
    }
}

static void print_problems(void *context, const struct alx_storage_problems *problems)
{
    *(bool *)context = problems->lost_total > 0;
    if (cli_json()) {
        print_problems_json(problems);
        return;
    }
    if (problems->root_ufs_error != NULL) {
        printf("The master cannot write to the root UFS, so new files stay in the cache: %s\n",
               problems->root_ufs_error);
    }
    if (problems->failing_total > 0) {
        printf("Persisting keeps failing for %" PRIu64 " file%s, which only the cache has:\n",
               problems->failing_total, problems->failing_total == 1 ? "" : "s");
    }
    for (size_t i = 0; i < problems->failing_count; i++) {
        printf("    %s: %s\n", problems->failing[i].path, problems->failing[i].error);
    }
    if (problems->lost_total > 0) {
        printf("%" PRIu64 " file%s LOST: no worker has all of the data, and neither has the UFS.\n",
               problems->lost_total, problems->lost_total == 1 ? " is" : "s are");
    }
    for (size_t i = 0; i < problems->lost_count; i++) {
        printf("    %s\n", problems->lost[i].path);
    }
    if (problems->lost_total > problems->lost_count) {
        printf("\"alluxio fs ls -R /\" shows all LOST files.\n");
    }
}

static int check_storage(struct cli *cli)
{
    char last[HOST_BYTES] = "";
    bool has_lost_files = false;
    struct alx_error err;

    if (alx_admin_lost_storage(cli->fs, print_lost, last, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (last[0] == '\0' && !cli_json()) {
        printf("All worker storage paths are in working state.\n");
    }
    if (alx_admin_storage_problems(cli->fs, print_problems, &has_lost_files, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    return has_lost_files ? FILES_LOST : 0;
}

int cli_doctor(struct cli *cli, int argc, char **argv)
{
    const char *what;
    int result = 0;

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 0, 1)) {
        return CLI_FAILED;
    }
    what = optind < argc ? argv[optind] : "";
    if (what[0] != '\0' && strcmp(what, "configuration") != 0 && strcmp(what, "storage") != 0) {
        printf(
            "Usage: alluxio fsadmin doctor [configuration|storage]\ndoctor category is invalid.\n");
        return CLI_FAILED;
    }
    if (cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (strcmp(what, "storage") != 0) {
        result = check_configuration(cli);
    }
    if (result == 0 && strcmp(what, "configuration") != 0) {
        result = check_storage(cli);
    }
    return result;
}
