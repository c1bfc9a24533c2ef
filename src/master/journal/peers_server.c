/* MasterQuorumService. Requests become messages for the journal's thread, except for checkpoint
 * reads, which are served here. */
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/crc32c.h"
#include "common/base/io.h"
#include "common/base/limits.h"
#include "master/journal/peers_internal.h"

#define PATH(method) "/alluxd.quorum.MasterQuorumService/" method
#define STOP_GRACE_MS 100u

struct peers_server {
    const struct peers_options *options;
    struct rpc_server *rpc;
};

/* ---------------------------------------------------------------- requests */

static bool copy_text(char *out, size_t bytes, const char *text)
{
    return snprintf(out, bytes, "%s", text == NULL ? "" : text) < (int)bytes;
}

/* Validate a list of cluster ids, which will be written to disk. */
static bool are_ids(const char *text)
{
    return text[strspn(text, "0123456789abcdef-,")] == '\0';
}

void peers_fill_sender(const struct peer_identity *from, Alluxd__Quorum__Sender *out)
{
    alluxd__quorum__sender__init(out);
    out->has_id = 1;
    out->id = from->id;
    out->address = (char *)(uintptr_t)from->address; /* protobuf-c fields are not const */
    out->client_address = (char *)(uintptr_t)from->client_address;
    out->cluster_id = (char *)(uintptr_t)from->cluster_id;
    out->replaces = (char *)(uintptr_t)from->replaces;
    out->has_served = 1;
    out->served = from->served;
}

bool peers_parse_sender(const Alluxd__Quorum__Sender *wire, struct peer_identity *out)
{
    out->served = wire->served != 0;
    return copy_text(out->address, sizeof(out->address), wire->address) &&
           copy_text(out->client_address, sizeof(out->client_address), wire->client_address) &&
           copy_text(out->cluster_id, sizeof(out->cluster_id), wire->cluster_id) &&
           copy_text(out->replaces, sizeof(out->replaces), wire->replaces) &&
           are_ids(out->cluster_id) && are_ids(out->replaces);
}

void peers_fill_claim(const struct cluster_claim *from, Alluxd__Quorum__Claim *out)
{
    alluxd__quorum__claim__init(out);
    out->has_joined = out->has_led = out->has_voters = out->has_length = 1;
    out->joined = from->joined;
    out->led = from->led;
    out->voters = from->voters;
    out->length = from->length;
    out->has_loading = 1;
    out->loading = from->loading;
}

struct cluster_claim peers_parse_claim(const Alluxd__Quorum__Claim *wire,
                                       const struct peer_identity *from)
{
    struct cluster_claim claim = {
        .id = from->cluster_id, .replaces = from->replaces, .served = from->served};

    if (wire != NULL) {
        claim.joined = wire->joined != 0;
        claim.led = wire->led != 0;
        claim.voters = wire->voters;
        claim.length = wire->length;
        claim.loading = wire->loading != 0;
    }
    return claim;
}

/* Create the message for a request. Fails the call and returns NULL if the sender is invalid. */
static struct peer_message *request_new(struct rpc_call *call, enum peer_kind kind,
                                        const Alluxd__Quorum__Sender *from,
                                        const struct alx_error *error)
{
    struct peer_message *message = from == NULL ? NULL : calloc(1, sizeof(*message));

    if (from == NULL && error != NULL) {
        rpc_call_fail(call, error);
        return NULL;
    }
    if (message == NULL || from->id == 0 || !peers_parse_sender(from, &message->from)) {
        rpc_call_fail_with(call, ALX_INVALID_ARGUMENT,
                           "the request does not identify the sending master");
        free(message);
        return NULL;
    }
    message->kind = kind;
    message->from.id = from->id;
    message->call = call;
    return message;
}

static void deliver(const struct peers_server *server, struct peer_message *message)
{
    server->options->deliver(server->options->context, message);
}

static void on_hello(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct alx_error err;
    const Alluxd__Quorum__HelloRequest *wire = (const void *)rpc_call_unpack(
        call, &alluxd__quorum__hello_request__descriptor, request, &err);
    struct peer_message *message =
        request_new(call, PEER_HELLO, wire == NULL ? NULL : wire->from, wire == NULL ? &err : NULL);

    if (message != NULL) {
        message->hello.claim = peers_parse_claim(wire->claim, &message->from);
        deliver(service, message);
    }
}

static void on_vote(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct alx_error err;
    const Alluxd__Quorum__VoteRequest *wire = (const void *)rpc_call_unpack(
        call, &alluxd__quorum__vote_request__descriptor, request, &err);
    struct peer_message *message =
        request_new(call, PEER_VOTE, wire == NULL ? NULL : wire->from, wire == NULL ? &err : NULL);

    if (message != NULL) {
        message->vote = (struct vote_request){
            .term = wire->term,
            .last_index = wire->last_index,
            .last_term = wire->last_term,
            .probe = wire->probe != 0,
            .transfer = wire->transfer != 0,
        };
        deliver(service, message);
    }
}

