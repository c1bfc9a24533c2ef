/* Calls to the other masters.
 *
 * peers_append() and the like pack the request, start_call() sends it, and call_done() delivers one
 * message, with or without a reply. Only peers_read_checkpoint() blocks. */
#include "master/journal/peers.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/cond.h"
#include "common/base/crc32c.h"
#include "common/rpc/client/client.h"
#include "master/journal/peers_internal.h"

#define SERVICE "/alluxd.quorum.MasterQuorumService/"
#define SHORT_MS 1000u /* timeout of quick calls */
#define READ_MS 30000u
#define GIVE_UP_MS 50u   /* how often a read checks for cancellation */
#define CHANNELS_MAX 64u /* distinct addresses ever called */

struct channel {
    char address[QUORUM_ADDRESS_BYTES];
    char host[QUORUM_ADDRESS_BYTES];
    struct rpc_channel *rpc;
};

struct peers {
    struct peers_options options;
    struct peers_server *server;
    struct rpc_client *client;
    uint32_t append_ms;
    pthread_mutex_t lock;
    pthread_cond_t idle;
    bool closing;
    struct list_node running;
    size_t channel_count;
    struct channel channels[CHANNELS_MAX];
};

struct call {
    struct rpc_request request;
    struct peers *peers;
    struct peer_message *result;
    struct list_node link;
    uint8_t packed[];
};

/* ---------------------------------------------------------------- channels */

/* Return the channel to @address, or NULL if it is invalid or memory ran out. Under the lock. */
static struct rpc_channel *channel_to(struct peers *peers, const char *address)
{
    struct rpc_channel_options options = {.group = RPC_GROUP_RPC, .unauthenticated = true};
    struct channel *channel = &peers->channels[peers->channel_count];
    struct alx_error err;
    char *colon;

    for (size_t i = 0; i < peers->channel_count; i++) {
        if (strcmp(peers->channels[i].address, address) == 0) {
            return peers->channels[i].rpc;
        }
    }
    if (peers->channel_count == CHANNELS_MAX || strlen(address) >= sizeof(channel->address)) {
        return NULL;
    }
    (void)snprintf(channel->address, sizeof(channel->address), "%s", address);
    (void)snprintf(channel->host, sizeof(channel->host), "%s", address);
    colon = strrchr(channel->host, ':');
    if (colon == NULL) {
        return NULL;
    }
    *colon = '\0';
    options.address.host = channel->host;
    options.address.port = (uint16_t)strtoul(colon + 1, NULL, 10);
    if (rpc_channel_new(peers->client, &options, &channel->rpc, &err) != ALX_OK) {
        return NULL;
    }
    peers->channel_count++;
    return channel->rpc;
}

/* ---------------------------------------------------------------- calls */

static bool unpack_append_reply(struct peer_message *result, struct rpc_bytes reply)
{
    Alluxd__Quorum__AppendReply *wire =
        alluxd__quorum__append_reply__unpack(NULL, reply.length_bytes, reply.data);

    if (wire == NULL) {
        return false;
    }
    result->append_reply = (struct append_reply){
        .term = wire->term,
        .accepted = wire->accepted != 0,
        .fresh = wire->fresh,
        .busy = wire->busy != 0,
        .index = wire->index,
        .settled = wire->settled,
        .no_room = wire->no_room != 0,
    };
    protobuf_c_message_free_unpacked(&wire->base, NULL);
    return true;
}

static bool unpack_vote_reply(struct peer_message *result, struct rpc_bytes reply)
{
    Alluxd__Quorum__VoteReply *wire =
        alluxd__quorum__vote_reply__unpack(NULL, reply.length_bytes, reply.data);

    if (wire == NULL) {
        return false;
    }
    result->vote_reply = (struct vote_reply){.term = wire->term, .granted = wire->granted != 0};
    protobuf_c_message_free_unpacked(&wire->base, NULL);
    return true;
}

static bool unpack_hello_reply(struct peer_message *result, struct rpc_bytes reply)
{
    Alluxd__Quorum__HelloReply *wire =
        alluxd__quorum__hello_reply__unpack(NULL, reply.length_bytes, reply.data);
    bool good;

    if (wire == NULL) {
        return false;
    }
    result->hello.empty = wire->empty != 0;
    result->hello.members_hash = wire->members_hash;
    good = wire->from != NULL && peers_parse_sender(wire->from, &result->from);
    result->hello.claim = peers_parse_claim(wire->claim, &result->from);
    protobuf_c_message_free_unpacked(&wire->base, NULL);
    return good;
}

