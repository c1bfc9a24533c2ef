/* The operations that differ between kinds of jobs. */
#ifndef ALX_MASTER_JOB_KINDS_H
#define ALX_MASTER_JOB_KINDS_H

#include "master/jobs/job.h"

struct job_kind {
    Alluxd__Jobs__Plan__KindCase kind;
    /* Run the job. Call @keep periodically, at least after each change. To suspend the job, set
     * rests_until_ms and return; it is restarted at that time. */
    void (*run)(struct job *job, void (*keep)(struct job *job));
    /* Validate @plan. INVALID_ARGUMENT: an option is out of range. */
    enum alx_code (*check)(const Alluxd__Jobs__Plan *plan, struct alx_error *err);
    /* Return true if @plan equals the @running one at the same path, apart from the mutable
     * options. */
    bool (*is_same)(const Alluxd__Jobs__Plan *running, const Alluxd__Jobs__Plan *plan);
    /* Copy the mutable options from @plan to @running. */
    void (*update)(Alluxd__Jobs__Plan *running, const Alluxd__Jobs__Plan *plan);
    const char *succeeded, *failed; /* metric names */
};

/* Terminated by an entry without @run. */
extern const struct job_kind job_kinds[];
/* Return the kind of @plan, or NULL if this release does not know it. */
const struct job_kind *job_kind_of(const Alluxd__Jobs__Plan *plan);

#endif
