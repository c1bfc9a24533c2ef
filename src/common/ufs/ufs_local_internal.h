/* Shared by the local driver's files: ufs_local.c (namespace), ufs_local_file.c (file data),
 * ufs_local_mounts.c (mount tracking) and ufs_local_watch.c (change notification). */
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

#define UFS_LOCAL_PARENT_MODE 0755 /* for implicitly created parents, before the umask */

#define LOCAL_FOUND_LEVELS 16u

struct local_mounts {
    pthread_rwlock_t lock;
    struct list_node list; /* of struct local_mount */
    /* Path hashes, by depth, of the directories in which entries were found and of their ancestors.
     * A directory deeper than @found_levels is represented by its ancestor. */
    struct map found[LOCAL_FOUND_LEVELS];
    size_t found_levels, found_count;
    pthread_mutex_t list_lock;
    int list_fd; /* under list_lock: mountinfo, polled for changes; -1 if not open yet */
};

struct local_ufs {
    struct ufs base;
    struct local_mounts mounts;
    char root[LIMIT_PATH_BYTES + 1];
};

/* Private errno values for local_fail(): the root is unusable, or a file system of the UFS was
 * unmounted. */
enum { LOCAL_ROOT_MISSING = 0x10000, LOCAL_UNMOUNTED };

/* Open the root for *at() calls. The caller closes it. Returns -1 with errno. Does not verify the
 * mount; local_check_mount() does that for each path. */
int local_open_root(struct local_ufs *ufs);
/* Call openat(2) on @path, which begins with "/", below the root. No component may be a symbolic
 * link (ELOOP or ENOTDIR), except that O_PATH | O_NOFOLLOW opens a final link itself. */
int local_openat(struct local_ufs *ufs, const char *path, int flags);

/* Call fstat(2) on @path, opened with O_PATH | O_NOFOLLOW | @flags. Returns 0, or -1 with errno. */
int local_stat_path(struct local_ufs *ufs, const char *path, int flags, struct stat *out);
/* Close @fd, preserving errno. -1 is a no-op. */
void local_close_fd(int fd);

/* Like local_openat(), relative to any directory. */
int local_open_plain(int dir_fd, const char *relative, int flags);

void local_mounts_init(struct local_mounts *mounts);
void local_mounts_deinit(struct local_mounts *mounts);
/* Verify that @path is on the expected mount; the directory under a mount point is not part of the
 * UFS. @fd is the opened @path, or -1 if the open failed. In that case the nearest existing
 * ancestor shows whether @path is absent or its file system is unmounted. Returns @fd and preserves
 * errno, or returns -1 with errno. */
int local_check_mount(struct local_ufs *ufs, int root_fd, int fd, const char *path);
/* Record that @directory has entries, which a later mount over it would hide. */
void local_mount_found(struct local_ufs *ufs, const char *directory);
void local_mount_renamed(struct local_ufs *ufs, const char *from, const char *to);
/* Hash all mounts above, at and below the root. */
uint64_t local_hash_mounts(const struct local_ufs *ufs);
/* Get the UFS-relative mount point of the file system expected at @path. */
void local_mount_path(struct local_ufs *ufs, const char *path, char out[PATH_BUFFER_BYTES]);

/* A currently unmounted file system in a directory, with its last known status. The caller of
 * local_find_unmounted() frees each element. */
struct local_unmounted {
    struct local_unmounted *next;
    struct ufs_status status;
    char name[LIMIT_NAME_BYTES + 1];
};
struct local_unmounted *local_find_unmounted(struct local_ufs *ufs, const char *directory);

bool local_covered(struct ufs *ufs, char *out_path);
void local_end_cover(struct ufs *ufs, const char *path);

/* Iterate once over an open directory; @visit returns false to stop. Returns 0, or -1 with
 * errno. */
typedef bool (*local_entry_fn)(void *context, int dir_fd, const struct dirent64 *entry);
int local_for_each_entry(int dir_fd, local_entry_fn visit, void *context);

/* Return @path relative to the root: "." for "/", "a/b" for "/a/b". */
const char *local_relative(const char *path);

/* Fail with a message like "reading /data/a/b: <text of @error>". ENOTDIR and ELOOP map to
 * NOT_FOUND, because the path does not exist. */
enum alx_code local_fail(struct local_ufs *ufs, int error, const char *verb, const char *path,
                         struct alx_error *err);

enum alx_code local_fail_special(const struct local_ufs *ufs, const struct stat *st,
                                 const char *path, struct alx_error *err);

/* Open the parent of @relative for *at() calls and fsync(2), creating missing parents if @make.
 * *out_name points to the last component of @relative. Returns the descriptor, or -1 with errno. */
int local_open_parent(struct local_ufs *ufs, const char *relative, bool make,
                      const char **out_name);

/* Apply @attributes without following a link. Returns 0, or -1 with errno. */
int local_apply(int dir_fd, const char *name, const struct ufs_attributes *attributes);

/* Sync a directory. Returns 0, or -1 with errno. */
int local_sync_dir(int dir_fd);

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
