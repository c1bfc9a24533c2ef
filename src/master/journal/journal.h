/* The Raft log of all changes, and its checkpoints. The journal runs its own thread (a libuv
 * loop), which is the only one that changes the namespace.
 *
 *   <folder>/raft/         the log, the vote and the checkpoints' manifests, in RocksDB
 *   <folder>/checkpoints/  the state in files, written by a forked child
 *   <folder>/identity      written by `format`: version, Raft id, cluster id
 *   <folder>/lock          held while a master runs
 *   <folder>/applied       a recent position: a log that ends before it has lost writes
 *
 * Phases: LOADING (checkpoint, then log) -> FOLLOWER <-> LEADER, and finally CLOSED. A full or
 * broken disk leads to FAILED: changes are refused, reads continue, and the journal reopens every
 * second until it succeeds. A damaged journal stays FAILED. One that gave way to another cluster
 * (rivals.h) stays FOREIGN. If a checkpoint is damaged, the previous one is used as long as the log
 * reaches back to it. */
#ifndef ALX_MASTER_JOURNAL_H
#define ALX_MASTER_JOURNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "alluxd/journal.pb-c.h"
#include "common/base/arena.h"
#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/status.h"
#include "common/conf/conf.h"
#include "master/namespace/namespace.h"

struct journal;

enum journal_phase {
    JOURNAL_LOADING,
    JOURNAL_FOLLOWER,
    JOURNAL_LEADER,
    JOURNAL_FAILED,
    JOURNAL_FOREIGN, /* it gave way to the other masters' cluster */
    JOURNAL_CLOSED,
};

#define JOURNAL_CLUSTER_ID_BYTES 37 /* a UUID and its NUL */
#define JOURNAL_ADDRESS_BYTES 300

struct journal_options {
    const char *folder; /* alluxio.master.journal.folder, a local path */
    /* host:port of this master's Raft endpoint. A cluster of one never listens on it. */
    const char *address;
    /* host:port of all masters including this one, in any order; none: a single master. */
    const char *const *members;
    size_t member_count;
    const char *client_address; /* host:port where clients reach this master; may be NULL */
    /* Range of the election timeout. */
    uint32_t election_min_ms, election_max_ms;
    uint32_t served_ms; /* a cluster with a leader for this long is in use: see rivals.h */
    /* For the connections between masters; borrowed until journal_close(). May be NULL for a
     * cluster of one. */
    const struct conf *conf;
    /* A checkpoint is taken after this many changes, or when the log has grown by
     * checkpoint_log_bytes or an eighth of the last checkpoint, whichever is more. Replaying a
     * change takes ten times as long as loading an inode. */
    uint64_t checkpoint_entries;
    uint64_t checkpoint_log_bytes;
    uint64_t free_bytes_min; /* changes are refused with less free disk space */
    /* Called on the journal's thread when the phase changes. Must not wait for the journal. May be
     * NULL. */
    void (*phase_changed)(void *context, enum journal_phase phase);
    void *context;
    bool rescue; /* for journal_rescue(): ignore the log's other members */
};
/* Set the defaults for everything but folder, address and members. */
void journal_options_init(struct journal_options *options);

/* Validate the addresses in @options. INVALID_ARGUMENT, ALREADY_EXISTS: one is malformed, or
 * duplicated. NOT_FOUND: @address is not one of the members. */
ALX_MUST_USE enum alx_code journal_check_addresses(const struct journal_options *options,
                                                   struct alx_error *err);
/* Create an empty journal in @folder, deleting the old one. Fails as journal_check_addresses().
 * ALREADY_EXISTS (posix EBUSY): a running master uses it. Other codes: disk errors. */
ALX_MUST_USE enum alx_code journal_format(const struct journal_options *options,
                                          struct alx_error *err);
/* The end of a stopped master's log. The most up-to-date survivor has the highest term, and then
 * the highest index. journal_find_end() fails with FAILED_PRECONDITION for a fresh journal. */
struct journal_end {
    uint64_t term, index;
    char cluster_id[JOURNAL_CLUSTER_ID_BYTES]; /* the log's cluster */
};
ALX_MUST_USE enum alx_code journal_find_end(const char *folder, struct journal_end *out,
                                            struct alx_error *err);
/* Make this stopped master the only member of its cluster, after the majority was permanently lost.
 * The cluster gets a new id, so the other survivors can never run on their old journals again. The
 * affected files are first copied to a folder returned in @out_copy (PATH_MAX). Only the folder,
 * address and limits of @options are used. @ns is as for journal_open(). */
ALX_MUST_USE enum alx_code journal_rescue(const struct journal_options *options,
                                          struct namespace *ns, char *out_copy,
                                          struct alx_error *err);

