/* What /proc/PID/status says of a thread or process (proc(5)). One that has ended, or that lives where this process
 * cannot see it, has 0 and false. Thread: any. */
#ifndef ALX_FUSE_PROC_H
#define ALX_FUSE_PROC_H

#include <stdbool.h>
#include <sys/types.h>

pid_t proc_process_of(pid_t thread);
/* Has it crashed? Then its threads wait for each other, whether a core is written or not, and none has died. */
bool proc_is_dumping(pid_t process);
/* Will it die as soon as it leaves the kernel? */
bool proc_is_killed(pid_t thread);

#endif