static bool unpack_reply(struct peer_message *result, struct rpc_bytes reply)
{
    switch (result->kind) {
    case PEER_HELLO:
        return unpack_hello_reply(result, reply);
    case PEER_VOTE:
        return unpack_vote_reply(result, reply);
    case PEER_APPEND:
    case PEER_OFFER:
        return unpack_append_reply(result, reply);
    case PEER_ELECT:
    default:
        return true;
    }
}

static void call_done(struct rpc_request *request)
{
    struct call *call = container_of(request, struct call, request);
    struct peers *peers = call->peers;
    bool closing;

    call->result->answered =
        request->error.code == ALX_OK && unpack_reply(call->result, request->reply);
    pthread_mutex_lock(&peers->lock);
    closing = peers->closing;
    pthread_mutex_unlock(&peers->lock);
    if (closing) {
        peer_message_free(call->result, NULL);
    } else {
        peers->options.deliver(peers->options.context, call->result);
    }
    pthread_mutex_lock(&peers->lock);
    list_remove(&call->link);
    pthread_cond_signal(&peers->idle);
    pthread_mutex_unlock(&peers->lock);
    free(call);
}

/* Send a request. Takes ownership of @result, which is delivered as unanswered if sending fails. */
static void start_call(struct peers *peers, struct peer_address to, const char *path,
                       const ProtobufCMessage *message, uint32_t timeout_ms,
                       struct peer_message *result)
{
    size_t bytes = protobuf_c_message_get_packed_size(message);
    struct call *call = malloc(sizeof(*call) + bytes);
    struct rpc_channel *channel = NULL;

    result->is_reply = true;
    result->from.id = to.id;
    pthread_mutex_lock(&peers->lock);
    if (call != NULL && !peers->closing) {
        channel = channel_to(peers, to.address);
    }
    if (channel != NULL) {
        call->peers = peers;
        call->result = result;
        call->request = (struct rpc_request){
            .path = path,
            .message = {call->packed, protobuf_c_message_pack(message, call->packed)},
            .timeout_ms = timeout_ms,
            .done = call_done,
        };
        list_push_back(&peers->running, &call->link);
        /* under the lock, so that peers_close() sees it */
        rpc_channel_call(channel, &call->request);
    }
    pthread_mutex_unlock(&peers->lock);
    if (channel == NULL) {
        free(call);
        peers->options.deliver(peers->options.context, result);
    }
}

static struct peer_message *result_new(enum peer_kind kind)
{
    struct peer_message *result = calloc(1, sizeof(*result));

    if (result != NULL) {
        result->kind = kind;
    }
    return result;
}

void peers_hello(struct peers *peers, struct peer_address to, const struct peer_identity *from,
                 const struct cluster_claim *claim)
{
    Alluxd__Quorum__HelloRequest wire = ALLUXD__QUORUM__HELLO_REQUEST__INIT;
    struct peer_message *result = result_new(PEER_HELLO);
    Alluxd__Quorum__Sender sender;
    Alluxd__Quorum__Claim own;

    if (result == NULL) {
        return; /* the hello is retried soon */
    }
    peers_fill_sender(from, &sender);
    peers_fill_claim(claim, &own);
    wire.from = &sender;
    wire.claim = &own;
    start_call(peers, to, SERVICE "Hello", &wire.base, SHORT_MS, result);
}

void peers_vote(struct peers *peers, struct peer_address to, const struct peer_identity *from,
                const struct vote_request *request)
{
    Alluxd__Quorum__VoteRequest wire = ALLUXD__QUORUM__VOTE_REQUEST__INIT;
    struct peer_message *result = result_new(PEER_VOTE);
    Alluxd__Quorum__Sender sender;

    if (result == NULL) {
        return; /* the next election retries */
    }
    peers_fill_sender(from, &sender);
    wire.from = &sender;
    wire.has_term = wire.has_last_index = wire.has_last_term = 1;
    wire.has_probe = wire.has_transfer = 1;
    wire.term = request->term;
    wire.last_index = request->last_index;
    wire.last_term = request->last_term;
    wire.probe = request->probe;
    wire.transfer = request->transfer;
    result->vote = *request;
    start_call(peers, to, SERVICE "Vote", &wire.base, SHORT_MS, result);
}

static void fill_entries(const struct append_request *request, Alluxd__Quorum__Entry *entries,
                         Alluxd__Quorum__Entry **pointers)
{
    for (size_t i = 0; i < request->count; i++) {
        alluxd__quorum__entry__init(&entries[i]);
        entries[i].has_term = entries[i].has_kind = entries[i].has_data = 1;
        entries[i].term = request->entries[i].term;
        entries[i].kind = (uint32_t)request->entries[i].kind;
        entries[i].data.len = request->entries[i].bytes;
        entries[i].data.data = request->entries[i].data;
        pointers[i] = &entries[i];
    }
}

