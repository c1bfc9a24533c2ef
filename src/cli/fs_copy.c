/* `alluxio fs cp`, `copyFromLocal` and `copyToLocal`. These resolve the target and walk the source;
 * copy.h copies the files. */
#include <dirent.h>
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/cli.h"
#include "cli/copy.h"
#include "common/base/path.h"

#define MUST_BE_DIRECTORY                                                                          \
    "The destination cannot be an existing file when the source is a directory or a list of "      \
    "files."

static bool is_local(const char *text)
{
    return strncmp(text, COPY_LOCAL_SCHEME, strlen(COPY_LOCAL_SCHEME)) == 0;
}

static const char *local_path(const char *text)
{
    return is_local(text) ? text + strlen(COPY_LOCAL_SCHEME) : text;
}

static enum alx_code make_directory(struct alx_fs *fs, const char *path, struct alx_error *err)
{
    struct alx_mkdir_options options = {.recursive = true, .allow_exists = true};

    return alx_fs_mkdir(fs, path, &options, NULL, err);
}

/* --- From the local file system --- */

/* Create a symlink with @target unchanged, so that a relative link inside the tree points into the
 * copy. */
static enum alx_code make_link(struct alx_fs *fs, const char *target, const char *path,
                               struct alx_error *err)
{
    return alx_fs_make_link(fs, target, path, NULL, NULL, err);
}

static enum alx_code copy_local_link(struct alx_fs *fs, const char *from, const char *to,
                                     struct alx_error *err)
{
    char target[PATH_BUFFER_BYTES];
    ssize_t bytes = readlink(from, target, sizeof(target) - 1);

    if (bytes < 0) {
        return alx_from_errno(err, errno, "%s", from);
    }
    target[bytes] = '\0';
    return make_link(fs, target, to, err);
}

/* Copy a local tree depth first, in readdir order. */
static enum alx_code walk_local(struct alx_fs *fs, struct copy *copy, const char *from,
                                const char *to, struct alx_error *err)
{
    char child_from[PATH_BUFFER_BYTES], child_to[PATH_BUFFER_BYTES];
    enum alx_code code = make_directory(fs, to, err);
    struct dirent *entry;
    struct stat st;
    DIR *dir;

    if (code != ALX_OK) {
        return code;
    }
    dir = opendir(from);
    if (dir == NULL) {
        return alx_from_errno(err, errno, "%s", from);
    }
    while (code == ALX_OK && (entry = readdir(dir)) != NULL) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0) {
            continue;
        }
        if (!path_join(from, entry->d_name, child_from) ||
            !path_join(to, entry->d_name, child_to)) {
            code = alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                                  "the path of %s in %s is too long", entry->d_name, from);
        } else if (lstat(child_from, &st) != 0) {
            code = alx_from_errno(err, errno, "%s", child_from);
        } else if (S_ISLNK(st.st_mode)) {
            code = copy_local_link(fs, child_from, child_to, err);
        } else if (S_ISDIR(st.st_mode)) {
            code = walk_local(fs, copy, child_from, child_to, err);
        } else if (!S_ISREG(st.st_mode)) {
            cli_progress_clear();
            printf("Skipped %s: neither a file nor a directory\n", child_from);
        } else if (!copy_add(copy, child_from, child_to)) {
            break;
        }
    }
    (void)closedir(dir); /* read-only */
    return code;
}

/* Resolve the target for copying @name to @to: @to/@name if @to is an existing Alluxio
 * directory. */
static enum alx_code target_inside(struct cli *cli, const char *name, const char *to, char *out,
                                   struct alx_error *err)
{
    enum alx_code code = uri_path(cli->conf, to, out, err);
    bool folder;

    if (code != ALX_OK) {
        return code;
    }
    code = cli_is_folder(cli, out, &folder, err);
    if (folder && !path_join(out, name, out)) {
        return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG, "%s/%s is too long", to,
                              name);
    }
    return code == ALX_NOT_FOUND ? ALX_OK : code;
}

/* Make a local source path absolute without resolving a final symlink. Set errno and return false
 * on failure. */
