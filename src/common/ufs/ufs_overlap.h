/* Whether two mounts would show the same files. Nobody is asked: a server with two names counts as two. */
#ifndef ALX_UFS_UFS_OVERLAP_H
#define ALX_UFS_UFS_OVERLAP_H

#include "common/ufs/ufs.h"

/* What ufs_open() would be given. */
struct ufs_place {
    const char *uri;
    const struct ufs_option *options;
    size_t option_count;
};

/* Is one above, below or equal to the other? s3://b and s3a://b/d are, unless their endpoints differ. */
bool ufs_places_overlap(const struct ufs_place *one, const struct ufs_place *other);

#endif
