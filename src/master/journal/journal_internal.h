/* Internals of the journal.
 *
 *   journal.c             the callers' side: opening, proposing, waiting, status
 *   journal_members.c     the callers' side: membership and leadership transfer
 *   journal_raft.c        the thread: its loop, phases and tick
 *   journal_apply.c       proposals -> entries -> namespace
 *   journal_messages.c    requests and replies of other masters
 *   journal_rivals.c      masters of other clusters, and giving way to them
 *   journal_checkpoint.c  taking and loading checkpoints
 *   journal_install.c     installing a checkpoint from the leader
 *   journal_repair.c      repairing a damaged on-disk metastore
 *   journal_copy.c        export and import of the whole state
 *   journal_store.c       loading the log, and writing it in the background
 *   log_db.c              the log in RocksDB
 *   journal_folder.c      identity, lock, formatting
 *   journal_rescue.c      recovery after losing the majority
 *   disk/                 on-disk formats
 *   ../quorum/            the Raft algorithm, without threads, disk or network
 *   peers*.c              connections between masters
 *
 * Other threads use only the atomics and the fields under the mutex. Everything else belongs to the
 * journal's thread. */
#ifndef ALX_MASTER_JOURNAL_INTERNAL_H
#define ALX_MASTER_JOURNAL_INTERNAL_H

#include <assert.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <uv.h>

#include "common/base/limits.h"
#include "common/metrics/metrics.h"
#include "master/journal/disk/checkpoint.h"
#include "master/journal/journal.h"
#include "master/journal/log_db.h"
#include "master/journal/peers.h"
#include "master/quorum/quorum.h"

#define BATCH_BYTES (1u << 20) /* an entry takes no more commands beyond this size */
#define PROPOSALS_WAITING_MAX 200000u
#define APPLY_UNDER_ONE_LOCK 64u /* commands: about 100 us */
#define APPLY_BYTES_UNDER_ONE_LOCK (256u << 10)
#define APPLY_TURN_MS 20u /* applying then yields to messages */
#define TICK_MS 50u
#define REOPEN_MS 1000u
#define REAP_INODES 1000u /* per Reap command */
#define WRITE_ENTRIES_MAX 1024u
#define WRITE_BYTES_MAX (4u << 20) /* for several entries in one write */
/* Limits on applied entries kept in memory: for lagging masters, and for one that is catching up. A
 * single master keeps none. */
#define LOG_KEPT_BYTES (64u << 20)
#define LOG_HELD_BYTES (1u << 30)

static_assert(JOURNAL_ADDRESS_BYTES == QUORUM_ADDRESS_BYTES &&
                  JOURNAL_CLUSTER_ID_BYTES == CLUSTER_ID_BYTES &&
                  JOURNAL_MEMBERS_MAX == QUORUM_MEMBERS_MAX,
              "what the journal copies fits");

struct journal_identity {
    uint64_t raft_id;
    bool joined; /* see quorum.h: not fresh */
    char cluster_id[JOURNAL_CLUSTER_ID_BYTES];
    char address[JOURNAL_ADDRESS_BYTES];
    char replaces[CLUSTER_REPLACES_BYTES]; /* see rivals.h */
    /* The cluster that this one gave way to ("": none), and the master that reported it. This holds
     * while that master is configured, or permanently if its address is "". */
    char gave_way_to[JOURNAL_CLUSTER_ID_BYTES];
    char gave_way_at[JOURNAL_ADDRESS_BYTES];
};

/* Another master, as of its last hello reply. */
struct neighbour {
    char address[JOURNAL_ADDRESS_BYTES];     /* "": free slot */
    char own_address[JOURNAL_ADDRESS_BYTES]; /* its own name for itself; "": never replied */
    uint64_t id;
    char client_address[JOURNAL_ADDRESS_BYTES]; /* "": never replied */
    char cluster_id[JOURNAL_CLUSTER_ID_BYTES];
    uint64_t asked_ms, heard_ms; /* 0: never; a failed call also sets heard_ms */
    bool answers;
    bool joined;  /* not fresh */
    bool may_win; /* its cluster may elect a leader, and this one would give way */
    bool loading;
    bool differs; /* it is fresh too, but was formatted for other masters */
    bool silent;  /* this master, as leader, logged that it is not responding */
};
#define NEIGHBOURS_MAX (2 * QUORUM_MEMBERS_MAX + 1) /* configured, members, and one to be added */

