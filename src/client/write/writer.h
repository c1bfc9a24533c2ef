/* Writing a new file: into a private cache file of the local worker, or by streams to workers block by
 * block; and to the UFS through a worker, as the write type asks (wire contract 3.2, 4.3).
 * Thread: one at a time. */
#ifndef ALX_CLIENT_WRITER_H
#define ALX_CLIENT_WRITER_H

#include "client/meta/fs_internal.h"
#include "client/read/version_reader.h"

struct writer;

/* For the incomplete file @status (borrowed until the writer is gone) that CreateFile answered, or
 * that was made here (@made, borrowed as well; else NULL). @options: that it was created with. */
ALX_MUST_USE enum alx_code writer_open(struct alx_fs *fs, const struct alx_status *status,
                                       Alluxio__Grpc__File__WritePType type,
                                       struct delegated_create *made,
                                       const struct alx_create_options *options,
                                       struct writer **out_writer, struct alx_error *err);

/* At the end (append), or anywhere for a writer with a descriptor. */
ALX_MUST_USE enum alx_code writer_write(struct writer *writer, const void *data,
                                        size_t length_bytes, struct alx_error *err);
ALX_MUST_USE enum alx_code writer_pwrite(struct writer *writer, const void *data,
                                         size_t length_bytes, uint64_t offset_bytes,
                                         struct alx_error *err);
/* What was written so far. UNIMPLEMENTED: without a descriptor. */
ALX_MUST_USE enum alx_code writer_pread(const struct writer *writer, void *data,
                                        size_t length_bytes, uint64_t offset_bytes,
                                        size_t *out_bytes, struct alx_error *err);
/* For a writer with a descriptor: cut the file, or let it end with a hole. */
ALX_MUST_USE enum alx_code writer_set_length(struct writer *writer, uint64_t length_bytes,
                                             struct alx_error *err);
/* Let a new file begin with the content of @old, which is open for reading and borrowed until the writer is gone. This
 * host's worker has all of it, or the store, which need not be given it again. It is copied only when it must be: who
 * appends does not wait for it. False: write it as anything else. */
ALX_MUST_USE bool writer_continue(struct writer *writer, struct version_reader *old);
/* The same for one on this host's own disk: @base is read instead, and borrowed as long. */
ALX_MUST_USE bool writer_continue_base(struct writer *writer, struct version_reader *base);
/* The old content is not to be had from its cached file: the caller writes it to the private file. */
void writer_forget_old(struct writer *writer);
/* It has not all of its content: whoever completes it gets this error. */
void writer_fail(struct writer *writer, const struct alx_error *err);
/* Does it go on from an old content, and is all of that to stay? */
bool writer_only_appends(const struct writer *writer);
/* So many of the old content's bytes are not in the private file. */
uint64_t writer_continued_bytes(const struct writer *writer);
/* Copy them. */
ALX_MUST_USE enum alx_code writer_own(struct writer *writer, struct alx_error *err);
/* Should this process die, the file takes the place of file @existing_id at @path, where this host's worker has it.
 * UNIMPLEMENTED: an older worker, which does not do that. */
ALX_MUST_USE enum alx_code writer_make_recoverable(struct writer *writer, const char *path,
                                                   int64_t existing_id, struct alx_error *err);
/* Is the worker away that has the private file? When it is back it completes the file with that, unless somebody
 * has done so. */
bool writer_is_left(const struct writer *writer);
/* Was it restarted, and has the private file no more? Then that goes with this process. */
bool writer_is_forgotten(const struct writer *writer);
uint64_t writer_length(const struct writer *writer);
/* The private file, or -1. */
int writer_fd(const struct writer *writer);
/* It lies on this host's own disk, not with its worker. */
bool writer_is_on_disk(const struct writer *writer);
/* Another writer for the same file, which sends what it gets to workers, in order: for what is longer than the
 * disk may take. It begins with the first @keep_bytes of @old, which is on the disk; behind its end they are zeros.
 * NOT_FOUND: the file was removed. After another error @old does without the cache, or stays failed. */
ALX_MUST_USE enum alx_code writer_go_elsewhere(struct writer *old, uint64_t keep_bytes,
                                               struct writer **out_writer, struct alx_error *err);
/* When does it reach the UFS? */
enum writer_ufs { WRITER_NEVER, WRITER_LATER, WRITER_THROUGH };
enum writer_ufs writer_ufs(const struct writer *writer);
/* Another writer, which sends what it gets to the UFS alone, in order: for what finds no room in the
 * cache. It begins with the first @keep_bytes of @old, which has a descriptor or keeps none; behind its end they
 * are zeros. @status: as of writer_open(), of a file that is written through. */
ALX_MUST_USE enum alx_code writer_go_through(const struct writer *old,
                                             const struct alx_status *status, uint64_t keep_bytes,
                                             struct writer **out_writer, struct alx_error *err);
/* Account for bytes that were written through the descriptor, which the worker does not see. */
ALX_MUST_USE enum alx_code writer_account(struct writer *writer, struct alx_error *err);

/* What somebody has set; ALX_TIME_LEAVE: that of the last write. */
struct writer_times {
    int64_t modification_ns, access_ns;
};
void writer_share_fd(struct writer *writer); /* as alx_file_share_fd() */
/* writer_complete() is to return when the content is on the disk, whatever the write type. */
void writer_sync_at_end(struct writer *writer);
/* Where it can, writer_complete() lets the file take the place of another by the same change. */
struct writer_placing {
    const char *to;
    struct alx_existing existing;
    bool done; /* set by writer_complete() */
};
/* @placing is borrowed until the next call; NULL: not any more. */
void writer_place_at_end(struct writer *writer, struct writer_placing *placing);
/* Finish the data and complete the file. The writer stays, for writer_free(). */
ALX_MUST_USE enum alx_code writer_complete(struct writer *writer, const struct writer_times *times,
                                           struct alx_error *err);
/* What follows the old content, for writer_grown(). *out_data NULL: the store has to get all of the file, by
 * writer_complete(). The caller frees it. */
ALX_MUST_USE enum alx_code writer_read_new(struct writer *writer, void **out_data,
                                           size_t *out_bytes, int64_t *out_written_ms,
                                           struct alx_error *err);
/* The store has it, and the file is complete: the cache takes it, too, if it does so without copying. */
void writer_grown(struct writer *writer, const struct writer_times *times);
/* Frees. What was not completed is thrown away (the path too is the caller's to remove). */
void writer_free(struct writer *writer);

#endif
