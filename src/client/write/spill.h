/* Spill files: unlinked files on the local disk (alluxio.tmp.dirs), for data that no local worker
 * holds. Thread: any. */
#ifndef ALX_CLIENT_SPILL_H
#define ALX_CLIENT_SPILL_H

#include "client/meta/fs_internal.h"

/* Create a spill file for reading and writing. The caller closes *out_fd. @file_id selects the
 * directory. */
ALX_MUST_USE enum alx_code spill_make_file(const struct alx_fs *fs, int64_t file_id, int *out_fd,
                                           struct alx_error *err);
/* Check that @bytes more leave alluxd.user.file.private.reserve free on the disk, which often is
 * the system disk. RESOURCE_EXHAUSTED if not. */
ALX_MUST_USE enum alx_code spill_check(const struct alx_fs *fs, int fd, uint64_t bytes,
                                       const char *path, struct alx_error *err);

/* Return the most bytes that are copied to a spill file, or sent as zeros for a hole, while a
 * caller waits. */
uint64_t spill_copy_max(const struct alx_fs *fs);

#endif
