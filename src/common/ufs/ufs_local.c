/* Local driver: namespace operations on any POSIX file system (disk, NFS, FUSE).
 *
 * All paths are resolved relative to a descriptor of the root, so the root's length does not count
 * against PATH_MAX. Each call reopens the root. This picks up a late mount or a remount, and does
 * not keep the file system busy. Symbolic links below the root are never followed, so a recursive
 * delete stays inside its tree. Changes are synced to their directory before returning, because the
 * master's journal relies on them.
 *
 * Failure modes: a missing root (every call is UNAVAILABLE until it returns), denied permissions, a
 * full disk, and entries that appear or vanish during a listing. */
#include "common/ufs/ufs_local_internal.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/times.h"
#include "common/ufs/ufs_posix.h"
#include "common/ufs/ufs_users.h"

#define LISTING_BYTES 32768u /* getdents64 buffer size */

static struct local_ufs *local_of(struct ufs *ufs)
{
    return container_of(ufs, struct local_ufs, base);
}

void local_close_fd(int fd)
{
    int error = errno;

    if (fd >= 0) {
        (void)close(fd);
    }
    errno = error;
}

int local_for_each_entry(int dir_fd, local_entry_fn visit, void *context)
{
    _Alignas(struct dirent64) char buffer[LISTING_BYTES];

    for (;;) {
        ssize_t bytes = getdents64(dir_fd, buffer, sizeof(buffer));

        if (bytes < 0 && errno == EINTR) {
            continue;
        }
        if (bytes == 0 || (bytes < 0 && errno == ENOENT)) { /* ENOENT: removed while being read */
            return 0;
        }
        if (bytes < 0) {
            return -1;
        }
        for (ssize_t at = 0; at < bytes;) {
            const struct dirent64 *entry = (const struct dirent64 *)(const void *)(buffer + at);

            at += entry->d_reclen;
            if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
                !visit(context, dir_fd, entry)) {
                return 0;
            }
        }
    }
}

/* --- The root --- */

int local_open_root(struct local_ufs *ufs)
{
    int fd = open(ufs->root, O_PATH | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0) {
        errno = errno == ENOENT || errno == ENOTDIR || errno == ESTALE ? LOCAL_ROOT_MISSING : errno;
        return -1;
    }
    return fd;
}

/* Close the root, preserving errno, except that ESTALE (NFS) becomes LOCAL_ROOT_MISSING. */
static void close_root(int root_fd)
{
    local_close_fd(root_fd);
    if (errno == ESTALE) {
        errno = LOCAL_ROOT_MISSING;
    }
}

