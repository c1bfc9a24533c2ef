/* `alluxio fsadmin pathConf`: per-path defaults for client properties. */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "client/admin/admin.h"
#include "client/meta/path_defaults.h"
#include "common/base/array.h"
#include "common/base/path.h"

#define PROPERTIES_MAX 128u

/* Owned copies of the properties of all paths, sorted by path and key. */
struct defaults {
    struct alx_path_property *list;
    size_t count, capacity;
    bool out_of_memory;
};

static void add_default(void *context, const struct alx_path_property *property)
{
    struct defaults *all = context;

    if (!ARRAY_RESERVE(all->list, all->capacity, all->count + 1)) {
        all->out_of_memory = true;
        return;
    }
    struct alx_path_property *kept = &all->list[all->count++];
    *kept = (struct alx_path_property){strdup(property->path), strdup(property->key),
                                       strdup(property->value)};
    all->out_of_memory =
        all->out_of_memory || kept->path == NULL || kept->key == NULL || kept->value == NULL;
}

static void free_defaults(struct defaults *all)
{
    for (size_t i = 0; i < all->count; i++) {
        free((char *)(uintptr_t)all->list[i].path);
        free((char *)(uintptr_t)all->list[i].key);
        free((char *)(uintptr_t)all->list[i].value);
    }
    free(all->list);
}

/* Fetch all path properties. Print an error and return false on failure. Call free_defaults() in
 * either case. */
