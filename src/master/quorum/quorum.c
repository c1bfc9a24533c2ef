/* Timers, elections, membership and the leader lease.
 *
 * A follower that has no leader by election_ms runs a pre-vote (campaign() with @probe), then a
 * real vote, and leads once a majority grants it. On each tick the leader replicates the log
 * (quorum_append.c) and promotes learners. It steps down when it loses contact with a majority. */
#include "master/quorum/quorum.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "master/quorum/quorum_internal.h"

#define HELLO_MS 300u        /* between hellos to another fresh member */
#define HELLO_VALID_MS 2000u /* lifetime of a hello reply */
#define CAUGHT_UP 100u       /* a learner is promoted within this many entries */

/* ---------------------------------------------------------------- members */

bool quorum_is_self(const struct quorum *quorum, uint64_t id)
{
    return id == quorum->options.self_id;
}

struct quorum_peer *quorum_peer_of(struct quorum *quorum, uint64_t id)
{
    int at = quorum_members_find(&quorum->members, id);

    return at < 0 ? NULL : &quorum->peers[at];
}

const struct quorum_peer *quorum_peer(const struct quorum *quorum, uint64_t id)
{
    int at = quorum_members_find(&quorum->members, id);

    return at < 0 ? NULL : &quorum->peers[at];
}

bool quorum_reaches(const struct quorum *quorum, const struct quorum_peer *peer)
{
    return quorum_is_self(quorum, peer->id) ||
           (quorum->role == QUORUM_LEADER && peer->contact_ms != 0 &&
            quorum->now_ms < peer->contact_ms + quorum->options.election_max_ms);
}

static bool is_voter(const struct quorum *quorum, uint64_t id)
{
    int at = quorum_members_find(&quorum->members, id);

    return at >= 0 && quorum->members.all[at].voter;
}

static size_t majority(const struct quorum *quorum)
{
    return quorum_members_voters(&quorum->members) / 2 + 1;
}

/* Replace the membership, keeping the peer state of the remaining members. */
static void set_members(struct quorum *quorum, const struct quorum_members *members, uint64_t index)
{
    struct quorum_peer before[QUORUM_MEMBERS_MAX];
    const struct quorum_members old = quorum->members;

    memcpy(before, quorum->peers, sizeof(before));
    quorum->members = *members;
    quorum->members_index = index;
    for (size_t i = 0; i < members->count; i++) {
        int at = quorum_members_find(&old, members->all[i].id);

        quorum->peers[i] = at >= 0 ? before[at]
                                   : (struct quorum_peer){
                                         .id = members->all[i].id,
                                         .next_index = journal_log_last(quorum->log) + 1,
                                         .added_index = index,
                                     };
    }
}

bool quorum_set_members(struct quorum *quorum, uint64_t index, const struct log_entry *entry)
{
    struct quorum_members members;
    struct alx_error err;

    if (entry == NULL) {
        set_members(quorum, &quorum->settled_members, quorum->settled_members_index);
        return true;
    }
    if (quorum_members_unpack(entry->data, entry->bytes, &members, &err) != ALX_OK) {
        return false;
    }
    set_members(quorum, &members, index);
    return true;
}

/* ---------------------------------------------------------------- time */

static uint32_t random_below(struct quorum *quorum, uint32_t end)
{
    quorum->random ^= quorum->random << 13; /* xorshift64 */
    quorum->random ^= quorum->random >> 7;
    quorum->random ^= quorum->random << 17;
    return end == 0 ? 0 : (uint32_t)((quorum->random >> 32) % end);
}

static void reset_election(struct quorum *quorum)
{
    const struct quorum_options *options = &quorum->options;

    quorum->election_ms = quorum->now_ms + options->election_min_ms +
                          random_below(quorum, options->election_max_ms - options->election_min_ms);
}

static int highest_first(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;

    return (left < right) - (left > right);
}

uint64_t quorum_majority_value(const struct quorum *quorum, uint64_t values[QUORUM_MEMBERS_MAX])
{
    for (size_t i = 0; i < quorum->members.count; i++) {
        values[i] = quorum->members.all[i].voter && quorum->peers[i].fresh == 0 ? values[i] : 0;
    }
    qsort(values, quorum->members.count, sizeof(values[0]), highest_first);
    return values[majority(quorum) - 1];
}

/* Return the latest send time that a majority has acknowledged, or 0. */
static uint64_t majority_contact_ms(const struct quorum *quorum)
{
    uint64_t contacts[QUORUM_MEMBERS_MAX] = {0};

    for (size_t i = 0; i < quorum->members.count; i++) {
        const struct quorum_peer *peer = &quorum->peers[i];

        contacts[i] = quorum_is_self(quorum, peer->id) ? quorum->now_ms : peer->contact_ms;
    }
    return quorum_majority_value(quorum, contacts);
}

