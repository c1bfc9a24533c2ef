/* Brings one block into the cache on request, from its UFS or from another worker. Blocks: call it
 * from a pool. */
#ifndef ALX_WORKER_CACHE_TASK_H
#define ALX_WORKER_CACHE_TASK_H

#include "worker/parts.h"

struct cache_task {
    uint64_t block_id;
    uint64_t length_bytes;   /* of the block, as the asker knows; 0: unknown */
    const char *source_host; /* NULL: from the UFS */
    uint16_t source_port;
    const char *ufs_path; /* NULL: ask the master */
    int64_t mount_id;
    bool
        untrusted; /* a user named the source and the UFS path: both are verified with the master */
    bool wanted;   /* somebody asked for it; else it is only what a reader has just read */
    bool doubled;  /* the copy is worth a place only where there is room: store_double() */
    uint32_t room_wait_ms; /* how long to wait for the evictor */
    uint64_t cached_bytes; /* out: what was brought */
};

/* OK: it is cached, perhaps it was before. NOT_FOUND: nowhere to bring it from.
 * RESOURCE_EXHAUSTED: no room. Others: of the source. */
ALX_MUST_USE enum alx_code cache_task_run(struct worker *worker, struct cache_task *task,
                                          struct alx_error *err);

/* A block in the cache of another worker. */
struct remote_block {
    uint64_t block_id, offset_bytes, length_bytes; /* what is wanted of it */
    const char *host;
    uint16_t port;
    /* Is given the bytes in their order; an error ends the reading. */
    enum alx_code (*take)(void *context, const void *data, size_t bytes, struct alx_error *err);
    void *context;
};
/* OK: all of it was taken. ABORTED: it has another length there. NOT_FOUND: it is not there. Others: of
 * the connection, or of @take. Blocks. */
ALX_MUST_USE enum alx_code
remote_block_read(struct worker *worker, const struct remote_block *block, struct alx_error *err);

#endif
