/* What the files of copy.h share: copy.c walks the tree and has it copied, copy_wave.c asks workers, copy_wait.c waits
 * for them and for stores, copy_end.c until all is persisted. */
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
    const char *path; /* of the source */
    uint64_t bytes;
    Alluxd__Worker__CopyRequest wire;
    Alluxd__Worker__Piece piece;
    bool persisted;
    bool counted; /* as copied, by the first walk */
    bool asked;
    bool done; /* for good; with @error, unless that is OK */
    struct alx_error error;
    struct worker_channel *channel;
    struct rpc_request request;
};

struct copying {
    struct job *job;
    const char *root, *target; /* borrowed from the plan */
    struct arena *arena;       /* of one wave */
    const struct group_list *groups;
    struct caller caller;
    bool overwrite, persist; /* as the plan says at the moment */
    uint64_t bandwidth;      /* the same; bytes a second, 0: no limit */
    uint64_t send_ms;        /* monotonic; by the bandwidth nothing is asked for before */
    bool move;
    struct load_walk walk;
    struct tree_names *names;
    char checked[PATH_BUFFER_BYTES]; /* a directory of the source */
    struct alx_error refused;        /* why the user may copy nothing out of it, or OK */
    struct copy_item items[COPY_WAVE_FILES];
    size_t count;
    size_t looked;                     /* second walk: at so many copies */
    char waits_for[PATH_BUFFER_BYTES]; /* the copy that is to be persisted; "": none */
    struct alx_error delayed;          /* why it is not yet, or OK: nothing has failed */
    uint64_t patient_until_ms;         /* monotonic: then whoever only waits gives his place away */
    bool late;                         /* nothing more is waited for, see copy_went_on() */
    uint64_t next_worker;
    bool give_up; /* no memory, or the metastore cannot be read: the keeper begins the job anew */
    size_t asked; /* under the job's lock: no answer yet */
};

/* Where @path of the source goes. NULL: out of memory. */
char *copy_target_of(const struct copying *copying, const char *path);
/* For whom the worker does it, and what the plan says. */
void copy_fill_owner(const struct copying *copying, uint32_t mode,
                     Alluxd__Worker__CopyRequest *wire);

/* The next wave of what @see finds, up to a directory that was not entered yet. Waits for what is away. False: the job
 * is to stop, rests, or is to be begun anew. */
bool copy_next_wave(struct copying *copying, load_walk_fn see, enum load_walk_end *out_end);
/* The wave is counted, and the job's cursor is behind it. */
void copy_settle(struct copying *copying);
/* Under the job's lock. */
void copy_note_failure(struct job *job, const char *path, const struct alx_error *error);

/* --- copy_wave.c --- */

/* What is not done afterwards has failed again and again, since something is away. False: the job is to stop, and
 * nothing of this counts. */
bool copy_wave(struct copying *copying);
/* Has nothing of it come to an end? Then why; else NULL. */
const struct alx_error *copy_find_away(const struct copying *copying);
/* False: the job is to stop. */
bool copy_pause_before(struct copying *copying, unsigned attempt);

/* --- copy_wait.c --- */

/* The job begins, or goes on after a rest. */
void copy_begin_waiting(struct copying *copying);
/* Wait a moment; @reason says for what. @away: since a store or the workers are away. A job that does that for long
 * rests: it ends, and the keeper begins it anew later, so that others have its place. False: now, or since it is to
 * stop. After alluxd.job.ufs.retry.max.duration with @away it is late: nothing is worth waiting for any more. */
bool copy_wait(struct copying *copying, bool away, const char *reason);
/* The same for what has failed with @error, which may pass. */
bool copy_wait_after(struct copying *copying, const struct alx_error *error);
/* Something has succeeded that was waited for, or need not be. */
void copy_went_on(struct copying *copying);

/* --- copy_end.c --- */

/* The second walk. False: the job is to stop, or begun anew. */
bool copy_await_persisted(struct copying *copying, void (*keep)(struct job *job));

/* --- copy_move.c: the source goes, once the copy is persisted --- */

/* Is @copy, at the file's place in the target, what this user has made of this very file to move it? */
bool copy_is_moved(const struct copying *copying, const struct inode_view *file,
                   const struct inode_view *copy);
/* One more file of the source that has no copy to wait for. @copy NULL: there is none. Becomes an item, if there is
 * anything to do or to tell. */
void copy_see_moved(struct copying *copying, const struct inode_view *file, const char *path,
                    const struct inode_view *copy);
/* All in this directory of the source is dealt with. False: the job is to stop, or begun anew. */
bool copy_remove_directory(struct copying *copying, const char *path);

#endif
