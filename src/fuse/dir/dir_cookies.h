/* Directory cookies: the listing positions that telldir(3) and NFS servers store and resume from. A
 * cookie stands for the position after a name, in name order. It is valid for every handle,
 * whatever is added or removed, even that name. The mount stores the names for this, and drops the
 * oldest above a size limit. Thread: any. */
#ifndef ALX_FUSE_DIR_COOKIES_H
#define ALX_FUSE_DIR_COOKIES_H

#include "client/private_api.h"
#include "common/base/limits.h"

#define DIR_COOKIES_FIRST 1024u /* the caller may use smaller values */

struct dir_cookies;

/* Create a table of at most @bytes_max. Return NULL if out of memory. */
struct dir_cookies *dir_cookies_new(size_t bytes_max);
void dir_cookies_free(struct dir_cookies *dir_cookies);

/* Assign consecutive cookies to @count names. Return the first, or 0 if out of memory. */
uint64_t dir_cookies_add(struct dir_cookies *dir_cookies, struct alx_status *const *entries,
                         size_t count);
/* Copy the name of @cookie to @out (LIMIT_NAME_BYTES + 1). Return false if it was dropped. */
ALX_MUST_USE bool dir_cookies_name(struct dir_cookies *dir_cookies, uint64_t cookie, char *out);

#endif