/* Lock the folder, check the format and start loading in the background. @ns is borrowed, must
 * outlive the journal and must be empty. FAILED_PRECONDITION: not formatted, or in another format.
 * ALREADY_EXISTS (posix EBUSY): another master runs on it. DATA_LOSS: the identity file cannot be
 * read. */
ALX_MUST_USE enum alx_code journal_open(const struct journal_options *options, struct namespace *ns,
                                        struct journal **out, struct alx_error *err);

/* Refuse new proposals, fail the waiting ones (UNAVAILABLE) and stop the thread. */
void journal_close(struct journal *journal); /* NULL is a no-op */

/* Return a command with its time and change type set. The caller fills in the change. */
Alluxd__Journal__Command journal_command(const struct clock *clock,
                                         Alluxd__Journal__Command__ChangeCase change);

/* One change. Embed it in the request; from a successful journal_propose() until @done it belongs
 * to the journal and must not move. */
struct proposal {
    /* Set by the caller: a packed alluxd.journal.Command, borrowed until @done. */
    const uint8_t *command;
    size_t command_bytes; /* 1..LIMIT_JOURNAL_ENTRY_BYTES / 2 */
    /* Runs exactly once, on the journal's thread with no lock held, after the change was applied or
     * refused. Must be quick. May free the proposal. */
    void (*done)(struct proposal *proposal);

    /* Valid in @done. UNAVAILABLE: not the leader, or the journal stopped; the change may or may
     * not have been made. Other codes: namespace_apply()'s. */
    struct alx_error error;
    struct namespace_result result;

    /* Private. */
    struct list_node link;
};

/* Propose a change. Any thread; never calls @done itself. On failure nothing was changed and @done
 * never runs. UNAVAILABLE: loading, not the leader, or too many proposals are waiting.
 * RESOURCE_EXHAUSTED: the journal's disk or the namespace is full. INVALID_ARGUMENT: the command is
 * too large. */
ALX_MUST_USE enum alx_code journal_propose(struct journal *journal, struct proposal *proposal,
                                           struct alx_error *err);
/* Check that there is space for a change that grows the namespace. Call it before side effects, for
 * example in a UFS, that depend on the change. Fails as journal_propose(). Any thread. */
ALX_MUST_USE enum alx_code journal_admit(struct journal *journal, struct alx_error *err);
/* Pack @command into @arena and propose it. */
ALX_MUST_USE enum alx_code journal_propose_command(struct journal *journal,
                                                   struct proposal *proposal,
                                                   const Alluxd__Journal__Command *command,
                                                   struct arena *arena, struct alx_error *err);
/* Propose @command and wait for the result. Not on the journal's thread or a loop. */
ALX_MUST_USE enum alx_code journal_change(struct journal *journal,
                                          const Alluxd__Journal__Command *command,
                                          struct namespace_result *out, struct alx_error *err);

#define JOURNAL_WAITS_BYTES 384u
struct journal_status {
    enum journal_phase phase;
    double progress;        /* of loading: 0..1 */
    struct alx_error error; /* FAILED, FOREIGN: why */
    uint64_t term;
    uint64_t applied_index; /* Raft index */
    uint64_t committed_index;
    uint64_t last_index;
    uint64_t changes;          /* commands applied since the start */
    uint64_t entries;          /* Raft entries applied since the start */
    uint64_t checkpoint_index; /* of the newest one; 0: none */
    int64_t checkpoint_wall_ms;
    uint64_t checkpoint_bytes;
    bool checkpoint_running;
    bool checkpoint_due; /* one is due, but failed or cannot start yet */
    uint64_t waiting;    /* proposals not completed yet */
    uint64_t free_bytes; /* on the folder's disk */
    unsigned free_percent;
    bool disk_full; /* too little space: changes are refused */
    uint64_t raft_id;
    char address[JOURNAL_ADDRESS_BYTES];
    bool fresh; /* formatted, and has not joined a cluster yet */
    /* if fresh: why a new cluster has not formed; "": it waits for a leader */
    char waits_for[JOURNAL_WAITS_BYTES];
    bool elections_paused;
    char leader_address[JOURNAL_ADDRESS_BYTES];        /* "" unknown */
    char leader_client_address[JOURNAL_ADDRESS_BYTES]; /* where clients reach it; "" unknown */
    char cluster_id[JOURNAL_CLUSTER_ID_BYTES];
};
/* Any thread. */
void journal_status(struct journal *journal, struct journal_status *out);
enum journal_phase journal_phase(const struct journal *journal);

