/* Detecting whether a file changed since a client saw it. */
#ifndef ALX_MASTER_INODE_VERSION_H
#define ALX_MASTER_INODE_VERSION_H

#include "common/base/map.h"
#include "master/metastore/inode.h"

/* Return a number that changes with the modification time and with each version of the file. Each
 * version has its own inode. */
static inline uint64_t inode_version(const struct inode_view *inode)
{
    return hash_u64(inode->id ^ hash_u64((uint64_t)inode->modification_ns));
}

#endif
