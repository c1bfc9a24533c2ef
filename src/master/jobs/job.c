#include "master/jobs/job.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/cond.h"

#define REQUEST_MS 60000u         /* timeout of the smallest request */
#define SLOWEST_BYTES_PER_MS 100u /* minimum UFS throughput */

void job_set_text(char **text, const char *value)
{
    char *copy = strdup(value);

    if (copy != NULL) {
        free(*text);
        *text = copy;
    }
}

void job_add_failure(struct job *job, const char *path, const char *reason)
{
    Alluxd__Jobs__Progress *progress = job->message->progress;
    Alluxd__Jobs__Failure *failure, **list;

    if (progress->n_failures >= JOB_FAILURES_MAX) {
        return;
    }
    list = realloc(progress->failures, (progress->n_failures + 1) * sizeof(*list));
    if (list != NULL) {
        progress->failures = list;
    }
    failure = list == NULL ? NULL : malloc(sizeof(*failure));
    if (failure != NULL) {
        alluxd__jobs__failure__init(failure);
        job_set_text(&failure->path, path);
        job_set_text(&failure->reason, reason);
        progress->failures[progress->n_failures++] = failure;
    }
}

bool job_is_stopping(struct job *job)
{
    pthread_mutex_lock(&job->lock);
    bool stopping = job->stopping;
    pthread_mutex_unlock(&job->lock);
    return stopping;
}

bool job_pause(struct job *job, uint64_t ms)
{
    uint64_t end_ns = cond_deadline_ns(ms);

    pthread_mutex_lock(&job->lock);
    while (!job->stopping && cond_wait_until(&job->changed, &job->lock, end_ns)) {
    }
    bool stopping = job->stopping;
    pthread_mutex_unlock(&job->lock);
    return !stopping;
}

uint32_t job_request_timeout_ms(uint64_t bytes, uint64_t bandwidth)
{
    uint64_t ms =
        REQUEST_MS + bytes / SLOWEST_BYTES_PER_MS + (bandwidth == 0 ? 0 : bytes * 1000 / bandwidth);

    return ms < UINT32_MAX ? (uint32_t)ms : UINT32_MAX - 1;
}
