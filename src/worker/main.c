/* alluxio-worker: caches data next to the compute.
 *
 *   alluxio-worker [-C DIR] [-Dkey=value]...            serve until SIGINT or SIGTERM
 *   alluxio-worker [-C DIR] [-Dkey=value]... --format   empty the cache, and exit */
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/daemon.h"
#include "common/base/log.h"
#include "common/base/log_kept.h"
#include "common/base/revision.h"
#include "common/base/version.h"
#include "common/conf/log_limits.h"
#include "common/metrics/metrics.h"
#include "common/rpc/client/master_link.h"
#include "common/ufs/ufs.h"
#include "worker/store/tier.h"
#include "worker/worker.h"

static const char usage[] =
    "usage: alluxio-worker [-C DIR] [-Dkey=value]... [--format | --validate-conf | --version]\n"
    "  -C DIR        directory of alluxio-site.properties\n"
    "  -Dkey=value   set a property\n"
    "  --format      empty the storage directories (what is cached only there is lost) and exit\n"
    "  --validate-conf  report settings that keep a worker from starting, and exit\n"
    "  --version     print the version and exit\n";

struct run_state {
    struct worker *_Atomic worker; /* set once started */
    atomic_bool gave_up;
};

/* Print one line for the terminal or the systemd journal. */
static int print_failure(const struct alx_error *err)
{
    (void)fprintf(stderr, "alluxio-worker: %s\n", err->message);
    return EXIT_FAILURE;
}

static void log_serving(struct run_state *run_state)
{
    struct worker *worker = atomic_load(&run_state->worker);

    LOG_INFO("event=serving rpc=%s:%u web=%u version=%s alluxio_version=%s", worker->address.host,
             worker->address.rpc_port, worker->address.web_port, version_release(), ALLUXD_VERSION);
    daemon_notify("READY=1");
}

static void registered(void *context)
{
    struct run_state *run_state = context;

    /* The heartbeat thread may get here before worker_start() returns. */
    while (atomic_load(&run_state->worker) == NULL) {
        (void)usleep(1000);
    }
    log_serving(run_state);
}

static void gave_up(void *context, const struct alx_error *error)
{
    struct run_state *run_state = context;

    (void)print_failure(error);
    atomic_store(&run_state->gave_up, true);
    (void)kill(getpid(), SIGTERM);
}

static int serve(struct conf *conf)
{
    struct run_state run_state = {0};
    struct worker_options options = {
        .conf = conf, .registered = registered, .gave_up = gave_up, .context = &run_state};
    struct worker *worker;
    char updates[PATH_MAX];
    struct alx_error err = {0};

    (void)snprintf(updates, sizeof(updates), "%s/run/worker-%s.updates",
                   conf_string(conf, CONF_ALLUXIO_WORK_DIR),
                   conf_string(conf, CONF_ALLUXIO_WORKER_RPC_PORT));
    conf_keep_updates(conf, updates);
    tiers_revert_invalid_quotas(conf);
    conf_limit_log(conf, "worker");
    if (log_keep(LOG_KEPT_BYTES, &err) != ALX_OK) {
        return print_failure(&err);
    }
    conf_warn_no_effect(conf, CONF_SCOPE_WORKER);
    if (worker_start(&options, &worker, &err) != ALX_OK) {
        return print_failure(&err);
    }
    LOG_INFO("event=started rpc=%s:%u lease_socket=%s master=%s action=register",
             worker->address.host, worker->address.rpc_port,
             conf_string(conf, CONF_ALLUXD_WORKER_LEASE_SOCKET),
             master_name_at(master_client_link(worker->master), 0));
    daemon_notify("STATUS=waiting for a master");
    atomic_store(&run_state.worker, worker);
    int signal_number = daemon_wait();
    daemon_notify("STOPPING=1");
    LOG_INFO("event=stopping signal=%d", signal_number);
    worker_stop(worker);
    LOG_INFO("event=stopped");
    return atomic_load(&run_state.gave_up) ? EXIT_FAILURE : EXIT_SUCCESS;
}

/* Return true if a worker evidently runs on this host: the configuration names it or describes a
 * single node, or a worker has used its first storage directory. */
static bool is_worker_host(const struct conf *conf)
{
    const char *master = conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME);
    size_t count;
    const char *const *dirs =
        conf_list(conf, CONF_ALLUXIO_WORKER_TIEREDSTORE_LEVEL0_DIRS_PATH, &count);
    char data[PATH_MAX];

    (void)snprintf(data, sizeof(data), "%s/%s", dirs[0],
                   conf_string(conf, CONF_ALLUXIO_WORKER_DATA_FOLDER));
    return conf_is_set(conf, CONF_ALLUXIO_WORKER_HOSTNAME) || strcmp(master, "localhost") == 0 ||
           strcmp(master, "127.0.0.1") == 0 || access(data, F_OK) == 0;
}

/* Validate the configuration. Hosts with smaller disks and no worker may use the same file. */
static int validate_conf(const struct conf *conf)
{
    int64_t levels = conf_int(conf, CONF_ALLUXIO_WORKER_TIEREDSTORE_LEVELS);
    uint64_t quotas[TIER_DIRS_MAX];
    struct alx_error err;

    if (worker_check_conf(conf, &err) != ALX_OK) {
        return print_failure(&err);
    }
    for (unsigned level = 0; level < levels; level++) {
        if (tier_read_quotas(conf, level, quotas, &err) != ALX_OK) {
            if (is_worker_host(conf)) {
                return print_failure(&err);
            }
            printf("No worker can run on this host: %s\n", err.message);
        }
    }
    return EXIT_SUCCESS;
}

int main(int argc, char **argv)
{
    struct conf_args args = {0};
    struct conf *conf = NULL;
    struct alx_error err = {0};
    bool format = false, validate = false;
    int result;

    daemon_set_revision(ALLUXD_REVISION);
    daemon_init("alluxio-worker");
    if (conf_parse_args(&argc, argv, &args, &err) != ALX_OK) {
        return print_failure(&err);
    }
    if (argc == 2 && strcmp(argv[1], "--version") == 0) {
        version_print("alluxio-worker", ALLUXD_REVISION);
        free(args.overrides);
        return EXIT_SUCCESS;
    }
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "-h") == 0 || strcmp(argv[i], "--help") == 0) {
            (void)fputs(usage, stdout);
            free(args.overrides);
            return EXIT_SUCCESS;
        }
        if (strcmp(argv[i], "--format") == 0) {
            format = true;
        } else if (strcmp(argv[i], "--validate-conf") == 0) {
            validate = true;
        } else {
            (void)fprintf(stderr, "alluxio-worker: unknown option %s\n%s", argv[i], usage);
            free(args.overrides);
            return EXIT_FAILURE;
        }
    }
    /* `alluxio validateConf` reports unknown keys itself. */
    if (log_open(NULL, validate ? LOG_LEVEL_ERROR : LOG_LEVEL_INFO, &err) != ALX_OK ||
        conf_load(&args, &conf, &err) != ALX_OK) {
        result = print_failure(&err);
    } else if (validate) {
        result = validate_conf(conf);
    } else if (!format) {
        ufs_set_site(conf);
        metrics_watch_pools();
        result = serve(conf);
    } else {
        /* Formatting is silent on success. */
        log_set_level(LOG_LEVEL_WARN);
        result = tiers_format(conf, &err) == ALX_OK ? EXIT_SUCCESS : print_failure(&err);
    }
    conf_free(conf);
    free(args.overrides);
    return result;
}
