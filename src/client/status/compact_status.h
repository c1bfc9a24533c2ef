/* A status in a tenth of the memory, for callers that keep millions. Most files differ only in ids,
 * names, length and times. A compact status stores those, and shares the rest with similar files.
 * Thread: any. */
#ifndef ALX_CLIENT_COMPACT_STATUS_H
#define ALX_CLIENT_COMPACT_STATUS_H

#include "client/private_api.h"

struct compact_status;
struct status_models; /* the models of recently seen kinds of files */

/* NULL when memory runs out. */
struct status_models *status_models_new(void);
/* Compact statuses stay valid afterwards. NULL is a no-op. */
void status_models_free(struct status_models *status_models);

/* Compact @status. Returns NULL unless it is a complete file of at most one block, or if out of
 * memory. Keep @status itself then. */
struct compact_status *compact_status_new(struct status_models *status_models,
                                          const struct alx_status *status);
/* Return a status equal to the original. Release it with alx_status_free(). NULL: out of memory. */
struct alx_status *compact_status_expand(const struct compact_status *compact_status);
/* NULL is a no-op. */
void compact_status_free(struct compact_status *compact_status);

#endif
