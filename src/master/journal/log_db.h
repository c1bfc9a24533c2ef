/* The Raft log on disk: a RocksDB database with the entries, the term and vote, and the manifests
 * of two checkpoints. Each change is atomic, and durable when the call returns.
 *
 * Thread: any. All functions block. Votes and writes wait for each other. */
#ifndef ALX_MASTER_LOG_DB_H
#define ALX_MASTER_LOG_DB_H

#include "master/journal/disk/checkpoint.h"
#include "master/quorum/journal_log.h"
#include "master/quorum/quorum_members.h"

/* A checkpoint and the Raft state at its last entry. All zero: no checkpoint. */
struct manifest {
    struct checkpoint checkpoint;
    uint64_t term;
    struct quorum_members members;
    uint64_t members_index;
};

/* Everything but the entries. */
struct log_state {
    uint64_t term, voted_for;
    struct manifest newest;
    struct manifest base; /* the log starts after it; may equal @newest */
    uint64_t last_index;
    uint64_t sequence;  /* grows with each write */
    uint64_t wal_bytes; /* at most this much is flushed to tables by log_db_open() */
    uint64_t nonce;     /* random; starts each marker (see log_db.c) */
};

/* Return true if the log reaches back to the previous checkpoint, or to its start if there is
 * none, so that the newest checkpoint is not needed. */
static inline bool log_state_has_fallback(const struct log_state *state)
{
    return state->base.checkpoint.applied_index < state->newest.checkpoint.applied_index;
}

/* Create a log in the empty @folder, in term 1, whose only entry is @members. */
ALX_MUST_USE enum alx_code log_db_create(const char *folder, const struct quorum_members *members,
                                         struct alx_error *err);

/* Read and verify the log without modifying it, ignoring a torn last write. Replaces the content of
 * the initialised @log (may be NULL) with the entries. DATA_LOSS: a file is damaged or missing;
 * @state and @log then hold what precedes the damage, which may be nothing. */
ALX_MUST_USE enum alx_code log_db_read(const char *folder, struct log_state *state,
                                       struct journal_log *log, struct alx_error *err);

struct log_db;

/* Open for writing. This discards whatever follows a damaged write, so @state must come from a
 * successful log_db_read(). Succeeds on a full disk, but all changes then fail. */
ALX_MUST_USE enum alx_code log_db_open(const char *folder, const struct log_state *state,
                                       struct log_db **out, struct alx_error *err);
void log_db_close(struct log_db *db); /* NULL is a no-op; no other call may be running */

struct log_write {
    /* Replace the entries from this index on, which is at most the last index plus one. */
    uint64_t first_index;
    const struct log_entry *entries;
    size_t count;
    /* A new checkpoint, or NULL. The log then starts after the previous checkpoint. */
    const struct manifest *manifest;
    bool replaces_log; /* the log is empty after @manifest; @count must be 0 */
};
/* A failed change may or may not be on disk, and all later ones fail until the log is reopened.
 * RESOURCE_EXHAUSTED (posix ENOSPC): the disk is full. */
ALX_MUST_USE enum alx_code log_db_write(struct log_db *db, const struct log_write *write,
                                        struct alx_error *err);
ALX_MUST_USE enum alx_code log_db_vote(struct log_db *db, uint64_t term, uint64_t voted_for,
                                       struct alx_error *err);
/* Return log_state.sequence as of the last durable change. Call only after one has succeeded. */
uint64_t log_db_sequence(const struct log_db *db);

/* Delete the files that hold only entries before the log's start. Does not hold up writes. */
void log_db_trim(struct log_db *db);

#endif
