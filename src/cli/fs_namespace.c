/* `alluxio fs` commands that change the namespace: mkdir, rm, mv, chmod, chown, chgrp, free,
 * pin, setTtl, setReplication, mount, updateMount, unmount; and leader, masterInfo. */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli.h"
#include "client/admin/admin.h"
#include "common/base/clock.h"
#include "common/base/path.h"
#include "common/conf/secret.h"

#define FREE_HEARTBEATS 10u /* worker heartbeats to wait for a file to be freed */
#define FREE_PAUSE_US 50000u

static int run_mkdir(struct cli *cli, int argc, char **argv)
{
    struct alx_mkdir_options options = {.recursive = true};
    char path[PATH_BUFFER_BYTES];
    struct alx_error err;
    int result = 0;

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 1, -1) ||
        cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    for (int i = optind; i < argc; i++) {
        if (uri_path(cli->conf, argv[i], path, &err) != ALX_OK ||
            alx_fs_mkdir(cli->fs, path, &options, NULL, &err) != ALX_OK) {
            result = cli_fail(&err);
        } else {
            printf("Successfully created directory %s\n", path);
        }
    }
    return result;
}

/* --- rm, mv --- */

static int rm_path(struct cli *cli, const char *path, void *context)
{
    const struct alx_delete_options *options = context;
    struct alx_error err;
    enum alx_code code;
    bool folder;

    alx_fs_set_links(cli->fs, ALX_LINKS_NOFOLLOW);
    code = cli_is_folder(cli, path, &folder, &err);
    alx_fs_set_links(cli->fs, ALX_LINKS_SHOWN);
    if (code != ALX_OK) {
        return cli_fail(&err);
    }
    if (folder && !options->recursive) {
        printf("%s is a directory, to remove it please use \"rm -R/-r/--recursive <path>\"\n",
               path);
        return CLI_FAILED;
    }
    if (alx_fs_delete(cli->fs, path, options, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    printf("%s has been removed\n", path);
    return 0;
}

static int run_rm(struct cli *cli, int argc, char **argv)
{
    static const struct option long_options[] = {
        {"alluxioOnly", no_argument, NULL, 'a'},
        {"recursive", no_argument, NULL, 'R'},
        {"skipUfsCheck", no_argument, NULL, 'U'},
        {"deleteMountPoint", no_argument, NULL, 'm'},
        {"syncParentNextTime", required_argument, NULL, 's'},
        {NULL, 0, NULL, 0}};
    struct alx_delete_options options = {0};
    int option;

    options.unchecked = conf_bool(cli->conf, CONF_ALLUXIO_USER_FILE_DELETE_UNCHECKED);
    while ((option = cli_option(argc, argv, "RrUms:", long_options)) != -1) {
        switch (option) {
        case 'R':
        case 'r':
            options.recursive = true;
            break;
        case 'U':
            options.unchecked = true;
            break;
        case 'm':
            options.unmount = true;
            break;
        case 's':
            if (!cli_parse_flag("--syncParentNextTime", optarg, &options.sync_parent)) {
                return CLI_FAILED;
            }
            break;
        case 'a':
            options.alluxio_only = true;
            break;
        default:
            return CLI_FAILED;
        }
    }
    return cli_for_arguments(cli, argc, argv, -1, rm_path, &options);
}

static int run_mv(struct cli *cli, int argc, char **argv)
{
    char from[PATH_BUFFER_BYTES], to[PATH_BUFFER_BYTES];
    struct alx_error err;
    enum alx_code code;
    bool folder;

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 2, 2) ||
        cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (uri_path(cli->conf, argv[optind], from, &err) != ALX_OK ||
        uri_path(cli->conf, argv[optind + 1], to, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    code = cli_is_folder(cli, to, &folder, &err);
    if (folder && !path_join(to, path_name(from), to)) {
        code = alx_fail(&err, ALX_INVALID_ARGUMENT, "%s/%s is too long", to, path_name(from));
    }
    if ((code != ALX_OK && code != ALX_NOT_FOUND) ||
        alx_fs_rename(cli->fs, from, to, ALX_RENAME_NEW, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    printf("Renamed %s to %s\n", from, to);
    return 0;
}

/* --- Attributes --- */

/* An attribute change and the messages that report it. */
struct change {
    struct alx_attributes attributes;
    const char *done; /* the output is @done, the path, @done_tail */
    const char *done_tail;
    const char *failed; /* NULL: print only the error */
    const char *failed_tail;
};

static int change_path(struct cli *cli, const char *path, void *context)
{
    const struct change *change = context;
    struct alx_error err;

    if (alx_fs_set_attributes(cli->fs, path, &change->attributes, &err) != ALX_OK) {
        if (change->failed != NULL && err.code == ALX_FAILED_PRECONDITION) {
            printf("%s%s%s. alluxio.exception.status.FailedPreconditionException: %s\n",
                   change->failed, path, change->failed_tail, err.message);
            return CLI_FAILED;
        }
        return cli_fail(&err);
    }
    printf("%s%s%s\n", change->done, path, change->done_tail);
    return 0;
}

/* Add one segment of a symbolic mode, such as "ug=rw", to *mode. Return false if it is invalid. */
static bool parse_mode_segment(const char *text, size_t bytes, int32_t *mode)
{
    const char *equals = memchr(text, '=', bytes);
    int32_t classes = 0, bits = 0;

    if (equals == NULL || equals == text || equals + 1 == text + bytes) {
        return false;
    }
    for (const char *at = text; at < equals; at++) {
        const char *found = strchr("ugoa", *at);

        if (found == NULL) {
            return false;
        }
        classes |= *found == 'u' ? 0100 : *found == 'g' ? 010 : *found == 'o' ? 01 : 0111;
    }
    for (const char *at = equals + 1; at < text + bytes; at++) {
        const char *found = strchr("rwx", *at);

        if (found == NULL) {
            return false;
        }
        bits |= *found == 'r' ? 4 : *found == 'w' ? 2 : 1;
    }
    *mode |= classes * bits; /* copy the three bits to each named class */
    return true;
}

/* Parse "0755", "755" or "u=rwx,go=rx". As in Alluxio, '+' and '-' are not supported, and a class
 * that is not named gets no permissions. Print an error and return -1 if invalid. */
static int32_t parse_mode(const char *text)
{
    size_t bytes = strlen(text);
    int32_t mode = 0;

    if (bytes >= 1 && bytes <= 4 && strspn(text, "01234567") == bytes) {
        return (int32_t)strtol(text, NULL, 8) & 07777;
    }
    for (const char *at = text;; at += bytes + 1) {
        bytes = strcspn(at, ",");
        if (!parse_mode_segment(at, bytes, &mode)) {
            printf("Invalid mode %s - contains invalid segment %.*s\n", text, (int)bytes, at);
            return -1;
        }
        if (at[bytes] == '\0') {
            return mode;
        }
    }
}

/* Parse the -R of chmod, chown and chgrp. Print an error and return false on other options. */
static bool parse_recursive(int argc, char **argv, bool *out_recursive)
{
    static const struct option long_options[] = {{"recursive", no_argument, NULL, 'R'},
                                                 {NULL, 0, NULL, 0}};
    int option;

    while ((option = cli_option(argc, argv, "+R", long_options)) != -1) {
        if (option != 'R') {
            return false;
        }
        *out_recursive = true;
    }
    return true;
}

static int run_chmod(struct cli *cli, int argc, char **argv)
{
    struct change change = {.attributes.mask = ALX_SET_MODE, .done = "Changed permission of "};
    char tail[16];
    int32_t mode;

    if (!parse_recursive(argc, argv, &change.attributes.recursive) ||
        !cli_check_arguments(cli, argc - optind, 2, 2)) {
        return CLI_FAILED;
    }
    mode = parse_mode(argv[optind]);
    if (mode < 0) {
        return CLI_FAILED;
    }
    change.attributes.mode = (uint32_t)mode;
    (void)snprintf(tail, sizeof(tail), " to %o", change.attributes.mode);
    change.done_tail = tail;
    return cli_for_paths(cli, argv[optind + 1], change_path, &change);
}

static int run_chown(struct cli *cli, int argc, char **argv)
{
    struct change change = {.done = "Changed owner of "};
    char owner[128], tail[144], failed_tail[144];
    char *colon;

    if (!parse_recursive(argc, argv, &change.attributes.recursive) ||
        !cli_check_arguments(cli, argc - optind, 2, 2)) {
        return CLI_FAILED;
    }
    if (strlen(argv[optind]) >= sizeof(owner) || argv[optind][0] == '\0' ||
        argv[optind][0] == ':') {
        printf("Failed to parse %s as user or user:group\n", argv[optind]);
        return CLI_FAILED;
    }
    (void)strcpy(owner, argv[optind]);
    (void)snprintf(tail, sizeof(tail), " to %s", owner);
    (void)snprintf(failed_tail, sizeof(failed_tail), " to %s", owner);
    colon = strchr(owner, ':');
    if (colon != NULL) {
        *colon = '\0';
        change.attributes.group = colon + 1;
        change.done = "Changed owner:group of ";
        (void)strcat(tail, ".");
    }
    change.attributes.owner = owner;
    change.done_tail = tail;
    change.failed =
        colon != NULL ? "Could not update owner:group for " : "Could not update owner for ";
    change.failed_tail = failed_tail;
    return cli_for_paths(cli, argv[optind + 1], change_path, &change);
}

static int run_chgrp(struct cli *cli, int argc, char **argv)
{
    struct change change = {.done = "Changed group of "};
    char tail[144];

    if (!parse_recursive(argc, argv, &change.attributes.recursive) ||
        !cli_check_arguments(cli, argc - optind, 2, 2)) {
        return CLI_FAILED;
    }
    change.attributes.group = argv[optind];
    (void)snprintf(tail, sizeof(tail), " to %.128s", argv[optind]);
    change.done_tail = tail;
    return cli_for_paths(cli, argv[optind + 1], change_path, &change);
}

static int run_pin(struct cli *cli, int argc, char **argv)
{
    bool pin = strcmp(argv[0], "pin") == 0;
    struct change change = {.attributes.mask = ALX_SET_PINNED, .done = "File '"};

    if (cli_option(argc, argv, "", NULL) != -1 ||
        !cli_check_arguments(cli, argc - optind, 1, pin ? -1 : 1)) {
        return CLI_FAILED;
    }
    change.attributes.pinned = pin;
    change.attributes.pinned_media = (const char *const *)(argv + optind + 1);
    change.attributes.pinned_media_count = (size_t)(argc - optind - 1);
    change.done_tail = pin ? "' was successfully pinned." : "' was successfully unpinned.";
    return cli_for_paths(cli, argv[optind], change_path, &change);
}

static int run_set_ttl(struct cli *cli, int argc, char **argv)
{
    static const struct option long_options[] = {{"action", required_argument, NULL, 'a'},
                                                 {NULL, 0, NULL, 0}};
    struct change change = {.attributes.mask = ALX_SET_TTL, .done = "TTL of path '"};
    const char *action = "DELETE";
    struct alx_error err;
    char tail[128];
    int64_t ttl_ms;
    int option;

    while ((option = cli_option(argc, argv, "", long_options)) != -1) {
        if (option != 'a') {
            return CLI_FAILED;
        }
        if (strcasecmp(optarg, "free") == 0) {
            action = "FREE";
        } else if (strcasecmp(optarg, "delete") != 0) {
            printf("action must be delete or free, not %s\n", optarg);
            return CLI_FAILED;
        }
    }
    if (!cli_check_arguments(cli, argc - optind, 2, 2)) {
        return CLI_FAILED;
    }
    if (conf_parse_ms(argv[optind + 1], &ttl_ms, &err) != ALX_OK || ttl_ms < 0) {
        printf("%s is not valid time\nWrite milliseconds, or a number and ms, s, min, h or d, such "
               "as 3d.\n",
               argv[optind + 1]);
        return CLI_FAILED;
    }
    change.attributes.ttl_ms = ttl_ms;
    change.attributes.ttl_action = strcmp(action, "FREE") == 0 ? ALX_TTL_FREE : ALX_TTL_DELETE;
    (void)snprintf(tail, sizeof(tail),
                   "' was successfully set to %lld milliseconds, with expiry action set to %s",
                   (long long)ttl_ms, action);
    change.done_tail = tail;
    return cli_for_paths(cli, argv[optind], change_path, &change);
}

static int run_unset_ttl(struct cli *cli, int argc, char **argv)
{
    struct change change = {.done = "TTL of file '", .done_tail = "' was successfully removed."};

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 1, 1)) {
        return CLI_FAILED;
    }
    change.attributes.ttl_ms = -1;
    change.attributes.ttl_action = ALX_TTL_DELETE; /* the default for a path without a TTL */
    return cli_for_paths(cli, argv[optind], change_path, &change);
}

static bool parse_replication(const char *text, int32_t min, int32_t *out)
{
    char *end;
    long value = strtol(text, &end, 10);

    if (*text == '\0' || *end != '\0' || value < min || value > 1000) {
        printf("%s is not a number of replicas\n", text);
        return false;
    }
    *out = (int32_t)value;
    return true;
}

static int run_set_replication(struct cli *cli, int argc, char **argv)
{
    static const struct option long_options[] = {{"max", required_argument, NULL, 'x'},
                                                 {"min", required_argument, NULL, 'n'},
                                                 {NULL, 0, NULL, 0}};
    struct change change = {.done = "Changed the replication level of "};
    char max[48] = "", min[48] = "", tail[112];
    int option;

    while ((option = cli_option(argc, argv, "R", long_options)) != -1) {
        switch (option) {
        case 'R':
            change.attributes.recursive = true;
            break;
        case 'x':
            if (!parse_replication(optarg, -1, &change.attributes.replication_max)) {
                return CLI_FAILED;
            }
            change.attributes.mask |= ALX_SET_REPLICATION_MAX;
            (void)snprintf(max, sizeof(max), "\nreplicationMax was set to %d",
                           change.attributes.replication_max);
            break;
        case 'n':
            if (!parse_replication(optarg, 0, &change.attributes.replication_min)) {
                return CLI_FAILED;
            }
            change.attributes.mask |= ALX_SET_REPLICATION_MIN;
            (void)snprintf(min, sizeof(min), "\nreplicationMin was set to %d",
                           change.attributes.replication_min);
            break;
        default:
            return CLI_FAILED;
        }
    }
    if (!cli_check_arguments(cli, argc - optind, 1, 1)) {
        return CLI_FAILED;
    }
    if (max[0] == '\0' && min[0] == '\0') {
        printf("At least one option of '--max' or '--min' must be specified\n");
        return CLI_FAILED;
    }
    if (max[0] != '\0' && min[0] != '\0' && change.attributes.replication_max >= 0 &&
        change.attributes.replication_max < change.attributes.replication_min) {
        printf("Invalid values for '--max' and '--min' options\n");
        return CLI_FAILED;
    }
    (void)snprintf(tail, sizeof(tail), "%s%s\n", max, min);
    change.done_tail = tail;
    return cli_for_paths(cli, argv[optind], change_path, &change);
}

/* --- free --- */

/* Wait until @path is no longer cached. The timeout restarts for each file. */
static enum alx_code wait_until_free(struct cli *cli, const char *path, struct alx_error *err)
{
    uint64_t timeout_ms =
        FREE_HEARTBEATS *
        (uint64_t)conf_ms(cli->conf, CONF_ALLUXIO_WORKER_BLOCK_HEARTBEAT_INTERVAL);
    char before[ALX_ERROR_MESSAGE_MAX] = "";
    uint64_t since_ms = clock_mono_ms(clock_real());

    while (alx_fs_check_evicted(cli->fs, path, err) != ALX_OK) {
        if (err->code != ALX_FAILED_PRECONDITION) {
            return err->code;
        }
        if (strcmp(err->message, before) != 0) {
            memcpy(before, err->message, sizeof(before));
            since_ms = clock_mono_ms(clock_real());
        } else if (clock_mono_ms(clock_real()) - since_ms > timeout_ms) {
            return err->code;
        }
        (void)usleep(FREE_PAUSE_US);
    }
    return ALX_OK;
}

static int free_path(struct cli *cli, const char *path, void *context)
{
    const bool *forced = context;
    struct alx_error err;

    if (alx_fs_evict(cli->fs, path, true, *forced, &err) != ALX_OK ||
        wait_until_free(cli, path, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    printf("%s was successfully freed from Alluxio space.\n", path);
    return 0;
}

static int run_free(struct cli *cli, int argc, char **argv)
{
    bool forced = false;
    int option;

    while ((option = cli_option(argc, argv, "f", NULL)) != -1) {
        if (option != 'f') {
            return CLI_FAILED;
        }
        forced = true;
    }
    return cli_for_arguments(cli, argc, argv, 1, free_path, &forced);
}

/* --- mount, unmount --- */

#define MOUNT_PROPERTIES_MAX 128

struct mount_args {
    struct alx_mount_options options;
    struct alx_mount_option properties[MOUNT_PROPERTIES_MAX]; /* owns the values */
};

/* Copy @value, and mask it in argv if it is a secret: any local user can read the command line. */
static char *copy_and_mask_value(const char *key, char *value)
{
    char *own = strdup(value);

    if (conf_is_secret(key, value)) {
        memset(value, '*', strlen(value));
    }
    return own;
}

static void print_warning(const char *text)
{
    (void)fprintf(stderr, "Warning: %s\n", text);
}

/* Parse the mount options. Print an error and return false if they are invalid. */
static bool parse_mount_args(int argc, char **argv, struct mount_args *out)
{
    static const struct option long_options[] = {{"readonly", no_argument, NULL, 'r'},
                                                 {"shared", no_argument, NULL, 's'},
                                                 {"option", required_argument, NULL, 'o'},
                                                 {NULL, 0, NULL, 0}};
    int option;

    *out = (struct mount_args){0};
    out->options.properties = out->properties;
    out->options.warn = print_warning;
    while ((option = cli_option(argc, argv, "", long_options)) != -1) {
        char *equals;

        switch (option) {
        case 'r':
            out->options.read_only = true;
            break;
        case 's':
            out->options.shared = true;
            break;
        case 'o':
            equals = strchr(optarg, '=');
            if (equals == NULL || out->options.property_count == MOUNT_PROPERTIES_MAX) {
                printf("--option takes key=value, at most %d times: %s\n", MOUNT_PROPERTIES_MAX,
                       optarg);
                return false;
            }
            *equals = '\0';
            out->properties[out->options.property_count++] = (struct alx_mount_option){
                .key = optarg, .value = copy_and_mask_value(optarg, equals + 1)};
            break;
        default:
            return false;
        }
    }
    return true;
}

static void free_mount_args(struct mount_args *words)
{
    for (size_t i = 0; i < words->options.property_count; i++) {
        free((char *)(uintptr_t)words->properties[i].value);
    }
}

static int mount_path(struct cli *cli, int count, char **arguments,
                      const struct alx_mount_options *options)
{
    char path[PATH_BUFFER_BYTES];
    struct alx_error err;

    if (!cli_check_arguments(cli, count, 2, 2) || cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (uri_path(cli->conf, arguments[0], path, &err) != ALX_OK ||
        alx_fs_mount(cli->fs, path, arguments[1], options, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    printf("Mounted %s at %s\n", arguments[1], path);
    return 0;
}

static int run_mount(struct cli *cli, int argc, char **argv)
{
    struct mount_args words;
    int result = CLI_FAILED;

    if (parse_mount_args(argc, argv, &words)) {
        result = argc == optind ? cli_print_mounts(cli)
                                : mount_path(cli, argc - optind, argv + optind, &words.options);
    }
    free_mount_args(&words);
    return result;
}

static int run_update_mount(struct cli *cli, int argc, char **argv)
{
    struct mount_args words;
    char path[PATH_BUFFER_BYTES];
    struct alx_error err;
    int result = CLI_FAILED;

    if (parse_mount_args(argc, argv, &words) && cli_check_arguments(cli, argc - optind, 1, 1) &&
        cli_fs(cli) != NULL) {
        if (uri_path(cli->conf, argv[optind], path, &err) != ALX_OK ||
            alx_fs_update_mount(cli->fs, path, &words.options, &err) != ALX_OK) {
            result = cli_fail(&err);
        } else {
            printf("Updated mount point options at %s\n", path);
            result = 0;
        }
    }
    free_mount_args(&words);
    return result;
}

static int unmount_path(struct cli *cli, const char *path, void *context)
{
    struct alx_error err;

    (void)context;
    if (alx_fs_unmount(cli->fs, path, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    printf("Unmounted %s\n", path);
    return 0;
}

/* --- leader, masterInfo, capacity --- */

int cli_leader(struct cli *cli, int argc, char **argv)
{
    char leader[300];
    struct alx_error err;

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 0, 0) ||
        cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (alx_fs_leader(cli->fs, leader, sizeof(leader), &err) != ALX_OK) {
        (void)fprintf(stderr, "Failed to get the leader master.\n");
        return cli_fail(&err);
    }
    leader[strcspn(leader, ":")] = '\0';
    if (cli_json()) {
        cli_write_json(stdout, json_pack("{s:o}", "host", cli_text_json(leader)));
    } else {
        printf("%s\n", leader);
    }
    return 0;
}

struct masters {
    char leader[300];
    FILE *all;
    size_t count;
};

static void collect_master(void *context, const char *address, bool primary)
{
    struct masters *masters = context;

    if (primary) {
        (void)snprintf(masters->leader, sizeof(masters->leader), "%s", address);
    }
    (void)fprintf(masters->all, "%s%s", masters->count++ > 0 ? ", " : "", address);
}

static void write_master(void *context, const char *address, bool primary)
{
    (void)context;
    cli_write_json(stdout,
                   json_pack("{s:o, s:b}", "address", cli_text_json(address), "leader", primary));
}

static int run_master_info(struct cli *cli, int argc, char **argv)
{
    struct masters masters = {0};
    struct alx_error err;
    enum alx_code code;
    char *all = NULL;
    size_t bytes;

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 0, 0) ||
        cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (cli_json()) {
        return alx_admin_masters(cli->fs, write_master, NULL, &err) == ALX_OK ? 0 : cli_fail(&err);
    }
    masters.all = open_memstream(&all, &bytes);
    if (masters.all == NULL) {
        printf("out of memory\n");
        return CLI_FAILED;
    }
    code = alx_admin_masters(cli->fs, collect_master, &masters, &err);
    if (fclose(masters.all) != 0 && code == ALX_OK) {
        code = alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (code == ALX_OK) {
        if (masters.leader[0] != '\0') {
            printf("Current leader master: %s\n", masters.leader);
        } else {
            printf("Failed to find leader master\n");
        }
        printf("All masters: [%s]\n", all);
    }
    free(all);
    return code == ALX_OK ? 0 : cli_fail(&err);
}

static int run_space(struct cli *cli, int argc, char **argv)
{
    struct cli_record record;
    struct alx_space space;
    struct alx_error err;

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 0, 0) ||
        cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (alx_fs_space(cli->fs, &space, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    cli_record_begin(&record);
    if (strcmp(argv[0], "getCapacityBytes") == 0) {
        cli_put_number(&record, "Capacity Bytes", "capacityBytes", space.capacity_bytes, NULL);
    } else {
        cli_put_number(&record, "Used Bytes", "usedBytes", space.used_bytes, NULL);
    }
    cli_record_end(&record);
    return 0;
}

const struct cli_command fs_namespace_commands[] = {
    {"chgrp", "chgrp [-R] <group> <path>", "Changes the group of a path.", run_chgrp},
    {"chmod", "chmod [-R] <mode> <path>", "Changes the permission of a path.", run_chmod},
    {"chown", "chown [-R] <user[:group]> <path>", "Changes the owner of a path.", run_chown},
    {"free", "free [-f] <path>", "Evicts a path's data from the cache.", run_free},
    {"getCapacityBytes", "getCapacityBytes [--json]", "Prints the capacity of the cache.",
     run_space},
    {"getUsedBytes", "getUsedBytes [--json]", "Prints the used space of the cache.", run_space},
    {"leader", "leader [--json]", "Prints the host of the leading master.", cli_leader},
    {"masterInfo", "masterInfo [--json]", "Prints the leading master and all masters.",
     run_master_info},
    {"mkdir", "mkdir <path> ...", "Creates directories and their parents.", run_mkdir},
    {"mount", "mount [--readonly] [--shared] [--option <key=value>] [--json] [<path> <ufs uri>]",
     "Mounts an under file system, or lists the mounts.", run_mount},
    {"mv", "mv <path> <path>", "Renames a path.", run_mv},
    {"pin", "pin <path> [<medium> ...]", "Pins a path so that it is not evicted from the cache.",
     run_pin},
    {"rm",
     "rm [-R|-r|--recursive] [-U] [--alluxioOnly] [-m|--deleteMountPoint] [-s|--syncParentNextTime "
     "true|false] <path> ...",
     "Removes a path.", run_rm},
    {"setReplication", "setReplication [-R] [--max <n>] [--min <n>] <path>",
     "Sets the minimum and maximum number of cached replicas of a file.", run_set_replication},
    {"setTtl", "setTtl [--action delete|free] <path> <time>", "Sets the time to live of a path.",
     run_set_ttl},
    {"unmount", "unmount <path>", "Unmounts an under file system.", cli_run_on_paths,
     .each = unmount_path},
    {"unpin", "unpin <path>", "Unpins a path so that it can be evicted.", run_pin},
    {"unsetTtl", "unsetTtl <path>", "Removes the time to live of a path.", run_unset_ttl},
    {"updateMount", "updateMount [--readonly] [--shared] [--option <key=value>] <path>",
     "Replaces all options of a mount, and accepts its UFS in its current state.",
     run_update_mount},
    {NULL, NULL, NULL, NULL},
};
