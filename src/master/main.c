/* alluxio-master: the metadata server.
 *
 *   alluxio-master [-C DIR] [-Dkey=value]... [-i URI]   serve until SIGINT or SIGTERM
 *
 * It also performs offline operations on the journal; see the usage. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <netdb.h>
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
#include "common/ufs/ufs.h"
#include "master/journal/journal_dump.h"
#include "master/master.h"

static const char usage[] =
    "usage: alluxio-master [-C DIR] [-Dkey=value]... [-i URI | ACTION]\n"
    "  -C DIR          directory of alluxio-site.properties\n"
    "  -Dkey=value     set a property\n"
    "  -i URI          initialize a new journal from this backup; ignored otherwise\n"
    "Instead of serving:\n"
    "  --format        create an empty journal, deleting the existing one\n"
    "  --read-journal  dump the journal as JSON lines [--start N] [--end N] [--output FILE]\n"
    "  --rescue        continue as the only master after losing the majority [--force]\n"
    "  --validate-conf report settings that prevent a master from starting\n"
    "  --version       print the version\n";

enum action { SERVE, FORMAT, READ_JOURNAL, RESCUE, VALIDATE };

struct arguments {
    enum action action;
    const char *backup, *output;
    uint64_t start, end;
    bool force;
    bool bad_value; /* the rejected option is known */
};

/* Print a one-line error for a terminal or the systemd journal. */
static int print_failure(const struct alx_error *err)
{
    (void)fprintf(stderr, "alluxio-master: %s\n", err->message);
    return EXIT_FAILURE;
}

/* --- Serving --- */

/* Check that a configured hostname resolves, since clients and workers are given it. An unknown
 * name is most likely a typo. The machine's default name is not checked, and a temporary DNS
 * failure is only logged. */
static enum alx_code check_hostname(const struct conf *conf, struct alx_error *err)
{
    const char *host = conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME);
    struct addrinfo *found = NULL;
    int result;

    if (!conf_is_set(conf, CONF_ALLUXIO_MASTER_HOSTNAME)) {
        return ALX_OK;
    }
    result = getaddrinfo(host, NULL, NULL, &found);
    if (result == 0) {
        freeaddrinfo(found);
        return ALX_OK;
    }
    if (result != EAI_NONAME) {
        LOG_WARN("event=hostname_not_resolved host=%s error=\"%s\" action=serve", log_text(host),
                 gai_strerror(result));
        return ALX_OK;
    }
    return alx_fail(err, ALX_INVALID_ARGUMENT,
                    "%s=%s cannot be looked up (%s): give the name or address of this machine",
                    CONF_ALLUXIO_MASTER_HOSTNAME, host, gai_strerror(result));
}

/* Return true if alluxio.master.hostname names this host: only local addresses can be bound. */
static bool is_master_host(const struct conf *conf)
{
    struct addrinfo *found = NULL;
    bool local = false;

    if (getaddrinfo(conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME), NULL, NULL, &found) != 0) {
        return false;
    }
    for (const struct addrinfo *at = found; at != NULL && !local; at = at->ai_next) {
        int fd = socket(at->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);

        if (fd >= 0) {
            local = bind(fd, at->ai_addr, at->ai_addrlen) == 0;
            (void)close(fd); /* nothing was sent */
        }
    }
    freeaddrinfo(found);
    return local;
}

/* Check that a local root UFS exists. The master creates the default one, and a remote one could
 * take minutes to check. */
static enum alx_code check_root_ufs(const struct conf *conf, struct alx_error *err)
{
    const char *key = CONF_ALLUXIO_MASTER_MOUNT_TABLE_ROOT_UFS, *uri = conf_string(conf, key);
    struct ufs *ufs = NULL;

    if (conf_is_set(conf, key) && strcmp(ufs_type_of_uri(uri), "local") == 0 &&
        is_master_host(conf) && ufs_open(uri, NULL, 0, &ufs, err) != ALX_OK) {
        return alx_wrap(err, "%s=%.200s", key, uri);
    }
    ufs_close(ufs);
    return ALX_OK;
}

/* Validate the configuration. The same file may be used on worker and client hosts, so this host
 * need not be one of the masters. */
