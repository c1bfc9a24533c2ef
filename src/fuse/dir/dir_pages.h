/* A directory's listing, page by page as it is read; the page after the present one is fetched
 * meanwhile. It goes on in the same directory when that is moved. Memory: two pages. Thread: one at a
 * time (the owner locks). */
#ifndef ALX_FUSE_DIR_PAGES_H
#define ALX_FUSE_DIR_PAGES_H

#include "alluxd/alluxd.h"
#include "common/base/pool.h"
#include "fuse/dir/dir_cookies.h"

#define DIR_PAGES_START 2u /* the place before all names; smaller ones are free for "." and ".." */

struct dir_pages;

/* @pool fetches ahead. All are borrowed. NULL when memory runs out. */
struct dir_pages *dir_pages_new(struct alx_fs *fs, struct pool *pool,
                                struct dir_cookies *dir_cookies,
                                const struct alx_status *directory);
/* Waits for what is being fetched. */
void dir_pages_free(struct dir_pages *pages);

/* The next reader begins with what is there by then. */
void dir_pages_rewind(struct dir_pages *pages);

struct dir_entry {
    const struct alx_status *status; /* borrowed until the next call; NULL: the end */
    uint64_t place;                  /* behind it, where the next entry is asked for */
    uint64_t asked_ns;               /* when the master was asked for it (clock_real()) */
};
/* The entry behind @place, which this or any other listing of the directory gave out. @path: where
 * this mount knows the directory. INVALID_ARGUMENT: the place is forgotten. Others as for
 * alx_list_options.directory. */
ALX_MUST_USE enum alx_code dir_pages_entry(struct dir_pages *pages, const char *path,
                                           uint64_t place, struct dir_entry *out_entry,
                                           struct alx_error *err);

#endif
