/* Copy a tree within the namespace. The workers do the copying, one file per request.
 *
 * The tree is walked in waves of a few dozen files. A wave finishes, including its retries, before
 * the next starts. This keeps the progress consistent with its cursor and bounds memory. After
 * copying, the job stays VERIFYING until all copies are persisted. */
#ifndef ALX_MASTER_COPY_H
#define ALX_MASTER_COPY_H

#include "master/jobs/job.h"

/* Run the job until it ends or must stop. Call @keep between steps to save the progress. */
void copy_run(struct job *job, void (*keep)(struct job *job));

#endif