/* Copy the entries, which must outlast the call. Returns false if out of memory or one is
 * invalid. */
static bool copy_entries(const Alluxd__Quorum__AppendRequest *wire, struct append_request *out)
{
    out->entries = calloc(wire->n_entries + 1, sizeof(*out->entries));
    for (size_t i = 0; out->entries != NULL && i < wire->n_entries; i++) {
        const Alluxd__Quorum__Entry *from = wire->entries[i];
        struct log_entry *entry = &out->entries[i];

        if (from->data.len == 0 || from->data.len > LIMIT_JOURNAL_ENTRY_BYTES || from->term == 0 ||
            from->kind < LOG_COMMANDS || from->kind > LOG_MEMBERS) {
            return false;
        }
        *entry = (struct log_entry){.term = from->term,
                                    .kind = (enum log_kind)from->kind,
                                    .bytes = (uint32_t)from->data.len,
                                    .data = malloc(from->data.len)};
        out->count = i + 1;
        if (entry->data == NULL) {
            return false;
        }
        memcpy(entry->data, from->data.data, from->data.len);
    }
    return out->entries != NULL;
}

static void on_append(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct alx_error err;
    const Alluxd__Quorum__AppendRequest *wire = (const void *)rpc_call_unpack(
        call, &alluxd__quorum__append_request__descriptor, request, &err);
    struct peer_message *message = request_new(call, PEER_APPEND, wire == NULL ? NULL : wire->from,
                                               wire == NULL ? &err : NULL);

    if (message == NULL) {
        return;
    }
    message->append = (struct append_request){
        .term = wire->term,
        .previous_index = wire->previous_index,
        .previous_term = wire->previous_term,
        .commit_index = wire->commit_index,
        .promise_ms = wire->promise_ms,
        .join = wire->join,
    };
    if (copy_entries(wire, &message->append)) {
        deliver(service, message);
    } else {
        peer_message_free(message, NULL);
    }
}

static void on_offer(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct alx_error err;
    const Alluxd__Quorum__OfferCheckpointRequest *wire = (const void *)rpc_call_unpack(
        call, &alluxd__quorum__offer_checkpoint_request__descriptor, request, &err);
    struct peer_message *message =
        request_new(call, PEER_OFFER, wire == NULL ? NULL : wire->from, wire == NULL ? &err : NULL);

    if (message == NULL) {
        return;
    }
    message->offer = (struct peer_offer){
        .offer = {.term = wire->term,
                  .index = wire->index,
                  .index_term = wire->index_term,
                  .promise_ms = wire->promise_ms},
        .checkpoint = {.applied_index = wire->index, .bytes = wire->bytes, .crc = wire->crc32c},
        .members_index = wire->members_index,
    };
    if (quorum_members_unpack(wire->members.data, wire->members.len, &message->offer.members,
                              &err) == ALX_OK) {
        deliver(service, message);
    } else {
        peer_message_free(message, &err);
    }
}

static void on_elect(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct alx_error err;
    const Alluxd__Quorum__ElectRequest *wire = (const void *)rpc_call_unpack(
        call, &alluxd__quorum__elect_request__descriptor, request, &err);
    struct peer_message *message =
        request_new(call, PEER_ELECT, wire == NULL ? NULL : wire->from, wire == NULL ? &err : NULL);

    if (message != NULL) {
        message->term = wire->term;
        deliver(service, message);
    }
}

/* ---------------------------------------------------------------- checkpoints */

static enum alx_code read_piece(const struct peers_server *server, uint64_t index, uint64_t offset,
                                uint8_t *data, size_t *out_bytes, struct alx_error *err)
{
    char name[CHECKPOINT_NAME_BYTES];
    char path[PATH_MAX];
    ssize_t got;
    int fd;

    checkpoint_name(index, name);
    (void)snprintf(path, sizeof(path), "%s/%s", server->options->checkpoints, name);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return alx_from_errno(err, errno, "reading %s", name);
    }
    got = io_read(fd, data, PEER_PIECE_BYTES, offset);
    (void)close(fd); /* read-only */
    if (got < 0) {
        return alx_from_errno(err, errno, "reading %s", name);
    }
    *out_bytes = (size_t)got;
    return ALX_OK;
}

/* Blocks the loop. That is acceptable: a master that serves a checkpoint gets no urgent
 * requests. */
