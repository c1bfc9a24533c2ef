/* Long-running work that the leader performs with its workers. A job consists of a plan and its
 * progress. Both are messages of proto/alluxd/jobs.proto and are journaled, so the next leader
 * resumes a job from where it was a few seconds earlier.
 *
 *   RUNNING -> (VERIFYING ->) SUCCEEDED or FAILED;   STOPPED by jobs_cancel()
 *
 * To add a kind of job, add its options to the plan's oneof and a row to kinds.c. Its run function
 * gets a struct job (job.h) on a dedicated thread.
 *
 * The newest JOBS_KEPT_MAX finished jobs are kept for alluxio.job.retention.time.
 *
 * Thread: any that may block; the calls write the journal and read the metastore. */
#ifndef ALX_MASTER_JOBS_H
#define ALX_MASTER_JOBS_H

#include "alluxd/jobs.pb-c.h"
#include "common/base/arena.h"
#include "common/base/status.h"

struct master;
struct jobs;

#define JOBS_RUNNING_MAX 16u  /* further jobs are queued */
#define JOBS_ACTIVE_MAX 3000u /* running plus queued */
#define JOBS_KEPT_MAX 1000u   /* finished jobs */

/* Create the job scheduler. It uses the conf, clock, namespace, journal, blocks, sync and workers
 * of @master. Journaled jobs start when this master becomes the leader. */
ALX_MUST_USE enum alx_code jobs_new(struct master *master, struct jobs **out_jobs,
                                    struct alx_error *err);
/* Ask all running jobs to stop, without waiting. The next leader resumes them. NULL is a no-op. */
void jobs_stop(struct jobs *jobs);
/* Wait for the jobs to stop and free @jobs. NULL is a no-op. */
void jobs_free(struct jobs *jobs);

struct jobs_submitted {
    int64_t id;
    /* False if the user already had this job at this path. Its mutable options were updated. */
    bool is_new;
};
/* Submit a copy of @plan. The caller has checked the permissions of plan->user. On success the job
 * is durable.
 *
 * INVALID_ARGUMENT    an option is out of range
 * RESOURCE_EXHAUSTED  JOBS_ACTIVE_MAX jobs are running or queued
 * UNAVAILABLE         this master is not the leader */
ALX_MUST_USE enum alx_code jobs_submit(struct jobs *jobs, const Alluxd__Jobs__Plan *plan,
                                       struct jobs_submitted *out, struct alx_error *err);

/* Selects jobs. */
struct jobs_filter {
    int64_t id;       /* 0: any */
    const char *path; /* NULL: any */
    int kind;         /* ALLUXD__JOBS__PLAN__KIND_...; 0: any */
};
/* Get the current state of the matching jobs, newest first, allocated in @arena. */
ALX_MUST_USE enum alx_code jobs_get(struct jobs *jobs, const struct jobs_filter *filter,
                                    struct arena *arena, Alluxd__Jobs__Job ***out_jobs,
                                    size_t *out_count, struct alx_error *err);

/* Choose the job that @user means among @jobs (newest first) at one path. Prefer the user's own,
 * then an active one. Return NULL if there is none. */
Alluxd__Jobs__Job *jobs_choose(Alluxd__Jobs__Job *const *jobs, size_t count, const char *user);

/* Cancel a job. It is STOPPED on return, and its requests to workers end soon after. *out_stopped
 * is false if it had already ended. NOT_FOUND: no such job. */
ALX_MUST_USE enum alx_code jobs_cancel(struct jobs *jobs, int64_t id, bool *out_stopped,
                                       struct alx_error *err);

#endif
