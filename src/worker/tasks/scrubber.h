/* Goes round all that the worker has cached, and compares it with its checksums: once within
 * alluxd.worker.scrub.period. What is damaged is had anew, from the file's UFS or from another worker. Readers come
 * first: it reads a tenth of the time at most. */
#ifndef ALX_WORKER_SCRUBBER_H
#define ALX_WORKER_SCRUBBER_H

#include "worker/parts.h"

struct scrubber;

/* @worker's parts run, and do so until scrubber_stop(). */
ALX_MUST_USE enum alx_code scrubber_start(struct worker *worker, struct scrubber **out_scrubber,
                                          struct alx_error *err);
void scrubber_stop(struct scrubber *scrubber); /* NULL is a no-op */

#endif
