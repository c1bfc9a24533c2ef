/* `alluxio validateEnv`: check that this host can run a master and a worker as configured. Each
 * check reports OK, WARNING, FAILED or SKIPPED, with a reason. */
#include <errno.h>
#include <grp.h>
#include <limits.h>
#include <netdb.h>
#include <netinet/in.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/cli.h"

#define OPEN_FILES_WANTED 32768u
#define PROCESSES_WANTED 4096u
#define REASON_BYTES 1024u
#define LEVELS_MAX 8

enum state { OK, WARNING, FAILED, SKIPPED };
enum role { MASTER = 1, WORKER = 2 };

/* Run one check. @reason is REASON_BYTES long and initially empty. */
typedef enum state (*check_fn)(const struct conf *conf, const char *key, char *reason);

/* --- Checks --- */

static enum state check_port(const struct conf *conf, const char *key, char *reason)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)conf_int(conf, key))};
    int on = 1, fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool taken;

    if (fd < 0) {
        (void)snprintf(reason, REASON_BYTES, "no socket: %s", strerror(errno));
        return SKIPPED;
    }
    /* SO_REUSEADDR ignores connections in TIME_WAIT. */
    taken = setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) != 0 ||
            bind(fd, (struct sockaddr *)&address, sizeof(address)) != 0 || listen(fd, 1) != 0;
    if (taken) {
        (void)snprintf(reason, REASON_BYTES, "port %d (%s): %s. Is a server already running?",
                       (int)conf_int(conf, key), key, strerror(errno));
    }
    (void)close(fd);
    return taken ? FAILED : OK;
}

static enum state check_host(const struct conf *conf, const char *key, char *reason)
{
    struct addrinfo *found = NULL;
    int result;

    if (!conf_is_set(conf, key)) {
        (void)snprintf(reason, REASON_BYTES, "%s is not set", key);
        return SKIPPED;
    }
    result = getaddrinfo(conf_string(conf, key), NULL, NULL, &found);
    if (result != 0) {
        (void)snprintf(reason, REASON_BYTES, "%s (%s): %s", conf_string(conf, key), key,
                       gai_strerror(result));
        return FAILED;
    }
    freeaddrinfo(found);
    return OK;
}

static enum state check_limit(int resource, unsigned wanted, const char *what, char *reason)
{
    struct rlimit limit;

    if (getrlimit((__rlimit_resource_t)resource, &limit) != 0 || limit.rlim_max >= wanted) {
        return OK;
    }
    (void)snprintf(reason, REASON_BYTES, "%llu %s at most, %u are recommended (ulimit, or systemd)",
                   (unsigned long long)limit.rlim_max, what, wanted);
    return WARNING;
}

static enum state check_open_files(const struct conf *conf, const char *key, char *reason)
{
    (void)conf;
    (void)key;
    return check_limit(RLIMIT_NOFILE, OPEN_FILES_WANTED, "open files", reason);
}

static enum state check_processes(const struct conf *conf, const char *key, char *reason)
{
    (void)conf;
    (void)key;
    return check_limit(RLIMIT_NPROC, PROCESSES_WANTED, "processes and threads", reason);
}

/* When run as root, check access to @root as the servers' user, since root can write anywhere. That
 * user is assumed to be the owner of the work directory. */
static enum state check_as_servers(const struct conf *conf, const char *root, char *reason)
{
    const struct passwd *user;
    struct stat work;
    int status = -1;
    pid_t child;

    if (geteuid() != 0 || stat(conf_string(conf, CONF_ALLUXIO_WORK_DIR), &work) != 0 ||
        work.st_uid == 0) {
        return OK;
    }
    user = getpwuid(work.st_uid);
    child = fork();
    if (child == 0) {
        gid_t group = user != NULL ? user->pw_gid : work.st_gid;

        if ((user != NULL ? initgroups(user->pw_name, group) : setgroups(0, NULL)) != 0 ||
            setgid(group) != 0 || setuid(work.st_uid) != 0) {
            _exit(2);
        }
        _exit(access(root, R_OK | W_OK | X_OK) != 0);
    }
    if (child < 0 || waitpid(child, &status, 0) != child || !WIFEXITED(status) ||
        WEXITSTATUS(status) == 2) {
        (void)snprintf(reason, REASON_BYTES, "cannot become uid %u, the owner of %s",
                       (unsigned)work.st_uid, CONF_ALLUXIO_WORK_DIR);
        return SKIPPED;
    }
    if (WEXITSTATUS(status) != 0) {
        (void)snprintf(reason, REASON_BYTES,
                       "%.800s cannot be written by %s (uid %u), the owner of %s: chown it", root,
                       user != NULL ? user->pw_name : "the servers' user", (unsigned)work.st_uid,
                       CONF_ALLUXIO_WORK_DIR);
        return WARNING;
    }
    return OK;
}

