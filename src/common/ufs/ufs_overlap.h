/* Detects mounts that would expose the same files. No server is contacted, so a server with two
 * names counts as two. */
#ifndef ALX_UFS_UFS_OVERLAP_H
#define ALX_UFS_UFS_OVERLAP_H

#include "common/ufs/ufs.h"

/* The arguments of ufs_open(). */
struct ufs_location {
    const char *uri;
    const struct ufs_option *options;
    size_t option_count;
};

/* Return true if the roots are equal or one contains the other. s3://b and s3a://b/d overlap unless
 * their endpoints differ. */
bool ufs_locations_overlap(const struct ufs_location *one, const struct ufs_location *other);

#endif
