/* File copying for callers other than the Copy service. */
#ifndef ALX_WORKER_COPY_H
#define ALX_WORKER_COPY_H

#include "alluxd/worker.pb-c.h"
#include "worker/parts.h"

/* The prefix of the new version. */
struct copy_front {
    int fd;
    uint64_t length_bytes;
};

/* Replace the file at @request->target with @front followed by its current data, keeping its
 * attributes. Calls the master as the worker's own user. ABORTED: another client changed or removed
 * the file. Blocking. */
ALX_MUST_USE enum alx_code copy_behind(struct worker *worker, const struct copy_front *front,
                                       const Alluxd__Worker__CopyRequest *request,
                                       struct alx_error *err);

#endif
