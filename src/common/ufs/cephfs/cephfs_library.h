/* The subset of libcephfs (Ceph 16 and later) that we use. It is declared here and loaded at the
 * first CephFS mount, so Ceph is not needed otherwise, at build or run time. Its functions return a
 * negative errno on failure. tests/unit/common/ufs/cephfs/test_cephfs_library.c checks these
 * declarations against Ceph's header. Thread: any. */
#ifndef ALX_UFS_CEPHFS_LIBRARY_H
#define ALX_UFS_CEPHFS_LIBRARY_H

#include <dirent.h>
#include <stdint.h>
#include <sys/statvfs.h>
#include <sys/types.h>
#include <time.h>

#include "common/base/status.h"

struct ceph_mount_info;
struct ceph_dir_result;
struct Inode;
struct Fh;
struct UserPerm;

struct ceph_statx {
    uint32_t stx_mask;
    uint32_t stx_blksize;
    uint32_t stx_nlink;
    uint32_t stx_uid;
    uint32_t stx_gid;
    uint16_t stx_mode;
    uint64_t stx_ino;
    uint64_t stx_size;
    uint64_t stx_blocks;
    dev_t stx_dev;
    dev_t stx_rdev;
    struct timespec stx_atime;
    struct timespec stx_ctime;
    struct timespec stx_mtime;
    struct timespec stx_btime;
    uint64_t stx_version;
};

/* statx mask: all fields of stat(2). */
#define CEPHFS_WANT_STATUS 0x7ffu

/* setattr mask. */
#define CEPHFS_SET_MODE (1 << 0)
#define CEPHFS_SET_UID (1 << 1)
#define CEPHFS_SET_GID (1 << 2)
#define CEPHFS_SET_MTIME (1 << 3)
#define CEPHFS_SET_SIZE (1 << 5)

/* X(result, name without "ceph_", parameters) */
#define CEPHFS_FUNCTIONS(X)                                                                        \
    X(int, create, (struct ceph_mount_info **, const char *))                                      \
    X(int, conf_read_file, (struct ceph_mount_info *, const char *))                               \
    X(int, conf_set, (struct ceph_mount_info *, const char *, const char *))                       \
    X(int, conf_get, (struct ceph_mount_info *, const char *, char *, size_t))                     \
    X(int, select_filesystem, (struct ceph_mount_info *, const char *))                            \
    X(int, mount, (struct ceph_mount_info *, const char *))                                        \
    X(int, localize_reads, (struct ceph_mount_info *, int))                                        \
    X(int, unmount, (struct ceph_mount_info *))                                                    \
    X(int, release, (struct ceph_mount_info *))                                                    \
    X(struct UserPerm *, mount_perms, (struct ceph_mount_info *))                                  \
    X(int, ll_lookup_root, (struct ceph_mount_info *, struct Inode **))                            \
    X(int, ll_lookup,                                                                              \
      (struct ceph_mount_info *, struct Inode *, const char *, struct Inode **,                    \
       struct ceph_statx *, unsigned, unsigned, const struct UserPerm *))                          \
    X(int, ll_put, (struct ceph_mount_info *, struct Inode *))                                     \
    X(int, ll_getattr,                                                                             \
      (struct ceph_mount_info *, struct Inode *, struct ceph_statx *, unsigned, unsigned,          \
       const struct UserPerm *))                                                                   \
    X(int, ll_setattr,                                                                             \
      (struct ceph_mount_info *, struct Inode *, struct ceph_statx *, int,                         \
       const struct UserPerm *))                                                                   \
    X(int, ll_readlink,                                                                            \
      (struct ceph_mount_info *, struct Inode *, char *, size_t, const struct UserPerm *))         \
    X(int, ll_statfs, (struct ceph_mount_info *, struct Inode *, struct statvfs *))                \
    X(int, ll_sync_inode, (struct ceph_mount_info *, struct Inode *, int))                         \
    X(int, ll_open,                                                                                \
      (struct ceph_mount_info *, struct Inode *, int, struct Fh **, const struct UserPerm *))      \
    X(int, ll_create,                                                                              \
      (struct ceph_mount_info *, struct Inode *, const char *, mode_t, int, struct Inode **,       \
       struct Fh **, struct ceph_statx *, unsigned, unsigned, const struct UserPerm *))            \
    X(int, ll_read, (struct ceph_mount_info *, struct Fh *, int64_t, uint64_t, char *))            \
    X(int, ll_write, (struct ceph_mount_info *, struct Fh *, int64_t, uint64_t, const char *))     \
    X(int, ll_fsync, (struct ceph_mount_info *, struct Fh *, int))                                 \
    X(int, ll_close, (struct ceph_mount_info *, struct Fh *))                                      \
    X(int, ll_opendir,                                                                             \
      (struct ceph_mount_info *, struct Inode *, struct ceph_dir_result **,                        \
       const struct UserPerm *))                                                                   \
    X(int, readdirplus_r,                                                                          \
      (struct ceph_mount_info *, struct ceph_dir_result *, struct dirent *, struct ceph_statx *,   \
       unsigned, unsigned, struct Inode **))                                                       \
    X(int, ll_releasedir, (struct ceph_mount_info *, struct ceph_dir_result *))                    \
    X(int, ll_mkdir,                                                                               \
      (struct ceph_mount_info *, struct Inode *, const char *, mode_t, struct Inode **,            \
       struct ceph_statx *, unsigned, unsigned, const struct UserPerm *))                          \
    X(int, ll_symlink,                                                                             \
      (struct ceph_mount_info *, struct Inode *, const char *, const char *, struct Inode **,      \
       struct ceph_statx *, unsigned, unsigned, const struct UserPerm *))                          \
    X(int, ll_unlink,                                                                              \
      (struct ceph_mount_info *, struct Inode *, const char *, const struct UserPerm *))           \
    X(int, ll_rmdir,                                                                               \
      (struct ceph_mount_info *, struct Inode *, const char *, const struct UserPerm *))           \
    X(int, ll_rename,                                                                              \
      (struct ceph_mount_info *, struct Inode *, const char *, struct Inode *, const char *,       \
       const struct UserPerm *))

struct cephfs_library {
#define CEPHFS_MEMBER(result, name, parameters) result(*name) parameters;
    CEPHFS_FUNCTIONS(CEPHFS_MEMBER)
#undef CEPHFS_MEMBER
};

/* Load the library, which stays loaded until exit. FAILED_PRECONDITION: it is not installed; the
 * message names the package. */
ALX_MUST_USE enum alx_code cephfs_library_load(const struct cephfs_library **out_library,
                                               struct alx_error *err);

#endif