static bool resolve_source(const char *text, char *out)
{
    char parent[PATH_BUFFER_BYTES];
    const char *slash = strrchr(text, '/'), *name = slash == NULL ? text : slash + 1;

    if (*name == '\0' || strcmp(name, ".") == 0 || strcmp(name, "..") == 0) {
        return realpath(text, out) != NULL;
    }
    if (strlen(text) >= sizeof(parent)) {
        errno = ENAMETOOLONG;
        return false;
    }
    (void)snprintf(parent, sizeof(parent), "%.*s.", (int)(name - text), text); /* "dir/." or "." */
    if (realpath(parent, out) == NULL) {
        return false;
    }
    errno = ENAMETOOLONG;
    return path_join(out, name, out);
}

static int copy_from_local(struct cli *cli, unsigned threads, const char *from_text,
                           const char *to_text)
{
    const struct copy_options options = {.kind = COPY_FROM_LOCAL, .threads = threads};
    char from[PATH_BUFFER_BYTES], to[PATH_BUFFER_BYTES];
    struct copy *copy;
    struct alx_error err;
    enum alx_code code;
    struct stat st;

    if (!resolve_source(local_path(from_text), from) || stat(from, &st) != 0) {
        printf("%s (%s)\n", local_path(from_text), strerror(errno));
        return CLI_FAILED;
    }
    /* As in Alluxio, a directory becomes the target itself, while a file goes into a target
     * directory. */
    code = S_ISDIR(st.st_mode) ? uri_path(cli->conf, to_text, to, &err)
                               : target_inside(cli, path_name(from), to_text, to, &err);
    if (code != ALX_OK || copy_start(cli->fs, &options, &copy, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (!S_ISDIR(st.st_mode)) {
        (void)copy_add(copy, from, to); /* copy_finish() returns the error */
    } else if (walk_local(cli->fs, copy, from, to, &err) != ALX_OK) {
        copy_fail_walk(copy, &err);
    }
    if (copy_finish(copy, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    if (S_ISDIR(st.st_mode)) {
        printf("Copied %s%s to %s\n", COPY_LOCAL_SCHEME, from, to);
    }
    return 0;
}

/* --- From Alluxio --- */

struct walk {
    struct alx_fs *fs;
    struct copy *copy;
    bool to_local;
    const char *from, *to; /* roots of the source and target trees */
};

/* Create a local directory and its parents. */
static enum alx_code make_local_directory(const char *path, struct alx_error *err)
{
    char part[PATH_BUFFER_BYTES];
    struct stat st;

    if (strlen(path) >= sizeof(part)) {
        return alx_from_errno(err, ENAMETOOLONG, "%s", path);
    }
    (void)strcpy(part, path);
    for (char *slash = strchr(part, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        (void)mkdir(part, 0777); /* the final mkdir() reports errors */
        *slash = '/';
    }
    if (mkdir(part, 0777) == 0) {
        printf("Create directory: %s%s\n", COPY_LOCAL_SCHEME, path);
        return ALX_OK;
    }
    if (errno != EEXIST) {
        return alx_from_errno(err, errno, "%s", path);
    }
    return stat(path, &st) == 0 && S_ISDIR(st.st_mode)
               ? ALX_OK
               : alx_fail(err, ALX_INVALID_ARGUMENT, "%s", MUST_BE_DIRECTORY);
}

static enum alx_code make_target(const struct walk *walk, const char *path, struct alx_error *err)
{
    if (walk->to_local) {
        return make_local_directory(path, err);
    }
    if (make_directory(walk->fs, path, err) != ALX_OK) {
        return err->code;
    }
    printf("Created directory: %s\n", path);
    return ALX_OK;
}

static enum alx_code copy_link(const struct walk *walk, const struct alx_status *status,
                               const char *to, struct alx_error *err)
{
    if (!walk->to_local) {
        if (make_link(walk->fs, status->link, to, err) != ALX_OK) {
            return err->code;
        }
    } else if (symlink(status->link, to) != 0 &&
               (errno != EEXIST || unlink(to) != 0 || symlink(status->link, to) != 0)) {
        return alx_from_errno(err, errno, "%s", to);
    }
    printf("Copied %s to %s%s\n", status->path, walk->to_local ? COPY_LOCAL_SCHEME : "", to);
    return ALX_OK;
}

static bool walk_entry(void *context, const struct alx_status *status)
{
    const struct walk *walk = context;
    const char *below = status->path + strlen(walk->from);
    char to[PATH_BUFFER_BYTES];
    struct alx_error err;

    below += *below == '/';
    if (!path_join(walk->to, below, to)) {
        (void)alx_fail_posix(&err, ALX_INVALID_ARGUMENT, ENAMETOOLONG, "%s/%s is too long",
                             walk->to, below);
    } else if (!status->folder && status->link == NULL) {
        return copy_add(walk->copy, status->path, to);
    } else if ((status->folder ? make_target(walk, to, &err) : copy_link(walk, status, to, &err)) ==
               ALX_OK) {
        return true;
    }
    copy_fail_walk(walk->copy, &err);
    return false;
}

static void walk_alluxio(struct walk *walk, const struct alx_status *status)
{
    struct alx_list_options options = {.recursive = true, .sync_interval_ms = ALX_SYNC_DEFAULT};
    struct alx_error err;

    if (!status->folder) {
        (void)copy_add(walk->copy, status->path, walk->to); /* copy_finish() returns the error */
    } else if (make_target(walk, walk->to, &err) != ALX_OK ||
               alx_fs_list(walk->fs, status->path, &options, walk_entry, walk, &err) != ALX_OK) {
        copy_fail_walk(walk->copy, &err);
    }
}

/* Like target_inside(), for a local target. If @name is NULL, the target is @to itself. */
static enum alx_code target_local(const char *name, const char *to, char *out,
                                  struct alx_error *err)
{
    struct stat st;

    if (strlen(to) >= PATH_BUFFER_BYTES) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s is too long", to);
    }
    (void)strcpy(out, to);
    if (name != NULL && stat(out, &st) == 0 && S_ISDIR(st.st_mode) && !path_join(out, name, out)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s is too long", to);
    }
    return ALX_OK;
}

struct copy_request {
    struct copy_options options;
    const char *to;
    bool recursive;
    /* State of the target directory that receives all matches of a pattern. */
    enum { DIRECTORY_UNSEEN, DIRECTORY_READY, DIRECTORY_REFUSED } directory;
};

static int copy_status(struct cli *cli, const struct copy_request *request,
                       const struct alx_status *status)
{
    char to[PATH_BUFFER_BYTES];
    struct walk walk = {.fs = cli->fs,
                        .to_local = request->options.kind == COPY_TO_LOCAL,
                        .from = strcmp(status->path, "/") == 0 ? "" : status->path,
                        .to = to};
    struct alx_error err;
    /* Alluxio copies a directory into an existing Alluxio directory, but onto a local one. */
    bool onto = walk.to_local && status->folder && request->directory == DIRECTORY_UNSEEN;
    enum alx_code code = walk.to_local
                             ? target_local(onto ? NULL : status->name, request->to, to, &err)
                             : target_inside(cli, status->name, request->to, to, &err);

    if (code == ALX_OK && !walk.to_local && status->folder && path_has_prefix(to, status->path)) {
        printf("Cannot copy %s into itself, to %s\n", status->path, to);
        return CLI_FAILED;
    }
    if (code != ALX_OK || copy_start(cli->fs, &request->options, &walk.copy, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    walk_alluxio(&walk, status);
    return copy_finish(walk.copy, &err) == ALX_OK ? 0 : cli_fail(&err);
}

static int copy_path(struct cli *cli, const char *path, void *context)
{
    const struct copy_request *request = context;
    struct alx_status *status = cli_get_status(cli, path);
    int result;

    if (status == NULL) {
        return CLI_FAILED;
    }
    if (status->folder && !request->recursive) {
        printf("%s is a directory, to copy it please use \"cp -R/-r/--recursive <src> <dst>\"\n",
               path);
        result = CLI_FAILED;
    } else {
        result = copy_status(cli, request, status);
    }
    alx_status_free(status);
    return result;
}

/* Create the target directory for a pattern's matches, unless it exists. */
static enum alx_code open_directory(struct cli *cli, const struct copy_request *request,
                                    struct alx_error *err)
{
    struct walk walk = {.fs = cli->fs, .to_local = request->options.kind == COPY_TO_LOCAL};
    char to[PATH_BUFFER_BYTES];
    enum alx_code code;
    bool folder;

    if (walk.to_local) {
        return make_target(&walk, request->to, err);
    }
    code = uri_path(cli->conf, request->to, to, err);
    if (code != ALX_OK) {
        return code;
    }
    code = cli_is_folder(cli, to, &folder, err);
    if (code != ALX_OK) {
        return code == ALX_NOT_FOUND ? make_target(&walk, to, err) : code;
    }
    return folder ? ALX_OK : alx_fail(err, ALX_INVALID_ARGUMENT, "%s", MUST_BE_DIRECTORY);
}

static int copy_match(struct cli *cli, const char *path, void *context)
{
    struct copy_request *request = context;
    struct alx_error err;

    if (request->directory == DIRECTORY_UNSEEN) {
        request->directory = DIRECTORY_READY;
        if (open_directory(cli, request, &err) != ALX_OK) {
            request->directory = DIRECTORY_REFUSED;
            return cli_fail(&err);
        }
    }
    return request->directory == DIRECTORY_READY ? copy_path(cli, path, context) : CLI_FAILED;
}

/* --- The commands --- */

static unsigned default_threads(void)
{
    long cores = sysconf(_SC_NPROCESSORS_ONLN);

    return cores < 1 ? 2 : (unsigned)cores * 2;
}

static int run_copy(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"thread", required_argument, NULL, 't'},
                                            {"buffersize", required_argument, NULL, 'b'},
                                            {"preserve", no_argument, NULL, 'p'},
                                            {"recursive", no_argument, NULL, 'R'},
                                            {NULL, 0, NULL, 0}};
    bool from_command = strcmp(argv[0], "copyFromLocal") == 0;
    bool to_command = strcmp(argv[0], "copyToLocal") == 0;
    struct copy_request request = {.options.threads = default_threads(), .recursive = to_command};
    int option;

    while ((option = cli_option(argc, argv, from_command || to_command ? "" : "Rr", options)) !=
           -1) {
        switch (option) {
        case 't':
            if (!cli_parse_threads("thread", optarg, &request.options.threads)) {
                return CLI_FAILED;
            }
            break;
        case 'b':
            break; /* accepted for compatibility; the buffer size is fixed */
        case 'p':
            request.options.preserve = true;
            break;
        case 'R':
        case 'r':
            request.recursive = true;
            break;
        default:
            return CLI_FAILED;
        }
    }
    if (!cli_check_arguments(cli, argc - optind, 2, 2)) {
        return CLI_FAILED;
    }
    if (cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (from_command || is_local(argv[optind])) {
        return copy_from_local(cli, request.options.threads, argv[optind], argv[optind + 1]);
    }
    request.to = argv[optind + 1];
    if (to_command || is_local(request.to)) {
        request.options.kind = COPY_TO_LOCAL;
        request.to = local_path(request.to);
    }
    return cli_for_paths(cli, argv[optind],
                         strchr(argv[optind], '*') != NULL ? copy_match : copy_path, &request);
}

const struct cli_command fs_copy_commands[] = {
    {"copyFromLocal", "copyFromLocal [--thread <n>] [--buffersize <bytes>] <local path> <path>",
     "Copies a local file or directory.", run_copy},
    {"copyToLocal", "copyToLocal [--buffersize <bytes>] <path> <local path>",
     "Copies a file or directory to the local file system.", run_copy},
    {"cp",
     "cp [-R|-r|--recursive] [--thread <n>] [--buffersize <bytes>] [--preserve] <path> <path>",
     "Copies a file or directory; use file:// on either side for a local path.", run_copy},
    {NULL, NULL, NULL, NULL},
};
