/* Writes TO_BE_PERSISTED files to their UFS. The worker that holds most of a file writes it
 * (alluxd.worker.WorkerControl/PersistFile), and a journal entry marks it PERSISTED. Failures are
 * retried indefinitely, since the data has no other copy, with exponential backoff from
 * alluxio.master.persistence.initial.interval to ...max.interval. The queue is part of the
 * namespace and survives restarts.
 *
 * Thread: any. */
#ifndef ALX_MASTER_PERSIST_H
#define ALX_MASTER_PERSIST_H

#include "common/base/status.h"
#include "master/metastore/inode.h"

struct master;
struct persist;

/* @master must already have its conf, namespace, journal, blocks, mounts, guard and workers. The
 * scheduler is idle unless this master is the leader. */
ALX_MUST_USE enum alx_code persist_new(struct master *master, struct persist **out_persist,
                                       struct alx_error *err);
/* Call when this master becomes the leader. */
void persist_lead(struct persist *persist);
/* How far persistence may have got, for code that changes a directory or an unpersisted inode. */
enum persist_stage {
    PERSIST_NOT_BEGUN, /* not in the UFS, and not being written */
    PERSIST_MAY_RUN,   /* may be in progress: take the path lock and check again */
    /* May be in the UFS already: an earlier leader may have died before it journaled that. */
    PERSIST_MAY_BE_DONE,
};
enum persist_stage persist_stage(const struct persist *persist, const struct inode_view *inode);
/* Wake the scheduler: an inode may have become TO_BE_PERSISTED. */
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

/* Return true if @code is transient: a server or UFS is unavailable or out of space. */
bool persist_is_transient(enum alx_code code);
/* The progress of a TO_BE_PERSISTED file. */
enum persist_trouble {
    PERSIST_QUEUED,  /* not yet tried by this master, or just started */
    PERSIST_WRITING, /* being written for longer than an unavailable UFS takes to time out */
    PERSIST_DELAYED, /* the last attempt failed, possibly transiently */
    PERSIST_REFUSED, /* the UFS rejected it repeatedly, from any worker */
};
/* @out_error receives the error of the last attempt, or OK. */
enum persist_trouble persist_get_trouble(struct persist *persist, uint64_t file_id,
                                         struct alx_error *out_error);
/* Visit, at least once, each mount whose UFS rejected a file that awaits a retry. Only some
 * thousand files are examined. Call it without the namespace lock. @visit runs under a lock and
 * should only record its arguments. @persist may be NULL. */
typedef void (*persist_refusal_fn)(void *context, int64_t mount_id, const char *reason);
void persist_visit_refusals(struct persist *persist, persist_refusal_fn visit, void *context);
/* Cancel running attempts and wait for them. Call it before closing the journal and freeing the
 * mounts. NULL is a no-op. */
void persist_stop(struct persist *persist);
void persist_free(struct persist *persist); /* stops first; NULL is a no-op */

#endif
