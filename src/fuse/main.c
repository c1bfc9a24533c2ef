/* alluxio-fuse: the command. `mount` checks the mount point and forks: the child serves (serve.h),
 * the parent returns when the mount can be used. `umount` unmounts and ends that child.
 * `mount` also makes the bare mount point immutable, so that programs fail instead of writing to
 * the local disk while the mount is absent. Only `umount` reverts that: a signal, a crash or
 * umount(8), which systemd runs at shutdown, may be followed by a new mount.
 * Each error is one line on standard error, and exit code 1. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "client/status/client_conf.h"
#include "client/status/uri.h"
#include "common/base/daemon.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/base/log_file.h"
#include "common/base/path.h"
#include "common/base/revision.h"
#include "common/base/version.h"
#include "common/conf/log_limits.h"
#include "fuse/kernel/watchdog.h"
#include "fuse/mount_list.h"
#include "fuse/serve.h"

#define OPTIONS_MAX 64u
#define UNMOUNT_WAIT_S 120
#define KILLED_WAIT_S 10

static const char usage_text[] =
    "Usage: alluxio-fuse mount [-n] [-o option[,option...]]... <mount point> [<Alluxio path>]\n"
    "       alluxio-fuse mount                       list the mounts\n"
    "       alluxio-fuse umount|unmount [-f] [-w seconds] <mount point>\n"
    "       alluxio-fuse stat                        list each mount's PID, mount point and path\n"
    "       alluxio-fuse --validate-conf             check the mount settings\n"
    "       alluxio-fuse --version                   print the version\n"
    "       alluxio-fuse <Alluxio path> <mount point> [-o options]     as in /etc/fstab:\n"
    "         /data  /mnt/data  fuse.alluxio-fuse  conf_dir=/etc/alluxio,allow_other,_netdev  0 0\n"
    "  -n  stay in the foreground\n"
    "  -f  kill the process and unmount even while files are open\n"
    "  -w  seconds to wait for the process to exit (default 120)\n"
    "  -o  attr_timeout=S entry_timeout=S negative_timeout=S (seconds), allow_other, allow_root,\n"
    "      default_permissions, ro, direct_io, kernel_cache, max_readahead=BYTES, max_read=BYTES,\n"
    "      max_idle_threads=N, fsname=NAME, conf_dir=DIR, no_passthrough,\n"
    "      nonempty (hide the mount point's contents), no_protect (do not make the bare mount\n"
    "      point immutable; by default it stays so until `alluxio-fuse umount`)\n"
    "  -C DIR  directory that contains alluxio-site.properties\n"
    "  -Dkey=value  set a property\n";

static int print_error(const struct alx_error *err)
{
    (void)fprintf(stderr, "alluxio-fuse: %s\n", err->message);
    return 1;
}

static int print_usage(void)
{
    (void)fputs(usage_text, stderr);
    return 1;
}

/* --- The bare mount point --- */

/* Returns true if this call set the attribute. */
static bool protect_point(const char *point, const struct mount_options *options)
{
    struct alx_error err;
    bool changed = false;

    if (options->protect && mounts_set_immutable(point, true, &changed, &err) != ALX_OK) {
        LOG_WARN("event=mount_point_unprotected point=%s error=\"%s\" effect=\"while the mount is "
                 "absent, programs can create files in the local directory\"",
                 point, log_text(err.message));
    } else if (options->protect) {
        LOG_INFO("event=mount_point_protected point=%s hint=\"the bare directory stays immutable "
                 "until alluxio-fuse umount\"",
                 point);
    }
    if (options->nonempty && mounts_check_empty(point, &err) == ALX_FAILED_PRECONDITION) {
        LOG_WARN("event=mount_point_not_empty point=%s action=hide_its_content hint=\"programs can "
                 "write to that content while the mount is absent: stop the mount, run "
                 "alluxio-fuse umount, and move the content away\"",
                 point);
    }
    return changed;
}

