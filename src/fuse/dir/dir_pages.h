/* A directory listing, fetched page by page with the next page prefetched. The listing follows the
 * directory if it is moved. Memory: two pages. Thread: one at a time (the owner locks). */
#ifndef ALX_FUSE_DIR_PAGES_H
#define ALX_FUSE_DIR_PAGES_H

#include "client/private_api.h"
#include "common/base/pool.h"
#include "fuse/dir/dir_cookies.h"

#define DIR_PAGES_START 2u /* cookie before all names; smaller ones are for "." and ".." */

struct dir_pages;

/* @pool runs the prefetch. All arguments are borrowed. Return NULL if out of memory. */
struct dir_pages *dir_pages_new(struct alx_fs *fs, struct pool *pool,
                                struct dir_cookies *dir_cookies,
                                const struct alx_status *directory);
/* Wait for a running prefetch, then free @pages. */
void dir_pages_free(struct dir_pages *pages);

/* Discard the fetched pages, so that the next read sees the current contents. */
void dir_pages_rewind(struct dir_pages *pages);

struct dir_entry {
    const struct alx_status *status; /* borrowed until the next call; NULL: the end */
    uint64_t place;                  /* cookie for requesting the next entry */
    uint64_t asked_ns;               /* when it was requested from the master (clock_real()) */
};
/* Get the entry after the cookie @place, which may come from any listing of the directory. @path is
 * the directory's path as this mount knows it. INVALID_ARGUMENT: the cookie has expired. Other
 * errors as for alx_list_options.directory. */
ALX_MUST_USE enum alx_code dir_pages_entry(struct dir_pages *pages, const char *path,
                                           uint64_t place, struct dir_entry *out_entry,
                                           struct alx_error *err);

#endif