static int validate(const struct conf *conf)
{
    struct alx_error err;

    if (check_hostname(conf, &err) == ALX_OK && master_check_conf(conf, &err) == ALX_OK) {
        return check_root_ufs(conf, &err) == ALX_OK ? EXIT_SUCCESS : print_failure(&err);
    }
    if (err.code != ALX_NOT_FOUND || conf_is_set(conf, CONF_ALLUXIO_MASTER_HOSTNAME)) {
        return print_failure(&err);
    }
    printf("No master can run on this host: %s\n", err.message);
    return EXIT_SUCCESS;
}

/* Build the path for conf_keep_updates(). */
static void updates_path(const struct conf *conf, char out[PATH_MAX])
{
    (void)snprintf(out, PATH_MAX, "%s/updates.properties",
                   conf_string(conf, CONF_ALLUXIO_MASTER_JOURNAL_FOLDER));
}

/* Format the journal and drop the previous cluster's runtime configuration changes. */
static int format(const struct conf *conf)
{
    char updates[PATH_MAX];
    struct alx_error err;

    updates_path(conf, updates);
    if (master_format(conf, &err) == ALX_OK && unlink(updates) != 0 && errno != ENOENT) {
        (void)alx_from_errno(&err, errno, "removing %s", updates);
        return print_failure(&err);
    }
    return err.code == ALX_OK ? EXIT_SUCCESS : print_failure(&err);
}

static int serve(struct conf *conf, const char *backup)
{
    struct master *master;
    char updates[PATH_MAX];
    struct alx_error err;

    updates_path(conf, updates);
    conf_keep_updates(conf, updates);
    conf_limit_log(conf, "master");
    if (log_keep(LOG_KEPT_BYTES, &err) != ALX_OK) {
        return print_failure(&err);
    }
    conf_warn_no_effect(conf, CONF_SCOPE_MASTER);
    if ((backup != NULL && conf_set(conf, CONF_ALLUXIO_MASTER_JOURNAL_INIT_FROM_BACKUP, backup,
                                    CONF_SOURCE_SYSTEM_PROPERTY, &err) != ALX_OK) ||
        check_hostname(conf, &err) != ALX_OK || master_start(conf, &master, &err) != ALX_OK) {
        return print_failure(&err);
    }
    LOG_INFO("event=serving rpc=%s:%u web=%u version=%s alluxio_version=%s", master->host,
             master->rpc_port, master->web_port, version_release(), master->version);
    daemon_notify("READY=1");
    int signal_number = daemon_wait();
    daemon_notify("STOPPING=1");
    LOG_INFO("event=stopping signal=%d", signal_number);
    master_stop(master);
    LOG_INFO("event=stopped");
    return EXIT_SUCCESS;
}

/* --- Offline journal operations --- */

static int read_journal(const struct conf *conf, const struct arguments *arguments)
{
    struct journal_dump_options options = {
        .folder = conf_string(conf, CONF_ALLUXIO_MASTER_JOURNAL_FOLDER),
        .first_index = arguments->start,
        .last_index = arguments->end,
        .out = arguments->output == NULL ? stdout : fopen(arguments->output, "we"),
    };
    struct alx_error err;
    enum alx_code code;

    if (options.out == NULL) {
        (void)alx_from_errno(&err, errno, "creating %s", arguments->output);
        return print_failure(&err);
    }
    code = journal_dump(&options, &err);
    if (fclose(options.out) != 0 && code == ALX_OK) {
        code = alx_from_errno(&err, errno, "writing the journal's entries");
    }
    return code == ALX_OK ? EXIT_SUCCESS : print_failure(&err);
}

static int rescue(const struct conf *conf, bool force)
{
    char copy[PATH_MAX];
    struct journal_end end;
    struct alx_error err;

    if (master_rescue(conf, force, &end, copy, &err) != ALX_OK) {
        return print_failure(&err);
    }
    printf("The journal here ends with entry %" PRIu64 " of term %" PRIu64 ".\n", end.index,
           end.term);
    if (!force) {
        printf("Nothing was changed. To continue with only this master:\n"
               "  1. Make sure that the majority is permanently lost. If a majority can be "
               "started, start it instead.\n"
               "  2. Run this on every surviving master. Rescue the one with the highest term, "
               "then the highest entry. Changes that only other masters have are lost.\n"
               "  3. Repeat the command here with --force, and start this master.\n"
               "  4. Format all others before restarting them; they rejoin automatically.\n");
        return EXIT_FAILURE;
    }
    printf("This master is the only one of its cluster now. What was changed is kept in %s.\n"
           "Start it; format all others before restarting them; they rejoin automatically.\n",
           copy);
    return EXIT_SUCCESS;
}