/* Fallback for local_open_plain(): open one component at a time. */
static int walk_plain(int dir_fd, const char *relative, int flags)
{
    char name[LIMIT_NAME_BYTES + 1];
    int fd = dir_fd;

    for (const char *slash; (slash = strchr(relative, '/')) != NULL; relative = slash + 1) {
        size_t bytes = (size_t)(slash - relative);
        int above = fd;

        if (bytes <= LIMIT_NAME_BYTES) {
            memcpy(name, relative, bytes);
            name[bytes] = '\0';
            fd = openat(above, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        } else {
            fd = -1;
            errno = ENAMETOOLONG;
        }
        local_close_fd(above == dir_fd ? -1 : above);
        if (fd < 0) {
            return -1;
        }
    }
    int last = openat(fd, relative, flags | O_NOFOLLOW);

    local_close_fd(fd == dir_fd ? -1 : fd);
    return last;
}

int local_open_plain(int dir_fd, const char *relative, int flags)
{
    const struct open_how how = {.flags = (uint64_t)(unsigned)flags,
                                 .resolve = RESOLVE_NO_SYMLINKS};
    /* glibc has no wrapper. */
    int fd = (int)syscall(SYS_openat2, dir_fd, relative, &how, sizeof(how));

    /* openat2 needs Linux 5.6, and older container runtimes reject it with EPERM. */
    return fd < 0 && (errno == ENOSYS || errno == EPERM) ? walk_plain(dir_fd, relative, flags) : fd;
}

static int open_directory(int dir_fd, const char *relative)
{
    return local_open_plain(dir_fd, relative, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

int local_openat(struct local_ufs *ufs, const char *path, int flags)
{
    int root_fd = local_open_root(ufs);
    int fd = root_fd < 0 ? -1 : local_open_plain(root_fd, local_relative(path), flags);

    fd = root_fd < 0 ? -1 : local_check_mount(ufs, root_fd, fd, path);
    if (fd < 0 && errno == LOCAL_UNMOUNTED && (flags & (O_PATH | O_DIRECTORY)) == O_PATH) {
        /* An automount may have expired. Only opening it as a directory remounts it. */
        fd = local_open_plain(root_fd, local_relative(path), flags | O_DIRECTORY);
        fd = local_check_mount(ufs, root_fd, fd, path);
    }
    close_root(root_fd);
    return fd;
}

const char *local_relative(const char *path)
{
    return path[1] == '\0' ? "." : path + 1;
}

enum alx_code local_fail(struct local_ufs *ufs, int error, const char *verb, const char *path,
                         struct alx_error *err)
{
    const char *root = strcmp(ufs->root, "/") == 0 ? "" : ufs->root;
    char mount[PATH_BUFFER_BYTES];

    if (error == LOCAL_ROOT_MISSING) {
        return alx_fail(err, ALX_UNAVAILABLE,
                        "%s %.200s: the under file system %.200s is not there", verb, path,
                        ufs->root);
    }
    if (error == LOCAL_UNMOUNTED) {
        local_mount_path(ufs, path, mount);
        return alx_fail(err, ALX_UNAVAILABLE,
                        "%s %.200s: the under file system %.200s%.200s is not mounted any more",
                        verb, path, mount[1] == '\0' ? ufs->root : root,
                        mount[1] == '\0' ? "" : mount);
    }
    if (error == ENOTDIR) {
        return alx_fail_posix(err, ALX_NOT_FOUND, ENOTDIR,
                              "%s %.150s%.250s: a parent is not a directory", verb, root, path);
    }
    if (error == ELOOP) {
        return alx_fail_posix(err, ALX_NOT_FOUND, ENOTDIR,
                              "%s %.150s%.250s: it is a symbolic link, or lies behind one", verb,
                              root, path);
    }
    if (error == EACCES || error == EPERM) {
        return alx_from_errno(err, error, "%s %.150s%.200s as user %ju, group %ju", verb, root,
                              path, (uintmax_t)geteuid(), (uintmax_t)getegid());
    }
    return alx_from_errno(err, error, "%s %.150s%.250s", verb, root, path);
}

static const char *special_kind(mode_t mode)
{
    switch (mode & S_IFMT) {
    case S_IFIFO:
        return "FIFO";
    case S_IFSOCK:
        return "socket";
    case S_IFCHR:
        return "character device";
    case S_IFBLK:
        return "block device";
    default:
        return "special file";
    }
}

enum alx_code local_fail_special(const struct local_ufs *ufs, const struct stat *st,
                                 const char *path, struct alx_error *err)
{
    return alx_fail(err, ALX_FAILED_PRECONDITION,
                    "%.150s%.250s is a %s: only files, directories and links can be used",
                    ufs->root, path, special_kind(st->st_mode));
}

static enum alx_code local_open(const char *scheme, const char *root,
                                const struct ufs_option *options, size_t option_count,
                                struct ufs **out_ufs, struct alx_error *err)
{
    struct local_ufs *ufs;
    size_t length = strlen(root);
    int fd;

    (void)scheme;
    /* The local driver uses no mount options. */
    (void)options;
    (void)option_count;
    while (length > 1 && root[length - 1] == '/') {
        length--;
    }
    if (root[0] != '/') {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "the URI of a local directory needs an absolute path without a host, as "
                        "in file:///data; this names \"%.200s\"",
                        root);
    }
    if (length > LIMIT_PATH_BYTES) {
        return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                              "the path of a local directory has %zu bytes, allowed are %u", length,
                              LIMIT_PATH_BYTES);
    }
    ufs = calloc(1, sizeof(*ufs));
    if (ufs == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening %.200s: out of memory", root);
    }
    memcpy(ufs->root, root, length);
    fd = open(ufs->root, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        int error = errno;
        enum alx_code code =
            error == ENOTDIR
                ? alx_fail_posix(err, ALX_FAILED_PRECONDITION, ENOTDIR,
                                 "the under file system %.300s is not a directory", ufs->root)
                : alx_from_errno(err, error, "opening the under file system %.300s", ufs->root);

        free(ufs);
        return code;
    }
    (void)close(fd);
    local_mounts_init(&ufs->mounts);
    *out_ufs = &ufs->base;
    return ALX_OK;
}

static void local_close(struct ufs *base)
{
    struct local_ufs *ufs = local_of(base);

    local_mounts_deinit(&ufs->mounts);
    free(ufs);
}

int local_stat_path(struct local_ufs *ufs, const char *path, int flags, struct stat *out)
{
    int fd = local_openat(ufs, path, O_PATH | O_NOFOLLOW | O_CLOEXEC | flags);
    int result = fd < 0 ? -1 : fstat(fd, out);

    local_close_fd(fd);
    return result;
}

/* Retry the lookup after opening the parent, which makes NFS revalidate a cached negative entry. */
static int stat_via_parent(struct local_ufs *ufs, const char *path, struct stat *out)
{
    const char *name;
    int fd = local_open_parent(ufs, local_relative(path), false, &name);
    int result = fd < 0 ? -1 : fstatat(fd, name, out, AT_SYMLINK_NOFOLLOW);

    local_close_fd(fd);
    return result;
}

static enum alx_code local_stat(struct ufs *base, const char *path, struct ufs_status *out,
                                struct alx_error *err)
{
    struct local_ufs *ufs = local_of(base);
    struct stat st;

    if (local_stat_path(ufs, path, 0, &st) != 0 &&
        (errno != ENOENT || stat_via_parent(ufs, path, &st) != 0)) {
        return local_fail(ufs, errno, "looking up", path, err);
    }
    if (!ufs_posix_status(&st, out)) {
        return local_fail_special(ufs, &st, path, err);
    }
    return ALX_OK;
}

static enum alx_code local_read_link(struct ufs *base, const char *path, char *out,
                                     struct alx_error *err)
{
    struct local_ufs *ufs = local_of(base);
    int fd = local_openat(ufs, path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    ssize_t bytes = fd < 0 ? -1 : readlinkat(fd, "", out, LIMIT_PATH_BYTES);

    local_close_fd(fd);
    if (bytes < 0) { /* also ENOENT if it is not a link */
        return local_fail(ufs, errno, "reading the link", path, err);
    }
    out[bytes] = '\0';
    return ALX_OK;
}

struct listing {
    ufs_visit_fn visit;
    void *context;
    int64_t leftovers_ns; /* temporary files unchanged since this time are leftovers */
    struct local_unmounted *unmounted;
    bool found; /* at least one entry was listed */
    int error;  /* errno of the child that could not be read, or 0 */
    char failed_name[LIMIT_NAME_BYTES + 1];
    char link[LIMIT_PATH_BYTES + 1]; /* target of the current entry */
};

/* Call lstat(2) on an entry and, if it is a link, read its target. */
static int stat_entry(struct listing *listing, int dir_fd, const char *name, struct stat *out)
{
    ssize_t bytes;

    if (fstatat(dir_fd, name, out, AT_SYMLINK_NOFOLLOW) != 0) {
        return -1;
    }
    if (S_ISLNK(out->st_mode)) {
        bytes = readlinkat(dir_fd, name, listing->link, LIMIT_PATH_BYTES);
        if (bytes < 0) {
            errno = errno == EINVAL ? ENOENT : errno; /* no longer a link */
            return -1;
        }
        listing->link[bytes] = '\0';
    }
    return 0;
}

static bool sweep_entry(void *context, int dir_fd, const struct dirent64 *entry)
{
    int fd;

    (void)context;
    if (!ufs_is_temporary(entry->d_name)) {
        return true;
    }
    /* A live writer holds the lock. Use LOCK_SH, because NFS requires a writable descriptor for
     * LOCK_EX. */
    fd = openat(dir_fd, entry->d_name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0) {
        if (flock(fd, LOCK_SH | LOCK_NB) == 0) {
            (void)unlinkat(dir_fd, entry->d_name, 0); /* rmdir(2) will report a failure */
        }
        (void)close(fd);
    } else if (errno == ELOOP) { /* a temporary link, which cannot be locked */
        (void)unlinkat(dir_fd, entry->d_name, 0);
    }
    return true;
}

/* Return true if @name is an unmounted file system. These are listed with their last known
 * status. */
static bool is_unmounted(const struct listing *listing, const char *name)
{
    const struct local_unmounted *unmounted = listing->unmounted;

    while (unmounted != NULL && strcmp(unmounted->name, name) != 0) {
        unmounted = unmounted->next;
    }
    return unmounted != NULL;
}

static void list_unmounted(struct listing *listing, bool keep_going)
{
    for (struct local_unmounted *unmounted; (unmounted = listing->unmounted) != NULL;
         free(unmounted)) {
        listing->unmounted = unmounted->next;
        keep_going =
            keep_going && listing->visit(listing->context, unmounted->name, &unmounted->status);
    }
}

static bool list_entry(void *context, int dir_fd, const struct dirent64 *entry)
{
    struct listing *listing = context;
    struct ufs_status status;
    struct stat st;

    if (is_unmounted(listing, entry->d_name)) {
        return true;
    }
    if (ufs_is_temporary(entry->d_name)) {
        if (fstatat(dir_fd, entry->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
            times_from_timespec(&st.st_ctim) < listing->leftovers_ns) {
            (void)sweep_entry(NULL, dir_fd, entry);
        }
        return true;
    }
    if ((entry->d_type != DT_REG && entry->d_type != DT_DIR && entry->d_type != DT_LNK &&
         entry->d_type != DT_UNKNOWN)) {
        return true;
    }
    if (stat_entry(listing, dir_fd, entry->d_name, &st) != 0) {
        if (errno == ENOENT) { /* vanished meanwhile */
            return true;
        }
        listing->error = errno;
        (void)snprintf(listing->failed_name, sizeof(listing->failed_name), "%s", entry->d_name);
        return false;
    }
    if (!ufs_posix_status(&st, &status)) {
        return true;
    }
    status.link = status.type == UFS_LINK ? listing->link : NULL;
    listing->found = true;
    return listing->visit(listing->context, entry->d_name, &status);
}

static enum alx_code local_list(struct ufs *base, const char *path, ufs_visit_fn visit,
                                void *context, struct alx_error *err)
{
    struct local_ufs *ufs = local_of(base);
    struct listing listing = {.visit = visit, .context = context};
    enum alx_code code = ALX_OK;
    int fd = local_openat(ufs, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0) {
        return local_fail(ufs, errno, "listing", path, err);
    }
    if (base->leftovers_ms > 0) {
        listing.leftovers_ns = times_from_ms(clock_wall_ms(clock_real()) - base->leftovers_ms, 0);
    }
    listing.unmounted = local_find_unmounted(ufs, path);
    if (local_for_each_entry(fd, list_entry, &listing) != 0) {
        code = local_fail(ufs, errno, "listing", path, err);
    } else if (listing.error != 0) {
        code = alx_from_errno(err, listing.error, "listing %.200s: looking up the entry %.200s",
                              path, listing.failed_name);
    }
    list_unmounted(&listing, code == ALX_OK);
    if (listing.found) {
        local_mount_found(ufs, path);
    }
    (void)close(fd);
    return code;
}

int local_sync_dir(int dir_fd)
{
    /* EINVAL: the file system does not support fsync(2) on directories. */
    return fsync(dir_fd) == 0 || errno == EINVAL ? 0 : -1;
}

/* Create the directory unless the name exists, and sync its parent. Returns 0, or -1 with errno. */
static int make_dir(int dir_fd, const char *name, bool *out_made)
{
    *out_made = mkdirat(dir_fd, name, UFS_LOCAL_PARENT_MODE) == 0;
    if (!*out_made) {
        return errno == EEXIST ? 0 : -1;
    }
    return local_sync_dir(dir_fd);
}

/* Create all ancestors of @relative and open its parent. Returns -1 with errno if a non-directory
 * is in the way. */
static int make_parents(int root_fd, const char *relative)
{
    char name[LIMIT_NAME_BYTES + 1];
    int fd = open_directory(root_fd, ".");

    for (const char *slash; fd >= 0 && (slash = strchr(relative, '/')) != NULL;
         relative = slash + 1) {
        int above = fd;
        bool made;

        memcpy(name, relative, (size_t)(slash - relative));
        name[slash - relative] = '\0';
        fd = make_dir(above, name, &made) == 0 ? open_directory(above, name) : -1;
        local_close_fd(above);
    }
    return fd;
}

int local_open_parent(struct local_ufs *ufs, const char *relative, bool make, const char **out_name)
{
    const char *slash = strrchr(relative, '/');
    char parent[1 + PATH_BUFFER_BYTES] = "/";
    int root_fd = local_open_root(ufs);
    int fd;

    if (root_fd < 0) {
        return -1;
    }
    if (slash != NULL) {
        memcpy(parent + 1, relative, (size_t)(slash - relative));
        parent[1 + (slash - relative)] = '\0';
    }
    fd = open_directory(root_fd, local_relative(parent));
    fd = local_check_mount(ufs, root_fd, fd, parent);
    if (fd < 0 && errno == ENOENT && make) {
        fd = make_parents(root_fd, relative);
    }
    close_root(root_fd);
    *out_name = slash != NULL ? slash + 1 : relative;
    return fd;
}

/* Set owner and group. Returns 0, or -1 with errno. On EPERM, *out_why is the reason. */
static int apply_owner(int dir_fd, const char *name, const struct ufs_attributes *attributes,
                       const char **out_why)
{
    uid_t uid = (uid_t)-1;
    gid_t gid = (gid_t)-1;
    bool known = (attributes->owner == NULL || ufs_user_id(attributes->owner, &uid)) &
                 (attributes->group == NULL || ufs_group_id(attributes->group, &gid));

    *out_why = "this host does not know the user or group";
    if (!known && attributes->owner_required) {
        errno = EPERM;
        return -1;
    }
    if ((uid != (uid_t)-1 || gid != (gid_t)-1) &&
        fchownat(dir_fd, name, uid, gid, AT_SYMLINK_NOFOLLOW) != 0) {
        *out_why = "chown needs privileges and a file system with owners";
        errno = errno == EINVAL || errno == EOPNOTSUPP ? EPERM : errno;
        return -1;
    }
    errno = EPERM;
    return known ? 0 : -1;
}

int local_apply(int dir_fd, const char *name, const struct ufs_attributes *attributes)
{
    bool owned = attributes->owner != NULL && attributes->group != NULL;
    const char *why;

    /* Set the owner before the mode, because chown(2) clears set-user-ID. */
    if (apply_owner(dir_fd, name, attributes, &why) != 0) {
        static _Atomic long long last_ms;

        if (errno != EPERM || attributes->owner_required) {
            return -1;
        }
        owned = false;
        if (log_every(&last_ms, 10000)) {
            LOG_WARN("event=owner_not_in_ufs file=%s owner=%s group=%s reason=\"%s\" "
                     "action=kept_in_namespace",
                     log_text(name), log_text(attributes->owner == NULL ? "" : attributes->owner),
                     log_text(attributes->group == NULL ? "" : attributes->group), why);
        }
    }
    if (attributes->mode != -1) {
        mode_t set_ids = owned ? 0 : S_ISUID | S_ISGID; /* or it would run as the daemon's user */

        if (fchmodat(dir_fd, name, (mode_t)attributes->mode & ~set_ids, AT_SYMLINK_NOFOLLOW) != 0) {
            return -1;
        }
    }
    if (attributes->mtime_ns != UFS_TIME_UNCHANGED) {
        struct timespec times[2] = {{.tv_nsec = UTIME_OMIT},
                                    times_to_timespec(attributes->mtime_ns)};

        if (utimensat(dir_fd, name, times, AT_SYMLINK_NOFOLLOW) != 0) {
            return -1;
        }
    }
    return 0;
}

static enum alx_code local_mkdir(struct ufs *base, const char *path,
                                 const struct ufs_attributes *attributes, struct alx_error *err)
{
    struct local_ufs *ufs = local_of(base);
    enum alx_code code = ALX_OK;
    const char *name;
    struct stat st;
    bool made;
    int fd = local_open_parent(ufs, local_relative(path), true, &name);

    if (fd < 0 || make_dir(fd, name, &made) != 0) {
        code = local_fail(ufs, errno, "making the directory", path, err);
    } else if (made && local_apply(fd, name, attributes) != 0) {
        code = local_fail(ufs, errno, "setting the attributes of", path, err);
    } else if (!made && fstatat(fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
        code = local_fail(ufs, errno, "looking up", path, err);
    } else if (!made && !S_ISDIR(st.st_mode)) {
        code = alx_fail_posix(err, ALX_ALREADY_EXISTS, EEXIST,
                              "making the directory %.300s: a file has this name", path);
    }
    local_close_fd(fd);
    return code;
}

/* Create a link under a temporary name, set its attributes and rename it. Returns 0, or -1 with
 * errno. */
static int make_link(int dir_fd, const char *target, const char *name,
                     const struct ufs_attributes *attributes)
{
    char temporary[UFS_TEMPORARY_BYTES];
    int error = 0;

    ufs_random_name(temporary);
    if (symlinkat(target, dir_fd, temporary) != 0) {
        return -1;
    }
    if (local_apply(dir_fd, temporary, attributes) != 0 ||
        renameat(dir_fd, temporary, dir_fd, name) != 0) {
        error = errno;
        (void)unlinkat(dir_fd, temporary, 0); /* on failure, a later sweep removes it */
    }
    errno = error;
    return error == 0 ? local_sync_dir(dir_fd) : -1;
}

static enum alx_code local_symlink(struct ufs *base, const char *target, const char *path,
                                   const struct ufs_attributes *attributes, struct alx_error *err)
{
    struct local_ufs *ufs = local_of(base);
    struct ufs_attributes own = *attributes;
    enum alx_code code = ALX_OK;
    const char *name;
    int fd = local_open_parent(ufs, local_relative(path), true, &name);

    own.mode = -1;
    if (fd < 0 || make_link(fd, target, name, &own) != 0) {
        code = local_fail(ufs, errno, "making the link", path, err);
    }
    local_close_fd(fd);
    return code;
}

static int remove_directory(int parent_fd, const char *name)
{
    struct stat st;
    int fd;

    if (unlinkat(parent_fd, name, AT_REMOVEDIR) == 0) {
        return 0;
    }
    if (errno == ENOTDIR && fstatat(parent_fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
        S_ISLNK(st.st_mode)) {
        return unlinkat(parent_fd, name, 0); /* a link has replaced the directory */
    }
    if (errno != ENOTEMPTY && errno != EEXIST) {
        return -1;
    }
    fd = openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0) {
        /* Remove leftovers of dead writers. rmdir(2) will report a failure. */
        (void)local_for_each_entry(fd, sweep_entry, NULL);
        (void)close(fd);
    }
    return unlinkat(parent_fd, name, AT_REMOVEDIR);
}

static enum alx_code local_remove(struct ufs *base, const char *path, enum ufs_type type,
                                  bool durable, struct alx_error *err)
{
    struct local_ufs *ufs = local_of(base);
    enum alx_code code = ALX_OK;
    const char *name;
    int fd = local_open_parent(ufs, local_relative(path), false, &name);

    if (fd < 0) {
        return local_fail(ufs, errno, "deleting", path, err);
    }
    if ((type == UFS_DIRECTORY ? remove_directory(fd, name) : unlinkat(fd, name, 0)) != 0) {
        code = errno == ENOTDIR ? alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENOTDIR,
                                                 "deleting %.300s: it is not a directory", path)
                                : local_fail(ufs, errno, "deleting", path, err);
    } else if (durable && local_sync_dir(fd) != 0) {
        code = local_fail(ufs, errno, "syncing the directory of", path, err);
    }
    (void)close(fd);
    return code;
}

static enum alx_code local_rename(struct ufs *base, const char *from, const char *to,
                                  struct alx_error *err)
{
    struct local_ufs *ufs = local_of(base);
    enum alx_code code = ALX_OK;
    const char *from_name, *to_name;
    size_t above = (size_t)(strrchr(to, '/') - to) + 1;
    bool same_dir = strncmp(from, to, above) == 0 && strchr(from + above, '/') == NULL;
    int from_fd = local_open_parent(ufs, local_relative(from), false, &from_name);
    int to_fd;

    if (from_fd < 0) {
        return local_fail(ufs, errno, "renaming", from, err);
    }
    to_name = to + above;
    to_fd = same_dir ? from_fd : local_open_parent(ufs, local_relative(to), false, &to_name);
    if (to_fd < 0) {
        code = local_fail(ufs, errno, "renaming to", to, err);
    } else if (renameat(from_fd, from_name, to_fd, to_name) != 0) {
        code = local_fail(ufs, errno, "renaming", from, err);
    } else {
        local_mount_renamed(ufs, from, to);
        /* Sync the destination first, so that a power failure may leave both names but never
         * neither. */
        if (local_sync_dir(to_fd) != 0 || (!same_dir && local_sync_dir(from_fd) != 0)) {
            code = local_fail(ufs, errno, "syncing the directories of", to, err);
        }
    }
    local_close_fd(same_dir ? -1 : to_fd);
    (void)close(from_fd);
    return code;
}

static enum alx_code set_attributes_at(struct local_ufs *ufs, int dir_fd, const char *name,
                                       const char *path, const struct ufs_attributes *attributes,
                                       struct alx_error *err)
{
    struct ufs_attributes own = *attributes;
    struct stat st;

    /* Report a missing path even if there is nothing to change. */
    if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
        return local_fail(ufs, errno, "looking up", path, err);
    }
    if (S_ISLNK(st.st_mode)) {
        own.mode = -1;
    } else if (!S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode)) {
        return local_fail_special(ufs, &st, path, err);
    }
    if (local_apply(dir_fd, name, &own) == 0) {
        return ALX_OK;
    }
    if (errno == EPERM && attributes->owner_required) {
        return alx_fail(err, ALX_PERMISSION_DENIED,
                        "owner \"%.60s\", group \"%.60s\" cannot be set: unknown on this host, "
                        "or it needs privileges",
                        attributes->owner == NULL ? "" : attributes->owner,
                        attributes->group == NULL ? "" : attributes->group);
    }
    return local_fail(ufs, errno, "setting the attributes of", path, err);
}

static enum alx_code local_set_attributes(struct ufs *base, const char *path,
                                          const struct ufs_attributes *attributes,
                                          struct alx_error *err)
{
    struct local_ufs *ufs = local_of(base);
    const char *name;
    int fd = local_open_parent(ufs, local_relative(path), false, &name);
    enum alx_code code = fd < 0 ? local_fail(ufs, errno, "looking up", path, err)
                                : set_attributes_at(ufs, fd, name, path, attributes, err);

    local_close_fd(fd);
    return code;
}

/* Multiply, returning -1 on overflow. Some network file systems report sizes near 2^64. */
static int64_t blocks_to_bytes(uint64_t blocks, uint64_t block_bytes)
{
    int64_t bytes;

    return __builtin_mul_overflow(blocks, block_bytes, &bytes) ? -1 : bytes;
}

static enum alx_code local_space(struct ufs *base, int64_t *out_total_bytes,
                                 int64_t *out_used_bytes, struct alx_error *err)
{
    struct local_ufs *ufs = local_of(base);
    int fd = local_openat(ufs, "/", O_PATH | O_DIRECTORY | O_CLOEXEC), result;
    struct statvfs space;

    do {
        result = fd < 0 ? -1 : fstatvfs(fd, &space);
    } while (result != 0 && errno == EINTR);
    close_root(fd);
    if (result != 0) {
        return local_fail(ufs, errno, "getting the free space of", "/", err);
    }
    *out_total_bytes = blocks_to_bytes(space.f_blocks, space.f_frsize);
    *out_used_bytes = space.f_blocks >= space.f_bfree
                          ? blocks_to_bytes(space.f_blocks - space.f_bfree, space.f_frsize)
                          : -1;
    return ALX_OK;
}

/* Only the root can be checked: other paths need not exist yet. */
static enum alx_code local_check_writable(struct ufs *base, const char *path, struct alx_error *err)
{
    struct local_ufs *ufs = local_of(base);
    int fd, error;

    if (strcmp(path, "/") != 0) {
        return ALX_OK;
    }
    fd = local_openat(ufs, "/", O_PATH | O_DIRECTORY | O_CLOEXEC);
    error = fd >= 0 && faccessat(fd, ".", W_OK | X_OK, 0) == 0 ? 0 : errno;
    close_root(fd);
    if (error == EACCES || error == EPERM || error == EROFS) {
        return alx_fail(err, ALX_PERMISSION_DENIED, "writing to %.300s: %s", ufs->root,
                        strerror(error));
    }
    return error == 0 ? ALX_OK : local_fail(ufs, error, "checking access to", "/", err);
}

const struct ufs_driver ufs_local_driver = {
    .can = {.changes = true,
            .renames = true,
            .directories = true,
            .owners = true,
            .modes = true,
            .times = true,
            .links = true,
            .grows = true},
    .may_hang = true,
    .open = local_open,
    .close = local_close,
    .stat = local_stat,
    .list = local_list,
    .read_link = local_read_link,
    .covered = local_covered,
    .end_cover = local_end_cover,
    .watch = local_watch_open,
    .watch_wait = local_watch_wait,
    .watch_close = local_watch_close,
    .open_reader = local_open_reader,
    .pread = local_pread,
    .pread_once = local_pread_once,
    .reader_stat = local_file_stat,
    .reader_fd = local_file_fd,
    .reader_close = local_file_close,
    .create = local_create,
    .write = local_write,
    .commit = local_commit,
    .abort = local_abort,
    .append = local_append,
    .mkdir = local_mkdir,
    .symlink = local_symlink,
    .check_writable = local_check_writable,
    .remove = local_remove,
    .rename = local_rename,
    .set_attributes = local_set_attributes,
    .space = local_space,
};
