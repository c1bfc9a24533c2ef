/* Runs a load against real workers and UFSs, by implementing the callbacks of load.h. */
#ifndef ALX_MASTER_LOAD_RUN_H
#define ALX_MASTER_LOAD_RUN_H

#include "master/jobs/job.h"

/* Run the job until it ends or must stop. Call @keep between steps to save the progress. */
void load_run(struct job *job, void (*keep)(struct job *job));

#endif
