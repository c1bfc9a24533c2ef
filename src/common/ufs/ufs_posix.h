/* Helpers for the drivers of POSIX file systems: local and CephFS. */
#ifndef ALX_UFS_UFS_POSIX_H
#define ALX_UFS_UFS_POSIX_H

#include <stdbool.h>
#include <sys/stat.h>

#include "common/ufs/ufs.h"

/* Convert @st. Returns false and leaves @out untouched unless it is a file, directory or link. */
bool ufs_posix_status(const struct stat *st, struct ufs_status *out);

#endif
