/* Shared by fetch.c and fetch_source.c. */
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
    uint64_t content_hash; /* expected hash; 0 if unknown */
    bool for_load;
    _Atomic uint64_t page_ms; /* recent or projected time per page; 0 if unknown */
    uint64_t ufs_block_id;    /* if nonzero, a UFS block file and @ufs_path is "" */
    pthread_mutex_t lock;     /* protects the rest; held while opening the reader */
    struct mount *mount;
    struct ufs_reader *reader;
    char ufs_path[];
};

/* Get the reader, which stays valid while the source is referenced. Blocking. */
ALX_MUST_USE enum alx_code fetch_source_open(struct fetch_source *source,
                                             struct ufs_reader **out_reader, struct alx_error *err);
/* Check that @reader reads the version cached in @file. Errors as for store_check_identity().
 * Blocking. */
ALX_MUST_USE enum alx_code fetch_source_check_reader(struct fetch_source *source,
                                                     struct ufs_reader *reader,
                                                     struct cache_file *file,
                                                     struct alx_error *err);

#endif
