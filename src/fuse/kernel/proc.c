#include "fuse/kernel/proc.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Return the number in the status line that starts with @name. */
static unsigned long long status_number(pid_t pid, const char *name, int base)
{
    char path[32], line[128];
    unsigned long long number = 0;
    FILE *file;

    (void)snprintf(path, sizeof(path), "/proc/%d/status", (int)pid);
    file = fopen(path, "re");
    if (file == NULL) {
        return 0;
    }
    while (fgets(line, sizeof(line), file) != NULL) {
        if (strncmp(line, name, strlen(name)) == 0) {
            number = strtoull(line + strlen(name), NULL, base);
            break;
        }
    }
    (void)fclose(file); /* nothing was written */
    return number;
}

pid_t proc_process_of(pid_t thread)
{
    return (pid_t)status_number(thread, "Tgid:", 10);
}

bool proc_is_dumping(pid_t process)
{
    return status_number(process, "CoreDumping:", 10) == 1;
}

bool proc_is_killed(pid_t thread)
{
    /* The kernel turns any fatal signal without a core dump into a SIGKILL for each thread. */
    return (status_number(thread, "SigPnd:", 16) & (1ull << (SIGKILL - 1))) != 0;
}
