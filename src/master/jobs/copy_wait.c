/* A UFS may be unavailable for hours while many jobs wait for it. The reason and start time of a
 * wait are kept in the job's progress, so the job can be suspended and resumed under another
 * leader. */
#include <stdio.h>

#include "master/jobs/copy_internal.h"

#define POLL_MS 100u            /* between checks */
#define SUSPEND_AFTER_MS 10000u /* before the first suspension */
#define SUSPEND_MIN_MS 2000     /* minimum suspension; normally a quarter of the time waited */

static uint64_t mono_ms(const struct copying *copying)
{
    return clock_mono_ms(copying->job->master->clock);
}

void copy_begin_waiting(struct copying *copying)
{
    Alluxd__Jobs__Progress *progress = copying->job->message->progress;
    bool resumed = progress->rests_until_ms != 0;

    copying->suspend_at_ms = mono_ms(copying) + (resumed ? 0 : SUSPEND_AFTER_MS);
    pthread_mutex_lock(&copying->job->lock);
    progress->has_rests_until_ms = false;
    progress->rests_until_ms = 0;
    pthread_mutex_unlock(&copying->job->lock);
}

static int64_t suspend_ms(int64_t waited_ms)
{
    int64_t ms = waited_ms / 4;

    return ms < SUSPEND_MIN_MS ? SUSPEND_MIN_MS : ms > JOB_SUSPEND_MAX_MS ? JOB_SUSPEND_MAX_MS : ms;
}

bool copy_wait(struct copying *copying, bool unavailable, const char *reason)
{
    Alluxd__Jobs__Progress *progress = copying->job->message->progress;
    int64_t now_ms = clock_wall_ms(copying->job->master->clock), waited_ms = 0;
    int64_t max_ms = conf_ms(copying->job->master->conf, CONF_ALLUXD_JOB_UFS_RETRY_MAX_DURATION);
    bool suspend = mono_ms(copying) >= copying->suspend_at_ms;

    pthread_mutex_lock(&copying->job->lock);
    if (!unavailable || progress->waits_since_ms == 0) {
        progress->has_waits_since_ms = true;
        progress->waits_since_ms = now_ms;
    }
    waited_ms = now_ms - progress->waits_since_ms;
    copying->wait_expired |= unavailable && waited_ms >= max_ms;
    suspend &= !copying->wait_expired;
    if (suspend) {
        progress->has_rests_until_ms = true;
        progress->rests_until_ms = now_ms + suspend_ms(waited_ms);
    }
    job_set_text(&progress->reason, reason);
    pthread_mutex_unlock(&copying->job->lock);
    return copying->wait_expired || (!suspend && job_pause(copying->job, POLL_MS));
}

bool copy_wait_after(struct copying *copying, const struct alx_error *error)
{
    char reason[sizeof(error->message) + 16];

    (void)snprintf(reason, sizeof(reason), "waits: %s", error->message);
    return copy_wait(copying, true, reason);
}

void copy_note_progress(struct copying *copying)
{
    Alluxd__Jobs__Progress *progress = copying->job->message->progress;

    copying->suspend_at_ms = mono_ms(copying) + SUSPEND_AFTER_MS;
    copying->wait_expired = false;
    pthread_mutex_lock(&copying->job->lock);
    progress->waits_since_ms = 0;
    if (progress->reason[0] != '\0') {
        job_set_text(&progress->reason, "");
    }
    pthread_mutex_unlock(&copying->job->lock);
}
