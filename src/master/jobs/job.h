/* One job while it runs, as those see it who do its work. Made by jobs.c. */
#ifndef ALX_MASTER_JOB_H
#define ALX_MASTER_JOB_H

#include <pthread.h>
#include <stdbool.h>

#include "alluxd/jobs.pb-c.h"
#include "common/base/list.h"
#include "common/base/status.h"

struct master;

#define JOB_FAILURES_MAX 100u /* with their causes; all are counted */
#define JOB_REST_MAX_MS 30000 /* see rests_until_ms of its progress */

struct job {
    struct master *master; /* borrowed */
    pthread_mutex_t lock;  /* of all that follows */
    pthread_cond_t changed;
    /* Owned. The plan's options may change, its path does not. Whoever does the work, and nobody else,
     * changes the progress. */
    Alluxd__Jobs__Job *message;
    bool milestone;   /* set by who does the work: the next keep() writes the progress at once */
    bool stopping;    /* nobody wants it any more, or another master leads: end soon */
    bool news;        /* set with @changed: there is something to do */
    unsigned running; /* jobs, with this one: they share the workers */
    uint64_t ran_ms;  /* before, under another leader; it does not change */
    /* Private to jobs.c. */
    struct list_node link;
    struct jobs *jobs;
    bool cancelled;              /* the journal has its end already */
    uint64_t saved_ms, began_ms; /* monotonic */
};

/* Under the lock. A text of the message gets another value, which is copied. Without memory it stays. */
void job_set_text(char **text, const char *value);
/* Under the lock. One more path could not be dealt with. */
void job_add_failure(struct job *job, const char *path, const char *reason);

bool job_is_stopping(struct job *job);
/* False: it is to stop, maybe before the time is over. */
bool job_pause(struct job *job, uint64_t ms);

/* How long a worker may take for what it is asked to load or copy, however slow its store is. @bandwidth: bytes a
 * second that it has to keep; 0: no limit. */
uint32_t job_ask_timeout_ms(uint64_t bytes, uint64_t bandwidth);

#endif
