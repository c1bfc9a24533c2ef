/* Reads a file through a cache handle of the local worker. Cached pages come directly from the
 * cache file, and the worker fetches missing ones first. Thread: any number at once. */
#ifndef ALX_CLIENT_LOCAL_READER_H
#define ALX_CLIENT_LOCAL_READER_H

#include "client/meta/fs_internal.h"

struct local_reader;

/* Open a reader, which borrows @status. On an error, fall back to gRPC. ABORTED: the UFS file does
 * not match @status and needs a metadata sync. */
ALX_MUST_USE enum alx_code local_reader_open(struct alx_fs *fs, const struct deadline *deadline,
                                             const struct alx_status *status,
                                             enum alx_read_type read_type,
                                             struct local_reader **out_reader,
                                             struct alx_error *err);
/* Create a reader from a complete @handle, and take ownership of it. NULL: out of memory, and the
 * handle was closed. */
struct local_reader *local_reader_new(struct alx_fs *fs, const struct alx_status *status,
                                      struct cache_handle *handle);
void local_reader_free(struct local_reader *reader); /* NULL is a no-op */

/* Read a whole range, which must lie within the file. On RESOURCE_EXHAUSTED, UNAVAILABLE or
 * NOT_FOUND, fall back to gRPC. */
ALX_MUST_USE enum alx_code local_reader_read(struct local_reader *reader,
                                             const struct deadline *deadline, void *data,
                                             size_t length_bytes, uint64_t offset_bytes,
                                             struct alx_error *err);

/* Return a descriptor that holds a range of a possibly partial file. The caller closes it. On an
 * error *out_fd is unchanged, and local_reader_read() may still recover. */
ALX_MUST_USE enum alx_code local_reader_range_fd(struct local_reader *reader,
                                                 const struct deadline *deadline,
                                                 size_t length_bytes, uint64_t offset_bytes,
                                                 int *out_fd, struct alx_error *err);
/* Return the descriptor of the fully cached file, or -1. */
int local_reader_fd(struct local_reader *reader);
/* Return true if the whole file stays readable even if it is deleted or replaced. */
bool local_reader_holds(struct local_reader *reader);
/* Fetch the whole file into the cache, so that local_reader_holds(). */
ALX_MUST_USE enum alx_code local_reader_fetch_all(struct local_reader *reader,
                                                  const struct deadline *deadline,
                                                  struct alx_error *err);
/* Switch to the open UFS descriptor, because the master no longer knows the file and no worker can
 * fetch the rest. Returns false if that is not possible. */
bool local_reader_switch_to_ufs(struct local_reader *reader);
/* Return true if the cache file or the UFS file was unlinked. Costs one or two system calls. */
bool local_reader_evicted(struct local_reader *reader);
/* See CACHE_HANDLE_TRANSIENT. */
bool local_reader_is_transient(const struct local_reader *reader);
/* Return true if the worker that issued the cache handle still runs. */
bool local_reader_alive(struct local_reader *reader);

#endif
