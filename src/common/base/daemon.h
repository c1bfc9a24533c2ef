/* Common setup of daemons, which run in the foreground: signals and sd_notify. */
#ifndef ALX_BASE_DAEMON_H
#define ALX_BASE_DAEMON_H

#include "common/base/status.h"

/* Block SIGINT, SIGTERM, SIGHUP, SIGUSR1 in this thread and all it starts afterwards, ignore
 * SIGPIPE and SIGIO, raise RLIMIT_NOFILE to its hard limit, name the process. Call first, before
 * any thread starts. */
void daemon_init(const char *name);

/* Wait until SIGINT or SIGTERM, and return its number; SIGHUP reopens the log. */
int daemon_wait(void);

/* Send "READY=1", "STATUS=..." or "STOPPING=1" to systemd. A no-op without NOTIFY_SOCKET. */
void daemon_notify(const char *state);

/* The commit that the program was built from, or "" if unknown. main() sets it before threads
 * start; compiling it into a library would relink all tests on every commit. @revision must stay
 * valid forever. */
void daemon_set_revision(const char *revision);
const char *daemon_revision(void);

#endif
