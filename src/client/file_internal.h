/* An open file, for file.c (reading, and what is the same for both) and file_write.c. */
#ifndef ALX_CLIENT_FILE_INTERNAL_H
#define ALX_CLIENT_FILE_INTERNAL_H

#include <stdatomic.h>

#include "client/meta/fs_internal.h"
#include "client/read/incomplete_reader.h"
#include "client/read/local_reader.h"
#include "client/read/remote_reader.h"
#include "client/write/writer.h"

struct alx_file {
    struct alx_fs *fs;
    struct alx_status *status;
    enum alx_read_type read_type;
    struct local_reader *local;             /* may be NULL */
    bool refused;                           /* the worker of this host had no room for it */
    bool without_worker;                    /* the one of this host did not answer */
    uint64_t presence;                      /* eviction_map_stamp(), before it was asked */
    _Atomic(struct remote_reader *) remote; /* made by the first read that needs it */
    struct writer *writer;                  /* not NULL: open for writing */
    struct alx_status *replaced;            /* before go_through(); else NULL */
    bool unfinished;                        /* reading: it was not complete at the open */
    struct incomplete_reader
        *incomplete_reader;        /* of an unfinished one; NULL: not written on this host */
    struct alx_file *continued;    /* alx_file_continue() */
    struct version_reader as_base; /* reading: for the writer that continues this file */
    /* Reading: which file gives the bytes; see the diagram in file.c. */
    _Atomic(struct alx_file *) settled;
    _Atomic int copy_fd; /* reading: all of it, on this host's own disk; -1: none */
    bool stands_in;      /* writing: the master was asked to put it in the place of another file */
    struct delegated_create *made; /* not NULL: the master may not have been told of it */
    struct writer_times times;     /* writing: to have at the end */
    bool rewrites;                 /* what was there before is to stay when this fails */
    bool hides_ufs_version;        /* it replaces a file that the UFS still has */
    bool may_be_placed;            /* its completion was tried: the UFS may have all of it */
    bool needs_cache;              /* alx_file_need_cache() */
    bool completed;
};

/* With nothing in it but @fs. @out_normal: @path without its authority, as the master knows it. */
ALX_MUST_USE enum alx_code file_new(struct alx_fs *fs, const char *path,
                                    char out_normal[PATH_BUFFER_BYTES], struct alx_file **out_file,
                                    struct alx_error *err);
/* Open for reading by a complete @lease, which it takes. NULL: this user may not read it, or memory ran out. */
struct alx_file *file_of_handle(struct alx_fs *fs, const struct alx_status *status,
                                struct cache_handle *handle, uint64_t presence);
/* What a reader waits for, and how long. */
void file_start_reading(const struct alx_file *file, struct deadline *deadline);
/* From copy_fd. */
ALX_MUST_USE enum alx_code file_read_copy(const struct alx_file *file, void *data,
                                          size_t length_bytes, uint64_t offset_bytes,
                                          struct alx_error *err);
/* With all that it has; what was written stays as it is. */
void file_free(struct alx_file *file);

#endif
