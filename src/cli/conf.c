/* `alluxio getConf` and `validateConf`. */
#include <ctype.h>
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <string.h>
#include <strings.h>

#include "cli/cli.h"
#include "client/admin/admin.h"

/* --- getConf --- */

struct get_conf {
    const char *key;
    const char *unit; /* NULL: print the value unconverted */
    bool source, found, failed;
};

/* Print @value in whole units ("KB", "S"). Print an error and return false on failure. */
static bool print_in_unit(const char *value, const char *unit)
{
    static const struct {
        const char *name;
        int64_t factor;
        bool time;
    } units[] = {{"B", 1, false},          {"KB", 1ll << 10, false}, {"MB", 1ll << 20, false},
                 {"GB", 1ll << 30, false}, {"TB", 1ll << 40, false}, {"PB", 1ll << 50, false},
                 {"MS", 1, true},          {"S", 1000, true},        {"M", 60000, true},
                 {"H", 3600000, true},     {"D", 86400000, true}};
    struct alx_error err;
    int64_t number;

    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
        if (strcasecmp(units[i].name, unit) != 0) {
            continue;
        }
        if ((units[i].time ? conf_parse_ms(value, &number, &err)
                           : conf_parse_bytes(value, &number, &err)) != ALX_OK) {
            printf("%s\n", err.message);
            return false;
        }
        printf("%lld\n", (long long)(number / units[i].factor));
        return true;
    }
    printf("%s is not a unit: B, KB, MB, GB, TB, PB, or MS, S, M, H, D\n", unit);
    return false;
}

static void print_property(void *context, const char *key, const char *value, const char *source)
{
    struct get_conf *get = context;

    if (cli_json() && (get->key == NULL || strcmp(get->key, key) == 0)) {
        get->found = true;
        cli_write_json(stdout, json_pack("{s:o, s:o, s:o}", "key", cli_text_json(key), "value",
                                         cli_text_json(value), "source", cli_text_json(source)));
        return;
    }
    if (get->key == NULL) {
        printf("%s=%s%s%s%s\n", key, value != NULL ? value : "", get->source ? " (" : "",
               get->source ? source : "", get->source ? ")" : "");
        return;
    }
    if (strcmp(get->key, key) != 0) {
        return;
    }
    get->found = true;
    if (get->source) {
        printf("%s\n", source);
    } else if (get->unit != NULL) {
        get->failed = !print_in_unit(value != NULL ? value : "", get->unit);
    } else {
        printf("%s\n", value != NULL ? value : "");
        /* keep stdout to the value, for scripts */
        if (strncmp(source, "CLUSTER_UPDATE (", 16) == 0) {
            (void)fprintf(stderr, "%s\n", source);
        }
    }
}

static int run_get_conf(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"master", no_argument, NULL, 'm'},
                                            {"source", no_argument, NULL, 's'},
                                            {"all", no_argument, NULL, 'a'},
                                            {"unit", required_argument, NULL, 'u'},
                                            {NULL, 0, NULL, 0}};
    struct get_conf get = {0};
    bool master = false;
    struct alx_error err;
    int option;

    optind = 0;
    while ((option = cli_option(argc, argv, "", options)) != -1) {
        switch (option) {
        case 'm':
            master = true;
            break;
        case 's':
            get.source = true;
            break;
        case 'a':
            break; /* the default without a key */
        case 'u':
            get.unit = optarg;
            break;
        default:
            return 1;
        }
    }
    if (argc - optind > 1) {
        printf("Usage: alluxio getConf [--all] [--master] [--source] [--unit U] [KEY]\n");
        return 1;
    }
    get.key = argc > optind ? argv[optind] : NULL;
    if (get.key != NULL && !conf_key_known(get.key)) {
        printf("%s is not a valid configuration key\n", get.key);
        return 1;
    }
    if (!master) {
        conf_for_each(cli->conf, true, print_property, &get);
    } else if (cli_fs(cli) == NULL ||
               alx_admin_properties(cli->fs, print_property, &get, &err) != ALX_OK) {
        return cli->fs != NULL ? cli_fail(&err) : CLI_FAILED;
    }
    if (get.key != NULL && !get.found && !cli_json()) {
        printf("\n"); /* known, but not set */
    }
    return get.failed ? 1 : 0;
}

/* --- validateConf (individual values were already checked during loading) --- */

struct validation {
    const struct conf *conf;
    size_t wrong_count;
};

/* Print one finding. @key is NULL if it concerns the configuration as a whole. */
static void print_finding(const char *key, const char *source, bool wrong, const char *message)
{
    if (cli_json()) {
        cli_write_json(stdout, json_pack("{s:o, s:o, s:b, s:o}", "key", cli_text_json(key),
                                         "source", cli_text_json(source), "wrong", wrong, "message",
                                         cli_text_json(message)));
    } else if (wrong && source != NULL) {
        printf("%s: %s\n", source, message);
    } else {
        printf("%s\n", message);
    }
}

static void check_property(void *context, const char *key, const char *value, const char *source)
{
    struct validation *validation = context;
    const char *reason = conf_no_effect(validation->conf, key);
    const char *nearest;
    char message[2048]; /* truncation is intended */
    struct alx_error err;

    if (reason != NULL) {
        (void)snprintf(message, sizeof(message), "%s=%.1000s has no effect here%s %s", key, value,
                       strncmp(reason, "unless ", 7) == 0 ? "" : ":", reason);
        print_finding(key, source, false, message);
    }
    if (conf_is_set(validation->conf, key) &&
        conf_check_value(validation->conf, key, &err) != ALX_OK) {
        validation->wrong_count++;
        print_finding(key, source, true, err.message);
    }
    if (conf_key_known(key) || (strncmp(key, "alluxio.", 8) != 0 && strncmp(key, "alluxd.", 7))) {
        return;
    }
    validation->wrong_count++;
    nearest = conf_nearest_key(key);
    (void)snprintf(message, sizeof(message), "%s is not a valid configuration key%s%s%s", key,
                   nearest != NULL ? ", did you mean " : "", nearest != NULL ? nearest : "",
                   nearest != NULL ? "?" : "");
    print_finding(key, source, true, message);
}

