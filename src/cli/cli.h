/* Shared by the commands of `alluxio`: the command table, option parsing, and output in the format
 * of Alluxio 2.9. As in Alluxio, a failed command prints its error to standard output and exits
 * with 255. Scripts depend on that. */
#ifndef ALX_CLI_CLI_H
#define ALX_CLI_CLI_H

#include <jansson.h>
#include <stdio.h>

#include "client/private_api.h"
#include "client/status/uri.h"
#include "common/conf/conf.h"

#define CLI_FAILED 255

struct cli_command;

struct cli {
    const struct cli_command *command; /* the running command */
    const struct conf_args *args;      /* as given; passed on to the server programs */
    struct conf *conf;
    struct alx_conf *client_conf;
    struct alx_fs *fs;       /* opened at first use by cli_fs() */
    const char *program_dir; /* directory of the Alluxd binaries */
};

/* Run one command and return its exit code. @argv[0] is the command's name. */
typedef int (*cli_run_fn)(struct cli *cli, int argc, char **argv);
/* Process one path and return an exit code. */
typedef int (*cli_path_fn)(struct cli *cli, const char *path, void *context);

/* A command or a family of commands. Help, completion and the man page are generated from these. */
struct cli_command {
    const char *name;
    const char *usage; /* starts with the name; see usage.h for the syntax */
    const char *description;
    cli_run_fn run; /* NULL for a family that only dispatches */
    /* The commands of a family, terminated by an empty entry. An entry with only @commands set
     * includes that table in place. */
    const struct cli_command *commands;
    const void *own;   /* private data for @run or the family's @run */
    cli_path_fn each;  /* for the @run cli_run_on_paths() */
    bool without_conf; /* load no configuration: only @args and @program_dir are set */
};

extern const struct cli_command cli_alluxio; /* the root family */
extern const struct cli_command cli_offline_commands[], cli_conf_commands[], cli_tool_commands[],
    cli_fsadmin_commands[], cli_job_commands[], cli_raft_commands[], cli_stress_commands[];
/* Tables of `fs`. */
extern const struct cli_command fs_list_commands[], fs_data_commands[], fs_copy_commands[],
    fs_namespace_commands[], fs_acl_commands[], fs_persist_commands[], fs_sync_commands[],
    fs_load_commands[], fs_distributed_commands[], fs_distributed_copy_commands[],
    fs_worker_commands[], fs_stat_commands[];
/* Tables of `fsadmin`. */
extern const struct cli_command cli_journal_commands[], cli_path_conf_commands[],
    cli_control_commands[];

#define CLI_COMMANDS_MAX 128u
#define CLI_NAME_BYTES 128u /* fits "alluxio fsadmin journal quorum info" */
struct cli_list {
    const struct cli_command *all[CLI_COMMANDS_MAX];
    size_t count;
};
/* List the commands of a family, sorted by name. */
void cli_list(const struct cli_command *family, struct cli_list *out);
/* Return the command @name of @family, or NULL. */
const struct cli_command *cli_find(const struct cli_command *family, const char *name);
/* Return the command that @argv names (argv[0] is the program), and advance @argv to its arguments.
 * Return NULL after printing help or an error; the caller then exits with *out_result. */
const struct cli_command *cli_choose(int *argc, char ***argv, int *out_result);
/* Print help for @command, which is invoked as @path. */
void cli_print_help(const struct cli_command *command, const char *path);
/* One explained option of a command, or one example. */
struct cli_detail {
    char options[64]; /* "-m, --memory"; "": @text is an example's arguments */
    const char *text; /* ends with a newline, not with NUL */
};
/* Advance *detail, which starts zeroed, through the details of the command @path. Options come
 * first. Return false at the end. */
bool cli_next_detail(const char *path, struct cli_detail *detail);
/* Format the error for an unknown command @word of @family (invoked as @path), with a suggestion.
 * Return @out. */
#define CLI_UNKNOWN_BYTES 1024u
const char *cli_unknown(const struct cli_command *family, const char *path, const char *word,
                        char out[CLI_UNKNOWN_BYTES]);

/* Commands defined in a different file from their table. */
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
int cli_status(struct cli *cli, int argc, char **argv);
int cli_validate_env(struct cli *cli, int argc, char **argv);
int cli_run_tests(struct cli *cli, int argc, char **argv);
/* Run the benchmark in the command's @own. */
int cli_run_stress(struct cli *cli, int argc, char **argv);
int cli_run_class(struct cli *cli, int argc, char **argv);
/* `fsadmin report jobservice` */
int cli_report_jobs(struct cli *cli);

/* Run another Alluxd program with this command's configuration and the NULL-terminated @arguments.
 * Its output goes to @output, or is inherited if that is NULL. Return its exit code. */
int cli_run_program(const struct cli *cli, const char *program, const char *const *arguments,
                    FILE *output);

/* Return true if @word is "help", "--help" or "-h". */
bool cli_is_help_word(const char *word);

/* Load the configuration. @args is borrowed for as long as @cli is used. */
ALX_MUST_USE enum alx_code cli_configure(struct cli *cli, const struct conf_args *args,
                                         struct alx_error *err);
/* Return the client, or NULL after printing the error. */
struct alx_fs *cli_fs(struct cli *cli);
/* Open cli->fs without printing errors. */
ALX_MUST_USE enum alx_code cli_open_fs(struct cli *cli, struct alx_error *err);