static bool is_alone(const struct quorum *quorum)
{
    return quorum_members_voters(&quorum->members) == 1 &&
           is_voter(quorum, quorum->options.self_id);
}

uint64_t quorum_lease_ms(const struct quorum *quorum)
{
    uint64_t contact_ms;

    if (!quorum_leads(quorum)) {
        return 0;
    }
    if (is_alone(quorum)) {
        return UINT64_MAX;
    }
    contact_ms = majority_contact_ms(quorum);
    return contact_ms == 0 ? 0
                           : contact_ms + quorum->options.election_min_ms -
                                 quorum->options.election_min_ms / 10;
}

bool quorum_leads(const struct quorum *quorum)
{
    return quorum->role == QUORUM_LEADER && quorum->commit_index >= quorum->lead_index &&
           quorum->transfer_id == 0;
}

/* ---------------------------------------------------------------- terms */

void quorum_follow(struct quorum *quorum, uint64_t leader_id)
{
    quorum->role = QUORUM_FOLLOWER;
    quorum->leader_id = leader_id;
    quorum->transfer_id = 0;
    reset_election(quorum);
}

bool quorum_adopt_term(struct quorum *quorum, uint64_t term)
{
    ALX_ASSERT(term > quorum->term);
    if (!quorum->options.ops->save_vote(quorum->options.context, term, 0)) {
        return false;
    }
    quorum->term = term;
    quorum->voted_for = 0;
    quorum_follow(quorum, 0);
    return true;
}

/* ---------------------------------------------------------------- elections */

static void become_leader(struct quorum *quorum)
{
    uint64_t last = journal_log_last(quorum->log);

    ALX_ASSERT(quorum->voted_for == quorum->options.self_id);
    quorum->role = QUORUM_LEADER;
    quorum->leader_id = quorum->options.self_id;
    quorum->lead_index = last + 1;
    quorum->lead_ms = quorum->now_ms;
    quorum->transfer_id = 0;
    for (size_t i = 0; i < quorum->members.count; i++) {
        quorum->peers[i] = (struct quorum_peer){
            .id = quorum->members.all[i].id,
            .next_index = last + 1,
        };
    }
    /* Entries of earlier terms are committed only through an entry of this term (section 3.6.2).
     * Even if a majority has them, another leader could replace them. */
    if (quorum_propose_nothing(quorum) == 0) {
        quorum_follow(quorum, 0); /* out of memory: let another master lead */
    }
}

static void campaign(struct quorum *quorum, bool probe, bool transfer);

static void count_votes(struct quorum *quorum)
{
    size_t votes = 0;

    for (size_t i = 0; i < quorum->members.count; i++) {
        votes += quorum->members.all[i].voter && quorum->peers[i].granted;
    }
    if (votes < majority(quorum)) {
        return;
    }
    if (quorum->probing) {
        campaign(quorum, false, false);
    } else {
        become_leader(quorum);
    }
}

static struct vote_request vote_request_of(const struct quorum *quorum)
{
    uint64_t last = journal_log_last(quorum->log);

    return (struct vote_request){
        .term = quorum->term + (quorum->probing ? 1 : 0),
        .last_index = last,
        .last_term = journal_log_term(quorum->log, last),
        .probe = quorum->probing,
        .transfer = quorum->transferred,
    };
}

static void campaign(struct quorum *quorum, bool probe, bool transfer)
{
    const struct quorum_options *options = &quorum->options;
    struct vote_request request;

    ALX_ASSERT(quorum->role != QUORUM_LEADER);
    quorum->role = QUORUM_CANDIDATE;
    quorum->leader_id = 0;
    quorum->probing = probe;
    quorum->transferred = transfer;
    reset_election(quorum);
    if (!probe) {
        if (!options->ops->save_vote(options->context, quorum->term + 1, options->self_id)) {
            quorum_follow(quorum, 0);
            return;
        }
        quorum->term++;
        quorum->voted_for = options->self_id;
    }
    request = vote_request_of(quorum);
    for (size_t i = 0; i < quorum->members.count; i++) {
        struct quorum_peer *peer = &quorum->peers[i];

        peer->granted = quorum_is_self(quorum, peer->id);
        if (quorum->members.all[i].voter && !peer->granted) {
            options->ops->send_vote(options->context, peer->id, &request);
        }
    }
    count_votes(quorum); /* a single voter wins at once */
}

/* Time of the last contact with a majority, or of the election if there was none since. */
static uint64_t last_majority_ms(const struct quorum *quorum)
{
    uint64_t contact_ms = majority_contact_ms(quorum);

    return contact_ms < quorum->lead_ms ? quorum->lead_ms : contact_ms;
}

static uint64_t promised_ms(const struct quorum *quorum)
{
    if (quorum->role != QUORUM_LEADER) {
        return quorum->promised_ms;
    }
    return is_alone(quorum) ? UINT64_MAX
                            : last_majority_ms(quorum) + quorum->options.election_min_ms;
}