/* Paths below the journal's folder. */
struct journal_paths {
    char folder[PATH_MAX];
    char raft[PATH_MAX];
    char checkpoints[PATH_MAX];
    char identity[PATH_MAX];
    char lock[PATH_MAX];
    char applied[PATH_MAX];
};

/* The proposals of one entry, in order. */
struct batch {
    struct list_node proposals; /* not applied yet */
    struct list_node answered;  /* applied; done() is still to be called */
    uint64_t answered_count;
    uint64_t number;
};

/* Process-wide. Failures are not timed. */
struct journal_metrics {
    struct metric *flush, *flush_failures; /* writes of the log */
    struct metric *gain_primacy;           /* from election until changes are accepted */
    struct metric *gained_ms, *lost_ms;    /* wall time when primacy last began and ended */
    struct metric *snapshot_generate, *snapshot_install, *snapshot_replay; /* checkpoints */
};

/* The commit index at recent half-second intervals, oldest first. */
#define COMMIT_MARKS 6u
#define COMMIT_MARK_MS 500u
struct commit_marks {
    uint64_t indexes[COMMIT_MARKS];
    uint64_t last_ms;
};

typedef void (*journal_manifest_fn)(struct journal *journal, const struct alx_error *error);

struct journal {
    struct journal_options options;
    struct journal_metrics metrics;
    struct namespace *ns;
    struct journal_paths paths;
    struct journal_identity identity;
    int lock_fd;
    pthread_t thread;

    /* Callers' side. */
    pthread_mutex_t mutex;
    pthread_cond_t changed; /* phase, error, closing or a checkpoint's end */
    struct list_node inbox;
    bool closing;
    _Atomic bool leaving; /* callers no longer wait for checkpoints */
    bool checkpoint_wanted;
    bool checkpoint_busy;              /* one is in progress and lacks the newest changes */
    uint64_t checkpoints_ended;        /* successfully or not */
    struct alx_error checkpoint_error; /* of the last one; OK when it succeeded */
    struct alx_error error;            /* why the phase is FAILED */
    struct journal_status status;      /* last published by the journal's thread */
    struct journal_member members[JOURNAL_MEMBERS_MAX]; /* likewise */
    size_t member_count;
    struct commit_marks marks;
    struct member_request *member_request; /* pending request: see journal_members.c */
    _Atomic int phase;                     /* enum journal_phase */
    _Atomic uint64_t waiting;              /* proposals accepted and not completed */
    _Atomic bool disk_full;
    _Atomic bool must_stay; /* the disk is full, and no other master has taken over */
    _Atomic bool give_up;   /* closing: loading need not finish */
    _Atomic uint64_t free_bytes;
    _Atomic unsigned free_percent;

    /* Loading, for status. */
    _Atomic uint64_t load_done_bytes, load_all_bytes;
    _Atomic uint64_t replay_done, replay_all;

    /* The journal's thread. */
    uv_loop_t loop;
    uv_async_t doorbell;
    uv_timer_t tick;
    uv_check_t turn;
    struct quorum quorum; /* valid while the log storage is open */
    struct journal_log log;
    struct quorum_members configured; /* by alluxio.master.embedded.journal.addresses */
    struct peers *peers;              /* NULL: this master is alone */
    struct peer_identity self;        /* as sent to the others */
    char joining_cluster_id[JOURNAL_CLUSTER_ID_BYTES]; /* of the cluster that it may join */
    char joining_replaces[CLUSTER_REPLACES_BYTES];     /* likewise */
    struct neighbour neighbours[NEIGHBOURS_MAX];
    uint64_t opened_index; /* where the log ended when this master started */
    uint64_t leading_ms;   /* when it became leader; 0: it is not */
    uint64_t gained_term;  /* last term in which it accepted changes */
    bool was_led;          /* it has had a leader, possibly itself, since it started */
    uint64_t discovery_ms; /* when a single master began waiting for hello replies */
    bool discovery_done;
    char leader_client_address[JOURNAL_ADDRESS_BYTES];
    uint64_t logged_leader_id; /* last leader logged; 0: this master led since */
    /* time of the last warning, and of the last disk-full transfer */
    uint64_t warned_ms, left_ms;
    struct list_node messages;      /* under the mutex: from other masters */
    struct list_node held;          /* replies waiting for a disk write */
    bool stopping;                  /* the loop ends once the log storage is closed */
    bool failing;                   /* close the log storage at the end of this iteration */
    uint64_t reopen_at_ms;          /* when to reopen, by uv_now(); UINT64_MAX: never */
    struct list_node queue;         /* taken from the inbox, in no batch yet */
    struct batch *in_flight;        /* not applied yet: at most one */
    uint64_t next_batch;            /* starts at random, so that leaders' numbers do not collide */
    struct arena *arena;            /* of the commands being applied */
    _Atomic uint64_t applied_index; /* of the namespace; survives closing the log storage */
    uint64_t applied_term;
    uint32_t partial_count;            /* commands of the next entry that are already applied */
    bool starting;                     /* in open_now(), which returns failures itself */
    bool checkpoint_damaged;           /* no checkpoint could be loaded */
    bool open_again;                   /* the metastore was cleared: the next open will succeed */
    bool damage_stays;                 /* the metastore is damaged and cannot be rebuilt */
    struct alx_error apply_error;      /* why the state machine cannot continue */
    _Atomic uint64_t changes, entries; /* since the start */
    _Atomic uint64_t lease_ms, lead_term; /* see journal_lead_term() */
    _Atomic bool elections_paused;
    uint64_t import_bytes;                 /* received so far of an import: see journal_copy.c */
    struct namespace_position import_from; /* position of its first piece */

