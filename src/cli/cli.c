/* Helpers shared by the commands. A command parses its options with cli_option(), and
 * cli_for_paths() calls it back for each path that matches a pattern. */
#include "cli/cli.h"

#include <getopt.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/status/client_conf.h"
#include "common/base/array.h"
#include "common/base/clock.h"
#include "common/base/format.h"
#include "common/base/io_memory.h"
#include "common/base/nearest.h"
#include "common/base/path.h"

#define PROGRESS_INTERVAL_MS 200
#define UNAVAILABLE_MS 120000u /* how long to wait for a leader */
#define RETRY_PAUSE_US 50000u
#define THREADS_MAX 256
#define SAME_START_BYTES 4u /* enough to suggest an option */

enum alx_code cli_configure(struct cli *cli, const struct conf_args *args, struct alx_error *err)
{
    enum alx_code code = conf_load(args, &cli->conf, err);

    if (code == ALX_OK) {
        cli->args = args;
        cli->client_conf = alx_conf_wrap(cli->conf);
    }
    return code;
}

/* Limit RPC retries to 5 s unless configured, as Alluxio's shell does. An interactive command
 * should not block for minutes. */
static enum alx_code shorten_retries(struct conf *conf, struct alx_error *err)
{
    if (conf_is_set(conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION)) {
        return ALX_OK;
    }
    return conf_set(conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION, "5s", CONF_SOURCE_RUNTIME, err);
}

enum alx_code cli_open_fs(struct cli *cli, struct alx_error *err)
{
    if (cli->fs == NULL && (shorten_retries(cli->conf, err) != ALX_OK ||
                            alx_fs_open(cli->client_conf, &cli->fs, err) != ALX_OK)) {
        cli->fs = NULL;
        return err->code;
    }
    return ALX_OK;
}

struct alx_fs *cli_fs(struct cli *cli)
{
    struct alx_error err;

    if (cli_open_fs(cli, &err) != ALX_OK) {
        (void)cli_fail(&err);
    }
    return cli->fs;
}

int cli_fail(const struct alx_error *err)
{
    cli_progress_clear();
    if (cli_json()) {
        cli_write_json(
            stdout, json_pack("{s:b, s:o}", "done", false, "message", cli_text_json(err->message)));
    } else {
        printf("%s\n", err->message);
    }
    return CLI_FAILED;
}

int cli_option(int argc, char **argv, const char *short_options, const struct option *long_options)
{
    /* Without a list, getopt would parse "--word" as a group of short options. */
    static const struct option none[] = {{NULL, 0, NULL, 0}};
    int option;

    opterr = 0;
    long_options = long_options != NULL ? long_options : none;
    option = getopt_long_only(argc, argv, short_options, long_options, NULL);
    if (option == '?') {
        /* optopt is the letter of a short option, or of a long option that lacks its argument. */
        const char *text = argv[optind - 1 > 0 ? optind - 1 : 1];
        bool letters = strchr(short_options, text[1]) != NULL;
        bool known = optopt != 0 && (!letters || strchr(short_options, optopt) != NULL);
        const char *begin = text + strspn(text, "-");
        char name[NEAREST_BYTES_MAX + 1];
        struct nearest nearest;

        (void)snprintf(name, sizeof(name), "%.*s", (int)strcspn(begin, "="), begin);
        nearest_begin(&nearest, name);
        for (const struct option *one = long_options; !known && one->name != NULL; one++) {
            nearest_try(&nearest, one->name);
            if (nearest.found == NULL && strncasecmp(name, one->name, SAME_START_BYTES) == 0) {
                nearest.found = one->name; /* --replicas for --replication */
            }
        }
        if (!known && cli_offers_json()) {
            nearest_try(&nearest, "json");
        }
        printf("Failed to parse args for %s: %s: %s%s%s%s\n", argv[0],
               known ? "Missing argument for option" : "Unrecognized option", text,
               nearest.found != NULL ? ". Did you mean --" : "",
               nearest.found != NULL ? nearest.found : "", nearest.found != NULL ? "?" : "");
    }
    return option;
}

bool cli_check_arguments(const struct cli *cli, int count, int min, int max)
{
    const char *name = cli->command->name;

    if (count >= min && (max < 0 || count <= max)) {
        return true;
    }
    if (min == max) {
        printf("Command %s takes %d argument%s, not %d\n", name, min, min == 1 ? "" : "s", count);
    } else if (count < min) {
        printf("Command %s requires at least %d argument%s (%d provided)\n", name, min,
               min == 1 ? "" : "s", count);
    } else {
        printf("Command %s takes at most %d argument%s, not %d\n", name, max, max == 1 ? "" : "s",
               count);
    }
    printf("Usage: %s\n", cli->command->usage);
    return false;
}

