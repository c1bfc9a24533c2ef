/* Shared by peers.c (the client side) and peers_server.c (the server side). */
#ifndef ALX_MASTER_PEERS_INTERNAL_H
#define ALX_MASTER_PEERS_INTERNAL_H

#include "alluxd/quorum.pb-c.h"
#include "master/journal/peers.h"

struct peers_server;

/* @options must outlive it. */
ALX_MUST_USE enum alx_code peers_server_start(const struct peers_options *options,
                                              struct peers_server **out, struct alx_error *err);
void peers_server_stop(struct peers_server *server); /* NULL is a no-op */

/* --- Protobuf conversion. The filled messages borrow their strings. --- */

void peers_fill_sender(const struct peer_identity *from, Alluxd__Quorum__Sender *out);
void peers_fill_claim(const struct cluster_claim *from, Alluxd__Quorum__Claim *out);
/* Parse all of a sender but the id. Returns false if a string is too long. */
ALX_MUST_USE bool peers_parse_sender(const Alluxd__Quorum__Sender *wire, struct peer_identity *out);
/* Parse a claim. Its strings point into @from. */
struct cluster_claim peers_parse_claim(const Alluxd__Quorum__Claim *wire,
                                       const struct peer_identity *from);

#endif
