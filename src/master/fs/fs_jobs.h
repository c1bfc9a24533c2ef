/* What the services that know of jobs share: ours, Alluxio's file system master (fs_jobs.c) and its job master
 * (fs_job_master.c). */
#ifndef ALX_MASTER_FS_JOBS_H
#define ALX_MASTER_FS_JOBS_H

#include "master/fs/fs_call.h"
#include "master/jobs/jobs.h"

struct fs_submission {
    Alluxd__Jobs__Plan plan;
    struct jobs_submitted submitted;
    fs_step_fn answer;
};
/* Submit a job at plan->path, which is as the client wrote it, if the caller may read that. @answer then finds a
 * struct fs_submission in call->state, and ends the call. */
void fs_submit_plan(struct fs_call *call, const Alluxd__Jobs__Plan *plan, fs_step_fn answer);

/* The job that is meant, see jobs_choose(); NULL: the call has failed. Waits. */
Alluxd__Jobs__Job *fs_find_job(struct fs_call *call, const struct jobs_filter *filter);
/* False: the call has failed, for one since it is another user's. Waits. */
ALX_MUST_USE bool fs_stop_found_job(struct fs_call *call, const Alluxd__Jobs__Job *job,
                                    bool *out_stopped);
/* Whoever else's it is, what failed is nobody's business. */
bool fs_is_own_job(const struct fs_call *call, const Alluxd__Jobs__Job *job);
/* Unless it is the caller's own, @job names no path afterwards: FS_JOB_HIDDEN stands for those of its plan. */
#define FS_JOB_HIDDEN "(hidden)"
void fs_hide_job_paths(const struct fs_call *call, Alluxd__Jobs__Job *job);

#endif
