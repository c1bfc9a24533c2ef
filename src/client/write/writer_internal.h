/* What is shared by writer.c, writer_complete.c and writer_outlive.c. */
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
    uint64_t length_bytes;         /* sent so far; the private file has its own */
    int64_t written_ms;            /* the time of the last write, once all is written; 0: not yet */
    struct alx_error error;        /* sticky: code not ALX_OK once something failed */
    /* Of the private file. .conn NULL: it lies on this host's disk; and .fd -1: there is none. */
    struct cache_handle handle;
    struct cache_handle_file lent;  /* as it was asked for */
    bool forgotten;                 /* the worker was restarted, and has the private file no more */
    bool may_move;                  /* until writer_share_fd() */
    bool syncs;                     /* writer_sync_at_end() */
    struct writer_placing *placing; /* writer_place_at_end() */
    /* Room on the worker, and what the private file takes of it at most. On the disk: how long it may be, and what was
     * written since the last look at the disk's room. */
    uint64_t reserved_bytes, taken_bytes;
    /* The first bytes are still in another cached file alone, and a hole in the private one. */
    struct cache_handle_file old;
    int old_fd;                      /* -1: this host has not all of it */
    struct version_reader *old_file; /* borrowed */
    bool old_in_store;               /* which may be able to put the rest at its end */
    /* On the disk, writer_disk.c: instead of @old_fd who reads that file (borrowed; NULL: there is none), how long it is,
     * and which pages of it are in the private one by now. */
    struct version_reader *base;
    uint64_t base_bytes;
    struct map own_pages;
    /* writer_make_recoverable(): as the worker was told last. */
    int64_t outlives_id;
    uint64_t outlives_old_bytes;
    struct write_stream **blocks; /* open until the end: the last is being filled */
    size_t block_count;
    struct write_stream *ufs;
    struct write_stream
        *whole; /* of what was on this host's disk, until the master knows where it is now */
};

/* --- writer_disk.c --- */

/* Make it, if that can be; else the file is written in order. */
void writer_open_on_disk(struct writer *writer);
/* The disk takes so much of each file; and keeps some room when @bytes more are written. RESOURCE_EXHAUSTED. */
ALX_MUST_USE enum alx_code writer_check_length(const struct writer *writer, uint64_t length_bytes,
                                               struct alx_error *err);
ALX_MUST_USE enum alx_code writer_check_disk(struct writer *writer, uint64_t bytes,
                                             struct alx_error *err);
void writer_forget_base(struct writer *writer);
/* Of all that the file has. */
ALX_MUST_USE enum alx_code writer_read_pages(const struct writer *writer, void *data,
                                             size_t length_bytes, uint64_t offset_bytes,
                                             size_t *out_bytes, struct alx_error *err);
/* Before this range of the private file is written. */
ALX_MUST_USE enum alx_code writer_begin_pages(struct writer *writer, size_t length_bytes,
                                              uint64_t offset_bytes, struct alx_error *err);
/* As writer_own(). */
ALX_MUST_USE enum alx_code writer_own_pages(struct writer *writer, struct alx_error *err);
/* All of the first @length_bytes, or only what is here. */
ALX_MUST_USE enum alx_code writer_send_pages(const struct writer *writer, uint64_t length_bytes,
                                             bool all, struct write_stream *to,
                                             struct alx_error *err);

/* Does such a file reach the UFS before it is complete? */
bool writer_goes_to_ufs(Alluxio__Grpc__File__WritePType type);
/* The stream to the UFS, through a worker. */
ALX_MUST_USE enum alx_code writer_open_ufs(struct writer *writer, struct alx_error *err);
/* The first bytes of the private file. */
ALX_MUST_USE enum alx_code writer_send_staging(const struct writer *writer, uint64_t length_bytes,
                                               struct write_stream *to, struct alx_error *err);
/* The worker that lent the private file has ended: have the next one lend it again. @waits: for that one, as long as for
 * any worker. UNAVAILABLE: there is none. NOT_FOUND: it does not have the file. */
ALX_MUST_USE enum alx_code writer_reclaim_handle(struct writer *writer, bool waits,
                                                 struct alx_error *err);
/* Only who watches for changes is heard by the master; 0: it does not. */
int64_t writer_heard_as(const struct alx_fs *fs);
/* Of the private file. Holes take no room. */
uint64_t writer_measure_taken(const struct writer *writer);
/* All further calls fail like this one. Returns the code. */
enum alx_code writer_note_failure(struct writer *writer, const struct alx_error *err);
/* The cache part of a write failed: the write goes on when the UFS gets it all. */
ALX_MUST_USE enum alx_code writer_cache_failed(struct writer *writer, struct alx_error *err);

#endif
