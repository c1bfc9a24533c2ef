/* The worker's read-only web port: the pages of common/web and Alluxio's REST endpoints under
 * /api/v1/worker/. It shows only file information that every user may see. */
#ifndef ALX_WORKER_WORKER_WEB_H
#define ALX_WORKER_WORKER_WEB_H

#include "worker/parts.h"

/* Sets worker->web and worker->address.web_port. ALREADY_EXISTS: the port is in use. */
ALX_MUST_USE enum alx_code worker_web_start(struct worker *worker, struct alx_error *err);
/* Call before freeing the components that it shows. No-op if it was not started. */
void worker_web_stop(struct worker *worker);

#endif