/* Reverts protect_point() for a mount that never became usable. */
static void unprotect_point(const char *point)
{
    struct alx_error err;
    bool changed;

    if (mounts_set_immutable(point, false, &changed, &err) != ALX_OK) {
        LOG_WARN("event=mount_point_stays_immutable point=%s error=\"%s\"", point,
                 log_text(err.message));
    }
}

/* --- Signals before the mount is ready --- */

/* Startup retries an unavailable master for minutes, and a daemon blocks signals until it serves.
 * Without this thread only SIGKILL could end that wait. */
struct early_signals {
    pthread_t thread;
    const char *point;
    bool unprotect; /* this process has made the point immutable */
    atomic_bool over;
    bool running;
};

static sigset_t ending_signals(void)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGTERM);
    return set;
}

static void *watch_early_signals(void *arg)
{
    struct early_signals *early = arg;
    sigset_t set = ending_signals();
    struct alx_error err;
    int number;

    (void)sigaddset(&set, SIGUSR1); /* sent by early_signals_stop() */
    while (sigwait(&set, &number) != 0 || number == SIGUSR1) {
        if (atomic_load(&early->over)) {
            return NULL;
        }
    }
    LOG_INFO("event=ended_before_mounted signal=%d", number);
    /* The mount has not been reported as ready yet. */
    if (mounts_is_mounted(early->point) && mounts_unmount(early->point, true, &err) != ALX_OK) {
        LOG_ERROR("event=unmount_failed point=%s error=%s", early->point, err.message);
    }
    if (early->unprotect) {
        unprotect_point(early->point);
    }
    (void)signal(number, SIG_DFL);
    (void)kill(getpid(), number);
    set = ending_signals();
    (void)pthread_sigmask(SIG_UNBLOCK, &set, NULL); /* the signal kills the process here */
    return NULL;
}

/* Call after daemon_init(), which blocks the signals. */
static void early_signals_start(struct early_signals *early, const char *point)
{
    early->point = point;
    /* Without the thread, signals stay pending until the mount is ready. */
    early->running = pthread_create(&early->thread, NULL, watch_early_signals, early) == 0;
}

static void early_signals_stop(struct early_signals *early)
{
    if (early->running) {
        atomic_store(&early->over, true);
        (void)pthread_kill(early->thread, SIGUSR1);
        (void)pthread_join(early->thread, NULL);
        early->running = false;
    }
}

/* --- mount --- */

struct mount_command {
    struct conf_args conf_args;
    const char *options[OPTIONS_MAX];
    size_t option_count;
    bool foreground;
    const char *point_text, *path_text; /* NULL: from the properties */
    char point[PATH_MAX];
    char path[PATH_BUFFER_BYTES];
    int ready_fd; /* pipe to the waiting parent; -1: none */
    struct early_signals early;
};

static bool show_mount(void *context, const struct kernel_mount *mount)
{
    (void)context;
    (void)printf("%s on %s type %s (%s)\n", mount->source, mount->point, MOUNTS_TYPE,
                 mount->options);
    return true;
}

static void print_mounted(const struct mount_command *command)
{
    (void)printf("Successfully mounted Alluxio path \"%s\" to %s.\n", command->path,
                 command->point);
    (void)fflush(stdout);
}

/* Report that the mount is ready. In the background, the parent prints the message. */
static void report_ready(void *context)
{
    struct mount_command *command = context;

    early_signals_stop(&command->early);
    if (command->ready_fd >= 0) {
        (void)!write(command->ready_fd, "", 1); /* fails if the parent has exited */
        (void)close(command->ready_fd);
    } else {
        print_mounted(command);
    }
    daemon_notify("READY=1");
}