/* Return the term in which this master currently leads, or 0 if another may lead. Call it before
 * reading the namespace and again before replying. If both terms match, the reply is linearizable:
 * it includes every acknowledged change. Costs one clock read (see "Lease" in quorum.h). A leader
 * that has lost contact with the others also gets 0. A single master has one term from loading
 * until exit. Any thread. */
uint64_t journal_lead_term(const struct journal *journal);

/* Return the maximum election timeout. */
uint32_t journal_election_ms(const struct journal *journal);

/* Wait until the phase is LEADER or FOLLOWER. Fails with DEADLINE_EXCEEDED or the cause of
 * FAILED. */
ALX_MUST_USE enum alx_code journal_wait_ready(struct journal *journal, uint64_t timeout_ms,
                                              struct alx_error *err);

/* --- The masters of the cluster ---
 *
 * Members are named by their Raft address, as in alluxio.master.embedded.journal.addresses.
 * Functions that change them work only on the leader (UNAVAILABLE elsewhere). They block, so do not
 * call them on the journal's thread or a loop. */

#define JOURNAL_MEMBERS_MAX 15u /* voters and learners */

struct journal_member {
    char address[JOURNAL_ADDRESS_BYTES];
    char client_address[JOURNAL_ADDRESS_BYTES]; /* "": not reported */
    uint64_t raft_id;
    bool voter; /* false: a learner, which is catching up and does not count yet */
    bool leader;
    bool self;
    /* The leader knows these for all members; a follower only for the leader and itself. */
    bool reachable;        /* it replied within the last election timeout */
    uint64_t match_index;  /* it has the log up to here; 0: unknown */
    uint64_t lag;          /* entries that it is behind */
    bool late;             /* it lacks what was committed about 3 s ago */
    bool wants_checkpoint; /* the leader's log no longer has the entries it lacks */
    bool no_room;          /* out of space: as leader it would refuse changes */
};
/* List up to @max members in address order. Returns the total number. Any thread. */
size_t journal_members(struct journal *journal, struct journal_member *out, size_t max);

/* Transfer the leadership to @address, or if NULL to the most up-to-date member. NOT_FOUND: no
 * voter has this address. FAILED_PRECONDITION: there is no other, or it is unreachable.
 * DEADLINE_EXCEEDED: it does not lead after @timeout_ms; this master continues. */
ALX_MUST_USE enum alx_code journal_transfer(struct journal *journal, const char *address,
                                            uint64_t timeout_ms, struct alx_error *err);
/* Add a master with a formatted, empty journal. Returns once it is a learner; it is promoted
 * automatically when it has caught up. ALREADY_EXISTS: it is a member. FAILED_PRECONDITION: it does
 * not respond or belongs to another cluster (not checked with @force), or this master is configured
 * as a single master and does not listen. */
ALX_MUST_USE enum alx_code journal_add_member(struct journal *journal, const char *address,
                                              bool force, struct alx_error *err);
/* Remove a master. NOT_FOUND: no such member. FAILED_PRECONDITION: it is the leader (transfer
 * first), or no reachable majority would remain. @force removes it anyway; changes are then
 * impossible until a majority is back. */
ALX_MUST_USE enum alx_code journal_remove_member(struct journal *journal, const char *address,
                                                 bool force, struct alx_error *err);

/* Pause or resume elections; a restart resumes them. A paused master leads only after a leadership
 * transfer, or as a single master. Any thread. */
void journal_pause_elections(struct journal *journal, bool paused);

/* Take a checkpoint now and wait for it; *out_index (may be NULL) is its Raft index. Not on the
 * journal's thread, nor on a loop. */
ALX_MUST_USE enum alx_code journal_checkpoint(struct journal *journal, uint64_t *out_index,
                                              struct alx_error *err);

/* --- The whole state as a file, in the form of a checkpoint --- */

struct checkpoint;
/* Export the current state, on any master. The caller closes *@out_fd, which is open for reading.
 * Blocks as journal_checkpoint(). */
ALX_MUST_USE enum alx_code journal_export(struct journal *journal, struct checkpoint *out,
                                          int *out_fd, struct alx_error *err);
/* Make journal_checkpoint() and journal_export() stop waiting and fail with UNAVAILABLE. Call it
 * before the master stops. Any thread. */
void journal_end_exports(struct journal *journal);
/* Replace the empty namespace on all masters by the state in @fd, which must have passed
 * checkpoint_verify(). On the leader; not on the journal's thread or a loop. FAILED_PRECONDITION: a
 * namespace already exists. UNAVAILABLE: another master leads now. */
ALX_MUST_USE enum alx_code journal_import(struct journal *journal, int fd, struct alx_error *err);

#endif