void quorum_on_vote(struct quorum *quorum, uint64_t from, const struct vote_request *request,
                    struct vote_reply *out, uint64_t now_ms)
{
    const struct quorum_options *options = &quorum->options;
    uint64_t last = journal_log_last(quorum->log);
    uint64_t last_term = journal_log_term(quorum->log, last);

    quorum->now_ms = now_ms;
    *out = (struct vote_reply){.term = quorum->term};
    if (!quorum->joined || request->term < quorum->term ||
        (!request->transfer && now_ms < promised_ms(quorum))) {
        return;
    }
    if (request->probe) {
        out->granted = request->term > quorum->term;
    } else {
        if (request->term > quorum->term && !quorum_adopt_term(quorum, request->term)) {
            return;
        }
        out->term = quorum->term;
        out->granted = quorum->voted_for == 0 || quorum->voted_for == from;
    }
    out->granted &= request->last_term > last_term ||
                    (request->last_term == last_term && request->last_index >= last);
    if (!out->granted || request->probe) {
        return;
    }
    out->granted =
        quorum->voted_for == from || options->ops->save_vote(options->context, quorum->term, from);
    if (out->granted) {
        quorum->voted_for = from;
        reset_election(quorum);
    }
}

void quorum_on_vote_reply(struct quorum *quorum, uint64_t from, const struct vote_request *request,
                          const struct vote_reply *reply, uint64_t now_ms)
{
    struct quorum_peer *peer = quorum_peer_of(quorum, from);

    quorum->now_ms = now_ms;
    if (peer == NULL || reply == NULL || quorum->role != QUORUM_CANDIDATE) {
        return;
    }
    if (reply->term > quorum->term && !reply->granted) {
        /* on failure, the next reply repeats the term */
        (void)quorum_adopt_term(quorum, reply->term);
        return;
    }
    if (reply->granted && request->probe == quorum->probing &&
        request->term == quorum->term + (quorum->probing ? 1 : 0)) {
        peer->granted = true;
        count_votes(quorum);
    }
}

void quorum_on_elect(struct quorum *quorum, uint64_t from, uint64_t term, uint64_t now_ms)
{
    quorum->now_ms = now_ms;
    if (term == quorum->term && quorum->role == QUORUM_FOLLOWER && quorum->leader_id == from &&
        quorum->joined && !quorum->installing && is_voter(quorum, quorum->options.self_id)) {
        campaign(quorum, false, true);
    }
}

/* ---------------------------------------------------------------- a new cluster */

bool quorum_is_empty(const struct quorum *quorum)
{
    return quorum->term == 1 && journal_log_last(quorum->log) == 1;
}

/* Return true if all members are newly formatted, so that nothing can have been acknowledged. */
static bool all_are_empty(const struct quorum *quorum)
{
    if (!quorum_is_empty(quorum) || !is_voter(quorum, quorum->options.self_id)) {
        return false;
    }
    for (size_t i = 0; i < quorum->members.count; i++) {
        const struct quorum_peer *peer = &quorum->peers[i];

        if (!quorum_is_self(quorum, peer->id) &&
            (!peer->empty || quorum->now_ms >= peer->hello_ms + HELLO_VALID_MS)) {
            return false;
        }
    }
    return true;
}

void quorum_on_hello(struct quorum *quorum, uint64_t from, bool empty, uint64_t now_ms)
{
    struct quorum_peer *peer = quorum_peer_of(quorum, from);

    quorum->now_ms = now_ms;
    if (quorum->joined || peer == NULL) {
        return;
    }
    peer->empty = empty;
    peer->hello_ms = now_ms;
    if (all_are_empty(quorum) && quorum->options.ops->save_joined(quorum->options.context)) {
        quorum->joined = true;
        reset_election(quorum);
    }
}

static void send_hellos(struct quorum *quorum)
{
    for (size_t i = 0; i < quorum->members.count; i++) {
        struct quorum_peer *peer = &quorum->peers[i];

        if (!quorum_is_self(quorum, peer->id) && quorum->now_ms >= peer->sent_ms + HELLO_MS) {
            peer->sent_ms = quorum->now_ms;
            quorum->options.ops->send_hello(quorum->options.context, peer->id);
        }
    }
}

/* ---------------------------------------------------------------- the leader's tick */

static void finish_transfer(struct quorum *quorum)
{
    struct quorum_peer *peer = quorum_peer_of(quorum, quorum->transfer_id);
    const struct quorum_options *options = &quorum->options;

    if (peer != NULL && !quorum->elect_sent && peer->match_index == journal_log_last(quorum->log)) {
        quorum->elect_sent = true;
        options->ops->send_elect(options->context, peer->id, quorum->term);
    }
    if (quorum->now_ms < quorum->transfer_ms + options->election_max_ms) {
        return;
    }
    if (quorum->elect_sent) {
        /* The target may still be elected despite the promises, so no lease of this term is
         * valid. */
        quorum_follow(quorum, 0);
        quorum->election_ms = quorum->now_ms;
    } else {
        quorum->transfer_id = 0;
    }
}

