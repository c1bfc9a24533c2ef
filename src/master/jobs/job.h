/* A running job, as seen by the code that executes it. Created by jobs.c. */
#ifndef ALX_MASTER_JOB_H
#define ALX_MASTER_JOB_H

#include <pthread.h>
#include <stdbool.h>

#include "alluxd/jobs.pb-c.h"
#include "common/base/list.h"
#include "common/base/status.h"

struct master;

#define JOB_FAILURES_MAX 100u    /* failures listed with their causes; all are counted */
#define JOB_SUSPEND_MAX_MS 30000 /* longest suspension; see rests_until_ms in the progress */

struct job {
    struct master *master; /* borrowed */
    pthread_mutex_t lock;  /* protects the fields below */
    pthread_cond_t changed;
    /* Owned. The plan's options may change, but not its path. Only the job's own thread changes the
     * progress. */
    Alluxd__Jobs__Job *message;
    bool milestone;   /* set by the job's thread: the next keep() saves at once */
    bool stopping;    /* cancelled, or leadership lost: end soon */
    bool has_work;    /* set when @changed is signalled: there is work to do */
    unsigned running; /* running jobs including this one; they share the workers */
    uint64_t ran_ms;  /* run time under earlier leaders; constant */
    /* Private to jobs.c. */
    struct list_node link;
    struct jobs *jobs;
    bool cancelled;              /* the final state is already journaled */
    uint64_t saved_ms, began_ms; /* monotonic */
};

/* Replace a string of the message with a copy of @value; keep the old one if out of memory. The
 * caller holds the lock. */
void job_set_text(char **text, const char *value);
/* Add a failed path to the list. The caller holds the lock. */
void job_add_failure(struct job *job, const char *path, const char *reason);

bool job_is_stopping(struct job *job);
/* Sleep for @ms. Return false, possibly early, if the job must stop. */
bool job_pause(struct job *job, uint64_t ms);

/* Return the timeout for a worker to load or copy @bytes, allowing for a slow UFS. @bandwidth is
 * the limit in bytes per second, or 0. */
uint32_t job_request_timeout_ms(uint64_t bytes, uint64_t bandwidth);

#endif
