/* Read-only `alluxio fs` commands: ls, du, count, location, test, getfacl. Each run_X() parses the
 * options, and cli_for_paths() calls X_path() to query and print each path. */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/cli.h"
#include "common/base/array.h"
#include "common/base/format.h"
#include "common/base/times.h"

static const char *size_text(uint64_t bytes, bool human, char out[32])
{
    (void)snprintf(out, 32, "%llu", (unsigned long long)bytes);
    return human ? cli_size((int64_t)bytes, out) : out;
}

/* --- ls --- */

enum ls_sort {
    LS_SORT_PATH,
    LS_SORT_NAME,
    LS_SORT_SIZE,
    LS_SORT_CREATED,
    LS_SORT_MODIFIED,
    LS_SORT_ACCESSED,
    LS_SORT_MEMORY
};
enum ls_time { LS_TIME_MODIFIED, LS_TIME_CREATED, LS_TIME_ACCESSED };

struct ls_line {
    char *text;
    char *key_text; /* sort by path or name */
    int64_t key_number;
};

struct ls {
    struct cli *cli;
    bool directory, force, pinned, recursive, human, reverse, sorted, permissions, failed;
    enum ls_sort sort;
    enum ls_time time;
    struct ls_line *lines;
    size_t count, capacity;
};

static void ls_format(const struct ls *ls, const struct alx_status *status, FILE *out)
{
    char size[32], date[64], mode[12], state[16];
    int64_t time = ls->time == LS_TIME_CREATED    ? status->creation_time_ms
                   : ls->time == LS_TIME_ACCESSED ? times_to_ms(status->access_time_ns)
                                                  : times_to_ms(status->modification_time_ns);

    if (cli_json()) {
        cli_write_json(out, cli_status_json(status));
        return;
    }
    (void)size_text(status->length_bytes, ls->human && !status->folder, size);
    if (status->folder) {
        (void)strcpy(state, "DIR");
    } else {
        (void)snprintf(state, sizeof(state), "%d%%", status->in_alluxio_percentage);
    }
    (void)format_mode(status->mode, status->folder, mode);
    mode[0] = status->link != NULL ? 'l' : mode[0];
    if (status->acl_count > 3) {
        mode[10] = '+';
        mode[11] = '\0';
    }
    if (ls->permissions) {
        (void)fprintf(out, "%-12s%-15s%-15s", mode, status->owner, status->group);
    }
    (void)fprintf(out, "%15s%16s%24s%5s ", size, status->persistence_state,
                  cli_date(ls->cli, time, date), state);
    if (status->link != NULL) {
        (void)fprintf(out, "%s -> %s\n", status->path, status->link);
    } else {
        (void)fprintf(out, "%-5s\n", status->path);
    }
}

static int64_t ls_number(const struct ls *ls, const struct alx_status *status)
{
    switch (ls->sort) {
    case LS_SORT_SIZE:
        return (int64_t)status->length_bytes;
    case LS_SORT_CREATED:
        return status->creation_time_ms;
    case LS_SORT_MODIFIED:
        return status->modification_time_ns;
    case LS_SORT_ACCESSED:
        return status->access_time_ns;
    case LS_SORT_MEMORY:
        return status->in_memory_percentage;
    default:
        return 0;
    }
}

static bool ls_keep(struct ls *ls, const struct alx_status *status)
{
    struct ls_line *line;
    size_t bytes;
    FILE *out;

    if (!ARRAY_RESERVE(ls->lines, ls->capacity, ls->count + 1)) {
        return false;
    }
    line = &ls->lines[ls->count];
    *line = (struct ls_line){.key_number = ls_number(ls, status)};
    line->key_text = strdup(ls->sort == LS_SORT_NAME ? status->name : status->path);
    out = open_memstream(&line->text, &bytes);
    if (line->key_text == NULL || out == NULL) {
        free(line->key_text);
        return false;
    }
    ls_format(ls, status, out);
    ls->count++;
    return fclose(out) == 0;
}