    /* Log storage. */
    struct store {
        struct log_db *db;   /* NULL: closed */
        bool writing;        /* the pool owns @write, @entries and @error */
        bool written_inline; /* journal_store_finish() is due */
        uv_work_t work;
        struct log_write write;
        struct log_entry entries[WRITE_ENTRIES_MAX];
        struct alx_error error;
        uint64_t written_index;   /* on disk, or being written */
        uint64_t began_ns;        /* of the write */
        struct manifest manifest; /* see journal_store_manifest() */
        bool replaces_log;
        journal_manifest_fn manifest_done; /* NULL: no manifest is pending */
    } store;

    /* Checkpoints. */
    uint64_t changes_since, bytes_since;      /* in the log since the last one */
    struct checkpoint checkpoint;             /* the newest that has a manifest */
    uint64_t checkpoint_term;                 /* of its last entry */
    struct quorum_members checkpoint_members; /* at that entry */
    uint64_t checkpoint_members_index;
    int64_t checkpoint_wall_ms;
    bool checkpoint_running;      /* until the older files are deleted */
    _Atomic bool clean_at_once;   /* delete them without throttling */
    bool checkpoint_for_others;   /* the next one must be loadable by another master */
    struct namespace *frozen;     /* the view from which that one is written */
    bool checkpoint_wanted_now;   /* a caller or master waits for one that has not started */
    uint64_t checkpoint_retry_ms; /* no automatic checkpoint before this uv_now() time */
    struct manifest pending;      /* being written */
    uint64_t pending_began_ns;
    uint64_t pending_changes, pending_bytes; /* of the log that it covers */
    struct alx_error pending_error;          /* why it failed */
    pid_t child;
    int child_fd; /* a pidfd; -1: no child */
    int child_pipe;
    uv_work_t write, clean;
    struct install *install; /* checkpoint being fetched from the leader; NULL: none */

    /* Deleted trees. */
    struct proposal reap;
    uint8_t reap_command[64];
    bool reap_running;

    int applied_fd; /* the file of the applied index */
    uint64_t applied_written, sequence_written;
    uint64_t log_sequence; /* log_state.sequence is at least this */
};

/* ---------------------------------------------------------------- journal_folder.c */

ALX_MUST_USE enum alx_code journal_paths_of(const char *folder, struct journal_paths *out,
                                            struct alx_error *err);
/* Lock the folder. The lock is held until *@out_fd is closed. */
ALX_MUST_USE enum alx_code journal_lock(const struct journal_paths *paths, int *out_fd,
                                        struct alx_error *err);
ALX_MUST_USE enum alx_code journal_read_identity(const struct journal_paths *paths,
                                                 struct journal_identity *out,
                                                 struct alx_error *err);
/* Replace the identity file atomically. */
ALX_MUST_USE enum alx_code journal_write_identity(const struct journal_paths *paths,
                                                  const struct journal_identity *identity,
                                                  struct alx_error *err);
/* Open the file for journal_note_applied(), and read the applied index and the log's sequence
 * number that it last recorded, if any. */
ALX_MUST_USE enum alx_code journal_open_applied(struct journal *journal, struct alx_error *err);
void journal_note_applied(struct journal *journal);
/* Get the masters named by @options, or just this one. Fails as journal_check_addresses(). */
ALX_MUST_USE enum alx_code journal_members_of(const struct journal_options *options,
                                              struct quorum_members *out, struct alx_error *err);

/* ---------------------------------------------------------------- journal_raft.c */

