/* Startup order: client, path check, session, mount, threads. Shutdown is the reverse: the kernel
 * connection ends first, so that no new request arrives while files are being completed. */
#include "fuse/serve.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "client/status/client_conf.h"
#include "common/base/clock.h"
#include "common/base/daemon.h"
#include "common/base/log.h"
#include "common/conf/listeners.h"
#include "common/net/web.h"
#include "fuse/kernel/watchdog.h"
#include "fuse/mount_list.h"
#include "fuse/ops/invalidate.h"
#include "fuse/ops/ops.h"
#include "fuse/read/prefetch.h"

#define KEPT_FILES_MAX 20000u
#define READ_FILES_MAX 1024u /* with kernel_opens: files being read or prefetched */
#define SPARE_DESCRIPTORS 2048u
#define READAHEAD_BYTES (1u << 20)
#define LISTER_THREADS 4u
#define DIR_COOKIES_BYTES (32u << 20) /* over a million entry names */
#define WEB_PORTS 100                 /* ports to try, from the configured one */
#define LISTER_QUEUE 256u
#define START_RETRY_DURATION "10s"

/* Return how many idle files may stay open. Each holds one or two descriptors (local_reader.c). */
static unsigned kept_files_max(const struct mount_options *options)
{
    unsigned limit = options->kernel_opens ? READ_FILES_MAX : KEPT_FILES_MAX;
    struct rlimit files;

    if (getrlimit(RLIMIT_NOFILE, &files) != 0 || files.rlim_cur <= 2 * SPARE_DESCRIPTORS) {
        return 64;
    }
    files.rlim_cur = (files.rlim_cur - SPARE_DESCRIPTORS) / 2;
    return files.rlim_cur < limit ? (unsigned)files.rlim_cur : limit;
}

/* Return the prefetch window limit. Prefetched files are kept open and must not evict each
 * other. */
static unsigned prefetch_files_max(const struct mount *mount)
{
    int64_t wanted = conf_int(mount->conf, CONF_ALLUXD_FUSE_AHEAD_FILES_MAX);
    unsigned limit = kept_files_max(&mount->options) / 2;

    return wanted <= 0 ? 0 : wanted < limit ? (unsigned)wanted : limit;
}

/* Check that the master is reachable and that @path is a directory. Use a short retry limit by
 * default, since a user is waiting for the command. */
static enum alx_code check_path(struct mount *mount, const char *path, struct alx_error *err)
{
    const char *key = CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION;
    bool short_retry = !conf_is_set(mount->conf, key);
    struct alx_status *status = NULL;
    enum alx_code code;

    if (short_retry) {
        code = conf_set(mount->conf, key, START_RETRY_DURATION, CONF_SOURCE_RUNTIME, err);
        if (code != ALX_OK) {
            return code;
        }
    }
    code = alx_fs_get_status(mount->fs, path, ALX_SYNC_DEFAULT, &status, err);
    if (short_retry) {
        struct alx_error ignored; /* removing the override cannot fail */

        (void)!conf_set(mount->conf, key, NULL, CONF_SOURCE_RUNTIME, &ignored);
    }
    if (code == ALX_NOT_FOUND) {
        return alx_fail(err, code,
                        "Alluxio path %s does not exist: create it (alluxio fs mkdir %s)", path,
                        path);
    }
    if (code != ALX_OK) {
        return alx_wrap(err, "cannot mount Alluxio path %s", path);
    }
    if (!status->folder) {
        code = alx_fail(err, ALX_FAILED_PRECONDITION, "Alluxio path %s is not a directory", path);
    } else {
        struct node *root = node_of(mount->nodes, FUSE_ROOT_ID);

        node_lock(mount->nodes, root);
        (void)node_update(mount->nodes, root, status, clock_mono_ns(clock_real()));
        node_unlock(mount->nodes, root);
    }
    alx_status_free(status);
    return code;
}

static enum alx_code start_web(struct mount *mount, struct web_server **out_web,
                               struct alx_error *err)
{
    const struct conf *conf = mount->conf;

    metrics_register_process();
    fuse_metrics_register(mount);
    if (!conf_bool(conf, CONF_ALLUXIO_FUSE_WEB_ENABLED)) {
        return ALX_OK;
    }
    const char *host = conf_string(conf, CONF_ALLUXIO_FUSE_WEB_BIND_HOST);
    int64_t first = conf_int(conf, CONF_ALLUXIO_FUSE_WEB_PORT), port = first;
    enum alx_code code;