#define FINDING_BYTES (2 * ALX_ERROR_MESSAGE_MAX)

/* Returns the part of a daemon's line that follows "<program>: ". */
static const char *without_program(const char *line, const char *program)
{
    size_t bytes = strlen(program);

    return strncmp(line, program, bytes) == 0 && line[bytes] == ':' ? line + bytes + 1 : line;
}

/* Run the start-up checks of @program and print its findings. Return false if it would not start.
 * @last holds the previous finding, which is not repeated: every daemon reports errors in shared
 * settings. */
static bool validate_daemon(const struct cli *cli, const char *program, char last[FINDING_BYTES])
{
    static const char *const arguments[] = {"--validate-conf", NULL};
    FILE *output = tmpfile(); /* if NULL, the program prints directly */
    bool valid = cli_run_program(cli, program, arguments, output) == 0;
    char line[FINDING_BYTES];

    if (output == NULL) {
        return valid;
    }
    rewind(output);
    while (fgets(line, sizeof(line), output) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        if (isdigit((unsigned char)line[0]) || /* log lines start with the year */
            strcmp(without_program(line, program), last) == 0) {
            continue;
        }
        (void)snprintf(last, FINDING_BYTES, "%s", without_program(line, program));
        print_finding(NULL, NULL, !valid, line);
    }
    (void)fclose(output); /* read-only */
    return valid;
}

static void print_site_file(const struct conf *conf)
{
    const char *path = conf_site_file(conf);
    bool named =
        conf_is_set(conf, CONF_ALLUXIO_CONF_DIR) && !conf_is_set(conf, CONF_ALLUXIO_SITE_CONF_DIR);

    if (path != NULL) {
        printf("Site file: %s\n", path);
    } else {
        printf("Site file: none found in %s\n",
               conf_string(conf, named ? CONF_ALLUXIO_CONF_DIR : CONF_ALLUXIO_SITE_CONF_DIR));
    }
}

static int run_validate_conf(struct cli *cli, int argc, char **argv)
{
    static const char *const daemons[] = {"alluxio-master", "alluxio-worker", "alluxio-fuse"};
    struct validation validation = {.conf = cli->conf};
    char last[FINDING_BYTES] = "";
    bool valid;

    (void)argv;
    if (argc > 1) {
        printf("Usage: alluxio %s\n", cli->command->usage);
        return 1;
    }
    if (!cli_json()) {
        print_site_file(cli->conf);
    }
    conf_for_each(cli->conf, true, check_property, &validation);
    for (size_t i = 0; i < sizeof(daemons) / sizeof(daemons[0]); i++) {
        validation.wrong_count += !validate_daemon(cli, daemons[i], last);
    }
    valid = validation.wrong_count == 0;
    if (cli_json()) {
        cli_write_json(stdout, json_pack("{s:b, s:o}", "valid", valid, "siteFile",
                                         cli_text_json(conf_site_file(cli->conf))));
    } else if (valid) {
        printf("Configuration is valid.\n");
    }
    return valid ? 0 : CLI_FAILED;
}

/* --- bootstrapConf --- */

static int run_bootstrap_conf(struct cli *cli, int argc, char **argv)
{
    char path[PATH_MAX];
    size_t count;
    const char *dir = cli->args->conf_dir;
    FILE *file;
    bool written;

    if (argc != 2 || argv[1][0] == '-') {
        printf("Usage: alluxio %s\n", cli->command->usage);
        return 1;
    }
    if (dir == NULL) {
        dir = conf_list(cli->conf, CONF_ALLUXIO_SITE_CONF_DIR, &count)[0];
    }
    (void)snprintf(path, sizeof(path), "%s/alluxio-site.properties", dir);
    file = fopen(path, "wxe");
    if (file == NULL) {
        printf("%s: %s\n", path, strerror(errno));
        return errno == EEXIST ? 0 : 1;
    }
    written = fprintf(file, "alluxio.master.hostname=%s\n", argv[1]) > 0;
    if (fclose(file) != 0 || !written) {
        printf("%s cannot be written: %s\n", path, strerror(errno));
        return 1;
    }
    printf("%s is created.\n", path);
    return 0;
}

const struct cli_command cli_conf_commands[] = {
    {"bootstrapConf", "bootstrapConf <master host>",
     "Creates a site file with the master's hostname, unless one exists.", run_bootstrap_conf},
    {"getConf",
     "getConf [--all|--master|--source|--unit <B|KB|MB|GB|TB|PB|MS|S|M|H|D>] [--json] [<key>]",
     "Shows the configuration of this host, or with --master that of the leading master.",
     run_get_conf},
    {"validateConf", "validateConf [--json]",
     "Checks for unknown, ignored and invalid settings, and for settings that prevent a master, "
     "worker or FUSE mount from starting.",
     run_validate_conf},
    {"validateEnv", "validateEnv [local|master|worker|masters|workers|all|list] [<name prefix>]",
     "Checks that this host can run a master or worker. With masters, workers or all, checks all "
     "of their hosts.",
     cli_validate_env},
    {NULL, NULL, NULL, NULL},
};
