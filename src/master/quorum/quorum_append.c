/* Log replication.
 *
 * The leader appends a proposal, and writes and sends it in parallel. An entry is committed once a
 * majority has it on disk; followers learn this from the next request. A member that was
 * unavailable replies with its commit index. The leader resumes from there, or offers its
 * checkpoint if its own log starts later. */
#include <stdlib.h>

#include "common/base/assert.h"
#include "master/quorum/quorum_internal.h"

#define REQUEST_BYTES (1u << 20) /* a request takes no more entries beyond this size */
#define REQUEST_ENTRIES 1024u
#define IN_FLIGHT_MAX 2u      /* appends in flight per member; more slow the others down */
#define OFFER_MS 1000u        /* between checkpoint offers */
#define PROMISE_MAX_MS 60000u /* caps the promise that a leader requests */

/* ---------------------------------------------------------------- sending */

/* Collect the entries from peer->next_index that fit in one request. */
static size_t gather_entries(const struct quorum *quorum, const struct quorum_peer *peer,
                             struct log_entry entries[REQUEST_ENTRIES])
{
    size_t count = 0, bytes = 0;
    const struct log_entry *entry;

    while (count < REQUEST_ENTRIES && bytes < REQUEST_BYTES &&
           (entry = journal_log_at(quorum->log, peer->next_index + count)) != NULL) {
        if (count > 0 && bytes + entry->bytes > REQUEST_BYTES) {
            break;
        }
        bytes += entry->bytes;
        entries[count++] = *entry;
    }
    return count;
}

static void send_append(struct quorum *quorum, struct quorum_peer *peer, bool with_entries)
{
    const struct quorum_options *options = &quorum->options;
    struct log_entry entries[REQUEST_ENTRIES];
    struct append_sent sent = {
        .term = quorum->term, .sent_ms = quorum->now_ms, .added_index = peer->added_index};
    struct append_request request = {
        .term = quorum->term,
        .commit_index = quorum->commit_index,
        .promise_ms = options->election_min_ms,
        .entries = entries,
    };

    if (with_entries) {
        /* Otherwise the previous term is unknown and could match wrongly. */
        ALX_ASSERT(peer->next_index >= quorum->log->first_index);
        request.previous_index = peer->next_index - 1;
        request.count = gather_entries(quorum, peer, entries);
        sent.first_index = peer->next_index;
        peer->next_index += request.count;
        peer->flying++;
    } else if (!peer->wants_checkpoint) {
        /* A heartbeat may overtake entries. Index 0 precedes the first entry and matches every
         * log. */
        request.previous_index = peer->match_index;
    }
    request.previous_term = journal_log_term(quorum->log, request.previous_index);
    if (peer->join_index != 0 && quorum->commit_index >= peer->join_index &&
        peer->match_index >= peer->join_index) {
        request.join = peer->fresh;
    }
    peer->sent_ms = quorum->now_ms;
    options->ops->send_append(options->context, peer->id, &request, &sent);
}

/* Send the entries that @peer lacks, and a heartbeat if one is due. */
static void replicate(struct quorum *quorum, struct quorum_peer *peer)
{
    const struct quorum_options *options = &quorum->options;

    if (quorum_is_self(quorum, peer->id)) {
        return;
    }
    peer->wants_checkpoint |= peer->next_index < quorum->log->first_index;
    if (peer->wants_checkpoint) {
        if (quorum->now_ms >= peer->offered_ms + OFFER_MS && peer->contact_ms != 0) {
            peer->offered_ms = quorum->now_ms;
            peer->offered_index = options->ops->send_checkpoint(options->context, peer->id);
        }
    } else {
        while (peer->flying < (peer->sure ? IN_FLIGHT_MAX : 1u) &&
               peer->next_index <= journal_log_last(quorum->log)) {
            send_append(quorum, peer, true);
        }
    }
    if (quorum->now_ms >= peer->sent_ms + options->heartbeat_ms) {
        send_append(quorum, peer, false);
    }
}

void quorum_replicate_all(struct quorum *quorum)
{
    for (size_t i = 0; i < quorum->members.count; i++) {
        replicate(quorum, &quorum->peers[i]);
    }
}

