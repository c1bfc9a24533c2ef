/* `alluxio fsadmin decommissionWorker` and `enableWorker`. Decommissioning drains the data that
 * exists only on the given workers, and reports when they can be stopped. */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/cli.h"
#include "client/admin/admin.h"
#include "common/base/clock.h"

#define WORKERS_MAX 1024u
#define POLL_INTERVAL_NS (500l * 1000 * 1000)
#define REGISTER_MS 15000u /* time for a live worker to register with a new leader */

/* Same exit codes as Alluxio's command. */
enum exit_code { ALL_IDLE = 0, NOT_SENT = 1, MASTER_LOST = 2, NOT_IN_TIME = 3, WORKER_LOST = 10 };

struct target {
    const char *host;
    int32_t web_port; /* 0: any */
    bool sent, done, lost;
    uint64_t unknown_since_ms; /* monotonic; 0 while the master knows the worker */
    struct alx_decommission left;
};

/* Parse "host[:web port],...", splitting @text in place. Return the count, or 0 after printing an
 * error. */
static size_t parse_workers(char *text, struct target out[WORKERS_MAX])
{
    size_t count = 0;

    for (char *word = strtok(text, ","); word != NULL; word = strtok(NULL, ",")) {
        char *colon = strrchr(word, ':'), *end = "";
        long port = colon != NULL ? strtol(colon + 1, &end, 10) : 0;

        if (count == WORKERS_MAX || colon == word || *end != '\0' || port < 0 || port > 65535 ||
            (colon != NULL && port == 0)) {
            printf("--addresses: %s is not host or host:webPort\n", word);
            return 0;
        }
        if (colon != NULL) {
            *colon = '\0';
        }
        out[count++] = (struct target){.host = word, .web_port = (int32_t)port};
    }
    if (count == 0) {
        printf("--addresses names no worker\n");
    }
    return count;
}

static bool may_register(struct target *target)
{
    uint64_t now_ms = clock_mono_ms(clock_real());

    if (target->unknown_since_ms == 0) {
        target->unknown_since_ms = now_ms;
    }
    return clock_elapsed(now_ms, target->unknown_since_ms) < REGISTER_MS;
}

/* Request decommissioning and get the remaining work. Return an exit code, or -1 to continue. */
static int poll_worker(struct cli *cli, struct target *target)
{
    struct alx_error err;
    enum alx_code code =
        alx_admin_decommission(cli->fs, target->host, target->web_port, &target->left, &err);

    if (code == ALX_OK) {
        if (!target->sent) {
            printf("Decommissioning worker %s\n", target->host);
        }
        target->sent = true;
        target->unknown_since_ms = 0;
        target->done = target->left.idle && target->left.files_left == 0;
        if (target->done) {
            printf("Worker %s is idle and drained: it can be stopped\n", target->host);
        }
        return -1;
    }
    if (target->sent && code == ALX_NOT_FOUND && may_register(target)) {
        return -1;
    }
    if (target->sent && (code == ALX_NOT_FOUND || code == ALX_DEADLINE_EXCEEDED)) {
        printf("Worker %s was lost while draining: %s\n", target->host, err.message);
        target->lost = true;
        return -1;
    }
    printf("Worker %s: %s\n", target->host, err.message);
    return target->sent ? MASTER_LOST : NOT_SENT;
}

static int wait_for_all(struct cli *cli, struct target *all, size_t count, int64_t wait_ms)
{
    uint64_t begin_ms = clock_mono_ms(clock_real());
    const struct timespec pause = {.tv_nsec = POLL_INTERVAL_NS};

    for (;;) {
        size_t open = 0;
        bool lost = false;

        for (size_t i = 0; i < count; i++) {
            int code = all[i].done || all[i].lost ? -1 : poll_worker(cli, &all[i]);

            if (code >= 0) {
                return code;
            }
            open += !all[i].done && !all[i].lost;
            lost = lost || all[i].lost;
        }
        if (open == 0) {
            return lost ? WORKER_LOST : ALL_IDLE;
        }
        if (clock_elapsed(clock_mono_ms(clock_real()), begin_ms) >= (uint64_t)wait_ms) {
            return NOT_IN_TIME;
        }
        (void)fflush(stdout);
        (void)nanosleep(&pause, NULL); /* a signal only shortens the pause */
    }
}

static void print_remaining(const struct target *all, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (all[i].sent && !all[i].done && !all[i].lost) {
            printf("Worker %s must not be stopped yet: %llu files exist only there%s\n",
                   all[i].host, (unsigned long long)all[i].left.files_left,
                   all[i].left.idle ? "" : ", and it is being written to");
        }
    }
}

/* Parse the options and return the addresses, or NULL after printing an error. */
static char *read_addresses(int argc, char **argv, bool waits, int64_t *wait_ms)
{
    static const struct option options[] = {{"addresses", required_argument, NULL, 'a'},
                                            {"wait", required_argument, NULL, 'w'},
                                            {"disable", no_argument, NULL, 'd'},
                                            {NULL, 0, NULL, 0}};
    char *addresses = NULL;
    struct alx_error err;

    for (int option; (option = cli_option(argc, argv, "a:w:d", options)) != -1;) {
        if (option == 'a') {
            addresses = optarg;
        } else if (option == 'w' && waits) {
            if (conf_parse_ms(optarg, wait_ms, &err) != ALX_OK || *wait_ms < 0) {
                printf("--wait: %s is not a duration such as 5m\n", optarg);
                return NULL;
            }
        } else {
            if (option == 'd') {
                printf("--disable: not supported; a restarted worker always rejoins. To keep it "
                       "out, do not start it\n");
            }
            return NULL;
        }
    }
    if (addresses == NULL || optind != argc) {
        printf("Missing option: --addresses host[:webPort],...\n");
        return NULL;
    }
    return addresses;
}

int cli_decommission(struct cli *cli, int argc, char **argv)
{
    int64_t wait_ms = 300000;
    char *addresses = read_addresses(argc, argv, true, &wait_ms);
    struct target *all = calloc(WORKERS_MAX, sizeof(*all));
    size_t count = addresses != NULL && all != NULL ? parse_workers(addresses, all) : 0;
    int code = CLI_FAILED;

    if (count > 0) {
        code = cli_fs(cli) != NULL ? wait_for_all(cli, all, count, wait_ms) : NOT_SENT;
        print_remaining(all, count);
    }
    free(all);
    return code;
}

int cli_enable_worker(struct cli *cli, int argc, char **argv)
{
    int64_t unused;
    char *addresses = read_addresses(argc, argv, false, &unused);
    struct target *all = calloc(WORKERS_MAX, sizeof(*all));
    size_t count = addresses != NULL && all != NULL ? parse_workers(addresses, all) : 0;
    int code = count > 0 && cli_fs(cli) != NULL ? 0 : CLI_FAILED;
    struct alx_error err;

    for (size_t i = 0; code == 0 && i < count; i++) {
        if (alx_admin_recommission(cli->fs, all[i].host, all[i].web_port, &err) != ALX_OK) {
            code = cli_fail(&err);
        } else {
            printf("Worker %s accepts new data again\n", all[i].host);
        }
    }
    free(all);
    return code;
}
