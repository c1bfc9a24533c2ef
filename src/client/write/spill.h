/* Files without a name on this host's own disk (alluxio.tmp.dirs), for what no worker here has. Each goes with its
 * descriptor. Thread: any. */
#ifndef ALX_CLIENT_SPILL_H
#define ALX_CLIENT_SPILL_H

#include "client/meta/fs_internal.h"

/* A new one, for reading and writing, the caller's. @file_id: files are spread over the directories by it. */
ALX_MUST_USE enum alx_code spill_make_file(const struct alx_fs *fs, int64_t file_id, int *out_fd,
                                           struct alx_error *err);
/* Others need that disk, too, which often is the one of the system: alluxd.user.file.private.reserve stays free.
 * RESOURCE_EXHAUSTED: @bytes more would take some of that. */
ALX_MUST_USE enum alx_code spill_check(const struct alx_fs *fs, int fd, uint64_t bytes,
                                       const char *path, struct alx_error *err);

/* So much of a file is copied there at most, or sent as zeros instead of a hole, while somebody waits. */
uint64_t spill_copy_max(const struct alx_fs *fs);

#endif