static bool fetch_defaults(struct cli *cli, struct defaults *out)
{
    struct alx_error err;

    if (cli_fs(cli) == NULL) {
        return false;
    }
    enum alx_code code = alx_admin_path_properties(cli->fs, add_default, out, &err);
    if (code == ALX_OK && out->out_of_memory) {
        code = alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    return code == ALX_OK || cli_fail(&err) == 0;
}

static int run_list(struct cli *cli, int argc, char **argv)
{
    struct defaults all = {0};
    bool fetched = cli_option(argc, argv, "", NULL) == -1 &&
                   cli_check_arguments(cli, argc - optind, 0, 0) && fetch_defaults(cli, &all);

    for (size_t i = 0; fetched && i < all.count; i++) {
        if (i == 0 || strcmp(all.list[i].path, all.list[i - 1].path) != 0) {
            if (cli_json()) {
                cli_write_json(stdout, json_pack("{s:o}", "path", cli_text_json(all.list[i].path)));
            } else {
                printf("%s\n", all.list[i].path);
            }
        }
    }
    free_defaults(&all);
    return fetched ? 0 : CLI_FAILED;
}

/* Return true if @property applies at @path, that is, it is set on the nearest ancestor that has
 * its key. */
static bool applies_at(const struct defaults *all, const struct alx_path_property *property,
                       const char *path)
{
    for (size_t i = 0; i < all->count; i++) {
        if (strcmp(all->list[i].key, property->key) == 0 &&
            path_has_prefix(path, all->list[i].path) &&
            strlen(all->list[i].path) > strlen(property->path)) {
            return false;
        }
    }
    return path_has_prefix(path, property->path);
}

static int by_key(const void *left, const void *right)
{
    return strcmp(((const struct alx_path_property *)left)->key,
                  ((const struct alx_path_property *)right)->key);
}

static int run_show(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"all", no_argument, NULL, 'a'}, {NULL, 0, NULL, 0}};
    struct defaults all = {0};
    char path[PATH_BUFFER_BYTES];
    struct alx_error err;
    bool above = false;
    int option;

    while ((option = cli_option(argc, argv, "", options)) != -1) {
        if (option != 'a') {
            return CLI_FAILED;
        }
        above = true;
    }
    if (!cli_check_arguments(cli, argc - optind, 1, 1)) {
        return CLI_FAILED;
    }
    if (uri_path(cli->conf, argv[optind], path, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    bool fetched = fetch_defaults(cli, &all);
    if (all.count > 0) {
        qsort(all.list, all.count, sizeof(all.list[0]), by_key);
    }
    for (size_t i = 0; fetched && i < all.count; i++) {
        if (above ? !applies_at(&all, &all.list[i], path) : strcmp(all.list[i].path, path) != 0) {
            continue;
        }
        if (cli_json()) {
            cli_write_json(stdout,
                           json_pack("{s:o, s:o, s:o}", "path", cli_text_json(all.list[i].path),
                                     "key", cli_text_json(all.list[i].key), "value",
                                     cli_text_json(all.list[i].value)));
        } else {
            printf("%s=%s\n", all.list[i].key, all.list[i].value);
        }
    }
    free_defaults(&all);
    return fetched ? 0 : CLI_FAILED;
}

static int run_add(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"property", required_argument, NULL, 'p'},
                                            {NULL, 0, NULL, 0}};
    struct alx_path_property properties[PROPERTIES_MAX];
    struct alx_error err;
    size_t count = 0;
    int option;

    while ((option = cli_option(argc, argv, "", options)) != -1) {
        char *equals = option == 'p' ? strchr(optarg, '=') : NULL;

        if (option != 'p') {
            return CLI_FAILED;
        }
        if (equals == NULL || count == PROPERTIES_MAX) {
            printf("--property takes key=value, at most %u times: %s\n", PROPERTIES_MAX, optarg);
            return CLI_FAILED;
        }
        *equals = '\0';
        properties[count++] = (struct alx_path_property){.key = optarg, .value = equals + 1};
    }
    if (!cli_check_arguments(cli, argc - optind, 1, 1) || cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (alx_admin_set_path_properties(cli->fs, argv[optind], properties, count, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    for (size_t i = 0; i < count; i++) {
        if (!path_defaults_have_effect(properties[i].key)) {
            printf("Only Alluxio's Java clients may heed %s for a path\n", properties[i].key);
        }
    }
    return 0;
}

static int remove_below(struct cli *cli, const char *path, const char *const *keys, size_t count)
{
    struct defaults all = {0};
    int result = fetch_defaults(cli, &all) ? 0 : CLI_FAILED;
    struct alx_error err;

    for (size_t i = 0; result == 0 && i < all.count; i++) {
        if (path_has_prefix(all.list[i].path, path) &&
            (i == 0 || strcmp(all.list[i].path, all.list[i - 1].path) != 0) &&
            alx_admin_remove_path_properties(cli->fs, all.list[i].path, keys, count, &err) !=
                ALX_OK) {
            result = cli_fail(&err);
        }
    }
    free_defaults(&all);
    return result;
}

static int run_remove(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"keys", required_argument, NULL, 'k'},
                                            {"recursive", no_argument, NULL, 'R'},
                                            {NULL, 0, NULL, 0}};
    const char *keys[PROPERTIES_MAX];
    char path[PATH_BUFFER_BYTES], *rest = NULL;
    struct alx_error err;
    bool recursive = false;
    size_t count = 0;
    int option;

    while ((option = cli_option(argc, argv, "R", options)) != -1) {
        if (option == '?') {
            return CLI_FAILED;
        }
        recursive = recursive || option == 'R';
        for (char *key = option == 'k' ? strtok_r(optarg, ",", &rest) : NULL;
             key != NULL && count < PROPERTIES_MAX; key = strtok_r(NULL, ",", &rest)) {
            keys[count++] = key;
        }
    }
    if (!cli_check_arguments(cli, argc - optind, 1, 1) || cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (uri_path(cli->conf, argv[optind], path, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (recursive) {
        return remove_below(cli, path, keys, count);
    }
    return alx_admin_remove_path_properties(cli->fs, path, keys, count, &err) == ALX_OK
               ? 0
               : cli_fail(&err);
}

const struct cli_command cli_path_conf_commands[] = {
    {"add", "add --property <key=value> ... <path>",
     "Sets client properties for a path and its descendants.", run_add},
    {"list", "list [--json]", "Lists the paths that have properties.", run_list},
    {"remove", "remove [-R] [--keys <key1,key2>] <path>",
     "Removes all or the given properties of a path; -R includes its descendants.", run_remove},
    {"show", "show [--all] [--json] <path>",
     "Shows the properties of a path; --all includes inherited ones.", run_show},
    {NULL, NULL, NULL, NULL},
};