static void promote_learners(struct quorum *quorum)
{
    uint64_t last = journal_log_last(quorum->log);

    if (quorum->members_index > quorum->commit_index || !quorum_leads(quorum)) {
        return;
    }
    for (size_t i = 0; i < quorum->members.count; i++) {
        const struct quorum_peer *peer = &quorum->peers[i];

        if (!quorum->members.all[i].voter && quorum_reaches(quorum, peer) && peer->fresh == 0 &&
            peer->match_index != 0 && peer->match_index + CAUGHT_UP >= last) {
            struct quorum_members members = quorum->members;
            struct alx_error err;

            members.all[i].voter = true;
            if (quorum_change(quorum, &members, quorum->now_ms, &err) == ALX_OK) {
                return; /* one at a time */
            }
        }
    }
}

static void tick_leader(struct quorum *quorum)
{
    if (quorum->now_ms >= last_majority_ms(quorum) + quorum->options.election_max_ms) {
        quorum_follow(quorum, 0); /* the others may have elected a new leader */
        return;
    }
    if (quorum->transfer_id != 0) {
        finish_transfer(quorum);
    }
    if (quorum->role == QUORUM_LEADER) {
        promote_learners(quorum);
        quorum_replicate_all(quorum);
    }
}

void quorum_tick(struct quorum *quorum, uint64_t now_ms)
{
    quorum->now_ms = now_ms;
    if (quorum->role == QUORUM_LEADER) {
        tick_leader(quorum);
    } else if (!quorum->joined) {
        send_hellos(quorum);
    } else if (!quorum->installing && is_voter(quorum, quorum->options.self_id) &&
               (now_ms >= quorum->election_ms || is_alone(quorum))) {
        if (quorum->paused && !is_alone(quorum)) {
            quorum->leader_id = 0; /* the leader is gone even so */
        } else {
            campaign(quorum, true, false);
        }
    }
}

/* ---------------------------------------------------------------- requests to the leader */

enum alx_code quorum_change(struct quorum *quorum, const struct quorum_members *members,
                            uint64_t now_ms, struct alx_error *err)
{
    uint8_t packed[QUORUM_MEMBERS_PACKED_MAX];
    size_t bytes;
    void *data;
    enum alx_code code;

    ALX_ASSERT(members->count > 0);
    quorum->now_ms = now_ms;
    if (!quorum_leads(quorum)) {
        return alx_fail(err, ALX_UNAVAILABLE, "this master is not the leader");
    }
    if (quorum->members_index > quorum->commit_index) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "another membership change is in progress: try again");
    }
    bytes = quorum_members_pack(members, packed);
    data = malloc(bytes);
    if (data == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the journal");
    }
    memcpy(data, packed, bytes);
    code = quorum_propose(quorum, LOG_MEMBERS, data, bytes, now_ms, err);
    if (code != ALX_OK) {
        free(data);
    }
    return code;
}

void quorum_transfer(struct quorum *quorum, uint64_t to, uint64_t now_ms)
{
    quorum->now_ms = now_ms;
    if (quorum->role != QUORUM_LEADER || quorum_is_self(quorum, to) || !is_voter(quorum, to)) {
        return;
    }
    quorum->transfer_id = to;
    quorum->transfer_ms = now_ms;
    quorum->elect_sent = false;
    finish_transfer(quorum);
}

/* ---------------------------------------------------------------- starting */

void quorum_install(struct quorum *quorum, bool installing)
{
    quorum->installing = installing;
}

void quorum_pause(struct quorum *quorum, bool paused)
{
    quorum->paused = paused;
}

void quorum_start(struct quorum *quorum, const struct quorum_options *options,
                  struct journal_log *log, const struct quorum_state *state, uint64_t now_ms)
{
    ALX_ASSERT(options->election_min_ms > 0 &&
               options->election_max_ms >= options->election_min_ms);
    ALX_ASSERT(state->commit_index <= journal_log_last(log));
    *quorum = (struct quorum){
        .options = *options,
        .log = log,
        .term = state->term,
        .voted_for = state->voted_for,
        .commit_index = state->commit_index,
        .stored_index = journal_log_last(log),
        .joined = state->joined,
        .settled_members = state->settled_members,
        .settled_members_index = state->settled_members_index,
        .now_ms = now_ms,
        .promised_ms = now_ms + options->election_min_ms,
        .random = options->seed | 1,
    };
    set_members(quorum, &state->members, state->members_index);
    reset_election(quorum);
}
