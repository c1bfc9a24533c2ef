/* `alluxio man [PROGRAM]`: generate the man pages that the build installs. The page for `alluxio`
 * comes from the command tables, the others from each program's --help output. */
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"

/* Print @text, escaped for troff. */
static void print_text(const char *text)
{
    for (bool at_start = true; *text != '\0'; at_start = *text++ == '\n') {
        if (at_start && (*text == '.' || *text == '\'')) {
            printf("\\&");
        }
        if (*text == '\\') {
            printf("\\e");
        } else {
            printf(*text == '-' ? "\\-" : "%c", *text);
        }
    }
}

static void print_title(const char *program, int section, const char *what)
{
    printf(".TH %s %d \"\" \"Alluxd %s\"\n.ad l\n.nh\n.SH NAME\n", program, section,
           ALLUXD_VERSION);
    print_text(program);
    printf(" \\- %s\n", what);
}

static void print_details(const char *path)
{
    struct cli_detail detail = {0};
    char text[512];

    while (cli_next_detail(path, &detail)) {
        bool example = detail.options[0] == '\0';

        (void)snprintf(text, sizeof(text), "%s\n%s%s%.*s\n", example ? "Example:" : detail.options,
                       example ? path : "", example ? " " : "", (int)strcspn(detail.text, "\n"),
                       detail.text);
        printf(".RS\n.TP\n");
        print_text(text);
        printf(".RE\n");
    }
}

static void print_commands(const struct cli_command *family, const char *path)
{
    struct cli_list list;

    cli_list(family, &list);
    for (size_t i = 0; i < list.count; i++) {
        const struct cli_command *command = list.all[i];
        char own[CLI_NAME_BYTES];

        (void)snprintf(own, sizeof(own), "%s %s", path, command->name);
        if (command->commands == NULL) {
            printf(".TP\n.B ");
            print_text(path);
            printf(" ");
            print_text(command->usage);
            printf("\n");
            print_text(command->description);
            printf("\n");
            print_details(own);
        } else if (family != &cli_alluxio) {
            print_commands(command, own);
        }
    }
}

static int print_own_page(void)
{
    struct cli_list list;

    print_title("alluxio", 1, "access and administer an Alluxd cluster");
    printf(".SH SYNOPSIS\n.B alluxio\n[\\-C <conf dir>] [\\-D<key>=<value>] COMMAND [arguments]\n"
           ".SH COMMANDS\n");
    print_commands(&cli_alluxio, "alluxio");
    cli_list(&cli_alluxio, &list);
    for (size_t i = 0; i < list.count; i++) {
        const struct cli_command *family = list.all[i];
        char path[CLI_NAME_BYTES];

        if (family->commands != NULL) {
            (void)snprintf(path, sizeof(path), "alluxio %s", family->name);
            printf(".SH %s\n", path);
            print_text(family->description);
            printf("\n");
            print_commands(family, path);
        }
    }
    printf(".SH FILES\n.TP\nalluxio\\-site.properties\nThe configuration, in the directory that "
           "\\-C or "
           "ALLUXIO_CONF_DIR names.\n"
           ".SH SEE ALSO\nalluxio\\-master(8), alluxio\\-worker(8), alluxio\\-fuse(8)\n");
    return 0;
}

static const struct {
    const char *name, *what;
} programs[] = {
    {"alluxio-master", "metadata server of an Alluxd cluster"},
    {"alluxio-worker", "cache file data in memory and on disk"},
    {"alluxio-fuse", "mount a cluster as a file system"},
};

static int print_page(const struct cli *cli, const char *name, const char *what)
{
    const char *const arguments[] = {"--help", NULL};
    FILE *help = tmpfile();
    char line[1024];
    int result;

    if (help == NULL) {
        printf("cannot create a temporary file\n");
        return CLI_FAILED;
    }
    result = cli_run_program(cli, name, arguments, help);
    print_title(name, 8, what);
    printf(".SH SYNOPSIS\n.nf\n");
    rewind(help);
    while (fgets(line, sizeof(line), help) != NULL) {
        print_text(line);
    }
    printf(".fi\n.SH SEE ALSO\nalluxio(1)\n");
    (void)fclose(help); /* read-only */
    return result;
}

int cli_man(struct cli *cli, int argc, char **argv)
{
    if (argc == 1) {
        return print_own_page();
    }
    for (size_t i = 0; argc == 2 && i < sizeof(programs) / sizeof(programs[0]); i++) {
        if (strcmp(programs[i].name, argv[1]) == 0) {
            return print_page(cli, programs[i].name, programs[i].what);
        }
    }
    printf("Usage: alluxio man [alluxio-master|alluxio-worker|alluxio-fuse]\n");
    return CLI_FAILED;
}
