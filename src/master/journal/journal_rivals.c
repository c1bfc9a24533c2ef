/* Discovery of rival clusters. This master sends hellos to masters that its configuration or log
 * names and that it has no contact with. A leader thus finds masters outside its cluster, a
 * leaderless master learns why, and a single master checks for others before it leads. rivals.h
 * decides which cluster gives way. A master that gives way records it in its identity file, since
 * the others may be down at its next start. */
#include <stdio.h>
#include <string.h>

#include "common/base/log.h"
#include "master/journal/journal_internal.h"

#define HELLO_INTERVAL_MS 1000u /* between hellos to one master */
#define DISCOVERY_MS 3000u      /* a single master then leads without the missing replies */
#define LOG_INTERVAL_MS 10000

/* ---------------------------------------------------------------- neighbours */

static bool is_known(const struct journal *journal, const char *address)
{
    return quorum_members_find_address(&journal->configured, address) >= 0 ||
           quorum_members_find_address(&journal->quorum.members, address) >= 0;
}

struct neighbour *journal_neighbour(struct journal *journal, const char *address)
{
    struct neighbour *spare = NULL;

    for (size_t i = 0; i < NEIGHBOURS_MAX; i++) {
        struct neighbour *neighbour = &journal->neighbours[i];

        if (strcmp(neighbour->address, address) == 0) {
            return neighbour;
        }
        if (!is_known(journal, neighbour->address)) {
            spare = neighbour; /* there are more slots than known masters */
        }
    }
    *spare = (struct neighbour){0};
    (void)snprintf(spare->address, sizeof(spare->address), "%s", address);
    return spare;
}

static struct cluster_claim own_claim(const struct journal *journal)
{
    const struct quorum *quorum = &journal->quorum;
    bool usable = journal_is_usable(journal);
    struct cluster_claim claim = {
        .id = journal->self.cluster_id,
        .replaces = journal->self.replaces,
        .joined = journal->identity.joined,
        .led = usable && quorum->leader_id != 0,
        .was_led = journal->was_led,
        .served = journal->self.served,
        .voters = usable ? (uint32_t)quorum_members_voters(&quorum->members) : 0,
    };

    claim.length = claim.voters == 1 ? journal->opened_index : 0;
    return claim;
}

/* ---------------------------------------------------------------- sending hellos */

void journal_send_hello(struct journal *journal, uint64_t id, const char *address)
{
    struct cluster_claim claim = own_claim(journal);
    struct neighbour *neighbour = journal_neighbour(journal, address);

    neighbour->id = id;
    neighbour->asked_ms = journal_now_ms();
    peers_hello(journal->peers, (struct peer_address){.id = id, .address = address}, &journal->self,
                &claim);
}

static void maybe_send_hello(struct journal *journal, const struct quorum_member *member)
{
    const struct quorum *quorum = &journal->quorum;
    const struct quorum_peer *peer = quorum_peer(quorum, member->id);
    const struct neighbour *neighbour;

    if (strcmp(member->address, journal->self.address) == 0 ||
        (quorum->role != QUORUM_LEADER && quorum->leader_id != 0)) {
        return;
    }
    neighbour = journal_neighbour(journal, member->address);
    if (neighbour->client_address[0] != '\0' && peer != NULL && quorum_reaches(quorum, peer)) {
        return;
    }
    if (neighbour->asked_ms == 0 || journal_now_ms() >= neighbour->asked_ms + HELLO_INTERVAL_MS) {
        journal_send_hello(journal, member->id, member->address);
    }
}

/* Mark the cluster as in use after leading for served_ms. Followers learn this from the leader and
 * keep it when they lead. */
static void update_served(struct journal *journal)
{
    uint64_t now_ms = journal_now_ms();

    if (journal->quorum.role != QUORUM_LEADER) {
        journal->leading_ms = 0;
    } else if (journal->leading_ms == 0) {
        journal->leading_ms = now_ms;
        journal->was_led = true;
    } else if (now_ms >= journal->leading_ms + journal->options.served_ms) {
        journal->self.served = true;
    }
}

void journal_probe_others(struct journal *journal)
{
    const struct quorum_members *members = &journal->quorum.members;

    update_served(journal);
    if (journal->peers == NULL || !journal->quorum.joined) {
        return; /* the quorum sends a fresh master's hellos */
    }
    for (size_t i = 0; i < members->count; i++) {
        maybe_send_hello(journal, &members->all[i]);
    }
    for (size_t i = 0; i < journal->configured.count; i++) {
        const struct quorum_member *member = &journal->configured.all[i];

        if (quorum_members_find_address(members, member->address) < 0) {
            maybe_send_hello(journal, member);
        }
    }
}

bool journal_may_lead(struct journal *journal)
{
    static _Atomic long long logged_ms;
    uint64_t now_ms = journal_now_ms();

    if (journal->discovery_done || journal->peers == NULL ||
        quorum_members_voters(&journal->quorum.members) > 1) {
        return true;
    }
    journal->discovery_ms = journal->discovery_ms == 0 ? now_ms : journal->discovery_ms;
    for (size_t i = 0; i < NEIGHBOURS_MAX; i++) {
        const struct neighbour *neighbour = &journal->neighbours[i];

        if (neighbour->asked_ms != 0 && (neighbour->heard_ms == 0 || neighbour->may_win) &&
            (neighbour->loading || now_ms < journal->discovery_ms + DISCOVERY_MS)) {
            if (neighbour->loading && log_every(&logged_ms, LOG_INTERVAL_MS)) {
                LOG_INFO("event=not_leading_yet master=%s cluster_id=%s reason=\"it is loading the "
                         "journal of another cluster\"",
                         neighbour->address, neighbour->cluster_id);
            }
            return false;
        }
    }
    journal->discovery_done = true;
    return true;
}

