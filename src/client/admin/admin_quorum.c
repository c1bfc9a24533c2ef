/* Querying and changing the quorum of masters. All masters are queried in parallel, so a dead one
 * delays no other, and no leader is needed. The member list of the leader (or of the most
 * up-to-date master) is merged with each master's own report. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "alluxd/master.pb-c.h"
#include "alluxio/journal_master.pb-c.h"
#include "alluxio/meta_master.pb-c.h"
#include "client/admin/admin.h"
#include "client/meta/fs_internal.h"
#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/messages.h"

#define QUORUM_TIMEOUT_MS 3000u /* the default of alx_admin_quorum() */
#define CONTROL "/alluxd.master.MasterControl/"
#define JOURNAL "/alluxio.grpc.journal.JournalMasterClientService/"
#define MEMBERS_MAX 128u /* masters that replied, plus members that did not */
#define ARENA_BYTES (4u << 20)
#define CHECKPOINT_MS 60000 /* without any response */

/* --- Querying all masters --- */

struct query_group {
    pthread_mutex_t lock;
    pthread_cond_t ended;
    size_t running;
};

struct query {
    struct rpc_request request;
    struct query_group *query_group;
    struct arena *arena;
    const Alluxd__Master__GetMasterReply *reply; /* NULL: see request.error */
    uint64_t began_ns;
    int64_t round_trip_us;
};

static void query_done(struct rpc_request *request)
{
    struct query *query = container_of(request, struct query, request);
    struct query_group *query_group = query->query_group;

    query->round_trip_us = (int64_t)((clock_mono_ns(clock_real()) - query->began_ns) / 1000);
    if (request->error.code == ALX_OK) {
        query->reply = alluxd__master__get_master_reply__unpack(
            arena_protobuf(query->arena), request->reply.length_bytes, request->reply.data);
        if (query->reply == NULL) {
            (void)alx_fail(&request->error, ALX_INTERNAL, "GetMaster: the reply is malformed");
        }
    }
    pthread_mutex_lock(&query_group->lock);
    query_group->running--;
    pthread_cond_signal(&query_group->ended);
    pthread_mutex_unlock(&query_group->lock);
}

static void query_all(struct alx_fs *fs, struct query *queries, size_t count, uint32_t timeout_ms)
{
    struct query_group query_group = {
        .lock = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER, .running = count};

    for (size_t i = 0; i < count; i++) {
        struct query *query = &queries[i];

        query->request = (struct rpc_request){
            .path = CONTROL "GetMaster", .timeout_ms = timeout_ms, .done = query_done};
        query->query_group = &query_group;
        query->reply = NULL;
        arena_reset(query->arena);
        query->began_ns = clock_mono_ns(clock_real());
        rpc_channel_call(master_channel_at(fs->master, i), &query->request);
    }
    pthread_mutex_lock(&query_group.lock);
    while (query_group.running > 0) {
        pthread_cond_wait(&query_group.ended, &query_group.lock);
    }
    pthread_mutex_unlock(&query_group.lock);
}

/* --- Merging the replies --- */

struct quorum_holder {
    struct alx_quorum quorum;
    struct query *queries; /* their arenas hold the strings */
    size_t query_count;
    struct arena *arena; /* for the rest */
    struct alx_member members[MEMBERS_MAX];
};

void alx_quorum_free(struct alx_quorum *quorum)
{
    struct quorum_holder *holder;

    if (quorum == NULL) {
        return;
    }
    holder = container_of(quorum, struct quorum_holder, quorum);
    for (size_t i = 0; i < holder->query_count; i++) {
        arena_free(holder->queries[i].arena);
    }
    free(holder->queries);
    arena_free(holder->arena);
    free(holder);
}

/* Rank a reply as a source of the member list: the leader is best, a foreign master worst. */
static int rank_reply(const Alluxd__Master__GetMasterReply *reply)
{
    const char *state = text_or_empty(reply->state);

    return strcmp(state, "LEADER") == 0 ? 2 : strcmp(state, "FOREIGN") == 0 ? 0 : 1;
}

/* Choose the source of the member list: the leader of the newest term, else the longest log. */
static const Alluxd__Master__GetMasterReply *choose_witness(const struct quorum_holder *holder)
{
    const Alluxd__Master__GetMasterReply *best = NULL;

    for (size_t i = 0; i < holder->query_count; i++) {
        const Alluxd__Master__GetMasterReply *reply = holder->queries[i].reply;
        int better;

        if (reply == NULL || (reply->n_members == 0 && rank_reply(reply) != 0)) {
            continue;
        }
        better = best == NULL ? 1 : rank_reply(reply) - rank_reply(best);
        if (better > 0 ||
            (better == 0 && (reply->term > best->term || (reply->term == best->term &&
                                                          reply->last_index > best->last_index)))) {
            best = reply;
        }
    }
    return best;
}

