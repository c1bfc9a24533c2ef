/* Writes a new file: into a staging file of the local worker, or block by block over streams.
 * Depending on the write type, a worker also writes it to the UFS (wire contract 3.2, 4.3). Thread:
 * one at a time. */
#ifndef ALX_CLIENT_WRITER_H
#define ALX_CLIENT_WRITER_H

#include "client/meta/fs_internal.h"
#include "client/read/version_reader.h"

struct writer;

/* Open a writer for the incomplete file @status, which was created with @options. @made is set if
 * the file was created locally, else NULL. The writer borrows @status and @made. */
ALX_MUST_USE enum alx_code writer_open(struct alx_fs *fs, const struct alx_status *status,
                                       Alluxio__Grpc__File__WritePType type,
                                       struct delegated_create *made,
                                       const struct alx_create_options *options,
                                       struct writer **out_writer, struct alx_error *err);

/* Append, or write at an offset. Other offsets than the end need a staging file. */
ALX_MUST_USE enum alx_code writer_write(struct writer *writer, const void *data,
                                        size_t length_bytes, struct alx_error *err);
ALX_MUST_USE enum alx_code writer_pwrite(struct writer *writer, const void *data,
                                         size_t length_bytes, uint64_t offset_bytes,
                                         struct alx_error *err);
/* Read the data written so far. UNIMPLEMENTED without a staging file. */
ALX_MUST_USE enum alx_code writer_pread(const struct writer *writer, void *data,
                                        size_t length_bytes, uint64_t offset_bytes,
                                        size_t *out_bytes, struct alx_error *err);
/* Truncate the staging file, or extend it with a hole. */
ALX_MUST_USE enum alx_code writer_set_length(struct writer *writer, uint64_t length_bytes,
                                             struct alx_error *err);
/* Make a new file start with the data of @old, which the writer borrows. Either the local worker
 * has all of @old, or the UFS has it and does not need it again. The data is copied only when
 * necessary, so an append does not wait for it. On false, the caller must write the data itself. */
ALX_MUST_USE bool writer_continue(struct writer *writer, struct version_reader *old);
/* The same for a staging file on the local disk. The writer borrows @base and reads from it. */
ALX_MUST_USE bool writer_continue_base(struct writer *writer, struct version_reader *base);
/* Stop using the cached old version. The caller writes its data to the staging file. */
void writer_forget_old(struct writer *writer);
/* Mark the data as incomplete: completing the file fails with @err. */
void writer_fail(struct writer *writer, const struct alx_error *err);
/* Return true if the file continues an old version and leaves all of it unchanged. */
bool writer_only_appends(const struct writer *writer);
/* Return how many bytes of the old version are not in the staging file. */
uint64_t writer_continued_bytes(const struct writer *writer);
/* Copy those bytes into the staging file. */
ALX_MUST_USE enum alx_code writer_copy_base(struct writer *writer, struct alx_error *err);
/* Have the local worker, if it has the file, replace file @existing_id at @path with it should this
 * process die. */
ALX_MUST_USE enum alx_code writer_make_recoverable(struct writer *writer, const char *path,
                                                   int64_t existing_id, struct alx_error *err);
/* Return true if the worker with the staging file is down. After its restart it completes the file,
 * unless that has been done. */
bool writer_is_orphaned(const struct writer *writer);
/* Return true if the worker restarted and lost the staging file. The data then dies with this
 * process. */
bool writer_is_lost(const struct writer *writer);
uint64_t writer_length(const struct writer *writer);
/* Return the descriptor of the staging file, or -1. */
int writer_fd(const struct writer *writer);
/* Return true if the staging file is on the local disk, not in a worker's cache. */
bool writer_is_on_disk(const struct writer *writer);
/* Create a writer that streams the same file to workers, once it outgrows the local disk. It starts
 * with the first @keep_bytes of @old, padded with zeros. NOT_FOUND: the file was deleted. After
 * other errors @old stops caching, or stays failed. */
ALX_MUST_USE enum alx_code writer_switch_to_remote(struct writer *old, uint64_t keep_bytes,
                                                   struct writer **out_writer,
                                                   struct alx_error *err);
/* When the file reaches the UFS. */
enum writer_ufs { WRITER_NEVER, WRITER_LATER, WRITER_THROUGH };
enum writer_ufs writer_ufs(const struct writer *writer);
/* Create a writer that streams to the UFS only, once the cache is full. It starts with the first
 * @keep_bytes of @old, padded with zeros; @keep_bytes is 0 if @old has no staging file. @status is
 * a write-through file, as for writer_open(). */
ALX_MUST_USE enum alx_code writer_switch_to_ufs(const struct writer *old,
                                                const struct alx_status *status,
                                                uint64_t keep_bytes, struct writer **out_writer,
                                                struct alx_error *err);
/* Account for bytes that were written through the descriptor, which the worker does not see. */
ALX_MUST_USE enum alx_code writer_account(struct writer *writer, struct alx_error *err);

/* Times set by the caller. ALX_TIME_LEAVE: the time of the last write. */
struct writer_times {
    int64_t modification_ns, access_ns;
};
void writer_share_fd(struct writer *writer); /* as alx_file_share_fd() */
/* Make writer_complete() sync the data to disk, regardless of the write type. */
void writer_sync_at_end(struct writer *writer);
/* A file that writer_complete() replaces in the same operation, if it can. */
struct writer_placing {
    const char *to;
    struct alx_existing existing;
    bool done; /* set by writer_complete() */
};
/* Set or clear (NULL) the file to replace. @placing is borrowed until the next call. */
void writer_place_at_end(struct writer *writer, struct writer_placing *placing);
/* Finish the data and complete the file. The writer stays, for writer_free(). */
ALX_MUST_USE enum alx_code writer_complete(struct writer *writer, const struct writer_times *times,
                                           struct alx_error *err);
/* Read the data that was appended to the old version; see writer_grown(). The caller frees
 * *out_data. If it is NULL, writer_complete() has to send the whole file to the UFS. */
ALX_MUST_USE enum alx_code writer_read_new(struct writer *writer, void **out_data,
                                           size_t *out_bytes, int64_t *out_written_ms,
                                           struct alx_error *err);
/* Finish a file that was completed by appending in the UFS. It is also cached if that needs no
 * copy. */
void writer_grown(struct writer *writer, const struct writer_times *times);
/* Free the writer, and discard incomplete data. The caller removes the path. */
void writer_free(struct writer *writer);

#endif
