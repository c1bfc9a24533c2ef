/* The log of all changes, kept by Raft, and its checkpoints. Runs a thread of its own (a libuv loop
 * with libraft on it) that is the only one to change the namespace.
 *
 *   <folder>/raft/         libraft's segments, metadata and snapshots (small manifests)
 *   <folder>/checkpoints/  the state in files, written by a forked child
 *   <folder>/identity      what `format` wrote: version, Raft id, cluster id
 *   <folder>/lock          held while a master runs
 *
 *   <folder>/applied       an index that was applied: a log that ends before it lost something
 *
 * Life: LOADING (checkpoint, then log) -> FOLLOWER <-> LEADER; FAILED when the disk refuses (full,
 * broken): changes are refused, reading goes on, the journal opens itself again every second until
 * it succeeds; FAILED for good when it is damaged; FOREIGN for good when it gave way to another cluster
 * (rivals.h); CLOSED. A damaged checkpoint gives way to the one before, as long as the log reaches back
 * to it. */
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
    JOURNAL_FOREIGN, /* it is of another cluster than the other masters', and gave way to them */
    JOURNAL_CLOSED,
};

#define JOURNAL_CLUSTER_ID_BYTES 37 /* a UUID and its NUL */
#define JOURNAL_ADDRESS_BYTES 300

struct journal_options {
    const char *folder; /* alluxio.master.journal.folder, a local path */
    /* host:port of this master's Raft endpoint. A cluster of one never listens on it. */
    const char *address;
    /* host:port of all masters, this one among them, in any order; 0: this one alone. */
    const char *const *members;
    size_t member_count;
    const char *client_address; /* host:port where clients reach this master; may be NULL */
    /* Without a sign of life from the leader for a time between these, another is elected. */
    uint32_t election_min_ms, election_max_ms;
    uint32_t served_ms; /* a cluster that had a leader for so long is in use: see rivals.h */
    /* For the connections between masters; borrowed until journal_close(). May be NULL for a cluster
     * of one. */
    const struct conf *conf;
    /* A checkpoint is taken after so many changes, or when the log has grown by
     * checkpoint_log_bytes or an eighth of the last checkpoint, whichever is more: a change in the log
     * takes a start ten times as long as an inode of the checkpoint. */
    uint64_t checkpoint_entries;
    uint64_t checkpoint_log_bytes;
    uint64_t free_bytes_min; /* on the folder's disk: below, changes are refused */
    /* The phase is now another. On the journal's thread; must not wait for the journal. May be
     * NULL. */
    void (*phase_changed)(void *context, enum journal_phase phase);
    void *context;
    bool rescue; /* journal_rescue()'s: whatever the log says, this master is the only one */
};
/* The defaults of all but folder, address and members. */
void journal_options_init(struct journal_options *options);

/* Do the addresses of @options make a cluster? INVALID_ARGUMENT, ALREADY_EXISTS: one is malformed, or
 * there twice. NOT_FOUND: @address is not one of the members. */
ALX_MUST_USE enum alx_code journal_check_addresses(const struct journal_options *options,
                                                   struct alx_error *err);
/* Make @folder a new, empty journal: what was in it is deleted. Fails as journal_check_addresses().
 * ALREADY_EXISTS (posix EBUSY): a running master uses it. Other codes: the disk's refusal. */
ALX_MUST_USE enum alx_code journal_format(const struct journal_options *options,
                                          struct alx_error *err);
/* Where the log of a stopped master ends. Of several that are left, the one with the highest term
 * knows most; of equal ones, the one with the highest index. FAILED_PRECONDITION: its journal is
 * new, and knows nothing. */
struct journal_end {
    uint64_t term, index;
    char cluster_id[JOURNAL_CLUSTER_ID_BYTES]; /* whose log it is */
};
ALX_MUST_USE enum alx_code journal_find_end(const char *folder, struct journal_end *out,
                                            struct alx_error *err);
/* Make this stopped master the only one of its cluster, because most of the others are lost for
 * good. The cluster gets a new id, by which the masters know each other: those that are not lost
 * must never run on their old journals again. What is changed is first copied to *out_copy
 * (PATH_MAX). Only the folder, the address and the limits of @options count. @ns is as for
 * journal_open(). */
