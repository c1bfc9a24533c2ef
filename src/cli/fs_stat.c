/* `alluxio fs stat`. A status is converted to a JSON value with the field names of Alluxio's
 * FileInfo. That value is printed as JSON (also by `ls --json`), or in the Java toString() format
 * of Alluxio's command. */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/cli.h"
#include "common/base/times.h"

/* --- Conversion to JSON --- */

static json_t *location_json(const struct alx_location *at)
{
    json_t *identity =
        json_pack("{s:o, s:o}", "node", cli_text_json(at->node), "rack", cli_text_json(at->rack));
    json_t *address =
        json_pack("{s:o, s:o, s:i, s:i, s:i, s:o, s:o}", "host", cli_text_json(at->host),
                  "containerHost", cli_text_json(at->container_host), "rpcPort", (int)at->rpc_port,
                  "dataPort", (int)at->port, "webPort", (int)at->web_port, "domainSocketPath",
                  cli_text_json(at->domain_socket_path), "tieredIdentity", identity);

    return json_pack("{s:I, s:o, s:o, s:o}", "workerId", (json_int_t)at->worker_id, "address",
                     address, "tierAlias", cli_text_json(at->tier), "mediumType",
                     cli_text_json(at->medium));
}

static json_t *block_json(const struct alx_block *block)
{
    json_t *locations = json_array();

    for (size_t i = 0; i < block->location_count; i++) {
        (void)json_array_append_new(locations, location_json(&block->locations[i]));
    }
    return json_pack("{s:I, s:I, s:o}", "id", (json_int_t)block->block_id, "length",
                     (json_int_t)block->length_bytes, "locations", locations);
}

json_t *cli_status_json(const struct alx_status *s)
{
    static const char *const actions[] = {"DELETE", "FREE", "DELETE_ALLUXIO"};
    const char *action = actions[s->ttl_action - ALX_TTL_DELETE];
    json_t *ids = json_array(), *blocks = json_array(), *info, *more;

    for (size_t i = 0; i < s->block_count; i++) {
        (void)json_array_append_new(ids, json_integer((json_int_t)s->blocks[i].block_id));
        (void)json_array_append_new(
            blocks, json_pack("{s:o, s:I, s:[]}", "blockInfo", block_json(&s->blocks[i]), "offset",
                              (json_int_t)s->blocks[i].offset_bytes, "ufsLocations"));
    }
    info = json_pack("{s:I, s:o, s:o, s:o, s:I, s:I, s:I, s:b, s:b, s:b, s:o, s:b, s:b, s:o, s:i}",
                     "fileId", (json_int_t)s->file_id, "name", cli_text_json(s->name), "path",
                     cli_text_json(s->path), "ufsPath", cli_text_json(s->ufs_path), "length",
                     (json_int_t)s->length_bytes, "blockSizeBytes", (json_int_t)s->block_size_bytes,
                     "creationTimeMs", (json_int_t)s->creation_time_ms, "completed", s->completed,
                     "folder", s->folder, "pinned", s->pinned, "pinnedlocation",
                     cli_texts_json(s->pinned_media, s->pinned_media_count), "cacheable",
                     s->cacheable, "persisted", s->persisted, "blockIds", ids, "inMemoryPercentage",
                     s->in_memory_percentage);
    more = json_pack(
        "{s:I, s:I, s:I, s:s, s:o, s:o, s:i, s:s, s:b, s:i, s:i, s:o, s:I, s:i, s:o}",
        "lastModificationTimesMs", (json_int_t)times_to_ms(s->modification_time_ns), "ttl",
        (json_int_t)s->ttl_ms, "lastAccessTimesMs", (json_int_t)times_to_ms(s->access_time_ns),
        "ttlAction", action, "owner", cli_text_json(s->owner), "group", cli_text_json(s->group),
        "mode", (int)s->mode, "persistenceState", s->persistence_state, "mountPoint",
        s->mount_point, "replicationMax", s->replication_max, "replicationMin", s->replication_min,
        "fileBlockInfos", blocks, "mountId", (json_int_t)s->mount_id, "inAlluxioPercentage",
        s->in_alluxio_percentage, "ufsFingerprint", cli_text_json(s->ufs_fingerprint));
    (void)json_object_update_new(info, more);
    (void)json_object_set_new(info, "acl", cli_texts_json(s->acl, s->acl_count));
    (void)json_object_set_new(info, "defaultAcl",
                              cli_texts_json(s->default_acl, s->default_acl_count));
    if (s->link != NULL && cli_json()) { /* Alluxio has no symlinks */
        (void)json_object_set_new(info, "link", cli_text_json(s->link));
    }
    return info;
}

/* --- Java toString() format --- */

/* Return the Java class name of the object or objects in @field. */
static const char *class_of(const char *field)
{
    static const struct {
        const char *field, *name;
    } classes[] = {
        {"fileBlockInfos", "FileBlockInfo"},  {"blockInfo", "BlockInfo"},
        {"locations", "BlockLocation"},       {"address", "WorkerNetAddress"},
        {"tieredIdentity", "TieredIdentity"}, {"info", "FileInfo"},
    };

    for (size_t i = 0; i < sizeof(classes) / sizeof(classes[0]); i++) {
        if (strcmp(classes[i].field, field) == 0) {
            return classes[i].name;
        }
    }
    return "";
}

