/* Connection to the masters: finds the primary, and retries calls while it is unavailable
 * (reference: wire contract 1.7, 1.9). A leader that is not in the configuration is discovered
 * through the other masters. Thread: any. */
#ifndef ALX_RPC_MASTER_LINK_H
#define ALX_RPC_MASTER_LINK_H

#include "common/conf/masters.h"
#include "common/rpc/client/call.h"

struct master_link;

/* For an owner that tracks the masters itself. The link then adds none on its own, because two
 * names may refer to one master and only the owner can know that. */
struct master_patience {
    /* Return false to fail calls that wait for a reply or a leader with UNAVAILABLE. Any thread. */
    bool (*waits)(const void *context);
    const void *context;
};
/* Create a link to conf_masters(), and return its errors. Does not connect. @conf and @client are
 * borrowed. @patience NULL: calls run until their deadline. */
ALX_MUST_USE enum alx_code master_link_open(const struct conf *conf, struct rpc_client *client,
                                            const struct master_patience *patience,
                                            struct master_link **out_link, struct alx_error *err);
/* No call may be running. NULL is a no-op. */
void master_link_close(struct master_link *link);

/* Make a unary call to the primary. UNAVAILABLE, CANCELLED and UNAUTHENTICATED are retried with
 * backoff, on another master if possible, until @deadline. The result is then UNAVAILABLE with the
 * last attempt's message. @arena is reset between attempts. To discard the reply, pass NULL for
 * @reply_type, @arena and @out_reply. */
ALX_MUST_USE enum alx_code master_call(struct master_link *link, const struct deadline *deadline,
                                       const char *path, const ProtobufCMessage *message,
                                       const ProtobufCMessageDescriptor *reply_type,
                                       struct arena *arena, ProtobufCMessage **out_reply,
                                       struct alx_error *err);
/* Return true if the method at @path may outlast a deadline that is not strict: the call continues
 * while the master answers one probe per timeout. */
bool master_call_may_take_long(const char *path);
/* As master_call(), without authentication, for GetConfiguration. */
ALX_MUST_USE enum alx_code
master_call_open(struct master_link *link, const struct deadline *deadline, const char *path,
                 const ProtobufCMessage *message, const ProtobufCMessageDescriptor *reply_type,
                 struct arena *arena, ProtobufCMessage **out_reply, struct alx_error *err);
/* Open a stream to the primary, retrying like master_call(). The caller handles later stream
 * errors. */
ALX_MUST_USE enum alx_code master_stream(struct master_link *link, const struct deadline *deadline,
                                         const char *path, struct rpc_stream **out_stream,
                                         struct alx_error *err);
/* Return true if master_call() would retry after @err. Call master_link_lost() then, to search for
 * the primary again. */
bool master_should_retry(const struct alx_error *err);
void master_link_lost(struct master_link *link);

struct master_address {
    const char *host; /* owned by the link */
    uint16_t port;
};
/* The primary's address. */
ALX_MUST_USE enum alx_code master_find(struct master_link *link, const struct deadline *deadline,
                                       struct master_address *out_address, struct alx_error *err);
/* Call the master at @index, leader or not, without retries. */
ALX_MUST_USE enum alx_code master_call_one(struct master_link *link, size_t index,
                                           const struct deadline *deadline, const char *path,
                                           const ProtobufCMessage *message,
                                           const ProtobufCMessageDescriptor *reply_type,
                                           struct arena *arena, ProtobufCMessage **out_reply,
                                           struct alx_error *err);
/* Return a borrowed channel, for parallel calls to several masters. */
struct rpc_channel *master_channel_at(const struct master_link *link, size_t index);
size_t master_count(const struct master_link *link);                      /* it may grow */
const char *master_name_at(const struct master_link *link, size_t index); /* host:port */
struct master_address master_address_at(const struct master_link *link, size_t index);
/* Add a master that the configuration lacks. Returns false if it is already known or cannot be
 * added. */
bool master_link_add(struct master_link *link, const struct conf_master *at);

#endif