static struct alx_member *add_member(struct quorum_holder *holder, const char *address)
{
    struct alx_member *member = &holder->members[holder->quorum.member_count];

    if (holder->quorum.member_count + 1 < MEMBERS_MAX) {
        holder->quorum.member_count++; /* on overflow the last slot is reused */
    }
    *member = (struct alx_member){.address = address,
                                  .client_address = "",
                                  .priority = 1,
                                  .error = "alluxio.master.rpc.addresses does not name it",
                                  .state = "UNKNOWN",
                                  .state_error = "",
                                  .version = "",
                                  .cluster_id = ""};
    return member;
}

static struct alx_member *member_of(struct quorum_holder *holder, const char *address)
{
    for (size_t i = 0; i < holder->quorum.member_count; i++) {
        if (strcmp(holder->members[i].address, address) == 0) {
            return &holder->members[i];
        }
    }
    return add_member(holder, address);
}

static void add_members(struct quorum_holder *holder, const Alluxd__Master__GetMasterReply *from)
{
    for (size_t i = 0; i < from->n_members; i++) {
        const Alluxd__Master__Member *wire = from->members[i];
        struct alx_member *member = add_member(holder, text_or_empty(wire->address));

        member->member = true;
        member->voter = wire->voter;
        member->leader = wire->leader;
        member->reachable = wire->reachable;
        member->priority = wire->priority;
        member->lag = wire->match_index != 0 && from->last_index > wire->match_index
                          ? from->last_index - wire->match_index
                          : 0;
        holder->quorum.voters += wire->voter != 0;
        holder->quorum.voters_reachable += wire->voter && wire->reachable;
        if (wire->leader) {
            holder->quorum.leader = member->address;
        }
    }
}

static void apply_reply(struct alx_member *member, const struct query *query,
                        const char *cluster_id)
{
    const Alluxd__Master__GetMasterReply *reply = query->reply;

    member->error = NULL;
    member->state = text_or_empty(reply->state);
    member->state_error = text_or_empty(reply->error);
    member->fresh = reply->fresh;
    member->paused = reply->paused;
    member->round_trip_us = query->round_trip_us;
    member->term = reply->term;
    member->last_index = reply->last_index;
    member->committed_index = reply->committed_index;
    member->applied_index = reply->applied_index;
    member->checkpoint_index = reply->checkpoint_index;
    member->checkpoint_bytes = reply->checkpoint_bytes;
    member->checkpoint_time_ms = reply->checkpoint_ms;
    member->free_bytes = reply->free_bytes;
    member->version = text_or_empty(reply->version);
    member->cluster_id = text_or_empty(reply->cluster_id);
    member->foreign = strcmp(member->state, "FOREIGN") == 0 ||
                      (!member->fresh && strcmp(member->cluster_id, cluster_id) != 0);
}

static bool is_on_host_of(const char *address, const char *other)
{
    const char *port = strrchr(other, ':');

    return port != NULL && strncmp(address, other, (size_t)(port + 1 - other)) == 0;
}

/* Find the member for a master that did not reply. @witness may know the member at @client_address.
 * Otherwise guess a member on the same host whose client address is unknown. */
static struct alx_member *silent_member(struct quorum_holder *holder,
                                        const Alluxd__Master__GetMasterReply *witness,
                                        const char *client_address)
{
    struct alx_member *neighbour = NULL;

    for (size_t i = 0; i < witness->n_members; i++) {
        const Alluxd__Master__Member *wire = witness->members[i];
        struct alx_member *member = member_of(holder, text_or_empty(wire->address));

        if (member->client_address[0] != '\0') {
            continue; /* already matched */
        }
        if (strcmp(text_or_empty(wire->client_address), client_address) == 0) {
            return member;
        }
        if (wire->client_address == NULL && is_on_host_of(member->address, client_address)) {
            neighbour = member;
        }
    }
    return neighbour == NULL ? add_member(holder, "") : neighbour;
}

