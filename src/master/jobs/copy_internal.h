/* Internals of copy.h. copy.c walks and copies the tree, copy_wave.c sends requests to workers,
 * copy_wait.c waits for unavailable workers and UFSs, and copy_end.c waits for persistence. */
#ifndef ALX_MASTER_COPY_INTERNAL_H
#define ALX_MASTER_COPY_INTERNAL_H

#include "alluxd/worker.pb-c.h"
#include "common/rpc/client/client.h"
#include "master/jobs/copy.h"
#include "master/jobs/load_walk.h"
#include "master/parts.h"

#define COPY_WAVE_FILES 64u
#define COPY_TRIES 6u

struct copy_item {
    struct copying *copying;
    const char *path; /* source path */
    uint64_t bytes;
    Alluxd__Worker__CopyRequest wire;
    Alluxd__Worker__Piece piece;
    bool persisted;
    bool counted; /* the first walk counted it as copied */
    bool asked;
    bool done; /* final; failed unless @error is OK */
    struct alx_error error;
    struct worker_channel *channel;
    struct rpc_request request;
};

struct copying {
    struct job *job;
    const char *root, *target; /* borrowed from the plan */
    struct arena *arena;       /* reset for each wave */
    const struct group_list *groups;
    struct caller caller;
    bool overwrite, persist; /* current values of the plan */
    uint64_t bandwidth;      /* likewise; bytes per second, 0: no limit */
    uint64_t send_ms;        /* monotonic; earliest next request under the bandwidth limit */
    bool move;
    struct load_walk walk;
    struct tree_names *names;
    char checked[PATH_BUFFER_BYTES]; /* the source directory checked last */
    struct alx_error refused;        /* result of that permission check */
    struct copy_item items[COPY_WAVE_FILES];
    size_t count;
    size_t looked;                     /* second walk: copies checked */
    char waits_for[PATH_BUFFER_BYTES]; /* the copy awaiting persistence; "": none */
    struct alx_error delayed;          /* its last persist error, or OK */
    uint64_t suspend_at_ms;            /* monotonic; a job still waiting then is suspended */
    bool wait_expired;                 /* the wait timed out; cleared by copy_note_progress() */
    uint64_t next_worker;
    bool give_up; /* out of memory or metastore unreadable: restart the job */
    size_t asked; /* requests in flight; under the job's lock */
};

/* Return the target path for the source @path, or NULL if out of memory. */
char *copy_target_of(const struct copying *copying, const char *path);
/* Fill in the user, the mode and the plan's options. */
void copy_fill_owner(const struct copying *copying, uint32_t mode,
                     Alluxd__Worker__CopyRequest *wire);

/* Process the next wave that @see collects, stopping at a directory that has not been entered yet.
 * Wait for unavailable workers and UFSs. Return false if the job must stop, suspend or restart. */
bool copy_next_wave(struct copying *copying, load_walk_fn see, enum load_walk_end *out_end);
/* Count the wave and advance the job's cursor past it. */
void copy_settle(struct copying *copying);
/* Record a failed file. */
void copy_note_failure(struct copying *copying, const char *path, const struct alx_error *error);

/* --- copy_wave.c --- */

/* Send the wave, with retries. Items not done afterwards kept failing with transient errors. Return
 * false if the job must stop; the wave then does not count. */
bool copy_wave(struct copying *copying);
/* Return the transient error if no request of the wave has finished, otherwise NULL. */
const struct alx_error *copy_find_unavailable(const struct copying *copying);
/* Back off before a retry. Return false if the job must stop. */
bool copy_pause_before(struct copying *copying, unsigned attempt);

/* --- copy_wait.c --- */

/* Reset the wait state when the job starts or resumes. */
void copy_begin_waiting(struct copying *copying);
/* Wait briefly and report @reason. @unavailable means that a UFS or the workers are unavailable. A
 * job that waits for long is suspended to free its slot, and the scheduler resumes it later. Return
 * false if the job is suspended or must stop. After alluxd.job.ufs.retry.max.duration with
 * @unavailable, the wait expires and the job waits no more. */
bool copy_wait(struct copying *copying, bool unavailable, const char *reason);
/* Like copy_wait(), after the transient @error. */
bool copy_wait_after(struct copying *copying, const struct alx_error *error);
/* Note that the job made progress, which restarts the wait timers. */
void copy_note_progress(struct copying *copying);

/* --- copy_end.c --- */

/* Run the second walk. Return false if the job must stop or restart. */
bool copy_await_persisted(struct copying *copying, void (*keep)(struct job *job));

/* --- copy_move.c: removing the source once its copy is persisted --- */

/* Return true if @copy is the copy that this user's move made of this version of @file. */
bool copy_is_moved(const struct copying *copying, const struct inode_view *file,
                   const struct inode_view *copy);
/* Handle a source file that has no copy to wait for. @copy is NULL if there is none. Add an item if
 * there is something to remove or report. */
void copy_see_moved(struct copying *copying, const struct inode_view *file, const char *path,
                    const struct inode_view *copy);
/* Remove a source directory whose entries are all processed. Return false if the job must stop or
 * restart. */
bool copy_remove_directory(struct copying *copying, const char *path);

#endif
