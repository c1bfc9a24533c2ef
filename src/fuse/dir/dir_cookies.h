/* Places in listings, as the numbers that telldir(3) and NFS servers keep and come back with. A place
 * lies behind a name in the order of names: so it stays where it is whatever is added or removed, the
 * name itself included, and counts for every handle. The mount remembers the names for that; beyond a
 * limit it forgets the oldest. Thread: any. */
#ifndef ALX_FUSE_DIR_COOKIES_H
#define ALX_FUSE_DIR_COOKIES_H

#include "alluxd/alluxd.h"
#include "common/base/limits.h"

#define PLACES_FIRST 1024u /* smaller numbers are free for the caller's own */

struct places;

/* Of at most @bytes_max. NULL when memory runs out. */
struct places *places_new(size_t bytes_max);
void places_free(struct places *places);

/* Number the places behind @count names, in a row; the first one's number, or 0 when memory runs out. */
uint64_t places_add(struct places *places, struct alx_status *const *entries, size_t count);
/* The name that @place lies behind, into LIMIT_NAME_BYTES + 1. False: it is forgotten. */
ALX_MUST_USE bool places_name(struct places *places, uint64_t place, char *out);

#endif
