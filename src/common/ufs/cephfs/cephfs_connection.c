/* Settings come from four sources, in increasing precedence: our defaults (read_settings()), Ceph's
 * configuration file, alluxio.underfs.cephfs.conf.options, and the other properties.
 *
 * libcephfs returns ETIMEDOUT both for a wrong key and for an unreachable monitor. Only its log
 * distinguishes them, so the log is captured in a memfd. */
#include "common/ufs/cephfs/cephfs_connection.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/ufs/cephfs/cephfs_walk.h"

#define MONITORS_S 10u          /* a reachable monitor replies at once */
#define LOG_TAIL_BYTES 8192u    /* tail of the libcephfs log that is searched */
#define LOG_BYTES_MAX (1 << 20) /* the log is truncated beyond this size */
#define OPTION_BYTES 4096u      /* maximum size of one Ceph option */
#define END_MS 10000u /* wait for a clean unmount, or the cluster keeps the session for a minute */

/* --- Settings --- */

/* The worker caches file data, so libcephfs should not cache it again. */
static const char settings[] = "[global]\n"
                               "log file = /proc/self/fd/%d\n"
                               "log to stderr = false\n"
                               "err to stderr = false\n"
                               "client mount timeout = %" PRIu64 "\n"
                               "client shutdown timeout = 5\n"
                               "rados mon op timeout = %" PRIu64 "\n"
                               "rados osd op timeout = %" PRIu64 "\n"
                               "client debug force sync read = true\n"
                               "client oc size = 67108864\n"
                               "client oc max dirty = 33554432\n";

/* Apply our defaults through a file, because libcephfs accepts some of them only that way. */
static enum alx_code read_settings(struct cephfs_connection *connection, uint64_t timeout_s,
                                   struct alx_error *err)
{
    uint64_t monitors_s = timeout_s < MONITORS_S ? timeout_s : MONITORS_S;
    char path[32];
    int fd = memfd_create("ceph.conf", MFD_CLOEXEC);
    int result = -1;

