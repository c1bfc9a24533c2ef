/* Cluster membership: listing members, transferring the leadership, adding and removing masters.
 *
 * Callers hand one request at a time to the journal's thread, and wait until the quorum has
 * completed or refused it. */
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "common/base/log.h"
#include "master/journal/journal_internal.h"

#define CHANGE_MS 10000u /* timeout for committing a membership change */
/* election timeouts between attempts: the next leader's disk may be full too */
#define LEAVE_ELECTIONS 10u

enum member_request_kind { REQUEST_TRANSFER, REQUEST_ADD, REQUEST_REMOVE, REQUEST_ALONE };

struct member_request {
    enum member_request_kind kind;
    const char *address;       /* NULL: any (REQUEST_TRANSFER) */
    bool force;                /* REMOVE: even if no majority is left; ADD: without checks */
    uint64_t begin_ms, end_ms; /* by journal_now_ms() */
    /* The journal's thread. */
    uint64_t member_id; /* transfer target; 0: not started */
    uint64_t index;     /* of the membership entry */
    /* Under the mutex. */
    bool done;
    struct alx_error error;
};

/* ---------------------------------------------------------------- callers */

size_t journal_members(struct journal *journal, struct journal_member *out, size_t max)
{
    size_t count;

    pthread_mutex_lock(&journal->mutex);
    count = journal->member_count;
    memcpy(out, journal->members, (count < max ? count : max) * sizeof(*out));
    pthread_mutex_unlock(&journal->mutex);
    return count;
}

static enum alx_code submit_request(struct journal *journal, struct member_request *request,
                                    uint64_t timeout_ms, struct alx_error *err)
{
    request->begin_ms = journal_now_ms();
    request->end_ms = request->begin_ms + timeout_ms;
    pthread_mutex_lock(&journal->mutex);
    while (journal->member_request != NULL && !journal->closing) {
        pthread_cond_wait(&journal->changed, &journal->mutex);
    }
    if (journal->closing) {
        pthread_mutex_unlock(&journal->mutex);
        return alx_fail(err, ALX_UNAVAILABLE, "the master is stopping");
    }
    journal->member_request = request;
    (void)uv_async_send(&journal->doorbell);
    while (!request->done && !journal->closing) {
        pthread_cond_wait(&journal->changed, &journal->mutex);
    }
    if (!request->done) {
        (void)alx_fail(&request->error, ALX_UNAVAILABLE, "the master is stopping");
    }
    journal->member_request = NULL;
    pthread_cond_broadcast(&journal->changed);
    pthread_mutex_unlock(&journal->mutex);
    if (err != NULL) {
        *err = request->error;
    }
    return request->error.code;
}

enum alx_code journal_transfer(struct journal *journal, const char *address, uint64_t timeout_ms,
                               struct alx_error *err)
{
    struct member_request request = {.kind = REQUEST_TRANSFER, .address = address};

    return submit_request(journal, &request, timeout_ms, err);
}

enum alx_code journal_add_member(struct journal *journal, const char *address, bool force,
                                 struct alx_error *err)
{
    struct member_request request = {.kind = REQUEST_ADD, .address = address, .force = force};

    return submit_request(journal, &request, CHANGE_MS, err);
}

enum alx_code journal_remove_member(struct journal *journal, const char *address, bool force,
                                    struct alx_error *err)
{
    struct member_request request = {.kind = REQUEST_REMOVE, .address = address, .force = force};

    return submit_request(journal, &request, CHANGE_MS, err);
}

enum alx_code journal_stay_alone(struct journal *journal, struct alx_error *err)
{
    struct member_request request = {.kind = REQUEST_ALONE, .address = journal->self.address};

    return submit_request(journal, &request, CHANGE_MS, err);
}

/* ---------------------------------------------------------------- the journal's thread */

/* Return the voter with @address, or else the most up-to-date one. Returns NULL and sets @err if
 * none can lead. */