static bool ls_visit(void *context, const struct alx_status *status)
{
    struct ls *ls = context;

    if (ls->pinned && !status->pinned) {
        return true;
    }
    if (!ls->sorted) { /* stream in the server's order, without buffering */
        ls_format(ls, status, stdout);
        return true;
    }
    if (!ls_keep(ls, status)) {
        ls->failed = true;
        return false;
    }
    return true;
}

static const struct ls *comparing;

static int ls_compare(const void *a, const void *b)
{
    const struct ls_line *x = a, *y = b;
    bool by_text = comparing->sort == LS_SORT_NAME || comparing->sort == LS_SORT_PATH;
    int order = x->key_number < y->key_number ? -1 : x->key_number > y->key_number;

    if (order == 0) {
        order = strcmp(x->key_text, y->key_text);
        if (!by_text) {
            return order; /* ties stay in path order */
        }
    }
    return comparing->reverse ? -order : order;
}

static void ls_print_sorted(struct ls *ls)
{
    comparing = ls;
    if (ls->count > 0) {
        qsort(ls->lines, ls->count, sizeof(*ls->lines), ls_compare);
    }
    for (size_t i = 0; i < ls->count; i++) {
        (void)fputs(ls->lines[i].text, stdout);
        free(ls->lines[i].text);
        free(ls->lines[i].key_text);
    }
    free(ls->lines);
    ls->lines = NULL;
    ls->count = ls->capacity = 0;
}

static int ls_path(struct cli *cli, const char *path, void *context)
{
    struct ls *ls = context;
    int64_t sync = ls->force ? ALX_SYNC_ALWAYS : ALX_SYNC_DEFAULT;
    struct alx_list_options options = {.recursive = ls->recursive, .sync_interval_ms = sync};
    struct alx_error err;
    enum alx_code code;

    if (ls->directory) {
        struct alx_status *status;

        code = alx_fs_get_status(cli->fs, path, sync, &status, &err);
        if (code == ALX_OK) {
            (void)ls_visit(ls, status);
            alx_status_free(status);
        }
    } else {
        code = alx_fs_list(cli->fs, path, &options, ls_visit, ls, &err);
    }
    ls_print_sorted(ls);
    if (code == ALX_OK && ls->failed) {
        code = alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "out of memory: list without --sort");
    }
    return code == ALX_OK ? 0 : cli_fail(&err);
}

/* In the order of their enums. */
static const char *const ls_sorts[] = {"path",
                                       "name",
                                       "size",
                                       "creationTime",
                                       "lastModificationTime",
                                       "lastAccessTime",
                                       "inMemoryPercentage",
                                       NULL};
static const char *const ls_times[] = {"lastModificationTime", "creationTime", "lastAccessTime",
                                       NULL};

/* Return the index of @text in @names, or -1 after printing an error. */
static int ls_choose(const char *option, const char *const *names, const char *text)
{
    for (int i = 0; names[i] != NULL; i++) {
        if (strcmp(text, names[i]) == 0) {
            return i;
        }
    }
    printf("Unrecognized %s option %s\n", option, text);
    return -1;
}

static int run_ls(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"sort", required_argument, NULL, 's'},
                                            {"timestamp", required_argument, NULL, 't'},
                                            {"omit-mount-info", no_argument, NULL, 'm'},
                                            {"recursive", no_argument, NULL, 'R'},
                                            {NULL, 0, NULL, 0}};
    struct ls ls = {.cli = cli};
    int option, choice;

    ls.permissions = conf_bool(cli->conf, CONF_ALLUXIO_SECURITY_AUTHORIZATION_PERMISSION_ENABLED);
    while ((option = cli_option(argc, argv, "dfpRhrm", options)) != -1) {
        switch (option) {
        case 'd':
            ls.directory = true;
            break;
        case 'f':
            ls.force = true;
            break;
        case 'p':
            ls.pinned = true;
            break;
        case 'R':
            ls.recursive = true;
            break;
        case 'h':
            ls.human = true;
            break;
        case 'r':
            ls.reverse = ls.sorted = true;
            break;
        case 'm':
            break; /* mount info is not printed anyway */
        case 's':
            if ((choice = ls_choose("sort", ls_sorts, optarg)) < 0) {
                return CLI_FAILED;
            }
            ls.sort = (enum ls_sort)choice;
            ls.sorted = true;
            break;
        case 't':
            if ((choice = ls_choose("timestamp", ls_times, optarg)) < 0) {
                return CLI_FAILED;
            }
            ls.time = (enum ls_time)choice;
            break;
        default:
            return CLI_FAILED;
        }
    }
    return cli_for_arguments(cli, argc, argv, -1, ls_path, &ls);
}

