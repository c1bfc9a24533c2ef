/* Reading a file through a lease of the worker on this host: present pages straight from the cache
 * file, missing ones after the worker fetched them. Thread: any number at once. */
#ifndef ALX_CLIENT_LOCAL_READER_H
#define ALX_CLIENT_LOCAL_READER_H

#include "client/meta/fs_internal.h"

struct local_reader;

/* @status is borrowed until local_reader_free(). An error means: read otherwise. ABORTED: the UFS
 * file is not what @status says; ask the master to look at it again. */
ALX_MUST_USE enum alx_code local_reader_open(struct alx_fs *fs, const struct deadline *deadline,
                                             const struct alx_status *status,
                                             enum alx_read_type read_type,
                                             struct local_reader **out_reader,
                                             struct alx_error *err);
/* The same with a complete @lease, which it takes. NULL: memory ran out, and the lease was given back. */
struct local_reader *local_reader_new(struct alx_fs *fs, const struct alx_status *status,
                                      struct cache_handle *handle);
void local_reader_free(struct local_reader *reader); /* NULL is a no-op */

/* All of [offset, offset + length), within the file. RESOURCE_EXHAUSTED, UNAVAILABLE, NOT_FOUND:
 * this way does not work now, read otherwise. */
ALX_MUST_USE enum alx_code local_reader_read(struct local_reader *reader,
                                             const struct deadline *deadline, void *data,
                                             size_t length_bytes, uint64_t offset_bytes,
                                             struct alx_error *err);

/* A descriptor, the caller's, with that range of a file of which other parts may be missing. On an error that
 * local_reader_read() may mend, too, *out_fd stays as it is. */
ALX_MUST_USE enum alx_code local_reader_range_fd(struct local_reader *reader,
                                                 const struct deadline *deadline,
                                                 size_t length_bytes, uint64_t offset_bytes,
                                                 int *out_fd, struct alx_error *err);
/* The descriptor of the whole file, or -1. */
int local_reader_fd(struct local_reader *reader);
/* All of it can be read, whatever becomes of the file. */
bool local_reader_holds(struct local_reader *reader);
/* Bring that about by having all of it in the cache. */
ALX_MUST_USE enum alx_code local_reader_fetch_all(struct local_reader *reader,
                                                  const struct deadline *deadline,
                                                  struct alx_error *err);
/* Nobody can fetch the rest of the file: the master does not know it any more. True: so it is read from its store, where
 * it is still open. */
bool local_reader_go_on(struct local_reader *reader);
/* The worker unlinked the cache file, or somebody the one in the store. Costs a system call or two. */
bool local_reader_evicted(struct local_reader *reader);
/* As CACHE_HANDLE_TRANSIENT. */
bool local_reader_is_transient(const struct local_reader *reader);
/* The worker that gave the lease is still there. */
bool local_reader_alive(struct local_reader *reader);

#endif
