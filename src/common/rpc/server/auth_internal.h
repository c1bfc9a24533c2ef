/* The server's interface to the registry of authenticated channels. */
#ifndef ALX_RPC_AUTH_INTERNAL_H
#define ALX_RPC_AUTH_INTERNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/conf/conf.h"
#include "common/rpc/rpc.h"

#define AUTH_CHANNEL_ID_BYTES 36u /* UUID text */

struct rpc_auth;
struct auth_channel; /* reference counted by the registry, its SASL stream and its calls */

/* False with NOSASL: calls are not checked and have no user. */
bool rpc_auth_checks(const struct rpc_auth *auth);

/* A reference to the channel registered as @id (AUTH_CHANNEL_ID_BYTES of it), or NULL. */
struct auth_channel *auth_channel_find(struct rpc_auth *auth, const char *id);
void auth_channel_ref(struct auth_channel *channel);
void auth_channel_unref(struct auth_channel *channel); /* NULL is a no-op */
/* Return true if @channel has @id and is still registered. */
bool auth_channel_is(const struct auth_channel *channel, const char *id);
/* Record a use at @now_ms, which restarts the idle time. */
void auth_channel_touch(struct auth_channel *channel, uint64_t now_ms);
const char *auth_channel_user(const struct auth_channel *channel);

/* Forget channels idle for alluxio.security.stale.channel.purge.interval and end their streams. */
void rpc_auth_purge(struct rpc_auth *auth, uint64_t now_ms);

/* --- PLAIN (RFC 4616) and impersonation: auth_plain.c --- */

#define AUTH_USER_MAX_BYTES 255u
#define AUTH_PLAIN_MAX_BYTES 4096u

struct auth_plain {
    const char *authzid; /* the effective user; authcid if empty */
    const char *authcid; /* the authenticating user */
    const char *password;
};

/* Split [authzid] NUL authcid NUL password. @buffer (bytes + 1 of it) receives the texts.
 * UNAUTHENTICATED "Plain authentication failed: ...". */
ALX_MUST_USE enum alx_code auth_plain_parse(const uint8_t *data, size_t bytes, char *buffer,
                                            struct auth_plain *out_plain, struct alx_error *err);

enum auth_verdict {
    AUTH_ALLOWED,
    AUTH_DENIED,
    AUTH_ASK_GROUPS, /* it depends on the groups of authzid: auth_plain_groups_allow() */
};
/* The rules alluxio.master.security.impersonation.<authcid>.users and .groups. */
enum auth_verdict auth_plain_judge(const struct conf *conf, const struct auth_plain *plain);
/* Return true if authzid is in a group that authcid may impersonate. Blocks on the system's group
 * lookup. */
bool auth_plain_groups_allow(const struct conf *conf, const struct auth_plain *plain);

/* A UUID in text: 8-4-4-4-12 hexadecimal digits. */
bool auth_channel_id_valid(const char *id, size_t bytes);

#endif