    if (fd >= 0 &&
        dprintf(fd, settings, connection->log_fd, monitors_s, monitors_s, timeout_s) > 0) {
        (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
        result = connection->ceph->conf_read_file(connection->mount, path);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return result == 0 ? ALX_OK
                       : alx_fail(err, ALX_INTERNAL, "libcephfs rejects our settings: %d", result);
}

static enum alx_code set_option(struct cephfs_connection *connection, const char *option,
                                const char *value, struct alx_error *err)
{
    int result = connection->ceph->conf_set(connection->mount, option, value);

    return result == 0 ? ALX_OK
                       : alx_fail(err, ALX_INVALID_ARGUMENT, "Ceph rejects the option %s: %s",
                                  option, strerror(-result));
}

/* Apply options of the form "KEY=VALUE;KEY=VALUE". */
static enum alx_code set_options(struct cephfs_connection *connection, const char *options,
                                 struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    while (*options != '\0' && code == ALX_OK) {
        char option[OPTION_BYTES];
        size_t bytes = strcspn(options, ";");
        char *value;

        (void)snprintf(option, sizeof(option), "%.*s", (int)bytes, options);
        value = strchr(option, '=');
        if (value == NULL || bytes >= sizeof(option)) {
            /* do not print the value, which may hold a secret */
            return alx_fail(err, ALX_INVALID_ARGUMENT, "%s is not KEY=VALUE;KEY=VALUE",
                            CONF_ALLUXIO_UNDERFS_CEPHFS_CONF_OPTIONS);
        }
        *value = '\0';
        code = set_option(connection, option, value + 1, err);
        options += bytes + (options[bytes] == ';');
    }
    return code;
}

/* Read Ceph's configuration file, if there is one. */
static enum alx_code read_conf_file(struct cephfs_connection *connection, const struct conf *conf,
                                    struct alx_error *err)
{
    const char *file = conf_string(conf, CONF_ALLUXIO_UNDERFS_CEPHFS_CONF_FILE);
    int result;

    if (file == NULL || file[0] == '\0' ||
        (access(file, R_OK) != 0 && !conf_is_set(conf, CONF_ALLUXIO_UNDERFS_CEPHFS_CONF_FILE))) {
        return ALX_OK;
    }
    result = connection->ceph->conf_read_file(connection->mount, file);
    return result == 0 ? ALX_OK
                       : alx_from_errno(err, -result, "reading Ceph's configuration %.300s", file);
}

static enum alx_code configure(struct cephfs_connection *connection,
                               const struct cephfs_target *target, struct alx_error *err)
{
    static const struct {
        const char *property, *option;
        bool by_default; /* apply the property's default too */
    } names[] = {
        {CONF_ALLUXIO_UNDERFS_CEPHFS_AUTH_KEY, "key", false},
        {CONF_ALLUXIO_UNDERFS_CEPHFS_AUTH_KEYFILE, "keyfile", false},
        {CONF_ALLUXIO_UNDERFS_CEPHFS_AUTH_KEYRING, "keyring", false},
        {CONF_ALLUXIO_UNDERFS_CEPHFS_MON_HOST, "mon_host", false},
        {CONF_ALLUXIO_UNDERFS_CEPHFS_MOUNT_UID, "client_mount_uid", true},
        {CONF_ALLUXIO_UNDERFS_CEPHFS_MOUNT_GID, "client_mount_gid", true},
    };
    const struct conf *conf = target->conf;
    const char *options = conf_string(conf, CONF_ALLUXIO_UNDERFS_CEPHFS_CONF_OPTIONS);
    const char *name = conf_string(conf, CONF_ALLUXIO_UNDERFS_CEPHFS_MDS_NAMESPACE);
    char monitors[OPTION_BYTES] = "";
    enum alx_code code = read_settings(connection, (connection->limit_ms + 1999) / 2000, err);

    if (code == ALX_OK) {
        code = read_conf_file(connection, conf, err);
    }
    if (code == ALX_OK && options != NULL) {
        code = set_options(connection, options, err);
    }
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]) && code == ALX_OK; i++) {
        const char *value = conf_string(conf, names[i].property);

        if (value != NULL && value[0] != '\0' &&
            (names[i].by_default || conf_is_set(conf, names[i].property))) {
            code = set_option(connection, names[i].option, value, err);
        }
    }
    if (code == ALX_OK && target->monitors[0] != '\0') {
        code = set_option(connection, "mon_host", target->monitors, err);
    }
    if (code == ALX_OK && name != NULL && name[0] != '\0' &&
        connection->ceph->select_filesystem(connection->mount, name) != 0) {
        code = alx_fail(err, ALX_INTERNAL, "libcephfs rejects the CephFS %.100s", name);
    }
    if (code == ALX_OK && (connection->ceph->conf_get(connection->mount, "mon_host", monitors,
                                                      sizeof(monitors)) < 0 ||
                           monitors[0] == '\0')) {
        code = alx_fail(err, ALX_FAILED_PRECONDITION,
                        "no monitor of Ceph is known: name them in the URI, as in "
                        "cephfs://mon1,mon2/, or Ceph's configuration in %s",
                        CONF_ALLUXIO_UNDERFS_CEPHFS_CONF_FILE);
    }
    return code;
}

/* --- Mounting --- */

struct mounting {
    struct cephfs_call call;
    struct cephfs_connection *connection; /* NULL once the caller has taken ownership */
    bool localize;
    int result;
    char root[];
};

static void unmount(struct cephfs_connection *connection)
{
    if (connection->root != NULL) {
        (void)connection->ceph->ll_put(connection->mount, connection->root);
    }
    (void)connection->ceph->unmount(connection->mount);
}

static void connection_free(struct cephfs_connection *connection)
{
    if (connection->mount != NULL) {
        (void)connection->ceph->release(connection->mount);
    }
    if (connection->log_fd >= 0) {
        (void)close(connection->log_fd);
    }
    free(connection->below);
    free(connection);
}

/* Mount the file system's root, so that the UFS root is resolved by name each time. If that is
 * denied, mount the UFS root directly. */