static void merge_replies(struct alx_fs *fs, struct quorum_holder *holder,
                          const Alluxd__Master__GetMasterReply *witness, bool answered)
{
    for (size_t i = 0; i < holder->query_count; i++) {
        const struct query *query = &holder->queries[i];
        struct master_address at = master_address_at(fs->master, i);
        const char *client_address;
        struct alx_member *member;

        if ((query->reply != NULL) != answered) {
            continue;
        }
        client_address =
            text_or_empty(arena_printf(holder->arena, "%s:%u", at.host, (unsigned)at.port));
        member = answered ? member_of(holder, text_or_empty(query->reply->address))
                          : silent_member(holder, witness, client_address);
        if (answered) {
            apply_reply(member, query, holder->quorum.cluster_id);
        } else {
            member->error = query->request.error.message;
        }
        member->client_address = client_address;
    }
}

/* Return a master's clock offset, assuming that it read its clock halfway through the round
 * trip. */
static int64_t clock_of(const struct query *query)
{
    return query->reply->wall_ms -
           (int64_t)(query->began_ns / 1000000 + (uint64_t)query->round_trip_us / 2000);
}

static int compare_times(const void *a, const void *b)
{
    int64_t left = *(const int64_t *)a, right = *(const int64_t *)b;

    return (left > right) - (left < right);
}

/* Compare each clock with the median of the others, so that the wrong one of three stands out. */
static void compare_clocks(struct quorum_holder *holder)
{
    struct alx_member *members[CONF_MASTERS_MAX];
    int64_t clocks[CONF_MASTERS_MAX], others[CONF_MASTERS_MAX];
    size_t count = 0;

    for (size_t i = 0; i < holder->query_count; i++) {
        const Alluxd__Master__GetMasterReply *reply = holder->queries[i].reply;

        if (reply != NULL && reply->has_wall_ms) {
            members[count] = member_of(holder, text_or_empty(reply->address));
            clocks[count] = clock_of(&holder->queries[i]);
            count += !members[count]->foreign;
        }
    }
    for (size_t i = 0; count > 1 && i < count; i++) {
        int64_t low, high;

        memcpy(others, clocks, i * sizeof(clocks[0]));
        memcpy(&others[i], &clocks[i + 1], (count - i - 1) * sizeof(clocks[0]));
        qsort(others, count - 1, sizeof(others[0]), compare_times);
        low = others[(count - 2) / 2];
        high = others[(count - 1) / 2];
        members[i]->clock_ahead_ms = clocks[i] < low    ? clocks[i] - low
                                     : clocks[i] > high ? clocks[i] - high
                                                        : 0;
    }
}

static enum alx_code new_holder(struct alx_fs *fs, struct quorum_holder **out,
                                struct alx_error *err)
{
    struct quorum_holder *holder = calloc(1, sizeof(*holder));
    size_t count = master_count(fs->master); /* it may grow meanwhile */
    bool made = holder != NULL;

    if (made) {
        holder->arena = arena_new(ARENA_BYTES);
        holder->queries = calloc(count, sizeof(*holder->queries));
        made = holder->arena != NULL && holder->queries != NULL;
        holder->query_count = holder->queries == NULL ? 0 : count;
    }
    for (size_t i = 0; made && i < holder->query_count; i++) {
        holder->queries[i].arena = arena_new(ARENA_BYTES);
        made = holder->queries[i].arena != NULL;
    }
    if (!made) {
        alx_quorum_free(holder == NULL ? NULL : &holder->quorum);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    *out = holder;
    return ALX_OK;
}

static bool has_answered(const struct quorum_holder *holder, const char *address)
{
    for (size_t i = 0; i < holder->query_count; i++) {
        const Alluxd__Master__GetMasterReply *reply = holder->queries[i].reply;

        if (reply != NULL && strcmp(text_or_empty(reply->address), address) == 0) {
            return true;
        }
    }
    return false;
}

/* Add the members that the configuration lacks, at the addresses that other masters report. Returns
 * true if there were any. */
static bool learn_members(struct alx_fs *fs, const struct quorum_holder *holder)
{
    const Alluxd__Master__GetMasterReply *witness = choose_witness(holder);
    bool learned = false;

    for (size_t i = 0; witness != NULL && i < witness->n_members; i++) {
        const Alluxd__Master__Member *member = witness->members[i];
        struct conf_master at;
        struct alx_error ignored; /* it is then reported as not configured */

        if (member->client_address != NULL &&
            !has_answered(holder, text_or_empty(member->address)) &&
            conf_parse_master("GetMaster", member->client_address, &at, &ignored) == ALX_OK) {
            learned |= master_link_add(fs->master, &at);
        }
    }
    return learned;
}

static enum alx_code query_and_discover(struct alx_fs *fs, uint32_t timeout_ms,
                                        struct quorum_holder **out, struct alx_error *err)
{
    struct quorum_holder *holder = NULL;
    bool learned;

