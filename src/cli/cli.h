/* What the commands of `alluxio` share: the table, options, output as Alluxio 2.9 prints it.
 * Errors of commands go to standard output and exit with 255, as there: scripts depend on it. */
#ifndef ALX_CLI_CLI_H
#define ALX_CLI_CLI_H

#include <jansson.h>
#include <stdio.h>

#include "alluxd/alluxd.h"
#include "client/status/uri.h"
#include "common/conf/conf.h"

#define CLI_FAILED 255

struct cli_command;

struct cli {
    const struct cli_command *command; /* that runs */
    const struct conf_args *args;      /* as given, for the servers' own programs */
    struct conf *conf;
    struct alx_conf *client_conf;
    struct alx_fs *fs;       /* opened at first use by cli_fs() */
    const char *program_dir; /* where our binaries lie */
};

/* One command: @argv[0] is its name. Returns the exit code. */
typedef int (*cli_run_fn)(struct cli *cli, int argc, char **argv);

/* A command, or a family of them. Help, completion and the manual page are made of these. */
struct cli_command {
    const char *name;
    const char *usage; /* begins with the name; usage.h says how it is written */
    const char *description;
    cli_run_fn run; /* NULL: of a family, whose commands run */
    /* A family's, ended by an empty one. Among them, one with nothing else than @commands stands for all of those. */
    const struct cli_command *commands;
    const void *own;   /* what only its family's @run understands */
    bool without_conf; /* of struct cli it gets @args and @program_dir alone */
};

extern const struct cli_command cli_alluxio; /* the family of all */
extern const struct cli_command cli_offline_commands[], cli_conf_commands[], cli_tool_commands[],
    cli_fsadmin_commands[], cli_job_commands[], cli_raft_commands[], cli_stress_commands[];
/* of fs */
extern const struct cli_command fs_list_commands[], fs_data_commands[], fs_copy_commands[],
    fs_namespace_commands[], fs_acl_commands[], fs_persist_commands[], fs_sync_commands[],
    fs_load_commands[], fs_distributed_commands[], fs_distributed_copy_commands[],
    fs_worker_commands[], fs_stat_commands[];
/* of fsadmin */
extern const struct cli_command cli_journal_commands[], cli_path_conf_commands[],
    cli_control_commands[];

#define CLI_COMMANDS_MAX 128u
#define CLI_NAME_BYTES 128u /* of "alluxio fsadmin journal quorum info" */
struct cli_list {
    const struct cli_command *all[CLI_COMMANDS_MAX];
    size_t count;
};
/* The commands of a family, in order of name. */
void cli_list(const struct cli_command *family, struct cli_list *out);
/* NULL: it has none of this name. */
const struct cli_command *cli_find(const struct cli_command *family, const char *name);
/* The command that @argv names (argv[0]: our program), cut to its own arguments. NULL: there is nothing more to do than
 * to exit with *out_result, since help was asked for, or a word was wrong, and that is said. */
const struct cli_command *cli_choose(int *argc, char ***argv, int *out_result);
/* @path: how it is called. */
void cli_print_help(const struct cli_command *command, const char *path);
/* That @family, called as @path, has no command @word, and which one may be meant. Returns @out. */
#define CLI_UNKNOWN_BYTES 1024u
const char *cli_unknown(const struct cli_command *family, const char *path, const char *word,
                        char out[CLI_UNKNOWN_BYTES]);

/* Commands that are defined elsewhere than their table. */
int cli_doctor(struct cli *cli, int argc, char **argv);
int cli_update_conf(struct cli *cli, int argc, char **argv);
int cli_backup(struct cli *cli, int argc, char **argv);
int cli_decommission(struct cli *cli, int argc, char **argv);
int cli_enable_worker(struct cli *cli, int argc, char **argv);
int cli_leader(struct cli *cli, int argc, char **argv);
int cli_raft(struct cli *cli, int argc, char **argv);
int cli_complete(struct cli *cli, int argc, char **argv);
int cli_man(struct cli *cli, int argc, char **argv);
int cli_log_level(struct cli *cli, int argc, char **argv);
int cli_validate_env(struct cli *cli, int argc, char **argv);
int cli_run_tests(struct cli *cli, int argc, char **argv);
/* The benchmark that the command's @own is. */
int cli_run_stress(struct cli *cli, int argc, char **argv);
int cli_run_class(struct cli *cli, int argc, char **argv);
/* `fsadmin report jobservice` */
int cli_report_jobs(struct cli *cli);

/* Run another of our programs on this command's configuration, with @arguments (ended by NULL): a
 * server's knows what is its own. What it says goes to @output; NULL: to where this program's goes.
 * Returns its exit code. */
int cli_run_program(const struct cli *cli, const char *program, const char *const *arguments,
                    FILE *output);

/* "help", "--help" or "-h" where the name of a command is expected? */
bool cli_asks_help(const char *word);

/* Load the configuration. @args is borrowed for as long as @cli is used. */
ALX_MUST_USE enum alx_code cli_configure(struct cli *cli, const struct conf_args *args,
                                         struct alx_error *err);
