/* The Raft algorithm (Ongaro, "Consensus: Bridging Theory and Practice", 2014) as a pure state
 * machine, without disk, network, clock or threads. The caller supplies events and the time, and
 * quorum_ops performs the actions. A test can thus simulate days of faults in a second.
 *
 *   FOLLOWER -- no leader for election_min..max --> CANDIDATE -- majority --> LEADER
 *       ^                                           (pre-vote first: the term is unchanged)
 *       '-- a higher term, no contact with a majority (check-quorum), or a leadership transfer
 *
 * Additions to the thesis:
 * - Lease. Each append asks the receiver to elect no other leader for promise_ms. If a majority
 *   acknowledged requests sent at t, no other master leads until t + promise_ms (less a tenth for
 *   clock drift), and this one may serve reads locally. A master honours such a promise after it
 *   starts, since it may have given one before.
 * - Fresh. A member whose disk was wiped has lost its votes and acknowledged entries, so counting
 *   it could lose changes. A formatted journal is therefore "fresh" and neither votes nor counts.
 *   That ends when all members report that they are empty too (a new cluster), or when a leader has
 *   brought it up to date and committed an entry without it.
 * - After a mismatch the leader resumes from the follower's commit index instead of searching.
 *   Committed entries are in every later leader's log.
 *
 * Thread: one at a time. Times are ms on one monotonic clock. */
#ifndef ALX_MASTER_QUORUM_H
#define ALX_MASTER_QUORUM_H

#include "master/quorum/journal_log.h"
#include "master/quorum/quorum_members.h"

enum quorum_role { QUORUM_FOLLOWER, QUORUM_CANDIDATE, QUORUM_LEADER };

struct vote_request {
    uint64_t term;
    uint64_t last_index, last_term; /* of the candidate's log */
    bool probe;                     /* pre-vote */
    bool transfer;                  /* requested by the leader: promises do not apply */
};
struct vote_reply {
    uint64_t term;
    bool granted;
};

struct append_request {
    uint64_t term;
    uint64_t previous_index, previous_term; /* of the entry before the first */
    uint64_t commit_index;
    uint32_t promise_ms;
    uint64_t join; /* the fresh member with this nonce has joined; 0: none */
    struct log_entry *entries;
    size_t count;
};
struct append_reply {
    uint64_t term;
    bool accepted;
    uint64_t fresh;   /* 0 if not fresh; else a nonce drawn at startup */
    bool busy;        /* a checkpoint is being installed */
    uint64_t index;   /* if accepted: the logs match up to here */
    uint64_t settled; /* committed and on the follower's disk */
    bool no_room;     /* out of space: as leader it would refuse changes */
};
/* What the leader remembers about a request until the reply. */
struct append_sent {
    uint64_t term, sent_ms;
    uint64_t added_index; /* of the recipient */
    uint64_t first_index; /* 0: it had no entries */
};

/* Callbacks. They must not call the quorum. @to is a member id. */
struct quorum_ops {
    /* Persist synchronously. Return false on a disk error. */
    bool (*save_vote)(void *context, uint64_t term, uint64_t voted_for);
    bool (*save_joined)(void *context);
    /* Remove the entries from @index on from the disk. Return false if not possible now. */
    bool (*truncate)(void *context, uint64_t index);
    void (*send_hello)(void *context, uint64_t to);
    void (*send_vote)(void *context, uint64_t to, const struct vote_request *request);
    /* The entries belong to the log: copy them to keep them. */
    void (*send_append)(void *context, uint64_t to, const struct append_request *request,
                        const struct append_sent *sent);
    /* Offer the newest checkpoint to a member whose log ends before ours begins. Return the
     * checkpoint's last index, or 0 if there is none yet. */
    uint64_t (*send_checkpoint)(void *context, uint64_t to);
    /* Ask @to to start an election at once. */
    void (*send_elect)(void *context, uint64_t to, uint64_t term);
};

struct quorum_options {
    uint64_t self_id;
    uint32_t election_min_ms, election_max_ms, heartbeat_ms;
    uint64_t seed;
    const struct quorum_ops *ops;
    void *context;
};

struct quorum_peer {
    uint64_t id;
    uint64_t next_index, match_index;
    uint64_t contact_ms; /* send time of the newest request it replied to */
    uint64_t sent_ms, offered_ms, hello_ms;
    uint64_t offered_index; /* of the checkpoint offered to it */
    uint64_t fresh_ms;      /* when it first reported being fresh */
    uint64_t join_index;    /* of the entry that must be committed without it; 0: none */
    uint64_t added_index;   /* of the entry that added it under this leader; 0: none */
    unsigned flying;        /* unanswered requests with entries */
    bool sure;              /* it accepted entries, so requests may be pipelined */
    uint64_t fresh;         /* as last reported */
    bool wants_checkpoint, granted, empty, no_room;
};

/* Readable by any module; only quorum*.c writes it. */
struct quorum {
    struct quorum_options options;
    struct journal_log *log; /* borrowed */
    enum quorum_role role;
    uint64_t term, voted_for;
    uint64_t leader_id; /* 0: unknown */
    uint64_t commit_index;
    uint64_t stored_index; /* on this master's disk */
    bool joined;           /* not fresh */
    bool installing;       /* set by quorum_install(): accepts no entries */
    bool paused;           /* set by quorum_pause(): starts no elections */
    struct quorum_members members, settled_members; /* newest in the log; newest committed */
    uint64_t members_index, settled_members_index;
    struct quorum_peer peers[QUORUM_MEMBERS_MAX]; /* parallel to @members, including self */