static const struct quorum_peer *choose_successor(const struct journal *journal,
                                                  const char *address, struct alx_error *err)
{
    const struct quorum *quorum = &journal->quorum;
    const struct quorum_peer *best = NULL, *found = NULL;

    for (size_t i = 0; i < quorum->members.count; i++) {
        const struct quorum_member *member = &quorum->members.all[i];
        const struct quorum_peer *peer = &quorum->peers[i];

        if (!member->voter || (address != NULL && strcmp(member->address, address) != 0) ||
            (address == NULL && member->id == quorum->options.self_id)) {
            continue;
        }
        found = peer;
        if (quorum_reaches(quorum, peer) && peer->fresh == 0 && !peer->wants_checkpoint &&
            !peer->no_room && (best == NULL || peer->match_index > best->match_index)) {
            best = peer;
        }
    }
    if (best == NULL && address != NULL && found == NULL) {
        (void)alx_fail(err, ALX_NOT_FOUND, "no master %s has a vote", address);
    } else if (best == NULL) {
        (void)alx_fail(err, ALX_FAILED_PRECONDITION,
                       found == NULL ? "there is no other master"
                       : address == NULL
                           ? "no other master can lead now: they are unreachable, not up to "
                             "date, or their disks are full"
                       : found->no_room && quorum_reaches(quorum, found)
                           ? "%s cannot lead now: its disk is full, so it would refuse changes"
                           : "%s cannot lead now: it is unreachable or not up to date",
                       address);
    }
    return best;
}

void journal_leave_full_disk(struct journal *journal)
{
    uint64_t now_ms = journal_now_ms();
    const struct quorum_peer *to = NULL;
    struct alx_error error;

    if (journal_has_space(journal) || journal->quorum.role != QUORUM_LEADER) {
        atomic_store(&journal->must_stay, false);
        return;
    }
    if (!quorum_leads(&journal->quorum)) {
        return;
    }
    /* the leadership came back, or the transfer failed */
    if (now_ms < journal->left_ms + LEAVE_ELECTIONS * journal->options.election_max_ms) {
        atomic_store(&journal->must_stay, true);
        return;
    }
    journal->left_ms = now_ms;
    to = choose_successor(journal, NULL, &error);
    if (to != NULL) {
        LOG_INFO("event=leadership_transfer to=%" PRIx64 " reason=disk_full", to->id);
        quorum_transfer(&journal->quorum, to->id, now_ms);
    }
}

/* Advance a transfer. Returns true when it has succeeded or failed. */
static bool step_transfer(struct journal *journal, struct member_request *request,
                          struct alx_error *err)
{
    const struct quorum *quorum = &journal->quorum;
    const struct quorum_peer *to;

    if (request->member_id != 0) {
        return quorum->leader_id == request->member_id;
    }
    if (!quorum_leads(quorum)) {
        (void)alx_fail(err, ALX_UNAVAILABLE, "this master is not the leader");
        return true;
    }
    to = choose_successor(journal, request->address, err);
    if (to == NULL || to->id == quorum->options.self_id) {
        return true;
    }
    request->member_id = to->id;
    LOG_INFO("event=leadership_transfer to=%" PRIx64, to->id);
    quorum_transfer(&journal->quorum, to->id, journal_now_ms());
    return false;
}

static enum alx_code change_members(struct journal *journal, const struct member_request *request,
                                    struct alx_error *err)
{
    struct quorum_members members = journal->quorum.members;
    int at = quorum_members_find_address(&members, request->address);
    enum alx_code code = ALX_OK;

    if (request->kind == REQUEST_ALONE) {
        members = (struct quorum_members){0};
        code = quorum_members_add(&members, journal->identity.raft_id, request->address, true, err);
    } else if (request->kind == REQUEST_ADD) {
        code = quorum_members_add(&members, quorum_id_of(request->address), request->address, false,
                                  err);
    } else if (at < 0) {
        code = alx_fail(err, ALX_NOT_FOUND, "%s is not one of the masters", request->address);
    } else if (members.all[at].id == journal->identity.raft_id) {
        code = alx_fail(err, ALX_FAILED_PRECONDITION,
                        "%s is the leader: let another lead first, with alluxio raft transfer "
                        "ADDRESS",
                        request->address);
    } else {
        quorum_members_remove(&members, (size_t)at);
    }
    return code == ALX_OK ? quorum_change(&journal->quorum, &members, journal_now_ms(), err) : code;
}

/* Return true if a majority would remain after the removal. A master may have died since its last
 * reply, so only replies to requests sent after @request began count. False without @err: not known
 * yet. */
