/* Reads the data written so far to an incomplete file: from the staging file on the writer's host,
 * and through that host's worker elsewhere. Thread: any number at once. */
#ifndef ALX_CLIENT_INCOMPLETE_READER_H
#define ALX_CLIENT_INCOMPLETE_READER_H

#include "client/meta/fs_internal.h"

struct incomplete_reader; /* opaque */

/* Open the local staging file of @file_id. NOT_FOUND: it is not being written on this host. Treat
 * other errors of the worker the same way. */
ALX_MUST_USE enum alx_code incomplete_reader_open(struct alx_fs *fs, int64_t file_id,
                                                  struct incomplete_reader **out_incomplete,
                                                  struct alx_error *err);
void incomplete_reader_free(struct incomplete_reader *incomplete_reader); /* NULL is a no-op */

/* Read from the staging file. *out_bytes is less than @length_bytes at its end. */
ALX_MUST_USE enum alx_code incomplete_reader_read(const struct incomplete_reader *incomplete_reader,
                                                  void *data, size_t length_bytes,
                                                  uint64_t offset_bytes, size_t *out_bytes,
                                                  struct alx_error *err);
uint64_t incomplete_reader_length(const struct incomplete_reader *incomplete_reader);

/* Read from a file that is being written on another host. *out_length is its current length.
 * NOT_FOUND: the host is unknown. Treat other errors of the worker the same way. */
ALX_MUST_USE enum alx_code incomplete_reader_fetch(struct alx_fs *fs, int64_t file_id, void *data,
                                                   size_t length_bytes, uint64_t offset_bytes,
                                                   size_t *out_bytes, uint64_t *out_length,
                                                   struct alx_error *err);

#endif