ALX_MUST_USE enum alx_code journal_rescue(const struct journal_options *options,
                                          struct namespace *ns, char *out_copy,
                                          struct alx_error *err);

/* Takes the lock, checks the format and starts to load; returns at once. @ns is borrowed and must
 * outlive the journal; it must be empty.
 * FAILED_PRECONDITION: not formatted. ALREADY_EXISTS (posix EBUSY): another
 * master runs on it. DATA_LOSS: the identity file cannot be read. */
ALX_MUST_USE enum alx_code journal_open(const struct journal_options *options, struct namespace *ns,
                                        struct journal **out, struct alx_error *err);

/* Refuses new proposals, answers those that wait (UNAVAILABLE), stops the thread. */
void journal_close(struct journal *journal); /* NULL is a no-op */

/* A command with its time and its kind of change. The caller fills in the change itself. */
Alluxd__Journal__Command journal_command(const struct clock *clock,
                                         Alluxd__Journal__Command__ChangeCase change);

/* One change. Embed it in the request; from a successful journal_propose() until @done it belongs
 * to the journal and must not move. */
struct proposal {
    /* Set by the caller: a packed alluxd.journal.Command, borrowed until @done. */
    const uint8_t *command;
    size_t command_bytes; /* 1..LIMIT_JOURNAL_ENTRY_BYTES / 2 */
    /* Runs exactly once, on the journal's thread, with no lock held, after the change was committed
     * and applied, or refused. Must be quick: hand anything long on. May free the proposal. */
    void (*done)(struct proposal *proposal);

    /* Valid in @done. UNAVAILABLE: not the leader, or the journal stopped; the change may or may
     * not have been made. Other codes: namespace_apply()'s. */
    struct alx_error error;
    struct namespace_result result;

    /* Private. */
    struct list_node link;
};

/* Any thread; never runs @done itself. When it fails @done never runs and nothing was changed.
 * UNAVAILABLE: loading, not the leader, or too much waits already. RESOURCE_EXHAUSTED: the
 * journal's disk is full, or the namespace. INVALID_ARGUMENT: the command is too large. */
ALX_MUST_USE enum alx_code journal_propose(struct journal *journal, struct proposal *proposal,
                                           struct alx_error *err);
/* Is there room for a change that adds to the namespace? Ask before you do something outside, in a
 * UFS for example, that only the change justifies. Fails as journal_propose() does. Any thread. */
ALX_MUST_USE enum alx_code journal_admit(struct journal *journal, struct alx_error *err);
/* Packs @command into @arena, then as above. */
ALX_MUST_USE enum alx_code journal_propose_command(struct journal *journal,
                                                   struct proposal *proposal,
                                                   const Alluxd__Journal__Command *command,
                                                   struct arena *arena, struct alx_error *err);
/* Waits for the result; not on the journal's thread, nor on a loop. */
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
    bool checkpoint_due; /* enough was logged for one, which failed or cannot begin yet */
    uint64_t waiting;    /* proposals not answered yet */
    uint64_t free_bytes; /* on the folder's disk */
    unsigned free_percent;
    bool disk_full; /* too few of them: it refuses changes */
    uint64_t raft_id;
    char address[JOURNAL_ADDRESS_BYTES];
    bool fresh; /* formatted, and no leader has counted it in yet */
    char waits_for
        [JOURNAL_WAITS_BYTES]; /* then: a new cluster's beginning, and why; "": no leader */
    bool elections_paused;
    char leader_address[JOURNAL_ADDRESS_BYTES];        /* "" unknown */
    char leader_client_address[JOURNAL_ADDRESS_BYTES]; /* where clients reach it; "" unknown */
    char cluster_id[JOURNAL_CLUSTER_ID_BYTES];
};
/* Any thread. */
void journal_status(struct journal *journal, struct journal_status *out);
enum journal_phase journal_phase(const struct journal *journal);

/* The term in which this master leads at this moment; 0: another may lead. Ask before you read the
 * namespace, and again as the answer goes out. If the term is the same, the answer is linearizable:
 * no change that any master acknowledged is missing in it. Costs reading a clock (see "Lease" in
 * quorum.h). A leader that does not hear the others gets 0 as well. A master without others has one
 * term, from when it has loaded its journal until it ends. Any thread. */
uint64_t journal_lead_term(const struct journal *journal);

/* Masters without a leader elect another one after so long at most. */
uint32_t journal_election_ms(const struct journal *journal);