static int mount_top(struct mounting *mounting)
{
    struct cephfs_connection *connection = mounting->connection;
    int result = connection->ceph->mount(connection->mount, "/");

    if (result != -EPERM && result != -EACCES) {
        return result;
    }
    connection->below[0] = '\0';
    return connection->ceph->mount(connection->mount, mounting->root);
}

static void run_mounting(struct cephfs_call *call)
{
    struct mounting *mounting = container_of(call, struct mounting, call);
    struct cephfs_connection *connection = mounting->connection;
    const struct cephfs_library *ceph = connection->ceph;
    struct ceph_statx status;
    struct Inode *inode;

    mounting->result = mount_top(mounting);
    if (mounting->result != 0) {
        return;
    }
    connection->user = ceph->mount_perms(connection->mount);
    (void)ceph->localize_reads(connection->mount, mounting->localize);
    mounting->result = ceph->ll_lookup_root(connection->mount, &connection->root);
    if (mounting->result == 0) {
        mounting->result = cephfs_walk(connection, "/", &inode, &status);
    }
    if (mounting->result == 0) {
        cephfs_put(connection, inode);
        mounting->result = S_ISDIR(status.stx_mode) ? 0 : -ENOTDIR;
    }
    if (mounting->result != 0) {
        unmount(connection);
    }
}

static void free_mounting(struct cephfs_call *call)
{
    struct mounting *mounting = container_of(call, struct mounting, call);

    if (mounting->connection != NULL) {
        if (mounting->result == 0) { /* mounted after the caller timed out */
            unmount(mounting->connection);
        }
        connection_free(mounting->connection);
    }
    free(mounting);
}

/* Return true if the tail of the libcephfs log contains @what. */
static bool log_contains(const struct cephfs_connection *connection, const char *what)
{
    char tail[LOG_TAIL_BYTES + 1];
    off_t end = lseek(connection->log_fd, 0, SEEK_END);
    ssize_t bytes = pread(connection->log_fd, tail, LOG_TAIL_BYTES,
                          end > LOG_TAIL_BYTES ? end - LOG_TAIL_BYTES : 0);

    tail[bytes < 0 ? 0 : bytes] = '\0';
    return strstr(tail, what) != NULL;
}

static enum alx_code explain_mount_error(const struct cephfs_connection *connection,
                                         const struct cephfs_target *target, int error,
                                         struct alx_error *err)
{
    const char *user = conf_string(target->conf, CONF_ALLUXIO_UNDERFS_CEPHFS_AUTH_ID);
    char monitors[256] = "";

    (void)connection->ceph->conf_get(connection->mount, "mon_host", monitors, sizeof(monitors));
    switch (error) {
    case ETIMEDOUT:
        if (log_contains(connection, "no keyring found")) {
            return alx_fail(err, ALX_PERMISSION_DENIED,
                            "there is no key for Ceph's user client.%s: name its keyring in %s",
                            user, CONF_ALLUXIO_UNDERFS_CEPHFS_AUTH_KEYRING);
        }
        if (log_contains(connection, "handle_auth_bad_method")) {
            return alx_fail(
                err, ALX_PERMISSION_DENIED,
                "Ceph's monitors at %s refuse client.%s: they know no such user (%s), or "
                "its key is different (%s)",
                monitors, user, CONF_ALLUXIO_UNDERFS_CEPHFS_AUTH_ID,
                CONF_ALLUXIO_UNDERFS_CEPHFS_AUTH_KEYRING);
        }
        return alx_fail(err, ALX_UNAVAILABLE, "Ceph at %s does not answer", monitors);
    case EINVAL:
        return alx_fail(err, ALX_UNAVAILABLE, "no monitor of Ceph is found by the name %s",
                        monitors);
    case ENOENT:
    case CEPHFS_ROOT_MISSING:
        return alx_fail(err, ALX_NOT_FOUND,
                        "Ceph at %s has no such CephFS, or this one has no directory %.300s",
                        monitors, target->root);
    case ENOTDIR:
        return alx_fail_posix(err, ALX_FAILED_PRECONDITION, ENOTDIR,
                              "%.300s is not a directory of the CephFS", target->root);
    case EPERM:
    case EACCES:
        return alx_fail(
            err, ALX_PERMISSION_DENIED,
            "Ceph's user client.%s may not mount %.300s: `ceph auth get client.%s` shows "
            "its capabilities",
            user, target->root, user);
    default:
        return alx_from_errno(err, error, "mounting the CephFS %.300s at %s", target->root,
                              monitors);
    }
}