    web_set_password_file(conf_string(conf, CONF_ALLUXD_WEB_PASSWORD_FILE));
    /* The mounts of a host share one configuration, but each needs its own web port. */
    do {
        code = web_server_start(host, (uint16_t)port, NULL, out_web, err);
    } while (code == ALX_ALREADY_EXISTS && ++port < first + WEB_PORTS && port <= UINT16_MAX);
    if (code == ALX_OK) {
        LOG_INFO("event=web_serving port=%u configured=%" PRId64, web_server_port(*out_web), first);
    }
    return code;
}

/* Raise the kernel's readahead from 128 KiB, which speeds up sequential reads through this process.
 * Best effort: needs root. */
static void set_readahead(const struct mount *mount, const char *point)
{
    uint32_t bytes = mount->options.max_readahead_bytes != 0 ? mount->options.max_readahead_bytes
                                                             : READAHEAD_BYTES;
    struct statx status;
    char path[64];
    FILE *file;

    /* Avoid stat(2), which sends a request to this process: if the process were killed meanwhile,
     * it would wait for itself forever. */
    if (statx(AT_FDCWD, point, AT_STATX_DONT_SYNC, 0, &status) != 0) {
        return;
    }
    (void)snprintf(path, sizeof(path), "/sys/class/bdi/%u:%u/read_ahead_kb", status.stx_dev_major,
                   status.stx_dev_minor);
    file = fopen(path, "we");
    if (file != NULL) {
        (void)fprintf(file, "%u\n", (unsigned)(bytes / 1024));
        (void)fclose(file);
    }
}

/* Wake the thread in daemon_wait(). Signal only that thread: until the mount is ready, another
 * thread takes process-directed signals and kills the process. */
static void session_ended(void *context)
{
    const struct mount *mount = context;

    (void)pthread_kill(mount->waiter, SIGTERM);
}

static enum alx_code start_session(struct mount *mount, const struct serve_request *request,
                                   struct alx_error *err)
{
    struct session_options options = {
        .program = request->program,
        .mount_options = mount->options.kernel,
        .idle_threads_max = mount->options.threads_idle_max,
        .passthrough = mount->options.passthrough && !mount->options.kernel_opens,
        .ring = conf_bool(mount->conf, CONF_ALLUXD_FUSE_RING_ENABLED),
        .served = op_served,
    };
    enum alx_code code = session_new(&options, &mount_operations, mount, &mount->session, err);

    if (code == ALX_OK && ((mount->paths = path_lock_new(mount->nodes)) == NULL ||
                           (mount->dir_cookies = dir_cookies_new(DIR_COOKIES_BYTES)) == NULL)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mounting: out of memory");
    }
    if (code == ALX_OK) {
        code = open_files_new(mount->fs, mount->nodes, session_passthrough(mount->session),
                              kept_files_max(&mount->options), &mount->opens, err);
    }
    if (code == ALX_OK) {
        code = writers_new(mount->fs, mount->nodes, mount->opens,
                           session_passthrough(mount->session), &mount->writers, err);
    }
    if (code == ALX_OK) {
        code = pool_new("fuse-list", LISTER_THREADS, LISTER_QUEUE, &mount->lister, err);
    }
    if (code == ALX_OK) {
        code = prefetch_new(
            &(struct prefetch_options){
                .fs = mount->fs,
                .nodes = mount->nodes,
                .opens = mount->opens,
                .direct_io = mount->options.direct_io,
                .files_max = prefetch_files_max(mount),
            },
            &mount->prefetch, err);
    }
    return code;
}

/* Wait up to alluxio.fuse.umount.timeout for the mount to become idle, then unmount it. */
static void unmount(struct mount *mount, const char *point)
{
    int64_t left_ms = conf_ms(mount->conf, CONF_ALLUXIO_FUSE_UMOUNT_TIMEOUT);
    struct alx_error err;

    while (mounts_is_mounted(point) && mounts_unmount(point, false, &err) != ALX_OK) {
        struct timespec pause = {.tv_nsec = 100000000};

        if (left_ms <= 0) {
            LOG_WARN("event=unmount_lazy point=%s error=\"%s\"", point, log_text(err.message));
            (void)!mounts_unmount(point, true, &err); /* closing the connection ends it anyway */
            break;
        }
        (void)nanosleep(&pause, NULL);
        left_ms -= 100;
    }
}

/* Return true if another process now owns @point. This happens if our mount was unmounted but lived
 * on, with this process, in another mount namespace (a container). */
static bool has_successor(const char *point)
{
    struct mount_record record;

    return mount_record_read(point, &record) && record.pid != getpid();
}