/* The journal's thread, and the events of its loop. */
void *journal_run(void *journal);
void journal_on_doorbell(uv_async_t *doorbell);
void journal_on_tick(uv_timer_t *tick);
void journal_on_turn(uv_check_t *check); /* after each loop iteration */
/* Fail the journal after a disk error or corruption. It is closed after this loop iteration,
 * and then reopened. */
void journal_fail(struct journal *journal, const struct alx_error *error);
/* Close and reopen, to continue from the state on disk. */
void journal_reopen(struct journal *journal);
/* Stop serving after giving way, until the journal is formatted. */
void journal_stand_aside(struct journal *journal);
/* Return false if the log storage is closed or about to be. */
bool journal_is_usable(const struct journal *journal);
/* The clock for leases and promises. */
uint64_t journal_now_ns(void);
uint64_t journal_now_ms(void);
/* Update the data for journal_status() and journal_members(). */
void journal_publish_status(struct journal *journal);
/* Act on the quorum's state after an event. Call before sending any reply. */
void journal_follow_quorum(struct journal *journal);

/* ---------------------------------------------------------------- journal_apply.c */

/* Record the namespace's position after it was resumed or loaded from a checkpoint. */
void journal_set_position(struct journal *journal, struct namespace_position position);
/* Commit the last fully applied entry as the metastore's position. */
ALX_MUST_USE enum alx_code journal_note_position(struct journal *journal, struct alx_error *err);
/* Batch the waiting proposals into an entry, unless one is in flight. */
void journal_pump(struct journal *journal);
/* Fail all proposals in the queue and the inbox. */
void journal_refuse_all(struct journal *journal, const struct alx_error *error);
/* Fail the proposals of the entry in flight. It may still be committed. */
void journal_refuse_in_flight(struct journal *journal, const struct alx_error *error);
/* Apply entries that are committed and on disk, for at most @turn_ms (0: no limit). Returns false
 * if more remain, or if journal_fail() was called. */
bool journal_apply(struct journal *journal, uint64_t turn_ms);

/* ---------------------------------------------------------------- journal_messages.c */

extern const struct quorum_ops journal_quorum_ops; /* their context is the journal */
/* Describe what a fresh master without a leader waits for ("": unknown), and log it
 * periodically. */
void journal_explain_fresh(struct journal *journal, char out[JOURNAL_WAITS_BYTES]);
/* Queue a message. Any thread. */
void journal_on_message(void *journal, struct peer_message *message);
void journal_process_messages(struct journal *journal);
/* Send the held replies whose entries are now on disk. */
void journal_send_held_replies(struct journal *journal);
/* Fail the held replies because the log storage is closed. New messages are still handled. */
void journal_drop_held(struct journal *journal);
/* Drop all messages at shutdown. */
void journal_drop_messages(struct journal *journal);

/* ---------------------------------------------------------------- journal_rivals.c */

/* Send hellos to masters that are out of contact. Call on each tick. */
void journal_probe_others(struct journal *journal);
void journal_send_hello(struct journal *journal, uint64_t id, const char *address);
/* Return the entry for @address, creating an empty one if needed. */
struct neighbour *journal_neighbour(struct journal *journal, const char *address);
/* Reply to a hello on a network loop while the journal is loading. Returns false if not handled. */
bool journal_on_early_hello(struct journal *journal, struct peer_message *hello);
/* Reply to @hello. The caller has filled in empty and members_hash. */
void journal_on_hello(struct journal *journal, struct peer_message *hello);
void journal_on_hello_reply(struct journal *journal, const struct peer_message *answer);
/* Return false while a single master waits for the others' hello replies. */
bool journal_may_lead(struct journal *journal);
bool journal_has_given_way(const struct journal *journal);
/* Describe which cluster this master gave way to, and what to do. */
void journal_explain_foreign(const struct journal *journal, struct alx_error *out);

/* ---------------------------------------------------------------- journal_checkpoint.c */

/* Start a checkpoint if one is due or requested. */
void journal_maybe_checkpoint(struct journal *journal);
/* Return true if enough was logged since the last checkpoint, finished or not. */
bool journal_checkpoint_is_due(const struct journal *journal);
/* Abort the checkpoint being written, if any. */
void journal_abandon_checkpoint(struct journal *journal);
/* Fail the callers that wait for a checkpoint that has not started. */
void journal_checkpoint_lost(struct journal *journal, const struct alx_error *error);
/* Load the newest checkpoint of @stored, unless the namespace is at least as new. If it is damaged
 * and the log reaches back to the previous one, set it aside, update @stored and load that one. */
