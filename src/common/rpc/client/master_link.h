/* The link to the masters: which one is the primary, and calls to it that are repeated while it is
 * away (reference: wire contract 1.7, 1.9). A master that the configuration does not name yet is
 * learned of from the others, when it leads. Thread: any. */
#ifndef ALX_RPC_MASTER_LINK_H
#define ALX_RPC_MASTER_LINK_H

#include "common/conf/masters.h"
#include "common/rpc/client/call.h"

struct master_link;

/* For an owner that hears from the masters anyway. The link then adds none by itself: two names may lead
 * to one master, and only the owner knows. */
struct master_patience {
    /* Any thread. False: calls that wait for an answer or for a leader end with UNAVAILABLE. */
    bool (*waits)(const void *context);
    const void *context;
};
/* A link to conf_masters(), whose errors it has. Does not connect. @conf, @client are borrowed.
 * @patience NULL: calls end with their budget. */
ALX_MUST_USE enum alx_code master_link_open(const struct conf *conf, struct rpc_client *client,
                                            const struct master_patience *patience,
                                            struct master_link **out_link, struct alx_error *err);
/* No call may be running. NULL is a no-op. */
void master_link_close(struct master_link *link);

/* One unary call to the primary. UNAVAILABLE, CANCELLED and UNAUTHENTICATED are repeated, with
 * backoff and on another master when there is one, until @budget is over; then UNAVAILABLE says
 * what the last attempt met. @arena is reset between attempts. */
ALX_MUST_USE enum alx_code master_call(struct master_link *link, const struct deadline *deadline,
                                       const char *path, const ProtobufCMessage *message,
                                       const ProtobufCMessageDescriptor *reply_type,
                                       struct arena *arena, ProtobufCMessage **out_reply,
                                       struct alx_error *err);
/* Return true if the method at @path has no deadline unless its budget is strict: the call goes on
 * while the master answers a probe once per budget. */
bool master_call_may_take_long(const char *path);
/* As master_call(), without authentication, for GetConfiguration. */
ALX_MUST_USE enum alx_code
master_call_open(struct master_link *link, const struct deadline *deadline, const char *path,
                 const ProtobufCMessage *message, const ProtobufCMessageDescriptor *reply_type,
                 struct arena *arena, ProtobufCMessage **out_reply, struct alx_error *err);
/* Open a stream to the primary, and repeat that as master_call() does. What happens on the stream
 * afterwards is the caller's. */
ALX_MUST_USE enum alx_code master_stream(struct master_link *link, const struct deadline *deadline,
                                         const char *path, struct rpc_stream **out_stream,
                                         struct alx_error *err);
/* Would master_call() repeat a call that failed like this? Then master_link_lost() has the primary
 * looked for again. */
bool master_should_retry(const struct alx_error *err);
void master_link_lost(struct master_link *link);

struct master_address {
    const char *host; /* owned by the link */
    uint16_t port;
};
/* The primary's address. */
ALX_MUST_USE enum alx_code master_find(struct master_link *link, const struct deadline *deadline,
                                       struct master_address *out_address, struct alx_error *err);
/* One call to the master at @index, whichever leads; not repeated. */
ALX_MUST_USE enum alx_code master_call_one(struct master_link *link, size_t index,
                                           const struct deadline *deadline, const char *path,
                                           const ProtobufCMessage *message,
                                           const ProtobufCMessageDescriptor *reply_type,
                                           struct arena *arena, ProtobufCMessage **out_reply,
                                           struct alx_error *err);
/* Borrowed: for calls to several at once. */
struct rpc_channel *master_channel_at(const struct master_link *link, size_t index);
size_t master_count(const struct master_link *link);                      /* it may grow */
const char *master_name_at(const struct master_link *link, size_t index); /* host:port */
struct master_address master_address_at(const struct master_link *link, size_t index);
/* Add a master that the configuration lacks. False: it is there already, or cannot be added. */
bool master_link_add(struct master_link *link, const struct conf_master *at);

#endif
