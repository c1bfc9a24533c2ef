#include "fuse/mount_list.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include <linux/fs.h> /* after sys/mount.h, with which it conflicts in some glibc versions */

/* --- The kernel's mount table --- */

void mounts_for_each(bool (*visit)(void *context, const struct kernel_mount *mount), void *context)
{
    FILE *table = setmntent("/proc/self/mounts", "re");
    char buffer[16384];
    struct mntent entry;

    while (table != NULL && getmntent_r(table, &entry, buffer, sizeof(buffer)) != NULL) {
        struct kernel_mount mount;

        if (strcmp(entry.mnt_type, MOUNTS_TYPE) != 0) {
            continue;
        }
        (void)snprintf(mount.point, sizeof(mount.point), "%s", entry.mnt_dir);
        (void)snprintf(mount.source, sizeof(mount.source), "%s", entry.mnt_fsname);
        (void)snprintf(mount.options, sizeof(mount.options), "%s", entry.mnt_opts);
        if (!visit(context, &mount)) {
            break;
        }
    }
    if (table != NULL) {
        (void)endmntent(table);
    }
}

struct wanted {
    const char *point;
    bool found;
};

static bool match_point(void *context, const struct kernel_mount *mount)
{
    struct wanted *wanted = context;

    wanted->found = strcmp(mount->point, wanted->point) == 0;
    return !wanted->found;
}

bool mounts_is_mounted(const char *point)
{
    struct wanted wanted = {.point = point};

    mounts_for_each(match_point, &wanted);
    return wanted.found;
}

/* --- Records --- */

static bool records_directory(char *out, size_t bytes)
{
    if (geteuid() == 0) {
        (void)snprintf(out, bytes, "/run/alluxio-fuse");
    } else {
        const char *runtime = getenv("XDG_RUNTIME_DIR");

        if (runtime == NULL || runtime[0] != '/') {
            return false;
        }
        (void)snprintf(out, bytes, "%s/alluxio-fuse", runtime);
    }
    return mkdir(out, 0755) == 0 || errno == EEXIST;
}

/* Build the record's path: /mnt/a becomes mnt-a. Different mount points can map to one name ("-"
 * and "/"), so the record also stores its mount point. */
static bool record_path(const char *point, char *out, size_t bytes)
{
    char directory[PATH_BUFFER_BYTES];
    size_t used;

    if (!records_directory(directory, sizeof(directory))) {
        return false;
    }
    used = (size_t)snprintf(out, bytes, "%s/%s", directory, point + 1);
    if (used >= bytes) {
        return false;
    }
    for (char *at = out + strlen(directory) + 1; *at != '\0'; at++) {
        if (*at == '/') {
            *at = '-';
        }
    }
    return true;
}

void mount_record_write(const struct mount_record *record)
{
    char path[PATH_BUFFER_BYTES];
    FILE *file = record_path(record->point, path, sizeof(path)) ? fopen(path, "we") : NULL;

    if (file != NULL) {
        (void)fprintf(file, "%d\n%s\n%s\n", (int)record->pid, record->point, record->path);
        (void)fclose(file);
    }
}

void mount_record_remove(const char *point)
{
    char path[PATH_BUFFER_BYTES];

    if (record_path(point, path, sizeof(path))) {
        (void)unlink(path);
    }
}

static bool read_line(FILE *file, char *out, size_t bytes)
{
    if (fgets(out, (int)bytes, file) == NULL) {
        return false;
    }
    out[strcspn(out, "\n")] = '\0';
    return true;
}

/* Return true if @pid is an alluxio-fuse process. The PID may have been reused. */
static bool is_ours(pid_t pid)
{
    char path[64], name[32] = "";
    FILE *file;

    (void)snprintf(path, sizeof(path), "/proc/%d/comm", (int)pid);
    file = fopen(path, "re");
    if (file != NULL) {
        (void)!read_line(file, name, sizeof(name)); /* empty if the process has exited */
        (void)fclose(file);
    }
    return strcmp(name, "alluxio-fuse") == 0;
}

static bool read_record(const char *path, struct mount_record *out)
{
    FILE *file = fopen(path, "re");
    char pid[32];
    bool read = file != NULL && read_line(file, pid, sizeof(pid)) &&
                read_line(file, out->point, sizeof(out->point)) &&
                read_line(file, out->path, sizeof(out->path));

    if (file != NULL) {
        (void)fclose(file);
    }
    if (!read) {
        return false;
    }
    out->pid = (pid_t)strtol(pid, NULL, 10);
    return out->pid > 0 && is_ours(out->pid);
}

bool mount_record_read(const char *point, struct mount_record *out)
{
    char path[PATH_BUFFER_BYTES];

    return record_path(point, path, sizeof(path)) && read_record(path, out) &&
           strcmp(out->point, point) == 0;
}

