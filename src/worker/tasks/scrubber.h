/* Verifies all cached data against its checksums once per alluxd.worker.scrub.period. Corrupt pages
 * are refetched from the UFS or another worker. To favor readers, it reads at most a tenth of the
 * time. */
#ifndef ALX_WORKER_SCRUBBER_H
#define ALX_WORKER_SCRUBBER_H

#include "worker/parts.h"

struct scrubber;

/* The components of @worker must keep running until scrubber_stop(). */
ALX_MUST_USE enum alx_code scrubber_start(struct worker *worker, struct scrubber **out_scrubber,
                                          struct alx_error *err);
void scrubber_stop(struct scrubber *scrubber); /* NULL is a no-op */

#endif
