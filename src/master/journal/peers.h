/* Connections between masters: the server of MasterQuorumService (proto/alluxd/quorum.proto) on the
 * Raft port, and its client. Every outgoing call delivers exactly one message, even without a
 * reply.
 *
 * Thread: any; messages are delivered on network loops. */
#ifndef ALX_MASTER_PEERS_H
#define ALX_MASTER_PEERS_H

#include "common/base/list.h"
#include "common/conf/conf.h"
#include "common/rpc/server/server.h"
#include "master/journal/disk/checkpoint.h"
#include "master/journal/rivals.h"
#include "master/quorum/quorum.h"

#define PEER_PIECE_BYTES (1u << 20) /* of a checkpoint */

struct peers;

/* The identity that a master sends with its requests. */
struct peer_identity {
    uint64_t id;
    char address[QUORUM_ADDRESS_BYTES];
    char client_address[QUORUM_ADDRESS_BYTES];
    char cluster_id[CLUSTER_ID_BYTES];
    char replaces[CLUSTER_REPLACES_BYTES];
    bool served; /* as in struct cluster_claim */
};

enum peer_kind { PEER_HELLO, PEER_VOTE, PEER_APPEND, PEER_OFFER, PEER_ELECT };

/* A request from another master, or its reply to ours. The recipient owns it until
 * peer_message_reply() or peer_message_free(). */
struct peer_message {
    struct list_node link; /* for the owner */
    enum peer_kind kind;
    bool is_reply;
    bool answered; /* replies: false if none arrived */
    /* In a reply, only the id that we called. A hello reply also has the peer's other fields. */
    struct peer_identity from;

    struct peer_hello {
        struct cluster_claim claim; /* its strings point into @from */
        bool empty;                 /* this and the following: replies only */
        uint64_t members_hash;
        const struct peer_identity *self; /* identity to reply with; borrowed */
    } hello;
    struct vote_request vote; /* in a reply: the original request */
    struct vote_reply vote_reply;
    struct append_request append; /* the message owns the entries */
    struct append_sent sent;      /* replies: as passed to peers_append() */
    struct append_reply append_reply;
    struct peer_offer {
        struct checkpoint_offer offer;
        struct checkpoint checkpoint;
        struct quorum_members members;
        uint64_t members_index;
    } offer;
    uint64_t term; /* of PEER_ELECT */

    struct rpc_call *call; /* requests only */
};

struct peers_options {
    const struct conf *conf; /* borrowed until peers_close() */
    uint16_t port;           /* to listen on, at alluxio.master.bind.host */
    const char *checkpoints; /* borrowed: the folder that others may read checkpoints from */
    /* Takes ownership of @message. Must be quick. */
    void (*deliver)(void *context, struct peer_message *message);
    void *context;
};
/* ALREADY_EXISTS: the port is in use. */
ALX_MUST_USE enum alx_code peers_open(const struct peers_options *options, struct peers **out,
                                      struct alx_error *err);
/* Cancel all calls; nothing is delivered afterwards. NULL is a no-op. */
void peers_close(struct peers *peers);

/* Reply to a request with its hello, vote_reply or append_reply, and free it. */
void peer_message_reply(struct peer_message *message);
/* Free a message. A request is failed with @error, or UNAVAILABLE if that is NULL. */
void peer_message_free(struct peer_message *message, const struct alx_error *error);

/* --- Calls --- */

struct peer_address {
    uint64_t id;
    const char *address; /* host:port */
};
void peers_hello(struct peers *peers, struct peer_address to, const struct peer_identity *from,
                 const struct cluster_claim *claim);
void peers_vote(struct peers *peers, struct peer_address to, const struct peer_identity *from,
                const struct vote_request *request);
void peers_append(struct peers *peers, struct peer_address to, const struct peer_identity *from,
                  const struct append_request *request, const struct append_sent *sent);
void peers_offer(struct peers *peers, struct peer_address to, const struct peer_identity *from,
                 const struct peer_offer *offer);
void peers_elect(struct peers *peers, struct peer_address to, const struct peer_identity *from,
                 uint64_t term);

/* Read the piece at @offset of checkpoint @index into @data (PEER_PIECE_BYTES). Blocks. A short
 * read means end of file. NOT_FOUND: that master no longer has it. CANCELLED: *@give_up became
 * true. */
ALX_MUST_USE enum alx_code peers_read_checkpoint(struct peers *peers, const char *address,
                                                 uint64_t index, uint64_t offset,
                                                 const _Atomic bool *give_up, uint8_t *data,
                                                 size_t *out_bytes, struct alx_error *err);

#endif
