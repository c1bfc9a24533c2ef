/* One file or directory as the namespace shows it. */
#ifndef ALX_MASTER_INODE_H
#define ALX_MASTER_INODE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Numbers as in journal.proto. */
enum inode_persistence {
    INODE_NOT_PERSISTED = 0,
    INODE_TO_BE_PERSISTED = 1,
    INODE_PERSISTED = 2,
    INODE_LOST = 3,
};

#define INODE_USER_BYTES_MAX 255u /* of an owner or group name */

#define INODE_ROOT_CONTAINER 1u
#define INODE_ROOT_ID ((uint64_t)INODE_ROOT_CONTAINER << 24)

/* Strings are NUL-terminated and borrowed from the namespace: valid until its lock is released. */
struct inode_view {
    uint64_t id;
    uint64_t parent_id; /* 0 for the root */
    const char *name;   /* "" for the root */
    const char *owner;
    const char *group;
    uint64_t length_bytes; /* completed file: length; other file: 0; directory: child count */
    uint64_t block_bytes;  /* 0 for a directory */
    int64_t creation_ms;
    int64_t modification_ns; /* for the *_ns times see times.h */
    int64_t access_ns;
    int64_t change_ns;    /* st_ctime: whole ms, or equal to modification_ns */
    uint32_t mode;        /* permission bits, with set-id and sticky */
    uint32_t block_count; /* completed: derived from the length; incomplete: allocated so far */
    uint8_t name_bytes;   /* without the NUL */
    uint8_t persistence;  /* enum inode_persistence */
    bool directory;
    bool link;      /* symlink: a completed file without blocks; opt_attrs has the target */
    bool completed; /* true for a directory */
    bool pinned;
    bool mount_point;
    bool children_loaded; /* directory: all its UFS children are in the namespace */
    bool written;         /* created here, not loaded from the UFS */
    bool has_fingerprint; /* text: namespace_fingerprint() */
    bool has_opt_attrs;   /* message: namespace_opt_attrs() */
    bool has_ttl;         /* opt_attrs has a TTL */
    bool has_replication; /* opt_attrs has replication_min > 0 or replication_max >= 0 */
    /* Packed alluxd.journal.OptionalAttrs, and the fingerprint in two pieces; borrowed as well. */
    const uint8_t *opt_attrs;
    uint32_t opt_attrs_bytes;
    uint32_t fingerprint_bytes; /* second piece */
    const char *fingerprint_head;
    const char *fingerprint; /* not NUL-terminated */
};

/* Return true if the UFS may have something at the inode's path. A file that has a fingerprint but
 * is not PERSISTED has an older version there, until it is persisted or deleted. */
static inline bool inode_is_in_ufs(const struct inode_view *inode)
{
    return inode->persistence == INODE_PERSISTED || inode->has_fingerprint;
}

#endif
