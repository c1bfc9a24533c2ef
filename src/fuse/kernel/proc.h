/* Fields of /proc/PID/status; see proc(5). The result is 0 or false for a process that has exited
 * or is not visible from here. Thread: any. */
#ifndef ALX_FUSE_PROC_H
#define ALX_FUSE_PROC_H

#include <stdbool.h>
#include <sys/types.h>

pid_t proc_process_of(pid_t thread);
/* Return true if @process has crashed. Its threads then wait for each other, whether or not a core
 * is written, and none has exited yet. */
bool proc_is_dumping(pid_t process);
/* Return true if @thread will die as soon as it leaves the kernel. */
bool proc_is_killed(pid_t thread);

#endif
