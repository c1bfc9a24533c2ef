/* Frees those who wait for a mount whose process was killed, or crashed.
 *
 * The kernel ends the connection of a mount when the last thread of its process is gone. But a thread may just
 * be having the kernel forget a name (invalidate.h). For that it waits for whoever works in the directory, he waits
 * for an answer of the process, and no signal ends either. So a small process of its own stands by. It learns of
 * the death, and when threads are left after a moment, it aborts the connection.
 *
 * Best effort: who is not root needs fusectl at /sys/fs/fuse/connections, where systemd mounts it. Who kills
 * all processes of a container or a service at once kills this one, too. */
#ifndef ALX_FUSE_WATCHDOG_H
#define ALX_FUSE_WATCHDOG_H

#define WATCHDOG_NAME "alluxio-fuse-rescuer"

/* Once @point is mounted; from the thread that lives as long as the process. */
void watchdog_start(const char *point);
/* What that process does, as a program named WATCHDOG_NAME: @connection and @served_pid are the numbers of the
 * mount's connection and process. Returns its exit status, when that process has ended. */
int watchdog_main(const char *connection, const char *served_pid);

#endif
