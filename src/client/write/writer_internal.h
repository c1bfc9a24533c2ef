/* Shared by the writer*.c files. */
#ifndef ALX_CLIENT_WRITER_INTERNAL_H
#define ALX_CLIENT_WRITER_INTERNAL_H

#include "client/workers/cache_handle_client.h"
#include "client/write/write_stream.h"
#include "client/write/writer.h"
#include "common/base/map.h"

struct writer {
    struct alx_fs *fs;
    const struct alx_status *status;
    Alluxio__Grpc__File__WritePType type;
    struct delegated_create *made; /* not NULL: the master may not know the file yet */
    bool caching;                  /* the type caches, and caching did not fail */
    uint64_t length_bytes;         /* sent so far; unused with a staging file */
    int64_t written_ms;            /* time of the last write, set on completion; else 0 */
    struct alx_error error;        /* sticky: code not ALX_OK once something failed */
    /* The staging file. If .conn is NULL, it is on the local disk; if .fd is -1, there is none. */
    struct cache_handle handle;
    struct cache_handle_file create_request; /* the request that created it */
    bool forgotten;                          /* the worker restarted and lost the staging file */
    bool may_move;                           /* until writer_share_fd() */
    bool syncs;                              /* writer_sync_at_end() */
    struct writer_placing *placing;          /* writer_place_at_end() */
    /* Space reserved on the worker, and an upper bound of the space used. On the local disk: the
     * maximum length, and the bytes written since the last free space check. */
    uint64_t reserved_bytes, taken_bytes;
    /* The old version. Its bytes are only in its own cache file, and a hole in the staging file. */
    struct cache_handle_file old;
    int old_fd;                      /* -1: not fully cached on this host */
    struct version_reader *old_file; /* borrowed */
    bool old_in_ufs;                 /* the UFS has it, and may be able to append */
    /* Local disk only, instead of @old_fd: the reader of the old version (borrowed, or NULL), its
     * length, and the pages of it that are in the staging file. */
    struct version_reader *base;
    uint64_t base_bytes;
    struct map staged_pages;
    /* What writer_make_recoverable() last sent to the worker. */
    int64_t recovery_id;
    uint64_t recovery_old_bytes;
    struct write_stream **blocks; /* open until the end: the last is being filled */
    size_t block_count;
    struct write_stream *ufs;
    struct write_stream
        *whole; /* upload from the local disk; open until the master has the location */
};

/* --- writer_disk.c --- */

/* Create the staging file if possible. Otherwise the file is written sequentially. */
void writer_open_on_disk(struct writer *writer);
/* Check the length limit of a file on the local disk, and the free space for @bytes more. Both fail
 * with RESOURCE_EXHAUSTED. */
ALX_MUST_USE enum alx_code writer_check_length(const struct writer *writer, uint64_t length_bytes,
                                               struct alx_error *err);
ALX_MUST_USE enum alx_code writer_check_disk(struct writer *writer, uint64_t bytes,
                                             struct alx_error *err);
void writer_forget_base(struct writer *writer);
/* Read from the staging file and the old version combined. */
ALX_MUST_USE enum alx_code writer_read_pages(const struct writer *writer, void *data,
                                             size_t length_bytes, uint64_t offset_bytes,
                                             size_t *out_bytes, struct alx_error *err);
/* Prepare a range of the staging file for writing: copy partial pages, and mark all as staged. */
ALX_MUST_USE enum alx_code writer_begin_pages(struct writer *writer, size_t length_bytes,
                                              uint64_t offset_bytes, struct alx_error *err);
/* As writer_copy_base(). */
ALX_MUST_USE enum alx_code writer_copy_base_pages(struct writer *writer, struct alx_error *err);
/* Send the first @length_bytes: everything if @all, else only the staged data. */
ALX_MUST_USE enum alx_code writer_send_pages(const struct writer *writer, uint64_t length_bytes,
                                             bool all, struct write_stream *to,
                                             struct alx_error *err);

/* Return true if a file of this @type reaches the UFS before it is complete. */
bool writer_goes_to_ufs(Alluxio__Grpc__File__WritePType type);
/* Open the stream to the UFS, through a worker. */
ALX_MUST_USE enum alx_code writer_open_ufs(struct writer *writer, struct alx_error *err);
/* Send the first @length_bytes of the staging file. */
ALX_MUST_USE enum alx_code writer_send_staging(const struct writer *writer, uint64_t length_bytes,
                                               struct write_stream *to, struct alx_error *err);
/* Reclaim the staging file after its worker has exited. With @waits, wait for the restart as long
 * as for any worker. UNAVAILABLE: no worker runs. NOT_FOUND: it does not have the file. */
ALX_MUST_USE enum alx_code writer_reclaim_handle(struct writer *writer, bool waits,
                                                 struct alx_error *err);
/* Return the client id if this client watches for changes, else 0. The master can only detect that
 * a watching client is alive. */
int64_t writer_client_id(const struct alx_fs *fs);
/* Return the bytes allocated to the staging file, which excludes holes. */
uint64_t writer_measure_taken(const struct writer *writer);
/* Make all further calls fail with @err. Returns its code. */
enum alx_code writer_note_failure(struct writer *writer, const struct alx_error *err);
/* Handle a cache failure. The write continues if the UFS gets all the data. */
ALX_MUST_USE enum alx_code writer_cache_failed(struct writer *writer, struct alx_error *err);

#endif
