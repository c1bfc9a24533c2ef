/* Whose close(2) is the one that completes a file: what /proc tells of the descriptors of the
 * process that closes. */
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fuse/kernel/proc.h"
#include "fuse/write/write_internal.h"

#define FDS_LOOKED_AT 256u
#define SINGLE_MAX 8u /* closes in a row after which a process is taken at its word */

/* The number that the kernel shows for the inode of a descriptor for writing; 0: it is not for
 * writing, or nothing is shown (before Linux 5.14). */
static int64_t inode_written(int directory, const char *fd)
{
    char path[NAME_MAX + 16], text[512];
    const char *flags, *inode;
    ssize_t got;
    int info;

    (void)snprintf(path, sizeof(path), "../fdinfo/%s", fd);
    info = openat(directory, path, O_RDONLY | O_CLOEXEC);
    if (info < 0) {
        return 0;
    }
    got = read(info, text, sizeof(text) - 1);
    (void)close(info);
    text[got < 0 ? 0 : got] = '\0';
    flags = strstr(text, "\nflags:");
    inode = strstr(text, "\nino:");
    return flags == NULL || inode == NULL || (strtol(flags + 7, NULL, 8) & O_ACCMODE) == O_RDONLY
               ? 0
               : strtoll(inode + 5, NULL, 10);
}

/* Under handle->lock. The kernel may still show the number of the file before this one. */
static bool is_this_file(const struct writer_handle *handle, int64_t inode)
{
    int64_t number;

    node_lock(handle->writers->nodes, handle->node);
    number = handle->node->use->number;
    node_unlock(handle->writers->nodes, handle->node);
    return inode != 0 &&
           (inode == alx_file_status(handle->file)->file_id || inode == handle->first_id ||
            inode == number || (handle->old != NULL && inode == handle->old->file_id));
}

/* Under handle->lock. Has the process another descriptor to write this file (a shell's
 * redirection)? Then its close(2) follows, and what is written through it until then. A process
 * that cannot be looked into, or has very many, has none: completing too early costs time, too late
 * may cost the file. Only links and numbers are read: a stat(2) would come back to us. */
static bool is_open_elsewhere(const struct writer_handle *handle, pid_t pid)
{
    const char *name = strrchr(handle->path, '/') + 1;
    size_t name_bytes = strlen(name);
    char link[PATH_BUFFER_BYTES + 16];
    struct dirent *entry;
    bool found = false;
    DIR *fds;

    (void)snprintf(link, sizeof(link), "/proc/%d/fd", (int)pid);
    fds = opendir(link);
    if (fds == NULL) {
        return false;
    }
    for (unsigned i = 0; !found && i < FDS_LOOKED_AT && (entry = readdir(fds)) != NULL; i++) {
        ssize_t bytes = readlinkat(dirfd(fds), entry->d_name, link, sizeof(link));

        found = bytes > (ssize_t)name_bytes &&
                memcmp(link + bytes - name_bytes, name, name_bytes) == 0 &&
                link[(size_t)bytes - name_bytes - 1] == '/' &&
                is_this_file(handle, inode_written(dirfd(fds), entry->d_name));
    }
    (void)closedir(fds);
    return found;
}

/* The same, for an empty private file: to be wrong costs time there, not the file, and a program that
 * makes many of them closes each once. */
static bool is_empty_one_open_elsewhere(const struct writer_handle *handle, pid_t pid)
{
    _Atomic uint64_t *last = &handle->writers->single_closer;
    uint64_t seen = atomic_load_explicit(last, memory_order_relaxed);
    uint64_t count = seen >> 32 == (uint64_t)(uint32_t)pid ? seen & UINT32_MAX : 0;
    bool elsewhere = count < SINGLE_MAX && is_open_elsewhere(handle, pid);

    if (elsewhere || count < SINGLE_MAX) {
        atomic_store_explicit(last, (uint64_t)(uint32_t)pid << 32 | (elsewhere ? 0 : count + 1),
                              memory_order_relaxed);
    }
    return elsewhere;
}

bool writer_completes(const struct writer_handle *handle, pid_t pid)
{
    bool staging = !handle->completed && alx_file_fd(handle->file) >= 0;
    bool others = !handle->completed && !handle->shared && pid != handle->opener;
    pid_t opener = others ? proc_process_of(handle->opener) : 0;

    /* Children close what they inherit, while their parent goes on writing. But who writes after the
     * parent has closed, or opened the file himself, is done with it. Whose thread it was that has ended
     * since, nobody knows. */
    if (opener != 0 && proc_process_of(pid) != opener) {
        return false;
    }
    /* A private file with data can be written on at a price, so it is not looked for others before
     * that happens; what goes to a worker cannot, and an empty one is often about to be moved. */
    if (staging) {
        return alx_file_length(handle->file) > 0 || !is_empty_one_open_elsewhere(handle, pid);
    }
    return !is_open_elsewhere(handle, pid);
}