uint64_t quorum_needed_from(const struct quorum *quorum)
{
    uint64_t needed = UINT64_MAX;

    for (size_t i = 0; quorum->role == QUORUM_LEADER && i < quorum->members.count; i++) {
        const struct quorum_peer *peer = &quorum->peers[i];
        uint64_t from = (peer->wants_checkpoint ? peer->offered_index : peer->match_index) + 1;

        if (!quorum_is_self(quorum, peer->id) && quorum_reaches(quorum, peer) && from < needed) {
            needed = from;
        }
    }
    return needed;
}

/* ---------------------------------------------------------------- committing */

/* Adopt the newest membership entry in (@from, @to] as committed. Later ones may already be in the
 * log, but can still be truncated. */
static void commit_members(struct quorum *quorum, uint64_t from, uint64_t to)
{
    const struct log_entry *entry;
    struct alx_error err;

    while (to > from &&
           ((entry = journal_log_at(quorum->log, to)) == NULL || entry->kind != LOG_MEMBERS)) {
        to--;
    }
    if (to > from && quorum_members_unpack(entry->data, entry->bytes, &quorum->settled_members,
                                           &err) == ALX_OK) { /* it unpacked before */
        quorum->settled_members_index = to;
    }
}

static void commit_up_to(struct quorum *quorum, uint64_t commit_index)
{
    if (commit_index <= quorum->commit_index) {
        return;
    }
    ALX_ASSERT(commit_index <= journal_log_last(quorum->log));
    commit_members(quorum, quorum->commit_index, commit_index);
    quorum->commit_index = commit_index;
    if (quorum->role == QUORUM_LEADER && quorum->members_index <= commit_index &&
        quorum_peer_of(quorum, quorum->options.self_id) == NULL) {
        quorum_follow(quorum, 0); /* this master was removed */
    }
}

/* Commit the entries that a majority has on disk. */
static void advance_commit(struct quorum *quorum)
{
    uint64_t matches[QUORUM_MEMBERS_MAX] = {0}, index;

    for (size_t i = 0; i < quorum->members.count; i++) {
        const struct quorum_peer *peer = &quorum->peers[i];

        matches[i] = quorum_is_self(quorum, peer->id) ? quorum->stored_index : peer->match_index;
    }
    index = quorum_majority_value(quorum, matches);
    if (journal_log_term(quorum->log, index) == quorum->term) {
        commit_up_to(quorum, index);
    }
}

void quorum_stored(struct quorum *quorum, uint64_t index, uint64_t now_ms)
{
    ALX_ASSERT(index <= journal_log_last(quorum->log));
    quorum->now_ms = now_ms;
    quorum->stored_index = index;
    if (quorum->role == QUORUM_LEADER) {
        advance_commit(quorum);
    }
}

enum alx_code quorum_propose(struct quorum *quorum, enum log_kind kind, void *data, size_t bytes,
                             uint64_t now_ms, struct alx_error *err)
{
    struct log_entry entry = {
        .term = quorum->term, .kind = kind, .bytes = (uint32_t)bytes, .data = data};
    enum alx_code code;

    quorum->now_ms = now_ms;
    if (quorum->role != QUORUM_LEADER || quorum->transfer_id != 0) {
        return alx_fail(err, ALX_UNAVAILABLE, "this master is not the leader");
    }
    code = journal_log_append(quorum->log, &entry, err);
    if (code != ALX_OK) {
        return code;
    }
    if (kind == LOG_MEMBERS) {
        bool taken = quorum_set_members(quorum, journal_log_last(quorum->log), &entry);

        ALX_ASSERT(taken); /* quorum_change() just packed it */
    }
    quorum_replicate_all(quorum);
    return ALX_OK;
}

uint64_t quorum_propose_nothing(struct quorum *quorum)
{
    void *zeros = calloc(1, 8); /* peers reject empty entries */
    struct alx_error err;

    if (zeros == NULL ||
        quorum_propose(quorum, LOG_NOTHING, zeros, 8, quorum->now_ms, &err) != ALX_OK) {
        free(zeros);
        return 0;
    }
    return journal_log_last(quorum->log);
}