void peers_append(struct peers *peers, struct peer_address to, const struct peer_identity *from,
                  const struct append_request *request, const struct append_sent *sent)
{
    Alluxd__Quorum__AppendRequest wire = ALLUXD__QUORUM__APPEND_REQUEST__INIT;
    Alluxd__Quorum__Entry *entries = calloc(request->count + 1, sizeof(*entries));
    Alluxd__Quorum__Entry **pointers = calloc(request->count + 1, sizeof(Alluxd__Quorum__Entry *));
    struct peer_message *result = result_new(PEER_APPEND);
    Alluxd__Quorum__Sender sender;

    if (result != NULL) {
        result->sent = *sent;
    }
    if (result != NULL && entries != NULL && pointers != NULL) {
        peers_fill_sender(from, &sender);
        fill_entries(request, entries, pointers);
        wire.from = &sender;
        wire.has_term = wire.has_previous_index = wire.has_previous_term = 1;
        wire.has_commit_index = wire.has_promise_ms = wire.has_join = 1;
        wire.term = request->term;
        wire.previous_index = request->previous_index;
        wire.previous_term = request->previous_term;
        wire.commit_index = request->commit_index;
        wire.promise_ms = request->promise_ms;
        wire.join = request->join;
        wire.n_entries = request->count;
        wire.entries = pointers;
        start_call(peers, to, SERVICE "Append", &wire.base, peers->append_ms, result);
    } else if (result != NULL) {
        result->is_reply = true;
        result->from.id = to.id;
        peers->options.deliver(peers->options.context, result);
    }
    free(entries);
    free(pointers);
}

void peers_offer(struct peers *peers, struct peer_address to, const struct peer_identity *from,
                 const struct peer_offer *offer)
{
    Alluxd__Quorum__OfferCheckpointRequest wire = ALLUXD__QUORUM__OFFER_CHECKPOINT_REQUEST__INIT;
    struct peer_message *result = result_new(PEER_OFFER);
    uint8_t members[QUORUM_MEMBERS_PACKED_MAX];
    Alluxd__Quorum__Sender sender;

    if (result == NULL) {
        return; /* the offer is retried */
    }
    peers_fill_sender(from, &sender);
    wire.from = &sender;
    wire.has_term = wire.has_index = wire.has_index_term = wire.has_promise_ms = 1;
    wire.has_bytes = wire.has_crc32c = wire.has_members = wire.has_members_index = 1;
    wire.term = offer->offer.term;
    wire.index = offer->offer.index;
    wire.index_term = offer->offer.index_term;
    wire.promise_ms = offer->offer.promise_ms;
    wire.bytes = offer->checkpoint.bytes;
    wire.crc32c = offer->checkpoint.crc;
    wire.members.len = quorum_members_pack(&offer->members, members);
    wire.members.data = members;
    wire.members_index = offer->members_index;
    result->sent.term = offer->offer.term;
    start_call(peers, to, SERVICE "OfferCheckpoint", &wire.base, SHORT_MS, result);
}

void peers_elect(struct peers *peers, struct peer_address to, const struct peer_identity *from,
                 uint64_t term)
{
    Alluxd__Quorum__ElectRequest wire = ALLUXD__QUORUM__ELECT_REQUEST__INIT;
    struct peer_message *result = result_new(PEER_ELECT);
    Alluxd__Quorum__Sender sender;

    if (result == NULL) {
        return; /* the transfer times out */
    }
    peers_fill_sender(from, &sender);
    wire.from = &sender;
    wire.has_term = 1;
    wire.term = term;
    start_call(peers, to, SERVICE "Elect", &wire.base, SHORT_MS, result);
}

struct piece {
    struct rpc_request request;
    pthread_mutex_t lock;
    pthread_cond_t ended;
    bool done;
    Alluxd__Quorum__ReadCheckpointReply *reply; /* NULL: none, or malformed */
};

static void piece_done(struct rpc_request *request)
{
    struct piece *piece = container_of(request, struct piece, request);

    if (request->error.code == ALX_OK) {
        piece->reply = alluxd__quorum__read_checkpoint_reply__unpack(
            NULL, request->reply.length_bytes, request->reply.data);
    }
    pthread_mutex_lock(&piece->lock);
    piece->done = true;
    pthread_cond_signal(&piece->ended); /* under the lock: @piece is freed soon after */
    pthread_mutex_unlock(&piece->lock);
}