bool cli_parse_threads(const char *option, const char *text, unsigned *out)
{
    char *end;
    unsigned long value = strtoul(text, &end, 10);

    if (*text == '\0' || *end != '\0' || value < 1 || value > THREADS_MAX) {
        printf("%s must be a number from 1 to %d, not %s\n", option, THREADS_MAX, text);
        return false;
    }
    *out = (unsigned)value;
    return true;
}

bool cli_parse_flag(const char *option, const char *text, bool *out)
{
    *out = strcasecmp(text, "true") == 0;
    if (*out || strcasecmp(text, "false") == 0) {
        return true;
    }
    printf("%s must be true or false, not %s\n", option, text);
    return false;
}

bool cli_parse_bandwidth(const char *text, uint64_t *out_bytes)
{
    struct alx_error err;
    int64_t bytes = 0;

    if (conf_parse_bytes(text, &bytes, &err) != ALX_OK || bytes <= 0) {
        printf("--bandwidth %s: expected bytes per second, such as 100MB\n", text);
        return false;
    }
    *out_bytes = (uint64_t)bytes;
    return true;
}

/* --- Paths with wildcards --- */

struct matches {
    struct text_list paths;
    const char *pattern; /* for one path component */
    const char *dir;
    bool failed;
};

/* Return true if @name matches @pattern. As in Alluxio, '*' is the only wildcard; '?' and brackets
 * are literal. Backtracking goes only to the last '*', so the worst case is quadratic. */
static bool name_matches(const char *pattern, const char *name)
{
    const char *star = NULL, *retry = NULL;

    while (*name != '\0') {
        if (*pattern == '*') {
            star = pattern++;
            retry = name;
        } else if (*pattern == *name) {
            pattern++;
            name++;
        } else if (star != NULL) {
            pattern = star + 1;
            name = ++retry;
        } else {
            return false;
        }
    }
    return pattern[strspn(pattern, "*")] == '\0';
}

static bool collect_path(struct matches *matches, const char *name)
{
    char joined[PATH_BUFFER_BYTES];

    if (!path_join(matches->dir, name, joined)) {
        return true; /* too long to exist */
    }
    matches->failed = !text_list_add(&matches->paths, joined);
    return !matches->failed;
}

static bool collect_match(void *context, const struct alx_status *status)
{
    struct matches *matches = context;

    return !name_matches(matches->pattern, status->name) || collect_path(matches, status->name);
}

/* Expand one component below each of *paths. A name without a wildcard is appended without checking
 * that it exists. */
static enum alx_code expand_component(struct alx_fs *fs, const char *name, struct text_list *paths,
                                      struct alx_error *err)
{
    struct matches matches = {.pattern = name};
    struct alx_list_options options = {.sync_interval_ms = ALX_SYNC_DEFAULT};
    bool wild = strchr(name, '*') != NULL;
    enum alx_code code = ALX_OK;

    for (size_t i = 0; i < paths->count && code == ALX_OK && !matches.failed; i++) {
        matches.dir = paths->items[i];
        if (wild) {
            code = alx_fs_list(fs, matches.dir, &options, collect_match, &matches, err);
            if (code == ALX_NOT_FOUND) {
                code = ALX_OK;
            }
        } else {
            (void)collect_path(&matches, name); /* sets matches.failed on error */
        }
    }
    if (code == ALX_OK && matches.failed) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    text_list_deinit(paths);
    *paths = matches.paths;
    return code;
}

/* Drop the paths that do not exist. Components after the last wildcard were not checked. */
static enum alx_code keep_existing(struct alx_fs *fs, char **paths, size_t *count,
                                   struct alx_error *err)
{
    size_t kept = 0;
    enum alx_code code = ALX_OK;

    for (size_t i = 0; i < *count; i++) {
        struct alx_status *status;

        if (code == ALX_OK) {
            code = alx_fs_get_status(fs, paths[i], ALX_SYNC_DEFAULT, &status, err);
            if (code == ALX_OK) {
                alx_status_free(status);
                paths[kept++] = paths[i];
                continue;
            }
            code = code == ALX_NOT_FOUND ? ALX_OK : code;
        }
        free(paths[i]);
    }
    *count = kept;
    return code;
}

