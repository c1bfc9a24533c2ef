/* Shared by the job services: JobService and Alluxio's file system master (job_service.c), and
 * Alluxio's job master (job_master_service.c). */
#ifndef ALX_MASTER_JOB_SERVICE_H
#define ALX_MASTER_JOB_SERVICE_H

#include "master/fs/fs_call.h"
#include "master/jobs/jobs.h"

struct fs_submission {
    Alluxd__Jobs__Plan plan;
    struct jobs_submitted submitted;
    fs_step_fn answer;
};
/* Submit a job if the caller may read plan->path, which need not be normalized. @answer finds a
 * struct fs_submission in call->state and ends the call. */
void fs_submit_plan(struct fs_call *call, const Alluxd__Jobs__Plan *plan, fs_step_fn answer);

/* Find the job that jobs_choose() selects. Returns NULL if the call has failed. Blocks. */
Alluxd__Jobs__Job *fs_find_job(struct fs_call *call, const struct jobs_filter *filter);
/* Stop @job. Returns false if the call has failed, e.g. for another user's job. Blocks. */
ALX_MUST_USE bool fs_stop_found_job(struct fs_call *call, const Alluxd__Jobs__Job *job,
                                    bool *out_stopped);
/* Remove all paths from another user's @job. Those of its plan become FS_JOB_HIDDEN. */
#define FS_JOB_HIDDEN "(hidden)"
void fs_hide_job_paths(const struct fs_call *call, Alluxd__Jobs__Job *job);

#endif