/* ---------------------------------------------------------------- followers */

/* Follow the sender of a request. Returns false if its term is stale or it is invalid. */
static bool accept_leader(struct quorum *quorum, uint64_t from, uint64_t term, uint32_t promise_ms,
                          struct append_reply *out)
{
    if (term > quorum->term && !quorum_adopt_term(quorum, term)) {
        return false;
    }
    out->term = quorum->term;
    if (term < quorum->term || quorum->role == QUORUM_LEADER) {
        return false;
    }
    quorum_follow(quorum, from);
    promise_ms = promise_ms > PROMISE_MAX_MS ? PROMISE_MAX_MS : promise_ms;
    if (quorum->promised_ms < quorum->now_ms + promise_ms) {
        quorum->promised_ms = quorum->now_ms + promise_ms;
    }
    return true;
}

/* Return 0 if this master has joined its cluster, else a nonce that changes with each start. A join
 * message sent before the disk was wiped again thus does not match. */
static uint64_t fresh_nonce(const struct quorum *quorum)
{
    return quorum->joined ? 0 : quorum->options.seed | 1;
}

static uint64_t settled_index(const struct quorum *quorum)
{
    /* The only entry was written by formatting. The cluster's first entry may differ. */
    if (!quorum->joined && journal_log_last(quorum->log) == 1) {
        return 0;
    }
    return quorum->commit_index < quorum->stored_index ? quorum->commit_index
                                                       : quorum->stored_index;
}

/* Return true if the log has this entry. Term 0 means that the sender does not know the term. */
static bool has_entry(const struct quorum *quorum, uint64_t index, uint64_t term)
{
    return term != 0 && journal_log_term(quorum->log, index) == term;
}

/* Append an entry, truncating conflicting ones. Returns false if that is not possible now. */
static bool append_entry(struct quorum *quorum, uint64_t index, struct log_entry *entry)
{
    uint64_t term = journal_log_term(quorum->log, index);
    struct alx_error err;

    if (index <= quorum->commit_index || term == entry->term) {
        return true; /* already in the log */
    }
    if (index <= journal_log_last(quorum->log)) {
        if (!quorum->options.ops->truncate(quorum->options.context, index)) {
            return false;
        }
        if (quorum->members_index >= index) {
            (void)quorum_set_members(quorum, 0, NULL); /* never fails */
        }
        journal_log_truncate(quorum->log, index);
        quorum->stored_index = quorum->stored_index < index ? quorum->stored_index : index - 1;
    }
    if (entry->kind == LOG_MEMBERS && !quorum_set_members(quorum, index, entry)) {
        return false;
    }
    if (journal_log_append(quorum->log, entry, &err) != ALX_OK) {
        return false;
    }
    entry->data = NULL;
    return true;
}

bool quorum_on_append(struct quorum *quorum, uint64_t from, const struct append_request *request,
                      struct append_reply *out, uint64_t now_ms)
{
    const struct quorum_options *options = &quorum->options;
    uint64_t end = request->previous_index + request->count;

    quorum->now_ms = now_ms;
    *out = (struct append_reply){.term = quorum->term, .fresh = fresh_nonce(quorum)};
    if (!accept_leader(quorum, from, request->term, request->promise_ms, out)) {
        return true;
    }
    if (request->join != 0 && request->join == fresh_nonce(quorum)) {
        quorum->joined = options->ops->save_joined(options->context);
    }
    out->fresh = fresh_nonce(quorum);
    out->busy = quorum->installing;
    out->settled = settled_index(quorum);
    if (quorum->installing || (out->fresh != 0 && out->settled == 0) ||
        (request->previous_index > quorum->commit_index &&
         !has_entry(quorum, request->previous_index, request->previous_term))) {
        return true;
    }
    for (size_t i = 0; i < request->count; i++) {
        if (!append_entry(quorum, request->previous_index + 1 + i, &request->entries[i])) {
            return false;
        }
    }
    commit_up_to(quorum, request->commit_index < end ? request->commit_index : end);
    out->accepted = true;
    out->index = end;
    return true;
}

