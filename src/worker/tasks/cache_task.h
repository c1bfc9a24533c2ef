/* Caches one block on request, from the UFS or another worker. Blocking: call it in a pool. */
#ifndef ALX_WORKER_CACHE_TASK_H
#define ALX_WORKER_CACHE_TASK_H

#include "worker/parts.h"

struct cache_task {
    uint64_t block_id;
    uint64_t length_bytes;   /* block length according to the caller; 0 if unknown */
    const char *source_host; /* NULL: from the UFS */
    uint16_t source_port;
    const char *ufs_path; /* NULL: ask the master */
    int64_t mount_id;
    /* The source and UFS path come from a user, so both are verified with the master. */
    bool untrusted;
    bool wanted;            /* explicitly requested, not a side effect of a read */
    bool doubled;           /* cache it only in spare space; see store_mark_duplicate() */
    uint32_t space_wait_ms; /* how long to wait for the evictor */
    uint64_t cached_bytes;  /* out: bytes fetched */
};

/* OK: the block is cached, possibly from before. NOT_FOUND: there is no source. RESOURCE_EXHAUSTED:
 * no space. Other errors come from the source. */
ALX_MUST_USE enum alx_code cache_task_run(struct worker *worker, struct cache_task *task,
                                          struct alx_error *err);

/* A block in the cache of another worker. */
struct remote_block {
    uint64_t block_id, offset_bytes, length_bytes; /* the range to read */
    const char *host;
    uint16_t port;
    /* Receives the data in order. An error stops the read. */
    enum alx_code (*take)(void *context, const void *data, size_t bytes, struct alx_error *err);
    void *context;
};
/* Read a range of a remote block. ABORTED: the length differs. NOT_FOUND: the worker does not have
 * it. Other errors come from the connection or @take. Blocking. */
ALX_MUST_USE enum alx_code
remote_block_read(struct worker *worker, const struct remote_block *block, struct alx_error *err);

#endif