/* --- du, count --- */

struct du {
    bool summary, human, memory, group;
    uint64_t length, cached, in_memory;
};

struct du_share {
    const char *host;
    uint64_t bytes;
};

static const char *du_cell(const struct du *du, uint64_t part, uint64_t whole, bool share,
                           char out[64])
{
    char size[32];

    (void)size_text(part, du->human, size);
    if (share) {
        (void)snprintf(out, 64, "%s (%d%%)", size,
                       whole == 0 ? 0 : (int)((double)part * 100 / (double)whole));
    } else {
        (void)snprintf(out, 64, "%s", size);
    }
    return out;
}

static void du_row(const struct du *du, uint64_t length, uint64_t cached, uint64_t in_memory,
                   const char *host, const char *path)
{
    char cell[64];

    printf("%-13s ", du_cell(du, length, 0, false, cell));
    printf("%-16s ", du_cell(du, cached, length, true, cell));
    if (du->memory) {
        printf("%-16s ", du_cell(du, in_memory, length, true, cell));
    }
    if (du->group) {
        printf("%-25s ", host);
    }
    printf("%s\n", path);
}

static void write_du(uint64_t length, uint64_t cached, uint64_t in_memory, const char *path)
{
    cli_write_json(stdout, json_pack("{s:o, s:I, s:I, s:I}", "path", cli_text_json(path), "length",
                                     (json_int_t)length, "inAlluxioBytes", (json_int_t)cached,
                                     "inMemoryBytes", (json_int_t)in_memory));
}

static void du_hosts(const struct du *du, const struct alx_status *status)
{
    struct du_share shares[64];
    size_t count = 0;
    char cell[64];

    for (size_t b = 0; b < status->block_count; b++) {
        const struct alx_block *block = &status->blocks[b];

        for (size_t l = 0; l < block->location_count; l++) {
            size_t i = 0;

            while (i < count && strcmp(shares[i].host, block->locations[l].host) != 0) {
                i++;
            }
            if (i == sizeof(shares) / sizeof(shares[0])) {
                continue; /* the total row still counts it */
            }
            if (i == count) {
                shares[count++] = (struct du_share){block->locations[l].host, 0};
            }
            shares[i].bytes += block->length_bytes;
        }
    }
    for (size_t i = 0; i < count; i++) {
        printf("%-13s %-16s ", "", du_cell(du, shares[i].bytes, 0, false, cell));
        printf("%s%-25s \n", du->memory ? "                 " : "", shares[i].host);
    }
}

static bool du_visit(void *context, const struct alx_status *status)
{
    struct du *du = context;
    uint64_t cached, in_memory;

    if (status->folder || status->link != NULL) {
        return true;
    }
    cached = status->length_bytes * (uint64_t)status->in_alluxio_percentage / 100;
    in_memory = status->length_bytes * (uint64_t)status->in_memory_percentage / 100;
    if (!du->summary && cli_json()) {
        write_du(status->length_bytes, cached, in_memory, status->path);
    } else if (!du->summary) {
        du_row(du, status->length_bytes, cached, in_memory, "total", status->path);
        if (du->group) {
            du_hosts(du, status);
        }
    }
    du->length += status->length_bytes;
    du->cached += cached;
    du->in_memory += in_memory;
    return true;
}