    do {
        enum alx_code code = new_holder(fs, &holder, err);

        if (code != ALX_OK) {
            return code;
        }
        query_all(fs, holder->queries, holder->query_count, timeout_ms);
        learned = learn_members(fs, holder);
        if (learned) {
            alx_quorum_free(&holder->quorum);
        }
    } while (learned);
    *out = holder;
    return ALX_OK;
}

enum alx_code alx_admin_quorum(struct alx_fs *fs, uint32_t timeout_ms,
                               struct alx_quorum **out_quorum, struct alx_error *err)
{
    const Alluxd__Master__GetMasterReply *witness;
    struct quorum_holder *holder = NULL;
    enum alx_code code;

    timeout_ms = timeout_ms != 0 ? timeout_ms : QUORUM_TIMEOUT_MS;
    code = query_and_discover(fs, timeout_ms, &holder, err);
    if (code != ALX_OK) {
        return code;
    }
    if (choose_witness(holder) != NULL) {
        /* Query again: the first round trip included connecting. */
        query_all(fs, holder->queries, holder->query_count, timeout_ms);
    }
    witness = choose_witness(holder);
    if (witness == NULL && holder->queries[0].reply != NULL) {
        alx_quorum_free(&holder->quorum);
        return alx_fail(err, ALX_UNAVAILABLE,
                        "no master can list the members: they are starting, or their journals have "
                        "failed (see alluxio status)");
    }
    if (witness == NULL) {
        *err = holder->queries[0].request.error;
        alx_quorum_free(&holder->quorum);
        err->code = ALX_UNAVAILABLE;
        return alx_wrap(err, "no master answers");
    }
    holder->quorum.cluster_id = text_or_empty(witness->cluster_id);
    holder->quorum.leader = "";
    holder->quorum.members = holder->members;
    add_members(holder, witness);
    merge_replies(fs, holder, witness,
                  true); /* first, so that the others get the remaining members */
    merge_replies(fs, holder, witness, false);
    compare_clocks(holder);
    *out_quorum = &holder->quorum;
    return ALX_OK;
}

/* --- The leader --- */

enum alx_code alx_admin_member_add(struct alx_fs *fs, const char *address, bool force,
                                   struct alx_error *err)
{
    Alluxd__Master__MemberRequest request = ALLUXD__MASTER__MEMBER_REQUEST__INIT;

    request.address = (char *)(uintptr_t)address; /* protobuf-c fields are not const */
    request.has_force = 1;
    request.force = force;
    return fs_call_only(fs, CONTROL "AddMember", &request.base, err);
}

/* Use Alluxio's RPC, which removes only unreachable masters. */
static enum alx_code remove_if_unreachable(struct alx_fs *fs, const char *address,
                                           struct alx_error *err)
{
    Alluxio__Grpc__Journal__RemoveQuorumServerPRequest request =
        ALLUXIO__GRPC__JOURNAL__REMOVE_QUORUM_SERVER_PREQUEST__INIT;
    Alluxio__Grpc__NetAddress server = ALLUXIO__GRPC__NET_ADDRESS__INIT;
    const char *colon = strrchr(address, ':');
    char host[300];

    if (colon == NULL || (size_t)(colon - address) >= sizeof(host)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%.300s is not host:port", address);
    }
    (void)snprintf(host, sizeof(host), "%.*s", (int)(colon - address), address);
    server.host = host;
    server.has_rpcport = 1;
    server.rpcport = (int32_t)strtol(colon + 1, NULL, 10);
    request.serveraddress = &server;
    return fs_call_only(fs, JOURNAL "RemoveQuorumServer", &request.base, err);
}

enum alx_code alx_admin_member_remove(struct alx_fs *fs, const char *address,
                                      enum alx_removal removal, struct alx_error *err)
{
    Alluxd__Master__MemberRequest request = ALLUXD__MASTER__MEMBER_REQUEST__INIT;

    if (removal == ALX_REMOVE_IF_UNREACHABLE) {
        return remove_if_unreachable(fs, address, err);
    }
    request.address = (char *)(uintptr_t)address;
    request.has_force = 1;
    request.force = removal == ALX_REMOVE_FORCE;
    return fs_call_only(fs, CONTROL "RemoveMember", &request.base, err);
}

enum alx_code alx_admin_member_priority(struct alx_fs *fs, const char *address, int32_t priority,
                                        struct alx_error *err)
{
    Alluxd__Master__SetPriorityRequest request = ALLUXD__MASTER__SET_PRIORITY_REQUEST__INIT;

