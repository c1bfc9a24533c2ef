/* Messages between masters: the glue between the quorum and the connections.
 *
 * A network loop turns a request into a message and queues it for the journal's thread. The reply
 * is sent once the quorum has produced it and any accepted entries are on disk. */
#include <stdio.h>
#include <string.h>

#include "common/base/log.h"
#include "master/journal/journal_internal.h"

#define WARN_INTERVAL_MS 10000u

/* ---------------------------------------------------------------- quorum callbacks */

static struct peer_address address_of(const struct journal *journal, uint64_t id)
{
    int at = quorum_members_find(&journal->quorum.members, id);

    return (struct peer_address){.id = id,
                                 .address = at < 0 ? "" : journal->quorum.members.all[at].address};
}

static bool save_vote(void *context, uint64_t term, uint64_t voted_for)
{
    return journal_store_vote(context, term, voted_for);
}

static bool save_joined(void *context)
{
    struct journal *journal = context;
    struct journal_identity identity = journal->identity;
    int self = quorum_members_find_address(&journal->quorum.members, journal->self.address);
    struct alx_error error;

    identity.joined = true;
    if (self >= 0) { /* the previous master at this address may have had another id */
        identity.raft_id = journal->quorum.members.all[self].id;
    }
    if (journal->joining_cluster_id[0] != '\0') {
        memcpy(identity.cluster_id, journal->joining_cluster_id, sizeof(identity.cluster_id));
        memcpy(identity.replaces, journal->joining_replaces, sizeof(identity.replaces));
    }
    if (journal_write_identity(&journal->paths, &identity, &error) != ALX_OK) {
        journal_fail(journal, &error);
        return false;
    }
    pthread_mutex_lock(&journal->mutex);
    journal->identity = identity;
    pthread_mutex_unlock(&journal->mutex);
    journal->self.id = identity.raft_id;
    journal->quorum.options.self_id = identity.raft_id;
    memcpy(journal->self.cluster_id, identity.cluster_id, sizeof(journal->self.cluster_id));
    memcpy(journal->self.replaces, identity.replaces, sizeof(journal->self.replaces));
    namespace_rename_journal(journal->ns, identity.cluster_id);
    LOG_INFO("event=journal_joined cluster_id=%s", identity.cluster_id);
    return true;
}

static bool truncate_store(void *context, uint64_t index)
{
    return journal_store_truncate(context, index);
}

static void send_hello(void *context, uint64_t to)
{
    struct journal *journal = context;

    journal_send_hello(journal, to, address_of(journal, to).address);
}

static void send_vote(void *context, uint64_t to, const struct vote_request *request)
{
    struct journal *journal = context;

    peers_vote(journal->peers, address_of(journal, to), &journal->self, request);
}

static void send_append(void *context, uint64_t to, const struct append_request *request,
                        const struct append_sent *sent)
{
    struct journal *journal = context;

    peers_append(journal->peers, address_of(journal, to), &journal->self, request, sent);
}

static uint64_t send_checkpoint(void *context, uint64_t to)
{
    struct journal *journal = context;
    struct peer_offer offer = {
        .offer = {.term = journal->quorum.term,
                  .index = journal->checkpoint.applied_index,
                  .index_term = journal->checkpoint_term,
                  .promise_ms = journal->quorum.options.election_min_ms},
        .checkpoint = journal->checkpoint,
        .members = journal->checkpoint_members,
        .members_index = journal->checkpoint_members_index,
    };

    if (offer.offer.index == 0 || offer.offer.index + 1 < journal->log.first_index ||
        checkpoint_is_folder(journal->paths.checkpoints, offer.offer.index)) {
        /* A checkpoint folder cannot be sent to another machine. */
        journal->checkpoint_for_others = namespace_is_on_disk(journal->ns);
        journal->checkpoint_wanted_now = true;
        return 0;
    }
    peers_offer(journal->peers, address_of(journal, to), &journal->self, &offer);
    return offer.offer.index;
}

static void send_elect(void *context, uint64_t to, uint64_t term)
{
    struct journal *journal = context;

    atomic_store(&journal->lease_ms, 0); /* another may lead from now on */
    peers_elect(journal->peers, address_of(journal, to), &journal->self, term);
}

const struct quorum_ops journal_quorum_ops = {
    .save_vote = save_vote,
    .save_joined = save_joined,
    .truncate = truncate_store,
    .send_hello = send_hello,
    .send_vote = send_vote,
    .send_append = send_append,
    .send_checkpoint = send_checkpoint,
    .send_elect = send_elect,
};

/* ---------------------------------------------------------------- requests */

static uint64_t members_hash(const struct quorum_members *members)
{
    uint64_t hash = members->count;

    for (size_t i = 0; i < members->count; i++) {
        hash = hash * 31 + quorum_id_of(members->all[i].address);
    }
    return hash;
}