static bool leaves_majority(const struct quorum *quorum, const struct member_request *request,
                            struct alx_error *err)
{
    size_t voters = 0, reachable = 0, heard = 0;

    for (size_t i = 0; i < quorum->members.count; i++) {
        const struct quorum_member *member = &quorum->members.all[i];
        const struct quorum_peer *peer = &quorum->peers[i];
        bool self = member->id == quorum->options.self_id;

        if (member->voter && strcmp(member->address, request->address) != 0) {
            voters++;
            reachable += quorum_reaches(quorum, peer);
            heard += self || peer->contact_ms >= request->begin_ms;
        }
    }
    if (voters > 0 && reachable < voters / 2 + 1) {
        (void)alx_fail(err, ALX_FAILED_PRECONDITION,
                       "without %.300s only %zu of %zu masters could be reached, which is no "
                       "majority: nothing could be changed any more (--force does it all the same)",
                       request->address, reachable, voters);
    }
    return voters == 0 || heard >= voters / 2 + 1;
}

/* Return true if the new master is running, has that name and is not in another cluster. False
 * without @err: not known yet. */
static bool may_join(struct journal *journal, const struct member_request *request,
                     struct alx_error *err)
{
    struct quorum_members members = journal->quorum.members;
    uint64_t id = quorum_id_of(request->address);
    const struct neighbour *neighbour;

    if (journal->peers == NULL) {
        (void)alx_fail(err, ALX_FAILED_PRECONDITION,
                       "%s names no other master to %s, which therefore listens to none: name all, "
                       "and restart it",
                       CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ADDRESSES, journal->self.address);
        return false;
    }
    if (request->force ||
        quorum_members_add(&members, id, request->address, false, err) != ALX_OK) {
        alx_error_clear(err); /* change_members() reports the same error */
        return true;
    }
    neighbour = journal_neighbour(journal, request->address);
    if (neighbour->asked_ms < request->begin_ms) {
        journal_send_hello(journal, id, request->address);
        return false;
    }
    if (neighbour->heard_ms < neighbour->asked_ms) {
        return false;
    }
    if (!neighbour->answers) {
        (void)alx_fail(err, ALX_FAILED_PRECONDITION,
                       "no master answers at %.200s: format and start it first, with this and all "
                       "other masters in its %s (--force adds it all the same)",
                       request->address, CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ADDRESSES);
    } else if (strcmp(neighbour->own_address, request->address) != 0) {
        /* It may be a member already, and one disk would get two votes. */
        (void)alx_fail(err, ALX_FAILED_PRECONDITION,
                       "the master at %.200s calls itself %.200s: use that name", request->address,
                       neighbour->own_address);
    } else if (neighbour->joined &&
               strcmp(neighbour->cluster_id, journal->identity.cluster_id) != 0) {
        (void)alx_fail(
            err, ALX_FAILED_PRECONDITION,
            "the journal of %.200s is of another cluster (%s): run 'alluxio formatJournal' "
            "there first",
            request->address, neighbour->cluster_id);
    }
    return err->code == ALX_OK;
}

/* Return true if this single master was renamed. Its entry must be updated before others join. */
static bool has_old_name(const struct journal *journal)
{
    const struct quorum_members *members = &journal->quorum.members;

    return journal->peers != NULL && members->count == 1 &&
           strcmp(members->all[0].address, journal->self.address) != 0;
}

static bool step_member_change(struct journal *journal, struct member_request *request,
                               struct alx_error *err)
{
    const struct quorum *quorum = &journal->quorum;

    if (request->index != 0) {
        if (quorum->role != QUORUM_LEADER) {
            (void)alx_fail(err, ALX_UNAVAILABLE, "this master is not the leader any more");
            return true;
        }
        return quorum->commit_index >= request->index;
    }
    if (quorum_leads(quorum) &&
        (quorum->members_index > quorum->commit_index || has_old_name(journal))) {
        return false; /* wait for the change in progress */
    }
    if (request->kind == REQUEST_REMOVE && !request->force && quorum_leads(quorum) &&
        !leaves_majority(quorum, request, err)) {
        return err->code != ALX_OK;
    }
    if (request->kind == REQUEST_ADD && quorum_leads(quorum) && !may_join(journal, request, err)) {
        return err->code != ALX_OK;
    }
    if (change_members(journal, request, err) != ALX_OK) {
        return true;
    }
    request->index = journal_log_last(&journal->log);
    LOG_INFO("event=masters_change %s=%s",
             request->kind == REQUEST_ADD      ? "add"
             : request->kind == REQUEST_REMOVE ? "remove"
                                               : "only",
             log_text(request->address));
    return false;
}