static void wait_for_piece(struct piece *piece, const _Atomic bool *give_up)
{
    bool cancelled = false;

    pthread_mutex_lock(&piece->lock);
    while (!piece->done) {
        if (!cancelled && atomic_load(give_up)) {
            cancelled = true;
            pthread_mutex_unlock(&piece->lock);
            rpc_request_cancel(&piece->request);
            pthread_mutex_lock(&piece->lock);
        } else {
            (void)cond_wait_ms(&piece->ended, &piece->lock, GIVE_UP_MS);
        }
    }
    pthread_mutex_unlock(&piece->lock);
}

static enum alx_code check_and_copy_piece(const struct piece *piece, const char *address,
                                          uint8_t *data, size_t *out_bytes, struct alx_error *err)
{
    const Alluxd__Quorum__ReadCheckpointReply *reply = piece->reply;

    if (piece->request.error.code != ALX_OK) {
        *err = piece->request.error;
        return err->code;
    }
    if (reply == NULL || reply->data.len > PEER_PIECE_BYTES ||
        crc32c(0, reply->data.data, reply->data.len) != reply->crc32c) {
        return alx_fail(err, ALX_UNAVAILABLE, "a piece of the checkpoint arrived damaged from %s",
                        address);
    }
    memcpy(data, reply->data.data, reply->data.len);
    *out_bytes = reply->data.len;
    return ALX_OK;
}

enum alx_code peers_read_checkpoint(struct peers *peers, const char *address, uint64_t index,
                                    uint64_t offset, const _Atomic bool *give_up, uint8_t *data,
                                    size_t *out_bytes, struct alx_error *err)
{
    Alluxd__Quorum__ReadCheckpointRequest wire = ALLUXD__QUORUM__READ_CHECKPOINT_REQUEST__INIT;
    uint8_t packed[32];
    struct piece piece = {.request = {.path = SERVICE "ReadCheckpoint",
                                      .message = {.data = packed},
                                      .timeout_ms = READ_MS,
                                      .done = piece_done}};
    struct rpc_channel *channel;
    enum alx_code code;

    pthread_mutex_lock(&peers->lock);
    channel = channel_to(peers, address);
    pthread_mutex_unlock(&peers->lock);
    if (channel == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a checkpoint");
    }
    wire.has_index = wire.has_offset = 1;
    wire.index = index;
    wire.offset = offset;
    piece.request.message.length_bytes =
        alluxd__quorum__read_checkpoint_request__pack(&wire, packed); /* two numbers */
    (void)pthread_mutex_init(&piece.lock, NULL);
    (void)pthread_cond_init(&piece.ended, NULL);
    rpc_channel_call(channel, &piece.request);
    wait_for_piece(&piece, give_up);
    (void)pthread_cond_destroy(&piece.ended);
    (void)pthread_mutex_destroy(&piece.lock);
    code = check_and_copy_piece(&piece, address, data, out_bytes, err);
    if (piece.reply != NULL) {
        alluxd__quorum__read_checkpoint_reply__free_unpacked(piece.reply, NULL);
    }
    return code;
}

/* ---------------------------------------------------------------- open and close */

enum alx_code peers_open(const struct peers_options *options, struct peers **out,
                         struct alx_error *err)
{
    struct peers *peers = calloc(1, sizeof(*peers));
    enum alx_code code;

    if (peers == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the masters' connections");
    }
    peers->options = *options;
    peers->append_ms = (uint32_t)conf_ms(
        options->conf, CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_TRANSPORT_REQUEST_TIMEOUT_MS);
    list_init(&peers->running);
    pthread_mutex_init(&peers->lock, NULL);
    pthread_cond_init(&peers->idle, NULL);
    code = rpc_client_new(options->conf, 1, &peers->client, err);
    if (code == ALX_OK) {
        code = peers_server_start(&peers->options, &peers->server, err);
    }
    if (code != ALX_OK) {
        peers_close(peers);
        return code;
    }
    *out = peers;
    return ALX_OK;
}

void peers_close(struct peers *peers)
{
    if (peers == NULL) {
        return;
    }
    peers_server_stop(peers->server);
    pthread_mutex_lock(&peers->lock);
    peers->closing = true;
    list_for_each (node, &peers->running) {
        rpc_request_cancel(&container_of(node, struct call, link)->request);
    }
    while (!list_empty(&peers->running)) {
        pthread_cond_wait(&peers->idle, &peers->lock);
    }
    pthread_mutex_unlock(&peers->lock);
    for (size_t i = 0; i < peers->channel_count; i++) {
        rpc_channel_close(peers->channels[i].rpc);
    }
    rpc_client_free(peers->client);
    pthread_cond_destroy(&peers->idle);
    pthread_mutex_destroy(&peers->lock);
    free(peers);
}