    request.address = (char *)(uintptr_t)address;
    request.has_priority = 1;
    request.priority = priority;
    return fs_call_only(fs, CONTROL "SetPriority", &request.base, err);
}

enum alx_code alx_admin_transfer(struct alx_fs *fs, const char *from, const char *to,
                                 bool *out_reset, struct alx_error *err)
{
    Alluxd__Master__TransferRequest request = ALLUXD__MASTER__TRANSFER_REQUEST__INIT;
    struct arena *arena = NULL;
    const Alluxd__Master__TransferReply *reply = NULL;
    enum alx_code code;

    request.from = (char *)(uintptr_t)from;
    request.to = (char *)(uintptr_t)to;
    code = fs_call(fs, CONTROL "TransferLeadership", &request.base,
                   &alluxd__master__transfer_reply__descriptor, &arena, &reply, err);
    if (code == ALX_OK) {
        *out_reset = reply->priorities_reset != 0;
    }
    arena_free(arena);
    return code;
}

enum alx_code alx_admin_reset_priorities(struct alx_fs *fs, struct alx_error *err)
{
    Alluxio__Grpc__Journal__ResetPrioritiesPRequest request =
        ALLUXIO__GRPC__JOURNAL__RESET_PRIORITIES_PREQUEST__INIT;

    return fs_call_only(fs, JOURNAL "ResetPriorities", &request.base, err);
}

enum alx_code alx_admin_checkpoint(struct alx_fs *fs, char *out_host, size_t out_bytes,
                                   struct alx_error *err)
{
    Alluxio__Grpc__Meta__CheckpointPOptions request =
        ALLUXIO__GRPC__META__CHECKPOINT_POPTIONS__INIT;
    struct arena *arena = NULL;
    const Alluxio__Grpc__Meta__CheckpointPResponse *reply = NULL;
    enum alx_code code =
        fs_call(fs, "/alluxio.grpc.meta.MetaMasterClientService/Checkpoint", &request.base,
                &alluxio__grpc__meta__checkpoint_presponse__descriptor, &arena, &reply, err);

    if (code == ALX_OK) {
        (void)snprintf(out_host, out_bytes, "%s", text_or_empty(reply->masterhostname));
    }
    arena_free(arena);
    return code;
}

/* --- One master --- */

/* Call @member. @reply_type, @arena and @out_reply are NULL to discard the reply. */
static enum alx_code call_member(struct alx_fs *fs, const struct alx_member *member,
                                 const char *path, const ProtobufCMessage *message,
                                 const ProtobufCMessageDescriptor *reply_type, struct arena *arena,
                                 ProtobufCMessage **out_reply, struct alx_error *err)
{
    struct deadline deadline;

    for (size_t i = 0; i < master_count(fs->master); i++) {
        struct master_address at = master_address_at(fs->master, i);
        char address[320];

        (void)snprintf(address, sizeof(address), "%s:%u", at.host, (unsigned)at.port);
        if (strcmp(address, member->client_address) == 0) {
            fs_start_deadline(fs, &deadline, CHECKPOINT_MS);
            return master_call_one(fs->master, i, &deadline, path, message, reply_type, arena,
                                   out_reply, err);
        }
    }
    return alx_fail(err, ALX_UNAVAILABLE, "%s: alluxio.master.rpc.addresses does not name it",
                    member->address);
}

enum alx_code alx_admin_member_pause(struct alx_fs *fs, const struct alx_member *member,
                                     bool paused, struct alx_error *err)
{
    Alluxd__Master__PauseRequest request = ALLUXD__MASTER__PAUSE_REQUEST__INIT;

    request.has_paused = 1;
    request.paused = paused;
    return call_member(fs, member, CONTROL "PauseElections", &request.base, NULL, NULL, NULL, err);
}

enum alx_code alx_admin_member_checkpoint(struct alx_fs *fs, const struct alx_member *member,
                                          struct alx_checkpoint *out, struct alx_error *err)
{
    Alluxd__Master__TakeCheckpointRequest request = ALLUXD__MASTER__TAKE_CHECKPOINT_REQUEST__INIT;
    struct arena *arena = arena_new(ARENA_BYTES);
    ProtobufCMessage *message = NULL;
    enum alx_code code =
        arena == NULL
            ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory")
            : call_member(fs, member, CONTROL "TakeCheckpoint", &request.base,
                          &alluxd__master__take_checkpoint_reply__descriptor, arena, &message, err);

    if (code == ALX_OK) {
        const Alluxd__Master__TakeCheckpointReply *reply = (const void *)message;

        *out = (struct alx_checkpoint){.index = reply->index, .bytes = reply->bytes};
    }
    arena_free(arena);
    return code;
}