/* Waits until the phase is LEADER or FOLLOWER. DEADLINE_EXCEEDED, or why it is FAILED. */
ALX_MUST_USE enum alx_code journal_wait_ready(struct journal *journal, uint64_t timeout_ms,
                                              struct alx_error *err);

/* --- The masters of the cluster ---
 *
 * Members are named by the address of their Raft endpoint, as in
 * alluxio.master.embedded.journal.addresses. Functions that change them work on the leader alone
 * (UNAVAILABLE elsewhere). They wait for the end, so call them neither on the journal's thread nor
 * on a loop. */

#define JOURNAL_MEMBERS_MAX 15u /* voters and learners */

struct journal_member {
    char address[JOURNAL_ADDRESS_BYTES];
    char client_address[JOURNAL_ADDRESS_BYTES]; /* "": it has not said */
    uint64_t raft_id;
    bool voter; /* false: a learner, which is brought up to date and does not count yet */
    bool leader;
    bool self;
    /* What the leader knows of the others; elsewhere only of the leader and of itself. */
    bool reachable;        /* it answered within the last election timeout */
    uint64_t match_index;  /* it has the log up to here; 0: unknown */
    uint64_t lag;          /* entries that it is behind */
    bool late;             /* it lacks what was committed about 3 s ago */
    bool wants_checkpoint; /* the leader's log does not reach back to what it lacks */
    bool no_room;          /* as leader it would refuse changes */
};
/* Any thread. Writes at most @max, in the order of their addresses; returns how many there are. */
size_t journal_members(struct journal *journal, struct journal_member *out, size_t max);

/* Hand the leadership to the member with @address; NULL: to the one that is most up to date.
 * NOT_FOUND: no voter has this address. FAILED_PRECONDITION: there is no other, or it is not
 * reachable. DEADLINE_EXCEEDED: it does not lead after @timeout_ms; this master goes on. */
ALX_MUST_USE enum alx_code journal_transfer(struct journal *journal, const char *address,
                                            uint64_t timeout_ms, struct alx_error *err);
/* Take in a master whose journal is formatted and empty: a learner first, a voter by itself once it
 * is up to date. Returns when it is a learner. ALREADY_EXISTS: it is a member. FAILED_PRECONDITION:
 * nobody answers there, or a master whose journal is of another cluster (@force does not look); or
 * this master was configured without others, and listens to none. */
ALX_MUST_USE enum alx_code journal_add_member(struct journal *journal, const char *address,
                                              bool force, struct alx_error *err);
/* NOT_FOUND: no such member. FAILED_PRECONDITION: it is the leader itself (transfer first), or too
 * few of the others answer for a majority. @force does it all the same: no change is possible then
 * until they are back. */
ALX_MUST_USE enum alx_code journal_remove_member(struct journal *journal, const char *address,
                                                 bool force, struct alx_error *err);

/* While paused, this master begins no elections: it leads only when the leadership is handed to it,
 * or when it is alone. Until it restarts, or is told otherwise. Any thread. */
void journal_pause_elections(struct journal *journal, bool paused);

/* Take a checkpoint now and wait for it; *out_index (may be NULL) is its Raft index. Not on the
 * journal's thread, nor on a loop. */
ALX_MUST_USE enum alx_code journal_checkpoint(struct journal *journal, uint64_t *out_index,
                                              struct alx_error *err);

/* --- The whole state as a file, in the form of a checkpoint --- */

struct checkpoint;
/* As it is now; any master. The caller closes *out_fd, which is open for reading. Blocks as
 * journal_checkpoint(). */
ALX_MUST_USE enum alx_code journal_export(struct journal *journal, struct checkpoint *out,
                                          int *out_fd, struct alx_error *err);
/* Call it before the master stops: journal_checkpoint() and journal_export() then wait no longer,
 * and say UNAVAILABLE. Any thread. */
void journal_end_exports(struct journal *journal);
/* Put the state in @fd, which checkpoint_verify() found whole, in the place of the empty namespace,
 * on all masters. On the leader; not on the journal's thread, nor on a loop. FAILED_PRECONDITION:
 * there is a namespace already. UNAVAILABLE: another master leads now. */
ALX_MUST_USE enum alx_code journal_import(struct journal *journal, int fd, struct alx_error *err);

#endif
