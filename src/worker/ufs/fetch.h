/* Fetches pages of cache files from the UFS. Concurrent requests for a page share one fetch, and
 * adjacent pages share one UFS request. Pages from before a restart are verified instead.
 *
 * Thread: any. Only functions marked "Blocking" block. */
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
    struct pool *lookup_pool;     /* for mount lookups at the master */
    struct pool *disk_pool;       /* for reading the cache disks */
    struct master_client *master; /* resolves doubts about a UFS file's identity */
};
ALX_MUST_USE enum alx_code fetcher_new(const struct fetcher_options *options,
                                       struct fetcher **out_fetcher, struct alx_error *err);
void fetcher_free(struct fetcher *fetcher); /* nothing may be running; NULL is a no-op */

/* The UFS file to fetch from. It is opened lazily and stays open while referenced. */
struct fetch_source;
/* Create a source; @ufs_path is copied. @content_hash is the expected fingerprint_content_hash().
 * If the UFS file has another, the master may be asked whether the path now belongs to a different
 * file. Return NULL if out of memory. */
struct fetch_source *fetch_source_new(struct fetcher *fetcher, int64_t mount_id,
                                      const char *ufs_path, uint64_t content_hash);
/* Mark an unused source as being loaded whole, in parallel pieces. Kernel readahead is then not
 * worth the copy, so a local file is read bypassing the page cache. */
void fetch_source_is_for_load(struct fetch_source *source);
struct fetch_source *fetch_source_ref(struct fetch_source *source);
void fetch_source_unref(struct fetch_source *source); /* NULL is a no-op */
/* Create a source for a block file in Alluxio's UFS block folder. Return NULL if out of memory. */
struct fetch_source *fetch_source_new_ufs_block(struct fetcher *fetcher, int64_t mount_id,
                                                uint64_t block_id);
/* Build the path of such a file, relative to its mount. @out has PATH_MAX bytes. */
void fetch_ufs_block_path(uint64_t block_id, char *out);

/* A request for pages, embedded in the caller's struct. The fetcher owns it from fetch_start()
 * until @done, which runs exactly once, on any thread, possibly before fetch_start() returns.
 *
 * NOT_FOUND            no source, or the UFS file is gone
 * RESOURCE_EXHAUSTED   no space in the cache: read the source directly
 * ABORTED              the UFS file changed, has an unexpected length, or belongs to
 *                      another file of the namespace; the cache file was detached
 * others               the UFS's own error */
struct fetch {
    /* Set by the caller. */
    struct fetcher *fetcher;
    struct cache_file *file;     /* the caller's use, until @done */
    struct fetch_source *source; /* NULL: only verify cached pages */
    uint32_t first, count;       /* pages; all ready on success */
    void (*done)(struct fetch *fetch, const struct alx_error *error); /* NULL: success */
    /* Private. */
    struct page_waiter waiter;
    uint64_t trace, began_ns;
};
void fetch_start(struct fetch *fetch);
/* Return the readahead window after @read_bytes of sequential reading. A high-latency UFS needs
 * more requests in flight. @source may be NULL. */
uint64_t fetch_readahead_bytes(struct fetch_source *source, uint64_t read_bytes);
/* Start fetching pages without waiting for them. No-op for a very slow @source. */
void fetch_readahead(struct fetcher *fetcher, struct cache_file *file, struct fetch_source *source,
                     uint32_t first, uint32_t count);

/* fetch_pages() fetches pages, or verifies them if @source is NULL, and waits. Errors as for struct
 * fetch. */
struct page_range {
    uint32_t first, count;
};
ALX_MUST_USE enum alx_code fetch_pages(struct fetcher *fetcher, struct cache_file *file,
                                       struct fetch_source *source, struct page_range pages,
                                       struct alx_error *err);
/* Like fetch_pages(), for a block. */
ALX_MUST_USE enum alx_code fetch_block(struct fetcher *fetcher, struct cache_file *file,
                                       struct fetch_source *source, uint32_t sequence,
                                       struct alx_error *err);

/* fetch_run_inline() fetches a whole small file on the calling thread, which is in the mount's
 * pool. Blocking. It returns false if another thread is filling the file or the UFS is
 * asynchronous; use fetch_start() then. */
struct fetch_inline {
    enum alx_code code;
    struct alx_error error;
};
ALX_MUST_USE bool fetch_run_inline(struct fetcher *fetcher, struct cache_file *file,
                                   struct fetch_source *source, struct fetch_inline *out);

/* A read that bypasses the cache, embedded in the caller's struct. @done runs once: in the mount's
 * pool, or inside direct_read_start() if the pool rejects the job. */
struct direct_read {
    /* Set by the caller. */
    struct fetch_source *source;
    struct cache_file *same_as; /* optional; ABORTED if the UFS file is another version */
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

/* Check that missing pages of @file may come from @source, before reading it. ABORTED as for a
 * fetch. Opens the UFS file if nothing is cached yet or @source expects another version.
 * Blocking. */
ALX_MUST_USE enum alx_code fetch_source_check(struct fetch_source *source, struct cache_file *file,
                                              struct alx_error *err);

/* Open a new read descriptor for the UFS file, if it is local and certainly the cached or expected
 * version. It stays valid across rename and unlink. Otherwise return -1. Blocking. */
int fetch_source_fd(struct fetch_source *source, struct cache_file *file);

/* Get the mount of @source. Blocks if it is not known yet. */
ALX_MUST_USE enum alx_code fetch_source_mount(struct fetch_source *source, struct mount **out_mount,
                                              struct alx_error *err);
/* Return the mount if it is already resolved, or NULL. Does not block. */
struct mount *fetch_source_mount_if_known(struct fetch_source *source);

#endif
