/* `alluxio fsadmin decommissionWorker` and `enableWorker`: workers are emptied of what only they have, and the
 * command says when they can be stopped. */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "alluxd/admin.h"
#include "cli/cli.h"
#include "common/base/clock.h"

#define WORKERS_MAX 1024u
#define ASK_EVERY_NS (500l * 1000 * 1000)
#define REGISTER_MS 15000u /* by then a master that has begun to lead knows a worker that lives */

/* As Alluxio's command. */
enum exit_code { ALL_IDLE = 0, NOT_SENT = 1, MASTER_LOST = 2, NOT_IN_TIME = 3, WORKER_LOST = 10 };

struct one {
    const char *host;
    int32_t web_port; /* 0: any */
    bool sent, done, lost;
    uint64_t unknown_since_ms; /* to the master, monotonic; 0: it is known */
    struct alx_decommission left;
};

/* "host[:web port],..."; cuts @text. 0 after saying what is wrong. */
static size_t parse_workers(char *text, struct one out[WORKERS_MAX])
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
        out[count++] = (struct one){.host = word, .web_port = (int32_t)port};
    }
    if (count == 0) {
        printf("--addresses names no worker\n");
    }
    return count;
}

static bool may_register(struct one *one)
{
    uint64_t now_ms = clock_mono_ms(clock_real());

    if (one->unknown_since_ms == 0) {
        one->unknown_since_ms = now_ms;
    }
    return clock_elapsed(now_ms, one->unknown_since_ms) < REGISTER_MS;
}

/* What is left to be done there. Returns an exit code, or -1: go on. */
static int ask(struct cli *cli, struct one *one)
{
    struct alx_error err;
    enum alx_code code =
        alx_admin_decommission(cli->fs, one->host, one->web_port, &one->left, &err);

    if (code == ALX_OK) {
        if (!one->sent) {
            printf("Decommissioning worker %s\n", one->host);
        }
        one->sent = true;
        one->unknown_since_ms = 0;
        one->done = one->left.idle && one->left.files_left == 0;
        if (one->done) {
            printf("Worker %s is idle, and nothing is only there: it can be stopped\n", one->host);
        }
        return -1;
    }
    if (one->sent && code == ALX_NOT_FOUND && may_register(one)) {
        return -1;
    }
    if (one->sent && (code == ALX_NOT_FOUND || code == ALX_DEADLINE_EXCEEDED)) {
        printf("Worker %s was lost meanwhile: %s\n", one->host, err.message);
        one->lost = true;
        return -1;
    }
    printf("Worker %s: %s\n", one->host, err.message);
    return one->sent ? MASTER_LOST : NOT_SENT;
}

static int wait_for_all(struct cli *cli, struct one *all, size_t count, int64_t wait_ms)
{
    uint64_t begin_ms = clock_mono_ms(clock_real());
    const struct timespec pause = {.tv_nsec = ASK_EVERY_NS};

    for (;;) {
        size_t open = 0;
        bool lost = false;

        for (size_t i = 0; i < count; i++) {
            int code = all[i].done || all[i].lost ? -1 : ask(cli, &all[i]);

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
        (void)nanosleep(&pause, NULL); /* woken early it only asks earlier */
    }
}

static void say_what_is_left(const struct one *all, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (all[i].sent && !all[i].done && !all[i].lost) {
            printf("Worker %s must not be stopped yet: %llu files are only there%s\n", all[i].host,
                   (unsigned long long)all[i].left.files_left,
                   all[i].left.idle ? "" : ", and it is being written to");
        }
    }
}

/* Reads the options. NULL after saying what is wrong. */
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
                printf("--wait: %s is no duration such as 5m\n", optarg);
                return NULL;
            }
        } else {
            if (option == 'd') {
                printf(
                    "--disable: a worker that is started again takes part again. To keep it away, "
                    "do not start it\n");
            }
            return NULL;
        }
    }
    if (addresses == NULL || optind != argc) {
        printf("Name the workers: --addresses host[:webPort],...\n");
        return NULL;
    }
    return addresses;
}

int cli_decommission(struct cli *cli, int argc, char **argv)
{
    int64_t wait_ms = 300000;
    char *addresses = read_addresses(argc, argv, true, &wait_ms);
    struct one *all = calloc(WORKERS_MAX, sizeof(*all));
    size_t count = addresses != NULL && all != NULL ? parse_workers(addresses, all) : 0;
    int code = CLI_FAILED;

    if (count > 0) {
        code = cli_fs(cli) != NULL ? wait_for_all(cli, all, count, wait_ms) : NOT_SENT;
        say_what_is_left(all, count);
    }
    free(all);
    return code;
}

int cli_enable_worker(struct cli *cli, int argc, char **argv)
{
    int64_t unused;
    char *addresses = read_addresses(argc, argv, false, &unused);
    struct one *all = calloc(WORKERS_MAX, sizeof(*all));
    size_t count = addresses != NULL && all != NULL ? parse_workers(addresses, all) : 0;
    int code = count > 0 && cli_fs(cli) != NULL ? 0 : CLI_FAILED;
    struct alx_error err;

    for (size_t i = 0; code == 0 && i < count; i++) {
        if (alx_admin_recommission(cli->fs, all[i].host, all[i].web_port, &err) != ALX_OK) {
            code = cli_fail(&err);
        } else {
            printf("Worker %s takes new data again\n", all[i].host);
        }
    }
    free(all);
    return code;
}
