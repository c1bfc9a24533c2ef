/* What every long-running program does: signals, sd_notify, standing in the foreground. */
#ifndef ALX_BASE_DAEMON_H
#define ALX_BASE_DAEMON_H

#include "common/base/status.h"

/* Block SIGINT, SIGTERM, SIGHUP, SIGUSR1 in this thread and all it starts afterwards, ignore
 * SIGPIPE and SIGIO, raise RLIMIT_NOFILE to its hard limit, name the process. Call first, before any
 * thread starts. */
void daemon_init(const char *name);

/* Wait until SIGINT or SIGTERM, and return its number; SIGHUP reopens the log. */
int daemon_wait(void);

/* "READY=1", "STATUS=...", "STOPPING=1" to systemd; nothing without NOTIFY_SOCKET. */
void daemon_notify(const char *state);

/* The commit that the program was built of; "" where it is unknown. main() sets it before there are threads: were
 * it compiled into a library, each commit would link all tests anew. @revision lives for ever. */
void daemon_set_revision(const char *revision);
const char *daemon_revision(void);

#endif
