/* What fetch.c and fetch_source.c share. */
#ifndef ALX_WORKER_FETCH_INTERNAL_H
#define ALX_WORKER_FETCH_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "worker/ufs/fetch.h"

struct fetcher {
    struct fetcher_options options;
    struct metric *bytes_read, *blocks_read;
};

struct fetch_source {
    struct fetcher *fetcher;
    atomic_uint refs;
    int64_t mount_id;
    uint64_t content_hash; /* of the file that is meant, 0: not known */
    bool for_load;
    _Atomic uint64_t page_ms; /* that a page took lately, or would have; 0: not known */
    uint64_t ufs_block_id;    /* not 0: a UFS block file, @ufs_path is "" */
    pthread_mutex_t lock;     /* of what follows; held while the reader is opened */
    struct mount *mount;
    struct ufs_reader *reader;
    char ufs_path[];
};

/* Blocks. The reader stays while the source is referenced. */
ALX_MUST_USE enum alx_code fetch_source_open(struct fetch_source *source,
                                             struct ufs_reader **out_reader, struct alx_error *err);
/* Is what @reader reads what @file is of? As store_check_identity(). Blocks. */
ALX_MUST_USE enum alx_code fetch_source_check_reader(struct fetch_source *source,
                                                     struct ufs_reader *reader,
                                                     struct cache_file *file,
                                                     struct alx_error *err);

#endif
