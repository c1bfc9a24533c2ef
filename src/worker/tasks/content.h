/* Reads a whole file in order. Each block comes from this worker's cache, else from the UFS, else
 * from another worker. Data from the UFS is cached if there is space. */
#ifndef ALX_WORKER_CONTENT_H
#define ALX_WORKER_CONTENT_H

#include "worker/parts.h"

struct content {
    struct file_facts facts;     /* the length must be known */
    struct cache_file *file;     /* the caller's use; NULL if nothing is cached here */
    struct fetch_source *source; /* NULL if unpersisted; otherwise @file must be set */
    /* Receives the data; NULL @data means zeros. An error stops the read. */
    enum alx_code (*take)(void *context, const void *data, size_t bytes, struct alx_error *err);
    void *context;
};

/* NOT_FOUND: a block is cached nowhere. UNAVAILABLE: the worker that has it does not respond. Other
 * errors come from the UFS or @take. Blocking: call it in a pool. */
ALX_MUST_USE enum alx_code content_read(struct worker *worker, const struct content *content,
                                        struct alx_error *err);

/* Like content_read(), but fill in the cache file and the source. @ufs_path is NULL if the file is
 * not persisted. */
ALX_MUST_USE enum alx_code content_read_file(struct worker *worker, struct content content,
                                             const char *ufs_path, int64_t mount_id,
                                             uint64_t content_hash, struct alx_error *err);

#define CONTENT_CHECK_BYTES (4u << 20)

/* Verify the ready pages of @file from @offset_bytes to @end_bytes, at most CONTENT_CHECK_BYTES.
 * *out_end_bytes receives the end of the intact range. If that is empty, the page is no longer
 * ready and can be fetched. Blocking. */
ALX_MUST_USE enum alx_code content_check(struct cache_file *file, uint64_t offset_bytes,
                                         uint64_t end_bytes, uint64_t *out_end_bytes,
                                         struct alx_error *err);

/* Read @block from the first other worker that starts sending it. The host and port are filled in
 * here, and the callback must update @taken_bytes. NOT_FOUND: no other live worker has it. Other
 * errors come from the last worker tried. Blocking. */
struct remote_block;
ALX_MUST_USE enum alx_code content_read_elsewhere(struct worker *worker, struct remote_block *block,
                                                  const uint64_t *taken_bytes,
                                                  struct alx_error *err);

#endif
