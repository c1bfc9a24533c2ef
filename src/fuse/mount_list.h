/* The alluxio-fuse mounts on this host: the kernel's mount table, and a record that each mount
 * process writes (PID, mount point, path). Thread: one. */
#ifndef ALX_FUSE_MOUNT_LIST_H
#define ALX_FUSE_MOUNT_LIST_H

#include <stdbool.h>
#include <sys/types.h>

#include "common/base/path.h"
#include "common/base/status.h"

#define MOUNTS_TYPE "fuse.alluxio-fuse"

struct kernel_mount {
    char point[PATH_BUFFER_BYTES];
    char source[256];
    char options[1024];
};
/* Calls @visit for each mount of our type, until it returns false. */
void mounts_for_each(bool (*visit)(void *context, const struct kernel_mount *mount), void *context);
bool mounts_is_mounted(const char *point);

struct mount_record {
    pid_t pid;
    char point[PATH_BUFFER_BYTES];
    char path[PATH_BUFFER_BYTES];
};
/* Best effort: without a record, `stat` omits the mount and `umount` does not know its PID. */
void mount_record_write(const struct mount_record *record);
void mount_record_remove(const char *point);
/* Return false if there is no record, or if its process has exited. */
bool mount_record_read(const char *point, struct mount_record *out);
void mount_records_for_each(void (*visit)(const struct mount_record *record));

/* Check that @point can be mounted on. A mount left by a dead process is unmounted, with a message
 * on standard output. @nonempty: accept a directory that has entries. Errors: NOT_FOUND,
 * FAILED_PRECONDITION, ALREADY_EXISTS. */
ALX_MUST_USE enum alx_code mounts_prepare(const char *point, bool nonempty, struct alx_error *err);
/* FAILED_PRECONDITION: the directory @point has entries. */
ALX_MUST_USE enum alx_code mounts_check_empty(const char *point, struct alx_error *err);
/* Set or clear the immutable attribute (chattr +i) of the bare directory @point. While it is set,
 * not even root can create an entry there, or remove the directory. The attribute outlives this
 * process and a reboot. *out_changed: false if it already had that value.
 *
 * ALREADY_EXISTS       @point is mounted, so the bare directory cannot be reached
 * PERMISSION_DENIED    the process lacks CAP_LINUX_IMMUTABLE
 * FAILED_PRECONDITION  the file system has no such attribute */
ALX_MUST_USE enum alx_code mounts_set_immutable(const char *point, bool immutable,
                                                bool *out_changed, struct alx_error *err);
/* Unmount @point. With @lazy, detach it even while it is in use. */
ALX_MUST_USE enum alx_code mounts_unmount(const char *point, bool lazy, struct alx_error *err);

#endif
