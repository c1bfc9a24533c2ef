/* What the files of the journal share.
 *
 *   journal.c             the callers' side: opening, proposing, waiting, status
 *   journal_members.c     the callers' side: who the masters are, handing the leadership on
 *   journal_raft.c        the thread: its loop, phases, the clock's tick
 *   journal_apply.c       proposals -> entries -> namespace
 *   journal_messages.c    what other masters ask and answer
 *   journal_rivals.c      masters of other clusters, and giving way to them
 *   journal_checkpoint.c  checkpoints in files, their manifests in libraft's snapshots
 *   journal_install.c     a checkpoint that comes from the leader
 *   journal_repair.c        a metastore on disk that is damaged
 *   journal_copy.c        the whole state out of the journal and into it
 *   journal_store.c       the Raft log on the disk, by libraft's raft_io
 *   journal_folder.c      identity, lock, formatting
 *   journal_rescue.c      a cluster that lost its majority
 *   journal_entry.c, journal_files.c, journal_segments.c, checkpoint.c: what lies on the disk
 *   quorum*.c, journal_log.c: Raft's decisions, without thread, disk and network
 *   peers*.c              the connections between the masters
 *
 * Callers on any thread meet the journal's thread in the fields under the mutex and in the atomics;
 * all else belongs to the journal's thread. */
#ifndef ALX_MASTER_JOURNAL_INTERNAL_H
#define ALX_MASTER_JOURNAL_INTERNAL_H

#include <assert.h>
#include <limits.h>
#include <pthread.h>
#include <raft.h>
#include <raft/uv.h>
#include <stdatomic.h>
#include <uv.h>

#include "common/base/limits.h"
#include "common/metrics/metrics.h"
#include "master/journal/disk/checkpoint.h"
#include "master/journal/journal.h"
#include "master/journal/peers.h"
#include "master/quorum/quorum.h"

#define BATCH_BYTES (1u << 20) /* an entry takes no more commands from here on */
#define PROPOSALS_WAITING_MAX 200000u
#define APPLY_UNDER_ONE_LOCK 64u /* commands: about 100 us */
#define APPLY_BYTES_UNDER_ONE_LOCK (256u << 10)
#define APPLY_TURN_MS 20u /* then the other masters are listened to */
#define TICK_MS 50u
#define REOPEN_MS 1000u
#define REAP_INODES 1000u /* of one Reap command */
/* libraft allocates two segments ahead. */
#define SEGMENT_BYTES (16u << 20)
static_assert(SEGMENT_BYTES >= LIMIT_JOURNAL_ENTRY_BYTES / 2 + 8192,
              "the largest command fits a segment");
#define WRITE_BYTES_MAX (4u << 20) /* of several entries in one write */
/* Applied entries stay in memory so far for masters that lag behind, and so far for one that is being
 * brought up to date. A master that is alone keeps none. */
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
    /* The cluster that this one gave way to; "": none. Of which master it heard that: as long as it
     * is configured. "": it is for good. */
    char gave_way_to[JOURNAL_CLUSTER_ID_BYTES];
    char gave_way_at[JOURNAL_ADDRESS_BYTES];
};