static void warn_other_cluster(struct journal *journal, const struct peer_identity *about)
{
    uint64_t now_ms = journal_now_ms();

    if (now_ms >= journal->warned_ms + WARN_INTERVAL_MS) {
        journal->warned_ms = now_ms;
        LOG_WARN("event=master_of_another_cluster master=%s its_cluster_id=%s cluster_id=%s "
                 "action=refuse",
                 log_text(about->address), log_text(about->cluster_id),
                 journal->identity.cluster_id);
    }
}

/* Reject a request from another cluster if this master has data, whatever the configuration
 * says. */
static bool is_from_other_cluster(struct journal *journal, const struct peer_message *message,
                                  struct alx_error *err)
{
    if (message->kind == PEER_HELLO || !journal->identity.joined ||
        strcmp(message->from.cluster_id, journal->identity.cluster_id) == 0) {
        return false;
    }
    warn_other_cluster(journal, &message->from);
    (void)alx_fail(err, ALX_FAILED_PRECONDITION,
                   "this master belongs to cluster %s, not to %s: format one of them",
                   journal->identity.cluster_id, message->from.cluster_id);
    return true;
}

/* Stop serving reads before any reply reveals that this master is a follower. */
static void end_lease_unless_leader(struct journal *journal)
{
    if (journal->quorum.role != QUORUM_LEADER) {
        atomic_store(&journal->lease_ms, 0);
    }
}

static void note_leader(struct journal *journal, const struct peer_identity *from)
{
    if (journal->quorum.leader_id != from->id) {
        return;
    }
    journal->was_led = true;
    journal->self.served |= from->served;
    if (strcmp(journal->leader_client_address, from->client_address) != 0) {
        (void)snprintf(journal->leader_client_address, sizeof(journal->leader_client_address), "%s",
                       from->client_address);
    }
    if (journal->logged_leader_id != from->id) {
        journal->logged_leader_id = from->id;
        LOG_INFO("event=follows leader=%s", log_text(from->address));
    }
}

/* Remember the cluster that this master would join, if it is fresh. */
static void note_cluster(struct journal *journal, const struct peer_identity *from)
{
    memcpy(journal->joining_cluster_id, from->cluster_id, sizeof(journal->joining_cluster_id));
    memcpy(journal->joining_replaces, from->replaces, sizeof(journal->joining_replaces));
}

static void on_append(struct journal *journal, struct peer_message *message)
{
    struct append_reply *reply = &message->append_reply;
    bool has_reply;

    note_cluster(journal, &message->from);
    has_reply = quorum_on_append(&journal->quorum, message->from.id, &message->append, reply,
                                 journal_now_ms());
    end_lease_unless_leader(journal);
    note_leader(journal, &message->from);
    if (!has_reply) {
        peer_message_free(message, NULL);
        return;
    }
    reply->no_room = !journal_has_space(journal);
    list_push_back(&journal->held, &message->link);
}

static void on_offer(struct journal *journal, struct peer_message *message)
{
    bool wanted = quorum_on_checkpoint(&journal->quorum, message->from.id, &message->offer.offer,
                                       &message->append_reply, journal_now_ms());

    end_lease_unless_leader(journal);
    note_leader(journal, &message->from);
    if (wanted) {
        journal_install_begin(journal, message);
    }
    peer_message_reply(message);
}

static void on_request(struct journal *journal, struct peer_message *message)
{
    struct alx_error error;

    if (is_from_other_cluster(journal, message, &error)) {
        peer_message_free(message, &error);
        return;
    }
    switch (message->kind) {
    case PEER_HELLO:
        message->hello.empty = quorum_is_empty(&journal->quorum);
        message->hello.members_hash = members_hash(&journal->quorum.members);
        if (!message->hello.claim.joined) {
            journal_consider_member(journal, &message->from);
        }
        journal_on_hello(journal, message);
        break;
    case PEER_VOTE:
        quorum_on_vote(&journal->quorum, message->from.id, &message->vote, &message->vote_reply,
                       journal_now_ms());
        end_lease_unless_leader(journal);
        peer_message_reply(message);
        break;
    case PEER_APPEND:
        on_append(journal, message);
        break;
    case PEER_OFFER:
        on_offer(journal, message);
        break;
    case PEER_ELECT:
    default:
        quorum_on_elect(&journal->quorum, message->from.id, message->term, journal_now_ms());
        peer_message_reply(message);
        break;
    }
}

/* ---------------------------------------------------------------- replies */

/* Handle a hello reply while fresh. A new cluster takes its first member's cluster id. */
static void begin_cluster(struct journal *journal, const struct peer_message *message)
{
    const struct quorum_members *members = &journal->quorum.members;
    bool same = message->hello.members_hash == members_hash(members);

    journal_neighbour(journal, message->from.address)->differs = message->hello.empty && !same;
    if (message->from.id == members->all[0].id) {
        note_cluster(journal, &message->from);
    } else if (journal->identity.raft_id == members->all[0].id) {
        journal->joining_cluster_id[0] = '\0'; /* keep our own */
    }
    quorum_on_hello(&journal->quorum, message->from.id, message->hello.empty && same,
                    journal_now_ms());
}

