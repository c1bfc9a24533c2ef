/* Loads many files, or pieces of them, from one UFS into the cache, for a master job or a prefetch.
 *
 * A thread of the mount's pool iterates over the pieces. It fetches small files from a synchronous
 * UFS itself. All other pieces are only started, so hundreds can be in flight from a remote UFS.
 *
 * Thread: any. Callbacks run concurrently on the worker's pools. */
#ifndef ALX_WORKER_LOAD_H
#define ALX_WORKER_LOAD_H

#include <stdatomic.h>

#include "worker/parts.h"

struct load;

struct load_piece {
    /* Set by the caller and validated here. The path is borrowed until load.done. */
    struct file_facts facts; /* except mount_id */
    uint64_t content_hash;   /* expected fingerprint_content_hash(); 0 if unknown */
    uint64_t offset_bytes, length_bytes;
    /* Private. */
    struct load *load;
    struct cache_file *file; /* a use */
    struct fetch_source *source;
    struct fetch fetch;
    bool refused; /* found no space; retried after the others have ended */
};

/* Embedded in the caller's struct. Fields that the caller does not set must be zero. */
struct load {
    struct worker *worker;
    int64_t mount_id;
    struct load_piece *pieces; /* owned by the caller */
    size_t count;
    uint64_t bandwidth_bytes; /* per second; 0: no limit */
    /* A prefetch: never evict or wait, and fail a piece with RESOURCE_EXHAUSTED if there is no
     * spare space. Otherwise the files bypass admission control. */
    bool prefetch;
    /* Return true to cancel. Pieces not yet started fail with CANCELLED. */
    bool (*is_over)(struct load *load);
    /* Called once per piece, unless the mount lookup fails. @error is NULL if the piece is
     * cached. */
    void (*ended)(struct load *load, size_t index, const struct alx_error *error);
    /* Called once at the end, possibly inside load_start(). With @error, no piece was tried. */
    void (*done)(struct load *load, const struct alx_error *error);
    /* Private. */
    struct pool_job job;
    struct pool *pool;       /* the mount's pool */
    uint64_t space_until_ms; /* monotonic deadline for waiting on the evictor */
    uint64_t began_ms;       /* monotonic */
    uint64_t paced_bytes;    /* requested from the UFS since @began_ms */
    uint64_t coming_bytes;   /* of the pieces started asynchronously */
    _Atomic size_t running;  /* running pieces, plus one for the starting thread */
};

void load_start(struct load *load);

#endif