/* --- main --- */

static bool parse_number(const char *text, uint64_t *out)
{
    char *end;

    *out = strtoull(text, &end, 10);
    return text[0] >= '0' && text[0] <= '9' && *end == '\0';
}

/* Parse the arguments. Return the first invalid one, or NULL. */
static const char *parse_arguments(int argc, char **argv, struct arguments *out)
{
    for (int i = 1; i < argc; i++) {
        const char *argument = argv[i], *value = argv[i + 1]; /* NULL after the last one */
        bool takes_value = true, good = value != NULL;

        if (strcmp(argument, "-i") == 0) {
            out->backup = value;
        } else if (strcmp(argument, "--output") == 0) {
            out->output = value;
        } else if (strcmp(argument, "--start") == 0) {
            good = good && parse_number(value, &out->start);
        } else if (strcmp(argument, "--end") == 0) {
            good = good && parse_number(value, &out->end);
        } else {
            takes_value = false;
            good = true;
            if (strcmp(argument, "--format") == 0) {
                out->action = FORMAT;
            } else if (strcmp(argument, "--read-journal") == 0) {
                out->action = READ_JOURNAL;
            } else if (strcmp(argument, "--rescue") == 0) {
                out->action = RESCUE;
            } else if (strcmp(argument, "--validate-conf") == 0) {
                out->action = VALIDATE;
            } else if (strcmp(argument, "--force") == 0) {
                out->force = true;
            } else {
                good = false;
            }
        }
        if (!good) {
            out->bad_value = takes_value;
            return argument;
        }
        i += takes_value;
    }
    return NULL;
}

static int run(struct conf *conf, const struct arguments *arguments)
{
    if (arguments->action == SERVE) {
        return serve(conf, arguments->backup);
    }
    log_set_level(LOG_LEVEL_WARN); /* be silent on success */
    switch (arguments->action) {
    case FORMAT:
        return format(conf);
    case READ_JOURNAL:
        return read_journal(conf, arguments);
    case VALIDATE:
        return validate(conf);
    case RESCUE:
    case SERVE:
    default:
        return rescue(conf, arguments->force);
    }
}

int main(int argc, char **argv)
{
    struct arguments arguments = {.end = UINT64_MAX};
    struct conf_args args = {0};
    struct conf *conf = NULL;
    enum log_level level;
    const char *wrong;
    struct alx_error err;
    int result;

    daemon_set_revision(ALLUXD_REVISION);
    daemon_init("alluxio-master");
    if (conf_parse_args(&argc, argv, &args, &err) != ALX_OK) {
        return print_failure(&err);
    }
    if (argc == 2 && strcmp(argv[1], "--version") == 0) {
        version_print("alluxio-master", ALLUXD_REVISION);
        free(args.overrides);
        return EXIT_SUCCESS;
    }
    wrong = parse_arguments(argc, argv, &arguments);
    if (wrong != NULL) {
        bool help = strcmp(wrong, "-h") == 0 || strcmp(wrong, "--help") == 0;

        if (help) {
            (void)fputs(usage, stdout);
        } else {
            (void)fprintf(stderr, "alluxio-master: %s %s\n%s",
                          arguments.bad_value ? "missing or invalid value for" : "unknown option",
                          wrong, usage);
        }
        free(args.overrides);
        return help ? EXIT_SUCCESS : EXIT_FAILURE;
    }
    /* `alluxio validateConf` reports unknown keys itself. */
    level = arguments.action == VALIDATE ? LOG_LEVEL_ERROR : LOG_LEVEL_INFO;
    if (log_open(NULL, level, &err) != ALX_OK || conf_load(&args, &conf, &err) != ALX_OK) {
        result = print_failure(&err);
    } else {
        ufs_set_site(conf);
        metrics_watch_pools();
        result = run(conf, &arguments);
    }
    conf_free(conf);
    free(args.overrides);
    return result;
}