bool quorum_on_checkpoint(struct quorum *quorum, uint64_t from,
                          const struct checkpoint_offer *offer, struct append_reply *out,
                          uint64_t now_ms)
{
    quorum->now_ms = now_ms;
    *out = (struct append_reply){.term = quorum->term, .fresh = fresh_nonce(quorum)};
    if (!accept_leader(quorum, from, offer->term, offer->promise_ms, out)) {
        return false;
    }
    out->busy = quorum->installing;
    /* Keep a log that contains the checkpoint's last entry: later entries may have been
     * acknowledged. */
    if (!quorum->installing && settled_index(quorum) != 0 &&
        has_entry(quorum, offer->index, offer->index_term)) {
        commit_up_to(quorum, offer->index);
    }
    out->settled = settled_index(quorum);
    return !quorum->installing && offer->index > quorum->commit_index;
}

/* ---------------------------------------------------------------- replies */

/* Track a fresh member. It counts again once an entry has been committed without it, which proves
 * that a majority that remembers its votes supports this leader. */
static void track_fresh_member(struct quorum *quorum, struct quorum_peer *peer, uint64_t fresh)
{
    if (fresh != 0 && fresh != peer->fresh) {
        peer->match_index = 0;
        peer->fresh_ms = quorum->now_ms;
        peer->join_index = 0;
    }
    peer->fresh = fresh;
    if (fresh != 0 && peer->join_index == 0) {
        peer->join_index = quorum_propose_nothing(quorum); /* 0: retried on the next reply */
    }
}

/* Rewind next_index after an unacknowledged request, so that the next tick resends it. */
static void rewind_peer(struct quorum_peer *peer, const struct append_sent *sent)
{
    uint64_t first_index =
        sent->first_index > peer->match_index ? sent->first_index : peer->match_index + 1;

    if (sent->first_index != 0 && first_index < peer->next_index) {
        peer->next_index = first_index;
        peer->sure = false;
    }
}

void quorum_on_append_reply(struct quorum *quorum, uint64_t from, const struct append_sent *sent,
                            const struct append_reply *reply, uint64_t now_ms)
{
    struct quorum_peer *peer = quorum_peer_of(quorum, from);

    quorum->now_ms = now_ms;
    if (peer == NULL || quorum->role != QUORUM_LEADER || sent->term != quorum->term ||
        sent->added_index != peer->added_index) { /* it was removed and re-added meanwhile */
        return;
    }
    ALX_ASSERT(sent->first_index == 0 || peer->flying > 0);
    peer->flying -= sent->first_index != 0;
    if (reply == NULL) {
        rewind_peer(peer, sent);
        return;
    }
    if (reply->term > quorum->term) {
        /* on failure, the next reply repeats the term */
        (void)quorum_adopt_term(quorum, reply->term);
        return;
    }
    if (peer->fresh != 0 && sent->sent_ms <= peer->fresh_ms) {
        rewind_peer(peer, sent); /* the reply may predate the loss of its disk */
        return;
    }
    peer->contact_ms = peer->contact_ms > sent->sent_ms ? peer->contact_ms : sent->sent_ms;
    track_fresh_member(quorum, peer, reply->fresh);
    peer->no_room = reply->no_room;
    if (reply->busy) {
        rewind_peer(peer, sent);
        return;
    }
    /* A rejected heartbeat refers to an acknowledged entry, so the follower's disk was rolled
     * back. */
    if (!reply->accepted && sent->first_index == 0 && reply->settled != 0) {
        peer->match_index = reply->settled;
    }
    /* The logs match at least this far, so these entries need not be sent. */
    if (reply->settled > peer->match_index) {
        peer->match_index = reply->settled;
    }
    if (reply->accepted && reply->index > peer->match_index) {
        peer->match_index = reply->index;
    }
    peer->wants_checkpoint = peer->match_index + 1 < quorum->log->first_index ||
                             (peer->fresh != 0 && reply->settled == 0);
    if (!reply->accepted || peer->next_index <= peer->match_index) {
        peer->next_index = peer->match_index + 1;
    }
    peer->sure = reply->accepted && (peer->sure || sent->first_index != 0);
    advance_commit(quorum);
    if (quorum->role == QUORUM_LEADER) {
        replicate(quorum, peer);
    }
}