    uint64_t now_ms;      /* time of the current event */
    uint64_t promised_ms; /* no vote for another leader until then */
    uint64_t election_ms; /* when the next election starts */
    bool probing;         /* CANDIDATE: in the pre-vote phase */
    bool transferred;     /* CANDIDATE: on a leader's request */
    uint64_t random;

    uint64_t lead_index; /* LEADER: its first entry; it serves once that is committed */
    uint64_t lead_ms;    /* when it became leader */
    uint64_t transfer_id, transfer_ms; /* 0: none */
    bool elect_sent;
};

/* The state loaded from disk. */
struct quorum_state {
    uint64_t term, voted_for;
    uint64_t commit_index; /* known to be committed */
    bool joined;
    struct quorum_members members, settled_members;
    uint64_t members_index, settled_members_index;
};
/* Start the quorum. All of @log must be on disk. */
void quorum_start(struct quorum *quorum, const struct quorum_options *options,
                  struct journal_log *log, const struct quorum_state *state, uint64_t now_ms);

/* --- Events --- */

void quorum_tick(struct quorum *quorum, uint64_t now_ms); /* every heartbeat_ms / 3 or so */
/* Report that all entries up to @index are on disk. */
void quorum_stored(struct quorum *quorum, uint64_t index, uint64_t now_ms);
/* Return true if the journal is unchanged since formatting. Fresh members exchange this in
 * hellos. */
bool quorum_is_empty(const struct quorum *quorum);
void quorum_on_hello(struct quorum *quorum, uint64_t from, bool empty, uint64_t now_ms);
void quorum_on_vote(struct quorum *quorum, uint64_t from, const struct vote_request *request,
                    struct vote_reply *out, uint64_t now_ms);
/* @reply is NULL if none arrived. */
void quorum_on_vote_reply(struct quorum *quorum, uint64_t from, const struct vote_request *request,
                          const struct vote_reply *reply, uint64_t now_ms);
/* Handle an append request. Takes ownership of the entries that it keeps, and sets their data to
 * NULL. Send an accepting reply only once out->index is on disk, and only if the term is
 * unchanged. Returns false if no reply should be sent; the leader will retry. */
ALX_MUST_USE bool quorum_on_append(struct quorum *quorum, uint64_t from,
                                   const struct append_request *request, struct append_reply *out,
                                   uint64_t now_ms);
void quorum_on_append_reply(struct quorum *quorum, uint64_t from, const struct append_sent *sent,
                            const struct append_reply *reply, uint64_t now_ms);
/* A leader's checkpoint offer. If quorum_on_checkpoint() returns true, call quorum_install(). */
struct checkpoint_offer {
    uint64_t term;
    uint64_t index, index_term; /* of the last entry in it */
    uint32_t promise_ms;
};
ALX_MUST_USE bool quorum_on_checkpoint(struct quorum *quorum, uint64_t from,
                                       const struct checkpoint_offer *offer,
                                       struct append_reply *out, uint64_t now_ms);
void quorum_install(struct quorum *quorum, bool installing);
/* While paused, this master starts no elections. It still accepts a leadership transfer, and a
 * single master still leads. */
void quorum_pause(struct quorum *quorum, bool paused);
void quorum_on_elect(struct quorum *quorum, uint64_t from, uint64_t term, uint64_t now_ms);

/* --- The leader --- */

/* Return true if this master leads and knows all earlier commits. Only then may it accept
 * changes. */
bool quorum_leads(const struct quorum *quorum);
/* Return when the leader lease expires. UINT64_MAX: valid as long as it leads; 0: no lease. */
uint64_t quorum_lease_ms(const struct quorum *quorum);
/* Propose an entry and take ownership of @data, except on failure (RESOURCE_EXHAUSTED). Not allowed
 * during a transfer. */
ALX_MUST_USE enum alx_code quorum_propose(struct quorum *quorum, enum log_kind kind, void *data,
                                          size_t bytes, uint64_t now_ms, struct alx_error *err);
/* Propose a no-op entry. Returns its index, or 0 if out of memory. */
uint64_t quorum_propose_nothing(struct quorum *quorum);
/* Propose a new membership. FAILED_PRECONDITION: the previous change is not committed yet. */
ALX_MUST_USE enum alx_code quorum_change(struct quorum *quorum,
                                         const struct quorum_members *members, uint64_t now_ms,
                                         struct alx_error *err);
/* Transfer the leadership to a voter. This master accepts no changes until the transfer succeeds or
 * an election timeout passes. */
void quorum_transfer(struct quorum *quorum, uint64_t to, uint64_t now_ms);

/* Return the first index that a reachable member still needs, or UINT64_MAX. */
uint64_t quorum_needed_from(const struct quorum *quorum);

/* --- Members --- */

/* Return NULL if @id is not a member. */
const struct quorum_peer *quorum_peer(const struct quorum *quorum, uint64_t id);
/* Return true if @peer replied within the election timeout. */
bool quorum_reaches(const struct quorum *quorum, const struct quorum_peer *peer);

#endif