void mount_records_for_each(void (*visit)(const struct mount_record *record))
{
    char directory[PATH_BUFFER_BYTES];
    struct dirent *entry;
    DIR *dir;

    if (!records_directory(directory, sizeof(directory)) || (dir = opendir(directory)) == NULL) {
        return;
    }
    while ((entry = readdir(dir)) != NULL) {
        char path[PATH_BUFFER_BYTES];
        struct mount_record record;

        if (entry->d_name[0] != '.' && path_join(directory, entry->d_name, path) &&
            read_record(path, &record) && mounts_is_mounted(record.point)) {
            visit(&record);
        }
    }
    (void)closedir(dir);
}

/* --- The mount point --- */

static bool run_fusermount(const char *point, bool lazy)
{
    pid_t pid = fork();
    int status = -1;

    if (pid == 0) {
        (void)execlp("fusermount3", "fusermount3", lazy ? "-uzq" : "-uq", "--", point,
                     (char *)NULL);
        _exit(127);
    }
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

enum alx_code mounts_unmount(const char *point, bool lazy, struct alx_error *err)
{
    int error;

    if (umount2(point, (lazy ? MNT_DETACH : 0) | UMOUNT_NOFOLLOW) == 0) {
        return ALX_OK;
    }
    error = errno;
    if (error == EPERM && run_fusermount(point, lazy)) { /* the setuid helper, for non-root users */
        return ALX_OK;
    }
    if (error == EBUSY) {
        return alx_fail_posix(err, ALX_FAILED_PRECONDITION, EBUSY,
                              "%s is in use: stop the processes that use it (see fuser -m %s), or "
                              "unmount with -f",
                              point, point);
    }
    return alx_from_errno(err, error, "unmounting %s", point);
}

enum alx_code mounts_check_empty(const char *point, struct alx_error *err)
{
    DIR *dir = opendir(point);
    struct dirent *entry;
    bool empty = true;

    if (dir == NULL) {
        return alx_from_errno(err, errno, "mount point %s", point);
    }
    while (empty && (entry = readdir(dir)) != NULL) {
        empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
    }
    (void)closedir(dir);
    return empty ? ALX_OK
                 : alx_fail(err, ALX_FAILED_PRECONDITION,
                            "mount point %s is not empty: move its content away, mount on "
                            "another directory, or hide the content with -o nonempty",
                            point);
}

enum alx_code mounts_set_immutable(const char *point, bool immutable, bool *out_changed,
                                   struct alx_error *err)
{
    int fd, flags = 0, error = 0;
    bool differs;

    if (mounts_is_mounted(point)) {
        return alx_fail(err, ALX_ALREADY_EXISTS, "%s is mounted", point);
    }
    fd = open(point, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return alx_from_errno(err, errno, "mount point %s", point);
    }
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0) {
        error = errno;
    }
    differs = ((flags & FS_IMMUTABLE_FL) != 0) != immutable;
    flags ^= FS_IMMUTABLE_FL;
    if (error == 0 && differs && ioctl(fd, FS_IOC_SETFLAGS, &flags) != 0) {
        error = errno;
    }
    (void)close(fd);              /* nothing was written */
    if (error == 0 || !differs) { /* a file system without the attribute has none to clear */
        *out_changed = differs;
        return ALX_OK;
    }
    if (error == EPERM || error == EACCES) {
        return alx_fail(err, ALX_PERMISSION_DENIED,
                        "changing the immutable attribute of %s needs CAP_LINUX_IMMUTABLE (root)",
                        point);
    }
    if (error == ENOTTY || error == EOPNOTSUPP || error == EINVAL) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "the file system of %s has no immutable attribute", point);
    }
    return alx_from_errno(err, error, "changing the immutable attribute of %s", point);
}

enum alx_code mounts_prepare(const char *point, bool nonempty, struct alx_error *err)
{
    struct stat status;
    struct statfs space;
    int error = stat(point, &status) == 0 ? 0 : errno;

    /* The kernel may serve stat(2) from its cache; statfs(2) always reaches the process. */
    if (error == 0 && mounts_is_mounted(point) && statfs(point, &space) != 0) {
        error = errno;
    }
    /* ECONNABORTED: the process has just died, and the kernel is aborting its requests. */
    if (error == ENOTCONN || error == ECONNABORTED) {
        enum alx_code code = mounts_unmount(point, true, err);

        if (code != ALX_OK) {
            return code;
        }
        (void)printf("%s was left mounted by a process that died: unmounted it.\n", point);
        error = stat(point, &status) == 0 ? 0 : errno;
    }
    if (error == ENOENT) {
        return alx_fail(err, ALX_NOT_FOUND,
                        "mount point %s does not exist: create it (mkdir -p %s)", point, point);
    }
    if (error != 0) {
        return alx_from_errno(err, error, "mount point %s", point);
    }
    if (!S_ISDIR(status.st_mode)) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "mount point %s is not a directory", point);
    }
    if (mounts_is_mounted(point)) {
        return alx_fail(err, ALX_ALREADY_EXISTS,
                        "%s is already mounted: unmount it first (alluxio-fuse umount %s)", point,
                        point);
    }
    return nonempty ? ALX_OK : mounts_check_empty(point, err);
}
