/* Reports file systems mounted over directories of a UFS. */
#include "common/ufs/ufs_driver.h"

bool ufs_covered(struct ufs *ufs, char out_path[LIMIT_PATH_BYTES + 1])
{
    return ufs->driver->covered != NULL && ufs->driver->covered(ufs, out_path);
}

void ufs_end_cover(struct ufs *ufs, const char *path)
{
    ufs->driver->end_cover(ufs, path);
}