/* ---------------------------------------------------------------- giving way */

bool journal_has_given_way(const struct journal *journal)
{
    const struct journal_identity *identity = &journal->identity;

    return identity->gave_way_to[0] != '\0' && journal->peers != NULL &&
           (identity->gave_way_at[0] == '\0' ||
            quorum_members_find_address(&journal->configured, identity->gave_way_at) >= 0);
}

void journal_explain_foreign(const struct journal *journal, struct alx_error *out)
{
    const struct journal_identity *identity = &journal->identity;

    if (identity->gave_way_at[0] == '\0') {
        (void)alx_fail(
            out, ALX_UNAVAILABLE,
            "this master's journal is of cluster %s, which was given up for cluster %s by "
            "'alluxio raft rescue': run 'alluxio formatJournal' here, and it joins that; or "
            "'alluxio raft rescue', if this one's files are to be those of the cluster",
            identity->cluster_id, identity->gave_way_to);
    } else {
        (void)alx_fail(
            out, ALX_UNAVAILABLE,
            "this master's journal is of cluster %s, but that of %.100s is of cluster %s: "
            "run 'alluxio formatJournal' here, and it joins that; or 'alluxio raft rescue', "
            "if this one's files are to stay",
            identity->cluster_id, identity->gave_way_at, identity->gave_way_to);
    }
}

static void give_way(struct journal *journal, const struct peer_identity *to)
{
    struct journal_identity identity = journal->identity;
    struct alx_error error;

    memcpy(identity.gave_way_to, to->cluster_id, sizeof(identity.gave_way_to));
    /* Being replaced by a rescue is permanent, so no address is recorded. */
    (void)snprintf(identity.gave_way_at, sizeof(identity.gave_way_at), "%s",
                   cluster_has_replaced(to->replaces, identity.cluster_id) ? "" : to->address);
    if (journal_write_identity(&journal->paths, &identity, &error) != ALX_OK) {
        LOG_WARN("event=gave_way_not_saved error=\"%s\" action=detect_again",
                 log_text(error.message));
    }
    pthread_mutex_lock(&journal->mutex);
    journal->identity = identity;
    pthread_mutex_unlock(&journal->mutex);
    journal_stand_aside(journal);
}

static void check_rival(struct journal *journal, const struct peer_message *hello)
{
    struct cluster_claim mine;

    /* A newly started master may be elected before it hears from a leader. It learns here, from any
     * member, that its cluster is in use. */
    journal->self.served |=
        hello->from.served && strcmp(hello->from.cluster_id, journal->self.cluster_id) == 0;
    mine = own_claim(journal);
    if (journal_is_usable(journal) && is_known(journal, hello->from.address) &&
        cluster_gives_way(&mine, &hello->hello.claim)) {
        give_way(journal, &hello->from);
    }
}

/* A loading master must reply too. Otherwise a single master would lead, and accept changes, until
 * the others have loaded. */
bool journal_on_early_hello(struct journal *journal, struct peer_message *hello)
{
    struct peer_identity self = {0};
    bool joined;

    if (hello->kind != PEER_HELLO || hello->is_reply || journal_phase(journal) != JOURNAL_LOADING) {
        return false;
    }
    pthread_mutex_lock(&journal->mutex);
    joined = journal->identity.joined;
    self.id = journal->identity.raft_id;
    memcpy(self.cluster_id, journal->identity.cluster_id, sizeof(self.cluster_id));
    memcpy(self.replaces, journal->identity.replaces, sizeof(self.replaces));
    pthread_mutex_unlock(&journal->mutex);
    if (!joined) {
        return false; /* it has nothing to load */
    }
    /* These two never change, so they need no lock. */
    memcpy(self.address, journal->self.address, sizeof(self.address));
    memcpy(self.client_address, journal->self.client_address, sizeof(self.client_address));
    hello->hello.claim = (struct cluster_claim){
        .id = self.cluster_id, .replaces = self.replaces, .joined = true, .loading = true};
    hello->hello.self = &self;
    peer_message_reply(hello);
    return true;
}

void journal_on_hello(struct journal *journal, struct peer_message *hello)
{
    check_rival(journal, hello);
    hello->hello.claim = own_claim(journal);
    hello->hello.self = &journal->self;
    peer_message_reply(hello);
}

void journal_on_hello_reply(struct journal *journal, const struct peer_message *reply)
{
    struct cluster_claim mine = own_claim(journal);

    for (size_t i = 0; i < NEIGHBOURS_MAX; i++) {
        struct neighbour *neighbour = &journal->neighbours[i];

        if (neighbour->id != reply->from.id) {
            continue;
        }
        neighbour->heard_ms = journal_now_ms();
        neighbour->answers = reply->answered;
        neighbour->loading = reply->answered && reply->hello.claim.loading;
        neighbour->may_win = reply->answered && cluster_may_give_way(&mine, &reply->hello.claim);
        if (reply->answered) {
            neighbour->joined = reply->hello.claim.joined;
            memcpy(neighbour->own_address, reply->from.address, sizeof(neighbour->own_address));
            memcpy(neighbour->cluster_id, reply->from.cluster_id, sizeof(neighbour->cluster_id));
            memcpy(neighbour->client_address, reply->from.client_address,
                   sizeof(neighbour->client_address));
        }
    }
    if (reply->answered) {
        check_rival(journal, reply);
    }
}