static enum alx_code resolve_point(struct mount_command *command, const struct conf *conf,
                                   bool nonempty, struct alx_error *err)
{
    const char *text = command->point_text != NULL
                           ? command->point_text
                           : conf_string(conf, CONF_ALLUXIO_FUSE_MOUNT_POINT);
    enum alx_code code;

    /* Clean up a dead process's mount first: realpath(3) would fail on it. */
    if (text[0] == '/') {
        code = mounts_prepare(text, nonempty, err);
        if (code != ALX_OK) {
            return code;
        }
    }
    if (realpath(text, command->point) == NULL) {
        return errno == ENOENT
                   ? alx_fail(err, ALX_NOT_FOUND,
                              "mount point %s does not exist: create it (mkdir -p %s)", text, text)
                   : alx_from_errno(err, errno, "mount point %s", text);
    }
    return mounts_prepare(command->point, nonempty, err);
}

/* Redirect stdout and stderr (assertions, sanitizers) to the log file. This also lets a pipe from
 * `alluxio-fuse mount` reach EOF when the command exits. */
static enum alx_code redirect_output(const char *path, struct alx_error *err)
{
    int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);

    if (fd < 0 || dup2(fd, STDOUT_FILENO) < 0 || dup2(fd, STDERR_FILENO) < 0) {
        (void)alx_from_errno(err, errno, "%s", path);
        if (fd >= 0) {
            (void)close(fd); /* nothing was written */
        }
        return err->code;
    }
    (void)close(fd); /* the duplicates stay open */
    return ALX_OK;
}

static enum alx_code open_log(const struct conf *conf, bool foreground, struct alx_error *err)
{
    enum log_level level =
        conf_bool(conf, CONF_ALLUXIO_FUSE_DEBUG_ENABLED) ? LOG_LEVEL_DEBUG : LOG_LEVEL_INFO;
    const char *directory = conf_string(conf, CONF_ALLUXIO_LOGS_DIR);
    char path[PATH_MAX];
    struct log_limits limits;
    enum alx_code code;

    if (foreground) {
        return log_open(NULL, level, err);
    }
    code = io_make_directories(directory, err);
    if (code != ALX_OK) {
        return alx_wrap(err, "the log directory (set ALLUXIO_LOGS_DIR)");
    }
    (void)snprintf(path, sizeof(path), "%s/fuse.log", directory);
    code = log_open(path, level, err);
    limits = conf_log_limits(conf, "FUSE_LOGGER");
    log_file_limit(limits.file_bytes, limits.old_files);
    return code != ALX_OK ? code : redirect_output(path, err);
}

static enum alx_code serve(struct mount_command *command, struct conf *conf,
                           const struct mount_options *options, struct alx_error *err)
{
    struct serve_request request = {
        .conf = conf,
        .options = *options,
        .program = "alluxio-fuse",
        .point = command->point,
        .path = command->path,
    };
    enum alx_code code;

    daemon_init("alluxio-fuse");
    code = open_log(conf, command->foreground, err);
    if (code == ALX_OK) {
        conf_warn_no_effect(conf, CONF_SCOPE_CLIENT);
        command->early.unprotect = protect_point(command->point, options);
        early_signals_start(&command->early, command->point);
        code = serve_mount(&request, report_ready, command, err);
        early_signals_stop(&command->early); /* in case the mount never became ready */
        if (code != ALX_OK && command->early.unprotect) {
            unprotect_point(command->point);
        }
    }
    return code;
}

static volatile sig_atomic_t caught_signal;
static volatile pid_t serving_child;

static void pass_to_child(int number)
{
    caught_signal = number;
    (void)kill(serving_child, number);
}

/* Fork a child that serves the mount, and return when the mount is ready. The child sends one zero
 * byte over the pipe, or an error message. */