/* Another master, as it last answered. */
struct neighbour {
    char address[JOURNAL_ADDRESS_BYTES];     /* "": a free place */
    char own_address[JOURNAL_ADDRESS_BYTES]; /* as it calls itself; "": it never answered */
    uint64_t id;
    char client_address[JOURNAL_ADDRESS_BYTES]; /* "": it never answered */
    char cluster_id[JOURNAL_CLUSTER_ID_BYTES];
    uint64_t asked_ms, heard_ms; /* 0: never; heard: also that it gives no answer */
    bool answers;
    bool joined;  /* not fresh */
    bool may_win; /* its cluster may elect a leader, and this one would give way */
    bool loading;
    bool differs; /* it is as new as this master, and was formatted for other masters */
    bool silent;  /* this master leads, or led, and said that it does not hear it */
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

/* Proposals that went into one entry, in its order. */
struct batch {
    struct list_node proposals; /* not applied yet */
    struct list_node answered;  /* applied: they have their results, done() is to run */
    uint64_t answered_count;
    uint64_t number;
};

/* Of the process. What failed is not timed. */
struct journal_metrics {
    struct metric *flush, *flush_failures; /* writes of the log */
    struct metric *gain_primacy;           /* from being elected until changes are taken */
    struct metric *gained_ms, *lost_ms;    /* when that last began and ended, wall time */
    struct metric *snapshot_generate, *snapshot_install, *snapshot_replay; /* checkpoints */
};

/* How far the log was committed at each of the last half seconds, the oldest first. */
#define COMMIT_MARKS 6u
#define COMMIT_MARK_MS 500u
struct commit_marks {
    uint64_t indexes[COMMIT_MARKS];
    uint64_t last_ms;
};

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
    _Atomic bool leaving; /* nobody waits for a checkpoint any more */
    bool checkpoint_wanted;
    bool checkpoint_busy;              /* one began and did not end: it misses the newest changes */
    uint64_t checkpoints_ended;        /* successfully or not */
    struct alx_error checkpoint_error; /* of the last one; OK when it succeeded */
    struct alx_error error;            /* why the phase is FAILED */
    struct journal_status status;      /* what the journal's thread last said */
    struct journal_member members[JOURNAL_MEMBERS_MAX]; /* likewise */
    size_t member_count;
    struct commit_marks marks;
    struct wish *wish;        /* what somebody waits for: see journal_members.c */
    _Atomic int phase;        /* enum journal_phase */
    _Atomic uint64_t waiting; /* proposals accepted and not answered */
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
    struct quorum quorum; /* valid while the store is open */
    struct journal_log log;
    struct quorum_members configured; /* by alluxio.master.embedded.journal.addresses */
    struct peers *peers;              /* NULL: this master is alone */
    struct peer_identity self;        /* as told to the others */
    char joining_cluster_id[JOURNAL_CLUSTER_ID_BYTES]; /* of the cluster that it may come to join */
    char joining_replaces[CLUSTER_REPLACES_BYTES];     /* likewise */
    struct neighbour neighbours[NEIGHBOURS_MAX];
    uint64_t opened_index; /* where the log ended when this master started */
    uint64_t leading_ms;   /* since when it leads; 0: it does not */
    uint64_t gained_term;  /* the last in which it took changes */
    bool was_led;          /* by itself or another, since it started */
    uint64_t looking_ms;   /* since when a master alone waits for the others' answers */
    bool looked_around;
    char leader_client_address[JOURNAL_ADDRESS_BYTES];
    uint64_t told_leader_id;         /* whom this master said that it follows; 0: it led since */
    uint64_t complained_ms, left_ms; /* when that was last done */
    struct list_node messages;       /* under the mutex: from other masters */
    struct list_node held;           /* answers that wait for the disk */
    bool stopping;                   /* the loop ends when the store is closed */
    bool failing;                    /* the store is to be closed, when this thread is out of it */
    uint64_t reopen_at_ms;   /* when it is to be opened again, by uv_now(); UINT64_MAX: never */
    struct list_node queue;  /* taken from the inbox, in no batch yet */
    struct batch *in_flight; /* not applied yet: at most one */
    uint64_t next_batch;     /* from a random start: no two leaders' numbers meet */
    struct arena *arena;     /* of the commands being applied */
    _Atomic uint64_t applied_index; /* of the namespace: outlives a closed store */
    uint64_t applied_term;
    uint32_t partial_count;       /* commands of the entry after it that the namespace holds too */
    bool starting;                /* in open_now(): what fails there is its result */
    bool checkpoint_damaged;      /* apply_error is about the newest checkpoint */
    bool open_again;              /* the metastore was emptied: the next time goes well */
    bool damage_stays;            /* the metastore's: there is nothing to make it anew from */
    struct alx_error apply_error; /* why the state machine cannot go on */
    _Atomic uint64_t changes, entries;    /* since the start */
    _Atomic uint64_t lease_ms, lead_term; /* see journal_lead_term() */
    _Atomic bool elections_paused;
    uint64_t import_bytes;                 /* of a state that comes in pieces: see journal_copy.c */
    struct namespace_position import_from; /* where its first piece begins */

