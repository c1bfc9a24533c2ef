/* `alluxio fsadmin updateConf`: change properties of the running cluster. */
#include <getopt.h>
#include <string.h>

#include "cli/cli.h"
#include "client/admin/admin.h"

#define PROPERTIES_MAX 128

struct refusals {
    size_t count;
    char keys[4096], reasons[16384];
};

static void note_refusal(void *context, const char *key, const char *reason)
{
    struct refusals *all = context;

    size_t keys = strlen(all->keys), reasons = strlen(all->reasons);

    (void)snprintf(all->keys + keys, sizeof(all->keys) - keys, "%s%s", keys == 0 ? "" : ", ", key);
    (void)snprintf(all->reasons + reasons, sizeof(all->reasons) - reasons, "%s\n", reason);
    all->count++;
}

int cli_update_conf(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"unset", no_argument, NULL, 'u'}, {NULL, 0, NULL, 0}};
    struct alx_property properties[PROPERTIES_MAX];
    struct refusals refused = {0};
    struct alx_error err;
    size_t count = 0;
    bool unset = false;

    for (int option; (option = cli_option(argc, argv, "", options)) != -1;) {
        if (option == '?') {
            return CLI_FAILED;
        }
        unset = true;
    }
    if (!cli_check_arguments(cli, argc - optind, 1, PROPERTIES_MAX)) {
        return CLI_FAILED;
    }
    for (int i = optind; i < argc; i++) {
        char *equals = strchr(argv[i], '=');

        if (unset ? equals != NULL : equals == NULL || equals == argv[i]) {
            printf("updateConf %s: %s\n", unset ? "--unset takes keys" : "takes key=value",
                   argv[i]);
            return CLI_FAILED;
        }
        if (!unset) {
            *equals = '\0';
        }
        properties[count++] =
            (struct alx_property){.key = argv[i], .value = unset ? NULL : equals + 1};
    }
    if (cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (alx_admin_update_properties(cli->fs, properties, count, note_refusal, &refused, &err) !=
        ALX_OK) {
        return cli_fail(&err);
    }
    if (refused.count > 0) {
        printf("Failed to update the following keys: %s\n%s", refused.keys, refused.reasons);
        return CLI_FAILED;
    }
    printf("Updated %zu configs\n", count);
    for (size_t i = 0; i < count; i++) {
        const char *starting = conf_starting(properties[i].key);

        if (starting != NULL) {
            printf("%s takes effect with the next start of %s\n", properties[i].key, starting);
        }
    }
    return 0;
}
