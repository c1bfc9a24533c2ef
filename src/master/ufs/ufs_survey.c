#include "master/ufs/ufs_survey.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/cond.h"

/* Shared by the caller and the jobs. The last to finish frees it. */
struct survey {
    pthread_mutex_t lock;
    pthread_cond_t answered;
    unsigned refs, missing;
};

struct probe_job {
    struct pool_job job;
    struct survey *survey;
    struct ufs_mount *mount;
    struct ufs_condition found;
    bool probe;
    bool abandoned; /* the caller has gone, so the job frees itself */
    bool done;
};

static void unref_locked(struct survey *survey)
{
    bool last = --survey->refs == 0;

    pthread_mutex_unlock(&survey->lock);
    if (last) {
        pthread_cond_destroy(&survey->answered);
        pthread_mutex_destroy(&survey->lock);
        free(survey);
    }
}

static enum alx_code probe(struct probe_job *job, struct alx_error *err)
{
    struct ufs_condition *found = &job->found;
    struct ufs *ufs;
    enum alx_code code = ufs_mount_open(job->mount, false, &ufs, err);

    if (code != ALX_OK) {
        return code;
    }
    code = ufs_space(ufs, &found->total_bytes, &found->used_bytes, err);
    if (code != ALX_OK) {
        found->total_bytes = found->used_bytes = -1;
        return code;
    }
    return job->probe ? ufs_check(ufs, err) : ALX_OK;
}

static void run_probe(struct pool_job *base)
{
    struct probe_job *job = container_of(base, struct probe_job, job);
    struct survey *survey = job->survey;

    if (probe(job, &job->found.error) == ALX_OK) {
        alx_error_clear(&job->found.error); /* left by an attempt that was retried */
    }
    ufs_mount_unref(job->mount);
    pthread_mutex_lock(&survey->lock);
    job->done = true;
    survey->missing--;
    pthread_cond_signal(&survey->answered);
    if (job->abandoned) {
        free(job);
    }
    unref_locked(survey);
}

/* Submit a probe. Returns NULL on failure, with the error in @condition. */
static struct probe_job *submit_probe(struct ufs_mounts *mounts, struct survey *survey,
                                      bool look_inside, struct ufs_condition *condition)
{
    struct probe_job *job = calloc(1, sizeof(*job));

    if (job == NULL) {
        (void)alx_fail(&condition->error, ALX_RESOURCE_EXHAUSTED, "out of memory");
        return NULL;
    }
    job->job.run = run_probe;
    job->survey = survey;
    job->probe = look_inside;
    job->found = *condition;
    if (ufs_mounts_get(mounts, condition->mount_id, &job->mount, &condition->error) != ALX_OK) {
        free(job);
        return NULL;
    }
    pthread_mutex_lock(&survey->lock);
    survey->refs++;
    survey->missing++;
    pthread_mutex_unlock(&survey->lock);
    if (pool_submit(job->mount->pool, &job->job, &condition->error) != ALX_OK) {
        pthread_mutex_lock(&survey->lock);
        survey->missing--;
        ufs_mount_unref(job->mount);
        free(job);
        unref_locked(survey); /* never the last */
        return NULL;
    }
    return job;
}

/* Collect the result, or abandon the job if it has not finished. */
static void collect_probe(struct probe_job *job, struct ufs_condition *out)
{
    pthread_mutex_lock(&job->survey->lock);
    bool done = job->done;

    if (done) {
        *out = job->found;
    } else {
        (void)alx_fail(&out->error, ALX_DEADLINE_EXCEEDED, "it has not answered yet");
    }
    job->abandoned = true;
    pthread_mutex_unlock(&job->survey->lock);
    if (done) {
        free(job);
    }
}

void ufs_survey(struct ufs_mounts *mounts, bool look_inside, uint32_t wait_ms,
                struct ufs_condition *conditions, size_t count)
{
    struct survey *survey = calloc(1, sizeof(*survey));
    struct probe_job **jobs = calloc(count + 1, sizeof(struct probe_job *));
    uint64_t deadline_ns = cond_deadline_ns(wait_ms);

    for (size_t i = 0; i < count; i++) {
        conditions[i].total_bytes = conditions[i].used_bytes = -1;
        alx_error_clear(&conditions[i].error);
        if (survey == NULL || jobs == NULL) {
            (void)alx_fail(&conditions[i].error, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
    }
    if (survey == NULL || jobs == NULL) {
        free(survey);
        free(jobs);
        return;
    }
    pthread_mutex_init(&survey->lock, NULL);
    pthread_cond_init(&survey->answered, NULL);
    survey->refs = 1;
    for (size_t i = 0; i < count; i++) {
        jobs[i] = submit_probe(mounts, survey, look_inside, &conditions[i]);
    }
    pthread_mutex_lock(&survey->lock);
    while (survey->missing > 0 && cond_wait_until(&survey->answered, &survey->lock, deadline_ns)) {
    }
    pthread_mutex_unlock(&survey->lock);
    for (size_t i = 0; i < count; i++) {
        if (jobs[i] != NULL) {
            collect_probe(jobs[i], &conditions[i]);
        }
    }
    free(jobs);
    pthread_mutex_lock(&survey->lock);
    unref_locked(survey);
}