void journal_step_member_request(struct journal *journal)
{
    struct alx_error error;
    struct member_request *request;
    bool done;

    pthread_mutex_lock(&journal->mutex);
    request = journal->member_request;
    done = request == NULL || request->done;
    pthread_mutex_unlock(&journal->mutex);
    if (done) {
        return;
    }
    alx_error_clear(&error);
    if (!journal_is_usable(journal)) {
        (void)alx_fail(&error, ALX_UNAVAILABLE, "the journal is not open");
        done = true;
    } else {
        done = request->kind == REQUEST_TRANSFER ? step_transfer(journal, request, &error)
                                                 : step_member_change(journal, request, &error);
    }
    if (!done && journal_now_ms() >= request->end_ms) {
        (void)alx_fail(&error, ALX_DEADLINE_EXCEEDED,
                       request->kind == REQUEST_TRANSFER
                           ? "%s did not become the leader in time"
                           : "the other masters did not agree in time: %s",
                       request->address == NULL ? "the other master" : request->address);
        done = true;
    }
    if (done) {
        journal_publish_status(journal);
        pthread_mutex_lock(&journal->mutex);
        request->error = error;
        request->done = true;
        pthread_cond_broadcast(&journal->changed);
        pthread_mutex_unlock(&journal->mutex);
    }
}

/* ---------------------------------------------------------------- from the configuration */

/* Add a configured, formatted master that sent a hello and is not a member yet. This is how a
 * single master grows into a cluster. */
void journal_consider_member(struct journal *journal, const struct peer_identity *from)
{
    struct quorum_members members = journal->quorum.members;
    struct alx_error error;

    if (!quorum_leads(&journal->quorum) || quorum_members_find(&members, from->id) >= 0 ||
        quorum_members_find_address(&journal->configured, from->address) < 0 ||
        journal->quorum.members_index > journal->quorum.commit_index || has_old_name(journal)) {
        return;
    }
    if (quorum_members_add(&members, from->id, from->address, false, &error) == ALX_OK &&
        quorum_change(&journal->quorum, &members, journal_now_ms(), &error) == ALX_OK) {
        LOG_INFO("event=masters_change add=%s", log_text(from->address));
    } else {
        LOG_WARN("event=master_not_added master=%s error=\"%s\"", log_text(from->address),
                 log_text(error.message));
    }
}

void journal_follow_configuration(struct journal *journal)
{
    struct quorum_members members = journal->quorum.members;
    struct alx_error error;
    uint64_t id = journal->identity.raft_id;

    if (!quorum_leads(&journal->quorum) || !has_old_name(journal)) {
        return;
    }
    quorum_members_remove(&members, 0);
    if (quorum_members_add(&members, id, journal->self.address, true, &error) != ALX_OK ||
        quorum_change(&journal->quorum, &members, journal_now_ms(), &error) != ALX_OK) {
        LOG_WARN("event=master_not_renamed error=\"%s\" action=retry", log_text(error.message));
    }
}

enum alx_code journal_check_members(const struct journal *journal,
                                    const struct quorum_members *members, struct alx_error *err)
{
    int self = quorum_members_find(members, journal->identity.raft_id);

    if (members->count > 1 && journal->peers == NULL) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "the journal in %s is that of %zu masters (%s, ...), but "
                        "alluxio.master.embedded.journal.addresses names this one alone",
                        journal->paths.folder, members->count, members->all[0].address);
    }
    if (members->count > 1 && self >= 0 &&
        strcmp(members->all[self].address, journal->self.address) != 0) {
        return alx_fail(
            err, ALX_FAILED_PRECONDITION,
            "the journal in %s is that of the master %.200s, but this one is %.200s: "
            "give it its old name again; or run 'alluxio raft remove %.200s' on another master, "
            "'alluxio formatJournal' here, and add it by its new name",
            journal->paths.folder, members->all[self].address, journal->self.address,
            members->all[self].address);
    }
    return ALX_OK;
}
