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
#define STUCK_MS 1000      /* the threads of a killed process exit within milliseconds */
#define CRASH_POLL_MS 5000 /* interval of polling for a crash, which raises no event */

void watchdog_start(const char *point)
{
    char connection[16], served[16];
    struct statx status;

    /* The minor device number is the connection number. Send no request: nothing serves them
     * yet. */
    if (statx(AT_FDCWD, point, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &status) != 0) {
        LOG_WARN("event=watchdog_unavailable point=%s error=\"%s\"", point, strerror(errno));
        return;
    }
    (void)snprintf(connection, sizeof(connection), "%u", status.stx_dev_minor);
    (void)snprintf(served, sizeof(served), "%d", (int)getpid());
    /* The process is multithreaded, so the child can do little but exec. */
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
    (void)close(fd); /* the write was unbuffered */
    return done;
}

/* If fusectl is not mounted, root mounts it in a private mount namespace. */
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

    (void)prctl(PR_SET_NAME, "fuse-watchdog");
    closefrom(STDERR_FILENO + 1); /* /dev/fuse must not stay open here */
    (void)sigfillset(&all);       /* do not exit before the mount process */
    (void)sigprocmask(SIG_BLOCK, &all, NULL);
    (void)sigemptyset(&all);
    (void)sigaddset(&all, SIGUSR1);
    events[0].fd = (int)syscall(SYS_pidfd_open, served, 0);
    events[1].fd = signalfd(-1, &all, SFD_CLOEXEC);
    if (events[0].fd < 0 || events[1].fd < 0 || prctl(PR_SET_PDEATHSIG, SIGUSR1) != 0) {
        return 1;
    }
    if (getppid() != served) {
        return 0; /* it has already exited, and its PID may be reused */
    }
    /* The signal arrives when the parent thread dies, the pidfd event when all threads have. */
    while (poll(events, 2, CRASH_POLL_MS) <= 0 && !proc_is_dumping(served)) {
    }
    if (poll(events, 1, STUCK_MS) == 0) {
        bool done = abort_connection(connection);

        LOG_WARN(
            "event=mount_was_killed pid=%d connection=%s reason=\"deadlock with a waiting caller\" "
            "action=%s",
            (int)served, connection, done ? "abort" : "none: umount -f ends it");
    }
    return 0;
}