static int serve_in_background(struct mount_command *command, struct conf *conf,
                               const struct mount_options *options, struct alx_error *err)
{
    int ends[2];
    char reply[ALX_ERROR_MESSAGE_MAX];
    struct sigaction pass = {.sa_handler = pass_to_child};
    sigset_t ending = ending_signals();
    size_t used = 0;
    pid_t child;

    (void)fflush(stdout); /* or the child would print the buffer again */
    (void)pthread_sigmask(SIG_BLOCK, &ending, NULL);
    if (pipe(ends) != 0 || (child = fork()) < 0) {
        (void)alx_from_errno(err, errno, "starting the mount process");
        return print_error(err);
    }
    if (child == 0) {
        (void)close(ends[0]);
        (void)setsid();
        (void)!chdir("/");
        (void)!freopen("/dev/null", "r", stdin);
        command->ready_fd = ends[1];
        if (serve(command, conf, options, err) != ALX_OK) {
            (void)!write(ends[1], err->message, strlen(err->message));
            _exit(1);
        }
        exit(0);
    }
    serving_child = child;
    (void)sigaction(SIGINT, &pass, NULL);
    (void)sigaction(SIGTERM, &pass, NULL);
    (void)pthread_sigmask(SIG_UNBLOCK, &ending, NULL);
    (void)close(ends[1]);
    while (used < sizeof(reply)) {
        ssize_t got = read(ends[0], reply + used, sizeof(reply) - used);

        if (got < 0 && errno == EINTR) {
            continue;
        }
        if (got <= 0) {
            break;
        }
        used += (size_t)got;
        if (reply[0] == '\0') {
            break;
        }
    }
    if (caught_signal != 0) {
        while (waitpid(child, NULL, 0) < 0 && errno == EINTR) {
        }
        (void)alx_fail(err, ALX_CANCELLED, "interrupted: nothing is mounted");
        return print_error(err);
    }
    if (used > 0 && reply[0] == '\0') {
        print_mounted(command);
        (void)printf("See the log: %s/fuse.log\n", conf_string(conf, CONF_ALLUXIO_LOGS_DIR));
        return 0;
    }
    (void)alx_fail(err, ALX_UNKNOWN, "%.*s", (int)used,
                   used > 0 ? reply : "the mount process exited without an error message");
    return print_error(err);
}

/* Reads the mount options and the Alluxio path, from the command line or else from @conf. */
static enum alx_code read_settings(struct mount_command *command, const struct conf *conf,
                                   struct mount_options *out_options, struct alx_error *err)
{
    const char *path = command->path_text != NULL
                           ? command->path_text
                           : conf_string(conf, CONF_ALLUXIO_FUSE_MOUNT_ALLUXIO_PATH);
    enum alx_code code = client_conf_check(conf, err);

    if (code == ALX_OK) {
        code = mount_options_parse(conf, command->options, command->option_count, out_options, err);
    }
    return code == ALX_OK ? uri_path(conf, path, command->path, err) : code;
}

static int validate_main(struct mount_command *command)
{
    struct mount_options options;
    struct conf *conf = NULL;
    struct alx_error err;
    bool valid;

    log_set_level(LOG_LEVEL_ERROR); /* `alluxio validateConf` reports unknown keys itself */
    valid = conf_load(&command->conf_args, &conf, &err) == ALX_OK &&
            read_settings(command, conf, &options, &err) == ALX_OK &&
            serve_check_conf(conf, &err) == ALX_OK;
    conf_free(conf);
    return valid ? 0 : print_error(&err);
}

static int run_mount(struct mount_command *command)
{
    struct mount_options options;
    struct conf *conf = NULL;
    struct alx_error err;
    char *conf_dir = mount_options_conf_dir(command->options, command->option_count);
    int result = 1;
    enum alx_code code;

    if (command->conf_args.conf_dir == NULL || conf_dir != NULL) {
        command->conf_args.conf_dir = conf_dir != NULL ? conf_dir : getenv("ALLUXIO_CONF_DIR");
    }
    code = conf_load(&command->conf_args, &conf, &err);

    if (code == ALX_OK) {
        code = read_settings(command, conf, &options, &err);
    }
    if (code == ALX_OK) {
        code = resolve_point(command, conf, options.nonempty, &err);
    }
    command->ready_fd = -1;
    if (code != ALX_OK) {
        result = print_error(&err);
    } else if (command->foreground) {
        result = serve(command, conf, &options, &err) == ALX_OK ? 0 : print_error(&err);
    } else {
        result = serve_in_background(command, conf, &options, &err);
    }
    conf_free(conf);
    free(conf_dir);
    return result;
}

