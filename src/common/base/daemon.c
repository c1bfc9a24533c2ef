#include "common/base/daemon.h"

#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/log.h"

static sigset_t handled_signals(void)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGHUP);
    (void)sigaddset(&set, SIGUSR1);
    return set;
}

void daemon_init(const char *name)
{
    sigset_t set = handled_signals();
    struct rlimit files;

    (void)prctl(PR_SET_NAME, name); /* cosmetic */
    (void)pthread_sigmask(SIG_BLOCK, &set, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGIO, SIG_IGN); /* see io_can_be_written() */
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files); /* on failure, keep the soft limit */
    }
}

int daemon_wait(void)
{
    sigset_t set = handled_signals();
    int number;

    for (;;) {
        if (sigwait(&set, &number) != 0) {
            continue;
        }
        if (number == SIGHUP) {
            log_reopen();
            LOG_INFO("event=log_reopened");
        } else if (number == SIGINT || number == SIGTERM) {
            return number;
        }
    }
}

void daemon_notify(const char *state)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t bytes = path != NULL ? strlen(path) : 0;
    int fd;

    if (bytes < 2 || bytes >= sizeof(address.sun_path)) {
        return;
    }
    memcpy(address.sun_path, path, bytes);
    if (path[0] == '@') {
        address.sun_path[0] = '\0'; /* the abstract namespace: sd_notify(3) */
    }
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return;
    }
    if (sendto(fd, state, strlen(state), MSG_NOSIGNAL, (struct sockaddr *)&address,
               (socklen_t)(offsetof(struct sockaddr_un, sun_path) + bytes)) < 0) {
        LOG_WARN("event=sd_notify_failed error=%s", strerror(errno));
    }
    (void)close(fd);
}

static const char *built_revision = "";

void daemon_set_revision(const char *revision)
{
    built_revision = revision;
}

const char *daemon_revision(void)
{
    return built_revision;
}
