/* Shared by the files of the local driver: ufs_local.c (the namespace), ufs_local_file.c
 * (contents), ufs_local_mounts.c (of which file systems it consists), ufs_local_watch.c (what others change). */
#ifndef ALX_UFS_UFS_LOCAL_INTERNAL_H
#define ALX_UFS_UFS_LOCAL_INTERNAL_H

#include <dirent.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/path.h"
#include "common/ufs/ufs_driver.h"

#define UFS_LOCAL_PARENT_MODE 0755 /* of directories made on the way; less the umask */

#define LOCAL_FOUND_LEVELS 16u

struct local_mounts {
    pthread_rwlock_t lock;
    struct list_node list; /* of struct local_mount */
    /* Directories in which something was found, and all above them: the hashes of their paths, by their depth. What lies
     * deeper than @found_levels counts as what is above it. */
    struct map found[LOCAL_FOUND_LEVELS];
    size_t found_levels, found_count;
    pthread_mutex_t list_lock;
    int list_fd; /* under that lock: the kernel's list, which tells when it changes; -1: not open yet */
};

struct local_ufs {
    struct ufs base;
    struct local_mounts mounts;
    char root[LIMIT_PATH_BYTES + 1];
};

/* What errno is, for local_fail(), when the root cannot be used, or a file system of the store is away. */
enum { LOCAL_ROOT_MISSING = 0x10000, LOCAL_UNMOUNTED };

/* The root as it is now, for *at() calls: the caller closes it. -1 with errno. Whether it is the right one is
 * asked for what lies below it: local_check_place(). */
int local_open_root(struct local_ufs *ufs);
/* openat(2) of @path, which begins with "/", below the root. No part of it may be a symbolic link
 * (ELOOP or ENOTDIR); only with O_PATH | O_NOFOLLOW the last one may: then it is the link that is
 * opened. */
int local_openat(struct local_ufs *ufs, const char *path, int flags);

/* The same below any directory. */
int local_open_plain(int dir_fd, const char *relative, int flags);

void local_mounts_init(struct local_mounts *mounts);
void local_mounts_deinit(struct local_mounts *mounts);
/* @fd is @path, or -1 where that could not be opened: then what exists of the way to it tells whether it is absent, or
 * lies on a file system that is away. What that one's mount point hides is not the store. Returns @fd, and leaves errno
 * alone; or -1 with errno. */
int local_check_place(struct local_ufs *ufs, int root_fd, int fd, const char *path);
/* Something lies in @directory: what is mounted over it from now on hides that. */
void local_mount_found(struct local_ufs *ufs, const char *directory);
void local_mount_renamed(struct local_ufs *ufs, const char *from, const char *to);
/* The mount point, in the store, of what belongs at @path. */
void local_mount_path(struct local_ufs *ufs, const char *path, char out[PATH_BUFFER_BYTES]);

/* File systems that are away and belong into a directory, as they were. Each is to be freed. */
struct local_away {
    struct local_away *next;
    struct ufs_status status;
    char name[LIMIT_NAME_BYTES + 1];
};
struct local_away *local_find_away(struct local_ufs *ufs, const char *directory);

bool local_covered(struct ufs *ufs, char *out_path);
void local_end_cover(struct ufs *ufs, const char *path);

/* One run through the entries of an open directory; @visit returns false to stop. Returns 0, or -1
 * with errno. */
typedef bool (*local_entry_fn)(void *context, int dir_fd, const struct dirent64 *entry);
int local_for_each_entry(int dir_fd, local_entry_fn visit, void *context);

/* @path relative to the root: "." for "/", "a/b" for "/a/b". */
const char *local_relative(const char *path);

/* "reading /data/a/b: <reason of @error>". ENOTDIR and ELOOP on the way are NOT_FOUND, as the path is
 * absent. */
enum alx_code local_fail(struct local_ufs *ufs, int error, const char *verb, const char *path,
                         struct alx_error *err);

enum alx_code local_fail_special(const struct local_ufs *ufs, const struct stat *st,
                                 const char *path, struct alx_error *err);

/* The parent directory of @relative, opened for *at() calls and fsync(2); parents are made when
 * @make. Returns the descriptor, or -1 with errno; *out_name is the last component, inside
 * @relative. */
int local_open_parent(struct local_ufs *ufs, const char *relative, bool make,
                      const char **out_name);

/* Set what @attributes ask for, of a link its own; 0 or -1 with errno. */
int local_apply(int dir_fd, const char *name, const struct ufs_attributes *attributes);

/* fsync(2) of a directory; 0 or -1 with errno. */
int local_sync_dir(int dir_fd);

bool local_is_temporary(const char *name);

enum alx_code local_watch_open(struct ufs *ufs, const char *path, struct ufs_watch **out_watch,
                               struct alx_error *err);
enum alx_code local_watch_wait(struct ufs_watch *watch, uint32_t timeout_ms, ufs_event_fn visit,
                               void *context, struct alx_error *err);
void local_watch_close(struct ufs_watch *watch);
enum alx_code local_open_reader(struct ufs *ufs, const char *path, struct ufs_reader **out_reader,
                                struct alx_error *err);
enum alx_code local_pread(struct ufs_reader *reader, void *data, size_t length_bytes,
                          uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err);
enum alx_code local_pread_once(struct ufs_reader *reader, void *data, size_t length_bytes,
                               uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err);
enum alx_code local_file_stat(struct ufs_reader *reader, struct ufs_status *out,
                              struct alx_error *err);
int local_file_fd(const struct ufs_reader *reader);
void local_file_close(struct ufs_reader *reader);
enum alx_code local_create(struct ufs *ufs, const char *path,
                           const struct ufs_attributes *attributes, struct ufs_writer **out_writer,
                           struct alx_error *err);
enum alx_code local_write(struct ufs_writer *writer, const void *data, size_t length_bytes,
                          struct alx_error *err);
enum alx_code local_commit(struct ufs_writer *writer, struct ufs_status *out,
                           struct alx_error *err);
void local_abort(struct ufs_writer *writer);
enum alx_code local_append(struct ufs *ufs, const char *path, const struct ufs_status *known,
                           const void *data, size_t length_bytes, int64_t mtime_ns,
                           struct ufs_status *out, struct alx_error *err);

#endif