    /* The disk. */
    struct store {
        struct raft_io io;
        struct raft_uv_transport transport;
        bool open, closing;
        bool writing, truncating; /* libraft takes one of these at a time */
        struct raft_io_append append;
        struct raft_entry *entries; /* being written */
        uint64_t written_index;     /* given to libraft */
        uint64_t began_ns;          /* when it was */
    } store;

    /* Checkpoints. */
    uint64_t changes_since, bytes_since;      /* in the log since the last one */
    struct checkpoint checkpoint;             /* the newest that has a manifest */
    uint64_t checkpoint_term;                 /* of its last entry */
    struct quorum_members checkpoint_members; /* as of it */
    uint64_t checkpoint_members_index;
    int64_t checkpoint_wall_ms;
    bool checkpoint_running;    /* until the older files are deleted */
    _Atomic bool clean_at_once; /* and somebody waits for it */
    bool checkpoint_for_others; /* the next one is to be such as another master can load */
    struct namespace *frozen;   /* being written as that */
    bool
        checkpoint_wanted_now; /* a caller or another master waits for one that did not begin yet */
    uint64_t checkpoint_retry_ms; /* uv_now() time before which none is begun by itself */
    struct checkpoint pending;    /* being written */
    uint64_t pending_term;
    struct quorum_members pending_members;
    uint64_t pending_members_index;
    uint64_t pending_began_ns;
    uint64_t pending_changes, pending_bytes; /* of the log that it is to spare */
    struct alx_error pending_error;          /* why it could not be */
    struct raft_snapshot manifest;           /* being stored */
    struct raft_buffer manifest_data;
    struct raft_io_snapshot_put put;
    bool manifest_waits, putting;
    pid_t child;
    int child_fd; /* a pidfd; -1: no child */
    int child_pipe;
    uv_work_t write, clean;
    struct install *install; /* a checkpoint on its way from the leader; NULL: none */

    /* Deleted trees. */
    struct proposal reap;
    uint8_t reap_command[64];
    bool reap_running;

    int applied_fd; /* the file of the applied index */
    uint64_t applied_written;
};

/* ---------------------------------------------------------------- journal_folder.c */

ALX_MUST_USE enum alx_code journal_paths_of(const char *folder, struct journal_paths *out,
                                            struct alx_error *err);
/* Takes the lock: the descriptor keeps it. */
ALX_MUST_USE enum alx_code journal_lock(const struct journal_paths *paths, int *out_fd,
                                        struct alx_error *err);
ALX_MUST_USE enum alx_code journal_read_identity(const struct journal_paths *paths,
                                                 struct journal_identity *out,
                                                 struct alx_error *err);
/* Replaces the file: the old one or the new one is there. */
ALX_MUST_USE enum alx_code journal_write_identity(const struct journal_paths *paths,
                                                  const struct journal_identity *identity,
                                                  struct alx_error *err);
/* The index of an entry that was applied and answered, as far as it was noted: the log may not end
 * before it. 0: nothing noted. Opens the file for journal_note_applied(). */
ALX_MUST_USE enum alx_code journal_open_applied(struct journal *journal, uint64_t *out_index,
                                                struct alx_error *err);
void journal_note_applied(struct journal *journal);
/* The masters that @options names, or this one alone. Fails as journal_check_addresses(). */
ALX_MUST_USE enum alx_code journal_members_of(const struct journal_options *options,
                                              struct quorum_members *out, struct alx_error *err);

/* ---------------------------------------------------------------- journal_raft.c */

/* The journal's thread, and the events of its loop. */
void *journal_run(void *journal);
void journal_on_doorbell(uv_async_t *doorbell);
void journal_on_tick(uv_timer_t *tick);
void journal_on_turn(uv_check_t *check); /* after each turn */
/* The disk, or what is on it, does not let the journal go on: it is closed when this thread is out of
 * libraft, and opened again. */
void journal_fail(struct journal *journal, const struct alx_error *error);
/* Close and open again, to go on from what is on the disk now. */
void journal_reopen(struct journal *journal);
/* This master has given way: it serves nobody until it is formatted. */
void journal_stand_aside(struct journal *journal);
/* False: the store is closed, or will be. */
bool journal_is_usable(const struct journal *journal);
/* The clock that all masters' promises are timed by. */
uint64_t journal_now_ns(void);
uint64_t journal_now_ms(void);
/* What journal_status() and journal_members() say. */
void journal_publish_status(struct journal *journal);
/* The quorum was told something: follow what it decided, before anybody is answered. */
void journal_follow_quorum(struct journal *journal);

