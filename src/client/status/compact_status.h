/* A status in a tenth of its memory, for who keeps those of millions of files. Most files differ only in their ids,
 * names, length and times. A brief has these, and shares all the rest with others that are like it.
 * Thread: any. */
#ifndef ALX_CLIENT_COMPACT_STATUS_H
#define ALX_CLIENT_COMPACT_STATUS_H

#include "alluxd/alluxd.h"

struct compact_status;
struct briefs; /* knows the kinds of files that were seen last */

/* NULL when memory runs out. */
struct briefs *briefs_new(void);
/* Briefs may outlive it. NULL is a no-op. */
void briefs_free(struct briefs *briefs);

/* NULL: it is no complete file of one block at most, or memory ran out. Keep @status itself then. */
struct compact_status *compact_status_new(struct briefs *briefs, const struct alx_status *status);
/* Equal in all to the one that it was made of. For alx_status_free(); NULL when memory runs out. */
struct alx_status *compact_status_expand(const struct compact_status *compact_status);
/* NULL is a no-op. */
void compact_status_free(struct compact_status *compact_status);

#endif
