#include "fuse/kernel/watchdog.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/log.h"
#include "fuse/kernel/proc.h"

#define CONNECTIONS "/sys/fs/fuse/connections"
#define STUCK_MS 1000 /* the threads of a killed process end within some ms */
#define LOOK_MS 5000  /* for a crash, of which nobody tells */

void watchdog_start(const char *point)
{
    char connection[16], served[16];
    struct statx status;

    /* The device's number is the connection's. The process does not answer yet, so nothing may ask it. */
    if (statx(AT_FDCWD, point, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &status) != 0) {
        LOG_WARN("event=no_rescuer point=%s error=\"%s\"", point, strerror(errno));
        return;
    }
    (void)snprintf(connection, sizeof(connection), "%u", status.stx_dev_minor);
    (void)snprintf(served, sizeof(served), "%d", (int)getpid());
    /* Other threads run, so the child can do little but become another program. */
    if (fork() == 0) {
        (void)execl("/proc/self/exe", WATCHDOG_NAME, connection, served, (char *)NULL);
        _exit(127);
    }
}

static bool write_abort(const char *connection)
{
    char path[sizeof(CONNECTIONS) + 32];
    int fd;
    bool done;

    (void)snprintf(path, sizeof(path), CONNECTIONS "/%s/abort", connection);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    done = fd >= 0 && write(fd, "1", 1) == 1;
    (void)close(fd); /* nothing is kept back */
    return done;
}

/* Where nobody has mounted fusectl, root does, seen by this process alone. */
static bool abort_connection(const char *connection)
{
    return write_abort(connection) ||
           (unshare(CLONE_NEWNS) == 0 && mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0 &&
            mount("fusectl", CONNECTIONS, "fusectl", 0, NULL) == 0 && write_abort(connection));
}

int watchdog_main(const char *connection, const char *served_pid)
{
    pid_t served = (pid_t)strtol(served_pid, NULL, 10);
    struct pollfd events[2] = {{.events = POLLIN}, {.events = POLLIN}};
    sigset_t all;

    (void)prctl(PR_SET_NAME, "fuse-rescuer");
    closefrom(STDERR_FILENO + 1); /* the mount's device must not stay open here */
    (void)sigfillset(&all);       /* it ends with the mount's process, not before */
    (void)sigprocmask(SIG_BLOCK, &all, NULL);
    (void)sigemptyset(&all);
    (void)sigaddset(&all, SIGUSR1);
    events[0].fd = (int)syscall(SYS_pidfd_open, served, 0);
    events[1].fd = signalfd(-1, &all, SFD_CLOEXEC);
    if (events[0].fd < 0 || events[1].fd < 0 || prctl(PR_SET_PDEATHSIG, SIGUSR1) != 0) {
        return 1;
    }
    if (getppid() != served) {
        return 0; /* it has ended already, and its number may be another one's */
    }
    /* The signal comes when the thread dies that began this process, the other event when all have. */
    while (poll(events, 2, LOOK_MS) <= 0 && !proc_is_dumping(served)) {
    }
    if (poll(events, 1, STUCK_MS) == 0) {
        bool done = abort_connection(connection);

        LOG_WARN(
            "event=mount_was_killed pid=%d connection=%s reason=\"it waits for who waits for it\" "
            "action=%s",
            (int)served, connection, done ? "abort" : "none: umount -f ends it");
    }
    return 0;
}
