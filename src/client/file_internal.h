/* An open file, shared by file.c (reading and common code) and file_write.c. */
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
    bool refused;                           /* the local worker had no space for it */
    bool without_worker;                    /* the local worker did not reply */
    uint64_t presence;                      /* eviction_map_stamp() from before the open */
    _Atomic(struct remote_reader *) remote; /* created by the first read that needs it */
    struct writer *writer;                  /* not NULL: open for writing */
    struct alx_status *replaced;            /* status before fall_back_to_ufs(), or NULL */
    bool unfinished;                        /* reading: it was incomplete when opened */
    struct incomplete_reader
        *incomplete_reader;        /* for an incomplete file; NULL: not written on this host */
    struct alx_file *continued;    /* alx_file_continue() */
    struct version_reader as_base; /* reading: for the writer that continues this file */
    /* Reading: the file that supplies the data; see the diagram in file.c. */
    _Atomic(struct alx_file *) settled;
    _Atomic int copy_fd; /* reading: a full copy on the local disk, or -1 */
    bool replaces_other; /* writing: the master was asked to replace another file with it */
    struct delegated_create *made; /* not NULL: the master may not know the file yet */
    struct writer_times times;     /* writing: set on completion */
    bool rewrites;                 /* the previous file must survive a failed write */
    bool hides_ufs_version;        /* it replaces a file that the UFS still has */
    bool may_be_placed;            /* completion was attempted: the UFS may have all of it */
    bool needs_cache;              /* alx_file_need_cache() */
    bool completed;
};

/* Allocate an empty file for @fs. @out_normal receives the normalized @path. */
ALX_MUST_USE enum alx_code file_new(struct alx_fs *fs, const char *path,
                                    char out_normal[PATH_BUFFER_BYTES], struct alx_file **out_file,
                                    struct alx_error *err);
/* Open a file for reading from a complete @handle, and take ownership of @handle. Returns NULL if
 * this user may not read the file, or if out of memory. */
struct alx_file *file_of_handle(struct alx_fs *fs, const struct alx_status *status,
                                struct cache_handle *handle, uint64_t presence);
/* Start the deadline of a read. */
void file_start_reading(const struct alx_file *file, struct deadline *deadline);
/* Read from file->copy_fd. */
ALX_MUST_USE enum alx_code file_read_copy(const struct alx_file *file, void *data,
                                          size_t length_bytes, uint64_t offset_bytes,
                                          struct alx_error *err);
/* Free @file and everything it owns, without rolling back a write. */
void file_free(struct alx_file *file);

#endif
