/* Unblocks the users of a mount whose process was killed or has crashed.
 *
 * The kernel closes a FUSE connection when the last thread of its process exits. But a thread that
 * is invalidating a dentry (invalidate.h) waits for the directory lock, whose holder waits for a
 * reply from the dead process. No signal ends either wait. So a small watchdog process detects the
 * death, and aborts the connection if threads remain after a moment.
 *
 * Best effort: a non-root user needs fusectl at /sys/fs/fuse/connections, where systemd mounts it.
 * Killing all processes of a container or service also kills the watchdog. */
#ifndef ALX_FUSE_WATCHDOG_H
#define ALX_FUSE_WATCHDOG_H

#define WATCHDOG_NAME "alluxio-fuse-watchdog"

/* Start the watchdog after mounting @point. The calling thread must live as long as the process. */
void watchdog_start(const char *point);
/* Main function of the watchdog, which runs as WATCHDOG_NAME. @connection and @served_pid are the
 * mount's connection number and PID. Return the exit status once the mount process has ended. */
int watchdog_main(const char *connection, const char *served_pid);

#endif
