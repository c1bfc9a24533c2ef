/* All bytes of a file, in their order: each block from this worker's cache, else from the file's UFS, else out of
 * another worker's cache. What comes from the UFS is cached where there is room. */
#ifndef ALX_WORKER_CONTENT_H
#define ALX_WORKER_CONTENT_H

#include "worker/parts.h"

struct content {
    struct file_facts facts;     /* with the length */
    struct cache_file *file;     /* the caller's use; NULL: nothing of it is cached here */
    struct fetch_source *source; /* NULL: no UFS has the file; else @file is there */
    /* @data NULL: so many zeros. An error ends the reading. */
    enum alx_code (*take)(void *context, const void *data, size_t bytes, struct alx_error *err);
    void *context;
};

/* NOT_FOUND: a block is cached nowhere. UNAVAILABLE: another worker, which has it, does not answer. Others: of the
 * UFS, or of @take. Blocks: call it in a pool. */
ALX_MUST_USE enum alx_code content_read(struct worker *worker, const struct content *content,
                                        struct alx_error *err);

#define CONTENT_CHECK_BYTES (4u << 20)

/* Are the ready pages of @file still what they were, from byte @offset_bytes up to @end_bytes, or CONTENT_CHECK_BYTES of
 * them? *out_end_bytes: so far. None from there on: that page is not ready any more, and can be fetched. Blocks. */
ALX_MUST_USE enum alx_code content_check(struct cache_file *file, uint64_t offset_bytes,
                                         uint64_t end_bytes, uint64_t *out_end_bytes,
                                         struct alx_error *err);

/* From the first of the other workers that begins to send it. @block lacks the worker; its taker counts in
 * @taken_bytes. NOT_FOUND: it is on no other live one. Others: of the last worker. Blocks. */
struct remote_block;
ALX_MUST_USE enum alx_code content_read_elsewhere(struct worker *worker, struct remote_block *block,
                                                  const uint64_t *taken_bytes,
                                                  struct alx_error *err);

#endif