static enum state check_root_ufs(const struct conf *conf, const char *key, char *reason)
{
    const char *root = conf_string(conf, key);

    if (root != NULL && strncmp(root, "file://", 7) == 0) {
        root += 7;
    }
    if (root == NULL || root[0] != '/') {
        (void)snprintf(reason, REASON_BYTES, "%s is not a local directory: the master checks it",
                       root == NULL ? key : root);
        return SKIPPED;
    }
    if (access(root, R_OK | W_OK | X_OK) != 0) {
        (void)snprintf(reason, REASON_BYTES, "%s (%s): %s", root, key, strerror(errno));
        return errno == EACCES || errno == EROFS ? WARNING : FAILED;
    }
    return check_as_servers(conf, root, reason);
}

/* Check that @folder, or its nearest existing ancestor, is writable and large enough. */
static enum state check_folder(const char *folder, int64_t wanted_bytes, char *reason)
{
    char path[PATH_MAX];
    struct statvfs space;

    (void)snprintf(path, sizeof(path), "%s", folder);
    while (access(path, F_OK) != 0 && errno == ENOENT && strrchr(path, '/') > path) {
        *strrchr(path, '/') = '\0';
    }
    if (access(path, W_OK | X_OK) != 0 || statvfs(path, &space) != 0) {
        (void)snprintf(reason, REASON_BYTES, "%.900s: %s", path, strerror(errno));
        return FAILED;
    }
    if (wanted_bytes > 0 &&
        (double)space.f_blocks * (double)space.f_frsize < (double)wanted_bytes) {
        (void)snprintf(reason, REASON_BYTES, "%.900s is smaller than its quota", path);
        return WARNING;
    }
    return OK;
}

static enum state check_journal(const struct conf *conf, const char *key, char *reason)
{
    return check_folder(conf_string(conf, key), 0, reason);
}

static enum state check_storage_dir(const char *folder, const char *quota, char *reason)
{
    struct alx_error err;
    int64_t bytes;

    if (conf_parse_bytes(quota, &bytes, &err) != ALX_OK) {
        (void)snprintf(reason, REASON_BYTES, "%s: %s", folder, err.message);
        return FAILED;
    }
    return check_folder(folder, bytes, reason);
}

/* Check all storage directories and report the worst result. */
static enum state check_storage(const struct conf *conf, const char *key, char *reason)
{
    int64_t levels = conf_int(conf, key);
    enum state worst = OK;

    for (int level = 0; level < levels && level < LEVELS_MAX; level++) {
        char name[128], why[REASON_BYTES] = "";
        size_t count, quota_count;
        const char *const *folders, *const *quotas;

        (void)snprintf(name, sizeof(name), "alluxio.worker.tieredstore.level%d.dirs.path", level);
        folders = conf_list(conf, name, &count);
        (void)snprintf(name, sizeof(name), "alluxio.worker.tieredstore.level%d.dirs.quota", level);
        quotas = conf_list(conf, name, &quota_count);
        for (size_t i = 0; i < count && quota_count > 0; i++) {
            enum state state =
                check_storage_dir(folders[i], quotas[i < quota_count ? i : quota_count - 1], why);

            if (state != OK && worst != FAILED) {
                worst = state;
                memcpy(reason, why, sizeof(why));
            }
        }
    }
    return worst;
}

