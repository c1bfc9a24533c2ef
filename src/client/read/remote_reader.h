/* Reading a file's blocks from workers by gRPC (wire contract 3.1, 4.4). Sequential readers keep a
 * stream open, whose window is their readahead; other reads ask for just their bytes.
 * Thread: any number at once. */
#ifndef ALX_CLIENT_REMOTE_READER_H
#define ALX_CLIENT_REMOTE_READER_H

#include "client/meta/fs_internal.h"

struct remote_reader;

/* @status is borrowed until remote_reader_free(). NULL when memory runs out. */
struct remote_reader *remote_reader_new(struct alx_fs *fs, const struct alx_status *status,
                                        enum alx_read_type read_type);
/* Asks the local worker to cache what was read from others (passive caching). NULL is a no-op. */
void remote_reader_free(struct remote_reader *reader);

/* All of [offset, offset + length), which lies within the file. OUT_OF_RANGE: the UFS file is
 * shorter than the namespace says. ABORTED: it is another one than the namespace knows. */
ALX_MUST_USE enum alx_code remote_reader_read(struct remote_reader *reader,
                                              const struct deadline *deadline, void *data,
                                              size_t length_bytes, uint64_t offset_bytes,
                                              struct alx_error *err);
/* Before anybody reads: is the file, which is not empty, still what the namespace says? One worker is asked, once. Errors
 * as above. A small file is on its way from then on, so that nobody is asked twice. */
ALX_MUST_USE enum alx_code remote_reader_begin(struct remote_reader *reader,
                                               const struct deadline *deadline,
                                               struct alx_error *err);
/* From now on whatever the UFS has is read. */
void remote_reader_take_any_version(struct remote_reader *reader);

#endif