int cli_for_paths(struct cli *cli, const char *pattern, cli_path_fn each, void *context)
{
    char normal[PATH_BUFFER_BYTES], name[LIMIT_NAME_BYTES + 1];
    const char *cursor = normal, *part;
    struct alx_fs *fs = cli_fs(cli);
    struct alx_error err;
    enum alx_code code;
    struct text_list paths = {0};
    size_t bytes;
    int result = 0;

    if (fs == NULL) {
        return CLI_FAILED;
    }
    if (uri_path(cli->conf, pattern, normal, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (strchr(normal, '*') == NULL) {
        return each(cli, normal, context);
    }
    code = text_list_add(&paths, "/") ? ALX_OK
                                      : alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    while (code == ALX_OK && (part = path_next(&cursor, &bytes)) != NULL) {
        memcpy(name, part, bytes);
        name[bytes] = '\0';
        code = expand_component(fs, name, &paths, &err);
    }
    if (code == ALX_OK && strchr(name, '*') == NULL) {
        code = keep_existing(fs, paths.items, &paths.count, &err);
    }
    if (code == ALX_OK && paths.count == 0) {
        code = alx_fail(&err, ALX_NOT_FOUND, "%s does not exist.", normal);
    }
    if (code != ALX_OK) {
        result = cli_fail(&err);
    }
    sort_texts(paths.items, paths.count);
    for (size_t i = 0; i < paths.count && code == ALX_OK; i++) {
        int one = each(cli, paths.items[i], context);

        result = one != 0 ? one : result;
    }
    text_list_deinit(&paths);
    return result;
}

int cli_for_arguments(struct cli *cli, int argc, char **argv, int max, cli_path_fn each,
                      void *context)
{
    int result = 0;

    if (!cli_check_arguments(cli, argc - optind, 1, max)) {
        return CLI_FAILED;
    }
    for (int i = optind; i < argc; i++) {
        int one = cli_for_paths(cli, argv[i], each, context);

        result = one != 0 ? one : result;
    }
    return result;
}

int cli_run_on_paths(struct cli *cli, int argc, char **argv)
{
    return cli_option(argc, argv, "", NULL) != -1
               ? CLI_FAILED
               : cli_for_arguments(cli, argc, argv, 1, cli->command->each, NULL);
}

struct alx_status *cli_get_status(struct cli *cli, const char *path)
{
    struct alx_status *status;
    struct alx_error err;

    if (alx_fs_get_status(cli->fs, path, ALX_SYNC_DEFAULT, &status, &err) != ALX_OK) {
        (void)cli_fail(&err);
        return NULL;
    }
    return status;
}

enum alx_code cli_is_folder(struct cli *cli, const char *path, bool *out_folder,
                            struct alx_error *err)
{
    struct alx_status *status = NULL;
    enum alx_code code = alx_fs_get_status(cli->fs, path, ALX_SYNC_DEFAULT, &status, err);

    *out_folder = code == ALX_OK && status->folder;
    alx_status_free(status);
    return code;
}

/* --- Reading files --- */

enum alx_code cli_read(struct alx_fs *fs, const struct alx_status *status, uint64_t offset,
                       uint64_t length, cli_sink_fn sink, void *context, struct alx_error *err)
{
    struct alx_file *file = NULL;
    uint8_t *data = io_memory_new(CLI_READ_BYTES);
    struct alx_error close_err;
    enum alx_code code;

    if (data == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    code = alx_file_open(fs, status->path, status, ALX_READ_DEFAULT, &file, err);
    while (code == ALX_OK && length > 0) {
        size_t want = length < CLI_READ_BYTES ? (size_t)length : CLI_READ_BYTES, got;

        code = alx_file_pread(file, data, want, offset, &got, err);
        if (code == ALX_OK && got == 0) {
            code = alx_fail(err, ALX_OUT_OF_RANGE, "%s ends at byte %llu, %llu were expected",
                            status->path, (unsigned long long)offset,
                            (unsigned long long)status->length_bytes);
        } else if (code == ALX_OK && !sink(context, data, got, err)) {
            code = err->code;
        }
        if (code == ALX_OK) {
            offset += got;
            length -= got;
        }
    }
    if (file != NULL && alx_file_close(file, &close_err) != ALX_OK && code == ALX_OK) {
        *err = close_err;
        code = close_err.code;
    }
    free(data);
    return code;
}

/* --- Text --- */

const char *cli_size(int64_t bytes, char out[32])
{
    return format_size(bytes, out);
}

const char *cli_date(const struct cli *cli, int64_t wall_ms, char out[64])
{
    return format_date(conf_string(cli->conf, CONF_ALLUXIO_USER_DATE_FORMAT_PATTERN), wall_ms, out);
}

static bool progress_shown;

void cli_progress(const char *format, ...)
{
    static uint64_t last_ms;
    uint64_t now_ms = clock_mono_ms(clock_real());
    va_list args;

    if (!isatty(STDERR_FILENO) || now_ms - last_ms < PROGRESS_INTERVAL_MS) {
        return;
    }
    last_ms = now_ms;
    progress_shown = true;
    va_start(args, format);
    (void)fputs("\r\033[K", stderr);
    (void)vfprintf(stderr, format, args);
    va_end(args);
    (void)fflush(stderr); /* errors do not matter for a progress line */
}

bool cli_should_retry(const struct alx_error *err, uint64_t *since_ms)
{
    /* An attempt that starts just before the client's deadline ends with a timeout. */
    bool unreachable = err->code == ALX_UNAVAILABLE || err->code == ALX_DEADLINE_EXCEEDED;
    uint64_t now_ms = clock_mono_ms(clock_real());

    if (!unreachable || (*since_ms != 0 && now_ms >= *since_ms + UNAVAILABLE_MS)) {
        return false;
    }
    if (*since_ms == 0) {
        *since_ms = now_ms;
        cli_progress_clear();
        (void)fprintf(stderr, "%s; retrying for %u s\n", err->message, UNAVAILABLE_MS / 1000);
    }
    (void)usleep(RETRY_PAUSE_US); /* a signal only shortens the pause */
    return true;
}

void cli_progress_clear(void)
{
    if (progress_shown) {
        (void)fputs("\r\033[K", stderr);
        progress_shown = false;
    }
}

/* --- Mount tables --- */

struct mount_widths {
    int uri, path;
};

static void measure_mount(void *context, const struct alx_mount_point *mount)
{
    struct mount_widths *widths = context;
    int uri = (int)strlen(mount->ufs_uri), path = (int)strlen(mount->path);

    widths->uri = uri > widths->uri ? uri : widths->uri;
    widths->path = path > widths->path ? path : widths->path;
}

static void write_mount(const struct alx_mount_point *mount)
{
    json_t *properties = json_object();

    for (size_t i = 0; i < mount->property_count; i++) {
        (void)json_object_set_new(properties, mount->properties[i].key,
                                  cli_text_json(mount->properties[i].value));
    }
    cli_write_json(stdout,
                   json_pack("{s:o, s:o, s:s, s:I, s:I, s:b, s:b, s:o}", "path",
                             cli_text_json(mount->path), "ufsUri", cli_text_json(mount->ufs_uri),
                             "ufsType", mount->ufs_type, "ufsCapacityBytes",
                             (json_int_t)mount->capacity_bytes, "ufsUsedBytes",
                             (json_int_t)mount->used_bytes, "readOnly", mount->read_only, "shared",
                             mount->shared, "properties", properties));
}

static void print_mount(void *context, const struct alx_mount_point *mount)
{
    const struct mount_widths *widths = context;
    char capacity[32], used[32], share[32] = "";

    if (cli_json()) {
        write_mount(mount);
        return;
    }
    if (mount->capacity_bytes > 0 && mount->used_bytes >= 0) {
        (void)snprintf(share, sizeof(share), "(%d%%)",
                       (int)(100 * (double)mount->used_bytes / (double)mount->capacity_bytes));
    }
    printf("%-*s  on  %-*s  (%s, capacity=%s, used=%s%s, %sread-only, %sshared, properties={",
           widths->uri, mount->ufs_uri, widths->path, mount->path, mount->ufs_type,
           cli_size(mount->capacity_bytes, capacity), cli_size(mount->used_bytes, used), share,
           mount->read_only ? "" : "not ", mount->shared ? "" : "not ");
    for (size_t i = 0; i < mount->property_count; i++) {
        printf("%s%s=%s", i > 0 ? ", " : "", mount->properties[i].key, mount->properties[i].value);
    }
    printf("})\n");
}

int cli_print_mounts(struct cli *cli)
{
    struct mount_widths widths = {0};
    struct alx_fs *fs = cli_fs(cli);
    struct alx_error err;

    if (fs == NULL) {
        return CLI_FAILED;
    }
    if (alx_fs_mounts(fs, measure_mount, &widths, &err) != ALX_OK ||
        alx_fs_mounts(fs, print_mount, &widths, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    return 0;
}
