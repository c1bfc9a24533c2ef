/* Writes files that are TO_BE_PERSISTED to their UFS: asks the worker that holds most of one
 * (alluxd.worker.WorkerControl/PersistFile), then makes it PERSISTED through the journal. What
 * fails is tried again after alluxio.master.persistence.initial.interval, doubled up to
 * ...max.interval, for as long as the file waits: its data lies nowhere else. The waiting set is the
 * namespace's, so nothing is forgotten by a restart.
 *
 * Thread: any. */
#ifndef ALX_MASTER_PERSIST_H
#define ALX_MASTER_PERSIST_H

#include "common/base/status.h"
#include "master/metastore/inode.h"

struct master;
struct persist;

/* The parts of @master that it uses (conf, namespace, journal, blocks, mounts, guard, workers) must be there
 * already. Does nothing while the journal is not the leader. */
ALX_MUST_USE enum alx_code persist_new(struct master *master, struct persist **out_persist,
                                       struct alx_error *err);
/* This master leads from now on, for the first time or again. */
void persist_lead(struct persist *persist);
/* What a change of an inode that is to be persisted, or of a directory, must reckon with. */
enum persist_stage {
    PERSIST_NOT_BEGUN, /* the under file system has nothing of it, and is not getting it */
    PERSIST_MAY_RUN,   /* it may be getting it: take a turn of ufs_guard.h, and look again */
    /* It may have it though the namespace does not say so: a leader that died may have put it there
     * just before. */
    PERSIST_MAY_BE_DONE,
};
enum persist_stage persist_stage(const struct persist *persist, const struct inode_view *inode);
/* Something may have become TO_BE_PERSISTED. */
void persist_kick(struct persist *persist);
/* Reset the backoff of the files whose last attempt failed on this mount, and retry them now. */
void persist_retry_mount(struct persist *persist, int64_t mount_id);

/* Persist a TO_BE_PERSISTED file at once, because a worker that has it in memory stops: the next
 * few attempts skip the retry backoff. @restart: grant these attempts again. Call persist_kick()
 * afterwards. Returns false once they have all failed, or when memory is short. */
bool persist_expedite(struct persist *persist, uint64_t file_id, bool restart);
/* Writes the ids of at most @max files whose last attempts have all failed, and returns how many.
 * Some of them may have been removed since. */
size_t persist_list_failing(struct persist *persist, uint64_t *out_ids, size_t max);
/* Why the master cannot write to the root UFS; code OK: no such problem is known. */
void persist_set_root_error(struct persist *persist, const struct alx_error *error);
void persist_get_root_error(struct persist *persist, struct alx_error *out_error);

/* Is the same worth another try? A server or a store is away, or has no room. */
bool persist_may_pass(enum alx_code code);
/* How it goes with a file that is TO_BE_PERSISTED. */
enum persist_trouble {
    PERSIST_QUEUED,  /* this master has not tried yet, or only just begun */
    PERSIST_WRITING, /* a worker writes it, for longer than it takes to see that a store is away */
    PERSIST_DELAYED, /* the last attempt has failed: that may pass */
    PERSIST_REFUSED, /* its store has refused it several times, whichever worker came with it */
};
/* @out_error: how the last attempt has failed; OK: none has. */
enum persist_trouble persist_get_trouble(struct persist *persist, uint64_t file_id,
                                         struct alx_error *out_error);
/* The mounts, each at least once, whose files wait for another attempt since the store has not taken them; of very
 * many files some thousand are looked at. Without the namespace's lock. @visit runs under a lock, and only takes
 * notes. A NULL @persist has none. */
typedef void (*persist_refusal_fn)(void *context, int64_t mount_id, const char *reason);
void persist_visit_refusals(struct persist *persist, persist_refusal_fn visit, void *context);
/* Cancels what runs and waits for it; before the journal closes and the mounts are freed. NULL is a
 * no-op. */
void persist_stop(struct persist *persist);
void persist_free(struct persist *persist); /* stops first; NULL is a no-op */

#endif
