/* Reads a file's blocks from workers by gRPC (wire contract 3.1, 4.4). Sequential reads keep a
 * stream open, whose window acts as readahead. Other reads request only their own bytes. Thread:
 * any number at once. */
#ifndef ALX_CLIENT_REMOTE_READER_H
#define ALX_CLIENT_REMOTE_READER_H

#include "client/meta/fs_internal.h"

struct remote_reader;

/* @status is borrowed until remote_reader_free(). NULL when memory runs out. */
struct remote_reader *remote_reader_new(struct alx_fs *fs, const struct alx_status *status,
                                        enum alx_read_type read_type);
/* Free @reader, and ask the local worker to cache what was read from other workers (passive
 * caching). NULL is a no-op. */
void remote_reader_free(struct remote_reader *reader);

/* Read a whole range, which must lie within the file. OUT_OF_RANGE: the UFS file is shorter than
 * the namespace says. ABORTED: the UFS has another version than the namespace. */
ALX_MUST_USE enum alx_code remote_reader_read(struct remote_reader *reader,
                                              const struct deadline *deadline, void *data,
                                              size_t length_bytes, uint64_t offset_bytes,
                                              struct alx_error *err);
/* Before the first read, check that the non-empty file still matches the namespace. Makes one
 * request to one worker, and fails like remote_reader_read(). For a small file, that request also
 * starts the transfer. */
ALX_MUST_USE enum alx_code remote_reader_begin(struct remote_reader *reader,
                                               const struct deadline *deadline,
                                               struct alx_error *err);
/* Accept any version that the UFS has from now on. */
void remote_reader_accept_any_version(struct remote_reader *reader);

#endif
