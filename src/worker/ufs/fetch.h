/* Brings pages of cache files from their UFS. A missing page is fetched once, however many ask for it.
 * Neighbouring pages come in one request. Pages that an earlier life of the worker left are checked.
 * Thread: any. Functions block only where they say so. */
#ifndef ALX_WORKER_FETCH_H
#define ALX_WORKER_FETCH_H

#include "common/base/pool.h"
#include "worker/master/master_client.h"
#include "worker/store/store.h"
#include "worker/ufs/ufs_mounts.h"

struct fetcher;

struct fetcher_options {
    struct store *store;
    struct mounts *mounts;
    struct pool *lookup_pool;     /* for asking the master which UFS a mount is */
    struct pool *disk_pool;       /* for reading the cache's own disks */
    struct master_client *master; /* is asked which file a UFS path is, where that is in doubt */
};
ALX_MUST_USE enum alx_code fetcher_new(const struct fetcher_options *options,
                                       struct fetcher **out_fetcher, struct alx_error *err);
void fetcher_free(struct fetcher *fetcher); /* nothing may be running; NULL is a no-op */

/* Where the bytes of a file come from: opened when first needed, kept open while referenced. */
struct fetch_source;
/* @ufs_path is copied. @content_hash: fingerprint_content_hash() of the file that is meant. When the
 * UFS file has another one, the master may be asked whether the path belongs to another file. NULL
 * when memory runs out. */
struct fetch_source *fetch_source_new(struct fetcher *fetcher, int64_t mount_id,
                                      const char *ufs_path, uint64_t content_hash);
/* Before it is used: all of the file is wanted, in pieces that are read at the same time. Then the kernel's readahead is
 * worth less than a copy, and a local file is read past the page cache. */
void fetch_source_is_for_load(struct fetch_source *source);
struct fetch_source *fetch_source_ref(struct fetch_source *source);
void fetch_source_unref(struct fetch_source *source); /* NULL is a no-op */
/* A UFS block file, by block id, in the folder Alluxio keeps them in. NULL as above. */
struct fetch_source *fetch_source_new_ufs_block(struct fetcher *fetcher, int64_t mount_id,
                                                uint64_t block_id);
/* The path of such a file below the root of its mount; @out has PATH_MAX bytes. */
void fetch_ufs_block_path(uint64_t block_id, char *out);

/* A request for pages. Embedded; belongs to the fetcher from fetch_start() until @done, which runs
 * exactly once, on any thread, possibly before fetch_start() returns.
 *
 * NOT_FOUND            no source, or the UFS file is gone
 * RESOURCE_EXHAUSTED   no room in the cache: read the source directly
 * ABORTED              the UFS file is no longer what was cached, not of the expected length, or
 *                      another file of the namespace; the cache file was detached
 * others               the UFS's own error */
struct fetch {
    /* Set by the caller. */
    struct fetcher *fetcher;
    struct cache_file *file;     /* the caller's use, until @done */
    struct fetch_source *source; /* NULL: only check what is there */
    uint32_t first, count;       /* pages; all ready on success */
    void (*done)(struct fetch *fetch, const struct alx_error *error); /* NULL: success */
    /* Private. */
    struct page_waiter waiter;
    uint64_t trace, began_ns;
};
void fetch_start(struct fetch *fetch);
/* How much should be on its way before a reader comes there who has read @read_bytes in order. The further a
 * store is away, the more pieces have to come at a time. @source may be NULL, as in a fetch. */
uint64_t fetch_readahead_bytes(struct fetch_source *source, uint64_t read_bytes);
/* Begin to bring pages; nobody is told when they are there. From a very slow @source none are brought. */
void fetch_readahead(struct fetcher *fetcher, struct cache_file *file, struct fetch_source *source,
                     uint32_t first, uint32_t count);

/* Bring pages, or check them when there is no @source, and wait for that. Errors as of a fetch. */
struct page_range {
    uint32_t first, count;
};
ALX_MUST_USE enum alx_code fetch_pages(struct fetcher *fetcher, struct cache_file *file,
                                       struct fetch_source *source, struct page_range pages,
                                       struct alx_error *err);
/* The same for a block. */
ALX_MUST_USE enum alx_code fetch_block(struct fetcher *fetcher, struct cache_file *file,
                                       struct fetch_source *source, uint32_t sequence,
                                       struct alx_error *err);

/* Bring the whole (small) file on this thread, in the pool of its mount. Blocks. False: use fetch_start(),
 * since somebody else fills it right now, or it comes without keeping a thread waiting. */
struct fetch_inline {
    enum alx_code code;
    struct alx_error error;
};
ALX_MUST_USE bool fetch_run_inline(struct fetcher *fetcher, struct cache_file *file,
                                   struct fetch_source *source, struct fetch_inline *out);

/* Reading around the cache. Embedded; @done runs once, in the pool of the mount, or inside
 * direct_read_start() when the pool refuses. */
struct direct_read {
    /* Set by the caller. */
    struct fetch_source *source;
    struct cache_file *same_as; /* may be NULL. ABORTED: the UFS file is of another version */
    uint64_t offset_bytes;
    void *data; /* the caller's, until @done */
    size_t length_bytes;
    void (*done)(struct direct_read *read);
    /* Valid in @done. */
    size_t read_bytes; /* short only at the end of the UFS file */
    struct alx_error error;
    /* Private. */
    struct pool_job job;
};
void direct_read_start(struct direct_read *read);

/* Asked before @file is read: may its missing pages come from @source? ABORTED as for a fetch. Opens
 * the UFS file when nothing is cached yet, or when @source means another version. Blocks. */
ALX_MUST_USE enum alx_code fetch_source_check(struct fetch_source *source, struct cache_file *file,
                                              struct alx_error *err);

/* A descriptor of its own, for reading, of the UFS file, if that is a local one and is surely the one that @file caches,
 * or that was meant. Who has it reads on whatever becomes of the name. -1: none. Blocks. */
int fetch_source_fd(struct fetch_source *source, struct cache_file *file);

/* The mount of @source. Blocks when it is not known yet. */
ALX_MUST_USE enum alx_code fetch_source_mount(struct fetch_source *source, struct mount **out_mount,
                                              struct alx_error *err);
/* The mount if it was resolved before, without blocking, or NULL. */
struct mount *fetch_source_mount_if_known(struct fetch_source *source);

#endif
