/* `alluxio complete -- WORD ...`: shell completion of the last word. The earlier words select a
 * command. Its usage string gives the options and arguments, and the master lists the paths. */
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/usage.h"

#define LOCAL_PATH 2      /* exit code: let the shell complete a local path */
#define LISTED_MAX 10000u /* more candidates are useless at a prompt */

static void offer(const char *prefix, const char *text, size_t bytes)
{
    if (strncmp(text, prefix, strlen(prefix)) == 0 && bytes >= strlen(prefix)) {
        printf("%.*s\n", (int)bytes, text);
    }
}

/* --- Paths --- */

struct listing {
    const char *prefix; /* the whole word */
    size_t dir_bytes;   /* length of its directory part, including the slash */
    unsigned count;
};

static bool offer_entry(void *context, const struct alx_status *status)
{
    struct listing *listing = context;

    if (strncmp(status->name, listing->prefix + listing->dir_bytes,
                strlen(listing->prefix + listing->dir_bytes)) == 0) {
        printf("%.*s%s%s\n", (int)listing->dir_bytes, listing->prefix, status->name,
               status->folder ? "/" : "");
        listing->count++;
    }
    return listing->count < LISTED_MAX;
}

static int offer_paths(struct cli *cli, const struct conf_args *args, const char *prefix)
{
    struct alx_list_options options = {.sync_interval_ms = ALX_SYNC_DEFAULT};
    const char *slash = strrchr(prefix, '/');
    struct listing listing = {.prefix = prefix,
                              .dir_bytes = slash == NULL ? 0 : (size_t)(slash + 1 - prefix)};
    char dir[PATH_BUFFER_BYTES];
    struct alx_error err;

    if (strncmp(prefix, "file:", 5) == 0) {
        return LOCAL_PATH;
    }
    if (slash == NULL) {
        offer(prefix, "/", 1);
        return 0;
    }
    if (listing.dir_bytes >= sizeof(dir)) {
        return 1;
    }
    memcpy(dir, prefix, listing.dir_bytes);
    dir[listing.dir_bytes] = '\0';
    /* Fail silently: error messages would disturb the prompt. */
    return cli_configure(cli, args, &err) == ALX_OK && cli_open_fs(cli, &err) == ALX_OK &&
                   alx_fs_list(cli->fs, dir, &options, offer_entry, &listing, &err) == ALX_OK
               ? 0
               : 1;
}

/* --- Options and arguments --- */

/* Return true if the option @typed takes a value. */
static bool takes_value(const struct cli_command *command, const char *typed)
{
    struct usage_word word = {.text = command->usage};
    bool same = false;

    while (usage_next(&word)) {
        if (same) {
            return word.kind == USAGE_VALUE;
        }
        same = word.kind == USAGE_OPTION && strlen(typed) == word.bytes &&
               strncmp(typed, word.text, word.bytes) == 0;
    }
    return false;
}

static int offer_values(const struct cli_command *command, const char *option, size_t option_bytes,
                        const char *prefix)
{
    struct usage_word word = {.text = command->usage};
    bool same = false;

    while (usage_next(&word)) {
        if (word.kind == USAGE_OPTION) {
            same = word.bytes == option_bytes && strncmp(option, word.text, word.bytes) == 0;
        } else if (same && word.kind == USAGE_VALUE && strncmp(word.text, "<local", 6) == 0) {
            return LOCAL_PATH;
        } else if (same && word.kind == USAGE_VALUE && word.text[0] != '<') {
            offer(prefix, word.text, word.bytes);
        }
    }
    return 0;
}

static void offer_options(const struct cli_command *command, const char *prefix)
{
    struct usage_word word = {.text = command->usage};

    while (usage_next(&word)) {
        if (word.kind == USAGE_OPTION) {
            offer(prefix, word.text, word.bytes);
        }
    }
    offer(prefix, "--help", 6);
}

/* Complete an argument. @position is the number of arguments before it. */
static int offer_argument(struct cli *cli, const struct conf_args *args,
                          const struct cli_command *command, int position, const char *prefix)
{
    struct usage_word word = {.text = command->usage}, argument = {0};

    (void)usage_next(&word); /* the command's name */
    while (usage_next(&word)) {
        if (word.kind == USAGE_WORD && position == 0) {
            offer(prefix, word.text, word.bytes);
        } else if (word.kind == USAGE_ARGUMENT && position-- >= 0) {
            argument = word; /* the last one may be repeated */
        }
    }
    if (argument.bytes == 0) {
        return 0;
    }
    return strncmp(argument.text, "<local", 6) == 0  ? LOCAL_PATH
           : strncmp(argument.text, "<path", 5) == 0 ? offer_paths(cli, args, prefix)
                                                     : 0;
}

/* --- The command --- */

static void offer_commands(const struct cli_command *family, const char *prefix)
{
    struct cli_list list;

    cli_list(family, &list);
    for (size_t i = 0; i < list.count; i++) {
        offer(prefix, list.all[i]->name, strlen(list.all[i]->name));
    }
    offer(prefix, "help", 4);
}

/* Complete a command line, given without "alluxio" and the options of conf_parse_args(). */
static int complete(struct cli *cli, const struct conf_args *args, int argc, char **argv)
{
    const struct cli_command *command = &cli_alluxio;
    const char *prefix = argv[argc - 1], *equals = strchr(prefix, '=');
    int position = 0, i = 0;

    for (; command != NULL && command->commands != NULL && i < argc - 1; i++) {
        command = cli_is_help_word(argv[i]) ? command : cli_find(command, argv[i]);
    }
    if (command == NULL) {
        return 1;
    }
    if (command->commands != NULL) {
        offer_commands(command, prefix);
        return 0;
    }
    for (; i < argc - 1; i++) {
        if (argv[i][0] == '-') {
            if (takes_value(command, argv[i]) && ++i == argc - 1) {
                return offer_values(command, argv[i - 1], strlen(argv[i - 1]), prefix);
            }
        } else {
            position++;
        }
    }
    if (prefix[0] != '-') {
        return offer_argument(cli, args, command, position, prefix);
    }
    if (equals == NULL) {
        offer_options(command, prefix);
        return 0;
    }
    return offer_values(command, prefix, (size_t)(equals - prefix), equals + 1);
}

int cli_complete(struct cli *cli, int argc, char **argv)
{
    char *last = argc > 2 ? argv[argc - 1] : NULL;
    struct conf_args args = {0};
    struct alx_error err;
    int count = argc - 2, result = 1;

    if (argc < 3 || strcmp(argv[1], "--") != 0) {
        printf("Usage: alluxio complete -- <word> ...\n");
        return 1;
    }
    if (count > 1 && strcmp(argv[argc - 2], "-C") == 0) {
        return LOCAL_PATH;
    }
    /* Hide the incomplete last word from conf_parse_args(). */
    if (conf_parse_args(&count, argv + 1, &args, &err) == ALX_OK) {
        argv[count + 1] = last;
        result = complete(cli, &args, count, argv + 2);
    }
    free(args.overrides);
    return result;
}