static void print_java(const char *field, const json_t *value)
{
    bool is_acl = strcmp(field, "acl") == 0 || strcmp(field, "defaultAcl") == 0;
    bool is_identity = strcmp(field, "tieredIdentity") == 0;
    const char *name, *lead = "";
    json_t *item;
    size_t i;

    switch (json_typeof(value)) {
    case JSON_OBJECT:
        printf("%s%s", class_of(field), is_identity ? "(" : "{");
        json_object_foreach((json_t *)(uintptr_t)value, name, item)
        {
            printf("%s%s=", lead, name);
            print_java(name, item);
            lead = ", ";
        }
        printf(is_identity ? ")" : "}");
        break;
    case JSON_ARRAY:
        printf(is_acl ? "" : "[");
        json_array_foreach(value, i, item)
        {
            printf("%s", i == 0 ? "" : is_acl ? "," : ", ");
            print_java(field, item);
        }
        printf(is_acl ? "" : "]");
        break;
    case JSON_STRING:
        printf("%s", json_string_value(value));
        break;
    case JSON_INTEGER:
        printf("%" JSON_INTEGER_FORMAT, json_integer_value(value));
        break;
    default:
        printf(json_is_null(value) ? "null" : json_is_true(value) ? "true" : "false");
    }
}

void cli_print_block(const struct alx_block *block)
{
    json_t *value = block_json(block);

    print_java("blockInfo", value);
    json_decref(value);
}

static void print_status(const struct alx_status *status)
{
    json_t *info = cli_status_json(status);

    printf("URIStatus{info=");
    print_java("info", info);
    printf(", cacheContext=null}\n");
    json_decref(info);
}

/* --- stat --- */

static void print_format(const char *format, const struct alx_status *s)
{
    time_t seconds = times_to_timespec(s->modification_time_ns).tv_sec;
    char date[32];
    struct tm tm;

    (void)localtime_r(&seconds, &tm);
    (void)strftime(date, sizeof(date), "%Y-%m-%d %H:%M:%S", &tm);
    for (; *format != '\0'; format++) {
        if (*format != '%' || format[1] == '\0') {
            (void)putchar(*format);
            continue;
        }
        switch (*++format) {
        case 'N':
            printf("%s", s->name);
            break;
        case 'z':
            s->folder ? printf("NA") : printf("%llu", (unsigned long long)s->length_bytes);
            break;
        case 'u':
            printf("%s", s->owner);
            break;
        case 'g':
            printf("%s", s->group);
            break;
        case 'i':
            printf("%lld", (long long)s->file_id);
            break;
        case 'y':
            printf("%s", date);
            break;
        case 'Y':
            printf("%lld", (long long)times_to_ms(s->modification_time_ns));
            break;
        case 'b':
            s->folder ? printf("NA") : printf("%zu", s->block_count);
            break;
        default:
            printf("%%%c", *format);
        }
    }
    printf("\n");
}

static void print_whole(const struct alx_status *status)
{
    printf("%s is a %s path.\n", status->path, status->folder ? "directory" : "file");
    print_status(status);
    if (!status->folder && status->block_count == 0) {
        printf("This file does not contain any blocks.\n");
    } else if (!status->folder) {
        printf("Containing the following blocks: \n");
        for (size_t i = 0; i < status->block_count; i++) {
            cli_print_block(&status->blocks[i]);
            printf("\n");
        }
    }
}

/* Print @status in the requested format and free it. */
static void print_as_wanted(const char *format, struct alx_status *status)
{
    if (format != NULL) {
        print_format(format, status);
    } else if (cli_json()) {
        cli_write_json(stdout, cli_status_json(status));
    } else {
        print_whole(status);
    }
    alx_status_free(status);
}

static int stat_path(struct cli *cli, const char *path, void *context)
{
    struct alx_status *status = cli_get_status(cli, path);

    if (status == NULL) {
        return CLI_FAILED;
    }
    print_as_wanted(context, status);
    return 0;
}

static int stat_id(struct cli *cli, const char *text, const char *format)
{
    struct alx_status *status;
    struct alx_error err;
    char *end;
    long long id = strtoll(text, &end, 10);

    if (*text == '\0' || *end != '\0') {
        printf("%s is not a valid file id.\n", text);
        return CLI_FAILED;
    }
    if (cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (alx_fs_find(cli->fs, id, &status, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    print_as_wanted(format, status);
    return 0;
}

static int run_stat(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"file-id", no_argument, NULL, 'i'},
                                            {NULL, 0, NULL, 0}};
    const char *format = NULL;
    bool by_id = false;
    int option;

    while ((option = cli_option(argc, argv, "f:", options)) != -1) {
        if (option == '?') {
            return CLI_FAILED;
        }
        by_id = by_id || option == 'i';
        format = option == 'f' ? optarg : format;
    }
    if (!cli_check_arguments(cli, argc - optind, 1, 1)) {
        return CLI_FAILED;
    }
    if (by_id) {
        return stat_id(cli, argv[optind], format);
    }
    return cli_for_paths(cli, argv[optind], stat_path, (void *)(uintptr_t)format);
}

const struct cli_command fs_stat_commands[] = {
    {"stat", "stat [-f <format>] [--json] [--file-id] <path>",
     "Shows the status of a path, or with --file-id of the file with that ID.", run_stat},
    {NULL, NULL, NULL, NULL},
};