ALX_MUST_USE enum alx_code journal_restore(struct journal *journal, struct log_state *stored,
                                           struct alx_error *err);

/* ---------------------------------------------------------------- journal_install.c */

/* Start fetching the checkpoint that the leader offers. */
void journal_install_begin(struct journal *journal, const struct peer_message *offer);
/* Continue once the fetch has succeeded or failed. On the journal's thread. */
void journal_install_step(struct journal *journal);
/* Cancel the fetch. With @wait, wait until it has ended. */
void journal_install_abandon(struct journal *journal, bool wait);

/* ---------------------------------------------------------------- journal_repair.c */

/* Return true if the metastore is damaged and a repair has not been ruled out. */
bool journal_can_repair(const struct journal *journal);
/* While the journal opens, clear a damaged metastore if checkpoint and log can rebuild it.
 * Otherwise keep it and return @resumed, the result of namespace_resume(). */
ALX_MUST_USE enum alx_code journal_repair(struct journal *journal, enum alx_code resumed,
                                          struct alx_error *err);
/* Fail if the root is unreadable. Nothing could be served, and a new root would be created. */
ALX_MUST_USE enum alx_code journal_check_root(const struct journal *journal, struct alx_error *err);
/* Wrap @err in DATA_LOSS with advice, for a lost namespace or a damaged log. */
enum alx_code journal_fail_lost(const struct journal *journal, struct alx_error *err);
enum alx_code journal_fail_damaged(const struct journal *journal, struct alx_error *err);

/* ---------------------------------------------------------------- journal_copy.c */

/* Apply a piece of an import. *@answer is the command's result, the same on every master. An error
 * return is a local failure, and the piece must be applied again. */
ALX_MUST_USE enum alx_code journal_import_apply(struct journal *journal,
                                                const Alluxd__Journal__ImportPiece *piece,
                                                struct alx_error *answer, struct alx_error *err);
/* Discard the pieces received so far. */
void journal_import_end(struct journal *journal);

/* ---------------------------------------------------------------- journal_members.c */

/* Advance the pending membership request. On the journal's thread. */
void journal_step_member_request(struct journal *journal);
/* Transfer the leadership if this leader's disk is full. Call on each tick. */
void journal_leave_full_disk(struct journal *journal);
void journal_follow_configuration(struct journal *journal);
/* Handle a hello from a fresh master. */
void journal_consider_member(struct journal *journal, const struct peer_identity *from);
/* Log a membership with only this master, which must already lead. */
ALX_MUST_USE enum alx_code journal_stay_alone(struct journal *journal, struct alx_error *err);
/* FAILED_PRECONDITION: the log names other masters than the configuration does. */
ALX_MUST_USE enum alx_code journal_check_members(const struct journal *journal,
                                                 const struct quorum_members *members,
                                                 struct alx_error *err);

/* ---------------------------------------------------------------- journal_store.c */

/* Open the log storage and load the checkpoint into the namespace, and the entries after it
 * into journal->log. */
ALX_MUST_USE enum alx_code journal_store_open(struct journal *journal, struct quorum_state *out,
                                              struct alx_error *err);
/* Close the log storage and call journal_closed(). Does nothing while a write or a checkpoint is
 * running, so call it on each loop iteration until then. */
void journal_store_close(struct journal *journal);
void journal_closed(struct journal *journal);
/* Write the unwritten entries, unless a write is in flight. */
void journal_store_pump(struct journal *journal);
/* Complete a write that ran on the journal's thread, if there is one. Call on each doorbell. */
void journal_store_finish(struct journal *journal);
bool journal_store_vote(struct journal *journal, uint64_t term, uint64_t voted_for);
bool journal_store_truncate(struct journal *journal, uint64_t index);
/* Store a manifest with the next write (see struct log_write). The journal must be usable. @done
 * runs once, later. After an error the manifest may be on disk, and the log storage is closing. */
void journal_store_manifest(struct journal *journal, const struct manifest *manifest,
                            bool replaces_log, journal_manifest_fn done);

/* ---------------------------------------------------------------- journal.c */

/* Return true if neither the journal's disk nor the namespace is full. Any thread. */
bool journal_has_space(const struct journal *journal);
void journal_set_phase(struct journal *journal, enum journal_phase phase,
                       const struct alx_error *error);
/* Report a checkpoint's result to the waiting callers. */
void journal_end_checkpoint(struct journal *journal, const struct alx_error *error);

#endif