static int mount_main(struct mount_command *command, int argc, char **argv)
{
    int option;

    if (argc == 1) {
        mounts_for_each(show_mount, NULL);
        return 0;
    }
    while ((option = getopt(argc, argv, "no:")) != -1) {
        if (option == 'n') {
            command->foreground = true;
        } else if (option == 'o' && command->option_count < OPTIONS_MAX) {
            command->options[command->option_count++] = optarg;
        } else {
            return print_usage();
        }
    }
    if (argc - optind > 2) {
        return print_usage();
    }
    command->point_text = argc > optind ? argv[optind] : NULL;
    command->path_text = argc > optind + 1 ? argv[optind + 1] : NULL;
    return run_mount(command);
}

/* Handle the arguments that mount(8) passes to a helper: source, mount point, options. */
static int fstab_main(struct mount_command *command, int argc, char **argv)
{
    int option;

    while ((option = getopt(argc, argv, "o:t:sfnvrw")) != -1) {
        if (option == 'o' && command->option_count < OPTIONS_MAX) {
            command->options[command->option_count++] = optarg;
        } else if (option == 'r' && command->option_count < OPTIONS_MAX) {
            command->options[command->option_count++] = "ro";
        } else if (option == '?' || option == 'o') {
            return print_usage();
        }
    }
    if (argc - optind != 2) {
        return print_usage();
    }
    command->path_text = argv[optind];
    command->point_text = argv[optind + 1];
    return run_mount(command);
}

/* --- umount, stat --- */

/* Signal @pid and wait for it to exit. A pidfd also becomes readable for a zombie. */
static bool end_process(pid_t pid, int number, int seconds)
{
    struct pollfd ended = {.fd = (int)syscall(SYS_pidfd_open, pid, 0), .events = POLLIN};
    bool gone;

    if (ended.fd < 0) {
        return errno == ESRCH;
    }
    (void)kill(pid, number);
    gone = poll(&ended, 1, seconds * 1000) == 1;
    (void)close(ended.fd); /* nothing was written */
    return gone;
}

/* Clear the immutable attribute after a signal or umount(8) has ended the mount. */
static int release_bare_point(const char *point)
{
    struct alx_error err;
    bool changed = false;

    if (mounts_set_immutable(point, false, &changed, &err) == ALX_PERMISSION_DENIED) {
        return print_error(&err);
    }
    if (!changed) {
        (void)alx_fail(&err, ALX_NOT_FOUND, "%s is not a mount of alluxio-fuse", point);
        return print_error(&err);
    }
    (void)printf("%s was not mounted. It is no longer immutable.\n", point);
    return 0;
}