static int du_path(struct cli *cli, const char *path, void *context)
{
    struct alx_list_options options = {.recursive = true, .sync_interval_ms = ALX_SYNC_DEFAULT};
    struct du *du = context;
    struct alx_error err;

    if (!cli_json()) {
        printf("%-13s %-16s %s%sPath\n", "File Size", "In Alluxio",
               du->memory ? "In Memory        " : "",
               du->group ? "Worker Host Name          " : "");
    }
    du->length = du->cached = du->in_memory = 0;
    if (alx_fs_list(cli->fs, path, &options, du_visit, du, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (du->summary && cli_json()) {
        write_du(du->length, du->cached, du->in_memory, path);
    } else if (du->summary) {
        du_row(du, du->length, du->cached, du->in_memory, "total", path);
    }
    return 0;
}

static int run_du(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"memory", no_argument, NULL, 'm'},
                                            {"summary", no_argument, NULL, 's'},
                                            {NULL, 0, NULL, 0}};
    struct du du = {0};
    int option;

    while ((option = cli_option(argc, argv, "shmg", options)) != -1) {
        switch (option) {
        case 's':
            du.summary = true;
            break;
        case 'h':
            du.human = true;
            break;
        case 'm':
            du.memory = true;
            break;
        case 'g':
            du.group = true;
            break;
        default:
            return CLI_FAILED;
        }
    }
    return cli_for_arguments(cli, argc, argv, 1, du_path, &du);
}

struct count {
    bool human;
    uint64_t files, folders, bytes;
};

static bool count_visit(void *context, const struct alx_status *status)
{
    struct count *count = context;

    if (status->folder) {
        count->folders++;
    } else {
        count->files++;
        count->bytes += status->link == NULL ? status->length_bytes : 0;
    }
    return true;
}