/* ---------------------------------------------------------------- journal_apply.c */

/* The namespace is there: its metastore brought it along, or a checkpoint. */
void journal_take_position(struct journal *journal, struct namespace_position position);
/* The metastore's disk is to say that it has the last entry that was applied as a whole. */
ALX_MUST_USE enum alx_code journal_note_position(struct journal *journal, struct alx_error *err);
/* Put what waits into an entry, if none is under way. */
void journal_pump(struct journal *journal);
/* Answer all that wait in the queue and the inbox. */
void journal_refuse_all(struct journal *journal, const struct alx_error *error);
/* The same for the entry under way: it may still come to be. */
void journal_refuse_in_flight(struct journal *journal, const struct alx_error *error);
/* Apply what is committed and on the disk, for @turn_ms at most (0: all). False: there is more, or
 * journal_fail() was called. */
bool journal_apply(struct journal *journal, uint64_t turn_ms);

/* ---------------------------------------------------------------- journal_messages.c */

extern const struct quorum_ops journal_quorum_ops; /* their context is the journal */
/* What a new master waits for where no leader is heard; "": nothing that it knows. Logs it now and
 * then. */
void journal_explain_fresh(struct journal *journal, char out[JOURNAL_WAITS_BYTES]);
/* From any thread. */
void journal_on_message(void *journal, struct peer_message *message);
void journal_take_messages(struct journal *journal);
/* Answers whose entries are on the disk now. */
void journal_answer_held(struct journal *journal);
/* The store is closed: what waits for it cannot be answered, but new messages can. */
void journal_drop_held(struct journal *journal);
/* The end: nobody is answered. */
void journal_drop_messages(struct journal *journal);

/* ---------------------------------------------------------------- journal_rivals.c */

/* At each tick: ask those that nobody hears. */
void journal_ask_others(struct journal *journal);
void journal_say_hello(struct journal *journal, uint64_t id, const char *address);
/* Its entry, perhaps an empty one. */
struct neighbour *journal_neighbour(struct journal *journal, const char *address);
/* While the journal's thread is loading, a network loop answers. False: it was not taken. */
bool journal_on_early_hello(struct journal *journal, struct peer_message *hello);
/* Answers @hello, but for its empty and members_hash, which are filled in. */
void journal_on_hello(struct journal *journal, struct peer_message *hello);
void journal_on_hello_answer(struct journal *journal, const struct peer_message *answer);
/* False: it is alone, and the others have not told yet who they are. */
bool journal_may_lead(struct journal *journal);
bool journal_has_given_way(const struct journal *journal);
/* To whom, and what to do about it. */
void journal_explain_foreign(const struct journal *journal, struct alx_error *out);

/* ---------------------------------------------------------------- journal_checkpoint.c */

/* Begin one if it is time, or if somebody waits for it. */
void journal_maybe_checkpoint(struct journal *journal);
/* Enough was logged since the last one, be it finished or under way. */
bool journal_checkpoint_is_due(const struct journal *journal);
/* The child that writes one, if any, need not finish. */
void journal_abandon_checkpoint(struct journal *journal);
/* Those who wait for a checkpoint that has not begun get @error. */
void journal_checkpoint_lost(struct journal *journal, const struct alx_error *error);
/* Load the checkpoint that the manifest in @data names, unless the namespace is as new. */
ALX_MUST_USE enum alx_code journal_restore(struct journal *journal, const struct raft_buffer *data,
                                           struct alx_error *err);
/* True when the newest one was set aside, since the log reaches back to the one before. */
bool journal_use_older_checkpoint(struct journal *journal);
/* journal->manifest, for libraft to store; journal_free_manifest() when it has. */
ALX_MUST_USE enum alx_code journal_fill_manifest(struct journal *journal,
                                                 const struct checkpoint *checkpoint, uint64_t term,
                                                 const struct quorum_members *members,
                                                 uint64_t members_index, struct alx_error *err);
