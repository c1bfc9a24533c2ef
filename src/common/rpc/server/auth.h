/* Alluxio's authentication: a SASL PLAIN stream registers a channel id (a UUID) with a user; every
 * other call names its channel in the header `channel-id` (reference: wire contract 1.4), and the
 * service version check (1.5). Thread: any. */
#ifndef ALX_RPC_AUTH_H
#define ALX_RPC_AUTH_H

#include "common/conf/conf.h"
#include "common/rpc/server/server.h"

/* From alluxio.security.authentication.type, the impersonation keys
 * (alluxio.master.security.impersonation.<user>.users|groups) and
 * alluxio.security.stale.channel.purge.interval. @conf is borrowed until rpc_auth_free().
 *
 * INVALID_ARGUMENT  as of conf_check_security(): the type is CUSTOM or KERBEROS, for example */
ALX_MUST_USE enum alx_code rpc_auth_new(const struct conf *conf, struct rpc_auth **out_auth,
                                        struct alx_error *err);
/* Call after freeing the servers that use it. NULL is a no-op. */
void rpc_auth_free(struct rpc_auth *auth);

/* Add SaslAuthenticationService (unless NOSASL) to a server made with this auth. */
void rpc_auth_add_service(struct rpc_auth *auth, struct rpc_server *server);

/* A version that ServiceVersionClientService reports. */
struct rpc_service_version {
    int32_t type; /* alluxio.grpc.version.ServiceType */
    int64_t version;
};
/* @versions ends with type 0 and must outlive the server. Other types: NOT_FOUND. */
void rpc_version_add_service(struct rpc_server *server, const struct rpc_service_version *versions);

#endif
