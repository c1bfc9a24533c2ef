/* Encodes FileInfo directly from an inode, with the current block locations. It takes one pass and
 * allocates only the buffer, since every GetStatus and ListStatus uses it. Thread: any, under the
 * namespace's read lock. */
#ifndef ALX_MASTER_FILE_INFO_H
#define ALX_MASTER_FILE_INFO_H

#include "common/base/buf.h"
#include "master/blocks/block_master.h"
#include "master/namespace/namespace.h"

struct file_info_source {
    const struct inode_view *inode;
    const char *path; /* of the inode, normalised */
    /* The mount that covers it, and the URI of the inode there; NULL leaves both out (a listing
     * with excludeMountInfo). */
    const struct mount_view *mount;
    const char *ufs_path; /* within the mount */
    struct block_master *blocks;
    struct arena *arena; /* for optional attributes */
};

/* Append the FileInfo as field @tag (one byte: number << 3 | 2). Returns false, with @out
 * unchanged, when memory runs out. */
ALX_MUST_USE bool file_info_append(struct buf *out, uint8_t tag,
                                   const struct file_info_source *source);

#endif