/* The client, or NULL after saying why not. */
struct alx_fs *cli_fs(struct cli *cli);
/* Without saying it: cli->fs is there afterwards. */
ALX_MUST_USE enum alx_code cli_open_fs(struct cli *cli, struct alx_error *err);

/* Say the error on standard output; returns CLI_FAILED. */
int cli_fail(const struct alx_error *err);

/* Parse the options of a command, as getopt_long() does with the same arguments. Each call gives
 * the next option's character, -1 at the end, '?' after saying what is wrong. optind/optarg as
 * getopt. Long options may begin with one dash, as those
 * of Java's commands do. */
struct option;
int cli_option(int argc, char **argv, const char *short_options, const struct option *long_options);

/* False, after saying it, when the number of arguments left does not fit the command. @max -1: any. */
bool cli_check_arguments(const struct cli *cli, int count, int min, int max);

/* False, after saying it, unless @text, given for @option, is a number of things done at once. */
bool cli_parse_threads(const char *option, const char *text, unsigned *out);

/* False, after saying it, unless @text, given for @option, is true or false. */
bool cli_parse_flag(const char *option, const char *text, bool *out);
/* The value of --bandwidth. False, after saying so: it is no number of bytes. */
bool cli_parse_bandwidth(const char *text, uint64_t *out_bytes);

/* Run @each for the path, or for every path that a pattern with '*' matches, in order of name.
 * Goes on after failures; the last failure's code is returned. */
typedef int (*cli_path_fn)(struct cli *cli, const char *path, void *context);
int cli_for_paths(struct cli *cli, const char *pattern, cli_path_fn each, void *context);

/* Where the bytes of a file go, at most CLI_READ_BYTES at a time. False: stop (err is set). */
#define CLI_READ_BYTES (4u << 20)
typedef bool (*cli_sink_fn)(void *context, const void *data, size_t bytes, struct alx_error *err);
/* Read @length bytes of a file from @offset on into @sink. OUT_OF_RANGE: it ends before. */
ALX_MUST_USE enum alx_code cli_read(struct alx_fs *fs, const struct alx_status *status,
                                    uint64_t offset, uint64_t length, cli_sink_fn sink,
                                    void *context, struct alx_error *err);

/* "4352B", "2509.80KB": whole bytes, else two decimals, the next unit only above 5 x 1024. */
const char *cli_size(int64_t bytes, char out[32]);
/* alluxio.user.date.format.pattern; the default is "MM-dd-yyyy HH:mm:ss:SSS". */
const char *cli_date(const struct cli *cli, int64_t wall_ms, char out[64]);
/* "drwxr-xr-x" */
const char *cli_mode(uint32_t mode, bool folder, char out[12]);

/* --- --json ---
 *
 * A command whose usage has [--json] prints one JSON object a line then, and cli_fail() does, too:
 * {"done":false,"message":"..."}. main() takes the option out of the arguments. */
bool cli_json(void);
bool cli_offers_json(void);
/* Where the option is in @argv; 0: nowhere. */
int cli_find_json(int argc, char **argv);
void cli_take_json(int *argc, char **argv);
/* Any bytes: as JSON has it, or as they are when it is to be printed otherwise. NULL: null. */
json_t *cli_text_json(const char *text);
json_t *cli_texts_json(const char *const *texts, size_t count);
/* Takes @value. */
void cli_write_json(FILE *out, json_t *value);
/* With the names of Alluxio's FileInfo. The caller's. */
json_t *cli_status_json(const struct alx_status *status);

/* Named values: "label: text" a line, or with --json the members of one object. */
struct cli_record {
    const char *lead; /* of each line */
    json_t *json;     /* NULL: lines */
};
void cli_record_begin(struct cli_record *record);
void cli_put_text(const struct cli_record *record, const char *label, const char *name,
                  const char *text);
void cli_put_flag(const struct cli_record *record, const char *label, const char *name, bool value);
/* @text: what the line has instead of the number; or NULL. */
void cli_put_number(const struct cli_record *record, const char *label, const char *name,
                    int64_t number, const char *text);
void cli_put_size(const struct cli_record *record, const char *label, const char *name,
                  int64_t bytes);
/* Takes @value, which has no line. */
void cli_put_json(const struct cli_record *record, const char *name, json_t *value);
void cli_record_end(struct cli_record *record);

/* The status line of long work, on standard error when that is a terminal; NULL text clears it. */
void cli_progress(const char *format, ...) ALX_PRINTF(1, 2);
void cli_progress_clear(void);

/* A command that waits for a job outlasts the change of a leader. True, after a pause: the call that has failed with
 * @err is to be repeated. *since_ms: 0, or since when calls fail; the caller clears it when one succeeds. */
bool cli_tries_on(const struct alx_error *err, uint64_t *since_ms);

/* Print "BlockInfo{...}", without the end of the line. */
void cli_print_block(const struct alx_block *block);
/* Print a mount table as `fs mount` and `fsadmin report ufs`. */
int cli_print_mounts(struct cli *cli);

#endif