static enum alx_code mount_with_timeout(struct cephfs_connection *connection,
                                        const struct cephfs_target *target, struct alx_error *err)
{
    size_t bytes = strlen(target->root) + 1;
    struct mounting *mounting = malloc(sizeof(*mounting) + bytes);
    enum alx_code code = ALX_OK;

    if (mounting == NULL) {
        connection_free(connection);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mounting a CephFS: out of memory");
    }
    *mounting = (struct mounting){
        .call = {.run = run_mounting, .free = free_mounting},
        .connection = connection,
        .localize = conf_bool(target->conf, CONF_ALLUXIO_UNDERFS_CEPHFS_LOCALIZE_READS),
    };
    memcpy(mounting->root, target->root, bytes);
    if (!cephfs_call_run(&mounting->call, connection->limit_ms)) {
        return alx_fail(err, ALX_UNAVAILABLE, "Ceph does not answer");
    }
    if (mounting->result == 0) {
        mounting->connection = NULL;
    } else {
        code = explain_mount_error(connection, target, -mounting->result, err);
    }
    free_mounting(&mounting->call);
    return code;
}

/* --- Connection lifetime --- */

static void run_end(struct cephfs_call *call)
{
    struct cephfs_connection *connection = container_of(call, struct cephfs_connection, end);

    latch_wait(&connection->users, 0);
    unmount(connection);
}

static void free_end(struct cephfs_call *call)
{
    connection_free(container_of(call, struct cephfs_connection, end));
}

enum alx_code cephfs_connect(const struct cephfs_target *target,
                             struct cephfs_connection **out_connection, struct alx_error *err)
{
    const struct cephfs_library *ceph;
    struct cephfs_connection *connection;
    enum alx_code code = cephfs_library_load(&ceph, err);

    if (code != ALX_OK) {
        return code;
    }
    connection = calloc(1, sizeof(*connection));
    if (connection == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mounting a CephFS: out of memory");
    }
    connection->ceph = ceph;
    /* A call may contact several servers in sequence, each with the configured timeout. */
    connection->limit_ms = 2 * (uint64_t)conf_ms(target->conf, CONF_ALLUXD_UNDERFS_CEPHFS_TIMEOUT);
    connection->end = (struct cephfs_call){.run = run_end, .free = free_end};
    latch_init(&connection->users, 0);
    connection->log_fd = memfd_create("ceph.log", MFD_CLOEXEC);
    connection->below = strdup(strcmp(target->root, "/") == 0 ? "" : target->root);
    if (connection->below == NULL ||
        ceph->create(&connection->mount,
                     conf_string(target->conf, CONF_ALLUXIO_UNDERFS_CEPHFS_AUTH_ID)) != 0) {
        connection->mount = NULL;
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "libcephfs cannot start a client");
    } else {
        code = configure(connection, target, err);
    }
    if (code != ALX_OK) {
        connection_free(connection);
        return code;
    }
    code = mount_with_timeout(connection, target, err);
    if (code == ALX_OK) {
        *out_connection = connection;
    }
    return code;
}

struct cephfs_connection *cephfs_connection_ref(struct cephfs_connection *connection)
{
    if (lseek(connection->log_fd, 0, SEEK_END) > LOG_BYTES_MAX &&
        ftruncate(connection->log_fd, 0) != 0) {
        LOG_DEBUG("event=ceph_log_kept reason=%s", strerror(errno));
    }
    latch_add(&connection->users);
    return connection;
}

void cephfs_connection_unref(struct cephfs_connection *connection)
{
    latch_done(&connection->users);
}

void cephfs_disconnect(struct cephfs_connection *connection)
{
    if (cephfs_call_run(&connection->end, atomic_load(&connection->broken) ? 0 : END_MS)) {
        connection_free(connection);
    }
}
