/* `alluxio fs setfacl`. An entry is "[default:]TYPE:NAME:rwx", where TYPE is user, group, mask or
 * other. An empty NAME means the owner or the owning group. */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"

#define ENTRIES_MAX 1024u /* per ACL; same limit as in the master */
struct setfacl {
    struct alx_acl_options options;
    struct alx_acl_entry entries[ENTRIES_MAX];
};

/* Print an error in the wording of Alluxio's command and return false. */
static bool refuse(const char *why, const char *what)
{
    printf("%s: %s\n", why, what);
    return false;
}

/* Parse "rwx", with '-' for a permission that is not granted. */
static bool parse_bits(const char *text, uint32_t *out)
{
    *out = 0;
    for (unsigned i = 0; i < 3; i++) {
        if (text[i] == "rwx"[i]) {
            *out |= 4u >> i;
        } else if (text[i] != '-') {
            return false;
        }
    }
    return text[3] == '\0';
}

static bool parse_type(const char *word, bool named, enum alx_acl_type *out)
{
    if (strcmp(word, "user") == 0) {
        *out = named ? ALX_ACL_USER : ALX_ACL_OWNER;
    } else if (strcmp(word, "group") == 0) {
        *out = named ? ALX_ACL_GROUP : ALX_ACL_OWNING_GROUP;
    } else if (strcmp(word, "mask") == 0 && !named) {
        *out = ALX_ACL_MASK;
    } else if (strcmp(word, "other") == 0 && !named) {
        *out = ALX_ACL_OTHER;
    } else {
        return false;
    }
    return true;
}

/* Parse one entry. Splits @text in place; the entry points into it. */
static bool parse_entry(char *text, bool with_bits, struct alx_acl_entry *out)
{
    char whole[512];
    char *word = text, *name, *bits;

    (void)snprintf(whole, sizeof(whole), "%s", text);
    *out = (struct alx_acl_entry){0};
    if (strncmp(word, "default:", 8) == 0) {
        out->is_default = true;
        word += 8;
    }
    name = strchr(word, ':');
    if (name == NULL) {
        return refuse("Unexpected acl components", whole);
    }
    *name++ = '\0';
    bits = strchr(name, ':');
    if (bits != NULL) {
        *bits++ = '\0';
    }
    if (!parse_type(word, name[0] != '\0', &out->type)) {
        return refuse("Unexpected ACL entry type", whole);
    }
    out->name = name[0] == '\0' ? NULL : name;
    if (with_bits && bits == NULL) {
        return refuse("Unexpected acl components", whole);
    }
    if (with_bits && !parse_bits(bits, &out->bits)) {
        return refuse("Invalid mode string", bits);
    }
    if (!with_bits && bits != NULL) {
        return refuse("ACL permissions cannot be specified", whole);
    }
    return true;
}

static bool parse_entries(char *text, struct setfacl *out)
{
    bool with_bits = out->options.change != ALX_ACL_REMOVE;
    char *rest = text;

    for (char *entry; (entry = strsep(&rest, ",")) != NULL;) {
        if (out->options.entry_count == ENTRIES_MAX) {
            printf("An ACL has at most %u entries\n", ENTRIES_MAX);
            return false;
        }
        if (!parse_entry(entry, with_bits, &out->entries[out->options.entry_count++])) {
            return false;
        }
    }
    return true;
}

/* Parse the options. Print an error and return false if they are invalid. */
static bool parse_options(int argc, char **argv, struct setfacl *out)
{
    static const struct option long_options[] = {{"set", required_argument, NULL, 's'},
                                                 {NULL, 0, NULL, 0}};
    bool chosen = false, defaults = false;
    char *entries = NULL;
    int option;

    while ((option = cli_option(argc, argv, "+dRm:x:bk", long_options)) != -1) {
        if (option == '?') {
            return false;
        }
        if (option == 'd' || option == 'R') {
            defaults |= option == 'd';
            out->options.recursive |= option == 'R';
            continue;
        }
        if (chosen) {
            printf("Only 1 action can be specified\n");
            return false;
        }
        chosen = true;
        entries = optarg;
        out->options.change = option == 's'   ? ALX_ACL_REPLACE
                              : option == 'm' ? ALX_ACL_MODIFY
                              : option == 'x' ? ALX_ACL_REMOVE
                              : option == 'b' ? ALX_ACL_REMOVE_ALL
                                              : ALX_ACL_REMOVE_DEFAULT;
    }
    if (!chosen) {
        printf("No actions specified.\n");
        return false;
    }
    if (entries != NULL && !parse_entries(entries, out)) {
        return false;
    }
    for (size_t i = 0; defaults && i < out->options.entry_count; i++) {
        out->entries[i].is_default = true;
    }
    return true;
}

static int set_acl(struct cli *cli, const char *path, void *context)
{
    const struct setfacl *setfacl = context;
    struct alx_error err;

    return alx_fs_set_acl(cli->fs, path, &setfacl->options, &err) == ALX_OK ? 0 : cli_fail(&err);
}

static int run_setfacl(struct cli *cli, int argc, char **argv)
{
    struct setfacl *setfacl = calloc(1, sizeof(*setfacl));
    int rc = CLI_FAILED;

    if (setfacl == NULL) {
        printf("setfacl: out of memory\n");
        return CLI_FAILED;
    }
    setfacl->options.entries = setfacl->entries;
    if (parse_options(argc, argv, setfacl) && cli_check_arguments(cli, argc - optind, 1, 1)) {
        rc = cli_for_paths(cli, argv[optind], set_acl, setfacl);
    }
    free(setfacl);
    return rc;
}

const struct cli_command fs_acl_commands[] = {
    {"setfacl", "setfacl [-d] [-R] [--set <entries>|-m <entries>|-x <entries>|-b|-k] <path>",
     "Changes the access control list of a path.", run_setfacl},
    {NULL, NULL, NULL, NULL},
};
