/* Places in listings, as the numbers that telldir(3) and NFS servers keep and come back with. A place
 * lies behind a name in the order of names: so it stays where it is whatever is added or removed, the
 * name itself included, and counts for every handle. The mount remembers the names for that; beyond a
 * limit it forgets the oldest. Thread: any. */
#ifndef ALX_FUSE_DIR_COOKIES_H
#define ALX_FUSE_DIR_COOKIES_H

#include "alluxd/alluxd.h"
#include "common/base/limits.h"

#define DIR_COOKIES_FIRST 1024u /* smaller numbers are free for the caller's own */

struct dir_cookies;

/* Of at most @bytes_max. NULL when memory runs out. */
struct dir_cookies *dir_cookies_new(size_t bytes_max);
void dir_cookies_free(struct dir_cookies *dir_cookies);

/* Number the places behind @count names, in a row; the first one's number, or 0 when memory runs out. */
uint64_t dir_cookies_add(struct dir_cookies *dir_cookies, struct alx_status *const *entries,
                         size_t count);
/* The name that @place lies behind, into LIMIT_NAME_BYTES + 1. False: it is forgotten. */
ALX_MUST_USE bool dir_cookies_name(struct dir_cookies *dir_cookies, uint64_t place, char *out);

#endif