static void on_read_checkpoint(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct alx_error err;
    const Alluxd__Quorum__ReadCheckpointRequest *wire = (const void *)rpc_call_unpack(
        call, &alluxd__quorum__read_checkpoint_request__descriptor, request, &err);
    Alluxd__Quorum__ReadCheckpointReply reply = ALLUXD__QUORUM__READ_CHECKPOINT_REPLY__INIT;
    uint8_t *data = arena_alloc(rpc_call_arena(call), PEER_PIECE_BYTES);

    if (wire != NULL && data == NULL) {
        (void)alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "out of memory for a checkpoint");
    }
    if (wire == NULL || data == NULL ||
        read_piece(service, wire->index, wire->offset, data, &reply.data.len, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    reply.has_data = reply.has_crc32c = 1;
    reply.data.data = data;
    reply.crc32c = crc32c(0, data, reply.data.len);
    rpc_call_reply(call, &reply.base);
}

/* ---------------------------------------------------------------- replies */

static void reply_append(struct peer_message *message)
{
    const struct append_reply *from = &message->append_reply;
    Alluxd__Quorum__AppendReply reply = ALLUXD__QUORUM__APPEND_REPLY__INIT;

    reply.has_term = reply.has_accepted = reply.has_fresh = 1;
    reply.has_busy = reply.has_index = reply.has_settled = reply.has_no_room = 1;
    reply.term = from->term;
    reply.accepted = from->accepted;
    reply.fresh = from->fresh;
    reply.busy = from->busy;
    reply.index = from->index;
    reply.settled = from->settled;
    reply.no_room = from->no_room;
    rpc_call_reply(message->call, &reply.base);
}

static void reply_vote(struct peer_message *message)
{
    Alluxd__Quorum__VoteReply reply = ALLUXD__QUORUM__VOTE_REPLY__INIT;

    reply.has_term = reply.has_granted = 1;
    reply.term = message->vote_reply.term;
    reply.granted = message->vote_reply.granted;
    rpc_call_reply(message->call, &reply.base);
}

static void reply_hello(struct peer_message *message)
{
    Alluxd__Quorum__HelloReply reply = ALLUXD__QUORUM__HELLO_REPLY__INIT;
    Alluxd__Quorum__Sender self;
    Alluxd__Quorum__Claim claim;

    peers_fill_sender(message->hello.self, &self);
    peers_fill_claim(&message->hello.claim, &claim);
    reply.has_empty = reply.has_members_hash = 1;
    reply.empty = message->hello.empty;
    reply.members_hash = message->hello.members_hash;
    reply.from = &self;
    reply.claim = &claim;
    rpc_call_reply(message->call, &reply.base);
}

void peer_message_reply(struct peer_message *message)
{
    Alluxd__Quorum__ElectReply elect = ALLUXD__QUORUM__ELECT_REPLY__INIT;

    switch (message->kind) {
    case PEER_HELLO:
        reply_hello(message);
        break;
    case PEER_VOTE:
        reply_vote(message);
        break;
    case PEER_APPEND:
    case PEER_OFFER:
        reply_append(message);
        break;
    case PEER_ELECT:
    default:
        rpc_call_reply(message->call, &elect.base);
        break;
    }
    message->call = NULL;
    peer_message_free(message, NULL);
}

void peer_message_free(struct peer_message *message, const struct alx_error *error)
{
    struct alx_error unavailable;

    if (message->call != NULL) {
        (void)alx_fail(&unavailable, ALX_UNAVAILABLE, "this master cannot reply at the moment");
        rpc_call_fail(message->call, error == NULL ? &unavailable : error);
    }
    for (size_t i = 0; i < message->append.count; i++) {
        free(message->append.entries[i].data);
    }
    free(message->append.entries);
    free(message);
}

/* ---------------------------------------------------------------- start and stop */

static const struct rpc_method methods[] = {
    {.path = PATH("Hello"), .caller = RPC_CALLER_ANYONE, .on_unary = on_hello},
    {.path = PATH("Vote"), .caller = RPC_CALLER_ANYONE, .on_unary = on_vote},
    {.path = PATH("Append"), .caller = RPC_CALLER_ANYONE, .on_unary = on_append},
    {.path = PATH("OfferCheckpoint"), .caller = RPC_CALLER_ANYONE, .on_unary = on_offer},
    {.path = PATH("ReadCheckpoint"), .caller = RPC_CALLER_ANYONE, .on_unary = on_read_checkpoint},
    {.path = PATH("Elect"), .caller = RPC_CALLER_ANYONE, .on_unary = on_elect},
    {.path = NULL},
};

enum alx_code peers_server_start(const struct peers_options *options, struct peers_server **out,
                                 struct alx_error *err)
{
    struct peers_server *server = calloc(1, sizeof(*server));
    struct rpc_server_options rpc = {.name = "quorum", .loops = 1};
    struct rpc_address address = {
        .host = conf_string(options->conf, CONF_ALLUXIO_MASTER_BIND_HOST),
        .port = options->port,
    };
    enum alx_code code;

    if (server == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the masters' connections");
    }
    server->options = options;
    code = rpc_server_new(&rpc, &server->rpc, err);
    if (code == ALX_OK) {
        rpc_server_add(server->rpc, methods, server);
        code = rpc_server_listen(server->rpc, &address, NULL, err);
    }
    if (code != ALX_OK) {
        peers_server_stop(server);
        return alx_wrap(err, "the port for the other masters");
    }
    *out = server;
    return ALX_OK;
}

void peers_server_stop(struct peers_server *server)
{
    if (server == NULL) {
        return;
    }
    if (server->rpc != NULL) {
        rpc_server_stop(server->rpc, STOP_GRACE_MS);
        rpc_server_free(server->rpc);
    }
    free(server);
}