static int count_path(struct cli *cli, const char *path, void *context)
{
    struct alx_list_options options = {.recursive = true, .sync_interval_ms = ALX_SYNC_DEFAULT};
    struct count *count = context;
    struct alx_error err;
    char size[32];

    count->files = count->folders = count->bytes = 0;
    if (alx_fs_list(cli->fs, path, &options, count_visit, count, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (cli_json()) {
        cli_write_json(stdout,
                       json_pack("{s:o, s:I, s:I, s:I}", "path", cli_text_json(path), "fileCount",
                                 (json_int_t)count->files, "folderCount",
                                 (json_int_t)count->folders, "length", (json_int_t)count->bytes));
        return 0;
    }
    (void)size_text(count->bytes, count->human, size);
    printf("%-25s%-25s%-15s\n", "File Count", "Folder Count", "Folder Size");
    printf("%-25llu%-25llu%-15s\n", (unsigned long long)count->files,
           (unsigned long long)count->folders, size);
    return 0;
}

static int run_count(struct cli *cli, int argc, char **argv)
{
    struct count count = {0};
    int option;

    while ((option = cli_option(argc, argv, "h", NULL)) != -1) {
        if (option != 'h') {
            return CLI_FAILED;
        }
        count.human = true;
    }
    return cli_for_arguments(cli, argc, argv, 1, count_path, &count);
}

/* --- location, test, getfacl --- */

static int location_path(struct cli *cli, const char *path, void *context)
{
    struct alx_status *status = cli_get_status(cli, path);
    json_t *hosts;
    struct alx_error err;
    int result = 0;

    (void)context;
    if (status == NULL) {
        return CLI_FAILED;
    }
    hosts = json_array();
    for (size_t b = 0; b < status->block_count; b++) {
        for (size_t l = 0; l < status->blocks[b].location_count; l++) {
            json_array_append_new(hosts, cli_text_json(status->blocks[b].locations[l].host));
        }
    }
    if (status->folder) {
        (void)alx_fail(&err, ALX_INVALID_ARGUMENT, "Path \"%s\" must be a file.", path);
        result = cli_fail(&err);
    } else if (cli_json()) {
        cli_write_json(stdout, json_pack("{s:o, s:I, s:O}", "path", cli_text_json(path), "fileId",
                                         (json_int_t)status->file_id, "nodes", hosts));
    } else {
        const json_t *host;
        size_t i;

        printf("%s with file id %lld is on nodes: \n", path, (long long)status->file_id);
        json_array_foreach(hosts, i, host)
        {
            printf("%s\n", json_string_value(host));
        }
    }
    json_decref(hosts);
    alx_status_free(status);
    return result;
}

static int test_path(struct cli *cli, const char *path, void *context)
{
    const char *flag = context;
    struct alx_status *status;
    struct alx_error err;
    bool holds;

    if (alx_fs_get_status(cli->fs, path, ALX_SYNC_DEFAULT, &status, &err) != ALX_OK) {
        return err.code == ALX_NOT_FOUND ? 3 : cli_fail(&err);
    }
    switch (*flag) {
    case 'd':
        holds = status->folder;
        break;
    case 'f':
        holds = !status->folder;
        break;
    case 's':
        holds = status->length_bytes > 0 && status->folder;
        break;
    case 'z':
        holds = status->length_bytes == 0;
        break;
    default:
        holds = true; /* -e */
    }
    alx_status_free(status);
    return holds ? 0 : 1;
}

static int run_test(struct cli *cli, int argc, char **argv)
{
    char flag = '\0';
    int option;

    while ((option = cli_option(argc, argv, "defsz", NULL)) != -1) {
        if (option == '?') {
            return CLI_FAILED;
        }
        flag = (char)option;
    }
    if (!cli_check_arguments(cli, argc - optind, 1, 1)) {
        return CLI_FAILED;
    }
    if (flag == '\0') {
        printf("test needs one of -d, -e, -f, -s, -z\n");
        return CLI_FAILED;
    }
    return cli_for_paths(cli, argv[optind], test_path, &flag);
}

static int getfacl_path(struct cli *cli, const char *path, void *context)
{
    struct alx_status *status = cli_get_status(cli, path);

    (void)context;
    if (status == NULL) {
        return CLI_FAILED;
    }
    if (cli_json()) {
        cli_write_json(
            stdout, json_pack("{s:o, s:o, s:o, s:o, s:o}", "path", cli_text_json(path), "owner",
                              cli_text_json(status->owner), "group", cli_text_json(status->group),
                              "acl", cli_texts_json(status->acl, status->acl_count), "defaultAcl",
                              cli_texts_json(status->default_acl, status->default_acl_count)));
        alx_status_free(status);
        return 0;
    }
    printf("# file: %s\n# owner: %s\n# group: %s\n", path, status->owner, status->group);
    for (size_t i = 0; i < status->acl_count; i++) {
        printf("%s\n", status->acl[i]);
    }
    for (size_t i = 0; i < status->default_acl_count; i++) {
        printf("%s\n", status->default_acl[i]);
    }
    alx_status_free(status);
    return 0;
}

const struct cli_command fs_list_commands[] = {
    {"count", "count [-h] [--json] <path>", "Counts the files and directories under a path.",
     run_count},
    {"du", "du [-s] [-h] [-m|--memory] [-g] [--json] <path>",
     "Shows the size of files and how much of them is cached.", run_du},
    {"getfacl", "getfacl [--json] <path>", "Shows the access control list of a path.",
     cli_run_on_paths, .each = getfacl_path},
    {"location", "location [--json] <path>", "Shows the workers that hold a file's blocks.",
     cli_run_on_paths, .each = location_path},
    {"ls",
     "ls [-d|-f|-p|-R|-h|-r|-m] [--json] "
     "[--sort=size|creationTime|inMemoryPercentage|lastModificationTime|"
     "lastAccessTime|name|path] [--timestamp=creationTime|lastModificationTime|lastAccessTime] "
     "<path> ...",
     "Lists files and directories.", run_ls},
    {"test", "test [-d|-f|-e|-s|-z] <path>",
     "Tests a property of a path. Exits with 0 if true, 1 if false, 3 if the path does not exist.",
     run_test},
    {NULL, NULL, NULL, NULL},
};