static int unmount(const char *text, bool force, int wait_s)
{
    char point[PATH_MAX];
    struct mount_record record = {0};
    struct alx_error err;
    enum alx_code code;
    bool changed;

    /* Avoid realpath(3): it does not work on a mount whose process hangs or has died. */
    (void)snprintf(point, sizeof(point), "%s", text);
    for (size_t bytes = strlen(point); bytes > 1 && point[bytes - 1] == '/'; bytes--) {
        point[bytes - 1] = '\0';
    }
    if (point[0] != '/') {
        (void)!realpath(text, point); /* on failure, keep the path as given */
    }
    if (!mounts_is_mounted(point)) {
        return release_bare_point(point);
    }
    if (!mount_record_read(point, &record)) {
        record.pid = 0;
    }
    if (force && record.pid > 0) {
        (void)end_process(record.pid, SIGKILL, KILLED_WAIT_S);
    }
    code = mounts_unmount(point, force, &err);
    if (code != ALX_OK) {
        return print_error(&err);
    }
    if (mounts_set_immutable(point, false, &changed, &err) != ALX_OK) {
        (void)fprintf(stderr, "alluxio-fuse: the mount point may still be immutable: %s\n",
                      err.message);
    }
    /* The process does not exit by itself while a container has a copy of the mount. */
    if (record.pid > 0 && !force && !end_process(record.pid, SIGTERM, wait_s)) {
        (void)alx_fail(
            &err, ALX_DEADLINE_EXCEEDED,
            "%s is unmounted, but process %d has not ended within %d s (kill -9 ends it)", point,
            (int)record.pid, wait_s);
        return print_error(&err);
    }
    if (force) {
        mount_record_remove(point);
    }
    (void)printf("Successfully unmount fuse at %s (PID: %d).\n", point, (int)record.pid);
    return 0;
}

static int unmount_main(int argc, char **argv)
{
    bool force = false;
    int wait_s = UNMOUNT_WAIT_S;
    int option;

    while ((option = getopt(argc, argv, "fw:")) != -1) {
        char *end = NULL;

        if (option == 'f') {
            force = true;
        } else if (option == 'w') {
            long seconds = strtol(optarg, &end, 10);

            if (*end != '\0' || seconds < 0 || seconds > 86400) {
                return print_usage();
            }
            wait_s = (int)seconds;
        } else {
            return print_usage();
        }
    }
    return argc - optind == 1 ? unmount(argv[optind], force, wait_s) : print_usage();
}

static void show_record(const struct mount_record *record)
{
    (void)printf("%d\t%s\t%s\n", (int)record->pid, record->point, record->path);
}

static int stat_main(void)
{
    (void)printf("pid\tmount_point\talluxio_path\n");
    mount_records_for_each(show_record);
    return 0;
}

static bool wants_help(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
            return true;
        }
    }
    return argc > 1 && strcmp(argv[1], "help") == 0;
}

int main(int argc, char **argv)
{
    struct mount_command command = {0};
    const char *slash = strrchr(argv[0], '/');
    const char *name = slash == NULL ? argv[0] : slash + 1;
    struct alx_error err;
    int result;

    if (strcmp(name, WATCHDOG_NAME) == 0 && argc == 3) {
        return watchdog_main(argv[1], argv[2]);
    }
    if (strncmp(name, "mount.", 6) == 0) {
        return fstab_main(&command, argc, argv);
    }
    if (conf_parse_args(&argc, argv, &command.conf_args, &err) != ALX_OK) {
        return print_error(&err);
    }
    if (wants_help(argc, argv)) {
        (void)fputs(usage_text, stdout);
        result = 0;
    } else if (argc < 2) {
        result = print_usage();
    } else if (argc == 2 && strcmp(argv[1], "--version") == 0) {
        version_print("alluxio-fuse", ALLUXD_REVISION);
        result = 0;
    } else if (strcmp(argv[1], "mount") == 0) {
        result = mount_main(&command, argc - 1, argv + 1);
    } else if (strcmp(argv[1], "umount") == 0 || strcmp(argv[1], "unmount") == 0) {
        result = unmount_main(argc - 1, argv + 1);
    } else if (strcmp(argv[1], "stat") == 0) {
        result = stat_main();
    } else if (strcmp(argv[1], "--validate-conf") == 0) {
        result = validate_main(&command);
    } else if (argv[1][0] == '/' || strncmp(argv[1], "alluxio:", 8) == 0) {
        result = fstab_main(&command, argc, argv);
    } else {
        (void)fprintf(stderr, "alluxio-fuse: unknown command or option %s\n", argv[1]);
        result = print_usage();
    }
    free(command.conf_args.overrides);
    return result;
}