/* Print the error to standard output and return CLI_FAILED. */
int cli_fail(const struct alx_error *err);

/* Parse the next option like getopt_long(), including optind and optarg. Return its character, -1
 * at the end, or '?' after printing an error. Long options may start with a single dash, as in
 * Alluxio's Java commands. */
struct option;
int cli_option(int argc, char **argv, const char *short_options, const struct option *long_options);

/* Check the number of remaining arguments (@max -1: no limit). Print an error and return false if
 * it is out of range. */
bool cli_check_arguments(const struct cli *cli, int count, int min, int max);

/* Parse @text, the value of @option, as a thread count. Print an error and return false if
 * invalid. */
bool cli_parse_threads(const char *option, const char *text, unsigned *out);

/* Parse @text, the value of @option, as a boolean. Print an error and return false if invalid. */
bool cli_parse_flag(const char *option, const char *text, bool *out);
/* Parse the value of --bandwidth. Print an error and return false if invalid. */
bool cli_parse_bandwidth(const char *text, uint64_t *out_bytes);

/* Call @each for the path, or for every path that matches a pattern with '*', sorted by name.
 * Continue after failures and return the last failure's code. */
int cli_for_paths(struct cli *cli, const char *pattern, cli_path_fn each, void *context);
/* The same for each argument from optind on. There must be 1 to @max of them (-1: no limit). */
int cli_for_arguments(struct cli *cli, int argc, char **argv, int max, cli_path_fn each,
                      void *context);
/* Run a command that has one pattern and no options: call its @each with a NULL context. */
int cli_run_on_paths(struct cli *cli, int argc, char **argv);

/* Return the status of @path, which the caller frees, or NULL after printing the error. */
struct alx_status *cli_get_status(struct cli *cli, const char *path);
/* Find out whether @path is a directory. *out_folder is false on an error, such as NOT_FOUND. */
ALX_MUST_USE enum alx_code cli_is_folder(struct cli *cli, const char *path, bool *out_folder,
                                         struct alx_error *err);

/* A sink receives file data, at most CLI_READ_BYTES at a time. It sets err and returns false to
 * stop. */
#define CLI_READ_BYTES (4u << 20)
typedef bool (*cli_sink_fn)(void *context, const void *data, size_t bytes, struct alx_error *err);
/* Read @length bytes at @offset into @sink. Fail with OUT_OF_RANGE if the file is shorter. */
ALX_MUST_USE enum alx_code cli_read(struct alx_fs *fs, const struct alx_status *status,
                                    uint64_t offset, uint64_t length, cli_sink_fn sink,
                                    void *context, struct alx_error *err);

/* Format a size as "4352B" or "2509.80KB". The next unit is used only above 5 x 1024. */
const char *cli_size(int64_t bytes, char out[32]);
/* Format a time by alluxio.user.date.format.pattern (default "MM-dd-yyyy HH:mm:ss:SSS"). */
const char *cli_date(const struct cli *cli, int64_t wall_ms, char out[64]);

/* --- --json ---
 *
 * With --json, a command whose usage has [--json] prints one JSON object per line. cli_fail() then
 * prints {"done":false,"message":"..."}. main() removes the option from the arguments. */
bool cli_json(void);
bool cli_offers_json(void);
/* Return the index of --json in @argv, or 0. */
int cli_find_json(int argc, char **argv);
void cli_take_json(int *argc, char **argv);
/* Convert arbitrary bytes to a JSON string: valid UTF-8 with --json, otherwise unchanged. NULL
 * becomes null. */
json_t *cli_text_json(const char *text);
json_t *cli_texts_json(const char *const *texts, size_t count);
/* Print @value on one line. Takes ownership of @value. */
void cli_write_json(FILE *out, json_t *value);
/* Convert @status, using the field names of Alluxio's FileInfo. The caller owns the result. */
json_t *cli_status_json(const struct alx_status *status);

/* Named values, printed as "label: text" lines, or with --json as the members of one object. */
struct cli_record {
    const char *lead; /* prefix of each line */
    json_t *json;     /* NULL for text output */
};
void cli_record_begin(struct cli_record *record);
void cli_put_text(const struct cli_record *record, const char *label, const char *name,
                  const char *text);
void cli_put_flag(const struct cli_record *record, const char *label, const char *name, bool value);
/* In text output @text, unless NULL, replaces the number. */
void cli_put_number(const struct cli_record *record, const char *label, const char *name,
                    int64_t number, const char *text);
void cli_put_size(const struct cli_record *record, const char *label, const char *name,
                  int64_t bytes);
/* Add a member that appears only in JSON output. Takes ownership of @value. */
void cli_put_json(const struct cli_record *record, const char *name, json_t *value);
void cli_record_end(struct cli_record *record);

/* Show or clear a progress line on standard error, if that is a terminal. */
void cli_progress(const char *format, ...) ALX_PRINTF(1, 2);
void cli_progress_clear(void);

/* Pause and return true if the call that failed with @err should be retried. This lets a command
 * that waits for a job survive a leader change. *since_ms is the time of the first failure, or 0;
 * the caller clears it after a success. */
bool cli_should_retry(const struct alx_error *err, uint64_t *since_ms);

/* Print "BlockInfo{...}" without a newline. */
void cli_print_block(const struct alx_block *block);
/* Print the mount table, for `fs mount` and `fsadmin report ufs`. */
int cli_print_mounts(struct cli *cli);

#endif