static void explain_fresh(struct journal *journal, char out[JOURNAL_WAITS_BYTES])
{
    const struct quorum *quorum = &journal->quorum;

    out[0] = '\0';
    for (size_t i = 0; quorum->leader_id == 0 && i < quorum->members.count; i++) {
        const char *address = quorum->members.all[i].address;
        const struct neighbour *neighbour = journal_neighbour(journal, address);

        if (strcmp(address, journal->self.address) == 0) {
            continue;
        }
        if (neighbour->differs) {
            (void)snprintf(out, JOURNAL_WAITS_BYTES,
                           "%.100s was formatted for other masters: give all the "
                           "same " CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ADDRESSES
                           ", and run 'alluxio formatJournal' where it was another",
                           address);
            return;
        }
        if (neighbour->answers &&
            neighbour->joined) { /* a cluster exists and is electing a leader */
            out[0] = '\0';
            return;
        }
        if (!neighbour->answers) {
            (void)snprintf(out, JOURNAL_WAITS_BYTES,
                           "a new cluster begins when all its masters are up: start %.100s",
                           address);
        }
    }
}

void journal_explain_fresh(struct journal *journal, char out[JOURNAL_WAITS_BYTES])
{
    uint64_t now_ms = journal_now_ms();

    explain_fresh(journal, out);
    if (out[0] != '\0' && now_ms >= journal->warned_ms + WARN_INTERVAL_MS) {
        journal->warned_ms = now_ms;
        LOG_WARN("event=new_master_waits reason=\"%s\"", log_text(out));
    }
}

static void on_reply(struct journal *journal, struct peer_message *message)
{
    struct quorum *quorum = &journal->quorum;
    uint64_t now_ms = journal_now_ms();

    switch (message->kind) {
    case PEER_HELLO:
        if (message->answered && !quorum->joined) {
            begin_cluster(journal, message);
        }
        journal_on_hello_reply(journal, message);
        break;
    case PEER_VOTE:
        quorum_on_vote_reply(quorum, message->from.id, &message->vote,
                             message->answered ? &message->vote_reply : NULL, now_ms);
        break;
    case PEER_APPEND:
        quorum_on_append_reply(quorum, message->from.id, &message->sent,
                               message->answered ? &message->append_reply : NULL, now_ms);
        break;
    case PEER_OFFER: /* the next heartbeat reports the outcome */
    case PEER_ELECT:
    default:
        break;
    }
    end_lease_unless_leader(journal);
    peer_message_free(message, NULL);
}

/* ---------------------------------------------------------------- on the journal's thread */

void journal_on_message(void *context, struct peer_message *message)
{
    struct journal *journal = context;
    bool closing;

    if (journal_on_early_hello(journal, message)) {
        return;
    }
    pthread_mutex_lock(&journal->mutex);
    closing = journal->closing;
    if (!closing) {
        list_push_back(&journal->messages, &message->link);
        (void)uv_async_send(&journal->doorbell); /* under the lock: see journal_propose() */
    }
    pthread_mutex_unlock(&journal->mutex);
    if (closing) {
        peer_message_free(message, NULL);
    }
}

static void drain_messages(struct journal *journal, struct list_node *out)
{
    list_init(out);
    pthread_mutex_lock(&journal->mutex);
    list_splice_back(out, &journal->messages);
    pthread_mutex_unlock(&journal->mutex);
}

void journal_process_messages(struct journal *journal)
{
    struct list_node messages, *node;

    drain_messages(journal, &messages);
    while ((node = list_pop_front(&messages)) != NULL) {
        struct peer_message *message = container_of(node, struct peer_message, link);

        if (!journal_is_usable(journal)) {
            if (message->kind == PEER_HELLO && !message->is_reply) {
                journal_on_hello(journal, message);
            } else {
                peer_message_free(message, NULL);
            }
        } else if (message->is_reply) {
            on_reply(journal, message);
        } else {
            on_request(journal, message);
        }
    }
    journal_send_held_replies(journal);
}

void journal_send_held_replies(struct journal *journal)
{
    struct list_node waiting, *node;

    list_init(&waiting);
    while ((node = list_pop_front(&journal->held)) != NULL) {
        struct peer_message *message = container_of(node, struct peer_message, link);
        const struct append_reply *reply = &message->append_reply;

        if (reply->accepted && reply->term != journal->quorum.term) {
            peer_message_free(message, NULL); /* the acknowledged entries may have been replaced */
        } else if (reply->accepted && reply->index > journal->quorum.stored_index) {
            list_push_back(&waiting, node);
        } else {
            peer_message_reply(message);
        }
    }
    list_splice_back(&journal->held, &waiting);
}

static void free_all(struct list_node *messages)
{
    struct list_node *node;

    while ((node = list_pop_front(messages)) != NULL) {
        peer_message_free(container_of(node, struct peer_message, link), NULL);
    }
}

void journal_drop_held(struct journal *journal)
{
    free_all(&journal->held);
}

void journal_drop_messages(struct journal *journal)
{
    struct list_node messages;

    drain_messages(journal, &messages);
    free_all(&messages);
    journal_drop_held(journal);
}