static const struct check {
    const char *name;
    unsigned roles;
    check_fn run;
    const char *key;
} checks[] = {
    {"master.hostname.resolvable", MASTER | WORKER, check_host, CONF_ALLUXIO_MASTER_HOSTNAME},
    {"master.rpc.port.available", MASTER, check_port, CONF_ALLUXIO_MASTER_RPC_PORT},
    {"master.web.port.available", MASTER, check_port, CONF_ALLUXIO_MASTER_WEB_PORT},
    {"master.journal.port.available", MASTER, check_port,
     CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_PORT},
    {"master.journal.folder.writable", MASTER, check_journal, CONF_ALLUXIO_MASTER_JOURNAL_FOLDER},
    {"worker.hostname.resolvable", WORKER, check_host, CONF_ALLUXIO_WORKER_HOSTNAME},
    {"worker.rpc.port.available", WORKER, check_port, CONF_ALLUXIO_WORKER_RPC_PORT},
    {"worker.web.port.available", WORKER, check_port, CONF_ALLUXIO_WORKER_WEB_PORT},
    {"worker.storage.space", WORKER, check_storage, CONF_ALLUXIO_WORKER_TIEREDSTORE_LEVELS},
    {"ufs.root.accessible", MASTER | WORKER, check_root_ufs,
     CONF_ALLUXIO_MASTER_MOUNT_TABLE_ROOT_UFS},
    {"ulimit.open.files.limit", MASTER | WORKER, check_open_files, NULL},
    {"ulimit.user.process.limit", MASTER | WORKER, check_processes, NULL},
};
#define CHECK_COUNT (sizeof(checks) / sizeof(checks[0]))

/* --- The command --- */

static int check_this_host(const struct conf *conf, unsigned roles, const char *prefix)
{
    static const char *const names[] = {"OK", "WARNING", "FAILED", "SKIPPED"};
    size_t count = 0, failed = 0;

    for (size_t i = 0; i < CHECK_COUNT; i++) {
        char reason[REASON_BYTES] = "";
        enum state state;

        if ((checks[i].roles & roles) == 0 ||
            strncmp(checks[i].name, prefix, strlen(prefix)) != 0) {
            continue;
        }
        state = checks[i].run(conf, checks[i].key, reason);
        printf("%-8s %s%s%s\n", names[state], checks[i].name, reason[0] != '\0' ? ": " : "",
               reason);
        count++;
        failed += state == FAILED;
    }
    if (count == 0) {
        printf("No check begins with %s: see 'alluxio validateEnv list'\n", prefix);
    }
    return count == 0 || failed > 0 ? CLI_FAILED : 0;
}

/* @role: "master" or "worker". */
static int check_hosts(const struct cli *cli, const char *role, const char *prefix)
{
    char alluxio[PATH_MAX], script[64];
    const char *const arguments[] = {alluxio, "validateEnv", role,
                                     prefix[0] == '\0' ? NULL : prefix, NULL};

    (void)snprintf(alluxio, sizeof(alluxio), "%s/alluxio", cli->program_dir);
    (void)snprintf(script, sizeof(script), "alluxio-%ss.sh", role);
    return cli_run_program(cli, script, arguments, NULL) == 0 ? 0 : CLI_FAILED;
}

int cli_validate_env(struct cli *cli, int argc, char **argv)
{
    const char *where = argc > 1 ? argv[1] : "", *prefix = argc > 2 ? argv[2] : "";
    int masters, workers;

    if (argc > 3 || argc < 2) {
        printf("Usage: alluxio %s\n", cli->command->usage);
        return CLI_FAILED;
    }
    if (strcmp(where, "list") == 0) {
        for (size_t i = 0; i < CHECK_COUNT; i++) {
            printf("%s\n", checks[i].name);
        }
        return 0;
    }
    if (strcmp(where, "local") == 0 || strcmp(where, "master") == 0 ||
        strcmp(where, "worker") == 0) {
        return check_this_host(cli->conf,
                               where[0] == 'l'   ? MASTER | WORKER
                               : where[0] == 'm' ? MASTER
                                                 : WORKER,
                               prefix);
    }
    if (strcmp(where, "masters") == 0 || strcmp(where, "workers") == 0) {
        return check_hosts(cli, where[0] == 'm' ? "master" : "worker", prefix);
    }
    if (strcmp(where, "all") == 0) {
        masters = check_hosts(cli, "master", prefix);
        workers = check_hosts(cli, "worker", prefix);
        return masters != 0 ? masters : workers;
    }
    printf("%s is not one of local, master, worker, masters, workers, all, list\n", where);
    return CLI_FAILED;
}