static void stop_mount(struct mount *mount, const char *point)
{
    if (point != NULL && !has_successor(point)) {
        unmount(mount, point);
        mount_record_remove(point);
    }
    session_begin_shutdown();
    invalidator_stop(
        mount->invalidator); /* it may wait for the kernel, which waits for an operation */
    session_drain(mount->session);
    prefetch_free(mount->prefetch); /* while waits are interrupted */
    pool_free(mount->lister);
    directories_free(mount);
    open_files_stop(mount->opens);
    writers_free(mount->writers);
    if (mount->fs != NULL) {
        alx_fs_set_interrupt(mount->fs, NULL);
    }
    open_files_free(mount->opens);
    session_free(mount->session);
    path_lock_free(mount->paths);
    dir_cookies_free(mount->dir_cookies);
    node_table_free(mount->nodes);
    alx_fs_close(mount->fs);
}

enum alx_code serve_check_conf(const struct conf *conf, struct alx_error *err)
{
    static const struct conf_listener web = {CONF_ALLUXIO_FUSE_WEB_BIND_HOST,
                                             CONF_ALLUXIO_FUSE_WEB_PORT};
    const char *policy = CONF_ALLUXIO_FUSE_AUTH_POLICY_CLASS;
    enum alx_code code = conf_check_value(conf, CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT, err);

    if (code == ALX_OK && conf_no_effect(conf, policy) != NULL) {
        code = alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s=%.200s is not implemented: new files would get the wrong owner; use "
                        "LaunchUserGroupAuthPolicy, SystemUserGroupAuthPolicy or CustomAuthPolicy",
                        policy, conf_string(conf, policy));
    }
    if (code == ALX_OK && conf_bool(conf, CONF_ALLUXIO_FUSE_WEB_ENABLED)) {
        code = conf_check_listeners(conf, &web, 1, err);
    }
    return code;
}

enum alx_code serve_mount(const struct serve_request *request, void (*ready)(void *context),
                          void *context, struct alx_error *err)
{
    struct mount mount = {
        .conf = request->conf,
        .options = request->options,
        .uid = getuid(),
        .gid = getgid(),
        .waiter = pthread_self(),
        .outages.lock = PTHREAD_MUTEX_INITIALIZER,
        .space_lock = PTHREAD_MUTEX_INITIALIZER,
        .directories_lock = PTHREAD_MUTEX_INITIALIZER,
        .translate_owners =
            conf_bool(request->conf, CONF_ALLUXIO_FUSE_USER_GROUP_TRANSLATION_ENABLED),
        .nodes = node_table_new(request->path, request->options.attr_timeout_ns),
    };
    struct mount_record record = {.pid = getpid()};
    struct alx_conf *client_conf = alx_conf_wrap(request->conf);
    struct web_server *web = NULL;
    const char *mounted = NULL;
    enum alx_code code;

    list_init(&mount.directories);
    metrics_watch_pools();
    if (mount.nodes == NULL || client_conf == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mounting: out of memory");
        goto out;
    }
    code = alx_fs_open(client_conf, &mount.fs, err);
    if (code == ALX_OK) {
        alx_fs_set_links(mount.fs, ALX_LINKS_RESOLVED);
        code = check_path(&mount, request->path, err);
    }
    if (code == ALX_OK) { /* the cluster's defaults are known by now */
        code = serve_check_conf(mount.conf, err);
    }
    if (code == ALX_OK) {
        code = start_session(&mount, request, err);
    }
    if (code == ALX_OK) {
        alx_fs_set_interrupt(mount.fs, session_interrupted);
        code = start_web(&mount, &web, err);
    }
    if (code == ALX_OK) {
        code = session_mount(mount.session, request->point, err);
    }
    if (code == ALX_OK) {
        mounted = request->point;
        watchdog_start(request->point);
        code = session_start(mount.session, session_ended, err);
    }
    if (code == ALX_OK) {
        code = invalidator_start(&mount, err);
    }
    if (code != ALX_OK) {
        goto out;
    }
    (void)snprintf(record.point, sizeof(record.point), "%s", request->point);
    (void)snprintf(record.path, sizeof(record.path), "%s", request->path);
    mount_record_write(&record);
    alx_fs_announce_mount(mount.fs, request->point);
    set_readahead(&mount, request->point);
    LOG_INFO("event=mounted point=%s path=%s", request->point, log_text(request->path));
    ready(context);
    (void)daemon_wait();
    daemon_notify("STOPPING=1");
    LOG_INFO("event=unmounting point=%s", request->point);
out:
    web_server_stop(web); /* its handlers read what stop_mount() frees */
    stop_mount(&mount, mounted);
    alx_conf_free(client_conf);
    return code;
}
