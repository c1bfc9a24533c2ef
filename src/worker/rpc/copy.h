/* Copying for others than the service Copy. */
#ifndef ALX_WORKER_COPY_H
#define ALX_WORKER_COPY_H

#include "alluxd/worker.pb-c.h"
#include "worker/parts.h"

/* What the new content begins with. */
struct copy_front {
    int fd;
    uint64_t length_bytes;
};

/* Give the file of @request, which lies at @request->target, a new content: @front, and then what it has. What was set
 * on it stays. The master is asked as the worker's own user. ABORTED: others have changed or removed it meanwhile.
 * Blocks. */
ALX_MUST_USE enum alx_code copy_behind(struct worker *worker, const struct copy_front *front,
                                       const Alluxd__Worker__CopyRequest *request,
                                       struct alx_error *err);

#endif