void journal_free_manifest(struct journal *journal);

/* ---------------------------------------------------------------- journal_install.c */

/* The leader at @address offers @checkpoint. */
void journal_install_begin(struct journal *journal, const struct peer_message *offer);
/* The file is here, or will not come. On the journal's thread. */
void journal_install_step(struct journal *journal);
/* It need not come to an end; @wait: until it has. */
void journal_install_abandon(struct journal *journal, bool wait);

/* ---------------------------------------------------------------- journal_repair.c */

/* The metastore is damaged, and nobody has looked yet what can be done. */
bool journal_can_repair(const struct journal *journal);
/* Then, while the journal opens: empties the metastore if checkpoint and log have all that was in it;
 * else it stays, and @resumed, what namespace_resume() returned, is the result. */
ALX_MUST_USE enum alx_code journal_repair(struct journal *journal, enum alx_code resumed,
                                          struct alx_error *err);
/* Without the root nothing can be served, and a namespace that seems to be empty would get another. */
ALX_MUST_USE enum alx_code journal_check_root(const struct journal *journal, struct alx_error *err);
/* DATA_LOSS of the namespace or of the log, with what to do; @err is the cause. */
enum alx_code journal_fail_lost(const struct journal *journal, struct alx_error *err);
enum alx_code journal_fail_damaged(const struct journal *journal, struct alx_error *err);

/* ---------------------------------------------------------------- journal_copy.c */

/* *answer is what came of it, alike on every master. Else this master failed, and the piece is to
 * be applied again. */
ALX_MUST_USE enum alx_code journal_import_apply(struct journal *journal,
                                                const Alluxd__Journal__ImportPiece *piece,
                                                struct alx_error *answer, struct alx_error *err);
/* Give up the pieces that came so far. */
void journal_import_end(struct journal *journal);

/* ---------------------------------------------------------------- journal_members.c */

/* What callers want of the members. On the journal's thread, at each turn. */
void journal_take_wishes(struct journal *journal);
/* At each tick. A leader without room lets another lead, which may have some. */
void journal_leave_full_disk(struct journal *journal);
void journal_follow_configuration(struct journal *journal);
/* A fresh master asked for company. */
void journal_consider_member(struct journal *journal, const struct peer_identity *from);
/* Make the log say that this master is the only one. It leads already. */
ALX_MUST_USE enum alx_code journal_stay_alone(struct journal *journal, struct alx_error *err);
/* FAILED_PRECONDITION: the log names other masters than the configuration does. */
ALX_MUST_USE enum alx_code journal_check_members(const struct journal *journal,
                                                 const struct quorum_members *members,
                                                 struct alx_error *err);

/* ---------------------------------------------------------------- journal_store.c */

/* Open libraft's log storage and load what it has: the checkpoint's manifest into the namespace, the
 * entries behind it into journal->log. */
ALX_MUST_USE enum alx_code journal_store_open(struct journal *journal, struct quorum_state *out,
                                              struct alx_error *err);
/* journal_closed() comes later, from the loop. Call it again at each turn until then: it may have to
 * wait. */
void journal_store_close(struct journal *journal);
void journal_closed(struct journal *journal);
/* Write what is in memory only, if nothing is being written. */
void journal_store_pump(struct journal *journal);
bool journal_store_vote(struct journal *journal, uint64_t term, uint64_t voted_for);
bool journal_store_truncate(struct journal *journal, uint64_t index);
/* The error of libraft, with what to do about it. */
enum alx_code alx_from_raft(struct alx_error *err, int error, const char *detail, const char *what);
/* A new log that begins with @members. */
ALX_MUST_USE enum alx_code journal_store_format(const struct journal_paths *paths,
                                                const struct journal_identity *identity,
                                                const struct quorum_members *members,
                                                struct alx_error *err);

/* ---------------------------------------------------------------- journal.c */

/* On its own disk, and for the namespace. Any thread. */
bool journal_has_room(const struct journal *journal);
void journal_set_phase(struct journal *journal, enum journal_phase phase,
                       const struct alx_error *error);
/* Tell the callers what their checkpoint came to. */
void journal_end_checkpoint(struct journal *journal, const struct alx_error *error);

#endif
