/* A file that somebody is still writing: what there is of it so far. On the writer's host it is read from
 * the private file, on others through the worker there. Thread: any number at once. */
#ifndef ALX_CLIENT_INCOMPLETE_READER_H
#define ALX_CLIENT_INCOMPLETE_READER_H

#include "client/meta/fs_internal.h"

struct incomplete_reader; /* open */

/* NOT_FOUND: nobody writes it on this host. Other errors of the worker mean the same to the caller. */
ALX_MUST_USE enum alx_code incomplete_reader_open(struct alx_fs *fs, int64_t file_id,
                                                  struct incomplete_reader **out_incomplete,
                                                  struct alx_error *err);
void incomplete_reader_free(struct incomplete_reader *incomplete_reader); /* NULL is a no-op */

/* *out_bytes is less than @length_bytes at the end. */
ALX_MUST_USE enum alx_code incomplete_reader_read(const struct incomplete_reader *incomplete_reader,
                                                  void *data, size_t length_bytes,
                                                  uint64_t offset_bytes, size_t *out_bytes,
                                                  struct alx_error *err);
uint64_t incomplete_reader_length(const struct incomplete_reader *incomplete_reader);

/* The same of a file that is written on another host; *out_length: of the file. NOT_FOUND: it is not known
 * where. Other errors of the worker mean the same to the caller. */
ALX_MUST_USE enum alx_code incomplete_reader_fetch(struct alx_fs *fs, int64_t file_id, void *data,
                                                   size_t length_bytes, uint64_t offset_bytes,
                                                   size_t *out_bytes, uint64_t *out_length,
                                                   struct alx_error *err);

#endif
